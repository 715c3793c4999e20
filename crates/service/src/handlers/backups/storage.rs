//! Checks backup storage during a request, so that a restore or a restore test is not accepted based on an outdated
//! record.

use std::time::Duration;

use async_trait::async_trait;
use cetcd_api::{Error, Text, refusal, text};
use cetcd_core::{
    Instance, InstanceId,
    desired::instance::Restore,
    recorded::{
        backup::{Finding, Snapshot, Trouble, TroubleKind, bucket_for_requests},
        lineage::ancestry::Ancestry,
    },
};

use crate::{AnalysisRequest, AnalysisState, Service};

/// Read access to backup storage.
#[async_trait]
pub trait BackupStorage: Send + Sync + 'static {
    /// Lists the complete snapshots of an instance in `bucket`, or in the default location.
    async fn list(&self, instance: &InstanceId, bucket: Option<&str>) -> Result<Vec<Snapshot>, ListingError>;

    /// Reads the owner's decisions that are stored beside those snapshots.
    async fn ancestry(&self, _instance: &InstanceId, _bucket: Option<&str>) -> Result<Ancestry, ListingError> {
        Ok(Ancestry::default())
    }

    /// Whether the service may be a clone of another that is still running. It may if that is unknown.
    async fn is_possible_clone(&self) -> bool;

    /// The WAL archives, if this storage has any.
    fn archives(&self) -> Option<&dyn crate::Archives> {
        None
    }

    /// Looks for a stored snapshot's objects.
    async fn locate(&self, snapshot: &Snapshot) -> Finding;

    /// Reads the whole snapshot and verifies it. If the call is dropped, the read continues and the next call joins it.
    async fn verify(&self, snapshot: &Snapshot) -> Result<(), VerificationError>;

    /// Starts an analysis, or joins an identical one that is running. Returns within a few seconds. The analysis
    /// continues only while callers keep polling for it.
    async fn analyze(&self, request: AnalysisRequest) -> AnalysisState;

    /// The progress of a running transfer. `what` is the object of an upload, or the restore ID of a download. This is
    /// called for every row of a listing, so it must not block.
    fn transfer_progress(&self, what: &str) -> Option<TransferProgress>;
}

/// Backup storage could not be listed, so its content is unknown.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ListingError(pub Box<dyn std::error::Error + Send + Sync>);

/// Why a stored snapshot is not known to be intact.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct VerificationError(pub String);

/// The progress of an upload or a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransferProgress {
    /// Bytes of the plain snapshot so far.
    pub bytes: u64,
    /// The total, if it is known. An estimate while a snapshot is being taken.
    pub expected: Option<u64>,
}

/// The longest that a request waits for the storage.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(15);

impl Service {
    pub(crate) async fn locate_snapshot_objects(&self, snapshot: &Snapshot) -> Finding {
        self.with_timeout(STORAGE_TIMEOUT, self.storage.locate(snapshot)).await.unwrap_or_else(|| {
            let kind = snapshot.trouble.as_ref().map_or(TroubleKind::Unreadable, |trouble| trouble.kind);
            Finding::Unusable(
                kind,
                format!("the backup storage did not respond within {} s", STORAGE_TIMEOUT.as_secs()),
            )
        })
    }

    /// Verifies a snapshot in storage. Returns `None` if it is still being read.
    pub(crate) async fn verify_snapshot_objects(&self, snapshot: &Snapshot) -> Option<Result<(), VerificationError>> {
        self.with_timeout(STORAGE_TIMEOUT, self.storage.verify(snapshot)).await
    }

    /// The warning for a point-in-time restore while the archive's storage refuses writes, so that the moment may not
    /// be kept as a snapshot.
    pub(crate) fn unwritable_storage_warning(&self, restore: &Restore) -> Option<Text> {
        restore.moment.as_ref()?;
        let bucket = self.storage.archives()?.cached_record(&restore.source)?.locations.into_iter().next()?.bucket;
        self.view.backup_storage_health().failure(bucket.as_deref()).filter(|failure| !failure.writable)?;
        Some(text!(
            "The backup storage refuses writes, so this moment may not be kept as a snapshot. The restore does not need one.",
            "备份存储拒绝写入，因此该时间点可能不会保存为快照。恢复不依赖该快照。"
        ))
    }

    /// Refuses an in-place restore whose first step, a backup of the present data, would fail.
    pub(crate) fn require_writable_storage(&self, instance: &Instance) -> Result<(), Error> {
        let Some(reason) = self.why_storage_is_unwritable(instance) else { return Ok(()) };
        Err(refusal!(
            OperationDenied,
            "The current data cannot be backed up before the restore: {reason}. Fix the backup storage, or set `SkipBackup` (`--skip-backup`) to restore without that backup.",
            "恢复前无法备份当前数据：{reason}。请修复备份存储，或设置 `SkipBackup`（`--skip-backup`）跳过该备份。"
        ))
    }

    /// The failure of the last probe of the storage that the instance's requested snapshots go to.
    pub(super) fn why_storage_is_unwritable(&self, instance: &Instance) -> Option<String> {
        let bucket = bucket_for_requests(instance, &self.view.policies_of(&instance.id));
        let health = self.view.backup_storage_health();
        health.failure(bucket.as_deref()).filter(|failure| !failure.writable).map(|failure| failure.reason.clone())
    }
}

pub(crate) fn unusable_snapshot_error(name: &str, trouble: &Trouble) -> Error {
    let reason = &trouble.reason;
    match trouble.kind {
        TroubleKind::Missing => refusal!(
            OperationDenied,
            "The snapshot `{name}` is missing: {reason}. Finish any copy in progress and check `backup.url`, or choose another snapshot.",
            "快照 `{name}` 缺失：{reason}。请完成正在进行的复制并检查 `backup.url`，或选择其他快照。"
        ),
        TroubleKind::Unreadable => refusal!(
            OperationDenied,
            "The snapshot `{name}` cannot be read: {reason}. Fix the backup storage and try again.",
            "无法读取快照 `{name}`：{reason}。请修复备份存储后重试。"
        ),
    }
}
