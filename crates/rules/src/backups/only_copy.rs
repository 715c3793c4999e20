//! Finds the snapshots that may have the only copy of some data. A count alone does not remove those.

use cetcd_core::{
    base::running_time::{Expiry, Now},
    desired::policy::Policy,
    recorded::backup::{Origin, Snapshot},
};
use jiff::{SignedDuration, Timestamp};

/// How long an only copy is kept. The limit bounds the storage of a cluster that empties itself again and again.
const KEPT_FOR: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Why a snapshot is kept beyond its count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// A later snapshot had fewer than half as many keys.
    KeysVanished,
    /// It is the safety backup of a restore, and no later snapshot has its writes.
    ReplacedWrites,
}

/// The protection of one snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OnlyCopy {
    /// Why it is kept.
    pub reason: Reason,
    /// When the ordinary rules apply to it again.
    pub until: Timestamp,
}

/// The present protection of `snapshot`, given all snapshots and policies of its instance.
pub fn protection<'a>(
    snapshot: &Snapshot,
    snapshots: impl IntoIterator<Item = &'a Snapshot>,
    policies: impl IntoIterator<Item = &'a Policy>,
    now: Now,
) -> Option<OnlyCopy> {
    let (reason, period) = reason_and_period(snapshot, snapshots, policies)?;
    let at = snapshot.taken_at().saturating_add(period).unwrap_or(Timestamp::MAX);
    let expiry = Expiry { at, running: snapshot.running_expiry };
    (!expiry.has_passed(now)).then(|| OnlyCopy { reason, until: expiry.expected_at(now) })
}

/// Why and for how long `snapshot` is protected, whether or not that time has passed.
pub fn reason_and_period<'a>(
    snapshot: &Snapshot,
    snapshots: impl IntoIterator<Item = &'a Snapshot>,
    policies: impl IntoIterator<Item = &'a Policy>,
) -> Option<(Reason, SignedDuration)> {
    if !snapshot.is_good() {
        return None;
    }

    let reason = match snapshot.origin {
        // Retention never removes these.
        Origin::Manual | Origin::Import => return None,
        _ if snapshot.precedes_key_drop => Reason::KeysVanished,
        Origin::BeforeRestore { .. } if !snapshots.into_iter().any(|later| continues(later, snapshot)) => {
            Reason::ReplacedWrites
        }
        _ => return None,
    };

    // The keys may have vanished up to one interval after the snapshot.
    let policy = policies.into_iter().find(|policy| snapshot.policy() == Some(&policy.name));
    let interval = SignedDuration::from_secs(policy.map_or(0, Policy::interval));
    Some((reason, KEPT_FOR.saturating_add(interval)))
}

/// Whether `later` is a usable copy of the same history, with all the writes of `snapshot`.
fn continues(later: &Snapshot, snapshot: &Snapshot) -> bool {
    let is_same_branch = branch_id(later).is_some() && branch_id(later) == branch_id(snapshot);
    is_same_branch && later.is_usable() && later.sort_key() > snapshot.sort_key()
}

/// A snapshot that is the last before most keys vanished, and is not recorded as such. The record is needed because the
/// snapshot that shows the drop may be deleted first.
///
/// A gradual fall marks one snapshot each time the count has halved. Snapshots without a count are passed over.
/// Only snapshots of one branch are compared: a restore has its safety backup, and a loss suspends retention until the
/// owner accepts it.
pub fn unrecorded_key_drop(snapshots: &[Snapshot]) -> Option<&Snapshot> {
    let usable = snapshots.iter().filter(|one| one.is_usable());
    let mut counted: Vec<(&Snapshot, u64)> = usable.filter_map(|one| Some((one, one.live_keys?))).collect();
    counted.sort_by_key(|&(one, _)| one.sort_key());

    let mut branches = counted.chunk_by(|a, b| branch_id(a.0) == branch_id(b.0));
    branches.find_map(unrecorded_drop_in_branch)
}

/// `counted` has the snapshots of one branch with their numbers of keys, oldest first.
fn unrecorded_drop_in_branch<'a>(counted: &[(&'a Snapshot, u64)]) -> Option<&'a Snapshot> {
    let mut fewest = u64::MAX;
    for &(snapshot, keys) in counted.iter().rev() {
        if snapshot.precedes_key_drop {
            fewest = keys;
        } else if keys > fewest.saturating_mul(2) {
            return Some(snapshot);
        } else {
            fewest = fewest.min(keys);
        }
    }
    None
}

