//! All that only one control plane does at a time.

use std::{sync::Arc, time::Duration};

use cetcd_alert::Deliveries;
use cetcd_controller::{Controller, Metrics, World, backups::StorageProbe, prometheus::PrometheusWorld};
use cetcd_gateway::Gateway;
use cetcd_service::Service;
use cetcd_store::{Store, view::View};
use tokio::{sync::oneshot, time::timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{metering::Meter, settings::Settings};

/// How long the first observation of every instance is waited for: one that cannot be observed must not keep the others from
/// being served.
const FIRST_OBSERVATION: Duration = Duration::from_secs(10);
const BACKLOG_EVERY: Duration = Duration::from_millis(250);
/// How long the first storage probe is waited for, so that wrong credentials show in the first status.
const FIRST_PROBE: Duration = Duration::from_secs(2);
const UPKEEP_EVERY: Duration = Duration::from_secs(15);

/// What each term begins with.
pub(super) struct Leader {
    pub settings: Settings,
    pub gateway: Gateway<Service>,
    pub world: World,
    pub metrics: Metrics,
    pub meter: Meter,
    pub probe: StorageProbe,
    pub prometheus: PrometheusWorld,
    pub alerts: cetcd_alert::Dependencies,
    /// Where custom resources are followed.
    #[cfg(feature = "kubernetes")]
    pub resources: Option<cetcd_runtime_kubernetes::Kubernetes>,
    /// Cancelled once every instance was observed.
    pub observed: CancellationToken,
}

impl Leader {
    /// Leads until `end`. Nothing of the term goes on when this returns.
    pub async fn lead(&self, end: &CancellationToken) {
        let (work, (observed, first_observation)) = (TaskTracker::new(), oneshot::channel());
        let view = Arc::clone(&self.gateway.service().view);
        let controller =
            Controller::new(self.world.clone(), view, self.metrics.clone(), cetcd_controller::Options::default());
        work.spawn(controller.run(end.clone(), observed));
        if self.world.leadership.is_elected() {
            let (view, store) = (Arc::clone(&self.gateway.service().view), Arc::clone(&self.world.store));
            work.spawn(end.clone().run_until_cancelled_owned(publish_backlog(view, store)));
        }
        let (probed, first_probe) = oneshot::channel();
        work.spawn(end.clone().run_until_cancelled_owned(self.probe.clone().run(probed)));
        work.spawn(self.meter.clone().run(end.clone()));
        work.spawn(self.prometheus.clone().run(end.clone()));
        #[cfg(feature = "kubernetes")]
        if let Some(kubernetes) = self.resources.clone() {
            let region = super::root::preferred_region(&self.settings.regions).to_owned();
            work.spawn(end.clone().run_until_cancelled_owned(super::kubernetes::follow_resources(
                kubernetes,
                self.gateway.clone(),
                region,
            )));
        }
        let all_current = async {
            let _ = first_observation.await;
            // A first reconciliation can end before it observes, for example to correct times after a reboot.
            while !end.is_cancelled() && !self.gateway.service().view.backlog().is_empty() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = tokio::join!(timeout(FIRST_OBSERVATION, all_current), timeout(FIRST_PROBE, first_probe));
        self.observed.cancel();
        // Only now: what was recorded before may be long over.
        let webhooks = self.settings.alerts.receivers();
        work.spawn(Deliveries::new(self.alerts.clone(), webhooks, cetcd_alert::Options::default()).run(end.clone()));
        end.run_until_cancelled(self.upkeep()).await;
        work.close();
        work.wait().await;
    }

    /// Makes the requests that no person makes: it ends instances whose lease has ended, and begins patches.
    async fn upkeep(&self) {
        let (service, World { clock, policies, leadership, .. }) = (self.gateway.service(), &self.world);
        loop {
            tokio::time::sleep(UPKEEP_EVERY).await;
            if leadership.epoch().is_some() {
                service.end_expired(clock.now()).await;
                service.patch(policies, self.settings.upgrade.concurrency.get().into(), clock.now()).await;
            }
        }
    }
}

/// Tells the other replicas which instances this leader has not observed lately. Writes only when that changes.
async fn publish_backlog(view: Arc<View>, store: Arc<dyn Store>) {
    let mut published = None;
    loop {
        let backlog = view.backlog();
        // The store logs its own failures, and the next round retries.
        if published.as_ref() != Some(&backlog) && backlog.publish(store.as_ref()).await.is_ok() {
            published = Some(backlog);
        }
        tokio::time::sleep(BACKLOG_EVERY).await;
    }
}
