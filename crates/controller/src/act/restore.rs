//! The steps of a restore. The planner decides their order.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use cetcd_backup::restore::DEFAULT_REVISION_BUMP;
use cetcd_backup_storage::{BackupError, Cause};
use cetcd_cluster::KvHash;
use cetcd_core::{
    Instance, InstanceId,
    desired::{instance::Restore, task::TaskKind},
    observed::Process,
    recorded::{
        backup::{Extras, Outline, RestoreTestReport, Snapshot, SnapshotState},
        past_restores::PastRestore,
        recovery::Bump,
        status::{Halt, Preparation, Replaced, ReplacedData, RestoreState, Restored, Restoring, Status},
    },
    report::reason::{Fact, Reason},
};
use cetcd_rules::plan::restore::{
    is_first_import, members_serving_restored_data, members_without_restored_data, next_rebuild_time,
};
use cetcd_runtime::Stop;
use cetcd_store::{
    Txn, kept_users,
    records::{self, Record},
};
use futures::{
    FutureExt,
    future::{join, join_all, try_join_all},
};

use super::{Subject, replaced, required, restored_access, staging, superseding, write_status};
use crate::{Error, Result, World, error::require_committed, world::reading::open_tasks};

/// Returns the requested restore that is in progress.
pub(super) fn requested_restore<'a>(subject: &Subject<'a>) -> Result<&'a Restore> {
    required(subject.status.value.pending_restore(&subject.instance.value), "the restore")
}

/// Returns the restore's record in the status.
pub(super) fn restore_in_progress<'a>(subject: &Subject<'a>) -> Result<&'a Restoring> {
    required(subject.status.value.restore.in_progress(), "the restore's record")
}

/// Returns the current record of the restore's snapshot. `None` if it is gone, or another snapshot has its name.
async fn current_snapshot_record(world: &World, restore: &Restore) -> Result<Option<Record<Snapshot>>> {
    let key = records::snapshot_key(&restore.source, &restore.snapshot);
    let named: Option<Record<Snapshot>> = records::get(world.store.as_ref(), &key).await?;
    let is_it = |known: &Record<Snapshot>| restore.object.as_ref().is_none_or(|object| *object == known.value.object);
    Ok(named.filter(is_it))
}

/// Adds a write to `txn` that releases the restore's hold on its snapshot, so that the snapshot can be deleted.
/// `change` can edit the snapshot's record in the same write.
pub(super) async fn release_snapshot_hold(
    world: &World,
    restore: &Restore,
    txn: Txn,
    change: impl FnOnce(&mut Snapshot),
) -> Result<Txn> {
    let Some(Record { value: mut snapshot, revision }) = current_snapshot_record(world, restore).await? else {
        return Ok(txn);
    };
    snapshot.held_for.remove(&restore.id);
    change(&mut snapshot);
    Ok(txn.replace_snapshot(&snapshot, revision))
}

/// Removes the files and releases the snapshot of a restore that had begun when it was cancelled or replaced.
pub(super) async fn clean_up_replaced_restore(world: &World, subject: &Subject<'_>) -> Result<()> {
    let wanted = subject.instance.value.spec.requests.restore.as_ref().map(|restore| &restore.id);
    let replaced = subject.status.value.restore.in_progress().filter(|begun| Some(&begun.id) != wanted);
    if let Some(replaced) = replaced {
        staging::remove_files(world, subject, &replaced.id).await;
    }
    let Some(Restoring { id, snapshot: Some(held), .. }) = replaced else { return Ok(()) };
    let key = records::snapshot_key(&held.instance, &held.name);
    let Some(Record { value: mut snapshot, revision }) = records::get::<Snapshot>(world.store.as_ref(), &key).await?
    else {
        return Ok(());
    };
    if snapshot.held_for.remove(id).is_none() {
        return Ok(());
    }
    let txn = Txn::new().replace_snapshot(&snapshot, revision);
    require_committed(world.store.txn(txn).await?.succeeded, "a snapshot")
}

/// The name and settings of an instance that is being deleted, with its backup policies.
pub(super) async fn final_instance_outline(world: &World, instance: &Instance) -> Result<Outline> {
    let policies = records::policies(world.store.as_ref(), &instance.id).await?;
    let extras = Extras::from_spec(&instance.spec).with_policies(policies.iter().map(|record| &record.value));
    Ok(Outline { extras: Some(extras), ..Outline::from_spec(&instance.spec) })
}

