//! The automatic defragmentation of an external cluster.

use cetcd_core::{
    base::window::OwnWindow,
    desired::operation::OperationKind,
    effects::action::Action,
    observed::{
        Health,
        job::{Job, JobState},
        survey::Alarms,
    },
    recorded::{
        backup::{Snapshot, testing::stored_snapshot},
        upkeep::UpkeepState,
    },
    report::reason::{Fact, Reason},
};

use super::{Member, World, eager, every_world, requested, world};
use crate::{
    changes::upkeep::{Surroundings, obstacles, upkeep_to_record},
    plan::Step,
    testing::at,
};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// The first second of the window.
const OPENS: i64 = 2 * HOUR;

/// A cluster whose owner consents, and a controller that observes it once a second.
struct Attached {
    world: World,
    second: i64,
    snapshot: Snapshot,
    is_attached_twice: bool,
    is_possible_clone: bool,
}

impl Attached {
    fn new(mut world: World) -> Self {
        let spec = &mut world.0.spec;
        spec.meta.auto_defrag = true;
        spec.meta.window = OwnWindow::parse("02:00-02:10").ok();

        let mut snapshot = stored_snapshot("hourly", OPENS + HOUR);
        snapshot.contents.as_mut().expect("it is stored").cluster_id =
            spec.hosting.external().expect("it is attached").cluster_id;
        Self { world, second: OPENS, snapshot, is_attached_twice: false, is_possible_clone: false }
    }

    /// Three fragmented members. Member 0 leads.
    fn fragmented() -> Self {
        Self::new(world(&[Member::Fragmented; 3], Alarms::default()))
    }

    /// Observes once, and records the intent of the step that the planner chooses.
    fn start_step(&mut self) -> Option<Action> {
        let (instance, status, observed) = &mut self.world;
        let now = at(self.second);
        let given = eager();
        let snapshots = [&self.snapshot];
        let surroundings = Surroundings {
            snapshots: &snapshots,
            is_attached_twice: self.is_attached_twice,
            is_possible_clone: self.is_possible_clone,
        };
        let obstacles = obstacles(instance, status, &surroundings, now);
        let next = upkeep_to_record(&given.inputs(instance, status, observed, now), &obstacles);
        status.upkeep = next.map(Box::new);

        let Step::Act(action) = given.plan(instance, status, observed, now) else { return None };
        action.record_start_in(status.upkeep.as_mut().expect("a step needs a record"));
        Some(action)
    }

    /// The members keep their sizes, so only the record prevents a second defragmentation.
    fn finish_step(&mut self, action: &Action, failure: Option<Reason>) {
        let (_, status, observed) = &mut self.world;
        status.upkeep.as_mut().expect("a step needs a record").finish_step(failure, at(self.second));
        let Action::MoveLeader { to, .. } = action else {
            status.defragmented_at = Some(at(self.second));
            return;
        };
        for member in &mut observed.members {
            if let Health::Serving(serving) = &mut member.health {
                serving.leader = member.ordinal == *to;
            }
        }
    }

    /// Lets the time pass. Returns the steps, each with its second within the window.
    fn run(&mut self, seconds: i64) -> Vec<(i64, Action)> {
        let mut steps = Vec::new();
        for _ in 0..seconds {
            if let Some(action) = self.start_step() {
                self.finish_step(&action, None);
                steps.push(((self.second - OPENS) % DAY, action));
            }
            self.second += 1;
        }
        steps
    }

    fn state(&self) -> Option<UpkeepState> {
        self.world.1.upkeep.as_ref().map(|upkeep| upkeep.state.clone())
    }

    fn set_health(&mut self, ordinal: usize, health: Health) -> Health {
        std::mem::replace(&mut self.world.2.members[ordinal].health, health)
    }
}

fn defragment(ordinal: u32) -> Action {
    Action::Defragment { ordinal }
}

fn stopped(fact: Fact) -> UpkeepState {
    UpkeepState::Stopped(fact.into())
}

#[test]
fn followers_go_first_with_pauses_and_the_leader_hands_over() {
    let mut cluster = Attached::fragmented();
    let transfer = Action::MoveLeader { from: 0, to: 1, id: 2 };
    assert_eq!(cluster.run(600), [(0, defragment(1)), (60, defragment(2)), (120, transfer), (125, defragment(0))]);
    assert_eq!(cluster.state(), Some(UpkeepState::Ended));
}

#[test]
fn only_three_healthy_members_without_an_alarm_are_changed() {
    let mut changed = 0;
    for world in every_world() {
        let observed = &world.2;
        let serving = observed.members.iter().filter(|member| member.serving().is_some()).count();
        let is_safe = serving == 3 && observed.out_of_space.is_empty() && !observed.corrupt;
        if let Some(action) = Attached::new(world.clone()).start_step() {
            assert!(is_safe, "{action:?} in {:?}", world.1);
            changed += 1;
        }
    }
    assert_eq!(changed, 7, "each choice of fragmented members");
}

