//! Tests which data "latest" restores after earlier restores, accepted losses and abandoned hosts.

use cetcd_core::recorded::lineage::{
    ancestry::{Ancestry, Decision, Kept, Source},
    derived,
    detection::{ArchivedSpan, History},
};

use super::*;
use crate::testing;

fn restore(snapshot: &Snapshot, number: u64) -> Decision {
    Decision {
        incarnation: 0,
        branch: branch(number),
        kept: Kept::Source(Source::from_snapshot(snapshot, None).unwrap().into()),
    }
}

fn lost(decisions: &[&Decision]) -> Cluster {
    let mut ancestry = Ancestry::default();
    for decision in decisions.iter().rev() {
        ancestry.add(Decision::clone(decision));
    }
    Cluster::new(State::Lost).with_ancestry(ancestry)
}

fn latest(snapshots: &[Snapshot], decisions: &[&Decision]) -> String {
    verdict(&of(snapshots, &ArchiveSummary::default(), &lost(decisions)))
}

#[test]
fn restore_rejects_the_data_after_its_source() {
    let mut all = [snapshot(1, 1, 3), snapshot(2, 1, 5), snapshot(3, 1, 9), snapshot(4, 2, 1), snapshot(5, 3, 6)];
    let back = restore(&all[1], 3);
    assert_eq!([latest(&all[..4], &[&back]), latest(&all, &[&back])], ["p-2", "p-5"]);
    assert_eq!(latest(&all[2..3], &[&back]), "p-3 conflict");
    assert_eq!(verdict(&of(&all[..3], &archive(&[(1, &[(1, 9)], 12)]), &lost(&[&back]))), "p-2");
    all[1].record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(9));
    assert_eq!(latest(&all[..4], &[&back]), "p-1 snapshot_missing");
}

#[test]
fn restored_snapshot_wins_a_tie_with_a_timeline() {
    let all = [snapshot(1, 1, 5)];
    assert_eq!(verdict(&of(&all, &archive(&[(1, &[(1, 5)], 5)]), &lost(&[&restore(&all[0], 2)]))), "p-1");
}

#[test]
fn restore_rejects_a_change_that_kept_the_revision() {
    let mut all = [snapshot(1, 1, 5), snapshot(2, 1, 5)];
    all[1].contents.as_mut().unwrap().position.as_mut().unwrap().index += 1;
    assert_eq!(latest(&all, &[&restore(&all[0], 2)]), "p-1");
}

#[test]
fn restore_rejects_later_snapshots_of_earlier_releases() {
    let mut all = [snapshot(1, 1, 5), snapshot(2, 1, 9)];
    for one in &mut all {
        one.contents.as_mut().unwrap().position = None;
    }
    assert_eq!(latest(&all, &[&restore(&all[0], 1)]), "p-1");
}

#[test]
fn restored_safety_backup_reverses_the_earlier_restore() {
    let safety = Snapshot { origin: Origin::BeforeRestore { restore: String::new() }, ..snapshot(3, 1, 9) };
    let all = [snapshot(1, 1, 5), snapshot(2, 1, 7), safety, snapshot(4, 2, 6)];
    let decisions = [&restore(&all[0], 2), &restore(&all[2], 3)];
    assert_eq!([latest(&all, &decisions), latest(&all[..2], &decisions)], ["p-3", "p-2"]);
    assert_eq!(latest(&all[..3], &[decisions[0], &restore(&all[3], 3)]), "p-1");
}

#[test]
fn restored_moment_is_offered_without_its_snapshot() {
    let moment = RestorePoint::Archive { timeline: "1".to_owned(), point: point(5) }.moment();
    let kept = Kept::Source(Source::from_snapshot(&snapshot(5, 1, 5), moment.as_ref()).unwrap().into());
    let cluster = lost(&[&Decision { incarnation: 0, branch: branch(2), kept }]);
    assert_eq!(verdict(&of(&[], &archive(&[(1, &[(1, 9)], 9)]), &cluster)), "1@5");
    assert_eq!(verdict(&of(&[], &archive(&[(1, &[(1, 3)], 9)]), &cluster)), "1@3 gap");
}

