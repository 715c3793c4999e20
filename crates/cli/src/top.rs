//! The options of `cetcd top`, and its lists of what loads an instance.

use std::io::IsTerminal;

use anyhow::Result;
use cetcd_api::actions::DescribeEtcdClientsRequest;

use super::{
    client::Client,
    follow::repeat,
    members,
    output::{self, Format, inform, print, print_streamed, size},
};

/// Shows load.
#[derive(Debug, clap::Args)]
pub struct Top {
    /// Name or ID of the instance [default: all instances]
    id: Option<String>,
    /// Refresh every second until interrupted
    #[arg(long, short)]
    watch: bool,
    /// List the clients by source address, with their connections and traffic
    #[arg(long, group = "list", requires = "id")]
    clients: bool,
    /// Sort clients by total, in, out or connections [default: total]
    #[arg(long, value_name = "FIGURE", requires = "list")]
    sort: Option<String>,
    /// Number of rows, up to 1000 [default: 20]
    #[arg(long, short = 'n', requires = "list", value_parser = super::values::up_to::<1000>)]
    limit: Option<u16>,
}

/// Prints the list that the options select.
pub fn run(client: &Client, top: &Top, format: Format) -> Result<()> {
    repeat(top.watch, || match top.id.as_deref() {
        Some(id) if top.clients => clients(client, id, top, format),
        id => members::top(client, id, top.watch, format),
    })
}

fn clients(client: &Client, id: &str, top: &Top, format: Format) -> Result<()> {
    let reply = client.call(&DescribeEtcdClientsRequest {
        instance_id: id.into(),
        sort_by: top.sort.clone(),
        limit: top.limit.map(u64::from),
    })?;
    if top.watch && format != Format::Table {
        return print_streamed(format, reply.json(), "");
    }
    if top.watch && std::io::stdout().is_terminal() {
        output::clear_screen()?;
    }
    let rows = reply.clients.iter().map(|one| {
        let address = one.address.clone().unwrap_or_else(|| "(others)".to_owned());
        vec![address, one.connections.to_string(), size(one.bytes_in_per_second), size(one.bytes_out_per_second)]
    });
    print(format, reply.json(), &["address", "connections", "in/s", "out/s"], rows.collect())?;
    if reply.total_count > reply.clients.len() as u64 {
        inform!("Showing {} of {} clients. Use --limit for more.", reply.clients.len(), reply.total_count);
    }
    for proxy in &reply.missing_proxies {
        inform!("warning: the proxy {proxy} did not respond, so its clients are missing");
    }
    Ok(())
}
