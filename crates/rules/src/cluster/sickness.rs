//! The meaning of the recorded findings about sick members, for the planner and for the endpoint.

use std::net::SocketAddr;

use cetcd_core::{
    Status,
    desired::operation::{Operation, OperationKind},
    observed::{Observed, ObservedMember},
    recorded::sickness::{Ailment, Topic},
};

use crate::cluster::inputs::Inputs;

/// Whether the leadership and new clients may be moved. This is also allowed while a change waits for a learner,
/// because that wait involves neither.
pub(crate) fn allows_remedies(inputs: &Inputs<'_>) -> bool {
    remedies_are_unblocked(inputs) && (is_settled(inputs) || awaits_learner(inputs))
}

/// Whether a member may also be restarted as a remedy.
pub(crate) fn allows_restart(inputs: &Inputs<'_>) -> bool {
    remedies_are_unblocked(inputs) && is_settled(inputs)
}

/// Whether remedies would interfere with no person, drain or operation.
fn remedies_are_unblocked(inputs: &Inputs<'_>) -> bool {
    let Inputs { instance, status, observed, .. } = *inputs;
    let spec = &instance.spec;

    let is_replaced = status.hibernation.is_some()
        || status.quorum.recovery().is_some()
        || status.pending_restore(instance).is_some()
        || spec.requests.migration.is_some();
    let is_drained = !observed.draining.is_empty() || observed.members.iter().any(ObservedMember::is_terminating);
    let is_maintained =
        inputs.defragmenting_member().is_some() || !observed.out_of_space.is_empty() || observed.corrupt;

    spec.hosting.is_hosted() && inputs.pause().is_none() && !(is_replaced || is_drained || is_maintained)
}

/// Whether no change is open, and no member joins, leaves or restarts.
fn is_settled(inputs: &Inputs<'_>) -> bool {
    let Inputs { instance, status, .. } = *inputs;
    let is_changing = status.observed_generation < instance.generation
        || status.rotation.settled != status.rotation.trust
        || status.refreshing;
    let members_move = status.members.len() != instance.spec.member_subnets().count()
        || status.members.iter().any(|record| record.retired || record.adding || record.planned_stop.is_some());

    !is_changing && !members_move
}

/// Whether a learner is catching up. No member is restarted or removed until it has been promoted.
fn awaits_learner(inputs: &Inputs<'_>) -> bool {
    let is_learner = |record| inputs.peer(record).is_some_and(|peer| peer.learner);
    inputs.status.members.iter().any(is_learner) && requested_transfer(inputs).is_none()
}

/// Whether every link of the member has failed.
pub(crate) fn is_cut_off(status: &Status, ordinal: u32) -> bool {
    let has_failed =
        |other: u32| status.sickness.finding(Topic::Link(ordinal.min(other), ordinal.max(other))).is_some();
    let mut others = status.members.iter().map(|record| record.ordinal).filter(|other| *other != ordinal);
    status.members.len() > 2 && others.all(has_failed)
}

/// The members that this one has a failed link to.
pub(crate) fn unreachable_peers(status: &Status, member: u32) -> impl Iterator<Item = u32> {
    status.sickness.findings.iter().filter_map(move |sick| match sick.ailment {
        Ailment::FailedLink { ordinal, other } if ordinal == member => Some(other),
        Ailment::FailedLink { ordinal, other } if other == member => Some(ordinal),
        _ => None,
    })
}

/// Whether the member has no sickness finding. A failed link to a member that is cut off from all others does not count
/// against this one.
pub(crate) fn has_no_findings(status: &Status, ordinal: u32) -> bool {
    let own = [Topic::Disk(ordinal), Topic::Stability(ordinal), Topic::Connections(ordinal)];
    own.into_iter().all(|topic| status.sickness.finding(topic).is_none())
        && !is_cut_off(status, ordinal)
        && unreachable_peers(status, ordinal).all(|other| is_cut_off(status, other))
}

/// Whether the member has a finding that keeps new clients away, and whose ailment `is_match` accepts.
fn is_avoided_for(status: &Status, ordinal: u32, is_match: impl Fn(&Ailment) -> bool) -> bool {
    let mut avoided = status.sickness.findings.iter().filter(|sick| sick.is_avoided);
    avoided.any(|sick| sick.ailment.topic().members() == [ordinal; 2] && is_match(&sick.ailment))
}

/// The client addresses of flapping members. They fail requests, so their connections are closed.
pub fn flapping_addresses(status: &Status) -> Vec<SocketAddr> {
    let records = status.members.iter().filter(|record| is_avoided_for(status, record.ordinal, Ailment::is_flapping));
    records.map(|record| record.client).collect()
}

/// The `backends` to avoid. They keep their connections, and get a new one only if no other member accepts it.
pub fn avoided_backends(status: &Status, observed: &Observed, backends: &[SocketAddr]) -> Vec<SocketAddr> {
    let is_avoided = |ordinal| {
        is_avoided_for(status, ordinal, |ailment| !ailment.is_flapping())
            || observed.member(ordinal).is_some_and(ObservedMember::is_overloaded)
    };
    let records = status.members.iter().filter(|record| is_avoided(record.ordinal));
    let avoided: Vec<SocketAddr> = records.map(|record| record.client).filter(|at| backends.contains(at)).collect();

    if avoided.len() < backends.len() { avoided } else { Vec::new() }
}

/// The owner's request to move the leadership, while it is open.
pub(crate) fn requested_transfer<'a>(inputs: &Inputs<'a>) -> Option<&'a Operation> {
    Operation::in_progress(inputs.instance, inputs.status)
        .filter(|operation| operation.kind == OperationKind::MoveLeader)
}

/// Whether the requested leadership transfer has succeeded or failed. Unlike other changes, it does not wait for
/// members that are down.
pub fn is_transfer_finished(inputs: &Inputs<'_>) -> bool {
    requested_transfer(inputs).is_some_and(|operation| {
        let named = operation.member.and_then(|ordinal| inputs.observed.member(ordinal));
        operation.progress(inputs.status).is_some() || named.is_some_and(ObservedMember::leads)
    })
}
