//! Secrets at rest: XChaCha20-Poly1305 under a master key that is kept beside the store, not in it.
//!
//! A sealed value is `version (1 byte) ‖ nonce (24 bytes) ‖ ciphertext and tag`. The version and the record's key are
//! authenticated with it, so that a sealed value cannot be moved to another record. Nonces are random, and 24 bytes are
//! long enough that they never repeat.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use zeroize::Zeroizing;

use crate::{Error, Result};

const FORMAT_VERSION: u8 = 1;
const NONCE_BYTES: usize = 24;
const KEY_BYTES: usize = 32;

/// The key that every secret in the store is sealed under.
pub struct MasterKey(Zeroizing<[u8; KEY_BYTES]>);

impl MasterKey {
    /// Wraps 32 bytes, which must be unguessable.
    pub fn from_bytes(bytes: [u8; KEY_BYTES]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Loads the key at `path`, or atomically creates a random one with mode 0600. Processes that do this at the same
    /// time all get the same key.
    ///
    /// A file that other users can read or write, or that has the wrong length, gives [`Error::KeyFile`]. It is never
    /// replaced, because the secrets that it seals would be lost.
    pub fn load_or_create(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        match File::open(path) {
            Ok(file) => Self::load(path, file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                create_key_file(path)?;
                let file = File::open(path).map_err(|source| file_error("open", path, source))?;
                Self::load(path, file)
            }
            Err(source) => Err(file_error("open", path, source)),
        }
    }

    /// The key in a file that the operator provides. Its mode is not checked, since a group can read a mounted Secret.
    pub fn load_operator_provided(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        let mut bytes = Zeroizing::new(Vec::new());
        let read = File::open(path).and_then(|file| file.take(KEY_BYTES as u64 + 1).read_to_end(&mut bytes));
        read.map_err(|source| file_error("read the master key", path, source))?;
        bytes.as_slice().try_into().map(Self::from_bytes).map_err(|_| Error::KeyFile {
            path: path.to_owned(),
            reason: format!(
                "it must have exactly {KEY_BYTES} bytes; generate one with `head -c {KEY_BYTES} /dev/urandom`"
            ),
        })
    }

    /// The key in the file at `path`, which must be there.
    pub fn load_existing(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        let file = File::open(path).map_err(|source| file_error("open", path, source))?;
        Self::load(path, file)
    }

    /// Writes the key to `path` with mode 0600, replacing any file there.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<()> {
        let path = path.as_ref();
        let draft = write_temp_key_file(path, self.0.as_ref())?;
        fs::rename(&draft.0, path).map_err(|source| file_error("write", path, source))?;
        sync_parent_dir(path)
    }

    fn load(path: &Path, mut file: File) -> Result<Self> {
        let refused = |reason: String| Error::KeyFile { path: path.to_owned(), reason };
        let metadata = file.metadata().map_err(|source| file_error("read the mode of", path, source))?;
        let mode = metadata.permissions().mode() & 0o777;
        if !metadata.is_file() {
            return Err(refused("it is not a regular file".to_owned()));
        }
        if mode & 0o077 != 0 {
            return Err(refused(format!(
                "its mode is {mode:04o}, so other users can read or change it. Run chmod 600 on it, and treat the \
                 secrets that it encrypts as exposed"
            )));
        }
        let length = usize::try_from(metadata.len()).unwrap_or(usize::MAX);
        if length != KEY_BYTES {
            return Err(refused(format!("it has {length} bytes instead of {KEY_BYTES}; restore it from a copy")));
        }
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        file.read_exact(key.as_mut()).map_err(|source| file_error("read", path, source))?;
        Ok(Self(key))
    }
}

impl fmt::Debug for MasterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MasterKey([redacted])")
    }
}

fn file_error(doing: &'static str, path: &Path, source: io::Error) -> Error {
    Error::File { doing, path: path.to_owned(), source }
}

/// Creates a new key at `path`, unless another process has just done so.
fn create_key_file(path: &Path) -> Result<()> {
    let mut key = Zeroizing::new([0; KEY_BYTES]);
    rand::fill(key.as_mut_slice());
    let draft = write_temp_key_file(path, key.as_ref())?;
    match fs::hard_link(&draft.0, path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            return Err(file_error("create", path, error));
        }
        _ => {}
    }
    drop(draft);
    sync_parent_dir(path)
}

