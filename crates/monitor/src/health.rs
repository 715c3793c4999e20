//! All that is true of an instance: what its controller recorded, what its metrics tell, how it is watched, and how its
//! backups are.

use cetcd_core::{
    Instance, InstanceId, PrometheusId,
    base::clock::is_over,
    recorded::prometheus::wanted_by,
    report::{
        condition::{self, Condition, ConditionKind},
        reason::{Fact, Reason},
    },
};
use cetcd_rules::{
    backups::space,
    diagnosis::{
        checks::{backups, prometheus, sickness},
        current,
    },
};
use jiff::{SignedDuration, Timestamp};

use crate::{Monitor, judge};

/// Returns a condition that all instances share, at a given time.
pub(crate) type SharedCheck = Box<dyn Fn(Timestamp) -> Option<Condition> + Send + Sync>;

/// Returns the conditions of the service's own certificates at a given time.
pub(crate) type CertificateCheck = Box<dyn Fn(Timestamp) -> Vec<Condition> + Send + Sync>;

/// Returns the conditions of an instance's WAL archive at a given time.
pub(crate) type ArchiveCheck = Box<dyn Fn(&Instance, Timestamp) -> Vec<Condition> + Send + Sync>;

impl Monitor {
    /// Adds the conditions of WAL archives. Only the first call has an effect.
    pub fn watch_archives(&self, check: impl Fn(&Instance, Timestamp) -> Vec<Condition> + Send + Sync + 'static) {
        self.archives.get_or_init(|| Box::new(check));
    }

    /// Adds the conditions of the service's own certificates to every instance. Only the first call has an effect.
    pub fn watch_certificates(&self, check: impl Fn(Timestamp) -> Vec<Condition> + Send + Sync + 'static) {
        self.certificates.get_or_init(|| Box::new(check));
    }

    /// Adds the condition of the backup storage's credentials to every instance. Only the first call has an effect.
    pub fn watch_backup_credentials(&self, check: impl Fn(Timestamp) -> Option<Condition> + Send + Sync + 'static) {
        self.backup_credentials.get_or_init(|| Box::new(check));
    }

    /// Every condition of the instance at `now`. Before the controller's first observation nothing is known.
    pub fn all_conditions(&self, instance: &Instance, now: Timestamp) -> Vec<Condition> {
        let (id, view) = (&instance.id, self.view());
        // Read first: once an observation counts, the view has its result.
        let staleness = self.staleness(id);
        let status = view.status(id);
        let mut conditions = status.as_ref().map_or_else(Vec::new, |status| status.conditions.clone());
        if let Some((since, why)) = staleness {
            current::mark_stale(&mut conditions, why, since);
        }
        if let Some(trouble) = self.trouble() {
            let reason = Reason::words(&trouble.reason).and(Fact::MembersStillRestart);
            condition::set(&mut conditions, ConditionKind::Reconciled, false, reason, trouble.since);
        }
        if !conditions.is_empty() {
            conditions.extend(self.conditions(id));
            if let Some(status) = &status {
                sickness::add_slow_disks(&mut conditions, status);
            }
            conditions.extend(self.certificates.get().into_iter().flat_map(|check| check(now)));
            conditions.extend(self.backup_credentials.get().and_then(|check| check(now)));
        }
        let by = wanted_by(instance).and_then(PrometheusId::parse).and_then(|id| view.prometheus_status(&id));
        conditions.extend(prometheus::condition(instance, by.as_deref()));
        // The instance may be well with its former version, but its owner believes that it has another.
        if let Some(failed) = status.as_ref().and_then(|status| status.abandoned(&instance.spec)) {
            conditions.push(failed.condition(&conditions));
        }
        // The age of a backup needs no observation: it follows from records and the time.
        if let Some(status) = status.filter(|status| status.observed_generation > 0) {
            let (policies, snapshots) = (view.policies_of(id), view.snapshots_of(id));
            conditions.extend(backups::conditions(instance, &policies, &snapshots, now));
            conditions.push(backups::storage(instance, &policies, &view.backup_storage()));
            conditions.push(space::condition(instance, &policies, view.backup_storage().shortage, now));
            conditions.extend(self.archives.get().into_iter().flat_map(|check| check(instance, now)));
            current::excuse(&mut conditions, &status, now);
        }
        conditions
    }

    /// Whether members were watched for so long that a condition of `kind` that holds really does: soon after a start
    /// it holds for want of knowledge.
    pub fn may_report_that_it_holds(&self, id: &InstanceId, kind: ConditionKind, now: Timestamp) -> bool {
        let seconds = judge::needs(kind);
        let has_waited = |since| is_over(since, SignedDuration::from_secs(seconds), now);
        seconds == 0 || (self.watched_since(id).is_some_and(has_waited) && self.is_measured(id, kind, now))
    }
}
