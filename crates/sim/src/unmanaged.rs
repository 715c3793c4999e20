//! Scenarios with clusters that cetcd must leave alone: attached ones, which are wiped or rolled back at any step, and
//! released ones. The control plane crashes and its calls fail meanwhile.
//!
//! The check of an attach needs real connections, so the instance's records are written directly.

use std::collections::BTreeSet;

use cetcd_core::{
    Instance, InstanceId,
    desired::{
        external::Attachment,
        instance::{Hosting, Spec},
    },
    recorded::{
        backup::Snapshot,
        fingerprint::{Reading, Write},
    },
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    Txn,
    external::{self, ExternalSecrets},
    records,
};
use futures::executor::block_on;

use crate::{
    PlantedFlaw, Scheduler, Sim,
    fakes::{REGION, VERSIONS},
    host::Host,
    migration::{crash_at_random_time, source_member_address, start_source},
    sim::State,
    upkeep::Scenario,
};

/// How often each case was reached.
#[derive(Debug, Default)]
pub struct Counts {
    /// Attached clusters that came back with a lower revision.
    pub fell: u64,
    /// Attached clusters that came back with other data and a higher revision.
    pub caught_up: u64,
    /// Instances that were released.
    pub released: u64,
}

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let outcome = match seed % 3 {
        0 => run_history_loss(seed, false).map(|()| counts.fell += 1),
        1 => run_history_loss(seed, true).map(|()| counts.caught_up += 1),
        _ => run_release(seed).map(|()| counts.released += 1),
    };
    outcome.map_err(|violation| format!("unmanaged seed {seed}: {violation}"))
}

impl Host {
    /// The writes at `revisions` and at the current revision. Those after a rewind have another value.
    pub fn history_reading(&self, id: &InstanceId, revisions: &[i64]) -> Reading {
        let revision = self.clusters[id].acknowledged.cast_signed();
        let write = |at: i64| Write::new(b"key", &[self.rewound_to.is_some_and(|kept| at > kept).into()], at, 1);
        let writes =
            revisions.iter().copied().filter(|at| *at >= self.compacted_to).chain([revision]).map(write).collect();
        Reading { revision, writes, ..Reading::default() }
    }
}

/// Creates a world from `seed`, in which a running cluster has just been attached.
pub fn sim_with_attached_cluster(seed: u64) -> Result<(Sim, Scheduler, InstanceId), String> {
    attach(seed).map(|Scenario { sim, schedule, id, .. }| (sim, schedule, id))
}

fn attach(seed: u64) -> Result<Scenario, String> {
    attach_one_of(seed, &[1, 3])
}

/// Attaches a running cluster that has one of these sizes.
pub(crate) fn attach_one_of(seed: u64, sizes: &[u8]) -> Result<Scenario, String> {
    let sim = Sim::new(seed, PlantedFlaw::None, false);
    let world = sim.world();
    let id = InstanceId::generate(world.entropy.as_ref());
    let size = sim.state().rng.pick(sizes).unwrap_or(1);
    let ca = world.issuer.create_ca("source", world.clock.now()).map_err(|error| error.to_string())?;
    start_source(&sim, &id, size, &ca)?;
    let attachment = Attachment {
        endpoints: (0..size).map(|number| format!("http://{}", source_member_address(number, 2379))).collect(),
        cluster_id: sim.state().host.clusters[&id].id,
        auth_enabled: false,
        user: None,
        client_certificate: None,
        ca: None,
        restore_tests: None,
    };
    let mut spec = Spec { hosting: Hosting::External(Box::new(attachment)), ..Spec::new(VERSIONS[1].clone()) };
    (spec.cluster.backup.interval_seconds, spec.cluster.backup.max_count) = (60, 1);
    let (account, region, created_at) = (ROOT_ACCOUNT.to_owned(), REGION.to_owned(), world.clock.now());
    let instance = Instance { id: id.clone(), account, region, created_at, generation: 1, spec };
    let secrets = external::put(&world.sealer, &id, &ExternalSecrets::default());
    let txn = Txn::new().then(records::put_instance(&instance)).then(secrets);
    block_on(world.store.txn(txn)).map_err(|error| error.to_string())?;
    let mut scenario = Scenario::for_instance(sim, id);
    scenario.schedule = Scheduler::new(&scenario.sim).with_backup_controllers();
    Ok(scenario)
}

/// Returns a check that the current members keep running with their data, in the same cluster.
pub(crate) fn untouched_cluster_check(
    scenario: &Scenario,
) -> impl Fn(&State, &InstanceId) -> Result<(), String> + use<> {
    let describe = |state: &State, id: &InstanceId| {
        let members: Vec<_> =
            state.host.members_of(id).map(|(_, member)| (member.is_running(), member.has_data())).collect();
        let listed: Vec<u64> = state.host.clusters[id].peers.iter().map(|peer| peer.id).collect();
        (members, listed, state.host.routes.contains_key(id))
    };
    let before = describe(&scenario.sim.state(), &scenario.id);
    move |state, id| if describe(state, id) == before { Ok(()) } else { Err("the cluster was changed".to_owned()) }
}

