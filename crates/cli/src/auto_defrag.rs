//! `--auto-defrag` and `--window` of an attached cluster.

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdAttachmentRequest, ModifyEtcdMaintenanceRequest};
use cetcd_text::command;
use serde_json::json;

use super::{client::Client, output::inform};

/// Sends the request, and reports the settings that are in effect.
pub fn set(client: &Client, request: &ModifyEtcdMaintenanceRequest) -> Result<()> {
    let (ui, id) = (client.ui(), &request.instance_id);
    let reply = client.call(request)?;

    let window = match reply.maintenance_window.as_str() {
        "" => "the server's default maintenance window".to_owned(),
        own if own.contains(' ') => format!("the maintenance window {own}"),
        own => format!("the maintenance window {own} UTC"),
    };
    let command = command!("settings", id; "--auto-defrag" = if reply.auto_defrag { "off" } else { "on" });
    if reply.auto_defrag {
        inform!(
            ui,
            "cetcd defragments the members of {id} when they need it, in {window}. Each member serves no requests \
             meanwhile, and needs disk space for a copy of its data. `{command}` ends that."
        );
    } else {
        inform!(ui, "Automatic defragmentation of {id} is off. `{command}` allows it in {window}.");
    }
    for warning in reply.warnings.iter().flatten() {
        inform!(ui, "warning: {warning}");
    }
    Ok(())
}

/// Whether automatic defragmentation is on. `false` if the caller may not look that up.
pub fn is_on(client: &Client, id: &str) -> bool {
    let found = client.call(&DescribeEtcdAttachmentRequest { instance_id: id.into() });
    found.is_ok_and(|found| found.auto_defrag == Some(true))
}

/// Prints the settings that an attached cluster has.
pub fn print_settings(client: &Client, id: &str) -> Result<()> {
    let found = client.call(&DescribeEtcdAttachmentRequest { instance_id: id.into() })?;
    let data = json!({
        "AllowKeys": found.allow_keys,
        "AutoDefrag": found.auto_defrag,
        "MaintenanceWindow": found.maintenance_window,
    });

    let default = || "the server's default".to_owned();
    let keys = found.allow_keys.map_or_else(default, |access| access.to_string());
    let consent = if found.auto_defrag == Some(true) { "on" } else { "off" };
    let window = found.maintenance_window.clone().filter(|own| !own.is_empty()).unwrap_or_else(default);
    let row = |name: &str, value: &str, flag: &str| vec![name.to_owned(), value.to_owned(), flag.to_owned()];
    let rows = vec![
        row("Access to keys", &keys, "--allow-keys"),
        row("Automatic defragmentation", consent, "--auto-defrag"),
        row("Maintenance window", &window, "--window"),
    ];
    client.ui().print(&data, &["setting", "value", "change with"], rows)
}
