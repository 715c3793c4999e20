//! One observation of the source of a migration.

use cetcd_cluster::{Target, external::has_reached_peer, external_metrics};
use cetcd_core::{
    Instance, Status,
    desired::migration::Migration,
    effects::member::LogRange,
    observed::{
        ObservedMember, Serving,
        source::{ObservedSource, SourceContact},
        survey::Reply,
    },
    recorded::migration::MigrationStatus,
};
use cetcd_etcd::peer_log;
use futures::future::join_all;

use crate::{World, observe::survey::Surveyor};

/// How many lines are read at each end of a joining member's log.
const LOG_LINES: usize = 1000;

/// Returns the observation, and the targets of the source's members that serve. Both are empty without a source.
pub(super) async fn observe(
    world: &World,
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
    surveyor: &mut Surveyor,
) -> (ObservedSource, Vec<Target>) {
    let (mut seen, mut through) = (ObservedSource::default(), Vec::new());
    let Some(migration) = Migration::while_source_remains(instance, status) else { return (seen, through) };
    let Some(progress) = migration.progress(status) else { return (seen, through) };
    let clusters = world.clusters();
    let cluster = match clusters.targets.external(instance).await {
        Ok(cluster) => cluster,
        // The hosted members must still be observed and repaired.
        Err(error) => return (ObservedSource { error: Some(error.to_string()), ..seen }, through),
    };
    let targets = cluster.targets(source_urls(migration, progress));
    let survey = surveyor.survey_source(world.reader.as_ref(), &cluster, migration, &targets).await;

    let hosted: Vec<&Serving> = members.iter().filter_map(ObservedMember::serving).collect();
    let mut failed: Vec<u64> = Vec::new();
    for (target, contact) in targets.into_iter().zip(&survey.contacts) {
        let url = target.url.to_string();
        let owner = progress.source.iter().find(|member| member.url.as_ref() == Some(&url)).map(|member| member.id);
        let error = match contact.reply.clone() {
            Reply::OtherCluster(id) => format!("it belongs to another cluster, with the ID {id:x}"),
            // A load balancer may already lead to the hosted members.
            Reply::Serving(serving)
                if serving.learner || hosted.iter().any(|own| own.member_id == serving.member_id) =>
            {
                continue;
            }
            Reply::Serving(Serving { member_id: id, leader, .. }) => {
                seen.serving.push(SourceContact { url, id, leads: leader && owner == Some(id) });
                through.push(target);
                continue;
            }
            Reply::Rejected => {
                seen.rejects_credentials = true;
                continue;
            }
            Reply::NotServing { error, .. } | Reply::Unreachable(error) => error,
        };
        seen.error.get_or_insert(format!("{url}: {error}"));
        failed.extend(owner);
    }
    failed.retain(|id| seen.serving.iter().all(|contact| contact.id != *id));
    seen.down = failed;
    seen.survey = Some(survey);

    for member in members {
        let Some(&Serving { member_id: id, learner, .. }) = member.serving() else { continue };
        let recorded = status.member(member.ordinal).and_then(|record| record.identity);
        let is_promoted = !learner && recorded.is_some_and(|own| own.learner);
        let is_unreached = !progress.reached.contains(&id) && !through.is_empty();
        if !is_promoted && !is_unreached {
            continue;
        }
        let log = log_head_and_tail(world, instance, member.ordinal).await;
        if is_promoted && peer_log::has_vote(&log, id) {
            seen.voting.push(id);
        }
        if is_unreached {
            let (reader, urls) = (world.reader.as_ref(), &migration.options.metrics_urls);
            let pages = join_all(through.iter().map(|target| external_metrics::read(reader, target, urls))).await;
            // The metrics lag by five seconds, which is also how long etcd refuses the next change of members.
            let is_urgent = !learner || (migration.options.no_waiting_learner && !progress.findings.proven);
            let is_reached = seen.serving.iter().zip(pages).all(|(contact, page)| {
                page.as_ref().is_ok_and(|text| has_reached_peer(text, id))
                    || ((is_urgent || page.is_err()) && peer_log::has_peer_connected(&log, id, contact.id))
            });
            seen.reaches.extend(is_reached.then_some(id));
        }
    }
    (seen, through)
}

/// The first and the last lines of a member's log. A log that cannot be read proves nothing.
async fn log_head_and_tail(world: &World, instance: &Instance, ordinal: u32) -> Vec<String> {
    let mut lines = Vec::new();
    for from in [Some(0), None] {
        let page = world.members.read_log(&instance.id, ordinal, LogRange { from, lines: LOG_LINES }).await;
        lines.extend(page.unwrap_or_default().lines);
    }
    lines
}

/// The members' own URLs, then the owner's other endpoints. Removed members are left out.
fn source_urls<'a>(migration: &'a Migration, progress: &'a MigrationStatus) -> Vec<&'a String> {
    let own = progress.source.iter().filter(|member| !member.removed).filter_map(|member| member.url.as_ref());
    let is_shared = |url: &&String| progress.source.iter().all(|member| member.url.as_ref() != Some(*url));
    own.chain(migration.source.endpoints.iter().filter(is_shared)).collect()
}