/// The highest revision in a good snapshot among `objects`.
fn newest_snapshot_revision(state: &State, objects: &BTreeSet<String>) -> i64 {
    let good = state.audit.snapshots.values().filter(|one| one.is_good() && objects.contains(&one.object));
    good.filter_map(|one| Some(one.contents.as_ref()?.revision)).max().unwrap_or(0)
}

fn run_history_loss(seed: u64, catches_up: bool) -> Result<(), String> {
    let mut scenario = attach(seed)?;
    let (id, is_untouched) = (scenario.id.clone(), untouched_cluster_check(&scenario));
    scenario.run_with_faults_until("retention deletes a snapshot", |state, _| {
        Ok(state.audit.snapshots.values().any(|snapshot| snapshot.deleting && snapshot.contents.is_some()))
    })?;
    crash_at_random_time(&mut scenario, 60_000, &is_untouched)?;

    let mut state = scenario.sim.state();
    if state.audit.status[&id].has_lost_history() {
        return Err("a loss is reported before there was one".to_owned());
    }
    let whole = state.host.stored.iter().filter(|(_, stored)| stored.contents.is_some());
    let earlier: BTreeSet<String> = whole.map(|((_, object), _)| object.clone()).collect();
    let (backed_up, compared) =
        (newest_snapshot_revision(&state, &earlier), state.audit.status[&id].history.compared_revision());
    let kept = if state.rng.chance(500) { 0 } else { state.rng.below(compared.cast_unsigned().max(1)) };
    let revision = if catches_up { state.host.clusters[&id].acknowledged + 1000 } else { kept };
    // A compaction removes the evidence. The control plane is down until the compaction is done.
    let is_hidden = catches_up && state.rng.chance(500);
    state.host.compacted_to = if is_hidden { revision.cast_signed() } else { 0 };
    state.host.rewound_to = Some(kept.cast_signed());
    state.host.clusters.entry(id.clone()).and_modify(|cluster| cluster.acknowledged = revision);
    for data in state.host.members_of_mut(&id).filter_map(|(_, member)| member.data.as_mut()) {
        data.index = revision;
    }
    drop(state);
    if is_hidden {
        scenario.schedule.crash();
    }

    let check = |state: &State, id: &InstanceId| {
        if newest_snapshot_revision(state, &earlier) < backed_up {
            return Err(format!("the last copy of write {backed_up} was deleted"));
        }
        is_untouched(state, id)
    };
    scenario.run_with_faults_until("the loss is reported and backups continue", |state, id| {
        check(state, id)?;
        let is_later = |snapshot: &&Snapshot| snapshot.is_verified() && !earlier.contains(&snapshot.object);
        let status = &state.audit.status[id];
        if is_hidden && !status.has_lost_history() {
            let is_collected =
                |one: &Snapshot| one.deleting && one.contents.is_some() && !earlier.contains(&one.object);
            return Ok(!status.history.unconfirmed.is_empty() && state.audit.snapshots.values().any(is_collected));
        }
        Ok(status.has_lost_history() && state.audit.snapshots.values().filter(is_later).count() >= 2)
    })?;
    scenario.schedule.crash();
    block_on(scenario.sim.client().delete(&id)).map_err(|error| error.to_string())?;
    scenario.run_with_faults_until("the cluster is detached", |state, id| {
        check(state, id).map(|()| state.audit.instances.is_empty())
    })
}

/// Releases an instance. Its members must stay untouched, even if the store is then restored to a copy from before the
/// release.
fn run_release(seed: u64) -> Result<(), String> {
    let mut scenario = Scenario::begin(seed)?;
    let is_untouched = untouched_cluster_check(&scenario);
    let is_gone = |state: &State, id: &InstanceId| is_untouched(state, id).map(|()| state.audit.instances.is_empty());
    scenario.schedule.crash();
    scenario.sim.copy_store();
    block_on(scenario.sim.client().release(&scenario.id)).map_err(|error| error.to_string())?;
    crash_at_random_time(&mut scenario, 100, &is_untouched)?;
    scenario.run_with_faults_until("the instance is released", is_gone)?;
    scenario.schedule.crash();
    scenario.sim.restore_store_from_copy();
    scenario.run_with_faults_until("the older store has let go of the instance", is_gone)?;
    if scenario.sim.state().audit.addresses.is_empty() {
        Err("the members' addresses were freed".to_owned())
    } else {
        Ok(())
    }
}
