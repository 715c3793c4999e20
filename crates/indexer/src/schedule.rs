//! Schedules background indexing. It polls the archives' in-memory records, and starts work only when one shows a
//! change.

use std::{
    collections::{BTreeSet, HashMap},
    time::{Duration, Instant},
};

use cetcd_core::InstanceId;
use cetcd_driver::{NextRun, Task};
use cetcd_service::KeyAccess;

use crate::{HistoryIndexer, instances_with_folder, lock};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Each run writes to the index, so changes are batched for up to this long, or up to this many revisions.
const MAX_BATCH_AGE: Duration = Duration::from_secs(30);
const MAX_BATCH_REVISIONS: u64 = 1000;
/// No further index is started in the background while this many are being extended.
const MAX_CONCURRENT_RUNS: usize = 4;

/// The timeline, the first and the last revision of each span that has a change.
type ArchiveExtent = Vec<(String, i64, i64)>;

pub(crate) struct IndexingScheduler {
    histories: HistoryIndexer,
    /// The time of each index's last run, and the archive's extent then.
    runs: HashMap<InstanceId, (Instant, ArchiveExtent)>,
}

fn is_due(indexed: &ArchiveExtent, archived: &ArchiveExtent, age: Duration) -> bool {
    let end = |extent: &ArchiveExtent| extent.last().map_or(0, |(.., last)| *last);
    indexed != archived && (age >= MAX_BATCH_AGE || end(indexed).abs_diff(end(archived)) >= MAX_BATCH_REVISIONS)
}

impl IndexingScheduler {
    pub fn new(histories: HistoryIndexer) -> Self {
        Self { histories, runs: HashMap::new() }
    }
}

impl Task for IndexingScheduler {
    #[expect(clippy::unused_async_trait_impl, reason = "the work must wait until the step is polled")]
    async fn step(&mut self) -> NextRun {
        let (histories, sources) = (&self.histories, &self.histories.sources);
        let indexed: BTreeSet<InstanceId> = instances_with_folder(&sources.index_dir).into_iter().collect();
        let mut instances = sources.view.instances_where(|instance| {
            let is_readable = instance.spec.allowed_keys() != Some(KeyAccess::Off);
            is_readable && (instance.spec.meta.archive_days.is_some() || indexed.contains(&instance.id))
        });
        self.runs.retain(|id, _| sources.view.instance(id).is_some());
        instances.sort_by_key(|instance| self.runs.get(&instance.id).map(|(at, _)| *at));
        let mut running = lock(&histories.shared.jobs).values().filter(|jobs| jobs.state.borrow().is_following).count();
        for id in instances.iter().map(|instance| &instance.id) {
            let jobs = histories.jobs(id);
            let record = sources.archives.cached_record(id).unwrap_or_default();
            lock(&jobs.uploads).add(&record.shipped.recent);

            let mut spans = record.current_spans();
            spans.retain(|span| span.from.revision.max(1) < span.to.revision);
            let extent: ArchiveExtent =
                spans.into_iter().map(|one| (one.timeline, one.from.revision, one.to.revision)).collect();
            let is_due = match (jobs.state.borrow().retry, self.runs.get(id)) {
                (Some((_, at)), _) => at <= Instant::now(),
                (None, Some((at, before))) => is_due(before, &extent, at.elapsed()),
                (None, None) => !extent.is_empty() || indexed.contains(id),
            };
            if is_due && running < MAX_CONCURRENT_RUNS && !jobs.state.borrow().is_following {
                running += 1;
                self.runs.insert(id.clone(), (Instant::now(), extent));
                histories.start_indexing(&jobs, None);
            }
        }
        NextRun::After(POLL_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_is_indexed_only_after_many_or_old_changes() {
        let extent = |first, last| vec![("a".to_owned(), first, last)];
        let indexed = extent(1, 100);

        assert!(!is_due(&indexed, &indexed, Duration::MAX));
        assert!(!is_due(&indexed, &extent(1, 1099), POLL_INTERVAL));
        assert!(is_due(&indexed, &extent(1, 1100), POLL_INTERVAL));
        assert!(is_due(&indexed, &extent(1, 101), MAX_BATCH_AGE));
        assert!(is_due(&indexed, &extent(50, 100), MAX_BATCH_AGE), "a base has expired");
    }
}
