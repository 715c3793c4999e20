//! `AllowedNetworks` of an existing instance. It is always compared, and changed only with `--update-networks`, because
//! an old file must not reopen an endpoint that somebody has closed.

use anyhow::{Context, Result};
use cetcd_api::{
    Record,
    actions::{DescribeEtcdInternetRequest, DisableEtcdInternetRequest, EnableEtcdInternetRequest},
};
use cetcd_core::recorded::internet::parse_network;
use cetcd_text::command;
use ipnet::IpNet;

use super::{
    manifest::DesiredInstance,
    plan::{Difference, Plan, Update},
};
use crate::{
    client::{Client, unless_refused},
    output::inform,
};

/// The name of the field.
pub const FIELD: &str = EnableEtcdInternetRequest::FIELD.allowed_networks.name;

/// Adds the difference in the allowed networks to `plan`. If `updates` is set, also adds the request that applies it,
/// ahead of all other requests.
///
/// A field without a value is compared as an empty list. It is never applied, because a template may have lost the
/// value.
pub fn compare(
    client: &Client,
    id: &str,
    name: &str,
    desired: &DesiredInstance,
    updates: bool,
    plan: &mut Plan,
) -> Result<()> {
    let is_blank = desired.networks.is_none();
    if is_blank && !desired.blanks.contains(&FIELD) && desired.is_public.is_none() {
        return Ok(());
    }
    let (wanted, updates) = (desired.networks.as_deref().unwrap_or_default(), updates && !is_blank);
    let found = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() });
    let Some(found) = (if updates { Some(found?) } else { unless_refused(found)? }) else {
        plan.unapplied.record_not_compared(FIELD, "the public endpoint cannot be looked up");
        return Ok(());
    };
    if let Some(is_public) = desired.is_public.filter(|is_public| *is_public == wanted.is_empty()) {
        inform!(
            client.ui(),
            "warning: {name}: the file contradicts itself. Internet.Enabled is {is_public}, but {FIELD} is {}. Correct one \
             of them, or a difference will remain.",
            if is_public { "empty" } else { "not empty" }
        );
    }
    let current = found.allowed_networks.clone().unwrap_or_default();
    let (open, allowed) = (aggregate_networks(&current)?, aggregate_networks(wanted)?);
    if open == allowed || (is_blank && !desired.blanks.contains(&FIELD)) {
        if let Some(is_public) = desired.is_public {
            let command = if is_public {
                command!("internet enable", name; "--allow" = "CIDR")
            } else {
                command!("internet disable", name)
            };
            plan.unapplied.record_if_different("Internet.Enabled", found.enabled, is_public, &command);
        }
        return Ok(());
    }
    let difference = Difference { field: FIELD.to_owned(), from: current.into(), to: wanted.into(), skipped: !updates };
    plan.differences.insert(0, difference);
    let instance_id = id.to_owned();
    if !updates {
        let is_wider = |one: &&IpNet| !allowed.iter().any(|network| network.contains(*one));
        plan.left_open = open.iter().filter(is_wider).map(ToString::to_string).collect();
        plan.network_warning = Some(skipped_networks_warning(name, &plan.left_open, is_blank));
    } else if wanted.is_empty() {
        plan.requests
            .insert(0, (Update::Close, cetcd_client::parameters(&DisableEtcdInternetRequest { instance_id })?));
    } else {
        let is_new = |one: &IpNet| !open.iter().any(|network| network.contains(one));
        anyhow::ensure!(
            found.anonymous != Some(true) || !allowed.iter().any(is_new),
            "the clients of {name} need no credentials, so `apply` opens it to no further network. To do \
             that, run `{}`",
            command!("internet enable", name; "--allow" = "CIDR")
        );
        let request = EnableEtcdInternetRequest { instance_id, allowed_networks: wanted.to_vec() };
        plan.requests.insert(0, (Update::Open, cetcd_client::parameters(&request)?));
    }
    Ok(())
}

fn skipped_networks_warning(name: &str, left_open: &[String], is_blank: bool) -> String {
    let next = if is_blank {
        format!(
            "To close it, run `{}`, or write `{FIELD}: []` and use --update-networks.",
            command!("internet disable", name)
        )
    } else {
        format!("To use the file's {FIELD}, run `cetcd apply` with --update-networks.")
    };
    match left_open.join(", ").as_str() {
        "" => format!("{name} stays closed to some networks that the file allows. {next}"),
        open => format!("{name} is still open to {open}, which is more than the file allows. {next}"),
    }
}

/// The shortest sorted list that covers the same addresses.
fn aggregate_networks(texts: &[String]) -> Result<Vec<IpNet>> {
    let read = |text: &String| {
        parse_network(text).with_context(|| {
            format!(
                "`{text}` in {FIELD} is not an IP address, or a CIDR network with no host bits set, such as 10.0.0.0/8"
            )
        })
    };
    Ok(IpNet::aggregate(&texts.iter().map(read).collect::<Result<_>>()?))
}
