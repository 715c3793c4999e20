//! Runs Prometheus and Grafana as processes on this host, and configures external Prometheus servers.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use cetcd_core::{InstanceId, PrometheusId, observed::Process, report::reason::Fact};
use cetcd_runtime::{CONFIG_DIR, OnChange, Placement, Workload, WorkloadId, WorkloadSpec, WorkloadView, Workloads};
use secrecy::{ExposeSecret, SecretString};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::{
    DesiredPrometheus, Error, ManagedSettings, Observation, PrometheusRuntime, Proxy, Result, USER, client::Client,
    config, grafana, jobs_dir, proxy,
};

/// The default ports of Prometheus and Grafana.
const PROMETHEUS_PORT: u16 = 9090;
const GRAFANA_PORT: u16 = 3000;

/// How Prometheus reaches cetcd, for service discovery and for cetcd's own metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiTarget {
    /// Its URL, without a slash at the end.
    pub url: String,
    /// The CA of its certificate, in PEM. Without one, the host's CAs are used.
    pub ca: Option<String>,
    /// The name in its certificate, if that differs from the URL's host.
    pub name: Option<String>,
}

impl ApiTarget {
    /// The `tls_config` of a job, with the CA at `ca_file`. `None` if the service has no CA of its own.
    pub(crate) fn tls_config(&self, ca_file: &Path) -> Option<Value> {
        self.ca.as_ref()?;
        let mut config = json!({ "ca_file": ca_file.display().to_string() });
        if let Some(name) = &self.name {
            config["server_name"] = json!(name);
        }
        Some(config)
    }
}

/// An external Prometheus from the settings.
#[derive(Debug, Clone)]
pub struct ExternalPrometheus {
    /// Its URL.
    pub url: String,
    /// The user and password for basic authentication.
    pub user: Option<(String, SecretString)>,
    /// How it finds the members.
    pub discovery: Discovery,
}

/// How an external Prometheus finds the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Discovery {
    /// cetcd writes a job for each instance into this directory, which the Prometheus configuration includes.
    JobsDir(PathBuf),
    /// The Prometheus discovers the members' pods in the scrape pool of this name. cetcd only checks its targets.
    ScrapePool(String),
}

/// A Grafana that is run beside every Prometheus.
#[derive(Debug, Clone)]
pub struct GrafanaProgram {
    /// The binary.
    pub binary: PathBuf,
    /// Grafana's `--homepath`, which has its static files.
    pub home: PathBuf,
}

/// The settings of all Prometheus instances on this host.
#[derive(Debug, Clone)]
pub struct Options {
    /// Whether Prometheus is installed.
    pub has_prometheus: bool,
    /// The installed Grafana. If there is one, it runs beside every Prometheus.
    pub grafana: Option<GrafanaProgram>,
    /// How Prometheus reaches cetcd. Its certificate may be renewed at any time.
    pub service: watch::Receiver<ApiTarget>,
    /// The scrape and rule evaluation interval, in seconds.
    pub interval_seconds: u64,
    /// The external Prometheus servers.
    pub external: BTreeMap<PrometheusId, ExternalPrometheus>,
}

/// Runs Prometheus instances as workloads of this host.
pub struct ProcessPrometheusRuntime {
    options: Options,
    workloads: Arc<dyn Workloads>,
    /// The instances of each Prometheus with a [`Discovery::ScrapePool`], for which there are no files.
    attached: Mutex<BTreeMap<PrometheusId, BTreeSet<InstanceId>>>,
}

impl ProcessPrometheusRuntime {
    /// `workloads` must run on this host, because ports are probed and configuration files are read back locally.
    pub fn new(options: Options, workloads: Arc<dyn Workloads>) -> Arc<Self> {
        Arc::new(Self { options, workloads, attached: Mutex::default() })
    }

    fn lock_attached_instances(&self) -> MutexGuard<'_, BTreeMap<PrometheusId, BTreeSet<InstanceId>>> {
        self.attached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn observe_pool(&self, id: &PrometheusId, client: Client, pool: String) -> Observation {
        let jobs = self.lock_attached_instances().get(id).cloned().unwrap_or_default();
        match blocking(move || client.check_ready().and_then(|()| client.pod_targets(&pool))).await {
            Ok(targets) => Observation { problem: None, jobs, targets },
            Err(error) => Observation { problem: Some(error.to_string()), jobs, ..Observation::default() },
        }
    }

