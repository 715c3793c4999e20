//! HTTP and TLS. No other file uses the HTTP library.

use std::time::Duration;

use cetcd_http::{Bytes, CaFileError, Options, Request, TrustedCertificates, blocking::Client};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};

use crate::{CaError, Error};

/// The limit for a whole request, including the response's body.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// How long an upload may stall, or wait for its response. A proxy may pass the whole file on only after it has arrived.
const UPLOAD_STALL_TIMEOUT: Duration = Duration::from_mins(10);
/// The limit for a whole download.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_hours(6);
/// The limit for a download's size: twice the largest backend quota.
const MAX_DOWNLOAD_BYTES: u64 = 256 << 30;
/// The limit for a response's body.
const MAX_RESPONSE_BYTES: u64 = 50 * 1024 * 1024;
/// How long an idle connection is kept for reuse.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Sends HTTP requests, without a proxy. Follows no redirect, because a signature or a ticket is for one host.
/// Clones share their connections.
#[derive(Clone)]
pub struct Transport(Client, TrustedCertificates);

/// An HTTP response with any status.
pub struct Response {
    /// The code and its reason phrase, such as `502 Bad Gateway`.
    pub status: String,
    pub body: Vec<u8>,
    /// The server's time, from the `Date` header.
    pub date: Option<Timestamp>,
}

impl From<cetcd_http::Response<Bytes>> for Response {
    fn from(response: cetcd_http::Response<Bytes>) -> Self {
        let date = response.headers().get("date").and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
        Self { status: response.status().to_string(), date, body: response.into_body().into() }
    }
}

/// The chunks of a body. The iteration ends after the first error.
pub type Chunks = Box<dyn Iterator<Item = Result<Vec<u8>, Error>>>;

/// An HTTP response whose body has not been read yet.
pub struct Download {
    /// The code and its reason phrase.
    pub status: String,
    /// Whether the body is the requested file. Otherwise it describes an error.
    pub is_binary: bool,
    pub chunks: Chunks,
}

impl Transport {
    /// A transport for `endpoint`. Trusts the certificates in `ca_pem`, or the machine's own if it is `None`.
    pub fn new(endpoint: &str, ca_pem: Option<&[u8]>) -> Result<Self, CaError> {
        let trust = match ca_pem {
            Some(pem) => trust_only(pem)?,
            // Reading the machine's certificates slows a short command. With no proxy and no redirect, nothing uses them.
            None if endpoint.starts_with("http://") => TrustedCertificates::default(),
            None => TrustedCertificates::system(),
        };
        let client = Client::new(Options {
            trust: trust.clone(),
            total_timeout: Some(REQUEST_TIMEOUT),
            max_body_bytes: Some(MAX_RESPONSE_BYTES),
            keep_alive: Some(KEEP_ALIVE),
            ..Options::default()
        });
        Ok(Self(client, trust))
    }

