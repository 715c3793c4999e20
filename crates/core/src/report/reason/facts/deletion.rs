//! The facts about what is left of a deleted instance or of a lost host.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_deletion_facts { ($($other:tt)+) => { with_container_facts! {
    $($other)+

    // Lost hosts.
    AlertReceiverLost "the service had an alert receiver before its store was recovered, and has none now"
        / "服务在元数据存储恢复之前配置了告警接收方，现在却没有",

    // Deletions.
    DeletionNeedsSnapshot "a verified snapshot must have every write before the instance is deleted"
        / "删除实例之前，必须有一份经过校验且包含全部写入的快照",
    DeletionAwaitsMembers "no member serves, so the final snapshot cannot be taken" / "没有成员在提供服务，无法创建最终快照",
    FinalSnapshotFailed { error: String } "the final snapshot failed: {error}" / "最终快照创建失败：{error}",
    FinalSnapshotLacksWrites { ordinal: u32 }
        "member {ordinal} has writes that arrived after the final snapshot" / "成员 {ordinal} 上有最终快照之后到达的写入",
    EarlierQuarantineKept "data that was quarantined earlier may have writes that the cluster lost"
        / "此前隔离的数据中可能有集群已丢失的写入",
    RestoreEndsBeforeDeletion
        "the instance is being deleted. The restore has passed its point of no return, so the deletion waits for the restored data and saves it"
        / "实例正在删除。恢复已无法撤销，因此删除会等待数据恢复完毕，再将其保存",
    DataHalfReplaced "a restore or a recovery has not finished, so the final snapshot cannot be taken"
        / "快照恢复或强制恢复尚未完成，无法创建最终快照",
    ReplacedDataKept "a restore has replaced data with writes that may be in no backup"
        / "被快照替换的数据中可能有未备份的写入",
    DeletionWithdrawn "the instance was not deleted" / "实例未被删除",
    DeletedDataQuarantined { place: String, until: Timestamp }
        "a member's data is quarantined in {place} until {until}" / "一个成员的数据已隔离到 {place}，保留至 {until}",
    ArchiveGaveWay { id: String }
        "the archive of the deleted instance {id} was deleted to free space. Its final snapshot stays"
        / "为释放空间，已删除的实例 {id} 的归档被清除，其最终快照仍然保留",
    DeletedInstancesHoldSpace { instances: String, id: String }
        "the backups of deleted instances take space: {instances}. To give up those of the first, run `cetcd snapshot delete {id} --all`"
        / "已删除实例的备份占用了空间：{instances}。如需放弃其中第一个实例的备份，请执行 `cetcd snapshot delete {id} --all`",
    DeletedWithoutData "no member had any data left to keep" / "所有成员都已没有可保留的数据",
} } }
