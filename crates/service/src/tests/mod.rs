#![allow(clippy::unwrap_used, missing_docs)]

//! Tests the handlers on an in-memory store with its view. No controller runs, so the tests write statuses themselves.

mod accounts;
mod admission;
mod attributes;
mod auth;
mod authorize;
mod callers;
mod cam;
mod cancel;
mod certificates;
mod changes;
mod charge;
mod create;
mod credentials;
mod delete;
mod denies;
mod dry_run;
mod effects;
mod ending_access;
mod etcd_users;
mod events;
mod external;
mod health;
mod hibernation;
mod history;
mod inspect;
mod instances;
mod internet;
mod key_access;
mod metrics;
mod migration;
mod offers;
mod operations;
mod ownership;
mod permissions;
mod policies;
mod presets;
mod prometheus;
mod quota;
mod recover;
mod release;
mod restore;
mod rotate;
mod rpc_methods;
mod scope;
mod settings;
mod sign_in;
mod snapshots;
mod stale;
mod states;
mod tasks;
mod usage;
mod user_ca;

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use cetcd_api::{
    Action, Code, Error, Language, actions,
    structures::{EtcdAdvancedSettings, EtcdSecuritySettings, Filter},
};
use cetcd_core::{
    Clock, Entropy, EtcdVersion, Instance, InstanceId, Status, Task,
    base::running_time::RunningTime,
    desired::{
        instance::{RunConfig, Security},
        network::{Networks, Subnet, Vpc},
    },
    recorded::{
        backup::{Finding, Snapshot},
        status::{MemberPhase, MemberRecord, Phase},
    },
    report::condition::{Condition, ConditionKind},
};
use cetcd_store::{
    Entry, LeaseId, Range, Store, Txn, TxnOutcome, Watch,
    memory::MemoryStore,
    records,
    seal::{MasterKey, Sealer},
    view::View,
};
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use cetcd_fakes::{FakeCluster, FakeVersions};
use cetcd_monitor::Monitor;
use inspect::Clusters;

use crate::{
    Access, Accounts, BackupStorage, Context, Handler, KeyAccess, Limits, PrometheusCatalogue, Queues, RequestStore,
    Service, TokioTimer, TransferProgress, accounts::keys,
};

pub const ACCOUNT: &str = "100000000001";
pub const REGION: &str = "ap-guangzhou";

/// A service with its dependencies and a default caller.
pub struct Bench {
    pub service: Service,
    pub store: Arc<Racing>,
    pub sealer: Sealer,
    pub clusters: Arc<Clusters>,
    /// The progress of transfers, by object or restore.
    pub transfers: Arc<Mutex<HashMap<String, TransferProgress>>>,
    pub numbers: Arc<Numbers>,
    pub clock: Arc<ByHand>,
    following: tokio::task::JoinHandle<()>,
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.following.abort();
    }
}

impl Bench {
    pub async fn new() -> Self {
        Self::with_limit(5).await
    }

    pub async fn with_limit(instances_per_region: usize) -> Self {
        Self::with_limits(Limits { instances_per_region, ..Limits::default() }).await
    }

    pub async fn with_limits(limits: Limits) -> Self {
        Self::with(limits, PrometheusCatalogue::default()).await
    }

