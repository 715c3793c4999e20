//! The custom resource `EtcdInstance`, as the chart's definition declares it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::{Deserialize, Serialize};

pub const GROUP: &str = "cetcd.io";
pub const VERSION: &str = "v1alpha1";
pub const KIND: &str = "EtcdInstance";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EtcdInstance {
    pub metadata: ObjectMeta,
    pub spec: Spec,
    #[serde(default)]
    pub status: Status,
}

/// Values are passed to the API as they are, which validates them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Spec {
    pub version: String,
    pub size: Option<i64>,
    #[serde(rename = "diskSizeGB")]
    pub disk_size_gb: Option<i64>,
    pub vpc_id: Option<String>,
    pub subnet_ids: Option<Vec<String>>,
    pub deletion_policy: DeletionPolicy,
}

/// What happens to the instance when its resource is deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub enum DeletionPolicy {
    #[default]
    Retain,
    Delete,
}

/// It is written as a merge patch, so an absent field keeps its former value.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Status {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    pub phase: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    pub observed_generation: Option<i64>,
    pub conditions: Vec<Condition>,
}
