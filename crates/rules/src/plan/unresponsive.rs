//! Restarts members that run but do not serve.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    desired::{migration::Migration, operation::OperationKind},
    effects::migration::MigrationStep,
    observed::liveness::Liveness,
    security::certificates::CertificateFileState,
};

use super::{
    Action, Fact, Inputs, IntoPlan, MemberRecord, Observed, ObservedMember, Plan, Process, SignedDuration, Timestamp,
    membership,
};
use crate::cluster::{
    sickness,
    unresponsive::{TIMEOUT, timeout, timeout_with_backoff},
};

/// How long a process may be frozen.
const FROZEN_TIMEOUT: SignedDuration = SignedDuration::from_secs(7);

/// How long even a frozen member must have failed its health checks. This also applies after a pause of the instance.
const MIN_TIMEOUT: SignedDuration = SignedDuration::from_secs(5);

/// How long a member may be busy without loading, receiving or defragmenting its database. It may only be spinning.
pub const BUSY_TIMEOUT: SignedDuration = SignedDuration::from_mins(30);

/// The timeout if the owner requested the member's restart. It is longer than one observation and than an election.
const REQUESTED_RESTART_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

/// The timeout is this many times longer while no member serves. The member may be loading a large database, and a
/// restart would prolong the outage.
const OUTAGE_TIMEOUT_FACTOR: i32 = 3;

/// The timeout after `times` restarts. It is longer while the cluster does not serve.
fn effective_timeout(observed: &Observed, times: u32) -> SignedDuration {
    let timeout = timeout(times);
    if observed.membership.is_some() { timeout } else { timeout * OUTAGE_TIMEOUT_FACTOR }
}

/// When the member times out if its state does not change, after `restarts` unsuccessful restarts. `None` if it is not
/// recorded as unresponsive.
pub(super) fn restart_deadline(
    inputs: &Inputs<'_>,
    record: &MemberRecord,
    member: &ObservedMember,
    restarts: u32,
) -> Option<Timestamp> {
    let since = record.unresponsive_since?;
    let timeout = effective_timeout(inputs.observed, restarts);
    let Some(liveness) = member.liveness else { return since.checked_add(timeout).ok() };
    let ago = |seconds: u32| inputs.now.checked_sub(SignedDuration::from_secs(seconds.into())).ok();
    if liveness.is_frozen() {
        let frozen = ago(liveness.frozen_seconds)?.checked_add(timeout_with_backoff(FROZEN_TIMEOUT, restarts)).ok()?;
        return Some(frozen.max(since.checked_add(MIN_TIMEOUT).ok()?));
    }
    let stalled = ago(liveness.stalled_seconds)?.max(since).checked_add(BUSY_TIMEOUT.max(timeout)).ok()?;
    let idle = ago(liveness.idle_seconds)?.max(since).checked_add(timeout).ok()?;
    Some(if liveness.is_busy() { stalled } else { idle.min(stalled) })
}

/// Whether and when an unresponsive member will be restarted.
pub(super) fn planned_restart_fact(
    inputs: &Inputs<'_>,
    record: &MemberRecord,
    member: &ObservedMember,
) -> Option<Fact> {
    if !is_unresponsive(inputs.status, inputs.observed, member) || !can_be_spared(inputs, record, member) {
        return None;
    }
    let ordinal = record.ordinal;
    // Rounded up, so that the jitter of sampling does not rewrite the status at every observation.
    let second = restart_deadline(inputs, record, member, record.restarted_unresponsive)?.as_second();
    let at = Timestamp::from_second((second + 4).div_euclid(5) * 5).ok()?;
    Some(if member.is_frozen() {
        Fact::Frozen { ordinal, at }
    } else if member.liveness.is_some_and(Liveness::is_progressing) {
        Fact::MakesProgress { ordinal }
    } else if member.liveness.is_some_and(Liveness::is_busy) {
        Fact::BusyWithoutProgress { ordinal, at }
    } else {
        Fact::RestartDue { ordinal, at }
    })
}

/// Whether a member runs with its data, but fails to serve through its own fault.
///
/// That is assumed if it is frozen, if other members serve, or if the cluster has no ID yet. If no member serves, all
/// of these must be true:
///
/// - All members run with their data, so none is waiting for another to start.
/// - The member does not respond at all.
/// - Another member responds, unless there is none. Otherwise, the control plane may be the one that is cut off.
pub fn is_unresponsive(status: &Status, observed: &Observed, member: &ObservedMember) -> bool {
    let runs = |member: &ObservedMember| member.process == Process::Running && member.data.is_present();
    let is_excused = status.is_defragmenting(member.ordinal) && !member.is_frozen();
    if !runs(member) || member.serves_reads() || is_excused {
        return false;
    }
    if observed.membership.is_some() || status.cluster_id.is_none() || member.is_frozen() {
        return true;
    }
    let answers = |ordinal: u32| observed.survivor_states.iter().any(|said| said.ordinal == ordinal && said.answers);
    let records = &status.members;
    let heard = records.len() == 1 || records.iter().any(|record| answers(record.ordinal));
    let all_run = records.iter().all(|record| observed.member(record.ordinal).is_some_and(runs));
    all_run && heard && !answers(member.ordinal)
}

