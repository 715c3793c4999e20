//! Observes the age and the cost of a cluster's history. [`cetcd_rules::cluster::trim::budget`] makes the decisions.

use std::sync::Arc;

use cetcd_cluster::{ClusterReader, Target};
use cetcd_core::{
    Clock, Instance, Status,
    effects::action::Action,
    observed::{Observed, budget::ObservedBudget},
    recorded::ledger::{Ledger, Mark},
    report::reason::Reason,
};
use cetcd_rules::cluster::{
    ranking::Ranking,
    trim::{
        Usage,
        budget::{self, HistoryBackups, Measurement},
    },
};
use futures::{FutureExt, future::RemoteHandle};

use crate::{
    Result, World,
    certificates::cache::Certificates,
    observe::history_size,
    world::{reading::InstanceReader, targets::target},
};

/// Seconds between two measurements.
const MEASURE_INTERVAL_SECS: i64 = 60;
/// Seconds after a failed measurement. The member may still be working on it.
const RETRY_DELAY_SECS: i64 = 600;

/// Returns the host's boot ID and its uptime in seconds. If they are unavailable, returns an empty ID and the Unix
/// time.
pub(crate) fn uptime(clock: &dyn Clock) -> (String, i64) {
    let (id, at) = clock.boot().map_or_default(|boot| (boot.id, boot.at));
    (id, clock.now().duration_since(at).as_secs())
}

/// One observation of an instance.
#[derive(Clone, Copy)]
pub(crate) struct ObservedCluster<'a> {
    pub instance: &'a Instance,
    pub status: &'a Status,
    pub observed: &'a Observed,
    pub certificates: Option<&'a Certificates>,
}

/// Follows the history of one hosted cluster.
#[derive(Default)]
pub(crate) struct BudgetCheck {
    /// The ID of the branch that the other fields refer to.
    branch: String,
    /// The previous observation. It dates the writes before a pause, such as a suspended host.
    previous: Option<Mark>,
    /// The uptime from which the next measurement is due.
    due_at: i64,
    running: Option<RemoteHandle<Result<Option<Measurement>>>>,
    measured: Option<Measurement>,
    /// The measurement that last read keys.
    sampled: Option<Measurement>,
}

impl BudgetCheck {
    /// Returns `None` if nothing is known, or if there is nothing to record.
    pub async fn observe(
        &mut self,
        world: &World,
        records: &InstanceReader,
        cluster: ObservedCluster<'_>,
    ) -> Option<ObservedBudget> {
        let ObservedCluster { instance, status, observed, .. } = cluster;
        let stored = status.history_budget.as_deref();
        let without_cost = |ledger| ObservedBudget { ledger, cut: None, notice: Some(Reason::default()) };

        let used = Usage::from_observation(instance, status, observed)?.used;
        let is_wanted = instance.spec.measures_history() && used >= budget::MIN_DATABASE_BYTES;
        let is_calm = budget::may_compact(instance, status, observed);
        // Each measurement leads to one attempt at most, so a failing attempt is not repeated at once.
        if !is_wanted || !is_calm || observed.job_of_same_kind(&Action::TrimHistory).is_some() {
            self.forget_measurement();
            return stored.filter(|_| !is_wanted).cloned().map(without_cost);
        }

        let branch = status.branch()?.id;
        let (boot, uptime) = uptime(world.clock.as_ref());
        let now = Mark { uptime, revision: observed.highest_revision()? };
        if self.branch != branch || self.previous.is_some_and(|previous| previous.revision > now.revision) {
            *self = Self { branch, ..Self::default() };
        }
        let mut ledger = Ledger::resume_or_start(stored, &self.branch, &boot, now);
        // A new mark is repeated until the status has it, because that write may fail.
        if !ledger.add_mark(*self.previous.get_or_insert(now), uptime) {
            self.previous = Some(now);
        }
        if !ledger.needs_measuring(&instance.spec, uptime) {
            self.forget_measurement();
            return Some(without_cost(ledger));
        }

        self.finish_measurement(instance, uptime);
        self.start_measurement(world, cluster, uptime);
        let Some(measured) = self.measured else { return Some(ObservedBudget { ledger, cut: None, notice: None }) };

        // Repairs continue while the store is unavailable, and the store logs its own failures.
        let snapshots = records.snapshots().await.ok()?;
        let snapshots: Vec<_> = snapshots.iter().map(Arc::as_ref).collect();
        let archive = records.archive_summary(instance).await.ok()?;
        let copies = HistoryBackups { snapshots: &snapshots, archive: &archive };
        let mut assessed = budget::assess(&instance.spec, ledger, &measured, copies, uptime);
        // Do not compact until the history has been compared with the snapshots: a snapshot may predate a rollback that
        // nobody has noticed.
        assessed.cut.take_if(|_| status.history.awaits_comparison(instance, &snapshots));
        Some(assessed)
    }

