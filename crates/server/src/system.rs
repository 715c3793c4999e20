//! The machine's clock and source of randomness.

use std::sync::Arc;

use cetcd_core::{
    Clock, Entropy,
    base::{
        clock::{Boot, SystemClock},
        running_time::RunningTime,
    },
};
use cetcd_store::view::View;
use jiff::{SignedDuration, Timestamp};
use procfs_core::{FromRead, Uptime};

/// The machine's wall clock and boot time. The boot time is derived from the uptime, which setting the clock does not
/// change.
#[derive(Debug, Clone, Copy, Default)]
pub struct MachineClock;

impl Clock for MachineClock {
    fn now(&self) -> Timestamp {
        SystemClock.now()
    }

    fn boot(&self) -> Option<Boot> {
        let id = cetcd_host::boot_id().ok()?;
        let seconds = Uptime::from_file("/proc/uptime").ok()?.uptime;
        let at = self.now().checked_sub(SignedDuration::try_from_secs_f64(seconds).ok()?).ok()?;
        Some(Boot { id, at })
    }
}

/// The machine's clock, with the running time that the store has.
pub struct ServiceClock(pub Arc<View>);

impl Clock for ServiceClock {
    fn now(&self) -> Timestamp {
        MachineClock.now()
    }

    fn boot(&self) -> Option<Boot> {
        MachineClock.boot()
    }

    fn running_time(&self) -> RunningTime {
        self.0.running_time()
    }
}

/// Randomness fit for secrets, seeded by the operating system.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    #[allow(clippy::disallowed_methods, reason = "the one place that draws real randomness")]
    fn fill(&self, bytes: &mut [u8]) {
        rand::fill(bytes);
    }
}
