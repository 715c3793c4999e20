//! Runs keyspace analyses in the background, for as long as a client polls for their results.

mod comparisons;

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_backup::Progress;
use cetcd_backup_storage::StoredBackups;
use cetcd_core::recorded::backup::Snapshot;
use cetcd_etcd::keyspace::{self, Analysis, Diff, DiffPage, Options, Report, ScanControl};
use cetcd_service::{AnalysisRequest, AnalysisState};
use tokio::{
    sync::{Notify, Semaphore, watch},
    time::timeout,
};

use self::comparisons::{Comparisons, MAX_COMPARISON_BYTES};

/// How long a request waits for the result. Far below the timeouts of clients and proxies.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// An analysis is cancelled, or its result forgotten, if nobody asks for it for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(30);
/// The limits on the unfinished analyses of one account, and on the total number of analyses.
const MAX_PER_ACCOUNT: usize = 4;
const MAX_JOBS: usize = 32;

/// The analyses of this process.
pub struct Analyses {
    backups: Arc<StoredBackups>,
    /// The oldest first.
    jobs: Mutex<Vec<Arc<Job>>>,
    /// One analysis runs at a time, which bounds the memory and the disk space of all.
    turn: Semaphore,
    comparisons: Comparisons,
}

struct Job {
    request: AnalysisRequest,
    /// The progress for the snapshot, and for the earlier one.
    steps: [SnapshotProgress; 2],
    state: watch::Sender<AnalysisState>,
    asked: Notify,
}

#[derive(Default)]
struct SnapshotProgress {
    download: Progress,
    scan: Arc<ScanControl>,
}

impl Analyses {
    pub fn new(backups: Arc<StoredBackups>) -> Arc<Self> {
        Arc::new(Self { backups, jobs: Mutex::default(), turn: Semaphore::new(1), comparisons: Comparisons::default() })
    }

    /// Starts the analysis unless it exists, and waits briefly for its result.
    pub async fn poll(self: &Arc<Self>, request: AnalysisRequest) -> AnalysisState {
        let Some(job) = self.find_or_start(request) else { return AnalysisState::Busy };
        job.asked.notify_one();
        let _ = timeout(POLL_TIMEOUT, job.state.subscribe().wait_for(is_finished)).await;
        let state = job.state.borrow().clone();
        match state {
            AnalysisState::Running(_) => return AnalysisState::Running(job.percent_done()),
            AnalysisState::Failed(_) => self.forget(&job),
            _ => {}
        }
        state
    }

    fn find_or_start(self: &Arc<Self>, request: AnalysisRequest) -> Option<Arc<Job>> {
        let mut jobs = self.jobs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(job) = jobs.iter().find(|job| deduplication_key(&job.request) == deduplication_key(&request)) {
            return Some(Arc::clone(job));
        }
        let own = jobs.iter().filter(|job| job.request.snapshot.account == request.snapshot.account);
        if own.filter(|job| !is_finished(&job.state.borrow())).count() >= MAX_PER_ACCOUNT {
            return None;
        }
        if jobs.len() >= MAX_JOBS {
            let oldest = jobs.iter().position(|job| is_finished(&job.state.borrow()))?;
            jobs.remove(oldest);
        }
        let state = watch::Sender::new(AnalysisState::Waiting);
        let job = Arc::new(Job { request, steps: Default::default(), state, asked: Notify::new() });
        jobs.push(Arc::clone(&job));
        cetcd_driver::spawn(Arc::clone(self).run(Arc::clone(&job)));
        Some(job)
    }

