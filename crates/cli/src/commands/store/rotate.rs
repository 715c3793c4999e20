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
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    seal::{MasterKey, Sealer},
    state::{
        KEY_FILE, canary_opens_with,
        rotate::{self, NEXT_KEY_FILE, PREVIOUS_KEY_FILE},
    },
};

use crate::{
    Global,
    commands::audit,
    output::{Ui, inform, say},
};
use cetcd_server::{
    copies::Copies,
    settings::Settings,
    state::{self, Backend, DataDir},
    storage,
};

/// Replaces the master key.
#[derive(Debug, Clone, clap::Args)]
pub struct RotateKey {
    /// File with the 32 bytes of the new key [default: a random key]
    #[arg(long, value_name = "KEYFILE")]
    new_key: Option<PathBuf>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

const KEY_LEAK_ADVICE: &str = "\
If the old key leaked, assume that its holder has read every copy of the store and every backup made so far. These secrets did \
not change, so replace them too:
  API keys                  cetcd account key create, then cetcd account key delete
  each instance's CA        cetcd credentials rotate NAME
  etcd passwords            cetcd auth password NAME
  backup storage keys       at the storage provider
Each existing instance keeps its backup encryption key. The guide on disaster recovery explains how to replace it.";

pub(super) async fn run(global: &Global, options: RotateKey) -> Result<()> {
    let ui = &global.ui;
    let claimed = DataDir::claim(&global.data_dir())?;
    let (dir, settings) = (claimed.path.as_path(), global.settings(options.config.as_deref())?);
    let new = options.new_key.as_deref().map(MasterKey::load_operator_provided).transpose()?;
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
    say!(ui, "{}", key.display())?;
    inform!(ui, "Rotated the master key. Copy it to a safe place now: the old key can no longer recover this service.");
    if matches!(state.backend, Backend::Shared(_)) {
        inform!(ui, "Start every other control plane with the new key in --master-key.");
    }
    inform!(
        ui,
        "The old key is kept in {}. You need it to restore files that `cetcd store backup` wrote earlier.\n{KEY_LEAK_ADVICE}",
        retired.display()
    );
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
async fn reseal_storage(ui: &Ui, dir: &Path, settings: &Settings) -> Result<()> {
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
