//! `cetcd list` and `cetcd get`: print all instances, or one in detail.

use std::{collections::BTreeMap, io::IsTerminal};

use anyhow::Result;
use cetcd_api::{
    actions::{
        DescribeEtcdAttachmentRequest, DescribeEtcdDeletedInstancesRequest, DescribeEtcdHealthRequest,
        DescribeEtcdHealthSummaryRequest, DescribeEtcdInstancesRequest, DescribeEtcdInternetRequest,
        DescribeEtcdSubnetsRequest,
    },
    structures::{Etcd, EtcdHealthSummary},
};
use cetcd_client::Reply;
use cetcd_text::command;
use serde_json::json;

use super::{assign, status::print_health};
use crate::{
    Global,
    address::{self, Addresses},
    client::{Client, single_filter},
    commands::{
        members::spans_distinct_zones,
        status::{status_cell, version_notice},
    },
    declaration::{CalledElsewhere, Common, Examples, InstanceName, Parameters, Rare},
    external::{is_external, with_attached_label},
    output::{Format, Ui, cell, cells, inform, pick, say, terminal, text},
    steps,
    waiting::follow,
};

/// List instances
#[derive(Debug, clap::Args)]
#[command(visible_alias = "ls")]
#[command(add = Common(7))]
#[command(add = Examples(&[
    ("List the instances", "list"),
    ("List the deleted ones that can be restored", "list --deleted"),
]))]
pub struct List {
    /// Show only instances in this VPC
    #[arg(long, add = Rare, add = Parameters(&["VpcId"]))]
    vpc: Option<String>,
    /// Print the list again whenever it changes
    #[arg(long, short)]
    #[arg(add = CalledElsewhere(&["follow"]))]
    watch: bool,
    /// List the deleted instances that still have backups
    #[arg(long, conflicts_with_all = ["vpc", "watch"])]
    deleted: bool,
}

/// Show the details of an instance
#[derive(Debug, clap::Args)]
#[command(visible_alias = "describe")]
pub struct Get {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
}

pub fn list(global: &Global, list: &List) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    if list.deleted {
        return list_deleted(client);
    }
    let filters = list.vpc.as_ref().and_then(|vpc| single_filter("vpc-id", &[vpc]));
    let request = DescribeEtcdInstancesRequest { filters, ..Default::default() };
    let mut printed = None;
    follow(client, list.watch, || {
        let all = client.list(&request)?;
        // Only the table has more than the response of DescribeEtcdInstances.
        let cells = if ui.format == Format::Table { summary_cells(client, &all)? } else { SummaryCells::new() };
        let now = (all, cells);
        if printed.as_ref() == Some(&now) {
            return Ok(());
        }
        let (all, cells) = printed.insert(now);
        if list.watch && ui.format != Format::Table {
            ui.print_streamed(&json!(all), "")
        } else {
            print_list(ui, all, cells)
        }
    })?;
    if ui.format == Format::Table
        && std::io::stdout().is_terminal()
        && let Ok(deleted) = client.call(&DescribeEtcdDeletedInstancesRequest::default())
        && deleted.total_count > 0
    {
        inform!(ui, "Deleted instances with backups: {}. See `cetcd list --deleted`.", deleted.total_count);
    }
    Ok(())
}

fn list_deleted(client: &Client) -> Result<()> {
    let ui = client.ui();
    let all = client.list(&DescribeEtcdDeletedInstancesRequest::default())?;
    if ui.format == Format::Name {
        return all.iter().try_for_each(|one| say!(ui, "{}", one.instance_id));
    }
    ui.print_all(&all, ["id", "name", "last good backup"], |one| cells!(one; instance_id, name, last_backup_at))?;
    if ui.format != Format::Table {
        return Ok(());
    }
    let mut usual = None;
    for one in &all {
        if let (Some(place), Some(until)) = (&one.quarantined_in, &one.kept_until) {
            inform!(
                ui,
                "The newest data of {} may be only in {place}, until {}.",
                one.instance_id,
                ui.format_time(until)
            );
            super::delete::print_quarantine_steps(ui, one);
        }
        let (id, Some(step)) = (&one.instance_id, one.restore.as_ref().map(steps::read_restore)) else { continue };
        if step.accepts_loss() {
            inform!(
                ui,
                "To restore {id}, run `{}`.{}",
                step.add_arguments(command!("restore", id)),
                step.loss_warning().en
            );
        } else {
            usual = Some(step);
        }
    }
    if let Some(step) = usual {
        inform!(ui, "To restore one, run `{}`.", step.add_arguments(command!("restore", "ID")));
    }
    Ok(())
}

