//! Objects of Kubernetes, and what our labels and annotations on them mean.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use cetcd_core::internet::PublicRoute;
use k8s_openapi::api::{core::v1 as core, networking::v1::NetworkPolicy, policy::v1::PodDisruptionBudget};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Label: the ID of the instance.
pub const INSTANCE: &str = "cetcd/instance";
/// Label: `member`, `proxy` or `job`.
pub const ROLE: &str = "cetcd/role";
/// Label: the number of a member.
pub const ORDINAL: &str = "cetcd/ordinal";
/// Label of a pod: `true` where the endpoint passes connections to it.
pub const SERVING: &str = "cetcd/serving";
/// Label of a claim: [`NO_DATA`], [`MEMBER_DATA`] or [`QUARANTINED`].
pub const DATA: &str = "cetcd/data";
/// No member was started on it, or its agent has confirmed the removal.
pub const NO_DATA: &str = "none";
/// Set before anything is written.
pub const MEMBER_DATA: &str = "member";
/// No pod uses it again.
pub const QUARANTINED: &str = "quarantined";
/// Label of a claim: when data on it, or all of it, was first quarantined.
pub const QUARANTINED_AT: &str = "cetcd/quarantined-at";
/// Annotation of a pod: the image that was asked for. An admission webhook may rewrite that in its specification.
pub const IMAGE: &str = "cetcd/image";
/// The same of the image that its agent is copied from.
pub const AGENT_IMAGE: &str = "cetcd/agent-image";
/// Annotation of a Secret: when its certificate is valid.
pub const VALIDITY: &str = "cetcd/validity";

/// The kinds that are used. Those of an instance are made in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    ConfigMap,
    NetworkPolicy,
    PodDisruptionBudget,
    Service,
    Secret,
    PersistentVolumeClaim,
    Pod,
    Node,
    EtcdInstance,
}

impl Kind {
    /// What an instance consists of.
    pub const OF_INSTANCES: [Self; 7] = [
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
            Self::ConfigMap => ApiResource::erase::<core::ConfigMap>(&()),
            Self::NetworkPolicy => ApiResource::erase::<NetworkPolicy>(&()),
            Self::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Self::Service => ApiResource::erase::<core::Service>(&()),
            Self::Secret => ApiResource::erase::<core::Secret>(&()),
            Self::PersistentVolumeClaim => ApiResource::erase::<core::PersistentVolumeClaim>(&()),
            Self::Pod => ApiResource::erase::<core::Pod>(&()),
            Self::Node => ApiResource::erase::<core::Node>(&()),
            Self::EtcdInstance => ApiResource::from_gvk(&GroupVersionKind::gvk("cetcd.io", "v1alpha1", "EtcdInstance")),
        }
    }
}

/// An object, as it is or as it should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    pub kind: Kind,
    pub json: Value,
}

/// The text of a field; empty where there is none.
pub fn text(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}

/// The elements of a field; none where there is none.
pub fn items(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}

impl Object {
    /// One with these `metadata` and the fields of `rest`.
    pub fn new(kind: Kind, metadata: Value, mut rest: Value) -> Self {
        let resource = kind.resource();
        (rest["apiVersion"], rest["kind"], rest["metadata"]) =
            (json!(resource.api_version), json!(resource.kind), metadata);
        Self { kind, json: rest }
    }

    /// What the API server sent, without what is large or secret and never read.
    pub fn read(kind: Kind, mut sent: DynamicObject) -> Self {
        sent.metadata.managed_fields = None;
        let rest = if kind == Kind::Secret { json!({}) } else { sent.data };
        Self::new(kind, json!(sent.metadata), rest)
    }

    pub fn name(&self) -> &str {
        text(&self.json["metadata"]["name"])
    }

    pub fn namespace(&self) -> &str {
        text(&self.json["metadata"]["namespace"])
    }

    pub fn uid(&self) -> &str {
        text(&self.json["metadata"]["uid"])
    }

    /// Grows with every change of it.
    pub fn version(&self) -> u64 {
        text(&self.json["metadata"]["resourceVersion"]).parse().unwrap_or_default()
    }

    pub fn label(&self, name: &str) -> &str {
        text(&self.json["metadata"]["labels"][name])
    }

    pub fn annotation(&self, name: &str) -> &str {
        text(&self.json["metadata"]["annotations"][name])
    }

    pub fn ordinal(&self) -> Option<u32> {
        self.label(ORDINAL).parse().ok()
    }

    pub fn is_terminating(&self) -> bool {
        !self.json["metadata"]["deletionTimestamp"].is_null()
    }

    /// Of a Service.
    pub fn cluster_ip(&self) -> Option<IpAddr> {
        text(&self.json["spec"]["clusterIP"]).parse().ok()
    }

    /// Of a claim: whether a member may start from it.
    pub fn may_hold_member(&self) -> bool {
        ![NO_DATA, QUARANTINED].contains(&self.label(DATA)) && !self.is_terminating()
    }

    /// Of a pod: what Kubernetes says of it, and the command that shows more.
    pub fn story(&self) -> String {
        let status = &self.json["status"];
        let containers = items(&status["initContainerStatuses"]).iter().chain(items(&status["containerStatuses"]));
        let unscheduled = items(&status["conditions"]).iter().filter(|condition| condition["type"] == "PodScheduled");
        let mut causes = containers.map(|container| &container["state"]["waiting"]).chain(unscheduled).chain([status]);
        let cause = causes.find(|cause| cause["message"].is_string());
        let cause =
            cause.map(|cause| format!(", {}: {}", text(&cause["reason"]), text(&cause["message"]))).unwrap_or_default();
        let phase = if self.is_terminating() { "Terminating" } else { text(&status["phase"]) };
        let node = self.json["spec"]["nodeName"].as_str().map(|node| format!(" on {node}")).unwrap_or_default();
        format!("its pod is {phase}{node}{cause}; see `kubectl -n {} describe pod {}`", self.namespace(), self.name())
    }
}

/// Where the endpoint passes connections to, as the anchor holds it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub backends: Vec<SocketAddr>,
    pub public: Option<PublicRoute>,
}

/// The objects of one instance at one moment.
#[derive(Debug, Clone, Default)]
pub struct Present(pub BTreeMap<(Kind, String), Arc<Object>>);

impl Present {
    pub fn get(&self, kind: Kind, name: &str) -> Option<&Object> {
        self.0.get(&(kind, name.to_owned())).map(AsRef::as_ref)
    }

    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.0.values().map(AsRef::as_ref).filter(move |object: &&Object| object.kind == kind)
    }

    pub fn pods(&self, role: &'static str) -> impl Iterator<Item = &Object> {
        self.all(Kind::Pod).filter(move |pod| pod.label(ROLE) == role)
    }

    pub fn anchor(&self) -> Option<&Object> {
        self.all(Kind::ConfigMap).find(|map| map.name() == map.label(INSTANCE))
    }

    /// `None` while the endpoint is closed.
    pub fn route(&self) -> Option<Route> {
        serde_json::from_str(text(&self.anchor()?.json["data"]["route"])).ok()
    }

    pub fn insert(&mut self, object: Object) {
        self.0.insert((object.kind, object.name().to_owned()), Arc::new(object));
    }
}
