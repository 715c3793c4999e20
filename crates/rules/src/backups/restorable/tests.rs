//! Tests which snapshots and moments of the archive can be restored.

#![allow(clippy::unwrap_used)]

mod decisions;

use cetcd_core::{
    Status,
    recorded::{
        backup::{
            Finding, Origin, RestoreTestReport, TroubleKind,
            testing::{branch, stored_snapshot, with_position},
            timeline::{Need, TimelineSummary},
        },
        lineage::derived,
    },
    report::condition::{Condition, ConditionKind},
};

use super::*;
use crate::testing::{self, at};

/// Revision N is written at second N, and has the index 10 N.
fn point(revision: i64) -> Point {
    Point { time: at(revision), index: revision.unsigned_abs() * 10, revision }
}

/// A snapshot named `p-{second}`.
fn snapshot(second: i64, number: u64, revision: i64) -> Snapshot {
    with_position(stored_snapshot("p", second), number, revision)
}

fn renamed(mut snapshot: Snapshot, id: &str) -> Snapshot {
    let branch = &mut snapshot.contents.as_mut().unwrap().position.as_mut().unwrap().branch;
    *branch = derived::branch_from_derived_id(branch.number, id);
    snapshot
}

/// The ID of a branch that follows a loss.
const FALLEN: &str = "2-0-0-1";

/// `(branch, spans, reached)`
type Sketch<'a> = (u64, &'a [(i64, i64)], i64);

/// Each timeline is named after its place.
fn archive(timelines: &[Sketch<'_>]) -> ArchiveSummary {
    let mut archive = ArchiveSummary::default();
    for (id, (number, spans, reached)) in (1..).map(|place: u32| place.to_string()).zip(timelines) {
        let span = |(from, to): &(i64, i64)| Span { timeline: id.clone(), from: point(*from), to: point(*to) };
        archive.spans.extend(spans.iter().map(span));
        let (branch, cluster_id, reached) = (Some(branch(*number)), Some(*number), point(*reached));
        archive.timelines.push(TimelineSummary { id, cluster_id, branch, reached, ..TimelineSummary::default() });
    }
    archive
}

fn of(snapshots: &[Snapshot], archive: &ArchiveSummary, cluster: &Cluster) -> Restorable {
    Restorable::from_sources(&Sources {
        snapshots: &snapshots.iter().collect::<Vec<_>>(),
        unlisted: &[],
        archive,
        cluster,
    })
}

fn short(choice: Option<&RestorePoint>) -> String {
    match choice {
        Some(RestorePoint::Snapshot { name, .. }) => name.clone(),
        Some(RestorePoint::Archive { timeline, point }) => format!("{timeline}@{}", point.revision),
        None => "nothing".to_owned(),
    }
}

/// The latest data and the obstacles to restoring it.
fn verdict(found: &Restorable) -> String {
    found.blocking_omissions().fold(short(found.latest()), |text, omission| format!("{text} {}", omission.kind()))
}

fn after_loss(snapshots: &[Snapshot], archive: &ArchiveSummary) -> String {
    verdict(&of(snapshots, archive, &Cluster::new(State::Lost)))
}

#[test]
fn latest_is_the_newest_backup_and_needs_acceptance_only_after_a_loss() {
    let (snapshots, archive) = ([snapshot(5, 1, 5)], archive(&[(1, &[(1, 9)], 12)]));
    let serving = of(&snapshots, &archive, &Cluster::new(State::Serving));
    assert_eq!(verdict(&serving), "1@9");
    for state in [State::Lost, State::Deleted, State::RolledBack] {
        assert_eq!(verdict(&of(&snapshots, &archive, &Cluster::new(state))), "1@9 gap");
    }
}

#[test]
fn position_decides_whatever_the_times_are() {
    let none = ArchiveSummary::default();
    assert_eq!(after_loss(&[snapshot(9000, 1, 5), snapshot(20, 1, 6)], &none), "p-20");
    assert_eq!(after_loss(&[snapshot(9000, 1, 5)], &archive(&[(1, &[(1, 9)], 9)])), "1@9");
    assert_eq!(after_loss(&[snapshot(1, 1, 10)], &archive(&[(1, &[(1, 9)], 9)])), "p-1");
    // A restore on etcd 3.4 lowers the revision.
    assert_eq!(after_loss(&[snapshot(30, 1, 50), snapshot(2, 2, 3)], &archive(&[(1, &[(1, 60)], 60)])), "p-2");
}

#[test]
fn entries_without_marks_count_by_their_index() {
    let mut archive = archive(&[(1, &[(1, 9)], 9)]);
    (archive.spans[0].to.revision, archive.timelines[0].reached.revision) = (2, 2);
    assert_eq!(after_loss(&[snapshot(5, 1, 5)], &archive), "1@2");
}

#[test]
fn gap_blocks_only_if_it_hides_newer_data() {
    assert_eq!(after_loss(&[], &archive(&[(1, &[(1, 3)], 10)])), "1@3 gap");
    assert_eq!(after_loss(&[], &archive(&[(1, &[(1, 3), (7, 10)], 10)])), "1@10");
    assert_eq!(after_loss(&[snapshot(6, 1, 6)], &archive(&[(1, &[(1, 3)], 10)])), "p-6 gap");
    assert_eq!(after_loss(&[snapshot(10, 1, 10)], &archive(&[(1, &[(1, 3)], 10)])), "p-10");
    assert_eq!(after_loss(&[], &archive(&[(1, &[(1, 3)], 10), (2, &[(2, 4)], 4)])), "2@4");
    assert_eq!(after_loss(&[], &archive(&[(1, &[(1, 9)], 9), (2, &[], 4)])), "1@9 gap");
    assert_eq!(after_loss(&[], &archive(&[(1, &[], 4)])), "nothing gap");
}

#[test]
fn unreadable_source_blocks() {
    let (mut archive, mut snapshots) = (ArchiveSummary::default(), [snapshot(5, 1, 5)]);
    archive.unreadable = Some("timeout".to_owned());
    assert_eq!(after_loss(&snapshots, &archive), "p-5 unreadable");
    snapshots[0].record_check(Finding::Unusable(TroubleKind::Unreadable, "denied".to_owned()), at(9));
    assert_eq!(after_loss(&snapshots, &ArchiveSummary::default()), "p-5 unreadable");
}

#[test]
fn cold_snapshot_is_not_offered_and_blocks_only_if_it_is_newer() {
    for (cold, expected) in [(0, "p-7"), (1, "p-5 unreadable")] {
        let mut snapshots = [snapshot(5, 1, 5), snapshot(7, 1, 7)];
        snapshots[cold].record_check(Finding::Cold(String::new()), at(9));
        assert_eq!(after_loss(&snapshots, &ArchiveSummary::default()), expected);
    }
}

#[test]
fn unreadable_archive_is_chosen_only_if_nothing_else_is_left() {
    let archive = ArchiveSummary { unreadable: Some("timeout".to_owned()), ..archive(&[(1, &[(1, 9)], 9)]) };
    assert_eq!(after_loss(&[snapshot(5, 1, 5)], &archive), "p-5 unreadable");
    assert_eq!(after_loss(&[], &archive), "1@9 unreadable");
}

#[test]
fn pending_upload_blocks_after_a_loss() {
    let archive = ArchiveSummary { is_uploading: true, ..archive(&[(1, &[(1, 9)], 9)]) };
    assert_eq!(after_loss(&[], &archive), "1@9 later_writes");
    assert_eq!(of(&[], &archive, &Cluster::new(State::Serving)).omissions, []);
}

#[test]
fn missing_snapshot_blocks_and_damaged_one_is_reported() {
    let (mut all, none) = ([snapshot(5, 1, 5), snapshot(6, 1, 6), snapshot(7, 1, 7)], ArchiveSummary::default());
    all[2].restore_test = Some(RestoreTestReport { at: at(8), passed: false, message: String::new(), millis: 0 });
    let found = of(&all, &none, &Cluster::new(State::Lost));
    assert_eq!((verdict(&found).as_str(), found.omissions[0].kind()), ("p-6", "snapshot_damaged"));
    all[1].record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(9));
    assert_eq!(after_loss(&all, &none), "p-5 snapshot_missing");
    assert_eq!(after_loss(&all, &archive(&[(1, &[(1, 9)], 9)])), "1@9");
}

