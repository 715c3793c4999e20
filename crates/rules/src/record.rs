//! Computes the next status and its events from an observation and a decision.

pub mod action_events;
pub mod activity;
pub mod divergence;
pub mod events;
pub mod failures;
pub mod hibernation;
mod interruptions;
pub mod journal;
pub mod last_served;
pub mod migration;
pub mod note;
pub mod planned_stop;
pub mod sickness;
#[cfg(test)]
mod tests;
pub mod trust;

use cetcd_core::{
    Status,
    desired::task::TaskKind,
    recorded::{lineage::detection::History, status::Phase},
    report::reason::Reason,
};

use self::{failures::ActionResult, last_served::LastServed};
use crate::{
    changes::progress,
    cluster::inputs::Inputs,
    diagnosis::assess::{self, Evidence},
    plan::{Decision, Step},
};

/// The results of one reconciliation of a hosted cluster.
pub struct Round<'a> {
    /// The input of the decision.
    pub inputs: Inputs<'a>,
    /// The decision.
    pub decision: &'a Decision,
    /// Why the last action failed. Empty if it did not.
    pub failure: Reason,
    /// The result of the action since the last status, if there was one.
    pub result: Option<&'a ActionResult>,
    /// When each member last served.
    pub served: &'a LastServed,
    /// The cluster's history, if it was checked.
    pub history: Option<CheckedHistory<'a>>,
}

/// The history after an observation.
pub struct CheckedHistory<'a> {
    /// The history.
    pub history: &'a History,
    /// Whether it must be stored even if the rest of the status is unchanged.
    pub is_due: bool,
}

/// Returns the status to store. `changing` is the kind of the open task that changes the instance.
pub fn next_status(round: &Round<'_>, changing: Option<TaskKind>) -> Status {
    let Round { inputs, decision, failure, .. } = round;
    let Inputs { instance, status, now, .. } = *inputs;

    let mut next = note::updated_status(round);
    next.conditions = assess::conditions(&Evidence {
        inputs: Inputs { status: &next, ..*inputs },
        before: status,
        failure,
        history: round.history.as_ref().map(|checked| checked.history),
    });
    next.interruptions = interruptions::series_to_record(inputs, &next);

    // The task finishes in the transaction that records the convergence.
    let changing = changing.filter(|_| decision.step != Step::Converged);
    next.phase = match progress::phase(instance, Some(&next), changing, now) {
        Phase::Isolated => Phase::Abnormal,
        Phase::Hibernated => Phase::Updating,
        phase => phase,
    };

    // A brief activity and a rising revision are stored only together with another change.
    if !failure.is_empty() || decision.step.may_take_long() || next != *status {
        next.activity = activity::for_decision(decision, status.activity.as_ref(), now);
    }
    if let Some(checked) = round.history.as_ref().filter(|checked| checked.is_due || next != *status) {
        next.history = checked.history.with_stored_at(now);
    }
    next
}
