//! Members that run under an agent: in another process than the control plane, or on another machine.
//!
//! ```text
//! controller ─► Remote ──mTLS──► agent ─► Members, Endpoints, Software (of its own machine or pod) ─► etcd
//! ```
//!
//! The agent does what the newest leader asks, and decides nothing. In a pod it also restarts the member and
//! the workloads that should be running.
//!
//! Both sides present a certificate of one authority that issues for nothing else: [`certificates`]. A holder of that of
//! the control plane may do everything to every member, and read their keys.

pub mod certificates;
mod client;
mod fence;
mod protocol;
mod server;
mod supervisor;

pub use client::{Remote, Target};
pub use server::{Agent, serve};
pub use supervisor::Supervisor;

/// Why an agent cannot be served, or asked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The operating system refused.
    #[error("cannot {doing}: {source}")]
    Io {
        /// What was tried, with its path or address.
        doing: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// The certificates in a folder cannot be used.
    #[error(transparent)]
    Files(#[from] cetcd_pki::tls::FileError),
    /// Certificates could not be made.
    #[error("cannot issue certificates: {0}")]
    Certificates(#[from] cetcd_pki::Error),
}

impl Error {
    /// Whether the same call may succeed later without anything being changed by a person.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Io { .. } => true,
            Self::Files(error) => error.is_retryable(),
            Self::Certificates(_) => false,
        }
    }

    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Io { doing, source }
    }
}

/// What a file of the agent's own holds; `None` where there is none.
fn read_json<T: serde::de::DeserializeOwned>(path: &std::path::Path) -> Result<Option<T>, Error> {
    match std::fs::read(path).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => read.map_err(Error::io(format!("read {}", path.display()))),
    }
}
