//! Opens the parts of the service, and hands them to the gateway, the leader and the background tasks.

use std::{
    path::Path,
    sync::{Arc, Mutex},
};

use anyhow::Result;
use cetcd_alert::{AlertMetrics, WebhookClient};
use cetcd_backup_storage::{StorageProbe, StoredBackups};
use cetcd_controller::{Metrics, World, archives::Archives, prometheus::PrometheusWorld};
use cetcd_core::{base::epoch::Leadership, report::condition::ConditionKind};
use cetcd_driver::TaskGroup;
use cetcd_gateway::{EventStreams, Gateway, SignIn};
use cetcd_indexer::{HistoryIndexer, IndexerDependencies, Pasts};
use cetcd_monitor::Monitor;
use cetcd_service::{Accounts, AuditOptions, Imports, Service};
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;

use super::{
    AUDIT_FILE, SharedDependencies, build_alert_dependencies, build_monitor, build_service, build_world,
    leader::Leader, options::gateway_options,
};
use crate::{
    archives::{self, ApiArchives},
    audit_copy::AuditForwarder,
    container,
    copies::Copies,
    disks,
    hosts::Hosts,
    imports::BackupImportStorage,
    metering::Meter,
    metrics,
    settings::Settings,
    settings::kept::KeptSettings,
    state::State,
    storage::{self, ApiBackupStorage},
    supervisor,
};

/// The parts of the service. None of their tasks runs yet.
pub(super) struct Parts {
    pub world: World,
    pub monitor: Arc<Monitor>,
    /// The Kubernetes runtime, if custom resources are served.
    #[cfg(feature = "kubernetes")]
    resources: Option<cetcd_runtime_kubernetes::Kubernetes>,
    controller_metrics: Metrics,
    alert_metrics: AlertMetrics,
    hosts: Arc<Hosts>,
    backups: Arc<StoredBackups>,
    archives: Arc<Archives>,
    probe: StorageProbe,
    imports: Arc<Imports>,
    histories: HistoryIndexer,
    past: Pasts,
    /// Present only in container mode.
    container: Option<container::Watcher>,
    meter: Meter,
}

impl Parts {
    /// Opens every part, and registers its metrics.
    pub async fn open(
        base: &SharedDependencies,
        state: &State,
        copies: &Copies,
        registry: &mut Registry,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let backups = Box::pin(open_backups(base, copies)).await?;
        let world = build_world(base, None, Arc::clone(&backups) as _, registry).await?;
        #[cfg(feature = "kubernetes")]
        let (world, resources) = super::kubernetes::open(base, world, stop).await?;
        let controller_metrics = register_controller_metrics(&world, registry);

        let places = disks::monitored_folders(&base.settings, &base.dir);
        let hosts = Arc::new(Hosts { world: world.clone(), places });
        let monitor = build_monitor(base, world.clusters(), registry);
        watch_service(base, state, &hosts, &monitor, registry)?;
        let alert_metrics = AlertMetrics::default();
        alert_metrics.register(registry);

        let store = Arc::clone(&base.store);
        let view = Arc::clone(&base.view);
        let archives =
            archives::open(&base.settings, &base.dir, world.clone(), store, view, Arc::clone(&backups)).await?;
        archives.register_metrics(registry);
        let probe = storage_probe(base, &backups, &archives, copies).await;
        let imports = build_imports(base, &backups, &world.leadership)?;
        let histories = build_histories(base, &world, &backups, &archives, stop);
        let container = add_instance_checks(base, &monitor, &archives, &histories);
        let past = Pasts::new(histories.clone(), base.dir.join("undo"));

        let months = base.settings.charging.usage_months;
        let meter = Meter::new(base.leader_store(), Arc::clone(&base.view), Arc::clone(&base.clock), months, registry);
        Ok(Self {
            world,
            monitor,
            #[cfg(feature = "kubernetes")]
            resources,
            controller_metrics,
            alert_metrics,
            hosts,
            backups,
            archives,
            probe,
            imports,
            histories,
            past,
            container,
            meter,
        })
    }

