//! The view: an in-memory copy of the records that the API's Describe actions read, so that they need no I/O.
//!
//! The store's watch keeps it current. To read its own write, a writer waits for that write's revision.

mod freshness;
mod tasks;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard},
    time::Duration,
};

use cetcd_core::{
    Instance, InstanceId, PrometheusId, Status, Task,
    base::running_time::RunningTime,
    recorded::{
        backup::{Outline, Snapshot, StorageHealth},
        lineage::ancestry::Ancestry,
        prometheus::{Prometheus, PrometheusStatus, desired_prometheus},
    },
};
use futures::FutureExt;
use jiff::Timestamp;
use tokio::sync::{broadcast, watch};

pub use self::freshness::{Backlog, StaleReason};
use self::{freshness::Freshness, tasks::Tasks};
use crate::{
    Entry, Error, Event, EventKind, Result, Selection, Store, ancestry,
    election::LEADER_KEY,
    kept_archive::{self, KeptArchive},
    kept_data::{self, KeptData},
    records::{
        self, EVENTS_PREFIX, INSTANCES_PREFIX, POLICIES_PREFIX, PROMETHEUS_PREFIX, PROMETHEUS_STATUS_PREFIX, Record,
        SECRETS_PREFIX, SNAPSHOTS_PREFIX, STATUS_PREFIX, SnapshotPolicy, TASKS_PREFIX,
    },
};

/// How many changes are buffered for a receiver. One that falls further behind gets a lag error.
const CHANGE_BUFFER_SIZE: usize = 1024;

/// The records that the view loads. Events, usage and secrets are most of the store, and it needs none of their values.
static LOADED_SELECTIONS: [Selection; 14] = [
    Selection::Entries(ancestry::PREFIX),
    Selection::Entries(LEADER_KEY),
    Selection::Entries(crate::running_time::KEY),
    Selection::Entries(records::STORAGE_HEALTH_KEY),
    Selection::Entries(INSTANCES_PREFIX),
    Selection::Entries(STATUS_PREFIX),
    Selection::Entries(TASKS_PREFIX),
    Selection::Entries(POLICIES_PREFIX),
    Selection::Entries(SNAPSHOTS_PREFIX),
    Selection::Entries(kept_archive::PREFIX),
    Selection::Entries(kept_data::PREFIX),
    Selection::Entries(PROMETHEUS_PREFIX),
    Selection::Entries(PROMETHEUS_STATUS_PREFIX),
    Selection::Keys(SECRETS_PREFIX),
];

/// The records of all instances, at one revision.
#[derive(Debug)]
pub struct View {
    tables: RwLock<Tables>,
    freshness: Mutex<Freshness>,
    revision: watch::Sender<u64>,
    changes: broadcast::Sender<Change>,
    desired: broadcast::Sender<DesiredStateChange>,
}

/// A notice of a change, for the live streams.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A record of an instance has changed.
    Instance {
        /// The instance's ID.
        id: InstanceId,
        /// Its account.
        account: String,
        /// Its region.
        region: String,
    },
    /// Any record may have changed.
    Everything,
}

/// A notice of a change that the controller must react to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DesiredStateChange {
    /// The desired state of an instance.
    Instance(InstanceId),
    /// The inputs of an instance's backups: its policies, its snapshots, or the state of its cluster.
    Backups(InstanceId),
    /// Any of these may have changed, for any instance.
    Everything,
}

/// Instances in the order in which they were created.
type InstancesByAge = BTreeMap<(Timestamp, InstanceId), Arc<Instance>>;