/// The cells for the status, the health and both endpoints, and the note on a retained instance, by instance ID.
type SummaryCells = BTreeMap<String, [String; 5]>;

fn summary_cells(client: &Client, all: &[Reply<Etcd>]) -> Result<SummaryCells> {
    let summaries = client.call(&DescribeEtcdHealthSummaryRequest::default())?.items(|f| f.instances);
    let by_id: BTreeMap<&str, &Reply<EtcdHealthSummary>> =
        summaries.iter().map(|summary| (summary.instance_id.as_str(), summary)).collect();
    let is_on_server = address::is_on_server(client);
    let mut cells = SummaryCells::new();
    for instance in all {
        let summary = by_id.get(instance.instance_id.as_str()).copied();
        let health = match summary {
            Some(summary) if !summary.trouble.is_empty() => summary.trouble.as_str(),
            Some(summary) if summary.healthy => "healthy",
            _ => summary.and_then(|summary| summary.hibernation.as_deref()).unwrap_or("unknown"),
        };
        let public = summary.and_then(|summary| summary.public_endpoint.clone());
        let addresses = Addresses::from_summary(instance, public, is_on_server);
        let public = addresses.public().unwrap_or(if summary.is_some() { "-" } else { "unknown" });
        // An informational condition, such as a pause, does not make the instance unhealthy.
        let has_notice = summary.is_some_and(|one| one.healthy && !one.trouble.is_empty());
        let health = if has_notice { format!("healthy ({health})") } else { health.to_owned() };
        let health = with_attached_label(instance, &health);
        let retained = summary.and_then(|summary| summary.owner.as_ref()).filter(|owner| owner.retained);
        let note = retained.map_or_default(assign::describe);
        let status = status_cell(client.ui(), instance, summary.and_then(|summary| summary.state.as_deref()));
        let row = [status, health.as_str(), addresses.reachable().unwrap_or_default(), public, note.as_str()];
        cells.insert(instance.instance_id.clone(), row.map(str::to_owned));
    }
    Ok(cells)
}

fn print_list(ui: &Ui, all: &[Reply<Etcd>], summaries: &SummaryCells) -> Result<()> {
    if matches!(ui.format, Format::Json | Format::Yaml) && !super::apply::fits_file_limits(&json!(all)) {
        inform!(
            ui,
            "This list may exceed the limits of a file for `cetcd apply`. To apply it, split it into several files."
        );
    }
    if all.is_empty() && ui.is_terminal() {
        return say!(ui, "No instances were found. Create one with `{}`.", ui.command(command!("create", "NAME")));
    }
    let headings = ["id", "name", "status", "version", "members", "health", "endpoint", "public endpoint"];
    ui.print_all(all, headings, |instance| {
        let [id, name, version] = cells!(instance; instance_id, name, version);
        let members = instance.members.as_deref().unwrap_or_default();
        let running = members.iter().filter(|member| member.status == "Running").count();
        let [status, health, endpoint, public, _] = summaries.get(&id).cloned().unwrap_or_default();
        [id, name, status, version, format!("{running}/{}", members.len()), health, endpoint, public]
    })?;

    for (id, [.., note]) in summaries.iter().filter(|(_, [.., note])| !note.is_empty()) {
        inform!(ui, "{id} is {note}, and counts towards the quota.");
    }
    Ok(())
}

