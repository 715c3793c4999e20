//! The limits for each kind of file, with sizes in bytes. `docs/settings.md#sizes-of-files` lists them.

/// A password or a secret key.
pub const SECRET: u64 = 4 << 10;
/// A file of environment variables.
pub const ENVIRONMENT: u64 = 64 << 10;
/// A settings file, the saved contexts or a list of advisories.
pub const SETTINGS: u64 = 1 << 20;
/// Levels of brackets and dotted keys in such a file.
pub const TOML_DEPTH: usize = 32;
/// A policy file. The API accepts much less, and its error names the limit that applies to the decoded text.
pub const POLICY: u64 = 1 << 20;
/// Certificates or a private key. A bundle of all public CAs fits.
pub const PEM: u64 = 4 << 20;
/// A file with an identity provider's token.
pub const TOKEN: u64 = 64 << 10;
