//! What the objects of an instance should be. No I/O.

use std::net::IpAddr;

use cetcd_core::{
    Instance, InstanceId,
    instance::Resources,
    internet::PublicRoute,
    member::METRICS_PORT,
    network::{EndpointKind, OnKubernetes, Subnet, Vpc},
    status::MemberRecord,
};
use serde_json::{Value, json};

use crate::{
    Options,
    object::{AGENT_IMAGE, DATA, IMAGE, INSTANCE, Kind, NO_DATA, ORDINAL, Object, Present, ROLE, SERVING},
};

pub const CLIENT_PORT: u16 = 2379;
pub const PEER_PORT: u16 = 2380;
pub const AGENT_PORT: u16 = 2382;

pub const MEMBER: &str = "member";
pub const PROXY: &str = "proxy";
pub const JOB: &str = "job";

/// Annotation of a member's pod and of its claim: the resources that were asked for, which Kubernetes writes in its own way.
pub const SIZE: &str = "cetcd/size";

/// What images without a distribution call nonroot.
const USER: u32 = 65532;
const ZONE: &str = "topology.kubernetes.io/zone";

/// Makes the objects of one instance.
#[derive(Clone, Copy)]
pub struct Manifests<'a> {
    pub options: &'a Options,
    pub id: &'a InstanceId,
    pub on: &'a OnKubernetes,
    pub present: &'a Present,
}

/// The name of an instance's object.
pub fn name(id: &InstanceId, suffix: impl std::fmt::Display) -> String {
    format!("{id}-{suffix}")
}

fn port(name: &str, port: u16) -> Value {
    json!({ "name": name, "port": port, "targetPort": port })
}

/// Without limits a member still asks for something, so that it is not the first to be evicted.
pub fn resources(limits: Option<Resources>) -> Value {
    let Some(Resources { cpu, memory_gib }) = limits else {
        return json!({ "requests": { "cpu": "50m", "memory": "128Mi" } });
    };
    let both = json!({ "cpu": cpu.to_string(), "memory": format!("{memory_gib}Gi") });
    json!({ "requests": both, "limits": both })
}

