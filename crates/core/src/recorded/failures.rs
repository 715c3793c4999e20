//! The failures that nothing has disproved yet. See `docs/design/alerts.md#retries`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::report::reason::{Fact, Reason};

/// The failures behind the condition `Reconciled`. An observation does not show them during a retry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failures {
    /// The actions that failed and may still be needed, with the latest last. There is at most one for each name.
    pub steps: Vec<FailedStep>,
    /// The members that have not served since they were crash-looping.
    pub crash_loops: Vec<CrashLoop>,
    /// Whether the cluster refused cetcd's login when it last served.
    pub is_login_refused: bool,
}

/// An action that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedStep {
    /// The name of the rule that chose it.
    pub rule: String,
    /// The name of the action.
    pub action: String,
    /// The instance's generation at that time.
    pub generation: u64,
    /// The error.
    pub reason: Reason,
}

/// A member that keeps exiting soon after its start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashLoop {
    /// The member.
    pub ordinal: u32,
    /// Its last exit.
    pub reason: Reason,
    /// Since when its next process has run in a cluster without a quorum.
    pub running_since: Option<Timestamp>,
}

impl Failures {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Describes one of the failures. Empty if there is none.
    pub fn describe(&self) -> Reason {
        let step = self.steps.last().map(|step| step.reason.clone());
        let reason = step.unwrap_or_else(|| self.describe_crash_loop());
        reason.and(self.is_login_refused.then_some(Fact::LoginWasRefused))
    }

    /// Describes the first member that has not served since its crashes. Empty if there is none.
    pub fn describe_crash_loop(&self) -> Reason {
        let fact = |one: &CrashLoop| Fact::NotServedSinceCrashes { ordinal: one.ordinal, because: one.reason.clone() };
        self.crash_loops.first().map(fact).into()
    }
}
