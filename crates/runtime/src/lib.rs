//! The contract between the controller and a runtime. The planner decides, and a runtime acts.
//!
//! - [`Members`] runs members and works on their data.
//! - [`Endpoints`] gives clients an address to connect to.
//! - [`Software`] installs etcd versions where members run.
//! - [`Workloads`] runs companion processes, such as a Prometheus.
//!
//! Each trait may be implemented by a different runtime. The crate `runtime-process` uses processes on this host. See
//! `docs/adding-a-runtime.md`.

mod endpoints;
mod error;
mod fingerprint;
mod members;
mod orchestrator;
mod software;
mod workloads;

use std::net::SocketAddr;

use cetcd_core::InstanceId;
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::{Receiver, error::RecvError};

pub use cetcd_endpoint::clients;

pub use self::{
    endpoints::{EndpointSpec, EndpointView, Endpoints, Traffic},
    error::{Error, SystemError},
    fingerprint::Fingerprint,
    members::{DatabasePart, MemberView, Members, MembersView, NewData, PlainSnapshot, Stop},
    orchestrator::{InstanceRuntimes, ManagedObjects, ObjectInputs, Orchestrator, VolumeDescription},
    software::Software,
    workloads::{
        ARCHIVER_SUBCOMMAND, CONFIG_DIR, CommandLine, Files, OnChange, REPORT_FILE, Workload, WorkloadId, WorkloadKind,
        WorkloadPrograms, WorkloadSpec, WorkloadView, Workloads,
    },
};

/// The addresses assigned to a member or an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The client address.
    pub client: SocketAddr,
    /// The peer address. An endpoint does not use it.
    pub peer: SocketAddr,
}

/// Waits for the next changed instance from any of the runtimes. `runtimes` must not be empty.
pub async fn next_change(runtimes: &mut [Receiver<InstanceId>]) -> Result<InstanceId, RecvError> {
    futures::future::select_all(runtimes.iter_mut().map(|changes| Box::pin(changes.recv()))).await.0
}
