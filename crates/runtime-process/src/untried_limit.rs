//! Decides when a memory limit that never applied to a member may be enforced.
//!
//! Such a limit may be far too low, and enforcing it could get all members of an instance killed together. It is held
//! back until the member has been seen well below it, or the owner sets it again.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long a member must stay below half of the limit.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(30);

/// The period for a member that has been seen above half of the limit. A restart resets its peak, and its clients need
/// time to return.
const LONG_OBSERVATION_PERIOD: Duration = Duration::from_hours(1);

/// A member that grows by this fraction of the limit within the period may still be loading its data.
const GROWTH_DIVISOR: u64 = 20;

const USE_GRANULARITY_BYTES: u64 = 32 << 20;

/// A memory limit as the owner has set it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryLimit {
    /// Its size.
    pub bytes: u64,
    /// See [`cetcd_core::desired::instance::RunConfig::limit_confirmations`].
    pub confirmations: u64,
}

/// A memory limit that a member has run without.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UntriedLimit {
    /// The limit. Any other one is enforced at once.
    pub limit: MemoryLimit,
    /// The most memory that the member has used, if that is more than half of the limit.
    pub used_bytes: Option<u64>,
}

impl UntriedLimit {
    /// Records a peak above half of the limit. It is rounded up, so that the record and the status rarely change.
    #[must_use]
    pub fn with_peak(self, peak_bytes: u64) -> Self {
        let rounded = peak_bytes.next_multiple_of(USE_GRANULARITY_BYTES);
        Self { used_bytes: self.used_bytes.max(Some(rounded)), ..self }
    }
}

/// The result of one observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The member has used more than half of the limit.
    Approached,
    /// The member has not been observed for long enough.
    Undecided,
    /// The limit can be enforced.
    Fits,
}

/// The observations of one process.
#[derive(Debug, Default)]
pub struct Trial {
    /// The start of the period, and the peak at that time.
    start: Option<(Instant, u64)>,
}

impl Trial {
    /// Judges the peak memory use of the process.
    pub fn observe(&mut self, untried: UntriedLimit, peak_bytes: u64, now: Instant) -> Verdict {
        let limit = untried.limit.bytes;
        if peak_bytes > limit / 2 {
            self.start = None;
            return Verdict::Approached;
        }

        let is_steady = |(_, first): &(Instant, u64)| peak_bytes <= first + limit / GROWTH_DIVISOR;
        let start = self.start.filter(is_steady).unwrap_or((now, peak_bytes));
        self.start = Some(start);

        let period = if untried.used_bytes.is_some() { LONG_OBSERVATION_PERIOD } else { OBSERVATION_PERIOD };
        if now.duration_since(start.0) >= period { Verdict::Fits } else { Verdict::Undecided }
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    fn verdicts<const N: usize>(was_approached: bool, observations: [(u64, u64); N]) -> [Verdict; N] {
        let untried = UntriedLimit {
            limit: MemoryLimit { bytes: 1000, confirmations: 0 },
            used_bytes: was_approached.then_some(600),
        };
        let start = Instant::now();
        let mut trial = Trial::default();

        observations.map(|(second, peak)| trial.observe(untried, peak, start + Duration::from_secs(second)))
    }

    #[test]
    fn limit_fits_after_a_steady_period_below_half() {
        assert_eq!(verdicts(false, [(0, 460), (29, 480), (30, 500)]), [Undecided, Undecided, Fits]);
        assert_eq!(verdicts(false, [(0, 501), (9999, 501)]), [Approached, Approached]);
    }

    #[test]
    fn member_that_still_grows_is_observed_for_longer() {
        let seen = verdicts(false, [(0, 100), (30, 200), (59, 240), (60, 240)]);
        assert_eq!(seen, [Undecided, Undecided, Undecided, Fits]);
    }

    #[test]
    fn restart_does_not_hide_that_the_limit_was_approached() {
        assert_eq!(verdicts(true, [(0, 10), (3599, 10), (3600, 10)]), [Undecided, Undecided, Fits]);
    }
}
