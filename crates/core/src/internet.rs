//! An instance's public address: where it is, and what the endpoint is to do about it.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::instance::{Auth, Security};

/// The public address of an instance. It is the instance's own as long as it is recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicAddress {
    /// Where the endpoint listens.
    pub listen: SocketAddr,
    /// The name that clients know the address by, where there is one.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether the endpoint was ever seen to accept connections there. That is waited for once: an address that goes
    /// away later is reported, and holds up no other change.
    #[serde(default)]
    pub opened: bool,
}

impl PublicAddress {
    /// What clients connect to: the name where there is one, else the address, and the port.
    pub fn host_and_port(&self) -> String {
        let Self { listen, name, .. } = self;
        name.as_ref().map_or_else(|| listen.to_string(), |name| format!("{name}:{}", listen.port()))
    }
}

/// What the endpoint is to do beside its first address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicRoute {
    /// Where it listens.
    pub listen: SocketAddr,
    /// The networks that are let in.
    pub allowed: Vec<IpNet>,
}

/// Reads a network, or an address, which is a network of one. `None` also where the address has bits beyond its prefix: it may
/// mean the host, or the network around it.
pub fn network(text: &str) -> Option<IpNet> {
    let network = text.parse::<IpAddr>().map(IpNet::from).ok().or_else(|| text.parse().ok())?;
    (network.trunc() == network).then_some(network)
}

/// Whether every client needs credentials, by what is desired: a certificate of the instance's CA, or a
/// password. Without either no instance is opened to the public.
pub fn is_guarded(security: Security, auth: Auth) -> bool {
    has_certificates(security) || auth.enabled == Some(true)
}

/// Whether clients have to show a certificate.
pub fn has_certificates(security: Security) -> bool {
    security.https && security.client_cert_auth
}
