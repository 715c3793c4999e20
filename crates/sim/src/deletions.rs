//! Scenarios in which someone deletes Kubernetes objects of every kind at random moments, also during changes.
//!
//! The properties:
//!
//! - No acknowledged write is lost.
//! - cetcd never destroys the volume of a member.
//! - Garbage collection never stops a member.
//! - The instance becomes healthy again without help.
//!
//! The user deletes pods only if that leaves a majority of the voters with their volumes. If all Services get new
//! addresses after a voter has lost its data, the instance may wait for a person instead, because cetcd cannot compare
//! all voters.
//!
//! A deleted pod keeps running for a while. cetcd must not start its member, nor stop another one meanwhile.
//!
//! Each seed also deletes a whole instance: see [`instances`].

pub mod drains;
pub mod instances;

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use async_trait::async_trait;
use cetcd_controller::World;
use cetcd_core::{
    InstanceId,
    base::quorum::quorum,
    desired::{instance::Security, operation::OperationKind},
    effects::member::{MemberSpec, Start},
    observed::{Drift, objects::ObservedObjects},
};
use cetcd_runtime::{Error, ManagedObjects, ObjectInputs};
pub use cetcd_runtime_kubernetes::model::Bug;
use cetcd_runtime_kubernetes::model::{ClaimContent, Model};
use futures::executor::block_on;
use jiff::SignedDuration;

use crate::{
    Change, CreateParams, PlantedFlaw, Scheduler, Sim,
    fakes::{VERSIONS, injected_io_error},
    nodes::SimObjects,
    sim::State,
};

/// How many events happen in a scenario.
const EVENTS_PER_SCENARIO: usize = 12;
/// How long an instance may take to become healthy, in milliseconds.
const HEALTHY_TIMEOUT_MS: i64 = 600_000;

/// How often each event happened, by name.
pub type Counts = BTreeMap<String, u64>;

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, bug: Option<Bug>, counts: &mut Counts) -> Result<(), String> {
    let size = [1, 3][usize::from(seed % 2 == 1)];
    let outcome = Scenario::begin(seed, size, bug).and_then(|mut scenario| {
        for _ in 0..EVENTS_PER_SCENARIO {
            *counts.entry(scenario.inject_random_event()).or_default() += 1;
            scenario.run_for_random_time()?;
        }
        scenario.run_until_healthy()?;
        let state = scenario.sim.state();
        let backups = state.audit.snapshots.values().filter(|snapshot| snapshot.name.starts_with("emergency-"));
        *counts.entry("emergency backup".to_owned()).or_default() += backups.count() as u64;
        Ok(())
    });
    let outcome = outcome.and_then(|()| instances::run(seed, PlantedFlaw::None, counts));
    outcome.map_err(|violation| format!("deletions seed {seed}: {violation}"))
}

/// Who changes objects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Actor {
    Cetcd,
    /// A user who deletes a pod or a claim.
    User,
    /// The kubelet, when it has stopped a deleted pod.
    Kubelet,
    /// The garbage collector, after a user deleted anything else.
    Collector,
}

impl State {
    /// A forced start drops the entries beyond the commit index on disk. These scenarios assume the worst: that index lacks
    /// the last acknowledged write.
    pub(crate) fn drop_log_tail(&mut self, spec: &MemberSpec) {
        let Some(model) = &self.host.kubernetes else { return };
        if spec.start == Start::ForcedWithWholeLog && !model.has_bug(Bug::DropsLogTail) {
            return;
        }
        let acknowledged = self.host.clusters.get(&spec.instance).map_or(0, |cluster| cluster.acknowledged);
        let member = self.host.members.get_mut(&(spec.instance.clone(), spec.ordinal));
        if let Some(data) = member.and_then(|member| member.data.as_mut()) {
            data.index = data.index.min(acknowledged.saturating_sub(1));
        }
    }

    /// Whether a member's pod was deleted and is still running.
    pub(crate) fn is_terminating(&self, ordinal: u32) -> bool {
        self.host.kubernetes.as_ref().is_some_and(|model| model.terminating_since(ordinal).is_some())
    }

