//! The kinds of conditions. Each is declared once, with its severity, its alert and the texts for when it fails.

use cetcd_text::Text;
use serde::{Deserialize, Serialize};

use super::Severity;
use crate::report::suggestion::Suggestion;

/// A property of a kind of condition that other code depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trait {
    /// While it fails, clients cannot read and write.
    Vital,
    /// It describes how the members and the endpoint serve, which a requested change may interrupt.
    Serving,
    /// If it fails during an outage, it is the cause of that outage.
    CausesOutage,
    /// It fails whenever the members do not serve.
    FollowsOutage,
    /// It is a symptom of a lost quorum, unless it began to fail earlier.
    MayFollowOutage,
    /// While it fails, cetcd cannot tell whether the members still have their data.
    HidesMembers,
    /// It fails because data was lost.
    LostData,
    /// While it fails, Kubernetes is about to destroy the members' volumes.
    LosesVolumes,
    /// While it fails, new writes are not backed up.
    BackupLag,
    /// During a migration, it may be about the source, where the usual commands have no effect.
    CoversSource,
    /// It also applies to a hibernated instance.
    Hibernated,
    /// It may fail for a few minutes after a hibernation.
    LagsAfterWake,
    /// It is listed only while its subject exists, so its absence resolves its alert.
    Optional,
}

/// Declares [`ConditionKind`]. Each kind has its default severity, the name of its alert, its first step and its
/// [traits](Trait). Its title and its advice follow, each in English and in Chinese.
macro_rules! conditions {
    ($($(#[$doc:meta])* $kind:ident {
        $severity:ident, alert: $alert:literal, next: $next:ident, traits: [$($trait:ident),*],
        trouble: $english:literal / $chinese:literal, advice: $advice:literal / $advice_zh:literal,
    })*) => {
        /// The subject of a condition. Conditions are shown in this order.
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

            /// Its severity when it fails, unless the condition has its own grade.
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity,)* }
            }

            /// The name of the alert. It names the fault, whereas the kind's own name describes the good state.
            pub fn alert(self) -> &'static str {
                match self { $(Self::$kind => $alert,)* }
            }

            /// Whether the kind is declared with this trait.
            pub fn has(self, wanted: Trait) -> bool {
                let traits: &[Trait] = match self { $(Self::$kind => &[$(Trait::$trait),*],)* };
                traits.contains(&wanted)
            }

            /// The first step if the condition fails. None of these commands loses data as it is printed.
            pub fn first_step(self) -> Suggestion {
                match self { $(Self::$kind => Suggestion::$next,)* }
            }

            /// The short title of a failing condition, in English and in Chinese.
            pub fn trouble(self) -> Text<&'static str> {
                match self { $(Self::$kind => Text::new($english, $chinese),)* }
            }

            /// The advice for a failing condition, in English and in Chinese.
            pub fn advice(self) -> Text<&'static str> {
                match self { $(Self::$kind => Text::new($advice, $advice_zh),)* }
            }
        }
    };
}

