//! Prometheus instances: one controller for each, woken by changes of what is wanted, by the end of a process, and by time.
//!
//! They are no part of any cluster's plan: a Prometheus that is dead must not keep a cluster from being healed. A
//! cluster only looks at what a controller recorded, and waits where its owner asked to be watched.

mod controller;
mod jobs;
mod proxy;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cetcd_core::{Clock, Entropy, PrometheusId};
use cetcd_prometheus::Watchers;
use cetcd_runtime::Endpoints;
use cetcd_store::{Store, seal::Sealer, view::View};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub use controller::{PrometheusController, PrometheusOutcome};

use crate::{Issue, Result};

/// Between two observations of one that is as wanted.
const STEADY: Duration = Duration::from_secs(5);

/// Between two observations while something is waited for.
const WAITING: Duration = Duration::from_millis(500);

/// How long changes are gathered before they are looked at: one of an instance is followed by others.
const GATHERING: Duration = Duration::from_millis(200);

/// All that a controller of a Prometheus acts through.
#[derive(Clone)]
pub struct PrometheusWorld {
    /// Where desired state is read and everything is recorded.
    pub store: Arc<dyn Store>,
    /// Shows which instances are to be watched.
    pub view: Arc<View>,
    /// Opens certificates.
    pub sealer: Sealer,
    /// Proposes addresses.
    pub endpoints: Arc<dyn Endpoints>,
    /// Makes the client certificates that it shows to members.
    pub issuer: Arc<dyn Issue>,
    /// Tells the time.
    pub clock: Arc<dyn Clock>,
    /// Draws tokens.
    pub entropy: Arc<dyn Entropy>,
    /// Runs them and asks them.
    pub watchers: Arc<dyn Watchers>,
}

impl PrometheusWorld {
    /// Keeps every Prometheus as it is wanted, until cancelled. They go on afterwards.
    pub async fn run(self, cancel: CancellationToken) {
        let tracker = TaskTracker::new();
        let mut loops: BTreeMap<PrometheusId, tokio::task::JoinHandle<()>> = BTreeMap::new();
        let mut revisions = self.view.subscribe();
        tracker.spawn(keep(MonitoringController::Proxy, self.clone(), cancel.clone()));
        loop {
            revisions.borrow_and_update();
            loops.retain(|_, running| !running.is_finished());
            for id in self.known() {
                loops.entry(id.clone()).or_insert_with(|| {
                    let controller = MonitoringController::Prometheus(PrometheusController::new(self.clone(), id));
                    tracker.spawn(keep(controller, self.clone(), cancel.clone()))
                });
            }
            tokio::select! {
                () = cancel.cancelled() => break,
                moved = revisions.changed() => if moved.is_err() { break },
            }
        }
        tracker.close();
        tracker.wait().await;
    }

    /// Every one of which anything is known: of those that are gone, what was recorded goes too.
    fn known(&self) -> BTreeSet<PrometheusId> {
        self.view.prometheus_ids().into_iter().chain(self.watchers.external()).collect()
    }
}

/// The controller of one Prometheus, or of the metrics proxy.
enum MonitoringController {
    Prometheus(PrometheusController),
    Proxy,
}

impl MonitoringController {
    async fn reconcile(&mut self, world: &PrometheusWorld) -> Result<PrometheusOutcome> {
        match self {
            Self::Prometheus(controller) => controller.reconcile().await,
            Self::Proxy => proxy::reconcile(world).await,
        }
    }

    /// What it keeps.
    fn name(&self) -> &str {
        match self {
            Self::Prometheus(controller) => controller.id().as_str(),
            Self::Proxy => "the metrics proxy",
        }
    }
}

async fn keep(mut controller: MonitoringController, world: PrometheusWorld, cancel: CancellationToken) {
    let (mut revisions, mut ended) = (world.view.subscribe(), world.watchers.changes());
    loop {
        revisions.borrow_and_update();
        ended.borrow_and_update();
        let outcome = tokio::select! {
            () = cancel.cancelled() => return,
            outcome = controller.reconcile(&world) => outcome,
        };
        let pause = match outcome {
            Ok(PrometheusOutcome::Gone) => return,
            Ok(PrometheusOutcome::Acted) => Duration::ZERO,
            Ok(PrometheusOutcome::Waiting) => WAITING,
            Ok(PrometheusOutcome::Settled) => STEADY,
            Err(error) if error.is_race() => Duration::ZERO,
            Err(error) => {
                tracing::warn!(of = controller.name(), %error, "cannot reconcile Prometheus; retrying");
                WAITING
            }
        };
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
            Ok(()) = ended.changed() => {}
            Ok(()) = revisions.changed() => tokio::time::sleep(GATHERING).await,
        }
    }
}
