//! Gives all conditions of an instance at the time of a read.
//!
//! Each kind has one finding, which depends only on the input. No step reads or overwrites the result of another.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use cetcd_core::{
    Instance, Status,
    base::clock::has_elapsed,
    desired::policy::Policy,
    recorded::{
        backup::{Snapshot, StorageHealth},
        prometheus::PrometheusStatus,
    },
    report::{
        condition::{Condition, ConditionKind, Trait},
        finding::{Finding, Findings, Verdict},
        margin,
        reason::{Fact, Reason},
    },
};
use jiff::{SignedDuration, Timestamp};

use super::checks::{backups, migration, prometheus, sickness};
use crate::backups::space;

/// How long backups and Prometheus get to catch up after a wake.
const GRACE_AFTER_WAKE: SignedDuration = SignedDuration::from_mins(10);

/// Everything that the conditions of one instance depend on.
#[derive(Debug, Clone)]
pub struct Input<'a> {
    /// The desired state.
    pub instance: &'a Instance,
    /// The status, unless the controller has not stored one yet.
    pub status: Option<&'a Status>,
    /// Since when that status is out of date, and why.
    pub staleness: Option<(Timestamp, Fact)>,
    /// Since when the store takes no changes, and its error.
    pub store_trouble: Option<(Timestamp, String)>,
    /// The results of the monitor, once it watches the instance.
    pub metrics: Option<Metrics>,
    /// The findings about the service's own certificates and credentials.
    pub service: Findings,
    /// The findings about the archive and its index.
    pub archive: Findings,
    /// The Prometheus that is to scrape the members, if it exists.
    pub prometheus: Option<&'a PrometheusStatus>,
    /// The instance's backup policies.
    pub policies: &'a [Arc<Policy>],
    /// Its snapshots.
    pub snapshots: &'a [Arc<Snapshot>],
    /// The state of the backup storage.
    pub storage: &'a StorageHealth,
    /// The time of the read.
    pub now: Timestamp,
}

/// The monitor's findings about the metrics of an instance.
#[derive(Debug, Clone)]
pub struct Metrics {
    /// When it began to watch.
    pub since: Timestamp,
    /// Its findings about the members and the host.
    pub findings: Findings,
    /// The conditions of a migration's source.
    pub source: Vec<Condition>,
}

/// Returns every condition, in the order of their kinds. Before the controller's first observation, nothing is known.
pub fn conditions(input: &Input<'_>) -> Vec<Condition> {
    let mut conditions = stored_conditions(input).to_vec();
    for (kind, finding) in findings(input) {
        finding.record(kind, &mut conditions, input.now);
    }

    let status = input.status.filter(|status| status.observed_generation > 0);
    conditions.retain(|one| status.is_none_or(|status| !is_excused_by_hibernation(one, status, input.now)));
    conditions
}

fn stored_conditions<'a>(input: &Input<'a>) -> &'a [Condition] {
    input.status.map_or(&[], |status| &status.conditions)
}

/// At most one finding for each kind.
fn findings(input: &Input<'_>) -> Findings {
    let Input { instance, status, now, .. } = *input;
    let mut all = findings_from_stored(input);

    if !all.is_empty() {
        all.extend(findings_from_metrics(input));
        all.extend(input.service.iter().cloned());
    }
    all.extend(
        prometheus::check_scraped(instance, input.prometheus).map(|found| (ConditionKind::MonitoringServed, found)),
    );

    // The instance may be healthy with its former version, but its owner believes that it has another.
    let abandoned = status.and_then(|status| status.abandoned_upgrade(&instance.spec));
    all.extend(abandoned.map(|failed| (ConditionKind::UpgradeSucceeded, failed.finding(stored_conditions(input)))));

    all.extend(recurring_fault(input).map(|found| (ConditionKind::InstanceStable, found)));

    // The age of a backup needs no observation: it follows from the records and the time.
    if status.is_some_and(|status| status.observed_generation > 0) {
        let Input { policies, snapshots, storage, .. } = *input;
        all.extend(backups::findings(instance, policies, snapshots, now));
        all.push((ConditionKind::BackupStorageUsable, backups::check_storage(instance, policies, storage)));
        let lost_receiver = |since| Finding::new(false, Reason::from(Fact::AlertReceiverLost)).since(since);
        all.extend(storage.receiver_lost_at.map(|since| (ConditionKind::AlertReceiverKept, lost_receiver(since))));
        all.push((
            ConditionKind::BackupSpaceLeft,
            space::retention_fits_finding(instance, policies, storage.shortage, now),
        ));
        all.extend(input.archive.iter().cloned());
    }
    all
}

