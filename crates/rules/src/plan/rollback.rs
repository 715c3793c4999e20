//! An upgrade that cannot be: a member that does not serve with the new version is put back, and so is each that was
//! upgraded before it. Nothing is tried for ever. A downgrade is abandoned in the same way.

use cetcd_core::EtcdVersion;

use super::{Action, Because, Fact, Inputs, MemberRecord, ObservedMember, Plan, Process, Step, unresponsive};

/// How often in a row a member may end soon after its start before the version is held to be the reason. With the pauses
/// between its starts that is a quarter of a minute.
pub const MOST_QUICK_ENDS: u32 = 5;

/// Abandons an upgrade, once. The others have the quorum, or there are none: no member is restarted that serves.
pub(super) fn abandon(inputs: &Inputs<'_>) -> Option<Plan> {
    let spec = &inputs.instance.spec;
    if inputs.status.abandoned(spec).is_some() {
        return None;
    }
    let (record, former) = inputs.observed_members().find_map(|(record, member)| {
        let is_change = |former: &&EtcdVersion| {
            **former < spec.cluster.version || (spec.requests.is_downgrade() && **former > spec.cluster.version)
        };
        let former = record.moved_from.as_ref().filter(is_change)?;
        (record.run.version == spec.cluster.version && has_failed(inputs, record, member)).then_some((record, former))
    })?;
    let back_to = goes_back(inputs, record, former).then(|| former.clone());
    let failed = Fact::DoesNotServeWith { ordinal: record.ordinal, version: spec.cluster.version.clone() };
    let because = inputs.why_down(&[record.ordinal]).and(failed);
    Some(Action::AbandonUpgrade { ordinal: record.ordinal, back_to }.because(because))
}

/// Abandons an upgrade only if that puts the member back on its former version.
pub(super) fn undo(inputs: &Inputs<'_>) -> Option<Plan> {
    abandon(inputs).filter(|plan| matches!(plan.step, Step::Act(Action::AbandonUpgrade { back_to: Some(_), .. })))
}

/// Whether its time is over.
fn has_failed(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> bool {
    if member.process != Process::Running {
        return inputs.last_end(record, member).is_some_and(|end| end.times >= MOST_QUICK_ENDS);
    }
    // A process can be frozen from outside, so the version gets one restart before it is blamed.
    let gets_restart = member.is_frozen() && record.restarted_unresponsive == 0;
    member.serving().is_none()
        && !gets_restart
        && unresponsive::deadline(inputs, record, member, 0).is_some_and(|deadline| deadline <= inputs.now)
}

/// Whether etcd goes back: within a minor version always; from the next one as long as the cluster as a whole was not
/// raised to it, which it is only once every member runs it. Another member that serves with the former proves that; a
/// member that is alone never served, and a start with the former does no harm. A downgrade can always be undone.
fn goes_back(inputs: &Inputs<'_>, record: &MemberRecord, former: &EtcdVersion) -> bool {
    let of_former = |version: &EtcdVersion| (version.major, version.minor) == (former.major, former.minor);
    let serving = inputs.serving();
    let mut others = serving.iter().filter(|(other, _)| other.ordinal != record.ordinal);
    *former > record.run.version
        || of_former(&record.run.version)
        || inputs.status.members.len() == 1
        || others.any(|(other, _)| of_former(&other.run.version) && other.moved_from.is_none())
}
