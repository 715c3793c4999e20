//! The facts that a finished restore reports to its owner.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_restored_facts { ($($other:tt)+) => { facts! {
    $($other)+

    // Finished restores.
    LateWritesQuarantined { ordinal: u32, revision: i64 }
        "no backup has the writes that arrived after the safety backup (revision {revision}), so the replaced data of member {ordinal} was quarantined. The condition QuarantineSettled shows where it is and when it expires"
        / "恢复前备份（修订版本 {revision}）之后的写入不在任何备份中，因此已隔离成员 {ordinal} 被替换的数据。状况 QuarantineSettled 会给出其位置和到期时间",
    LateWritesUnknown { revision: i64 }
        "the replaced data could not be checked for writes after the safety backup (revision {revision}), so it was quarantined. The condition QuarantineSettled shows where it is and when it expires"
        / "无法检查被替换的数据中是否有恢复前备份（修订版本 {revision}）之后的写入，因此已将其隔离。状况 QuarantineSettled 会给出其位置和到期时间",
    UsersFromBackup { names: String }
        "etcd's users, roles and passwords are those in the backup, without later grants and passwords. The users are: {names}"
        / "etcd 的用户、角色和密码来自备份，不含备份之后的授权和密码修改。现有用户：{names}",
    AccessEndedAgain { names: String }
        "the backup had access that cetcd took away later, so these users and roles were deleted or limited again: {names}"
        / "备份中含有此后已被 cetcd 收回的访问权限，因此已再次删除或限制以下用户和角色：{names}",
    FormerPasswordsEnded { names: String, id: String }
        "these users were deleted and created again after the backup, so they cannot log in with a password until you set one: {names}. Run `cetcd auth user set {id} USER --password`. Certificates still work"
        / "以下用户在备份之后被删除并重新创建，重新设置之前不能用密码登录：{names}。请执行 `cetcd auth user set {id} USER --password`。证书不受影响",
    PasswordsNotKept { names: String, id: String }
        "etcd could not take over the passwords of these users, so they cannot log in with a password until you set one: {names}. Run `cetcd auth user set {id} USER --password`, or `cetcd auth password {id}` for root. Certificates still work"
        / "etcd 无法沿用以下用户的密码，重新设置之前，这些用户不能用密码登录：{names}。请执行 `cetcd auth user set {id} USER --password`；root 请用 `cetcd auth password {id}`。证书不受影响",
    AuthOnAsInBackup { id: String }
        "authentication was off before the restore, and is now on as in the backup. To turn it off, run `cetcd auth disable {id}`"
        / "恢复之前认证处于关闭状态，现已按备份中的状态开启。如需关闭，请执行 `cetcd auth disable {id}`",
    AuthTurnedOnAfterRestore { id: String }
        "the backup had authentication off, so cetcd turned it on before it opened the endpoint. The user root has the last password that cetcd was given for it, or else a random one. To set one, run `cetcd auth password {id}`"
        / "备份中未开启认证，因此 cetcd 在开放访问地址之前开启了认证。root 使用最近一次提供给 cetcd 的密码，若从未提供则使用随机密码。如需设置密码，请执行 `cetcd auth password {id}`",
}}}