    async fn ensure_managed(&self, wanted: &DesiredPrometheus, ours: &ManagedSettings) -> Result<bool> {
        let service = self.options.service.borrow().clone();
        let (listen, retention_days) = (ours.listen, ours.retention_days);
        let spec = WorkloadSpec {
            workload: Workload::Prometheus { id: wanted.id.clone(), listen, retention_days },
            files: config::files_for_managed(wanted, ours, &service, self.options.interval_seconds)?,
            on_change: OnChange::Reload,
        };
        let changed = match self.workloads.ensure(&spec).await {
            Err(cetcd_runtime::Error::NotInstalled { .. }) => return Err(Error::NoBinary),
            result => result?,
        };
        if let Some(program) = &self.options.grafana {
            let workload = Workload::Grafana(wanted.id.clone());
            let dir = self.workloads.observe(&workload.id()).await?.dir;
            let plugins = grafana::bundled_plugins(&program.home, grafana::PACKAGED_PLUGINS.as_ref());
            let files = grafana::files(ours, &dir.join(CONFIG_DIR), &dir.join("data"), &plugins);
            self.workloads.ensure(&WorkloadSpec { workload, files, on_change: OnChange::Nothing }).await?;
        }
        Ok(changed)
    }

    async fn ensure_external(&self, wanted: &DesiredPrometheus, external: &ExternalPrometheus) -> Result<bool> {
        let Discovery::JobsDir(dir) = external.discovery.clone() else {
            let instances: BTreeSet<_> = wanted.jobs.iter().map(|job| job.instance.clone()).collect();
            return Ok(self.lock_attached_instances().insert(wanted.id.clone(), instances.clone()).unwrap_or_default()
                != instances);
        };
        let service = self.options.service.borrow().clone();
        let files = config::files_for_external(wanted, &service, &dir);
        let is_changed = blocking(move || jobs_dir::update(&dir, files)).await?;
        if is_changed {
            let client = client_of(external);
            let reloaded = blocking(move || client.reload()).await;
            if let Err(error) = reloaded {
                tracing::info!(prometheus = %wanted.id, %error, "could not ask Prometheus to reload its jobs; reload it yourself unless it reloads automatically");
            }
        }
        Ok(is_changed)
    }
}

#[async_trait]
impl PrometheusRuntime for ProcessPrometheusRuntime {
    async fn ensure(&self, wanted: &DesiredPrometheus) -> Result<bool> {
        if let Some(ours) = &wanted.ours {
            return self.ensure_managed(wanted, ours).await;
        }
        let external = self.options.external.get(&wanted.id);
        let external = external.ok_or_else(|| Error::Unknown { id: wanted.id.to_string() })?;
        self.ensure_external(wanted, external).await
    }

    async fn observe(&self, id: &PrometheusId, ours: Option<&ManagedSettings>) -> Observation {
        let (client, dir, down) = match (ours, self.options.external.get(id)) {
            (Some(ours), _) => {
                let view = match self.workloads.observe(&WorkloadId::Prometheus(id.clone())).await {
                    Ok(view) => view,
                    Err(error) => return Observation { problem: Some(error.to_string()), ..Observation::default() },
                };
                let url = format!("http://{}", ours.listen);
                (Client::new(&url, Some((USER, &ours.password))), view.dir.join(CONFIG_DIR), down_reason(&view))
            }
            (None, Some(external)) => match external.discovery.clone() {
                Discovery::JobsDir(dir) => (client_of(external), dir, None),
                Discovery::ScrapePool(pool) => return self.observe_pool(id, client_of(external), pool).await,
            },
            (None, None) => {
                return Observation {
                    problem: Some("it is not listed in the `prometheus.external` setting".to_owned()),
                    ..Observation::default()
                };
            }
        };
        let read_jobs = if ours.is_some() { config::configured_instances } else { jobs_dir::configured_instances };
        let jobs = blocking(move || Ok(read_jobs(&dir))).await.unwrap_or_default();
        if let Some(why) = down {
            return Observation { problem: Some(why), jobs, ..Observation::default() };
        }
        let asked = blocking(move || client.check_ready().and_then(|()| client.targets())).await;
        match asked {
            Ok(targets) => Observation { problem: None, jobs, targets },
            Err(error) => Observation { problem: Some(error.to_string()), jobs, ..Observation::default() },
        }
    }

