//! Takes one snapshot, and records the start and the result of the attempt.

use cetcd_backup_storage::{BackupError, Cause, Source, TakenSnapshot};
use cetcd_cluster::{Login, Target};
use cetcd_core::{
    EtcdVersion, Instance, Status, Task,
    desired::instance::Moment,
    observed::Observed,
    recorded::{
        backup::{Origin, Outline, Snapshot, SnapshotState},
        fingerprint::Fingerprint,
    },
    report::{
        event::{Event, EventKind, Level},
        reason::Fact,
    },
};
use cetcd_rules::cluster::{inputs::serves, ranking::Ranking};
use cetcd_store::{
    MAX_CONFLICT_ATTEMPTS, Txn, events,
    records::{self, Record},
    retry,
};
use jiff::Timestamp;
use zeroize::Zeroizing;

use super::attached;
use crate::{Error, Result, World, certificates::cache::Certificates, world::targets::target};

/// Records an attempt, streams the snapshot from a member, and records the outcome. Fails if no snapshot was stored.
///
/// The record's revision is 0 if the snapshot has no record yet.
pub(crate) async fn take_now(
    world: &World,
    cluster: &ObservedCluster<'_>,
    snapshot: Record<Snapshot>,
) -> Result<Record<Snapshot>> {
    let id = &cluster.instance.value.id;
    let _slot = world.slots.acquire_slot_and_backend(id).await;
    let mut snapshot = record_attempt_start(world, snapshot).await?;
    let since = world.clock.now();
    // During a migration, the source is backed up if no hosted member serves or if they lack some of its writes.
    let lacks_writes = !cluster.status.difference_from_source().is_empty() && !cluster.status.has_lost_history();
    let mut source = choose_observed_source(cluster).filter(|_| !lacks_writes);
    if source.is_none() {
        source = attached::choose_source(&world.clusters(), cluster).await;
    }
    // A scheduled snapshot of a member that is cut off would hide that the newest writes are not backed up.
    if source.is_none()
        && snapshot.policy().is_none()
        && let Some(open) = &cluster.instance.value.spec.requests.migration
    {
        source = attached::choose_newest_hosted_member(&world.clusters(), cluster, open.source.cluster_id).await;
    }
    let serving = source.clone();
    if source.is_none() {
        source = attached::choose_survivor(world, cluster).await;
    }
    // A hosted cluster's fingerprint is read before the snapshot, so that it is stored with the snapshot and outlives
    // the store's records.
    let is_followed = cluster.status.history.is_hosted() && snapshot.is_independent();
    snapshot.fingerprint = read_fingerprint(world, serving.as_ref().filter(|_| is_followed)).await;
    let taken = if let Some(source) = source {
        match snapshot_login(world, &snapshot, &source.target).await? {
            Ok(login) => {
                let branch = super::ancestry::branch_for_new_snapshot(
                    world.store.as_ref(),
                    &cluster.instance.value,
                    cluster.status,
                )
                .await?;
                world.backups.take_snapshot(&snapshot, &Source { login, branch, ..source }).await
            }
            Err(refused) => Err(refused),
        }
    } else {
        let reason = cluster.observed.refused.clone().unwrap_or_else(|| "no member is serving".to_owned());
        Err(BackupError { reason, cause: Cause::Passing })
    };
    let took = world.clock.now().duration_since(since).as_secs_f64();
    world.backup_metrics.record_snapshot_attempt(taken.as_ref().ok().map(|taken| taken.contents.bytes), took);
    match &taken {
        Ok(TakenSnapshot { contents, .. }) => tracing::info!(
            instance = %id, snapshot = snapshot.name, bytes = contents.bytes, stored = contents.stored_bytes,
            revision = contents.revision, seconds = took, "took a snapshot"
        ),
        Err(error) => tracing::warn!(instance = %id, snapshot = snapshot.name, %error, "cannot take a snapshot"),
    }
    if !cluster.instance.value.spec.hosting.is_hosted() {
        snapshot.fingerprint = read_fingerprint(world, serving.as_ref().filter(|_| taken.is_ok())).await;
    }
    if let (Ok(taken), Some(source)) = (&taken, &serving) {
        snapshot.live_keys = count_keys(world, source, taken).await;
    }
    let recorded = record_attempt_outcome(world, &snapshot, taken.as_ref()).await?;
    match taken {
        Ok(_) => Ok(recorded),
        Err(error) => Err(error.into()),
    }
}

/// Records a failed attempt without contacting a member or the storage.
pub(super) async fn record_refused_attempt(world: &World, snapshot: Record<Snapshot>, reason: String) -> Result<()> {
    let snapshot = record_attempt_start(world, snapshot).await?;
    tracing::warn!(instance = %snapshot.instance, snapshot = snapshot.name, error = reason, "cannot take a snapshot");
    world.backup_metrics.record_snapshot_attempt(None, 0.0);
    record_attempt_outcome(world, &snapshot, Err(&BackupError { reason, cause: Cause::Passing })).await.map(drop)
}

