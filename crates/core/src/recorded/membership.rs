//! The recorded IDs of members, and the entries of the member list that are not cetcd's.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Whose data a member has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's ID: a restore makes another cluster with other members.
    pub cluster_id: u64,
    /// The member's ID in it, drawn anew at each joining.
    pub member_id: u64,
    /// It joined as a learner, and etcd has not answered yet that it was promoted. Its entry alone does not tell: before
    /// 3.5.31 and 3.6.12 `member update` clears the flag of a learner that still has no vote.
    #[serde(default)]
    pub learner: bool,
}

/// A member that the cluster lists, that is none of ours and that never started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stranger {
    /// Its ID.
    pub id: u64,
    /// When it was first seen on the list.
    pub since: Timestamp,
}
