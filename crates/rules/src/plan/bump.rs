//! Raises the revision in a forced recovery, because clients may have seen revisions that the survivor lacks. See
//! `docs/design/membership.md#the-revision-bump`.
//!
//! ```text
//!   the survivor serves alone ─ StageBump (from its own snapshot) ─ stop ─ SwapBump ─ start ─ EndRecovery
//! ```
//!
//! The endpoint is closed throughout. Each step is tried a few times, and the recovery then ends without the bump.

use cetcd_core::{
    Instance, Status,
    observed::Serving,
    recorded::recovery::{Bump, Recovery},
};

use super::{Action, Fact, Inputs, IntoPlan, Observed, ObservedMember, Plan, Process, Reason, restore};

/// A smaller rise is no bump. Leases that expire during the recovery raise the revision too.
const MIN_REVISION_JUMP: i64 = 1_000_000;

/// Stages the bumped data of a survivor that serves alone. `None` if the recovery ends without a bump.
pub(super) fn stage(inputs: &Inputs<'_>, recovery: &Recovery) -> Option<Plan> {
    let Bump::Due(attempts) = &recovery.bump else { return None };
    let ordinal = recovery.from.ordinal;
    if why_impossible(inputs.instance, inputs.status).is_some() || (attempts.are_exhausted() && !is_staging(inputs)) {
        return None;
    }

    let because = Fact::BumpsRevision { ordinal };
    // A restore stages its data in the same place.
    if inputs.observed.jobs.iter().any(|job| matches!(job.action, Action::StageRestore { .. })) {
        return Some(Plan::wait(None, because));
    }
    Some(Action::StageBump { ordinal }.because(because))
}

/// Whether the job that stages the bumped data is running.
pub(super) fn is_staging(inputs: &Inputs<'_>) -> bool {
    inputs.observed.jobs.iter().any(|job| matches!(job.action, Action::StageBump { .. }))
}

/// Stops the survivor and swaps in its staged data. `None` if nothing is staged, or if the swap is done or given up.
pub(super) fn swap(inputs: &Inputs<'_>, recovery: &Recovery, survivor: &ObservedMember) -> Option<Plan> {
    let Bump::Staged(attempts) = &recovery.bump else { return None };
    // A swap that stopped half-way has left no data to continue with, so it is never given up.
    let is_given_up = attempts.are_exhausted() && survivor.data.is_present();
    if is_given_up || has_bumped_data(inputs.instance, recovery, survivor) {
        return None;
    }

    let ordinal = survivor.ordinal;
    if let Some(doubt) = survivor.data.doubt() {
        return Some(Plan::wait(None, Fact::DataUnknown { ordinal, doubt: doubt.clone() }));
    }
    let action = if survivor.process == Process::Running {
        Action::StopMembers { ordinals: vec![ordinal] }
    } else {
        Action::SwapBump { ordinal }
    };
    Some(action.because(Fact::BumpsRevision { ordinal }))
}

/// Whether the survivor may lack its data only because a swap was interrupted.
pub(super) fn may_be_swapping(recovery: &Recovery) -> bool {
    matches!(&recovery.bump, Bump::Staged(attempts) if !attempts.are_exhausted())
}

pub(super) fn has_bumped_data(instance: &Instance, recovery: &Recovery, member: &ObservedMember) -> bool {
    member.data.is_present() && member.restored.as_deref() == Some(recovery.bump_token(&instance.id).as_str())
}

/// The survivor's report, if it serves the bumped data.
pub fn bumped_cluster<'a>(instance: &Instance, recovery: &Recovery, observed: &'a Observed) -> Option<&'a Serving> {
    observed.member(recovery.from.ordinal).filter(|member| has_bumped_data(instance, recovery, member))?.serving()
}

fn why_impossible(instance: &Instance, status: &Status) -> Option<Fact> {
    if instance.spec.requests.migration.is_some() {
        Some(Fact::BumpEndsMigration)
    } else {
        status.has_v2_data().then_some(Fact::BumpDropsV2Data)
    }
}

/// Describes what a forced recovery that ends now means for watches. Empty if it needed no bump.
pub fn describe_outcome(instance: &Instance, status: &Status, observed: &Observed) -> Reason {
    let Some(recovery) = status.quorum.recovery() else { return Reason::default() };
    let revision = bumped_cluster(instance, recovery, observed).map(|serving| serving.revision);
    let revision = revision.filter(|revision| revision.saturating_sub(recovery.from.revision) >= MIN_REVISION_JUMP);
    match (revision, &recovery.bump) {
        (Some(revision), _) => Fact::RevisionBumped { revision }.into(),
        (None, Bump::Unneeded) => Reason::default(),
        (None, Bump::Due(attempts) | Bump::Staged(attempts)) => {
            Reason::from(Fact::WatchesMustRestart).and(why_impossible(instance, status)).and(attempts.failure.clone())
        }
    }
}

/// Whether a restore goes ahead of the recovery. It then stages its own data over the bump's.
pub(crate) fn yields_to_restore(instance: &Instance, status: &Status) -> bool {
    status.restore.in_progress().is_some() && !restore::awaits_backup(instance, status)
}

/// Forgets the staged data of a bump if a restore may replace it.
pub(crate) fn update_record(status: &mut Status, instance: &Instance) {
    if yields_to_restore(instance, status)
        && let Some(bump @ Bump::Staged(_)) = status.quorum.bump_mut()
    {
        *bump = Bump::default();
    }
}
