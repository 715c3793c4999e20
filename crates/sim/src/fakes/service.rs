//! The real handlers, wired to the simulated world.

use std::{collections::BTreeMap, sync::Arc, task::Poll, time::Duration};

use async_trait::async_trait;
use cetcd_backup_storage::Backups;
use cetcd_cluster::{ClusterMember, MemberStatus, Target};
use cetcd_controller::World;
use cetcd_core::{
    Instance, InstanceId,
    effects::{
        member::{LogPage, LogRange, MemberSpec},
        release::{ProcessSite, Site},
    },
    recorded::backup::{Finding, Snapshot, TroubleKind},
};
use cetcd_fakes::{FakeCluster, FakeVersions, Responses, no_response};
use cetcd_monitor::Monitor;
use cetcd_service::{
    Accounts, BackupStorage, Charging, KeyAccess, Limits, LogError, MemberLogs, MemberSites, PrometheusCatalogue,
    Queues, RequestStore, Service, SiteError, Timer, TransferProgress,
};
use cetcd_store::{Store, view::View};
use futures::{FutureExt, future::BoxFuture};
use jiff::SignedDuration;

use super::{SimBackups, SimEtcd, VERSIONS, etcd::to_cluster_member, store::MEMORY_STORE_NEVER_WAITS};
use crate::Sim;

pub(crate) const REGION: &str = "ap-guangzhou";

/// How long an instance is kept after its lease has expired.
pub(crate) const RETENTION_AFTER_EXPIRY: SignedDuration = SignedDuration::from_secs(60);

/// Returns the handlers, and the future that keeps their view current. Their reads and writes of the store pass the
/// gate.
/// The view bypasses the gate, because in production it is in memory.
pub(crate) fn service(sim: &Sim, world: &World) -> (Service, BoxFuture<'static, ()>) {
    let memory: Arc<dyn Store> = Arc::new(sim.store().clone());
    let (view, follow) =
        View::load_and_follow(Arc::clone(&memory)).now_or_never().and_then(Result::ok).expect(MEMORY_STORE_NEVER_WAITS);
    let accounts = Accounts::load(memory, world.sealer.clone())
        .now_or_never()
        .and_then(Result::ok)
        .expect(MEMORY_STORE_NEVER_WAITS);
    let outside = Arc::new(HandlerDependencies(sim.clone()));
    let cluster = FakeCluster::new(Arc::clone(&outside) as _);
    let options = cetcd_monitor::Options::default();
    let service = Service {
        store: RequestStore::new(Arc::clone(&world.store)),
        monitor: Monitor::new(Arc::clone(&view), cluster.clusters(), Arc::clone(&world.clock), options),
        view,
        accounts,
        logins: Arc::new(cetcd_oidc::Providers::new(BTreeMap::new(), "")),
        sealer: world.sealer.clone(),
        entropy: Arc::clone(&world.entropy),
        timer: Arc::clone(&outside) as _,
        networks: Arc::clone(&world.networks),
        regions: vec![REGION.to_owned()],
        advisories: Vec::new(),
        versions: Arc::new(FakeVersions::all_installed(&[&VERSIONS[..], &[crate::downgrade::NEXT_MINOR]].concat())),
        images: Vec::new(),
        setup: cetcd_core::desired::production::Setup::default(),
        cluster_domain: cetcd_core::desired::network::DEFAULT_CLUSTER_DOMAIN.to_owned(),
        clusters: cluster.clusters(),
        writer: cluster,
        logs: Arc::clone(&outside) as _,
        clients: None,
        sites: Some(Arc::clone(&outside) as _),
        storage: outside,
        history: None,
        buckets: cetcd_service::AllowedBuckets::default(),
        past: None,
        polls: Arc::default(),
        history_cache: Arc::default(),
        key_access: Some(KeyAccess::Off),
        clock: Arc::clone(&world.clock),
        audit: None,
        alertmanager: None,
        tickets: Arc::default(),
        limits: Limits {
            instances_per_region: 8,
            public_ports: 8,
            public_ports_per_account: Some(0),
            ..Limits::default()
        },
        charging: Charging { keep: RETENTION_AFTER_EXPIRY, ..Charging::default() },
        routes: None,
        overlap_seconds: 3600,
        prometheus: PrometheusCatalogue::default(),
        queues: Queues::default(),
    };
    (service, follow.boxed())
}

