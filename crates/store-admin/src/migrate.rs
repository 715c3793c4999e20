//! `cetcd store migrate`: moves the records between SQLite and etcd.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_server::{
    command::{Installation, audit},
    settings,
    state::{self, Backend, DataDir, shared},
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    migrate,
    sqlite::SqliteStore,
    state::{KEY_FILE, STORE_FILE},
};
use serde_json::json;

/// The result of a migration.
pub struct Migrated {
    /// The number of records that were moved.
    pub count: usize,
    /// The master key, which other control planes need too.
    pub key_file: PathBuf,
}

/// Moves all records to the etcd that `to` names, or else to SQLite in the data directory.
pub async fn migrate_store(installation: &Installation<'_>, to: Option<&settings::Store>) -> Result<Migrated> {
    let ui = installation.ui;
    let dir = DataDir::claim(&installation.dir)?;
    let (from, now) = (state::open_unguarded(&dir.path).await?, SystemClock.now());
    let is_embedded = matches!(from.backend, Backend::Embedded(_));
    if !is_embedded {
        match shared::guard(&dir.path, &from.store).await {
            // An interrupted migration is continued.
            Ok(_) | Err(cetcd_store::Error::Migration(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let count = if let Some(to) = to {
        if is_embedded {
            shared::claim_members_if_here(&from.store, &dir.path).await?;
        }
        migrate::migrate(&from.store, &shared::connect(to).await?, now).await?
    } else {
        ensure!(!is_embedded, "the store in {} already uses SQLite", dir.path.display());
        let to = SqliteStore::open(dir.path.join(STORE_FILE))?;
        let count = migrate::migrate(&from.store, &to, now).await?;
        to.close().await?;
        count
    };
    shared::save_store_settings(&dir.path, to)?;
    audit::record(
        ui,
        &dir.path,
        "store migrate",
        ROOT_ACCOUNT,
        json!({ "To": if to.is_some() { "etcd" } else { "SQLite" } }),
    );
    from.close().await?;
    Ok(Migrated { count, key_file: dir.path.join(KEY_FILE) })
}
