//! Probes the buckets that new backups go to, and records which of them fail and whether the store is copied.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cetcd_archive::record::ArchiveRecord;
use cetcd_core::{
    Clock, InstanceId,
    recorded::backup::{CopyFailure, PossibleClone, Shortage, StorageFailure, StorageHealth, buckets_in_use},
};
use cetcd_driver::{Driver, NextRun, Task};
use cetcd_rules::{backups::space::SpaceDemand, diagnosis::checks::backups::storage_event};
use cetcd_store::{
    MAX_CONFLICT_ATTEMPTS, Store, Txn, events,
    records::{self, STORAGE_HEALTH_KEY},
    retry,
    view::View,
};
use futures::StreamExt;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Backups, StoredBackups};

/// How often the buckets in use are looked up. A new bucket and a failing one are probed this often.
const TICK_INTERVAL: Duration = Duration::from_secs(5);
/// Working buckets are probed after this many ticks, or at the first tick after a backup request failed.
const TICKS_BETWEEN_PROBES: u32 = 12;
/// Listings are billed, so a working bucket gets a full probe only once in this many cycles.
const CYCLES_BETWEEN_FULL_PROBES: u32 = 30;
/// With more instances, the space is forecast once in a cycle instead of at every tick.
const MAX_INSTANCES_FOR_TICK_FORECAST: usize = 100;
const MAX_CONCURRENT_PROBES: usize = 8;
/// A failed copy of the store is reported after this many ticks. That leaves time for its retry after an outage.
const COPY_FAILURE_GRACE_TICKS: u32 = 5;

/// The outcome of the latest attempt to copy the metadata store to backup storage.
#[derive(Debug, Clone, Default)]
pub enum CopyOutcome {
    /// No attempt has finished since this control plane began to lead.
    #[default]
    Unknown,
    /// The copy was stored, or none was needed.
    Succeeded,
    /// The attempt failed with this error.
    Failed(String),
}

/// Adds the archivers' newest reports to an archive's record.
type AddReports = dyn Fn(&InstanceId, &mut ArchiveRecord) + Send + Sync;

/// The leader's storage probe.
#[derive(Clone)]
pub struct StorageProbe {
    /// The storage.
    pub backups: Arc<StoredBackups>,
    /// Where the result is recorded.
    pub store: Arc<dyn Store>,
    /// Shows the buckets in use and the last result.
    pub view: Arc<View>,
    /// The clock for the times of failures.
    pub clock: Arc<dyn Clock>,
    /// The outcome of the last upload of the store. A storage can accept the probe and still refuse the store, for
    /// example because of its prefix or its size.
    pub store_copy: watch::Receiver<CopyOutcome>,
    /// Completes an archive's size, because its stored record can lack the uploads since the last listing.
    pub add_reports: Arc<AddReports>,
    /// See [`StorageHealth::receiver_lost_at`].
    pub receiver_lost_at: Option<jiff::Timestamp>,
}

struct ProbeTask {
    probe: StorageProbe,
    /// The position within a cycle of [`TICKS_BETWEEN_PROBES`].
    tick: u32,
    cycle: u32,
    working: BTreeSet<Option<String>>,
    /// Consecutive ticks at which the storage was writable and the store's copy had failed.
    ticks_without_copy: u32,
    probed: CancellationToken,
}

impl ProbeTask {
    /// Forecasts the space in the backup folder. The last result stays while the folder cannot be measured.
    async fn forecast_shortage(&self, health: &StorageHealth) -> Option<Shortage> {
        let StorageProbe { backups, view, clock, add_reports, .. } = &self.probe;
        if !backups.is_folder() {
            return None;
        }
        let known = view.backup_storage_health().shortage;
        let instances = view.instances_where(|instance| !instance.spec.requests.deleting);
        if health.failure(None).is_some() || (instances.len() > MAX_INSTANCES_FOR_TICK_FORECAST && self.tick != 1) {
            return known;
        }

        let mut demand = SpaceDemand::default();
        for instance in instances {
            demand.add_instance(&instance.spec, &view.policies_of(&instance.id), &view.snapshots_of(&instance.id));
            if instance.spec.meta.archive_days.is_some() {
                let Ok(mut archive) = backups.archive_record(&instance.id).await else { return known };
                add_reports(&instance.id, &mut archive);
                demand.add_archive(&instance.spec, archive.at_base.0, archive.stored_bytes());
            }
        }
        backups.set_demand(&demand);

        let Some(folder) = backups.folder_space(None).await else { return known };
        backups.keep_room_beside_archives(demand.room_beside_archives(&folder)).await;
        demand.shortage(&folder, known, clock.now())
    }

    fn possible_clone(&self) -> Option<PossibleClone> {
        let location = self.probe.backups.tenure().rights().prefix?.location();
        let reported = self.probe.view.backup_storage_health().possible_clone.clone();
        let since = reported.map_or_else(|| self.probe.clock.now(), |reported| reported.since);
        Some(PossibleClone { since, location })
    }

