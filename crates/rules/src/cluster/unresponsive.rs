//! How long a member may run without serving.

use jiff::SignedDuration;

/// How long a member may be idle without serving while others serve. If the runtime reports no evidence, all the time
/// without serving counts.
pub const TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The longest that it may do so, however often it was started again in vain.
pub const LONGEST_TIMEOUT: SignedDuration = SignedDuration::from_secs(3600);

/// How long a member may run without serving that was started again so many times since it last served: twice as long
/// each time, since another start did not help.
pub fn timeout(times: u32) -> SignedDuration {
    doubled(TIMEOUT, times)
}

pub(crate) fn doubled(timeout: SignedDuration, times: u32) -> SignedDuration {
    cetcd_core::Backoff::new(timeout.unsigned_abs(), LONGEST_TIMEOUT.unsigned_abs()).signed_pause(times)
}
