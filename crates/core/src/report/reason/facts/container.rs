//! The facts about a container's variables, networks and memory limit.

/// Declares the facts that are passed in, together with those of this file.
macro_rules! with_container_facts { ($($other:tt)+) => { with_access_facts! {
    $($other)+

    // Containers.
    ContainerAuthOff { id: String }
        "the container's variables ask for a password, but authentication is off. To turn it on, run `cetcd auth enable {id}`, which takes the password from CETCD_ROOT_PASSWORD or asks for it"
        / "容器的环境变量要求使用密码，但认证并未开启。如需开启，请执行 `cetcd auth enable {id}`，它会从 CETCD_ROOT_PASSWORD 读取密码或提示输入",
    ContainerAuthOn
        "CETCD_CONTAINER_CLIENT_AUTH is `none`, but authentication is on, so clients need a password. Remove that variable"
        / "CETCD_CONTAINER_CLIENT_AUTH 为 `none`，但认证已开启，客户端需要密码。请删除该变量",
    ContainerPasswordDiffers { id: String }
        "CETCD_ROOT_PASSWORD is not the password of root. Set the variable to that password, or run `cetcd auth password {id}` to give root the variable's value"
        / "CETCD_ROOT_PASSWORD 不是 root 的密码。请将该变量改为 root 的密码，或执行 `cetcd auth password {id}` 将 root 的密码改为该变量的值",
    ContainerNetworkRefused { network: String, allowed: String }
        "the container is in the network {network}, but only clients in {allowed} are allowed"
        / "容器位于网络 {network}，但只允许 {allowed} 中的客户端连接",
    OnlyReadBack { name: String, needed: u64 as Bytes, limit: u64 as Bytes }
        "snapshot {name} was only read back, because its restore test needs a memory limit of about {needed}, and the limit is {limit}"
        / "快照 {name} 仅做了回读校验，因为其恢复测试需要约 {needed} 的内存上限，而当前上限为 {limit}",
    ArchiveOnlyReadBack
        "the archive was only read back, because its restore test does not fit into the memory limit. Raise the limit of the container or the service"
        / "归档仅做了回读校验，因为其恢复测试所需内存超出了上限。请提高容器或服务的内存上限",
    PatchesAwaitRestoreTest "automatic patches wait until a backup passes a restore test" / "自动补丁升级会等到有备份通过恢复测试后再进行",
} } }
