//! The steps of an attached cluster's automatic defragmentation. `changes::upkeep` decides when it begins and stops.

use cetcd_core::{
    base::clock::has_elapsed,
    recorded::upkeep::{Upkeep, UpkeepState},
};

use super::{
    Action, Decision, Fact, Inputs, IntoPlan, ObservedMember, Plan, SignedDuration, defragment,
    is_pausing_between_members, is_worth_defragmenting,
};

pub(super) const RULE: &str = "defragment-external";

/// The time after a transfer of the leadership in which reads may still fail, and clients retry their requests.
const PAUSE_AFTER_TRANSFER: SignedDuration = SignedDuration::from_secs(5);

/// Defragments the next follower. If only the leader is left, it transfers the leadership first.
pub(super) fn next_step(inputs: &Inputs<'_>) -> Option<Plan> {
    let upkeep = inputs.status.upkeep.as_deref().filter(|upkeep| upkeep.state == UpkeepState::BetweenSteps)?;
    let is_pausing = is_pausing_between_members(inputs) || is_moving_leader(inputs, upkeep);
    if is_pausing || !Upkeep::is_allowed(inputs.instance, inputs.status) {
        return None;
    }

    // The pause may have ended after `changes::upkeep` excused a member. The next observation then stops the upkeep.
    if inputs.observed.members.iter().any(|member| member.serving().is_none()) {
        return None;
    }

    let member = next_member(inputs, &upkeep.defragmented)?;
    let because = Fact::MostlyFreePages { ordinals: vec![member.ordinal] };
    if let Some(wait) = defragment::await_snapshot(inputs) {
        return Some(wait);
    }
    if !member.leads() {
        return Some(Action::Defragment { ordinal: member.ordinal }.because(because));
    }

    // The member that was defragmented last has the coldest caches.
    let followers = inputs.observed.members.iter().filter(|other| !other.leads());
    let successor = followers.min_by_key(|other| upkeep.defragmented.last() == Some(&other.ordinal))?;
    let id = successor.serving()?.member_id;
    Some(Action::MoveLeader { from: member.ordinal, to: successor.ordinal, id }.because(because))
}

/// The next member that is worth a defragmentation and is not among those `done`. The leader comes last.
pub(crate) fn next_member<'a>(inputs: &Inputs<'a>, done: &[u32]) -> Option<&'a ObservedMember> {
    let left = inputs.observed.members.iter().filter(|member| !done.contains(&member.ordinal));
    left.filter(|member| is_worth_defragmenting(inputs.status, member)).min_by_key(|member| member.leads())
}

/// Whether the leadership is being transferred, or was a moment ago.
pub(crate) fn is_moving_leader(inputs: &Inputs<'_>, upkeep: &Upkeep) -> bool {
    let is_settling = upkeep.leader_moved_at.is_some_and(|at| !has_elapsed(at, PAUSE_AFTER_TRANSFER, inputs.now));
    upkeep.state == UpkeepState::MovingLeader || is_settling
}

impl Decision {
    /// Whether the step belongs to the automatic defragmentation of an attached cluster.
    pub fn is_upkeep(&self) -> bool {
        self.rule.is_some_and(|rule| rule.name == RULE)
    }
}