/// The size of the database that a snapshot would be taken from. `None` if no member serves.
pub(super) async fn database_bytes(world: &World, cluster: &ObservedCluster<'_>) -> Option<u64> {
    let source = match choose_observed_source(cluster) {
        Some(source) => source,
        None => attached::choose_source(&world.clusters(), cluster).await?,
    };
    Some(source.database_bytes)
}

/// Like [`take_now`], but builds the snapshot from the archive at a point in time. No member is contacted.
pub(super) async fn rebuild_now(
    world: &World,
    instance: &Instance,
    snapshot: Record<Snapshot>,
    moment: &Moment,
) -> Result<()> {
    let _slot = world.slots.acquire_snapshot_slot(&instance.id).await;
    let snapshot = record_attempt_start(world, snapshot).await?;
    let taken = world.backups.take_snapshot_of_moment(instance, &snapshot, moment, world.software.as_ref()).await;
    let (instance, name) = (&instance.id, &snapshot.name);
    match &taken {
        Ok(TakenSnapshot { contents, .. }) => {
            tracing::info!(%instance, snapshot = name, revision = contents.revision, "built a snapshot from the archive");
        }
        Err(error) => tracing::warn!(%instance, snapshot = name, %error, "cannot build a snapshot from the archive"),
    }
    record_attempt_outcome(world, &snapshot, taken.as_ref()).await.map(drop)
}

/// Records the start of an attempt.
async fn record_attempt_start(
    world: &World,
    Record { value: mut snapshot, revision }: Record<Snapshot>,
) -> Result<Snapshot> {
    snapshot.begin_attempt(world.clock.now());
    let begun = Txn::new().if_instance_exists(&snapshot.instance).replace_snapshot(&snapshot, revision);
    if world.store.txn(begun).await?.succeeded {
        Ok(snapshot)
    } else {
        Err(Error::Conflict { what: format!("the snapshot {}", snapshot.name) })
    }
}

/// Identifies the history that a snapshot from `source` belongs to.
async fn read_fingerprint(world: &World, source: Option<&Source>) -> Option<Box<Fingerprint>> {
    let reading = world.reader.history_fingerprint(&source?.target, source?.cluster_id, &[]).await.ok()??;
    Some(Box::new(reading.fingerprint()))
}

/// Counts the keys of a snapshot at its source. The snapshot's own pages arrive in an order that does not show which keys
/// were deleted.
async fn count_keys(world: &World, source: &Source, taken: &TakenSnapshot) -> Option<u64> {
    // The objects of an earlier attempt may be from a history that the source no longer has.
    if taken.earlier_start.is_some() {
        return None;
    }

    let counted = world.reader.count_keys_at(&source.target, taken.contents.revision).await;
    counted.inspect_err(|error| tracing::info!(%error, "cannot count the keys of a snapshot")).ok()
}

/// The instance that a snapshot is taken of, with its last observation.
pub(crate) struct ObservedCluster<'a> {
    pub instance: &'a Record<Instance>,
    pub status: &'a Status,
    pub observed: &'a Observed,
    pub certificates: Option<&'a Certificates>,
}

/// Chooses among the members that served at the last observation.
fn choose_observed_source(cluster: &ObservedCluster<'_>) -> Option<Source> {
    let cluster_id = cluster.status.cluster_id?;
    let serving = cluster.observed.members.iter().filter(|member| serves(member, cluster_id));
    let ranking = Ranking::from_observation(cluster.status, cluster.observed);
    let member = serving.min_by_key(|member| member.serving().map(|said| ranking.source_sort_key(said.into())))?;
    let record = cluster.status.member(member.ordinal)?;
    let said = member.serving()?;
    let version = said.version.parse::<EtcdVersion>().unwrap_or_else(|_| record.run.version.clone());
    Some(Source {
        target: target(&cluster.instance.value, record.client, cluster.certificates)?,
        login: None,
        branch: None,
        cluster_id,
        version,
        database_bytes: said.database_bytes,
        outline: Outline::from_spec(&cluster.instance.value.spec),
    })
}

/// Returns the login for a snapshot, for clusters in which the control plane's certificate does not make it root.
///
/// If the user is root, all later requests use the password too. A user name and password that were given are checked
/// even if the certificate would be enough, because the owner relies on them.
async fn snapshot_login(
    world: &World,
    snapshot: &Snapshot,
    member: &Target,
) -> Result<Result<Option<Login>, BackupError>> {
    let id = &snapshot.instance;
    let Some(user) = &snapshot.user else { return Ok(Ok(None)) };
    let key = match snapshot.policy() {
        Some(policy) => records::policy_password_key(id, policy),
        None => records::snapshot_password_key(id, &snapshot.name),
    };
    let Some(password) = records::secret(world.store.as_ref(), &world.sealer, &key).await? else { return Ok(Ok(None)) };
    let password = std::str::from_utf8(&password).unwrap_or_default();
    let login = Login { user: user.clone(), password: Zeroizing::new(password.to_owned()) };
    // If the password cannot be checked here, the snapshot request shows whether it works.
    if let Ok(Some(false)) = world.reader.check_password(std::slice::from_ref(member), &login).await {
        let way_out = match snapshot.policy() {
            Some(policy) => format!(
                "set the correct ones in the policy `{policy}` with `cetcd backup-policy modify {id} {}`",
                cetcd_core::base::shell::quote(policy)
            ),
            None => "take another snapshot with the correct ones".to_owned(),
        };
        let reason = format!("etcd rejected the login of `{user}`: the user name or password is wrong; {way_out}");
        return Ok(Err(BackupError { reason, cause: Cause::Refused }));
    }
    if user != "root" || member.external.is_some() {
        return Ok(Ok(Some(login)));
    }
    // Keep the known passwords too: root may have another one by the time of the next request.
    let known = records::root_passwords(world.store.as_ref(), &world.sealer, id).await?.value;
    world.reader.set_password_candidates(id, &[&[password], known.newest_first().as_slice()].concat());
    Ok(Ok(None))
}

