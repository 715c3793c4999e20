//! Tests of detecting that a hosted cluster has lost writes.

use super::*;
use crate::{
    recorded::{
        backup::testing::stored_snapshot,
        divergence::Difference,
        fingerprint::Write,
        lineage::detection::is_retention_suspended,
        recovery::{QuorumState, Recovered, Recovery, Survivor},
    },
    testing::{self, at},
};

struct Cluster {
    instance: Instance,
    status: Status,
    snapshots: Vec<Snapshot>,
    archive: Vec<ArchivedSpan>,
}

impl Cluster {
    /// A cluster whose status was written by an earlier release, with a snapshot of revision 101.
    fn upgraded() -> Self {
        let status = Status { cluster_id: Some(1), observed_generation: 1, ..Status::default() };
        let mut cluster = Self { instance: testing::instance(1), status, snapshots: Vec::new(), archive: Vec::new() };
        cluster.back_up(101, 100);
        cluster
    }

    fn running() -> Self {
        let mut cluster = Self::upgraded();
        assert_eq!(cluster.observe(101, 110), None);
        cluster
    }

    fn back_up(&mut self, revision: i64, second: i64) -> &mut Snapshot {
        let mut snapshot = stored_snapshot("p", second);
        let contents = snapshot.contents.as_mut().unwrap();
        (contents.revision, contents.cluster_id) = (revision, self.status.cluster_id.unwrap());
        self.snapshots.push(snapshot);
        self.snapshots.last_mut().unwrap()
    }

    /// Returns the fall after one observation.
    fn observe(&mut self, revision: i64, second: i64) -> Option<(i64, i64, Option<&str>)> {
        let (snapshots, mut history) = (Vec::from_iter(&self.snapshots), self.status.history.clone());
        let evidence = Evidence { snapshots: snapshots.clone(), archive: self.archive.clone(), ..Evidence::default() };
        if history.prepare_for_check(&self.instance, &self.status, false, &evidence, at(second)) {
            history.check_for_rollback(revision, &self.instance, &evidence);
            history.record_fall_time(at(second));
        }
        self.status.history = history;
        self.status.history.fall.as_ref().map(|fall| (fall.from, fall.to, fall.snapshot()))
    }

    fn compare(&mut self, reading: &Reading) {
        self.status.history.compare(reading, false, &self.instance, &Vec::from_iter(&self.snapshots));
    }

    fn holds_retention(&self) -> bool {
        is_retention_suspended(&self.instance, &self.status, &self.snapshots)
    }

    fn begin_recovery(&mut self) {
        let recovery = Recovery::new(Survivor::default(), at(0));
        self.status.quorum = QuorumState::Recovering(recovery);
    }
}

#[test]
fn fall_stays_until_an_acceptance_or_a_restore() {
    let ways: [fn(&mut Cluster); 2] = [
        |cluster| cluster.instance.spec.requests.rebuilds_accepted = cluster.status.history.next_acceptance(),
        |cluster| cluster.status.cluster_id = Some(2),
    ];
    for way_out in ways {
        let mut cluster = Cluster::running();
        cluster.archive.push(ArchivedSpan { from: at(10), to: at(150), revision: 101, is_before_loss: true });
        assert_eq!(cluster.observe(1, 200), Some((101, 1, Some("p-100"))));
        cluster.back_up(500, 210);
        assert_eq!(cluster.observe(500, 220), Some((101, 1, Some("p-100"))));
        assert!(cluster.holds_retention());

        way_out(&mut cluster);
        // The clock was set back, and etcd 3.4 restores without a revision bump.
        assert_eq!(cluster.observe(3, 5), None);
        assert_eq!(cluster.observe(3, 300), None);
        assert!(!cluster.holds_retention());
        assert_eq!(cluster.observe(2, 301), Some((3, 2, None)));
    }
}

#[test]
fn backups_that_the_store_did_not_know_show_a_fall() {
    let mut cluster = Cluster::running();
    cluster.back_up(150, 120);
    assert_eq!(cluster.observe(101, 500), Some((150, 101, Some("p-120"))));
    cluster.back_up(180, 130);
    assert_eq!(cluster.observe(101, 501), Some((180, 101, Some("p-130"))));

    let mut cluster = Cluster::running();
    cluster.archive.push(ArchivedSpan { from: at(10), to: at(150), revision: 120, is_before_loss: true });
    assert_eq!(cluster.observe(101, 500), Some((120, 101, None)));
}

