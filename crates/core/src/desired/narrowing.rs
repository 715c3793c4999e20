//! The request to close client connections, because etcd users have lost access. etcd checks a watch only when it is
//! created, so an open one outlives its permission.

use serde::{Deserialize, Serialize};

use crate::desired::{instance::Spec, network::EndpointKind};

/// Marks the last change that took access away from an etcd user. The API renews it before and after each such change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Narrowing {
    /// Distinguishes this mark from the previous one.
    pub number: u64,
    /// Whether the cluster has not confirmed the change, and so may still apply it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unconfirmed: bool,
}

impl Narrowing {
    /// Whether no access was ever narrowed.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// How the open connections of an instance's clients are closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closing {
    /// The endpoint closes them.
    ByEndpoint,
    /// A plain Kubernetes Service cannot close them, so cetcd restarts the members one at a time.
    ByRollingRestart,
    /// That restart waits for the end of a pause.
    AfterPause,
    /// The restart of the only member is an outage, so the owner must request it.
    OnRequest,
}

impl Spec {
    /// How open connections are closed after access was narrowed.
    pub fn closing(&self) -> Closing {
        if self.hosting.kubernetes().is_none_or(|on| on.endpoint == EndpointKind::Proxy) {
            Closing::ByEndpoint
        } else if self.cluster.size == 1 {
            Closing::OnRequest
        } else if self.meta.pause.is_some() {
            Closing::AfterPause
        } else {
            Closing::ByRollingRestart
        }
    }
}
