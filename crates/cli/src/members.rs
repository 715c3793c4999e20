//! `cetcd members`, `logs`, `top` and `alarm`: a closer look at an instance's members.

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    client::Client,
    follow::repeat,
    names,
    output::{Format, items, print, print_streamed, size, text},
};

/// The largest page of DescribeEtcdMemberLog.
const PAGE: usize = 1000;

/// What `top` shows: the metric, its heading, and what its values are multiplied by for that.
const USAGE: [(&str, &str, Unit); 5] = [
    ("Processor", "cpu %", Unit::Scaled(100.0)),
    ("Memory", "memory", Unit::Bytes),
    ("DatabaseSize", "database", Unit::Bytes),
    ("Requests", "requests/s", Unit::Scaled(1.0)),
    ("FsyncLatency", "fsync p99 ms", Unit::Scaled(1e3)),
];

/// How `top` prints a metric.
#[derive(Clone, Copy)]
enum Unit {
    Bytes,
    /// Multiplied by this factor to match the column's heading.
    Scaled(f64),
}

impl Unit {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "byte counts are whole and positive")]
    fn show(self, value: f64) -> String {
        match self {
            Self::Bytes => size(value as u64),
            Self::Scaled(factor) => format!("{:.1}", value * factor),
        }
    }
}

/// Closer looks.
#[derive(Debug, clap::Subcommand)]
pub enum Inspect {
    /// List the members of an instance, with the leader and replication lag
    Members {
        /// Name or ID of the instance
        id: String,
    },
    /// Print the logs of one member or all members
    Logs(Logs),
    /// Show the resource usage of members, busiest first
    Top {
        /// Name or ID of the instance [default: all instances]
        id: Option<String>,
    },
    /// Show etcd alarms. cetcd disarms an alarm once its cause is resolved
    Alarm {
        /// Name or ID of the instance
        id: String,
    },
}

/// Prints logs.
#[derive(Debug, clap::Args)]
pub struct Logs {
    /// Name or ID of the instance, or the name of a member
    id: String,
    /// Number or name of the member
    member: Option<String>,
    /// Keep printing new lines
    #[arg(long, short)]
    follow: bool,
    /// Number of recent lines to show
    #[arg(long, short = 'n', default_value_t = 100, value_parser = super::values::up_to::<1000>)]
    tail: u16,
}

/// Runs one of them.
pub fn run(client: &Client, command: &Inspect, format: Format) -> Result<()> {
    match command {
        Inspect::Members { id } => {
            print_members(&client.call("DescribeEtcdMembers", &json!({ "InstanceId": id }))?["Members"], format)
        }
        Inspect::Logs(wanted) => logs(client, wanted, format),
        Inspect::Top { id } => top(client, id.as_deref(), format),
        Inspect::Alarm { id } => alarms(client, id, format),
    }
}

/// Prints what DescribeEtcdMembers answered.
pub fn print_members(members: &Value, format: Format) -> Result<()> {
    let row = |member: &Value| {
        let database = member["DatabaseSize"].as_u64().map_or_else(|| "unknown".to_owned(), size);
        let of = |field: &str| text(&member[field]);
        vec![of("Name"), of("Status"), of("Role"), of("Lag"), database, of("Version"), of("Zone")]
    };
    print(
        format,
        members,
        &["member", "status", "role", "behind", "database", "version", "zone"],
        items(members).iter().map(row).collect(),
    )
}

fn logs(client: &Client, logs: &Logs, format: Format) -> Result<()> {
    let (id, only) = names::member(&logs.id, logs.member.as_deref());
    let mut next: BTreeMap<String, Value> = BTreeMap::new();
    repeat(logs.follow, || {
        let members = match only {
            Some(member) => vec![member.to_owned()],
            None => items(&client.instance(id)?["Members"]).iter().map(|member| text(&member["Name"])).collect(),
        };
        for member in members {
            let from = next.entry(member.clone()).or_default();
            let limit = if from.is_null() { logs.tail.into() } else { PAGE };
            let wanted = json!({ "InstanceId": id, "Member": member, "From": from, "Limit": limit });
            let mut page = client.call("DescribeEtcdMemberLog", &wanted)?;
            *from = page["Next"].take();
            for line in items(&page["Lines"]) {
                // A log may quote what a client wrote, which must not steer the terminal.
                let plain = text(line).replace(char::is_control, " ");
                let shown = if only.is_some() { plain } else { format!("{member}  {plain}") };
                print_streamed(format, &json!({ "Member": member, "Line": line }), &shown)?;
            }
        }
        Ok(())
    })
}

fn top(client: &Client, id: Option<&str>, format: Format) -> Result<()> {
    let mut all = Vec::new();
    for instance in names::one_or_all(client, id)? {
        let metrics = USAGE.map(|(metric, ..)| metric);
        let wanted = json!({ "InstanceId": instance["InstanceId"], "MetricNames": metrics, "Seconds": 600 });
        let answer = client.call("DescribeEtcdMetrics", &wanted)?;
        for member in items(&instance["Members"]) {
            let mut used = json!({ "Name": member["Name"], "InstanceName": instance["Name"] });
            // What one used before it ended is not what it uses.
            let is_its = |series: &&Value| series["Member"] == member["Name"] && member["Status"] != "Stopped";
            for series in items(&answer["Series"]).iter().filter(is_its) {
                used[text(&series["MetricName"])] = items(&series["Values"]).last().cloned().unwrap_or_default();
            }
            all.push(used);
        }
    }
    let load = |used: &Value| used["Processor"].as_f64().unwrap_or_default();
    all.sort_by(|a, b| load(b).total_cmp(&load(a)));
    let row = |used: &Value| {
        let figure =
            |(metric, _, unit): (&str, _, Unit)| used[metric].as_f64().map_or("-".to_owned(), |value| unit.show(value));
        [text(&used["InstanceName"]), text(&used["Name"])].into_iter().chain(USAGE.map(figure)).collect()
    };
    let headings: Vec<&str> = ["instance", "member"].into_iter().chain(USAGE.map(|(_, heading, _)| heading)).collect();
    print(format, &json!(all), &headings, all.iter().map(row).collect())
}

fn alarms(client: &Client, id: &str, format: Format) -> Result<()> {
    let health = client.call("DescribeEtcdHealth", &json!({ "InstanceId": id }))?;
    let condition =
        |kind: &str| items(&health["Conditions"]).iter().find(|one| one["Type"] == kind).unwrap_or(&Value::Null);
    let alarms = [("NOSPACE", "SpaceLeft"), ("CORRUPT", "DataConsistent")].map(|(name, kind)| {
        let of = condition(kind);
        let state = match of["Holds"].as_bool() {
            Some(false) => "raised",
            // Only a quorum answers which alarms there are.
            Some(true) if condition("Quorum")["Holds"] == true => "clear",
            _ => "unknown",
        };
        json!({ "Name": name, "State": state, "Reason": of["Reason"], "Advice": of["Advice"] })
    });
    let rows =
        alarms.iter().map(|alarm| ["Name", "State", "Reason", "Advice"].map(|field| text(&alarm[field])).to_vec());
    print(format, &json!(alarms), &["alarm", "state", "reason", "what to do"], rows.collect())
}
