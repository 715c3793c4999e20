//! Wraps Kubernetes objects, and defines the labels and annotations that cetcd puts on them.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use cetcd_core::{
    observed::member_ports::MemberRoute,
    recorded::internet::{PublicAddress, PublicRoute, parse_network},
};
use cetcd_runtime::Error;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{
    core::v1::{
        ConfigMap, Namespace, Node, PersistentVolumeClaim, Pod, PodCondition, PodSpec, PodStatus, Secret, Service,
    },
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{ApiResource, DynamicObject, ObjectMeta};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    manifests::{CLIENT_PORT, MEMBER_ROLE},
    orchestrator_error,
};

/// Label: the ID of the instance.
pub const INSTANCE_LABEL: &str = "cetcd/instance";
/// Label: `member`, `proxy` or `job`.
pub const ROLE_LABEL: &str = "cetcd/role";
/// Label: a member's ordinal.
pub const ORDINAL_LABEL: &str = "cetcd/ordinal";
/// Label of a pod: `true` if the endpoint sends connections to it.
pub const SERVING_LABEL: &str = "cetcd/serving";
/// Label of a claim: [`NO_DATA`], [`MEMBER_DATA`] or [`QUARANTINED`].
pub const DATA_LABEL: &str = "cetcd/data";
/// No member was started on the claim, or its agent has confirmed that the data was removed.
pub const NO_DATA: &str = "none";
/// The claim may hold a member's data. This is set before anything is written.
pub const MEMBER_DATA: &str = "member";
/// The claim is quarantined, and no pod will use it again.
pub const QUARANTINED: &str = "quarantined";
/// Label of a claim: when the claim, or data on it, was first quarantined.
pub const QUARANTINED_AT_LABEL: &str = "cetcd/quarantined-at";
/// Annotation of a pod: the requested image. An admission webhook may rewrite the image in the spec.
pub const IMAGE_ANNOTATION: &str = "cetcd/image";
/// Annotation of a pod: the requested image from which the agent is copied.
pub const AGENT_IMAGE_ANNOTATION: &str = "cetcd/agent-image";
/// Annotation of a Secret: the validity period of its certificate.
pub const VALIDITY_ANNOTATION: &str = "cetcd/validity";
/// Annotation of a Service: the recorded address that it could not get.
pub const FORMER_ADDRESS_ANNOTATION: &str = "cetcd/former-address";

/// The key in the anchor that holds the [`Route`].
pub const ROUTE_KEY: &str = "route";

/// A pod that takes longer to start is reported, even if Kubernetes gives no cause.
pub const POD_START_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// How long the agent may take to listen once its container is running.
const AGENT_LISTEN_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// The kinds that cetcd uses. An instance's objects are created in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    ConfigMap,
    NetworkPolicy,
    PodDisruptionBudget,
    Service,
    Secret,
    PersistentVolumeClaim,
    Pod,
    Namespace,
    Node,
}

impl Kind {
    /// The kinds that make up an instance.
    pub const INSTANCE_KINDS: [Self; 7] = [
        Self::ConfigMap,
        Self::NetworkPolicy,
        Self::PodDisruptionBudget,
        Self::Service,
        Self::Secret,
        Self::PersistentVolumeClaim,
        Self::Pod,
    ];

    pub fn resource(self) -> ApiResource {
        match self {
            Self::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Self::NetworkPolicy => ApiResource::erase::<NetworkPolicy>(&()),
            Self::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Self::Service => ApiResource::erase::<Service>(&()),
            Self::Secret => ApiResource::erase::<Secret>(&()),
            Self::PersistentVolumeClaim => ApiResource::erase::<PersistentVolumeClaim>(&()),
            Self::Pod => ApiResource::erase::<Pod>(&()),
            Self::Namespace => ApiResource::erase::<Namespace>(&()),
            Self::Node => ApiResource::erase::<Node>(&()),
        }
    }
}

