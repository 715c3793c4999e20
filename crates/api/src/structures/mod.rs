//! The structures of the API, each declared once: the 19 published ones, cetcd's extensions, and those of CAM in
//! `identity`.

mod archive;
mod backup;
mod billing;
mod busy;
mod ca;
mod clients;
mod etcd_users;
mod health;
mod history;
mod identity;
mod import;
mod inspect;
mod instance;
mod keyspace;
mod migration;
mod next_step;
mod prometheus;
mod query;
mod recovery;
mod release;
mod settings;
mod slow;
mod snapshot;
mod task;
mod text_span;
mod undo;

pub use archive::EtcdArchiveSpan;
pub use backup::{
    EtcdBackup, EtcdBackupPolicy, EtcdDeletedInstance, EtcdPointInTime, EtcdRestoreTarget, EtcdRestoreTransfer,
};
pub use billing::{ChargePrepaidConfig, EtcdResources, EtcdUsage, InstanceConfig};
pub use busy::EtcdWriteLoad;
pub use ca::{EtcdCa, EtcdCaInput};
pub use clients::EtcdClient;
pub use etcd_users::{EtcdPermission, EtcdPermissionBypass, EtcdRole, EtcdUser};
pub use health::{
    EtcdActivity, EtcdAlarm, EtcdCondition, EtcdEvent, EtcdHealthSummary, EtcdMetricSeries, EtcdOwner, EtcdSharedHost,
    EtcdSilence, EtcdSurvivor,
};
pub use history::{
    EtcdChange, EtcdHistoryCoverage, EtcdKeyChange, EtcdKubernetesObject, EtcdPastRestore, EtcdReadProgress, EtcdValue,
};
pub use identity::{
    AccessKey, AccessKeyDetail, AttachEntityOfPolicy, AttachPolicyInfo, AttachedPolicyOfRole, Credentials,
    GroupIdOfUidInfo, GroupInfo, GroupMemberInfo, PolicyProblem, RemainingAccess, RequiredRotation, RoleInfo,
    SecretIdLastUsed, StrategyInfo, SubAccountInfo, WebIdentityRole,
};
pub use import::{EtcdImport, EtcdImportWarning};
pub use inspect::{
    EtcdAuditDropped, EtcdAuditRecord, EtcdImportedKeys, EtcdKey, EtcdKeyBasis, EtcdKeyDeletion, EtcdKeyRange,
    EtcdKeyWrite, EtcdLease, EtcdMemberState, EtcdTaskStep,
};
pub use instance::{Etcd, EtcdCertificate, EtcdCredential, EtcdMember, RPCMethod};
pub use keyspace::{EtcdKeyDifference, EtcdKeyspace, EtcdSpace, EtcdSpaceGrowth, EtcdSpaceRow, EtcdSpaceTable};
pub use migration::{EtcdMigrationMember, EtcdPeerCredentials};
pub use next_step::{EtcdNextStep, EtcdRestoreStep};
pub use prometheus::{EtcdPrometheus, EtcdPrometheusWatched};
pub use query::{EtcdSubnet, Filter, RegionInstance, VersionInstance};
pub use recovery::{EtcdRecoveryOmission, EtcdRecoveryPoint};
pub use release::EtcdReleaseFile;
pub use settings::{
    EtcdAdvancedSettings, EtcdAutoCompactionSettings, EtcdMonitorSettings, EtcdOption, EtcdSecuritySettings,
    PrometheusCreationParam,
};
pub use slow::{EtcdSlowClient, EtcdSlowGroup};
pub use snapshot::{EtcdBackupSettings, EtcdSnapshot, EtcdSnapshotPolicy};
pub use task::{EtcdTaskInfo, TaskStepInfo};
pub use text_span::EtcdTextSpan;
pub use undo::{EtcdKeyUndo, EtcdUndoCommand, EtcdUndoGroup, EtcdUndoSummary};
