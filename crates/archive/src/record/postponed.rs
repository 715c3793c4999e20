//! The attempts at an archive's restore test that produced no result. No I/O.

use std::time::Duration;

use cetcd_core::report::reason::Fact;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::ArchiveRecord;

/// How long a test may be postponed before it is reported, unless the interval between tests is shorter.
const MAX_POSTPONEMENT: Duration = Duration::from_hours(6);
const MAX_ERROR_CHARS: usize = 400;

/// A restore test that is due, and has produced no result yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostponedTest {
    /// The time of the first attempt.
    pub since: Timestamp,
    /// The error of the last attempt, once the test is overdue.
    #[serde(default)]
    pub error: Option<String>,
    /// Whether the last attempt only read the archive back, because the test does not fit into the memory limit.
    #[serde(default)]
    pub lacks_memory: bool,
}

impl PostponedTest {
    /// The fact to report, if any.
    pub(crate) fn fact(&self) -> Option<Fact> {
        if self.lacks_memory {
            return Some(Fact::ArchiveOnlyReadBack);
        }
        self.error.clone().map(|error| Fact::ArchiveTestOverdue { since: self.since, error })
    }
}

impl ArchiveRecord {
    /// Records an attempt that ended with `error`. `interval` is the longest time between two tests.
    pub fn postpone_test(&mut self, error: &str, interval: Duration, now: Timestamp) {
        // A time in the future means that the clock was ahead.
        let earlier = self.postponed_test.as_ref().filter(|earlier| !earlier.lacks_memory);
        let since = earlier.map_or(now, |earlier| earlier.since.min(now));
        let is_overdue = now.duration_since(since).unsigned_abs() >= interval.min(MAX_POSTPONEMENT);

        let error = is_overdue.then(|| error.chars().take(MAX_ERROR_CHARS).collect());
        self.postponed_test = self.current.is_some().then_some(PostponedTest { since, error, lacks_memory: false });
    }

    /// Records that the archive was read back in place of a test.
    pub fn skip_test_for_memory(&mut self, now: Timestamp) {
        self.postponed_test = Some(PostponedTest { since: now, error: None, lacks_memory: true });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Current;

    #[test]
    fn test_is_overdue_after_hours_of_postponements() {
        let since = Timestamp::UNIX_EPOCH;
        let timeline = "1-a".to_owned();
        let current = Current { timeline, since, cluster_id: 1, recovered_at: None, start: None, branch: None };
        let mut record = ArchiveRecord { current: Some(current), ..ArchiveRecord::default() };
        let mut postpone_after = |hours: u64| {
            record.postpone_test("busy", Duration::from_hours(24), since + Duration::from_hours(hours));
            record.postponed_test.as_ref().and_then(PostponedTest::fact)
        };

        assert_eq!(postpone_after(0), None);
        assert_eq!(postpone_after(5), None);
        assert_eq!(postpone_after(6), Some(Fact::ArchiveTestOverdue { since, error: "busy".to_owned() }));

        record.end_timeline();
        assert_eq!(record.postponed_test, None);
    }
}