/// Stores the deleted instance's name and settings (`outline`) in the snapshots that outlive it.
pub(super) async fn save_outline_in_snapshots(world: &World, instance: &Instance, outline: Outline) -> Result<()> {
    let outline = Some(Box::new(outline));
    let snapshots = records::snapshots(world.store.as_ref(), &instance.id).await?;
    for Record { value, revision } in snapshots.into_iter().filter(|record| record.value.outline != outline) {
        let txn = Txn::new().replace_snapshot(&Snapshot { outline: outline.clone(), ..value }, revision);
        require_committed(world.store.txn(txn).await?.succeeded, "a snapshot")?;
    }
    Ok(())
}

/// Returns the snapshot as it was when the restore began, even if another one has its name by now.
pub(super) async fn snapshot_being_restored(world: &World, subject: &Subject<'_>) -> Result<Snapshot> {
    if let Some(snapshot) = &restore_in_progress(subject)?.snapshot {
        return Ok(Snapshot::clone(snapshot));
    }
    let restore = requested_restore(subject)?;
    let record = current_snapshot_record(world, restore).await?;
    Ok(required(record, &format!("the snapshot {} of {}", restore.snapshot, restore.source))?.value)
}

/// Returns the highest revision that clients are known to have seen, of this instance or of the snapshot's source.
/// Members may be down, so recorded revisions count too.
pub(super) async fn highest_seen_revision(world: &World, subject: &Subject<'_>, from: &InstanceId) -> Result<i64> {
    let (store, id) = (world.store.as_ref(), &subject.instance.value.id);
    let mut seen = vec![subject.status.value.revision];
    for of in BTreeSet::from([id, from]) {
        for Record { value, .. } in records::snapshots(store, of).await? {
            seen.extend([value.raised_to, value.contents.map_or(0, |contents| contents.revision)]);
        }
    }
    let source: Option<Record<Status>> = records::get(store, &records::status_key(from)).await?;
    if let Some(Record { value: source, .. }) = source {
        seen.push(source.revision);
        // If the source is being restored too, its clients will see the revisions of that restore.
        seen.extend(source.restore.in_progress().filter(|_| from != id).map(start_revision));
    }
    for member in subject.observed.members.iter().filter(|member| member.serving().is_some()) {
        let status = world.admin.status(&subject.target(member.ordinal)?).await;
        seen.extend(status.map(|status| status.revision));
    }
    Ok(seen.into_iter().max().unwrap_or_default())
}

/// Like [`highest_seen_revision`], but includes the jump of a forced recovery, which may have been made unobserved.
async fn revision_to_exceed(world: &World, subject: &Subject<'_>, from: &InstanceId) -> Result<i64> {
    let seen = highest_seen_revision(world, subject, from).await?;
    let source: Option<Record<Status>> = records::get(world.store.as_ref(), &records::status_key(from)).await?;

    let statuses = source.iter().map(|source| &source.value).chain([&subject.status.value]);
    let recovering = statuses.filter(|status| status.quorum.recovery().is_some_and(|one| one.bump != Bump::Unneeded));
    let jumps =
        recovering.map(|status| seen.max(status.history.highest).saturating_add_unsigned(DEFAULT_REVISION_BUMP));
    Ok(jumps.max().unwrap_or(seen))
}

/// The highest Raft index of the members that respond; 0 if none does.
pub(super) async fn highest_raft_index(world: &World, subject: &Subject<'_>) -> u64 {
    let targets = subject.targets();
    let statuses = join_all(targets.iter().map(|target| world.admin.status(target))).await;
    statuses.into_iter().flatten().map(|status| status.raft_index).max().unwrap_or_default()
}

/// Returns the revision at which the restored cluster starts.
pub(super) fn start_revision(restoring: &Restoring) -> i64 {
    let contents = restoring.snapshot.as_ref().and_then(|snapshot| snapshot.contents.as_ref());
    let held = contents.map_or(0, |contents| contents.revision);
    restoring.above.max(held).saturating_add_unsigned(DEFAULT_REVISION_BUMP)
}

