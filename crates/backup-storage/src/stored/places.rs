//! The locations that backups are in: the configured one, and the earlier ones with their credentials.

use std::{
    path::PathBuf,
    sync::{Arc, PoisonError, atomic::Ordering},
    time::Duration,
};

use cetcd_backup::{
    DATA_DIR_PLACEHOLDER, Location, ObjectStore, Repository,
    store::{self, Credentials, KnownFolder, UploadOptions},
};
use cetcd_core::recorded::backup::{Snapshot, StorageFailure};
use cetcd_store::{
    MAX_CONFLICT_ATTEMPTS, Txn,
    records::{self, BACKUP_LOCATIONS_KEY, SNAPSHOTS_PREFIX},
    retry,
};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{StorageDependencies, StoredBackups, search::with_storage_timeout};
use crate::{BackupError, Cause};

/// If a routine probe takes longer than this, a full probe runs to find the error.
const ROUTINE_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

const STORAGE_FULL_HINT: &str = ". Retention and deletions wait too, because the service must first write a small object \
    to check that no other service uses the storage. Free some space there. If you cannot, and this host is not a clone, \
    stop the service and run `cetcd store recover --keep-current --force`";

/// An opened location.
#[derive(Clone)]
pub(super) struct OpenedLocation {
    /// The location as snapshot records name it.
    pub name: String,
    pub objects: Arc<dyn ObjectStore>,
    /// The same objects without the fence, so that many can be changed after one check.
    pub unfenced: Arc<dyn ObjectStore>,
    pub repository: Repository,
    /// Whether it belongs to another service. Its objects can then only be read.
    pub is_foreign: bool,
}

/// A value of `backup.url` that worked, with the credentials and options that it worked with.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct KnownLocation {
    pub location: Location,
    pub credentials: Option<Credentials>,
    pub uploads: UploadOptions,
}

/// The stored form of [`KnownLocation`]. The whole list is sealed.
#[derive(Serialize, Deserialize)]
struct Entry {
    url: String,
    /// The access key ID, the secret and the session token.
    credentials: Option<(String, String, Option<String>)>,
    #[serde(default)]
    uploads: UploadOptions,
}

impl StoredBackups {
    /// Opens a location. Every [`ObjectStore`] that backups use is opened here.
    pub(super) fn open_location(
        &self,
        location: &Location,
        credentials: Option<&Credentials>,
        uploads: &UploadOptions,
    ) -> Result<OpenedLocation, BackupError> {
        let wanted =
            KnownLocation { location: location.clone(), credentials: credentials.cloned(), uploads: uploads.clone() };
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        if self.take_change_of_rights() {
            opened.clear();
            self.request_probe();
        }
        if let Some((_, place)) = opened.iter().find(|(known, _)| *known == wanted) {
            return Ok(place.clone());
        }
        if wanted.credentials == self.dependencies.credentials.current() {
            // Drop the entries for this location's older credentials. Each rotation would otherwise leave a storage
            // client behind.
            opened.retain(|(known, _)| known.location != *location);
        }
        let plain = store::open_with_options(location, credentials, uploads, self.known_folder().as_ref())?;
        let objects = self.gate_by_rights(&wanted, (self.dependencies.fence)(Arc::clone(&plain)));
        let unfenced = self.gate_by_rights(&wanted, plain);
        let (clock, entropy) = (Arc::clone(&self.dependencies.clock), Arc::clone(&self.dependencies.entropy));
        let repository = Repository::new(Arc::clone(&objects), clock, entropy);
        let (name, is_foreign) = (self.location_name(location), self.is_foreign(location));
        let place = OpenedLocation { name, objects, unfenced, repository, is_foreign };
        opened.push((wanted, place.clone()));
        Ok(place)
    }

    /// Where new backups for `bucket` go.
    pub(super) fn open_write_location(&self, bucket: Option<&str>) -> Result<OpenedLocation, BackupError> {
        self.open_with_configured_access(&self.location_for(bucket)?)
    }

    /// Opens a location with the configured credentials and options.
    pub(super) fn open_with_configured_access(&self, location: &Location) -> Result<OpenedLocation, BackupError> {
        let KnownLocation { credentials, uploads, .. } = self.configured_location();
        self.open_location(location, credentials.as_ref(), &uploads)
    }

    /// The name of the location that new backups for `bucket` go to.
    pub fn write_location_name(&self, bucket: Option<&str>) -> Result<String, BackupError> {
        Ok(self.location_name(&self.location_for(bucket)?))
    }

