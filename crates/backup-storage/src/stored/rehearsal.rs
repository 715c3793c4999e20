//! Finds and tests an instance's newest data as if its host were lost. The store must be a scratch copy, because its records
//! are changed.

mod plain;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use cetcd_archive::{Catalog, Unreadable, record};
use cetcd_backup::{Progress, jobs::JobFolder};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId, Status,
    desired::{external::reader_version, instance::Moment, policy::Policy},
    recorded::backup::{Origin, RestoreFindings, RestoreTest, Snapshot, buckets_in_use, timeline::ArchiveSummary},
};
use cetcd_rules::backups::restorable::{self, Cluster, Restorable, RestorePoint, Sources, State};
use cetcd_runtime::Software;
use cetcd_store::{Txn, ownership, records};
use jiff::Timestamp;

use super::{RecoveredFrom, StoredBackups, object_id, remove_file, write_error};
use crate::{
    BackupError, Backups,
    rebuild::{read_database_blocking, refusal_error},
};

/// etcd preallocates two WAL files.
const WAL_BYTES: u64 = 128_000_000;
/// The disk space that one stored byte of the log needs. Entries are stored compressed, and are then downloaded,
/// written to a WAL and applied.
const LOG_EXPANSION_FACTOR: u64 = 8;

/// An instance's backups in one location.
#[derive(Debug, Default)]
pub struct BackupExamination {
    /// The data that a recovery would choose.
    pub newest: Option<RestorePoint>,
    /// The reasons why the backups are not complete.
    pub shortfalls: Vec<String>,
    /// Other findings.
    pub notes: Vec<String>,
    /// An estimate of the disk space that the test needs.
    pub needed_bytes: u64,
    snapshots: Vec<Snapshot>,
    policies: Vec<Policy>,
}

/// The data that a temporary member served.
#[derive(Debug, Clone, Copy)]
pub struct RehearsalResult {
    /// Its revision.
    pub revision: i64,
    /// The number of its keys.
    pub keys: u64,
}

impl StoredBackups {
    /// Makes the store forget the credentials of all other locations, so that only `backup.url` is read.
    pub async fn restrict_to_backup_url(&self) -> Result<(), BackupError> {
        self.mark_store_recovered(RecoveredFrom { is_storage: true, ..RecoveredFrom::default() }).await?;
        self.dependencies.store.txn(Txn::new().delete(records::BACKUP_LOCATIONS_KEY).delete(ownership::KEY)).await?;
        self.refresh_rights().await
    }

    /// Compares the storage with the records, and chooses the newest data. Call
    /// [`restrict_to_backup_url`](Self::restrict_to_backup_url) first.
    pub async fn examine_backups(
        &self,
        instance: &Instance,
        status: &Status,
    ) -> Result<BackupExamination, BackupError> {
        let mut found = BackupExamination::default();
        self.examine_snapshots(instance, &mut found).await?;
        let (archive, catalog) = self.examine_archive(&instance.id, &mut found).await?;
        let mut ancestry = cetcd_store::ancestry::get(self.dependencies.store.as_ref(), &instance.id).await?;
        for bucket in found.snapshots.iter().map(|snapshot| snapshot.bucket.as_deref()).collect::<BTreeSet<_>>() {
            match self.read_ancestry(&instance.id, bucket).await {
                Ok(stored) => ancestry.merge(&stored),
                Err(error) => {
                    found.shortfalls.push(format!("Cannot read {}: {error}.", self.write_location_name(bucket)?));
                }
            }
        }
        let mut cluster = Cluster::from_records(Some(instance), status).with_ancestry(ancestry);
        cluster.state = State::Lost;
        let snapshots: Vec<&Snapshot> = found.snapshots.iter().collect();
        let restorable = Restorable::from_sources(&Sources {
            snapshots: &snapshots,
            unlisted: &[],
            archive: &archive,
            cluster: &cluster,
        });
        for omission in &restorable.omissions {
            let text = omission.text().en;
            // Writes after the last backup are expected while a cluster serves.
            let is_expected = matches!(omission.cause, restorable::OmissionCause::LaterWrites(_));
            if is_expected { found.notes.push(text) } else { found.shortfalls.insert(0, text) }
        }
        found.needed_bytes = restorable.newest.as_ref().map_or(0, |choice| found.estimate_disk_space(choice, &catalog));
        Ok(BackupExamination { newest: restorable.newest, ..found })
    }

