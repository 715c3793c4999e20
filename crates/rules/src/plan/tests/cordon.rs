//! Members on cordoned nodes, and the members that a shrinking cluster keeps.

use cetcd_core::{
    Instance, Status,
    base::presence::{Doubt, Presence},
    desired::owner::Owner,
    effects::action::Action,
    observed::{Health, Observed, Process, objects::CordonedMember},
    recorded::{
        objects::DrainSnapshot,
        sickness::{Ailment, Sick},
    },
    report::{
        condition::{self, ConditionKind},
        reason::Fact,
    },
};

use super::healing::{NOW, decided, well};
use crate::{
    cluster::{
        quorum_loss,
        slots::{assign_slots, hand_over_slot},
    },
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::{Step, decide},
    testing::{PlannerFixture, at, conditions, finding},
};

type World = (Instance, Status, Observed);

/// A healthy cluster in the subnets a, b and c, whose desired size is `wanted`.
fn cordoned(members: u8, wanted: u8, ordinals: &[u32]) -> World {
    let mut world = well(members);
    let subnets = ["a", "b", "c"].map(str::to_owned);
    for (record, subnet) in world.1.members.iter_mut().zip(subnets.iter().cycle()) {
        record.subnet_id.clone_from(subnet);
    }
    world.0.spec.cluster.subnet_ids = subnets.to_vec();
    world.0.spec.cluster.size = wanted;

    let on_node = |ordinal| CordonedMember {
        ordinal,
        node: "node1".to_owned(),
        is_evicted: false,
        is_stranded: false,
        has_zone: false,
        untaint: None,
    };
    world.2.objects.cordoned = ordinals.iter().copied().map(on_node).collect();
    world
}

fn evict(world: &mut World, index: usize) {
    let member = &mut world.2.members[index];
    member.process = Process::Unknown;
    member.data = Presence::Unknown(Doubt::Unobserved { since: at(NOW - 100), error: "no node fits".to_owned() });
    member.health = Health::NotServing("connection refused".to_owned());
}

/// The members that stay after all handovers.
fn kept(world: &mut World) -> Vec<u32> {
    while let Step::Act(Action::HandOverPlace { from, to }) = decided(world) {
        hand_over_slot(&world.0, &mut world.1, from, to);
    }
    assign_slots(&world.0, &world.1).kept.iter().map(|record| record.ordinal).collect()
}

#[test]
fn single_member_is_backed_up_at_the_cordon_and_a_late_eviction() {
    let requests = |world: &World| decided(world) == Step::Act(Action::RequestDrainSnapshot);
    let snapshot = |age| Some(DrainSnapshot { name: "before-drain".to_owned(), at: at(NOW - age) });
    assert!(!requests(&cordoned(3, 3, &[0])));

    let mut world = cordoned(1, 1, &[0]);
    assert!(requests(&world));
    world.1.objects.drain_snapshot = snapshot(3600);
    assert_eq!(decided(&world), Step::Converged);

    world.2.members[0].data = Presence::Unknown(Doubt::Terminating { since: at(NOW) });
    assert!(requests(&world));
    world.1.objects.drain_snapshot = snapshot(1);
    assert!(!requests(&world));
}

#[test]
fn advice_for_moving_a_member_fits_its_owner() {
    for (owner, advice) in [(None, "`cetcd resize etcd-abcd1234 3`"), (Some(Owner::default()), "`spec.size`")] {
        let (mut instance, status, observed) = cordoned(1, 1, &[0]);
        instance.spec.meta.owner = owner;
        let given = PlannerFixture::default();
        let found = finding(&given.inputs(&instance, &status, &observed, at(NOW)), ConditionKind::NodesSchedulable);
        let reason = found.failure().unwrap();
        assert!(reason.english().contains(advice), "{reason}");
    }
}

