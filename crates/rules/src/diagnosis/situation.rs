//! The stored records that the main cause and its advice are derived from.

use cetcd_core::{
    Instance, Status, Task,
    recorded::recovery::QuorumState,
    report::suggestion::{Loss, RestoreStep},
};
use jiff::Timestamp;

use super::{advice::Advice, causes::CAUSES, next_step::NextStep};
use crate::plan::restore::awaits_backup;

/// The facts from [`Restorable`](crate::backups::restorable::Restorable) that the next step depends on, apart from the snapshots.
#[derive(Debug, Clone, Copy, Default)]
pub struct RestoreOutlook<'a> {
    /// The restore of the newest data, if there is any.
    pub newest: Option<&'a RestoreStep>,
    /// Whether the archive has data, or may have some.
    pub has_archive: bool,
    /// The revision of the newest data, unless that was written after a rollback.
    pub before_fall: Option<i64>,
    /// Whether the newest data is the snapshot of a [salvaged](cetcd_core::recorded::salvage) database.
    pub is_salvaged: bool,
}

impl RestoreOutlook<'_> {
    pub(super) fn needs_acceptance(self) -> bool {
        self.newest.is_some_and(RestoreStep::accepts_loss)
    }
}

/// Everything that the next step depends on.
#[derive(Debug, Clone, Copy)]
pub struct Situation<'a> {
    /// The desired state.
    pub instance: &'a Instance,
    /// The current status.
    pub status: &'a Status,
    /// The open task that changes the instance.
    pub task: Option<&'a Task>,
    /// The names of the instance's snapshots that can be restored in place.
    pub snapshots: &'a [&'a str],
    /// The other facts about the restorable data.
    pub outlook: RestoreOutlook<'a>,
    /// The time.
    pub now: Timestamp,
}

impl Situation<'_> {
    /// Returns the main cause and its step. `None` if no person needs to act, or if the general advice of the
    /// conditions applies.
    pub fn advice(&self) -> Option<Advice> {
        if self.instance.spec.requests.is_being_deleted() {
            return None;
        }

        let mut found = CAUSES.iter().filter_map(|entry| Advice::for_entry(entry, self));
        let main = found.next()?;
        if !main.cause.blocks_other_steps() {
            return Some(main);
        }

        // Only a deletion is accepted and has an effect while the instance is isolated or paused.
        let fault = found.find(|advice| !advice.cause.blocks_other_steps());
        fault.filter(|fault| fault.step.loss() == Some(Loss::Deletion)).or(Some(main))
    }

    /// The step of [`advice`](Self::advice).
    pub fn next_step(&self) -> Option<NextStep> {
        self.advice().map(|advice| advice.step)
    }

    /// Whether a restore waits for its safety backup. No other step of a restore needs the old cluster.
    pub(super) fn awaits_backup(&self) -> bool {
        awaits_backup(self.instance, self.status)
    }

    pub(super) fn is_restoring(&self) -> bool {
        self.status.pending_restore(self.instance).is_some()
    }

    /// Whether the quorum is lost, and no restore is replacing the cluster anyway.
    pub(super) fn is_outage(&self) -> bool {
        self.status.quorum != QuorumState::Held && (!self.is_restoring() || self.awaits_backup())
    }
}
