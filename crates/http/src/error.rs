//! Why a request failed.

use std::{error::Error as StdError, io, time::Duration};

use http::{Response, StatusCode};
use tokio::time::error::Elapsed;

/// The result of a request.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a request failed. The message is a reason for the caller to append to its own context.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The URL or a header is malformed. Nothing was sent.
    #[error("invalid request: {0}")]
    InvalidRequest(String),
    /// No connection to the server or proxy was established. This includes DNS failures and the connect timeout.
    #[error("{0}")]
    Connect(String),
    /// The server's certificate is untrusted, expired or for another host.
    #[error("{0}")]
    Certificate(String),
    /// TLS failed for another reason, for example because the server speaks plain HTTP.
    #[error("TLS failed: {0}")]
    Tls(String),
    /// The response timeout or the total timeout expired. The server may have processed the request.
    #[error("timed out after {} s", .0.as_secs_f64())]
    Timeout(Duration),
    /// The response body exceeds this many bytes.
    #[error("the response is larger than {0} bytes")]
    TooLarge(u64),
    /// A redirect cannot be followed.
    #[error("cannot follow the redirect: {0}")]
    Redirect(&'static str),
    /// The status is not 2xx. Only [`require_success`] returns this.
    #[error("the server returned {0}")]
    Status(StatusCode),
    /// Any other failure, such as a connection that closed before the response was complete.
    #[error("{0}")]
    Other(String),
}

/// Turns a response whose status is not 2xx into [`Error::Status`].
pub fn require_success<B>(response: Response<B>) -> Result<Response<B>> {
    if response.status().is_success() { Ok(response) } else { Err(Error::Status(response.status())) }
}

impl From<http::Error> for Error {
    fn from(error: http::Error) -> Self {
        Self::InvalidRequest(error.to_string())
    }
}

impl Error {
    /// Classifies a failure of hyper by its root cause.
    pub(crate) fn classify(error: &(dyn StdError + 'static), is_connect: bool) -> Self {
        let reason = reason(error);
        match root_cause(error).downcast_ref() {
            Some(rustls::Error::InvalidCertificate(_)) => Self::Certificate(reason),
            Some(_) => Self::Tls(reason),
            None if is_connect => Self::Connect(reason),
            None => Self::Other(reason),
        }
    }
}

/// Describes the innermost error. The outer ones only report that a request failed.
pub(crate) fn reason(error: &(dyn StdError + 'static)) -> String {
    let cause = root_cause(error);
    if cause.is::<Elapsed>() { "the connection attempt timed out".to_owned() } else { cause.to_string() }
}

fn root_cause<'a>(error: &'a (dyn StdError + 'static)) -> &'a (dyn StdError + 'static) {
    // `io::Error::source` skips the error that it wraps.
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => root_cause(inner),
        None => error.source().map_or(error, root_cause),
    }
}
