//! Members that crash-loop and have an intact database.

use cetcd_core::{
    Instance, Status,
    effects::action::Action,
    observed::{
        Health, Observed, Process,
        job::{Job, JobState},
    },
    recorded::{
        recovery::{QuorumState, Recovery, Survivor},
        salvage::DatabaseEnd,
    },
    report::suggestion::{RestoreData, RestoreStep},
};

use super::healing::{NOW, decided, none_serves};
use crate::{
    cluster::{quorum_loss::assess, salvage::databases_to_record},
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::{Step, failed_recovery},
    testing::{PlannerFixture, at},
};

type World = (Instance, Status, Observed);

fn record(world: &mut World) {
    world.1.failed_recovery = failed_recovery(&PlannerFixture::default().inputs(&world.0, &world.1, &world.2, at(NOW)));
    world.1.intact_databases = databases_to_record(&world.1, &world.2, at(NOW));
    if world.1.quorum.recovery().is_none() {
        world.1.quorum = assess(&world.1, &world.2, at(NOW)).into();
    }
}

/// The first members are damaged, with databases at these indexes. The others survive at index 7.
fn damaged(size: u8, indexes: &[u64]) -> World {
    let mut world = none_serves(size, &[], 0);
    for ((member, state), &index) in world.2.members.iter_mut().zip(&mut world.2.survivor_states).zip(indexes) {
        (member.process, member.health) = (Process::Exited { at: at(NOW), quick_exits: 3 }, Health::NotAsked);
        state.answers = false;
        member.bad_data = Some("the WAL is missing".to_owned());
        world.2.intact_databases.push((member.ordinal, DatabaseEnd { revision: 5, index }));
    }
    record(&mut world);
    world
}

fn next((instance, status, _): &World, is_salvaged: bool) -> Option<NextStep> {
    let outlook = RestoreOutlook { is_salvaged, ..RestoreOutlook::default() };
    Situation { instance, status, task: None, snapshots: &["older"], outlook, now: at(NOW + 600) }.next_step()
}

#[test]
fn newest_database_is_saved_unless_a_survivor_has_its_entries() {
    assert_eq!(decided(&damaged(1, &[9])), Step::Act(Action::SalvageDatabase { ordinal: 0 }));
    assert_eq!(decided(&damaged(3, &[8, 9])), Step::Act(Action::SalvageDatabase { ordinal: 1 }));
    let world = damaged(3, &[6, 7]);
    assert!(matches!(decided(&world), Step::Wait { .. }));
    assert_eq!(world.1.quorum.loss().unwrap().best_survivor().unwrap().ordinal, 2);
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
    assert_eq!(
        next(&world, false),
        Some(NextStep::Restore(RestoreStep::in_place(RestoreData::LATEST, true))),
        "the archive is newer"
    );
}

/// The only member has crashed five times in a minute, and no check finds damage.
fn crashing() -> World {
    let mut world = damaged(1, &[6]);
    world.2.members[0].bad_data = None;
    world.2.members[0].process = Process::Exited { at: at(NOW), quick_exits: 5 };
    (world.1.intact_databases, world.1.quorum) = Default::default();
    world.1.quorum = assess(&world.1, &world.2, at(NOW - 60)).into();
    record(&mut world);
    world
}

#[test]
fn unknown_error_of_etcd_saves_the_database_and_fails_the_request() {
    let mut world = crashing();
    (world.0.generation, world.0.spec.requests.recovery_asked) = (9, 9);
    world.2.members[0].unexplained_crash = true;
    record(&mut world);
    assert_eq!(decided(&world), Step::Act(Action::SalvageDatabase { ordinal: 0 }));
    assert!(world.1.is_recovery_requested(&world.0));
    record(&mut world);
    assert!(!world.1.is_recovery_requested(&world.0));
}

#[test]
fn any_other_error_saves_the_database_once_a_recovery_has_failed() {
    let mut world = crashing();
    assert_eq!(next(&world, false), Some(NextStep::FindCause));
    world.2.endpoint.backends.clear();
    let recovery = Recovery { forced_at: Some(at(NOW - 19)), ..Recovery::new(Survivor::default(), at(NOW - 20)) };
    world.1.quorum = QuorumState::Recovering(recovery);
    record(&mut world);
    assert!(world.1.recovery_failure().is_some());
    assert_eq!(decided(&world), Step::Act(Action::SalvageDatabase { ordinal: 0 }));
    assert_eq!(next(&world, false), Some(NextStep::AwaitSalvage));
    world.1.intact_databases[0].snapshot = Some("salvaged".to_owned());
    assert_eq!(next(&world, true), Some(NextStep::RecoverSalvage));

    (world.2.members[0].process, world.2.survivor_states[0].answers) = (Process::Running, true);
    record(&mut world);
    assert_eq!(next(&world, true), Some(NextStep::Wait), "the cause was fixed");
}

#[test]
fn member_with_a_damaged_database_is_not_chosen_over_a_sound_one() {
    let mut world = none_serves(3, &[], 0);
    (world.2.members[0].bad_data, world.2.survivor_states[0].index) = (Some("a corrupt page".to_owned()), 9);
    record(&mut world);
    assert_eq!(world.1.quorum.loss().unwrap().best_survivor().unwrap().ordinal, 1);
}
