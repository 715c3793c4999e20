//! `cetcd store backup`: copies the store and its master key to files.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cetcd_server::{
    command::{Installation, audit},
    state::{self, Backend, shared},
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    records::INSTANCES_PREFIX,
    seal::MasterKey,
    state::{KEY_FILE, State},
};
use serde_json::json;

use crate::user::as_service_user;

/// What a copy of the store contains.
pub struct Copied {
    /// The store's revision.
    pub revision: u64,
    /// The number of instances.
    pub instances: usize,
}

/// Writes a copy of the store to `file`. `with_key` tells the audit log whether [`copy_key`] follows.
pub async fn copy_store(installation: &Installation<'_>, file: &Path, with_key: bool) -> Result<Copied> {
    let ui = installation.ui;
    let dir = installation.dir.as_path();
    let state = state::open_existing(dir).await?;
    let revision = match &state.backend {
        Backend::Embedded(State { store, .. }) => {
            let revision = store.copy_to(file).await?;
            // Keep a local copy too, so that `store recover` without a file finds nothing older than this backup.
            as_service_user(dir, || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                Ok(runtime.block_on(State::save_recovery_copy(store, dir))?)
            })?;
            revision
        }
        Backend::Shared(_) => shared::copy_to(state.store.as_ref(), dir, file).await?,
    };
    audit::record(
        ui,
        dir,
        "store backup",
        ROOT_ACCOUNT,
        json!({ "File": file.to_string_lossy(), "WithKey": with_key }),
    );
    let instances = state.store.range(INSTANCES_PREFIX).await?.entries.len();
    state.close().await?;
    Ok(Copied { revision, instances })
}

/// Writes the master key in `dir` beside the copy in `file`, and returns the path of the key's copy.
pub fn copy_key(dir: &Path, file: &Path) -> Result<PathBuf> {
    let key = key_file_of(file);
    MasterKey::load_existing(dir.join(KEY_FILE))?.save(&key)?;
    Ok(key)
}

/// The name of the key file that belongs to a backup: `FILE.key`.
pub(crate) fn key_file_of(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".key");
    PathBuf::from(name)
}
