//! The status during an election.

use cetcd_core::{
    Instance, Status,
    observed::{Observed, Process},
    recorded::status::Phase,
    report::condition::{self, ConditionKind},
};
use cetcd_text::Text;

use super::healing::{NOW, none_serves};
use crate::{
    cluster::quorum_loss::assess,
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    record::events::report_conditions,
    testing::{PlannerFixture, at, conditions},
};

type World = (Instance, Status, Observed);

/// Records an observation. Returns the title and the reason of the condition, and the next step.
fn shown((instance, status, observed): &mut World, kind: ConditionKind, second: i64) -> (String, Option<NextStep>) {
    let (now, given) = (at(NOW + second), PlannerFixture::default());
    status.quorum = assess(status, observed, now).into();
    for (kind, holds, reason) in conditions(&given.inputs(instance, status, observed, now)) {
        condition::set(&mut status.conditions, kind, holds, reason, now);
    }
    let (Text { en: title, .. }, cause) =
        status.conditions.iter().find(|one| one.kind == kind).unwrap().title_and_cause();
    let step =
        Situation { instance, status, task: None, snapshots: &[], outlook: RestoreOutlook::default(), now }.next_step();
    (format!("{title}: {cause}"), step)
}

#[test]
fn election_becomes_a_lost_quorum_only_if_it_lasts() {
    let mut world = none_serves(3, &[], 0);
    world.1.phase = Phase::Abnormal;
    let is_reported =
        |status: &mut Status| report_conditions(status, at(NOW)).iter().any(|event| event.detail == "Quorum");
    let (text, step) = shown(&mut world, ConditionKind::Quorum, 0);
    assert!(text.starts_with("the cluster is electing a leader: 3 of 3") && !text.contains("recovery"), "{text}");
    assert!(step == Some(NextStep::AwaitMembers) && !is_reported(&mut world.1));
    let (text, step) = shown(&mut world, ConditionKind::Quorum, 15);
    assert!(text.starts_with("the cluster has lost quorum"), "{text}");
    assert!(step == Some(NextStep::FindCause) && is_reported(&mut world.1));
}

#[test]
fn silent_majority_is_no_election_unless_all_members_are_starting() {
    let (text, _) = shown(&mut none_serves(3, &[0, 1], 0), ConditionKind::Quorum, 0);
    assert!(text.starts_with("the cluster has lost quorum"), "{text}");
    let (text, _) = shown(&mut none_serves(3, &[0, 1, 2], 0), ConditionKind::Quorum, 0);
    assert!(text.starts_with("the cluster is electing a leader"), "{text}");
}

#[test]
fn oom_kill_suggests_more_memory_and_no_restore() {
    let mut world = none_serves(1, &[0], 0);
    world.2.members[0].oom_kill = Some(cetcd_core::observed::OomKill { limit_bytes: Some(64 << 20) });

    for (second, process) in [(0, Process::Exited { at: at(NOW), quick_exits: 3 }), (600, Process::Running)] {
        world.2.members[0].process = process;
        let (text, step) = shown(&mut world, ConditionKind::Quorum, second);
        assert!(text.contains("OOM-killed. Its memory limit is 64 MiB"), "{text}");
        assert_eq!(step, Some(NextStep::RaiseMemory));
    }
}

#[test]
fn slow_cluster_with_a_leader_has_not_lost_quorum() {
    let mut world = none_serves(3, &[], 0);
    world.2.survivor_states.iter_mut().for_each(|state| state.led = true);
    let (text, step) = shown(&mut world, ConditionKind::Quorum, 0);
    assert!(!text.contains("quorum") && !text.contains("recovery"), "{text}");
    assert_eq!(step, Some(NextStep::CheckLoad));
}
