//! The client's errors.

/// Why a call did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API returned an error.
    #[error("{code}: {message} (request {request_id})")]
    Refused {
        /// The error code. A newer server may send one that [`cetcd_api::Code`] lacks.
        code: String,
        /// The error message.
        message: String,
        /// The steps that the message suggests.
        steps: Vec<cetcd_api::structures::EtcdNextStep>,
        /// The parameters and numbers in the message.
        spans: Vec<cetcd_api::structures::EtcdTextSpan>,
        /// The ID of the request in the service's log.
        request_id: String,
    },
    /// The request was a dry run, and the change would have succeeded.
    #[error("dry run: the request would succeed. Nothing was changed")]
    DryRun {
        /// The service's warnings about the request.
        warnings: Vec<String>,
    },
    /// No connection was established, so nothing was sent.
    #[error(
        "cannot reach the service at {endpoint}: {reason}\nStart it with `cetcd serve` (or `systemctl start cetcd` \
         if you installed the package), or select another service with --endpoint"
    )]
    Unreachable {
        /// The URL of the API.
        endpoint: String,
        /// The cause.
        reason: String,
    },
    /// The request may have arrived, but no response of the API did. A proxy may have responded instead.
    #[error("no response from the API at {endpoint}: {reason}\n{}", no_response_advice(*.is_change))]
    NoResponse {
        /// The URL of the API.
        endpoint: String,
        /// The cause.
        reason: String,
        /// Whether the request can change something. Its outcome is then unknown.
        is_change: bool,
    },
    /// An upload got no response of the API.
    #[error(
        "the upload to {endpoint} failed: {reason}\nIts outcome is unknown, so check with `cetcd list` that no instance \
         was created before you import the file again. If a proxy is in front of the service, it must allow large PUT \
         requests to /import"
    )]
    Interrupted {
        /// The URL of the API.
        endpoint: String,
        /// The cause.
        reason: String,
    },
    /// The API's certificate is untrusted, expired or for another host.
    #[error(
        "cannot verify the certificate of {endpoint}: {reason}\nUse a host name that the certificate contains, and pass \
         its CA with --ca-file FILE (or CETCD_CA_FILE). If the server generated its own certificate, the CA is \
         tls/ca.crt in the server's data directory"
    )]
    Untrusted {
        /// The URL of the API.
        endpoint: String,
        /// The cause.
        reason: String,
    },
    /// A request or response does not have the declared types. The parser's message is left out: it may quote a secret.
    #[error("the {part} of {action} does not match the API of this release. Use the same release as the server")]
    Mismatch {
        /// `request` or `response`.
        part: &'static str,
        /// The name of the action.
        action: &'static str,
    },
}

impl Error {
    /// Whether no response of the API arrived, although a later attempt may get one.
    pub fn is_unanswered(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::NoResponse { .. } | Self::Interrupted { .. })
    }
}

fn no_response_advice(is_change: bool) -> &'static str {
    if is_change {
        "The outcome is unknown: the change may have taken effect, so check before you repeat it"
    } else {
        "Check that the service runs at that URL, and that any proxy in front of it can reach it"
    }
}

/// Why CA certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// The text cannot be parsed.
    #[error("the file is not in PEM format: {0}")]
    NotPem(String),
    /// The text has no certificate.
    #[error("the file contains no certificate")]
    NoCertificate,
}
