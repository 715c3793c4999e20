//! Expiry and automatic patches, through the real handlers.

use cetcd_sim::upkeep::{self, Counts};

#[test]
#[ignore = "second tier"]
fn expiry_and_patching_survive_failures_and_crashes() {
    let mut counts = Counts::default();
    for seed in 0..90 {
        upkeep::run(seed, &mut counts).unwrap();
    }
    assert_eq!((counts.expired, counts.renewed, counts.patched), (30, 30, 30));
}
