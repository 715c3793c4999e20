//! Waits for the service. Every command that polls the API does it through [`poll_until`], which owns the deadline, the
//! progress line and reconnecting.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{
    client::{Client, Error},
    progress::Progress,
};

/// The usual interval between two polls. A few requests for each poll stay under the limit of 20 requests a second.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_millis(200);
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The result of one poll.
pub enum Poll<T> {
    /// The wait is over.
    Done(T),
    /// The wait continues. The text is the error to report if the deadline has passed.
    Pending(String),
    /// The wait continues, and its timeout starts again, because the work has advanced or has no time limit.
    Advancing,
}

/// The deadline passed while the service was responding.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TimedOut(pub String);

/// How long a wait lasts, and how often it polls.
#[derive(Debug, Clone, Copy)]
pub struct WaitLimit {
    timeout: Duration,
    interval: Duration,
}

impl WaitLimit {
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, interval: DEFAULT_POLL_INTERVAL }
    }

    pub fn from_secs(timeout: u64) -> Self {
        Self::new(Duration::from_secs(timeout))
    }

    /// The same timeout with another interval between polls.
    pub fn with_interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }
}

/// Calls `poll` until it is done, fails or runs out of time.
///
/// If the service has responded to this command and then becomes unreachable, the wait continues until the deadline,
/// because the service finishes its work after a restart. A poll that has sent a change is not repeated: that change
/// may have been made.
pub fn poll_until<T>(
    client: &Client,
    limit: WaitLimit,
    mut poll: impl FnMut(&mut Progress) -> Result<Poll<T>>,
) -> Result<T> {
    let mut progress = Progress::new(client.ui());
    let mut since = Instant::now();
    let mut is_away = false;

    loop {
        let changes_before = client.changes_sent();
        let polled = poll(&mut progress);
        let has_only_read = client.changes_sent() == changes_before;
        let is_late = since.elapsed() > limit.timeout;
        let was_away = std::mem::take(&mut is_away);

        match polled {
            Ok(Poll::Done(value)) => return Ok(value),
            Ok(Poll::Pending(message)) if is_late => return Err(TimedOut(message).into()),
            Ok(Poll::Pending(_)) => {}
            Ok(Poll::Advancing) => since = Instant::now(),
            Err(error) if !is_unreachable(&error) || !client.has_responded() => return Err(error),
            Err(error) if reports_unknown_outcome(&error) => return Err(error),
            Err(error) if !has_only_read => {
                return Err(error.context("the request may have taken effect, so check before you repeat the command"));
            }
            Err(error) if is_late => {
                return Err(error.context("the service did not return in time. It continues its work after a start"));
            }
            Err(_) => {
                is_away = true;
                progress.show_service_unreachable(was_away);
            }
        }

        std::thread::park_timeout(limit.interval);
    }
}

/// Calls `show` once, or every second until the command is interrupted if it `follows`.
pub fn follow(client: &Client, follows: bool, mut show: impl FnMut() -> Result<()>) -> Result<()> {
    if !follows {
        return show();
    }

    let endless = WaitLimit::new(Duration::MAX).with_interval(FOLLOW_INTERVAL);
    poll_until(client, endless, |progress| {
        progress.clear();
        show().map(|()| Poll::Advancing)
    })
}

/// Whether a request got no response. A poll that tolerates other errors must return these, so that the wait
/// reconnects.
pub fn is_unreachable(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(Error::is_unanswered)
}

/// Whether the error's own message says that a change may have been made.
fn reports_unknown_outcome(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Error::NoResponse { is_change: true, .. }))
}
