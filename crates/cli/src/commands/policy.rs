//! `cetcd backup-policy`: manages the backup schedules and the retention of an instance.

use anyhow::{Result, bail, ensure};
use cetcd_api::{
    actions::{
        CreateEtcdSnapshotPolicyRequest, DeleteEtcdSnapshotPolicyRequest, DescribeEtcdRetentionChangeRequest,
        ModifyEtcdSnapshotPolicyRequest, ModifyEtcdSnapshotRetentionRequest,
    },
    structures::{EtcdBackupPolicy, EtcdBackupSettings},
};
use cetcd_text::command;
use clap::Subcommand;

use crate::{
    Global,
    backups::backup_overview,
    client::{Client, unless_refused},
    confirm,
    declaration::{CalledElsewhere, Examples, InstanceName, Parameters, Rare},
    duration,
    output::{cells, inform, terminal::count_with_noun},
};

/// Manage backup schedules and retention
#[derive(Debug, Subcommand)]
pub enum Policies {
    /// List the backup policies of an instance
    List {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Create a backup policy. By default it takes a backup every hour and keeps 24
    #[command(add = Examples(&[
        ("A backup every night, kept for a month", "backup-policy create shop nightly --at '02:30 Europe/Berlin' --keep 30"),
    ]))]
    Create(Settings),
    /// Change a backup policy. Omitted options are not changed
    #[command(add = Examples(&[
        ("Back up more often", "backup-policy modify shop default-backup-policy --interval 15m"),
    ]))]
    Modify(Settings),
    /// Delete a backup policy but keep its snapshots
    Delete {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the policy
        #[arg(add = Parameters(&["SnapshotPolicyName"]))]
        name: String,
    },
}

/// What a policy says.
#[derive(Debug, clap::Args)]
pub struct Settings {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Name of the policy
    #[arg(add = Parameters(&["SnapshotPolicyName"]))]
    name: String,
    /// Time between backups, such as 30m, 24h or 7d (at least 60s)
    #[arg(long, value_name = "DURATION", value_parser = crate::duration::seconds)]
    #[arg(add = Parameters(&["BackupInterval"]))]
    interval: Option<u64>,
    /// Time of day for an interval of whole days, such as 02:30 (UTC) or '02:30 Asia/Shanghai'. '' removes it
    #[arg(long, value_name = "TIME", add = Parameters(&["TimeOfDay"]))]
    at: Option<String>,
    /// Number of most recent backups to keep
    #[arg(long, value_name = "COUNT", add = Parameters(&["MaxBackupCount"]))]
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
    #[arg(long, value_name = "COUNT", add = CalledElsewhere(&["prove-every"]), add = Parameters(&["ProveEvery"]))]
    test_every: Option<u64>,
    /// Bucket to store the backups in [default: the server's backup storage]
    #[arg(long, add = Rare, add = Parameters(&["CosBucketName"]))]
    bucket: Option<String>,
    /// The etcd user that takes the backups if authentication is on. The password is read from CETCD_SNAPSHOT_PASSWORD
    #[arg(long)]
    user: Option<String>,
}

pub fn run(global: &Global, command: &Policies) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    match command {
        Policies::List { id } => list(client, id),
        Policies::Create(settings) => {
            let Settings { interval, at, keep, user, bucket, .. } = settings;
            // The parameter always has a count, which would turn off the default policy's daily snapshots.
            let has_any = interval.is_some() || at.is_some() || keep.is_some() || user.is_some() || bucket.is_some();
            let hours = if at.as_ref().is_some_and(|time| !time.is_empty()) { 24 } else { 1 };
            let backup_settings = has_any.then(|| backup_settings(settings, hours * 3600, 24)).transpose()?;
            let (instance_id, snapshot_policy_name) = (settings.id.clone(), settings.name.clone());
            client.call(&CreateEtcdSnapshotPolicyRequest {
                instance_id,
                snapshot_policy_name,
                backup_settings,
                time_of_day: at.clone(),
            })?;
            update_retention(client, settings)?;
            inform!(ui, "{}: created policy {}", settings.id, settings.name);
            Ok(())
        }
        Policies::Modify(settings) => {
            let present = current_policy(client, settings)?;
            confirm_deletions(client, settings, &present)?;
            client.call(&ModifyEtcdSnapshotPolicyRequest {
                instance_id: settings.id.clone(),
                snapshot_policy_name: settings.name.clone(),
                backup_settings: backup_settings(settings, present.backup_interval, present.max_backup_count)?,
                time_of_day: settings.at.clone(),
            })?;
            update_retention(client, settings)?;
            inform!(ui, "{}: updated policy {}", settings.id, settings.name);
            Ok(())
        }
        Policies::Delete { id, name } => {
            client.call(&DeleteEtcdSnapshotPolicyRequest {
                instance_id: id.into(),
                snapshot_policy_name: name.clone(),
            })?;
            inform!(ui, "{id}: deleted policy {name}. Its snapshots were kept.");
            Ok(())
        }
    }
}

