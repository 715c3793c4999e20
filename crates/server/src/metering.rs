//! Meters the resource usage of instances. Usage is recorded every hour, and whenever an instance's resources change.

use std::{collections::HashMap, sync::Arc, time::Duration};

use cetcd_core::{
    Clock, InstanceId,
    recorded::usage::{Amounts, usage_by_day, utc_day},
};
use cetcd_driver::{Driver, NextRun, OnStop, Task};
use cetcd_store::{
    Store, Txn,
    usage::{self, MeteredInstance},
    view::View,
};
use jiff::{SignedDuration, Timestamp, ToSpan, civil::Date};
use prometheus_client::{
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The time between two polls of the instances' resources.
const POLL_INTERVAL: Duration = Duration::from_mins(1);
/// The longest that usage stays unrecorded.
const RECORD_INTERVAL: SignedDuration = SignedDuration::from_hours(1);
/// The clock counts as changed if it differs from the elapsed time by more than this.
const CLOCK_CHANGE_THRESHOLD: SignedDuration = SignedDuration::from_secs(60);
/// How many instances are recorded in one transaction. Each instance needs one write for every month since its usage
/// was last recorded.
const INSTANCES_PER_TRANSACTION: usize = 10;

type Labels = [(&'static str, String); 2];

/// Meters the usage of instances.
#[derive(Clone)]
pub struct Meter {
    store: Arc<dyn Store>,
    view: Arc<View>,
    clock: Arc<dyn Clock>,
    /// How many months are kept beside the current one.
    months: u32,
    /// The usage that is not recorded yet. `None` until the existing records were read.
    counted: Option<HashMap<InstanceId, UnrecordedUsage>>,
    /// The time of the last poll, by the wall clock and by the monotonic clock.
    observed_at: (Timestamp, Instant),
    metrics: Family<Labels, Counter>,
}

/// The resources that an instance has had since its usage was last recorded.
#[derive(Debug, Clone, PartialEq)]
struct UnrecordedUsage {
    holder: MeteredInstance,
    held: Amounts,
    since: Timestamp,
}

impl Task for Meter {
    async fn step(&mut self) -> NextRun {
        if let Err(error) = self.observe().await {
            tracing::warn!(%error, "cannot record usage; metering continues");
        }
        NextRun::After(POLL_INTERVAL)
    }
}

impl Meter {
    /// Creates a meter, and registers its totals as metrics.
    pub fn new(
        store: Arc<dyn Store>,
        view: Arc<View>,
        clock: Arc<dyn Clock>,
        months: u32,
        registry: &mut Registry,
    ) -> Self {
        let metrics = Family::default();
        let help = "Resource usage of an account's instances since the service started, in unit-seconds";
        registry.register("cetcd_usage_seconds", help, metrics.clone());
        let observed_at = (clock.now(), Instant::now());
        Self { store, view, clock, months, counted: None, observed_at, metrics }
    }

    /// Meters until `stop`. Usage that is unrecorded then is counted at the next start.
    pub async fn run(self, stop: CancellationToken) {
        let meter = move || Self { observed_at: (self.clock.now(), Instant::now()), ..self.clone() };
        Driver::new("metering", meter).on_stop(OnStop::Finish).run(stop).await;
    }

    async fn observe(&mut self) -> cetcd_store::Result<()> {
        let (now, passed) = (self.clock.now(), self.observed_at.1.elapsed());
        let clock_change =
            now.duration_since(self.observed_at.0) - SignedDuration::try_from(passed).unwrap_or_default();
        let is_new_day = self.counted.is_none() || utc_day(self.observed_at.0) != utc_day(now);
        self.observed_at = (now, Instant::now());
        let mut counted = match self.counted.take() {
            Some(counted) => counted,
            None => self.resume_from_records(now).await?,
        };
        if clock_change.abs() > CLOCK_CHANGE_THRESHOLD {
            for one in counted.values_mut() {
                one.since = one.since.saturating_add(clock_change).unwrap_or(now);
            }
        }
        let recorded = self.record_due_usage(&mut counted, now).await;
        self.counted = Some(counted);
        recorded?;
        if is_new_day { self.delete_expired_records(utc_day(now)).await } else { Ok(()) }
    }

    /// Deletes the records that are past their retention.
    async fn delete_expired_records(&self, today: Date) -> cetcd_store::Result<()> {
        let first = today.checked_sub(i64::from(self.months).months()).unwrap_or_default();
        let outlived = usage::ops_to_delete_months_before(self.store.as_ref(), first).await?;
        for txn in Txn::batches(outlived) {
            self.store.txn(txn).await?;
        }
        Ok(())
    }

    /// Resumes from the end of the records. If there are none at all, existing instances are counted from now.
    async fn resume_from_records(&self, now: Timestamp) -> cetcd_store::Result<HashMap<InstanceId, UnrecordedUsage>> {
        let today = utc_day(now);
        let before = today.first_of_month().yesterday().unwrap_or(today);
        let mut records = usage::read_month(self.store.as_ref(), before).await?;
        records.extend(usage::read_month(self.store.as_ref(), today).await?);
        let until: HashMap<&str, Timestamp> = records.iter().map(|one| (one.instance.as_str(), one.until)).collect();
        let begins = |id: &InstanceId| {
            let made = self.view.instance(id)?.value.created_at;
            let since = until.get(id.as_str()).copied().unwrap_or(if until.is_empty() { now } else { made });
            let (holder, held) = self.current_resources(id)?;
            Some((id.clone(), UnrecordedUsage { holder, held, since: since.min(now) }))
        };
        Ok(self.view.instance_ids().iter().filter_map(begins).collect())
    }

    /// The instance's current resources. `None` if it was deleted.
    fn current_resources(&self, id: &InstanceId) -> Option<(MeteredInstance, Amounts)> {
        let instance = self.view.instance(id)?.value;
        let (status, snapshots) = (self.view.status(id), self.view.snapshots_of(id));
        let held = Amounts::for_instance(&instance, status.as_deref(), snapshots.iter().map(|snapshot| &**snapshot));
        let (account, region) = (instance.account.clone(), instance.region.clone());
        Some((MeteredInstance { account, region, name: instance.spec.meta.name.clone() }, held))
    }

    /// Records the usage of instances that have changed, were deleted, or were not recorded for an hour.
    async fn record_due_usage(
        &self,
        counted: &mut HashMap<InstanceId, UnrecordedUsage>,
        now: Timestamp,
    ) -> cetcd_store::Result<()> {
        for id in self.view.instance_ids() {
            if counted.contains_key(&id) {
                continue;
            }
            let Some((holder, held)) = self.current_resources(&id) else { continue };
            let since = self.view.instance(&id).map_or(now, |instance| instance.value.created_at.min(now));
            counted.insert(id, UnrecordedUsage { holder, held, since });
        }
        let is_due = |id: &InstanceId, one: &UnrecordedUsage| {
            self.current_resources(id).is_none_or(|(_, held)| held != one.held)
                || now.duration_since(one.since) >= RECORD_INTERVAL
        };
        let due: Vec<InstanceId> =
            counted.iter().filter(|(id, one)| is_due(id, one)).map(|(id, _)| id.clone()).collect();
        for some in due.chunks(INSTANCES_PER_TRANSACTION) {
            self.record(counted, some, now).await?;
        }
        Ok(())
    }

    async fn record(
        &self,
        counted: &mut HashMap<InstanceId, UnrecordedUsage>,
        due: &[InstanceId],
        now: Timestamp,
    ) -> cetcd_store::Result<()> {
        let mut txn = Txn::new();
        let mut sums = Vec::new();
        for id in due {
            let Some(one) = counted.get(id) else { continue };
            let days = usage_by_day(one.held, one.since, now);
            let writes = usage::ops_to_add_usage(self.store.as_ref(), id, &one.holder, &days, now).await?;
            txn = writes.into_iter().fold(txn, Txn::then);
            sums.push((one.holder.account.clone(), days));
        }
        self.store.txn(txn).await?;
        for (account, days) in sums {
            self.add_to_metrics(&account, days.into_iter().fold(Amounts::default(), |sum, (_, used)| sum.plus(used)));
        }
        for id in due {
            match self.current_resources(id) {
                Some((holder, held)) => drop(counted.insert(id.clone(), UnrecordedUsage { holder, held, since: now })),
                None => drop(counted.remove(id)),
            }
        }
        Ok(())
    }

    fn add_to_metrics(&self, account: &str, used: Amounts) {
        let Amounts { members, cpu, memory_gib, disk_gb, backup_mb } = used;
        let all = [
            ("members", members),
            ("cpu", cpu),
            ("memory_gib", memory_gib),
            ("disk_gb", disk_gb),
            ("backup_mb", backup_mb),
        ];
        for (unit, amount) in all {
            let labels = [("account", account.to_owned()), ("unit", unit.to_owned())];
            self.metrics.get_or_create(&labels).inc_by(amount);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Mutex;

    use cetcd_core::{
        EtcdVersion, Instance, Status,
        desired::instance::{ClusterSpec, Hosting, Meta, Requests, RunConfig, Spec},
        recorded::status::MemberRecord,
    };
    use cetcd_store::{memory::MemoryStore, records};

    use super::*;

    const ACCOUNT: &str = "100000000001";

    struct ByHand(Mutex<Timestamp>);

    impl Clock for ByHand {
        fn now(&self) -> Timestamp {
            *self.0.lock().unwrap()
        }
    }

    /// A store with a single-member instance, and a clock.
    struct Bench {
        store: Arc<MemoryStore>,
        clock: Arc<ByHand>,
        id: InstanceId,
    }

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    impl Bench {
        async fn new() -> Self {
            let clock = Arc::new(ByHand(Mutex::new(at("2026-12-24T10:00:00Z"))));
            let bench = Self { store: Arc::default(), clock, id: InstanceId::parse("etcd-abcd1234").unwrap() };
            bench.resize(1).await;
            bench
        }

        async fn resize(&self, size: u8) {
            let spec = Spec {
                meta: Meta { name: "orders".to_owned(), ..Meta::default() },
                cluster: ClusterSpec { size, ..ClusterSpec::new(EtcdVersion::new(3, 5, 16)) },
                requests: Requests::default(),
                hosting: Hosting::Process,
            };
            let run: RunConfig = spec.run_config(0);
            let address = ([127, 0, 0, 1], 2379).into();
            let member = |n: u8| {
                MemberRecord::new_pending(n.into(), String::new(), String::new(), run.clone(), [address, address])
            };
            let status = Status { members: (0..size).map(member).collect(), ..Status::default() };
            let instance = Instance {
                id: self.id.clone(),
                account: ACCOUNT.to_owned(),
                region: "ap-guangzhou".to_owned(),
                created_at: at("2026-12-24T10:00:00Z"),
                generation: 1,
                spec,
            };
            let txn = Txn::new().then(records::put_instance(&instance)).then(records::put_status(&self.id, &status));
            self.store.txn(txn).await.unwrap();
        }

        async fn remove(&self) {
            let gone = Txn::new().delete(records::instance_key(&self.id)).delete(records::status_key(&self.id));
            self.store.txn(gone).await.unwrap();
        }

        /// A newly started meter, with a fresh view of the store.
        async fn meter(&self) -> Meter {
            let (view, _follow) = View::load_and_follow(Arc::clone(&self.store) as _).await.unwrap();
            Meter::new(Arc::clone(&self.store) as _, view, Arc::clone(&self.clock) as _, 13, &mut Registry::default())
        }

        /// Sets the clock, and polls with a newly started meter.
        async fn observe(&self, time: &str) {
            *self.clock.0.lock().unwrap() = at(time);
            self.meter().await.observe().await.unwrap();
        }

        /// Member-hours by day.
        async fn used(&self, month: &str) -> Vec<(i8, u64)> {
            let day = format!("{month}-01").parse().unwrap();
            let records = usage::read_account_month(self.store.as_ref(), ACCOUNT, day).await.unwrap();
            let days = records.iter().flat_map(|record| &record.days);
            days.map(|(day, used)| (*day, used.members / 3600)).collect()
        }
    }

    #[tokio::test]
    async fn members_are_counted_by_the_hour_and_day_across_starts_of_the_service() {
        let bench = Bench::new().await;
        let mut meter = bench.meter().await;
        meter.observe().await.unwrap();
        assert_eq!(bench.used("2026-12").await, [], "nothing has been used yet");
        *bench.clock.0.lock().unwrap() = at("2026-12-24T12:00:00Z");
        // Keep the meter from taking this jump of the test's clock for a clock change.
        meter.observed_at.0 = at("2026-12-24T12:00:00Z");
        meter.observe().await.unwrap();
        assert_eq!(bench.used("2026-12").await, [(24, 2)]);
        bench.observe("2026-12-25T01:00:00Z").await;
        assert_eq!(bench.used("2026-12").await, [(24, 14), (25, 1)]);
    }

    #[tokio::test]
    async fn a_clock_that_is_set_is_no_time_that_has_passed() {
        let bench = Bench::new().await;
        let mut meter = bench.meter().await;
        meter.observe().await.unwrap();
        *bench.clock.0.lock().unwrap() = at("2027-02-01T00:00:00Z");
        bench.resize(3).await;
        let (view, _follow) = View::load_and_follow(Arc::clone(&bench.store) as _).await.unwrap();
        meter.view = view;
        meter.observe().await.unwrap();
        assert_eq!(bench.used("2027-01").await, []);
    }

    #[tokio::test]
    async fn what_an_instance_used_stays_known_when_it_is_gone() {
        let bench = Bench::new().await;
        let mut meter = bench.meter().await;
        meter.observe().await.unwrap();
        bench.remove().await;
        let (view, _follow) = View::load_and_follow(Arc::clone(&bench.store) as _).await.unwrap();
        (meter.view, meter.observed_at.0) = (view, at("2026-12-24T13:00:00Z"));
        *bench.clock.0.lock().unwrap() = at("2026-12-24T13:00:00Z");
        meter.observe().await.unwrap();
        assert_eq!(bench.used("2026-12").await, [(24, 3)]);
        assert!(meter.counted.unwrap().is_empty());
    }
}
