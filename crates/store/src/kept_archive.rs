//! The owner of a WAL archive that has outlived its instance. The backup key stays for as long as this record does.

use cetcd_core::{InstanceId, base::running_time::RunningTime, recorded::backup::Outline};
use serde::{Deserialize, Serialize};

use crate::records::Decode;

/// The prefix of these records.
pub const PREFIX: &str = "/kept-archives/";

/// The facts about a deleted instance that a restore from its archive needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptArchive {
    /// The instance's account.
    pub account: String,
    /// Its region.
    pub region: String,
    /// Its last name and settings.
    pub outline: Outline,
    /// The running time and the time of its deletion. Absent in a record of 0.8.0 or earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_at: Option<(RunningTime, jiff::Timestamp)>,
}

impl Decode for KeptArchive {}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}
