//! Collects the evidence that shows whether a process continues the service's previous run, or may be running on a
//! clone of its host.

mod machine;

use std::{fs, os::unix::fs::MetadataExt, path::Path, sync::Arc, time::UNIX_EPOCH};

use anyhow::Result;
use cetcd_backup::DATA_DIR_PLACEHOLDER;
use cetcd_backup_storage::StoredBackups;
use cetcd_cluster::ClusterClient;
use cetcd_core::Entropy;
use cetcd_recovery::Tenure;
use cetcd_runtime_process::residents::find_data_dir_processes;
use cetcd_store::{
    Store,
    election::LEADER_KEY,
    ownership::{self, StartCircumstances},
    seal::Sealer,
};

use crate::{settings::Settings, storage, system::SystemEntropy};

const LOCK_FILE: &str = "serve.lock";

/// Loads the rights to backup storage that the store has recorded, without the restrictions that apply after a new
/// start.
pub(crate) async fn load_recorded(settings: &Settings, dir: &Path, store: &Arc<dyn Store>) -> Result<Arc<Tenure>> {
    let location = storage::identity(settings, dir)?;
    let mut run = [0; 8];
    SystemEntropy.fill(&mut run);
    Ok(Tenure::load(Arc::clone(store), storage::open_object_store(settings, dir)?, location, u64::from_le_bytes(run))
        .await?)
}

/// Loads the rights to backup storage for a command on the host. The command shares the rights of a running service. If
/// none runs, the command is treated like a start of the service.
pub async fn load_for_command(
    settings: &Settings,
    dir: &Path,
    store: &Arc<dyn Store>,
    sealer: &Sealer,
) -> Result<Arc<Tenure>> {
    let tenure = load_recorded(settings, dir, store).await?;
    if !is_service_running(dir, store.as_ref()).await? {
        tenure.apply_start(describe_start(settings, dir, store, sealer, &tenure).await?).await?;
    }
    Ok(tenure)
}

/// Whether a service runs on this store, here or on another replica.
pub async fn is_service_running(dir: &Path, store: &dyn Store) -> Result<bool> {
    let runs_here = !cetcd_host::processes_with_file_open(&dir.join(LOCK_FILE), &["serve"]).is_empty();
    Ok(runs_here || store.get(LEADER_KEY).await?.is_some())
}

/// Describes this start. Call it before any member is started.
pub(crate) async fn describe_start(
    settings: &Settings,
    dir: &Path,
    store: &Arc<dyn Store>,
    sealer: &Sealer,
    tenure: &Arc<Tenure>,
) -> Result<StartCircumstances> {
    let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
    let backups = StoredBackups::load(storage::dependencies(settings, dir, store, sealer, reader, tenure)?).await?;
    let (home, locations) = backups.recorded_locations().await?;
    let running = dir.canonicalize().and_then(|dir| find_data_dir_processes(&dir, &[])).unwrap_or_default();

    let machine = machine::describe_machine(settings, dir);
    let recorded = ownership::get(store.as_ref()).await?.machine;
    let is_copy = recorded.zip(machine.as_ref()).is_some_and(|(recorded, own)| machine::is_copy(&recorded, own));

    Ok(StartCircumstances {
        machine,
        is_copy,
        site: site_id(dir),
        has_processes: running.iter().any(|one| one.is_own && !one.is_released && one.doubt.is_none()),
        is_failover: false,
        is_private: storage::identity(settings, dir)?.starts_with(DATA_DIR_PLACEHOLDER),
        home,
        locations,
    })
}

/// Identifies this boot and data directory by the boot ID and the lock file's device, inode and creation time. A copy
/// of the directory gets another ID, even at the same path in a container.
fn site_id(dir: &Path) -> Option<String> {
    let boot = cetcd_host::boot_id().ok().filter(|id| !id.is_empty())?;
    let file = fs::metadata(dir.join(LOCK_FILE)).ok()?;
    // The creation time is included because inode numbers are reused. Not every file system records it.
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(format!("{boot}/{}/{}/{}", file.dev(), file.ino(), created.as_nanos()))
}
