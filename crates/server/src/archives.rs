//! Connects the controller's WAL archives to this host's processes and to the API's handlers.

mod programs;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::Result;
use cetcd_archive::{
    Archive, Catalog, ConfigFileKey, UploadRefusal, UploadTrial, VerificationResults, record::ArchiveRecord,
};
use cetcd_backup_storage::StoredBackups;
use cetcd_controller::{
    World,
    archives::{Archives, Dependencies},
};
use cetcd_core::{InstanceId, desired::default_archive::Disk};
use cetcd_runtime::{WorkloadPrograms, Workloads};
use cetcd_runtime_process::{ProcessWorkloads, WorkloadOptions};
use cetcd_service::VerificationError;
use cetcd_store::{Store, view::View};

pub use self::programs::run_archiver;
pub(crate) use self::programs::{KeySource, ProgramsWithArchiver};
use crate::{serve::options::cetcd_command, settings::Settings, verifications::Verifications};

/// Adopts the archivers that run in the data directory `dir`.
pub(crate) async fn open(
    settings: &Settings,
    dir: &Path,
    world: World,
    store: Arc<dyn Store>,
    view: Arc<View>,
    backups: Arc<StoredBackups>,
) -> Result<Arc<Archives>> {
    let root = dir.join("runtime");
    let key = KeySource::Given(ConfigFileKey::derived_from(&world.sealer.derive_key(b"the files of an archiver")));
    let programs: Arc<dyn WorkloadPrograms> = Arc::new(ProgramsWithArchiver::new(&root, key, None)?);
    let mut local: Option<Arc<dyn Workloads>> = None;
    if settings.runtime.remote_agent()?.is_none() {
        let session_wrapper = Some(cetcd_command(&["exec-session", "--"])?);
        let options = WorkloadOptions::new(root.join("archivers"), Arc::clone(&programs));
        local = Some(ProcessWorkloads::open(WorkloadOptions { session_wrapper, ..options }).await?);
    }
    let (interval, spool_bytes) =
        (Duration::from_millis(settings.backup.archive_interval_ms), settings.backup.archive_spool_mib << 20);
    let watchers_dir = root.join("watchers");
    let archives = Archives::new(Dependencies {
        world,
        store,
        view,
        backups,
        local,
        programs,
        watchers_dir,
        interval,
        spool_bytes,
    });
    // Until the archives' records are loaded, an instance that has an archive could be reported as having no backups.
    archives.refresh_cached_records().await;
    Ok(archives)
}

/// The archives as the API's handlers use them.
pub(crate) struct ApiArchives {
    archives: Arc<Archives>,
    verifications: Verifications<VerificationResults>,
    is_default: bool,
}

impl ApiArchives {
    pub fn new(archives: Arc<Archives>, settings: &Settings) -> Self {
        Self { archives, verifications: Verifications::default(), is_default: settings.backup.archive }
    }
}

fn unavailable(error: cetcd_controller::Error) -> cetcd_archive::Error {
    cetcd_archive::Error::Unavailable(error.to_string())
}

#[async_trait::async_trait]
impl cetcd_service::Archives for ApiArchives {
    async fn open(&self, id: &InstanceId) -> cetcd_archive::Result<Option<Archive>> {
        self.archives.open(id).await.map_err(unavailable)
    }

    async fn list(&self, id: &InstanceId, save: bool) -> cetcd_archive::Result<(ArchiveRecord, Catalog)> {
        self.archives.list(id, save).await.map_err(unavailable)
    }

    async fn check_versions(&self, id: &InstanceId, record: &mut ArchiveRecord) {
        self.archives.check_versions(id, record).await;
    }

    async fn verify(&self, id: &InstanceId) -> cetcd_archive::Result<VerificationResults> {
        let (archives, own) = (Arc::clone(&self.archives), id.clone());
        let read = async move { archives.verify(&own).await.map_err(|error| VerificationError(error.to_string())) };
        self.verifications.run(id.as_str(), read).await.map_err(|error| cetcd_archive::Error::Unavailable(error.0))
    }

    fn cached_record(&self, id: &InstanceId) -> Option<ArchiveRecord> {
        self.archives.cached_record(id)
    }

    fn add_live_state(&self, id: &InstanceId, record: &mut ArchiveRecord) {
        self.archives.add_unstored_state(id, record);
    }

    fn can_run_archiver(&self, in_pods: bool) -> bool {
        self.archives.can_run_archiver(in_pods)
    }

    async fn try_uploads(&self, in_pods: bool, bucket: Option<&str>) -> Result<UploadTrial, UploadRefusal> {
        self.archives.try_uploads(in_pods, bucket).await
    }

    async fn disk(&self, bucket: Option<&str>) -> Option<Disk> {
        self.archives.disk(bucket).await
    }

    fn is_enabled_by_default(&self) -> bool {
        self.is_default
    }
}