/// The handlers' dependencies other than the store.
struct HandlerDependencies(Sim);

#[async_trait]
impl Timer for HandlerDependencies {
    async fn sleep(&self, duration: Duration) {
        let until = self.0.state().now.saturating_add(duration.as_millis().try_into().unwrap_or(i64::MAX));
        // The schedule polls every request in turn, so no waker is needed.
        std::future::poll_fn(|_| if self.0.state().now < until { Poll::Pending } else { Poll::Ready(()) }).await;
    }
}

#[async_trait]
impl BackupStorage for HandlerDependencies {
    async fn is_possible_clone(&self) -> bool {
        false
    }

    async fn list(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
    ) -> Result<Vec<Snapshot>, cetcd_service::ListingError> {
        SimBackups(self.0.clone())
            .list_snapshots(instance, bucket)
            .await
            .map_err(|error| cetcd_service::ListingError(error.into()))
    }

    async fn locate(&self, snapshot: &Snapshot) -> Finding {
        match SimBackups(self.0.clone()).locate(std::slice::from_ref(snapshot)).await {
            Ok(mut findings) => findings.remove(0),
            Err(error) => Finding::Unusable(TroubleKind::Unreadable, error.reason),
        }
    }

    async fn verify(&self, snapshot: &Snapshot) -> Result<(), cetcd_service::VerificationError> {
        SimBackups(self.0.clone())
            .read_back(snapshot)
            .await
            .map_err(|error| cetcd_service::VerificationError(error.reason))
    }

    async fn analyze(&self, _: cetcd_service::AnalysisRequest) -> cetcd_service::AnalysisState {
        cetcd_service::AnalysisState::Failed("simulated snapshots have no keys".to_owned())
    }

    fn transfer_progress(&self, _: &str) -> Option<TransferProgress> {
        None
    }
}

/// Keys, users and metrics of members are not modelled.
impl Responses for HandlerDependencies {
    fn status(&self, target: &Target) -> cetcd_cluster::Result<MemberStatus> {
        SimEtcd::member_status(&self.0.state(), target)
    }

    fn members(&self, through: &[Target]) -> cetcd_cluster::Result<Vec<ClusterMember>> {
        let mut state = self.0.state();
        let target = SimEtcd::first_serving_target(&state, through)?;
        let (ordinal, _) = SimEtcd::serving_member(&state, &target)?;
        state.host.read_linearizably(&target.instance, ordinal);
        Ok(state.host.clusters[&target.instance].peers.iter().map(to_cluster_member).collect())
    }

    fn auth_enabled(&self, through: &[Target]) -> cetcd_cluster::Result<bool> {
        let state = self.0.state();
        let serving = |target: &Target| {
            state.host.serving_cluster(&target.instance, state.now).and(state.host.clusters.get(&target.instance))
        };
        through.first().and_then(serving).map(|cluster| cluster.auth).ok_or_else(|| no_response(through))
    }
}

#[async_trait]
impl MemberLogs for HandlerDependencies {
    async fn read(&self, _: &Instance, _: u32, _: LogRange) -> Result<LogPage, LogError> {
        Ok(LogPage::default())
    }
}

#[async_trait]
impl MemberSites for HandlerDependencies {
    async fn site(&self, _: &Instance, member: &MemberSpec, _: &str) -> Result<Site, SiteError> {
        let (program, dir, route) = ("etcd".into(), member.name().into(), "route".into());
        Ok(Site::Process(ProcessSite {
            program,
            arguments: Vec::new(),
            dir,
            route,
            user: 0,
            group: 0,
            resources: None,
        }))
    }
}
