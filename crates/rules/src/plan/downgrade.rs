//! The steps that a downgrade to an earlier minor version adds to a rolling restart.

use cetcd_core::{EtcdVersion, recorded::downgrade::DowngradeReadiness};

use super::{Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Plan, rolling::DesiredConfig};

fn readiness(member: &ObservedMember) -> DowngradeReadiness {
    member.serving().map_or_default(|serving| serving.downgrade)
}

/// The minor version of the running process. Just before a restart, the record already has the next version.
fn running_minor(record: &MemberRecord, member: &ObservedMember) -> u16 {
    let reported = member.serving().and_then(|serving| serving.version.parse::<EtcdVersion>().ok());
    reported.map_or(record.run.version.minor, |version| version.minor)
}

/// The step that must come before a member may restart with the earlier version. `None` if every member is ready.
pub(super) fn prepare(inputs: &Inputs<'_>) -> Option<Plan> {
    let spec = &inputs.instance.spec;
    if !spec.requests.is_downgrade() {
        return None;
    }
    let version = inputs.status.version(spec);
    let (newer, done): (Vec<_>, Vec<_>) =
        inputs.serving_voters().into_iter().partition(|(record, member)| running_minor(record, member) > version.minor);
    newer.first()?;
    // A member that runs the earlier version keeps the cluster's version down, as the downgrade mode does.
    if done.is_empty() && !newer.iter().any(|(_, member)| readiness(member).is_enabled) {
        return Some(Action::EnableDowngrade.because(Fact::DataNotDowngraded { version: version.clone() }));
    }
    let is_ready =
        |member: &ObservedMember| readiness(member).storage_minor.is_some_and(|minor| minor <= version.minor);
    let waits = newer.iter().any(|(_, member)| !is_ready(member));
    waits.then(|| Plan::wait(None, Fact::DataNotDowngraded { version: version.clone() }))
}

/// Turns etcd's downgrade mode off when it is no longer needed, or when a member has to join, which etcd refuses in
/// that mode.
/// Without the mode, the cluster's version can rise again, so the joining member gets the newest version in use.
pub(super) fn end_downgrade_mode(inputs: &Inputs<'_>) -> Option<Plan> {
    inputs.observed.membership.as_ref()?;
    let is_enabled =
        inputs.status.downgrade_enabled || inputs.observed.members.iter().any(|member| readiness(member).is_enabled);
    if !is_enabled && !inputs.instance.spec.requests.is_downgrade() {
        return None;
    }
    let joins = |(record, member): &(&MemberRecord, Option<&ObservedMember>)| {
        member.is_none_or(|member| member.data.is_absent()) && inputs.peer(record).is_none_or(|peer| !peer.started)
    };
    let (joining, others): (Vec<_>, Vec<_>) = inputs.members().partition(joins);
    if is_enabled {
        if let Some((record, _)) = joining.first() {
            return Some(Action::EndDowngrade.because(Fact::NotInCluster { ordinal: record.ordinal }));
        }
        let (wanted, serving) = (DesiredConfig::from_inputs(inputs), inputs.serving_voters());
        let is_over =
            serving.len() == others.len() && serving.iter().all(|(record, member)| !wanted.differs(record, member));
        return is_over.then(|| Action::EndDowngrade.because(Fact::DowngradeModeOn));
    }
    let version = others.iter().map(|(record, _)| &record.run.version).max()?;
    let (record, _) = joining.iter().find(|(record, _)| record.run.version.minor < version.minor)?;
    let ordinal = record.ordinal;
    Some(Action::AssignVersion { ordinal, version: version.clone() }.because(Fact::NotInCluster { ordinal }))
}

/// Takes a snapshot that the earlier version can read, so that the newest backup can be restored in place.
pub(super) fn back_up(inputs: &Inputs<'_>) -> Option<Plan> {
    let spec = &inputs.instance.spec;
    let because = || Fact::NoSnapshotOfVersion { version: spec.cluster.version.clone() };
    inputs.status.needs_downgraded_snapshot(spec).then(|| Action::TakeUpgradeSnapshot.because(because()))
}
