//! `cetcd store rotate-key`. The store is resealed first, then everything in backup storage. Running it again finishes
//! a rotation that was interrupted.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, ensure};
use cetcd_cluster::ClusterClient;
use cetcd_container::key_copy::KeyCopy;
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_recovery::tenure::possible_clone_message;
use cetcd_server::{
    command::{Installation, Output, audit},
    copies::Copies,
    inform,
    settings::Settings,
    state::{self, Backend, DataDir},
    storage,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    seal::{MasterKey, Sealer},
    state::{
        KEY_FILE, canary_opens_with,
        rotate::{self, NEXT_KEY_FILE, PREVIOUS_KEY_FILE},
    },
};

/// A finished rotation.
pub struct Rotated {
    /// The file with the new key.
    pub key: PathBuf,
    /// The file with the old key.
    pub retired: PathBuf,
    /// Whether other control planes may use the store.
    pub is_shared: bool,
}

/// Replaces the master key with the one in `new_key`, or with a random one. `report` is called before the store is
/// closed, so that a failure to close it cannot hide the new key.
pub async fn run(
    installation: &Installation<'_>,
    new_key: Option<&Path>,
    config: Option<&Path>,
    report: impl FnOnce(Rotated) -> Result<()>,
) -> Result<()> {
    let ui = installation.ui;
    let claimed = DataDir::claim(&installation.dir)?;
    let (dir, settings) = (claimed.path.as_path(), installation.settings(config)?);
    let new = new_key.map(MasterKey::load_operator_provided).transpose()?;
    let is_resumed = rotate::is_switching(dir)? || dir.join(PREVIOUS_KEY_FILE).try_exists()?;
    if is_resumed {
        inform!(ui, "Finishing an interrupted rotation.");
    } else {
        prepare_new_key(dir, &settings, new.as_ref()).await?;
    }
    state::finish_key_switch(dir).await?;
    audit::record(ui, dir, "store rotate-key", ROOT_ACCOUNT, serde_json::json!({ "Resumed": is_resumed }));
    let key = dir.join(KEY_FILE);
    if let Some(copy) = KeyCopy::from_settings(&settings) {
        copy.update(dir)?;
    }
    reseal_storage(ui, dir, &settings).await.with_context(|| {
        format!(
            "the store now uses the new key in {}, and the service can start. Backup storage still needs the old key: keep both, \
             and run this command again",
            key.display()
        )
    })?;
    let retired = rotate::retire_previous_key(dir, SystemClock.now())?;
    let state = state::open_existing(dir).await?;
    if let Some(new) = &new {
        ensure!(
            canary_opens_with(state.store.as_ref(), &Sealer::new(new)).await?,
            "the interrupted rotation is finished, but it switched to the key in {}, not the one in --new-key. Run \
             this command again to switch to --new-key",
            key.display()
        );
    }
    report(Rotated { key, retired, is_shared: matches!(state.backend, Backend::Shared(_)) })?;
    state.close().await
}

/// Checks the store and the storage, then writes the new key beside the old one.
async fn prepare_new_key(dir: &Path, settings: &Settings, new: Option<&MasterKey>) -> Result<()> {
    let state = state::open_existing(dir).await?;
    cetcd_store::migrate::require_no_migration_or_rotation(state.store.as_ref()).await?;
    let (copies, unusable) = (
        Copies::new(&state, dir, settings).await?,
        "backup storage must be usable for a rotation; nothing was changed",
    );
    copies.store_copies().require_store_is_current().await.context(unusable)?;
    if let Some(prefix) = copies.tenure().resolve_ownership().await.context(unusable)?.prefix {
        anyhow::bail!("nothing was changed: {}", possible_clone_message(&prefix));
    }
    if let Some(new) = new {
        let is_current = canary_opens_with(state.store.as_ref(), &Sealer::new(new)).await?;
        ensure!(!is_current, "--new-key holds the current master key; nothing was changed");
    }
    let saved_outside = KeyCopy::from_settings(settings).map(|copy| copy.save_next_key(dir, new)).transpose()?;
    match saved_outside.as_ref().or(new) {
        Some(new) => new.save(dir.join(NEXT_KEY_FILE))?,
        None => drop(MasterKey::load_or_create(dir.join(NEXT_KEY_FILE))?),
    }
    state.close().await
}

/// Makes the new key sufficient for a recovery, and the old one useless. Older copies are deleted only after a new one
/// is stored.
async fn reseal_storage(ui: &dyn Output, dir: &Path, settings: &Settings) -> Result<()> {
    let old = Sealer::new(&MasterKey::load_existing(dir.join(PREVIOUS_KEY_FILE))?);
    let state = state::open_existing(dir).await?;
    let copies = Copies::new(&state, dir, settings).await?;
    copies.upload_all().await?;
    copies.audit_logs().reseal(&old, &state.sealer).await?;
    let admin = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
    for failure in
        storage::open_backups(settings, dir, &state.store, &state.sealer, admin).await?.reseal_keys(&old).await?
    {
        inform!(
            ui,
            "warning: cannot re-encrypt the backup keys in {failure}. The service can still read those backups, but \
             the old master key also still decrypts them."
        );
    }
    copies.store_copies().delete_older().await?;
    state.close().await
}
