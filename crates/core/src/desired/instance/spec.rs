//! The desired state, grouped by what happens to each field when a task is cancelled.
//!
//! The groups exist only in memory. The stored JSON is one flat object.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{
    Auth, AutoCompaction, BackupSettings, Charge, CredentialsSpec, DEFAULT_DISK_SIZE_GB, Hibernate, Internet,
    MAX_RECOMMENDED_QUOTA_BYTES, MonitorSettings, Resources, Restore, RunConfig, Security,
};
use crate::{
    EtcdVersion,
    base::window::OwnWindow,
    desired::{
        deletion::Deletion,
        external::Attachment,
        kept_history::KeptHistory,
        key_access::KeyAccess,
        migration::Migration,
        narrowing::Narrowing,
        network::OnKubernetes,
        operation::{Operation, Pause},
        options::EtcdOptions,
        owner::Owner,
        pods::{PodSettings, ServiceAnnotations},
        task::TaskKind,
        tuning::Tuning,
    },
};

/// The desired state of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// Changed at once and without a task. A cancel keeps it.
    #[serde(flatten)]
    pub meta: Meta,
    /// Changed by tasks. A cancel reverts it.
    #[serde(flatten)]
    pub cluster: ClusterSpec,
    /// Requests that cannot be withdrawn. A cancel keeps them.
    #[serde(flatten)]
    pub requests: Requests,
    /// Where the members run. Only a migration and new credentials for an external cluster change it.
    #[serde(flatten)]
    pub hosting: Hosting,
}

/// Attributes that do not affect the members, so they can be changed while a task is open.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a stored setting")]
pub struct Meta {
    /// The display name. It need not be unique.
    pub name: String,
    /// Free text.
    pub description: String,
    /// The billing mode.
    pub charge: Charge,
    /// Whether deleting the instance also deletes its backups.
    #[serde(default)]
    pub delete_backups: bool,
    /// Deletion is refused while this is set.
    pub deletion_protection: bool,
    /// The controller leaves the instance untouched while this is set.
    #[serde(default)]
    pub pause: Option<Pause>,
    /// The instance's own maintenance window. Without one, the service's applies.
    #[serde(default)]
    pub window: Option<OwnWindow>,
    /// Whether new patch versions are installed automatically.
    #[serde(default)]
    pub auto_patch: bool,
    /// The history to keep while `auto_compaction` is off. Read it through [`Spec::has_history_budget`].
    #[serde(default, skip_serializing_if = "KeptHistory::is_unstated")]
    pub kept_history: KeptHistory,
    /// The number of days that the WAL archive keeps. `None` if the archive is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_days: Option<u32>,
    /// The size above which the WAL archive deletes its oldest data. It stays set while the archive is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_max_mib: Option<u64>,
    /// Whether only the service's default has decided about the archive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_archive_unrequested: bool,
    /// Why the default archive is off, or will be after the open migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_obstacle: Option<crate::desired::default_archive::Obstacle>,
    /// Whether the request that created the instance named a number of snapshots to keep.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_chosen_backup_count: bool,
    /// The owner's choice of access to the keys of an attached cluster. Read it through [`Spec::allowed_keys`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_keys: Option<KeyAccess>,
    /// Whether the owner of an attached cluster consents to its automatic defragmentation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_defrag: bool,
    /// The custom resource that created the instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// The etcd users that a custom resource has created, with their roles of the same names. A copy inherits them.
    #[serde(default, skip_serializing_if = "std::collections::BTreeSet::is_empty")]
    pub declared_users: std::collections::BTreeSet<String>,
    /// The last change that took access away from an etcd user.
    #[serde(default, skip_serializing_if = "Narrowing::is_empty")]
    pub narrowing: Narrowing,
}

