//! `cetcd snapshot`: taking, listing, restoring and removing backups; and, on the host of the service, reading them.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use clap::Subcommand;
use indicatif::ProgressBar;
use serde_json::{Value, json};

use super::{
    Global,
    client::Client,
    names,
    output::{Format, inform, print, size, text},
    relocate, restore, stored,
};

/// Backups.
#[derive(Debug, Subcommand)]
pub enum Snapshots {
    /// Take a snapshot and wait until it is stored
    Create(Create),
    /// List the snapshots of an instance, newest first. Also works for deleted instances
    List {
        /// Name or ID of the instance
        id: String,
    },
    /// Delete a snapshot
    Delete {
        /// Name or ID of the instance
        id: String,
        /// Name of the snapshot
        name: String,
        /// Delete only the record and leave the storage alone (use it if the storage is gone for good)
        #[arg(long)]
        record_only: bool,
    },
    /// Allow other accounts to restore a snapshot into new instances. Without --with, stop sharing it
    Share {
        /// Name or ID of the instance
        id: String,
        /// Name of the snapshot
        name: String,
        /// ID of an account to share with (repeatable). Replaces the current list
        #[arg(long = "with", value_name = "ACCOUNT")]
        accounts: Vec<String>,
    },
    /// Restore a snapshot in place or into a new instance, and wait until it is done
    Restore(restore::Restore),
    /// Run a restore test: restore a snapshot into a temporary member and verify its data
    Prove {
        /// Name or ID of the instance
        id: String,
        /// Name of the snapshot
        name: String,
        /// Seconds to wait before timing out
        #[arg(long, default_value_t = 600)]
        timeout: u64,
    },
    /// Save a snapshot as a decrypted file that etcdutl can restore (run on the server)
    Download(stored::Download),
    /// Read a whole snapshot and verify its integrity (run on the server)
    Verify(stored::Verify),
    /// Re-register snapshots found in backup storage, for example after the store was lost (run on the server)
    Adopt(stored::Adopt),
    /// Move snapshots from earlier locations to backup.url: copy, verify, then switch (run on the server)
    Move(relocate::Move),
}

/// Takes a snapshot.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// Name or ID of the instance
    id: String,
    /// Name of the snapshot
    name: String,
    /// The etcd user that takes the snapshot if authentication is on. The password is read from CETCD_SNAPSHOT_PASSWORD
    #[arg(long)]
    user: Option<String>,
    /// Return as soon as the request is accepted
    #[arg(long)]
    no_wait: bool,
    /// Seconds to wait. The snapshot continues after a timeout
    #[arg(long, default_value_t = 600)]
    timeout: u64,
}

/// Between two looks: under the service's limit of 20 requests a second.
const POLL_EVERY: Duration = Duration::from_millis(150);

/// Runs one of them.
pub fn run(global: &Global, command: &Snapshots) -> Result<()> {
    let format = global.output;
    // Backups outlive their instance, so its name still identifies them.
    let open = |id: &str| {
        let client = Client::open(global)?;
        names::include_deleted(&client, id).map(|()| client)
    };
    match command {
        Snapshots::Create(create) => take(&Client::open(global)?, create, format),
        Snapshots::List { id } => list(&open(id)?, id, format),
        Snapshots::Delete { id, name, record_only } => {
            let mut wanted = json!({ "InstanceId": id, "SnapshotName": name });
            if *record_only {
                wanted["RecordOnly"] = json!(true);
            }
            open(id)?.call("DeleteEtcdSnapshot", &wanted)?;
            inform!("{id}: deleted snapshot {name}");
            Ok(())
        }
        Snapshots::Share { id, name, accounts } => {
            let wanted = json!({ "InstanceId": id, "SnapshotName": name, "AccountIds": accounts });
            open(id)?.call("ShareEtcdSnapshot", &wanted)?;
            match accounts.join(", ") {
                accounts if accounts.is_empty() => inform!("{id}: snapshot {name} is not shared"),
                all => inform!("{id}: snapshot {name} is shared with {all}, who can restore it into new instances"),
            }
            Ok(())
        }
        Snapshots::Restore(wanted) => restore::run(global, wanted),
        Snapshots::Prove { id, name, timeout } => prove(&open(id)?, id, name, *timeout, format),
        Snapshots::Download(download) => stored::download(global, download),
        Snapshots::Verify(verify) => stored::verify(global, verify),
        Snapshots::Adopt(adopt) => stored::adopt(global, adopt),
        Snapshots::Move(wanted) => relocate::run(global, wanted),
    }
}

/// The one backup of that name.
fn one(client: &Client, id: &str, name: &str) -> Result<Value> {
    let filters = json!([{ "Name": "name", "Values": [name] }]);
    let answer = client.call("DescribeEtcdBackups", &json!({ "InstanceId": id, "Filters": filters }))?;
    match answer["Backups"].get(0) {
        Some(found) => Ok(found.clone()),
        None => bail!("{id} has no snapshot {name}. List its snapshots with `cetcd snapshot list {id}`"),
    }
}

