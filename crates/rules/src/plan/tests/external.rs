//! Every small state of an external cluster, with and without a request of its owner.

use cetcd_core::{
    Instance, Status,
    desired::operation::{Operation, OperationKind, Pause},
    effects::action::Action,
    observed::{
        Observed,
        survey::{Alarms, Reply},
    },
    testing::attachment,
};

use crate::{
    cluster::policies::Policies,
    diagnosis::checks::attached::tests::{recorded, refused, serving, survey, url},
    plan::{RULES, Scope, Step},
    testing::{PlannerFixture, at, policies_with_open_window},
};

mod upkeep;

type World = (Instance, Status, Observed);

#[derive(Debug, Clone, Copy)]
enum Member {
    Serving,
    Fragmented,
    WithoutQuorum,
    Down,
    InOtherCluster,
    RejectsLogin,
    NeverReached,
}

const MEMBERS: [Member; 7] = [
    Member::Serving,
    Member::Fragmented,
    Member::WithoutQuorum,
    Member::Down,
    Member::InOtherCluster,
    Member::RejectsLogin,
    Member::NeverReached,
];

const OPERATIONS: [OperationKind; 6] = [
    OperationKind::DefragmentMembers,
    OperationKind::CompactHistory,
    OperationKind::DisarmNoSpace,
    OperationKind::DisarmCorrupt,
    OperationKind::RestartMembers,
    OperationKind::MoveLeader,
];

fn world(members: &[Member], alarms: Alarms) -> World {
    let reply = |(id, member): (u64, &Member)| {
        let mut reply = match member {
            Member::Serving | Member::Fragmented => serving(id),
            Member::WithoutQuorum => {
                Reply::NotServing { member_id: id, has_leader: false, error: "no leader".to_owned() }
            }
            Member::Down => refused(),
            Member::InOtherCluster => Reply::OtherCluster(8),
            Member::RejectsLogin => Reply::Rejected,
            Member::NeverReached => return None,
        };
        if let (Reply::Serving(serving), Member::Fragmented) = (&mut reply, member) {
            serving.database_bytes_in_use = 1 << 20;
        }
        Some((url(id), reply))
    };
    let mut survey = survey(members.len() as u64, (1..).zip(members).filter_map(reply));
    survey.alarms = Some(alarms);
    let endpoints: Vec<_> = survey.contacts.iter().map(|contact| contact.url.clone()).collect();
    let mut world = recorded(&attachment(&endpoints), &Status::default(), &survey, 0);
    (world.1.observed_generation, world.2.backup_policy) = (1, true);
    world
}

fn every_world() -> impl Iterator<Item = World> {
    let alarms = [(0, false), (1, false), (0, true), (1, true)];
    let pick = |size: u32, number: usize| (0..size).map(|at| MEMBERS[number / 7_usize.pow(at) % 7]).collect::<Vec<_>>();
    let all = (1..=3).flat_map(move |size| (0..7_usize.pow(size)).map(move |number| pick(size, number)));
    all.flat_map(move |members| {
        alarms.map(|(full, corrupt)| world(&members, Alarms { out_of_space: (1..=full).collect(), corrupt }))
    })
}

/// Every automatic repair is turned on, and the maintenance window is open.
fn eager() -> PlannerFixture {
    let policies = Policies { automatic_recovery: true, isolate_expired: true, ..policies_with_open_window() };
    PlannerFixture { policies, may_refresh: true, ..PlannerFixture::default() }
}

fn requested(mut world: World, kind: OperationKind, member: Option<u32>) -> World {
    world.0.generation = 2;
    world.0.spec.cluster.operation = Some(Operation { generation: 2, kind, member });
    world
}

/// Follows the planner until it has converged, long after any member went down.
fn actions(given: &PlannerFixture, (instance, mut status, observed): World) -> Vec<Action> {
    let mut done = Vec::new();
    loop {
        let action = match given.plan(&instance, &status, &observed, at(3600)) {
            Step::Act(action) => action,
            Step::Converged => return done,
            wait @ Step::Wait { .. } => panic!("{wait:?} in {status:?}"),
        };
        let operation = Operation::in_progress(&instance, &status).expect("an action needs a request");
        status.operation = match &action {
            Action::FailOperation { reason } => Some(operation.failed_progress(&status, reason.clone())),
            action => operation.progress_after(&status, action),
        };
        done.push(action);
        assert!(done.len() <= 3, "{done:?}");
    }
}

