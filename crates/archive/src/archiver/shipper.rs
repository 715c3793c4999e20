//! Collects entries and marks, and cuts them into segments.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cetcd_core::EtcdVersion;
use cetcd_wal::AppliedPosition;
use jiff::Timestamp;
use tokio::time::Instant;

use super::{
    ArchiverRun, BASE_FILE, Cursor,
    idle::IdleLog,
    log::{ClusterLogReader, WalReadError},
    probe::{self, MemberResponse, Probe},
    upload,
};
use crate::{
    Entry, Mark, Point, Segment,
    segment::{entry_digest, estimated_bytes},
};

/// The time between two observations, and so the resolution of a restore to a time.
pub(crate) const OBSERVATION_INTERVAL: Duration = Duration::from_millis(250);
/// The time between two observations if each has to read a member's metrics.
const METRICS_OBSERVATION_INTERVAL: Duration = Duration::from_millis(750);
/// How often an idle archiver stores a heartbeat.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_mins(1);
/// The time between two segments while an upload is pending. Slow storage then gets fewer and larger ones.
pub(crate) const BACKLOG_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const SEGMENT_BYTES: usize = 2 << 20;
/// The most marks that wait for their entries: about seven hours of a full spool.
const MAX_PENDING_MARKS: usize = 100_000;

/// Whether an entry is a request that only reads, such as a login or a list of alarms.
fn is_read_only_request(entry: &Entry) -> bool {
    entry.request().is_some() && !entry.changes_data()
}

pub(super) struct Shipper {
    job: Arc<ArchiverRun>,
    probe: Probe,
    log: ClusterLogReader,
    idle: IdleLog<MemberResponse>,
    cursor: Cursor,
    /// The member's last response, while this archiver is the one that archives the log.
    active: Option<MemberResponse>,
    /// The segment that is being filled, and its size.
    open: Option<(Segment, usize)>,
    /// The marks whose entries have not been read yet.
    marks: VecDeque<Mark>,
    /// The newest mark, and whether it was added to `marks`.
    newest: Option<(Mark, bool)>,
    /// Whether the timeline has no segment yet. The first is not held back, because `cetcd create` waits for it.
    is_first: bool,
    closed_at: Instant,
    /// The revision at the end of the last segment, or 0 if the next one does not continue it.
    closed_revision: i64,
    reported_at: Instant,
}

impl Shipper {
    pub(super) fn new(job: Arc<ArchiverRun>, cursor: Cursor) -> Self {
        Self {
            probe: Probe::new(&job.config),
            log: ClusterLogReader::new(&job.config, &job.paths.members),
            idle: IdleLog::new(),
            is_first: job.spool.is_empty() && !job.spool.has_stored(),
            job,
            cursor,
            active: None,
            open: None,
            marks: VecDeque::new(),
            newest: None,
            closed_at: Instant::now(),
            closed_revision: 0,
            reported_at: Instant::now(),
        }
    }

    /// Observes once and reads the new entries. Returns the time from this step's start to the next one.
    pub async fn step(&mut self, is_last: bool) -> Duration {
        let began = Timestamp::now();
        let followed = self.observe_and_read().await;
        let mut interval = self.job.config.interval;
        let tick =
            if self.probe.uses_metrics() { METRICS_OBSERVATION_INTERVAL } else { OBSERVATION_INTERVAL.min(interval) };
        if !self.job.spool.is_empty() {
            interval = interval.max(BACKLOG_INTERVAL);
        }
        let is_quiet = self.has_nothing_to_upload();
        if is_quiet {
            // Late enough to include the mark of the heartbeat.
            interval = HEARTBEAT_INTERVAL + tick;
        }
        if followed != Ok(true) && is_quiet {
            self.job.spool.record_caught_up(began);
        }
        // Without a leader no more writes follow, and a recovery waits for the last ones, so close the segment at once.
        let is_complete = self.active.as_ref().is_none_or(|look| !look.has_leader && !is_quiet);
        let is_due = is_last || self.is_first || is_complete || self.closed_at.elapsed() + tick / 2 >= interval;
        let result = if is_due { self.close_segment() } else { Ok(()) }.and(followed);
        let read = self.cursor.point.index;
        if let Some((mark, _)) = self.newest.filter(|(mark, _)| result.is_ok() && is_quiet && mark.index == read) {
            let index = self.open.as_ref().map_or(read, |(segment, _)| segment.first.saturating_sub(1));
            self.job.spool.record_complete_at(Mark { index, ..mark });
        }
        let has_more = result == Ok(true);
        self.job.spool.set_read_error(result.err());
        if self.reported_at.elapsed() >= REPORT_INTERVAL {
            self.reported_at = Instant::now();
            self.job.spool.save_report(false);
        }
        if has_more { Duration::ZERO } else { tick }
    }