/// Starts the restore again, because the restored data is bad. The result is another cluster, whose revisions start
/// above those of this attempt.
async fn begin_again(world: &World, subject: &Subject<'_>, begun: &Restoring) -> Result<()> {
    let times = begun.again.as_ref().map_or(0, |again| again.times).saturating_add(1);
    tracing::warn!(instance = %subject.instance.value.id, times, "the restored data is invalid or lost; restoring it again");
    // Keep the token's prefix, so that the data of earlier attempts can be told from the data that is being replaced.
    let first = begun.token.split('.').next().unwrap_or_default();
    let again = Restoring {
        token: format!("{first}.{times}"),
        above: start_revision(begun),
        cluster_id: None,
        preparation: Preparation::default(),
        again: Some(Replaced { times, last: world.clock.now() }),
        ..begun.clone()
    };
    let status = Status { restore: RestoreState::UnderWay(again), ..subject.status.value.clone() };
    write_status(world, subject, &status).await
}

/// Records the restore, and holds its snapshot until the restore ends. Refuses it if the snapshot was already deleted.
pub(super) async fn begin(world: &World, subject: &Subject<'_>) -> Result<()> {
    let restore = requested_restore(subject)?;
    if let Some(begun) = subject.status.value.started_restore_record(restore) {
        return begin_again(world, subject, begun).await;
    }
    clean_up_replaced_restore(world, subject).await?;
    let is_there = |known: &Snapshot| known.state == SnapshotState::Done && !known.deleting;
    let known = current_snapshot_record(world, restore).await?;
    // A copy of a serving instance may have requested its snapshot.
    match known.as_ref().map(|known| &known.value).filter(|known| !known.deleting && restore.moment.is_none()) {
        Some(known) if known.is_unfinished() => return Err(Error::NotYetTaken { name: known.name.clone() }),
        Some(known) if known.state == SnapshotState::Failed => {
            let reason = format!("the snapshot {} of {} failed: {}", known.name, known.instance, known.message);
            return refuse(world, subject, restore, &BackupError { reason, cause: Cause::Refused }).await;
        }
        _ => {}
    }
    let known = known.filter(|known| is_there(&known.value));
    // A point-in-time restore has no snapshot yet. The next step builds it.
    if known.is_none() && restore.moment.is_none() {
        let reason = format!("the snapshot {} of {} was deleted", restore.snapshot, restore.source);
        return refuse(world, subject, restore, &BackupError { reason, cause: Cause::Missing }).await;
    }
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    let restoring = Restoring {
        id: restore.id.clone(),
        snapshot: known.as_ref().map(|known| Box::new(known.value.clone())),
        above: revision_to_exceed(world, subject, &restore.source).await?,
        raft_index: Restoring::first_raft_index(world.clock.now(), highest_raft_index(world, subject).await),
        // A new token, so that members of the old and the new cluster never accept each other as peers.
        token: format!("{id}-{}", world.entropy.lowercase_alphanumeric(12)),
        committed: false,
        preparation: Preparation { has_served: !subject.targets().is_empty(), ..Preparation::default() },
        cluster_id: None,
        again: None,
        is_recovery: restore.recovery.is_some(),
        replaced: Box::new(ReplacedData { cluster_id: status.cluster_id, ..ReplacedData::default() }),
    };
    status.restore =
        RestoreState::UnderWay(superseding::continue_earlier_attempt(subject, restoring, world.clock.now()));
    write_status_and_hold_snapshot(world, subject, &status, known).await
}

/// Records the snapshot that was built for the restore, and keeps it from being removed.
pub(super) async fn record_rebuilt_snapshot(
    world: &World,
    subject: &Subject<'_>,
    status: &Status,
    built: &Snapshot,
) -> Result<()> {
    // A scan of the storage may have registered it already.
    let known = current_snapshot_record(world, requested_restore(subject)?).await?;
    write_status_and_hold_snapshot(
        world,
        subject,
        status,
        known.or_else(|| Some(Record { value: built.clone(), revision: 0 })),
    )
    .await
}

