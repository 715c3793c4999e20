//! The progress of a deletion that keeps the data.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Instance, Status, desired::deletion::Deletion, report::reason::Reason};

/// The progress of a [`Deletion`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletionProgress {
    /// The generation of the request.
    pub generation: u64,
    /// The revision of each snapshot that was stored and read back, oldest first.
    pub saved: Vec<i64>,
    /// The failed attempts since the last of them.
    pub failed: Option<FailedAttempts>,
    /// Since when no snapshot can start, because no member serves, or a restore or a recovery has to finish first.
    pub down_since: Option<Timestamp>,
    /// Why no snapshot has every write. Empty unless that is known.
    pub unsaved: Reason,
    /// The member whose data outlives the instance.
    pub last_copy: LastCopy,
    /// Whether the deletion ended the task of a restore that had passed its point of no return. The data that this
    /// restore quarantined then outlives the instance too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_restore: bool,
    /// The start of the names under which the chosen members' data is quarantined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The end of the first chosen member's data, if that could be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<DataEnd>,
}

/// How far a member's data reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataEnd {
    /// The ID of its cluster.
    pub cluster_id: u64,
    /// The last index in its WAL.
    pub index: u64,
    /// Its revision, if every backup of that revision has the same data: the WAL has no further writes, and there are no
    /// users or roles, whose changes raise no revision.
    pub revision: Option<i64>,
}

/// Data that a deletion could only quarantine. This record outlasts the data, so that "latest" never passes over it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UnsavedData {
    /// The number of the cluster's branch.
    pub branch: Option<u64>,
    /// How far the data reaches. Absent if that is not known of every copy.
    pub end: Option<DataEnd>,
    /// The object of the snapshot that was made of it.
    pub stored_as: Option<String>,
}

/// Consecutive failures to save the data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempts {
    /// Their number.
    pub times: u32,
    /// When the last one ended.
    pub at: Timestamp,
    /// The error of the last one.
    pub error: String,
}

/// Whether the data of a stopped member is quarantined instead of removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LastCopy {
    /// The members' disks have not been compared with the snapshots yet.
    #[default]
    Undecided,
    /// No member has data that the snapshots lack.
    NotNeeded,
    /// The data of these members is to be quarantined.
    Chosen(Vec<u32>),
    /// The data of these members is in quarantine.
    Kept(Vec<u32>),
}

impl Deletion {
    /// The name of the next snapshot.
    pub fn snapshot_name(&self, status: &Status) -> String {
        let number = self.progress(status).saved.len() + 1;
        format!("final-{}-{number}", self.requested_at.strftime("%Y%m%d-%H%M%S"))
    }

    /// Its progress. That of an earlier request does not count.
    pub fn progress(&self, status: &Status) -> DeletionProgress {
        let own = status.deletion.as_deref().filter(|progress| progress.generation == self.generation);
        own.cloned().unwrap_or_else(|| DeletionProgress { generation: self.generation, ..DeletionProgress::default() })
    }
}

impl Status {
    /// Whether a client may have written to the instance. `is_routed` says whether its endpoint is open.
    pub fn may_have_served(&self, instance: &Instance, is_routed: bool) -> bool {
        // An instance can serve, and then be restored in place, before it has converged for the first time.
        let replaces_nothing = self.restore.in_progress().is_some_and(|begun| begun.replaced.cluster_id.is_none());
        let is_first_restore =
            self.observed_generation == 0 && self.pending_restore(instance).is_some() && replaces_nothing;
        is_routed || self.may_have_formed || (self.cluster_id.is_some() && !is_first_restore)
    }
}
