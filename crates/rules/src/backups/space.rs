//! The space that snapshots take in a backup folder. See `docs/design/backups.md#disk-space`.

mod forecast;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use cetcd_core::{
    base::running_time::{Now, RunningTime},
    desired::{instance::Spec, policy::Policy},
    recorded::backup::Snapshot,
};
use jiff::Timestamp;

pub use self::forecast::{SpaceDemand, retention_fits_finding};
use super::only_copy;

/// The free space that every large write leaves for the running members.
pub const RESERVE_BYTES: u64 = 100_000_000;
/// The WAL files of a restored member.
pub const WAL_BYTES: u64 = 128_000_000;
/// Room for the members and their logs to grow until the next snapshot.
const GROWTH_BYTES: u64 = 64_000_000;

/// The lowest limit of an archive that gives way to snapshots.
const MIN_ARCHIVE_BYTES: u64 = 4 << 20;

/// The disk of a backup folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folder {
    /// The location, as snapshot records name it.
    pub location: String,
    /// The free bytes.
    pub free: u64,
    /// Whether restores use the same disk.
    pub is_shared: bool,
    /// The largest [`restore_bytes`] of all instances.
    pub largest_restore: u64,
    /// The free bytes below which archives stop. `None` if no instance has an archive.
    pub archive_reserve: Option<u64>,
}

impl Folder {
    /// The free bytes that archives need in order to keep running after a snapshot of `size`: the minimum, and the
    /// amount with room to grow.
    fn bytes_needed_for_archives(&self, size: u64) -> Option<[u64; 2]> {
        let least = self.archive_reserve? + size;
        // An archive's next base is as large as a snapshot.
        Some([least, least + size + GROWTH_BYTES])
    }
}

/// The space that a restore needs on this host: the downloaded snapshot, and the new data of each local member. If the
/// members run elsewhere, a restore test still needs space for one member.
pub fn restore_bytes(spec: &Spec, database_bytes: u64) -> u64 {
    let members = if spec.hosting.is_process() { u64::from(spec.cluster.size) } else { 1 };
    database_bytes + members * (database_bytes + WAL_BYTES)
}

/// A scheduled snapshot that is about to be taken.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotAttempt<'a> {
    /// Its policy.
    pub policy: &'a Policy,
    /// All snapshots of its instance.
    pub snapshots: &'a [Snapshot],
    /// Its destination.
    pub folder: &'a Folder,
    /// The present size of the database.
    pub database_bytes: u64,
    /// The space to keep on this disk for a restore.
    pub restore_bytes: u64,
    /// Whether the owner has asked for an archive, which protects the instance's writes if no snapshot is taken.
    pub has_archive: bool,
    /// Whether an earlier attempt failed, perhaps because the data no longer compresses as well.
    pub is_retry: bool,
    /// Whether retention is suspended.
    pub holds_retention: bool,
    /// The objects that retention keeps whatever their policy says.
    pub spared: &'a [String],
    /// The service's running time.
    pub running_time: RunningTime,
}

/// An archive that has the default size limit, in the folder of the snapshots.
#[derive(Debug, Clone, Copy)]
pub struct DefaultArchive {
    /// Its size.
    pub stored_bytes: u64,
    /// That limit.
    pub max_bytes: u64,
    /// The lower limit that an earlier snapshot has given it.
    pub squeezed_to: Option<u64>,
}

/// The step before a scheduled snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SpaceDecision<'a> {
    /// Take it.
    Take,
    /// Delete snapshots first.
    Thin {
        /// The snapshots, the least valuable first.
        surplus: Vec<&'a Snapshot>,
        /// The snapshot that must be intact before they are deleted.
        successor: &'a Snapshot,
    },
    /// Do not take the snapshot, because it would use the space that a restore or the instance's archive needs.
    Reserved {
        /// The free bytes that the snapshot and that work need together.
        needed: u64,
    },
}

fn stored_bytes(snapshot: &Snapshot) -> u64 {
    snapshot.contents.as_ref().map_or(0, |contents| contents.stored_bytes)
}

