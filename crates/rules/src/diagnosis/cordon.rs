//! Members on cordoned nodes. See `docs/design/kubernetes.md#cordoned-nodes`.

use cetcd_core::{
    Status,
    observed::Observed,
    recorded::objects::ObjectsStatus,
    report::{
        condition::{ConditionKind, Severity},
        reason::{Fact, Reason},
    },
};

use crate::{
    cluster::{inputs::Inputs, objects::only_member},
    diagnosis::health::Found,
};

/// Whether the recorded conditions report an evicted member that waits for its node.
pub fn has_stranded_member(status: &Status) -> bool {
    let failing = status.conditions.iter().filter(|one| one.kind == ConditionKind::NodesSchedulable && !one.holds);
    failing.flat_map(|one| one.reason.facts()).any(|fact| matches!(fact, Fact::AwaitsUncordon { .. }))
}

fn stranded(observed: &Observed) -> Reason {
    let members = observed.objects.cordoned.iter().filter(|member| member.is_stranded);
    members.map(|member| Fact::AwaitsUncordon { ordinal: member.ordinal, node: member.node.clone() }).collect()
}

/// The cause of an outage in which the only member was evicted.
fn outage(inputs: &Inputs<'_>) -> Option<Reason> {
    let member = only_member(inputs.status, inputs.observed)?;
    if member.is_stranded {
        return Some(stranded(inputs.observed));
    }
    member.is_evicted.then(|| Fact::OnlyMemberEvicted { node: member.node.clone() }.into())
}

/// The condition `NodesSchedulable`. `objects` is the state being recorded.
pub(crate) fn exception(inputs: &Inputs<'_>, objects: &ObjectsStatus) -> (ConditionKind, Reason, Severity) {
    let kind = ConditionKind::NodesSchedulable;
    let Some(member) = only_member(inputs.status, inputs.observed) else {
        // The other members have the data, and `MembersHealthy` raises the warning.
        return (kind, stranded(inputs.observed), Severity::Info);
    };

    let backup = objects.drain_snapshot.as_ref().map(|known| Fact::EmergencyBackup { snapshot: known.name.clone() });
    if let Some(cause) = outage(inputs) {
        return (kind, cause.and(backup), Severity::Warning);
    }

    let has_resource = inputs.instance.spec.meta.owner.as_ref().is_some_and(|owner| !owner.released);
    let how_to_move = if has_resource {
        Fact::MoveBySpecSize
    } else {
        Fact::MoveByResize { instance: inputs.instance.id.to_string() }
    };
    let reason = Reason::from(Fact::OnlyMemberCordoned { node: member.node.clone() });
    (kind, reason.and(backup).and(how_to_move), Severity::Warning)
}

/// If the only member was evicted, replaces the symptoms in `found` by that cause.
pub(crate) fn explain(inputs: &Inputs<'_>, mut found: Vec<Found>) -> Vec<Found> {
    let Some(cause) = outage(inputs) else { return found };

    let symptoms = [ConditionKind::MembersHealthy, ConditionKind::MembersObserved, ConditionKind::Quorum];
    for (_, _, reason) in found.iter_mut().filter(|(kind, holds, _)| !*holds && symptoms.contains(kind)) {
        reason.clone_from(&cause);
    }
    found
}