    fn forget_measurement(&mut self) {
        self.running = None;
        self.measured = None;
    }

    /// Measures in the background, because reading keys must not delay a repair.
    fn start_measurement(&mut self, world: &World, cluster: ObservedCluster<'_>, uptime: i64) {
        // A member that sends a snapshot counts its freed pages only later.
        if self.running.is_some() || uptime < self.due_at || cluster.observed.snapshot_running {
            return;
        }
        let ranking = Ranking::from_observation(cluster.status, cluster.observed);
        let serving = cluster.observed.members.iter().filter_map(|member| Some((member.ordinal, member.serving()?)));
        let best =
            serving.filter(|(_, said)| !said.learner).min_by_key(|(_, said)| ranking.source_sort_key((*said).into()));
        let record = best.and_then(|(ordinal, _)| cluster.status.member(ordinal));
        let Some(member) = record.and_then(|one| target(cluster.instance, one.client, cluster.certificates)) else {
            return;
        };

        let (work, result) = measure(Arc::clone(&world.reader), member, self.sampled).remote_handle();
        world.spawner.spawn(cluster.instance.id.clone(), work.boxed());
        self.running = Some(result);
        self.due_at = uptime + MEASURE_INTERVAL_SECS;
    }

    fn finish_measurement(&mut self, instance: &Instance, uptime: i64) {
        let Some(result) = self.running.as_mut().and_then(FutureExt::now_or_never) else { return };
        self.running = None;
        self.measured = result.unwrap_or_else(|error| {
            tracing::warn!(instance = %instance.id, %error, "cannot measure the history; retrying");
            None
        });
        match self.measured {
            None => self.due_at = uptime + RETRY_DELAY_SECS,
            Some(measured) if reusable_live_bytes(self.sampled, &measured).is_none() => self.sampled = Some(measured),
            Some(_) => {}
        }
    }
}

/// The earlier estimate of the live data, if it still applies.
fn reusable_live_bytes(sampled: Option<Measurement>, now: &Measurement) -> Option<u64> {
    sampled.filter(|sampled| !now.invalidates_estimate(sampled))?.live_bytes
}

/// Returns `None` if the member does not report its number of keys.
async fn measure(
    reader: Arc<dyn ClusterReader>,
    member: Target,
    sampled: Option<Measurement>,
) -> Result<Option<Measurement>> {
    let metrics = reader.metrics(&member).await?;
    let Some(live_keys) = history_size::live_keys(&metrics) else { return Ok(None) };
    let status = reader.status(&member).await?;
    let mut measured = Measurement {
        revision: status.revision,
        oldest: history_size::oldest_revision(&metrics),
        live_keys,
        used_bytes: status.database_bytes_in_use.unwrap_or(0),
        live_bytes: None,
    };

    measured.live_bytes = reusable_live_bytes(sampled, &measured);
    if measured.live_bytes.is_none() && measured.used_bytes > budget::MAX_HISTORY_BYTES {
        measured.live_bytes = Some(history_size::estimate_live_bytes(reader.as_ref(), &[member]).await?);
    }
    Ok(Some(measured))
}
