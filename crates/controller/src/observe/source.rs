//! One observation of the source of a migration.

use cetcd_cluster::{Target, external::has_reached};
use cetcd_core::{
    Instance, Status,
    migration::{Migration, MigrationStatus, ObservedSource, SourceContact},
    observed::{ObservedMember, Serving},
};
use futures::future::join_all;

use crate::World;

/// Returns the observation, and the targets of the source's members that serve. Both are empty without a source.
pub(super) async fn observe(
    world: &World,
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
) -> (ObservedSource, Vec<Target>) {
    let (mut seen, mut through) = (ObservedSource::default(), Vec::new());
    let Some(migration) = Migration::with_source(instance, status) else { return (seen, through) };
    let Some(progress) = migration.progress(status) else { return (seen, through) };
    let clusters = world.clusters();
    let cluster = match clusters.targets.external(instance).await {
        Ok(cluster) => cluster,
        // The hosted members must still be observed and repaired.
        Err(error) => return (ObservedSource { error: Some(error.to_string()), ..seen }, through),
    };
    let targets = cluster.targets(urls(migration, progress));
    let probes = join_all(targets.iter().map(|target| world.reader.probe(target))).await;

    let hosted: Vec<&Serving> = members.iter().filter_map(ObservedMember::serving).collect();
    let mut failed: Vec<u64> = Vec::new();
    for (target, probed) in targets.into_iter().zip(probes) {
        let url = target.url.to_string();
        let owner = progress.source.iter().find(|member| member.url.as_ref() == Some(&url)).map(|member| member.id);
        let error = match probed {
            Ok(serving) if serving.cluster_id != migration.source.cluster_id => {
                format!("it belongs to another cluster, with the ID {:x}", serving.cluster_id)
            }
            // A load balancer may already lead to the hosted members.
            Ok(serving) if serving.learner || hosted.iter().any(|own| own.member_id == serving.member_id) => continue,
            Ok(Serving { member_id: id, leader, .. }) => {
                seen.serving.push(SourceContact { url, id, leads: leader && owner == Some(id) });
                through.push(target);
                continue;
            }
            Err(error) => error.evidence(),
        };
        seen.error.get_or_insert(format!("{url}: {error}"));
        failed.extend(owner);
    }
    failed.retain(|id| seen.serving.iter().all(|contact| contact.id != *id));
    seen.down = failed;

    let learners = hosted.iter().filter(|own| own.learner).map(|own| own.member_id);
    let unconfirmed: Vec<u64> = learners.filter(|id| !progress.reached.contains(id)).collect();
    if !unconfirmed.is_empty() && !through.is_empty() {
        let metrics = join_all(through.iter().map(|target| world.reader.metrics(target))).await;
        let is_reached = |id: &u64| metrics.iter().all(|read| read.as_ref().is_ok_and(|text| has_reached(text, *id)));
        seen.reaches = unconfirmed.into_iter().filter(is_reached).collect();
    }
    (seen, through)
}

/// The members' own URLs, then the owner's other endpoints. Removed members are left out.
fn urls<'a>(migration: &'a Migration, progress: &'a MigrationStatus) -> Vec<&'a String> {
    let own = progress.source.iter().filter(|member| !member.removed).filter_map(|member| member.url.as_ref());
    let is_shared = |url: &&String| progress.source.iter().all(|member| member.url.as_ref() != Some(*url));
    own.chain(migration.source.endpoints.iter().filter(is_shared)).collect()
}
