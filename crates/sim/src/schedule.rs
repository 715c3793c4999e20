//! The scheduler. One thread polls reconcilers and requests in a random order, and advances time when all of them wait.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use cetcd_controller::{
    CertificateCache, Metrics, ReconcileOutcome, Result, World,
    backups::{BackupController, BackupOutcome},
};
use cetcd_core::{
    Backoff, InstanceId,
    recorded::backup::{Snapshot, SnapshotState},
};

use crate::{
    Client, PlantedFlaw, Sim,
    reconciler::AnyReconciler,
    sim::State,
    tasks::{Spawner, Task},
};

type BoxedFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The pauses of the real controller, in milliseconds.
const MIN_PAUSE_MS: i64 = 20;
const STEADY_PAUSE_MS: i64 = 2000;

/// Returns the pause of a reconciler that has to wait again after a pause of `previous`.
fn next_pause(previous: i64) -> i64 {
    let duration = |millis: i64| Duration::from_millis(millis.unsigned_abs());
    let next = Backoff::new(duration(MIN_PAUSE_MS), duration(STEADY_PAUSE_MS)).next_pause(duration(previous));
    next.as_millis().try_into().unwrap_or(STEADY_PAUSE_MS)
}

/// The control plane: a reconciler for each instance of the store, and requests to the API.
pub struct Scheduler {
    sim: Sim,
    world: World,
    metrics: Metrics,
    drivers: BTreeMap<InstanceId, ReconcilerDriver>,
    /// Connected when the first request is made.
    client: Option<Client>,
    calls: Vec<BoxedFuture<()>>,
    spawner: Arc<Spawner>,
    jobs: Vec<(InstanceId, Task<()>)>,
    crashes: u64,
    /// The backup controllers, in scenarios that simulate backups.
    backup_controllers: BTreeMap<InstanceId, BackupDriver>,
    keeps_backups: bool,
}

/// A backup controller, and the outcome of its last reconciliation.
struct BackupDriver {
    stage: BackupDriverState,
    last: Option<BackupOutcome>,
}

enum BackupDriverState {
    Idle { controller: Box<BackupController>, wake: i64 },
    Busy(Task<(Box<BackupController>, Result<BackupOutcome>)>),
}

struct ReconcilerDriver {
    stage: DriverState,
    pause: i64,
    /// The desired state's change count when the reconciler was last woken.
    wanted: u64,
    last: Option<ReconcileOutcome>,
    /// The running reconciliation began before a change that it should see.
    stale: bool,
}

impl ReconcilerDriver {
    fn wake(&mut self, now: i64) {
        self.last = None;
        match &mut self.stage {
            DriverState::Idle { wake, .. } => *wake = now,
            DriverState::Busy(_) => self.stale = true,
        }
    }
}

enum DriverState {
    Idle { reconciler: AnyReconciler, wake: i64 },
    Busy(Task<(AnyReconciler, Result<ReconcileOutcome>)>),
}

/// Whether a snapshot needs no more work: it is tested, missing or failed, or it cannot be taken.
///
/// A snapshot cannot be taken if its instance is gone, does not serve, or has members that an older store does not
/// know.
/// A snapshot for a change cannot be taken while the instance waits for a person.
fn is_snapshot_settled(snapshot: &Snapshot, state: &State) -> bool {
    let verified = snapshot.state != SnapshotState::Done || snapshot.restore_test.is_some() || snapshot.is_missing();
    let is_taken = state.host.serving_cluster(&snapshot.instance, state.now).is_some()
        && !state.outdated.contains(&snapshot.instance)
        && (snapshot.is_independent() || !state.needs_manual_decision(&snapshot.instance));
    !snapshot.deleting
        && (!state.audit.instances.contains_key(&snapshot.instance)
            || (!(snapshot.is_unfinished() && is_taken) && verified))
}

/// A task that can be polled.
#[derive(Clone)]
enum RunnableTask {
    Driver(InstanceId),
    BackupController(InstanceId),
    Call(usize),
    Job(usize),
}

impl Scheduler {
    /// A control plane that has just started.
    pub fn new(sim: &Sim) -> Self {
        Self::with_world(sim, sim.world())
    }