#[derive(Debug, Default)]
struct Tables {
    /// No record of accounts has changed since this revision.
    accounts_revision: u64,
    instances: BTreeMap<InstanceId, Record<Arc<Instance>>>,
    /// By account and region, oldest first.
    by_owner: BTreeMap<(String, String), InstancesByAge>,
    status: BTreeMap<InstanceId, Record<Arc<Status>>>,
    /// The statuses that the store has refused. They are shown instead of the recorded ones.
    unrecorded: BTreeMap<InstanceId, Arc<Status>>,
    /// The revision of each instance's certificates.
    certificates: BTreeMap<InstanceId, u64>,
    tasks: Tasks,
    policies: BTreeMap<(InstanceId, String), Arc<SnapshotPolicy>>,
    snapshots: BTreeMap<(InstanceId, String), Arc<Snapshot>>,
    ancestries: BTreeMap<InstanceId, Ancestry>,
    kept_archives: BTreeMap<InstanceId, Arc<KeptArchive>>,
    kept_data: BTreeMap<InstanceId, Arc<KeptData>>,
    backup_storage: Arc<StorageHealth>,
    running_time: RunningTime,
    prometheus: BTreeMap<PrometheusId, Arc<Prometheus>>,
    prometheus_status: BTreeMap<PrometheusId, Arc<PrometheusStatus>>,
}

impl View {
    /// Loads the view. The returned future keeps it current until it is dropped, and finishes only if the store closes.
    pub async fn load_and_follow(
        store: Arc<dyn Store>,
    ) -> Result<(Arc<Self>, impl Future<Output = ()> + Send + use<>)> {
        let (revision, changes) = (watch::Sender::new(0), broadcast::Sender::new(CHANGE_BUFFER_SIZE));
        let desired = broadcast::Sender::new(CHANGE_BUFFER_SIZE);
        let view =
            Arc::new(Self { tables: RwLock::default(), freshness: Mutex::default(), revision, changes, desired });
        let mut watch = view.reload(&store).await?;
        let followed = Arc::clone(&view);
        let follow = async move {
            while let Some(first) = watch.next().await {
                // Take all events that are ready, so that a transaction is applied whole. Its events arrive together.
                let mut events = Vec::new();
                let mut next = Some(first);
                while let Some(Ok(event)) = next {
                    events.push(event);
                    next = watch.next().now_or_never().flatten();
                }
                followed.apply(&events);
                if next.is_some() {
                    // The watch fell behind the kept history, or the backend failed, so reload everything.
                    match followed.reload_until_done(&store).await {
                        Some(again) => watch = again,
                        None => return,
                    }
                }
            }
        };
        Ok((view, follow))
    }

