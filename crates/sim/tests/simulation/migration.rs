//! Migrations of an attached cluster.

use cetcd_sim::migration::{Counts, run};

#[test]
fn migrations_survive_crashes_failures_and_cut_links() {
    let mut counts = Counts::default();
    for seed in 0..80 {
        run(seed, &mut counts).unwrap();
    }
    assert!(counts.finished > 0 && counts.aborted > 0, "{counts:?}");
}
