//! Endpoints: the one address at which clients reach an instance.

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

/// Lets clients in, and passes them on to members.
///
/// Every method is idempotent: done again, or after a crash half-way, it ends in the same state.
#[async_trait]
pub trait Endpoints: Send + Sync + 'static {
    /// Finds an address of the subnet at which an endpoint, or something else that serves many, can listen: it is not in
    /// `taken`, and nothing else uses it. The caller records it, which decides between two that found the same.
    async fn place(&self, subnet_id: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error>;

    /// Finds a public address for the clients that `wanted` allows. It is not in `taken`, and nothing listens there.
    async fn place_public(&self, wanted: &Internet, taken: &BTreeSet<SocketAddr>) -> Result<PublicAddress, Error>;

    /// Sees to it that the endpoint listens at `spec.listen` and passes connections to `spec.backends` and no
    /// others. Answers once it does, and once no network is let in any more that `spec.public` does not allow; that it
    /// listens at the public address too is not waited for.
    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error>;

    /// Holds back what clients send through the endpoint, and answers once what had been passed on is answered: now
    /// the leadership can be transferred, and a member be ended, without a request that vanishes. It is over with
    /// [`resume`](Self::resume), and by itself after `longest` (a second at the most), or once the member at `leaving`,
    /// which is about to be ended, has said goodbye to its clients. An error where it does not come to rest, or the runtime
    /// cannot do it; the caller resumes all the same.
    async fn pause(&self, instance: &InstanceId, longest: Duration, leaving: Option<SocketAddr>) -> Result<(), Error>;

    /// Ends a pause. Without one, nothing happens.
    async fn resume(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Ends the connections through the endpoint from before revocation number `revocations`, each as soon as nothing
    /// is under way on it, and all within some seconds. Answers once it has begun. Nothing happens where that was asked
    /// for before.
    async fn end_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error>;

    /// Closes the endpoint and removes what it left. Answers once it no longer listens.
    async fn remove(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Observes the endpoint; `None` where nothing of it is left.
    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error>;

    /// What went through each endpoint, as of a few seconds ago; those that tell nothing are left out. At once: it is asked
    /// for by whatever reads the service's metrics.
    fn traffic(&self) -> BTreeMap<InstanceId, Traffic>;

    /// Reports the clients of an instance. Returns `None` if they reach the members without a proxy.
    async fn clients(&self, _instance: &InstanceId, _part: clients::Part) -> Result<Option<clients::Report>, Error> {
        Ok(None)
    }

    /// The instances whose endpoint ended or hangs from now on: the sign to observe them again. A receiver that falls behind
    /// has to observe all.
    fn changes(&self) -> broadcast::Receiver<InstanceId>;
}

/// An endpoint as it should be.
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
    /// Members that serve and get no new connections, since they are about to end: those that they have last until then.
    pub parting: Vec<SocketAddr>,
    /// Where else it listens, and which networks it lets in; nowhere where absent.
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
    /// Whether the endpoint process listens there, and answers.
    pub serving: bool,
    /// Why it does not, in words.
    pub trouble: Option<String>,
    /// Where next to no more connections can come, or some were refused lately: how many there are, and may be.
    pub crowded: Option<(u64, u64)>,
    /// The open connections and their limit, if they are too many for a warning to clear.
    #[serde(default)]
    pub busy: Option<(u64, u64)>,
    /// The limit of open files, if connections were recently refused because of it.
    #[serde(default)]
    pub reached_file_limit: Option<u64>,
    /// Where it passes connections to.
    pub backends: Vec<SocketAddr>,
    /// The backends that it tries last. `None` if it cannot do that, like a Service or the process of an earlier release.
    #[serde(default)]
    pub avoided: Option<Vec<SocketAddr>>,
    /// Former and avoided backends that still have clients.
    pub draining: Vec<SocketAddr>,
    /// The public address that it was given, or that is still open.
    pub public: Option<ObservedPublic>,
    /// Its ports that lead to one member each.
    #[serde(default = "ObservedPorts::unsupported")]
    pub member_ports: ObservedPorts,
    /// The last revocation for which it ended all connections from before; absent where its process does not tell.
    pub revocations: Option<u64>,
    /// Connections to it that were closed at once since the endpoint process began.
    pub denied: u64,
}

/// What went through an endpoint. Counters begin anew with its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Connections of clients that are open.
    pub connections: u64,
    /// How many may be.
    pub limit: u64,
    /// Connections that were accepted.
    pub accepted: u64,
    /// Connections that were closed at once, since there were too many.
    pub too_many: u64,
    /// The same, since no member accepted them.
    pub no_backend: u64,
    /// The same, from networks that the public address does not let in.
    pub not_allowed: u64,
    /// Bytes that went from clients to members.
    pub received: u64,
    /// Bytes that went from members to clients.
    pub sent: u64,
}