    pub(super) fn location_name(&self, location: &Location) -> String {
        Some(self.identity_of(location))
            .filter(|name| name.starts_with(DATA_DIR_PLACEHOLDER))
            .unwrap_or_else(|| location.to_string())
    }

    pub(super) fn location_from_name(&self, name: &str) -> Result<Location, BackupError> {
        match name.strip_prefix(DATA_DIR_PLACEHOLDER) {
            Some(folder) => Ok(Location::Folder(self.dependencies.data_dir.join(PathBuf::from(folder)))),
            None => Ok(Location::parse(name)?),
        }
    }

    /// The locations to look for a snapshot in: the recorded one, the configured one, earlier ones, the default folder.
    pub(super) fn candidate_locations(&self, snapshot: &Snapshot, known: &[KnownLocation]) -> Vec<String> {
        let default = Location::in_data_dir(&self.dependencies.data_dir);
        let earlier = known.iter().map(|known| &known.location);
        let mut names: Vec<String> = snapshot.location.iter().cloned().collect();
        names.extend(self.write_location_name(snapshot.bucket.as_deref()).ok().filter(|name| !names.contains(name)));
        for base in [&self.dependencies.location].into_iter().chain(earlier).chain([&default]) {
            let name = in_bucket(base, snapshot.bucket.as_deref()).map(|location| self.location_name(&location));
            names.extend(name.ok().filter(|name| !names.contains(name)));
        }
        names
    }

    /// Opens a location with each set of credentials that may fit, the most likely first. Credentials are sent only to
    /// the storage service that they were configured for.
    pub(super) fn open_with_each_credential(
        &self,
        name: &str,
        bucket: Option<&str>,
        known: &[KnownLocation],
    ) -> Result<Vec<OpenedLocation>, BackupError> {
        // Stored credentials must not hide that the configured ones are wrong.
        if self.write_location_name(bucket).is_ok_and(|configured| configured == name) {
            return Ok(vec![self.open_write_location(bucket)?]);
        }
        let location = self.location_from_name(name)?;
        if matches!(location, Location::Folder(_)) {
            return Ok(vec![self.open_location(&location, None, &UploadOptions::default())?]);
        }
        let current = self.configured_location();
        let own = known.iter().filter(|known| in_bucket(&known.location, bucket).is_ok_and(|own| own == location));
        let related = [&current].into_iter().chain(known).filter(|known| known.location.is_same_service(&location));
        let mut tried: Vec<&KnownLocation> = Vec::new();
        for way in own.chain(related) {
            if !tried.iter().any(|other| other.credentials == way.credentials) {
                tried.push(way);
            }
        }
        if tried.is_empty() {
            let reason = "the service has no credentials for this location; pass them to `cetcd snapshot move --from`"
                .to_owned();
            return Err(BackupError { reason, cause: Cause::Denied });
        }
        tried.iter().map(|way| self.open_location(&location, way.credentials.as_ref(), &tried[0].uploads)).collect()
    }

    pub(super) fn configured_location(&self) -> KnownLocation {
        let StorageDependencies { credentials, uploads, .. } = &self.dependencies;
        KnownLocation { location: self.home(), credentials: credentials.current(), uploads: uploads.clone() }
    }

    /// The locations that were used, the latest first, and the revision of that list.
    pub(super) async fn known_locations(&self) -> Result<(Vec<KnownLocation>, u64), BackupError> {
        self.refresh_rights().await?;
        let Some(stored) = self.dependencies.store.get(BACKUP_LOCATIONS_KEY).await? else { return Ok((Vec::new(), 0)) };
        let plain = self.dependencies.sealer.open(BACKUP_LOCATIONS_KEY, &stored.value)?;
        // The parser's message may quote a secret.
        let damaged = |_| BackupError { reason: format!("cannot parse {BACKUP_LOCATIONS_KEY}"), cause: Cause::Passing };
        let entries: Vec<Entry> = serde_json::from_slice(&plain).map_err(damaged)?;
        let known = |entry: Entry| {
            let credentials = entry.credentials.map(|(access_key_id, secret, token)| Credentials {
                access_key_id,
                secret_access_key: secret.into(),
                session_token: token.map(Into::into),
            });
            Ok(KnownLocation { location: Location::parse(&entry.url)?, credentials, uploads: entry.uploads })
        };
        Ok((entries.into_iter().map(known).collect::<Result<_, BackupError>>()?, stored.mod_revision))
    }

