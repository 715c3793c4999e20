//! Restoring a snapshot: each step by itself, as the plan orders them.

use std::collections::BTreeSet;

use cetcd_backup::restore::DEFAULT_BUMP;
use cetcd_core::{
    EtcdVersion, Instance,
    backup::{Origin, Outline, RestoreTestReport, Snapshot, SnapshotState},
    instance::Restore,
    plan::restore::next_try,
    reason::{Fact, Reason},
    recovery::QuorumState,
    status::{Replaced, RestoreState, Restored, Restoring, Status},
    task::TaskKind,
};
use cetcd_runtime::{NewData, PlainSnapshot};
use cetcd_store::{
    Compare, Txn,
    records::{self, Record},
};

use super::{Subject, maintenance::snapshot_for_change, required, settled, write_status};
use crate::{
    Error, Result, World,
    backups::{BackupError, Cause},
    reading::open_tasks,
};

/// The restore that the plan means.
fn wanted<'a>(subject: &Subject<'a>) -> Result<&'a Restore> {
    required(subject.status.value.restore_under_way(&subject.instance.value), "the restore")
}

/// What was recorded when it began.
fn begun<'a>(subject: &Subject<'a>) -> Result<&'a Restoring> {
    required(subject.status.value.restore.under_way(), "the restore's record")
}

/// The record of what is restored, as it is now; none where another has its name.
async fn recorded(world: &World, restore: &Restore) -> Result<Option<Record<Snapshot>>> {
    let key = records::snapshot_key(&restore.source, &restore.snapshot);
    let named: Option<Record<Snapshot>> = records::get(world.store.as_ref(), &key).await?;
    let is_it = |known: &Record<Snapshot>| restore.object.as_ref().is_none_or(|object| *object == known.value.object);
    Ok(named.filter(is_it))
}

/// Adds to `txn` that the restore needs its snapshot no more, and what `change` makes of that one's record. From then on
/// it may be removed.
pub(super) async fn release(
    world: &World,
    restore: &Restore,
    txn: Txn,
    change: impl FnOnce(&mut Snapshot),
) -> Result<Txn> {
    let Some(Record { value: mut snapshot, revision }) = recorded(world, restore).await? else { return Ok(txn) };
    snapshot.held_for.remove(&restore.id);
    change(&mut snapshot);
    let key = records::snapshot_key(&restore.source, &restore.snapshot);
    Ok(txn.when(Compare::mod_revision(key, revision)).then(records::put_snapshot(&snapshot)))
}

/// Releases the snapshot of a restore that had begun when another restore replaced it.
pub(super) async fn release_replaced(world: &World, subject: &Subject<'_>) -> Result<()> {
    let wanted = subject.instance.value.spec.requests.restore.as_ref().map(|restore| &restore.id);
    let replaced = subject.status.value.restore.under_way().filter(|begun| Some(&begun.id) != wanted);
    let Some(Restoring { id, snapshot: Some(held), .. }) = replaced else { return Ok(()) };
    let key = records::snapshot_key(&held.instance, &held.name);
    let Some(Record { value: mut snapshot, revision }) = records::get::<Snapshot>(world.store.as_ref(), &key).await?
    else {
        return Ok(());
    };
    if snapshot.held_for.remove(id).is_none() {
        return Ok(());
    }
    let txn = Txn::new().when(Compare::mod_revision(key, revision)).then(records::put_snapshot(&snapshot));
    settled(world.store.txn(txn).await?.succeeded, "a snapshot")
}

/// Records the name and settings of an instance that is being deleted in the snapshots that outlive it.
pub(super) async fn leave_outline(world: &World, instance: &Instance) -> Result<()> {
    let outline = Some(Box::new(Outline::of(&instance.spec)));
    let snapshots = records::snapshots(world.store.as_ref(), &instance.id).await?;
    for Record { value, revision } in snapshots.into_iter().filter(|record| record.value.outline != outline) {
        let txn = Txn::new()
            .when(Compare::mod_revision(records::snapshot_key(&instance.id, &value.name), revision))
            .then(records::put_snapshot(&Snapshot { outline: outline.clone(), ..value }));
        settled(world.store.txn(txn).await?.succeeded, "a snapshot")?;
    }
    Ok(())
}

/// What is restored: as it was when that began, whatever has the name now.
async fn snapshot(world: &World, subject: &Subject<'_>) -> Result<Snapshot> {
    if let Some(snapshot) = &begun(subject)?.snapshot {
        return Ok(Snapshot::clone(snapshot));
    }
    let restore = wanted(subject)?;
    let record = recorded(world, restore).await?;
    Ok(required(record, &format!("the snapshot {} of {}", restore.snapshot, restore.source))?.value)
}

