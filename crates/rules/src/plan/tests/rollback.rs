//! Tests when a failing upgrade is abandoned, and which version the members return to.

use cetcd_core::{
    EtcdVersion, Instance, Status,
    effects::action::Action,
    observed::{Health, Observed, Process},
    recorded::status::{FailedUpgrade, UpgradeSnapshot, UpgradeState},
};

use super::healing::{decided, well};
use crate::{
    cluster::unresponsive::TIMEOUT,
    plan::{Step, rollback::MAX_QUICK_EXITS},
    testing::{at, client_address},
};

type World = (Instance, Status, Observed);

const NOW: i64 = 1_000_000;
const OLD: EtcdVersion = EtcdVersion::new(3, 5, 16);
const PATCH: EtcdVersion = EtcdVersion::new(3, 5, 30);
const MINOR: EtcdVersion = EtcdVersion::new(3, 6, 16);

/// Moves member `ordinal` to the wanted version; it serves with it.
fn move_on(world: &mut World, ordinal: usize) {
    let run = world.1.run_config(&world.0.spec);
    world.2.members[ordinal].started_with = Some(run.config_line());
    world.1.members[ordinal].run = run;
}

/// An upgrade of `size` members to `to`. The first `done` serve with it, and the next has exited `quick_exits` times.
fn upgrading(size: u8, to: EtcdVersion, done: usize, quick_exits: u32) -> World {
    let mut world = well(size);
    (world.0.generation, world.0.spec.cluster.version, world.0.spec.requests.upgrades) = (2, to.clone(), 1);
    let snapshot = UpgradeSnapshot {
        version: to,
        upgrade: world.0.spec.requests.upgrades,
        name: String::new(),
        bytes: 1,
        taken_at: at(0),
        taken_with: None,
    };
    world.1.upgrade = UpgradeState::Secured(snapshot);
    (0..=done).for_each(|ordinal| move_on(&mut world, ordinal));
    world.1.members[done].moved_from = Some(OLD);
    world.2.members[done].process = Process::Exited { at: at(NOW), quick_exits };
    world.2.members[done].health = Health::NotAsked;
    let gone = client_address(u8::try_from(done).unwrap());
    world.2.endpoint.backends.retain(|backend| *backend != gone);
    if size == 1 {
        (world.2.membership, world.2.endpoint.backends) = (None, vec![gone]);
    }
    world
}

fn abandoned(ordinal: u32, back_to: Option<EtcdVersion>) -> Step {
    Step::Act(Action::AbandonUpgrade { ordinal, back_to })
}

/// Records the result of abandoning the upgrade.
fn abandon(world: &mut World, ordinal: usize) {
    let (upgrade, version) = (world.0.spec.requests.upgrades, world.0.spec.cluster.version.clone());
    world.1.upgrade = UpgradeState::Abandoned(FailedUpgrade {
        upgrade,
        version,
        back_to: Some(OLD),
        reason: "".into(),
        at: at(NOW),
        is_healed: false,
    });
    world.1.members[ordinal].run.version = OLD;
    world.1.members[ordinal].moved_from = None;
}

#[test]
fn a_member_that_keeps_ending_with_the_new_version_ends_the_upgrade_and_not_before() {
    assert!(matches!(decided(&upgrading(3, PATCH, 0, MAX_QUICK_EXITS - 1)), Step::Wait { .. }));
    assert_eq!(decided(&upgrading(3, PATCH, 0, MAX_QUICK_EXITS)), abandoned(0, Some(OLD)));
}

#[test]
fn so_does_one_that_runs_with_it_and_does_not_serve_for_a_minute() {
    let unresponsive = |seconds: i64| {
        let mut world = upgrading(3, PATCH, 0, 0);
        world.2.members[0].process = Process::Running;
        world.2.members[0].health = Health::NotServing("no answer".to_owned());
        world.1.members[0].unresponsive_since = Some(at(NOW - seconds));
        world
    };
    assert!(matches!(decided(&unresponsive(TIMEOUT.as_secs() - 1)), Step::Wait { .. }));
    assert_eq!(decided(&unresponsive(TIMEOUT.as_secs())), abandoned(0, Some(OLD)));
}

