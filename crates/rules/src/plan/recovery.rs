//! Forced recovery from a lost quorum, automatic or on request.
//!
//! ```text
//!   no member serves, and no restart helps ─ BeginRecovery (the intent) ─ empty the endpoint ─ stop the others
//!     ─ quarantine their data ─ ForceNewCluster ─ the survivor serves ─ the revision bump ─ EndRecovery
//!     ─ the others join as learners
//! ```
//!
//! The intent is recorded first, so that a new control plane continues with the same survivor. Until the survivor is
//! forced, the recovery can still be withdrawn, for example because the quorum returns. Clients are kept away until its
//! end is recorded, because a repeated force could lose their writes.

use cetcd_core::{
    desired::migration::Migration,
    recorded::recovery::{FailedRecovery, QuorumLoss, Recovery, Survivor},
};

use super::{
    Action, Fact, Inputs, IntoPlan, ObservedMember, Plan, Process, Reason, SignedDuration, Step, bump, certificates,
    corrupt, internet, objects,
    recovery_source::{self, Source},
    restart, unresponsive,
};
use crate::cluster::{
    membership::UNKNOWN_MEMBER_START_TIMEOUT,
    quorum_loss::{assess, has_quorum},
    salvage::is_repaired,
};

/// How long the survivor may take to serve after a forced start, before it is forced again.
pub const FORCED_START_TIMEOUT: SignedDuration = SignedDuration::from_secs(120);

/// Continues a recovery that has begun. No later rule runs meanwhile.
pub(super) fn advance(inputs: &Inputs<'_>) -> Option<Plan> {
    let recovery = inputs.status.quorum.recovery()?;
    let ordinal = recovery.from.ordinal;
    let (Some(record), Some(member)) = (inputs.status.member(ordinal), inputs.observed.member(ordinal)) else {
        return Some(await_lost_survivor(ordinal));
    };
    let forced = recovery.forced_at.is_some();
    let act = |action: Action| Some(action.because(Fact::ContinuesWith { ordinal }));
    let next = bump::swap(inputs, recovery, member).or_else(|| continue_with_serving_members(inputs, recovery));
    let ends = matches!(&next, Some(Plan { step: Step::Act(Action::EndRecovery { .. }), .. }));
    // A write that is acknowledged before the recovery's end is recorded could be lost, so keep clients away.
    if !ends && inputs.observed.endpoint.routed && !inputs.observed.endpoint.backends.is_empty() {
        return act(Action::ServeEndpoint { backends: Vec::new(), public: internet::route(inputs) });
    }
    if next.is_some() {
        return next;
    }
    let others = || inputs.members().filter_map(|(_, member)| member).filter(|member| member.ordinal != ordinal);
    if let Some(wait) = inputs.wait_for_unknown_data() {
        return Some(wait);
    }
    if member.data.is_absent() {
        // Before the forced start, another member with data can still be chosen instead.
        let again = !forced && others().any(|member| member.data.is_present());
        let lost = Fact::LostItsData { ordinal };
        return Some(if again {
            Action::EndRecovery { forced: false }.because(lost)
        } else {
            await_lost_survivor(ordinal)
        });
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
        return Some(restart::provide_prerequisites(inputs));
    }
    let saving =
        salvage_database(inputs).filter(|_| Migration::while_source_remains(inputs.instance, inputs.status).is_none());
    if saving.is_some() && inputs.observed.job_of_same_kind(&Action::SalvageDatabase { ordinal }).is_some() {
        return saving;
    }
    // A survivor that has served alone needs no more force.
    let is_bumped = bump::has_bumped_data(inputs.instance, recovery, member);
    let has_served = is_bumped || bump::is_staging(inputs) || member.is_refusing_voter();
    let due_again = recovery.forced_at.map(|at| at.saturating_add(FORCED_START_TIMEOUT).unwrap_or(inputs.now));
    let due_again = due_again.filter(|_| !has_served);
    if !has_served && due_again.is_none_or(|at| at <= inputs.now) {
        return act(Action::ForceNewCluster { ordinal });
    }
    // The survivor was forced once. Its next ordinary start shows whether that took effect.
    let (due, until) = restart::due_for_start(inputs, std::iter::once((record, member)));
    if !due.is_empty() {
        return act(Action::RestartMembers { ordinals: due });
    }
    if is_bumped && let Some(plan) = unresponsive::restart_founder(inputs) {
        return Some(plan);
    }
    // With invalid certificates, the survivor cannot be seen to serve.
    saving.or_else(|| certificates::deliver(inputs)).or_else(|| {
        let because = Reason::from(Fact::ContinuesWith { ordinal }).and(Fact::SurvivorStarts { ordinal });
        Some(Plan::wait(until.or(due_again), because))
    })
}

