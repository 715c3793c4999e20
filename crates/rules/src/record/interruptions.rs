//! Recognizes the start of an unplanned interruption. See `docs/design/diagnosis.md#recurring-faults`.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    recorded::{
        interruptions::Interruptions,
        status::{MemberPhase, MemberRecord},
    },
    report::condition::{Condition, ConditionKind, is_transient},
};
use jiff::SignedDuration;

use crate::cluster::inputs::Inputs;

/// A failure within this time of an interruption that still lasts is a consequence of it.
const CONSEQUENCE_TIME: SignedDuration = SignedDuration::from_secs(30);

/// The conditions that an interruption fails. The first that fails has the most specific cause.
const INTERRUPTED: [ConditionKind; 3] =
    [ConditionKind::MembersHealthy, ConditionKind::Quorum, ConditionKind::EndpointServing];

/// Returns the value of [`Status::interruptions`] for `next`, which already has its conditions.
pub(super) fn series_to_record(inputs: &Inputs<'_>, next: &Status) -> Option<Box<Interruptions>> {
    let Inputs { status: before, now, .. } = *inputs;
    let earlier = before.interruptions.as_deref();

    let is_recent = earlier.is_some_and(|series| !has_elapsed(series.last, CONSEQUENCE_TIME, now));
    let is_consequence = is_recent && first_fault(before).is_some();
    let is_new = is_in_service(inputs) && has_failure_begun(before, next) && !is_consequence;

    match first_fault(next).filter(|_| is_new) {
        Some(failing) => Some(Box::new(Interruptions::after(earlier, failing.title_and_cause().1, now))),
        None => before.interruptions.clone(),
    }
}

/// Whether the members are expected to serve. In the other states, cetcd or a person stops them on purpose.
fn is_in_service(inputs: &Inputs<'_>) -> bool {
    let Inputs { instance, status, .. } = *inputs;
    status.observed_generation > 0
        && inputs.pause().is_none()
        && status.hibernation.is_none()
        && status.quorum.recovery().is_none()
        && status.pending_restore(instance).is_none()
        && instance.spec.requests.migration.is_none()
        && !instance.spec.requests.is_being_deleted()
}

/// Whether a member that served has exited, or clients have lost the service.
///
/// Members that miss health checks and frequent elections have conditions of their own.
fn has_failure_begun(before: &Status, next: &Status) -> bool {
    let has_exited = |record: &MemberRecord| {
        let has_served = before.member(record.ordinal).is_some_and(|former| former.phase == MemberPhase::Running);
        has_served && record.phase == MemberPhase::Stopped && record.planned_stop.is_none()
    };
    // One outage counts once, however often its reason changes.
    let is_uncounted = |one: &Condition| before.interruptions.as_ref().is_none_or(|series| series.last < one.since);
    let has_begun = |kind: ConditionKind| {
        lasting_fault(next, kind).is_some_and(is_uncounted) && lasting_fault(before, kind).is_none()
    };

    next.members.iter().any(has_exited) || has_begun(ConditionKind::Quorum) || has_begun(ConditionKind::EndpointServing)
}

fn lasting_fault(status: &Status, kind: ConditionKind) -> Option<&Condition> {
    fault(status, kind).filter(|condition| !is_transient(&condition.reason))
}

fn first_fault(status: &Status) -> Option<&Condition> {
    INTERRUPTED.into_iter().find_map(|kind| fault(status, kind))
}

fn fault(status: &Status, kind: ConditionKind) -> Option<&Condition> {
    status.conditions.iter().find(|one| one.kind == kind && one.is_fault())
}
