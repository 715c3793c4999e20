//! Reads one sequence of entries from the WALs of several members.

use std::{
    fs,
    path::{Path, PathBuf},
};

use cetcd_wal::{AppliedPosition, Tail};

use super::{Config, Cursor, idle::WriteTimes};
use crate::{Entry, segment::entry_digest};

/// How much is read at once.
const READ_BYTES: usize = 512 << 10;

#[derive(Debug, thiserror::Error)]
pub(super) enum WalReadError {
    #[error("etcd has purged the entries before {0}")]
    Purged(u64),
    #[error("a member's entry {0} differs from the archived one")]
    Diverged(u64),
    #[error("cannot read a member's WAL: {0}")]
    Unreadable(String),
}

/// One member's WAL.
struct MemberWal {
    tail: Tail,
    /// The digest that the first entry must have. That entry is already archived.
    overlap: Option<String>,
}

impl MemberWal {
    fn open(dir: &Path, cursor: &Cursor) -> Self {
        let first = cursor.point.index + u64::from(cursor.digest.is_none());
        Self { tail: Tail::new(dir, first), overlap: cursor.digest.clone() }
    }

    fn read(&mut self, applied: AppliedPosition, cluster_id: u64) -> Result<Vec<Entry>, WalReadError> {
        let read = self.tail.read(applied, READ_BYTES);
        if self.tail.metadata().is_some_and(|metadata| metadata.cluster_id != cluster_id) {
            return Err(WalReadError::Unreadable("it belongs to another cluster".to_owned()));
        }
        let mut entries = read.map_err(|error| match error {
            cetcd_wal::Error::Gap { next, .. } => WalReadError::Purged(next),
            other => WalReadError::Unreadable(other.to_string()),
        })?;
        if let Some(expected) = self.overlap.take_if(|_| !entries.is_empty()) {
            let first = entries.remove(0);
            if entry_digest(&first) != expected {
                return Err(WalReadError::Diverged(first.index));
            }
            if entries.is_empty() {
                return self.read(applied, cluster_id);
            }
        }
        Ok(entries)
    }
}

pub(super) struct ClusterLogReader {
    dirs: Vec<PathBuf>,
    cluster_id: u64,
    /// The position and the `run` number of the member being followed, and its WAL. The number changes if the member
    /// may have been restarted with other data.
    followed: Option<((usize, u64), MemberWal)>,
    /// The WAL of another member, while it has entries that the followed one lacks.
    substitute: Option<MemberWal>,
}

impl ClusterLogReader {
    pub fn new(config: &Config, members: &Path) -> Self {
        let dir = |ordinal: u32| members.join(format!("{}/{ordinal}/data/member/wal", config.instance));
        let dirs = config.members.iter().map(|(ordinal, _)| dir(*ordinal)).collect();
        Self { dirs, cluster_id: config.cluster_id, followed: None, substitute: None }
    }

    /// Closes the files. Call it when the cursor jumps.
    pub fn close(&mut self) {
        (self.followed, self.substitute) = (None, None);
    }

    /// Whether the followed WAL has entries that may still be committed without another write.
    pub fn has_pending_entries(&self) -> bool {
        self.followed.as_ref().is_some_and(|(_, source)| source.tail.has_pending_entries())
    }

    /// When each member's WAL was last written. `None` if that is unknown for any.
    pub fn write_times(&self) -> Option<WriteTimes> {
        let newest_file = |dir: &PathBuf| cetcd_wal::files(dir).ok()?.pop();
        self.dirs.iter().map(|dir| fs::metadata(newest_file(dir)?).ok()?.modified().ok()).collect()
    }

    /// Returns the next entries after `cursor`.
    pub fn read(
        &mut self,
        member: usize,
        run: u64,
        applied: AppliedPosition,
        cursor: &Cursor,
    ) -> Result<Vec<Entry>, WalReadError> {
        if let Some(entries) = self.substitute.take().and_then(|source| self.read_substitute(source)) {
            return Ok(entries);
        }
        let kept = self.followed.take().filter(|(of, _)| *of == (member, run));
        let mut source = kept.map_or_else(|| MemberWal::open(&self.dirs[member], cursor), |(_, source)| source);
        match source.read(applied, self.cluster_id) {
            Ok(entries) => {
                self.followed = Some(((member, run), source));
                Ok(entries)
            }
            Err(stop @ WalReadError::Diverged(_)) => Err(stop),
            Err(stop) => {
                for other in (0..self.dirs.len()).filter(|other| *other != member) {
                    let source = MemberWal::open(&self.dirs[other], cursor);
                    if let Some(entries) = self.read_substitute(source) {
                        return Ok(entries);
                    }
                }
                Err(stop)
            }
        }
    }

    fn read_substitute(&mut self, mut source: MemberWal) -> Option<Vec<Entry>> {
        let entries =
            source.read(AppliedPosition::default(), self.cluster_id).ok().filter(|entries| !entries.is_empty())?;
        self.substitute = Some(source);
        Some(entries)
    }
}
