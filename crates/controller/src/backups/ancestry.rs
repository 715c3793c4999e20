//! Records new branches and the owner's decisions in the store. The backup controller uploads the decisions.

use cetcd_backup_storage::ancestry::known_branches;
use cetcd_core::{
    Instance, InstanceId, Status,
    recorded::{
        backup::{Origin, Snapshot},
        deletion::UnsavedData,
        lineage::{
            Branch, ForkReason,
            ancestry::{Ancestry, Decision, Kept, LastLoss, Source},
        },
    },
};
use cetcd_store::{Result, Store, Txn, ancestry, migrate};

use crate::World;

/// Gives `next` a new branch if its history differs from that of the stored status. Call it before `next` is written.
pub(crate) async fn start_branch_if_forked(
    world: &World,
    id: &InstanceId,
    stored: &Status,
    next: &mut Status,
) -> Result<()> {
    let Some(fork) = ForkReason::between(stored, next) else { return Ok(()) };
    let incarnation = migrate::incarnation(world.store.as_ref()).await?;
    let known = Box::pin(known_branches(world.store.as_ref(), id)).await?;
    fork.record(stored, next, &world.entropy.lowercase_alphanumeric(12), incarnation, &known);
    Ok(())
}

/// The branch for a new snapshot.
pub(crate) async fn branch_for_new_snapshot(
    store: &dyn Store,
    instance: &Instance,
    status: &Status,
) -> Result<Option<Branch>> {
    let known = known_branches(store, &instance.id).await?;
    Ok(ancestry::get(store, &instance.id).await?.branch_for_new_snapshot(instance, status, &known))
}

/// Adds a write to `txn` that records the decision to continue the instance from `snapshot`, which its restore has
/// installed.
pub(crate) async fn add_restore_decision(
    store: &dyn Store,
    instance: &Instance,
    status: &Status,
    snapshot: &Snapshot,
    txn: Txn,
) -> Result<Txn> {
    let is_new =
        snapshot.instance != instance.id || (snapshot.origin == Origin::Import && status.observed_generation == 0);
    let moment = instance.spec.requests.restore.as_ref().and_then(|restore| restore.moment.as_deref());
    let Some((mut source, branch)) = Source::from_snapshot(snapshot, moment).zip(status.branch()).filter(|_| !is_new)
    else {
        return Ok(txn);
    };
    source.was_serving = status.restore.in_progress().is_some_and(|begun| begun.preparation.has_served);
    let branch = branch.before_loss().clone();
    let decision =
        Decision { incarnation: migrate::incarnation(store).await?, branch, kept: Kept::Source(source.into()) };
    ancestry::add_update_to_txn(store, &instance.id, txn, |known| known.add(decision)).await
}

/// Adds a write to `txn` that saves the data loss reported by `status` in the ancestry, because `txn` deletes that
/// status. It also saves the record of the `unsaved` data.
pub(crate) async fn add_last_losses(
    store: &dyn Store,
    instance: &Instance,
    status: &Status,
    unsaved: Option<UnsavedData>,
    txn: Txn,
) -> Result<Txn> {
    let fallen = status.branch().filter(|branch| branch.loss.is_some() && !status.history.is_accepted(instance));
    let last = fallen.map(|Branch { id, loss, .. }| LastLoss { branch: id, loss, fall: status.history.fall.clone() });
    if last.is_none() && unsaved.is_none() {
        return Ok(txn);
    }

    let add = |known: &mut Ancestry| {
        known.last_loss = last.or(known.last_loss.take());
        known.unsaved = unsaved.or(known.unsaved.take());
    };
    ancestry::add_update_to_txn(store, &instance.id, txn, add).await
}
