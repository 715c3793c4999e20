//! The URLs of alert receivers.

use std::{fmt, net::IpAddr};

use http::Uri;
use sha2::{Digest, Sha256};

use crate::Error;

/// A URL that alerts are posted to. Only its origin is shown, because chat services put a secret in the path.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    uri: Uri,
    /// Whether this is the alerts endpoint of an Alertmanager.
    pub(crate) is_alertmanager: bool,
}

impl Webhook {
    /// Parses a URL, which must be HTTPS, or HTTP to this machine.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let uri: Uri = text.trim().parse().map_err(|_| Error::Webhook("is not valid (expected https://HOST/PATH)"))?;
        let Some(authority) = uri.authority() else {
            return Err(Error::Webhook("has no host (expected https://HOST/PATH)"));
        };
        if authority.as_str().contains('@') {
            return Err(Error::Webhook("must not contain a user name or password (set a bearer token instead)"));
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        match uri.scheme_str() {
            Some("http") if !is_here => {
                Err(Error::Webhook("must use https unless its host is localhost or a loopback address"))
            }
            Some("https" | "http") => Ok(Self { uri, is_alertmanager: false }),
            _ => Err(Error::Webhook("must start with https:// or http://")),
        }
    }

    /// Returns the alerts endpoint of the Alertmanager at this URL.
    #[must_use]
    pub fn alertmanager_alerts_endpoint(&self) -> Self {
        Self {
            is_alertmanager: true,
            ..self.join_path("api/v2/alerts").expect("a URL stays one with a plain path behind it")
        }
    }

    /// The URL of `path` below this one's.
    pub(crate) fn join_path(&self, path: &str) -> Result<Self, Error> {
        Self::parse(&format!("{}{}/{path}", self.origin(), self.uri.path().trim_end_matches('/')))
    }

    /// The full URL. Use it only for the request.
    pub(crate) fn uri(&self) -> &Uri {
        &self.uri
    }

    /// Whether the URL uses HTTPS.
    pub(crate) fn is_https(&self) -> bool {
        self.uri.scheme_str() == Some("https")
    }

    /// Scheme, host and port, for logs.
    pub fn origin(&self) -> String {
        let authority = self.uri.authority().map_or_default(http::uri::Authority::as_str);
        format!("{}://{authority}", self.uri.scheme_str().unwrap_or_default())
    }

    /// A hash of the URL, which identifies its delivery records without revealing it.
    pub(crate) fn url_hash(&self) -> String {
        hex::encode(&Sha256::digest(self.uri.to_string())[..8])
    }
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/(redacted)", self.origin())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_webhook_is_https_or_on_this_machine() {
        for good in ["https://a.example/x?y=z", "http://127.0.0.1:9/", "http://localhost:9/a", "http://[::1]:9/"] {
            assert!(Webhook::parse(good).is_ok(), "{good}");
        }
        for bad in ["http://a.example/", "ftp://127.0.0.1/", "/path", "", "https://", "https://me:pw@a.example/", "a b"]
        {
            assert!(Webhook::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_the_origin_is_shown() {
        let webhook = Webhook::parse("https://chat.example:8443/services/T0/hunter2?key=hunter3").unwrap();
        let shown = format!("{webhook:?} {} {}", webhook.origin(), webhook.url_hash());
        assert!(shown.contains("https://chat.example:8443") && !shown.contains("hunter"), "{shown}");
        let said = Webhook::parse("http://hunter2.example/hunter3").unwrap_err().to_string();
        assert!(!said.contains("hunter"), "{said}");
    }
}
