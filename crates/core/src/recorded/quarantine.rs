//! The record of quarantined data, which no member starts from any more.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::running_time::RunningTime;

/// Data that was moved aside, so that no member starts from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quarantined {
    /// The name of its directory: the time of the move, and the ordinal of its member.
    pub name: String,
    /// When it was first observed.
    pub since: Timestamp,
    /// The running time from which its age counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_since: Option<RunningTime>,
    /// Whether it may have writes that the cluster has lost.
    #[serde(default)]
    pub is_last_copy: bool,
}
