//! Tests of the backup planner.

#![allow(clippy::unwrap_used)]

use cetcd_core::recorded::backup::{
    MemoryShortage, Origin, RestoreTestReport,
    testing::{contents, manual_snapshot, policy, stored_snapshot},
};
use proptest::prelude::*;

use super::*;
use crate::testing::at;

/// The name of the snapshot that the current change begins with.
const CHANGE: &str = "before-v3.6.0-2";

fn id() -> InstanceId {
    InstanceId::parse("etcd-abcd1234").unwrap()
}

fn plan(policies: &[Policy], snapshots: &[Snapshot], now: i64) -> Next {
    next_step(
        &Observation {
            instance: &id(),
            born: at(0),
            ready: true,
            hibernating: false,
            policies,
            snapshots,
            before_change: CHANGE,
            holds_retention: false,
            unconfirmed: &[],
            has_kept_archive: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            final_retention: jiff::SignedDuration::from_hours(1),
        },
        at(now),
    )
}

fn take(name: &str) -> Next {
    Next::Take { name: name.to_owned() }
}

fn passed() -> RestoreTestReport {
    RestoreTestReport { at: at(0), passed: true, message: String::new(), millis: 1 }
}

#[test]
fn what_was_asked_for_is_taken_before_what_a_policy_wants() {
    let mut of_policy = manual_snapshot("p-1", 1);
    of_policy.origin = Origin::Policy { policy: "p".to_owned() };
    assert_eq!(plan(&[], &[of_policy, manual_snapshot("second", 6), manual_snapshot("first", 5)], 10), take("first"));
}

#[test]
fn automatic_restore_test_waits_for_a_restore_of_its_snapshot() {
    let mut snapshot = Snapshot { state: SnapshotState::Done, ..manual_snapshot("m", 1) };
    let test = Next::RestoreTest { name: "m".to_owned() };
    snapshot.hold_for("restore", at(5));
    assert_eq!(plan(&[], &[snapshot.clone()], 10), Next::Wait { until: snapshot.held_until(at(10)) });
    assert_eq!(plan(&[], &[Snapshot { test_wanted: true, ..snapshot.clone() }], 10), test);
    snapshot.held_for.clear();
    assert_eq!(plan(&[], &[snapshot], 10), test);
}

#[test]
fn a_removal_that_is_refused_keeps_nothing_else_from_being_done() {
    let mut refused = manual_snapshot("old", 1);
    (refused.state, refused.deleting) = (SnapshotState::Done, true);
    let delete = Next::Delete { name: "old".to_owned() };
    assert_eq!(plan(&[], &[refused.clone(), manual_snapshot("new", 5)], 10), delete);
    refused.record_refused_deletion("403".to_owned(), at(10));
    assert_eq!(plan(&[], &[refused.clone(), manual_snapshot("new", 5)], 11), take("new"));
    assert_eq!(plan(&[], &[refused.clone()], 11), Next::Wait { until: Some(at(15)) });
    assert_eq!(plan(&[], &[refused.clone()], 15), delete);
    refused.record_refused_deletion("403".to_owned(), at(15));
    assert_eq!(plan(&[], &[refused], 16), Next::Wait { until: Some(at(25)) });
}

#[test]
fn a_snapshot_of_a_change_that_was_cancelled_is_removed_and_that_of_one_under_way_is_left_to_it() {
    let mut before = manual_snapshot("before-v3.6.0-1", 1);
    before.origin = Origin::BeforeUpgrade { version: cetcd_core::EtcdVersion::new(3, 6, 0) };
    before.begin_attempt(at(2));
    assert_eq!(plan(&[], &[before.clone()], 3), Next::Collect { name: before.name.clone() });
    before.name = CHANGE.to_owned();
    assert_eq!(plan(&[], &[before], 3), Next::Wait { until: None });
}

#[test]
fn what_was_cut_off_is_taken_first() {
    let mut cut = manual_snapshot("cut", 9);
    cut.begin_attempt(at(9));
    assert_eq!(plan(&[], &[manual_snapshot("waits", 5), cut], 10), take("cut"));
}

#[test]
fn a_try_that_failed_waits_for_its_pause() {
    let mut failed = manual_snapshot("m", 1);
    failed.begin_attempt(at(10));
    failed.fail("no leader", at(11));
    assert_eq!(plan(&[], &[failed.clone()], 15), Next::Wait { until: Some(at(16)) });
    assert_eq!(plan(&[], &[failed], 16), take("m"));
}

