//! Turns the quarantined data of deleted instances into snapshots, and removes it when it expires. See
//! `docs/design/backups.md#quarantined-data`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cetcd_backup_storage::{BackupError, Cause, QuarantinedMember};
use cetcd_core::{
    Backoff, InstanceId,
    base::running_time::Now,
    recorded::{backup::Snapshot, deletion::UnsavedData},
    report::reason::Fact,
};
use cetcd_driver::{NextRun, Task};
use cetcd_store::{
    Txn, ancestry, kept_archive,
    kept_data::{self, KeptData, LateSnapshot},
    records::{self, Record},
    remains,
    view::View,
};
use tokio::time::Instant;

use crate::{
    Result, World,
    error::{require_committed, required},
    world::fence,
};

/// Short, because an owner may ask for the removal. A poll reads only the view.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// An owner who has made room is waiting for the snapshot.
const RETRY_BACKOFF: Backoff = Backoff::seconds(2, 15);
/// An attempt may copy a large database, so the pause after a failure is at least this many times its duration.
const PAUSE_PER_ATTEMPT_TIME: u32 = 10;

/// The background task that looks after the quarantined data of all deleted instances.
#[derive(Clone)]
pub(super) struct KeptDataKeeper {
    world: Arc<World>,
    view: Arc<View>,
    retries: BTreeMap<InstanceId, Retry>,
}

/// The failures for one version of a record.
#[derive(Clone)]
struct Retry {
    failures: u32,
    at: Instant,
    was_expired: bool,
}

impl KeptDataKeeper {
    pub fn new(world: Arc<World>, view: Arc<View>) -> Self {
        Self { world, view, retries: BTreeMap::new() }
    }
}

impl Task for KeptDataKeeper {
    #[expect(
        clippy::disallowed_methods,
        reason = "only the pauses between attempts, which must not follow the wall clock"
    )]
    async fn step(&mut self) -> NextRun {
        self.retries.retain(|id, _| self.view.kept_data(id).is_some());
        for kept in self.view.all_kept_data() {
            let id = &kept.instance.id;
            let is_expired = kept.expiry().has_passed(Now::read(self.world.clock.as_ref()));
            let retry = self.retries.get(id).filter(|retry| retry.was_expired == is_expired);
            let has_work = is_expired || kept.running_expiry.is_none() || kept.late_snapshot.is_some();
            if !has_work || retry.is_some_and(|retry| Instant::now() < retry.at) {
                continue;
            }

            let failures = retry.map_or(0, |retry| retry.failures);
            let began = Instant::now();
            if let Err(error) = Box::pin(tend_kept_data(&self.world, id)).await {
                if failures == 0 {
                    tracing::warn!(instance = %id, %error, "cannot store or remove the quarantined data of a deleted instance; retrying");
                }
                let at = Instant::now() + RETRY_BACKOFF.pause(failures).max(began.elapsed() * PAUSE_PER_ATTEMPT_TIME);
                self.retries
                    .insert(id.clone(), Retry { failures: failures.saturating_add(1), at, was_expired: is_expired });
            }
        }
        NextRun::After(POLL_INTERVAL)
    }
}

/// Takes the next step for the quarantined data of the deleted instance `id`, if one is due.
pub async fn tend_kept_data(world: &World, id: &InstanceId) -> Result<()> {
    let found: Option<Record<KeptData>> = records::get(world.store.as_ref(), &kept_data::key(id)).await?;
    let Some(kept) = found else { return Ok(()) };
    if kept.value.running_expiry.is_none() {
        complete_earlier_record(world, kept).await
    } else if kept.value.expiry().has_passed(Now::read(world.clock.as_ref())) {
        remove(world, &kept).await
    } else if let Some(late) = kept.value.late_snapshot.clone() {
        store_late_snapshot(world, &kept, *late).await
    } else {
        Ok(())
    }
}

fn replace(txn: Txn, kept: &KeptData, revision: u64) -> Txn {
    txn.replace(kept_data::key(&kept.instance.id), records::encode(kept), revision)
}

async fn commit(world: &World, txn: Txn) -> Result<()> {
    require_committed(world.store.txn(txn).await?.succeeded, "the quarantined data")
}

