//! Keeps the result of comparing two snapshots, so that its later pages need no new comparison.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_etcd::keyspace::Diff;
use cetcd_service::AnalysisRequest;
use tokio::time::Instant;

/// The memory for the differences that one comparison keeps. Any further ones take another comparison.
pub const MAX_COMPARISON_BYTES: usize = 64 << 20;
const MAX_COMPARISONS: usize = 2;

/// The comparisons that were used recently, the least recent first.
#[derive(Default)]
pub struct Comparisons(Mutex<Vec<Comparison>>);

struct Comparison {
    /// The request for its first page.
    request: AnalysisRequest,
    diff: Diff,
    used_at: Instant,
}

impl Comparisons {
    fn lock(&self) -> MutexGuard<'_, Vec<Comparison>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The page that `request` asks for, if a kept comparison has it.
    pub fn find_page(&self, request: &AnalysisRequest) -> Option<Diff> {
        let after = request.diff_after.as_deref()?;
        let mut all = self.lock();
        let position =
            all.iter().position(|kept| has_same_subject(&kept.request, request) && kept.diff.covers(after))?;

        let found = all.remove(position);
        let page = found.diff.page(after, request.rows);
        all.push(Comparison { used_at: Instant::now(), ..found });
        Some(page)
    }

    /// Keeps a comparison, in place of the least recently used one if necessary.
    pub fn keep(&self, request: AnalysisRequest, diff: Diff) {
        let mut all = self.lock();
        if all.len() >= MAX_COMPARISONS {
            all.remove(0);
        }
        all.push(Comparison { request, diff, used_at: Instant::now() });
    }

    /// Drops the comparisons that have not been used for `time`.
    pub fn forget_unused_for(&self, time: Duration) {
        self.lock().retain(|kept| kept.used_at.elapsed() < time);
    }
}

/// Identifies snapshots by their object names in backup storage, because a snapshot's own name can be reused.
fn has_same_subject(one: &AnalysisRequest, other: &AnalysisRequest) -> bool {
    one.snapshot.instance == other.snapshot.instance
        && one.snapshot.object == other.snapshot.object
        && one.since.as_ref().map(|since| &since.object) == other.since.as_ref().map(|since| &since.object)
        && one.options.prefix == other.options.prefix
        && one.with_values == other.with_values
}