/// The highest revision that clients are known to have seen of the instance, or of the one that the snapshot is of. Members
/// may be dead, so what was recorded counts too.
async fn highest_seen(world: &World, subject: &Subject<'_>, restore: &Restore) -> Result<i64> {
    let (store, id) = (world.store.as_ref(), &subject.instance.value.id);
    let mut seen = vec![subject.status.value.revision];
    for of in BTreeSet::from([id, &restore.source]) {
        for Record { value, .. } in records::snapshots(store, of).await? {
            seen.extend([value.raised_to, value.contents.map_or(0, |contents| contents.revision)]);
        }
    }
    let source: Option<Record<Status>> = records::get(store, &records::status_key(&restore.source)).await?;
    if let Some(Record { value: source, .. }) = source {
        seen.push(source.revision);
        // Where the other is being restored too, clients will see what that makes.
        seen.extend(source.restore.under_way().filter(|_| restore.source != *id).map(beginning));
    }
    for member in subject.observed.members.iter().filter(|member| member.serving().is_some()) {
        let status = world.admin.status(&subject.target(member.ordinal)?).await;
        seen.extend(status.map(|status| status.revision));
    }
    Ok(seen.into_iter().max().unwrap_or_default())
}

/// The highest Raft index of the members that respond; 0 if none does.
async fn highest_raft_index(world: &World, subject: &Subject<'_>) -> u64 {
    let targets = subject.targets();
    let statuses = futures::future::join_all(targets.iter().map(|target| world.admin.status(target))).await;
    statuses.into_iter().flatten().map(|status| status.raft_index).max().unwrap_or_default()
}

/// The revision that the keys begin with which a restore makes.
fn beginning(restoring: &Restoring) -> i64 {
    let contents = restoring.snapshot.as_ref().and_then(|snapshot| snapshot.contents.as_ref());
    let held = contents.map_or(0, |contents| contents.revision);
    restoring.above.max(held).saturating_add_unsigned(DEFAULT_BUMP)
}

/// Has all data made once more, since what was made is bad: another cluster, whose revisions begin above this one's.
async fn begin_again(world: &World, subject: &Subject<'_>, begun: &Restoring) -> Result<()> {
    let times = begun.again.as_ref().map_or(0, |again| again.times).saturating_add(1);
    tracing::warn!(instance = %subject.instance.value.id, times, "the restored data is invalid or lost; restoring it again");
    // Of the same restore, so that what it made before is told from what it replaces.
    let first = begun.token.split('.').next().unwrap_or_default();
    let again = Restoring {
        token: format!("{first}.{times}"),
        above: beginning(begun),
        cluster_id: None,
        again: Some(Replaced { times, last: world.clock.now() }),
        ..begun.clone()
    };
    let status = Status { restore: RestoreState::UnderWay(again), ..subject.status.value.clone() };
    write_status(world, subject, &status).await
}

/// Records what is restored, and keeps that from being removed until it is done. Where it was deleted before, nothing is
/// restored.
pub(super) async fn begin(world: &World, subject: &Subject<'_>) -> Result<()> {
    let restore = wanted(subject)?;
    if let Some(begun) = subject.status.value.begun(restore) {
        return begin_again(world, subject, begun).await;
    }
    release_replaced(world, subject).await?;
    let is_there = |known: &Snapshot| known.state == SnapshotState::Done && !known.deleting;
    let known = recorded(world, restore).await?.filter(|known| is_there(&known.value));
    let Some(Record { value: mut snapshot, revision }) = known else {
        let reason = format!("the snapshot {} of {} was deleted", restore.snapshot, restore.source);
        return refuse(world, subject, restore, &BackupError { reason, cause: Cause::Missing }).await;
    };
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    status.restore = RestoreState::UnderWay(Restoring {
        id: restore.id.clone(),
        snapshot: Some(Box::new(snapshot.clone())),
        above: highest_seen(world, subject, restore).await?,
        raft_index: Restoring::first_raft_index(world.clock.now(), highest_raft_index(world, subject).await),
        // A new one, so that members of the old cluster and of the new never take each other for their own.
        token: format!("{id}-{}", world.entropy.lowercase_alphanumeric(12)),
        backed_up: false,
        cluster_id: None,
        again: None,
    });
    // What is restored needs no recovery any more: one that went on would take the new cluster apart.
    status.quorum = QuorumState::Held;
    snapshot.hold_for(&restore.id, world.clock.now());
    let txn = Txn::new()
        .when(Compare::mod_revision(records::status_key(id), subject.status.revision))
        .when(Compare::mod_revision(records::snapshot_key(&restore.source, &restore.snapshot), revision))
        .then(records::put_status(id, &status))
        .then(records::put_snapshot(&snapshot));
    settled(world.store.txn(txn).await?.succeeded, "the status")
}

