//! The `[runtime]` settings, which say how members are run.

use std::{net::SocketAddr, path::PathBuf};

use anyhow::{Result, bail};
use serde::Deserialize;

/// How members are run.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Runtime {
    /// The second octet of the 127.x.0.0/16 block for members' addresses. If unset, it is chosen once at random.
    pub address_block: Option<u8>,
    /// Cores that each member may use. Unlimited if unset.
    pub member_cpu: Option<u32>,
    /// Memory in GiB that each member may use. Unlimited if unset.
    pub member_memory_gib: Option<u32>,
    /// Whether CPU and memory limits are enforced.
    pub enforce_limits: bool,
    /// The address of the agent (`cetcd agent`) that runs the members. If unset, this process runs them.
    pub agent: Option<SocketAddr>,
    /// The control plane's side of the agent's certificates: `ca.pem`, `tls.pem` and `tls.key`.
    pub agent_certificates: Option<PathBuf>,
}

impl Default for Runtime {
    fn default() -> Self {
        Self {
            address_block: None,
            member_cpu: None,
            member_memory_gib: None,
            enforce_limits: true,
            agent: None,
            agent_certificates: None,
        }
    }
}

impl Runtime {
    /// The address of the agent that runs the members, and the certificates for connecting to it.
    pub fn remote_agent(&self) -> Result<Option<(SocketAddr, &PathBuf)>> {
        match (self.agent, &self.agent_certificates) {
            (Some(address), Some(certificates)) => Ok(Some((address, certificates))),
            (None, None) => Ok(None),
            _ => bail!("`runtime.agent` and `runtime.agent_certificates` must be set together"),
        }
    }
}