    async fn grafana_problem(&self, id: &PrometheusId, address: SocketAddr) -> Option<Fact> {
        self.options.grafana.as_ref()?;

        let view = match self.workloads.observe(&WorkloadId::Grafana(id.clone())).await {
            Ok(view) => view,
            Err(error) => return Some(Fact::GrafanaNotReady { error: error.to_string() }),
        };
        match view.process {
            Process::Absent => Some(Fact::GrafanaNotStarted),
            Process::Exited { quick_exits, .. } => Some(Fact::GrafanaExited {
                exits: quick_exits.max(1),
                log: view.dir.join("log/grafana.log").display().to_string(),
                output: view.last_output.trim().to_owned(),
            }),
            Process::Running | Process::Unknown => {
                let client = Client::new(&format!("http://{address}"), None);
                let error = blocking(move || client.check_grafana_health()).await.err()?;
                Some(Fact::GrafanaNotReady { error: error.to_string() })
            }
        }
    }

    async fn remove(&self, id: &PrometheusId) -> Result<()> {
        Ok(self.workloads.remove(&WorkloadId::Prometheus(id.clone())).await?)
    }

    fn addresses(&self, place: Placement) -> [SocketAddr; 2] {
        choose_addresses(place, [PROMETHEUS_PORT, GRAFANA_PORT])
    }

    async fn ensure_proxy(&self, wanted: Option<&Proxy>) -> Result<()> {
        match wanted {
            Some(wanted) => proxy::ensure(self.workloads.as_ref(), wanted).await,
            None => proxy::remove(self.workloads.as_ref()).await,
        }
    }

    fn free_proxy_address(&self) -> Result<SocketAddr> {
        proxy::free_address()
    }

    fn external_ids(&self) -> Vec<PrometheusId> {
        self.options.external.keys().cloned().collect()
    }

    fn can_run(&self) -> bool {
        self.options.has_prometheus
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.workloads.changes()
    }
}

fn client_of(external: &ExternalPrometheus) -> Client {
    let user = external.user.as_ref().map(|(user, password)| (user.as_str(), password.expose_secret()));
    Client::new(&external.url, user)
}

/// Returns the reason if the process is known not to be running.
fn down_reason(view: &WorkloadView) -> Option<String> {
    match view.process {
        Process::Running | Process::Unknown => None,
        Process::Absent => Some("it has not been started yet".to_owned()),
        Process::Exited { .. } => Some(format!("its process exited; its last output was: {}", view.last_output)),
    }
}

/// Returns the addresses of two servers at `place`. They get their usual `ports` if the IP address is not shared and
/// those ports are free. Otherwise they get the ports of the placement.
fn choose_addresses(place: Placement, ports: [u16; 2]) -> [SocketAddr; 2] {
    let ip = place.client.ip();
    let usual = ports.map(|port| SocketAddr::from((ip, port)));
    let is_exclusive = ip == place.peer.ip() && ip != Ipv4Addr::LOCALHOST;
    let is_free = |address: &SocketAddr| TcpListener::bind(address).is_ok();
    if is_exclusive && usual.iter().all(is_free) { usual } else { [place.client, place.peer] }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    cetcd_driver::spawn_blocking(work).await.unwrap_or_else(|error| {
        Err(Error::NoAnswer { url: "a background thread".to_owned(), reason: error.to_string() })
    })
}

/// A binary of that name on PATH, else in `folder`.
pub fn find_binary(name: &str, folder: Option<&Path>) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(folder.map(Path::to_owned));
    dirs.map(|dir| dir.join(name)).find(|path| path.is_file())
}

#[cfg(test)]
mod tests;