#[test]
fn busy_or_once_frozen_member_does_not_fail_the_upgrade() {
    let is_abandoned = |frozen_seconds, restarts| {
        let mut world = upgrading(3, PATCH, 0, 0);
        world.2.members[0].process = Process::Running;
        world.2.members[0].health = Health::NotServing("no answer".to_owned());
        world.2.members[0].liveness =
            Some(cetcd_core::observed::liveness::Liveness { frozen_seconds, ..Default::default() });
        world.1.members[0].unresponsive_since = Some(at(NOW - 600));
        world.1.members[0].restarted_unresponsive = restarts;
        decided(&world) == abandoned(0, Some(OLD))
    };
    assert_eq!([is_abandoned(0, 0), is_abandoned(10, 0), is_abandoned(10, 1)], [false, false, true]);
}

#[test]
fn a_member_that_served_with_it_and_dies_later_is_only_started_again() {
    let mut world = upgrading(3, PATCH, 0, MAX_QUICK_EXITS);
    world.1.members[0].moved_from = None;
    assert!(!matches!(decided(&world), Step::Act(Action::AbandonUpgrade { .. })));
}

#[test]
fn from_the_next_minor_version_the_way_is_back_while_another_serves_with_the_former() {
    assert_eq!(decided(&upgrading(3, MINOR, 1, MAX_QUICK_EXITS)), abandoned(1, Some(OLD)));
    assert_eq!(decided(&upgrading(3, MINOR, 2, MAX_QUICK_EXITS)), abandoned(2, None), "all others were raised");
    assert_eq!(
        decided(&upgrading(3, PATCH, 2, MAX_QUICK_EXITS)),
        abandoned(2, Some(OLD)),
        "a patch is no step of data"
    );
    assert_eq!(decided(&upgrading(1, MINOR, 0, MAX_QUICK_EXITS)), abandoned(0, Some(OLD)), "it never served");
}

// The simulation's seed 30301: such a member was started again and again for ever.
#[test]
fn a_member_that_has_no_way_back_and_ends_over_its_files_is_quarantined_once_the_upgrade_was_abandoned() {
    let mut world = upgrading(3, MINOR, 2, MAX_QUICK_EXITS);
    world.2.members[2].bad_data = Some("found data inconsistency with peers".to_owned());
    assert_eq!(decided(&world), abandoned(2, None));
    world.1.upgrade = UpgradeState::Abandoned(FailedUpgrade {
        upgrade: 1,
        version: MINOR,
        back_to: None,
        reason: "".into(),
        at: at(NOW),
        is_healed: false,
    });
    assert_eq!(decided(&world), Step::Act(Action::Quarantine { ordinals: vec![2] }));
}

#[test]
fn what_was_abandoned_rests_with_everyone_back_on_the_former_version() {
    let mut world = upgrading(3, PATCH, 1, MAX_QUICK_EXITS);
    abandon(&mut world, 1);
    world.2.members[1].process = Process::Exited { at: at(0), quick_exits: 0 };
    assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
    world.2.members[1] = well(3).2.members.remove(1);
    world.2.endpoint.backends = [1, 2].map(client_address).to_vec();
    // The rollback takes no snapshot.
    assert_eq!(decided(&world), Step::Act(Action::RollMember { ordinal: 0 }));
    move_on(&mut world, 0);
    world.2.endpoint.backends = (0..3).map(client_address).collect();
    assert_eq!(decided(&world), Step::Converged);
}

#[test]
fn another_try_and_another_version_begin_anew() {
    let mut world = upgrading(3, PATCH, 0, MAX_QUICK_EXITS);
    abandon(&mut world, 0);
    assert_eq!(*world.1.version(&world.0.spec), OLD);
    world.0.spec.requests.upgrades += 1;
    assert_eq!(*world.1.version(&world.0.spec), PATCH);
    (world.0.spec.requests.upgrades, world.0.spec.cluster.version) = (1, MINOR);
    assert_eq!(*world.1.version(&world.0.spec), MINOR);
}
