//! Tests of task progress, status words and conditions.

#![allow(clippy::unwrap_used, missing_docs)]

use cetcd_core::{
    base::presence::Presence,
    observed::{ObservedEndpoint, Peer, Serving, quarantine::QuarantineFolder},
    recorded::recovery::{QuorumLoss, QuorumState, Survivor},
    report::{
        condition::{ConditionKind, Severity},
        reason::{Holder, LostVoter},
    },
    security::certificates::{IssuedCertificates, Leaf, Validity},
};

use super::*;
use crate::testing::{ConditionResult, PlannerFixture, at, finding, instance, status};

const CLUSTER: u64 = 0xa;

fn serving(cluster_id: u64, learner: bool) -> Health {
    Health::Serving(Serving {
        cluster_id,
        member_id: 1,
        leader: false,
        learner,
        version: "3.5.16".to_owned(),
        database_bytes: 0,
        database_bytes_in_use: 0,
        revision: 1,
        downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
    })
}

fn member(ordinal: u32, process: Process, health: Health) -> ObservedMember {
    let there = process != Process::Absent;
    ObservedMember {
        process,
        footprint: there,
        data: Presence::from_bool(there),
        started_with: there.then(|| instance(3).spec.run_config(0).config_line()),
        health,
        ..ObservedMember::absent(ordinal)
    }
}

/// Three healthy members and an endpoint.
fn well() -> (Instance, Status, Observed) {
    let mut status = status(3);
    status.cluster_id = Some(CLUSTER);
    status.observed_generation = 1;
    let observed = Observed {
        running_time: cetcd_core::base::running_time::RunningTime::default(),
        budget: None,
        comparisons: Vec::new(),
        intact_databases: Vec::new(),
        archive: None,
        signs: cetcd_core::observed::vitals::SicknessSigns::default(),
        may_replay_log: false,
        is_comparing_keys: false,
        users: None,
        objects: cetcd_core::observed::objects::ObservedObjects::default(),
        jobs: Vec::new(),
        missing_versions: Vec::new(),
        snapshot_running: false,
        drift: None,
        draining: Vec::new(),
        source: cetcd_core::observed::source::ObservedSource::default(),
        unobserved: None,
        revision: None,
        credentials: true,
        issued: IssuedCertificates::default(),
        installed: true,
        members: (0..3).map(|ordinal| member(ordinal, Process::Running, serving(CLUSTER, false))).collect(),
        membership: None,
        out_of_space: Vec::new(),
        auth: None,
        refused: None,
        endpoint: ObservedEndpoint { serving: true, routed: true, ..ObservedEndpoint::default() },
        monitored: true,
        identities: Vec::new(),
        backed_up: None,
        survivor_states: Vec::new(),
        released: false,
        corrupt: false,
        hashes: Vec::new(),
        quarantine: QuarantineFolder::default(),
        backup_policy: true,
    };
    (instance(3), status, observed)
}

fn conditions(instance: &Instance, status: &Status, observed: &Observed, now: i64) -> Vec<ConditionResult> {
    crate::testing::conditions(&PlannerFixture::default().inputs(instance, status, observed, at(now)))
}

fn quota_grade(status: &Status, observed: &Observed) -> Option<Severity> {
    finding(&PlannerFixture::default().inputs(&instance(3), status, observed, at(0)), ConditionKind::QuotaLeft).grade
}

fn condition(kind: ConditionKind, seen: &(Instance, Status, Observed)) -> (bool, String) {
    let all = conditions(&seen.0, &seen.1, &seen.2, 0);
    all.into_iter().find(|(found, ..)| *found == kind).map(|(_, holds, reason)| (holds, reason.english())).unwrap()
}

#[test]
fn the_steps_of_a_creation_pass_one_after_the_other() {
    let (instance, placed, all) = well();
    let mut seen = Observed::default();
    let mut status = Status::default();
    let passed =
        |status: &Status, seen: &Observed| finished_step_count(TaskKind::CreateInstance, &instance, status, seen);
    assert_eq!(passed(&status, &seen), 0);
    status = Status { cluster_id: None, ..placed.clone() };
    assert_eq!(passed(&status, &seen), 0, "addresses without certificates");
    seen.credentials = true;
    assert_eq!(passed(&status, &seen), 1);
    seen.installed = true;
    assert_eq!(passed(&status, &seen), 2);
    seen.members.clone_from(&all.members);
    seen.endpoint = all.endpoint.clone();
    assert_eq!(passed(&status, &seen), 2, "nothing counts before the cluster's ID is recorded");
    assert_eq!(passed(&placed, &seen), 3);
    seen.monitored = true;
    assert_eq!(passed(&placed, &seen), 4);
    seen.backup_policy = true;
    assert_eq!(passed(&placed, &seen), 5);
}

