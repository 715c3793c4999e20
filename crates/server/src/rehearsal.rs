//! Rehearses the loss of a host, from only the backup storage and the master key. It works on a scratch copy of the store,
//! changes no storage, and starts no part of the service. See `docs/design/store.md#rehearsals-and-a-second-site`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, bail};
use async_trait::async_trait;
use cetcd_backup::{ObjectStore, store::ReadOnlyStore};
use cetcd_backup_storage::{BackupExamination, Backups, RehearsalResult, StorageDependencies, StoredBackups};
use cetcd_cluster::ClusterClient;
use cetcd_core::{EtcdVersion, Instance, InstanceId, Status, recorded::backup::Snapshot};
use cetcd_etcd::{Binaries, Installer, flags, versions::Versions};
use cetcd_host::files::{private_dir, require_free_space};
use cetcd_recovery::{
    copies::{self, StoredCopy},
    fetch,
    files::{DiskFiles, HostFiles},
    recover::choice::{self, StoreHints},
};
use cetcd_store::{Store, records, seal::Sealer, state::recover};

use crate::{
    launcher::HostSoftware,
    serve::options::{versions, versions_in},
    settings::Settings,
    state, storage,
};

/// A store that was recovered into a scratch folder.
pub struct Rehearsal {
    /// The copy that was recovered.
    pub copy: StoredCopy,
    /// The newer copies that could not be opened.
    pub skipped: Vec<StoredCopy>,
    /// The newest copy of any other store in the same storage.
    pub other_store: Option<StoredCopy>,
    /// The stores that a recovery would ask a person to choose from. Empty if it would not ask.
    pub undecided: Vec<recover::Source>,
    /// The recovered store.
    pub store: Arc<dyn Store>,
    sealer: Sealer,
    storage: Arc<dyn ObjectStore>,
    backups: StoredBackups,
    installer: Arc<ScratchVersions>,
    software: Arc<HostSoftware>,
    folder: PathBuf,
}

fn read_only(objects: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
    ReadOnlyStore::wrap(objects, "a rehearsal writes nothing to backup storage".to_owned())
}

impl Rehearsal {
    /// Recovers the newest copy of the store into `folder`, which must be private. `dir` is the service's data directory.
    /// It need not exist, and is read only if it has the backups. `id` chooses among several stores.
    pub async fn begin(
        settings: &Settings,
        dir: &Path,
        keys: &[PathBuf],
        folder: &Path,
        id: Option<&str>,
    ) -> Result<Self> {
        let (location, storage) =
            (storage::location(settings, dir)?, read_only(storage::open_object_store(settings, dir)?));
        require_free_space(folder, 0)?;
        let fetched = fetch::newest_copies(storage.as_ref(), &DiskFiles { keys, work: folder }).await;
        let fetched = fetched.with_context(|| format!("cannot read the copies of the store in {location}"))?;
        let ranked = fetched.sources_best_first();
        let on_host =
            DiskFiles { keys, work: folder }.find_recoverable_stores(&[recover::local_copy_path(dir)]).sources;
        let clues = StoreHints { id, prefix: None, volumes: &state::members::instances_in(dir) };
        let (chosen, undecided) = match choice::choose_store(&ranked, &on_host, clues) {
            Ok(source) => (Some(source), Vec::new()),
            Err(stores) => (None, stores),
        };
        if let Some(id) = id.filter(|_| chosen.is_none() && !ranked.is_empty()) {
            let known: Vec<&str> = ranked.iter().map(|source| source.identity.as_str()).collect();
            bail!("{location} has no store {id} that the master key decrypts. It has {}", known.join(", "));
        }

        // A rehearsal changes nothing, so without evidence it tests the newest store, and warns of the others.
        let source = chosen.or(ranked.first());
        let Some((copy, source)) = source.and_then(|source| fetched.stored_copy_of(source)).zip(source) else {
            match fetched.listed.len() {
                0 => bail!(
                    "{location} has no copy of a store. Check `backup.url`, or finish copying the storage. If the service \
                     has only just reached this storage, try again in ten seconds"
                ),
                count => bail!(
                    "{location} has {count} copies of a store, and the master key decrypts none of them. If the key was \
                     rotated, pass the newest one with --key KEYFILE"
                ),
            }
        };
        let scratch = folder.join("store");
        private_dir(&scratch)?;
        recover::replace_store(&scratch, Some(source), None, 0, &scratch.join("replaced")).await?;
        let state::State { store, sealer, .. } = state::open_existing(&scratch).await?;
        let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let tenure = crate::tenure::load_recorded(settings, dir, &store).await?;
        let backups = StoredBackups::load(StorageDependencies {
            work_dir: folder.join(storage::WORK_DIR),
            fence: Box::new(read_only),
            ..storage::dependencies(settings, dir, &store, &sealer, reader, &tenure)?
        })
        .await?;
        backups.restrict_to_backup_url().await?;
        let downloads = versions_in(settings, folder.join("versions"))?;
        // Without a home directory, there is no folder of installed versions.
        let on_host = versions(settings).or_else(|_| versions_in(settings, folder.join("versions")))?;
        let installer =
            Arc::new(ScratchVersions { installed: on_host, downloads, may_download: settings.etcd.download });
        let software = HostSoftware::open(Arc::clone(&installer) as _, flags::command_arguments, folder).await;
        let mut skipped = fetched.skipped.clone();
        skipped.retain(|other| other.identity == copy.identity);
        let other_store = copies::newest_of_other_stores(&fetched.listed, &copy.identity).cloned();
        let (copy, folder) = (copy.clone(), folder.to_owned());
        Ok(Self { copy, skipped, other_store, undecided, store, sealer, storage, backups, installer, software, folder })
    }

