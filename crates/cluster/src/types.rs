//! The values that requests take and return.

use std::fmt;

use zeroize::Zeroizing;

/// A user of a cluster.
#[derive(Clone)]
pub struct Login {
    /// Its name; it has the role root, without which etcd gives no snapshot.
    pub user: String,
    /// Its password.
    pub password: Zeroizing<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({}, redacted)", self.user)
    }
}

/// A member as the cluster knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterMember {
    /// Its raft ID.
    pub id: u64,
    /// Its name; empty until it started for the first time.
    pub name: String,
    /// Where its peers reach it.
    pub peer_urls: Vec<String>,
    /// The client URLs that it advertises.
    pub client_urls: Vec<String>,
    /// Whether it has no vote.
    pub learner: bool,
}

/// Something that keeps a cluster from working fully until it is disarmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Alarm {
    /// The member that raised it; 0 or the wrong one is possible for [`AlarmKind::Corrupt`].
    pub member_id: u64,
    /// What it is about.
    pub kind: AlarmKind,
}

/// What an alarm is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum AlarmKind {
    /// A database reached its quota: no member takes writes that grow it.
    NoSpace,
    /// Members hold different data: no client is served.
    Corrupt,
}

/// The hash of a member's keys up to a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KvHash {
    /// CRC-32 (Castagnoli) over keys and values with their revisions.
    pub hash: u32,
    /// The revision up to which history was compacted when it was taken.
    pub compact_revision: i64,
    /// The revision up to which it was taken.
    pub revision: i64,
}

/// What a member says of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The cluster's ID.
    pub cluster_id: u64,
    /// The member's own ID.
    pub member_id: u64,
    /// Which member leads as it knows; `None` while there is no leader.
    pub leader_id: Option<u64>,
    /// The raft term.
    pub raft_term: u64,
    /// The last index known to be committed.
    pub raft_index: u64,
    /// The last index that it applied; 3.3 does not tell.
    pub applied_index: Option<u64>,
    /// The revision of its keys.
    pub revision: i64,
    /// The size of its database file in bytes.
    pub database_bytes: u64,
    /// How much of it is in use, in bytes; 3.3 does not tell.
    pub database_bytes_in_use: Option<u64>,
    /// Its quota, which etcd reports from 3.6 on. Use [`quota::find`](crate::quota::find).
    pub quota_bytes: Option<u64>,
    /// Whether it has no vote.
    pub learner: bool,
    /// Its version, without a `v`.
    pub version: String,
    /// What is wrong, in its own words: alarms, no leader; 3.3 does not tell.
    pub errors: Vec<String>,
}
