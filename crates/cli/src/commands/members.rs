//! Prints the members of an instance, their resource usage and their alarms.

use std::{collections::BTreeSet, io::IsTerminal};

use anyhow::Result;
use cetcd_api::{
    actions::{
        DescribeEtcdHealthRequest, DescribeEtcdHealthResponse, DescribeEtcdMembersRequest, DescribeEtcdMembersResponse,
        DescribeEtcdMetricsRequest,
    },
    structures::EtcdMemberState,
};
use cetcd_client::Reply;
use serde_json::{Value, json};

use crate::{
    Global,
    client::{Client, unless_refused},
    declaration::InstanceName,
    names,
    output::{Format, Ui, cells, format_bytes, items, say, text},
};

/// List the members of an instance, with the leader and replication lag
#[derive(Debug, clap::Args)]
pub struct Members {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
}

/// Show etcd alarms. cetcd disarms those of a hosted instance once their cause is resolved
#[derive(Debug, clap::Args)]
pub struct Alarm {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
}

/// The columns of `top`: the metric, its heading and its unit.
const USAGE_COLUMNS: [(&str, &str, Unit); 5] = [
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
    fn format_value(self, value: f64) -> String {
        match self {
            Self::Bytes => format_bytes(value as u64),
            Self::Scaled(factor) => format!("{:.1}", value * factor),
        }
    }
}

/// `cetcd members`. A terminal gets the zones only if they separate the members.
pub fn list(global: &Global, Members { id }: &Members) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let answer = client.call(&DescribeEtcdMembersRequest { instance_id: id.into() })?;
    let (headings, rows) = member_table(ui, &answer);
    if !ui.is_terminal() {
        return ui.print(answer.json_of(|f| f.members), &headings, rows);
    }

    let health = unless_refused(client.call(&DescribeEtcdHealthRequest { instance_id: id.into() }))?;
    let zones: Vec<&str> = answer.members.iter().flatten().map(|member| member.zone.as_str()).collect();
    let has_zones = spans_distinct_zones(&zones, health.as_deref());

    let chosen: Vec<&str> = headings.into_iter().filter(|name| has_zones || *name != "zone").collect();
    ui.print_wide(&Value::Null, &headings, rows, &chosen)
}

/// Whether the members, with one entry each in `zones`, run in different zones. On one host, zones are only labels.
pub fn spans_distinct_zones(zones: &[&str], health: Option<&DescribeEtcdHealthResponse>) -> bool {
    let mut hosts = health.into_iter().flat_map(|health| health.shared_hosts.iter().flatten());
    let is_one_host = hosts.any(|host| host.members.as_ref().is_some_and(|members| members.len() >= zones.len()));
    !is_one_host && zones.iter().any(|zone| *zone != zones[0])
}

/// Prints the members without their zones, and with their versions only if those differ.
pub fn print_compact_members(ui: &Ui, answer: &Reply<DescribeEtcdMembersResponse>) -> Result<()> {
    let (headings, rows) = member_table(ui, answer);
    let versions: BTreeSet<_> = answer.members.iter().flatten().filter_map(|one| one.version.as_ref()).collect();
    let mut chosen = vec!["member", "status", "role", "behind", "database", "etcd name"];
    chosen.extend((versions.len() > 1).then_some("version"));
    ui.print_wide(&Value::Null, &headings, rows, &chosen)
}

