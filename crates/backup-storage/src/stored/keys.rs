//! The key that encrypts an instance's backups.
//!
//! It is generated with the first backup, sealed with the master key, and kept in two places: in the store, and beside
//! the backups. So the backups stay readable after the instance is deleted or the store is lost.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cetcd_backup::{BackupKey, ObjectStore, store::check_readable};
use cetcd_core::{InstanceId, recorded::backup::Snapshot};
use cetcd_store::{Compare, Txn, records, seal::Sealer};
use futures::TryStreamExt;

use super::{StoredBackups, places::OpenedLocation};
use crate::{BackupError, Cause};

/// The size limit for reading a sealed key, which has 73 bytes.
const MAX_KEY_BYTES: usize = 1024;

impl StoredBackups {
    /// The key of the instance's backups, from the store or else from beside them. `None` if it has none.
    pub(super) async fn find_backup_key(
        &self,
        id: &InstanceId,
        place: &OpenedLocation,
    ) -> Result<Option<BackupKey>, BackupError> {
        let context = records::backup_key_key(id);
        let open = |sealed: &[u8]| {
            let plain = self.dependencies.sealer.open(&context, sealed)?;
            let reason = format!("the backup encryption key of {id} is damaged");
            BackupKey::from_bytes(&plain).ok_or(BackupError { reason, cause: Cause::Damaged })
        };
        if let Some(entry) = self.dependencies.store.get(&context).await? {
            return open(&entry.value).map(Some);
        }
        let Some(sealed) = read_key_object(place.objects.as_ref(), &key_object(id)).await? else { return Ok(None) };
        // Unseal it first, so that the store never gets a key that another master key sealed.
        let key = open(&sealed)?;
        tracing::warn!(instance = %id, "the store has no backup encryption key; using the one in backup storage");
        let txn = Txn::new().create(context.clone(), sealed);
        self.dependencies.store.txn(txn).await?;
        Ok(Some(key))
    }

    /// Like `find_backup_key`, but a missing key is an error.
    pub(super) async fn require_backup_key(
        &self,
        id: &InstanceId,
        place: &OpenedLocation,
    ) -> Result<BackupKey, BackupError> {
        let unknown = || BackupError {
            reason: format!("the backup encryption key of {id} is in neither the store nor backup storage"),
            cause: Cause::Missing,
        };
        self.find_backup_key(id, place).await?.ok_or_else(unknown)
    }

    /// Returns the key, and generates it if there is none. It is stored beside the backups before any is written with
    /// it.
    pub(super) async fn get_or_create_backup_key(
        &self,
        id: &InstanceId,
        place: &OpenedLocation,
    ) -> Result<BackupKey, BackupError> {
        let context = records::backup_key_key(id);
        if self.find_backup_key(id, place).await?.is_none() {
            let drawn = BackupKey::generate(self.dependencies.entropy.as_ref());
            // Nothing would remove the key of an instance that has neither of these records.
            for owner in [records::instance_key(id), cetcd_store::kept_data::key(id)] {
                let txn = Txn::new()
                    .when(Compare::absent(context.clone()))
                    .when(Compare::present(owner))
                    .then(records::put_secret(&self.dependencies.sealer, &context, drawn.as_bytes()));
                if self.dependencies.store.txn(txn).await?.succeeded {
                    break;
                }
            }
        }
        // Read it back, because another process may have generated the key first.
        let key = self.require_backup_key(id, place).await?;
        self.ensure_key_in_storage(id, &key, place).await?;
        Ok(key)
    }

    /// Writes the sealed key beside the backups if it is absent. An unreadable object does not block a backup, because the
    /// store and its copies have the key too.
    pub(super) async fn ensure_key_in_storage(
        &self,
        id: &InstanceId,
        key: &BackupKey,
        place: &OpenedLocation,
    ) -> Result<(), BackupError> {
        match check_readable(place.objects.as_ref(), &key_object(id), 0).await {
            Err(cetcd_backup::Error::NotFound { .. }) => self.write_key(id, key, place).await,
            Err(error) if error.is_unreadable_object() => {
                if let Err(failure) = self.replace_key(id, key, place).await {
                    tracing::warn!(instance = %id, %error, %failure, "cannot replace the unreadable copy of the backup key");
                }
                Ok(())
            }
            checked => Ok(checked?),
        }
    }

    /// Overwrites an unreadable key object, unless it may hold another key that snapshots need.
    async fn replace_key(&self, id: &InstanceId, key: &BackupKey, place: &OpenedLocation) -> Result<(), BackupError> {
        let mut listing = place.repository.list(key, id).await?;
        self.account_for_unreadable(place, id, &mut listing).await?;
        match listing.unusable.pop() {
            Some((_, error)) => Err(error.into()),
            None => self.write_key(id, key, place).await,
        }
    }

