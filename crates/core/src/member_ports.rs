//! The endpoint's ports that lead to one member each. See `docs/design/endpoint.md#member-ports`.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::{
    Instance, Status, membership, migration::PeerRelay, observed::Observed, plan::serves, slots::slots,
    status::MemberRecord,
};

/// An endpoint on etcd's registered port has its IP address to itself.
const CLIENT_PORT: u16 = 2379;
/// The private port of ordinal 0. The ports of all ordinals stay below the default range of public ports.
const FIRST_PORT: u16 = 23700;
/// Ordinals on Kubernetes only grow, and the endpoint slices of a Service have at most 100 ports.
const MOST_PORTS: u32 = 90;

/// The recorded state of an instance's member ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberPorts {
    /// The number of ordinals that were ever in use. It never falls, because a client may still know their ports.
    pub count: u32,
    /// Whether the endpoint failed to open a port. Members then advertise none of them.
    pub blocked: bool,
}

impl MemberPorts {
    /// Returns the recorded state with a port for each member in `status`.
    pub fn of(status: &Status) -> Self {
        let count = status.members.iter().map(|member| member.ordinal + 1).fold(status.member_ports.count, u32::max);
        Self { count, ..status.member_ports }
    }

    /// Returns the state to record after an observation.
    pub fn noted(status: &Status, observed: &Observed) -> Self {
        let blocked = observed.endpoint.member_ports.blocked;
        blocked.map_or(status.member_ports, |blocked| Self { blocked, ..Self::of(status) })
    }

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// How the endpoint serves one ordinal. Lists of these are indexed by ordinal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRoute {
    /// The port on the private address.
    pub private: Option<u16>,
    /// The port on the public address, served while that address is open.
    pub public: Option<u16>,
    /// The voter with this ordinal. Without one, the ports lead to any healthy member.
    pub member: Option<SocketAddr>,
    /// The relay to its plain peer port, during a migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<PeerRelay>,
}

/// One observation of an endpoint's member ports. The default is that of a runtime without them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ObservedPorts {
    /// The routes that the endpoint follows.
    pub routes: Option<Vec<MemberRoute>>,
    /// Whether a port could not be opened, if that is known.
    pub blocked: Option<bool>,
}

impl ObservedPorts {
    /// The observation of an agent that predates member ports.
    pub fn unsupported() -> Self {
        Self { routes: None, blocked: Some(true) }
    }
}

/// The private address that leads to `ordinal`.
pub(crate) fn private_address(status: &Status, ordinal: u32) -> Option<SocketAddr> {
    let endpoint = status.endpoint.filter(|endpoint| endpoint.port() == CLIENT_PORT && ordinal < MOST_PORTS)?;
    Some(SocketAddr::new(endpoint.ip(), FIRST_PORT.checked_add(u16::try_from(ordinal).ok()?)?))
}

/// The member routes of an endpoint that forwards to `backends`. An endpoint without backends is closed on every port.
pub fn routes(instance: &Instance, status: &Status, observed: &Observed, backends: &[SocketAddr]) -> Vec<MemberRoute> {
    if !instance.spec.hosting.is_hosted() {
        return Vec::new();
    }
    let keeps_port = |record: &&MemberRecord| {
        backends.contains(&record.client)
            || (!backends.is_empty() && is_voter(status, observed, record) && !may_leave(instance, status, record))
    };
    let route = |ordinal| MemberRoute {
        private: private_address(status, ordinal).map(|address| address.port()),
        public: status.public.as_ref().and_then(|public| public.member_port(ordinal)),
        member: status.member(ordinal).filter(keeps_port).map(|record| record.client),
        peer: instance
            .spec
            .requests
            .migration
            .as_ref()
            .and_then(|open| open.options.relay(status.member(ordinal)?.exposed?)),
    };
    (0..MemberPorts::of(status).count.min(MOST_PORTS)).map(route).collect()
}

/// Whether the endpoint already follows [`routes`].
pub(crate) fn are_routed(instance: &Instance, status: &Status, observed: &Observed, backends: &[SocketAddr]) -> bool {
    let seen = observed.endpoint.member_ports.routes.as_ref();
    seen.is_none_or(|seen| *seen == routes(instance, status, observed, backends))
}

fn is_voter(status: &Status, observed: &Observed, record: &MemberRecord) -> bool {
    match observed.member(record.ordinal).filter(|member| member.serving().is_some()) {
        Some(member) => status.cluster_id.is_some_and(|cluster_id| serves(member, cluster_id)),
        None if observed.membership.is_none() => record.identity.is_some(),
        None => membership::entry(status, observed, record).is_some_and(|peer| !peer.learner),
    }
}

/// Whether the member's subnet has more members than desired.
fn may_leave(instance: &Instance, status: &Status, record: &MemberRecord) -> bool {
    slots(instance, status).surplus.iter().any(|surplus| surplus.subnet_id == record.subnet_id)
}
