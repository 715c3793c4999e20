//! The interface for runtimes that run members as objects of an orchestrator, such as Kubernetes.
//!
//! Each member is then on a machine that can fail independently.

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
    /// Returns the runtime for this one instance, or `None` if the orchestrator does not run it.
    fn runtime(&self, instance: &Instance) -> Option<InstanceRuntimes>;

    /// Subscribes to the instances in which an object changes, a process exits or a machine stops responding.
    fn changes(&self) -> Vec<broadcast::Receiver<InstanceId>>;
}

/// All runtime interfaces for one instance.
pub struct InstanceRuntimes {
    /// Runs its members. One that cannot be reached is observed with an unknown process and unknown data.
    pub members: Arc<dyn Members>,
    /// Serves its endpoint.
    pub endpoints: Arc<dyn Endpoints>,
    /// Installs versions of etcd.
    pub software: Arc<dyn Software>,
    /// Manages the orchestrator's objects that the other three interfaces rely on.
    pub objects: Arc<dyn ManagedObjects>,
}

/// The inputs from which an instance's objects are derived.
#[derive(Debug, Clone, Copy)]
pub struct ObjectInputs<'a> {
    /// The desired state.
    pub instance: &'a Instance,
    /// The recorded status.
    pub status: &'a Status,
    /// The members as just observed.
    pub members: &'a [ObservedMember],
}

/// The pods, claims and services of one instance. Every method is idempotent.
#[async_trait]
pub trait ManagedObjects: Send + Sync + 'static {
    /// Reports how the objects differ from `layout`, if they do. Does no I/O.
    fn drift(&self, layout: ObjectInputs<'_>) -> Option<Drift>;

    /// Reports deleted claims, changed addresses and the size of volumes. Does no I/O.
    fn observe(&self, layout: ObjectInputs<'_>) -> ObservedObjects;

    /// The workloads in a member's pod. Fails while its agent cannot be reached.
    fn workloads(&self, _ordinal: u32) -> Result<Arc<dyn Workloads>, Error> {
        Err(Error::NoWorkloads)
    }

    /// The members that are about to be evicted. Does no I/O.
    fn draining_members(&self) -> Vec<u32>;

    /// Makes the changes that are due. Never stops a running member, or deletes a volume that may hold data.
    async fn apply(&self, layout: ObjectInputs<'_>) -> Result<(), Error>;

    /// Quarantines the volume of an unreachable member, under a name that starts with `label`. The member is no longer
    /// observed afterwards.
    async fn quarantine_volume(&self, ordinal: u32, label: &str) -> Result<(), Error>;

    /// Describes a member's volume to a person who needs its data. Does no I/O.
    fn describe_volume(&self, _ordinal: u32) -> Option<VolumeDescription> {
        None
    }
}

/// The volume of a member that no longer runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeDescription {
    /// The name of its claim.
    pub claim: String,
    /// The shell commands that copy the member's data directory to a local folder of the claim's name.
    pub copy_steps: Vec<String>,
}