impl<'a> SnapshotAttempt<'a> {
    /// Decides whether to take the scheduled snapshot, delete older ones first, or keep the space for a restore.
    /// Snapshots are deleted only if that frees enough space.
    pub fn decide(&self, now: Timestamp) -> SpaceDecision<'a> {
        let own = self.policy_snapshots();
        let Some(&newest) = own.last() else { return SpaceDecision::Take };
        let size = self.expected_bytes(newest);
        let free = self.folder.free;

        let for_snapshot = RESERVE_BYTES + size;
        let for_restore = for_snapshot + self.restore_bytes;
        let with_safety_backup = for_restore + size;
        let for_archives = self.folder.bytes_needed_for_archives(size);
        let for_own_archive = for_archives.filter(|_| self.has_archive).map(|[least, _]| least);
        if !self.policy.thins || self.holds_retention {
            // A full policy replaces a snapshot, and so gives the space back.
            let grows = self.holds_retention || own.len() < self.policy.settings.max_count as usize;
            let older: u64 = own.iter().rev().skip(1).map(|one| stored_bytes(one)).sum();
            let is_cause = |needed: &u64| grows && free < *needed && free + older >= *needed;
            let needed = for_own_archive.into_iter().chain([with_safety_backup]).filter(is_cause).max();
            return needed.map_or(SpaceDecision::Take, |needed| SpaceDecision::Reserved { needed });
        }

        let kept = self.protected_snapshots(&own, now);
        let present = Now { clock: now, running: self.running_time };
        let is_only_copy =
            |one: &Snapshot| only_copy::protection(one, self.snapshots, [self.policy], present).is_some();
        let mut kept_at_first = kept.clone();
        kept_at_first.extend(own.iter().filter(|one| is_only_copy(one)).map(|one| one.name.as_str()));

        // A deletion that the storage refuses must not cause further ones.
        let pending: u64 = self.snapshots_in_folder().filter(|one| one.deleting).map(stored_bytes).sum();
        let mut freed = free + pending;
        let free_with_only = |kept: &BTreeSet<&str>| {
            let others = own.iter().filter(|one| !kept.contains(&*one.name));
            free + pending + others.map(|one| stored_bytes(one)).sum::<u64>()
        };
        let reachable = free_with_only(&kept);

        let is_archiving = self.folder.archive_reserve.is_some_and(|reserve| free >= reserve);
        if let Some(needed) = for_own_archive.filter(|needed| is_archiving && *needed > reachable) {
            return SpaceDecision::Reserved { needed };
        }

        let growth = if self.restore_bytes > 0 { GROWTH_BYTES } else { 0 };
        let uncompressed = self.is_retry.then_some(RESERVE_BYTES + self.database_bytes);
        // An archive that gets only its minimum stops at its next base, so it gets as much more as can be spared.
        let with_spare_room = |[least, wanted]: [u64; 2]| least.max(wanted.min(free_with_only(&kept_at_first)));
        let goals = [with_safety_backup + growth, with_safety_backup, for_restore, for_snapshot];
        let goals = goals.into_iter().chain(uncompressed).chain(for_archives.map(with_spare_room));
        let goal = goals.filter(|goal| *goal <= reachable).max();

