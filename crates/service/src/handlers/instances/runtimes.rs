//! The versions and features that are offered, which depend on an instance's runtime.

use cetcd_api::{Error, refusal};
use cetcd_core::{
    EtcdVersion, Instance, PrometheusId,
    base::upgrade,
    desired::{instance::Spec, network::RuntimeKind},
    recorded::downgrade,
    report::suggestion::Suggestion,
};

use super::{options, parameters};
use crate::{Service, steps::SuggestionExt};

/// The versions that an instance can reach in one step. The lists are sorted newest first.
pub(super) struct VersionChoices {
    pub upgrades: Vec<EtcdVersion>,
    /// An installed version is preferred, because a download may be impossible.
    pub default_upgrade: Option<EtcdVersion>,
    pub downgrades: Vec<EtcdVersion>,
}

impl Service {
    /// The versions on offer in any network, newest first.
    pub(crate) fn offered_versions(&self) -> Vec<EtcdVersion> {
        let mut versions = self.images.clone();
        if self.networks.uses(RuntimeKind::Process) {
            versions.extend(self.versions.available());
        }
        versions.sort_by(|a, b| b.cmp(a));
        versions.dedup();
        versions
    }

    /// The versions on offer to members in pods, or to those that run as processes.
    pub(crate) fn offered_versions_for_runtime(&self, in_pods: bool) -> Vec<EtcdVersion> {
        if in_pods { self.images.clone() } else { self.versions.available() }
    }

    /// The version that clients should choose for a new instance.
    pub(crate) async fn default_version(&self, in_pods: bool) -> Option<EtcdVersion> {
        let installed = if in_pods { self.images.clone() } else { self.versions.installed() };
        let offered = self.offered_versions_for_runtime(in_pods);
        let default = cetcd_etcd::lines::default_version(&installed, &offered, &self.advisories)?;
        for fix in default.fixes {
            if self.versions.can_download(&fix).await {
                return Some(fix);
            }
        }
        Some(default.version)
    }

    /// The choices that the console and the CLI offer for an upgrade or a downgrade.
    pub(super) fn version_choices(&self, instance: &Instance) -> VersionChoices {
        let from = self.desired_version(instance);
        let mut others = self.offered_versions_for_runtime(instance.spec.hosting.kubernetes().is_some());
        others.retain(|version| *version != from);
        others.sort_by(|a, b| b.cmp(a));
        others.dedup();

        let upgrades: Vec<_> = others.iter().filter(|to| upgrade::check(&from, to).is_ok()).cloned().collect();
        let default_upgrade = upgrades.iter().find(|to| self.is_installed(to)).or(upgrades.first()).cloned();
        let downgrades = others.into_iter().filter(|to| downgrade::check(&from, to).is_ok()).collect();

        VersionChoices { upgrades, default_upgrade, downgrades }
    }

    /// Refuses a desired state that the instance's runtime or etcd version does not support. `before` is `None` for a
    /// new instance.
    pub(crate) fn require_runtime_support(&self, before: Option<&Spec>, wanted: &Spec) -> Result<(), Error> {
        let (version, chosen) = (&wanted.cluster.version, &wanted.cluster.options);
        if before.is_none_or(|before| (&before.cluster.version, &before.cluster.options) != (version, chosen)) {
            options::check(wanted)?;
        }
        let in_pods = wanted.hosting.kubernetes().is_some();
        if !self.images.is_empty() && before.is_none_or(|before| before.cluster.version != wanted.cluster.version) {
            parameters::parse_offered_version(
                &wanted.cluster.version.to_string(),
                &self.offered_versions_for_runtime(in_pods),
            )?;
        }
        let is_attached = before.is_none_or(|before| before.cluster.monitor != wanted.cluster.monitor);
        if let Some(id) = self.pods_only_prometheus(wanted).filter(|_| is_attached && !in_pods) {
            return Err(refusal!(
                UnsupportedOperation,
                "The Prometheus instance `{id}` scrapes only members on Kubernetes. Choose another one from DescribeEtcdPrometheus.",
                "Prometheus 实例 `{id}` 只采集 Kubernetes 上的成员。请从 DescribeEtcdPrometheus 中另选一个。"
            )
            .with_suggested_action(Suggestion::ListPrometheus, "DescribeEtcdPrometheus"));
        }
        Ok(())
    }

    /// The Prometheus that `spec` names, if it can scrape only members on Kubernetes.
    pub(crate) fn pods_only_prometheus(&self, spec: &Spec) -> Option<&PrometheusId> {
        let id = PrometheusId::parse(spec.cluster.monitor.as_ref()?.prometheus.as_deref()?)?;
        self.prometheus.pods_only.get(&id)
    }
}
