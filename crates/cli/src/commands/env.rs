//! `cetcd env`: the variables that point etcdctl at an instance.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cetcd_api::values::ClientAuth;
use cetcd_core::base::shell::quote;
use serde_json::Value;

use super::{auth, credentials, ctl};
use crate::{
    Global,
    address::{Addresses, Choice},
    client::Client,
    client_needs, confirm, context,
    declaration::{InstanceName, Rare},
    ignored::{Ignores, WRITES_FILES, With},
    output::{Format, Ui, inform, say},
};

/// Print the variables that point etcdctl at an instance: eval "$(cetcd env orders)"
#[derive(Debug, clap::Args)]
#[command(add = Ignores(vec![WRITES_FILES.only(With("write"))]))]
pub struct Env {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Directory for the certificate files [default: ~/.config/cetcd/credentials/ID]
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
    /// Replace the certificate and the key of another user or instance in that directory
    #[arg(long, add = Rare)]
    replace: bool,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
}

/// Saves the credentials, and prints commands for a POSIX shell.
pub fn run(global: &Global, env: &Env) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let instance = ctl::connectable_instance(client, &env.id)?;
    let id = cetcd_core::InstanceId::parse(&instance.instance_id).context("the server sent an invalid instance ID")?;
    let endpoint = Addresses::fetch(client, &instance)?.for_connecting(ui, env.address)?;
    let dir = env.write.clone().or_else(|| Some(context::config_dir()?.join("credentials").join(id.as_str())));
    let dir = dir.context("HOME is not set. Choose a directory for the certificate files with --write")?;
    if !env.replace {
        credentials::confirm_replacing(client, id.as_str(), Some("root"), &dir)?;
    }
    let saved = credentials::write_temporary(client, id.as_str(), endpoint, &dir)?;
    if saved.files.is_some() && ui.is_sudo() {
        inform!(ui, "Only root can read the files in {}. Run `sudo -E etcdctl`.", dir.display());
    }
    let [ca, cert, key] = saved.files.map_or_default(|files| files.map(|path| Some(path.display().to_string())));
    let mut all = ctl::CONNECTION_VARIABLES.into_iter().zip([Some(saved.endpoint), ca, cert, key]);
    if ui.format != Format::Table {
        if let Some(sentence) = client_needs::auth_explanation(saved.auth) {
            confirm::print_wrapped(ui, sentence);
        }
        return ui.print_data(&all.collect::<Value>());
    }
    all.try_for_each(|(name, value)| match value {
        Some(value) => say!(ui, "export {name}={}", quote(&value)),
        // The shell may still have this variable from another instance.
        None => say!(ui, "unset {name}"),
    })?;
    if saved.auth == ClientAuth::Password {
        explain_login(ui);
    }
    Ok(())
}

/// The login is not exported: etcdctl refuses `--user` while its variable is set, and scripts pass that flag.
fn explain_login(ui: &Ui) {
    let (user, password, root) = (ctl::USER_VARIABLE, ctl::PASSWORD_VARIABLE, auth::ROOT_PASSWORD_VARIABLE);
    if context::non_empty_env_var(user).is_some() {
        inform!(ui, "etcdctl will log in with the {user} that this shell has already.");
        return;
    }

    inform!(ui, "Clients need a password. Give etcdctl --user, or set {root} to root's password and run:");
    inform!(ui, "  export {user}=root {password}=\"${root}\"");
}
