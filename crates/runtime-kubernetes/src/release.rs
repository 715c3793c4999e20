//! Releases an instance's objects from cetcd's management. They keep the labels that Services and policies select by,
//! and get a label that marks them as released.

use std::path::PathBuf;

use cetcd_core::{
    Status,
    desired::network::EndpointKind,
    effects::{member::MemberSpec, release::PodSite},
    recorded::status::MemberRecord,
};
use cetcd_runtime::Error;
use k8s_openapi::api::core::v1::{SecretVolumeSource, Volume, VolumeMount};
use serde_json::json;

use crate::{
    changes::with_foreign_ports,
    manifests::{JOB_ROLE, MEMBER_ROLE, PROXY_ROLE, object_name},
    object::{INSTANCE_LABEL, InstanceObjects, Kind, ORDINAL_LABEL, Object, ROLE_LABEL, SERVING_LABEL, string_map},
    orchestrator_error,
    runtime::Runtime,
};

/// Label: `true` on the objects of a released instance.
pub const RELEASED_LABEL: &str = "cetcd/released";

/// The labels of released objects. The first two make cetcd skip the objects when it deletes an instance. The chart's
/// admission policy checks `may-delete`.
const RELEASED_OBJECT_LABELS: [(&str, &str); 3] =
    [(RELEASED_LABEL, "true"), ("app.kubernetes.io/managed-by", "kubectl"), ("cetcd/may-delete", "true")];

/// The name of the volume with a released member's TLS files, and of the directory where it is mounted.
const TLS_VOLUME: &str = "tls";
/// The name of the volume with a member's data.
const DATA_VOLUME: &str = "data";

impl InstanceObjects {
    /// Whether a release has begun to label the objects.
    pub fn is_released(&self) -> bool {
        self.0.values().any(|object| object.kind() != Kind::Namespace && object.label(RELEASED_LABEL) == "true")
    }
}

/// The data directory of a member in its pod.
pub(crate) fn member_data_path(id: &cetcd_core::InstanceId, ordinal: u32) -> PathBuf {
    PathBuf::from(format!("/{DATA_VOLUME}/cetcd/runtime/members/{id}/{ordinal}/data"))
}

impl Runtime {
    /// Describes the member's pod without cetcd's agent.
    pub fn standalone_pod(&self, member: &MemberSpec, subnet_id: &str) -> Result<PodSite, Error> {
        let (present, name) = (self.cached_objects()?, object_name(&self.id, member.ordinal));
        let unfit = |reason: &str| orchestrator_error(format!("describe the pod {name}"), reason);
        let addresses = [member.client, member.peer];
        let record = MemberRecord::new_pending(
            member.ordinal,
            subnet_id.to_owned(),
            String::new(),
            member.run.clone(),
            addresses,
        );
        let Object::Pod(pod) = self.manifests(&present).member_pod(&self.instance(), &Status::default(), &record)
        else {
            return Err(unfit("it is not a pod"));
        };
        let (metadata, mut spec) = (pod.metadata.clone(), pod.spec.clone().unwrap_or_default());
        let secret = format!("{name}-{TLS_VOLUME}");
        let source =
            SecretVolumeSource { secret_name: Some(secret.clone()), default_mode: Some(0o440), ..Default::default() };
        spec.init_containers = None;
        let volumes = spec.volumes.get_or_insert_default();
        volumes.retain(|volume| volume.name == DATA_VOLUME);
        volumes.push(Volume { name: TLS_VOLUME.to_owned(), secret: Some(source), ..Default::default() });

        let container = spec.containers.first_mut().ok_or_else(|| unfit("it has no container"))?;
        if container.image.as_deref().is_none_or(str::is_empty) {
            return Err(unfit("`kubernetes.images` has no image for its etcd version"));
        }
        (container.command, container.liveness_probe) = (Some(vec!["etcd".to_owned()]), None);
        let mounts = container.volume_mounts.get_or_insert_default();
        mounts.retain(|mount| mount.name == DATA_VOLUME);
        mounts.push(VolumeMount {
            name: TLS_VOLUME.to_owned(),
            mount_path: format!("/{TLS_VOLUME}"),
            read_only: Some(true),
            ..Default::default()
        });

        let mut labels = metadata.labels.unwrap_or_default();
        labels.extend(string_map(RELEASED_OBJECT_LABELS));
        labels.insert(SERVING_LABEL.to_owned(), "true".to_owned());
        let mut annotations = metadata.annotations.unwrap_or_default();
        annotations.retain(|key, _| !key.starts_with("cetcd/"));
        let ordinal = member.ordinal.to_string();
        Ok(PodSite {
            namespace: self.on.namespace.clone(),
            selector: json!(string_map([
                (INSTANCE_LABEL, self.id.as_str()),
                (ROLE_LABEL, MEMBER_ROLE),
                (ORDINAL_LABEL, ordinal.as_str())
            ])),
            template: json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": spec }),
            // The agent runs the process runtime in `/data/cetcd`.
            data: member_data_path(&self.id, member.ordinal),
            tls: PathBuf::from(format!("/{TLS_VOLUME}")),
            name,
            secret,
        })
    }

    /// Labels the objects that the members need, and deletes proxies and jobs. Services come before pods, so new
    /// connections already go to the members when the proxies stop.
    pub async fn release_objects(&self) -> Result<(), Error> {
        let cluster = &self.shared.cluster;
        let (selector, proxy_budget) = (format!("{INSTANCE_LABEL}={}", self.id), object_name(&self.id, PROXY_ROLE));
        for kind in Kind::INSTANCE_KINDS {
            for object in cluster.list(kind, &self.on.namespace, &selector).await? {
                if selects_proxies(&object) {
                    let mut spec = json!({ "selector": { ROLE_LABEL: MEMBER_ROLE } });
                    if object.name() == self.id.as_str() {
                        let ports = self.manifests(&self.cached_objects()?).endpoint_ports(EndpointKind::Service);
                        spec["ports"] = json!(with_foreign_ports(&ports, &object));
                    }
                    cluster.patch(&object, None, json!({ "spec": spec })).await?;
                }
                let is_auxiliary = match kind {
                    Kind::Pod | Kind::Secret => [PROXY_ROLE, JOB_ROLE].contains(&object.label(ROLE_LABEL)),
                    Kind::PodDisruptionBudget => object.name() == proxy_budget,
                    _ => false,
                };
                if is_auxiliary {
                    cluster.delete(&object, false).await?;
                } else {
                    cluster.label(&object, &RELEASED_OBJECT_LABELS).await?;
                }
            }
        }
        Ok(())
    }
}

fn selects_proxies(object: &Object) -> bool {
    let Object::Service(service) = object else { return false };
    let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    selector.and_then(|selector| selector.get(ROLE_LABEL)).is_some_and(|role| role == PROXY_ROLE)
}
