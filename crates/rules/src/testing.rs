//! Fixtures for this crate's tests.

pub use cetcd_core::testing::*;
use cetcd_core::{
    Instance, Status,
    base::window::Window,
    observed::Observed,
    report::finding::{Finding, Verdict},
    report::{condition::ConditionKind, reason::Reason},
};
use jiff::Timestamp;

use crate::{
    cluster::{inputs::Inputs, policies::Policies, starts::FailedStarts},
    diagnosis::assess::{self, Evidence},
    plan::{Decision, Step, decide},
    record::{Round, last_served::LastServed, next_status},
};

/// The inputs of a decision other than the instance, its status and the observation.
#[derive(Default)]
pub struct PlannerFixture {
    pub policies: Policies,
    pub failed_starts: FailedStarts,
    pub may_refresh: bool,
}

impl PlannerFixture {
    /// The inputs of a decision.
    pub fn inputs<'a>(
        &'a self,
        instance: &'a Instance,
        status: &'a Status,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Inputs<'a> {
        let Self { policies, failed_starts, may_refresh } = self;
        Inputs { instance, status, observed, policies, failed_starts, may_refresh: *may_refresh, now }
    }

    /// Returns the planner's step.
    pub fn plan(&self, instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
        decide(&self.inputs(instance, status, observed, now)).step
    }
}

/// Returns the planner's step with default inputs.
pub fn plan(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
    PlannerFixture::default().plan(instance, status, observed, now)
}

/// The reason why the planner waits, in English. Panics if it does not wait.
pub fn why_waits(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> String {
    let decision = decide(&PlannerFixture::default().inputs(instance, status, observed, now));
    assert!(matches!(decision.step, Step::Wait { .. }), "{decision:?}");
    decision.because.english()
}

/// Policies whose maintenance window is always open.
pub fn policies_with_open_window() -> Policies {
    Policies { window: Some(Window::parse("00:00-23:59", "UTC").unwrap()), ..Policies::default() }
}

/// A kind of condition, whether it passes, and the reason.
pub type ConditionResult = (ConditionKind, bool, Reason);

/// The finding of one check, if no action has failed.
pub fn finding(inputs: &Inputs<'_>, kind: ConditionKind) -> Finding {
    let evidence = Evidence { inputs: *inputs, before: inputs.status, failure: &Reason::default(), history: None };
    assess::findings(&evidence).find(|(other, _)| *other == kind).expect("a kind with a check").1
}

/// The conditions that the observation lists.
pub fn conditions(inputs: &Inputs<'_>) -> Vec<ConditionResult> {
    let evidence = Evidence { inputs: *inputs, before: inputs.status, failure: &Reason::default(), history: None };
    let listed = |(kind, finding): (ConditionKind, Finding)| match finding.verdict {
        _ if kind == ConditionKind::Reconciled => None,
        Verdict::Holds(reason) => Some((kind, true, reason)),
        Verdict::Fails(reason) => Some((kind, false, reason)),
        _ => None,
    };
    assess::findings(&evidence).filter_map(listed).collect()
}

/// The status that the controller stores while it waits.
pub fn status_while_waiting(inputs: &Inputs<'_>) -> Status {
    let decision =
        Decision { rule: None, because: Reason::default(), step: Step::Wait { until: None }, runs_job: false };
    let served = &LastServed::default();
    next_status(
        &Round {
            inputs: *inputs,
            decision: &decision,
            failure: Reason::default(),
            result: None,
            served,
            history: None,
        },
        None,
    )
}
