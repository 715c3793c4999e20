#![allow(clippy::unwrap_used)]

//! Tests of one Prometheus controller, with a store in memory and a fake Prometheus.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Mutex, MutexGuard},
};

use async_trait::async_trait;
use cetcd_core::{
    Instance, InstanceId, Status,
    base::clock::SystemClock,
    desired::instance::{ClusterSpec, Hosting, Meta, MonitorSettings, Requests, Spec},
    effects::member::KeyPair,
    recorded::prometheus::{Prometheus, PrometheusPhase, PrometheusStatus},
};
use cetcd_prometheus::{DesiredPrometheus, JobTls, ManagedSettings, Observation, Proxy, Target};
use cetcd_runtime::Placement;
use cetcd_store::{
    Txn,
    memory::MemoryStore,
    records::{self, InstanceCertificates, PrometheusSecrets, Record},
    seal::MasterKey,
};
use tokio::sync::watch;

use super::*;
use crate::{CertificateDetails, PkiIssuer, Request};

const OURS: &str = "prom-abcd1234";

fn prom() -> PrometheusId {
    PrometheusId::parse(OURS).unwrap()
}

fn id() -> InstanceId {
    InstanceId::parse("etcd-abcd1234").unwrap()
}

/// A fake Prometheus. It keeps its last configuration, and reports those targets as scraped unless it has a problem.
#[derive(Default)]
struct FakePrometheus {
    given: Mutex<Option<DesiredPrometheus>>,
    problem: Mutex<Option<String>>,
    external: Vec<PrometheusId>,
    removed: Mutex<u32>,
    proxy: Mutex<Option<Proxy>>,
    /// How many addresses were given for a proxy, and how many of those turn out to be in use.
    addresses: Mutex<u16>,
    in_use: u16,
}

impl FakePrometheus {
    fn last(&self) -> MutexGuard<'_, Option<DesiredPrometheus>> {
        self.given.lock().unwrap()
    }
}

#[async_trait]
impl PrometheusRuntime for FakePrometheus {
    async fn ensure(&self, wanted: &DesiredPrometheus) -> cetcd_prometheus::Result<bool> {
        let changed = self.last().as_ref() != Some(wanted);
        *self.last() = Some(wanted.clone());
        Ok(changed)
    }

    async fn observe(&self, _: &PrometheusId, _: Option<&ManagedSettings>) -> Observation {
        let jobs: BTreeSet<_> =
            self.last().iter().flat_map(|given| &given.jobs).map(|job| job.instance.clone()).collect();
        let problem = self.problem.lock().unwrap().clone();
        let read =
            |instance: &InstanceId| Target { member: instance.member_name(0), up: Some(true), error: String::new() };
        let targets = jobs.iter().map(|instance| (instance.clone(), vec![read(instance)])).collect();
        let targets = if problem.is_some() { BTreeMap::new() } else { targets };
        Observation { problem, jobs, targets }
    }

    async fn grafana_problem(
        &self,
        _: &PrometheusId,
        _: std::net::SocketAddr,
    ) -> Option<cetcd_core::report::reason::Fact> {
        None
    }

    async fn remove(&self, _: &PrometheusId) -> cetcd_prometheus::Result<()> {
        *self.removed.lock().unwrap() += 1;
        *self.last() = None;
        Ok(())
    }

    fn addresses(&self, place: Placement) -> [SocketAddr; 2] {
        [place.client, place.peer]
    }

    async fn ensure_proxy(&self, wanted: Option<&Proxy>) -> cetcd_prometheus::Result<()> {
        if let Some(wanted) = wanted.filter(|wanted| wanted.listen.port() <= self.in_use) {
            return Err(cetcd_prometheus::Error::AddressInUse { address: wanted.listen });
        }
        *self.proxy.lock().unwrap() = wanted.cloned();
        Ok(())
    }

    fn free_proxy_address(&self) -> cetcd_prometheus::Result<SocketAddr> {
        let mut given = self.addresses.lock().unwrap();
        *given += 1;
        Ok(([127, 0, 0, 1], *given).into())
    }

    fn external_ids(&self) -> Vec<PrometheusId> {
        self.external.clone()
    }