#[test]
fn accepted_loss_rejects_the_lost_writes() {
    let all = [snapshot(1, 1, 3), snapshot(2, 1, 101), snapshot(3, 2, 200)];
    let accepted = Decision { incarnation: 0, branch: branch(2), kept: Kept::Revision(5) };
    assert_eq!(
        [&all[..], &all[..2], &all[1..2]].map(|left| latest(left, &[&accepted])),
        ["p-3", "p-1", "p-2 conflict"]
    );
}

#[test]
fn branch_of_an_acceptance_hides_no_further_copy() {
    let fallen = derived::branch_from_derived_id(2, "3-0-0-1");
    let cluster = lost(&[&Decision { incarnation: 0, branch: fallen.clone(), kept: Kept::Revision(5) }]);
    let all = [snapshot(7, 3, 7)];
    let judge = |stored, reached| {
        let mut log = archive(&[(3, &[(5, stored)], reached)]);
        log.timelines[0].branch = Some(fallen.clone());
        let found = of(&all, &log, &cluster);
        format!("{}, or {}", verdict(&found), short(found.alternatives().next()))
    };

    assert_eq!(judge(7, 7), "p-7, or nothing");
    assert_eq!(judge(9, 9), "p-7 conflict, or 1@9");
    assert_eq!(judge(8, 9), "p-7 gap conflict, or 1@8");

    let mut further = snapshot(9, 3, 9);
    further.contents.as_mut().unwrap().position.as_mut().unwrap().branch = fallen;
    assert_eq!(verdict(&of(&[further], &archive(&[(3, &[(5, 5)], 5)]), &cluster)), "1@5 conflict");
}

#[test]
fn rejected_timeline_is_named_only_if_it_grew_after_the_acceptance() {
    let cluster = lost(&[&Decision { incarnation: 0, branch: branch(2), kept: Kept::Revision(5) }]);
    let judge = |second, revision| {
        let mut log = archive(&[(1, &[(1, 9)], 9)]);
        log.timelines[0].cluster_id = Some(2);
        let found = of(&[snapshot(second, 2, revision)], &log, &cluster);
        format!("{}, or {}", verdict(&found), short(found.alternatives().next()))
    };

    assert_eq!(judge(7, 7), "p-7 conflict, or 1@9");
    assert_eq!(judge(20, 7), "p-20, or nothing");
    assert_eq!(judge(7, 9), "p-7, or nothing");
}

#[test]
fn snapshot_between_a_rollback_and_its_report_is_named_until_a_decision() {
    let accepted = Decision { incarnation: 0, branch: branch(2), kept: Kept::Revision(5) };
    let reverted = Status { recorded_branch: Some(Box::new(branch(1))), ..Status::default() };
    let label = lost(&[&accepted]).ancestry.branch_for_new_snapshot(&testing::instance(1), &reverted, &[]).unwrap();
    let mut all = [snapshot(1, 2, 9), snapshot(2, 1, 7)];
    all[1].contents.as_mut().unwrap().position.as_mut().unwrap().branch =
        serde_json::from_value(serde_json::to_value(label).unwrap()).unwrap();

    let found = of(&all, &ArchiveSummary::default(), &lost(&[&accepted]));
    assert_eq!([verdict(&found), short(found.alternatives().next())], ["p-1 conflict", "p-2"]);
    assert_eq!(latest(&all, &[&accepted, &restore(&all[0], 3)]), "p-1");
    assert_eq!(latest(&all, &[&accepted, &restore(&all[1], 3)]), "p-2");
}

#[test]
fn timeline_without_a_base_blocks_during_a_loss_whatever_its_time() {
    let mut log = archive(&[(1, &[], 4)]);
    (log.timelines[0].branch, log.timelines[0].cluster_id) = (None, None);
    let all = [snapshot(90, 1, 20)];
    assert_eq!(verdict(&of(&all, &log, &rolled_back([20, 10], 95))), "p-90 gap");
    assert_eq!(verdict(&of(&all, &log, &lost(&[]))), "p-90");
}

