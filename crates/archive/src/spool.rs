//! The spool: the segments that wait for upload, and the report of what was uploaded.
//!
//! Nothing here is fsynced, because that would stall the WAL of a member on the same disk. Entries that the spool loses
//! in a crash are read from the WAL or watched again.

use std::{
    collections::VecDeque,
    fs, io,
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
};

use cetcd_core::InstanceId;
use cetcd_host::files;
use jiff::Timestamp;
use tokio::sync::Notify;

use crate::{
    ArchiveKey, Mark, Segment, SegmentInfo,
    archiver::{Cursor, Report},
    catalog::{Object, SHIPPED_SUFFIX_LETTER, timeline_folder},
    record::Shipped,
    segment::estimated_bytes,
};

/// The disk space that a growing spool leaves for the members' next WAL files.
const MIN_FREE_DISK_BYTES: u64 = 256 << 20;

/// A segment in the spool.
#[derive(Clone)]
pub(crate) struct SpooledSegment {
    pub name: String,
    bytes: u64,
    /// Its end, unless it belongs to an earlier timeline or follows a hole in the spool.
    pub end: Option<Cursor>,
}

#[derive(Default)]
struct State {
    queue: VecDeque<SpooledSegment>,
    report: Report,
    read_error: Option<String>,
    upload_error: Option<String>,
}

/// The timeline that a spool takes segments for, and its files.
pub(crate) struct SpoolConfig {
    pub instance: InstanceId,
    pub timeline: String,
    pub key: ArchiveKey,
    /// The point up to which nothing needs archiving, even if the spool's files record an earlier one.
    pub start: Cursor,
    /// The size at which it takes no more segments.
    pub max_bytes: u64,
    pub dir: PathBuf,
    pub report: PathBuf,
}

pub(crate) struct Spool {
    setup: SpoolConfig,
    state: Mutex<State>,
    pushed: Notify,
    popped: Notify,
}

fn set_error(slot: &mut Option<String>, error: Option<String>) {
    if let (None, Some(error)) = (&*slot, &error) {
        tracing::warn!("{error}");
    }
    *slot = error;
}