/// Writes a key to a temporary file, to be linked or renamed, so that a crash leaves no partial key at `path`.
fn write_temp_key_file(path: &Path, key: &[u8]) -> Result<TempKeyFile> {
    let draft = TempKeyFile(folder_of(path).join(format!(".master-key-{:016x}", rand::random::<u64>())));
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&draft.0)
        .and_then(|mut file| file.write_all(key).and_then(|()| file.sync_all()))
        .map_err(|source| file_error("write", &draft.0, source))?;
    Ok(draft)
}

fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

pub(crate) fn sync_parent_dir(path: &Path) -> Result<()> {
    let folder = folder_of(path);
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        // A backup may go to a folder that its user cannot read, or to a file system that cannot flush folders.
        Err(error) if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput) => Ok(()),
        flushed => flushed.map_err(|source| file_error("flush", folder, source)),
    }
}

/// A temporary file that is removed on drop.
struct TempKeyFile(PathBuf);

impl Drop for TempKeyFile {
    fn drop(&mut self) {
        // The file may never have been created.
        drop(fs::remove_file(&self.0));
    }
}

/// Seals and opens values. Clones share the key, which is wiped when the last one is dropped.
#[derive(Clone)]
pub struct Sealer(Arc<XChaCha20Poly1305>);

impl Sealer {
    /// A sealer under `key`.
    pub fn new(key: &MasterKey) -> Self {
        Self(Arc::new(XChaCha20Poly1305::new((&*key.0).into())))
    }

    /// Encrypts `plain` for the record whose key is `context`. The nonce is random, so the result differs each time.
    pub fn seal(&self, context: &str, plain: &[u8]) -> Vec<u8> {
        let mut nonce = [0; NONCE_BYTES];
        rand::fill(&mut nonce);
        self.seal_with_nonce(nonce, context, plain)
    }

    /// Derives a key for `purpose` that cannot decrypt anything in the store. It is the cipher's key stream with
    /// `purpose` as the nonce.
    pub fn derive_key(&self, purpose: &[u8; NONCE_BYTES]) -> Vec<u8> {
        self.seal_with_nonce(*purpose, "", &[0; KEY_BYTES]).into_iter().skip(1 + NONCE_BYTES).take(KEY_BYTES).collect()
    }

    /// Moves a value from the key of `old` to this one and keeps its nonce. That is safe once for each value, since the key
    /// differs.
    pub(crate) fn reseal_with_same_nonce(&self, old: &Self, context: &str, sealed: &[u8]) -> Result<Vec<u8>> {
        let plain = old.open(context, sealed)?;
        let nonce = sealed.get(1..=NONCE_BYTES).and_then(|nonce| nonce.try_into().ok()).ok_or(Error::NotAuthentic)?;
        Ok(self.seal_with_nonce(nonce, context, &plain))
    }

    fn seal_with_nonce(&self, nonce: [u8; NONCE_BYTES], context: &str, plain: &[u8]) -> Vec<u8> {
        let associated = associated_data(context);
        let ciphertext = self
            .0
            .encrypt((&nonce).into(), Payload { msg: plain, aad: &associated })
            .expect("only a plaintext of over 256 GiB fails");
        let mut sealed = Vec::with_capacity(1 + NONCE_BYTES + ciphertext.len());
        sealed.push(FORMAT_VERSION);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(&ciphertext);
        sealed
    }

    /// Decrypts a value that was sealed for `context`. Anything else gives [`Error::NotAuthentic`].
    pub fn open(&self, context: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
        let (nonce, ciphertext) = sealed
            .strip_prefix(&[FORMAT_VERSION])
            .and_then(|rest| rest.split_first_chunk::<NONCE_BYTES>())
            .ok_or(Error::NotAuthentic)?;
        let associated = associated_data(context);
        self.0
            .decrypt(nonce.into(), Payload { msg: ciphertext, aad: &associated })
            .map(Zeroizing::new)
            .map_err(|_| Error::NotAuthentic)
    }
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sealer([redacted])")
    }
}

fn associated_data(context: &str) -> Vec<u8> {
    let mut data = Vec::with_capacity(1 + context.len());
    data.push(FORMAT_VERSION);
    data.extend_from_slice(context.as_bytes());
    data
}
