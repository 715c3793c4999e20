//! Migrations of an attached cluster.

use cetcd_sim::migration::{Counts, run};

#[test]
#[ignore = "second tier"]
fn migrations_survive_crashes_cut_links_and_wiped_sources() {
    let mut counts = Counts::default();
    for seed in 0..120 {
        run(seed, &mut counts).unwrap();
    }
    assert!(counts.finished > 0 && counts.aborted > 0 && counts.recovered > 0 && counts.discarded > 0, "{counts:?}");
}
