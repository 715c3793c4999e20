//! The meaning of the recorded findings about sick members, for the planner and for the endpoint.

use std::net::SocketAddr;

use cetcd_core::{
    Status,
    desired::operation::{Operation, OperationKind},
    observed::ObservedMember,
    recorded::sickness::{Ailment, Topic},
};

use crate::cluster::inputs::Inputs;

/// Whether a remedy may begin. It would otherwise interfere with a person, a drain or an operation.
pub(crate) fn allows_remedies(inputs: &Inputs<'_>) -> bool {
    let Inputs { instance, status, observed, policies, .. } = *inputs;
    let spec = &instance.spec;

    let is_changing = status.observed_generation < instance.generation
        || status.rotation.settled != status.rotation.trust
        || status.refreshing
        || status.hibernation.is_some()
        || status.quorum.recovery().is_some()
        || status.restore_under_way(instance).is_some()
        || spec.requests.migration.is_some();
    let members_move = status.members.len() != spec.slots().count()
        || status.members.iter().any(|record| record.retired || record.adding || record.planned_stop.is_some())
        || !observed.draining.is_empty()
        || observed.members.iter().any(ObservedMember::is_terminating);
    let is_maintained = inputs.defragmenting().is_some() || !observed.out_of_space.is_empty() || observed.corrupt;

    policies.relieves_sick_members
        && spec.hosting.is_hosted()
        && inputs.pause().is_none()
        && !(is_changing || members_move || is_maintained)
}

/// Whether every link of the member has failed.
pub(crate) fn is_cut_off(status: &Status, ordinal: u32) -> bool {
    let has_failed =
        |other: u32| status.sickness.finding(Topic::Link(ordinal.min(other), ordinal.max(other))).is_some();
    let mut others = status.members.iter().map(|record| record.ordinal).filter(|other| *other != ordinal);
    status.members.len() > 2 && others.all(has_failed)
}

/// The members that this one has a failed link to.
pub(crate) fn unreached(status: &Status, member: u32) -> impl Iterator<Item = u32> {
    status.sickness.findings.iter().filter_map(move |sick| match sick.ailment {
        Ailment::FailedLink { ordinal, other } if ordinal == member => Some(other),
        Ailment::FailedLink { ordinal, other } if other == member => Some(ordinal),
        _ => None,
    })
}

/// Whether no finding is about the member. A link to a member that nobody reaches does not count against the other end.
pub(crate) fn is_sound(status: &Status, ordinal: u32) -> bool {
    let own = [Topic::Disk(ordinal), Topic::Stability(ordinal), Topic::Connections(ordinal)];
    own.into_iter().all(|topic| status.sickness.finding(topic).is_none())
        && !is_cut_off(status, ordinal)
        && unreached(status, ordinal).all(|other| is_cut_off(status, other))
}

fn is_avoided_for(status: &Status, topic: Topic) -> bool {
    status.sickness.finding(topic).is_some_and(|sick| sick.is_avoided)
}

/// The client addresses of flapping members. They fail requests, so their connections are closed.
pub fn shunned(status: &Status) -> Vec<SocketAddr> {
    let records = status.members.iter().filter(|record| is_avoided_for(status, Topic::Stability(record.ordinal)));
    records.map(|record| record.client).collect()
}

/// Those of `backends` that keep their connections, and get a new one only if no other member accepts it.
pub fn avoided(status: &Status, backends: &[SocketAddr]) -> Vec<SocketAddr> {
    let is_avoided =
        |ordinal| is_avoided_for(status, Topic::Disk(ordinal)) || is_avoided_for(status, Topic::Connections(ordinal));
    let records = status.members.iter().filter(|record| is_avoided(record.ordinal));
    let avoided: Vec<SocketAddr> = records.map(|record| record.client).filter(|at| backends.contains(at)).collect();

    if avoided.len() < backends.len() { avoided } else { Vec::new() }
}

/// The owner's request to move the leadership, while it is open.
pub(crate) fn requested_transfer<'a>(inputs: &Inputs<'a>) -> Option<&'a Operation> {
    Operation::under_way(inputs.instance, inputs.status).filter(|operation| operation.kind == OperationKind::MoveLeader)
}

/// Whether that request has been carried out or has failed. Unlike other changes, it does not wait for members that are down.
pub fn is_transfer_over(inputs: &Inputs<'_>) -> bool {
    requested_transfer(inputs).is_some_and(|operation| {
        let named = operation.member.and_then(|ordinal| inputs.observed.member(ordinal));
        operation.progress(inputs.status).is_some() || named.is_some_and(ObservedMember::leads)
    })
}
