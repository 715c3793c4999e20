//! What starts, stops and observes members and endpoints. The planner decides, a runtime does.
//!
//! The contract has three parts, which may be of different runtimes: [`Members`] runs members and works on their data
//! where that is, [`Endpoints`] lets clients in, [`Software`] brings versions of etcd to where members run. Nothing in it
//! is a path of a member's data or a pid: `docs/adding-a-runtime.md`. The crate `runtime-process` implements it with processes on
//! this host.

mod endpoints;
mod error;
mod fingerprint;
mod members;
mod orchestrator;
mod software;

use std::net::SocketAddr;

use cetcd_core::InstanceId;
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::{Receiver, error::RecvError};

pub use self::{
    endpoints::{EndpointSpec, EndpointView, Endpoints, Traffic},
    error::{Error, SystemError},
    fingerprint::Fingerprint,
    members::{MemberView, Members, MembersView, NewData, PlainSnapshot, Stop},
    orchestrator::{Layout, Objects, Orchestrated, Orchestrator},
    software::Software,
};

/// Where something can be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// For clients.
    pub client: SocketAddr,
    /// For peers; an endpoint leaves it unused.
    pub peer: SocketAddr,
}

/// The next instance that any of several runtimes has news of. There is at least one.
pub async fn next_change(runtimes: &mut [Receiver<InstanceId>]) -> Result<InstanceId, RecvError> {
    futures::future::select_all(runtimes.iter_mut().map(|changes| Box::pin(changes.recv()))).await.0
}