    /// Removes the pods that have been terminating for `grace`.
    fn finish_terminations(&mut self, id: &InstanceId, grace: SignedDuration) {
        let now = self.clock();
        let due = self.host.kubernetes.iter().flat_map(Model::terminating_members);
        let due: Vec<_> = due.filter(|(_, since)| now.duration_since(*since) >= grace).collect();
        for (ordinal, _) in due {
            self.change_objects(id, Actor::Kubelet, |model| model.finish_termination(ordinal));
        }
    }

    /// Changes the objects, and applies the effects to processes and data.
    fn change_objects<T: Default>(&mut self, id: &InstanceId, actor: Actor, change: impl FnOnce(&mut Model) -> T) -> T {
        let Some(before) = self.host.kubernetes.clone() else { return T::default() };
        let mut after = before.clone();
        let result = change(&mut after);
        for ordinal in self.host.members_of(id).map(|(ordinal, _)| ordinal).collect::<Vec<_>>() {
            let (key, now) = ((id.clone(), ordinal), self.now);
            if before.scheduled_pod_uid(ordinal) != after.scheduled_pod_uid(ordinal) {
                if actor == Actor::Collector {
                    self.host.violations.push(format!("garbage collection ends member {ordinal}"));
                }
                self.host.stop_process(id, ordinal, now);
            }
            if before.claim_uid(ordinal) != after.claim_uid(ordinal) {
                if actor == Actor::Cetcd && self.host.members[&key].has_data() && self.is_listed(id, ordinal) {
                    self.host.violations.push(format!("cetcd destroys the volume of member {ordinal}"));
                }
                self.host.members.remove(&key);
            }
            if after.scheduled_pod_uid(ordinal).is_none() && self.host.members.contains_key(&key) {
                let since = self.clock();
                self.unreachable.entry(key).or_insert(since);
            } else {
                self.unreachable.remove(&key);
            }
        }
        self.host.kubernetes = Some(after);
        self.route_services(id);
        self.host.invalidate_observation(id);
        result
    }

    /// A member is reached at the address of its Service, whatever it was started with.
    fn route_services(&mut self, id: &InstanceId) {
        let Some(kubernetes) = self.host.kubernetes.take() else { return };
        for (ordinal, member) in self.host.members_of_mut(id) {
            let nowhere = IpAddr::from(Ipv4Addr::from(ordinal));
            let ip = kubernetes.address(Some(ordinal)).unwrap_or(nowhere);
            if let Some(launch) = &mut member.launch {
                launch.client.set_ip(ip);
                launch.peer.set_ip(ip);
            }
        }
        self.host.kubernetes = Some(kubernetes);
    }

    /// Counts the voters that have their data, leaving out the member `except`.
    fn voters_with_data(&self, id: &InstanceId, except: Option<u32>) -> usize {
        let Some(cluster) = self.host.clusters.get(id) else { return 0 };
        let members = self.host.members_of(id).filter(|(ordinal, _)| Some(*ordinal) != except);
        members.filter_map(|(_, member)| member.data).filter(|data| cluster.has_voter(data.id)).count()
    }

    /// Whether the data of some voter is gone.
    fn lacks_a_voter(&self, id: &InstanceId) -> bool {
        self.host.clusters.get(id).is_some_and(|cluster| self.voters_with_data(id, None) < cluster.voters())
    }

    /// Whether a majority of the voters keeps its data if this member loses its own, now and after the next removal.
    fn can_lose_member_data(&self, id: &InstanceId, ordinal: u32) -> bool {
        let Some(cluster) = self.host.clusters.get(id) else { return false };
        let holders = self.voters_with_data(id, Some(ordinal));
        let size = self.audit.instances.get(id).map_or(0, |instance| instance.spec.cluster.size);
        let is_recovering = self.audit.status.get(id).is_none_or(|status| status.quorum.describe().is_some());
        size > 1
            && holders >= quorum(cluster.voters())
            && holders + 1 >= cluster.voters()
            && !is_recovering
            && !self.host.has_wrong_peer_url(id)
    }
}

