//! The public address: opened only to a cluster that is guarded, once members show certificates that are for it.

use cetcd_core::{
    Instance,
    observed::Observed,
    recorded::internet::{PublicRoute, has_certificates},
    security::certificates::OnDisk,
};

use super::{Action, Because, Fact, Inputs, Plan, Process, Reason};

/// What the endpoint is to do at the public address now; nothing where absent. It has to do with safety, not with
/// health: it is asked whenever the endpoint is, before all that changes.
pub(super) fn route(inputs: &Inputs<'_>) -> Option<PublicRoute> {
    let wanted = inputs.instance.spec.cluster.internet.as_ref().filter(|_| inputs.isolated().is_none())?;
    let listen = inputs.status.public.as_ref()?.listen;
    let seen = inputs.observed.endpoint.public.as_ref();
    let is_open = seen.is_some_and(|public| public.route.listen == listen);
    let ready = is_open || presents_its_name(inputs.instance, inputs.observed);
    (ready && is_guarded(inputs.instance, inputs.observed, is_open))
        .then(|| PublicRoute { listen, allowed: wanted.allowed.clone() })
}

/// Reserves the public address of a new instance first, so that its members advertise it from their first start. A load
/// balancer can take minutes, so members on Kubernetes do not wait for it.
pub(super) fn reserve_for_founders(inputs: &Inputs<'_>) -> Option<Plan> {
    let spec = &inputs.instance.spec;
    let is_missing = spec.cluster.internet.is_some() && inputs.status.public.is_none();
    (is_missing && spec.hosting.is_process() && !inputs.status.may_have_formed)
        .then(|| Action::ReservePublicAddress.because(Fact::PublicAddressMissing))
}

/// Reserves a public address, or gives it back, and waits until clients were let in there once.
pub(super) fn settle(inputs: &Inputs<'_>) -> Option<Plan> {
    match (&inputs.instance.spec.cluster.internet, &inputs.status.public) {
        (Some(_), None) => Some(Action::ReservePublicAddress.because(Fact::PublicAddressMissing)),
        // The endpoint has closed it by now, or there would be something else to do.
        (None, Some(_)) => Some(Action::FreePublicAddress.because(Fact::PublicAddressNotNeeded)),
        (Some(_), Some(public)) if !public.opened => {
            Some(Plan::wait(None, not_public(inputs.instance, inputs.observed)))
        }
        _ => None,
    }
}

/// Why no client is let in at the public address that is desired.
pub fn not_public(instance: &Instance, observed: &Observed) -> Reason {
    let seen = observed.endpoint.public.as_ref();
    if let Some(error) = seen.and_then(|public| public.error.as_ref()) {
        return Reason::words(error);
    }
    if !is_guarded(instance, observed, seen.is_some()) {
        return Fact::PublicAddressUnguarded.into();
    }
    if !presents_its_name(instance, observed) {
        return Fact::PublicAddressNotCertified.into();
    }
    Fact::PublicAddressClosed.into()
}

/// Whether every client needs credentials now. A restored snapshot may bring back a time without passwords.
/// What cannot be asked does not close what is open.
fn is_guarded(instance: &Instance, observed: &Observed, is_open: bool) -> bool {
    has_certificates(instance.spec.cluster.security) || observed.auth.unwrap_or(is_open)
}

/// Whether clients that verify the server would accept it, as far as members that run can tell.
fn presents_its_name(instance: &Instance, observed: &Observed) -> bool {
    let mut running = observed.members.iter().filter(|member| member.process == Process::Running);
    let mut leaves = observed.issued.leaves.iter();
    !instance.spec.cluster.security.https
        || (running.all(|m| m.presents == OnDisk::Same) && leaves.all(|leaf| leaf.named))
}
