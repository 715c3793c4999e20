//! The rules that carry out the requests of an external cluster's owner.

use cetcd_core::{
    base::{clock::has_elapsed, quorum::survives_another_failure},
    desired::operation::{Operation, OperationKind},
    recorded::external::ExternalMember,
    report::condition::ConditionKind,
};
use jiff::SignedDuration;

use super::{Action, Fact, Inputs, IntoPlan, Plan, defragment};

/// How long a requested operation waits for members before it fails. It must not run hours later, when nobody expects it.
const MEMBER_WAIT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

pub(super) fn detach(inputs: &Inputs<'_>) -> Option<Plan> {
    inputs.instance.spec.requests.deleting.then(|| Action::Forget.because(Fact::IsDeleted))
}

/// The next step of the requested operation.
pub(super) fn run_operation(inputs: &Inputs<'_>) -> Option<Plan> {
    let operation = Operation::in_progress(inputs.instance, inputs.status)?;
    let action = match operation.kind {
        OperationKind::DefragmentMembers => return defragment(inputs, operation),
        OperationKind::CompactHistory => Action::Compact,
        OperationKind::DisarmNoSpace => Action::DisarmSpace,
        OperationKind::DisarmCorrupt => Action::DisarmCorrupt,
        OperationKind::RestartMembers | OperationKind::MoveLeader => return None,
    };
    operation.progress(inputs.status).is_none().then(|| action.because(Fact::Requested))
}

/// The next step of a requested defragmentation. Followers go first. Leadership is not transferred, because the owner
/// did not ask for that.
fn defragment(inputs: &Inputs<'_>, operation: &Operation) -> Option<Plan> {
    let members = inputs.status.external_members();
    let serving = |member: &ExternalMember| inputs.observed.member(member.ordinal)?.serving();
    let pending = || members.iter().filter(|member| operation.is_pending_for(inputs.status, member.ordinal));
    let Some(next) = pending().min_by_key(|member| serving(member).is_some_and(|serving| serving.leader)) else {
        // The member list was never read, or no longer has the requested member.
        return operation.progress(inputs.status).is_none().then(|| fail_operation(Fact::NoMemberToDefragment));
    };
    if let Some(member) = pending().find(|member| member.url.is_none() || member.phase.is_none()) {
        return Some(fail_operation(Fact::NoDirectUrl { ordinal: member.ordinal, name: member.name.clone() }));
    }
    let voters = || members.iter().filter(|member| !member.learner);
    let (all, up) = (voters().count(), voters().filter(|member| serving(member).is_some()).count());
    if pending().all(|member| serving(member).is_some()) && (up == all || survives_another_failure(all, up)) {
        let start = || Action::Defragment { ordinal: next.ordinal }.because(Fact::Requested);
        return Some(defragment::await_snapshot(inputs).unwrap_or_else(start));
    }
    let down = inputs.status.conditions.iter().find(|one| one.kind == ConditionKind::MembersHealthy && !one.holds);
    let may_return = down.is_some_and(|down| !has_elapsed(down.since, MEMBER_WAIT_TIMEOUT, inputs.now));
    let because = Fact::TooFewMembersToDefragment { serving: up, voters: all };
    Some(if may_return { Plan::wait(None, because) } else { fail_operation(because) })
}

fn fail_operation(because: Fact) -> Plan {
    Action::FailOperation { reason: because.clone().into() }.because(because)
}
