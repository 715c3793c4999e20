//! Posts to each webhook the firing and resolved alerts that it has not received yet.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cetcd_core::{Backoff, Clock, report::condition::ConditionKind};
use cetcd_driver::{Driver, NextRun, OnStop, Task};
use cetcd_store::{
    Store, Txn,
    records::{self, ALERTS_PREFIX},
};
use jiff::Timestamp;
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    Alert, AlertMetrics, Error, Webhook,
    payload::{alertmanager_body, webhook_body},
    post::{PostError, WebhookTransport},
    resolved::{Record, ResolvedAlert},
    source::Source,
};

/// The timing of deliveries.
#[derive(Debug, Clone)]
pub struct Options {
    /// How often the firing alerts are checked.
    pub every: Duration,
    /// The first backoff after a failed delivery. It doubles up to `longest_pause`.
    pub shortest_pause: Duration,
    /// The longest pause.
    pub longest_pause: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            every: Duration::from_secs(2),
            shortest_pause: Duration::from_secs(1),
            longest_pause: Duration::from_mins(5),
        }
    }
}

/// The services that a delivery uses.
#[derive(Clone)]
pub struct Dependencies {
    /// Provides the firing alerts.
    pub source: Arc<dyn Source>,
    /// Keeps the record of what each webhook has received.
    pub store: Arc<dyn Store>,
    /// The HTTP transport.
    pub post: Arc<dyn WebhookTransport>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The delivery metrics.
    pub metrics: AlertMetrics,
    /// The service's URL for links in notifications, without a trailing slash.
    pub url: String,
}

/// How long a running delivery may continue at shutdown. A notification that was received but not recorded is sent
/// again after the next start.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// An Alertmanager keeps alerts in memory only, so those that fire are posted again this often.
const RESEND_INTERVAL: Duration = Duration::from_mins(1);
/// The number of alerts in one such request.
const RESEND_BATCH_SIZE: usize = 100;

/// Delivers to all webhooks.
pub struct Deliveries {
    dependencies: Dependencies,
    webhooks: Vec<Webhook>,
    options: Options,
}

impl Deliveries {
    /// Each webhook gets its own task, so an unreachable one does not delay the others.
    pub fn new(dependencies: Dependencies, webhooks: Vec<Webhook>, options: Options) -> Self {
        Self { dependencies, webhooks, options }
    }

    /// Runs until cancelled.
    pub async fn run(self, cancel: CancellationToken) {
        if let Err(error) = self.prune_removed_webhooks().await {
            tracing::warn!(%error, "cannot delete the delivery records of removed webhooks");
        }
        let mut all = JoinSet::new();
        for (place, webhook) in self.webhooks.into_iter().enumerate() {
            let delivery = Delivery::new(self.dependencies.clone(), webhook, place, cancel.clone());
            let options = self.options.clone();
            let delivering = move || DeliveryTask {
                delivery: delivery.clone(),
                options: options.clone(),
                loaded: false,
                repeat_at: Instant::now(),
            };
            let driver = Driver::new("alert delivery", delivering).on_stop(OnStop::FinishWithin(SHUTDOWN_GRACE_PERIOD));
            all.spawn(driver.run(cancel.clone()));
        }
        all.join_all().await;
    }

    /// Deletes the delivery records of webhooks that are no longer configured.
    async fn prune_removed_webhooks(&self) -> Result<(), Error> {
        let known: Vec<String> = self.webhooks.iter().map(Webhook::url_hash).collect();
        for entry in self.dependencies.store.range(ALERTS_PREFIX).await?.entries {
            let webhook = entry.key[ALERTS_PREFIX.len()..].split(['/', '+']).next().unwrap_or_default();
            if !known.iter().any(|known| known == webhook) {
                self.dependencies.store.txn(Txn::new().delete(entry.key)).await?;
            }
        }
        Ok(())
    }
}

/// The background task of one webhook.
struct DeliveryTask {
    delivery: Delivery,
    options: Options,
    /// Whether the delivery records were read from the store.
    loaded: bool,
    /// When an Alertmanager gets the firing alerts again.
    repeat_at: Instant,
}

