//! `cetcd store claim`: lets a service change the backup locations that it inherited.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use cetcd_backup::Location;
use cetcd_recovery::{Error, Tenure};
use cetcd_server::{state, tenure};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::ownership::Rights;
use serde_json::json;

use crate::{
    Global, audit, confirm,
    output::{inform, print},
};

/// Lists or claims the read-only locations.
#[derive(Debug, clap::Args)]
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

pub(super) async fn run(global: &Global, options: Claim) -> Result<()> {
    let (dir, settings) = (global.data_dir(), global.settings(options.config.as_deref())?);
    let state = state::open_present(&dir).await?;
    let tenure = Box::pin(tenure::of_command(&settings, &dir, &state.store, &state.sealer)).await?;
    let Rights { read_only, prefix, .. } = tenure.rights();
    let mut chosen = Vec::new();
    for text in &options.locations {
        let identity =
            if read_only.contains(text) { text.clone() } else { Location::parse(text).context("URL")?.identity(&dir) };
        if !read_only.contains(&identity) {
            bail!(
                "{identity} is not read-only for this service, so nothing was changed. `cetcd store claim` lists those that are"
            );
        }
        chosen.push(identity);
    }
    chosen.extend(read_only.iter().filter(|_| options.all).cloned());
    let returns = prefix.as_ref().is_some_and(|prefix| chosen.contains(&prefix.below));
    if let Some(prefix) = prefix.as_ref().filter(|_| !returns && !chosen.is_empty()) {
        bail!("this service may be a clone, so it must claim {} first. Nothing was changed", prefix.below);
    }
    if !chosen.is_empty() {
        let warning = format!(
            "Retention and deletions will remove backups in {}. No other service may still need them.",
            chosen.join(", ")
        );
        confirm::tell(&warning);
        ensure!(
            !confirm::is_asked(global.yes) || confirm::agrees("Claim them? [y/N]"),
            "nothing was changed. Use --yes to skip this prompt"
        );
        if returns {
            leave_prefix(&tenure).await?;
        }
        tenure.update(&|record| chosen.iter().for_each(|one| record.claim(one))).await?;
        audit::record(&dir, "store claim", ROOT_ACCOUNT, json!({ "Locations": chosen }));
    }
    let access = |location: &String| if chosen.contains(location) { "claimed" } else { "read-only" };
    let data = read_only.iter().map(|location| json!({ "Location": location, "Access": access(location) })).collect();
    let rows = read_only.iter().map(|location| vec![location.clone(), access(location).to_owned()]).collect();
    print(global.output, &data, &["location", "access"], rows)?;
    if returns {
        inform!("New backups go to `backup.url` again. To bring the others there too: cetcd snapshot move");
    } else if let Some(prefix) = &prefix {
        inform!(
            "This service may be a clone. It backs up to {}, and only reads the backup storage elsewhere. Never claim it on a \
             clone. If the original is gone for good: cetcd store claim --all",
            prefix.location()
        );
    } else if read_only.is_empty() {
        inform!("No backup location is read-only for this service.");
    } else if chosen.is_empty() {
        inform!(
            "They may belong to a service that this one was recovered or copied from. Never claim them on a clone. If no \
             other service needs them: cetcd store claim --all"
        );
    }
    state.close().await
}

async fn leave_prefix(tenure: &Tenure) -> Result<()> {
    inform!("Checking that no other service uses the storage. This takes about ten seconds.");
    match tenure.leave_prefix().await {
        Err(error @ Error::InUse(_)) => bail!(
            "{error}. Nothing was changed. If this host is production, shut the other service down and repeat the command. \
             If you cannot, stop this service and run `cetcd store recover --keep-current --force`"
        ),
        Err(error @ Error::Continued(_)) => bail!(
            "{error}. Nothing was changed. To continue from this host's state anyway, stop the service and run \
             `cetcd store recover --keep-current`"
        ),
        outcome => outcome.context("nothing was changed"),
    }
}