impl Spool {
    /// Takes over the files of the last run, and returns where to continue reading.
    pub fn open(setup: SpoolConfig) -> io::Result<(Self, Cursor)> {
        files::private_dir(&setup.dir)?;
        let saved = fs::read(&setup.report).ok().and_then(|text| serde_json::from_slice::<Report>(&text).ok());
        let saved = saved.filter(|saved| saved.shipped.timeline == setup.timeline);
        let mut state = State { report: saved.unwrap_or_default(), ..State::default() };
        state.report.shipped.timeline.clone_from(&setup.timeline);
        state.report.shipped.spool_bytes = 0;
        state.report.shipped.watched_member = None;
        let mut cursor = Cursor { point: state.report.shipped.stored, digest: state.report.digest.clone() };
        if setup.start.point.index > cursor.point.index {
            cursor.digest.clone_from(&setup.start.digest);
        }
        cursor.point.advance(setup.start.point);
        let mut found = fs::read_dir(&setup.dir)?.collect::<io::Result<Vec<_>>>()?;
        found.sort_by_key(fs::DirEntry::file_name);
        for file in found {
            let (name, bytes) = (file.file_name().to_string_lossy().replace('+', "/"), fs::read(file.path())?);
            let object = Object { name, bytes: bytes.len() as u64, ..Object::default() };
            let opened = Segment::open(&setup.key, &object.name, bytes);
            let (Some(info), Ok(segment)) = (SegmentInfo::parse(&object), opened) else {
                files::remove(&file.path())?;
                continue;
            };
            let continues = object.name.starts_with(&timeline_folder(&setup.instance, &setup.timeline))
                && (info.first.saturating_sub(1)..=info.last).contains(&cursor.point.index);
            if continues {
                cursor = Cursor { point: info.end(), digest: segment.digest_at(info.last) };
            }
            state.report.shipped.spool_bytes += object.bytes;
            let end = continues.then(|| cursor.clone());
            state.queue.push_back(SpooledSegment { name: object.name, bytes: object.bytes, end });
        }
        Ok((Self { setup, state: Mutex::new(state), pushed: Notify::new(), popped: Notify::new() }, cursor))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the storage has everything up to `end`, although another process uploaded it.
    pub fn record_stored_elsewhere(&self, end: &Cursor) {
        let report = &mut self.state().report;
        if end.point.index > report.shipped.stored.index {
            (report.shipped.stored, report.digest) = (end.point, end.digest.clone());
        }
    }

    pub fn segment_path(&self, name: &str) -> PathBuf {
        self.setup.dir.join(name.replace('/', "+"))
    }

    pub fn is_empty(&self) -> bool {
        self.state().queue.is_empty()
    }

    /// Adds a segment, unless the spool is full or would take the members' last free space.
    pub fn push(&self, segment: &Segment, end: &Cursor) -> io::Result<()> {
        let used = self.state().report.shipped.spool_bytes;
        if used >= self.setup.max_bytes {
            return Err(io::Error::other("the spool is full"));
        }
        if used > 0 {
            files::require_free_space(&self.setup.dir, MIN_FREE_DISK_BYTES)?;
            files::require_free_space_for_archive(&self.setup.dir, 0)?;
        }
        let folder = timeline_folder(&self.setup.instance, &self.setup.timeline);
        let (name, bytes) =
            segment.seal(&self.setup.key, &folder, end.point, SHIPPED_SUFFIX_LETTER).map_err(io::Error::other)?;
        files::write_atomically(&self.segment_path(&name), &bytes, false)?;
        let mut state = self.state();
        state.report.shipped.spool_bytes += bytes.len() as u64;
        state.report.logged_bytes += estimated_bytes(&segment.entries) as u64;
        state.queue.push_back(SpooledSegment { name, bytes: bytes.len() as u64, end: Some(end.clone()) });
        self.pushed.notify_one();
        Ok(())
    }

    /// Waits for the oldest segment.
    pub async fn wait_for_oldest(&self) -> SpooledSegment {
        loop {
            let oldest = self.state().queue.front().cloned();
            match oldest {
                Some(waiting) => return waiting,
                None => self.pushed.notified().await,
            }
        }
    }

    /// Records that the oldest segment is stored, and removes its file.
    pub fn pop(&self) -> io::Result<()> {
        let mut state = self.state();
        let Some(SpooledSegment { name, bytes, end }) = state.queue.pop_front() else { return Ok(()) };
        state.report.shipped.spool_bytes -= bytes;
        state.report.uploaded_bytes += bytes;
        state.report.shipped.recent.record_upload(&name, bytes);
        if let Some(Cursor { point, digest }) = end {
            (state.report.shipped.stored, state.report.digest) = (point, digest);
            state.report.flushed_at = point.time;
        }
        drop(state);
        self.popped.notify_one();
        files::remove(&self.segment_path(&name))
    }

    pub async fn wait_until_empty(&self) {
        while !self.is_empty() {
            self.popped.notified().await;
        }
    }

    /// Whether any part of the timeline is known to be in the storage.
    pub fn has_stored(&self) -> bool {
        self.state().report.shipped.stored.index > 0
    }

    pub async fn wait_until_stored(&self) {
        while !self.has_stored() {
            self.popped.notified().await;
        }
    }

    /// Records that the archive was complete at the mark's time, if the mark's entry is the last stored one.
    pub fn record_complete_at(&self, mark: Mark) {
        let mut state = self.state();
        if state.queue.is_empty() && state.report.shipped.stored.index == mark.index {
            state.report.shipped.stored.time = mark.time;
        }
    }

    /// Records that there was nothing left to read at `time`.
    pub fn record_caught_up(&self, time: Timestamp) {
        let mut state = self.state();
        if state.queue.is_empty() {
            state.report.flushed_at = time;
        }
    }

    pub fn update_shipped(&self, change: impl FnOnce(&mut Shipped)) {
        change(&mut self.state().report.shipped);
    }

    pub fn set_read_error(&self, error: Option<String>) {
        set_error(&mut self.state().read_error, error);
    }

    pub fn set_upload_error(&self, error: Option<String>) {
        set_error(&mut self.state().upload_error, error);
    }

    pub fn report(&self) -> Report {
        let state = self.state();
        let mut report = state.report.clone();
        let errors: Vec<&str> =
            [&state.upload_error, &state.read_error].into_iter().filter_map(Option::as_deref).collect();
        report.shipped.error = errors.join("; ");
        report
    }

    pub fn save_report(&self, is_final: bool) {
        let mut report = self.report();
        report.is_final = is_final;
        let encoded = serde_json::to_vec(&report).map_err(io::Error::other);
        // A failure is only logged. The control plane sees an outdated report as lag.
        if let Err(error) = encoded.and_then(|bytes| files::write_atomically(&self.setup.report, &bytes, false)) {
            tracing::debug!(%error, "cannot write the report");
        }
    }
}
