//! Scenarios of the requests that the service makes by itself: it deletes an instance whose lease has expired, and upgrades
//! one to a new patch release. The control plane crashes and its calls fail meanwhile.

use cetcd_core::{Instance, InstanceId, base::window::Window, desired::instance::Security, recorded::backup::Snapshot};
use futures::executor::block_on;
use jiff::Timestamp;

use crate::{
    Change, CreateParams, FailureMode, FailureRates, PlantedFlaw, Scheduler, Sim,
    fakes::{RETENTION_AFTER_EXPIRY, VERSIONS},
    sim::State,
};

/// The interval of the real upkeep, in milliseconds.
const UPKEEP_INTERVAL_MS: i64 = cetcd_service::upkeep::STEP_INTERVAL.as_secs().cast_signed() * 1000;
/// How long everything may take once nothing fails any more.
const TIMEOUT_MS: i64 = 600_000;

/// How often each outcome was reached, so that a test can check that it was covered.
#[derive(Debug, Default)]
pub struct Counts {
    /// Instances that were deleted after their lease.
    pub expired: u64,
    /// Instances that were renewed after their lease had expired, and served again.
    pub renewed: u64,
    /// Instances that were upgraded.
    pub patched: u64,
}

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let outcome = Scenario::begin(seed).and_then(|mut scenario| match seed % 3 {
        0 => scenario.run_expiry().map(|()| counts.expired += 1),
        1 => scenario.run_renewal().map(|()| counts.renewed += 1),
        _ => scenario.run_auto_patch().map(|()| counts.patched += 1),
    });
    outcome.map_err(|violation| format!("upkeep seed {seed}: {violation}"))
}

pub(crate) struct Scenario {
    pub sim: Sim,
    pub schedule: Scheduler,
    pub id: InstanceId,
    next_upkeep: i64,
}

impl Scenario {
    /// A world with one running instance.
    pub fn begin(seed: u64) -> Result<Self, String> {
        let sim = Sim::new(seed, PlantedFlaw::None, false);
        let size = sim.state().rng.pick(&[1, 3]).unwrap_or(1);
        let security = Security::default();
        let wanted = CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;
        let mut scenario = Self { schedule: Scheduler::new(&sim).with_backup_controllers(), sim, id, next_upkeep: 0 };
        scenario.until("the instance runs", |state, id| Ok(state.unsettled_reason(id).is_none()))?;
        Ok(scenario)
    }

    /// Drives the instance `id` of an existing world, without backups.
    pub fn for_instance(sim: Sim, id: InstanceId) -> Self {
        Self { schedule: Scheduler::new(&sim), sim, id, next_upkeep: 0 }
    }

    /// Like [`for_instance`](Self::for_instance), with backups and their restore tests.
    pub fn with_backups(sim: Sim, id: InstanceId) -> Self {
        Self { schedule: Scheduler::new(&sim).with_backup_controllers(), sim, id, next_upkeep: 0 }
    }

    /// The instance is deleted only after its grace period, and a snapshot with all its writes outlives it.
    pub fn run_expiry(&mut self) -> Result<(), String> {
        let since = self.let_lease_expire()?;
        self.run_with_faults_until("the instance is deleted", |state, id| {
            let instance = state.audit.instances.get(id);
            if instance.is_some_and(|instance| !instance.spec.requests.is_being_deleted()) {
                return Ok(false);
            }
            if state.clock().duration_since(since) < RETENTION_AFTER_EXPIRY {
                return Err("the instance is deleted before its grace period is over".to_owned());
            }
            let is_last = |snapshot: &Snapshot| snapshot.is_stored() && snapshot.taken_at() >= since;
            if !state.audit.snapshots.values().any(is_last) {
                return Err("the instance is deleted without a last snapshot".to_owned());
            }
            Ok(instance.is_none())
        })
    }

    /// An instance that is renewed in its grace period is never deleted, and serves again.
    fn run_renewal(&mut self) -> Result<(), String> {
        let since = self.let_lease_expire()?;
        self.ask(&Change::Renew)?;
        self.run_with_faults_until("the instance serves again", |state, id| {
            require_live_instance(state, id)?;
            Ok(state.unsettled_reason(id).is_none() && state.clock().duration_since(since) > RETENTION_AFTER_EXPIRY * 2)
        })
    }