    /// Whether the open segment, if there is one, adds nothing to a restore. Disk probes keep an idle cluster's log
    /// growing, and must not cost an upload each.
    fn has_nothing_to_upload(&self) -> bool {
        let Some((segment, _)) = &self.open else { return true };
        let paths = &self.job.paths;
        let base = || paths.read_config_file(BASE_FILE).and_then(|sealed| paths.unseal::<u64>(BASE_FILE, sealed));
        self.cursor.point.revision <= self.closed_revision
            && segment.entries.iter().all(is_read_only_request)
            && base().is_ok_and(|base| base < segment.first)
    }

    /// Asks the best member, unless the WALs show that its last response still holds.
    async fn observe(&mut self) -> Result<MemberResponse, String> {
        // The time comes first, so that it is not later than the evidence.
        let time = probe::now();
        self.idle.record_write_times(self.log.write_times(), Instant::now());
        if !self.log.has_pending_entries()
            && let Some(mut look) = self.idle.valid_response(Instant::now())
            && self.has_nothing_to_upload()
        {
            look.time = time;
            return Ok(look);
        }

        let asked_at = Instant::now();
        let response = self.probe.query_best_member().await;
        // A leader in a pod is always asked: its own WAL does not show that the other pods have replaced it.
        let has_peers = self.job.config.has_peers;
        let is_reusable = |look: &&MemberResponse| look.is_caught_up() && look.is_leader != has_peers;
        self.idle.record_response(response.as_ref().ok().filter(is_reusable).cloned(), asked_at);
        response
    }

    /// Returns whether more entries are waiting.
    async fn observe_and_read(&mut self) -> Result<bool, String> {
        let has_peers = self.job.config.has_peers;
        let look = match self.observe().await {
            Ok(look) if look.is_leader || !look.has_leader || !has_peers => look,
            other => {
                // The files of a member that has just stopped may have more committed entries.
                if let Some(last) = self.active.take() {
                    self.read_entries(&last, AppliedPosition::default())?;
                }
                if other.is_ok() {
                    self.log.close();
                }
                return other.map(|_| false);
            }
        };
        if self.active.replace(look.clone()).is_none() && has_peers {
            let head = upload::read_head(&self.job).await;
            if let Some(head) = head.filter(|head| head.point.index > self.cursor.point.index) {
                self.jump_to_cursor(head)?;
            }
        }
        // A follower may be arbitrarily far behind, so its position says nothing about a time.
        if look.is_leader
            && let Some(mark) = self.probe.make_mark(&look, self.newest.map(|(mark, _)| mark)).await
        {
            self.queue_mark(mark);
        }
        let has_more = self.read_entries(&look, look.applied())?;
        if look.has_leader || has_more { Ok(has_more) } else { Err("the cluster has no leader".to_owned()) }
    }