macro_rules! objects {
    ($($kind:ident),*) => {
        /// An actual or a desired Kubernetes object.
        #[derive(Debug, Clone, PartialEq, Serialize)]
        #[serde(untagged)]
        pub enum Object {
            $($kind(Box<$kind>)),*
        }

        $(impl From<$kind> for Object {
            fn from(object: $kind) -> Self {
                Self::$kind(Box::new(object))
            }
        })*

        impl Object {
            pub fn kind(&self) -> Kind {
                match self { $(Self::$kind(_) => Kind::$kind),* }
            }

            pub fn metadata(&self) -> &ObjectMeta {
                match self { $(Self::$kind(object) => &object.metadata),* }
            }

            pub fn metadata_mut(&mut self) -> &mut ObjectMeta {
                match self { $(Self::$kind(object) => &mut object.metadata),* }
            }

            fn decode(kind: Kind, json: Value) -> serde_json::Result<Self> {
                match kind { $(Kind::$kind => serde_json::from_value(json).map(Self::$kind)),* }
            }
        }
    };
}

objects!(ConfigMap, NetworkPolicy, PodDisruptionBudget, Service, Secret, PersistentVolumeClaim, Pod, Namespace, Node);

/// Builds a map of strings, such as labels or annotations.
pub fn string_map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn value_or_empty<'a>(texts: Option<&'a BTreeMap<String, String>>, name: &str) -> &'a str {
    texts.and_then(|texts| texts.get(name)).map_or("", String::as_str)
}

impl Object {
    /// Decodes an object from the API server, without the parts that are large or secret and never read.
    pub fn from_dynamic(kind: Kind, mut sent: DynamicObject) -> Result<Self, Error> {
        sent.metadata.managed_fields = None;
        if matches!(kind, Kind::Secret | Kind::Namespace) {
            sent.data = json!({});
        } else if kind == Kind::Node {
            (sent.data, sent.metadata.annotations) = (json!({ "spec": sent.data["spec"] }), None);
        }
        let doing = format!("read {kind:?} {}", sent.metadata.name.as_deref().unwrap_or_default());
        Self::decode(kind, json!(sent)).map_err(|error| orchestrator_error(doing, error))
    }

    pub fn name(&self) -> &str {
        self.metadata().name.as_deref().unwrap_or_default()
    }

    pub fn namespace(&self) -> &str {
        self.metadata().namespace.as_deref().unwrap_or_default()
    }

    pub fn uid(&self) -> &str {
        self.metadata().uid.as_deref().unwrap_or_default()
    }

    /// The resource version, which increases with every change of the object.
    pub fn resource_version(&self) -> u64 {
        self.metadata().resource_version.as_ref().and_then(|version| version.parse().ok()).unwrap_or_default()
    }

    /// Empty if the object has no such label.
    pub fn label(&self, name: &str) -> &str {
        value_or_empty(self.metadata().labels.as_ref(), name)
    }

    /// Empty if the object has no such annotation.
    pub fn annotation(&self, name: &str) -> &str {
        value_or_empty(self.metadata().annotations.as_ref(), name)
    }

    pub fn set_label(&mut self, name: &str, value: &str) {
        self.metadata_mut().labels.get_or_insert_default().insert(name.to_owned(), value.to_owned());
    }

    pub fn annotate(&mut self, name: &str, value: &str) {
        self.metadata_mut().annotations.get_or_insert_default().insert(name.to_owned(), value.to_owned());
    }

    pub fn ordinal(&self) -> Option<u32> {
        self.label(ORDINAL_LABEL).parse().ok()
    }

    pub fn is_terminating(&self) -> bool {
        self.metadata().deletion_timestamp.is_some()
    }

    /// A Service's cluster IP.
    pub fn cluster_ip(&self) -> Option<IpAddr> {
        let Self::Service(service) = self else { return None };
        service.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
    }

    /// The address that a load balancer has given a Service. If the load balancer has only a host name, the Service's
    /// cluster IP is recorded as the IP address.
    pub fn public_address(&self) -> Option<PublicAddress> {
        let Self::Service(typed) = self else { return None };
        let ingress = typed.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?;
        let address = ingress.ip.as_ref().and_then(|ip| ip.parse().ok()).or_else(|| self.cluster_ip())?;
        Some(PublicAddress::new(SocketAddr::new(address, CLIENT_PORT), ingress.hostname.clone()))
    }

    /// Whether a member may start from the data on this claim.
    pub fn may_hold_member_data(&self) -> bool {
        self.may_have_data() && !self.is_terminating()
    }

