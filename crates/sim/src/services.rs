//! Services that share backup storage while their stores are wiped, rolled back and recovered on other hosts.
//!
//! The guard, the copies, the fence and the recovery's planner are the real ones. Each request of a service to its store or
//! to the storage is a point where another task may run, the service may crash, or the store may be replaced. Superseded
//! services are started again.
//!
//! Every change appends a number to the record `HISTORY_KEY`, so one state is older than another if its history is a
//! prefix.

mod bucket;
mod disk;
mod files;
mod recovery;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use cetcd_backup::ObjectStore;
use cetcd_recovery::{Error, StoreCopies, fence};
use cetcd_store::{
    Compare, Store, Txn,
    guard::{GuardedStore, StorePosition},
    memory::MemoryStore,
    ownership, state,
};
use futures::{FutureExt, future::BoxFuture};
use jiff::Timestamp;

pub(crate) use self::recovery::recover_from;
use self::{
    bucket::Bucket,
    disk::ReplaceableStore,
    files::{Dump, sealer},
};
use crate::Rng;

const HISTORY_KEY: &str = "history";
/// The name of the storage in the ownership record.
const LOCATION_NAME: &str = "bucket";
/// The prefix of backups, in the store and in the storage.
const BACKUP_PREFIX: &str = "backups/";
/// How many backups retention keeps.
const KEPT_BACKUPS: usize = 2;
const STEPS_PER_RUN: i64 = 1500;
const MAX_HOSTS: usize = 4;

/// A protection that is switched off, to show that the auditor notices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisabledProtection {
    /// Everything is on.
    Nothing,
    /// The store is used without its guard.
    Guard,
    /// Backups are written and deleted without the fence.
    Fence,
    /// A service does not see the existing copies of the store.
    Listing,
}

/// The counts of events in the runs.
#[derive(Debug, Default)]
pub struct Counts {
    /// Stores that were emptied.
    pub wipes: u64,
    /// Stores that were rolled back.
    pub rollbacks: u64,
    /// Recoveries on a new host.
    pub recoveries: u64,
    /// Recoveries in a data directory that was in use.
    pub recoveries_in_place: u64,
    /// Older states that a person chose with `store restore` or `--keep-current`.
    pub choices: u64,
    /// Starts of a service that another one had superseded.
    pub revivals: u64,
    /// Copies of a store that were uploaded.
    pub copies: u64,
    /// Backups that retention deleted.
    pub deletions: u64,
}

struct Host {
    disk: ReplaceableStore,
    /// Whether the store is in etcd, and not in the data directory.
    is_etcd: bool,
    /// The copy that the service keeps in its data directory.
    local_copy: Arc<Mutex<Option<Dump>>>,
    /// Earlier states of the disk, the oldest first.
    snapshots: Vec<MemoryStore>,
    /// The store's last known revision, as the data directory records it.
    mark: Arc<Mutex<Option<StorePosition>>>,
    /// The history that the service has read or acknowledged since it has had this data directory.
    seen: Arc<Mutex<String>>,
    service: Option<Service>,
    tasks: Vec<BoxFuture<'static, Option<()>>>,
}

#[derive(Clone)]
struct Service {
    store: Arc<dyn Store>,
    copies: Arc<StoreCopies>,
    backups: Arc<dyn ObjectStore>,
    seen: Arc<Mutex<String>>,
    local_copy: Arc<Mutex<Option<Dump>>>,
    bucket: Bucket,
    host: usize,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs work that waits for nothing but [`yield_once`]. Unlike an executor, this can be nested.
fn poll_to_completion<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Poll::Ready(result) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
    }
}

