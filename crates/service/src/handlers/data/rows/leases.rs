//! Asks the cluster which leases are alive. A key whose lease outlived it was deleted, and did not expire.

use std::collections::HashMap;

use cetcd_api::Error;
use cetcd_history::rows::{Write, possibly_expired_leases, reveal_explicit_deletions};
use futures::future::try_join_all;

use super::super::{
    changes::{LiveCluster, MAX_CONCURRENT_READS},
    clusters::unresponsive_error,
};

/// The most leases that one request asks about.
const MAX_LEASES: usize = 1000;

/// Checks whether leases are alive, and caches the results for one request.
pub(in super::super) struct LeaseChecker<'a> {
    cluster: Option<LiveCluster<'a>>,
    alive: HashMap<i64, bool>,
    was_needed: bool,
}

impl<'a> LeaseChecker<'a> {
    pub fn new(cluster: Option<LiveCluster<'a>>) -> Self {
        Self { cluster, alive: HashMap::new(), was_needed: false }
    }

    /// Whether any result has depended on a lease.
    pub fn was_needed(&self) -> bool {
        self.was_needed
    }

    /// Returns false if some of the leases remain unknown.
    pub async fn check_leases(&mut self, mut leases: Vec<i64>) -> Result<bool, Error> {
        self.was_needed |= !leases.is_empty();
        leases.dedup();
        leases.retain(|lease| !self.alive.contains_key(lease));
        let Some(LiveCluster { id, live, through, .. }) = self.cluster else { return Ok(leases.is_empty()) };

        let count = leases.len().min(MAX_LEASES - self.alive.len());
        for some in leases[..count].chunks(MAX_CONCURRENT_READS) {
            let requests: Vec<_> = some.iter().map(|lease| live.has_lease(through, *lease)).collect();
            let answers = try_join_all(requests).await.map_err(|error| unresponsive_error(id, &error))?;
            self.alive.extend(some.iter().copied().zip(answers));
        }
        Ok(count == leases.len())
    }

    /// Whether the lease is known to be alive.
    pub fn is_alive(&self, lease: i64) -> bool {
        self.alive.get(&lease) == Some(&true)
    }

    /// Unhides the deletions that are known not to be lease expiries. Returns false if some remain in doubt.
    pub async fn unhide_explicit_deletions(&mut self, writes: &mut [Write]) -> Result<bool, Error> {
        let is_complete = self.check_leases(possibly_expired_leases(writes)).await;
        reveal_explicit_deletions(writes, |lease| self.is_alive(lease));
        is_complete
    }
}
