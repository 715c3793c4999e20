//! What is being done for an instance or waited for, as it is recorded.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    plan::{Decision, Step},
    reason::Reason,
};

/// What is being done for an instance or waited for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The name of the [rule](crate::plan::Rule) that decided.
    pub rule: String,
    /// Whether something is waited for.
    pub waits: bool,
    /// Since when it is that.
    pub since: Timestamp,
    /// Why.
    #[serde(flatten)]
    pub reason: Reason,
}

impl Activity {
    /// What follows from a decision, where it was `before`. None where all is as desired.
    pub fn of(decision: &Decision, before: Option<&Self>, now: Timestamp) -> Option<Self> {
        let (rule, waits) = (decision.rule?.name, matches!(decision.step, Step::Wait { .. }) && !decision.runs_job);
        let same = before.filter(|before| before.rule == rule && before.waits == waits);
        let since = same.map_or(now, |before| before.since);
        Some(Self { rule: rule.to_owned(), waits, since, reason: decision.because.clone() })
    }
}
