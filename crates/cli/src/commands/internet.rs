//! `cetcd internet`: manages the public address of an instance.

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdInternetRequest, DisableEtcdInternetRequest, EnableEtcdInternetRequest};
use clap::Subcommand;

use super::enforcement::warn_about_open_watches;
use crate::{
    Global,
    change::{Wait, request_and_wait},
    client::Client,
    declaration::{Examples, InstanceName, Parameters},
    output::{cell, inform, say},
};

/// Open or close the public endpoint of an instance
#[derive(Debug, Subcommand)]
pub enum Internet {
    /// Open the public endpoint to the given networks only. Run it again to replace the list
    #[command(add = Examples(&[("Accept clients from a network", "internet enable shop --allow 10.0.0.0/8")]))]
    Enable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Network allowed to connect, such as 203.0.113.0/24 or 2001:db8::/32 (repeatable)
        #[arg(long, value_name = "CIDR", required = true, value_delimiter = ',', value_parser = crate::arguments::parse_trimmed)]
        #[arg(add = Parameters(&["AllowedNetworks"]))]
        allow: Vec<String>,
        #[command(flatten)]
        wait: Wait,
    },
    /// Close the public endpoint and drop its connections
    Disable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
}

pub fn run(global: &Global, internet: &Internet) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    match internet {
        Internet::Enable { id, allow, wait } => {
            request_and_wait(
                client,
                id,
                &EnableEtcdInternetRequest { instance_id: id.into(), allowed_networks: allow.clone() },
                wait,
            )?;
            warn_about_open_watches(client, id);
            let now = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() })?;
            if now.open {
                say!(ui, "{}", cell!(now.endpoint))?;
                if now.address_detected {
                    inform!(ui, "{}", crate::address::DETECTED_ADDRESS_NOTE);
                }
            }
            Ok(())
        }
        Internet::Disable { id, wait } => {
            request_and_wait(client, id, &DisableEtcdInternetRequest { instance_id: id.into() }, wait)?;
            warn_about_open_watches(client, id);
            Ok(())
        }
    }
}