#[test]
fn a_policy_that_is_due_begins_a_run_named_after_its_slot() {
    let p = policy("nightly", 86_400, 3);
    let slot = p.first_slot(&id(), at(0));
    let next = plan(&[p], &[], slot.as_second());
    let name = format!("nightly-{}", slot.strftime("%Y%m%dT%H%M%SZ"));
    assert_eq!(next, Next::Begin { policy: "nightly".to_owned(), slot, name });
}

#[test]
fn a_name_that_someone_took_gets_a_number() {
    let p = policy("p", 86_400, 3);
    let slot = p.first_slot(&id(), at(0));
    let name = format!("p-{}", slot.strftime("%Y%m%dT%H%M%SZ"));
    let mut there = manual_snapshot(&name, 0);
    there.state = SnapshotState::Failed;
    let Next::Begin { name: drawn, .. } = plan(&[p], &[there], slot.as_second()) else { panic!("no run") };
    assert_eq!(drawn, format!("{name}-2"));
}

#[test]
fn a_policy_whose_last_run_is_open_does_not_begin_another() {
    let p = policy("p", 60, 3);
    let mut open = manual_snapshot("p-1", 0);
    open.origin = Origin::Policy { policy: "p".to_owned() };
    open.begin_attempt(at(1000));
    open.fail("no leader", at(1001));
    assert_eq!(plan(&[p], &[open], 1002), Next::Wait { until: Some(at(1006)) });
}

#[test]
fn nothing_is_begun_for_what_cannot_be_asked_but_what_was_deleted_goes() {
    let p = policy("p", 60, 3);
    let mut gone = stored_snapshot("p", 1);
    gone.deleting = true;
    let (id, policies) = (id(), [p]);
    let unasked = |all: &[Snapshot]| {
        let observation = Observation {
            instance: &id,
            born: at(0),
            ready: false,
            hibernating: false,
            policies: &policies,
            snapshots: all,
            before_change: CHANGE,
            holds_retention: false,
            unconfirmed: &[],
            has_kept_archive: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            final_retention: jiff::SignedDuration::from_hours(1),
        };
        next_step(&observation, at(5000))
    };
    assert_eq!(unasked(&[]), Next::Wait { until: None });
    assert_eq!(unasked(&[gone]), Next::Delete { name: "p-1".to_owned() });
}

#[test]
fn the_newest_that_was_never_restored_is_verified_first() {
    let mut p = policy("p", 1000, 5);
    p.last_slot = p.latest_slot(&id(), at(0), at(3500));
    let all = [stored_snapshot("p", 1000), stored_snapshot("p", 2000), stored_snapshot("p", 3000)];
    assert_eq!(plan(&[p], &all, 3500), Next::RestoreTest { name: "p-3000".to_owned() });
}

#[test]
fn a_sample_is_verified_where_the_policy_says_so() {
    let mut p = policy("p", 1000, 50);
    p.test_every = 3;
    p.last_slot = p.latest_slot(&id(), at(0), at(9500));
    let mut all: Vec<Snapshot> = vec![stored_snapshot("p", 1000)];
    all[0].restore_test = Some(passed());
    all.push(stored_snapshot("p", 2000));
    all.push(stored_snapshot("p", 3000));
    assert!(matches!(plan(std::slice::from_ref(&p), &all, 9500), Next::Wait { .. }));
    all.push(stored_snapshot("p", 4000));
    assert_eq!(plan(std::slice::from_ref(&p), &all, 9500), Next::RestoreTest { name: "p-4000".to_owned() });
    p.test_every = 0;
    assert!(matches!(plan(&[p], &all, 9500), Next::Wait { .. }));
}

#[test]
fn surplus_is_collected_after_its_successors_restore_test() {
    let mut p = policy("p", 1000, 1);
    p.last_slot = p.latest_slot(&id(), at(0), at(3500));
    let mut all = [stored_snapshot("p", 1000), stored_snapshot("p", 2000), stored_snapshot("p", 3000)];
    assert_eq!(plan(std::slice::from_ref(&p), &all, 3500), Next::RestoreTest { name: "p-3000".to_owned() });

    all[2].restore_test = Some(passed());
    assert_eq!(plan(&[p], &all, 3500), Next::Collect { name: "p-1000".to_owned() });
}

#[test]
fn snapshot_that_was_read_back_is_tested_only_on_request() {
    let policies = [Policy { last_slot: Some(at(500)), ..policy("p", 86_400, 1) }];
    let mut all = [stored_snapshot("p", 100), stored_snapshot("p", 200)];
    all[1].record_damage("a checksum differs".to_owned(), at(300));
    all[1].record_read_back(MemoryShortage { needed: 2, limit: 1 });
    assert_eq!(plan(&policies, &all, 501), Next::Collect { name: "p-100".to_owned() });
    assert!(matches!(plan(&policies, &all[1..], 501), Next::Wait { .. }));

    all[1].request_test();
    assert_eq!(plan(&policies, &all[1..], 501), Next::RestoreTest { name: "p-200".to_owned() });
}

