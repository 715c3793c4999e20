//! Probes the buckets that new backups go to, and records which of them fail.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cetcd_core::{
    Clock,
    backup::{StorageFailure, StorageHealth, buckets_in_use},
};
use cetcd_driver::{Driver, Next, Task};
use cetcd_store::{
    Store, Txn,
    records::{self, BACKUP_STORAGE},
    view::View,
};
use futures::StreamExt;
use tokio_util::sync::CancellationToken;

use super::StoredBackups;

/// How often the buckets in use are looked up. A new bucket and a failing one are probed this often.
const TICK: Duration = Duration::from_secs(5);
/// Working buckets are probed after this many ticks, or at the first tick after a backup request failed.
const TICKS_BETWEEN_PROBES: u32 = 12;
const PROBES_AT_ONCE: usize = 8;

/// The leader's storage probe.
#[derive(Clone)]
pub struct StorageProbe {
    /// The storage.
    pub backups: Arc<StoredBackups>,
    /// Where the result is recorded.
    pub store: Arc<dyn Store>,
    /// Shows the buckets in use and the last result.
    pub view: Arc<View>,
    /// Dates failures.
    pub clock: Arc<dyn Clock>,
}

struct Probing {
    probe: StorageProbe,
    /// The position within a cycle of [`TICKS_BETWEEN_PROBES`].
    tick: u32,
    working: BTreeSet<Option<String>>,
    probed: CancellationToken,
}

impl Task for Probing {
    async fn step(&mut self) -> Next {
        self.probe.backups.watch_folder().await;
        if self.probe.backups.take_suspicion() || self.tick == 0 {
            self.working.clear();
        }
        let was_working = self.working.contains(&None);
        self.tick = (self.tick + 1) % TICKS_BETWEEN_PROBES;
        self.probe.probe(&mut self.working).await;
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
        Next::After(TICK)
    }
}

impl StorageProbe {
    /// Runs until `stop`. Cancels `probed` once the first result is visible.
    pub async fn run(self, probed: CancellationToken, stop: CancellationToken) {
        let probing =
            move || Probing { probe: self.clone(), tick: 0, working: BTreeSet::new(), probed: probed.clone() };
        Driver::new("storage probe", probing).run(stop).await;
    }

    /// Probes the buckets in use that are not known to be `working`.
    async fn probe(&self, working: &mut BTreeSet<Option<String>>) {
        let mut buckets = BTreeSet::from([None]);
        for instance in self.view.instances_where(|instance| !instance.spec.requests.deleting) {
            buckets.extend(buckets_in_use(&instance, &self.view.policies_of(&instance.id)));
        }
        let due: Vec<Option<String>> = buckets.difference(working).cloned().collect();
        let probes = futures::stream::iter(due)
            .map(|bucket| async move { (self.backups.probe(bucket.as_deref()).await, bucket) });
        let results: Vec<_> = probes.buffered(PROBES_AT_ONCE).collect().await;

        let (known, mut health) = (self.view.backup_storage(), StorageHealth::default());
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
        if health != *known {
            match self.store.txn(Txn::new().put(BACKUP_STORAGE, records::encode(&health))).await {
                Ok(outcome) => self.view.wait_for(outcome.revision).await,
                Err(error) => tracing::warn!(%error, "cannot record the result of the storage probe"),
            }
        }
    }
}
