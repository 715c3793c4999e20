//! Configures, runs and checks the Prometheus and Grafana that monitor etcd instances.
//!
//! ```text
//!   controller ── desired state ─► runtime ─► config (files) ─► prometheus, a workload of this host
//!                                     └─► client ─► its API: targets        └─► metrics proxy ─► members
//! ```
//!
//! Each instance has its own scrape job, with a certificate for only its metrics. The job gets its members from cetcd
//! by HTTP service discovery, so a membership change needs no new configuration.
//!
//! An external Prometheus gets the same jobs as files, which its operator includes. On Kubernetes it can discover the
//! members' pods by itself instead.

pub mod assets;
mod client;
mod config;
mod error;
mod grafana;
mod host;
mod jobs_dir;
mod programs;
mod proxy;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use async_trait::async_trait;
use cetcd_core::{InstanceId, PrometheusId, effects::member::KeyPair, report::reason::Fact};
use cetcd_runtime::Placement;
use tokio::sync::watch;

pub use error::{Error, Result};
pub use host::{
    ApiTarget, Discovery, ExternalPrometheus, GrafanaProgram, Options, ProcessPrometheusRuntime, find_binary,
};
pub use programs::Programs;
pub use proxy::Proxy;

/// The only user of a Prometheus that cetcd runs.
pub const USER: &str = "cetcd";

/// Runs and observes Prometheus instances.
///
/// Every method is idempotent, also after a crash in the middle of it.
#[async_trait]
pub trait PrometheusRuntime: Send + Sync + 'static {
    /// Gives the Prometheus exactly these jobs, and starts it unless it is external. Returns whether its configuration
    /// changed.
    async fn ensure(&self, wanted: &DesiredPrometheus) -> Result<bool>;

    /// Checks a Prometheus and its targets. `ours` has its address and password, unless it is external.
    async fn observe(&self, id: &PrometheusId, ours: Option<&ManagedSettings>) -> Observation;

    /// Returns why the Grafana of a Prometheus is not serving at `address`. `None` if it serves, or if none is installed.
    async fn grafana_problem(&self, id: &PrometheusId, address: SocketAddr) -> Option<Fact>;

    /// Stops a Prometheus that cetcd runs, and deletes its data.
    async fn remove(&self, id: &PrometheusId) -> Result<()>;

    /// The addresses of a Prometheus and its Grafana for a placement.
    fn addresses(&self, place: Placement) -> [SocketAddr; 2];

    /// Runs the metrics proxy as `wanted`, or removes it if that is `None`. After [`Error::AddressInUse`], the caller
    /// should choose another address.
    async fn ensure_proxy(&self, wanted: Option<&Proxy>) -> Result<()>;

    /// Finds a free address for a new metrics proxy.
    fn free_proxy_address(&self) -> Result<SocketAddr>;

    /// The external Prometheus servers in the settings.
    fn external_ids(&self) -> Vec<PrometheusId>;

    /// Whether this host can run a new Prometheus.
    fn can_run(&self) -> bool;

    /// A counter that rises when one of the processes exits, so that the caller observes again.
    fn changes(&self) -> watch::Receiver<u64>;
}

/// The desired state of a Prometheus.
#[derive(Clone, PartialEq, Eq)]
pub struct DesiredPrometheus {
    /// Its name.
    pub id: PrometheusId,
    /// Its bearer token for service discovery.
    pub token: String,
    /// A job for each instance that it watches.
    pub jobs: Vec<Job>,
    /// The settings for running it. `None` for an external Prometheus.
    pub ours: Option<ManagedSettings>,
}

/// The settings of a Prometheus that cetcd runs.
#[derive(Clone, PartialEq, Eq)]
pub struct ManagedSettings {
    /// Its listen address.
    pub listen: SocketAddr,
    /// The password of [`USER`].
    pub password: String,
    /// How long samples are kept, in days.
    pub retention_days: u32,
    /// The listen address of its Grafana, if there is one.
    pub grafana: SocketAddr,
    /// The user of Grafana.
    pub grafana_user: String,
    /// The password of Grafana's user.
    pub grafana_password: String,
}

/// An instance that is scraped.
#[derive(Clone, PartialEq, Eq)]
pub struct Job {
    /// The instance's ID.
    pub instance: InstanceId,
    /// The TLS credentials. `None` if the members serve plain HTTP.
    pub tls: Option<JobTls>,
}

/// The client certificate and CAs with which Prometheus scrapes an instance.
#[derive(Clone, PartialEq, Eq)]
pub struct JobTls {
    /// The CAs, PEM.
    pub ca: String,
    /// Its certificate and key.
    pub client: KeyPair,
}

/// One observation of a Prometheus.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Observation {
    /// Why it is not serving, if it is not.
    pub problem: Option<String>,
    /// The instances that its configuration names.
    pub jobs: BTreeSet<InstanceId>,
    /// Its scrape targets, by instance.
    pub targets: BTreeMap<InstanceId, Vec<Target>>,
}

impl Observation {
    /// Returns the number of targets, the number that are up, and the error of the first one that is down.
    pub fn summarize_targets(targets: &[Target]) -> (u32, u32, String) {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let up = targets.iter().filter(|target| target.up == Some(true)).count();
        let down = targets.iter().find(|target| target.up == Some(false));
        let reason = down.map_or_else(String::new, |target| format!("{}: {}", target.member, target.error));
        (number(targets.len()), number(up), reason)
    }
}

/// The scrape status of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The member's name.
    pub member: String,
    /// Whether its last scrape succeeded; absent before the first.
    pub up: Option<bool>,
    /// The error of the last scrape, or an empty string.
    pub error: String,
}
