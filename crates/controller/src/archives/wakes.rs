//! Runs the leader's tasks of each archive, and wakes them while a new archive starts. A missed wake only costs time,
//! because each task also polls.

use std::{collections::BTreeSet, sync::Arc};

use cetcd_archive::plan::is_archived;
use cetcd_core::{InstanceId, recorded::status::MemberPhase};
use cetcd_driver::{OnStop, Queue};
use cetcd_store::view::Change;
use tokio_util::sync::CancellationToken;

use super::{Archives, POLL_INTERVAL, keeper::ArchiveMaintainer, lock, supervisor::Supervisor};

/// The most wakes that wait for the leader's loop.
pub(super) const MAX_PENDING_WAKES: usize = 256;

/// A task that has work because of the other task's progress.
#[derive(Debug, Clone)]
pub(super) enum Wake {
    /// A timeline has started, or has got its first base.
    Supervisor(InstanceId),
    /// The first segment of a timeline is stored.
    Maintainer(InstanceId),
}

#[derive(Default)]
struct Tasks {
    supervisors: Queue<InstanceId>,
    maintainers: Queue<InstanceId>,
}

impl Tasks {
    /// Starts the tasks of an archive, unless they are running.
    fn add(&mut self, archives: &Arc<Archives>, id: &InstanceId) {
        let (shared, own) = (Arc::clone(archives), id.clone());
        self.supervisors.add(id.clone(), move |_| Supervisor::new(Arc::clone(&shared), own.clone()));

        let (shared, own) = (Arc::clone(archives), id.clone());
        self.maintainers.add(id.clone(), move |_| ArchiveMaintainer::new(Arc::clone(&shared), own.clone()));
    }
}

impl Archives {
    /// Runs two tasks for each archive until `end`, so that a slow base or merge never delays an archiver's restart.
    /// One more task frees space on a full disk.
    pub async fn run_leader_tasks(self: Arc<Self>, end: CancellationToken) {
        let own = Arc::clone(&self);
        let relief =
            cetcd_driver::Driver::new("archive pressure", move || super::pressure::PressureRelief(Arc::clone(&own)));
        tokio::join!(relief.on_stop(OnStop::Cancel).run(end.clone()), self.run_tasks_of_archives(end));
    }

    async fn run_tasks_of_archives(self: Arc<Self>, end: CancellationToken) {
        let mut tasks = Tasks::default();
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        let mut changes = self.parts.view.subscribe_to_changes();
        let mut wakes = self.wakes.subscribe();
        loop {
            tokio::select! {
                () = end.cancelled() => break,
                _ = tasks.supervisors.next() => {}
                _ = tasks.maintainers.next() => {}
                // Neither channel closes, because `self` owns their senders.
                change = changes.recv() => {
                    if let Ok(Change::Instance { id, .. }) = change
                        && self.awaits_first_base(&id)
                    {
                        tasks.add(&self, &id);
                        tasks.maintainers.wake(&id);
                    }
                }
                wake = wakes.recv() => match wake {
                    Ok(Wake::Supervisor(id)) => {
                        // A supervisor that found no record yet has left the queue.
                        tasks.add(&self, &id);
                        tasks.supervisors.wake(&id);
                    }
                    Ok(Wake::Maintainer(id)) => tasks.maintainers.wake(&id),
                    Err(_) => {}
                },
                _ = ticks.tick() => {
                    for id in self.archive_ids() {
                        tasks.add(&self, &id);
                    }
                }
            }
        }
        tokio::join!(tasks.supervisors.stop(OnStop::Cancel), tasks.maintainers.stop(OnStop::Cancel));
        lock(&self.reports).clear();
    }

    pub(super) fn wake(&self, wake: Wake) {
        // There is no receiver once this replica has stopped leading.
        let _ = self.wakes.send(wake);
    }

    /// The instances that have or need an archive.
    fn archive_ids(&self) -> BTreeSet<InstanceId> {
        let mut ids: BTreeSet<InstanceId> = lock(&self.records).keys().cloned().collect();
        ids.extend(self.parts.view.instances_where(is_archived).iter().map(|instance| instance.id.clone()));
        ids.extend(self.parts.view.kept_archive_ids());
        ids
    }

    /// Whether a running instance is to be archived, and its timeline has no base yet. It is false after a failure,
    /// because a wake would end the backoff.
    fn awaits_first_base(&self, id: &InstanceId) -> bool {
        let view = &self.parts.view;
        let is_wanted = view.instance(id).is_some_and(|found| is_archived(&found.value));
        let is_running = view.status(id).is_some_and(|status| {
            status.cluster_id.is_some() && status.members.iter().all(|member| member.phase == MemberPhase::Running)
        });
        let has_begun = lock(&self.records).get(id).is_some_and(|record| {
            !record.error.is_empty() || record.current.as_ref().is_some_and(|current| current.start.is_some())
        });
        is_wanted && is_running && !has_begun
    }
}
