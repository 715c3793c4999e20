//! What can go wrong with a Prometheus.

/// The crate's result.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why something could not be done with a Prometheus.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A process or its files could not be seen to.
    #[error(transparent)]
    Runtime(#[from] cetcd_runtime::Error),
    /// There is no binary to run.
    #[error("Prometheus is not installed on this machine; install it, or set `prometheus.binary` to its path")]
    NoBinary,
    /// One that runs elsewhere is not named in the settings any more.
    #[error("{id} is not listed in the `prometheus.external` setting")]
    Unknown {
        /// Its ID.
        id: String,
    },
    /// Something else listens where the metrics proxy should.
    #[error("the metrics proxy cannot listen on {address}: the address is in use")]
    AddressInUse {
        /// The address.
        address: std::net::SocketAddr,
    },
    /// The system gives no port.
    #[error("cannot find a free port for the metrics proxy: {source}")]
    NoAddress {
        /// What the system said.
        source: std::io::Error,
    },
    /// A password could not be hashed.
    #[error("cannot hash a password: {0}")]
    Hash(#[from] bcrypt::BcryptError),
    /// It did not answer as it should.
    #[error("no response from {url}: {reason}")]
    NoAnswer {
        /// What was asked.
        url: String,
        /// Why not.
        reason: String,
    },
}
