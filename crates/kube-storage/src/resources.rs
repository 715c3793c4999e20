//! The names of the common built-in resources.

/// The resource of CRDs.
pub const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";

/// A built-in resource.
#[derive(Debug, Clone, Copy)]
pub struct Resource {
    /// As in [`Name::resource`](crate::name::Name::resource).
    pub name: &'static str,
    /// The kind of its objects.
    pub kind: &'static str,
    group: &'static str,
    short: &'static str,
}

const fn resource(name: &'static str, kind: &'static str, group: &'static str, short: &'static str) -> Resource {
    Resource { name, kind, group, short }
}

/// The common built-in resources.
pub const ALL: &[Resource] = &[
    resource("apiservices.apiregistration.k8s.io", "APIService", "apiregistration.k8s.io", ""),
    resource("clusterrolebindings", "ClusterRoleBinding", "rbac.authorization.k8s.io", ""),
    resource("clusterroles", "ClusterRole", "rbac.authorization.k8s.io", ""),
    resource("configmaps", "ConfigMap", "", "cm"),
    resource("controllerrevisions", "ControllerRevision", "apps", ""),
    resource("cronjobs", "CronJob", "batch", "cj"),
    resource(DEFINITIONS, "CustomResourceDefinition", "apiextensions.k8s.io", "crd"),
    resource("daemonsets", "DaemonSet", "apps", "ds"),
    resource("deployments", "Deployment", "apps", "deploy"),
    resource("endpoints", "Endpoints", "", "ep"),
    resource("endpointslices", "EndpointSlice", "discovery.k8s.io", ""),
    resource("events", "Event", "", "ev"),
    resource("horizontalpodautoscalers", "HorizontalPodAutoscaler", "autoscaling", "hpa"),
    resource("ingresses", "Ingress", "networking.k8s.io", "ing"),
    resource("jobs", "Job", "batch", ""),
    resource("leases", "Lease", "coordination.k8s.io", ""),
    resource("limitranges", "LimitRange", "", "limits"),
    resource("mutatingwebhookconfigurations", "MutatingWebhookConfiguration", "admissionregistration.k8s.io", ""),
    resource("namespaces", "Namespace", "", "ns"),
    resource("networkpolicies", "NetworkPolicy", "networking.k8s.io", "netpol"),
    resource("nodes", "Node", "", "no"),
    resource("persistentvolumeclaims", "PersistentVolumeClaim", "", "pvc"),
    resource("persistentvolumes", "PersistentVolume", "", "pv"),
    resource("poddisruptionbudgets", "PodDisruptionBudget", "policy", "pdb"),
    resource("pods", "Pod", "", "po"),
    resource("priorityclasses", "PriorityClass", "scheduling.k8s.io", "pc"),
    resource("replicasets", "ReplicaSet", "apps", "rs"),
    resource("replicationcontrollers", "ReplicationController", "", "rc"),
    resource("resourcequotas", "ResourceQuota", "", "quota"),
    resource("rolebindings", "RoleBinding", "rbac.authorization.k8s.io", ""),
    resource("roles", "Role", "rbac.authorization.k8s.io", ""),
    resource("secrets", "Secret", "", ""),
    resource("serviceaccounts", "ServiceAccount", "", "sa"),
    resource("services", "Service", "", "svc"),
    resource("statefulsets", "StatefulSet", "apps", "sts"),
    resource("storageclasses", "StorageClass", "storage.k8s.io", "sc"),
    resource("validatingwebhookconfigurations", "ValidatingWebhookConfiguration", "admissionregistration.k8s.io", ""),
];

/// Looks up a resource by its exact name.
pub fn find(name: &str) -> Option<Resource> {
    ALL.iter().find(|resource| resource.name == name).copied()
}

/// Looks up a kind, a plural or a short name in lower case, which may be followed by its API group.
pub fn named(text: &str) -> Option<Resource> {
    let (word, group) = text.split_once('.').map_or((text, None), |(word, group)| (word, Some(group)));
    let is_it = |resource: &&Resource| {
        let is_short =
            !resource.short.is_empty() && (word == resource.short || (resource.short, word) == ("crd", "crds"));
        let is_word = resource.kind.eq_ignore_ascii_case(word) || resource.name.split('.').next() == Some(word);
        (is_short || is_word) && group.is_none_or(|group| group == resource.group)
    };
    ALL.iter().find(is_it).copied()
}

/// The usual plurals of a kind in lower case.
pub fn plurals(kind: &str) -> Vec<String> {
    let ies = kind.strip_suffix('y').map(|stem| format!("{stem}ies"));
    [format!("{kind}s"), format!("{kind}es")].into_iter().chain(ies).collect()
}

/// The prefix of a resource's keys. It is the inverse of [`Object::resource`](crate::layout::Object::resource).
pub fn folder(root: &[u8], resource: &str) -> Vec<u8> {
    let path = match resource {
        "nodes" => "minions".to_owned(),
        "replicationcontrollers" => "controllers".to_owned(),
        "ingresses" => "ingress".to_owned(),
        "services" => "services/specs".to_owned(),
        "endpoints" => "services/endpoints".to_owned(),
        _ => {
            resource.split_once('.').map_or_else(|| resource.to_owned(), |(plural, group)| format!("{group}/{plural}"))
        }
    };
    [root, path.as_bytes(), b"/"].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{layout::Roots, name::Name};

    #[test]
    fn every_folder_leads_back_to_its_resource() {
        for resource in ALL {
            let key = [folder(b"/registry/", resource.name), b"a".to_vec()].concat();
            assert_eq!(Name::of(&Roots::default(), &key).expect("below the root").resource, resource.name);
        }
    }
}
