//! Going on without a quorum: by policy, or because a person asked for it.
//!
//! ```text
//!   no member serves, and no restart helps ─ BeginRecovery (the intent) ─ no client is sent to it ─ the others stop
//!     ─ their data is quarantined ─ ForceNewCluster ─ it serves alone ─ EndRecovery ─ the others join as learners
//! ```

use super::{
    Action, Fact, Inputs, ObservedMember, Plan, Process, Reason, SignedDuration, certificates, internet, objects,
    restart,
};
use crate::{membership::STRANGER_GRACE, recovery};

/// An automatic recovery gives the service this long to request a restore instead, if the archive is newer.
const ARCHIVE_GRACE: SignedDuration = SignedDuration::from_secs(10);

/// How long a member that was started with force, or came back after it, may take to serve before that is done again.
pub const FORCED_ONCE_IN: SignedDuration = SignedDuration::from_secs(120);

/// Goes on with a recovery that has begun. Nothing else is done meanwhile.
pub(super) fn go_on(inputs: &Inputs<'_>) -> Option<Plan> {
    let recovery = inputs.status.quorum.recovery()?;
    let ordinal = recovery.from.ordinal;
    let (Some(record), Some(member)) = (inputs.status.member(ordinal), inputs.observed.member(ordinal)) else {
        return Some(gone(ordinal));
    };
    let forced = recovery.forced_at.is_some();
    let act = |action: Action| Some(action.because(Fact::ContinuesWith { ordinal }));
    if inputs.observed.membership.is_some() && !inputs.serving().is_empty() {
        let alone = inputs.voters() == 1 && inputs.serving().iter().any(|(server, _)| server.ordinal == ordinal);
        // Where others serve, the lost came back: nothing has to be forced any more.
        if alone || !forced {
            let serves = Fact::SurvivorServes { ordinal };
            return Some(Action::EndRecovery { forced: alone && forced }.because(serves));
        }
    }
    // What is acknowledged before the end is recorded might be lost once more: so nothing is.
    if inputs.observed.endpoint.routed && !inputs.observed.endpoint.backends.is_empty() {
        return act(Action::ServeEndpoint { backends: Vec::new(), public: internet::route(inputs) });
    }
    let others = || inputs.members().filter_map(|(_, member)| member).filter(|member| member.ordinal != ordinal);
    if let Some(wait) = inputs.wait_for_unknown_data() {
        return Some(wait);
    }
    if member.data.is_absent() {
        // Before force nothing was decided: another that has its data is chosen in its place.
        let again = !forced && others().any(|member| member.data.is_present());
        let lost = Fact::LostItsData { ordinal };
        return Some(if again { Action::EndRecovery { forced: false }.because(lost) } else { gone(ordinal) });
    }
    let running: Vec<u32> = others().filter(|m| m.process == Process::Running).map(|m| m.ordinal).collect();
    if !running.is_empty() {
        return act(Action::StopMembers { ordinals: running });
    }
    let left: Vec<u32> = others().filter(|member| member.data.is_present()).map(|member| member.ordinal).collect();
    if !left.is_empty() {
        return act(Action::Quarantine { ordinals: left });
    }
    if !inputs.can_start(record) {
        return Some(restart::missing(inputs));
    }
    let due_again = recovery.forced_at.map(|at| at.saturating_add(FORCED_ONCE_IN).unwrap_or(inputs.now));
    if due_again.is_none_or(|at| at <= inputs.now) {
        return act(Action::ForceNewCluster { ordinal });
    }
    // It was forced once: whether or not that came to an effect, its next start shows.
    let (due, until) = restart::due(inputs, std::iter::once((record, member)));
    if !due.is_empty() {
        return act(Action::RestartMembers { ordinals: due });
    }
    // With certificates that do not hold it cannot be observed to serve.
    certificates::deliver(inputs).or_else(|| {
        let because = Reason::from(Fact::ContinuesWith { ordinal }).and(Fact::SurvivorStarts { ordinal });
        Some(Plan::wait(until.or(due_again), because))
    })
}

fn gone(ordinal: u32) -> Plan {
    Plan::wait(None, Fact::SurvivorLostItsData { ordinal })
}

/// Stores the intact database of a member whose WAL is damaged. The member is not restarted meanwhile.
pub(super) fn salvage(inputs: &Inputs<'_>) -> Option<Plan> {
    let found = inputs.status.salvage().filter(|found| found.snapshot.is_none() && inputs.serving().is_empty())?;
    let (ordinal, member) = (found.ordinal, inputs.observed.member(found.ordinal)?);
    let because = Fact::DatabaseIsIntact { ordinal, revision: found.end.revision };
    (!member.process.may_run() && member.data.is_present())
        .then(|| Action::SalvageDatabase { ordinal }.because(because))
}

/// Begins a recovery, where no member has served for a while and it is desired: by policy only where no restart can help,
/// on request wherever a member is left. Dead members have been restarted when this is asked.
pub(super) fn begin(inputs: &Inputs<'_>) -> Option<Plan> {
    let asked = inputs.instance.spec.requests.recovery_asked > inputs.status.observed_generation;
    // From an earlier observation: one alone may be of a moment between two leaders.
    inputs.status.quorum.loss()?;
    let loss = recovery::assess(inputs.status, inputs.observed, inputs.now)?;
    if let Some(plan) = objects::certify_addresses(inputs).filter(|_| !asked) {
        return Some(plan);
    }
    if !(asked || inputs.policies.automatic_recovery || loss.costs_nothing() || objects::is_scattered(inputs, &loss)) {
        return None;
    }
    if !asked && objects::risks_log_tail(inputs, &loss) {
        return None;
    }
    if !(asked || loss.is_final()) || loss.survivors.iter().any(|survivor| survivor.led) {
        return None;
    }
    // One that lacks only its binaries or its certificates may bring the quorum back.
    let stopped = |member: &ObservedMember| member.data.is_present() && member.process != Process::Running;
    let mut stopped = inputs.observed_members().filter(|(_, member)| stopped(member) && !asked);
    if stopped.any(|(record, _)| !inputs.can_start(record)) {
        return Some(restart::missing(inputs));
    }
    let choice = loss.choice()?;
    let waited = if !asked && loss.costs_nothing() {
        STRANGER_GRACE
    } else if !asked && inputs.instance.spec.meta.archive_days.is_some() && !loss.keeps_every_write() {
        loss.patience() + ARCHIVE_GRACE
    } else {
        loss.patience()
    };
    let until = loss.unchanged_since().saturating_add(waited).unwrap_or(inputs.now);
    if inputs.now < until {
        return Some(Plan::wait(Some(until), loss.describe().and(Fact::MembersMayReturn)));
    }
    // Members that present expired certificates refuse the control plane, and may serve among themselves.
    let undelivered = certificates::deliver(inputs).filter(|_| !asked);
    Some(undelivered.unwrap_or_else(|| Action::BeginRecovery { from: choice.clone() }.because(loss.describe())))
}
