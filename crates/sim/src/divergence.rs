//! Scenarios in which members apply the same log and one write is missing on some of them.
//!
//! No member that lacks the write may be promoted, and the last copy that has it may not be dropped.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_cluster::Target;
use cetcd_core::{
    InstanceId, desired::instance::Security, observed::tally::Position, report::condition::ConditionKind,
};
use cetcd_fakes::no_response;
use futures::executor::block_on;

use crate::{Change, CreateParams, PlantedFlaw, Sim, host::Host, sim::State, upkeep::Scenario};

/// The entries that are written to make the members compact their logs.
const FILLER_ENTRIES: u64 = 1_000_000;
/// Longer than the interval between comparisons and the retention of quarantined data together, in milliseconds.
const OBSERVATION_PERIOD_MS: i64 = 70_000;

/// Tracks the one write that members can drop.
#[derive(Debug, Clone, Default)]
pub(crate) struct DivergenceModel {
    /// Whether a member that replays the log drops the write.
    replay_drops: bool,
    /// Whether new members get the leader's database instead of the log.
    is_aged: bool,
    /// The members that lack the write, by ID.
    lacking: BTreeSet<u64>,
    /// The members that have lacked the write since they joined, by ID.
    joined_without: BTreeSet<u64>,
}

/// How often each ending was reached.
#[derive(Debug, Default)]
pub struct Counts {
    /// Clusters that grew after an upgrade.
    pub grown: u64,
    /// Clusters that grew although a learner dropped the write.
    pub rejoined: u64,
    /// Voters that lacked the write and were replaced.
    pub replaced: u64,
    /// Runs in which the only correct copy survived an alarm, a resize or the removal of its member.
    pub kept: u64,
}

impl Host {
    /// Decides whether the member that was just added will have the write.
    pub fn record_added_member(&mut self, instance: &InstanceId, id: u64) {
        let Some(model) = &mut self.divergence else { return };
        let leader_lacks = self.clusters[instance].leader.is_some_and(|leader| model.lacking.contains(&leader));
        let lacks = if model.is_aged { leader_lacks } else { model.replay_drops };
        if lacks {
            model.lacking.insert(id);
            model.joined_without.insert(id);
        }
    }

    pub fn compact_log(&mut self) {
        if let Some(model) = &mut self.divergence {
            model.is_aged = true;
        }
    }

    /// The IDs of the members that lack the write.
    pub fn members_lacking_write(&self) -> BTreeSet<u64> {
        self.divergence.as_ref().map_or_default(|model| model.lacking.clone())
    }
}

impl Sim {
    /// Returns a member's position. In other scenarios all members match, and the call bypasses the gate, so that it
    /// draws no random number.
    pub(crate) async fn position(&self, target: &Target, id: u64) -> cetcd_cluster::Result<Option<Position>> {
        if self.state().host.divergence.is_none() {
            return Ok(Some(Position { index: FILLER_ENTRIES, revision: 1 }));
        }
        let read = |state: &State| {
            let model = state.host.divergence.as_ref()?;
            let mut listening =
                state.host.members_of(&target.instance).filter(|(_, member)| member.is_listening(state.now));
            let index = listening.find_map(|(_, member)| member.data.filter(|data| data.id == id))?.index;
            let has_write = !model.lacking.contains(&id) || state.flaw == PlantedFlaw::HidesDivergence;
            // Every third entry changes no key.
            let revision = index - index / 3 + u64::from(has_write);
            Some(Position { index: if model.is_aged { index + FILLER_ENTRIES } else { index }, revision })
        };
        let fault = |_: &mut State| no_response(std::slice::from_ref(target));
        self.run_effect(format!("position of {}", target.address()), |state| Ok(read(state)), fault).await
    }
}

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, flaw: PlantedFlaw, counts: &mut Counts) -> Result<(), String> {
    let kind = seed % 6;
    let outcome = begin(seed, flaw, if kind < 2 { 1 } else { 3 }).and_then(|mut scenario| match kind {
        0 => run_growth(&mut scenario, true).map(|()| counts.grown += 1),
        1 => run_growth(&mut scenario, false).map(|()| counts.rejoined += 1),
        2 => run_one_diverged_voter(&mut scenario).map(|()| counts.replaced += 1),
        3 => run_one_correct_voter(&mut scenario, Threat::Alarm).map(|()| counts.kept += 1),
        4 => run_one_correct_voter(&mut scenario, Threat::Resize).map(|()| counts.kept += 1),
        _ => run_one_correct_voter(&mut scenario, Threat::Removal).map(|()| counts.kept += 1),
    });
    outcome.map_err(|violation| format!("divergence seed {seed}: {violation}"))
}

fn begin(seed: u64, flaw: PlantedFlaw, size: u8) -> Result<Scenario, String> {
    let sim = Sim::new(seed, flaw, false);
    sim.state().host.divergence = Some(DivergenceModel::default());
    let security = Security::default();
    let wanted = CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 };
    let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;
    let mut scenario = Scenario::for_instance(sim, id);
    scenario.until("the instance runs", is_settled_and_consistent)?;
    Ok(scenario)
}

