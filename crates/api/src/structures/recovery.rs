//! The data that can be restored.

use super::EtcdTextSpan;

structure! {
    /// A snapshot, or a moment of the WAL archive. This structure is a cetcd extension.
    out EtcdRecoveryPoint {
        /// Where the data is.
        "Source" source: String => values(&["snapshot", "archive"]), example("archive");
        /// Name of the snapshot. Empty for the archive.
        "SnapshotName" snapshot_name: String => example("nightly");
        /// Timeline of the archive. Empty for a snapshot.
        "Timeline" timeline: String => example("1-k2x9ab");
        /// Raft index in that timeline. Restore the moment with Timeline and Index in PointInTime. 0 for a snapshot.
        "Index" index: u64 => example("5210");
        /// Revision of the data. For the archive of a busy cluster, this is a lower bound.
        "Revision" revision: i64 => example("5100");
        /// Time of the data. It is only a label: data is ordered by its position in the cluster's history.
        "Time" time: String => example("2026-01-02T09:30:00.500Z");
    }
}

structure! {
    /// Data that a restore leaves out or may leave out. This structure is a cetcd extension.
    out EtcdRecoveryOmission {
        /// The cause. Later releases may add values.
        "Kind" kind: String => values(&["gap", "unreadable", "conflict", "snapshot_missing", "snapshot_damaged", "version_missing", "version_not_installed", "later_writes"]), example("gap");
        /// The problem, its evidence and the next step.
        "Message" message: String => example("The snapshot nightly is newer, but is damaged.");
        /// The times in Message.
        "MessageSpans" message_spans: Option<Vec<EtcdTextSpan>>;
        /// Whether the data may still exist, so that a restore of the latest data after a loss needs AcceptLoss.
        "Blocking" blocking: bool => example("true");
    }
}
