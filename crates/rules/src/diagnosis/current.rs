//! Adjusts the stored conditions to the time of a read.

use cetcd_core::{
    Status,
    base::clock::is_over,
    report::{
        condition::{self, Condition, ConditionKind, Trait},
        reason::Reason,
    },
};
use jiff::{SignedDuration, Timestamp};

/// How long backups and Prometheus get to catch up after a wake.
const CATCH_UP: SignedDuration = SignedDuration::from_mins(10);

/// Reports that the controller has not observed the instance `since` that time.
pub fn mark_stale(conditions: &mut Vec<Condition>, why: impl Into<Reason>, since: Timestamp) {
    // A problem stays listed until it is seen to be over. A passed check is unknown by now.
    conditions.retain(|condition| !condition.holds);
    condition::set(conditions, ConditionKind::MembersObserved, false, why, since);
}

/// Removes the conditions that are meaningless during a hibernation, or that fail only because one has just ended.
pub fn excuse(conditions: &mut Vec<Condition>, status: &Status, now: Timestamp) {
    if status.expects_no_service() {
        // `MembersObserved` is not recorded then. It is only added to report that the whole status is out of date.
        conditions.retain(|one| one.kind.has(Trait::Hibernated) || one.kind == ConditionKind::MembersObserved);
    } else if status.hibernation.is_some() || status.woken_at.is_some_and(|at| !is_over(at, CATCH_UP, now)) {
        conditions.retain(|one| one.holds || !one.kind.has(Trait::LagsAfterWake));
    }
}
