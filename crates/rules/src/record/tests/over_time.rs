//! Conditions across several observations: defragmentations, unreadable and recurring faults, and healed upgrades.

use cetcd_core::{
    Instance, Status,
    base::presence::{Doubt, Presence},
    observed::{Health, Observed, ObservedMember, Process, liveness::Liveness},
    recorded::{
        backup::StorageHealth,
        hibernation::{Hibernation, Stage},
        status::{Defragmenting, FailedUpgrade, Phase, UpgradeState},
    },
    report::{
        condition::{Condition, ConditionKind, Severity},
        health,
        reason::Reason,
    },
};

use super::after;
use crate::{
    diagnosis::{Diagnosis, current},
    plan::tests::healing::well,
    testing::at,
};

struct World {
    instance: Instance,
    status: Status,
    healthy: Observed,
}

impl World {
    fn new(size: u8) -> Self {
        let (instance, status, healthy) = well(size);
        let status = after(&instance, &status, &healthy, 0);
        Self { instance, status, healthy }
    }

    /// Records an observation that differs from the healthy one by `change`.
    fn observe(&mut self, second: i64, change: impl FnOnce(&mut Observed)) {
        let mut observed = self.healthy.clone();
        change(&mut observed);
        self.status = after(&self.instance, &self.status, &observed, second);
    }

    /// The first member exits, starts and serves again.
    fn kill(&mut self, second: i64) {
        self.observe(second, exit);
        self.observe(second + 1, silence);
        self.observe(second + 2, |_| ());
    }

    fn stored(&self, kind: ConditionKind) -> Option<bool> {
        self.status.conditions.iter().find(|one| one.kind == kind).map(|one| one.holds)
    }

    /// The condition as a read at this second returns it.
    fn read(&self, kind: ConditionKind, second: i64) -> Option<Condition> {
        let all = current::conditions(&current::Input {
            instance: &self.instance,
            status: Some(&self.status),
            staleness: None,
            store_trouble: None,
            metrics: None,
            service: Vec::new(),
            archive: Vec::new(),
            prometheus: None,
            policies: &[],
            snapshots: &[],
            storage: &StorageHealth::default(),
            now: at(second),
        });
        all.into_iter().find(|one| one.kind == kind)
    }
}

/// The first member runs and does not respond.
fn silence(observed: &mut Observed) {
    observed.members[0].health = Health::NotServing("timed out".to_owned());
    if observed.members.len() == 1 {
        observed.membership = None;
    }
}

fn exit(observed: &mut Observed) {
    silence(observed);
    observed.members[0].process = Process::Exited { at: at(0), quick_exits: 0 };
    observed.members[0].health = Health::NotAsked;
}

fn defragmenting(size: u8) -> World {
    let mut world = World::new(size);
    world.status.defragmenting = Some(Defragmenting { ordinal: 0, since: at(0) });
    world
}

#[test]
fn defragmentation_is_planned_until_its_time_limit() {
    let limit = Defragmenting::MAX_DURATION.as_secs();
    for size in [1, 3] {
        let mut world = defragmenting(size);
        for second in [1, 61, limit - 1] {
            world.observe(second, silence);
            let diagnosis = Diagnosis::from_conditions(&world.status.conditions);
            let main = diagnosis.main_condition().expect("a member does not serve");

            assert_eq!(main.title_and_cause().0.en, "a member is being defragmented");
            assert_eq!(diagnosis.alerts(at(second)).count(), 0);
            assert_eq!(world.status.phase, Phase::Updating);
        }

        world.observe(limit, silence);
        assert_eq!(world.status.phase, Phase::Abnormal);
    }
}

#[test]
fn defragmentation_hides_no_fault() {
    let faults: [fn(&mut Observed); 3] = [
        exit,
        |observed| observed.members[0].liveness = Some(Liveness { frozen_seconds: 60, ..Liveness::default() }),
        |observed| observed.members[1].health = Health::NotServing("timed out".to_owned()),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let mut world = defragmenting(3);
        world.observe(1, |observed| {
            silence(observed);
            fault(observed);
        });
        assert_eq!(world.status.phase, Phase::Abnormal, "fault {number}");
    }
}

#[test]
fn unreadable_alarm_stays_raised_and_passing_check_becomes_unknown() {
    let alarms =
        |world: &World| [ConditionKind::SpaceLeft, ConditionKind::DataConsistent].map(|kind| world.stored(kind));
    let mut world = World::new(1);
    world.observe(1, |observed| observed.out_of_space = vec![0]);
    assert_eq!(alarms(&world), [Some(false), Some(true)]);

    world.observe(2, silence);
    assert_eq!(alarms(&world), [Some(false), None]);

    world.observe(3, |_| ());
    assert_eq!(alarms(&world), [Some(true), Some(true)]);
}

