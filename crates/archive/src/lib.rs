//! The WAL archive: the committed Raft entries of an instance in backup storage, with the snapshots to replay them on.
//!
//! The [`archiver`] writes segments, or the [`watcher`] for an attached cluster. An [`Archive`] lists, reads, merges and
//! expires them, as the [`plan`] decides. Storage is the source of truth, and the [`record`] in the store only summarizes
//! it. See `docs/design/archive.md`.

mod archive;
pub mod archiver;
mod catalog;
mod downloads;
pub mod handover;
pub mod health;
mod lineage;
pub mod plan;
pub mod precedence;
mod readable;
mod reader;
mod recent;
pub mod record;
mod refusal;
mod seal;
mod segment;
mod shared;
mod spool;
#[cfg(test)]
mod synthetic;
#[cfg(test)]
mod tests;
pub mod times;
mod upkeep;
pub mod watcher;
mod window;

pub use archive::{Archive, Storage};
pub use catalog::{Base, Catalog, Object, SegmentInfo, Timeline, archive_prefix, base_point};
pub use cetcd_core::recorded::backup::timeline::{Point, Span, is_fed_by_watch};
pub use cetcd_wal::Entry;
pub use lineage::Lineage;
pub use readable::{SpotCheckResult, SpotCheckSample, Unreadable};
pub use reader::{Reader, SelectedEntryReader};
pub use recent::{ArchiveLayout, Uploads};
pub use refusal::{RefusalCause, UploadRefusal, UploadTrial};
pub use seal::{ArchiveKey, ConfigFileKey};
pub use segment::{Mark, Segment};
pub use shared::SharedArchiveState;
pub use upkeep::VerificationResults;
pub use window::Window;

/// Why an archive could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The storage failed.
    #[error(transparent)]
    Storage(#[from] cetcd_backup::Error),
    /// No segment has an entry.
    #[error("entry {index} of timeline {timeline} is missing from the archive")]
    Missing {
        /// The timeline.
        timeline: String,
        /// The first missing entry.
        index: u64,
    },
    /// An object was read and is not what was written.
    #[error("{object} is damaged: {reason}")]
    Damaged {
        /// The object's name.
        object: String,
        /// The check that failed.
        reason: String,
    },
    /// Two segments disagree.
    #[error("timeline {timeline} has two different entries with index {index}")]
    Conflict {
        /// The timeline.
        timeline: String,
        /// The first entry that differs.
        index: u64,
    },
    /// The archive cannot be used at the moment.
    #[error("{0}")]
    Unavailable(String),
}

impl Error {
    fn damaged(object: &str, reason: &str) -> Self {
        Self::Damaged { object: object.to_owned(), reason: reason.to_owned() }
    }

    /// See [`cetcd_backup::Error::is_unreadable_object`].
    pub fn is_unreadable_object(&self) -> bool {
        matches!(self, Self::Storage(error) if error.is_unreadable_object())
    }

    fn is_not_found(&self) -> bool {
        matches!(self, Self::Storage(cetcd_backup::Error::NotFound { .. }))
    }
}

/// A result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Runs CPU-bound work off the async threads.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    cetcd_driver::spawn_blocking(work).await.map_err(|error| Error::Unavailable(error.to_string()))?
}
