//! Derives an archive's state and findings from its record. No I/O.

use cetcd_core::{
    Instance, Status,
    recorded::{
        backup::timeline::VersionAbsence,
        lineage::detection::{Stretch, WatchReport},
        status::Defragmenting,
    },
    report::{
        condition::{ConditionKind, Severity},
        finding::{Finding, Findings},
        reason::{Fact, Reason},
    },
};
use cetcd_rules::cluster::planned::PlannedOutages;
use jiff::{SignedDuration, Timestamp};

use crate::{
    Span,
    record::{ArchiveRecord, PostponedTest},
};

/// The lag at which an archive counts as failing. It is above the longest segment interval.
const MAX_LAG_SECONDS: i64 = 90;
/// The lag at which an archive counts as failing if it also reports an error.
const MAX_LAG_WITH_ERROR_SECONDS: i64 = 5;
/// The largest archive lag that a planned stop of all members can explain. The longest such stop is a defragmentation.
const MAX_PLANNED_LAG_SECONDS: i64 = Defragmenting::MAX_DURATION.as_secs() + MAX_LAG_SECONDS;
/// How long a gap raises a warning. The time is limited because a gap cannot be repaired.
const GAP_WARNING_DURATION: SignedDuration = SignedDuration::from_hours(24);

/// The state of archiving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It is turned off.
    Disabled,
    /// New writes are not restorable until a base has been taken.
    Starting,
    /// New writes are restorable.
    Archiving,
    /// New writes are not being archived.
    Failing,
    /// The instance is hibernated.
    Idle,
    /// It is turned off, but earlier writes still wait for upload.
    Stopping,
    /// Its objects are being deleted.
    Deleting,
}

impl State {
    /// The name of the state in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Starting => "starting",
            Self::Archiving => "archiving",
            Self::Failing => "failing",
            Self::Idle => "idle",
            Self::Stopping => "stopping",
            Self::Deleting => "deleting",
        }
    }
}

/// The health of an archive.
#[derive(Debug, Clone)]
pub struct Health {
    /// The state.
    pub state: State,
    /// How old the newest restorable moment is, or 0 if nothing is to be archived.
    pub lag_seconds: i64,
    /// The findings. A disabled archive has one only if it cannot be stopped or deleted.
    pub findings: Findings,
}

impl ArchiveRecord {
    /// Whether the current timeline belongs to the cluster that `status` describes.
    pub fn matches_current_cluster(&self, status: &Status) -> bool {
        let cluster = (status.cluster_id, status.recovered.as_ref().map(|recovered| recovered.at));
        self.current.as_ref().is_some_and(|current| (Some(current.cluster_id), current.recovered_at) == cluster)
    }

    /// Whether the current timeline is on the branch that `status` describes.
    pub fn is_on_current_branch(&self, status: &Status) -> bool {
        self.current.as_ref().is_some_and(|current| status.is_on_branch(current.branch.as_ref()))
    }

    /// If the watch has found that the cluster lost archived writes, and `status` does not show that yet, returns the
    /// last archived revision.
    pub fn unreported_lost_revision(&self, instance: &Instance, status: &Status) -> Option<i64> {
        let is_new = self.is_watched()
            && self.shipped.diverged
            && self.is_on_current_branch(status)
            && !status.history.is_accepted(instance);
        is_new.then_some(self.shipped.stored.revision)
    }

    /// The state of the watch, if one has started on the history that `status` describes.
    pub fn watch_report(&self, instance: &Instance, status: &Status) -> Option<WatchReport> {
        let shipped = &self.shipped;
        let has_started = self.is_watched() && self.is_current(&shipped.timeline) && shipped.resumed_at > 0;
        let is_continuing = shipped.is_watching && !shipped.diverged;
        (has_started && self.is_on_current_branch(status) && !status.history.is_accepted(instance)).then(|| {
            WatchReport {
                stretch: Stretch { timeline: shipped.timeline.clone(), first_revision: shipped.resumed_at },
                confirmed_at: is_continuing.then_some(shipped.stored.time),
            }
        })
    }

    /// Whether a watch shows that the running cluster continues `timeline`, so that a revision names the same data in both.
    /// If this is false, read the timeline's revisions from the archive.
    pub fn is_continued_by_cluster(
        &self,
        timeline: &str,
        instance: &Instance,
        status: &Status,
        now: Timestamp,
    ) -> bool {
        self.is_current(timeline)
            && self.is_on_current_branch(status)
            && !status.history.is_accepted(instance)
            && !self.shipped.diverged
            && self.shipped.error.is_empty()
            && self.health(Some(instance), status, now).state == State::Archiving
    }

