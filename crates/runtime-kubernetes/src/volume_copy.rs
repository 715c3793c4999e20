//! The commands that copy a member's data out of its volume. The members' own images have neither a shell nor tar.

use cetcd_core::{InstanceId, desired::pods::PodUser};
use cetcd_runtime::VolumeDescription;
use serde_json::json;

use crate::{manifests::object_name, release::member_data_path};

const IMAGE: &str = "busybox:stable";

/// Describes the volume of a member that ran as `user`. The pod of the commands meets the `restricted` Pod Security Standard.
pub fn describe(namespace: &str, id: &InstanceId, ordinal: u32, user: PodUser) -> VolumeDescription {
    let claim = object_name(id, ordinal);
    let pod = format!("copy-{claim}");
    let container = json!({
        "name": pod,
        "image": IMAGE,
        "command": ["sleep", "3600"],
        "volumeMounts": [{ "name": "data", "mountPath": "/data", "readOnly": true }],
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
    });
    // An fsGroup would let the kubelet change the files' modes.
    let mut context = json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
    if let PodUser::Fixed(id) = user {
        context["runAsUser"] = id.into();
        context["runAsGroup"] = id.into();
    }
    let overrides = json!({ "spec": {
        "containers": [container],
        "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": claim } }],
        "securityContext": context,
    } });

    let kubectl = format!("kubectl -n {namespace}");
    let data = member_data_path(id, ordinal);
    let copy_steps = vec![
        format!("{kubectl} run {pod} --image={IMAGE} --restart=Never --overrides='{overrides}'"),
        format!("{kubectl} wait --for=condition=Ready --timeout=5m pod/{pod}"),
        // Kubernetes can cut off the end of a large stream.
        format!("{kubectl} cp --retries=20 {pod}:{} ./{claim}", data.display()),
        format!("{kubectl} delete pod {pod} --now"),
    ];
    VolumeDescription { claim, copy_steps }
}