#[test]
fn kept_host_abandons_the_other_until_the_owner_chooses_that() {
    let all = [snapshot(1, 1, 3), snapshot(2, 1, 9), snapshot(3, 2, 1000)];
    let other = Decision { incarnation: 1, ..restore(&all[0], 2) };
    let keep = Decision { incarnation: 1, branch: branch(1), kept: Kept::Cluster { since: 0, head: None } };
    assert_eq!([latest(&all, &[&other]), latest(&all, &[&other, &keep])], ["p-3", "p-2"]);
    let keep_other = Decision { incarnation: 2, branch: branch(2), kept: Kept::Cluster { since: 1, head: None } };
    for last in [keep_other, Decision { incarnation: 2, ..restore(&all[2], 3) }] {
        assert_eq!(latest(&all, &[&other, &keep, &last]), "p-3");
    }
}

#[test]
fn backups_show_a_loss_that_no_status_has() {
    let (all, none) = ([snapshot(1, 1, 46), renamed(snapshot(2, 2, 2), "1-0-0-1")], ArchiveSummary::default());
    let found = of(&all, &none, &Cluster::new(State::Deleted));
    assert_eq!([verdict(&found), short(found.alternatives().next())], ["p-1", "p-2"]);
    assert_eq!(latest(&all, &[]), "p-1 conflict");
    assert_eq!(verdict(&of(&all, &none, &Cluster { accepted: 1, ..lost(&[]) })), "p-2");
    let accepted = Decision { incarnation: 0, branch: all[1].branch().unwrap().clone(), kept: Kept::Revision(1) };
    assert_eq!(latest(&all, &[&accepted]), "p-2");
}

#[test]
fn snapshot_from_before_the_loss_was_noticed_is_not_latest() {
    let all = [snapshot(1, 1, 46), snapshot(2, 1, 60)].map(|one| renamed(one, "1-0-0-0"));
    let loss = r#"{"last_loss": {"branch": "1-0-0-1", "fall": {"from": 46, "to": 60, "snapshot": "p-1"}}}"#;
    let cluster = Cluster::new(State::Deleted).with_ancestry(serde_json::from_str(loss).unwrap());
    assert_eq!(verdict(&of(&all, &ArchiveSummary::default(), &cluster)), "p-1");
}

/// A cluster that was rolled back between two revisions. The rollback was noticed at second `noticed`.
fn rolled_back([from, to]: [i64; 2], noticed: i64) -> Cluster {
    let fall = serde_json::from_value(serde_json::json!({"from": from, "to": to, "noticed_at": at(noticed)})).unwrap();
    Cluster { fallen: derived::branch_from_derived_id(2, "1-0-0-1").loss, fall, ..Cluster::new(State::RolledBack) }
}

/// The same, after the controller has seen it at each of `revisions` beside a timeline that ends at 40.
fn compared_at(revisions: &[i64]) -> Cluster {
    let (cluster, mut history) = (rolled_back([20, 10], 50), History::default());
    history.fall.clone_from(&cluster.fall);
    for revision in revisions {
        history.compare_span_ends(
            &[ArchivedSpan { from: at(1), to: at(40), revision: 40, is_before_loss: true }],
            *revision,
        );
    }
    Cluster { fall: history.fall, ..cluster }
}

fn after_rollback(snapshots: &[Snapshot], archive: ArchiveSummary, fall: [i64; 2], noticed: i64) -> String {
    choices(snapshots, archive, &rolled_back(fall, noticed))
}

/// The verdict and the first alternative, if all copies have the branch before the loss.
fn choices(snapshots: &[Snapshot], mut archive: ArchiveSummary, cluster: &Cluster) -> String {
    for timeline in &mut archive.timelines {
        timeline.branch = Some(derived::branch_from_derived_id(1, "1-0-0-0"));
    }
    let snapshots: Vec<_> = snapshots.iter().map(|one| renamed(one.clone(), "1-0-0-0")).collect();
    let found = of(&snapshots, &archive, cluster);
    format!("{}, or {}", verdict(&found), short(found.alternatives().next()))
}

