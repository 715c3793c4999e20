//! Keeps a recovered service from changing the backups of the service that its store was copied from.

use std::{collections::BTreeSet, sync::PoisonError};

use cetcd_archive::record::{self, ArchiveRecord};
use cetcd_backup::{DATA_DIR, Location};
use cetcd_core::{
    Instance, InstanceId,
    backup::{Policy, Snapshot},
};
use cetcd_store::{
    Txn,
    generation::Generation,
    ownership::{self, Recovery, Rights, Succession},
    records::{self, Decode},
};

use super::{
    StoredBackups,
    places::{Place, in_bucket},
};
use crate::backups::BackupError;

/// The problem of a recovered service whose predecessor has answered.
pub const STILL_RUNNING: &str = "the service that this one was recovered from was still running, so it keeps the backup \
    storage. This one only reads there, and stores its backups in its data directory. After a rehearsal, remove this \
    service, and use `cetcd store rehearse` next time. To take over instead, stop both, run \
    `cetcd store recover --keep-current` here, and start this one";

/// The circumstances of a recovery.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecoveredFrom {
    /// Whether the copy was read from `backup.url`.
    pub is_storage: bool,
    /// Whether the service that wrote it may be running on another host.
    pub is_other_host: bool,
    /// The newest copy at `backup.url`.
    pub newest_copy: Option<Generation>,
}

impl StoredBackups {
    /// The limits on this service.
    pub fn rights(&self) -> Rights {
        self.rights.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) async fn read_rights(&self) -> Result<(), BackupError> {
        let recorded = ownership::get(self.dependencies.store.as_ref()).await?;
        let rights = recorded.rights(&self.identity_of(&self.dependencies.location));
        // Locked first, as in `open`, so that no location stays open under the earlier limits.
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        let mut known = self.rights.lock().unwrap_or_else(PoisonError::into_inner);
        if *known != rights {
            *known = rights;
            opened.clear();
        }
        Ok(())
    }

    /// Notices a takeover or a claim. Only a recovery adds limits, and no service runs during it.
    pub(super) async fn refresh_rights(&self) -> Result<(), BackupError> {
        if self.rights() == Rights::default() { Ok(()) } else { self.read_rights().await }
    }

    pub(super) fn identity_of(&self, location: &Location) -> String {
        location.identity(&self.dependencies.data_dir)
    }

    /// Whether a location belongs to another service.
    pub(super) fn is_foreign(&self, location: &Location) -> bool {
        let (rights, identity) = (self.rights(), self.identity_of(location));
        rights.read_only.contains(&identity)
            || (rights.succession == Succession::Yielded && !identity.starts_with(DATA_DIR))
    }

    pub(super) fn why_read_only(&self, location: &Location) -> Option<String> {
        let identity = self.identity_of(location);
        match self.rights().succession {
            _ if identity.starts_with(DATA_DIR) => None,
            Succession::Yielded => Some(STILL_RUNNING.to_owned()),
            Succession::Unasked => Some(
                "the service has not checked yet whether the one that it was recovered from still runs; try again shortly"
                    .to_owned(),
            ),
            Succession::Settled => self.is_foreign(location).then(|| {
                format!("{identity} belongs to the service that this one was recovered from; see `cetcd store claim`")
            }),
        }
    }

    /// Where new backups for `bucket` go. They avoid the locations of another service.
    pub(super) fn location_for(&self, bucket: Option<&str>) -> Result<Location, BackupError> {
        let choices = [in_bucket(&self.dependencies.location, bucket)?, self.dependencies.location.clone()];
        let own = choices.into_iter().find(|location| !self.is_foreign(location));
        Ok(own.unwrap_or_else(|| Location::in_data_dir(&self.dependencies.data_dir)))
    }

    /// Whether an instance's own bucket belongs to another service.
    pub fn is_inherited(&self, bucket: &str) -> bool {
        self.dependencies.location.in_bucket(bucket).is_ok_and(|named| self.is_foreign(&named))
    }

    /// The location that the settings name for `bucket`, if it belongs to another service.
    pub(super) fn inherited_place(&self, bucket: Option<&str>) -> Result<Option<Place>, BackupError> {
        let named = in_bucket(&self.dependencies.location, bucket)?;
        self.is_foreign(&named).then(|| self.open_current(&named)).transpose()
    }

