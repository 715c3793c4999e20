//! `cetcd env`: the variables that point etcdctl at an instance.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cetcd_core::base::shell::quote;
use serde_json::Value;

use super::{
    address::{self, Addresses, Choice},
    client::Client,
    context, credentials, ctl,
    output::{Format, inform, print_data, say},
};

/// Prints variables.
#[derive(Debug, clap::Args)]
pub struct Env {
    /// Name or ID of the instance
    id: String,
    /// Directory for the certificate files [default: ~/.config/cetcd/credentials/ID]
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum)]
    address: Option<Choice>,
}

/// Saves the credentials, and prints commands for a POSIX shell.
pub fn run(client: &Client, env: &Env, format: Format) -> Result<()> {
    let instance = ctl::connectable(client, &env.id)?;
    let id = cetcd_core::InstanceId::parse(&instance.instance_id).context("the server sent an invalid instance ID")?;
    let endpoint = Addresses::of(client, &instance)?.for_connecting(env.address)?;
    let dir = env.write.clone().or_else(|| Some(context::config_dir()?.join("credentials").join(id.as_str())));
    let dir = dir.context("HOME is not set. Choose a directory for the certificate files with --write")?;
    // A shell session renews no application's certificate, so it must not clear an expiry warning.
    let saved = credentials::write(client, id.as_str(), endpoint, &dir, true)?;
    if saved.files.is_some() && address::program() != "cetcd" {
        inform!("Only root can read the files in {}. Run `sudo -E etcdctl`.", dir.display());
    }
    let [ca, cert, key] =
        saved.files.map(|files| files.map(|path| Some(path.display().to_string()))).unwrap_or_default();
    let mut all = ctl::VARIABLES.into_iter().zip([Some(saved.endpoint), ca, cert, key]);
    if format != Format::Table {
        return print_data(format, &all.collect::<Value>());
    }
    all.try_for_each(|(name, value)| match value {
        Some(value) => say!("export {name}={}", quote(&value)),
        // The shell may still have those of another instance.
        None => say!("unset {name}"),
    })
}
