//! The trait through which the controller uses backup storage, and its arguments and errors.

use std::{collections::BTreeSet, path::PathBuf};

use async_trait::async_trait;
use cetcd_backup::jobs::JobFolder;
use cetcd_cluster::{Login, Target};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    desired::instance::{Moment, Restore},
    recorded::{
        backup::{Contents, Finding, Outline, RestoreTestReport, Snapshot},
        lineage::{Branch, ancestry::Ancestry},
    },
};
use cetcd_rules::backups::space::Folder;
use cetcd_runtime::{Members, Software};
use cetcd_store::kept_data::LateSnapshot;
use jiff::Timestamp;

/// Backup storage as the controller uses it. Every method is idempotent, and may be repeated after a failure or crash.
#[async_trait]
pub trait Backups: Send + Sync + 'static {
    /// Whether the service may be a clone of another that is still running, or has not found that out yet.
    fn is_possible_clone(&self) -> bool;

    /// Streams the snapshot `snapshot.object` from the member `from` into storage, and returns its contents.
    ///
    /// If it is already stored completely, the member is not contacted. A snapshot is listed only once it is complete.
    async fn take_snapshot(&self, snapshot: &Snapshot, from: &Source) -> Result<TakenSnapshot, BackupError>;

    /// Lists the instance's snapshots that have a manifest in `bucket`, or in the configured bucket if that is `None`.
    ///
    /// A snapshot without its data is marked as missing. One that cannot be read is left out and logged.
    async fn list_snapshots(&self, instance: &InstanceId, bucket: Option<&str>) -> Result<Vec<Snapshot>, BackupError>;

    /// Adds the decisions that are stored in `bucket` to `known`, and stores the result beside the snapshots there. `known`
    /// keeps the additions if the write fails.
    async fn sync_ancestry(
        &self,
        _instance: &InstanceId,
        _bucket: Option<&str>,
        _known: &mut Ancestry,
    ) -> Result<(), BackupError> {
        Ok(())
    }

    /// Measures the disk that new backups for `bucket` go to. `None` if they go to no folder, or its free space is
    /// unknown.
    async fn folder_space(&self, _bucket: Option<&str>) -> Option<Folder> {
        None
    }

    /// Looks for stored snapshots of one instance in all known locations, and returns a finding for each. A storage's
    /// error is a finding too.
    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<Finding>, BackupError>;

    /// Reads the whole snapshot from storage and verifies it. Call this before a step that makes the snapshot the only
    /// copy of some data. A failure is also noted in the snapshot's record.
    async fn read_back(&self, snapshot: &Snapshot) -> Result<(), BackupError>;

    /// Removes the snapshot's manifest, and then its data. It is no error if they are already gone.
    async fn remove(&self, snapshot: &Snapshot) -> Result<(), BackupError>;

    /// Removes the leftovers of interrupted attempts in `bucket`, except the `recorded` objects. Do not call it while
    /// an attempt is running.
    async fn remove_orphans(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
        recorded: &BTreeSet<String>,
    ) -> Result<(), BackupError>;

    /// Removes the encryption key of the instance's backups, once none of them is left.
    async fn remove_backup_key(&self, instance: &InstanceId) -> Result<(), BackupError>;

    /// Downloads the snapshot for the restore `restore`, and fails if it differs from what was stored. No member's data
    /// is touched.
    async fn fetch(&self, snapshot: &Snapshot, restore: &str) -> Result<(), BackupError>;

    /// Builds and stores the snapshot of `moment` for a restore into `instance`, and leaves its file where `fetch`
    /// would.
    ///
    /// Also returns whether `stager` has built the members' data from it, in which case no file is left. If the storage
    /// refuses the snapshot, it is returned as failed, with its contents, and the restore continues.
    async fn rebuild(
        &self,
        _instance: &Instance,
        _restore: &Restore,
        _moment: &Moment,
        _software: &dyn Software,
        _stager: Option<&dyn Stager>,
    ) -> Result<(Snapshot, bool), BackupError> {
        Err(BackupError { reason: "this backup storage has no archives".to_owned(), cause: Cause::Refused })
    }

    /// Like [`fetched_file`](Self::fetched_file), for a moment that `rebuild` could not store. If the file is gone, it
    /// is built again.
    async fn rebuilt_file(
        &self,
        _instance: &Instance,
        _restore: &Restore,
        _moment: &Moment,
        _software: &dyn Software,
    ) -> Result<PathBuf, BackupError> {
        Err(BackupError { reason: "this backup storage has no archives".to_owned(), cause: Cause::Refused })
    }

    /// Builds `moment` from the archive of `instance` and stores it as `snapshot`, unless an earlier attempt did.
    async fn take_snapshot_of_moment(
        &self,
        _instance: &Instance,
        _snapshot: &Snapshot,
        _moment: &Moment,
        _software: &dyn Software,
    ) -> Result<TakenSnapshot, BackupError> {
        Err(BackupError { reason: "this backup storage has no archives".to_owned(), cause: Cause::Refused })
    }

    /// Stores the database of a stopped member as `snapshot`, after checking it.
    async fn salvage_database(
        &self,
        _instance: &Instance,
        _snapshot: &Snapshot,
        _from: &StoppedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        Err(BackupError { reason: "this backup storage takes no database files".to_owned(), cause: Cause::Refused })
    }

    /// Stores a quarantined copy of the deleted `instance` as a snapshot, with the writes that only its WAL has, unless an
    /// earlier attempt did.
    async fn store_quarantined(
        &self,
        _instance: &Instance,
        _from: &QuarantinedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        Err(BackupError { reason: "this backup storage takes no database files".to_owned(), cause: Cause::Refused })
    }

    /// Saves a verified snapshot of `member` on this host. The storage is not used. A lack of space is [`Cause::Refused`].
    async fn save_locally(&self, _member: &Target) -> Result<LocalSnapshot, BackupError> {
        Err(BackupError { reason: "this host saves no snapshots".to_owned(), cause: Cause::Refused })
    }

    /// Returns the decrypted snapshot that `fetch` downloaded for this restore. If the file is gone, it is fetched
    /// again.
    async fn fetched_file(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError>;

    /// Removes the file that `fetch` downloaded for this restore, even if it is incomplete.
    async fn remove_fetched_file(&self, restore: &str) -> Result<(), BackupError>;

    /// Restores the snapshot into a temporary member, and compares the data. A failed restore is reported in the
    /// result. An error means that the test could not run.
    async fn test_restore(
        &self,
        snapshot: &Snapshot,
        software: &dyn Software,
    ) -> Result<RestoreTestReport, BackupError>;

    /// Removes all decrypted snapshots that interrupted restore tests of the instance left on this host.
    async fn clear_restore_tests(&self, _instance: &InstanceId) -> Result<(), BackupError> {
        Ok(())
    }
}