/// Prints one instance with its members.
pub fn get(global: &Global, get: &Get) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let id = &get.id;
    let instance = client.instance(id)?;
    let health = client.call(&DescribeEtcdHealthRequest { instance_id: id.into() })?;
    let internet = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() })?;
    let mut data = instance.json().clone();
    data["Health"] =
        pick!(health; healthy, conditions, activity, shared_hosts, hibernation, final_backup, final_backup_complete)
            .into_iter()
            .collect();
    if let Some(owner) = &health.owner {
        data["Health"]["Owner"] = json!(owner);
    }
    data["Internet"] =
        pick!(internet; enabled, open, endpoint, address_detected, allowed_networks, reason).into_iter().collect();
    let attachment = is_external(&instance)
        .then(|| client.call(&DescribeEtcdAttachmentRequest { instance_id: id.into() }))
        .transpose()?;
    let attachment = attachment.map(|one| pick!(one; cluster_id, user, cert_expires_at, ca_expires_at, key_access));
    if let Some(fields) = &attachment {
        data["Attachment"] = fields.iter().cloned().collect();
    }
    if ui.format == Format::Table {
        let fields =
            pick!(instance; instance_id, name, description, status, version, vpc_id, endpoint, deletion_protection);
        let addresses = Addresses::new(&instance, Some(&internet), address::is_on_server(client));
        let is_vpc_hidden = ui.is_terminal() && (attachment.is_some() || !has_several_vpcs(client));
        for (name, value) in fields {
            let shown = match name {
                _ if name == instance.name_of(|f| f.vpc_id) && is_vpc_hidden => continue,
                _ if name == instance.name_of(|f| f.endpoint) && attachment.is_none() => addresses.describe(),
                _ if name == instance.name_of(|f| f.status) => {
                    status_cell(ui, &instance, health.state.as_deref()).to_owned()
                }
                _ => crate::output::one_line(&text(&value)),
            };
            say!(ui, "{name:20}{shown}")?;
        }
        if let Some(fields) = &attachment {
            say!(ui, "{:20}{}", "Hosting", cetcd_core::desired::external::LABEL)?;
            for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
                say!(ui, "{name:20}{}", crate::output::one_line(&ui.format_time(&text(value))))?;
            }
        }
        if let Some(owner) = &health.owner {
            say!(ui, "{:20}{}", "Owner", assign::describe(owner))?;
        }
        if internet.enabled {
            let networks = internet.allowed_networks.as_deref().unwrap_or_default().join(", ");
            let open = if internet.open { "from" } else { "not open yet; will accept clients from" };
            say!(ui, "{:20}{} {open} {networks}", "Internet", cell!(internet.endpoint))?;
            if internet.address_detected {
                say!(ui, "{:20}{}", "", address::DETECTED_ADDRESS_NOTE)?;
            }
        }
        if let Some(notice) = version_notice(&health).filter(|_| ui.is_terminal()) {
            say!(ui, "{}", terminal::labelled_line("Notice", 20, &[ui.with_commands(notice)]))?;
        }
        say!(ui, "")?;
    }
    let members = instance.items(|f| f.members);
    let rows = members.iter().map(|member| cells!(member; name, status, version, zone).into()).collect();
    let headings = ["member", "status", "version", "zone"];
    let zones: Vec<&str> = members.iter().map(|member| member.zone.as_str()).collect();
    let chosen = if spans_distinct_zones(&zones, Some(&health)) { &headings[..] } else { &headings[..3] };
    ui.print_wide(&data, &headings, rows, chosen)?;
    if ui.format == Format::Table {
        print_health(
            ui,
            &instance.instance_id,
            &health,
            &members.iter().map(|member| member.status.as_str()).collect::<Vec<_>>(),
        )?;
    }
    Ok(())
}

/// Whether the server offers more than one VPC. Assumes so if the subnets cannot be listed.
fn has_several_vpcs(client: &Client) -> bool {
    let Ok(reply) = client.call(&DescribeEtcdSubnetsRequest {}) else { return true };
    let subnets = reply.subnets.as_deref().unwrap_or_default();
    subnets.iter().any(|subnet| subnet.vpc_id != subnets[0].vpc_id)
}