    fn can_run(&self) -> bool {
        true
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

/// Returns consecutive numbers, so that no two values are the same.
#[derive(Default)]
struct Numbers(std::sync::atomic::AtomicU8);

impl Entropy for Numbers {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill_with(|| self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    }
}

struct Bench {
    world: PrometheusWorld,
    watchers: Arc<FakePrometheus>,
    following: tokio::task::JoinHandle<()>,
    _root: tempfile::TempDir,
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.following.abort();
    }
}

/// Issues real certificates, except for their lifetimes.
struct Issuer;

impl CertificateIssuer for Issuer {
    fn create_ca(&self, name: &str, now: jiff::Timestamp) -> crate::Result<KeyPair> {
        PkiIssuer::default().create_ca(name, now)
    }

    fn extend_ca(&self, authority: &KeyPair, now: jiff::Timestamp) -> crate::Result<KeyPair> {
        PkiIssuer::default().extend_ca(authority, now)
    }

    fn cross_sign(&self, former: &KeyPair, next: &KeyPair, now: jiff::Timestamp) -> crate::Result<String> {
        PkiIssuer::default().cross_sign(former, next, now)
    }

    fn issue_leaf(
        &self,
        authority: &KeyPair,
        request: &Request,
        key: Option<&str>,
        now: jiff::Timestamp,
    ) -> crate::Result<KeyPair> {
        PkiIssuer::default().issue_leaf(authority, request, key, now)
    }

    fn parse_certificate(&self, cert: &str) -> crate::Result<CertificateDetails> {
        PkiIssuer::default().parse_certificate(cert)
    }
}

impl Bench {
    async fn new(watchers: FakePrometheus) -> Self {
        let root = tempfile::tempdir().unwrap();
        let store: Arc<dyn Store> = Arc::new(MemoryStore::default());
        let (view, follow) = View::load_and_follow(Arc::clone(&store)).await.unwrap();
        let watchers = Arc::new(watchers);
        let world = PrometheusWorld {
            store,
            view,
            sealer: Sealer::new(&MasterKey::from_bytes([7; 32])),
            endpoints: endpoints(root.path()).await,
            issuer: Arc::new(Issuer),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(Numbers::default()),
            watchers: Arc::clone(&watchers) as Arc<dyn PrometheusRuntime>,
        };
        Self { world, watchers, following: tokio::spawn(follow), _root: root }
    }

    async fn write(&self, txn: Txn) {
        let outcome = self.world.store.txn(txn).await.unwrap();
        assert!(outcome.succeeded);
        self.world.view.wait_for_revision(outcome.revision).await;
    }

    async fn reconciliations(&self, controller: &mut PrometheusController) -> PrometheusOutcome {
        for _ in 0..20 {
            let proxy = proxy::reconcile(&self.world).await.unwrap();
            let kept = controller.reconcile().await.unwrap();
            self.world.view.wait_for_revision(self.world.store.range("/").await.unwrap().revision).await;
            if kept != PrometheusOutcome::Acted && proxy != PrometheusOutcome::Acted {
                return kept;
            }
        }
        panic!("it does not come to rest");
    }

    /// The client certificate and the CA with which the Prometheus scrapes the instance.
    fn presented(&self) -> JobTls {
        self.watchers.last().as_ref().unwrap().jobs[0].tls.clone().unwrap()
    }

    async fn status(&self) -> Option<PrometheusStatus> {
        let key = records::prometheus_status_key(&prom());
        let record: Option<Record<PrometheusStatus>> = records::get(self.world.store.as_ref(), &key).await.unwrap();
        record.map(|record| record.value)
    }

