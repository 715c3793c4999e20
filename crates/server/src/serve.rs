//! `cetcd serve`: opens the data directory, assembles the service, and runs it until it is stopped.

pub mod assembly;
mod election;
mod first_step;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod leader;
mod listener;
pub mod options;
mod parts;
mod recovery_archive;
mod root;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_agent::AgentClient;
use cetcd_alert::{AlertMetrics, Alertmanager, InstanceAlerts, WebhookClient};
use cetcd_backup_storage::Backups;
use cetcd_cluster::{ClusterClient, Clusters};
use cetcd_controller::{
    BackupMetrics, BackupSlots, CertificateCache, ExternalSupport, PkiIssuer, RefreshLimiter, TaskMetrics,
    TokioSpawner, World, prometheus::PrometheusWorld,
};
use cetcd_core::{
    Clock,
    base::epoch::{Leadership, SoleLeader},
    desired::network::Networks,
};
use cetcd_driver::TaskGroup;
use cetcd_etcd::{flags, versions::Versions};
use cetcd_gateway::{Gateway, Replica};
use cetcd_host::files::write_private;
use cetcd_monitor::Monitor;
use cetcd_rules::cluster::policies::Policies;
use cetcd_runtime::{Endpoints, Members, Software};
use cetcd_runtime_process::{self as process, ProcessEndpoints, ProcessMembers};
use cetcd_service::{
    Accounts, BackupStorage, Limits, MemberLogs, Queues, RequestStore, Service, StoredTargets, TokioTimer,
};
use cetcd_store::{Store, election::Candidate, migrate, seal::Sealer, view::View};
use prometheus_client::registry::Registry;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

pub use self::options::versions;
use self::options::{cetcd_command, endpoint_command, gateway_options, runtime_options};
use self::{assembly::Runtime, leader::Leader, listener::ApiListener, parts::Parts};
use crate::{
    advisories,
    copies::Copies,
    gate::NetworkGate,
    launcher::HostSoftware,
    metrics,
    settings::{self, OnExpiry, RecoveryPolicy, Settings, start::Start},
    state::{self, Backend, DataDir, State},
    supervisor,
    system::{ServiceClock, SystemEntropy},
    tls, watching,
};

/// The file in the data directory from which the CLI reads the API's URL.
pub const ADDRESS_FILE: &str = "api.url";

/// The audit log's file in the data directory.
pub const AUDIT_FILE: &str = "audit.log";

/// The members' saved metrics, in the data directory.
const METRICS_HISTORY_FILE: &str = "metrics.history";

/// A marker file that exists until the first key pair has been written to its file.
pub const CREDENTIALS_PENDING_FILE: &str = "credentials.owed";

/// The longest that the first start after a recovery waits to learn whether the earlier service still runs.
const EARLIER_SERVICE_CHECK_TIMEOUT: Duration = Duration::from_secs(15);

fn issuer(settings: &Settings) -> PkiIssuer {
    let certificates = &settings.certificates;
    PkiIssuer { authority_life: certificates.ca_lifetime(), leaf_life: certificates.leaf_lifetime() }
}

/// The dependencies that all parts of the service share.
struct SharedDependencies {
    settings: Settings,
    dir: PathBuf,
    clock: Arc<dyn Clock>,
    entropy: Arc<SystemEntropy>,
    sealer: Sealer,
    store: Arc<dyn Store>,
    /// This replica's part in the leader election. Present only if the store is shared.
    candidate: Option<Arc<Candidate>>,
    view: Arc<View>,
    versions: Arc<Versions>,
    /// The images on offer, and those that only existing instances and archives may use.
    images: crate::images::Images,
    /// The etcd client, which holds the clusters' passwords.
    admin: Arc<ClusterClient>,
    gate: Arc<NetworkGate>,
    networks: Arc<Networks>,
}

impl SharedDependencies {
    /// The store for the leader's writes. A shared store accepts them only while this replica leads.
    fn leader_store(&self) -> Arc<dyn Store> {
        self.candidate.clone().map_or_else(|| Arc::clone(&self.store), |candidate| candidate as _)
    }
}