    /// Whether this claim was deleted with a member's data on it.
    pub fn is_deleted_with_data(&self) -> bool {
        self.may_have_data() && self.is_terminating()
    }

    fn may_have_data(&self) -> bool {
        ![NO_DATA, QUARANTINED].contains(&self.label(DATA_LABEL))
    }

    /// Whether this pod would keep a deleted claim from disappearing: it is scheduled and not terminating.
    pub fn pins_claim(&self) -> bool {
        self.node().is_some() && !self.is_terminating()
    }

    /// The phase of a pod or a claim; empty if it has none yet.
    pub fn phase(&self) -> &str {
        let phase = match self {
            Self::PersistentVolumeClaim(claim) => claim.status.as_ref().and_then(|status| status.phase.as_deref()),
            _ => self.pod_status().and_then(|status| status.phase.as_deref()),
        };
        phase.unwrap_or_default()
    }

    pub fn pod_spec(&self) -> Option<&PodSpec> {
        let Self::Pod(pod) = self else { return None };
        pod.spec.as_ref()
    }

    pub fn pod_status(&self) -> Option<&PodStatus> {
        let Self::Pod(pod) = self else { return None };
        pod.status.as_ref()
    }

    /// The node that a pod is scheduled on.
    pub fn node(&self) -> Option<&str> {
        self.pod_spec()?.node_name.as_deref()
    }

    /// Whether the scheduler has found no node for this pod.
    pub fn is_unschedulable(&self) -> bool {
        let scheduled = self.pod_condition("PodScheduled");
        self.node().is_none() && scheduled.is_some_and(|condition| condition.reason.as_deref() == Some("Unschedulable"))
    }

    /// A claim's storage class. Kubernetes fills in the default class, if there is one.
    pub fn storage_class(&self) -> Option<&str> {
        let Self::PersistentVolumeClaim(claim) = self else { return None };
        claim.spec.as_ref()?.storage_class_name.as_deref()
    }

    /// Whether the object was created at least this long ago.
    pub fn is_older_than(&self, age: SignedDuration, now: Timestamp) -> bool {
        self.metadata().creation_timestamp.as_ref().is_some_and(|created| now.duration_since(created.0) >= age)
    }

    /// Whether this is a cordoned node.
    pub fn is_cordoned(&self) -> bool {
        matches!(self, Self::Node(node) if node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true)))
    }

    /// Why the kubelet has not given a pod the resources in its specification.
    pub fn resize_problem(&self) -> Option<String> {
        let failed = self.pod_condition("PodResizeInProgress").filter(|one| one.reason.as_deref() == Some("Error"));
        let condition =
            self.pod_condition("PodResizePending").into_iter().chain(failed).find(|one| one.status == "True")?;
        let [reason, message] = [&condition.reason, &condition.message].map(|text| text.as_deref().unwrap_or_default());
        Some(format!("its pod cannot be resized: {message} ({reason})"))
    }

    pub fn pod_condition(&self, kind: &str) -> Option<&PodCondition> {
        self.pod_status()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == kind)
    }

    /// Why a pod is not running, as a reason and a message.
    pub fn not_running_reason(&self) -> Option<(&str, &str)> {
        let status = self.pod_status()?;
        let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
        let waiting = containers.filter_map(|container| container.state.as_ref()?.waiting.as_ref());
        let unscheduled = self.pod_condition("PodScheduled").map(|condition| (&condition.reason, &condition.message));
        waiting
            .map(|waiting| (&waiting.reason, &waiting.message))
            .chain(unscheduled)
            .chain([(&status.reason, &status.message)])
            .find_map(|(reason, message)| Some((reason.as_deref().unwrap_or_default(), message.as_deref()?)))
    }

    /// Whether a pod is new and shows no problem, so that its agent is not expected to respond yet.
    pub fn is_starting(&self, now: Timestamp) -> bool {
        let is_within = |time: Option<&Time>, limit| time.is_some_and(|time| now.duration_since(time.0).abs() < limit);
        let container = self.agent_container_status();
        let started = container.and_then(|container| container.state.as_ref()?.running.as_ref()?.started_at.as_ref());
        is_within(self.metadata().creation_timestamp.as_ref(), POD_START_TIMEOUT)
            && (["", "Pending"].contains(&self.phase()) || is_within(started, AGENT_LISTEN_TIMEOUT))
            && container.is_none_or(|container| container.restart_count == 0)
            && !self.is_terminating()
            && self.not_running_reason().is_none()
    }

    /// Describes a pod's state for a message, with the command that shows more.
    pub fn describe_pod(&self) -> String {
        let cause = self.not_running_reason().map_or_default(|(reason, message)| format!(", {reason}: {message}"));
        let phase = if self.is_terminating() { "Terminating" } else { self.phase() };
        let node = self.node().map_or_default(|node| format!(" on {node}"));
        let resize = self.resize_problem().map_or_default(|trouble| format!("; {trouble}"));
        let command = format!("kubectl -n {} describe pod {}", self.namespace(), self.name());
        format!("its pod is {phase}{node}{cause}{resize}; see `{command}`")
    }
}