    /// Builds the handlers, and the gateway in front of them.
    pub fn build_gateway(
        &self,
        base: &SharedDependencies,
        accounts: &Arc<Accounts>,
        registry: &Arc<Mutex<Registry>>,
        stop: &CancellationToken,
    ) -> Result<Gateway<Service>> {
        let service = self.build_handlers(base, accounts)?;
        let streams = EventStreams::new(Arc::clone(&base.view), Arc::clone(&service.tickets), stop.clone());
        let options = gateway_options(&base.settings, &base.dir);
        let gateway = Gateway::new(options, service, Arc::clone(accounts) as _, Arc::clone(registry))?;

        gateway.serve_streams(streams);
        gateway.accept_imports(Arc::clone(&self.imports));
        let logins = Arc::clone(&gateway.service().logins);
        gateway.enable_sign_in(SignIn::new(logins, base.settings.identity.sign_in_options()));
        Ok(gateway)
    }

    fn build_handlers(&self, base: &SharedDependencies, accounts: &Arc<Accounts>) -> Result<Service> {
        let logs: Arc<dyn cetcd_service::MemberLogs> = Arc::clone(&self.hosts) as _;
        let clients: Arc<dyn cetcd_service::EndpointClients> = Arc::clone(&self.hosts) as _;
        let sites: Arc<dyn cetcd_service::MemberSites> = Arc::clone(&self.hosts) as _;
        let archives = ApiArchives::new(Arc::clone(&self.archives), &base.settings);
        let storage = Arc::new(ApiBackupStorage::new(Arc::clone(&self.backups), archives));

        let service = build_service(base, (self.world.clusters(), logs), storage, &self.monitor, accounts)?;
        Ok(Service {
            sites: Some(sites),
            clients: Some(clients),
            past: Some(Arc::new(self.past.clone())),
            history: Some(Arc::new(self.histories.clone())),
            ..service
        })
    }

    /// The dependencies of a term as leader. `url` is the service's address in alerts.
    pub fn leader(
        &self,
        base: &SharedDependencies,
        gateway: &Gateway<Service>,
        prometheus: PrometheusWorld,
        url: String,
    ) -> Leader {
        Leader {
            alerts: build_alert_dependencies(base, gateway.clone(), self.alert_metrics.clone(), url),
            settings: base.settings.clone(),
            gateway: gateway.clone(),
            world: self.world.clone(),
            metrics: self.controller_metrics.clone(),
            meter: self.meter.clone(),
            probe: self.probe.clone(),
            archives: Arc::clone(&self.archives),
            prometheus,
            #[cfg(feature = "kubernetes")]
            resources: self.resources.clone(),
            observed: CancellationToken::new(),
        }
    }

    /// Starts the tasks that every replica runs, whether or not it leads.
    pub fn spawn_replica_tasks(
        self,
        base: &SharedDependencies,
        gateway: &Gateway<Service>,
        background: &TaskGroup,
        stop: &CancellationToken,
    ) {
        background.spawn(self.imports.run_cleanup(gateway.clone(), stop.clone()));
        background.spawn(supervisor::warn_of_kill_mode());
        background.spawn(self.past.run_cleanup());
        if let Some(container) = self.container {
            background.spawn(container.run(stop.clone()));
        }
        if base.settings.console.keys != Some(cetcd_service::KeyAccess::Off) {
            background.spawn(self.histories.run());
        }
        if let Some(copy) = audit_forwarder(&base.settings, &base.dir) {
            background.spawn(copy.run(stop.clone()));
        }
        background.spawn(self.archives.run_replica_tasks(stop.clone()));
        background.spawn(self.monitor.run(stop.clone()));
    }
}

/// Opens the backup storage, and removes the files that interrupted restores have left.
async fn open_backups(base: &SharedDependencies, copies: &Copies) -> Result<Arc<StoredBackups>> {
    let reader = Arc::clone(&base.admin);
    let dependencies =
        storage::dependencies(&base.settings, &base.dir, &base.leader_store(), &base.sealer, reader, copies.tenure());
    let backups = Arc::new(StoredBackups::load(dependencies?).await?);

    let cleared = Arc::clone(&backups);
    // Leftovers only take space until the next start, so a failure is not fatal.
    if let Err(error) = cetcd_driver::spawn_blocking(move || cleared.clear_work_dir()).await? {
        tracing::warn!(%error, "cannot remove leftover files of restores from the data directory");
    }
    Ok(backups)
}

/// Registers the metrics of the endpoints, the leadership and the controller. Returns those of the controller.
fn register_controller_metrics(world: &World, registry: &mut Registry) -> Metrics {
    let endpoints = Arc::clone(&world.endpoints);
    registry.register_collector(Box::new(metrics::Endpoint(Box::new(move || endpoints.traffic()))));
    registry.register_collector(Box::new(metrics::Leader(Arc::clone(&world.leadership))));

    let controller_metrics = Metrics::default();
    controller_metrics.register(registry);
    controller_metrics
}