#[test]
fn replaced_data_comes_last() {
    let replaced = Snapshot { origin: Origin::BeforeRestore { restore: String::new() }, ..snapshot(9, 1, 9) };
    let (all, none) = ([snapshot(5, 1, 5), replaced], ArchiveSummary::default());
    assert_eq!([after_loss(&all, &none), after_loss(&all[1..], &none)], ["p-5", "p-9"]);
    assert_eq!(after_loss(&all[1..], &archive(&[(1, &[(1, 7)], 7)])), "1@7");
}

#[test]
fn rival_timeline_blocks_until_a_later_branch_begins() {
    let mut archive = archive(&[(1, &[(1, 9)], 9), (2, &[(5, 6)], 6)]);
    archive.timelines[0].is_rival = true;
    let found = of(&[], &archive, &Cluster::new(State::Lost));
    assert_eq!([verdict(&found), short(found.alternatives().next())], ["2@6 conflict", "1@9"]);
    assert_eq!(after_loss(&[snapshot(7, 2, 7)], &archive), "p-7 conflict");
    assert_eq!(after_loss(&[snapshot(7, 3, 7)], &archive), "p-7");
}

#[test]
fn earlier_timeline_of_the_same_branch_may_reach_further() {
    assert_eq!(after_loss(&[], &archive(&[(1, &[(1, 9)], 9), (1, &[(5, 6)], 6)])), "1@9");
}

