//! `cetcd events`.

use anyhow::Result;
use clap::ValueEnum;
use serde_json::{Value, json};

use super::{
    client::Client,
    follow::repeat,
    output::{Format, items, print, print_streamed, text},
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

const FIELDS: [&str; 4] = ["Time", "Level", "Message", "Reason"];

/// The largest page of DescribeEtcdEvents.
const PAGE: usize = 100;

/// Prints the events.
pub fn run(client: &Client, events: &Events, format: Format) -> Result<()> {
    let levels = match events.level {
        Level::Info => vec![],
        Level::Warning => vec!["warning", "error"],
        Level::Error => vec!["error"],
    };
    let filters: Vec<Value> =
        (!levels.is_empty()).then(|| json!({ "Name": "level", "Values": levels })).into_iter().collect();
    let parameters = json!({ "InstanceId": events.instance, "Limit": events.limit, "Filters": filters });
    if events.follow {
        return follow(client, parameters, format);
    }
    let answer = client.call("DescribeEtcdEvents", &parameters)?;
    let rows =
        answer["Events"].as_array().into_iter().flatten().map(|e| FIELDS.map(|f| text(&e[f])).to_vec()).collect();
    print(format, &answer["Events"], &["time", "level", "message", "reason"], rows)
}

/// An event may be recorded after later ones, so what is new is found by its ID and not by its time.
fn follow(client: &Client, mut parameters: Value, format: Format) -> Result<()> {
    let mut most = usize::try_from(parameters["Limit"].as_u64().unwrap_or_default())?;
    parameters["Limit"] = PAGE.into();
    let mut known = Vec::new();
    repeat(true, || {
        let answer = client.call("DescribeEtcdEvents", &parameters)?;
        let newest = items(&answer["Events"]);
        for event in newest.iter().take(most).rev().filter(|event| !known.contains(&event["EventId"])) {
            print_streamed(format, event, FIELDS.map(|field| text(&event[field])).join("  ").trim_end())?;
        }
        (known, most) = (newest.iter().map(|event| event["EventId"].clone()).collect(), PAGE);
        Ok(())
    })
}
