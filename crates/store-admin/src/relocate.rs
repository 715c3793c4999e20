//! `cetcd snapshot move`: copies snapshots and WAL archives from earlier locations to `backup.url`.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context, Result, ensure};
use cetcd_backup::{Progress, store};
use cetcd_backup_storage::{ArchiveSources, MovedArchive, SnapshotMoveOutcome, StoredBackups};
use cetcd_core::{InstanceId, recorded::backup::Snapshot};
use cetcd_server::{
    command::{Output, audit, signals::stop_signal},
    inform,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{Store, records};
use futures::StreamExt;
use serde_json::{Value, json};

use crate::names;

/// Stands for an archive in the report. No snapshot can have this name.
const ARCHIVE_LABEL: &str = "(WAL archive)";
const MAX_CONCURRENT_ARCHIVE_MOVES: usize = 4;

/// Returns a result for each snapshot, and for each location of an archive. Fails only if it is interrupted.
pub async fn move_backups(
    ui: &dyn Output,
    dir: &Path,
    backups: &StoredBackups,
    snapshots: &[Snapshot],
    archives: &[InstanceId],
    sources: ArchiveSources<'_>,
) -> Result<Vec<Value>> {
    let stop = stop_signal()?;
    let work = async {
        let mut moved = move_snapshots(ui, dir, backups, snapshots).await;
        moved.extend(move_archives(ui, dir, backups, archives, sources).await);
        moved
    };
    let moved = tokio::select! {
        moved = Box::pin(work) => Some(moved),
        () = stop => None,
    };
    store::wait_for_aborts().await;
    moved.context("interrupted; nothing was lost. Run the command again to continue")
}

/// The number of results of [`move_backups`] that are failures.
pub fn count_failures(results: &[Value]) -> usize {
    results.iter().filter(|one| one["Result"] == "failed").count()
}

/// The snapshots of all instances that are in storage, the newest first.
pub(crate) async fn stored_snapshots(store: &dyn Store) -> Result<Vec<Snapshot>> {
    let mut all = Vec::new();
    for entry in &store.range(records::SNAPSHOTS_PREFIX).await?.entries {
        all.push(records::decode::<Snapshot>(entry)?.value);
    }
    all.retain(Snapshot::is_stored);
    all.sort_by(|a, b| b.sort_key().cmp(&a.sort_key()));
    Ok(all)
}

/// Returns the stored snapshots of the named instances, newest first, and the IDs of those instances that have an
/// archive.
pub async fn select_backups(store: &dyn Store, wanted: &[String]) -> Result<(Vec<Snapshot>, Vec<InstanceId>)> {
    let mut archives: Vec<InstanceId> =
        cetcd_archive::record::all(store).await?.into_iter().map(|(id, _)| id).collect();
    let mut all = stored_snapshots(store).await?;
    let mut ids = BTreeSet::new();
    for name in wanted {
        let id = names::resolve_in_store(store, name).await?;
        let is_known = !records::snapshots(store, &id).await?.is_empty()
            || archives.contains(&id)
            || store.get(&records::instance_key(&id)).await?.is_some();
        ensure!(is_known, "the service has no record of {id}; `cetcd snapshot adopt {id}` registers its snapshots");
        ids.insert(id);
    }
    all.retain(|snapshot| ids.is_empty() || ids.contains(&snapshot.instance));
    archives.retain(|id| ids.is_empty() || ids.contains(id));
    Ok((all, archives))
}

async fn move_snapshots(ui: &dyn Output, dir: &Path, backups: &StoredBackups, snapshots: &[Snapshot]) -> Vec<Value> {
    let mut results = Vec::new();
    for snapshot in snapshots {
        let (result, from, error) = match backups.relocate(snapshot, &Progress::default()).await {
            Ok(SnapshotMoveOutcome::From(source)) => ("moved", source, String::new()),
            Ok(SnapshotMoveOutcome::AlreadyThere) => ("unchanged", String::new(), String::new()),
            Ok(SnapshotMoveOutcome::Deleted) => ("deleted", String::new(), String::new()),
            Err(error) => ("failed", String::new(), error.reason),
        };
        let (id, name) = (&snapshot.instance, &snapshot.name);
        match result {
            "moved" => {
                audit::record_snapshot(ui, dir, "snapshot move", snapshot);
                inform!(ui, "{id}: copied and verified {name}");
            }
            "failed" => inform!(ui, "{id}: cannot move {name}: {error}"),
            _ => {}
        }
        results.push(json!({ "InstanceId": id, "Name": name, "Result": result, "From": from, "Error": error }));
    }
    results
}

/// Returns a line for each location that an archive was moved from, and for each failure.
async fn move_archives(
    ui: &dyn Output,
    dir: &Path,
    backups: &StoredBackups,
    ids: &[InstanceId],
    sources: ArchiveSources<'_>,
) -> Vec<Value> {
    let move_one = async |id: &InstanceId| {
        let line = |result: &str, from: &str, error: &str| json!({ "InstanceId": id, "Name": ARCHIVE_LABEL, "Result": result, "From": from, "Error": error, "Archive": true });
        match backups.relocate_archive(id, sources).await {
            Ok(MovedArchive { copied, dropped, .. }) if copied.is_empty() && dropped.is_empty() => Vec::new(),
            Ok(MovedArchive { copied, dropped, is_incomplete }) => {
                audit::record(ui, dir, "snapshot move", ROOT_ACCOUNT, json!({ "InstanceId": id, "Archive": true }));
                if !copied.is_empty() {
                    inform!(ui, "{id}: copied and verified the WAL archive");
                }
                let (result, outcome) = if is_incomplete {
                    ("abandoned", "its part of the WAL archive was given up")
                } else {
                    ("unchanged", "`backup.url` has all of the WAL archive")
                };
                for location in &dropped {
                    inform!(ui, "{id}: {location} cannot be reached, and {outcome}");
                }
                let copied = copied.iter().map(|source| line("moved", source, ""));
                copied.chain(dropped.iter().map(|source| line(result, source, ""))).collect()
            }
            Err(error) => {
                let reason = error.reason;
                inform!(ui, "{id}: cannot move the WAL archive: {reason}");
                vec![line("failed", "", &reason)]
            }
        }
    };
    let moved: Vec<Vec<Value>> =
        futures::stream::iter(ids).map(move_one).buffered(MAX_CONCURRENT_ARCHIVE_MOVES).collect().await;
    moved.into_iter().flatten().collect()
}
