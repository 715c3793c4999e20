//! The loop that reads every member's metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock},
    time::Duration,
};

use cetcd_cluster::Clusters;
use cetcd_core::{
    Clock, Instance, InstanceId, Status,
    base::epoch::Leadership,
    desired::migration::Migration,
    observed::vitals::{MemberVitals, Vitals, VitalsSource},
    recorded::status::{MemberRecord, Phase},
    report::{
        condition::{Condition, ConditionKind},
        disk::LowWatermark,
        reason::Fact,
    },
};
use cetcd_driver::{Driver, NextRun, Task};
use cetcd_rules::diagnosis::current::Metrics;
use cetcd_store::{
    sqlite::WriteRefusal,
    view::{StaleReason, View},
};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    Disk, Disks, external,
    history::{History, Series, downsample, points},
    judge::{DiskProblems, has_recent_sample, update_disk_conditions, update_metric_conditions},
    key_count::{Count, KeyCounts, KeyDrop, discount_bump_record},
    leases::{self, Baseline},
    links,
    metric::Metric,
    saved,
    saving::HistorySaver,
    source::{self, WatchedSource},
    text::Reading,
    vitals,
    week::{self, WeekHistory},
};

/// The monitor's settings.
#[derive(Debug, Clone)]
pub struct Options {
    /// The scrape interval.
    pub every: Duration,
    /// The number of readings that are kept for each member.
    pub kept: usize,
    /// The number of members that are scraped concurrently.
    pub at_once: usize,
    /// When a file system counts as nearly full.
    pub low_disk: LowWatermark,
    /// The share of its keys that an instance must lose for a [`KeyDrop`]. 0 turns the detection off.
    pub key_drop_percent: u8,
    /// The file that keeps the history across restarts. Without one, the history is only in memory.
    ///
    /// The metrics of past days are in a folder with the same name and the extension `days`.
    pub history_file: Option<PathBuf>,
}

impl Default for Options {
    /// Two hours at ten seconds.
    fn default() -> Self {
        Self {
            every: Duration::from_secs(10),
            kept: 720,
            at_once: 8,
            low_disk: LowWatermark::default(),
            key_drop_percent: 20,
            history_file: None,
        }
    }
}

/// The minimum average time between two scrapes, each of which returns about 100 KB. With many members, this lengthens
/// the round.
const MIN_SCRAPE_GAP: Duration = Duration::from_millis(10);

/// How long a list of leases may delay a round.
const LEASE_LIST_TIMEOUT: Duration = Duration::from_millis(1500);

/// The number of instances that are scraped and then judged as one batch.
const INSTANCES_PER_BATCH: usize = 64;

/// How many seconds after its last sample a slow link still counts towards the current latency.
const SLOW_LINK_MAX_AGE_SECONDS: i64 = 60;

impl Options {
    fn week_history(&self) -> Option<WeekHistory> {
        self.history_file.as_ref().map(|file| WeekHistory(file.with_extension("days")))
    }

    /// The time between two scrapes of one member, given the total number of members.
    fn round_duration(&self, members: usize) -> Duration {
        self.every.max(MIN_SCRAPE_GAP * u32::try_from(members).unwrap_or(u32::MAX))
    }

    /// The number of readings to keep, so that they cover the same period with any length of round.
    fn readings_to_keep(&self, round: Duration) -> usize {
        let rounds = round.as_millis().div_ceil(self.every.as_millis().max(1)).max(1);
        (self.kept / usize::try_from(rounds).unwrap_or(usize::MAX)).max(2)
    }
}

/// Scrapes the members, and keeps their history and the findings from it.
pub struct Monitor {
    view: Arc<View>,
    clusters: Clusters,
    disk_source: OnceLock<Arc<dyn Disks>>,
    clock: Arc<dyn Clock>,
    options: Options,
    watched: Mutex<BTreeMap<InstanceId, WatchedInstance>>,
    trouble: OnceLock<watch::Receiver<Option<WriteRefusal>>>,
    leadership: OnceLock<Arc<dyn Leadership>>,
    disks: Mutex<Vec<Disk>>,
    pub(crate) service: RwLock<Vec<crate::health::ServiceCheck>>,
    pub(crate) archives: OnceLock<crate::health::ArchiveCheck>,
}

