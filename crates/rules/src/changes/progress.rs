//! Derives the progress of tasks, and the phases of instances and members, from an observation.

#[cfg(test)]
mod tests;

use cetcd_core::{
    Instance, Status, Task,
    desired::task::{StepName, TaskKind},
    observed::{Health, Observed, ObservedMember, Process},
    recorded::{
        hibernation::is_hibernated,
        status::{MemberPhase, Phase},
    },
    report::condition::{Condition, ConditionKind, Trait},
    security::certificates::{CertificateFileState, RotationStage},
};
use jiff::{SignedDuration, Timestamp};

use crate::{
    cluster::{inputs::serves, planned::PlannedOutages, slots::assign_slots},
    plan::{has_all_addresses, is_auth_converged, restore},
};

/// Like [`finished_step_count`], for a task that may have other steps than its kind: a deletion may begin with a backup.
pub fn finished_task_steps(task: &Task, instance: &Instance, status: &Status, observed: &Observed) -> usize {
    if task.kind != TaskKind::DeleteInstance {
        return finished_step_count(task.kind, instance, status, observed);
    }
    task.steps.iter().take_while(|step| is_step_finished(step.name, instance, status, observed)).count()
}

/// The number of leading steps of a task that have finished.
pub fn finished_step_count(kind: TaskKind, instance: &Instance, status: &Status, observed: &Observed) -> usize {
    // Stopped members load their certificates when they wake, so the task only waits for the planner to converge.
    if kind == TaskKind::RotateCredentials && status.is_asleep() {
        return kind.steps().len();
    }
    kind.steps().iter().take_while(|step| is_step_finished(**step, instance, status, observed)).count()
}

fn is_step_finished(step: StepName, instance: &Instance, status: &Status, observed: &Observed) -> bool {
    let all_members = |wanted: &dyn Fn(&ObservedMember) -> bool| observed.members.iter().all(wanted);
    let version = &instance.spec.cluster.version;
    match step {
        StepName::PrepareEnv => has_all_addresses(instance, status) && observed.credentials,
        StepName::InstallSuit => observed.installed,
        StepName::CreateEtcd => is_serving(status, observed),
        StepName::RecoverEtcd => {
            status.quorum.recovery().is_none()
                && observed.members.iter().any(|m| status.cluster_id.is_some_and(|id| serves(m, id)))
        }
        StepName::InstallMonitor => observed.monitored,
        StepName::CreateBackupPolicy => observed.backup_policy,
        StepName::BackupEtcd if instance.spec.requests.is_being_deleted() => instance.spec.requests.deleting,
        StepName::BackupEtcd if instance.spec.cluster.hibernate.is_some() => status.is_dormant(),
        StepName::BackupEtcd => {
            status.has_upgrade_snapshot(&instance.spec)
                || status.members.iter().all(|member| member.run.version == *version)
        }
        StepName::BackupReplaced => {
            is_restore_finished(instance, status) || restore::is_backup_settled(instance, status)
        }
        StepName::RestoreEtcd => {
            is_restore_finished(instance, status) || restore::majority_has_restored_data(instance, status, observed)
        }
        StepName::CheckEtcd => is_restore_finished(instance, status),
        StepName::TrustAuthority => {
            status.rotation.begun >= instance.spec.requests.credentials.rotations
                && !status.any_member_trusts_outdated_cas()
        }
        StepName::IssueCredentials => observed.issued.handover != RotationStage::Introduced,
        // The last step of its task. It finishes when the planner has nothing left to do.
        StepName::ResizeEtcd | StepName::UpgradeEtcd | StepName::OpenEndpoint | StepName::OpenInternet => true,
        StepName::ReserveAddress => status.public.is_some(),
        StepName::CloseInternet => observed.endpoint.public.is_none() && status.public.is_none(),
        StepName::UpdateCertificates => {
            observed.issued.leaves.iter().all(|leaf| leaf.named)
                && all_members(&|m| m.presents == CertificateFileState::Same)
        }
        StepName::UpdateEtcd => {
            let slots = assign_slots(instance, status);
            let wanted = status.run_config(&instance.spec);
            let updated = status.members.iter().all(|record| record.run == wanted);
            let shown = observed.members.iter().all(|member| member.presents == CertificateFileState::Same);
            updated && shown && slots.missing.is_empty() && slots.surplus.is_empty() && is_serving(status, observed)
        }
        StepName::UpdateAuth => is_auth_converged(instance, status, observed),
        StepName::StopEtcd if status.is_asleep() => true,
        StepName::StopEtcd => !observed.endpoint.routed && all_members(&|m| !m.process.may_run()),
        StepName::RemoveData => all_members(&|m| !m.footprint && m.process == Process::Absent),
        // Passed by Action::Forget itself, in the transaction that deletes the records.
        StepName::CleanEnv => false,
    }
}

/// Whether the last requested restore has finished.
fn is_restore_finished(instance: &Instance, status: &Status) -> bool {
    status.pending_restore(instance).is_none()
}

/// Whether every recorded member has its data and serves as a voter of the recorded cluster, and the endpoint accepts
/// connections.
pub fn is_serving(status: &Status, observed: &Observed) -> bool {
    let Some(cluster_id) = status.cluster_id else { return false };
    !status.members.is_empty()
        && status
            .members
            .iter()
            .all(|r| observed.member(r.ordinal).is_some_and(|m| m.data.is_presumed_present() && serves(m, cluster_id)))
        && observed.endpoint.serving
}