impl Task for DeliveryTask {
    async fn step(&mut self) -> NextRun {
        let retry = NextRun::Retry(Backoff::new(self.options.shortest_pause, self.options.longest_pause));
        if !self.loaded
            && let Err(error) = self.delivery.load().await
        {
            tracing::warn!(%error, "cannot read the webhook delivery records, will retry");
            return retry;
        }
        self.loaded = true;
        let all_reported = self.delivery.reconcile().await;
        if self.delivery.webhook.is_alertmanager
            && Instant::now() >= self.repeat_at
            && self.delivery.resend_firing().await
        {
            self.repeat_at = Instant::now() + RESEND_INTERVAL;
        }
        self.delivery.resend_resolved().await;
        if all_reported { NextRun::After(self.options.every) } else { retry }
    }
}

/// The delivery state of one webhook.
#[derive(Clone)]
struct Delivery {
    dependencies: Dependencies,
    webhook: Webhook,
    place: usize,
    /// The alerts that the webhook has received as firing and not yet as resolved, by key.
    posted: BTreeMap<String, Alert>,
    /// The resolved alerts that are still being resent to an Alertmanager, by key.
    resolved: BTreeMap<String, ResolvedAlert>,
    /// The receiver's clock in its latest response.
    receiver_time: Option<Timestamp>,
    cancel: CancellationToken,
}

impl Delivery {
    fn new(dependencies: Dependencies, webhook: Webhook, place: usize, cancel: CancellationToken) -> Self {
        let (posted, resolved) = Default::default();
        Self { dependencies, webhook, place, posted, resolved, receiver_time: None, cancel }
    }

    fn store_key_prefix(&self) -> String {
        format!("{ALERTS_PREFIX}{}", self.webhook.url_hash())
    }

    /// Release 0.7.0 delivers nothing if a record in the webhook's folder has a kind that it does not know. Those
    /// records are kept beside the folder, where that release only prunes them.
    fn store_key(&self, alert: &Alert) -> String {
        let is_newer = matches!(alert.kind, ConditionKind::InstanceStable | ConditionKind::OldConnectionsClosed);
        let separator = if is_newer { '+' } else { '/' };
        format!("{}{separator}{}", self.store_key_prefix(), alert.key())
    }

    async fn load(&mut self) -> Result<(), Error> {
        for entry in self.dependencies.store.range(&self.store_key_prefix()).await?.entries {
            self.mark_delivered(records::decode(&entry)?.value);
        }
        Ok(())
    }

    /// Notes that the receiver was told about an alert. An alert is in `posted` or in `resolved`, never in both.
    fn mark_delivered(&mut self, Record { alert, ended }: Record) {
        let key = alert.key();
        self.posted.remove(&key);
        self.resolved.remove(&key);
        match ended {
            None => drop(self.posted.insert(key, alert)),
            Some(ended) if self.webhook.is_alertmanager => {
                drop(self.resolved.insert(key, ResolvedAlert::new(alert, ended)));
            }
            Some(_) => {}
        }
    }

    /// Writes to the delivery records. If that fails, delivery continues from memory, and a restart repeats a notification.
    async fn write_records(&self, txn: Txn) {
        if let Err(error) = self.dependencies.store.txn(txn).await {
            tracing::warn!(%error, "cannot record the delivery of an alert");
        }
    }

    /// Posts the new and the resolved alerts. Returns false if any remains undelivered.
    async fn reconcile(&mut self) -> bool {
        let now = self.dependencies.clock.now();
        let firing: BTreeMap<String, Alert> =
            self.dependencies.source.firing(now).into_iter().map(|alert| (alert.key(), alert)).collect();
        // A resent alert names the present cause and step.
        for (key, posted) in &mut self.posted {
            if let Some(current) = firing.get(key) {
                *posted = Alert { since: posted.since, ..current.clone() };
            }
        }

        let over = self
            .posted
            .values()
            .filter(|alert| !firing.contains_key(&alert.key()) && self.dependencies.source.is_resolved(alert, now));
        let mut due: Vec<(Alert, Option<Timestamp>)> = over.map(|alert| (alert.clone(), Some(now))).collect();
        due.extend(
            firing.into_iter().filter(|(key, _)| !self.posted.contains_key(key)).map(|(_, alert)| (alert, None)),
        );
        let mut waiting = due.len();
        self.dependencies.metrics.set_waiting(self.place, waiting);
        for (alert, ended) in due {
            if self.cancel.is_cancelled() {
                break;
            }
            match self.post_alert(alert, ended).await {
                Ok(()) => waiting -= 1,
                Err(PostError::Unreachable(_)) => break,
                // The webhook may still accept the others.
                Err(PostError::Refused(_)) => {}
            }
        }
        self.dependencies.metrics.set_waiting(self.place, waiting);
        waiting == 0
    }

