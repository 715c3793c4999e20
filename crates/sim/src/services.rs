//! Services that share backup storage while their stores are wiped, rolled back and recovered on other hosts.
//!
//! The guard, the copies and the fence are the real ones. Each request to a store or to the storage is a point where another
//! task may run, the service may crash, or the store may be replaced. Superseded services are started again.
//!
//! Every change appends a number to the record `HISTORY`, so one state is older than another if its history is a prefix.

mod bucket;
mod disk;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use cetcd_backup::ObjectStore;
use cetcd_recovery::{Error, Sealed, StoreCopies, copies, download, envelope, fence};
use cetcd_store::{
    Compare, Op, Store, Txn,
    guard::{Guarded, Reached},
    memory::MemoryStore,
    seal::{MasterKey, Sealer},
    state::{self, recover},
};
use futures::{FutureExt, executor::block_on, future::BoxFuture};
use jiff::Timestamp;

use self::{
    bucket::{Bucket, View},
    disk::Disk,
};
use crate::Rng;

const HISTORY: &str = "history";
/// The prefix of backups, in the store and in the storage.
const BACKUPS: &str = "backups/";
/// How many backups retention keeps.
const KEPT_BACKUPS: usize = 2;
const STEPS: i64 = 1500;
const MOST_HOSTS: usize = 4;

/// A protection that is switched off, to show that the auditor notices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Without {
    /// Everything is on.
    Nothing,
    /// The store is used without its guard.
    Guard,
    /// Backups are written and deleted without the fence.
    Fence,
    /// A service does not see the existing copies of the store.
    Listing,
}

/// What happened in the runs.
#[derive(Debug, Default)]
pub struct Counts {
    /// Stores that were emptied.
    pub wipes: u64,
    /// Stores that were rolled back.
    pub rollbacks: u64,
    /// Recoveries on a new host.
    pub recoveries: u64,
    /// Starts of a service that another one had superseded.
    pub revivals: u64,
    /// Copies of a store that were uploaded.
    pub copies: u64,
    /// Backups that retention deleted.
    pub deletions: u64,
}

