//! Saves the data of an instance that is being deleted. See `docs/design/backups.md#final-snapshots`.

use cetcd_backup_storage::{BackupError, Cause};
use cetcd_core::{
    Status,
    desired::{deletion::Deletion, task::TaskKind},
    observed::Process,
    recorded::{
        backup::{Origin, Snapshot},
        deletion::{DataEnd, DeletionProgress, FailedAttempts, LastCopy},
    },
    report::reason::{Fact, Reason},
};
use cetcd_rules::{
    cluster::quarantine::name_prefix,
    plan::deletion::{choose_last_copy, is_half_restored},
};
use cetcd_store::{
    Txn,
    records::{self, Record},
};
use futures::future::{join_all, try_join_all};

use super::{Subject, hibernation, maintenance::snapshot_for_change, required, salvage, write_status};
use crate::{Error, Result, World, backups::source::cluster_revision, error::require_committed, world::reading};

/// If the revision still moves after this many snapshots, the members are stopped for the last one.
const MAX_SNAPSHOTS_WHILE_RUNNING: usize = 2;

/// The result of one run of the job.
pub(crate) enum Saved {
    /// A snapshot of this revision is stored and verified. Later writes may exist.
    Snapshot(i64),
    /// A verified snapshot has every write.
    Everything {
        revision: i64,
        /// That snapshot, if it has no record yet.
        unrecorded: Option<Box<Snapshot>>,
    },
}

pub(super) fn request<'a>(subject: &Subject<'a>) -> Result<&'a Deletion> {
    required(subject.instance.value.spec.requests.deletion.as_deref(), "the request to delete the instance")
}

fn progress(subject: &Subject<'_>) -> Result<DeletionProgress> {
    Ok(request(subject)?.progress(&subject.status.value))
}

fn status_with(subject: &Subject<'_>, progress: DeletionProgress) -> Status {
    Status { deletion: Some(Box::new(progress)), ..subject.status.value.clone() }
}

fn passing_error(reason: &str) -> Error {
    BackupError { reason: reason.to_owned(), cause: Cause::Passing }.into()
}

/// The revision that a cluster with the data of `snapshot` reports. Without any key, that is 1.
fn revision_of(snapshot: &Snapshot) -> Result<i64> {
    Ok(required(snapshot.contents.as_ref(), "the summary of the snapshot's contents")?.revision.max(1))
}

/// Takes the next snapshot, or finds that the last one has every write.
pub(super) async fn save(world: &World, subject: &Subject<'_>) -> Result<Saved> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    if status.is_dormant() {
        return verify_hibernation_backup(world, subject).await;
    }

    let saved = progress(subject)?.saved;
    match (saved.last(), &request(subject)?.final_snapshot) {
        (None, Some(name)) => return Ok(Saved::Snapshot(revision_of(&good_snapshot(world, subject, name).await?)?)),
        (Some(&revision), _) if !subject.observed.endpoint.routed => {
            let current = cluster_revision(world, instance, status).await;
            if current.ok_or_else(|| passing_error("no member is serving"))?.max(1) == revision {
                return Ok(Saved::Everything { revision, unrecorded: None });
            }
        }
        _ => {}
    }

    if saved.len() >= MAX_SNAPSHOTS_WHILE_RUNNING && !subject.observed.endpoint.routed {
        return save_stopped_member(world, subject).await;
    }
    let snapshot = snapshot_for_change(world, subject, Origin::BeforeDeletion).await?;
    if instance.spec.meta.archive_days.is_some() {
        super::archive::note_key_drop(world, instance, subject.targets().first(), &snapshot).await?;
    }
    Ok(Saved::Snapshot(revision_of(&snapshot)?))
}

async fn good_snapshot(world: &World, subject: &Subject<'_>, name: &str) -> Result<Snapshot> {
    let key = records::snapshot_key(&subject.instance.value.id, name);
    let found: Option<Record<Snapshot>> = records::get(world.store.as_ref(), &key).await?;
    required(found.map(|record| record.value).filter(Snapshot::is_good), &format!("the snapshot {name}"))
}

async fn verify_hibernation_backup(world: &World, subject: &Subject<'_>) -> Result<Saved> {
    let status = &subject.status.value;
    let name = required(status.final_backup.as_deref(), "the final backup")?;
    let snapshot = good_snapshot(world, subject, name).await?;
    let revision = revision_of(&snapshot)?;
    if status.final_revision.is_none_or(|last| revision < last) {
        return Err(passing_error("the backup of the hibernation may lack the last writes"));
    }

    world.backups.read_back(&snapshot).await?;
    Ok(Saved::Everything { revision, unrecorded: None })
}

/// Ends the writes of clients that bypass the endpoint, or whose connections it cannot close. A member that stops
/// gracefully has every write that it acknowledged in its database.
async fn save_stopped_member(world: &World, subject: &Subject<'_>) -> Result<Saved> {
    let id = &subject.instance.value.id;
    let running = subject.observed.members.iter().filter(|member| member.process == Process::Running);
    let ordinals: Vec<u32> = running.map(|member| member.ordinal).collect();
    hibernation::stop_members(world, subject, &ordinals).await?;

    let disks = try_join_all(ordinals.iter().map(|ordinal| world.members.examine_data_dir(id, *ordinal))).await?;
    let own = ordinals.iter().zip(disks).filter(|(_, data)| Some(data.cluster_id) == subject.status.value.cluster_id);
    let (ordinal, _) = required(own.max_by_key(|(_, data)| data.revision), "a stopped member")?;

    let name = request(subject)?.snapshot_name(&subject.status.value);
    let snapshot = salvage::store_database(world, subject, *ordinal, name, Origin::BeforeDeletion).await?;
    world.backups.read_back(&snapshot).await?;
    Ok(Saved::Everything { revision: revision_of(&snapshot)?, unrecorded: Some(snapshot) })
}

