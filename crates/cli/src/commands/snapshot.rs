//! `cetcd snapshot`: takes, lists, restores and deletes backups. On the service's host, it can also read them.

mod diff;

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cetcd_api::{
    Code,
    actions::{
        CreateEtcdSnapshotRequest, DeleteEtcdBackupsRequest, DeleteEtcdSnapshotRequest, DescribeEtcdBackupsRequest,
        DescribeEtcdDeletedInstancesRequest, ShareEtcdSnapshotRequest, VerifyEtcdSnapshotRequest,
    },
    structures::EtcdBackup,
};
use cetcd_client::Reply;
use cetcd_core::recorded::backup::snapshot::{MAX_ATTEMPTS, retry_backoff};
use cetcd_text::command;
use clap::Subcommand;

use super::{relocate, restore, stored};
use crate::{
    Global,
    backups::{LATEST, backup_overview, get_by_name, resolve_latest},
    client::{Client, is_refusal, single_filter, unless_refused},
    declaration::{Audited, Common, Examples, InstanceName, Parameters, Rare},
    ignored::{Ignores, WRITES_FILES},
    moment, names,
    output::{Ui, cell, cells, format_bytes, inform},
    waiting::{Poll, WaitLimit, poll_until},
};

/// Take, list, restore, test and delete backups
#[derive(Debug, Subcommand)]
#[command(add = Examples(&[
    ("Take a snapshot", "snapshot create shop"),
    ("List the snapshots", "snapshot list shop"),
]))]
pub enum Snapshots {
    /// Take a snapshot, or build one from a moment of the archive, and wait until it is stored
    #[command(add = Examples(&[
        ("Take a snapshot", "snapshot create shop before-release"),
        ("Build one from the archive", "snapshot create shop earlier --at '2 hours ago'"),
    ]))]
    Create(Create),
    /// List the snapshots of an instance, newest first. Also works for deleted instances
    #[command(visible_alias = "ls")]
    List {
        /// Name or ID of the instance [default: all instances, including deleted ones]
        #[arg(add = InstanceName)]
        id: Option<String>,
    },
    /// List the keys that were added, changed and removed between two snapshots
    #[command(add = Examples(&[("List the keys that differ", "snapshot diff shop monday tuesday --prefix /config/")]))]
    Diff(diff::Diff),
    /// Delete a snapshot, or all backups of a deleted instance
    Delete {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the snapshot
        #[arg(required_unless_present = "all", add = Parameters(&["SnapshotName"]))]
        name: Option<String>,
        /// Delete all snapshots, the WAL archive and the quarantined data of a deleted instance
        #[arg(long, conflicts_with_all = ["name", "record_only"])]
        all: bool,
        /// Delete only the record and leave the storage alone (use it if the storage is gone for good)
        #[arg(long, add = Rare)]
        record_only: bool,
    },
    /// Allow other accounts to restore a snapshot into new instances. Without --with, stop sharing it
    Share {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the snapshot
        #[arg(add = Parameters(&["SnapshotName"]))]
        name: String,
        /// ID of an account to share with (repeatable). Replaces the current list
        #[arg(long = "with", value_name = "ACCOUNT", add = Parameters(&["AccountIds"]))]
        accounts: Vec<String>,
    },
    /// Restore a snapshot in place or into a new instance, and wait until it is done
    #[command(add = Examples(&[
        ("Restore the newest data into a new instance", "snapshot restore shop --at latest --new shop-copy"),
        ("Return to an earlier moment (needs the archive)", "snapshot restore shop --at '10 minutes ago' --replace"),
    ]))]
    Restore(Box<restore::Restore>),
    /// Run a restore test: restore a snapshot into a temporary member and check its data
    Test(Test),
    /// Save a snapshot as a decrypted file that etcdutl can restore (run on the server)
    #[command(add = Examples(&[("Save a snapshot for etcdutl", "snapshot download shop before-release --to shop.db")]))]
    #[command(add = Ignores(vec![WRITES_FILES]))]
    Download(stored::Download),
    /// Verify the checksums of a stored snapshot, without restoring it (run on the server)
    Verify(stored::Verify),
    /// Register snapshots found in backup storage, and keep them until you delete them (run on the server)
    #[command(add = Audited)]
    Adopt(stored::Adopt),
    /// Move snapshots and WAL archives from earlier locations to backup.url: copy, verify, then switch (run on the server)
    #[command(add = Audited)]
    Move(relocate::Move),
}

