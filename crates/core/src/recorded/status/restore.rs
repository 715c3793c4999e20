//! The recorded progress of a restore, which replaces an instance's data with a snapshot.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Replaced;
use crate::recorded::backup::Snapshot;

/// The state of the last restore that began.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub enum RestoreState {
    /// None has begun, or it has finished: see [`Status::restored`](super::Status::restored).
    #[default]
    None,
    /// It is under way.
    UnderWay(Restoring),
    /// The restore with this ID was refused. It replaced nothing, and the instance continues unchanged.
    Refused(String),
}

/// The stored form of `RestoreState`.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(default)]
    restoring: Option<Restoring>,
    #[serde(default)]
    refused_restore: Option<String>,
}

impl From<Stored> for RestoreState {
    fn from(stored: Stored) -> Self {
        match (stored.restoring, stored.refused_restore) {
            // An earlier release kept the ID of a refused restore when the next one began.
            (Some(restoring), _) => Self::UnderWay(restoring),
            (None, Some(id)) => Self::Refused(id),
            (None, None) => Self::None,
        }
    }
}

impl From<RestoreState> for Stored {
    fn from(state: RestoreState) -> Self {
        let (restoring, refused_restore) = match state {
            RestoreState::None => (None, None),
            RestoreState::UnderWay(restoring) => (Some(restoring), None),
            RestoreState::Refused(id) => (None, Some(id)),
        };
        Self { restoring, refused_restore }
    }
}

impl RestoreState {
    /// Whether the members may have data of a restore that has not passed its check.
    pub fn is_replacing_data(&self) -> bool {
        self.in_progress().is_some_and(|begun| !begun.is_reversible())
    }

    /// The record of the restore that is under way.
    pub fn in_progress(&self) -> Option<&Restoring> {
        match self {
            Self::UnderWay(restoring) => Some(restoring),
            Self::None | Self::Refused(_) => None,
        }
    }

    /// Like `in_progress`, but mutable.
    pub fn in_progress_mut(&mut self) -> Option<&mut Restoring> {
        match self {
            Self::UnderWay(restoring) => Some(restoring),
            Self::None | Self::Refused(_) => None,
        }
    }
}

/// The record of a restore that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Restoring {
    /// The restore's ID.
    pub id: String,
    /// The token of the new cluster. It has never been used before.
    pub token: String,
    /// The point of no return has passed: the endpoint may be closed and data may be replaced.
    #[serde(rename = "backed_up")]
    pub committed: bool,
    /// The progress of the slow work.
    #[serde(default)]
    pub preparation: Preparation,
    /// The ID of the new cluster, recorded when its first member served.
    pub cluster_id: Option<u64>,
    /// The snapshot's record at the start of the restore. `None` if an earlier release began the restore.
    #[serde(default)]
    pub snapshot: Option<Box<Snapshot>>,
    /// The highest revision that clients are known to have seen, of this instance or of the snapshot's. The restored
    /// keys begin far above it.
    #[serde(default)]
    pub above: i64,
    /// The Raft index at which the restored log begins, above the index in any password token of the replaced cluster. It is 0
    /// if an earlier release began the restore.
    #[serde(default)]
    pub raft_index: u64,
    /// How often the restored data was damaged or lost and had to be restored again. The old data is then no longer in
    /// place.
    #[serde(default)]
    pub again: Option<Replaced>,
    /// Whether it replaces a cluster that was down, without a safety backup. The replaced data may then have writes that
    /// exist nowhere else.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovery: bool,
    /// The findings about the data that is replaced. They outlive a rebuild, and a restore that takes over from this one.
    #[serde(default)]
    pub replaced: Box<ReplacedData>,
}

/// The findings about the data that a restore replaces.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplacedData {
    /// The ID of its cluster.
    pub cluster_id: Option<u64>,
    /// The revision of its safety backup. It is 0 without one, and if an earlier release took it.
    pub safety_revision: i64,
    /// Whether its files had authentication on at the commit.
    pub had_auth: bool,
    /// Whether the store has its users and roles, for the restored cluster.
    pub has_saved_users: bool,
    /// If it had been rolled back: the last revision that it may share with its earlier history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_revision: Option<i64>,
    /// Whether it was examined after its members had stopped.
    pub is_examined: bool,
    /// Its writes that no backup has, although it has a safety backup.
    pub late_writes: Option<LateWrites>,
}

