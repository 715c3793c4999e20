//! The three parts of a job. Only `begin` and `finish` may write the status, because `run` has an old copy of it.

use cetcd_core::{
    effects::action::Action,
    recorded::{backup::Snapshot, status::UpgradeSnapshot},
};
use cetcd_rules::cluster::trim::budget_compaction;

use super::{Subject, budget, bump, deletion, hibernation, maintenance, salvage, staging, trim};
use crate::{Error, Result, World};

/// The result of a job that succeeded.
pub(crate) enum Output {
    /// The next observation shows the result.
    Nothing,
    Restore(staging::FinishedStep),
    Salvaged(Box<Snapshot>),
    Deletion(deletion::Saved),
    Bump(bump::Staging),
    Trimmed(trim::FinishedTrim),
    Budgeted(budget::FinishedCompaction),
    UpgradeSnapshot(UpgradeSnapshot),
    FinalBackup {
        name: String,
    },
    Compacted {
        revision: i64,
    },
    Defragmented {
        ordinal: u32,
        seconds: u32,
    },
}

/// Records the intent. It runs in the reconciliation that starts the job, so it must be quick.
pub(crate) async fn begin(world: &World, subject: &Subject<'_>, action: &Action) -> Result<()> {
    match action {
        Action::Defragment { ordinal } => maintenance::begin_defragmentation(world, subject, *ordinal).await,
        Action::StageBump { .. } => bump::begin_staging(world, subject).await,
        _ => Ok(()),
    }
}

/// Does the slow work in the background. It can be dropped at any await point.
pub(crate) async fn run(world: &World, subject: &Subject<'_>, action: &Action) -> Result<Output> {
    match action {
        Action::FetchSnapshot => staging::fetch_or_rebuild_snapshot(world, subject).await.map(Output::Restore),
        Action::BackUpReplaced => staging::take_safety_backup(world, subject).await.map(Output::Restore),
        Action::StageRestore { ordinals } => staging::stage(world, subject, ordinals).await.map(Output::Restore),
        Action::InstallVersion => install_versions(world, subject).await,
        Action::TakeUpgradeSnapshot => maintenance::take_upgrade_snapshot(world, subject).await,
        Action::TakeFinalBackup => hibernation::take_final_backup(world, subject).await,
        Action::SaveBeforeDeletion => deletion::save(world, subject).await.map(Output::Deletion),
        Action::TrimHistory => trim_history(world, subject).await,
        Action::SalvageDatabase { ordinal } => salvage::run(world, subject, *ordinal).await.map(Output::Salvaged),
        Action::StageBump { ordinal } => bump::stage(world, subject, *ordinal).await.map(Output::Bump),
        Action::AgeLog => maintenance::pad_raft_log(world, subject).await,
        Action::Compact => maintenance::compact(world, subject).await,
        Action::Defragment { ordinal } => maintenance::defragment(world, subject, *ordinal).await,
        _ => Err(Error::WrongExecutor { action: action.name() }),
    }
}

/// Records the result in the current status. It runs in a later reconciliation, and is repeated after a conflict.
pub(crate) async fn finish(
    world: &World,
    subject: &Subject<'_>,
    action: &Action,
    result: Result<&Output, &Error>,
) -> Result<()> {
    match (result, action) {
        (Ok(Output::Restore(done)), _) => staging::record_success(world, subject, done).await,
        (Err(error), Action::FetchSnapshot | Action::StageRestore { .. }) => {
            staging::record_failure(world, subject, error).await
        }
        (Ok(Output::Deletion(saved)), _) => deletion::record_saved(world, subject, saved).await,
        (Err(error), Action::SaveBeforeDeletion) => deletion::record_failure(world, subject, error).await,
        (Ok(Output::Trimmed(done)), _) => trim::record_attempt(world, subject, Some(done)).await,
        (Ok(Output::Budgeted(done)), _) => budget::record_compaction(world, subject, done).await,
        (Err(_), Action::TrimHistory) => trim::record_attempt(world, subject, None).await,
        (Ok(Output::Salvaged(snapshot)), _) => salvage::record_salvaged_snapshot(world, subject, snapshot).await,
        (Ok(Output::Bump(staging)), _) => bump::record_staging(world, subject, Ok(staging)).await,
        (Err(error), Action::StageBump { .. }) => bump::record_staging(world, subject, Err(error)).await,
        (Ok(Output::UpgradeSnapshot(snapshot)), _) => {
            maintenance::record_upgrade_snapshot(world, subject, snapshot).await
        }
        (Ok(Output::FinalBackup { name }), _) => hibernation::record_final_backup(world, subject, name).await,
        (Ok(Output::Compacted { revision }), _) => maintenance::record_compaction(world, subject, *revision).await,
        (Ok(Output::Defragmented { ordinal, seconds }), _) => {
            maintenance::record_defragmentation(world, subject, *ordinal, *seconds).await
        }
        (Err(error), Action::Compact | Action::Defragment { .. }) => {
            maintenance::record_failure(world, subject, action, error).await
        }
        (Ok(Output::Nothing) | Err(_), _) => Ok(()),
    }
}

async fn trim_history(world: &World, subject: &Subject<'_>) -> Result<Output> {
    match budget_compaction(&subject.instance.value, &subject.status.value, subject.observed, world.clock.now()) {
        Some(cut) => Ok(budget::run(world, subject, cut).await.map_or(Output::Nothing, Output::Budgeted)),
        None => trim::run(world, subject).await.map(Output::Trimmed),
    }
}

/// Installs the versions that existing members need first, because those members may be down.
async fn install_versions(world: &World, subject: &Subject<'_>) -> Result<Output> {
    let desired = subject.status.value.version(&subject.instance.value.spec);
    for version in subject.observed.missing_versions.iter().chain([desired]) {
        world.software.ensure(version).await?;
    }
    Ok(Output::Nothing)
}
