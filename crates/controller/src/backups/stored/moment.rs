//! Turns a moment of an archive into an ordinary snapshot, or into a restore test.

use std::path::Path;

use cetcd_archive::{Archive, Findings, Timeline, is_watched, record};
use cetcd_backup::{About, Progress, SnapshotId, jobs::Place};
use cetcd_cluster::KvHash;
use cetcd_core::{
    Instance, InstanceId,
    backup::{Moment, Origin, RestoreTest, Snapshot},
    instance::Restore,
};
use cetcd_runtime::Software;

use super::{OUTLINE, StoredBackups, contents, parse_object, unwritable};
use crate::backups::{
    BackupError, Cause, Rebuild, Stager, Taken,
    rebuild::{Mismatch, Rebuilt, UnusableBases, read, refused},
};

impl StoredBackups {
    pub(super) async fn snapshot_of(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        software: &dyn Software,
        stager: Option<&dyn Stager>,
    ) -> Result<(Snapshot, bool), BackupError> {
        let (source, id) = (&restore.source, parse_object(restore.object.as_deref().unwrap_or_default())?);
        let bucket = self.archive_record(source).await?.locations.into_iter().next().and_then(|place| place.bucket);
        let place = self.place(bucket.as_deref())?;
        let key = self.key_to_write(source, &place).await?;
        self.remember_configured().await?;
        let (manifest, has_data) = match place.repository.manifest(&key, source, &id).await {
            Err(cetcd_backup::Error::NoSnapshot { .. }) => {
                let folder = Place::make(&self.restores(), &instance.id)?;
                let (file, progress) = (folder.path().join("db"), self.moving.begin(&restore.id));
                let log = self.log_of(source, &moment.timeline).await?;
                let (base, _) = self.database_of(&log, instance, moment, software, &file, &progress).await?;
                let about = describe_rebuilt(base, &id, &restore.snapshot, source, &instance.account);
                let storing = place.repository.store_database(&key, about, &file, moment.time);
                let staging = async { Ok(stage(stager, &file).await) };
                let (manifest, used) = Box::pin(futures::future::try_join(storing, staging)).await?;
                let (has_data, plain) = (used == Some(manifest.contents.revision), self.plain(&restore.id));
                if !has_data {
                    tokio::fs::rename(&file, &plain).await.map_err(|error| unwritable(&plain, &error))?;
                }
                (manifest, has_data)
            }
            // An attempt that was interrupted may have stored it.
            found => (found?, false),
        };
        let mut snapshot = Snapshot {
            instance: source.clone(),
            region: manifest.about.region.clone(),
            bucket,
            location: Some(place.name.clone()),
            rebuilt: true,
            ..Snapshot::wanted(instance, restore.snapshot.clone(), Origin::Manual, moment.time, id.to_string())
        };
        snapshot.begin(moment.time);
        snapshot.succeed(contents(&manifest), manifest.finished_at);
        Ok((snapshot, has_data))
    }

    /// Stores a moment of the instance's own archive as `snapshot`, unless an earlier attempt did.
    pub(super) async fn store_moment(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        moment: &Moment,
        software: &dyn Software,
    ) -> Result<Taken, BackupError> {
        let (source, id) = (&instance.id, parse_object(&snapshot.object)?);
        let place = self.place(snapshot.bucket.as_deref())?;
        let key = self.key_to_write(source, &place).await?;
        self.remember_configured().await?;
        let manifest = match place.repository.manifest(&key, source, &id).await {
            Err(cetcd_backup::Error::NoSnapshot { .. }) => {
                if snapshot.attempts > 1 {
                    place.repository.abort_uploads(source, &id).await;
                }
                let folder = Place::make(&self.restores(), source)?;
                let (file, progress) = (folder.path().join("db"), self.moving.begin(&snapshot.object));
                let log = self.log_of(source, &moment.timeline).await?;
                let (base, _) = self.database_of(&log, instance, moment, software, &file, &progress).await?;
                let about = describe_rebuilt(base, &id, &snapshot.name, source, &instance.account);
                Box::pin(place.repository.store_database(&key, about, &file, moment.time)).await?
            }
            found => {
                let manifest = found?;
                place.repository.check_readable(source, &id).await?;
                manifest
            }
        };
        Ok(Taken { contents: contents(&manifest), location: place.name.clone(), earlier_start: Some(moment.time) })
    }