/// The step once members serve again: the revision bump, or the end of the recovery.
fn continue_with_serving_members(inputs: &Inputs<'_>, recovery: &Recovery) -> Option<Plan> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let ordinal = recovery.from.ordinal;
    let serves = Reason::from(Fact::SurvivorServes { ordinal });
    let end = || {
        let because = serves.clone().and(bump::describe_outcome(instance, status, observed));
        Action::EndRecovery { forced: true }.because(because)
    };
    if bump::bumped_cluster(instance, recovery, observed).is_some() {
        return Some(end());
    }
    let is_listed = observed.membership.is_some() && !inputs.serving_voters().is_empty();
    // The quorum has returned, and nothing needs to be forced.
    if recovery.forced_at.is_none() {
        let has_returned = is_listed || (observed.refused.is_some() && has_quorum(status, observed));
        return has_returned.then(|| Action::EndRecovery { forced: false }.because(serves));
    }

    let alone = is_listed
        && inputs.voters() == 1
        && inputs.serving_voters().iter().any(|(server, _)| server.ordinal == ordinal);
    alone.then(|| bump::stage(inputs, recovery).unwrap_or_else(end))
}

fn await_lost_survivor(ordinal: u32) -> Plan {
    Plan::wait(None, Fact::SurvivorLostItsData { ordinal })
}

/// Returns the next value of [`Status::failed_recovery`](cetcd_core::Status::failed_recovery).
pub fn failed_recovery(inputs: &Inputs<'_>) -> Option<Box<FailedRecovery>> {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let recovery = status.quorum.recovery();
    if let Some((failed, recovery)) = status.recovery_failure().zip(recovery) {
        let runs = status.member(recovery.from.ordinal).is_some_and(|record| is_repaired(record, observed, now));
        return Some(Box::new(FailedRecovery { began_at: failed.began_at.filter(|_| !runs), ..failed.clone() }));
    }
    let Some(reason) = why_recovery_cannot_finish(inputs) else {
        return status.failed_recovery.clone().filter(|_| status.observed_generation < instance.generation);
    };
    let began_at = recovery.map(|recovery| recovery.began_at);
    Some(Box::new(FailedRecovery { generation: instance.generation, began_at, at: now, reason }))
}

fn why_recovery_cannot_finish(inputs: &Inputs<'_>) -> Option<Reason> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let is_forced = status.quorum.recovery().is_some_and(|recovery| recovery.forced_at.is_some());
    let has_no_survivor =
        status.is_recovery_requested(instance) && status.quorum.loss().is_some_and(|loss| loss.survivors.is_empty());
    let is_wanted = status.quorum.recovery().is_some() || has_no_survivor;
    if !is_wanted || observed.unobserved.is_some() || status.pending_restore(instance).is_some() {
        return None;
    }
    if status.quorum.recovery().is_some_and(bump::may_be_swapping) {
        return None;
    }
    let mut crashing = Vec::new();
    for (record, member) in inputs.observed_members() {
        if (is_forced || has_no_survivor) && corrupt::has_reached_crash_limit(inputs, record, member) {
            crashing.push(record.ordinal);
        } else if !member.data.is_absent() || member.process.may_run() {
            return None;
        }
    }
    let cause = if crashing.is_empty() { Fact::AllDataMissing.into() } else { inputs.why_down(&crashing) };
    Some(Reason::from(Fact::RecoveryFailed).and(cause))
}

/// Stores the intact database of a member that cannot start. The member is not restarted meanwhile.
pub(super) fn salvage_database(inputs: &Inputs<'_>) -> Option<Plan> {
    let found = inputs
        .status
        .database_to_salvage()
        .filter(|found| found.snapshot.is_none() && inputs.serving_voters().is_empty())?;
    let (ordinal, member) = (found.ordinal, inputs.observed.member(found.ordinal)?);
    let because = Fact::DatabaseIsIntact { ordinal, revision: found.end.revision };
    (!member.process.may_run() && member.data.is_present())
        .then(|| Action::SalvageDatabase { ordinal }.because(because))
}

