//! Keeps a reconciler and a backup controller in a queue for each instance, and wakes them when the desired state changes
//! or a process exits.

mod copy_snapshots;
pub(crate) mod kept_data;
pub(crate) mod retention;
mod running_time;
mod tasks;

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use cetcd_core::InstanceId;
use cetcd_driver::{Driver, OnStop, Queue, StepOutcome};
use cetcd_runtime::next_change;
use cetcd_store::view::{DesiredStateChange, View};
use futures::future::BoxFuture;
use tokio::sync::{broadcast::error::RecvError, oneshot};
use tokio_util::sync::CancellationToken;

use self::{
    copy_snapshots::CopySnapshotExpiry,
    kept_data::KeptDataKeeper,
    retention::TaskRetention,
    running_time::RunningTimeCounter,
    tasks::{AnyReconciler, BackupControllerTask, HostingMode, ReconcilerTask, RequeuePolicy},
};
use crate::{Metrics, Reconciler, World, backups::BackupController, external::ExternalReconciler};

type Reconcilers = Queue<InstanceId>;
type BackupControllers = Queue<InstanceId>;

/// The controller's timing settings.
#[derive(Debug, Clone)]
pub struct Options {
    /// The interval between observations of a converged instance, if there are few instances.
    pub steady: Duration,
    /// The upper limit of that interval, which grows with the number of instances.
    pub longest_steady: Duration,
    /// The first pause while a reconciler waits for something. It doubles up to `steady`.
    pub shortest_pause: Duration,
    /// How long an ended task is kept.
    pub task_retention: Duration,
}

/// How often the view is searched for instances that are missing from a queue.
const RESYNC_INTERVAL: Duration = Duration::from_mins(1);

/// After a start, backups wait until every instance has been observed, so that dead members are restarted first. This
/// limits that wait, because a first reconciliation may be a restore.
const MAX_BACKUP_START_DELAY: Duration = Duration::from_secs(5);

/// Each instance adds this much to the interval between observations of a converged instance.
const STEADY_INTERVAL_PER_INSTANCE: Duration = Duration::from_micros(1250);

impl Default for Options {
    fn default() -> Self {
        Self {
            steady: Duration::from_secs(2),
            longest_steady: Duration::from_secs(15),
            shortest_pause: Duration::from_millis(20),
            task_retention: Duration::from_hours(720),
        }
    }
}

impl Options {
    /// Returns the interval between observations of a converged instance, for this number of instances.
    fn steady_interval_for(&self, instances: usize) -> Duration {
        let each = STEADY_INTERVAL_PER_INSTANCE * u32::try_from(instances).unwrap_or(u32::MAX);
        each.clamp(self.steady, self.longest_steady)
    }
}

/// Keeps every instance in the store in its desired state.
pub struct Controller {
    // The queues keep these for each instance, to recreate a task after a panic. Sharing them saves memory.
    world: Arc<World>,
    view: Arc<View>,
    metrics: Arc<Metrics>,
    pace: Arc<RequeuePolicy>,
}

impl Controller {
    /// A controller over `world`; `view` tells it which instances there are.
    pub fn new(world: World, view: Arc<View>, metrics: Metrics, options: Options) -> Self {
        let metrics = Arc::new(metrics);
        let pace = Arc::new(RequeuePolicy { options, view: Arc::clone(&view), metrics: Arc::clone(&metrics) });
        Self { world: Arc::new(world), view, metrics, pace }
    }