    /// The instances that a recovery would bring back, with their status.
    pub async fn instances(&self) -> Result<Vec<(Instance, Status)>> {
        let mut all = Vec::new();
        for entry in &self.store.range(records::INSTANCES_PREFIX).await?.entries {
            let instance: Instance = records::decode(entry)?.value;
            let status = records::get::<Status>(self.store.as_ref(), &records::status_key(&instance.id)).await?;
            if !instance.spec.requests.is_leaving() {
                all.push((instance, status.map_or_default(|record| record.value)));
            }
        }
        Ok(all)
    }

    /// Returns the instances that the store does not know, but that have a backup newer than every snapshot in its
    /// records. Such instances show that the copy of the store is out of date.
    pub async fn unrecorded_instances(&self) -> Result<Vec<InstanceId>> {
        let (mut known, mut newest) = (Vec::new(), None);
        for entry in &self.store.range(records::SNAPSHOTS_PREFIX).await?.entries {
            let snapshot: Snapshot = records::decode(entry)?.value;
            newest = newest.max(Some(snapshot.taken_at()));
            known.push(snapshot.instance);
        }
        let mut unrecorded = Vec::new();
        for id in fetch::instances_with_backups(self.storage.as_ref(), std::slice::from_ref(&self.sealer)).await? {
            if !known.contains(&id)
                && self.store.get(&records::instance_key(&id)).await?.is_none()
                && self
                    .backups
                    .list_snapshots(&id, None)
                    .await?
                    .iter()
                    .any(|snapshot| Some(snapshot.taken_at()) > newest)
            {
                unrecorded.push(id);
            }
        }
        Ok(unrecorded)
    }

    /// Lists an instance's backups and chooses its newest data.
    pub async fn examine_backups(&self, instance: &Instance, status: &Status) -> Result<BackupExamination> {
        Ok(self.backups.examine_backups(instance, status).await?)
    }

    /// Fails unless the scratch folder has room for `bytes` and a reserve.
    pub fn require_room(&self, bytes: u64) -> Result<()> {
        Ok(require_free_space(&self.folder, bytes)?)
    }

    /// Restores the data that `examined` chose into a temporary member. See [`StoredBackups::rehearse`] for `copy`.
    pub async fn test_restore(
        &self,
        instance: &Instance,
        examined: &BackupExamination,
        copy: Option<&Path>,
    ) -> Result<RehearsalResult> {
        self.require_room(examined.needed_bytes)?;
        let installed = self.installer.installed();
        Ok(Box::pin(self.backups.rehearse(instance, examined, self.software.as_ref(), &installed, copy)).await?)
    }
}

/// Uses the installed etcd versions, and downloads others into the scratch folder.
struct ScratchVersions {
    installed: Versions,
    downloads: Versions,
    may_download: bool,
}

#[async_trait]
impl Installer for ScratchVersions {
    fn binaries(&self, version: &EtcdVersion) -> Option<Binaries> {
        self.installed.binaries(version).or_else(|| self.downloads.binaries(version))
    }

    async fn install(&self, version: &EtcdVersion) -> cetcd_etcd::Result<Binaries> {
        match self.downloads.install(version).await {
            // With downloads off, the error must name a folder that outlasts the rehearsal.
            Err(cetcd_etcd::Error::NotInstalled { .. }) if !self.may_download => self.installed.install(version).await,
            outcome => outcome,
        }
    }

    fn installed(&self) -> Vec<EtcdVersion> {
        self.installed.installed()
    }

    fn available(&self) -> Vec<EtcdVersion> {
        self.installed.available()
    }
}
