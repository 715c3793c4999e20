//! Tests of alert delivery, including restarts and unreachable webhooks.

#![allow(clippy::unwrap_used)]

use std::sync::Mutex;

use async_trait::async_trait;
use cetcd_core::{
    InstanceId,
    report::condition::{ConditionKind, Severity},
};
use cetcd_store::memory::MemoryStore;
use http::StatusCode;
use serde_json::Value;
use tokio::task::JoinHandle;

use super::*;

/// An alert for `etcd-abcd1234`.
pub(crate) fn alert(kind: ConditionKind) -> Alert {
    Alert {
        title: String::new(),
        advice: "the step".to_owned(),
        instance: InstanceId::parse("etcd-abcd1234").unwrap(),
        name: "orders".to_owned(),
        account: "100000000001".to_owned(),
        region: "ap-guangzhou".to_owned(),
        kind,
        severity: kind.severity(),
        since: Timestamp::from_second(1).unwrap(),
        reason: "why".to_owned(),
    }
}

/// A source whose alerts the test sets.
#[derive(Default)]
struct Truth {
    firing: Mutex<Vec<Alert>>,
    /// If set, no alert counts as resolved, even if it is not firing.
    unsure: Mutex<bool>,
}

impl Source for Truth {
    fn firing(&self, _now: Timestamp) -> Vec<Alert> {
        self.firing.lock().unwrap().clone()
    }

    fn is_resolved(&self, _alert: &Alert, _now: Timestamp) -> bool {
        !*self.unsure.lock().unwrap()
    }
}

/// A fake webhook that can be made to fail.
#[derive(Default)]
struct Receiver {
    heard: Mutex<Vec<(String, String)>>,
    answer: Mutex<Option<PostError>>,
    tries: Mutex<usize>,
    /// The delay between receiving a request and responding.
    slow: Mutex<Duration>,
    /// The `Date` of its responses.
    time: Mutex<Option<Timestamp>>,
}

#[async_trait]
impl WebhookTransport for Receiver {
    async fn post(&self, _webhook: &Webhook, body: Bytes) -> Result<Option<Timestamp>, PostError> {
        *self.tries.lock().unwrap() += 1;
        if let Some(error) = self.answer.lock().unwrap().clone() {
            return Err(error);
        }
        let body: Value = serde_json::from_slice(&body).unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let heard = match body.get(0) {
            Some(alert) => (text(&alert["endsAt"]), text(&alert["labels"]["condition"])),
            None => (text(&body["status"]), text(&body["commonLabels"]["condition"])),
        };
        self.heard.lock().unwrap().push(heard);
        let slow = *self.slow.lock().unwrap();
        tokio::time::sleep(slow).await;
        Ok(*self.time.lock().unwrap())
    }
}

struct At;

impl Clock for At {
    fn now(&self) -> Timestamp {
        Timestamp::from_second(100).unwrap()
    }
}

struct Bench {
    truth: Arc<Truth>,
    receiver: Arc<Receiver>,
    store: Arc<MemoryStore>,
    metrics: AlertMetrics,
}

impl Bench {
    fn new() -> Self {
        let (truth, receiver, metrics) = Default::default();
        Self { truth, receiver, store: Arc::new(MemoryStore::default()), metrics }
    }

    fn dependencies(&self) -> Dependencies {
        Dependencies {
            source: Arc::clone(&self.truth) as _,
            store: Arc::clone(&self.store) as _,
            post: Arc::clone(&self.receiver) as _,
            clock: Arc::new(At),
            metrics: self.metrics.clone(),
            url: String::new(),
        }
    }

    /// A delivery that has just started.
    async fn delivery(&self) -> Delivery {
        let webhook = Webhook::parse("http://127.0.0.1:9/hook").unwrap();
        let mut delivery = Delivery::new(self.dependencies(), webhook, 0, CancellationToken::new());
        delivery.load().await.unwrap();
        delivery
    }

    /// Runs deliveries to one webhook until they are cancelled.
    fn run(&self) -> (CancellationToken, JoinHandle<()>) {
        self.run_for(Webhook::parse("http://127.0.0.1:9/hook").unwrap())
    }

    fn run_for(&self, webhook: Webhook) -> (CancellationToken, JoinHandle<()>) {
        let cancel = CancellationToken::new();
        let deliveries = Deliveries::new(self.dependencies(), vec![webhook], Options::default());
        (cancel.clone(), tokio::spawn(deliveries.run(cancel)))
    }

    fn fires(&self, kinds: &[ConditionKind]) {
        *self.truth.firing.lock().unwrap() = kinds.iter().map(|kind| alert(*kind)).collect();
    }

    fn heard(&self) -> Vec<(String, String)> {
        std::mem::take(&mut self.receiver.heard.lock().unwrap())
    }
}

fn heard(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|(status, kind)| ((*status).to_owned(), (*kind).to_owned())).collect()
}

