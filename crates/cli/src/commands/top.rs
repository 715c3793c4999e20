//! `cetcd top`: shows the resource usage of members, or the busiest clients or keys.

use std::io::IsTerminal;

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdBusyKeysRequest, DescribeEtcdClientsRequest};

use super::{
    history::{call_until_ready, print_coverage},
    members,
};
use crate::{
    Global,
    client::Client,
    declaration::{CalledElsewhere, Examples, InstanceName, Parameters},
    output::{Format, format_bytes, inform, say},
    waiting::follow,
};

/// Show the resource usage of members, or the busiest clients or keys
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[
    ("The resource usage of all members", "top"),
    ("The busiest clients of an instance", "top shop --clients"),
]))]
pub struct Top {
    /// Name or ID of the instance [default: all instances]
    #[arg(add = InstanceName)]
    id: Option<String>,
    /// Refresh every second until interrupted
    #[arg(long, short)]
    #[arg(add = CalledElsewhere(&["follow"]))]
    watch: bool,
    /// List the clients by source address, with their connections and traffic
    #[arg(long, group = "list", requires = "id")]
    clients: bool,
    /// List the prefixes, keys and etcd users with the most writes. Needs the WAL archive
    #[arg(long, group = "list", requires = "id", conflicts_with = "watch")]
    keys: bool,
    /// With --keys, the start of the period, such as 24h or "2 hours ago" [default: 15 minutes before its end]
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = crate::moment::time, requires = "list", conflicts_with = "clients")]
    from: Option<String>,
    /// With --keys, the end of the period [default: now]
    #[arg(long, value_name = "TIME", value_parser = crate::moment::time, requires = "list", conflicts_with = "clients")]
    to: Option<String>,
    /// With --keys, count only keys with this prefix. Write any byte as \xNN
    #[arg(long, requires = "list", conflicts_with = "clients")]
    prefix: Option<String>,
    /// With --keys, the number of key segments after the prefix that name a group [default: 2]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=16), requires = "list", conflicts_with = "clients")]
    depth: Option<u64>,
    /// With --keys, the character that separates the segments of a key [default: /]
    #[arg(long, value_name = "CHAR", requires = "list", conflicts_with = "clients")]
    separator: Option<String>,
    /// Sort clients by total, in, out or connections, and keys by writes or bytes [default: total, writes]
    #[arg(long, value_name = "FIGURE", requires = "list", add = Parameters(&["SortBy"]))]
    sort: Option<String>,
    /// Number of rows, up to 1000 [default: 20]
    #[arg(long, short = 'n', requires = "list", value_parser = crate::values::up_to::<1000>)]
    limit: Option<u16>,
}

/// Prints the list that the options select.
pub fn run(global: &Global, top: &Top) -> Result<()> {
    let client = &Client::open(global)?;
    follow(client, top.watch, || match top.id.as_deref() {
        Some(id) if top.clients => clients(client, id, top),
        Some(id) if top.keys => print_busiest_keys(client, id, top),
        id => members::top(client, id, top.watch),
    })
}

fn clients(client: &Client, id: &str, top: &Top) -> Result<()> {
    let ui = client.ui();
    let reply = client.call(&DescribeEtcdClientsRequest {
        instance_id: id.into(),
        sort_by: top.sort.clone(),
        limit: top.limit.map(u64::from),
    })?;
    if top.watch && ui.format != Format::Table {
        return ui.print_streamed(reply.json(), "");
    }
    if top.watch && std::io::stdout().is_terminal() {
        ui.clear_screen()?;
    }
    let rows = reply.clients.iter().map(|one| {
        let address = one.address.clone().unwrap_or_else(|| "(others)".to_owned());
        vec![
            address,
            one.connections.to_string(),
            format_bytes(one.bytes_in_per_second),
            format_bytes(one.bytes_out_per_second),
        ]
    });
    ui.print(reply.json(), &["address", "connections", "in/s", "out/s"], rows.collect())?;
    if reply.total_count > reply.clients.len() as u64 {
        inform!(ui, "Showing {} of {} clients. Use --limit for more.", reply.clients.len(), reply.total_count);
    }
    for proxy in &reply.missing_proxies {
        inform!(ui, "warning: the proxy {proxy} did not respond, so its clients are missing");
    }
    Ok(())
}

fn print_busiest_keys(client: &Client, id: &str, top: &Top) -> Result<()> {
    let ui = client.ui();
    let request = DescribeEtcdBusyKeysRequest {
        instance_id: id.into(),
        from: top.from.clone(),
        to: top.to.clone(),
        prefix: top.prefix.clone(),
        depth: top.depth,
        separator: top.separator.clone(),
        sort_by: top.sort.clone(),
        limit: top.limit.map(u64::from),
    };
    let reply = call_until_ready(client, &request, |reply| (reply.coverage.indexing, reply.coverage.progress.clone()))?;
    if ui.format != Format::Table {
        return ui.print_data(reply.json());
    }
    say!(ui, "Writes from {} to {}", reply.from, top.to.as_deref().unwrap_or("now"))?;
    let keys = reply.keys.iter().map(|keys| ("key", keys));
    for (heading, loads) in [("prefix", &reply.prefixes), ("user", &reply.users)].into_iter().chain(keys) {
        let rows = loads.iter().map(|load| {
            let name = if load.name.is_empty() { format!("(no {heading})") } else { load.name.clone() };
            vec![name, load.puts.to_string(), load.deletes.to_string(), format_bytes(load.bytes)]
        });
        say!(ui, "")?;
        ui.print(reply.json(), &[heading, "puts", "deletes", "bytes"], rows.collect())?;
    }
    print_coverage(ui, &reply.coverage);
    Ok(())
}
