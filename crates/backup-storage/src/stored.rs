//! Implements backup storage on top of [`cetcd_backup`]. Each instance's backups have their own encryption key.

mod ancestry;
mod archive;
mod archive_move;
mod claim;
mod clones;
mod import;
mod inheritance;
mod keys;
mod local;
mod moment;
mod places;
mod rehearsal;
mod rotation;
mod salvage;
mod search;
mod space;
mod trial;
mod unreadable;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64},
    },
};

use async_trait::async_trait;
use cetcd_backup::{
    About, Location, Manifest, ObjectStore, Progress, SnapshotId, jobs,
    store::{CredentialSource, UploadOptions},
};
use cetcd_cluster::ClusterReader;
use cetcd_core::{
    Clock, Entropy, Instance, InstanceId,
    desired::instance::{Moment, Restore},
    recorded::{
        backup::{
            Contents, Finding, Origin, Position, RestoreTestReport, Snapshot, SnapshotState, is_bucket_name, location,
        },
        lineage::ancestry::Ancestry,
    },
};
use cetcd_recovery::Tenure;
use cetcd_rules::backups::space::Folder;
use cetcd_runtime::Software;
use cetcd_store::{Store, ownership::Rights, seal::Sealer};
use jiff::{SignedDuration, Timestamp};

pub use self::{
    archive_move::{ArchiveSources, MovedArchive},
    import::StoredUpload,
    inheritance::RecoveredFrom,
    rehearsal::{BackupExamination, RehearsalResult},
    search::SnapshotMoveOutcome,
};
use self::{
    places::{KnownLocation, OpenedLocation},
    search::{SnapshotSearch, with_storage_timeout},
};
use super::{BackupError, Backups, Cause, Source, Stager, TakenSnapshot, moving::ActiveTransfers, pace};

/// Leftovers of attempts are removed after this long. No attempt takes that long between its data and its manifest.
const MIN_ORPHAN_AGE: SignedDuration = SignedDuration::from_hours(1);

/// Data without a manifest is removed only when it is seen again after this long: the manifest may still be on its way
/// from another bucket.
const ORPHAN_CONFIRMATION_DELAY: SignedDuration = SignedDuration::from_hours(23);

/// The label of a manifest that says why the snapshot was taken.
const ORIGIN_LABEL: &str = "origin";

/// The label of a manifest that has the name and settings of the instance.
pub(super) const OUTLINE_LABEL: &str = "outline";

/// The label of a manifest that identifies the history of a hosted cluster.
const FINGERPRINT_LABEL: &str = "fingerprint";

