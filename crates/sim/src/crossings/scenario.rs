//! The owner's requests in one crossing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use cetcd_api::{Code, Error};
use cetcd_core::{
    Instance, InstanceId, Status, Task,
    desired::instance::Security,
    recorded::backup::Snapshot,
    recorded::migration::Stage,
    security::users::{ROOT, StoredUser},
};
use futures::executor::block_on;

use super::{
    ACCEPTED, Case, Counts, Operation,
    model::{Access, OwnerModel, Write},
    scripted,
};
use crate::{
    Change, Client, CreateParams, FailureMode, FailureRates, PlantedFlaw, Scheduler, Sim,
    fakes::VERSIONS,
    migration::{self, FIRST_SOURCE_ORDINAL},
    sim::State,
};

/// The name of the owner's snapshot.
pub(super) const SNAPSHOT: &str = "before";
const TIMEOUT_MS: i64 = 300_000;
const STORM_MS: i64 = 5000;
/// How long clients write between the owner's snapshot and the first operation.
const WRITING_MS: i64 = 500;
const REQUEST_POLL_MS: i64 = 10;
const RECOVERY_RETRY_MS: i64 = 1000;

pub(super) struct Scenario {
    pub sim: Sim,
    pub id: InstanceId,
    /// The failures that follow the second request.
    pub storm: Option<FailureRates>,
    /// The operations that were accepted.
    pub accepted: Vec<Operation>,
    /// The copies that were requested, with the last write that their source had then.
    pub copies: Vec<(InstanceId, Write)>,
    /// The tasks whose result was checked.
    pub checked_tasks: BTreeSet<String>,
    /// The last restore in place that has finished.
    pub finished_restore: Option<String>,
    /// The last write of the cluster that a restore replaced while a deletion was waiting.
    pub replaced_write: Option<Write>,
    schedule: Scheduler,
}

impl State {
    pub(super) fn owner(&mut self) -> &mut OwnerModel {
        self.host.owner.get_or_insert_default()
    }

    pub(super) fn records(&self, id: &InstanceId) -> Option<(&Instance, &Status)> {
        self.audit.instances.get(id).zip(self.audit.status.get(id))
    }

    /// Whether clients can write through the instance's endpoint.
    pub(super) fn serves_clients(&self, id: &InstanceId) -> bool {
        let is_open = self.host.routes.get(id).is_some_and(|route| !route.backends.is_empty());
        is_open && self.host.serving_cluster(id, self.now).is_some()
    }

    /// The steps so far, with a number from the second of a name on.
    fn step_names(&mut self) -> Vec<String> {
        let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
        let mut names = vec![ACCEPTED.to_owned()];
        for step in &self.owner().steps {
            let count = seen.entry(step).or_default();
            *count += 1;
            names.push(if *count == 1 { step.clone() } else { format!("{step}#{count}") });
        }
        names
    }
}

impl Scenario {
    fn new(sim: Sim, id: InstanceId) -> Self {
        Self {
            schedule: Scheduler::new(&sim).with_backup_controllers(),
            sim,
            id,
            storm: None,
            accepted: Vec::new(),
            copies: Vec::new(),
            checked_tasks: BTreeSet::new(),
            finished_restore: None,
            replaced_write: None,
        }
    }

    /// A world in which `first` can begin.
    pub fn prepare(seed: u64, size: u8, first: Operation, keeps_trace: bool) -> Result<Self, String> {
        let sim = Sim::new(seed, PlantedFlaw::None, keeps_trace);
        sim.state().owner();
        sim.set_failure_mode(scripted());
        let is_migration = first == Operation::FinishMigration;
        let mut scenario = if is_migration { Self::migrating(sim, size)? } else { Self::hosted(sim, size)? };

        scenario.add_user("dismissed");
        scenario.expect_accepted(async |client, id| client.create_snapshot(&id, SNAPSHOT).await)?;
        scenario.until("the snapshot is taken", |state, id| {
            state.audit.snapshots.get(&(id.clone(), SNAPSHOT.to_owned())).is_some_and(Snapshot::is_good)
        })?;

        scenario.sim.state().host.clusters.values_mut().for_each(|cluster| cluster.users.clear());
        scenario.add_user("hired");
        // The simulated source of a migration has no credentials.
        if !is_migration {
            scenario.sim.turn_auth_on(&scenario.id, "set-with-etcdctl");
        }
        {
            let mut state = scenario.sim.state();
            state.owner().access = state.host.clusters.get(&scenario.id).map(Access::of);
        }
        scenario.pass(WRITING_MS)?;

        if first == Operation::Wake {
            scenario.begin(Operation::Hibernate)?;
            scenario.settle()?;
        }
        Ok(scenario)
    }

    fn hosted(sim: Sim, size: u8) -> Result<Self, String> {
        let security = Security { https: true, client_cert_auth: true };
        let wanted = CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;

        let mut scenario = Self::new(sim, id);
        scenario.settle()?;
        Ok(scenario)
    }

