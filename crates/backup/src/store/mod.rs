//! The minimal object storage interface that backups need, and the functions that open a location.

mod amazon;
pub(crate) mod azure;
mod classify;
mod copy;
mod credentials;
mod folder;
mod grant;
mod http;
mod listing;
mod local;
mod options;
mod prefixed;
mod probe;
mod pulse;
mod read_only;
mod region;
mod remote;
mod rotating;
mod rules;
mod trial;
mod uploads;
mod writes;

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use cetcd_core::recorded::backup::clone_prefix;
use futures::{TryStreamExt, stream::BoxStream};
use jiff::Timestamp;

pub use copy::copy;
pub use credentials::CredentialSource;
pub use folder::KnownFolder;
pub use grant::{GrantScope, GrantUploader, UploadGrant};
pub use local::LocalStore;
pub use options::UploadOptions;
pub(crate) use prefixed::PrefixedStore;
pub use probe::{ProbeFailure, probe, probe_again};
pub use pulse::ReadProgress;
pub use read_only::ReadOnlyStore;
use remote::RemoteStore;
pub use rotating::open_rotating;
pub use rules::{BucketRules, ColdRule, VersionRetention};
pub use trial::{TrialWarnings, run_storage_trial};
pub use uploads::wait_for_aborts;
use zeroize::Zeroizing;

use crate::{Error, Location, Result, provider::Provider};

/// Stores objects under names such as `etcd-abcd1234/data/snap-0a1b2c`. The parts between the slashes consist of a-z,
/// A-Z, 0-9, `-`, `_` and `.`.
///
/// Calls have timeouts and retry temporary failures themselves. [`Error::is_retryable`] tells whether a later attempt
/// may still succeed.
#[async_trait]
pub trait ObjectStore: Send + Sync + 'static {
    /// Starts writing an object. It atomically replaces any object of that name at [`finish`](ObjectWriter::finish).
    async fn create(&self, name: &str) -> Result<Box<dyn ObjectWriter>>;

    /// Reads an object from `offset` to its end. Returns [`Error::NotFound`] if it does not exist.
    async fn read(&self, name: &str, offset: u64) -> Result<BoxStream<'static, Result<Bytes>>>;

    /// Returns an object's metadata, or [`Error::NotFound`].
    async fn stat(&self, name: &str) -> Result<ObjectInfo>;

    /// Lists the objects under `prefix`, sorted by name. `prefix` is empty or ends in a slash.
    async fn list(&self, prefix: &str) -> Result<Vec<ObjectInfo>>;

    /// Deletes an object. Deleting a missing one succeeds.
    async fn delete(&self, name: &str) -> Result<()>;

    /// Removes the unfinished writes that started before `before`, and returns their number. `prefix` ends in a slash or is
    /// the full name of one object. Some servers, MinIO among them, list uploads reliably only by full name.
    async fn remove_unfinished_writes(&self, prefix: &str, before: Timestamp) -> Result<usize>;

    /// The rules of its bucket. `None` unless this is a bucket itself.
    async fn bucket_rules(&self) -> Result<Option<BucketRules>> {
        Ok(None)
    }
}

/// An object that is being written. Dropping the writer abandons it.
#[async_trait]
pub trait ObjectWriter: Send {
    /// Announces the object's largest size before compression and encryption. Call it before the first write if the
    /// object may be as large as a database, because a bucket limits the number of parts.
    fn expect_size(&mut self, _bytes: u64) {}

    /// Appends bytes.
    async fn write(&mut self, bytes: Bytes) -> Result<()>;

    /// Commits the object durably.
    async fn finish(self: Box<Self>) -> Result<()>;

    /// Abandons the object, and removes its partial data if possible.
    async fn abort(self: Box<Self>);
}

/// An object's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectInfo {
    /// Its name.
    pub name: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// When it was written, by the storage's clock.
    pub modified_at: Timestamp,
}

