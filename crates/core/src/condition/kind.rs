//! The kinds of conditions: each is declared once, with all that is said of it where it does not hold.

use serde::{Deserialize, Serialize};

use super::{Severity, for_instance};
use crate::InstanceId;

/// Declares [`ConditionKind`]: how urgent it is where the good state does not hold, unless the condition is graded; the
/// name of the alert; the command to begin with; what is wrong in a few words, and what to do, each in English and in Chinese.
macro_rules! conditions {
    ($($(#[$doc:meta])* $kind:ident {
        $severity:ident, alert: $alert:literal, next: $next:literal,
        trouble: $english:literal / $chinese:literal, advice: $advice:literal / $advice_zh:literal,
    })*) => {
        /// What a condition is about. They are shown in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum ConditionKind {
            $($(#[$doc])* $kind,)*
        }

        impl ConditionKind {
            /// Every kind.
            pub const ALL: [Self; [$(stringify!($kind)),*].len()] = [$(Self::$kind),*];

            /// Its name, in the store, in the API and in metrics.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$kind => stringify!($kind),)* }
            }

            /// How urgent it is where the good state does not hold, unless the condition is graded.
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity,)* }
            }

            /// The name of the alert: what is wrong, where the kind's own name is what should be.
            pub fn alert(self) -> &'static str {
                match self { $(Self::$kind => $alert,)* }
            }

            /// The command to begin with where the good state does not hold. None of them loses data.
            pub fn next_command(self, id: &InstanceId) -> String {
                for_instance(match self { $(Self::$kind => $next,)* }, id)
            }

            /// What is wrong where the good state does not hold, in a few words: in English and in Chinese.
            pub fn trouble(self) -> [&'static str; 2] {
                match self { $(Self::$kind => [$english, $chinese],)* }
            }

            /// What to do where the good state does not hold: in English and in Chinese.
            pub fn advice(self) -> [&'static str; 2] {
                match self { $(Self::$kind => [$advice, $advice_zh],)* }
            }
        }
    };
}

