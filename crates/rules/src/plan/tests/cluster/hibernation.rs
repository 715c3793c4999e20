//! Hibernating and waking, from every state of up to three members.

use cetcd_core::{
    desired::instance::Hibernate,
    effects::action::Action,
    recorded::hibernation::{Hibernation, Stage},
};

use super::{
    every_cell, ordered,
    state::{Kind, State, now},
    states,
    walk::{Walker, ideal, settled},
};
use crate::plan::Step;

fn plan(state: &State, is_requested: bool, reached: Option<Stage>) -> Step {
    let (mut instance, mut status, mut observed) = state.build();
    instance.spec.cluster.hibernate = is_requested.then(Hibernate::default);
    status.hibernation = reached.map(|stage| Hibernation { stage, since: now() });
    observed.endpoint.routed = state.endpoint_serving;
    state.given().plan(&instance, &status, &observed, now())
}

fn every_state() -> impl Iterator<Item = State> {
    (1..=3u8).flat_map(|length| {
        let wanted = if length == 1 { 1 } else { 3 };
        ordered(length.into(), &every_cell()).into_iter().flat_map(move |cells| states(&cells, wanted))
    })
}

fn stopped(mut state: State, ordinals: &[u32]) -> State {
    for ordinal in ordinals {
        let cell = &mut state.cells[*ordinal as usize];
        cell.kind = match cell.kind {
            Kind::Serving | Kind::Unresponsive => Kind::Due,
            Kind::WipedServing => Kind::Wiped,
            Kind::LearnerServing | Kind::LearnerStarting => Kind::LearnerDue,
            Kind::Joining => Kind::JoinDue,
            Kind::Zombie => Kind::Outcast,
            other => panic!("{other:?} is not running"),
        };
    }
    settled(state)
}

#[test]
#[ignore = "second tier"]
fn request_delays_no_repair_and_backs_up_only_a_healthy_cluster() {
    let mut backups = 0;
    for state in every_state() {
        let expected = match plan(&state, false, None) {
            Step::Converged => Step::Act(Action::TakeFinalBackup),
            other => other,
        };
        backups += usize::from(expected == Step::Act(Action::TakeFinalBackup));
        assert_eq!(plan(&state, true, None), expected, "{state:?}");
    }
    assert!(backups > 0);
}

#[test]
#[ignore = "second tier"]
fn every_state_falls_asleep_without_repairs_and_wakes_from_every_step() {
    let mut walker = Walker::new();
    for start in every_state() {
        let (mut state, mut reached) = (start, Stage::Stopping);
        for steps in 0.. {
            assert!(steps < 4, "{start:?} does not fall asleep");
            assert_eq!(
                plan(&state, false, Some(reached)),
                Step::Act(Action::RecordHibernation { stage: Stage::Waking })
            );
            wakes(&mut walker, state);
            match plan(&state, true, Some(reached)) {
                Step::Act(Action::RemoveEndpoint) => (state.endpoint_serving, state.backends) = (false, 0),
                Step::Act(Action::ShutDownMembers { ordinals }) if !state.endpoint_serving => {
                    state = stopped(state, &ordinals);
                }
                Step::Act(Action::RecordHibernation { stage: Stage::Asleep }) => reached = Stage::Asleep,
                Step::Converged => break,
                other => panic!("{other:?} in {state:?}"),
            }
        }
        assert_eq!((reached, state.count(Kind::runs), state.endpoint_serving), (Stage::Asleep, 0, false), "{start:?}");
    }
}

/// A waking cluster is repaired like any other, except that its endpoint stays closed until a member serves.
fn wakes(walker: &mut Walker, mut state: State) {
    walker.arrives(state);
    loop {
        let (waking, ordinary) = (plan(&state, false, Some(Stage::Waking)), plan(&state, false, None));
        match (waking, ordinary) {
            (waking, Step::Act(Action::ServeEndpoint { .. })) if state.count(Kind::serves) == 0 => {
                return assert!(!matches!(waking, Step::Act(Action::ServeEndpoint { .. })), "{state:?}");
            }
            (Step::Act(action @ Action::RestartMembers { .. }), ordinary) => {
                assert_eq!(Step::Act(action.clone()), ordinary, "{state:?}");
                state = ideal(state, &action);
            }
            (waking, ordinary) => return assert_eq!(waking, ordinary, "{state:?}"),
        }
    }
}
