//! Turns a moment of an archive into an ordinary snapshot, or into a restore test.

use std::path::{Path, PathBuf};

use cetcd_archive::{Archive, Timeline, VerificationResults, is_fed_by_watch, record};
use cetcd_backup::{About, Progress, SnapshotId, jobs::JobFolder};
use cetcd_cluster::KvHash;
use cetcd_core::{
    Instance, InstanceId,
    desired::instance::{Moment, Restore},
    recorded::backup::{Contents, Origin, Position, RestoreTest, Snapshot},
};
use cetcd_runtime::Software;

use super::{OUTLINE_LABEL, StoredBackups, manifest_contents, parse_object, write_error};
use crate::{
    BackupError, Cause, Rebuild, Stager, TakenSnapshot,
    rebuild::{Mismatch, PassResult, UnusableBases, read_database_blocking, refusal_error},
};

impl StoredBackups {
    /// See [`Backups::rebuild`](crate::Backups::rebuild).
    pub(super) async fn rebuild_snapshot(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        software: &dyn Software,
        stager: Option<&dyn Stager>,
    ) -> Result<(Snapshot, bool), BackupError> {
        let (source, id) = (&restore.source, parse_object(restore.object.as_deref().unwrap_or_default())?);
        let bucket = self.archive_record(source).await?.locations.into_iter().next().and_then(|place| place.bucket);
        let place = self.open_write_location(bucket.as_deref())?;
        let key = self.require_backup_key(source, &place).await?;
        let record = |about: &About, contents: Contents| {
            let mut snapshot = Snapshot {
                instance: source.clone(),
                region: about.region.clone(),
                bucket: bucket.clone(),
                location: Some(place.name.clone()),
                rebuilt: true,
                for_copy: instance.id != *source,
                ..Snapshot::new_pending(instance, restore.snapshot.clone(), Origin::Manual, moment.time, id.to_string())
            };
            snapshot.begin_attempt(moment.time);
            snapshot.succeed(contents, self.dependencies.clock.now());
            snapshot
        };
        // An attempt that was interrupted may have stored it.
        if let Ok(manifest) = place.repository.manifest(&key, source, &id).await {
            return Ok((record(&manifest.about, manifest_contents(&manifest)), false));
        }
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
        let file = folder.path().join("db");
        let progress = self.moving.begin(&restore.id);
        let log = self.open_timeline(source, &moment.timeline).await?;
        let (base, _) = self.rebuild_database(&log, instance, moment, software, &file, &progress).await?;
        let about = describe_rebuilt(base, &id, &restore.snapshot, source, &instance.account);
        let bytes = tokio::fs::metadata(&file).await.map_err(|error| write_error(&file, &error))?.len();
        let storing = async {
            self.ensure_key_in_storage(source, &key, &place).await?;
            self.remember_configured_location().await?;
            Ok::<_, BackupError>(place.repository.store_database(&key, about.clone(), &file, moment.time).await?)
        };
        let (stored, used) = Box::pin(futures::future::join(storing, stage_from_database(stager, &file))).await;
        let snapshot = match stored {
            Ok(manifest) => record(&about, manifest_contents(&manifest)),
            Err(error) => {
                let mut snapshot = Snapshot {
                    location: None,
                    ..record(&about, contents_of_unstored_database(&about, &file, bytes).await?)
                };
                tracing::warn!(instance = %instance.id, %error, "cannot keep the restored moment as a snapshot; the restore continues");
                self.request_probe();
                snapshot.fail_permanently(&error.reason, self.dependencies.clock.now());
                snapshot
            }
        };
        let has_data = snapshot.contents.as_ref().is_some_and(|contents| used == Some(contents.revision));
        if !has_data {
            let plain = self.decrypted_snapshot_path(&restore.id);
            tokio::fs::rename(&file, &plain).await.map_err(|error| write_error(&plain, &error))?;
        }
        Ok((snapshot, has_data))
    }

    /// See [`Backups::rebuilt_file`](crate::Backups::rebuilt_file).
    pub(super) async fn ensure_rebuilt_file(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        software: &dyn Software,
    ) -> Result<PathBuf, BackupError> {
        let plain = self.decrypted_snapshot_path(&restore.id);
        if !tokio::fs::try_exists(&plain).await.unwrap_or(false) {
            let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
            let (file, progress) = (folder.path().join("db"), self.moving.begin(&restore.id));
            let log = self.open_timeline(&restore.source, &moment.timeline).await?;
            self.rebuild_database(&log, instance, moment, software, &file, &progress).await?;
            tokio::fs::rename(&file, &plain).await.map_err(|error| write_error(&plain, &error))?;
        }
        Ok(plain)
    }

