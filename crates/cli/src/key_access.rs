//! `--allow-keys`: access to the keys of one attached cluster.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdAttachmentRequest, ModifyEtcdKeyAccessRequest},
    values::AllowKeys,
};
use cetcd_text::command;

use super::{
    client::Client,
    output::{Ui, inform},
};

/// The values of `--allow-keys`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Access {
    /// Keys and their history can be read
    Read,
    /// Keys can also be changed and undone. For Kubernetes, that is full control of the cluster
    Write,
    /// No access
    Off,
}

impl Access {
    /// The value in the API.
    pub fn to_api_value(self) -> AllowKeys {
        match self {
            Self::Read => AllowKeys::Read,
            Self::Write => AllowKeys::Write,
            Self::Off => AllowKeys::Off,
        }
    }

    pub fn request(self, id: &str) -> ModifyEtcdKeyAccessRequest {
        ModifyEtcdKeyAccessRequest { instance_id: id.into(), allow_keys: self.to_api_value() }
    }
}

/// Sets the access, and reports the access that is in effect.
pub fn set(client: &Client, id: &str, access: Access) -> Result<()> {
    print_access(client.ui(), id, access.to_api_value(), client.call(&access.request(id))?.key_access);
    Ok(())
}

/// Reports the access that is in effect, if the owner has made a choice and the caller may look it up.
pub fn report(client: &Client, id: &str) {
    if let Ok(found) = client.call(&DescribeEtcdAttachmentRequest { instance_id: id.into() })
        && let Some((chosen, in_effect)) = found.allow_keys.zip(found.key_access)
    {
        print_access(client.ui(), id, chosen, in_effect);
    }
}

fn print_access(ui: &Ui, id: &str, chosen: AllowKeys, in_effect: AllowKeys) {
    let next = if in_effect == AllowKeys::Off { "read" } else { "off" };
    let command = command!("settings", id; "--allow-keys" = next);
    if chosen != in_effect {
        inform!(
            ui,
            "warning: the server limits access to keys to `{in_effect}`. Its operator sets that with `console.keys`."
        );
    }
    match in_effect {
        AllowKeys::Off if chosen != in_effect => {}
        AllowKeys::Off => inform!(ui, "Access to the keys of {id} is off. `{command}` or `write` turns it on."),
        AllowKeys::Read => {
            inform!(ui, "Users whose policies allow it can read the keys of {id}. `{command}` ends that.");
        }
        AllowKeys::Write => {
            inform!(ui, "Users whose policies allow it can read and change the keys of {id}. `{command}` ends that.");
        }
    }
}
