//! The facts about members that run, but are slow or have connection problems.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_sickness_facts { ($($other:tt)+) => { with_external_facts! {
    $($other)+

    PlannedDefragmentation { ordinal: u32 }
        "member {ordinal} is being defragmented as planned, and serves again when that has finished"
        / "成员 {ordinal} 正在按计划整理碎片，完成后即恢复服务",

    // Sick members.
    LogWritesSlow { ordinal: u32, millis: u64 }
        "WAL fsync latency on member {ordinal} is {millis} ms" / "成员 {ordinal} 的 WAL fsync 延迟为 {millis} 毫秒",
    CommitsSlow { ordinal: u32, millis: u64 }
        "backend commit latency on member {ordinal} is {millis} ms" / "成员 {ordinal} 的后端提交延迟为 {millis} 毫秒",
    DiskSlowerThanPeers { ordinal: u32, millis: u64, peer_millis: u64 }
        "a WAL fsync takes {millis} ms on member {ordinal}, and at most {peer_millis} ms on a majority of the members"
        / "成员 {ordinal} 的一次 WAL fsync 需要 {millis} 毫秒，而过半成员不超过 {peer_millis} 毫秒",
    DataDirectory { ordinal: u32, path: String }
        "the data of member {ordinal} is in {path}" / "成员 {ordinal} 的数据位于 {path}",
    DiskStalled { ordinal: u32 } "member {ordinal} is waiting for its disk" / "成员 {ordinal} 正在等待磁盘响应",
    DisksStalled { since: Timestamp, running: usize, voters: usize }
        "requests have timed out since {since}, although {running} of {voters} voting members are running and have their data"
        / "自 {since} 起请求超时，但 {voters} 个投票成员中有 {running} 个正在运行且数据仍在",
    FileSystemFailed { ordinal: u32, path: String, error: String }
        "the cause is the file system of member {ordinal} at {path}: {error}"
        / "原因在于成员 {ordinal} 位于 {path} 的文件系统：{error}",
    BlockedByHost { ordinal: u32, because: Reason }
        "member {ordinal} cannot start: {because}" / "成员 {ordinal} 无法启动：{because}",
    NoSpaceLeft "there is no space left on its disk" / "其磁盘已没有剩余空间",
    PeersSlow { ordinal: u32, millis: u64 }
        "the round-trip time from member {ordinal} to its peers is {millis} ms"
        / "成员 {ordinal} 与其他成员之间的往返延迟为 {millis} 毫秒",
    LinkSlow { ordinal: u32, other: u32, millis: u64 }
        "the round-trip time between members {ordinal} and {other} is {millis} ms"
        / "成员 {ordinal} 与成员 {other} 之间的往返延迟为 {millis} 毫秒",
    LinkFailed { ordinal: u32, other: u32 }
        "members {ordinal} and {other} cannot reach each other" / "成员 {ordinal} 与成员 {other} 无法互相连接",
    KeepsLeaving { ordinal: u32, times: u32 }
        "member {ordinal} is flapping: it has stopped serving {times} times while the others served"
        / "成员 {ordinal} 时断时续：在其他成员正常期间，它已 {times} 次停止服务",
    KeepsFailing { times: u32, since: Timestamp }
        "a member or the endpoint has failed {times} times since {since}" / "自 {since} 起，成员或访问地址已发生 {times} 次故障",
    LastFailure { at: Timestamp, because: Reason }
        "the last failure, at {at}, was reported as: {because}" / "最近一次故障发生于 {at}，当时的原因：{because}",
    KeepsMissingChecks { ordinal: u32, times: u32 }
        "member {ordinal} responds slowly, and has missed its health checks {times} times"
        / "成员 {ordinal} 响应缓慢，已 {times} 次未能通过健康检查",
    RespondsSlowly { ordinal: u32, error: String }
        "member {ordinal} responds slowly, and has missed a health check: {error}"
        / "成员 {ordinal} 响应缓慢，未能通过健康检查：{error}",
    CpuLoad { ordinal: u32, used: u32, waited: u32 }
        "during the health check, member {ordinal} used {used}% of a CPU core and waited for one {waited}% of the time"
        / "健康检查期间，成员 {ordinal} 使用了一个 CPU 核心的 {used}%，并有 {waited}% 的时间在等待 CPU",
    MissesPeers { ordinal: u32 }
        "messages from other members did not reach member {ordinal}" / "其他成员的消息未能到达成员 {ordinal}",
    MembersAreSlow { since: Timestamp, running: usize, voters: usize }
        "health checks have timed out since {since}, although {running} of {voters} voting members are running and have their data"
        / "自 {since} 起健康检查超时，但 {voters} 个投票成员中有 {running} 个正在运行且数据仍在",
    ReadProvesQuorum "a linearizable read has succeeded, which takes a quorum" / "线性一致读已成功，说明法定人数仍在",
    DisksBelowRecommended
        "the cluster works, but a WAL fsync takes longer than the 10 ms that etcd recommends"
        / "集群工作正常，但 WAL fsync 的耗时高于 etcd 建议的 10 毫秒",
    TransferHeldBack { ordinal: u32, instance: String }
        "member {ordinal} still leads, and cetcd is holding back the transfer. To transfer the leadership by hand, run `cetcd move-leader {instance}`"
        / "成员 {ordinal} 仍是 Leader，cetcd 暂缓了自动转移。如需手动转移，请执行 `cetcd move-leader {instance}`",
    RestartHeldBack { ordinal: u32, instance: String }
        "clients are still connected to member {ordinal}, and cetcd is holding back its restart. To move them by hand, run `cetcd restart {instance} {ordinal}`"
        / "仍有客户端连接着成员 {ordinal}，cetcd 暂缓了自动重启。如需手动转移这些客户端，请执行 `cetcd restart {instance} {ordinal}`",
    RemedyAwaitsResume { instance: String }
        "the instance is paused, so run `cetcd resume {instance}` first" / "实例已暂停托管，请先执行 `cetcd resume {instance}`",
    RemedyAwaitsChange { instance: String }
        "the open change must finish or be cancelled first, and `cetcd tasks {instance}` shows it"
        / "须先完成或取消正在进行的变更，可用 `cetcd tasks {instance}` 查看",
    KeptForItsSubnet { ordinal: u32 }
        "member {ordinal} stays in spite of its problem, because that keeps the members spread over their subnets"
        / "成员 {ordinal} 虽有问题但仍保留，以维持成员在各子网间的分布",
    SounderMemberStays { leaving: u32, staying: u32 }
        "member {leaving} has a problem, so member {staying} stays in its place" / "成员 {leaving} 存在问题，因此改为保留成员 {staying}",
    Starting { ordinal: u32, error: String }
        "member {ordinal} is starting, and does not respond yet: {error}" / "成员 {ordinal} 正在启动，尚无响应：{error}",
    BeingCreated "the members and the endpoint of the new instance are starting" / "新实例的成员和访问地址正在启动",
    BeingRestored "the data is being replaced, and clients can connect again once it has been verified"
        / "正在替换数据，校验通过后客户端即可重新连接",
    MemberJoins { ordinal: u32 } "member {ordinal} is joining the cluster" / "成员 {ordinal} 正在加入集群",
    MemberLeaves { ordinal: u32 } "member {ordinal} is leaving the cluster" / "成员 {ordinal} 正在退出集群",
    RefusesConnections { ordinal: u32, error: String }
        "member {ordinal} serves its open connections, but new connections fail: {error}"
        / "成员 {ordinal} 仍在处理已有连接，但无法建立新连接：{error}",
    FileLimit { ordinal: u32, limit: u64 }
        "the limit of open files of member {ordinal} is {limit}, and each connection needs one"
        / "成员 {ordinal} 的打开文件数上限为 {limit}，每个连接占用一个",
    SlowRequests { ordinal: u32, per_minute: u64 }
        "member {ordinal} logs {per_minute} slow requests a minute, which `cetcd slow` lists"
        / "成员 {ordinal} 每分钟记录 {per_minute} 个慢请求，可用 `cetcd slow` 查看",
    ClientsOnSlowMember { ordinal: u32 }
        "clients are still connected to member {ordinal}, and only a restart sends them to the others"
        / "仍有客户端连接着成员 {ordinal}，只有重启才能让它们改连其他成员",
    NoSoundSuccessor
        "every other member that serves has a problem. To transfer the leadership anyway, name a member"
        / "其他正在服务的成员都存在问题。如仍要转移 Leader，请指定成员",
}}}
