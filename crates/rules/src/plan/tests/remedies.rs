//! Remedies for sick members, and the owner's `move-leader` while a member is sick. Member 2 leads.

use cetcd_core::{
    Instance, Status,
    desired::operation::{Operation, OperationKind},
    effects::action::Action,
    observed::{Health, Observed},
    recorded::{
        sickness::{Ailment, Chosen, CpuLoad, HeldBack, Obstacle, Remedy, Sick, Symptom, Transfer},
        status::Defragmenting,
    },
    report::{condition::ConditionKind, margin},
};

use super::healing::{NOW, well};
use crate::{
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::Step,
    testing::{PlannerFixture, at, client_address, status_while_waiting},
};

type World = (Instance, Status, Observed);

const TO_FIRST: Step = Step::Act(Action::MoveLeader { from: 2, to: 0, id: 0 });
const TO_SECOND: Step = Step::Act(Action::MoveLeader { from: 2, to: 1, id: 1 });

fn step((instance, status, observed): &World) -> Step {
    PlannerFixture::default().plan(instance, status, observed, at(NOW))
}

fn slow_disk(ordinal: u32) -> Ailment {
    Ailment::SlowDisk { ordinal, millis: 200, peer_millis: 5, directory: None }
}

fn with(ailments: &[Ailment]) -> World {
    let mut world = well(3);
    let sick = |ailment: &Ailment| Sick::new(ailment.clone(), at(NOW - 100));
    world.1.sickness.findings = ailments.iter().map(sick).collect();
    world.2.signs.present = ailments.iter().map(|ailment| (ailment.clone(), at(NOW - 100))).collect();
    world.2.signs.fit = vec![0, 1, 2];
    world.2.endpoint.avoided = Some(Vec::new());
    world
}

/// Member 0 has no link to the leader, and has been unresponsive for long enough to be restarted.
fn cut_off() -> World {
    let mut world = with(&[Ailment::FailedLink { ordinal: 0, other: 2 }]);
    world.2.members[0].health = Health::NotServing("no leader".to_owned());
    world.1.members[0].unresponsive_since = Some(at(NOW - 90));
    world.2.endpoint.backends.remove(0);
    world
}

fn requested(mut world: World, kind: OperationKind, member: Option<u32>) -> World {
    world.0.generation = 2;
    world.0.spec.cluster.operation = Some(Operation { generation: 2, kind, member });
    world
}

#[test]
fn leadership_leaves_a_slow_disk_only_for_a_member_known_to_be_sound() {
    let mut world = with(&[slow_disk(2)]);
    assert_eq!(step(&world), TO_FIRST);
    world.2.signs.fit = vec![1];
    assert_eq!(step(&world), TO_SECOND);
    world.2.signs.fit.clear();
    assert_eq!(step(&world), Step::Converged);

    assert_eq!(step(&with(&[slow_disk(2), Ailment::MissesChecks { ordinal: 0, times: 3, symptom: None }])), TO_SECOND);
}

#[test]
fn remedy_waits_for_drains_changes_its_backoff_and_the_owners_choice() {
    let obstacles: [fn(&mut World); 5] = [
        |world| world.2.draining = vec![1],
        |world| world.0.generation = 2,
        |world| world.1.refreshing = true,
        |world| world.1.sickness.transfer = Some(Transfer { at: at(NOW - 200), times: 2 }),
        |world| world.1.sickness.chosen = Some(Chosen { ordinal: 2, at: at(NOW - 50) }),
    ];
    for (place, obstacle) in obstacles.into_iter().enumerate() {
        let mut world = with(&[slow_disk(2)]);
        obstacle(&mut world);
        assert!(!matches!(step(&world), Step::Act(Action::MoveLeader { .. })), "obstacle {place}");
    }

    let mut world = with(&[slow_disk(2)]);
    world.1.sickness.chosen = Some(Chosen { ordinal: 2, at: at(NOW - 500) });
    assert_eq!(step(&world), TO_FIRST, "the disk became slow after the owner's choice");
}

#[test]
fn failed_link_moves_the_leadership_and_restarts_nobody() {
    let mut world = cut_off();
    assert_eq!(step(&world), TO_SECOND);
    world.2.signs.fit.clear();
    assert!(matches!(step(&world), Step::Wait { .. }));
}

#[test]
fn no_remedy_begins_during_a_defragmentation() {
    let mut world = cut_off();
    world.1.defragmenting = Some(Defragmenting { ordinal: 0, since: at(NOW - 1) });
    assert!(matches!(step(&world), Step::Wait { .. }));
}

#[test]
fn requested_transfer_does_not_wait_for_a_member_but_a_defragmentation_does() {
    assert_eq!(step(&requested(cut_off(), OperationKind::MoveLeader, None)), TO_SECOND);
    assert!(matches!(step(&requested(cut_off(), OperationKind::DefragmentMembers, None)), Step::Wait { .. }));
}

#[test]
fn requested_transfer_converges_while_a_member_is_down() {
    let (instance, status, observed) = requested(cut_off(), OperationKind::MoveLeader, Some(2));
    assert_eq!(
        status_while_waiting(&PlannerFixture::default().inputs(&instance, &status, &observed, at(NOW)))
            .observed_generation,
        2
    );
}

