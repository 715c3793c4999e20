//! The simulated world: all its state behind one lock, and the handles that the controller is given.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cetcd_controller::{BackupMetrics, BackupSlots, CertificateCache, RefreshLimiter, TaskMetrics, World};
use cetcd_core::{InstanceId, desired::network::Networks};
use cetcd_rules::cluster::policies::Policies;
use cetcd_store::{
    Entry, ManualClock,
    memory::MemoryStore,
    seal::{MasterKey, Sealer},
};
use jiff::{SignedDuration, Timestamp};

use crate::{
    FailureMode, FaultCounts, MemberEdit, Rng,
    audit::Audit,
    fakes,
    gate::{EffectOutcome, FailureGate},
    host::Host,
    lies::FalseReports,
    tasks::Spawner,
    trace::Trace,
};

/// The master key of every simulated world.
pub(crate) fn sealer() -> Sealer {
    Sealer::new(&MasterKey::from_bytes([7; 32]))
}

/// A simulated world. Clones share it.
#[derive(Clone)]
pub struct Sim(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    store: MemoryStore,
}

/// A planted flaw in the world, to show that the checks catch it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PlantedFlaw {
    /// No flaw: the world behaves as the traits promise.
    #[default]
    None,
    /// The runtime starts every member as `new`.
    AlwaysNew,
    /// The store applies transactions regardless of their conditions.
    BlindTransactions,
    /// The runtime reports that it stopped a member, but leaves it running.
    IgnoresStop,
    /// The store ignores deletions by prefix, so an instance's secrets outlive it.
    KeepsSecrets,
    /// The installer never succeeds.
    NoVersions,
    /// The runtime does not see that a member lost its data.
    HidesLoss,
    /// The runtime reports unreadable data as absent.
    DoubtIsLoss,
    /// The controller treats data as lost after a single observation without it.
    OneObservationIsEnough,
    /// Snapshots are never looked for, and a restore test that finds no objects fails.
    AbsenceIsDamage,
    /// Snapshots are assumed to be where their records say.
    TrustsSnapshotRecords,
    /// The runtime removes the data that it is to quarantine.
    QuarantineLosesData,
    /// A reconciler waits for its jobs, as if they were ordinary actions.
    AwaitsJobs,
    /// The runtime reports a busy process as frozen.
    BusyLooksFrozen,
    /// A member that lacks a write reports the same revision as the others.
    HidesDivergence,
    /// The store drops the record that a cluster served during a restore, so a quorum loss waives the safety backup.
    ForgetsThatClusterServed,
    /// A slow read of the archive reports no progress.
    HidesArchiveProgress,
}

/// The mutable state of the world.
#[derive(Clone)]
pub(crate) struct State {
    pub rng: Rng,
    /// Bytes that the entropy source returns before it generates random ones again.
    pub scripted: VecDeque<u8>,
    /// Milliseconds since the start.
    pub now: i64,
    pub host: Host,
    pub audit: Audit,
    pub gate: FailureGate,
    pub trace: Trace,
    pub flaw: PlantedFlaw,
    /// How many changes were accepted.
    pub changed: u64,
    /// How many restores were accepted.
    pub restored: u64,
    /// The faults that were injected so far.
    pub faults: FaultCounts,
    /// The wrong observations of data that are in effect.
    pub lies: FalseReports,
    /// Members whose agents cannot be reached, and since when.
    pub unreachable: BTreeMap<(InstanceId, u32), Timestamp>,
    /// An earlier copy of the store.
    pub copy: Vec<Entry>,
    /// The instances whose members differ from the store's records, because the store is an older copy.
    pub outdated: BTreeSet<InstanceId>,
    /// The manual edits that wait for a learner.
    pub edits_to_come: Vec<MemberEdit>,
    /// How many certificates were issued.
    pub issued: u64,
    /// The passwords that the control plane knows in memory.
    pub known_passwords: BTreeMap<InstanceId, Vec<String>>,
    /// Whether the service recovers from a quorum loss automatically.
    pub automatic_recovery: bool,
    /// Whether observations include evidence of liveness.
    pub reports_liveness: bool,
    /// The credentials that each instance's owner was given, oldest first.
    pub held: BTreeMap<InstanceId, Vec<Arc<fakes::OwnerCredentials>>>,
}

