//! Plans undos in the background, from the cluster, the archive or a snapshot.

use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use cetcd_cluster::undo::UndoAccess;
use cetcd_driver::{Driver, NextRun, Task};
use cetcd_etcd::keyspace::ScanControl;
use cetcd_history::KeysAtRevision;
use cetcd_service::{ReadProgress, ReadStep, SnapshotDeletion, SnapshotDeletionSearch, UndoJob, UndoPlanner};
use cetcd_undo::{Builder, EarlierKeySource, Error as UndoError, Page, PlanStore, Request, Scope, Source, Summary};
use tokio::{
    runtime::Handle,
    sync::{Notify, watch},
    task::spawn_blocking,
    time::timeout,
};

use crate::{
    HistoryIndexer, Result,
    deletions::DeletionSearches,
    earlier::EarlierKeyReader,
    instances_with_folder, lock,
    meter::{CancelOnDrop, ProgressTracker},
};

pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// A job is cancelled if nobody asks for it for this long.
pub(crate) const ABANDONED_AFTER: Duration = Duration::from_secs(30);
/// How long a finished job keeps its result for the next poll. It is short because a later preview must compare with
/// the current keys.
pub(crate) const RESULT_TTL: Duration = Duration::from_secs(10);
pub(crate) const MAX_JOBS: usize = 4;
const CLEANUP_INTERVAL: Duration = Duration::from_secs(5);

type BuildResult = Result<Summary, Arc<UndoError>>;

struct Job {
    undo: UndoJob,
    result: watch::Sender<Option<BuildResult>>,
    asked: Notify,
    cancelled: Notify,
    meter: ProgressTracker,
}

impl Job {
    fn is_for(&self, undo: &UndoJob) -> bool {
        self.undo.instance == undo.instance && self.undo.request == undo.request
    }
}

/// The plans of this replica, and the jobs that build them. Clones share both.
#[derive(Clone)]
pub struct Pasts {
    histories: HistoryIndexer,
    shelf: Arc<PlanStore>,
    jobs: Arc<Mutex<Vec<Arc<Job>>>>,
    searches: DeletionSearches,
}

impl Pasts {
    /// Keeps the plans in `dir`, and shares the replays of `histories`.
    pub fn new(histories: HistoryIndexer, dir: PathBuf) -> Self {
        let shelf = Arc::new(PlanStore::new(dir, histories.sources.sealer.clone()));
        Self { histories, shelf, jobs: Arc::default(), searches: DeletionSearches::default() }
    }

    /// Removes expired plans, and the plans and indexes of deleted instances, until the service stops.
    pub async fn run_cleanup(self) {
        let stop = self.histories.sources.stop.clone();
        Driver::new("undo", move || self.clone()).run(stop).await;
    }

