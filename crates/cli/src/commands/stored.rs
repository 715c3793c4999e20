//! `cetcd snapshot download`, `verify` and `adopt`: read backups directly from storage, on the service's host. They use
//! the service's master key and settings, and work whether or not it runs.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Result, bail, ensure};
use cetcd_backup::Progress;
use cetcd_backup_storage::{Backups, StoredBackups};
use cetcd_cluster::ClusterClient;
use cetcd_core::{InstanceId, recorded::backup::Snapshot};
use cetcd_store::{Compare, Store, Txn, records};
use cetcd_text::command;
use indicatif::{ProgressBar, ProgressStyle};

use super::audit;
use crate::{
    Global,
    backups::{LATEST, no_good_snapshot},
    declaration::{CalledElsewhere, InstanceName, Parameters, Rare, Works},
    names,
    output::{Ui, inform, say, target::Reach},
};
use cetcd_server::{state, storage};

/// Leaves room for `-` and an object's ID of up to 64 characters in a name of at most 128.
const MAX_NAME_PREFIX_CHARS: usize = 63;

/// Which snapshot, and by which settings.
#[derive(Debug, clap::Args)]
pub struct Which {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Name of the snapshot, or latest
    #[arg(add = Parameters(&["SnapshotName"]))]
    name: String,
    /// The server's configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Writes a snapshot to a file.
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Download {
    #[command(flatten)]
    which: Which,
    /// File to write [default: NAME.db]
    #[arg(long, value_name = "FILE")]
    #[arg(add = CalledElsewhere(&["out", "write", "file"]))]
    to: Option<PathBuf>,
}

/// Checks every bit of a snapshot.
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Verify {
    #[command(flatten)]
    which: Which,
}

/// Makes known what is stored of an instance, and of which the service has no record.
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Adopt {
    /// IDs of the instances, which are also the names of their folders in backup storage
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    /// Bucket that contains the snapshots [default: the server's backup storage]
    #[arg(long, add = Rare, add = Parameters(&["CosBucketName"]))]
    bucket: Option<String>,
    /// The server's configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub fn download(global: &Global, download: &Download) -> Result<()> {
    let ui = &global.ui;
    let file_for = |name: &str| download.to.clone().unwrap_or_else(|| format!("{}.db", name.replace('/', "-")).into());
    let name = with_snapshot(global, &download.which, async |backups, snapshot, progress| {
        // Recorded first, because an interrupted download also reveals data.
        audit::record_snapshot(ui, &global.data_dir(), "snapshot download", &snapshot);
        backups.download(&snapshot, &file_for(&snapshot.name), &progress).await
    })?;
    say!(ui, "{}", file_for(&name).display())?;
    Ok(())
}

/// Reads a whole snapshot and verifies it.
pub fn verify(global: &Global, verify: &Verify) -> Result<()> {
    let name = with_snapshot(global, &verify.which, async |backups, snapshot, progress| {
        backups.verify(&snapshot, &progress).await
    })?;
    inform!(global.ui, "{}: {name} is intact", verify.which.id);
    Ok(())
}

/// Registers each complete snapshot in storage that has no record. A snapshot's encryption key is stored beside it,
/// sealed under the service's master key.
pub fn adopt(global: &Global, adopt: &Adopt) -> Result<()> {
    cetcd_store_admin::user::as_service_user(&global.data_dir(), || adopt_snapshots(global, adopt))
}

fn adopt_snapshots(global: &Global, adopt: &Adopt) -> Result<()> {
    let ui = &global.ui;
    cetcd_server::log::enable_omission_warnings();
    with_local_backups(global, adopt.config.as_deref(), async |backups, store| {
        let mut incomplete = 0;
        for text in &adopt.ids {
            let id = names::resolve_in_store(store.as_ref(), text).await?;
            let (mut new, mut known) = (0, 0);
            for snapshot in backups.list_snapshots(&id, adopt.bucket.as_deref()).await? {
                if let Some(trouble) = &snapshot.trouble {
                    inform!(ui, "{id}: skipped {}: {}", snapshot.name, trouble.reason);
                    incomplete += 1;
                    continue;
                }
                backups.remember_configured_location().await?;
                if let Some(snapshot) = register(ui, store.as_ref(), snapshot).await? {
                    audit::record_snapshot(ui, &global.data_dir(), "snapshot adopt", &snapshot);
                    new += 1;
                    say!(ui, "{}", snapshot.name)?;
                } else {
                    known += 1;
                }
            }
            if new + known + incomplete == 0 {
                bail!("no readable snapshot of {id} is in backup storage. Any unreadable ones are logged above");
            }
            match backups.read_ancestry(&id, adopt.bucket.as_deref()).await {
                Ok(found) => cetcd_store::ancestry::merge(store.as_ref(), &id, &found).await?,
                Err(error) => {
                    inform!(ui, "warning: {id}: {error}. Choose a snapshot by its name, not with `--at latest`");
                }
            }
            inform!(ui, "{id}: registered {new} snapshots; {known} were already registered");
            if new > 0 {
                inform!(
                    ui,
                    "Retention does not delete adopted snapshots. To delete one: {}",
                    ui.command(command!("snapshot delete", id, "NAME"))
                );
            }
        }

        // A running service polls an embedded store, and the next command may already name an adopted snapshot.
        tokio::time::sleep(cetcd_store::sqlite::Options::default().poll_interval * 2).await;
        if incomplete > 0 {
            bail!(
                "snapshots with missing data were not registered: {incomplete}. Finish copying the storage, then run the command again"
            );
        }
        Ok(())
    })
}

/// Records a stored snapshot as adopted. Returns `None` if it already has a record.
async fn register(ui: &Ui, store: &dyn Store, mut snapshot: Snapshot) -> Result<Option<Snapshot>> {
    let id = snapshot.instance.clone();
    let recorded = records::snapshots(store, &id).await?;
    if let Some(known) = recorded.iter().find(|known| known.value.object == snapshot.object) {
        if known.value.deleting {
            inform!(
                ui,
                "warning: {id}: {} is being deleted. To keep it, copy it into the storage again after that deletion.",
                known.value.name
            );
        }
        return Ok(None);
    }

    if recorded.iter().any(|known| known.value.name == snapshot.name) {
        let start: String = snapshot.name.chars().take(MAX_NAME_PREFIX_CHARS).collect();
        snapshot.name = format!("{start}-{}", snapshot.object);
    }
    snapshot.adopted = true;

    let key = records::snapshot_key(&id, &snapshot.name);
    let txn = Txn::new().when(Compare::absent(key)).then(records::put_snapshot(&snapshot));
    Ok(store.txn(txn).await?.succeeded.then_some(snapshot))
}

/// Opens the service's store and backup storage, and runs `work`. The service need not be running.
pub(super) fn with_local_backups(
    global: &Global,
    config: Option<&Path>,
    work: impl AsyncFnOnce(Arc<StoredBackups>, Arc<dyn Store>) -> Result<()>,
) -> Result<()> {
    let dir = global.data_dir();
    let settings = global.settings(config)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        let state = state::open_existing(&dir).await?;
        let (store, sealer): (Arc<dyn Store>, _) = (state.store, state.sealer);
        let admin = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = Arc::new(storage::open_backups(&settings, Path::new(&dir), &store, &sealer, admin).await?);
        work(backups, store).await
    })
}

