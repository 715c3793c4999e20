//! A restore in place whose cluster cannot serve the safety backup.

use cetcd_core::{
    Instance, Status,
    base::{log_end::LogEnd, presence::Presence},
    desired::instance::Restore,
    effects::action::Action,
    observed::{Health, Observed, Process, SurvivorState},
    recorded::{
        recovery::{QuorumState, Recovery, Survivor},
        status::{Preparation, RestoreState, Restoring},
    },
    report::{
        condition::{self, ConditionKind},
        reason::{Fact, Reason},
        suggestion::{RestoreData, RestoreStep},
    },
};

use super::healing::{NOW, decided, well};
use crate::{
    cluster::quorum_loss::assess,
    diagnosis::{next_step::NextStep, situation::Situation},
    plan::Step,
    testing::at,
};

type World = (Instance, Status, Observed);

const SURVIVOR: Survivor = Survivor {
    ordinal: 0,
    index: 9,
    revision: 9,
    complete_until: None,
    led: false,
    log_end: None,
    last_entry: None,
    may_trail_archive: false,
};

/// The quorum was lost `seconds` ago, during a restore. Each letter is a member: damaged, emptied or running.
fn outage(members: &str, seconds: i64) -> World {
    let (mut instance, mut status, mut observed) = well(u8::try_from(members.len()).unwrap());
    let (id, source) = ("restore".to_owned(), instance.id.clone());
    instance.generation = 2;
    instance.spec.requests.restore = Some(Restore {
        id: id.clone(),
        source,
        snapshot: "s".to_owned(),
        object: None,
        moment: None,
        recovery: None,
        restores_users: false,
        skip_backup: false,
    });
    let preparation = Preparation { fetched: true, has_served: true, ..Preparation::default() };
    status.restore = RestoreState::UnderWay(Restoring { id, preparation, ..Restoring::default() });
    observed.membership = None;
    for (member, letter) in observed.members.iter_mut().zip(members.chars()) {
        member.health = Health::NotServing(String::new());
        member.data = Presence::from_bool(letter != 'e');
        member.bad_data = (letter == 'd').then(|| "a corrupt page".to_owned());
        if letter != 'r' {
            member.process = Process::Exited { at: at(NOW), quick_exits: 3 };
        }
    }
    status.quorum = assess(&status, &observed, at(NOW - seconds)).into();
    (instance, status, observed)
}

fn fails(world: &World) -> bool {
    matches!(decided(world), Step::Act(Action::FailRestore { reason }) if reason.english().contains("--skip-backup"))
}

#[test]
fn restore_fails_at_once_if_no_quorum_can_return() {
    for members in ["d", "e", "der", "ddr", "erded"] {
        let mut world = outage(members, 1);
        assert!(fails(&world), "{members}: {:?}", decided(&world));
        world.0.spec.requests.restore.as_mut().unwrap().skip_backup = true;
        assert!(matches!(decided(&world), Step::Act(Action::StageRestore { .. })), "{members}");
    }
}

#[test]
fn restore_waits_five_minutes_for_a_quorum_that_may_return() {
    for members in ["r", "drr", "err"] {
        assert!(matches!(decided(&outage(members, 299)), Step::Wait { .. }), "{members}");
        assert!(fails(&outage(members, 300)), "{members}");
    }
}

#[test]
fn restore_does_not_wait_for_a_recovery_that_cannot_finish() {
    for (members, is_stuck) in [("dee", true), ("eee", true), ("ree", false)] {
        let mut world = outage(members, 1);
        world.1.quorum = QuorumState::Recovering(Recovery::new(SURVIVOR, at(NOW)));
        assert_eq!(fails(&world), is_stuck, "{members}");
    }
}

#[test]
fn recovery_from_the_archive_yields_to_members_that_have_its_writes() {
    let is_abandoned = |has_served: bool, logs: &[(u64, u64, u64)]| {
        let mut world = outage("rreee", 60);
        let wanted = world.0.spec.requests.restore.as_mut().unwrap();
        (wanted.skip_backup, wanted.recovery) = (true, Some(LogEnd { term: 3, index: 10 }));
        world.1.restore.in_progress_mut().unwrap().preparation.has_served = has_served;
        for (ordinal, &(commit, term, index)) in (0_u32..).zip(logs) {
            world.2.survivor_states.push(SurvivorState {
                ordinal,
                cluster_id: world.1.cluster_id.unwrap(),
                member_id: u64::from(ordinal),
                answers: true,
                learner: false,
                led: false,
                log_end: Some(LogEnd { term, index }),
                index: commit,
                revision: 7,
                peers: Vec::new(),
            });
        }
        matches!(decided(&world), Step::Act(Action::FailRestore { .. }))
    };
    assert!(!is_abandoned(false, &[(8, 3, 9)]));
    assert!(!is_abandoned(false, &[(8, 2, 12)]), "a deposed leader's tail is not the archived one");
    assert!(is_abandoned(false, &[(8, 3, 12)]));
    assert!(is_abandoned(false, &[(9, 3, 9), (8, 3, 12)]));
    assert!(is_abandoned(true, &[(8, 3, 9)]));
}

#[test]
fn recovery_from_damaged_files_is_not_suggested() {
    let (mut instance, mut status, _) = outage("d", 60);
    (instance.spec.requests.restore, status.restore) = (None, RestoreState::None);
    let QuorumState::Lost(loss) = &mut status.quorum else { panic!("the quorum is lost") };
    (loss.survivors, loss.unresponsive) = (vec![SURVIVOR], Vec::new());
    let damage = Reason::from(Fact::EndsOverItsData { ordinal: 0, times: 3, error: String::new() });
    condition::set(&mut status.conditions, ConditionKind::MembersHealthy, false, damage, at(NOW));
    let situation = Situation {
        instance: &instance,
        status: &status,
        task: None,
        snapshots: &["s"],
        outlook: crate::diagnosis::situation::RestoreOutlook::default(),
        now: at(NOW),
    };
    assert_eq!(situation.next_step(), Some(NextStep::Restore(RestoreStep::in_place(RestoreData::LATEST, true))));
}