    fn forget(&self, job: &Arc<Job>) {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).retain(|other| !Arc::ptr_eq(other, job));
    }

    async fn run(self: Arc<Self>, job: Arc<Job>) {
        let result = tokio::select! {
            result = self.compute_result(&job) => Some(result),
            () = job.wait_until_abandoned() => None,
        };
        if let Some(result) = result {
            job.state.send_replace(match result {
                Ok(state) => state,
                Err(error) => AnalysisState::Failed(format!("{error:#}")),
            });
            // A weak reference lets the result be freed if a newer analysis evicts it.
            let finished = Arc::downgrade(&job);
            drop(job);
            tokio::time::sleep(ABANDONED_AFTER).await;
            if let Some(job) = finished.upgrade() {
                self.forget(&job);
            }
            self.comparisons.forget_unused_for(ABANDONED_AFTER);
        } else {
            self.forget(&job);
        }
    }

    async fn compute_result(&self, job: &Job) -> Result<AnalysisState> {
        let request = &job.request;
        if let Some(page) = self.comparisons.find_page(request) {
            return Ok(AnalysisState::Compared(Arc::new(page)));
        }

        let _turn = self.turn.acquire().await?;
        job.state.send_replace(AnalysisState::Running(0));
        if let Some((since, after)) = request.since.as_ref().zip(request.diff_after.clone()) {
            let page = DiffPage {
                prefix: request.options.prefix.clone(),
                after: after.clone(),
                max_bytes: MAX_COMPARISON_BYTES,
                with_values: request.with_values,
            };
            let diff = self.compare(job, since, page).await?;
            let first = diff.page(&after, request.rows);
            self.comparisons.keep(request.clone(), diff);
            return Ok(AnalysisState::Compared(Arc::new(first)));
        }
        let now = self.analyze(&request.snapshot, &request.options, &job.steps[0]).await?;
        let earlier = match &request.since {
            Some(since) => {
                let analysis = self.analyze(since, &request.options, &job.steps[1]).await;
                Some(analysis.with_context(|| format!("cannot analyze the earlier snapshot {}", since.name))?)
            }
            None => None,
        };
        let rows = request.rows;
        let report = cetcd_driver::spawn_blocking(move || Report::new(&now, earlier.as_ref(), rows)).await?;
        Ok(AnalysisState::Done(Arc::new(report)))
    }

    async fn compare(&self, job: &Job, since: &Snapshot, page: DiffPage) -> Result<Diff> {
        let [step, earlier] = &job.steps;
        let first = self.backups.open_decrypted_snapshot(since, &earlier.download).await;
        let first = first.with_context(|| format!("cannot read the snapshot {}", since.name))?;
        let second = self.backups.open_decrypted_snapshot(&job.request.snapshot, &step.download).await?;
        let (control, _cancel) = (Arc::clone(&step.scan), CancelOnDrop(&step.scan));
        Ok(cetcd_driver::spawn_blocking(move || keyspace::diff([&first, &second], &page, &control)).await??)
    }

    async fn analyze(&self, snapshot: &Snapshot, options: &Options, step: &SnapshotProgress) -> Result<Analysis> {
        let file = self.backups.open_decrypted_snapshot(snapshot, &step.download).await?;
        let (options, control, _cancel) = (options.clone(), Arc::clone(&step.scan), CancelOnDrop(&step.scan));
        let scan = move || (keyspace::analyze(&file, &options, &control), file);
        let (analysis, file) = cetcd_driver::spawn_blocking(scan).await?;
        // Freeing a large file takes time, so the result does not wait for it.
        tokio::task::spawn_blocking(move || drop(file));
        Ok(analysis?)
    }
}

/// Stops a blocking scan if its future is dropped, also at shutdown.
struct CancelOnDrop<'a>(&'a ScanControl);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Job {
    async fn wait_until_abandoned(&self) {
        while timeout(ABANDONED_AFTER, self.asked.notified()).await.is_ok() {}
    }

    /// The download and the scan count as half each.
    fn percent_done(&self) -> u64 {
        let snapshots = std::iter::once(&self.request.snapshot).chain(&self.request.since);
        let total: u64 = snapshots.filter_map(|snapshot| Some(snapshot.contents.as_ref()?.bytes)).sum();
        let done: u64 = self.steps.iter().map(|step| step.download.transferred_bytes() + step.scan.read_bytes()).sum();
        (done * 50 / total.max(1)).min(99)
    }
}

fn is_finished(state: &AnalysisState) -> bool {
    matches!(state, AnalysisState::Done(_) | AnalysisState::Compared(_) | AnalysisState::Failed(_))
}

/// Identifies snapshots by their object names in backup storage, because a snapshot's own name can be reused.
fn deduplication_key(request: &AnalysisRequest) -> impl PartialEq + use<'_> {
    let since = request.since.as_ref().map(|since| since.object.as_str());
    (
        request.snapshot.instance.as_str(),
        &request.snapshot.object,
        since,
        &request.options,
        request.rows,
        request.diff_after.as_deref(),
        request.with_values,
    )
}