    /// Rebuilds a moment, restores it into a temporary member, and compares that member's hash with the one that the live
    /// cluster reported. An error with [`Cause::Passing`] means that nothing was found out.
    pub async fn test_moment(
        &self,
        instance: &Instance,
        moment: &Moment,
        live: KvHash,
        software: &dyn Software,
    ) -> Result<(), BackupError> {
        let inconclusive = |reason: String| BackupError { reason, cause: Cause::Passing };
        let folder = Place::make(&self.restores(), &instance.id)?;
        let file = folder.path().join("db");
        // Hashes agree only if both sides were compacted at the same revision.
        let compacted_at = Some(live.compact_revision.max(0).unsigned_abs());
        let log = Log { compacted_at, ..self.log_of(&instance.id, &moment.timeline).await? };
        let (about, rebuilt) = self.database_of(&log, instance, moment, software, &file, &Progress::default()).await?;
        let path = file.clone();
        let (bytes, found) = read(move || Ok((path.metadata()?.len(), cetcd_etcd::database_contents(&path)?))).await?;
        let wrong_keys = format!("the rebuilt keys differ from the cluster's at revision {}", live.revision);
        if found.revision < live.revision {
            return Err(self.note_mismatch(&log, rebuilt.has_wrong_keys(wrong_keys)).await);
        }
        if found.compact_revision != live.compact_revision.max(0) {
            return Err(inconclusive("the cluster was compacted while it was sampled".to_owned()));
        }
        let is_other_minor = about.etcd_version.minor != rebuilt.base.manifest.about.etcd_version.minor;
        let test = RestoreTest {
            instance: instance.id.clone(),
            version: about.etcd_version,
            bytes,
            revision: live.revision,
            // The checksums cover later revisions too, so the served history is compared by its hash only.
            compaction_pending: true,
            buckets: cetcd_backup::Contents::from(found).buckets,
        };
        let findings = software.test_restore(&file, &test).await.map_err(|error| inconclusive(error.to_string()))?;
        match findings.failure {
            Some(reason) => Err(refused(reason)),
            None if findings.hash_kv == Some(live.hash) => Ok(()),
            None if is_other_minor && is_watched(&moment.timeline) => Err(inconclusive(
                "the cluster's minor version of etcd is not available, and another may hash differently".to_owned(),
            )),
            None => Err(self.note_mismatch(&log, rebuilt.has_wrong_keys(wrong_keys)).await),
        }
    }

    /// Checks that the log leads to the base at `index`, which was taken after a repair of members that differed.
    /// Records the bases and the part of the log that belong to a copy that the repair dropped. Returns false if the log
    /// does not reach the base yet.
    pub async fn check_base(
        &self,
        instance: &Instance,
        timeline: &str,
        index: u64,
        software: &dyn Software,
    ) -> Result<bool, BackupError> {
        let log = self.log_of(&instance.id, timeline).await?;
        let Some(newest) = log.timeline.bases.iter().rfind(|base| base.index == index) else { return Ok(true) };
        if log.timeline.segments.iter().all(|segment| segment.last < index) {
            return Ok(false);
        }
        let moment = Moment { timeline: timeline.to_owned(), time: newest.time, index: newest.index, revision: None };
        let folder = Place::make(&self.restores(), &instance.id)?;
        let rebuild = log.rebuild(instance, &moment, software, u64::MAX);
        let lineage = Box::pin(rebuild.lineage(newest, folder.path())).await?;
        let damaged = lineage.strays.iter().map(|base| base.objects[1].name.clone()).collect();
        let findings = Findings { damaged, ..Findings::default() };
        for object in &findings.damaged {
            tracing::warn!(instance = %instance.id, object, "a base of the archive has data that the repair did not keep");
        }
        let change = |record: &mut record::ArchiveRecord| {
            record.note(&findings);
            lineage.mismatch.iter().for_each(|mismatch| log.note(record, mismatch));
        };
        record::update(self.dependencies.store.as_ref(), &instance.id, change).await?;
        lineage.mismatch.iter().for_each(|mismatch| log.warn(mismatch));
        Ok(true)
    }

