//! Decides whether the recorded planned stops and defragmentations explain a failing condition.

use cetcd_core::{
    Status,
    base::quorum::quorum,
    observed::{ObservedMember, Process},
    recorded::{
        planned_stop::{Cause, HostStop},
        status::MemberPhase,
    },
    report::{
        condition::{Condition, ConditionKind},
        reason::{Fact, Reason},
    },
};

use super::members::missing_members_fact;
use crate::{
    cluster::{health::why_down, inputs::Inputs, planned::PlannedOutages},
    diagnosis::assess::Evidence,
    plan,
};

/// The reason for a failing condition that planned stops explain completely. The condition still fails.
pub fn reason(evidence: &Evidence<'_>, kind: ConditionKind) -> Option<Reason> {
    let inputs = &evidence.inputs;
    let headline = headline(inputs).or_else(|| defragmentation_headline(inputs));
    let headline = headline.filter(|_| is_explained(inputs, kind))?;

    // A new member can take minutes to receive its database.
    let joining = inputs
        .observed
        .members
        .iter()
        .filter(|member| inputs.status.stop_cause(member.ordinal) == Some(Cause::Membership));
    let outlooks = joining.filter_map(|member| plan::planned_repair(inputs, member));
    let progress = outlooks.filter(|fact| matches!(fact, Fact::MakesProgress { .. }));
    Some([headline].into_iter().chain(progress).collect())
}

/// The defragmentation that explains an attached cluster's failing checks: all other members are known to serve.
pub(super) fn of_attached_cluster(status: &Status) -> Option<Fact> {
    let ordinal = status.defragmenting?.ordinal;
    let mut others = status.external_members().iter().filter(|member| member.ordinal != ordinal);
    others.all(|member| member.phase == Some(MemberPhase::Running)).then_some(Fact::PlannedDefragmentation { ordinal })
}

fn headline(inputs: &Inputs<'_>) -> Option<Fact> {
    let stops = inputs.status.members.iter().filter_map(|record| Some((record, record.planned_stop?)));
    // During a replacement, the headline names the member that leaves.
    let (record, stop) = stops.min_by_key(|(record, _)| !record.retired)?;
    let ordinal = record.ordinal;

    Some(match stop.cause {
        Cause::Host(HostStop::Reboot) => Fact::StartsAfterReboot,
        Cause::Host(HostStop::Shutdown) => Fact::StartsAfterShutdown,
        Cause::Restart | Cause::PodRestart => Fact::PlannedRestart { ordinal },
        Cause::Eviction => Fact::PodEvicted { ordinal },
        Cause::Membership if record.retired => Fact::PlannedReplacement { ordinal },
        Cause::Membership if record.is_removed_as_planned() => Fact::MemberLeaves { ordinal },
        Cause::Membership => Fact::MemberJoins { ordinal },
    })
}

fn defragmentation_headline(inputs: &Inputs<'_>) -> Option<Fact> {
    let member = inputs.observed.members.iter().find(|member| awaits_defragmentation(inputs, member))?;
    Some(Fact::PlannedDefragmentation { ordinal: member.ordinal })
}

/// Whether only its defragmentation keeps the member from serving. A frozen process does not finish one.
fn awaits_defragmentation(inputs: &Inputs<'_>, member: &ObservedMember) -> bool {
    let is_working = member.process == Process::Running && !member.is_frozen() && member.data.is_presumed_present();
    inputs.status.is_defragmenting(member.ordinal) && is_working && member.serving().is_none()
}

fn is_explained(inputs: &Inputs<'_>, kind: ConditionKind) -> bool {
    let observed = inputs.observed;
    let mut members = observed.members.iter();
    match kind {
        ConditionKind::MembersHealthy => {
            missing_members_fact(inputs).is_none() && members.all(|member| will_serve(inputs, member))
        }
        ConditionKind::Quorum => will_have_quorum(inputs),
        ConditionKind::MembersObserved => {
            observed.unobserved.is_none()
                && members.all(|member| {
                    member.process != Process::Unknown || inputs.status.stop_cause(member.ordinal).is_some()
                })
        }
        ConditionKind::EndpointServing | ConditionKind::PublicAddressServing => {
            // A failed attempt to start the endpoint shows in `Reconciled`.
            let has_failed = |one: &Condition| one.is_fault() && [kind, ConditionKind::Reconciled].contains(&one.kind);
            let is_starting = !observed.endpoint.serving && !inputs.status.conditions.iter().any(has_failed);
            is_starting
                && members.any(|member| matches!(inputs.status.stop_cause(member.ordinal), Some(Cause::Host(_))))
        }
        _ => false,
    }
}

/// Whether the member serves, or only a planned stop prevents that.
fn will_serve(inputs: &Inputs<'_>, member: &ObservedMember) -> bool {
    let Inputs { status, observed, .. } = *inputs;
    let is_up = status.cluster_id.is_some_and(|cluster_id| why_down(status, member, cluster_id).is_empty());

    // One of two voters cannot serve while the other restarts.
    let responds = observed.survivor_states.iter().any(|state| state.ordinal == member.ordinal && state.answers);
    let awaits_peer = responds && member.data.is_present() && status.quorum.loss().is_some_and(|loss| loss.voters == 2);

    is_up || awaits_peer || inputs.status.stop_cause(member.ordinal).is_some() || awaits_defragmentation(inputs, member)
}

fn will_have_quorum(inputs: &Inputs<'_>) -> bool {
    let Inputs { status, observed, .. } = *inputs;
    let loss = status.quorum.loss();
    if loss.is_some_and(|loss| loss.is_permanent() || !loss.misplaced.is_empty()) {
        return false;
    }

    // A new member has no vote until it has caught up, and a removed one has none any more.
    let is_joining = |member: &ObservedMember| {
        let is_retired = status.member(member.ordinal).is_some_and(|record| record.retired);
        inputs.status.stop_cause(member.ordinal) == Some(Cause::Membership) && !is_retired
    };
    let voters = observed.members.iter().filter(|member| !is_joining(member));
    let needed = quorum(loss.map_or(voters.clone().count(), |loss| loss.voters));

    voters.filter(|member| will_serve(inputs, member)).count() >= needed
}
