//! Runs the WAL archives: their archivers, bases, retention and restore tests. [`cetcd_archive::plan`] decides the work.

#![expect(clippy::disallowed_methods, reason = "pauses and the clock of retention need the monotonic clock")]

mod keeper;
mod metrics;
mod pressure;
mod quota_guard;
mod restore_tests;
mod spot_checks;
mod supervisor;
mod test_size;
mod versions;
mod voters;
mod wakes;
mod watch;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_archive::plan::{Rebuilds, restores_from_archive_of};
use cetcd_archive::{
    Archive, Catalog, UploadRefusal, UploadTrial, VerificationResults,
    health::Health,
    plan::is_archived,
    record::{self, ArchiveRecord, Shipped},
};
use cetcd_backup_storage::StoredBackups;
use cetcd_core::{Instance, InstanceId, desired::default_archive::Disk, report::finding};
use cetcd_driver::{Driver, NextRun, Task};
use cetcd_rules::backups::restorable::predates_loss;
use cetcd_runtime::{WorkloadPrograms, Workloads};
use cetcd_store::{Store, view::View};
use jiff::Timestamp;
use prometheus_client::registry::Registry;
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

pub use self::{restore_tests::ArchiveTests, voters::watched_voters};
use self::{
    versions::NeededVersions,
    wakes::{MAX_PENDING_WAKES, Wake},
    watch::LeftoverSpoolUploader,
};
use crate::{Error, Result, World};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The dependencies and settings of [`Archives`].
pub struct Dependencies {
    /// The controller's interfaces to the outside world.
    pub world: World,
    /// Unlike the world's store, this one is writable on every replica, so that any of them can save a listing.
    pub store: Arc<dyn Store>,
    /// The instances.
    pub view: Arc<View>,
    /// The storage.
    pub backups: Arc<StoredBackups>,
    /// Runs the archivers of process members, unless an agent runs those members.
    pub local: Option<Arc<dyn Workloads>>,
    /// Seals the files of those archivers.
    pub programs: Arc<dyn WorkloadPrograms>,
    /// A directory with one folder for each attached cluster that this process watches or has watched.
    pub watchers_dir: PathBuf,
    /// The time between two segments of a busy cluster.
    pub interval: Duration,
    /// The size at which a spool takes no more segments.
    pub spool_bytes: u64,
}

/// The archives of all instances.
pub struct Archives {
    parts: Dependencies,
    /// A copy of the records, for conditions and metrics.
    records: Mutex<BTreeMap<InstanceId, ArchiveRecord>>,
    /// The newest reports. Only the leader has them.
    reports: Mutex<BTreeMap<InstanceId, Shipped>>,
    versions: Arc<NeededVersions>,
    wakes: broadcast::Sender<Wake>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns an error that may be temporary.
fn unavailable(reason: impl ToString) -> Error {
    cetcd_archive::Error::Unavailable(reason.to_string()).into()
}

impl Archives {
    /// Starts nothing yet.
    pub fn new(parts: Dependencies) -> Arc<Self> {
        let versions = Arc::new(NeededVersions::new(Arc::clone(&parts.world.external)));
        let wakes = broadcast::Sender::new(MAX_PENDING_WAKES);
        Arc::new(Self { parts, records: Mutex::default(), reports: Mutex::default(), versions, wakes })
    }

    /// Adds the archives' metrics.
    pub fn register_metrics(self: &Arc<Self>, registry: &mut Registry) {
        registry.register_collector(Box::new(metrics::Metrics(Arc::clone(self))));
    }

    /// The findings about an instance's archive.
    pub fn findings(&self, instance: &Instance, now: Timestamp) -> finding::Findings {
        let has_archive = is_archived(instance) || lock(&self.records).contains_key(&instance.id);
        if has_archive && !instance.spec.requests.deleting { self.health(instance, now).1.findings } else { Vec::new() }
    }

    /// Whether this server can run an archiver in pods, or beside process members.
    pub fn can_run_archiver(&self, in_pods: bool) -> bool {
        if in_pods { self.parts.backups.can_grant_uploads() } else { self.parts.local.is_some() }
    }

    /// See [`StoredBackups::try_archive_uploads`].
    pub async fn try_uploads(&self, in_pods: bool, bucket: Option<&str>) -> Result<UploadTrial, UploadRefusal> {
        self.parts.backups.try_archive_uploads(in_pods, bucket).await
    }

    /// See [`StoredBackups::archive_disk`].
    pub async fn disk(&self, bucket: Option<&str>) -> Option<Disk> {
        self.parts.backups.archive_disk(bucket).await
    }