#[test]
fn snapshot_of_a_restore_that_the_store_forgot_shows_a_fall() {
    let mut cluster = Cluster::running();
    cluster.status.cluster_id = Some(2);
    assert_eq!(cluster.observe(50, 200), None);
    // A superseded service still backs up the replaced cluster.
    cluster.back_up(102, 210).contents.as_mut().unwrap().cluster_id = 1;
    assert_eq!(cluster.observe(50, 220), None);
    cluster.back_up(1_000_000, 230).contents.as_mut().unwrap().cluster_id = 3;
    assert_eq!(cluster.observe(50, 240), Some((1_000_000, 50, Some("p-230"))));
}

#[test]
fn recoveries_and_repairs_may_lower_the_revision() {
    let operations: [fn(&mut Cluster); 2] =
        [Cluster::begin_recovery, |cluster| cluster.status.differences = vec![Difference { behind: 1, ahead: 2 }]];
    for begin in operations {
        let mut cluster = Cluster::running();
        begin(&mut cluster);
        assert_eq!(cluster.observe(90, 200), None);
        assert!(!cluster.holds_retention());
        (cluster.status.quorum, cluster.status.differences) = (QuorumState::Held, Vec::new());
        assert_eq!(cluster.observe(90, 201), None);
        assert_eq!(cluster.observe(80, 202), Some((90, 80, None)));
    }
}

#[test]
fn recovery_does_not_accept_an_earlier_fall() {
    let mut cluster = Cluster::running();
    cluster.observe(1, 200);
    cluster.begin_recovery();
    cluster.observe(1, 201);
    cluster.status.quorum = QuorumState::Held;
    assert_eq!(cluster.observe(1, 202), Some((101, 1, Some("p-100"))));
}

#[test]
fn bump_keeps_an_earlier_fall_until_a_restore() {
    let mut cluster = Cluster::running();
    cluster.observe(1, 200);
    let recovered = Recovered { replaced_cluster: Some(1), ..Recovered::new(Survivor::default(), at(201)) };
    (cluster.status.cluster_id, cluster.status.replaced_clusters) = (Some(2), vec![1]);
    cluster.status.recovered = Some(recovered);
    assert_eq!(cluster.observe(1_000_000_101, 202), Some((101, 1, Some("p-100"))));
    assert!(cluster.holds_retention());

    (cluster.status.cluster_id, cluster.status.replaced_clusters) = (Some(3), vec![2, 1]);
    assert_eq!(cluster.observe(2_000_000_101, 203), None);
}

#[test]
fn snapshots_of_an_earlier_release_count_unless_it_recovered() {
    assert_eq!(Cluster::upgraded().observe(90, 200), Some((101, 90, Some("p-100"))));
    let mut cluster = Cluster::upgraded();
    cluster.status.recovered = Some(Recovered::new(Survivor::default(), at(50)));
    assert_eq!(cluster.observe(90, 200), None);
}

#[test]
fn retention_waits_until_a_new_snapshot_was_compared() {
    let mut cluster = Cluster::running();
    assert!(cluster.holds_retention());
    cluster.compare(&cluster.status.history.revision_only_reading());
    assert!(!cluster.holds_retention());
    cluster.back_up(1, 200);
    assert!(cluster.holds_retention());
}

#[test]
fn cluster_that_caught_up_is_reported_only_if_writes_differ() {
    let reading = |revision, lead, key: &str| Reading {
        revision,
        index_lead: Some((lead, lead)),
        writes: Vec::from_iter((!key.is_empty()).then(|| Write::new(key.as_bytes(), b"", 101, 1))),
        ..Reading::default()
    };
    for (later, is_lost) in [
        (reading(200, 60, "last"), false),
        (reading(200, 60, ""), false),
        (reading(200, 60, "other"), true),
        (reading(200, 10, ""), true),
        // The image had every write, and lacked only the entries of health checks.
        (reading(200, 10, "last"), false),
        (reading(101, 10, ""), false),
    ] {
        let mut cluster = Cluster::running();
        cluster.snapshots[0].fingerprint = Some(Box::new(reading(101, 50, "last").fingerprint().without_keys()));
        cluster.compare(&later);
        assert_eq!(cluster.status.history.fall.as_ref().and_then(Fall::snapshot), is_lost.then_some("p-100"));
        assert_eq!(cluster.status.history.unconfirmed, Vec::<String>::new());
    }
}

#[test]
fn rising_revision_rarely_causes_a_write() {
    let cluster = Cluster::running();
    let stored = cluster.status.history.with_stored_at(at(0));
    for (highest, second, is_due) in [(150, 899, false), (202, 1, true), (102, 900, true), (101, 9000, false)] {
        let seen = History { highest, ..stored.clone() };
        assert_eq!(stored.is_outdated_by(&seen, &cluster.instance, &[], at(second)), is_due);
    }
}
