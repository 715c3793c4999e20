//! Tests how snapshots share the space of a backup folder.

#![allow(clippy::unwrap_used)]

use cetcd_core::recorded::backup::{
    Origin, RestoreTestReport, Shortage,
    testing::{policy, stored_snapshot, with_position},
};
use proptest::prelude::*;

use super::*;
use crate::{
    backups::retention,
    testing::{at, instance},
};

const MB: u64 = 1_000_000;
const HOUR: i64 = 3600;
const SIZE: u64 = 50 * MB;

/// A disk that gets hourly snapshots.
struct Disk {
    size: u64,
    policy: Policy,
    snapshots: Vec<Snapshot>,
    hour: i64,
    branch: u64,
    holds_retention: bool,
    spared: Vec<String>,
    archive_reserve: Option<u64>,
}

impl Disk {
    fn new(megabytes: u64) -> Self {
        let policy = Policy { thins: true, ..policy("p", 3600, 24) };
        Self {
            size: megabytes * MB,
            policy,
            snapshots: vec![],
            hour: 0,
            branch: 1,
            holds_retention: false,
            spared: vec![],
            archive_reserve: None,
        }
    }

    fn folder(&self) -> Folder {
        let free = self.size.saturating_sub(self.snapshots.iter().map(stored_bytes).sum());
        let archive_reserve = self.archive_reserve;
        Folder { location: "here".to_owned(), free, is_shared: true, largest_restore: 0, archive_reserve }
    }

    fn can_restore(&self) -> bool {
        self.folder().free >= RESERVE_BYTES + restore_bytes(&instance(1).spec, SIZE) + SIZE
    }

    fn shortage(&self, known: Option<Shortage>) -> Option<Shortage> {
        let mut demand = SpaceDemand::default();
        demand.add_instance(&instance(1).spec, &[&self.policy], &self.snapshots);
        demand.shortage(&self.folder(), known, at(0))
    }

    /// Returns whether the snapshot was stored.
    fn take(&mut self, bytes: u64) -> bool {
        self.hour += 1;
        let attempt = SnapshotAttempt {
            policy: &self.policy,
            snapshots: &self.snapshots.clone(),
            folder: &self.folder(),
            database_bytes: bytes,
            restore_bytes: restore_bytes(&instance(1).spec, bytes),
            has_archive: self.archive_reserve.is_some(),
            is_retry: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            holds_retention: self.holds_retention,
            spared: &self.spared,
        };
        match attempt.decide(at(0)) {
            SpaceDecision::Reserved { .. } => return false,
            SpaceDecision::Thin { surplus, .. } => self.snapshots.retain(|one| !surplus.contains(&one)),
            SpaceDecision::Take => {}
        }
        if self.folder().free < RESERVE_BYTES + bytes {
            return false;
        }

        let mut snapshot = with_position(stored_snapshot("p", self.hour * HOUR), self.branch, self.hour);
        let contents = snapshot.contents.as_mut().unwrap();
        contents.bytes = bytes;
        contents.stored_bytes = bytes;
        snapshot.location = Some("here".to_owned());
        self.snapshots.push(snapshot);
        true
    }

    /// Returns how many were stored.
    fn take_many(&mut self, count: usize) -> usize {
        (0..count).filter(|_| self.take(SIZE)).count()
    }
}

#[test]
fn backups_continue_and_a_restore_always_fits() {
    let mut disk = Disk::new(1000);
    for _ in 0..1000 {
        assert!(disk.take(SIZE) && disk.can_restore());
    }
    let ages: Vec<i64> = disk.snapshots.iter().map(|one| disk.hour - one.taken_at().as_second() / HOUR).collect();
    assert_eq!((ages.len(), ages[0]), (10, 999));
    assert!(ages.iter().filter(|age| **age < 24).count() >= 4, "{ages:?}");
}

