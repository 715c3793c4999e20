//! The metrics proxy as a process of this host.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::Path,
};

use cetcd_core::{member::KeyPair, observed::Process};
use cetcd_metrics_proxy::{CA_FILE, CERTIFICATE_FILE, KEY_FILE, LISTEN_FILE};
use cetcd_runtime_process::{CommandLine, Files, Services};

use crate::{Error, Result};

/// Among the services; its second part says which program it is.
const FOLDER: &str = "proxy";
const NAME: &str = "proxy/metrics-proxy";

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

/// Sees to it that it runs as wanted. `command` lacks the folder of its files.
pub async fn ensure(services: &Services, command: &CommandLine, wanted: &Proxy) -> Result<()> {
    let files = Files::from([
        (LISTEN_FILE.into(), wanted.listen.to_string().into()),
        (CA_FILE.into(), wanted.ca.clone().into()),
        (CERTIFICATE_FILE.into(), wanted.server.cert.clone().into()),
        (KEY_FILE.into(), wanted.server.key.clone().into()),
    ]);
    let changed = services.hold(NAME, "config", files).await?;
    if changed.contains(Path::new(LISTEN_FILE)) {
        // It reads that only when it starts.
        services.stop(NAME).await?;
    }
    let dir = services.dir(NAME).join("config").display().to_string();
    let arguments = command.arguments.iter().cloned().chain(["--dir".to_owned(), dir]).collect();
    services.ensure(NAME, &CommandLine { program: command.program.clone(), arguments }).await?;
    let has_ended = matches!(services.process(NAME), Process::Exited { .. });
    if has_ended && TcpListener::bind(wanted.listen).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
        return Err(Error::AddressInUse { address: wanted.listen });
    }
    Ok(())
}

/// Ends it and removes its files, where there is one.
pub async fn remove(services: &Services) -> Result<()> {
    if services.process(NAME) == Process::Absent {
        return Ok(());
    }
    Ok(services.remove(FOLDER).await?)
}

/// Where a new one can listen. Members are at addresses of this host, so a Prometheus that reads them runs here, too.
pub fn free_address() -> Result<SocketAddr> {
    let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    free.map_err(|source| Error::NoAddress { source })
}
