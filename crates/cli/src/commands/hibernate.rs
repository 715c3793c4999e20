//! `cetcd hibernate` and `cetcd wake`: stop all members of an instance, and start them again.

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdHealthResponse, HibernateEtcdInstanceRequest, WakeEtcdInstanceRequest};
use cetcd_text::command;

use crate::{
    Global,
    change::{Wait, change_or_join},
    client::Client,
    declaration::{InstanceName, Rare},
    output::{Ui, inform},
};

/// Take a final backup, then stop all members and keep their data
#[derive(Debug, clap::Args)]
pub struct Hibernate {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Do not take the final backup, for example while the backup storage is down
    #[arg(long, add = Rare)]
    skip_backup: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Start the members of a hibernated instance
#[derive(Debug, clap::Args)]
pub struct Wake {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    #[command(flatten)]
    wait: Wait,
}

pub fn hibernate(global: &Global, Hibernate { id, skip_backup, wait }: &Hibernate) -> Result<()> {
    let client = &Client::open(global)?;
    let request = HibernateEtcdInstanceRequest { instance_id: id.into(), skip_backup: Some(*skip_backup) };
    change_or_join(client, id, "hibernate_instance", &request, wait)?;
    if !wait.no_wait {
        inform!(global.ui, "Start it again with `{}`.", command!("wake", id));
    }
    Ok(())
}

pub fn wake(global: &Global, Wake { id, wait }: &Wake) -> Result<()> {
    let request = WakeEtcdInstanceRequest { instance_id: id.into() };
    change_or_join(&Client::open(global)?, id, "wake_instance", &request, wait)
}

/// Explains the state of a hibernated instance. Returns `None` for any other instance.
pub fn describe(ui: &Ui, id: &str, health: &DescribeEtcdHealthResponse) -> Option<String> {
    health.hibernation.as_ref().filter(|state| *state == "hibernated")?;
    let backup = match &health.final_backup {
        Some(name) if health.final_backup_complete == Some(true) => format!("Its final backup is {name}."),
        Some(name) => format!("Its final backup is {name}, which may lack the last writes."),
        None => "It has no usable final backup.".to_owned(),
    };
    Some(format!(
        "The instance is hibernated: its members are stopped. {backup}\n  Next: {}",
        ui.command(command!("wake", id))
    ))
}