    fn migrating(sim: Sim, size: u8) -> Result<Self, String> {
        let id = InstanceId::generate(sim.world().entropy.as_ref());
        migration::accept(&sim, &id, size, size)?;

        let mut scenario = Self::new(sim, id);
        scenario.until("the migration is ready", |state, id| migration::stage(state, id) == Some(Stage::Ready))?;
        Ok(scenario)
    }

    fn add_user(&self, name: &str) {
        if let Some(cluster) = self.sim.state().host.clusters.get_mut(&self.id) {
            cluster.users.insert(name.to_owned(), StoredUser { password: None, roles: vec![ROOT.to_owned()] });
        }
    }

    /// An independent copy of a prepared world, with a control plane that has just started.
    pub fn fork(&self, mode: FailureMode) -> Self {
        let sim = self.sim.fork();
        sim.set_failure_mode(mode);
        Self { checked_tasks: self.checked_tasks.clone(), ..Self::new(sim, self.id.clone()) }
    }

    /// Runs `first` alone, and returns its steps.
    pub fn list_steps(&mut self, first: Operation) -> Result<Vec<String>, String> {
        self.begin(first)?;
        self.settle()?;
        let steps = self.sim.state().step_names();

        self.check_ending()?;
        Ok(steps)
    }

    pub fn cross(&mut self, case: &Case, counts: &mut Counts) -> Result<(), String> {
        let members = self.member_ids();
        self.begin(case.first)?;
        self.until(&format!("the step {} is done", case.step), |state, _| state.step_names().contains(&case.step))?;

        let had_lost_quorum = self.sim.state().owner().has_lost_quorum;
        let is_accepted = self.request(case.second)?.is_ok();
        if !is_accepted && had_lost_quorum == self.sim.state().owner().has_lost_quorum {
            // Nothing has changed, so the first operation ends as it does alone.
            *counts.entry("refused").or_default() += 1;
            return Ok(());
        }

        if let Some(rates) = self.storm {
            self.sim.set_failure_mode(FailureMode::Random(rates));
            self.pass(STORM_MS)?;
            self.sim.set_failure_mode(FailureMode::Calm);
        }
        self.settle()?;
        self.check_members_kept(&members)?;
        *counts.entry(self.check_ending()?).or_default() += 1;
        Ok(())
    }

    /// Deletes the instance while the members of its restore exit at every start.
    pub fn delete_during_stuck_restore(&mut self) -> Result<(), String> {
        self.begin(Operation::Restore)?;
        self.until("the data is replaced", |state, _| state.owner().steps.iter().any(|step| step == "RestoreMembers"))?;
        self.sim.state().host.broken.extend(VERSIONS);
        self.begin(Operation::Delete)?;
        self.settle()?;

        self.sim.state().host.broken.clear();
        self.check_abandoned_restore()
    }

    /// Requests an operation that must be accepted, and starts to count its steps.
    pub fn begin(&mut self, operation: Operation) -> Result<(), String> {
        self.request(operation)?.map_err(|error| format!("{} is refused: {error}", operation.name()))?;
        self.sim.state().owner().steps.clear();
        Ok(())
    }

    /// The outer error is a violation, and the inner one is a refusal.
    fn request(&mut self, operation: Operation) -> Result<Result<(), Error>, String> {
        let outcome = match operation {
            Operation::Restore => self.send_change(Change::Restore(SNAPSHOT.to_owned()))?,
            Operation::RestoreWithoutBackup => {
                self.send(async |client, id| client.restore_without_backup(&id, SNAPSHOT).await)?
            }
            Operation::Copy => {
                let outcome = self.copy()?;
                self.sim.state().owner().forget_auth_after_loss();
                outcome
            }
            Operation::Recover => self.recover()?,
            Operation::Delete => self.send(async |client, id| client.delete(&id).await)?,
            Operation::FinishMigration => self.send_change(Change::FinishMigration)?,
            Operation::Upgrade => self.send_change(Change::Upgrade)?,
            Operation::Hibernate => self.send_change(Change::Hibernate { skip_backup: false })?,
            Operation::Wake => self.send_change(Change::Wake)?,
            Operation::Rotate => self.send_change(Change::Rotate(3600))?,
            Operation::BackUp => {
                let name = format!("manual-{}", self.accepted.len());
                self.send(async move |client, id| client.create_snapshot(&id, &name).await)?
            }
        };
        match &outcome {
            Ok(()) => self.accepted.push(operation),
            Err(error) => self.check_refusal(operation, error)?,
        }
        Ok(outcome)
    }

    /// Restores "latest" into a new instance, as `cetcd delete` suggests.
    pub fn copy(&mut self) -> Result<Result<(), Error>, String> {
        let promised = self.promised_write()?;
        let outcome = self.send(async |client, id| client.copy_latest(&id).await)?;
        Ok(outcome.map(|copy| self.copies.push((copy, promised))))
    }

