//! The rules that create an instance, until its cluster has an ID, and that delete it.

use cetcd_core::{Instance, Status, recorded::status::Lack};

use super::{
    Action, Fact, Inputs, IntoPlan, Observed, ObservedMember, Plan, Process, certificates, deletion, internet,
    migration, restart, unresponsive,
};
use crate::cluster::{membership::expected_cluster_id, slots::assign_slots};

/// Removes the endpoint and stops the members before their data is deleted. The records are deleted last.
pub(super) fn delete(inputs: &Inputs<'_>) -> Option<Plan> {
    if !inputs.instance.spec.requests.deleting {
        return None;
    }
    let earlier = migration::leave_source_cluster(inputs, Fact::IsDeleted).or_else(|| deletion::keep_last_copy(inputs));
    Some(earlier.unwrap_or_else(|| next_teardown_action(inputs.observed).because(Fact::IsDeleted)))
}

/// The next step that removes the endpoint and the members, or [`Action::Forget`] once nothing is left.
pub(super) fn next_teardown_action(observed: &Observed) -> Action {
    let ordinals = |wanted: &dyn Fn(&ObservedMember) -> bool| -> Vec<u32> {
        observed.members.iter().filter(|m| wanted(m)).map(|m| m.ordinal).collect()
    };
    let running = ordinals(&|m| m.process == Process::Running);
    let left = ordinals(&|m| m.footprint || m.process != Process::Absent);
    match (observed.endpoint.routed, running.is_empty(), left.is_empty()) {
        (true, _, _) => Action::RemoveEndpoint,
        (_, false, _) => Action::StopMembers { ordinals: running },
        (_, _, false) => match ordinals(&|m| m.process == Process::Unknown).first() {
            Some(ordinal) => Action::AbandonMember { ordinal: *ordinal },
            None => Action::RemoveMembers { ordinals: left },
        },
        _ => Action::Forget,
    }
}

/// Leaves the members alone after a failed restore left them without usable data.
pub(super) fn await_owner(inputs: &Inputs<'_>) -> Option<Plan> {
    let halt = inputs.status.current_halt(inputs.instance).filter(|halt| halt.lacks == Lack::Data)?;
    Some(Plan::wait(None, halt.reason.clone()))
}

/// The next step of a creation, until the cluster has an ID.
pub(super) fn create(inputs: &Inputs<'_>) -> Option<Plan> {
    let (status, observed) = (inputs.status, inputs.observed);
    if status.cluster_id.is_some() {
        return None;
    }
    // The restored store does not know these members, and they would not find each other at new addresses.
    let unknown = observed.members.iter().find(|member| !member.data.is_absent());
    if let Some(member) = unknown.filter(|_| status.may_have_formed && !has_all_addresses(inputs.instance, status)) {
        return Some(Plan::wait(None, Fact::AddressUnknown { ordinal: member.ordinal }));
    }
    // Record the ID as soon as any founder serves, before anything else starts. From then on, the initial cluster state
    // `new` is no longer safe.
    let latch = || {
        let (ordinal, serving) =
            observed.members.iter().find_map(|member| Some((member.ordinal, member.serving()?)))?;
        Some(Action::LatchCluster { cluster_id: serving.cluster_id }.because(Fact::FounderServes { ordinal }))
    };
    internet::reserve_for_founders(inputs)
        .or_else(|| prepare(inputs))
        .or_else(latch)
        .or_else(|| record_unobserved_cluster_id(inputs))
        .or_else(|| unresponsive::restart_founder(inputs))
        .or_else(|| Some(bootstrap(inputs)))
}

/// Starts the founding members together, because one alone has no quorum.
fn bootstrap(inputs: &Inputs<'_>) -> Plan {
    let (ordinals, until) = restart::due_for_start(inputs, inputs.observed_members());
    if ordinals.is_empty() {
        return Plan::wait(until, Fact::NotFormed);
    }
    let because = inputs.why_down(&ordinals);
    Action::Bootstrap { ordinals }.because(because)
}

/// Provides the addresses, valid certificates and binaries that members need to start and to be observed. Certificates
/// are renewed here too, because they can expire while a creation or a restore waits.
pub(super) fn prepare(inputs: &Inputs<'_>) -> Option<Plan> {
    if !has_all_addresses(inputs.instance, inputs.status) {
        return Some(Action::Place.because(Fact::NoAddresses));
    }
    if !inputs.observed.credentials {
        return Some(Action::IssueCredentials.because(Fact::NoCertificates));
    }
    certificates::renew(inputs)
        .or_else(|| certificates::reissue_for_new_names(inputs))
        .or_else(|| certificates::deliver(inputs))
        .or_else(|| (!inputs.observed.installed).then(|| restart::install_missing_version(inputs)))
}

/// Records the ID of a cluster that does not serve now, but has a route or a backup that the restored store does not
/// know.
///
/// Bootstrapping it again would start a founder that lost its data under its old ID. If every founder lost its data, it
/// would create an empty cluster.
fn record_unobserved_cluster_id(inputs: &Inputs<'_>) -> Option<Plan> {
    let (status, observed) = (inputs.status, inputs.observed);
    if !status.may_have_formed || (!observed.endpoint.routed && observed.backed_up == Some(false)) {
        return None;
    }
    if !observed.endpoint.routed && observed.backed_up.is_none() {
        return Some(Plan::wait(None, Fact::BackupsUnknown));
    }
    if let Some(wait) = inputs.wait_for_unknown_data() {
        return Some(wait);
    }
    let read = observed.identities.first().map(|(_, identity)| identity.cluster_id);
    let with_data = inputs.observed_members().find(|(_, member)| member.data.is_present());
    if let (None, Some((record, _))) = (read, with_data) {
        return Some(Plan::wait(None, Fact::ClusterIdUnreadable { ordinal: record.ordinal }));
    }
    let cluster_id = read.unwrap_or_else(|| expected_cluster_id(status));
    Some(Action::LatchCluster { cluster_id }.because(Fact::MayHaveFormed))
}

/// Whether every desired member is recorded, and the endpoint has an address.
pub fn has_all_addresses(instance: &Instance, status: &Status) -> bool {
    status.endpoint.is_some() && !status.cluster_token.is_empty() && assign_slots(instance, status).missing.is_empty()
}
