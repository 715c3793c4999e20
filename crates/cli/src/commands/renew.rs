//! `cetcd renew`: extends the paid period of an instance.

use anyhow::Result;
use cetcd_api::actions::RenewEtcdInstanceRequest;

use crate::{
    Global,
    client::Client,
    declaration::{InstanceName, Parameters},
    output::{Format, say},
};

/// Extend the period of an instance that expires
#[derive(Debug, clap::Args)]
pub struct Renew {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Number of months to add
    #[arg(long, default_value_t = 1, add = Parameters(&["Period"]))]
    months: u32,
}

pub fn renew(global: &Global, renew: &Renew) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let answer =
        client.call(&RenewEtcdInstanceRequest { instance_id: renew.id.clone(), period: renew.months.into() })?;
    if ui.format == Format::Table {
        say!(ui, "Paid until {}", global.ui.format_time(&answer.expires_at))
    } else {
        Ok(())
    }
}
