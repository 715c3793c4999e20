//! The service that is measured: its own store, view, controller, monitor and gateway, over simulated members.

use std::{
    fmt::Write,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use cetcd_controller::{
    CertificateCache, Controller, Metrics, Options, PkiIssuer, Refreshes, TaskMetrics, TokioSpawner, World,
    backups::{BackupMetrics, Slots},
};
use cetcd_core::{Entropy, InstanceId, clock::SystemClock, network::Networks, policies::Policies};
use cetcd_gateway::Gateway;
use cetcd_monitor::Monitor;
use cetcd_service::{
    Accounts, Credentials, Limits, PrometheusCatalogue, Queues, RequestStore, Service, accounts::keys,
};
use cetcd_store::{Store, seal::Sealer, state::State, view::View};
use cetcd_store_etcd::EtcdStore;
use clap::Args;
use jiff::{SignedDuration, Timestamp};
use rand::RngCore;
use secrecy::ExposeSecret;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    copies,
    etcd::{Etcd, Storage, Versions},
    members::Members,
};

/// The region of all instances.
const REGION: &str = "ap-guangzhou";

/// Runs a service with simulated members.
#[derive(Debug, Args)]
pub struct Simulated {
    /// Its data directory
    dir: PathBuf,
    /// An etcd as its store, HOST:PORT
    etcd: Option<String>,
}

/// Draws from the system.
struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        rand::rng().fill_bytes(bytes);
    }
}

/// Runs the service until its standard input ends.
pub fn run(simulated: &Simulated) -> Result<()> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(serve(simulated))
}

async fn serve(Simulated { dir, etcd: shared }: &Simulated) -> Result<()> {
    fs::create_dir_all(dir)?;
    let mut state = State::open(dir).await?;
    let store: Arc<dyn Store> = match shared {
        Some(etcd) => Arc::new(
            EtcdStore::open(&cetcd_store_etcd::Options { endpoints: vec![etcd.clone()], ..Default::default() }).await?,
        ),
        None => Arc::new(state.store.clone()),
    };
    let stop = CancellationToken::new();
    keys::ensure_root(store.as_ref(), &SystemEntropy, &state.sealer, Timestamp::now()).await?;
    let accounts = Accounts::open(Arc::clone(&store), state.sealer.clone(), stop.clone()).await?;
    state.first_start_is_done()?;
    let (view, follow) = View::follow(Arc::clone(&store)).await?;
    let members = Members::new(Arc::clone(&view), copies::kept(dir)?);
    let etcd = Etcd::new(Arc::clone(&members), metrics_text());
    let clock = Arc::new(SystemClock);
    let world = World {
        store: Arc::clone(&store),
        sealer: state.sealer.clone(),
        members: Arc::clone(&members) as _,
        endpoints: Arc::clone(&members) as _,
        software: Arc::clone(&members) as _,
        orchestrator: None,
        objects: None,
        leadership: Arc::new(cetcd_core::epoch::SoleLeader::default()),
        admin: Arc::clone(&etcd) as _,
        issuer: Arc::new(PkiIssuer::default()),
        certificates: CertificateCache::default(),
        clock: Arc::clone(&clock) as _,
        entropy: Arc::new(SystemEntropy),
        backups: Arc::new(Storage),
        spawner: Arc::new(TokioSpawner::default()),
        slots: Arc::new(Slots::default()),
        backup_metrics: BackupMetrics::default(),
        task_metrics: TaskMetrics::default(),
        refreshes: Refreshes::new(1),
        networks: Arc::new(Networks::default()),
        policies: Policies { quarantine_retention: SignedDuration::from_hours(24), ..Policies::default() },
        confirms_loss: true,
    };
    let monitor = Monitor::new(
        Arc::clone(&view),
        Arc::clone(&etcd) as _,
        Arc::clone(&clock) as _,
        cetcd_monitor::Options::default(),
    );
    let service = Service {
        accounts: Arc::clone(&accounts),
        store: RequestStore::new(Arc::clone(&store)),
        view: Arc::clone(&view),
        logins: Arc::new(cetcd_oidc::Providers::new(std::collections::BTreeMap::default(), "")),
        sealer: state.sealer.clone(),
        entropy: Arc::new(SystemEntropy),
        networks: Arc::new(Networks::default()),
        regions: vec![REGION.to_owned()],
        versions: Arc::new(Versions),
        images: Vec::new(),
        members: Arc::clone(&etcd) as _,
        clusters: Arc::clone(&etcd) as _,
        storage: Arc::new(Storage),
        key_access: cetcd_service::KeyAccess::Off,
        audit: None,
        alertmanager: None,
        monitor: Arc::clone(&monitor),
        tickets: Arc::default(),
        timer: Arc::new(cetcd_service::TokioTimer),
        limits: Limits { instances_per_region: usize::MAX, public_ports: 0 },
        charging: cetcd_service::Charging::default(),
        overlap_seconds: 3600,
        prometheus: PrometheusCatalogue::default(),
        queues: Queues::default(),
    };
    let credentials = credentials(store.as_ref(), &accounts).await?;
    let options = cetcd_gateway::Options { requests_per_second: 0, ..cetcd_gateway::Options::default() };
    let gateway = Gateway::new(options, service, Arc::clone(&accounts) as _, Arc::new(Mutex::default()))?;
    if shared.is_some() {
        gateway.replicate(cetcd_gateway::Replica::new(Arc::clone(&store), Arc::clone(&view), accounts));
    }
    let listener = cetcd_endpoint::listen(([127, 0, 0, 1], 0).into())?;
    fs::write(dir.join("credentials.env"), credentials)?;
    fs::write(dir.join("api.url"), format!("http://{}", listener.local_addr()?))?;
    let background = TaskTracker::new();
    background.spawn(follow);
    background.spawn(monitor.run(stop.clone()));
    let (observed, first) = tokio::sync::oneshot::channel();
    let controller = Controller::new(world, Arc::clone(&view), Metrics::default(), Options::default());
    background.spawn(controller.run(stop.clone(), observed));
    let ready = async {
        // As `cetcd serve` is: once every instance was observed.
        let _ = first.await;
        gateway.set_ready(true);
        obey(dir, store.as_ref(), &state.sealer, &members).await?;
        stop.cancel();
        anyhow::Ok(())
    };
    let (served, obeyed) = tokio::join!(gateway.run(listener, None, stop.clone()), ready);
    served?;
    obeyed
}

