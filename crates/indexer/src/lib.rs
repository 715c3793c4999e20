//! Keeps a history index for each archived instance. Every replica has its own. See `docs/design/history.md`.

mod error;
mod indexing;
mod past;

use std::{
    collections::HashMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_cluster::ClusterClient;
use cetcd_controller::{World, backups::StoredBackups};
use cetcd_core::InstanceId;
use cetcd_driver::{Driver, Next, Task};
use cetcd_history::{Busy, BusyQuery, Change, Coverage, Index, Query};
use cetcd_service::{Indexing, KeyHistory};
use cetcd_store::{seal::Sealer, view::View};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::error::{Error, Result};
pub use crate::past::Pasts;

const UPKEEP_EVERY: Duration = Duration::from_hours(1);
/// The result of a job that took longer than `SLOW_JOB` is reused for `REUSE`. Otherwise a client that polls a busy
/// cluster could start one slow job after another.
const SLOW_JOB: Duration = Duration::from_secs(4);
const REUSE: Duration = Duration::from_secs(3);
/// A restore can index the archive of a deleted instance. That index is kept this long after its last use.
const KEPT_FOR_RESTORE: Duration = Duration::from_mins(10);

/// The dependencies of [`Histories`].
pub struct Sources {
    /// The runtimes, which replay an archive.
    pub world: World,
    /// The instances.
    pub view: Arc<View>,
    /// Their archives.
    pub backups: Arc<StoredBackups>,
    /// Their clusters.
    pub client: Arc<ClusterClient>,
    /// Seals the values in an index.
    pub sealer: Sealer,
    /// Has a folder for each instance's index.
    pub index_dir: PathBuf,
    /// The folder for temporary files. The caller removes those of an earlier run.
    pub work_dir: PathBuf,
    /// The size limit of each index.
    pub max_bytes: u64,
    /// Cancels all jobs.
    pub stop: CancellationToken,
}

/// The indexes, and the jobs that extend them. Clones share both.
#[derive(Clone)]
pub struct Histories {
    sources: Arc<Sources>,
    jobs: Arc<Mutex<HashMap<InstanceId, watch::Receiver<Indexing>>>>,
    /// When the index of each deleted instance was last asked for.
    wanted: Arc<Mutex<HashMap<InstanceId, Instant>>>,
    /// One replay runs at a time, because each needs the memory and the disk space of a member.
    replays: Arc<Semaphore>,
    /// Bounds the memory of reading and writing indexes.
    readers: Arc<Semaphore>,
}

impl Histories {
    /// Starts nothing until a query or [`Self::run`].
    pub fn new(sources: Sources) -> Self {
        let (replays, readers) = (Arc::new(Semaphore::new(1)), Arc::new(Semaphore::new(4)));
        Self { sources: Arc::new(sources), jobs: Arc::default(), wanted: Arc::default(), replays, readers }
    }

    /// Indexes finished parts of the archives and applies their retention, until the service stops.
    pub async fn run(self) {
        let stop = self.sources.stop.clone();
        Driver::new("history", move || self.clone()).delayed(Duration::from_mins(10)).run(stop).await;
    }

    fn dir_of(&self, id: &InstanceId) -> PathBuf {
        self.sources.index_dir.join(id.as_str())
    }

    fn jobs(&self) -> MutexGuard<'_, HashMap<InstanceId, watch::Receiver<Indexing>>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs blocking work on an index. A corrupt index is deleted, so that it is built again.
    async fn with_index<T: Send + 'static>(
        &self,
        id: &InstanceId,
        work: impl FnOnce(&Index) -> cetcd_history::Result<T> + Send + 'static,
    ) -> cetcd_history::Result<T> {
        let (dir, sources) = (self.dir_of(id), Arc::clone(&self.sources));
        let permit = Arc::clone(&self.readers).acquire_owned().await;
        let run = move || {
            let result = Index::open(&dir, sources.sealer.clone(), sources.max_bytes).and_then(|index| work(&index));
            drop(permit);
            if result.as_ref().is_err_and(cetcd_history::Error::is_corrupt) {
                std::fs::remove_dir_all(&dir)?;
            }
            result
        };
        tokio::task::spawn_blocking(run).await.map_err(std::io::Error::from)?
    }

    fn find_or_start(&self, id: &InstanceId) -> watch::Receiver<Indexing> {
        if self.sources.view.instance(id).is_none() {
            self.wanted.lock().unwrap_or_else(PoisonError::into_inner).insert(id.clone(), Instant::now());
        }
        let mut jobs = self.jobs();
        jobs.retain(|_, job| job.has_changed().is_ok());
        let start = || {
            let (state, job) = watch::channel(Indexing::Running);
            tokio::spawn(self.clone().job(id.clone(), state));
            job
        };
        jobs.entry(id.clone()).or_insert_with(start).clone()
    }

    async fn job(self, id: InstanceId, state: watch::Sender<Indexing>) {
        let started = Instant::now();
        let work = async {
            let result = Box::pin(self.catch_up(&id)).await;
            let was_deleted = matches!(&result, Err(Error::Index(error)) if error.is_corrupt());
            if was_deleted { Box::pin(self.catch_up(&id)).await } else { result }
        };
        let Some(result) = self.sources.stop.run_until_cancelled(work).await else { return };
        state.send_replace(result.unwrap_or_else(|error| {
            tracing::warn!(instance = %id, "cannot index the archive: {error}");
            Indexing::Failed(error.to_string())
        }));
        // Only the map has a receiver, so no request has seen the result.
        if started.elapsed() > SLOW_JOB && state.receiver_count() == 1 {
            tokio::time::sleep(REUSE).await;
        }
    }

    async fn upkeep(&self, id: &InstanceId) -> Result<()> {
        let mut parts = self.listing(id).await?.map(|listing| listing.parts).unwrap_or_default();
        if parts.is_empty() {
            return self.remove(id).await;
        }
        // The newest part still grows. Leaving it to queries avoids replaying it every hour.
        let has_work = self.with_index(id, move |index| {
            index.follow(&parts)?;
            parts.pop();
            parts.iter().try_fold(false, |any, part| Ok(any || index.pending(part)?.is_some()))
        });
        if has_work.await? {
            self.refresh(id, UPKEEP_EVERY).await;
        }
        Ok(())
    }

    /// Removes the indexes of deleted instances, each after its last job.
    async fn remove_deleted(&self) {
        for id in past::folders(&self.sources.index_dir) {
            let is_wanted = {
                let mut wanted = self.wanted.lock().unwrap_or_else(PoisonError::into_inner);
                wanted.retain(|_, at| at.elapsed() < KEPT_FOR_RESTORE);
                wanted.contains_key(&id) || self.jobs().get(&id).is_some_and(|job| job.has_changed().is_ok())
            };
            if !is_wanted
                && self.sources.view.instance(&id).is_none()
                && let Err(error) = self.remove(&id).await
            {
                tracing::warn!(instance = %id, "cannot remove the history index: {error}");
            }
        }
    }

    async fn remove(&self, id: &InstanceId) -> Result<()> {
        match tokio::fs::remove_dir_all(self.dir_of(id)).await {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}

impl Task for Histories {
    async fn step(&mut self) -> Next {
        let archived = self.sources.view.instances_where(|instance| instance.spec.meta.archive_days.is_some());
        let mut ids: std::collections::BTreeSet<InstanceId> =
            archived.iter().map(|instance| instance.id.clone()).collect();
        ids.extend(
            past::folders(&self.sources.index_dir).into_iter().filter(|id| self.sources.view.instance(id).is_some()),
        );
        for id in ids {
            if self.jobs().get(&id).is_some_and(|job| job.has_changed().is_ok()) {
                continue;
            }
            if let Err(error) = self.upkeep(&id).await {
                tracing::warn!(instance = %id, "cannot maintain the history index: {error}");
            }
        }
        Next::After(UPKEEP_EVERY)
    }
}

#[async_trait]
impl KeyHistory for Histories {
    async fn refresh(&self, id: &InstanceId, wait: Duration) -> Indexing {
        let mut job = self.find_or_start(id);
        let is_lost = matches!(timeout(wait, job.wait_for(|state| *state != Indexing::Running)).await, Ok(Err(_)));
        let state = job.borrow().clone();
        if is_lost { Indexing::Failed("it was interrupted".to_owned()) } else { state }
    }

    async fn refresh_until_now(&self, id: &InstanceId, wait: Duration) -> Indexing {
        let earlier = self.jobs().get(id).cloned();
        let both = async {
            if let Some(mut earlier) = earlier {
                while earlier.changed().await.is_ok() {}
            }
            self.refresh(id, wait).await
        };
        timeout(wait, both).await.unwrap_or(Indexing::Running)
    }

    async fn coverage(&self, id: &InstanceId) -> cetcd_history::Result<Coverage> {
        self.with_index(id, Index::coverage).await
    }

    async fn busy(&self, id: &InstanceId, query: BusyQuery) -> cetcd_history::Result<Busy> {
        self.with_index(id, move |index| index.busy(&query)).await
    }

    async fn changes(&self, id: &InstanceId, query: Query) -> cetcd_history::Result<(Vec<Change>, bool)> {
        self.with_index(id, move |index| index.changes(&query)).await
    }
}
