//! Builds the desired Kubernetes objects of an instance. No I/O.

mod cordons;
mod member_ports;
mod pods;
mod profile;

use std::{collections::BTreeMap, net::IpAddr};

use cetcd_core::{
    Instance, InstanceId,
    desired::network::{EndpointKind, OnKubernetes, Subnet, Vpc},
    effects::member::METRICS_PORT,
    recorded::{internet::PublicRoute, status::MemberRecord},
};
use k8s_openapi::{
    api::{
        core::v1::{
            ConfigMap, PersistentVolumeClaim, PersistentVolumeClaimSpec, Secret, Service, ServicePort, ServiceSpec,
            VolumeResourceRequirements,
        },
        networking::v1::{
            NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
        },
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference},
        util::intstr::IntOrString,
    },
};

pub use self::{
    pods::{
        INSTALL_CONTAINER, TRIAL_MEMBER_ANNOTATION, TRIAL_POD_SUFFIX, annotated_resources, cpu_and_memory,
        is_resizable, member_requests, use_ephemeral_volume,
    },
    profile::{PROFILE_ANNOTATION, Profile, RELOCATE_ANNOTATION},
};
use crate::{
    Options,
    object::{
        DATA_LABEL, INSTANCE_LABEL, InstanceObjects, NO_DATA, ORDINAL_LABEL, Object, ROLE_LABEL, ROUTE_KEY,
        SERVING_LABEL, string_map,
    },
};

pub const CLIENT_PORT: u16 = 2379;
pub const PEER_PORT: u16 = 2380;
pub const AGENT_PORT: u16 = 2382;

pub const MEMBER_ROLE: &str = "member";
pub const PROXY_ROLE: &str = "proxy";
pub const JOB_ROLE: &str = "job";

/// Annotation of a member's pod and of its claim: the requested resources. Kubernetes normalises them in the spec.
pub const SIZE_ANNOTATION: &str = "cetcd/size";
/// Annotation of a claim: the requested storage class. Empty for the cluster's default.
pub const STORAGE_CLASS_ANNOTATION: &str = "cetcd/storage-class";
/// Annotation of a claim: the requested storage class, if the instance set it rather than its network.
pub const INSTANCE_CLASS_ANNOTATION: &str = "cetcd/own-storage-class";
/// Annotation of a Service: the keys of the annotations from the settings. Only those are ever removed.
pub const MANAGED_KEYS_ANNOTATION: &str = "cetcd/annotations";

/// Builds the objects of one instance.
#[derive(Clone, Copy)]
pub struct Manifests<'a> {
    pub options: &'a Options,
    pub id: &'a InstanceId,
    pub on: &'a OnKubernetes,
    pub present: &'a InstanceObjects,
}

/// The name of an instance's object.
pub fn object_name(id: &InstanceId, suffix: impl std::fmt::Display) -> String {
    format!("{id}-{suffix}")
}

type Labels = BTreeMap<String, String>;

fn port_number(port: u16) -> IntOrString {
    IntOrString::Int(port.into())
}

fn service_port(name: &str, port: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: port.into(),
        target_port: Some(port_number(port)),
        ..Default::default()
    }
}

fn label_selector(labels: Labels) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), ..Default::default() }
}

