//! `cetcd snapshot move`: brings snapshots and WAL archives from earlier locations to `backup.url`.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_backup::{Location, store::Credentials};
use cetcd_backup_storage::ArchiveSources;
use cetcd_store_admin::relocate::{count_failures, move_backups, select_backups};
use serde_json::Value;

use super::stored::with_local_backups;
use crate::{
    Global, confirm,
    declaration::{InstanceName, Works},
    output::{inform, target::Reach, text},
};

/// Moves snapshots and archives to the configured location.
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Move {
    /// Names or IDs of instances [default: all, including deleted ones]
    #[arg(value_name = "ID", add = InstanceName)]
    ids: Vec<String>,
    /// Additional location to search, in the same format as backup.url. Needed only if the server has never used it
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Access key ID or storage account for --from [default: the server's own credentials]
    #[arg(long, value_name = "ID", requires_all = ["from", "from_secret_file"])]
    from_access_key_id: Option<String>,
    /// File with the secret key or token for --from
    #[arg(long, value_name = "FILE", requires = "from_access_key_id")]
    from_secret_file: Option<PathBuf>,
    /// Give up the parts of archives that are only in a location which is gone
    #[arg(long)]
    abandon: bool,
    /// The server's configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Moves every stored snapshot and the archive of the chosen instances. One that fails does not stop the others.
pub fn run(global: &Global, wanted: &Move) -> Result<()> {
    cetcd_store_admin::user::as_service_user(&global.data_dir(), || move_selected(global, wanted))
}

fn move_selected(global: &Global, wanted: &Move) -> Result<()> {
    let ui = &global.ui;
    let from = wanted.from.as_deref().map(Location::parse).transpose().context("--from")?;
    let (credentials, dir) = (credentials(wanted)?, global.data_dir());
    if wanted.abandon {
        confirm::print_wrapped(
            ui,
            "The moments of an archive that only an unreachable location has can then no longer be restored.",
        );
        ensure!(
            !confirm::should_prompt(global.yes) || confirm::ask_yes_no(ui, "Give them up? [y/N]"),
            "nothing was changed. Use --yes to skip this prompt"
        );
    }
    with_local_backups(global, wanted.config.as_deref(), async |backups, store| {
        // The destination depends on whether another service uses the storage.
        backups.tenure().resolve_ownership().await?;
        let (snapshots, archives) = select_backups(store.as_ref(), &wanted.ids).await?;
        if let Some(location) = &from {
            backups.add_location(location.clone(), credentials).await.context("cannot use --from")?;
        }
        let sources = ArchiveSources { also: from.as_ref(), abandons_unreachable: wanted.abandon, only: None };
        report(global, move_backups(ui, &dir, &backups, &snapshots, &archives, sources).await?)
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

fn report(global: &Global, results: Vec<Value>) -> Result<()> {
    let ui = &global.ui;
    let rows = results
        .iter()
        .map(|one| ["InstanceId", "Name", "Result", "From"].map(|field| text(&one[field])).to_vec())
        .collect();
    let failed = count_failures(&results);
    let sources: BTreeSet<String> =
        results.iter().filter(|one| one["Result"] == "moved").map(|one| text(&one["From"])).collect();
    let total = results.len();
    ui.print(&Value::Array(results), &["instance", "snapshot", "result", "from"], rows)?;
    ensure!(
        failed == 0,
        "{failed} of {total} snapshots and archives were not moved and are unchanged. Keep the old storage, fix the causes above, and run the command again"
    );
    for source in sources {
        inform!(ui, "The original objects are still in {source}. The moved backups no longer use them.");
    }
    Ok(())
}
