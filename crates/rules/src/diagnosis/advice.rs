//! Chooses the step for a cause, from the data that can be restored.

use cetcd_core::{
    recorded::{lineage::detection::Fall, status::Lack},
    report::suggestion::{RestoreData, RestoreStep},
};

use super::{
    causes::{Cause, CauseEntry},
    next_step::NextStep,
    restore_step,
    situation::Situation,
};

/// A cause, and the step that removes it.
#[derive(Debug, Clone)]
pub struct Advice {
    /// The cause's row in the table.
    pub entry: &'static CauseEntry,
    /// The cause.
    pub cause: Cause,
    /// The step.
    pub step: NextStep,
}

impl Advice {
    /// Returns `None` if the cause does not apply or has no step. A step that can lose data is replaced by a harmless one
    /// unless the entry names that loss.
    pub(super) fn for_entry(entry: &'static CauseEntry, situation: &Situation<'_>) -> Option<Self> {
        let cause = entry.find(situation)?;
        let step = advise(&cause, situation)?;

        let is_allowed = step.loss().is_none_or(|loss| entry.losses.contains(&loss));
        Some(Self { entry, cause, step: if is_allowed { step } else { NextStep::Investigate } })
    }
}

/// Returns the step for `cause`. If there is none, the next cause that applies becomes the main one.
pub(super) fn advise(cause: &Cause, situation: &Situation<'_>) -> Option<NextStep> {
    let outlook = situation.outlook;
    Some(match cause {
        Cause::Isolated => NextStep::Renew,
        Cause::Paused => NextStep::Resume,
        Cause::Migrating => NextStep::ReadMigration,
        Cause::Halted { lacks: Lack::Data } | Cause::DataLost | Cause::MembersStayDown => {
            restore_lost_cluster(situation).unwrap_or_else(|| deletion_step(situation))
        }
        Cause::Halted { .. } => deletion_step(situation),
        Cause::PasswordUnknown => NextStep::SupplyPassword,
        Cause::VoterPodRefused { .. } | Cause::PodRefused { .. } => NextStep::AdmitPod,
        Cause::OutOfMemory { open_task: None, .. } => NextStep::RaiseMemory,
        Cause::OutOfMemory { open_task: Some(task), .. } => NextStep::CancelForMemory { task: task.clone() },
        Cause::OnlyMemberEvicted | Cause::InTransition => return None,
        Cause::OlderCluster => restore_lost_cluster(situation)?,
        Cause::OtherCluster => NextStep::SaveMemberData,
        Cause::Interrupted | Cause::MemberRestarting => NextStep::AwaitMembers,
        Cause::HostFault { cause } | Cause::MemberBlocked { cause } => NextStep::RemoveHostFault(*cause),
        Cause::DatabaseIntact { is_saved: false, .. } => NextStep::AwaitSalvage,
        Cause::DatabaseIntact { .. } => {
            (outlook.is_salvaged && !outlook.needs_acceptance()).then_some(NextStep::RecoverSalvage)?
        }
        Cause::DisksStalled => NextStep::CheckDisks,
        Cause::AnonymousRefused => NextStep::EnableAuth,
        Cause::NetworkFault => NextStep::CheckNetwork,
        Cause::SlowCluster => NextStep::CheckLoad,
        Cause::SlowMember => NextStep::CheckRequests,
        Cause::Recovering | Cause::Restoring => NextStep::Wait,
        Cause::MajorityLost if situation.awaits_backup() => NextStep::RecoverBeforeRestore,
        Cause::MajorityLost => NextStep::Recover,
        Cause::MajorityDown => NextStep::FindCause,
        Cause::NodeCordoned { .. } => NextStep::Uncordon,
        Cause::MembersUnreachable => NextStep::ReadLogs,
        Cause::TaskFailing { task } => cancellation_step(task.clone(), situation),
        Cause::WritesLost { fall } => restore_lost_writes(fall, situation)?,
        Cause::AttachedWritesLost { fall } => NextStep::CopyLostWrites(copy_lost_writes(fall, situation)?),
        Cause::Inaccessible => NextStep::CheckAccess(outlook.newest?.clone()),
    })
}

