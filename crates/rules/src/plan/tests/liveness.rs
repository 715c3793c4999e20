//! Frozen and busy members, and crash loops without a known cause.

use cetcd_core::{
    Instance, Status,
    effects::action::Action,
    observed::{Health, Observed, Process, liveness::Liveness},
    recorded::{
        recovery::{QuorumLoss, QuorumState},
        status::Replaced,
    },
    report::{
        condition::{Condition, ConditionKind},
        disk::Room,
    },
    security::certificates::CertificateFileState,
};

use super::healing::{NOW, decided, none_serves, spoilt, unresponsive};
use crate::{
    diagnosis::{next_step::NextStep, situation::Situation},
    plan::{Step, unresponsive::BUSY_TIMEOUT},
    testing::{PlannerFixture, at, conditions},
};

type World = (Instance, Status, Observed);

fn with(mut world: World, ordinal: usize, [frozen_seconds, idle_seconds, stalled_seconds]: [u32; 3]) -> World {
    world.2.members[ordinal].liveness =
        Some(Liveness { frozen_seconds, idle_seconds, stalled_seconds, waits_for_disk: false });
    world
}

fn is_restarted(world: &World) -> bool {
    matches!(decided(world), Step::Act(Action::EndUnresponsive { .. }))
}

fn members_healthy((instance, status, observed): &World) -> String {
    let found = conditions(&PlannerFixture::default().inputs(instance, status, observed, at(NOW)));
    found.into_iter().find(|(kind, ..)| *kind == ConditionKind::MembersHealthy).unwrap().2.english()
}

#[test]
fn cluster_is_unhealthy_between_the_removal_of_a_member_and_its_replacement() {
    let mut world = unresponsive(600);
    world.1.members.remove(1);
    world.2.members.remove(1);
    world.1.observed_generation = world.0.generation;
    assert_eq!(members_healthy(&world), "the cluster has only 2 of its 3 members");
    world.0.generation += 1;
    assert_eq!(members_healthy(&world), "", "a pending resize may add the member");
}

#[test]
fn frozen_member_is_restarted_after_seven_seconds() {
    assert!(!is_restarted(&with(unresponsive(6), 1, [6; 3])));
    assert!(is_restarted(&with(unresponsive(6), 1, [7; 3])));
    assert!(is_restarted(&with(none_serves(1, &[0], 6), 0, [7; 3])));
    assert!(!is_restarted(&with(unresponsive(1), 1, [600; 3])), "the instance may just have been resumed");
}

#[test]
fn frozen_member_is_restarted_even_if_no_member_responds() {
    let world = with(none_serves(3, &[0, 1, 2], 6), 2, [7; 3]);
    assert_eq!(decided(&world), Step::Act(Action::EndUnresponsive { ordinal: 2 }));
}

#[test]
fn restarts_of_a_frozen_member_back_off() {
    let after = |seconds| {
        let mut world = with(unresponsive(30), 1, [seconds; 3]);
        world.1.members[1].restarted_unresponsive = 2;
        is_restarted(&world)
    };
    assert_eq!([27, 28].map(after), [false, true]);
}

#[test]
fn member_that_makes_progress_is_never_restarted() {
    assert!(!is_restarted(&with(unresponsive(86_400), 1, [0, 2, 2])));
    assert!(!is_restarted(&with(none_serves(1, &[0], 86_400), 0, [0, 2, 2])));
}

#[test]
fn busy_member_without_progress_is_restarted_after_half_an_hour() {
    assert_eq!(BUSY_TIMEOUT.as_secs(), 1800);
    assert!(!is_restarted(&with(unresponsive(3600), 1, [0, 0, 1799])));
    assert!(is_restarted(&with(unresponsive(3600), 1, [0, 0, 1800])));
    assert!(!is_restarted(&with(unresponsive(1799), 1, [0, 0, 86_400])), "it served until then");
}

#[test]
fn idle_member_gets_the_full_timeout_after_its_last_work() {
    assert!(!is_restarted(&with(unresponsive(59), 1, [0, 600, 600])));
    assert!(!is_restarted(&with(unresponsive(600), 1, [0, 59, 59])));
    assert!(is_restarted(&with(unresponsive(600), 1, [0, 60, 60])));
    assert!(!is_restarted(&with(none_serves(3, &[], 0), 0, [0, 3600, 3600])), "it only lacks a quorum");
}

