//! Errors of the gateway itself. Errors of requests are [`cetcd_api::Error`].

/// The gateway cannot start or cannot continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The audit log cannot be opened.
    #[error(transparent)]
    Audit(#[from] cetcd_service::Error),
    /// The replay guard's file cannot be read.
    #[error("cannot read {}: {source}. Correct its permissions, or delete it", path.display())]
    ReplayJournal {
        /// The file.
        path: std::path::PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The listening socket failed.
    #[error("the listening socket failed: {0}")]
    Listener(#[source] std::io::Error),
}
