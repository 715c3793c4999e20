//! Recovers a lost quorum: restarts the cluster from one member, and quarantines the data of the others.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    effects::member::Start,
    recorded::{
        recovery::{ArchiveEnd, Bump, QuorumLoss, QuorumState, Recovered, Recovery, Survivor},
        status::Replaced,
    },
};
use cetcd_rules::{
    cluster::quarantine::name_prefix,
    plan::{
        REPLACEMENT_RESET_INTERVAL,
        bump::{bumped_cluster, describe_outcome},
    },
};
use cetcd_runtime::Stop;

use super::{Subject, bump, required, start_members, write_status};
use crate::{Result, World};

/// Records which survivor the recovery starts from. Later actions use only this member, even after a crash.
pub(super) async fn begin(world: &World, subject: &Subject<'_>, from: &Survivor) -> Result<()> {
    let mut status = subject.status.value.clone();
    let mut recovery = Recovery::new(from.clone(), world.clock.now());
    if status.quorum.loss().is_some_and(QuorumLoss::has_complete_survivor) {
        recovery.bump = Bump::Unneeded;
    }
    status.quorum = QuorumState::Recovering(recovery);
    write_status(world, subject, &status).await
}

/// Requests a restore from the archive. A restore is part of the desired state, so the service writes it, not the
/// controller.
pub(super) async fn restore_archive(world: &World, subject: &Subject<'_>, end: &ArchiveEnd) -> Result<()> {
    let archive = required(world.archive.as_ref(), "the archive")?;
    Ok(archive.restore(&subject.instance.value, end).await?)
}

/// Moves the members' data into quarantine. A member that still runs is killed, because its responses are not needed.
pub(super) async fn quarantine(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<()> {
    let id = &subject.instance.value.id;
    // Stop them first, so that a process that cannot be stopped does not count as a replacement.
    for ordinal in ordinals {
        world.members.stop(id, *ordinal, Stop::AtOnce).await?;
    }
    let now = world.clock.now();
    let mut status = subject.status.value.clone();
    if status.quorum.recovery().is_none() {
        // The replacement is counted before the data is moved, so a retry after a crash counts it twice.
        for record in status.members.iter_mut().filter(|record| ordinals.contains(&record.ordinal)) {
            let before = record.replaced.as_ref().filter(|r| !has_elapsed(r.last, REPLACEMENT_RESET_INTERVAL, now));
            let times = before.map_or(0, |replaced| replaced.times).saturating_add(1);
            record.replaced = Some(Replaced { times, last: now });
        }
        write_status(world, subject, &status).await?;
    }
    let label = name_prefix(now);
    for ordinal in ordinals {
        world.members.quarantine(id, *ordinal, &label).await?;
        // A member that missed a restore may have staged data too.
        if status.restored.as_ref().is_some_and(|restored| restored.left_behind.contains(ordinal)) {
            world.members.drop_staged(id, *ordinal).await?;
        }
    }
    Ok(())
}

/// Restarts the member as a cluster of its own. It stops gracefully, so that its commit index reaches the disk.
///
/// The forced start is recorded first, because it must not be repeated once the new cluster may have served.
pub(super) async fn force_new_cluster(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    world.members.stop(&subject.instance.value.id, ordinal, Stop::Gracefully).await?;
    let mut status = subject.status.value.clone();
    if let QuorumState::Recovering(recovery) = &mut status.quorum {
        recovery.forced_at = Some(world.clock.now());
    }
    write_status(world, subject, &status).await?;
    let keeps_log = status.quorum.recovery().is_some_and(|recovery| recovery.from.log_end.is_some());
    start_members(world, subject, &[ordinal], if keeps_log { Start::ForcedWithWholeLog } else { Start::Forced }).await
}

/// Ends the recovery. `forced` is true if the member now serves alone, and false if that was not necessary.
pub(super) async fn finish(world: &World, subject: &Subject<'_>, forced: bool) -> Result<()> {
    let (instance, stored) = (&subject.instance.value, &subject.status.value);
    let recovery = required(stored.quorum.recovery(), "the recovery")?;
    let mut status = Status { quorum: QuorumState::Held, ..stored.clone() };
    if forced {
        let mut recovered = Recovered::new(recovery.from.clone(), world.clock.now());
        recovered.bump = describe_outcome(instance, stored, subject.observed);
        if let Some(bumped) = bumped_cluster(instance, recovery, subject.observed) {
            recovered.replaced_cluster = stored.cluster_id;
            bump::adopt_cluster(&mut status, bumped, recovery.bump_token(&instance.id), recovered.at);
        } else {
            bump::remove_staged_data(world, subject, recovery).await;
        }
        status.recovered = Some(recovered);
    }
    crate::backups::ancestry::start_branch_if_forked(world, &instance.id, stored, &mut status).await?;
    write_status(world, subject, &status).await
}
