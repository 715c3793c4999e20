//! Chooses the member from which a snapshot, a base or the sample of a restore test is read.

use cetcd_backup_storage::{BackupError, Cause, Source};
use cetcd_cluster::{MemberStatus, Target};
use cetcd_core::{Instance, Status, recorded::backup::Outline};
use cetcd_rules::cluster::ranking::{Ranking, ReadSource};

use crate::World;

/// A member that lags by more entries counts as behind.
const MAX_LAG: u64 = 1000;

/// Asks every member for its status, and returns the best voter.
pub(crate) async fn choose_member(
    world: &World,
    instance: &Instance,
    status: &Status,
) -> Result<(Target, MemberStatus), BackupError> {
    let passing = |reason: String| BackupError { reason, cause: Cause::Passing };
    let targets = world.clusters().targets.resolve(instance, &status.members).await;
    let mut serving = Vec::new();
    let mut refusal = None;
    for target in targets.map_err(|error| passing(error.to_string()))? {
        match world.reader.status(&target).await {
            Ok(said) if Some(said.cluster_id) == status.cluster_id && said.leader_id.is_some() && !said.learner => {
                serving.push((target, said));
            }
            Err(error @ cetcd_cluster::Error::NotRoot { .. }) => refusal = Some(error.to_string()),
            _ => {}
        }
    }
    let newest = serving.iter().map(|(_, said)| said.raft_index).max().unwrap_or(0);
    let ranking = Ranking::from_status(status);
    let best = serving.into_iter().min_by_key(|(_, said)| {
        let leads = said.leader_id == Some(said.member_id);
        ranking.source_sort_key(ReadSource { id: said.member_id, leads, lags: said.raft_index + MAX_LAG < newest })
    });
    best.ok_or_else(|| passing(refusal.unwrap_or_else(|| "no member is serving".to_owned())))
}

/// The cluster's revision, or `None` while no member serves a linearizable read.
pub(crate) async fn cluster_revision(world: &World, instance: &Instance, status: &Status) -> Option<i64> {
    let targets = world.clusters().targets.resolve(instance, &status.members).await.ok()?;
    crate::observe::revision::read(world.reader.as_ref(), status.cluster_id?, &targets, i64::MAX).await
}

/// Chooses a member as [`choose_member`] does, and returns it as a snapshot source with no branch set.
pub(crate) async fn choose_snapshot_source(
    world: &World,
    instance: &Instance,
    status: &Status,
) -> Result<Source, BackupError> {
    let (target, said) = choose_member(world, instance, status).await?;
    let version = said.version.parse().unwrap_or_else(|_| status.version(&instance.spec).clone());
    let (cluster_id, database_bytes, outline) =
        (said.cluster_id, said.database_bytes, Outline::from_spec(&instance.spec));
    Ok(Source { target, login: None, branch: None, cluster_id, version, database_bytes, outline })
}
