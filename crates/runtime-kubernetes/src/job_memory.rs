//! Sizes the memory of the pods that replay an archive or test a restore. See
//! `docs/design/kubernetes.md#the-memory-of-jobs`.

use std::{iter, time::Duration};

use cetcd_core::desired::instance::Quantities;
use cetcd_runtime::Error;
use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};

use crate::{
    admission::{Refusal, with_resources},
    job_storage,
    object::{Kind, Object, ROLE_LABEL},
    runtime::Runtime,
};

/// Enough memory for the agent, and for etcd while it holds the log entries of one replay round in memory.
const BASE_MEMORY_BYTES: u64 = 768 << 20;
const MEMORY_STEP_BYTES: u64 = 256 << 20;
/// How long to wait for the kubelet to report why a container has exited.
const EXIT_REASON_TIMEOUT: Duration = Duration::from_secs(15);

/// The memory that a job may need for a database of this size. With tiny values, etcd's index is twice as large as the
/// file.
fn required_memory_bytes(database_bytes: u64, of_members: Option<u64>) -> u64 {
    (BASE_MEMORY_BYTES + 2 * database_bytes.max(1)).next_multiple_of(MEMORY_STEP_BYTES).max(of_members.unwrap_or(0))
}

fn format_memory_quantity(bytes: u64) -> String {
    Quantities { millicores: None, memory_bytes: Some(bytes) }.memory().unwrap_or_default()
}

fn container_resources(pod: &Object) -> Option<&ResourceRequirements> {
    pod.agent_container()?.resources.as_ref()
}

/// The memory limit of a pod that the API server has admitted.
fn memory_limit_bytes(pod: &Object) -> Option<u64> {
    let text = &container_resources(pod)?.limits.as_ref()?.get("memory")?.0;
    // Parsing fails only for a limit below the minimum for members.
    Some(Quantities::parse(None, Some(text)).ok().and_then(|parsed| parsed.memory_bytes).unwrap_or(0))
}

/// Resources with a higher memory limit than `admitted` has, the highest first.
///
/// Each limit appears twice: with the admitted request, and with an equal request for namespaces that restrict the
/// ratio.
fn higher_limit_candidates(admitted: &Object, needed: u64) -> Vec<ResourceRequirements> {
    let (Some(usual), Some(floor)) = (container_resources(admitted), memory_limit_bytes(admitted)) else {
        return Vec::new();
    };
    let limits = iter::successors(Some(needed), |bytes| Some(bytes / 2 / MEMORY_STEP_BYTES * MEMORY_STEP_BYTES));
    let with_limit = |bytes| {
        let (mut limited, amount) = (usual.clone(), Quantity(format_memory_quantity(bytes)));
        limited.limits.get_or_insert_default().insert("memory".to_owned(), amount.clone());
        let mut reserved = limited.clone();
        reserved.requests.get_or_insert_default().insert("memory".to_owned(), amount);
        [limited, reserved]
    };
    limits.take_while(|bytes| *bytes > floor).flat_map(with_limit).collect()
}

fn was_oom_killed(pod: &Object) -> bool {
    let mut states = pod
        .agent_container_status()
        .into_iter()
        .flat_map(|container| [&container.state, &container.last_state])
        .flatten();
    states.any(|state| state.terminated.as_ref().is_some_and(|exit| exit.reason.as_deref() == Some("OOMKilled")))
}

fn out_of_memory_error(pod: &Object, needed: u64) -> Error {
    let (name, namespace) = (pod.name(), pod.namespace());
    let reason = match memory_limit_bytes(pod) {
        Some(limit) if limit < needed => format!(
            "the pod {name} ran out of memory at its limit of {}. Let the LimitRange, the ResourceQuota and the admission webhooks of the namespace {namespace} allow a pod with {}",
            format_memory_quantity(limit),
            format_memory_quantity(needed)
        ),
        Some(limit) => format!(
            "the pod {name} ran out of memory at its limit of {}. Give the instance more memory than that, and the pod gets it too",
            format_memory_quantity(limit)
        ),
        None => format!("the pod {name} ran out of memory. Free some memory on its node, or add a larger node"),
    };
    Error::OutOfMemory { reason }
}

impl Runtime {
    /// The memory that a job may need for a database of this size.
    pub fn job_memory(&self, database_bytes: u64) -> u64 {
        let of_members =
            self.instance().spec.cluster.resources.and_then(|resources| resources.limits_or_requests().memory_bytes);
        required_memory_bytes(database_bytes, of_members)
    }