/// Begins a recovery after no member has served for a while.
///
/// An automatic recovery begins only if no restart can help. A requested one needs only a survivor. Dead members have
/// already been restarted when this rule runs.
pub(super) fn begin(inputs: &Inputs<'_>) -> Option<Plan> {
    let asked = inputs.status.is_recovery_requested(inputs.instance);
    // Require two observations of quorum loss: a single one may be an election.
    inputs.status.quorum.loss()?;
    let loss = assess(inputs.status, inputs.observed, inputs.now)?;
    if let Some(plan) = objects::reissue_for_new_addresses(inputs).filter(|_| !asked) {
        return Some(plan);
    }
    if !(asked
        || inputs.policies.automatic_recovery
        || loss.is_only_real_voter_alive()
        || objects::have_all_voters_moved(inputs, &loss))
    {
        return None;
    }
    if !asked && objects::may_drop_committed_writes(inputs, &loss) {
        return None;
    }
    if !(asked || loss.is_permanent()) || loss.survivors.iter().any(|survivor| survivor.led) {
        return None;
    }
    // A member that lacks only its binaries or certificates may bring the quorum back.
    let stopped = |member: &ObservedMember| member.data.is_present() && member.process != Process::Running;
    let mut stopped = inputs.observed_members().filter(|(_, member)| stopped(member) && !asked);
    if stopped.any(|(record, _)| !inputs.can_start(record)) {
        return Some(restart::provide_prerequisites(inputs));
    }
    // Only a person can decide that a fault of the host will not be removed.
    if !asked && inputs.status.host_faults_in_outage().next().is_some() {
        return None;
    }
    if inputs.status.pending_restore(inputs.instance).is_some_and(|restore| restore.recovery.is_some()) {
        return None;
    }
    let choice = loss.best_survivor()?;
    let waited =
        if !asked && loss.is_only_real_voter_alive() { UNKNOWN_MEMBER_START_TIMEOUT } else { loss.recovery_delay() };
    let until = loss.unchanged_since().saturating_add(waited).unwrap_or(inputs.now);
    if inputs.now < until {
        return Some(Plan::wait(Some(until), loss.describe().and(Fact::MembersMayReturn)));
    }
    // Members that present expired certificates refuse the control plane, and may serve among themselves.
    let undelivered = certificates::deliver(inputs).filter(|_| !asked);
    // For a requested recovery, the API handler has already compared the archive. A restore replaces the data anyway.
    let needs_archive = !asked
        && inputs.instance.spec.meta.archive_days.is_some()
        && !loss.is_lossless()
        && inputs.status.pending_restore(inputs.instance).is_none();
    undelivered
        .or_else(|| needs_archive.then(|| choose_archive_or_survivor(inputs, &loss, choice)))
        .or_else(|| Some(Action::BeginRecovery { from: choice.clone() }.because(loss.describe())))
}

/// Chooses between the archive and the best survivor.
fn choose_archive_or_survivor(inputs: &Inputs<'_>, loss: &QuorumLoss, choice: &Survivor) -> Plan {
    let warning = |doubt: Reason| Reason::from((!doubt.is_empty()).then_some(Fact::ArchiveMayHaveMore)).and(doubt);
    match recovery_source::choose(inputs.observed.archive.as_deref(), choice) {
        Source::Undecided(doubt) => Plan::wait(None, Reason::from(Fact::ReadsArchive).and(doubt)),
        Source::Watched(revision) => Plan::wait(None, Fact::WatchedArchiveIsNewer { revision }),
        Source::Archive(end, doubt) => {
            let because = Reason::from(Fact::ArchiveIsNewer { index: end.entry.index }).and(warning(doubt));
            Action::RestoreArchive { end: Box::new(end.clone()) }.because(because)
        }
        Source::Survivor(doubt) => {
            let from = Survivor { may_trail_archive: !doubt.is_empty(), ..choice.clone() };
            Action::BeginRecovery { from }.because(loss.describe().and(warning(doubt)))
        }
    }
}
