//! Scenarios that migrate a source to hosted members, while the control plane crashes, its calls fail and the link between
//! the two sides is cut.
//!
//! The source's members are members of the simulated machine that the runtime does not report. The preflight check needs
//! real certificates, so the records of a started migration are written directly. All later requests go to the handlers.

pub(crate) mod rebuilt;

use std::net::SocketAddr;

use cetcd_controller::{CertificateIssuer, Names, Request};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::{
        external::Attachment,
        instance::{Security, Spec},
        migration::{Goal, Migration, options::Options},
    },
    effects::member::{KeyPair, MemberCertificates, MemberSpec, Start},
    recorded::{
        external::{ExternalMember, ExternalStatus},
        migration::Stage,
    },
    report::reason::Holder,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    Txn,
    external::{self, ExternalSecrets},
    migration::{self, PeerCredentials, PeerIdentity},
    records,
};
use futures::executor::block_on;

use crate::{
    Change, FailureMode, FailureRates, PlantedFlaw, Sim,
    fakes::{REGION, SimIssuer, VERSIONS},
    host::Host,
    sim::State,
    upkeep::Scenario,
};

/// The source's members have the ordinals from here on.
pub(crate) const FIRST_SOURCE_ORDINAL: u32 = 100;

/// How often each ending was reached, so that a test can tell that it was explored.
#[derive(Debug, Default)]
pub struct Counts {
    /// Migrations that were finished.
    pub finished: u64,
    /// Migrations that were aborted.
    pub aborted: u64,
    /// Migrations that continued from a hosted voter after the source had lost its data.
    pub recovered: u64,
    /// Migrations that were aborted by force after such a loss.
    pub discarded: u64,
}

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let outcome = begin(seed).and_then(|mut scenario| {
        if seed.is_multiple_of(3) {
            rebuilt::run(&mut scenario, counts)
        } else if seed.is_multiple_of(2) {
            run_finish(&mut scenario).map(|()| counts.finished += 1)
        } else {
            run_abort(&mut scenario).map(|()| counts.aborted += 1)
        }
    });
    outcome.map_err(|violation| format!("migration seed {seed}: {violation}"))
}

impl Host {
    /// Whether the instance's cluster lists a member of a source.
    pub fn has_source(&self, id: &InstanceId) -> bool {
        self.members_of(id).any(|(ordinal, _)| self.is_listed_source(id, ordinal))
    }

    /// Whether `ordinal` is a member of a source that has not been removed.
    pub fn is_listed_source(&self, id: &InstanceId, ordinal: u32) -> bool {
        let data = self.members.get(&(id.clone(), ordinal)).and_then(|member| member.data);
        let listed =
            data.zip(self.clusters.get(id)).is_some_and(|(data, cluster)| cluster.member_by_id(data.id).is_some());
        ordinal >= FIRST_SOURCE_ORDINAL && listed
    }
}

pub(crate) fn source_member_address(number: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, number + 1], port))
}

fn error_text(error: impl ToString) -> String {
    error.to_string()
}

/// Starts a source of `size` members with peer certificates of `ca`, and waits until it serves.
pub(crate) fn start_source(sim: &Sim, id: &InstanceId, size: u8, ca: &KeyPair) -> Result<(), String> {
    let peers: Vec<String> =
        (0..size).map(|number| format!("node-{number}=https://{}", source_member_address(number, 2380))).collect();
    let mut run = Spec::new(VERSIONS[1].clone()).run_config(0);
    run.security = Security { https: false, client_cert_auth: false };
    let request = Request { holder: Holder::Peer(0), common_name: None, names: Names::default(), keep_until: None };
    let now = sim.state().clock();
    let peer = SimIssuer(sim.clone()).issue_leaf(ca, &request, None, now).map_err(error_text)?;
    let mut state = sim.state();
    for number in 0..size {
        let spec = MemberSpec {
            instance: id.clone(),
            ordinal: FIRST_SOURCE_ORDINAL + u32::from(number),
            run: run.clone(),
            client: source_member_address(number, 2379),
            peer: source_member_address(number, 2380),
            advertised: Vec::new(),
            start: Start::New,
            skip_corruption_check: false,
            initial_cluster: peers.join(","),
            token: "source".to_owned(),
            certificates: MemberCertificates { peer_ca: ca.cert.clone(), peer: peer.clone(), ..Default::default() },
            migration: None,
        };
        let now = state.now;
        state.host.start_member(&spec, now, 0, None, false);
    }
    for _ in 0..10 {
        state.advance(100);
    }
    state.host.serving_cluster(id, state.now).map(drop).ok_or_else(|| "the source does not serve".to_owned())
}

