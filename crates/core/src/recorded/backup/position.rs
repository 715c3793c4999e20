//! The order of an instance's copies. It never depends on a clock. See `docs/design/backups.md#lineage`.

use serde::{Deserialize, Serialize};

use crate::recorded::lineage::Branch;

/// The place of a snapshot in its instance's history, apart from its revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Its branch.
    pub branch: Branch,
    /// Its last Raft index, or 0 if that is unknown.
    pub index: u64,
}

/// The state of a member that a snapshot, a base or a hash could be read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Donor {
    /// Whether it lacks writes that other members have, or lags far behind them.
    pub is_behind: bool,
    /// Whether it leads.
    pub is_leader: bool,
}

impl Donor {
    /// Chooses an up-to-date follower, because reading a whole database slows a member down. The leader comes next.
    pub fn choose<T>(members: impl IntoIterator<Item = (T, Self)>) -> Option<T> {
        members.into_iter().min_by_key(|(_, donor)| (donor.is_behind, donor.is_leader)).map(|(member, _)| member)
    }
}