    /// Marks a store as recovered, before it is put in place. If it was read from a copy of its storage, its records then
    /// point to that copy, and the name of the original is returned.
    pub async fn note_recovery(&self, source: RecoveredFrom) -> Result<Option<String>, BackupError> {
        let store = self.dependencies.store.as_ref();
        let (configured, default) = (&self.dependencies.location, Location::in_data_dir(&self.dependencies.data_dir));
        let mut bases: Vec<Location> = self.known().await?.0.into_iter().map(|known| known.location).collect();
        bases.push(default);
        let identities: Vec<String> = bases.iter().map(|base| self.identity_of(base)).collect();
        let here = self.identity_of(configured);
        // Earlier releases recorded only the locations that they had used, the latest first.
        let guess = || identities.iter().find(|known| **known == here).unwrap_or(&identities[0]).clone();
        let from = ownership::get(store).await?.home.unwrap_or_else(guess);

        let snapshots = self.readable::<Snapshot>(records::SNAPSHOTS).await?;
        let archives = self.readable::<ArchiveRecord>(record::PREFIX).await?;
        let mut buckets = BTreeSet::from([None]);
        let instances = self.readable::<Instance>(records::INSTANCES).await?;
        buckets.extend(instances.into_iter().map(|(_, instance)| instance.spec.cluster.backup.cos_bucket_name));
        let policies = self.readable::<Policy>(records::POLICIES).await?;
        buckets.extend(policies.into_iter().map(|(_, policy)| policy.settings.cos_bucket_name));
        let of_snapshots = snapshots.iter().filter_map(|(_, snapshot)| snapshot.location.as_ref());
        let of_archives = archives.iter().flat_map(|(_, archive)| &archive.locations).map(|place| &place.name);
        let recorded = of_snapshots.chain(of_archives).filter_map(|name| self.location_of(name).ok());
        let named = bases.iter().flat_map(|base| buckets.iter().flat_map(|bucket| in_bucket(base, bucket.as_deref())));
        let mut locations: BTreeSet<String> = recorded.chain(named).map(|at| self.identity_of(&at)).collect();
        locations.insert(from.clone());
        locations.retain(|identity| !identity.starts_with(DATA_DIR));

        let must_ask = source.is_other_host && source.newest_copy.is_some() && !here.starts_with(DATA_DIR);
        let recovery =
            Recovery { from: from.clone(), locations, newest_copy: source.newest_copy, must_ask, asked: None };
        ownership::update(store, &|record| record.recovered(recovery.clone())).await?;
        if !source.is_storage || from == here {
            return Ok(None);
        }
        if let Some((original, _)) = bases.iter().zip(&identities).find(|(_, identity)| **identity == from) {
            self.point_to_copy(original, snapshots, &archives).await?;
        }
        Ok(Some(from))
    }

    async fn point_to_copy(
        &self,
        original: &Location,
        snapshots: Vec<(String, Snapshot)>,
        archives: &[(String, ArchiveRecord)],
    ) -> Result<(), BackupError> {
        let store = self.dependencies.store.as_ref();
        let was_copied = |name: &str, bucket: Option<&str>| match (self.location_of(name), in_bucket(original, bucket))
        {
            (Ok(recorded), Ok(copied)) => self.identity_of(&recorded) == self.identity_of(&copied),
            _ => false,
        };
        let mut changes = Vec::new();
        for (_, snapshot) in snapshots {
            if snapshot.location.as_deref().is_some_and(|name| was_copied(name, snapshot.bucket.as_deref())) {
                // The copy may be unfinished, so a location is recorded only once the objects are found.
                changes.push(records::put_snapshot(&Snapshot { location: None, ..snapshot }));
            }
        }
        for txn in Txn::batches(changes) {
            store.txn(txn).await?;
        }
        let change = |archive: &mut ArchiveRecord| {
            for place in archive.locations.iter_mut().filter(|place| was_copied(&place.name, place.bucket.as_deref())) {
                if let Ok(copy) = in_bucket(&self.dependencies.location, place.bucket.as_deref()) {
                    place.name = self.name_of(&copy);
                }
            }
        };
        for id in archives.iter().filter_map(|(key, _)| InstanceId::parse(key.strip_prefix(record::PREFIX)?)) {
            record::update(store, &id, change).await?;
        }
        Ok(())
    }

    /// The records under `prefix`, with their keys. A damaged one must not keep the others from being recovered.
    async fn readable<T: Decode>(&self, prefix: &str) -> Result<Vec<(String, T)>, BackupError> {
        let entries = self.dependencies.store.range(prefix).await?.entries;
        Ok(entries.iter().filter_map(|entry| Some((entry.key.clone(), records::decode(entry).ok()?.value))).collect())
    }
}