/// Runs the service until `stop`. Each `reload` rereads the API's certificate from its files.
pub async fn serve(settings: Settings, start: Start, reload: Arc<Notify>, stop: CancellationToken) -> Result<()> {
    // Each connection takes a file descriptor, and many systems allow only about a thousand.
    cetcd_endpoint::raise_descriptor_limit();
    // The lock is held until everything else is closed.
    let dir = DataDir::claim(&settings.data_dir)?;
    let _members = settings.runtime.remote_agent()?.is_none().then(|| state::claim_members(&dir.path)).transpose()?;
    let mut state =
        state::open(&dir.path, &settings).await.map_err(|error| state::with_chart_advice(error, &settings))?;
    crate::log::copy::start(&dir.path)?;
    let (copies, is_checked) = Box::pin(open_store_copies(&state, &dir.path, &settings)).await?;

    let (base, follow_view) = open_shared_dependencies(settings, dir.path.clone(), &state).await?;
    let accounts = root::open_accounts(&base, &stop).await?;
    crate::policies::log_problems(&base.settings, base.store.as_ref()).await;
    if let Backend::Embedded(state) = &mut state.backend {
        state.finish_first_start()?;
    }

    let mut registry = Registry::default();
    let parts = Box::pin(Parts::open(&base, &state, &copies, &mut registry, &stop)).await?;
    let registry = Arc::new(Mutex::new(registry));
    let gateway = parts.build_gateway(&base, &accounts, &registry, &stop)?;

    let ApiListener { listener, address, presented, tls } = ApiListener::open(&base, &registry, &parts.monitor)?;
    record_start(&base, &start);
    let url = announce_api_url(&base.dir, address, tls.is_some())?;
    if base.view.instance_count() == 0 && !base.settings.container.is_enabled() {
        first_step::log_suggested_commands(&base.dir);
    }

    let reached = {
        let (settings, dir, tls) = (base.settings.clone(), base.dir.clone(), tls.is_some());
        move || watching::local_api_target(&settings, &dir, address, tls)
    };
    let (publish, service) = watch::channel(reached()?);
    let prometheus = build_prometheus_world(&base, &parts.world, service).await?;
    gateway.serve_discovery(Arc::new(StoredTargets {
        store: Arc::clone(&base.store),
        sealer: base.sealer.clone(),
        view: Arc::clone(&base.view),
    }));

    let leader = parts.leader(&base, &gateway, prometheus, url);
    let all_observed = leader.observed.clone();
    let background = TaskGroup::default();
    Box::pin(start_leading(&base, &state, leader, accounts, &copies, &background, &stop)).await?;
    parts.spawn_replica_tasks(&base, &gateway, &background, &stop);
    // A Prometheus that scrapes instances verifies the API's certificate too.
    let renewed = move || reached().map(|now| drop(publish.send_replace(now)));
    background.spawn(tls::run_certificate_reloader(presented, renewed, reload, stop.clone()));
    background.spawn(follow_view_or_stop(follow_view, stop.clone()));

    let ready = report_readiness(&gateway, &state, &all_observed, &stop);
    let check = async {
        let checked = if is_checked { None } else { stop.run_until_cancelled(copies.retry_rollback_check()).await };
        checked.transpose().inspect_err(|_| stop.cancel())
    };
    let copy_audit_log = Arc::clone(&copies).run_audit_log_copying(stop.clone());
    let (served, (), checked, ()) =
        tokio::join!(gateway.run(listener, tls, stop.clone()), ready, check, copy_audit_log);
    served?;

    stop.cancel();
    background.join().await;
    supervisor::release_cgroups(&base.dir);
    tokio::join!(copies.finish(), cetcd_backup::store::wait_for_aborts());
    state.close().await?;
    checked?;
    tracing::info!("stopped; members and endpoints stop only with `cetcd shutdown`");
    Ok(())
}

/// Opens the copies of the store, and fails if they show that it was rolled back. Also returns whether that check has
/// finished.
async fn open_store_copies(state: &State, dir: &Path, settings: &Settings) -> Result<(Arc<Copies>, bool)> {
    let copies = Arc::new(Box::pin(Copies::for_service(state, dir, settings)).await?);
    let is_checked =
        copies.check_rollback_at_start().await.map_err(|error| state::with_chart_advice(error.into(), settings))?;
    if is_checked {
        // If this fails, changes to backup storage wait until the store's upload task has checked whether the earlier
        // service still runs.
        let _ = tokio::time::timeout(EARLIER_SERVICE_CHECK_TIMEOUT, copies.resolve_pending_recovery()).await;
    }
    Ok((copies, is_checked))
}

/// Records the settings and the command line, for commands on this host and for the next start.
fn record_start(base: &SharedDependencies, start: &Start) {
    if let Err(error) = settings::record::write(&base.dir, &base.sealer, &base.settings, |n| std::env::var(n).ok()) {
        tracing::warn!("the settings could not be recorded, so commands on this host need --config: {error:#}");
    }
    if let Err(error) = start.record(&base.dir) {
        tracing::warn!("this start could not be recorded, so pass the same --config at the next one: {error:#}");
    }
}