/// The monitor's state for one instance.
#[derive(Default)]
struct WatchedInstance {
    since: Option<Timestamp>,
    /// The end of the last planned change. `None` while one is running.
    calm_since: Option<Timestamp>,
    members: BTreeMap<u32, History>,
    /// The first round in which each member was part of the instance.
    appeared_at: BTreeMap<u32, Timestamp>,
    conditions: Vec<Condition>,
    disk_problems: DiskProblems,
    source: Option<Box<WatchedSource>>,
    keys: KeyCounts,
    leases: Vec<(u32, Baseline)>,
    /// The members' figures in the round that is running.
    collected: Vec<MemberVitals>,
    vitals: Option<Vitals>,
}

impl Monitor {
    /// Creates a monitor of the instances in `view`. [`run`](Self::run) starts it.
    pub fn new(view: Arc<View>, clusters: Clusters, clock: Arc<dyn Clock>, options: Options) -> Arc<Self> {
        Arc::new(Self {
            view,
            clusters,
            disk_source: OnceLock::new(),
            clock,
            options,
            watched: Mutex::default(),
            trouble: OnceLock::new(),
            leadership: OnceLock::new(),
            disks: Mutex::default(),
            service: RwLock::default(),
            archives: OnceLock::new(),
        })
    }

    /// Makes conditions report a store that refuses changes. Only the first call counts.
    pub fn watch_store_trouble(&self, trouble: watch::Receiver<Option<WriteRefusal>>) {
        // A second call would set the same value.
        let _ = self.trouble.set(trouble);
    }

    /// Makes conditions report when no controller keeps an instance's status up to date. Only the first call has an
    /// effect.
    pub fn follow_leadership(&self, leadership: Arc<dyn Leadership>) {
        let _ = self.leadership.set(leadership);
    }

    /// Makes conditions report low disk space. Only the first call counts.
    pub fn watch_disks(&self, disks: Arc<dyn Disks>) {
        let _ = self.disk_source.set(disks);
    }

    /// Since when the recorded status of the instance may be out of date, and why. `None` if it is current.
    pub fn staleness(&self, id: &InstanceId) -> Option<(Timestamp, Fact)> {
        let leadership = self.leadership.get()?;
        self.view.status(id)?;
        let leads = leadership.epoch().is_some();
        // A replica that cannot reach the store does not learn that the leader is gone.
        let cut_off = self.store_trouble().filter(|_| !leads).map(|trouble| StaleReason::Unobserved(trouble.since));
        Some(match self.view.staleness(id, leads).or(cut_off)? {
            StaleReason::NoLeader(since) => (since, Fact::NoControlPlaneLeads { since }),
            StaleReason::Unobserved(since) => (since, Fact::NotObservedSince { since }),
        })
    }

    /// Why the store refuses changes, if it does.
    pub fn store_trouble(&self) -> Option<WriteRefusal> {
        self.trouble.get()?.borrow().clone()
    }

    /// Loads the saved history, watches until cancelled, and saves the history.
    pub async fn run(self: Arc<Self>, cancel: CancellationToken) {
        let files = self.options.history_file.clone().zip(self.options.week_history());
        let saving = files.map(|(recent, week)| HistorySaver::new(Arc::clone(&self), recent, week));
        let scraping = Driver::new("metrics scraping", move || ScrapeTask(Arc::clone(&self))).run(cancel.clone());
        let Some(saving) = saving else { return scraping.await };
        saving.load().await;
        futures::join!(scraping, saving.run(cancel));
    }

    /// Adds saved histories, except for members that have already been read. The next scrape drops those of deleted
    /// instances and removed members.
    pub(crate) fn restore_histories(&self, members: Vec<saved::MemberHistory>) {
        for saved::MemberHistory { instance, ordinal, history } in members {
            self.lock_instances().entry(instance).or_default().members.entry(ordinal).or_insert(history);
        }
    }