/// A snapshot that was just stored.
#[derive(Debug, Clone)]
pub struct TakenSnapshot {
    /// Its contents.
    pub contents: Contents,
    /// Where it was written.
    pub location: String,
    /// The time of its data, if that is not from this attempt: an earlier attempt's start, or a moment of the archive.
    pub earlier_start: Option<Timestamp>,
}

/// A snapshot in a temporary file.
pub struct LocalSnapshot {
    /// The file.
    pub file: PathBuf,
    /// The revision of its keys.
    pub revision: i64,
    /// The folder of the file, which is removed on drop.
    pub folder: Option<JobFolder>,
}

/// The member that a snapshot is taken from.
#[derive(Debug, Clone)]
pub struct Source {
    /// Its address and credentials.
    pub target: Target,
    /// The login for the request, if the owner named a user other than root.
    pub login: Option<Login>,
    /// The branch that the snapshot belongs to.
    pub branch: Option<Branch>,
    /// Its cluster's ID.
    pub cluster_id: u64,
    /// The version that it runs.
    pub version: EtcdVersion,
    /// The size of its database in bytes, which is about the size of the snapshot.
    pub database_bytes: u64,
    /// The instance's name and settings, which are stored with the snapshot.
    pub outline: Outline,
}

/// The member whose database file is stored.
pub struct StoppedMember<'a> {
    /// Reads the file.
    pub members: &'a dyn Members,
    /// Its ordinal.
    pub ordinal: u32,
    /// Its cluster's ID.
    pub cluster_id: u64,
    /// The version that wrote the file.
    pub version: EtcdVersion,
    /// The branch that the snapshot belongs to.
    pub branch: Branch,
}

/// The quarantined data that is stored.
pub struct QuarantinedMember<'a> {
    /// Reads the data.
    pub members: &'a dyn Members,
    /// Replays its WAL.
    pub software: &'a dyn Software,
    /// The copy and its snapshot.
    pub late: &'a LateSnapshot,
}

/// A failure of the storage or of a member. The text is shown to the instance's owner, and contains no secrets.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub struct BackupError {
    /// The problem, and how to fix it.
    pub reason: String,
    /// The kind of failure.
    pub cause: Cause,
}

/// The kind of a backup failure, which decides whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The failure may be temporary.
    Passing,
    /// The request itself is wrong, so every retry would fail.
    Refused,
    /// The storage refuses the request until someone fixes the bucket or the credentials.
    Denied,
    /// The stored data is permanently damaged.
    Damaged,
    /// The backup is not in the storage.
    Missing,
}

/// Makes the members' data while a rebuilt snapshot is still being stored.
#[async_trait]
pub trait Stager: Sync {
    /// Returns whether it has made the data. `file` is a link to the database, and may be renamed or removed.
    async fn stage(&self, file: PathBuf, bytes: u64, revision: i64) -> bool;
}
