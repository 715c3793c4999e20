//! Time as a dependency. Clocks are set, by people and by the network, in either direction and by any distance.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// Tells the time. The system's in production, a seeded one in the simulation.
pub trait Clock: Send + Sync + 'static {
    /// The current time, UTC.
    fn now(&self) -> Timestamp;

    /// When the machine was started, by the clock as it is set now; `None` where that cannot be had.
    fn boot(&self) -> Option<Boot> {
        None
    }
}

/// A start of the machine. Its time changes only when the clock is set, and by as much: so it tells by how much a clock
/// was set, also while this process did not run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// Which start.
    pub id: String,
    /// When it was, by the clock as it was set when this was read.
    pub at: Timestamp,
}

/// Whether a pause that began at `since` is over. So is one that began in the future: the clock was set back since, and
/// nothing may wait for as long as it was wrong.
pub fn is_over(since: Timestamp, pause: SignedDuration, now: Timestamp) -> bool {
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
        assert!(!is_over(at(100), minute, at(159)));
        assert!(is_over(at(100), minute, at(160)));
        assert!(is_over(at(100), minute, at(99)));
    }
}
