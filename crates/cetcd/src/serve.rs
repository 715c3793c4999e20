//! `cetcd serve`: opens what is on disk, puts the parts together, and runs them until told to stop.

mod options;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_agent::RemoteMembers;
use cetcd_alert::{AlertMetrics, Deliveries, Https, Instances};
use cetcd_controller::{
    Controller, Metrics, OpenedCertificates, PkiIssuer, Refreshes, TaskMetrics, World,
    backups::{BackupMetrics, Slots, StoredBackups},
    prometheus::PrometheusWorld,
};
use cetcd_core::{Clock, network::Networks, policies::Policies};
use cetcd_etcd::{client::LiveAdmin, versions::Versions};
use cetcd_gateway::{
    Accounts, AuditOptions, Credentials, EventStreams, Gateway, RequestStore, SignIn,
    accounts::keys,
    service::{Limits, LiveClusters, Queues, Service, StoredTargets, Transferred},
};
use cetcd_monitor::{LiveMembers, Monitor};
use cetcd_runtime::{
    Members, Software,
    process::{self, ProcessEndpoints, ProcessMembers},
};
use cetcd_store::{
    Store,
    seal::Sealer,
    state::{CREDENTIALS_FILE, State},
    view::View,
};
use prometheus_client::registry::Registry;
use secrecy::ExposeSecret;
use tokio::sync::{Notify, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub use self::options::versions;
use self::options::{endpoint_command, gateway_options, own_command, runtime_options};
use crate::{
    advisories,
    audit_copy::AuditCopy,
    copies::Copies,
    disks,
    launcher::HostSoftware,
    live::Live,
    metering::Meter,
    metrics,
    settings::{self, KeyAccess, OnExpiry, RecoveryPolicy, Settings},
    state::{self, DataDir},
    storage::{backups, storage},
    supervisor,
    system::{MachineClock, SystemEntropy, private_dir, write_private},
    tls::{self, Presented},
    watching,
};

/// The URL that the API is served at, within the data directory: the CLI finds it there.
pub const ADDRESS_FILE: &str = "api.url";

/// Where the audit log is, in the data directory.
pub const AUDIT_FILE: &str = "audit.log";

/// There while the first key pair is still to be written to its file.
pub const CREDENTIALS_OWED_FILE: &str = "credentials.owed";

/// How long readiness waits for the first observation of every instance.
const FIRST_OBSERVATION: Duration = Duration::from_secs(10);

fn issuer(settings: &Settings) -> PkiIssuer {
    let certificates = &settings.certificates;
    PkiIssuer { authority_life: certificates.authority_life(), leaf_life: certificates.leaf_life() }
}

/// What all parts stand on.
struct Base {
    settings: Settings,
    dir: PathBuf,
    clock: Arc<dyn Clock>,
    entropy: Arc<SystemEntropy>,
    sealer: Sealer,
    store: Arc<dyn Store>,
    view: Arc<View>,
    versions: Arc<Versions>,
    /// The one that knows the passwords.
    admin: Arc<LiveAdmin>,
    networks: Arc<Networks>,
}

/// Runs the service until `stop`. At `reload` it takes the certificate of the API anew from its files.
pub async fn serve(settings: Settings, reload: Arc<Notify>, stop: CancellationToken) -> Result<()> {
    // A connection takes one, and many systems give a process a thousand.
    cetcd_endpoint::raise_descriptor_limit();
    // Ours until everything else is closed.
    let dir = DataDir::claim(&settings.data_dir)?;
    let _members = settings.runtime.remote()?.is_none().then(|| state::claim_members(&dir.path)).transpose()?;
    let mut state = state::open(&dir.path).await?;
    let (base, follow_view) = open(settings, dir.path.clone(), &state).await?;
    let accounts = open_accounts(&base, &stop).await?;
    state.first_start_is_done()?;
    let mut registry = Registry::default();

    let backups = Arc::new(backups(&base.settings, &base.dir, &base.store, &base.sealer, Arc::clone(&base.admin))?);
    let cleared = Arc::clone(&backups);
    // What stays costs space until the next start; it is no reason not to serve.
    if let Err(error) = tokio::task::spawn_blocking(move || cleared.clear_work_dir()).await? {
        tracing::warn!(%error, "what restores left in the data directory stays for now");
    }
    let world = world(&base, Arc::clone(&backups), &mut registry).await?;
    let endpoints = Arc::clone(&world.endpoints);
    registry.register_collector(Box::new(metrics::Endpoint(Box::new(move || endpoints.traffic()))));
    let controller_metrics = Metrics::default();
    controller_metrics.register(&mut registry);
    let live = Arc::new(Live {
        world: world.clone(),
        admin: Arc::clone(&base.admin),
        places: disks::places(&base.settings, &base.dir),
    });
    let members: Arc<dyn LiveMembers> = Arc::clone(&live) as _;
    let monitor = monitor(&base, Arc::clone(&members), &mut registry);
    monitor.heed(state.store.trouble());
    registry.register_collector(Box::new(metrics::Store { trouble: state.store.trouble() }));
    let alert_metrics = AlertMetrics::default();
    alert_metrics.register(&mut registry);
    let streams = EventStreams::new(Arc::clone(&base.view), stop.clone());
    let service = service(&base, (members, live), backups, &monitor, &streams, &accounts)?;
    let (store, view) = (Arc::clone(&base.store), Arc::clone(&base.view));
    let meter = Meter::new(store, view, Arc::clone(&base.clock), base.settings.charging.usage_months, &mut registry);
    let registry = Arc::new(Mutex::new(registry));
    let gateway = Gateway::new(gateway_options(&base.settings, &base.dir), service, accounts, registry)?;
    gateway.serve_streams(streams);
    gateway.offer_sign_in(SignIn::new(Arc::clone(&gateway.service().logins), base.settings.identity.offers()));

    let listen = base.settings.listen;
    let listener = cetcd_endpoint::listen(listen)
        .with_context(|| format!("cannot listen on {listen}; choose another address with --listen"))?;
    let address = listener.local_addr()?;
    let presented = Presented::read(&base.settings, &base.dir, address, Arc::clone(&base.clock))?;
    let tls = presented.as_ref().map(Presented::server_config).transpose()?;
    let url = announce(&base.dir, address, tls.is_some())?;
    let reached = {
        let (settings, dir, tls) = (base.settings.clone(), base.dir.clone(), tls.is_some());
        move || watching::service(&settings, &dir, address, tls)
    };
    let (publish, service) = watch::channel(reached()?);
    let prometheus = prometheus(&base, &world, service).await?;
    gateway.serve_discovery(Arc::new(StoredTargets {
        store: Arc::clone(&base.store),
        sealer: base.sealer.clone(),
        view: Arc::clone(&base.view),
    }));
    let alerts = alerts(&base, &monitor, alert_metrics, url);

    let background = TaskTracker::new();
    background.spawn(supervisor::warn_of_kill_mode());
    let copies =
        Copies { store: state.store.clone(), dir: base.dir.clone(), storage: storage(&base.settings, &base.dir)? };
    background.spawn(copies.run(stop.clone()));
    background.spawn(meter.run(stop.clone()));
    if let Some(copy) = audit_copy(&base.settings, &base.dir) {
        background.spawn(copy.run(stop.clone()));
    }
    background.spawn(upkeep(
        gateway.clone(),
        world.clone(),
        base.settings.upgrade.concurrency.get().into(),
        stop.clone(),
    ));
    // A Prometheus that watches instances verifies the API, too.
    let renewed = move || reached().map(|now| drop(publish.send_replace(now)));
    background.spawn(tls::keep_current(presented, renewed, reload, stop.clone()));
    background.spawn(monitor.run(stop.clone()));
    background.spawn(guarded(follow_view, stop.clone()));
    background.spawn(prometheus.run(stop.clone()));
    let controller = Controller::new(world, base.view, controller_metrics, cetcd_controller::Options::default());
    let (observed, first_observation) = tokio::sync::oneshot::channel();
    background.spawn(controller.run(stop.clone(), observed));
    let all_observed = CancellationToken::new();
    let (begin_alerts, stopped) = (all_observed.clone(), stop.clone());
    background.spawn(async move {
        // What was recorded before the start may be long over.
        tokio::select! {
            () = stopped.cancelled() => {}
            () = begin_alerts.cancelled() => alerts.run(stopped.clone()).await,
        }
    });
    let mut trouble = state.store.trouble();
    let ready = async {
        // Ready means that what is reported of the instances is true; one that cannot be observed must not keep
        // the others from being served.
        let _ = tokio::time::timeout(FIRST_OBSERVATION, first_observation).await;
        all_observed.cancel();
        // And that changes are taken.
        while !stop.is_cancelled() {
            gateway.set_ready(trouble.borrow_and_update().is_none());
            tokio::select! {
                () = stop.cancelled() => {}
                Ok(()) = trouble.changed() => {}
            }
        }
    };
    let (served, ()) = tokio::join!(gateway.serve(listener, tls, stop.clone()), ready);
    served?;
    stop.cancel();
    background.close();
    background.wait().await;
    // Everything in one file again, without a log beside it.
    state.store.close().await?;
    tracing::info!("stopped; members and endpoints go on");
    Ok(())
}

/// What copies the audit log, where that is wanted.
fn audit_copy(settings: &Settings, dir: &Path) -> Option<AuditCopy> {
    let to = settings.audit.url.clone()?;
    let post = Https::new(std::slice::from_ref(&to), settings.audit.bearer_token.clone());
    let log = dir.join(AUDIT_FILE);
    Some(AuditCopy { taken: log.with_extension("copied"), log: AuditOptions::new(log), to, post })
}

/// Makes the requests that no person makes, until `stop`: it ends instances whose lease has ended, and begins patches.
async fn upkeep(gateway: Gateway<Service>, world: World, upgrades: usize, stop: CancellationToken) {
    const EVERY: Duration = Duration::from_secs(15);
    while stop.run_until_cancelled(tokio::time::sleep(EVERY)).await.is_some() {
        gateway.service().end_expired(world.clock.now()).await;
        gateway.service().patch(&world.policies, upgrades, world.clock.now()).await;
    }
}

/// Opens what is on disk. Answers what keeps the view up to date, too.
async fn open(settings: Settings, dir: PathBuf, state: &State) -> Result<(Base, impl Future<Output = ()> + use<>)> {
    let store: Arc<dyn Store> = Arc::new(state.store.clone());
    let (view, follow_view) = View::follow(Arc::clone(&store)).await?;
    let base = Base {
        versions: Arc::new(versions(&settings)?),
        networks: Arc::new(settings.networks.clone()),
        settings,
        dir,
        clock: Arc::new(MachineClock),
        entropy: Arc::new(SystemEntropy),
        sealer: state.sealer.clone(),
        store,
        view,
        admin: Arc::new(LiveAdmin::new(cetcd_etcd::client::Options::default())),
    };
    Ok((base, follow_view))
}

/// What the controller acts on.
async fn world(base: &Base, backups: Arc<StoredBackups>, registry: &mut Registry) -> Result<World> {
    let settings = &base.settings;
    let task_metrics = TaskMetrics::default();
    task_metrics.register(registry);
    let backup_metrics = BackupMetrics::default();
    backup_metrics.register(registry);
    let options = runtime_options(settings, &base.dir)?;
    let endpoints = ProcessEndpoints::open(options.clone(), endpoint_command(&options)?).await?;
    let (members, software): (Arc<dyn Members>, Arc<dyn Software>) =
        if let Some((address, certificates)) = settings.runtime.remote()? {
            let remote = RemoteMembers::new(address, certificates).context("`runtime.agent`")?;
            (Arc::clone(&remote) as _, remote)
        } else {
            let software = HostSoftware::open(Arc::clone(&base.versions) as _, &base.dir).await;
            (ProcessMembers::open(options, Arc::clone(&software) as _).await?, software)
        };
    Ok(World {
        store: Arc::clone(&base.store),
        sealer: base.sealer.clone(),
        members,
        endpoints,
        software,
        admin: Arc::clone(&base.admin) as _,
        issuer: Arc::new(issuer(settings)),
        certificates: OpenedCertificates::default(),
        clock: Arc::clone(&base.clock),
        entropy: Arc::clone(&base.entropy) as _,
        backups,
        slots: Arc::new(Slots::default()),
        refreshes: Refreshes::new(settings.upgrade.concurrency.get().into()),
        backup_metrics,
        task_metrics,
        networks: Arc::clone(&base.networks),
        policies: Policies {
            automatic_recovery: settings.recovery.policy == RecoveryPolicy::Automatic,
            window: settings.maintenance.window()?,
            quarantine_retention: settings.recovery.quarantine_retention(),
            isolate_expired: settings.charging.on_expiry == OnExpiry::Isolate,
            low_disk: settings.monitor.low_disk(),
            advisories: advisories::load(&settings.etcd.dir()?).into(),
        },
        confirms_loss: true,
    })
}

/// Runs the members of the data directory for a service in another process, until `stop`.
pub async fn agent(
    settings: &Settings,
    listen: SocketAddr,
    certificates: PathBuf,
    stop: impl Future<Output = ()>,
) -> Result<()> {
    private_dir(&settings.data_dir)?;
    let dir = settings.data_dir.canonicalize()?;
    let _members = state::claim_members(&dir)?;
    let options = runtime_options(settings, &dir)?;
    let work_dir = options.root.join("agent");
    let software = HostSoftware::open(Arc::new(versions(settings)?), &dir).await;
    let members = ProcessMembers::open(options, Arc::clone(&software) as _).await?;
    let listener = cetcd_endpoint::listen(listen).with_context(|| format!("cannot listen on {listen}"))?;
    let agent = cetcd_agent::Agent { members, software, certificates, work_dir };
    cetcd_agent::serve(agent, listener, stop).await.context("the agent failed")
}

/// What watches members, and shows in the metrics what it sees.
fn monitor(base: &Base, members: Arc<dyn LiveMembers>, registry: &mut Registry) -> Arc<Monitor> {
    let every = Duration::from_secs(base.settings.monitor.interval_seconds);
    let watching = cetcd_monitor::Options {
        every,
        low_disk: base.settings.monitor.low_disk(),
        ..cetcd_monitor::Options::default()
    };
    let monitor = Monitor::new(Arc::clone(&base.view), members, Arc::clone(&base.clock), watching);
    registry.register_collector(Box::new(metrics::Instances {
        view: Arc::clone(&base.view),
        monitor: Arc::clone(&monitor),
        clock: Arc::clone(&base.clock),
    }));
    monitor
}

/// What answers requests.
fn service(
    base: &Base,
    (members, clusters): (Arc<dyn LiveMembers>, Arc<dyn LiveClusters>),
    backups: Arc<StoredBackups>,
    monitor: &Arc<Monitor>,
    streams: &Arc<EventStreams>,
    accounts: &Arc<Accounts>,
) -> Result<Service> {
    let settings = &base.settings;
    Ok(Service {
        store: RequestStore::new(Arc::clone(&base.store)),
        view: Arc::clone(&base.view),
        accounts: Arc::clone(accounts),
        logins: Arc::new(settings.identity.logins()?),
        sealer: base.sealer.clone(),
        entropy: Arc::clone(&base.entropy) as _,
        networks: Arc::clone(&base.networks),
        regions: settings.regions.clone(),
        versions: Arc::clone(&base.versions) as _,
        members,
        clusters,
        transfers: Arc::new(move |what| {
            let progress = backups.transferred(what)?;
            Some(Transferred { bytes: progress.done(), expected: progress.total() })
        }),
        keys_readable: settings.console.keys == KeyAccess::Read,
        audit: gateway_options(settings, &base.dir).audit,
        monitor: Arc::clone(monitor),
        streams: Arc::clone(streams),
        limits: Limits {
            instances_per_region: settings.limits.instances_per_region,
            public_ports: settings.internet.range()?.map_or(0, |range| usize::from(range.last - range.first) + 1),
        },
        charging: settings.charging.charges()?,
        overlap_seconds: settings.certificates.overlap_seconds.into(),
        prometheus: watching::catalogue(settings)?,
        queues: Queues::default(),
    })
}

/// What runs Prometheus instances, which find this service where `service` says.
async fn prometheus(
    base: &Base,
    world: &World,
    service: watch::Receiver<cetcd_prometheus::Service>,
) -> Result<PrometheusWorld> {
    let session = Some(own_command(&["exec-session", "--"])?);
    let members = process::members_dir(&base.dir.join("runtime"));
    let members = members.to_str().context("the data directory's path is not UTF-8")?;
    let proxy = own_command(&["metrics-proxy", "--members", members])?;
    Ok(PrometheusWorld {
        store: Arc::clone(&base.store),
        view: Arc::clone(&base.view),
        sealer: base.sealer.clone(),
        endpoints: Arc::clone(&world.endpoints),
        issuer: Arc::clone(&world.issuer),
        clock: Arc::clone(&base.clock),
        entropy: Arc::clone(&world.entropy),
        watchers: watching::watchers(&base.settings, &base.dir, service, session, proxy).await?,
    })
}

/// What tells the webhooks, in whose messages the service is at `url`.
fn alerts(base: &Base, monitor: &Arc<Monitor>, metrics: AlertMetrics, url: String) -> Deliveries {
    let alerts = &base.settings.alerts;
    let parts = cetcd_alert::Dependencies {
        source: Arc::new(Instances::new(Arc::clone(&base.view), Arc::clone(monitor), alerts.after())),
        store: Arc::clone(&base.store),
        post: Arc::new(Https::new(&alerts.webhooks, alerts.bearer_token.clone())),
        clock: Arc::clone(&base.clock),
        metrics,
        url,
    };
    Deliveries::new(parts, alerts.webhooks.clone(), cetcd_alert::Options::default())
}

async fn guarded(work: impl Future<Output = ()>, stop: CancellationToken) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {
            tracing::error!("the store was closed under us; stopping");
            stop.cancel();
        }
    }
}