/// Where the endpoint sends connections. It is stored in the anchor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub backends: Vec<SocketAddr>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<SocketAddr>,
    pub public: Option<PublicRoute>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberRoute>,
}

/// The nodes by name. Empty if cetcd may not read them.
pub type Nodes = Arc<BTreeMap<String, Arc<Object>>>;

/// The objects of one instance at one moment.
#[derive(Debug, Clone, Default)]
pub struct InstanceObjects(pub BTreeMap<(Kind, String), Arc<Object>>);

impl InstanceObjects {
    pub fn get(&self, kind: Kind, name: &str) -> Option<&Object> {
        self.0.get(&(kind, name.to_owned())).map(AsRef::as_ref)
    }

    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.0.values().map(AsRef::as_ref).filter(move |object: &&Object| object.kind() == kind)
    }

    pub fn pods(&self, role: &'static str) -> impl Iterator<Item = &Object> {
        self.all(Kind::Pod).filter(move |pod| pod.label(ROLE_LABEL) == role)
    }

    pub fn anchor(&self) -> Option<&Object> {
        self.all(Kind::ConfigMap).find(|map| map.name() == map.label(INSTANCE_LABEL))
    }

    /// The namespace, if the service may read it.
    pub fn namespace(&self) -> Option<&Object> {
        self.all(Kind::Namespace).next()
    }

    /// Whether the namespace is known to be terminating or gone.
    pub fn is_namespace_deleted(&self) -> bool {
        self.namespace().is_some_and(Object::is_terminating)
    }

    /// Whether deleting the pod of this name would destroy a member's data, because its claim was deleted.
    pub fn pod_pins_claim(&self, name: &str) -> bool {
        self.get(Kind::PersistentVolumeClaim, name).is_some_and(Object::is_deleted_with_data)
            && self.get(Kind::Pod, name).is_some_and(Object::pins_claim)
    }

    /// The current route, or `None` while the endpoint is closed.
    pub fn route(&self) -> Option<Route> {
        let Some(Object::ConfigMap(anchor)) = self.anchor() else { return self.route_from_labels() };
        serde_json::from_str(value_or_empty(anchor.data.as_ref(), ROUTE_KEY)).ok()
    }

    /// Reads the route from labels and the load balancer, so that clients stay connected if the anchor is deleted.
    fn route_from_labels(&self) -> Option<Route> {
        let mut serving: Vec<&Object> =
            self.pods(MEMBER_ROLE).filter(|pod| pod.label(SERVING_LABEL) == "true").collect();
        serving.sort_by_key(|pod| pod.ordinal());
        let address = |pod: &&Object| Some((self.get(Kind::Service, pod.name())?.cluster_ip()?, CLIENT_PORT).into());
        let public = self.all(Kind::Service).find_map(|service| {
            let Object::Service(typed) = service else { return None };
            let ranges = typed.spec.as_ref()?.load_balancer_source_ranges.as_ref()?;
            let allowed = ranges.iter().filter_map(|range| parse_network(range)).collect();
            Some(PublicRoute { listen: service.public_address()?.listen, allowed })
        });
        (!serving.is_empty()).then(|| Route {
            backends: serving.iter().filter_map(address).collect(),
            avoided: Vec::new(),
            public,
            members: Vec::new(),
        })
    }

    pub fn insert(&mut self, object: Object) {
        self.0.insert((object.kind(), object.name().to_owned()), Arc::new(object));
    }
}