fn member_table(ui: &Ui, answer: &Reply<DescribeEtcdMembersResponse>) -> ([&'static str; 7], Vec<Vec<String>>) {
    let is_terminal = ui.is_terminal();
    let none_serves =
        answer.members.iter().flatten().all(|one| one.status != "Running" && one.role.as_deref() != Some("Leader"));
    let is_external = answer.members.iter().flatten().any(|member| member.etcd_name.is_some());
    let headings =
        ["member", "status", "role", "behind", "database", "version", if is_external { "etcd name" } else { "zone" }];

    let row = |member: &Reply<EtcdMemberState>| {
        let [name, status, role, lag, version, zone] = cells!(member; name, status, role, lag, version, zone);
        // Only a terminal gets these descriptions. Scripts get the API's status unchanged.
        let status = match member.data_lost {
            Some(true) if is_terminal => "Data lost".to_owned(),
            _ if is_terminal && none_serves && status == "Unhealthy" && member.role.is_some() => "No quorum".to_owned(),
            _ => status,
        };
        let zone = member.etcd_name.clone().unwrap_or(zone);
        vec![
            name,
            status,
            role,
            lag,
            member.database_size.map_or_else(|| "unknown".to_owned(), format_bytes),
            version,
            zone,
        ]
    };
    (headings, answer.items(|f| f.members).iter().map(row).collect())
}

pub fn top(client: &Client, id: Option<&str>, is_watching: bool) -> Result<()> {
    let ui = client.ui();
    let mut all = Vec::new();
    for instance in names::one_or_all(client, id)? {
        let answer = client.call(&DescribeEtcdMetricsRequest {
            instance_id: instance.instance_id.clone(),
            metric_names: Some(USAGE_COLUMNS.map(|(metric, ..)| metric.to_owned()).into()),
            seconds: Some(600),
            period: None,
        })?;
        let all_series = answer.items(|f| f.series);
        for member in instance.members.iter().flatten() {
            let mut used = json!({ "Name": member.name, "InstanceName": instance.name });
            // The last samples of a stopped member are not its current usage.
            for series in all_series.iter().filter(|series| series.member == member.name && member.status != "Stopped")
            {
                used[&series.metric_name] = items(series.json_of(|f| f.values)).last().cloned().unwrap_or_default();
            }
            all.push(used);
        }
    }
    let load = |used: &Value| used["Processor"].as_f64().unwrap_or_default();
    all.sort_by(|a, b| load(b).total_cmp(&load(a)));
    if is_watching {
        if ui.format != Format::Table {
            return ui.print_streamed(&json!(all), "");
        }
        if std::io::stdout().is_terminal() {
            ui.clear_screen()?;
        }
        say!(ui, "{}", ui.format_time(&format!("{:.0}", jiff::Timestamp::now())))?;
    }
    let row = |used: &Value| {
        let figure = |(metric, _, unit): (&str, _, Unit)| {
            used[metric].as_f64().map_or("-".to_owned(), |value| unit.format_value(value))
        };
        [text(&used["InstanceName"]), text(&used["Name"])].into_iter().chain(USAGE_COLUMNS.map(figure)).collect()
    };
    let headings: Vec<&str> =
        ["instance", "member"].into_iter().chain(USAGE_COLUMNS.map(|(_, heading, _)| heading)).collect();
    // The members of one instance need no column for it.
    let chosen = &headings[usize::from(id.is_some())..];
    ui.print_wide(&json!(all), &headings, all.iter().map(row).collect(), chosen)
}

pub fn alarms(global: &Global, Alarm { id }: &Alarm) -> Result<()> {
    let client = &Client::open(global)?;
    let health = client.call(&DescribeEtcdHealthRequest { instance_id: id.into() })?;
    let condition = |kind: &str| health.conditions.iter().flatten().find(|one| one.kind == kind);
    let alarms = [("NOSPACE", "SpaceLeft"), ("CORRUPT", "DataConsistent")].map(|(name, kind)| {
        let of = condition(kind);
        let alarm = health.alarms.iter().flatten().find(|alarm| alarm.name == name);
        let state = alarm.map_or("unknown", |alarm| alarm.state.as_str());
        let (reason, advice) = of.map(|one| (&one.reason, &one.advice)).unzip();
        json!({ "Name": name, "State": state, "Reason": reason, "Advice": advice })
    });
    let rows =
        alarms.iter().map(|alarm| ["Name", "State", "Reason", "Advice"].map(|field| text(&alarm[field])).to_vec());
    global.ui.print(&json!(alarms), &["alarm", "state", "reason", "what to do"], rows.collect())
}

#[cfg(test)]
mod tests {
    use cetcd_api::structures::EtcdSharedHost;

    use super::*;

    #[test]
    fn zones_matter_only_if_they_separate_members() {
        let sharing = |count| {
            let host = EtcdSharedHost { members: Some(vec![String::new(); count]), ..Default::default() };
            DescribeEtcdHealthResponse { shared_hosts: Some(vec![host]), ..Default::default() }
        };
        assert!(spans_distinct_zones(&["a", "a", "b"], Some(&sharing(2))));
        assert!(!spans_distinct_zones(&["a", "b", "c"], Some(&sharing(3))));
        assert!(!spans_distinct_zones(&["a", "a", "a"], None));
    }
}
