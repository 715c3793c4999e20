//! `cetcd store claim`: lets a service change the backup locations that it inherited, and so finishes a move.

mod gather;

use std::{collections::BTreeSet, path::Path, sync::Arc};

use anyhow::{Context, Result, bail};
use cetcd_backup::Location;
use cetcd_backup_storage::StoredBackups;
use cetcd_cluster::ClusterClient;
use cetcd_core::{base::shell::quote, recorded::backup::clone_prefix};
use cetcd_recovery::{Error, Tenure, clones};
use cetcd_server::{
    command::{Installation, Output, audit},
    copies::Copies,
    inform,
    settings::Settings,
    state::{self, State},
    storage, tenure,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::ownership::{self, ClonePrefix, Rights};
use serde_json::json;

use self::gather::PrefixMove;

/// The service's read-only locations, and those that a person has chosen to claim.
pub struct PendingClaim<'a> {
    /// The locations that were read-only before the claim.
    pub read_only: BTreeSet<String>,
    /// The prefix that the service used before the claim, if it was a possible clone.
    pub prefix: Option<ClonePrefix>,
    /// The locations to claim.
    pub chosen: Vec<String>,
    /// Whether the claim makes the service leave its prefix, and return to `backup.url`.
    pub returns: bool,
    claims_all: bool,
    installation: &'a Installation<'a>,
    settings: &'a Settings,
    state: State,
    backups: StoredBackups,
}

impl<'a> PendingClaim<'a> {
    /// Opens the store and the storage, and chooses the `named` locations or `all`. Claims nothing.
    pub async fn open(
        installation: &'a Installation<'a>,
        settings: &'a Settings,
        named: &[String],
        all: bool,
    ) -> Result<Self> {
        let dir = &installation.dir;
        let state = state::open_existing(dir).await?;
        let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = storage::open_backups(settings, dir, &state.store, &state.sealer, reader).await?;

        let Rights { read_only, prefix, .. } = backups.tenure().rights();
        let chosen = locations_to_claim(named, all, &read_only, dir)?;
        let returns = prefix.as_ref().is_some_and(|prefix| chosen.contains(&prefix.below));
        if let Some(prefix) = prefix.as_ref().filter(|_| !returns && !chosen.is_empty()) {
            bail!("this service may be a clone, so it must claim {} first. Nothing was changed", prefix.below);
        }
        Ok(Self { read_only, prefix, chosen, returns, claims_all: all, installation, settings, state, backups })
    }

    /// Makes the chosen locations writable.
    pub async fn claim(&self) -> Result<()> {
        let Installation { dir, ui } = self.installation;
        Box::pin(claim(*ui, &self.backups, &self.chosen, self.returns, dir)).await
    }

    /// Finishes the move that a claim belongs to, if there is one, and closes the store.
    pub async fn finish(self) -> Result<()> {
        let Installation { dir, ui } = self.installation;
        // `--all` also continues a claim that was interrupted.
        if (self.claims_all || !self.chosen.is_empty()) && self.backups.tenure().rights().prefix.is_none() {
            let finished = Box::pin(finish_move(*ui, self.settings, dir, &self.state, &self.backups)).await;
            finished
                .context("the storage is claimed, but the move is not finished. Repeat `cetcd store claim --all`")?;
        }
        self.state.close().await
    }
}

fn locations_to_claim(named: &[String], all: bool, read_only: &BTreeSet<String>, dir: &Path) -> Result<Vec<String>> {
    let mut chosen = Vec::new();
    for text in named {
        let identity =
            if read_only.contains(text) { text.clone() } else { Location::parse(text).context("URL")?.identity(dir) };
        if !read_only.contains(&identity) {
            bail!(
                "{identity} is not read-only for this service, so nothing was changed. `cetcd store claim` lists those that are"
            );
        }
        chosen.push(identity);
    }
    chosen.extend(read_only.iter().filter(|_| all).cloned());
    Ok(chosen)
}

/// Makes the locations writable. If `returns` is set, the service first leaves the prefix that it used as a possible
/// clone, and returns to `backup.url`.
async fn claim(ui: &dyn Output, backups: &StoredBackups, chosen: &[String], returns: bool, dir: &Path) -> Result<()> {
    const UNREADABLE_MESSAGE: &str = "cannot read the backups that would be claimed, so nothing was changed";
    let expiring = backups.snapshots_under_retention_in(chosen).await.context(UNREADABLE_MESSAGE)?;
    backups.record_all_handovers().await.context(UNREADABLE_MESSAGE)?;

    let tenure = backups.tenure();
    if returns {
        leave_prefix(ui, tenure).await?;
    }
    tenure.update_ownership(&|record| chosen.iter().for_each(|one| record.claim(one))).await?;
    audit::record(ui, dir, "store claim", ROOT_ACCOUNT, json!({ "Locations": chosen }));
    Ok(backups.return_to_retention(&expiring).await?)
}

async fn leave_prefix(ui: &dyn Output, tenure: &Tenure) -> Result<()> {
    inform!(ui, "Checking that no other service uses the storage. This takes about ten seconds.");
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

/// Moves the backups out of the service's former prefixes, uploads the store, and prints how to discard those prefixes.
async fn finish_move(
    ui: &dyn Output,
    settings: &Settings,
    dir: &Path,
    state: &State,
    backups: &StoredBackups,
) -> Result<()> {
    let store = state.store.as_ref();
    let mut prefixes: BTreeSet<String> = ownership::get(store).await?.left.into_keys().collect();
    if !prefixes.is_empty() {
        let stored = clones::list(storage::open_object_store(settings, dir)?.as_ref()).await?;
        prefixes.retain(|id| stored.iter().any(|contents| contents.id == *id));
    }
    // If the service has been moved again, it may yield the home, and take a prefix, only at this point.
    if prefixes.is_empty() || backups.tenure().resolve_ownership().await?.prefix.is_some() {
        return Ok(());
    }

    inform!(ui, "Moving the backups that this service stored as a possible clone.");
    let is_served = tenure::is_service_running(dir, store).await?;
    let remaining = Box::pin(PrefixMove { dir, store, backups, prefixes: &prefixes, is_served }.run(ui)).await?;
    // A recovery must not look for backups in a prefix that is discarded next.
    Box::pin(Copies::new(state, dir, settings)).await?.upload().await?;

    if remaining.unmoved > 0 {
        inform!(
            ui,
            "warning: snapshots and archives that were not moved: {}. They can still be restored. Once the causes above are \
             gone, repeat: cetcd store claim --all",
            remaining.unmoved
        );
    }
    if remaining.conflicts > 0 {
        inform!(ui, "Once you have chosen the data of each instance with two histories, run: cetcd snapshot move");
    }

    let main = storage::identity(settings, dir)?;
    for id in &prefixes {
        if !backups.has_backups_in_prefix(id).await? {
            let location = clone_prefix::location_below(&main, id);
            inform!(
                ui,
                "Its former location is no longer needed. To free that space: cetcd store discard-clone {}",
                quote(&location)
            );
        }
    }
    Ok(())
}
