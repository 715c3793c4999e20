//! `cetcd settings`: what members run with, and changing it.

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdConfigurationRequest, ModifyEtcdSettingsRequest};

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
    /// Keep the remaining TTL of long leases across restarts and leader changes
    #[arg(long, value_parser = ["on", "off"])]
    lease_checkpoints: Option<String>,
    /// Daily maintenance window, such as '02:00-05:00 Asia/Shanghai'. An empty value selects the server's default
    /// window
    #[arg(long)]
    window: Option<String>,
    /// Upgrade to new patch releases automatically, during the maintenance window and after a restore test
    #[arg(long, value_parser = ["off", "patch"])]
    auto_upgrade: Option<String>,
    /// On Kubernetes: tolerations, nodeSelector, affinity, priorityClassName, imagePullSecrets, labels and annotations
    /// of the pods, as a JSON object. Replaces the current settings. An empty value clears them
    #[arg(long = "pod-settings", value_name = "JSON")]
    pods: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

/// Changes what is named, waits, and prints what is in force.
pub fn run(client: &Client, settings: &Settings, format: Format) -> Result<()> {
    let id = &settings.id;
    let request = ModifyEtcdSettingsRequest {
        instance_id: id.into(),
        disk_size: settings.disk_size,
        custom_domains: settings.custom_domains.clone(),
        custom_ips: settings.custom_ips.clone(),
        max_request_bytes: settings.max_request_bytes,
        max_txn_ops: settings.max_txn_ops,
        snapshot_count: settings.snapshot_count,
        heartbeat_interval: settings.heartbeat_interval,
        election_timeout: settings.election_timeout,
        lease_checkpoints: settings.lease_checkpoints.as_ref().map(|state| state == "on"),
        pod_settings: settings.pods.clone(),
        maintenance_window: settings.window.clone(),
        auto_upgrade: settings.auto_upgrade.as_deref().map(|name| serde_json::from_value(name.into())).transpose()?,
    };
    let unchanged = ModifyEtcdSettingsRequest { instance_id: id.into(), ..Default::default() };
    if request != unchanged {
        change(client, id, &request, &settings.wait)?;
    }
    let answer = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?;
    // The table also shows settings that only a newer server knows.
    let fields =
        answer.json().as_object().into_iter().flatten().filter(|(name, _)| *name != cetcd_api::REQUEST_ID.name);
    let rows = fields.map(|(name, value)| vec![name.clone(), text(value)]).collect();
    print(format, answer.json(), &["setting", "value"], rows)
}
