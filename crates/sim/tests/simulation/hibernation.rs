//! Hibernation, through the real handlers.

#[test]
#[ignore = "second tier"]
fn hibernation_survives_failures_crashes_and_lost_data() {
    for seed in 0..80 {
        cetcd_sim::hibernation::run(seed).unwrap();
    }
}