    pub async fn with(limits: Limits, prometheus: PrometheusCatalogue) -> Self {
        let store = Arc::new(Racing::default());
        let (view, follow) = View::load_and_follow(Arc::clone(&store) as Arc<dyn Store>).await.unwrap();
        let sealer = Sealer::new(&MasterKey::from_bytes([7; 32]));
        let numbers = Arc::new(Numbers::default());
        let clock = Arc::new(ByHand::default());
        let clusters = Arc::new(Clusters::default());
        let cluster = FakeCluster::new(Arc::clone(&clusters) as _);
        let transfers: Arc<Mutex<HashMap<String, TransferProgress>>> = Arc::default();
        keys::ensure_root(store.as_ref(), &Numbers::starting_at(1 << 40), &sealer, at(0)).await.unwrap();
        let accounts = Accounts::open(Arc::clone(&store) as Arc<dyn Store>, sealer.clone(), CancellationToken::new());
        let service = Service {
            images: Vec::new(),
            setup: cetcd_core::desired::production::Setup::default(),
            cluster_domain: cetcd_core::desired::network::DEFAULT_CLUSTER_DOMAIN.to_owned(),
            accounts: accounts.await.unwrap(),
            store: RequestStore::new(Arc::clone(&store) as Arc<dyn Store>),
            view: Arc::clone(&view),
            logins: Arc::new(cetcd_oidc::Providers::new(std::collections::BTreeMap::new(), "")),
            sealer: sealer.clone(),
            entropy: Arc::clone(&numbers) as Arc<dyn Entropy>,
            networks: Arc::new(networks()),
            regions: vec![REGION.to_owned(), "ap-shanghai".to_owned(), "on-premises".to_owned()],
            advisories: Vec::new(),
            versions: Arc::new(FakeVersions {
                installed: vec![EtcdVersion::new(3, 5, 16)],
                available: vec![EtcdVersion::new(3, 4, 23), EtcdVersion::new(3, 5, 16), EtcdVersion::new(3, 5, 16)],
            }),
            monitor: Monitor::new(
                Arc::clone(&view),
                cluster.clusters(),
                Arc::clone(&clock) as Arc<dyn Clock>,
                cetcd_monitor::Options::default(),
            ),
            clusters: cluster.clusters(),
            writer: cluster,
            logs: Arc::clone(&clusters) as _,
            clients: None,
            sites: Some(Arc::new(release::Sites)),
            tickets: Arc::default(),
            timer: Arc::new(TokioTimer),
            storage: Arc::new(Storage { transfers: Arc::clone(&transfers), ..Storage::default() }),
            history: None,
            buckets: crate::AllowedBuckets::default(),
            past: None,
            polls: Arc::default(),
            history_cache: Arc::default(),
            key_access: Some(KeyAccess::Write),
            clock: Arc::clone(&clock) as _,
            audit: None,
            alertmanager: None,
            limits,
            charging: crate::Charging::default(),
            routes: None,
            overlap_seconds: 3600,
            prometheus,
            queues: Queues::default(),
        };
        Self { service, store, sealer, clusters, transfers, numbers, clock, following: tokio::spawn(follow) }
    }

    /// Sends a request as the default caller.
    pub async fn ask<A: Action>(&self, request: A::Request) -> Result<A::Response, Error>
    where
        Service: Handler<A>,
    {
        self.ask_as::<A>(&context(), request).await
    }

    pub async fn ask_as<A: Action>(&self, context: &Context, request: A::Request) -> Result<A::Response, Error>
    where
        Service: Handler<A>,
    {
        self.service.run_internal_action::<A>(context, request).await
    }

    /// Creates an instance as the default caller.
    pub async fn made(&self) -> InstanceId {
        let answer = self.ask::<actions::CreateEtcdInstance>(creation()).await.unwrap();
        InstanceId::parse(&answer.instance_id).unwrap()
    }

    /// Creates an instance that serves its clients without TLS.
    pub async fn made_without_tls(&self) -> InstanceId {
        let security_settings = Some(EtcdSecuritySettings { https: Some(false), client_cert_auth: None });
        let advanced_settings = Some(EtcdAdvancedSettings { security_settings, ..Default::default() });
        let request = actions::CreateEtcdInstanceRequest { advanced_settings, ..creation() };
        InstanceId::parse(&self.ask::<actions::CreateEtcdInstance>(request).await.unwrap().instance_id).unwrap()
    }

    pub async fn instance(&self, id: &InstanceId) -> Instance {
        records::get(self.store.as_ref(), &records::instance_key(id)).await.unwrap().unwrap().value
    }

    /// Stops updating the view.
    pub fn stop_following(&self) {
        self.following.abort();
    }

    /// Writes records as the controller does, and waits until they show.
    pub async fn write(&self, txn: Txn) {
        let outcome = self.store.txn(txn).await.unwrap();
        assert!(outcome.succeeded);
        self.service.view.wait_for_revision(outcome.revision).await;
    }

    pub async fn set_status(&self, id: &InstanceId, status: &Status) {
        self.write(Txn::new().then(records::put_status(id, status))).await;
    }

    /// The only task of an instance.
    pub fn task(&self, id: &InstanceId) -> Arc<Task> {
        let tasks = self.service.view.tasks_of_instance(id);
        assert_eq!(tasks.len(), 1);
        Arc::clone(&tasks[0])
    }