    async fn write_key(&self, id: &InstanceId, key: &BackupKey, place: &OpenedLocation) -> Result<(), BackupError> {
        let sealed = self.dependencies.sealer.seal(&records::backup_key_key(id), key.as_bytes());
        write_key_object(place.objects.as_ref(), &key_object(id), sealed).await
    }

    /// After a rotation of the master key, reseals the keys in every known location. Fails if `backup.url` cannot be
    /// resealed. Returns the errors of other locations, which may be gone for good.
    pub async fn reseal_keys(&self, old: &Sealer) -> Result<Vec<String>, BackupError> {
        let store = self.dependencies.store.as_ref();
        let (known, _) = self.known_locations().await?;
        let configured = self.open_write_location(None)?;
        let mut instances = BTreeMap::from([((configured.name.clone(), None), BTreeSet::new())]);
        for entry in &store.range(records::SNAPSHOTS_PREFIX).await?.entries {
            let snapshot: Snapshot = records::decode(entry)?.value;
            for name in self.candidate_locations(&snapshot, &known) {
                instances.entry((name, snapshot.bucket.clone())).or_default().insert(snapshot.instance.clone());
            }
        }
        for (id, archive) in cetcd_archive::record::all(store).await? {
            for place in archive.locations {
                instances.entry((place.name, place.bucket)).or_default().insert(id.clone());
            }
        }
        let mut failures = Vec::new();
        for ((name, bucket), recorded) in instances {
            let mut resealed = Ok(());
            match self.open_with_each_credential(&name, bucket.as_deref(), &known) {
                Ok(places) => {
                    for place in places {
                        resealed = self.reseal_keys_in(&place, &recorded, old).await;
                        if resealed.is_ok() {
                            break;
                        }
                    }
                }
                Err(error) => resealed = Err(error),
            }
            match resealed {
                Err(error) if name == configured.name => return Err(error),
                Err(error) => failures.push(format!("{name}: {error}")),
                Ok(()) => {}
            }
        }
        Ok(failures)
    }

    /// Reseals each key in `place` that `old` opens. The keys of other services that share the storage stay as they are.
    async fn reseal_keys_in(
        &self,
        place: &OpenedLocation,
        recorded: &BTreeSet<InstanceId>,
        old: &Sealer,
    ) -> Result<(), BackupError> {
        let objects = place.objects.as_ref();
        // A very large bucket cannot be listed in full. That must not keep the recorded keys from being resealed.
        let listed = objects.list("").await.unwrap_or_else(|error| {
            tracing::warn!(location = place.name, %error, "cannot list the backup storage; re-encrypting only the backup keys that are in the metadata store");
            Vec::new()
        });
        let unrecorded = listed.iter().filter_map(|object| InstanceId::parse(object.name.strip_suffix("/key")?));
        for id in recorded.iter().cloned().chain(unrecorded).collect::<BTreeSet<_>>() {
            let (name, context) = (key_object(&id), records::backup_key_key(&id));
            let is_cold = check_readable(objects, &name, 0).await.is_err_and(|error| error.is_cold());
            if is_cold && recorded.contains(&id) {
                self.replace_key(&id, &self.require_backup_key(&id, place).await?, place).await?;
            } else if let Some(plain) =
                read_key_object(objects, &name).await?.and_then(|sealed| old.open(&context, &sealed).ok())
            {
                write_key_object(objects, &name, self.dependencies.sealer.seal(&context, &plain)).await?;
            }
        }
        Ok(())
    }
}

/// Where the sealed key is kept beside the backups.
pub(super) fn key_object(id: &InstanceId) -> String {
    format!("{id}/key")
}

async fn read_key_object(objects: &dyn ObjectStore, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
    let mut dependencies = match objects.read(name, 0).await {
        Ok(dependencies) => dependencies,
        Err(cetcd_backup::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let mut bytes = Vec::new();
    while let Some(part) = dependencies.try_next().await? {
        bytes.extend_from_slice(&part);
        if bytes.len() > MAX_KEY_BYTES {
            return Err(BackupError { reason: format!("{name} is too large to be a key"), cause: Cause::Damaged });
        }
    }
    Ok(Some(bytes))
}

async fn write_key_object(objects: &dyn ObjectStore, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
    let mut object = objects.create(name).await?;
    object.write(Bytes::from(bytes)).await?;
    Ok(object.finish().await?)
}
