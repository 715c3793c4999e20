//! Keeps the durations that decisions depend on correct when the clock is set or the control plane was not running.

use jiff::{SignedDuration, Timestamp};

use super::Status;
use crate::{base::clock::Boot, recorded::upkeep::Upkeep};

/// Two readings of the boot time differ by less than this, unless the clock was set.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(2);

/// A cluster that has not converged is observed again within this time.
const OBSERVATION_INTERVAL: SignedDuration = SignedDuration::from_secs(3);

impl Status {
    /// Shifts the recorded times if the clock was set, so that the durations since then stay the same. Returns whether
    /// anything changed.
    ///
    /// Without this, setting the clock forward would kill a member that has only just become unresponsive, or end the
    /// overlap of two CAs. Setting it back would postpone both indefinitely.
    pub fn adjust_for_clock_change(&mut self, boot: Boot, now: Timestamp) -> bool {
        let set_by = match &self.clock {
            Some(known) if known.id == boot.id => boot.at.duration_since(known.at),
            // After a reboot, a clock change cannot be measured. Only times in the future are known to be wrong.
            _ => SignedDuration::ZERO,
        };
        let was_set = set_by.abs() >= CLOCK_TOLERANCE;
        let mut moved = false;
        for time in self.timestamps_mut() {
            let kept = if was_set { time.saturating_add(set_by).unwrap_or(now) } else { *time };
            moved |= std::mem::replace(time, kept.min(now)) != *time;
        }
        let is_known = self.clock.as_ref().is_some_and(|known| known.id == boot.id) && !was_set;
        if !is_known {
            self.clock = Some(boot);
        }
        moved || !is_known
    }

    /// Excludes unobserved time from how long members have been unresponsive and the quorum has been lost. Returns
    /// whether anything changed.
    ///
    /// A member that is unresponsive before and after a gap may have served in between, and a machine that slept has no
    /// leader for a moment when it wakes. `watched_until` is the end of the last observation, or `None` if the control
    /// plane has just started.
    pub fn exclude_unobserved_time(&mut self, watched_until: Option<Timestamp>, now: Timestamp) -> bool {
        let unwatched = watched_until.map(|until| now.duration_since(until).saturating_sub(OBSERVATION_INTERVAL));
        if unwatched.is_some_and(|unwatched| !unwatched.is_positive()) {
            return false;
        }
        let unresponsive = self.members.iter_mut().filter_map(|member| member.unresponsive_since.as_mut());
        let mut moved = false;
        let is_lost = self.quorum.loss().is_some();
        let down = self.deletion.as_mut().and_then(|deletion| deletion.down_since.as_mut());
        for since in unresponsive.chain(down).chain(self.quorum.timestamps_mut().filter(|_| is_lost)) {
            let counted = unwatched.and_then(|unwatched| since.saturating_add(unwatched).ok());
            let counted = counted.unwrap_or(now).min(now);
            moved |= std::mem::replace(since, counted) != counted;
        }
        moved
    }

    /// Resets the timers for unresponsive members, unknown members and a lost quorum. What a person does during a pause
    /// must not count as a long-lasting fault once the pause is over.
    pub fn reset_fault_timers(&mut self) {
        for member in &mut self.members {
            member.unresponsive_since = None;
        }
        self.strangers.clear();
        if self.quorum.loss().is_some() {
            self.quorum = crate::recorded::recovery::QuorumState::Held;
        }
    }