    fn jobs(&self) -> MutexGuard<'_, Vec<Arc<Job>>> {
        lock(&self.jobs)
    }

    async fn with_plan_store<T: Send + 'static>(
        &self,
        undo: &UndoJob,
        work: impl FnOnce(&PlanStore, &str, &Request) -> cetcd_undo::Result<T> + Send + 'static,
    ) -> cetcd_undo::Result<T> {
        let (plans, id, request) = (Arc::clone(&self.shelf), undo.instance.clone(), undo.request.clone());
        spawn_blocking(move || work(&plans, id.as_str(), &request)).await.map_err(std::io::Error::from)?
    }

    /// Returns `None` if the maximum number of jobs is already running.
    fn find_or_start(&self, undo: &UndoJob) -> Option<Arc<Job>> {
        let mut jobs = self.jobs();
        if let Some(job) = jobs.iter().find(|job| job.is_for(undo)) {
            return Some(Arc::clone(job));
        }
        if jobs.iter().filter(|job| job.result.borrow().is_none()).count() >= MAX_JOBS {
            return None;
        }
        let (asked, cancelled, meter) = Default::default();
        let job = Arc::new(Job { undo: undo.clone(), result: watch::Sender::new(None), asked, cancelled, meter });
        jobs.push(Arc::clone(&job));
        tokio::spawn(self.clone().run(Arc::clone(&job)));
        Some(job)
    }

    fn remove_job(&self, job: &Arc<Job>) {
        self.jobs().retain(|other| !Arc::ptr_eq(other, job));
    }

    async fn run(self, job: Arc<Job>) {
        let abandoned = async { while timeout(ABANDONED_AFTER, job.asked.notified()).await.is_ok() {} };
        tokio::select! {
            built = Box::pin(self.build(&job.undo, &job.meter)) => {
                job.result.send_replace(Some(built.map_err(Arc::new)));
                tokio::time::sleep(RESULT_TTL).await;
            }
            () = abandoned => {}
            () = job.cancelled.notified() => {}
            () = self.histories.sources.stop.cancelled() => {}
        }
        self.remove_job(&job);
    }

    async fn build(&self, undo: &UndoJob, meter: &ProgressTracker) -> cetcd_undo::Result<Summary> {
        let Some(request) = undo.request.request_to_reverse() else { return self.build_from_source(undo, meter).await };
        let reversed = UndoJob { request, ..undo.clone() };
        let mut plan = self.with_plan_store(&reversed, PlanStore::find_applied_plan).await?;
        // Another replica may have applied it.
        if plan.is_none() {
            self.build_from_source(&reversed, meter).await?;
            plan = self.with_plan_store(&reversed, PlanStore::open).await?;
        }
        self.build_plan_from(undo, meter, EarlierKeySource::Reversed(plan.ok_or(UndoError::Damaged)?)).await
    }

    async fn build_from_source(&self, undo: &UndoJob, meter: &ProgressTracker) -> cetcd_undo::Result<Summary> {
        if !undo.request.changes.ids.is_empty() {
            return Box::pin(self.build_from_spans(undo, meter)).await;
        }
        if undo.request.source == Source::Cluster {
            match self.build_plan_from(undo, meter, EarlierKeySource::Cluster).await {
                Err(UndoError::Compacted) => {}
                built => return built,
            }
        }
        if let Some(plan) = self.with_plan_store(undo, PlanStore::find_plan_with_same_source).await? {
            return self.build_plan_from(undo, meter, EarlierKeySource::Plan(plan)).await;
        }
        let scopes = [Scope::from_selection(&undo.request.selection)];
        let reading = EarlierKeyReader { histories: &self.histories, undo, scopes: &scopes, meter };
        let copy = match undo.request.source {
            Source::Snapshot(_) => Box::pin(reading.read_from_snapshot()).await,
            Source::Cluster | Source::Timeline(_) => Box::pin(reading.read_from_archive()).await,
        };
        self.build_plan_from(
            undo,
            meter,
            EarlierKeySource::Copy(copy.map_err(|error| UndoError::Source(error.to_string()))?),
        )
        .await
    }

    async fn build_from_spans(&self, undo: &UndoJob, meter: &ProgressTracker) -> cetcd_undo::Result<Summary> {
        let (spans, mut copies) = (&*undo.request.changes.spans, Vec::new());
        // The request has no spans because its plan existed when it arrived. That plan has expired since.
        if let Some(preview) = undo.request.preview.filter(|_| spans.is_empty()) {
            return Err(UndoError::PreviewGone(preview));
        }
        for span in spans {
            let before = Box::pin(self.copy_keys_at(undo, meter, span.scopes_before(), span.before)).await?;
            copies.push([before, Box::pin(self.copy_keys_at(undo, meter, span.scopes_after(), span.after)).await?]);
        }
        self.build_plan_from(undo, meter, EarlierKeySource::Spans(copies)).await
    }

    /// Reads keys at a revision from the cluster, or else from the archive.
    async fn copy_keys_at(
        &self,
        undo: &UndoJob,
        meter: &ProgressTracker,
        scopes: Vec<Scope>,
        revision: u64,
    ) -> cetcd_undo::Result<KeysAtRevision> {
        let undo = &UndoJob { request: Request { revision, ..undo.request.clone() }, ..undo.clone() };
        let reading = EarlierKeyReader { histories: &self.histories, undo, scopes: &scopes, meter };
        if undo.request.source == Source::Cluster || scopes.is_empty() {
            let (empty, scopes) = (reading.empty_key_set().map_err(std::io::Error::other)?, scopes.clone());
            match self.with_builder(undo, meter, move |builder, _| builder.copy_keys_at(&scopes, revision, empty)).await
            {
                Err(UndoError::Compacted) => {}
                copied => return copied,
            }
        }
        Box::pin(reading.read_from_archive()).await.map_err(|error| UndoError::Source(error.to_string()))
    }

    async fn build_plan_from(
        &self,
        undo: &UndoJob,
        meter: &ProgressTracker,
        earlier: EarlierKeySource,
    ) -> cetcd_undo::Result<Summary> {
        self.with_builder(undo, meter, move |builder, request| match builder.build(request, &earlier) {
            // The preview's revision was compacted during the comparison. Retry with the same earlier keys, which were
            // slow to read and are still valid.
            Err(UndoError::PreviewGone(_)) if request.preview.is_none() => builder.build(request, &earlier),
            built => built,
        })
        .await
    }

    async fn with_builder<T: Send + 'static>(
        &self,
        undo: &UndoJob,
        meter: &ProgressTracker,
        work: impl FnOnce(&Builder<'_>, &Request) -> cetcd_undo::Result<T> + Send + 'static,
    ) -> cetcd_undo::Result<T> {
        let (client, through, runtime) =
            (Arc::clone(&self.histories.sources.client), undo.through.clone(), Handle::current());
        let control = Arc::new(ScanControl::default());
        let _cancel = CancelOnDrop(Arc::clone(&control));
        let compared = Arc::new(AtomicU64::new(0));
        let count = Arc::clone(&compared);
        meter.track_with(move || ReadProgress {
            step: ReadStep::Compare,
            done: count.load(Ordering::Relaxed),
            total: None,
        });
        self.with_plan_store(undo, move |shelf, instance, request| {
            let builder = Builder {
                live: client.as_ref(),
                through: &through,
                runtime: &runtime,
                control: &control,
                compared: &compared,
                shelf,
                instance,
            };
            work(&builder, request)
        })
        .await
    }
}

