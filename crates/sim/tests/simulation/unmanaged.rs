//! Attached and released clusters.

use cetcd_sim::unmanaged::{Counts, run};

#[test]
#[ignore = "second tier"]
fn attached_and_released_clusters_keep_their_members_and_last_copies() {
    for seed in 0..60 {
        run(seed, &mut Counts::default()).unwrap();
    }
}