conditions! {
    /// cetcd can connect to an external cluster, and the cluster accepts its credentials.
    ClusterAccessible {
        Critical, alert: "EtcdClusterInaccessible", next: Status, traits: [CausesOutage],
        trouble: "cetcd cannot access the external cluster" / "cetcd 无法访问外部集群",
        advice: "The cluster may still be serving its clients, but it is neither monitored nor backed up. Check its members and the network. If its addresses or credentials have changed, run `cetcd attach ID --update` with all its credentials and any new endpoints. If the cluster was rebuilt, add `--accept-new-cluster`."
            / "集群可能仍在为客户端提供服务，但已无法监控和备份。请检查其成员和网络。若地址或凭证已变更，请带上全部凭证和新的地址执行 `cetcd attach ID --update`。若集群已重建，请加上 `--accept-new-cluster`。",
    }
    /// The cluster still has the writes that it had.
    HistoryKept {
        Critical, alert: "EtcdHistoryLost", next: ListSnapshots, traits: [CausesOutage, LostData, CoversSource],
        trouble: "the cluster has lost data" / "集群丢失了数据",
        advice: "Retention deletes no backup until you decide. Run `cetcd status ID`. It shows the restore that gets the lost data back, if a backup has that data. To continue without it, run `cetcd accept-loss ID` and restart the clients that watch keys. For an attached cluster or during a migration, use the commands in the status instead."
            / "在你做出选择之前，保留规则不会删除任何备份。请执行 `cetcd status ID`：若备份中有丢失的数据，它会给出找回这些数据的恢复命令。若要放弃这些数据，请执行 `cetcd accept-loss ID`，并重启使用 watch 的客户端。对于已接入的集群或迁移期间，请改用状态中给出的命令。",
    }
    /// The number of keys has not fallen sharply. This is only an alert, and no part of an instance's health.
    KeysKept {
        Warning, alert: "EtcdKeysDropped", next: Events, traits: [],
        trouble: "the number of keys fell sharply" / "键的数量骤减",
        advice: "This alert is sent only with the setting `alerts.key_drop`, and the instance stays healthy. List the deletions with the `cetcd history` command in the description, which `cetcd events ID` shows too. If they were a mistake, put the keys back with `cetcd undo`. The alert resolves when the keys are back, or after an hour."
            / "仅在设置 `alerts.key_drop` 后才会发送此告警，实例仍视为健康。请用描述中的 `cetcd history` 命令列出删除记录，`cetcd events ID` 也会显示该命令。若属误删，可用 `cetcd undo` 找回。键恢复后或一小时后，告警自动解除。",
    }
    /// Every member serves linearizable reads.
    MembersHealthy {
        Warning, alert: "EtcdMemberDown", next: Logs, traits: [Serving],
        trouble: "a member is down" / "有成员不可用",
        advice: "A member that exits is restarted automatically. One that lost its data is replaced if the others have quorum. If the member stays down, read its log with `cetcd logs ID MEMBER`."
            / "已退出的成员会自动重启，丢失数据的成员会在其余成员满足法定人数时被替换。若没有恢复，请用 `cetcd logs ID MEMBER` 查看该成员的日志。",
    }
    /// A voter serves linearizable reads, which takes a quorum.
    Quorum {
        Critical, alert: "EtcdNoLeader", next: Logs, traits: [Vital, Serving],
        trouble: "the cluster has lost quorum" / "集群失去法定人数",
        advice: "Writes need a majority of the members. The next step depends on the cause, and `cetcd status ID` names both while cetcd observes the instance. `cetcd logs ID` shows why members are down."
            / "写入需要过半成员正常。下一步操作取决于具体原因：只要 cetcd 仍在观测该实例，`cetcd status ID` 就会给出原因和操作。可用 `cetcd logs ID` 查看成员不可用的原因。",
    }
    /// The endpoint accepts connections.
    EndpointServing {
        Critical, alert: "EtcdEndpointDown", next: Doctor, traits: [Vital, Serving],
        trouble: "the endpoint is down" / "访问地址不可用",
        advice: "The endpoint process is restarted automatically. If it stays down, read log/endpoint.log."
            / "访问地址的进程会自动重启；若没有恢复，请查看 log/endpoint.log。",
    }
    /// In container mode, the instance's authentication is what the container's variables ask for.
    ContainerAuthApplied {
        Warning, alert: "EtcdContainerAuthDiffers", next: Status, traits: [Hibernated, Optional],
        trouble: "authentication differs from the container's variables" / "认证状态与容器的环境变量不一致",
        advice: "Only the first start applies `CETCD_CONTAINER_CLIENT_AUTH` and `CETCD_ROOT_PASSWORD`. Take the step in the reason. Run its command in the container, with `docker compose exec`."
            / "只有首次启动会应用 `CETCD_CONTAINER_CLIENT_AUTH` 和 `CETCD_ROOT_PASSWORD`。请按原因中给出的步骤处理，并通过 `docker compose exec` 在容器内执行其中的命令。",
    }
    /// In container mode, the allowed networks include those of the container.
    ContainerNetworksAllowed {
        Warning, alert: "EtcdContainerNetworkRefused", next: Status, traits: [Optional],
        trouble: "clients in the container's network are refused" / "容器所在网络中的客户端被拒绝",
        advice: "Give that network a private subnet, such as 172.28.0.0/24, under `networks` in the Compose file. Then run `docker compose down` without `-v`, and `docker compose up`. If the instance has a password, you can instead add the network with `cetcd internet enable ID --allow CIDR`, which replaces the whole list."
            / "请在 Compose 文件的 `networks` 下为该网络指定私有网段（如 172.28.0.0/24），然后执行不带 `-v` 的 `docker compose down`，再执行 `docker compose up`。若实例设有密码，也可以用 `cetcd internet enable ID --allow CIDR` 加入该网段，此命令会替换整个列表。",
    }
    /// The endpoint accepts connections at the public address, if the instance should have one.
    PublicAddressServing {
        Warning, alert: "EtcdPublicAddressDown", next: Get, traits: [Serving],
        trouble: "the public address is down" / "公网地址不可用",
        advice: "Check that the host still has this IP address and that no other process is using the port. If the host's address has changed, run `cetcd internet disable ID` and then `cetcd internet enable ID --allow CIDR`, and give clients the new address."
            / "请确认主机仍持有该 IP 地址，且端口未被其他进程占用。如果主机地址已改变，请先执行 `cetcd internet disable ID`，再执行 `cetcd internet enable ID --allow CIDR`，并让客户端改用新地址。",
    }
    /// More clients can connect.
    ConnectionsLeft {
        Warning, alert: "EtcdEndpointFull", next: Status, traits: [],
        trouble: "the endpoint is running out of connections" / "访问地址连接数不足",
        advice: "To count the connections of each client, run `ss -Htn src ADDRESS:PORT | awk '{print $5}' | sed 's/:[0-9]*$//' | sort | uniq -c` on the endpoint's host, with the endpoint's address and port. Make clients reuse connections, or raise `limits.connections_per_instance`."
            / "在访问地址所在的主机上执行 `ss -Htn src ADDRESS:PORT | awk '{print $5}' | sed 's/:[0-9]*$//' | sort | uniq -c`（填入访问地址的 IP 和端口），可查看各客户端的连接数。请让客户端共用连接，或调高 `limits.connections_per_instance`。",
    }
    /// The namespace of the members has not been deleted.
    NamespaceKept {
        Critical, alert: "EtcdNamespaceDeleted", next: ListSnapshots, traits: [LosesVolumes, Hibernated],
        trouble: "the members' namespace was deleted" / "成员所在的命名空间已被删除",
        advice: "Kubernetes cannot undo this. Run `cetcd snapshot list ID` to see whether the last backup succeeded. To keep the instance, recreate the namespace and the service's Role with `helm upgrade`, then restore a snapshot. Otherwise delete the instance."
            / "Kubernetes 无法撤销此操作。请用 `cetcd snapshot list ID` 确认最后一次备份是否成功。如需保留实例，请用 `helm upgrade` 重建命名空间和本服务的 Role，再从快照恢复；否则请删除实例。",
    }
    /// No member runs on a volume claim that was deleted.
    ClaimsKept {
        Critical, alert: "EtcdVolumeClaimDeleted", next: Status, traits: [LosesVolumes, Hibernated],
        trouble: "a member's volume claim was deleted" / "成员的存储卷声明已被删除",
        advice: "Do not delete the member's pod: Kubernetes would then destroy the volume. cetcd takes a backup, blocks evictions and moves the member to a new claim. If the move is blocked, fix the cause shown in the reason."
            / "请勿删除该成员的 Pod，否则 Kubernetes 会销毁存储卷。cetcd 会立即备份、阻止驱逐，并将成员迁移到新的存储卷声明。若迁移受阻，请根据所示原因处理。",
    }
    /// No cordoned node has the only member, or keeps a member from starting.
    NodesSchedulable {
        Warning, alert: "EtcdNodeCordoned", next: Status, traits: [],
        trouble: "a member's node is cordoned" / "成员所在的节点已被封锁",
        advice: "An evicted member with a local volume stays down until you uncordon its node, or remove the taint that drains it. Do not remove the node of a single member. To move that member, cordon the node while the member runs, resize the instance to 3 members, and resize it back to 1."
            / "使用本地存储卷的成员被驱逐后，要等节点解除封锁或去掉排空污点后才能启动。请勿移除单成员实例所在的节点。如需迁走该成员，请在其运行期间封锁节点，将实例扩容到 3 个成员，再缩容回 1 个。",
    }
    /// Kubernetes has not refused the desired disk size.
    VolumesExpanded {
        Warning, alert: "EtcdVolumeNotExpanded", next: GrowDisk, traits: [],
        trouble: "the volumes cannot be expanded" / "存储卷无法扩容",
        advice: "The members keep their volumes and their quota, and other changes are not blocked. Set `allowVolumeExpansion` on the storage class or raise the storage quota, and the volumes grow within a minute. Or go back to the former size with `cetcd settings ID --disk-size GB`, or with `diskSizeGB` of the EtcdInstance."
            / "成员的存储卷和配额保持不变，其他变更不受影响。为存储类设置 `allowVolumeExpansion` 或提高存储配额后，存储卷会在一分钟内扩容。也可以用 `cetcd settings ID --disk-size GB` 或 EtcdInstance 的 `diskSizeGB` 改回原容量。",
    }
    /// The data of every member fits into DiskSize.
    DiskWithinLimit {
        Warning, alert: "EtcdDiskLimitExceeded", next: GrowDisk, traits: [],
        trouble: "member data exceeds the disk size" / "数据超过磁盘大小",
        advice: "Delete keys, compact the history, or increase the disk size with `cetcd settings ID --disk-size GB`."
            / "请删除部分键或进行压缩，或为实例增加存储：`cetcd settings ID --disk-size GB`。",
    }
    /// The last upgrade was not abandoned, or all members serve with its version after all.
    UpgradeSucceeded {
        Info, alert: "EtcdUpgradeFailed", next: Logs, traits: [CausesOutage, Optional],
        trouble: "the last upgrade or downgrade failed" / "上一次升级或降级失败",
        advice: "A member did not become healthy on the new version. Run `cetcd logs ID` to see why. Fix the cause or choose another version, then run `cetcd upgrade ID` or `cetcd downgrade ID VERSION` again."
            / "有成员无法以新版本提供服务，可用 `cetcd logs ID` 查看原因。请排除原因或换一个版本，然后重新执行 `cetcd upgrade ID` 或 `cetcd downgrade ID VERSION`。",
    }
    /// The requested CPU and memory limits are enforced.
    ResourcesLimited {
        Info, alert: "EtcdResourcesUnlimited", next: Doctor, traits: [],
        trouble: "CPU and memory limits are not enforced" / "CPU 和内存限制未生效",
        advice: "The members run without these limits. Run `cetcd doctor` on the server: its check `member limits` gives the cause and the next step."
            / "成员目前不受这些限制的约束。请在服务器上执行 `cetcd doctor`，其中的 `member limits` 检查会给出原因和下一步操作。",
    }
    /// No member has raised NOSPACE.
    SpaceLeft {
        Critical, alert: "EtcdOutOfSpace", next: GrowDisk, traits: [Vital],
        trouble: "the backend quota is exhausted" / "后端配额已用尽",
        advice: "Delete keys. `cetcd analyze ID --fresh` shows which ones take the space. Within seconds, cetcd compacts the history, defragments the members and allows writes again. Alternatively, raise the quota with `cetcd settings ID --disk-size GB`. The quota is half the disk size, up to 8 GiB."
            / "请删除部分键（`cetcd analyze ID --fresh` 可显示哪些键占用了空间）：几秒内会压缩历史版本、整理碎片，然后恢复写入。也可以提高配额（为存储的一半，最多 8 GiB）：`cetcd settings ID --disk-size GB`。",
    }
    /// Every certificate was replaced in time.
    CertificatesFresh {
        Warning, alert: "EtcdCertificateNearEnd", next: Doctor, traits: [CoversSource, Hibernated],
        trouble: "certificate renewal is overdue" / "证书未按时更换",
        advice: "Certificates are renewed automatically after two thirds of their lifetime. Check the Reconciled condition for the reason why renewal failed, and check that the server's clock is correct."
            / "证书会在有效期过去三分之二时重新签发。若没有，请查看 Reconciled 给出的原因；也可能是服务所在机器的时钟有误。",
    }
    /// Members hold the same data.
    DataConsistent {
        Critical, alert: "EtcdDataInconsistent", next: Events, traits: [Vital],
        trouble: "member data is inconsistent" / "成员数据不一致",
        advice: "If the reason names an etcd user, fix only that user. Members whose data differs from the majority are replaced automatically, unless their revision is higher. In that case, stop writing, take a snapshot and restore it: snapshots come from a member with the highest revision. If there is no majority, stop writing, keep the data directories, and restore a snapshot into a new instance."
            / "若原因中提到 etcd 用户，只需处理该用户。与多数成员不一致的成员会被替换，除非其修订版本更高。此时请停止写入，创建快照并恢复，快照取自修订版本最高的成员。若没有多数一致，请停止写入、保留数据目录，并将备份恢复到新实例。",
    }
    /// The member list has the instance's members with their correct peer URLs, and no others.
    MembersKnown {
        Warning, alert: "EtcdUnknownMember", next: ListMembers, traits: [],
        trouble: "the member list was changed manually" / "成员列表被手动修改",
        advice: "A changed peer URL is reset automatically, and an added member that never started is removed. To remove an unwanted member that has started, run `cetcd ctl ID -- member remove MEMBER`."
            / "被改动的 peer URL 会自动改回，从未启动的成员会自动移除。已启动的未知成员如不需要，请执行 `cetcd ctl ID -- member remove MEMBER` 移除。",
    }
    /// The runtime that runs the members responds. What the members report themselves is shown either way.
    MembersObserved {
        Warning, alert: "EtcdMembersUnobserved", next: Events, traits: [HidesMembers],
        trouble: "the state of the members is unknown" / "成员状态未知",
        advice: "Repairs and changes are on hold until cetcd can check the members again. No member is stopped because of this. Restore the component named in the reason."
            / "在恢复观测之前不会自动修复，也不会执行变更。成员不会因此被停止。请恢复原因中所示的组件。",
    }
    /// The members' files can be read. Unreadable data is not treated as lost.
    DataReadable {
        Warning, alert: "EtcdDataUnreadable", next: Status, traits: [HidesMembers, Hibernated],
        trouble: "a member's files cannot be read" / "无法读取成员文件",
        advice: "Give the service's user read access to the path shown in the reason, or remount its disk. Until then, cetcd does not delete, replace or recreate any data."
            / "在此期间不会删除、替换或重建任何数据。请让服务的运行用户能够读取所示路径，或重新挂载磁盘。",
    }
    /// No quarantined data needs a person's decision.
    QuarantineSettled {
        Info, alert: "EtcdQuarantineHeld", next: Status, traits: [Hibernated],
        trouble: "quarantined data may contain lost writes" / "隔离数据可能含有丢失的写入",
        advice: "This data was set aside by a forced recovery, by the restore of a cluster that was down, or while the members' revisions differed. If you are missing writes, extract them from a copy of it, then delete it. It is never deleted automatically."
            / "这些数据在强制恢复、恢复已停止服务的集群或成员修订版本不一致时被隔离。请先从其副本中取回缺失的内容，再将其删除；在此之前会一直保留。",
    }
    /// Every member runs with the configuration that this release would start it with.
    MembersRefreshed {
        Info, alert: "EtcdMembersOutdated", next: Status, traits: [Optional],
        trouble: "members need a restart after a cetcd upgrade" / "cetcd 升级后成员需要重启",
        advice: "The members get a rolling restart in the maintenance window (`maintenance.window`), a few instances at a time (`upgrade.concurrency`). No action is needed unless this lasts for two days. In that case, check that a window is set and that the instance is not paused."
            / "系统会在维护时段（`maintenance.window`）内逐个重启这些成员，每次只处理少数实例（`upgrade.concurrency`）。通常无需处理。若持续两天以上，请确认已设置维护时段，且实例未被暂停。",
    }
    /// The history is within the budget, or its owner has chosen how much to keep.
    HistoryBounded {
        Info, alert: "EtcdHistoryCostly", next: Status, traits: [],
        trouble: "the history has grown large" / "历史版本过多",
        advice: "Old versions and deleted keys slow down locks, and enlarge the members' memory and every snapshot. Run `cetcd settings ID --keep-history auto`. cetcd then compacts revisions that are over an hour old and backed up, so the instance needs a backup policy or the archive. To keep everything without this notice, use `--keep-history all`."
            / "旧版本和已删除的键会拖慢锁操作，并增大成员内存和每个快照。请执行 `cetcd settings ID --keep-history auto`。此后 cetcd 会压缩超过一小时且已备份的修订版本，因此实例须有备份策略或归档。若要保留全部历史且不再提示，请使用 `--keep-history all`。",
    }
    /// No backend is near its quota.
    QuotaLeft {
        Warning, alert: "EtcdQuotaNearlyUsed", next: GrowDisk, traits: [CoversSource],
        trouble: "the database is close to its quota" / "后端用量接近配额",
        advice: "Writes are rejected once the quota is reached. `cetcd analyze ID` shows what takes the space, and `cetcd top ID --keys` who writes it. cetcd compacts the oldest history by itself from 80% of the quota on. If the current keys take the space, delete some, or raise the quota with `cetcd settings ID --disk-size GB`."
            / "配额用尽后将无法写入。`cetcd analyze ID` 可显示空间被什么占用，`cetcd top ID --keys` 可显示是谁在写入。用量达到配额的 80% 后，cetcd 会自动压缩最早的历史版本。若空间被当前的键占用，请删除部分键，或用 `cetcd settings ID --disk-size GB` 提高配额。",
    }
    /// Free pages make up only a small part of each backend.
    Fragmentation {
        Info, alert: "EtcdFragmented", next: Defragment, traits: [CoversSource],
        trouble: "the database is fragmented" / "后端碎片过多",
        advice: "If the cluster is healthy, members are defragmented one at a time in the maintenance window (`maintenance.window`). To defragment now, run `cetcd defrag ID`."
            / "在一切正常时，成员会在维护时段（`maintenance.window`）内逐个整理碎片。执行 `cetcd defrag ID` 可立即整理。",
    }
    /// The last reconciliation carried out its plan.
    Reconciled {
        Warning, alert: "EtcdStepFailing", next: Events, traits: [Hibernated],
        trouble: "an automatic operation is failing" / "自动操作执行失败",
        advice: "The operation is retried automatically. If it keeps failing, fix the cause shown in the reason."
            / "系统会自动重试。若持续失败，请根据所示原因处理。",
    }
    /// The members' disk latency is as low as etcd needs.
    DiskFast {
        Warning, alert: "EtcdDiskSlow", next: Top, traits: [],
        trouble: "disk latency is high" / "磁盘过慢",
        advice: "Use a faster disk, or move other write-heavy workloads off this one. etcd needs a 99th percentile write latency of 10 ms or less. `cetcd slow ID` and `cetcd top ID --clients` show who loads the cluster."
            / "请为成员更换更快的磁盘，或移走同一磁盘上的其他写入：etcd 要求 99% 的写入在 10 ms 内完成。`cetcd slow ID` 和 `cetcd top ID --clients` 可显示负载来自谁。",
    }
    /// Members reach each other, serve without interruptions and accept new connections.
    MembersConnected {
        Warning, alert: "EtcdMemberConnectionsFailing", next: Events, traits: [MayFollowOutage],
        trouble: "a member has connection problems" / "有成员存在连接问题",
        advice: "If the reason names a failed link or messages that did not arrive, check the network between those members. If a member responds slowly, `cetcd slow ID` lists its expensive requests. If a member accepts no new connections, find the clients that open too many with `cetcd top ID --clients`, or raise its limit of open files. `cetcd events ID` shows whether cetcd has moved the leadership or the clients."
            / "若原因中提到链路故障或消息未能到达，请检查相关成员之间的网络。若有成员响应缓慢，可用 `cetcd slow ID` 查看其高开销请求。若有成员无法接受新连接，请用 `cetcd top ID --clients` 找出连接过多的客户端，或提高该成员的打开文件数上限。可用 `cetcd events ID` 查看 cetcd 是否已转移 Leader 或客户端。",
    }
    /// The latency between members is as low as etcd needs.
    PeersNear {
        Warning, alert: "EtcdPeersSlow", next: Top, traits: [MayFollowOutage],
        trouble: "network latency between members is high" / "成员间网络过慢",
        advice: "Check for network congestion or faults between the members, and for CPU overload."
            / "请检查成员之间的网络是否繁忙或有故障，以及处理器是否过载。",
    }
    /// The leader does not change often, except during requested changes.
    LeaderStable {
        Warning, alert: "EtcdLeaderFlapping", next: Top, traits: [MayFollowOutage],
        trouble: "the leader changes too often" / "Leader 频繁变更",
        advice: "Check for slow disks, CPU overload and network faults. Each of them can trigger leader elections."
            / "请检查磁盘是否过慢、处理器是否过载、网络是否有故障：它们会引发选举。",
    }
    /// No fault keeps recurring. While it fails, the instance still counts as healthy between the faults.
    InstanceStable {
        Warning, alert: "EtcdInstanceFlapping", next: Events, traits: [Optional],
        trouble: "the instance keeps failing and recovering" / "实例反复发生故障又恢复",
        advice: "`cetcd events ID` lists each failure with its cause. If a member exits without an error in `cetcd logs ID`, find the program that kills it, such as the OOM killer or a watchdog. This warning blocks no change, and clears 5 to 30 minutes after the last failure."
            / "`cetcd events ID` 会列出每次故障及其原因。若成员退出时 `cetcd logs ID` 中没有错误，请找出终止它的程序，例如 OOM killer 或看门狗。此警告不会阻止任何变更，并会在最后一次故障的 5 到 30 分钟后解除。",
    }
    /// Every member's metrics can be read.
    MetricsRead {
        Warning, alert: "EtcdMetricsUnread", next: Logs, traits: [FollowsOutage],
        trouble: "a member's metrics cannot be collected" / "无法采集成员指标",
        advice: "The member is not responding on its client address. Read its log with `cetcd logs ID MEMBER`."
            / "该成员的客户端地址没有响应，请用 `cetcd logs ID MEMBER` 查看它的日志。",
    }
    /// The Prometheus that should monitor the instance is running and scrapes every member.
    MonitoringServed {
        Warning, alert: "EtcdPrometheusDown", next: ListPrometheus, traits: [FollowsOutage, LagsAfterWake],
        trouble: "some members are not scraped by Prometheus" / "Prometheus 未能抓取全部成员",
        advice: "A managed Prometheus is restarted automatically. If it stays down, read log/prometheus.log in its directory under runtime/prometheus. An external Prometheus must include the instance's scrape jobs and be reloaded. Use `cetcd prometheus attach` to switch to another Prometheus, or `cetcd prometheus detach` to use none."
            / "Prometheus 退出后会自动重启；若没有恢复，请查看 runtime/prometheus 下其目录中的 log/prometheus.log。在别处运行的 Prometheus 需要包含该实例的抓取任务并重新加载。可用 `cetcd prometheus attach` 和 `detach` 更换或停用。",
    }
    /// The file systems that hold members, etcd binaries and local backups have free space.
    HostDiskLeft {
        Warning, alert: "EtcdHostDiskNearlyFull", next: Doctor, traits: [],
        trouble: "a disk on the host is nearly full" / "主机磁盘空间不足",
        advice: "Members crash when they cannot write. Free up space on the file system shown in the reason, or enlarge it. To see what is using the space, run `du -xh --max-depth=3 PATH | sort -h | tail`."
            / "请在所示文件系统上释放空间或扩容：`du -xh --max-depth=3 PATH | sort -h | tail` 可查看占用。无法写入时成员会退出。",
    }
    /// The storage that new backups go to passed its last probe, and the metadata store is copied there.
    BackupStorageUsable {
        Warning, alert: "EtcdBackupStorageFailing", next: Doctor, traits: [BackupLag],
        trouble: "the backup storage is failing" / "备份存储不可用",
        advice: "The service could not list, write, read or delete a test object, or could not upload a copy of its metadata store. Fix the cause shown in the reason. Check that the storage is reachable, that the bucket exists, and that `backup.url` and its credentials are correct. The condition clears when the probe and the upload succeed. If the reason says only that this service may be a clone, the storage works: follow that reason instead."
            / "服务无法列出、写入、读取或删除测试对象，或无法上传元数据存储的副本。请根据所示原因处理：确认存储可以访问、存储桶存在，且 `backup.url` 及其凭证正确。探测和上传都成功后，该状况会自动解除。若原因只是此服务可能是克隆，则存储本身正常，请按该原因中的说明处理。",
    }
    /// A service that was recovered from a copy of its store still has an alert receiver, if it had one.
    AlertReceiverKept {
        Warning, alert: "EtcdAlertReceiverLost", next: Doctor, traits: [Hibernated, Optional],
        trouble: "alerts have no receiver since the recovery" / "恢复之后告警没有接收方",
        advice: "Nobody is told about faults. Set `alerts.webhooks` or `alerts.alertmanager`, and restart the service. `cetcd store recover --new-host` has saved the former settings as `former-settings.toml` in the data directory. To do without alerts, set `alerts.webhooks = []`."
            / "出现故障时不会通知任何人。请设置 `alerts.webhooks` 或 `alerts.alertmanager`，然后重启服务。`cetcd store recover --new-host` 已将原先的设置保存为数据目录中的 `former-settings.toml`。若不需要告警，请设置 `alerts.webhooks = []`。",
    }
    /// New writes reach the WAL archive.
    ArchiveCurrent {
        Warning, alert: "EtcdArchiveBehind", next: ArchiveStatus, traits: [MayFollowOutage, BackupLag],
        trouble: "new writes are not being archived" / "新的写入未被归档",
        advice: "A restore would lose the writes that are not archived. Fix the cause shown in the reason, such as the backup storage or members that are down. The archiver then catches up by itself."
            / "恢复时会丢失尚未归档的写入。请根据所示原因处理，例如备份存储故障或成员不可用。之后归档进程会自动追上。",
    }
    /// The WAL archive has no gap, damage or conflict.
    ArchiveIntact {
        Warning, alert: "EtcdArchiveIncomplete", next: ArchiveStatus, traits: [],
        trouble: "the WAL archive has a gap or another fault" / "WAL 归档存在缺口或其他问题",
        advice: "`cetcd archive status ID` lists the periods that can be restored. After a gap, cetcd takes a new base by itself. Check that no lifecycle rule deletes objects under `archive/` and that no second service uses this storage, then run `cetcd archive verify ID`."
            / "`cetcd archive status ID` 会列出可恢复的时段。出现缺口后，cetcd 会自动创建新的基础快照。请确认没有生命周期规则删除 `archive/` 下的对象，也没有第二个服务使用该存储，然后执行 `cetcd archive verify ID`。",
    }
    /// The WAL archive's size limit leaves room for its whole retention period.
    ArchiveWindowKept {
        Info, alert: "EtcdArchiveShortened", next: ArchiveStatus, traits: [],
        trouble: "the WAL archive's size limit shortens its retention" / "WAL 归档的大小上限缩短了保留期",
        advice: "The oldest moments are deleted early to keep the archive within its limit. The newest base and the writes after it are always kept. Raise the limit with `cetcd archive enable ID --max-size SIZE`, or lower `--retention-days`."
            / "为使归档不超过上限，最早的时间点会被提前删除。最新的基础快照及其后的写入始终保留。请用 `cetcd archive enable ID --max-size SIZE` 提高上限，或调低 `--retention-days`。",
    }
    /// The history index has room for every archived change that is not routine.
    HistoryWindowKept {
        Info, alert: "EtcdHistoryShortened", next: ArchiveStatus, traits: [],
        trouble: "history is shorter than the archive" / "历史记录短于归档",
        advice: "`cetcd history` does not list the oldest changes, and `cetcd undo` needs `--to` for them. Restores are not affected. Raise `limits.history_mib` and restart the server, which then indexes the archive again."
            / "`cetcd history` 不会列出最早的变更，撤销这些变更时须为 `cetcd undo` 指定 `--to`。恢复不受影响。请调高 `limits.history_mib` 并重启服务器，之后会重新为归档建立索引。",
    }
    /// Every stored snapshot was found at the last check.
    BackupsPresent {
        Warning, alert: "EtcdBackupMissing", next: ListSnapshots, traits: [Hibernated],
        trouble: "a backup is missing or unreadable" / "有备份缺失或无法读取",
        advice: "Nothing is deleted because of this, and it clears when the objects can be read again. Finish any copy in progress and check `backup.url`. If the objects are somewhere else, run `cetcd snapshot move ID --from URL` on the server. If they are lost, take a new snapshot and remove the record with `cetcd snapshot delete ID NAME --record-only`."
            / "服务不会因此删除任何数据，对象恢复可读后该状况会自动解除。请先完成正在进行的复制，并检查 `backup.url`。若对象在其他位置，请在服务器上执行 `cetcd snapshot move ID --from URL`。若对象已丢失，请新建快照，并用 `cetcd snapshot delete ID NAME --record-only` 删除记录。",
    }
    /// The newest good backup is as recent as the policies require.
    BackupsRecent {
        Warning, alert: "EtcdBackupOverdue", next: ListSnapshots, traits: [MayFollowOutage, BackupLag, LagsAfterWake],
        trouble: "a backup failed or is overdue" / "备份失败或已逾期",
        advice: "Run `cetcd snapshot list ID` to see the errors. A backup needs at least one healthy member, and backup storage that is reachable and has free space."
            / "请用 `cetcd snapshot list ID` 查看失败原因：对象存储须可访问且有空间，并且至少有一个成员提供服务。",
    }
    /// The backup folder has room for the snapshots that the policies keep, and for a restore.
    BackupSpaceLeft {
        Warning, alert: "EtcdBackupSpaceLow", next: ListSnapshots, traits: [],
        trouble: "the backups will not fit on their disk" / "磁盘将无法容纳全部备份",
        advice: "Free up space, set `backup.url` to larger storage, or keep fewer snapshots with `cetcd backup-policy modify ID POLICY --keep COUNT`. All instances share this disk. If `cetcd analyze ID` shows mostly history, run `cetcd settings ID --keep-history auto`."
            / "请释放空间、将 `backup.url` 指向更大的存储，或用 `cetcd backup-policy modify ID POLICY --keep COUNT` 减少保留的快照。所有实例共用此磁盘。若 `cetcd analyze ID` 显示大部分空间是历史版本，请执行 `cetcd settings ID --keep-history auto`。",
    }
    /// Snapshots that are due for deletion are removed from the object storage.
    BackupsRemoved {
        Warning, alert: "EtcdBackupNotRemoved", next: ListSnapshots, traits: [Hibernated],
        trouble: "old backups cannot be deleted" / "无法删除过期备份",
        advice: "Allow the service's credentials to delete objects in the bucket, or lift the retention period or legal hold on those objects. Deletion is retried every few hours. New snapshots are still taken and tested."
            / "请允许服务的密钥删除存储桶中的对象，或解除其中的保留期或合法保留。快照的创建和恢复测试不受影响，每隔几小时会重试删除。",
    }
    /// The last restore test of a backup passed.
    BackupsProved {
        Warning, alert: "EtcdBackupUnproved", next: ListSnapshots, traits: [Hibernated],
        trouble: "a backup has not passed its restore test" / "备份未通过恢复测试",
        advice: "Take another snapshot and check whether it passes the restore test. If it also fails, the members' data is damaged. In that case, do not upgrade or shrink the cluster, and check for a CORRUPT alarm."
            / "请再创建一个快照并查看能否恢复。若仍不能，说明成员数据已损坏：请勿升级或缩容，并检查是否有 CORRUPT 告警。",
    }
    /// Automatic restore tests fit into the memory limit that they share with members.
    RestoreTestsFit {
        Info, alert: "EtcdRestoreTestsSkipped", next: ListSnapshots, traits: [Hibernated, Optional],
        trouble: "restore tests do not fit into the memory limit" / "内存上限不足以进行恢复测试",
        advice: "A restore test starts a second etcd, which could get a member killed. cetcd only reads the backups back and verifies their checksums. Raise the memory limit of the container or the service, and the next snapshot is tested again. Restores, undos and `cetcd snapshot test ID NAME` still run, and may exceed the limit."
            / "恢复测试会再启动一个 etcd，可能导致成员被终止，因此 cetcd 只回读备份并校验其校验和。请调高容器或服务的内存上限，下一个快照就会重新接受测试。恢复、撤销和 `cetcd snapshot test ID NAME` 仍会执行，但可能超出该上限。",
    }
    /// The instance is not paused.
    Managed {
        Warning, alert: "EtcdPaused", next: Resume, traits: [Hibernated],
        trouble: "automatic repair is paused" / "已暂停托管，不会自动修复",
        advice: "While the instance is paused, members that exit are not restarted and certificates are not renewed. When you have finished working on it, run `cetcd resume ID`."
            / "暂停期间，退出的成员不会重启，证书也不会续期。人工操作结束后请执行 `cetcd resume ID`。",
    }
    /// Every member of a hibernated instance still has its data. Other instances do not have this condition.
    HibernatedDataPresent {
        Warning, alert: "EtcdHibernatedDataMissing", next: Wake, traits: [LostData, Hibernated, Optional],
        trouble: "a hibernated member has lost its data" / "休眠中的成员丢失了数据",
        advice: "Nothing is repaired during hibernation. Run `cetcd wake ID`. If a majority of the members has its data, the others are then replaced automatically. Otherwise `cetcd status ID` shows how to recover."
            / "休眠期间不会进行修复。请执行 `cetcd wake ID`。若过半成员仍有数据，其余成员随后会被自动替换；否则可用 `cetcd status ID` 查看恢复方法。",
    }
    /// The etcd version has no known issue.
    VersionSupported {
        Info, alert: "EtcdVersionUnsupported", next: Status, traits: [CoversSource],
        trouble: "the etcd version has known issues" / "etcd 版本存在已知问题",
        advice: "Nearly every etcd release has a known issue, and one with the severity `info` leaves the instance healthy. If the server offers a version with a fix, `cetcd status ID` prints the command that upgrades to it. To offer another version, run `cetcd versions add VERSION` on the server, or add it to the chart's `etcd.versions`. Before an upgrade from 3.5 to 3.6, etcd recommends 3.5.32 or later. To apply patch releases automatically, run `cetcd settings ID --auto-upgrade patch`."
            / "几乎每个 etcd 版本都有已知问题，级别为 `info` 的问题不影响实例的健康状态。若服务器提供已修复的版本，`cetcd status ID` 会给出升级命令。如需提供其他版本，请在服务器上执行 `cetcd versions add VERSION`，或将其加入 Chart 的 `etcd.versions`。从 3.5 升级到 3.6 之前，etcd 建议先升级到 3.5.32 或更高版本。`cetcd settings ID --auto-upgrade patch` 可让实例自动升级补丁版本。",
    }
    /// Authentication is on after a restore, if it was on before.
    AuthKept {
        Warning, alert: "EtcdAuthLost", next: EnableAuth, traits: [],
        trouble: "authentication is off after a restore" / "恢复后认证处于关闭状态",
        advice: "The original instance had authentication on. Turn it on with `cetcd auth enable ID`, and create any users that the restored data lacks. To leave it off, run `cetcd auth disable ID`."
            / "原实例开启了认证。请用 `cetcd auth enable ID` 开启认证，并补建恢复的数据中缺少的用户。若要保持关闭，请执行 `cetcd auth disable ID`。",
    }
    /// An attached cluster is known to continue the history of its snapshots.
    HistoryConfirmed {
        Warning, alert: "EtcdHistoryUnconfirmed", next: ListSnapshots, traits: [],
        trouble: "the attached cluster may have lost data" / "已接入的集群可能丢失了数据",
        advice: "Check whether the cluster was wiped or restored. To get the earlier data, restore a named snapshot with `cetcd snapshot restore ID OLD --new NAME`. If nothing was lost, clear this condition by deleting those snapshots with `cetcd snapshot delete ID OLD`. Retention continues for all other snapshots."
            / "请确认集群是否被清空或恢复过。若需要之前的数据，请用 `cetcd snapshot restore ID OLD --new NAME` 恢复所列快照。若没有数据丢失，用 `cetcd snapshot delete ID OLD` 删除它们，即可解除该状况。其他快照仍按保留规则处理。",
    }
    /// The cluster has no data in etcd's v2 store.
    V2DataAbsent {
        Warning, alert: "EtcdV2DataPresent", next: Status, traits: [],
        trouble: "the cluster has v2 data, which is not backed up" / "集群中有未被备份的 v2 数据",
        advice: "Hosted members do not serve the v2 API. Before a migration's finish, move the clients to the v3 API and delete the v2 keys through the source. After it, the upgrade to etcd 3.6 deletes them: run `cetcd upgrade ID --discard-v2-data`."
            / "托管成员不提供 v2 API。迁移完成之前，请将客户端切换到 v3 API，并通过源集群删除 v2 键。迁移完成之后，升级到 etcd 3.6 会删除它们：请执行 `cetcd upgrade ID --discard-v2-data`。",
    }
    /// A prepaid instance has more than a week left, or renews automatically.
    LeaseRuns {
        Warning, alert: "EtcdLeaseEnds", next: Renew, traits: [Hibernated],
        trouble: "the prepaid period needs renewing" / "预付费需要续费",
        advice: "Renew it with `cetcd renew ID --months N`. For automatic renewal, call ModifyEtcdConfiguration with RenewFlag set to NOTIFY_AND_AUTO_RENEW. The setting `charging.on_expiry` determines whether an expired instance keeps serving or blocks clients until it is renewed."
            / "请执行 `cetcd renew ID --months N` 续费，或通过 ModifyEtcdConfiguration 将 RenewFlag 设为 NOTIFY_AND_AUTO_RENEW 自动续费。到期后实例继续运行，或在续费前拒绝客户端连接，取决于设置 `charging.on_expiry`。",
    }
    /// No client certificate that a user downloaded or had issued has expired or is about to.
    ClientCertificatesValid {
        Warning, alert: "EtcdClientCertificateExpiring", next: Status, traits: [CoversSource, Hibernated],
        trouble: "a client certificate needs replacing" / "有客户端证书需要更换",
        advice: "Clients cannot connect with an expired certificate. Run the command shown in the reason, and give the new files to the clients. If an issued certificate is no longer in use, revoke it with `cetcd credentials revoke ID SERIAL`. The warning stays until the certificate is replaced or revoked, also after it has expired."
            / "证书过期后，客户端将无法连接。请执行原因中给出的命令，并将新文件分发给客户端。若签发的证书已不再使用，可用 `cetcd credentials revoke ID SERIAL` 吊销。该警告会持续到证书被替换或吊销，证书过期后也不会自动解除。",
    }
    /// No connection remains from before a certificate was revoked or an etcd user lost access.
    OldConnectionsClosed {
        Warning, alert: "EtcdOldConnectionsOpen", next: Status, traits: [CoversSource, Optional],
        trouble: "open watches remain after access was narrowed" / "权限收回后仍有 watch 未结束",
        advice: "A plain Kubernetes Service cannot close connections, so they end only when their member restarts. With three or more members, cetcd does a rolling restart once all are healthy and the instance is not paused. Restart a single member with `cetcd restart ID`, which interrupts its clients."
            / "普通的 Kubernetes Service 无法断开连接，连接要到所在成员重启时才会结束。实例有三个或更多成员时，cetcd 会在所有成员健康且实例未暂停时执行滚动重启。单成员实例请用 `cetcd restart ID` 重启，期间客户端会中断。",
    }
    /// The CA that the user supplied is valid and does not expire soon.
    ClientCaValid {
        Warning, alert: "EtcdClientCaExpiring", next: Status, traits: [Hibernated],
        trouble: "your CA needs renewing" / "你提供的 CA 需要续期",
        advice: "cetcd never renews or replaces a CA that you supplied. When it expires, clients cannot connect, and repairs and backups stop. Supply a renewed or new CA with `cetcd credentials rotate ID --client-ca DIR`, or add `--generated-ca` instead to let cetcd manage the CA. Both also work after the expiry."
            / "cetcd 不会续期或替换你提供的 CA。CA 过期后客户端无法连接，修复和备份也会停止。请用 `cetcd credentials rotate ID --client-ca DIR` 提供续期后的或新的 CA，或改用 `--generated-ca` 交由 cetcd 管理。两种方式在过期后同样可用。",
    }
    /// No token for the backup storage is about to expire.
    BackupCredentialsValid {
        Warning, alert: "EtcdBackupCredentialsExpiring", next: Doctor, traits: [Hibernated, Optional],
        trouble: "a token for the backup storage needs renewing" / "备份存储的令牌需要更换",
        advice: "Create a new token, and put it in the setting shown in the reason. The service reads a changed file within seconds, but an environment variable only at its next start. Backups, archiving and restores that use an expired token fail."
            / "请创建新令牌，并写入原因中所示的配置项。服务会在几秒内读到文件的变更，环境变量则要到下次启动才生效。令牌过期后，使用它的备份、归档和恢复都会失败。",
    }
    /// The certificate in `tls.cert`, or else the API's own CA, is not about to expire.
    ApiCertificateValid {
        Warning, alert: "EtcdApiCertificateExpiring", next: Doctor, traits: [Hibernated, Optional],
        trouble: "the API's certificate needs renewing" / "API 的证书需要更换",
        advice: "If `tls.cert` is set, replace the files that it and `tls.key` name. The service loads them within a minute, without a restart. If the Helm chart generated them, delete the Secret RELEASE-tls, run `helm upgrade`, and give its new ca.crt to the clients. Without `tls.cert`, the running service renews its own CA: give tls/ca.crt from the data directory to the clients, and then delete tls/former-ca.crt. An expired certificate blocks the CLI, the console and SDKs. It does not affect etcd clients."
            / "若设置了 `tls.cert`，请替换它和 `tls.key` 所指的文件，服务会在一分钟内加载，无需重启。若这些文件由 Helm chart 生成，请删除 Secret RELEASE-tls，执行 `helm upgrade`，再把新的 ca.crt 分发给客户端。若未设置 `tls.cert`，运行中的服务会自行续期 CA：请把数据目录中的 tls/ca.crt 分发给客户端，然后删除 tls/former-ca.crt。证书过期后，命令行、控制台和 SDK 将无法连接，etcd 客户端不受影响。",
    }
    /// No certificate of the metadata store in etcd is about to expire.
    StoreCertificatesValid {
        Warning, alert: "EtcdStoreCertificateExpiring", next: Doctor, traits: [Hibernated, Optional],
        trouble: "a certificate of the metadata store needs renewing" / "元数据存储的证书需要更换",
        advice: "Replace the file and restart `cetcd serve`. If the Helm chart generated it, delete the Secrets RELEASE-store-client and RELEASE-store-peer, run `helm upgrade`, delete all pods of the store at once, and restart the control plane. The commands are in docs/reference/expiry.md. After the expiry, clusters keep serving, but changes and backups stop."
            / "请替换该文件并重启 `cetcd serve`。若该文件由 Helm chart 生成，请删除 Secret RELEASE-store-client 和 RELEASE-store-peer，执行 `helm upgrade`，同时删除存储的所有 Pod，再重启控制面。具体命令见 docs/reference/expiry.zh-CN.md。证书过期后集群仍可提供服务，但变更和备份会停止。",
    }
}

#[cfg(test)]
mod tests {
    use cetcd_text::Language;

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
        for language in [Language::En, Language::Zh] {
            distinct(&|kind| language.select(kind.advice()));
            distinct(&|kind| language.select(kind.trouble()));
        }
    }
}
