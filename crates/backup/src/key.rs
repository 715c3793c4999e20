//! The key of an instance's backups.

use std::fmt;

use cetcd_core::{Entropy, InstanceId};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::SnapshotId;

/// How many bytes a key has.
pub const KEY_BYTES: usize = 32;

/// The key that seals the snapshots of one instance. The keys of single objects are derived from it.
#[derive(Clone)]
pub struct BackupKey(Zeroizing<[u8; KEY_BYTES]>);

/// The purpose of a derived key. No two purposes share a key.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    Data,
    Manifest,
    RestoreTest,
    Ancestry,
}

impl Purpose {
    fn as_bytes(self) -> &'static [u8] {
        match self {
            Self::Data => b"cetcd backup data",
            Self::Manifest => b"cetcd backup manifest",
            Self::RestoreTest => b"cetcd backup drill",
            Self::Ancestry => b"cetcd backup ancestry",
        }
    }
}

impl BackupKey {
    /// Loads a stored key. Returns `None` unless it has 32 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(|bytes| Self(Zeroizing::new(bytes)))
    }

    /// A new random key.
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut bytes = Zeroizing::new([0; KEY_BYTES]);
        entropy.fill(bytes.as_mut());
        Self(bytes)
    }

    /// The key itself, to be sealed and kept.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_ref()
    }

    /// HMAC-SHA256 of the purpose, the instance, the ID and `more`, each prefixed with its length.
    pub(crate) fn derive(
        &self,
        purpose: Purpose,
        instance: &InstanceId,
        id: &SnapshotId,
        more: &[u8],
    ) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.mac(purpose, instance, id, more).finalize().into_bytes().into())
    }

    /// Compares `tag` with the result of [`derive`](Self::derive), in constant time.
    pub(crate) fn verify_tag(
        &self,
        purpose: Purpose,
        instance: &InstanceId,
        id: &SnapshotId,
        more: &[u8],
        tag: &[u8],
    ) -> bool {
        self.mac(purpose, instance, id, more).verify_slice(tag).is_ok()
    }

    fn mac(&self, purpose: Purpose, instance: &InstanceId, id: &SnapshotId, more: &[u8]) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.0.as_ref()).expect("a key of any length will do");
        for part in [purpose.as_bytes(), instance.as_str().as_bytes(), id.as_str().as_bytes(), more] {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac
    }
}

impl fmt::Debug for BackupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupKey([redacted])")
    }
}