#[test]
fn the_last_step_of_a_deletion_is_passed_by_the_action_alone() {
    let (instance, status, mut seen) = well();
    let passed = |seen: &Observed| finished_step_count(TaskKind::DeleteInstance, &instance, &status, seen);
    assert_eq!(passed(&seen), 0);
    seen.endpoint = ObservedEndpoint::default();
    assert_eq!(passed(&seen), 0, "members run");
    for member in &mut seen.members {
        member.process = Process::Exited { at: at(0), quick_exits: 0 };
    }
    assert_eq!(passed(&seen), 1);
    for member in &mut seen.members {
        member.process = Process::Absent;
    }
    assert_eq!(passed(&seen), 1, "directories are left");
    seen.members.clear();
    assert_eq!(passed(&seen), 2);
}

/// The status word after the observation is recorded, with no task open.
fn shown(instance: &Instance, status: &Status, observed: &Observed) -> Phase {
    let mut status = status.clone();
    for (kind, holds, reason) in conditions(instance, &status.clone(), observed, 0) {
        cetcd_core::report::condition::set(&mut status.conditions, kind, holds, reason, at(0));
    }
    phase(instance, Some(&status), None, at(0))
}

#[test]
fn an_instance_is_abnormal_only_after_it_had_been_made() {
    let (mut instance, mut status, mut seen) = well();
    assert_eq!(shown(&instance, &status, &seen), Phase::Running);
    seen.members[1].process = Process::Exited { at: at(0), quick_exits: 0 };
    seen.members[1].health = Health::NotAsked;
    assert_eq!(shown(&instance, &status, &seen), Phase::Abnormal);
    status.observed_generation = 0;
    assert_eq!(shown(&instance, &status, &seen), Phase::Creating);
    instance.spec.requests.deleting = true;
    assert_eq!(shown(&instance, &status, &seen), Phase::Deleting);
}

#[test]
fn an_instance_without_its_endpoint_is_abnormal() {
    let (instance, status, mut seen) = well();
    seen.endpoint.serving = false;
    assert_eq!(shown(&instance, &status, &seen), Phase::Abnormal);
}

#[test]
fn each_state_of_a_member_has_its_word() {
    let exited = Process::Exited { at: at(0), quick_exits: 3 };
    for (process, health, word) in [
        (Process::Absent, Health::NotAsked, MemberPhase::Pending),
        (exited, Health::NotAsked, MemberPhase::Stopped),
        (Process::Running, Health::NotServing("no leader".to_owned()), MemberPhase::Unhealthy),
        (Process::Running, Health::NotAsked, MemberPhase::Unhealthy),
        (Process::Running, serving(CLUSTER, true), MemberPhase::Learner),
        (Process::Running, serving(CLUSTER, false), MemberPhase::Running),
    ] {
        assert_eq!(member_phase(&member(0, process, health)), word);
    }
}

#[test]
fn nothing_is_said_of_members_before_there_is_a_cluster() {
    let (instance, mut status, seen) = well();
    status.cluster_id = None;
    assert_eq!(conditions(&instance, &status, &seen, 0), []);
}

#[test]
fn quorum_holds_while_a_voter_serves_and_the_reason_counts_them() {
    let mut seen = well();
    assert_eq!(condition(ConditionKind::Quorum, &seen), (true, "the cluster has 3 of 3 voting members up".to_owned()));
    seen.2.members[0].health = Health::NotServing("no answer".to_owned());
    assert_eq!(condition(ConditionKind::Quorum, &seen), (true, "the cluster has 2 of 3 voting members up".to_owned()));
    seen.2.members[1].health = serving(CLUSTER, true);
    let proof = "A linearizable read has succeeded, which takes a quorum";
    assert_eq!(
        condition(ConditionKind::Quorum, &seen),
        (true, format!("the cluster has 1 of 3 voting members up. {proof}"))
    );

    seen.2.members[2].health = Health::NotServing("no answer".to_owned());
    seen.2.membership = None;
    assert!(!condition(ConditionKind::Quorum, &seen).0, "a learner serves without a quorum");
}

