//! Tests the closing of connections from before access was narrowed.

use cetcd_core::{
    Instance, Status,
    desired::{
        instance::Hosting,
        narrowing::Narrowing,
        network::{EndpointKind, OnKubernetes},
        operation::Pause,
    },
    effects::action::Action,
    observed::{Health, Observed, ObservedPublic, Process},
    recorded::{internet::PublicRoute, old_connections::Cutoff, status::AppliedPassword},
    report::condition::ConditionKind,
    security::certificates::CertificateFileState,
};

use super::healing::{NOW, well};
use crate::{
    cluster::{inputs::Inputs, policies::Policies, starts::FailedStarts},
    diagnosis::assess::{Evidence, conditions},
    plan::{Step, decide, member_revocations, old_connections_to_record},
    testing::at,
};

pub(super) fn closes(revocations: u64, batches: u32) -> Step {
    Step::Act(Action::EndConnections { cutoff: Cutoff { revocations, batches } })
}

struct World {
    instance: Instance,
    status: Status,
    observed: Observed,
}

impl World {
    fn with_endpoint() -> Self {
        let (instance, status, mut observed) = well(3);
        observed.endpoint.revocations = Some(0);
        Self { instance, status, observed }
    }

    fn with_plain_service(size: u8) -> Self {
        let (mut instance, status, observed) = well(size);
        let on = OnKubernetes { namespace: "etcd".to_owned(), endpoint: EndpointKind::Service };
        instance.spec.hosting = Hosting::Kubernetes(on);
        Self { instance, status, observed }
    }

    fn narrow(&mut self, is_unconfirmed: bool) {
        let mark = &mut self.instance.spec.meta.narrowing;
        *mark = Narrowing { number: mark.number + 1, is_unconfirmed };
    }