#[test]
fn sick_member_gets_the_leadership_only_by_name() {
    let transfer = |ailments: &[Ailment], member| step(&requested(with(ailments), OperationKind::MoveLeader, member));
    assert_eq!(transfer(&[slow_disk(0)], None), TO_SECOND);
    assert_eq!(transfer(&[slow_disk(0)], Some(0)), TO_FIRST);

    let both = [slow_disk(0), Ailment::MissesChecks { ordinal: 1, times: 3, symptom: None }];
    assert!(matches!(transfer(&both, None), Step::Act(Action::FailOperation { .. })));
}

#[test]
fn slow_follower_stays_a_backend_and_is_restarted_once_for_its_clients() {
    let mut world = with(&[slow_disk(0)]);
    world.1.sickness.findings[0].is_avoided = true;
    let route = |ordinals: &[u8]| {
        Step::Act(Action::ServeEndpoint {
            backends: ordinals.iter().copied().map(client_address).collect(),
            public: None,
        })
    };
    assert_eq!(step(&world), route(&[0, 1, 2]));
    world.2.endpoint.avoided = Some(vec![client_address(0)]);
    assert_eq!(step(&world), Step::Converged);

    world.2.endpoint.draining = vec![client_address(0)];
    assert_eq!(step(&world), route(&[1, 2]));
    world.2.endpoint.backends.remove(0);
    world.2.endpoint.avoided = Some(Vec::new());
    assert_eq!(step(&world), Step::Act(Action::MoveClients { ordinal: 0 }));

    world.1.sickness.moved_clients_at = Some(at(NOW - 10));
    assert_eq!(step(&world), route(&[0, 1, 2]));
}

#[test]
fn endpoint_keeps_a_flapping_member_if_no_other_serves() {
    let mut world = well(1);
    let ailment = Ailment::MissesChecks { ordinal: 0, times: 3, symptom: None };
    world.1.sickness.findings.push(Sick { is_avoided: true, ..Sick::new(ailment, at(0)) });
    assert_eq!(step(&world), Step::Converged);
}

#[test]
fn remedy_needs_present_evidence() {
    let mut world = with(&[slow_disk(2)]);
    world.2.signs.present.clear();
    assert_eq!(step(&world), Step::Converged);
}

#[test]
fn overloaded_member_stays_a_backend_and_an_unexplained_one_does_not() {
    let busy = CpuLoad { used: 95, waited: 0 };
    for (symptom, backends) in [
        (Some(Symptom::Overloaded(busy)), vec![0, 1, 2]),
        (Some(Symptom::ShortOfCpu(busy)), vec![1, 2]),
        (None, vec![1, 2]),
    ] {
        let mut world = with(&[]);
        world.2.members[0].health = Health::NotServing("timeout".to_owned());
        world.2.members[0].symptom = symptom;

        let backends = backends.into_iter().map(client_address).collect();
        assert_eq!(step(&world), Step::Act(Action::ServeEndpoint { backends, public: None }), "{symptom:?}");
    }
}

#[test]
fn transfer_that_is_held_back_is_recorded_with_its_obstacle() {
    let held_back = |change: fn(&mut World)| {
        let mut world = with(&[slow_disk(2)]);
        change(&mut world);
        status_while_waiting(&PlannerFixture::default().inputs(&world.0, &world.1, &world.2, at(NOW))).sickness.findings
            [0]
        .held_back
    };
    let transfer = |obstacle| Some(HeldBack { remedy: Remedy::Transfer(2), obstacle });

    assert_eq!(held_back(|_| ()), None);
    assert_eq!(
        held_back(|world| world.1.sickness.transfer = Some(Transfer { at: at(NOW - 9), times: 1 })),
        transfer(None)
    );
    assert_eq!(held_back(|world| world.0.generation = 2), transfer(Some(Obstacle::Change)));
    assert_eq!(held_back(|world| world.1.sickness.chosen = Some(Chosen { ordinal: 2, at: at(NOW - 50) })), None);
}

#[test]
fn one_read_proves_a_quorum_and_slow_members_never_lead_to_a_recovery() {
    for slow in [2, 3] {
        let (instance, mut status, mut observed) = with(&[]);
        for member in &mut observed.members[..slow] {
            member.health = Health::NotServing("timeout".to_owned());
            member.symptom = Some(Symptom::ShortOfCpu(CpuLoad { used: 5, waited: 90 }));
        }
        observed.membership.take_if(|_| slow == 3);
        for second in [0, 600] {
            status = status_while_waiting(&PlannerFixture::default().inputs(
                &instance,
                &status,
                &observed,
                at(NOW + second),
            ));
        }

        let outlook = RestoreOutlook::default();
        let situation =
            Situation { instance: &instance, status: &status, task: None, snapshots: &[], outlook, now: at(NOW + 600) };
        let expected = if slow == 3 { NextStep::CheckLoad } else { NextStep::CheckRequests };
        assert_eq!(situation.next_step(), Some(expected));
        assert_eq!(margin::failing_condition(&status.conditions, ConditionKind::Quorum).is_some(), slow == 3);
    }
}
