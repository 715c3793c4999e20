//! Takes snapshots before changes, and frees space by compaction and defragmentation.

use std::sync::Arc;

use cetcd_backup_storage::{BackupError, Cause};
use cetcd_cluster::{AlarmKind, upgrade_needs_raft_snapshot};
use cetcd_core::{
    desired::operation::{Operation, OperationKind},
    effects::action::Action,
    recorded::{
        backup::{Origin, Snapshot, bucket_for_requests},
        status::{Defragmenting, Relief, UpgradeSnapshot, UpgradeState},
    },
    report::reason::{Fact, Reason},
};
use cetcd_rules::cluster::divergence::first_log_compaction_index;
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use super::{Subject, job::Output, required, write_status};
use crate::{
    Error, Result, World,
    backups::{ObservedCluster, take_now},
};

/// Takes the snapshot before an upgrade. An interrupted attempt is found by its name and continued.
///
/// If the new version could not start from the members' present log, they are also made to take a new Raft snapshot.
pub(super) async fn take_upgrade_snapshot(world: &World, subject: &Subject<'_>) -> Result<Output> {
    let (instance, version) = (&subject.instance.value, subject.instance.value.spec.cluster.version.clone());
    let snapshot = snapshot_for_change(world, subject, Origin::BeforeUpgrade { version: version.clone() }).await?;
    let members = &subject.status.value.members;
    if members.iter().any(|record| upgrade_needs_raft_snapshot(&record.run.version, &version)) {
        let snapshot_count = members.iter().map(|record| record.run.tuning.snapshot_count()).max().unwrap_or_default();
        // The planner chooses this action only while every member serves.
        world.admin.force_raft_snapshot(&subject.targets(), snapshot_count).await?;
    }
    let newest = members.iter().map(|record| &record.run.version).max();
    Ok(Output::UpgradeSnapshot(UpgradeSnapshot {
        taken_with: newest.filter(|_| instance.spec.requests.is_downgrade()).cloned(),
        version,
        upgrade: instance.spec.requests.upgrades,
        name: snapshot.name.clone(),
        bytes: snapshot.contents.as_ref().map_or(0, |contents| contents.bytes),
        taken_at: snapshot.taken_at(),
    }))
}

/// Appends log entries until the members take their first Raft snapshot.
pub(super) async fn pad_raft_log(world: &World, subject: &Subject<'_>) -> Result<Output> {
    let targets = subject.targets();
    let index = world.admin.status(required(targets.first(), "a serving member")?).await?.raft_index;
    world
        .admin
        .force_raft_snapshot(&targets, first_log_compaction_index(&subject.status.value).saturating_sub(index))
        .await?;
    Ok(Output::Nothing)
}

pub(super) async fn record_upgrade_snapshot(
    world: &World,
    subject: &Subject<'_>,
    snapshot: &UpgradeSnapshot,
) -> Result<()> {
    let mut status = subject.status.value.clone();
    status.upgrade = UpgradeState::Secured(snapshot.clone());
    write_status(world, subject, &status).await
}

/// Returns the snapshot that precedes the current change, taking it if needed, after verifying it in storage.
pub(super) async fn snapshot_for_change(world: &World, subject: &Subject<'_>, origin: Origin) -> Result<Snapshot> {
    let snapshot = find_or_take_snapshot(world, subject, origin).await?;
    world.backups.read_back(&snapshot).await?;
    Ok(snapshot)
}

async fn find_or_take_snapshot(world: &World, subject: &Subject<'_>, origin: Origin) -> Result<Snapshot> {
    let instance = &subject.instance.value;
    let name = Snapshot::name_before_change(instance, &subject.status.value);
    let key = records::snapshot_key(&instance.id, &name);
    let present: Option<Record<Snapshot>> = records::get(world.store.as_ref(), &key).await?;
    let bucket = || async {
        if instance.spec.cluster.backup.cos_bucket_name.is_none() {
            return Ok::<_, Error>(None);
        }
        let policies = records::policies(world.store.as_ref(), &instance.id).await?;
        Ok(bucket_for_requests(instance, &policies.into_iter().map(|record| record.value).collect::<Vec<_>>()))
    };
    let record = match present {
        Some(record) if record.value.origin == origin && record.value.is_good() => return Ok(record.value),
        // The name can be reused only after the snapshot is gone.
        Some(record) if record.value.deleting => return Err(snapshot_deleting_error(&name)),
        // An earlier attempt of the same change was abandoned. Retry it, because the change waits for this snapshot.
        Some(record) if record.value.contents.is_none() => {
            Record { value: Snapshot { bucket: bucket().await?, ..record.value }, ..record }
        }
        // The snapshot is damaged. Remove it first, so that storage that damages every upload does not fill up.
        Some(Record { value, revision }) if value.origin == origin && value.is_stored() && !value.is_missing() => {
            let txn = Txn::new().replace_snapshot(&Snapshot { deleting: true, ..value }, revision);
            world.store.txn(txn).await?;
            let reason = format!("the snapshot {name} is damaged in backup storage, and will be taken again");
            return Err(BackupError { reason, cause: Cause::Passing }.into());
        }
        Some(record) if !record.value.is_missing() => record,
        // A missing snapshot is replaced under a new object name, so that its objects are never overwritten.
        replaced => {
            let object = Snapshot::generate_object_id(world.entropy.as_ref());
            let wanted = Snapshot::new_pending(instance, name, origin, world.clock.now(), object);
            let revision = replaced.map_or(0, |record| record.revision);
            Record { value: Snapshot { bucket: bucket().await?, ..wanted }, revision }
        }
    };
    take(world, subject, record).await
}

