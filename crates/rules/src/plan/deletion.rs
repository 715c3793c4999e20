//! Saves the data of an instance before it is deleted. See `docs/design/backups.md#final-snapshots`.
//!
//! The first snapshot is taken while clients are served. Then the endpoint is closed, and the same job runs again. It
//! takes another snapshot if the revision has moved, and otherwise its result commits the deletion. No record says that
//! the data is complete, so a crash or a reopened endpoint only repeats the comparison.
//!
//! A restore past its point of no return and a forced recovery are finished first, with the endpoint closed. Until then,
//! the members may have different histories, or the users of a backup.
//!
//! Every wait is bounded. If no snapshot is possible, the deletion is committed anyway and keeps one member's data.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    desired::deletion::Deletion,
    observed::{MemberData, ObservedMember},
    recorded::{
        deletion::{DeletionProgress, LastCopy},
        hibernation::Stage,
        status::Phase,
    },
};

use super::{
    Action, Fact, Inputs, IntoPlan, Plan, Process, Reason, SignedDuration, certificates, endpoint, nodes, recovery,
    restart, restore,
};

const MAX_FAILED_ATTEMPTS: u32 = 3;
const RETRY_PAUSE: SignedDuration = SignedDuration::from_secs(1);
/// How long members that are down get to serve again.
const OUTAGE_TIMEOUT: SignedDuration = SignedDuration::from_secs(20);
/// How long members get after a hibernation or a planned stop, or to finish a restore or a recovery. They may need new pods.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Plans a deletion until it is committed. This always returns a plan then, so that no later rule changes the cluster.
pub(super) fn save_data(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let request = instance.spec.requests.pending_deletion()?;
    let is_open = observed.endpoint.routed;
    if instance.spec.deletion_keeping_data().is_none() || !status.may_have_served(instance, is_open) {
        return Some(Action::CommitDeletion { unsaved: None }.because(Fact::IsDeleted));
    }

    let progress = request.progress(status);
    if awaits_new_data(status) {
        return Some(finish_new_data(inputs, &progress).unwrap_or_else(|| give_up(request, Fact::DataHalfReplaced)));
    }
    let save = || Action::SaveBeforeDeletion.because(Fact::DeletionNeedsSnapshot);
    if is_saving(inputs) {
        // With the endpoint closed, the job itself may stop the members.
        let repair = is_open.then(|| repair_while_serving(inputs)).flatten();
        return Some(repair.unwrap_or_else(save));
    }
    if status.is_dormant() {
        // The final backup of the hibernation gets one chance to prove complete.
        let may_suffice = status.is_asleep() && status.final_backup.is_some() && !is_open && progress.failed.is_none();
        return Some(match inputs.pause() {
            _ if may_suffice => save(),
            Some(_) => give_up(request, Fact::DeletionAwaitsMembers),
            None => Action::RecordHibernation { stage: Stage::Waking }.because(Fact::DeletionNeedsSnapshot),
        });
    }

    if let Some(failed) = &progress.failed {
        let because = Fact::FinalSnapshotFailed { error: failed.error.clone() };
        if failed.times >= MAX_FAILED_ATTEMPTS {
            return Some(give_up(request, because));
        }
        if !has_elapsed(failed.at, RETRY_PAUSE, now) {
            return Some(Plan::wait(failed.at.checked_add(RETRY_PAUSE).ok(), because));
        }
    }
    if inputs.serving_voters().is_empty() {
        return Some(bring_back(inputs, &progress).unwrap_or_else(|| give_up(request, Fact::DeletionAwaitsMembers)));
    }
    if is_open && !progress.saved.is_empty() {
        return Some(Action::RemoveEndpoint.because(Fact::IsDeleted));
    }
    Some(save())
}

/// Whether a restore or a forced recovery has to finish before a deletion can take its snapshot.
pub(crate) fn awaits_new_data(status: &Status) -> bool {
    // A recovery makes way for a restore, and a deletion does not continue a restore that can still be cancelled.
    let is_recovering = status.quorum.recovery().is_some() && status.restore.in_progress().is_none();
    status.restore.is_replacing_data() || is_recovering
}

/// The next step of that restore or recovery. `None` if it cannot finish, or has taken too long.
fn finish_new_data(inputs: &Inputs<'_>, progress: &DeletionProgress) -> Option<Plan> {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let since = progress.down_since.unwrap_or(now);
    let needs_owner = inputs.pause().is_some()
        || status.current_halt(instance).is_some()
        || status.recovery_failure().is_some()
        || observed.refused.is_some();
    if needs_owner || has_elapsed(since, START_TIMEOUT, now) {
        return None;
    }

    nodes::apply_objects(inputs)
        .or_else(|| status.restore.is_replacing_data().then(|| restore::advance(inputs)).flatten())
        .or_else(|| certificates::renew(inputs))
        .or_else(|| recovery::advance(inputs))
}

fn is_saving(inputs: &Inputs<'_>) -> bool {
    inputs.observed.job_of_same_kind(&Action::SaveBeforeDeletion).is_some()
}

