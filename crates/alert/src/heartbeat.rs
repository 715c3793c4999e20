//! Calls an outside monitor while the service works. A dead host sends no alert, but the monitor notices the silence.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cetcd_core::{
    Clock,
    base::epoch::Leadership,
    report::condition::{Condition, Trait},
};
use cetcd_driver::{NextRun, Task};
use cetcd_monitor::Monitor;
use cetcd_store::view::View;
use http::Method;

use crate::{Webhook, WebhookClient};

/// How soon a skipped or failed heartbeat is tried again, unless the interval is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const NO_INSTANCES_MESSAGE: &str = "the service has no instances. If it is new, heartbeats start with its first instance. \
    Otherwise check that its data directory is mounted, or follow the disaster recovery guide";

/// Where and how often heartbeats are sent.
pub struct HeartbeatOptions {
    /// The monitor's URL.
    pub url: Webhook,
    /// The interval between two heartbeats.
    pub every: Duration,
    /// Whether to use the proxy that the environment names.
    pub use_proxy: bool,
}

/// The task that sends the heartbeats. Run it only on the leader.
#[derive(Clone)]
pub struct Heartbeat {
    url: Webhook,
    every: Duration,
    client: Arc<WebhookClient>,
    view: Arc<View>,
    monitor: Arc<Monitor>,
    leadership: Arc<dyn Leadership>,
    clock: Arc<dyn Clock>,
    /// Whether this service is known to be the one that uses the backup storage.
    owns_storage: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Why the last heartbeat was not delivered. Each cause is logged once.
    trouble: Option<String>,
}

impl Heartbeat {
    /// Creates the task. The URL is the only credential, so no bearer token is sent.
    pub fn new(
        options: HeartbeatOptions,
        view: Arc<View>,
        monitor: Arc<Monitor>,
        leadership: Arc<dyn Leadership>,
        clock: Arc<dyn Clock>,
        owns_storage: Arc<dyn Fn() -> bool + Send + Sync>,
    ) -> Self {
        let HeartbeatOptions { url, every, use_proxy } = options;
        let client = Arc::new(WebhookClient::new(std::slice::from_ref(&url), None, use_proxy));
        Self { url, every, client, view, monitor, leadership, clock, owns_storage, trouble: None }
    }

    /// Why no heartbeat may be sent now.
    fn reason_to_skip(&self) -> Option<String> {
        if self.leadership.epoch().is_none() {
            return Some("this control plane does not lead".to_owned());
        }
        if self.monitor.store_trouble().is_some() {
            return Some("the metadata store takes no changes".to_owned());
        }
        // A service that has lost its data directory may look exactly like a new one, so a service without instances
        // sends no heartbeat.
        if self.view.instance_count() == 0 && self.view.deleted_ids_with_backups().is_empty() {
            return Some(NO_INSTANCES_MESSAGE.to_owned());
        }
        // A copy of the host must not hide that the original has died.
        if !(self.owns_storage)() {
            return Some("another service may be using the backup storage".to_owned());
        }
        let now = self.clock.now();
        self.view.instances_where(|instance| !instance.spec.requests.is_being_deleted()).iter().find_map(|instance| {
            if self.monitor.staleness(&instance.id).is_some() {
                return Some(format!("{}: the controller has not observed it recently", instance.id));
            }
            let lagging = self.monitor.all_conditions(instance, now).into_iter().find(is_backup_behind)?;
            Some(format!("{}: {}", instance.id, lagging.kind.trouble().en))
        })
    }
}

fn is_backup_behind(condition: &Condition) -> bool {
    !condition.holds && condition.kind.has(Trait::BackupLag)
}

impl Task for Heartbeat {
    async fn step(&mut self) -> NextRun {
        let trouble = match self.reason_to_skip() {
            Some(obstacle) => Some(obstacle),
            None => {
                self.client.fetch_body(Method::GET, &self.url, Bytes::new()).await.err().map(|error| error.to_string())
            }
        };
        match &trouble {
            _ if trouble == self.trouble => {}
            Some(reason) => tracing::warn!(monitor = self.url.origin(), reason, "heartbeats have stopped"),
            None => tracing::info!(monitor = self.url.origin(), "heartbeats have resumed"),
        }
        self.trouble = trouble;
        NextRun::Every(if self.trouble.is_some() { self.every.min(RETRY_DELAY) } else { self.every })
    }
}