    pub(super) async fn log_of(&self, source: &InstanceId, timeline: &str) -> Result<Log, BackupError> {
        let gone = || refused(format!("the archive of {source} no longer has the timeline {timeline}"));
        let archive = self.archive(source).await?.ok_or_else(gone)?;
        let timeline =
            archive.catalog().await?.timelines.into_iter().find(|own| own.id == timeline).ok_or_else(gone)?;
        Ok(Log { source: source.clone(), archive, timeline, unusable: UnusableBases::default(), compacted_at: None })
    }

    /// Rebuilds a moment for `instance`. Also returns the base's description, with the moment's version.
    pub(super) async fn database_of<'a>(
        &self,
        log: &'a Log,
        instance: &'a Instance,
        moment: &'a Moment,
        software: &'a dyn Software,
        into: &Path,
        progress: &Progress,
    ) -> Result<(About, Rebuilt<'a>), BackupError> {
        // Defragmentations are not in the log, so the result can be larger than the live database ever was.
        let job = log.rebuild(instance, moment, software, instance.spec.quota_bytes() / 2);
        let rebuilt = match Box::pin(job.verify(None, into, progress)).await? {
            Ok(rebuilt) => rebuilt,
            Err(mismatch) => return Err(self.note_mismatch(log, mismatch).await),
        };
        let about = &rebuilt.base.manifest.about;
        let etcd_version = if is_watched(&moment.timeline) {
            software.reader_of(&about.etcd_version)
        } else {
            log.timeline.version_at(moment.index).unwrap_or(&about.etcd_version).clone()
        };
        Ok((About { etcd_version, ..about.clone() }, rebuilt))
    }

    /// Withdraws the later moments and asks for a new base. Returns the error to report.
    async fn note_mismatch(&self, log: &Log, mismatch: Mismatch) -> BackupError {
        log.warn(&mismatch);
        match record::update(self.dependencies.store.as_ref(), &log.source, |record| log.note(record, &mismatch)).await
        {
            Ok(_) => mismatch.into(),
            Err(error) => error.into(),
        }
    }
}

/// Describes a snapshot that was rebuilt from `base`. It keeps the base's branch, so it has the position of its moment.
fn describe_rebuilt(base: About, id: &SnapshotId, name: &str, source: &InstanceId, account: &str) -> About {
    let mut about =
        About { id: id.clone(), name: name.to_owned(), instance: source.clone(), account: account.to_owned(), ..base };
    about.labels.retain(|label, _| label == OUTLINE || label == About::BRANCH);
    about.labels.insert(About::REBUILT.to_owned(), String::new());
    about
}

/// Returns the revision that the members' data was made for, if it was made. The restore tool takes the database with or
/// without the hash that is appended meanwhile.
async fn stage(stager: Option<&dyn Stager>, database: &Path) -> Option<i64> {
    let (stager, link, path) = (stager?, database.with_file_name("link"), database.to_owned());
    tokio::fs::hard_link(database, &link).await.ok()?;
    let (bytes, revision) =
        read(move || Ok((path.metadata()?.len(), cetcd_etcd::replay::revision(&path)?))).await.ok()?;
    stager.stage(link, bytes, revision).await.then_some(revision)
}

/// A timeline of an instance's archive.
pub(super) struct Log {
    source: InstanceId,
    archive: Archive,
    timeline: Timeline,
    unusable: UnusableBases,
    /// See [`Rebuild::compacted_at`].
    compacted_at: Option<u64>,
}

impl Log {
    fn rebuild<'a>(
        &'a self,
        instance: &'a Instance,
        moment: &'a Moment,
        software: &'a dyn Software,
        shrink_above: u64,
    ) -> Rebuild<'a> {
        let (Self { archive, timeline, unusable, .. }, compacted_at) = (self, self.compacted_at);
        Rebuild {
            archive,
            timeline,
            instance: &instance.id,
            software,
            moment,
            history_from: None,
            shrink_above,
            unusable,
            compacted_at,
        }
    }

    fn note(&self, record: &mut record::ArchiveRecord, mismatch: &Mismatch) {
        record.note_mismatch(&self.timeline.id, mismatch.verified);
    }

    fn warn(&self, Mismatch { verified, reason }: &Mismatch) {
        let (instance, timeline, after) = (&self.source, &self.timeline.id, verified.index);
        tracing::error!(%instance, timeline, after, reason, "the archive does not reproduce the cluster's data");
    }
}