/// Lets other tasks run.
async fn yield_once() {
    let mut has_paused = false;
    std::future::poll_fn(|context| {
        context.waker().wake_by_ref();
        if std::mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Runs one seed. An error lists what was wrong.
pub fn run(seed: u64, without: DisabledProtection, counts: &mut Counts) -> Result<(), String> {
    let (mut rng, bucket) = (Rng::new(seed), Bucket::new(seed, without == DisabledProtection::Listing));
    let first = MemoryStore::default();
    poll_to_completion(state::ensure_canary(&first, &sealer())).map_err(|error| error.to_string())?;
    let mut hosts = vec![Host::new(first, rng.chance(500))];
    for step in 1..=STEPS_PER_RUN {
        let now = Timestamp::from_second(step * 60).unwrap_or_default();
        bucket.set_time(now);
        let number = usize::try_from(rng.below(hosts.len() as u64)).unwrap_or_default();
        let (is_room, host) = (hosts.len() < MAX_HOSTS, &mut hosts[number]);
        match rng.below(1000) {
            0..3 if is_room => {
                let mut new = Host::new(MemoryStore::default(), rng.chance(500));
                if poll_to_completion(new.recover(&bucket, hosts.len(), now)).is_some() {
                    counts.recoveries += 1;
                    hosts.push(new);
                }
            }
            3..5 => {
                counts.wipes += 1;
                host.disk.replace(MemoryStore::default());
            }
            5..13 => counts.rollbacks += u64::from(host.roll_back(&mut rng)),
            13..40 => host.snapshots.push(host.disk.current().fork()),
            40..55 => host.stop(rng.chance(400)),
            55..59 => {
                counts.choices += u64::from(poll_to_completion(host.keep_current(&bucket, number, now)).is_some());
            }
            59..70 => bucket.set_failure_rate(if rng.chance(400) { rng.between(100, 1000) } else { 0 }),
            70..76 => {
                counts.recoveries_in_place +=
                    u64::from(poll_to_completion(host.recover(&bucket, number, now)).is_some());
            }
            76 => counts.choices += u64::from(poll_to_completion(host.restore(&bucket, number, now)).is_some()),
            _ if host.service.is_none() => {
                host.service = poll_to_completion(host.start(&bucket, number, without));
                counts.revivals += u64::from(host.service.as_ref().is_some_and(Service::is_superseded));
            }
            _ => host.advance_random_task(&mut rng, step),
        }
    }
    let (wrong, copies, deletions) = bucket.outcome();
    counts.copies += copies;
    counts.deletions += deletions;
    if wrong.is_empty() {
        return Ok(());
    }
    Err(format!(
        "seed {seed}:\n  {}\n  replay: cargo run -p cetcd-sim -- --services {seed}..{}",
        wrong.join("\n  "),
        seed + 1
    ))
}

impl Host {
    fn new(store: MemoryStore, is_etcd: bool) -> Self {
        Self {
            disk: ReplaceableStore::new(store),
            is_etcd,
            local_copy: Arc::default(),
            snapshots: Vec::new(),
            mark: Arc::default(),
            seen: Arc::default(),
            service: None,
            tasks: Vec::new(),
        }
    }

    /// Kills the service. A pod also loses its data directory.
    fn stop(&mut self, loses_directory: bool) {
        self.tasks.clear();
        self.service = None;
        if loses_directory {
            (self.mark, self.seen, self.local_copy) = Default::default();
        }
    }

    fn roll_back(&mut self, rng: &mut Rng) -> bool {
        self.snapshots.truncate(usize::try_from(rng.between(1, self.snapshots.len().max(1) as u64)).unwrap_or(1));
        let Some(older) = self.snapshots.last().map(MemoryStore::fork) else { return false };
        // As with `etcdutl snapshot restore --bump-revision`.
        for _ in 0..if self.is_etcd && rng.chance(500) { 150 } else { 0 } {
            drop(poll_to_completion(older.txn(Txn::new().put("bump", ""))));
        }
        self.disk.replace(older);
        true
    }

    /// Opens the store, unless it is older than the revision that the data directory records.
    async fn open_guarded_store(&self) -> Option<Arc<dyn Store>> {
        let (mark, reached) = (Arc::clone(&self.mark), *lock(&self.mark));
        let remember = move |write| *lock(&mark) = Some(write);
        Some(Arc::new(GuardedStore::with_last_write(Arc::new(self.disk.clone()), reached, remember).await.ok()?))
    }

    async fn start(&self, bucket: &Bucket, number: usize, without: DisabledProtection) -> Option<Service> {
        let store: Arc<dyn Store> = if without == DisabledProtection::Guard {
            Arc::new(self.disk.clone())
        } else {
            self.open_guarded_store().await?
        };
        let storage: Arc<dyn ObjectStore> = Arc::new(bucket.view(number));
        let copies = StoreCopies::new(Arc::clone(&store), Arc::clone(&storage));
        if matches!(copies.require_store_is_current().await, Err(Error::Behind(_))) {
            return None;
        }
        // The earlier service never responds, so only the fence protects the storage.
        ownership::update(store.as_ref(), &|record| record.record_no_answer(LOCATION_NAME)).await.ok()?;
        let (seen, local_copy) = (Arc::clone(&self.seen), Arc::clone(&self.local_copy));
        let backups = if without == DisabledProtection::Fence { storage } else { fence::wrap(&copies, storage) };
        Some(Service { store, copies, backups, seen, local_copy, bucket: bucket.clone(), host: number })
    }

    /// Starts a task, or runs one for a few requests.
    fn advance_random_task(&mut self, rng: &mut Rng, step: i64) {
        let Some(service) = self.service.clone() else { return };
        if self.tasks.is_empty() || (self.tasks.len() < 3 && rng.chance(200)) {
            self.tasks.push(match rng.below(5) {
                0 => service.append_to_history(step).boxed(),
                1 => service.upload_store_copy().boxed(),
                2 => service.back_up(step).boxed(),
                3 => async move { service.dump().await.ok().map(drop) }.boxed(),
                _ => service.apply_retention().boxed(),
            });
        }
        let task = usize::try_from(rng.below(self.tasks.len() as u64)).unwrap_or_default();
        if (0..rng.between(1, 12))
            .any(|_| self.tasks[task].poll_unpin(&mut Context::from_waker(Waker::noop())).is_ready())
        {
            drop(self.tasks.remove(task));
        }
    }
}

impl Service {
    fn is_superseded(&self) -> bool {
        self.bucket.is_superseded(self.host)
    }

    async fn append_to_history(self, step: i64) -> Option<()> {
        let seen = lock(&self.seen).clone();
        let entry = self.store.get(HISTORY_KEY).await.ok()?;
        let history = entry.as_ref().map_or_default(|entry| String::from_utf8_lossy(&entry.value).into_owned());
        if !history.starts_with(&seen) {
            self.bucket.report_violation(format!("a service reads the older state `{history}` after `{seen}`"));
        }
        let history = format!("{history}{step} ");
        let txn = Txn::new().when(Compare::mod_revision(HISTORY_KEY, entry.map_or(0, |entry| entry.mod_revision)));
        if self.store.txn(txn.put(HISTORY_KEY, history.clone())).await.ok()?.succeeded {
            let mut seen = lock(&self.seen);
            if history.len() > seen.len() {
                *seen = history;
            }
        }
        Some(())
    }

    /// Dumps the store, and updates the local copy.
    async fn dump(&self) -> Result<Dump, Error> {
        let dump = Dump::from_store(self.store.as_ref()).await?;
        *lock(&self.local_copy) = Some(dump.clone());
        Ok(dump)
    }

    async fn upload_store_copy(self) -> Option<()> {
        self.copies.upload(async { Ok(self.dump().await?.sealed()) }).await.ok()?;
        ownership::update(self.store.as_ref(), &|record| record.record_store_upload(LOCATION_NAME)).await.ok().map(drop)
    }

    async fn back_up(self, step: i64) -> Option<()> {
        let name = format!("{BACKUP_PREFIX}{step:06}");
        self.backups.create(&name).await.ok()?.finish().await.ok()?;
        self.store.txn(Txn::new().put(name, "")).await.ok().map(drop)
    }

    async fn apply_retention(self) -> Option<()> {
        for expired in self.store.range(BACKUP_PREFIX).await.ok()?.entries.into_iter().rev().skip(KEPT_BACKUPS) {
            // A request that was checked just before a takeover cannot be stopped.
            let was_superseded = self.is_superseded();
            self.backups.delete(&expired.key).await.ok()?;
            if was_superseded {
                self.bucket.report_violation(format!("the superseded host {} deletes {}", self.host, expired.key));
            }
            self.store.txn(Txn::new().delete(expired.key)).await.ok()?;
        }
        Some(())
    }
}
