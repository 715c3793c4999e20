//! The commands that copy a member's data out of its volume. The members' own images have neither a shell nor tar.

use cetcd_core::InstanceId;
use cetcd_runtime::VolumeDescription;
use serde_json::json;

use crate::{manifests::object_name, release::member_data_path};

const IMAGE: &str = "busybox:stable";
/// The owner of the members' files.
const USER_ID: u32 = 65532;

/// Describes the volume of a member. The pod of the commands meets the `restricted` Pod Security Standard.
pub fn describe(namespace: &str, id: &InstanceId, ordinal: u32) -> VolumeDescription {
    let claim = object_name(id, ordinal);
    let pod = format!("copy-{claim}");
    let container = json!({
        "name": pod,
        "image": IMAGE,
        "command": ["sleep", "3600"],
        "volumeMounts": [{ "name": "data", "mountPath": "/data", "readOnly": true }],
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
    });
    let overrides = json!({ "spec": {
        "containers": [container],
        "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": claim } }],
        "securityContext": { "runAsNonRoot": true, "runAsUser": USER_ID, "seccompProfile": { "type": "RuntimeDefault" } },
    } });

    let kubectl = format!("kubectl -n {namespace}");
    let copy_steps = vec![
        format!("{kubectl} run {pod} --image={IMAGE} --restart=Never --overrides='{overrides}'"),
        format!("{kubectl} wait --for=condition=Ready --timeout=5m pod/{pod}"),
        format!("{kubectl} cp {pod}:{} ./{claim}", member_data_path(id, ordinal).display()),
        format!("{kubectl} delete pod {pod} --now"),
    ];
    VolumeDescription { claim, copy_steps }
}
