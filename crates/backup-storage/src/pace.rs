//! Throttles a snapshot while clients write to the cluster, so that they hardly notice it. Otherwise it runs at full
//! speed.

use std::{collections::VecDeque, convert::Infallible, time::Duration};

use cetcd_cluster::{ClusterReader, RateLimit, Target};
use cetcd_core::recorded::backup::Origin;

/// Bytes a second for each core while clients write. Their tail latency grows with this rate.
/// See `docs/design/backups.md#throttling`.
const BYTES_PER_SECOND_PER_CORE: u64 = 4 << 20;
/// The interval between polls of the member's Raft index.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The first interval is shorter, because a small snapshot would otherwise finish before the second poll.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// How many samples are kept. They cover one second.
const MAX_SAMPLES: usize = 11;

/// A snapshot's rate in bytes a second while clients write.
fn throttled_rate() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64) * BYTES_PER_SECOND_PER_CORE
}

/// Returns the initial pace, which assumes that clients write.
///
/// The snapshot before a restore is not throttled, because clients wait for it. Neither is the one before a drain,
/// which must finish before the member stops.
pub(super) fn initial(origin: &Origin) -> RateLimit {
    let pace = RateLimit::default();
    if !is_urgent(origin) {
        pace.set(throttled_rate());
    }
    pace
}

fn is_urgent(origin: &Origin) -> bool {
    matches!(origin, Origin::BeforeRestore { .. } | Origin::BeforeDrain | Origin::BeforeDeletion)
}

/// Keeps polling whether clients write, and adjusts `pace`.
pub(super) async fn adjust_to_client_writes(
    reader: &dyn ClusterReader,
    member: &Target,
    origin: &Origin,
    pace: &RateLimit,
) -> Infallible {
    if is_urgent(origin) {
        std::future::pending::<()>().await;
    }
    let mut samples = RaftIndexSamples::default();
    loop {
        // A member that does not respond counts as busy.
        let busy = match reader.status(member).await {
            Ok(status) => samples.add_and_check_busy(status.raft_index),
            Err(_) => true,
        };
        pace.set(if busy { throttled_rate() } else { 0 });
        tokio::time::sleep(if samples.0.len() < 2 { FIRST_POLL_INTERVAL } else { POLL_INTERVAL }).await;
    }
}

/// The Raft index at the most recent polls. Each client write raises it, and so does the control plane, once every two
/// seconds.
#[derive(Debug, Default)]
struct RaftIndexSamples(VecDeque<u64>);

impl RaftIndexSamples {
    /// Adds a sample, and returns whether clients write more than five times a second. The first sample counts as
    /// writing.
    fn add_and_check_busy(&mut self, index: u64) -> bool {
        self.0.push_back(index);
        if self.0.len() > MAX_SAMPLES {
            self.0.pop_front();
        }
        let passed = self.0.len() - 1;
        let Some(first) = self.0.front().filter(|_| passed > 0) else { return true };
        2 * index.saturating_sub(*first) > passed as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(indexes: &[u64]) -> Vec<bool> {
        let mut samples = RaftIndexSamples::default();
        indexes.iter().map(|index| samples.add_and_check_busy(*index)).collect()
    }

    #[test]
    fn clients_are_there_until_a_second_observation_shows_none() {
        assert_eq!(all(&[70, 70, 70]), [true, false, false]);
    }

    #[test]
    fn what_the_control_plane_asks_counts_for_a_moment_only() {
        assert_eq!(all(&[70, 71, 71, 71, 71]), [true, true, false, false, false]);
    }

    #[test]
    fn ten_writes_a_second_are_clients_and_are_over_a_second_after_the_last() {
        let (busy, last) = (1..=20_u64, 20);
        let indexes: Vec<u64> = busy.chain(std::iter::repeat_n(last, 12)).collect();
        let seen = all(&indexes);
        assert!(seen[..20].iter().all(|busy| *busy), "{seen:?}");
        assert!(!seen[31], "{seen:?}");
    }
}
