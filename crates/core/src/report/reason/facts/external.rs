//! The facts about attached clusters and their migration.

/// Declares the facts that are passed in, together with those of this file, as one enum.
macro_rules! with_external_facts { ($($other:tt)+) => { with_restored_facts! {
    $($other)+

    // External clusters.
    CannotConnect { url: String, error: String } "cannot connect to {url}: {error}" / "无法连接 {url}：{error}",
    ReadFails { url: String, error: String }
        "the member at {url} responds, but cannot serve a linearizable read: {error}"
        / "{url} 上的成员有响应，但无法完成线性一致读：{error}",
    CredentialsRejected "etcd rejects the credentials" / "etcd 拒绝了凭证",
    OtherClusterResponds { url: String, cluster: String, wanted: String }
        "the member at {url} belongs to another cluster (cluster ID {cluster}, expected {wanted})"
        / "{url} 上的成员属于另一个集群（集群 ID 为 {cluster}，应为 {wanted}）",
    ExternalMemberDown { ordinal: u32, name: String, url: String, error: String }
        "member {ordinal} ({name}) is not serving requests at {url}: {error}"
        / "成员 {ordinal}（{name}）无法在 {url} 提供服务：{error}",
    ExternalMemberGone { ordinal: u32, name: String, url: String }
        "another cluster responds at {url}, the address of member {ordinal} ({name})"
        / "成员 {ordinal}（{name}）的地址 {url} 上响应的是另一个集群",
    NoDirectUrl { ordinal: u32, name: String }
        "cetcd has no direct connection to member {ordinal} ({name})" / "cetcd 无法直接连接成员 {ordinal}（{name}）",
    NoMemberToDefragment
        "no member was defragmented, because cetcd has not read the cluster's member list or the requested member has left it"
        / "未整理任何成员的碎片：cetcd 尚未读取到集群的成员列表，或指定的成员已不在列表中",
    TooFewMembersToDefragment { serving: usize, voters: usize }
        "defragmentation is not safe, because only {serving} of {voters} voting members are known to be healthy"
        / "{voters} 个投票成员中只有 {serving} 个确认健康，无法安全地整理碎片",
    CorruptAlarmRaised "the cluster has raised a CORRUPT alarm" / "集群已触发 CORRUPT 告警",
    ServerCertificateExpiry { url: String, until: Timestamp }
        "the server certificate at {url} is valid only until {until}" / "{url} 的服务端证书有效期至 {until}",
    AttachedCertificateExpiry { until: Timestamp }
        "the client certificate that cetcd connects with is valid only until {until}"
        / "cetcd 连接所用的客户端证书有效期至 {until}",
    AttachedCaExpiry { until: Timestamp }
        "the cluster's CA certificate is valid only until {until}" / "集群的 CA 证书有效期至 {until}",
    MostVersionsAreHistory { versions: u64, keys: u64 }
        "most key versions in the latest snapshot are history (versions: {versions}, keys: {keys}). cetcd never compacts an attached cluster by itself, so set etcd's `--auto-compaction-retention` on the members"
        / "最新快照中的键版本大多是历史版本（版本数：{versions}，键数：{keys}）。cetcd 不会自行压缩接入的集群，请在各成员上设置 etcd 的 `--auto-compaction-retention`",

    // The upkeep of external clusters.
    UpkeepScheduled "cetcd will defragment it in the next maintenance window" / "cetcd 将在下一个维护时段内整理碎片",
    UpkeepRunning "the automatic defragmentation is under way" / "自动碎片整理正在进行",
    UpkeepBlocked { because: Reason }
        "the automatic defragmentation cannot start: {because}" / "自动碎片整理无法开始：{because}",
    UpkeepStopped { because: Reason }
        "the last automatic defragmentation stopped: {because}" / "上一次自动碎片整理已中止：{because}",
    NoMaintenanceWindow "there is no maintenance window" / "未设置维护时段",
    MaintenanceWindowClosed "the maintenance window has closed" / "维护时段已结束",
    FewerThanThreeVoters "the cluster is not known to have three voting members" / "未能确认集群至少有三个投票成员",
    NoRecentSnapshot "the cluster has no usable snapshot from the last 24 hours" / "集群在最近 24 小时内没有可用的快照",
    AttachedTwice "another instance is attached to a cluster with the same ID" / "另一个实例接入了 ID 相同的集群",
    ServiceMayBeClone "this service may be a clone of one that is still running" / "此服务可能是另一个仍在运行的服务的克隆",
    LossNotAccepted "the cluster has lost data, and the loss has not been accepted" / "集群丢失了数据，且这次丢失尚未被接受",
    NotHealthyVoter { ordinal: u32 }
        "member {ordinal} is not known to be a healthy voting member" / "未能确认成员 {ordinal} 是健康的投票成员",
    AlarmsNotClear "the cluster has an alarm, or its alarms cannot be read" / "集群存在告警，或无法读取其告警",
    NoAgreedLeader "the members do not agree on a leader" / "各成员对 Leader 的判断不一致",
    LeadershipReturned { ordinal: u32 }
        "member {ordinal} is the leader although the leadership was already transferred once"
        / "已转移过一次 Leader，但成员 {ordinal} 仍是 Leader",
    StepOutcomeUnknown
        "the outcome of a step is unknown, for example because cetcd was restarted"
        / "某个步骤的结果未知，例如 cetcd 在此期间重启过",

    // Migration.
    JoinsSource { ordinal: u32 }
        "member {ordinal} has not joined the source cluster yet" / "成员 {ordinal} 尚未加入源集群",
    SourceUnreachable { error: String }
        "no member of the source cluster passes a health check: {error}" / "源集群没有成员通过健康检查：{error}",
    SourceMemberDown { name: String } "the source's member {name} is down" / "源集群的成员 {name} 已停止服务",
    SourceHasLearner { name: String }
        "the source's member {name} is a learner, and etcd allows only one. Promote or remove it"
        / "源集群的成员 {name} 是 learner，而 etcd 只允许一个 learner。请将其提升或移除",
    SourceHasAlarm
        "the cluster has a NOSPACE or CORRUPT alarm. Fix its cause and disarm it with etcdctl, or abort the migration"
        / "集群存在 NOSPACE 或 CORRUPT 告警。请排除原因并用 etcdctl 解除告警，或中止迁移",
    SourceHasNotConnected { ordinal: u32, url: String }
        "the source has not connected to member {ordinal} at {url} yet. If this takes more than a minute, check the routes and firewalls from the source's machines"
        / "源集群尚未通过 {url} 连接到成员 {ordinal}。若超过一分钟仍未连通，请检查源集群各机器的路由和防火墙",
    SourceIsGone { id: String }
        "the source has no voting members left. Run `cetcd migrate finish {id} --force`"
        / "源集群已没有投票成员。请执行 `cetcd migrate finish {id} --force`",
    SourceForgotMembers { ordinals: Vec<u32> }
        "the source no longer lists the hosted {ordinals}, and there is no record of a removal"
        / "源集群的成员列表中已没有托管的{ordinals}，也没有相应的移除记录",
    SourceIsSplit
        "the source no longer shares its history with the hosted members, whose data is kept"
        / "源集群与托管成员的历史已不一致，托管成员的数据会被保留",
    SourceDiverged
        "the source and the hosted voters have different revisions at the same raft index. A source that was restored from a snapshot may have applied writes twice"
        / "源集群与托管的投票成员在相同 raft 索引处的修订版本不同。从快照恢复的源集群可能重复应用了部分写入",
    SidesDiffer { ordinals: Vec<u32> }
        "the revision of the hosted {ordinals} differs from the source's at the same raft index"
        / "托管的{ordinals} 在相同 raft 索引处的修订版本与源集群不同",
    SidesNotCompared "the revisions of the two sides could not be compared yet" / "暂时未能比较双方的修订版本",
    InSource { because: Reason } "in the source cluster, {because}" / "源集群：{because}",
    HostedMemberLeads
        "a hosted member is the leader, which suspends the source's automatic compaction"
        / "Leader 是托管成员，源集群的自动压缩因此暂停",
    WouldMakeTie { ordinal: u32 }
        "member {ordinal} leaves until the finish, because a promotion costs the source its majority"
        / "成员 {ordinal} 被提升会使源集群失去多数，因此它暂时退出，到完成迁移时再加入",
    JoinUntested
        "the source promoted the hosted member before its connections and revision were checked, so it was removed. Check the firewalls and the etcd versions, then abort and start again"
        / "源集群在连接和修订版本检查通过之前就提升了托管成员，该成员已被移除。请检查防火墙和 etcd 版本，然后中止迁移并重新开始",
    SourceLacksMajority { id: String }
        "the source no longer has a majority of the votes. Run `cetcd migrate finish {id} --force`, or abort the migration"
        / "源集群已不再拥有多数投票。请执行 `cetcd migrate finish {id} --force`，或中止迁移",
    OnlyLearnerIsLeft { id: String }
        "the source is down, and etcd cannot restart a cluster from a learner. `cetcd migrate status {id}` shows how to copy the data to a new instance"
        / "源集群已停止服务，而 etcd 无法从 learner 重建集群。可用 `cetcd migrate status {id}` 查看如何将数据复制到新实例",
    SourceLeads "the leader is a member of the source" / "Leader 仍是源集群的成员",
    SourceIsReplaced { name: String }
        "the migration is finishing, and the source's member {name} is still in the cluster"
        / "迁移正在完成，而源集群的成员 {name} 仍在集群中",
    SourceIsRemoved "all members of the source have been removed" / "源集群的成员已全部移除",
    AwaitsSource "the migration is waiting for the source cluster" / "迁移正在等待源集群",
    AwaitsHostedMembers "the migration is waiting for the hosted members" / "迁移正在等待托管成员",
    AwaitsHostedVoters
        "the source's members stay until every hosted member serves as a voter"
        / "所有托管成员都以投票成员身份提供服务之后，才会移除源集群的成员",
    AwaitsRoomToJoin "no other hosted member can join yet" / "暂时无法加入更多托管成员",
    RemovalCostsQuorum
        "the next member cannot be removed until more voting members are up" / "需要更多投票成员恢复后，才能移除下一个成员",
    MigrationHasNoQuorum
        "neither the source's members nor the hosted members serve. Check both sides and the link between them"
        / "源集群的成员和托管成员都无法提供服务。请检查双方及其之间的网络",
    MigrationIsAborted "the migration is being aborted" / "迁移正在中止",
    AbortCanBeForced { id: String }
        "if the source is lost for good, `cetcd migrate finish {id} --force` keeps the hosted members' data, and `cetcd migrate abort {id} --force` deletes it"
        / "若源集群已彻底丢失，可用 `cetcd migrate finish {id} --force` 保留托管成员的数据，或用 `cetcd migrate abort {id} --force` 删除这些数据",
    OvertakenByMigration
        "the task was ended by a request to abort or finish the migration" / "任务因中止或完成迁移的请求而结束",
}}}