    /// Everything in the store, to see that it does not change.
    pub async fn everything(&self) -> Vec<Entry> {
        self.store.range("").await.unwrap().entries
    }
}

/// An instance whose creation has finished.
pub async fn settled() -> (Bench, InstanceId) {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let mut task = Task::clone(&bench.task(&id));
    task.advance(task.steps.len(), at(1));
    bench.write(Txn::new().then(records::put_task(&task))).await;
    bench.set_status(&id, &running(3)).await;
    (bench, id)
}

/// A status of an instance that runs.
pub fn running(size: u8) -> Status {
    let run = RunConfig {
        version: EtcdVersion::new(3, 5, 16),
        security: Security::default(),
        auto_compaction: None,
        quota_bytes: 10_000_000_000,
        resources: None,
        limit_confirmations: 0,
        trust: 0,
        tuning: cetcd_core::desired::tuning::Tuning::default(),
        options: cetcd_core::desired::options::EtcdOptions::default(),
    };
    let member = |ordinal: u32| {
        let (subnet_id, zone) = ("subnet-abcd1234".to_owned(), format!("ap-guangzhou-{}", ordinal + 1));
        let at = [2379, 2380].map(|port| format!("127.0.1.{}:{port}", ordinal + 1).parse().unwrap());
        let placed = MemberRecord::new_pending(ordinal, subnet_id, zone, run.clone(), at);
        MemberRecord { phase: MemberPhase::Running, version: Some("3.5.16".to_owned()), ..placed }
    };
    Status {
        phase: Phase::Running,
        observed_generation: 1,
        conditions: [ConditionKind::MembersHealthy, ConditionKind::EndpointServing]
            .map(|kind| Condition::new(kind, true, "", at(0)))
            .to_vec(),
        endpoint: Some("127.0.1.100:2379".parse().unwrap()),
        members: (0..u32::from(size)).map(member).collect(),
        ..Status::default()
    }
}

pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + second).unwrap()
}

pub fn context() -> Context {
    Context {
        action: None,
        request_id: uuid::Uuid::nil(),
        account: ACCOUNT.into(),
        user: ACCOUNT.into(),
        secret_id: "AKIDtest".into(),
        access: Access::ROOT,
        region: REGION.into(),
        language: Language::En,
        source_ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
        now: at(0),
    }
}

pub fn context_at(second: i64) -> Context {
    Context { now: at(second), ..context() }
}

pub fn stranger() -> Context {
    Context { account: "100000000002".into(), user: "100000000002".into(), ..context() }
}

pub fn elsewhere() -> Context {
    Context { region: "ap-shanghai".into(), ..context() }
}

/// The shortest request that creates an instance.
pub fn creation() -> actions::CreateEtcdInstanceRequest {
    actions::CreateEtcdInstanceRequest {
        name: "orders".to_owned(),
        vpc_id: "vpc-abcd1234".to_owned(),
        service_subnet_id: "subnet-abcd1234".to_owned(),
        subnet_ids: vec!["subnet-abcd1234".to_owned(), "subnet-abcd2345".to_owned()],
        etcd_version: "v3.5.16".to_owned(),
        size: 3,
        ..Default::default()
    }
}

pub fn filter(name: &str, values: &[&str]) -> Filter {
    Filter { name: name.to_owned(), values: values.iter().map(|&value| value.to_owned()).collect() }
}

#[track_caller]
pub fn refusal<T: std::fmt::Debug>(answer: Result<T, Error>, code: Code) -> String {
    let error = answer.unwrap_err();
    assert_eq!(error.code(), code, "{error}");
    assert_ne!(error.message(Language::En), error.message(Language::Zh));
    error.message(Language::En).to_owned()
}

fn networks() -> Networks {
    let mut networks = Networks::default();
    let subnet = |id: &str| Subnet { id: id.to_owned(), zone: 1, ..Subnet::default() };
    networks.0.push(Vpc {
        id: "vpc-shanghai".to_owned(),
        region: Some("ap-shanghai".to_owned()),
        subnets: vec![subnet("subnet-shanghai")],
        ..Vpc::default()
    });
    networks
}