/// Wraps each storage that is opened, so that a superseded service cannot change it.
pub type Fence = Box<dyn Fn(Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> + Send + Sync>;

/// The dependencies and settings of [`StoredBackups`].
pub struct StorageDependencies {
    /// The store that has the encryption keys.
    pub store: Arc<dyn Store>,
    /// Seals those keys.
    pub sealer: Sealer,
    /// Streams snapshots from members.
    pub reader: Arc<dyn ClusterReader>,
    /// The folder for decrypted snapshots during restores and tests. It is on the disk of the members' data.
    pub work_dir: PathBuf,
    /// The service's data directory, as an absolute path. Backups are in it until `backup.url` is set.
    pub data_dir: PathBuf,
    /// The location for backups that name no bucket.
    pub location: Location,
    /// The credentials for that location. Without any, S3 uses those of the environment.
    pub credentials: CredentialSource,
    /// The credentials that archivers in pods get, if the owner has supplied any.
    pub pod_credentials: Option<CredentialSource>,
    /// How to upload to that location.
    pub uploads: UploadOptions,
    /// Guards every write and deletion.
    pub fence: Fence,
    /// Decides which locations may be changed.
    pub tenure: Arc<Tenure>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Generates keys, so it must be cryptographically secure.
    pub entropy: Arc<dyn Entropy>,
}

/// Backups in object storage.
pub struct StoredBackups {
    dependencies: StorageDependencies,
    /// The locations that were opened.
    opened: Mutex<Vec<(KnownLocation, OpenedLocation)>>,
    /// The rights under which they were opened.
    rights: Mutex<Rights>,
    /// The manifests that archives have read, and the limits on their requests.
    archives: Arc<cetcd_archive::SharedArchiveState>,
    /// The running transfers.
    moving: ActiveTransfers,
    /// When each orphan was first seen, by location and instance.
    orphans: Mutex<BTreeMap<(String, InstanceId), BTreeMap<SnapshotId, Timestamp>>>,
    /// Names this process's probe object.
    probe_token: String,
    /// Whether a request to the configured storage failed since the last probe.
    is_suspect: AtomicBool,
    /// The space that a restore of the largest instance needs, as the probe last found it.
    largest_restore: AtomicU64,
    /// Whether any instance has an archive, as the probe last found it.
    has_archive: AtomicBool,
}

impl From<cetcd_backup::Error> for BackupError {
    fn from(error: cetcd_backup::Error) -> Self {
        let cause = match error {
            cetcd_backup::Error::Damaged { .. } => Cause::Damaged,
            cetcd_backup::Error::NoSnapshot { .. } | cetcd_backup::Error::NoData { .. } => Cause::Missing,
            cetcd_backup::Error::Refused { .. }
            | cetcd_backup::Error::Cold { .. }
            | cetcd_backup::Error::Fenced(_)
            | cetcd_backup::Error::Url { .. }
            | cetcd_backup::Error::Credentials { .. }
            | cetcd_backup::Error::Newer { .. } => Cause::Denied,
            _ => Cause::Passing,
        };
        Self { reason: error.to_string(), cause }
    }
}

impl From<cetcd_store::Error> for BackupError {
    fn from(error: cetcd_store::Error) -> Self {
        Self { reason: error.to_string(), cause: Cause::Passing }
    }
}

impl StoredBackups {
    /// Backups at `dependencies.location`. Reads from the store which locations they may change.
    pub async fn load(dependencies: StorageDependencies) -> Result<Self, BackupError> {
        let backups = Self {
            probe_token: dependencies.entropy.lowercase_alphanumeric(12),
            dependencies,
            opened: Mutex::default(),
            archives: Arc::default(),
            moving: ActiveTransfers::default(),
            orphans: Mutex::default(),
            rights: Mutex::default(),
            is_suspect: AtomicBool::default(),
            largest_restore: AtomicU64::default(),
            has_archive: AtomicBool::default(),
        };
        backups.refresh_rights().await?;
        Ok(backups)
    }

    /// Returns the progress of a transfer. `what` is the object of a snapshot being taken, or the ID of a restore.
    pub fn transfer_progress(&self, what: &str) -> Option<Progress> {
        self.moving.progress(what)
    }

    /// Removes the files that the restores and restore tests of a crashed control plane left in the working folder.
    ///
    /// This blocks. Call it before the first restore, and only from the one process that uses the folder.
    #[expect(clippy::disallowed_methods, reason = "the folder is this one's own; nothing of a member is in it")]
    pub fn clear_work_dir(&self) -> std::io::Result<()> {
        match std::fs::remove_dir_all(self.restores_dir()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Writes the decrypted snapshot, which `etcdutl` accepts, to `into`. The file appears only once it is verified.
    pub async fn download(&self, snapshot: &Snapshot, into: &Path, progress: &Progress) -> Result<(), BackupError> {
        let place = self.open_snapshot_location(snapshot).await?;
        let key = self.require_backup_key(&snapshot.instance, &place).await?;
        let id = object_id(snapshot)?;
        place.repository.download(&key, &snapshot.instance, &id, into, progress).await?;
        Ok(())
    }

    /// Returns the plain snapshot as a file without a name. Fails first if the disk has no room for it.
    pub async fn open_decrypted_snapshot(
        &self,
        snapshot: &Snapshot,
        progress: &Progress,
    ) -> Result<std::fs::File, BackupError> {
        let place = self.open_snapshot_location(snapshot).await?;
        let key = self.require_backup_key(&snapshot.instance, &place).await?;
        let (dir, bytes) = (self.restores_dir(), snapshot.contents.as_ref().map_or(0, |contents| contents.bytes));
        make_private_dir(&dir).await?;
        cetcd_backup::restore::require_free_space(&dir, bytes)
            .map_err(|error| BackupError { reason: error.to_string(), cause: Cause::Refused })?;
        Ok(place
            .repository
            .extract_to_anonymous_file(&key, &snapshot.instance, &object_id(snapshot)?, &dir, progress)
            .await?)
    }

    /// Reads the snapshot whole and checks every bit.
    pub async fn verify(&self, snapshot: &Snapshot, progress: &Progress) -> Result<(), BackupError> {
        let place = self.open_snapshot_location(snapshot).await?;
        let key = self.require_backup_key(&snapshot.instance, &place).await?;
        place.repository.verify(&key, &snapshot.instance, &object_id(snapshot)?, progress).await?;
        Ok(())
    }

    fn restores_dir(&self) -> PathBuf {
        self.dependencies.work_dir.join("restores")
    }

    /// The path of a restore's decrypted snapshot. The file appears only once it is complete.
    fn decrypted_snapshot_path(&self, restore: &str) -> PathBuf {
        self.restores_dir().join(format!("{restore}.db"))
    }

    /// The instance's snapshots that have a manifest in `place`, as records.
    async fn list_snapshots_in(
        &self,
        place: &OpenedLocation,
        instance: &InstanceId,
        bucket: Option<&str>,
    ) -> Result<Vec<Snapshot>, BackupError> {
        let Some(key) = with_storage_timeout(self.find_backup_key(instance, place)).await? else {
            return Ok(Vec::new());
        };
        if !with_storage_timeout(place.repository.inventory(instance)).await?.has_snapshots() {
            return Ok(Vec::new());
        }
        let mut listing = place.repository.list(&key, instance).await?;
        let unreadable = self.account_for_unreadable(place, instance, &mut listing).await?;
        // The inventory is listed after the manifests, so that it includes the data of a snapshot that was finished
        // meanwhile.
        let inventory = with_storage_timeout(place.repository.inventory(instance)).await?;
        for (id, error) in &listing.unusable {
            tracing::error!(%instance, snapshot = %id, %error, "a stored snapshot cannot be used");
        }
        let record = |stored: cetcd_backup::StoredSnapshot| {
            let about = &stored.manifest.about;
            let origin = about.labels.get(ORIGIN_LABEL).and_then(|text| serde_json::from_str(text).ok());
            let mut snapshot = Snapshot {
                name: about.name.clone(),
                instance: about.instance.clone(),
                account: about.account.clone(),
                region: about.region.clone(),
                outline: about.labels.get(OUTLINE_LABEL).and_then(|text| serde_json::from_str(text).ok()),
                origin: origin.unwrap_or(Origin::Manual),
                state: SnapshotState::Done,
                requested_at: stored.manifest.started_at,
                started_at: Some(stored.manifest.started_at),
                ended_at: Some(stored.manifest.finished_at),
                attempts: 1,
                message: String::new(),
                task: None,
                user: None,
                bucket: bucket.map(str::to_owned),
                object: about.id.to_string(),
                contents: Some(manifest_contents(&stored.manifest)),
                restore_test: stored.restore_test.as_ref().map(to_restore_test_report),
                test_wanted: false,
                test_requested: false,
                retested_failure: None,
                read_back: None,
                refusal: None,
                shared_with: BTreeSet::new(),
                shared_by: BTreeMap::new(),
                deleting: false,
                held_for: BTreeMap::new(),
                raised_to: 0,
                final_for: None,
                restore_abandoned: false,
                expires_at: None,
                running_expiry: None,
                for_copy: false,
                rebuilt: about.labels.contains_key(About::REBUILT_LABEL),
                adopted: false,
                moment: None,
                fingerprint: about.labels.get(FINGERPRINT_LABEL).and_then(|text| serde_json::from_str(text).ok()),
                live_keys: None,
                precedes_key_drop: false,
                location: None,
                trouble: None,
                test_error: String::new(),
                record_only: false,
            };
            let sightings =
                [(place.name.clone(), inventory.snapshot_presence(&about.id, stored.manifest.stored_bytes))];
            snapshot.record_check(
                location::locate_snapshot(&snapshot, &place.name, &sightings),
                self.dependencies.clock.now(),
            );
            snapshot
        };
        Ok(listing.snapshots.into_iter().map(record).chain(unreadable).collect())
    }

    /// Stores a snapshot in `place`, unless an earlier attempt did.
    async fn store_snapshot_in(
        &self,
        place: &OpenedLocation,
        snapshot: &Snapshot,
        from: &Source,
    ) -> Result<TakenSnapshot, BackupError> {
        let (id, object) = (&snapshot.instance, object_id(snapshot)?);
        let key = self.get_or_create_backup_key(id, place).await?;
        self.remember_configured_location().await?;
        match place.repository.manifest(&key, id, &object).await {
            // An earlier attempt stored it, but its result was not recorded.
            Ok(manifest) => {
                place.repository.check_readable(id, &object).await?;
                let earlier_start = Some(manifest.started_at);
                return Ok(TakenSnapshot {
                    contents: manifest_contents(&manifest),
                    location: place.name.clone(),
                    earlier_start,
                });
            }
            Err(cetcd_backup::Error::NoSnapshot { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if snapshot.attempts > 1 {
            place.repository.abort_uploads(id, &object).await;
        }
        let origin = serde_json::to_string(&snapshot.origin).unwrap_or_default();
        let outline = serde_json::to_string(&from.outline).unwrap_or_default();
        let mut labels = BTreeMap::from([(ORIGIN_LABEL.to_owned(), origin), (OUTLINE_LABEL.to_owned(), outline)]);
        let fingerprint = snapshot.fingerprint.as_ref().and_then(|own| serde_json::to_string(&own.without_keys()).ok());
        labels.extend(fingerprint.map(|text| (FINGERPRINT_LABEL.to_owned(), text)));
        let about = About {
            id: object,
            name: snapshot.name.clone(),
            instance: id.clone(),
            account: snapshot.account.clone(),
            region: snapshot.region.clone(),
            cluster_id: from.cluster_id,
            etcd_version: from.version.clone(),
            labels,
        }
        .with_branch(from.branch.as_ref());
        let progress = self.moving.begin(&snapshot.object);
        progress.set_total(from.database_bytes);
        let (reader, origin) = (self.dependencies.reader.as_ref(), &snapshot.origin);
        let held_back = pace::initial(origin);
        let stream = reader
            .snapshot(&from.target, from.login.as_ref())
            .await
            .map_err(from_etcd_error)?
            .with_rate_limit(held_back.clone());
        let manifest = tokio::select! {
            created = place.repository.create(&key, about, stream, &progress) => created?,
            never = pace::adjust_to_client_writes(reader, &from.target, origin, &held_back) => match never {},
        };
        Ok(TakenSnapshot { contents: manifest_contents(&manifest), location: place.name.clone(), earlier_start: None })
    }
}

fn object_id(snapshot: &Snapshot) -> Result<SnapshotId, BackupError> {
    parse_object(&snapshot.object)
}

fn parse_object(name: &str) -> Result<SnapshotId, BackupError> {
    let bad = || BackupError { reason: format!("{name:?} is not a valid object name"), cause: Cause::Damaged };
    SnapshotId::parse(name).ok_or_else(bad)
}

fn manifest_contents(manifest: &Manifest) -> Contents {
    let index =
        if manifest.about.labels.contains_key(About::REBUILT_LABEL) { 0 } else { manifest.contents.consistent_index };
    Contents {
        position: manifest.about.branch().map(|branch| Position { branch, index }),
        version: manifest.about.etcd_version.clone(),
        cluster_id: manifest.about.cluster_id,
        revision: manifest.contents.revision,
        keys: manifest.contents.keys,
        bytes: manifest.contents.bytes,
        stored_bytes: manifest.stored_bytes,
        sha256: manifest.contents.sha256.clone(),
    }
}

#[async_trait]
impl Backups for StoredBackups {
    fn is_possible_clone(&self) -> bool {
        self.tenure().is_possible_clone()
    }

    async fn take_snapshot(&self, snapshot: &Snapshot, from: &Source) -> Result<TakenSnapshot, BackupError> {
        let place = self.open_write_location(snapshot.bucket.as_deref())?;
        self.store_snapshot_in(&place, snapshot, from).await.inspect_err(|_| self.request_probe())
    }

    async fn list_snapshots(&self, instance: &InstanceId, bucket: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        // Earlier cetcd releases accepted invalid bucket names, but could store nothing under them.
        if bucket.is_some_and(|name| !is_bucket_name(name)) {
            return Ok(Vec::new());
        }
        let mut own = self.list_snapshots_in(&self.open_write_location(bucket)?, instance, bucket).await?;
        if let Some(place) = self.inherited_place(bucket)? {
            // The other service's snapshots count only until this one has some of a later branch.
            let newest = own.iter().filter_map(Snapshot::branch).map(|branch| branch.number).max();
            let counts = |other: &Snapshot| other.branch().map(|branch| branch.number) >= newest;
            match self.list_snapshots_in(&place, instance, bucket).await {
                Ok(others) => own.extend(others.into_iter().filter(counts)),
                Err(error) if own.is_empty() => return Err(error),
                Err(error) => {
                    tracing::warn!(%instance, location = place.name, %error, "cannot list a read-only location");
                }
            }
        }
        Ok(own)
    }

    async fn sync_ancestry(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
        known: &mut Ancestry,
    ) -> Result<(), BackupError> {
        self.merge_ancestry(instance, bucket, known).await
    }

    async fn folder_space(&self, bucket: Option<&str>) -> Option<Folder> {
        self.measure_folder(bucket).await
    }

    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<Finding>, BackupError> {
        Ok(SnapshotSearch::begin(self).await?.check_all(snapshots).await)
    }

    async fn read_back(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        let Err(failure) = self.verify(snapshot, &Progress::default()).await else { return Ok(()) };
        let (instance, name) = (&snapshot.instance, &snapshot.name);
        tracing::warn!(%instance, snapshot = name, error = %failure, "cannot verify a snapshot in storage");
        if let Err(error) = self.record_failed_read(snapshot, &failure).await {
            tracing::warn!(%instance, snapshot = name, %error, "cannot record the failed verification");
        }
        Err(failure)
    }

    async fn remove(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        self.remove_everywhere(snapshot).await
    }

    async fn remove_orphans(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
        recorded: &BTreeSet<String>,
    ) -> Result<(), BackupError> {
        if bucket.is_some_and(|name| !is_bucket_name(name)) {
            return Ok(());
        }
        let (place, now) = (self.open_write_location(bucket)?, self.dependencies.clock.now());
        let key = (place.name.clone(), instance.clone());
        let earlier = self.orphans.lock().unwrap_or_else(PoisonError::into_inner).remove(&key).unwrap_or_default();
        let mut waiting = BTreeMap::new();
        let may_go = |id: &SnapshotId| {
            if recorded.contains(id.as_str()) {
                return false;
            }
            let since = earlier.get(id).copied().unwrap_or(now);
            waiting.insert(id.clone(), since);
            now.duration_since(since) >= ORPHAN_CONFIRMATION_DELAY
        };
        let before = now.saturating_sub(MIN_ORPHAN_AGE).unwrap_or(now);
        let collected = with_storage_timeout(place.repository.remove_orphans(instance, before, may_go)).await;
        if !waiting.is_empty() {
            self.orphans.lock().unwrap_or_else(PoisonError::into_inner).insert(key, waiting);
        }
        collected.map(drop)
    }

    async fn remove_backup_key(&self, instance: &InstanceId) -> Result<(), BackupError> {
        let opened: Vec<OpenedLocation> = {
            let opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
            opened.iter().map(|(_, place)| place.clone()).filter(|place| !place.is_foreign).collect()
        };
        // A leftover sealed key is harmless, and an unrelated bucket that is down must not block a deletion.
        let removals =
            opened.iter().map(|place| async move { (place, Self::remove_unused_key(instance, place).await) });
        for (place, removed) in futures::future::join_all(removals).await {
            if let Err(error) = removed {
                tracing::warn!(%instance, location = place.name, %error, "cannot remove the encryption key of deleted backups");
            }
        }
        Ok(())
    }

    async fn fetch(&self, snapshot: &Snapshot, restore: &str) -> Result<(), BackupError> {
        let plain = self.decrypted_snapshot_path(restore);
        // An upload to this process was verified as it arrived. Its restore test checks the stored copy.
        if snapshot.origin == Origin::Import
            && tokio::fs::rename(self.plain_upload_path(&snapshot.object), &plain).await.is_ok()
        {
            return Ok(());
        }
        let place = self.open_snapshot_location(snapshot).await?;
        let key = self.require_backup_key(&snapshot.instance, &place).await?;
        // An interrupted attempt may have left files.
        remove_file(&plain).await?;
        make_private_dir(&self.restores_dir()).await?;
        let unfinished = plain.with_extension("part");
        remove_file(&unfinished).await?;
        let bytes = snapshot.contents.as_ref().map_or(0, |contents| contents.bytes);
        cetcd_backup::restore::require_free_space(&self.restores_dir(), bytes).map_err(|error| BackupError {
            reason: format!("cannot download the snapshot: {error}"),
            cause: Cause::Refused,
        })?;
        let (instance, id) = (&snapshot.instance, object_id(snapshot)?);
        let progress = self.moving.begin(restore);
        let extracted = place.repository.extract(&key, instance, &id, &unfinished, &progress).await;
        if let Err(error) = extracted {
            remove_file(&unfinished).await?;
            return Err(error.into());
        }
        // Only a complete and verified file gets the final name.
        tokio::fs::rename(&unfinished, &plain).await.map_err(|error| write_error(&plain, &error))
    }

    async fn rebuild(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        software: &dyn Software,
        stager: Option<&dyn Stager>,
    ) -> Result<(Snapshot, bool), BackupError> {
        self.rebuild_snapshot(instance, restore, moment, software, stager).await
    }

    async fn rebuilt_file(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        software: &dyn Software,
    ) -> Result<PathBuf, BackupError> {
        self.ensure_rebuilt_file(instance, restore, moment, software).await
    }

    async fn take_snapshot_of_moment(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        moment: &Moment,
        software: &dyn Software,
    ) -> Result<TakenSnapshot, BackupError> {
        self.store_moment(instance, snapshot, moment, software).await
    }

    async fn store_quarantined(
        &self,
        instance: &Instance,
        from: &super::QuarantinedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        self.store_quarantined_copy(instance, from).await
    }

    async fn salvage_database(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        from: &super::StoppedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        self.store_member_database(instance, snapshot, from).await
    }

    async fn save_locally(&self, member: &cetcd_cluster::Target) -> Result<super::LocalSnapshot, BackupError> {
        self.save_member_snapshot(member).await
    }

    async fn fetched_file(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        let plain = self.decrypted_snapshot_path(restore);
        if !tokio::fs::try_exists(&plain).await.unwrap_or(false) {
            self.fetch(snapshot, restore).await?;
        }
        Ok(plain)
    }

    async fn remove_fetched_file(&self, restore: &str) -> Result<(), BackupError> {
        let plain = self.decrypted_snapshot_path(restore);
        remove_file(&plain.with_extension("part")).await?;
        remove_file(&plain).await
    }

    async fn test_restore(
        &self,
        snapshot: &Snapshot,
        software: &dyn Software,
    ) -> Result<RestoreTestReport, BackupError> {
        let place = self.open_snapshot_location(snapshot).await?;
        let key = self.require_backup_key(&snapshot.instance, &place).await?;
        let missing = || BackupError {
            reason: format!("the metadata store has no record of the contents of snapshot {}", snapshot.name),
            cause: Cause::Damaged,
        };
        let version = snapshot.contents.as_ref().ok_or_else(missing)?.version.clone();
        let job = |plain: PathBuf, test| async move {
            let tested = software.test_restore(&plain, &test).await;
            tested.map_err(|error| BackupError { reason: error.to_string(), cause: Cause::Passing })
        };
        let (id, work_dir) = (object_id(snapshot)?, self.restores_dir());
        let result = place.repository.test_restore(&key, &snapshot.instance, &id, &version, &work_dir, job).await?;
        Ok(to_restore_test_report(&result))
    }

    async fn clear_restore_tests(&self, instance: &InstanceId) -> Result<(), BackupError> {
        let (work_dir, instance) = (self.restores_dir(), instance.clone());
        let cleared = tokio::task::spawn_blocking(move || jobs::stop_restore_tests(&work_dir, &instance)).await;
        Ok(cleared.map_err(|error| write_error(&self.restores_dir(), &error.into()))??)
    }
}

fn write_error(path: &Path, error: &std::io::Error) -> BackupError {
    BackupError { reason: format!("cannot write {}: {error}", path.display()), cause: Cause::Passing }
}

async fn remove_file(path: &Path) -> Result<(), BackupError> {
    match tokio::fs::remove_file(path).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(write_error(path, &error)),
        _ => Ok(()),
    }
}

async fn make_private_dir(path: &Path) -> Result<(), BackupError> {
    let mut builder = tokio::fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(path).await.map_err(|error| write_error(path, &error))
}

#[expect(clippy::needless_pass_by_value, reason = "it is what map_err gives")]
fn from_etcd_error(error: cetcd_cluster::Error) -> BackupError {
    BackupError { reason: error.to_string(), cause: Cause::Passing }
}

/// Converts the result of a restore test into its record.
fn to_restore_test_report(result: &cetcd_backup::RestoreTestResult) -> RestoreTestReport {
    let message = match &result.outcome {
        cetcd_backup::RestoreTestOutcome::Passed => String::new(),
        cetcd_backup::RestoreTestOutcome::Failed(reason) => reason.clone(),
    };
    let millis = i64::try_from(result.total_ms()).unwrap_or(i64::MAX);
    let at = result.started_at.saturating_add(SignedDuration::from_millis(millis)).unwrap_or(result.started_at);
    RestoreTestReport { at, passed: result.passed(), message, millis: result.total_ms() }
}
