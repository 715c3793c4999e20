//! Recognizes short interruptions that need nobody: an election, and a [planned stop](cetcd_core::recorded::planned_stop).

use cetcd_core::{
    base::{clock::is_over, quorum::quorum},
    observed::{ObservedMember, Process, liveness::Liveness},
    report::{
        condition::ConditionKind,
        reason::{Fact, Reason},
    },
};
use jiff::SignedDuration;

use crate::cluster::{health::why_down, inputs::Inputs, quorum_loss::assess};

/// A majority that has elected no leader for this long cannot communicate, and has lost its quorum.
const ELECTION: SignedDuration = SignedDuration::from_secs(15);

/// Why no member serves, if a majority of the voters runs with its data. A forced recovery would not help then.
pub fn of_service(inputs: &Inputs<'_>) -> Option<Reason> {
    let Inputs { status, observed, now, .. } = *inputs;
    // A paused instance has no recorded loss.
    let loss = assess(status, observed, now).filter(|_| status.quorum.recovery().is_none())?;
    let failing = status.conditions.iter().find(|one| one.kind == ConditionKind::Quorum && !one.holds);
    let since = failing.map_or(loss.since, |one| one.since.min(loss.since));
    // Members that start together respond only after their first election. Otherwise a silent member cannot vote.
    let responding = || observed.survivor_states.iter().filter(|state| state.answers);
    let may_vote = |member: &ObservedMember| {
        responding().any(|state| state.ordinal == member.ordinal)
            || (responding().next().is_none() && !member.liveness.is_some_and(Liveness::is_frozen))
    };
    let is_up = |member: &&ObservedMember| {
        member.process == Process::Running
            && loss.survivors.iter().any(|one| one.ordinal == member.ordinal)
            && may_vote(member)
    };
    let (up, away): (Vec<_>, Vec<_>) = observed.members.iter().partition(is_up);
    let (running, voters) = (up.len(), loss.voters);
    let fact = if loss.has_led_majority() {
        Fact::LeaderIsSlow { since, running, voters }
    } else if running >= quorum(voters)
        && loss.misplaced.is_empty()
        && !is_over(loss.joined_at.unwrap_or(since), ELECTION, now)
    {
        Fact::Electing { running, voters }
    } else {
        return None;
    };
    let cluster_id = status.cluster_id?;
    let causes = away.into_iter().flat_map(|member| why_down(status, member, cluster_id).into_facts());
    Some([fact].into_iter().chain(causes).collect())
}
