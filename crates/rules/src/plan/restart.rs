//! Restarts members whose process has exited.

use cetcd_core::{
    base::{backoff::restart_backoff, clock::has_elapsed},
    security::certificates::CertificateFileState,
};

use super::{Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Plan, Process, Timestamp};
use crate::cluster::inputs::serves_clients;

/// Restarts the dead members that have their data and whose backoff has expired.
///
/// A member that is no longer listed must not return, and one without data would be a new member under the old name.
/// [`super::membership`] handles both. A member whose data cannot be observed is not started either, because it might
/// start empty.
pub(super) fn restart_dead_members(inputs: &Inputs<'_>) -> Option<Plan> {
    let may_come_back = inputs.observed_members().filter(|(record, member)| {
        let has_data = member.data.is_present() && !super::restore::missed_last_restore(inputs.status, member);
        // etcd writes to the database before it fails on the WAL.
        let is_copied =
            inputs.observed.jobs.iter().any(|job| job.action == Action::SalvageDatabase { ordinal: record.ordinal });
        may_be_listed(inputs, record) && has_data && !is_copied && inputs.can_start(record)
    });
    let (ordinals, _) = due_for_start(inputs, may_come_back);
    let because = inputs.why_down(&ordinals);
    (!ordinals.is_empty()).then(|| Action::RestartMembers { ordinals }.because(because))
}

/// Whether the cluster lists the member, or the list cannot be obtained.
///
/// Starting a member without the list is safe, because the others reject a removed one. The list is waited for if a
/// member serves and accepts cetcd's login, or if one runs with an expired certificate and will respond once that is
/// replaced.
pub(super) fn may_be_listed(inputs: &Inputs<'_>, record: &MemberRecord) -> bool {
    let will_list =
        |member: &ObservedMember| member.process == Process::Running && member.presents == CertificateFileState::Ended;
    let observed = inputs.observed;
    let can_ask = observed.refused.is_none() && !inputs.serving_voters().is_empty();
    let none_lists = observed.membership.is_none() && !can_ask && !observed.members.iter().any(will_list);
    inputs.peer(record).is_some() || none_lists
}

/// Provides the certificates or binaries that a stopped member needs. This comes after the repairs that do not need
/// them, so that a failure here cannot block those.
pub(super) fn prepare_stopped_members(inputs: &Inputs<'_>) -> Option<Plan> {
    let waits = inputs.members().any(|(record, member)| {
        let runs = member.is_some_and(|member| member.process == Process::Running);
        !runs && may_be_listed(inputs, record) && !inputs.can_start(record)
    });
    waits.then(|| provide_prerequisites(inputs))
}

/// Provides the missing certificates, or else the missing binaries.
pub(super) fn provide_prerequisites(inputs: &Inputs<'_>) -> Plan {
    if inputs.observed.credentials {
        install_missing_version(inputs)
    } else {
        Action::IssueCredentials.because(Fact::NoCertificates)
    }
}

/// Installs the missing versions of etcd.
pub(super) fn install_missing_version(inputs: &Inputs<'_>) -> Plan {
    let desired = inputs.status.version(&inputs.instance.spec);
    let version = inputs.observed.missing_versions.first().unwrap_or(desired).clone();
    Action::InstallVersion.because(Fact::NotInstalled { version })
}

/// Returns the stopped members whose backoff has expired, and the time at which the next backoff expires.
pub(super) fn due_for_start<'a>(
    inputs: &Inputs<'_>,
    members: impl Iterator<Item = (&'a MemberRecord, &'a ObservedMember)>,
) -> (Vec<u32>, Option<Timestamp>) {
    let (mut ordinals, mut next) = (Vec::new(), None::<Timestamp>);
    for (record, member) in members.filter(|(_, member)| member.process != Process::Running) {
        match backoff_expiry(inputs, record, member) {
            None => ordinals.push(record.ordinal),
            Some(at) => next = Some(next.map_or(at, |next| next.min(at))),
        }
    }
    (ordinals, next)
}

/// Whether a member without a process can be started now.
pub(super) fn is_due(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> bool {
    member.process != Process::Running && backoff_expiry(inputs, record, member).is_none()
}

/// When the backoff before the next start expires. `None` if it has expired.
fn backoff_expiry(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> Option<Timestamp> {
    let end = inputs.last_exit(record, member)?;
    let pause = restart_backoff(end.times);
    let until = end.at.saturating_add(pause).unwrap_or(inputs.now);
    (!has_elapsed(end.at, pause, inputs.now) && until > inputs.now).then_some(until)
}

/// Holds back all changes while a member does not serve.
pub(super) fn await_members(inputs: &Inputs<'_>) -> Option<Plan> {
    let is_down = |member: Option<&ObservedMember>| !member.is_some_and(|m| serves_clients(m, inputs.cluster_id()));
    let down: Vec<u32> =
        inputs.members().filter(|(_, member)| is_down(*member)).map(|(record, _)| record.ordinal).collect();
    let (_, until) = due_for_start(inputs, inputs.observed_members());
    if !down.is_empty() {
        return Some(Plan::wait(until, inputs.why_down(&down)));
    }
    if inputs.observed.refused.is_some() {
        return Some(Plan::wait(until, Fact::AwaitsRootPassword));
    }
    // A member that is stopped now might not come back.
    let unknown = |(record, member): (&MemberRecord, &ObservedMember)| {
        Some(Fact::DataUnknown { ordinal: record.ordinal, doubt: member.doubt()?.clone() })
    };
    // A voter whose data was deleted serves only until its process exits, so nothing may stop it.
    let lost = || {
        let (record, _) = inputs.serving_voters().into_iter().find(|(_, member)| member.data.is_absent())?;
        Some(Fact::LostItsData { ordinal: record.ordinal })
    };
    let unlisted = || inputs.observed.membership.is_none().then_some(Fact::MembersNotListed);
    let fact = inputs.observed_members().find_map(unknown).or_else(lost).or_else(unlisted);
    fact.map(|fact| Plan::wait(until, fact)).or_else(|| super::membership::await_unknown_voter(inputs))
}
