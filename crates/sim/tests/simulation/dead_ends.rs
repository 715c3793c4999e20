//! The commands that the status suggests, sent to the real handlers.

use cetcd_sim::{
    PlantedFlaw,
    dead_ends::{self, Counts, PlantedBug},
};

const SEEDS: u64 = 120;

fn first_violation(mistake: PlantedBug) -> String {
    (0..SEEDS).find_map(|seed| dead_ends::run(seed, mistake, &mut Counts::default()).err()).unwrap()
}

#[test]
#[ignore = "second tier"]
fn suggested_commands_lead_to_a_healthy_or_deleted_instance() {
    let mut counts = Counts::default();
    for seed in 0..SEEDS {
        dead_ends::run(seed, PlantedBug::None, &mut counts).unwrap();
    }
    for step in ["resume", "password", "recover", "restore", "delete"] {
        assert!(counts.0.contains_key(step), "{step} was never suggested: {counts:?}");
    }
    for case in ["killed before backup", "lost before backup", "cancelled before backup"] {
        assert!(counts.0.contains_key(case), "no scenario reached `{case}`: {counts:?}");
    }
}

#[test]
#[ignore = "second tier"]
fn restore_that_drops_its_safety_backup_is_caught() {
    let run = |seed| {
        dead_ends::run(seed, PlantedBug::World(PlantedFlaw::ForgetsThatClusterServed), &mut Counts::default()).err()
    };
    // These seeds block the safety backup.
    let violation = (3..SEEDS).step_by(4).find_map(run).unwrap();
    assert!(violation.contains("commits without its safety backup"), "{violation}");
}

#[test]
#[ignore = "second tier"]
fn suggestion_that_the_handler_refuses_is_caught() {
    let violation = first_violation(PlantedBug::RecoverWithoutSurvivor);
    assert!(violation.contains("the suggested `cetcd recover"), "{violation}");
}

#[test]
#[ignore = "second tier"]
fn state_without_a_suggestion_is_caught() {
    let violation = first_violation(PlantedBug::SilentAboutPause);
    assert!(violation.contains("neither healthy nor deleted"), "{violation}");
}

#[test]
#[ignore = "second tier"]
fn advice_for_a_fault_that_destroys_nothing_loses_no_write() {
    let mut counts = Counts::default();
    for seed in 0..SEEDS {
        dead_ends::harmless::run(seed, PlantedBug::None, &mut counts).unwrap();
    }
    for step in ["remove the fault", "find the cause"] {
        assert!(counts.0.contains_key(step), "`{step}` was never suggested: {counts:?}");
    }
}

#[test]
#[ignore = "second tier"]
fn recovery_without_evidence_is_caught() {
    let run = |seed| dead_ends::harmless::run(seed, PlantedBug::RecoverWithoutEvidence, &mut Counts::default()).err();
    let violation = (0..SEEDS).find_map(run).unwrap();
    assert!(violation.contains("can lose data, although none is gone"), "{violation}");
}
