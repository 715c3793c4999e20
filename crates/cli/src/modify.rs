//! `cetcd modify`: name, description, subnets, limits and compaction.

use anyhow::Result;
use clap::ArgGroup;
use serde_json::{Value, json};

use super::{
    change::{Wait, change},
    client::Client,
};

/// Changes what is named; the rest stays.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("what").required(true).multiple(true))]
pub struct Modify {
    /// Name or ID of the instance
    id: String,
    /// New name
    #[arg(long, group = "what")]
    name: Option<String>,
    /// New description
    #[arg(long, group = "what")]
    description: Option<String>,
    /// Subnet to move the members to (repeatable)
    #[arg(long = "subnet", group = "what")]
    subnets: Vec<String>,
    /// CPU cores per member
    #[arg(long, group = "what", requires = "memory")]
    cpu: Option<u64>,
    /// Memory per member in GiB
    #[arg(long, group = "what", requires = "cpu", value_name = "GIB")]
    memory: Option<u64>,
    /// How much key history etcd keeps: a duration such as 2h, or a number of revisions
    #[arg(long, group = "what", value_name = "RETENTION")]
    keep_history: Option<String>,
    /// Seconds to wait for each change. The change continues after a timeout
    #[arg(long, default_value_t = 600)]
    timeout: u64,
}

/// Checks every change, then makes them one after another.
pub fn run(client: &Client, modify: &Modify) -> Result<()> {
    let Modify { id, name, description, subnets, cpu, memory, keep_history, timeout } = modify;
    let size = client.call("DescribeEtcdConfiguration", &json!({ "InstanceId": id }))?["Size"].take();
    let limits = cpu.map(|cpu| json!({ "Cpu": cpu, "Mem": memory, "Size": size }));
    let compaction = keep_history.as_ref().map(|retention| {
        let mode = if retention.parse::<u64>().is_ok() { "revision" } else { "periodic" };
        json!({ "AutoCompactionMode": mode, "AutoCompactionRetention": retention })
    });
    let subnets = Some(subnets).filter(|all| !all.is_empty());
    let all = [
        ("ModifyEtcdAttribute", json!({ "Name": name, "Description": description, "SubnetIds": subnets })),
        ("ModifyEtcdConfiguration", json!({ "InstanceConfig": limits, "AutoCompactionSettings": compaction })),
    ];
    let named = |(action, mut parameters): (&'static str, Value)| {
        let fields = parameters.as_object_mut()?;
        fields.retain(|_, value| !value.is_null());
        let is_named = !fields.is_empty();
        parameters["InstanceId"] = json!(id);
        is_named.then_some((action, parameters))
    };
    let changes: Vec<_> = all.into_iter().filter_map(named).collect();
    changes.iter().try_for_each(|(action, parameters)| client.check(action, parameters))?;
    changes.iter().try_for_each(|(action, parameters)| change(client, action, id, parameters, &Wait::at_most(*timeout)))
}
