//! Members on Kubernetes.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, bail, ensure};
use cetcd_core::{
    EtcdVersion,
    network::{EndpointKind, Networks, RuntimeKind},
};
use jiff::SignedDuration;
use serde::{Deserialize, Deserializer, de::Error};

/// Members on Kubernetes; `networks` says which instances have them.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(not(feature = "kubernetes"), allow(dead_code, reason = "one file of settings fits every build"))]
pub struct Kubernetes {
    /// How the API server is reached; by the pod's service account, or as `kubectl` does, where absent.
    pub kubeconfig: Option<PathBuf>,
    /// The image of cetcd that agents are copied from.
    pub agent_image: String,
    /// The image of each version on offer.
    pub images: BTreeMap<EtcdVersion, String>,
    /// How long a member may be unreachable before it is replaced.
    #[serde(deserialize_with = "duration")]
    pub replace_after: SignedDuration,
    /// The only namespace that may reach agents.
    pub control_namespace: Option<String>,
    /// The namespace that may read the metrics of members.
    pub metrics_namespace: Option<String>,
    /// Only pods with an instance's label may connect to it.
    pub labelled_clients: bool,
    /// Whether resources of the kind `EtcdInstance` are followed.
    pub custom_resources: bool,
    /// The namespaces in which custom resources are served, besides those of the networks.
    pub resource_namespaces: Vec<String>,
    /// The DNS domain of the cluster.
    pub cluster_domain: String,
}

impl Default for Kubernetes {
    fn default() -> Self {
        Self {
            kubeconfig: None,
            agent_image: String::new(),
            images: BTreeMap::new(),
            replace_after: SignedDuration::from_mins(5),
            control_namespace: None,
            metrics_namespace: None,
            labelled_clients: false,
            custom_resources: false,
            resource_namespaces: Vec::new(),
            cluster_domain: "cluster.local".to_owned(),
        }
    }
}

/// Seconds, or a text such as `5m`.
fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SignedDuration, D::Error> {
    let value = toml::Value::deserialize(deserializer)?;
    let read = value.as_integer().map(SignedDuration::from_secs).or_else(|| value.as_str()?.parse().ok());
    read.filter(|read| read.as_secs() >= 5)
        .ok_or_else(|| Error::custom("expected a duration of at least five seconds, such as 90s or 5m"))
}

impl Kubernetes {
    pub(super) fn check(&self, networks: &Networks) -> Result<()> {
        for vpc in &networks.0 {
            let has_pods = vpc.runtime == RuntimeKind::Kubernetes;
            let names_any = vpc.storage_class.is_some() || vpc.endpoint == EndpointKind::Proxy;
            ensure!(
                vpc.namespace.is_some() == has_pods && (has_pods || !names_any),
                "`networks`, {}: `runtime = \"kubernetes\"` needs a `namespace`, and `namespace`, `storage_class` \
                 and `endpoint` are valid only with that runtime",
                vpc.id
            );
        }
        if let Some(old) = self.images.keys().find(|version| !version.has_learners()) {
            bail!("`kubernetes.images` lists {old}, but members on Kubernetes need etcd 3.4 or later");
        }
        if let Some((version, why)) =
            self.images.keys().find_map(|version| Some((version, cetcd_etcd::catalogue::never_offered(version)?)))
        {
            bail!("`kubernetes.images` lists {version}, which is not supported: {why}");
        }
        ensure!(
            !self.labelled_clients || self.control_namespace.is_some(),
            "`kubernetes.labelled_clients` needs `kubernetes.control_namespace`"
        );
        if networks.uses(RuntimeKind::Kubernetes) {
            ensure!(
                cfg!(feature = "kubernetes"),
                "this build has no Kubernetes support. Use a release binary, or build with `cargo build --release \
                 --features kubernetes`"
            );
            ensure!(
                !self.agent_image.is_empty() && !self.images.is_empty(),
                "a network on Kubernetes needs `kubernetes.agent_image` and `kubernetes.images`"
            );
        }
        Ok(())
    }
}
