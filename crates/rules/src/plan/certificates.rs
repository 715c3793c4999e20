//! The rules that renew certificates, deliver them to running members, and rotate the CA.

use cetcd_core::{
    Status,
    observed::Observed,
    security::{
        certificates::{CertificateFileState, RotationStage, overlap_end},
        expiry,
    },
};

use super::{Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Plan, Process, rolling};

/// Renews expiring certificates, and a CA that is not valid now.
///
/// This comes before all repairs. Peers and clients reject a member with an expired certificate, so it would never be
/// observed as serving.
pub(super) fn renew(inputs: &Inputs<'_>) -> Option<Plan> {
    let (issued, now) = (&inputs.observed.issued, inputs.now);
    let ending = || {
        let leaf = issued.leaves.iter().find(|leaf| leaf.needs_renewal(now))?;
        Some(Fact::CertificateIsDue { holder: leaf.holder, until: leaf.validity.until })
    };
    invalid_user_ca(inputs).or_else(|| {
        let fact = issued.has_invalid_ca(now).then_some(Fact::AuthorityNotValid).or_else(ending)?;
        Some(Action::IssueCredentials.because(fact))
    })
}

/// Handles a user's CA that is not valid now. Only the user can renew it. Until then members cannot be observed, so a repair
/// would only close the connections that clients still have.
fn invalid_user_ca(inputs: &Inputs<'_>) -> Option<Plan> {
    let (issued, now) = (&inputs.observed.issued, inputs.now);
    let has_expired = issued.former_is_users && issued.former.is_some_and(|former| now >= former.until);
    let invalid = issued.authority.filter(|authority| issued.user_ca.is_some() && !authority.is_valid_at(now));
    let Some(validity) = invalid else {
        let ends_overlap = has_expired && issued.handover == RotationStage::Overlap;
        return ends_overlap
            .then(|| Action::ChangeAuthority { to: RotationStage::Withdrawn }.because(Fact::AuthorityNotValid));
    };
    let is_requested = inputs.instance.spec.requests.credentials.rotations > inputs.status.rotation.begun;
    Some(if is_requested || issued.handover == RotationStage::Introduced {
        Action::IssueCredentials.because(Fact::AuthorityNotValid)
    } else {
        Plan::wait(None, expiry::user_ca_not_valid(&inputs.instance.id, validity))
    })
}

/// Reissues certificates whose names are out of date.
///
/// This comes after the repairs. Members are accepted with their present certificates, and names that no certificate
/// can carry would block the repairs forever.
pub(super) fn reissue_for_new_names(inputs: &Inputs<'_>) -> Option<Plan> {
    let leaf = inputs.observed.issued.leaves.iter().find(|leaf| leaf.needs_reissue(inputs.now))?;
    Some(Action::IssueCredentials.because(Fact::CertificateNamesDiffer { holder: leaf.holder }))
}

/// Delivers new certificates to running members. The others get them when they start.
///
/// This comes after the repairs that do not need it, so that one unwritable disk cannot block them. A new key waits for
/// a pending restart, unless a certificate has expired or a revocation is pending.
pub(super) fn deliver(inputs: &Inputs<'_>) -> Option<Plan> {
    let wanted = rolling::DesiredConfig::from_inputs(inputs);
    let differs = |record: &MemberRecord, member: &ObservedMember| match member.presents {
        CertificateFileState::Same => false,
        CertificateFileState::OtherCertificates | CertificateFileState::Ended => true,
        CertificateFileState::OtherKeys => is_revoking(inputs) || !wanted.differs(record, member),
    };
    let ordinals: Vec<u32> = inputs
        .observed_members()
        .filter(|(record, member)| member.process == Process::Running && differs(record, member))
        .map(|(_, member)| member.ordinal)
        .collect();
    let because = Fact::CertificatesNotDelivered { ordinals: ordinals.clone() };
    (!ordinals.is_empty()).then(|| Action::DeliverCertificates { ordinals }.because(because))
}

/// Delivers a pending revocation, for an instance whose certificates are otherwise left alone.
pub(super) fn revoke(inputs: &Inputs<'_>) -> Option<Plan> {
    is_revoking(inputs).then(|| deliver(inputs)).flatten()
}