/// Take a snapshot and wait for it (same as `snapshot create`)
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Every command of `cetcd snapshot` also works after `backup`, as in `cetcd backup list`, unless an \
        instance has that name. See `cetcd snapshot --help`."
)]
#[command(add = Common(13))]
#[command(add = Examples(&[
    ("Take a snapshot", "backup shop"),
    ("Take one with a name", "backup shop before-release"),
]))]
pub struct Backup {
    #[command(flatten)]
    create: Create,
}

/// Runs a restore test.
#[derive(Debug, clap::Args)]
pub struct Test {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Name of the snapshot, or latest
    #[arg(add = Parameters(&["SnapshotName"]))]
    name: String,
    /// How long to wait, such as 90s or 1h
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

/// Takes a snapshot.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("at", |flag| flag.help("Use the archive's data of this time: 2026-11-29T20:15:00Z, \"10 minutes ago\", or latest")),
    mut_arg("revision", |flag| flag.help("Use the archive's data at this revision")),
    mut_arg("index", |flag| flag.help("Use the archive's data at this Raft index")),
    mut_arg("before_delete_of", |flag| flag.help("Use the archive's data from before this key was last deleted"))
)]
pub struct Create {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Name of the snapshot [default: manual-DATE-TIME, in UTC]
    #[arg(add = Parameters(&["SnapshotName"]))]
    name: Option<String>,
    /// The etcd user that takes the snapshot if authentication is on. The password is read from CETCD_SNAPSHOT_PASSWORD
    #[arg(long, conflicts_with = "moment")]
    user: Option<String>,
    #[command(flatten)]
    point: moment::Moment,
    /// Timeline of the archive, from `cetcd archive status` [default: the one that served at the time, or the newest]
    #[arg(long, requires = "moment", conflicts_with = "user", add = Rare)]
    timeline: Option<String>,
    /// With `--at latest`: build the snapshot although newer data may exist that cannot be used
    #[arg(long, requires = "at", conflicts_with_all = ["user", "revision", "index", "before_delete_of"], add = Rare)]
    accept_loss: bool,
    /// Return as soon as the request is accepted
    #[arg(long, add = Rare)]
    no_wait: bool,
    /// How long to wait. The snapshot continues after a timeout
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

const DELETION_TIMEOUT: Duration = Duration::from_secs(5);

pub fn backup(global: &Global, Backup { create }: &Backup) -> Result<()> {
    take_snapshot(&Client::open(global)?, create)
}

pub fn run(global: &Global, command: &Snapshots) -> Result<()> {
    let ui = &global.ui;
    // Backups outlive their instance, so its name still identifies them.
    let open = |id: &str| {
        let client = Client::open(global)?;
        names::include_deleted(&client, id).map(|()| client)
    };
    match command {
        Snapshots::Create(create) => take_snapshot(&Client::open(global)?, create),
        Snapshots::List { id } => list(&Client::open(global)?, id.as_deref()),
        Snapshots::Delete { id, name: None, .. } => delete_all(&open(id)?, id),
        Snapshots::Delete { id, name: Some(name), record_only, .. } => {
            delete(&open(id)?, id, name, *record_only).inspect_err(|error| explain_latest(&global.ui, name, error))
        }
        Snapshots::Share { id, name, accounts } => {
            open(id)?
                .call(&ShareEtcdSnapshotRequest {
                    instance_id: id.into(),
                    snapshot_name: name.clone(),
                    account_ids: accounts.clone(),
                })
                .inspect_err(|error| explain_latest(&global.ui, name, error))?;
            match accounts.join(", ") {
                accounts if accounts.is_empty() => inform!(ui, "{id}: snapshot {name} is not shared"),
                all => inform!(ui, "{id}: snapshot {name} is shared with {all}, who can restore it into new instances"),
            }
            Ok(())
        }
        Snapshots::Diff(wanted) => diff::run(&Client::open(global)?, wanted),
        Snapshots::Restore(wanted) => restore::run(global, wanted),
        Snapshots::Test(test) => restore_test(&open(&test.id)?, &test.id, &test.name, test.timeout),
        Snapshots::Download(download) => stored::download(global, download),
        Snapshots::Verify(verify) => stored::verify(global, verify),
        Snapshots::Adopt(adopt) => stored::adopt(global, adopt),
        Snapshots::Move(wanted) => relocate::run(global, wanted),
    }
}

/// `latest` can change its meaning between two commands, so a command that changes a snapshot does not accept it.
fn explain_latest(ui: &Ui, name: &str, error: &anyhow::Error) {
    if name == LATEST && is_refusal(error, Code::ResourceNotFound) {
        inform!(ui, "`{LATEST}` works only in commands that read a snapshot. Name the snapshot that you mean.");
    }
}

fn take_snapshot(client: &Client, create: &Create) -> Result<()> {
    let ui = client.ui();
    let dated = || jiff::Timestamp::now().strftime("manual-%Y%m%d-%H%M%S").to_string();
    let (id, name) = (&create.id, &create.name.clone().unwrap_or_else(dated));
    let password = crate::password::for_snapshots(create.user.as_deref())?;
    create.point.await_archive(client, id)?;
    let began = Instant::now();
    client.call(&CreateEtcdSnapshotRequest {
        instance_id: id.into(),
        snapshot_name: name.clone(),
        user: create.user.clone(),
        password,
        point_in_time: create.point.to_point_in_time(ui, create.timeline.clone()),
        accept_loss: create.accept_loss.then_some(true),
    })?;
    if create.no_wait {
        return Ok(());
    }

    let backup = poll_until(client, WaitLimit::from_secs(create.timeout), |progress| {
        let backup = get_by_name(client, id, name)?;
        let (state, message) = (&backup.state, &backup.failed_msg);
        progress.show_transfer(state, backup.transferred_bytes.unwrap_or(0), backup.expected_bytes);
        match state.as_str() {
            "done" => return Ok(Poll::Done(backup)),
            "failed" => bail!("the snapshot failed: {message}"),
            "missing" => {
                bail!("snapshot {name} was taken, but is now missing from backup storage: {}", backup.storage_msg)
            }
            // Report the error only between attempts: a running attempt still has the error of the previous one.
            "pending" => progress.report_problem(&retry_notice(ui, &backup).unwrap_or_else(|| message.clone())),
            _ => {}
        }
        Ok(Poll::Pending(format!(
            "{name} is still {state} after {} s. Follow it with `{}`",
            create.timeout,
            command!("snapshot list", id)
        )))
    })?;

    if backup.from_archive {
        let [time, revision] = cells!(backup; started_at, revision);
        super::archive::fetch_and_print_limits(client, id);
        inform!(
            ui,
            "{id}: built snapshot {name} from the archive as of {time}, at revision {revision}\n\
             To save it as a file, run this on the server: {}",
            ui.command(command!("snapshot download", id, name))
        );
    } else {
        let millis = u64::try_from(began.elapsed().as_millis())?.max(1);
        let bytes = backup.size.unwrap_or_default();
        let [total, rate] = [bytes, bytes.saturating_mul(1000) / millis].map(format_bytes);
        inform!(ui, "{id}: took snapshot {name} at revision {} ({total}, {rate}/s)", cell!(backup.revision));
    }
    ui.print(backup.json(), &[], vec![vec![name.clone()]])
}

/// Describes a failed attempt and the retries that follow it.
fn retry_notice(ui: &Ui, backup: &EtcdBackup) -> Option<String> {
    let attempts = u32::try_from(backup.attempts).ok().filter(|attempts| (1..MAX_ATTEMPTS).contains(attempts))?;
    let failed_at: jiff::Timestamp = backup.ended_at.as_ref()?.parse().ok()?;
    let last_at =
        (attempts..MAX_ATTEMPTS).try_fold(failed_at, |at, failed| at.checked_add(retry_backoff(failed))).ok()?;
    Some(format!(
        "Attempt {attempts} of {MAX_ATTEMPTS} failed: {}. The service retries in {} s, and keeps trying until at least {}.",
        backup.failed_msg,
        retry_backoff(attempts).as_secs(),
        ui.format_time(&format!("{last_at:.0}"))
    ))
}

const HEADINGS: [&str; 11] =
    ["name", "state", "origin", "taken", "revision", "size", "stored", "restore test", "location", "", "keys"];

fn row(ui: &Ui, backup: &Reply<EtcdBackup>) -> [String; 11] {
    let [name, state, origin, taken, revision] = cells!(backup; name, state, origin, started_at, revision);
    let [full, stored] = [backup.size, backup.stored_size].map(|bytes| bytes.map_or_default(format_bytes));
    let [test, location] = cells!(backup; proof_state, location);
    let notes = cells!(backup; storage_msg, failed_msg, proof_msg, proof_blocked_msg);
    let source = backup.from_archive.then(|| "from the archive".to_owned());
    let adopted = backup.adopted.then(|| "adopted, kept until deleted".to_owned());
    let note = notes.into_iter().find(|note| !note.is_empty()).or(source).or(adopted);
    let note = note.or_else(|| why_kept(ui, backup)).unwrap_or_default();
    [name, state, origin, taken, revision, full, stored, test, location, note, cell!(backup.live_keys)]
}

fn why_kept(ui: &Ui, backup: &EtcdBackup) -> Option<String> {
    let event = match backup.kept_for.as_deref()? {
        "deletion" | "copy" => return Some(format!("expires {}", ui.format_time(backup.kept_until.as_deref()?))),
        "keys_vanished" => "most keys vanished",
        _ => "a restore",
    };
    Some(format!("the last before {event}, kept until {} at least", ui.format_time(backup.kept_until.as_deref()?)))
}

fn list(client: &Client, id: Option<&str>) -> Result<()> {
    let ui = client.ui();
    let backups = |id: &str| client.list(&DescribeEtcdBackupsRequest { instance_id: id.into(), ..Default::default() });
    if let Some(id) = id {
        names::include_deleted(client, id)?;
        let all = backups(id)?;
        let mut chosen = vec!["name", "state", "taken", "revision", "keys", "size", "restore test", ""];
        let mut locations: Vec<_> = all.iter().filter_map(|backup| backup.location.as_ref()).collect();
        locations.dedup();
        chosen.extend((locations.len() > 1).then_some("location"));
        let rows = all.iter().map(|backup| row(ui, backup).into()).collect();
        return ui.print_wide(&serde_json::to_value(&all)?, &HEADINGS, rows, &chosen);
    }
    let mut owners: Vec<_> =
        names::instances(client)?.iter().map(|one| (one.instance_id.clone(), one.name.clone())).collect();
    for one in unless_refused(client.list(&DescribeEtcdDeletedInstancesRequest::default()))?.unwrap_or_default() {
        owners.push((one.instance_id.clone(), format!("{} (deleted)", cell!(one.name))));
    }
    let (mut data, mut rows) = (Vec::new(), Vec::new());
    for (id, name) in owners {
        for backup in backups(&id)? {
            rows.push([id.clone(), name.clone()].into_iter().chain(row(ui, &backup)).collect());
            let mut with_id = backup.json().clone();
            with_id[names::INSTANCE_ID] = id.as_str().into();
            data.push(with_id);
        }
    }
    let headings: Vec<&str> = ["id", "instance"].into_iter().chain(HEADINGS).collect();
    let chosen = ["id", "instance", "name", "state", "taken", "restore test", ""];
    ui.print_wide(&serde_json::Value::Array(data), &headings, rows, &chosen)
}

fn delete_all(client: &Client, id: &str) -> Result<()> {
    client.call(&DeleteEtcdBackupsRequest { instance_id: id.into() })?;
    let request = DescribeEtcdBackupsRequest { instance_id: id.into(), limit: Some(1), ..Default::default() };
    // A deleted instance is forgotten with the last of its data.
    let waited = poll_until(client, WaitLimit::new(DELETION_TIMEOUT * 2), |_| match client.call(&request) {
        Err(error) if is_refusal(&error, Code::ResourceNotFound) => Ok(Poll::Done(())),
        listed => listed.map(|_| Poll::Pending(String::new())),
    });

    // The request was accepted, so a wait that fails does not fail the command.
    if waited.is_ok() {
        inform!(client.ui(), "{id}: deleted all backups");
    } else {
        inform!(
            client.ui(),
            "{id}: marked all backups for deletion. Some are still stored, and the service will keep trying. Check with `cetcd list --deleted`."
        );
    }
    Ok(())
}

/// The service deletes the objects in the background, so this waits briefly for the outcome.
fn delete(client: &Client, id: &str, name: &str, record_only: bool) -> Result<()> {
    let ui = client.ui();
    let (instance_id, record_only) = (id.to_owned(), record_only.then_some(true));
    client.call(&DeleteEtcdSnapshotRequest { instance_id, snapshot_name: name.to_owned(), record_only })?;
    let request = DescribeEtcdBackupsRequest {
        instance_id: id.into(),
        filters: single_filter("name", &[name]),
        ..Default::default()
    };

    // Returns the storage's refusal, or `None` once the snapshot is gone.
    let waited = poll_until(client, WaitLimit::new(DELETION_TIMEOUT), |_| {
        let left = match client.list(&request) {
            Ok(listed) => listed.into_iter().find(|one| one.state == "deleting"),
            // A deleted instance is forgotten with its last snapshot.
            Err(error) if is_refusal(&error, Code::ResourceNotFound) => None,
            Err(error) => return Err(error),
        };
        Ok(match left.map(|left| cell!(left.storage_msg)) {
            Some(refusal) if refusal.is_empty() => Poll::Pending(String::new()),
            outcome => Poll::Done(outcome),
        })
    });
    // The request was accepted, so a wait that fails does not fail the command.
    let Some(refusal) = waited.unwrap_or(Some(String::new())) else {
        inform!(ui, "{id}: deleted snapshot {name}");
        return Ok(());
    };

    let cause = if refusal.is_empty() { refusal } else { format!(" Its objects are still stored: {refusal}.") };
    inform!(
        ui,
        "{id}: marked snapshot {name} for deletion.{cause} The service will keep trying. Check with `{}`.",
        command!("snapshot list", id)
    );
    Ok(())
}

fn restore_test(client: &Client, id: &str, name: &str, timeout: u64) -> Result<()> {
    let ui = client.ui();
    let name = &resolve_latest(client, id, name)?;
    client.call(&VerifyEtcdSnapshotRequest { instance_id: id.into(), snapshot_name: name.into() })?;

    let mut is_storage_checked = false;
    let backup = poll_until(client, WaitLimit::from_secs(timeout), |progress| {
        if !is_storage_checked {
            let storage = backup_overview(client, id)?.storage_msg.clone();
            if !storage.is_empty() {
                inform!(ui, "warning: the backup storage probe failed: {storage}");
            }
            is_storage_checked = true;
        }

        let backup = get_by_name(client, id, name)?;
        progress.show("Waiting for the restore test");
        let (trouble, blocked) = (&backup.storage_msg, &backup.proof_blocked_msg);
        if backup.state == "missing" {
            bail!("{name} is missing: {trouble}. The restore test will run when its objects are found again");
        }
        if let Some(cause) = [trouble, blocked].iter().find(|cause| !cause.is_empty()) {
            bail!("the restore test of {name} cannot run: {cause}. The service will retry it");
        }

        match backup.proof_state.as_str() {
            "passed" => Ok(Poll::Done(backup)),
            "failed" => bail!("{name} failed its restore test: {}", backup.proof_msg),
            _ => Ok(Poll::Pending(format!(
                "the restore test of {name} did not finish within {timeout} s. Restore tests run one at a time, so \
                 it may be queued"
            ))),
        }
    })?;

    inform!(ui, "{id}: {name} passed its restore test in {} ms", cell!(backup.proof_millis));
    ui.print(backup.json(), &[], vec![vec![name.to_owned()]])
}