#[test]
fn thinning_takes_the_last_snapshot_before_a_key_drop_last() {
    let mut disk = Disk::new(1000);
    disk.take_many(5);
    disk.snapshots[1].precedes_key_drop = true;
    let is_kept = |disk: &Disk| disk.snapshots.iter().any(|one| one.precedes_key_drop);

    assert_eq!(disk.take_many(100), 100);
    assert!(is_kept(&disk));

    // This leaves room for the oldest snapshot, the newest and the next one.
    disk.size = 520 * MB;
    disk.archive_reserve = Some(360 * MB);
    assert!(disk.take(SIZE) && !is_kept(&disk));
}

#[test]
fn thinning_keeps_the_archive_running() {
    let reserve = 600 * MB;
    let mut disk = Disk { archive_reserve: Some(reserve), ..Disk::new(2400) };
    for _ in 0..100 {
        assert!(disk.take(SIZE));
        assert!(disk.folder().free >= reserve + SIZE + GROWTH_BYTES, "{} in hour {}", disk.folder().free, disk.hour);
    }
}

#[test]
fn thinning_on_a_small_disk_leaves_the_archive_room_for_a_base() {
    let reserve = 200 * MB;
    let mut disk = Disk { archive_reserve: Some(reserve), ..Disk::new(280) };
    for _ in 0..10 {
        assert!(disk.take(18 * MB));
        assert!(disk.folder().free >= reserve + 18 * MB, "{} in hour {}", disk.folder().free, disk.hour);
    }
}

#[test]
fn snapshots_of_any_policy_stop_before_the_archive_would() {
    for thins in [false, true] {
        let reserve = 900 * MB;
        let mut disk = Disk { archive_reserve: Some(reserve), ..Disk::new(1030) };
        disk.policy.thins = thins;
        assert_eq!(disk.take_many(10), 2);
        assert!(disk.folder().free >= reserve);
    }
}

#[test]
fn archives_leave_room_for_the_largest_work_that_can_fit() {
    let spec = instance(3).spec;
    let mut demand = SpaceDemand::default();
    demand.has_archive = true;
    demand.add_archive(&spec, 1000 * MB, 500 * MB);
    let room = |free: u64| demand.room_beside_archives(&Folder { free: free * MB, ..Disk::new(0).folder() });

    let for_restore = RESERVE_BYTES + restore_bytes(&spec, 1000 * MB);
    assert_eq!([room(9000), room(4000), room(3000), room(600)], [for_restore, for_restore, 1200 * MB, 0]);
    assert_eq!(demand.room_beside_archives(&Folder { is_shared: false, ..Disk::new(9000).folder() }), 0);
}

#[test]
fn nothing_is_deleted_for_an_archive_that_would_still_lack_room() {
    let mut disk = Disk::new(1000);
    disk.take_many(8);
    disk.archive_reserve = Some(900 * MB);
    assert!(disk.take(SIZE));
    assert_eq!(disk.snapshots.len(), 9);
}

#[test]
fn forecast_includes_the_reserve_of_archives() {
    let mut disk = Disk::new(1700);
    disk.take(SIZE);
    assert_eq!(disk.shortage(None), None);

    disk.archive_reserve = Some(425 * MB);
    assert!(disk.shortage(None).is_some());
}

#[test]
fn backups_continue_on_a_disk_that_is_too_small_for_a_restore() {
    assert_eq!(Disk::new(320).take_many(100), 100);
}

#[test]
fn nothing_is_deleted_if_that_would_not_make_room() {
    let mut disk = Disk::new(1000);
    disk.take_many(8);
    assert!(!disk.take(900 * MB));
    assert_eq!(disk.snapshots.len(), 8);
}

#[test]
fn other_policies_and_unaccepted_losses_keep_everything_and_room_for_a_restore() {
    for is_loss in [false, true] {
        let mut disk = Disk::new(1000);
        disk.policy.thins = is_loss;
        disk.holds_retention = is_loss;
        assert_eq!((disk.take_many(30), disk.snapshots.len()), (12, 12));
        assert!(disk.can_restore());
    }
}

