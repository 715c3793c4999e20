//! An instance's public address: where it is, and what the endpoint is to do about it.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{
    Instance, Status,
    instance::{Auth, Security},
    status::MemberRecord,
};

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
    /// Whether the IP address was chosen from the host's routes, because the settings name none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detected: bool,
    /// Whether members advertise this address instead of the private ones. False for a load balancer and for an address
    /// that an earlier release opened, because clients beside the members may be unable to connect to those.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub advertised_alone: bool,
}

impl PublicAddress {
    /// An address that is not open yet.
    pub fn new(listen: SocketAddr, name: Option<String>) -> Self {
        Self { listen, name, opened: false, detected: false, advertised_alone: false }
    }

    /// What clients connect to: the name where there is one, else the address, and the port.
    pub fn host_and_port(&self) -> String {
        let Self { listen, name, .. } = self;
        name.as_ref().map_or_else(|| listen.to_string(), |name| format!("{name}:{}", listen.port()))
    }
}

/// The client URLs that a member should advertise.
///
/// A client that syncs the member list replaces its endpoints with these URLs, and some sync only once. So one of them has to
/// outlive the member. `etcdctl --cluster` connects to every URL, so remote clients must not be given loopback addresses.
pub fn advertised_urls(instance: &Instance, status: &Status, member: &MemberRecord) -> Vec<String> {
    // A new instance has no clients to misdirect, and its members need no restart once the address is open.
    let is_usable = |public: &&PublicAddress| public.opened || status.observed_generation == 0;
    let public = instance.spec.cluster.internet.as_ref().and(status.public.as_ref()).filter(is_usable);
    let mut addresses = Vec::new();
    if !public.is_some_and(|public| public.advertised_alone) {
        addresses.push(member.client.to_string());
        addresses.extend(status.endpoint.map(|endpoint| endpoint.to_string()));
    }
    addresses.extend(public.map(PublicAddress::host_and_port));
    let scheme = if member.run.security.https { "https" } else { "http" };
    addresses.iter().map(|address| format!("{scheme}://{address}")).collect()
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