#[test]
#[ignore = "second tier"]
fn no_state_leads_to_a_change_without_a_request() {
    let (given, mut count) = (eager(), 0);
    for world in every_world() {
        for bits in 0..32 {
            let (mut instance, mut status, mut observed) = world.clone();
            let bit = |n: u32| bits & (1 << n) != 0;
            (instance.spec.requests.deleting, observed.backup_policy) = (bit(0), bit(1));
            if bit(2) {
                // Desired state that the API refuses for an external cluster.
                let spec = &mut instance.spec;
                (spec.cluster.size, spec.cluster.auth.enabled, spec.requests.recovery_asked) = (5, Some(true), 2);
                instance.generation = 2;
            }
            instance.spec.meta.pause = bit(3).then(|| Pause { since: at(0), note: String::new() });
            if bit(4) {
                // A request that has finished.
                let operation = Operation { generation: instance.generation, kind: OPERATIONS[0], member: None };
                (instance.spec.cluster.operation, status.observed_generation) = (Some(operation), instance.generation);
            }
            let expected = match (bit(0), bit(1)) {
                (true, _) => Step::Act(Action::Forget),
                (false, false) => Step::Act(Action::CreateBackupPolicy),
                (false, true) => Step::Converged,
            };
            assert_eq!(given.plan(&instance, &status, &observed, at(3600)), expected, "{bits} {status:?}");
            count += 1;
        }
    }
    assert_eq!(count, (7 + 49 + 343) * 4 * 32);
}

#[test]
fn request_leads_only_to_the_requested_change() {
    let given = eager();
    for world in every_world() {
        for (kind, member) in OPERATIONS.into_iter().flat_map(|kind| [(kind, None), (kind, Some(0))]) {
            for action in actions(&given, requested(world.clone(), kind, member)) {
                let is_requested = match (kind, &action) {
                    (OperationKind::DefragmentMembers, Action::Defragment { ordinal }) => {
                        let members = &world.2.members;
                        let up = members.iter().filter(|member| member.serving().is_some()).count();
                        member.is_none_or(|named| named == *ordinal) && up == members.len()
                    }
                    (OperationKind::DefragmentMembers, Action::FailOperation { .. })
                    | (OperationKind::CompactHistory, Action::Compact)
                    | (OperationKind::DisarmNoSpace, Action::DisarmSpace)
                    | (OperationKind::DisarmCorrupt, Action::DisarmCorrupt) => true,
                    _ => false,
                };
                assert!(is_requested, "{action:?} for {kind:?} in {:?}", world.1);
            }
        }
    }
}

#[test]
fn leader_is_defragmented_last() {
    let world = requested(world(&[Member::Serving; 3], Alarms::default()), OperationKind::DefragmentMembers, None);
    assert_eq!(actions(&eager(), world), [1, 2, 0].map(|ordinal| Action::Defragment { ordinal }));
}

#[test]
fn defragmentation_waits_briefly_for_a_member_then_fails() {
    let world = world(&[Member::Serving, Member::Serving, Member::Down], Alarms::default());
    let (instance, status, observed) = requested(world, OperationKind::DefragmentMembers, Some(1));
    assert_eq!(eager().plan(&instance, &status, &observed, at(29)), Step::Wait { until: None });
    assert!(matches!(eager().plan(&instance, &status, &observed, at(30)), Step::Act(Action::FailOperation { .. })));
}

#[test]
fn only_reviewed_rules_apply_to_external_clusters() {
    let names: Vec<_> = RULES.iter().filter(|rule| rule.scope != Scope::Hosted).map(|rule| rule.name).collect();
    assert_eq!(
        names,
        [
            "observe",
            "detach",
            "finish-job",
            "await-maintenance",
            "backup-policy",
            "operate-external",
            "defragment-external"
        ]
    );
}

#[test]
fn defragmentation_that_finds_no_member_fails() {
    let listed = world(&[Member::Serving], Alarms::default());
    let mut unlisted = world(&[Member::Down], Alarms::default());
    unlisted.1.external.as_mut().unwrap().members.clear();
    for (world, member) in [(unlisted, None), (listed, Some(7))] {
        let (instance, status, observed) = requested(world, OperationKind::DefragmentMembers, member);
        let step = eager().plan(&instance, &status, &observed, at(3600));
        assert!(matches!(step, Step::Act(Action::FailOperation { .. })), "{step:?}");
    }
}
