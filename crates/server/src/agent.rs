//! Runs the agent, either on a host for control planes in other processes, or as the first process of a pod.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_agent::{Agent, Supervisor};
use cetcd_core::desired::network::Networks;
use cetcd_etcd::{
    flags,
    versions::{self, Versions},
};
use cetcd_host::files::private_dir;
use cetcd_prometheus::Programs;
use cetcd_runtime::WorkloadPrograms;
use cetcd_runtime_process::{
    self as process, AddressMode, ProcessEndpoints, ProcessMembers, ProcessWorkloads, WorkloadOptions,
};

use crate::{
    archives::{KeySource, ProgramsWithArchiver},
    launcher::HostSoftware,
    serve::options::{self, endpoint_command, runtime_options},
    settings::Settings,
    state,
};

/// How long a terminating pod keeps serving, so that the leadership can move and every node stops sending it new
/// connections.
const TERMINATION_DELAY: Duration = Duration::from_secs(4);

async fn open(options: process::Options, software: Arc<HostSoftware>, certificates: PathBuf) -> Result<Agent> {
    Ok(Agent {
        members: ProcessMembers::open(options.clone(), Arc::clone(&software) as _).await?,
        endpoints: ProcessEndpoints::open(options.clone(), endpoint_command(&options)?).await?,
        supervisor: None,
        software,
        certificates,
        work_dir: options.root.join("agent"),
        state_dir: options.root,
    })
}

/// Chooses the programs of a pod. Its image has neither Prometheus nor Grafana, so only cetcd's own programs can run.
fn pod_programs(root: &Path, certificates: &Path) -> Result<Arc<dyn WorkloadPrograms>> {
    let members = process::members_dir(root);
    let members = members.to_str().context("the path of the data directory must be valid UTF-8")?;
    let proxy = options::cetcd_command(&["metrics-proxy", "--members", members])?;
    let key = KeySource::File(certificates.join(cetcd_agent::certificates::KEY_FILE));
    Ok(Arc::new(ProgramsWithArchiver::new(root, key, Some(Programs { prometheus: None, grafana: None, proxy }))?))
}

/// Runs the data directory's members and endpoint until `stop`. They keep running afterwards.
pub async fn run_on_host(
    settings: &Settings,
    listen: SocketAddr,
    certificates: PathBuf,
    stop: impl Future<Output = ()>,
) -> Result<()> {
    private_dir(&settings.data_dir)?;
    let dir = settings.data_dir.canonicalize()?;
    let _members = state::claim_members(&dir)?;
    let software = HostSoftware::open(Arc::new(options::versions(settings)?), flags::command_arguments, &dir).await;
    let agent = open(runtime_options(settings, &dir)?, software, certificates).await?;
    let listener = cetcd_endpoint::listen(listen).with_context(|| format!("cannot listen on {listen}"))?;
    cetcd_agent::serve(agent, listener, stop).await.context("the agent failed")
}

/// Runs the member and the workloads that the control plane requests in this pod, with the image's etcd. They all stop
/// at `stop`.
pub async fn run_in_pod(dir: &Path, port: u16, certificates: PathBuf, stop: impl Future<Output = ()>) -> Result<()> {
    // A pod that was deleted by force may still run on the same volume.
    let _members = state::claim_members(dir)?;
    let on_path =
        Versions::new(versions::Options { url_template: None, ..versions::Options::new(dir.join("versions")) });
    let software = HostSoftware::open(Arc::new(on_path), flags::pod_arguments, dir).await;
    let usual = process::Options::new(dir.join("runtime"), Networks::default());
    let options = process::Options { enforces_limits: false, addresses: AddressMode::Block(1), ..usual };
    let agent = open(options, software, certificates).await?;
    let programs = pod_programs(&agent.state_dir, &agent.certificates)?;
    let workloads =
        ProcessWorkloads::open(WorkloadOptions::new(agent.state_dir.join("workloads"), Arc::clone(&programs))).await?;
    let (supervisor, endpoints) = (
        Supervisor::open(Arc::clone(&agent.members), workloads, programs, &agent.state_dir),
        Arc::clone(&agent.endpoints),
    );
    let listener = cetcd_endpoint::listen((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_| cetcd_endpoint::listen((Ipv4Addr::UNSPECIFIED, port).into()));
    let listener = listener.with_context(|| format!("cannot listen on port {port}"))?;
    let after_notice = async {
        stop.await;
        if supervisor.has_member().await || !endpoints.traffic().is_empty() {
            tokio::time::sleep(TERMINATION_DELAY).await;
        }
    };
    tokio::select! {
        served = cetcd_agent::serve(Agent { supervisor: Some(Arc::clone(&supervisor)), ..agent }, listener, after_notice) => served?,
        () = supervisor.run() => {}
    }
    Ok(supervisor.shut_down().await?)
}