fn is_revoking(inputs: &Inputs<'_>) -> bool {
    inputs.observed.issued.revocations > inputs.status.enforced_revocations()
}

/// The next value of [`Status::member_revocations`].
pub fn member_revocations(status: &Status, observed: &Observed) -> Option<u64> {
    let has_list = |member: &ObservedMember| match member.process {
        Process::Running => member.presents == CertificateFileState::Same,
        Process::Unknown => false,
        // A member gets the list when it is started.
        Process::Absent | Process::Exited { .. } => true,
    };
    let cannot_close = observed.endpoint.serving && observed.endpoint.revocations.is_none();
    let is_enforced = observed.unobserved.is_none() && observed.members.iter().all(has_list);
    let is_new = observed.issued.revocations > status.enforced_revocations();
    if cannot_close && is_enforced && is_new { Some(observed.issued.revocations) } else { status.member_revocations }
}

/// Begins to give peers their own CA, if an earlier release let them share the clients' CA.
///
/// That takes two restarts of every member, so it begins just before members are restarted for a new release anyway.
pub(super) fn separate_peer_ca(inputs: &Inputs<'_>) -> Option<Plan> {
    let (issued, begun) = (&inputs.observed.issued, inputs.status.rotation.begun);
    // A requested rotation separates the CAs too.
    let due = issued.peers_trust_clients && inputs.instance.spec.requests.credentials.rotations <= begun;
    (due && issued.handover == RotationStage::None && inputs.may_refresh)
        .then(|| Action::ChangeAuthority { to: RotationStage::PeersIntroduced }.because(Fact::PeersShareAuthority))
}

/// Advances a CA rotation that was requested, or is due because the CA expires soon.
///
/// Every member serves with the desired configuration when this rule runs, so the previous step is complete.
pub(super) fn advance_ca_rotation(inputs: &Inputs<'_>) -> Option<Plan> {
    let (issued, wanted, rotation) =
        (&inputs.observed.issued, &inputs.instance.spec.requests.credentials, &inputs.status.rotation);
    let to = match issued.handover {
        RotationStage::None if retirement_is_over(inputs) => RotationStage::None,
        RotationStage::None if wanted.rotations > rotation.begun => RotationStage::Introduced,
        RotationStage::None if rotation.retirement.is_none() && issued.is_ca_rotation_due(inputs.now) => {
            RotationStage::Introduced
        }
        RotationStage::None if inputs.may_refresh && issued.is_only_peer_ca_due(inputs.now) => {
            RotationStage::PeersIntroduced
        }
        // Only members see peer certificates, so clients need no overlap.
        RotationStage::PeersIntroduced if inputs.may_refresh || wanted.rotations > rotation.begun => {
            RotationStage::Withdrawn
        }
        RotationStage::Introduced => RotationStage::Overlap,
        RotationStage::Overlap if is_overlap_over(inputs) => RotationStage::Withdrawn,
        RotationStage::Withdrawn => RotationStage::None,
        RotationStage::None | RotationStage::PeersIntroduced | RotationStage::Overlap => return None,
    };
    Some(Action::ChangeAuthority { to }.because(Fact::AuthorityChanges))
}

/// Whether members should stop trusting the CA that an automatic rotation replaced.
fn retirement_is_over(inputs: &Inputs<'_>) -> bool {
    inputs.status.rotation.retirement.is_some_and(|retirement| {
        retirement.is_over(inputs.now)
            || inputs.instance.spec.requests.credentials.end_overlap == retirement.trust
            || inputs.observed.issued.is_retired_ca_expiring(inputs.now)
    })
}

/// Whether a rotation may continue past its overlap. An automatic one does not wait here: it retires the former CA.
fn is_overlap_over(inputs: &Inputs<'_>) -> bool {
    let (wanted, rotation) = (&inputs.instance.spec.requests.credentials, &inputs.status.rotation);
    let until = rotation.overlap_since.map(|since| overlap_end(since, wanted.overlap_seconds));
    wanted.end_overlap == rotation.trust
        || until.is_none_or(|until| inputs.now >= until)
        || inputs.observed.issued.is_former_ca_expiring(inputs.now)
}
