//! Reassembles, from a stream, the pages that overflow into the following pages because of a long value.
//!
//! Which pages are in use is known only at the end. A value can also contain bytes that look like a page header,
//! possibly on purpose. So every page that may overflow is tracked to its end, even if it starts inside another. All
//! tracked pages share one buffer, and the checksum of any range costs the same. Memory and time therefore do not
//! depend on their number.

use std::{collections::BTreeMap, ops::Range};

use crate::crc::{self, Combiner};

/// The maximum size of a page with its overflow, in bytes. bbolt lets a page overflow only if it has at most four
/// entries, and etcd's largest request is 10 MiB.
const MAX_OVERFLOW_BYTES: usize = 44 << 20;
/// The buffer size at which bytes that no tracked page needs are first dropped.
const FIRST_TRIM_BYTES: usize = 1 << 20;

/// The tracked pages, and the bytes received since the oldest of them began.
pub(super) struct OverflowTracker {
    page_size: usize,
    /// Consecutive pages.
    bytes: Vec<u8>,
    /// The number of the first page in `bytes`.
    first: u32,
    /// The running checksum at the start of each page in `bytes`, and after the last one.
    sums: Vec<u32>,
    /// The tracked pages, keyed by the number of their last overflow page.
    open: BTreeMap<u32, Vec<u32>>,
    drop_at: usize,
    combiner: Combiner,
}

impl OverflowTracker {
    pub(super) fn new() -> Self {
        Self {
            page_size: 0,
            bytes: Vec::new(),
            first: 0,
            sums: vec![crc::EMPTY],
            open: BTreeMap::new(),
            drop_at: FIRST_TRIM_BYTES,
            combiner: Combiner::new(),
        }
    }

    /// Starts tracking page `number`, which overflows into the next `overflow` pages. Returns false if that is
    /// implausibly long.
    ///
    /// Call [`push_page`](Self::push_page) next, with the same page.
    pub(super) fn start_tracking(&mut self, number: u32, page: &[u8], overflow: u32) -> bool {
        let fits = (overflow as usize).checked_add(1).is_some_and(|pages| pages <= MAX_OVERFLOW_BYTES / page.len());
        let Some(last) = number.checked_add(overflow).filter(|_| fits) else { return false };
        if self.open.is_empty() {
            (self.page_size, self.first) = (page.len(), number);
            self.bytes.clear();
            self.sums.truncate(1);
        }
        self.open.entry(last).or_default().push(number);
        true
    }

    /// Appends page `number`, and returns the tracked pages that end with it.
    pub(super) fn push_page(&mut self, number: u32, page: &[u8]) -> Vec<u32> {
        if self.open.is_empty() {
            return Vec::new();
        }
        if self.bytes.len() >= self.drop_at {
            self.drop_unneeded();
        }
        self.bytes.extend_from_slice(page);
        let sum = self.sums.last().copied().unwrap_or(crc::EMPTY);
        self.sums.push(crc::append(sum, page));
        self.open.remove(&number).unwrap_or_default()
    }

    /// The bytes, with overflow, of a page that the last call to `push_page` returned.
    pub(super) fn page_with_overflow(&self, number: u32) -> &[u8] {
        self.bytes.get(self.buffer_offset(number)..).unwrap_or_default()
    }

    /// The checksum of a part of [`page_with_overflow`](Self::page_with_overflow).
    pub(super) fn checksum(&mut self, number: u32, part: &Range<usize>) -> u32 {
        let start = self.buffer_offset(number);
        let (before, with) = (self.checksum_until(start + part.start), self.checksum_until(start + part.end));
        self.combiner.combine(before, with, part.len() as u64)
    }

    fn buffer_offset(&self, number: u32) -> usize {
        number.saturating_sub(self.first) as usize * self.page_size
    }

    /// The running checksum up to the offset `place` in `bytes`.
    fn checksum_until(&self, place: usize) -> u32 {
        let page = place / self.page_size;
        let begun = self.bytes.get(page * self.page_size..place).unwrap_or_default();
        crc::append(self.sums.get(page).copied().unwrap_or(crc::EMPTY), begun)
    }

    fn drop_unneeded(&mut self) {
        let oldest = self.open.values().flatten().min().copied().unwrap_or(self.first);
        let pages = oldest.saturating_sub(self.first) as usize;
        self.bytes.drain(..pages * self.page_size);
        self.sums.drain(..pages);
        self.first = oldest;
        // Let the buffer double before the next drop, so that the amortised cost per page is small.
        self.drop_at = (2 * self.bytes.len()).max(FIRST_TRIM_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: usize = 4096;

    fn page(number: u32) -> Vec<u8> {
        (0..4096u32).map(|n| n.wrapping_mul(number + 1).wrapping_mul(2_654_435_761).to_be_bytes()[0]).collect()
    }

    #[test]
    fn pages_within_pages_are_each_followed_to_their_end() {
        let mut overflow = OverflowTracker::new();
        let mut ended = Vec::new();
        for number in 0..400 {
            let bytes = page(number);
            // Every page overflows, so one is always being tracked while old ones are dropped.
            assert!(overflow.start_tracking(number, &bytes, 1 + number % 50));
            for start in overflow.push_page(number, &bytes) {
                let all: Vec<u8> = (start..=number).flat_map(page).collect();
                assert!(overflow.page_with_overflow(start) == all, "page {start}");
                for part in [0..0, 5..PAGE, 17..all.len() - 3, PAGE..all.len()] {
                    assert_eq!(overflow.checksum(start, &part), crc::append(crc::EMPTY, &all[part]), "page {start}");
                }
                ended.push(start);
            }
        }
        assert!(ended.len() > 300 && overflow.bytes.len() < 2 * FIRST_TRIM_BYTES, "{}", overflow.bytes.len());
    }

    #[test]
    fn what_is_longer_than_any_page_is_not_followed() {
        let mut overflow = OverflowTracker::new();
        assert!(!overflow.start_tracking(7, &page(7), u32::MAX));
        assert!(!overflow.start_tracking(7, &page(7), 12_000));
        assert_eq!(overflow.push_page(7, &page(7)), [] as [u32; 0]);
    }
}