async fn write_status_and_hold_snapshot(
    world: &World,
    subject: &Subject<'_>,
    status: &Status,
    held: Option<Record<Snapshot>>,
) -> Result<()> {
    let (id, restore) = (&subject.instance.value.id, requested_restore(subject)?);
    let mut txn = Txn::new().replace_status(id, status, subject.status.revision);
    if let Some(Record { value: mut snapshot, revision }) = held {
        snapshot.hold_for(&restore.id, world.clock.now());
        txn = txn.replace_snapshot(&snapshot, revision);
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}

/// Fails a restore that has changed nothing yet, because its snapshot is damaged or gone. A damaged snapshot is marked
/// as such. An instance that has no data to continue with is halted.
pub(super) async fn refuse(world: &World, subject: &Subject<'_>, restore: &Restore, error: &BackupError) -> Result<()> {
    let id = &subject.instance.value.id;
    let now = world.clock.now();
    let halt = superseding::halt_after_refusal(subject, error);
    let refused = || Reason::from(Fact::RestoreRefused { error: error.to_string() });
    let refusal = halt.as_ref().map_or_else(refused, |halt| halt.reason.clone());
    tracing::error!(instance = %id, snapshot = restore.snapshot, %error, "refused a restore");
    let txn = prepare_failure_txn(world, subject, restore, halt, &refusal).await?;
    let txn = release_snapshot_hold(world, restore, txn, |snapshot| {
        if error.cause == Cause::Damaged {
            snapshot.restore_test =
                Some(RestoreTestReport { at: now, passed: false, message: error.to_string(), millis: 0 });
        } else if error.cause != Cause::Refused && snapshot.is_stored() && snapshot.trouble.is_none() {
            // Wakes the backup controller, whose restore test finds out whether the snapshot is missing or unreadable.
            snapshot.test_wanted = true;
        }
    });
    let txn = txn.await?;
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}

/// Fails an import whose file etcd cannot use, and deletes the instance with its snapshot.
///
/// After a recovery of the store, such a record may belong to an instance that has served since. An instance that shows any
/// sign of that is only halted.
pub(super) async fn discard_import(world: &World, subject: &Subject<'_>, error: String) -> Result<()> {
    let (restore, mut instance) = (requested_restore(subject)?, subject.instance.value.clone());
    let (begun, members) = (restore_in_progress(subject)?, &subject.observed.members);
    let is_untouched = instance.generation == 1
        && !instance.spec.meta.deletion_protection
        && world.clock.now().duration_since(instance.created_at) < jiff::SignedDuration::from_hours(1)
        && members
            .iter()
            .all(|member| member.data.is_absent() || begun.created_data_marked(member.restored.as_deref()));
    if !is_untouched || records::snapshots(world.store.as_ref(), &instance.id).await?.len() > 1 {
        return refuse(world, subject, restore, &BackupError { reason: error, cause: Cause::Refused }).await;
    }
    tracing::error!(instance = %instance.id, error, "an imported file cannot be restored; deleting its instance");
    (instance.spec.requests.deleting, instance.spec.meta.delete_backups) = (true, true);
    instance.generation += 1;
    let txn = prepare_failure_txn(world, subject, restore, None, &Fact::ImportDiscarded { error }.into()).await?;
    let txn = release_snapshot_hold(world, restore, txn.then(records::put_instance(&instance)), |_| {}).await?;
    require_committed(world.store.txn(txn).await?.succeeded, "the instance")
}

/// Fails a restore that cannot take its safety backup, and keeps the instance's data. Also fails an import that crashes etcd.
pub(super) async fn fail(world: &World, subject: &Subject<'_>, reason: &Reason) -> Result<()> {
    if is_first_import(&subject.instance.value, &subject.status.value) {
        return discard_import(world, subject, reason.to_string()).await;
    }
    let restore = requested_restore(subject)?;
    let is_archive_recovery = restore.recovery.is_some() && restore.moment.is_some();
    let way_out =
        is_archive_recovery.then(|| Fact::RecoverWithoutArchive { id: subject.instance.value.id.to_string() });
    let txn = prepare_failure_txn(world, subject, restore, None, &reason.clone().and(way_out)).await?;
    let txn = release_snapshot_hold(world, restore, txn, |_| {}).await?;
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}

/// Removes the restore's files, and returns the transaction that records its refusal and fails its task.
async fn prepare_failure_txn(
    world: &World,
    subject: &Subject<'_>,
    restore: &Restore,
    halt: Option<Halt>,
    refusal: &Reason,
) -> Result<Txn> {
    let (id, now) = (&subject.instance.value.id, world.clock.now());
    staging::remove_files(world, subject, &restore.id).await;
    let mut status = subject.status.value.clone();
    let mut txn = subject.txn_if_unchanged();
    if halt.is_none() {
        replaced::reinstate_safety_backup(world, subject).await?;
        status.restore = RestoreState::Refused(restore.id.clone());
        txn = txn.delete(kept_users::key(id));
    }
    status.halt = halt;
    // If another restore was accepted meanwhile, the open task belongs to that restore, and this transaction must fail.
    txn = txn.then(records::put_status(id, &status));
    for Record { value: mut task, revision } in open_tasks(world.store.as_ref(), id).await? {
        if task.kind == TaskKind::RestoreRemoteSnapshot {
            task.fail(refusal.clone(), now);
            txn = txn.replace_task(&task, revision);
        }
    }
    Ok(txn)
}

/// Records the restored cluster's ID and token. From here on, members are checked against that cluster.
pub(super) async fn record_restored_cluster(world: &World, subject: &Subject<'_>, cluster_id: u64) -> Result<()> {
    let mut status = subject.status.value.clone();
    let restoring = required(status.restore.in_progress_mut(), "the restore's record")?;
    restoring.cluster_id = Some(cluster_id);
    let token = restoring.token.clone();
    cetcd_rules::plan::reverted::record_replaced_cluster(&mut status, cluster_id);
    (status.cluster_id, status.cluster_token, status.may_have_formed) = (Some(cluster_id), token, false);
    crate::backups::ancestry::start_branch_if_forked(
        world,
        &subject.instance.value.id,
        &subject.status.value,
        &mut status,
    )
    .await?;
    write_status(world, subject, &status).await
}

/// Whether [`verify_restored_cluster`] will compare a member that starts now. etcd's initial corruption check would
/// compute the same hashes several times more while clients wait.
pub(super) fn will_compare_members(subject: &Subject<'_>) -> bool {
    restore_in_progress(subject).is_ok_and(|begun| begun.committed)
}

/// Hashes the `serving` members, and the restored ones that were still starting at the last observation. A late member that
/// does not respond is stopped, so that its next start has etcd's initial corruption check instead.
async fn hash_members(world: &World, subject: &Subject<'_>, serving: &[u32], revision: i64) -> Result<Vec<KvHash>> {
    let begun = restore_in_progress(subject)?;
    let late = subject.observed.members.iter().filter(|member| {
        !serving.contains(&member.ordinal)
            && member.process == Process::Running
            && begun.created_data_marked(member.restored.as_deref())
    });
    let late: Vec<u32> = late.map(|member| member.ordinal).collect();
    let hash =
        |ordinal: u32| async move { Ok::<_, Error>(world.admin.hash_kv(&subject.target(ordinal)?, revision).await?) };
    // Hashing takes a second for each GB while clients wait. So members hash in parallel, and a single member does not hash.
    let compared = if serving.len() > 1 { serving } else { &[] };
    let is_done = AtomicBool::new(false);
    let hashes = try_join_all(compared.iter().copied().map(hash)).inspect(|_| is_done.store(true, Relaxed));
    let attempts = late.iter().copied().map(|ordinal| hash(ordinal).map(|attempt| (attempt, is_done.load(Relaxed))));
    let (hashes, attempts) = join(hashes, join_all(attempts)).await;
    let mut hashes = hashes?;
    for (ordinal, (attempt, was_last)) in late.into_iter().zip(attempts) {
        // A member that failed early may have become ready while the others hashed.
        match if attempt.is_ok() || was_last { attempt } else { hash(ordinal).await } {
            Ok(hash) => hashes.push(hash),
            Err(_) => world.members.stop(&subject.instance.value.id, ordinal, Stop::AtOnce).await?,
        }
    }
    Ok(hashes)
}

/// Verifies the majority that serves. Each member must have at least the snapshot's revision, and all must have the same
/// keys. Their revision must be above any that clients have seen, or a watch would miss later events.
///
/// Then settles the users and the authentication, and finishes the restore.
pub(super) async fn verify_restored_cluster(world: &World, subject: &Subject<'_>) -> Result<()> {
    let restore = requested_restore(subject)?;
    let (above, snapshot) = (restore_in_progress(subject)?.above, snapshot_being_restored(world, subject).await?);
    let contents = required(snapshot.contents.as_ref(), "the summary of the snapshot's contents")?;
    let unfit = |reason: String| Error::RestoredOtherwise { snapshot: restore.snapshot.clone(), reason };
    let serving = members_serving_restored_data(&subject.status.value, subject.observed, restore_in_progress(subject)?);
    let targets: Vec<_> = serving.iter().map(|ordinal| subject.target(*ordinal)).collect::<Result<_>>()?;
    let mut lowest = i64::MAX;
    for (ordinal, target) in serving.iter().zip(&targets) {
        let (revision, wanted) = (world.admin.status(target).await?.revision, contents.revision);
        if revision < wanted {
            return Err(unfit(format!("member {ordinal} is at revision {revision}, expected {wanted}")));
        }
        lowest = lowest.min(revision);
    }
    let hashes = hash_members(world, subject, &serving, lowest).await?;
    let hashes: Vec<_> = hashes.iter().map(|hash| (hash.compact_revision, hash.hash)).collect();
    let may_begin = next_rebuild_time(restore_in_progress(subject)?) <= world.clock.now();
    if may_begin && hashes.windows(2).any(|pair| pair[0].0 == pair[1].0 && pair[0].1 != pair[1].1) {
        return begin_again(world, subject, restore_in_progress(subject)?).await;
    }
    // Hashes cannot be compared if one member has compacted further than another. The next attempt finds them equal.
    if hashes.windows(2).any(|pair| pair[0] != pair[1]) {
        return Err(unfit(format!("the members have different keys at revision {lowest}: {hashes:?}")));
    }
    let version = subject.status.value.version(&subject.instance.value.spec);
    let is_bumped = world.software.supports_revision_bump(version).await?;
    if lowest <= above && is_bumped {
        return Err(unfit(format!(
            "the restored cluster starts at revision {lowest}, but clients have already seen revision {above}"
        )));
    }
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    status.restore = RestoreState::None;
    let left_behind = members_without_restored_data(&status, subject.observed, restore_in_progress(subject)?);
    status.restored = Some(Restored {
        id: restore.id.clone(),
        at: world.clock.now(),
        left_behind,
        is_recovery: restore_in_progress(subject)?.is_recovery,
    });
    status.revision = status.revision.max(lowest);
    let is_in_place = restore_in_progress(subject)?.replaced.cluster_id.is_some();
    let watch_notes: Reason = if is_in_place && !is_bumped {
        [Fact::WatchesMustRestart, Fact::BumpUnsupported { version: version.clone() }].into_iter().collect()
    } else {
        Reason::default()
    };
    if is_in_place {
        let finished = PastRestore {
            at: world.clock.now(),
            snapshot: restore.snapshot.clone(),
            moment: restore.moment.as_ref().map(|moment| moment.time),
            other_instance: (restore.source != *id).then(|| restore.source.clone()),
            data_branch: snapshot.branch().cloned(),
            data_revision: contents.revision.unsigned_abs(),
            branch: status.branch().unwrap_or_default(),
            start_revision: lowest.unsigned_abs(),
        };
        finished.record(&mut status.past_restores);
    }
    let (access_notes, txn) =
        Box::pin(restored_access::settle(world, subject, &snapshot, &serving, &mut status)).await?;
    status.restore_notes = access_notes.and(replaced::late_writes_note(restore_in_progress(subject)?)).and(watch_notes);
    let txn = txn.replace_status(id, &status, subject.status.revision).delete(kept_users::key(id));
    let txn = release_snapshot_hold(world, restore, txn, |snapshot| {
        if restore.source == *id {
            snapshot.raised_to = snapshot.raised_to.max(lowest);
        }
    });
    let (store, instance) = (world.store.as_ref(), &subject.instance.value);
    let txn =
        crate::backups::ancestry::add_restore_decision(store, instance, &subject.status.value, &snapshot, txn.await?)
            .await?;
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}
