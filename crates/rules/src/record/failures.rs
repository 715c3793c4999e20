//! Decides how long a failure stays recorded. See `docs/design/alerts.md#retries`.

#[cfg(test)]
mod tests;

use cetcd_core::{
    base::clock::has_elapsed,
    observed::Process,
    recorded::failures::{CrashLoop, FailedStep, Failures},
    report::reason::Reason,
};
use jiff::SignedDuration;

use crate::{
    cluster::{health::why_member_crash_loops, inputs::Inputs, quorum_loss::has_quorum},
    plan::{Decision, RULES, Step},
};

/// Without a quorum, a member may not respond however well it runs. After this long, its next exit is no quick one.
const CRASH_LOOP_ENDS_AFTER: SignedDuration = SignedDuration::from_secs(60);

/// The definite result of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionResult {
    /// The name of the rule that chose it.
    pub rule: &'static str,
    /// The name of the action.
    pub action: &'static str,
    /// Its error, or `None` if it succeeded.
    pub error: Option<String>,
}

/// Returns the value of [`Status::failures`](cetcd_core::Status::failures) to record before `decision` is taken.
/// `result` is that of the action since the last status, if there was one.
pub fn failures_to_record(inputs: &Inputs<'_>, decision: &Decision, result: Option<&ActionResult>) -> Failures {
    let Inputs { status, observed, .. } = *inputs;
    if decision.step == Step::Converged {
        return Failures::default();
    }

    let steps = steps_to_record(inputs, decision, result);
    if status.is_expected_down() {
        return Failures { steps, ..Failures::default() };
    }

    // Only root may read the member list.
    let is_unchecked = status.failures.is_login_refused && observed.membership.is_none();
    let crash_loops = status.members.iter().filter_map(|record| crash_loop_to_record(inputs, record.ordinal)).collect();
    Failures { steps, crash_loops, is_login_refused: observed.refused.is_some() || is_unchecked }
}

fn steps_to_record(inputs: &Inputs<'_>, decision: &Decision, result: Option<&ActionResult>) -> Vec<FailedStep> {
    let mut steps = inputs.status.failures.steps.clone();

    // One action starts every member, so its success says nothing about a member whose start has failed.
    let awaits_start = inputs.failed_starts.has_pending_retry();
    if let Some(result) = result.filter(|result| result.error.is_some() || !awaits_start) {
        steps.retain(|step| step.action != result.action);
        steps.extend(result.error.as_deref().map(|error| FailedStep {
            rule: result.rule.to_owned(),
            action: result.action.to_owned(),
            generation: inputs.instance.generation,
            reason: Reason::quoting(error),
        }));
    }

    steps.retain(|step| awaits_start || may_be_needed(inputs, decision, step));
    steps
}

/// Whether the action is being retried, or the planner did not get as far as its rule.
fn may_be_needed(inputs: &Inputs<'_>, decision: &Decision, step: &FailedStep) -> bool {
    let is_next = matches!(&decision.step, Step::Act(action) if action.name() == step.action);
    let is_running = inputs.observed.jobs.iter().any(|job| job.action.name() == step.action);

    let position = |name: &str| RULES.iter().position(|rule| rule.name == name);
    let deciding = decision.rule.and_then(|rule| position(rule.name));
    let is_preempted = deciding.zip(position(&step.rule)).is_some_and(|(deciding, own)| deciding < own);

    // A later request, such as a restore, may have made the action unnecessary.
    is_next || is_running || (is_preempted && step.generation == inputs.instance.generation)
}

fn crash_loop_to_record(inputs: &Inputs<'_>, ordinal: u32) -> Option<CrashLoop> {
    let Inputs { status, observed, now, .. } = *inputs;
    let member = observed.member(ordinal)?;
    if let Some(reason) = why_member_crash_loops(status, member) {
        return Some(CrashLoop { ordinal, reason, running_since: None });
    }

    let known = status.failures.crash_loops.iter().find(|one| one.ordinal == ordinal)?;
    let responds = observed.survivor_states.iter().any(|state| state.ordinal == ordinal && state.answers);
    if member.serves_reads() || responds {
        return None;
    }

    let awaits_quorum = member.process == Process::Running && !has_quorum(status, observed);
    let running_since = awaits_quorum.then(|| known.running_since.unwrap_or(now));
    let has_ended = running_since.is_some_and(|since| has_elapsed(since, CRASH_LOOP_ENDS_AFTER, now));
    (!has_ended).then(|| CrashLoop { running_since, ..known.clone() })
}
