//! The size of an archive between two listings, and its limit. No I/O.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{ArchiveRecord, Shipped};
use crate::{Catalog, plan};

/// The value in `floors` for a timeline that the size limit has dropped entirely.
const DROPPED_TIMELINE_FLOOR: u64 = u64::MAX;
/// An archive is cut only at a base, so about this many bases should fit within its size limit.
const BASES_PER_SIZE_LIMIT: u64 = 4;
/// A limited archive is listed again after it has grown by its limit divided by this, or by a MiB if that is more.
const LISTINGS_PER_SIZE_LIMIT: u64 = 8;
/// A log below this size is replayed quickly, so it needs no new base however small the last one is.
const MIN_LOG_BYTES_FOR_BASE: u64 = 256 << 20;

/// A request to yield lapses soon, because only a cluster that has just served is known to have the archive's writes.
const YIELD_PERIOD: SignedDuration = SignedDuration::from_secs(15);

/// The sizes in a listing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sizes {
    /// The archivers' counters before the listing.
    uploaded: BTreeMap<usize, u64>,
    /// The size of the listed segments that those counters did not include yet.
    unreported: u64,
    /// The size of the current timeline's newest base.
    base: u64,
    /// The size of the segments after that base.
    log: u64,
    /// Whether the limit calls for another cut.
    pub(crate) needs_cut: bool,
}

impl ArchiveRecord {
    pub(crate) fn max_bytes(&self) -> Option<u64> {
        self.chosen_max_bytes().map(|limit| limit.min(self.squeezed_to.unwrap_or(limit)))
    }

    /// The size limit of the settings.
    pub fn chosen_max_bytes(&self) -> Option<u64> {
        self.max_mib.map(|mib| mib.saturating_mul(1 << 20))
    }

    /// Whether a scheduled snapshot is waiting for all of the archive's space. Before the current timeline's first base,
    /// an earlier timeline may have the newest data, so nothing is given up.
    pub fn is_yielding(&self, now: Timestamp) -> bool {
        let has_started = self.current.as_ref().is_some_and(|current| current.start.is_some());
        has_started && self.asked_to_yield_at.is_some_and(|asked| now.duration_since(asked).abs() < YIELD_PERIOD)
    }

    /// Whether the size limit may drop this timeline: it is this service's, and has no writes that the newest one lacks.
    pub fn may_drop(&self, timeline: &str) -> bool {
        let is_rival = self.timelines.iter().any(|summary| summary.id == timeline && summary.is_rival);
        self.owned.contains(timeline) && !is_rival && !self.spared.contains(timeline)
    }

    /// The size at the last listing, and the uploads since.
    pub fn stored_bytes(&self) -> u64 {
        let Sizes { uploaded, unreported, .. } = &self.scan.sizes;
        // A counter starts again if its archiver has lost its files.
        let since =
            |(archiver, now): (&usize, &u64)| now.checked_sub(*uploaded.get(archiver).unwrap_or(&0)).unwrap_or(*now);
        self.scan.bytes + self.shipped.uploaded.iter().map(since).sum::<u64>().saturating_sub(*unreported)
    }

    /// Records the sizes in a listing, after [`Self::record_listing`]. `before` are the archivers' reports from before it.
    pub fn record_sizes(&mut self, catalog: &Catalog, before: &Shipped) {
        let needs_cut = plan::plan_size_limit_cut(self, catalog).is_some();
        let mut sizes = Sizes { uploaded: before.uploaded.clone(), needs_cut, ..Sizes::default() };
        if let Some(timeline) = self.current.as_ref().and_then(|current| catalog.timeline(&current.timeline)) {
            let after = |index: u64| timeline.segments.iter().filter(move |segment| segment.last > index);
            sizes.unreported = after(before.stored.index).map(|segment| segment.bytes).sum();
            if let Some(base) = timeline.bases.last() {
                (sizes.base, sizes.log) = (base.objects[1].bytes, after(base.index).map(|segment| segment.bytes).sum());
            }
        }
        self.scan.sizes = sizes;
    }

    /// Whether the archive has grown so much that its limit needs a new listing.
    pub(crate) fn has_outgrown_listing(&self) -> bool {
        let (listed, now) = (self.scan.bytes, self.stored_bytes());
        self.max_bytes().is_some_and(|limit| {
            (listed <= limit && limit < now) || now - listed >= (limit / LISTINGS_PER_SIZE_LIMIT).max(1 << 20)
        })
    }

    /// Whether the log is so long that the size limit needs a new base at which to cut the archive. False while
    /// deletions fail, because the base would only add to the size.
    pub(crate) fn needs_base_for_size_limit(&self) -> bool {
        let Sizes { base, log, .. } = self.scan.sizes;
        self.cleanup_error.is_empty()
            && self.max_bytes().is_some_and(|limit| log >= limit.max(base) / BASES_PER_SIZE_LIMIT)
    }

    /// Whether the entries since the newest base are larger than that base. A new base then shortens replays, and the
    /// member sends no more for it than its clients have written.
    pub(crate) fn is_log_larger_than_base(&self) -> bool {
        self.log_bytes_since_base() >= MIN_LOG_BYTES_FOR_BASE.max(self.at_base.0)
    }

    /// The size of the entries since the newest base, before compression.
    pub fn log_bytes_since_base(&self) -> u64 {
        let before = &self.at_base.1;
        let since = |(archiver, now): (&usize, &u64)| now.saturating_sub(*before.get(archiver).unwrap_or(&0));
        self.shipped.logged.iter().map(since).sum()
    }

    /// The size of the newest base, if it is so large that the archive exceeds its limit before the next base.
    pub(crate) fn oversized_base_bytes(&self) -> Option<u64> {
        let base = self.scan.sizes.base;
        self.chosen_max_bytes().is_some_and(|limit| base > limit - limit / BASES_PER_SIZE_LIMIT).then_some(base)
    }

    /// Marks everything before a cut as dropped. The chores then delete it.
    pub fn record_cut(&mut self, cut: &plan::SizeLimitCut<'_>) {
        self.floors.extend(cut.dropped.iter().map(|timeline| (timeline.id.clone(), DROPPED_TIMELINE_FLOOR)));
        let floor = self.floors.entry(cut.timeline.id.clone()).or_default();
        *floor = cut.base.index.max(*floor);
    }

    /// Whether the size limit has dropped all of a timeline.
    pub(crate) fn is_dropped(&self, timeline: &str) -> bool {
        self.floors.get(timeline) == Some(&DROPPED_TIMELINE_FLOOR)
    }

    /// Whether the size limit has dropped moments that are still within the retention period.
    pub fn is_shortened(&self) -> bool {
        !self.is_discarded
            && self.floors.iter().any(|(timeline, floor)| {
                self.window.expired_through_index(timeline, self.retention_seconds()) < Some(*floor)
            })
    }
}
