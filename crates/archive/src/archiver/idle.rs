//! Spares an idle cluster the archiver's requests.
//!
//! Every write and every election reaches a WAL first. While no WAL changes, a member's last response therefore still
//! holds, and the marks keep their resolution without a request.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// A response is reused only if the WALs had been unchanged for this long before it. Some file systems keep whole seconds.
const SETTLE_TIME: Duration = Duration::from_millis(1500);
/// The member is asked this often anyway, because its WAL does not show that it has stopped.
const MAX_RESPONSE_AGE: Duration = Duration::from_secs(5);

/// The modification time of each member's newest WAL file.
pub(super) type WriteTimes = Vec<SystemTime>;

pub(super) struct IdleLog<Response> {
    /// The write times, and since when they have been the same.
    unchanged: Option<(WriteTimes, Instant)>,
    /// The response that may be reused, and when it was requested.
    response: Option<(Response, Instant)>,
}

impl<Response: Clone> IdleLog<Response> {
    pub fn new() -> Self {
        Self { unchanged: None, response: None }
    }

    /// Unknown times count as a write.
    pub fn record_write_times(&mut self, times: Option<WriteTimes>, now: Instant) {
        let is_same = self.unchanged.as_ref().is_some_and(|(known, _)| Some(known) == times.as_ref());
        if !is_same {
            self.unchanged = times.map(|times| (times, now));
            self.response = None;
        }
    }

    /// `None` stands for a failure, or for a response that must not be reused.
    pub fn record_response(&mut self, response: Option<Response>, asked_at: Instant) {
        let has_settled = self.unchanged.as_ref().is_some_and(|(_, since)| *since + SETTLE_TIME <= asked_at);
        self.response = response.filter(|_| has_settled).map(|response| (response, asked_at));
    }

    pub fn valid_response(&self, now: Instant) -> Option<Response> {
        let (response, asked_at) = self.response.as_ref()?;
        (now < *asked_at + MAX_RESPONSE_AGE).then(|| response.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks of one minute at which the member is asked, if the WAL has the write time `written(tick)`.
    fn requests(written: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let start = Instant::now();
        let mut idle = IdleLog::new();
        let mut asked = Vec::new();
        for tick in 0..240 {
            let now = start + Duration::from_millis(250 * tick);
            let times = written(tick).map(|second| vec![SystemTime::UNIX_EPOCH + Duration::from_secs(second)]);
            idle.record_write_times(times, now);
            if idle.valid_response(now).is_none() {
                idle.record_response(Some(tick), now);
                asked.push(tick);
            }
        }
        asked
    }

    #[test]
    fn idle_member_is_asked_rarely_and_at_once_after_a_write() {
        let asked = requests(|tick| Some(u64::from(tick >= 101)));
        assert!(asked.contains(&101) && !asked.contains(&100), "{asked:?}");
        assert_eq!(asked.len(), 24);
    }

    #[test]
    fn unreadable_wal_is_not_idle() {
        assert_eq!(requests(|_| None).len(), 240);
    }
}
