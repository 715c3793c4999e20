//! The record of the last attempt to trim the history.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The last attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trimmed {
    /// When it ended.
    pub at: Timestamp,
    /// Its result.
    pub outcome: Outcome,
    /// The size of the largest database file then.
    pub file: u64,
}

/// The result of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Enough was freed.
    Freed,
    /// The live data is too large for that.
    Live {
        /// The bytes that were in use afterwards.
        bytes: u64,
    },
    /// It failed, or an undo needs the history.
    Postponed,
}
