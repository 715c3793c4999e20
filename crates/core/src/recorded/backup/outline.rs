//! The settings that a snapshot keeps of its instance, for use after the instance's own record is gone.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::Policy;
use crate::{
    EtcdVersion,
    base::window::OwnWindow,
    desired::{
        instance::{AutoCompaction, ClusterSpec, Hosting, Internet, Meta, Requests, Resources, Security, Spec},
        kept_history::KeptHistory,
        options::EtcdOptions,
        tuning::Tuning,
    },
};

/// The name of an instance, and the settings that an instance restored from its snapshots inherits. It has no secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are those of Spec")]
pub struct Outline {
    pub name: String,
    /// The `namespace/name` of the resource that created the instance. It is not inherited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    pub vpc_id: String,
    pub service_subnet_id: String,
    pub subnet_ids: Vec<String>,
    pub size: u8,
    pub disk_size_gb: u32,
    pub security: Security,
    pub auto_compaction: Option<AutoCompaction>,
    #[serde(default, skip_serializing_if = "KeptHistory::is_unstated")]
    pub kept_history: KeptHistory,
    pub custom_domains: Vec<String>,
    pub custom_ips: Vec<IpAddr>,
    pub tuning: Tuning,
    #[serde(default, skip_serializing_if = "EtcdOptions::is_empty")]
    pub options: EtcdOptions,
    pub resources: Option<Resources>,
    #[serde(default, skip_serializing_if = "std::collections::BTreeSet::is_empty")]
    pub declared_users: std::collections::BTreeSet<String>,
    /// `None` if an earlier release wrote the outline, so that these settings are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extras: Option<Extras>,
}

/// Settings that a restored instance does not inherit from an outline. A restore lists them instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are those of Spec")]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent setting")]
pub struct Extras {
    pub archive_days: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_max_mib: Option<u64>,
    /// They are recorded only when the instance is deleted, and are unknown otherwise.
    pub policies: Option<Vec<Policy>>,
    pub internet: Option<Internet>,
    /// Whether authentication was meant to be on.
    pub auth: bool,
    pub user_ca: bool,
    pub prometheus: Option<String>,
    pub window: Option<OwnWindow>,
    pub auto_patch: bool,
    pub has_pod_settings: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_service_annotations: bool,
    pub deletion_protection: bool,
}

impl Extras {
    /// The settings in this desired state, which has no backup policies.
    pub fn from_spec(spec: &Spec) -> Self {
        Self {
            archive_days: spec.meta.archive_days,
            archive_max_mib: spec.meta.archive_max_mib,
            policies: None,
            internet: spec.cluster.internet.clone(),
            auth: spec.should_have_auth(),
            user_ca: spec.requests.credentials.user_ca,
            prometheus: spec.cluster.monitor.as_ref().and_then(|monitor| monitor.prometheus.clone()),
            window: spec.meta.window.clone(),
            auto_patch: spec.meta.auto_patch,
            has_pod_settings: !spec.cluster.pod_settings.is_empty(),
            has_service_annotations: !spec.cluster.service_annotations.is_empty(),
            deletion_protection: spec.meta.deletion_protection,
        }
    }

    /// Adds the instance's backup policies, without their schedules' progress.
    #[must_use]
    pub fn with_policies<'a>(self, policies: impl IntoIterator<Item = &'a Policy>) -> Self {
        let settings =
            |policy: &Policy| Policy { created_at: None, last_slot: None, thinned_at: None, ..policy.clone() };
        Self { policies: Some(policies.into_iter().map(settings).collect()), ..self }
    }
}

impl Outline {
    /// The outline of an instance with this desired state.
    pub fn from_spec(spec: &Spec) -> Self {
        Self {
            name: spec.meta.name.clone(),
            owner: spec.meta.owner.as_ref().map(|owner| owner.name.clone()),
            vpc_id: spec.cluster.vpc_id.clone(),
            service_subnet_id: spec.cluster.service_subnet_id.clone(),
            subnet_ids: spec.cluster.subnet_ids.clone(),
            size: spec.cluster.size,
            disk_size_gb: spec.cluster.disk_size_gb,
            security: spec.cluster.security,
            auto_compaction: spec.cluster.auto_compaction.clone(),
            kept_history: spec.meta.kept_history,
            custom_domains: spec.cluster.custom_domains.clone(),
            custom_ips: spec.cluster.custom_ips.clone(),
            tuning: spec.cluster.tuning,
            options: spec.cluster.options.clone(),
            resources: spec.cluster.resources,
            declared_users: spec.meta.declared_users.clone(),
            extras: Some(Extras::from_spec(spec)),
        }
    }

    /// A desired state with this outline, and defaults for everything else.
    pub fn into_spec(self, version: EtcdVersion) -> Spec {
        Spec {
            meta: Meta {
                name: self.name,
                kept_history: self.kept_history,
                declared_users: self.declared_users,
                ..Meta::default()
            },
            cluster: ClusterSpec {
                vpc_id: self.vpc_id,
                service_subnet_id: self.service_subnet_id,
                subnet_ids: self.subnet_ids,
                size: self.size,
                disk_size_gb: self.disk_size_gb,
                security: self.security,
                auto_compaction: self.auto_compaction,
                custom_domains: self.custom_domains,
                custom_ips: self.custom_ips,
                tuning: self.tuning,
                options: self.options,
                resources: self.resources,
                ..ClusterSpec::new(version)
            },
            requests: Requests::default(),
            hosting: Hosting::Process,
        }
    }

    /// The most recent outline among the snapshots of one instance.
    pub fn newest<'a>(snapshots: impl IntoIterator<Item = &'a super::Snapshot>) -> Option<&'a Self> {
        let outlined = snapshots.into_iter().filter(|snapshot| snapshot.outline.is_some());
        outlined.max_by_key(|snapshot| snapshot.sort_key())?.outline.as_deref()
    }
}
