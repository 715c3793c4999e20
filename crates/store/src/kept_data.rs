//! The quarantined data that has outlived its instance. It is removed before this record.

use cetcd_core::{Instance, InstanceId, report::reason::Reason};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::records::Decode;

/// The prefix of these records.
pub const PREFIX: &str = "/kept-data/";

/// The quarantined data of a deleted instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptData {
    /// The instance as it was deleted. It names the owner, and the runtime that has the data.
    pub instance: Instance,
    /// A path on the members' machine, or on Kubernetes the namespace and the volume claim.
    pub place: String,
    /// Why the data is kept.
    pub reason: Reason,
    /// When it is removed.
    pub expires_at: Timestamp,
}

impl Decode for KeptData {}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}
