//! Chooses the next backup step of an instance from its policies, its snapshot records and the time.
//!
//! The steps, by priority:
//! 1. Delete a snapshot that is marked for deletion.
//! 2. Mark an abandoned snapshot for deletion.
//! 3. Take an unfinished snapshot that is due.
//! 4. Record a new snapshot for a policy that is due.
//! 5. Mark a snapshot that exceeds the retention for deletion.
//! 6. Run a restore test.
//! 7. Mark an expired snapshot for deletion.
//! 8. Wait.
//!
//! Each step finishes before the next one is planned, so runs never overlap. A run that is in progress when the
//! control plane dies is found as [`SnapshotState::Running`] and taken again.

#[cfg(test)]
mod tests;

use cetcd_core::{
    InstanceId,
    base::running_time::{Now, RunningTime},
    desired::policy::Policy,
    recorded::backup::{Snapshot, SnapshotState},
};
use jiff::{SignedDuration, Timestamp};

use crate::backups::{expiry::Backups, only_copy, retention};

/// Retention waits for a restore test with up to this many surplus snapshots. A backlog of tests must not fill the storage.
const MAX_SURPLUS_AWAITING_TEST: usize = 3;

/// The inputs of the backup planner.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Observation<'a> {
    /// The instance.
    pub instance: &'a InstanceId,
    /// When the instance was created.
    pub born: Timestamp,
    /// Whether the cluster can be backed up: it exists, and is not being deleted or restored. If not, only requested
    /// deletions and expiries are carried out.
    pub ready: bool,
    /// Whether its members are stopped for a hibernation, or are still waking. Only the archive yields snapshots then.
    pub hibernating: bool,
    /// Whether retention is suspended, because older snapshots have data that the cluster has lost.
    pub holds_retention: bool,
    /// The objects of the snapshots that retention keeps, because later ones may lack their data.
    pub unconfirmed: &'a [String],
    /// Its policies.
    pub policies: &'a [Policy],
    /// Its snapshots.
    pub snapshots: &'a [Snapshot],
    /// The name of the snapshot that the current change begins with ([`Snapshot::name_before_change`]).
    pub before_change: &'a str,
    /// Whether it was deleted and has left an archive.
    pub has_kept_archive: bool,
    /// The service's running time.
    pub running_time: RunningTime,
    /// How long a deletion keeps its final snapshots.
    pub final_retention: SignedDuration,
}

impl Observation<'_> {
    fn present(&self, clock: Timestamp) -> Now {
        Now { clock, running: self.running_time }
    }
}

/// What to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Delete this snapshot and its record, because that was requested or retention gave it up.
    Delete {
        /// The snapshot's name.
        name: String,
    },
    /// Take this snapshot.
    Take {
        /// The snapshot's name.
        name: String,
    },
    /// Record a snapshot for a slot in a policy's schedule. The next step takes it.
    Begin {
        /// The policy.
        policy: String,
        /// The scheduled time.
        slot: Timestamp,
        /// The snapshot's name.
        name: String,
    },
    /// Mark this snapshot for deletion, because it exceeds the retention or its change was cancelled.
    Collect {
        /// The snapshot's name.
        name: String,
    },
    /// Mark this snapshot for deletion, because its time is up.
    Expire {
        /// The snapshot's name.
        name: String,
    },
    /// Record the running time until which this snapshot is kept.
    RecordRunningExpiry {
        /// The snapshot's name.
        name: String,
        /// The running time.
        until: RunningTime,
    },
    /// Record that this snapshot is the last before most keys vanished.
    RecordKeyDrop {
        /// The snapshot's name.
        name: String,
    },
    /// Restore this snapshot into a temporary member, and compare the data.
    RestoreTest {
        /// The snapshot's name.
        name: String,
    },
    /// Wait until a record changes or a step is due.
    Wait {
        /// When the next step is due.
        until: Option<Timestamp>,
    },
}