    /// Visits every member's history. The lock is released after each instance, so that requests do not wait for all.
    pub(crate) fn for_each_history(&self, mut visit: impl FnMut(&InstanceId, u32, &History)) {
        for id in self.view.instance_ids() {
            for (ordinal, history) in self.lock_instances().get(&id).iter().flat_map(|instance| &instance.members) {
                visit(&id, *ordinal, history);
            }
        }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Reads every member once.
    pub async fn scrape_all(&self) {
        let instances = self.view.instance_ids().into_iter().filter_map(|id| {
            let instance = self.view.instance(&id)?.value;
            let status = self.view.status(&id)?;
            // There is no member to scrape before the cluster exists, or while it hibernates.
            (status.cluster_id.is_some() && !status.is_expected_down() && !instance.spec.requests.deleting)
                .then_some((instance, status))
        });
        let instances: Vec<(Arc<Instance>, Arc<Status>)> = instances.collect();
        let known: BTreeSet<&InstanceId> = instances.iter().map(|(instance, _)| &instance.id).collect();
        self.lock_instances().retain(|id, _| known.contains(id));
        let disks = match self.disk_source.get() {
            Some(source) => source.measure().await,
            None => Vec::new(),
        };
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&disks);
        let members: usize = instances.iter().map(|(_, status)| ordinals(status).count()).sum();
        let round = self.options.round_duration(members);
        for some in instances.chunks(INSTANCES_PER_BATCH) {
            let mut readings = Vec::new();
            for (instance, status) in some {
                readings.extend(ordinals(status).map(|ordinal| self.scrape_member(instance, status, ordinal, round)));
            }
            let count = u32::try_from(readings.len()).unwrap_or(u32::MAX);
            let (begun, begun_at) = (tokio::time::Instant::now(), self.clock.now());
            stream::iter(readings).buffer_unordered(self.options.at_once).collect::<()>().await;
            let mut sources = Vec::new();
            for (instance, status) in some {
                sources.push(source::read(&self.clusters, instance, status));
            }
            let sources = futures::future::join_all(sources).await;
            if round > self.options.every {
                tokio::time::sleep_until(begun + MIN_SCRAPE_GAP * count).await;
            }
            let now = self.clock.now();
            let mut watched = self.lock_instances();
            for ((instance, status), pages) in some.iter().zip(sources) {
                let is_migrating = Migration::while_source_remains(instance, status).is_some();
                let id = &instance.id;
                let instance = watched.entry(id.clone()).or_default();
                match pages {
                    Some(pages) => {
                        instance.source.get_or_insert_default().add_round(
                            id,
                            &pages,
                            self.options.readings_to_keep(round),
                            round,
                            now,
                        );
                    }
                    None => instance.source = None,
                }
                instance.finish_round(status, is_migrating, round, now);
                if status.phase == Phase::Restoring {
                    instance.keys.reset();
                }
                instance.keys.finish_round(self.options.key_drop_percent, round, begun_at, now);
                update_disk_conditions(
                    &disks,
                    self.options.low_disk,
                    now,
                    &mut instance.disk_problems,
                    &mut instance.conditions,
                );
            }
        }
    }

    /// `round` is the time between two readings of a member.
    async fn scrape_member(&self, instance: &Instance, status: &Status, ordinal: u32, round: Duration) {
        let read = if let Some(member) = status.member(ordinal) {
            self.scrape_hosted_member(instance, member).await
        } else {
            let page = Box::pin(external::read(&self.clusters, instance, status, ordinal)).await;
            page.map(|(ordinal, text)| (ordinal, Reading::parse(&text)))
        };
        let Some((ordinal, mut reading)) = read else { return };
        discount_bump_record(&mut reading, status.revision);
        let now = self.clock.now();
        let mut watched = self.lock_instances();
        let watched = watched.entry(instance.id.clone()).or_default();
        watched.keys.fresh.extend(Count::from_reading(&reading).map(|count| (ordinal, count)));
        let history = watched.members.entry(ordinal).or_default();
        // A load balancer may lead to the same member several times in one round.
        let is_shared =
            status.external_members().iter().any(|member| member.ordinal == ordinal && member.url.is_none());
        if is_shared && was_read_within(history, round / 2, now) {
            return;
        }
        let figures = vitals::record_reading(ordinal, history, reading, self.options.readings_to_keep(round), now);
        watched.collected.push(figures);
    }

    /// Reads a member's metrics, and adds the count of leases. A failure is noted for the controller.
    async fn scrape_hosted_member(&self, instance: &Instance, member: &MemberRecord) -> Option<(u32, Reading)> {
        let (id, ordinal) = (&instance.id, member.ordinal);
        let mut reading = match self.clusters.metrics(instance, member).await {
            Ok(text) => Reading::parse(&text),
            Err(reason) => {
                tracing::debug!(instance = %id, member = ordinal, %reason, "no metrics");
                let failed =
                    MemberVitals { ordinal, error: Some(reason.message_without_address()), ..MemberVitals::default() };
                self.lock_instances().entry(id.clone()).or_default().collected.push(failed);
                return None;
            }
        };

        let own = |watched: &WatchedInstance| {
            watched.leases.iter().find(|(other, _)| *other == ordinal).map(|(_, last)| *last)
        };
        let mut baseline = self.lock_instances().get(id).and_then(own);
        if Baseline::is_due(baseline, &reading, self.now()) {
            let listed =
                tokio::time::timeout(LEASE_LIST_TIMEOUT, Box::pin(self.clusters.lease_count(instance, member))).await;
            let after = self.clusters.metrics(instance, member).await.map_or_default(|text| Reading::parse(&text));
            let new = Baseline::new(baseline, [&reading, &after], listed.ok().and_then(Result::ok), self.now());
            baseline = Some(new);

            let mut watched = self.lock_instances();
            let all = &mut watched.entry(id.clone()).or_default().leases;
            all.retain(|(other, _)| *other != ordinal);
            all.push((ordinal, new));
        }

        if let Some(count) = baseline.and_then(|baseline| baseline.count(&reading)) {
            reading.insert(leases::LEASE_COUNT_METRIC, count);
        }
        Some((ordinal, reading))
    }

