//! Collects the input for an instance's conditions. [`current::conditions`] decides them.

use std::sync::PoisonError;

use cetcd_core::{
    Instance, InstanceId, PrometheusId,
    base::clock::has_elapsed,
    recorded::prometheus::desired_prometheus,
    report::{
        condition::{Condition, ConditionKind},
        finding::Findings,
    },
};
use cetcd_rules::diagnosis::current::{self, Input};
use jiff::{SignedDuration, Timestamp};

use crate::{Monitor, judge};

/// Returns findings that apply to all instances, at a given time.
pub(crate) type ServiceCheck = Box<dyn Fn(Timestamp) -> Findings + Send + Sync>;

/// Returns the findings about an instance's WAL archive at a given time.
pub(crate) type ArchiveCheck = Box<dyn Fn(&Instance, Timestamp) -> Findings + Send + Sync>;

impl Monitor {
    /// Adds the findings about WAL archives. Only the first call has an effect.
    pub fn set_archive_check(&self, check: impl Fn(&Instance, Timestamp) -> Findings + Send + Sync + 'static) {
        self.archives.get_or_init(|| Box::new(check));
    }

    /// Adds findings about the service itself, such as its certificates, to every instance.
    pub fn add_service_check(&self, check: impl Fn(Timestamp) -> Findings + Send + Sync + 'static) {
        self.service.write().unwrap_or_else(PoisonError::into_inner).push(Box::new(check));
    }

    /// Every condition of the instance at `now`.
    pub fn all_conditions(&self, instance: &Instance, now: Timestamp) -> Vec<Condition> {
        let (id, view) = (&instance.id, self.view());
        // Read this before the status: an observation counts as fresh only after its result is in the view.
        let staleness = self.staleness(id);
        let status = view.status(id);

        let prometheus =
            desired_prometheus(instance).and_then(PrometheusId::parse).and_then(|id| view.prometheus_status(&id));
        let service = self.service.read().unwrap_or_else(PoisonError::into_inner);
        current::conditions(&Input {
            instance,
            status: status.as_deref(),
            staleness,
            store_trouble: self.store_trouble().map(|trouble| (trouble.since, trouble.reason)),
            metrics: self.metric_findings(id),
            service: service.iter().flat_map(|check| check(now)).collect(),
            archive: self.archives.get().map_or_default(|check| check(instance, now)),
            prometheus: prometheus.as_deref(),
            policies: &view.policies_of(id),
            snapshots: &view.snapshots_of(id),
            storage: &view.backup_storage_health(),
            now,
        })
    }

    /// Whether the members were monitored for long enough to trust a passing condition of `kind`. Soon after a start,
    /// it passes only for lack of data.
    pub fn has_enough_data_to_pass(&self, id: &InstanceId, kind: ConditionKind, now: Timestamp) -> bool {
        let seconds = judge::required_monitoring_seconds(kind);
        let has_waited = |since| has_elapsed(since, SignedDuration::from_secs(seconds), now);
        seconds == 0 || (self.watched_since(id).is_some_and(has_waited) && self.has_recent_samples(id, kind, now))
    }
}
