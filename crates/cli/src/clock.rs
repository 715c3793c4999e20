//! Warns if an age, such as `5m`, is counted by a clock that differs from the server's.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{duration::rounded, output::inform};

/// The server's time has whole seconds, and a response takes time to arrive.
const TOLERANCE_SECONDS: u64 = 10;

/// Arguments are parsed before a client exists.
static HAS_AGE: AtomicBool = AtomicBool::new(false);

/// Records that an argument was read as an age.
pub fn note_age() {
    HAS_AGE.store(true, Ordering::Relaxed);
}

/// Prints the warning at most once. `offset` is the seconds by which the server's clock is ahead.
pub fn check(offset: i64) {
    if offset.unsigned_abs() >= TOLERANCE_SECONDS && HAS_AGE.swap(false, Ordering::Relaxed) {
        inform!(
            "warning: the server's clock is {} {} this machine's, so an age such as 5m is wrong by that much. \
             Check `timedatectl` on both machines, or give a revision.",
            rounded(offset.unsigned_abs()),
            if offset > 0 { "ahead of" } else { "behind" }
        );
    }
}