    /// Creates a job's pod. If the namespace would limit it to less than `needed`, it gets as much as the namespace
    /// allows.
    pub async fn create_with_memory(&self, pod: &Object, needed: u64) -> Result<Object, Error> {
        let mut admitted = self.dry_run_create(pod).await?;
        // A webhook may have removed the label that names our container.
        admitted.set_label(ROLE_LABEL, pod.label(ROLE_LABEL));

        for resources in higher_limit_candidates(&admitted, needed) {
            match self.shared.cluster.create(&with_resources(pod, &resources)).await {
                Err(error) if Refusal::from_error(&error).is_some() => {}
                outcome => return outcome,
            }
        }
        self.create(pod).await
    }

    /// Returns an error that names memory or disk space if the job in `pod` failed for lack of it, and otherwise
    /// `error`.
    pub async fn explain_failure(&self, pod: &Object, needed: u64, error: Error) -> Error {
        let verdict = || {
            let present = self.cached_objects().unwrap_or_default();
            let now = present.get(Kind::Pod, pod.name()).filter(|now| now.uid() == pod.uid())?;
            was_oom_killed(now)
                .then(|| out_of_memory_error(pod, needed))
                .or_else(|| job_storage::disk_eviction_error(now))
        };
        // An eviction stops the agent too, and so does an OOM kill with cgroup v2. Only the kubelet can report the
        // cause.
        if matches!(error, Error::Unreachable { .. } | Error::Io { .. }) {
            self.shared.cluster.cache.wait_until(EXIT_REASON_TIMEOUT, || verdict().is_some()).await;
        }
        verdict().unwrap_or_else(|| {
            if matches!(error, Error::OutOfMemory { .. }) { out_of_memory_error(pod, needed) } else { error }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::{Value, json};

    use super::*;

    fn pod(limits: &Value, status: &Value) -> Object {
        let container = json!({ "name": "job", "resources": { "requests": { "memory": "128Mi" }, "limits": limits } });
        let metadata = json!({ "name": "replay", "namespace": "etcd", "labels": { "cetcd/role": "job" } });
        let sidecar = json!({ "name": "injected", "resources": { "limits": { "memory": "384Mi" } } });
        let pod = json!({ "metadata": metadata, "spec": { "containers": [sidecar, container] }, "status": status });
        serde_json::from_value::<Pod>(pod).unwrap().into()
    }

    #[test]
    fn need_grows_with_the_database_and_the_members() {
        assert_eq!([0, 100 << 20, 2 << 30].map(|bytes| required_memory_bytes(bytes, None) >> 20), [1024, 1024, 4864]);
        assert_eq!(required_memory_bytes(0, Some(8 << 30)), 8 << 30);
    }

    #[test]
    fn only_a_limit_below_the_need_is_raised() {
        let tried = |limits: Value| {
            let all = higher_limit_candidates(&pod(&limits, &json!({})), 1 << 30);
            let memory = |one: &ResourceRequirements| {
                [&one.requests, &one.limits].map(|amounts| amounts.as_ref().unwrap()["memory"].0.clone()).join("/")
            };
            all.iter().map(memory).collect::<Vec<_>>()
        };
        assert_eq!(tried(json!({ "memory": "256Mi" })), ["128Mi/1Gi", "1Gi/1Gi", "128Mi/512Mi", "512Mi/512Mi"]);
        assert_eq!(tried(json!({ "memory": "2Gi" })), [""; 0]);
        assert_eq!(tried(json!({ "cpu": "1" })), [""; 0]);
    }

    #[test]
    fn killed_container_is_reported_with_the_needed_memory() {
        let exit = json!({ "terminated": { "exitCode": 137, "reason": "OOMKilled" } });
        let status = json!({ "containerStatuses": [{ "name": "job", "lastState": exit }] });
        let killed = pod(&json!({ "memory": "256Mi" }), &status);
        assert!(was_oom_killed(&killed) && !was_oom_killed(&pod(&json!({}), &json!({}))));
        let of_sidecar = json!({ "containerStatuses": [{ "name": "injected", "lastState": exit }] });
        assert!(!was_oom_killed(&pod(&json!({}), &of_sidecar)));
        let message = out_of_memory_error(&killed, 1 << 30).to_string();
        assert!(message.contains("limit of 256Mi") && message.contains("a pod with 1Gi"), "{message}");
    }
}