#[test]
fn majority_that_serves_without_its_data_is_critical() {
    let grades = [1, 2].map(|lost| {
        let (instance, status, mut observed) = well();
        observed.members[..lost].iter_mut().for_each(|member| member.data = Presence::Absent);
        let given = PlannerFixture::default();
        finding(&given.inputs(&instance, &status, &observed, at(0)), ConditionKind::MembersHealthy).grade
    });
    assert_eq!(grades, [None, Some(Severity::Critical)]);
}

#[test]
fn joining_member_does_not_count_for_the_quorum() {
    let mut seen = well();
    seen.1.members.truncate(2);
    seen.2.members.truncate(2);
    seen.2.members[1] = ObservedMember::absent(1);
    let urls: Vec<String> = seen.1.members.iter().map(|record| format!("https://{}", record.peer)).collect();
    let peer = |id: u64, url: &String, learner| Peer { id, urls: vec![url.clone()], learner, started: false };
    let mut quorum_with = |joining: Option<Peer>| {
        seen.2.membership = Some([peer(1, &urls[0], false)].into_iter().chain(joining).collect());
        condition(ConditionKind::Quorum, &seen)
    };
    assert_eq!(quorum_with(None), (true, "the cluster has 1 of 1 voting members up".to_owned()));
    assert_eq!(
        quorum_with(Some(peer(2, &urls[1], true))),
        (true, "the cluster has 1 of 1 voting members up".to_owned())
    );
    assert!(quorum_with(Some(peer(2, &urls[1], false))).1.starts_with("the cluster has 1 of 2 voting members up"));
}

#[test]
fn each_member_that_is_not_well_is_named_with_its_reason() {
    for (process, health, words) in [
        (Process::Absent, Health::NotAsked, "is not running"),
        (Process::Exited { at: at(0), quick_exits: 1 }, Health::NotAsked, "has exited"),
        (Process::Exited { at: at(0), quick_exits: 4 }, Health::NotAsked, "is crash-looping (4 crashes in a row)"),
        (Process::Running, Health::NotServing("no leader".to_owned()), "no leader"),
        (Process::Running, serving(0xb, false), "belongs to another cluster (cluster ID b, expected a)"),
        (Process::Running, serving(CLUSTER, true), "is a learner"),
        (Process::Running, Health::NotAsked, "has not been checked yet"),
    ] {
        let mut seen = well();
        seen.2.members[2] = member(2, process, health);
        let (holds, reason) = condition(ConditionKind::MembersHealthy, &seen);
        let cause = reason.strip_prefix("1 of 3 members is down. ").unwrap().to_lowercase();
        assert!(!holds && cause.contains("member 2 ") && reason.contains(words), "{reason}");
    }
}

#[test]
fn lost_quorum_states_the_problem_the_cause_and_the_possible_loss() {
    let mut seen = well();
    seen.2.members[1] = member(1, Process::Absent, Health::NotAsked);
    let survivor =
        Survivor { ordinal: 0, index: 20, revision: 11, complete_until: Some(at(59)), ..Survivor::default() };
    let mut loss = QuorumLoss {
        since: at(60),
        joined_at: None,
        listed: true,
        voters: 3,
        lost: vec![LostVoter::Member(2)],
        unresponsive: vec![1],
        survivors: vec![survivor],
        misplaced: Vec::new(),
        strangers: 0,
    };
    seen.1.quorum = QuorumState::Lost(loss.clone());
    let expected = format!(
        "writes have failed since {}, with 1 of 3 voting members reachable. Quorum requires 2 members. \
         Member 2 cannot come back: the data directory is missing or empty. There is no response from member 1. \
         Member 1 is not running. Member 0 has all data up to revision 11 (log index 20). \
         Writes acknowledged before {} survive a forced recovery, but later writes may be lost",
        at(60),
        at(59)
    );
    assert_eq!(condition(ConditionKind::Quorum, &seen).1, expected);
    loss.lost = (0..3).map(LostVoter::Member).collect();
    loss.unresponsive.clear();
    loss.survivors.clear();
    let total = loss.describe().english();
    assert!(
        total.contains("Members 0, 1 and 2 cannot come back") && total.ends_with("must restore a backup"),
        "{total}"
    );
}