/// Lets the monitor and the metrics report on the service itself: its disks, backup credentials and store.
fn watch_service(
    base: &SharedDependencies,
    state: &State,
    hosts: &Arc<Hosts>,
    monitor: &Arc<Monitor>,
    registry: &mut Registry,
) -> Result<()> {
    monitor.watch_disks(Arc::clone(hosts) as _);
    crate::backup_credentials::watch(&base.settings, &base.dir, monitor, base.clock.now())?;
    monitor.watch_store_trouble(state.trouble());
    monitor.follow_leadership(Arc::clone(&hosts.world.leadership));
    registry.register_collector(Box::new(metrics::Store { trouble: state.trouble() }));
    Ok(())
}

fn build_histories(
    base: &SharedDependencies,
    world: &World,
    backups: &Arc<StoredBackups>,
    archives: &Arc<Archives>,
    stop: &CancellationToken,
) -> HistoryIndexer {
    HistoryIndexer::new(IndexerDependencies {
        world: world.clone(),
        view: Arc::clone(&base.view),
        backups: Arc::clone(backups),
        archives: Arc::clone(archives),
        client: Arc::clone(&base.admin),
        sealer: base.sealer.clone(),
        index_dir: base.dir.join("history"),
        work_dir: base.dir.join(storage::WORK_DIR).join("restores"),
        max_bytes: u64::from(base.settings.limits.history_mib.max(16)) << 20,
        stop: stop.clone(),
    })
}

/// Gives the monitor the findings of each instance's archive, history index and container. Returns the task that keeps
/// those of the container current.
fn add_instance_checks(
    base: &SharedDependencies,
    monitor: &Monitor,
    archives: &Arc<Archives>,
    histories: &HistoryIndexer,
) -> Option<container::Watcher> {
    let archives = Arc::clone(archives);
    let indexed = histories.clone();
    let differences = container::Differences::default();
    let watcher =
        container::Watcher::new(&base.settings, &base.view, &base.store, &base.sealer, &base.clock, &differences);

    monitor.set_archive_check(move |one, now| {
        let index = indexed.size_limit_finding(one).map(|found| (ConditionKind::HistoryWindowKept, found));
        archives.findings(one, now).into_iter().chain(index).chain(differences.findings_for(one)).collect()
    });
    watcher
}

fn build_imports(
    base: &SharedDependencies,
    backups: &Arc<StoredBackups>,
    leadership: &Arc<dyn Leadership>,
) -> Result<Arc<Imports>> {
    let storage = BackupImportStorage {
        backups: Arc::clone(backups),
        hosts_members: base.settings.runtime.remote_agent()?.is_none(),
        must_lead: base.settings.backup.url.is_none().then(|| Arc::clone(leadership)),
    };
    Ok(Imports::new(Arc::new(storage), base.entropy.as_ref(), base.candidate.is_none()))
}

async fn storage_probe(
    base: &SharedDependencies,
    backups: &Arc<StoredBackups>,
    archives: &Arc<Archives>,
    copies: &Copies,
) -> StorageProbe {
    let (view, clock) = (Arc::clone(&base.view), Arc::clone(&base.clock));
    let archives = Arc::clone(archives);
    let kept = KeptSettings::update(base.store.as_ref(), &base.sealer, &base.settings, clock.now()).await;
    let kept = kept.inspect_err(|error| tracing::warn!("the store's copies will lack the present settings: {error:#}"));
    StorageProbe {
        receiver_lost_at: kept.ok().and_then(|kept| kept.receiver_lost_at),
        backups: Arc::clone(backups),
        store: base.leader_store(),
        view,
        clock,
        store_copy: copies.subscribe_to_outcome(),
        add_reports: Arc::new(move |id, record| archives.add_reports(id, record)),
    }
}

/// The forwarder of the audit log, if `audit.url` is set.
fn audit_forwarder(settings: &Settings, dir: &Path) -> Option<AuditForwarder> {
    let to = settings.audit.url.clone()?;
    let post = WebhookClient::new(std::slice::from_ref(&to), settings.audit.bearer_token.clone(), false);
    let log = dir.join(AUDIT_FILE);
    Some(AuditForwarder { taken: log.with_extension("copied"), log: AuditOptions::new(log), to, post })
}