/// Stops a member that has been unresponsive for too long, if the others can spare it or it is of no use to them. It is
/// then restarted, and its timeout starts again.
pub(super) fn restart(inputs: &Inputs<'_>) -> Option<Plan> {
    rejoin_learner(inputs)
        .or_else(|| find_member_to_stop(inputs, |record, member| can_be_spared(inputs, record, member)))
}

/// Removes an unresponsive learner during a migration, so that it joins again. A hosted leader advertises no usable
/// peer URL then. A learner that restarted before it received the member list cannot reply to that leader, and only
/// joining again gives it the list.
fn rejoin_learner(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, .. } = *inputs;
    if instance.spec.requests.migration.is_none() || !observed.members.iter().any(ObservedMember::leads) {
        return None;
    }
    let (ordinal, id) = status
        .members
        .iter()
        .find_map(|record| inputs.peer(record).filter(|peer| peer.learner).map(|peer| (record.ordinal, peer.id)))?;
    let because = stop_timed_out_member(inputs, |record, _| record.ordinal == ordinal)?.because;
    let action = match Migration::while_source_remains(instance, status) {
        Some(_) => Action::Migrate(MigrationStep::Withdraw { ordinal, id }),
        None => Action::RemoveFromCluster { ordinal, id },
    };
    Some(action.because(because))
}

/// Stops an unresponsive founder during a creation or a restore, because the others are waiting for it.
pub(super) fn restart_founder(inputs: &Inputs<'_>) -> Option<Plan> {
    find_member_to_stop(inputs, |_, _| true)
}

/// Whether the member may be stopped. A frozen member contributes nothing to the quorum, so stopping it cannot lose the
/// quorum.
fn can_be_spared(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> bool {
    let may_stop = || may_stop_voting(inputs, record, member) && !lacks_only_a_link(inputs, record.ordinal);
    inputs.observed.membership.is_none() || (inputs.peer(record).is_some() && (member.is_frozen() || may_stop()))
}

/// Whether the member reaches some peers, but not the leader. A restart would not help, and a new leader does.
fn lacks_only_a_link(inputs: &Inputs<'_>, ordinal: u32) -> bool {
    let leads = |other| inputs.observed.member(other).is_some_and(ObservedMember::leads);
    sickness::unreachable_peers(inputs.status, ordinal).any(leads)
        && !sickness::is_cut_off(inputs.status, ordinal)
        && !inputs.is_requested(OperationKind::RestartMembers, ordinal)
}

/// Whether an unresponsive member may be stopped although it may still vote. Such members are restarted one at a time.
///
/// A member with an expired certificate needs new files but no restart. If they cannot be written, it could not start
/// again.
fn may_stop_voting(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> bool {
    let is_returning = |(other, seen): (&MemberRecord, &ObservedMember)| {
        other.ordinal != record.ordinal
            && other.restarted_unresponsive > 0
            && is_unresponsive(inputs.status, inputs.observed, seen)
            && other.unresponsive_since.is_none_or(|since| !has_elapsed(since, TIMEOUT, inputs.now))
    };
    member.presents != CertificateFileState::Ended
        && membership::others_have_quorum(inputs, record.ordinal)
        && !inputs.observed_members().any(is_returning)
}

/// Stops a member whose CA is no longer valid, once the store has a valid one. etcd reads its CAs only at start.
///
/// This waits for neither a timeout nor a quorum. Such a member rejects every new connection, including those of restarted
/// peers, so a rolling restart would never get past its first member. Members that still serve over old connections go last.
fn restart_to_reload_ca(inputs: &Inputs<'_>) -> Option<Plan> {
    if inputs.observed.issued.has_invalid_ca(inputs.now) {
        return None;
    }
    let ordinal = inputs
        .observed_members()
        .map(|(_, member)| member)
        .filter(|member| member.trusts_no_ca && member.process == Process::Running && member.data.is_present())
        .min_by_key(|member| member.serving().map(|serving| serving.leader))?
        .ordinal;
    Some(Action::EndUnresponsive { ordinal }.because(Fact::TrustsInvalidAuthority { ordinal }))
}

fn find_member_to_stop(
    inputs: &Inputs<'_>,
    is_spared: impl Fn(&MemberRecord, &ObservedMember) -> bool,
) -> Option<Plan> {
    restart_to_reload_ca(inputs).or_else(|| stop_timed_out_member(inputs, is_spared))
}

fn stop_timed_out_member(
    inputs: &Inputs<'_>,
    is_spared: impl Fn(&MemberRecord, &ObservedMember) -> bool,
) -> Option<Plan> {
    let Inputs { status, observed, now, .. } = *inputs;
    let (record, member) = inputs.observed_members().find(|(record, member)| {
        let due = if inputs.is_requested(OperationKind::RestartMembers, record.ordinal) {
            record.unresponsive_since.and_then(|since| since.checked_add(REQUESTED_RESTART_TIMEOUT).ok())
        } else {
            restart_deadline(inputs, record, member, record.restarted_unresponsive)
        };
        is_unresponsive(status, observed, member) && due.is_some_and(|due| due <= now) && is_spared(record, member)
    })?;
    let ordinal = record.ordinal;
    let because = inputs
        .why_down(&[ordinal])
        .and(record.unresponsive_since.map(|since| Fact::Unresponsive { ordinal, since }))
        .and(member.is_frozen().then_some(Fact::ProcessFrozen { ordinal }));
    Some(Action::EndUnresponsive { ordinal }.because(because))
}
