//! The structures of the API, each declared once: the document's 19, and ours in `health`, `backup`, `etcd_users`, `inspect`,
//! `prometheus` and `query`; those of CAM in `identity`.

mod backup;
mod billing;
mod ca;
mod etcd_users;
mod health;
mod identity;
mod import;
mod inspect;
mod instance;
mod keyspace;
mod migration;
mod prometheus;
mod query;
mod release;
mod settings;
mod snapshot;
mod task;

pub use backup::{EtcdBackup, EtcdBackupPolicy, EtcdDeletedInstance, EtcdRestoreTarget, EtcdRestoreTransfer};
pub use billing::{ChargePrepaidConfig, EtcdUsage, InstanceConfig};
pub use ca::{EtcdCa, EtcdCaInput};
pub use etcd_users::{EtcdPermission, EtcdRole, EtcdUser};
pub use health::{
    EtcdActivity, EtcdCondition, EtcdEvent, EtcdHealthSummary, EtcdMetricSeries, EtcdSharedHost, EtcdSilence,
    EtcdSurvivor,
};
pub use identity::{
    AccessKey, AccessKeyDetail, AttachEntityOfPolicy, AttachPolicyInfo, AttachedPolicyOfRole, Credentials,
    GroupIdOfUidInfo, GroupInfo, GroupMemberInfo, PolicyProblem, RemainingAccess, RoleInfo, SecretIdLastUsed,
    StrategyInfo, SubAccountInfo,
};
pub use import::{EtcdImport, EtcdImportWarning};
pub use inspect::{EtcdAuditDropped, EtcdAuditRecord, EtcdKey, EtcdLease, EtcdMemberState, EtcdTaskStep};
pub use instance::{Etcd, EtcdCertificate, EtcdCredential, EtcdMember, RPCMethod};
pub use keyspace::{EtcdKeyspace, EtcdSpace, EtcdSpaceGrowth, EtcdSpaceRow, EtcdSpaceTable};
pub use migration::{EtcdMigrationMember, EtcdPeerCredentials};
pub use prometheus::{EtcdPrometheus, EtcdPrometheusWatched};
pub use query::{EtcdSubnet, Filter, RegionInstance, VersionInstance};
pub use release::EtcdReleaseFile;
pub use settings::{
    EtcdAdvancedSettings, EtcdAutoCompactionSettings, EtcdMonitorSettings, EtcdSecuritySettings,
    PrometheusCreationParam,
};
pub use snapshot::{EtcdBackupSettings, EtcdSnapshot, EtcdSnapshotPolicy};
pub use task::{EtcdTaskInfo, TaskStepInfo};