impl Sim {
    /// Creates a world in which every effect succeeds until `set_failure_mode` is called.
    pub fn new(seed: u64, flaw: PlantedFlaw, keep_trace: bool) -> Self {
        let state = State {
            rng: Rng::new(seed),
            scripted: VecDeque::new(),
            now: 0,
            host: Host::default(),
            audit: Audit::default(),
            gate: FailureGate::new(),
            trace: Trace::new(keep_trace),
            flaw,
            changed: 0,
            restored: 0,
            faults: FaultCounts::default(),
            lies: FalseReports::default(),
            unreachable: BTreeMap::new(),
            copy: Vec::new(),
            outdated: BTreeSet::new(),
            edits_to_come: Vec::new(),
            issued: 0,
            known_passwords: BTreeMap::new(),
            automatic_recovery: false,
            reports_liveness: false,
            held: BTreeMap::new(),
        };
        // A view that falls behind reads everything again, so no history is kept. Leases end only when they are revoked.
        let store = MemoryStore::with_history(Arc::new(ManualClock::new(Timestamp::UNIX_EPOCH)), 1);
        Self(Arc::new(Shared { state: Mutex::new(state), store }))
    }

    /// Returns an independent copy of this world.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self(Arc::new(Shared { state: Mutex::new(self.state().clone()), store: self.0.store.fork() }))
    }

    /// Returns the simulated dependencies of a controller.
    pub fn world(&self) -> World {
        let (automatic_recovery, flaw) = {
            let state = self.state();
            (state.automatic_recovery, state.flaw)
        };
        World {
            store: Arc::new(fakes::SimStore(self.clone())),
            sealer: sealer(),
            members: Arc::new(fakes::SimMembers(self.clone())),
            endpoints: Arc::new(fakes::SimEndpoints(self.clone())),
            software: Arc::new(fakes::SimMembers(self.clone())),
            orchestrator: None,
            objects: None,
            archive: Some(Arc::new(crate::slow_archive::SimArchive(self.clone()))),
            vitals: None,
            leadership: Arc::new(cetcd_core::base::epoch::SoleLeader::default()),
            reader: Arc::new(fakes::SimEtcd(self.clone())),
            admin: Arc::new(fakes::SimEtcd(self.clone())),
            external: Arc::new(cetcd_controller::ExternalSupport {
                gate: Arc::new(cetcd_fakes::ClosedGate),
                installer: Arc::new(cetcd_fakes::FakeVersions::all_installed(&[])),
                images: Vec::new(),
            }),
            issuer: Arc::new(fakes::SimIssuer(self.clone())),
            certificates: CertificateCache::default(),
            clock: Arc::new(fakes::SimClock(self.clone())),
            entropy: Arc::new(fakes::SimEntropy(self.clone())),
            backups: Arc::new(fakes::SimBackups(self.clone())),
            spawner: Arc::new(Spawner::default()),
            slots: Arc::new(BackupSlots::default()),
            refreshes: RefreshLimiter::new(1),
            backup_metrics: BackupMetrics::default(),
            task_metrics: TaskMetrics::default(),
            networks: Arc::new(Networks::default()),
            policies: Policies {
                automatic_recovery,
                isolate_expired: true,
                window: Some(cetcd_core::base::window::Window::default()),
                // Short enough to expire during a storm.
                quarantine_retention: SignedDuration::from_secs(30),
                ..Policies::default()
            },
            confirms_loss: flaw != PlantedFlaw::OneObservationIsEnough,
        }
    }

    /// Turns on automatic recovery from a quorum loss, from the next start of the control plane.
    pub fn enable_automatic_recovery(&self) {
        self.state().automatic_recovery = true;
    }

    /// Sets how the gate treats effects from now on.
    pub fn set_failure_mode(&self, weather: FailureMode) {
        let mut state = self.state();
        state.gate.weather = weather;
        state.gate.passed = 0;
        state.gate.names.clear();
    }

    /// Simulates another process that holds the store's lock. Reads then succeed, and writes fail.
    pub fn lock_store(&self, is_locked: bool) {
        self.state().gate.store_locked_until = if is_locked { i64::MAX } else { 0 };
    }

    /// The names of the effects since the script began, in order.
    pub fn effect_names(&self) -> Vec<String> {
        self.state().gate.names.clone()
    }

    /// The violations so far.
    pub fn violations(&self) -> Vec<String> {
        let state = self.state();
        state.host.violations.iter().chain(&state.audit.violations).cloned().collect()
    }

    /// The hash of the trace so far, and its number of events.
    pub fn trace_hash(&self) -> (u64, u64) {
        let state = self.state();
        (state.trace.hash(), state.trace.event_count())
    }

    /// The lines of the trace, if they are kept.
    pub fn trace_lines(&self) -> Vec<String> {
        self.state().trace.lines().to_vec()
    }

    /// Sets whether the following effects are those of a deposed leader.
    pub fn set_deposed(&self, is_deposed: bool) {
        self.state().gate.is_deposed = is_deposed;
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn store(&self) -> &MemoryStore {
        &self.0.store
    }
}