/// Starts the leader's work, or the election for it if the store is shared.
async fn start_leading(
    base: &SharedDependencies,
    state: &State,
    leader: Leader,
    accounts: Arc<Accounts>,
    copies: &Arc<Copies>,
    background: &TaskGroup,
    stop: &CancellationToken,
) -> Result<()> {
    if let (Backend::Shared(store), Some(candidate)) = (&state.backend, base.candidate.clone()) {
        leader.gateway.set_replica(Replica::new(Arc::clone(&base.store), Arc::clone(&base.view), accounts));
        // Only the leader observes, and that may be another replica, so do not wait for it.
        leader.observed.cancel();
        let election = election::Election {
            may_lead: election::may_lead(base).await?,
            candidate,
            store: store.clone(),
            copies: Arc::clone(copies),
        };
        background.spawn(store.clone().run_health_checks(stop.clone()));
        background.spawn(election.run(leader, stop.clone()));
    } else {
        background.spawn(Arc::clone(copies).run_store_copying(stop.clone()));
        let stop = stop.clone();
        background.spawn(async move { leader.lead(&stop).await });
    }
    Ok(())
}

/// Keeps the gateway's readiness current until `stop`.
async fn report_readiness(
    gateway: &Gateway<Service>,
    state: &State,
    all_observed: &CancellationToken,
    stop: &CancellationToken,
) {
    let mut trouble = state.trouble();
    // Readiness requires current observations of the instances.
    stop.run_until_cancelled(all_observed.cancelled()).await;
    // It also requires a store that accepts changes.
    while !stop.is_cancelled() {
        gateway.set_ready(trouble.borrow_and_update().is_none());
        tokio::select! {
            () = stop.cancelled() => {}
            Ok(()) = trouble.changed() => {}
        }
    }
}

/// Opens the shared dependencies. Also returns the future that keeps the view up to date.
async fn open_shared_dependencies(
    mut settings: Settings,
    dir: PathBuf,
    state: &State,
) -> Result<(SharedDependencies, impl Future<Output = ()> + use<>)> {
    let store = Arc::clone(&state.store);
    let (view, follow_view) = View::load_and_follow(Arc::clone(&store)).await?;
    let candidate = matches!(state.backend, Backend::Shared(_)).then(|| election::candidate(&store));
    if candidate.is_some() && settings.backup.url.is_none() {
        tracing::warn!(
            "backups are stored in this data directory, so other control planes cannot read them; set `backup.url`"
        );
    }
    if candidate.is_some() && !election::has_local_members(&settings, &view) {
        // Run no Prometheus: it would be a process of the current leader, and be left behind at a failover.
        settings.prometheus.binary = Some(PathBuf::new());
    }
    let agent = settings.runtime.remote_agent()?.map(|(address, _)| address);
    let shared_store =
        crate::state::shared::saved_store_settings(&dir)?.map(|store| store.etcd_options()).transpose()?.flatten();
    let gate = NetworkGate::new(settings.external.allowed_networks.clone(), Arc::clone(&store), agent)
        .protecting_store(shared_store.map_or_default(|etcd| etcd.endpoints));
    #[cfg(feature = "kubernetes")]
    let images =
        Box::pin(crate::images::retain::record_and_select_images(&settings, &dir, store.as_ref(), &view)).await?;
    #[cfg(not(feature = "kubernetes"))]
    let images = settings.kubernetes.images.clone();
    let base = SharedDependencies {
        images,
        gate: Arc::new(gate),
        candidate,
        versions: Arc::new(versions(&settings)?),
        networks: Arc::new(settings.networks.clone()),
        settings,
        dir,
        clock: Arc::new(ServiceClock(Arc::clone(&view))),
        entropy: Arc::new(SystemEntropy),
        sealer: state.sealer.clone(),
        store,
        view,
        admin: Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default())),
    };
    Ok((base, follow_view))
}

