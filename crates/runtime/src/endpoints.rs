//! The runtime interface for endpoints, the addresses at which clients reach an instance.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    InstanceId,
    desired::instance::Internet,
    observed::{
        ObservedPublic,
        member_ports::{MemberRoute, ObservedPorts},
    },
    recorded::internet::{PublicAddress, PublicRoute},
};
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast;

use crate::{Error, Placement, clients};

/// Accepts client connections and forwards them to members.
///
/// Every method is idempotent: repeating it, even after a crash half-way, leads to the same state.
#[async_trait]
pub trait Endpoints: Send + Sync + 'static {
    /// Finds a free address in the subnet for an endpoint or another shared listener.
    ///
    /// The address is not in `taken`, and nothing else uses it. Concurrent callers may find the same one, and the first
    /// to record it wins.
    async fn find_address(&self, subnet_id: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error>;

    /// Finds a public address for the clients that `wanted` allows. It is not in `taken`, and nothing listens there.
    async fn find_public_address(
        &self,
        wanted: &Internet,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<PublicAddress, Error>;

    /// Makes the endpoint listen at `spec.listen` and forward only to `spec.backends`.
    ///
    /// Returns once it does, and once it admits no network that `spec.public` does not allow. Does not wait for it to
    /// listen at the public address.
    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error>;

    /// Holds back client traffic, and returns once the forwarded requests have been answered.
    ///
    /// The caller can then transfer leadership or stop a member without losing a request. The pause ends with
    /// [`resume`](Self::resume), after `longest` (which the endpoint caps), or once the member at `leaving` has
    /// announced its shutdown to its clients.
    ///
    /// Fails if the traffic does not quiesce, or if the runtime cannot pause. The caller must resume even then.
    async fn pause(&self, instance: &InstanceId, longest: Duration, leaving: Option<SocketAddr>) -> Result<(), Error>;

    /// Ends a pause. Without one, nothing happens.
    async fn resume(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Closes the connections that predate the number `revocations`, which encodes a
    /// [`Cutoff`](cetcd_core::recorded::old_connections::Cutoff).
    ///
    /// Each is closed as soon as it is idle, and all within a few seconds. Returns once that has started. Does nothing
    /// if it was already requested.
    async fn close_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error>;

    /// Closes the endpoint and removes its resources. Returns once it no longer listens.
    async fn remove(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Observes the endpoint. Returns `None` if it does not exist.
    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error>;

    /// Returns each endpoint's traffic as of a few seconds ago, and omits endpoints that report none.
    ///
    /// It must not block, because every scrape of the service's metrics calls it.
    fn traffic(&self) -> BTreeMap<InstanceId, Traffic>;

    /// Reports the clients of an instance. Returns `None` if they reach the members without a proxy.
    async fn clients(&self, _instance: &InstanceId, _part: clients::Part) -> Result<Option<clients::Report>, Error> {
        Ok(None)
    }

    /// Subscribes to the instances whose endpoint exits or hangs, which should then be observed again. A receiver that
    /// lags must observe all instances.
    fn changes(&self) -> broadcast::Receiver<InstanceId>;
}

/// The desired state of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointSpec {
    /// Its instance.
    pub instance: InstanceId,
    /// Where it listens.
    pub listen: SocketAddr,
    /// Where it passes connections to.
    pub backends: Vec<SocketAddr>,
    /// Those of the backends that get a new connection only if no other accepts it.
    #[serde(default)]
    pub avoided: Vec<SocketAddr>,
    /// Members that are about to stop. They get no new connections, and keep their existing ones until they shut down.
    pub parting: Vec<SocketAddr>,
    /// The public address and its allowed networks, if there is one.
    pub public: Option<PublicRoute>,
    /// Its ports that lead to one member each, by ordinal.
    #[serde(default)]
    pub members: Vec<MemberRoute>,
}

/// One observation of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointView {
    /// Where it listens.
    pub listen: SocketAddr,
    /// Whether the endpoint process listens there and responds.
    pub serving: bool,
    /// The reason if it is not serving.
    pub trouble: Option<String>,
    /// The open connections and their limit, if the endpoint is nearly full or recently refused a connection.
    pub crowded: Option<(u64, u64)>,
    /// The open connections and their limit, if their number is above the threshold at which a connection warning
    /// clears.
    #[serde(default)]
    pub busy: Option<(u64, u64)>,
    /// The limit of open files, if connections were recently refused because of it.
    #[serde(default)]
    pub reached_file_limit: Option<u64>,
    /// Where it passes connections to.
    pub backends: Vec<SocketAddr>,
    /// The backends that the endpoint tries last. `None` if it does not support that, as with a Service or the process
    /// of an earlier release.
    #[serde(default)]
    pub avoided: Option<Vec<SocketAddr>>,
    /// Former and avoided backends that still have clients.
    pub draining: Vec<SocketAddr>,
    /// The public address that it was given, or that is still open.
    pub public: Option<ObservedPublic>,
    /// Its ports that lead to one member each.
    #[serde(default = "ObservedPorts::unsupported")]
    pub member_ports: ObservedPorts,
    /// The last number for which the endpoint has closed the older connections. `None` if its process
    /// does not report that.
    pub revocations: Option<u64>,
    /// Connections to the public address that were denied since the endpoint process started.
    pub denied: u64,
}

/// The traffic through an endpoint. The counters reset when its process restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Open client connections.
    pub connections: u64,
    /// The connection limit.
    pub limit: u64,
    /// Connections that were accepted.
    pub accepted: u64,
    /// Connections closed because there were too many.
    pub too_many: u64,
    /// Connections closed because no member accepted them.
    pub no_backend: u64,
    /// Connections closed because the public address does not allow their network.
    pub not_allowed: u64,
    /// Bytes that went from clients to members.
    pub received: u64,
    /// Bytes that went from members to clients.
    pub sent: u64,
}
