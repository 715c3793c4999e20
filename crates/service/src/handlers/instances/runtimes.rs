//! What is offered depends on what runs an instance.

use cetcd_api::{Code, Error};
use cetcd_core::{EtcdVersion, instance::Spec, network::RuntimeKind};

use super::parameters;
use crate::Service;

impl Service {
    /// The versions on offer in any network, newest first.
    pub(crate) fn offered(&self) -> Vec<EtcdVersion> {
        let mut versions = self.images.clone();
        if self.networks.uses(RuntimeKind::Process) {
            versions.extend(self.versions.available());
        }
        versions.sort_by(|a, b| b.cmp(a));
        versions.dedup();
        versions
    }

    /// Refuses what the runtime of an instance cannot do. `before` is absent for a new one.
    pub(crate) fn require_runtime(&self, before: Option<&Spec>, wanted: &Spec) -> Result<(), Error> {
        let in_pods = wanted.hosting.kubernetes().is_some();
        if !self.images.is_empty() && before.is_none_or(|before| before.cluster.version != wanted.cluster.version) {
            let offered = if in_pods { self.images.clone() } else { self.versions.available() };
            parameters::version(&wanted.cluster.version.to_string(), &offered)?;
        }
        if in_pods && wanted.cluster.monitor.as_ref().is_some_and(|monitor| monitor.prometheus.is_some()) {
            return Err(Error::new(
                Code::UnsupportedOperation,
                "`MonitorSettings` is not supported on Kubernetes, where the cluster's own Prometheus scrapes the members. Remove it, and set `monitoring.enabled` in the Helm chart.",
                "Kubernetes 上不支持 `MonitorSettings`，成员由该集群自己的 Prometheus 采集。请去掉该参数，并在 Helm chart 中设置 `monitoring.enabled`。",
            ));
        }
        Ok(())
    }
}
