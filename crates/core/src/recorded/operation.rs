//! The progress of an operation that a person has requested, such as a restart.
//!
//! An operation is desired state like any other, so the planner protects quorum and clients in the same way. See
//! `docs/design/reconciler.md#operations-on-request`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Instance, Status, desired::operation::Operation, report::reason::Reason};

/// The progress of an operation. It is written after each step, so a step that a crash interrupts is repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationProgress {
    /// [`Operation::generation`].
    pub generation: u64,
    /// The members that are done. Empty for an operation with a single step.
    pub members: BTreeSet<u32>,
    /// Why the operation was given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Reason>,
}

impl Operation {
    /// The operation that was requested and has not finished.
    pub fn in_progress<'a>(instance: &'a Instance, status: &Status) -> Option<&'a Self> {
        let operation = instance.spec.cluster.operation.as_ref()?;
        (operation.generation == instance.generation && status.observed_generation < operation.generation)
            .then_some(operation)
    }

    /// Its progress. `None` before its first step.
    pub fn progress<'a>(&self, status: &'a Status) -> Option<&'a OperationProgress> {
        status.operation.as_ref().filter(|progress| progress.generation == self.generation)
    }

    /// Whether it still has to be applied to this member.
    pub fn is_pending_for(&self, status: &Status, ordinal: u32) -> bool {
        let is_left = |progress: &OperationProgress| progress.failure.is_none() && !progress.members.contains(&ordinal);
        self.applies_to(ordinal) && self.progress(status).is_none_or(is_left)
    }

    /// Its progress once it is given up for `reason`.
    pub fn failed_progress(&self, status: &Status, reason: Reason) -> OperationProgress {
        let members = self.progress(status).map_or_default(|progress| progress.members.clone());
        OperationProgress { generation: self.generation, members, failure: Some(reason) }
    }
}
