//! The preparation of a restore, its point of no return, and the swap of the staged data.

use std::path::PathBuf;

use async_trait::async_trait;
use cetcd_backup::restore::{DEFAULT_REVISION_BUMP, WAL_BYTES, require_free_space};
use cetcd_backup_storage::{BackupError, Cause, Stager};
use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    observed::{ObservedMember, Process},
    recorded::{
        backup::{Origin, Snapshot},
        recovery::QuorumState,
        status::{Founder, Preparation, RestoreState, Restoring},
    },
};
use cetcd_rules::{
    cluster::{membership, quarantine::name_prefix},
    plan::restore::{awaits_backup, is_first_import},
};
use cetcd_runtime::{NewData, PlainSnapshot};
use cetcd_store::records;
use futures::future::join_all;
use jiff::SignedDuration;

use super::{
    Subject,
    maintenance::snapshot_for_change,
    replaced, required,
    restore::{
        clean_up_replaced_restore, discard_import, highest_raft_index, highest_seen_revision, record_rebuilt_snapshot,
        refuse, requested_restore, restore_in_progress, snapshot_being_restored, start_revision,
    },
    write_status,
};
use crate::{Error, Result, World, error::require_committed};

/// How often a step is tried before the restore gives up on it.
const MIN_STEP_ATTEMPTS: u32 = 3;
/// How long an error that may be temporary, such as unreachable storage, is retried at least.
const MIN_RETRY_DURATION: SignedDuration = SignedDuration::from_secs(60);
/// How long a failure of the restore tool is retried at least. The tool may merely have been killed.
const MIN_TOOL_RETRY_DURATION: SignedDuration = SignedDuration::from_secs(15);
/// How far the staged revision and Raft index must be ahead of the old cluster at the commit. Clients can still write until the
/// endpoint closes.
const MIN_REVISION_AND_INDEX_LEAD: u64 = DEFAULT_REVISION_BUMP / 2;

/// A finished step of the preparation.
pub(crate) enum FinishedStep {
    Fetched,
    /// The rebuilt snapshot. Also the founding members, if data was staged for all of them during the rebuild.
    Rebuilt(Box<Snapshot>, Option<Vec<Founder>>),
    /// The safety backup, which has this revision.
    BackedUp(i64),
    Staged {
        founders: Vec<Founder>,
        ordinals: Vec<u32>,
    },
}

pub(super) async fn fetch_or_rebuild_snapshot(world: &World, subject: &Subject<'_>) -> Result<FinishedStep> {
    let restore = requested_restore(subject)?;
    if let (Some(moment), None) = (&restore.moment, &restore_in_progress(subject)?.snapshot) {
        let (instance, status) = (&subject.instance.value, &subject.status.value);
        let early = EarlyStaging { world, subject };
        let stager = early.is_possible().then_some(&early as &dyn Stager);
        let (built, has_data) =
            world.backups.rebuild(instance, restore, moment, world.software.as_ref(), stager).await?;
        return Ok(FinishedStep::Rebuilt(
            Box::new(built),
            has_data.then(|| membership::founders(status, subject.observed)),
        ));
    }
    world.backups.fetch(&snapshot_being_restored(world, subject).await?, &restore.id).await?;
    Ok(FinishedStep::Fetched)
}

/// Stages the members' data for a point-in-time restore while the rebuilt snapshot is being stored. If that fails, the
/// planner stages the data later, as usual.
struct EarlyStaging<'a> {
    world: &'a World,
    subject: &'a Subject<'a>,
}

impl EarlyStaging<'_> {
    /// Whether staging all members would be the planner's next step, and they share the database's file.
    fn is_possible(&self) -> bool {
        let (instance, status) = (&self.subject.instance.value, &self.subject.status.value);
        let is_known = |member: &ObservedMember| member.process != Process::Unknown && member.data.doubt().is_none();
        instance.spec.hosting.is_process()
            && !awaits_backup(instance, status)
            // A recovery may stage its bump in the same place meanwhile.
            && status.quorum.recovery().is_none()
            && status.members.iter().all(|record| self.subject.observed.member(record.ordinal).is_none_or(is_known))
    }
}

