//! The WAL archive of an instance that is being hibernated, deleted or released.

use std::time::Duration;

use cetcd_archive::record;
use cetcd_cluster::Target;
use cetcd_core::{
    Instance, Status,
    recorded::backup::{Outline, Snapshot},
};
use cetcd_store::{Result, events, kept_archive::KeptArchive};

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
    } else if store.get(&events::key_drops_key(&instance.id)).await?.is_some() {
        record::update(store, &instance.id, |record| record.precedes_key_drop = true).await?;
    }
    if instance.spec.requests.deleting && instance.spec.hosting.kubernetes().is_none() {
        await_archiver(world, instance, MAX_POLLS).await?;
    }
    let (account, region) = (instance.account.clone(), instance.region.clone());
    let deleted_at = Some((world.clock.running_time(), world.clock.now()));
    Ok((!delete).then(|| KeptArchive { account, region, outline: outline.clone(), deleted_at }))
}

/// Notes in the archive's record if the cluster had more than twice the keys of its `last` snapshot. The monitor has not
/// yet seen keys that vanished just before the deletion, so this counts them at some earlier revisions.
pub(super) async fn note_key_drop(
    world: &World,
    instance: &Instance,
    member: Option<&Target>,
    last: &Snapshot,
) -> Result<()> {
    let (Some(member), Some(contents), Some(keys)) = (member, &last.contents, last.live_keys) else { return Ok(()) };
    // A key that has vanished leaves two entries in the history.
    let may_have_dropped = contents.keys > keys.saturating_mul(3);
    if !may_have_dropped || record::get(world.store.as_ref(), &instance.id).await?.is_none() {
        return Ok(());
    }

    let steps = std::iter::successors(Some(1_i64), |step| step.checked_mul(2));
    for revision in steps.map(|step| contents.revision - step).take_while(|revision| *revision > 1) {
        // The revision was compacted.
        let Ok(earlier) = world.reader.count_keys_at(member, revision).await else { break };
        if earlier > keys.saturating_mul(2) {
            record::update(world.store.as_ref(), &instance.id, |record| record.precedes_key_drop = true).await?;
            break;
        }
    }
    Ok(())
}
