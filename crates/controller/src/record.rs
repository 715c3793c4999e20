//! Stores the next status, its events and the progress of tasks in one transaction, if anything has changed.

pub(crate) mod failure;
pub(crate) mod status_overlay;
pub(crate) mod timekeeper;
pub(crate) mod unrecorded;

use cetcd_core::{
    Instance, Status,
    desired::task::{TaskKind, TaskState},
};
use cetcd_rules::{
    changes::progress,
    cluster::{inputs::Inputs, objects::why_not_expanded, sickness::is_transfer_finished},
    plan::{Step, has_leftovers},
    record::{
        Round,
        events::{for_status_change, report_conditions},
        next_status,
    },
};
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use self::unrecorded::UnrecordedEvents;
use crate::{Error, Result, World, act::halt, world::reading::InstanceReader};

/// Writes the next status, its events and the progress of tasks, if anything has changed. Returns the status as stored.
pub(crate) async fn record_status(
    world: &World,
    reading: &InstanceReader,
    instance: &Record<Instance>,
    status: &Record<Status>,
    round: &Round<'_>,
    unrecorded: &mut UnrecordedEvents,
) -> Result<Record<Status>> {
    let Inputs { observed, now, .. } = round.inputs;
    let id = &instance.value.id;
    let tasks = reading.open_tasks().await?;
    let tasks: Vec<_> = tasks.into_iter().filter(|task| task.value.kind.changes_instance()).collect();
    let reopened = halt::reopened_creation(world, &round.inputs);
    let changing = tasks.first().map(|task| &task.value).or(reopened.as_ref());
    let mut next = next_status(round, changing.map(|task| task.kind));
    if let Err(source) = crate::backups::ancestry::start_branch_if_forked(world, id, &status.value, &mut next).await {
        return Err(Error::Unrecorded { status: Box::new(next), source });
    }
    let mut txn = Txn::new().if_instance_at(id, instance.revision).if_status_at(id, status.revision);
    let mut has_events = false;
    // The events of a deleted instance are deleted with it.
    if !instance.value.spec.requests.deleting {
        let mut new = for_status_change(&status.value, &next, observed, now);
        new.extend(report_conditions(&mut next, now));

        let writes =
            unrecorded.prepare_writes(id, new, tasks.first().map(|task| &task.value), (&status.value, &mut next));
        has_events = !writes.is_empty();
        txn = writes.into_iter().fold(txn, Txn::then);
    }
    let status_changed = next != status.value;
    let mut changed = status_changed || has_events;
    if status_changed {
        txn = txn.then(records::put_status(id, &next));
    }
    if let Some(task) = &reopened {
        txn = txn.then(records::put_task(task));
    }
    let mut ended = Vec::new();
    for Record { value: mut task, revision } in tasks {
        let mut passed = progress::finished_task_steps(&task, &instance.value, &status.value, observed);
        // The last step counts only when nothing is left to do: a task that is done stays done.
        if next.observed_generation < task.generation {
            passed = passed.min(task.steps.len() - 1);
        }
        if task.generation == instance.value.generation && is_transfer_finished(&round.inputs) {
            passed = task.steps.len();
        }
        let changes_version = matches!(task.kind, TaskKind::UpgradeInstance | TaskKind::DowngradeInstance);
        let abandoned = status.value.abandoned_upgrade(&instance.value.spec).filter(|_| changes_version);
        // A failed operation is reported once it has been cleaned up.
        let is_tidy = round.decision.step == Step::Converged || !observed.members.iter().any(has_leftovers);
        let operation =
            status.value.operation.as_ref().filter(|progress| is_tidy && progress.generation == task.generation);
        let given_up = operation.and_then(|progress| progress.failure.as_ref());
        let unrecovered = next
            .failed_recovery
            .as_ref()
            .filter(|failed| task.kind == TaskKind::RecoverInstance && task.generation <= failed.generation);
        let given_up = given_up.or(unrecovered.map(|failed| &failed.reason));
        let spec = &instance.value.spec;
        let grows = task.before.as_ref().is_some_and(|before| before.cluster.disk_size_gb < spec.cluster.disk_size_gb);
        let too_small = Some(why_not_expanded(spec, &next.objects)).filter(|why| grows && !why.is_empty());
        if let Some(reason) = abandoned.map(|failed| &failed.reason).or(given_up).or(too_small.as_ref()) {
            task.fail(reason.clone(), now);
            txn = txn.replace_task(&task, revision);
            changed = true;
            ended.push(task);
            continue;
        }
        let moved = task.advance(passed, now);
        let reported = task.state == TaskState::Process && task.set_step_failure(round.failure.clone(), now);
        if moved || reported {
            txn = txn.replace_task(&task, revision);
            changed = true;
            ended.extend((!task.is_open()).then_some(task));
        }
    }
    if !changed {
        return Ok(status.clone());
    }
    let outcome = match world.store.txn(txn).await {
        Ok(outcome) => outcome,
        Err(source) => return Err(Error::Unrecorded { status: Box::new(next), source }),
    };
    if !outcome.succeeded {
        return Err(Error::Conflict { what: format!("{id}") });
    }
    for task in &ended {
        world.task_metrics.record_finished(task);
    }
    let revision = if status_changed { outcome.revision } else { status.revision };
    Ok(Record { value: next, revision })
}
