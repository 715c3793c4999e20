//! `cetcd store discard-clone`: lists or deletes the backups that clones have stored below `backup.url`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_backup_storage::StoredBackups;
use cetcd_cluster::ClusterClient;
use cetcd_core::recorded::backup::clone_prefix;
use cetcd_recovery::{
    StoreCopies,
    clones::{self, ClonePrefixSummary},
    tenure::possible_clone_message,
};
use cetcd_server::{
    command::{Installation, Output, audit},
    inform,
    settings::Settings,
    state::{self, State},
    storage,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::ownership;
use serde_json::json;

use super::source;

/// The backups that clones have stored below `backup.url`.
pub struct Clones<'a> {
    /// The identity of `backup.url`.
    pub main: String,
    /// The contents of each clone's prefix.
    pub found: Vec<ClonePrefixSummary>,
    ui: &'a dyn Output,
    dir: PathBuf,
    settings: Settings,
}

/// One clone's prefix, and the open store and storage for deleting it.
pub struct Discard<'a> {
    /// The contents of the prefix.
    pub contents: &'a ClonePrefixSummary,
    /// The identity of its location.
    pub location: String,
    clones: &'a Clones<'a>,
    state: State,
    backups: StoredBackups,
}

impl<'a> Clones<'a> {
    /// Lists the storage that the settings in `config` name.
    pub async fn list(installation: &Installation<'a>, config: Option<&Path>) -> Result<Self> {
        let dir = std::path::absolute(&installation.dir)?;
        let settings = installation.settings(config)?;
        let main = storage::identity(&settings, &dir)?;
        let found = clones::list(storage::open_object_store(&settings, &dir)?.as_ref()).await;
        let found = found.with_context(|| format!("cannot list {main}"))?;
        Ok(Self { main, found, ui: installation.ui, dir, settings })
    }

    /// Chooses the prefix at the location `wanted`, and fails unless it may be deleted.
    pub async fn choose(&self, wanted: &str) -> Result<Discard<'_>> {
        let Self { main, found, dir, settings, .. } = self;
        let prefix = source::prefix_for_location(wanted, main, dir)?;
        let Some(contents) = found.iter().find(|contents| clone_prefix::for_clone(&contents.id) == prefix) else {
            bail!(
                "no clone has backups in {wanted}, so nothing was changed. `cetcd store discard-clone` lists those that do"
            );
        };
        let location = clone_prefix::location_below(main, &contents.id);

        let state = state::open_existing(dir).await?;
        let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = storage::open_backups(settings, dir, &state.store, &state.sealer, reader).await?;
        let discard = Discard { contents, location, clones: self, state, backups };
        discard.check().await?;
        Ok(discard)
    }
}

impl Discard<'_> {
    /// Fails unless the prefix may be deleted now.
    pub async fn check(&self) -> Result<()> {
        let checked = require_unused(self.clones.ui, &self.state, &self.backups, self.contents, &self.location);
        Box::pin(checked).await.context("nothing was deleted")
    }

    /// Deletes the prefix, and closes the store.
    pub async fn delete(self) -> Result<()> {
        let Self { contents, location, clones, state, backups } = self;
        let deleted = backups.discard_prefix(&contents.id).await.context("not all was deleted; repeat the command")?;
        audit::record(clones.ui, &clones.dir, "store discard-clone", ROOT_ACCOUNT, json!({ "Location": location }));
        inform!(clones.ui, "Deleted {deleted} objects in {location}.");
        state.close().await
    }
}

/// Fails unless this service owns the storage, and neither it nor a running clone needs the prefix.
async fn require_unused(
    ui: &dyn Output,
    state: &State,
    backups: &StoredBackups,
    contents: &ClonePrefixSummary,
    location: &str,
) -> Result<()> {
    let tenure = backups.tenure();
    if let Some(prefix) = tenure.resolve_ownership().await?.prefix {
        bail!("only the original can discard a clone's backups, and {}", possible_clone_message(&prefix));
    }
    StoreCopies::new(Arc::clone(&state.store), tenure.home_storage()).require_store_is_current().await?;

    let identity = cetcd_store::state::store_identity(state.store.as_ref()).await?;
    if let Some(copy) = contents.newest_copy.as_ref().filter(|copy| copy.identity != identity) {
        bail!("{location} belongs to another installation, which has the store {}", copy.identity);
    }
    ensure!(
        !backups.has_backups_in_prefix(&contents.id).await?,
        "this service has backups in {location}. Run `cetcd snapshot move` first"
    );

    // Skip the check for a prefix that this service has left, because this service would itself respond to the check
    // there.
    if !contents.was_left_by(&ownership::get(state.store.as_ref()).await?) {
        inform!(ui, "Checking that no service uses {location}. This takes about ten seconds.");
        ensure!(
            !tenure.is_service_running_in(location).await?,
            "a running service uses {location}. Shut it down first"
        );
    }
    Ok(())
}
