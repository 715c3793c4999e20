//! The Prometheus metrics of backups.

use cetcd_core::{
    InstanceId,
    desired::policy::Policy,
    recorded::backup::{RestoreTestReport, Snapshot},
};
use jiff::Timestamp;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};

/// The metrics of backups. Each instance has three series: the times of its newest good backup, of its newest verified
/// backup, and of the next one that is due. The other metrics have few series.
#[derive(Clone)]
pub struct BackupMetrics {
    snapshots: Family<OutcomeLabel, Counter>,
    bytes: Counter,
    seconds: Histogram,
    restore_tests: Family<OutcomeLabel, Counter>,
    restore_test_seconds: Histogram,
    newest: Family<InstanceLabel, Gauge>,
    verified: Family<InstanceLabel, Gauge>,
    due: Family<InstanceLabel, Gauge>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabel {
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct InstanceLabel {
    instance: String,
}

/// Histogram buckets in seconds. An empty cluster takes a tenth of a second, and 8 GiB take some minutes.
const DURATION_BUCKETS: [f64; 9] = [0.1, 0.5, 2.0, 5.0, 15.0, 60.0, 180.0, 600.0, 1800.0];

impl Default for BackupMetrics {
    fn default() -> Self {
        Self {
            snapshots: Family::default(),
            bytes: Counter::default(),
            seconds: Histogram::new(DURATION_BUCKETS),
            restore_tests: Family::default(),
            restore_test_seconds: Histogram::new(DURATION_BUCKETS),
            newest: Family::default(),
            verified: Family::default(),
            due: Family::default(),
        }
    }
}

impl BackupMetrics {
    /// Registers the metrics in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("cetcd_backup");
        registry.register("snapshots", "Snapshot attempts, by outcome", self.snapshots.clone());
        registry.register("snapshot_bytes", "Total bytes of the snapshots taken", self.bytes.clone());
        registry.register("snapshot_duration_seconds", "Duration of snapshot attempts", self.seconds.clone());
        registry.register("restore_tests", "Restore tests of backups, by outcome", self.restore_tests.clone());
        registry.register(
            "restore_test_duration_seconds",
            "Time from the start of a restore until the restored member served requests",
            self.restore_test_seconds.clone(),
        );
        let help = "Unix time of an instance's newest good backup, or 0 if there is none";
        registry.register("newest_good_timestamp_seconds", help, self.newest.clone());
        let help = "Unix time of an instance's newest backup that passed a restore test, or 0 if there is none";
        registry.register("newest_proved_timestamp_seconds", help, self.verified.clone());
        let help = "Unix time by which an instance's next backup is due; absent without a policy";
        registry.register("due_timestamp_seconds", help, self.due.clone());
        // Create the series at zero, because a rate misses the event with which a series first appears.
        for good in [true, false] {
            self.snapshots.get_or_create(&outcome_label(good)).inc_by(0);
            self.restore_tests.get_or_create(&outcome_label(good)).inc_by(0);
        }
    }

    /// Counts a snapshot attempt. `bytes` is `None` if it failed.
    pub(crate) fn record_snapshot_attempt(&self, bytes: Option<u64>, seconds: f64) {
        self.snapshots.get_or_create(&outcome_label(bytes.is_some())).inc();
        self.bytes.inc_by(bytes.unwrap_or_default());
        self.seconds.observe(seconds);
    }

    pub(crate) fn record_restore_test(&self, restore_test: &RestoreTestReport) {
        self.restore_tests.get_or_create(&outcome_label(restore_test.passed)).inc();
        #[expect(clippy::cast_precision_loss, reason = "a duration for people")]
        self.restore_test_seconds.observe(restore_test.millis as f64 / 1000.0);
    }

    /// Updates an instance's gauges. Backups are expected from `born`, when the instance was created or last woken.
    pub(crate) fn update_instance_gauges<'a>(
        &self,
        id: &InstanceId,
        born: Timestamp,
        policies: impl Iterator<Item = &'a Policy>,
        snapshots: impl Iterator<Item = &'a Snapshot> + Clone,
    ) {
        let newest = |of: fn(&Snapshot) -> bool| {
            let good = snapshots.clone().filter(|snapshot| of(snapshot) && !snapshot.rebuilt);
            good.max_by_key(|snapshot| snapshot.sort_key()).map_or(0, |snapshot| snapshot.taken_at().as_second())
        };
        let label = InstanceLabel { instance: id.to_string() };
        let good = newest(Snapshot::is_good);
        self.newest.get_or_create(&label).set(good);
        self.verified.get_or_create(&label).set(newest(Snapshot::is_verified));
        match policies.map(|policy| policy.settings.interval_seconds).min() {
            Some(interval) => {
                let interval = i64::try_from(interval).unwrap_or(i64::MAX);
                self.due.get_or_create(&label).set(good.max(born.as_second()).saturating_add(interval));
            }
            None => {
                self.due.remove(&label);
            }
        }
    }

    pub(crate) fn remove_instance_series(&self, id: &InstanceId) {
        let label = InstanceLabel { instance: id.to_string() };
        for family in [&self.newest, &self.verified, &self.due] {
            family.remove(&label);
        }
    }
}

fn outcome_label(good: bool) -> OutcomeLabel {
    OutcomeLabel { outcome: if good { "success" } else { "failure" } }
}
