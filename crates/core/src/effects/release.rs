//! Releasing an instance: its members leave cetcd and keep running. See `docs/design/reconciler.md#releasing-an-instance`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::desired::instance::Resources;

/// The file in an instance's directory of process members that marks them as released.
pub const MARKER_FILE: &str = "released";

/// Where a member runs, with all that its owner needs to start it there without cetcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Site {
    /// On a host.
    Process(ProcessSite),
    /// In a pod.
    Pod(PodSite),
}

/// A member on a host. All paths are absolute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSite {
    /// The etcd binary.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<String>,
    /// The member's working directory, which contains `data` and `tls`.
    pub dir: PathBuf,
    /// The file that makes cetcd's endpoint process listen for the instance.
    pub route: PathBuf,
    /// The ID of the user who owns the member's files.
    pub user: u32,
    /// The ID of their group.
    pub group: u32,
    /// The member's CPU and memory limits.
    pub resources: Option<Resources>,
}

/// A member in a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSite {
    /// The namespace.
    pub namespace: String,
    /// The name of its pod, volume claim and Service.
    pub name: String,
    /// The labels that select only this member's pod.
    pub selector: Value,
    /// A pod template with one container, which runs etcd directly. The container has no arguments yet.
    pub template: Value,
    /// The data directory in that container.
    pub data: PathBuf,
    /// The name of the Secret with the member's TLS files. The owner creates it.
    pub secret: String,
    /// Where the container mounts that Secret.
    pub tls: PathBuf,
}
