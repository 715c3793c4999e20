//! The simulated clock, and randomness from the seed.

use cetcd_core::{
    Clock, Entropy, InstanceId,
    base::{clock::Boot, running_time::RunningTime},
};
use jiff::Timestamp;

use crate::{Sim, sim::State};

pub(crate) struct SimClock(pub Sim);

impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        self.0.state().clock()
    }

    fn boot(&self) -> Option<Boot> {
        Some(Boot { id: "simulated".to_owned(), at: timestamp_at(self.0.state().host.set_by) })
    }

    fn running_time(&self) -> RunningTime {
        RunningTime(self.0.state().now.unsigned_abs() / 1000)
    }
}

/// The time that is `millis` milliseconds after the start.
pub(crate) fn timestamp_at(millis: i64) -> Timestamp {
    /// 2026-01-01, in seconds.
    const START_UNIX_SECS: i64 = 1_767_225_600;
    Timestamp::from_millisecond(START_UNIX_SECS * 1000 + millis)
        .expect("a simulation is shorter than thousands of years")
}

/// Random bytes that are derived from the seed.
pub(crate) struct SimEntropy(pub Sim);

impl Entropy for SimEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        let mut state = self.0.state();
        for byte in bytes {
            *byte = state.scripted.pop_front().unwrap_or_else(|| state.rng.next_u64().to_le_bytes()[0]);
        }
    }
}

impl State {
    /// Makes `id` the next instance ID that is drawn.
    pub fn set_next_instance_id(&mut self, id: &InstanceId) {
        let place = |letter: u8| if letter.is_ascii_digit() { letter - b'0' + 26 } else { letter - b'a' };
        self.scripted = id.as_str().trim_start_matches("etcd-").bytes().map(place).collect();
    }
}
