//! The metrics of a migration's source. They are kept only for its conditions.

use std::{collections::BTreeMap, time::Duration};

use cetcd_cluster::{Clusters, external_metrics};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::migration::Migration,
    observed::vitals::MemberVitals,
    recorded::{external::ExternalMember, sickness::Sickness},
    report::{
        condition::{Condition, ConditionKind},
        finding::Finding,
    },
};
use cetcd_rules::{cluster::signs::disks::DiskTracker, diagnosis::checks::sickness::check_slow_disks};
use futures::future::join_all;
use jiff::Timestamp;

use crate::{history::History, judge::update_metric_conditions, text::Reading, vitals};

#[derive(Default)]
pub(crate) struct WatchedSource {
    since: Option<Timestamp>,
    members: BTreeMap<u32, History>,
    disks: DiskTracker,
    /// The members with slow disks. They are kept here, because no status records them for a source.
    sickness: Sickness,
    pub conditions: Vec<Condition>,
}

/// Reads each member that has a URL of its own. Returns `None` without a source.
pub(crate) async fn read(
    clusters: &Clusters,
    instance: &Instance,
    status: &Status,
) -> Option<Vec<(u32, Option<String>)>> {
    let migration = Migration::while_source_remains(instance, status)?;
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
    pub fn add_round(
        &mut self,
        id: &InstanceId,
        pages: &[(u32, Option<String>)],
        kept: usize,
        round: Duration,
        now: Timestamp,
    ) {
        let since = self.since.map_or(now, |since| since.min(now));
        self.since = Some(since);

        let mut figures = Vec::new();
        for &(ordinal, ref text) in pages {
            figures.push(match text {
                Some(text) => vitals::record_reading(
                    ordinal,
                    self.members.entry(ordinal).or_default(),
                    Reading::parse(text),
                    kept,
                    now,
                ),
                None => MemberVitals { ordinal, ..MemberVitals::default() },
            });
        }
        self.sickness.slow_disks = self.disks.add_uncompared_round(now, &figures, &self.sickness);
        let disks = check_slow_disks(id, &self.sickness).unwrap_or_else(|| Finding::from_problems(None));
        disks.record(ConditionKind::DiskFast, &mut self.conditions, now);

        let members = pages.iter().map(|(ordinal, _)| (*ordinal, self.members.get(ordinal)));
        update_metric_conditions(members, |_| since, Some(since), (round, now), &mut self.conditions);
    }
}
