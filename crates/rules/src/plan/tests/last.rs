//! Tests the last rules, which run when no other rule applies.

use cetcd_core::{
    Instance, Status,
    effects::action::Action,
    observed::{Observed, Peer},
    recorded::{quarantine::Quarantined, status::Relief},
};

use super::healing::{NOW, well};
use crate::{
    plan::{Decision, Step, decide},
    testing::{PlannerFixture, at},
};

fn decision((instance, status, observed): &(Instance, Status, Observed)) -> Decision {
    decide(&PlannerFixture::default().inputs(instance, status, observed, at(NOW)))
}

/// The rule that waits, and why.
fn waits(world: &(Instance, Status, Observed)) -> (&'static str, String) {
    let Decision { rule, because, step, .. } = decision(world);
    assert!(matches!(step, Step::Wait { .. }), "{step:?}");
    (rule.unwrap().name, because.english())
}

#[test]
fn members_that_should_restart_go_on_while_none_can_be_spared() {
    let mut world = well(3);
    world.1.members.iter_mut().for_each(|record| record.run.quota_bytes += 1);
    // A manually added fourth voter is down, so the quorum needs all three members.
    let away = Peer { id: 99, urls: vec!["https://10.0.0.9:2380".to_owned()], learner: false, started: true };
    world.2.membership.as_mut().unwrap().push(away);
    let (rule, because) = waits(&world);
    assert!(rule == "await-roll" && because.contains("taken offline safely"), "{rule}: {because}");
}

#[test]
fn quarantined_data_is_removed_once_its_time_is_over() {
    let mut world = well(3);
    let name = "20200101T000000Z-1".to_owned();
    world.1.quarantined = vec![Quarantined {
        name: name.clone(),
        since: at(0),
        running_since: Some(cetcd_core::base::running_time::RunningTime(0)),
        is_last_copy: false,
    }];
    world.2.quarantine.names = Some(vec![name.clone()]);
    assert_eq!(decision(&world).step, Step::Act(Action::DropQuarantined { name }));
}

#[test]
fn after_a_failed_try_to_free_space_the_next_one_is_waited_for() {
    let mut world = well(3);
    world.2.out_of_space = vec![0];
    world.1.relief = Some(Relief { revision: 0, at: at(NOW), defragmented: Vec::new(), longest: 0, failures: 1 });
    assert_eq!(waits(&world).0, "await-space");
}
