//! Closes the client connections from before access was narrowed. See
//! `docs/design/certificates.md#closing-connections`.

use cetcd_core::{
    base::clock::has_elapsed,
    desired::narrowing::Closing,
    recorded::old_connections::{Batch, Cutoff, OldConnections},
    security::certificates::CertificateFileState,
};
use ipnet::IpNet;

use super::{Action, Fact, Inputs, IntoPlan, Plan, Process, SignedDuration, Step, auth, certificates};

/// A batch ends when no further change has arrived for this long.
const QUIET_PERIOD: SignedDuration = SignedDuration::from_secs(3);
/// How long etcd may still apply a change that it has not confirmed. Its own timeout for a request is 7 seconds.
const UNCONFIRMED_PERIOD: SignedDuration = SignedDuration::from_secs(10);
/// A steady stream of changes must not keep the connections open.
const MAX_BATCH_DURATION: SignedDuration = SignedDuration::from_secs(10);

/// The value of [`Status::old_connections`](cetcd_core::Status::old_connections) to record before `step` is taken.
pub fn old_connections_to_record(inputs: &Inputs<'_>, step: &Step) -> OldConnections {
    let mut next = old_connections(inputs);
    // A new or restored cluster gets its authentication before the endpoint opens.
    next.awaits_auth |=
        inputs.observed.endpoint.routed && matches!(step, Step::Act(Action::EnableAuth | Action::SetRootPassword));
    next
}

/// The record, updated with the desired state and the observation.
fn old_connections(inputs: &Inputs<'_>) -> OldConnections {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let mut next = OldConnections::clone(&status.old_connections);
    if observed.unobserved.is_some() {
        return next;
    }
    if !observed.endpoint.routed {
        // The endpoint's count is removed with its route.
        next.batches = 0;
    }

    let is_by_endpoint = instance.spec.closing() == Closing::ByEndpoint;
    next.seen = instance.spec.meta.narrowing;
    next.public_networks = load_balancer_networks(inputs);
    let is_allowed = |old: &IpNet| next.public_networks.iter().any(|new| new.contains(old));
    let before = &status.old_connections;
    let is_narrowed = next.seen != before.seen || !before.public_networks.iter().all(is_allowed);
    let is_revoked = !is_by_endpoint && certificates::member_revocations(status, observed) > status.member_revocations;
    if is_narrowed || is_revoked {
        next.batch = Some(Batch { first: next.batch.map_or(now, |batch| batch.first), last: now });
    }

    // A task and a revocation report that connections were closed, so they end the batch at once.
    let has_auth_changed = next.awaits_auth && auth::is_auth_converged(instance, status, observed);
    next.awaits_auth &= !has_auth_changed;
    let is_urgent = has_auth_changed || is_revocation_ready(inputs);
    let has_batch_ended = end_batch_if_due(inputs, &mut next, is_urgent);

    if is_by_endpoint {
        next.batches = next.batches.wrapping_add(u32::from(has_batch_ended || has_auth_changed));
    } else if is_narrowed || is_revoked || has_auth_changed || (has_batch_ended && next.seen.is_unconfirmed) {
        next.members = status.members.iter().map(|record| record.ordinal).collect();
    }

    // Connections end with their member's process.
    let may_run = |ordinal: u32| observed.member(ordinal).is_some_and(|member| member.process.may_run());
    next.members.retain(|ordinal| may_run(*ordinal));
    if !status.members.iter().any(|record| may_run(record.ordinal)) {
        next.batch = None;
    }
    next
}

/// The networks that a load balancer admits. It keeps the connections of a network that is removed, whereas the endpoint
/// on a host closes them by itself.
fn load_balancer_networks(inputs: &Inputs<'_>) -> Vec<IpNet> {
    let public = inputs.instance.spec.hosting.kubernetes().and(inputs.observed.endpoint.public.as_ref());
    public.map_or_default(|public| public.route.allowed.clone())
}

/// Ends the batch if it is due, and returns whether it did.
///
/// A client that reconnects before a change is applied keeps its watch. A new batch therefore follows one that ends
/// while a change may still be applied.
fn end_batch_if_due(inputs: &Inputs<'_>, record: &mut OldConnections, is_urgent: bool) -> bool {
    let Some(batch) = record.batch else { return false };
    let is_unconfirmed = record.seen.is_unconfirmed;
    // Without a quorum, the change may be waiting in a member's log.
    if is_unconfirmed && inputs.serving_voters().is_empty() {
        return false;
    }

    let period = if is_unconfirmed { UNCONFIRMED_PERIOD } else { QUIET_PERIOD };
    let is_quiet = has_elapsed(batch.last, period, inputs.now);
    let is_due = is_quiet || is_urgent || has_elapsed(batch.first, MAX_BATCH_DURATION, inputs.now);
    if is_due {
        record.batch = (is_unconfirmed && !is_quiet).then_some(Batch { first: inputs.now, ..batch });
    }
    is_due
}

/// Whether the endpoint still has connections from before a revocation that the running members enforce.
fn is_revocation_ready(inputs: &Inputs<'_>) -> bool {
    let observed = inputs.observed;
    let mut running = observed.members.iter().filter(|member| member.process == Process::Running);
    observed.endpoint.revocations.is_some_and(|closed| closed != observed.issued.revocations)
        && running.all(|member| member.presents == CertificateFileState::Same)
}

/// Closes the endpoint's connections when a batch ends.
///
/// This comes before the rules that wait for a change or a job. It applies only once, so that an endpoint that fails
/// cannot block them. [`close`] retries.
pub(super) fn close_after_batch(inputs: &Inputs<'_>) -> Option<Plan> {
    let closed = inputs.observed.endpoint.revocations?;
    let batches = old_connections(inputs).batches;
    if batches == inputs.status.old_connections.batches {
        return None;
    }
    let revocations = if is_revocation_ready(inputs) { inputs.observed.issued.revocations } else { closed };
    close_up_to(inputs, Cutoff { revocations, batches })
}

/// Closes the endpoint's connections from before the last revocation or batch. Members refuse the revoked certificates
/// when this runs.
pub(super) fn close(inputs: &Inputs<'_>) -> Option<Plan> {
    let batches = old_connections(inputs).batches;
    close_up_to(inputs, Cutoff { revocations: inputs.observed.issued.revocations, batches })
}

fn close_up_to(inputs: &Inputs<'_>, cutoff: Cutoff) -> Option<Plan> {
    let endpoint = &inputs.observed.endpoint;
    let closed = Cutoff { revocations: endpoint.revocations?, batches: endpoint.batches };
    let because =
        if closed.revocations == cutoff.revocations { Fact::AccessNarrowed } else { Fact::CertificateRevoked };
    (closed != cutoff).then(|| Action::EndConnections { cutoff }.because(because))
}

/// Whether the rolling restart must include this member, to close its connections.
pub(super) fn needs_restart(inputs: &Inputs<'_>, ordinal: u32) -> bool {
    // Fewer voters have no quorum while one restarts.
    if inputs.instance.spec.closing() != Closing::ByRollingRestart || inputs.voters() < 3 {
        return false;
    }
    let old = old_connections(inputs);
    old.batch.is_none() && old.members.contains(&ordinal)
}
