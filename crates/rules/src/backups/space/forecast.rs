//! Predicts whether the snapshots that all policies keep will fit into the backup folder.

use std::borrow::Borrow;

use cetcd_core::{
    Instance,
    base::clock::has_elapsed,
    desired::{instance::Spec, policy::Policy},
    recorded::backup::{Shortage, Snapshot},
    report::{
        finding::Finding,
        margin,
        reason::{Fact, Reason},
    },
};
use jiff::{SignedDuration, Timestamp};

use super::{Folder, GROWTH_BYTES, RESERVE_BYTES, restore_bytes, stored_bytes};
use crate::backups::retention;

/// The longest time, in seconds, for which the deletion of snapshots to free space (thinning) is reported.
const MAX_THINNING_REPORT_SECS: i64 = 2 * 3600;

/// The space that backups still need.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SpaceDemand {
    /// The number of snapshots that the policies keep.
    snapshots: u64,
    /// The bytes that they add until every policy is full.
    growth: u64,
    /// The largest stored snapshot.
    largest_snapshot: u64,
    /// The largest [`restore_bytes`].
    pub largest_restore: u64,
    /// Whether any instance has an archive.
    pub has_archive: bool,
    /// The largest database.
    largest_database: u64,
    /// The bytes of all archives.
    archived: u64,
}

impl SpaceDemand {
    /// Adds an instance. Its future snapshots are assumed to be as large as its newest one.
    pub fn add_instance(&mut self, spec: &Spec, policies: &[impl Borrow<Policy>], snapshots: &[impl Borrow<Snapshot>]) {
        self.has_archive |= spec.meta.archive_days.is_some();
        let stored = || snapshots.iter().map(Borrow::<Snapshot>::borrow).filter(|one| one.is_usable() && !one.rebuilt);
        let Some(newest) = stored().max_by_key(|one| one.sort_key()).and_then(|one| one.contents.as_ref()) else {
            return;
        };
        self.largest_snapshot = self.largest_snapshot.max(newest.stored_bytes);
        self.add_database(spec, newest.bytes);
        if spec.cluster.hibernate.is_some() {
            return;
        }

        for policy in policies.iter().map(Borrow::<Policy>::borrow) {
            let count = retention::max_snapshots_kept(policy);
            let own = stored().filter(|one| one.policy() == Some(&policy.name) && !one.is_exempt_from_retention());
            let present: u64 = own.map(stored_bytes).sum();
            self.snapshots += count;
            self.growth = self.growth.saturating_add(count.saturating_mul(newest.stored_bytes).saturating_sub(present));
        }
    }

    /// Adds an instance's archive. `database_bytes` is the size of the database in its newest base.
    pub fn add_archive(&mut self, spec: &Spec, database_bytes: u64, stored_bytes: u64) {
        self.archived += stored_bytes;
        self.add_database(spec, database_bytes);
    }

    fn add_database(&mut self, spec: &Spec, bytes: u64) {
        self.largest_database = self.largest_database.max(bytes);
        self.largest_restore = self.largest_restore.max(restore_bytes(spec, bytes));
    }

    /// The free bytes that archives must leave for a restore, or else for a defragmentation. Nothing is kept for work
    /// that would not fit without the archives either.
    pub fn room_beside_archives(&self, folder: &Folder) -> u64 {
        if !folder.is_shared || !self.has_archive {
            return 0;
        }
        let for_restore = self.largest_restore + self.largest_snapshot;
        let for_defragmentation = self.largest_database + self.largest_database / 10;
        let goals = [for_restore, for_defragmentation].map(|bytes| bytes + RESERVE_BYTES);
        goals.into_iter().filter(|goal| *goal <= folder.free + self.archived).max().unwrap_or(0)
    }

    /// Returns the shortage to record. `known` is the recorded one.
    pub fn shortage(&self, folder: &Folder, known: Option<Shortage>, now: Timestamp) -> Option<Shortage> {
        let restore = if folder.is_shared { self.largest_restore + GROWTH_BYTES } else { 0 };
        // A snapshot is written before the one that it replaces is deleted, and a restore takes a safety backup.
        let passing = restore + 2 * self.largest_snapshot;
        let for_archives =
            folder.bytes_needed_for_archives(self.largest_snapshot).map_or(0, |[_, with_growth]| with_growth);
        let least = self.growth.saturating_add(for_archives.max(passing + RESERVE_BYTES));
        // Snapshots and restore tests use that space for a while, which must not raise and clear the warning each time.
        let needed = margin::BACKUP_SPACE.lower_limit(least, true).max(least.saturating_add(passing));

        // An owner who has shortened the retention needs no margin.
        let has_margin = known.is_some_and(|known| self.snapshots >= known.snapshots);
        let limit = if has_margin { needed } else { least };
        if self.snapshots == 0 || folder.free >= limit {
            return None;
        }

        // The figure is recorded with some slack, so that it rarely changes.
        let is_current = |recorded: &u64| (needed..=needed.saturating_add(needed / 4)).contains(recorded);
        let needed = known.map(|known| known.needed).filter(is_current).unwrap_or(needed.saturating_add(needed / 10));
        Some(Shortage { since: known.map_or(now, |known| known.since), needed, snapshots: self.snapshots })
    }
}

/// Whether the instance's policies can keep all their snapshots.
pub fn retention_fits_finding(
    instance: &Instance,
    policies: &[impl Borrow<Policy>],
    shortage: Option<Shortage>,
    now: Timestamp,
) -> Finding {
    let shortage = shortage.filter(|_| !policies.is_empty());
    let thinned = policies.iter().map(Borrow::<Policy>::borrow).find_map(|policy| {
        let reported = SignedDuration::from_secs(policy.interval().saturating_mul(2).min(MAX_THINNING_REPORT_SECS));
        let at = policy.thinned_at.filter(|at| !has_elapsed(*at, reported, now))?;
        Some((at, Fact::SnapshotsThinned { policy: policy.name.clone() }))
    });
    let (thinned_at, thinned) = thinned.unzip();

    let since = shortage.map(|shortage| shortage.since).into_iter().chain(thinned_at).min();
    let predicted = shortage.map(|shortage| Fact::RetentionDoesNotFit { needed: shortage.needed });
    let reason = Reason::from(predicted).and(thinned);
    Finding::new(since.is_none(), reason).since(since.unwrap_or(instance.created_at))
}