#[async_trait]
impl UndoPlanner for Pasts {
    fn live_clusters(&self) -> &dyn UndoAccess {
        self.histories.sources.client.as_ref()
    }

    async fn plan(&self, undo: &UndoJob) -> Result<Option<Summary>, Arc<UndoError>> {
        if let Some(plan) = self.with_plan_store(undo, PlanStore::open).await? {
            return Ok(Some(plan.summary));
        }
        let Some(job) = self.find_or_start(undo) else {
            tokio::time::sleep(POLL_TIMEOUT).await;
            return Ok(None);
        };
        job.asked.notify_one();
        self.histories.sources.backups.pause_merges();
        let _ = timeout(POLL_TIMEOUT, job.result.subscribe().wait_for(Option::is_some)).await;
        let built = job.result.borrow().clone();
        built.inspect(|_| self.remove_job(&job)).transpose()
    }

    async fn find_deletion_in_snapshots(
        &self,
        search: &SnapshotDeletionSearch,
    ) -> Result<Option<SnapshotDeletion>, ReadProgress> {
        self.searches.poll(&self.histories, search).await
    }

    async fn is_planned(&self, undo: &UndoJob) -> bool {
        let find = |shelf: &PlanStore, id: &str, request: &Request| match request.request_to_reverse() {
            Some(reversed) => shelf.find_applied_plan(id, &reversed),
            None => shelf.open(id, request),
        };
        matches!(self.with_plan_store(undo, find).await, Ok(Some(_)))
    }

    fn progress(&self, undo: &UndoJob) -> ReadProgress {
        self.jobs().iter().find(|job| job.is_for(undo)).map_or_default(|job| job.meter.current_progress())
    }

    async fn page(&self, undo: &UndoJob, after: Option<Vec<u8>>) -> cetcd_undo::Result<(Page, u64)> {
        self.with_plan_store(undo, move |shelf, id, request| {
            let plan = shelf.open(id, request)?.ok_or(UndoError::PreviewGone(request.preview.unwrap_or(0)))?;
            Ok((plan.page(after.as_deref(), !request.options.by_dependencies)?, shelf.progress(id, request)))
        })
        .await
    }

    async fn record_progress(&self, undo: &UndoJob, spent: u64) -> cetcd_undo::Result<()> {
        self.with_plan_store(undo, move |shelf, id, request| shelf.record_progress(id, request, spent)).await
    }
}

impl Task for Pasts {
    async fn step(&mut self) -> NextRun {
        let (plans, view) = (Arc::clone(&self.shelf), Arc::clone(&self.histories.sources.view));
        for job in self.jobs().iter().filter(|job| view.instance(&job.undo.instance).is_none()) {
            job.cancelled.notify_one();
        }
        let sweep = move || {
            for id in instances_with_folder(plans.dir()) {
                let result =
                    if view.instance(&id).is_some() { plans.expire(id.as_str()) } else { plans.remove(id.as_str()) };
                if let Err(error) = result {
                    tracing::warn!(instance = %id, "cannot remove the files of undos: {error}");
                }
            }
        };
        let _ = spawn_blocking(sweep).await;
        self.histories.shared.bases.drop_idle_downloads();
        self.histories.remove_indexes_of_deleted().await;
        NextRun::After(CLEANUP_INTERVAL)
    }
}
