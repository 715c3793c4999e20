//! Decides when the automatic defragmentation of an attached cluster begins and stops. `plan::upkeep` chooses its steps.
//!
//! cetcd cannot repair such a cluster, so any doubt stops the attempt until the next maintenance window. Only two things
//! are expected to fail a health check: the member that is being defragmented, until the pause after it is over, and
//! any member during a transfer of the leadership. Every step is therefore preceded by a check of all members.

use cetcd_core::{
    Instance, Status,
    observed::ObservedMember,
    recorded::{
        backup::Snapshot,
        upkeep::{Upkeep, UpkeepState},
    },
    report::{
        condition::ConditionKind,
        reason::{Fact, Reason},
    },
};
use jiff::Timestamp;

use super::patching::is_recent;
use crate::{
    cluster::inputs::Inputs,
    plan::{
        is_pausing_between_members,
        upkeep::{is_moving_leader, next_member},
    },
};

/// With fewer voters, the cluster has no quorum while one of them is defragmented.
const MIN_VOTERS: usize = 3;

/// The facts outside the cluster that the upkeep depends on.
#[derive(Debug, Clone, Copy)]
pub struct Surroundings<'a> {
    /// The instance's snapshots.
    pub snapshots: &'a [&'a Snapshot],
    /// Whether another instance may be attached to the same cluster, and work on another member at the same time.
    pub is_attached_twice: bool,
    /// Whether another service may have the same instance.
    pub is_possible_clone: bool,
}

/// Whether `other` is another instance that is attached to a cluster with the same ID.
pub fn is_same_cluster(instance: &Instance, other: &Instance) -> bool {
    let cluster_id = |one: &Instance| one.spec.attachment().map(|attachment| attachment.cluster_id);
    other.id != instance.id && cluster_id(other).is_some_and(|id| cluster_id(instance) == Some(id))
}

/// The obstacles to the upkeep that do not depend on the members' present health.
pub fn obstacles(instance: &Instance, status: &Status, surroundings: &Surroundings<'_>, now: Timestamp) -> Reason {
    let Some(attachment) = instance.spec.hosting.external() else { return Reason::default() };
    let voters = status.external_members().iter().filter(|member| !member.learner).count();
    let is_backup = |snapshot: &&Snapshot| {
        let is_own = snapshot.contents.as_ref().is_some_and(|contents| contents.cluster_id == attachment.cluster_id);
        is_own && snapshot.is_usable() && is_recent(snapshot, now)
    };

    let found = [
        (surroundings.is_possible_clone, Fact::ServiceMayBeClone),
        (surroundings.is_attached_twice, Fact::AttachedTwice),
        (voters < MIN_VOTERS, Fact::FewerThanThreeVoters),
        (status.has_lost_history(), Fact::LossNotAccepted),
        (!surroundings.snapshots.iter().any(is_backup), Fact::NoRecentSnapshot),
    ];
    found.into_iter().filter_map(|(applies, fact)| applies.then_some(fact)).collect()
}

/// The upkeep to record after an observation. `inputs.status` must have the conditions of that observation.
pub fn upkeep_to_record(inputs: &Inputs<'_>, obstacles: &Reason) -> Option<Upkeep> {
    match inputs.status.upkeep.as_deref() {
        Some(open) if open.is_open() => {
            let state = end_state(inputs, open, obstacles).unwrap_or_else(|| open.state.clone());
            Some(Upkeep { state, ..open.clone() })
        }
        _ if is_due(inputs) && why_blocked(inputs, obstacles).is_empty() => Some(Upkeep::begin(inputs.now)),
        last => last.cloned(),
    }
}

/// Why no upkeep could begin now, even if the maintenance window were open. Empty if one could.
pub(crate) fn why_blocked(inputs: &Inputs<'_>, obstacles: &Reason) -> Reason {
    let has_window = inputs.instance.spec.meta.window.is_some() || inputs.policies.window.is_some();
    obstacles.clone().and((!has_window).then_some(Fact::NoMaintenanceWindow)).and(fault(inputs, None))
}

fn is_due(inputs: &Inputs<'_>) -> bool {
    let Inputs { instance, status, observed, .. } = *inputs;
    let was_tried = status.upkeep.as_deref().is_some_and(|last| began_in_this_window(inputs, last));
    let is_busy = !observed.jobs.is_empty() || status.defragmenting.is_some();
    let is_time = inputs.in_maintenance_window() && !was_tried && !is_busy;
    is_time && Upkeep::is_allowed(instance, status) && next_member(inputs, &[]).is_some()
}

fn began_in_this_window(inputs: &Inputs<'_>, upkeep: &Upkeep) -> bool {
    inputs.policies.in_same_maintenance_window(&inputs.instance.spec, upkeep.began_at, inputs.now)
}

/// The state in which the open upkeep ends now, or `None` if it continues.
fn end_state(inputs: &Inputs<'_>, upkeep: &Upkeep, obstacles: &Reason) -> Option<UpkeepState> {
    let stop = |fact: Fact| Some(UpkeepState::Stopped(fact.into()));
    if !Upkeep::is_allowed(inputs.instance, inputs.status) {
        return Some(UpkeepState::Ended);
    }
    if upkeep.has_running_step() && inputs.observed.jobs.is_empty() {
        return stop(Fact::StepOutcomeUnknown);
    }
    if is_moving_leader(inputs, upkeep) {
        return None;
    }

    let is_waiting = upkeep.has_running_step() || is_pausing_between_members(inputs);
    let excused = upkeep.defragmented.last().copied().filter(|_| is_waiting);
    let problems = obstacles.clone().and(fault(inputs, excused));
    if !problems.is_empty() {
        return Some(UpkeepState::Stopped(problems));
    }
    if is_waiting {
        return None;
    }

    let Some(next) = next_member(inputs, &upkeep.defragmented) else { return Some(UpkeepState::Ended) };
    if !began_in_this_window(inputs, upkeep) {
        return stop(Fact::MaintenanceWindowClosed);
    }
    if next.leads() && upkeep.leader_moved_at.is_some() {
        return stop(Fact::LeadershipReturned { ordinal: next.ordinal });
    }
    None
}

/// The first sign that the cluster is not healthy. The member `excused` need not serve.
fn fault(inputs: &Inputs<'_>, excused: Option<u32>) -> Reason {
    let Inputs { status, observed, .. } = *inputs;
    let is_voting = |member: &ObservedMember| member.serving().is_some_and(|serving| !serving.learner);
    let unhealthy = observed.members.iter().find(|member| Some(member.ordinal) != excused && !is_voting(member));
    if let Some(member) = unhealthy {
        return Fact::NotHealthyVoter { ordinal: member.ordinal }.into();
    }

    // These conditions are not listed while the alarms cannot be read.
    let holds = |kind: ConditionKind| status.conditions.iter().any(|one| one.kind == kind && one.holds);
    if !holds(ConditionKind::SpaceLeft) || !holds(ConditionKind::DataConsistent) {
        return Fact::AlarmsNotClear.into();
    }
    if excused.is_some() {
        return Reason::default();
    }
    if observed.members.iter().filter(|member| member.leads()).count() != 1 {
        return Fact::NoAgreedLeader.into();
    }
    status.sickness.reason(|_| true)
}