    fn with_inputs<T>(&self, second: i64, read: impl FnOnce(Inputs<'_>) -> T) -> T {
        read(Inputs {
            instance: &self.instance,
            status: &self.status,
            observed: &self.observed,
            policies: &Policies::default(),
            failed_starts: &FailedStarts::default(),
            may_refresh: false,
            now: at(NOW + second),
        })
    }

    /// Decides and records. The endpoint obeys.
    fn reconcile(&mut self, second: i64) -> Step {
        let step = self.with_inputs(second, |inputs| decide(&inputs).step);
        let next = self.with_inputs(second, |inputs| old_connections_to_record(&inputs, &step));
        *self.status.old_connections = next;
        self.status.member_revocations = member_revocations(&self.status, &self.observed);
        if let Step::Act(Action::EndConnections { cutoff }) = step {
            self.observed.endpoint.revocations = Some(cutoff.revocations);
            self.observed.endpoint.batches = cutoff.batches;
        }
        step
    }

    /// The seconds in which connections are closed. `change` runs before each reconciliation.
    fn closings(&mut self, change: impl Fn(&mut Self, i64)) -> Vec<i64> {
        let closes_at = |second: &i64| {
            change(self, *second);
            matches!(self.reconcile(*second), Step::Act(Action::EndConnections { .. }))
        };
        (0..30).filter(closes_at).collect()
    }

    /// The reason of the condition, if it fails.
    fn warning(&self) -> Option<String> {
        let failure = cetcd_core::report::reason::Reason::default();
        let all = self.with_inputs(0, |inputs| {
            conditions(&Evidence { inputs, before: &self.status, failure: &failure, history: None })
        });
        let found = all.into_iter().find(|one| one.kind == ConditionKind::OldConnectionsClosed && !one.holds);
        found.map(|condition| condition.reason.english())
    }

    /// Stops the member, reconciles, and starts it again.
    fn restart(&mut self, ordinal: usize) {
        let before = self.observed.members[ordinal].clone();
        self.observed.members[ordinal].process = Process::Absent;
        self.observed.members[ordinal].health = Health::NotAsked;
        self.reconcile(5);
        self.observed.members[ordinal] = before;
    }
}

#[test]
fn changes_in_a_row_close_connections_once_also_during_a_pause() {
    for is_paused in [false, true] {
        let mut world = World::with_endpoint();
        world.instance.spec.meta.pause = is_paused.then(|| Pause { since: at(NOW), note: String::new() });
        let change = |world: &mut World, second| {
            if second < 5 {
                world.narrow(false);
            }
        };
        assert_eq!(world.closings(change), [7]);
    }
}

#[test]
fn steady_changes_cannot_keep_connections_open() {
    assert_eq!(World::with_endpoint().closings(|world, _| world.narrow(false)), [10, 21]);
}

#[test]
fn unconfirmed_change_closes_connections_after_it_can_be_applied() {
    let mut world = World::with_endpoint();
    world.narrow(true);
    assert_eq!(world.closings(|_, _| ()), [10]);
}

#[test]
fn failed_closing_is_retried() {
    let mut world = World::with_endpoint();
    world.narrow(false);
    world.reconcile(0);
    assert_eq!(world.reconcile(3), closes(0, 1));
    world.observed.endpoint.batches = 0;
    assert_eq!(world.reconcile(4), closes(0, 1));
    assert_eq!(world.reconcile(5), Step::Converged);
}

#[test]
fn batch_does_not_complete_a_revocation_that_members_lack() {
    let mut world = World::with_endpoint();
    world.narrow(false);
    world.reconcile(0);
    world.observed.issued.revocations = 1;
    world.observed.members[1].presents = CertificateFileState::OtherCertificates;
    assert_eq!(world.reconcile(3), closes(0, 1));
}

#[test]
fn revocation_ends_the_batch_with_the_same_reconnection() {
    let mut world = World::with_endpoint();
    world.narrow(false);
    assert_eq!(world.closings(|world, second| world.observed.issued.revocations = u64::from(second > 0)), [1]);
}

#[test]
fn turning_authentication_on_closes_connections_before_its_task_ends() {
    let mut world = World::with_endpoint();
    world.instance.spec.cluster.auth.enabled = Some(true);
    world.instance.spec.cluster.auth.password_generation = 1;
    world.observed.auth = Some(false);
    assert_eq!([0, 20].map(|second| world.reconcile(second)), [0, 20].map(|_| Step::Act(Action::EnableAuth)));

    world.observed.auth = Some(true);
    world.status.root_password =
        world.status.cluster_id.map(|cluster_id| AppliedPassword { cluster_id, generation: 1 });
    assert_eq!(world.reconcile(21), closes(0, 1));
    assert_eq!(world.reconcile(21), Step::Converged);
}

#[test]
fn plain_service_gets_one_rolling_restart_also_for_a_revocation() {
    for is_revocation in [false, true] {
        let mut world = World::with_plain_service(3);
        if is_revocation {
            world.observed.issued.revocations = 1;
        } else {
            world.narrow(false);
        }
        assert_eq!(world.reconcile(0), Step::Converged);
        world.reconcile(3);

        for ordinal in 0..3 {
            assert!(world.warning().is_some_and(|reason| reason.contains("cetcd restarts")));
            let mut step = world.reconcile(5);
            if let Step::Act(Action::ServeEndpoint { backends, .. }) = step {
                world.observed.endpoint.backends = backends;
                step = world.reconcile(5);
            }
            match step {
                Step::Act(Action::RollMember { ordinal: rolled }) => assert_eq!(rolled as usize, ordinal),
                other => {
                    assert!(
                        ordinal == 2 && matches!(other, Step::Act(Action::MoveLeader { from: 2, .. })),
                        "{other:?}"
                    );
                }
            }
            world.restart(ordinal);
        }
        assert_eq!((world.reconcile(6), world.warning()), (Step::Converged, None));
    }
}

#[test]
fn plain_service_restarts_nobody_while_a_member_is_down_or_it_is_paused() {
    let mut world = World::with_plain_service(3);
    world.narrow(false);
    world.reconcile(0);
    world.instance.spec.meta.pause = Some(Pause { since: at(NOW), note: String::new() });
    assert!(matches!(world.reconcile(5), Step::Wait { .. }));
    assert!(world.warning().is_some_and(|reason| reason.contains("cetcd resume")));

    world.instance.spec.meta.pause = None;
    world.observed.members[1].health = Health::NotAsked;
    world.observed.endpoint.backends.remove(1);
    let step = world.reconcile(6);
    assert!(matches!(step, Step::Wait { .. }), "{step:?}");
    assert_eq!(world.status.old_connections.members.len(), 3);
}

#[test]
fn single_member_restarts_only_on_request() {
    let mut world = World::with_plain_service(1);
    world.narrow(false);
    assert_eq!([0, 60].map(|second| world.reconcile(second)), [Step::Converged, Step::Converged]);
    assert!(world.warning().is_some_and(|reason| reason.contains("`cetcd restart etcd-")));
    world.restart(0);
    assert_eq!(world.warning(), None);
}

#[test]
fn only_narrower_public_networks_end_connections_on_kubernetes() {
    let mut world = World::with_plain_service(1);
    for (network, has_narrowed) in [("192.0.2.0/25", false), ("192.0.2.0/24", false), ("192.0.2.0/25", true)] {
        let route =
            PublicRoute { listen: "198.51.100.1:2379".parse().unwrap(), allowed: vec![network.parse().unwrap()] };
        world.observed.endpoint.public = Some(ObservedPublic { route, serving: true, error: None });
        world.reconcile(0);
        assert_eq!(world.warning().is_some(), has_narrowed, "{network}");
    }
}
