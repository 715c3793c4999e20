//! How requests of a bucket's service are sent: hyper, over HTTP/1.1, with the machine's own trusted roots and proxies.

use std::{
    fs,
    future::{Ready, ready},
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
    vec,
};

use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{
        Client,
        connect::{
            HttpConnector,
            dns::{GaiResolver, Name},
        },
    },
    client::proxy::matcher::Matcher,
    rt::{TokioExecutor, TokioTimer},
};
use opendal::{Buffer, HttpBody, HttpTransport};
use rustls::{
    ClientConfig, RootCertStore,
    client::WebPkiServerVerifier,
    pki_types::{CertificateDer, pem::PemObject},
};
use sync_wrapper::SyncStream;
use tower::Service;

use super::{
    proxy::{self, Proxied},
    trust::Verifier,
};
use crate::location::Bucket;

/// How long a connection may take, with its TLS.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// How long a connection without use is kept.
const IDLE: Duration = Duration::from_mins(1);

type Connector = HttpsConnector<Proxied<Resolver>>;

/// Sends the requests of one bucket. Redirects are not followed: what is signed is signed for one host.
pub struct Transport {
    client: Client<Connector, Full<Bytes>>,
    rules: Arc<Matcher>,
}

impl Transport {
    /// To the service of `bucket`, through the proxy that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` name for it.
    pub fn new(bucket: &Bucket) -> io::Result<Self> {
        let mut tcp = HttpConnector::new_with_resolver(Resolver(GaiResolver::new()));
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_LIMIT));
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(Duration::from_secs(30)));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let (roots, trusted) = roots(bucket)?;
        let tls = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let tls = if trusted.is_empty() {
            tls.with_root_certificates(roots)
        } else {
            let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
            let verifier = Verifier { chains: chains.map_err(io::Error::other)?, trusted };
            tls.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        };
        let tls = tls.with_no_client_auth();
        let rules = Arc::new(Matcher::from_env());
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(Proxied { tcp, rules: Arc::clone(&rules) });
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE)
            .build(connector);
        Ok(Self { client, rules })
    }
}

/// The machine's roots and those of `ca_file`, and the latter by themselves. A service without TLS needs none.
fn roots(bucket: &Bucket) -> io::Result<(RootCertStore, Vec<CertificateDer<'static>>)> {
    let mut trusted = Vec::new();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if let Some(file) = &bucket.ca_file {
        let bad = |error: &dyn std::fmt::Display| {
            io::Error::other(format!("{} cannot be used as ca_file: {error}", file.display()))
        };
        let pem = fs::read(file).map_err(|error| bad(&error))?;
        for authority in CertificateDer::pem_slice_iter(&pem) {
            let authority = authority.map_err(|error| bad(&error))?;
            roots.add(authority.clone()).map_err(|error| bad(&error))?;
            trusted.push(authority);
        }
    }
    let is_plain = bucket.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
    if roots.is_empty() && !is_plain {
        return Err(io::Error::other(
            "this machine has no trusted CA certificates; install the ca-certificates package, or add ca_file to the URL",
        ));
    }
    Ok((roots, trusted))
}

impl HttpTransport for Transport {
    async fn fetch(&self, request: Request<Buffer>) -> opendal::Result<Response<HttpBody>> {
        let is_head = request.method() == http::Method::HEAD;
        let mut request = request.map(|body| Full::new(body.to_bytes()));
        if let Some(login) = proxy::login(&self.rules, request.uri()) {
            request.headers_mut().insert(http::header::PROXY_AUTHORIZATION, login);
        }
        let response = self.client.request(request).await.map_err(|error| broken("send a request", &error))?;
        let (parts, body) = response.into_parts();
        let length =
            parts.headers.get(http::header::CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
        let pieces = body
            .into_data_stream()
            .map(|piece| piece.map(Buffer::from).map_err(|error| broken("read a response", &error)));
        // An answer to HEAD says how long it would be.
        Ok(Response::from_parts(parts, HttpBody::new(SyncStream::new(pieces), length.filter(|_| !is_head))))
    }
}

/// A request that got no complete response. It is retried unless the certificate was rejected.
fn broken(doing: &'static str, error: &dyn std::error::Error) -> opendal::Error {
    let mut reason = error.to_string();
    let mut source = error.source();
    let mut is_untrusted = false;
    while let Some(cause) = source {
        is_untrusted |= is_bad_certificate(cause);
        reason = format!("{reason}: {cause}");
        source = cause.source();
    }
    if is_untrusted {
        let message =
            format!("{reason}; `ca_file` must contain the server's certificate or its CA, valid for this host");
        return opendal::Error::new(opendal::ErrorKind::ConfigInvalid, message);
    }
    opendal::Error::new(opendal::ErrorKind::Unexpected, format!("cannot {doing}: {reason}")).set_temporary()
}

/// `io::Error::source` skips the error that it wraps, so the wrappers are opened here.
fn is_bad_certificate(error: &(dyn std::error::Error + 'static)) -> bool {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => is_bad_certificate(inner),
        None => matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_))),
    }
}

/// Resolves names by the system, and all of `localhost` to this machine, as RFC 6761 says.
#[derive(Clone)]
struct Resolver(GaiResolver);

impl Service<Name> for Resolver {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Service::<Name>::poll_ready(&mut self.0, context)
    }

    fn call(&mut self, name: Name) -> Self::Future {
        if name.as_str().ends_with(".localhost") {
            let here: Ready<io::Result<_>> = ready(Ok(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))].into_iter()));
            return here.boxed();
        }
        let found = self.0.call(name);
        async move { Ok(found.await?.collect::<Vec<_>>().into_iter()) }.boxed()
    }
}