/// Reports a fault that keeps recurring. It is not stored, so neither the planner nor the phase depends on it.
fn recurring_fault(input: &Input<'_>) -> Option<Finding> {
    // An outdated status does not show that the fault has stopped.
    let known_until = input.staleness.as_ref().map_or(input.now, |(since, _)| *since);
    let series = input.status?.interruptions.as_deref().filter(|series| series.is_recurring(known_until))?;

    let count = Fact::KeepsFailing { times: series.times, since: series.since };
    let last = Fact::LastFailure { at: series.last, because: series.cause.clone() };
    Some(Finding::from_problems(Reason::from(count).and(last)).since(series.since))
}

/// One finding for each stored condition, which shows whether that condition is still up to date.
fn findings_from_stored(input: &Input<'_>) -> Findings {
    let unobserved = input.staleness.clone();
    let unobserved =
        unobserved.map(|(since, why)| (ConditionKind::MembersObserved, Finding::from_problems(why).since(since)));
    let unrecorded = input.store_trouble.as_ref().map(|(since, error)| {
        let reason = Reason::quoting(error).and(Fact::MembersStillRestart);
        (ConditionKind::Reconciled, Finding::from_problems(reason).since(*since))
    });
    let mut all: Findings = unobserved.into_iter().chain(unrecorded).collect();

    // A problem stays listed until it is observed to be resolved. The result of a check that passed long ago counts as
    // unknown.
    let verdict = if input.staleness.is_some() { Verdict::Unconfirmed } else { Verdict::Unknown };
    for Condition { kind, .. } in stored_conditions(input) {
        if all.iter().all(|(other, _)| other != kind) {
            all.push((*kind, verdict.clone().into()));
        }
    }
    all
}

/// The findings from the members' metrics, which also cover the source of a migration.
fn findings_from_metrics(input: &Input<'_>) -> Findings {
    let metrics = input.metrics.as_ref();
    let mut all = metrics.map_or_default(|metrics| metrics.findings.clone());
    all.extend(disk_finding(input).map(|found| (ConditionKind::DiskFast, found)));

    let source = metrics.map_or(&[][..], |metrics| &metrics.source);
    let with_source = |(kind, own): (ConditionKind, Finding)| match margin::failing_condition(source, kind) {
        Some(warning) => (kind, migration::add_source_warning(&own, warning)),
        None => (kind, own),
    };
    all.into_iter().map(with_source).collect()
}

fn disk_finding(input: &Input<'_>) -> Option<Finding> {
    let recorded = &input.status?.sickness;
    sickness::check_slow_disks(&input.instance.id, recorded).or_else(|| {
        let watched_since = input.metrics.as_ref()?.since;
        let since = recorded.disks_recovered_at.map_or(watched_since, |at| at.max(watched_since));
        Some(Finding::from_problems(None).since(since))
    })
}

/// Whether the condition is meaningless during a hibernation, or fails only because one has just ended.
pub(crate) fn is_excused_by_hibernation(condition: &Condition, status: &Status, now: Timestamp) -> bool {
    if status.is_expected_down() {
        // `MembersObserved` is not recorded then. It is only added to report that the whole status is out of date.
        return !condition.kind.has(Trait::Hibernated) && condition.kind != ConditionKind::MembersObserved;
    }
    let has_just_woken =
        status.hibernation.is_some() || status.woken_at.is_some_and(|at| !has_elapsed(at, GRACE_AFTER_WAKE, now));
    has_just_woken && !condition.holds && condition.kind.has(Trait::LagsAfterWake)
}
