//! Decides which snapshots retention keeps.
//!
//! The newest good snapshot and the newest verified one are always kept. A snapshot that is missing, unreadable or
//! [exempt](Snapshot::is_exempt_from_retention) is never deleted, and does not count towards any limit.

use std::collections::BTreeSet;

use cetcd_core::{
    base::running_time::Now,
    desired::policy::Policy,
    recorded::backup::{Finding, Origin, Snapshot, SnapshotState},
};

/// The number of snapshots kept from before each kind of change: upgrades, restores, hibernations and drains.
pub const SNAPSHOTS_KEPT_PER_CHANGE_KIND: usize = 5;

/// The number of failed scheduled snapshots whose records are kept for inspection.
pub const FAILED_RECORDS_KEPT: usize = 3;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;
/// 1970-01-01 was a Thursday: weeks begin three days before it.
const WEEK_START_OFFSET: i64 = -3 * DAY;

/// The snapshots of one instance that may be deleted, oldest first.
///
/// Requested snapshots are never included. Neither are those of a deleted policy, which may still be needed.
pub fn surplus<'a>(policies: &[Policy], snapshots: &'a [Snapshot]) -> Vec<&'a Snapshot> {
    let mut all: Vec<&Snapshot> = snapshots
        .iter()
        .filter(|snapshot| !snapshot.deleting && !snapshot.is_exempt_from_retention() && !is_in_doubt(snapshot))
        .collect();
    all.sort_by(|a, b| b.sort_key().cmp(&a.sort_key()));
    let done = || all.iter().copied().filter(|snapshot| snapshot.state == SnapshotState::Done);

    let mut kept: BTreeSet<&str> = BTreeSet::new();
    kept.extend(done().find(|snapshot| snapshot.is_good()).map(name));
    kept.extend(done().find(|snapshot| snapshot.is_verified()).map(name));
    // If the cluster has lost writes unnoticed, its present data has a lower position than older snapshots.
    let last_taken = done().filter(|snapshot| snapshot.is_good()).max_by_key(|one| (one.taken_at(), one.sort_key()));
    kept.extend(last_taken.map(name));
    // Asking for a test clears the last result, which may be the only reason why the snapshot was kept.
    kept.extend(done().filter(|snapshot| snapshot.test_wanted).map(name));
    for policy in policies {
        keep_for_policy(policy, done().filter(|snapshot| snapshot.policy() == Some(&policy.name)), &mut kept);
    }
    let is_before_upgrade = |snapshot: &&Snapshot| matches!(snapshot.origin, Origin::BeforeUpgrade { .. });
    let is_before_restore = |snapshot: &&Snapshot| matches!(snapshot.origin, Origin::BeforeRestore { .. });
    kept.extend(done().filter(is_before_upgrade).take(SNAPSHOTS_KEPT_PER_CHANGE_KIND).map(name));
    // Upgrades that were cancelled must not push out the last snapshot of an earlier version.
    let mut versions = BTreeSet::new();
    let is_last_of_version =
        |snapshot: &&'a Snapshot| versions.insert(snapshot.contents.as_ref().map(|all| &all.version));
    kept.extend(
        done().filter(is_before_upgrade).filter(is_last_of_version).take(SNAPSHOTS_KEPT_PER_CHANGE_KIND).map(name),
    );
    kept.extend(done().filter(is_before_restore).take(SNAPSHOTS_KEPT_PER_CHANGE_KIND).map(name));
    for origin in [Origin::BeforeHibernation, Origin::BeforeDrain, Origin::BeforeDeletion] {
        kept.extend(done().filter(|snapshot| snapshot.origin == origin).take(SNAPSHOTS_KEPT_PER_CHANGE_KIND).map(name));
    }
    let failed = |snapshot: &&&Snapshot| snapshot.state == SnapshotState::Failed;
    kept.extend(all.iter().filter(failed).take(FAILED_RECORDS_KEPT).map(|snapshot| name(snapshot)));

    let is_ours = |snapshot: &&Snapshot| match &snapshot.origin {
        Origin::Manual | Origin::Import => false,
        Origin::Policy { policy } => policies.iter().any(|known| known.name == *policy),
        Origin::BeforeUpgrade { .. }
        | Origin::BeforeRestore { .. }
        | Origin::BeforeHibernation
        | Origin::BeforeDeletion
        | Origin::BeforeDrain => true,
    };
    let mut surplus: Vec<&Snapshot> =
        all.into_iter().filter(|s| !s.is_unfinished() && is_ours(s) && !kept.contains(s.name.as_str())).collect();
    surplus.reverse();
    surplus
}

