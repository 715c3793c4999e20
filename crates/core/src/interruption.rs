//! Recognizes short interruptions that need nobody: an election, and a restart that cetcd began itself.

use jiff::SignedDuration;

use crate::{
    Status,
    clock::is_over,
    condition::ConditionKind,
    health::why_down,
    liveness::Liveness,
    observed::{ObservedMember, Process},
    plan::Inputs,
    quorum::quorum,
    reason::{Fact, Reason},
    recovery::assess,
};

/// A majority that has elected no leader for this long cannot communicate, and has lost its quorum.
const ELECTION: SignedDuration = SignedDuration::from_secs(15);
/// A member that takes longer than this to stop or to start is reported as down.
const RESTART: SignedDuration = SignedDuration::from_secs(60);

/// Why no member serves, if the only one is being restarted or a majority of the voters runs with its data. A forced
/// recovery would not help then.
pub fn of_service(inputs: &Inputs<'_>) -> Option<Reason> {
    let Inputs { status, observed, now, .. } = *inputs;
    // A paused instance has no recorded loss.
    let loss = assess(status, observed, now).filter(|_| status.quorum.recovery().is_none())?;
    if let Some(restart) = planned_restart(inputs) {
        return Some(restart.into());
    }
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

/// The planned restart of the only member that does not serve.
pub fn planned_restart(inputs: &Inputs<'_>) -> Option<Fact> {
    let mut down = inputs.observed.members.iter().filter(|member| member.serving().is_none());
    let member = down.next().filter(|_| down.next().is_none())?;
    is_restarting(inputs, member).then_some(Fact::PlannedRestart { ordinal: member.ordinal })
}

fn is_restarting(inputs: &Inputs<'_>, member: &ObservedMember) -> bool {
    let (Inputs { status, now, .. }, ordinal) = (*inputs, member.ordinal);
    let Some(record) = status.member(ordinal).filter(|_| member.data.is_present()) else { return false };
    match member.process {
        Process::Exited { quick_exits: 0, .. } => {
            record.stopped_healthy_at.is_some_and(|at| !is_over(at, RESTART, now))
        }
        // The record forgets the stop once the member runs again. The last condition or activity still has it.
        Process::Running => {
            let failing =
                status.conditions.iter().filter(|one| one.kind == ConditionKind::MembersHealthy && !one.holds);
            let mut facts = failing
                .map(|one| &one.reason)
                .chain(status.activity.iter().map(|one| &one.reason))
                .flat_map(Reason::facts);
            let was_stopped = facts.any(|fact| {
                matches!(*fact, Fact::PlannedRestart { ordinal: own } | Fact::ClientsWouldStall { ordinal: own }
                    | Fact::LeavesWithClients { ordinal: own } if own == ordinal)
            });
            was_stopped && record.unresponsive_since.is_none_or(|since| !is_over(since, RESTART, now))
        }
        Process::Exited { .. } | Process::Absent | Process::Unknown => false,
    }
}

/// Whether the reason of a failing condition is such an interruption.
pub fn is_passing(reason: &Reason) -> bool {
    matches!(reason.facts().first(), Some(Fact::Electing { .. } | Fact::PlannedRestart { .. }))
}

impl Status {
    /// Whether the condition fails because of such an interruption.
    pub fn is_interrupted(&self, kind: ConditionKind) -> bool {
        self.conditions.iter().any(|one| one.kind == kind && !one.holds && is_passing(&one.reason))
    }
}