/// The repairs that clients need during a long snapshot.
fn repair_while_serving(inputs: &Inputs<'_>) -> Option<Plan> {
    if !may_repair(inputs) {
        return None;
    }
    restart::restart_dead_members(inputs).or_else(|| endpoint::reopen(inputs))
}

/// Whether members may be started. During a recovery, they may have different histories.
fn may_repair(inputs: &Inputs<'_>) -> bool {
    let status = inputs.status;
    inputs.pause().is_none()
        && status.cluster_id.is_some()
        && status.current_halt(inputs.instance).is_none()
        && status.quorum.recovery().is_none()
}

/// Starts the members without opening the endpoint. `None` if they cannot serve again, or have taken too long.
fn bring_back(inputs: &Inputs<'_>, progress: &DeletionProgress) -> Option<Plan> {
    let Inputs { status, now, .. } = *inputs;
    let with_data = inputs.observed_members().filter(|(_, member)| !member.data.is_absent()).count();
    let is_planned = status.hibernation.is_some() || status.members.iter().any(|one| one.planned_stop.is_some());
    let timeout = if is_planned || progress.follows_restore { START_TIMEOUT } else { OUTAGE_TIMEOUT };
    let since = progress.down_since.unwrap_or(now);
    // With an even number, the membership is changing, and one member may have no vote.
    let needed = status.members.len().div_ceil(2).max(1);
    if !may_repair(inputs) || with_data < needed || has_elapsed(since, timeout, now) {
        return None;
    }

    let start = nodes::apply_objects(inputs)
        .or_else(|| certificates::renew(inputs))
        .or_else(|| restart::restart_dead_members(inputs));
    Some(start.unwrap_or_else(|| Plan::wait(since.checked_add(timeout).ok(), Fact::DeletionAwaitsMembers)))
}

fn give_up(request: &Deletion, because: Fact) -> Plan {
    let reason = Reason::from(because.clone());
    if request.final_snapshot.is_some() {
        return Action::WithdrawDeletion { reason }.because(because);
    }
    Action::CommitDeletion { unsaved: Some(reason) }.because(because)
}

/// After the members of a committed deletion have stopped, and before their data is removed, keeps the data that no
/// snapshot has.
pub(super) fn keep_last_copy(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let progress = instance.spec.deletion_keeping_data()?.progress(status);
    let is_stopped = !observed.endpoint.routed && observed.members.iter().all(|one| one.process != Process::Running);
    let is_due = is_stopped && matches!(progress.last_copy, LastCopy::Undecided | LastCopy::Chosen(_));
    is_due.then(|| Action::KeepLastCopy.because(Fact::IsDeleted))
}

/// Whether the member has data of a restore that has not passed its check. No client has written to that data.
pub fn is_half_restored(status: &Status, member: &ObservedMember) -> bool {
    let attempt = status.restore.in_progress().zip(member.restored.as_deref());
    attempt.is_some_and(|(begun, mark)| begun.is_attempt_marked(mark))
}

/// Chooses the member whose data a deletion must keep. `disks` has each member that may have data, with its position if
/// that could be read. Without a complete snapshot, those that could not be read are kept too: they may have the most.
pub fn choose_last_copy(
    progress: &DeletionProgress,
    cluster_id: Option<u64>,
    disks: &[(u32, Option<MemberData>)],
) -> LastCopy {
    let is_own = |data: &MemberData| Some(data.cluster_id) == cluster_id;
    let complete = progress.saved.last().filter(|_| progress.unsaved.is_empty());
    let is_needed = |data: &MemberData| complete.is_none_or(|saved| is_own(data) && data.revision > *saved);
    // Among a majority, the log that would win an election has every acknowledged write.
    let rank = |data: &MemberData| (is_own(data), data.log_end, data.index, data.revision);

    let known = disks.iter().filter_map(|(ordinal, data)| Some((*ordinal, data.as_ref()?)));
    let best = known.filter(|(_, data)| is_needed(data)).max_by_key(|(_, data)| rank(data));
    let unknown = disks.iter().filter(|(_, data)| data.is_none() && complete.is_none());
    let kept: Vec<u32> =
        best.map(|(ordinal, _)| ordinal).into_iter().chain(unknown.map(|(ordinal, _)| *ordinal)).collect();
    if kept.is_empty() { LastCopy::NotNeeded } else { LastCopy::Chosen(kept) }
}

/// Returns the value of [`Status::deletion`](cetcd_core::Status::deletion) after an observation.
pub fn progress_to_record(inputs: &Inputs<'_>) -> Option<Box<DeletionProgress>> {
    let Inputs { instance, status, now, .. } = *inputs;
    let requests = &instance.spec.requests;
    let mut progress = requests.deletion.as_ref()?.progress(status);
    if !requests.deleting {
        let is_down = inputs.serving_voters().is_empty() && !is_saving(inputs) && !status.is_dormant();
        progress.down_since = progress.down_since.or(Some(now)).filter(|_| is_down || awaits_new_data(status));

        // The recorded phase is still that of the task which the deletion has ended.
        let was_checked = status.phase == Phase::Restoring && status.pending_restore(instance).is_none();
        progress.follows_restore |= was_checked || status.restore.is_replacing_data();
    }
    Some(Box::new(progress))
}