/// The objects that retention would delete if all of `snapshots` were in storage. If such an object appears in storage,
/// somebody has put it back, so it must be [adopted](Snapshot::adopted). Pass the recorded snapshots before those from
/// a listing of the storage: the first one with each name is used.
pub fn expired_objects<'a>(
    policies: impl IntoIterator<Item = &'a Policy>,
    snapshots: impl IntoIterator<Item = &'a Snapshot>,
) -> BTreeSet<String> {
    let policies: Vec<Policy> = policies.into_iter().cloned().collect();
    let mut names = BTreeSet::new();
    let present: Vec<Snapshot> = snapshots
        .into_iter()
        .filter(|one| one.contents.is_some() && names.insert(one.name.clone()))
        .map(|one| Snapshot { trouble: None, test_wanted: false, ..one.clone() })
        .collect();

    surplus(&policies, &present).into_iter().map(|one| one.object.clone()).collect()
}

/// Notes a finding, and adopts a missing snapshot that is back although it has [`expired_objects`].
pub fn record_finding(snapshot: &mut Snapshot, finding: Finding, expired: &BTreeSet<String>, now: jiff::Timestamp) {
    // A snapshot that appears in another location was only moved.
    let is_back = snapshot.is_missing() && snapshot.location.clone().is_some_and(|own| finding == Finding::At(own));
    snapshot.record_check(finding, now);
    snapshot.adopted |= is_back && expired.contains(&snapshot.object);
}

/// The snapshot that must be intact in storage before retention deletes `surplus`: the newest good one of its policy, or of
/// the instance if it has no policy. `None` if deleting `surplus` loses nothing.
pub fn successor<'a>(surplus: &Snapshot, snapshots: impl Iterator<Item = &'a Snapshot>) -> Option<&'a Snapshot> {
    if !surplus.is_good() {
        return None;
    }
    snapshots
        .filter(|one| one.is_good() && !one.is_exempt_from_retention() && !is_in_doubt(one))
        .filter(|one| surplus.policy().is_none() || one.policy() == surplus.policy())
        .max_by_key(|one| one.sort_key())
}

/// The cold snapshots that would be surplus if they could be read, and that have a readable successor. Otherwise a
/// transition rule would make snapshots accumulate without limit.
pub fn cold_surplus<'a>(policies: &[Policy], snapshots: &'a [Snapshot]) -> Vec<&'a Snapshot> {
    if !snapshots.iter().any(Snapshot::is_cold) {
        return Vec::new();
    }
    let mut thawed = snapshots.to_vec();
    for snapshot in thawed.iter_mut().filter(|one| one.is_cold() && one.is_good()) {
        snapshot.trouble = None;
        snapshot.test_wanted = false;
    }

    let expired: BTreeSet<&str> = surplus(policies, &thawed).into_iter().map(name).collect();
    let is_replaced =
        |one: &Snapshot| successor(one, snapshots.iter()).is_some_and(|next| next.sort_key() > one.sort_key());
    snapshots.iter().filter(|one| one.is_cold() && expired.contains(name(one)) && is_replaced(one)).collect()
}

/// The snapshots that retention keeps with the policies `before`, and deletes with the policies `after`.
pub fn lost_by_change<'a>(
    before: &[Policy],
    after: &[Policy],
    snapshots: &'a [Snapshot],
    now: Now,
) -> Vec<&'a Snapshot> {
    let deleted = |policies: &[Policy]| {
        let mut all = surplus(policies, snapshots);
        all.extend(cold_surplus(policies, snapshots));
        all.retain(|one| super::only_copy::protection(one, snapshots, policies, now).is_none());
        all
    };

    let already: BTreeSet<&str> = deleted(before).into_iter().map(name).collect();
    let mut lost = deleted(after);
    lost.retain(|one| !already.contains(name(one)));
    lost
}

/// Whether `after` may delete a backup sooner than `before` would: one of its rules keeps fewer backups, or covers less time.
/// A shorter interval counts, because new backups then replace the old ones faster.
pub fn shortens_retention(before: &Policy, after: &Policy) -> bool {
    let mut pairs = rule_counts_and_spans(before).into_iter().zip(rule_counts_and_spans(after));
    pairs.any(|((old_count, old_span), (new_count, new_span))| new_count < old_count || new_span < old_span)
}

