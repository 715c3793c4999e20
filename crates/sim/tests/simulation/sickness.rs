//! Slow disks, failing links and flapping members.

use std::ops::Range;

use cetcd_sim::sickness;

fn run(seeds: Range<u64>) {
    let mut counts = sickness::Counts::default();
    let failures: Vec<String> = seeds.filter_map(|seed| sickness::run(seed, &mut counts).err()).collect();

    assert_eq!(failures, [""; 0]);
    assert_eq!(counts.len(), 11, "{counts:?}");
}

#[test]
fn each_fault_is_relieved_and_equally_slow_members_are_left_alone() {
    run(0..12);
}

#[test]
#[ignore = "second tier"]
fn remedies_keep_their_rules_in_all_circumstances() {
    run(12..180);
}
