//! `cetcd auth status`: shows whether etcd's authentication is on.

use anyhow::Result;
use cetcd_api::actions::DescribeEtcdUsersRequest;
use serde::Serialize;

use crate::{
    client::Client,
    output::{Format, say},
};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    auth_enabled: bool,
    user_count: u64,
}

fn read(client: &Client, id: &str) -> Result<Status> {
    let reply =
        client.call(&DescribeEtcdUsersRequest { instance_id: id.into(), limit: Some(1), ..Default::default() })?;
    Ok(Status { auth_enabled: reply.auth_enabled, user_count: reply.total_count })
}

/// Asks the cluster whether authentication is on. `None` if it does not respond, or the caller may not ask.
pub fn is_enabled(client: &Client, id: &str) -> Option<bool> {
    read(client, id).ok().map(|status| status.auth_enabled)
}

/// The state of authentication in a sentence.
pub fn describe(is_enabled: bool) -> &'static str {
    if is_enabled {
        "Authentication is on."
    } else {
        "Authentication is off: every client that can connect has full access."
    }
}

pub fn run(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let status = read(client, id)?;
    match ui.format {
        Format::Table => say!(ui, "{}\netcd users: {}", describe(status.auth_enabled), status.user_count),
        _ => ui.print_data(&serde_json::to_value(status)?),
    }
}