    async fn examine_snapshots(&self, instance: &Instance, found: &mut BackupExamination) -> Result<(), BackupError> {
        let (store, id) = (self.dependencies.store.as_ref(), &instance.id);
        let recorded: Vec<Snapshot> = records::snapshots(store, id).await?.into_iter().map(|one| one.value).collect();
        let policies: Vec<_> = records::policies(store, id).await?.into_iter().map(|one| one.value).collect();
        let mut buckets = buckets_in_use(instance, &policies);
        buckets.extend(recorded.iter().map(|snapshot| snapshot.bucket.clone()));
        found.policies = policies;
        let mut listed = BTreeMap::new();
        for bucket in &buckets {
            match self.list_snapshots(id, bucket.as_deref()).await {
                Ok(stored) => listed.extend(stored.into_iter().map(|snapshot| (snapshot.object.clone(), snapshot))),
                Err(error) => {
                    found
                        .shortfalls
                        .push(format!("Cannot list {}: {error}.", self.write_location_name(bucket.as_deref())?));
                }
            }
        }
        let (mut absent, mut elsewhere, mut expiring) = (Vec::new(), 0, BTreeSet::new());
        for mut snapshot in recorded.into_iter().filter(|one| one.is_stored() || one.deleting) {
            let stored = listed.remove(&snapshot.object);
            if snapshot.deleting {
                continue;
            }
            let (here, was_missing) = (self.write_location_name(snapshot.bucket.as_deref())?, snapshot.is_missing());
            let is_elsewhere = snapshot.location.take().is_some_and(|location| location != here);
            if let Some(stored) = stored {
                (snapshot.location, snapshot.trouble) = (stored.location, stored.trouble);
            } else {
                let missing = cetcd_core::recorded::backup::Finding::Unusable(
                    cetcd_core::recorded::backup::TroubleKind::Missing,
                    here,
                );
                snapshot.record_check(missing, self.dependencies.clock.now());
            }
            // Retention may have removed one snapshot of each policy since the store was copied.
            let is_expiring = matches!(snapshot.origin, Origin::Policy { .. });
            match () {
                () if !snapshot.is_missing() || was_missing => {}
                () if is_elsewhere => elsewhere += 1,
                () if is_expiring && expiring.insert(snapshot.policy().map(str::to_owned)) => {}
                () => absent.push(snapshot.name.clone()),
            }
            found.snapshots.push(snapshot);
        }
        found.snapshots.extend(listed.into_values());
        found.shortfalls.extend(absent.first().map(|name| {
            format!(
                "Recorded snapshots are missing or incomplete: {}, such as {name}. Finish copying the storage.",
                absent.len()
            )
        }));
        found.notes.extend((elsewhere > 0).then(|| {
            format!(
                "Snapshots in earlier locations: {elsewhere}. To include them, run `cetcd snapshot move` on the server."
            )
        }));
        Ok(())
    }

    async fn examine_archive(
        &self,
        id: &InstanceId,
        found: &mut BackupExamination,
    ) -> Result<(ArchiveSummary, Catalog), BackupError> {
        let mut archive = self.archive_record(id).await?;
        let here = self.write_location_name(archive.locations.first().and_then(|place| place.bucket.as_deref()))?;
        let is_split = archive.locations.iter().any(|place| place.name != here);
        let confine = |archive: &mut record::ArchiveRecord| {
            // These objects may have been restored since, or be readable in this copy of the storage.
            archive.unreadable = Unreadable::default();
            archive.locations.truncate(1);
            archive.locations.iter_mut().for_each(|place| place.name.clone_from(&here));
        };
        record::update(self.dependencies.store.as_ref(), id, confine).await?;
        let Some(opened) = self.archive(id).await? else { return Ok(Default::default()) };
        let (catalog, known_gaps) = (opened.catalog().await?, archive.gaps());
        // This listing has only one location, so it does not show whether the others were claimed.
        let handovers = archive.handovers.clone();
        archive.record_listing(&catalog, archive.shipped.stored, self.dependencies.clock.now());
        archive.handovers = handovers;
        let summary = ArchiveSummary { is_uploading: false, ..archive.summary() };
        let mut new_gaps = summary.gaps.iter().filter(|gap| {
            let is_known =
                known_gaps.iter().any(|known| known.timeline == gap.timeline && known.contains(gap.from.index));
            // An archiver uploads the end of its last timeline to the new location.
            let has_base = catalog.timeline(&gap.timeline).is_some_and(|timeline| !timeline.bases.is_empty());
            let is_here = has_base || archive.current.as_ref().is_some_and(|current| current.timeline == gap.timeline);
            !is_known && (!is_split || is_here)
        });
        if let Some(gap) = new_gaps.next() {
            let unreadable = opened.find_unreadable().await?;
            let advice = if unreadable.is_empty() {
                "Finish copying the storage".to_owned()
            } else {
                format!("Some are unreadable: {}", unreadable.error)
            };
            found.shortfalls.push(format!(
                "Timeline {} of the archive lacks objects after revision {}. {advice}.",
                gap.timeline, gap.from.revision
            ));
        }
        found.notes.extend(is_split.then(|| {
            "Part of the archive is in an earlier location. To include it, run `cetcd snapshot move` on the server."
                .to_owned()
        }));
        Ok((summary, catalog))
    }

