//! Deletes the archives of deleted instances while the disk of the backup folder is nearly full.

use std::{sync::Arc, time::Duration};

use cetcd_archive::{plan::replacing_snapshot, record::ArchiveRecord};
use cetcd_backup_storage::Backups;
use cetcd_core::{
    InstanceId,
    report::{
        event::{Event, EventKind, Level},
        reason::Fact,
    },
};
use cetcd_driver::{NextRun, Task};
use cetcd_store::{Txn, events};

use super::{Archives, Dependencies};
use crate::Result;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A pass may read snapshots back, so a failed one is not repeated at once.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// The room that archives need above their reserve in order to keep running.
const MARGIN_BYTES: u64 = 64_000_000;
const MAX_NOTIFIED_INSTANCES: usize = 100;

/// The background task. Only the leader runs it.
pub(super) struct PressureRelief(pub Arc<Archives>);

impl Task for PressureRelief {
    async fn step(&mut self) -> NextRun {
        let relieved = Box::pin(self.relieve()).await;
        if let Err(error) = &relieved {
            tracing::warn!(%error, "cannot free the space of a deleted instance's archive; retrying");
        }
        NextRun::After(if relieved.is_ok() { POLL_INTERVAL } else { RETRY_INTERVAL })
    }
}

impl PressureRelief {
    /// Discards archives, the oldest deletion first, until their space is enough.
    async fn relieve(&self) -> Result<()> {
        let Dependencies { view, backups, .. } = &self.0.parts;
        let ids = view.kept_archive_ids().into_iter().filter(|id| view.instance(id).is_none());
        let mut deleted: Vec<_> = ids.filter_map(|id| Some((view.kept_archive(&id)?.deleted_at?, id))).collect();
        if deleted.is_empty() {
            return Ok(());
        }
        let (Some(disk), Some(folder)) = (backups.archive_disk(None).await, backups.folder_space(None).await) else {
            return Ok(());
        };
        deleted.sort();

        let discarded =
            deleted.iter().filter_map(|(_, id)| self.0.cached_record(id)).filter(|record| record.is_discarded);
        let mut free = disk.free + discarded.map(|record| record.stored_bytes()).sum::<u64>();
        let mut outcome = Ok(());
        for (_, id) in &deleted {
            if free >= disk.reserve + MARGIN_BYTES {
                break;
            }
            match self.discard(id, &folder.location).await {
                Ok(bytes) => free += bytes,
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// Returns the size of the archive if it was discarded, and otherwise 0.
    async fn discard(&self, id: &InstanceId, location: &str) -> Result<u64> {
        let Dependencies { view, backups, .. } = &self.0.parts;
        let replacement = |record: &ArchiveRecord| {
            replacing_snapshot(record, location, &view.ancestry(id), &self.0.rebuilds(id)).cloned()
        };
        let Some(record) = self.0.cached_record(id) else { return Ok(0) };
        let Some(snapshot) = replacement(&record) else { return Ok(0) };
        backups.read_back(&snapshot).await?;

        // A restore may have begun during the read.
        let (record, _) = self.0.list(id, true).await?;
        if replacement(&record).is_none_or(|now| now.object != snapshot.object) {
            return Ok(0);
        }
        self.0.update_record(id, &|record| record.is_discarded = true).await?;
        tracing::warn!(instance = %id, "deleting the archive of a deleted instance, because the disk is nearly full");
        self.notify_owner(id).await?;
        Ok(record.stored_bytes())
    }

    /// A deleted instance has no events, so those of its account's other instances get one.
    async fn notify_owner(&self, id: &InstanceId) -> Result<()> {
        let Dependencies { view, world, .. } = &self.0.parts;
        let Some(kept) = view.kept_archive(id) else { return Ok(()) };
        let event = Event::new(EventKind::BackupRemoved, world.clock.now())
            .level(Level::Warning)
            .detail(format!("archive/{id}"));
        let event = event.reason(Fact::ArchiveGaveWay { id: id.to_string() });

        for instance in view.instances_where(|one| one.account == kept.account).iter().take(MAX_NOTIFIED_INSTANCES) {
            let txn = events::with_backup_event(world.store.as_ref(), &instance.id, Txn::new(), event.clone()).await?;
            world.store.txn(txn).await?;
        }
        Ok(())
    }
}
