//! Decides whether an automatic restore test fits into a memory limit that it shares with members.
//!
//! The kernel kills the test's etcd first. But members stall while memory is short, and some container runtimes kill all
//! processes of a container together.

use cetcd_core::recorded::backup::MemoryShortage;
use cetcd_host::SharedMemoryLimit;

// The test's etcd 3.6 peaked at 193 MiB for 400,000 revisions in 75 MiB, and at 138 MiB for 20,000 in 195 MiB. The estimate
// is these two constants plus the database's size.

/// The memory that the test's etcd and the service's buffers use for an empty database.
const BASE_BYTES: u64 = 32 << 20;
/// etcd indexes every revision in memory, and its heap grows to twice the live data between collections.
const BYTES_PER_REVISION: u64 = 400;
/// One eighth of the limit stays free for the members' growth and the page cache.
const RESERVE_DIVISOR: u64 = 8;
/// A suggested limit is a multiple of this.
const LIMIT_ROUNDING_BYTES: u64 = 64 << 20;

/// Returns the memory shortage that a restore test of a database of this size would cause, if any. Blocks.
pub(crate) fn estimate_shortage(bytes: u64, revisions: u64) -> Option<MemoryShortage> {
    shortage_under_limit(cetcd_host::memory_limit_shared_with("etcd")?, bytes, revisions)
}

fn shortage_under_limit(
    SharedMemoryLimit { limit, used }: SharedMemoryLimit,
    bytes: u64,
    revisions: u64,
) -> Option<MemoryShortage> {
    let test = revisions.saturating_mul(BYTES_PER_REVISION).saturating_add(bytes).saturating_add(BASE_BYTES);
    let peak = used.saturating_add(test);
    let needed = peak.saturating_add(peak / (RESERVE_DIVISOR - 1));

    (needed > limit).then(|| MemoryShortage {
        needed: needed.div_ceil(LIMIT_ROUNDING_BYTES).saturating_mul(LIMIT_ROUNDING_BYTES),
        limit,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_limit_fits_the_test() {
        let under = |limit| shortage_under_limit(SharedMemoryLimit { limit, used: 250 << 20 }, 66 << 20, 400_000);
        let needed = under(512 << 20).map_or(0, |shortage| shortage.needed);
        assert!((513 << 20..=1 << 30).contains(&needed), "{needed}");
        assert_eq!(under(needed), None);
    }

    #[test]
    fn small_database_is_tested_under_a_small_limit() {
        assert_eq!(shortage_under_limit(SharedMemoryLimit { limit: 256 << 20, used: 80 << 20 }, 1 << 20, 5000), None);
    }
}
