//! The revision bump between the forced start and the end of a recovery.

use cetcd_core::{
    recorded::{
        recovery::{Attempts, Bump},
        v2::V2Data,
    },
    report::reason::{Fact, Reason},
};

use super::*;
use crate::plan::bump::describe_outcome;

type World = (Instance, Status, Observed);

const END: Step = Step::Act(Action::EndRecovery { forced: true });

/// Member 1 was forced, and serves alone if it runs.
fn forced(survivor: Kind, bump: Bump) -> World {
    let under = Some(Under { ordinal: 1, forced: true, serves: matches!(survivor, Kind::Left(_)) });
    let mut world = State { under, routed: false, ..loss(&[Kind::Lost, survivor, Kind::Lost]) }.build();
    *world.1.quorum.bump_mut().unwrap() = bump;
    world
}

fn staged() -> Bump {
    Bump::Staged(Attempts::default())
}

fn with_bumped_data(mut world: World) -> World {
    world.2.members[1].restored = Some(world.1.quorum.recovery().unwrap().bump_token(&world.0.id));
    if let Health::Serving(serving) = &mut world.2.members[1].health {
        (serving.cluster_id, serving.revision) = (CLUSTER + 1, 1_000_000_007);
        world.2.membership = None;
    }
    world
}

fn step_after(seconds: i64, (instance, status, observed): &World) -> Step {
    PlannerFixture::default().plan(instance, status, observed, at(NOW + seconds))
}

fn step(world: &World) -> Step {
    step_after(0, world)
}

fn outcome((instance, status, observed): &World) -> Vec<Fact> {
    describe_outcome(instance, status, observed).into_facts()
}

#[test]
fn bump_is_staged_swapped_in_and_started_before_the_end() {
    assert_eq!(step(&forced(Kind::Left(7), Bump::default())), Step::Act(Action::StageBump { ordinal: 1 }));
    assert_eq!(step(&forced(Kind::Left(7), staged())), Step::Act(Action::StopMembers { ordinals: vec![1] }));
    assert_eq!(step(&forced(Kind::Dead, staged())), Step::Act(Action::SwapBump { ordinal: 1 }));

    // Staging may take longer than a forced start is given.
    let swapped = with_bumped_data(forced(Kind::Dead, staged()));
    assert_eq!(step_after(3600, &swapped), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
    let serving = with_bumped_data(forced(Kind::Left(7), staged()));
    assert_eq!((step(&serving), outcome(&serving)), (END, vec![Fact::RevisionBumped { revision: 1_000_000_007 }]));
}

#[test]
fn swap_is_recognised_after_its_record_was_dropped() {
    assert_eq!(step(&with_bumped_data(forced(Kind::Left(7), Bump::default()))), END);
}

#[test]
fn survivor_with_every_write_gets_no_bump() {
    let world = forced(Kind::Left(7), Bump::Unneeded);
    assert_eq!((step(&world), outcome(&world)), (END, Vec::new()));
}

#[test]
fn failed_bump_ends_the_recovery_and_names_its_cause() {
    let exhausted = || Attempts::exhausted(Reason::quoting("no space"));
    for bump in [Bump::Due(exhausted()), Bump::Staged(exhausted())] {
        let world = forced(Kind::Left(7), bump);
        assert_eq!((step(&world), outcome(&world)), (END, vec![Fact::WatchesMustRestart, Fact::quoting("no space")]));
    }
}

#[test]
fn v2_data_is_not_given_up_for_a_bump() {
    let mut world = forced(Kind::Left(7), Bump::default());
    world.1.v2_data = Some(V2Data::Present);
    assert_eq!((step(&world), outcome(&world)), (END, vec![Fact::WatchesMustRestart, Fact::BumpDropsV2Data]));
}

#[test]
fn half_done_swap_is_never_given_up() {
    let world = forced(Kind::Lost, Bump::Staged(Attempts::exhausted(Reason::default())));
    assert_eq!(step(&world), Step::Act(Action::SwapBump { ordinal: 1 }));
}