    pub(super) async fn update_known_locations(
        &self,
        change: impl Fn(&mut Vec<KnownLocation>) + Send + Sync,
    ) -> Result<(), BackupError> {
        let changed = retry(MAX_CONFLICT_ATTEMPTS, || async {
            let (before, revision) = self.known_locations().await?;
            let mut after = before.clone();
            change(&mut after);
            if after == before {
                return Ok(Some(()));
            }
            let entry = |known: KnownLocation| Entry {
                url: known.location.to_string(),
                uploads: known.uploads,
                credentials: known.credentials.map(|given| {
                    let token = given.session_token.map(|token| token.to_string());
                    (given.access_key_id, given.secret_access_key.to_string(), token)
                }),
            };
            let plain = Zeroizing::new(records::encode(&after.into_iter().map(entry).collect::<Vec<_>>()));
            let txn = Txn::new().replace_secret(&self.dependencies.sealer, BACKUP_LOCATIONS_KEY, &plain, revision);
            Ok::<_, BackupError>(self.dependencies.store.txn(txn).await?.succeeded.then_some(()))
        });
        changed.await?.ok_or_else(|| BackupError {
            reason: "the list of backup locations keeps changing; try again".to_owned(),
            cause: Cause::Passing,
        })
    }

    async fn remember_location(&self, used: KnownLocation) -> Result<(), BackupError> {
        // The default folder is always searched.
        if used.location == Location::in_data_dir(&self.dependencies.data_dir) {
            return Ok(());
        }
        let replace = |all: &mut Vec<KnownLocation>| {
            if !all.contains(&used) {
                all.retain(|known| known.location != used.location);
                all.insert(0, used.clone());
            }
        };
        self.update_known_locations(replace).await
    }

    /// Keeps the configured location readable after `backup.url` changes. Call it only after the storage has accepted the
    /// credentials, so that wrong ones never replace right ones.
    pub async fn remember_configured_location(&self) -> Result<(), BackupError> {
        self.remember_location(self.configured_location()).await
    }

