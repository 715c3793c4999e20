//! Estimates the data that the temporary etcd of an archive's restore test keeps in memory. No I/O.

use cetcd_archive::record::ArchiveRecord;
use cetcd_core::recorded::backup::Replay;

/// The bytes that a revision with a short key and value takes in a database.
const SMALL_REVISION_BYTES: u64 = 128;
/// etcd 3.6 peaked at 324 MiB while it applied a WAL of 100 MiB to an empty database.
const MEMORY_PER_LOG_BYTE: u64 = 3;

/// An amount of data in a member's memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TestSize {
    pub bytes: u64,
    pub revisions: u64,
}

impl TestSize {
    /// Grows a snapshot to `database_bytes`. The growth is assumed to consist of small revisions, which need the most
    /// memory.
    pub fn grown_to(self, database_bytes: u64) -> Self {
        let growth = database_bytes.saturating_sub(self.bytes);
        Self { bytes: self.bytes + growth, revisions: self.revisions + growth / SMALL_REVISION_BYTES }
    }

    /// Adds one round of the log since the newest base. Compactions keep a database small, however long that log is.
    pub fn with_replay(self, archive: &ArchiveRecord) -> Self {
        let base = archive.scan.base.as_ref().map_or(u64::MAX, |(point, _)| point.index);
        let entries = archive.shipped.stored.index.saturating_sub(base);
        let log_bytes = archive.log_bytes_since_base();
        let round_bytes = log_bytes.min(Replay::MAX_ROUND_BYTES as u64);
        let round_entries = entries.saturating_mul(round_bytes) / log_bytes.max(1);

        // The replay starts from the base, which may be larger than the present database.
        let database = self.grown_to(archive.at_base.0);
        Self {
            bytes: database.bytes.saturating_add(round_bytes * MEMORY_PER_LOG_BYTE),
            revisions: database.revisions.saturating_add(round_entries),
        }
    }
}

#[cfg(test)]
mod tests {
    use cetcd_archive::Point;
    use cetcd_core::EtcdVersion;

    use super::*;

    #[test]
    fn estimate_includes_one_round_of_the_log() {
        let with_log = |mib: u64, entries: u64| {
            let mut archive = ArchiveRecord::default();
            archive.scan.base = Some((Point::default(), EtcdVersion::new(3, 6, 5)));
            archive.shipped.stored.index = entries;
            archive.shipped.logged.insert(0, mib << 20);
            TestSize { bytes: 1 << 20, revisions: 10 }.with_replay(&archive)
        };

        assert_eq!(with_log(0, 0), TestSize { bytes: 1 << 20, revisions: 10 });
        assert_eq!(with_log(100, 1000), TestSize { bytes: 301 << 20, revisions: 1010 });
        assert_eq!(with_log(256, 1000), TestSize { bytes: 385 << 20, revisions: 510 });
    }
}
