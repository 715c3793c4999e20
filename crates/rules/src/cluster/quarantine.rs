//! Tracks quarantined member data, and decides how long it is kept.
//!
//! A member's data is quarantined before the member rejoins, if it is damaged or differs from the majority's. A forced
//! recovery also quarantines the data of all members but the survivor. That data may contain writes that the cluster
//! has lost, so it stays until a person removes it. Other copies expire, and do so early if the disk is nearly full.

use cetcd_core::{
    Status,
    base::running_time::{Expiry, Now},
    observed::Observed,
    recorded::quarantine::Quarantined,
    report::reason::{Fact, Reason},
};
use jiff::Timestamp;

use crate::cluster::inputs::Inputs;

/// The name prefix for data that is quarantined at `now`. The names sort by time.
pub fn name_prefix(now: Timestamp) -> String {
    now.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// Returns the quarantined copies to record. If they could not be listed, the record is unchanged.
pub fn copies_to_record(status: &Status, observed: &Observed, now: Timestamp) -> Vec<Quarantined> {
    let Some(names) = &observed.quarantine.names else { return status.quarantined.clone() };
    let from_archive = status.restored.as_ref().filter(|restored| restored.is_recovery);
    let recovers = status.quorum.recovery().is_some()
        || status.restore.in_progress().is_some_and(|begun| begun.is_recovery)
        || from_archive.is_some_and(|restored| !restored.left_behind.is_empty());
    let forced_at = status.recovered.as_ref().map(|recovered| recovered.at);
    let recovered_at = forced_at.max(from_archive.map(|restored| restored.at)).map(name_prefix);
    let note = |name: &String| {
        let known = status.quarantined.iter().find(|copy| copy.name == *name).cloned();
        let copy = known.unwrap_or_else(|| Quarantined {
            name: name.clone(),
            since: now,
            running_since: None,
            is_last_copy: recovers
                || !status.differences.is_empty()
                || recovered_at.as_ref().is_some_and(|at| name <= at),
        });
        Quarantined { running_since: copy.running_since.or(Some(observed.running_time)), ..copy }
    };
    names.iter().map(note).collect()
}

fn expiry(inputs: &Inputs<'_>, copy: &Quarantined) -> Expiry {
    let retention = inputs.policies.quarantine_retention;
    let at = copy.since.saturating_add(retention).unwrap_or(Timestamp::MAX);
    Expiry { at, running: copy.running_since.map(|since| since.after(retention)) }
}

/// The oldest copy that is due for deletion.
pub fn oldest_expired_copy<'a>(inputs: &Inputs<'a>) -> Option<&'a Quarantined> {
    let kept = &inputs.observed.quarantine;
    let names = kept.names.as_ref()?;
    let now = Now { clock: inputs.now, running: inputs.observed.running_time };
    let is_over = |copy: &Quarantined| expiry(inputs, copy).has_passed(now);
    let may_go = |copy: &&Quarantined| !copy.is_last_copy && names.contains(&copy.name);
    let due = inputs.status.quarantined.iter().filter(may_go).filter(|copy| inputs.is_disk_low() || is_over(copy));
    due.min_by_key(|copy| (copy.since, &copy.name))
}