/// The number of snapshots that each rule of a policy keeps, and the seconds that they span.
fn rule_counts_and_spans(policy: &Policy) -> [(u32, i64); 4] {
    let tiers = &policy.tiers;
    [(policy.settings.max_count, 0), (tiers.hourly, HOUR), (tiers.daily, DAY), (tiers.weekly, WEEK)]
        .map(|(count, period)| (count, i64::from(count).saturating_mul(policy.interval().max(period))))
}

/// The approximate number of snapshots that a policy keeps once it is full. Each rule adds only the snapshots that are
/// older than those of the finer rules.
pub fn max_snapshots_kept(policy: &Policy) -> u64 {
    let mut kept = 0;
    let mut covered = 0;
    for (count, span) in rule_counts_and_spans(policy) {
        if span > covered {
            let period = span / i64::from(count);
            kept += span.abs_diff(covered).div_ceil(period.unsigned_abs());
            covered = span;
        }
    }
    kept
}

/// Whether it is unknown if the snapshot restores: it cannot be read, or it failed a test that is about to be repeated.
fn is_in_doubt(snapshot: &Snapshot) -> bool {
    let failed = snapshot.restore_test.as_ref().is_some_and(|test| !test.passed);
    snapshot.trouble.is_some() || (failed && snapshot.test_wanted)
}

fn name(snapshot: &Snapshot) -> &str {
    &snapshot.name
}

