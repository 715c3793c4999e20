//! A cluster that refuses cetcd's login serves its clients, and is left alone except for restarts after exits.

use cetcd_core::{
    Instance, Status,
    effects::action::Action,
    observed::{Health, Observed, Process},
    recorded::{
        recovery::QuorumState,
        status::{MemberPhase, Phase},
    },
    report::{
        condition::ConditionKind,
        margin,
        reason::{Fact, Reason},
    },
};

use super::healing::well;
use crate::{
    cluster::health::why_login_fails,
    diagnosis::causes::awaits_password,
    plan::{Step, decide},
    record::{Round, events::for_status_change, last_served::LastServed, next_status},
    testing::{PlannerFixture, at, client_address},
};

struct World {
    instance: Instance,
    status: Status,
    observed: Observed,
}

impl World {
    /// Recent patches of etcd refuse even their status, and earlier ones only the requests that need root.
    fn new(size: u8, hides_status: bool) -> Self {
        let (instance, status, observed) = well(size);
        let mut world = Self { instance, status, observed };
        world.reconcile(0);

        world.observed.membership = None;
        world.observed.refused = Some("authentication failed".to_owned());
        for member in world.observed.members.iter_mut().filter(|_| hides_status) {
            member.health = Health::RefusesLogin { learner: false };
        }
        world
    }

    fn reconcile(&mut self, second: i64) -> Step {
        let mut fixture = PlannerFixture::default();
        fixture.policies.automatic_recovery = true;
        let inputs = fixture.inputs(&self.instance, &self.status, &self.observed, at(second));
        let decision = decide(&inputs);

        let is_refused = self.observed.refused.is_some();
        let failure = if is_refused { why_login_fails(&self.status, &self.observed) } else { Reason::default() };
        let served = &LastServed::default();
        let round = Round { inputs, decision: &decision, failure, result: None, served, history: None };
        self.status = next_status(&round, None);
        decision.step
    }

    fn failing(&self) -> Vec<ConditionKind> {
        self.status.conditions.iter().filter(|one| !one.holds).map(|one| one.kind).collect()
    }

    fn exit(&mut self, member: usize) {
        self.observed.members[member].process = Process::Exited { at: at(0), quick_exits: 0 };
        self.observed.members[member].health = Health::NotAsked;
    }
}

#[test]
fn refused_login_is_no_outage_and_causes_no_action() {
    for (size, hides_status) in [(1, true), (3, true), (1, false), (3, false)] {
        let mut world = World::new(size, hides_status);
        let before = world.status.clone();
        for second in [1, 60, 3600, 86_400] {
            assert_eq!(world.reconcile(second), Step::Wait { until: None });
        }

        assert_eq!(world.failing(), [ConditionKind::Reconciled]);
        assert_eq!((world.status.phase, &world.status.quorum), (Phase::Running, &QuorumState::Held));
        assert!(world.status.members.iter().all(|record| record.phase == MemberPhase::Running));
        assert!(awaits_password(&world.status));
        assert!(margin::has_failing_fact(&world.status.conditions, |fact| *fact == Fact::ClientsAreServed));
        assert_eq!(for_status_change(&before, &world.status, &world.observed, at(1)), []);
    }
}

#[test]
fn exited_member_is_restarted_and_routed_without_a_login() {
    for hides_status in [true, false] {
        let mut world = World::new(3, hides_status);
        let healthy = world.observed.clone();
        world.exit(0);
        assert_eq!(world.reconcile(10), Step::Act(Action::RestartMembers { ordinals: vec![0] }));
        assert_eq!(world.failing(), [ConditionKind::MembersHealthy, ConditionKind::Reconciled]);

        world.observed = healthy;
        world.observed.endpoint.backends.remove(0);
        let backends = (0..3).map(client_address).collect();
        assert_eq!(world.reconcile(11), Step::Act(Action::ServeEndpoint { backends, public: None }));
    }
}

#[test]
fn lost_quorum_is_reported_and_recoverable_without_a_login() {
    let mut world = World::new(3, true);
    world.reconcile(1);

    world.observed.refused = None;
    world.observed.members[2].health = Health::NotServing("timed out".to_owned());
    world.exit(0);
    world.exit(1);
    world.reconcile(2);

    assert_eq!(world.failing(), [ConditionKind::MembersHealthy, ConditionKind::Quorum, ConditionKind::Reconciled]);
    assert!(world.status.quorum.loss().is_some());
    assert!(!awaits_password(&world.status), "a password would not end the outage");
}
