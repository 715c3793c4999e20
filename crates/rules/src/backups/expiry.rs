//! Decides when the snapshots go that a deletion or a copy took by itself. See `docs/design/backups.md#expiry`.

use cetcd_core::{
    base::running_time::{Expiry, Now},
    recorded::backup::Snapshot,
};
use jiff::SignedDuration;

/// How long a snapshot stays after its copy no longer needs it.
const KEPT_AFTER_COPY: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The backups of one instance.
#[derive(Debug, Clone, Copy)]
pub struct Backups<'a> {
    /// Its snapshots.
    pub snapshots: &'a [&'a Snapshot],
    /// Whether it has an archive.
    pub has_archive: bool,
}

impl<'a> Backups<'a> {
    /// The snapshots that may be deleted now, the oldest data first.
    pub fn expired(&self, now: Now) -> Vec<&'a Snapshot> {
        let has_expired = |one: &&Snapshot| !one.deleting && one.expiry().is_some_and(|end| end.has_passed(now));
        let mut expired: Vec<_> = self.snapshots.iter().copied().filter(has_expired).collect();
        expired.retain(|one| !self.is_needed(one, now));
        expired.sort_by_key(|one| one.sort_key());
        expired
    }

    /// The time until which `snapshot` is kept at least. `None` if it has no expiry, or has outlived it.
    pub fn kept_until(&self, snapshot: &Snapshot, now: Now) -> Option<jiff::Timestamp> {
        let expiry = snapshot.expiry().filter(|end| !end.has_passed(now) || !self.is_needed(snapshot, now))?;
        Some(expiry.expected_at(now))
    }

    /// Whether the snapshot stays beyond its expiry.
    fn is_needed(&self, snapshot: &Snapshot, now: Now) -> bool {
        let is_in_use = snapshot.held_until(now.clock).is_some() || !snapshot.shared_with.is_empty();
        // Without the newest snapshot, "latest" would restore one of the older backups.
        let has_others =
            self.has_archive || self.stored().any(|other| other.name != snapshot.name && !self.is_newest(other));
        snapshot.adopted || is_in_use || (self.is_newest(snapshot) && (snapshot.for_copy || has_others))
    }

    /// Whether it has the newest data, or the newest that can be restored.
    fn is_newest(&self, snapshot: &Snapshot) -> bool {
        let newest = self.stored().max_by_key(|one| one.sort_key());
        let newest_good = self.stored().filter(|one| one.is_good()).max_by_key(|one| one.sort_key());
        newest.into_iter().chain(newest_good).any(|one| one.name == snapshot.name)
    }

    fn stored(&self) -> impl Iterator<Item = &'a Snapshot> {
        self.snapshots.iter().copied().filter(|one| one.is_stored())
    }
}

/// The expiry that a snapshot which was taken for a copy must have. `copies` has the snapshots of each instance whose
/// last restore used it.
pub fn expiry_after_copy(snapshot: &Snapshot, copies: &[Vec<&Snapshot>], now: Now) -> Option<Expiry> {
    let is_checked = |one: &&Snapshot| one.is_good() && !one.is_unchecked() && one.object != snapshot.object;
    let is_needed = copies.iter().any(|own| !own.iter().any(is_checked));
    (!is_needed).then(|| snapshot.expiry().unwrap_or_else(|| now.expiry_after(KEPT_AFTER_COPY)))
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        base::running_time::RunningTime,
        recorded::backup::{
            RestoreTestReport,
            testing::{stored_snapshot, with_position},
        },
    };

    use super::*;
    use crate::testing::at;

    const START: i64 = 1000;
    const LATE: i64 = 1_000_000;

    fn now(second: i64) -> Now {
        Now { clock: at(second), running: RunningTime(second.unsigned_abs()) }
    }

    fn lasting(revision: i64) -> Snapshot {
        // The times contradict the positions.
        Snapshot { name: revision.to_string(), ..with_position(stored_snapshot("p", START - revision), 1, revision) }
    }

    fn expiring(revision: i64) -> Snapshot {
        lasting(revision).with_expiry(Some(now(START).expiry_after(SignedDuration::from_hours(1))))
    }

    fn expired(snapshots: &[Snapshot], has_archive: bool, now: Now) -> Vec<String> {
        let backups = Backups { snapshots: &Vec::from_iter(snapshots), has_archive };
        backups.expired(now).into_iter().map(|one| one.name.clone()).collect()
    }

    #[test]
    fn newest_snapshot_outlasts_every_older_backup() {
        assert_eq!(expired(&[lasting(1), expiring(2), expiring(3)], false, now(LATE)), ["2"]);
        assert_eq!(expired(&[expiring(3)], true, now(LATE)), [""; 0]);
        assert_eq!(expired(&[expiring(3)], false, now(LATE)), ["3"]);
    }

    #[test]
    fn wrong_clock_expires_nothing() {
        assert_eq!(expired(&[expiring(3)], false, Now { clock: at(LATE), ..now(START) }), [""; 0]);
        assert_eq!(expired(&[Snapshot { running_expiry: None, ..expiring(3) }], false, now(LATE)), [""; 0]);
    }

    #[test]
    fn snapshot_of_a_copy_stays_if_newest_shared_or_in_use() {
        let copy = Snapshot { for_copy: true, ..expiring(2) };
        let shared = Snapshot { shared_with: ["other".to_owned()].into(), ..copy.clone() };
        let mut held = copy.clone();
        held.hold_for("restore", at(LATE));

        assert_eq!(expired(&[copy.clone(), lasting(3)], false, now(LATE)), ["2"]);
        for kept in [vec![copy], vec![shared, lasting(3)], vec![held, lasting(3)]] {
            assert_eq!(expired(&kept, false, now(LATE)), [""; 0]);
        }
    }

    #[test]
    fn week_begins_when_every_copy_has_a_verified_backup() {
        let source = Snapshot { object: "source".to_owned(), ..lasting(1) };
        let untested = lasting(2);
        let mut tested = untested.clone();
        tested.record_restore_test(RestoreTestReport { at: at(0), passed: true, message: String::new(), millis: 1 });

        let week = Some(now(START).expiry_after(KEPT_AFTER_COPY));
        assert_eq!(expiry_after_copy(&source, &[vec![&tested], vec![&untested]], now(START)), None);
        assert_eq!(expiry_after_copy(&source, &[vec![&tested]], now(START)), week);
        assert_eq!(expiry_after_copy(&source.with_expiry(week), &[], now(LATE)), week);
    }
}
