//! One observation of the endpoint's ports that lead to single members.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::desired::migration::options::PeerRelay;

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