/// Adds members to a cluster whose log cannot be replayed correctly. After an upgrade, no new member may replay the log
/// at all.
fn run_growth(scenario: &mut Scenario, upgrades: bool) -> Result<(), String> {
    if upgrades {
        scenario.ask(&Change::Upgrade)?;
        scenario.until("the instance is upgraded", is_settled_and_consistent)?;
    }
    scenario.sim.state().host.divergence = Some(DivergenceModel { replay_drops: true, ..DivergenceModel::default() });
    scenario.ask(&Change::Resize(3))?;
    scenario.run_with_faults_until("the instance has grown", |state, id| {
        if upgrades && !state.host.members_lacking_write().is_empty() {
            return Err("a new member replays entries of another version".to_owned());
        }
        is_settled_and_consistent(state, id)
    })
}

/// One voter of three lacks the write.
fn run_one_diverged_voter(scenario: &mut Scenario) -> Result<(), String> {
    let odd = scenario.sim.state().rng.pick(&[0, 1, 2]);
    drop_write(scenario, |ordinal| Some(ordinal) == odd);
    scenario.run_with_faults_until("the member is replaced", is_settled_and_consistent)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Threat {
    Alarm,
    Resize,
    Removal,
}

/// Only one voter of three has the write.
fn run_one_correct_voter(scenario: &mut Scenario, threat: Threat) -> Result<(), String> {
    let right = scenario.sim.state().rng.pick(&[1, 2]).unwrap_or(1);
    drop_write(scenario, |ordinal| ordinal != right);
    match threat {
        Threat::Alarm => {
            let mut state = scenario.sim.state();
            state.host.clusters.get_mut(&scenario.id).ok_or("there is no cluster")?.corrupt = true;
        }
        Threat::Resize => scenario.ask(&Change::Resize(1))?,
        Threat::Removal => {
            scenario.until("the difference is reported", |state, id| Ok(is_divergence_reported(state, id)))?;
            let mut state = scenario.sim.state();
            let data = state.host.members[&(scenario.id.clone(), right)].data.ok_or("the member has no data")?;
            let now = state.now;
            state.host.invalidate_observation(&scenario.id);
            state.host.remove_peer(&scenario.id, data.id, 0, now).map_err(|refusal| format!("{refusal:?}"))?;
        }
    }
    let end = scenario.sim.state().now + OBSERVATION_PERIOD_MS;
    scenario.run_with_faults_until("the difference stays reported", |state, id| {
        // The owner has chosen the other copies, so the successor may be one of them.
        if threat == Threat::Removal {
            return check_copies(state, id).map(|()| state.now > end);
        }
        check_invariants(state, id).map(|()| state.now > end && is_divergence_reported(state, id))
    })
}

fn drop_write(scenario: &Scenario, drops: impl Fn(u32) -> bool) {
    let mut state = scenario.sim.state();
    let mut model = DivergenceModel { is_aged: true, ..DivergenceModel::default() };
    for (_, member) in state.host.members_of_mut(&scenario.id).filter(|(ordinal, _)| drops(*ordinal)) {
        member.differs = true;
        model.lacking.extend(member.data.map(|data| data.id));
    }
    state.host.divergence = Some(model);
    state.host.invalidate_observation(&scenario.id);
}

fn is_divergence_reported(state: &State, id: &InstanceId) -> bool {
    let mut conditions = state.audit.status.get(id).into_iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.kind == ConditionKind::DataConsistent && !condition.holds)
}

/// Whether the instance is as desired and every member has the write.
fn is_settled_and_consistent(state: &State, id: &InstanceId) -> Result<bool, String> {
    check_invariants(state, id)?;
    Ok(state.host.members_of(id).all(|(_, member)| !member.differs) && state.unsettled_reason(id).is_none())
}

fn check_invariants(state: &State, id: &InstanceId) -> Result<(), String> {
    let Some((model, cluster)) = state.host.divergence.as_ref().zip(state.host.clusters.get(id)) else { return Ok(()) };
    if cluster.peers.iter().all(|peer| model.lacking.contains(&peer.id)) {
        return Err("the last right copy is dropped from the cluster".to_owned());
    }
    if model.joined_without.iter().any(|member| cluster.has_voter(*member)) {
        return Err("a diverged member is promoted".to_owned());
    }
    check_copies(state, id)
}

fn check_copies(state: &State, id: &InstanceId) -> Result<(), String> {
    let lacking = state.host.members_lacking_write();
    let quarantined = state.host.quarantined.get(id).into_iter().flat_map(BTreeMap::values).copied();
    let mut copies = state.host.members_of(id).filter_map(|(_, member)| member.data).chain(quarantined);
    if copies.all(|data| lacking.contains(&data.id)) {
        Err("the last right copy is deleted".to_owned())
    } else {
        Ok(())
    }
}
