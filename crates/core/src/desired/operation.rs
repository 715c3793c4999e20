//! Requests for a pause or for one maintenance operation.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Nothing is done to the instance, since a person works on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// When it was asked for.
    pub since: Timestamp,
    /// Why, for the next person; may be empty.
    pub note: String,
}

/// Something that is to be done once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The generation that asked for it. It is over when the instance has converged on that, or has another.
    pub generation: u64,
    /// What is to be done.
    pub kind: OperationKind,
    /// The member that is restarted, defragmented or to lead. Absent: all of them, or any other than the leader.
    pub member: Option<u32>,
}

/// What can be asked to be done once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OperationKind {
    /// Members restart, one after another.
    RestartMembers,
    /// Another member leads.
    MoveLeader,
    /// Members give their free pages back, one after another.
    DefragmentMembers,
    /// History before the current revision is dropped.
    CompactHistory,
    /// The NOSPACE alarms of an external cluster are disarmed.
    DisarmNoSpace,
    /// The CORRUPT alarms of an external cluster are disarmed.
    DisarmCorrupt,
}

impl OperationKind {
    /// The type of its task in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::RestartMembers => "restart_members",
            Self::MoveLeader => "move_leader",
            Self::DefragmentMembers => "defragment_members",
            Self::CompactHistory => "compact_history",
            Self::DisarmNoSpace | Self::DisarmCorrupt => "disarm_alarm",
        }
    }
}

impl Operation {
    /// Whether it is about this member.
    pub fn names(&self, ordinal: u32) -> bool {
        self.member.is_none_or(|member| member == ordinal)
    }
}