/// The objects as the controller sees them.
struct ModelObjects(Sim, InstanceId);

#[async_trait]
impl ManagedObjects for ModelObjects {
    fn drift(&self, layout: ObjectInputs<'_>) -> Option<Drift> {
        let state = self.0.state();
        let changes = state.host.kubernetes.as_ref()?.pending_changes(layout, state.clock());
        (!changes.is_empty()).then(|| Drift {
            objects: changes.join(", "),
            is_due: true,
            pods: cetcd_core::observed::PodDrift::default(),
        })
    }

    fn observe(&self, layout: ObjectInputs<'_>) -> ObservedObjects {
        self.0.state().host.kubernetes.as_ref().map_or_default(|model| model.observe(layout))
    }

    fn draining_members(&self) -> Vec<u32> {
        self.0.state().host.kubernetes.as_ref().map_or_default(Model::members_on_cordoned_nodes)
    }

    async fn apply(&self, layout: ObjectInputs<'_>) -> Result<(), Error> {
        let apply = |state: &mut State| {
            let now = state.clock();
            state.change_objects(&self.1, Actor::Cetcd, |model| model.apply(layout, now));
            Ok(())
        };
        self.0.run_effect("apply objects".to_owned(), apply, |_| injected_io_error("apply objects".to_owned())).await
    }

    async fn quarantine_volume(&self, ordinal: u32, label: &str) -> Result<(), Error> {
        SimObjects(self.0.clone(), self.1.clone()).quarantine_volume(ordinal, label).await?;
        self.0
            .state()
            .change_objects(&self.1, Actor::Cetcd, |model| model.label_claim(ordinal, ClaimContent::Quarantined));
        Ok(())
    }
}

struct Scenario {
    sim: Sim,
    schedule: Scheduler,
    id: InstanceId,
    /// The last write that was acknowledged.
    acknowledged: u64,
    /// How long a deleted pod keeps running.
    grace: SignedDuration,
}

impl Scenario {
    fn begin(seed: u64, size: u8, bug: Option<Bug>) -> Result<Self, String> {
        let sim = Sim::new(seed, PlantedFlaw::None, false);
        let security = Security::default();
        let wanted = CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;
        sim.state().host.kubernetes = Some(Model::new(id.clone(), &VERSIONS, bug));
        let world = World { objects: Some(Arc::new(ModelObjects(sim.clone(), id.clone()))), ..sim.world() };
        let schedule = Scheduler::with_world(&sim, world).with_backup_controllers();
        let grace = SignedDuration::from_secs([0, 4, 20][usize::try_from(seed % 3).unwrap_or_default()]);
        let mut scenario = Self { sim, schedule, id, acknowledged: 0, grace };
        scenario.run_until_healthy()?;
        Ok(scenario)
    }

