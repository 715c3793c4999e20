//! Moves the backups from the prefixes that this service used as a possible clone to `backup.url`.

use std::{collections::BTreeSet, path::Path, time::Duration};

use anyhow::Result;
use cetcd_archive::record::{self, ArchiveRecord};
use cetcd_backup_storage::{ArchiveSources, StoredBackups};
use cetcd_core::{
    InstanceId,
    recorded::backup::{Snapshot, StorageHealth, clone_prefix},
};
use cetcd_server::{command::Output, inform};
use cetcd_store::{Store, records};
use tokio::time::{Instant, sleep};

use crate::relocate;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The longest wait for the bases that the running service takes in `backup.url`.
const BASES_TIMEOUT: Duration = Duration::from_mins(15);
/// The service probes its storage every five seconds.
const CLONE_STATUS_TIMEOUT: Duration = Duration::from_secs(15);

/// The backups that are still in a former prefix.
#[derive(Default)]
pub(super) struct UnmovedBackups {
    /// The instances whose archive has conflicting writes.
    pub conflicts: usize,
    /// The other snapshots and archives. Another run can move them.
    pub unmoved: usize,
}

/// One run of the move.
pub(super) struct PrefixMove<'a> {
    pub dir: &'a Path,
    pub store: &'a dyn Store,
    pub backups: &'a StoredBackups,
    /// The IDs of the former prefixes.
    pub prefixes: &'a BTreeSet<String>,
    /// Whether the service runs. Only then do its archivers change their location.
    pub is_served: bool,
}

impl PrefixMove<'_> {
    /// Copies and verifies the backups, and deletes nothing.
    pub async fn run(&self, ui: &dyn Output) -> Result<UnmovedBackups> {
        let mut archives = Vec::new();
        let mut conflicting = Vec::new();
        let deadline = Instant::now() + BASES_TIMEOUT;
        let mut remaining = UnmovedBackups::default();

        for (id, archive) in record::all(self.store).await? {
            let Some(location) = self.former_location(&archive) else { continue };
            while self.is_served
                && Instant::now() < deadline
                && self.backups.is_archiver_about_to_leave(&id, location).await?
            {
                sleep(POLL_INTERVAL).await;
            }

            if let Some(timeline) = self.backups.list_claimed_archive(&id).await?.conflicting_timeline() {
                report_conflict(ui, &id, timeline);
                conflicting.push(id);
            } else if self.backups.has_archiver_left(&id, location).await? {
                archives.push(id);
            } else {
                inform!(
                    ui,
                    "{id}: its WAL archive can be moved only after the service has archived the running cluster again"
                );
                remaining.unmoved += 1;
            }
        }

        let mut snapshots: Vec<Snapshot> = relocate::stored_snapshots(self.store).await?;
        snapshots.retain(|one| one.location.as_deref().is_some_and(|name| self.is_in_former_prefix(name)));
        snapshots.retain(|one| !conflicting.contains(&one.instance));
        let sources =
            ArchiveSources { only: Some(&|name| self.is_in_former_prefix(name)), ..ArchiveSources::default() };
        let moved = relocate::move_backups(ui, self.dir, self.backups, &snapshots, &archives, sources).await?;

        self.await_clone_status_cleared().await?;

        remaining.conflicts = conflicting.len();
        remaining.unmoved += relocate::count_failures(&moved);
        Ok(remaining)
    }

    /// Waits until the running service has stopped reporting that it may be a clone.
    async fn await_clone_status_cleared(&self) -> Result<()> {
        let deadline = Instant::now() + CLONE_STATUS_TIMEOUT;
        while self.is_served && Instant::now() < deadline {
            let health = records::get::<StorageHealth>(self.store, records::STORAGE_HEALTH_KEY).await?;
            if health.is_none_or(|health| health.value.possible_clone.is_none()) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn is_in_former_prefix(&self, location: &str) -> bool {
        clone_prefix::parse_clone_id(location).is_some_and(|id| self.prefixes.contains(id))
    }

    fn former_location<'r>(&self, archive: &'r ArchiveRecord) -> Option<&'r str> {
        let mut names = archive.locations.iter().map(|place| place.name.as_str());
        names.find(|name| !archive.is_discarded && self.is_in_former_prefix(name))
    }
}

fn report_conflict(ui: &dyn Output, id: &InstanceId, timeline: &str) {
    inform!(
        ui,
        "warning: {id}: the old host continued timeline {timeline} of the archive after the move, so the cluster here may \
         lack its last writes. They can now be restored, and `cetcd status {id}` shows how. This instance's backups were \
         not moved."
    );
}
