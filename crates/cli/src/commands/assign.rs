//! `cetcd assign`, and how commands show the namespace of an instance.

use anyhow::Result;
use cetcd_api::{actions::AssignEtcdInstanceRequest, structures::EtcdOwner};

use crate::{
    Global,
    client::Client,
    declaration::InstanceName,
    output::{inform, one_line},
};

/// Give an instance to a Kubernetes namespace, whose resources can then manage it
#[derive(Debug, clap::Args)]
pub struct Assign {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Namespace whose resources may take the instance over and restore its backups
    #[arg(required_unless_present = "none")]
    namespace: Option<String>,
    /// Take an assigned or retained instance away from its namespace
    #[arg(long, conflicts_with = "namespace")]
    none: bool,
}

/// Assigns the instance, and prints the annotation that takes it over.
pub fn run(global: &Global, wanted: &Assign) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let id = client.instance(&wanted.id)?.instance_id.clone();
    let namespace = wanted.namespace.as_ref().filter(|_| !wanted.none);
    client.call(&AssignEtcdInstanceRequest { instance_id: id.clone(), namespace: namespace.cloned() })?;

    if let Some(namespace) = namespace {
        inform!(
            ui,
            "{id} belongs to the namespace {namespace}.\n\
             To manage it, apply an EtcdInstance there with the annotation `cetcd.io/instance-id: {id}`.\n\
             The instance then gets that resource's version, size and disk size."
        );
    } else {
        inform!(ui, "{} belongs to no namespace. Existing certificates and passwords stay valid.", ui.name_of(&id));
    }
    Ok(())
}

/// Describes the owner in one line.
pub fn describe(owner: &EtcdOwner) -> String {
    let namespace = &owner.namespace;
    one_line(&match &owner.name {
        None => format!("assigned to the namespace {namespace}, and not taken over yet"),
        Some(name) if owner.retained => format!("retained after the deletion of EtcdInstance {namespace}/{name}"),
        Some(name) => format!("EtcdInstance {namespace}/{name}"),
    })
}
