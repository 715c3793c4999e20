//! `cetcd account`: accounts, on the host of the service. It works on the store itself, whether the service runs or
//! not; a running one follows within a second.

use anyhow::{Context, Result};
use cetcd_core::{Clock, clock::SystemClock};
use cetcd_gateway::accounts::{Sources, users};
use cetcd_store::{Store, seal::Sealer};
use clap::Subcommand;
use ipnet::IpNet;
use serde_json::json;

use super::{
    Global,
    keys::{on_host, show},
    output::{Format, inform, print},
};

/// Accounts.
#[derive(Debug, Subcommand)]
pub enum Accounts {
    /// Make an account with a key pair of its root user. It sees nothing of the others
    Create {
        /// What people call it
        name: String,
    },
    /// List the accounts
    List,
    /// Let none of an account's keys be used any longer; its instances go on
    Disable {
        /// Its number
        account: String,
    },
    /// Say from which addresses an account's keys may be used; without options, from all
    Sources {
        /// Its number
        account: String,
        /// A network that they may be used from, and no others; repeat it for more
        #[arg(long = "allow", value_name = "NETWORK")]
        allowed: Vec<IpNet>,
        /// A network that they may never be used from; repeat it for more
        #[arg(long = "deny", value_name = "NETWORK")]
        denied: Vec<IpNet>,
    },
    /// Let an account's keys be used again
    Enable {
        /// Its number
        account: String,
    },
}

/// Runs one of them.
pub fn run(global: &Global, command: Accounts) -> Result<()> {
    on_host(global, async |state| apply(&state.store, &state.sealer, command, global.output).await)
}

async fn apply(store: &dyn Store, sealer: &Sealer, command: Accounts, format: Format) -> Result<()> {
    match command {
        Accounts::Create { name } => {
            let new = users::create_account(store, sealer, &name, SystemClock.now()).await;
            let new = new.context("no account was made")?;
            show(format, &new)?;
            inform!("made the account {} with a key pair; the secret is not shown again", new.account);
        }
        Accounts::List => {
            let all = users::list_accounts(store).await?;
            let rows = all.iter().map(|account| {
                let state = if account.enabled { "enabled" } else { "disabled" };
                let (number, name) = (account.account.clone(), account.name.clone());
                vec![number, name, state.to_owned(), sources(&account.sources), account.created_at.to_string()]
            });
            print(format, &json!(all), &["account", "name", "state", "sources", "created"], rows.collect())?;
        }
        Accounts::Sources { account, allowed, denied } => {
            users::set_sources(store, &account, &Sources { allowed, denied }).await?;
        }
        Accounts::Disable { account } => users::set_account_enabled(store, &account, false).await?,
        Accounts::Enable { account } => users::set_account_enabled(store, &account, true).await?,
    }
    Ok(())
}

/// From where keys may be used, in a few words.
fn sources(sources: &Sources) -> String {
    let list = |networks: &[IpNet]| networks.iter().map(IpNet::to_string).collect::<Vec<_>>().join(" ");
    let allowed = if sources.allowed.is_empty() { "all".to_owned() } else { list(&sources.allowed) };
    if sources.denied.is_empty() { allowed } else { format!("{allowed}, but not {}", list(&sources.denied)) }
}