/// Finds the snapshot, and shows the progress of `work`. Returns the snapshot's name.
fn with_snapshot(
    global: &Global,
    which: &Which,
    work: impl AsyncFnOnce(Arc<StoredBackups>, Snapshot, Progress) -> Result<(), cetcd_backup_storage::BackupError>,
) -> Result<String> {
    let mut name = String::new();
    with_local_backups(global, which.config.as_deref(), async |backups, store| {
        let id = names::resolve_in_store(store.as_ref(), &which.id).await?;
        let snapshot = find_snapshot(backups.as_ref(), store.as_ref(), &id, &which.name).await?;
        name.clone_from(&snapshot.name);

        let progress = Progress::default();
        let bar = transfer_progress_bar(snapshot.contents.as_ref().map_or(0, |contents| contents.bytes));
        let mut working = std::pin::pin!(work(Arc::clone(&backups), snapshot, progress.clone()));
        let done = loop {
            tokio::select! {
                done = &mut working => break done,
                () = tokio::time::sleep(Duration::from_millis(100)) => bar.set_position(progress.transferred_bytes()),
            }
        };
        bar.finish_and_clear();
        Ok(done?)
    })?;
    Ok(name)
}

/// Finds a snapshot by its record, or else in the storage. See [`LATEST`] for that name.
async fn find_snapshot(backups: &StoredBackups, store: &dyn Store, id: &InstanceId, name: &str) -> Result<Snapshot> {
    let recorded = records::get::<Snapshot>(store, &records::snapshot_key(id, name)).await?;
    if let Some(record) = recorded.as_ref().filter(|record| record.value.contents.is_some()) {
        return Ok(record.value.clone());
    }

    let mut candidates = backups.list_snapshots(id, None).await?;
    if let Some(found) = candidates.iter().find(|snapshot| snapshot.name == name) {
        return Ok(found.clone());
    }
    ensure!(
        name == LATEST && recorded.is_none(),
        "{id} has no snapshot {name}. List its snapshots with `{}`",
        command!("snapshot list", id)
    );

    // A record knows more than the storage, such as a failed restore test.
    for entry in store.range(&records::snapshot_key(id, "")).await?.entries {
        let snapshot: Snapshot = records::decode(&entry)?.value;
        candidates.retain(|stored| stored.object != snapshot.object);
        candidates.push(snapshot);
    }
    let newest = candidates.into_iter().filter(Snapshot::is_good).max_by(|a, b| a.sort_key().cmp(&b.sort_key()));
    Ok(newest.ok_or_else(|| no_good_snapshot(id.as_str()))?)
}

/// A progress bar with the bytes transferred, the speed and the remaining time.
pub fn transfer_progress_bar(bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("  {bytes} of {total_bytes}, {binary_bytes_per_sec}, {eta} left");
    ProgressBar::new(bytes).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