/// Builds the controller's dependencies. Without a `runtime`, the one that the settings name is opened.
async fn build_world(
    base: &SharedDependencies,
    runtime: Option<Runtime>,
    backups: Arc<dyn Backups>,
    registry: &mut Registry,
) -> Result<World> {
    let settings = &base.settings;
    let task_metrics = TaskMetrics::default();
    task_metrics.register(registry);
    let backup_metrics = BackupMetrics::default();
    backup_metrics.register(registry);
    let leadership: Arc<dyn Leadership> = match base.candidate.clone() {
        Some(candidate) => candidate,
        None => Arc::new(SoleLeader { incarnation: migrate::incarnation(&base.store).await? }),
    };
    let (members, endpoints, software): (Arc<dyn Members>, Arc<dyn Endpoints>, Arc<dyn Software>) =
        if let Some(Runtime { members, endpoints, software }) = runtime {
            (members, endpoints, software)
        } else if let Some((address, certificates)) = settings.runtime.remote_agent()? {
            let remote = AgentClient::for_host_agent(address, certificates, Arc::clone(&leadership))
                .context("`runtime.agent`")?;
            (Arc::clone(&remote) as _, Arc::clone(&remote) as _, remote)
        } else {
            let options = runtime_options(settings, &base.dir)?;
            let endpoints = ProcessEndpoints::open(options.clone(), endpoint_command(&options)?).await?;
            let software =
                HostSoftware::open(Arc::clone(&base.versions) as _, flags::command_arguments, &base.dir).await;
            (ProcessMembers::open(options, Arc::clone(&software) as _).await?, endpoints, software)
        };
    Ok(World {
        store: base.leader_store(),
        leadership,
        orchestrator: None,
        objects: None,
        archive: None,
        vitals: None,
        sealer: base.sealer.clone(),
        members,
        endpoints,
        software,
        reader: Arc::clone(&base.admin) as _,
        admin: Arc::clone(&base.admin) as _,
        external: Arc::new(ExternalSupport {
            gate: Arc::clone(&base.gate) as _,
            installer: Arc::clone(&base.versions) as _,
            images: base.images.keys().cloned().collect(),
        }),
        issuer: Arc::new(issuer(settings)),
        certificates: CertificateCache::default(),
        clock: Arc::clone(&base.clock),
        entropy: Arc::clone(&base.entropy) as _,
        backups,
        spawner: Arc::new(TokioSpawner::default()),
        slots: Arc::new(BackupSlots::default()),
        refreshes: RefreshLimiter::new(settings.upgrade.concurrency.get().into()),
        backup_metrics,
        task_metrics,
        networks: Arc::clone(&base.networks),
        policies: Policies {
            admits_anonymous: settings.internet.anonymous,
            automatic_recovery: settings.recovery.policy == RecoveryPolicy::Automatic,
            window: settings.maintenance.window()?,
            quarantine_retention: settings.recovery.quarantine_retention(),
            replace_after: Some(settings.kubernetes.replace_after),
            cluster_domain: settings.kubernetes.custom_cluster_domain(),
            isolate_expired: settings.charging.on_expiry == OnExpiry::Isolate,
            low_disk: settings.monitor.low_disk_threshold(),
            advisories: advisories::load(&settings.etcd.dir()?).into(),
        },
        confirms_loss: true,
    })
}

/// Builds the monitor, and registers the metrics of instances.
fn build_monitor(base: &SharedDependencies, clusters: Clusters, registry: &mut Registry) -> Arc<Monitor> {
    let every = Duration::from_secs(base.settings.monitor.interval_seconds);
    let watching = cetcd_monitor::Options {
        every,
        low_disk: base.settings.monitor.low_disk_threshold(),
        key_drop_percent: base.settings.monitor.key_drop_percent,
        history_file: Some(base.dir.join(METRICS_HISTORY_FILE)),
        ..cetcd_monitor::Options::default()
    };
    let monitor = Monitor::new(Arc::clone(&base.view), clusters, Arc::clone(&base.clock), watching);
    registry.register_collector(Box::new(metrics::Instances {
        view: Arc::clone(&base.view),
        monitor: Arc::clone(&monitor),
        clock: Arc::clone(&base.clock),
    }));
    monitor
}

