//! Errors of the accounts and the audit log. Errors of requests are [`cetcd_api::Error`].

use std::path::PathBuf;

/// An error of the accounts or of the audit log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The metadata store failed.
    #[error(transparent)]
    Store(#[from] cetcd_store::Error),
    /// A record of the store cannot be read.
    #[error("cannot read the record `{key}`: {reason}; restore the metadata store from a backup")]
    Record {
        /// The record's key.
        key: String,
        /// The problem. It contains no secret.
        reason: String,
    },
    /// There is no such account.
    #[error("the account `{account}` does not exist")]
    NoSuchAccount {
        /// The account.
        account: String,
    },
    /// There is no such user.
    #[error("the user `{user}` does not exist in the account `{account}`")]
    NoSuchUser {
        /// The account.
        account: String,
        /// The user.
        user: String,
    },
    /// There is no such role.
    #[error("the role `{role}` does not exist in this account")]
    NoSuchRole {
        /// Its ID or name, as it was requested.
        role: String,
    },
    /// There is no such group.
    #[error("the group `{id}` does not exist in this account")]
    NoSuchGroup {
        /// Its ID.
        id: u64,
    },
    /// There is no such policy.
    #[error("the policy `{id}` does not exist in the account `{account}`")]
    NoSuchPolicy {
        /// The account.
        account: String,
        /// The policy's ID.
        id: u64,
    },
    /// A preset policy cannot be changed.
    #[error("`{name}` is a preset policy and cannot be changed; create a custom policy instead")]
    PresetPolicy {
        /// Its name.
        name: String,
    },
    /// A policy document is invalid.
    #[error(transparent)]
    Policy(#[from] cetcd_identity::Error),
    /// The name is already in use in the account.
    #[error("a {what} named `{name}` already exists; choose another name")]
    NameTaken {
        /// The kind of object that has the name.
        what: &'static str,
        /// The name.
        name: String,
    },
    /// A limit on the number of objects was reached.
    #[error("the limit of {most} {what} has been reached; remove one first")]
    TooMany {
        /// The kind of object.
        what: &'static str,
        /// The limit.
        most: usize,
    },
    /// The first account cannot be disabled.
    #[error(
        "the first account is used by the server itself and cannot be disabled; replace or disable single key pairs instead"
    )]
    FirstAccount,
    /// There is no such key pair.
    #[error("the key pair `{secret_id}` does not exist; list the key pairs with `cetcd account key list`")]
    NoSuchKey {
        /// The SecretId.
        secret_id: String,
    },
    /// The user already has the maximum number of key pairs.
    #[error("the user `{user}` has reached the limit of two key pairs ({secret_ids}); delete one first")]
    TooManyKeys {
        /// The user.
        user: String,
        /// The key pairs that it has.
        secret_ids: String,
    },
    /// The change would leave a root user without an enabled key pair.
    #[error(
        "this is the root user's only enabled key pair, so the root user would be locked out. To replace a leaked key \
         pair, first create another with `cetcd api call CreateAccessKey`, or with `cetcd account key create --user \
         {account}` on the server. Switch to the new one, also in credentials.env, and then repeat this. If the root user \
         has a disabled key pair too, delete that one first"
    )]
    LastRootKey {
        /// The account, whose number is also that of its root user.
        account: String,
    },
    /// Every attempt conflicted with another change.
    #[error("the change conflicted with other concurrent changes; try again")]
    Conflict,
    /// The audit log cannot be opened or written.
    #[error(
        "cannot open or write the audit log {path}: {source}; check the permissions and free space of its directory"
    )]
    Audit {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
}

impl Error {
    /// Whether the same call may succeed later without anyone changing anything.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Store(error) => error.is_retryable(),
            Self::Conflict => true,
            _ => false,
        }
    }
}
