//! Going on with one member where the quorum is lost, and keeping what the others have.

use cetcd_core::{
    base::clock::is_over,
    effects::member::Start,
    recorded::{
        recovery::{ArchiveEnd, QuorumState, Recovered, Recovery, Survivor},
        status::Replaced,
    },
};
use cetcd_rules::{cluster::quarantine::label, plan::AGAIN_AFTER};
use cetcd_runtime::Stop;

use super::{Subject, required, start_members, write_status};
use crate::{Result, World};

/// Records the intent. The next action, after a crash too, continues with this member and no other.
pub(super) async fn begin(world: &World, subject: &Subject<'_>, from: &Survivor) -> Result<()> {
    let mut status = subject.status.value.clone();
    let recovery = Recovery { from: from.clone(), began_at: world.clock.now(), forced_at: None };
    status.quorum = QuorumState::Recovering(recovery);
    write_status(world, subject, &status).await
}

/// The restore is desired state, so the service writes it.
pub(super) async fn restore_archive(world: &World, subject: &Subject<'_>, end: &ArchiveEnd) -> Result<()> {
    let archive = required(world.archive.as_ref(), "the archive")?;
    Ok(archive.restore(&subject.instance.value, end).await?)
}

/// Moves the data of members to where it is kept and nothing starts from it. One that still runs is ended at once: its
/// answers are not needed.
pub(super) async fn quarantine(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<()> {
    let id = &subject.instance.value.id;
    // First, so that a process that cannot be ended does not count as a replacement.
    for ordinal in ordinals {
        world.members.stop(id, *ordinal, Stop::AtOnce).await?;
    }
    let now = world.clock.now();
    let mut status = subject.status.value.clone();
    if status.quorum.recovery().is_none() {
        // Counted before it is done: what a crash cuts off is done again, and counts again.
        for record in status.members.iter_mut().filter(|record| ordinals.contains(&record.ordinal)) {
            let before = record.replaced.as_ref().filter(|r| !is_over(r.last, AGAIN_AFTER, now));
            let times = before.map_or(0, |replaced| replaced.times).saturating_add(1);
            record.replaced = Some(Replaced { times, last: now });
        }
        write_status(world, subject, &status).await?;
    }
    let label = label(now);
    for ordinal in ordinals {
        world.members.quarantine(id, *ordinal, &label).await?;
        // A member that missed a restore may have staged data too.
        if status.restored.as_ref().is_some_and(|restored| restored.left_behind.contains(ordinal)) {
            world.members.drop_staged(id, *ordinal).await?;
        }
    }
    Ok(())
}

/// Ends the member's process, gently, so that what it knows to be committed is on its disk, and starts it as the only
/// member that there is. That it is done is recorded before: it must not be done twice, if what it did may have served.
pub(super) async fn force(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    world.members.stop(&subject.instance.value.id, ordinal, Stop::Gracefully).await?;
    let mut status = subject.status.value.clone();
    if let QuorumState::Recovering(recovery) = &mut status.quorum {
        recovery.forced_at = Some(world.clock.now());
    }
    write_status(world, subject, &status).await?;
    let keeps_log = status.quorum.recovery().is_some_and(|recovery| recovery.from.log_end.is_some());
    start_members(world, subject, &[ordinal], if keeps_log { Start::ForcedWithWholeLog } else { Start::Forced }).await
}

/// Records that the member serves alone, or that it need not.
pub(super) async fn end(world: &World, subject: &Subject<'_>, forced: bool) -> Result<()> {
    let mut status = subject.status.value.clone();
    let recovery = required(status.quorum.recovery(), "the recovery")?;
    if forced {
        status.recovered = Some(Recovered { from: recovery.from.clone(), at: world.clock.now() });
    }
    status.quorum = QuorumState::Held;
    crate::backups::ancestry::note_fork(world, &subject.instance.value.id, &subject.status.value, &mut status).await?;
    write_status(world, subject, &status).await
}
