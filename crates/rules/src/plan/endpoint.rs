//! Which members the endpoint passes connections to.

use std::net::SocketAddr;

use cetcd_core::{
    Status,
    base::quorum::quorum,
    observed::{Observed, Process},
    recorded::status::MemberRecord,
};

use super::{
    Action, Because, Fact, Inputs, ObservedMember, Plan, auth, internet, maintenance, membership, rolling, serves,
    space,
};
use crate::cluster::member_ports;

/// Sends clients to members that serve where they have none yet: what else is to be done waits for them, not they for it.
/// A cluster that lost its quorum and goes on with one member takes seconds until others are added.
pub(super) fn reopen(inputs: &Inputs<'_>) -> Option<Plan> {
    let serving = inputs.serving();
    let seen = &inputs.observed.endpoint;
    let served = seen.serving && serving.iter().any(|(record, _)| seen.backends.contains(&record.client));
    if serving.is_empty() || served || inputs.isolated().is_some() {
        return None;
    }
    if may_open(inputs) { serve(inputs) } else { auth::guard(inputs) }
}

/// Whether clients may be let in. A cluster that was just made or restored may let in everybody where its owner wants
/// authentication, which then comes first. An endpoint that is open stays open.
fn may_open(inputs: &Inputs<'_>) -> bool {
    // While the endpoint is closed, a wake can be cancelled without another backup.
    if inputs.status.hibernation.is_some() && inputs.serving().is_empty() {
        return false;
    }
    let is_wanted = inputs.instance.spec.cluster.auth.enabled == Some(true);
    let was_on = inputs.status.root_password.is_some_and(|applied| applied.cluster_id == inputs.cluster_id());
    inputs.observed.endpoint.routed
        || !is_wanted
        || was_on
        || auth::auth_is_as_wanted(inputs.instance, inputs.status, inputs.observed)
}

/// Opens the endpoint, or changes the members that it passes connections to.
pub(super) fn serve(inputs: &Inputs<'_>) -> Option<Plan> {
    let isolated = inputs.isolated();
    if isolated.is_none() && !may_open(inputs) {
        return None;
    }
    let backends = match isolated {
        Some(_) => Vec::new(),
        None => undisturbed(inputs, wanted_backends(inputs.status, inputs.observed, inputs.cluster_id())),
    };
    let public = internet::route(inputs);
    let seen = &inputs.observed.endpoint;
    let same = seen.public.as_ref().map(|public| &public.route) == public.as_ref();
    let there = seen.serving
        && seen.backends == backends
        && same
        && member_ports::are_routed(inputs.instance, inputs.status, inputs.observed, &backends);
    let because = match isolated {
        Some(at) => Fact::LeaseEnded { at },
        None if seen.serving => Fact::EndpointOutdated,
        None => Fact::EndpointClosed,
    };
    (!there).then(|| Action::ServeEndpoint { backends, public }.because(because))
}

/// Without the members that are about to be stopped, where another is left: new connections go elsewhere before they
/// say goodbye to the old ones.
fn undisturbed(inputs: &Inputs<'_>, backends: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let departing = || Some(membership::departing(inputs)).filter(|departing| !departing.is_empty());
    let stopped = inputs
        .defragmenting()
        .and_then(|ordinal| inputs.status.member(ordinal))
        .or_else(|| space::next(inputs).map(|(record, _)| record))
        .or_else(|| rolling::next(inputs))
        .map(|record| vec![record])
        .or_else(departing)
        .or_else(|| maintenance::next(inputs).map(|(record, _)| vec![record]))
        .unwrap_or_else(|| {
            inputs.observed.draining.iter().filter_map(|ordinal| inputs.status.member(*ordinal)).collect()
        });
    let is_stopped = |client: &SocketAddr| stopped.iter().any(|record| record.client == *client);
    let others: Vec<SocketAddr> = backends.iter().filter(|client| !is_stopped(client)).copied().collect();
    if others.is_empty() { backends } else { others }
}

/// The members that the endpoint should pass connections to: those that serve, belong to this cluster and
/// have a vote. Where none does, what it has stays, since a member may answer clients that the control plane
/// cannot reach; where it has nothing, all of them. What is no member's address, or is that of one that
/// answers for another cluster or without a vote, is never passed to.
fn wanted_backends(status: &Status, observed: &Observed, cluster_id: u64) -> Vec<SocketAddr> {
    let healthy = serving_clients(status, observed, cluster_id);
    if !healthy.is_empty() {
        return healthy;
    }
    // Where a quorum is seen to run, it elects a leader soon, and it is the others that are cut off.
    let running = clients_of(status, observed, |m| m.process == Process::Running).len();
    let is_cut_off = |m: &ObservedMember| m.process == Process::Unknown && running >= quorum(status.members.len());
    let unresponsive = clients_of(status, observed, |m| m.serving().is_none() && !is_cut_off(m));
    let kept: Vec<SocketAddr> =
        unresponsive.iter().filter(|client| observed.endpoint.backends.contains(client)).copied().collect();
    if kept.is_empty() { unresponsive } else { kept }
}

/// Where the members serve clients that serve, belong to this cluster and have a vote.
pub fn serving_clients(status: &Status, observed: &Observed, cluster_id: u64) -> Vec<SocketAddr> {
    clients_of(status, observed, |member| serves(member, cluster_id))
}

fn clients_of(status: &Status, observed: &Observed, wanted: impl Fn(&ObservedMember) -> bool) -> Vec<SocketAddr> {
    let wanted = |record: &&MemberRecord| observed.member(record.ordinal).is_some_and(&wanted);
    status.members.iter().filter(wanted).map(|record| record.client).collect()
}