/// The configuration that the controller converges on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSpec {
    /// The VPC of the instance.
    pub vpc_id: String,
    /// The subnet of the endpoint's address.
    pub service_subnet_id: String,
    /// The subnets that members are spread over, evenly and in order.
    pub subnet_ids: Vec<String>,
    /// The etcd version of every member.
    pub version: EtcdVersion,
    /// The number of members: 1, 3, 5, 7 or 9.
    pub size: u8,
    /// TLS for clients.
    pub security: Security,
    /// Automatic compaction. etcd's default is none.
    pub auto_compaction: Option<AutoCompaction>,
    /// The backup policy that is created with the instance.
    pub backup: BackupSettings,
    /// The Prometheus that scrapes the members.
    pub monitor: Option<MonitorSettings>,
    /// Additional DNS names in the server certificates.
    pub custom_domains: Vec<String>,
    /// Additional IP addresses in the server certificates.
    pub custom_ips: Vec<IpAddr>,
    /// Storage of each member in GB (10^9 bytes). It is monitored, and it limits the backend quota.
    pub disk_size_gb: u32,
    /// Overrides of etcd's defaults.
    #[serde(default)]
    pub tuning: Tuning,
    /// Further flags of etcd.
    #[serde(default, skip_serializing_if = "EtcdOptions::is_empty")]
    pub options: EtcdOptions,
    /// Automatic patching skips this release and the earlier ones of its minor version, because a downgrade passed them over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_patch: Option<EtcdVersion>,
    /// CPU and memory limits of each member.
    pub resources: Option<Resources>,
    /// See [`RunConfig::limit_confirmations`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub limit_confirmations: u64,
    /// etcd's own authentication.
    #[serde(default)]
    pub auth: Auth,
    /// The networks that may connect through a public address.
    #[serde(default)]
    pub internet: Option<Internet>,
    /// The last requested operation.
    #[serde(default)]
    pub operation: Option<Operation>,
    /// The members are to be stopped, with their data kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernate: Option<Hibernate>,
    /// On Kubernetes: additions to the pod settings of the instance's network.
    #[serde(default, skip_serializing_if = "PodSettings::is_empty")]
    pub pod_settings: PodSettings,
    /// On Kubernetes: the storage class of the members' claims, if it is not that of their subnet or network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// On Kubernetes: additions to the annotations that the network gives the instance's Services.
    #[serde(default, skip_serializing_if = "ServiceAnnotations::is_empty")]
    pub service_annotations: ServiceAnnotations,
}

/// Requests and their counters. The status refers to them by number or ID, so they never go back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent request")]
pub struct Requests {
    /// The number of requested upgrades and downgrades. It distinguishes a retry from the one that failed.
    #[serde(default)]
    pub upgrades: u64,
    /// The value of `upgrades` at the last downgrade, or 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub downgrade: u64,
    /// Requested rotations of the CA.
    #[serde(default)]
    pub credentials: CredentialsSpec,
    /// The generation at which a quorum recovery was last requested, or 0. The request is in force until the instance has
    /// converged on that generation, or until a restore resets it.
    #[serde(default)]
    pub recovery_asked: u64,
    /// The last requested restore. The status says whether it has finished.
    #[serde(default)]
    pub restore: Option<Restore>,
    /// Whether authentication was on before that restore, so that it is turned on in restored data without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expects_auth: bool,
    /// How often the owner has accepted that the cluster was rebuilt or has lost writes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub rebuilds_accepted: u64,
    /// Whether a change of the storage class was ever requested. Until then no member is moved for the class of its claim,
    /// which a restore of the namespace may have changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed_storage_class: bool,
    /// The open migration from an attached cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Box<Migration>>,
    /// The accepted deletion, if it keeps the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Box<Deletion>>,
    /// The deletion is committed: the members and their data are being removed.
    pub deleting: bool,
    /// The owner has saved the files that releasing the instance hands over, and has confirmed the release. This does
    /// not set `deleting`, because a control plane that does not know this field would then delete the members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub releasing: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(super) fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Requests {
    /// Whether the instance is being deleted or released.
    pub fn is_leaving(&self) -> bool {
        self.is_being_deleted() || self.releasing
    }
}

/// Where the members of an instance run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredHosting", into = "StoredHosting")]
pub enum Hosting {
    /// As processes on the service's host, or under its agent.
    #[default]
    Process,
    /// As pods.
    Kubernetes(OnKubernetes),
    /// Somewhere else. cetcd changes the cluster only at its owner's request, or with [`Meta::auto_defrag`].
    External(Box<Attachment>),
}

/// The keys of [`Hosting`] in the stored record.
#[derive(Serialize, Deserialize)]
struct StoredHosting {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kubernetes: Option<OnKubernetes>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    external: Option<Box<Attachment>>,
}

impl Hosting {
    /// Whether the members are processes.
    pub fn is_process(&self) -> bool {
        matches!(self, Self::Process)
    }

