//! The quarantined data that has outlived its instance. It is removed before this record.

use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    base::running_time::{Expiry, RunningTime},
    recorded::{backup::Snapshot, lineage::Branch},
    report::reason::Reason,
};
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
    /// The earliest time at which it is removed.
    pub expires_at: Timestamp,
    /// The running time before which it is not removed. Absent in a record of 0.8.0, until the controller has seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_expiry: Option<RunningTime>,
    /// The shell commands that copy it into a new instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// The snapshot that is still to be made of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_snapshot: Option<Box<LateSnapshot>>,
}

/// A final snapshot that is made from quarantined data, after the instance is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateSnapshot {
    /// Its future record. The message is the error of the last attempt.
    pub snapshot: Snapshot,
    /// The name of the quarantined copy.
    pub copy: String,
    /// Whether the quarantine has nothing else, so that the snapshot replaces it.
    pub is_only_copy: bool,
    /// The ID of the copy's cluster.
    pub cluster_id: u64,
    /// The version that wrote the copy.
    pub version: EtcdVersion,
    /// The branch that the snapshot belongs to.
    pub branch: Branch,
}

impl KeptData {
    /// When the data is removed.
    pub fn expiry(&self) -> Expiry {
        Expiry { at: self.expires_at, running: self.running_expiry }
    }

    /// The record of data that is no longer wanted, and is removed at once.
    #[must_use]
    pub fn given_up(self) -> Self {
        Self { expires_at: Timestamp::UNIX_EPOCH, running_expiry: Some(RunningTime::default()), ..self }
    }
}

impl Decode for KeptData {}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}
