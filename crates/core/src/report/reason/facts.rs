//! The facts, each with its text in English and in Chinese. This is the one place for what people read about instances.
//!
//! A text names the object, its state, the cause with its evidence, and where there is one, the next command. It starts in
//! lower case and has no final period, because it may follow a colon. `field: Type as Unit` formats a number in that unit.

#[macro_use]
mod access;
#[macro_use]
mod bump;
#[macro_use]
mod container;
#[macro_use]
mod deletion;
#[macro_use]
mod external;
#[macro_use]
mod restored;
#[macro_use]
mod sickness;

use jiff::Timestamp;
use serde::Serialize;

use super::{
    Holder, Reason,
    units::{Bytes, Mebibytes, Members, Seconds},
    value::{Folder, LostVoter, Value, take},
};
use crate::{EtcdVersion, base::presence::Doubt};

with_deletion_facts! {
    Words { words: String } "{words}" / "{words}",

    // Charging.
    LeaseEnds { at: Timestamp, days: i64 }
        "the prepaid period expires at {at} (days left: {days})" / "预付费将于 {at} 到期，剩余 {days} 天",
    IsolatedSince { at: Timestamp }
        "clients are blocked because the prepaid period expired at {at}" / "预付费已于 {at} 到期，此后客户端无法连接",
    LeaseEnded { at: Timestamp } "the prepaid period expired at {at}" / "预付费已于 {at} 到期",

    // Requests by users.
    Paused { since: Timestamp } "the instance was paused at {since}" / "实例已于 {since} 暂停托管",
    Requested "a user requested this operation" / "用户请求了此操作",
    NoMemberLeads "the cluster has no leader" / "集群当前没有 Leader",

    // Hibernation.
    HibernationRequested "a user asked to hibernate the instance" / "用户请求休眠该实例",
    WakeRequested "a user asked to wake the instance" / "用户请求唤醒该实例",
    HibernationNeedsBackup "a final backup is needed before the members stop" / "停止成员之前需要创建最终备份",
    HibernationAwaitsSnapshot "a snapshot is being taken, and must finish before the members stop" / "正在创建快照，完成后才会停止成员",
    ClaimBlocksHibernation { ordinal: u32 }
        "the volume claim of member {ordinal} is being deleted, so removing its pod would destroy its data"
        / "成员 {ordinal} 的存储卷声明正在被删除，移除其 Pod 会销毁数据",
    HibernatedDataMissing { ordinal: u32 } "the data of member {ordinal} is missing" / "成员 {ordinal} 的数据已不存在",

    // Versions.
    VersionEndOfLife { version: EtcdVersion, source: String }
        "etcd {version} has reached end of life and gets no more fixes ({source})" / "etcd {version} 已停止维护（{source}）",
    VersionKnownBad { version: EtcdVersion, fixed: EtcdVersion, source: String }
        "etcd {version} has a serious bug that is fixed in {fixed} ({source})"
        / "etcd {version} 存在严重缺陷，已在 {fixed} 中修复（{source}）",
    VersionRareBug { version: EtcdVersion, fixed: EtcdVersion, source: String }
        "etcd {version} has a rare bug that is fixed in {fixed} ({source})"
        / "etcd {version} 存在罕见缺陷，已在 {fixed} 中修复（{source}）",
    VersionAuthBypass { version: EtcdVersion, id: String, fixed: EtcdVersion, source: String }
        "etcd {version} lets clients bypass permission checks ({id}), which is fixed in {fixed} ({source})"
        / "etcd {version} 存在可绕过权限检查的漏洞 {id}，已在 {fixed} 中修复（{source}）",

    // Members.
    OneMemberDown { members: usize } "1 of {members} members is down" / "{members} 个成员中有 1 个不可用",
    MembersDown { down: usize, members: usize } "{down} of {members} members are down" / "{members} 个成员中有 {down} 个不可用",
    MembersMissing { members: usize, wanted: usize } "the cluster has only {members} of its {wanted} members" / "集群应有 {wanted} 个成员，目前只有 {members} 个",
    NoProcess { ordinal: u32 } "member {ordinal} is not running" / "成员 {ordinal} 未运行",
    Ended { ordinal: u32, error: String } "member {ordinal} has exited: {error}" / "成员 {ordinal} 已退出：{error}",
    EndedWithoutError { ordinal: u32 } "member {ordinal} has exited" / "成员 {ordinal} 已退出",
    KeepsEnding { ordinal: u32, times: u32, error: String }
        "member {ordinal} is crash-looping ({times} crashes in a row): {error}"
        / "成员 {ordinal} 反复崩溃（已连续 {times} 次）：{error}",
    NotServedSinceCrashes { ordinal: u32, because: Reason }
        "member {ordinal} has not served since its last exit: {because}" / "成员 {ordinal} 自上次退出后尚未提供服务：{because}",
    KeepsBeingEnded { ordinal: u32, times: u32 }
        "member {ordinal} is crash-looping ({times} crashes in a row). Its log shows no error, so its disk is full or something killed it. Check `df`, and `journalctl -k` for out-of-memory kills"
        / "成员 {ordinal} 反复崩溃（已连续 {times} 次）。日志中没有错误，应是磁盘已满或被外部终止。请用 `df` 检查磁盘，并用 `journalctl -k` 查看是否因内存不足",
    OomKilled { ordinal: u32, limit: u64 as Bytes }
        "member {ordinal} ran out of memory and was OOM-killed. Its memory limit is {limit}"
        / "成员 {ordinal} 因内存不足被 OOM killer 终止，其内存上限为 {limit}",
    OomKilledOnHost { ordinal: u32 }
        "member {ordinal} was probably OOM-killed: the host or the service ran out of memory when it exited. `journalctl -k` names the killed process"
        / "成员 {ordinal} 很可能被 OOM killer 终止：它退出时主机或服务的内存已耗尽。可用 `journalctl -k` 查看被终止的进程",
    EndsOverItsData { ordinal: u32, times: u32, error: String }
        "member {ordinal} is crash-looping because its data is damaged ({times} crashes in a row): {error}"
        / "成员 {ordinal} 因数据损坏反复崩溃（已连续 {times} 次）：{error}",
    ReplacedInVain { ordinal: u32, times: u32 }
        "member {ordinal} has already been replaced {times} times. Find out what is damaging its files"
        / "成员 {ordinal} 已被替换 {times} 次：请检查是什么损坏了它的文件",
    DoesNotServe { ordinal: u32, error: String }
        "member {ordinal} is not serving requests: {error}" / "成员 {ordinal} 无法提供服务：{error}",
    RestartedInVain { ordinal: u32, times: u32, minutes: i64 }
        "restarting member {ordinal} has not helped (attempts: {times}). The next restart follows a wait of {minutes} min. Check log/etcd.log in the member's directory"
        / "成员 {ordinal} 已重启 {times} 次仍未恢复，等待 {minutes} 分钟后将再次重启。请查看其目录下的 log/etcd.log",
    Unresponsive { ordinal: u32, since: Timestamp } "member {ordinal} has been unresponsive since {since}" / "成员 {ordinal} 自 {since} 起无响应",
    ProcessFrozen { ordinal: u32 } "the process of member {ordinal} is frozen" / "成员 {ordinal} 的进程已冻结",
    Frozen { ordinal: u32, at: Timestamp }
        "the process of member {ordinal} is frozen and will be restarted by {at}"
        / "成员 {ordinal} 的进程已冻结，将在 {at} 之前重启",
    MakesProgress { ordinal: u32 }
        "member {ordinal} is starting, or is loading, receiving or defragmenting its database. It will not be restarted while it makes progress"
        / "成员 {ordinal} 正在启动，或正在加载、接收、整理数据库。只要仍有进展，就不会重启它",
    BusyWithoutProgress { ordinal: u32, at: Timestamp }
        "member {ordinal} is busy. It will be restarted by {at} unless it recovers or its database makes progress"
        / "成员 {ordinal} 正忙。若仍未恢复且数据库没有进展，将在 {at} 之前重启",
    RestartDue { ordinal: u32, at: Timestamp }
        "member {ordinal} will be restarted by {at} unless it recovers" / "若成员 {ordinal} 仍未恢复，将在 {at} 之前重启",
    ReplacementDue { ordinal: u32, crashes: u32 }
        "the other members have quorum and the host shows no fault, so member {ordinal} is replaced after {crashes} crashes in a row. Its data is kept in quarantine"
        / "其余成员满足法定人数，主机也未见故障，因此成员 {ordinal} 连续崩溃 {crashes} 次后即被替换，其数据将隔离保留",
    NotAsked { ordinal: u32 } "the health of member {ordinal} has not been checked yet" / "尚未检查成员 {ordinal} 的健康状况",
    IsLearner { ordinal: u32 } "member {ordinal} is a learner" / "成员 {ordinal} 是 learner",
    DataOfOtherCluster
        "the members' disks or the metadata store were reverted to a state from before a restore. The endpoint sends no clients to these members, and a restore quarantines their data"
        / "成员的磁盘或元数据存储被回退到了某次恢复之前的状态。访问地址不会把客户端转发给这些成员，恢复操作会隔离它们的数据",
    DataOfLaterCluster
        "the metadata store is from before a restore, and the members may have newer data than any backup. Do not restore a backup over it. Recover a newer copy of the store, or save a member's data with `etcdctl snapshot save` and import that file"
        / "元数据存储来自某次恢复之前，成员的数据可能比任何备份都新，请勿用备份覆盖。请恢复较新的元数据副本，或用 `etcdctl snapshot save` 保存成员的数据后导入该文件",
    DiskOfUnknownCluster { ordinal: u32, cluster: String }
        "the disk of member {ordinal} has the data of another cluster (cluster ID {cluster}), which may be older or newer. If the other members have the right data, move this member's data directory aside, and cetcd will replace the member"
        / "成员 {ordinal} 的磁盘上是另一个集群的数据（集群 ID 为 {cluster}），可能更旧，也可能更新。如果其余成员的数据正确，请移走该成员的数据目录，cetcd 随后会替换它",
    InOtherCluster { ordinal: u32, cluster: String, wanted: String }
        "member {ordinal} belongs to another cluster (cluster ID {cluster}, expected {wanted})"
        / "成员 {ordinal} 属于另一个集群（集群 ID 为 {cluster}，应为 {wanted}）",
    DataUnknown { ordinal: u32, doubt: Doubt }
        "cannot determine whether member {ordinal} still has its data: {doubt}" / "无法确定成员 {ordinal} 的数据是否丢失：{doubt}",
    FilesUnreadable { ordinal: u32, doubt: Doubt } "member {ordinal}: {doubt}" / "成员 {ordinal}：{doubt}",
    LostItsData { ordinal: u32 }
        "member {ordinal} has lost its data and can serve only until its process exits"
        / "成员 {ordinal} 的数据已丢失，进程结束后将停止服务",
    DataOverLimit { ordinal: u32, bytes: u64 as Bytes, limit: u64 as Bytes }
        "member {ordinal} uses {bytes} of disk space, and its limit is {limit}"
        / "成员 {ordinal} 占用 {bytes} 磁盘空间，上限为 {limit}",
    ResourcesUnlimited { ordinal: u32, error: String } "member {ordinal}: {error}" / "成员 {ordinal}：{error}",
    MemoryLimitHeld { ordinals: Vec<u32>, limit: u64 as Bytes }
        "{ordinals}: the memory limit of {limit} has never applied, and stays off until a member is seen to use less than half of it"
        / "成员 {ordinals}：{limit} 的内存上限从未生效过，确认成员的用量低于其一半后才会生效",
    MemoryLimitTooLow { ordinals: Vec<u32>, limit: u64 as Bytes, used: u64 as Bytes, enough: u64 as Bytes }
        "{ordinals}: the memory limit of {limit} has never applied, and stays off because a member has used about {used}. Raise it to {enough} or more with `cetcd settings`. Setting the same limit again enforces it, and may kill the members"
        / "成员 {ordinals}：{limit} 的内存上限从未生效过，且因成员已用到约 {used} 而暂不生效。请用 `cetcd settings` 将其提高到 {enough} 或以上。重新设置相同的上限会使其生效，但可能导致成员被终止",

    // Orchestrators and their nodes.
    ObjectsDiffer { objects: String }
        "some Kubernetes objects differ from the desired state: {objects}" / "部分 Kubernetes 对象与期望状态不符：{objects}",
    ClaimDeleted { ordinal: u32 }
        "the volume claim of member {ordinal} was deleted, and its data lasts only as long as its pod"
        / "成员 {ordinal} 的存储卷声明已被删除，其 Pod 一旦删除，数据即丢失",
    NamespaceDeleted { namespace: String }
        "the namespace {namespace} was deleted, which destroys all members and their volumes"
        / "命名空间 {namespace} 已被删除，所有成员及其存储卷都将随之销毁",
    EmergencyBackup { snapshot: String } "the backup {snapshot} was requested" / "已发起备份 {snapshot}",
    OnlyMemberCordoned { node: String }
        "the only member is on the cordoned node {node}, so a drain stops the instance"
        / "唯一的成员位于已封锁的节点 {node} 上，排空该节点会使实例停止服务",
    OnlyMemberEvicted { node: String }
        "the only member was evicted from the cordoned node {node}. With a local volume, it can start only on that node"
        / "唯一的成员已从被封锁的节点 {node} 上驱逐。若使用本地存储卷，它只能在该节点上启动",
    MoveByResize { instance: String }
        "to move the member first, run `cetcd resize {instance} 3` and then `cetcd resize {instance} 1`"
        / "如需先迁走该成员，请依次执行 `cetcd resize {instance} 3` 和 `cetcd resize {instance} 1`",
    MoveBySpecSize "to move the member first, set `spec.size` to 3, wait until the resource is ready, and set it to 1"
        / "如需先迁走该成员，请将 `spec.size` 设为 3，待资源就绪后再改回 1",
    AwaitsUncordon { ordinal: u32, node: String }
        "member {ordinal} cannot start, because its node is cordoned and no other node can run it: run `kubectl uncordon {node}`"
        / "成员 {ordinal} 所在节点已被封锁，且没有其他节点可以运行它，因此无法启动：请执行 `kubectl uncordon {node}`",
    AwaitsUntaint { ordinal: u32, node: String, command: String }
        "member {ordinal} cannot start, because a taint drains its node and no other node can run it: keep the autoscaler from removing {node}, and run `{command}`"
        / "成员 {ordinal} 所在节点因污点而被排空，且没有其他节点可以运行它，因此无法启动：请阻止自动扩缩容组件移除 {node}，然后执行 `{command}`",
    MovingToNewClaims "a member with a new claim is being added as a replacement" / "正在添加使用新存储卷声明的成员来替换",
    MoveIsPaused { instance: String }
        "no member is replaced while the instance is paused: run `cetcd resume {instance}`"
        / "实例暂停期间不会替换成员，请执行 `cetcd resume {instance}`",
    MoveNeedsQuorum
        "no member can be replaced without quorum: bring the members back, or delete their pods to give up their data"
        / "没有法定人数时无法替换成员：请恢复这些成员，或删除其 Pod 以放弃数据",
    MoveAwaitsPod { error: String }
        "the replacement needs room and quota for one more pod and volume, and is not running yet: {error}"
        / "替换成员需要额外一个 Pod 和存储卷的资源与配额，目前尚未运行：{error}",
    MemberHasNewAddress { ordinal: u32, address: String }
        "the Service of member {ordinal} was recreated with the address {address}" / "成员 {ordinal} 的 Service 已重建，新地址为 {address}",
    EndpointHasNewAddress { address: String }
        "the Service of the endpoint was recreated with the address {address}" / "访问地址的 Service 已重建，新地址为 {address}",
    ExpansionPending { gb: u32 } "the volume claims have not been expanded to {gb} GB yet" / "存储卷声明尚未扩容到 {gb} GB",
    ExpansionRefused { gb: u32, error: String }
        "Kubernetes refused to expand the volumes to {gb} GB: {error}" / "Kubernetes 拒绝将存储卷扩容到 {gb} GB：{error}",
    NoVolumeHasGrown { former: u32 }
        "no volume has grown, so the disk size can be set back to {former} GB" / "尚无存储卷完成扩容，因此可以将磁盘容量改回 {former} GB",
    MemberUnobserved { ordinal: u32, doubt: Doubt } "member {ordinal}: {doubt}" / "成员 {ordinal}：{doubt}",
    PodRefused { ordinal: u32 }
        "member {ordinal} cannot start until Kubernetes admits its pod and its claim" / "在 Kubernetes 接受成员 {ordinal} 的 Pod 和 PVC 之前，该成员无法启动",
    PodSettingsChanged { ordinal: u32 }
        "the pod settings or the storage class of member {ordinal} have changed" / "成员 {ordinal} 的 Pod 设置或存储类已变更",
    PodCannotStart { ordinal: u32 }
        "the pod of member {ordinal} cannot start with its former CPU and memory" / "成员 {ordinal} 的 Pod 无法以原有的 CPU 和内存启动",
    SidecarNotReady { ordinal: u32 }
        "a sidecar in the pod of member {ordinal} is not ready" / "成员 {ordinal} 的 Pod 中有 sidecar 容器尚未就绪",
    PodNotResized { ordinal: u32 }
        "the pod of member {ordinal} has not got its new CPU and memory" / "成员 {ordinal} 的 Pod 尚未获得新的 CPU 和内存",
    PodTerminating { ordinal: u32 } "the pod of member {ordinal} is terminating" / "成员 {ordinal} 的 Pod 正在终止",
    SharesNode { ordinal: u32 }
        "member {ordinal} shares its node with another member, and another node is free" / "成员 {ordinal} 与其他成员位于同一节点，且已有空闲节点",
    NodeIsDrained { ordinal: u32 }
        "the node of member {ordinal} is cordoned, or its pod is being evicted" / "成员 {ordinal} 所在节点已被封锁，或其 Pod 正被驱逐",

    // Creation.
    AddressUnknown { ordinal: u32 }
        "member {ordinal} has data, but its address is missing from the restored copy of the service's database. Restore a snapshot of the instance, or delete the instance"
        / "成员 {ordinal} 有数据，但恢复所用的元数据副本中没有它的地址：请为实例恢复快照，或删除实例",
    NoAddresses "the instance has no addresses yet" / "实例尚未分配地址",
    NoCertificates "some of the instance's certificates have not been issued yet" / "实例的部分证书尚未签发",
    NotInstalled { version: EtcdVersion } "etcd {version} is not installed" / "尚未安装 etcd {version}",
    NotFormed "the initial members have not formed a cluster yet" / "首批成员尚未组成集群",
    FounderServes { ordinal: u32 }
        "member {ordinal} is serving requests, so the cluster has formed" / "成员 {ordinal} 已提供服务，集群已形成",
    MayHaveFormed
        "the service's database was restored from a copy, and the cluster may have formed after that copy was made"
        / "恢复所用的元数据副本生成之后，集群可能已经形成",
    BackupsUnknown
        "cannot check whether the instance has backups, because the backup storage is not responding"
        / "备份存储无响应，无法确定实例是否有备份",
    NoControlPlaneLeads { since: Timestamp }
        "no control plane has been the leader since {since}, so the status is out of date; start a `cetcd serve` that is eligible to be the leader"
        / "自 {since} 起没有控制面担任 Leader，状态已过时；请启动一个可以担任 Leader 的 `cetcd serve`",
    NotObservedSince { since: Timestamp }
        "the controller has not observed the instance since {since}, so the status is out of date; if this lasts, check the log of `cetcd serve`"
        / "控制器自 {since} 起未观测该实例，状态已过时；若持续如此，请查看 `cetcd serve` 的日志",
    MembersUnobserved { doubt: Doubt } "cannot check the members: {doubt}" / "无法检查成员：{doubt}",
    ClusterIdUnreadable { ordinal: u32 }
        "cannot read the cluster ID from the data of member {ordinal}" / "无法读取成员 {ordinal} 数据中的集群 ID",
    NotMonitored "metrics are not being collected from every member yet" / "尚未采集全部成员的监控指标",
    NoBackupPolicy "the instance has no backup policy yet" / "实例尚无备份策略",
    IsDeleted "the instance is being deleted" / "实例正在删除",
    ReleaseRequested "the instance is being released" / "实例正在移交",
    MembersReleased "the members were released and belong to their owner" / "成员已移交给其所有者",

    // The member list.
    MembersNotListed "the cluster did not return its member list" / "集群未返回成员列表",
    NotInCluster { ordinal: u32 } "member {ordinal} is not in the cluster's member list" / "成员 {ordinal} 不在集群的成员列表中",
    NotNeeded { ordinal: u32 } "member {ordinal} is no longer needed" / "成员 {ordinal} 已不再需要",
    PlacesMissing { count: usize as Members } "the instance needs to grow by {count}" / "实例还需要增加 {count}",
    AddedWithVote { ordinal: u32 }
        "member {ordinal} was added as a voting member, so the cluster has no quorum until it starts"
        / "成员 {ordinal} 以投票成员身份加入，启动之前集群没有法定人数",
    AddedAndNotStarted { ordinal: u32 } "member {ordinal} was added and has not started yet" / "成员 {ordinal} 已加入集群，尚未启动",
    HasCaughtUp { ordinal: u32 } "member {ordinal} has caught up" / "成员 {ordinal} 已追上数据",
    JoinsWithoutData { ordinal: u32 }
        "member {ordinal} lost its data and must rejoin the cluster as a new member" / "成员 {ordinal} 的数据已丢失，需要重新加入",
    VoteUnconfirmed { ordinal: u32 }
        "member {ordinal} is listed as a voting member, but etcd never confirmed its promotion"
        / "成员 {ordinal} 被列为投票成员，但 etcd 从未确认其投票权",
    LeavesWithClients { ordinal: u32 }
        "member {ordinal} is about to be removed, and restarting it moves its clients to other members"
        / "成员 {ordinal} 即将离开集群，重启可使其客户端转到其他成员",
    StrangerNeverStarted { id: String, urls: String, seconds: i64 }
        "member {id} at {urls} was added manually with `member add` and has never started. It counts toward quorum, so it will be removed unless it starts within {seconds} s"
        / "成员 {id}（{urls}）由人工执行 `member add` 添加，从未启动。它计入法定人数，若 {seconds} 秒内未启动将被移除",
    StrangerCounts { id: String, urls: String, instance: String }
        "member {id} at {urls} was not added by cetcd but counts toward quorum. To remove it, run `cetcd ctl {instance} -- member remove {id}`"
        / "成员 {id}（{urls}）不是由 cetcd 添加的，但计入法定人数。可用 `cetcd ctl {instance} -- member remove {id}` 移除",
    PeerUrlEdited { ordinal: u32, urls: String, right: String }
        "the peer URL of member {ordinal} was manually changed to {urls} with `member update`. It will be reset to {right}"
        / "成员 {ordinal} 的 peer URL 被人工执行 `member update` 改为 {urls}，将改回 {right}",
    PeerUrlTaken { ordinal: u32 }
        "the peer URL of member {ordinal} is in use by a member that cetcd did not add"
        / "成员 {ordinal} 的 peer URL 被一个非 cetcd 添加的成员占用",

    // Versions and configuration of members.
    RunsOtherVersion { ordinal: u32, runs: EtcdVersion, wanted: EtcdVersion }
        "member {ordinal} runs {runs}, but the desired version is {wanted}" / "成员 {ordinal} 运行 {runs}，期望版本为 {wanted}",
    RunsWithOtherSettings { ordinal: u32 }
        "member {ordinal} is running with outdated settings" / "成员 {ordinal} 的运行参数与期望不符",
    StartedByEarlierRelease { ordinals: Vec<u32> }
        "the configuration of an earlier cetcd release is still in use on {ordinals}" / "成员 {ordinals} 仍在使用旧版 cetcd 的配置",
    MembersTooOld { ordinals: Vec<u32> }
        "an early build of cetcd 0.1.0 started {ordinals}, so revoked certificates are not checked and Prometheus gets no metrics until a restart"
        / "成员 {ordinals} 由 cetcd 0.1.0 的早期版本启动，重启之前不会检查证书是否已吊销，Prometheus 也无法获取其指标",
    StillRefreshing
        "some members still run with the configuration of an earlier cetcd release" / "仍有成员使用旧版 cetcd 的配置运行",
    RestartsNow "a rolling restart is in progress" / "正在滚动重启成员",
    RestartsAfterOthers
        "the members will be restarted after other instances have finished restarting" / "将在其他实例完成后重启成员",
    RestartsInWindow "the members will be restarted in the maintenance window" / "将在维护时段重启成员",
    NoneCanBeSpared "no member can be taken offline safely right now" / "目前没有可以安全下线的成员",
    UpgradeNeedsSnapshot { version: EtcdVersion }
        "a snapshot is required before the change to {version}" / "变更到 {version} 之前需要先创建快照",
    DoesNotServeWith { ordinal: u32, version: EtcdVersion }
        "member {ordinal} did not become healthy on {version}" / "成员 {ordinal} 无法以 {version} 提供服务",
    UpgradeUndone { version: EtcdVersion, former: EtcdVersion }
        "the upgrade to {version} was rolled back, and all members return to {former}"
        / "升级到 {version} 已回滚，所有成员恢复为 {former}",
    DowngradeUndone { former: EtcdVersion } "the downgrade was rolled back, and all members return to {former}" / "降级已回滚，所有成员恢复为 {former}",
    DataNotDowngraded { version: EtcdVersion } "etcd has not prepared its data for {version} yet" / "etcd 尚未为 {version} 准备好数据",
    DowngradeModeOn "etcd's downgrade mode is no longer needed" / "不再需要 etcd 的降级模式",
    NoSnapshotOfVersion { version: EtcdVersion } "{version} cannot restore the snapshot from before the downgrade" / "{version} 无法恢复降级前的快照",
    UpgradeStays { ordinal: u32, version: EtcdVersion }
        "the upgrade cannot be rolled back, because all other members already run {version}. Member {ordinal} will be restarted"
        / "其他成员均已运行 {version}，升级无法回滚。将重新启动成员 {ordinal}",

    // Space.
    QuotaUsedUp { members: usize as Members }
        "writes are rejected because the backend quota is exhausted on {members}" / "{members}的后端配额已用尽，无法写入",
    QuotaNearlyUsed { ordinal: u32, percent: u64 }
        "member {ordinal} has reached {percent}% of its backend quota" / "成员 {ordinal} 的用量已达到后端配额的 {percent}%",
    HistoryFillsQuota "the database has nearly filled its backend quota" / "数据库即将用尽后端配额",
    HistoryFillsDisk "the database has nearly filled its disk" / "数据库即将占满磁盘",
    HistoryTrimmed { revision: i64 }
        "the database was close to its quota or to the end of its disk space, so the revisions before {revision} were discarded"
        / "数据库即将用尽配额或磁盘空间，因此丢弃了修订版本 {revision} 之前的历史",
    HistoryExceedsBudget "the history exceeds its budget" / "历史版本超出预算",
    HistoryLeftInSnapshot { revision: i64, name: String }
        "the history exceeded its budget, so the revisions before {revision} were compacted. The snapshot {name} has them. This is reported once a day"
        / "历史版本超出预算，因此压缩了修订版本 {revision} 之前的历史，快照 {name} 中仍有这些版本。此类事件每天只记录一次",
    HistoryLeftInArchive { revision: i64 }
        "the history exceeded its budget, so the revisions before {revision} were compacted. The archive has them. This is reported once a day"
        / "历史版本超出预算，因此压缩了修订版本 {revision} 之前的历史，归档中仍有这些版本。此类事件每天只记录一次",
    HistoryIsCostly
        "automatic compaction is off, and the history has about 100,000 old versions or more, or is larger than the current keys"
        / "自动压缩未开启，且历史中的旧版本已达约 100,000 个或更多，或其大小已超过当前的键",
    HistoryAwaitsBackup
        "the history has exceeded its budget for over a day, because no snapshot or archive has its old revisions"
        / "历史版本超出预算已超过一天，因为没有快照或归档包含这些旧版本",
    RetentionDoesNotFit { needed: u64 as Bytes }
        "the disk of the backup folder needs {needed} of free space for the snapshots that all policies keep and for a restore"
        / "备份目录所在的磁盘需要 {needed} 可用空间，才能容纳各策略保留的快照并完成一次恢复",
    SnapshotsThinned { policy: String }
        "the policy {policy} deleted snapshots early to make room for a new one" / "策略 {policy} 提前删除了部分快照，以便为新快照腾出空间",
    SpaceKeptForRestore { needed: u64 as Bytes, free: u64 as Bytes }
        "not enough disk space for this snapshot and a restore or the archive: {needed} is needed and {free} is free. Free up space, or keep fewer snapshots"
        / "磁盘空间不足以同时容纳此快照和一次恢复（或归档）：需要 {needed}，可用 {free}。请释放空间，或减少保留的快照",
    SpaceIsBack "every member's database is below its quota again" / "所有成员的后端空间已恢复",
    SpaceNotFreed "not enough space could be freed, and cetcd will retry" / "未能释放足够的空间，将重试",
    Defragmenting { ordinal: u32 }
        "member {ordinal} is being defragmented and serves no requests until that finishes"
        / "成员 {ordinal} 正在整理碎片，完成前不处理请求",
    ClientsWouldStall { ordinal: u32 }
        "member {ordinal} is about to be defragmented, and a restart moves its clients to the other members"
        / "成员 {ordinal} 即将整理碎片，先通过重启将其客户端转移到其他成员",
    SnapshotIsRunning "defragmentation is waiting for a snapshot to finish" / "正在创建快照，完成后再整理碎片",
    DefragmentationLeftovers { ordinal: u32 }
        "a failed defragmentation left temporary files on member {ordinal}" / "碎片整理失败，在成员 {ordinal} 上留下了临时文件",
    NoRoomToDefragment { ordinal: u32, needed: u64 as Bytes, free: u64 as Bytes }
        "member {ordinal} does not have enough disk space for defragmentation: {needed} is needed and {free} is free. Free up space on its disk, then try again"
        / "成员 {ordinal} 的磁盘空间不足，无法整理碎片：需要 {needed}，剩余 {free}。请释放磁盘空间后重试",
    DefragmentationNeedsRoom { ordinals: Vec<u32> }
        "there is not enough disk space to defragment {ordinals}. Free up disk space or delete keys"
        / "成员 {ordinals} 的磁盘空间不足，无法整理碎片。请释放磁盘空间或删除部分键",
    DiskFilledUp { ordinal: u32 }
        "member {ordinal} ran out of disk space during defragmentation. Its data is intact. Free up space on its disk, then try again"
        / "成员 {ordinal} 在整理碎片时耗尽了磁盘空间，数据未受影响。请释放磁盘空间后重试",
    Compacting "the key history is being compacted" / "正在压缩历史版本",
    JobFinished "a background job has finished" / "后台作业已结束",
    MostlyFreePages { ordinals: Vec<u32> }
        "the database is heavily fragmented on {ordinals}" / "成员 {ordinals} 的数据库碎片过多",

    // Data that differs.
    RevisionsDiffer { behind: Vec<u32>, ahead: Vec<u32> }
        "the revision is lower on {behind} than on {ahead} at the same raft index, so acknowledged writes may be missing there. The service's log names the keys that differ"
        / "在相同的 raft 索引处，成员 {behind} 的修订版本低于成员 {ahead}，可能缺少已确认的写入。不一致的键见服务日志",
    LearnerDiffers { ordinal: u32 }
        "member {ordinal} is not promoted, because its revision differs from a voting member's at the same raft index"
        / "在相同的 raft 索引处，成员 {ordinal} 的修订版本与投票成员不同，因此不会被提升",
    RevisionNotCompared { ordinal: u32 }
        "the revision of member {ordinal} has not been compared with a voting member's at the same raft index yet"
        / "尚未在相同的 raft 索引处比较成员 {ordinal} 与投票成员的修订版本",
    WouldReplayLog { ordinal: u32 }
        "the raft log must be compacted before member {ordinal} joins"
        / "须先压缩 raft 日志，成员 {ordinal} 才能加入",
    PasswordIsEmpty { name: String, ordinals: Vec<u32> }
        "the etcd user `{name}` has an empty password on {ordinals}. Set its password again"
        / "etcd 用户 `{name}` 在成员 {ordinals} 上的密码为空，请重新设置其密码",
    UserDiffers { name: String }
        "the etcd user `{name}` is missing or has other roles on some members. Delete it and create it again"
        / "etcd 用户 `{name}` 在部分成员上不存在或角色不同，请将其删除后重新创建",
    PasswordsMustNotChange
        "clients must not add etcd users or change passwords while etcd 3.4 and 3.5 run side by side, because 3.4 would store an empty password"
        / "etcd 3.4 与 3.5 同时运行期间，客户端不得添加 etcd 用户或修改密码，否则 3.4 会保存空密码",
    NoCorruptAlarm "no CORRUPT alarm was seen" / "未发现 CORRUPT 告警",
    DataDiffers { ordinals: Vec<u32> }
        "the data on {ordinals} differs from the majority. Inconsistent members are replaced one at a time. The service's log names the keys that differ"
        / "成员 {ordinals} 的数据与多数成员不一致，将逐个替换。不一致的键见服务日志",
    AllHoldTheSame { ordinals: Vec<u32>, revision: i64 }
        "the data on {ordinals} is identical up to revision {revision}, so the CORRUPT alarm will be disarmed"
        / "成员 {ordinals} 在修订版本 {revision} 之前的数据一致，将解除 CORRUPT 告警",
    NoMajorityAgrees
        "no majority of the voting members has identical data, so automatic repair is not possible. The service's log names the keys that differ"
        / "数据一致的投票成员未过半，无法自动修复。不一致的键见服务日志",
    HoldsHash { ordinal: u32, hash: String, revision: i64 }
        "member {ordinal} has hash {hash} at revision {revision}" / "成员 {ordinal}：修订版本 {revision} 的哈希为 {hash}",
    HashesMissing { known: usize, voters: usize }
        "a member raised the CORRUPT alarm, but only {known} of {voters} voting members reported a data hash. Repair waits until more of them report"
        / "有成员触发 CORRUPT 告警，但 {voters} 个投票成员中只有 {known} 个返回了数据哈希。待更多成员返回后再修复",
    OnlyMemberMayDiffer
        "a member raised the CORRUPT alarm, and all members but one were removed manually. The remaining member may be the corrupt one. If its keys are correct, run `etcdctl alarm disarm` to allow writes again. Otherwise, restore a snapshot"
        / "有成员触发 CORRUPT 告警，而其他成员已被手动移除：剩下的成员可能正是数据不一致的那个。若其数据正确，执行 `etcdctl alarm disarm` 即可恢复写入；否则请恢复快照",

    // The quorum.
    VotersServe { serving: usize, voters: usize }
        "the cluster has {serving} of {voters} voting members up" / "{voters} 个投票成员中有 {serving} 个正常",
    NoneServes { since: Timestamp, answer: usize, voters: usize }
        "writes have failed since {since}, with {answer} of {voters} voting members reachable"
        / "自 {since} 起无法写入，{voters} 个投票成员中有 {answer} 个可以连接",
    Electing { running: usize, voters: usize }
        "{running} of {voters} voting members are running, which is a majority, and requests wait until they have elected a leader"
        / "{voters} 个投票成员中有 {running} 个正在运行，已过半数，请求需等待选出 Leader",
    LeaderIsSlow { since: Timestamp, running: usize, voters: usize }
        "health checks have timed out since {since}, although {running} of {voters} voting members are reachable and a majority reports a leader"
        / "自 {since} 起健康检查超时，但 {voters} 个投票成员中有 {running} 个可以连接，且过半成员已有 Leader",
    PlannedRestart { ordinal: u32 }
        "cetcd stopped member {ordinal} for a planned restart, and it is starting again"
        / "cetcd 按计划停止了成员 {ordinal}，正在重新启动",
    StartsAfterReboot "the host restarted, and the members are starting" / "主机已重启，成员正在启动",
    StartsAfterShutdown "`cetcd shutdown` stopped the members, and they are starting again"
        / "`cetcd shutdown` 停止了成员，它们正在重新启动",
    PodEvicted { ordinal: u32 } "the pod of member {ordinal} was evicted, and a new pod is starting"
        / "成员 {ordinal} 的 Pod 已被驱逐，新的 Pod 正在启动",
    PlannedReplacement { ordinal: u32 } "member {ordinal} is being replaced as planned" / "正在按计划替换成员 {ordinal}",
    StoppedByReboot { ordinal: u32 } "member {ordinal} stopped because its host restarted" / "成员 {ordinal} 因主机重启而停止",
    StoppedByShutdown { ordinal: u32 } "member {ordinal} was stopped by `cetcd shutdown`" / "成员 {ordinal} 已由 `cetcd shutdown` 停止",
    StoppedAsPlanned { ordinal: u32 } "member {ordinal} was stopped as planned" / "成员 {ordinal} 已按计划停止",
    QuorumNeeds { needed: usize as Members } "quorum requires {needed}" / "法定人数需要 {needed}",
    DataMissing { ordinals: Vec<u32> }
        "{ordinals} cannot come back: the data directory is missing or empty" / "成员 {ordinals} 无法恢复：数据目录已丢失或为空",
    AllDataMissing "no member has any data left, so you must restore a backup" / "所有成员的数据均已丢失，只能从备份恢复",
    CannotComeBack { voter: LostVoter }
        "the service has no data for {voter} and cannot restart it" / "服务没有{voter} 的数据，无法将其重启",
    DoNotAnswer { ordinals: Vec<u32> } "there is no response from {ordinals}" / "成员 {ordinals} 无响应",
    DoNotFindEachOther { ordinals: Vec<u32> }
        "the peer URL was changed manually for {ordinals}, so members that restarted since then cannot reach each other"
        / "成员 {ordinals} 的 peer URL 被手动修改，此后启动的成员无法互相连接",
    DatabaseIsIntact { ordinal: u32, revision: i64 }
        "member {ordinal} cannot start, but its database is intact at revision {revision} and is being saved as a snapshot"
        / "成员 {ordinal} 无法启动，但其数据库完好（修订版本 {revision}），正在将它保存为快照",
    DatabaseSalvaged { ordinal: u32, revision: i64, snapshot: String }
        "member {ordinal} cannot start, but its database is intact at revision {revision} and was saved as the snapshot {snapshot}, which lacks any writes that are only in the WAL"
        / "成员 {ordinal} 无法启动，但其数据库完好（修订版本 {revision}），已保存为快照 {snapshot}，其中不含仅存在于 WAL 中的写入",
    SalvageNotNeeded
        "members have returned with the salvaged writes, so the snapshot was not restored. No data was replaced"
        / "已有成员返回且包含抢救出的写入，因此未恢复该快照。未替换任何数据",
    NoSurvivor
        "a forced recovery needs a reachable member that has its data. If none comes back, restore a snapshot"
        / "强制恢复需要一个可连接且数据完好的成员。若没有成员恢复，请从快照恢复",
    Keeps { ordinal: u32, revision: i64, index: u64 }
        "member {ordinal} has all data up to revision {revision} (log index {index})"
        / "成员 {ordinal} 保留修订版本 {revision}（日志索引 {index}）之前的全部数据",
    KeepsWholeLog { ordinal: u32, index: u64 }
        "member {ordinal} has the newest log of a majority (up to index {index}), which includes every acknowledged write"
        / "成员 {ordinal} 的日志在多数成员中最新（至索引 {index}），包含所有已确认的写入",
    CompleteUntil { at: Timestamp }
        "writes acknowledged before {at} survive a forced recovery, but later writes may be lost"
        / "{at} 之前确认的写入在强制恢复后仍会保留，此后的写入可能丢失",
    LastWritesMayBeMissing
        "that member has exited since it was last healthy, so it may lack the last writes before the outage"
        / "该成员在最后一次正常服务后曾退出，可能缺少故障前的最后几次写入",
    MembersMayReturn "the recovery is waiting in case more members come back" / "正在等待其他成员恢复，之后再开始强制恢复",
    ContinuesWith { ordinal: u32 }
        "quorum is lost, so the cluster restarts from the data of member {ordinal}"
        / "法定人数已丢失，集群将以成员 {ordinal} 的数据重新启动",
    SurvivorStarts { ordinal: u32 }
        "member {ordinal} is not yet serving as a single-member cluster" / "成员 {ordinal} 尚未以单成员集群提供服务",
    SurvivorServes { ordinal: u32 }
        "the cluster is serving requests again through member {ordinal}" / "集群已由成员 {ordinal} 恢复服务",
    SurvivorLostItsData { ordinal: u32 }
        "member {ordinal} was chosen for the recovery but has lost its data. Restore a snapshot"
        / "为强制恢复选定的成员 {ordinal} 已丢失数据。请从快照恢复",
    RecoveryFailed
        "the forced recovery failed, because no surviving member can start" / "没有幸存成员能够启动，强制恢复失败",
    ReadsArchive
        "the recovery is checking whether the archive has later writes than the surviving members. It continues after two minutes without progress"
        / "正在检查归档中是否有比幸存成员更新的写入。若两分钟内没有进展，将继续恢复",
    ArchiveSilent "the backup storage has not returned the end of the archive" / "备份存储尚未返回归档的末尾",
    ArchiveIsNewer { index: u64 }
        "the archive reaches log index {index}, which no surviving member has" / "归档已到达日志索引 {index}，幸存成员均没有该条目",
    WatchedArchiveIsNewer { revision: i64 }
        "the archive of the migration has revision {revision}, which no surviving member has, so no automatic recovery starts. `cetcd recover` shows the choices"
        / "迁移期间的归档已达到修订版本 {revision}，幸存成员均没有该修订版本，因此不会自动恢复。可用 `cetcd recover` 查看可选的操作",
    ArchiveNotRestored
        "the restore of the archive was refused, failed or was cancelled" / "归档的恢复被拒绝、失败或已取消",
    ArchiveMayHaveMore
        "the archive may have later writes that the recovery could not use. They stay on its previous timeline"
        / "归档中可能还有本次恢复未能使用的更新写入，它们仍保留在上一条时间线中",
    ArchiveLeftByRecovery { timeline: String }
        "an automatic recovery could not use the whole archive, so the timeline {timeline} may have writes that the cluster lacks. Restore its end into a new instance to compare them"
        / "自动恢复未能使用完整的归档，时间线 {timeline} 中可能有集群缺少的写入。可将其末尾恢复为新实例进行比较",
    RecoversSince { at: Timestamp } "a forced recovery has been in progress since {at}" / "强制恢复自 {at} 起正在进行",
    RecoveredAt { at: Timestamp } "a forced recovery finished at {at}" / "强制恢复已于 {at} 完成",

    NothingToRecover
        "there is nothing to recover, because cetcd has not seen the cluster lose quorum. If members have only just failed, try again in a few seconds"
        / "cetcd 未发现集群失去法定人数，无需恢复。如果成员刚刚发生故障，请过几秒再试",

    // Restores.
    RestoreWanted { snapshot: String } "snapshot {snapshot} is being restored" / "正在恢复快照 {snapshot}",
    RestoreCancelled "the restore was cancelled" / "快照恢复已取消",
    SafetyBackupNeedsQuorum
        "the restore needs a backup of the current data, but no member is serving requests. Bring the cluster back, or cancel the task and restore with --skip-backup"
        / "恢复快照之前需要备份当前数据，但没有成员在提供服务。请先让集群恢复服务，或取消该任务后使用 --skip-backup 重新恢复",
    SafetyBackupImpossible
        "the current data cannot be backed up before the restore, because the cluster cannot regain its quorum. No data was replaced. To restore without that backup, repeat the restore with --skip-backup (SkipBackup in the API)"
        / "集群无法恢复法定人数，因此无法在恢复快照之前备份当前数据。未替换任何数据。若要跳过该备份，请加上 --skip-backup（API 中为 SkipBackup）重新恢复",
    ServedDuringRecovery
        "the cluster regained its quorum, so the archive was not restored. No data was replaced"
        / "集群已恢复法定人数，因此未恢复归档。未替换任何数据",
    SurvivorHasArchivedWrites { ordinal: u32, id: String }
        "member {ordinal} has returned with all archived writes, so the archive was not restored. If the quorum stays lost, run `cetcd recover {id}` again"
        / "成员 {ordinal} 已返回且包含全部已归档的写入，因此未恢复归档。若法定人数仍未恢复，请再次执行 `cetcd recover {id}`",
    RestoreNeedsMajority { reachable: usize, needed: usize }
        "the restore needs {needed} reachable members and has {reachable}"
        / "恢复快照需要 {needed} 个可连接的成员，目前只有 {reachable} 个",
    MissedRestore { ordinal: u32 }
        "member {ordinal} still has its data from before the restore" / "成员 {ordinal} 仍保留着恢复快照之前的数据",
    RestoredMembersStart "some restored members are not healthy yet" / "仍有恢复的成员未提供服务",
    RestoredDataDamaged
        "the restored data is damaged, and the restore will be retried with backoff. Check the machine's disk and memory"
        / "恢复出的数据已损坏，将重试恢复，间隔逐次加长。请检查机器的磁盘和内存",

    // The endpoint.
    EndpointClosed "the endpoint is not accepting connections" / "访问地址不接受连接",
    EndpointOutdated "the endpoint's list of members is out of date" / "访问地址的成员列表需要更新",
    ConnectionsNearlyUsed { limit: u64 }
        "the endpoint is close to its limit of {limit} connections" / "访问地址允许的 {limit} 个连接即将用尽",
    ConnectionsRefused { limit: u64 }
        "connections were refused in the last minute, because one client address used up its share of the {limit} allowed connections"
        / "最近一分钟有连接被拒绝：连接总数上限为 {limit}，某个客户端地址已用完其份额",
    EndpointOutOfFiles { limit: u64 }
        "connections were refused in the last minute, because the endpoint process is out of file descriptors (limit {limit}, two for each connection). Raise the limit with `prlimit --nofile`, and for later starts with LimitNOFILE or `ulimit -n`"
        / "最近一分钟有连接被拒绝：访问地址的进程的文件描述符已用尽（上限 {limit}，每个连接占用两个）。请用 `prlimit --nofile` 调高上限，并通过 LimitNOFILE 或 `ulimit -n` 使其在重启后仍然生效",
    PublicAddressMissing "the instance has no public address yet" / "实例尚无公网地址",
    PublicAddressNotNeeded "the public address is no longer needed" / "不再需要公网地址",
    PublicAddressClosed "the endpoint is not listening on the public address yet" / "访问地址尚未监听公网地址",
    PublicAddressUnguarded
        "the public address stays closed until etcd authentication is on, because clients need no certificate"
        / "客户端不需要证书，因此 etcd 认证开启之前公网地址保持关闭",
    AnonymousClientsRefused
        "the public address stays closed, because clients need no credentials and the server's setting `internet.anonymous` is off"
        / "客户端不需要凭证，而服务配置 `internet.anonymous` 未开启，因此公网地址保持关闭",
    PublicAddressNotCertified "the members' certificates do not include the public address yet" / "成员的证书尚未包含公网地址",

    // Certificates and authentication.
    AuthorityNotValid "the CA certificate has expired or is not valid yet" / "CA 证书已过期或尚未生效",
    UserCaExpires { until: Timestamp, instance: String }
        "your CA, or one of its issuers, expires at {until}, and cetcd cannot renew it. Supply a renewed or new CA with `cetcd credentials rotate {instance} --client-ca DIR`"
        / "你提供的 CA 或其上级 CA 将于 {until} 到期，cetcd 无法为其续期。请用 `cetcd credentials rotate {instance} --client-ca DIR` 提供续期后的或新的 CA",
    UserCaNotValid { from: Timestamp, until: Timestamp, instance: String }
        "your CA, or one of its issuers, is valid only from {from} to {until}, so clients cannot connect. Check the server's clock, or supply a valid CA with `cetcd credentials rotate {instance} --client-ca DIR`"
        / "你提供的 CA 或其上级 CA 仅在 {from} 至 {until} 期间有效，客户端因此无法连接。请检查服务器的时钟，或用 `cetcd credentials rotate {instance} --client-ca DIR` 提供有效的 CA",
    TrustsInvalidAuthority { ordinal: u32 }
        "member {ordinal} was started with a CA certificate that is no longer valid, and must restart to load the renewed one"
        / "成员 {ordinal} 启动时加载的 CA 证书已失效，需要重启才能加载续期后的证书",
    DownloadedCertificateExpires { serial: String, until: Timestamp, instance: String }
        "the downloaded root client certificate (serial number {serial}) expires at {until}. Run `cetcd credentials {instance} --write DIR` and give the new files to your clients"
        / "已下载的 root 客户端证书（序列号 {serial}）将于 {until} 到期。请执行 `cetcd credentials {instance} --write DIR`，并将新文件分发给客户端",
    UserCertificateExpires { user: String, serial: String, until: Timestamp, instance: String }
        "the client certificate of user {user} (serial number {serial}) expires at {until}. Replace it with `cetcd credentials issue {instance} --user={user} --write DIR`"
        / "用户 {user} 的客户端证书（序列号 {serial}）将于 {until} 到期。请用 `cetcd credentials issue {instance} --user={user} --write DIR` 签发新证书",
    UnnamedCertificateExpires { serial: String, until: Timestamp, instance: String }
        "the client certificate with serial number {serial} expires at {until}. Replace it with `cetcd credentials issue {instance} --write DIR`"
        / "序列号为 {serial} 的客户端证书将于 {until} 到期。请用 `cetcd credentials issue {instance} --write DIR` 签发新证书",
    DownloadedCertificateExpired { serial: String, until: Timestamp, instance: String }
        "the downloaded root client certificate (serial number {serial}) expired at {until}. Run `cetcd credentials {instance} --write DIR`, which also ends this warning, and give the new files to your clients"
        / "已下载的 root 客户端证书（序列号 {serial}）已于 {until} 过期。请执行 `cetcd credentials {instance} --write DIR`（该警告随之解除），并将新文件分发给客户端",
    UserCertificateExpired { user: String, serial: String, until: Timestamp, instance: String }
        "the client certificate of user {user} expired at {until}. Replace it with `cetcd credentials issue {instance} --user={user} --write DIR`, or dismiss it with `cetcd credentials revoke {instance} {serial}`"
        / "用户 {user} 的客户端证书已于 {until} 过期。请用 `cetcd credentials issue {instance} --user={user} --write DIR` 签发新证书；若不再需要，请执行 `cetcd credentials revoke {instance} {serial}`",
    UnnamedCertificateExpired { serial: String, until: Timestamp, instance: String }
        "a client certificate expired at {until}. Replace it with `cetcd credentials issue {instance} --write DIR`, or dismiss it with `cetcd credentials revoke {instance} {serial}`"
        / "有客户端证书已于 {until} 过期。请用 `cetcd credentials issue {instance} --write DIR` 签发新证书；若不再需要，请执行 `cetcd credentials revoke {instance} {serial}`",
    MoreCertificatesExpire { count: usize, instance: String }
        "other client certificates also need replacing ({count} more). List them with `cetcd credentials list {instance}`"
        / "另有 {count} 份客户端证书需要更换，可用 `cetcd credentials list {instance}` 查看",
    ApiCertificateExpires { path: String, until: Timestamp }
        "the API's certificate {path} (`tls.cert`) expires at {until}" / "API 的证书 {path}（`tls.cert`）将于 {until} 到期",
    ApiCertificateExpired { path: String, until: Timestamp }
        "the API's certificate {path} (`tls.cert`) expired at {until}" / "API 的证书 {path}（`tls.cert`）已于 {until} 过期",
    CertificateFileValid { path: String, until: Timestamp } "the expiry date of {path} is {until}" / "{path} 的到期时间为 {until}",
    ApiCaRenewed { path: String, former: String, until: Timestamp }
        "the API's CA was renewed, and the expiry date of older copies is {until}. Give {path} to every client of the API, and then run `rm {former}` on the server"
        / "API 的 CA 已续期，旧副本的到期时间为 {until}。请把 {path} 分发给 API 的每个客户端，然后在服务器上执行 `rm {former}`",
    BackupTokenExpires { setting: String, until: Timestamp }
        "the token in `{setting}` expires at {until}" / "`{setting}` 中的令牌将于 {until} 到期",
    BackupTokenExpired { setting: String, until: Timestamp }
        "the token in `{setting}` expired at {until}" / "`{setting}` 中的令牌已于 {until} 过期",
    AuthorityChanges "a CA rotation is in progress" / "实例正在更换 CA",
    PeersShareAuthority
        "an earlier cetcd release used one CA for both peers and clients, so the peer port accepts client certificates"
        / "旧版 cetcd 为成员和客户端使用同一个 CA，因此 peer 端口会接受客户端证书",
    CertificateIsDue { holder: Holder, until: Timestamp }
        "{holder} expires at {until} and is due for renewal" / "{holder}将于 {until} 到期，需要更换",
    CertificateEndsFirst { holder: Holder, until: Timestamp }
        "{holder} is the first to expire, at {until}" / "{holder}最先到期，时间为 {until}",
    CertificateNotValidYet { holder: Holder, from: Timestamp }
        "{holder} is not valid until {from}, because the clock was ahead when it was issued"
        / "{holder}自 {from} 起才有效：签发时系统时钟偏快",
    CertificateNamesDiffer { holder: Holder }
        "{holder} does not list the expected names and addresses" / "{holder}的名称或地址与期望不符",
    CertificatesNotDelivered { ordinals: Vec<u32> }
        "the latest certificates are not yet in use on {ordinals}" / "成员 {ordinals} 尚未使用最新签发的证书",
    CertificateRevoked
        "a certificate was revoked, and connections made before the revocation are still open" / "有证书被吊销，此前建立的连接仍未断开",
    FormerCredentialsValid { until: Timestamp }
        "the old credentials remain valid until {until}. Give clients the new ones, and restart clients that load credentials only at startup"
        / "旧凭证在 {until} 之前有效：请向客户端分发新凭证，并重启只在启动时读取凭证的客户端",
    AuthUnknown "the cluster did not report whether authentication is on" / "集群未返回认证是否开启",
    AuthIsOff "authentication is off but should be on" / "认证处于关闭状态，期望为开启",
    AuthIsOn "authentication is on but should be off" / "认证处于开启状态，期望为关闭",
    PasswordIsNew "the new root password has not been applied yet" / "root 的新密码尚未生效",

    // Quarantine.
    QuarantineIsOver { name: String }
        "the retention period of the quarantined data {name} has expired" / "隔离数据 {name} 的保留期已满",
    DiskNearlyFull { name: String }
        "the disk is nearly full, and the quarantined data {name} is no longer needed" / "磁盘空间不足，且隔离数据 {name} 不再需要",
    MayHoldLostWrites { paths: String }
        "the quarantined data in {paths} may contain writes that the cluster lost. When you no longer need it, run `rm -r {paths}`"
        / "{paths} 中可能含有集群丢失的写入；确认不再需要后执行 `rm -r {paths}`",
    KeptUntil { path: String, until: Timestamp }
        "the quarantined data in {path} is kept until {until}" / "隔离数据 {path} 保留至 {until}",

    // The WAL archive.
    ArchiveBehind { seconds: i64 as Seconds } "the archive is {seconds} behind" / "归档落后 {seconds}",
    ArchiverFailing { seconds: i64 as Seconds, error: String }
        "the archive is {seconds} behind: {error}" / "归档落后 {seconds}：{error}",
    ArchiveNeedsBase { error: String } "no base can be taken for the archive: {error}" / "无法为归档创建基础快照：{error}",
    ArchiveEmpty "the archive has no intact base" / "归档中没有完好的基础快照",
    ArchiveGap { from: Timestamp, to: Timestamp } "the archive has a gap from {from} to {to}" / "归档在 {from} 至 {to} 之间存在缺口",
    ArchiveHasSecondWriter { timeline: String }
        "another service is writing timeline {timeline} of this archive" / "另一个服务正在写入此归档的时间线 {timeline}",
    ArchiveForked { timeline: String }
        "two members or archivers have different entries in timeline {timeline}" / "两个成员或归档进程在时间线 {timeline} 中的条目不一致",
    ArchiveDamaged { count: usize, object: String }
        "damaged archive objects: {count}; the first is {object}" / "{count} 个归档对象已损坏，第一个是 {object}",
    ArchiveObjectsUnreadable { count: usize, error: String }
        "unreadable archive objects: {count}; {error}. Once they can be read, run `cetcd archive verify`"
        / "{count} 个归档对象无法读取：{error}。恢复可读后，请运行 `cetcd archive verify`",
    ArchiveNeedsVersion { version: EtcdVersion }
        "part of the archive needs etcd {version}, which is not installed and cannot be downloaded; run `cetcd versions add {version}` on the server"
        / "部分归档需要 etcd {version}，但该版本未安装且无法下载；请在服务器上运行 `cetcd versions add {version}`",
    ArchiveShortened { limit: u64 as Mebibytes, days: u32, earliest: Timestamp }
        "the size limit of {limit} keeps less than the retention of {days} d: the archive starts at {earliest}"
        / "受 {limit} 的大小上限限制，归档不足 {days} 天的保留期，最早时间点为 {earliest}",
    HistoryShortened { limit: u64 as Mebibytes, earliest: Timestamp }
        "the history index has reached `limits.history_mib` ({limit}), so history starts at {earliest}"
        / "历史索引已达到 `limits.history_mib`（{limit}），因此历史记录从 {earliest} 开始",
    ArchiveLimitTooSmall { limit: u64 as Mebibytes, base: u64 as Bytes }
        "the archive cannot stay within its size limit of {limit}, because one base takes {base}" / "一个基础快照就占用 {base}，归档无法保持在 {limit} 的大小上限内",
    ArchiveUnlisted { error: String }
        "an earlier location cannot be listed: {error}. If the storage has a new address or is gone, run `cetcd snapshot move` on the server"
        / "无法列出先前的存储位置：{error}。如果该存储已更换地址或已不存在，请在服务器上运行 `cetcd snapshot move`",
    ArchiveUpkeepFailed { error: String } "the archive's maintenance failed: {error}" / "归档维护失败：{error}",
    ArchiveTestFailed { error: String } "the archive failed its restore test: {error}" / "归档未通过恢复测试：{error}",
    ArchiveTestOverdue { since: Timestamp, error: String }
        "the archive's restore test has been postponed since {since}: {error}" / "归档的恢复测试自 {since} 起一直被推迟：{error}",

    // Backups.
    NoPolicyTakesBackups "the instance has no active backup policy" / "实例没有生效的备份策略",
    BackupAge { name: String, seconds: i64 as Seconds, policy: String, interval: i64 as Seconds }
        "the newest good backup, {name}, is {seconds} old (policy {policy} takes one every {interval})"
        / "最近的有效备份 {name} 生成于 {seconds}前（策略 {policy} 每 {interval}备份一次）",
    NoBackupYet { policy: String, interval: i64 as Seconds }
        "there is no good backup yet (policy {policy} takes one every {interval})"
        / "尚无有效备份（策略 {policy} 每 {interval}备份一次）",
    BackupFailed { name: String, error: String } "backup {name} failed: {error}" / "备份 {name} 失败：{error}",
    RemovalRefused { count: usize, name: String, error: String }
        "the storage refuses to delete snapshots ({count} in total, most recently {name}): {error}"
        / "存储拒绝删除 {count} 个快照，最近一个是 {name}：{error}",
    StorageProbeFailed { error: String } "the storage probe failed: {error}" / "存储探测失败：{error}",
    PossibleClone { location: String }
        "this service may be a clone: another one with the same store was still running, or the data directory was copied or moved. It backs up to {location}, only reads the other backups, and sends no heartbeat. If the original is gone for good, run `cetcd store claim --all` on this host. If this is a test or a clone, never do that"
        / "此服务可能是克隆：使用同一元数据存储的另一个服务当时仍在运行，或者数据目录被复制或迁移过。它会备份到 {location}，对其他备份只读，并且不发送心跳。如果原服务已永久停用，请在此主机上运行 `cetcd store claim --all`。如果这是测试环境或克隆，切勿运行该命令",
    StoreNotCopied { error: String }
        "the metadata store cannot be copied to backup storage, so the recovery of a lost host would miss recent changes: {error}"
        / "无法将元数据存储复制到备份存储，主机丢失后的恢复将缺少最近的变更：{error}",
    BackupsMissing { count: usize, name: String, error: String }
        "missing snapshots: {count}; the newest is {name}: {error}" / "{count} 个快照缺失，最新的是 {name}：{error}",
    BackupsUnreadable { count: usize, name: String, error: String }
        "unreadable snapshots: {count}; the newest is {name}: {error}" / "{count} 个快照无法读取，最新的是 {name}：{error}",
    BackupsLeft { count: usize, error: String }
        "the instance is deleted, but {count} of its snapshots could not be removed and will be retried: {error}"
        / "实例已删除，但有 {count} 个快照未能删除，稍后会重试：{error}",
    RestoreTestBlocked { error: String } "the restore test could not run: {error}" / "恢复测试无法运行：{error}",
    DoesNotRestore { name: String, error: String }
        "snapshot {name} failed its restore test: {error}" / "快照 {name} 未通过恢复测试：{error}",
    AwaitsRestoreTest { name: String, hours: i64 }
        "snapshot {name} has been waiting for its restore test for more than {hours} hours"
        / "快照 {name} 等待恢复测试已超过 {hours} 小时",
    RestoreTested { name: String, millis: u64 }
        "the restore test of {name} passed in {millis} ms" / "{name} 已通过恢复测试，用时 {millis} 毫秒",
    NoRestoreTestYet "no backup has had a restore test yet" / "尚无备份完成恢复测试",

    // Tasks that ended without success.
    OvertakenByDeletion "cancelled because the instance is being deleted" / "实例正在删除，任务已取消",
    OvertakenByRecovery
        "interrupted by a forced recovery after quorum was lost. The change will be applied after the recovery"
        / "法定人数丢失并已请求恢复，此变更将在恢复后完成",
    OvertakenByRestore
        "interrupted by a restore. The change will continue after the restore" / "已请求从快照恢复，此变更将在恢复后继续",
    WithdrawnForRecovery
        "cancelled by a restore or a forced recovery. Request the change again when the instance is running"
        / "已请求从快照恢复或强制恢复，此变更已取消。请在实例恢复运行后重新提交",
    OvertakenByAnotherRestore "superseded by a newer restore" / "已被另一次恢复取代",
    OvertakenByConfiguration "superseded by a newer configuration change" / "已被另一次配置变更取代",
    OvertakenByPassword "superseded by a newer password change" / "已被另一次密码修改取代",
    PublicAddressAbandoned
        "public access was turned off before the public address could be opened" / "公网地址尚未打开，公网访问即被关闭",
    Cancelled "cancelled on request, so the instance reverts to its previous configuration" / "已按请求取消，实例将恢复到变更之前的状态",
    InstanceDeleted "the instance was deleted" / "实例已删除",
    InstanceReleased "the instance was released" / "实例已移交",
    SnapshotDeleted "the snapshot was deleted" / "快照已删除",
    RestoreRefused { error: String } "{error}. No data was replaced" / "{error}。未替换任何数据",
    NewInstanceHasNoData { error: String, id: String }
        "{error}. The new instance has no data. Delete it with `cetcd delete {id}`, then restore another snapshot"
        / "{error}。新实例没有任何数据。请用 `cetcd delete {id}` 删除它，再恢复其他快照",
    RestoreLeftNoData { error: String, id: String }
        "{error}. An earlier restore had already begun to replace the data, so the instance stays down. `cetcd status {id}` shows the data that can still be restored"
        / "{error}。此前的一次恢复已开始替换数据，因此实例保持停止。可用 `cetcd status {id}` 查看仍可恢复的数据",
    CreationAwaitsBinaries { version: EtcdVersion, id: String }
        "the creation continues automatically once etcd {version} can be installed. To give up, run `cetcd delete {id}`"
        / "etcd {version} 可以安装后，创建会自动继续。如需放弃，请执行 `cetcd delete {id}`",
    RevisionFell { from: i64, to: i64 }
        "the cluster's revision fell from {from} to {to}, so it was wiped or restored from older data"
        / "集群的修订版本从 {from} 降到了 {to}，说明它被清空或从较旧的数据恢复过",
    LaterHistoryLost
        "the backups have a later history than the cluster, so the host or its store was reverted to an earlier state"
        / "备份中有比集群更新的历史，说明主机或其元数据存储被回退到了较早的状态",
    HistoryReplaced { revision: i64 }
        "the cluster no longer has the history that it had at revision {revision}, so it was wiped or restored"
        / "集群已不再具有修订版本 {revision} 时的历史，说明它被清空或恢复过",
    HistoryUnconfirmed { names: String }
        "the cluster was compacted during a restart or a gap in monitoring, so a wipe or a restore cannot be ruled out. These snapshots are kept: {names}"
        / "集群在重启或监控中断期间被压缩过，因此无法排除它被清空或恢复过。以下快照会被保留：{names}",
    RestoredOpenToAll
        "the restored data has authentication off, so anyone who can reach the endpoint can read and write every key"
        / "恢复的数据未开启认证，任何能连接访问地址的人都可以读写所有键",
    RestoredWithoutAuth
        "the restored data has authentication off, so every client certificate gives access to every key"
        / "恢复的数据未开启认证，任何客户端证书都可以访问所有键",
    HasV2Data "etcd's snapshots do not contain the keys of the v2 API" / "etcd 的快照不包含 v2 API 的键",
    ImportDiscarded { error: String }
        "etcd cannot use the imported file: {error}. The new instance and its snapshot are deleted. Import another copy, preferably from `etcdctl snapshot save`"
        / "etcd 无法使用导入的文件：{error}。新实例及其快照会被删除。请导入其他副本，最好由 `etcdctl snapshot save` 生成",
    SnapshotBeforeFall { name: String } "the last snapshot from before the loss is {name}" / "丢失之前的最后一个快照是 {name}",

    // Monitoring.
    PrometheusMissing { id: String } "Prometheus instance {id} does not exist" / "Prometheus 实例 {id} 不存在",
    PrometheusNotServing { id: String, because: Reason } "Prometheus {id}: {because}" / "Prometheus {id}：{because}",
    PrometheusStarts "the server is not ready yet" / "尚未提供服务",
    GrafanaNotStarted "Grafana has not been started yet" / "Grafana 尚未启动",
    GrafanaCannotStart { error: String } "Grafana cannot be started: {error}" / "无法启动 Grafana：{error}",
    GrafanaNotReady { error: String }
        "Grafana is starting, or fails its health check: {error}" / "Grafana 正在启动，或未通过健康检查：{error}",
    GrafanaExited { exits: u32, log: String, output: String }
        "Grafana exited and will be restarted (exits in a row: {exits}). Its log {log} ends with: {output}"
        / "Grafana 已连续退出 {exits} 次，将被重新启动。其日志 {log} 的最后一行为：{output}",
    PrometheusNotSetUp { id: String }
        "Prometheus {id} is not configured to scrape the instance yet" / "Prometheus {id} 尚未配置为抓取该实例",
    PrometheusReads { id: String, up: u32, members: u32 }
        "Prometheus {id} is scraping {up} of {members} members" / "Prometheus {id} 正在抓取 {members} 个成员中的 {up} 个",
    LeaderChangesOften { times: u64 } "the leader changed {times} times in 15 minutes" / "15 分钟内 Leader 变更了 {times} 次",
    MetricsUnread { ordinal: u32, at: Timestamp }
        "no metrics have been collected from member {ordinal} since {at}" / "自 {at} 起未能采集成员 {ordinal} 的指标",
    KeysFell { from: u64, to: u64, id: String, since: Timestamp }
        "the number of keys fell from {from} to {to}. To list the deletions, run `cetcd history {id} --deleted --since {since}`"
        / "键的数量从 {from} 降至 {to}。可用 `cetcd history {id} --deleted --since {since}` 列出删除记录",
    DiskIsReadOnly { path: Folder } "the file system of {path} is read-only" / "{path} 所在的文件系统为只读",
    DiskTakesFewFiles { path: Folder, files: u64 }
        "the file system of {path} is running out of inodes and has room for only {files} more files"
        / "{path} 所在的文件系统 inode 即将耗尽，只能再创建 {files} 个文件",
    DiskHasLittleLeft { path: Folder, free: u64 as Mebibytes, size: u64 as Mebibytes }
        "the file system of {path} has less than {free} free out of {size}" / "{path} 所在的文件系统剩余不足 {free}，共 {size}",
    PrometheusKnowsNoMembers "Prometheus has not discovered any members to scrape yet" / "尚未获得要抓取的成员",
    PrometheusNotReady "the Prometheus instance is not set up yet" / "Prometheus 实例尚未配置完成",
    PrometheusLacksJobs "the Prometheus configuration does not include the instance's scrape jobs" / "Prometheus 的配置未包含该实例的抓取任务",
    MembersStillRestart "members that exit are still restarted" / "已退出的成员仍会被重新启动",
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fact_is_stored_by_its_name() {
        let fact = Fact::IsLearner { ordinal: 1 };
        let stored = serde_json::to_value(&fact).expect("plain data");
        assert!(stored.get(fact.name()).is_some(), "{stored}");
    }
}
