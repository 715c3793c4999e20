//! Snapshots before upgrades, and making space.

use std::sync::Arc;

use cetcd_cluster::{AlarmKind, must_age};
use cetcd_core::{
    backup::{Origin, Snapshot, bucket_for_requests},
    status::{Relief, UpgradeSnapshot, UpgradeState},
};
use cetcd_store::records::{self, Record};

use super::{Subject, required, write_status};
use crate::{
    Error, Result, World,
    backups::{Cluster, take_now},
};

/// Takes a snapshot to where all backups go, and records that it is there. A try that was cut off is found by its name
/// and goes on. Members that could not start as the new version with the log that they have are made to forget it.
pub(super) async fn take_upgrade_snapshot(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (instance, version) = (&subject.instance.value, subject.instance.value.spec.cluster.version.clone());
    let snapshot = snapshot_for_change(world, subject, Origin::BeforeUpgrade { version: version.clone() }).await?;
    let members = &subject.status.value.members;
    if members.iter().any(|record| must_age(&record.run.version, &version)) {
        let snapshot_count = members.iter().map(|record| record.run.tuning.snapshot_count()).max().unwrap_or_default();
        // Every member serves when this is asked.
        world.admin.age_log(&subject.targets(), snapshot_count).await?;
    }
    let mut status = subject.status.value.clone();
    status.upgrade = UpgradeState::Secured(UpgradeSnapshot {
        version,
        upgrade: instance.spec.requests.upgrades,
        name: snapshot.name.clone(),
        bytes: snapshot.contents.as_ref().map_or(0, |contents| contents.bytes),
        taken_at: snapshot.taken_at(),
    });
    write_status(world, subject, &status).await
}

/// The snapshot that the change under way is to begin with: the one that is there, or one that is taken now.
pub(super) async fn snapshot_for_change(world: &World, subject: &Subject<'_>, origin: Origin) -> Result<Snapshot> {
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
        // Its name is free once it is gone.
        Some(record) if record.value.deleting => return Err(being_removed(&name)),
        // Abandoned by an earlier try of the same change: tried again, since the change waits for it.
        Some(record) if record.value.contents.is_none() => {
            Record { value: Snapshot { bucket: bucket().await?, ..record.value }, ..record }
        }
        Some(record) if !record.value.is_missing() => record,
        // A missing one is replaced under a new object name, so that its objects are never overwritten.
        replaced => {
            let object = Snapshot::draw_object(world.entropy.as_ref());
            let wanted = Snapshot::wanted(instance, name, origin, world.clock.now(), object);
            let revision = replaced.map_or(0, |record| record.revision);
            Record { value: Snapshot { bucket: bucket().await?, ..wanted }, revision }
        }
    };
    let cluster = Cluster {
        instance: subject.instance,
        status: &subject.status.value,
        observed: subject.observed,
        certificates: subject.certificates.map(Arc::as_ref),
    };
    let taken = take_now(world, &cluster, record).await?.value;
    if taken.deleting { Err(being_removed(&taken.name)) } else { Ok(taken) }
}

fn being_removed(name: &str) -> Error {
    Error::Conflict { what: format!("the snapshot {name}") }
}

/// Compacts to the current revision, and records that: members are defragmented after it.
pub(super) async fn compact(world: &World, subject: &Subject<'_>) -> Result<()> {
    let targets = subject.targets();
    let compacted = async {
        let revision = world.admin.status(required(targets.first(), "a serving member")?).await?.revision;
        world.admin.compact(&targets, revision).await?;
        Ok(revision)
    };
    let revision = match compacted.await {
        Ok(revision) => revision,
        Err(error) => return failed(world, subject, error).await,
    };
    let mut status = subject.status.value.clone();
    let failures = status.relief.map_or(0, |relief| relief.failures);
    status.relief = Some(Relief { revision, failures, ..no_relief(world) });
    write_status(world, subject, &status).await
}

fn no_relief(world: &World) -> Relief {
    Relief { revision: 0, at: world.clock.now(), defragmented: Vec::new(), longest: 0, failures: 0 }
}

/// Records that a try to free space failed: what else is to be done goes on before the next.
async fn failed(world: &World, subject: &Subject<'_>, error: Error) -> Result<()> {
    let mut status = subject.status.value.clone();
    let relief = status.relief.get_or_insert_with(|| no_relief(world));
    (relief.at, relief.failures) = (world.clock.now(), relief.failures.saturating_add(1));
    write_status(world, subject, &status).await?;
    Err(error)
}

/// Disarms every alarm of a kind.
pub(super) async fn disarm(world: &World, subject: &Subject<'_>, kind: AlarmKind) -> Result<()> {
    let targets = subject.targets();
    for alarm in world.admin.alarms(&targets).await? {
        if alarm.kind == kind {
            world.admin.disarm(&targets, &alarm).await?;
        }
    }
    Ok(())
}

/// Defragments a member. In the nightly window the time is recorded first: the next one waits for this one to settle. For
/// one that is out of space, it is recorded once it is done: a member that is full after it is left alone.
pub(super) async fn defragment(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let mut status = subject.status.value.clone();
    let target = subject.target(ordinal)?;
    if let Some(relief) = &mut status.relief {
        let began = world.clock.now();
        if let Err(error) = world.admin.defragment(&target).await {
            return failed(world, subject, error.into()).await;
        }
        let now = world.clock.now();
        let took = u32::try_from(now.duration_since(began).as_secs()).unwrap_or_default();
        relief.defragmented.push(ordinal);
        (relief.at, relief.longest, relief.failures) = (now, relief.longest.max(took), 0);
        return write_status(world, subject, &status).await;
    }
    status.defragmented_at = Some(world.clock.now());
    write_status(world, subject, &status).await?;
    Ok(world.admin.defragment(&target).await?)
}