    /// Stores a Prometheus that cetcd runs, and an instance with one member for it to scrape.
    async fn watched(&self) -> Prometheus {
        let record = Prometheus {
            id: prom(),
            account: "1".to_owned(),
            region: "ap-guangzhou".to_owned(),
            created_at: jiff::Timestamp::UNIX_EPOCH,
            subnet_id: "subnet-abcd1234".to_owned(),
            retention_days: 10,
            grafana_user: "admin".to_owned(),
            deleting: false,
        };
        let secrets = PrometheusSecrets {
            password: "drawn".to_owned(),
            token: "token".to_owned(),
            grafana_password: "given".to_owned(),
        };
        let now = self.world.clock.now();
        let authority = self.world.issuer.create_ca("ca", now).unwrap();
        let certificates = InstanceCertificates::new(authority.clone(), authority.clone(), authority);
        let key = records::certificates_key(&id());
        let txn = Txn::new()
            .then(records::put_prometheus(&record))
            .then(records::put_prometheus_secrets(&self.world.sealer, &record.id, &secrets))
            .then(records::put_instance(&instance("1", Some(OURS))))
            .then(records::put_status(&id(), &Status::default()))
            .then(records::put_secret(&self.world.sealer, &key, &records::encode(&certificates)));
        self.write(txn).await;
        record
    }
}

fn instance(account: &str, prometheus: Option<&str>) -> Instance {
    Instance {
        id: id(),
        account: account.to_owned(),
        region: "ap-guangzhou".to_owned(),
        created_at: jiff::Timestamp::UNIX_EPOCH,
        generation: 1,
        spec: Spec {
            meta: Meta { name: "test".to_owned(), ..Meta::default() },
            cluster: ClusterSpec {
                vpc_id: "vpc-abcd1234".to_owned(),
                service_subnet_id: "subnet-abcd1234".to_owned(),
                subnet_ids: vec!["subnet-abcd1234".to_owned()],
                monitor: prometheus.map(|id| MonitorSettings { prometheus: Some(id.to_owned()) }),
                ..ClusterSpec::new(cetcd_core::EtcdVersion::new(3, 5, 16))
            },
            requests: Requests::default(),
            hosting: Hosting::Process,
        },
    }
}

/// These endpoints are only used to choose addresses.
async fn endpoints(root: &std::path::Path) -> Arc<dyn Endpoints> {
    let command = cetcd_runtime_process::CommandLine { program: "/bin/true".into(), arguments: Vec::new() };
    let mut options = cetcd_runtime_process::Options::new(root, cetcd_core::desired::network::Networks::default());
    options.addresses = cetcd_runtime_process::AddressMode::Ports;
    cetcd_runtime_process::ProcessEndpoints::open(options, command).await.unwrap()
}

#[tokio::test]
async fn one_is_placed_given_its_jobs_and_said_to_run() {
    let bench = Bench::new(FakePrometheus::default()).await;
    bench.watched().await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    assert_eq!(bench.reconciliations(&mut controller).await, PrometheusOutcome::Settled);
    let status = bench.status().await.unwrap();
    assert_eq!(status.phase, PrometheusPhase::Running);
    assert!(status.attached[&id()].are_all_up());
    let reserved = bench.world.store.range(records::ADDRESSES_PREFIX).await.unwrap().entries;
    assert_eq!(reserved.iter().filter(|entry| entry.value == OURS).count(), 2);
    let given = bench.watchers.last().clone().unwrap();
    assert_eq!((given.token.as_str(), given.jobs.len()), ("token", 1));
}

#[tokio::test]
async fn members_are_read_through_a_proxy_by_certificates_that_they_do_not_trust() {
    let bench = Bench::new(FakePrometheus { in_use: 2, ..FakePrometheus::default() }).await;
    bench.watched().await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    bench.reconciliations(&mut controller).await;
    let proxy = bench.watchers.proxy.lock().unwrap().clone().unwrap();
    assert_eq!(proxy.listen.port(), 3, "something else listened at the first two");
    let presented = bench.presented();
    assert_eq!(presented.ca, proxy.ca);
    let info = cetcd_pki::inspect(&presented.client.cert).unwrap();
    assert_eq!(info.common_name.as_deref(), Some(id().as_str()));
    let certificates = records::certificates(bench.world.store.as_ref(), &bench.world.sealer, &id()).await.unwrap();
    assert_ne!(certificates.unwrap().value.authority.cert, proxy.ca);

    bench.write(Txn::new().then(records::put_instance(&instance("1", None)))).await;
    bench.reconciliations(&mut controller).await;
    assert!(bench.watchers.proxy.lock().unwrap().is_none(), "no member is read through it any more");
    let reserved = bench.world.store.range(records::ADDRESSES_PREFIX).await.unwrap().entries;
    assert!(reserved.iter().all(|entry| entry.value == OURS), "{reserved:?}");
}

#[tokio::test]
async fn one_that_dies_is_said_to_be_abnormal_with_the_reason_until_it_serves_again() {
    let bench = Bench::new(FakePrometheus::default()).await;
    bench.watched().await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    bench.reconciliations(&mut controller).await;
    *bench.watchers.problem.lock().unwrap() = Some("its process has ended".to_owned());
    assert_eq!(bench.reconciliations(&mut controller).await, PrometheusOutcome::Waiting);
    let status = bench.status().await.unwrap();
    assert_eq!(
        (status.phase, status.reason.english()),
        (PrometheusPhase::Abnormal, "its process has ended".to_owned())
    );
    assert!(status.attached[&id()].are_all_up(), "what it reads is not known, which is no news");
    *bench.watchers.problem.lock().unwrap() = None;
    assert_eq!(bench.reconciliations(&mut controller).await, PrometheusOutcome::Settled);
    assert_eq!(bench.status().await.unwrap().phase, PrometheusPhase::Running);
}

#[tokio::test]
async fn what_is_detached_or_going_or_of_another_account_has_no_job() {
    let bench = Bench::new(FakePrometheus::default()).await;
    bench.watched().await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    let mut going = instance("1", Some(OURS));
    going.spec.requests.deleting = true;
    for other in [instance("1", None), going, instance("2", Some(OURS))] {
        bench.write(Txn::new().then(records::put_instance(&instance("1", Some(OURS))))).await;
        bench.reconciliations(&mut controller).await;
        assert!(bench.status().await.unwrap().attached.contains_key(&id()));
        bench.write(Txn::new().then(records::put_instance(&other))).await;
        bench.reconciliations(&mut controller).await;
        assert!(bench.watchers.last().as_ref().unwrap().jobs.is_empty());
        assert!(bench.status().await.unwrap().attached.is_empty());
    }
}

#[tokio::test]
async fn a_deleted_one_leaves_nothing() {
    let bench = Bench::new(FakePrometheus::default()).await;
    let record = bench.watched().await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    bench.reconciliations(&mut controller).await;
    let record = Prometheus { deleting: true, ..record };
    bench.write(Txn::new().then(records::put_prometheus(&record))).await;
    assert_eq!(bench.reconciliations(&mut controller).await, PrometheusOutcome::Gone);
    assert_eq!(*bench.watchers.removed.lock().unwrap(), 1);
    proxy::reconcile(&bench.world).await.unwrap();
    for prefix in [
        records::PROMETHEUS_PREFIX,
        records::PROMETHEUS_STATUS_PREFIX,
        "/prometheus-secrets/",
        records::ADDRESSES_PREFIX,
    ] {
        assert!(bench.world.store.range(prefix).await.unwrap().entries.is_empty(), "{prefix}");
    }
}

#[tokio::test]
async fn one_that_runs_elsewhere_is_given_a_token_and_its_jobs_and_is_forgotten_with_the_setting() {
    let bench = Bench::new(FakePrometheus { external: vec![prom()], ..FakePrometheus::default() }).await;
    bench.watched().await;
    bench
        .write(Txn::new().delete(records::prometheus_key(&prom())).delete(records::prometheus_secrets_key(&prom())))
        .await;
    let mut controller = PrometheusController::new(bench.world.clone(), prom());
    bench.reconciliations(&mut controller).await;
    let given = bench.watchers.last().clone().unwrap();
    assert!(given.ours.is_none() && given.token.len() == 32 && given.jobs.len() == 1);
    assert_eq!(bench.status().await.unwrap().phase, PrometheusPhase::Running);
    let none = PrometheusWorld { watchers: Arc::new(FakePrometheus::default()), ..bench.world.clone() };
    assert_eq!(PrometheusController::new(none, prom()).reconcile().await.unwrap(), PrometheusOutcome::Gone);
    assert_eq!(bench.status().await, None);
}
