//! `cetcd account`: manages accounts on the service's host. It changes the store directly, so the service need not run.
//! A running service sees a change within a second.

use std::path::Path;

use anyhow::{Context, Result};
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_service::accounts::{Sources, users};
use cetcd_store::{Store, seal::Sealer};
use clap::Subcommand;
use ipnet::IpNet;
use serde_json::json;

use super::{
    audit,
    keys::{print_new_key, with_local_state},
};
use crate::{
    Global,
    arguments::{DeniedNetwork, parse_denied_network},
    declaration::{Audited, OnHost},
    output::{Ui, inform},
};
use cetcd_server::system::SystemEntropy;

/// Manage accounts and their key pairs (run on the server)
#[derive(Debug, Subcommand)]
#[command(add = OnHost)]
pub enum Command {
    #[command(flatten)]
    Accounts(Accounts),
    /// Manage the key pairs of all accounts, without signing in. Through the API, use `cetcd access key`
    #[command(subcommand)]
    Key(super::keys::Keys),
}

/// Accounts.
#[derive(Debug, Clone, Subcommand)]
pub enum Accounts {
    /// Create an account, isolated from all others, and a key pair for its root user
    #[command(add = Audited)]
    Create {
        /// Display name of the account
        name: String,
    },
    /// List accounts
    List,
    /// Disable all key pairs of an account. Its instances keep running
    #[command(add = Audited)]
    Disable {
        /// Numeric ID of the account
        account: String,
    },
    /// Restrict the source addresses that may use an account's key pairs. Without options, allow all addresses
    #[command(add = Audited)]
    Sources {
        /// Numeric ID of the account
        account: String,
        /// Allow requests only from this network (repeatable)
        #[arg(long = "allow", value_name = "NETWORK")]
        allowed: Vec<IpNet>,
        /// Deny requests from this network (repeatable)
        #[arg(long = "deny", value_name = "NETWORK", value_parser = parse_denied_network)]
        denied: Vec<DeniedNetwork>,
    },
    /// Enable a disabled account
    #[command(add = Audited)]
    Enable {
        /// Numeric ID of the account
        account: String,
    },
}

pub fn run(global: &Global, command: &Command) -> Result<()> {
    global.reject_api_only_options()?;
    let command = match command {
        Command::Accounts(command) => command.clone(),
        Command::Key(command) => return super::keys::run(global, command),
    };

    with_local_state(global, async |state| {
        apply(&global.ui, &global.data_dir(), &state.store, &state.sealer, command).await
    })
}

async fn apply(ui: &Ui, dir: &Path, store: &dyn Store, sealer: &Sealer, command: Accounts) -> Result<()> {
    match command {
        Accounts::Create { name } => {
            let new = users::create_account(store, &SystemEntropy, sealer, &name, SystemClock.now()).await;
            let new = new.context("the account was not created")?;
            let parameters = json!({ "Account": new.account, "Name": name, "SecretId": new.secret_id });
            audit::record(ui, dir, "account create", &new.account, parameters);
            print_new_key(ui, &new)?;
            inform!(
                ui,
                "Created account {} with a key pair. Save the secret key now. It will not be shown again.",
                new.account
            );
        }
        Accounts::List => {
            let all = users::list_accounts(store).await?;
            let rows = all.iter().map(|account| {
                let state = if account.enabled { "enabled" } else { "disabled" };
                let (number, name) = (account.account.clone(), account.name.clone());
                vec![number, name, state.to_owned(), describe_sources(&account.sources), account.created_at.to_string()]
            });
            ui.print(&json!(all), &["account", "name", "state", "sources", "created"], rows.collect())?;
        }
        Accounts::Sources { account, allowed, denied } => {
            let denied: Vec<IpNet> = denied.into_iter().map(|network| whole_network(ui, network)).collect();
            let parameters = json!({ "Account": account, "Allow": allowed, "Deny": denied });
            let sources = Sources { allowed, denied };
            let before = users::list_accounts(store).await?.into_iter().find(|one| one.account == account);
            users::set_sources(store, &account, &sources).await?;
            warn_of_removed_restrictions(ui, &before.map_or_default(|one| one.sources), &sources);
            audit::record(ui, dir, "account sources", &account, parameters);
        }
        Accounts::Disable { account } => {
            users::set_account_enabled(store, &account, false).await?;
            audit::record(ui, dir, "account disable", &account, json!({ "Account": account }));
            inform!(
                ui,
                "Disabled account {account}. Its key pairs and temporary credentials no longer work. Its instances keep \
                 running, and their client certificates, etcd passwords and snapshot shares still work."
            );
        }
        Accounts::Enable { account } => {
            users::set_account_enabled(store, &account, true).await?;
            audit::record(ui, dir, "account enable", &account, json!({ "Account": account }));
        }
    }
    Ok(())
}

/// Warns of the restrictions that were removed. The command replaces both lists, so giving only one clears the other.
fn warn_of_removed_restrictions(ui: &Ui, before: &Sources, after: &Sources) {
    for network in before.denied.iter().filter(|network| !after.denied.contains(network)) {
        inform!(ui, "warning: removed a restriction: --deny {network}");
    }
    for network in before.allowed.iter().filter(|_| after.allowed.is_empty()) {
        inform!(ui, "warning: removed a restriction: --allow {network}");
    }
}

/// Clears the host bits, with a warning if there are any.
fn whole_network(ui: &Ui, DeniedNetwork(written): DeniedNetwork) -> IpNet {
    let (network, address) = (written.trunc(), written.addr());
    if network != written {
        inform!(
            ui,
            "warning: {written} has host bits set, so it denies all of {network}. For one address, use {address}."
        );
    }
    network
}

/// Summarizes the networks from which the account's key pairs may be used.
fn describe_sources(sources: &Sources) -> String {
    let list = |networks: &[IpNet]| networks.iter().map(IpNet::to_string).collect::<Vec<_>>().join(" ");
    let allowed = if sources.allowed.is_empty() { "all".to_owned() } else { list(&sources.allowed) };
    if sources.denied.is_empty() { allowed } else { format!("{allowed}, except {}", list(&sources.denied)) }
}
