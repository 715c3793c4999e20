//! Describes the restorable data in English and in Chinese.

use cetcd_core::recorded::backup::timeline::VersionAbsence;
use cetcd_text::{Text, text};

use super::{KeptCopy, Omission, OmissionCause, Restorable, RestorePoint, State};

impl RestorePoint {
    /// Names the data and where it is.
    pub fn text(&self) -> Text {
        let (time, revision) = (self.time(), self.revision());
        match self {
            Self::Snapshot { name, .. } => text!(
                "revision {revision} of {time:.0}, in the snapshot {name}",
                "快照 {name} 中的修订版本 {revision}（{time:.0}）"
            ),
            Self::Archive { timeline, .. } => text!(
                "revision {revision} of {time:.0}, in the archive (timeline {timeline})",
                "归档（时间线 {timeline}）中的修订版本 {revision}（{time:.0}）"
            ),
        }
    }
}

impl Omission {
    /// The API's word for the cause.
    pub fn kind(&self) -> &'static str {
        match self.cause {
            OmissionCause::Gap { .. } => "gap",
            OmissionCause::Unreadable(_) => "unreadable",
            OmissionCause::Conflict(_) | OmissionCause::Ignored(_) | OmissionCause::Rejected => "conflict",
            OmissionCause::SnapshotMissing(_) => "snapshot_missing",
            OmissionCause::SnapshotDamaged(_) => "snapshot_damaged",
            OmissionCause::Version(_, VersionAbsence::Unavailable) => "version_missing",
            OmissionCause::Version(_, VersionAbsence::NotInstalled) => "version_not_installed",
            OmissionCause::LaterWrites(_)
            | OmissionCause::FinalWrites(_)
            | OmissionCause::Uploading
            | OmissionCause::Quarantined(_)
            | OmissionCause::Unsaved { .. } => "later_writes",
        }
    }

    /// The description, in complete sentences.
    pub fn text(&self) -> Text {
        match &self.cause {
            OmissionCause::Gap { timeline, reached } => {
                let revision = reached.revision;
                text!(
                    "Timeline {timeline} of the archive reached revision {revision}, but its end cannot be restored because of a gap. If objects were removed or are still being copied, put them back.",
                    "归档的时间线 {timeline} 曾达到修订版本 {revision}，但因存在缺口，其末尾无法恢复。若有对象被删除或仍在复制，请先补齐。"
                )
            }
            OmissionCause::Unreadable(error) => {
                let error = error.trim_end_matches('.');
                text!(
                    "Backup storage cannot be read, so it may have newer data: {error}.",
                    "无法读取备份存储，其中可能有更新的数据：{error}。"
                )
            }
            OmissionCause::Conflict(other) => {
                text!(
                    [other = other.text()],
                    "Another history has writes of its own, up to {other}.",
                    "另一段历史有自己的写入，直至{other}。"
                )
            }
            OmissionCause::Ignored(revision) => text!(
                "The host that this service was copied from has archived later writes, up to revision {revision}. If the service was moved and that host is gone, run `cetcd store claim --all` on this host, and then restore. If this is a copy, restore with `--accept-loss` to leave those writes out.",
                "此服务复制自另一台主机，而那台主机此后又归档了新的写入，直至修订版本 {revision}。如果服务是迁移过来的，且那台主机已停用，请先在此主机上运行 `cetcd store claim --all`，然后再恢复。如果这是一个副本，请在恢复时加上 `--accept-loss`，不使用那些写入。"
            ),
            OmissionCause::Rejected => text!(
                "The remaining backups have only data that was given up by a restore, by accepting a loss or by keeping another host. The data that replaced it has no usable backup.",
                "剩余的备份中只有已被放弃的数据（因恢复、接受数据丢失或保留另一台主机）。取代它的数据没有可用的备份。"
            ),
            OmissionCause::SnapshotMissing(name) => text!(
                "The snapshot {name} is newer, but is missing from backup storage.",
                "快照 {name} 更新，但在备份存储中找不到。"
            ),
            OmissionCause::SnapshotDamaged(name) => {
                text!("The snapshot {name} is newer, but is damaged.", "快照 {name} 更新，但已损坏。")
            }
            OmissionCause::Version(version, VersionAbsence::Unavailable) => text!(
                "Part of the archive can be replayed only with etcd {version}, which is not installed and cannot be downloaded. On the server, run `cetcd versions add {version}` or import a bundle. On Kubernetes, add its image to the Helm chart's values.",
                "部分归档只能用 etcd {version} 重放，但该版本未安装且无法下载。请在服务器上运行 `cetcd versions add {version}` 或导入离线包；在 Kubernetes 上，请把它的镜像加入 Helm chart 的 values。"
            ),
            OmissionCause::Version(version, VersionAbsence::NotInstalled) => text!(
                "Part of the archive can be replayed only with etcd {version}, which a restore would have to download. To install it now, run `cetcd versions add {version}` on the server.",
                "部分归档只能用 etcd {version} 重放，恢复时需要先下载该版本。如需现在安装，请在服务器上运行 `cetcd versions add {version}`。"
            ),
            OmissionCause::Uploading => text!(
                "The archiver may have later writes that it has not uploaded yet. Try again shortly. `cetcd archive status` shows its progress.",
                "归档进程可能还有较新的写入尚未上传。请稍后重试，可用 `cetcd archive status` 查看进度。"
            ),
            OmissionCause::FinalWrites(revision) => text!(
                "The cluster was hibernated at revision {revision}, and no backup here has those last writes. If the backups are being copied from another site, finish the copy.",
                "集群休眠时的修订版本为 {revision}，此处的备份都不含最后这些写入。若备份正从另一个站点复制，请先完成复制。"
            ),
            OmissionCause::Unsaved { ordinal, revision } => text!(
                "Member {ordinal} has an intact database at revision {revision}, which is being saved as a snapshot. Try again shortly. Saving it needs writable backup storage and disk space for one copy. If it fails, `cetcd status` shows why. Fix that cause, and cetcd retries.",
                "成员 {ordinal} 有完好的数据库（修订版本 {revision}），正在保存为快照。请稍后重试。保存需要可写的备份存储，以及足够容纳一份副本的磁盘空间。若保存失败，可用 `cetcd status` 查看原因；排除后 cetcd 会自动重试。"
            ),
            OmissionCause::Quarantined(None) => text!(
                "The deletion could store no snapshot of the last writes, and their quarantined copy is gone.",
                "删除实例时未能为最后的写入保存快照，其隔离副本也已不存在。"
            ),
            OmissionCause::Quarantined(Some(KeptCopy { place, snapshot_error: None })) => text!(
                "The last writes may be only in the data that the deletion quarantined in {place}. `cetcd list --deleted` shows how to import it.",
                "最后的写入可能只存在于删除实例时隔离到 {place} 的数据中。`cetcd list --deleted` 会显示导入这些数据的方法。"
            ),
            OmissionCause::Quarantined(Some(KeptCopy { place, snapshot_error: Some(error) })) => {
                let error = error.trim_end_matches('.');
                let failure = if error.is_empty() {
                    text!("", "")
                } else {
                    text!(" The last attempt failed: {error}.", "上一次尝试失败：{error}。")
                };
                text!(
                    [failure],
                    "The last writes may be only in the data that the deletion quarantined in {place}. cetcd stores it as a snapshot as soon as backup storage is writable and the disk has room. Try again then.{failure}",
                    "最后的写入可能只存在于删除实例时隔离到 {place} 的数据中。一旦备份存储可写且磁盘空间足够，cetcd 就会把它保存为快照，请届时重试。{failure}"
                )
            }
            OmissionCause::LaterWrites(revision) => text!(
                "The cluster reached revision {revision}, and no backup has those last writes.",
                "集群曾达到修订版本 {revision}，最后这些写入不在任何备份中。"
            ),
        }
    }
}

impl Restorable {
    /// A sentence about the newest data.
    pub fn summary(&self) -> Text {
        match &self.newest {
            Some(newest) => {
                text!([newest = newest.text()], "Newest restorable data: {newest}.", "可恢复的最新数据：{newest}。")
            }
            None if self.state == State::Serving && self.omissions.is_empty() => {
                text!("No usable backup yet.", "尚无可用的备份。")
            }
            None => text!("No usable backup.", "没有可用的备份。"),
        }
    }
}
