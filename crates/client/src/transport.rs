//! HTTP and TLS. No other file uses the HTTP library.

use std::{sync::Arc, time::Duration};

use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, TlsProvider, parse_pem};

use crate::{CaError, Error};

/// The limit for a whole request, including the response's body.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The limit for a response's body.
const MAX_BYTES: u64 = 50 * 1024 * 1024;

/// Sends HTTP requests, without a proxy. Clones share their connections.
#[derive(Clone)]
pub struct Transport(ureq::Agent);

/// An HTTP response with any status.
pub struct Response {
    /// The code and its reason phrase, such as `502 Bad Gateway`.
    pub status: String,
    pub body: Vec<u8>,
}

impl Transport {
    /// Trusts the certificates in `ca_pem`, or the machine's own if it is `None`.
    pub fn new(ca_pem: Option<&[u8]>) -> Result<Self, CaError> {
        let roots = if let Some(pem) = ca_pem {
            certificates(pem)?
        } else {
            let found = rustls_native_certs::load_native_certs().certs;
            found.iter().map(|der| Certificate::from_der(der).to_owned()).collect()
        };
        let tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs(RootCerts::Specific(Arc::new(roots)))
            .build();
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .timeout_global(Some(TIMEOUT))
            .tls_config(tls);
        Ok(Self(ureq::Agent::new_with_config(config.build())))
    }

    /// Posts `body` to the root of `endpoint`. Every failure is [`Error::Unreachable`].
    pub fn post(&self, endpoint: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response, Error> {
        let unreachable =
            |error: ureq::Error| Error::Unreachable { endpoint: endpoint.to_owned(), reason: error.to_string() };
        let mut request = self.0.post(format!("{endpoint}/"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut response = request.send(body).map_err(unreachable)?;
        let body = response.body_mut().with_config().limit(MAX_BYTES).read_to_vec().map_err(unreachable)?;
        Ok(Response { status: response.status().to_string(), body })
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<Certificate<'static>>, CaError> {
    let mut certificates = Vec::new();
    for item in parse_pem(pem) {
        if let PemItem::Certificate(certificate) = item.map_err(|error| CaError::NotPem(error.to_string()))? {
            certificates.push(certificate);
        }
    }
    if certificates.is_empty() { Err(CaError::NoCertificate) } else { Ok(certificates) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_bundle_is_read_whole_and_needs_a_certificate() {
        let one = |der: &str| format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----\n");
        let all = certificates([one("AAAA"), one("AQEB")].concat().as_bytes()).unwrap();
        assert_eq!(all.iter().map(Certificate::der).collect::<Vec<_>>(), [[0, 0, 0], [1, 1, 1]]);
        assert!(certificates(b"nothing").unwrap_err().to_string().contains("no certificate"));
    }
}