#[test]
fn status_names_the_next_step_and_its_time() {
    let shows =
        |world: World, text: &str| assert!(members_healthy(&world).contains(text), "{}", members_healthy(&world));
    shows(with(unresponsive(2), 1, [3; 3]), "is frozen and will be restarted by 1970-01-12T13:46:45Z");
    shows(with(unresponsive(90), 1, [0, 0, 0]), "will not be restarted while it makes progress");
    shows(with(unresponsive(90), 1, [0, 0, 90]), "is busy. It will be restarted by 1970-01-12T14:15:10Z");
    shows(unresponsive(20), "will be restarted by 1970-01-12T13:47:20Z unless it recovers");
}

#[test]
fn restore_is_not_suggested_while_the_only_member_is_silent() {
    let suggested = |liveness| {
        let (instance, mut status, mut observed) = with(none_serves(1, &[0], 600), 0, liveness);
        observed.survivor_states.clear();
        let (since, unresponsive) = (at(NOW - 600), vec![0]);
        let (lost, survivors, misplaced, joined_at, strangers) = Default::default();
        let outage = QuorumLoss {
            since,
            joined_at,
            strangers,
            listed: true,
            voters: 1,
            lost,
            unresponsive,
            survivors,
            misplaced,
        };
        status.quorum = QuorumState::Lost(outage);
        let found = conditions(&PlannerFixture::default().inputs(&instance, &status, &observed, at(NOW)));
        status.conditions =
            found.into_iter().map(|(kind, holds, reason)| Condition::new(kind, holds, reason, since)).collect();
        Situation {
            instance: &instance,
            status: &status,
            task: None,
            snapshots: &[],
            outlook: crate::diagnosis::situation::RestoreOutlook::default(),
            now: at(NOW),
        }
        .next_step()
    };
    assert_eq!(suggested([0, 0, 0]), Some(NextStep::ReadLogs));
    assert_eq!(suggested([0, 0, 600]), Some(NextStep::ReadLogs));
    assert_eq!(suggested([0, 600, 600]), Some(NextStep::ReadLogs));
}

fn crashing(times: u32) -> World {
    let mut world = spoilt(times);
    (world.2.members[1].bad_data, world.2.members[1].unexplained_crash) = (None, true);
    world
}

#[test]
fn unexplained_crash_loop_leads_to_replacement_after_five_crashes() {
    assert_eq!(decided(&crashing(4)), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
    assert!(members_healthy(&crashing(4)).contains("is replaced after 5 crashes"));
    assert_eq!(decided(&crashing(5)), Step::Act(Action::Quarantine { ordinals: vec![1] }));
}

#[test]
fn crash_loop_with_another_possible_cause_keeps_the_member() {
    let causes: [fn(&mut World); 8] = [
        |world| world.2.quarantine.room = Some(Room { size: 1 << 30, free: 1 << 20 }),
        |world| {
            world.2.quarantine.room = Some(Room { size: 1 << 34, free: 1 << 30 });
            world.2.members[1].disk_bytes = 1 << 31;
        },
        |world| world.2.members[1].presents = CertificateFileState::Ended,
        |world| world.2.members[1].trusts_no_ca = true,
        |world| {
            world.1.members[1].run.quota_bytes += 1;
            world.2.members[1].started_with = Some(world.1.members[1].run.config_line());
        },
        |world| world.1.members[1].moved_from = Some(world.1.members[1].run.version.clone()),
        |world| world.1.members[1].replaced = Some(Replaced { times: 3, last: at(NOW - 100) }),
        |world| {
            world.2.members[0].process = Process::Exited { at: at(NOW), quick_exits: 9 };
            world.2.members[0].health = Health::NotAsked;
        },
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        let mut world = crashing(9);
        cause(&mut world);
        assert!(!matches!(decided(&world), Step::Act(Action::Quarantine { .. })), "cause {number}");
    }
}
