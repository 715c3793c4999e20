//! Makes room for a scheduled snapshot in a backup folder. [`cetcd_rules::backups::space`] makes the decisions.

use std::time::Duration;

use cetcd_archive::record::{self, ArchiveRecord};
use cetcd_core::{
    Instance,
    desired::policy::Policy,
    observed::Observed,
    recorded::backup::Snapshot,
    report::{
        event::{Event, EventKind, Level},
        reason::Fact,
    },
};
use cetcd_rules::backups::space::{DefaultArchive, SnapshotAttempt, SpaceDecision, restore_bytes};
use cetcd_store::{
    Compare, Txn,
    records::{self, Record},
};

use super::{BackupController, Records, snapshot_by_name};
use crate::{
    Result,
    backups::take::{ObservedCluster, database_bytes, record_refused_attempt},
};

/// Keeps one transaction within the limits of a store in etcd.
const MAX_DELETIONS_PER_TXN: usize = 32;
const CUT_POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_CUT_POLLS: usize = 20;

impl BackupController {
    /// Returns whether the snapshot can be taken now. Otherwise a record has changed, and the planner decides again.
    pub(super) async fn make_room(
        &mut self,
        seen: &Records,
        snapshot: &Record<Snapshot>,
        observed: &Observed,
    ) -> Result<bool> {
        let policy = seen.policies.iter().find(|one| Some(one.value.name.as_str()) == snapshot.value.policy());
        let Some((instance, policy)) = seen.instance.as_ref().zip(policy) else { return Ok(true) };
        let Some(folder) = self.world.backups.folder_space(snapshot.value.bucket.as_deref()).await else {
            return Ok(true);
        };
        let certificates = self.memory.certificates.as_deref();
        let cluster = ObservedCluster { instance, status: &seen.status, observed, certificates };
        // If no member serves, no new snapshot would replace the deleted ones.
        let Some(database_bytes) = database_bytes(&self.world, &cluster).await else { return Ok(true) };

        let snapshots: Vec<Snapshot> = seen.snapshots.iter().map(|record| record.value.clone()).collect();
        // The data that a restore replaced fills the reserved space until the next snapshot is stored.
        let is_first_since = |at| snapshots.iter().all(|one| !one.is_good() || one.taken_at() <= at);
        let follows_restore = seen.status.restored.as_ref().is_some_and(|restored| is_first_since(restored.at));
        let reserved = restore_bytes(&instance.value.spec, database_bytes).max(folder.largest_restore);
        let meta = &instance.value.spec.meta;
        let attempt = SnapshotAttempt {
            policy: &policy.value,
            snapshots: &snapshots,
            folder: &folder,
            database_bytes,
            restore_bytes: if folder.is_shared && !follows_restore { reserved } else { 0 },
            has_archive: meta.archive_days.is_some() && !meta.has_default_archive_limit(),
            is_retry: snapshot.value.attempts > 0,
            holds_retention: seen.is_retention_suspended(&snapshots),
            spared: &seen.objects_exempt_from_retention(&snapshots),
            running_time: self.world.clock.running_time(),
        };

        match attempt.decide(self.now()) {
            SpaceDecision::Take => self.shrink_default_archive(&instance.value, &attempt).await.map(|shrank| !shrank),
            SpaceDecision::Reserved { needed } => {
                let reason = Fact::SpaceKeptForRestore { needed, free: folder.free };
                record_refused_attempt(&self.world, snapshot.clone(), reason.english()).await?;
                Ok(false)
            }
            SpaceDecision::Thin { surplus, successor } => {
                if self.check_stored_snapshots(seen).await? {
                    return Ok(false);
                }
                // A new snapshot is all the more urgent if the last one is damaged.
                if !self.verify_snapshot(successor).await {
                    return Ok(true);
                }
                self.mark_surplus_for_deletion(seen, policy, &surplus, successor).await?;
                Ok(false)
            }
        }
    }

