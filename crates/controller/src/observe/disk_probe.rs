//! Decides when an observation lists the alarms. See `docs/design/reconciler.md#the-cost-of-observing`.
//!
//! The list goes through Raft, so every member writes and syncs its WAL. That makes it the probe of an idle cluster's
//! disks, and too costly for every observation.

use cetcd_core::{Instance, Status, base::clock::has_elapsed, desired::migration::Migration, observed::ObservedMember};
use cetcd_rules::cluster::inputs::serves;
use jiff::{SignedDuration, Timestamp};

const PROBE_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

#[derive(Default)]
pub(crate) struct DiskProbe {
    /// Whether a suspected fault needs a sample in every round of metrics.
    pub is_urgent: bool,
    last: Option<Timestamp>,
}

impl DiskProbe {
    /// Returns whether this observation lists the alarms. `is_quiet` is whether it can do without the list.
    pub fn take_turn(&mut self, is_quiet: bool, now: Timestamp) -> bool {
        let is_due = !is_quiet || self.is_urgent || self.last.is_none_or(|at| has_elapsed(at, PROBE_INTERVAL, now));
        if is_due {
            self.last = Some(now);
        }
        is_due
    }
}

/// Whether no change is in progress, and every member is a serving voter.
pub(super) fn is_steady(instance: &Instance, status: &Status, members: &[ObservedMember]) -> bool {
    let Some(cluster_id) = status.cluster_id else { return false };
    let is_converged = status.observed_generation == instance.generation
        && Migration::while_source_remains(instance, status).is_none();
    is_converged && members.iter().all(|member| serves(member, cluster_id))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of Raft entries in ten minutes of observations.
    fn entries(mut probe: DiskProbe, is_quiet: bool) -> usize {
        let at = |round: i64| Timestamp::UNIX_EPOCH + SignedDuration::from_secs(2 * round);
        (0..300).filter(|round| probe.take_turn(is_quiet, at(*round))).count()
    }

    #[test]
    fn only_a_quiet_cluster_gets_one_entry_a_minute() {
        assert_eq!(entries(DiskProbe::default(), true), 10);
        assert_eq!(entries(DiskProbe::default(), false), 300);
        assert_eq!(entries(DiskProbe { is_urgent: true, last: None }, true), 300);
    }
}