    /// Retries the reload until it succeeds. Returns `None` if the store was closed.
    async fn reload_until_done(&self, store: &Arc<dyn Store>) -> Option<crate::Watch> {
        loop {
            match self.reload(store).await {
                Ok(watch) => return Some(watch),
                Err(Error::Closed) => return None,
                Err(error) => {
                    tracing::error!(%error, "cannot read the store; retrying");
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            }
        }
    }

    async fn reload(&self, store: &Arc<dyn Store>) -> Result<crate::Watch> {
        let all = store.select(&LOADED_SELECTIONS).await?;
        let mut tables = Tables { accounts_revision: all.revision, ..Tables::default() };
        self.lock_freshness().reload(&all.entries);
        // Each entry is dropped once it is decoded, so that the store is not in memory twice.
        for entry in all.entries {
            tables.put(&entry);
        }
        // Watch every key, not only those in the view. Otherwise a reader that waits for the store's last revision
        // would hang if that revision changed another key, such as an account's.
        let watch = store.watch("", all.revision + 1).await?;
        *self.tables.write().unwrap_or_else(std::sync::PoisonError::into_inner) = tables;
        self.revision.send_replace(all.revision);
        // There may be no receiver.
        let _ = self.changes.send(Change::Everything);
        let _ = self.desired.send(DesiredStateChange::Everything);
        Ok(watch)
    }

    fn apply(&self, events: &[Event]) {
        let Some(last) = events.last() else { return };
        let mut touched = BTreeMap::new();
        let mut desired: Vec<DesiredStateChange> =
            events.iter().filter_map(|event| desired_state_change_for(event.key())).collect();
        {
            let mut tables = self.tables.write().unwrap_or_else(std::sync::PoisonError::into_inner);
            for event in events {
                if event.key().starts_with(records::ACCOUNTS_PREFIX) {
                    tables.accounts_revision = event.revision;
                }
                let about = instance_id_in_key(event.key());
                // Look up the owner before and after the event: a deleted instance has none after it, and a new one
                // none before.
                let mut touch = |tables: &Tables| {
                    let owner = about.as_ref().and_then(|id| Some((id.clone(), tables.owner(id)?)));
                    touched.extend(owner);
                };
                touch(&tables);
                let cluster = |tables: &Tables| {
                    let status = &tables.status.get(about.as_ref()?)?.value;
                    Some((status.cluster_id?, status.hibernation.is_some(), status.history.retention_state()))
                };
                let before = cluster(&tables);
                match &event.kind {
                    EventKind::Put(entry) => {
                        tables.put(entry);
                        self.lock_freshness().apply_change(&entry.key, Some(entry));
                    }
                    EventKind::Delete { key } => {
                        tables.delete(key);
                        self.lock_freshness().apply_change(key, None);
                    }
                }
                if cluster(&tables) != before {
                    desired.extend(about.clone().map(DesiredStateChange::Backups));
                }
                touch(&tables);
            }
        }
        self.revision.send_replace(last.revision);
        for desired in desired {
            let _ = self.desired.send(desired);
        }
        for (id, (account, region)) in touched {
            let _ = self.changes.send(Change::Instance { id, account, region });
        }
    }

    /// Shows a status that could not be recorded, until the store has a newer one.
    pub fn show_unrecorded_status(&self, id: &InstanceId, status: Status) {
        let owner = {
            let mut tables = self.tables.write().unwrap_or_else(std::sync::PoisonError::into_inner);
            let Some(owner) = tables.owner(id) else { return };
            if tables.latest_status(id).is_some_and(|shown| *shown == status) {
                return;
            }
            tables.unrecorded.insert(id.clone(), Arc::new(status));
            owner
        };
        let (account, region) = owner;
        // There may be no receiver.
        let _ = self.changes.send(Change::Instance { id: id.clone(), account, region });
    }

    /// The revision that the view has reached.
    pub fn revision(&self) -> u64 {
        *self.revision.borrow()
    }

    /// Returns a revision since which no user, key pair or policy has changed, up to the view's own revision.
    pub fn accounts_revision(&self) -> u64 {
        self.read_tables().accounts_revision
    }

    /// A channel with the view's revision, which changes whenever a record does.
    pub fn subscribe_to_revision(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// Subscribes to changes. Each is sent once the view shows it. A receiver that falls far behind gets a lag error.
    pub fn subscribe_to_changes(&self) -> broadcast::Receiver<Change> {
        self.changes.subscribe()
    }

    /// Subscribes to the changes that the controller must react to. Each is sent once the view shows it.
    pub fn subscribe_to_desired_state(&self) -> broadcast::Receiver<DesiredStateChange> {
        self.desired.subscribe()
    }

    /// Waits until the view shows all of the transaction that made `revision`.
    pub async fn wait_for_revision(&self, revision: u64) {
        let mut reached = self.revision.subscribe();
        // The sender lives as long as `self`, so waiting cannot fail.
        let _ = reached.wait_for(|now| *now >= revision).await;
    }

    fn lock_freshness(&self) -> MutexGuard<'_, Freshness> {
        self.freshness.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn read_tables(&self) -> RwLockReadGuard<'_, Tables> {
        self.tables.read().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// The instance `id`, with its revision for a guarded write.
    pub fn instance(&self, id: &InstanceId) -> Option<Record<Arc<Instance>>> {
        self.read_tables().instances.get(id).cloned()
    }

    /// The latest status of instance `id`, even if it could not be recorded. Absent before the first reconciliation.
    pub fn status(&self, id: &InstanceId) -> Option<Arc<Status>> {
        self.read_tables().latest_status(id)
    }

    /// The recorded status of instance `id`, with its revision for a guarded write.
    pub fn recorded_status(&self, id: &InstanceId) -> Option<Record<Arc<Status>>> {
        self.read_tables().status.get(id).cloned()
    }

    /// The revision of the certificates of instance `id`, if it has any.
    pub fn certificates_revision(&self, id: &InstanceId) -> Option<u64> {
        self.read_tables().certificates.get(id).copied()
    }

    /// How many instances there are.
    pub fn instance_count(&self) -> usize {
        self.read_tables().instances.len()
    }

    /// Every instance, in order of IDs.
    pub fn instance_ids(&self) -> Vec<InstanceId> {
        self.read_tables().instances.keys().cloned().collect()
    }

    /// Every instance that satisfies `wanted`, in order of IDs.
    pub fn instances_where(&self, wanted: impl Fn(&Instance) -> bool) -> Vec<Arc<Instance>> {
        self.read_tables().instances.values().map(|record| &record.value).filter(|one| wanted(one)).cloned().collect()
    }

    /// Every instance of an account in a region, oldest first.
    pub fn instances_of(&self, account: &str, region: &str) -> Vec<Arc<Instance>> {
        let tables = self.read_tables();
        let all = tables.by_owner.get(&(account.to_owned(), region.to_owned()));
        all.map_or_else(Vec::new, |all| all.values().cloned().collect())
    }

    /// Returns the instances at `positions` in [`instances_of`](Self::instances_of), and the length of that list.
    pub fn instances_page(&self, account: &str, region: &str, positions: Range<usize>) -> (Vec<Arc<Instance>>, usize) {
        let tables = self.read_tables();
        let Some(all) = tables.by_owner.get(&(account.to_owned(), region.to_owned())) else { return (Vec::new(), 0) };
        (all.values().skip(positions.start).take(positions.len()).cloned().collect(), all.len())
    }

    /// How many instances an account has in a region.
    pub fn count_instances_of(&self, account: &str, region: &str) -> usize {
        self.read_tables().by_owner.get(&(account.to_owned(), region.to_owned())).map_or(0, BTreeMap::len)
    }

    /// The task `id`.
    pub fn task(&self, id: &str) -> Option<Arc<Task>> {
        self.read_tables().tasks.get(id).map(|record| Arc::clone(&record.value))
    }

    /// The newest tasks of an account in a region that satisfy `wanted`, up to `most` of them.
    pub fn tasks_of_account(
        &self,
        account: &str,
        region: &str,
        most: usize,
        wanted: impl Fn(&Task) -> bool,
    ) -> Vec<Arc<Task>> {
        self.read_tables().tasks.of_owner(account, region).filter(|task| wanted(task)).take(most).cloned().collect()
    }

    /// Every task of an instance, newest first.
    pub fn tasks_of_instance(&self, id: &InstanceId) -> Vec<Arc<Task>> {
        self.read_tables().tasks.of_instance(id).map(|record| Arc::clone(&record.value)).collect()
    }

    /// The open tasks of an instance, with their revisions for guarded writes.
    pub fn open_tasks(&self, id: &InstanceId) -> Vec<Record<Arc<Task>>> {
        self.read_tables().tasks.of_instance(id).filter(|record| record.value.is_open()).cloned().collect()
    }

    /// Counts the tasks, grouped by the key that `sort` returns.
    pub fn count_tasks<K: Ord>(&self, sort: impl Fn(&Task) -> K) -> BTreeMap<K, usize> {
        let mut counts = BTreeMap::new();
        for task in self.read_tables().tasks.all() {
            *counts.entry(sort(task)).or_default() += 1;
        }
        counts
    }

    /// Every task that satisfies `wanted`, newest first.
    pub fn tasks_where(&self, wanted: impl Fn(&Task) -> bool) -> Vec<Arc<Task>> {
        let mut found: Vec<_> = self.read_tables().tasks.all().filter(|task| wanted(task)).cloned().collect();
        found.sort_by(|a, b| b.created_at.cmp(&a.created_at).then_with(|| a.id.cmp(&b.id)));
        found
    }

    /// Every snapshot policy of an instance, by name.
    pub fn policies_of(&self, id: &InstanceId) -> Vec<Arc<SnapshotPolicy>> {
        entries_of_instance(&self.read_tables().policies, id)
    }

    /// Every recorded snapshot of an instance, sorted by name. The instance may have been deleted.
    pub fn snapshots_of(&self, id: &InstanceId) -> Vec<Arc<Snapshot>> {
        entries_of_instance(&self.read_tables().snapshots, id)
    }

    /// The result of the latest storage probes.
    pub fn backup_storage_health(&self) -> Arc<StorageHealth> {
        Arc::clone(&self.read_tables().backup_storage)
    }

    /// Every Prometheus instance that cetcd runs, sorted by ID.
    pub fn prometheus_instances(&self) -> Vec<Arc<Prometheus>> {
        self.read_tables().prometheus.values().cloned().collect()
    }

    /// Every Prometheus instance that has a desired state or a status.
    pub fn prometheus_ids(&self) -> BTreeSet<PrometheusId> {
        let tables = self.read_tables();
        tables.prometheus.keys().chain(tables.prometheus_status.keys()).cloned().collect()
    }

    /// The recorded status of the Prometheus instance `id`. Absent before its first reconciliation.
    pub fn prometheus_status(&self, id: &PrometheusId) -> Option<Arc<PrometheusStatus>> {
        self.read_tables().prometheus_status.get(id).cloned()
    }

    /// The instances that the Prometheus instance `id` should scrape, with their statuses, sorted by ID. Those that are
    /// being deleted or released are left out.
    pub fn instances_scraped_by(&self, id: &PrometheusId) -> Vec<(Arc<Instance>, Option<Arc<Status>>)> {
        let tables = self.read_tables();
        let all = tables.instances.values().map(|record| &record.value);
        all.filter(|instance| desired_prometheus(instance) == Some(id.as_str()) && !instance.spec.requests.is_leaving())
            .map(|instance| (Arc::clone(instance), tables.latest_status(&instance.id)))
            .collect()
    }

    /// The record of a deleted instance whose WAL archive has not expired.
    pub fn kept_archive(&self, id: &InstanceId) -> Option<Arc<KeptArchive>> {
        self.read_tables().kept_archives.get(id).cloned()
    }

    /// Every deleted instance that has such a record.
    pub fn kept_archive_ids(&self) -> Vec<InstanceId> {
        self.read_tables().kept_archives.keys().cloned().collect()
    }

    /// The record of a deleted instance's quarantined data.
    pub fn kept_data(&self, id: &InstanceId) -> Option<Arc<KeptData>> {
        self.read_tables().kept_data.get(id).cloned()
    }

    /// All such records.
    pub fn all_kept_data(&self) -> Vec<Arc<KeptData>> {
        self.read_tables().kept_data.values().cloned().collect()
    }

    /// The snapshots of all instances that were taken for a copy.
    pub fn snapshots_for_copies(&self) -> Vec<Arc<Snapshot>> {
        self.read_tables().snapshots.values().filter(|snapshot| snapshot.for_copy).cloned().collect()
    }

    /// The service's running time, as it was last stored.
    pub fn running_time(&self) -> RunningTime {
        self.read_tables().running_time
    }

    /// The owner's decisions about an instance's history.
    pub fn ancestry(&self, id: &InstanceId) -> Ancestry {
        self.read_tables().ancestries.get(id).cloned().unwrap_or_default()
    }

    /// The last name and settings of a deleted instance, from its WAL archive or its snapshots.
    pub fn last_outline(&self, id: &InstanceId) -> Option<Outline> {
        let kept = self.kept_archive(id).map(|kept| kept.outline.clone());
        kept.or_else(|| Outline::newest(self.snapshots_of(id).iter().map(AsRef::as_ref)).cloned())
    }

    /// Every instance that is gone and has a snapshot, a WAL archive or quarantined data.
    pub fn deleted_ids_with_backups(&self) -> Vec<InstanceId> {
        let tables = self.read_tables();
        let ids: BTreeSet<&InstanceId> = tables
            .snapshots
            .keys()
            .map(|(id, _)| id)
            .chain(tables.kept_archives.keys())
            .chain(tables.kept_data.keys())
            .collect();
        ids.into_iter().filter(|id| !tables.instances.contains_key(*id)).cloned().collect()
    }
}

/// The entries of one instance, by name.
fn entries_of_instance<T>(table: &BTreeMap<(InstanceId, String), Arc<T>>, id: &InstanceId) -> Vec<Arc<T>> {
    let from = (id.clone(), String::new());
    table.range(from..).take_while(|((owner, _), _)| owner == id).map(|(_, value)| Arc::clone(value)).collect()
}

impl Tables {
    fn put(&mut self, entry: &Entry) {
        let result = self.try_put(entry);
        if let Err(error) = result {
            // One unreadable record must not hide the others.
            tracing::error!(key = entry.key, %error, "skipping an unreadable record");
        }
    }

    fn try_put(&mut self, entry: &Entry) -> Result<()> {
        if entry.key.starts_with(INSTANCES_PREFIX) {
            let record: Record<Instance> = records::decode(entry)?;
            let owner = (record.value.account.clone(), record.value.region.clone());
            let id = record.value.id.clone();
            let instance = Arc::new(record.value);
            // An instance's owner and creation time never change, so there is no old index entry to remove.
            let place = (instance.created_at, id.clone());
            self.by_owner.entry(owner).or_default().insert(place, Arc::clone(&instance));
            self.instances.insert(id, Record { value: instance, revision: record.revision });
        } else if let Some(id) = entry.key.strip_prefix(STATUS_PREFIX).and_then(InstanceId::parse) {
            let Record { value, revision } = records::decode(entry)?;
            self.unrecorded.remove(&id);
            self.status.insert(id, Record { value: Arc::new(value), revision });
        } else if let Some(id) = records::parse_certificates_key(&entry.key) {
            self.certificates.insert(id, entry.mod_revision);
        } else if entry.key.starts_with(TASKS_PREFIX) {
            let Record { value, revision } = records::decode(entry)?;
            self.tasks.put(Record { value: Arc::new(value), revision });
        } else if let Some((id, name)) = parse_instance_and_name(POLICIES_PREFIX, &entry.key) {
            self.policies.insert((id, name), Arc::new(records::decode(entry)?.value));
        } else if let Some((id, name)) = parse_instance_and_name(SNAPSHOTS_PREFIX, &entry.key) {
            self.snapshots.insert((id, name), Arc::new(records::decode(entry)?.value));
        } else if let Some(id) = entry.key.strip_prefix(PROMETHEUS_PREFIX).and_then(PrometheusId::parse) {
            self.prometheus.insert(id, Arc::new(records::decode(entry)?.value));
        } else if let Some(id) = entry.key.strip_prefix(PROMETHEUS_STATUS_PREFIX).and_then(PrometheusId::parse) {
            self.prometheus_status.insert(id, Arc::new(records::decode(entry)?.value));
        } else if let Some(id) = entry.key.strip_prefix(kept_archive::PREFIX).and_then(InstanceId::parse) {
            self.kept_archives.insert(id, Arc::new(records::decode(entry)?.value));
        } else if let Some(id) = entry.key.strip_prefix(kept_data::PREFIX).and_then(InstanceId::parse) {
            self.kept_data.insert(id, Arc::new(records::decode(entry)?.value));
        } else if let Some(id) = entry.key.strip_prefix(ancestry::PREFIX).and_then(InstanceId::parse) {
            self.ancestries.insert(id, records::decode(entry)?.value);
        } else if entry.key == records::STORAGE_HEALTH_KEY {
            self.backup_storage = Arc::new(records::decode(entry)?.value);
        } else if entry.key == crate::running_time::KEY {
            self.running_time = records::decode(entry)?.value;
        }
        Ok(())
    }

    /// The latest status of an instance, even if it could not be recorded.
    fn latest_status(&self, id: &InstanceId) -> Option<Arc<Status>> {
        self.unrecorded.get(id).or_else(|| self.status.get(id).map(|record| &record.value)).cloned()
    }

    /// Account and region of an instance.
    fn owner(&self, id: &InstanceId) -> Option<(String, String)> {
        let instance = &self.instances.get(id)?.value;
        Some((instance.account.clone(), instance.region.clone()))
    }

    fn delete(&mut self, key: &str) {
        if let Some(id) = key.strip_prefix(INSTANCES_PREFIX).and_then(InstanceId::parse) {
            if let Some(gone) = self.instances.remove(&id) {
                let owner = (gone.value.account.clone(), gone.value.region.clone());
                if let Some(all) = self.by_owner.get_mut(&owner) {
                    all.remove(&(gone.value.created_at, id));
                    if all.is_empty() {
                        self.by_owner.remove(&owner);
                    }
                }
            }
        } else if let Some(id) = key.strip_prefix(STATUS_PREFIX).and_then(InstanceId::parse) {
            self.status.remove(&id);
            self.unrecorded.remove(&id);
        } else if let Some(id) = records::parse_certificates_key(key) {
            self.certificates.remove(&id);
        } else if let Some(task) = task_id_in_key(key) {
            self.tasks.remove(task);
        } else if let Some(id_and_name) = parse_instance_and_name(POLICIES_PREFIX, key) {
            self.policies.remove(&id_and_name);
        } else if let Some(id_and_name) = parse_instance_and_name(SNAPSHOTS_PREFIX, key) {
            self.snapshots.remove(&id_and_name);
        } else if let Some(id) = key.strip_prefix(kept_archive::PREFIX).and_then(InstanceId::parse) {
            self.kept_archives.remove(&id);
        } else if let Some(id) = key.strip_prefix(kept_data::PREFIX).and_then(InstanceId::parse) {
            self.kept_data.remove(&id);
        } else if let Some(id) = key.strip_prefix(ancestry::PREFIX).and_then(InstanceId::parse) {
            self.ancestries.remove(&id);
        } else if let Some(id) = key.strip_prefix(PROMETHEUS_PREFIX).and_then(PrometheusId::parse) {
            self.prometheus.remove(&id);
        } else if let Some(id) = key.strip_prefix(PROMETHEUS_STATUS_PREFIX).and_then(PrometheusId::parse) {
            self.prometheus_status.remove(&id);
        }
    }
}

/// Returns the notice for the controller if the record at `key` has changed.
fn desired_state_change_for(key: &str) -> Option<DesiredStateChange> {
    let instance = key.strip_prefix(INSTANCES_PREFIX).and_then(InstanceId::parse).map(DesiredStateChange::Instance);
    let backups = || {
        parse_instance_and_name(POLICIES_PREFIX, key)
            .or_else(|| parse_instance_and_name(SNAPSHOTS_PREFIX, key))
            .map(|(id, _)| DesiredStateChange::Backups(id))
    };
    let decided = || key.strip_prefix(ancestry::PREFIX).and_then(InstanceId::parse).map(DesiredStateChange::Backups);
    instance.or_else(backups).or_else(decided)
}

/// Returns the instance that the record at `key` belongs to, for the records that the live streams show.
fn instance_id_in_key(key: &str) -> Option<InstanceId> {
    let shown = [INSTANCES_PREFIX, STATUS_PREFIX, TASKS_PREFIX, POLICIES_PREFIX, SNAPSHOTS_PREFIX, EVENTS_PREFIX];
    let rest = shown.into_iter().find_map(|prefix| key.strip_prefix(prefix))?;
    InstanceId::parse(rest.split('/').next()?)
}

fn task_id_in_key(key: &str) -> Option<&str> {
    key.strip_prefix(TASKS_PREFIX)?.split_once('/').map(|(_, task)| task)
}

/// The instance and the name in a key.
fn parse_instance_and_name(prefix: &str, key: &str) -> Option<(InstanceId, String)> {
    let (id, name) = key.strip_prefix(prefix)?.split_once('/')?;
    Some((InstanceId::parse(id)?, name.to_owned()))
}
