//! Provides disk space for the pods that replay an archive or test a restore. See
//! `docs/design/kubernetes.md#the-disk-space-of-jobs`.

use cetcd_runtime::Error;
use k8s_openapi::{
    api::core::v1::{PersistentVolumeClaimSpec, ResourceRequirements, VolumeResourceRequirements},
    apimachinery::pkg::api::resource::Quantity,
};

use crate::{Options, changes::has_exited, manifests::use_ephemeral_volume, object::Object, orchestrator_error};

const EPHEMERAL_STORAGE: &str = "ephemeral-storage";

/// Gives a job's pod the disk space that the administrator has chosen.
pub fn add_disk_space(pod: &mut Object, options: &Options) {
    let Some(size) = options.job_storage.clone().map(Quantity) else { return };
    if let Some(class) = &options.job_storage_class {
        let requests = Some([("storage".to_owned(), size)].into());
        let claim = PersistentVolumeClaimSpec {
            access_modes: Some(vec![options.access_mode.as_str().to_owned()]),
            storage_class_name: Some(class.clone()),
            resources: Some(VolumeResourceRequirements { requests, limits: None }),
            ..Default::default()
        };
        return use_ephemeral_volume(pod, claim);
    }

    let Object::Pod(pod) = pod else { return };
    let spec = pod.spec.get_or_insert_default();
    for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
        reserve_ephemeral_storage(container.resources.get_or_insert_default(), &size);
    }
}

/// Requests ephemeral storage. The limit is set too, because a namespace's default limit may be below the request.
fn reserve_ephemeral_storage(resources: &mut ResourceRequirements, size: &Quantity) {
    for amounts in [&mut resources.requests, &mut resources.limits] {
        amounts.get_or_insert_default().insert(EPHEMERAL_STORAGE.to_owned(), size.clone());
    }
}

/// `resources`, with the disk space that `former` has.
pub fn keep_ephemeral_storage(
    former: Option<&ResourceRequirements>,
    mut resources: ResourceRequirements,
) -> ResourceRequirements {
    if let Some(size) = former.and_then(|former| former.limits.as_ref()?.get(EPHEMERAL_STORAGE)) {
        reserve_ephemeral_storage(&mut resources, size);
    }
    resources
}

/// Why the kubelet has stopped a pod.
fn cause_of_stop(pod: &Object) -> Option<String> {
    let status = pod.pod_status().filter(|_| has_exited(pod))?;
    let disruption = pod.pod_condition("DisruptionTarget").and_then(|condition| condition.message.clone());
    status.message.clone().or(disruption).or_else(|| {
        // The agent exits cleanly, and Kubernetes then drops the reason. Other evictions leave a `DisruptionTarget`
        // condition.
        let limit = pod.agent_container()?.resources.as_ref()?.limits.as_ref()?.get(EPHEMERAL_STORAGE)?;
        Some(format!("the kubelet stopped it, as it does above the pod's limit of {} of ephemeral storage", limit.0))
    })
}

/// The error for a job's pod that the kubelet has evicted for its use of the node's disk.
pub fn disk_eviction_error(pod: &Object) -> Option<Error> {
    let message = cause_of_stop(pod).filter(|message| message.contains("ephemeral") || message.contains("EmptyDir"))?;
    let reason = format!(
        "it ran out of disk space: {}. Set the chart value `jobs.storage` (the setting `kubernetes.job_storage`) to at least three times the size of the database. If the nodes do not allow that much, also set `jobs.storageClass`",
        message.trim_end_matches(['.', ' '])
    );
    Some(orchestrator_error(format!("finish the job in the pod {}", pod.name()), reason))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::{Value, json};

    use super::*;
    use crate::admission::with_resources;

    fn pod(status: &Value) -> Object {
        let spec = json!({ "initContainers": [{ "name": "install" }], "containers": [{ "name": "job" }] });
        serde_json::from_value::<Pod>(
            json!({ "metadata": { "labels": { "cetcd/role": "job" } }, "spec": spec, "status": status }),
        )
        .unwrap()
        .into()
    }

    #[test]
    fn disk_space_stays_when_a_pod_gets_other_resources() {
        let mut job = pod(&json!({}));
        add_disk_space(&mut job, &Options { job_storage: Some("8Gi".to_owned()), ..Options::default() });

        let spec = &json!(with_resources(&job, &ResourceRequirements::default()))["spec"];
        let expected = json!({ "requests": { EPHEMERAL_STORAGE: "8Gi" }, "limits": { EPHEMERAL_STORAGE: "8Gi" } });
        assert_eq!([&spec["initContainers"][0]["resources"], &spec["containers"][0]["resources"]], [&expected; 2]);
    }

    #[test]
    fn a_stop_without_a_reason_counts_only_under_a_limit() {
        let is_evicted = |status: Value, size: Option<&str>| {
            let mut job = pod(&status);
            add_disk_space(&mut job, &Options { job_storage: size.map(str::to_owned), ..Options::default() });
            disk_eviction_error(&job).is_some()
        };
        assert!(is_evicted(json!({ "phase": "Succeeded" }), Some("1Gi")));
        assert!(!is_evicted(json!({ "phase": "Succeeded" }), None));
        assert!(!is_evicted(json!({ "phase": "Running" }), Some("1Gi")));

        let shutdown = json!({ "type": "DisruptionTarget", "status": "True", "message": "The node is shutting down." });
        assert!(!is_evicted(json!({ "phase": "Succeeded", "conditions": [shutdown] }), Some("1Gi")));
    }

    #[test]
    fn only_an_eviction_for_disk_space_names_the_setting() {
        for (message, is_about_disk) in [
            ("Pod ephemeral local storage usage exceeds the total limit of containers 1Gi. ", true),
            ("Usage of EmptyDir volume \"data\" exceeds the limit \"1Gi\". ", true),
            ("The node was low on resource: ephemeral-storage. ", true),
            ("The node was low on resource: memory. ", false),
        ] {
            let error =
                disk_eviction_error(&pod(&json!({ "phase": "Failed", "reason": "Evicted", "message": message })));
            let text = error.map_or_default(|error| error.to_string());
            assert_eq!(text.contains(message) && text.contains("`jobs.storage`"), is_about_disk, "{text}");
        }
    }
}
