//! Looks at the backup storage during a request, so that a restore or a test is not promised from an outdated record.

use std::{sync::Arc, time::Duration};

use cetcd_api::{Code, Error};
use cetcd_core::{
    Instance,
    backup::{Finding, Snapshot, Trouble, TroubleKind, bucket_for_requests},
};
use futures::future::BoxFuture;

use super::Service;

/// Looks for a stored snapshot's objects.
pub type Locate = Arc<dyn Fn(Snapshot) -> BoxFuture<'static, Finding> + Send + Sync>;

/// The longest that a request waits for the storage.
const LIMIT: Duration = Duration::from_secs(15);

impl Service {
    pub(super) async fn find_objects(&self, snapshot: &Snapshot) -> Finding {
        tokio::time::timeout(LIMIT, (self.locate)(snapshot.clone())).await.unwrap_or_else(|_| {
            let kind = snapshot.trouble.as_ref().map_or(TroubleKind::Unreadable, |trouble| trouble.kind);
            Finding::Unusable(kind, format!("the backup storage did not respond within {} s", LIMIT.as_secs()))
        })
    }

    /// Refuses an in-place restore whose first step, a backup of the present data, would fail.
    pub(super) fn require_writable_storage(&self, instance: &Instance) -> Result<(), Error> {
        let bucket = bucket_for_requests(instance, &self.view.policies_of(&instance.id));
        let health = self.view.backup_storage();
        let Some(failure) = health.failure(bucket.as_deref()).filter(|failure| !failure.writable) else {
            return Ok(());
        };
        let reason = &failure.reason;
        Err(Error::new(
            Code::OperationDenied,
            format!(
                "The current data cannot be backed up before the restore: {reason}. Fix the backup storage, or set SkipBackup (`--skip-backup`) to restore without that backup."
            ),
            format!(
                "恢复前无法备份当前数据：{reason}。请修复备份存储，或设置 SkipBackup（`--skip-backup`）跳过该备份。"
            ),
        ))
    }
}

pub(super) fn unusable(name: &str, trouble: &Trouble) -> Error {
    let reason = &trouble.reason;
    match trouble.kind {
        TroubleKind::Missing => Error::new(
            Code::OperationDenied,
            format!(
                "The snapshot `{name}` is missing: {reason}. Finish any copy in progress and check `backup.url`, or choose another snapshot."
            ),
            format!("快照 `{name}` 缺失：{reason}。请完成正在进行的复制并检查 `backup.url`，或选择其他快照。"),
        ),
        TroubleKind::Unreadable => Error::new(
            Code::OperationDenied,
            format!("The snapshot `{name}` cannot be read: {reason}. Fix the backup storage and try again."),
            format!("无法读取快照 `{name}`：{reason}。请修复备份存储后重试。"),
        ),
    }
}