    /// Like [`series`](Self::series). If the range is longer than two hours, earlier times come from disk.
    ///
    /// They have one point for each five minutes, and include the members that were removed since.
    pub async fn long_series(&self, id: &InstanceId, metrics: &[Metric], from: i64, to: i64, step: i64) -> Vec<Series> {
        let Some(week) = self.options.week_history().filter(|_| to - from > saved::RETENTION_SECONDS) else {
            return self.series(id, metrics, from, to, step);
        };
        let of = id.clone();
        let stored = cetcd_driver::spawn_blocking(move || week.read(&of, from, to)).await.unwrap_or_default();

        let watched = self.lock_instances();
        let recent = watched.get(id).map(|instance| &instance.members);
        let in_memory = recent.into_iter().flat_map(|members| members.keys().copied());
        let ordinals: BTreeSet<u32> = stored.iter().map(|(ordinal, _)| *ordinal).chain(in_memory).collect();

        let one = |metric: Metric, ordinal: u32| {
            let own = stored.iter().filter(|(other, _)| *other == ordinal).map(|(_, sample)| sample);
            let fine = recent.and_then(|members| members.get(&ordinal)).into_iter();
            let mut all: Vec<_> =
                points(own, metric, from, to).chain(fine.flat_map(|one| one.points(metric, from, to))).collect();
            all.sort_by_key(|point| point.second);
            Series { ordinal, metric, points: downsample(all.into_iter(), step.max(week::INTERVAL_SECONDS)) }
        };
        metrics.iter().flat_map(|metric| ordinals.iter().map(move |ordinal| one(*metric, *ordinal))).collect()
    }

    /// Whether every member has a recent sample for this kind of condition.
    pub(crate) fn has_recent_samples(&self, id: &InstanceId, kind: ConditionKind, now: Timestamp) -> bool {
        let watched = self.lock_instances();
        let mut histories = watched.get(id).into_iter().flat_map(|instance| instance.members.values()).peekable();
        kind == ConditionKind::MetricsRead
            || (histories.peek().is_some() && histories.all(|history| has_recent_sample(kind, history, now)))
    }

    /// The metrics of an instance's members between the Unix times `from` and `to`, with at most one point per `step`
    /// seconds.
    pub fn series(&self, id: &InstanceId, metrics: &[Metric], from: i64, to: i64, step: i64) -> Vec<Series> {
        let watched = self.lock_instances();
        let Some(instance) = watched.get(id) else { return Vec::new() };
        let all =
            metrics.iter().flat_map(|metric| instance.members.iter().map(move |(o, history)| (*metric, *o, history)));
        all.map(|(metric, ordinal, history)| Series {
            ordinal,
            metric,
            points: downsample(history.points(metric, from, to), step),
        })
        .collect()
    }

    /// The largest database among an instance's members, as they were last read.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a size is a whole number")]
    pub fn database_bytes(&self, id: &InstanceId) -> Option<u64> {
        let watched = self.lock_instances();
        watched
            .get(id)?
            .members
            .values()
            .filter_map(|history| history.last_value(Metric::DatabaseSize))
            .map(|size| size as u64)
            .max()
    }

    /// The findings from an instance's metrics, once a round has been judged.
    pub fn metric_findings(&self, id: &InstanceId) -> Option<Metrics> {
        let watched = self.lock_instances();
        let instance = watched.get(id)?;
        Some(Metrics {
            since: instance.since?,
            findings: instance.conditions.iter().map(|one| (one.kind, one.into())).collect(),
            source: instance.source.as_ref().map_or_default(|source| source.conditions.clone()),
        })
    }

    /// The latest sharp fall in the number of keys, for each instance that had one since the start.
    pub fn key_drops(&self) -> BTreeMap<InstanceId, KeyDrop> {
        self.lock_instances().iter().filter_map(|(id, instance)| Some((id.clone(), instance.keys.last_drop?))).collect()
    }