/// Does what standard input says, a line each, until it ends.
async fn obey(dir: &Path, store: &dyn Store, sealer: &Sealer, members: &Members) -> Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["copy", id, count] => {
                let id = InstanceId::parse(id).context("no instance ID")?;
                copies::make(store, sealer, &id, count.parse()?).await?;
                // Each gets certificates of its own.
                while members.presented().len() < 3 * members.view.instance_count() {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                copies::keep(dir, &members.presented())?;
                println!("copied");
            }
            ["kill", count] => members.kill(count.parse()?),
            _ => bail!("unknown command {line:?}"),
        }
    }
    Ok(())
}

async fn credentials(store: &dyn Store, accounts: &Accounts) -> Result<String> {
    let keys = keys::list_keys(store).await?;
    let pair = keys.first().and_then(|key| accounts.find(&key.secret_id)).context("there is no key pair")?;
    let (id, key) = (&pair.secret_id, pair.secret_key.expose_secret());
    Ok(format!("TENCENTCLOUD_SECRET_ID={id}\nTENCENTCLOUD_SECRET_KEY={key}\nTENCENTCLOUD_REGION={REGION}\n"))
}

/// As much text as a member of 3.5 exposes, with the families that the monitor reads.
fn metrics_text() -> String {
    const FAMILIES: [&str; 10] = [
        "etcd_mvcc_db_total_size_in_bytes 20480",
        "etcd_mvcc_db_total_size_in_use_in_bytes 16384",
        "etcd_debugging_mvcc_keys_total 12",
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 1",
        "etcd_server_leader_changes_seen_total 1",
        "etcd_server_proposals_committed_total 1234",
        "etcd_server_proposals_pending 0",
        "process_resident_memory_bytes 4.5e+07",
        "process_open_fds 40",
    ];
    /// Bytes of a fresh member's answer.
    const LENGTH: usize = 140_000;
    let mut text = FAMILIES.join("\n") + "\n";
    for number in 0u32.. {
        if text.len() >= LENGTH {
            break;
        }
        let line = format_args!("{{grpc_code=\"{number}\",grpc_method=\"Range\",grpc_type=\"unary\"}} 0");
        let _ = writeln!(text, "grpc_server_handled_total{line}");
    }
    text
}
