//! Tasks: what the API shows of a change that takes time.

mod step;
mod stored_kind;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::step::{Step, StepName, StepState};
use crate::{
    InstanceId,
    desired::{instance::Spec, operation::OperationKind},
    report::reason::Reason,
};

/// A change that was asked for, and how far it is. It ends when the instance has converged on `generation`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// A UUID.
    pub id: String,
    /// What was asked for.
    #[serde(flatten, with = "stored_kind")]
    pub kind: TaskKind,
    /// The instance it is about.
    pub instance: InstanceId,
    /// Owner of the instance.
    pub account: String,
    /// Region of the instance.
    pub region: String,
    /// The generation of the instance that the task brings about.
    pub generation: u64,
    /// Whether it goes on.
    pub state: TaskState,
    /// Its milestones, in order.
    pub steps: Vec<Step>,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When it last changed.
    pub updated_at: Timestamp,
    /// The desired state from before it, while the change can be reverted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Box<Spec>>,
    /// The operation that it is, where it is one. That is no kind of its own, so that an earlier release can read the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationKind>,
}

/// Kinds of task, by the API's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskKind {
    /// CreateEtcdInstance.
    CreateInstance,
    /// DeleteEtcdInstance.
    DeleteInstance,
    /// ReleaseEtcdInstance.
    ReleaseInstance,
    /// ResizeEtcdInstance.
    ResizeInstance,
    /// UpgradeEtcdInstance.
    UpgradeInstance,
    /// DowngradeEtcdInstance.
    DowngradeInstance,
    /// ModifyEtcdConfiguration.
    ModifyConfiguration,
    /// ModifyEtcdAttribute, as far as it takes time.
    ModifyAttribute,
    /// RecoverEtcdInstance.
    RecoverInstance,
    /// RestoreEtcdSnapshot, in place or into a new instance.
    RestoreRemoteSnapshot,
    /// CreateEtcdSnapshot. It changes nothing of the instance, so it keeps no change from being made.
    CreateSnapshot,
    /// RotateEtcdCredentials.
    RotateCredentials,
    /// EnableEtcdInternet.
    EnableInternet,
    /// DisableEtcdInternet.
    DisableInternet,
    /// HibernateEtcdInstance.
    HibernateInstance,
    /// WakeEtcdInstance.
    WakeInstance,
    /// StartEtcdMigration.
    StartMigration,
    /// FinishEtcdMigration.
    FinishMigration,
    /// AbortEtcdMigration.
    AbortMigration,
}

