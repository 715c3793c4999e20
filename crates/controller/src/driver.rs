//! Drives the reconcilers and the controllers of backups: woken by a change of what is desired, by the end of a process, and by
//! time.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use cetcd_core::{InstanceId, epoch::Leadership, task::TaskState};
use cetcd_runtime::next_change;
use cetcd_store::{
    Txn, records,
    view::{Desired, View},
};
use futures::future::BoxFuture;
use tokio::sync::{broadcast::error::RecvError, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::{
    Error, Metrics, Reconciled, Reconciler, World,
    backups::{BackupController, BackupOutcome},
    fence::while_leading,
    queue::{Again, Queue, Work},
};

/// The controller's pace.
#[derive(Debug, Clone)]
pub struct Options {
    /// Between two observations of an instance that is as desired, where there are few.
    pub steady: Duration,
    /// The same where there are many: the more there are, the longer each may wait.
    pub longest_steady: Duration,
    /// The first pause while something is waited for; doubled up to `steady`.
    pub shortest_pause: Duration,
    /// How long an ended task is kept.
    pub task_retention: Duration,
}

/// So many of the tasks that ended longest ago are kept, however old they are.
const TASKS_KEPT: usize = 200;

/// After so long, work that was cut off by a fault of this program begins again: not at once, since it may meet the same.
const CUT_OFF: Duration = Duration::from_secs(60);

/// After a start, backups wait for the first observation of every instance: a dead member goes first. They wait so long at the
/// most, since a first reconciliation may be a restore.
const HEAD_START: Duration = Duration::from_secs(5);

/// What each instance adds to the time between two observations of one that is as desired.
const STEADY_FOR_EACH: Duration = Duration::from_micros(1250);

impl Default for Options {
    fn default() -> Self {
        Self {
            steady: Duration::from_secs(2),
            longest_steady: Duration::from_secs(15),
            shortest_pause: Duration::from_millis(20),
            task_retention: Duration::from_secs(30 * 24 * 3600),
        }
    }
}

impl Options {
    /// Between two observations of an instance that is as desired, where there are so many.
    fn steady_among(&self, instances: usize) -> Duration {
        let each = STEADY_FOR_EACH * u32::try_from(instances).unwrap_or(u32::MAX);
        each.clamp(self.steady, self.longest_steady)
    }
}

/// Keeps every instance of the store as it is desired.
pub struct Controller {
    world: World,
    view: Arc<View>,
    metrics: Metrics,
    options: Options,
}

impl Controller {
    /// A controller over `world`; `view` tells it which instances there are.
    pub fn new(world: World, view: Arc<View>, metrics: Metrics, options: Options) -> Self {
        Self { world, view, metrics, options }
    }

    /// Runs until cancelled. Members and endpoints go on afterwards. `observed` is sent once every instance that
    /// was there at the start was observed: what is recorded of them is true again from then on.
    pub fn run(self, cancel: CancellationToken, observed: oneshot::Sender<()>) -> BoxFuture<'static, ()> {
        // So it is compiled once, here, and optimised for speed (docs/design/build-and-tests.md#release).
        Box::pin(self.drive(cancel, observed))
    }

    async fn drive(self, cancel: CancellationToken, observed: oneshot::Sender<()>) {
        let mut desired = self.view.desired();
        let mut runtimes =
            vec![self.world.members.changes(), self.world.endpoints.changes(), self.world.spawner.changes()];
        runtimes.extend(self.world.orchestrator.iter().flat_map(|orchestrator| orchestrator.changes()));
        let (mut reconcilers, mut backup_controllers) = (Queue::new(), Queue::new());
        self.attend_all(&mut reconcilers, &mut backup_controllers);
        let mut first: BTreeSet<InstanceId> = self.view.instance_ids().into_iter().collect();
        let mut observed = Some(observed);
        let mut sweep = tokio::time::interval(Duration::from_secs(3600));
        let mut cut_off = tokio::time::interval(CUT_OFF);
        let mut head_start = pin!(tokio::time::sleep(HEAD_START));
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
                _ = sweep.tick() => self.drop_old_tasks().await,
                _ = cut_off.tick() => self.attend_all(&mut reconcilers, &mut backup_controllers),
                changed = desired.recv() => match changed {
                    Ok(Desired::Instance(id)) => {
                        self.attend(&id, &mut reconcilers, &mut backup_controllers);
                        reconcilers.wake(&id);
                        backup_controllers.wake(&id);
                    }
                    Ok(Desired::Backups(id)) => {
                        self.attend(&id, &mut reconcilers, &mut backup_controllers);
                        backup_controllers.wake(&id);
                    }
                    Ok(Desired::Everything) | Err(RecvError::Lagged(_)) => {
                        self.attend_all(&mut reconcilers, &mut backup_controllers);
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
                id = reconcilers.next() => {
                    first.remove(&id);
                    if !reconcilers.has(&id) {
                        self.metrics.forgot(&id);
                    }
                }
                () = &mut head_start, if backups_wait => {}
                id = backup_controllers.next(), if !backups_wait => {
                    if !backup_controllers.has(&id) {
                        self.world.backup_metrics.forgot(&id);
                    }
                }
            }
        }
        tokio::join!(reconcilers.stop(), backup_controllers.stop());
        // The next leader reports them.
        for id in self.view.instance_ids() {
            self.metrics.forgot(&id);
            self.world.backup_metrics.forgot(&id);
        }
    }

    /// Sees to it that every instance has its work. All are there before the first begins: what one may do depends on what
    /// others have begun.
    fn attend_all(&self, reconcilers: &mut Queue<Reconciling>, backup_controllers: &mut Queue<BackingUp>) {
        for id in self.view.instance_ids() {
            self.attend(&id, reconcilers, backup_controllers);
        }
        for id in self.view.backed_up_ids() {
            self.attend(&id, reconcilers, backup_controllers);
        }
    }

    /// Begins the work of an instance that has none.
    fn attend(&self, id: &InstanceId, reconcilers: &mut Queue<Reconciling>, backup_controllers: &mut Queue<BackingUp>) {
        if reconcilers.has(id) && backup_controllers.has(id) {
            return;
        }
        let instance = self.view.instance(id);
        let is_there = instance.is_some();
        let Some(world) = instance.map_or_else(|| Some(self.world.clone()), |known| self.world.of(&known.value)) else {
            tracing::error!(instance = %id, "the instance is not managed, because its namespace is not in `networks`; add it and restart the service");
            return;
        };
        let pace =
            || Pace { options: self.options.clone(), view: Arc::clone(&self.view), pause: self.options.shortest_pause };
        if is_there && !reconcilers.has(id) {
            let reconciler = Reconciler::new(world.clone(), self.metrics.clone(), id.clone());
            let reconciler = reconciler.with_view(Arc::clone(&self.view));
            reconcilers.add(id.clone(), |_| Reconciling { reconciler, pace: pace() });
        }
        // The backups of a deleted instance are still checked, and removed on request.
        if !backup_controllers.has(id) && (is_there || !self.view.snapshots_of(id).is_empty()) {
            backup_controllers.add(id.clone(), |woken| BackingUp {
                controller: BackupController::new(world, id.clone()).woken_by(woken),
                leadership: Arc::clone(&self.world.leadership),
                pace: pace(),
            });
        }
    }

    /// Removes tasks that ended long ago.
    async fn drop_old_tasks(&self) {
        let now = self.world.clock.now();
        let retention = self.options.task_retention;
        let mut old = self.view.tasks_where(|task| {
            let age = now.duration_since(task.updated_at);
            task.state != TaskState::Process && age.as_secs_f64() > retention.as_secs_f64()
        });
        // A clock that was set forward makes everything old: the last ones are kept whatever it says.
        old.sort_by_key(|task| std::cmp::Reverse(task.updated_at));
        for task in old.into_iter().skip(TASKS_KEPT) {
            if let Err(error) = self.world.store.txn(Txn::new().delete(records::task_key(&task))).await {
                tracing::warn!(task = task.id, %error, "cannot remove an old task; retrying in an hour");
            }
        }
    }
}