    /// The namespace and endpoint kind, if the members are pods.
    pub fn kubernetes(&self) -> Option<&OnKubernetes> {
        match self {
            Self::Process | Self::External(_) => None,
            Self::Kubernetes(on) => Some(on),
        }
    }

    /// How the cluster is reached, if it is external.
    pub fn external(&self) -> Option<&Attachment> {
        if let Self::External(attachment) = self { Some(attachment) } else { None }
    }

    /// Where cetcd runs pods for the instance: its members, or the restore tests of an external cluster.
    pub fn pod_placement(&self) -> Option<&OnKubernetes> {
        self.kubernetes().or_else(|| self.external()?.restore_tests.as_ref())
    }

    /// Whether cetcd runs the members, and so may change them without being asked.
    pub fn is_hosted(&self) -> bool {
        match self {
            Self::Process | Self::Kubernetes(_) => true,
            Self::External(_) => false,
        }
    }
}

impl From<Option<OnKubernetes>> for Hosting {
    fn from(on: Option<OnKubernetes>) -> Self {
        on.map_or(Self::Process, Self::Kubernetes)
    }
}

impl From<StoredHosting> for Hosting {
    fn from(stored: StoredHosting) -> Self {
        stored.external.map_or_else(|| stored.kubernetes.into(), Self::External)
    }
}

impl From<Hosting> for StoredHosting {
    fn from(hosting: Hosting) -> Self {
        Self { kubernetes: hosting.kubernetes().cloned(), external: hosting.external().cloned().map(Box::new) }
    }
}

impl ClusterSpec {
    /// One member of this version, in no subnet yet, with every default.
    pub fn new(version: EtcdVersion) -> Self {
        Self {
            vpc_id: String::new(),
            service_subnet_id: String::new(),
            subnet_ids: Vec::new(),
            version,
            size: 1,
            security: Security::default(),
            auto_compaction: None,
            backup: BackupSettings::default(),
            monitor: None,
            custom_domains: Vec::new(),
            custom_ips: Vec::new(),
            disk_size_gb: DEFAULT_DISK_SIZE_GB,
            tuning: Tuning::default(),
            options: EtcdOptions::default(),
            skipped_patch: None,
            resources: None,
            limit_confirmations: 0,
            auth: Auth::default(),
            internet: None,
            operation: None,
            hibernate: None,
            pod_settings: PodSettings::default(),
            storage_class: None,
            service_annotations: ServiceAnnotations::default(),
        }
    }
}

impl Spec {
    /// [`ClusterSpec::new`] as processes, with no name and no requests.
    pub fn new(version: EtcdVersion) -> Self {
        Self {
            meta: Meta::default(),
            cluster: ClusterSpec::new(version),
            requests: Requests::default(),
            hosting: Hosting::Process,
        }
    }

    /// The backend quota in bytes: half of the disk, because defragmentation writes a second copy of the database, and at
    /// most what etcd recommends or the owner has chosen.
    pub fn quota_bytes(&self) -> u64 {
        (self.disk_limit_bytes() / 2).min(self.cluster.options.quota_bytes().unwrap_or(MAX_RECOMMENDED_QUOTA_BYTES))
    }

    /// The desired state after cancelling a task of `kind` that began at `before`.
    #[must_use]
    pub fn reverted(&self, before: Self, kind: TaskKind) -> Self {
        let cluster = ClusterSpec {
            // A volume cannot shrink.
            disk_size_gb: self.cluster.disk_size_gb.max(before.cluster.disk_size_gb),
            // Root's password may be supplied during any other task, and is then not part of that task.
            auth: if kind == TaskKind::ModifyAttribute { before.cluster.auth } else { self.cluster.auth },
            ..before.cluster
        };
        Self { cluster, ..self.clone() }
    }

    /// Whether the two differ at most in [`Meta`], so that the change needs no task.
    pub fn equals_ignoring_meta(&self, other: &Self) -> bool {
        let Self { meta: _, cluster, requests, hosting } = self;
        (cluster, requests, hosting) == (&other.cluster, &other.requests, &other.hosting)
    }

    /// How the members that cetcd does not run are reached: those of an external cluster, or of the source of a migration.
    pub fn attachment(&self) -> Option<&Attachment> {
        self.hosting.external().or_else(|| self.requests.migration.as_ref().map(|migration| &migration.source))
    }

