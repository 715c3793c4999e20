//! The metrics proxy as a workload of this host.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener},
};

use cetcd_core::{effects::member::KeyPair, observed::Process};
use cetcd_metrics_proxy::{CA_FILE, CERTIFICATE_FILE, KEY_FILE, LISTEN_FILE};
use cetcd_runtime::{Files, OnChange, Workload, WorkloadId, WorkloadSpec, Workloads};

use crate::{Error, Result};

/// The metrics proxy as it should be.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// Where it listens.
    pub listen: SocketAddr,
    /// The CA whose certificates it lets in, PEM.
    pub ca: String,
    /// What it presents.
    pub server: KeyPair,
}

/// Configures and starts the proxy.
pub async fn ensure(workloads: &dyn Workloads, wanted: &Proxy) -> Result<()> {
    let files = Files::from([
        (LISTEN_FILE.into(), wanted.listen.to_string().into()),
        (CA_FILE.into(), wanted.ca.clone().into()),
        (CERTIFICATE_FILE.into(), wanted.server.cert.clone().into()),
        (KEY_FILE.into(), wanted.server.key.clone().into()),
    ]);
    // The proxy reads its address only at startup.
    let on_change = OnChange::RestartFor(LISTEN_FILE.into());
    workloads.ensure(&WorkloadSpec { workload: Workload::MetricsProxy, files, on_change }).await?;
    let has_ended = matches!(workloads.observe(&WorkloadId::MetricsProxy).await?.process, Process::Exited { .. });
    if has_ended && TcpListener::bind(wanted.listen).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
        return Err(Error::AddressInUse { address: wanted.listen });
    }
    Ok(())
}

/// Ends it and removes its files, where there is one.
pub async fn remove(workloads: &dyn Workloads) -> Result<()> {
    if workloads.observe(&WorkloadId::MetricsProxy).await?.process == Process::Absent {
        return Ok(());
    }
    Ok(workloads.remove(&WorkloadId::MetricsProxy).await?)
}

/// Where a new one can listen. Members are at addresses of this host, so a Prometheus that reads them runs here, too.
pub fn free_address() -> Result<SocketAddr> {
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    free.map_err(|source| Error::NoAddress { source })
}
