//! Access to the logs of members, which their runtime keeps.

use async_trait::async_trait;
use cetcd_core::{
    Instance,
    effects::member::{LogPage, LogRange},
};

/// Reads the logs of members.
#[async_trait]
pub trait MemberLogs: Send + Sync + 'static {
    /// Returns a part of one member's log. The call is bounded in time.
    async fn read(&self, instance: &Instance, ordinal: u32, range: LogRange) -> Result<LogPage, LogError>;
}

/// Why a member's log or an endpoint's report cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// This control plane does not have the instance's runtime.
    #[error("the instance's Kubernetes namespace is not in the `networks` setting")]
    NoRuntime,
    /// The runtime failed.
    #[error(transparent)]
    Runtime(Box<dyn std::error::Error + Send + Sync>),
}