/// Returns whether no copy needs a person's decision, and a description of the copies with their expiry times.
pub fn describe(inputs: &Inputs<'_>) -> (bool, Reason) {
    let folder = &inputs.observed.quarantine.folder;
    let path = |copy: &Quarantined| format!("{folder}/{}", copy.name);
    let (last, others): (Vec<_>, Vec<_>) = inputs.status.quarantined.iter().partition(|copy| copy.is_last_copy);
    let paths: Vec<String> = last.iter().map(|copy| path(copy)).collect();
    let may_hold = (!paths.is_empty()).then(|| Fact::MayHoldLostWrites { paths: paths.join(" ") });
    let kept = others.into_iter().map(|copy| Fact::KeptUntil { path: path(copy), until: expiry(inputs, copy).at });
    (last.is_empty(), Reason::from(may_hold).and(kept.collect::<Reason>()))
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        base::running_time::RunningTime,
        observed::quarantine::QuarantineFolder,
        recorded::recovery::{QuorumState, Recovered, Recovery, Survivor},
        report::disk::Room,
    };
    use jiff::SignedDuration;

    use super::*;
    use crate::{
        cluster::policies::Policies,
        testing::{self, PlannerFixture, at},
    };

    const DAY: i64 = 24 * 3600;

    fn observed(names: &[&str]) -> Observed {
        let names = Some(names.iter().map(|name| (*name).to_owned()).collect());
        let quarantine = QuarantineFolder { folder: "/quarantine".to_owned(), names, room: None };
        Observed { quarantine, ..Observed::default() }
    }

    /// A status in which these copies were first observed a day apart.
    fn with(names: &[&str]) -> Status {
        let mut status = testing::status(3);
        for (day, count) in (0..).zip(1..=names.len()) {
            let seen = Observed { running_time: running(day), ..observed(&names[..count]) };
            status.quarantined = copies_to_record(&status, &seen, at(day * DAY));
        }
        status
    }

    /// Copies are kept for a week.
    fn given() -> PlannerFixture {
        let quarantine_retention = SignedDuration::from_hours(7 * 24);
        PlannerFixture {
            policies: Policies { quarantine_retention, ..Policies::default() },
            ..PlannerFixture::default()
        }
    }

    fn running(day: i64) -> RunningTime {
        RunningTime((day * DAY).unsigned_abs())
    }

    fn next(status: &Status, observed: &Observed, day: i64) -> Option<String> {
        next_by_clock(status, &Observed { running_time: running(day), ..observed.clone() }, day)
    }

    #[test]
    fn clock_alone_expires_no_copy() {
        assert_eq!(next_by_clock(&with(&["a"]), &observed(&["a"]), 30), None);
    }

    fn next_by_clock(status: &Status, observed: &Observed, day: i64) -> Option<String> {
        let (given, instance) = (given(), testing::instance(3));
        let inputs = given.inputs(&instance, status, observed, at(day * DAY));
        oldest_expired_copy(&inputs).map(|copy| copy.name.clone())
    }

    #[test]
    fn copies_go_after_their_time_and_the_oldest_first() {
        let (status, seen) = (with(&["b", "a"]), observed(&["b", "a"]));
        assert_eq!([6, 7, 9].map(|day| next(&status, &seen, day)), [None, Some("b".to_owned()), Some("b".to_owned())]);
    }

    #[test]
    fn copies_give_way_where_the_disk_is_nearly_full() {
        let (status, mut seen) = (with(&["b", "a"]), observed(&["b", "a"]));
        seen.quarantine.room = Some(Room { size: 1 << 40, free: 1 << 30 });
        assert_eq!(next(&status, &seen, 1).as_deref(), Some("b"));
    }

    #[test]
    fn what_cannot_be_read_is_neither_forgotten_nor_removed() {
        let (mut status, mut seen) = (with(&["a"]), observed(&["a"]));
        seen.quarantine.names = None;
        status.quarantined = copies_to_record(&status, &seen, at(DAY));
        assert_eq!((status.quarantined.len(), next(&status, &seen, 30)), (1, None));
    }

    #[test]
    fn what_a_recovery_by_force_quarantined_stays_until_a_person_removes_it() {
        let survivor = Survivor { ordinal: 0, index: 1, revision: 1, ..Survivor::default() };
        let mut status = testing::status(3);
        status.quorum = QuorumState::Recovering(Recovery::new(survivor.clone(), at(0)));
        let mut seen = observed(&["a"]);
        seen.quarantine.room = Some(Room { size: 1 << 40, free: 1 << 30 });
        status.quarantined = copies_to_record(&status, &seen, at(1));
        (status.quorum, status.recovered) = (QuorumState::Held, Some(Recovered::new(survivor, at(9))));
        assert_eq!(next(&status, &seen, 300), None);
        let (given, instance) = (given(), testing::instance(3));
        let (is_settled, reason) = describe(&given.inputs(&instance, &status, &seen, at(300 * DAY)));
        assert!(!is_settled && reason.english().contains("rm -r /quarantine/a"), "{reason}");
        // Copies from before the end of an earlier release's recovery may also contain lost writes. Later ones do not.
        let (before, after) = (name_prefix(at(5)), name_prefix(at(100)));
        let found = copies_to_record(&status, &observed(&[&before, &after]), at(200));
        assert_eq!(found.iter().map(|copy| copy.is_last_copy).collect::<Vec<_>>(), [true, false]);
    }
}
