//! Each long operation, requested during each step of another.

use cetcd_sim::crossings::{self, Case, Counts, Operation};

fn assert_passes(case: &str) {
    let (outcome, trace) = case.parse::<Case>().unwrap().run(&mut Counts::default());
    let end = &trace[trace.len().saturating_sub(60)..];
    outcome.unwrap_or_else(|failure| panic!("{}\n{failure}", end.join("\n")));
}

#[test]
fn deletion_before_a_restores_check_revives_no_user() {
    assert_passes("1 restore LatchRestored delete");
}

#[test]
fn deletion_after_the_swap_keeps_the_replaced_writes() {
    assert_passes("3 restore RestoreMembers delete");
}

#[test]
fn deletion_during_a_stuck_restore_falls_back_to_the_safety_backup() {
    assert_eq!(crossings::delete_during_stuck_restore(1), Ok(()));
}

#[test]
fn copy_during_a_restore_revives_no_user() {
    assert_passes("1 restore RestoreMembers copy");
}

#[test]
fn copy_waits_for_the_restart_of_the_only_member() {
    assert_passes("1 upgrade RestartMembers copy");
}

#[test]
fn restore_starts_above_the_jump_of_a_recovery() {
    assert_passes("3 recover SwapBump restore");
}

#[test]
fn restore_of_stopped_members_keeps_their_users() {
    assert_passes("1 hibernate ShutDownMembers restore-without-backup");
}

#[test]
fn rescues_wait_for_a_task_that_they_cannot_end() {
    assert_passes("1 finish-migration Accepted delete");
    assert_passes("1 finish-migration Accepted restore");
    assert_passes("1 delete Accepted copy");
}

/// Walks the rows of these first operations.
fn walk(firsts: &[Operation]) {
    let mut counts = Counts::default();
    let mut failures = Vec::new();
    for &first in firsts {
        for &size in first.sizes() {
            failures.extend(crossings::walk(size, first, &mut counts));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(counts.contains_key("refused") && counts.contains_key("restored"), "{counts:?}");
}

/// The first operations that replace or remove the data.
const RESCUES: [Operation; 5] =
    [Operation::Restore, Operation::RestoreWithoutBackup, Operation::Copy, Operation::Recover, Operation::Delete];

#[test]
#[ignore = "second tier"]
fn every_operation_crosses_every_step_of_a_rescue() {
    walk(&RESCUES);
}

#[test]
#[ignore = "second tier"]
fn every_operation_crosses_every_step_of_a_planned_change() {
    let planned: Vec<Operation> = Operation::ALL.into_iter().filter(|first| !RESCUES.contains(first)).collect();
    walk(&planned);
}

#[test]
fn random_crossings_end_right() {
    for seed in 0..3 {
        crossings::run(seed, &mut Counts::default()).unwrap();
    }
}