/// Decides what to do next.
pub fn next_step(observation: &Observation<'_>, now: Timestamp) -> Next {
    let unwanted = || observation.snapshots.iter().filter(|snapshot| snapshot.deleting);
    if let Some(snapshot) = unwanted().find(|snapshot| snapshot.removable_at(now).is_none()) {
        return Next::Delete { name: snapshot.name.clone() };
    }
    // A deletion that is held or refused must not block other steps.
    let released = observation.snapshots.iter().filter_map(|snapshot| snapshot.removable_at(now)).min();
    if !observation.ready {
        let ends = observation.snapshots.iter().filter_map(|snapshot| snapshot.expires_at).filter(|at| *at > now);
        return expire(observation, now).unwrap_or_else(|| Next::Wait { until: ends.chain(released).min() });
    }
    // This comes before a new snapshot, which may delete others to make room.
    if let Some(snapshot) = only_copy::unrecorded_key_drop(observation.snapshots) {
        return Next::RecordKeyDrop { name: snapshot.name.clone() };
    }
    if observation.hibernating {
        // A pending snapshot of a member would wait until the instance wakes, and then have later data than was
        // requested.
        let needs_member =
            |snapshot: &&Snapshot| snapshot.is_unfinished() && !snapshot.deleting && snapshot.moment.is_none();
        let moments = || unfinished_snapshots(observation).filter(|snapshot| snapshot.awaited_moment().is_some());
        let tries = moments().map(Snapshot::next_attempt_at).filter(|time| *time > now);
        let stale = observation.snapshots.iter().find(needs_member);
        return stale
            .map(|snapshot| Next::Collect { name: snapshot.name.clone() })
            .or_else(|| take_due_snapshot(moments(), now))
            .or_else(|| collect_surplus(observation, now))
            .or_else(|| next_restore_test(observation, now))
            .or_else(|| expire(observation, now))
            .unwrap_or_else(|| Next::Wait { until: tries.chain(released).min() });
    }
    collect_abandoned(observation)
        .or_else(|| take_due_snapshot(unfinished_snapshots(observation), now))
        .or_else(|| begin_scheduled_snapshot(observation, now))
        .or_else(|| collect_surplus(observation, now))
        .or_else(|| next_restore_test(observation, now))
        .or_else(|| expire(observation, now))
        .unwrap_or_else(|| Next::Wait { until: next_wakeup(observation, now).into_iter().chain(released).min() })
}

/// Begins to count the running time of a snapshot that is kept for a limited time, or gives up one whose time is over.
fn expire(observation: &Observation<'_>, now: Timestamp) -> Option<Next> {
    let Observation { snapshots, policies, .. } = *observation;
    let start_counting = |snapshot: &Snapshot| {
        let as_only_copy =
            || Some(only_copy::reason_and_period(snapshot, snapshots, policies).filter(|_| observation.ready)?.1);
        let period = snapshot.expires_at.map(|_| observation.final_retention).or_else(as_only_copy)?;
        Some(Next::RecordRunningExpiry { name: snapshot.name.clone(), until: observation.running_time.after(period) })
    };
    if let Some(step) =
        snapshots.iter().filter(|one| one.running_expiry.is_none() && !one.deleting).find_map(start_counting)
    {
        return Some(step);
    }

    let backups = Backups { snapshots: &Vec::from_iter(snapshots), has_archive: observation.has_kept_archive };
    let is_spared =
        |one: &Snapshot| observation.holds_retention || (one.for_copy && observation.unconfirmed.contains(&one.object));
    let oldest = backups.expired(observation.present(now)).into_iter().find(|one| !is_spared(one))?;
    Some(Next::Expire { name: oldest.name.clone() })
}

/// The snapshots that this planner takes and that are not finished yet.
fn unfinished_snapshots<'a>(observation: &Observation<'a>) -> impl Iterator<Item = &'a Snapshot> {
    observation.snapshots.iter().filter(|snapshot| snapshot.is_unfinished() && snapshot.is_independent())
}

/// Finds an unfinished snapshot whose change was cancelled or now needs another one. That change will never finish it.
fn collect_abandoned(observation: &Observation<'_>) -> Option<Next> {
    let is_of_change = |snapshot: &&Snapshot| snapshot.is_unfinished() && !snapshot.is_independent();
    let left = observation
        .snapshots
        .iter()
        .filter(is_of_change)
        .find(|snapshot| snapshot.name != observation.before_change)?;
    Some(Next::Collect { name: left.name.clone() })
}

/// Picks the snapshot to take: an interrupted one first, then those without a policy, each by request time.
fn take_due_snapshot<'a>(open: impl Iterator<Item = &'a Snapshot>, now: Timestamp) -> Option<Next> {
    let order = |snapshot: &&Snapshot| {
        let waits = snapshot.state != SnapshotState::Running;
        (waits, snapshot.policy().is_some(), snapshot.requested_at, snapshot.name.clone())
    };
    let due = open.filter(|snapshot| snapshot.may_be_tried(now)).min_by_key(order)?;
    Some(Next::Take { name: due.name.clone() })
}

/// Begins the policy with the earliest due slot. A policy waits for its unfinished run, whose data will be no older
/// than that of a second run.
fn begin_scheduled_snapshot(observation: &Observation<'_>, now: Timestamp) -> Option<Next> {
    let idle =
        |policy: &&Policy| unfinished_snapshots(observation).all(|snapshot| snapshot.policy() != Some(&policy.name));
    let due = observation
        .policies
        .iter()
        .filter(idle)
        .filter_map(|p| Some((p.due_slot(observation.instance, observation.born, now)?, p)));
    let (slot, policy) = due.min_by_key(|(slot, policy)| (*slot, policy.name.clone()))?;
    Some(Next::Begin { policy: policy.name.clone(), slot, name: unused_snapshot_name(observation, &policy.name, slot) })
}