#[test]
fn drained_single_member_needs_an_uncordon_and_no_restore() {
    let mut world = cordoned(1, 1, &[0]);
    evict(&mut world, 0);
    let (instance, mut status, mut observed) = world;
    observed.objects.cordoned[0].is_stranded = true;
    observed.membership = None;
    status.quorum = quorum_loss::assess(&status, &observed, at(NOW)).into();

    let given = PlannerFixture::default();
    let inputs = given.inputs(&instance, &status, &observed, at(NOW));
    let cause = finding(&inputs, ConditionKind::NodesSchedulable).failure().unwrap().clone();
    let found = conditions(&inputs);
    assert!(cause.english().contains("`kubectl uncordon node1`"), "{cause}");
    assert!(found.contains(&(ConditionKind::Quorum, false, cause)), "{found:?}");

    for (kind, holds, reason) in found {
        condition::set(&mut status.conditions, kind, holds, reason, at(NOW));
    }
    let situation = Situation {
        instance: &instance,
        status: &status,
        task: None,
        snapshots: &["daily"],
        outlook: RestoreOutlook::default(),
        now: at(NOW + 3600),
    };
    assert_eq!(situation.next_step(), Some(NextStep::Uncordon));
}

#[test]
fn shrinking_keeps_as_few_cordoned_members_as_possible() {
    for (members, wanted) in [(3, 1), (5, 1), (5, 3), (7, 5)] {
        for mask in 0..1_u32 << members {
            let ordinals: Vec<u32> = (0..u32::from(members)).filter(|ordinal| mask & (1 << ordinal) != 0).collect();
            let staying = kept(&mut cordoned(members, wanted, &ordinals));

            let unavoidable = ordinals.len().saturating_sub(usize::from(members - wanted));
            assert_eq!(staying.len(), usize::from(wanted));
            assert_eq!(staying.iter().filter(|one| ordinals.contains(one)).count(), unavoidable, "{ordinals:?}");
        }
    }
}

#[test]
fn shrinking_keeps_the_spread_over_zones() {
    for (members, wanted, ordinal, expected) in [(3, 1, 0, &[1][..]), (5, 3, 1, &[0, 2, 4]), (5, 3, 2, &[0, 1, 2])] {
        let mut world = cordoned(members, wanted, &[ordinal]);
        world.2.objects.cordoned[0].has_zone = true;
        assert_eq!(kept(&mut world), expected);
    }
}

#[test]
fn member_that_is_down_takes_no_place() {
    let mut world = cordoned(3, 1, &[0]);
    evict(&mut world, 1);
    assert_eq!(kept(&mut world), [2]);
}

#[test]
fn shrinking_does_not_wait_for_an_evicted_member() {
    let mut world = cordoned(3, 1, &[0]);
    evict(&mut world, 0);
    assert_eq!(kept(&mut world), [1]);
    assert_eq!(decided(&world), Step::Act(Action::RemoveFromCluster { ordinal: 0, id: 0 }));
}

#[test]
fn moved_member_stays_and_counts_for_its_own_subnet_when_growing() {
    let mut world = cordoned(3, 1, &[0]);
    kept(&mut world);
    let (mut instance, mut status, _) = world;
    status.members.retain(|record| record.ordinal == 1);
    assert_eq!(assign_slots(&instance, &status).missing, [""; 0]);

    instance.spec.cluster.size = 3;
    assert_eq!(assign_slots(&instance, &status).missing, ["a", "c"]);

    instance.spec.cluster.size = 1;
    instance.spec.cluster.subnet_ids.truncate(1);
    assert_eq!(assign_slots(&instance, &status).missing, ["a"]);
}

#[test]
fn sick_member_leaves_unless_its_subnet_needs_it() {
    let with_slow = |size, wanted, ordinal| {
        let mut world = cordoned(size, wanted, &[]);
        let ailment = Ailment::SlowDisk { ordinal, millis: 200, peer_millis: 5, directory: None };
        world.1.sickness.findings.push(Sick::new(ailment, at(0)));
        world
    };
    let decision = |world: &World| decide(&PlannerFixture::default().inputs(&world.0, &world.1, &world.2, at(NOW)));
    let removal = |mut world: World| {
        let Step::Act(Action::ServeEndpoint { backends, .. }) = decision(&world).step else { panic!("no drain") };
        world.2.endpoint.backends = backends;
        let decided = decision(&world);
        let Step::Act(Action::RemoveFromCluster { ordinal, .. }) = decided.step else { panic!("no removal") };
        (ordinal, decided.because.facts().contains(&Fact::KeptForItsSubnet { ordinal: 2 }))
    };

    assert_eq!(removal(with_slow(5, 3, 0)), (0, false));
    assert_eq!(removal(with_slow(5, 3, 2)), (3, true));
    assert_eq!(decision(&with_slow(3, 1, 0)).step, Step::Act(Action::HandOverPlace { from: 0, to: 1 }));
}