/// Brings the snapshot and checks every bit that is stored of it, while the cluster still serves. One that is damaged is
/// refused, and the instance goes on as it was. Then takes a snapshot of what is replaced. Where no member serves there
/// is none to be had: what the members have is kept as it is.
pub(super) async fn back_up(world: &World, subject: &Subject<'_>) -> Result<()> {
    let restore = wanted(subject)?;
    let chosen = snapshot(world, subject).await?;
    match world.backups.fetch(&chosen, &restore.id).await {
        Err(error) if error.cause != Cause::Passing => return refuse(world, subject, restore, &error).await,
        fetched => fetched?,
    }
    let serves = subject.observed.members.iter().any(|member| member.serving().is_some());
    if subject.status.value.cluster_id.is_some() && !restore.skip_backup && serves {
        let origin = Origin::BeforeRestore { restore: restore.id.clone() };
        snapshot_for_change(world, subject, origin).await?;
    } else {
        tracing::info!(instance = %subject.instance.value.id, serves, "the data that the restore replaces is kept on disk, but is not backed up");
    }
    let mut status = subject.status.value.clone();
    let restoring = required(status.restore.under_way_mut(), "the restore's record")?;
    restoring.backed_up = true;
    write_status(world, subject, &status).await
}

/// Ends a restore before it touched anything, since its snapshot is damaged or gone: its task fails, and a damaged one is
/// known for what it is. A new instance has nothing to go on with: it goes on to fail until its owner deletes it.
async fn refuse(world: &World, subject: &Subject<'_>, restore: &Restore, error: &BackupError) -> Result<()> {
    let id = &subject.instance.value.id;
    let now = world.clock.now();
    let refusal = Reason::from(Fact::RestoreRefused { error: error.to_string() });
    tracing::error!(instance = %id, snapshot = restore.snapshot, %error, "refused a restore");
    let mut status = subject.status.value.clone();
    if status.cluster_id.is_some() {
        status.restore = RestoreState::Refused(restore.id.clone());
    }
    let mut txn = Txn::new()
        .when(Compare::mod_revision(records::status_key(id), subject.status.revision))
        .then(records::put_status(id, &status));
    for Record { value: mut task, revision } in open_tasks(world.store.as_ref(), id).await? {
        if task.kind == TaskKind::RestoreRemoteSnapshot {
            task.fail(refusal.clone(), now);
            txn = txn.when(Compare::mod_revision(records::task_key(&task), revision)).then(records::put_task(&task));
        }
    }
    let txn = release(world, restore, txn, |snapshot| {
        if error.cause == Cause::Damaged {
            snapshot.restore_test =
                Some(RestoreTestReport { at: now, passed: false, message: error.to_string(), millis: 0 });
        } else if snapshot.is_stored() && snapshot.trouble.is_none() {
            // Wakes the backup controller, whose test finds out whether the snapshot is missing or unreadable.
            snapshot.test_wanted = true;
        }
    });
    let txn = txn.await?;
    settled(world.store.txn(txn).await?.succeeded, "the status")?;
    if status.cluster_id.is_some() {
        return Ok(());
    }
    Err(BackupError { reason: refusal.english(), cause: error.cause }.into())
}

