//! Decides which alerts are firing and which are resolved.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use cetcd_core::{
    Instance,
    base::clock::has_elapsed,
    report::{
        condition::{Condition, ConditionKind, Trait},
        margin,
    },
};
use cetcd_monitor::{KeyDrop, Monitor};
use cetcd_rules::diagnosis::{Diagnosis, alerting::is_alert};
use cetcd_store::view::View;
use jiff::{SignedDuration, Timestamp};

use crate::{Alert, lag::RecentLag};

/// After a start, the service's own checks have run within this time. Until then, a condition may be absent only because
/// its check has not run.
const FIRST_CHECKS_TIME: SignedDuration = SignedDuration::from_secs(5);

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
    /// When this process first checked the alerts.
    started_at: OnceLock<Timestamp>,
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
            started_at: OnceLock::new(),
        }
    }

    /// Sets whether a sharp fall in the number of keys is an alert.
    #[must_use]
    pub fn with_key_drops(self, reports_key_drops: bool) -> Self {
        Self { reports_key_drops, ..self }
    }

    fn started_at(&self, now: Timestamp) -> Timestamp {
        *self.started_at.get_or_init(|| now)
    }

    /// The counts of keys are only in memory. If an earlier process saw the fall, it is unknown whether they are back.
    fn is_key_drop_over(&self, alert: &Alert, now: Timestamp) -> bool {
        let was_seen_here =
            alert.since >= self.started_at(now) || self.monitor.key_drops().contains_key(&alert.instance);
        was_seen_here || !self.reports_key_drops || KeyDrop::has_alert_expired(alert.since, now)
    }
}

impl Source for InstanceAlerts {
    fn firing(&self, now: Timestamp) -> Vec<Alert> {
        self.started_at(now);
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
        if instance.spec.requests.is_being_deleted() {
            return true;
        }
        if alert.kind == ConditionKind::KeysKept {
            return self.is_key_drop_over(alert, now);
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
            let was_checked = !all.is_empty() && has_elapsed(self.started_at(now), FIRST_CHECKS_TIME, now);
            let is_gone = alert.kind.has(Trait::Optional) && was_checked;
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
