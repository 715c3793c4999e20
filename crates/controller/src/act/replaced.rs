//! Preserves the users and the last writes of the data that a restore replaces. See `docs/design/backups.md#the-replaced-data`.

use cetcd_archive::record::ArchiveRecord;
use cetcd_core::{
    Status,
    observed::{ObservedMember, Process, stored_data::StoredData},
    recorded::{
        backup::Snapshot,
        status::{LateWrites, RestoreState, Restoring},
    },
    report::reason::Fact,
};
use cetcd_rules::backups::replaced::{keeps_users, late_writes, newest_users};
use cetcd_store::{
    Txn, kept_users,
    records::{self, Record},
};
use futures::future::join_all;

use super::{
    Subject,
    restore::{requested_restore, restore_in_progress},
};
use crate::{Error, Result, World, error::require_committed};

/// The data of the recorded cluster on the members that respond, and an error of one whose data cannot be read.
async fn read_copies(world: &World, subject: &Subject<'_>) -> (Vec<(u32, StoredData)>, Option<String>) {
    let id = &subject.instance.value.id;
    let has_files = |member: &&ObservedMember| member.process != Process::Unknown && !member.data.is_absent();
    let ordinals: Vec<u32> = subject.observed.members.iter().filter(has_files).map(|member| member.ordinal).collect();
    let outcomes = join_all(ordinals.iter().map(|ordinal| world.members.read_stored_data(id, *ordinal))).await;

    // A forced recovery gives its survivor a new cluster ID, which is recorded only once that member has served.
    let bump_token = subject.status.value.quorum.recovery().map(|recovery| recovery.bump_token(id));
    let is_bumped = |ordinal| {
        let mark = subject.observed.member(ordinal).and_then(|member| member.restored.as_ref());
        mark.is_some() && mark == bump_token.as_ref()
    };

    let mut copies = Vec::new();
    let mut last_error = None;
    for (ordinal, outcome) in ordinals.into_iter().zip(outcomes) {
        match outcome {
            Ok(data) if Some(data.cluster_id) == subject.status.value.cluster_id || is_bumped(ordinal) => {
                copies.push((ordinal, data));
            }
            Ok(_) => {}
            Err(error) => last_error = Some(error.to_string()),
        }
    }
    (copies, last_error)
}

/// Adds the users of the old cluster to the commit, so that the restore has them whatever happens to the members later.
///
/// Fails if the cluster serves and its users cannot be saved. The restore has then changed nothing.
pub(super) async fn save_users(world: &World, subject: &Subject<'_>, begun: &mut Restoring, txn: Txn) -> Result<Txn> {
    let status = &subject.status.value;
    if status.cluster_id.is_none() || begun.again.is_some() {
        return Ok(txn);
    }
    begun.replaced.shared_revision = status.revision_before_rollback();
    let (copies, error) = read_copies(world, subject).await;
    let users = newest_users(&copies);
    begun.replaced.had_auth = users.is_some_and(|users| users.auth_enabled);
    if !keeps_users(status, requested_restore(subject)?, begun) {
        return Ok(txn);
    }

    let Some(users) = users else {
        // Without an error, the members have another cluster's data or none. That is a loss, like an outage.
        let reason = error.filter(|_| !subject.targets().is_empty());
        return reason.map_or(Ok(txn), |reason| Err(Error::UsersNotKept { reason }));
    };
    let too_large = || Error::UsersNotKept { reason: format!("they take more than {} bytes", kept_users::MAX_BYTES) };
    let write = kept_users::put(&world.sealer, &subject.instance.value.id, users).ok_or_else(too_large)?;
    begun.replaced.has_saved_users = true;
    Ok(txn.then(write))
}

/// Makes the members write their pending changes to their databases, before a restore kills them.
///
/// A member that fails is passed over, because another one has the same changes.
pub(super) async fn flush_members(world: &World, subject: &Subject<'_>) {
    let needs_files = |begun: &Restoring| begun.replaced.has_saved_users || begun.preparation.backed_up;
    if restore_in_progress(subject).is_ok_and(|begun| begun.committed && begun.again.is_none() && needs_files(begun)) {
        let targets = subject.targets();
        let outcomes = join_all(targets.iter().map(|target| world.admin.flush_database(target))).await;
        for error in outcomes.into_iter().filter_map(Result::err) {
            tracing::info!(instance = %subject.instance.value.id, %error, "cannot flush a member before a restore");
        }
    }
}