/// Makes the members' data beside theirs, all of it, and only then swaps.
pub(super) async fn restore_members(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<()> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let (restore, begun) = (wanted(subject)?, begun(subject)?);
    let snapshot = snapshot(world, subject).await?;
    let version: EtcdVersion = status.version(&instance.spec).clone();
    world.software.ensure(&version).await?;
    // All of them, also those that lack their data now: they are the new cluster's founders.
    let initial_cluster = status.initial_cluster(&instance.id, |_| true);
    let new_data = |ordinal: &u32| {
        let record = required(status.member(*ordinal), &instance.id.member_name(*ordinal))?;
        let (initial_cluster, token) = (initial_cluster.clone(), begun.token.clone());
        Ok(NewData {
            ordinal: *ordinal,
            peer_url: record.peer_url(),
            initial_cluster,
            token,
            raft_index: begun.raft_index,
        })
    };
    let members: Vec<NewData> = ordinals.iter().map(new_data).collect::<Result<_>>()?;
    let since = world.clock.now();
    let file = match world.backups.fetched(&snapshot, &restore.id).await {
        // It was whole when it was fetched. Where no member's data was replaced yet there is still a way back.
        Err(error) if error.cause != Cause::Passing && !replaced_any(subject, begun) => {
            return refuse(world, subject, restore, &error).await;
        }
        file => file?,
    };
    let held = snapshot.contents.as_ref().map_or(0, |contents| contents.revision);
    let raise_by = DEFAULT_BUMP + u64::try_from(begun.above.saturating_sub(held)).unwrap_or(0);
    world.members.make_data(&instance.id, &PlainSnapshot { file, version, raise_by }, &members).await?;
    for ordinal in ordinals {
        world.members.swap_data(&instance.id, *ordinal, &begun.token).await?;
    }
    let seconds = world.clock.now().duration_since(since).as_secs_f64();
    tracing::info!(instance = %instance.id, snapshot = snapshot.name, of = %snapshot.instance, seconds, "restored the members' data");
    Ok(())
}

fn replaced_any(subject: &Subject<'_>, begun: &Restoring) -> bool {
    begun.again.is_some() || subject.observed.members.iter().any(|member| begun.has_made(member.restored.as_deref()))
}

/// From here on the members are known as the new cluster's.
pub(super) async fn latch(world: &World, subject: &Subject<'_>, cluster_id: u64) -> Result<()> {
    let mut status = subject.status.value.clone();
    let restoring = required(status.restore.under_way_mut(), "the restore's record")?;
    restoring.cluster_id = Some(cluster_id);
    let token = restoring.token.clone();
    (status.cluster_id, status.cluster_token, status.may_have_formed) = (Some(cluster_id), token, false);
    write_status(world, subject, &status).await
}

/// Every member must have at least the snapshot's revision, and all of them the same keys at one revision. That must be
/// above all that clients have seen: a watch would miss what follows.
pub(super) async fn check(world: &World, subject: &Subject<'_>) -> Result<()> {
    let restore = wanted(subject)?;
    let (above, snapshot) = (begun(subject)?.above, snapshot(world, subject).await?);
    let contents = required(snapshot.contents, "the summary of the snapshot's contents")?;
    let unfit = |reason: String| Error::RestoredOtherwise { snapshot: restore.snapshot.clone(), reason };
    let mut lowest = i64::MAX;
    for member in &subject.status.value.members {
        let revision = world.admin.status(&subject.target(member.ordinal)?).await?.revision;
        if revision < contents.revision {
            let (ordinal, wanted) = (member.ordinal, contents.revision);
            return Err(unfit(format!("member {ordinal} is at revision {revision}, expected {wanted}")));
        }
        lowest = lowest.min(revision);
    }
    let mut hashes = Vec::new();
    // One alone has no other to be compared with, and reading all of its keys takes a second for each GB.
    let compared: &[_] = if subject.status.value.members.len() > 1 { &subject.status.value.members } else { &[] };
    for member in compared {
        let hash = world.admin.hash_kv(&subject.target(member.ordinal)?, lowest).await?;
        hashes.push((hash.compact_revision, hash.hash));
    }
    let may_begin = next_try(begun(subject)?) <= world.clock.now();
    if may_begin && hashes.windows(2).any(|pair| pair[0].0 == pair[1].0 && pair[0].1 != pair[1].1) {
        return begin_again(world, subject, begun(subject)?).await;
    }
    // Where one has compacted further than another the hashes say nothing: the next observation finds them alike.
    if hashes.windows(2).any(|pair| pair[0] != pair[1]) {
        return Err(unfit(format!("the members have different keys at revision {lowest}: {hashes:?}")));
    }
    let version = subject.status.value.version(&subject.instance.value.spec);
    if lowest <= above && world.software.raises_revisions(version).await? {
        return Err(unfit(format!(
            "the restored cluster starts at revision {lowest}, but clients have already seen revision {above}"
        )));
    }
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    status.restore = RestoreState::None;
    status.restored = Some(Restored { id: restore.id.clone(), at: world.clock.now() });
    status.revision = status.revision.max(lowest);
    let txn = Txn::new()
        .when(Compare::mod_revision(records::status_key(id), subject.status.revision))
        .then(records::put_status(id, &status));
    let txn = release(world, restore, txn, |snapshot| {
        if restore.source == *id {
            snapshot.raised_to = snapshot.raised_to.max(lowest);
        }
    });
    let txn = txn.await?;
    settled(world.store.txn(txn).await?.succeeded, "the status")
}
