//! The work that only the leading control plane does.

use std::{sync::Arc, time::Duration};

use cetcd_alert::{Deliveries, Heartbeat};
use cetcd_backup_storage::StorageProbe;
use cetcd_controller::{
    Controller, Metrics, World,
    archives::{ArchiveTests, Archives},
    prometheus::PrometheusWorld,
};
use cetcd_driver::{Driver, NextRun, Task, TaskGroup};
use cetcd_gateway::Gateway;
use cetcd_service::{
    Service,
    upkeep::{self, Expiry, Patching},
};
use cetcd_store::{
    Store,
    view::{Backlog, View},
};
use tokio::{sync::oneshot, time::timeout};
use tokio_util::sync::CancellationToken;

use super::recovery_archive::ServiceRecoveryArchive;
use crate::{copies, metering::Meter, settings::Settings};

/// How long to wait for the first observation of every instance. One that cannot be observed must not keep the others
/// from being served.
const FIRST_OBSERVATION_TIMEOUT: Duration = Duration::from_secs(10);
const BACKLOG_PUBLISH_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for the first storage probe, so that the first status reports wrong credentials.
const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The dependencies of each term as leader.
pub(super) struct Leader {
    pub settings: Settings,
    pub gateway: Gateway<Service>,
    pub world: World,
    pub metrics: Metrics,
    pub meter: Meter,
    pub probe: StorageProbe,
    pub archives: Arc<Archives>,
    pub prometheus: PrometheusWorld,
    pub alerts: cetcd_alert::Dependencies,
    /// The Kubernetes runtime, if custom resources are served.
    #[cfg(feature = "kubernetes")]
    pub resources: Option<cetcd_runtime_kubernetes::Kubernetes>,
    /// Cancelled once every instance was observed.
    pub observed: CancellationToken,
}

impl Leader {
    /// Leads until `end`. All of the term's tasks have stopped when this returns.
    pub async fn lead(&self, end: &CancellationToken) {
        let (work, (observed, first_observation)) = (TaskGroup::default(), oneshot::channel());
        let view = Arc::clone(&self.gateway.service().view);
        let archive = ServiceRecoveryArchive { gateway: self.gateway.clone(), clock: Arc::clone(&self.world.clock) };
        let vitals = Arc::clone(&self.gateway.service().monitor);
        let world = World { archive: Some(Arc::new(archive)), vitals: Some(vitals), ..self.world.clone() };
        let world_of_tests = world.clone();
        let controller = Controller::new(world, view, self.metrics.clone(), cetcd_controller::Options::default());
        work.spawn(controller.run(end.clone(), observed));
        if self.world.leadership.is_elected() {
            let (view, store) = (Arc::clone(&self.gateway.service().view), Arc::clone(&self.world.store));
            let publishing = BacklogPublisher { view, store, published: None };
            work.spawn(Driver::new("backlog publishing", move || publishing.clone()).run(end.clone()));
        }
        let probed = CancellationToken::new();
        work.spawn(self.probe.clone().run(probed.clone(), end.clone()));
        work.spawn(Arc::clone(&self.archives).run_leader_tasks(end.clone()));
        work.spawn(copies::listen_in_earlier_homes(Arc::clone(&self.probe.backups), end.clone()));
        work.spawn(copies::upload_leftover_backups(Arc::clone(&self.probe.backups), end.clone()));
        work.spawn(self.meter.clone().run(end.clone()));
        work.spawn(self.prometheus.clone().run(end.clone()));
        #[cfg(feature = "kubernetes")]
        if let Some(kubernetes) = self.resources.clone() {
            let region = cetcd_core::desired::network::preferred_region(&self.settings.regions).to_owned();
            work.spawn(super::kubernetes::reconcile_custom_resources(
                kubernetes,
                self.gateway.clone(),
                region,
                end.clone(),
            ));
        }
        let all_current = async {
            let _ = first_observation.await;
            // A first reconciliation can end before it observes, for example to correct times after a reboot.
            while !end.is_cancelled() && !self.gateway.service().view.backlog().is_empty() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let first_probe = end.run_until_cancelled(probed.cancelled());
        let _ =
            tokio::join!(timeout(FIRST_OBSERVATION_TIMEOUT, all_current), timeout(FIRST_PROBE_TIMEOUT, first_probe));
        self.observed.cancel();
        // Alerts start only now, because the conditions from before the first observation may be outdated.
        let webhooks = self.settings.alerts.receivers();
        work.spawn(Deliveries::new(self.alerts.clone(), webhooks, cetcd_alert::Options::default()).run(end.clone()));
        let monitor = Arc::clone(&self.gateway.service().monitor);
        let drops = cetcd_monitor::KeyDropEvents::new(monitor, Arc::clone(&self.alerts.store));
        work.spawn(Driver::new("key drop events", move || drops.clone()).run(end.clone()));
        if let Some(heartbeat) = self.heartbeat() {
            work.spawn(Driver::new("heartbeat", move || heartbeat.clone()).run(end.clone()));
        }
        let (view, backups) = (Arc::clone(&self.gateway.service().view), Arc::clone(&self.probe.backups));
        let interval = Duration::from_secs(self.settings.backup.archive_test_seconds);
        let tests = ArchiveTests::new(world_of_tests, view, backups, interval);
        work.spawn(Driver::new("archive tests", move || tests.clone()).run(end.clone()));
        self.run_expiry_and_patching(end).await;
        work.join().await;
    }

    fn heartbeat(&self) -> Option<Heartbeat> {
        let (alerts, service) = (&self.settings.alerts, self.gateway.service());
        let tenure = Arc::clone(self.probe.backups.tenure());
        let options = cetcd_alert::HeartbeatOptions {
            url: alerts.heartbeat_url.clone()?,
            every: Duration::from_secs(alerts.heartbeat_seconds.get().into()),
            use_proxy: alerts.use_proxy,
        };
        Some(Heartbeat::new(
            options,
            Arc::clone(&service.view),
            Arc::clone(&service.monitor),
            Arc::clone(&self.world.leadership),
            Arc::clone(&self.world.clock),
            Arc::new(move || !tenure.is_possible_clone()),
        ))
    }

    /// Deletes expired instances and starts patch upgrades until `end`.
    async fn run_expiry_and_patching(&self, end: &CancellationToken) {
        let World { clock, policies, leadership, .. } = self.world.clone();
        let expiry =
            Expiry { service: self.gateway.clone(), clock: Arc::clone(&clock), leadership: Arc::clone(&leadership) };
        let at_once = self.settings.upgrade.concurrency.get().into();
        let patching = Patching { service: self.gateway.clone(), clock, leadership, policies, at_once };
        tokio::join!(
            Driver::new("expiry", move || expiry.clone()).with_initial_delay(upkeep::STEP_INTERVAL).run(end.clone()),
            Driver::new("patching", move || patching.clone())
                .with_initial_delay(upkeep::STEP_INTERVAL)
                .run(end.clone()),
        );
    }
}

/// Tells the other replicas which instances this leader has not observed lately. Writes only when that changes.
#[derive(Clone)]
struct BacklogPublisher {
    view: Arc<View>,
    store: Arc<dyn Store>,
    published: Option<Backlog>,
}

impl Task for BacklogPublisher {
    async fn step(&mut self) -> NextRun {
        let backlog = self.view.backlog();
        // The store logs its own failures, and the next step retries.
        if self.published.as_ref() != Some(&backlog) && backlog.publish(self.store.as_ref()).await.is_ok() {
            self.published = Some(backlog);
        }
        NextRun::After(BACKLOG_PUBLISH_INTERVAL)
    }
}
