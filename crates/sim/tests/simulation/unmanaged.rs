//! Attached and released clusters.

use cetcd_sim::{
    attached_upkeep,
    unmanaged::{Counts, run},
};

#[test]
#[ignore = "second tier"]
fn attached_and_released_clusters_keep_their_members_and_last_copies() {
    for seed in 0..60 {
        run(seed, &mut Counts::default()).unwrap();
    }
}

#[test]
fn upkeep_of_an_attached_cluster_ends_with_the_consent_or_a_fault() {
    for seed in 0..3 {
        attached_upkeep::run(seed, &mut attached_upkeep::Counts::default()).unwrap();
    }
}

#[test]
#[ignore = "second tier"]
fn upkeep_of_an_attached_cluster_keeps_its_rules_in_storms() {
    for seed in 3..45 {
        attached_upkeep::run(seed, &mut attached_upkeep::Counts::default()).unwrap();
    }
}