#[async_trait]
impl Stager for EarlyStaging<'_> {
    async fn stage(&self, file: PathBuf, bytes: u64, revision: i64) -> bool {
        let ordinals: Vec<u32> = self.subject.status.value.members.iter().map(|record| record.ordinal).collect();
        // The stored snapshot may be growing on the same disk.
        if require_free_space(&file, bytes + ordinals.len() as u64 * (bytes + WAL_BYTES)).is_err() {
            return false;
        }
        let made = build_member_data(self.world, self.subject, &ordinals, file, revision).await;
        made.inspect_err(|error| tracing::info!(%error, "cannot stage a restore early; it is staged later")).is_ok()
    }
}

/// Takes the safety backup. Its failures never fail the restore, which waits until it succeeds or is cancelled.
pub(super) async fn take_safety_backup(world: &World, subject: &Subject<'_>) -> Result<FinishedStep> {
    let origin = Origin::BeforeRestore { restore: requested_restore(subject)?.id.clone() };
    let snapshot = snapshot_for_change(world, subject, origin).await?;
    Ok(FinishedStep::BackedUp(snapshot.contents.map_or(0, |contents| contents.revision)))
}

/// Builds new data for the members, beside the data that they have.
pub(super) async fn stage(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<FinishedStep> {
    let snapshot = snapshot_being_restored(world, subject).await?;
    let (instance, restore) = (&subject.instance.value, requested_restore(subject)?);
    let file = match restore.moment.as_ref().filter(|_| !snapshot.is_stored()) {
        Some(moment) => world.backups.rebuilt_file(instance, restore, moment, world.software.as_ref()).await?,
        None => world.backups.fetched_file(&snapshot, &restore.id).await?,
    };
    build_member_data(
        world,
        subject,
        ordinals,
        file,
        snapshot.contents.as_ref().map_or(0, |contents| contents.revision),
    )
    .await?;
    Ok(FinishedStep::Staged {
        founders: membership::founders(&subject.status.value, subject.observed),
        ordinals: ordinals.to_vec(),
    })
}

/// Builds the staged data of the members `ordinals` from the snapshot in `file`. `held` is that snapshot's revision.
async fn build_member_data(
    world: &World,
    subject: &Subject<'_>,
    ordinals: &[u32],
    file: PathBuf,
    held: i64,
) -> Result<()> {
    let (instance, status, begun) = (&subject.instance.value, &subject.status.value, restore_in_progress(subject)?);
    let version = status.version(&instance.spec).clone();
    world.software.ensure(&version).await?;
    // Unreachable members are listed too, so that the restored cluster has its full size.
    let initial_cluster = status.initial_cluster(&instance.id, |_| true);
    let new_data = |ordinal: &u32| {
        Ok(NewData {
            may_use_reserve: false,
            ordinal: *ordinal,
            peer_url: required(status.member(*ordinal), &instance.id.member_name(*ordinal))?.peer_url(),
            initial_cluster: initial_cluster.clone(),
            token: begun.token.clone(),
            raft_index: begun.raft_index,
        })
    };
    let members: Vec<NewData> = ordinals.iter().map(new_data).collect::<Result<_>>()?;
    let raise_by = revision_bump(begun.above, held);
    Ok(world.members.stage_restored_data(&instance.id, &PlainSnapshot { file, version, raise_by }, &members).await?)
}

/// How far to raise the revision `held` of a snapshot, so that it is far beyond the revision `above`.
pub(super) fn revision_bump(above: i64, held: i64) -> u64 {
    DEFAULT_REVISION_BUMP + u64::try_from(above.saturating_sub(held)).unwrap_or(0)
}

/// Returns the status with a change to the restore's record.
fn status_with_restore_change(subject: &Subject<'_>, change: impl FnOnce(&mut Restoring)) -> Result<Status> {
    let mut status = subject.status.value.clone();
    change(required(status.restore.in_progress_mut(), "the restore's record")?);
    Ok(status)
}

pub(super) async fn record_success(world: &World, subject: &Subject<'_>, done: &FinishedStep) -> Result<()> {
    let status = status_with_restore_change(subject, |begun| {
        match done {
            FinishedStep::Fetched => begun.preparation.fetched = true,
            FinishedStep::Rebuilt(built, founders) => {
                (begun.snapshot, begun.preparation.fetched) = (Some(built.clone()), true);
                if let Some(founders) = founders {
                    begun.preparation.staged = founders.iter().map(|founder| founder.ordinal).collect();
                    begun.preparation.founders.clone_from(founders);
                }
            }
            FinishedStep::BackedUp(revision) => {
                begun.preparation.backed_up = true;
                begun.replaced.safety_revision = *revision;
            }
            FinishedStep::Staged { founders, ordinals } => {
                begun.preparation.staged = [begun.staged_for(founders), ordinals].concat();
                begun.preparation.founders.clone_from(founders);
            }
        }
        (begun.preparation.failures, begun.preparation.failing_since) = (0, None);
    })?;
    match done {
        FinishedStep::Rebuilt(built, _) if built.is_stored() => {
            record_rebuilt_snapshot(world, subject, &status, built).await
        }
        _ => write_status(world, subject, &status).await,
    }
}

/// Records a failed download or staging. Fails the restore if retrying will not help and no data has been replaced.
pub(super) async fn record_failure(world: &World, subject: &Subject<'_>, error: &Error) -> Result<()> {
    let (restore, begun) = (requested_restore(subject)?, restore_in_progress(subject)?);
    if may_have_swapped(subject, begun) {
        return Ok(());
    }
    let now = world.clock.now();
    let failures = begun.preparation.failures.saturating_add(1);
    let since = begun.preparation.failing_since.unwrap_or(now);
    let is_import = is_first_import(&subject.instance.value, &subject.status.value)
        && matches!(error, Error::Runtime(cetcd_runtime::Error::NoSpace { .. } | cetcd_runtime::Error::Data { .. }));
    let gives_up = match error {
        Error::Backup(error) if error.cause != Cause::Passing => return refuse(world, subject, restore, error).await,
        // A new instance has no data to continue with, so it keeps trying.
        _ if subject.status.value.cluster_id.is_none() && !is_import => return Ok(()),
        Error::Runtime(cetcd_runtime::Error::NoSpace { .. }) => true,
        Error::Runtime(cetcd_runtime::Error::Data { .. }) => {
            failures >= MIN_STEP_ATTEMPTS && has_elapsed(since, MIN_TOOL_RETRY_DURATION, now)
        }
        _ => failures >= MIN_STEP_ATTEMPTS && has_elapsed(since, MIN_RETRY_DURATION, now),
    };
    if gives_up
        && is_import
        && let Error::Runtime(cetcd_runtime::Error::Data { reason, .. }) = error
    {
        return discard_import(world, subject, reason.clone()).await;
    }
    if gives_up {
        return refuse(world, subject, restore, &BackupError { reason: error.to_string(), cause: Cause::Refused })
            .await;
    }
    let status = status_with_restore_change(subject, |begun| {
        (begun.preparation.failures, begun.preparation.failing_since) = (failures, Some(since));
    })?;
    write_status(world, subject, &status).await
}

fn may_have_swapped(subject: &Subject<'_>, begun: &Restoring) -> bool {
    let may_have = |member: &ObservedMember| {
        member.process == Process::Unknown
            || member.data.doubt().is_some()
            || begun.created_data_marked(member.restored.as_deref())
    };
    let quarantines = begun.quarantines_replaced_data() || begun.replaced.late_writes.is_some();
    let may_have_quarantined = quarantines && subject.status.value.cluster_id.is_some();
    begun.committed && (begun.again.is_some() || may_have_quarantined || subject.observed.members.iter().any(may_have))
}

/// Records the point of no return. A cancel writes the instance and compares the status, so only one of the two succeeds.
///
/// If the old cluster has come close to the staged revision or Raft index, the data is staged again instead.
pub(super) async fn commit(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (restore, begun) = (requested_restore(subject)?, restore_in_progress(subject)?);
    let (revision, index) =
        (highest_seen_revision(world, subject, &restore.source).await?, highest_raft_index(world, subject).await);
    // A restore begun by an earlier cetcd release has no Raft index, and gets one here.
    let is_ahead = revision.saturating_add_unsigned(MIN_REVISION_AND_INDEX_LEAD) <= start_revision(begun)
        && index.saturating_add(MIN_REVISION_AND_INDEX_LEAD) <= begun.raft_index;
    let was_down = subject.status.value.cluster_id.is_some() && subject.targets().is_empty();
    let mut status = status_with_restore_change(subject, |begun| {
        if is_ahead {
            begun.committed = true;
            begun.is_recovery |= was_down && !begun.preparation.backed_up;
            (begun.preparation.failures, begun.preparation.failing_since) = (0, None);
        } else {
            begun.above = begun.above.max(revision);
            begun.raft_index = begun.raft_index.max(Restoring::first_raft_index(world.clock.now(), index));
            begun.preparation.staged.clear();
        }
    })?;
    let mut txn = subject.txn_if_unchanged();
    if is_ahead {
        let begun = required(status.restore.in_progress_mut(), "the restore's record")?;
        txn = match replaced::save_users(world, subject, begun, txn).await {
            Ok(txn) => txn,
            Err(error) => return record_failure(world, subject, &error).await.and(Err(error)),
        };
        // End any forced recovery: if it continued, it would break up the restored cluster.
        status.quorum = QuorumState::Held;
    }
    let txn = txn.then(records::put_status(&subject.instance.value.id, &status));
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}

/// Swaps in the staged data. A member whose swap keeps failing no longer counts as staged: the restore continues without it,
/// or stages its data again if the others are no majority.
pub(super) async fn swap_in_staged_data(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<()> {
    let begun = &replaced::examine(world, subject).await?;
    let (mut failed, mut last_error) = (Vec::new(), None);
    for ordinal in ordinals {
        if let Err(error) = swap_member(world, subject, begun, *ordinal).await {
            failed.push(*ordinal);
            last_error = Some(error);
        }
    }
    let Some(error) = last_error else { return Ok(()) };
    // The examination has changed the status, so only the later attempts can be counted.
    if begun != restore_in_progress(subject)? {
        return Err(error);
    }
    let status = status_with_restore_change(subject, |begun| {
        let Preparation { failures, staged, .. } = &mut begun.preparation;
        *failures = failures.saturating_add(1);
        if *failures >= MIN_STEP_ATTEMPTS {
            staged.retain(|ordinal| !failed.contains(ordinal));
        }
    })?;
    write_status(world, subject, &status).await?;
    Err(error)
}

/// Replaced data is deleted after the next backup, so data with writes that no backup has is quarantined first.
async fn swap_member(world: &World, subject: &Subject<'_>, begun: &Restoring, ordinal: u32) -> Result<()> {
    let id = &subject.instance.value.id;
    let is_earlier_attempt = |mark: &str| begun.is_attempt_marked(mark);
    let has_old_data = subject
        .observed
        .member(ordinal)
        .is_some_and(|member| !member.data.is_absent() && !member.restored.as_deref().is_some_and(is_earlier_attempt));
    if has_old_data && replaced::needs_quarantine(subject, begun, ordinal) {
        world.members.quarantine(id, ordinal, &name_prefix(world.clock.now())).await?;
    }
    Ok(world.members.swap_in_staged_data(id, ordinal, &begun.token).await?)
}

/// Cleans up after a cancelled restore.
pub(super) async fn discard_cancelled_restore(world: &World, subject: &Subject<'_>) -> Result<()> {
    clean_up_replaced_restore(world, subject).await?;
    replaced::reinstate_safety_backup(world, subject).await?;
    write_status(world, subject, &Status { restore: RestoreState::None, ..subject.status.value.clone() }).await
}

/// Removes the downloaded snapshot and the staged data. Errors are only logged, so that they do not hold back repairs.
pub(super) async fn remove_files(world: &World, subject: &Subject<'_>, restore: &str) {
    let id = &subject.instance.value.id;
    if let Err(error) = world.backups.remove_fetched_file(restore).await {
        tracing::warn!(instance = %id, %error, "cannot remove the downloaded snapshot of a restore");
    }
    let reachable =
        subject.observed.members.iter().filter(|member| member.footprint && member.process != Process::Unknown);
    let removed = join_all(reachable.map(|member| world.members.drop_staged(id, member.ordinal))).await;
    for error in removed.into_iter().filter_map(Result::err) {
        tracing::warn!(instance = %id, %error, "cannot remove the staged data of a restore");
    }
}