    /// Stores a moment of the instance's own archive as `snapshot`, unless an earlier attempt did.
    pub(super) async fn store_moment(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        moment: &Moment,
        software: &dyn Software,
    ) -> Result<TakenSnapshot, BackupError> {
        let (source, id) = (&instance.id, parse_object(&snapshot.object)?);
        let place = self.open_write_location(snapshot.bucket.as_deref())?;
        let key = self.get_or_create_backup_key(source, &place).await?;
        self.remember_configured_location().await?;
        let manifest = match place.repository.manifest(&key, source, &id).await {
            Err(cetcd_backup::Error::NoSnapshot { .. }) => {
                if snapshot.attempts > 1 {
                    place.repository.abort_uploads(source, &id).await;
                }
                let folder = JobFolder::create_for_instance(&self.restores_dir(), source)?;
                let (file, progress) = (folder.path().join("db"), self.moving.begin(&snapshot.object));
                let log = self.open_timeline(source, &moment.timeline).await?;
                let (base, _) = self.rebuild_database(&log, instance, moment, software, &file, &progress).await?;
                let about = describe_rebuilt(base, &id, &snapshot.name, source, &instance.account);
                Box::pin(place.repository.store_database(&key, about, &file, moment.time)).await?
            }
            found => {
                let manifest = found?;
                place.repository.check_readable(source, &id).await?;
                manifest
            }
        };
        Ok(TakenSnapshot {
            contents: manifest_contents(&manifest),
            location: place.name.clone(),
            earlier_start: Some(moment.time),
        })
    }

    /// Rebuilds a moment, restores it into a temporary member, and compares that member's hash with the live cluster's.
    /// Without a hash of the cluster, only the `revision` is compared.
    /// An error with [`Cause::Passing`] means that the test was inconclusive.
    pub async fn test_restore_of_moment(
        &self,
        instance: &Instance,
        moment: &Moment,
        (revision, live): (i64, Option<KvHash>),
        software: &dyn Software,
    ) -> Result<(), BackupError> {
        let inconclusive = |reason: String| BackupError { reason, cause: Cause::Passing };
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
        let file = folder.path().join("db");
        // Hashes agree only if both sides were compacted at the same revision.
        let compacted_at = live.map(|live| live.compact_revision.max(0).unsigned_abs());
        let log = OpenedTimeline { compacted_at, ..self.open_timeline(&instance.id, &moment.timeline).await? };
        let (about, rebuilt) =
            self.rebuild_database(&log, instance, moment, software, &file, &Progress::default()).await?;
        let path = file.clone();
        let (bytes, found) =
            read_database_blocking(move || Ok((path.metadata()?.len(), cetcd_etcd::database_contents(&path)?))).await?;
        let wrong_keys = format!("the rebuilt keys differ from the cluster's at revision {revision}");
        if found.revision < revision {
            return Err(self.record_mismatch(&log, rebuilt.wrong_keys_mismatch(wrong_keys)).await);
        }
        if live.is_some_and(|live| found.compact_revision != live.compact_revision.max(0)) {
            return Err(inconclusive("the cluster was compacted while it was sampled".to_owned()));
        }
        let is_other_minor = about.etcd_version.minor != rebuilt.base.manifest.about.etcd_version.minor;
        let test = RestoreTest {
            instance: instance.id.clone(),
            version: about.etcd_version,
            bytes,
            revision: live.map_or(found.revision, |live| live.revision),
            // The checksums cover later revisions too, so the served history is compared by its hash only.
            compaction_pending: true,
            buckets: cetcd_backup::Contents::from(found).buckets,
        };
        let findings = software.test_restore(&file, &test).await.map_err(|error| inconclusive(error.to_string()))?;
        match findings.failure {
            Some(reason) => Err(refusal_error(reason)),
            None if live.is_none_or(|live| findings.hash_kv == Some(live.hash)) => Ok(()),
            // etcd may have returned the hash that it cached before the compaction.
            None if live
                .is_some_and(|live| live.compact_revision == live.revision && findings.revision > live.revision) =>
            {
                Err(inconclusive("a lease expired in the temporary member before its keys were hashed".to_owned()))
            }
            None if is_other_minor && is_fed_by_watch(&moment.timeline) => Err(inconclusive(
                "the cluster's minor version of etcd is not available, and another may hash differently".to_owned(),
            )),
            None => Err(self.record_mismatch(&log, rebuilt.wrong_keys_mismatch(wrong_keys)).await),
        }
    }

