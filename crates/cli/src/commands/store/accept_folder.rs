//! `cetcd store accept-folder`: continues the backups on a disk that has replaced the earlier one.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use cetcd_backup::Error;
use cetcd_server::storage;
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_text::command;
use serde_json::json;

use crate::{Global, commands::audit, confirm, output::inform};

/// Accepts the folder that `backup.url` now leads to.
#[derive(Debug, Clone, clap::Args)]
pub struct AcceptFolder {
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Does not open the store, because a recovery of the store may be waiting for this folder.
pub(super) async fn run(global: &Global, options: AcceptFolder) -> Result<()> {
    let ui = &global.ui;
    let (dir, settings) = (global.data_dir(), global.settings(options.config.as_deref())?);
    std::fs::read_dir(&dir).with_context(|| format!("cannot read the data directory {}", dir.display()))?;
    let location = storage::identity(&settings, &dir)?;
    let known = storage::known_folder(&settings, &dir)?;
    let known = known.with_context(|| format!("{location} is not a folder, so nothing was changed"))?;
    let (folder, evidence) = match known.check().await {
        Err(Error::OtherFolder { folder, evidence }) => (folder, evidence),
        Err(error) => return Err(error.into()),
        Ok(()) => {
            inform!(ui, "The service already accepts {location}. Nothing was changed.");
            return Ok(());
        }
    };
    confirm::print_wrapped(
        ui,
        &format!(
            "{} {evidence}. New backups will go there, and earlier ones that it lacks will be missing. If its disk is only \
         unmounted, mount it instead.",
            folder.display()
        ),
    );
    ensure!(
        !confirm::should_prompt(global.yes) || confirm::ask_yes_no(ui, "Accept this folder? [y/N]"),
        "nothing was changed. Use --yes to skip this prompt"
    );
    known.forget_recorded_folder()?;
    audit::record(ui, &dir, "store accept-folder", ROOT_ACCOUNT, json!({ "Location": location }));
    inform!(
        ui,
        "Accepted {location}. Archives continue by themselves. Back up each other instance: {}",
        ui.command(command!("backup", "ID"))
    );
    Ok(())
}
