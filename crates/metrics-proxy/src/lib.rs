//! The metrics proxy: one process for the host that lets Prometheus read the metrics of members, and nothing else of them.
//!
//! etcd can serve metrics by TLS only to clients that its port for clients lets in, too. So a member serves them without TLS
//! on a socket in its own folder, which no other user can open, and this process passes them on. It lets in certificates of a
//! CA that no member trusts, each for the instance that its common name says.
//!
//! ```text
//! Prometheus ──TLS: GET /etcd-abcd1234/0/metrics──► proxy ──► {members}/etcd-abcd1234/0/metrics:0 ──► etcd
//! ```
//!
//! Like members and the endpoint it goes on without the control plane: files say where it listens, what it presents and which
//! CAs it trusts.

mod answer;
mod server;

use std::{path::PathBuf, time::Duration};

pub use server::run;

/// Where the proxy listens: an address with its port. It is read once, at the start.
pub const LISTEN_FILE: &str = "listen";
/// The CAs whose certificates are let in, PEM.
pub const CA_FILE: &str = "ca.pem";
/// What the proxy presents, PEM.
pub const CERTIFICATE_FILE: &str = "server.pem";
/// The private key of that, PEM.
pub const KEY_FILE: &str = "server.key";

/// How a metrics proxy works.
#[derive(Debug, Clone)]
pub struct Options {
    /// The folder with [`LISTEN_FILE`], [`CA_FILE`], [`CERTIFICATE_FILE`] and [`KEY_FILE`].
    pub dir: PathBuf,
    /// The folder with the members' own: `{instance}/{ordinal}/`.
    pub members: PathBuf,
    /// Connections at a time; more wait.
    pub max_connections: usize,
    /// How often it is checked whether its certificates are others.
    pub refresh: Duration,
}

impl Options {
    /// The defaults, for the given folders.
    pub fn new(dir: impl Into<PathBuf>, members: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), members: members.into(), max_connections: 1024, refresh: Duration::from_secs(3) }
    }
}

/// Why a metrics proxy could not run.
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
    /// [`LISTEN_FILE`] is not what it should be.
    #[error("{} cannot be used: {text:?} is not ADDRESS:PORT", path.display())]
    Listen {
        /// Its path.
        path: PathBuf,
        /// What it says.
        text: String,
    },
    /// The certificates cannot be used.
    #[error(transparent)]
    Files(#[from] cetcd_pki::tls::FileError),
}

impl Error {
    /// Whether the same call may succeed later without anything being changed by a person.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Io { .. } => true,
            Self::Files(error) => error.is_retryable(),
            Self::Listen { .. } => false,
        }
    }

    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Io { doing, source }
    }
}
