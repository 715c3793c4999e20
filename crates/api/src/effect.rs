//! The effects that a request can have beyond what its action's name suggests, and the permissions that each requires.
//!
//! An action lists its effects in its declaration. An effect uses the permission of the action that normally causes
//! it, so presets and stored policies cover it without naming it.

use crate::Text;

/// Something that a request does which is normally the work of another action.
#[derive(Debug, PartialEq, Eq)]
pub struct Effect {
    /// Completes the sentence "The request …", in English and in Chinese.
    pub text: Text<&'static str>,
    /// The actions that a policy must allow. They belong to the same service as the request.
    pub needs: &'static [&'static str],
    /// The actions that a policy need not allow. An explicit deny of any of them refuses the request.
    pub blocked_by: &'static [&'static str],
}

/// An effect in the declaration of an action.
#[derive(Debug, PartialEq, Eq)]
pub struct DeclaredEffect {
    /// The effect.
    pub effect: &'static Effect,
    /// The parameters whose values can cause the effect, such as `BackupSettings.MaxBackupCount`. If there are none,
    /// every request has the effect.
    pub parameters: &'static [&'static str],
}

macro_rules! effects {
    ($($name:ident: $english:literal, $chinese:literal $(, needs [$($need:ident),+])? $(, blocked by [$($block:ident),+])?;)*) => {
        impl Effect {
            $(
                #[doc = concat!("The request ", $english, ".")]
                #[allow(clippy::doc_markdown)] // The text is also an error message.
                pub const $name: &'static Self = &Self {
                    text: Text::new($english, $chinese),
                    needs: &[$($(stringify!($need)),+)?],
                    blocked_by: &[$($(stringify!($block)),+)?],
                };
            )*
        }
    };
}

