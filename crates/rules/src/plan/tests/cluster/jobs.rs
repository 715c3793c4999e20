//! Every state of three members while a job is running.

use cetcd_core::{
    effects::action::Action,
    observed::job::{Job, JobState},
};

use super::{
    every_cell, ordered,
    state::{Cell, Kind, State, now},
    states,
};
use crate::plan::Step;

fn with_job(state: &State, action: Action) -> Step {
    let (instance, status, mut observed) = state.build();
    observed.jobs.push(Job { action, started_at: now(), state: JobState::Running });
    state.given().plan(&instance, &status, &observed, now())
}

#[test]
#[ignore = "second tier"]
fn maintenance_delays_no_repair_and_allows_no_planned_disruption() {
    let mut repairs = 0;
    for others in ordered(2, &every_cell()) {
        for first in [Cell::WELL, Cell::of(Kind::Unresponsive)] {
            let all = [1, 3].into_iter().flat_map(|wanted| states(&[first, others[0], others[1]], wanted));
            for state in all.flat_map(|state| [state, State { alarm: true, compacted: true, full: 0b111, ..state }]) {
                let without = state.plan();
                for job in [Action::Defragment { ordinal: 0 }, Action::Compact] {
                    let plan = with_job(&state, job);
                    if matches!(without, Step::Act(Action::RestartMembers { .. })) {
                        assert_eq!(plan, without, "{state:?}");
                        repairs += 1;
                    }
                    let disrupts = match &plan {
                        Step::Act(Action::RollMember { ordinal }) => state.cell(*ordinal).kind.serves(),
                        Step::Act(Action::MoveClients { .. } | Action::Defragment { .. } | Action::Compact)
                        | Step::Converged => true,
                        _ => false,
                    };
                    assert!(!disrupts, "{plan:?} in {state:?}");
                }
            }
        }
    }
    assert!(repairs > 100, "{repairs} states with a dead member are too few");
}
