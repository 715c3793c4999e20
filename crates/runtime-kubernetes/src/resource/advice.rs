//! Suggests the edit or deletion that unblocks a resource, because its user may have no access to cetcd's API. No I/O.

use cetcd_api::actions::DescribeEtcdRecoveryResponse as Recovery;
use cetcd_core::{
    Instance, Status, Task,
    desired::owner::Field,
    recorded::recovery::QuorumLoss,
    report::{
        condition::ConditionKind,
        suggestion::{RestoreData, RestoreStep, Suggestion},
    },
};
use cetcd_rules::{
    cluster::planned::PlannedOutages,
    diagnosis::{causes::has_stranded_member, next_step::NextStep},
};
use jiff::{SignedDuration, Timestamp};

use super::{Error, Progress, recovery, requests};

/// Annotation: requests a forced recovery if it has the [`recovery_code`].
pub const RECOVER_ANNOTATION: &str = "cetcd.io/recover";

/// The age at which a task counts as stuck. A task that waits for a pod never reports a failure.
const STUCK_TASK_AGE: SignedDuration = SignedDuration::from_secs(60);

pub fn is_stuck(task: &Task, now: Timestamp) -> bool {
    task.is_failing() || now.duration_since(task.created_at).abs() >= STUCK_TASK_AGE
}

/// Identifies the current loss of quorum, so that an annotation that stays in Git does not approve the next recovery.
/// There is a code whenever a recovery is possible, even if it is not the advised step.
///
/// The code changes when a recovery fails, and when it would also have to [accept a loss](needs_accept_loss).
pub fn recovery_code(progress: &Progress) -> Option<String> {
    let status = &progress.status;
    let lost = status.conditions.iter().find(|one| one.kind == ConditionKind::Quorum && !one.holds)?;
    let has_survivor = status.quorum.loss().is_some_and(QuorumLoss::is_recoverable);
    let may_recover = match progress.next_step.as_ref()? {
        NextStep::Recover | NextStep::RecoverBeforeRestore | NextStep::RecoverSalvage => true,
        NextStep::RemoveHostFault(_) => {
            has_survivor || status.database_to_salvage().is_some_and(|database| database.snapshot.is_some())
        }
        NextStep::FindCause
        | NextStep::AdmitPod
        | NextStep::RaiseMemory
        | NextStep::CancelForMemory { .. }
        | NextStep::CheckDisks
        | NextStep::CheckLoad => has_survivor,
        _ => false,
    };

    let since = status.recovery_failure().map_or(lost.since, |failed| failed.at);
    let suffix = if needs_accept_loss(status) { "-accept-loss" } else { "" };
    may_recover.then(|| format!("outage-{}{suffix}", since.as_second()))
}

/// Whether a fault of the host keeps members from starting, so that a recovery is refused without `AcceptLoss`.
pub fn needs_accept_loss(status: &Status) -> bool {
    status.host_faults_in_outage().next().is_some()
}

/// Whether no cluster was ever formed, so that no client can have written to the instance.
pub fn never_started(status: &Status) -> bool {
    status.cluster_id.is_none() && status.observed_generation == 0 && !status.may_have_formed
}

/// Adds the resource's field to a refusal, whose own text names only API parameters and commands.
pub fn add_field_advice(error: Error, field: &str) -> Error {
    if field.is_empty() {
        error
    } else if field == Field::Ca.path() && error.is_denial() {
        error.with_advice(
            "Correct the Secret in `spec.tls.caSecret`. If no client is affected, set `spec.tls.overlapSeconds: 0`.",
        )
    } else if field == Field::Version.path() && suggests_downgrade(&error) {
        error.with_advice(
            "For this resource, also set `spec.downgradeTo` to that version, or undo the change of `spec.version`.",
        )
    } else {
        error.with_advice(format!("Correct `spec.{field}`, or undo its last change."))
    }
}

fn suggests_downgrade(error: &Error) -> bool {
    let Error::Api(refusal) = error else { return false };
    refusal.next_steps(cetcd_api::Language::En).any(|step| step.kind == Suggestion::Downgrade.kind())
}

