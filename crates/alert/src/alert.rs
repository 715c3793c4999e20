//! An alert: one failing condition of one instance.

use cetcd_core::{
    Instance, InstanceId,
    report::condition::{Condition, ConditionKind, Severity},
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A failing condition, as it is posted to a webhook. Its identity is its instance, kind and severity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// The instance.
    pub instance: InstanceId,
    /// The instance's name.
    pub name: String,
    /// The account that owns the instance.
    pub account: String,
    /// The instance's region.
    pub region: String,
    /// The failing condition.
    pub kind: ConditionKind,
    /// The severity.
    pub severity: Severity,
    /// When the condition started failing.
    pub since: Timestamp,
    /// The reason, in English.
    pub reason: String,
    /// The title that the status shows, in English. Empty in the records of earlier releases.
    #[serde(default)]
    pub title: String,
    /// The advice that the status gives, in English.
    #[serde(default)]
    pub advice: String,
}

impl Alert {
    /// Creates the alert for a failing condition.
    pub(crate) fn new(instance: &Instance, condition: &Condition, advice: String) -> Self {
        Self {
            instance: instance.id.clone(),
            name: instance.spec.meta.name.clone(),
            account: instance.account.clone(),
            region: instance.region.clone(),
            kind: condition.kind,
            severity: condition.severity(),
            since: condition.since,
            reason: condition.reason.english(),
            title: condition.title_and_cause().0.en,
            advice,
        }
    }

    /// The alert's identity, which is also part of its key in the store.
    pub(crate) fn key(&self) -> String {
        format!("{}.{}.{}", self.instance, self.kind.as_str(), self.severity.as_str())
    }
}
