//! The WAL archive of an instance that is being hibernated, deleted or released.

use std::time::Duration;

use cetcd_archive::record;
use cetcd_core::{Instance, Status, recorded::backup::Outline};
use cetcd_store::{Result, kept_archive::KeptArchive};

use crate::{World, backups::source};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A deletion waits 15 seconds for the archiver. If storage is unavailable, the archiver outlives its instance.
const MAX_POLLS: u32 = 75;

/// A deletion waits 5 seconds before it stops the members, because their last writes are only in their WAL until the
/// archiver has read them.
const MAX_POLLS_BEFORE_STOP: u32 = 25;

/// Gives the archiver of an instance that is being deleted time to read the members' last writes.
pub(super) async fn flush_before_deletion(world: &World, instance: &Instance) -> Result<()> {
    if instance.spec.requests.deleting && instance.spec.meta.archive_days.is_some() {
        await_archiver(world, instance, MAX_POLLS_BEFORE_STOP).await?;
    }
    Ok(())
}

/// Waits until the archivers in the pods of a released instance are removed. An archiver that cannot be reached does not
/// hold up the release, and its access to the storage expires.
pub(super) async fn stop_before_release(world: &World, instance: &Instance) -> Result<()> {
    if cetcd_archive::plan::is_releasing_pods(instance) {
        await_archiver(world, instance, 2 * MAX_POLLS).await?;
    }
    Ok(())
}

/// Gives the archiver time to store the last writes before a hibernation. The endpoint is closed, so the archive can
/// reach the cluster's revision.
pub(super) async fn flush_before_hibernation(world: &World, instance: &Instance, status: &Status) -> Result<()> {
    if instance.spec.meta.archive_days.is_none() {
        return Ok(());
    }
    for _ in 0..MAX_POLLS_BEFORE_STOP {
        let Some(revision) = source::cluster_revision(world, instance, status).await else { break };
        let record = record::get(world.store.as_ref(), &instance.id).await?;
        if record.is_none_or(|found| found.value.shipped.stored.revision >= revision) {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Polls up to `polls` times for the archive's current timeline to end. A timeline ends once every archiver has
/// uploaded the writes from before the deletion.
async fn await_archiver(world: &World, instance: &Instance, polls: u32) -> Result<()> {
    for _ in 0..polls {
        if record::get(world.store.as_ref(), &instance.id).await?.is_none_or(|found| found.value.current.is_none()) {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns the record that keeps the instance's archive restorable, or marks the archive for deletion.
pub(super) async fn keep_or_discard(
    world: &World,
    instance: &Instance,
    outline: &Outline,
    delete: bool,
) -> Result<Option<KeptArchive>> {
    let store = world.store.as_ref();
    if record::get(store, &instance.id).await?.is_none() {
        return Ok(None);
    }
    if delete {
        record::update(store, &instance.id, |record| record.is_discarded = true).await?;
    }
    if instance.spec.requests.deleting && instance.spec.hosting.kubernetes().is_none() {
        await_archiver(world, instance, MAX_POLLS).await?;
    }
    let (account, region) = (instance.account.clone(), instance.region.clone());
    Ok((!delete).then(|| KeptArchive { account, region, outline: outline.clone() }))
}
