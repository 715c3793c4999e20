//! A position in a Raft log.

use serde::{Deserialize, Serialize};

/// The position of a log's last entry, ordered as Raft orders candidates in an election.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The entry's term.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}
