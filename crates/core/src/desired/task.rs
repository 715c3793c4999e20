//! Tasks, which show the progress of a change in the API.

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

/// A requested change and its progress. It finishes when the instance has converged on `generation`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// A UUID.
    pub id: String,
    /// The kind of change.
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
    /// Whether it is running, done or failed.
    pub state: TaskState,
    /// Its steps, in order.
    pub steps: Vec<Step>,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When it last changed.
    pub updated_at: Timestamp,
    /// The desired state from before it, while the change can be reverted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Box<Spec>>,
    /// The maintenance operation, if it is one. This is not a kind of its own, so that an earlier release can read the
    /// task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationKind>,
}

/// The kinds of task, named as in the API.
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
    /// ModifyEtcdAttribute, for changes that are not immediate.
    ModifyAttribute,
    /// RecoverEtcdInstance.
    RecoverInstance,
    /// RestoreEtcdSnapshot, in place or into a new instance.
    RestoreRemoteSnapshot,
    /// CreateEtcdSnapshot. It does not change the instance, so it blocks no other task.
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

    /// Whether the task changes its instance. Only one such task runs at a time, and it finishes when the instance has
    /// converged. Other tasks run in parallel, and are finished by their own workers.
    pub fn changes_instance(self) -> bool {
        self != Self::CreateSnapshot
    }

    /// The kind of the task that reverts one of this kind. `open` is whether the instance then has a public address.
    #[must_use]
    pub fn reverting_kind(self, open: bool) -> Self {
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

    /// Whether the change can be reverted. New data and a new CA cannot.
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

/// The state of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TaskState {
    /// Running.
    Process,
    /// Finished successfully.
    Done,
    /// Stopped before completion, for example a creation that a deletion interrupted.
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
    /// Creates a task whose first step is running.
    pub fn start(id: String, kind: TaskKind, instance: &crate::Instance, now: Timestamp) -> Self {
        let operation =
            instance.spec.cluster.operation.as_ref().filter(|operation| operation.generation == instance.generation);
        let operation = operation.filter(|_| kind.changes_instance()).map(|operation| operation.kind);
        let skips_backup = instance.spec.cluster.hibernate.is_some_and(|request| request.skip_backup);
        let steps: &[StepName] = match kind {
            _ if operation.is_some() => &[StepName::UpdateEtcd],
            // Detaching stops no member and removes no data.
            TaskKind::DeleteInstance if !instance.spec.hosting.is_hosted() => &[StepName::CleanEnv],
            TaskKind::DeleteInstance if instance.spec.requests.deletion.is_some() => {
                &[StepName::BackupEtcd, StepName::StopEtcd, StepName::RemoveData, StepName::CleanEnv]
            }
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

    /// Records the previous desired state, if this kind of task can be reverted.
    #[must_use]
    pub fn with_previous_spec(self, before: &Spec) -> Self {
        let before = self.kind.can_be_reverted().then(|| Box::new(before.clone()));
        Self { before, ..self }
    }

    /// Its type in the API.
    pub fn type_name(&self) -> &'static str {
        self.operation.map_or(self.kind.as_str(), OperationKind::as_str)
    }

    /// Whether it is still running.
    pub fn is_open(&self) -> bool {
        self.state == TaskState::Process
    }

    /// Whether the last attempt at its current step failed.
    pub fn is_failing(&self) -> bool {
        self.steps.iter().any(|step| step.state == StepState::Failed)
    }

    /// Marks the first `passed` steps as done and the next one as running. Steps never go back. Returns whether
    /// anything changed.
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

    /// Records the failure of the current step, or clears it if the reason is empty. Returns whether anything changed.
    pub fn set_step_failure(&mut self, failure: impl Into<Reason>, now: Timestamp) -> bool {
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

    /// Fails the task, and records the reason in its current step.
    pub fn fail(&mut self, failure: impl Into<Reason>, now: Timestamp) {
        self.set_step_failure(failure, now);
        self.state = TaskState::Failed;
        self.before = None;
        self.updated_at = now;
    }
}
