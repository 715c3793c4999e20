//! The recent health checks of one voter.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    observed::Process,
    recorded::sickness::{Ailment, Symptom, Topic},
};
use jiff::{SignedDuration, Timestamp};

use super::round::Voter;

/// This many outages in a row raise a finding.
const OUTAGES_FOR_FINDING: u32 = 3;
/// Outages are in a row if the member served for less than this between them.
const MAX_GAP_BETWEEN_OUTAGES: SignedDuration = SignedDuration::from_secs(60);
/// How long the member must serve without an outage before its finding is resolved.
const STABLE_UPTIME: SignedDuration = SignedDuration::from_mins(2);

/// A disk that takes an election timeout for one fsync has stalled.
const STALLED_FSYNC_MICROS: u64 = 1_000_000;
/// A member with a stalled disk is idle between two elections, so the evidence counts for this long.
const STALL_EVIDENCE_LIFETIME: SignedDuration = SignedDuration::from_secs(60);

#[derive(Debug)]
pub(super) struct HealthCheckHistory {
    pub ordinal: u32,
    /// Since when it has served without an interruption.
    serves_since: Option<Timestamp>,
    outages: Option<OutageStreak>,
    /// The last evidence of a stalled disk.
    stalled_at: Option<Timestamp>,
}

/// Outages in a row. Either all of them were overloads, or none was.
#[derive(Debug, Clone, Copy)]
struct OutageStreak {
    times: u32,
    since: Timestamp,
    symptom: Option<Symptom>,
}

impl HealthCheckHistory {
    pub fn from_first_check(voter: &Voter<'_>, now: Timestamp) -> Self {
        Self { ordinal: voter.ordinal, serves_since: voter.serves().then_some(now), outages: None, stalled_at: None }
    }

    /// Adds a health check. `others_serve` is whether a majority of the voters passed their health checks.
    pub fn add(&mut self, status: &Status, voter: &Voter<'_>, others_serve: bool, now: Timestamp) {
        self.track_disk_stall(voter, now);
        if voter.serves() {
            let since = *self.serves_since.get_or_insert(now);
            self.outages.take_if(|_| has_elapsed(since, STABLE_UPTIME, now));
            return;
        }

        let Some(since) = self.serves_since.take() else { return };
        let is_planned = status.member(self.ordinal).is_some_and(|record| record.planned_stop.is_some());
        let is_excused = is_planned || status.is_defragmenting(self.ordinal) || !voter.member.process.may_run();
        if (others_serve || voter.member.is_overloaded()) && !is_excused {
            self.record_outage(status, voter.member.symptom, since, now);
        }
    }

    pub fn has_stalled_disk(&self) -> bool {
        self.stalled_at.is_some()
    }

    /// Whether it has recently had an unplanned outage or a stalled disk.
    pub fn has_recent_trouble(&self) -> bool {
        self.outages.is_some() || self.has_stalled_disk()
    }

    /// Whether it has served for long enough to resolve a finding.
    pub fn is_stable(&self, now: Timestamp) -> bool {
        self.has_served_for(STABLE_UPTIME, now)
    }

    /// Whether its next outage would continue the streak.
    pub fn is_unsteady(&self, now: Timestamp) -> bool {
        !self.has_served_for(MAX_GAP_BETWEEN_OUTAGES, now)
    }

    /// The finding and its start, if there were enough outages.
    pub fn ailment(&self) -> Option<(Ailment, Timestamp)> {
        let OutageStreak { times, since, symptom } =
            self.outages.filter(|outages| outages.times >= OUTAGES_FOR_FINDING)?;
        Some((Ailment::MissesChecks { ordinal: self.ordinal, times, symptom }, since))
    }

    fn has_served_for(&self, time: SignedDuration, now: Timestamp) -> bool {
        self.serves_since.is_some_and(|since| has_elapsed(since, time, now))
    }

    /// Counts an outage of a member that had served `since` that time.
    fn record_outage(&mut self, status: &Status, symptom: Option<Symptom>, since: Timestamp, now: Timestamp) {
        let recorded = status.sickness.finding(Topic::Stability(self.ordinal)).and_then(|sick| match sick.ailment {
            Ailment::MissesChecks { times, symptom, .. } => Some(OutageStreak { times, since: sick.since, symptom }),
            _ => None,
        });
        let in_a_row = self.outages.filter(|_| !has_elapsed(since, MAX_GAP_BETWEEN_OUTAGES, now));

        let is_overload = |symptom: Option<Symptom>| symptom.is_some_and(Symptom::is_overload);
        let is_alike = |earlier: &OutageStreak| is_overload(earlier.symptom) == is_overload(symptom);
        let earlier = recorded.filter(is_alike).or(in_a_row.filter(is_alike));
        let earlier = earlier.unwrap_or(OutageStreak { times: 0, since: now, symptom });

        // An unexplained outage does not replace the symptom of the earlier outages.
        let explained = symptom.filter(|symptom| *symptom != Symptom::Unexplained);
        let symptom = explained.or(earlier.symptom).or(symptom);
        self.outages = Some(OutageStreak { times: earlier.times.saturating_add(1), since: earlier.since, symptom });
    }

    /// Updates the evidence of a stalled disk. Must be called before the health check updates `serves_since`.
    fn track_disk_stall(&mut self, voter: &Voter<'_>, now: Timestamp) {
        let member = voter.member;
        // The liveness is sampled before the health check, and a member that serves often waits for its disk.
        let has_kept_failing = self.serves_since.is_none() && !voter.serves();
        let waits = match member.symptom {
            Some(symptom) => symptom == Symptom::WaitsForDisk,
            None => has_kept_failing && member.liveness.is_some_and(|liveness| liveness.waits_for_disk),
        };
        let is_slow = voter.fsync_micros().map(|micros| micros >= STALLED_FSYNC_MICROS);

        let has_exited = matches!(member.process, Process::Exited { .. } | Process::Absent);
        if waits || is_slow == Some(true) {
            self.stalled_at = Some(now);
        } else if has_exited || member.is_overloaded() || (voter.serves() && is_slow == Some(false)) {
            self.stalled_at = None;
        }
        self.stalled_at.take_if(|at| has_elapsed(*at, STALL_EVIDENCE_LIFETIME, now));
    }
}