#[test]
fn a_member_that_outgrows_its_disk_is_named() {
    let mut seen = well();
    let limit = seen.0.spec.disk_limit_bytes();
    seen.2.members[1].disk_bytes = limit;
    assert!(condition(ConditionKind::DiskWithinLimit, &seen).0, "up to the limit");
    seen.2.members[1].disk_bytes = limit + 1;
    let (holds, reason) = condition(ConditionKind::DiskWithinLimit, &seen);
    assert!(!holds && reason.starts_with("member 1 "), "{reason}");
}

#[test]
fn limits_that_are_not_in_force_are_reported() {
    let mut seen = well();
    seen.2.members[0].unlimited = Some("cgroups are read-only".to_owned());
    let reported = condition(ConditionKind::ResourcesLimited, &seen);
    assert_eq!(reported, (false, "member 0: cgroups are read-only".to_owned()));
}

#[test]
fn certificates_that_were_not_replaced_in_time_are_reported_with_the_first_that_ends() {
    let (instance, status, mut seen) = well();
    let leaf = |holder, until| Leaf {
        holder,
        validity: Validity { from: at(0), until: at(until) },
        limit: at(100_000),
        named: true,
    };
    seen.issued.leaves = vec![leaf(Holder::Client, 2400), leaf(Holder::Peer(2), 1200)];
    let fresh = |seen: &Observed, now| {
        let all = conditions(&instance, &status, seen, now);
        all.into_iter().find(|(kind, ..)| *kind == ConditionKind::CertificatesFresh).unwrap()
    };
    let (_, holds, reason) = fresh(&seen, 899);
    assert!(holds && reason.english().contains("the peer certificate of member 2"), "{reason}");
    assert!(!fresh(&seen, 900).1);
    seen.issued.leaves[1] = leaf(Holder::Peer(2), 2400);
    assert!(fresh(&seen, 900).1, "issued anew");
}

/// Injects a fault. Returns whether the condition passes before it, during it and after its repair.
fn fires_and_clears(kind: ConditionKind, wrong: impl Fn(&mut Status, &mut Observed)) -> [bool; 3] {
    let mut before = well();
    before.2.membership = Some(Vec::new());
    let mut seen = before.clone();
    wrong(&mut seen.1, &mut seen.2);
    [&before, &seen, &before].map(|seen| condition(kind, seen).0)
}

#[test]
fn every_rule_fires_and_clears() {
    let stopped = |seen: &mut Observed, count: usize| {
        for member in &mut seen.members[..count] {
            (member.process, member.health) = (Process::Exited { at: at(0), quick_exits: 0 }, Health::NotAsked);
        }
    };
    let holds = [true, false, true];
    assert_eq!(fires_and_clears(ConditionKind::MembersHealthy, |_, seen| stopped(seen, 1)), holds);
    let without_quorum = |_: &mut Status, seen: &mut Observed| {
        stopped(seen, 2);
        seen.members[2].health = Health::NotServing("no leader".to_owned());
        seen.membership = None;
    };
    assert_eq!(fires_and_clears(ConditionKind::Quorum, without_quorum), holds);
    assert_eq!(fires_and_clears(ConditionKind::EndpointServing, |_, seen| seen.endpoint.serving = false), holds);
    assert_eq!(fires_and_clears(ConditionKind::SpaceLeft, |_, seen| seen.out_of_space = vec![1]), holds);
    assert_eq!(fires_and_clears(ConditionKind::DataConsistent, |_, seen| seen.corrupt = true), holds);
    assert_eq!(
        fires_and_clears(ConditionKind::QuotaLeft, |status, seen| fill(status, seen, 65)),
        holds,
        "a backend near its quota"
    );
    let free = |_: &mut Status, seen: &mut Observed| database(seen, 1 << 30, 1 << 20);
    assert_eq!(fires_and_clears(ConditionKind::Fragmentation, free), holds);
    let stranger = |_: &mut Status, seen: &mut Observed| {
        let (url, learner, started) = ("https://192.0.2.1:2380".to_owned(), false, true);
        seen.membership = Some(vec![cetcd_core::observed::Peer { id: 9, urls: vec![url], learner, started }]);
    };
    assert_eq!(fires_and_clears(ConditionKind::MembersKnown, stranger), holds);
}

/// Sets the size of member 0's database, and the bytes in use.
fn database(seen: &mut Observed, bytes: u64, in_use: u64) {
    let Health::Serving(serving) = &mut seen.members[0].health else { panic!("it serves") };
    (serving.database_bytes, serving.database_bytes_in_use) = (bytes, in_use);
}