    /// The recorded times whose age decisions depend on.
    fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let members = self.members.iter_mut().flat_map(|member| {
            let replaced = member.replaced.as_mut().map(|replaced| &mut replaced.last);
            let stopped = member.planned_stop.as_mut().map(|stop| &mut stop.since);
            let running = member.host_fault.as_mut().and_then(|fault| fault.running_since.as_mut());
            [member.unresponsive_since.as_mut(), replaced, stopped, running].into_iter().flatten()
        });
        let relief = self.relief.as_mut().map(|relief| &mut relief.at);
        let own =
            [relief, self.defragmented_at.as_mut(), self.rotation.overlap_since.as_mut(), self.isolated_since.as_mut()];
        let conditions = self.conditions.iter_mut().map(|condition| &mut condition.since);
        let restored = self.restored.as_mut().map(|restored| &mut restored.at);
        let again = self.restore.in_progress_mut().into_iter().flat_map(|restoring| {
            let again = restoring.again.as_mut().map(|again| &mut again.last);
            again.into_iter().chain(restoring.preparation.failing_since.as_mut())
        });
        let strangers = self.strangers.iter_mut().map(|stranger| &mut stranger.since);
        let quarantined = self.quarantined.iter_mut().map(|copy| &mut copy.since);
        let own = own.into_iter().flatten().chain(self.quorum.timestamps_mut()).chain(restored).chain(again);
        let defragmenting = self.defragmenting.as_mut().map(|running| &mut running.since);
        let hibernation = self.hibernation.as_mut().map(|hibernation| &mut hibernation.since);
        let trimmed = self.trimmed.as_mut().map(|trimmed| &mut trimmed.at);
        let own = own.chain(hibernation).chain(self.woken_at.as_mut()).chain(trimmed);
        let own = own.chain(self.rotation.retirement.as_mut().map(|retirement| &mut retirement.since));
        let own = own.chain(self.interruptions.iter_mut().flat_map(|series| [&mut series.since, &mut series.last]));
        let own = own.chain(self.sickness.timestamps_mut());
        let own = own.chain(self.upkeep.as_deref_mut().into_iter().flat_map(Upkeep::timestamps_mut));
        let own = own.chain(self.deletion.as_mut().and_then(|deletion| deletion.down_since.as_mut()));
        members.chain(own).chain(defragmenting).chain(conditions).chain(strangers).chain(quarantined)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        recorded::{
            membership::Stranger,
            recovery::{QuorumState, Recovery, Survivor},
        },
        report::condition::{Condition, ConditionKind},
        testing::{self, at},
    };

    fn boot(id: &str, second: i64) -> Boot {
        Boot { id: id.to_owned(), at: at(second) }
    }

    /// A condition has failed since second 1000, by a clock that puts the boot at second 100.
    fn status() -> Status {
        let condition = Condition::new(ConditionKind::Quorum, false, "", at(1000));
        Status { clock: Some(boot("a", 100)), conditions: vec![condition], ..Status::default() }
    }

    #[test]
    fn what_lasted_a_while_lasts_as_long_after_the_clock_was_set() {
        for set_by in [-90 * 24 * 3600, -900, 3600, 300 * 24 * 3600] {
            let (mut status, now) = (status(), at(1007 + set_by));
            assert!(status.adjust_for_clock_change(boot("a", 100 + set_by), now));
            assert_eq!(now.duration_since(status.conditions[0].since).as_secs(), 7, "set by {set_by} s");
            assert!(!status.adjust_for_clock_change(boot("a", 100 + set_by), now), "once is enough");
        }
    }

    #[test]
    fn what_is_tried_again_after_a_while_is_not_put_off_for_as_long_as_the_clock_was_wrong() {
        let survivor = Survivor { ordinal: 0, index: 1, revision: 1, ..Survivor::default() };
        let recovery = Recovery { forced_at: Some(at(1000)), ..Recovery::new(survivor, at(900)) };
        let mut status = Status {
            quorum: QuorumState::Recovering(recovery),
            strangers: vec![Stranger { id: 1, since: at(1000) }],
            ..status()
        };
        status.adjust_for_clock_change(boot("a", 100 - 900), at(1007 - 900));
        assert_eq!(status.quorum.recovery().and_then(|recovery| recovery.forced_at), Some(at(100)));
        assert_eq!(status.strangers[0].since, at(100));
    }

    #[test]
    fn a_clock_that_no_one_set_changes_nothing_and_after_a_start_only_the_future_goes() {
        let mut unset = status();
        assert!(!unset.adjust_for_clock_change(boot("a", 101), at(5000)));
        assert_eq!(unset, status());
        let mut restarted = status();
        assert!(restarted.adjust_for_clock_change(boot("b", 300), at(400)));
        assert_eq!(restarted.conditions[0].since, at(400));
    }

    /// For how many seconds a member that became unresponsive at second 1000 counts as unresponsive at second 2000.
    fn unresponsive_for(watched_until: Option<i64>) -> i64 {
        let mut status = testing::status(1);
        status.members[0].unresponsive_since = Some(at(1000));
        let changed = status.exclude_unobserved_time(watched_until.map(at), at(2000));
        let since = status.members[0].unresponsive_since.map(|since| at(2000).duration_since(since).as_secs());
        assert_eq!(changed, since != Some(1000));
        since.unwrap_or_default()
    }

    #[test]
    fn time_without_observations_does_not_count() {
        assert_eq!(unresponsive_for(Some(1998)), 1000, "observed all the time");
        assert_eq!(unresponsive_for(Some(1500)), 503, "not observed for 500 s");
        assert_eq!(unresponsive_for(None), 0, "the control plane has just started");
    }
}