    /// The upgrade starts only in the maintenance window, and only after a snapshot has passed its restore test.
    fn run_auto_patch(&mut self) -> Result<(), String> {
        self.ask(&Change::AutoPatch)?;
        let is_unpatched = |state: &State, id: &InstanceId| {
            Ok::<_, String>(require_live_instance(state, id)?.spec.requests.upgrades == 0)
        };
        let later = self.sim.state().now + 3 * UPKEEP_INTERVAL_MS;
        self.until("time has passed outside the window", |state, id| {
            let is_early = !is_unpatched(state, id)? && !Window::default().contains(state.clock());
            if is_early { Err("the upgrade starts outside the window".to_owned()) } else { Ok(state.now > later) }
        })?;
        while !Window::default().contains(self.sim.state().clock()) {
            self.sim.pass_hours(1);
        }
        self.run_with_faults_until("the instance is upgraded", |state, id| {
            if !is_unpatched(state, id)? && !state.audit.snapshots.values().any(Snapshot::is_verified) {
                return Err("the upgrade starts without a tested snapshot".to_owned());
            }
            Ok(require_live_instance(state, id)?.spec.cluster.version == VERSIONS[2]
                && state.unsettled_reason(id).is_none())
        })
    }

    /// Returns the time at which the instance stopped serving clients.
    fn let_lease_expire(&mut self) -> Result<Timestamp, String> {
        self.ask(&Change::Prepay)?;
        self.sim.pass_hours(32 * 24);
        let since = |state: &State, id: &InstanceId| state.audit.status.get(id)?.isolated_since;
        self.until("the instance is isolated", |state, id| Ok(since(state, id).is_some()))?;
        since(&self.sim.state(), &self.id).ok_or_else(|| "the instance is not isolated".to_owned())
    }

    pub fn ask(&self, change: &Change) -> Result<(), String> {
        block_on(self.sim.client().change(&self.id, change)).map(drop).map_err(|error| error.to_string())
    }

    /// Like [`until`](Self::until), with failures and crashes during the first minutes.
    pub fn run_with_faults_until(
        &mut self,
        what: &str,
        check: impl Fn(&State, &InstanceId) -> Result<bool, String>,
    ) -> Result<(), String> {
        let (bad, calm_at) = {
            let mut state = self.sim.state();
            (state.rng.below(4), state.now + state.rng.below(180_000).cast_signed())
        };
        self.sim.set_failure_mode(FailureMode::Random(FailureRates { fail: bad * 4, crash: bad, conflict: bad * 4 }));
        self.until("the storm is over", |state, id| Ok(check(state, id)? || state.now >= calm_at))?;
        self.sim.set_failure_mode(FailureMode::Calm);
        self.until(what, check)
    }

    /// Runs the control plane with its upkeep until `check` returns `true` or a violation.
    pub fn until(
        &mut self,
        what: &str,
        check: impl Fn(&State, &InstanceId) -> Result<bool, String>,
    ) -> Result<(), String> {
        let deadline = self.sim.state().now + TIMEOUT_MS;
        loop {
            if let Some(violation) = self.sim.violations().into_iter().next() {
                return Err(violation);
            }
            let state = self.sim.state();
            if check(&state, &self.id)? {
                return Ok(());
            }
            let now = state.now;
            if now > deadline {
                return Err(format!("timed out waiting until {what}: {:?}", state.unsettled_reason(&self.id)));
            }
            drop(state);
            if now >= self.next_upkeep {
                self.next_upkeep = now + UPKEEP_INTERVAL_MS;
                self.schedule.start_request(|client| async move { client.step_expiry().await });
                self.schedule.start_request(|client| async move { client.step_patching().await });
            }
            self.schedule.step();
        }
    }
}

fn require_live_instance<'a>(state: &'a State, id: &InstanceId) -> Result<&'a Instance, String> {
    let kept = state.audit.instances.get(id).filter(|instance| !instance.spec.requests.is_being_deleted());
    kept.ok_or_else(|| "an instance that is paid for is deleted".to_owned())
}
