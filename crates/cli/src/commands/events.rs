//! `cetcd events`: lists or follows the events of instances.

use std::collections::HashSet;

use anyhow::Result;
use cetcd_api::{actions::DescribeEtcdEventsRequest, structures::EtcdEvent};
use cetcd_client::Reply;
use clap::ValueEnum;
use jiff::Timestamp;

use crate::{
    Global,
    client::{Client, single_filter},
    declaration::{CalledElsewhere, Examples, InstanceName},
    output::{Ui, cells, inform},
    waiting,
};

/// List the events of an instance, with their reasons
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("The problems of the last day", "events shop --level warning --since 24h")]))]
pub struct Events {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    instance: String,
    /// Minimum severity to show
    #[arg(long, value_enum, default_value_t = Level::Info)]
    level: Level,
    /// Show only events from this time on, such as 10m or 2026-01-01T03:00:00Z
    #[arg(long, value_name = "TIME", value_parser = crate::moment::timestamp)]
    since: Option<Timestamp>,
    /// Maximum number of events to show [default: 50, or all with --since]
    #[arg(long, short = 'n', value_parser = crate::values::up_to::<100>)]
    limit: Option<u16>,
    /// Print the events oldest first, then keep printing new ones
    #[arg(long, short)]
    #[arg(add = CalledElsewhere(&["watch"]))]
    follow: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Level {
    Info,
    Warning,
    Error,
}

/// The largest page of DescribeEtcdEvents.
const MAX_PAGE_SIZE: u16 = 100;
const DEFAULT_LIMIT: usize = 50;

pub fn run(global: &Global, events: &Events) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let filters = match events.level {
        Level::Info => None,
        Level::Warning => single_filter("level", &["warning", "error"]),
        Level::Error => single_filter("level", &["error"]),
    };
    let request = DescribeEtcdEventsRequest {
        instance_id: events.instance.clone(),
        filters,
        offset: None,
        limit: Some(MAX_PAGE_SIZE.into()),
    };
    let most = events.limit.map_or(if events.since.is_some() { usize::MAX } else { DEFAULT_LIMIT }, usize::from);
    if events.follow {
        return follow(client, &request, events.since, most);
    }
    let mut all = read(client, &request, events.since)?;
    if events.since.is_some() && all.len() > most {
        inform!(ui, "Showing the newest {most} of {} events. Omit --limit to see all.", all.len());
    }
    all.truncate(most);
    if ui.is_terminal() {
        return ui.print_all(&all, ["time", "level", "event"], |event| terminal_row(ui, event));
    }
    ui.print_all(&all, ["time", "level", "message", "reason"], row)
}

/// Returns the newest page, or all events from `since` on.
fn read(
    client: &Client,
    request: &DescribeEtcdEventsRequest,
    since: Option<Timestamp>,
) -> Result<Vec<Reply<EtcdEvent>>> {
    let mut all = client.call(request)?.items(|f| f.events);
    let Some(since) = since else { return Ok(all) };
    let is_wanted = |event: &Reply<EtcdEvent>| event.time.parse().ok().is_none_or(|time: Timestamp| time >= since);
    if all.len() == usize::from(MAX_PAGE_SIZE) && all.iter().all(is_wanted) {
        all = client.list(request)?;
    }
    // Remove duplicates: a new event pushes the last event of a page onto the next page.
    let mut seen = HashSet::new();
    all.retain(|event| is_wanted(event) && seen.insert(event.event_id.clone()));
    Ok(all)
}

fn row(event: &Reply<EtcdEvent>) -> [String; 4] {
    cells!(event; time, level, message, reason)
}

/// The row of an event for a terminal, which has no room for two columns of sentences.
fn terminal_row(ui: &Ui, event: &EtcdEvent) -> [String; 3] {
    let message = ui.localize_times(&event.message, event.message_spans.as_deref());
    let text = match event.reason.as_str() {
        "" => message,
        reason => format!("{message} Reason: {}", ui.localize_times(reason, event.reason_spans.as_deref())),
    };
    [ui.format_time(&event.time), event.level.clone(), ui.with_commands(&text)]
}

/// An event may be recorded after later ones, so new ones are found by their IDs. A repeated event gets a new time.
fn follow(
    client: &Client,
    request: &DescribeEtcdEventsRequest,
    since: Option<Timestamp>,
    mut most: usize,
) -> Result<()> {
    let ui = client.ui();
    let version = |event: &EtcdEvent| (event.event_id.clone(), event.time.clone());
    let mut known = HashSet::new();
    waiting::follow(client, true, || {
        let newest = read(client, request, since)?;
        for event in newest.iter().take(most).rev().filter(|event| !known.contains(&version(event))) {
            let line = if ui.is_terminal() { terminal_row(ui, event).join("  ") } else { row(event).join("  ") };
            ui.print_streamed(event.json(), line.trim_end())?;
        }
        (known, most) = (newest.iter().map(|event| version(event)).collect(), usize::MAX);
        Ok(())
    })
}
