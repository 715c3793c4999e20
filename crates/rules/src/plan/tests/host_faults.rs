//! Members that a fault of their host keeps from starting.

use cetcd_core::{
    Instance, Status,
    base::presence::Presence,
    effects::action::Action,
    observed::{Health, Observed, Process},
    recorded::host_fault::HostCause,
    report::{condition::ConditionKind, margin},
};

use super::healing::{NOW, none_serves, well};
use crate::{
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::{Step, recovery},
    testing::{PlannerFixture, at, status_while_waiting},
};

type World = (Instance, Status, Observed);

const TAKEN: &str = "listen tcp 127.0.0.1:2380: bind: address already in use";

fn record((instance, status, observed): &mut World, second: i64) {
    *status = status_while_waiting(&PlannerFixture::default().inputs(instance, status, observed, at(NOW + second)));
}

/// The first `count` members crash-loop with this error of the host, or without a known error.
fn crashing(size: u8, count: usize, error: Option<&str>) -> World {
    let mut world = none_serves(size, &[], 0);
    for (member, state) in world.2.members.iter_mut().zip(&mut world.2.survivor_states).take(count) {
        member.process = Process::Exited { at: at(NOW), quick_exits: 3 };
        member.health = Health::NotAsked;
        member.host_error = error.map(str::to_owned);
        state.answers = false;
    }
    record(&mut world, 0);
    world
}

fn next_step((instance, status, _): &World) -> Option<NextStep> {
    let outlook = RestoreOutlook::default();
    Situation { instance, status, task: None, snapshots: &["older"], outlook, now: at(NOW + 3600) }.next_step()
}

#[test]
fn taken_port_stays_the_main_cause_between_crashes() {
    for (size, count) in [(1, 1), (3, 2), (3, 3)] {
        let mut world = crashing(size, count, Some(TAKEN));
        assert_eq!(next_step(&world), Some(NextStep::RemoveHostFault(HostCause::Address)));

        for member in &mut world.2.members[..count] {
            member.process = Process::Running;
            member.health = Health::NotServing("refused".to_owned());
            member.host_error = None;
        }
        record(&mut world, 1);
        assert_eq!(next_step(&world), Some(NextStep::RemoveHostFault(HostCause::Address)));
        let quorum = margin::failing_condition(&world.1.conditions, ConditionKind::Quorum).unwrap();
        assert!(quorum.reason.english().contains(TAKEN), "{quorum:?}");

        record(&mut world, 61);
        assert_eq!(world.1.host_faults().count(), 0, "a member that keeps running has no such fault");
    }
}

#[test]
fn unexplained_outage_gets_no_step_that_loses_data() {
    for (size, count) in [(1, 1), (3, 2), (3, 3)] {
        let mut world = crashing(size, count, None);
        assert_eq!(next_step(&world), Some(NextStep::FindCause));

        world.2.survivor_states.clear();
        record(&mut world, 1);
        assert_eq!(next_step(&world), Some(NextStep::ReadLogs));
    }
}

#[test]
fn member_that_can_start_is_chosen_over_a_blocked_one() {
    let mut world = crashing(3, 2, Some(TAKEN));
    world.2.survivor_states[0].index = 9;
    record(&mut world, 1);
    assert_eq!(world.1.quorum.loss().unwrap().best_survivor().unwrap().ordinal, 2);
}

#[test]
fn automatic_recovery_waits_for_a_blocked_survivor() {
    let begins = |error| {
        let peers = well(3).2.membership.unwrap();
        let mut world = crashing(3, 3, error);
        world.2.survivor_states.truncate(1);
        world.2.survivor_states[0].peers = peers;
        for member in &mut world.2.members[1..] {
            member.data = Presence::Absent;
        }
        record(&mut world, 1);

        let mut given = PlannerFixture::default();
        given.policies.automatic_recovery = true;
        let plan = recovery::begin(&given.inputs(&world.0, &world.1, &world.2, at(NOW + 60)));
        plan.is_some_and(|plan| matches!(plan.step, Step::Act(Action::BeginRecovery { .. })))
    };
    assert_eq!([None, Some(TAKEN)].map(begins), [true, false]);
}
