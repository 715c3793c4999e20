//! What a person asks to be done once, such as a restart; and the pause, in which nothing is done.
//!
//! An operation is desired state like any other, so the planner's care for quorum and clients holds for it.
//! See `docs/design/planned-restarts.md#operations-on-request`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Instance, Status, action::Action, reason::Reason};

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

/// How far an operation is. It is written after each step: a step that a crash cuts off is done again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationProgress {
    /// [`Operation::generation`].
    pub generation: u64,
    /// The members that are done; empty for an operation of one step.
    pub members: BTreeSet<u32>,
    /// Why the operation was given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Reason>,
}

impl Operation {
    /// The operation that was asked for and is not over.
    pub fn under_way<'a>(instance: &'a Instance, status: &Status) -> Option<&'a Self> {
        let operation = instance.spec.cluster.operation.as_ref()?;
        (operation.generation == instance.generation && status.observed_generation < operation.generation)
            .then_some(operation)
    }

    /// What was done of it; absent before its first step.
    pub fn progress<'a>(&self, status: &'a Status) -> Option<&'a OperationProgress> {
        status.operation.as_ref().filter(|progress| progress.generation == self.generation)
    }

    /// Whether it is about this member.
    pub fn names(&self, ordinal: u32) -> bool {
        self.member.is_none_or(|member| member == ordinal)
    }

    /// Whether it has yet to come to this member.
    pub fn awaits(&self, status: &Status, ordinal: u32) -> bool {
        let is_left = |progress: &OperationProgress| progress.failure.is_none() && !progress.members.contains(&ordinal);
        self.names(ordinal) && self.progress(status).is_none_or(is_left)
    }

    /// Its progress once it is given up for `reason`.
    pub fn failed(&self, status: &Status, reason: Reason) -> OperationProgress {
        let members = self.progress(status).map(|progress| progress.members.clone()).unwrap_or_default();
        OperationProgress { generation: self.generation, members, failure: Some(reason) }
    }

    /// How far it is once `action` was done, whichever rule decided that; absent where the action is no part of it.
    pub fn after(&self, status: &Status, action: &Action) -> Option<OperationProgress> {
        let done = match (self.kind, action) {
            (OperationKind::RestartMembers, Action::RestartMembers { ordinals }) => ordinals.as_slice(),
            (OperationKind::RestartMembers, Action::JoinMember { ordinal })
            | (OperationKind::DefragmentMembers, Action::Defragment { ordinal }) => std::slice::from_ref(ordinal),
            (OperationKind::MoveLeader, Action::MoveLeader { to, .. }) if self.names(*to) => &[],
            (OperationKind::CompactHistory, Action::Compact)
            | (OperationKind::DisarmNoSpace, Action::DisarmSpace)
            | (OperationKind::DisarmCorrupt, Action::DisarmCorrupt) => &[],
            _ => return None,
        };
        let before = self.progress(status).into_iter().flat_map(|progress| &progress.members);
        let failure = self.progress(status).and_then(|progress| progress.failure.clone());
        Some(OperationProgress { generation: self.generation, members: before.chain(done).copied().collect(), failure })
    }
}
