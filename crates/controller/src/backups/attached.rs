//! Backups of an attached cluster: which member to read from, and which etcd version runs the restore test.

use cetcd_backup_storage::Source;
use cetcd_cluster::Clusters;
use cetcd_core::{
    Instance, Status,
    desired::external::reader_version,
    recorded::backup::{Outline, Snapshot},
};
use cetcd_rules::cluster::ranking::Ranking;
use cetcd_store::records;
use futures::future::join_all;

use crate::{ExternalSupport, World, backups::ObservedCluster, world::targets::target};

/// Chooses the best voter that serves now.
pub(super) async fn choose_source(clusters: &Clusters, seen: &ObservedCluster<'_>) -> Option<Source> {
    let (instance, status) = (&seen.instance.value, seen.status);
    let attachment = instance.spec.attachment()?;
    let cluster_id = attachment.cluster_id;
    if instance.spec.hosting.is_hosted() && !seen.observed.source.describe_loss(status).is_empty() {
        return choose_newest_hosted_member(clusters, seen, cluster_id).await;
    }
    let of_migration = seen.observed.source.serving.iter().map(|contact| &contact.url);
    let urls: Vec<&String> = status
        .external_status_for(attachment)
        .into_iter()
        .flat_map(|external| &external.serving)
        .chain(of_migration)
        .collect();
    let cluster = clusters.targets.external(instance).await;
    let cluster =
        cluster.inspect_err(|error| tracing::warn!(instance = %instance.id, %error, "cannot take a snapshot"));
    let targets = cluster.ok()?.targets(urls);
    let probes = join_all(targets.iter().map(|target| clusters.reader.probe(target))).await;
    let serving = targets.into_iter().zip(probes).filter_map(|(target, probed)| Some((target, probed.ok()?)));
    let voters = serving.filter(|(_, member)| member.cluster_id == cluster_id && !member.learner);
    let ranking = Ranking::from_status(status);
    let (target, member) = voters.min_by_key(|(_, member)| ranking.source_sort_key(member.into()))?;
    Some(Source {
        target,
        login: None,
        branch: None,
        cluster_id,
        version: member.version.parse().unwrap_or_else(|_| status.version(&instance.spec).clone()),
        database_bytes: member.database_bytes,
        outline: Outline::from_spec(&instance.spec),
    })
}

/// Chooses the hosted member with the highest revision, if the source is down or has lost data. A snapshot needs no quorum.
pub(super) async fn choose_newest_hosted_member(
    clusters: &Clusters,
    seen: &ObservedCluster<'_>,
    cluster_id: u64,
) -> Option<Source> {
    let instance = &seen.instance.value;
    let asked = seen.status.members.iter().map(|record| async move {
        let target = target(instance, record.client, seen.certificates)?;
        let member = clusters.reader.status(&target).await.ok()?;
        let can_stream = !member.learner || record.run.version.at_least(3, 5);
        (can_stream && member.cluster_id == cluster_id).then(|| (target, record.run.version.clone(), member))
    });
    let (target, version, member) =
        join_all(asked).await.into_iter().flatten().max_by_key(|(.., member)| member.revision)?;
    let outline = Outline::from_spec(&instance.spec);
    Some(Source {
        target,
        login: None,
        branch: None,
        cluster_id,
        version,
        database_bytes: member.database_bytes,
        outline,
    })
}

/// Chooses the attached cluster's member with the highest revision, for a cluster without quorum. A member that lacks writes
/// of an earlier snapshot is not used, because its snapshot would count as the latest.
pub(super) async fn choose_survivor(world: &World, seen: &ObservedCluster<'_>) -> Option<Source> {
    let (instance, status) = (&seen.instance.value, seen.status);
    let attachment = instance.spec.attachment()?;
    let members = status.external_status_for(attachment).map_or_default(|external| external.members.as_slice());
    let urls: Vec<&String> =
        members.iter().filter_map(|member| member.url.as_ref()).chain(&attachment.endpoints).collect();
    let targets = world.clusters().targets.external(instance).await.ok()?.targets(urls);
    let statuses = join_all(targets.iter().map(|target| world.reader.status(target))).await;
    let snapshots = records::snapshots(world.store.as_ref(), &instance.id).await.ok()?;
    let snapshots: Vec<&Snapshot> = snapshots.iter().map(|record| &record.value).collect();
    let least = status.history.backed_up_revision(instance, &snapshots);
    let (target, member) = targets
        .into_iter()
        .zip(statuses)
        .filter_map(|(target, member)| Some((target, member.ok()?)))
        .filter(|(_, member)| member.cluster_id == attachment.cluster_id && member.revision >= least)
        .filter(|(_, member)| !member.errors.iter().any(|error| error.contains("CORRUPT")))
        .max_by_key(|(_, member)| (member.revision, !member.learner))?;
    Some(Source {
        target,
        login: None,
        branch: None,
        cluster_id: member.cluster_id,
        version: member.version.parse().unwrap_or_else(|_| status.version(&instance.spec).clone()),
        database_bytes: member.database_bytes,
        outline: Outline::from_spec(&instance.spec),
    })
}

/// Returns the snapshot with the version that its restore test runs. An external cluster may run a version that this
/// service does not have, and its snapshots outlast a migration. An installed version is preferred to a download.
pub(super) fn with_restore_test_version(
    support: &ExternalSupport,
    instance: Option<&Instance>,
    status: &Status,
    snapshot: &Snapshot,
) -> Snapshot {
    let mut snapshot = snapshot.clone();
    let instance = instance.filter(|instance| instance.spec.attachment().is_some() || status.migration.is_some());
    if let (Some(instance), Some(contents)) = (instance, &mut snapshot.contents) {
        let choices = match instance.spec.hosting.pod_placement() {
            Some(_) => vec![support.images.clone()],
            None => vec![support.installer.installed(), support.installer.available()],
        };
        if let Some(version) = choices.iter().find_map(|offered| reader_version(&contents.version, offered)) {
            contents.version = version.clone();
        }
    }
    snapshot
}
