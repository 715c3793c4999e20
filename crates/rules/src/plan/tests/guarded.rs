//! The endpoint of a new or restored cluster opens only once authentication is as desired.

use cetcd_core::{
    Instance, Status,
    desired::instance::Auth,
    effects::action::Action,
    observed::{Observed, ObservedEndpoint},
    recorded::status::AppliedPassword,
};

use super::healing::{decided, well};
use crate::plan::Step;

/// A cluster that was just made or restored, whose endpoint is still closed; authentication is to be on.
fn closed(auth: Option<bool>) -> (Instance, Status, Observed) {
    let mut world = well(3);
    world.0.spec.cluster.auth = Auth { enabled: Some(true), password_generation: 1, ..Auth::default() };
    world.2.endpoint = ObservedEndpoint::default();
    world.2.auth = auth;
    world
}

fn lets_in(plan: &Step) -> bool {
    matches!(plan, Step::Act(Action::ServeEndpoint { .. }))
}

#[test]
fn authentication_is_turned_on_before_the_endpoint_opens() {
    let mut world = closed(Some(false));
    assert_eq!(decided(&world), Step::Act(Action::EnableAuth));
    world.2.auth = Some(true);
    let cluster_id = world.1.cluster_id.unwrap();
    world.1.root_password = Some(AppliedPassword { cluster_id, generation: 1 });
    assert!(lets_in(&decided(&world)));
}

#[test]
fn what_was_turned_on_in_the_cluster_before_a_restore_opens_nothing() {
    let mut world = closed(Some(false));
    world.1.root_password = Some(AppliedPassword { cluster_id: 0xdead, generation: 1 });
    assert_eq!(decided(&world), Step::Act(Action::EnableAuth));
}

#[test]
fn the_endpoint_stays_closed_while_the_state_of_authentication_is_unknown() {
    assert!(!lets_in(&decided(&closed(None))));
    let mut one_left = closed(Some(false));
    one_left.2.members.truncate(1);
    assert!(!lets_in(&decided(&one_left)), "one of three can turn nothing on");
}

#[test]
fn an_endpoint_that_crashed_opens_again_though_auth_was_turned_off_by_hand() {
    let mut world = closed(Some(false));
    world.2.endpoint.routed = true;
    assert!(lets_in(&decided(&world)));
}