    /// Runs until cancelled. Members and endpoints keep running afterwards.
    ///
    /// `observed` is sent once every instance that existed at the start has been observed, so that its status is
    /// current.
    pub fn run(self, cancel: CancellationToken, observed: oneshot::Sender<()>) -> BoxFuture<'static, ()> {
        // Boxed, so that it is compiled once, here, and optimised for speed (docs/design/build-and-tests.md#release).
        Box::pin(async move {
            let retention = TaskRetention {
                store: Arc::clone(&self.world.store),
                view: Arc::clone(&self.view),
                clock: Arc::clone(&self.world.clock),
                keep_for: self.pace.options.task_retention,
            };
            let retention = Driver::new("task retention", move || retention.clone()).on_stop(OnStop::Finish);
            let kept = KeptDataKeeper::new(Arc::clone(&self.world), Arc::clone(&self.view));
            let kept = Driver::new("kept data", move || kept.clone()).on_stop(OnStop::Cancel);
            let copies = CopySnapshotExpiry { world: Arc::clone(&self.world), view: Arc::clone(&self.view) };
            let copies = Driver::new("snapshots of copies", move || copies.clone()).on_stop(OnStop::Cancel);
            let store = Arc::clone(&self.world.store);
            let counter = RunningTimeCounter { store, view: Arc::clone(&self.view), stepped_at: None };
            let counter = Driver::new("running time", move || counter.clone()).on_stop(OnStop::Cancel);
            let cancel = cancel.child_token();
            tokio::join!(
                retention.run(cancel.clone()),
                kept.run(cancel.clone()),
                copies.run(cancel.clone()),
                counter.run(cancel.clone()),
                self.run_queues(cancel, observed)
            );
        })
    }

    async fn run_queues(self, cancel: CancellationToken, observed: oneshot::Sender<()>) {
        let mut desired = self.view.subscribe_to_desired_state();
        let mut runtimes = vec![
            self.world.members.changes(),
            self.world.endpoints.changes(),
            self.world.spawner.subscribe_to_finished_jobs(),
        ];
        runtimes.extend(self.world.orchestrator.iter().flat_map(|orchestrator| orchestrator.changes()));
        let (mut reconcilers, mut backup_controllers) = (Queue::default(), Queue::default());
        self.enqueue_all(&mut reconcilers, &mut backup_controllers);
        let mut first: BTreeSet<InstanceId> = self.view.instance_ids().into_iter().collect();
        let mut observed = Some(observed);
        let mut resync = tokio::time::interval(RESYNC_INTERVAL);
        let mut head_start = pin!(tokio::time::sleep(MAX_BACKUP_START_DELAY));
        loop {
            let backups_wait = !first.is_empty() && !head_start.is_elapsed();
            if first.is_empty()
                && let Some(observed) = observed.take()
            {
                // There may be no receiver left.
                let _ = observed.send(());
            }
            tokio::select! {
                () = cancel.cancelled() => break,
                _ = resync.tick() => self.enqueue_all(&mut reconcilers, &mut backup_controllers),
                changed = desired.recv() => match changed {
                    Ok(DesiredStateChange::Instance(id)) => {
                        self.enqueue_instance(&id, &mut reconcilers, &mut backup_controllers);
                        reconcilers.wake(&id);
                        backup_controllers.wake(&id);
                    }
                    Ok(DesiredStateChange::Backups(id)) => {
                        self.enqueue_instance(&id, &mut reconcilers, &mut backup_controllers);
                        backup_controllers.wake(&id);
                    }
                    Ok(DesiredStateChange::Everything) | Err(RecvError::Lagged(_)) => {
                        self.enqueue_all(&mut reconcilers, &mut backup_controllers);
                        reconcilers.wake_all();
                        backup_controllers.wake_all();
                    }
                    Err(RecvError::Closed) => break,
                },
                changed = next_change(&mut runtimes) => match changed {
                    Ok(id) => reconcilers.wake(&id),
                    Err(RecvError::Lagged(_)) => reconcilers.wake_all(),
                    Err(RecvError::Closed) => break,
                },
                (id, stepped) = reconcilers.next() => {
                    first.remove(&id);
                    if stepped != StepOutcome::Continues {
                        self.metrics.remove_instance_series(&id);
                    }
                    if stepped == StepOutcome::Done && self.exists_and_not_deleting(&id) {
                        self.enqueue_instance(&id, &mut reconcilers, &mut backup_controllers);
                    }
                }
                () = &mut head_start, if backups_wait => {}
                (id, stepped) = backup_controllers.next(), if !backups_wait => {
                    if stepped != StepOutcome::Continues {
                        self.world.backup_metrics.remove_instance_series(&id);
                    }
                    if stepped == StepOutcome::Done && self.exists_and_not_deleting(&id) {
                        self.enqueue_instance(&id, &mut reconcilers, &mut backup_controllers);
                    }
                }
            }
        }
        // The loop also ends when a channel closes. Task retention must stop then, too.
        cancel.cancel();
        tokio::join!(reconcilers.stop(OnStop::Cancel), backup_controllers.stop(OnStop::Cancel));
        // Drop the instances' metrics, because the next leader reports them.
        for id in self.view.instance_ids() {
            self.metrics.remove_instance_series(&id);
            self.world.backup_metrics.remove_instance_series(&id);
        }
    }

    /// Queues the background tasks of every instance. All are queued before the first runs, because one instance may
    /// have to wait for work that another has begun.
    fn enqueue_all(&self, reconcilers: &mut Reconcilers, backup_controllers: &mut BackupControllers) {
        for id in self.view.instance_ids() {
            self.enqueue_instance(&id, reconcilers, backup_controllers);
        }
        for id in self.view.deleted_ids_with_backups() {
            self.enqueue_instance(&id, reconcilers, backup_controllers);
        }
    }

    /// Whether the instance exists and is not being deleted. Its tasks then end only because its [`HostingMode`] has
    /// changed.
    fn exists_and_not_deleting(&self, id: &InstanceId) -> bool {
        self.view.instance(id).is_some_and(|known| !known.value.spec.requests.deleting)
    }

    /// Queues an instance's reconciler and backup controller, unless they are already queued.
    fn enqueue_instance(
        &self,
        id: &InstanceId,
        reconcilers: &mut Reconcilers,
        backup_controllers: &mut BackupControllers,
    ) {
        if reconcilers.contains_key(id) && backup_controllers.contains_key(id) {
            return;
        }
        let instance = self.view.instance(id);
        let is_there = instance.is_some();
        let home = instance.as_ref().map(|known| HostingMode::of(&known.value));
        let is_external = home.as_ref().is_some_and(|home| !home.is_hosted);
        let Some(world) = instance
            .map_or_else(|| Some(Arc::clone(&self.world)), |known| self.world.shared_for_instance(&known.value))
        else {
            tracing::error!(instance = %id, "the instance is not managed, because its namespace is not in `networks`; add it and restart the service");
            return;
        };
        let pace = Arc::clone(&self.pace);
        if is_there {
            let (world, pace, metrics, id) =
                (Arc::clone(&world), Arc::clone(&pace), Arc::clone(&self.metrics), id.clone());
            let home = home.clone();
            reconcilers.add(id.clone(), move |_| {
                let (world, metrics, view) = (Arc::clone(&world), Metrics::clone(&metrics), Arc::clone(&pace.view));
                let reconciler = if is_external {
                    AnyReconciler::External(Box::new(ExternalReconciler::new(world, metrics, id.clone(), view)))
                } else {
                    AnyReconciler::Hosted(Box::new(Reconciler::new(world, metrics, id.clone()).with_view(view)))
                };
                ReconcilerTask { reconciler, home: home.clone(), pace: Arc::clone(&pace) }
            });
        }
        // The backups of a deleted instance are still checked, and removed on request.
        if is_there || !self.view.snapshots_of(id).is_empty() {
            let id = id.clone();
            backup_controllers.add(id.clone(), move |woken| BackupControllerTask {
                controller: BackupController::new(Arc::clone(&world), id.clone()).with_change_signal(woken),
                home: home.clone(),
                leadership: Arc::clone(&world.leadership),
                pace: Arc::clone(&pace),
            });
        }
    }
}
