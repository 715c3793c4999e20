//! The facts about members that run, but are slow or have connection problems.

/// Declares the given facts together with these.
macro_rules! with_sickness_facts { ($($other:tt)+) => { with_external_facts! {
    $($other)+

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
