//! Routine maintenance of a healthy cluster: defragmenting one member at a time, and deleting expired quarantined data.

use cetcd_core::{Status, base::clock::has_elapsed, desired::operation::OperationKind, report::margin};

use super::{Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Plan, SignedDuration, defragment};
use crate::cluster::quarantine::oldest_expired_copy;

/// A defragmentation must free at least this many bytes.
const MIN_FREED_BYTES: u64 = 100_000_000;
/// It must also free at least this part of the database, in percent.
const MIN_FREED_PERCENT: u64 = 45;

/// The pause between two members, in which caches warm up and the defragmented member catches up.
pub const PAUSE_BETWEEN_MEMBERS: SignedDuration = SignedDuration::from_mins(1);

/// Deletes an expired copy of a former member's data. Every member serves when this rule runs.
pub(super) fn delete_expired_quarantine(inputs: &Inputs<'_>) -> Option<Plan> {
    let agree = !inputs.observed.corrupt
        && inputs.status.differences.is_empty()
        && inputs.serving_voters().len() == inputs.status.members.len();
    let copy = oldest_expired_copy(inputs).filter(|_| agree)?;
    let name = copy.name.clone();
    let because = if inputs.is_disk_low() {
        Fact::DiskNearlyFull { name: name.clone() }
    } else {
        Fact::QuarantineIsOver { name: name.clone() }
    };
    Some(Action::DropQuarantined { name }.because(because))
}

/// The next defragmentation. Everything else has converged when this rule runs.
pub(super) fn defragment(inputs: &Inputs<'_>) -> Option<Plan> {
    let because = |ordinal| {
        if inputs.is_requested(OperationKind::DefragmentMembers, ordinal) {
            Fact::Requested
        } else {
            Fact::MostlyFreePages { ordinals: vec![ordinal] }
        }
    };
    let (record, member) = due_for_defragmentation(inputs).into_iter().min_by_key(|(_, member)| member.leads())?;
    let because = because(record.ordinal);
    if let Some(wait) = defragment::await_snapshot(inputs) {
        // Routine maintenance must not keep an unrelated task open.
        let is_idle = inputs.status.observed_generation == inputs.instance.generation;
        return (is_idle || because == Fact::Requested).then_some(wait);
    }
    // If only the leader is left, it transfers leadership first: its followers would wait while it is defragmented.
    Some(match inputs.leadership_transfer(record.ordinal, |_| true).filter(|_| member.leads()) {
        Some(transfer) => transfer.because(because),
        None => defragment::next_step(inputs, record, member, because),
    })
}

/// Fails a requested defragmentation because a remaining member lacks the disk space for it.
pub(super) fn fail_if_disk_too_small(inputs: &Inputs<'_>) -> Option<Plan> {
    let because = inputs.serving_voters().into_iter().find_map(|(&MemberRecord { ordinal, .. }, member)| {
        let (needed, free) = defragment::disk_space_shortage(inputs.observed, member)?;
        let is_requested = inputs.is_requested(OperationKind::DefragmentMembers, ordinal);
        is_requested.then_some(Fact::NoRoomToDefragment { ordinal, needed, free })
    })?;
    Some(Action::FailOperation { reason: because.clone().into() }.because(because))
}

/// The follower to defragment next, which the endpoint must drain. `None` if only the leader is left.
pub(super) fn next_to_defragment<'a>(inputs: &Inputs<'a>) -> Option<(&'a MemberRecord, &'a ObservedMember)> {
    due_for_defragmentation(inputs).into_iter().find(|(_, member)| !member.leads() && !inputs.observed.snapshot_running)
}

/// Whether the pause after the last defragmentation still lasts.
pub(crate) fn is_pausing_between_members(inputs: &Inputs<'_>) -> bool {
    inputs.status.defragmented_at.is_some_and(|at| !has_elapsed(at, PAUSE_BETWEEN_MEMBERS, inputs.now))
}

fn due_for_defragmentation<'a>(inputs: &Inputs<'a>) -> Vec<(&'a MemberRecord, &'a ObservedMember)> {
    let settles = is_pausing_between_members(inputs);
    let serving = inputs.serving_voters();
    if serving.len() < inputs.status.members.len() || !inputs.can_spare_voter() {
        return Vec::new();
    }
    let is_time = inputs.in_maintenance_window() && !settles && inputs.observed.out_of_space.is_empty();
    let is_requested = |record: &MemberRecord| inputs.is_requested(OperationKind::DefragmentMembers, record.ordinal);
    let due = serving
        .into_iter()
        .filter(|(record, member)| is_requested(record) || (is_time && is_worth_defragmenting(inputs.status, member)));
    // Members with enough space go first. On a shared disk, they may free enough for the others.
    due.filter(|(_, member)| defragment::disk_space_shortage(inputs.observed, member).is_none()).collect()
}

/// Whether a defragmentation frees enough to justify its cost. The member serves no client for 2 to 20 s per GB.
///
/// The thresholds are lower for a member that is already reported as fragmented, so that the next maintenance window
/// clears its condition.
pub fn is_worth_defragmenting(status: &Status, member: &ObservedMember) -> bool {
    let is_own = |fact: &Fact| matches!(fact, Fact::MostlyFreePages { ordinals } if ordinals.contains(&member.ordinal));
    let is_raised = margin::has_failing_fact(&status.conditions, is_own);
    let least_bytes = margin::FRAGMENTATION.upper_limit(MIN_FREED_BYTES, is_raised);
    let least_percent = margin::FRAGMENTATION.upper_limit(MIN_FREED_PERCENT, is_raised);

    member.serving().is_some_and(|s| {
        let free = s.database_bytes.saturating_sub(s.database_bytes_in_use);
        free >= least_bytes && free * 100 >= s.database_bytes * least_percent
    })
}
