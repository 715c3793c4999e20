//! The rules for the owner's requests: a pause, or a one-time operation.

use cetcd_core::desired::operation::{Operation, OperationKind};

use super::{
    Action, Fact, Inputs, IntoPlan, MemberRecord, Plan, Reason, certificates, connections, internet, maintenance,
    serving_client_addresses,
};
use crate::cluster::{health::why_paused, sickness};

/// Leaves the members alone while a person works on the instance. Only access still changes: the endpoint enforces the
/// prepaid period, an unprotected public address is closed, revocations take effect, and the endpoint
/// closes the connections from before access was narrowed.
pub(super) fn plan_while_paused(inputs: &Inputs<'_>) -> Option<Plan> {
    let pause = inputs.pause()?;
    if let Some(plan) = enforce_prepaid_period(inputs) {
        return Some(plan);
    }
    let endpoint = &inputs.observed.endpoint;
    if endpoint.public.is_some() && internet::route(inputs).is_none() {
        let close = Action::ServeEndpoint { backends: endpoint.backends.clone(), public: None };
        return Some(close.because(internet::why_not_public(inputs)));
    }
    connections::close_after_batch(inputs)
        .or_else(|| certificates::revoke(inputs))
        .or_else(|| connections::close(inputs))
        .or_else(|| Some(Plan::wait(None, why_paused(pause))))
}

/// Blocks the clients of an expired instance, and admits clients again after a renewal or a finished recovery.
fn enforce_prepaid_period(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let endpoint = &observed.endpoint;
    if let Some(at) = inputs.isolated_since() {
        let is_open = !endpoint.backends.is_empty() || endpoint.public.is_some();
        let close = Action::ServeEndpoint { backends: Vec::new(), public: None };
        return is_open.then(|| close.because(Fact::LeaseEnded { at }));
    }
    // Apart from isolation, only a recovery leaves an open endpoint without backends.
    let is_blocked = endpoint.routed && endpoint.backends.is_empty();
    if !is_blocked || status.quorum.recovery().is_some() || status.pending_restore(instance).is_some() {
        return None;
    }
    let backends = serving_client_addresses(status, observed, inputs.cluster_id());
    let public = internet::route(inputs);
    (!backends.is_empty()).then(|| Action::ServeEndpoint { backends, public }.because(Fact::EndpointOutdated))
}

/// The next step of an operation. Every member serves when this rule runs.
pub(super) fn run_operation(inputs: &Inputs<'_>) -> Option<Plan> {
    let operation = Operation::in_progress(inputs.instance, inputs.status)?;
    let has_begun = operation.progress(inputs.status).is_some();
    match operation.kind {
        OperationKind::CompactHistory if !has_begun => Some(Action::Compact.because(Fact::Requested)),
        OperationKind::MoveLeader if !sickness::is_transfer_finished(inputs) => {
            Some(Plan::wait(None, Fact::NoMemberLeads))
        }
        OperationKind::DefragmentMembers => {
            let is_left =
                inputs.status.members.iter().any(|record| operation.is_pending_for(inputs.status, record.ordinal));
            let step = || maintenance::defragment(inputs).or_else(|| maintenance::fail_if_disk_too_small(inputs));
            is_left.then(|| step().unwrap_or_else(|| Plan::wait(None, Fact::NoneCanBeSpared)))
        }
        // The rolling restart handles requested restarts.
        _ => None,
    }
}

/// Transfers the leadership to the named member, or else to a sound one. Other members may be down.
pub(super) fn move_leader(inputs: &Inputs<'_>) -> Option<Plan> {
    let operation = sickness::requested_transfer(inputs).filter(|_| !sickness::is_transfer_finished(inputs))?;
    let (leader, _) = inputs.serving_voters().into_iter().find(|(_, member)| member.leads())?;

    let stays = |record: &MemberRecord| !record.retired && !inputs.observed.draining.contains(&record.ordinal);
    let fits = |record: &MemberRecord| match operation.member {
        Some(named) => record.ordinal == named,
        None => stays(record) && sickness::has_no_findings(inputs.status, record.ordinal),
    };
    let transfer = inputs.leadership_transfer(leader.ordinal, fits)?;
    let Action::MoveLeader { to, .. } = transfer else { return None };

    if operation.member.is_none() && !sickness::has_no_findings(inputs.status, to) {
        let reason = Reason::from(Fact::NoSoundSuccessor).and(inputs.status.sickness.reason(|_| true));
        return Some(Action::FailOperation { reason: reason.clone() }.because(reason));
    }
    // A named member that is down is waited for.
    operation.applies_to(to).then(|| transfer.because(Fact::Requested))
}
