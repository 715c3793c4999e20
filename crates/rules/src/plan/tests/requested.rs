//! Operations that a person asks for, and the pause.

use cetcd_core::{
    Instance, Status,
    desired::operation::{Operation, OperationKind, Pause},
    effects::action::Action,
    observed::{Health, Observed, ObservedPublic, Process},
    recorded::internet::PublicRoute,
    security::certificates::CertificateFileState,
};

use super::healing::{NOW, decided, well};
use crate::{
    plan::Step,
    testing::{at, client_address, why_waits},
};

type World = (Instance, Status, Observed);

/// Three members, of which the last leads.
fn asked(kind: OperationKind, member: Option<u32>) -> World {
    let mut world = well(3);
    world.0.generation = 2;
    world.0.spec.cluster.operation = Some(Operation { generation: 2, kind, member });
    world
}

/// The steps until the cluster converges. No member is disturbed while it leads or gets new clients.
fn steps(mut world: World) -> Vec<String> {
    let mut steps = Vec::new();
    while let Step::Act(action) = decided(&world) {
        let (instance, status, observed) = &mut world;
        let mut done = action.clone();
        match action {
            Action::ServeEndpoint { backends, .. } => observed.endpoint.backends = backends,
            Action::MoveLeader { to, .. } => {
                for member in &mut observed.members {
                    let Health::Serving(serving) = &mut member.health else { panic!("it serves") };
                    serving.leader = member.ordinal == to;
                }
                steps.push(format!("lead {to}"));
            }
            Action::RollMember { ordinal } | Action::Defragment { ordinal } => {
                assert!(!observed.member(ordinal).unwrap().leads());
                assert!(!observed.endpoint.backends.contains(&status.member(ordinal).unwrap().client));
                steps.push(format!("{} {ordinal}", done.name()));
                if matches!(done, Action::RollMember { .. }) {
                    done = Action::RestartMembers { ordinals: vec![ordinal] };
                }
            }
            other => steps.push(other.name().to_owned()),
        }
        let progress =
            Operation::in_progress(instance, status).and_then(|operation| operation.progress_after(status, &done));
        status.operation = progress.or(status.operation.take());
        assert!(steps.len() < 10, "{steps:?}");
    }
    assert_eq!(decided(&world), Step::Converged);
    steps
}

#[test]
fn members_restart_once_each_and_the_leader_last() {
    let all = ["roll_member 0", "roll_member 1", "lead 0", "roll_member 2"];
    assert_eq!(steps(asked(OperationKind::RestartMembers, None)), all);
    assert_eq!(steps(asked(OperationKind::RestartMembers, Some(1))), ["roll_member 1"]);
}

#[test]
fn members_are_defragmented_outside_the_window_and_however_little_it_frees() {
    let all = ["defragment 0", "defragment 1", "lead 0", "defragment 2"];
    assert_eq!(steps(asked(OperationKind::DefragmentMembers, None)), all);
}

#[test]
fn leadership_goes_to_the_named_member_or_to_any_other() {
    assert_eq!(steps(asked(OperationKind::MoveLeader, Some(1))), ["lead 1"]);
    assert_eq!(steps(asked(OperationKind::MoveLeader, None)), ["lead 0"]);
    assert_eq!(steps(asked(OperationKind::MoveLeader, Some(2))), [""; 0]);
}

#[test]
fn an_operation_is_over_once_another_change_takes_its_place() {
    let mut world = asked(OperationKind::CompactHistory, None);
    assert_eq!(steps(world.clone()), ["compact"]);
    world.0.generation += 1;
    assert_eq!(steps(world), [""; 0]);
}

#[test]
fn an_unresponsive_member_restarts_on_request_and_no_other_does_meanwhile() {
    for named in [0, 1] {
        let mut world = asked(OperationKind::RestartMembers, Some(named));
        world.2.members[0].health = Health::NotServing("no answer".to_owned());
        world.1.members[0].unresponsive_since = Some(at(NOW - 5));
        world.2.endpoint.backends.remove(0);
        let expected =
            if named == 0 { Step::Act(Action::EndUnresponsive { ordinal: 0 }) } else { Step::Wait { until: None } };
        assert_eq!(decided(&world), expected);
    }
}

fn paused() -> World {
    let mut world = well(3);
    world.0.spec.meta.pause = Some(Pause { since: at(0), note: "a new disk".to_owned() });
    world
}

#[test]
fn a_member_of_a_paused_instance_stays_down() {
    let (instance, status, mut observed) = paused();
    (observed.members[0].process, observed.members[0].health) = (Process::Absent, Health::NotAsked);
    assert!(why_waits(&instance, &status, &observed, at(NOW)).contains("a new disk"));
}

#[test]
fn pause_right_after_a_recovery_still_admits_clients() {
    let mut world = paused();
    let backends = std::mem::take(&mut world.2.endpoint.backends);
    assert_eq!(decided(&world), Step::Act(Action::ServeEndpoint { backends, public: None }));
}

#[test]
fn a_pause_keeps_no_public_address_open_that_has_to_be_closed() {
    let mut world = paused();
    let route = PublicRoute { listen: client_address(9), allowed: Vec::new() };
    world.2.endpoint.public = Some(ObservedPublic { route, serving: true, error: None });
    assert!(matches!(decided(&world), Step::Act(Action::ServeEndpoint { public: None, .. })));
}

#[test]
fn a_pause_holds_back_renewed_certificates_but_not_a_revocation() {
    let mut world = paused();
    world.2.endpoint.revocations = Some(0);
    world.2.members[1].presents = CertificateFileState::OtherCertificates;
    assert!(matches!(decided(&world), Step::Wait { .. }));
    world.2.issued.revocations = 1;
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1] }));
    world.2.members[1].presents = CertificateFileState::Same;
    assert_eq!(decided(&world), super::connections::closes(1, 0));
    world.2.endpoint.revocations = Some(1);
    assert!(matches!(decided(&world), Step::Wait { .. }));
}
