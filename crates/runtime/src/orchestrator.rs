//! Runtimes whose members live in objects of an orchestrator, each on a machine that can be lost by itself.

use std::sync::Arc;

use async_trait::async_trait;
use cetcd_core::{
    Instance, InstanceId, Status,
    observed::{Drift, ObservedMember, objects::ObservedObjects},
};
use tokio::sync::broadcast;

use crate::{Endpoints, Error, Members, Software, Workloads};

/// Runs some of a service's instances.
pub trait Orchestrator: Send + Sync + 'static {
    /// What runs this instance and no other; `None` where it is not the orchestrator's.
    fn runtime(&self, instance: &Instance) -> Option<Orchestrated>;

    /// The instances of which an object changed, a process ended or a machine stopped answering, from now on.
    fn changes(&self) -> Vec<broadcast::Receiver<InstanceId>>;
}

/// The whole contract, for one instance.
pub struct Orchestrated {
    /// Runs its members. One that cannot be reached is observed with an unknown process and unknown data.
    pub members: Arc<dyn Members>,
    /// Lets its clients in.
    pub endpoints: Arc<dyn Endpoints>,
    /// Brings versions of etcd.
    pub software: Arc<dyn Software>,
    /// Keeps what the three live in.
    pub objects: Arc<dyn Objects>,
}

/// All that the objects of an instance follow from.
#[derive(Debug, Clone, Copy)]
pub struct Layout<'a> {
    /// What is desired.
    pub instance: &'a Instance,
    /// What is recorded.
    pub status: &'a Status,
    /// What was just observed.
    pub members: &'a [ObservedMember],
}

/// The pods, claims and services of one instance. Every method is idempotent.
#[async_trait]
pub trait Objects: Send + Sync + 'static {
    /// What is otherwise than `layout` needs it. Does no I/O.
    fn drift(&self, layout: Layout<'_>) -> Option<Drift>;

    /// Reports deleted claims, changed addresses and the size of volumes. Does no I/O.
    fn observe(&self, layout: Layout<'_>) -> ObservedObjects;

    /// The workloads in a member's pod. Fails while its agent cannot be reached.
    fn workloads(&self, _ordinal: u32) -> Result<Arc<dyn Workloads>, Error> {
        Err(Error::NoWorkloads)
    }

    /// The members that are about to be evicted. Does no I/O.
    fn draining(&self) -> Vec<u32>;

    /// Makes the changes that are due. It ends no member that runs, and deletes no volume that may hold data.
    async fn apply(&self, layout: Layout<'_>) -> Result<(), Error>;

    /// Quarantines the volume of a member without reaching it, under a name that begins with `label`. From then on nothing
    /// of the member is observed.
    async fn abandon(&self, ordinal: u32, label: &str) -> Result<(), Error>;
}