/// Records and takes a new snapshot, and verifies it in storage.
pub(super) async fn take_and_read_back(world: &World, subject: &Subject<'_>, snapshot: Snapshot) -> Result<()> {
    let taken = take(world, subject, Record { value: snapshot, revision: 0 }).await?;
    Ok(world.backups.read_back(&taken).await?)
}

async fn take(world: &World, subject: &Subject<'_>, record: Record<Snapshot>) -> Result<Snapshot> {
    let cluster = ObservedCluster {
        instance: subject.instance,
        status: &subject.status.value,
        observed: subject.observed,
        certificates: subject.certificates.map(Arc::as_ref),
    };
    let taken = take_now(world, &cluster, record).await?.value;
    if taken.deleting { Err(snapshot_deleting_error(&taken.name)) } else { Ok(taken) }
}

fn snapshot_deleting_error(name: &str) -> Error {
    Error::Conflict { what: format!("the snapshot {name}") }
}

/// Compacts to the current revision.
pub(super) async fn compact(world: &World, subject: &Subject<'_>) -> Result<Output> {
    let targets = subject.targets();
    let revision = world.admin.status(required(targets.first(), "a serving member")?).await?.revision;
    world.admin.compact(&targets, revision).await?;
    Ok(Output::Compacted { revision })
}

/// Records a compaction. Members that are out of space are defragmented after it.
pub(super) async fn record_compaction(world: &World, subject: &Subject<'_>, revision: i64) -> Result<()> {
    let mut status = subject.status.value.clone();
    let failures = status.relief.map_or(0, |relief| relief.failures);
    status.relief = Some(Relief { revision, failures, ..empty_relief_record(world) });
    write_status(world, subject, &status).await
}

fn empty_relief_record(world: &World) -> Relief {
    Relief { revision: 0, at: world.clock.now(), defragmented: Vec::new(), longest: 0, failures: 0 }
}

/// Records a failed compaction or defragmentation. Under NOSPACE, the next attempt waits for a backoff. A requested
/// defragmentation that filled the disk is not repeated.
pub(super) async fn record_failure(world: &World, subject: &Subject<'_>, action: &Action, error: &Error) -> Result<()> {
    let mut status = subject.status.value.clone();
    if !subject.observed.out_of_space.is_empty() {
        let relief = status.relief.get_or_insert_with(|| empty_relief_record(world));
        (relief.at, relief.failures) = (world.clock.now(), relief.failures.saturating_add(1));
    }
    if let Action::Defragment { ordinal } = *action
        && let Some(operation) = Operation::in_progress(&subject.instance.value, &status)
        && operation.kind == OperationKind::DefragmentMembers
        && is_disk_full(error)
    {
        status.operation = Some(operation.failed_progress(&status, Fact::DiskFilledUp { ordinal }.into()));
    }
    if status == subject.status.value { Ok(()) } else { write_status(world, subject, &status).await }
}

/// etcd passes on the operating system's error as text.
fn is_disk_full(error: &Error) -> bool {
    let text = error.to_string();
    text.contains("no space left on device") || text.contains("disk quota exceeded")
}

pub(super) async fn fail_operation(world: &World, subject: &Subject<'_>, reason: &Reason) -> Result<()> {
    let mut status = subject.status.value.clone();
    let operation = required(Operation::in_progress(&subject.instance.value, &status), "the requested operation")?;
    status.operation = Some(operation.failed_progress(&status, reason.clone()));
    write_status(world, subject, &status).await
}

/// Disarms every alarm of a kind.
pub(super) async fn disarm_alarms(world: &World, subject: &Subject<'_>, kind: AlarmKind) -> Result<()> {
    let targets = subject.targets();
    for alarm in world.admin.alarms(&targets).await? {
        if alarm.kind == kind {
            world.admin.disarm(&targets, &alarm).await?;
        }
    }
    Ok(())
}

/// Records that a member is about to stop responding because it is defragmented.
pub(super) async fn begin_defragmentation(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let (mut status, now) = (subject.status.value.clone(), world.clock.now());
    status.defragmenting = Some(Defragmenting { ordinal, since: now });
    if status.relief.is_none() {
        status.defragmented_at = Some(now);
    }
    write_status(world, subject, &status).await
}

pub(super) async fn defragment(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<Output> {
    let began = world.clock.now();
    world.admin.defragment(&subject.target(ordinal)?).await?;
    // Before 3.5.37, 3.6.18 and 3.7.5, etcd does not sync the rename, so a power failure could bring back the old file.
    let id = &subject.instance.value.id;
    if let Err(error) = world.members.remove_defrag_leftovers(id, ordinal).await {
        tracing::warn!(member = id.member_name(ordinal), %error, "cannot sync the directory after a defragmentation");
    }
    let seconds = u32::try_from(world.clock.now().duration_since(began).as_secs()).unwrap_or_default();
    Ok(Output::Defragmented { ordinal, seconds })
}

/// Records a finished defragmentation. Under NOSPACE, a member that is still full is then left alone. Otherwise the settling
/// time before the next member begins.
pub(super) async fn record_defragmentation(
    world: &World,
    subject: &Subject<'_>,
    ordinal: u32,
    seconds: u32,
) -> Result<()> {
    let (mut status, now) = (subject.status.value.clone(), world.clock.now());
    status.defragmenting = None;
    if let Some(relief) = &mut status.relief {
        relief.defragmented.push(ordinal);
        (relief.at, relief.longest, relief.failures) = (now, relief.longest.max(seconds), 0);
    } else {
        status.defragmented_at = Some(now);
    }
    write_status(world, subject, &status).await
}