    /// Destroys the quorum if there is one to spare a survivor. Repeats the request until it is accepted or needless.
    fn recover(&mut self) -> Result<Result<(), Error>, String> {
        let is_lost = self.lose_quorum();
        let deadline = self.sim.state().now + TIMEOUT_MS;
        loop {
            let outcome = self.send_change(Change::Recover)?;
            let state = self.sim.state();
            let is_needless = state.serves_clients(&self.id) || !state.audit.instances.contains_key(&self.id);
            let is_asleep = state.records(&self.id).is_some_and(|(_, status)| status.is_asleep());
            let is_late = state.now > deadline;
            drop(state);

            match outcome {
                Err(error) if is_late => return Err(format!("the recovery is still refused: {error}")),
                Err(error) if is_lost && !is_needless => self.check_refusal(Operation::Recover, &error)?,
                outcome => return Ok(outcome),
            }
            if is_asleep {
                // The members of a hibernated instance are found to be lost when it wakes.
                self.request(Operation::Wake)?.ok();
            }
            self.pass(RECOVERY_RETRY_MS)?;
        }
    }

    /// Destroys the data of all members but the first, if three hosted members have data.
    fn lose_quorum(&mut self) -> bool {
        let mut state = self.sim.state();
        let with_data = state.host.members_of(&self.id).filter_map(|(ordinal, member)| Some((ordinal, member.data?)));
        let members: Vec<_> = with_data.collect();
        let is_whole = state.host.clusters.get(&self.id).is_some_and(|cluster| cluster.voters() == 3);
        let [(_, survivor), (second, _), (third, _)] = members[..] else { return false };
        if !is_whole || state.host.has_source(&self.id) {
            return false;
        }

        let owner = state.owner();
        owner.has_lost_quorum = true;
        if let Some(promised) = owner.promised.get_mut(&self.id).filter(|write| write.cluster == survivor.cluster) {
            promised.number = promised.number.min(survivor.index);
        }
        drop(state);
        self.sim.lose_data(&self.id, second);
        self.sim.lose_data(&self.id, third);
        true
    }

    fn send_change(&mut self, change: Change) -> Result<Result<(), Error>, String> {
        self.send(async move |client, id| client.change(&id, &change).await.map(drop))
    }

    fn expect_accepted<F>(&mut self, request: impl FnOnce(Client, InstanceId) -> F) -> Result<(), String>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        self.send(request)?.map_err(|error| error.to_string())
    }

    /// Sends a request while the control plane runs, and checks that a refusal has changed nothing.
    fn send<T, F>(&mut self, request: impl FnOnce(Client, InstanceId) -> F) -> Result<Result<T, Error>, String>
    where
        T: Clone + Send + Sync + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let before = self.requested_state();
        let response = Arc::new(OnceLock::new());
        let slot = Arc::clone(&response);
        let id = self.id.clone();
        self.schedule.start_request(|client| {
            let pending = request(client, id);
            async move { drop(slot.set(pending.await)) }
        });
        self.schedule.poll_newest_request();
        self.until("the request is answered", |_, _| response.get().is_some())?;

        let outcome = response.get().cloned().ok_or("the request has no response")?;
        match &outcome {
            Err(error) if error.code() == Code::InternalErrorUnexpectedInternal => Err(error.to_string()),
            Err(error) if !self.requested_state().is_subset(&before) => Err(format!("this changed something: {error}")),
            _ => Ok(outcome),
        }
    }

    /// Runs until every task has ended, and every instance is in its desired state or has no data to run with.
    pub fn settle(&mut self) -> Result<(), String> {
        self.until("every task has ended", |state, _| {
            let is_settled = |id| {
                state.records(id).is_some_and(|(instance, status)| {
                    status.observed_generation == instance.generation || status.current_halt(instance).is_some()
                })
            };
            !state.audit.tasks.values().any(Task::is_open) && state.audit.instances.keys().all(is_settled)
        })
    }

    fn pass(&mut self, millis: i64) -> Result<(), String> {
        let end = self.sim.state().now + millis;
        self.until("time has passed", |state, _| state.now >= end)
    }

    pub fn until(&mut self, what: &str, is_done: impl Fn(&mut State, &InstanceId) -> bool) -> Result<(), String> {
        let deadline = self.sim.state().now + TIMEOUT_MS;
        while !is_done(&mut self.sim.state(), &self.id) {
            self.schedule.step();
            if self.schedule.open_calls() > 0 {
                // The schedule does not advance time while it can poll a request, even one that sleeps.
                self.sim.state().advance(REQUEST_POLL_MS);
            }
            self.stop_former_source();
            self.check_step()?;

            let state = self.sim.state();
            if state.now > deadline {
                let activity = state.audit.status.values().filter_map(|status| status.activity.as_ref());
                return Err(format!("timed out waiting until {what}: {:?}", activity.collect::<Vec<_>>()));
            }
        }
        Ok(())
    }

    /// The owner removes the members of a source once the migration has taken all of them out of the cluster.
    fn stop_former_source(&self) {
        let host = &mut self.sim.state().host;
        if !host.has_source(&self.id) {
            host.members.retain(|(_, ordinal), _| *ordinal < FIRST_SOURCE_ORDINAL);
        }
    }
}