    /// Lowers the size to which the default archive is held, or asks it to yield all its space. Then gives it a few
    /// seconds to do so. Returns whether it has shrunk, so that the disk must be measured again.
    async fn shrink_default_archive(&self, instance: &Instance, attempt: &SnapshotAttempt<'_>) -> Result<bool> {
        let Some(archives) = self.world.archive.as_ref().filter(|_| instance.spec.meta.has_default_archive_limit())
        else {
            return Ok(false);
        };
        let is_in_folder =
            |record: &ArchiveRecord| record.locations.iter().all(|place| place.name == attempt.folder.location);
        let Some(record) = archives.cached_record(instance).filter(is_in_folder) else { return Ok(false) };
        let Some(max_bytes) = record.chosen_max_bytes() else { return Ok(false) };

        let store = self.world.store.as_ref();
        let stored_bytes = record.stored_bytes();
        let limit = attempt.archive_limit(DefaultArchive { stored_bytes, max_bytes, squeezed_to: record.squeezed_to });
        if limit != record.squeezed_to {
            record::update(store, &self.id, |record| record.squeezed_to = limit).await?;
            if limit.is_some_and(|limit| stored_bytes > limit) && self.has_archive_shrunk(instance, &record).await {
                return Ok(true);
            }
        }

        let now = self.now();
        if record.is_yielding(now) || !attempt.needs_whole_archive(stored_bytes, now) {
            return Ok(false);
        }
        tracing::warn!(instance = %self.id, "deleting the default archive's moments, because the next snapshot needs their space");
        record::update(store, &self.id, |record| record.asked_to_yield_at = Some(now)).await?;
        Ok(self.has_archive_shrunk(instance, &record).await)
    }

    /// Waits a few seconds for a listing in which the archive is smaller than in `before`.
    async fn has_archive_shrunk(&self, instance: &Instance, before: &ArchiveRecord) -> bool {
        for _ in 0..MAX_CUT_POLLS {
            let present = self.world.archive.as_ref().and_then(|archives| archives.cached_record(instance));
            if present.is_some_and(|present| present.scan.bytes < before.scan.bytes) {
                return true;
            }
            tokio::time::sleep(CUT_POLL_INTERVAL).await;
        }
        false
    }

    /// Marks `surplus` for deletion, unless the facts have changed while `successor` was read.
    async fn mark_surplus_for_deletion(
        &self,
        seen: &Records,
        policy: &Record<Policy>,
        surplus: &[&Snapshot],
        successor: &Snapshot,
    ) -> Result<()> {
        let current = self.read_records().await?;
        let snapshots: Vec<Snapshot> = current.snapshots.iter().map(|record| record.value.clone()).collect();
        let is_same = snapshots.iter().eq(seen.snapshots.iter().map(|record| &record.value));
        if !is_same
            || current.is_retention_suspended(&snapshots)
            || current.objects_exempt_from_retention(&snapshots) != seen.objects_exempt_from_retention(&snapshots)
        {
            return Ok(());
        }

        let unchanged = |name: &str| {
            snapshot_by_name(seen, name)
                .map(|one| Compare::mod_revision(records::snapshot_key(&self.id, name), one.revision))
        };
        let thinned = Policy { thinned_at: Some(self.now()), ..policy.value.clone() };
        let mut txn = Txn::new().when(unchanged(&successor.name)?).replace_policy(&self.id, &thinned, policy.revision);
        for &snapshot in surplus.iter().take(MAX_DELETIONS_PER_TXN) {
            txn = txn.when(unchanged(&snapshot.name)?);
            txn = txn.then(records::put_snapshot(&Snapshot { deleting: true, ..snapshot.clone() }));
        }

        let event = Event::new(EventKind::BackupsThinned, self.now()).level(Level::Warning);
        self.commit_with_event(txn, &thinned.name, event).await.map(drop)
    }
}
