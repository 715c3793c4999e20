//! The reports during a planned stop, and the faults that end it.

use cetcd_core::{
    Instance, Status,
    base::{
        clock::Boot,
        presence::{Doubt, Presence},
    },
    desired::{
        instance::Hosting,
        network::{EndpointKind, OnKubernetes},
    },
    effects::action::Action,
    observed::{Drift, Health, Observed, ObservedMember, PodDrift, Process},
    recorded::{
        planned_stop::HostStop,
        status::{MemberPhase, Phase},
    },
    report::condition::{self, Condition, ConditionKind},
};

use super::healing::{NOW, none_serves, well};
use crate::{
    changes::progress::{member_phase, phase},
    cluster::quorum_loss::assess,
    diagnosis::{
        Diagnosis,
        alerting::is_alert,
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::Step,
    record::{events::report_conditions, planned_stop},
    testing::{self, PlannerFixture, at, conditions},
};

const WAIT: Step = Step::Wait { until: None };
const ROLL: Step = Step::Act(Action::RollMember { ordinal: 0 });

struct World {
    instance: Instance,
    status: Status,
    observed: Observed,
}

impl World {
    fn running(size: u8) -> Self {
        let (instance, status, observed) = well(size);
        let mut world = Self { instance, status, observed };
        assert_eq!(world.record(0, &WAIT), Phase::Running);
        world
    }

    fn rebooted(size: u8) -> Self {
        let mut world = Self::running(size);
        world.observed = none_serves(size, &[0, 1, 2], 0).2;
        world.observed.endpoint.serving = false;
        for member in &mut world.observed.members {
            exit(member, 0);
            member.stopped_by = Some(HostStop::Reboot);
        }
        world
    }

    fn on_pods(size: u8) -> Self {
        let mut world = Self::running(size);
        let on = OnKubernetes { namespace: "etcd".to_owned(), endpoint: EndpointKind::default() };
        world.instance.spec.hosting = Hosting::Kubernetes(on);
        world
    }

    fn start_members(&mut self) {
        for member in &mut self.observed.members {
            member.process = Process::Running;
            member.stopped_by = None;
        }
    }

    fn remove_pod(&mut self, ordinal: usize) {
        let member = &mut self.observed.members[ordinal];
        member.process = Process::Unknown;
        member.data = Presence::Unknown(Doubt::Unobserved { since: at(NOW), error: "no pod".to_owned() });
        member.health = Health::NotServing("refused".to_owned());
        if self.status.members.len() == 1 {
            self.observed.membership = None;
        }
    }

    fn report_pods(&mut self, pods: PodDrift) {
        self.observed.drift = Some(Drift { objects: "pods".to_owned(), is_due: false, pods });
    }

    /// Records the observation as the controller does, and returns the status word.
    fn record(&mut self, second: i64, step: &Step) -> Phase {
        let Self { instance, status, observed } = self;
        let now = at(NOW + second);
        let given = PlannerFixture::default();

        let before = status.clone();
        for (record, member) in status.members.iter_mut().zip(&observed.members) {
            record.planned_stop =
                planned_stop::stop_to_record(&given.inputs(instance, &before, observed, now), record.ordinal, step);
            record.phase = member_phase(member);
        }
        status.quorum = assess(status, observed, now).into();
        for (kind, holds, reason) in conditions(&given.inputs(instance, status, observed, now)) {
            condition::set(&mut status.conditions, kind, holds, reason, now);
        }

        status.phase = phase(instance, Some(status), None, now);
        status.phase
    }

    fn main_condition(&self) -> &Condition {
        Diagnosis::from_conditions(&self.status.conditions).main_condition().unwrap()
    }

    fn advice(&self) -> Option<NextStep> {
        let Self { instance, status, .. } = self;
        let situation = Situation {
            instance,
            status,
            task: None,
            snapshots: &[],
            outlook: RestoreOutlook::default(),
            now: at(NOW),
        };
        Diagnosis::from_conditions(&status.conditions)
            .with_advice(situation.advice())
            .step_for(self.main_condition())
            .cloned()
    }

    #[track_caller]
    fn assert_planned(&mut self, second: i64, title: &str) {
        assert_eq!(self.record(second, &WAIT), Phase::Updating);
        assert_eq!(self.main_condition().title_and_cause().0.en, title);
        assert_eq!(self.advice(), Some(NextStep::AwaitMembers));
        assert_eq!(report_conditions(&mut self.status, at(NOW + second)), []);
        assert!(!self.status.conditions.iter().any(|one| is_alert(one, at(NOW + second))));
    }
}

fn exit(member: &mut ObservedMember, quick_exits: u32) {
    member.process = Process::Exited { at: at(NOW), quick_exits };
    member.health = Health::NotAsked;
}

const REBOOT: &str = "members are starting after a reboot";
const RESTART: &str = "a member is being restarted";
const REPLACEMENT: &str = "a member is being replaced";

#[test]
fn slow_boot_is_a_lost_quorum_only_after_three_minutes() {
    for size in [1, 3] {
        let mut world = World::rebooted(size);
        assert!(planned_stop::expects_members(&world.status, &world.observed.members, at(NOW)));
        world.assert_planned(0, REBOOT);
        world.start_members();
        world.assert_planned(179, REBOOT);
        assert!(planned_stop::expects_members(&world.status, &world.observed.members, at(NOW + 179)));

        assert_eq!(phase(&world.instance, Some(&world.status), None, at(NOW + 180)), Phase::Abnormal);
        assert_eq!(world.record(180, &WAIT), Phase::Abnormal);
        assert_eq!(world.advice(), Some(NextStep::FindCause));
        assert!(!planned_stop::expects_members(&world.status, &world.observed.members, at(NOW + 180)));
    }
}

#[test]
fn failed_health_check_before_a_power_cut_changes_nothing() {
    let mut world = World::rebooted(1);
    world.status.members[0].phase = MemberPhase::Unhealthy;
    condition::set(&mut world.status.conditions, ConditionKind::Quorum, false, "timed out", at(NOW - 600));

    assert!(planned_stop::expects_members(&world.status, &world.observed.members, at(NOW)));
    world.assert_planned(0, REBOOT);
}

#[test]
fn member_that_is_never_started_does_not_renew_its_stop() {
    let mut world = World::rebooted(1);
    let phases = [0, 179, 180, 181].map(|second| world.record(second, &WAIT));
    assert_eq!(phases, [Phase::Updating, Phase::Updating, Phase::Abnormal, Phase::Abnormal]);
}

#[test]
fn setting_the_clock_does_not_change_the_limit() {
    for set_by in [-500_000, 500_000] {
        let mut world = World::rebooted(1);
        world.status.clock = Some(Boot { id: "a".to_owned(), at: at(NOW) });
        world.record(0, &WAIT);

        world.status.adjust_for_clock_change(Boot { id: "a".to_owned(), at: at(NOW + set_by) }, at(NOW + set_by + 1));
        world.assert_planned(set_by + 179, REBOOT);
        assert_eq!(world.record(set_by + 180, &WAIT), Phase::Abnormal);
    }
}

#[test]
fn reboot_hides_no_fault() {
    let faults: [fn(&mut World); 7] = [
        |world| world.observed.members[0].data = Presence::Absent,
        |world| world.observed.members[0].data = Presence::Unknown(Doubt::unreadable("data", &"denied")),
        |world| world.observed.members[0].bad_data = Some("the WAL is missing".to_owned()),
        |world| world.observed.members[0].stopped_by = None,
        |world| world.observed.survivor_states[0].cluster_id += 1,
        |world| world.observed.installed = false,
        |world| world.status.members[0].restarted_unresponsive = 1,
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        for size in [1, 3] {
            let mut world = World::rebooted(size);
            fault(&mut world);

            assert_eq!(world.record(0, &WAIT), Phase::Abnormal, "fault {number}");
            assert!(is_alert(world.main_condition(), at(NOW)), "fault {number}");
            assert_ne!(world.advice(), Some(NextStep::AwaitMembers), "fault {number}");
            assert_ne!(report_conditions(&mut world.status, at(NOW)), [], "fault {number}");
        }
    }
}

#[test]
fn quorum_is_lost_only_if_no_majority_is_starting() {
    let mut world = World::rebooted(3);
    for (ordinal, main) in [(0, ConditionKind::MembersHealthy), (1, ConditionKind::Quorum)] {
        world.observed.members[ordinal].data = Presence::Absent;
        world.record(0, &WAIT);
        assert!(world.main_condition().kind == main && world.main_condition().is_fault());
    }
}

#[test]
fn crash_ends_a_planned_restart_for_good() {
    for quick_exits in [0, 1] {
        let mut world = World::running(3);
        assert_eq!(world.record(0, &ROLL), Phase::Running);
        exit(&mut world.observed.members[0], 0);
        world.assert_planned(1, RESTART);
        world.start_members();
        world.assert_planned(2, RESTART);

        exit(&mut world.observed.members[0], quick_exits);
        assert_eq!(world.record(3, &WAIT), Phase::Abnormal);
        world.start_members();
        assert_eq!(world.record(4, &WAIT), Phase::Abnormal);
    }
}

#[test]
fn new_pod_is_awaited_for_five_minutes() {
    for size in [1, 3] {
        let mut world = World::on_pods(size);
        world.record(0, &ROLL);
        world.remove_pod(0);
        world.assert_planned(299, RESTART);
        assert_eq!(world.record(300, &WAIT), Phase::Abnormal);
    }
}

#[test]
fn restart_that_an_earlier_release_began_is_planned() {
    let mut world = World::on_pods(3);
    world.status.members[0].stopped_healthy_at = Some(at(NOW));
    world.remove_pod(0);
    world.assert_planned(60, RESTART);
    assert_eq!(world.record(300, &WAIT), Phase::Abnormal);
}

#[test]
fn new_pod_hides_no_fault() {
    let faults: [fn(&mut World); 4] = [
        |world| world.observed.objects.stuck_pods = vec![0],
        |world| world.observed.objects.deleted_claims = vec![0],
        |world| world.report_pods(PodDrift { refused_member: Some(0), ..PodDrift::default() }),
        |world| world.remove_pod(1),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let mut world = World::on_pods(3);
        world.record(0, &ROLL);
        world.remove_pod(0);
        fault(&mut world);
        assert_eq!(world.record(30, &WAIT), Phase::Abnormal, "fault {number}");
    }
}

#[test]
fn eviction_is_planned_until_the_pod_cannot_be_scheduled() {
    let mut world = World::on_pods(3);
    world.observed.draining = vec![0];
    world.observed.members[0].data = Presence::Unknown(Doubt::Terminating { since: at(NOW) });
    world.assert_planned(0, RESTART);
    world.remove_pod(0);
    world.assert_planned(1, RESTART);

    world.observed.objects.stuck_pods = vec![0];
    assert_eq!(world.record(2, &WAIT), Phase::Abnormal);
}

#[test]
fn replaced_member_may_stop_only_after_its_removal() {
    let remove = Step::Act(Action::RemoveFromCluster { ordinal: 0, id: 0 });
    for (step, expected) in [(remove, Phase::Updating), (WAIT, Phase::Abnormal)] {
        let mut world = World::on_pods(3);
        world.report_pods(PodDrift { replaceable: Some(0), ..PodDrift::default() });
        world.record(0, &Step::Act(Action::RetireMember { ordinal: 0 }));
        world.status.members[0].retired = true;
        world.status.members.push(testing::member(3));
        world.observed.members.push(ObservedMember::absent(3));
        world.assert_planned(1, REPLACEMENT);

        world.record(2, &step);
        exit(&mut world.observed.members[0], 1);
        assert_eq!(world.record(3, &WAIT), expected);
    }
}

#[test]
fn new_member_is_planned_until_its_time_is_over() {
    let mut world = World::running(3);
    world.instance.generation += 1;
    world.status.members[0].phase = MemberPhase::Pending;
    world.observed.members[0] = ObservedMember::absent(0);
    world.assert_planned(1, "a member is joining");
    world.assert_planned(600, "a member is joining");

    world.record(602, &WAIT);
    world.record(603, &WAIT);
    assert!(world.main_condition().is_fault());
}

#[test]
fn removed_member_is_planned_only_if_it_has_left_the_list() {
    for has_left in [true, false] {
        let mut world = World::running(3);
        world.status.members[0].version = Some("3.5.30".to_owned());
        world.record(1, &Step::Act(Action::RemoveFromCluster { ordinal: 0, id: 0 }));

        exit(&mut world.observed.members[0], 1);
        world.observed.membership.as_mut().unwrap().retain(|peer| peer.id != 0 || !has_left);
        world.record(2, &WAIT);
        assert_eq!(world.main_condition().is_planned(), has_left);
    }
}

#[test]
fn creation_is_planned_until_a_member_crashes_or_the_time_is_over() {
    for (second, has_crashed, is_planned) in [(200, false, true), (200, true, false), (400, false, false)] {
        let mut world = World::running(3);
        world.status.observed_generation = 0;
        world.observed.endpoint.serving = false;
        world.record(1, &WAIT);

        if has_crashed {
            exit(&mut world.observed.members[0], 1);
        }
        world.record(second, &WAIT);
        assert_eq!(world.main_condition().is_planned(), is_planned);
    }
}