fn deletion_step(situation: &Situation<'_>) -> NextStep {
    if situation.instance.spec.meta.deletion_protection { NextStep::Unprotect } else { NextStep::Delete }
}

fn cancellation_step(task: String, situation: &Situation<'_>) -> NextStep {
    let Situation { instance, status, .. } = *situation;
    let wants_final_backup = instance.spec.cluster.hibernate.is_some_and(|request| !request.skip_backup);

    if situation.awaits_backup() {
        NextStep::CancelRestore { task }
    } else if wants_final_backup && status.hibernation.is_none() {
        NextStep::CancelHibernation { task }
    } else {
        NextStep::Cancel { task }
    }
}

/// Returns `None` if there is no backup.
fn restore_lost_cluster(situation: &Situation<'_>) -> Option<NextStep> {
    let Situation { instance, status, snapshots, outlook, .. } = *situation;

    // The owner has already chosen a snapshot, which need not be the newest.
    let waiting = status.pending_restore(instance).filter(|_| situation.awaits_backup());
    if let Some(name) = waiting.map(|restore| &restore.snapshot).filter(|name| snapshots.contains(&name.as_str())) {
        return Some(NextStep::Restore(RestoreStep::in_place(RestoreData::Snapshot(name.clone()), true)));
    }

    let has_backup = !snapshots.is_empty() || outlook.has_archive || outlook.newest.is_some();
    has_backup.then(|| NextStep::Restore(restore_newest(situation)))
}

fn restore_lost_writes(fall: &Fall, situation: &Situation<'_>) -> Option<NextStep> {
    let outlook = situation.outlook;
    let snapshot = restore_snapshot(fall, situation);

    // The archive may have more of the lost writes than that snapshot.
    let can_compare = outlook.has_archive && snapshot.is_some();
    if outlook.before_fall.is_some_and(|revision| can_compare || fall.has_lost_writes_at(revision)) {
        return Some(NextStep::RestoreLostWrites(restore_newest(situation)));
    }

    let acceptance = (!outlook.needs_acceptance()).then_some(NextStep::AcceptLoss);
    snapshot.map(NextStep::RestoreLostWrites).or(acceptance)
}

fn copy_lost_writes(fall: &Fall, situation: &Situation<'_>) -> Option<RestoreStep> {
    let outlook = situation.outlook;

    // The archive keeps the two histories apart even if their revisions do not.
    if outlook.before_fall.is_some_and(|revision| outlook.has_archive || fall.has_lost_writes_at(revision)) {
        return Some(restore_newest(situation));
    }

    // A wiped cluster shares no history with its backups, so a lower revision does not show that it has their keys.
    // A copy replaces nothing.
    restore_snapshot(fall, situation).or_else(|| outlook.before_fall.map(|_| restore_newest(situation)))
}

/// The step that restores the last good snapshot from before the rollback, if that snapshot is still usable.
fn restore_snapshot(fall: &Fall, situation: &Situation<'_>) -> Option<RestoreStep> {
    let name = fall.snapshot().filter(|name| situation.snapshots.contains(name))?;
    Some(restore_step_for(RestoreData::Snapshot(name.to_owned()), situation))
}

/// If the records show no data, the restore may still find some in storage.
fn restore_newest(situation: &Situation<'_>) -> RestoreStep {
    situation.outlook.newest.cloned().unwrap_or_else(|| restore_step_for(RestoreData::LATEST, situation))
}

fn restore_step_for(data: RestoreData, situation: &Situation<'_>) -> RestoreStep {
    RestoreStep { data, into: restore_step::destination(Some((situation.instance, situation.status))) }
}