    /// Causes one random event, and returns its name.
    fn inject_random_event(&mut self) -> String {
        let (id, mut state) = (&self.id, self.sim.state());
        let members: Vec<u32> = state.host.members_of(id).map(|(ordinal, _)| ordinal).collect();
        let (ordinal, foreground) = (state.rng.pick(&members).unwrap_or_default(), state.rng.chance(500));
        let keeps = |state: &State, ordinal| state.host.kubernetes.as_ref().is_some_and(|k| k.has_live_claim(ordinal));
        let has_pod = |state: &State, ordinal| {
            state.host.kubernetes.as_ref().is_some_and(|k| k.scheduled_pod_uid(ordinal).is_some())
                && !state.is_terminating(ordinal)
        };
        let name = match state.rng.below(13) {
            0..=3 => {
                let choice = usize::try_from(state.rng.below(1000)).unwrap_or_default();
                return state
                    .change_objects(id, Actor::Collector, |model| model.delete_auxiliary_object(choice, foreground));
            }
            4 if has_pod(&state, ordinal) || state.can_lose_member_data(id, ordinal) => {
                state.change_objects(id, Actor::User, |model| model.delete_claim(ordinal, foreground));
                "claim"
            }
            5 if members.iter().all(|ordinal| has_pod(&state, *ordinal)) => {
                for ordinal in members {
                    state.change_objects(id, Actor::User, |model| model.delete_claim(ordinal, foreground));
                }
                "all claims"
            }
            6 if keeps(&state, ordinal) || state.can_lose_member_data(id, ordinal) => {
                let now = state.clock();
                state.change_objects(id, Actor::User, |model| model.delete_pod(ordinal, now));
                "pod"
            }
            7 => {
                let (odds, mut rng) = (state.rng.pick(&[0, 500, 1000]).unwrap_or_default(), state.rng.clone());
                state.change_objects(id, Actor::Collector, |model| model.recreate_services(|| rng.chance(odds)));
                "all Services"
            }
            8 => {
                drop(state);
                self.schedule.crash();
                "crash"
            }
            9 => {
                let now = state.now;
                state.host.stop_process(id, ordinal, now);
                state.host.invalidate_observation(id);
                "etcd exits"
            }
            _ => {
                let size = state.audit.instances.get(id).map_or(1, |instance| instance.spec.cluster.size);
                let memory = u32::try_from(state.rng.between(2, 16)).unwrap_or(2);
                let restart = Change::Operate(OperationKind::RestartMembers, None);
                let changes = [restart, Change::Upgrade, Change::Configure(memory, size), Change::Configure(memory, 3)];
                let change = state.rng.pick(&changes).unwrap_or(Change::Upgrade);
                drop(state);
                if block_on(self.sim.client().change(id, &change)).is_ok() { "change" } else { "refused change" }
            }
        };
        name.to_owned()
    }

    /// Lets a few steps of the controller pass, or several seconds.
    fn run_for_random_time(&mut self) -> Result<(), String> {
        let end = {
            let mut state = self.sim.state();
            let longest = state.rng.pick(&[30, 1000, 10_000]).unwrap_or_default();
            state.now + state.rng.below(longest).cast_signed()
        };
        while self.sim.state().now < end {
            self.step()?;
        }
        Ok(())
    }

    /// Waits until the instance is healthy, its members have claims that are not being deleted, and its addresses match
    /// its Services.
    fn run_until_healthy(&mut self) -> Result<(), String> {
        let deadline = self.sim.state().now + HEALTHY_TIMEOUT_MS;
        self.schedule.require_fresh_observation();
        loop {
            self.step()?;
            let is_late = self.sim.state().now >= deadline;
            if !is_late && !self.schedule.has_converged() {
                continue;
            }
            match self.unhealthy_reason() {
                None => return Ok(()),
                Some(how) if is_late => return Err(format!("the instance {how}")),
                Some(_) => {}
            }
        }
    }

    fn unhealthy_reason(&self) -> Option<String> {
        let state = self.sim.state();
        let (status, model) = state.audit.status.get(&self.id).zip(state.host.kubernetes.as_ref())?;
        let is_in_place = model.address(None) == status.endpoint.map(|endpoint| endpoint.ip())
            && status.members.iter().all(|record| {
                model.has_live_claim(record.ordinal)
                    && !state.is_terminating(record.ordinal)
                    && model.address(Some(record.ordinal)) == Some(record.client.ip())
            });
        let is_excused =
            status.objects.readdressed && state.lacks_a_voter(&self.id) && state.needs_manual_decision(&self.id);
        let differs = || (!is_in_place && !is_excused).then(|| "differs from its objects".to_owned());
        let how = state.unsettled_reason(&self.id).or_else(differs)?;
        Some(format!("{how}; it is at {:?}", status.activity))
    }

    fn step(&mut self) -> Result<(), String> {
        self.schedule.step();
        let mut state = self.sim.state();
        state.finish_terminations(&self.id, self.grace);
        state.route_services(&self.id);
        let acknowledged = state.host.clusters.get(&self.id).map_or(0, |cluster| cluster.acknowledged);
        if acknowledged < std::mem::replace(&mut self.acknowledged, acknowledged) {
            return Err("an acknowledged write is lost".to_owned());
        }
        drop(state);
        self.sim.violations().into_iter().next().map_or(Ok(()), Err)
    }
}
