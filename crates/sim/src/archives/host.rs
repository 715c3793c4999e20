//! One host: its store, its cluster and its archiver.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use cetcd_archive::{
    Mark, Point, SegmentInfo,
    plan::{self, ExecutorState, Rebuilds},
    record::{ArchiveRecord, Shipped},
};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::instance::Spec,
    recorded::{
        backup::{Contents, Origin, Position, Snapshot, timeline::TimelineSummary},
        lineage::{Branch, ForkReason, detection::Evidence},
        recovery::{QuorumLoss, QuorumState},
        status::MemberRecord,
    },
    report::{
        condition::{Condition, ConditionKind},
        reason::Reason,
    },
};
use jiff::{SignedDuration, Timestamp};

use super::world::{ObjectBody, World, Write, WriteId};
use crate::fakes::VERSIONS;

/// The time between the marks of a round, as between those of a real archiver.
pub const MARK_INTERVAL: SignedDuration = SignedDuration::from_millis(250);
pub const MARKS_PER_ROUND: i32 = 3;

#[derive(Debug, Clone, Copy)]
pub struct Cluster {
    pub id: u64,
    pub history: usize,
    pub data: WriteId,
}

#[derive(Debug, Clone, Default)]
pub struct Archiver {
    pub report: Shipped,
    /// The last entry that was read.
    pub cursor: Point,
    pub spool: Vec<(String, ObjectBody, Point)>,
    /// The newest write that the archiver has uploaded.
    pub uploaded: Option<WriteId>,
}

#[derive(Debug, Clone)]
pub struct Host {
    pub instance: Instance,
    pub status: Status,
    pub record: ArchiveRecord,
    pub incarnation: u64,
    /// The newest write that the record knows to be stored.
    pub reported: Option<WriteId>,
    /// `None` after the members' data was lost.
    pub cluster: Option<Cluster>,
    pub archiver: Archiver,
    /// The number of writes before the host's last reported rollback.
    pub reverted_at: usize,
    /// The error of the host's clock.
    pub skew: SignedDuration,
    pub memory: ExecutorState,
    /// The clock of `memory`.
    pub uptime: Duration,
    /// Whether the instance's record is gone.
    pub is_deleted: bool,
    /// The snapshots of moments that were requested.
    pub moments: Vec<Snapshot>,
    /// Another instance, which may restore from this archive.
    pub neighbour: Option<(Instance, Status)>,
    /// The running time, in seconds, that has not yet been added to the retention clock.
    pub aged: u64,
    /// The host's time at the service's last step.
    pub stepped_at: Option<Timestamp>,
}

impl Host {
    pub fn new(world: &mut World, id: InstanceId, days: u32) -> Self {
        let mut spec = Spec::new(VERSIONS[1].clone());
        spec.meta.archive_days = Some(days);
        let member = Self::member_record(&spec);
        let (account, region) = (String::new(), String::new());
        let mut host = Self {
            instance: Instance { id, account, region, created_at: world.now, generation: 1, spec },
            status: Status { observed_generation: 1, members: vec![member], ..Status::default() },
            record: ArchiveRecord::default(),
            incarnation: 1,
            reported: None,
            cluster: None,
            archiver: Archiver::default(),
            skew: SignedDuration::ZERO,
            memory: ExecutorState::default(),
            uptime: Duration::ZERO,
            is_deleted: false,
            moments: Vec::new(),
            neighbour: None,
            aged: 0,
            reverted_at: 0,
            stepped_at: None,
        };
        host.start_cluster(world, None);
        host
    }

