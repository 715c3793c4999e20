//! The steps that save the data of an instance before it is deleted.

use cetcd_core::{
    Instance, Status,
    base::presence::Presence,
    desired::{deletion::Deletion, instance::Restore},
    effects::action::Action,
    observed::{MemberData, Observed, ObservedEndpoint, Process},
    recorded::{
        deletion::{DeletionProgress, FailedAttempts, LastCopy},
        hibernation::{Hibernation, Stage},
        status::{RestoreState, Restoring},
    },
    report::reason::Fact,
};

use super::healing::{NOW, decided, none_serves, well};
use crate::{
    plan::{Step, deletion::choose_last_copy},
    testing::at,
};

type World = (Instance, Status, Observed);

fn requested(mut world: World, progress: DeletionProgress) -> World {
    let deletion = Deletion { generation: 2, requested_at: at(NOW), final_snapshot: None };
    world.0.spec.requests.deletion = Some(Box::new(deletion));
    world.1.deletion = Some(Box::new(DeletionProgress { generation: 2, ..progress }));
    world
}

fn saved(revision: i64) -> DeletionProgress {
    DeletionProgress { saved: vec![revision], ..DeletionProgress::default() }
}

fn failed(times: u32) -> DeletionProgress {
    let failed = FailedAttempts { times, at: at(NOW - 5), error: "denied".to_owned() };
    DeletionProgress { failed: Some(failed), ..DeletionProgress::default() }
}

fn commit(unsaved: Fact) -> Step {
    Step::Act(Action::CommitDeletion { unsaved: Some(unsaved.into()) })
}

#[test]
fn endpoint_closes_between_the_snapshot_and_its_check() {
    assert_eq!(decided(&requested(well(3), DeletionProgress::default())), Step::Act(Action::SaveBeforeDeletion));
    let mut world = requested(well(3), saved(7));
    assert_eq!(decided(&world), Step::Act(Action::RemoveEndpoint));
    world.2.endpoint = ObservedEndpoint::default();
    assert_eq!(decided(&world), Step::Act(Action::SaveBeforeDeletion));
}

#[test]
fn instance_that_never_served_keeps_nothing() {
    let mut world = requested(well(3), DeletionProgress::default());
    world.1.cluster_id = None;
    world.2.endpoint = ObservedEndpoint::default();
    assert_eq!(decided(&world), Step::Act(Action::CommitDeletion { unsaved: None }));
    world.1.may_have_formed = true;
    assert_eq!(decided(&world), commit(Fact::DeletionAwaitsMembers));
}

fn restore_wanted(instance: &Instance) -> Restore {
    Restore {
        id: "restore".to_owned(),
        source: instance.id.clone(),
        snapshot: "s".to_owned(),
        object: None,
        restores_users: false,
        skip_backup: false,
        moment: None,
        recovery: None,
    }
}

#[test]
fn committed_restore_continues_for_a_bounded_time() {
    let restoring_for = |seconds: i64| {
        let progress = DeletionProgress { down_since: Some(at(NOW - seconds)), ..DeletionProgress::default() };
        let mut world = requested(well(3), progress);
        world.0.spec.requests.restore = Some(restore_wanted(&world.0));
        let begun = Restoring { id: "restore".to_owned(), committed: true, ..Restoring::default() };
        world.1.restore = RestoreState::UnderWay(begun);
        world
    };
    assert_eq!(decided(&restoring_for(119)), Step::Act(Action::RemoveEndpoint));
    assert_eq!(decided(&restoring_for(120)), commit(Fact::DataHalfReplaced));
}

#[test]
fn restore_before_the_first_convergence_does_not_hide_the_data() {
    let mut world = requested(well(3), saved(7));
    world.0.spec.requests.restore = Some(restore_wanted(&world.0));
    world.1.observed_generation = 0;
    world.2.endpoint = ObservedEndpoint::default();
    assert_eq!(decided(&world), Step::Act(Action::SaveBeforeDeletion));
}

#[test]
fn failing_snapshot_commits_unless_it_was_requested() {
    let failure = Fact::FinalSnapshotFailed { error: "denied".to_owned() };
    assert_eq!(decided(&requested(well(3), failed(2))), Step::Act(Action::SaveBeforeDeletion));
    let mut world = requested(well(3), failed(3));
    assert_eq!(decided(&world), commit(failure.clone()));

    world.0.spec.requests.deletion.iter_mut().for_each(|request| request.final_snapshot = Some("mine".to_owned()));
    assert_eq!(decided(&world), Step::Act(Action::WithdrawDeletion { reason: failure.into() }));
}

#[test]
fn outage_delays_the_deletion_only_briefly() {
    let down_for = |seconds: i64| {
        let progress = DeletionProgress { down_since: Some(at(NOW - seconds)), ..DeletionProgress::default() };
        requested(none_serves(3, &[], 0), progress)
    };
    assert_eq!(decided(&down_for(5)), Step::Wait { until: Some(at(NOW + 15)) });
    assert_eq!(decided(&down_for(20)), commit(Fact::DeletionAwaitsMembers));

    let mut hopeless = down_for(0);
    hopeless.2.members.iter_mut().skip(1).for_each(|member| member.data = Presence::Absent);
    assert_eq!(decided(&hopeless), commit(Fact::DeletionAwaitsMembers));
}

#[test]
fn hibernated_instance_wakes_only_if_its_backup_falls_short() {
    let asleep = |progress| {
        let mut world = requested(none_serves(3, &[], 0), progress);
        world.1.hibernation = Some(Hibernation { stage: Stage::Asleep, since: at(0) });
        world.1.final_backup = Some("before-hibernation-1".to_owned());
        world.2.endpoint = ObservedEndpoint::default();
        world
    };
    assert_eq!(decided(&asleep(DeletionProgress::default())), Step::Act(Action::SaveBeforeDeletion));
    assert_eq!(decided(&asleep(failed(1))), Step::Act(Action::RecordHibernation { stage: Stage::Waking }));
}

#[test]
fn data_is_removed_only_after_the_disks_were_compared() {
    let stopped = |last_copy| {
        let mut world = requested(well(1), DeletionProgress { last_copy, ..saved(7) });
        world.0.spec.requests.deleting = true;
        world.2.endpoint = ObservedEndpoint::default();
        world.2.members[0].process = Process::Absent;
        decided(&world)
    };
    assert_eq!(stopped(LastCopy::Undecided), Step::Act(Action::KeepLastCopy));
    assert_eq!(stopped(LastCopy::Chosen(vec![0])), Step::Act(Action::KeepLastCopy));
    assert_eq!(stopped(LastCopy::NotNeeded), Step::Act(Action::RemoveMembers { ordinals: vec![0] }));
}

#[test]
fn newest_and_unreadable_disks_are_kept() {
    let disk = |revision: i64| {
        let index = revision.unsigned_abs();
        Some(MemberData { cluster_id: 1, member_id: 1, index, revision, peers: Vec::new(), log_end: None })
    };
    let disks = [(0, disk(7)), (1, disk(8)), (2, None)];
    assert_eq!(choose_last_copy(&saved(8), Some(1), &disks), LastCopy::NotNeeded);
    assert_eq!(choose_last_copy(&saved(7), Some(1), &disks), LastCopy::Chosen(vec![1]));

    let unsaved = DeletionProgress { unsaved: Fact::DeletionAwaitsMembers.into(), ..saved(8) };
    assert_eq!(choose_last_copy(&unsaved, Some(1), &disks), LastCopy::Chosen(vec![1, 2]));
    assert_eq!(choose_last_copy(&unsaved, Some(1), &[]), LastCopy::NotNeeded);
}