impl Manifests<'_> {
    fn object(&self, kind: Kind, name: &str, mut labels: Value, rest: Value) -> Object {
        (labels[INSTANCE], labels["app.kubernetes.io/managed-by"]) = (json!(self.id), json!("cetcd"));
        let mut metadata = json!({ "name": name, "namespace": self.on.namespace, "labels": labels });
        // Data leaves only by our own deletion.
        if let Some(anchor) =
            self.present.anchor().filter(|_| ![Kind::ConfigMap, Kind::PersistentVolumeClaim].contains(&kind))
        {
            // `kubectl drain` refuses pods without a controller.
            metadata["ownerReferences"] = json!([{ "apiVersion": "v1", "kind": "ConfigMap", "name": self.id, "uid": anchor.uid(), "controller": true }]);
        }
        Object::new(kind, metadata, rest)
    }

    fn of_role(&self, role: &str) -> Value {
        json!({ INSTANCE: self.id, ROLE: role })
    }

    fn of_member(&self, ordinal: u32) -> Value {
        json!({ INSTANCE: self.id, ROLE: MEMBER, ORDINAL: ordinal.to_string() })
    }

    /// The pods that clients connect to.
    fn serving(&self) -> Value {
        json!({ INSTANCE: self.id, ROLE: if self.on.endpoint == EndpointKind::Proxy { PROXY } else { MEMBER }, SERVING: "true" })
    }

    fn network(&self, instance: &Instance, record: &MemberRecord) -> Option<(&Vpc, &Subnet)> {
        let vpc = self.options.networks.vpc(&instance.region, &instance.spec.cluster.vpc_id)?;
        Some((vpc, vpc.subnet(&record.subnet_id)?))
    }

    pub fn anchor(&self) -> Object {
        self.object(Kind::ConfigMap, self.id.as_str(), json!({}), json!({}))
    }

    /// A Service that is made again gets the address that it had: that is in certificates and peer URLs.
    fn service(&self, name: &str, labels: Value, mut spec: Value, address: Option<IpAddr>) -> Object {
        if let Some(address) = address {
            spec["clusterIP"] = json!(address);
        }
        self.object(Kind::Service, name, labels, json!({ "spec": spec }))
    }

    pub fn endpoint(&self, address: Option<IpAddr>) -> Object {
        let spec = json!({ "selector": self.serving(), "ports": [port("client", CLIENT_PORT)] });
        self.service(self.id.as_str(), json!({}), spec, address)
    }

    /// Without a route it selects no pod: no source ranges would mean every network.
    pub fn public(&self, route: Option<&PublicRoute>) -> Object {
        // The ranges do not guard a node port.
        let mut spec = json!({
            "type": "LoadBalancer", "allocateLoadBalancerNodePorts": false,
            "selector": self.of_role("none"), "ports": [port("client", CLIENT_PORT)],
        });
        if let Some(route) = route.filter(|route| !route.allowed.is_empty()) {
            (spec["selector"], spec["loadBalancerSourceRanges"]) = (self.serving(), json!(route.allowed));
        }
        self.service(&name(self.id, "public"), json!({}), spec, None)
    }

    pub fn member_service(&self, ordinal: u32, address: Option<IpAddr>) -> Object {
        let ports = [port("client", CLIENT_PORT), port("peer", PEER_PORT)];
        let spec = json!({ "selector": self.of_member(ordinal), "ports": ports, "publishNotReadyAddresses": true });
        self.service(&name(self.id, ordinal), self.of_member(ordinal), spec, address)
    }

    /// `maxUnavailable` would allow no eviction at all of pods that no workload counts.
    pub fn budget(&self, role: &str, available: usize) -> Object {
        let spec = json!({
            "minAvailable": available, "unhealthyPodEvictionPolicy": "AlwaysAllow", "selector": { "matchLabels": self.of_role(role) },
        });
        self.object(Kind::PodDisruptionBudget, &name(self.id, role), json!({}), json!({ "spec": spec }))
    }

    pub fn network_policy(&self, is_public: bool) -> Object {
        let namespace =
            |name: &String| json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } });
        let pods = |role| json!({ "podSelector": { "matchLabels": self.of_role(role) } });
        let rule = |port: u16, from: Option<Vec<Value>>| json!({ "ports": [{ "port": port }], "from": from });
        let control = self.options.control_namespace.as_ref().map(namespace);
        let labelled = json!({ "namespaceSelector": {}, "podSelector": { "matchLabels": { format!("client.cetcd/{}", self.id): "true" } } });
        let clients = control
            .clone()
            .filter(|_| self.options.labelled_clients && !is_public)
            .map(|control| vec![control, pods(PROXY), labelled]);
        let mut ingress = vec![
            rule(PEER_PORT, Some(control.iter().cloned().chain([pods(MEMBER)]).collect())),
            rule(AGENT_PORT, control.map(|control| vec![control])),
            rule(CLIENT_PORT, clients),
        ];
        ingress
            .extend(self.options.metrics_namespace.iter().map(|name| rule(METRICS_PORT, Some(vec![namespace(name)]))));
        let spec = json!({ "podSelector": { "matchLabels": { INSTANCE: self.id } }, "policyTypes": ["Ingress"], "ingress": ingress });
        self.object(Kind::NetworkPolicy, self.id.as_str(), json!({}), json!({ "spec": spec }))
    }

    /// That of a pod's agent, without its certificate.
    pub fn secret(&self, pod: &Object) -> Object {
        self.object(Kind::Secret, pod.name(), pod.json["metadata"]["labels"].clone(), json!({}))
    }

    pub fn claim(&self, instance: &Instance, record: &MemberRecord) -> Object {
        let size = instance.spec.cluster.disk_size_gb;
        let class = self
            .network(instance, record)
            .and_then(|(vpc, subnet)| subnet.storage_class.as_ref().or(vpc.storage_class.as_ref()));
        let spec = json!({ "accessModes": ["ReadWriteOncePod"], "storageClassName": class, "resources": { "requests": { "storage": format!("{size}G") } } });
        let ordinal = record.ordinal;
        let mut claim = self.object(
            Kind::PersistentVolumeClaim,
            &name(self.id, ordinal),
            self.of_member(ordinal),
            json!({ "spec": spec }),
        );
        claim.json["metadata"]["labels"][DATA] = json!(NO_DATA);
        claim.json["metadata"]["annotations"] = json!({ SIZE: size.to_string() });
        claim
    }

    /// Its image is empty where the settings name none for its version.
    pub fn member(&self, instance: &Instance, record: &MemberRecord) -> Object {
        let name = name(self.id, record.ordinal);
        let image = self.options.images.get(&record.run.version).map_or("", String::as_str);
        let mut pod =
            self.pod(&name, MEMBER, image, json!({ "name": "data", "persistentVolumeClaim": { "claimName": name } }));
        let metadata = &mut pod.json["metadata"];
        metadata["labels"][ORDINAL] = json!(record.ordinal.to_string());
        metadata["annotations"][SIZE] = json!(json!(record.run.resources).to_string());
        let container = &mut pod.json["spec"]["containers"][0];
        container["resources"] = resources(record.run.resources);
        container["ports"] = json!([{ "name": "client", "containerPort": CLIENT_PORT }, { "name": "metrics", "containerPort": METRICS_PORT }]);
        // Of this member alone. Clients need a full cluster too, to delete keys.
        let health =
            json!({ "path": "/health?serializable=true&exclude=NOSPACE&exclude=CORRUPT", "port": METRICS_PORT });
        container["readinessProbe"] =
            json!({ "httpGet": health, "periodSeconds": 1, "timeoutSeconds": 3, "failureThreshold": 5 });
        if let Some(zone) = self.network(instance, record).and_then(|(_, subnet)| subnet.node_zone.as_ref()) {
            pod.json["spec"]["nodeSelector"] = json!({ ZONE: zone });
        }
        pod
    }

    pub fn proxy(&self, number: usize) -> Object {
        let name = name(self.id, format_args!("proxy-{number}"));
        let mut pod = self.pod(&name, PROXY, &self.options.agent_image, json!({ "name": "data", "emptyDir": {} }));
        pod.json["spec"]["containers"][0]["readinessProbe"] =
            json!({ "tcpSocket": { "port": CLIENT_PORT }, "periodSeconds": 2 });
        pod
    }

    /// It ends by itself where the control plane that made it is gone.
    pub fn job(&self, purpose: &str, image: &str) -> Object {
        let mut pod = self.pod(&name(self.id, purpose), JOB, image, json!({ "name": "data", "emptyDir": {} }));
        pod.json["spec"]["activeDeadlineSeconds"] = json!(3600);
        pod
    }

    /// An agent in `image`, as the Pod Security Standard `restricted` wants it.
    fn pod(&self, name: &str, role: &str, image: &str, data: Value) -> Object {
        let confined = json!({ "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } });
        // Nodes that are lost or cordoned do not count, so that a member can be replaced without them.
        let spread = |key: &str, otherwise: &str| {
            json!({
                "maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": otherwise, "nodeTaintsPolicy": "Honor",
                "labelSelector": { "matchLabels": self.of_role(role) },
            })
        };
        // A pod whose claim is bound may have only one node to go to.
        let is_bound = self
            .present
            .get(Kind::PersistentVolumeClaim, name)
            .is_some_and(|claim| claim.json["status"]["phase"] == "Bound");
        let by_node = spread("kubernetes.io/hostname", if is_bound { "ScheduleAnyway" } else { "DoNotSchedule" });
        let spec = json!({
            // Variables of Services would be taken for settings.
            "enableServiceLinks": false,
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 20,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
                "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": { "type": "RuntimeDefault" },
            },
            "topologySpreadConstraints": [by_node, spread(ZONE, "ScheduleAnyway")],
            "initContainers": [{
                "name": "install", "image": self.options.agent_image,
                "command": ["/usr/bin/cetcd", "pod", "install", "/agent/cetcd"],
                "resources": resources(None), "securityContext": confined,
                "volumeMounts": [{ "name": "agent", "mountPath": "/agent" }],
            }],
            "containers": [{
                "name": role, "image": image,
                "command": ["/agent/cetcd", "pod", "run", "/data/cetcd", "--certificates=/certificates", format!("--port={AGENT_PORT}")],
                "resources": resources(None), "securityContext": confined,
                // Of the agent only: a restart of etcd brings no quorum back.
                "livenessProbe": { "tcpSocket": { "port": AGENT_PORT }, "periodSeconds": 20, "failureThreshold": 6 },
                "volumeMounts": [
                    { "name": "agent", "mountPath": "/agent", "readOnly": true },
                    { "name": "certificates", "mountPath": "/certificates", "readOnly": true },
                    { "name": "data", "mountPath": "/data" },
                ],
            }],
            "volumes": [{ "name": "agent", "emptyDir": {} }, { "name": "certificates", "secret": { "secretName": name, "defaultMode": 0o440 } }, data],
        });
        let mut pod = self.object(Kind::Pod, name, self.of_role(role), json!({ "spec": spec }));
        pod.json["metadata"]["annotations"] = json!({ IMAGE: image, AGENT_IMAGE: self.options.agent_image });
        pod
    }
}