#[test]
fn retention_does_not_wait_for_disabled_blocked_or_overdue_tests() {
    let tested = [Policy { last_slot: Some(at(500)), ..policy("p", 86_400, 1) }];
    let untested = [Policy { test_every: 0, ..tested[0].clone() }];
    let mut all: Vec<Snapshot> = (1..=5).map(|n| stored_snapshot("p", n * 100)).collect();
    let collects = |policies: &[Policy], all: &[Snapshot]| matches!(plan(policies, all, 501), Next::Collect { .. });

    assert!(!collects(&tested, &all[..2]));
    assert!(collects(&untested, &all[..2]));
    assert!(collects(&tested, &all));

    all[1].test_error = "the disk is full".to_owned();
    assert!(collects(&tested, &all[..2]));
}

/// Carries out the planner's steps, with random failures and control plane crashes.
struct World {
    policies: Vec<Policy>,
    snapshots: Vec<Snapshot>,
    now: i64,
    begun: Vec<(String, Timestamp)>,
}

impl World {
    fn step(&mut self, luck: u8) {
        let before = self.newest_good();
        let now = at(self.now);
        match plan(&self.policies, &self.snapshots, self.now) {
            Next::Collect { name } => {
                assert_ne!(Some(&name), before.as_ref(), "the newest good one is let go");
                self.snapshots.iter_mut().filter(|s| s.name == name).for_each(|s| s.deleting = true);
            }
            Next::Delete { name } => self.snapshots.retain(|snapshot| snapshot.name != name),
            Next::RecordRunningExpiry { name, until } => {
                self.snapshots.iter_mut().filter(|s| s.name == name).for_each(|s| s.running_expiry = Some(until));
            }
            Next::Begin { policy, slot, name } => {
                assert!(self.snapshots.iter().all(|s| s.name != name), "{name} is there already");
                let open = self.snapshots.iter().filter(|s| s.is_unfinished() && s.policy() == Some(&policy)).count();
                assert_eq!(open, 0, "runs of {policy} overlap");
                assert!(!self.begun.contains(&(policy.clone(), slot)), "a slot is made up twice");
                self.begun.push((policy.clone(), slot));
                let mut snapshot = manual_snapshot(&name, slot.as_second());
                snapshot.origin = Origin::Policy { policy: policy.clone() };
                self.snapshots.push(snapshot);
                let p = self.policies.iter_mut().find(|p| p.name == policy).unwrap();
                p.last_slot = Some(slot);
            }
            Next::Take { name } => {
                let snapshot = self.snapshots.iter_mut().find(|s| s.name == name).unwrap();
                assert!(snapshot.is_unfinished());
                snapshot.begin_attempt(now);
                self.now += 1;
                match luck {
                    // The control plane dies.
                    0 => {}
                    1..=3 => snapshot.fail("drawn", at(self.now)),
                    _ => snapshot.succeed(contents(), at(self.now)),
                }
            }
            Next::RestoreTest { name } => {
                let snapshot = self.snapshots.iter_mut().find(|s| s.name == name).unwrap();
                assert!(snapshot.restore_test.is_none());
                let restore_test = RestoreTestReport { at: now, passed: luck > 1, message: String::new(), millis: 1 };
                snapshot.restore_test = Some(restore_test);
            }
            Next::Expire { name } => panic!("{name} has no expiry"),
            Next::RecordKeyDrop { name } => panic!("{name} has no count of keys"),
            Next::Wait { until } => {
                let until = until.expect("a policy is always due some time").as_second();
                assert!(until > self.now, "it waits for what has come");
                // Sometimes the control plane is away for long.
                self.now = if luck == 0 { until + 10_000 } else { until };
            }
        }
        let running = self.snapshots.iter().filter(|s| s.state == SnapshotState::Running).count();
        assert!(running <= 1, "{running} run at once");
    }

    fn newest_good(&self) -> Option<String> {
        let good = self.snapshots.iter().filter(|snapshot| snapshot.is_good());
        good.max_by_key(|s| (s.taken_at(), s.name.clone())).map(|s| s.name.clone())
    }
}

proptest! {
    #[test]
    fn whatever_happens_runs_never_overlap_slots_are_made_up_once_and_the_newest_good_stays(
        luck in proptest::collection::vec(0u8..12, 50..400),
        first in 60u64..4000, second in 60u64..4000, count in 1u32..4,
    ) {
        let policies = vec![policy("a", first, count), policy("b", second, 2)];
        let mut world = World { policies, snapshots: Vec::new(), now: 0, begun: Vec::new() };
        for luck in luck {
            world.step(luck);
        }
        let kept = world.snapshots.len();
        prop_assert!(kept < 40, "{kept} are kept");
    }
}