fn take(client: &Client, create: &Create, format: Format) -> Result<()> {
    let (id, name) = (&create.id, &create.name);
    let mut wanted = json!({ "InstanceId": id, "SnapshotName": name });
    if let Some(user) = &create.user {
        wanted["User"] = json!(user);
        if let Ok(password) = std::env::var("CETCD_SNAPSHOT_PASSWORD") {
            wanted["Password"] = json!(password);
        }
    }
    let began = Instant::now();
    client.call("CreateEtcdSnapshot", &wanted)?;
    if create.no_wait {
        return Ok(());
    }
    let mut said = String::new();
    let bar = stored::bar(0);
    loop {
        let backup = one(client, id, name)?;
        let (state, message) = (text(&backup["State"]), text(&backup["FailedMsg"]));
        let line = if message.is_empty() { state.clone() } else { format!("{state}: {message}") };
        if line != said {
            bar.suspend(|| inform!("  {line}"));
            said = line;
        }
        show(&bar, &backup);
        match state.as_str() {
            "done" => {
                bar.finish_and_clear();
                let millis = u64::try_from(began.elapsed().as_millis())?.max(1);
                let bytes = backup["Size"].as_u64().unwrap_or_default();
                let [total, rate] = [bytes, bytes.saturating_mul(1000) / millis].map(size);
                inform!("{id}: took snapshot {name} at revision {} ({total}, {rate}/s)", text(&backup["Revision"]));
                return print(format, &backup, &[], vec![vec![name.clone()]]);
            }
            "failed" => bail!("the snapshot failed: {message}"),
            "missing" => bail!(
                "snapshot {name} was taken, but is now missing from backup storage: {}",
                text(&backup["StorageMsg"])
            ),
            _ => {}
        }
        if began.elapsed() > Duration::from_secs(create.timeout) {
            bail!("{name} is still {state} after {} s. Follow it with `cetcd snapshot list {id}`", create.timeout);
        }
        std::thread::park_timeout(POLL_EVERY);
    }
}

/// Brings the bar to where a transfer is, where there is one.
pub fn show(bar: &ProgressBar, transfer: &Value) {
    if let Some(bytes) = transfer["TransferredBytes"].as_u64() {
        // A snapshot that grew while it was begun is larger than was expected.
        bar.set_length(transfer["ExpectedBytes"].as_u64().unwrap_or_default().max(bytes));
        bar.set_position(bytes);
    }
}

/// The largest page of DescribeEtcdBackups.
const PAGE: usize = 100;

fn list(client: &Client, id: &str, format: Format) -> Result<()> {
    let all = client.list("DescribeEtcdBackups", &json!({ "InstanceId": id }), "Backups", PAGE)?;
    let fields = ["Name", "State", "Origin", "StartedAt", "Revision"];
    let row = |backup: &Value| {
        let mut row = fields.map(|field| text(&backup[field])).to_vec();
        row.extend(["Size", "StoredSize"].map(|field| backup[field].as_u64().map(size).unwrap_or_default()));
        row.extend(["ProofState", "Location"].map(|field| text(&backup[field])));
        let notes = ["StorageMsg", "FailedMsg", "ProofMsg", "ProofBlockedMsg"].map(|field| text(&backup[field]));
        row.push(notes.into_iter().find(|note| !note.is_empty()).unwrap_or_default());
        row
    };
    let rows = all.iter().map(row).collect();
    let headings = ["name", "state", "origin", "taken", "revision", "size", "stored", "restore test", "location", ""];
    print(format, &Value::Array(all), &headings, rows)
}

fn prove(client: &Client, id: &str, name: &str, timeout: u64, format: Format) -> Result<()> {
    client.call("VerifyEtcdSnapshot", &json!({ "InstanceId": id, "SnapshotName": name }))?;
    let storage = text(&client.call("DescribeEtcdBackups", &json!({ "InstanceId": id, "Limit": 1 }))?["StorageMsg"]);
    if !storage.is_empty() {
        inform!("warning: the backup storage probe failed: {storage}");
    }
    let began = Instant::now();
    loop {
        let backup = one(client, id, name)?;
        let [trouble, blocked] = ["StorageMsg", "ProofBlockedMsg"].map(|field| text(&backup[field]));
        if backup["State"] == "missing" {
            bail!("{name} is missing: {trouble}. The restore test will run when its objects are found again");
        }
        if let Some(cause) = [trouble, blocked].iter().find(|cause| !cause.is_empty()) {
            bail!("the restore test of {name} cannot run: {cause}. The service will retry it");
        }
        match text(&backup["ProofState"]).as_str() {
            "passed" => {
                inform!("{id}: {name} passed its restore test in {} ms", text(&backup["ProofMillis"]));
                return print(format, &backup, &[], vec![vec![name.to_owned()]]);
            }
            "failed" => bail!("{name} failed its restore test: {}", text(&backup["ProofMsg"])),
            _ => {}
        }
        if began.elapsed() > Duration::from_secs(timeout) {
            bail!(
                "the restore test of {name} did not finish within {timeout} s. Restore tests run one at a time, so \
                 it may be queued"
            );
        }
        std::thread::park_timeout(POLL_EVERY);
    }
}