impl Manifests<'_> {
    /// Metadata without an owner, so that garbage collection never deletes the object.
    fn unowned_metadata(&self, name: &str, mut labels: Labels) -> ObjectMeta {
        labels.extend(string_map([(INSTANCE_LABEL, self.id.as_str()), ("app.kubernetes.io/managed-by", "cetcd")]));
        ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(self.on.namespace.clone()),
            labels: Some(labels),
            ..Default::default()
        }
    }

    /// Metadata of a pod.
    fn owned_metadata(&self, name: &str, labels: Labels) -> ObjectMeta {
        ObjectMeta {
            owner_references: self.pod_owner_reference().map(|owner| vec![owner]),
            ..self.unowned_metadata(name, labels)
        }
    }

    /// The owner of pods, which they need because `kubectl drain` refuses pods without a controller.
    ///
    /// It is the namespace, whose deletion removes the pods anyway. If the service may not read the namespace, it is
    /// the anchor.
    pub fn pod_owner_reference(&self) -> Option<OwnerReference> {
        let owner = self.present.namespace().or_else(|| self.present.anchor())?;
        Some(OwnerReference {
            api_version: "v1".to_owned(),
            kind: owner.kind().resource().kind,
            name: owner.name().to_owned(),
            uid: owner.uid().to_owned(),
            controller: Some(true),
            block_owner_deletion: None,
        })
    }

    fn role_labels(&self, role: &str) -> Labels {
        string_map([(INSTANCE_LABEL, self.id.as_str()), (ROLE_LABEL, role)])
    }

    fn member_labels(&self, ordinal: u32) -> Labels {
        string_map([
            (INSTANCE_LABEL, self.id.as_str()),
            (ROLE_LABEL, MEMBER_ROLE),
            (ORDINAL_LABEL, &ordinal.to_string()),
        ])
    }

    /// The labels that select the pods that clients connect to.
    fn serving_labels(&self) -> Labels {
        let role = if self.on.endpoint == EndpointKind::Proxy { PROXY_ROLE } else { MEMBER_ROLE };
        string_map([(INSTANCE_LABEL, self.id.as_str()), (ROLE_LABEL, role), (SERVING_LABEL, "true")])
    }

    fn vpc_and_subnet(&self, instance: &Instance, record: &MemberRecord) -> Option<(&Vpc, &Subnet)> {
        let vpc = self.vpc(instance)?;
        Some((vpc, vpc.subnet(&record.subnet_id)?))
    }

    pub fn anchor(&self) -> Object {
        let data = self.present.route().map(|route| string_map([(ROUTE_KEY, &serde_json::json!(route).to_string())]));
        ConfigMap { metadata: self.unowned_metadata(self.id.as_str(), Labels::new()), data, ..Default::default() }
            .into()
    }

    /// Builds a Service. A recreated one gets its former address, which is in certificates and peer URLs.
    fn service(&self, name: &str, labels: Labels, spec: ServiceSpec, address: Option<IpAddr>) -> Object {
        let spec = ServiceSpec { cluster_ip: address.map(|address| address.to_string()), ..spec };
        Service { metadata: self.unowned_metadata(name, labels), spec: Some(spec), status: None }.into()
    }

    fn client_service_spec(&self) -> ServiceSpec {
        ServiceSpec {
            selector: Some(self.serving_labels()),
            ports: Some(vec![service_port("client", CLIENT_PORT)]),
            ..Default::default()
        }
    }

    /// Adds the network's annotations to a Service for clients, and then those of the instance that the network allows.
    fn with_service_annotations(&self, instance: &Instance, mut service: Object) -> Object {
        let Some(vpc) = self.vpc(instance) else { return service };
        let own =
            instance.spec.cluster.service_annotations.0.iter().filter(|(key, _)| vpc.allows_service_annotation(key));
        let all: BTreeMap<&str, &str> =
            vpc.service_annotations.0.iter().chain(own).map(|(key, value)| (key.as_str(), value.as_str())).collect();

        for (key, value) in &all {
            service.annotate(key, value);
        }
        if !all.is_empty() {
            service.annotate(MANAGED_KEYS_ANNOTATION, &all.into_keys().collect::<Vec<_>>().join(","));
        }
        service
    }

    pub fn endpoint_service(&self, instance: &Instance, address: Option<IpAddr>) -> Object {
        let spec = ServiceSpec { ports: Some(self.endpoint_ports(self.on.endpoint)), ..self.client_service_spec() };
        self.with_service_annotations(instance, self.service(self.id.as_str(), Labels::new(), spec, address))
    }

    /// The load balancer for public access. Without a route it selects no pod, because an empty list of source ranges
    /// would admit everyone.
    pub fn public_service(&self, instance: &Instance, route: Option<&PublicRoute>) -> Object {
        let route = route.filter(|route| !route.allowed.is_empty());
        let spec = ServiceSpec {
            type_: Some("LoadBalancer".to_owned()),
            // Source ranges do not apply to a node port.
            allocate_load_balancer_node_ports: Some(self.vpc(instance).is_some_and(|vpc| vpc.node_ports)),
            selector: Some(if route.is_some() { self.serving_labels() } else { self.role_labels("none") }),
            load_balancer_source_ranges: route.map(|route| route.allowed.iter().map(ToString::to_string).collect()),
            ..self.client_service_spec()
        };
        self.with_service_annotations(
            instance,
            self.service(&object_name(self.id, "public"), Labels::new(), spec, None),
        )
    }

    pub fn member_service(&self, ordinal: u32, address: Option<IpAddr>) -> Object {
        let spec = ServiceSpec {
            selector: Some(self.member_labels(ordinal)),
            ports: Some(vec![
                service_port("client", CLIENT_PORT),
                service_port("peer", PEER_PORT),
                service_port("metrics", METRICS_PORT),
            ]),
            publish_not_ready_addresses: Some(true),
            ..Default::default()
        };
        self.service(&object_name(self.id, ordinal), self.member_labels(ordinal), spec, address)
    }

    /// A disruption budget. It uses `minAvailable`, because `maxUnavailable` allows no eviction of pods that belong to
    /// no workload.
    pub fn disruption_budget(&self, role: &str, available: usize) -> Object {
        let spec = PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(i32::try_from(available).unwrap_or(i32::MAX))),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            selector: Some(label_selector(self.role_labels(role))),
            ..Default::default()
        };
        let metadata = self.unowned_metadata(&object_name(self.id, role), Labels::new());
        PodDisruptionBudget { metadata, spec: Some(spec), status: None }.into()
    }

    /// A budget that allows no eviction, not even of an unready pod: it asks for more pods than an instance ever has.
    pub fn no_eviction_budget(&self, role: &str) -> Object {
        let mut budget = self.disruption_budget(role, 100);
        if let Object::PodDisruptionBudget(typed) = &mut budget {
            typed.spec.get_or_insert_default().unhealthy_pod_eviction_policy = Some("IfHealthyBudget".to_owned());
        }
        budget
    }

    /// The instance's network policy.
    ///
    /// It includes Kubernetes' defaults, because its rules must be compared exactly: a rule that has lost its sources
    /// admits everyone.
    pub fn network_policy(&self, instance: &Instance) -> Object {
        let is_public = instance.spec.cluster.internet.is_some();
        let namespace = |name: &String| NetworkPolicyPeer {
            namespace_selector: Some(label_selector(string_map([("kubernetes.io/metadata.name", name)]))),
            ..Default::default()
        };
        let pods = |role| NetworkPolicyPeer {
            pod_selector: Some(label_selector(self.role_labels(role))),
            ..Default::default()
        };
        let rule = |port: u16, from: Option<Vec<NetworkPolicyPeer>>| {
            let port =
                NetworkPolicyPort { port: Some(port_number(port)), protocol: Some("TCP".to_owned()), end_port: None };
            NetworkPolicyIngressRule { ports: Some(vec![port]), from }
        };
        let control = self.options.control_namespace.as_ref().map(namespace);
        let labelled = NetworkPolicyPeer {
            namespace_selector: Some(LabelSelector::default()),
            pod_selector: Some(label_selector(string_map([(&format!("client.cetcd/{}", self.id), "true")]))),
            ip_block: None,
        };
        // The archiver runs in a member's pod, and is a client of that member.
        let clients = control
            .clone()
            .filter(|_| self.options.labelled_clients && !is_public)
            .map(|control| vec![control, pods(PROXY_ROLE), pods(MEMBER_ROLE), labelled]);
        // The source of a migration may connect from any address. Peers still need a certificate.
        let peers: Vec<_> = control.iter().cloned().chain([pods(MEMBER_ROLE)]).collect();
        let mut ingress = vec![
            rule(PEER_PORT, instance.spec.requests.migration.is_none().then_some(peers)),
            rule(AGENT_PORT, control.clone().map(|control| vec![control])),
            rule(CLIENT_PORT, clients.clone()),
        ];
        if self.on.endpoint == EndpointKind::Proxy {
            ingress.extend(self.member_routes().iter().filter_map(|route| Some(rule(route.private?, clients.clone()))));
        }
        ingress
            .extend(self.options.metrics_namespace.iter().map(|name| rule(METRICS_PORT, Some(vec![namespace(name)]))));
        // If no metrics namespace is set, the Prometheus that is attached to the instance runs beside the control
        // plane.
        if self.options.metrics_namespace.is_none()
            && cetcd_core::recorded::prometheus::desired_prometheus(instance).is_some()
        {
            ingress.push(rule(METRICS_PORT, control.map(|control| vec![control])));
        }
        let spec = NetworkPolicySpec {
            pod_selector: Some(label_selector(string_map([(INSTANCE_LABEL, self.id.as_str())]))),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(ingress),
            egress: None,
        };
        NetworkPolicy { metadata: self.unowned_metadata(self.id.as_str(), Labels::new()), spec: Some(spec) }.into()
    }

    /// The Secret of a pod's agent, without its certificate.
    pub fn agent_secret(&self, pod: &Object) -> Object {
        let labels = pod.metadata().labels.clone().unwrap_or_default();
        Secret { metadata: self.unowned_metadata(pod.name(), labels), ..Default::default() }.into()
    }

    /// A member's volume claim. It has no owner, so that only cetcd deletes data.
    pub fn volume_claim(&self, instance: &Instance, record: &MemberRecord) -> Object {
        let size = instance.spec.cluster.disk_size_gb;
        let own_class = instance.spec.cluster.storage_class.as_ref();
        let of_network = self
            .vpc_and_subnet(instance, record)
            .and_then(|(vpc, subnet)| subnet.storage_class.as_ref().or(vpc.storage_class.as_ref()));
        let class = own_class.or(of_network);
        let spec = PersistentVolumeClaimSpec {
            access_modes: Some(vec![self.options.access_mode.as_str().to_owned()]),
            storage_class_name: class.cloned(),
            ..claim_size_spec(size)
        };
        let metadata = self.unowned_metadata(&object_name(self.id, record.ordinal), self.member_labels(record.ordinal));
        let mut claim = Object::from(PersistentVolumeClaim { metadata, spec: Some(spec), status: None });
        claim.set_label(DATA_LABEL, NO_DATA);
        claim.annotate(SIZE_ANNOTATION, &size.to_string());
        claim.annotate(STORAGE_CLASS_ANNOTATION, class.map_or("", String::as_str));
        claim.annotate(INSTANCE_CLASS_ANNOTATION, own_class.map_or("", String::as_str));
        claim.annotate(PROFILE_ANNOTATION, &self.desired_profile(instance).annotation());
        claim
    }
}

/// The part of a claim that requests its size.
pub fn claim_size_spec(gigabytes: u32) -> PersistentVolumeClaimSpec {
    let requests = Some([("storage".to_owned(), Quantity(format!("{gigabytes}G")))].into());
    PersistentVolumeClaimSpec {
        resources: Some(VolumeResourceRequirements { requests, limits: None }),
        ..Default::default()
    }
}