    /// Returns the failed upload of the metadata store to report. An unwritable storage is reported by its probe instead.
    fn copy_failure(&mut self, health: &StorageHealth) -> Option<CopyFailure> {
        let ticks = std::mem::take(&mut self.ticks_without_copy);
        if health.failure(None).is_some_and(|failure| !failure.writable) {
            return None;
        }
        let reported = self.probe.view.backup_storage_health().store_copy.clone();
        match &*self.probe.store_copy.borrow() {
            CopyOutcome::Unknown => reported,
            CopyOutcome::Succeeded => None,
            CopyOutcome::Failed(reason) => {
                self.ticks_without_copy = ticks.saturating_add(1);
                let overdue = (ticks >= COPY_FAILURE_GRACE_TICKS).then(|| self.probe.clock.now());
                let since = reported.map(|failure| failure.since).or(overdue)?;
                Some(CopyFailure { since, reason: reason.clone() })
            }
        }
    }
}

impl Task for ProbeTask {
    async fn step(&mut self) -> NextRun {
        self.probe.backups.check_backup_folder().await;
        if self.probe.backups.take_probe_request() {
            self.working.clear();
        }
        let mut routine = BTreeSet::new();
        if self.tick == 0 {
            self.cycle = (self.cycle + 1) % CYCLES_BETWEEN_FULL_PROBES;
            routine = std::mem::take(&mut self.working);
        }
        if self.cycle == 0 {
            routine.clear();
        }

        let was_working = self.working.contains(&None);
        self.tick = (self.tick + 1) % TICKS_BETWEEN_PROBES;
        let mut health = self.probe.probe_buckets(&mut self.working, &routine).await;
        health.store_copy = self.copy_failure(&health);
        health.shortage = self.forecast_shortage(&health).await;
        health.possible_clone = self.possible_clone();
        health.receiver_lost_at = self.probe.receiver_lost_at;
        self.probe.record_health(&health).await;
        if !self.probed.is_cancelled() {
            self.probed.cancel();
            if let Err(error) = self.probe.backups.forget_unused_locations().await {
                tracing::warn!(%error, "cannot remove unused locations from the list of backup storage locations");
            }
        }
        if !was_working
            && self.working.contains(&None)
            && let Err(error) = self.probe.backups.renew_earlier_credentials().await
        {
            tracing::warn!(%error, "cannot renew the credentials of earlier backup storage locations");
        }
        NextRun::After(TICK_INTERVAL)
    }
}

impl StorageProbe {
    /// Runs until `stop`. Cancels `probed` once the first result is visible.
    pub async fn run(self, probed: CancellationToken, stop: CancellationToken) {
        let probing = move || ProbeTask {
            probe: self.clone(),
            tick: 0,
            cycle: 0,
            working: BTreeSet::new(),
            ticks_without_copy: 0,
            probed: probed.clone(),
        };
        Driver::new("storage probe", probing).run(stop).await;
    }

    /// Probes the buckets in use that are not known to be `working`. Those in `routine` passed their last probe.
    async fn probe_buckets(
        &self,
        working: &mut BTreeSet<Option<String>>,
        routine: &BTreeSet<Option<String>>,
    ) -> StorageHealth {
        let mut buckets = BTreeSet::from([None]);
        for instance in self.view.instances_where(|instance| !instance.spec.requests.deleting) {
            buckets.extend(buckets_in_use(&instance, &self.view.policies_of(&instance.id)));
        }
        let due: Vec<Option<String>> = buckets.difference(working).cloned().collect();
        let probes = futures::stream::iter(due).map(|bucket| async move {
            (self.backups.probe(bucket.as_deref(), routine.contains(&bucket)).await, bucket)
        });
        let results: Vec<_> = probes.buffered(MAX_CONCURRENT_PROBES).collect().await;

        let (known, mut health) = (self.view.backup_storage_health(), StorageHealth::default());
        for (result, bucket) in results {
            let before = known.failure(bucket.as_deref());
            let Err(failure) = result else {
                if before.is_some() {
                    tracing::info!(bucket, "the backup storage works again");
                }
                working.insert(bucket);
                continue;
            };
            if before.is_none() {
                tracing::error!(reason = failure.reason, "the backup storage probe failed");
            }
            let since = before.map_or_else(|| self.clock.now(), |before| before.since);
            health.failures.push(StorageFailure { since, ..failure });
        }
        health
    }

    async fn record_health(&self, health: &StorageHealth) {
        let before = self.view.backup_storage_health();
        if *health == *before {
            return;
        }

        match self.store.txn(Txn::new().put(STORAGE_HEALTH_KEY, records::encode(health))).await {
            Ok(outcome) => {
                self.view.wait_for_revision(outcome.revision).await;
                self.emit_events(&before, health).await;
            }
            Err(error) => tracing::warn!(%error, "cannot record the result of the storage probe"),
        }
    }

    /// Adds an event to each instance for which an outage has begun or ended.
    async fn emit_events(&self, before: &StorageHealth, after: &StorageHealth) {
        let store = self.store.as_ref();
        for instance in self.view.instances_where(|instance| !instance.spec.requests.deleting) {
            let policies = self.view.policies_of(&instance.id);
            let Some(event) = storage_event(&instance, &policies, before, after, self.clock.now()) else { continue };
            let written = retry(MAX_CONFLICT_ATTEMPTS, || async {
                let txn = events::with_backup_event(store, &instance.id, Txn::new(), event.clone()).await?;
                store.txn(txn).await.map(|outcome| outcome.succeeded.then_some(()))
            });
            if let Err(error) = written.await {
                tracing::warn!(%error, "cannot record the events of a storage outage");
                return;
            }
        }
    }
}
