//! Counts the faults that follow each other closely. Each may be too short for an alert of its own.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::report::reason::Reason;

/// This many interruptions are a recurring fault. Two may be a coincidence.
const RECURRING_FROM: u32 = 3;

/// A series ends at the latest after this long without an interruption.
const MAX_QUIET_TIME: SignedDuration = SignedDuration::from_mins(30);
/// The shortest time without an interruption that ends a recurring fault.
const MIN_QUIET_TIME: SignedDuration = SignedDuration::from_mins(5);
/// A recurring fault has stopped once it has stayed away for this many of its mean intervals.
const QUIET_INTERVALS: i32 = 3;

/// The latest series of unplanned interruptions. It stays in the status after its end, which saves a write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interruptions {
    /// Their number.
    pub times: u32,
    /// When the first began.
    pub since: Timestamp,
    /// When the last began.
    pub last: Timestamp,
    /// The cause of the last.
    pub cause: Reason,
}

impl Interruptions {
    /// Continues the series `earlier` with another interruption, or begins a new one if that series has ended.
    pub fn after(earlier: Option<&Self>, cause: Reason, now: Timestamp) -> Self {
        match earlier.filter(|earlier| !earlier.has_ended(now)) {
            Some(earlier) => Self { times: earlier.times.saturating_add(1), since: earlier.since, last: now, cause },
            None => Self { times: 1, since: now, last: now, cause },
        }
    }

    /// Whether the series is a recurring fault that has not stopped.
    pub fn is_recurring(&self, now: Timestamp) -> bool {
        self.times >= RECURRING_FROM && !self.has_ended(now)
    }

    fn has_ended(&self, now: Timestamp) -> bool {
        now.duration_since(self.last) >= self.quiet_time()
    }

    fn quiet_time(&self) -> SignedDuration {
        if self.times < RECURRING_FROM {
            return MAX_QUIET_TIME;
        }

        let intervals = i32::try_from(self.times - 1).unwrap_or(i32::MAX);
        let mean_interval = self.last.duration_since(self.since) / intervals;
        mean_interval.saturating_mul(QUIET_INTERVALS).clamp(MIN_QUIET_TIME, MAX_QUIET_TIME)
    }
}