#[tokio::test]
async fn what_fires_is_reported_once_and_its_end_once() {
    let bench = Bench::new();
    let mut delivery = bench.delivery().await;
    bench.fires(&[ConditionKind::Quorum, ConditionKind::MembersHealthy]);
    assert!(delivery.reconcile().await && delivery.reconcile().await);
    assert_eq!(bench.heard(), heard(&[("firing", "MembersHealthy"), ("firing", "Quorum")]));
    bench.fires(&[ConditionKind::MembersHealthy]);
    assert!(delivery.reconcile().await && delivery.reconcile().await);
    assert_eq!(bench.heard(), heard(&[("resolved", "Quorum")]));
    assert_eq!(bench.metrics.count(0, "success"), 3);
}

#[tokio::test]
async fn a_restart_repeats_nothing_and_loses_no_end() {
    let bench = Bench::new();
    bench.fires(&[ConditionKind::Quorum]);
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard().len(), 1);
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard(), []);
    bench.fires(&[]);
    *bench.truth.unsure.lock().unwrap() = true;
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard(), [], "what is not known is not over");
    *bench.truth.unsure.lock().unwrap() = false;
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard(), heard(&[("resolved", "Quorum")]));
    assert_eq!(bench.store.range(ALERTS_PREFIX).await.unwrap().entries, []);
}

#[tokio::test]
async fn one_that_gets_worse_is_another_alert() {
    let bench = Bench::new();
    let mut delivery = bench.delivery().await;
    for severity in [Severity::Info, Severity::Critical] {
        *bench.truth.firing.lock().unwrap() = vec![Alert { severity, ..alert(ConditionKind::QuotaLeft) }];
        assert!(delivery.reconcile().await);
    }
    let quota = "QuotaLeft";
    assert_eq!(bench.heard(), heard(&[("firing", quota), ("resolved", quota), ("firing", quota)]));
}

#[tokio::test]
async fn a_webhook_that_is_away_hears_later_what_is_true_then() {
    let bench = Bench::new();
    let mut delivery = bench.delivery().await;
    bench.fires(&[ConditionKind::Quorum, ConditionKind::MembersHealthy, ConditionKind::DiskFast]);
    *bench.receiver.answer.lock().unwrap() = Some(PostError::Unreachable("refused".to_owned()));
    assert!(!delivery.reconcile().await);
    assert_eq!(*bench.receiver.tries.lock().unwrap(), 1, "the others are not tried in vain");
    assert_eq!(bench.metrics.count(0, "failure"), 1);
    bench.fires(&[ConditionKind::DiskFast]);
    *bench.receiver.answer.lock().unwrap() = None;
    assert!(delivery.reconcile().await);
    assert_eq!(bench.heard(), heard(&[("firing", "DiskFast")]));
}

