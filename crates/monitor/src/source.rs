//! The metrics of a migration's source. They are kept only for its conditions.

use std::{collections::BTreeMap, time::Duration};

use cetcd_cluster::{Clusters, external_metrics};
use cetcd_core::{
    Instance, Status, desired::migration::Migration, recorded::external::ExternalMember, report::condition::Condition,
};
use futures::future::join_all;
use jiff::Timestamp;

use crate::{history::History, judge::judge, text::Reading};

#[derive(Default)]
pub(crate) struct WatchedSource {
    since: Option<Timestamp>,
    members: BTreeMap<u32, History>,
    pub conditions: Vec<Condition>,
}

/// Reads each member that has a URL of its own. Returns `None` without a source.
pub(crate) async fn read(
    clusters: &Clusters,
    instance: &Instance,
    status: &Status,
) -> Option<Vec<(u32, Option<String>)>> {
    let migration = Migration::with_source(instance, status)?;
    let members = migration.progress(status)?.as_external().members;
    let cluster = &clusters.targets.external(instance).await.ok()?;
    let one = |member: ExternalMember| async move {
        let target = cluster.target(member.url.as_deref()?)?;
        let text = external_metrics::read(clusters.reader.as_ref(), &target, &migration.options.metrics_urls).await;
        Some((member.ordinal, text.ok()))
    };
    Some(join_all(members.into_iter().map(one)).await.into_iter().flatten().collect())
}

impl WatchedSource {
    /// Adds one round of readings, keeps `kept` of them for each member, and updates the conditions.
    pub fn add(&mut self, pages: &[(u32, Option<String>)], kept: usize, round: Duration, now: Timestamp) {
        let since = self.since.map_or(now, |since| since.min(now));
        self.since = Some(since);
        for (ordinal, text) in pages {
            if let Some(text) = text {
                self.members.entry(*ordinal).or_default().add(now, Reading::parse(text), kept);
            }
        }
        let members = pages.iter().map(|(ordinal, _)| (*ordinal, self.members.get(ordinal)));
        judge(members, since, Some(since), (round, now), &mut self.conditions);
    }
}
