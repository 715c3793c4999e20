//! Runs members as Kubernetes pods, and implements the custom resources `EtcdInstance` and `EtcdBackup`.
//!
//! ```text
//! ConfigMap etcd-abcd1234            the anchor: holds the route
//! Service etcd-abcd1234              the endpoint: selects the pods with cetcd/serving=true
//! Service etcd-abcd1234-public       a load balancer, while the instance has a public address
//! Pod, claim, Service, Secret …-3    member 3: an agent in the unmodified etcd image
//! Pod, Secret …-proxy-0 and -1       the proxies, with `endpoint = "proxy"`
//! Pod, Secret …-test                 runs a restore test
//! Pod, Secret …-pull                 checks that an image can be pulled and run
//! Pod, Secret …-replay               replays the archive
//! Pod, Secret …-trial                tries new pod settings, another storage class or another node
//! ```
//!
//! Kubernetes runs the agents, and the agents run the members. A member's state therefore comes from its agent, and the
//! pod's status mainly serves to explain problems to people. `manifests` builds the desired objects, and `changes`
//! compares them with the actual ones. Neither does I/O.

mod admission;
mod agents;
mod cache;
mod changes;
mod claimed;
mod cluster;
mod drain_taints;
mod endpoints;
mod job_memory;
mod job_storage;
mod manifests;
mod members;
#[cfg(feature = "testing")]
pub mod model;
mod object;
mod release;
pub mod resource;
mod running_images;
mod runtime;
mod software;
mod volume_copy;
mod webhooks;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use cetcd_core::{
    Clock, EtcdVersion, Instance, InstanceId,
    base::epoch::Leadership,
    desired::{
        network::Networks,
        pods::{AccessMode, PodSettings, PodUser},
    },
};
use cetcd_pki::Authority;
use cetcd_runtime::{Error, InstanceRuntimes, Orchestrator};
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use self::{agents::Agents, cluster::Cluster, runtime::Runtime};
pub use self::{claimed::InstancesWithClaims, running_images::running_images};

/// How instances are run on Kubernetes.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The kubeconfig file. If `None`, the pod's service account or the defaults of `kubectl` are used.
    pub kubeconfig: Option<PathBuf>,
    /// The image with a static `/usr/bin/cetcd`.
    pub agent_image: String,
    /// The image of each version, with `etcd` on its PATH.
    pub images: BTreeMap<EtcdVersion, String>,
    /// Storage classes and zones.
    pub networks: Networks,
    /// The namespaces that instances are in.
    pub namespaces: BTreeSet<String>,
    /// More namespaces in which custom resources are served.
    pub resource_namespaces: BTreeSet<String>,
    /// The DNS domain of the cluster, such as `cluster.local`.
    pub cluster_domain: String,
    /// The only namespace that may reach agents. `None` allows any address, for a control plane outside the cluster.
    pub control_namespace: Option<String>,
    /// The namespace that may read the metrics of members.
    pub metrics_namespace: Option<String>,
    /// Only pods with the label `client.cetcd/{instance}=true` may connect to an instance that is not public.
    pub labelled_clients: bool,
    /// The pod settings of all networks.
    pub pod_settings: PodSettings,
    /// The user of pods, unless their network names another.
    pub pod_user: PodUser,
    /// The access mode of new claims.
    pub access_mode: AccessMode,
    /// Additional taint keys that count as a cordon.
    pub drain_taints: BTreeSet<String>,
    /// The disk space of restore tests and replays, as a Kubernetes quantity.
    pub job_storage: Option<String>,
    /// The storage class that provides that space. Without one, it is the node's ephemeral storage.
    pub job_storage_class: Option<String>,
}

/// A handle to one Kubernetes cluster. Clones share their state.
#[derive(Clone)]
pub struct Kubernetes(Arc<Shared>);

struct Shared {
    options: Options,
    cluster: Cluster,
    agents: Agents,
    clock: Arc<dyn Clock>,
}

impl Kubernetes {
    /// Watches the objects of all instances until `stop` is cancelled.
    ///
    /// `authority` must be a CA that is used only for agents. An unreachable API server is not an error, but instances
    /// cannot be observed until it responds.
    pub async fn open(
        options: Options,
        authority: Authority,
        leadership: Arc<dyn Leadership>,
        clock: Arc<dyn Clock>,
        stop: &CancellationToken,
    ) -> Result<Self, Error> {
        let cluster = Cluster::open(&options, stop).await?;
        let agents = Agents::new(authority, leadership, clock.now())?;
        Ok(Self(Arc::new(Shared { options, cluster, agents, clock })))
    }
}

impl Orchestrator for Kubernetes {
    fn runtime(&self, instance: &Instance) -> Option<InstanceRuntimes> {
        let on = instance
            .spec
            .hosting
            .pod_placement()
            .cloned()
            .filter(|on| self.0.options.namespaces.contains(&on.namespace))?;
        let runtime = Arc::new(Runtime::new(Arc::clone(&self.0), instance, on));
        Some(InstanceRuntimes {
            members: Arc::clone(&runtime) as _,
            endpoints: Arc::clone(&runtime) as _,
            software: Arc::clone(&runtime) as _,
            objects: runtime,
        })
    }

    fn changes(&self) -> Vec<broadcast::Receiver<InstanceId>> {
        vec![self.0.cluster.cache.changes.subscribe(), self.0.agents.changes.subscribe()]
    }
}

fn orchestrator_error(doing: impl Into<String>, reason: impl ToString) -> Error {
    Error::Orchestrator { doing: doing.into(), reason: reason.to_string() }
}

fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
