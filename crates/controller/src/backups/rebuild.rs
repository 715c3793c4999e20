//! Rebuilds the database of a moment from an archive's base and the entries after it.

use std::{io, ops::RangeInclusive, path::Path};

use cetcd_archive::{Archive, Base, Segment, Timeline};
use cetcd_backup::{Progress, restore::require_room};
use cetcd_core::{
    EtcdVersion, InstanceId,
    backup::{Moment, Replay},
};
use cetcd_runtime::Software;
use cetcd_wal::{Record, Writer};
use tokio::{fs::File, io::AsyncWriteExt};

use super::{BackupError, Cause};

/// The most bytes of entries that wait on disk for one replay.
const BATCH_BYTES: u64 = 1 << 30;
/// The SHA-256 at the end of a snapshot.
const HASH_BYTES: u64 = 32;

/// The inputs for rebuilding a moment.
pub struct Rebuild<'a> {
    /// The archive to read.
    pub archive: &'a Archive,
    /// The moment's timeline.
    pub timeline: &'a Timeline,
    /// The instance that the work is done for.
    pub instance: &'a InstanceId,
    /// Replays the entries.
    pub software: &'a dyn Software,
    /// Where to stop.
    pub moment: &'a Moment,
    /// Keeps every revision after this index, by starting from an earlier base and skipping compactions.
    pub history_from: Option<u64>,
    /// The result is defragmented if it has more bytes than this.
    pub shrink_above: u64,
}

impl Rebuild<'_> {
    /// Writes the database, without a hash, to the new file `into` in the backups' working directory. Returns the base
    /// that it started from. The caller removes the file, also after an error.
    pub async fn run(&self, into: &Path, progress: &Progress) -> Result<Base, BackupError> {
        let base = self.extract_base(into, progress).await?;
        let bytes = base.manifest.contents.bytes.saturating_sub(HASH_BYTES);
        let mut batch = self.batch(into, base.manifest.about.etcd_version.clone(), bytes, base.revision).await?;
        if base.index >= self.moment.index || self.moment.revision == Some(base.revision) {
            return Ok(base.clone());
        }
        let mut segments = self.archive.read(self.timeline, base.index + 1, self.moment.index);
        while let Some(segment) = segments.next().await? {
            if batch.count > 0 && (segment.version != batch.job.version || batch.bytes >= BATCH_BYTES) {
                let reached = self.replay(into, &batch.job).await?;
                batch = self.batch(into, batch.job.version.clone(), reached.bytes, reached.revision).await?;
                if self.moment.revision == Some(reached.revision) {
                    break;
                }
            }
            batch.append(segment, self.history_from.is_some(), into).await.map_err(local_error)?;
        }
        batch.job.shrink_above = self.shrink_above;
        let reached = self.replay(into, &batch.job).await?.revision;
        match self.moment.revision.filter(|wanted| *wanted != reached) {
            Some(wanted) => Err(refused(format!("replaying the archive gave revision {reached} instead of {wanted}"))),
            None => Ok(base.clone()),
        }
    }

    /// Downloads the newest base before the moment, or an older one if that is damaged or missing.
    async fn extract_base(&self, into: &Path, progress: &Progress) -> Result<&Base, BackupError> {
        let Moment { time, index, revision, .. } = *self.moment;
        let mut failure = refused(format!("the archive no longer has the moment {time}; see `cetcd archive status`"));
        let span = self.timeline.spans().into_iter().find(|span| (span.from.index..=span.to.index).contains(&index));
        let Some(span) = span else { return Err(failure) };
        let indexes = span.from.index..=self.history_from.unwrap_or(index).clamp(span.from.index, index);
        let mut bases: Vec<&Base> = self.timeline.bases.iter().collect();
        bases.retain(|base| indexes.contains(&base.index) && revision.is_none_or(|wanted| base.revision <= wanted));
        // A base of etcd 3.4 can have leases from after its index, so one from before the moment's time is better.
        let is_exact = |base: &Base| base.time <= time || base.manifest.about.etcd_version.at_least(3, 5);
        // Likewise, a base at the wanted revision can have users and leases from after that revision was created.
        bases.sort_by_key(|base| (revision != Some(base.revision), is_exact(base)));
        while let Some(base) = bases.pop() {
            require_room(into.parent().unwrap_or(into), base.manifest.contents.bytes).map_err(local_error)?;
            let Err(error) = self.archive.extract_base(self.timeline, base, into, progress).await else {
                return Ok(base);
            };
            failure = error.into();
            if !matches!(failure.cause, Cause::Damaged | Cause::Missing) {
                break;
            }
            tracing::warn!(instance = %self.instance, error = %failure, "cannot use a base of the archive");
            // If a partial file stays, the next download reports it.
            let _ = tokio::fs::remove_file(into).await;
        }
        Err(failure)
    }

    async fn batch(&self, path: &Path, version: EtcdVersion, bytes: u64, revision: i64) -> Result<Batch, BackupError> {
        let file = File::options().append(true).open(path).await.map_err(local_error)?;
        file.set_len(bytes).await.map_err(local_error)?;
        let job = Replay {
            instance: self.instance.clone(),
            version,
            database_bytes: bytes,
            entries: 0,
            expected: revision..=revision,
            until_revision: self.moment.revision,
            shrink_above: u64::MAX,
        };
        let writer = Writer::new(Vec::new()).map_err(local_error)?;
        Ok(Batch { file, writer, job, count: 0, bytes: 0, revisions: revision..=revision })
    }

    async fn replay(&self, path: &Path, job: &Replay) -> Result<cetcd_core::backup::Replayed, BackupError> {
        use cetcd_runtime::Error::{NoSpace, Software};
        self.software.replay(path, job).await.map_err(|error| {
            let is_final = matches!(error, Software { retryable: false, .. } | NoSpace { .. });
            let reason =
                format!("cannot replay the archive with etcd {}, which wrote this part of it: {error}", job.version);
            BackupError { reason, cause: if is_final { Cause::Refused } else { Cause::Passing } }
        })
    }
}

