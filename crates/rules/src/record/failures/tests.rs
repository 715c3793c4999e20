//! `Reconciled` keeps failing until its cause is known to be gone.

use cetcd_core::{
    Instance, Status,
    effects::action::Action,
    observed::{
        Health, Observed, Process,
        job::{Job, JobState},
    },
    report::{condition::ConditionKind, margin, reason::Reason},
};

use super::ActionResult;
use crate::{
    cluster::health::why_crash_looping,
    plan::{decide, tests::healing::well},
    record::{Round, last_served::LastServed, next_status},
    testing::{PlannerFixture, at},
};

struct World {
    instance: Instance,
    status: Status,
    observed: Observed,
}

impl World {
    fn new(size: u8) -> Self {
        let (instance, status, observed) = well(size);
        Self { instance, status, observed }
    }

    /// Records one observation as a control plane without any memory would. Returns since when `Reconciled` fails.
    fn record(&mut self, second: i64, result: Option<&ActionResult>) -> Option<i64> {
        let fixture = PlannerFixture::default();
        let inputs = fixture.inputs(&self.instance, &self.status, &self.observed, at(second));
        let error = result.and_then(|result| result.error.as_deref());
        let failure = error.map_or_else(|| why_crash_looping(&self.status, &self.observed), Reason::quoting);

        let served = &LastServed::default();
        let round = Round { inputs, decision: &decide(&inputs), failure, result, served, history: None };
        self.status = next_status(&round, None);
        margin::failing_condition(&self.status.conditions, ConditionKind::Reconciled).map(|one| one.since.as_second())
    }

    fn crash(&mut self, second: i64) {
        self.observed.members[0].process = Process::Exited { at: at(second), quick_exits: 3 };
        self.observed.members[0].health = Health::NotAsked;
    }

    fn start(&mut self) {
        self.observed.members[0].process = Process::Running;
        self.observed.members[0].health = Health::NotServing("connection refused".to_owned());
    }
}

fn failed_install() -> World {
    let mut world = World::new(3);
    world.observed.installed = false;
    let action = Action::InstallVersion.name();

    let result = ActionResult { rule: "install", action, error: Some("no route to host".to_owned()) };
    assert_eq!(world.record(1, Some(&result)), Some(1));
    world
}

#[test]
fn crash_loop_lasts_until_the_member_serves() {
    let mut world = World::new(3);
    let healthy = world.observed.clone();
    for second in [1, 1000] {
        world.crash(second);
        assert_eq!(world.record(second, None), Some(1));

        world.start();
        assert_eq!([second + 1, second + 90].map(|later| world.record(later, None)), [Some(1); 2]);
    }

    world.observed = healthy;
    assert_eq!(world.record(2000, None), None);
    assert!(world.status.failures.is_empty());
}

#[test]
fn crash_loop_without_a_quorum_ends_after_a_long_run() {
    let mut world = World::new(1);
    world.observed.membership = None;
    world.crash(1);
    world.record(1, None);

    world.start();
    assert_eq!([2, 61, 62].map(|second| world.record(second, None)), [Some(1), Some(1), None]);
}

#[test]
fn crash_loop_lasts_while_the_cluster_is_created() {
    let mut world = World::new(1);
    world.status.cluster_id = None;
    world.observed.membership = None;
    world.crash(1);
    world.record(1, None);

    world.start();
    assert_eq!(world.record(2, None), Some(1));
}

#[test]
fn failed_action_outlasts_a_restart_and_its_own_retry() {
    let mut world = failed_install();
    assert_eq!(world.record(2, None), Some(1));

    world.observed.jobs = vec![Job { action: Action::InstallVersion, started_at: at(2), state: JobState::Running }];
    assert_eq!(world.record(3, None), Some(1));

    world.observed.jobs.clear();
    world.observed.installed = true;
    assert_eq!(world.record(4, None), None);
}

#[test]
fn failed_action_outlasts_a_repair_that_comes_first() {
    let mut world = failed_install();
    world.start();

    let other = ActionResult { rule: "serve", action: "serve_endpoint", error: None };
    assert_eq!(world.record(2, Some(&other)), Some(1));
}

#[test]
fn failed_action_ends_with_its_success_or_its_purpose() {
    let mut world = failed_install();
    world.start();
    let done = ActionResult { rule: "install", action: Action::InstallVersion.name(), error: None };
    assert_eq!(world.record(2, Some(&done)), None);

    let mut world = failed_install();
    world.observed.installed = true;
    world.observed.monitored = false;
    assert_eq!(world.record(2, None), None, "a later rule decides");

    let mut world = failed_install();
    world.start();
    world.instance.generation += 1;
    assert_eq!(world.record(2, None), None, "another request has come");
}