/// A name made of the policy and the slot, with a number if that name is taken.
fn unused_snapshot_name(observation: &Observation<'_>, policy: &str, slot: Timestamp) -> String {
    const MAX_NAME_LEN: usize = 128;
    let stamp = slot.strftime("-%Y%m%dT%H%M%SZ").to_string();
    let policy: String = policy.chars().take(MAX_NAME_LEN - stamp.len() - 4).collect();
    let name = format!("{policy}{stamp}");
    let taken = |name: &str| observation.snapshots.iter().any(|snapshot| snapshot.name == name);
    if !taken(&name) {
        return name;
    }
    // There are more candidates than snapshots, so one is free.
    (2..=observation.snapshots.len() + 2).map(|n| format!("{name}-{n}")).find(|name| !taken(name)).unwrap_or(name)
}

fn collect_surplus(observation: &Observation<'_>, now: Timestamp) -> Option<Next> {
    if observation.holds_retention {
        return None;
    }
    let mut surplus = retention::surplus(observation.policies, observation.snapshots);
    surplus.extend(retention::cold_surplus(observation.policies, observation.snapshots));
    surplus.retain(|snapshot| !observation.unconfirmed.contains(&snapshot.object));
    let present = observation.present(now);
    surplus.retain(|one| only_copy::protection(one, observation.snapshots, observation.policies, present).is_none());
    let may_wait = surplus.len() <= MAX_SURPLUS_AWAITING_TEST;
    let oldest = surplus.into_iter().find(|snapshot| snapshot.removable_at(now).is_none())?;

    // The surplus snapshot is deleted only after its successor was read back. The successor's restore test does that.
    let successor = retention::successor(oldest, observation.snapshots.iter());
    let awaited = successor.filter(|one| may_wait && one.test_error.is_empty());
    if let Some(awaited) = awaited.filter(|one| due_for_test(observation, now).contains(one)) {
        return Some(Next::RestoreTest { name: awaited.name.clone() });
    }
    Some(Next::Collect { name: oldest.name.clone() })
}

/// The snapshots that need a restore test, newest first. One that has no policy is tested once.
fn due_for_test<'a>(observation: &Observation<'a>, now: Timestamp) -> Vec<&'a Snapshot> {
    let is_kept = |snapshot: &&Snapshot| snapshot.is_stored() && snapshot.trouble.is_none();
    let mut done: Vec<&Snapshot> = observation.snapshots.iter().filter(is_kept).collect();
    done.sort_by(|a, b| b.sort_key().cmp(&a.sort_key()));
    let wanted = |snapshot: &&&Snapshot| {
        let Some(name) = snapshot.policy().filter(|_| !snapshot.test_wanted) else { return true };
        let Some(policy) = observation.policies.iter().find(|policy| policy.name == name) else { return false };
        if policy.test_every == 0 {
            return false;
        }
        // The policy's snapshots after the last verified one, up to this one.
        let not_after = |other: &&&Snapshot| other.policy() == Some(name) && other.sort_key() <= snapshot.sort_key();
        let since = done.iter().filter(not_after).take_while(|other| other.is_unchecked()).count();
        since >= policy.test_every as usize || done.iter().filter(not_after).all(|other| other.is_unchecked())
    };
    let due = done.iter().filter(|snapshot| snapshot.is_unchecked() || snapshot.test_wanted).filter(wanted);
    // A test would slow down a running restore of the same snapshot, so only a requested test starts during one.
    due.filter(|snapshot| snapshot.test_wanted || snapshot.held_until(now).is_none()).copied().collect()
}

fn next_restore_test(observation: &Observation<'_>, now: Timestamp) -> Option<Next> {
    let due = due_for_test(observation, now).into_iter();
    // A test that cannot run must not block the others, and first tests go before repeated ones.
    let next = due.min_by_key(|snapshot| (!snapshot.test_error.is_empty(), !snapshot.is_unchecked()))?;
    Some(Next::RestoreTest { name: next.name.clone() })
}

/// The time of the next slot or retry.
fn next_wakeup(observation: &Observation<'_>, now: Timestamp) -> Option<Timestamp> {
    let slots = observation.policies.iter().map(|policy| policy.next_slot(observation.instance, observation.born, now));
    let tries = unfinished_snapshots(observation).map(Snapshot::next_attempt_at);
    slots.chain(tries).filter(|time| *time > now).min()
}
