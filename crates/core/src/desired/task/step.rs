//! The steps of tasks: milestones that are passed in order.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::report::reason::Reason;

/// Milestones of tasks, by the API's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepName {
    /// Addresses are reserved and certificates issued.
    PrepareEnv,
    /// The version's binaries are on the machine.
    InstallSuit,
    /// Every member serves, and so does the endpoint.
    CreateEtcd,
    /// A member serves again, and no recovery goes on.
    RecoverEtcd,
    /// Every member's metrics are read.
    InstallMonitor,
    /// `default-backup-policy` exists.
    CreateBackupPolicy,
    /// The members are those that are wanted.
    ResizeEtcd,
    /// The snapshot is there: the one that was asked for, or the one from before an upgrade.
    BackupEtcd,
    /// What a restore replaces is backed up, as far as there is anything that can be.
    BackupReplaced,
    /// A majority of the members has its data from the snapshot.
    RestoreEtcd,
    /// A majority of the members serves the snapshot's data.
    CheckEtcd,
    /// Clients are let in.
    OpenEndpoint,
    /// Every member runs the wanted version.
    UpgradeEtcd,
    /// Every member runs with what is wanted, where it is wanted.
    UpdateEtcd,
    /// etcd's authentication is on or off, and root has the password, as is wanted.
    UpdateAuth,
    /// Every member trusts the CA that is to come.
    TrustAuthority,
    /// The new credentials are good everywhere.
    IssueCredentials,
    /// The endpoint has a public address.
    ReserveAddress,
    /// Members show certificates that are for the addresses that there are.
    UpdateCertificates,
    /// The endpoint accepts connections at the public address.
    OpenInternet,
    /// It does not any more.
    CloseInternet,
    /// No process of the instance runs.
    StopEtcd,
    /// Nothing of the members is left on disk.
    RemoveData,
    /// Addresses, certificates and records are gone.
    CleanEnv,
}

impl StepName {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PrepareEnv => "prepare_env",
            Self::InstallSuit => "install_suit",
            Self::CreateEtcd => "create_etcd",
            Self::RecoverEtcd => "recover_etcd",
            Self::InstallMonitor => "install_monitor",
            Self::CreateBackupPolicy => "create_backup_policy",
            Self::ResizeEtcd => "resize_etcd",
            Self::BackupEtcd => "backup_etcd",
            Self::BackupReplaced => "backup_replaced",
            Self::RestoreEtcd => "restore_etcd",
            Self::CheckEtcd => "check_etcd",
            Self::OpenEndpoint => "open_endpoint",
            Self::UpgradeEtcd => "upgrade_etcd",
            Self::UpdateEtcd => "update_etcd",
            Self::UpdateAuth => "update_auth",
            Self::TrustAuthority => "trust_authority",
            Self::IssueCredentials => "issue_credentials",
            Self::ReserveAddress => "reserve_address",
            Self::UpdateCertificates => "update_certificates",
            Self::OpenInternet => "open_internet",
            Self::CloseInternet => "close_internet",
            Self::StopEtcd => "stop_etcd",
            Self::RemoveData => "remove_data",
            Self::CleanEnv => "clean_env",
        }
    }
}

/// One milestone and when it was passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Which.
    pub name: StepName,
    /// How far.
    pub state: StepState,
    /// When it began.
    pub started_at: Option<Timestamp>,
    /// When it ended.
    pub ended_at: Option<Timestamp>,
    /// What went wrong in the last try; empty otherwise. A step is tried again until it succeeds.
    #[serde(flatten, with = "stored_failure")]
    pub failure: Reason,
}

/// A failure as records have it: an earlier release knows its text alone.
mod stored_failure {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::report::reason::{Known, Reason};

    #[derive(Serialize, Deserialize)]
    struct Stored {
        failed_message: String,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        failed_because: Vec<Known>,
    }

    pub fn serialize<S: Serializer>(failure: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
        let (failed_message, failed_because) = failure.clone().into_stored();
        Stored { failed_message, failed_because }.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Reason, D::Error> {
        let stored = Stored::deserialize(deserializer)?;
        Ok(Reason::from_stored(&stored.failed_message, stored.failed_because))
    }
}

/// State of a milestone, by the API's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepState {
    /// Not begun.
    Pending,
    /// Under way.
    Running,
    /// Passed.
    Success,
    /// The last try failed; the next follows.
    Failed,
}

impl StepState {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Success => "success",
            Self::Failed => "failed",
        }
    }
}
