//! The record of data that no member starts from any more.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Data that was moved to where no member starts from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quarantined {
    /// The name of its folder: when it was moved, and the ordinal of its member.
    pub name: String,
    /// When it was first observed.
    pub since: Timestamp,
    /// Whether it may hold what the cluster has lost.
    #[serde(default)]
    pub is_last_copy: bool,
}