#[test]
fn timeline_that_followed_a_rollback_does_not_hide_lost_writes() {
    let (mut all, log) = ([snapshot(20, 1, 20)], archive(&[(1, &[(1, 40)], 40)]));
    assert_eq!(after_rollback(&all, log.clone(), [20, 10], 30), "p-20 conflict, or 1@40");
    assert_eq!(after_rollback(&all, log.clone(), [20, 35], 35), "p-20 conflict, or 1@40");
    // Health checks raise the index without a write.
    let mut idle = log.clone();
    (idle.spans[0].to.revision, idle.timelines[0].reached.revision) = (10, 10);
    assert_eq!(after_rollback(&all, idle, [20, 10], 50), "p-20 conflict, or 1@10");
    let restarted = archive(&[(1, &[(1, 25)], 25), (1, &[(10, 40)], 40)]);
    assert_eq!(after_rollback(&all, restarted, [25, 10], 30), "1@25 conflict, or 2@40");
    all[0].record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(50));
    assert_eq!(after_rollback(&all, log, [20, 10], 30), "1@40 snapshot_missing, or nothing");
}

#[test]
fn timeline_from_before_a_rollback_stays_the_first_choice() {
    let (all, log) = ([snapshot(20, 1, 20)], archive(&[(1, &[(1, 40)], 40)]));
    assert_eq!(after_rollback(&all, log.clone(), [20, 10], 50), "1@40, or nothing");
    // Clients had written past its end, or the clock was rolled back too.
    assert_eq!(after_rollback(&all, log.clone(), [20, 45], 50), "1@40 conflict, or p-20");
    assert_eq!(after_rollback(&all, log, [20, 10], 11), "1@40 conflict, or p-20");
}

#[test]
fn wrong_clock_does_not_hide_a_continued_timeline() {
    let judge = |cluster| choices(&[snapshot(20, 1, 20)], archive(&[(1, &[(1, 40)], 40)]), &cluster);
    assert_eq!(judge(compared_at(&[41])), "1@40 conflict, or p-20");
    assert_eq!(judge(compared_at(&[39, 500])), "1@40, or nothing");
    for state in [State::Lost, State::Deleted] {
        assert_eq!(judge(Cluster { state, ..compared_at(&[]) }), "1@40 conflict, or p-20");
        assert_eq!(judge(Cluster { state, ..compared_at(&[39]) }), "1@40, or nothing");
    }
}

#[test]
fn forced_recovery_does_not_hide_a_continued_timeline() {
    let cluster = Cluster { fallen: derived::branch_from_derived_id(2, "1-ab-0-1").loss, ..rolled_back([20, 10], 30) };
    assert_eq!(choices(&[snapshot(20, 1, 20)], archive(&[(1, &[(1, 40)], 40)]), &cluster), "p-20 conflict, or 1@40");
}

#[test]
fn lost_store_does_not_hide_a_continued_timeline() {
    let mut log = archive(&[(1, &[(1, 40)], 40), (2, &[(41, 50)], 50)]);
    for (timeline, id) in log.timelines.iter_mut().zip(["1-0-0-0", "1-0-0-1"]) {
        timeline.branch = timeline.branch.as_ref().map(|own| derived::branch_from_derived_id(own.number, id));
    }
    for state in [State::Lost, State::Deleted] {
        let found = of(&[renamed(snapshot(20, 1, 20), "1-0-0-0")], &log, &Cluster::new(state));
        assert!(found.needs_acceptance());
        let named = found.latest().into_iter().chain(found.alternatives());
        assert_eq!(named.map(|choice| short(Some(choice))).collect::<Vec<_>>(), ["1@40", "p-20", "2@50"]);
    }
}