/// Entries of one etcd version, appended to the database's file.
struct Batch {
    file: File,
    writer: Writer<Vec<u8>>,
    job: Replay,
    count: u64,
    bytes: u64,
    /// The revisions that the cluster can have had after the entries so far.
    revisions: RangeInclusive<i64>,
}

impl Batch {
    async fn append(&mut self, segment: Segment, keeps_history: bool, path: &Path) -> io::Result<()> {
        self.encode(segment, keeps_history)?;
        let encoded = std::mem::take(self.writer.get_mut());
        self.bytes += encoded.len() as u64;
        require_room(path.parent().unwrap_or(path), encoded.len() as u64)?;
        self.file.write_all(&encoded).await?;
        self.file.flush().await
    }

    fn encode(&mut self, segment: Segment, keeps_history: bool) -> io::Result<()> {
        self.job.version = segment.version;
        let mut marks = segment.marks.into_iter().peekable();
        for entry in segment.entries {
            let index = entry.index;
            self.revisions = *self.revisions.start()..=self.revisions.end() + i64::from(entry.may_raise_revision());
            if entry.changes_data() && !(keeps_history && entry.is_compaction()) {
                self.writer.write(&Record::Entry(entry))?;
                self.count += 1;
            }
            while let Some(mark) = marks.next_if(|mark| mark.index <= index) {
                let most = if mark.index == index { mark.max_revision } else { *self.revisions.end() };
                self.revisions = mark.min_revision..=most;
            }
            if self.job.until_revision.is_none_or(|target| *self.revisions.end() < target) {
                (self.job.entries, self.job.expected) = (self.count, self.revisions.clone());
            }
        }
        Ok(())
    }
}

pub(super) fn refused(reason: String) -> BackupError {
    BackupError { reason, cause: Cause::Refused }
}

fn local_error(error: io::Error) -> BackupError {
    let cause = if error.kind() == io::ErrorKind::StorageFull { Cause::Refused } else { Cause::Passing };
    BackupError { reason: format!("cannot download the archive: {error}"), cause }
}
