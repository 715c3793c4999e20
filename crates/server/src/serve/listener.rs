//! Opens the API's port, with its certificate.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Context, Result};
use cetcd_monitor::Monitor;
use prometheus_client::registry::Registry;
use rustls::ServerConfig;

use super::SharedDependencies;
use crate::{api_certificate, expiry, tls::ApiCertificate};

/// The API's open port.
pub(super) struct ApiListener {
    pub listener: tokio::net::TcpListener,
    pub address: SocketAddr,
    /// The API's certificate. It is `None` for plain HTTP, like `tls`.
    pub presented: Option<Arc<ApiCertificate>>,
    pub tls: Option<Arc<ServerConfig>>,
}

impl ApiListener {
    /// Listens, reads the certificate, and lets the metrics and the monitor report its expiry.
    pub fn open(base: &SharedDependencies, registry: &Mutex<Registry>, monitor: &Monitor) -> Result<Self> {
        let listen = base.settings.listen;
        let listener = listen_with_fallback(listen)
            .with_context(|| format!("cannot listen on {listen}; choose another address with --listen"))?;
        let address = listener.local_addr()?;
        base.gate.protect_api(address);

        let presented = ApiCertificate::read(&base.settings, &base.dir, address, Arc::clone(&base.clock))?;
        if let Some(presented) = &presented {
            let mut registry = registry.lock().unwrap_or_else(PoisonError::into_inner);
            api_certificate::register_metrics(presented, &mut registry);
        }
        expiry::watch(&base.settings, &base.dir, presented.clone(), monitor);
        let tls = presented.as_ref().map(ApiCertificate::server_config).transpose()?;
        Ok(Self { listener, address, presented, tls })
    }
}

/// `[::]` accepts IPv4 connections too. On a host without IPv6, this listens on `0.0.0.0` instead.
fn listen_with_fallback(address: SocketAddr) -> std::io::Result<tokio::net::TcpListener> {
    match cetcd_endpoint::listen(address) {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != std::io::ErrorKind::AddrInUse => {
            tracing::info!(%error, "IPv6 is unavailable; listening on IPv4 only");
            cetcd_endpoint::listen((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        listener => listener,
    }
}
