//! Answers whether an outage is planned, from the recorded stops and defragmentations. See
//! `docs/design/diagnosis.md#planned-stops`.

use cetcd_core::{
    Status,
    recorded::{planned_stop::Cause, status::Defragmenting},
    report::condition::{ConditionKind, is_transient},
};
use jiff::{SignedDuration, Timestamp};

/// The time within which the controller reports that a member which is being defragmented does not serve.
const TIME_TO_NOTICE: SignedDuration = SignedDuration::from_secs(90);

/// What a status says about planned outages.
pub trait PlannedOutages {
    /// The cause of a member's planned stop.
    fn stop_cause(&self, ordinal: u32) -> Option<Cause>;

    /// Whether any member is in a planned stop or a defragmentation that has not expired.
    fn has_planned_stop(&self, now: Timestamp) -> bool;

    /// Whether the condition fails only because of a planned stop that has not expired.
    fn fails_due_to_planned_stop(&self, kind: ConditionKind, now: Timestamp) -> bool;

    /// Whether the condition fails because of an election or a planned stop.
    fn fails_transiently(&self, kind: ConditionKind) -> bool;

    /// Since when the whole cluster is out of service as planned. The defragmentation of the only member counts before
    /// the controller has observed its effect.
    fn planned_outage_since(&self, now: Timestamp) -> Option<Timestamp>;
}

impl PlannedOutages for Status {
    fn stop_cause(&self, ordinal: u32) -> Option<Cause> {
        Some(self.member(ordinal)?.planned_stop?.cause)
    }

    fn has_planned_stop(&self, now: Timestamp) -> bool {
        // A request may have read the clock just before the stop was recorded.
        let is_current = |since: Timestamp, limit: SignedDuration| now.duration_since(since).abs() < limit;
        let mut stops = self.members.iter().filter_map(|record| record.planned_stop);

        stops.any(|stop| is_current(stop.since, stop.cause.max_duration()))
            || self.defragmenting.is_some_and(|running| is_current(running.since, Defragmenting::MAX_DURATION))
    }

    fn fails_due_to_planned_stop(&self, kind: ConditionKind, now: Timestamp) -> bool {
        self.has_planned_stop(now) && self.conditions.iter().any(|one| one.kind == kind && one.is_planned())
    }

    fn fails_transiently(&self, kind: ConditionKind) -> bool {
        self.conditions.iter().any(|one| one.kind == kind && !one.holds && is_transient(&one.reason))
    }

    fn planned_outage_since(&self, now: Timestamp) -> Option<Timestamp> {
        let quorum = self.conditions.iter().find(|one| one.kind == ConditionKind::Quorum)?;
        if !quorum.holds {
            return quorum.is_planned().then_some(quorum.since);
        }

        let since = self.defragmenting.filter(|_| self.members.len() == 1)?.since;
        (now.duration_since(since) <= TIME_TO_NOTICE).then_some(since)
    }
}
