//! The endpoint: a TCP proxy that forwards client connections to members. One process serves all instances on a host.
//!
//! It works at layer 4. TLS ends at the members, and the leader does not matter because etcd forwards requests. It is
//! configured through [`files`], so it keeps running without the control plane. `routes/{instance}.json` says where to
//! listen and forward, and `status.json` reports the result.
//!
//! ```text
//! routes/*.json ──watch──► server ──► route (one per instance): listener ─► backends ─► relay ─► member
//!                            └──────► status.json
//! ```

pub mod clients;
pub mod files;

mod admission;
mod backends;
mod descriptors;
mod gate;
mod greeting;
mod pause;
pub mod places;
mod relay;
mod route;
pub mod select;
mod server;
mod sockets;
mod watch;

use std::{path::PathBuf, time::Duration};

pub use server::run;
pub use sockets::{listen, raise_descriptor_limit};

/// The settings of an endpoint process.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory with `routes/`, `status.json` and `lock`. It is created if it does not exist.
    pub dir: PathBuf,
    /// How long connections stay open after their backend is removed, and when the process shuts down.
    pub drain: Duration,
    /// How long connections stay open after their route is removed. It is short because the members are about to stop
    /// too.
    pub removal_drain: Duration,
    /// How long one backend may take to accept a connection, and then to answer it, before the next is tried.
    pub connect_timeout: Duration,
    /// How long a new connection waits for any backend to accept it. A single member is down for about a second during
    /// a restart, and its clients should see no error.
    pub timeout: Duration,
    /// How long a backend that refused a connection stays last in the order of backends.
    pub avoid: Duration,
    /// How long a backend that accepted a connection but did not respond stays last in that order. This is longer than
    /// `avoid`, because each attempt delays a client.
    pub avoid_silent: Duration,
    /// The idle timeout of a half-closed connection.
    pub half_closed_idle: Duration,
    /// The maximum number of concurrent connections per instance, unless `limits.json` overrides it.
    ///
    /// Further connections are closed at once. The public address may use half of the limit, so that it cannot crowd
    /// out other clients.
    pub max_connections: usize,
    /// How often the routes are reread and the status is written if no event triggers that.
    pub refresh: Duration,
}

impl Options {
    /// The defaults, for the given directory.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            drain: Duration::from_secs(5),
            removal_drain: Duration::from_secs(1),
            connect_timeout: Duration::from_secs(1),
            timeout: Duration::from_secs(3),
            avoid: Duration::from_secs(2),
            avoid_silent: Duration::from_secs(20),
            half_closed_idle: Duration::from_mins(1),
            max_connections: 4096,
            refresh: Duration::from_secs(3),
        }
    }
}

/// Why an endpoint process could not run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another process serves the same directory.
    #[error("another endpoint process is serving {}; stop it first", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// An I/O operation failed.
    #[error("cannot {doing}: {source}")]
    Io {
        /// The operation, with its path.
        doing: String,
        /// The system's error.
        source: std::io::Error,
    },
}

impl Error {
    /// Whether the same call may succeed later without manual intervention.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Locked { .. })
    }

    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Io { doing, source }
    }
}
