//! Records the owner's decisions about an instance's history in the store. The backup controller uploads them.

use cetcd_core::{
    Instance, InstanceId, Status,
    backup::{
        Branch, Origin, Snapshot,
        ancestry::{Decision, Kept, Loss, Source},
    },
    condition::ConditionKind,
    restorable::Cluster,
};
use cetcd_store::{Result, Store, Txn, ancestry, migrate, records};

/// Every branch of an instance that the store knows.
pub(crate) async fn branches(store: &dyn Store, id: &InstanceId) -> Result<Vec<Branch>> {
    let mut known: Vec<Branch> = ancestry::get(store, id).await?.branches().cloned().collect();
    known.extend(records::snapshots(store, id).await?.iter().filter_map(|record| record.value.branch().cloned()));
    if let Some(archive) = cetcd_archive::record::get(store, id).await? {
        known.extend(archive.value.branches().cloned());
    }
    Ok(known)
}

/// Adds to `txn` that the instance continues from `snapshot`, which its restore has installed.
pub(crate) async fn with_restore(
    store: &dyn Store,
    instance: &Instance,
    status: &Status,
    snapshot: &Snapshot,
    txn: Txn,
) -> Result<Txn> {
    let is_new =
        snapshot.instance != instance.id || (snapshot.origin == Origin::Import && status.observed_generation == 0);
    let moment = instance.spec.requests.restore.as_ref().and_then(|restore| restore.moment.as_deref());
    let Some((source, cluster_id)) = Source::of(snapshot, moment).zip(status.cluster_id).filter(|_| !is_new) else {
        return Ok(txn);
    };
    let id = Branch::without_loss(&Branch::id_of(instance, status, cluster_id));
    let branch = Branch::next(id, branches(store, &instance.id).await?.iter().chain(&source.branch));
    let decision =
        Decision { incarnation: migrate::incarnation(store).await?, branch, kept: Kept::Source(source.into()) };
    ancestry::changing(store, &instance.id, txn, |known| known.add(decision)).await
}

/// Adds the loss that `status` reports to `txn`, which deletes that status.
pub(crate) async fn with_last_loss(store: &dyn Store, instance: &Instance, status: &Status, txn: Txn) -> Result<Txn> {
    let Cluster { fallen, fall, .. } = Cluster::of(Some(instance), status);
    let Some(branch) = fallen.filter(|_| !status.history.is_accepted(instance)) else { return Ok(txn) };
    ancestry::changing(store, &instance.id, txn, |known| known.last_loss = Some(Loss { branch, fall })).await
}

/// Abandons the clusters that other hosts have restored, if a store of the incarnation `newest` has superseded this one.
/// Call it before this store takes over, while its service is stopped.
pub async fn keep_clusters(store: &dyn Store, newest: u64) -> Result<()> {
    let own = migrate::incarnation(store).await?;
    if newest <= own {
        return Ok(());
    }
    for entry in store.range(records::INSTANCES).await?.entries {
        // A damaged record must not keep the other instances from being recovered.
        let Ok(instance) = records::decode::<Instance>(&entry) else { continue };
        if let Err(error) = keep_cluster(store, &instance.value, [own, newest]).await {
            tracing::warn!(instance = %instance.value.id, %error, "cannot mark the other host's backups as abandoned; restore this instance only by a snapshot's name");
        }
    }
    Ok(())
}

async fn keep_cluster(store: &dyn Store, instance: &Instance, incarnations: [u64; 2]) -> Result<()> {
    let id = &instance.id;
    let Some(status) = records::get::<Status>(store, &records::status_key(id)).await? else { return Ok(()) };
    let (mut status, known) = (status.value, branches(store, id).await?);
    let snapshots: Vec<Snapshot> = records::snapshots(store, id).await?.into_iter().map(|one| one.value).collect();
    let Some(decision) = Decision::keeping(instance, &status, &snapshots, &known, incarnations) else { return Ok(()) };
    let mut decided = ancestry::get(store, id).await?;
    decided.add(decision);
    let mut txn = Txn::new().put(ancestry::key(id), records::encode(&decided));
    if status.history.is_hosted() && known.iter().any(|branch| decided.abandons(Some(branch))) {
        // The superseded service took the other host's revisions for writes that its own cluster had lost.
        status.history.forget_revisions();
        status.conditions.retain(|condition| condition.kind != ConditionKind::HistoryKept);
        txn = txn.then(records::put_status(id, &status));
    }
    store.txn(txn).await.map(drop)
}