    /// Checks that the log leads to the base at `index`, which was taken after a repair of members that differed.
    /// Records the bases and the part of the log that belong to a copy that the repair dropped. Returns false if the log
    /// does not reach the base yet.
    pub async fn check_base_after_repair(
        &self,
        instance: &Instance,
        timeline: &str,
        index: u64,
        software: &dyn Software,
    ) -> Result<bool, BackupError> {
        let log = self.open_timeline(&instance.id, timeline).await?;
        let Some(newest) = log.timeline.bases.iter().rfind(|base| base.index == index) else { return Ok(true) };
        if log.timeline.segments.iter().all(|segment| segment.last < index) {
            return Ok(false);
        }
        let moment = Moment { timeline: timeline.to_owned(), time: newest.time, index: newest.index, revision: None };
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
        let rebuild = log.prepare_rebuild(instance, &moment, software, u64::MAX);
        let lineage = Box::pin(rebuild.check_lineage(newest, folder.path())).await?;
        let damaged = lineage.strays.iter().map(|base| base.objects[1].name.clone()).collect();
        let findings = VerificationResults { damaged, ..VerificationResults::default() };
        for object in &findings.damaged {
            tracing::warn!(instance = %instance.id, object, "a base of the archive has data that the repair did not keep");
        }
        let change = |record: &mut record::ArchiveRecord| {
            record.record_findings(&findings);
            lineage.mismatch.iter().for_each(|mismatch| log.add_mismatch_to_record(record, mismatch));
        };
        record::update(self.dependencies.store.as_ref(), &instance.id, change).await?;
        lineage.mismatch.iter().for_each(|mismatch| log.log_mismatch(mismatch));
        Ok(true)
    }

    pub(super) async fn open_timeline(
        &self,
        source: &InstanceId,
        timeline: &str,
    ) -> Result<OpenedTimeline, BackupError> {
        let gone = || refusal_error(format!("the archive of {source} no longer has the timeline {timeline}"));
        let archive = self.archive(source).await?.ok_or_else(gone)?;
        let timeline =
            archive.catalog().await?.timelines.into_iter().find(|own| own.id == timeline).ok_or_else(gone)?;
        Ok(OpenedTimeline {
            source: source.clone(),
            archive,
            timeline,
            unusable: UnusableBases::default(),
            compacted_at: None,
        })
    }