/// The longest that a step of a change, such as a leadership transfer, keeps clients waiting.
const MAX_PLANNED_INTERRUPTION: SignedDuration = SignedDuration::from_secs(10);

/// The instance's phase, which is the same wherever it is shown.
///
/// `changing` is the kind of the task that changes the instance. The phase shows the change from the response to its
/// request until the task finishes, so a client that waits for `running` never sees the status from before the change.
///
/// An instance whose clients cannot read and write is never shown as healthy, whatever task is open. An instance that
/// is being created, restored or deleted is not expected to serve. An instance in a
/// [planned stop](cetcd_core::recorded::planned_stop) is `updating`.
pub fn phase(instance: &Instance, status: Option<&Status>, changing: Option<TaskKind>, now: Timestamp) -> Phase {
    let phase = match (changing, status) {
        _ if instance.spec.requests.is_being_deleted() => Phase::Deleting,
        (Some(TaskKind::DeleteInstance), _) => Phase::Deleting,
        (Some(TaskKind::CreateInstance), _) | (None | Some(TaskKind::CreateSnapshot), None) => Phase::Creating,
        (Some(TaskKind::ResizeInstance), _) => Phase::Resizing,
        (Some(TaskKind::UpgradeInstance), _) => Phase::Upgrading,
        (
            Some(
                TaskKind::ModifyConfiguration
                | TaskKind::ModifyAttribute
                | TaskKind::DowngradeInstance
                | TaskKind::RotateCredentials
                | TaskKind::ReleaseInstance
                | TaskKind::EnableInternet
                | TaskKind::DisableInternet
                | TaskKind::HibernateInstance
                | TaskKind::WakeInstance
                | TaskKind::StartMigration
                | TaskKind::FinishMigration
                | TaskKind::AbortMigration,
            ),
            _,
        ) => Phase::Updating,
        (Some(TaskKind::RecoverInstance), _) => Phase::Abnormal,
        (Some(TaskKind::RestoreRemoteSnapshot), _) => Phase::Restoring,
        // A snapshot changes nothing.
        (None | Some(TaskKind::CreateSnapshot), Some(status)) => phase_without_task(instance, status, now),
    };
    let is_isolated = status.is_some_and(|status| status.isolated_since.is_some());
    let allowed = match phase {
        Phase::Running | Phase::Abnormal | Phase::Updating if is_isolated => return Phase::Isolated,
        Phase::Running => SignedDuration::ZERO,
        Phase::Updating | Phase::Resizing | Phase::Upgrading => MAX_PLANNED_INTERRUPTION,
        _ => return phase,
    };
    let is_planned = |kind| status.is_some_and(|status| status.fails_due_to_planned_stop(kind, now));
    let lacks =
        |condition: &&Condition| !condition.holds && condition.kind.has(Trait::Vital) && !is_planned(condition.kind);
    let since = status.iter().flat_map(|status| &status.conditions).filter(lacks).map(|c| c.since).min();
    if since.is_some_and(|since| now.duration_since(since) >= allowed) { Phase::Abnormal } else { phase }
}

/// The instance's phase if no task is changing it.
fn phase_without_task(instance: &Instance, status: &Status, now: Timestamp) -> Phase {
    let holds = |kind| status.conditions.iter().any(|condition| condition.kind == kind && condition.holds);
    let will_hold = |kind| holds(kind) || status.fails_due_to_planned_stop(kind, now);
    let is_hosted = instance.spec.hosting.is_hosted();
    let reachable = if is_hosted { ConditionKind::EndpointServing } else { ConditionKind::ClusterAccessible };
    let is_losing_volumes = status.conditions.iter().any(|one| !one.holds && one.kind.has(Trait::LosesVolumes));
    if status.current_halt(instance).is_some() || is_losing_volumes || status.has_lost_history() {
        Phase::Abnormal
    } else if is_hibernated(instance, status) {
        Phase::Hibernated
    } else if !is_restore_finished(instance, status) {
        Phase::Restoring
    } else if status.observed_generation == 0 {
        Phase::Creating
    } else if status.quorum.recovery().is_some() {
        Phase::Abnormal
    } else if status.observed_generation < instance.generation || status.rotation.settled != status.rotation.trust {
        // The overlap of two CAs ends without a task, and that restarts members.
        Phase::Updating
    } else if instance.spec.requests.migration.is_some() && holds(ConditionKind::MembersHealthy) {
        Phase::Updating
    } else if holds(ConditionKind::MembersHealthy) && holds(reachable) {
        Phase::Running
    } else if will_hold(ConditionKind::MembersHealthy) && will_hold(reachable) {
        Phase::Updating
    } else {
        Phase::Abnormal
    }
}

/// A member's phase, as the status shows it.
pub fn member_phase(member: &ObservedMember) -> MemberPhase {
    match (&member.process, &member.health) {
        (Process::Absent, _) => MemberPhase::Pending,
        (Process::Exited { .. }, _) => MemberPhase::Stopped,
        (_, Health::Serving(serving)) if serving.learner => MemberPhase::Learner,
        (_, Health::RefusesLogin { learner: true }) => MemberPhase::Learner,
        (_, Health::Serving(_) | Health::RefusesLogin { .. }) => MemberPhase::Running,
        (_, Health::NotServing(_) | Health::NotAsked) => MemberPhase::Unhealthy,
    }
}