struct Host {
    disk: Disk,
    /// Earlier states of the disk, the oldest first.
    snapshots: Vec<MemoryStore>,
    /// What the data directory remembers.
    mark: Arc<Mutex<Option<Reached>>>,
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
    bucket: Bucket,
    host: usize,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn sealer() -> Sealer {
    Sealer::new(&MasterKey::from_bytes([1; 32]))
}

/// Lets other tasks run.
async fn pause() {
    let mut has_paused = false;
    std::future::poll_fn(|context| {
        context.waker().wake_by_ref();
        if std::mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

type Records = Vec<(String, Vec<u8>)>;

fn records_of(copy: &[u8]) -> Option<Records> {
    serde_json::from_slice(&envelope::open(&[sealer()], copy)?).ok()
}

/// Runs one seed. An error lists what was wrong.
pub fn run(seed: u64, without: Without, counts: &mut Counts) -> Result<(), String> {
    let (mut rng, bucket) = (Rng::new(seed), Bucket::new(seed, without == Without::Listing));
    let first = MemoryStore::default();
    block_on(state::seal(&first, &sealer())).map_err(|error| error.to_string())?;
    let mut hosts = vec![Host::new(first)];
    for step in 1..=STEPS {
        let now = Timestamp::from_second(step * 60).unwrap_or_default();
        bucket.set_time(now);
        let number = usize::try_from(rng.below(hosts.len() as u64)).unwrap_or_default();
        let (is_room, host) = (hosts.len() < MOST_HOSTS, &mut hosts[number]);
        match rng.below(1000) {
            0..3 if is_room => {
                if let Some(store) = block_on(recovered(&bucket.view(number), now)) {
                    counts.recoveries += 1;
                    bucket.note_takeover(hosts.len());
                    hosts.push(Host::new(store));
                }
            }
            3..5 => {
                counts.wipes += 1;
                host.disk.replace(MemoryStore::default());
            }
            5..13 => counts.rollbacks += u64::from(host.roll_back(&mut rng)),
            13..40 => host.snapshots.push(host.disk.current().fork()),
            40..55 => host.stop(rng.chance(400)),
            55..59 => host.keep_current(&bucket, number, now),
            59..70 => bucket.set_failures(if rng.chance(400) { rng.between(100, 1000) } else { 0 }),
            _ if host.service.is_none() => {
                host.service = block_on(host.start(&bucket, number, without));
                counts.revivals += u64::from(host.service.as_ref().is_some_and(Service::is_superseded));
            }
            _ => host.work(&mut rng, step),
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

/// What `cetcd store recover` makes of the newest copy.
async fn recovered(storage: &View, now: Timestamp) -> Option<MemoryStore> {
    let newest = copies::list_all(storage).await.ok()?.into_iter().next()?;
    let (records, store) = (records_of(&download(storage, &newest.name).await.ok()?)?, MemoryStore::default());
    for txn in Txn::batches(records.into_iter().map(|(key, value)| Op::put(key, value))) {
        store.txn(txn).await.ok()?;
    }
    recover::keep_current(&store, newest.generation?.incarnation, now).await.ok()?;
    Some(store)
}

impl Host {
    fn new(store: MemoryStore) -> Self {
        Self {
            disk: Disk::new(store),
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
            (self.mark, self.seen) = Default::default();
        }
    }

    fn roll_back(&mut self, rng: &mut Rng) -> bool {
        self.snapshots.truncate(usize::try_from(rng.between(1, self.snapshots.len().max(1) as u64)).unwrap_or(1));
        let Some(older) = self.snapshots.last().map(MemoryStore::fork) else { return false };
        // As with `etcdutl snapshot restore --bump-revision`.
        for _ in 0..if rng.chance(500) { 150 } else { 0 } {
            drop(block_on(older.txn(Txn::new().put("bump", ""))));
        }
        self.disk.replace(older);
        true
    }

    /// `cetcd store recover --keep-current`.
    fn keep_current(&mut self, bucket: &Bucket, number: usize, now: Timestamp) {
        let storage = &bucket.view(number);
        self.stop(false);
        let accept = async {
            state::is_sealed(&self.disk).await.ok().filter(|is_sealed| *is_sealed)?;
            let newest = copies::list_all(storage).await.ok()?.first().and_then(|copy| copy.generation);
            recover::keep_current(&self.disk, newest.unwrap_or_default().incarnation, now).await.ok()
        };
        if block_on(accept).is_some() {
            bucket.note_takeover(number);
            self.seen = Arc::default();
            self.snapshots.clear();
        }
    }

    async fn start(&self, bucket: &Bucket, number: usize, without: Without) -> Option<Service> {
        let (mut store, mark): (Arc<dyn Store>, _) = (Arc::new(self.disk.clone()), Arc::clone(&self.mark));
        if without != Without::Guard {
            let reached = *lock(&mark);
            store = Arc::new(Guarded::with_memory(store, reached, move |write| *lock(&mark) = Some(write)).await.ok()?);
        }
        let storage: Arc<dyn ObjectStore> = Arc::new(bucket.view(number));
        let copies = StoreCopies::new(Arc::clone(&store), Arc::clone(&storage));
        if matches!(copies.check().await, Err(Error::Behind(_))) {
            return None;
        }
        let backups = if without == Without::Fence { storage } else { fence::around(&copies, storage) };
        Some(Service { store, copies, backups, seen: Arc::clone(&self.seen), bucket: bucket.clone(), host: number })
    }

    /// Starts a task, or runs one for a few requests.
    fn work(&mut self, rng: &mut Rng, step: i64) {
        let Some(service) = self.service.clone() else { return };
        if self.tasks.is_empty() || (self.tasks.len() < 3 && rng.chance(200)) {
            self.tasks.push(match rng.below(4) {
                0 => service.change(step).boxed(),
                1 => service.copy().boxed(),
                2 => service.back_up(step).boxed(),
                _ => service.retain().boxed(),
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

    async fn change(self, step: i64) -> Option<()> {
        let seen = lock(&self.seen).clone();
        let entry = self.store.get(HISTORY).await.ok()?;
        let history =
            entry.as_ref().map(|entry| String::from_utf8_lossy(&entry.value).into_owned()).unwrap_or_default();
        if !history.starts_with(&seen) {
            self.bucket.report(format!("a service reads the older state `{history}` after `{seen}`"));
        }
        let history = format!("{history}{step} ");
        let txn = Txn::new().when(Compare::mod_revision(HISTORY, entry.map_or(0, |entry| entry.mod_revision)));
        if self.store.txn(txn.put(HISTORY, history.clone())).await.ok()?.succeeded {
            let mut seen = lock(&self.seen);
            if history.len() > seen.len() {
                *seen = history;
            }
        }
        Some(())
    }

    async fn copy(self) -> Option<()> {
        let dump = async {
            let entries = self.store.range("").await?.entries;
            let records: Records = entries.into_iter().map(|entry| (entry.key, entry.value.to_vec())).collect();
            Ok(Sealed::new(&sealer(), &cetcd_store::records::encode(&records)))
        };
        self.copies.upload(dump).await.ok()
    }

    async fn back_up(self, step: i64) -> Option<()> {
        let name = format!("{BACKUPS}{step:06}");
        self.backups.create(&name).await.ok()?.finish().await.ok()?;
        self.store.txn(Txn::new().put(name, "")).await.ok().map(drop)
    }

    async fn retain(self) -> Option<()> {
        for expired in self.store.range(BACKUPS).await.ok()?.entries.into_iter().rev().skip(KEPT_BACKUPS) {
            // A request that was checked just before a takeover cannot be stopped.
            let was_superseded = self.is_superseded();
            self.backups.delete(&expired.key).await.ok()?;
            if was_superseded {
                self.bucket.report(format!("the superseded host {} deletes {}", self.host, expired.key));
            }
            self.store.txn(Txn::new().delete(expired.key)).await.ok()?;
        }
        Some(())
    }
}
