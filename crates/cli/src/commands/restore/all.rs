//! `cetcd snapshot restore --all`: restores every instance that has lost all its data, and changes no other.
//!
//! Each step is decided from the service's current state, so the command can be interrupted and repeated.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_api::{
    actions::{DescribeEtcdHealthRequest, DescribeEtcdRegionsRequest, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest},
    structures::{Etcd, EtcdTaskInfo, RegionInstance},
};
use cetcd_client::Reply;
use cetcd_core::{Instance, desired::task::TaskKind, report::suggestion::Destination};
use cetcd_service::{
    Accounts, Credentials,
    accounts::{ROOT_ACCOUNT, keys},
};
use cetcd_store::records;
use cetcd_text::command;
use clap::CommandFactory;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use super::{failed_replay_advice, is_no_longer_restorable};
use crate::{
    Arguments, Global,
    change::{Wait, describe_task_error, tasks},
    client::{Client, Error},
    commands::keys::with_local_state,
    context,
    declaration::Invocation,
    names,
    output::{inform, items, text},
    recovery, refusal,
    waiting::{Poll, WaitLimit, poll_until},
};

/// How many instances are restored at the same time.
const PARALLEL_RESTORES: usize = 4;
/// Keeps the workers together under the service's limit of 20 requests a second.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for an instance without a quorum to either recover or be confirmed as lost.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// An instance, and a client of its account and region.
struct Target {
    client: Arc<Client>,
    id: String,
    name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Restored,
    Started,
    WouldRestore,
    Skipped,
    Failed,
}

/// One line of the report.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Line {
    instance_id: String,
    name: String,
    region: String,
    result: Outcome,
    snapshot: Option<String>,
    detail: String,
}

/// Restores the lost instances, and prints a line for every instance.
pub fn run(global: &Global, wait: &Wait, accepts_loss: bool) -> Result<()> {
    let ui = &global.ui;
    let client = Client::open(global)?;
    let regions = client.call(&DescribeEtcdRegionsRequest {})?;
    let (mut targets, mut unlisted) = (Vec::new(), Vec::new());
    let mut accounts = vec![("your account".to_owned(), client.without_prompts())];
    accounts.extend(other_account_clients(global, &client, &mut unlisted));
    for (account, client) in &accounts {
        if let Err(error) = collect_targets(client, regions.regions.as_deref().unwrap_or_default(), &mut targets) {
            unlisted.push(format!("the instances of {account} cannot be listed: {error:#}"));
        }
    }
    if !targets.is_empty() {
        inform!(ui, "Instances to check: {}. Only those that have lost all their data are restored.", targets.len());
        client.confirm::<RestoreEtcdSnapshot>()?;
    }
    let root = Arguments::command();
    let lines = restore_each(&targets, wait, accepts_loss, &Invocation::new(&root, &global.matches));

    let data = serde_json::to_value(&lines)?;
    let fields = ["Name", "InstanceId", "Region", "Result", "Snapshot", "Detail"];
    let rows = items(&data).iter().map(|line| fields.map(|field| text(&line[field])).to_vec()).collect();
    let headings = ["name", "id", "region", "result", "snapshot", "detail"];
    let has_regions = lines.iter().any(|line| line.region != client.region());
    let chosen: Vec<&str> = headings.into_iter().filter(|name| has_regions || *name != "region").collect();
    ui.print_wide(&data, &headings, rows, &chosen)?;
    let failed = lines.iter().filter(|line| line.result == Outcome::Failed).count();
    if failed > 0 {
        unlisted.push(format!("{failed} of {} instances failed; fix the cause and repeat the command", lines.len()));
    }
    ensure!(unlisted.is_empty(), unlisted.join("\n"));
    Ok(())
}

/// Clients of all other accounts, if the caller is the operator: on the server, with the data directory's own key pair.
fn other_account_clients(global: &Global, client: &Client, unlisted: &mut Vec<String>) -> Vec<(String, Client)> {
    let mut clients = Vec::new();
    if context::data_dir_secret_id(&global.data_dir()).is_none_or(|own| own != client.secret_id()) {
        return clients;
    }
    let read = with_local_state(global, async |state| {
        let store = state.store.as_ref();
        let mut owners = BTreeSet::new();
        for entry in store.range(records::INSTANCES_PREFIX).await?.entries {
            owners.insert(records::decode::<Instance>(&entry)?.value.account);
        }
        let pairs = Accounts::open(Arc::clone(&state.store), state.sealer.clone(), CancellationToken::new()).await?;
        for account in owners.iter().filter(|account| *account != ROOT_ACCOUNT) {
            let (own, label) = (keys::list_user_keys(store, account, account).await?, format!("account {account}"));
            match own.iter().filter(|key| key.enabled).find_map(|key| pairs.find(&key.secret_id)) {
                Some(pair) => clients.push((label, client.with_key(&pair.secret_id, pair.secret_key.clone()))),
                None => unlisted.push(format!(
                    "the instances of {label} were not checked: the account is disabled, or its root user has no enabled key pair"
                )),
            }
        }
        Ok(())
    });
    if let Err(error) = read {
        unlisted.push(format!("the other accounts cannot be read: {error:#}"));
    }
    clients
}