    /// A control plane that has just started, and acts through `world`.
    pub(crate) fn with_world(sim: &Sim, world: World) -> Self {
        let spawner = Arc::new(Spawner::default());
        Self {
            sim: sim.clone(),
            world: World { spawner: Arc::clone(&spawner) as _, ..world },
            spawner,
            jobs: Vec::new(),
            metrics: Metrics::default(),
            drivers: BTreeMap::new(),
            client: None,
            calls: Vec::new(),
            crashes: 0,
            backup_controllers: BTreeMap::new(),
            keeps_backups: false,
        }
    }

    /// Adds a backup controller beside every reconciler.
    #[must_use]
    pub fn with_backup_controllers(self) -> Self {
        Self { keeps_backups: true, ..self }
    }

    /// Returns a newly started control plane in `sim`. It runs backup controllers if this one does.
    #[must_use]
    pub fn restarted_in(&self, sim: &Sim) -> Self {
        Self { keeps_backups: self.keeps_backups, ..Self::new(sim) }
    }

    /// The controller's metrics. Unlike a real controller's metrics, they survive crashes.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// How often the control plane has crashed so far.
    pub fn crashes(&self) -> u64 {
        self.crashes
    }

    /// The number of requests that have not finished.
    pub fn open_calls(&self) -> usize {
        self.calls.len()
    }

