//! Point-in-time recovery: the job that replays an archive's log up to a moment.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{EtcdVersion, InstanceId};

/// A job for a runtime: applies Raft entries to a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The instance that the data belongs to.
    pub instance: InstanceId,
    /// The exact version that applied the entries originally. Patch versions differ in what they refuse.
    pub version: EtcdVersion,
    /// The size of the database at the start of the job's file. The entries follow it, as WAL records.
    pub database_bytes: u64,
    /// How many entries are applied in any case.
    pub entries: u64,
    /// The revision after those entries must be in this range.
    pub expected: RangeInclusive<i64>,
    /// Ends the job early at the first of these that fails. An agent of an earlier release ignores them.
    #[serde(default)]
    pub checks: Vec<RevisionCheck>,
    /// The remaining entries are applied until the database has this revision.
    pub until_revision: Option<i64>,
    /// The result is defragmented if it has more bytes than this.
    pub shrink_above: u64,
}

impl Replay {
    /// The most bytes of entries that one run of etcd applies, because etcd reads its whole WAL into memory.
    pub const MAX_ROUND_BYTES: usize = 128 << 20;
}

/// The revisions that the cluster can have had after some of a job's entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionCheck {
    /// The number of entries. It never falls from one check to the next.
    pub entries: u64,
    /// The revisions.
    pub expected: RangeInclusive<i64>,
}

/// The result of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replayed {
    /// The revision of the database.
    pub revision: i64,
    /// Its size.
    pub bytes: u64,
    /// The position of the check at which the job ended early.
    #[serde(default)]
    pub failed_check: Option<usize>,
}

/// A member's data in one file, as a [`Replay`] takes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExportedData {
    /// The size of the database at the start of the file.
    pub database_bytes: u64,
    /// The number of entries that follow it.
    pub entries: u64,
    /// The last Raft index that the database or the WAL has.
    pub last_index: u64,
}