    /// Queues a mark if it differs from the previous one, or if a heartbeat is due. If it differs, the previous mark is
    /// queued first, unless it already was.
    fn queue_mark(&mut self, mark: Mark) {
        let has_changed = self.newest.is_none_or(|(last, _)| Mark { time: mark.time, ..last } != mark);
        let is_heartbeat = self.closed_at.elapsed() >= HEARTBEAT_INTERVAL
            && (self.open.is_none() || self.job.spool.is_empty())
            && self.marks.is_empty();
        let is_queued = (has_changed || is_heartbeat) && self.marks.len() < MAX_PENDING_MARKS;
        if is_queued {
            self.marks.extend(self.newest.filter(|(_, queued)| has_changed && !queued).map(|(last, _)| last));
            self.marks.push_back(mark);
        }
        self.newest = Some((mark, is_queued));
    }

    fn read_entries(&mut self, look: &MemberResponse, applied: AppliedPosition) -> Result<bool, String> {
        let began = Instant::now();
        while began.elapsed() < OBSERVATION_INTERVAL {
            if self.open.as_ref().is_some_and(|(open, bytes)| *bytes >= SEGMENT_BYTES || open.version != look.version) {
                self.close_segment()?;
            }
            let entries = match self.log.read(look.member, look.run, applied, &self.cursor) {
                Ok(entries) => entries,
                Err(WalReadError::Purged(next)) if look.is_leader => {
                    tracing::warn!(after = self.cursor.point.index, next, "etcd has purged entries that were not read");
                    let index = next.saturating_sub(1).max(self.cursor.point.index);
                    self.jump_to_cursor(Cursor { point: Point { index, ..self.cursor.point }, digest: None })?;
                    self.job.spool.update_shipped(|shipped| shipped.resumed_at = next);
                    continue;
                }
                Err(stop) => {
                    // These marks may describe another history.
                    self.marks.clear();
                    self.newest = None;
                    self.job
                        .spool
                        .update_shipped(|shipped| shipped.diverged |= matches!(stop, WalReadError::Diverged(_)));
                    return Err(stop.to_string());
                }
            };
            let Some((index, last)) = entries.last().map(|last| (last.index, entry_digest(last))) else {
                self.attach_marks(&look.version);
                return Ok(false);
            };
            if let Some(entry) = entries.iter().rfind(|entry| entry.disarms_alarm()) {
                self.job.spool.update_shipped(|shipped| shipped.disarmed_at = Some(entry.index));
            }
            let (segment, bytes) = self.open_segment(&look.version);
            *bytes += estimated_bytes(&entries);
            segment.entries.extend(entries);
            (self.cursor.point.index, self.cursor.digest) = (index, Some(last));
            self.attach_marks(&look.version);
        }
        Ok(true)
    }

    fn attach_marks(&mut self, version: &EtcdVersion) {
        let read = self.cursor.point.index;
        let first = self.open.as_ref().map_or(read + 1, |(segment, _)| segment.first);
        while let Some(mark) = self.marks.front().copied().filter(|mark| mark.index <= read) {
            self.marks.pop_front();
            if mark.index + 1 >= first {
                self.open_segment(version).0.marks.push(mark);
                self.cursor.point = Point { time: mark.time, index: read, revision: mark.min_revision };
            }
        }
    }

    fn open_segment(&mut self, version: &EtcdVersion) -> &mut (Segment, usize) {
        self.open.get_or_insert_with(|| {
            let (first, previous) = (self.cursor.point.index + 1, self.cursor.digest.clone());
            (Segment { version: version.clone(), first, entries: Vec::new(), marks: Vec::new(), previous }, 0)
        })
    }

    fn jump_to_cursor(&mut self, to: Cursor) -> Result<(), String> {
        self.close_segment()?;
        self.log.close();
        (self.cursor, self.closed_revision) = (to, 0);
        Ok(())
    }

    /// Moves the open segment to the spool. It stays open if the spool is full.
    fn close_segment(&mut self) -> Result<(), String> {
        if let Some((segment, _)) = &self.open {
            self.job.spool.push(segment, &self.cursor).map_err(|error| format!("cannot spool a segment: {error}"))?;
            (self.open, self.closed_at) = (None, Instant::now());
            self.closed_revision = self.cursor.point.revision;
            self.is_first = false;
        }
        Ok(())
    }
}