    /// Starts a request. A crash of the control plane drops it, like a connection.
    pub fn start_request<F: Future<Output = ()> + Send + 'static>(&mut self, make: impl FnOnce(Client) -> F) {
        let client = self.client.get_or_insert_with(|| self.sim.client());
        self.calls.push(Box::pin(make(client.clone())));
    }

    /// Polls the newest request, so that it comes before the next step of any other task.
    pub(crate) fn poll_newest_request(&mut self) {
        if let Some(index) = self.calls.len().checked_sub(1) {
            self.poll_call(index);
        }
    }

    /// Crashes the control plane, which loses everything in memory, and starts another.
    pub fn crash(&mut self) {
        self.drivers.clear();
        self.backup_controllers.clear();
        self.calls.clear();
        self.jobs.clear();
        self.client = None;
        self.world.certificates = CertificateCache::default();
        self.crashes += 1;
        let mut state = self.sim.state();
        state.gate.crashed = false;
        state.known_passwords.clear();
        state.add_trace(format_args!("the control plane starts again"));
    }

    /// Discards the outcomes of the last reconciliations, so that every instance must be observed again.
    pub fn require_fresh_observation(&mut self) {
        for driver in self.drivers.values_mut() {
            driver.last = None;
            driver.stale = matches!(driver.stage, DriverState::Busy(_));
        }
    }

    /// Like [`require_fresh_observation`](Self::require_fresh_observation), for the backup controllers.
    pub(crate) fn require_fresh_backup_check(&mut self) {
        for backing_up in self.backup_controllers.values_mut() {
            backing_up.last = None;
        }
    }

    /// Whether every instance's last reconciliation found nothing to do, or could only wait.
    pub fn is_idle(&self) -> bool {
        self.busy_reason().is_none()
    }

    /// Describes a task that is not idle, if there is one.
    pub fn busy_reason(&self) -> Option<String> {
        let state = self.sim.state();
        let rests = |id: &InstanceId, driver: &ReconcilerDriver| {
            (matches!(driver.last, Some(ReconcileOutcome::Converged | ReconcileOutcome::Waiting))
                || state.has_unrecorded_learner(id))
                && matches!(driver.stage, DriverState::Idle { .. })
                && state.audit.wanted.get(id) == Some(&driver.wanted)
        };
        let waits = |backing_up: &BackupDriver| {
            matches!(backing_up.last, Some(BackupOutcome::Waiting(_)))
                && matches!(backing_up.stage, BackupDriverState::Idle { .. })
        };
        if !self.calls.is_empty() {
            return Some(format!("{} calls are under way", self.calls.len()));
        }
        if let Some((id, _)) = self.jobs.first() {
            return Some(format!("a job of {id} is running"));
        }
        if let Some((id, backing_up)) = self.backup_controllers.iter().find(|(_, backing_up)| !waits(backing_up)) {
            return Some(format!("the backups of {id} do not rest: {:?}", backing_up.last));
        }
        let mut snapshots = state.audit.snapshots.values().filter(|_| self.keeps_backups);
        if let Some(snapshot) = snapshots.find(|snapshot| !is_snapshot_settled(snapshot, &state)) {
            return Some(format!("it is not over with the snapshot {snapshot:?}"));
        }
        let driven = |id: &&InstanceId| self.drivers.get(*id).is_some_and(|driver| rests(id, driver));
        if let Some(id) = state.audit.instances.keys().find(|id| !driven(id)) {
            return Some(format!("{id} does not rest"));
        }
        let gone = self.drivers.keys().find(|id| !state.audit.instances.contains_key(id));
        gone.map(|id| format!("{id} is gone and still looked after"))
    }

    /// Whether every instance's last reconciliation found it in its desired state.
    pub fn has_converged(&self) -> bool {
        self.drivers.values().all(|driver| driver.last == Some(ReconcileOutcome::Converged)) && self.is_idle()
    }

    /// Polls one random task that can run. If none can, advances time until one can.
    pub fn step(&mut self) {
        self.sync_drivers();
        let now = self.sim.state().now;
        let mut choices: Vec<RunnableTask> = (0..self.calls.len()).map(RunnableTask::Call).collect();
        let jobs = self.jobs.iter().enumerate().filter(|(_, (_, job))| job.is_runnable(now));
        choices.extend(jobs.map(|(index, _)| RunnableTask::Job(index)));
        let mut earliest = i64::MAX;
        let awaits_jobs = self.sim.state().flaw == PlantedFlaw::AwaitsJobs;
        for (id, driver) in &self.drivers {
            match driver.stage {
                DriverState::Idle { .. } if awaits_jobs && self.jobs.iter().any(|(owner, _)| owner == id) => {}
                DriverState::Idle { wake, .. } if wake > now => earliest = earliest.min(wake),
                DriverState::Busy(ref task) if !task.is_runnable(now) => {}
                _ => choices.push(RunnableTask::Driver(id.clone())),
            }
        }
        for (id, backing_up) in &self.backup_controllers {
            match backing_up.stage {
                BackupDriverState::Idle { wake, .. } if wake > now => earliest = earliest.min(wake),
                BackupDriverState::Busy(ref task) if !task.is_runnable(now) => {}
                _ => choices.push(RunnableTask::BackupController(id.clone())),
            }
        }
        let choice = self.sim.state().rng.pick(&choices);
        match choice {
            Some(RunnableTask::BackupController(id)) => self.poll_backup_controller(id),
            Some(RunnableTask::Call(index)) => self.poll_call(index),
            Some(RunnableTask::Driver(id)) => self.poll_reconciler(id),
            Some(RunnableTask::Job(index)) => self.poll_job(index),
            None => self.sim.state().advance((earliest - now).clamp(1, 100)),
        }
        for (id, job) in self.spawner.take_new_jobs() {
            let host = &mut self.sim.state().host;
            host.slow.decided.insert(id.clone(), host.last_observed.get(&id).copied().unwrap_or_default());
            self.jobs.push((id, job));
        }
        if self.sim.state().gate.crashed {
            self.crash();
        }
    }

    /// Adds the drivers of new instances, and wakes those whose desired state has changed.
    fn sync_drivers(&mut self) {
        let state = self.sim.state();
        let of_gone = state.audit.snapshots.values().map(|snapshot| &snapshot.instance);
        for id in state.audit.instances.keys().chain(of_gone).filter(|_| self.keeps_backups) {
            self.backup_controllers.entry(id.clone()).or_insert_with(|| {
                let controller = Box::new(BackupController::new(self.world.clone(), id.clone()));
                BackupDriver { stage: BackupDriverState::Idle { controller, wake: state.now }, last: None }
            });
        }
        for (id, instance) in &state.audit.instances {
            let wanted = state.audit.wanted.get(id).copied().unwrap_or_default();
            let driver = self.drivers.entry(id.clone()).or_insert_with(|| {
                let reconciler = AnyReconciler::new(&self.sim, self.world.clone(), self.metrics.clone(), instance);
                let idle = DriverState::Idle { reconciler, wake: state.now };
                ReconcilerDriver { stage: idle, pause: MIN_PAUSE_MS, wanted, last: None, stale: false }
            });
            if driver.wanted != wanted {
                driver.wanted = wanted;
                driver.wake(state.now);
            }
        }
    }

    fn poll_job(&mut self, index: usize) {
        let now = self.sim.state().now;
        if self.jobs[index].1.poll(now).is_ready() {
            let (id, _) = self.jobs.remove(index);
            if let Some(driver) = self.drivers.get_mut(&id) {
                driver.wake(now);
            }
        }
    }

    fn poll_backup_controller(&mut self, id: InstanceId) {
        let Some(backing_up) = self.backup_controllers.remove(&id) else { return };
        let now = self.sim.state().now;
        let mut pending = match backing_up.stage {
            BackupDriverState::Idle { mut controller, .. } => {
                self.sim.state().host.storage.unchanged_for.insert(id.clone());
                Task::new(async move {
                    let outcome = controller.reconcile().await;
                    (controller, outcome)
                })
            }
            BackupDriverState::Busy(pending) => pending,
        };
        self.sim.state().host.backups_observe = true;
        let polled = pending.poll(now);
        self.sim.state().host.backups_observe = false;
        let backing_up = match polled {
            Poll::Pending => BackupDriver { stage: BackupDriverState::Busy(pending), last: None },
            Poll::Ready((controller, outcome)) => {
                let mut state = self.sim.state();
                match &outcome {
                    Ok(kept) => state.add_trace(format_args!("backups of {id}: {kept:?}")),
                    Err(error) => state.add_trace(format_args!("backups of {id}: {error}")),
                }
                let kept = outcome.unwrap_or(BackupOutcome::Failed);
                let pause = match kept {
                    BackupOutcome::Gone => return,
                    BackupOutcome::Acted => 0,
                    BackupOutcome::Failed => MIN_PAUSE_MS,
                    BackupOutcome::Waiting(_) => STEADY_PAUSE_MS,
                };
                BackupDriver {
                    stage: BackupDriverState::Idle { controller, wake: state.now + pause },
                    last: Some(kept),
                }
            }
        };
        self.backup_controllers.insert(id, backing_up);
    }

    fn poll_call(&mut self, index: usize) {
        let mut context = Context::from_waker(Waker::noop());
        if self.calls[index].as_mut().poll(&mut context).is_ready() {
            drop(self.calls.remove(index));
        }
    }

    fn poll_reconciler(&mut self, id: InstanceId) {
        let Some(mut driver) = self.drivers.remove(&id) else { return };
        let mut pending = match driver.stage {
            DriverState::Idle { mut reconciler, .. } => Task::new(async move {
                let outcome = reconciler.reconcile().await;
                (reconciler, outcome)
            }),
            DriverState::Busy(pending) => pending,
        };
        let now = self.sim.state().now;
        driver.stage = match pending.poll(now) {
            Poll::Pending => DriverState::Busy(pending),
            Poll::Ready((reconciler, outcome)) => {
                let mut state = self.sim.state();
                match &outcome {
                    Ok(outcome) => state.add_trace(format_args!("{id} {outcome:?} {}", reconciler.summary())),
                    Err(error) => state.add_trace(format_args!("{id} {error}")),
                }
                if let (Some(owner), Ok(ReconcileOutcome::Acted)) = (&mut state.host.owner, &outcome) {
                    owner.record_step(&reconciler.summary());
                }
                let outcome = outcome.unwrap_or_else(|error| {
                    if error.is_race() { ReconcileOutcome::Acted } else { ReconcileOutcome::Failed }
                });
                if outcome == ReconcileOutcome::Gone {
                    return;
                }
                let pause = match outcome {
                    ReconcileOutcome::Acted | ReconcileOutcome::Gone => 0,
                    ReconcileOutcome::Converged => STEADY_PAUSE_MS,
                    ReconcileOutcome::Waiting | ReconcileOutcome::WaitingBriefly | ReconcileOutcome::Failed => {
                        driver.pause
                    }
                };
                driver.pause = match outcome {
                    ReconcileOutcome::Waiting | ReconcileOutcome::WaitingBriefly | ReconcileOutcome::Failed => {
                        next_pause(driver.pause)
                    }
                    _ => MIN_PAUSE_MS,
                };
                // The reconciliation has not seen any change of the desired state that came while it ran.
                let fresh = state.audit.wanted.get(&id).copied().unwrap_or_default();
                let outdated = fresh != driver.wanted || std::mem::take(&mut driver.stale);
                driver.wanted = fresh;
                driver.last = (!outdated).then_some(outcome);
                DriverState::Idle { reconciler, wake: if outdated { state.now } else { state.now + pause } }
            }
        };
        self.drivers.insert(id, driver);
    }
}