/// The advice for an instance. Returns `None` if cetcd needs no help, or if only an administrator can give it.
pub fn for_instance(instance: &Instance, progress: &Progress, restorable: &Recovery, now: Timestamp) -> Option<String> {
    if let Some(code) = recovery_code(progress) {
        if needs_accept_loss(&progress.status) {
            return Some(format!(
                "Remove the fault that keeps the members from starting, and they return with their data. Only if it cannot be \
                 removed, add the annotation `{RECOVER_ANNOTATION}: {code}` to force a recovery. Acknowledged writes may be lost."
            ));
        }
        let recover = format!(
            "If the other members cannot come back, add the annotation `{RECOVER_ANNOTATION}: {code}` to restart the cluster from a \
             surviving member. The latest writes may be lost."
        );
        let Some(loss) = progress.status.quorum.loss() else { return Some(recover) };
        if loss.is_permanent() || progress.next_step == Some(NextStep::RecoverSalvage) {
            return Some(recover);
        }
        // The members may only be restarting, or waiting for corrected pods.
        let has_lasted = now.duration_since(loss.since).abs() >= STUCK_TASK_AGE;
        let steps = for_task(instance, progress, now).into_iter().chain(has_lasted.then_some(recover));
        return steps.reduce(|first, second| format!("{first} {second}"));
    }
    let text = match &progress.next_step {
        Some(NextStep::SupplyPassword) => {
            "Set `spec.auth.rootPasswordSecret` to a Secret with root's present password."
        }
        Some(NextStep::Uncordon) => {
            "Do not remove that node, because it may have the only copy of the latest writes. To move the member, cordon the \
             node again once the member runs, set `spec.size` to 3, and then back to 1."
        }
        _ if never_started(&progress.status) => {
            "If the members cannot start, correct `spec.pods` or `spec.storageClass`, or delete this resource and apply a corrected one. That \
             replaces an instance that never started."
        }
        Some(NextStep::Restore(_) | NextStep::Delete | NextStep::Unprotect) => {
            return Some(format!("If no member can come back, {}", for_lost_data(instance, progress, restorable)));
        }
        Some(step @ (NextStep::Resume | NextStep::Renew)) => {
            return Some(format!("An administrator has to run `{}`.", step.command(&instance.id)));
        }
        _ if progress.status.is_asleep() && instance.spec.cluster.hibernate.is_some() => {
            "Set `spec.hibernate: false` to start the members. Other changes wait until then."
        }
        _ if failing_restore_task(instance, progress).is_some() => {
            "To cancel the restore, remove `spec.restore`. If only its safety backup fails, request it again with \
             `skipBackup: true` and the token in `status.recovery.restoreToken`."
        }
        _ if progress.status.has_lost_history() && progress.task.is_none() && restorable.newest.is_some() => {
            return Some(format!("To get the lost writes back, {}", for_lost_data(instance, progress, restorable)));
        }
        _ => return for_task(instance, progress, now),
    };
    Some(text.to_owned())
}

/// The ID of the task of a restore that the resource requested, if it is failing and can be cancelled.
pub fn failing_restore_task<'a>(instance: &Instance, progress: &'a Progress) -> Option<&'a String> {
    let own = instance.spec.meta.owner.as_ref()?.restores.own.as_ref()?;
    progress.status.pending_restore(instance).filter(|restore| restore.id == own.id)?;
    match &progress.next_step {
        Some(NextStep::Cancel { task } | NextStep::CancelRestore { task }) => Some(task),
        _ => None,
    }
}

/// The advice after a loss of data, as the second half of a sentence that starts with a condition.
fn for_lost_data(instance: &Instance, progress: &Progress, restorable: &Recovery) -> String {
    let start_over = "set `spec.deletionPolicy: Delete`, wait for the condition DeletionPolicyApplied, delete this \
                      resource, and apply it again";
    let obstacles = recovery::blocking_omissions(restorable);
    if restorable.newest.is_none() {
        return match obstacles {
            Some(obstacles) => format!("repair the backups first, because they may still have data: {obstacles}."),
            None => format!("start empty, because no backup can be restored: {start_over}."),
        };
    }
    let latest = format!("pointInTime: {}", recovery::latest_point_in_time_value(restorable));
    let data = match &progress.next_step {
        Some(NextStep::Restore(RestoreStep { data: RestoreData::Snapshot(name), .. })) => {
            format!("snapshot: {name}, skipBackup: true")
        }
        Some(NextStep::Restore(restore)) if restore.skips_backup() => format!("{latest}, skipBackup: true"),
        _ => latest.clone(),
    };
    let (id, token) = (&instance.id, recovery::restore_token(instance, &progress.status));
    let loss =
        obstacles.map(|obstacles| format!(" `acceptLoss` gives up newer data that may still exist: {obstacles}."));
    if progress.next_step.as_ref().and_then(NextStep::restore).is_some_and(RestoreStep::creates_instance) {
        return format!(
            "apply another resource with `spec.bootstrap: {{instanceId: {id}, {latest}}}` and the etcd version of that \
             backup, which cannot be restored in place.{}",
            loss.unwrap_or_default()
        );
    }
    format!(
        "restore in place with `spec.restore: {{token: {token}, {data}}}`. For a new instance instead, {start_over} with \
         `spec.bootstrap: {{instanceId: {id}, {latest}}}`.{}",
        loss.unwrap_or_default()
    )
}

fn for_task(instance: &Instance, progress: &Progress, now: Timestamp) -> Option<String> {
    if progress.status.fails_due_to_planned_stop(ConditionKind::MembersHealthy, now) {
        return None;
    }

    let before = progress.task.as_ref().filter(|task| is_stuck(task, now)).and_then(|task| task.before.as_deref());
    let fields = before.map_or_default(|before| requests::fields_changed_by_task(before, &instance.spec));
    let paths: Vec<String> = fields.iter().map(|field| format!("`spec.{}`", field.path())).collect();
    if !paths.is_empty() && progress.status.hibernation.is_none() {
        return Some(format!("If this change cannot finish, correct or undo the edit of {}.", paths.join(" and ")));
    }
    let is_about_pods = |kind| matches!(kind, ConditionKind::Reconciled | ConditionKind::MembersObserved);
    let is_failing = progress.status.conditions.iter().any(|one| one.is_fault() && is_about_pods(one.kind));
    (is_failing && !has_stranded_member(&progress.status))
        .then(|| "If a pod cannot be created or scheduled, correct `spec.resources` or `spec.pods`.".to_owned())
}