conditions! {
    /// Every member serves linearizable reads.
    MembersHealthy {
        Warning, alert: "EtcdMemberDown", next: "cetcd logs ID",
        trouble: "a member does not serve" / "有成员未提供服务",
        advice: "A dead member is restarted, one that lost its data is replaced. Where that does not help, read the member's log: `cetcd logs ID MEMBER`."
            / "已退出的成员会自动重启，丢失数据的成员会被替换。若没有恢复，请用 `cetcd logs ID MEMBER` 查看该成员的日志。",
    }
    /// More than half of the voters serve.
    Quorum {
        Critical, alert: "EtcdNoLeader", next: "cetcd recover ID",
        trouble: "the cluster has no quorum" / "集群失去法定人数",
        advice: "Bring back the machines or disks of the members that are down: without more than half of them nothing can be written. Where they are lost for good, `cetcd recover ID` (RecoverEtcdInstance with DryRun) says what continuing with a survivor would keep, and `--yes` does it; if no member is left, `cetcd snapshot restore ID --latest --replace` restores the newest good snapshot."
            / "请恢复故障成员所在的机器或磁盘：提供服务的成员不过半时无法写入。若它们已彻底丢失，可先用 `cetcd recover ID`（即 RecoverEtcdInstance 的 DryRun）查看以幸存成员继续会保留什么，再加 `--yes` 正式执行；若没有成员幸存，可用 `cetcd snapshot restore ID --latest --replace` 恢复最新的可用快照。",
    }
    /// The endpoint accepts connections.
    EndpointServing {
        Critical, alert: "EtcdEndpointDown", next: "cetcd doctor",
        trouble: "the endpoint accepts no connections" / "入口不可用",
        advice: "The endpoint process is started again; read log/endpoint.log if it is not."
            / "入口进程会自动重启；若没有恢复，请查看 log/endpoint.log。",
    }
    /// The endpoint accepts connections at the public address, where there is to be one.
    PublicAddressServing {
        Warning, alert: "EtcdPublicAddressDown", next: "cetcd get ID",
        trouble: "the public address accepts no connections" / "公网地址不可用",
        advice: "See whether the host still has the address of `internet.address` and nothing else listens at the port. DisableEtcdInternet and EnableEtcdInternet draw another port."
            / "请确认主机仍有 `internet.address` 所设的地址，且该端口未被占用。先后执行 DisableEtcdInternet 和 EnableEtcdInternet 可更换端口。",
    }
    /// More clients can connect.
    ConnectionsLeft {
        Warning, alert: "EtcdEndpointFull", next: "cetcd status ID",
        trouble: "the endpoint refuses connections" / "入口连接数已满",
        advice: "`ss -tn dst ENDPOINT | awk '{print $4}' | sort | uniq -c` shows which clients have how many. Let them share connections, or raise `limits.connections_per_instance`."
            / "用 `ss -tn dst ENDPOINT | awk '{print $4}' | sort | uniq -c` 可查看各客户端的连接数。请让客户端共用连接，或调高 `limits.connections_per_instance`。",
    }
    /// The data of every member fits into DiskSize.
    DiskWithinLimit {
        Warning, alert: "EtcdDiskLimitExceeded", next: "cetcd settings ID --disk-size GB",
        trouble: "members keep more than DiskSize" / "数据超过磁盘大小",
        advice: "Delete keys or compact, or give the instance more storage: `cetcd settings ID --disk-size GB`."
            / "请删除部分键或进行压缩，或为实例增加存储：`cetcd settings ID --disk-size GB`。",
    }
    /// The last upgrade was not abandoned.
    UpgradeSucceeded {
        Info, alert: "EtcdUpgradeFailed", next: "cetcd logs ID",
        trouble: "its last upgrade failed" / "上一次升级失败",
        advice: "A member did not serve with the new version; `cetcd logs ID` shows why. Remove the cause, or choose another version, and run `cetcd upgrade ID` again."
            / "有成员无法以新版本提供服务，可用 `cetcd logs ID` 查看原因。请排除原因或换一个版本，然后重新执行 `cetcd upgrade ID`。",
    }
    /// CPU and memory limits are in force where they are asked for.
    ResourcesLimited {
        Info, alert: "EtcdResourcesUnlimited", next: "cetcd doctor",
        trouble: "CPU and memory limits are not in force" / "CPU 和内存限制未生效",
        advice: "The host does not let this service set CPU and memory limits: delegate a control group to it."
            / "主机不允许本服务设置 CPU 和内存限制：请为其委派一个 cgroup。",
    }
    /// No member has raised NOSPACE.
    SpaceLeft {
        Critical, alert: "EtcdOutOfSpace", next: "cetcd settings ID --disk-size GB",
        trouble: "the backend quota is used up" / "后端配额已用尽",
        advice: "Delete keys: within seconds history is compacted, members are defragmented and writes are taken again. Or raise the quota, which is half of the storage and at most 8 GiB: `cetcd settings ID --disk-size GB`."
            / "请删除部分键：几秒内会压缩历史版本、整理碎片，然后恢复写入。也可以提高配额（为存储的一半，最多 8 GiB）：`cetcd settings ID --disk-size GB`。",
    }
    /// Every certificate was replaced in time.
    CertificatesFresh {
        Warning, alert: "EtcdCertificateNearEnd", next: "cetcd doctor",
        trouble: "certificates were not replaced in time" / "证书未按时更换",
        advice: "Certificates are renewed at two thirds of their life. Where that does not happen, see why under Reconciled; the service's own clock may be wrong."
            / "证书会在有效期过去三分之二时重新签发。若没有，请查看 Reconciled 给出的原因；也可能是服务所在机器的时钟有误。",
    }
    /// Members hold the same data.
    DataConsistent {
        Critical, alert: "EtcdDataInconsistent", next: "cetcd events ID",
        trouble: "members hold different data" / "成员数据不一致",
        advice: "Members that differ from the majority are replaced. Where no majority agrees, stop writing, keep the data directories, and restore a backup into a new instance."
            / "与多数成员不一致的成员会被替换。若没有多数一致，请停止写入、保留数据目录，并将备份恢复到新实例。",
    }
    /// The cluster lists the instance's members, where they are, and no others.
    MembersKnown {
        Warning, alert: "EtcdUnknownMember", next: "cetcd ctl ID -- member list",
        trouble: "the member list was changed by hand" / "成员列表被手动修改",
        advice: "A changed peer URL is put back, and a member that was added and never started is removed. Remove one that has started with `cetcd ctl ID -- member remove MEMBER`, unless it is wanted."
            / "被改动的 peer URL 会自动改回，从未启动的成员会自动移除。已启动的未知成员如不需要，请执行 `cetcd ctl ID -- member remove MEMBER` 移除。",
    }
    /// What runs the members answers: what they say themselves is shown all the same.
    MembersObserved {
        Warning, alert: "EtcdMembersUnobserved", next: "cetcd events ID",
        trouble: "members cannot be observed" / "无法观测成员",
        advice: "Members go on as they are, and nothing is healed or changed until they can be observed again. Bring back what the reason names."
            / "成员会继续运行，但在恢复观测之前不会自动修复，也不会执行变更。请恢复原因中所示的组件。",
    }
    /// What members keep on disk can be read: what cannot be seen is not taken for lost.
    DataReadable {
        Warning, alert: "EtcdDataUnreadable", next: "cetcd status ID",
        trouble: "files of a member cannot be read" / "无法读取成员文件",
        advice: "Nothing is removed, replaced or founded again meanwhile. Let the service's user read the path that the reason names, or mount its disk again."
            / "在此期间不会删除、替换或重建任何数据。请让服务的运行用户能够读取所示路径，或重新挂载磁盘。",
    }
    /// Nothing in quarantine waits for a person.
    QuarantineSettled {
        Info, alert: "EtcdQuarantineHeld", next: "cetcd status ID",
        trouble: "quarantined data may hold lost writes" / "隔离数据可能含有丢失的写入",
        advice: "A recovery by force left this data behind. Read what is missed from a copy of it, then remove it; it stays until then."
            / "这些数据由强制恢复留下。请先从其副本中取回缺失的内容，再将其删除；在此之前会一直保留。",
    }
    /// Every member runs as this release starts members.
    MembersRefreshed {
        Info, alert: "EtcdMembersOutdated", next: "cetcd status ID",
        trouble: "members run as an earlier release started them" / "成员仍以旧版本服务的启动参数运行",
        advice: "They are restarted one by one in the maintenance window (`maintenance.window`), a few instances at a time (`upgrade.concurrency`). Until then they serve as before."
            / "系统会在维护时段（`maintenance.window`）内逐个重启这些成员，每次只处理少数实例（`upgrade.concurrency`）。在此之前它们照常提供服务。",
    }
    /// No backend is near its quota.
    QuotaLeft {
        Warning, alert: "EtcdQuotaNearlyUsed", next: "cetcd settings ID --disk-size GB",
        trouble: "a backend is near its quota" / "后端用量接近配额",
        advice: "Delete keys and let automatic compaction run; at the whole quota nothing can be written. A larger DiskSize means a larger quota."
            / "请删除部分键并等待自动压缩；配额用尽后将无法写入。增大 DiskSize 可提高配额。",
    }
    /// Little of the backends is free pages.
    Fragmentation {
        Info, alert: "EtcdFragmented", next: "cetcd defrag ID",
        trouble: "backends hold mostly free pages" / "后端碎片过多",
        advice: "Members are defragmented one by one in the maintenance window (`maintenance.window`), while all is well. `cetcd defrag ID` does it now."
            / "在一切正常时，成员会在维护时段（`maintenance.window`）内逐个整理碎片。执行 `cetcd defrag ID` 可立即整理。",
    }
    /// The last reconciliation could do what it planned.
    Reconciled {
        Warning, alert: "EtcdStepFailing", next: "cetcd events ID",
        trouble: "the last step failed" / "上一步操作失败",
        advice: "The last step failed for the reason given; it is tried again."
            / "上一步因所示原因失败，系统会自动重试。",
    }
    /// Members write to their disks in the time that etcd needs.
    DiskFast {
        Warning, alert: "EtcdDiskSlow", next: "cetcd top ID",
        trouble: "disks are slow" / "磁盘过慢",
        advice: "Give the members a faster disk, or move what else writes to it: etcd wants 10 ms at the 99th percentile."
            / "请为成员更换更快的磁盘，或移走同一磁盘上的其他写入：etcd 要求 99% 的写入在 10 ms 内完成。",
    }
    /// Members reach each other in the time that etcd needs.
    PeersNear {
        Warning, alert: "EtcdPeersSlow", next: "cetcd top ID",
        trouble: "members reach each other slowly" / "成员间网络过慢",
        advice: "Look for a busy or broken network, or a busy processor, between the members."
            / "请检查成员之间的网络是否繁忙或有故障，以及处理器是否过载。",
    }
    /// The leader stays where it is while nothing is being changed.
    LeaderStable {
        Warning, alert: "EtcdLeaderFlapping", next: "cetcd top ID",
        trouble: "the leader changes often" / "Leader 频繁变更",
        advice: "Look for slow disks, a busy processor or a broken network: elections follow from them."
            / "请检查磁盘是否过慢、处理器是否过载、网络是否有故障：它们会引发选举。",
    }
    /// Every member's metrics can be read.
    MetricsRead {
        Warning, alert: "EtcdMetricsUnread", next: "cetcd logs ID",
        trouble: "a member's metrics cannot be read" / "无法读取成员指标",
        advice: "The member's client address does not answer. Read its log: `cetcd logs ID MEMBER`."
            / "该成员的客户端地址没有响应，请用 `cetcd logs ID MEMBER` 查看它的日志。",
    }
    /// The Prometheus that is to watch the instance serves, and reads every member.
    MonitoringServed {
        Warning, alert: "EtcdPrometheusDown", next: "cetcd prometheus list",
        trouble: "its Prometheus does not read every member" / "Prometheus 未能读取全部成员",
        advice: "A Prometheus that ended is started again; read log/prometheus.log in its folder under runtime/prometheus if it is not. One that runs elsewhere has to include its jobs and be reloaded. `cetcd prometheus attach` and `detach` choose another or none."
            / "Prometheus 退出后会自动重启；若没有恢复，请查看 runtime/prometheus 下其目录中的 log/prometheus.log。在别处运行的 Prometheus 需要包含该实例的抓取任务并重新加载。可用 `cetcd prometheus attach` 和 `detach` 更换或停用。",
    }
    /// There is room on the file systems of members, of etcd's versions and of backups that are kept on this machine.
    HostDiskLeft {
        Warning, alert: "EtcdHostDiskNearlyFull", next: "cetcd doctor",
        trouble: "a disk of the host is nearly full" / "主机磁盘空间不足",
        advice: "Free space on the file system that the reason names, or make it larger: `du -xh --max-depth=3 PATH | sort -h | tail` shows what takes it. Members end when they cannot write."
            / "请在所示文件系统上释放空间或扩容：`du -xh --max-depth=3 PATH | sort -h | tail` 可查看占用。无法写入时成员会退出。",
    }
    /// The storage that new backups go to passed its last probe.
    BackupStorageUsable {
        Warning, alert: "EtcdBackupStorageFailing", next: "cetcd doctor",
        trouble: "the backup storage is failing" / "备份存储不可用",
        advice: "The service could not list, write, read or delete a test object. Fix the cause shown in the reason. Check that the storage is reachable, that the bucket exists, and that `backup.url` and its credentials are correct. The condition clears at the next successful probe."
            / "服务无法列出、写入、读取或删除测试对象。请根据所示原因处理：确认存储可以访问、存储桶存在，且 `backup.url` 及其凭据正确。下次探测成功后，该状况会自动解除。",
    }
    /// Every stored snapshot was found at the last check.
    BackupsPresent {
        Warning, alert: "EtcdBackupMissing", next: "cetcd snapshot list ID",
        trouble: "a backup is missing or unreadable" / "有备份缺失或无法读取",
        advice: "Nothing is deleted because of this, and it clears when the objects can be read again. Finish any copy in progress and check `backup.url`. If the objects are somewhere else, run `cetcd snapshot move ID --from URL` on the server. If they are lost, take a new snapshot and remove the record with `cetcd snapshot delete ID NAME --record-only`."
            / "服务不会因此删除任何数据，对象恢复可读后该状况会自动解除。请先完成正在进行的复制，并检查 `backup.url`。若对象在其他位置，请在服务器上执行 `cetcd snapshot move ID --from URL`。若对象已丢失，请新建快照，并用 `cetcd snapshot delete ID NAME --record-only` 删除记录。",
    }
    /// The newest good backup is as recent as the policies want.
    BackupsRecent {
        Warning, alert: "EtcdBackupOverdue", next: "cetcd snapshot list ID",
        trouble: "a backup failed or is overdue" / "备份失败或已逾期",
        advice: "Look at the failures that `cetcd snapshot list ID` shows: the object storage has to be reachable and have space, and a member has to serve."
            / "请用 `cetcd snapshot list ID` 查看失败原因：对象存储须可访问且有空间，并且至少有一个成员提供服务。",
    }
    /// Snapshots that are to go are removed from the object storage.
    BackupsRemoved {
        Warning, alert: "EtcdBackupNotRemoved", next: "cetcd snapshot list ID",
        trouble: "old backups cannot be removed" / "无法删除过期备份",
        advice: "Let the service's key delete objects in the bucket, or end the retention or legal hold there. Snapshots are taken and tested all the same; removing is tried again every few hours."
            / "请允许服务的密钥删除存储桶中的对象，或解除其中的保留期或合法保留。快照的创建和恢复测试不受影响，每隔几小时会重试删除。",
    }
    /// The last backup that was restored for a test was what it should be.
    BackupsProved {
        Warning, alert: "EtcdBackupUnproved", next: "cetcd snapshot list ID",
        trouble: "a backup did not pass its restore test" / "备份未通过验证",
        advice: "Take another snapshot and see whether it restores. Where it does not either, the members' data is damaged: do not upgrade or shrink the cluster, and look for a corruption alarm."
            / "请再创建一个快照并查看能否恢复。若仍不能，说明成员数据已损坏：请勿升级或缩容，并检查是否有 CORRUPT 告警。",
    }
    /// The instance is not paused.
    Managed {
        Warning, alert: "EtcdPaused", next: "cetcd resume ID",
        trouble: "it is paused: nothing is healed" / "已暂停托管，不会自动修复",
        advice: "Members that end stay down, and certificates are not renewed. When the work on it is done: `cetcd resume ID`."
            / "暂停期间，退出的成员不会重启，证书也不会续期。人工操作结束后请执行 `cetcd resume ID`。",
    }
    /// Nothing is known against its version of etcd.
    VersionSupported {
        Info, alert: "EtcdVersionUnsupported", next: "cetcd upgrade ID",
        trouble: "its version of etcd should be upgraded" / "etcd 版本需要升级",
        advice: "`cetcd upgrade ID` goes to the newest version that can follow. `cetcd settings ID --auto-upgrade patch` keeps it on the newest patch."
            / "执行 `cetcd upgrade ID` 可升级到可用的最新版本；`cetcd settings ID --auto-upgrade patch` 可让实例自动升级补丁版本。",
    }
    /// A prepaid instance is paid for longer than a week, or renews itself.
    LeaseRuns {
        Warning, alert: "EtcdLeaseEnds", next: "cetcd renew ID --months 1",
        trouble: "the prepaid period needs renewing" / "预付费需要续费",
        advice: "Renew it with `cetcd renew ID --months N`, or let it renew itself: ModifyEtcdConfiguration with the RenewFlag NOTIFY_AND_AUTO_RENEW. Once the period has ended, the instance continues, or lets no client in until it is renewed: that is the setting `charging.on_expiry`."
            / "请执行 `cetcd renew ID --months N` 续费，或通过 ModifyEtcdConfiguration 将 RenewFlag 设为 NOTIFY_AND_AUTO_RENEW 自动续费。到期后实例继续运行，或在续费前拒绝客户端连接，取决于设置 `charging.on_expiry`。",
    }
}

impl ConditionKind {
    /// Whether clients cannot read and write where it does not hold.
    pub fn is_vital(self) -> bool {
        matches!(self, Self::Quorum | Self::EndpointServing | Self::SpaceLeft | Self::DataConsistent)
    }

    /// Whether it follows from how members and the endpoint serve, which a change that was asked for may interrupt.
    pub fn is_about_serving(self) -> bool {
        matches!(self, Self::MembersHealthy | Self::Quorum | Self::EndpointServing | Self::PublicAddressServing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_the_name_that_it_is_stored_by() {
        for kind in ConditionKind::ALL {
            assert_eq!(serde_json::to_value(kind).expect("a word"), kind.as_str());
        }
    }

    #[test]
    fn every_kind_has_words_of_its_own() {
        let distinct = |of: &dyn Fn(ConditionKind) -> &'static str| {
            let words: std::collections::BTreeSet<&str> = ConditionKind::ALL.into_iter().map(of).collect();
            assert_eq!(words.len(), ConditionKind::ALL.len());
        };
        distinct(&ConditionKind::alert);
        for language in [0, 1] {
            distinct(&|kind| kind.advice()[language]);
            distinct(&|kind| kind.trouble()[language]);
        }
    }
}