/// Returns the current policy. The published action needs both the interval and the count, even if only one changes.
fn current_policy(client: &Client, settings: &Settings) -> Result<EtcdBackupPolicy> {
    let answer = backup_overview(client, &settings.id)?;
    let Some(policy) = answer.policies.iter().find(|policy| policy.name == settings.name) else {
        bail!(
            "{} has no policy {}. List its policies with `{}`",
            settings.id,
            settings.name,
            command!("backup-policy list", settings.id)
        )
    };
    Ok(policy.clone())
}

/// Reports how many snapshots a lower count deletes, and asks a person at a terminal.
fn confirm_deletions(client: &Client, settings: &Settings, present: &EtcdBackupPolicy) -> Result<()> {
    let counts = [
        (settings.keep, present.max_backup_count),
        (settings.keep_hourly, present.keep_hourly),
        (settings.keep_daily, present.keep_daily),
        (settings.keep_weekly, present.keep_weekly),
    ];
    if !counts.iter().any(|(wanted, current)| wanted.is_some_and(|wanted| wanted < *current)) {
        return Ok(());
    }

    let request = DescribeEtcdRetentionChangeRequest {
        instance_id: settings.id.clone(),
        snapshot_policy_name: settings.name.clone(),
        max_backup_count: settings.keep,
        keep_hourly: settings.keep_hourly,
        keep_daily: settings.keep_daily,
        keep_weekly: settings.keep_weekly,
    };
    // A policy that lists its actions may allow the change, but not the count.
    let deleted = unless_refused(client.call(&request))?.map(|reply| reply.deleted_count);
    let ui = client.ui();
    match deleted {
        Some(0) => return Ok(()),
        Some(count) => inform!(ui, "This change deletes {} of {}.", count_with_noun(count, "snapshot"), settings.id),
        None => inform!(ui, "This change may delete snapshots of {}. They could not be counted.", settings.id),
    }

    ensure!(!confirm::is_interactive(client) || confirm::ask_yes_no(ui, "Continue? [y/N]"), "nothing was changed");
    Ok(())
}

/// `interval` and `keep` apply if the options are omitted.
fn backup_settings(settings: &Settings, interval: u64, keep: u64) -> Result<EtcdBackupSettings> {
    // The service refuses a number that is out of range.
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    Ok(EtcdBackupSettings {
        backup_interval: signed(settings.interval.unwrap_or(interval)),
        max_backup_count: signed(settings.keep.unwrap_or(keep)),
        user: settings.user.clone(),
        password: crate::password::for_snapshots(settings.user.as_deref())?,
        cos_bucket_name: settings.bucket.clone(),
    })
}

fn has_retention(settings: &Settings) -> bool {
    [settings.keep_hourly, settings.keep_daily, settings.keep_weekly, settings.test_every].iter().any(Option::is_some)
}

/// Sends the retention and restore-test options, for which the published API's structure has no fields.
fn update_retention(client: &Client, settings: &Settings) -> Result<()> {
    if has_retention(settings) {
        client.call(&ModifyEtcdSnapshotRetentionRequest {
            instance_id: settings.id.clone(),
            snapshot_policy_name: settings.name.clone(),
            keep_hourly: settings.keep_hourly,
            keep_daily: settings.keep_daily,
            keep_weekly: settings.keep_weekly,
            prove_every: settings.test_every,
        })?;
    }
    Ok(())
}

fn list(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let answer = backup_overview(client, id)?;
    if ui.is_terminal() {
        let headings = ["name", "every", "keeps", "restore tests", "last", "next"];
        return ui.print_items(&answer, |f| f.policies, headings, |policy| terminal_row(policy));
    }
    let headings = ["name", "every s", "kept", "hourly", "daily", "weekly", "prove every", "last", "next", "at"];
    ui.print_items(
        &answer,
        |f| f.policies,
        headings,
        |policy| {
            cells!(policy; name, backup_interval, max_backup_count, keep_hourly, keep_daily, keep_weekly, prove_every,
            last_slot, next_slot, time_of_day)
        },
    )
}

fn terminal_row(policy: &EtcdBackupPolicy) -> [String; 6] {
    let extra = [(policy.keep_hourly, "hourly"), (policy.keep_daily, "daily"), (policy.keep_weekly, "weekly")];
    let extra = extra.into_iter().filter(|(count, _)| *count > 0).map(|(count, kind)| format!("{count} {kind}"));
    let kept: Vec<String> = std::iter::once(format!("last {}", policy.max_backup_count)).chain(extra).collect();
    let tests = match policy.prove_every {
        0 => "off".to_owned(),
        1 => "every backup".to_owned(),
        count => format!("1 in {count}"),
    };
    let last = policy.last_slot.clone().unwrap_or_default();
    [
        policy.name.clone(),
        duration::format_exact(policy.backup_interval)
            + &policy.time_of_day.as_ref().map_or_default(|time| format!(" at {time}")),
        kept.join(", "),
        tests,
        last,
        policy.next_slot.clone(),
    ]
}
