//! Tests of the table of causes, with a sample of the stored records for each.

use cetcd_core::{
    Instance, Status, Task,
    desired::{instance::Hosting, migration::Goal, operation::Pause, task::TaskKind},
    recorded::{
        backup::testing::stored_snapshot,
        host_fault::HostFault,
        lineage::detection::Evidence,
        membership::Identity,
        recovery::{QuorumLoss, Survivor},
        salvage::{DatabaseEnd, IntactDatabase},
        sickness::{Ailment, Sick},
        status::{Halt, Lack, MemberPhase},
    },
    report::{
        condition::{Condition, ConditionKind},
        reason::{Fact, LostVoter, Reason},
        suggestion::{RestoreData, RestoreStep},
    },
};
use serde_json::json;

use super::{CAUSES, Cause, CauseEntry, Scope};
use crate::{
    diagnosis::{
        advice::{Advice, advise},
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    testing::{self, at},
};

const NOW: i64 = 1000;

struct Sample {
    instance: Instance,
    status: Status,
    task: Option<Task>,
}

impl Sample {
    fn serving() -> Self {
        let status = Status { cluster_id: Some(1), observed_generation: 1, ..testing::status(3) };
        Self { instance: testing::instance(3), status, task: None }
    }

    /// No member has responded for ten seconds.
    fn unresponsive() -> Self {
        Self::serving().with_loss(|_| {})
    }

    fn attached() -> Self {
        let attachment = Box::new(testing::attachment(&[]));
        Self::serving().with(|it| it.instance.spec.hosting = Hosting::External(attachment))
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn with_loss(self, change: impl FnOnce(&mut QuorumLoss)) -> Self {
        let loss = json!({ "since": at(NOW - 10), "voters": 3, "lost": [], "silent": [0, 1, 2], "survivors": [] });
        let mut loss: QuorumLoss = serde_json::from_value(loss).expect("a loss");
        change(&mut loss);
        self.with(|it| it.status.quorum = Some(loss).into())
    }

    fn with_survivors(self, count: u32, led: bool) -> Self {
        let survivor = |ordinal| Survivor { ordinal, led, ..Survivor::default() };
        self.with_loss(|loss| loss.survivors = (0..count).map(survivor).collect())
    }

    fn with_taken_port(self) -> Self {
        let fault = HostFault::from_error("listen tcp 127.0.0.1:2380: bind: address already in use");
        self.with(|it| it.status.members[0].host_fault = fault.map(Box::new))
    }

    fn with_fall(self) -> Self {
        let hosted = json!({ "cluster_id": 1, "is_interrupted": false });
        let history = json!({ "fall": { "from": 9, "to": 1, "snapshot": "daily" }, "hosted": hosted });
        self.with(|it| it.status.history = serde_json::from_value(history).expect("a history"))
    }

    fn failing(self, kind: ConditionKind, fact: Fact) -> Self {
        self.with(|it| it.status.conditions.push(Condition::new(kind, false, fact, at(NOW - 10))))
    }

    fn situation<'a>(&'a self, snapshots: &'a [&'a str], outlook: RestoreOutlook<'a>) -> Situation<'a> {
        let Self { instance, status, task } = self;
        Situation { instance, status, task: task.as_ref(), snapshots, outlook, now: at(NOW) }
    }
}

fn lose_majority(loss: &mut QuorumLoss) {
    loss.lost.extend(loss.unresponsive.drain(1..).map(LostVoter::Member));
}

/// Records in which this cause is the main one. `None` if the cause only supplies a reason.
fn sample(cause: &str) -> Option<Sample> {
    use ConditionKind::{ClusterAccessible, MembersHealthy, NodesSchedulable, Quorum, Reconciled};
    let refused = Fact::PodRefused { ordinal: 0 };

    Some(match cause {
        "Isolated" => Sample::unresponsive().with(|it| it.status.isolated_since = Some(at(0))),
        "Paused" => Sample::unresponsive()
            .with(|it| it.instance.spec.meta.pause = Some(Pause { since: at(0), note: String::new() })),
        "Migrating" => Sample::unresponsive().with(|it| {
            let open = json!({ "generation": 1, "source": testing::attachment(&[]), "goal": Goal::Join });
            it.instance.spec.requests.migration = serde_json::from_value(open).expect("a migration");
        }),
        "Halted" => Sample::serving()
            .with(|it| it.status.halt = Some(Halt { generation: 1, lacks: Lack::Data, reason: Reason::default() })),
        "PasswordUnknown" => Sample::unresponsive().failing(Reconciled, Fact::AwaitsRootPassword),
        "VoterPodRefused" => Sample::unresponsive().failing(Reconciled, refused).with(|it| {
            it.status.members[0].identity = Some(Identity { cluster_id: 1, member_id: 1, learner: false });
        }),
        "OutOfMemory" => Sample::unresponsive().failing(MembersHealthy, Fact::OomKilled { ordinal: 0, limit: 1 << 30 }),
        "OnlyMemberEvicted" | "InTransition" => return None,
        "OlderCluster" => Sample::unresponsive().failing(Quorum, Fact::DataOfOtherCluster),
        "OtherCluster" => Sample::unresponsive().failing(Quorum, Fact::DataOfLaterCluster),
        "Interrupted" => Sample::serving().with_survivors(3, false).failing(Quorum, Fact::StartsAfterReboot),
        "DatabaseIntact" => Sample::unresponsive().with(|it| {
            let end = DatabaseEnd { revision: 9, index: 9 };
            it.status.intact_databases.push(IntactDatabase { ordinal: 0, end, snapshot: Some("saved".to_owned()) });
        }),
        "DisksStalled" => Sample::serving()
            .with_survivors(3, false)
            .failing(Quorum, Fact::DisksStalled { since: at(0), running: 3, voters: 3 }),
        "AnonymousRefused" => {
            Sample::serving().failing(ConditionKind::PublicAddressServing, Fact::AnonymousClientsRefused)
        }
        "NetworkFault" => Sample::serving().with(|it| {
            let ailment = Ailment::FailedLink { ordinal: 0, other: 1 };
            it.status.sickness.findings.push(Sick::new(ailment, at(0)));
            it.status.members.iter_mut().for_each(|record| record.phase = MemberPhase::Running);
        }),
        "SlowMember" => Sample::serving()
            .failing(ConditionKind::MembersConnected, Fact::KeepsMissingChecks { ordinal: 0, times: 3 })
            .with(|it| it.status.members.iter_mut().for_each(|record| record.phase = MemberPhase::Running)),
        "SlowCluster" => Sample::serving().with_survivors(2, true),
        "Recovering" => {
            Sample::serving().with_survivors(1, false).with(|it| it.instance.spec.requests.recovery_asked = 2)
        }
        "HostFault" => Sample::serving().with_survivors(1, false).with_taken_port(),
        "MemberBlocked" => Sample::serving().failing(MembersHealthy, Fact::NoProcess { ordinal: 0 }).with_taken_port(),
        "MajorityLost" => Sample::serving().with_loss(|loss| {
            lose_majority(loss);
            loss.survivors
                .extend(loss.unresponsive.drain(..).map(|ordinal| Survivor { ordinal, ..Survivor::default() }));
        }),
        "MajorityDown" => Sample::serving().with_survivors(1, false),
        "DataLost" => {
            Sample::serving().with_loss(|loss| loss.lost.extend(loss.unresponsive.drain(..).map(LostVoter::Member)))
        }
        "MembersStayDown" => Sample::serving().with_loss(|loss| {
            lose_majority(loss);
            loss.since = at(NOW - 60);
        }),
        "NodeCordoned" => {
            Sample::unresponsive().failing(NodesSchedulable, Fact::AwaitsUncordon { ordinal: 0, node: "n1".to_owned() })
        }
        "MembersUnreachable" => Sample::unresponsive(),
        "TaskFailing" => Sample::serving().with(|it| {
            let task = Task::start("t".to_owned(), TaskKind::ResizeInstance, &it.instance, at(0));
            it.task.insert(task.with_previous_spec(&it.instance.spec)).set_step_failure("no room", at(1));
        }),
        "PodRefused" => Sample::serving().failing(Reconciled, refused),
        "Restoring" => Sample::serving().with(|it| {
            let restore = json!({ "id": "r", "source": it.instance.id, "snapshot": "daily", "skip_backup": true });
            it.instance.spec.requests.restore = serde_json::from_value(restore).expect("a restore");
        }),
        "WritesLost" => Sample::serving().with_fall(),
        "AttachedWritesLost" => Sample::attached().with_fall(),
        "Inaccessible" => Sample::attached().failing(ClusterAccessible, Fact::CredentialsRejected),
        "MemberRestarting" => Sample::serving().failing(MembersHealthy, Fact::PlannedRestart { ordinal: 0 }),
        other => panic!("add a sample for the cause {other}"),
    })
}

fn samples() -> impl Iterator<Item = (&'static CauseEntry, Sample)> {
    CAUSES.iter().filter_map(|entry| Some((entry, sample(entry.name)?)))
}

/// Calls `check` with the sample in every state of its backups.
fn with_every_outlook(sample: &Sample, mut check: impl FnMut(&Situation<'_>)) {
    let restores = [false, true].map(|accept_loss| RestoreStep::in_place(RestoreData::Latest { accept_loss }, false));
    for newest in [None, Some(&restores[0]), Some(&restores[1])] {
        for before_fall in [None, Some(1), Some(9)] {
            for flags in 0..8 {
                let outlook =
                    RestoreOutlook { newest, before_fall, has_archive: flags & 1 != 0, is_salvaged: flags & 2 != 0 };
                check(&sample.situation(if flags & 4 == 0 { &[] } else { &["daily"] }, outlook));
            }
        }
    }
}

#[test]
fn every_cause_can_be_the_main_one_and_gets_its_documented_command() {
    let newest = RestoreStep::in_place(RestoreData::LATEST, false);
    let outlook = RestoreOutlook { newest: Some(&newest), is_salvaged: true, ..RestoreOutlook::default() };

    for (entry, sample) in samples() {
        let advice = sample.situation(&["daily"], outlook).advice().expect(entry.name);
        assert_eq!(advice.entry.name, entry.name);
        assert!(format!("{:?}", advice.cause).starts_with(entry.name), "{advice:?}");

        let command = advice.step.command(&sample.instance.id);
        let words: Vec<&str> = command.split(' ').take(2).collect();
        assert!(entry.advice.contains(&words.join(" ")), "{}: {command}", entry.name);
    }
}

#[test]
fn advice_can_lose_data_only_as_its_cause_declares() {
    for (entry, sample) in samples() {
        let mut seen = Vec::new();
        with_every_outlook(&sample, |situation| {
            let cause = entry.find(situation).expect(entry.name);
            seen.extend(advise(&cause, situation).and_then(|step| step.loss()));
        });

        let undeclared = seen.iter().find(|loss| !entry.losses.contains(loss));
        assert_eq!(undeclared, None, "the advice for {} can lose data, which `may_lose` does not declare", entry.name);
        assert!(entry.losses.iter().all(|loss| seen.contains(loss)), "{} declares too much", entry.name);
    }
}

/// The causes from `MajorityLost` on apply to most outages, so they hide any more specific cause below them.
#[test]
fn new_causes_of_an_outage_outrank_the_general_ones() {
    let below = CAUSES.iter().skip_while(|entry| entry.name != "MajorityLost");
    let names: Vec<&str> = below.filter(|entry| entry.scope != Scope::Otherwise).map(|entry| entry.name).collect();

    assert_eq!(
        names,
        ["MajorityLost", "MajorityDown", "DataLost", "MembersStayDown", "NodeCordoned", "MembersUnreachable"]
    );
}

#[test]
fn undeclared_loss_is_replaced_by_a_harmless_step() {
    static CARELESS: CauseEntry = CauseEntry::new(Scope::Any, |_| true).found_by(|_| Some(Cause::DataLost));

    with_every_outlook(&Sample::unresponsive(), |situation| {
        assert_eq!(Advice::for_entry(&CARELESS, situation).map(|advice| advice.step), Some(NextStep::Investigate));
    });
}

#[test]
fn first_step_of_a_condition_loses_no_data() {
    for is_external in [false, true] {
        for kind in ConditionKind::ALL {
            assert_eq!(kind.first_step_for(is_external).loss(), None, "{kind:?}");
            assert!(!kind.advice_for(is_external).en.contains("cetcd recover"), "{kind:?}");
        }
    }
}

#[test]
fn only_a_deletion_outranks_a_pause() {
    let pause = Pause { since: at(0), note: String::new() };
    let paused = sample("DataLost").expect("a sample").with(|it| it.instance.spec.meta.pause = Some(pause));
    let step = |snapshots| paused.situation(snapshots, RestoreOutlook::default()).next_step();

    assert_eq!(step(&["daily"]), Some(NextStep::Resume));
    assert_eq!(step(&[]), Some(NextStep::Delete));
}

#[test]
fn next_step_restores_lost_writes_if_a_backup_has_them() {
    let instance = testing::instance(1);
    let mut snapshot = stored_snapshot("p", 100);
    snapshot.contents.as_mut().expect("taken").revision = 101;
    let evidence = Evidence::for_attached(&Status::default(), vec![&snapshot]);
    let observe = |status: &mut Status, revision, second| {
        let mut history = status.history.clone();
        assert!(history.prepare_for_check(&instance, status, false, &evidence, at(second)));
        history.check_for_rollback(revision, &instance, &evidence);
        status.history = history;
    };
    let step = |status: &Status, snapshots, before_fall| {
        let outlook = RestoreOutlook { before_fall, ..RestoreOutlook::default() };
        Situation { instance: &instance, status, task: None, snapshots, outlook, now: at(300) }.next_step()
    };
    let restore = |name: Option<&str>| {
        NextStep::RestoreLostWrites(RestoreStep::in_place(
            name.map_or(RestoreData::LATEST, |name| RestoreData::Snapshot(name.to_owned())),
            false,
        ))
    };
    let mut status = Status { cluster_id: Some(1), observed_generation: 1, ..Status::default() };
    observe(&mut status, 101, 110);
    assert_eq!(step(&status, &["p-100"], Some(101)), None);
    observe(&mut status, 50, 200);
    assert_eq!(step(&status, &["p-100"], Some(101)), Some(restore(None)));
    assert_eq!(step(&status, &["older"], Some(50)), Some(NextStep::AcceptLoss));
    // A snapshot of the new history may have the highest revision.
    let fall = json!({ "from": 101, "to": 500, "snapshot": "p-100" });
    status.history.fall = serde_json::from_value(fall).expect("a fall");
    assert_eq!(step(&status, &["later", "p-100"], Some(600)), Some(restore(Some("p-100"))));
}

#[test]
fn backup_of_a_wiped_cluster_is_offered_after_clients_wrote_past_its_revision() {
    let mut wiped = Sample::attached().with_fall();
    wiped.status.history.fall = serde_json::from_value(json!({ "from": 51, "to": 5 })).expect("a fall");
    let step = |before_fall| {
        let outlook = RestoreOutlook { before_fall, ..RestoreOutlook::default() };
        wiped.situation(&["daily"], outlook).next_step()
    };

    assert!(matches!(step(Some(4)), Some(NextStep::CopyLostWrites(copy)) if copy.data == RestoreData::LATEST));
    assert_eq!(step(None), None);
}

#[test]
fn restore_after_the_loss_of_all_members_is_the_step_for_an_earlier_rollback_too() {
    let lost = sample("DataLost").expect("a sample");
    let advice = lost.situation(&["daily"], RestoreOutlook::default()).advice().expect("a cause");
    assert!((advice.entry.explains)(ConditionKind::HistoryKept));
}
