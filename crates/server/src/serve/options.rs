//! Derives the options of the service's parts from the settings.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, bail};
use cetcd_core::desired::instance::Resources;
use cetcd_etcd::versions::Versions;
use cetcd_runtime_process::{self as process, AddressMode, CommandLine};
use cetcd_service::{AuditOptions, HostRoutes};
use ipnet::IpNet;

use super::AUDIT_FILE;
use crate::settings::Settings;

/// etcd's binaries, in the configured folder or else in the user's cache folder, which `make versions` fills.
pub fn versions(settings: &Settings) -> Result<Versions> {
    versions_in(settings, settings.etcd.dir()?)
}

/// Like `versions`, but in the folder `dir`.
pub(crate) fn versions_in(settings: &Settings, dir: PathBuf) -> Result<Versions> {
    let mut options = cetcd_etcd::versions::Options::new(dir);
    options.url_template = settings.etcd.download.then(|| settings.etcd.download_url.clone());
    options.search_path = settings.etcd.search_path;
    for (version, sum) in &settings.etcd.sums {
        let version = version.parse().map_err(|reason| anyhow::anyhow!("`etcd.sums`: {reason}"))?;
        let sum = cetcd_etcd::catalogue::parse_sum(sum)
            .with_context(|| format!("`etcd.sums`: the checksum of {version} must be 64 hexadecimal digits"))?;
        options.sums.insert(version, sum);
    }
    Ok(Versions::new(options))
}

/// The command that runs the endpoint process.
pub fn endpoint_command(options: &process::Options) -> Result<CommandLine> {
    let dir = process::endpoint_dir(&options.root);
    cetcd_command(&["endpoint", "--dir", dir.to_str().context("the path of the data directory must be valid UTF-8")?])
}

struct LocalRoutes;

impl HostRoutes for LocalRoutes {
    fn has_route_to_any(&self, networks: &[IpNet]) -> bool {
        process::local_address_for(networks).is_some()
    }
}

/// The routes of this machine, if public addresses are chosen from them.
pub(super) fn host_routes(settings: &Settings) -> Result<Option<Arc<dyn HostRoutes>>> {
    let detects = settings.internet.public_range()?.is_some_and(|range| range.detects_address());
    Ok((detects && settings.runtime.remote_agent()?.is_none()).then(|| Arc::new(LocalRoutes) as _))
}

/// How members and the endpoint are run as processes of this machine.
pub fn runtime_options(settings: &Settings, dir: &Path) -> Result<process::Options> {
    let mut options = process::Options::new(dir.join("runtime"), settings.networks.clone());
    options.session_wrapper = Some(cetcd_command(&["exec-session", "--"])?);
    if let Some(block) = settings.runtime.address_block {
        options.addresses = AddressMode::Block(block);
    }
    options.internet = settings.internet.public_range()?;
    options.connections = settings.limits.connections_per_instance;
    options.allows_limits = settings.runtime.enforce_limits;
    options.default_resources = match (settings.runtime.member_cpu, settings.runtime.member_memory_gib) {
        (Some(cpu), Some(memory_gib)) => Some(Resources::from_cores_and_gib(cpu, memory_gib)),
        (None, None) => None,
        _ => bail!("`runtime.member_cpu` and `runtime.member_memory_gib` must be set together"),
    };
    Ok(options)
}

/// This binary, with other arguments.
pub fn cetcd_command(arguments: &[&str]) -> Result<CommandLine> {
    let program = std::env::current_exe().context("cannot find the path of the cetcd binary")?;
    Ok(CommandLine { program, arguments: arguments.iter().map(|argument| (*argument).to_owned()).collect() })
}

/// The options of the HTTP server.
pub fn gateway_options(settings: &Settings, dir: &Path) -> cetcd_gateway::Options {
    cetcd_gateway::Options {
        regions: settings.regions.clone(),
        service_domains: settings.service_domains.clone(),
        trusted_proxies: settings.trusted_proxies.clone(),
        // The path was validated when the settings were read.
        path: settings.console.path().unwrap_or_else(|_| "/".to_owned()),
        metrics_networks: settings.metrics_networks.clone(),
        requests_per_second: settings.limits.requests_per_second,
        caps: settings.limits.rate_limits(),
        replay_journal: Some(dir.join("replay.journal")),
        offline_actions: settings.offline_actions.clone(),
        max_connections: settings.limits.connections,
        audit: Some(AuditOptions::with_limits(dir.join(AUDIT_FILE), settings.audit.max_mib, settings.audit.keep_days)),
        ..cetcd_gateway::Options::default()
    }
}