/// A reconciler in the queue.
struct Reconciling {
    reconciler: Reconciler,
    pace: Pace,
}

impl Work for Reconciling {
    async fn reconcile(&mut self) -> Again {
        let span = tracing::trace_span!(target: "cetcd::trace", "reconcile", instance = %self.reconciler.id());
        match self.reconciler.reconcile().instrument(span).await {
            Ok(outcome) => self.pace.after(&outcome),
            Err(error) => self.pace.after_error(&error, || {
                tracing::error!(instance = %self.reconciler.id(), %error, "a reconciliation failed; retrying");
            }),
        }
    }

    fn woken(&mut self) {
        self.pace.reset();
    }
}

/// The longest pause before what takes a moment only: in a restore, what it adds is time that clients wait.
const LONGEST_BRIEF_PAUSE: Duration = Duration::from_millis(100);

/// The longest that a backup controller sleeps. What it waits for comes with a change of its records, which wakes it.
const LONGEST_INTERVAL: Duration = Duration::from_secs(600);

/// A backup controller in the queue.
struct BackingUp {
    controller: BackupController,
    leadership: Arc<dyn Leadership>,
    pace: Pace,
}

impl Work for BackingUp {
    async fn reconcile(&mut self) -> Again {
        match while_leading(self.leadership.as_ref(), self.controller.reconcile()).await {
            Ok(BackupOutcome::Gone) => Again::Never,
            Ok(BackupOutcome::Acted) => self.pace.after(&Reconciled::Acted),
            Ok(BackupOutcome::Failed) => self.pace.after(&Reconciled::Failed),
            Ok(BackupOutcome::Waiting(until)) => {
                self.pace.reset();
                let rest = until.map(|until| until.duration_since(self.controller.now()));
                let rest = rest.map_or(LONGEST_INTERVAL, |rest| {
                    Duration::try_from(rest).unwrap_or_default().min(LONGEST_INTERVAL)
                });
                Again::Steady(rest)
            }
            Err(error) => self.pace.after_error(&error, || {
                tracing::warn!(instance = %self.controller.id(), %error, "cannot reconcile backups; retrying");
            }),
        }
    }