#[tokio::test]
async fn one_that_is_refused_keeps_no_other_from_being_reported() {
    let bench = Bench::new();
    let mut delivery = bench.delivery().await;
    bench.fires(&[ConditionKind::Quorum, ConditionKind::MembersHealthy]);
    *bench.receiver.answer.lock().unwrap() = Some(PostError::Refused(StatusCode::BAD_REQUEST));
    assert!(!delivery.reconcile().await);
    assert_eq!(*bench.receiver.tries.lock().unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn pauses_grow_while_a_webhook_is_away() {
    let bench = Bench::new();
    bench.fires(&[ConditionKind::Quorum]);
    *bench.receiver.answer.lock().unwrap() = Some(PostError::Unreachable("refused".to_owned()));
    let (cancel, running) = bench.run();
    // Tries at 0, 1, 3, 7, 15, 31, 63 s.
    tokio::time::sleep(Duration::from_secs(64)).await;
    assert_eq!(*bench.receiver.tries.lock().unwrap(), 7);
    cancel.cancel();
    running.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn what_is_received_while_the_service_stops_is_not_sent_again() {
    let bench = Bench::new();
    bench.fires(&[ConditionKind::Quorum]);
    *bench.receiver.slow.lock().unwrap() = Duration::from_secs(1);
    let (cancel, running) = bench.run();
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(bench.heard(), heard(&[("firing", "Quorum")]));
    cancel.cancel();
    running.await.unwrap();
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard(), []);
}

#[tokio::test]
async fn what_a_former_webhook_received_is_forgotten() {
    let bench = Bench::new();
    bench.fires(&[ConditionKind::Quorum]);
    assert!(bench.delivery().await.reconcile().await);
    let deliveries = Deliveries::new(bench.dependencies(), Vec::new(), Options::default());
    deliveries.prune_removed_webhooks().await.unwrap();
    assert_eq!(bench.store.range(ALERTS_PREFIX).await.unwrap().entries, []);
}

/// The `endsAt` of a firing alert, and of one that was resolved, by the clock [`At`].
const FIRING: &str = "1970-01-02T00:01:40Z";
const RESOLVED: &str = "1970-01-01T00:01:40Z";

fn alertmanager() -> Webhook {
    Webhook::parse("http://127.0.0.1:9").unwrap().alertmanager_alerts_endpoint()
}

impl Bench {
    /// Returns the `endsAt` of each alert that the Alertmanager receives in the next `seconds`.
    async fn ends_within(&self, seconds: u64) -> Vec<String> {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        self.heard().into_iter().map(|(end, _)| end).collect()
    }

    /// Starts delivery to an Alertmanager, and returns one second after an alert was first sent as resolved.
    async fn resolve_one(&self) -> (CancellationToken, JoinHandle<()>) {
        self.fires(&[ConditionKind::Quorum]);
        let running = self.run_for(alertmanager());
        self.ends_within(1).await;
        self.fires(&[]);
        assert_eq!(self.ends_within(2).await, [RESOLVED]);
        running
    }
}

#[tokio::test(start_paused = true)]
async fn alertmanager_gets_firing_alerts_every_minute() {
    let bench = Bench::new();
    let _running = bench.run_for(alertmanager());
    bench.ends_within(1).await;
    bench.fires(&[ConditionKind::Quorum]);
    assert_eq!(bench.ends_within(130).await, [FIRING; 3]);
}

#[tokio::test(start_paused = true)]
async fn alertmanager_gets_resolved_alerts_for_five_minutes() {
    let bench = Bench::new();
    let _running = bench.resolve_one().await;
    // After 2, 4, 8, 16, 32, 64, 124, 184 and 244 seconds.
    assert_eq!(bench.ends_within(300).await, [RESOLVED; 9]);
    assert_eq!(bench.ends_within(600).await, [""; 0]);
    assert_eq!(bench.store.range(ALERTS_PREFIX).await.unwrap().entries, []);
}

#[tokio::test(start_paused = true)]
async fn resent_alert_ends_by_the_alertmanagers_clock() {
    let bench = Bench::new();
    *bench.receiver.time.lock().unwrap() = Some(Timestamp::from_second(40).unwrap());
    let _running = bench.resolve_one().await;
    assert_eq!(bench.ends_within(2).await, ["1970-01-01T00:00:40Z"]);
}

#[tokio::test(start_paused = true)]
async fn resending_continues_after_a_restart() {
    let bench = Bench::new();
    let (cancel, running) = bench.resolve_one().await;
    cancel.cancel();
    running.await.unwrap();
    let _running = bench.run_for(alertmanager());
    assert_eq!(bench.ends_within(3).await, [RESOLVED]);
}

#[tokio::test(start_paused = true)]
async fn resending_outlasts_an_alertmanager_outage() {
    let bench = Bench::new();
    let _running = bench.resolve_one().await;
    *bench.receiver.answer.lock().unwrap() = Some(PostError::Unreachable("refused".to_owned()));
    bench.ends_within(600).await;
    *bench.receiver.answer.lock().unwrap() = None;
    assert_eq!(bench.ends_within(600).await, [RESOLVED]);
}

#[tokio::test(start_paused = true)]
async fn alert_that_fires_again_is_not_resent_as_resolved() {
    let bench = Bench::new();
    let _running = bench.resolve_one().await;
    bench.fires(&[ConditionKind::Quorum]);
    assert_eq!(bench.ends_within(70).await, [FIRING; 2]);
}

#[test]
fn record_of_a_firing_alert_is_the_bare_alert() {
    let stored = records::encode(&alert(ConditionKind::Quorum));
    let record: Record = serde_json::from_slice(&stored).unwrap();
    assert_eq!((record.ended, records::encode(&record)), (None, stored));
}

#[tokio::test]
async fn newer_kind_survives_a_restart_outside_the_webhooks_folder() {
    let bench = Bench::new();
    bench.fires(&[ConditionKind::InstanceStable]);
    let mut delivery = bench.delivery().await;
    assert!(delivery.reconcile().await);
    let folder = format!("{}/", delivery.store_key_prefix());
    assert_eq!(bench.store.range(&folder).await.unwrap().entries, []);

    bench.fires(&[]);
    assert!(bench.delivery().await.reconcile().await);
    assert_eq!(bench.heard(), heard(&[("firing", "InstanceStable"), ("resolved", "InstanceStable")]));
}

#[tokio::test]
async fn changed_advice_is_kept_for_resending_and_notifies_nobody() {
    let bench = Bench::new();
    let mut delivery = bench.delivery().await;
    for advice in ["first", "second"] {
        *bench.truth.firing.lock().unwrap() = vec![Alert { advice: advice.to_owned(), ..alert(ConditionKind::Quorum) }];
        assert!(delivery.reconcile().await);
    }

    assert_eq!(bench.heard(), heard(&[("firing", "Quorum")]));
    assert_eq!(delivery.posted.values().next().unwrap().advice, "second");
}
