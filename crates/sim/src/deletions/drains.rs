//! Scenarios in which nodes with local volumes are cordoned and drained, while the control plane may crash.
//!
//! The properties, besides those of the parent module:
//!
//! - A single member gets a snapshot at each cordon, and these snapshots do not accumulate.
//! - Once that member is evicted, the status asks for an uncordon, which brings it back.
//! - A cluster that shrinks keeps no member on a cordoned node, and does not move back after the uncordon.

use std::net::SocketAddr;

use cetcd_core::recorded::{backup::Origin, status::MemberRecord};
use cetcd_rules::{backups::retention::SNAPSHOTS_KEPT_PER_CHANGE_KIND, diagnosis::causes::has_stranded_member};
use cetcd_runtime_kubernetes::model::Model;
use futures::executor::block_on;

use super::{Actor, Bug, HEALTHY_TIMEOUT_MS, Scenario};
use crate::{Change, sim::State};

/// Cordons or drains a single member's node repeatedly, so that more snapshots are taken than retention keeps.
pub fn run_single_member(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let mut scenario = Scenario::begin(seed, 1, bug)?;
    for round in 0..=SNAPSHOTS_KEPT_PER_CHANGE_KIND {
        let earlier = drain_snapshots(&scenario.sim.state());
        let ordinal = scenario.cordon_random_member();
        // Without a grace period, the member would stop before cetcd can react.
        let is_at_once = round % 2 == 1 && !scenario.grace.is_zero();
        if is_at_once {
            scenario.evict(ordinal);
        } else {
            scenario.maybe_crash()?;
        }
        // A drain does not wait for the snapshot, so a member that stops within seconds may not finish it.
        if is_at_once && scenario.grace.as_secs() < 10 {
            let is_requested =
                |state: &State| state.audit.status.values().any(|one| one.objects.drain_snapshot.is_some());
            scenario.run_until("the request for a snapshot", is_requested)?;
        } else {
            scenario
                .run_until("a snapshot", |state| drain_snapshots(state).iter().any(|name| !earlier.contains(name)))?;
        }

        scenario.evict(ordinal);
        scenario.run_until("the advice to uncordon", |state| state.audit.status.values().any(has_stranded_member))?;
        scenario.maybe_crash()?;
        scenario.uncordon()?;
    }
    scenario.run_until("retention", |state| drain_snapshots(state).len() <= SNAPSHOTS_KEPT_PER_CHANGE_KIND)
}

/// Moves members off cordoned nodes twice, by growing and shrinking the cluster.
pub fn run_with_resizing(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let size = if seed % 4 == 3 { 3 } else { 1 };
    let mut scenario = Scenario::begin(seed, size, bug)?;
    for _ in 0..2 {
        let ordinal = scenario.cordon_random_member();
        scenario.resize(size + 2)?;
        scenario.cordon_random_member();
        if scenario.sim.state().rng.chance(300) {
            scenario.evict(ordinal);
        }
        scenario.resize(size)?;

        let left = scenario.sim.state().host.kubernetes.as_ref().map_or_default(Model::members_on_cordoned_nodes);
        if !left.is_empty() {
            return Err(format!("the members {left:?} stay on cordoned nodes"));
        }

        let moved = scenario.members();
        scenario.uncordon()?;
        if scenario.members() != moved {
            return Err("a member moves again after the uncordon".to_owned());
        }
    }
    Ok(())
}

fn drain_snapshots(state: &State) -> Vec<String> {
    let good = state.audit.snapshots.values().filter(|one| one.origin == Origin::BeforeDrain && one.is_good());
    good.map(|one| one.name.clone()).collect()
}

impl Scenario {
    fn members(&self) -> Vec<u32> {
        let state = self.sim.state();
        state.audit.status.values().flat_map(|status| &status.members).map(|record| record.ordinal).collect()
    }

    /// Cordons the node of a random member, and returns that member.
    fn cordon_random_member(&mut self) -> u32 {
        let members = self.members();
        let ordinal = self.sim.state().rng.pick(&members).unwrap_or_default();
        self.sim.state().change_objects(&self.id, Actor::User, |model| model.cordon(ordinal));
        self.schedule.require_fresh_observation();
        ordinal
    }

    fn evict(&self, ordinal: u32) {
        let mut state = self.sim.state();
        let now = state.clock();
        state.change_objects(&self.id, Actor::User, |model| model.delete_pod(ordinal, now));
    }

    fn uncordon(&mut self) -> Result<(), String> {
        self.sim.state().change_objects(&self.id, Actor::User, Model::uncordon);
        self.run_until_healthy()
    }

    fn resize(&mut self, size: u8) -> Result<(), String> {
        block_on(self.sim.client().change(&self.id, &Change::Resize(size))).map_err(|error| error.to_string())?;
        self.maybe_crash()?;
        self.run_until_healthy()
    }

    fn maybe_crash(&mut self) -> Result<(), String> {
        self.run_for_random_time()?;
        let crashes = self.sim.state().rng.chance(500);
        if crashes {
            self.schedule.crash();
        }
        Ok(())
    }

    fn run_until(&mut self, awaited: &str, holds: impl Fn(&State) -> bool) -> Result<(), String> {
        let deadline = self.sim.state().now + HEALTHY_TIMEOUT_MS;
        while !holds(&self.sim.state()) {
            if self.sim.state().now >= deadline {
                return Err(format!("timed out waiting for {awaited}"));
            }
            self.step()?;
        }
        Ok(())
    }
}

impl State {
    /// The endpoint avoids members on cordoned nodes, unless there are no others.
    pub(crate) fn expected_backends(&self, members: &[MemberRecord]) -> Vec<SocketAddr> {
        let cordoned = self.host.kubernetes.as_ref().map_or_default(Model::members_on_cordoned_nodes);
        let has_others = members.iter().any(|member| !cordoned.contains(&member.ordinal));
        let routed = members.iter().filter(|member| !has_others || !cordoned.contains(&member.ordinal));
        routed.map(|member| member.client).collect()
    }
}