#[test]
fn full_policy_still_replaces_its_snapshots() {
    let mut disk = Disk::new(1000);
    disk.policy = policy("p", 3600, 12);
    assert_eq!(disk.take_many(13), 13);
}

#[test]
fn first_snapshot_shows_that_the_retention_will_not_fit() {
    for (megabytes, fits) in [(1600, false), (1700, true)] {
        let mut disk = Disk::new(megabytes);
        assert_eq!(disk.shortage(None), None);
        for _ in 0..20 {
            disk.take(SIZE);
            assert_eq!(disk.shortage(None).is_none(), fits);
        }
    }
}

#[test]
fn warning_clears_with_the_named_space_or_a_shorter_retention() {
    let mut disk = Disk::new(1690);
    disk.take(SIZE);
    let known = disk.shortage(None);
    disk.size += 200 * MB;
    assert_eq!(disk.shortage(known), known);

    disk.policy.settings.max_count = 23;
    assert_eq!(disk.shortage(known), None);
    disk.policy.settings.max_count = 24;
    disk.size = SIZE + known.unwrap().needed;
    assert_eq!(disk.shortage(known), None);
}

#[test]
fn forecast_counts_overlapping_tiers_once() {
    let mut policy = policy("p", 3600, 24);
    policy.tiers = cetcd_core::desired::policy::Tiers { hourly: 48, daily: 7, weekly: 4 };
    assert_eq!(retention::max_snapshots_kept(&policy), 48 + 5 + 3);
}

proptest! {
    #[test]
    fn thinning_spares_protected_snapshots_and_always_yields_a_new_one(
        megabytes in 300..2000_u64,
        archive_reserve in prop::option::of(200 * MB..500 * MB),
        steps in prop::collection::vec((1..150_u64, 0..40), 10..50),
    ) {
        let mut disk = Disk { archive_reserve, ..Disk::new(megabytes) };
        let mut protected = Vec::new();
        for (size, event) in steps {
            let before = disk.snapshots.clone();
            disk.holds_retention = event == 39;
            let is_taken = disk.take(size * MB);

            let own = || before.iter().filter(|one| one.policy().is_some());
            let ends = [own().next(), own().next_back(), own().rfind(|one| one.is_verified())];
            for gone in before.iter().filter(|one| !disk.snapshots.contains(one)) {
                prop_assert!(is_taken && !disk.holds_retention);
                prop_assert!(!ends.contains(&Some(gone)) && !protected.contains(&gone.name), "{}", gone.name);
            }

            let Some(newest) = disk.snapshots.last_mut().filter(|_| is_taken) else { continue };
            protected.extend((event < 6).then(|| newest.name.clone()));
            match event {
                0 => newest.origin = Origin::Manual,
                1 => newest.hold_for("restore", at(0)),
                2 => newest.test_wanted = true,
                3 => newest.shared_with = ["other".to_owned()].into(),
                4 => disk.spared.push(newest.object.clone()),
                5 => disk.branch += 1,
                6..20 => {
                    newest.restore_test =
                        Some(RestoreTestReport { at: at(0), passed: true, message: String::new(), millis: 1 });
                }
                _ => {}
            }
        }
    }
}

#[test]
fn archive_yields_everything_only_if_the_snapshot_then_fits() {
    let mut disk = Disk::new(10_000);
    assert!(disk.take(SIZE));
    let yields = |free: u64, archive: u64, holds_retention: bool| {
        let attempt = SnapshotAttempt {
            policy: &disk.policy,
            snapshots: &disk.snapshots,
            folder: &Folder { free: free * MB, ..disk.folder() },
            database_bytes: SIZE,
            restore_bytes: 0,
            has_archive: false,
            is_retry: false,
            holds_retention,
            spared: &[],
            running_time: RunningTime::default(),
        };
        attempt.needs_whole_archive(archive * MB, at(HOUR))
    };

    assert!(yields(110, 100, false));
    assert!(!yields(160, 100, false));
    assert!(!yields(110, 20, false));
    assert!(!yields(110, 100, true));
}
