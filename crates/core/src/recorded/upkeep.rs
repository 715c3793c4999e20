//! The record of an attached cluster's automatic defragmentation. See `docs/design/external-clusters.md#upkeep`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Instance, Status, report::reason::Reason};

/// The attempt of one maintenance window to defragment an attached cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upkeep {
    /// When it began.
    pub began_at: Timestamp,
    /// Its state.
    pub state: UpkeepState,
    /// The members whose defragmentation was started, in that order.
    pub defragmented: Vec<u32>,
    /// When its transfer of the leadership finished. It makes at most one.
    pub leader_moved_at: Option<Timestamp>,
}

/// The state of an [`Upkeep`]. A step is recorded before it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpkeepState {
    /// No step is running, and more may follow.
    BetweenSteps,
    /// The last member in [`Upkeep::defragmented`] is being defragmented.
    Defragmenting,
    /// The leadership is being transferred.
    MovingLeader,
    /// No member was left, or the owner withdrew the consent or requested an operation.
    Ended,
    /// It was given up, for this reason.
    Stopped(Reason),
}

impl Upkeep {
    /// An attempt that has taken no step yet.
    pub fn begin(now: Timestamp) -> Self {
        Self { began_at: now, state: UpkeepState::BetweenSteps, defragmented: Vec::new(), leader_moved_at: None }
    }

    /// Whether the owner consents, and has no open request. A request takes precedence.
    pub fn is_allowed(instance: &Instance, status: &Status) -> bool {
        let spec = &instance.spec;
        let has_request = spec.requests.deleting || status.observed_generation != instance.generation;
        spec.meta.auto_defrag && !spec.hosting.is_hosted() && !has_request
    }

    /// Whether it has neither ended nor stopped.
    pub fn is_open(&self) -> bool {
        self.state == UpkeepState::BetweenSteps || self.has_running_step()
    }

    /// Whether a step was started, and its result is not recorded yet.
    pub fn has_running_step(&self) -> bool {
        matches!(self.state, UpkeepState::Defragmenting | UpkeepState::MovingLeader)
    }

    /// The reason for which it was given up.
    pub fn stop_reason(&self) -> Option<&Reason> {
        if let UpkeepState::Stopped(reason) = &self.state { Some(reason) } else { None }
    }

    /// Records the result of the running step, if there is one. A failed step is not retried.
    pub fn finish_step(&mut self, failure: Option<Reason>, now: Timestamp) {
        if self.state == UpkeepState::MovingLeader {
            self.leader_moved_at = Some(now);
        }
        if self.has_running_step() {
            self.state = failure.map_or(UpkeepState::BetweenSteps, UpkeepState::Stopped);
        }
    }

    pub(super) fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        std::iter::once(&mut self.began_at).chain(self.leader_moved_at.as_mut())
    }
}