#[test]
fn unavailable_version_cuts_its_moments_out_of_the_ranges() {
    let (mut archive, version) = (archive(&[(1, &[(1, 9)], 9)]), EtcdVersion::new(3, 5, 16));
    let mut ranges = |absence, until: Option<i64>| {
        archive.absent = vec![(version.clone(), absence)];
        archive.timelines[0].needs = vec![Need { version: version.clone(), after: point(3), until: until.map(point) }];
        let found = of(&[], &archive, &Cluster::new(State::Lost));
        assert_eq!(found.omissions.len(), 1);
        (found.ranges.iter().map(|range| (range.from.revision, range.to.revision)).collect::<Vec<_>>(), verdict(&found))
    };
    assert_eq!(ranges(VersionAbsence::Unavailable, Some(6)), (vec![(1, 3), (6, 9)], "1@9".to_owned()));
    assert_eq!(ranges(VersionAbsence::Unavailable, None), (vec![(1, 3)], "1@3 version_missing".to_owned()));
    assert_eq!(ranges(VersionAbsence::NotInstalled, None), (vec![(1, 9)], "1@9".to_owned()));
}

#[test]
fn rollback_offers_the_data_from_before_it() {
    let all = [snapshot(5, 1, 101), renamed(snapshot(9, 2, 2), FALLEN)];
    for (state, expected) in [(State::RolledBack, "p-5"), (State::Lost, "p-5 conflict")] {
        let found = of(
            &all,
            &ArchiveSummary::default(),
            &Cluster { fallen: derived::branch_from_derived_id(2, FALLEN).loss, ..Cluster::new(state) },
        );
        assert_eq!([verdict(&found), short(found.alternatives().next())], [expected, "p-9"]);
    }
}

#[test]
fn data_from_after_a_rollback_does_not_hide_unusable_data_from_before_it() {
    let cluster =
        Cluster { fallen: derived::branch_from_derived_id(2, FALLEN).loss, ..Cluster::new(State::RolledBack) };
    let mut log = archive(&[(1, &[], 9), (2, &[(1, 2)], 2)]);
    log.timelines[1].branch = Some(derived::branch_from_derived_id(2, FALLEN));
    assert_eq!(verdict(&of(&[], &log, &cluster)), "2@2 gap");
    let mut all = [snapshot(5, 1, 101), renamed(snapshot(9, 2, 2), FALLEN)];
    all[0].record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(9));
    assert_eq!(verdict(&of(&all, &ArchiveSummary::default(), &cluster)), "p-9 snapshot_missing");
}

#[test]
fn contradictory_snapshots_of_earlier_releases_are_a_conflict() {
    let unplaced = |second, revision| {
        let mut snapshot = snapshot(second, 1, revision);
        snapshot.contents.as_mut().unwrap().position = None;
        snapshot
    };
    let none = ArchiveSummary::default();
    assert_eq!(after_loss(&[unplaced(5, 5), unplaced(6, 6)], &none), "p-6");
    assert_eq!(after_loss(&[unplaced(9000, 5), unplaced(6, 6)], &none), "p-9000 conflict");
    assert_eq!(after_loss(&[unplaced(9000, 5), snapshot(6, 1, 6)], &none), "p-6");
}

#[test]
fn writes_after_the_newest_backup_are_reported_but_do_not_block() {
    let cluster = Cluster { seen: Some((1, 8)), ..Cluster::new(State::Lost) };
    let found = of(&[snapshot(5, 1, 5)], &ArchiveSummary::default(), &cluster);
    assert_eq!(found.omissions, [Omission { cause: OmissionCause::LaterWrites(8), is_blocking: false }]);
}

#[test]
fn writes_before_a_hibernation_block_until_a_backup_has_them() {
    let cluster = Cluster { seen: Some((1, 5)), final_revision: Some(8), ..Cluster::new(State::Lost) };
    let omissions = |revision| of(&[snapshot(5, 1, revision)], &ArchiveSummary::default(), &cluster).omissions;
    assert_eq!(omissions(5), [Omission { cause: OmissionCause::FinalWrites(8), is_blocking: true }]);
    assert_eq!(omissions(8), []);
}

#[test]
fn intact_database_blocks_older_data_until_it_is_a_snapshot() {
    let cluster = Cluster { seen: Some((1, 8)), unsaved: Some((0, 8)), ..Cluster::new(State::Lost) };
    let found = of(&[snapshot(5, 1, 5)], &ArchiveSummary::default(), &cluster);
    assert_eq!(
        found.omissions,
        [Omission { cause: OmissionCause::Unsaved { ordinal: 0, revision: 8 }, is_blocking: true }]
    );
    let found = of(&[snapshot(5, 1, 5), snapshot(9, 1, 8)], &ArchiveSummary::default(), &cluster);
    assert_eq!((short(found.latest()), found.omissions), ("p-9".to_owned(), Vec::new()));
}

#[test]
fn report_from_before_a_loss_is_outdated() {
    let (instance, mut status) = (testing::instance(3), Status { cluster_id: Some(7), ..testing::status(3) });
    let is_outdated =
        |status: &Status, flushed: Option<i64>, now| predates_loss(flushed.map(at), &instance, status, at(now));
    assert!(!is_outdated(&status, None, 20));
    status.conditions = vec![Condition::new(ConditionKind::Quorum, false, String::new(), at(10))];
    assert_eq!([None, Some(9), Some(10)].map(|flushed| is_outdated(&status, flushed, 20)), [true, true, false]);
    assert!(!is_outdated(&status, Some(4), 5), "the clock was set back");
}