    /// Posts `body` to the root of `endpoint`. A failure is [`Error::Untrusted`], [`Error::Unreachable`] or
    /// [`Error::NoResponse`].
    pub fn post(&self, endpoint: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response, Error> {
        let unreachable = |error| to_client_error(endpoint, error);
        let mut request = Request::post(format!("{endpoint}/"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Bytes::copy_from_slice(body)).map_err(|error| unreachable(error.into()))?;
        let response = self.0.fetch(request).map_err(unreachable)?;
        if response.status().is_redirection() {
            let reason = "a request body is not sent to another URL; use the final URL";
            return Err(unreachable(cetcd_http::Error::Redirect(reason)));
        }
        Ok(response.into())
    }

    /// Gets `path`, with the limits of a download.
    pub fn get(&self, (endpoint, path): (&str, &str), headers: &[(&str, &str)]) -> Result<Download, Error> {
        let client = Client::new(Options {
            trust: self.1.clone(),
            response_timeout: Some(REQUEST_TIMEOUT),
            total_timeout: Some(DOWNLOAD_TIMEOUT),
            max_body_bytes: Some(MAX_DOWNLOAD_BYTES),
            ..Options::default()
        });
        let request = Request::get(format!("{endpoint}{path}"));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(Bytes::new()).map_err(|error| to_client_error(endpoint, error.into()))?;
        let response = client.send(request).map_err(|error| to_client_error(endpoint, error))?;
        let status = response.status().to_string();
        let content_type = response.headers().get("content-type").and_then(|value| value.to_str().ok());
        let is_binary = response.status().is_success() && content_type == Some("application/octet-stream");
        let endpoint = endpoint.to_owned();
        let chunks = response
            .into_body()
            .map(move |chunk| chunk.map(Vec::from).map_err(|error| to_client_error(&endpoint, error)));
        Ok(Download { status, is_binary, chunks: Box::new(chunks) })
    }

    /// Sends `chunks` as the body of a PUT request to `path`.
    pub fn put(
        &self,
        (endpoint, path): (&str, &str),
        headers: &[(&str, &str)],
        chunks: impl Iterator<Item = Vec<u8>>,
    ) -> Result<Response, Error> {
        let request = Request::put(format!("{endpoint}{path}"));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(()).map_err(|error| to_client_error(endpoint, error.into()))?;
        let response = self.0.upload(request, chunks.map(Bytes::from), UPLOAD_STALL_TIMEOUT);
        let response = response.map_err(|error| match to_client_error(endpoint, error) {
            Error::NoResponse { endpoint, reason, .. } => Error::Interrupted { endpoint, reason },
            other => other,
        })?;
        Ok(response.into())
    }
}

fn to_client_error(endpoint: &str, error: cetcd_http::Error) -> Error {
    let endpoint = cetcd_http::redact(endpoint);
    match error {
        cetcd_http::Error::Certificate(reason) => Error::Untrusted { endpoint, reason },
        cetcd_http::Error::InvalidRequest(_) | cetcd_http::Error::Connect(_) | cetcd_http::Error::Tls(_) => {
            Error::Unreachable { endpoint, reason: error.to_string() }
        }
        error => Error::NoResponse { endpoint, reason: error.to_string(), is_change: false },
    }
}

fn trust_only(pem: &[u8]) -> Result<TrustedCertificates, CaError> {
    match TrustedCertificates::default().with_pem(pem) {
        Ok(trust) if trust.is_empty() => Err(CaError::NoCertificate),
        Ok(trust) => Ok(trust),
        Err(CaFileError::NotPem(reason)) => Err(CaError::NotPem(reason)),
        Err(error) => Err(CaError::NotPem(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
    };

    use super::*;

    #[test]
    fn plain_endpoint_does_not_read_the_machine_s_certificates() {
        let Transport(_, trust) = Transport::new("http://127.0.0.1", None).unwrap();
        assert!(trust.is_empty());
    }

    #[test]
    fn redirect_to_https_asks_for_the_final_url() {
        for status in ["301 Moved Permanently", "308 Permanent Redirect"] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            let server = std::thread::spawn(move || {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                (&mut stream).lines().find(|line| line.as_ref().unwrap().is_empty());
                let response =
                    format!("HTTP/1.1 {status}\r\nlocation: https://{address}/\r\ncontent-length: 0\r\n\r\n");
                stream.get_mut().write_all(response.as_bytes()).unwrap();
            });

            let endpoint = format!("http://{address}");
            let result = Transport::new(&endpoint, None).unwrap().post(&endpoint, &[], b"");

            assert!(matches!(result, Err(Error::NoResponse { reason, .. }) if reason.ends_with("use the final URL")));
            server.join().unwrap();
        }
    }

    #[test]
    fn ca_file_needs_a_valid_certificate() {
        assert!(trust_only(b"nothing").unwrap_err().to_string().contains("no certificate"));
        let invalid = b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(trust_only(invalid).unwrap_err().to_string().contains("invalid certificate"));
    }
}