#[test]
fn a_snapshot_that_is_being_restored_is_removed_only_once_that_is_over() {
    let mut unwanted = stored_snapshot("p", 100);
    unwanted.deleting = true;
    unwanted.hold_for("r", at(150));
    let over = at(150 + 24 * 3600);
    assert_eq!(plan(&[], &[unwanted.clone()], 200), Next::Wait { until: Some(over) });
    unwanted.held_for.clear();
    assert_eq!(plan(&[], &[unwanted], 200), Next::Delete { name: "p-100".to_owned() });
}

#[test]
fn retention_passes_over_what_is_being_restored() {
    let mut all: Vec<Snapshot> = (1..=4).map(|n| stored_snapshot("p", n * 100)).collect();
    for snapshot in &mut all {
        snapshot.restore_test = Some(passed());
    }
    all[0].hold_for("r", at(400));
    let policy = Policy { last_slot: Some(at(400)), ..policy("p", 86_400, 2) };
    assert_eq!(plan(&[policy], &all, 401), Next::Collect { name: "p-200".to_owned() });
}

#[test]
fn hibernation_takes_no_snapshot_and_keeps_the_stored_ones() {
    let (id, policies) = (id(), [policy("p", 600, 2)]);
    let asleep = |snapshots: &[Snapshot]| {
        let observation = Observation {
            instance: &id,
            born: at(0),
            ready: true,
            hibernating: true,
            policies: &policies,
            snapshots,
            before_change: CHANGE,
            holds_retention: false,
            unconfirmed: &[],
            has_kept_archive: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            final_retention: jiff::SignedDuration::from_hours(1),
        };
        next_step(&observation, at(1_000_000_000))
    };
    let mut all = vec![
        stored_snapshot("p", 600),
        stored_snapshot("p", 1200),
        Snapshot { origin: Origin::BeforeHibernation, ..stored_snapshot("final", 1300) },
    ];
    all[0].restore_test = Some(RestoreTestReport { at: at(0), passed: true, message: String::new(), millis: 1 });
    all[1].restore_test = all[0].restore_test.clone();
    assert_eq!(asleep(&all), Next::RestoreTest { name: "final-1300".to_owned() });
    all[2].restore_test = all[0].restore_test.clone();
    assert_eq!(asleep(&all), Next::Wait { until: None });
    all.push(manual_snapshot("late", 1400));
    assert_eq!(asleep(&all), Next::Collect { name: "late".to_owned() });
}

#[test]
fn held_retention_collects_nothing() {
    let (id, policies, snapshots) =
        (id(), [policy("p", 600, 1)], [stored_snapshot("p", 100), stored_snapshot("p", 200)]);
    for holds_retention in [false, true] {
        let observation = Observation {
            instance: &id,
            born: at(0),
            ready: true,
            hibernating: false,
            holds_retention,
            unconfirmed: &[],
            has_kept_archive: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            final_retention: jiff::SignedDuration::from_hours(1),
            policies: &policies,
            snapshots: &snapshots,
            before_change: CHANGE,
        };
        assert_eq!(collect_surplus(&observation, at(300)).is_none(), holds_retention);
        let unconfirmed = std::slice::from_ref(&snapshots[0].object);
        assert_eq!(collect_surplus(&Observation { unconfirmed, ..observation }, at(300)), None);
    }
}

#[test]
fn only_the_final_snapshot_of_a_deleted_instance_expires() {
    let uncounted = Snapshot { expires_at: Some(at(500)), ..stored_snapshot("final", 200) };
    let counted = Snapshot { running_expiry: Some(RunningTime(0)), ..uncounted.clone() };
    let snapshots = [stored_snapshot("p", 300), counted];
    let deleted = Observation {
        instance: &id(),
        born: at(0),
        ready: false,
        hibernating: false,
        policies: &[],
        snapshots: &snapshots,
        before_change: "",
        holds_retention: false,
        unconfirmed: &[],
        has_kept_archive: false,
        running_time: cetcd_core::base::running_time::RunningTime::default(),
        final_retention: jiff::SignedDuration::from_hours(1),
    };
    assert_eq!(next_step(&deleted, at(499)), Next::Wait { until: Some(at(500)) });
    assert_eq!(next_step(&deleted, at(500)), Next::Expire { name: "final-200".to_owned() });

    let count = Next::RecordRunningExpiry { name: "final-200".to_owned(), until: RunningTime(3600) };
    assert_eq!(next_step(&Observation { snapshots: &[uncounted], ..deleted }, at(500)), count);
}
