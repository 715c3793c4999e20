//! Which objects of an instance exist, and copying a snapshot to another repository.

use std::collections::BTreeMap;

use cetcd_core::{InstanceId, recorded::backup::location::LookupResult};
use futures::TryStreamExt;

use super::{Repository, SnapshotPart};
use crate::{
    BackupKey, Error, Progress, Result, SnapshotId,
    key::Purpose,
    manifest,
    pipeline::{self, SnapshotIdentity, TransferPriority},
};

/// The objects of one instance and their sizes, from one listing.
#[derive(Debug)]
pub struct Inventory {
    instance: InstanceId,
    sizes: BTreeMap<String, u64>,
}

impl Inventory {
    /// Reports which of a snapshot's objects are listed, and whether its data has the expected size, `stored_bytes`.
    pub fn snapshot_presence(&self, id: &SnapshotId, stored_bytes: u64) -> LookupResult {
        let size = |part: SnapshotPart| self.sizes.get(&part.object_name(&self.instance, id)).copied();
        match (size(SnapshotPart::Manifest), size(SnapshotPart::Data)) {
            (Some(_), Some(bytes)) if bytes == stored_bytes => LookupResult::Complete,
            (Some(_), Some(bytes)) => LookupResult::WrongSize(bytes),
            (Some(_), None) => LookupResult::NoData,
            (None, Some(_)) => LookupResult::NoManifest,
            (None, None) => LookupResult::Absent,
        }
    }

    /// Whether any data or manifest is there.
    pub fn has_snapshots(&self) -> bool {
        let folders = [SnapshotPart::Data, SnapshotPart::Manifest].map(|part| part.folder(&self.instance));
        self.sizes.keys().any(|name| folders.iter().any(|folder| name.starts_with(folder)))
    }
}

impl Repository {
    /// Lists the objects of an instance. Needs no key.
    pub async fn inventory(&self, instance: &InstanceId) -> Result<Inventory> {
        let objects = self.store.list(&format!("{instance}/")).await?;
        let sizes = objects.into_iter().map(|object| (object.name, object.bytes)).collect();
        Ok(Inventory { instance: instance.clone(), sizes })
    }

    /// Checks that a deleted snapshot is no longer listed. A deletion also reports success for a 404 that a proxy caused.
    pub async fn check_deleted(&self, instance: &InstanceId, id: &SnapshotId) -> Result<()> {
        if self.inventory(instance).await?.snapshot_presence(id, 0) == LookupResult::Absent {
            return Ok(());
        }
        let reason = "it is still listed after its deletion".to_owned();
        Err(Error::Unavailable { doing: format!("remove snapshot {id}"), reason })
    }

    /// Checks that a snapshot's objects can be opened. A storage may list objects that it refuses to read.
    pub async fn check_readable(&self, instance: &InstanceId, id: &SnapshotId) -> Result<()> {
        for part in [SnapshotPart::Manifest, SnapshotPart::Data] {
            self.store.read(&part.object_name(instance, id), 0).await?.try_next().await?;
        }
        Ok(())
    }

    /// Checks that the objects of a snapshot in `inventory` can be read, by downloading one byte of each.
    pub async fn check_listed_readable(&self, inventory: &Inventory, id: &SnapshotId) -> Result<()> {
        for part in [SnapshotPart::Manifest, SnapshotPart::Data] {
            let name = part.object_name(&inventory.instance, id);
            let bytes = inventory.sizes.get(&name).copied().unwrap_or(0);
            crate::store::check_readable(self.store.as_ref(), &name, bytes).await?;
        }
        Ok(())
    }

    /// Copies a snapshot to `target` and verifies the copy. The manifest is written only after the data was read back and
    /// verified, so an interrupted copy is never listed. Nothing is deleted, because two URLs may name one storage.
    ///
    /// Returns `false` if `target` already had a verified copy.
    pub async fn copy_to(
        &self,
        target: &Self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        progress: &Progress,
    ) -> Result<bool> {
        match target.verify(key, instance, id, &Progress::default()).await {
            Ok(_) => return Ok(false),
            Err(Error::NoSnapshot { .. } | Error::NoData { .. } | Error::Damaged { .. }) => {}
            Err(error) => return Err(error),
        }
        let sealed = self.get(&SnapshotPart::Manifest.object_name(instance, id)).await?;
        let manifest: crate::Manifest = manifest::decode_signed(key, Purpose::Manifest, instance, id, &sealed)?;
        let name = SnapshotPart::Data.object_name(instance, id);
        target.abort_uploads(instance, id).await;
        let mut source = self.store.read(&name, 0).await?;
        let mut copy = target.store.create(&name).await?;
        copy.expect_size(manifest.stored_bytes);
        while let Some(bytes) = source.try_next().await? {
            copy.write(bytes).await?;
        }
        copy.finish().await?;

        let subject = SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() };
        progress.set_total(manifest.contents.bytes);
        let copied = target.store.read(&name, 0).await?;
        pipeline::read_sealed(&subject, manifest.contents, copied, None, TransferPriority::Background, progress)
            .await?;

        let test_result = SnapshotPart::RestoreTest.object_name(instance, id);
        match self.get(&test_result).await {
            Ok(bytes) => target.put(&test_result, bytes).await?,
            Err(Error::NotFound { .. }) => {}
            Err(error) if error.is_unreadable_object() => {}
            Err(error) => return Err(error),
        }
        target.put(&SnapshotPart::Manifest.object_name(instance, id), sealed).await?;
        target.manifest(key, instance, id).await?;
        Ok(true)
    }
}
