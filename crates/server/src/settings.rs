//! The service's settings, with one file for each section.
//!
//! Each source overrides those before it: defaults, the settings file, `CETCD_…` variables, flags.

mod alerts;
mod audit;
mod backup;
mod certificates;
mod charging;
mod console;
mod container;
mod etcd;
mod external;
mod identity;
mod internet;
pub mod kept;
mod kubernetes;
mod limits;
mod load;
mod log;
mod maintenance;
mod monitor;
mod prometheus;
pub mod record;
mod recovery;
mod refusal;
mod runtime;
mod spelling;
pub mod start;
mod store;
#[cfg(test)]
mod tests;
mod tls;
mod upgrade;
mod variables;

use std::{net::SocketAddr, path::PathBuf};

use anyhow::{Result, bail};
use cetcd_core::{EtcdVersion, desired::network::Networks};
use ipnet::IpNet;
use jiff::SignedDuration;
use serde::Deserialize;

use self::load::{list, networks};
pub use self::{
    alerts::Alerts,
    audit::Audit,
    backup::Backup,
    certificates::Certificates,
    charging::{Charging, OnExpiry},
    console::Console,
    container::{Container, ContainerAuth},
    etcd::Etcd,
    external::External,
    identity::Identity,
    internet::Internet,
    kubernetes::Kubernetes,
    limits::Limits,
    load::{Flags, load, load_with_overrides},
    log::Log,
    maintenance::Maintenance,
    monitor::Monitor,
    prometheus::{Grafana, Prometheus},
    recovery::{Recovery, RecoveryPolicy},
    runtime::Runtime,
    store::Store,
    tls::Tls,
    upgrade::Upgrade,
};

/// All settings of `cetcd serve`. Each has a default, so an empty file is valid.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The data directory.
    pub data_dir: PathBuf,
    /// Where the API and the console are served. Plain http on loopback, https elsewhere.
    pub listen: SocketAddr,
    /// The regions that exist.
    #[serde(deserialize_with = "list")]
    pub regions: Vec<String>,
    /// The names of API actions that are disabled.
    #[serde(deserialize_with = "list")]
    pub offline_actions: Vec<String>,
    /// Host names under which the service may be reached behind something that rewrites the Host header.
    #[serde(deserialize_with = "list")]
    pub service_domains: Vec<String>,
    /// The networks of proxies that are trusted to report the client's address.
    #[serde(deserialize_with = "networks")]
    pub trusted_proxies: Vec<IpNet>,
    /// Networks that may read the service's own metrics.
    #[serde(deserialize_with = "networks")]
    pub metrics_networks: Vec<IpNet>,
    /// VPCs and subnets.
    pub networks: Networks,
    /// Limits of the API.
    pub limits: Limits,
    /// etcd's binaries.
    pub etcd: Etcd,
    /// How members are run.
    pub runtime: Runtime,
    /// Members on Kubernetes.
    pub kubernetes: Kubernetes,
    /// The metadata store.
    pub store: Store,
    /// The public addresses of instances.
    pub internet: Internet,
    /// Clusters that run elsewhere and are attached.
    pub external: External,
    /// Certificates of instances.
    pub certificates: Certificates,
    /// Prices, and the handling of expired instances.
    pub charging: Charging,
    /// The certificate of the API.
    pub tls: Tls,
    /// Backups.
    pub backup: Backup,
    /// The scraping of members' metrics.
    pub monitor: Monitor,
    /// Where alerts are posted.
    pub alerts: Alerts,
    /// The retention of the audit log, and where it is copied to.
    pub audit: Audit,
    /// Prometheus instances.
    pub prometheus: Prometheus,
    /// The Grafana that runs beside each Prometheus.
    pub grafana: Grafana,
    /// Recovery from a lost quorum.
    pub recovery: Recovery,
    /// The maintenance window.
    pub maintenance: Maintenance,
    /// How running members are restarted for a new release of cetcd.
    pub upgrade: Upgrade,
    /// Identity providers whose tokens can be exchanged for roles.
    pub identity: Identity,
    /// The web console.
    pub console: Console,
    /// Container mode.
    pub container: Container,
    /// The service's own log.
    pub log: Log,
    /// The TOML that these settings were read from.
    #[serde(skip)]
    source: record::MergedToml,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from(".cetcd"),
            listen: SocketAddr::from(([127, 0, 0, 1], 8379)),
            regions: cetcd_api::REGIONS.iter().map(|region| (*region).to_owned()).collect(),
            offline_actions: Vec::new(),
            service_domains: vec!["cetcd.tencentcloudapi.com".to_owned()],
            trusted_proxies: Vec::new(),
            metrics_networks: cetcd_gateway::private_networks(),
            networks: Networks::default(),
            limits: Limits::default(),
            etcd: Etcd::default(),
            runtime: Runtime::default(),
            kubernetes: Kubernetes::default(),
            store: Store::default(),
            internet: Internet::default(),
            external: External::default(),
            certificates: Certificates::default(),
            charging: Charging::default(),
            tls: Tls::default(),
            backup: Backup::default(),
            monitor: Monitor::default(),
            alerts: Alerts::default(),
            audit: Audit::default(),
            prometheus: Prometheus::default(),
            grafana: Grafana::default(),
            recovery: Recovery::default(),
            maintenance: Maintenance::default(),
            upgrade: Upgrade::default(),
            identity: Identity::default(),
            console: Console::default(),
            container: Container::default(),
            log: Log::default(),
            source: record::MergedToml::default(),
        }
    }
}

