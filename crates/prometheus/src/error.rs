//! The errors of running and querying Prometheus.

/// The crate's result.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why an operation on a Prometheus failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The runtime could not manage a process or its files.
    #[error(transparent)]
    Runtime(#[from] cetcd_runtime::Error),
    /// There is no binary to run.
    #[error("Prometheus is not installed on this machine; install it, or set `prometheus.binary` to its path")]
    NoBinary,
    /// An external Prometheus is no longer in the settings.
    #[error("{id} is not listed in the `prometheus.external` setting")]
    Unknown {
        /// Its ID.
        id: String,
    },
    /// A job needs the name of a file that belongs to the user.
    #[error("cannot write {}, because a file that cetcd did not write has that name; move it, or choose another `jobs_dir`", path.display())]
    ForeignFile {
        /// The file.
        path: std::path::PathBuf,
    },
    /// Another process uses the metrics proxy's address.
    #[error("the metrics proxy cannot listen on {address}: the address is in use")]
    AddressInUse {
        /// The address.
        address: std::net::SocketAddr,
    },
    /// No free port was found.
    #[error("cannot find a free port for the metrics proxy: {source}")]
    NoAddress {
        /// The cause.
        source: std::io::Error,
    },
    /// A password could not be hashed.
    #[error("cannot hash a password: {0}")]
    Hash(#[from] bcrypt::BcryptError),
    /// A request got no successful response.
    #[error("no response from {url}: {reason}")]
    NoAnswer {
        /// The URL of the request.
        url: String,
        /// Why it failed.
        reason: String,
    },
}