    /// Restores the newest data into a temporary member, and compares what that member serves.
    ///
    /// Also writes the data to `copy`, as a plain etcd snapshot. That file stays if the test cannot run, for example
    /// without an etcd binary, and is removed if the test finds a fault.
    pub async fn rehearse(
        &self,
        instance: &Instance,
        examined: &BackupExamination,
        software: &dyn Software,
        installed: &[EtcdVersion],
        copy: Option<&Path>,
    ) -> Result<RehearsalResult, BackupError> {
        let choice = examined.newest.as_ref().ok_or_else(|| refusal_error("it has no usable backup".to_owned()))?;
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
        let file = folder.path().join("db");
        let test = match (choice.moment(), examined.chosen_snapshot(choice)) {
            (Some(moment), _) => self.rebuild_for_test(instance, &moment, software, &file).await?,
            (None, Some(snapshot)) => self.download_for_test(snapshot, installed, &file).await?,
            (None, None) => return Err(refusal_error("the chosen snapshot has no record".to_owned())),
        };
        if let Some(copy) = copy {
            let saved = plain::save(file.clone(), copy.to_owned(), choice.moment().is_some()).await;
            saved.map_err(|error| write_error(copy, &error))?;
        }

        let tested = software.test_restore(&file, &test).await;
        folder.remove().await;
        let RestoreFindings { failure, live_keys, .. } = tested.map_err(|error| refusal_error(error.to_string()))?;
        if let Some(copy) = copy.filter(|_| failure.is_some()) {
            remove_file(copy).await?;
        }
        failure.map_or(Ok(RehearsalResult { revision: test.revision, keys: live_keys }), |reason| {
            Err(refusal_error(reason))
        })
    }

    async fn download_for_test(
        &self,
        snapshot: &Snapshot,
        installed: &[EtcdVersion],
        file: &Path,
    ) -> Result<RestoreTest, BackupError> {
        let (place, instance) = (self.open_snapshot_location(snapshot).await?, snapshot.instance.clone());
        let (key, id) = (self.require_backup_key(&instance, &place).await?, object_id(snapshot)?);
        let manifest = place.repository.download(&key, &instance, &id, file, &Progress::default()).await?;
        let written_by = &manifest.about.etcd_version;
        let version = reader_version(written_by, installed).unwrap_or(written_by).clone();
        let cetcd_backup::Contents { bytes, revision, compaction_pending, buckets, .. } = manifest.contents;
        Ok(RestoreTest { instance, version, bytes, revision, compaction_pending, buckets })
    }

    async fn rebuild_for_test(
        &self,
        instance: &Instance,
        moment: &Moment,
        software: &dyn Software,
        file: &Path,
    ) -> Result<RestoreTest, BackupError> {
        let log = self.open_timeline(&instance.id, &moment.timeline).await?;
        let (about, _) = self.rebuild_database(&log, instance, moment, software, file, &Progress::default()).await?;
        let path = file.to_owned();
        let (bytes, found) =
            read_database_blocking(move || Ok((path.metadata()?.len(), cetcd_etcd::database_contents(&path)?))).await?;
        let cetcd_backup::Contents { revision, compaction_pending, buckets, .. } = found.into();
        let (instance, version) = (instance.id.clone(), about.etcd_version);
        Ok(RestoreTest { instance, version, bytes, revision, compaction_pending, buckets })
    }
}

impl BackupExamination {
    /// The policy with the shortest interval, if it should have stored a newer backup by `now`.
    pub fn overdue_policy(&self, now: Timestamp) -> Option<&Policy> {
        let policy = self.policies.iter().min_by_key(|policy| policy.interval())?;
        // The newest data of an idle cluster can be older than its newest snapshot.
        let taken = self.snapshots.iter().filter(|snapshot| snapshot.is_good()).map(Snapshot::taken_at);
        let newest = taken.filter(|time| *time <= now).chain(self.newest.as_ref().map(RestorePoint::time)).max()?;

        (now.duration_since(newest).as_secs() >= policy.max_backup_age()).then_some(policy)
    }

    fn chosen_snapshot(&self, choice: &RestorePoint) -> Option<&Snapshot> {
        let RestorePoint::Snapshot { name, time, .. } = choice else { return None };
        self.snapshots.iter().find(|snapshot| snapshot.name == *name && snapshot.taken_at() == *time)
    }

    /// Estimates the disk space for testing `choice`. The plain database and a member's copy of it exist at the same
    /// time.
    fn estimate_disk_space(&self, choice: &RestorePoint, catalog: &Catalog) -> u64 {
        let of_archive = |moment: Moment| {
            let timeline = catalog.timeline(&moment.timeline)?;
            let base = timeline.base_for(moment.index)?;
            let log: u64 = timeline.segments.iter().filter(|one| one.last > base.index).map(|one| one.bytes).sum();
            Some(2 * base.manifest.contents.bytes + LOG_EXPANSION_FACTOR * log)
        };
        let of_snapshot = self.chosen_snapshot(choice).and_then(|snapshot| snapshot.contents.as_ref());
        WAL_BYTES + choice.moment().and_then(of_archive).or(of_snapshot.map(|contents| 2 * contents.bytes)).unwrap_or(0)
    }
}