/// Fills member 0's database to `percent` of its quota.
fn fill(status: &Status, seen: &mut Observed, percent: u64) {
    let bytes = status.members[0].run.quota_bytes / 100 * percent + 100;
    database(seen, bytes, bytes);
}

#[test]
fn a_quota_that_runs_out_is_more_urgent_with_each_step() {
    let (_, status, mut seen) = well();
    let graded =
        [(64, None), (65, Some(Severity::Info)), (75, Some(Severity::Warning)), (85, Some(Severity::Critical))];
    for (percent, grade) in graded {
        fill(&status, &mut seen, percent);
        assert_eq!(quota_grade(&status, &seen), grade, "{percent} %");
    }
}

#[test]
fn an_instance_whose_clients_cannot_write_does_not_look_well_whatever_is_done_to_it() {
    let (instance, mut status, observed) = well();
    for (kind, holds, reason) in conditions(&instance, &status.clone(), &observed, 0) {
        cetcd_core::report::condition::set(&mut status.conditions, kind, holds, reason, at(0));
    }
    let reported = |status: &Status, changing, now| phase(&instance, Some(status), changing, at(now));
    assert_eq!(reported(&status, None, 100), Phase::Running);
    cetcd_core::report::condition::set(&mut status.conditions, ConditionKind::SpaceLeft, false, "", at(100));
    assert_eq!(reported(&status, None, 100), Phase::Abnormal);
    // The only member of an instance is down while it restarts with new settings.
    for (kind, phase) in [
        (TaskKind::ModifyConfiguration, Phase::Updating),
        (TaskKind::ResizeInstance, Phase::Resizing),
        (TaskKind::UpgradeInstance, Phase::Upgrading),
    ] {
        let kind = Some(kind);
        assert_eq!([reported(&status, kind, 109), reported(&status, kind, 110)], [phase, Phase::Abnormal]);
    }
    for (kind, phase) in [
        (TaskKind::CreateInstance, Phase::Creating),
        (TaskKind::RestoreRemoteSnapshot, Phase::Restoring),
        (TaskKind::DeleteInstance, Phase::Deleting),
    ] {
        assert_eq!(reported(&status, Some(kind), 900), phase);
    }
}

/// Sets a value to just below its threshold, above it, below it again and far below it, each in percent.
fn assert_margin(kind: ConditionKind, percents: [u64; 4], set: impl Fn(&Status, &mut Observed, u64)) {
    let (instance, mut status, mut seen) = well();
    let raised = percents.map(|percent| {
        set(&status, &mut seen, percent);
        for (kind, holds, reason) in conditions(&instance, &status, &seen, 0) {
            cetcd_core::report::condition::set(&mut status.conditions, kind, holds, reason, at(0));
        }
        cetcd_core::report::margin::failing_condition(&status.conditions, kind).is_some()
    });
    assert_eq!(raised, [false, true, true, false], "{kind:?}");
}

#[test]
fn each_threshold_clears_only_beyond_its_margin() {
    let disk = well().0.spec.disk_limit_bytes();
    assert_margin(ConditionKind::QuotaLeft, [64, 65, 64, 61], fill);
    assert_margin(ConditionKind::DiskWithinLimit, [99, 101, 99, 90], |_, seen, percent| {
        seen.members[0].disk_bytes = disk / 100 * percent;
    });
    assert_margin(ConditionKind::Fragmentation, [44, 45, 44, 35], |_, seen, percent| {
        database(seen, 100 << 24, (100 - percent) << 24);
    });
    assert_margin(ConditionKind::ConnectionsLeft, [90, 91, 90, 81], |_, seen, open| {
        seen.endpoint.busy = Some((open, 100));
        seen.endpoint.crowded = seen.endpoint.busy.filter(|_| open > 90);
    });
}

#[test]
fn quota_keeps_its_severity_within_the_margin() {
    let (_, mut status, mut seen) = well();
    let reported = cetcd_core::report::reason::Fact::QuotaNearlyUsed { ordinal: 0, percent: 85 };
    cetcd_core::report::condition::set(&mut status.conditions, ConditionKind::QuotaLeft, false, reported, at(0));
    for (percent, grade) in [(84, Severity::Critical), (80, Severity::Warning), (74, Severity::Warning)] {
        fill(&status, &mut seen, percent);
        assert_eq!(quota_grade(&status, &seen), Some(grade), "{percent}%");
    }
}
