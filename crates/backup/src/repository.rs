//! Creates, lists, verifies, downloads and deletes the snapshots in an object store.

mod ancestry;
mod database;
mod import;
mod inventory;

use std::{
    collections::BTreeSet,
    fs::{File, OpenOptions},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use cetcd_cluster::SnapshotStream;
use cetcd_core::{Clock, Entropy, InstanceId};
use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use tempfile::NamedTempFile;

pub use self::{
    import::{ImportError, ReceivedSnapshot, Upload},
    inventory::Inventory,
};
use crate::{
    About, BackupKey, Contents, Error, Manifest, ObjectStore, Progress, RestoreTestResult, Result, SnapshotId,
    key::Purpose,
    manifest::{self, FORMAT_VERSION},
    pipeline::{self, MANIFEST_MISMATCH, SnapshotIdentity, TransferPriority, WrittenSnapshot, has_length_and_hash},
};

/// The largest manifest or restore test result that is read, in bytes.
const MAX_METADATA_BYTES: u64 = 1 << 20;
/// How many manifests are read at a time.
const MAX_CONCURRENT_MANIFEST_READS: usize = 64;

/// Snapshots in an object store.
#[derive(Clone)]
pub struct Repository {
    store: Arc<dyn ObjectStore>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

/// A stored snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// Its manifest.
    pub manifest: Manifest,
    /// The result of its last restore test, if any.
    pub restore_test: Option<RestoreTestResult>,
}

/// The snapshots of an instance.
#[derive(Debug, Default)]
pub struct SnapshotListing {
    /// The snapshots with a valid manifest, newest first.
    pub snapshots: Vec<StoredSnapshot>,
    /// The snapshots whose manifest gave [`Error::Damaged`] or [`Error::Newer`].
    pub unusable: Vec<(SnapshotId, Error)>,
    /// The snapshots whose manifest the storage refuses to return, each with the time at which the manifest was
    /// written.
    pub unreadable: Vec<(SnapshotId, Timestamp, Error)>,
}

#[derive(Debug, Clone, Copy)]
enum SnapshotPart {
    Data,
    Manifest,
    RestoreTest,
}

impl SnapshotPart {
    fn folder(self, instance: &InstanceId) -> String {
        let part = match self {
            Self::Data => "data",
            Self::Manifest => "manifests",
            Self::RestoreTest => "drills",
        };
        format!("{instance}/{part}/")
    }

    fn object_name(self, instance: &InstanceId, id: &SnapshotId) -> String {
        format!("{}{id}", self.folder(instance))
    }
}

impl Repository {
    /// Opens the snapshots in `store`. `entropy` must be cryptographically secure.
    pub fn new(store: Arc<dyn ObjectStore>, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        Self { store, clock, entropy }
    }

    /// A separate repository under `prefix`, which ends in a slash.
    #[must_use]
    pub fn with_prefix(&self, prefix: &str) -> Self {
        let store = crate::store::PrefixedStore { objects: Arc::clone(&self.store), prefix: prefix.to_owned() };
        Self { store: Arc::new(store), ..self.clone() }
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    /// Streams a snapshot into the store. It is listed only once it is complete and verified: its SHA-256, its size and
    /// the pages of its database, from which the manifest's contents are computed.
    ///
    /// Returns [`Error::Exists`] if the ID is taken. After any other error or a crash, nothing is listed, the ID can be
    /// reused, and [`remove_orphans`](Self::remove_orphans) removes the leftovers. Concurrent calls with the same ID
    /// are not detected, so the caller must prevent them through the metadata store.
    pub async fn create(
        &self,
        key: &BackupKey,
        about: About,
        source: SnapshotStream,
        progress: &Progress,
    ) -> Result<Manifest> {
        let (instance, id) = (&about.instance, &about.id);
        let started_at = self.clock.now();
        match self.store.stat(&SnapshotPart::Manifest.object_name(instance, id)).await {
            Ok(_) => return Err(Error::Exists { instance: instance.clone(), id: id.clone() }),
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let subject = SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() };
        let mut object = self.store.create(&SnapshotPart::Data.object_name(instance, id)).await?;
        object.expect_size(source.announced_bytes());
        let taken =
            pipeline::write_sealed(&subject, source, object.as_mut(), Arc::clone(&self.entropy), progress).await;
        let WrittenSnapshot { info, compressed_bytes, stored_bytes } = match taken {
            Ok(taken) => {
                object.finish().await?;
                taken
            }
            Err(error) => {
                object.abort().await;
                return Err(error);
            }
        };
        let manifest = Manifest {
            format: FORMAT_VERSION,
            contents: Contents::from(info),
            compressed_bytes,
            stored_bytes,
            started_at,
            finished_at: self.clock.now(),
            about,
        };
        self.put_manifest(key, &manifest).await?;
        tracing::info!(
            instance = %subject.instance, snapshot = %subject.id, revision = manifest.contents.revision,
            bytes = manifest.contents.bytes, stored_bytes, "stored a snapshot"
        );
        Ok(manifest)
    }

    /// Stores a manifest, which makes its snapshot listed. The data must be stored first.
    pub async fn put_manifest(&self, key: &BackupKey, manifest: &Manifest) -> Result<()> {
        let About { instance, id, .. } = &manifest.about;
        self.put(
            &SnapshotPart::Manifest.object_name(instance, id),
            manifest::encode_signed(key, Purpose::Manifest, instance, id, manifest),
        )
        .await
    }

    /// Lists the snapshots of an instance without reading their data.
    pub async fn list(&self, key: &BackupKey, instance: &InstanceId) -> Result<SnapshotListing> {
        let tested: BTreeSet<SnapshotId> =
            self.list_ids_with_part(SnapshotPart::RestoreTest, instance).await?.map(|(id, _)| id).collect();
        let read = self.list_ids_with_part(SnapshotPart::Manifest, instance).await?.map(|(id, written_at)| {
            let tested = tested.contains(&id);
            async move {
                let stored = async {
                    let manifest = self.manifest(key, instance, &id).await?;
                    let restore_test = if tested { self.restore_test_result(key, instance, &id).await? } else { None };
                    Ok(StoredSnapshot { manifest, restore_test })
                };
                (stored.await, id, written_at)
            }
        });
        let mut listing = SnapshotListing::default();
        let mut read = futures::stream::iter(read).buffer_unordered(MAX_CONCURRENT_MANIFEST_READS);
        while let Some((stored, id, written_at)) = read.next().await {
            match stored {
                Ok(stored) => listing.snapshots.push(stored),
                // Deleted meanwhile.
                Err(Error::NoSnapshot { .. }) => {}
                Err(error @ (Error::Damaged { .. } | Error::Newer { .. })) => listing.unusable.push((id, error)),
                Err(error) if error.is_unreadable_object() => listing.unreadable.push((id, written_at, error)),
                Err(error) => return Err(error),
            }
        }
        let newest_first = |stored: &StoredSnapshot| (stored.manifest.finished_at, stored.manifest.about.id.clone());
        listing.snapshots.sort_by_key(|stored| std::cmp::Reverse(newest_first(stored)));
        listing.unusable.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(listing)
    }

    /// Reads and authenticates a snapshot's manifest.
    pub async fn manifest(&self, key: &BackupKey, instance: &InstanceId, id: &SnapshotId) -> Result<Manifest> {
        let bytes = match self.get(&SnapshotPart::Manifest.object_name(instance, id)).await {
            Err(Error::NotFound { .. }) => {
                return Err(Error::NoSnapshot { instance: instance.clone(), id: id.clone() });
            }
            other => other?,
        };
        manifest::decode_signed(key, Purpose::Manifest, instance, id, &bytes)
    }

    /// The result of a snapshot's last restore test. `None` if there is none or it is unreadable: no restore needs it.
    pub async fn restore_test_result(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
    ) -> Result<Option<RestoreTestResult>> {
        match self.get(&SnapshotPart::RestoreTest.object_name(instance, id)).await {
            Ok(bytes) => manifest::decode_signed(key, Purpose::RestoreTest, instance, id, &bytes).map(Some),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) if error.is_unreadable_object() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Stores the result of a restore test, replacing the previous one.
    pub async fn record_restore_test(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        result: &RestoreTestResult,
    ) -> Result<()> {
        let bytes = manifest::encode_signed(key, Purpose::RestoreTest, instance, id, result);
        self.put(&SnapshotPart::RestoreTest.object_name(instance, id), bytes).await
    }

    /// Reads a whole snapshot and verifies the authenticity of its manifest and data, etcd's own hash, and that the
    /// database's pages match the manifest. Returns [`Error::Damaged`] if a check fails.
    pub async fn verify(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        progress: &Progress,
    ) -> Result<Manifest> {
        self.read_sealed(key, instance, id, None, TransferPriority::Background, progress).await
    }

    /// Writes the plain snapshot, which `etcdutl snapshot restore` accepts, to `into`. The file has mode 0600, and
    /// appears only after the checks of [`verify`](Self::verify) have passed.
    pub async fn download(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        into: &Path,
        progress: &Progress,
    ) -> Result<Manifest> {
        let folder = match into.parent() {
            Some(folder) if folder != Path::new("") => folder.to_owned(),
            _ => PathBuf::from("."),
        };
        let doing = format!("write {}", into.display());
        // The file has mode 0600, and is deleted on drop until it is persisted.
        let file = NamedTempFile::new_in(&folder).map_err(Error::io(doing.clone()))?;
        let writer = file.as_file().try_clone().map_err(Error::io(doing.clone()))?;
        let manifest =
            self.read_sealed(key, instance, id, Some(writer), TransferPriority::Background, progress).await?;
        let into = into.to_owned();
        tokio::task::spawn_blocking(move || {
            file.as_file().sync_all()?;
            file.persist(&into).map_err(|error| error.error)?;
            File::open(folder)?.sync_all()
        })
        .await
        .map_err(std::io::Error::from)
        .flatten()
        .map_err(Error::io(doing))?;
        Ok(manifest)
    }

    /// Writes the plain snapshot to a new temporary file `into`, at full speed because a cluster is waiting.
    ///
    /// The file is not synced, must not be used before this returns, and may be left incomplete by an error or a crash.
    /// Its pages are not parsed again. The authentication tags, zstd's checksum and the hash at its end show that it is
    /// the snapshot that was verified when it was stored.
    pub async fn extract(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        into: &Path,
        progress: &Progress,
    ) -> Result<Manifest> {
        let manifest = self.extract_with_priority(TransferPriority::Full, key, instance, id, into, progress).await?;
        let same = File::open(into).and_then(|plain| has_length_and_hash(&plain, &manifest.contents));
        if same.map_err(Error::io(format!("read {}", into.display())))? {
            return Ok(manifest);
        }
        Err(SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() }
            .damaged_error(MANIFEST_MISMATCH))
    }

    /// Decrypts a snapshot into a file in `dir` that has no name, so that nothing remains once it is closed, even after
    /// a crash. The checks are those of [`extract`](Self::extract).
    pub async fn extract_to_anonymous_file(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        dir: &Path,
        progress: &Progress,
    ) -> Result<File> {
        let failure = || Error::io(format!("use a temporary file in {}", dir.display()));
        let file = tempfile::tempfile_in(dir).map_err(failure())?;
        let writer = file.try_clone().map_err(failure())?;
        let manifest = self.read_sealed(key, instance, id, Some(writer), TransferPriority::Reading, progress).await?;
        if has_length_and_hash(&file, &manifest.contents).map_err(failure())? {
            return Ok(file);
        }
        Err(SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() }
            .damaged_error(MANIFEST_MISMATCH))
    }

    pub(crate) async fn extract_with_priority(
        &self,
        pace: TransferPriority,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        into: &Path,
        progress: &Progress,
    ) -> Result<Manifest> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(into);
        let file = file.map_err(Error::io(format!("write {}", into.display())))?;
        self.read_sealed(key, instance, id, Some(file), pace, progress).await
    }

    async fn read_sealed(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        file: Option<File>,
        pace: TransferPriority,
        progress: &Progress,
    ) -> Result<Manifest> {
        let manifest = self.manifest(key, instance, id).await?;
        let subject = SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() };
        progress.set_total(manifest.contents.bytes);
        let name = SnapshotPart::Data.object_name(instance, id);
        let missing = |error| match error {
            Error::NotFound { .. } => Error::NoData { instance: instance.clone(), id: id.clone() },
            other => other,
        };
        let data = self.store.read(&name, 0).await.map_err(missing)?;
        if let Some(file) = file.as_ref().filter(|_| pace == TransferPriority::Reading) {
            pipeline::preallocate(file, manifest.contents.bytes);
        }
        pipeline::read_sealed(&subject, manifest.contents.clone(), data, file, pace, progress).await?;
        Ok(manifest)
    }

    /// Deletes a snapshot. The manifest goes first, so that an interrupted deletion leaves nothing listed. Needs no
    /// key, so it also works if the key is lost. Deleting a missing snapshot succeeds.
    pub async fn delete(&self, instance: &InstanceId, id: &SnapshotId) -> Result<()> {
        for part in [SnapshotPart::Manifest, SnapshotPart::RestoreTest, SnapshotPart::Data] {
            self.store.delete(&part.object_name(instance, id)).await?;
        }
        Ok(())
    }

    /// Removes the objects that have no manifest and were written before `before`. A crash leaves them while a snapshot
    /// is taken or deleted. Pass a time at least an hour ago: no upload takes that long between its data and its
    /// manifest.
    ///
    /// A half-finished copy of the bucket looks the same, so an orphan is removed only if `may_go` agrees. Also aborts
    /// uploads that started before `before`. Returns the IDs of the removed orphans.
    pub async fn remove_orphans(
        &self,
        instance: &InstanceId,
        before: Timestamp,
        may_go: impl FnMut(&SnapshotId) -> bool,
    ) -> Result<Vec<SnapshotId>> {
        let mut orphans = BTreeSet::new();
        for part in [SnapshotPart::Data, SnapshotPart::RestoreTest] {
            // List the manifests last, so that a snapshot that finishes meanwhile is not taken for an orphan.
            let old = self.list_ids_with_part(part, instance).await?.filter(|(_, written_at)| *written_at < before);
            orphans.extend(old.map(|(id, _)| id));
        }
        for (id, _) in self.list_ids_with_part(SnapshotPart::Manifest, instance).await? {
            orphans.remove(&id);
        }
        orphans.retain(may_go);
        for id in &orphans {
            for part in [SnapshotPart::RestoreTest, SnapshotPart::Data] {
                self.store.delete(&part.object_name(instance, id)).await?;
            }
            tracing::info!(%instance, snapshot = %id, "removed the leftovers of an unfinished snapshot");
        }
        self.store.remove_unfinished_writes(&format!("{instance}/"), before).await?;
        Ok(orphans.into_iter().collect())
    }

    /// Aborts the uploads of one snapshot that a crashed process left. Call it only while nothing writes that snapshot.
    pub async fn abort_uploads(&self, instance: &InstanceId, id: &SnapshotId) {
        if let Err(error) =
            self.store.remove_unfinished_writes(&SnapshotPart::Data.object_name(instance, id), Timestamp::MAX).await
        {
            tracing::warn!(%instance, snapshot = %id, %error, "cannot abort unfinished uploads");
        }
    }

    /// The IDs of the snapshots that have this part, each with the time at which the part was written.
    async fn list_ids_with_part(
        &self,
        part: SnapshotPart,
        instance: &InstanceId,
    ) -> Result<impl Iterator<Item = (SnapshotId, Timestamp)> + use<>> {
        let folder = part.folder(instance);
        let objects = self.store.list(&folder).await?;
        Ok(objects.into_iter().filter_map(move |object| {
            Some((SnapshotId::parse(object.name.strip_prefix(&folder)?)?, object.modified_at))
        }))
    }

    async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<()> {
        let mut object = self.store.create(name).await?;
        match object.write(Bytes::from(bytes)).await {
            Ok(()) => object.finish().await,
            Err(error) => {
                object.abort().await;
                Err(error)
            }
        }
    }

    async fn get(&self, name: &str) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut parts = self.store.read(name, 0).await?;
        while let Some(part) = parts.try_next().await? {
            bytes.extend_from_slice(&part);
            if bytes.len() as u64 > MAX_METADATA_BYTES {
                // The truncated object then fails authentication.
                break;
            }
        }
        Ok(bytes)
    }
}
