//! Checks that the source of a migration still shares its history with the hosted members.

use cetcd_cluster::Target;
use cetcd_core::{
    Instance, Status,
    desired::migration::{Goal, Migration},
    observed::{Health, ObservedMember, Peer, Process, source::ObservedSource},
    recorded::{backup::Snapshot, lineage::detection::History},
};
use cetcd_rules::cluster::census::was_removed;
use cetcd_store::records;

use crate::{Result, World, observe::revision};

/// Both sides of a migration.
pub(super) struct MigrationSides<'a> {
    pub world: &'a World,
    pub instance: &'a Instance,
    pub status: &'a Status,
    pub members: &'a [ObservedMember],
    /// The source's members that serve.
    pub source: &'a [Target],
}

impl MigrationSides<'_> {
    /// Adds the result to `seen` and `history`. Returns whether the source's earlier responses can be trusted.
    pub async fn compare_histories(&self, seen: &mut ObservedSource, history: &mut History) -> Result<bool> {
        let Self { world, instance, status, members, source } = *self;
        let Some(migration) = Migration::while_source_remains(instance, status) else { return Ok(true) };
        let snapshots = records::snapshots(world.store.as_ref(), &instance.id).await?;
        let snapshots: Vec<&Snapshot> = snapshots.iter().map(|record| &record.value).collect();
        *history = status.history.before_observation(history, instance, &snapshots, world.clock.now());
        if !source.is_empty() {
            seen.forgotten = self.members_forgotten_by_source(history).await;
        }
        let revision =
            revision::read(world.reader.as_ref(), migration.source.cluster_id, source, history.highest).await;
        if let Some(revision) = revision {
            history.add_revision(revision, instance, &snapshots);
        }
        seen.history = Some(history.clone());

        if instance.spec.requests.deleting || !migration.goal.distrusts_source(members) {
            return Ok(true);
        }
        if seen.describe_loss(status).is_empty() {
            return Ok(seen.forgotten.is_some() && revision.is_some());
        }
        let known = status.migration.iter().flat_map(|progress| &progress.source);
        seen.down = known.filter(|member| !member.removed).map(|member| member.id).collect();
        seen.serving.clear();
        seen.rejects_credentials = false;
        seen.reaches.clear();
        Ok(false)
    }

    /// Reads the data of the hosted members that the source does not list, and raises `history` to their revisions.
    /// Returns those that were never removed, or `None` if that is unknown.
    async fn members_forgotten_by_source(&self, history: &mut History) -> Option<Vec<u32>> {
        let Self { world, instance, status, members, source } = *self;
        let listed: Vec<Peer> =
            world.reader.members(source).await.ok()?.into_iter().map(super::peer_from_member).collect();
        let is_listed = |id: u64| listed.iter().any(|peer| peer.id == id);
        let mut forgotten = Vec::new();
        for member in members {
            let recorded = status.member(member.ordinal).and_then(|record| Some(record.identity?.member_id));
            if member.data.is_absent() || recorded.is_some_and(is_listed) {
                continue;
            }
            let data = match world.members.examine_data_dir(&instance.id, member.ordinal).await {
                Ok(data) => Some(data),
                // Waiting for data that cannot be read would block the member's replacement.
                Err(_) if matches!(member.process, Process::Unknown | Process::Exited { quick_exits: 2.., .. }) => None,
                Err(_) => return None,
            };
            history.highest = history.highest.max(data.as_ref().map_or(0, |data| data.revision));
            let id = data.as_ref().map(|data| data.member_id).or(recorded);
            if id.is_some_and(|id| !is_listed(id) && !was_removed(status, &listed, id, data.as_ref())) {
                forgotten.push(member.ordinal);
            }
        }
        Some(forgotten)
    }
}

/// Marks learners as not serving if a migration is being finished and no voter serves. A learner passes health checks
/// without a quorum, which would hide the quorum loss from a recovery.
pub(super) fn mark_learners_not_serving(
    instance: &Instance,
    status: &Status,
    seen: &ObservedSource,
    members: &mut [ObservedMember],
) {
    let finishes = Migration::while_source_remains(instance, status).is_some_and(|open| open.goal == Goal::Finish);
    let votes =
        |member: &ObservedMember| member.is_refusing_voter() || member.serving().is_some_and(|own| !own.learner);
    let has_quorum = seen.has_quorum() || members.iter().any(votes);
    if finishes && !has_quorum && status.can_continue_hosted() {
        for member in members.iter_mut().filter(|member| member.serves_reads()) {
            member.health = Health::NotServing("it is a learner, and no voting member serves".to_owned());
        }
    }
}
