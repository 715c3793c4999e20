//! Opens the backup storage that the settings name.

use std::{path::Path, sync::Arc};

use anyhow::{Context, Result};
use cetcd_backup::{Location, ObjectStore, store};
use cetcd_backup_storage::{Backups, StorageDependencies, StoredBackups};
use cetcd_cluster::ClusterClient;
use cetcd_core::{
    InstanceId,
    base::clock::SystemClock,
    recorded::backup::{Finding, Snapshot},
};
use cetcd_recovery::{StoreCopies, Tenure, fence};
use cetcd_service::{AnalysisRequest, AnalysisState, BackupStorage, TransferProgress, VerificationError};
use cetcd_store::{Store, seal::Sealer};

use crate::{
    analyses::Analyses, archives::ApiArchives, settings::Settings, system::SystemEntropy, verifications::Verifications,
};

/// The folder in the data directory for snapshots that are being restored or tested.
pub const WORK_DIR: &str = "backup-work";

/// The storage that backups go to.
pub fn open_object_store(settings: &Settings, dir: &Path) -> Result<Arc<dyn ObjectStore>> {
    let (location, credentials) = location_and_credentials(settings, &std::path::absolute(dir)?)?;
    store::open_rotating(&location, credentials, settings.backup.upload_options(), known_folder(settings, dir)?)
        .context("`backup.url`")
}

/// The folder of the backup storage. `None` if the storage is a bucket.
pub fn known_folder(settings: &Settings, dir: &Path) -> Result<Option<store::KnownFolder>> {
    let dir = std::path::absolute(dir)?;
    Ok(store::KnownFolder::for_location(&location(settings, &dir)?, &dir))
}

/// The location of the backup storage.
pub fn location(settings: &Settings, dir: &Path) -> Result<Location> {
    settings
        .backup
        .url
        .as_deref()
        .map_or_else(|| Ok(Location::in_data_dir(dir)), Location::parse)
        .context("`backup.url`")
}

/// The name by which the store's records identify the backup storage.
pub fn identity(settings: &Settings, dir: &Path) -> Result<String> {
    let dir = std::path::absolute(dir)?;
    Ok(location(settings, &dir)?.identity(&dir))
}

fn location_and_credentials(settings: &Settings, dir: &Path) -> Result<(Location, store::CredentialSource)> {
    Ok((location(settings, dir)?, settings.backup.credentials()?))
}

/// Opens the backups for a command on the host.
pub async fn open_backups(
    settings: &Settings,
    dir: &Path,
    store: &Arc<dyn Store>,
    sealer: &Sealer,
    reader: Arc<ClusterClient>,
) -> Result<StoredBackups> {
    let tenure = Box::pin(crate::tenure::load_for_command(settings, dir, store, sealer)).await?;
    Ok(StoredBackups::load(dependencies(settings, dir, store, sealer, reader, &tenure)?).await?)
}

pub(crate) fn dependencies(
    settings: &Settings,
    dir: &Path,
    store: &Arc<dyn Store>,
    sealer: &Sealer,
    reader: Arc<ClusterClient>,
    tenure: &Arc<Tenure>,
) -> Result<StorageDependencies> {
    let dir = &std::path::absolute(dir)?;
    let (location, credentials) = location_and_credentials(settings, dir)?;
    let copies = StoreCopies::new(Arc::clone(store), tenure.home_storage());
    Ok(StorageDependencies {
        store: Arc::clone(store),
        sealer: sealer.clone(),
        reader,
        work_dir: dir.join(WORK_DIR),
        data_dir: dir.clone(),
        location,
        credentials,
        pod_credentials: settings.backup.pod_credentials(),
        uploads: settings.backup.upload_options(),
        fence: Box::new(move |objects| fence::wrap(&copies, objects)),
        tenure: Arc::clone(tenure),
        clock: Arc::new(SystemClock),
        entropy: Arc::new(SystemEntropy),
    })
}

/// Backup storage as the API's handlers read it.
pub struct ApiBackupStorage(Arc<StoredBackups>, Arc<Analyses>, Verifications, ApiArchives);

impl ApiBackupStorage {
    /// Reads from `backups`.
    pub(crate) fn new(backups: Arc<StoredBackups>, archives: ApiArchives) -> Self {
        Self(Arc::clone(&backups), Analyses::new(backups), Verifications::default(), archives)
    }
}

#[async_trait::async_trait]
impl BackupStorage for ApiBackupStorage {
    async fn is_possible_clone(&self) -> bool {
        // Only the leader's loops keep the rights up to date.
        let tenure = self.0.tenure();
        tenure.refresh_rights().await.is_err() || tenure.is_possible_clone()
    }

    async fn list(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
    ) -> Result<Vec<Snapshot>, cetcd_service::ListingError> {
        self.0.list_snapshots(instance, bucket).await.map_err(|error| cetcd_service::ListingError(error.into()))
    }

    async fn ancestry(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
    ) -> Result<cetcd_core::recorded::lineage::ancestry::Ancestry, cetcd_service::ListingError> {
        self.0.read_ancestry(instance, bucket).await.map_err(|error| cetcd_service::ListingError(error.into()))
    }

    fn archives(&self) -> Option<&dyn cetcd_service::Archives> {
        Some(&self.3)
    }

    async fn locate(&self, snapshot: &Snapshot) -> Finding {
        self.0.locate_one(snapshot).await
    }

    async fn verify(&self, snapshot: &Snapshot) -> Result<(), VerificationError> {
        let (backups, owned) = (Arc::clone(&self.0), snapshot.clone());
        let read = async move {
            let verified = backups.read_back(&owned).await;
            verified.map_err(|error| VerificationError(error.reason))
        };
        self.2.run(&snapshot.object, read).await
    }

    async fn analyze(&self, request: AnalysisRequest) -> AnalysisState {
        self.1.poll(request).await
    }

    fn transfer_progress(&self, what: &str) -> Option<TransferProgress> {
        self.0
            .transfer_progress(what)
            .map(|progress| TransferProgress { bytes: progress.transferred_bytes(), expected: progress.total() })
    }
}