fn collect_targets(client: &Client, regions: &[RegionInstance], targets: &mut Vec<Target>) -> Result<()> {
    let (mut denied, mut is_allowed_anywhere) = (None, false);
    for region in regions {
        let client = Arc::new(client.in_region(region.region_name.as_deref().unwrap_or_default()));
        let found = match names::instances(&client) {
            // A policy may limit the caller to some regions.
            Err(error) if matches!(error.downcast_ref(), Some(Error::Refused { code, .. }) if code.contains("Unauthorized")) =>
            {
                denied = Some(error);
                continue;
            }
            found => found?,
        };
        is_allowed_anywhere = true;
        let target = |one: &Reply<Etcd>| Target {
            client: Arc::clone(&client),
            id: one.instance_id.clone(),
            name: one.name.clone(),
        };
        targets.extend(found.iter().map(target));
    }
    denied.filter(|_| !is_allowed_anywhere).map_or(Ok(()), Err)
}

/// Returns the lines in the order of `targets`.
fn restore_each(targets: &[Target], wait: &Wait, accepts_loss: bool, invoked: &Invocation<'_>) -> Vec<Line> {
    let next = AtomicUsize::new(0);
    let (sender, receiver) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..PARALLEL_RESTORES {
            scope.spawn(|| {
                loop {
                    let place = next.fetch_add(1, Ordering::Relaxed);
                    let Some(target) = targets.get(place) else { return };
                    // The receiver outlives the workers.
                    let _ = sender.send((place, target.restore_and_report(wait, accepts_loss, invoked)));
                }
            });
        }
    });
    let mut lines: Vec<_> = receiver.try_iter().collect();
    lines.sort_by_key(|(place, _)| *place);
    lines.into_iter().map(|(_, line)| line).collect()
}

/// The action that an instance needs.
enum NeededAction {
    Nothing(&'static str),
    /// A restore is already running, as this task.
    AwaitRestore(Box<Reply<EtcdTaskInfo>>),
    Restore,
}

impl Target {
    fn restore_and_report(&self, wait: &Wait, accepts_loss: bool, invoked: &Invocation<'_>) -> Line {
        let mut tried = Vec::new();
        let (result, detail) = match self.restore(wait, accepts_loss, &mut tried) {
            Ok(done) => done,
            Err(error) if matches!(error.downcast_ref(), Some(Error::DryRun { .. })) => {
                let latest =
                    recovery::fetch_report(&self.client, &self.id, true).ok().and_then(|found| found.latest.clone());
                tried.extend(latest.iter().map(|point| point.snapshot_name.clone()).filter(|name| !name.is_empty()));
                (Outcome::WouldRestore, latest.as_ref().map_or_default(recovery::describe_point))
            }
            Err(mut error) => {
                refusal::rewrite_parameters(&mut error, invoked);
                (Outcome::Failed, format!("{error:#}").replace('\n', " "))
            }
        };
        let (instance_id, name, region) = (self.id.clone(), self.name.clone(), self.client.region().to_owned());
        Line { instance_id, name, region, result, snapshot: tried.pop(), detail }
    }

    /// Restores the instance if it needs that. Adds each snapshot that it requests to `tried`.
    fn restore(&self, wait: &Wait, accepts_loss: bool, tried: &mut Vec<String>) -> Result<(Outcome, String)> {
        let ui = self.client.ui();
        let (client, id) = (self.client.as_ref(), self.id.as_str());
        let request = RestoreEtcdSnapshotRequest {
            instance_id: id.into(),
            latest: Some(true),
            accept_loss: accepts_loss.then_some(true),
            ..Default::default()
        };
        loop {
            let (task, requested) = match self.await_needed_action(wait)? {
                NeededAction::Nothing(why) => return Ok((Outcome::Skipped, why.to_owned())),
                NeededAction::AwaitRestore(task) => (*task, None),
                NeededAction::Restore => {
                    let reply = client.call(&request)?;
                    inform!(ui, "{}: restoring {}", self.name, reply.snapshot_name);
                    tried.push(reply.snapshot_name.clone());
                    (
                        self.last_restore_task()?.context("the service accepted the restore but lists no task")?,
                        Some(reply),
                    )
                }
            };
            if wait.no_wait || client.is_dry_run() {
                return Ok((Outcome::Started, "the restore is running".to_owned()));
            }
            let Some(failure) = self.await_task(&task, wait)? else {
                inform!(ui, "{}: restored", self.name);
                crate::commands::data_loss::warn_about_lost_auth(client, id);
                let Some(reply) = requested else { return Ok((Outcome::Restored, String::new())) };
                let source = reply.restored_time.iter().map(|time| format!("from the archive, up to {time}"));
                return Ok((Outcome::Restored, source.chain(reply.warnings.clone()).collect::<Vec<_>>().join("; ")));
            };
            if let Some(reply) = requested {
                let into = Destination::InPlace { skip_backup: false };
                ensure!(reply.restored_time.is_none(), "{failure} {}", failed_replay_advice(client, id, into));
                let is_repeated = tried.iter().filter(|name| **name == reply.snapshot_name).count() > 1;
                ensure!(!is_repeated && is_no_longer_restorable(client, id, &reply.snapshot_name), failure);
            }
            inform!(ui, "{}: {failure}", self.name);
        }
    }