#[test]
fn each_obstacle_prevents_the_start() {
    let changes: [fn(&mut Attached); 8] = [
        |cluster| cluster.world.0.spec.meta.auto_defrag = false,
        |cluster| cluster.second = OPENS - 1,
        |cluster| cluster.second += 2 * DAY,
        |cluster| cluster.is_attached_twice = true,
        |cluster| cluster.is_possible_clone = true,
        |cluster| cluster.snapshot.deleting = true,
        |cluster| cluster.snapshot.contents.iter_mut().for_each(|contents| contents.cluster_id += 1),
        |cluster| cluster.world.1.conditions.clear(),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut cluster = Attached::fragmented();
        change(&mut cluster);
        assert_eq!((cluster.start_step(), cluster.state()), (None, None), "change {number}");
    }
}

#[test]
fn fault_stops_the_upkeep_until_the_next_window() {
    let mut cluster = Attached::fragmented();
    cluster.run(10);
    let healthy = cluster.set_health(2, Health::NotAsked);
    cluster.run(1);
    cluster.set_health(2, healthy);

    assert_eq!(cluster.run(600), []);
    assert_eq!(cluster.state(), Some(stopped(Fact::NotHealthyVoter { ordinal: 2 })));
    cluster.second = OPENS + DAY;
    assert_eq!(cluster.run(1), [(0, defragment(1))]);
}

#[test]
fn defragmented_member_must_serve_by_the_end_of_the_pause() {
    let mut cluster = Attached::fragmented();
    cluster.run(1);
    cluster.set_health(1, Health::NotAsked);
    cluster.run(59);
    assert_eq!(cluster.state(), Some(UpkeepState::BetweenSteps));
    assert_eq!(cluster.run(1), []);
    assert_eq!(cluster.state(), Some(stopped(Fact::NotHealthyVoter { ordinal: 1 })));
}

#[test]
fn pause_that_ends_between_check_and_plan_excuses_no_member() {
    let mut cluster = Attached::fragmented();
    cluster.run(1);
    cluster.set_health(1, Health::NotAsked);
    cluster.run(59);

    let (instance, status, observed) = &cluster.world;
    let step = eager().plan(instance, status, observed, at(cluster.second));
    assert!(!matches!(step, Step::Act(_)), "{step:?}");
}

#[test]
fn failed_or_lost_step_is_not_repeated() {
    let mut failed = Attached::fragmented();
    let action = failed.start_step().expect("a first step");
    failed.finish_step(&action, Some("no space left".into()));
    assert_eq!(failed.run(600), []);

    let mut lost = Attached::fragmented();
    let action = lost.start_step().expect("a first step");
    lost.world.2.jobs = vec![Job { action, started_at: at(OPENS), state: JobState::Running }];
    assert_eq!(lost.run(100), []);
    assert_eq!(lost.state(), Some(UpkeepState::Defragmenting));
    lost.world.2.jobs.clear();
    assert_eq!(lost.run(500), []);
    assert_eq!(lost.state(), Some(stopped(Fact::StepOutcomeUnknown)));
}

#[test]
fn withdrawn_consent_ends_the_attempt_of_this_window() {
    let mut cluster = Attached::fragmented();
    cluster.run(10);
    cluster.world.0.spec.meta.auto_defrag = false;
    assert_eq!(cluster.run(100), []);
    cluster.world.0.spec.meta.auto_defrag = true;
    assert_eq!(cluster.run(400), []);
}

#[test]
fn request_takes_precedence_over_the_upkeep() {
    let mut cluster = Attached::fragmented();
    cluster.run(60);
    cluster.world = requested(cluster.world.clone(), OperationKind::CompactHistory, None);
    assert_eq!(cluster.start_step(), Some(Action::Compact));
    assert_eq!(cluster.state(), Some(UpkeepState::Ended));
}

#[test]
fn no_step_starts_after_the_window() {
    let mut cluster = Attached::fragmented();
    cluster.second += 570;
    assert_eq!(cluster.run(200), [(570, defragment(1))]);
    assert_eq!(cluster.state(), Some(stopped(Fact::MaintenanceWindowClosed)));
}

#[test]
fn leadership_is_transferred_only_once() {
    let mut cluster = Attached::fragmented();
    let before = cluster.world.2.clone();
    cluster.run(121);
    cluster.world.2 = before;
    assert_eq!(cluster.run(400), []);
    assert_eq!(cluster.state(), Some(stopped(Fact::LeadershipReturned { ordinal: 0 })));
}