/// Backup storage in which every snapshot is found.
#[derive(Default)]
pub struct Storage {
    /// What a listing returns.
    pub snapshots: Vec<Snapshot>,
    /// The names of the snapshots that fail verification.
    pub damaged: Vec<String>,
    pub transfers: Arc<Mutex<HashMap<String, TransferProgress>>>,
}

#[async_trait]
impl BackupStorage for Storage {
    async fn is_possible_clone(&self) -> bool {
        false
    }

    async fn list(&self, instance: &InstanceId, bucket: Option<&str>) -> Result<Vec<Snapshot>, crate::ListingError> {
        let is_listed = |one: &&Snapshot| one.instance == *instance && one.bucket.as_deref() == bucket;
        Ok(self.snapshots.iter().filter(is_listed).cloned().collect())
    }

    async fn locate(&self, _: &Snapshot) -> Finding {
        Finding::At("file:///backups".to_owned())
    }

    async fn verify(&self, snapshot: &Snapshot) -> Result<(), crate::VerificationError> {
        if self.damaged.contains(&snapshot.name) {
            Err(crate::VerificationError("it is damaged".to_owned()))
        } else {
            Ok(())
        }
    }

    async fn analyze(&self, _: crate::AnalysisRequest) -> crate::AnalysisState {
        crate::AnalysisState::Waiting
    }

    fn transfer_progress(&self, what: &str) -> Option<TransferProgress> {
        self.transfers.lock().unwrap().get(what).copied()
    }
}

/// A manually set clock, in seconds after [`at`]`(0)`.
#[derive(Default)]
pub struct ByHand(pub std::sync::atomic::AtomicI64);

impl Clock for ByHand {
    fn now(&self) -> Timestamp {
        at(self.0.load(Ordering::Relaxed))
    }

    fn running_time(&self) -> RunningTime {
        RunningTime(self.now().as_second().unsigned_abs())
    }
}

/// Numbers that do not repeat (splitmix64).
#[derive(Default)]
pub struct Numbers(AtomicU64);

impl Numbers {
    pub const fn starting_at(state: u64) -> Self {
        Self(AtomicU64::new(state))
    }

    /// Resets the generator, so that it repeats its numbers.
    pub fn start_over(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

impl Entropy for Numbers {
    fn fill(&self, bytes: &mut [u8]) {
        for byte in bytes {
            let mut z = self.0.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
            z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            *byte = (z ^ (z >> 31)).to_le_bytes()[0];
        }
    }
}

/// An in-memory store that yields before every call, and loses races on demand.
#[derive(Default)]
pub struct Racing {
    inner: MemoryStore,
    /// The number of further transactions that lose a race: just before each, the keys whose revision it compares are
    /// rewritten.
    pub losses: AtomicUsize,
    /// Makes every transaction fail.
    pub refuses_writes: std::sync::atomic::AtomicBool,
}

#[async_trait]
impl Store for Racing {
    async fn get(&self, key: &str) -> cetcd_store::Result<Option<Entry>> {
        tokio::task::yield_now().await;
        self.inner.get(key).await
    }
    async fn range(&self, prefix: &str) -> cetcd_store::Result<Range> {
        tokio::task::yield_now().await;
        self.inner.range(prefix).await
    }
    async fn txn(&self, txn: Txn) -> cetcd_store::Result<TxnOutcome> {
        tokio::task::yield_now().await;
        if self.refuses_writes.load(Ordering::Relaxed) {
            return Err(cetcd_store::Error::Closed);
        }
        if self.losses.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok() {
            for compare in &txn.compare {
                if let cetcd_store::Compare::ModRevision { key, .. } = compare
                    && let Some(entry) = self.inner.get(key).await?
                {
                    self.inner.txn(Txn::new().put(key, entry.value)).await?;
                }
            }
        }
        self.inner.txn(txn).await
    }
    async fn watch(&self, prefix: &str, from_revision: u64) -> cetcd_store::Result<Watch> {
        self.inner.watch(prefix, from_revision).await
    }
    async fn grant(&self, ttl: Duration) -> cetcd_store::Result<LeaseId> {
        self.inner.grant(ttl).await
    }
    async fn keep_alive(&self, id: LeaseId) -> cetcd_store::Result<()> {
        self.inner.keep_alive(id).await
    }
    async fn revoke(&self, id: LeaseId) -> cetcd_store::Result<()> {
        self.inner.revoke(id).await
    }
}