    /// Everything that is wrong with the stored objects, apart from gaps.
    pub fn faults(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        facts.extend(self.scan.foreign.clone().map(|timeline| Fact::ArchiveHasSecondWriter { timeline }));
        facts.extend(self.forked.iter().cloned().map(|timeline| Fact::ArchiveForked { timeline }));
        let count = self.damaged.len();
        facts.extend(self.damaged.first().cloned().map(|object| Fact::ArchiveDamaged { count, object }));
        if !self.unreadable.is_empty() {
            let count = self.unreadable.names.len();
            facts.push(Fact::ArchiveObjectsUnreadable { count, error: self.unreadable.error.clone() });
        }
        facts.extend(self.scan.unlisted.clone().map(|error| Fact::ArchiveUnlisted { error }));
        let unavailable = self.absent.iter().filter(|(_, absence)| *absence == VersionAbsence::Unavailable);
        facts.extend(unavailable.map(|(version, _)| Fact::ArchiveNeedsVersion { version: version.clone() }));
        facts
    }

    /// Returns the health at `now`. `instance` is absent if it was deleted.
    pub fn health(&self, instance: Option<&Instance>, status: &Status, now: Timestamp) -> Health {
        let Some(instance) = instance.filter(|instance| instance.spec.meta.archive_days.is_some()) else {
            return self.health_when_off(status, now);
        };
        let started = self.current.as_ref().map(|current| current.since);
        let latest = self.current_spans().iter().rfind(|span| self.is_current(&span.timeline)).map(|span| span.to.time);
        let since = latest.or(started).max(status.woken_at).unwrap_or(now);
        let seconds = now.duration_since(since).as_secs().max(0);
        let is_open = self.matches_current_cluster(status) && self.open_span().is_some();
        // No base is taken until the watch runs.
        let awaits_watch = self.is_watched() && !self.shipped.is_watching && self.error.is_empty();
        let error = if is_open || awaits_watch { &self.shipped.error } else { &self.error };
        let limit = if error.is_empty() { MAX_LAG_SECONDS } else { MAX_LAG_WITH_ERROR_SECONDS };
        let is_behind = is_open && seconds > limit && !self.is_lag_from_planned_stop(status, seconds, now);
        let state = if status.is_expected_down() && self.shipped.spool_bytes == 0 {
            State::Idle
        } else if is_behind || (!is_open && !error.is_empty()) {
            State::Failing
        } else if is_open && self.shipped.stored.index > 0 {
            State::Archiving
        } else {
            State::Starting
        };
        let lag_seconds = if state == State::Idle { 0 } else { seconds };
        let since_start = started.unwrap_or(instance.created_at);
        let mut findings = vec![(ConditionKind::ArchiveIntact, self.integrity_finding(state, since_start, now))];
        findings.extend(self.size_limit_finding(since_start).map(|found| (ConditionKind::ArchiveWindowKept, found)));
        if state == State::Failing {
            let fact = match (is_open, error.clone()) {
                (false, error) => Fact::ArchiveNeedsBase { error },
                (true, error) if error.is_empty() => Fact::ArchiveBehind { seconds },
                (true, error) => Fact::ArchiverFailing { seconds, error },
            };
            let since = if started.is_some() { since } else { since_start };
            findings.insert(0, (ConditionKind::ArchiveCurrent, Finding::new(false, fact).since(since)));
        } else if state != State::Starting {
            findings
                .insert(0, (ConditionKind::ArchiveCurrent, Finding::new(true, Reason::default()).since(since_start)));
        }
        Health { state, lag_seconds, findings }
    }

    /// Whether the lag comes from a planned stop of all members, during which nothing is written. This stays true for a
    /// few seconds after the stop, until the archiver notices that the members are back. It is always false while
    /// segments wait for upload.
    fn is_lag_from_planned_stop(&self, status: &Status, lag_seconds: i64, now: Timestamp) -> bool {
        let Some(quorum) = status.conditions.iter().find(|one| one.kind == ConditionKind::Quorum) else { return false };
        let seconds_since = |time: Timestamp| now.duration_since(time).as_secs();
        let has_just_returned = quorum.holds
            && seconds_since(quorum.since) <= MAX_LAG_WITH_ERROR_SECONDS
            && lag_seconds <= MAX_PLANNED_LAG_SECONDS;
        let began_with_outage = |since| lag_seconds <= seconds_since(since) + MAX_LAG_SECONDS;

        let is_explained = has_just_returned || status.planned_outage_since(now).is_some_and(began_with_outage);
        is_explained && !self.is_watched() && self.shipped.spool_bytes == 0
    }

    fn health_when_off(&self, status: &Status, now: Timestamp) -> Health {
        let is_idle = status.is_asleep() && self.shipped.spool_bytes == 0;
        let (state, error) = match (self.is_discarded, self.current.is_some() && !is_idle) {
            (true, false) => (State::Deleting, self.cleanup_error.clone()),
            (true, true) => (State::Deleting, String::new()),
            (false, true) => (State::Stopping, self.shipped.error.clone()),
            (false, false) => (State::Disabled, String::new()),
        };
        let mut health = Health { state, lag_seconds: 0, findings: Vec::new() };
        let since = self.current_spans().last().map_or(now, |span| span.to.time);
        let has_failed = !error.is_empty();
        let (kind, fact) = if state == State::Stopping {
            health.lag_seconds = now.duration_since(since).as_secs().max(0);
            (ConditionKind::ArchiveCurrent, Fact::ArchiverFailing { seconds: health.lag_seconds, error })
        } else {
            (ConditionKind::ArchiveIntact, Fact::ArchiveUpkeepFailed { error })
        };
        health.findings.extend(has_failed.then(|| (kind, Finding::new(false, fact).since(since))));
        health
    }

