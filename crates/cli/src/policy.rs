//! `cetcd policy`: when an instance is backed up and what is kept.

use anyhow::{Result, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{
    client::Client,
    output::{Format, inform, print, text},
};

/// Policies that take backups.
#[derive(Debug, Subcommand)]
pub enum Policies {
    /// List the backup policies of an instance
    List {
        /// Name or ID of the instance
        id: String,
    },
    /// Create a backup policy. By default it takes a backup every hour and keeps 24
    Create(Settings),
    /// Change a backup policy. Omitted options are not changed
    Modify(Settings),
    /// Delete a backup policy but keep its snapshots
    Delete {
        /// Name or ID of the instance
        id: String,
        /// Name of the policy
        name: String,
    },
}

/// What a policy says.
#[derive(Debug, clap::Args)]
pub struct Settings {
    /// Name or ID of the instance
    id: String,
    /// Name of the policy
    name: String,
    /// Seconds between backups, at least 60
    #[arg(long, value_name = "SECONDS")]
    interval: Option<u64>,
    /// Number of most recent backups to keep
    #[arg(long, value_name = "COUNT")]
    keep: Option<u64>,
    /// Also keep this many hourly backups (the newest of each hour)
    #[arg(long, value_name = "COUNT")]
    keep_hourly: Option<u64>,
    /// Also keep this many daily backups (the newest of each day)
    #[arg(long, value_name = "COUNT")]
    keep_daily: Option<u64>,
    /// Also keep this many weekly backups (the newest of each week)
    #[arg(long, value_name = "COUNT")]
    keep_weekly: Option<u64>,
    /// Run a restore test on one in every COUNT backups. 0 turns the tests off
    #[arg(long, value_name = "COUNT")]
    prove_every: Option<u64>,
    /// Bucket to store the backups in [default: the server's backup storage]
    #[arg(long)]
    bucket: Option<String>,
    /// The etcd user that takes the backups if authentication is on. The password is read from CETCD_SNAPSHOT_PASSWORD
    #[arg(long)]
    user: Option<String>,
}

/// Runs one of them.
pub fn run(client: &Client, command: &Policies, format: Format) -> Result<()> {
    match command {
        Policies::List { id } => list(client, id, format),
        Policies::Create(settings) => {
            let hourly = json!({ "BackupInterval": 3600, "MaxBackupCount": 24 });
            client.call("CreateEtcdSnapshotPolicy", &published(settings, hourly))?;
            retention(client, settings)?;
            inform!("{}: created policy {}", settings.id, settings.name);
            Ok(())
        }
        Policies::Modify(settings) => {
            let wanted = published(settings, present(client, settings)?);
            client.call("ModifyEtcdSnapshotPolicy", &wanted)?;
            retention(client, settings)?;
            inform!("{}: updated policy {}", settings.id, settings.name);
            Ok(())
        }
        Policies::Delete { id, name } => {
            client.call("DeleteEtcdSnapshotPolicy", &json!({ "InstanceId": id, "SnapshotPolicyName": name }))?;
            inform!("{id}: deleted policy {name}. Its snapshots were kept.");
            Ok(())
        }
    }
}

/// How the policy is now: the published action takes interval and count together.
fn present(client: &Client, settings: &Settings) -> Result<Value> {
    let answer = client.call("DescribeEtcdBackups", &json!({ "InstanceId": settings.id, "Limit": 1 }))?;
    let mut policies = answer["Policies"].as_array().into_iter().flatten();
    let Some(policy) = policies.find(|policy| policy["Name"] == settings.name.as_str()) else {
        bail!(
            "{} has no policy {}. List its policies with `cetcd policy list {}`",
            settings.id,
            settings.name,
            settings.id
        )
    };
    Ok(json!({ "BackupInterval": policy["BackupInterval"], "MaxBackupCount": policy["MaxBackupCount"] }))
}

fn published(settings: &Settings, mut backup: Value) -> Value {
    let password = std::env::var("CETCD_SNAPSHOT_PASSWORD").ok().filter(|_| settings.user.is_some());
    let texts = [("User", &settings.user), ("Password", &password), ("CosBucketName", &settings.bucket)];
    for (name, number) in [("BackupInterval", settings.interval), ("MaxBackupCount", settings.keep)] {
        if let Some(number) = number {
            backup[name] = json!(number);
        }
    }
    for (name, text) in texts.into_iter().filter(|(_, text)| text.is_some()) {
        backup[name] = json!(text);
    }
    json!({ "InstanceId": settings.id, "SnapshotPolicyName": settings.name, "BackupSettings": backup })
}

fn has_retention(settings: &Settings) -> bool {
    [settings.keep_hourly, settings.keep_daily, settings.keep_weekly, settings.prove_every].iter().any(Option::is_some)
}

/// What the published structure has no place for.
fn retention(client: &Client, settings: &Settings) -> Result<()> {
    if has_retention(settings) {
        let wanted = json!({
            "InstanceId": settings.id,
            "SnapshotPolicyName": settings.name,
            "KeepHourly": settings.keep_hourly,
            "KeepDaily": settings.keep_daily,
            "KeepWeekly": settings.keep_weekly,
            "ProveEvery": settings.prove_every,
        });
        client.call("ModifyEtcdSnapshotRetention", &wanted)?;
    }
    Ok(())
}

fn list(client: &Client, id: &str, format: Format) -> Result<()> {
    let answer = client.call("DescribeEtcdBackups", &json!({ "InstanceId": id, "Limit": 1 }))?;
    let fields = [
        "Name",
        "BackupInterval",
        "MaxBackupCount",
        "KeepHourly",
        "KeepDaily",
        "KeepWeekly",
        "ProveEvery",
        "LastSlot",
        "NextSlot",
    ];
    let policies = answer["Policies"].as_array().into_iter().flatten();
    let rows = policies.map(|policy| fields.map(|field| text(&policy[field])).to_vec()).collect();
    let headings = ["name", "every s", "kept", "hourly", "daily", "weekly", "prove every", "last", "next"];
    print(format, &answer["Policies"], &headings, rows)
}