/// Builds the dependencies of the API's handlers.
fn build_service(
    base: &SharedDependencies,
    (clusters, logs): (Clusters, Arc<dyn MemberLogs>),
    storage: Arc<dyn BackupStorage>,
    monitor: &Arc<Monitor>,
    accounts: &Arc<Accounts>,
) -> Result<Service> {
    let settings = &base.settings;
    Ok(Service {
        store: RequestStore::new(Arc::clone(&base.store)),
        view: Arc::clone(&base.view),
        accounts: Arc::clone(accounts),
        logins: Arc::new(settings.identity.oidc_providers_with_sealer(&base.sealer)?),
        sealer: base.sealer.clone(),
        entropy: Arc::clone(&base.entropy) as _,
        networks: Arc::clone(&base.networks),
        regions: settings.regions.clone(),
        versions: Arc::clone(&base.versions) as _,
        advisories: advisories::load(&settings.etcd.dir()?),
        images: settings.kubernetes.images.keys().rev().cloned().collect(),
        cluster_domain: settings.kubernetes.cluster_domain.clone(),
        clusters,
        writer: Arc::clone(&base.admin) as _,
        logs,
        clients: None,
        sites: None,
        storage,
        history: None,
        buckets: settings.backup.buckets()?,
        past: None,
        polls: Arc::default(),
        history_cache: Arc::default(),
        key_access: settings.console.key_access(&settings.offline_actions),
        audit: gateway_options(settings, &base.dir).audit,
        monitor: Arc::clone(monitor),
        alertmanager: (settings.alerts.alertmanager.clone())
            .map(|url| Alertmanager::new(url, settings.alerts.bearer_token.clone(), settings.alerts.use_proxy)),
        setup: crate::production::inspect_setup(settings),
        tickets: Arc::default(),
        timer: Arc::new(TokioTimer),
        clock: Arc::clone(&base.clock),
        limits: Limits {
            instances_per_region: settings.limits.instances_per_region,
            public_ports: settings.internet.public_range()?.map_or(0, |range| range.capacity()),
            public_ports_per_account: settings.limits.public_ports_per_account,
            admits_anonymous: settings.internet.anonymous,
        },
        routes: options::host_routes(settings)?,
        charging: settings.charging.charges()?,
        overlap_seconds: settings.certificates.overlap_seconds.into(),
        prometheus: watching::prometheus_catalogue(settings)?,
        queues: Queues::default(),
    })
}

/// Builds the dependencies for running Prometheus instances. `service` tells them how to reach this service.
async fn build_prometheus_world(
    base: &SharedDependencies,
    world: &World,
    service: watch::Receiver<cetcd_prometheus::ApiTarget>,
) -> Result<PrometheusWorld> {
    let session = Some(cetcd_command(&["exec-session", "--"])?);
    let members = process::members_dir(&base.dir.join("runtime"));
    let members = members.to_str().context("the path of the data directory must be valid UTF-8")?;
    let proxy = cetcd_command(&["metrics-proxy", "--members", members])?;
    Ok(PrometheusWorld {
        store: base.leader_store(),
        view: Arc::clone(&base.view),
        sealer: base.sealer.clone(),
        endpoints: Arc::clone(&world.endpoints),
        issuer: Arc::clone(&world.issuer),
        clock: Arc::clone(&base.clock),
        entropy: Arc::clone(&world.entropy),
        watchers: watching::open_prometheus_runtime(&base.settings, &base.dir, service, session, proxy).await?,
    })
}

/// Builds the dependencies for delivering alerts. `url` is the service's address in their messages.
fn build_alert_dependencies(
    base: &SharedDependencies,
    gateway: Gateway<Service>,
    metrics: AlertMetrics,
    url: String,
) -> cetcd_alert::Dependencies {
    let alerts = &base.settings.alerts;
    let monitor = Arc::clone(&gateway.service().monitor);
    let instances =
        InstanceAlerts::new(Arc::clone(&base.view), monitor, alerts.report_delay(), move |one, all, now| {
            gateway.service().advice_by_condition(one, all, now)
        });
    cetcd_alert::Dependencies {
        source: Arc::new(instances.with_key_drops(alerts.key_drop)),
        store: base.leader_store(),
        post: Arc::new(WebhookClient::new(&alerts.receivers(), alerts.bearer_token.clone(), alerts.use_proxy)),
        clock: Arc::clone(&base.clock),
        metrics,
        url,
    }
}

async fn follow_view_or_stop(work: impl Future<Output = ()>, stop: CancellationToken) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {
            tracing::error!("the store was closed unexpectedly; stopping");
            stop.cancel();
        }
    }
}

/// Writes the API's URL to the data directory and the log, and returns it.
fn announce_api_url(dir: &Path, address: SocketAddr, tls: bool) -> Result<String> {
    let url = format!("{}://{address}", if tls { "https" } else { "http" });
    write_private(&dir.join(ADDRESS_FILE), url.as_bytes())?;
    tracing::info!(%url, data_dir = %dir.display(), "serving");
    Ok(url)
}

/// Reads the settings that `serve` runs with.
pub fn load_settings(config: Option<&Path>, flags: settings::Flags) -> Result<Settings> {
    settings::load(config, std::env::vars_os(), flags)
}