#[test]
fn silent_member_keeps_its_warnings_about_space() {
    for size in [1, 3] {
        let mut world = World::new(size);
        let quota = world.status.members[0].run.quota_bytes;
        world.observe(1, |observed| {
            let Health::Serving(serving) = &mut observed.members[0].health else { panic!("it serves") };
            serving.database_bytes = quota;
        });
        let kinds = [ConditionKind::QuotaLeft, ConditionKind::Fragmentation];

        world.observe(2, silence);
        assert_eq!(kinds.map(|kind| world.stored(kind)), [Some(false); 2]);

        world.observe(3, |_| ());
        assert_eq!(kinds.map(|kind| world.stored(kind)), [Some(true); 2]);
    }
}

#[test]
fn uninspected_member_keeps_its_warnings() {
    let hide = |observed: &mut Observed| {
        let doubt = Doubt::Unobserved { since: at(2), error: "no route to host".to_owned() };
        observed.members[0] =
            ObservedMember { process: Process::Unknown, data: Presence::Unknown(doubt), ..ObservedMember::absent(0) };
    };
    let kinds = [ConditionKind::DiskWithinLimit, ConditionKind::ResourcesLimited, ConditionKind::MembersRefreshed];
    let mut world = World::new(3);
    world.observe(1, |observed| {
        let member = &mut observed.members[0];
        member.disk_bytes = u64::MAX;
        member.unlimited = Some("no cgroup".to_owned());
        member.outdated = true;
    });

    world.observe(2, hide);
    assert_eq!(kinds.map(|kind| world.stored(kind)), [Some(false); 3]);

    world.observe(3, |_| ());
    assert_eq!(kinds.map(|kind| world.stored(kind)), [Some(true), Some(true), None]);
}

#[test]
fn unobserved_hibernated_member_keeps_its_missing_data() {
    let mut world = World::new(1);
    world.status.hibernation = Some(Hibernation { stage: Stage::Asleep, since: at(0) });
    let unobserved = Presence::Unknown(Doubt::Unobserved { since: at(2), error: "no route to host".to_owned() });

    for (second, data) in [(1, Presence::Absent), (2, unobserved)] {
        world.observe(second, |observed| {
            exit(observed);
            observed.members[0].data = data;
        });
        assert_eq!(world.stored(ConditionKind::HibernatedDataPresent), Some(false));
    }
}

#[test]
fn recurring_exit_is_one_warning_until_it_has_stopped() {
    for size in [1, 3] {
        let mut world = World::new(size);
        for (second, is_raised) in [(70, false), (140, false), (210, true), (280, true), (350, true)] {
            world.kill(second);
            let warning = world.read(ConditionKind::InstanceStable, second + 69);
            let expected = is_raised.then_some((Severity::Warning, at(70)));
            assert_eq!(warning.map(|one| (one.severity(), one.since)), expected, "at {second}");
        }
        assert_eq!(world.status.phase, Phase::Running);

        let raised = Vec::from_iter(world.read(ConditionKind::InstanceStable, 649));
        let diagnosis = Diagnosis::from_conditions(&raised);
        assert!(raised[0].reason.english().contains("5 times"), "{raised:?}");
        assert_eq!((diagnosis.is_healthy(), diagnosis.health()), (true, health::Health::NeedsAttention));
        assert_eq!(diagnosis.alerts(at(649)).count(), 1);

        assert_eq!(world.read(ConditionKind::InstanceStable, 650), None);
    }
}

#[test]
fn rare_exits_and_one_crash_loop_do_not_recur() {
    let mut world = World::new(1);
    for hour in 1..=5 {
        world.kill(hour * 3600);
    }
    assert_eq!(world.status.interruptions.as_ref().map(|series| series.times), Some(1));

    let mut world = World::new(3);
    for minute in 1..=5 {
        world.observe(minute * 60, exit);
        world.observe(minute * 60 + 1, silence);
    }
    assert_eq!(world.status.interruptions.as_ref().map(|series| series.times), Some(1));
}

#[test]
fn failed_upgrade_clears_once_all_members_serve_with_its_version() {
    let mut world = World::new(3);
    world.status.upgrade = UpgradeState::Abandoned(FailedUpgrade {
        upgrade: world.instance.spec.requests.upgrades,
        version: world.instance.spec.cluster.version.clone(),
        back_to: None,
        reason: Reason::quoting("member 0 is crash-looping"),
        at: at(0),
        is_healed: false,
    });
    let holds = |world: &World| world.read(ConditionKind::UpgradeSucceeded, 9).map(|one| one.holds);

    world.observe(1, exit);
    assert_eq!(holds(&world), Some(false));

    world.observe(2, |_| ());
    assert_eq!(holds(&world), Some(true));

    world.observe(3, exit);
    assert_eq!(holds(&world), Some(true), "a later exit has a cause of its own");
}