    /// Adds a location to look for snapshots in, after checking that it can be listed. Without `credentials`, those known
    /// for the same storage service are used, or else the configured ones if that reveals no secret.
    pub async fn add_location(&self, location: Location, credentials: Option<Credentials>) -> Result<(), BackupError> {
        let (known, _) = self.known_locations().await?;
        let own = known.iter().find(|known| known.location == location);
        let uploads = own.map_or_default(|known| known.uploads.clone());
        let related = known.into_iter().filter(|known| known.location.is_same_service(&location));
        let current =
            Some(self.configured_location()).filter(|current| current.location.may_share_credentials_with(&location));
        let mut choices: Vec<Option<Credentials>> = match (&location, credentials) {
            (Location::Folder(_), _) => vec![None],
            (_, Some(given)) => vec![Some(given)],
            (_, None) => current.into_iter().chain(related).map(|known| known.credentials).collect(),
        };
        if choices.is_empty() {
            choices.push(None);
        }
        while let Some(credentials) = choices.pop() {
            match self.open_location(&location, credentials.as_ref(), &uploads)?.objects.list("probe/").await {
                Ok(_) => return self.remember_location(KnownLocation { location, credentials, uploads }).await,
                Err(error) if choices.is_empty() => return Err(error.into()),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Drops the earlier locations that no snapshot or archive is in, with their credentials. Keeps all of them while any
    /// snapshot has not been found.
    pub(crate) async fn forget_unused_locations(&self) -> Result<(), BackupError> {
        let (known, _) = self.known_locations().await?;
        let in_use = [self.dependencies.location.clone(), self.home()];
        let mut unused: Vec<KnownLocation> =
            known.into_iter().filter(|known| !in_use.contains(&known.location)).collect();
        if unused.is_empty() {
            return Ok(());
        }
        for entry in &self.dependencies.store.range(SNAPSHOTS_PREFIX).await?.entries {
            let snapshot: Snapshot = records::decode(entry)?.value;
            if snapshot.contents.is_some() && (snapshot.location.is_none() || snapshot.trouble.is_some()) {
                return Ok(());
            }
            let name = |known: &KnownLocation| {
                in_bucket(&known.location, snapshot.bucket.as_deref()).ok().map(|at| self.location_name(&at))
            };
            unused.retain(|known| snapshot.location.is_none() || name(known) != snapshot.location);
        }
        for (_, archive) in cetcd_archive::record::all(self.dependencies.store.as_ref()).await? {
            for place in archive.locations {
                let is_there = |at: Location| self.location_name(&at) == place.name;
                unused.retain(|known| !in_bucket(&known.location, place.bucket.as_deref()).is_ok_and(is_there));
            }
        }
        self.update_known_locations(|all| all.retain(|known| !unused.contains(known))).await
    }

    /// Lists, writes, reads and deletes a small object where new backups for `bucket` go. Changes nothing in the store.
    pub async fn check_storage(&self, bucket: Option<&str>) -> Result<(), StorageFailure> {
        let now = self.dependencies.clock.now();
        let failure =
            |reason, writable| StorageFailure { bucket: bucket.map(str::to_owned), since: now, reason, writable };
        self.refresh_rights().await.map_err(|error| failure(error.reason, false))?;
        // A service that is known to be a copy must not write even a probe to the original service's location.
        if self.rights().must_yield {
            self.tenure().resolve_ownership().await.map_err(|error| failure(error.to_string(), false))?;
        }
        let mut place = self.open_write_location(bucket).map_err(|error| failure(error.reason, false))?;
        // This service must first check whether the earlier service still uses the storage. That check fails for the
        // same causes as a probe.
        if self.rights().must_ask {
            // This probe bypasses the fence, so it must be repeated.
            self.request_probe();
            let KnownLocation { credentials, uploads, .. } = self.configured_location();
            let known = self.known_folder();
            let open =
                |location| Ok(store::open_with_options(&location, credentials.as_ref(), &uploads, known.as_ref())?);
            let opened = self.location_for(bucket).and_then(open);
            place.objects = opened.map_err(|error| failure(error.reason, false))?;
        }
        let probed = store::probe(place.objects.as_ref(), &self.probe_token, now).await;
        probed.map_err(|failed| {
            let is_full = matches!(failed.error, cetcd_backup::Error::Full { .. });
            let remedy = if is_full && self.tenure().must_writes_wait(false) { STORAGE_FULL_HINT } else { "" };
            failure(format!("{}: {}{remedy}", place.name, failed.error), failed.writable)
        })
    }

    /// Like `check_storage`, and remembers the configured location if it accepted the object. With `is_routine`, a
    /// cheaper probe is tried first.
    pub(crate) async fn probe(&self, bucket: Option<&str>, is_routine: bool) -> Result<(), StorageFailure> {
        let still_works = is_routine && self.passes_routine_probe(bucket).await;
        let checked = if still_works { Ok(()) } else { self.check_storage(bucket).await };
        if checked.as_ref().err().is_none_or(|failure| failure.writable)
            && let Err(error) = self.remember_configured_location().await
        {
            tracing::warn!(%error, "cannot record the backup location");
        }
        checked
    }

    async fn passes_routine_probe(&self, bucket: Option<&str>) -> bool {
        if self.refresh_rights().await.is_err() || self.rights().must_ask {
            return false;
        }
        let Ok(place) = self.open_write_location(bucket) else { return false };

        let probe = store::probe_again(place.objects.as_ref(), place.unfenced.as_ref(), &self.probe_token);
        matches!(tokio::time::timeout(ROUTINE_PROBE_TIMEOUT, probe).await, Ok(Ok(())))
    }

    /// The folder of `backup.url`, unless that names a bucket.
    pub fn known_folder(&self) -> Option<KnownFolder> {
        KnownFolder::for_location(&self.dependencies.location, &self.dependencies.data_dir)
    }

    /// Adopts the folder of `backup.url` if none is recorded, and asks for a probe if the recorded one is unavailable.
    pub(crate) async fn check_backup_folder(&self) {
        let Some(folder) = self.known_folder() else { return };
        let checked = with_storage_timeout(async {
            self.refresh_rights().await?;
            if !self.rights().must_ask {
                folder.adopt_current_folder(self.dependencies.entropy.as_ref()).await?;
            }
            Ok::<_, BackupError>(folder.check().await?)
        });
        if checked.await.is_err() {
            self.request_probe();
        }
    }

    /// Whether a request to the storage has failed since the last call.
    pub(crate) fn take_probe_request(&self) -> bool {
        self.is_suspect.swap(false, Ordering::Relaxed)
    }

    pub(super) fn request_probe(&self) {
        self.is_suspect.store(true, Ordering::Relaxed);
    }
}

pub(super) fn in_bucket(location: &Location, bucket: Option<&str>) -> Result<Location, BackupError> {
    Ok(bucket.map_or_else(|| Ok(location.clone()), |bucket| location.with_bucket(bucket))?)
}
