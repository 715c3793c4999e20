//! Finds the faults of a host that keep members from starting.

use cetcd_core::{
    Status,
    base::{clock::has_elapsed, presence::Doubt},
    observed::{ObservedMember, Process},
    recorded::{
        host_fault::{HostCause, HostFault},
        status::MemberRecord,
    },
    report::reason::{Fact, Reason},
};
use jiff::SignedDuration;

use crate::cluster::inputs::Inputs;

/// With less free space than this, a member may be unable to log why it exits.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// A member that runs for this long has got past its fault. It may not respond before it has a quorum.
const REMOVED_AFTER: SignedDuration = SignedDuration::from_secs(60);

/// Returns the value of [`MemberRecord::host_fault`]. `failure` is the error of the last action.
///
/// A crash-looping member shows its fault only between two starts, so the record stays while the next process starts.
pub fn fault_to_record(inputs: &Inputs<'_>, record: &MemberRecord, failure: &Reason) -> Option<HostFault> {
    let Inputs { status, observed, now, .. } = *inputs;
    let known = record.host_fault.as_deref().cloned();
    if observed.unobserved.is_some() {
        return known;
    }

    let member = observed.member(record.ordinal)?;
    if member.serves_reads() || member.data.is_absent() || status.is_expected_down() {
        return None;
    }
    if member.process.may_run() {
        let known = known?;
        let since = known.running_since.unwrap_or(now);
        let responds = observed.survivor_states.iter().any(|state| state.ordinal == record.ordinal && state.answers);
        let is_removed = responds || has_elapsed(since, REMOVED_AFTER, now);
        return (!is_removed).then_some(HostFault { running_since: Some(since), ..known });
    }

    // Other actions run between two failed starts, and replace the error.
    let earlier = known.map(|known| HostFault { running_since: None, ..known });
    let of_start = HostFault::from_error(&failure.english()).or(earlier);
    missing_binary(inputs, record)
        .or_else(|| unreadable_data(member))
        .or(of_start.filter(|_| inputs.failed_starts.has_failed(record.ordinal)))
        .or_else(|| cause_of_exit(member))
}

fn missing_binary(inputs: &Inputs<'_>, record: &MemberRecord) -> Option<HostFault> {
    let evidence = Fact::NotInstalled { version: record.run.version.clone() };
    (!inputs.has_binaries(record)).then(|| HostFault::new(HostCause::Binary, evidence))
}

fn unreadable_data(member: &ObservedMember) -> Option<HostFault> {
    let doubt = member.data.doubt().filter(|doubt| matches!(doubt, Doubt::Unreadable { .. }))?;
    let error = doubt.to_string();
    let cause = HostCause::find_in(&error).map_or(HostCause::Other, |(cause, _)| cause);
    Some(HostFault::new(cause, error))
}

fn cause_of_exit(member: &ObservedMember) -> Option<HostFault> {
    if let Some(error) = &member.host_error {
        return HostFault::from_error(error);
    }

    // The log is on the same disk. Files that look damaged may only need room for their repair.
    let has_crashed = matches!(member.process, Process::Exited { quick_exits: 1.., .. });
    let is_unexplained = !member.unexplained_crash && member.oom_kill.is_none();
    let is_full = member.space.is_some_and(|space| space.free_bytes < MIN_FREE_BYTES);
    (has_crashed && is_unexplained && is_full).then(|| HostFault::new(HostCause::DiskFull, Fact::NoSpaceLeft))
}

/// Appends the recorded faults that `reason` does not quote yet.
pub(crate) fn add_unnamed_faults(status: &Status, reason: Reason) -> Reason {
    let text = reason.english();
    let unnamed = status.host_faults().filter(|(_, fault)| !text.contains(&fault.evidence.english()));
    let facts: Reason = unnamed.map(|(ordinal, fault)| fault.fact(ordinal)).collect();
    reason.and(facts)
}
