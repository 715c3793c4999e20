//! What can go wrong in a store.

use std::path::PathBuf;

use crate::LeaseId;

/// A store's result.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What failed, on what, and what to do. A comparison that does not hold is not an error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The watch asks for a revision that is no longer kept, or fell behind.
    #[error(
        "cannot watch the store, because revisions before {oldest} were compacted: read the range again and watch \
         from its revision + 1"
    )]
    Compacted {
        /// The lowest revision that can be watched from.
        oldest: u64,
    },
    /// The lease is unknown, was revoked or has expired.
    #[error("lease {0} does not exist (unknown, revoked or expired): grant a new one")]
    LeaseNotFound(LeaseId),
    /// A time to live of zero, or past [`crate::MAX_TTL`].
    #[error("a lease's TTL must be a whole number of seconds, up to 366 days")]
    InvalidTtl,
    /// The key cannot be stored.
    #[error("invalid key {key:?}: {reason}")]
    InvalidKey {
        /// The key, cut where it is too long to show.
        key: String,
        /// Why not.
        reason: &'static str,
    },
    /// A value or a transaction is past its limit.
    #[error("{what} is {size}, the limit is {limit}")]
    TooLarge {
        /// What is too large.
        what: String,
        /// Its size, in bytes or items.
        size: usize,
        /// The most there may be.
        limit: usize,
    },
    /// Another process holds the write lock; nothing was changed.
    #[error("the store is locked by another process: try again")]
    Busy,
    /// The disk or the file system takes no writes, the file is no longer the one on disk, or no quorum of etcd answers.
    /// Whether the change was made is unknown.
    #[error("the store does not accept writes: {reason}")]
    Unwritable {
        /// What is wrong, with paths and the system's error.
        reason: String,
    },
    /// The transaction would have been applied. It was not, since its caller only wanted to know that.
    #[error("nothing is written in a dry run")]
    DryRun,
    /// Only the leader may do that, and this control plane is not, or no longer. Nothing was changed.
    #[error("this control plane is not the leader")]
    NotLeader,
    /// The store is in the middle of a migration, was left by one, or is not fit for one.
    #[error("{0}")]
    Migration(String),
    /// The store is not the one that this service has used, or has lost changes. Nothing was changed.
    #[error(transparent)]
    Lost(crate::guard::Loss),
    /// The store was closed.
    #[error("the store is closed")]
    Closed,
    /// The database was written by a newer version of this program.
    #[error(
        "the store {} has schema version {found}, but this release supports only up to {supported}. Run {release}, \
         which wrote it, or a later one",
        path.display()
    )]
    Schema {
        /// The database.
        path: PathBuf,
        /// Its version.
        found: i64,
        /// Ours.
        supported: i64,
        /// The release that wrote it.
        release: String,
    },
    /// The database is behind what it once was: its latest changes are gone.
    #[error(
        "the store {} has lost changes: {found}, but it had reached revision {reached} (its log {}-wal is missing or damaged, \
         or an older copy was put in its place)",
        path.display(), path.display()
    )]
    Behind {
        /// The database.
        path: PathBuf,
        /// How far it is.
        found: String,
        /// How far it was.
        reached: u64,
    },
    /// Pages of the database are not what was written.
    #[error("the store {} is damaged: {reason}", path.display())]
    Damaged {
        /// The database.
        path: PathBuf,
        /// What was found.
        reason: String,
    },
    /// There is no store, but there was one.
    #[error(
        "the store {} {state}, but {} shows that it had records. Starting with an empty store would lose track of \
         all instances",
        path.display(), evidence.display()
    )]
    Missing {
        /// The database.
        path: PathBuf,
        /// What was found in its place.
        state: &'static str,
        /// What is left of its time.
        evidence: PathBuf,
    },
    /// The master key of a store is not there.
    #[error("the master key {} is missing, and the store {} is encrypted with it", key.display(), store.display())]
    KeyMissing {
        /// Where the key belongs.
        key: PathBuf,
        /// The database.
        store: PathBuf,
    },
    /// The master key is that of another store.
    #[error("the master key {} is not the key that encrypts the store {}", key.display(), store.display())]
    KeyOfAnother {
        /// The key.
        key: PathBuf,
        /// The database.
        store: PathBuf,
    },
    /// A file of the running store is no longer the one that was opened.
    #[error(
        "{} was {what} while the store was in use. Writes are refused, because they would be lost. Restart `cetcd \
         serve` for recovery instructions",
        path.display()
    )]
    Displaced {
        /// The file.
        path: PathBuf,
        /// What became of it.
        what: &'static str,
    },
    /// A file could not be read, made or protected.
    #[error("cannot {doing} {}", path.display())]
    File {
        /// What was being done.
        doing: &'static str,
        /// To which file.
        path: PathBuf,
        /// The system's answer.
        source: std::io::Error,
    },
    /// The disk, the database or the machine failed.
    #[error("the store failed to {doing}: check the disk and the database file")]
    Backend {
        /// What was being done.
        doing: &'static str,
        /// The backend's own error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The master key's file is not one that may be used.
    #[error("the master key {} cannot be used: {reason}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// Why not, and what to do.
        reason: String,
    },
    /// A sealed value does not open: changed, moved to another record, or sealed by another key.
    #[error("cannot decrypt a secret: it was modified, moved, or encrypted with another master key")]
    NotAuthentic,
}

impl Error {
    /// Whether the same call may succeed when it is simply made again; nothing was changed.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Error::Busy)
    }

    /// Whether the store takes no changes at present.
    pub fn is_refusal_of_changes(&self) -> bool {
        matches!(self, Error::Busy | Error::Unwritable { .. } | Error::NotLeader | Error::Lost(_))
    }

    /// All of it on one line: what failed, and each cause beneath.
    pub fn with_causes(&self) -> String {
        let mut text = self.to_string();
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            let of_it = error.to_string();
            if !text.ends_with(&of_it) {
                text.push_str(": ");
                text.push_str(&of_it);
            }
            cause = error.source();
        }
        text
    }

    /// Turns the errors of `SQLite` that mean a truncated or overwritten file into [`Error::Damaged`].
    pub(crate) fn or_damaged(self, path: &std::path::Path) -> Self {
        use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};
        let Self::Backend { source, .. } = &self else { return self };
        match source.downcast_ref::<rusqlite::Error>().and_then(rusqlite::Error::sqlite_error_code) {
            Some(DatabaseCorrupt | NotADatabase) => Self::Damaged { path: path.to_owned(), reason: source.to_string() },
            _ => self,
        }
    }

    /// A database error, told apart by what the caller can do about it.
    pub(crate) fn database(doing: &'static str, source: rusqlite::Error) -> Self {
        if is_busy(&source) { Error::Busy } else { Error::Backend { doing, source: Box::new(source) } }
    }
}

/// Whether another connection's lock is all that stands in the way.
pub(crate) fn is_busy(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(rusqlite::ErrorCode::DatabaseBusy | rusqlite::ErrorCode::DatabaseLocked))
}