effects! {
    // Data and credentials
    SETS_ROOT_PASSWORD: "changes the password of the etcd user root", "会更改 etcd 用户 root 的密码",
        needs [DescribeEtcdCredentials];
    CHOOSES_CA: "chooses the CA whose certificates give access to the data", "会指定 CA，而该 CA 签发的证书可以访问数据",
        needs [DescribeEtcdCredentials];
    LEAVES_AUTH_OFF: "leaves etcd authentication off", "会使 etcd 认证处于关闭状态",
        needs [DisableEtcdAuth], blocked by [DescribeEtcdCredentials];
    COPIES_DATA: "copies the instance's data into another instance", "会把该实例的数据复制到另一个实例",
        needs [DescribeEtcdCredentials], blocked by [DescribeEtcdKeys];
    TAKES_CLUSTER: "takes the instance out of cetcd, with its data and the keys of its CAs", "会把实例连同其数据和 CA 私钥移出 cetcd",
        needs [DescribeEtcdCredentials], blocked by [DeleteEtcdInstance, DescribeEtcdKeys, IssueEtcdCertificate];
    ASSIGNS_NAMESPACE: "chooses the Kubernetes namespace that may read, change and delete the instance", "会指定哪个 Kubernetes 命名空间可以读取、修改和删除该实例",
        needs [DescribeEtcdCredentials], blocked by [DeleteEtcdInstance, DescribeEtcdKeys, RestoreEtcdSnapshot];
    SHARES_DATA: "lets another account restore the instance's data", "会允许其他账号恢复该实例的数据",
        blocked by [DescribeEtcdCredentials, DescribeEtcdKeys, RestoreEtcdSnapshot];
    GIVES_DATA_ACCESS: "gives access to the instance's data", "可用于访问该实例的数据",
        blocked by [DescribeEtcdCredentials];
    OPENS_KEYS: "allows access to the keys of an attached cluster", "会允许访问接入集群中的键",
        needs [ModifyEtcdKeyAccess], blocked by [DescribeEtcdCredentials];
    LISTS_KEYS: "lists etcd keys", "会列出 etcd 中的键",
        blocked by [DescribeEtcdKeys];
    READS_KEY_NAMES: "shows the names of etcd keys", "会显示 etcd 中的键名",
        needs [DescribeEtcdKeys], blocked by [DescribeEtcdCredentials];
    SETS_KEYS: "writes etcd keys", "会写入 etcd 中的键",
        blocked by [SetEtcdKey];
    WRITES_KEYS: "writes and deletes etcd keys", "会写入和删除 etcd 中的键",
        needs [SetEtcdKey, DeleteEtcdKey];
    SETS_GRAFANA_PASSWORD: "chooses the password of a new Grafana", "会设置新 Grafana 的密码",
        needs [DescribeEtcdPrometheusAccess];
    EXPOSES_METRICS: "makes the instance's metrics readable through a Prometheus", "可用于通过 Prometheus 读取该实例的指标",
        blocked by [DescribeEtcdMetrics];
    SETS_USER_AND_ROLE: "creates or changes an etcd user and its role", "会创建或修改 etcd 用户及其角色",
        needs [SetEtcdUser, SetEtcdRole];
    ISSUES_CERTIFICATE: "issues a client certificate", "会签发客户端证书",
        needs [IssueEtcdCertificate];
    REVOKES_CERTIFICATES: "revokes the user's client certificates", "会吊销该用户的客户端证书",
        blocked by [RevokeEtcdCertificate];
    ENABLES_AUTH: "turns on etcd authentication", "会开启 etcd 认证",
        needs [ModifyEtcdAttribute];
    CREATES_KEY_PAIR: "creates a key pair", "会创建密钥对",
        blocked by [CreateAccessKey];

    // Deletion
    SHORTENS_RETENTION: "makes the policy keep fewer backups, or keep them for a shorter time", "会减少该策略保留的备份数量或缩短保留时间",
        needs [DeleteEtcdSnapshot];
    SHORTENS_ARCHIVE: "makes the WAL archive keep fewer days or less data", "会减少 WAL 归档保留的天数或数据量",
        needs [DeleteEtcdSnapshot];
    DELETES_ARCHIVE: "deletes the backups in the WAL archive", "会删除 WAL 归档中的备份",
        blocked by [DeleteEtcdSnapshot];
    ADOPTS_BACKUPS: "applies retention to the backups of a deleted policy with the same name", "会按新的保留规则清理同名的已删除策略留下的备份",
        needs [DeleteEtcdSnapshot];
    SCHEDULES_BACKUP_DELETION: "marks the backups to be deleted with the instance", "会使备份随实例一起删除",
        needs [DeleteEtcdSnapshot];
    DELETES_BACKUPS: "deletes the instance's backups (EnableDeleteCos is on)", "会删除该实例的备份（EnableDeleteCos 已开启）",
        blocked by [DeleteEtcdSnapshot];
    DELETES_ALL_BACKUPS: "deletes the snapshots and the WAL archive", "会删除快照和 WAL 归档",
        blocked by [DeleteEtcdSnapshot, DeleteEtcdArchive];
    OVERRIDES_PROTECTION: "deletes an instance that is protected from deletion", "会删除已开启删除保护的实例",
        needs [DisableEtcdInstanceDeletionProtection];
    SCHEDULES_EXPIRY: "makes the instance expire on a server that deletes expired instances", "会使实例到期，而此服务器会删除到期的实例",
        needs [DeleteEtcdInstance];
    SHORTENS_HISTORY: "makes automatic compaction keep less history", "会减少自动压缩保留的历史版本",
        blocked by [CompactEtcdHistory];
    DELETES_KEYS: "deletes etcd keys", "会删除 etcd 中的键",
        blocked by [DeleteEtcdKey];

    // Other changes
    CREATES_INSTANCE: "creates an instance", "会创建实例",
        needs [CreateEtcdInstance];
    TAKES_SNAPSHOT: "takes a snapshot", "会创建快照",
        needs [CreateEtcdSnapshot];
    OPENS_PUBLIC_ADDRESS: "opens the public address to more networks", "会向更多网段开放公网地址",
        needs [EnableEtcdInternet];
    STARTS_ARCHIVE: "turns on the WAL archive", "会开启 WAL 归档",
        blocked by [EnableEtcdArchive];
    OMITS_ARCHIVE: "leaves the WAL archive off, whatever the server's default is", "会忽略服务器的默认设置，不开启 WAL 归档",
        blocked by [DisableEtcdArchive];
    RESIZES: "changes the number of members", "会改变成员数量",
        blocked by [ResizeEtcdInstance];
    ENABLES_UPGRADES: "turns on automatic upgrades", "会开启自动升级",
        blocked by [UpgradeEtcdInstance];
    ENABLES_DEFRAGMENTATION: "turns on automatic defragmentation", "会开启自动碎片整理",
        blocked by [DefragmentEtcdMembers, MoveEtcdLeader];
    CHANGES_VERSION: "changes the etcd version", "会改变 etcd 版本",
        blocked by [UpgradeEtcdInstance];
    CREATES_PROMETHEUS: "creates a Prometheus instance", "会创建 Prometheus 实例",
        blocked by [DescribeEtcdPrometheus];
    USES_PROMETHEUS: "uses an existing Prometheus instance", "会使用已有的 Prometheus 实例",
        blocked by [DescribeEtcdPrometheus];
}
