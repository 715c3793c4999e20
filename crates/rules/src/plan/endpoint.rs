//! Chooses the members that the endpoint forwards connections to.

use std::net::SocketAddr;

use cetcd_core::{
    Status,
    base::quorum::quorum,
    observed::{Observed, Process},
    recorded::{sickness::Topic, status::MemberRecord},
    report::reason::Reason,
};

use super::{
    Action, Fact, Inputs, IntoPlan, ObservedMember, Plan, auth, internet, maintenance, membership, remedies, rolling,
    space,
};
use crate::cluster::{inputs::serves_clients, member_ports, sickness};

/// Routes clients to serving members if the endpoint has none.
///
/// This comes before other work, so that clients do not wait for it. After a forced recovery, it takes seconds to add
/// the other members.
pub(super) fn reopen(inputs: &Inputs<'_>) -> Option<Plan> {
    let serving = inputs.serving_voters();
    let seen = &inputs.observed.endpoint;
    let served = seen.serving && serving.iter().any(|(record, _)| seen.backends.contains(&record.client));
    if serving.is_empty() || served || inputs.isolated_since().is_some() {
        return None;
    }
    if may_open(inputs) { update_route(inputs) } else { auth::converge_with_quorum(inputs) }
}

/// Whether the endpoint may open. A new or restored cluster may still admit everybody, so requested authentication is
/// turned on first. An open endpoint stays open.
fn may_open(inputs: &Inputs<'_>) -> bool {
    // While the endpoint is closed, a wake can be cancelled without another backup.
    let serves =
        !inputs.serving_voters().is_empty() || inputs.observed.members.iter().any(ObservedMember::is_refusing_voter);
    if inputs.status.hibernation.is_some() && !serves {
        return false;
    }
    let is_wanted = inputs.instance.spec.cluster.auth.enabled == Some(true);
    let was_on = inputs.status.root_password.is_some_and(|applied| applied.cluster_id == inputs.cluster_id());
    inputs.observed.endpoint.routed
        || !is_wanted
        || was_on
        || auth::is_auth_converged(inputs.instance, inputs.status, inputs.observed)
}

/// Opens the endpoint, or changes the members that it passes connections to.
pub(super) fn update_route(inputs: &Inputs<'_>) -> Option<Plan> {
    let isolated = inputs.isolated_since();
    if isolated.is_none() && !may_open(inputs) {
        return None;
    }
    let backends = if isolated.is_some() {
        Vec::new()
    } else {
        let healthy = wanted_backends(inputs.status, inputs.observed, inputs.cluster_id());
        without_sick(inputs, without_stopping(inputs, healthy))
    };
    let public = internet::route(inputs);
    let seen = &inputs.observed.endpoint;
    let same = seen.public.as_ref().map(|public| &public.route) == public.as_ref();
    let avoided = sickness::avoided_backends(inputs.status, inputs.observed, &backends);
    let there = seen.serving
        && seen.backends == backends
        && seen.avoided.as_ref().is_none_or(|seen| *seen == avoided)
        && same
        && member_ports::routes_are_current(inputs.instance, inputs.status, inputs.observed, &backends);
    let because = match isolated {
        Some(at) => Fact::LeaseEnded { at }.into(),
        None if seen.serving => {
            why_avoided(inputs, &backends, &avoided).unwrap_or_else(|| Fact::EndpointOutdated.into())
        }
        None => Fact::EndpointClosed.into(),
    };
    (!there).then(|| Action::ServeEndpoint { backends, public }.because(because))
}

/// Leaves out flapping members, unless no other would remain. If the endpoint does not support avoided backends, the
/// other sick members are left out too.
fn without_sick(inputs: &Inputs<'_>, backends: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut backends = exclude_unless_all(backends, &sickness::flapping_addresses(inputs.status));
    if inputs.observed.endpoint.avoided.is_none() {
        let avoided = sickness::avoided_backends(inputs.status, inputs.observed, &backends);
        backends = exclude_unless_all(backends, &avoided);
    }
    backends
}