        let mut remaining = own;
        let mut surplus = Vec::new();
        while Some(freed) < goal
            && let Some(index) =
                least_valuable(&remaining, &kept_at_first).or_else(|| least_valuable(&remaining, &kept))
        {
            freed += stored_bytes(remaining[index]);
            surplus.push(remaining.remove(index));
        }
        if surplus.is_empty() { SpaceDecision::Take } else { SpaceDecision::Thin { surplus, successor: newest } }
    }

    /// The size to which the instance's default archive is held from now on, so that this snapshot and the archive's next
    /// base fit. `None` if its own limit is enough. No moment is given up unless that makes the snapshot fit.
    pub fn archive_limit(&self, archive: DefaultArchive) -> Option<u64> {
        let size = self.policy_snapshots().last().map_or(self.database_bytes, |newest| self.expected_bytes(newest));
        let [least, _] = self.folder.bytes_needed_for_archives(size)?;
        let without_archive = self.folder.free + archive.stored_bytes;
        let allowed = without_archive.saturating_sub(least + size).max(MIN_ARCHIVE_BYTES);

        let makes_room = self.folder.free < least && without_archive >= RESERVE_BYTES + size;
        let limit = if makes_room { allowed } else { archive.squeezed_to?.max(allowed) };
        (limit < archive.max_bytes).then_some(limit)
    }

    /// Whether this snapshot fits only if the default archive gives up all its moments. The archive's newest base is
    /// as large as a snapshot, and it stops at its reserve, so it would otherwise block every later backup.
    pub fn needs_whole_archive(&self, archive_bytes: u64, now: Timestamp) -> bool {
        let own = self.policy_snapshots();
        let Some(newest) = own.last().filter(|_| !self.holds_retention) else { return false };
        let needed = RESERVE_BYTES + self.expected_bytes(newest);

        let kept = self.protected_snapshots(&own, now);
        let surplus = own.iter().filter(|one| self.policy.thins && !kept.contains(&*one.name));
        let reachable = self.folder.free + surplus.map(|one| stored_bytes(one)).sum::<u64>();
        reachable < needed && reachable + archive_bytes >= needed
    }

    fn snapshots_in_folder(&self) -> impl Iterator<Item = &'a Snapshot> {
        self.snapshots.iter().filter(|one| one.location.as_ref() == Some(&self.folder.location))
    }

    /// The policy's usable snapshots in this folder, oldest first.
    fn policy_snapshots(&self) -> Vec<&'a Snapshot> {
        let is_own = |one: &&Snapshot| {
            one.policy() == Some(&self.policy.name) && one.is_usable() && !one.is_exempt_from_retention()
        };
        let mut own: Vec<_> = self.snapshots_in_folder().filter(is_own).collect();
        own.sort_by_key(|one| one.sort_key());
        own
    }

    /// Assumes that the former data compresses nearly as well as before, and that its growth does not compress.
    fn expected_bytes(&self, newest: &Snapshot) -> u64 {
        let former = newest.contents.as_ref().map_or(0, |contents| contents.bytes);
        let growth = self.database_bytes.saturating_sub(former);
        (stored_bytes(newest) + growth).min(self.database_bytes) * 11 / 10
    }

    /// The names of the snapshots that are never thinned.
    fn protected_snapshots(&self, own: &[&'a Snapshot], now: Timestamp) -> BTreeSet<&'a str> {
        let tested = || own.iter().filter(|one| one.is_verified());
        let last_taken = own.iter().max_by_key(|one| one.taken_at());
        let ends = [own.first(), tested().next(), tested().next_back(), last_taken];
        let last_of_branches = own.chunk_by(|a, b| a.branch() == b.branch()).filter_map(<[_]>::last);
        let in_use = own.iter().filter(|one| {
            one.test_wanted
                || one.held_until(now).is_some()
                || !one.shared_with.is_empty()
                || self.spared.contains(&one.object)
        });
        ends.into_iter().flatten().chain(last_of_branches).chain(in_use).map(|one| one.name.as_str()).collect()
    }
}

/// The index of the snapshot whose deletion leaves the smallest gap relative to its age. Recent snapshots thus stay
/// closer together than old ones.
fn least_valuable(snapshots: &[&Snapshot], kept: &BTreeSet<&str>) -> Option<usize> {
    let last = snapshots.len().checked_sub(1)?;
    let seconds = |from: usize, to: usize| {
        snapshots[to].taken_at().duration_since(snapshots[from].taken_at()).as_secs().unsigned_abs()
    };
    let middle = (1..last).filter(|index| !kept.contains(&*snapshots[*index].name));
    middle.min_by_key(|index| seconds(index - 1, index + 1) * 10_000 / seconds(index - 1, last).max(1))
}
