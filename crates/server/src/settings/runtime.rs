//! How members are run.

use std::{net::SocketAddr, path::PathBuf};

use anyhow::{Result, bail};
use serde::Deserialize;

/// How members are run.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Runtime {
    /// Second number of the 127.x.0.0/16 block that members live in; drawn once where absent.
    pub address_block: Option<u8>,
    /// Cores that each member may use; unlimited where absent.
    pub member_cpu: Option<u32>,
    /// Memory in GiB that each member may use; unlimited where absent.
    pub member_memory_gib: Option<u32>,
    /// Where an agent (`cetcd agent`) runs the members; this process does where absent.
    pub agent: Option<SocketAddr>,
    /// The control plane's side of the agent's certificates: `ca.pem`, `tls.pem` and `tls.key`.
    pub agent_certificates: Option<PathBuf>,
}

impl Runtime {
    /// The agent that runs the members, and the certificates that it lets in.
    pub fn remote(&self) -> Result<Option<(SocketAddr, &PathBuf)>> {
        match (self.agent, &self.agent_certificates) {
            (Some(address), Some(certificates)) => Ok(Some((address, certificates))),
            (None, None) => Ok(None),
            _ => bail!("`runtime.agent` and `runtime.agent_certificates` must be set together"),
        }
    }
}