    /// Waits until the service knows whether any member has data. Fails if there is no quorum but some data may be
    /// left.
    fn await_needed_action(&self, wait: &Wait) -> Result<NeededAction> {
        let id = &self.id;
        let limit = WaitLimit::new(SETTLE_TIMEOUT.min(Duration::from_secs(wait.timeout))).with_interval(POLL_INTERVAL);
        poll_until(&self.client, limit, |_| {
            if let Some(task) = self.last_restore_task()?.filter(|task| task.life_state == "process") {
                return Ok(Poll::Done(NeededAction::AwaitRestore(Box::new(task))));
            }
            let instance = self.client.instance(id)?;
            if crate::external::is_external(&instance) {
                return Ok(Poll::Done(NeededAction::Nothing("it is an external cluster")));
            }
            let status = instance.status.clone();
            let health = self.client.call(&DescribeEtcdHealthRequest { instance_id: id.into() })?;
            let condition = |kind: &str| health.conditions.iter().flatten().find(|one| one.kind == kind);
            let blocker = match (condition("MembersObserved").filter(|one| !one.holds), condition("Quorum")) {
                _ if status == "deleting" => return Ok(Poll::Done(NeededAction::Nothing("it is being deleted"))),
                _ if health.data_lost => return Ok(Poll::Done(NeededAction::Restore)),
                (Some(unobserved), _) => format!("its state is unknown: {}", unobserved.reason),
                (None, _) if health.hibernation.as_deref() == Some("hibernated") => {
                    match condition("HibernatedDataPresent") {
                        Some(present) if present.holds => {
                            return Ok(Poll::Done(NeededAction::Nothing("it is hibernated")));
                        }
                        Some(_) => bail!(
                            "it is hibernated, and its members lack their data; run `{}`, then repeat this command",
                            command!("wake", id; "--no-wait")
                        ),
                        None => "it is hibernated, and it is unknown whether its members have their data".to_owned(),
                    }
                }
                (None, Some(quorum)) if quorum.holds => {
                    return Ok(Poll::Done(NeededAction::Nothing("it has a quorum")));
                }
                (None, Some(_)) => {
                    let step = recovery::suggested_restore(&self.client, id);
                    let discard = step.map(|step| format!(", or discard that data with `{}`", step.command(id)));
                    format!(
                        "it has no quorum, but a member may have newer data than any snapshot; see `{}`{}",
                        command!("status", id),
                        discard.unwrap_or_default()
                    )
                }
                (None, None) => format!("it is {status} and has no cluster yet; see `{}`", command!("status", id)),
            };
            Ok(Poll::Pending(blocker))
        })
    }

    fn last_restore_task(&self) -> Result<Option<Reply<EtcdTaskInfo>>> {
        Ok(tasks(&self.client, &self.id)?
            .into_iter()
            .find(|task| task.task_type == TaskKind::RestoreRemoteSnapshot.as_str()))
    }

    /// Waits until the task finishes. Returns the reason if it failed.
    fn await_task(&self, task: &EtcdTaskInfo, wait: &Wait) -> Result<Option<String>> {
        poll_until(&self.client, WaitLimit::from_secs(wait.timeout).with_interval(POLL_INTERVAL), |_| {
            let all = tasks(&self.client, &self.id)?;
            let now = all
                .iter()
                .find(|one| one.task_id == task.task_id)
                .context("the service no longer lists the restore task, so its result is unknown")?;
            Ok(match now.life_state.as_str() {
                "failed" => {
                    Poll::Done(Some(format!("the restore failed. {}", describe_task_error(&self.client, now)?)))
                }
                "process" => Poll::Pending(format!(
                    "the restore is still running after {} s. {}",
                    wait.timeout,
                    describe_task_error(&self.client, now)?
                )),
                _ => Poll::Done(None),
            })
        })
    }
}
