//! `cetcd internet`: reaching an instance from outside.

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdInternetRequest, DisableEtcdInternetRequest, EnableEtcdInternetRequest};
use clap::Subcommand;

use super::{
    change::{Wait, change},
    client::Client,
    output::{cell, inform, say},
};

/// A public address of an instance.
#[derive(Debug, Subcommand)]
pub enum Internet {
    /// Open the public endpoint to the given networks only. Run it again to replace the list
    Enable {
        /// Name or ID of the instance
        id: String,
        /// Network allowed to connect, such as 203.0.113.0/24 or 2001:db8::/32 (repeatable)
        #[arg(long, value_name = "CIDR", required = true, value_delimiter = ',', value_parser = super::arguments::trimmed)]
        allow: Vec<String>,
        #[command(flatten)]
        wait: Wait,
    },
    /// Close the public endpoint and drop its connections
    Disable {
        /// Name or ID of the instance
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
}

/// Changes it and waits.
pub fn run(client: &Client, internet: &Internet) -> Result<()> {
    match internet {
        Internet::Enable { id, allow, wait } => {
            change(
                client,
                id,
                &EnableEtcdInternetRequest { instance_id: id.into(), allowed_networks: allow.clone() },
                wait,
            )?;
            let now = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() })?;
            if now.open {
                say!("{}", cell!(now.endpoint))?;
                if now.address_detected {
                    inform!("{}", super::address::DETECTED);
                }
            }
            Ok(())
        }
        Internet::Disable { id, wait } => {
            change(client, id, &DisableEtcdInternetRequest { instance_id: id.into() }, wait)
        }
    }
}
