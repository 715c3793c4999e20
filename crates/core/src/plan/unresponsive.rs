//! Members that run and do not serve.

use super::{Action, Fact, Inputs, MemberRecord, Observed, ObservedMember, Plan, Process, SignedDuration, membership};
use crate::{Status, operation::OperationKind};

/// How long a member may run without serving while others serve, before it is started again. Long enough to read a
/// large database and to catch up.
pub const TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The same where a person asked for its restart: more than one observation, and more than an election.
const REQUESTED_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

/// The longest that it may do so, however often it was started again in vain.
pub const LONGEST_TIMEOUT: SignedDuration = SignedDuration::from_secs(3600);

/// How long a member may run without serving that was started again so many times since it last served: twice as long
/// each time, since another start did not help.
pub fn timeout(times: u32) -> SignedDuration {
    TIMEOUT.checked_mul(1 << times.min(10)).unwrap_or(LONGEST_TIMEOUT).min(LONGEST_TIMEOUT)
}

/// How many times as long a member is waited for while none serves: it may be reading a large database, and ending it
/// would make all wait for longer.
const NEEDED: i32 = 3;

/// The timeout as things are.
pub(super) fn timeout_with(observed: &Observed, times: u32) -> SignedDuration {
    let timeout = timeout(times);
    if observed.membership.is_some() { timeout } else { timeout * NEEDED }
}

/// Whether a member says nothing that it should: it runs with its data, and does not serve while others do, or does not
/// even answer while none does, though nothing keeps the members from each other's help: all of them run. Where several
/// do not answer, another has to: it may be this process that they do not hear. Before the cluster has an ID no founder
/// is asked for more than whether it serves.
pub fn is_unresponsive(status: &Status, observed: &Observed, member: &ObservedMember) -> bool {
    let runs = |member: &ObservedMember| member.process == Process::Running && member.data.is_present();
    if !runs(member) || member.serving().is_some() {
        return false;
    }
    if observed.membership.is_some() || status.cluster_id.is_none() {
        return true;
    }
    let answers = |ordinal: u32| observed.survivor_states.iter().any(|said| said.ordinal == ordinal && said.answers);
    let records = &status.members;
    let heard = records.len() == 1 || records.iter().any(|record| answers(record.ordinal));
    let all_run = records.iter().all(|record| observed.member(record.ordinal).is_some_and(runs));
    all_run && heard && !answers(member.ordinal)
}

/// Ends the process of a member that has been unresponsive for long, where the others do without it or it is no use to them
/// as it is: its restart follows, and its time begins anew.
pub(super) fn restart(inputs: &Inputs<'_>) -> Option<Plan> {
    find(inputs, |record| {
        inputs.observed.membership.is_none()
            || (inputs.peer(record).is_some() && membership::others_hold_quorum(inputs, record.ordinal))
    })
}

/// The same of a founder, before the cluster has an ID or a restore is done: the others wait for it.
pub(super) fn restart_founder(inputs: &Inputs<'_>) -> Option<Plan> {
    find(inputs, |_| true)
}

/// Stops a member whose CA is no longer valid, once the store has a valid one. etcd reads its CAs only at start.
///
/// This waits for neither a timeout nor a quorum. Such a member rejects every new connection, including those of restarted
/// peers, so a rolling restart would never get past its first member. Members that still serve over old connections go last.
fn reload_authority(inputs: &Inputs<'_>) -> Option<Plan> {
    if inputs.observed.issued.authority_fails(inputs.now) {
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

fn find(inputs: &Inputs<'_>, is_spared: impl Fn(&MemberRecord) -> bool) -> Option<Plan> {
    reload_authority(inputs).or_else(|| timed_out(inputs, is_spared))
}

fn timed_out(inputs: &Inputs<'_>, is_spared: impl Fn(&MemberRecord) -> bool) -> Option<Plan> {
    let Inputs { status, observed, now, .. } = *inputs;
    let record = status.members.iter().find(|record| {
        let unresponsive =
            observed.member(record.ordinal).is_some_and(|member| is_unresponsive(status, observed, member));
        let enough = timeout_with(observed, record.restarted_unresponsive);
        let is_requested = inputs.is_requested(OperationKind::RestartMembers, record.ordinal);
        let enough = if is_requested { REQUESTED_TIMEOUT } else { enough };
        let long = record.unresponsive_since.is_some_and(|since| now.duration_since(since) >= enough);
        unresponsive && long && is_spared(record)
    })?;
    let ordinal = record.ordinal;
    let because =
        inputs.why_down(&[ordinal]).and(record.unresponsive_since.map(|since| Fact::Unresponsive { ordinal, since }));
    Some(Action::EndUnresponsive { ordinal }.because(because))
}