    /// Whether a restore has replaced the cluster of a timeline.
    fn is_cluster_replaced(&self, timeline: &str) -> bool {
        let own = self.timelines.iter().find(|one| one.id == timeline).and_then(|one| one.cluster_id);
        own.zip(self.current.as_ref()).is_some_and(|(own, current)| own != current.cluster_id)
    }

    /// The finding about moments that the size limit has removed. Only an archive with a size limit has one.
    fn size_limit_finding(&self, since: Timestamp) -> Option<Finding> {
        let (limit, days) = (self.max_mib?, self.retention_days);
        let earliest = self.spans.first().map(|span| span.from.time).filter(|_| self.is_shortened());
        let too_small = self.oversized_base_bytes().map(|base| Fact::ArchiveLimitTooSmall { limit, base });
        let grade = too_small.is_some().then_some(Severity::Warning);
        let facts: Vec<Fact> = too_small
            .into_iter()
            .chain(earliest.map(|earliest| Fact::ArchiveShortened { limit, days, earliest }))
            .collect();
        let (holds, reason): (bool, Reason) = (facts.is_empty(), facts.into_iter().collect());
        Some(Finding::new(holds, reason).since(since).with_severity(grade))
    }

    fn integrity_finding(&self, state: State, since: Timestamp, now: Timestamp) -> Finding {
        let mut facts = self.faults();
        let failed = self.test.as_ref().filter(|test| !test.passed);
        facts.extend(failed.map(|test| Fact::ArchiveTestFailed { error: test.message.clone() }));
        let upkeep = [&self.cleanup_error, &self.error].into_iter().find(|error| !error.is_empty());
        let upkeep = upkeep.filter(|_| self.open_span().is_some());
        facts.extend(upkeep.map(|error| Fact::ArchiveUpkeepFailed { error: error.clone() }));
        // In other states, `ArchiveCurrent` or a hibernation explains why no test runs.
        let postponed = self.postponed_test.as_ref().filter(|_| state == State::Archiving);
        facts.extend(postponed.filter(|test| !test.lacks_memory).and_then(PostponedTest::fact));
        let gap = self.gaps().pop();
        let is_past = |gap: &Span| {
            now.duration_since(gap.to.time) > GAP_WARNING_DURATION || self.is_cluster_replaced(&gap.timeline)
        };
        let is_old = facts.is_empty()
            && (gap.is_some() || !self.spared.is_empty())
            && gap.as_ref().is_none_or(is_past)
            && (self.spared.is_empty() || now.duration_since(since) > GAP_WARNING_DURATION);
        facts.extend(self.spared.iter().cloned().map(|timeline| Fact::ArchiveLeftByRecovery { timeline }));
        facts.extend(gap.as_ref().map(|gap| Fact::ArchiveGap { from: gap.from.time, to: gap.to.time }));
        // As for a snapshot, a test that the memory limit rules out is only a notice.
        let is_notice = is_old || facts.is_empty();
        facts.extend(postponed.filter(|test| test.lacks_memory).and_then(PostponedTest::fact));
        let (holds, since) = (facts.is_empty(), gap.map_or(since, |gap| gap.from.time));
        let reason: Reason = facts.into_iter().collect();
        Finding::new(holds, reason).since(since).with_severity((is_notice && !holds).then_some(Severity::Info))
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        report::condition::Condition,
        testing::{at, status},
    };

    use super::*;

    /// The quorum has held since second 0, and member 0 is being defragmented since second 1000.
    fn defragmenting(members: u8) -> Status {
        Status {
            conditions: vec![Condition::new(ConditionKind::Quorum, true, Reason::default(), at(0))],
            defragmenting: Some(Defragmenting { ordinal: 0, since: at(1000) }),
            ..status(members)
        }
    }

    #[test]
    fn defragmentation_of_the_only_member_explains_a_new_lag() {
        let is_explained =
            |status: &Status, lag, now| ArchiveRecord::default().is_lag_from_planned_stop(status, lag, at(now));

        assert!(is_explained(&defragmenting(1), 8, 1001));
        assert!(!is_explained(&defragmenting(1), 200, 1001), "the lag is older");
        assert!(!is_explained(&defragmenting(1), 200, 1200), "the member would have stopped serving");
        assert!(!is_explained(&defragmenting(3), 8, 1001), "the others accept writes");
    }

    #[test]
    fn lag_of_a_long_defragmentation_is_explained_just_after_it() {
        let status = Status { defragmenting: None, ..defragmenting(1) };
        let is_explained = |now| ArchiveRecord::default().is_lag_from_planned_stop(&status, 500, at(now));

        assert_eq!([2, 30].map(is_explained), [true, false]);
    }
}