/// Makes the root account at the first start and tells its key pair in a file. A crash between the two is
/// made good at the next start: the marker says that the file is still owed.
async fn open_accounts(base: &Base, stop: &CancellationToken) -> Result<Arc<Accounts>> {
    let Base { dir, store, sealer, .. } = base;
    let owed = dir.join(CREDENTIALS_OWED_FILE);
    if keys::list_keys(store.as_ref()).await?.is_empty() {
        write_private(&owed, b"")?;
        keys::ensure_root(store.as_ref(), sealer, base.clock.now()).await?;
    }
    let accounts = Accounts::open(Arc::clone(store), sealer.clone(), stop.clone()).await?;
    if owed.exists() {
        let all = keys::list_keys(store.as_ref()).await?;
        let first = all.iter().find_map(|key| accounts.find(&key.secret_id));
        let pair = first.context("the root account has no key pair; make one with `cetcd key create`")?;
        let text = format!(
            "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}\nTENCENTCLOUD_REGION={}\n",
            pair.secret_id,
            pair.secret_key.expose_secret(),
            preferred_region(&base.settings.regions)
        );
        let path = dir.join(CREDENTIALS_FILE);
        write_private(&path, text.as_bytes())?;
        std::fs::remove_file(&owed)?;
        tracing::info!(file = %path.display(), "made the root account's key pair");
    }
    Ok(accounts)
}

/// The document's own examples use ap-guangzhou.
fn preferred_region(regions: &[String]) -> &str {
    let known = regions.iter().find(|region| *region == "ap-guangzhou");
    known.or(regions.first()).map_or("ap-guangzhou", String::as_str)
}

/// Tells where the service is, and answers its URL.
fn announce(dir: &Path, address: SocketAddr, tls: bool) -> Result<String> {
    let url = format!("{}://{address}", if tls { "https" } else { "http" });
    write_private(&dir.join(ADDRESS_FILE), url.as_bytes())?;
    tracing::info!(%url, data_dir = %dir.display(), "serving");
    Ok(url)
}

/// Reads the settings that `serve` runs with.
pub fn settings(config: Option<&Path>, flags: settings::Flags) -> Result<Settings> {
    settings::load(config, std::env::vars(), flags)
}
