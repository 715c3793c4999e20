//! Instances and Kubernetes objects that are deleted at any moment.

use cetcd_sim::{
    PlantedFlaw,
    deletions::{self, Bug, Counts},
};

#[test]
fn deleting_an_instance_keeps_every_acknowledged_write() {
    let mut counts = Counts::default();
    for seed in 0..18 {
        deletions::instances::run(seed, PlantedFlaw::None, &mut counts)
            .unwrap_or_else(|error| panic!("{seed}: {error}"));
    }
    assert!(counts.contains_key("kept in a snapshot") && counts.contains_key("kept in quarantine"), "{counts:?}");
}

#[test]
#[ignore = "second tier"]
fn a_deletion_that_loses_the_last_copy_is_caught() {
    let run = |seed| deletions::instances::run(seed, PlantedFlaw::QuarantineLosesData, &mut Counts::default());
    assert!((0..18).any(|seed| run(seed).is_err_and(|error| error.contains("write"))));
}

#[test]
#[ignore = "second tier"]
fn deleting_any_object_loses_no_acknowledged_write() {
    let mut counts = Counts::default();
    for seed in 0..12 {
        deletions::run(seed, None, &mut counts).unwrap();
    }
    let kinds = ["ConfigMap", "NetworkPolicy", "PodDisruptionBudget", "Service", "Secret", "claim", "pod"];
    for event in kinds.into_iter().chain(["all claims", "all Services", "change", "emergency backup"]) {
        assert!(counts.get(event).is_some_and(|count| *count > 0), "{event} is missing from {counts:?}");
    }
}

fn is_caught(bug: Bug, violation: &str) -> bool {
    let run = |seed| deletions::run(seed, Some(bug), &mut Counts::default());
    (0..30).any(|seed| run(seed).is_err_and(|error| error.contains(violation)))
}

#[test]
#[ignore = "second tier"]
fn overlooking_a_deleted_claim_is_caught() {
    assert!(is_caught(Bug::OverlooksDeletedClaims, "cetcd destroys the volume"));
}

#[test]
#[ignore = "second tier"]
fn pods_owned_by_the_anchor_are_caught() {
    assert!(is_caught(Bug::AnchorOwnsPods, "garbage collection ends member"));
}

#[test]
#[ignore = "second tier"]
fn a_write_lost_to_new_addresses_is_caught() {
    assert!(is_caught(Bug::DropsLogTail, "an acknowledged write is lost"));
}

#[test]
#[ignore = "second tier"]
fn overlooking_a_terminating_pod_is_caught() {
    assert!(is_caught(Bug::OverlooksTerminatingPods, "is started in a terminating pod"));
}

/// With this seed, the controller removes a member while a voter's pod is terminating.
#[test]
fn removal_does_not_count_on_a_terminating_voter() {
    assert_eq!(deletions::run(8_101_423, None, &mut Counts::default()), Ok(()));
}
