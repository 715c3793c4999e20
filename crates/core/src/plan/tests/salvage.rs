//! Members that crash-loop on their WAL and have an intact database.

use super::healing::{NOW, decided, none_serves};
use crate::{
    Instance, Status,
    action::Action,
    job::{Job, JobState},
    next_step::{NextStep, Outlook, Situation},
    observed::{Health, Observed, Process},
    plan::Step,
    recovery::assess,
    salvage::{DatabaseEnd, noted},
    testing::at,
};

type World = (Instance, Status, Observed);

fn record(world: &mut World) {
    world.1.intact_databases = noted(&world.1, &world.2, at(NOW));
    world.1.quorum = assess(&world.1, &world.2, at(NOW)).into();
}

/// The first members are damaged, with databases at these indexes. The others survive at index 7.
fn damaged(size: u8, indexes: &[u64]) -> World {
    let mut world = none_serves(size, &[], 0);
    for ((member, state), &index) in world.2.members.iter_mut().zip(&mut world.2.survivor_states).zip(indexes) {
        (member.process, member.health) = (Process::Exited { at: at(NOW), quick_exits: 3 }, Health::NotAsked);
        state.answers = false;
        world.2.intact_databases.push((member.ordinal, DatabaseEnd { revision: 5, index }));
    }
    record(&mut world);
    world
}

fn next((instance, status, _): &World, is_salvaged: bool) -> Option<NextStep> {
    let outlook = Outlook { is_salvaged, ..Outlook::default() };
    Situation { instance, status, task: None, snapshots: &["older"], outlook, now: at(NOW + 600) }.next_step()
}

#[test]
fn newest_database_is_saved_unless_a_survivor_has_its_entries() {
    assert_eq!(decided(&damaged(1, &[9])), Step::Act(Action::SalvageDatabase { ordinal: 0 }));
    assert_eq!(decided(&damaged(3, &[8, 9])), Step::Act(Action::SalvageDatabase { ordinal: 1 }));
    let world = damaged(3, &[6, 7]);
    assert!(matches!(decided(&world), Step::Wait { .. }));
    assert_eq!(world.1.quorum.loss().unwrap().choice().unwrap().ordinal, 2);
    assert_eq!(next(&world, false), Some(NextStep::Recover));
}

#[test]
fn member_is_not_restarted_while_its_database_is_copied() {
    let mut world = damaged(1, &[9]);
    world.2.members[0].process = Process::Exited { at: at(NOW - 600), quick_exits: 3 };
    assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: vec![0] }));
    world.2.jobs.push(Job {
        action: Action::SalvageDatabase { ordinal: 0 },
        started_at: at(NOW),
        state: JobState::Running,
    });
    assert!(matches!(decided(&world), Step::Wait { .. }));
}

#[test]
fn older_snapshot_is_not_suggested_before_the_database_is_saved() {
    let mut world = damaged(1, &[9]);
    // A restart cancels the check of the files.
    world.2.intact_databases.clear();
    record(&mut world);
    assert_eq!(next(&world, false), Some(NextStep::AwaitSalvage));
    world.1.intact_databases[0].snapshot = Some("salvaged".to_owned());
    assert_eq!(next(&world, true), Some(NextStep::RecoverSalvage));
    assert_eq!(next(&world, false), Some(NextStep::RestoreWithoutBackup { snapshot: None }), "the archive is newer");
}
