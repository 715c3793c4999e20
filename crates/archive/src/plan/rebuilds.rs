//! Keeps retention and the size limit from removing a moment while a restore or a snapshot is rebuilding it.

use std::sync::Arc;

use cetcd_core::{Instance, InstanceId, Status, recorded::backup::Snapshot};

/// The records that show whether a moment of an archive is being rebuilt.
#[derive(Debug, Default)]
pub struct Rebuilds {
    /// The archive's instance, unless it was deleted.
    pub own: Option<(Arc<Instance>, Arc<Status>)>,
    /// Its snapshots.
    pub snapshots: Vec<Arc<Snapshot>>,
    /// The instances for which [`restores_from_archive_of`] is true with this archive's instance as the source.
    pub restores: Vec<(Arc<Instance>, Arc<Status>)>,
}

/// Whether the last restore that was requested for `instance` is of a moment in the archive of `source`.
pub fn restores_from_archive_of(instance: &Instance, source: &InstanceId) -> bool {
    let restore = instance.spec.requests.restore.as_ref();
    restore.is_some_and(|restore| restore.source == *source && restore.moment.is_some())
}

impl Rebuilds {
    /// Whether a moment is being rebuilt.
    pub fn is_any_running(&self) -> bool {
        self.is_snapshot_rebuilding()
            || self.restores.iter().any(|(instance, status)| self.is_restore_rebuilding(instance, status))
    }

    fn is_snapshot_rebuilding(&self) -> bool {
        // A restore in place suspends snapshots, and may be stuck for longer than upkeep can wait.
        let takes_snapshots = self.own.as_ref().is_some_and(|(instance, status)| {
            !instance.spec.requests.is_leaving() && status.pending_restore(instance).is_none()
        });
        takes_snapshots && self.snapshots.iter().any(|snapshot| snapshot.awaited_moment().is_some())
    }

    /// A restore no longer needs the archive once it has recorded its snapshot.
    fn is_restore_rebuilding(&self, instance: &Instance, status: &Status) -> bool {
        let is_active = status.halt.is_none() && instance.spec.meta.pause.is_none();
        let restore = status.pending_restore(instance).filter(|_| is_active);
        restore.is_some_and(|restore| self.snapshots.iter().all(|snapshot| snapshot.name != restore.snapshot))
    }
}
