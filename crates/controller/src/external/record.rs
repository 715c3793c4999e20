//! Writes the status, the events and the task of an external cluster in one transaction.

use cetcd_core::{
    Instance, Status, Task,
    observed::Observed,
    report::{condition::ConditionKind, reason::Reason},
};
use cetcd_rules::{
    changes::progress,
    cluster::starts::FailedStarts,
    diagnosis::assess::check_reconciled,
    plan::{Decision, Step},
    record::{
        activity,
        events::{for_status_change, report_conditions},
        failures::failures_to_record,
    },
};
use cetcd_store::{Txn, records::Record};
use jiff::Timestamp;

use super::ExternalReconciler;
use crate::{Error, Result};

impl ExternalReconciler {
    /// Completes `next` and stores it if anything has changed. Returns it with its revision.
    pub(super) async fn record_status(
        &mut self,
        instance: &Record<Instance>,
        stored: &Record<Status>,
        mut next: Status,
        observed: &Observed,
        decision: &Decision,
    ) -> Result<Record<Status>> {
        let (id, now) = (&instance.value.id, self.world.now());
        let task = self.reading.open_tasks().await?.into_iter().find(|task| task.value.kind.changes_instance());
        let failure = self.failure.reason().filter(|_| decision.step != Step::Converged);
        let failure = failure.map_or_default(Reason::quoting);
        let no_starts = FailedStarts::default();
        let inputs = self.planner_inputs(&instance.value, &next, observed, &no_starts);
        *next.failures = failures_to_record(&inputs, decision, self.failure.unrecorded_result());
        check_reconciled(&next, &failure).record(ConditionKind::Reconciled, &mut next.conditions, now);
        let changing = task.as_ref().filter(|_| decision.step != Step::Converged).map(|task| task.value.kind);
        next.phase = progress::phase(&instance.value, Some(&next), changing, now);
        next.activity = activity::for_decision(decision, stored.value.activity.as_ref(), now);

        let mut txn = Txn::new().if_instance_at(id, instance.revision).if_status_at(id, stored.revision);
        let mut has_events = false;
        if !instance.value.spec.requests.deleting {
            let mut new = for_status_change(&stored.value, &next, observed, now);
            new.extend(report_conditions(&mut next, now));

            let writes =
                self.events.prepare_writes(id, new, task.as_ref().map(|task| &task.value), (&stored.value, &mut next));
            has_events = !writes.is_empty();
            txn = writes.into_iter().fold(txn, Txn::then);
        }
        let task = task.and_then(|mut task| update_task(&mut task.value, &next, failure, now).then_some(task));
        if let Some(Record { value: task, revision }) = &task {
            txn = txn.replace_task(task, *revision);
        }
        let mut revision = stored.revision;
        if next != stored.value || task.is_some() || has_events {
            match self.world.write_status(id, &stored.value, &mut next, txn).await {
                Ok(outcome) if outcome.succeeded => revision = outcome.revision,
                Ok(_) => return Err(Error::Conflict { what: id.to_string() }),
                Err(error) => {
                    self.overlay.show_unrecorded(id, next);
                    self.overlay.mark_observed(id, revision);
                    return Err(error.into());
                }
            }
        }
        if let Some(task) = task.filter(|task| !task.value.is_open()) {
            self.world.count_finished_task(&task.value);
        }
        self.events.mark_writes_stored(now);
        self.failure.mark_recorded();
        self.overlay.show_recorded(id, &next);
        self.overlay.mark_observed(id, revision);
        Ok(Record { value: next, revision })
    }
}

/// Returns whether the task has changed.
fn update_task(task: &mut Task, status: &Status, failure: Reason, now: Timestamp) -> bool {
    let progress = status.operation.as_ref().filter(|progress| progress.generation == task.generation);
    if let Some(reason) = progress.and_then(|progress| progress.failure.clone()) {
        task.fail(reason, now);
        true
    } else if status.observed_generation >= task.generation {
        task.advance(task.steps.len(), now)
    } else {
        task.set_step_failure(failure, now)
    }
}