impl TaskKind {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::CreateInstance => "create_instance",
            Self::DeleteInstance => "delete_instance",
            Self::ReleaseInstance => "release_instance",
            Self::ResizeInstance => "resize_instance",
            Self::UpgradeInstance => "upgrade_instance",
            Self::DowngradeInstance => "downgrade_instance",
            Self::ModifyConfiguration => "modify_configuration",
            Self::ModifyAttribute => "modify_attribute",
            Self::RecoverInstance => "recover_instance",
            Self::RestoreRemoteSnapshot => "restore_remote_snapshot",
            Self::CreateSnapshot => "create_snapshot",
            Self::RotateCredentials => "rotate_credentials",
            Self::EnableInternet => "enable_internet",
            Self::DisableInternet => "disable_internet",
            Self::HibernateInstance => "hibernate_instance",
            Self::WakeInstance => "wake_instance",
            Self::StartMigration => "start_migration",
            Self::FinishMigration => "finish_migration",
            Self::AbortMigration => "abort_migration",
        }
    }

    /// Whether it changes its instance: one such task at a time, which ends when the instance has converged. The
    /// others go on beside, and what does them ends them.
    pub fn changes_instance(self) -> bool {
        self != Self::CreateSnapshot
    }

    /// The kind of the change that leads back from one of this kind, to an instance that is then `open` to the public or not.
    #[must_use]
    pub fn way_back(self, open: bool) -> Self {
        match self {
            Self::EnableInternet | Self::DisableInternet if open => Self::EnableInternet,
            Self::EnableInternet | Self::DisableInternet => Self::DisableInternet,
            // A finished task of the restore's own kind would claim that data was restored. The same holds for a downgrade.
            Self::RestoreRemoteSnapshot | Self::DowngradeInstance => Self::ModifyConfiguration,
            Self::HibernateInstance => Self::WakeInstance,
            Self::WakeInstance => Self::HibernateInstance,
            _ => self,
        }
    }

    /// Whether the instance can go back to what it was before. Nothing leads back from new data or another CA.
    pub fn can_be_reverted(self) -> bool {
        match self {
            Self::ResizeInstance
            | Self::UpgradeInstance
            | Self::DowngradeInstance
            | Self::ModifyConfiguration
            | Self::ModifyAttribute
            | Self::EnableInternet
            | Self::DisableInternet
            | Self::HibernateInstance
            | Self::WakeInstance => true,
            Self::CreateInstance
            | Self::DeleteInstance
            | Self::ReleaseInstance
            | Self::RecoverInstance
            | Self::RestoreRemoteSnapshot
            | Self::CreateSnapshot
            | Self::RotateCredentials
            | Self::StartMigration
            | Self::FinishMigration
            | Self::AbortMigration => false,
        }
    }

    /// The steps of a task of this kind, in order.
    pub fn steps(self) -> &'static [StepName] {
        match self {
            Self::CreateInstance => &[
                StepName::PrepareEnv,
                StepName::InstallSuit,
                StepName::CreateEtcd,
                StepName::InstallMonitor,
                StepName::CreateBackupPolicy,
            ],
            Self::ResizeInstance => &[StepName::PrepareEnv, StepName::ResizeEtcd],
            Self::UpgradeInstance => &[StepName::InstallSuit, StepName::BackupEtcd, StepName::UpgradeEtcd],
            Self::DowngradeInstance => &[StepName::InstallSuit, StepName::BackupEtcd, StepName::UpdateEtcd],
            Self::ModifyConfiguration => &[StepName::PrepareEnv, StepName::UpdateEtcd, StepName::InstallMonitor],
            Self::ModifyAttribute => &[StepName::PrepareEnv, StepName::UpdateEtcd, StepName::UpdateAuth],
            Self::RecoverInstance => &[StepName::RecoverEtcd, StepName::ResizeEtcd],
            Self::RotateCredentials => &[StepName::TrustAuthority, StepName::IssueCredentials, StepName::UpdateEtcd],
            Self::DeleteInstance => &[StepName::StopEtcd, StepName::RemoveData, StepName::CleanEnv],
            Self::ReleaseInstance => &[StepName::CleanEnv],
            Self::RestoreRemoteSnapshot => &[
                StepName::PrepareEnv,
                StepName::InstallSuit,
                StepName::BackupReplaced,
                StepName::RestoreEtcd,
                StepName::CheckEtcd,
                StepName::OpenEndpoint,
            ],
            Self::CreateSnapshot => &[StepName::BackupEtcd],
            Self::EnableInternet => &[StepName::ReserveAddress, StepName::UpdateCertificates, StepName::OpenInternet],
            Self::DisableInternet => &[StepName::CloseInternet, StepName::UpdateCertificates],
            Self::HibernateInstance => &[StepName::BackupEtcd, StepName::StopEtcd],
            Self::WakeInstance => &[StepName::CreateEtcd, StepName::OpenEndpoint],
            Self::StartMigration => &[StepName::PrepareEnv, StepName::InstallSuit, StepName::ResizeEtcd],
            Self::FinishMigration | Self::AbortMigration => &[StepName::ResizeEtcd],
        }
    }
}

/// Whether a task goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TaskState {
    /// Goes on.
    Process,
    /// Ended well.
    Done,
    /// Ended without reaching its end, for example a creation overtaken by a deletion.
    Failed,
}

impl TaskState {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }
}

