//! Several control planes, and nodes that are lost.

use cetcd_sim::replicas::{Counts, run};

#[test]
#[ignore = "second tier"]
fn no_leader_acts_after_its_epoch_and_members_on_lost_nodes_are_replaced() {
    let mut counts = Counts::default();
    for seed in 0..60 {
        run(seed, true, &mut counts).unwrap_or_else(|failure| panic!("{failure}"));
    }
    assert!(counts.woken > 20 && counts.replaced > 10, "{counts:?}");
}

/// The leader is paused between its plan and the stop of a member. Meanwhile a node is lost, which only its predecessor sees.
#[test]
fn a_leader_is_not_judged_by_what_a_deposed_one_saw() {
    run(3177, true, &mut Counts::default()).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
#[ignore = "second tier"]
fn without_the_fences_a_leader_that_wakes_up_is_caught() {
    let is_caught =
        |seed| run(seed, false, &mut Counts::default()).is_err_and(|failure| failure.contains("epoch has passed"));
    assert!((0..200).any(is_caught));
}
