//! Tests of the whole step from an observation to the stored status.

mod over_time;

use cetcd_core::{
    Instance, Status,
    observed::{Observed, Process},
    recorded::status::{Phase, Restored},
    report::{condition::ConditionKind, margin},
};

use crate::testing::{self, PlannerFixture, at, status_while_waiting};

fn restored() -> (Instance, Status) {
    let mut instance = testing::instance(1);
    instance.spec.requests.expects_auth = true;
    let restored = Restored { id: "r".to_owned(), at: at(0), left_behind: Vec::new(), is_recovery: false };
    (instance, Status { restored: Some(restored), ..Status::default() })
}

fn after(instance: &Instance, status: &Status, observed: &Observed, second: i64) -> Status {
    status_while_waiting(&PlannerFixture::default().inputs(instance, status, observed, at(second)))
}

#[test]
fn loss_is_reported_until_authentication_was_seen_once() {
    let (instance, mut status) = restored();
    for (auth, is_lost) in [(None, false), (Some(false), true), (None, true), (Some(true), false), (Some(false), false)]
    {
        status = after(&instance, &status, &Observed { auth, ..Observed::default() }, 1);
        assert_eq!(status.has_lost_auth(), is_lost);
    }
}

#[test]
fn authentication_that_cetcd_turns_on_is_not_reported() {
    let (mut instance, status) = restored();
    instance.spec.cluster.auth.enabled = Some(true);

    let status = after(&instance, &status, &Observed { auth: Some(false), ..Observed::default() }, 1);
    assert!(status.conditions.iter().all(|one| one.kind != ConditionKind::AuthKept));
}

/// A cluster whose members have all exited.
fn stopped() -> (Instance, Status, Observed) {
    let status = Status { cluster_id: Some(1), observed_generation: 1, ..testing::status(3) };
    let exited = |ordinal| testing::observed_member(ordinal, Process::Exited { at: at(0), quick_exits: 0 });
    (testing::instance(3), status, Observed { members: (0..3).map(exited).collect(), ..Observed::default() })
}

#[test]
fn same_observation_causes_no_second_write() {
    let (instance, status, observed) = stopped();
    let first = after(&instance, &status, &observed, 1);

    assert!(first.quorum.loss().is_some());
    assert_eq!(after(&instance, &first, &observed, 2), first);
}

#[test]
fn checks_read_the_status_with_the_observation_noted() {
    let (instance, status, observed) = stopped();
    let next = after(&instance, &status, &observed, 1);

    let lost = margin::failing_condition(&next.conditions, ConditionKind::Quorum).expect("no member serves");
    assert_eq!(lost.reason.facts().first(), next.quorum.describe().expect("a loss").facts().first());
    assert_eq!(next.phase, Phase::Abnormal);
}

#[test]
fn conditions_of_a_cluster_stay_while_it_is_restored() {
    let (instance, status, observed) = stopped();
    let restoring = Status { cluster_id: None, ..after(&instance, &status, &observed, 1) };

    let next = after(&instance, &restoring, &Observed::default(), 2);
    assert_eq!(next.conditions, restoring.conditions);
}