    /// The file systems that instances use, as last measured.
    pub fn disks(&self) -> Vec<Disk> {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Since when the instance is watched.
    pub(crate) fn watched_since(&self, id: &InstanceId) -> Option<Timestamp> {
        self.lock_instances().get(id)?.since
    }

    pub(crate) fn view(&self) -> &View {
        &self.view
    }

    fn lock_instances(&self) -> MutexGuard<'_, BTreeMap<InstanceId, WatchedInstance>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ordinals(status: &Status) -> impl Iterator<Item = u32> {
    let external = status.external_members().iter().map(|member| member.ordinal);
    status.members.iter().map(|member| member.ordinal).chain(external)
}

fn was_read_within(history: &History, span: Duration, now: Timestamp) -> bool {
    history.last_read_at().is_some_and(|at| now.duration_since(at).unsigned_abs() < span)
}

impl VitalsSource for Monitor {
    fn latest(&self, id: &InstanceId) -> Option<Vitals> {
        self.lock_instances().get(id)?.vitals.clone()
    }
}

struct ScrapeTask(Arc<Monitor>);

impl Task for ScrapeTask {
    async fn step(&mut self) -> NextRun {
        self.0.scrape_all().await;
        NextRun::Every(self.0.options.every)
    }
}

impl WatchedInstance {
    fn finish_round(&mut self, status: &Status, is_migrating: bool, round: Duration, now: Timestamp) {
        // A start in the future means that the clock was set back.
        let begun = |since: Option<Timestamp>| since.map_or(now, |since| since.min(now));
        let since = begun(self.since);
        self.since = Some(since);
        // A deliberate transfer of the leadership can begin and end between two rounds.
        let sickness = &status.sickness;
        let transferred_at = sickness.chosen.map(|chosen| chosen.at).max(sickness.transfer.map(|last| last.at));
        let calm_since = transferred_at.filter(|at| *at <= now).unwrap_or(Timestamp::MIN).max(begun(self.calm_since));
        self.calm_since = (status.phase == Phase::Running).then_some(calm_since);

        self.members.retain(|ordinal, _| status.has_member(*ordinal));
        self.leases.retain(|(ordinal, _)| status.has_member(*ordinal));
        let appeared = ordinals(status).map(|ordinal| (ordinal, begun(self.appeared_at.get(&ordinal).copied())));
        self.appeared_at = appeared.collect();

        let read: Vec<_> = self.members.iter().map(|(ordinal, history)| (*ordinal, history)).collect();
        let distant =
            links::describe_slow_links(&read, |link| now.as_second() - link.until <= SLOW_LINK_MAX_AGE_SECONDS);
        self.vitals = Some(Vitals { at: now, members: std::mem::take(&mut self.collected), distant });

        // Missing metrics are not reported for a member that has no URL of its own, or during a migration, when the
        // member may not have joined yet.
        let is_judged = |(ordinal, history): &(u32, Option<&History>)| {
            let is_shared = status.external_members().iter().any(|one| one.ordinal == *ordinal && one.url.is_none());
            !(is_shared || is_migrating) || history.is_some_and(|history| was_read_within(history, round * 3, now))
        };
        let members = ordinals(status).map(|ordinal| (ordinal, self.members.get(&ordinal))).filter(is_judged);
        let watched_since = |ordinal| self.appeared_at.get(&ordinal).copied().unwrap_or(since).max(since);
        update_metric_conditions(members, watched_since, self.calm_since, (round, now), &mut self.conditions);
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::{recorded::sickness::Chosen, testing};
    use jiff::SignedDuration;

    use super::*;

    #[test]
    fn changes_of_the_leader_are_counted_from_the_last_requested_transfer() {
        let at = |second| Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second);
        let (mut watched, mut status) =
            (WatchedInstance::default(), Status { phase: Phase::Running, ..Status::default() });
        watched.finish_round(&status, false, Duration::from_secs(10), at(0));

        status.sickness.chosen = Some(Chosen { ordinal: 1, at: at(5) });
        watched.finish_round(&status, false, Duration::from_secs(10), at(10));
        assert_eq!(watched.calm_since, Some(at(5)));
    }

    #[test]
    fn new_member_is_unread_only_from_when_it_appeared() {
        let mut watched = WatchedInstance::default();
        let mut is_reported = |size, second| {
            watched.finish_round(&testing::status(size), false, Duration::from_secs(10), testing::at(second));
            watched.conditions.iter().any(|one| one.kind == ConditionKind::MetricsRead && one.is_fault())
        };
        assert_eq!([is_reported(0, 0), is_reported(1, 3600), is_reported(1, 7200)], [false, false, true]);
    }
}