    /// Whether etcd's authentication should be on: the owner has turned it on, or the source of a restore had it on.
    pub fn should_have_auth(&self) -> bool {
        self.cluster.auth.enabled == Some(true) || self.requests.expects_auth
    }

    /// Whether passwords of root may be stored. A restored copy can have some that its owner never set.
    pub fn may_have_root_passwords(&self) -> bool {
        let is_restored_without_certificates =
            self.requests.restore.is_some() && !self.cluster.security.client_cert_auth;
        self.cluster.auth.password_generation > 0 || is_restored_without_certificates
    }

    /// The bytes that one member may keep on disk.
    pub fn disk_limit_bytes(&self) -> u64 {
        u64::from(self.cluster.disk_size_gb) * 1_000_000_000
    }

    /// The subnet of each desired member.
    pub fn member_subnets(&self) -> impl Iterator<Item = &str> {
        self.cluster.subnet_ids.iter().cycle().take(usize::from(self.cluster.size)).map(String::as_str)
    }

    /// The configuration of every member, given the CAs that they trust ([`crate::recorded::status::Rotation::trust`]).
    pub fn run_config(&self, trust: u32) -> RunConfig {
        RunConfig {
            version: self.cluster.version.clone(),
            security: self.cluster.security,
            auto_compaction: self.cluster.auto_compaction.clone(),
            quota_bytes: self.quota_bytes(),
            resources: self.cluster.resources,
            limit_confirmations: self.cluster.limit_confirmations,
            trust,
            tuning: self.cluster.tuning,
            options: self.cluster.options.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Every key of a stored process instance.
    fn stored() -> Value {
        let mut spec = json!({
            "name": "orders", "description": "Orders", "delete_backups": true, "deletion_protection": true,
            "charge": {"kind": "PREPAID", "period": 2, "renew_flag": null}, "auto_patch": true,
            "pause": null, "window": null,
            "upgrades": 2, "recovery_asked": 3, "deleting": true,
            "credentials": {"rotations": 1, "overlap_seconds": 60, "end_overlap": 1},
            "restore": {"id": "r", "source": "etcd-abcd1234", "snapshot": "s", "object": "o", "skip_backup": true},
        });
        let cluster = json!({
            "vpc_id": "vpc-a", "service_subnet_id": "subnet-a", "subnet_ids": ["subnet-b"], "version": "v3.5.30", "size": 5,
            "security": {"https": true, "client_cert_auth": false},
            "auto_compaction": {"mode": "revision", "retention": "1000"},
            "backup": {"interval_seconds": u64::MAX, "max_count": 2, "user": "u", "cos_bucket_name": "b"},
            "monitor": {"prometheus": "prom-a"}, "custom_domains": ["a.example"], "custom_ips": ["10.0.0.1", "::1"],
            "disk_size_gb": 30, "tuning": Tuning::default(), "resources": {"cpu": 2, "memory_gib": 4},
            "auth": {"enabled": true, "off_asked": 1, "password_generation": 2},
            "internet": {"allowed": ["10.0.0.0/8"]}, "operation": null,
        });
        for (key, value) in cluster.as_object().expect("an object") {
            spec[key] = value.clone();
        }
        spec
    }

    fn read(stored: &Value) -> Spec {
        serde_json::from_str(&stored.to_string()).expect("a stored spec")
    }

    #[test]
    fn stored_json_stays_flat_with_the_same_keys() {
        let spec = read(&stored());
        assert_eq!(spec.hosting, Hosting::Process);
        assert_eq!(json!(spec), stored());
    }

    #[test]
    fn kubernetes_hosting_keeps_its_stored_key() {
        let on =
            OnKubernetes { namespace: "etcd".to_owned(), endpoint: crate::desired::network::EndpointKind::default() };
        let mut stored = stored();
        stored["kubernetes"] = json!(on);
        let spec = read(&stored);
        assert_eq!(spec.hosting, Hosting::Kubernetes(on));
        assert_eq!(json!(spec), stored);
    }

    #[test]
    fn cancel_reverts_only_the_cluster() {
        let (now, before) = (read(&stored()), Spec::new(EtcdVersion::new(3, 5, 16)));
        let reverted = now.reverted(before.clone(), TaskKind::ModifyAttribute);
        assert_eq!((&reverted.meta, &reverted.requests), (&now.meta, &now.requests));
        assert_eq!(reverted.cluster, ClusterSpec { disk_size_gb: 30, ..before.cluster });
    }
}
