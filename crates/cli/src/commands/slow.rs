//! `cetcd slow`: the slow requests that the members logged.

use anyhow::Result;
use cetcd_api::{actions::DescribeEtcdSlowRequestsRequest, structures::EtcdSlowGroup};
use cetcd_text::command;

use crate::{
    Global,
    client::Client,
    declaration::{InstanceName, Parameters},
    output::{Format, format_bytes, inform, say},
};

/// Show the slow requests that the members logged, and their clients
#[derive(Debug, clap::Args)]
pub struct Slow {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Start of the period, such as 24h or 2026-01-01T03:00:00Z [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = crate::moment::seconds_since, add = Parameters(&["Seconds"]))]
    since: Option<u64>,
    /// Count only requests whose first key has this prefix. Write any byte as \xNN
    #[arg(long)]
    prefix: Option<String>,
    /// Number of key segments after the prefix that name a group [default: 2]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=16))]
    depth: Option<u64>,
    /// Character that separates the segments of a key [default: /]
    #[arg(long, value_name = "CHAR")]
    separator: Option<String>,
    /// Sort by total time, count or response size [default: time]
    #[arg(long, value_name = "FIGURE", value_parser = ["time", "count", "size"], add = Parameters(&["SortBy"]))]
    sort: Option<String>,
    /// Number of rows, up to 1000 [default: 20]
    #[arg(long, short = 'n', value_parser = crate::values::up_to::<1000>)]
    limit: Option<u16>,
}

pub fn run(global: &Global, slow: &Slow) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let reply = client.call(&DescribeEtcdSlowRequestsRequest {
        instance_id: slow.id.clone(),
        seconds: slow.since,
        prefix: slow.prefix.clone(),
        depth: slow.depth,
        separator: slow.separator.clone(),
        sort_by: slow.sort.clone(),
        limit: slow.limit.map(u64::from),
    })?;
    if reply.groups.is_empty() && ui.format == Format::Table {
        say!(ui, "No slow requests were found in this period.")?;
    } else {
        let headings = ["operation", "prefix", "count", "total ms", "max ms", "max response", "clients"];
        ui.print(reply.json(), &headings, reply.groups.iter().map(row).collect())?;
    }
    if reply.total_count > reply.groups.len() as u64 {
        inform!(ui, "Showing {} of {} groups. Use --limit for more.", reply.groups.len(), reply.total_count);
    }
    for warning in &reply.warnings {
        inform!(ui, "note: {warning}");
    }
    inform!(
        ui,
        "Fast reads are not visible: etcd logs only requests over 100 ms, and their client only over 300 ms. \
         Neither are watches and streamed reads, however slow. `{}` shows all traffic.",
        command!("top", slow.id; "--clients")
    );
    Ok(())
}

fn row(group: &EtcdSlowGroup) -> Vec<String> {
    let clients =
        group.clients.iter().map(|one| format!("{} ({})", one.address.as_deref().unwrap_or("unknown"), one.count));
    vec![
        group.operation.clone(),
        group.prefix.clone(),
        group.count.to_string(),
        group.total_milliseconds.to_string(),
        group.max_milliseconds.to_string(),
        format_bytes(group.max_response_bytes),
        clients.collect::<Vec<_>>().join(", "),
    ]
}
