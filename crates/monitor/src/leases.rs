//! Counts leases. etcd has no metric for that, only counters of grants and revocations since its start.
//!
//! A list of all leases is costly, so it is requested rarely, and the counters give the changes in between.

use cetcd_core::base::clock::is_over;
use jiff::{SignedDuration, Timestamp};

use crate::text::Reading;

/// The name under which the count is added to a reading.
pub const COUNT: &str = "cetcd_leases";

const GRANTED: &str = "etcd_debugging_lease_granted_total";
const REVOKED: &str = "etcd_debugging_lease_revoked_total";
const STARTED: &str = "process_start_time_seconds";

/// The families that the count needs.
pub const FAMILIES: [&str; 3] = [GRANTED, REVOKED, STARTED];

/// The counters miss the leases in a database that a member receives from the leader.
const LISTED_EVERY: SignedDuration = SignedDuration::from_hours(1);
/// The pause after a list has failed.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(10);

/// The result of the last list from one member.
#[derive(Debug, Clone, Copy)]
pub struct Baseline {
    at: Timestamp,
    process: Option<u64>,
    /// The leases that the counters do not explain. `None` if the list failed.
    offset: Option<f64>,
}

fn balance(reading: &Reading) -> Option<f64> {
    Some(reading.value(GRANTED)? - reading.value(REVOKED)?)
}

fn process(reading: &Reading) -> Option<u64> {
    reading.value(STARTED).map(f64::to_bits)
}

impl Baseline {
    /// From a list that was requested just after `reading`.
    pub fn new(reading: &Reading, listed: Option<usize>, at: Timestamp) -> Self {
        let listed = listed.and_then(|count| u32::try_from(count).ok());
        let offset = listed.zip(balance(reading)).map(|(listed, balance)| f64::from(listed) - balance);
        Self { at, process: process(reading), offset }
    }

    /// Whether the leases must be listed for this reading.
    pub fn is_due(last: Option<Self>, reading: &Reading, now: Timestamp) -> bool {
        let is_outdated = |last: Self| {
            let pause = if last.offset.is_some() { LISTED_EVERY } else { RETRY_AFTER };
            last.process != process(reading) || is_over(last.at, pause, now)
        };
        balance(reading).is_some() && last.is_none_or(is_outdated)
    }

    /// The number of leases at the time of `reading`.
    pub fn count(self, reading: &Reading) -> Option<f64> {
        Some((self.offset? + balance(reading)?).max(0.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(started: u32, granted: u32, revoked: u32) -> Reading {
        Reading::parse(&format!("{STARTED} {started}\n{GRANTED} {granted}\n{REVOKED} {revoked}\n"))
    }

    #[test]
    fn counters_continue_one_list_until_the_member_restarts() {
        let now = Timestamp::UNIX_EPOCH;
        let baseline = Baseline::new(&reading(1, 2, 0), Some(10), now);

        assert_eq!(baseline.count(&reading(1, 7, 3)), Some(12.0));
        assert!(!Baseline::is_due(Some(baseline), &reading(1, 7, 3), now));
        assert!(Baseline::is_due(Some(baseline), &reading(2, 7, 3), now));
    }

    #[test]
    fn failed_list_gives_no_count_and_is_not_repeated_at_once() {
        let now = Timestamp::UNIX_EPOCH;
        let baseline = Baseline::new(&reading(1, 2, 0), None, now);

        assert_eq!(baseline.count(&reading(1, 2, 0)), None);
        assert!(!Baseline::is_due(Some(baseline), &reading(1, 2, 0), now));
    }
}