    fn woken(&mut self) {
        self.pace.reset();
    }
}

/// How long to pause: not at all after something was done, longer and longer while something is waited for.
struct Pace {
    options: Options,
    /// Shows how many instances there are.
    view: Arc<View>,
    pause: Duration,
}

impl Pace {
    fn reset(&mut self) {
        self.pause = self.options.shortest_pause;
    }

    fn steady(&self) -> Duration {
        self.options.steady_among(self.view.instance_count())
    }

    /// The same after an error, which `log` writes down unless that is done elsewhere or it is none.
    fn after_error(&mut self, error: &Error, log: impl FnOnce()) -> Again {
        match error {
            error if error.is_race() => return self.after(&Reconciled::Acted),
            // The store itself says why, once, and when it is over.
            Error::Store(error) if error.is_refusal_of_changes() => {}
            _ => log(),
        }
        self.after(&Reconciled::Failed)
    }

    fn after(&mut self, outcome: &Reconciled) -> Again {
        match outcome {
            Reconciled::Gone => Again::Never,
            Reconciled::Acted => {
                self.reset();
                Again::After(Duration::ZERO)
            }
            Reconciled::Converged => {
                self.reset();
                Again::Steady(self.steady())
            }
            Reconciled::WaitingBriefly => {
                self.pause = (self.pause * 2).min(LONGEST_BRIEF_PAUSE);
                Again::After(self.pause)
            }
            Reconciled::Waiting | Reconciled::Failed => {
                let pause = self.pause;
                self.pause = (pause * 2).min(self.options.steady);
                Again::After(pause)
            }
        }
    }
}
