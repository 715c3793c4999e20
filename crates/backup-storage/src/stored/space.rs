//! The free space of a backup folder. Buckets report none.

use std::{os::unix::fs::MetadataExt, path::Path, sync::atomic::Ordering, time::Duration};

use cetcd_backup::{Location, restore};
use cetcd_core::desired::default_archive::Disk;
use cetcd_rules::backups::space::{self, Folder, SpaceDemand};

use super::StoredBackups;

/// The time limit for measuring the folder, because a network file system may hang.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);

const _: () = assert!(
    space::RESERVE_BYTES == restore::RESERVED_BYTES && space::WAL_BYTES == restore::WAL_BYTES,
    "the planner must reserve the space that a restore asks for"
);

impl StoredBackups {
    /// Whether new backups go to a folder.
    pub(crate) fn is_folder(&self) -> bool {
        matches!(self.location_for(None), Ok(Location::Folder(_)))
    }

    pub(crate) fn set_demand(&self, demand: &SpaceDemand) {
        self.largest_restore.store(demand.largest_restore, Ordering::Relaxed);
        self.has_archive.store(demand.has_archive, Ordering::Relaxed);
    }

    /// Tells the archives how much of the folder's disk they must leave to restores and defragmentations.
    pub(crate) async fn keep_room_beside_archives(&self, bytes: u64) {
        let Some(known) = self.known_folder() else { return };
        if let Err(error) = known.set_room_beside_archives(bytes).await {
            tracing::warn!(%error, "cannot record the space that archives must leave free");
        }
    }

    /// The disk that an archive in `bucket` would use. `None` for object storage, or if it cannot be measured.
    pub async fn archive_disk(&self, bucket: Option<&str>) -> Option<Disk> {
        let Location::Folder(path) = self.location_for(bucket).ok()? else { return None };
        let measure = move || {
            // The folder is created at the first write.
            let existing = path.ancestors().find(|one| one.exists())?;
            Some(Disk { free: restore::free_bytes(existing)?, reserve: restore::archive_reserve(existing)? })
        };
        tokio::time::timeout(MEASURE_TIMEOUT, tokio::task::spawn_blocking(measure)).await.ok()?.ok()?
    }

    pub(super) async fn measure_folder(&self, bucket: Option<&str>) -> Option<Folder> {
        let location = self.location_for(bucket).ok()?;
        let name = self.location_name(&location);
        let Location::Folder(path) = location else { return None };
        let data_dir = self.dependencies.data_dir.clone();
        let largest_restore = self.largest_restore.load(Ordering::Relaxed);
        let has_archive = self.has_archive.load(Ordering::Relaxed);

        let measure = move || {
            let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
            let is_shared = device(&path)? == device(&data_dir)?;
            let free = restore::free_bytes(&path)?;
            let archive_reserve = restore::archive_reserve(&path).filter(|_| has_archive);
            Some(Folder { location: name, free, is_shared, largest_restore, archive_reserve })
        };
        tokio::time::timeout(MEASURE_TIMEOUT, tokio::task::spawn_blocking(measure)).await.ok()?.ok()?
    }
}