impl Task {
    /// A task that has just been accepted; its first step runs.
    pub fn accepted(id: String, kind: TaskKind, instance: &crate::Instance, now: Timestamp) -> Self {
        let operation =
            instance.spec.cluster.operation.as_ref().filter(|operation| operation.generation == instance.generation);
        let operation = operation.filter(|_| kind.changes_instance()).map(|operation| operation.kind);
        let skips_backup = instance.spec.cluster.hibernate.is_some_and(|request| request.skip_backup);
        let steps: &[StepName] = match kind {
            _ if operation.is_some() => &[StepName::UpdateEtcd],
            // Detaching stops no member and removes no data.
            TaskKind::DeleteInstance if !instance.spec.hosting.is_hosted() => &[StepName::CleanEnv],
            TaskKind::HibernateInstance if skips_backup => &[StepName::StopEtcd],
            _ => kind.steps(),
        };
        let steps = steps
            .iter()
            .map(|name| Step {
                name: *name,
                state: StepState::Pending,
                started_at: None,
                ended_at: None,
                failure: Reason::default(),
            })
            .collect();
        let mut task = Self {
            id,
            kind,
            instance: instance.id.clone(),
            account: instance.account.clone(),
            region: instance.region.clone(),
            generation: instance.generation,
            state: TaskState::Process,
            steps,
            created_at: now,
            updated_at: now,
            before: None,
            operation,
        };
        task.advance(0, now);
        task
    }

    /// The same, with the desired state from before it, where its kind can be reverted.
    #[must_use]
    pub fn after(self, before: &Spec) -> Self {
        let before = self.kind.can_be_reverted().then(|| Box::new(before.clone()));
        Self { before, ..self }
    }

    /// Its type in the API.
    pub fn type_name(&self) -> &'static str {
        self.operation.map_or(self.kind.as_str(), OperationKind::as_str)
    }

    /// Whether it goes on.
    pub fn is_open(&self) -> bool {
        self.state == TaskState::Process
    }

    /// Whether the last attempt at its current step failed.
    pub fn is_failing(&self) -> bool {
        self.steps.iter().any(|step| step.state == StepState::Failed)
    }

    /// Records that the first `passed` steps are passed and the next one runs; a step never goes back.
    /// Answers whether anything changed.
    pub fn advance(&mut self, passed: usize, now: Timestamp) -> bool {
        let mut changed = false;
        for (index, step) in self.steps.iter_mut().enumerate() {
            if index < passed && step.state != StepState::Success {
                step.state = StepState::Success;
                step.started_at.get_or_insert(now);
                step.ended_at = Some(now);
                step.failure = Reason::default();
                changed = true;
            } else if index == passed && step.state == StepState::Pending {
                step.state = StepState::Running;
                step.started_at = Some(now);
                changed = true;
            }
        }
        if passed >= self.steps.len() && self.state == TaskState::Process {
            self.state = TaskState::Done;
            self.before = None;
            changed = true;
        }
        if changed {
            self.updated_at = now;
        }
        changed
    }

    /// Records what went wrong in the step that runs, or that it goes well again (an empty reason).
    /// Answers whether anything changed.
    pub fn report(&mut self, failure: impl Into<Reason>, now: Timestamp) -> bool {
        let failure = failure.into();
        let open = |step: &&mut Step| matches!(step.state, StepState::Running | StepState::Failed);
        let Some(step) = self.steps.iter_mut().find(open) else { return false };
        let state = if failure.is_empty() { StepState::Running } else { StepState::Failed };
        if step.state == state && step.failure == failure {
            return false;
        }
        step.state = state;
        step.failure = failure;
        self.updated_at = now;
        true
    }

    /// Ends the task without success, with the reason in the step that was under way.
    pub fn fail(&mut self, failure: impl Into<Reason>, now: Timestamp) {
        self.report(failure, now);
        self.state = TaskState::Failed;
        self.before = None;
        self.updated_at = now;
    }
}