    pub fn member_record(spec: &Spec) -> MemberRecord {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 2379));
        MemberRecord::new_pending(0, String::new(), String::new(), spec.run_config(0), [address; 2])
    }

    /// The host's time at the end of a round's marks.
    pub fn now(&self, world: &World) -> Timestamp {
        world.now + self.skew + MARK_INTERVAL * MARKS_PER_ROUND
    }

    /// Starts a new cluster, empty or with restored data. Its indexes start again, and its revision may be lower than
    /// that of the cluster before.
    pub fn start_cluster(&mut self, world: &mut World, parent: Option<WriteId>) {
        let revision = parent.map_or(1, |parent| world.writes[parent].revision + 1);
        let history = world.writes.len();
        let data = world.write(Write { parent, history, index: 3, revision, at: world.now });
        let id = world.rng.next_u64();
        let before = self.status.clone();
        self.cluster = Some(Cluster { id, history, data });
        (self.status.cluster_id, self.status.quorum) = (Some(id), QuorumState::Held);
        self.status.revision = revision;
        self.status.conditions.clear();
        self.record_fork(world, &before);
    }

    /// Records a new branch if the status needs one, as a write of the status does.
    pub fn record_fork(&mut self, world: &mut World, before: &Status) {
        if let Some(fork) = ForkReason::between(before, &self.status) {
            let known = self.branches(world);
            fork.record(before, &mut self.status, &world.unique_name(), self.incarnation, &known);
        }
    }

    pub fn lose_cluster(&mut self, world: &World) {
        self.cluster = None;
        self.status.quorum = QuorumState::Lost(QuorumLoss {
            since: self.now(world),
            joined_at: None,
            listed: false,
            voters: 1,
            lost: Vec::new(),
            unresponsive: Vec::new(),
            survivors: Vec::new(),
            misplaced: Vec::new(),
            strangers: 0,
        });
    }

    /// Forgets what the service keeps only in memory.
    pub fn restart_service(&mut self) {
        (self.memory, self.aged, self.stepped_at) = (ExecutorState::default(), 0, None);
    }

    /// Collects the records that the controller's keeper reads from its view.
    pub fn rebuilds(&self) -> Rebuilds {
        let shared = |instance: &Instance, status: &Status| (Arc::new(instance.clone()), Arc::new(status.clone()));
        let own = (!self.is_deleted).then(|| shared(&self.instance, &self.status));
        let neighbour = self.neighbour.as_ref().map(|(instance, status)| shared(instance, status));

        let all = own.clone().into_iter().chain(neighbour);
        let restores =
            all.filter(|(instance, _)| plan::restores_from_archive_of(instance, &self.instance.id)).collect();
        Rebuilds { own, snapshots: self.moments.iter().cloned().map(Arc::new).collect(), restores }
    }

    pub fn report_lost_history(&mut self, world: &mut World) {
        let before = self.status.clone();
        self.status.conditions = vec![Condition::new(ConditionKind::HistoryKept, false, Reason::default(), world.now)];
        self.record_fork(world, &before);
    }

    /// Simulates the controller, which compares the cluster's revision with the backups.
    pub fn observe(&mut self, world: &mut World) {
        let Some(cluster) = self.cluster else { return };
        let revision = world.writes[cluster.data].revision;
        let now = self.now(world) + MARK_INTERVAL;

        let snapshots = world.snapshots.iter().map(|(one, _)| one).collect();
        let mut summary = self.record.summary();
        summary.retain_timelines(|_| plan::is_archived(&self.instance));
        let before = self.status.clone();
        let evidence = Evidence::for_hosted(&before, snapshots, &summary, &world.decisions);

        let history = &mut self.status.history;
        if history.prepare_for_check(&self.instance, &before, false, &evidence, now) {
            history.check_for_rollback(revision, &self.instance, &evidence);
            history.record_fall_time(now);
            history.compare_span_ends(&evidence.archive, revision);
        }
        self.status.record_history_condition(self.status.history.describe_loss(), now);
        self.record_fork(world, &before);
    }

    /// Lets a client write once.
    pub fn write(&mut self, world: &mut World) {
        let Some(cluster) = &mut self.cluster else { return };
        let Write { index, revision, .. } = world.writes[cluster.data];
        let (parent, history) = (Some(cluster.data), cluster.history);
        cluster.data = world.write(Write { parent, history, index: index + 1, revision: revision + 1, at: world.now });
    }

    /// Lets clients write, and the archiver read and upload. With `purges`, etcd drops the new entries before they are read.
    pub fn serve(&mut self, world: &mut World, is_busy: bool, purges: bool) -> Vec<(Mark, WriteId)> {
        let mut marks = Vec::new();
        for round in 0..MARKS_PER_ROUND {
            if self.cluster.is_some() && is_busy && world.rng.chance(700) {
                self.write(world);
            }
            let Some(cluster) = self.cluster else { break };
            let last = world.writes[cluster.data];
            let (time, revision) = (world.now + self.skew + MARK_INTERVAL * round, last.revision);
            marks
                .push((Mark { time, index: last.index, min_revision: revision, max_revision: revision }, cluster.data));
            self.status.revision = revision;
        }
        if !self.record.is_watched() {
            self.read_log(world, marks.iter().map(|(mark, _)| *mark).collect(), purges);
            self.upload(world);
        }
        marks
    }

    pub fn upload(&mut self, world: &mut World) {
        if !world.is_storage_down {
            for (name, body, end) in std::mem::take(&mut self.archiver.spool) {
                if let ObjectBody::Segment { entries, .. } = &body {
                    self.archiver.uploaded = entries.last().copied().or(self.archiver.uploaded);
                }
                self.archiver.report.stored.advance(end);
                world.put(name, body);
            }
        }
        self.archiver.report.spool_bytes = self.archiver.spool.len() as u64;
    }

    fn read_log(&mut self, world: &mut World, marks: Vec<Mark>, purges: bool) {
        let Some((current, cluster)) = self.record.current.as_ref().zip(self.cluster) else { return };
        let Some(start) = current.start.filter(|_| current.cluster_id == cluster.id) else { return };
        let archiver = &mut self.archiver;
        if archiver.report.timeline != current.timeline {
            archiver.report = Shipped { timeline: current.timeline.clone(), ..Shipped::default() };
            (archiver.cursor, archiver.spool, archiver.uploaded) = (start, Vec::new(), None);
        }
        if let Some(last) = marks.last().filter(|last| purges && last.index > archiver.cursor.index + 1) {
            (archiver.cursor.index, archiver.report.resumed_at) = (last.index - 1, last.index);
        }
        self.spool_segment(world, marks);
    }

    /// Makes a segment of the writes after the archiver's cursor.
    pub fn spool_segment(&mut self, world: &mut World, mut marks: Vec<Mark>) {
        let Some((cluster, last)) = self.cluster.zip(marks.last().copied().map(Mark::point)) else { return };
        let archiver = &mut self.archiver;
        let first = archiver.cursor.index + 1;
        // A restored cluster starts a new log, but a watch also shows the revisions that it was restored with.
        let is_shown = |write: Write| write.history == cluster.history || self.record.is_watched();
        let is_new = |data: &WriteId| world.writes[*data].index >= first && is_shown(world.writes[*data]);
        let mut entries: Vec<WriteId> = world.ancestry(cluster.data).take_while(is_new).collect();
        entries.reverse();
        marks.retain(|mark| mark.index + 1 >= first);
        let folder = format!("{}{}/", cetcd_archive::archive_prefix(&self.instance.id), archiver.report.timeline);
        let name = SegmentInfo::object_name(
            &folder,
            first,
            marks[0].time,
            last,
            &VERSIONS[1],
            &format!("s{}", world.unique_name()),
        );
        archiver.spool.push((name, ObjectBody::Segment { entries, marks }, last));
        archiver.cursor = last;
    }

    /// Simulates the supervisor, which saves the archiver's report and ends the timeline of a disabled archive.
    pub fn supervise(&mut self) {
        if self.record.current.as_ref().is_some_and(|current| current.timeline == self.archiver.report.timeline) {
            self.record.shipped = self.archiver.report.clone();
            self.reported = self.archiver.uploaded.or(self.reported);
        }
        if !plan::is_archived(&self.instance) && self.record.current.is_some() && self.archiver.spool.is_empty() {
            self.record.end_timeline();
        }
        if !plan::is_archived(&self.instance) {
            self.reported = None;
        }
    }

    /// The records of lineage, for the message of a failure.
    pub fn describe_lineage(&self, world: &World) -> String {
        let name = |branch: Option<&Branch>| {
            let Branch { number, id, loss, .. } = branch.cloned().unwrap_or_default();
            format!("#{number} {id}{}", loss.map_or_default(|loss| format!(" (fell to {})", loss.revision)))
        };
        let mut lines = vec![format!("status {}: {:?}", name(self.status.branch().as_ref()), self.status.history.fall)];

        for TimelineSummary { id, branch, start, reached, .. } in self.record.summary().timelines {
            let last = world.recoverable_writes(&id).last().map(|data| world.writes[*data]);
            let revisions = start.revision..=reached.revision;
            lines.push(format!("timeline {id} {}: {revisions:?}, {last:?}", name(branch.as_ref())));
        }
        for (snapshot, data) in &world.snapshots {
            lines.push(format!("snapshot {} {}: {:?}", snapshot.name, name(snapshot.branch()), world.writes[*data]));
        }
        lines.extend(world.decisions.branches().map(|branch| format!("decision {}", name(Some(branch)))));
        lines.join("\n  ")
    }

    /// The branches that the store knows.
    pub fn branches(&self, world: &World) -> Vec<Branch> {
        let snapshots = world.snapshots.iter().filter_map(|(snapshot, _)| snapshot.branch());
        snapshots.chain(self.record.branches()).chain(world.decisions.branches()).cloned().collect()
    }

    pub fn take_snapshot(&self, world: &mut World, origin: Origin) {
        let Some(cluster) = self.cluster.filter(|_| !world.is_storage_down) else { return };
        let (Write { index, revision, .. }, name, now) =
            (world.writes[cluster.data], world.unique_name(), self.now(world));
        let branch = world.decisions.branch_for_new_snapshot(&self.instance, &self.status, &self.branches(world));
        let contents = Contents {
            version: VERSIONS[1].clone(),
            cluster_id: cluster.id,
            revision,
            keys: 0,
            bytes: 0,
            stored_bytes: 0,
            sha256: String::new(),
            position: branch.map(|branch| Position { branch, index }),
        };
        let mut snapshot = Snapshot::new_pending(&self.instance, name.clone(), origin, now, name);
        snapshot.begin_attempt(now);
        snapshot.succeed(contents, now);
        world.note_stored(cluster.data);
        world.snapshots.push((snapshot, cluster.data));
    }
}