/// Migrates a record of 0.8.0. It does not say which data it has, so no snapshot is made of it.
async fn complete_earlier_record(world: &World, Record { value: mut kept, revision }: Record<KeptData>) -> Result<()> {
    if kept.expires_at == jiff::Timestamp::UNIX_EPOCH {
        return commit(world, replace(Txn::new(), &kept.given_up(), revision)).await;
    }

    kept.running_expiry = Some(world.clock.running_time().after(world.policies.quarantine_retention));
    let mut txn = replace(Txn::new(), &kept, revision);
    let has_final_snapshot =
        matches!(kept.reason.clone().into_facts()[..], [Fact::EarlierQuarantineKept | Fact::ReplacedDataKept]);
    if !has_final_snapshot {
        txn = ancestry::add_update_to_txn(world.store.as_ref(), &kept.instance.id, txn, |known| {
            known.unsaved.get_or_insert_default();
        })
        .await?;
    }
    commit(world, txn).await
}

/// Removes the data, and then its record.
async fn remove(world: &World, Record { value: kept, revision }: &Record<KeptData>) -> Result<()> {
    let (store, id) = (world.store.as_ref(), &kept.instance.id);
    let mut txn = Txn::new().remove(kept_data::key(id), *revision);
    // The clean-up would also remove the members of an instance whose record was put back.
    if store.get(&records::instance_key(id)).await?.is_some() {
        return commit(world, txn).await;
    }

    let runtime = required(world.for_instance(&kept.instance), "the runtime of the instance")?;
    fence::confirm_leadership(world).await?;
    runtime.members.clean_up_instance(id).await?;
    tracing::info!(instance = %id, place = kept.place, "removed the quarantined data of a deleted instance");

    // An attempt may have stored objects. Storage that is away must not keep the record.
    let mut removed = Ok(());
    if let Some(late) = &kept.late_snapshot {
        removed = world.backups.remove(&late.snapshot).await;
    }
    if records::snapshots(store, id).await?.is_empty() && store.get(&kept_archive::key(id)).await?.is_none() {
        if removed.is_ok() {
            removed = world.backups.remove_backup_key(id).await;
        }
        txn = remains::forget(txn, id);
    }
    if let Err(error) = removed {
        tracing::warn!(instance = %id, %error, "cannot remove the last objects of a deleted instance from backup storage");
    }
    commit(world, txn).await
}

/// Stores and records the snapshot, or records why that failed. The quarantined data is given up in the same
/// transaction, if the snapshot has all of it.
async fn store_late_snapshot(world: &World, kept: &Record<KeptData>, mut late: LateSnapshot) -> Result<()> {
    let id = &kept.value.instance.id;
    let _slot = world.slots.acquire_snapshot_slot(id).await;
    let snapshot = match store_and_read_back(world, &kept.value, &late).await {
        Ok(snapshot) => snapshot,
        Err(error) => {
            // The free space in the message may change with every attempt.
            if late
                .snapshot
                .message
                .chars()
                .filter(|one| one.is_alphabetic())
                .ne(error.reason.chars().filter(|one| one.is_alphabetic()))
            {
                late.snapshot.message.clone_from(&error.reason);
                let failed = KeptData { late_snapshot: Some(Box::new(late)), ..kept.value.clone() };
                commit(world, replace(Txn::new(), &failed, kept.revision)).await?;
            }
            return Err(error.into());
        }
    };

    let rest = KeptData { late_snapshot: None, ..kept.value.clone() };
    let rest = if late.is_only_copy { rest.given_up() } else { rest };
    let txn = replace(Txn::new().then(records::put_snapshot(&snapshot)), &rest, kept.revision);
    let txn = ancestry::add_update_to_txn(world.store.as_ref(), id, txn, |known| {
        if let Some(UnsavedData { end: Some(_), stored_as, .. }) = &mut known.unsaved {
            *stored_as = Some(snapshot.object.clone());
        }
    });
    commit(world, txn.await?).await?;
    tracing::info!(instance = %id, snapshot = snapshot.name, "stored the quarantined data of a deleted instance as a snapshot");
    Ok(())
}

async fn store_and_read_back(world: &World, kept: &KeptData, late: &LateSnapshot) -> Result<Snapshot, BackupError> {
    let mut snapshot = late.snapshot.clone().with_expiry(Some(kept.expiry()));
    let from = QuarantinedMember { members: world.members.as_ref(), software: world.software.as_ref(), late };
    let taken = world.backups.store_quarantined(&kept.instance, &from).await?;
    snapshot.begin_attempt(snapshot.requested_at);
    snapshot.location = Some(taken.location);
    snapshot.succeed(taken.contents, world.clock.now());

    let read = world.backups.read_back(&snapshot).await;
    if read.as_ref().is_err_and(|error| error.cause == Cause::Damaged) {
        // The next attempt would otherwise find these objects, and use them.
        world.backups.remove(&snapshot).await?;
    }
    read.map(|()| snapshot)
}