/// Records the outcome of an attempt, and updates its task. The snapshot's deletion may have been requested meanwhile.
async fn record_attempt_outcome(
    world: &World,
    tried: &Snapshot,
    outcome: Result<&TakenSnapshot, &BackupError>,
) -> Result<Record<Snapshot>> {
    let key = records::snapshot_key(&tried.instance, &tried.name);
    let changed = || Error::Conflict { what: format!("the snapshot {}", tried.name) };
    let written = retry(MAX_CONFLICT_ATTEMPTS, || async {
        let present: Option<Record<Snapshot>> = records::get(world.store.as_ref(), &key).await?;
        let Some(Record { value: mut snapshot, revision }) = present.filter(|p| p.value.object == tried.object) else {
            return Err(changed());
        };
        if outcome.is_err() && snapshot.state == SnapshotState::Done {
            // A scan found the result of an earlier try in storage meanwhile.
            return Err(changed());
        }
        let now = world.clock.now();
        match outcome {
            Ok(TakenSnapshot { contents, location, earlier_start }) => {
                snapshot.started_at = earlier_start.or(snapshot.started_at);
                snapshot.succeed(contents.clone(), now);
                snapshot.location = Some(location.clone());
                snapshot.live_keys = tried.live_keys;
                snapshot.fingerprint = tried.fingerprint.clone().filter(|_| earlier_start.is_none());
            }
            // A manual snapshot fails at once, because a user is waiting for it. Scheduled snapshots are retried, in
            // case the storage is fixed meanwhile.
            Err(error) if error.cause == Cause::Denied && snapshot.origin == Origin::Manual => {
                snapshot.fail_permanently(&error.reason, now);
            }
            Err(error) if error.cause == Cause::Refused => snapshot.fail_permanently(&error.reason, now),
            Err(error) => snapshot.fail(&error.reason, now),
        }
        let mut txn = Txn::new().replace_snapshot(&snapshot, revision);
        if !snapshot.is_unfinished() {
            txn = txn.delete(records::snapshot_password_key(&snapshot.instance, &snapshot.name));
        }
        let task = updated_task(world, &snapshot).await?;
        if let Some((task, revision)) = &task {
            txn = txn.replace_task(task, *revision);
        }
        let txn = events::with_backup_event(world.store.as_ref(), &tried.instance, txn, outcome_event(&snapshot, now))
            .await?;
        let written = world.store.txn(txn).await?;
        if let Some((task, _)) = task.filter(|_| written.succeeded) {
            world.task_metrics.record_finished(&task);
        }
        Ok(written.succeeded.then_some(Record { value: snapshot, revision: written.revision }))
    });
    written.await?.ok_or_else(changed)
}

/// Returns the event for the outcome of an attempt.
fn outcome_event(snapshot: &Snapshot, now: Timestamp) -> Event {
    if snapshot.state == SnapshotState::Done {
        let event = Event { task: snapshot.task.clone(), ..Event::new(EventKind::BackupTaken, now) };
        return event.detail(snapshot.name.clone());
    }
    let event = Event { task: snapshot.task.clone(), ..Event::new(EventKind::BackupFailed, now) };
    let level = if snapshot.is_unfinished() { Level::Warning } else { Level::Error };
    event.level(level).detail(snapshot.name.clone()).reason(snapshot.message.as_str())
}

/// Returns the snapshot's task, updated to the snapshot's state, with its revision. `None` if it has no open task.
pub(super) async fn updated_task(world: &World, snapshot: &Snapshot) -> Result<Option<(Task, u64)>> {
    let Some(id) = &snapshot.task else { return Ok(None) };
    let key = format!("{}{id}", records::tasks_prefix(&snapshot.instance));
    let record: Option<Record<Task>> = records::get(world.store.as_ref(), &key).await?;
    let Some(Record { value: mut task, revision }) = record.filter(|record| record.value.is_open()) else {
        return Ok(None);
    };
    let now = world.clock.now();
    match snapshot.state {
        _ if snapshot.deleting => task.fail(Fact::SnapshotDeleted, now),
        SnapshotState::Done => drop(task.advance(task.steps.len(), now)),
        SnapshotState::Failed => task.fail(snapshot.message.as_str(), now),
        SnapshotState::Pending | SnapshotState::Running => drop(task.set_step_failure(snapshot.message.as_str(), now)),
    }
    Ok(Some((task, revision)))
}
