//! What the tests of this crate start from.

pub use cetcd_core::testing::*;
use cetcd_core::{Instance, Status, base::window::Window, observed::Observed};
use jiff::Timestamp;

use crate::{
    cluster::{inputs::Inputs, policies::Policies, starts::FailedStarts},
    plan::{Step, decide},
};

/// What a decision depends on beside an instance, its record and an observation.
#[derive(Default)]
pub struct Given {
    pub policies: Policies,
    pub failed_starts: FailedStarts,
    pub may_refresh: bool,
}

impl Given {
    /// All that a decision about these depends on.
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

    /// What is decided.
    pub fn plan(&self, instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
        decide(&self.inputs(instance, status, observed, now)).step
    }
}

/// What is decided where nothing else is given.
pub fn plan(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
    Given::default().plan(instance, status, observed, now)
}

/// Why nothing can be done now, in English. It panics where something can.
pub fn why_waits(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> String {
    let decision = decide(&Given::default().inputs(instance, status, observed, now));
    assert!(matches!(decision.step, Step::Wait { .. }), "{decision:?}");
    decision.because.english()
}

/// Policies whose maintenance window is always open.
pub fn always_open() -> Policies {
    Policies { window: Some(Window::parse("00:00-23:59", "UTC").unwrap()), ..Policies::default() }
}