/// A world with a source, in which a migration has just been accepted.
fn begin(seed: u64) -> Result<Scenario, String> {
    let sim = Sim::new(seed, PlantedFlaw::None, false);
    let id = InstanceId::generate(sim.world().entropy.as_ref());
    let (source_size, size) =
        sim.state().rng.pick(&[(1_u8, 1_u8), (1, 3), (3, 1), (3, 3), (3, 3), (3, 5)]).unwrap_or((3, 3));
    accept(&sim, &id, source_size, size)?;
    Ok(Scenario::for_instance(sim, id))
}

/// Starts a source, and writes the records of its migration to `size` hosted members.
pub(crate) fn accept(sim: &Sim, id: &InstanceId, source_size: u8, size: u8) -> Result<(), String> {
    let world = sim.world();
    let ca = world.issuer.create_ca("source", world.clock.now()).map_err(error_text)?;
    start_source(sim, id, source_size, &ca)?;

    let cluster = sim.state().host.clusters[id].clone();
    let members = (0..).zip(&cluster.peers).map(|(number, peer): (u8, _)| ExternalMember {
        ordinal: number.into(),
        id: peer.id,
        name: format!("node-{number}"),
        learner: false,
        url: Some(format!("http://{}", source_member_address(number, 2379))),
        phase: None,
        version: None,
    });
    let known = Some(ExternalStatus { members: members.collect(), serving: Vec::new() });
    let status = Status { observed_generation: 1, cluster_id: Some(cluster.id), external: known, ..Status::default() };
    let source = Attachment {
        endpoints: vec![format!("http://{}", source_member_address(0, 2379))],
        cluster_id: cluster.id,
        auth_enabled: false,
        user: None,
        client_certificate: None,
        ca: None,
        restore_tests: None,
    };
    let mut spec = Spec::new(VERSIONS[1].clone());
    (spec.cluster.vpc_id, spec.cluster.size) = ("vpc-abcd1234".to_owned(), size);
    "subnet-abcd1234".clone_into(&mut spec.cluster.service_subnet_id);
    spec.cluster.subnet_ids = vec!["subnet-abcd1234".to_owned()];
    let peer_address = Some([192, 0, 2, 100].into());
    spec.requests.migration = Some(Box::new(Migration {
        generation: 2,
        source,
        goal: Goal::Join,
        peer_address,
        options: Options::default(),
    }));
    let (account, region, created_at) = (ROOT_ACCOUNT.to_owned(), REGION.to_owned(), world.clock.now());
    let instance = Instance { id: id.clone(), account, region, created_at, generation: 2, spec };
    let credentials = PeerCredentials {
        ca: ca.cert.clone(),
        identity: PeerIdentity::Authority { signer: ca, chain: String::new() },
        jwt: None,
    };
    let txn = Txn::new()
        .then(records::put_instance(&instance))
        .then(records::put_status(id, &status))
        .then(external::put(&world.sealer, id, &ExternalSecrets::default()))
        .then(migration::put(&world.sealer, id, &credentials));
    block_on(world.store.txn(txn)).map(drop).map_err(error_text)
}

pub(crate) fn stage(state: &State, id: &InstanceId) -> Option<Stage> {
    Some(state.audit.status.get(id)?.migration.as_ref()?.stage)
}

/// Checks that all the source's members are listed and have a quorum. This must be true until the finish is requested,
/// whatever happens to the hosted members.
fn check_source_intact(state: &State, id: &InstanceId) -> Result<(), String> {
    let source = state.host.members_of(id).filter(|(ordinal, _)| *ordinal >= FIRST_SOURCE_ORDINAL);
    let listed: Vec<bool> = source.map(|(ordinal, _)| state.host.is_listed_source(id, ordinal)).collect();
    let is_majority = listed.len() * 2 > state.host.clusters[id].voters();
    if listed.iter().all(|is_listed| *is_listed) && is_majority && state.host.has_quorum(id, state.now) {
        Ok(())
    } else {
        Err("the source has lost a member or its majority before the finish".to_owned())
    }
}

