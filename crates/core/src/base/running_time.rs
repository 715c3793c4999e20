//! The time for which the service has run. Data expires only when both this and the clock say so, because the clock can
//! be wrong by any amount. See `docs/design/backups.md#times-and-clocks`.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::clock::Clock;

/// An expiry is shown as the clock has it, unless the running time delays it by more than this.
const UNREPORTED_DELAY: SignedDuration = SignedDuration::from_hours(1);

/// The seconds for which the leaders of one store have run. Setting the clock does not change it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunningTime(pub u64);

impl RunningTime {
    /// The running time once `period` has passed.
    #[must_use]
    pub fn after(self, period: SignedDuration) -> Self {
        Self(self.0.saturating_add_signed(period.as_secs()))
    }
}

/// The present by both measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// The time of day.
    pub clock: Timestamp,
    /// The running time.
    pub running: RunningTime,
}

impl Now {
    /// Reads both measures.
    pub fn read(clock: &dyn Clock) -> Self {
        Self { clock: clock.now(), running: clock.running_time() }
    }

    /// The expiry of something that is kept for `period` from now.
    pub fn expiry_after(self, period: SignedDuration) -> Expiry {
        let at = self.clock.saturating_add(period).unwrap_or(Timestamp::MAX);
        Expiry { at, running: Some(self.running.after(period)) }
    }
}

/// When something may be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    /// The time by the clock.
    pub at: Timestamp,
    /// The running time. Nothing expires before this is recorded.
    pub running: Option<RunningTime>,
}

impl Expiry {
    /// Whether both measures have reached it.
    pub fn has_passed(self, now: Now) -> bool {
        self.at <= now.clock && self.running.is_some_and(|running| running <= now.running)
    }

    /// The time at which it passes if the service keeps running.
    pub fn expected_at(self, now: Now) -> Timestamp {
        let left = self.running.map_or(0, |running| running.0.saturating_sub(now.running.0));
        let left = SignedDuration::from_secs(i64::try_from(left).unwrap_or(i64::MAX));
        let by_running_time = now.clock.saturating_add(left).unwrap_or(Timestamp::MAX);

        let is_delayed = left.is_positive() && by_running_time.duration_since(self.at) > UNREPORTED_DELAY;
        if is_delayed { by_running_time } else { self.at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    const DAY: i64 = 24 * 3600;

    fn now(clock_days: i64, running_days: i64) -> Now {
        Now { clock: at(clock_days * DAY), running: RunningTime((running_days * DAY).unsigned_abs()) }
    }

    #[test]
    fn expiry_needs_the_clock_and_the_running_time() {
        let expiry = now(10, 2).expiry_after(SignedDuration::from_secs(7 * DAY));
        let passed = [now(40, 2), now(10, 30), now(17, 9)].map(|now| expiry.has_passed(now));
        assert_eq!(passed, [false, false, true]);
        assert!(!Expiry { running: None, ..expiry }.has_passed(now(40, 40)));
    }

    #[test]
    fn time_without_the_service_delays_the_shown_expiry() {
        let expiry = now(10, 2).expiry_after(SignedDuration::from_secs(7 * DAY));
        let shown = [now(11, 3), now(15, 3), now(40, 30)].map(|now| expiry.expected_at(now));
        assert_eq!(shown, [at(17 * DAY), at(21 * DAY), at(17 * DAY)]);
    }
}
