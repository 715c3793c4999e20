//! `cetcd store claim`: lets a service change the backup locations that it inherited, and so finishes a move.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use cetcd_server::settings::Settings;
use cetcd_store_admin::claim::PendingClaim;
use cetcd_text::command;
use serde_json::json;

use crate::{Global, confirm, output::inform};

/// Lists or claims the read-only locations.
#[derive(Debug, Clone, clap::Args)]
pub struct Claim {
    /// Locations to claim, as this command lists them without arguments
    #[arg(value_name = "URL")]
    locations: Vec<String>,
    /// Claim all read-only locations
    #[arg(long, conflicts_with = "locations")]
    all: bool,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(super) fn run(global: &Global, options: &Claim) -> Result<()> {
    let settings = global.settings(options.config.as_deref())?;
    cetcd_store_admin::user::as_service_user(&global.data_dir(), || {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        runtime.block_on(Box::pin(list_or_claim(global, options, &settings)))
    })
}

async fn list_or_claim(global: &Global, options: &Claim, settings: &Settings) -> Result<()> {
    let ui = &global.ui;
    let installation = global.installation();
    let pending = Box::pin(PendingClaim::open(&installation, settings, &options.locations, options.all)).await?;
    let PendingClaim { read_only, prefix, chosen, returns, .. } = &pending;
    if !chosen.is_empty() {
        let warning = format!(
            "Retention and deletions will remove backups in {}. No other service may still need them.",
            chosen.join(", ")
        );
        confirm::print_wrapped(ui, &warning);
        ensure!(
            !confirm::should_prompt(global.yes) || confirm::ask_yes_no(ui, "Claim them? [y/N]"),
            "nothing was changed. Use --yes to skip this prompt"
        );
        pending.claim().await?;
    }

    let access = |location: &String| if chosen.contains(location) { "claimed" } else { "read-only" };
    let data = read_only.iter().map(|location| json!({ "Location": location, "Access": access(location) })).collect();
    let rows = read_only.iter().map(|location| vec![location.clone(), access(location).to_owned()]).collect();
    ui.print(&data, &["location", "access"], rows)?;
    if *returns {
        inform!(ui, "New backups go to `backup.url` again.");
    } else if let Some(prefix) = prefix {
        inform!(
            ui,
            "This service may be a clone. It backs up to {}, and only reads the backup storage elsewhere. Never claim it on a \
             clone. If the original is gone for good: {}",
            prefix.location(),
            ui.command(command!("store claim"; "--all"))
        );
    } else if read_only.is_empty() {
        inform!(ui, "No backup location is read-only for this service.");
    } else if chosen.is_empty() {
        inform!(
            ui,
            "They may belong to a service that this one was recovered or copied from. Never claim them on a clone. If no \
             other service needs them: {}",
            ui.command(command!("store claim"; "--all"))
        );
    }

    Box::pin(pending.finish()).await
}