/// Removes `unwanted` from `backends`, unless none would be left.
fn exclude_unless_all(backends: Vec<SocketAddr>, unwanted: &[SocketAddr]) -> Vec<SocketAddr> {
    let others: Vec<SocketAddr> = backends.iter().filter(|client| !unwanted.contains(client)).copied().collect();
    if others.is_empty() { backends } else { others }
}

/// The evidence against the sick members that get no new clients with this route.
fn why_avoided(inputs: &Inputs<'_>, backends: &[SocketAddr], avoided: &[SocketAddr]) -> Option<Reason> {
    let sickness = &inputs.status.sickness;
    let is_left_out = |topic: Topic| {
        let record = inputs.status.member(topic.members()[0]);
        let gets_none =
            record.is_some_and(|record| avoided.contains(&record.client) || !backends.contains(&record.client));
        gets_none && sickness.finding(topic).is_some_and(|sick| sick.is_avoided)
    };
    Some(sickness.reason(is_left_out)).filter(|reason| !reason.is_empty())
}

/// Leaves out the members that are about to be stopped, unless none would remain. New connections then go elsewhere
/// before those members close their existing ones.
fn without_stopping(inputs: &Inputs<'_>, backends: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let departing = || Some(membership::members_to_drain(inputs)).filter(|departing| !departing.is_empty());
    let stopped = inputs
        .defragmenting_member()
        .and_then(|ordinal| inputs.status.member(ordinal))
        .or_else(|| space::next_to_defragment(inputs).map(|(record, _)| record))
        .or_else(|| rolling::next_to_restart(inputs))
        .map(|record| vec![record])
        .or_else(departing)
        .or_else(|| remedies::next_restart(inputs).map(|record| vec![record]))
        .or_else(|| maintenance::next_to_defragment(inputs).map(|(record, _)| vec![record]))
        .unwrap_or_else(|| {
            inputs.observed.draining.iter().filter_map(|ordinal| inputs.status.member(*ordinal)).collect()
        });
    exclude_unless_all(backends, &stopped.iter().map(|record| record.client).collect::<Vec<_>>())
}

/// The client addresses of the voters of this cluster that serve or are only overloaded.
///
/// If none serves, the present backends stay, because a member that the control plane cannot reach may still serve
/// clients.
/// Without present backends, all members are used, except those that respond for another cluster or as learners.
fn wanted_backends(status: &Status, observed: &Observed, cluster_id: u64) -> Vec<SocketAddr> {
    if !serving_client_addresses(status, observed, cluster_id).is_empty() {
        return client_addresses(status, observed, |member| {
            serves_clients(member, cluster_id) || member.is_overloaded()
        });
    }
    // If a quorum is seen to run, it will soon elect a leader, and the unobserved members are the ones cut off.
    let running = client_addresses(status, observed, |m| m.process == Process::Running).len();
    let is_cut_off = |m: &ObservedMember| m.process == Process::Unknown && running >= quorum(status.members.len());
    let unresponsive = client_addresses(status, observed, |m| !m.serves_reads() && !is_cut_off(m));
    let kept: Vec<SocketAddr> =
        unresponsive.iter().filter(|client| observed.endpoint.backends.contains(client)).copied().collect();
    if kept.is_empty() { unresponsive } else { kept }
}

/// The client addresses of the serving voters of this cluster.
pub fn serving_client_addresses(status: &Status, observed: &Observed, cluster_id: u64) -> Vec<SocketAddr> {
    client_addresses(status, observed, |member| serves_clients(member, cluster_id))
}

fn client_addresses(status: &Status, observed: &Observed, wanted: impl Fn(&ObservedMember) -> bool) -> Vec<SocketAddr> {
    let wanted = |record: &&MemberRecord| observed.member(record.ordinal).is_some_and(&wanted);
    status.members.iter().filter(wanted).map(|record| record.client).collect()
}
