//! `cetcd settings`: what members run with, and changing it.

use anyhow::Result;
use serde_json::{Map, Value};

use super::{
    change::{Wait, change},
    client::Client,
    output::{Format, print, text},
};

/// Shows what the members of an instance run with; with options, changes that first.
#[derive(Debug, clap::Args)]
pub struct Settings {
    /// Name or ID of the instance
    id: String,
    /// Disk size per member in GB. It cannot be reduced. The database quota is half the disk size, up to 8 GiB
    #[arg(long, value_name = "GB")]
    disk_size: Option<u64>,
    /// Additional domain names for the server certificate, comma-separated. An empty value clears the list
    #[arg(long, value_name = "NAMES")]
    custom_domains: Option<String>,
    /// Additional IP addresses for the server certificate, comma-separated. An empty value clears the list
    #[arg(long, value_name = "ADDRESSES")]
    custom_ips: Option<String>,
    /// Maximum size of an etcd request in bytes
    #[arg(long, value_name = "BYTES")]
    max_request_bytes: Option<u64>,
    /// Maximum number of operations in a transaction
    #[arg(long, value_name = "COUNT")]
    max_txn_ops: Option<u64>,
    /// Number of log entries between Raft snapshots
    #[arg(long, value_name = "COUNT")]
    snapshot_count: Option<u64>,
    /// Interval between leader heartbeats in milliseconds
    #[arg(long, value_name = "MS")]
    heartbeat_interval: Option<u64>,
    /// Time in milliseconds without a heartbeat before the members elect a new leader
    #[arg(long, value_name = "MS")]
    election_timeout: Option<u64>,
    /// Daily maintenance window, such as '02:00-05:00 Asia/Shanghai'. An empty value selects the server's default
    /// window
    #[arg(long)]
    window: Option<String>,
    /// Upgrade to new patch releases automatically, during the maintenance window and after a restore test
    #[arg(long, value_parser = ["off", "patch"])]
    auto_upgrade: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

/// Changes what is named, waits, and prints what is in force.
pub fn run(client: &Client, settings: &Settings, format: Format) -> Result<()> {
    let named: [(&str, Option<Value>); 10] = [
        ("MaintenanceWindow", settings.window.clone().map(Value::from)),
        ("AutoUpgrade", settings.auto_upgrade.clone().map(Value::from)),
        ("DiskSize", settings.disk_size.map(Value::from)),
        ("CustomDomains", settings.custom_domains.clone().map(Value::from)),
        ("CustomIPs", settings.custom_ips.clone().map(Value::from)),
        ("MaxRequestBytes", settings.max_request_bytes.map(Value::from)),
        ("MaxTxnOps", settings.max_txn_ops.map(Value::from)),
        ("SnapshotCount", settings.snapshot_count.map(Value::from)),
        ("HeartbeatInterval", settings.heartbeat_interval.map(Value::from)),
        ("ElectionTimeout", settings.election_timeout.map(Value::from)),
    ];
    let mut parameters: Map<String, Value> =
        named.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    let is_change = !parameters.is_empty();
    parameters.insert("InstanceId".to_owned(), settings.id.as_str().into());
    if is_change {
        change(client, "ModifyEtcdSettings", &settings.id, &Value::Object(parameters), &settings.wait)?;
    }
    let answer = client.call("DescribeEtcdConfiguration", &serde_json::json!({ "InstanceId": settings.id }))?;
    let fields = answer.as_object().into_iter().flatten().filter(|(name, _)| *name != "RequestId");
    let rows = fields.map(|(name, value)| vec![name.clone(), text(value)]).collect();
    print(format, &answer, &["setting", "value"], rows)
}