/// Where the writes are that arrived after the safety backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LateWrites {
    /// One member has all of them.
    In {
        /// Its ordinal.
        ordinal: u32,
    },
    /// Any member may have some, because too few could be read.
    Unknown,
}

/// The slow work of a restore, which is done while the old cluster serves.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Preparation {
    /// The snapshot was downloaded and verified.
    pub fetched: bool,
    /// The old cluster has served since the restore began, so a later quorum loss does not waive the safety backup.
    pub has_served: bool,
    /// The safety backup was taken.
    pub backed_up: bool,
    /// The members that the staged data was made for.
    pub founders: Vec<Founder>,
    /// The ordinals of the members that have new data staged beside their old data.
    pub staged: Vec<u32>,
    /// Consecutive failures of the current step.
    pub failures: u32,
    /// When the first of those failures happened.
    pub failing_since: Option<Timestamp>,
}

/// A member of the restored cluster. Staged data lists all members and is removed with a member's directory, so it is outdated
/// if any of these fields changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founder {
    /// Its ordinal.
    pub ordinal: u32,
    /// Its peer URL.
    pub peer_url: String,
    /// The member ID of its old data. `None` if it has no data or the ID is unknown.
    pub old_id: Option<u64>,
}

impl Restoring {
    /// Whether no member's data can have been replaced yet, by this restore or by an earlier attempt.
    pub fn is_reversible(&self) -> bool {
        !self.committed && self.again.is_none()
    }

    /// Whether the replaced data goes to quarantine, because no backup has it. Otherwise the next backup deletes it.
    pub fn quarantines_replaced_data(&self) -> bool {
        self.is_recovery || !self.preparation.backed_up
    }

    /// Returns the members whose staged data is valid for `founders`. After the commit, the old IDs no longer matter.
    pub fn staged_for(&self, founders: &[Founder]) -> &[u32] {
        let same = |(a, b): (&Founder, &Founder)| {
            (a.ordinal, &a.peer_url) == (b.ordinal, &b.peer_url) && (self.committed || a.old_id == b.old_id)
        };
        let made_for = &self.preparation.founders;
        let is_valid = made_for.len() == founders.len() && made_for.iter().zip(founders).all(same);
        if is_valid { &self.preparation.staged } else { &[] }
    }

    /// The Raft index for a restore that begins `now`, given the highest index that a member reported.
    ///
    /// Members may all be dead, so the time in microseconds is the main bound: no cluster commits a million entries a second.
    /// The reported index covers a clock that was set back.
    pub fn first_raft_index(now: Timestamp, reported: u64) -> u64 {
        const MARGIN: u64 = 1_000_000_000;
        u64::try_from(now.as_microsecond()).unwrap_or(0).max(reported.saturating_add(MARGIN))
    }

    /// Whether data with this mark was made by any attempt of this restore, or of one that it took over from.
    pub fn is_attempt_marked(&self, mark: &str) -> bool {
        mark.split('.').next() == self.token.split('.').next()
    }

    /// Whether data with this mark belongs to the new cluster. An earlier release marked it with the restore's ID.
    pub fn created_data_marked(&self, mark: Option<&str>) -> bool {
        mark == Some(self.token.as_str()) || (self.again.is_none() && mark == Some(self.id.as_str()))
    }
}

/// A restore that has finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    /// The restore's ID.
    pub id: String,
    /// When it was verified. The replaced data is kept until there is a good backup from after this time.
    pub at: Timestamp,
    /// Members that may still have data of the replaced cluster. That data is quarantined before they rejoin.
    #[serde(default)]
    pub left_behind: Vec<u32>,
    /// Whether it replaces a cluster that was down, without a safety backup. The replaced data may then have writes that
    /// exist nowhere else.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovery: bool,
}