    /// Posts all firing alerts again. Returns whether that succeeded.
    async fn resend_firing(&self) -> bool {
        let Dependencies { clock, post, metrics, url, .. } = &self.dependencies;
        for some in self.posted.values().collect::<Vec<_>>().chunks(RESEND_BATCH_SIZE) {
            let text = alertmanager_body(some.iter().map(|alert| (*alert, None)), clock.now(), url).to_string();
            if let Err(error) = post.post(&self.webhook, text.into()).await {
                metrics.count_attempt(self.place, "failure");
                tracing::warn!(webhook = self.webhook.origin(), %error, "cannot resend the firing alerts");
                return false;
            }
        }
        true
    }

    /// Resends the resolved alerts that are due, and forgets each one after its last resend.
    async fn resend_resolved(&mut self) {
        let due: Vec<String> =
            self.resolved.iter().filter(|(_, one)| one.is_due()).map(|(key, _)| key.clone()).collect();
        for keys in due.chunks(RESEND_BATCH_SIZE) {
            if self.cancel.is_cancelled() {
                return;
            }
            let Dependencies { clock, post, metrics, url, .. } = &self.dependencies;
            let alerts = keys.iter().filter_map(|key| self.resolved.get(key));
            let text = alertmanager_body(
                alerts.map(|one| (&one.alert, Some(one.ends_at(self.receiver_time)))),
                clock.now(),
                url,
            );
            match post.post(&self.webhook, text.to_string().into()).await {
                Ok(time) => self.receiver_time = time,
                Err(error) => {
                    metrics.count_attempt(self.place, "failure");
                    tracing::warn!(webhook = self.webhook.origin(), %error, "cannot resend the resolved alerts");
                    return;
                }
            }
            for key in keys {
                if !self.resolved.get_mut(key).is_some_and(ResolvedAlert::schedule_next)
                    && let Some(finished) = self.resolved.remove(key)
                {
                    self.write_records(Txn::new().delete(self.store_key(&finished.alert))).await;
                }
            }
        }
    }

    async fn post_alert(&mut self, alert: Alert, ended: Option<Timestamp>) -> Result<(), PostError> {
        let Dependencies { clock, post, url, .. } = &self.dependencies;
        let text = if self.webhook.is_alertmanager {
            alertmanager_body([(&alert, ended)], clock.now(), url)
        } else {
            webhook_body(&alert, ended, url)
        };
        let outcome = post.post(&self.webhook, Bytes::from(text.to_string())).await;
        let (instance, kind) = (&alert.instance, alert.kind.as_str());
        let what = if ended.is_some() { "resolved" } else { "firing" };
        match outcome {
            Ok(time) => self.receiver_time = time,
            Err(error) => {
                self.dependencies.metrics.count_attempt(self.place, "failure");
                let webhook = self.webhook.origin();
                tracing::warn!(%instance, kind, what, webhook, %error, "cannot deliver an alert, will retry");
                return Err(error);
            }
        }
        self.dependencies.metrics.count_attempt(self.place, "success");
        tracing::info!(%instance, kind, what, webhook = self.webhook.origin(), "delivered an alert");
        let key = self.store_key(&alert);
        let record = Record { alert, ended };
        let is_finished = ended.is_some() && !self.webhook.is_alertmanager;
        self.write_records(if is_finished {
            Txn::new().delete(key)
        } else {
            Txn::new().put(key, records::encode(&record))
        })
        .await;
        self.mark_delivered(record);
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests;
