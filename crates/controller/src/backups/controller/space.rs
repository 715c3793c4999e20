//! Makes room for a scheduled snapshot in a backup folder. [`cetcd_rules::backups::space`] makes the decisions.

use cetcd_core::{
    desired::policy::Policy,
    observed::Observed,
    recorded::backup::Snapshot,
    report::{
        event::{Event, EventKind, Level},
        reason::Fact,
    },
};
use cetcd_rules::backups::space::{SnapshotAttempt, SpaceDecision, restore_bytes};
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
        let attempt = SnapshotAttempt {
            policy: &policy.value,
            snapshots: &snapshots,
            folder: &folder,
            database_bytes,
            restore_bytes: if folder.is_shared && !follows_restore { reserved } else { 0 },
            has_archive: instance.value.spec.meta.archive_days.is_some(),
            is_retry: snapshot.value.attempts > 0,
            holds_retention: seen.is_retention_suspended(&snapshots),
            spared: &seen.objects_exempt_from_retention(&snapshots),
        };

        match attempt.decide(self.now()) {
            SpaceDecision::Take => Ok(true),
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