    /// The record from memory. On a replica that does not lead, it can be two seconds old.
    pub fn cached_record(&self, id: &InstanceId) -> Option<ArchiveRecord> {
        let mut record = lock(&self.records).get(id).cloned()?;
        self.add_unstored_state(id, &mut record);
        Some(record)
    }

    fn health(&self, instance: &Instance, now: Timestamp) -> (ArchiveRecord, Health) {
        let record = self.cached_record(&instance.id).unwrap_or_default();
        let health = record.health(Some(instance), &self.parts.view.status(&instance.id).unwrap_or_default(), now);
        (record, health)
    }

    /// Adds the facts that are not stored: the archivers' newest reports, and the versions that are not installed.
    pub fn add_unstored_state(&self, id: &InstanceId, record: &mut ArchiveRecord) {
        self.add_reports(id, record);
        record.absent = self.versions.missing_versions(record, self.is_in_pods(id));
    }

    /// Whether the instance runs in pods. `None` for a deleted instance, whose archive can be restored into pods or
    /// processes.
    fn is_in_pods(&self, id: &InstanceId) -> Option<bool> {
        self.parts.view.instance(id).map(|found| found.value.spec.hosting.pod_placement().is_some())
    }

    /// Adds the archivers' newest reports. Only the leader has them.
    pub fn add_reports(&self, id: &InstanceId, record: &mut ArchiveRecord) {
        if let (Some(current), Some(shipped)) = (&record.current, lock(&self.reports).get(id))
            && current.timeline == shipped.timeline
        {
            record.shipped = shipped.clone();
        }
    }

    /// Keeps the copy of the records current, and uploads the spools of stopped watchers, until `stop`. Every replica runs
    /// this.
    pub async fn run_replica_tasks(self: Arc<Self>, stop: CancellationToken) {
        let own = Arc::clone(&self);
        let spools = Driver::new("archive spools", move || LeftoverSpoolUploader(Arc::clone(&own))).run(stop.clone());
        tokio::join!(Driver::new("archive records", move || RecordRefresher(Arc::clone(&self))).run(stop), spools);
    }

    /// Reads all records into memory. Errors are ignored: the store logs its own failures, and a stale copy shows up as
    /// archive lag.
    pub async fn refresh_cached_records(&self) {
        if let Ok(records) = record::all(self.parts.store.as_ref()).await {
            *lock(&self.records) = records.into_iter().collect();
        }
    }

    async fn read_record(&self, id: &InstanceId) -> Result<Option<ArchiveRecord>> {
        let Some(mut found) = record::get(self.parts.store.as_ref(), id).await? else { return Ok(None) };
        self.add_reports(id, &mut found.value);
        Ok(Some(found.value))
    }

    /// Changes a record as the leader.
    async fn update_record(&self, id: &InstanceId, change: &RecordUpdate<'_>) -> Result<()> {
        self.update_record_in(self.parts.world.store.as_ref(), id, change).await
    }

    async fn update_record_in(&self, store: &dyn Store, id: &InstanceId, change: &RecordUpdate<'_>) -> Result<()> {
        let record = record::update(store, id, change).await?;
        if record != ArchiveRecord::default() {
            lock(&self.records).insert(id.clone(), record);
        }
        Ok(())
    }

    /// Opens an archive for a request. Returns `None` if the instance has no backup key, or if the archive is being deleted.
    pub async fn open(&self, id: &InstanceId) -> Result<Option<Archive>> {
        let archive = self.parts.backups.archive(id).await?;
        let shipped = self.read_record(id).await?.unwrap_or_default().shipped;
        Ok(archive.map(|archive| archive.with_live_observation(shipped.timeline, shipped.stored)))
    }

    async fn require_archive(&self, id: &InstanceId) -> Result<Archive> {
        let archive = self.parts.backups.archive(id).await?;
        archive.ok_or_else(|| unavailable("the archive is being deleted, or its backup key is missing"))
    }

    /// Lists an archive. Returns its record as of that listing, and stores the result if `save` is set.
    pub async fn list(&self, id: &InstanceId, save: bool) -> Result<(ArchiveRecord, Catalog)> {
        // Read the record first, so that everything that it reports as stored must be in the listing.
        let before = self.read_record(id).await?.unwrap_or_default();
        let (listed, now) = (self.catalog(id, &before).await, self.parts.world.clock.now());
        let change = |record: &mut ArchiveRecord| match &listed {
            _ if record.current != before.current => {}
            Ok(catalog) => {
                record.record_listing(catalog, before.shipped.stored, now);
                record.record_sizes(catalog, &before.shipped);
            }
            Err(error) => record.scan.failure = Some(error.to_string()),
        };
        // A store that refuses writes must not keep a restore from finding its data.
        if save
            && !before.locations.is_empty()
            && let Err(error) = self.update_record_in(self.parts.store.as_ref(), id, &change).await
        {
            tracing::warn!(instance = %id, %error, "cannot record the contents of the WAL archive");
        }
        let mut record = before.clone();
        change(&mut record);
        record.awaits_report = self.predates_loss(id, before.shipped.flushed_at);
        Ok((record, listed?))
    }

