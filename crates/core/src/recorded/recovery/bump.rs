//! The revision bump of a forced recovery. See `docs/design/membership.md#the-revision-bump`.

use serde::{Deserialize, Serialize};

use super::{QuorumState, Recovery};
use crate::{InstanceId, Status, report::reason::Reason};

/// How often each step of a bump is tried. Clients wait meanwhile.
const MAX_ATTEMPTS: u32 = 3;

/// The progress of a recovery's bump. The swap itself is recorded in the survivor's data, as the
/// [token](Recovery::bump_token).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bump {
    /// The survivor has every write, so no revision is used twice.
    Unneeded,
    /// The bumped data has to be staged.
    Due(Attempts),
    /// The bumped data is staged beside the survivor's, and has to be swapped in.
    Staged(Attempts),
}

impl Default for Bump {
    fn default() -> Self {
        Self::Due(Attempts::default())
    }
}

/// The attempts at one step of a bump.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Attempts {
    /// Their number.
    pub count: u32,
    /// Why the last one failed. Empty if it did not, or if it was interrupted.
    pub failure: Reason,
}

impl Attempts {
    /// The attempts after a failure that a retry would repeat.
    pub fn exhausted(failure: Reason) -> Self {
        Self { count: MAX_ATTEMPTS, failure }
    }

    /// Whether the step is given up.
    pub fn are_exhausted(&self) -> bool {
        self.count >= MAX_ATTEMPTS
    }
}

impl Recovery {
    /// The token of the cluster that the bump creates. It is derived, because a replica of 0.7.0 drops the bump's record.
    pub fn bump_token(&self, id: &InstanceId) -> String {
        format!("{id}-r{:x}", self.began_at.as_microsecond())
    }
}

impl QuorumState {
    /// The bump of the forced recovery that is in progress.
    pub fn bump_mut(&mut self) -> Option<&mut Bump> {
        match self {
            Self::Recovering(recovery) => Some(&mut recovery.bump),
            Self::Held | Self::Lost(_) => None,
        }
    }
}

impl Status {
    /// The ID that the cluster had before a recovery's bump, unless a restore has replaced it since.
    ///
    /// A restore is the owner's choice between histories. A bump also changes the ID, but chooses nothing.
    pub fn cluster_before_bump(&self) -> Option<u64> {
        let replaced = self.recovered.as_ref()?.replaced_cluster;
        replaced.filter(|id| self.replaced_clusters.first() == Some(id))
    }
}
