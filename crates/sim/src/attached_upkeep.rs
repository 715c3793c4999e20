//! Scenarios of the automatic defragmentation of an attached cluster, in which the owner withdraws the consent or a
//! member fails half-way. The control plane crashes and its calls fail meanwhile.

use cetcd_api::actions::{ModifyEtcdMaintenance, ModifyEtcdMaintenanceRequest};
use cetcd_core::{
    InstanceId,
    base::window::Window,
    recorded::{backup::Snapshot, upkeep::Upkeep},
};
use futures::executor::block_on;

use crate::{
    migration::crash_at_random_time,
    sim::State,
    unmanaged::{attach_one_of, untouched_cluster_check},
    upkeep::Scenario,
};

/// The least time between the defragmentations of two members, in milliseconds.
const PAUSE_MS: i64 = 60_000;
/// Long enough for a wrong step to follow.
const QUIET_MS: i64 = 3 * PAUSE_MS;

/// How often each case was reached.
#[derive(Debug, Default)]
pub struct Counts {
    /// Clusters whose members were all defragmented.
    pub finished: u64,
    /// Upkeeps whose consent was withdrawn half-way.
    pub withdrawn: u64,
    /// Upkeeps during which a member failed.
    pub faulted: u64,
}

/// A defragmentation, as the member saw it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Defragmentation {
    ordinal: u32,
    at: i64,
}

impl State {
    /// Notes a defragmentation, and checks it against the rules of the upkeep.
    pub fn note_defragmentation(&mut self, id: &InstanceId, ordinal: u32) {
        let Some(earlier) = &self.host.defragmentations else { return };
        let member = &self.host.members[&(id.clone(), ordinal)];
        let leads = member.data.is_some_and(|data| self.host.clusters[id].leader == Some(data.id));
        // The gate may deliver one request twice.
        let is_hasty = earlier.last().is_some_and(|last| last.ordinal != ordinal && self.now - last.at < PAUSE_MS);
        let rules = [
            (leads, "the leader is defragmented"),
            (is_hasty, "two members are defragmented without a pause"),
            (!Window::default().contains(self.clock()), "a member is defragmented outside the window"),
        ];

        let broken = rules.into_iter().filter(|(is_broken, _)| *is_broken);
        self.host.violations.extend(broken.map(|(_, violation)| violation.to_owned()));
        self.host.defragmentations.get_or_insert_default().push(Defragmentation { ordinal, at: self.now });
    }
}

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let outcome = begin(seed).and_then(|mut scenario| match seed % 3 {
        0 => run_to_the_end(&mut scenario).map(|()| counts.finished += 1),
        1 => run_withdrawal(&mut scenario).map(|()| counts.withdrawn += 1),
        _ => run_member_fault(&mut scenario).map(|()| counts.faulted += 1),
    });
    outcome.map_err(|violation| format!("attached upkeep seed {seed}: {violation}"))
}

/// A fragmented cluster with a backup, in an open window that has passed without consent so far.
fn begin(seed: u64) -> Result<Scenario, String> {
    let mut scenario = attach_one_of(seed, &[3, 5])?;
    {
        let host = &mut scenario.sim.state().host;
        host.defragmentations = Some(Vec::new());
        for (_, member) in host.members_of_mut(&scenario.id) {
            member.full = true;
        }
    }
    open_next_window(&mut scenario)?;
    expect_no_change(&mut scenario, "without consent")?;
    Ok(scenario)
}

/// A storm may cost the attempt of one window. The next window finishes the work.
fn run_to_the_end(scenario: &mut Scenario) -> Result<(), String> {
    let is_untouched = untouched_cluster_check(scenario);
    let is_done = |state: &State, id: &InstanceId| state.host.members_of(id).all(|(_, member)| !member.full);
    set_consent(scenario, true)?;
    crash_at_random_time(scenario, 180_000, &is_untouched)?;
    scenario.until("the attempt is over", |state, id| Ok(is_over(state, id)))?;
    expect_no_change(scenario, "after the window's attempt")?;

    open_next_window(scenario)?;
    scenario.until("every member is defragmented", |state, id| is_untouched(state, id).map(|()| is_done(state, id)))
}