fn branch_id(snapshot: &Snapshot) -> Option<&str> {
    snapshot.branch().map(|branch| branch.id.as_str())
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        InstanceId,
        recorded::backup::testing::{policy, stored_snapshot, with_position},
    };
    use proptest::prelude::*;

    use super::*;
    use crate::{
        backups::plan::{Next, Observation, next_step},
        testing::at,
    };

    const HOUR: i64 = 3600;
    const WEEK: i64 = 7 * 24 * HOUR;

    /// Carries out the planner's steps that change records, for a policy that keeps three snapshots and tests none.
    fn settle(snapshots: &mut Vec<Snapshot>, now: i64) {
        let policies = [Policy { test_every: 0, last_slot: Some(at(now)), ..policy("p", 3600, 3) }];
        let instance = InstanceId::parse("etcd-abcd1234").expect("well formed");
        loop {
            let observation = Observation {
                instance: &instance,
                born: at(0),
                ready: true,
                hibernating: false,
                holds_retention: false,
                unconfirmed: &[],
                has_kept_archive: false,
                running_time: cetcd_core::base::running_time::RunningTime(now.unsigned_abs()),
                final_retention: jiff::SignedDuration::from_hours(1),
                policies: &policies,
                snapshots,
                before_change: "",
            };
            match next_step(&observation, at(now)) {
                Next::Collect { name } => snapshots.retain(|one| one.name != name),
                Next::RecordKeyDrop { name } => {
                    snapshots.iter_mut().filter(|one| one.name == name).for_each(|one| one.precedes_key_drop = true);
                }
                Next::RecordRunningExpiry { name, until } => {
                    snapshots
                        .iter_mut()
                        .filter(|one| one.name == name)
                        .for_each(|one| one.running_expiry = Some(until));
                }
                _ => return,
            }
        }
    }

    /// Takes a snapshot each hour. Returns the hours of those that remain.
    fn remaining(counts: impl IntoIterator<Item = Option<u64>>) -> Vec<i64> {
        let mut snapshots = Vec::new();
        for (hour, live_keys) in (0..).zip(counts) {
            snapshots.push(Snapshot { live_keys, ..with_position(stored_snapshot("p", hour * HOUR), 1, hour) });
            settle(&mut snapshots, hour * HOUR);
        }
        snapshots.iter().map(|one| one.taken_at().as_second() / HOUR).collect()
    }

    #[test]
    fn last_full_snapshot_outlives_the_empty_ones() {
        assert_eq!(remaining([2000, 2000, 0, 0, 0, 0, 0].map(Some)), [1, 4, 5, 6]);
        assert_eq!(remaining([2000, 0, 3000, 3000, 3000, 3000].map(Some)), [0, 3, 4, 5]);
        assert_eq!(remaining([Some(2000), None, Some(5), Some(5), Some(5)]), [0, 2, 3, 4]);
        assert_eq!(remaining([2000, 1000, 1000, 1000, 1000].map(Some)), [2, 3, 4]);
    }

    #[test]
    fn fewer_keys_on_a_new_branch_are_no_drop() {
        let counted = |second, branch, keys| Snapshot {
            live_keys: Some(keys),
            ..with_position(stored_snapshot("p", second), branch, second)
        };
        assert_eq!(unrecorded_key_drop(&[counted(0, 1, 100), counted(1, 2, 0)]), None);
        assert!(unrecorded_key_drop(&[counted(0, 1, 100), counted(1, 1, 0), counted(2, 2, 100)]).is_some());
    }

    #[test]
    fn cluster_that_empties_itself_every_hour_keeps_one_week() {
        let kept = remaining((0..400).map(|hour| Some(if hour % 2 == 0 { 100 } else { 0 })));
        // The week of running time begins when the next snapshot shows the drop.
        assert_eq!((kept[0], kept.len()), (230, 87));
    }

    #[test]
    fn safety_backup_with_its_own_writes_stays_for_a_week() {
        let safety = |second: i64, branch| Snapshot {
            origin: Origin::BeforeRestore { restore: second.to_string() },
            read_back: Some(cetcd_core::recorded::backup::MemoryShortage { needed: 2, limit: 1 }),
            ..with_position(stored_snapshot("safety", second), branch, second)
        };
        // The first restore was cancelled, so the second safety backup has its writes.
        let mut snapshots: Vec<_> =
            (0..).zip([1, 1, 2, 3, 4, 5, 6]).map(|(second, branch)| safety(second, branch)).collect();

        settle(&mut snapshots, 1);
        settle(&mut snapshots, WEEK);
        assert_eq!((snapshots[0].name.as_str(), snapshots.len()), ("safety-1", 6));
        settle(&mut snapshots, WEEK + 1);
        assert_eq!((snapshots[0].name.as_str(), snapshots.len()), ("safety-2", 5));
    }

    proptest! {
        #[test]
        fn snapshot_before_a_drop_is_never_collected_within_a_week(counts in prop::collection::vec(0..50_u64, 1..40)) {
            let kept = remaining(counts.iter().copied().map(Some));
            for (hour, pair) in (0..).zip(counts.windows(2)) {
                prop_assert!(pair[0] <= pair[1] * 2 || kept.contains(&hour), "hour {hour} is not in {kept:?}");
            }
        }
    }
}