/// The credentials for a bucket.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The key's ID, such as `AKIA…` or `AKID…`. For Azure, the name of the storage account.
    pub access_key_id: String,
    /// The key. For Azure, an account key or a SAS token.
    pub secret_access_key: Zeroizing<String>,
    /// The session token of a temporary key.
    pub session_token: Option<Zeroizing<String>>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("access_key_id", &self.access_key_id).finish_non_exhaustive()
    }
}

/// Like [`open_with_credentials`] without credentials. S3 then uses the standard AWS variables, files and roles.
pub fn open(location: &Location) -> Result<Arc<dyn ObjectStore>> {
    open_with_credentials(location, None)
}

/// Opens the storage at `location`, without sending a request. A folder is created at the first write.
///
/// COS and Azure need credentials, and a folder does not. S3 falls back to those of the environment.
pub fn open_with_credentials(location: &Location, credentials: Option<&Credentials>) -> Result<Arc<dyn ObjectStore>> {
    open_with_options(location, credentials, &UploadOptions::default(), None)
}

/// Like [`open_with_credentials`], with options for uploads. A location inside the `known` folder is usable only while
/// that folder is neither missing nor replaced.
pub fn open_with_options(
    location: &Location,
    credentials: Option<&Credentials>,
    options: &UploadOptions,
    known: Option<&KnownFolder>,
) -> Result<Arc<dyn ObjectStore>> {
    Ok(match location {
        Location::Folder(folder) => Arc::new(LocalStore::new(folder).guarded_by(known)),
        Location::Bucket(bucket) => match bucket.provider {
            Provider::S3 => region::open(bucket, credentials, options)?,
            Provider::Cos => Arc::new(RemoteStore::new(remote::open_cos(bucket, credentials)?)),
            Provider::Azure => Arc::new(RemoteStore::without_multipart(azure::open(bucket, credentials)?)),
        },
    })
}

/// The objects whose names start with `prefix`, as a storage of their own. `prefix` is empty or ends in a slash.
pub fn with_prefix(objects: &Arc<dyn ObjectStore>, prefix: String) -> Arc<dyn ObjectStore> {
    let objects = Arc::clone(objects);
    if prefix.is_empty() { objects } else { Arc::new(PrefixedStore { objects, prefix }) }
}

/// Checks that an object of size `bytes` is readable, by reading its last byte. A listing or a HEAD request is not
/// enough, because those also succeed for an object in cold storage.
pub async fn check_readable(objects: &dyn ObjectStore, name: &str, bytes: u64) -> Result<()> {
    let mut rest = objects.read(name, bytes.saturating_sub(1)).await?;
    rest.try_next().await.map(drop)
}

/// The prefix of all WAL archives. A listing of the whole storage leaves them out, and the backups of clones too.
pub const ARCHIVES_PREFIX: &str = "archive/";

/// The most objects in a listing. An instance keeps at most some thousand snapshots, but an archive gains about 115,000
/// segments a day while no service merges them.
pub(crate) fn max_listed_objects(prefix: &str) -> usize {
    if is_listed_separately(prefix) { 10_000_000 } else { 100_000 }
}

fn is_listed_separately(name: &str) -> bool {
    name.starts_with(ARCHIVES_PREFIX) || name.split_once('/').is_some_and(|(first, _)| first == clone_prefix::FOLDER)
}

/// Whether a listing of `prefix` includes an object under it.
pub(crate) fn is_listed(prefix: &str, name: &str) -> bool {
    validate_object_name(name).is_ok() && !(prefix.is_empty() && is_listed_separately(name))
}

/// Validates an object name, so that no implementation has to handle `..` or escaping.
pub(crate) fn validate_object_name(name: &str) -> Result<&str> {
    let good_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let good = |part: &str| !part.is_empty() && !part.starts_with('.') && part.bytes().all(good_byte);
    if name.len() <= 512 && name.split('/').all(good) {
        return Ok(name);
    }
    Err(Error::Refused {
        doing: format!("name an object {name:?}"),
        reason: "it is not a valid object name".to_owned(),
    })
}
