//! `cetcd snapshot move`: brings snapshots from earlier locations to `backup.url`.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_backup::{
    Location, Progress,
    store::{self, Credentials},
};
use cetcd_controller::backups::{Moved, StoredBackups};
use cetcd_core::backup::Snapshot;
use cetcd_store::{Store, records};
use serde_json::{Value, json};

use super::{
    Global, audit,
    background::stop_signal,
    names,
    output::{inform, print, text},
    stored::on_the_host,
};

/// Moves snapshots to the configured location.
#[derive(Debug, clap::Args)]
pub struct Move {
    /// Names or IDs of instances [default: all, including deleted ones]
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Additional location to search, in the same format as backup.url. Needed only if the server has never used it
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Access key ID for --from [default: the server's own credentials]
    #[arg(long, value_name = "ID", requires_all = ["from", "from_secret_file"])]
    from_access_key_id: Option<String>,
    /// File with the secret access key for --from
    #[arg(long, value_name = "FILE", requires = "from_access_key_id")]
    from_secret_file: Option<PathBuf>,
    /// The server's configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Moves every stored snapshot of the chosen instances. One that fails does not stop the others.
pub fn run(global: &Global, wanted: &Move) -> Result<()> {
    let from = wanted.from.as_deref().map(Location::parse).transpose().context("--from")?;
    let (credentials, dir) = (credentials(wanted)?, global.data_dir());
    on_the_host(global, wanted.config.as_deref(), async |backups, store| {
        let snapshots = chosen(store.as_ref(), &wanted.ids).await?;
        if let Some(location) = from {
            backups.add_location(location, credentials).await.context("cannot use --from")?;
        }
        let stop = stop_signal()?;
        let moved = tokio::select! {
            moved = move_all(&dir, &backups, &snapshots) => Some(moved),
            () = stop => None,
        };
        store::wait_for_aborts().await;
        let Some(moved) = moved else { bail!("interrupted; nothing was lost. Run the command again to continue") };
        report(global, moved)
    })
}

fn credentials(wanted: &Move) -> Result<Option<Credentials>> {
    let Some((id, file)) = wanted.from_access_key_id.as_ref().zip(wanted.from_secret_file.as_ref()) else {
        return Ok(None);
    };
    let secret_access_key = read_secret(file)?.into();
    Ok(Some(Credentials { access_key_id: id.clone(), secret_access_key, session_token: None }))
}

fn read_secret(file: &Path) -> Result<String> {
    let text = cetcd_text::read(file, cetcd_text::limits::SECRET)?;
    let secret = cetcd_text::trim(&text);
    ensure!(
        !secret.is_empty() && !secret.contains(cetcd_text::is_invisible),
        "{} must contain only the secret access key, on one line and without invisible characters",
        file.display()
    );
    Ok(secret.to_owned())
}

/// The stored snapshots of the named instances, the newest first.
async fn chosen(store: &dyn Store, wanted: &[String]) -> Result<Vec<Snapshot>> {
    let mut all = Vec::new();
    for entry in &store.range(records::SNAPSHOTS).await?.entries {
        all.push(records::decode::<Snapshot>(entry)?.value);
    }
    let mut ids = BTreeSet::new();
    for name in wanted {
        let id = names::in_store(store, name).await?;
        let is_known = all.iter().any(|snapshot| snapshot.instance == id)
            || store.get(&records::instance_key(&id)).await?.is_some();
        ensure!(is_known, "the service has no record of {id}; `cetcd snapshot adopt {id}` registers its snapshots");
        ids.insert(id);
    }
    all.retain(|snapshot| snapshot.is_stored() && (ids.is_empty() || ids.contains(&snapshot.instance)));
    all.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.taken_at()));
    Ok(all)
}

async fn move_all(dir: &Path, backups: &StoredBackups, snapshots: &[Snapshot]) -> Vec<Value> {
    let mut results = Vec::new();
    for snapshot in snapshots {
        let (result, from, error) = match backups.relocate(snapshot, &Progress::default()).await {
            Ok(Moved::From(source)) => ("moved", source, String::new()),
            Ok(Moved::AlreadyThere) => ("unchanged", String::new(), String::new()),
            Ok(Moved::Deleted) => ("deleted", String::new(), String::new()),
            Err(error) => ("failed", String::new(), error.reason),
        };
        let (id, name) = (&snapshot.instance, &snapshot.name);
        match result {
            "moved" => {
                audit::record_snapshot(dir, "snapshot move", snapshot);
                inform!("{id}: copied and verified {name}");
            }
            "failed" => inform!("{id}: cannot move {name}: {error}"),
            _ => {}
        }
        results.push(json!({ "InstanceId": id, "Name": name, "Result": result, "From": from, "Error": error }));
    }
    results
}

fn report(global: &Global, results: Vec<Value>) -> Result<()> {
    let rows = results
        .iter()
        .map(|one| ["InstanceId", "Name", "Result", "From"].map(|field| text(&one[field])).to_vec())
        .collect();
    let failed = results.iter().filter(|one| one["Result"] == "failed").count();
    let sources: BTreeSet<String> =
        results.iter().filter(|one| one["Result"] == "moved").map(|one| text(&one["From"])).collect();
    let total = results.len();
    print(global.output, &Value::Array(results), &["instance", "snapshot", "result", "from"], rows)?;
    ensure!(
        failed == 0,
        "{failed} of {total} snapshots were not moved and are unchanged. Keep the old storage, fix the causes above, and run the command again"
    );
    for source in sources {
        inform!("The original objects are still in {source}. The moved snapshots no longer use them.");
    }
    Ok(())
}