/// Keeps the snapshots that the policy requires, newest first. One that failed its restore test does not count.
fn keep_for_policy<'a>(policy: &Policy, snapshots: impl Iterator<Item = &'a Snapshot>, kept: &mut BTreeSet<&'a str>) {
    let good: Vec<&Snapshot> = snapshots.filter(|snapshot| snapshot.is_good()).collect();
    kept.extend(good.iter().take(policy.settings.max_count as usize).map(|snapshot| name(snapshot)));
    let tiers = &policy.tiers;
    for (count, length, from) in
        [(tiers.hourly, HOUR, 0), (tiers.daily, DAY, 0), (tiers.weekly, WEEK, WEEK_START_OFFSET)]
    {
        let mut periods = BTreeSet::new();
        for snapshot in &good {
            if periods.len() >= count as usize {
                break;
            }
            // The newest of its period comes first.
            if periods.insert((snapshot.taken_at().as_second() - from).div_euclid(length)) {
                kept.insert(name(snapshot));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        EtcdVersion,
        desired::policy::Tiers,
        recorded::backup::{
            RestoreTestReport, TroubleKind,
            testing::{manual_snapshot, policy, stored_snapshot, with_position},
        },
    };
    use proptest::prelude::*;

    use super::*;
    use crate::testing::at;

    fn names<'a>(snapshots: &[&'a Snapshot]) -> Vec<&'a str> {
        snapshots.iter().map(|snapshot| snapshot.name.as_str()).collect()
    }

    fn failed_restore_test(mut snapshot: Snapshot) -> Snapshot {
        snapshot.restore_test =
            Some(RestoreTestReport { at: at(0), passed: false, message: "hash".to_owned(), millis: 0 });
        snapshot
    }

    #[test]
    fn the_oldest_beyond_the_count_go_first() {
        let all: Vec<Snapshot> = (1..=5).map(|n| stored_snapshot("p", n * 100)).collect();
        assert_eq!(names(&surplus(&[policy("p", 100, 2)], &all)), ["p-100", "p-200", "p-300"]);
    }

    #[test]
    fn a_lower_count_loses_only_what_was_kept_before() {
        let all: Vec<Snapshot> = (1..=5).map(|n| stored_snapshot("p", n * 100)).collect();
        let (four, two) = ([policy("p", 100, 4)], [policy("p", 100, 2)]);
        assert_eq!(
            names(&lost_by_change(
                &four,
                &two,
                &all,
                Now { clock: at(600), running: cetcd_core::base::running_time::RunningTime(0) }
            )),
            ["p-200", "p-300"]
        );
        assert_eq!(
            lost_by_change(
                &two,
                &four,
                &all,
                Now { clock: at(600), running: cetcd_core::base::running_time::RunningTime(0) }
            ),
            [] as [&Snapshot; 0]
        );
    }

    #[test]
    fn adopted_snapshots_are_neither_deleted_nor_counted() {
        let mut all: Vec<Snapshot> = (1..=4).map(|n| stored_snapshot("p", n * 100)).collect();
        all[0].adopted = true;
        all[3].adopted = true;
        assert_eq!(names(&surplus(&[policy("p", 100, 1)], &all)), ["p-200"]);
    }

    #[test]
    fn half_copied_snapshot_is_expired_only_beyond_the_count() {
        let mut all: Vec<Snapshot> =
            (1..=3).map(|n| Snapshot { object: n.to_string(), ..stored_snapshot("p", n) }).collect();
        for snapshot in &mut all {
            snapshot.record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(600));
        }
        assert_eq!(expired_objects(&[policy("p", 100, 2)], all.iter().chain(&all)), BTreeSet::from(["1".to_owned()]));
    }

    #[test]
    fn snapshot_dated_in_the_past_is_kept_by_its_position() {
        let all: Vec<Snapshot> = [(500, 1), (600, 2), (700, 3), (100, 4)]
            .map(|(second, revision)| with_position(stored_snapshot("p", second), 1, revision))
            .into();
        assert_eq!(names(&surplus(&[policy("p", 100, 2)], &all)), ["p-500", "p-600"]);
    }

    #[test]
    fn missing_and_unreadable_snapshots_are_neither_deleted_nor_counted() {
        for kind in [TroubleKind::Missing, TroubleKind::Unreadable] {
            let mut all: Vec<Snapshot> = (1..=5).map(|n| stored_snapshot("p", n * 100)).collect();
            for index in [0, 3, 4] {
                all[index].record_check(Finding::Unusable(kind, String::new()), at(600));
            }
            assert_eq!(names(&surplus(&[policy("p", 100, 1)], &all)), ["p-200"]);
        }
    }

    #[test]
    fn cold_snapshots_expire_only_behind_a_readable_one() {
        let policies = [policy("p", 100, 2)];
        let mut all: Vec<Snapshot> = (1..=3).map(|n| stored_snapshot("p", n * 100)).collect();
        for snapshot in &mut all {
            snapshot.record_check(Finding::Cold(String::new()), at(600));
        }
        assert_eq!(cold_surplus(&policies, &all), [] as [&Snapshot; 0]);

        all.push(stored_snapshot("p", 400));
        assert_eq!(names(&cold_surplus(&policies, &all)), ["p-100", "p-200"]);
        assert_eq!(surplus(&policies, &all), [] as [&Snapshot; 0]);
    }

    #[test]
    fn successor_is_the_newest_good_snapshot_of_the_policy() {
        let all = [
            stored_snapshot("p", 100),
            stored_snapshot("p", 200),
            failed_restore_test(stored_snapshot("p", 300)),
            stored_snapshot("q", 400),
        ];
        assert_eq!(successor(&all[0], all.iter()), Some(&all[1]));
        assert_eq!(successor(&all[2], all.iter()), None);
    }

    #[test]
    fn what_someone_asked_for_is_theirs_to_remove() {
        let mut all = vec![manual_snapshot("mine", 1)];
        all[0].state = SnapshotState::Done;
        all.extend((1..=3).map(|n| stored_snapshot("p", n * 100)));
        assert_eq!(names(&surplus(&[policy("p", 100, 1)], &all)), ["p-100", "p-200"]);
    }

    #[test]
    fn snapshots_of_a_policy_that_is_no_more_stay() {
        let all: Vec<Snapshot> = (1..=3).map(|n| stored_snapshot("gone", n * 100)).collect();
        assert_eq!(surplus(&[policy("p", 100, 1)], &all), [] as [&Snapshot; 0]);
    }

    #[test]
    fn the_newest_good_one_stays_where_all_after_it_failed_their_restore_test() {
        let mut all = vec![stored_snapshot("p", 100)];
        all.extend((2..=6).map(|n| failed_restore_test(stored_snapshot("p", n * 100))));
        let gone = surplus(&[policy("p", 100, 1)], &all);
        assert!(!names(&gone).contains(&"p-100"), "{:?}", names(&gone));
        assert_eq!(gone.len(), 5);
    }

    #[test]
    fn the_newest_of_each_hour_day_and_week_is_kept_for_as_many_as_are_wanted() {
        // Every half hour for three weeks from a Monday, 2023-11-13.
        let monday = 1_699_833_600;
        let all: Vec<Snapshot> = (0..3 * 7 * 48).map(|n| stored_snapshot("p", monday + n * 1800)).collect();
        let mut p = policy("p", 1800, 1);
        p.tiers = Tiers { hourly: 3, daily: 2, weekly: 2 };
        let gone = surplus(&[p], &all);
        let gone = names(&gone);
        let kept: Vec<i64> =
            all.iter().filter(|s| !gone.contains(&s.name.as_str())).map(|s| s.taken_at().as_second()).collect();
        let last = monday + (3 * 7 * 48 - 1) * 1800;
        // The end of the second week, the end of the day before, and the newest of the last three hours.
        assert_eq!(kept, [monday + 14 * DAY - 1800, last - DAY, last - 2 * HOUR, last - HOUR, last]);
    }

    #[test]
    fn snapshot_is_kept_until_its_requested_test_has_run() {
        let mut all = vec![stored_snapshot("p", 100), stored_snapshot("p", 200)];
        all[0].test_wanted = true;
        assert_eq!(surplus(&[policy("p", 100, 1)], &all), [] as [&Snapshot; 0]);
        all[0].test_wanted = false;
        assert_eq!(names(&surplus(&[policy("p", 100, 1)], &all)), ["p-100"]);
    }

    #[test]
    fn cancelled_upgrades_do_not_displace_an_earlier_version() {
        let origin = Origin::BeforeUpgrade { version: EtcdVersion::new(3, 6, 5) };
        let mut all: Vec<Snapshot> =
            (1..=8).map(|n| Snapshot { origin: origin.clone(), ..stored_snapshot("u", n) }).collect();
        all[0].contents.as_mut().expect("it was taken").version = EtcdVersion::new(3, 4, 23);
        assert_eq!(names(&surplus(&[], &all)), ["u-2", "u-3"]);
    }

    #[test]
    fn retention_is_shortened_by_a_lower_count_or_span() {
        let before = policy("p", 3600, 24);
        for (interval, count, shortened) in [
            (3600, 24, false),
            (3600, 25, false),
            (7200, 24, false),
            (1800, 48, false),
            (1800, 47, true),
            (86_400, 23, true),
        ] {
            assert_eq!(shortens_retention(&before, &policy("p", interval, count)), shortened, "{interval} s, {count}");
        }
    }

    #[test]
    fn each_tier_counts_towards_shortened_retention() {
        let with = |hourly, daily, weekly| Policy { tiers: Tiers { hourly, daily, weekly }, ..policy("p", 3600, 1) };
        assert!(!shortens_retention(&with(2, 2, 2), &with(2, 3, 2)));
        for after in [with(1, 9, 9), with(9, 1, 9), with(9, 9, 1)] {
            assert!(shortens_retention(&with(2, 2, 2), &after));
        }
        // With one backup a day, 24 hourly backups cover 24 days.
        let daily = Policy { settings: policy("p", 86_400, 1).settings, ..with(24, 0, 0) };
        assert!(shortens_retention(&daily, &Policy { settings: policy("p", 3600, 24).settings, ..with(24, 0, 0) }));
    }

    #[test]
    fn runs_that_were_abandoned_do_not_pile_up() {
        let failed = |n: i64| {
            let mut snapshot = stored_snapshot("p", n);
            snapshot.state = SnapshotState::Failed;
            snapshot
        };
        let all: Vec<Snapshot> = (1..=10).map(failed).collect();
        assert_eq!(surplus(&[policy("p", 100, 5)], &all).len(), 10 - FAILED_RECORDS_KEPT);
    }

    proptest! {
        #[test]
        fn the_newest_good_one_and_the_newest_verified_one_are_never_let_go(
            seconds in proptest::collection::btree_set(0i64..2_000_000, 1..40),
            verdicts in proptest::collection::vec(0u8..4, 40),
            count in 1u32..5, hourly in 0u32..4, daily in 0u32..4,
        ) {
            let mut p = policy("p", 60, count);
            p.tiers = Tiers { hourly, daily, weekly: 0 };
            let all: Vec<Snapshot> = seconds.iter().zip(&verdicts).map(|(second, verdict)| {
                let mut snapshot = stored_snapshot("p", *second);
                match verdict {
                    0 => snapshot = failed_restore_test(snapshot),
                    1 => snapshot.restore_test = Some(RestoreTestReport { at: at(*second), passed: true, message: String::new(), millis: 1 }),
                    2 => {}
                    _ => snapshot.state = SnapshotState::Failed,
                }
                snapshot
            }).collect();
            let gone = surplus(&[p], &all);
            for sought in [Snapshot::is_good, Snapshot::is_verified] {
                if let Some(newest) = all.iter().rev().find(|s| sought(s)) {
                    prop_assert!(gone.iter().all(|s| s.name != newest.name));
                }
            }
            let good = all.iter().filter(|s| s.is_good()).count();
            let good_kept = good - gone.iter().filter(|s| s.is_good()).count();
            prop_assert!(good_kept >= good.min(count as usize));
        }
    }
}