impl State {
    pub fn draw_effect_outcome(&mut self, what: &str) -> EffectOutcome {
        let names = |(id, ordinal): &(InstanceId, u32)| what.split(' ').any(|word| word == id.member_name(*ordinal));
        if self.unreachable.keys().any(names) {
            return EffectOutcome::FailBefore;
        }
        if self.gate.is_deposed && !crate::replicas::is_read_effect(what) {
            self.host.violations.push(format!("a leader whose epoch has passed does this: {what}"));
        }
        self.gate.draw_outcome(what, &mut self.rng)
    }

    /// Draws how often an effect yields to other tasks. In a script it never does, so that effects have fixed numbers.
    pub fn draw_yield_count(&mut self) -> u64 {
        if matches!(self.gate.weather, FailureMode::Script(_)) { 0 } else { self.rng.below(3) }
    }

    /// Advances time by the duration of one effect.
    pub fn advance_by_one_effect(&mut self) {
        let millis = self.rng.below(4);
        self.advance(millis.cast_signed());
    }

    /// The time by the machine's clock.
    pub fn clock(&self) -> Timestamp {
        fakes::timestamp_at(self.now + self.host.set_by)
    }

    pub fn advance(&mut self, millis: i64) {
        self.now += millis;
        self.host.apply_due_events(self.now);
    }

    pub fn add_trace(&mut self, what: std::fmt::Arguments<'_>) {
        self.trace.add(self.now, what);
    }

    pub fn has_recorded_cluster_id(&self, id: &InstanceId) -> bool {
        self.audit.status.get(id).is_some_and(|status| status.cluster_id.is_some())
    }

    pub fn is_restoring(&self, id: &InstanceId) -> bool {
        let (instance, status) = (self.audit.instances.get(id), self.audit.status.get(id));
        let (Some(instance), Some(status)) = (instance, status) else {
            return instance.is_some_and(|instance| instance.spec.requests.restore.is_some());
        };
        status.pending_restore(instance).is_some()
    }

    /// Whether a restore has passed its point of no return.
    pub fn is_restore_committed(&self, id: &InstanceId) -> bool {
        let begun = self.audit.status.get(id).and_then(|status| status.restore.in_progress());
        self.is_restoring(id) && begun.is_some_and(|begun| begun.committed)
    }

    /// Whether the instance has a learner that is listed as a voter, and an older store that does not know this.
    pub fn has_unrecorded_learner(&self, id: &InstanceId) -> bool {
        let cluster = self.host.clusters.get(id).filter(|_| self.outdated.contains(id));
        cluster.is_some_and(|cluster| cluster.peers.iter().any(|peer| peer.flag_cleared))
    }

    pub fn is_deleting(&self, id: &InstanceId) -> bool {
        self.audit.instances.get(id).is_some_and(|instance| instance.spec.requests.deleting)
    }

    pub fn is_closed_for_deletion(&self, id: &InstanceId) -> bool {
        self.host.being_deleted.contains(id) && !self.host.routes.contains_key(id)
    }

    pub fn is_dormant(&self, id: &InstanceId) -> bool {
        self.audit.status.get(id).is_some_and(cetcd_core::Status::is_dormant)
    }
}
