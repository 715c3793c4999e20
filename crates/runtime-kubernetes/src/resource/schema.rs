//! The types of the custom resources, as the chart's CRDs declare them. Values are passed unchanged to the API, which
//! validates them.

use std::collections::BTreeMap;

use cetcd_api::values::ClientAuth;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

const GROUP: &str = "cetcd.io";
const VERSION: &str = "v1alpha1";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    EtcdInstance,
    EtcdBackup,
}

impl Kind {
    pub fn resource(self) -> ApiResource {
        ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, VERSION, &format!("{self:?}")))
    }
}

/// The `spec` of a custom resource.
pub trait Spec: DeserializeOwned + Sync {
    const KIND: Kind;
    type Status: Default + Serialize + DeserializeOwned + Sync;
}

#[derive(Deserialize)]
#[serde(bound = "")]
pub struct Resource<S: Spec> {
    pub metadata: ObjectMeta,
    pub spec: S,
    #[serde(default)]
    pub status: S::Status,
}

pub type EtcdInstance = Resource<InstanceSpec>;
pub type EtcdBackup = Resource<BackupSpec>;

impl<S: Spec> Resource<S> {
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// `namespace/name`.
    pub fn key(&self) -> String {
        format!("{}/{}", self.namespace(), self.name())
    }

    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    pub fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}

pub fn decode<S: Spec>(object: &DynamicObject) -> serde_json::Result<Resource<S>> {
    serde_json::from_value(json!(object))
}

/// The spec of an `EtcdInstance`. An absent field leaves the instance's setting as it is.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InstanceSpec {
    pub version: String,
    pub size: Option<u64>,
    #[serde(rename = "diskSizeGB")]
    pub disk_size_gb: Option<u64>,
    pub storage_class: Option<String>,
    pub vpc_id: Option<String>,
    pub subnet_ids: Option<Vec<String>>,
    pub resources: Option<Resources>,
    pub pods: Option<Value>,
    pub service_annotations: Option<BTreeMap<String, String>>,
    pub compaction: Option<Compaction>,
    pub tuning: Tuning,
    pub options: Option<BTreeMap<String, String>>,
    /// Confirms that `version` may be lower than the running version.
    pub downgrade_to: Option<String>,
    pub client_auth: Option<ClientAuth>,
    pub auth: Option<Auth>,
    pub users: Option<Vec<User>>,
    pub tls: Tls,
    pub connection_secret: ConnectionSecret,
    pub backup: Schedule,
    pub archive: Option<Archive>,
    pub maintenance_window: Option<String>,
    pub bootstrap: Option<Bootstrap>,
    pub restore: Option<Restore>,
    pub hibernate: Option<bool>,
    pub deletion_policy: DeletionPolicy,
}

impl Spec for InstanceSpec {
    const KIND: Kind = Kind::EtcdInstance;
    type Status = InstanceStatus;
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Archive {
    pub enabled: bool,
    /// Whether the instance may run without an archive if the backup storage does not support one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
    pub retention_days: Option<u32>,
    #[serde(rename = "maxSizeMiB")]
    pub max_size_mib: Option<u64>,
}

/// Either `cpu` and `memory_gib`, or `requests` and `limits`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    pub cpu: Option<u64>,
    #[serde(rename = "memoryGiB")]
    pub memory_gib: Option<u64>,
    pub requests: Amounts,
    pub limits: Amounts,
}

/// Kubernetes quantities, as strings or numbers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Amounts {
    pub cpu: Option<Value>,
    pub memory: Option<Value>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Compaction {
    /// `periodic`, `revision` or `disabled`.
    pub mode: String,
    #[serde(default)]
    pub retention: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tuning {
    pub max_request_bytes: Option<u64>,
    pub max_txn_ops: Option<u64>,
    pub snapshot_count: Option<u64>,
    pub heartbeat_interval_ms: Option<u64>,
    pub election_timeout_ms: Option<u64>,
    pub lease_checkpoints: Option<bool>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Auth {
    pub enabled: bool,
    pub root_password_secret: Option<SecretKey>,
}

/// An application's etcd user.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct User {
    pub name: String,
    pub read_prefixes: Vec<String>,
    pub write_prefixes: Vec<String>,
    /// Whether it logs in with a password even if clients need certificates. Its certificate then names no user.
    pub password: bool,
    pub accept_bypass: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct SecretKey {
    pub name: String,
    pub key: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    pub enabled: Option<bool>,
    pub ca_secret: Option<String>,
    pub overlap_seconds: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectionSecret {
    pub annotations: BTreeMap<String, String>,
}

/// The default backup policy.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    pub interval_seconds: Option<u64>,
    pub time_of_day: Option<String>,
    pub keep_last: Option<u64>,
    pub keep_hourly: Option<u64>,
    pub keep_daily: Option<u64>,
    pub keep_weekly: Option<u64>,
}

/// The data that a new instance starts from: `backup`, or a `snapshot` or `point_in_time` of `instance` or
/// `instance_id`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    pub backup: Option<String>,
    pub instance: Option<String>,
    pub instance_id: Option<String>,
    pub snapshot: Option<String>,
    pub point_in_time: Option<PointInTime>,
}

/// One of `latest`, `time` and `revision`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PointInTime {
    pub latest: bool,
    pub time: Option<String>,
    pub revision: Option<i64>,
    pub timeline: Option<String>,
    pub accept_loss: bool,
}

/// A restore in place, from one of `backup`, `snapshot` and `point_in_time`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "a field has its name in the resource")]
pub struct Restore {
    pub token: String,
    pub backup: Option<String>,
    pub snapshot: Option<String>,
    pub point_in_time: Option<PointInTime>,
    pub skip_backup: Option<bool>,
    // Left out if absent, so that the stored text of an earlier request still matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_users: Option<bool>,
}

/// What happens to the instance when its resource is deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub enum DeletionPolicy {
    #[default]
    Retain,
    Delete,
}

/// The status of an `EtcdInstance`. It is written as a merge patch: a skipped field keeps its value, and a null removes
/// it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InstanceStatus {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    pub phase: String,
    pub endpoint: Option<String>,
    /// The URL of the Service that is named after the resource.
    pub address: Option<String>,
    pub version: Option<String>,
    pub observed_generation: Option<i64>,
    pub last_heartbeat_time: Option<Time>,
    pub recovery: Option<RecoveryStatus>,
    pub conditions: Vec<Condition>,
}

/// The response of DescribeEtcdRecovery.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RecoveryStatus {
    pub state: String,
    pub summary: String,
    pub newest: Option<NewestData>,
    pub needs_accept_loss: bool,
    pub omissions: Vec<String>,
    pub restore_token: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NewestData {
    pub source: String,
    pub snapshot: Option<String>,
    pub timeline: Option<String>,
    pub revision: i64,
    pub time: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct BackupSpec {
    /// The name of an `EtcdInstance` in the same namespace.
    pub instance: String,
}

impl Spec for BackupSpec {
    const KIND: Kind = Kind::EtcdBackup;
    type Status = BackupStatus;
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub enum BackupPhase {
    /// The snapshot has not been requested yet.
    #[default]
    Pending,
    Running,
    Completed,
    Failed,
    /// The snapshot was deleted, or is not in the storage.
    Missing,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BackupStatus {
    pub phase: BackupPhase,
    pub instance_id: Option<String>,
    pub snapshot: Option<String>,
    pub revision: Option<i64>,
    pub size_bytes: Option<u64>,
    pub completion_time: Option<String>,
    pub conditions: Vec<Condition>,
}
