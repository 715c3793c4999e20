//! `AllowedNetworks` of an existing instance. It is always compared, and changed only with `--update-networks`, because an
//! old file must not reopen an endpoint that somebody has closed.

use anyhow::{Context, Result};
use cetcd_api::{
    Record,
    actions::{DescribeEtcdInternetRequest, DisableEtcdInternetRequest, EnableEtcdInternetRequest},
};
use cetcd_core::internet::network;
use ipnet::IpNet;

use super::plan::{Difference, Plan, Update};
use crate::{
    client::{Client, unless_refused},
    output::inform,
};

/// The name of the field.
pub const FIELD: &str = EnableEtcdInternetRequest::FIELD.allowed_networks.name;

/// Adds the difference to `plan`. With `updates`, also adds the request that removes it, before all others.
pub fn compare(client: &Client, id: &str, wanted: &[String], updates: bool, plan: &mut Plan) -> Result<()> {
    let found = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() });
    let Some(found) = (if updates { Some(found?) } else { unless_refused(found)? }) else {
        inform!("warning: {id}: {FIELD} is not compared, because the public endpoint cannot be looked up.");
        plan.is_partial = true;
        return Ok(());
    };
    let current = found.allowed_networks.clone().unwrap_or_default();
    let (open, allowed) = (merged(&current)?, merged(wanted)?);
    if open == allowed {
        return Ok(());
    }
    let difference = Difference { field: FIELD.to_owned(), from: current.into(), to: wanted.into(), skipped: !updates };
    plan.differences.insert(0, difference);
    let instance_id = id.to_owned();
    if !updates {
        let is_wider = |one: &&IpNet| !allowed.iter().any(|network| network.contains(*one));
        plan.left_open = open.iter().filter(is_wider).map(ToString::to_string).collect();
    } else if wanted.is_empty() {
        plan.requests
            .insert(0, (Update::Close, cetcd_client::parameters(&DisableEtcdInternetRequest { instance_id })?));
    } else {
        let request = EnableEtcdInternetRequest { instance_id, allowed_networks: wanted.to_vec() };
        plan.requests.insert(0, (Update::Open, cetcd_client::parameters(&request)?));
    }
    Ok(())
}

/// Warns if the plan leaves the networks as they are.
pub fn warn(name: &str, plan: &Plan) {
    const NEXT: &str = "To use the file's networks, run `cetcd apply` with --update-networks.";
    if !plan.left_open.is_empty() {
        inform!(
            "warning: {name} is still open to {}, which is more than the file allows. {NEXT}",
            plan.left_open.join(", ")
        );
    } else if plan.differences.iter().any(|difference| difference.skipped) {
        inform!("warning: {name} stays closed to some networks that the file allows. {NEXT}");
    }
}

/// The shortest sorted list that covers the same addresses.
fn merged(texts: &[String]) -> Result<Vec<IpNet>> {
    let read = |text: &String| {
        network(text).with_context(|| {
            format!(
                "`{text}` in {FIELD} is not an IP address, or a CIDR network with no host bits set, such as 10.0.0.0/8"
            )
        })
    };
    Ok(IpNet::aggregate(&texts.iter().map(read).collect::<Result<_>>()?))
}
