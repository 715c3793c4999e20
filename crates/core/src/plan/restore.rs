//! A snapshot in the place of an instance's data: in place, or as the beginning of a new instance.
//!
//! ```text
//!   hold the snapshot ─ back up what is replaced ─ close the endpoint ─ stop all ─ make the data ─ start all ─ latch ─ check
//! ```
//!
//! Every step is seen in what is there, so that one that was cut off is done again. The data of members is replaced
//! as often as it takes until the check has passed, and never after it: from then on clients may have written. Where what
//! was made is found to be bad, the restore begins again: another token, and so another cluster. The
//! endpoint is opened by the rules for a cluster in use, which follow.

use jiff::Timestamp;

use super::{Fact, Inputs, MemberRecord, Plan, corrupt, creation::prepare, restart, unresponsive};
use crate::{
    Instance, Status,
    action::Action,
    observed::{Observed, ObservedMember, Process},
    status::Restoring,
};

/// The next step of the restore that is under way; `None` where none is.
pub(super) fn go_on(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let wanted = status.restore_under_way(instance)?;
    let begun = status.begun(wanted);
    let act = |action: Action| Some(action.because(Fact::RestoreWanted { snapshot: wanted.snapshot.clone() }));
    // First of all: from then on its snapshot is not removed.
    let Some(begun) = begun else { return act(Action::BeginRestore) };
    if let Some(plan) = prepare(inputs) {
        return Some(plan);
    }
    if !begun.backed_up {
        return act(Action::BackUpReplaced);
    }
    if observed.endpoint.routed {
        return act(Action::RemoveEndpoint);
    }
    // What cannot be seen may be what was made, and what is replaced must be what is known.
    if let Some(wait) = inputs.wait_for_unknown_data() {
        return Some(wait);
    }
    // Files that are bad stay so. No client has written to what is made here, so that all of it is made again.
    let is_spoilt = |(record, member): (&MemberRecord, &ObservedMember)| {
        has_it(Some(member), begun)
            && corrupt::crashes_on_its_data(inputs, record, member)
            && corrupt::is_hopeless(inputs, record, member)
    };
    if inputs.observed_members().any(is_spoilt) {
        let next = next_try(begun);
        let again = || Action::BeginRestore.because(Fact::RestoredDataDamaged);
        return Some(if next <= now { again() } else { Plan::wait(Some(next), Fact::RestoredDataDamaged) });
    }
    let lacking: Vec<u32> = status
        .members
        .iter()
        .filter(|record| !has_it(observed.member(record.ordinal), begun))
        .map(|record| record.ordinal)
        .collect();
    // The members found a cluster once they are started, and it must not meet a founder that has forgotten it.
    let has_founded = |(record, member): (&MemberRecord, &ObservedMember)| {
        let was_started = member.process == Process::Running || inputs.last_end(record, member).is_some();
        has_it(Some(member), begun) && was_started
    };
    if !lacking.is_empty() && (begun.cluster_id.is_some() || inputs.observed_members().any(has_founded)) {
        return act(Action::BeginRestore);
    }
    if !lacking.is_empty() {
        // All of them, also those that have theirs: nothing may come of the old cluster while the new one is made.
        let running = inputs.observed_members().filter(|(_, member)| member.process == Process::Running);
        let running: Vec<u32> = running.map(|(record, _)| record.ordinal).collect();
        if !running.is_empty() {
            return act(Action::StopMembers { ordinals: running });
        }
        return act(Action::RestoreMembers { ordinals: lacking });
    }
    let (due, until) = restart::due(inputs, inputs.observed_members());
    if !due.is_empty() {
        return act(Action::RestartMembers { ordinals: due });
    }
    if let Some(plan) = unresponsive::restart_founder(inputs) {
        return Some(plan);
    }
    let serving = || inputs.observed_members().filter_map(|(_, member)| member.serving());
    let Some(cluster_id) = begun.cluster_id else {
        return match serving().next() {
            Some(serving) => act(Action::LatchRestored { cluster_id: serving.cluster_id }),
            None => Some(Plan::wait(until, Fact::NotFormed)),
        };
    };
    let all_serve = serving().filter(|serving| serving.cluster_id == cluster_id).count() == status.members.len();
    if all_serve { act(Action::CheckRestored) } else { Some(Plan::wait(until, Fact::RestoredMembersStart)) }
}

/// When a restore may make its data again: the first time at once, then after 20 s, 40 s and so on, up to every few hours.
pub fn next_try(begun: &Restoring) -> Timestamp {
    let Some(again) = &begun.again else { return Timestamp::MIN };
    let pause = crate::Backoff::seconds(10, 10_240).signed_pause(again.times);
    again.last.saturating_add(pause).unwrap_or(Timestamp::MAX)
}

/// Whether the member's data is of the cluster that the restore makes.
fn has_it(member: Option<&ObservedMember>, begun: &Restoring) -> bool {
    member.is_some_and(|member| member.data.is_present() && begun.has_made(member.restored.as_deref()))
}

/// Whether every recorded member has its data from the restore that is under way.
pub fn all_have_it(instance: &Instance, status: &Status, observed: &Observed) -> bool {
    let Some(wanted) = status.restore_under_way(instance) else { return false };
    let Some(begun) = status.begun(wanted) else { return false };
    !status.members.is_empty() && status.members.iter().all(|m| has_it(observed.member(m.ordinal), begun))
}

#[cfg(test)]
mod tests;