    /// Rebuilds a moment for `instance`. Also returns the base's description, with the moment's version.
    pub(super) async fn rebuild_database<'a>(
        &self,
        log: &'a OpenedTimeline,
        instance: &'a Instance,
        moment: &'a Moment,
        software: &'a dyn Software,
        into: &Path,
        progress: &Progress,
    ) -> Result<(About, PassResult<'a>), BackupError> {
        // Defragmentations are not in the log, so the result can be larger than the live database ever was.
        let job = log.prepare_rebuild(instance, moment, software, instance.spec.quota_bytes() / 2);
        let mut verified = Box::pin(job.rebuild_and_verify(None, into, progress)).await;
        let failure = verified.as_mut().err().filter(|error| error.cause == Cause::Damaged);
        match (Box::pin(self.confirm_and_record_damage(log, &job, failure.is_some())).await, failure) {
            (Ok(true), Some(failure)) => {
                failure.reason =
                    format!("{failure}. The moments that need this part of the archive are no longer offered");
            }
            (Ok(_), _) => {}
            (Err(error), _) => tracing::warn!(instance = %log.source, %error, "cannot record the archive's damage"),
        }
        let rebuilt = match verified? {
            Ok(rebuilt) => rebuilt,
            Err(mismatch) => return Err(self.record_mismatch(log, mismatch).await),
        };
        let about = &rebuilt.base.manifest.about;
        let etcd_version = if is_fed_by_watch(&moment.timeline) {
            software.version_to_read(&about.etcd_version)
        } else {
            log.timeline.version_at(moment.index).unwrap_or(&about.etcd_version).clone()
        };
        Ok((About { etcd_version, ..about.clone() }, rebuilt))
    }

    /// Reads the objects that `job` found damaged again. If the damage is confirmed, records it, so that the moments
    /// that need those objects are no longer offered. Returns whether it was confirmed.
    async fn confirm_and_record_damage(
        &self,
        log: &OpenedTimeline,
        job: &Rebuild<'_>,
        with_log: bool,
    ) -> Result<bool, BackupError> {
        let findings = job.confirm_damage(with_log).await?;
        if findings.damaged.is_empty() && findings.forks.is_empty() {
            return Ok(false);
        }
        let (store, id) = (self.dependencies.store.as_ref(), &log.source);
        let noted = record::update(store, id, |record| record.record_findings(&findings)).await?;
        // The status of a failed restore must not wait for the next listing.
        let archive =
            log.archive.clone().with_damaged_objects(noted.damaged.clone()).with_span_breaks(noted.breaks.clone());
        let (catalog, now) = (archive.catalog().await?, self.dependencies.clock.now());
        let change = |record: &mut record::ArchiveRecord| {
            if record.current == noted.current && record.scan == noted.scan {
                record.record_listing(&catalog, noted.shipped.stored, now);
                record.record_sizes(&catalog, &noted.shipped);
            }
        };
        record::update(store, id, change).await?;
        Ok(true)
    }

    /// Records a mismatch, so that the later moments are no longer offered and a new base is taken. Returns the error
    /// to report.
    async fn record_mismatch(&self, log: &OpenedTimeline, mismatch: Mismatch) -> BackupError {
        log.log_mismatch(&mismatch);
        match record::update(self.dependencies.store.as_ref(), &log.source, |record| {
            log.add_mismatch_to_record(record, &mismatch);
        })
        .await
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
    about.labels.retain(|label, _| label == OUTLINE_LABEL || label == About::BRANCH_LABEL);
    about.labels.insert(About::REBUILT_LABEL.to_owned(), String::new());
    about
}

/// Reads the contents of a rebuilt database that could not be stored. The file is first truncated to `bytes`, because
/// the upload may have appended a hash.
async fn contents_of_unstored_database(about: &About, database: &Path, bytes: u64) -> Result<Contents, BackupError> {
    let path = database.to_owned();
    let found = read_database_blocking(move || {
        std::fs::File::options().write(true).open(&path)?.set_len(bytes)?;
        cetcd_etcd::database_contents(&path)
    });
    let cetcd_backup::Contents { revision, keys, sha256, .. } = found.await?.into();
    let position = about.branch().map(|branch| Position { branch, index: 0 });
    let (version, cluster_id) = (about.etcd_version.clone(), about.cluster_id);
    Ok(Contents { position, version, cluster_id, revision, keys, bytes, stored_bytes: 0, sha256 })
}

/// Has `stager` build the members' data from the database. Returns the database's revision if that succeeded. The
/// restore tool accepts the database with or without the hash that the concurrent upload appends.
async fn stage_from_database(stager: Option<&dyn Stager>, database: &Path) -> Option<i64> {
    let (stager, link, path) = (stager?, database.with_file_name("link"), database.to_owned());
    tokio::fs::hard_link(database, &link).await.ok()?;
    let (bytes, revision) =
        read_database_blocking(move || Ok((path.metadata()?.len(), cetcd_etcd::replay::revision(&path)?)))
            .await
            .ok()?;
    stager.stage(link, bytes, revision).await.then_some(revision)
}

/// A timeline of an instance's archive.
pub(super) struct OpenedTimeline {
    source: InstanceId,
    archive: Archive,
    timeline: Timeline,
    unusable: UnusableBases,
    /// See [`Rebuild::compacted_at`].
    compacted_at: Option<u64>,
}

impl OpenedTimeline {
    fn prepare_rebuild<'a>(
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

    fn add_mismatch_to_record(&self, record: &mut record::ArchiveRecord, mismatch: &Mismatch) {
        record.record_mismatch(&self.timeline.id, mismatch.verified);
    }

    fn log_mismatch(&self, Mismatch { verified, reason }: &Mismatch) {
        let (instance, timeline, after) = (&self.source, &self.timeline.id, verified.index);
        tracing::error!(%instance, timeline, after, reason, "the archive does not reproduce the cluster's data");
    }
}
