//! The clock as an injectable dependency. It can be set by hand or by NTP, in either direction and by any amount.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::running_time::RunningTime;

/// A source of the current time: the system's clock in production, and a simulated one in the simulation.
pub trait Clock: Send + Sync + 'static {
    /// The current time, UTC.
    fn now(&self) -> Timestamp;

    /// The machine's current boot, with its time according to the clock's present setting. `None` if that is not
    /// available.
    fn boot(&self) -> Option<Boot> {
        None
    }

    /// The time for which the service has run. It stands still for a clock that does not count it, so no data expires.
    fn running_time(&self) -> RunningTime {
        RunningTime::default()
    }
}

/// One boot of the machine. Its time changes only when the clock is set, and by the same amount. So it reveals a clock
/// change, even one made while this process was not running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// The boot's ID.
    pub id: String,
    /// The boot's time, by the clock as it was set when this was read.
    pub at: Timestamp,
}

/// Whether `pause` has elapsed since `since`. Also true if `since` is in the future: the clock was set back, and a wait
/// must not be prolonged by the size of that correction.
pub fn has_elapsed(since: Timestamp, pause: SignedDuration, now: Timestamp) -> bool {
    since > now || now.duration_since(since) >= pause
}

/// The machine's own clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[allow(clippy::disallowed_methods, reason = "the one place that reads the machine's clock")]
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    #[test]
    fn a_pause_is_over_in_its_time_and_at_once_where_the_clock_was_set_back() {
        let minute = SignedDuration::from_mins(1);
        assert!(!has_elapsed(at(100), minute, at(159)));
        assert!(has_elapsed(at(100), minute, at(160)));
        assert!(has_elapsed(at(100), minute, at(99)));
    }
}