fn check(settings: &Settings) -> Result<()> {
    if settings.regions.is_empty() {
        bail!("`regions` must list at least one region, such as ap-guangzhou");
    }
    if let Some(unknown) = settings.offline_actions.iter().find(|name| cetcd_api::find(name).is_none()) {
        bail!("`offline_actions` contains the unknown action {unknown:?}. List the actions with `cetcd api actions`");
    }
    if settings.tls.cert.is_some() != settings.tls.key.is_some() {
        bail!("`tls.cert` and `tls.key` must be set together");
    }
    if settings.backup.access_key_id.is_some() != settings.backup.secret_access_key.is_some() {
        bail!("`backup.access_key_id` and `backup.secret_access_key` must be set together");
    }
    if !["text", "json"].contains(&settings.log.format.as_str()) {
        bail!("`log.format` must be text or json (got {:?})", settings.log.format);
    }
    let (leaf, authority) = (settings.certificates.leaf_lifetime(), settings.certificates.ca_lifetime());
    let longest = SignedDuration::from_hours(100 * 366 * 24);
    if leaf.is_zero() || authority < leaf || authority > longest {
        bail!(
            "`certificates`: leaf certificates must be valid for at least a day. The CA must be valid for at least \
             as long as they are, and for at most 100 years"
        );
    }
    if settings.monitor.key_drop_percent > 100 {
        bail!("`monitor.key_drop_percent` must be 0 to 100 (got {})", settings.monitor.key_drop_percent);
    }
    if !(1..=300).contains(&settings.monitor.interval_seconds) {
        bail!("`monitor.interval_seconds` must be 1 to 300 (got {})", settings.monitor.interval_seconds);
    }
    if settings.limits.connections_per_instance == 0 {
        bail!("`limits.connections_per_instance` must be at least 1 (got 0)");
    }
    settings.container.check()?;
    settings.audit.check()?;
    settings.identity.oidc_providers()?;
    settings.backup.buckets()?;
    settings.backup.check_archive()?;
    settings.backup.check_machine()?;
    settings.backup.check_upload_options()?;
    settings.charging.charges()?;
    settings.console.path()?;
    settings.maintenance.window()?;
    settings.internet.public_range()?;
    settings.prometheus.check()?;
    settings.kubernetes.check(&settings.networks)?;
    for version in settings.etcd.sums.keys() {
        version.parse::<EtcdVersion>().map_err(|reason| anyhow::anyhow!("`etcd.sums`: {reason}"))?;
    }
    Ok(())
}
