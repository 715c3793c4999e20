//! `cetcd account key`: manages key pairs on the service's host. It changes the store directly, so the service need not
//! run. A running service sees a change within a second.

use std::path::Path;

use anyhow::{Context, Result};
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_service::accounts::{self, NewKey, keys, users};
use cetcd_store::{Store, seal::Sealer};
use clap::Subcommand;
use secrecy::ExposeSecret;
use serde_json::json;

use super::audit;
use crate::{
    Global,
    declaration::{Audited, OnHost},
    output::{Format, Ui, inform, say},
};
use cetcd_server::state;
use cetcd_server::system::SystemEntropy;

/// Key pairs.
#[derive(Debug, Clone, Subcommand)]
#[command(add = OnHost)]
pub enum Keys {
    /// Create a key pair for the root user (the default), another user or a new user
    #[command(add = Audited)]
    Create {
        /// Numeric ID of a user of the root account, or of another account for its root user
        #[arg(long, conflicts_with = "new_user")]
        user: Option<String>,
        /// Create the key pair for a new user with full access to the root account. For a restricted user, use
        /// `cetcd access`
        #[arg(long)]
        new_user: bool,
    },
    /// List key pairs, without their secret keys
    List,
    /// Disable a key pair
    #[command(add = Audited)]
    Disable {
        /// Secret ID of the key pair
        secret_id: String,
    },
    /// Enable a disabled key pair
    #[command(add = Audited)]
    Enable {
        /// Secret ID of the key pair
        secret_id: String,
    },
    /// Delete a key pair permanently
    #[command(add = Audited)]
    Delete {
        /// Secret ID of the key pair
        secret_id: String,
    },
}

pub fn run(global: &Global, command: &Keys) -> Result<()> {
    global.reject_api_only_options()?;
    let command = command.clone();
    with_local_state(global, async |state| {
        apply(&global.ui, &global.data_dir(), &state.store, &state.sealer, command).await
    })
}

/// Opens the state in the data directory, runs `work` and closes the state. The service may be running meanwhile.
pub fn with_local_state(global: &Global, work: impl AsyncFnOnce(&state::State) -> Result<()>) -> Result<()> {
    let dir = global.data_dir();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let state = state::open_existing(&dir).await?;
        work(&state).await?;
        state.close().await
    })
}

/// Prints a new key pair. The default format is the environment variables that other API clients read.
pub fn print_new_key(ui: &Ui, new: &NewKey) -> Result<()> {
    let secret = new.secret_key.expose_secret();
    match ui.format {
        // The secret is shown only this once.
        Format::Table | Format::Name => {
            say!(ui, "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={secret}", new.secret_id)
        }
        Format::Json | Format::Yaml => ui.print_data(
            &json!({ "SecretId": new.secret_id, "SecretKey": secret, "Account": new.account, "User": new.user }),
        ),
    }
}

async fn apply(ui: &Ui, dir: &Path, store: &dyn Store, sealer: &Sealer, command: Keys) -> Result<()> {
    let now = SystemClock.now();
    match command {
        Keys::Create { user, new_user } => {
            let user = match user {
                _ if new_user => {
                    users::create_administrator(store, &SystemEntropy, accounts::ROOT_ACCOUNT, now).await?.user
                }
                Some(user) => user,
                None => accounts::ROOT_ACCOUNT.to_owned(),
            };
            // The root user of another account has that account's number.
            let is_root_user = user != accounts::ROOT_ACCOUNT
                && users::list_accounts(store).await?.iter().any(|one| one.account == user);
            let account = if is_root_user { user.as_str() } else { accounts::ROOT_ACCOUNT };
            let new = keys::create_key(store, &SystemEntropy, sealer, account, &user, now).await;
            let new = new.context("the key pair was not created")?;
            let parameters = json!({ "SecretId": new.secret_id, "User": new.user, "NewUser": new_user });
            audit::record(ui, dir, "key create", &new.account, parameters);
            print_new_key(ui, &new)?;
            inform!(
                ui,
                "Created a key pair for user {}. Save the secret key now. It will not be shown again.",
                new.user
            );
        }
        Keys::List => {
            let all = keys::list_keys(store).await?;
            let state = |enabled: bool| if enabled { "enabled" } else { "disabled" };
            let rows = all
                .iter()
                .map(|k| {
                    let (id, account, user) = (k.secret_id.clone(), k.account.clone(), k.user.clone());
                    vec![id, account, user, state(k.enabled).to_owned(), k.created_at.to_string()]
                })
                .collect();
            ui.print(&json!(all), &["secret id", "account", "user", "state", "created"], rows)?;
        }
        Keys::Disable { secret_id } => {
            run_audited(ui, dir, store, "key disable", &secret_id, keys::set_enabled(store, &secret_id, false)).await?;
        }
        Keys::Enable { secret_id } => {
            run_audited(ui, dir, store, "key enable", &secret_id, keys::set_enabled(store, &secret_id, true)).await?;
        }
        Keys::Delete { secret_id } => {
            run_audited(ui, dir, store, "key delete", &secret_id, keys::delete_key(store, &secret_id)).await?;
        }
    }
    Ok(())
}

/// Runs `change` on a key pair, and records it in the audit log of the key pair's account.
async fn run_audited(
    ui: &Ui,
    dir: &Path,
    store: &dyn Store,
    name: &str,
    secret_id: &str,
    change: impl Future<Output = Result<(), cetcd_service::Error>>,
) -> Result<()> {
    // An unreadable record of a key pair must not prevent the change.
    let key = keys::list_keys(store).await.unwrap_or_default().into_iter().find(|key| key.secret_id == secret_id);
    change.await?;
    let account = key.as_ref().map_or(accounts::ROOT_ACCOUNT, |key| &key.account);
    audit::record(ui, dir, name, account, json!({ "SecretId": secret_id, "User": key.as_ref().map(|key| &key.user) }));
    Ok(())
}
