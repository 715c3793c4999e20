//! Deleted claims and namespaces, recreated Services, and volumes that cannot grow.

use cetcd_core::{
    Instance, Status,
    base::{
        log_end::LogEnd,
        presence::{Doubt, Presence},
    },
    desired::operation::Pause,
    effects::action::{Action, NewAddress},
    observed::{Drift, Health, Observed, PodDrift, Process, SurvivorState, objects::Expansion},
    recorded::objects::Emergency,
    report::{condition::ConditionKind, reason::Reason},
};

use super::healing::{NOW, decided, well};
use crate::{
    cluster::quorum_loss,
    plan::Step,
    testing::{PlannerFixture, at, finding},
};

type World = (Instance, Status, Observed);

const WAITS: Step = Step::Wait { until: None };

/// A cluster in which these claims were deleted, after its backup was requested.
fn with_deleted_claims(size: u8, ordinals: &[u32]) -> World {
    let mut world = well(size);
    world.2.objects.deleted_claims = ordinals.to_vec();
    world.1.objects.emergency = Some(Emergency { snapshot: "emergency".to_owned(), for_namespace: false });
    world
}

fn reason_of((instance, status, observed): &World, kind: ConditionKind) -> String {
    let given = PlannerFixture::default();
    let found = finding(&given.inputs(instance, status, observed, at(NOW)), kind);
    found.failure().map_or_default(Reason::english)
}

#[test]
fn a_deleted_claim_is_backed_up_and_moved_before_any_restart() {
    let mut world = with_deleted_claims(1, &[0]);
    world.0.spec.cluster.tuning.max_txn_ops = Some(999);
    let backup = world.1.objects.emergency.take();
    assert_eq!(decided(&world), Step::Act(Action::RequestEmergencyBackup));
    world.1.objects.emergency = backup;
    assert_eq!(decided(&world), Step::Act(Action::RetireMember { ordinal: 0 }));
    world.1.members[0].retired = true;
    assert_eq!(decided(&world), Step::Act(Action::Place));
}

#[test]
fn healthy_members_leave_deleted_claims_one_at_a_time() {
    let mut world = with_deleted_claims(3, &[0, 1, 2]);
    world.1.members[0].retired = true;
    assert_eq!(decided(&world), Step::Act(Action::Place));
}

#[test]
fn an_unreachable_member_with_a_deleted_claim_is_retired_at_once() {
    let mut world = with_deleted_claims(3, &[0]);
    let member = &mut world.2.members[0];
    (member.process, member.health) = (Process::Unknown, Health::NotServing(String::new()));
    member.data = Presence::Unknown(Doubt::Unobserved { since: at(NOW), error: String::new() });
    world.2.endpoint.backends.remove(0);
    assert_eq!(decided(&world), Step::Act(Action::RetireMember { ordinal: 0 }));
}

#[test]
fn a_paused_instance_is_protected_but_not_moved() {
    let mut world = with_deleted_claims(1, &[0]);
    world.0.spec.meta.pause = Some(Pause { since: at(NOW), note: String::new() });
    assert_eq!(decided(&world), WAITS);
    assert!(reason_of(&world, ConditionKind::ClaimsKept).contains("`cetcd resume etcd-abcd1234`"));
    world.2.drift = Some(Drift { objects: "a budget".to_owned(), is_due: true, pods: PodDrift::default() });
    assert_eq!(decided(&world), Step::Act(Action::ApplyObjects));
    world.1.objects.emergency = None;
    assert_eq!(decided(&world), Step::Act(Action::RequestEmergencyBackup));
}

#[test]
fn a_deleted_namespace_gets_its_own_backup_and_no_move() {
    let mut world = with_deleted_claims(1, &[0]);
    world.2.objects.deleted_namespace = Some("etcd".to_owned());
    assert_eq!(decided(&world), Step::Act(Action::RequestEmergencyBackup));
    world.1.objects.emergency.as_mut().unwrap().for_namespace = true;
    assert_eq!(decided(&world), WAITS);
    assert!(reason_of(&world, ConditionKind::NamespaceKept).contains("namespace etcd was deleted"));
}

#[test]
fn new_addresses_are_recorded() {
    let mut world = well(1);
    let ip = [10, 0, 0, 9].into();
    let addresses = vec![NewAddress { ordinal: None, ip }, NewAddress { ordinal: Some(0), ip }];
    world.2.objects.new_addresses.clone_from(&addresses);
    assert_eq!(decided(&world), Step::Act(Action::RecordAddresses { addresses }));
}

#[test]
fn readdressed_members_recover_only_if_every_voter_was_compared() {
    for (readdressed, answering, logs, recovers) in
        [(true, 3, 3, true), (true, 3, 2, false), (true, 2, 2, false), (false, 3, 3, false)]
    {
        let (instance, mut status, mut observed) = well(3);
        let peers = observed.membership.take().unwrap();
        for (record, member) in status.members.iter_mut().zip(&mut observed.members) {
            record.peer.set_port(9);
            member.health = Health::NotServing(String::new());
        }
        let state = |ordinal: u32| SurvivorState {
            ordinal,
            cluster_id: status.cluster_id.unwrap(),
            member_id: ordinal.into(),
            answers: true,
            learner: false,
            led: false,
            log_end: (ordinal < logs).then_some(LogEnd { term: 2, index: 8 + u64::from(ordinal == 1) }),
            index: 7 + u64::from(ordinal == 2),
            revision: 5,
            peers: peers.clone(),
        };
        observed.survivor_states = (0..answering).map(state).collect();
        status.objects.readdressed = readdressed;
        status.quorum = quorum_loss::assess(&status, &observed, at(NOW - 60)).into();
        let step = decided(&(instance, status, observed));
        assert_eq!(
            matches!(&step, Step::Act(Action::BeginRecovery { from }) if from.ordinal == 1),
            recovers,
            "{step:?}"
        );
    }
}

#[test]
fn a_refused_expansion_restarts_no_member_and_blocks_no_change() {
    let mut world = well(3);
    world.0.spec.cluster.disk_size_gb = 4;
    let small = world.0.spec.run_config(0);
    for (record, member) in world.1.members.iter_mut().zip(&mut world.2.members) {
        (record.run, member.started_with) = (small.clone(), Some(small.config_line()));
    }
    (world.0.spec.cluster.disk_size_gb, world.2.objects.volume_gb) = (8, Some(4));
    let all = world.2.endpoint.backends.clone();
    world.2.endpoint.backends.remove(0);
    for expansion in [Expansion::Pending, Expansion::Refused("no expansion".to_owned())] {
        world.2.objects.expansion = expansion;
        assert_eq!(decided(&world), WAITS);
    }
    world.1.objects = crate::cluster::objects::status_to_record(&world.0.spec, &world.1, &world.2);
    world.2.endpoint.backends = all;
    assert_eq!(decided(&world), Step::Converged);
    assert!(reason_of(&world, ConditionKind::VolumesExpanded).contains("back to 4 GB"));
    world.0.spec.cluster.size = 5;
    assert_eq!(decided(&world), Step::Act(Action::Place));
}
