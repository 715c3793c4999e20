//! `cetcd report`: what a person who helps needs to know, in one file and without secrets.

use std::path::PathBuf;

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    Global,
    change::tasks,
    client::Client,
    doctor::{self, Doctor},
    names,
    output::{inform, items, print, text},
};
use cetcd_server::bundle::Archive;

/// The files about each instance, and the actions that answer them. None of those shows a secret.
const PARTS: [(&str, &str); 6] = [
    ("health", "DescribeEtcdHealth"),
    ("members", "DescribeEtcdMembers"),
    ("configuration", "DescribeEtcdConfiguration"),
    ("backups", "DescribeEtcdBackups"),
    ("policies", "DescribeEtcdSnapshotPolicies"),
    ("metrics", "DescribeEtcdMetrics"),
];

/// Writes a support bundle.
#[derive(Debug, clap::Args)]
pub struct Report {
    /// Name or ID of the instance [default: all instances]
    id: Option<String>,
    /// File to write
    #[arg(long, short, default_value = "cetcd-report.tar.gz")]
    file: PathBuf,
    /// Include the members' logs, which may contain key names and etcd user names
    #[arg(long)]
    logs: bool,
    #[command(flatten)]
    doctor: Doctor,
}

/// Writes it. A report is made when things are broken: in the place of what cannot be had, it says why.
pub fn run(global: &Global, report: &Report) -> Result<()> {
    let mut archive = Archive::create(&report.file)?;
    let mut add = |name: &str, part: Result<Value>| {
        let part = part.unwrap_or_else(|error| {
            inform!("{name} could not be collected: {error:#}");
            json!({ "Error": format!("{error:#}") })
        });
        archive.add(&format!("{name}.json"), 0o600, &serde_json::to_vec_pretty(&part)?)
    };
    add("about", Ok(json!({ "Version": env!("CARGO_PKG_VERSION"), "Time": jiff::Timestamp::now() })))?;
    if global.context.is_none() && global.data_dir().exists() {
        add("doctor", doctor::checks(global, &report.doctor).map(Value::from))?;
    }
    match Client::open(global).and_then(|client| Ok((names::one_or_all(&client, report.id.as_deref())?, client))) {
        Ok((instances, client)) => {
            add("instances", Ok(json!(instances)))?;
            for instance in &instances {
                let id = text(&instance["InstanceId"]);
                inform!("Collecting {id}");
                let about = json!({ "InstanceId": id });
                for (name, action) in PARTS {
                    add(&format!("{id}/{name}"), client.call(action, &about))?;
                }
                add(&format!("{id}/events"), client.pages("DescribeEtcdEvents", &about, "Events", 100))?;
                add(&format!("{id}/tasks"), tasks(&client, &id).map(Value::from))?;
                for member in items(&instance["Members"]).iter().filter(|_| report.logs) {
                    let wanted = json!({ "InstanceId": id, "Member": member["Name"], "Limit": 1000 });
                    add(&format!("{id}/log-{}", text(&member["Name"])), client.call("DescribeEtcdMemberLog", &wanted))?;
                }
            }
        }
        Err(error) if super::Exit::of(&error) == super::Exit::NotFound => return Err(error),
        Err(error) => add("instances", Err(error))?,
    }
    archive.finish()?;
    let file = report.file.display().to_string();
    print(global.output, &json!({ "Name": file }), &["report"], vec![vec![file]])
}

#[cfg(test)]
mod tests {
    use cetcd_api::Class;

    #[test]
    fn it_asks_for_no_secret() {
        for (_, action) in super::PARTS {
            assert_eq!(cetcd_api::find(action).map(|info| info.class), Some(Class::Read), "{action}");
        }
    }
}
