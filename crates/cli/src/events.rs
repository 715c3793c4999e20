//! `cetcd events`.

use anyhow::Result;
use cetcd_api::{actions::DescribeEtcdEventsRequest, structures::EtcdEvent};
use cetcd_client::Reply;
use clap::ValueEnum;

use super::{
    client::{Client, filter},
    follow::repeat,
    output::{Format, cells, print_items, print_streamed},
};

/// Lists what was seen of an instance, what was done about it, and why: the newest first.
#[derive(Debug, clap::Args)]
pub struct Events {
    /// Name or ID of the instance
    instance: String,
    /// Minimum severity to show
    #[arg(long, value_enum, default_value_t = Level::Info)]
    level: Level,
    /// Maximum number of events to show
    #[arg(long, default_value_t = 50, value_parser = super::values::up_to::<100>)]
    limit: u16,
    /// Print the events oldest first, then keep printing new ones
    #[arg(long, short)]
    follow: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Level {
    Info,
    Warning,
    Error,
}

/// The largest page of DescribeEtcdEvents.
const PAGE: u16 = 100;

/// Prints the events.
pub fn run(client: &Client, events: &Events, format: Format) -> Result<()> {
    let filters = match events.level {
        Level::Info => None,
        Level::Warning => filter("level", &["warning", "error"]),
        Level::Error => filter("level", &["error"]),
    };
    let limit = if events.follow { PAGE } else { events.limit };
    let request = DescribeEtcdEventsRequest {
        instance_id: events.instance.clone(),
        filters,
        offset: None,
        limit: Some(limit.into()),
    };
    if events.follow {
        return follow(client, &request, events.limit, format);
    }
    print_items(format, &client.call(&request)?, |f| f.events, ["time", "level", "message", "reason"], row)
}

fn row(event: &Reply<EtcdEvent>) -> [String; 4] {
    cells!(event; time, level, message, reason)
}

/// An event may be recorded after later ones, so what is new is found by its ID and not by its time.
fn follow(client: &Client, request: &DescribeEtcdEventsRequest, mut most: u16, format: Format) -> Result<()> {
    let mut known = Vec::new();
    repeat(true, || {
        let newest = client.call(request)?.items(|f| f.events);
        for event in newest.iter().take(most.into()).rev().filter(|event| !known.contains(&event.event_id)) {
            print_streamed(format, event.json(), row(event).join("  ").trim_end())?;
        }
        (known, most) = (newest.iter().map(|event| event.event_id.clone()).collect(), PAGE);
        Ok(())
    })
}
