//! `cetcd store discard-clone`: lists or deletes the backups that clones have stored below `backup.url`.

use std::path::PathBuf;

use anyhow::Result;
use cetcd_core::recorded::backup::clone_prefix;
use cetcd_recovery::clones::ClonePrefixSummary;
use cetcd_store_admin::{
    discard_clone::{Clones, Discard},
    format_utc,
};
use cetcd_text::command;
use serde_json::json;

use crate::{
    Global, confirm,
    output::{format_bytes, inform},
};

/// Lists the clones' locations, or deletes one.
#[derive(Debug, Clone, clap::Args)]
pub struct DiscardClone {
    /// Location to delete, as this command lists it without arguments
    #[arg(value_name = "URL")]
    location: Option<String>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(super) async fn run(global: &Global, options: DiscardClone) -> Result<()> {
    let ui = &global.ui;
    let installation = global.installation();
    let clones = Box::pin(Clones::list(&installation, options.config.as_deref())).await?;
    let Some(wanted) = options.location else { return list(global, &clones.main, &clones.found) };

    let discard = Box::pin(clones.choose(&wanted)).await?;
    let Discard { contents, location, .. } = &discard;
    let (first, last) = contents.written;
    confirm::print_wrapped(
        ui,
        &format!(
            "This deletes the backups in {location}, written from {} to {}. If that service was production on another machine, \
         its writes may exist nowhere else.",
            format_utc(first),
            format_utc(last)
        ),
    );
    if confirm::should_prompt(global.yes) {
        confirm::require_typed_name(ui, &contents.id)?;
        // The prompt may have waited for long.
        discard.check().await?;
    }

    Box::pin(discard.delete()).await
}

fn list(global: &Global, main: &str, found: &[ClonePrefixSummary]) -> Result<()> {
    let ui = &global.ui;
    let location = |contents: &ClonePrefixSummary| clone_prefix::location_below(main, &contents.id);
    let data = found.iter().map(|one| {
        json!({ "Location": location(one), "FirstWritten": one.written.0, "LastWritten": one.written.1, "Bytes": one.bytes })
    });
    let rows = found
        .iter()
        .map(|one| vec![location(one), format_utc(one.written.0), format_utc(one.written.1), format_bytes(one.bytes)]);
    ui.print(&data.collect(), &["location", "first written", "last written", "size"], rows.collect())?;

    if found.is_empty() {
        inform!(ui, "No clone has backups in {main}.");
    } else {
        inform!(
            ui,
            "To delete the backups of a clone that is gone: {}",
            ui.command(command!("store discard-clone", "URL"))
        );
    }
    Ok(())
}
