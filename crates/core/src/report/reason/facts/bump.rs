//! The facts about the revision bump of a forced recovery.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_bump_facts { ($($other:tt)+) => { with_sickness_facts! {
    $($other)+

    // The revision bump of a forced recovery.
    BumpsRevision { ordinal: u32 }
        "the revision of member {ordinal} is being raised above any that clients have seen"
        / "正在提升成员 {ordinal} 的修订版本，使其高于客户端见过的所有修订版本",
    RevisionBumped { revision: i64 }
        "the revision jumped to {revision}, so earlier watches end with a compaction error"
        / "修订版本已跳至 {revision}，此前的 watch 会因历史已压缩而报错结束",
    WatchesMustRestart
        "clients with watches must restart: the revision could not be raised, so they may miss writes without an error"
        / "使用 watch 的客户端必须重启：未能提升修订版本，它们可能漏掉写入且不会报错",
    BumpUnsupported { version: EtcdVersion }
        "the tools of etcd {version} cannot raise the revision" / "etcd {version} 的工具不支持提升修订版本",
    BumpEndsMigration
        "raising the revision changes the cluster ID, which a migration must keep"
        / "提升修订版本会改变集群 ID，而迁移期间集群 ID 必须保持不变",
    BumpDropsV2Data "raising the revision would drop the cluster's v2 data" / "提升修订版本会丢弃集群的 v2 数据",
    RecoverWithoutArchive { id: String }
        "to recover from a surviving member instead, without the archive's later writes, run `cetcd recover {id} --skip-archive`"
        / "如需改用幸存的成员恢复（不含归档中较新的写入），请执行 `cetcd recover {id} --skip-archive`",
    DatabaseFileGone { ordinal: u32 }
        "the database file of member {ordinal} was deleted, and only its running process still has that data"
        / "成员 {ordinal} 的数据库文件已被删除，这些数据只存在于它正在运行的进程中",
} } }