    /// The records that show whether a moment of the archive of `id` is being rebuilt.
    fn rebuilds(&self, id: &InstanceId) -> Rebuilds {
        let view = &self.parts.view;
        let with_status = |instance: Arc<Instance>| {
            let status = view.status(&instance.id).unwrap_or_default();
            (instance, status)
        };
        let restoring = view.instances_where(|instance| restores_from_archive_of(instance, id));
        Rebuilds {
            own: view.instance(id).map(|found| found.value).zip(view.status(id)),
            snapshots: view.snapshots_of(id),
            restores: restoring.into_iter().map(with_status).collect(),
        }
    }

    /// See [`predates_loss`].
    fn predates_loss(&self, id: &InstanceId, flushed_at: Option<Timestamp>) -> bool {
        let (view, now) = (&self.parts.view, self.parts.world.clock.now());
        let records = view.instance(id).zip(view.status(id));
        records.is_some_and(|(instance, status)| predates_loss(flushed_at, &instance.value, &status, now))
    }

    async fn catalog(&self, id: &InstanceId, record: &ArchiveRecord) -> Result<Catalog> {
        let Some(archive) = self.parts.backups.archive(id).await? else {
            let is_expected = record.is_discarded || record.locations.is_empty();
            return if is_expected { Ok(Catalog::default()) } else { Err(unavailable("the backup key is missing")) };
        };
        let catalog = archive.catalog().await?;
        // A listing that overlaps a merge can miss both the merged segment and its parts.
        let has_shrunk = record.summary().timelines.iter().any(|known| {
            catalog.timeline(&known.id).is_some_and(|listed| listed.furthest_point().index < known.reached.index)
        });
        Ok(if has_shrunk { archive.catalog().await? } else { catalog })
    }

    /// Tries to install the etcd versions that an archive needs, and notes in `record` which are still absent.
    pub async fn check_versions(&self, id: &InstanceId, record: &mut ArchiveRecord) {
        self.versions.install_missing(record, self.is_in_pods(id)).await;
        record.absent = self.versions.missing_versions(record, self.is_in_pods(id));
    }

    /// Records which objects cannot be read. Returns whether that has changed.
    async fn record_unreadable_objects(&self, id: &InstanceId) -> Result<bool> {
        let found = self.require_archive(id).await?.find_unreadable().await?;
        let has_changed = self.read_record(id).await?.is_some_and(|record| record.unreadable.names != found.names);
        if has_changed {
            self.update_record_in(self.parts.store.as_ref(), id, &|record| record.unreadable.clone_from(&found))
                .await?;
        }
        Ok(has_changed)
    }

    /// Reads every object, and records the result.
    pub async fn verify(&self, id: &InstanceId) -> Result<VerificationResults> {
        let mut verified = self.require_archive(id).await?.verify().await;
        // A base whose manifest is in a cold storage class looks damaged until it is recorded as unreadable.
        let is_suspect = verified
            .as_ref()
            .map_or_else(cetcd_archive::Error::is_unreadable_object, |found| !found.damaged.is_empty());
        let has_skipped = self.read_record(id).await?.is_some_and(|record| !record.unreadable.is_empty());
        if (is_suspect || has_skipped) && self.record_unreadable_objects(id).await? {
            verified = self.require_archive(id).await?.verify().await;
        }

        let findings = verified?;
        let change = |record: &mut ArchiveRecord| {
            record.damaged.clear();
            record.record_findings(&findings);
        };
        self.update_record_in(self.parts.store.as_ref(), id, &change).await?;
        let (mut record, _) = self.list(id, true).await?;
        self.check_versions(id, &mut record).await;
        Ok(findings)
    }
}

type RecordUpdate<'a> = dyn Fn(&mut ArchiveRecord) + Send + Sync + 'a;

struct RecordRefresher(Arc<Archives>);

impl Task for RecordRefresher {
    async fn step(&mut self) -> NextRun {
        self.0.refresh_cached_records().await;
        NextRun::After(POLL_INTERVAL * 2)
    }
}
