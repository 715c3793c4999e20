//! Decides which alerts are firing and which are resolved.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cetcd_core::{
    Instance,
    report::{
        condition::{Condition, ConditionKind, Trait},
        margin,
    },
};
use cetcd_monitor::Monitor;
use cetcd_rules::diagnosis::{Diagnosis, alerting::is_alert};
use cetcd_store::view::View;
use jiff::Timestamp;

use crate::{Alert, lag::RecentLag};

/// A source of alerts.
pub trait Source: Send + Sync + 'static {
    /// The alerts that are firing at `now`.
    fn firing(&self, now: Timestamp) -> Vec<Alert>;

    /// Whether an alert is known to be resolved. An unknown state does not resolve it.
    fn is_resolved(&self, alert: &Alert, now: Timestamp) -> bool;
}

/// Returns the status's advice for each failing condition of an instance.
type Advise = Box<dyn Fn(&Instance, &[Condition], Timestamp) -> BTreeMap<ConditionKind, String> + Send + Sync>;

/// The conditions of all instances.
pub struct InstanceAlerts {
    view: Arc<View>,
    monitor: Arc<Monitor>,
    after: Duration,
    advise: Advise,
    reports_key_drops: bool,
    recent_lag: RecentLag,
}

impl InstanceAlerts {
    /// A condition must fail for `after` before it fires, so that a member that restarts within seconds wakes nobody.
    /// `advise` returns the status's advice for each failing condition of an instance.
    pub fn new(
        view: Arc<View>,
        monitor: Arc<Monitor>,
        after: Duration,
        advise: impl Fn(&Instance, &[Condition], Timestamp) -> BTreeMap<ConditionKind, String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            view,
            monitor,
            after,
            advise: Box::new(advise),
            reports_key_drops: false,
            recent_lag: RecentLag::default(),
        }
    }

    /// Sets whether a sharp fall in the number of keys is an alert.
    #[must_use]
    pub fn with_key_drops(self, reports_key_drops: bool) -> Self {
        Self { reports_key_drops, ..self }
    }
}

impl Source for InstanceAlerts {
    fn firing(&self, now: Timestamp) -> Vec<Alert> {
        let mut firing = Vec::new();
        let drops = if self.reports_key_drops { self.monitor.key_drops() } else { BTreeMap::new() };
        for id in self.view.instance_ids() {
            let Some(instance) = self.view.instance(&id).map(|record| record.value) else { continue };
            if instance.spec.requests.is_being_deleted() {
                continue;
            }
            let mut all = self.monitor.all_conditions(&instance, now);
            let has_lasted = |one: &&Condition| now.duration_since(one.since).as_secs_f64() >= self.after.as_secs_f64();
            let mut wrong: Vec<Condition> =
                Diagnosis::from_conditions(&all).alerts(now).filter(has_lasted).cloned().collect();

            // The monitor has already confirmed the fall, so it does not wait for `after`.
            let drop = drops.get(&id).filter(|drop| drop.is_alarming(now));
            let drop = drop.map(|drop| Condition::new(ConditionKind::KeysKept, false, drop.fact(&id), drop.at));
            wrong.extend(drop.clone());
            all.extend(drop);
            if wrong.is_empty() {
                continue;
            }

            let mut advice = (self.advise)(&instance, &all, now);
            for condition in &wrong {
                firing.push(Alert::new(&instance, condition, advice.remove(&condition.kind).unwrap_or_default()));
            }
        }
        self.recent_lag.record_lagging_archives(&firing, now);
        firing
    }

    fn is_resolved(&self, alert: &Alert, now: Timestamp) -> bool {
        let Some(instance) = self.view.instance(&alert.instance).map(|record| record.value) else { return true };
        if instance.spec.requests.is_being_deleted() || alert.kind == ConditionKind::KeysKept {
            return true;
        }
        if self.recent_lag.delays_resolution(alert, now) {
            return false;
        }
        let all = self.monitor.all_conditions(&instance, now);
        // Otherwise the alert would resolve and fire again with each recurrence of its fault.
        if alert.kind.has(Trait::Serving) && margin::failing_condition(&all, ConditionKind::InstanceStable).is_some() {
            return false;
        }
        // After a start, a condition that is not known yet keeps its alert firing.
        let Some(condition) = all.iter().find(|condition| condition.kind == alert.kind) else {
            let is_gone = alert.kind.has(Trait::Optional) && !all.is_empty();
            let is_dormant = self.view.status(&alert.instance).is_some_and(|status| status.is_dormant());
            return is_gone || (is_dormant && !alert.kind.has(Trait::Hibernated));
        };
        if condition.holds {
            self.monitor.has_enough_data_to_pass(&alert.instance, alert.kind, now)
        } else {
            // A planned stop, such as a reboot, does not resolve an alert until the members serve again.
            !condition.is_planned() && (!is_alert(condition, now) || condition.severity() != alert.severity)
        }
    }
}