fn run_withdrawal(scenario: &mut Scenario) -> Result<(), String> {
    run_until_half_way(scenario)?;

    // A step that has begun is not interrupted, so the consent ends between two steps.
    let wait = scenario.sim.state().rng.below(70_000);
    run_for(scenario, wait.cast_signed())?;
    scenario.until("no step runs", |state, id| Ok(!upkeep(state, id).is_some_and(Upkeep::has_running_step)))?;
    set_consent(scenario, false)?;
    expect_no_change(scenario, "after the consent was withdrawn")?;

    open_next_window(scenario)?;
    expect_no_change(scenario, "in a later window without consent")
}

fn run_member_fault(scenario: &mut Scenario) -> Result<(), String> {
    run_until_half_way(scenario)?;
    {
        let mut state = scenario.sim.state();
        let until = state.now + PAUSE_MS / 2;
        let waiting = state.host.members_of_mut(&scenario.id).find(|(_, member)| member.full);
        let (_, member) = waiting.ok_or("no member is left")?;
        member.slow_until = until;
        state.host.quiet_until = 0;
    }
    scenario.until("the upkeep stops", |state, id| Ok(upkeep(state, id).and_then(Upkeep::stop_reason).is_some()))?;

    let before = defragmentation_count(&scenario.sim.state());
    run_for(scenario, QUIET_MS)?;
    if defragmentation_count(&scenario.sim.state()) == before {
        Ok(())
    } else {
        Err("the upkeep continues after a fault".to_owned())
    }
}

fn run_until_half_way(scenario: &mut Scenario) -> Result<(), String> {
    set_consent(scenario, true)?;
    scenario.until("a member is defragmented", |state, _| Ok(defragmentation_count(state) > 0))
}

fn set_consent(scenario: &Scenario, is_given: bool) -> Result<(), String> {
    let instance_id = scenario.id.to_string();
    let request = ModifyEtcdMaintenanceRequest { instance_id, auto_defrag: Some(is_given), maintenance_window: None };
    let client = scenario.sim.client();
    block_on(client.call::<ModifyEtcdMaintenance>(request)).map(drop).map_err(|error| error.to_string())
}

/// Moves to the first hour of the next window, and waits for a snapshot from that window.
fn open_next_window(scenario: &mut Scenario) -> Result<(), String> {
    let is_open = |scenario: &Scenario| Window::default().contains(scenario.sim.state().clock());
    while is_open(scenario) {
        scenario.sim.pass_hours(1);
    }
    while !is_open(scenario) {
        scenario.sim.pass_hours(1);
    }

    let opened = scenario.sim.state().clock();
    let is_new = |snapshot: &Snapshot| snapshot.is_usable() && snapshot.taken_at() >= opened;
    scenario.until("there is a new snapshot", |state, _| Ok(state.audit.snapshots.values().any(is_new)))
}

/// Checks that no member is defragmented and the leader stays, first in a storm and then without faults.
fn expect_no_change(scenario: &mut Scenario, when: &str) -> Result<(), String> {
    let describe = |state: &State, id: &InstanceId| (defragmentation_count(state), state.host.clusters[id].leader);
    let before = describe(&scenario.sim.state(), &scenario.id);
    crash_at_random_time(scenario, 30_000, |_, _| Ok(()))?;
    run_for(scenario, QUIET_MS)?;

    let after = describe(&scenario.sim.state(), &scenario.id);
    if after == before { Ok(()) } else { Err(format!("the cluster was changed {when}")) }
}

fn run_for(scenario: &mut Scenario, millis: i64) -> Result<(), String> {
    let end = scenario.sim.state().now + millis;
    scenario.until("time has passed", |state, _| Ok(state.now >= end))
}

fn defragmentation_count(state: &State) -> usize {
    state.host.defragmentations.as_ref().map_or(0, Vec::len)
}

fn upkeep<'a>(state: &'a State, id: &InstanceId) -> Option<&'a Upkeep> {
    state.audit.status.get(id)?.upkeep.as_deref()
}

fn is_over(state: &State, id: &InstanceId) -> bool {
    upkeep(state, id).is_some_and(|upkeep| !upkeep.is_open())
}
