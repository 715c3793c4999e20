//! The facts about cetcd's own login, and about connections from before access was narrowed.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_access_facts { ($($other:tt)+) => { with_bump_facts! {
    $($other)+

    // cetcd's login.
    LoginRefused "etcd accepts no password that cetcd has for root" / "etcd 不接受 cetcd 保存的任何 root 密码",
    ClientsAreServed "the cluster has quorum, and clients are served" / "集群满足法定人数，客户端可正常访问",
    AwaitsRootPassword
        "changes, snapshots and replacements of members wait until cetcd can log in as root"
        / "在 cetcd 能以 root 登录之前，变更、快照和成员替换都会等待",
    LoginWasRefused
        "etcd refused cetcd's login as root when the cluster last served" / "集群上次提供服务时，etcd 拒绝了 cetcd 的 root 登录",

    // Open connections.
    AccessNarrowed
        "access was narrowed, and watches that were open before still receive new values"
        / "权限已收回，但此前建立的 watch 仍会收到新值",
    RestartEndsWatches { ordinals: Vec<u32> }
        "a plain Kubernetes Service cannot close connections, so cetcd restarts {ordinals} as soon as the quorum can spare a member"
        / "普通的 Kubernetes Service 无法断开连接，因此 cetcd 会在不影响法定人数时逐个重启成员 {ordinals}",
    WatchesAwaitResume { id: String }
        "the rolling restart that ends them waits while the instance is paused. Run `cetcd resume {id}`"
        / "实例暂停期间，不会执行用于结束这些 watch 的滚动重启。请执行 `cetcd resume {id}`",
    WatchesAwaitRestart { id: String }
        "only a restart of the single member ends them, which interrupts all clients. Run `cetcd restart {id}`"
        / "只有重启唯一的成员才能结束这些 watch，期间所有客户端都会中断。请执行 `cetcd restart {id}`",
} } }