/// Records the job's result. Once every write is saved, that commits the deletion.
pub(super) async fn record_saved(world: &World, subject: &Subject<'_>, saved: &Saved) -> Result<()> {
    let mut progress = DeletionProgress { failed: None, ..progress(subject)? };
    match saved {
        Saved::Snapshot(revision) => {
            progress.saved.push(*revision);
            write_status(world, subject, &status_with(subject, progress)).await
        }
        Saved::Everything { revision, unrecorded } => {
            progress.saved.push(*revision);
            let mut txn = commit_txn(subject, Some(progress));
            if let Some(snapshot) = unrecorded {
                txn = txn.then(records::put_snapshot(snapshot));
            }
            require_committed(world.store.txn(txn).await?.succeeded, "the instance")
        }
    }
}

pub(super) async fn record_failure(world: &World, subject: &Subject<'_>, error: &Error) -> Result<()> {
    let mut progress = progress(subject)?;
    let times = progress.failed.as_ref().map_or(0, |failed| failed.times).saturating_add(1);
    progress.failed = Some(FailedAttempts { times, at: world.clock.now(), error: error.to_string() });
    write_status(world, subject, &status_with(subject, progress)).await
}

/// Commits a deletion that has nothing to keep, or that could not save the data for the reason `unsaved`.
pub(super) async fn commit(world: &World, subject: &Subject<'_>, unsaved: Option<&Reason>) -> Result<()> {
    let progress = progress(subject)?;
    let txn = commit_txn(subject, unsaved.map(|reason| DeletionProgress { unsaved: reason.clone(), ..progress }));
    require_committed(world.store.txn(txn).await?.succeeded, "the instance")
}

/// Sets `deleting`. Without `progress`, the deletion keeps nothing.
fn commit_txn(subject: &Subject<'_>, progress: Option<DeletionProgress>) -> Txn {
    let mut instance = subject.instance.value.clone();
    let mut txn = subject.txn_if_unchanged();
    instance.spec.requests.deleting = true;
    match progress {
        Some(progress) => txn = txn.then(records::put_status(&instance.id, &status_with(subject, progress))),
        None => instance.spec.requests.deletion = None,
    }
    txn.then(records::put_instance(&instance))
}

/// Drops the request and fails its task. The ordinary rules then open the endpoint again.
pub(super) async fn withdraw(world: &World, subject: &Subject<'_>, reason: &Reason) -> Result<()> {
    let mut instance = subject.instance.value.clone();
    instance.spec.requests.deletion = None;
    instance.generation += 1;
    // The deletion has cancelled the task of this restore.
    let status = &subject.status.value;
    if status.pending_restore(&instance).is_some() && !status.restore.is_replacing_data() {
        instance.spec.requests.restore = None;
    }

    let mut txn = subject.txn_if_unchanged().then(records::put_instance(&instance));
    for Record { value: mut task, revision } in reading::open_tasks(world.store.as_ref(), &instance.id).await? {
        if task.kind == TaskKind::DeleteInstance {
            task.fail(reason.clone().and(Fact::DeletionWithdrawn), world.clock.now());
            txn = txn.replace_task(&task, revision);
        }
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the instance")
}

/// Chooses the member whose data is kept, or quarantines the chosen one. The choice is stored in between, because it
/// cannot be made again once the data has moved.
pub(super) async fn keep_last_copy(world: &World, subject: &Subject<'_>) -> Result<()> {
    let instance = &subject.instance.value;
    let mut progress = progress(subject)?;
    if let LastCopy::Chosen(ordinals) = progress.last_copy {
        let label = progress.label.clone().unwrap_or_else(|| name_prefix(world.clock.now()));
        for ordinal in &ordinals {
            match world.objects.as_ref().filter(|_| instance.spec.hosting.kubernetes().is_some()) {
                Some(objects) => objects.quarantine_volume(*ordinal, &label).await?,
                None => world.members.quarantine(&instance.id, *ordinal, &label).await?,
            }
        }
        progress.last_copy = LastCopy::Kept(ordinals);
        progress.label = Some(label);
        return write_status(world, subject, &status_with(subject, progress)).await;
    }

    let status = &subject.status.value;
    let unfinished = status.restore.in_progress().filter(|begun| !begun.is_reversible());
    let cluster_id = unfinished.and_then(|begun| begun.replaced.cluster_id).or(status.cluster_id);
    let members = subject.observed.members.iter();
    let with_data = members.filter(|member| !member.data.is_absent() && !is_half_restored(status, member));
    let examine = |ordinal| async move { (ordinal, world.members.examine_data_dir(&instance.id, ordinal).await.ok()) };
    let disks = join_all(with_data.map(|member| member.ordinal).map(examine)).await;
    progress.last_copy = choose_last_copy(&progress, cluster_id, &disks);
    if let LastCopy::Chosen(ordinals) = &progress.last_copy
        && let Some(&ordinal) = ordinals.first()
    {
        let data = world.members.read_stored_data(&instance.id, ordinal).await.ok();
        progress.end = data.as_ref().map(DataEnd::from);
        progress.label = Some(name_prefix(world.clock.now()));
    }
    write_status(world, subject, &status_with(subject, progress)).await
}