/// Cuts off the members of one side for up to 20 seconds.
fn cut_off_side(scenario: &Scenario, cuts_source: bool) {
    let mut state = scenario.sim.state();
    let until = state.now + state.rng.between(500, 20_000).cast_signed();
    for (ordinal, member) in state.host.members_of_mut(&scenario.id) {
        if (ordinal >= FIRST_SOURCE_ORDINAL) == cuts_source {
            member.cut_until = until;
        }
    }
    state.host.invalidate_observation(&scenario.id);
    state.host.quiet_until = 0;
}

/// Runs with injected failures for up to `longest` milliseconds, then crashes the control plane.
pub(crate) fn crash_at_random_time(
    scenario: &mut Scenario,
    longest: u64,
    check: impl Fn(&State, &InstanceId) -> Result<(), String>,
) -> Result<(), String> {
    let end = {
        let mut state = scenario.sim.state();
        state.now + state.rng.below(longest).cast_signed()
    };
    scenario.sim.set_failure_mode(FailureMode::Random(FailureRates { fail: 4, crash: 1, conflict: 4 }));
    scenario.until("some time has passed", |state, id| check(state, id).map(|()| state.now >= end))?;
    scenario.sim.set_failure_mode(FailureMode::Calm);
    scenario.schedule.crash();
    Ok(())
}

fn run_abort(scenario: &mut Scenario) -> Result<(), String> {
    crash_at_random_time(scenario, 12_000, check_source_intact)?;
    if scenario.sim.state().rng.below(2) == 0 {
        cut_off_side(scenario, false);
    }
    scenario.ask(&Change::AbortMigration)?;
    scenario.run_with_faults_until("the migration is aborted", |state, id| {
        check_source_intact(state, id)?;
        Ok(stage(state, id) == Some(Stage::Aborted))
    })?;

    let (state, id) = (scenario.sim.state(), &scenario.id);
    let is_external = state.audit.instances.get(id).is_some_and(|instance| !instance.spec.hosting.is_hosted());
    let only_source = state.host.members_of(id).all(|(ordinal, _)| ordinal >= FIRST_SOURCE_ORDINAL)
        && state.host.clusters[id].peers.len() == state.host.members_of(id).count();
    let is_clean = state.host.routes.is_empty() && state.audit.addresses.is_empty();
    let has_only_attachment = state.audit.others.keys().all(|key| *key == external::key(id));
    if is_external && only_source && is_clean && has_only_attachment {
        Ok(())
    } else {
        Err(format!("the abort left something behind: {:?}", state.host.clusters[id].peers))
    }
}

fn run_finish(scenario: &mut Scenario) -> Result<(), String> {
    crash_at_random_time(scenario, 12_000, check_source_intact)?;
    cut_off_side(scenario, false);
    scenario.run_with_faults_until("the migration is ready", |state, id| {
        check_source_intact(state, id)?;
        let is_connected = state.host.members_of(id).all(|(_, member)| member.cut_until <= state.now);
        Ok(is_connected && stage(state, id) == Some(Stage::Ready))
    })?;
    scenario.schedule.crash();
    scenario.ask(&Change::FinishMigration)?;
    crash_at_random_time(scenario, 400, |_, _| Ok(()))?;
    let cuts_source = scenario.sim.state().rng.below(2) == 0;
    if scenario.sim.state().host.has_source(&scenario.id) {
        cut_off_side(scenario, cuts_source);
    }
    scenario.run_with_faults_until("the migration is finished", |state, id| {
        Ok(stage(state, id) == Some(Stage::Finished))
    })?;

    // The owner stops the source's members. The simulated host itself detects a lost write or a second cluster.
    scenario.sim.state().host.members.retain(|(_, ordinal), _| *ordinal < FIRST_SOURCE_ORDINAL);
    scenario.until("the instance is an ordinary one", |state, id| Ok(state.unsettled_reason(id).is_none()))?;
    let state = scenario.sim.state();
    let is_separate = state
        .host
        .members_of(&scenario.id)
        .filter_map(|(_, member)| member.launch.as_ref())
        .all(|launch| launch.exposed.is_none() && !launch.trusts_peers.lines().any(|ca| ca.starts_with("source ")));
    if is_separate { Ok(()) } else { Err("a member is still open to the source".to_owned()) }
}