/// Examines the stopped members once, before the first swap, and returns the restore's record with the result.
pub(super) async fn examine(world: &World, subject: &Subject<'_>) -> Result<Restoring> {
    let id = &subject.instance.value.id;
    let status = &subject.status.value;
    let mut begun = restore_in_progress(subject)?.clone();
    let needs_files = begun.replaced.has_saved_users || !begun.quarantines_replaced_data();
    if begun.replaced.is_examined || !needs_files {
        return Ok(begun);
    }

    let (copies, _) = read_copies(world, subject).await;
    if !begun.quarantines_replaced_data() {
        let archive = world.archive.as_ref().and_then(|archive| archive.cached_record(&subject.instance.value));
        let archived = archive.and_then(|archive| archived_revision(&archive, status.cluster_id));
        let backed_up = begun.replaced.safety_revision.max(archived.unwrap_or(0));
        begun.replaced.late_writes = late_writes(&copies, status.members.len(), backed_up);
    }

    let mut txn = Txn::new();
    if let Some(users) = newest_users(&copies).filter(|_| begun.replaced.has_saved_users) {
        let saved = kept_users::get(world.store.as_ref(), &world.sealer, id).await?;
        let is_newer = saved.is_none_or(|saved| saved != *users && saved.revision <= users.revision);
        if let Some(write) = kept_users::put(&world.sealer, id, users).filter(|_| is_newer) {
            txn = txn.then(write);
        }
    }
    begun.replaced.is_examined = true;
    let next = Status { restore: RestoreState::UnderWay(begun.clone()), ..status.clone() };
    let txn = txn.if_status_at(id, subject.status.revision).then(records::put_status(id, &next));
    require_committed(world.store.txn(txn).await?.succeeded, "the status")?;
    Ok(begun)
}

/// The revision up to which the archive has the cluster's writes. `None` at any sign that it cannot be restored that far.
fn archived_revision(archive: &ArchiveRecord, cluster_id: Option<u64>) -> Option<i64> {
    let current = archive.current.as_ref().filter(|current| Some(current.cluster_id) == cluster_id)?;
    let timeline = &current.timeline;
    let base = archive.scan.base.as_ref().map(|(base, _)| base).or(current.start.as_ref())?;
    let is_unbroken = archive.shipped.timeline == *timeline
        && archive.shipped.resumed_at <= base.index.saturating_add(1)
        && !archive.shipped.diverged
        && !archive.forked.contains(timeline)
        && !archive.breaks.contains_key(timeline);
    let is_readable = archive.damaged.is_empty()
        && archive.unreadable.is_empty()
        && archive.scan.failure.is_none()
        && archive.test.as_ref().is_none_or(|test| test.passed);
    let is_kept = !archive.is_discarded && archive.floors.get(timeline) != Some(&u64::MAX);
    (is_unbroken && is_readable && is_kept).then_some(archive.shipped.stored.revision)
}

/// Whether the member's old data goes to quarantine, instead of being deleted after the next backup.
pub(super) fn needs_quarantine(subject: &Subject<'_>, begun: &Restoring, ordinal: u32) -> bool {
    match begun.replaced.late_writes {
        None => begun.quarantines_replaced_data(),
        Some(LateWrites::Unknown) => true,
        // The chosen copy may have been lost since the examination.
        Some(LateWrites::In { ordinal: chosen }) => {
            chosen == ordinal || subject.observed.member(chosen).is_none_or(|member| member.data.is_absent())
        }
    }
}

/// Records that the restore ends without having finished, so that "latest" does not pass over its safety backup.
pub(super) async fn reinstate_safety_backup(world: &World, subject: &Subject<'_>) -> Result<()> {
    let Some(begun) = subject.status.value.restore.in_progress() else { return Ok(()) };
    for Record { value, revision } in records::snapshots(world.store.as_ref(), &subject.instance.value.id).await? {
        if value.is_safety_backup_of(begun.replaced.cluster_id) && !value.restore_abandoned {
            let txn = Txn::new().replace_snapshot(&Snapshot { restore_abandoned: true, ..value }, revision);
            require_committed(world.store.txn(txn).await?.succeeded, "a snapshot")?;
        }
    }
    Ok(())
}

/// Tells the owner about writes that only the quarantine has.
pub(super) fn late_writes_note(begun: &Restoring) -> Option<Fact> {
    let revision = begun.replaced.safety_revision;
    Some(match begun.replaced.late_writes? {
        LateWrites::In { ordinal } => Fact::LateWritesQuarantined { ordinal, revision },
        LateWrites::Unknown => Fact::LateWritesUnknown { revision },
    })
}
