//! The revision bump of a forced recovery: a restore of the survivor's own snapshot, which needs no backup storage.

use cetcd_backup_storage::{BackupError, Cause};
use cetcd_core::{
    EtcdVersion, Status,
    observed::Serving,
    recorded::{
        recovery::{Attempts, Bump, Recovery},
        status::{Restored, Restoring},
    },
    report::reason::{Fact, Reason},
};
use cetcd_rules::plan::reverted::record_replaced_cluster;
use cetcd_runtime::{NewData, PlainSnapshot};
use jiff::Timestamp;

use super::{
    Subject, required,
    restore::{highest_raft_index, highest_seen_revision},
    staging::revision_bump,
    write_status,
};
use crate::{Error, Result, World};

/// The result of the job that stages the bumped data.
pub(crate) enum Staging {
    Done,
    Unsupported(EtcdVersion),
}

fn recovery_in_progress<'a>(subject: &Subject<'a>) -> Result<&'a Recovery> {
    required(subject.status.value.quorum.recovery(), "the recovery")
}

/// Counts the attempt before it runs, so that one which crashes the control plane is not repeated for ever.
pub(super) async fn begin_staging(world: &World, subject: &Subject<'_>) -> Result<()> {
    let mut status = subject.status.value.clone();
    if let Some(Bump::Due(attempts)) = status.quorum.bump_mut() {
        attempts.count = attempts.count.saturating_add(1);
    }
    // The bumped data takes the place of any that a restore has staged.
    if let Some(restoring) = status.restore.in_progress_mut() {
        restoring.preparation.staged.clear();
    }
    write_status(world, subject, &status).await
}

/// Builds the data of a new cluster, whose only member is the survivor, from a snapshot of that member.
pub(super) async fn stage(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<Staging> {
    let (id, status) = (&subject.instance.value.id, &subject.status.value);
    let record = required(status.member(ordinal), &id.member_name(ordinal))?;
    let version = record.run.version.clone();
    if !world.software.supports_revision_bump(&version).await? {
        return Ok(Staging::Unsupported(version));
    }

    let above = highest_seen_revision(world, subject, id).await?.max(status.history.highest);
    let data = NewData {
        ordinal,
        peer_url: record.peer_url(),
        initial_cluster: status.initial_cluster(id, |member| member.ordinal == ordinal),
        token: recovery_in_progress(subject)?.bump_token(id),
        raft_index: Restoring::first_raft_index(world.clock.now(), highest_raft_index(world, subject).await),
        may_use_reserve: true,
    };
    let copy = world.backups.save_locally(&subject.target(ordinal)?).await?;
    let snapshot = PlainSnapshot { file: copy.file.clone(), version, raise_by: revision_bump(above, copy.revision) };
    world.members.stage_restored_data(id, &snapshot, &[data]).await?;
    Ok(Staging::Done)
}

pub(super) async fn record_staging(
    world: &World,
    subject: &Subject<'_>,
    result: Result<&Staging, &Error>,
) -> Result<()> {
    let Bump::Due(attempts) = &recovery_in_progress(subject)?.bump else { return Ok(()) };
    let next = match result {
        Ok(Staging::Done) => Bump::Staged(Attempts::default()),
        Ok(Staging::Unsupported(version)) => {
            Bump::Due(Attempts::exhausted(Fact::BumpUnsupported { version: version.clone() }.into()))
        }
        Err(error) if lacks_space(error) => Bump::Due(Attempts::exhausted(Reason::quoting(&error.to_string()))),
        Err(error) => Bump::Due(Attempts { count: attempts.count, failure: Reason::quoting(&error.to_string()) }),
    };
    write_bump(world, subject, next).await
}

fn lacks_space(error: &Error) -> bool {
    matches!(
        error,
        Error::Runtime(cetcd_runtime::Error::NoSpace { .. }) | Error::Backup(BackupError { cause: Cause::Refused, .. })
    )
}

/// Swaps in the bumped data. The survivor's former data is kept until a later snapshot has been verified.
pub(super) async fn swap(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let (id, recovery) = (&subject.instance.value.id, recovery_in_progress(subject)?);
    let Err(error) = world.members.swap_in_staged_data(id, ordinal, &recovery.bump_token(id)).await else {
        return Ok(());
    };
    if let Bump::Staged(attempts) = &recovery.bump
        && !attempts.are_exhausted()
    {
        let failed = Attempts { count: attempts.count + 1, failure: Reason::quoting(&error.to_string()) };
        write_bump(world, subject, Bump::Staged(failed)).await?;
    }
    Err(error.into())
}

async fn write_bump(world: &World, subject: &Subject<'_>, bump: Bump) -> Result<()> {
    let mut status = subject.status.value.clone();
    *required(status.quorum.bump_mut(), "the recovery")? = bump;
    write_status(world, subject, &status).await
}

/// Records that the instance continues with the `bumped` cluster, as the end of a restore does.
pub(super) fn adopt_cluster(status: &mut Status, bumped: &Serving, token: String, at: Timestamp) {
    // The root user has the password that it had.
    let present = status.cluster_id;
    if let Some(applied) = status.root_password.as_mut().filter(|applied| Some(applied.cluster_id) == present) {
        applied.cluster_id = bumped.cluster_id;
    }

    // An earlier restore's ID stays, because it shows that the request for that restore is done.
    let earlier = status.restored.take();
    let earlier = earlier.unwrap_or(Restored { id: token.clone(), at, left_behind: Vec::new(), is_recovery: true });
    status.restored = Some(Restored { at, ..earlier });

    record_replaced_cluster(status, bumped.cluster_id);
    (status.cluster_id, status.cluster_token) = (Some(bumped.cluster_id), token);
    status.revision = status.revision.max(bumped.revision);
}

/// Removes what a bump that was given up has staged. An error is only logged, because clients are waiting.
pub(super) async fn remove_staged_data(world: &World, subject: &Subject<'_>, recovery: &Recovery) {
    let was_tried = recovery.bump != Bump::Unneeded && recovery.bump != Bump::default();
    // A restore may have staged its own data since, and removes it in any case.
    if !was_tried || subject.status.value.restore.in_progress().is_some() {
        return;
    }

    let id = &subject.instance.value.id;
    if let Err(error) = world.members.drop_staged(id, recovery.from.ordinal).await {
        tracing::warn!(instance = %id, %error, "cannot remove the staged data of a revision bump");
    }
}
