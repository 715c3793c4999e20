//! The server loop: accepts connections, handles TLS and limits, routes requests and shuts down gracefully.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use cetcd_endpoint::places::ConnectionSlot;
use cetcd_service::{Dispatch, Service};
use futures::future::BoxFuture;
use futures::{StreamExt, stream::FuturesUnordered};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::GracefulShutdown;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::entrance::ConnectionAdmission;
use crate::metrics::GaugeGuard;
use crate::{Error, Gateway, console, date, download, ops, streams, upload};

type HttpResponse = Response<Either<Full<Bytes>, axum::body::Body>>;

/// How long a connection may go without a new request before it is closed. The header timeout closes idle HTTP/1
/// connections sooner, so this is for HTTP/2 and for clients that do not read their responses.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The most bytes that one connection's headers may take: a query of 32 KB must fit, with everything else.
const MAX_HEADER_BYTES: usize = 96 * 1024;
/// The most requests at once on an HTTP/2 connection.
const MAX_HTTP2_STREAMS: u32 = 64;
/// The HTTP/2 flow control window of a connection and of each stream, in bytes.
const HTTP2_WINDOW_BYTES: u32 = 256 * 1024;
/// The pause after an accept error that would otherwise repeat at once, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

impl Gateway<Service> {
    /// [`serve`](Self::serve), boxed so that it is compiled once, here, and optimised for speed.
    /// See `docs/design/build-and-tests.md#release`.
    pub fn run(
        &self,
        listener: TcpListener,
        tls: Option<Arc<ServerConfig>>,
        shutdown: CancellationToken,
    ) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.serve(listener, tls, shutdown))
    }
}

impl<S: Dispatch> Gateway<S> {
    /// Serves connections from `listener` until `shutdown`, over TLS if `tls` is given (its ALPN protocols are set
    /// here). On shutdown, running requests get [`Options::shutdown_grace`](crate::Options) to finish, and the audit
    /// log is flushed.
    pub async fn serve(
        &self,
        listener: TcpListener,
        tls: Option<Arc<ServerConfig>>,
        shutdown: CancellationToken,
    ) -> Result<(), Error> {
        let options = &self.inner.options;
        let acceptor = tls.map(|config| TlsAcceptor::from(with_alpn(config)));
        let entrance = ConnectionAdmission::new(options.max_connections, &options.trusted_proxies);
        let discovery = self.inner.discovery.get().cloned();
        let sign_in = self.inner.sign_in.get().cloned();
        let router = ops::router(Arc::clone(&self.inner.ready), Arc::clone(&self.inner.registry), discovery, sign_in);
        let graceful = GracefulShutdown::new();
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            let accepted = tokio::select! {
                biased;
                () = shutdown.cancelled() => break,
                accepted = listener.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let connection = Connection {
                gateway: self.clone(),
                router: router.clone(),
                entrance: entrance.clone(),
                peer,
                watcher: graceful.watcher(),
                _held: GaugeGuard::new(&self.inner.metrics.connections),
            };
            connections.spawn(connection.run(stream, acceptor.clone()));
        }
        drop(listener);
        self.set_ready(false);
        self.inner.changes.close();
        let finished = async {
            graceful.shutdown().await;
            self.inner.changes.wait().await;
        };
        if tokio::time::timeout(options.shutdown_grace, finished).await.is_err() {
            tracing::warn!("the shutdown grace period expired with requests still in progress");
        }
        connections.shutdown().await;
        self.inner.changes.reopen();
        if let Some(audit) = &self.inner.audit {
            audit.flush().await;
        }
        Ok(())
    }

    async fn route(
        &self,
        mut request: Request<Incoming>,
        router: &Router,
        from: RequestAddresses,
        busy: InFlightGuard,
    ) -> HttpResponse {
        let RequestAddresses { source, own, is_proxy } = from;
        let path = &self.inner.options.path;
        if let Some(uri) = strip_path_prefix(request.uri(), path) {
            *request.uri_mut() = uri;
        }
        if request.method() == Method::CONNECT {
            // A 2xx status would mean that a tunnel is open.
            return empty_response(StatusCode::METHOD_NOT_ALLOWED).map(Either::Left);
        }
        if ops::is_ops_request(request.method(), request.uri().path()) {
            // An untrusted proxy hides the client's real address.
            let is_hidden = !is_proxy && request.headers().contains_key("x-forwarded-for");
            let seen = (!is_hidden).then_some(source);
            if !ops::is_allowed_from(request.uri().path(), seen, own, &self.inner.options.metrics_networks) {
                return empty_response(StatusCode::NOT_FOUND).map(Either::Left);
            }
            if request.method() == Method::POST && !self.try_admit_from_address(source) {
                return empty_response(StatusCode::TOO_MANY_REQUESTS).map(Either::Left);
            }
            let Ok(response) = Box::pin(router.clone().oneshot(request)).await;
            return response.map(Either::Right);
        }
        if let Some(streams) = self.inner.streams.get()
            && streams::is_stream(request.method(), request.uri(), request.headers())
        {
            return streams
                .open_stream(request.headers(), Arc::clone(&self.inner.credentials), busy)
                .map(Either::Right);
        }
        if upload::is_upload(&request) {
            return Box::pin(self.upload(request, source)).await.map(Either::Left);
        }
        if download::is_download(&request) {
            let (parts, _) = request.into_parts();
            return Box::pin(self.download(parts, source, busy)).await.map(Either::Right);
        }
        if let Some(response) = console::try_serve(request.method(), request.uri(), request.headers(), path) {
            return response.map(Either::Left);
        }
        let (parts, body) = request.into_parts();
        let held = self.inner.receiver.receive(&parts, body, source).await;
        let crate::body::BudgetedBody { received, share } = held;
        let response = self.handle_api_request(&parts, received, source).await;
        drop((share, busy));
        response.map(Either::Left)
    }
}

/// Strips the proxy's path prefix from `uri`. Returns `None` if there is no prefix to strip.
fn strip_path_prefix(uri: &Uri, path: &str) -> Option<Uri> {
    if path == "/" {
        return None;
    }
    let rest = uri.path().strip_prefix(path.trim_end_matches('/'))?;
    if !rest.is_empty() && !rest.starts_with('/') {
        return None;
    }
    let query = uri.query().map_or_default(|query| format!("?{query}"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("/{}{query}", rest.trim_start_matches('/')).parse().ok()?);
    Uri::from_parts(parts).ok()
}

fn empty_response(status: StatusCode) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    *response.status_mut() = status;
    response
}

fn with_alpn(config: Arc<ServerConfig>) -> Arc<ServerConfig> {
    let mut config = Arc::unwrap_or_clone(config);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Arc::new(config)
}

/// The addresses of a request.
#[derive(Clone, Copy)]
struct RequestAddresses {
    /// The client's address.
    source: IpAddr,
    /// The local address of the connection.
    own: Option<IpAddr>,
    /// The connection comes from a trusted proxy.
    is_proxy: bool,
}

struct Connection<S> {
    gateway: Gateway<S>,
    router: Router,
    entrance: ConnectionAdmission,
    peer: SocketAddr,
    watcher: hyper_util::server::graceful::Watcher,
    _held: GaugeGuard,
}

impl<S: Dispatch> Connection<S> {
    async fn run(self, mut stream: TcpStream, acceptor: Option<TlsAcceptor>) {
        let Some((place, source)) = self.entrance.admit(&mut stream, self.peer).await else {
            tracing::debug!(peer = %self.peer, "rejected the connection: the connection limit is reached, or the PROXY protocol header is missing or invalid");
            return;
        };
        // Responses are written in one piece, so Nagle's algorithm would only delay them. A failure only costs speed.
        let _ = stream.set_nodelay(true);
        let own = stream.local_addr().ok().map(|address| address.ip().to_canonical());
        let from = RequestAddresses { source, own, is_proxy: self.entrance.is_proxy(source) };
        let Some(acceptor) = acceptor else { return self.serve(stream, place, from).await };
        let timeout = self.gateway.inner.options.header_timeout;
        let handshake = tokio::select! {
            handshake = tokio::time::timeout(timeout, acceptor.accept(stream)) => handshake,
            () = place.wait_until_evicted() => return,
        };
        match handshake {
            Ok(Ok(stream)) => self.serve(stream, place, from).await,
            Ok(Err(error)) => tracing::debug!(%error, peer = %self.peer, "the TLS handshake failed"),
            Err(_) => tracing::debug!(peer = %self.peer, "the TLS handshake timed out"),
        }
    }

    async fn serve<I>(self, stream: I, place: ConnectionSlot, from: RequestAddresses)
    where
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let Self { gateway, router, entrance, peer, watcher, _held } = self;
        let timeout = gateway.inner.options.header_timeout;
        let mut builder = Builder::new(TokioExecutor::new());
        builder.http1().timer(TokioTimer::new()).header_read_timeout(timeout).max_buf_size(MAX_HEADER_BYTES);
        // Responses are small, so one buffer is cheaper for the kernel than a vectored write.
        builder.http1().writev(false);
        builder
            .http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(Duration::from_secs(20))
            .max_concurrent_streams(MAX_HTTP2_STREAMS)
            .initial_stream_window_size(HTTP2_WINDOW_BYTES)
            .initial_connection_window_size(HTTP2_WINDOW_BYTES)
            .max_header_list_size(u32::try_from(MAX_HEADER_BYTES).unwrap_or(u32::MAX));
        let activity = Arc::new(Activity::new(place));
        let seen = Arc::clone(&activity);
        // A reference count per connection. One that all connections share would bounce between cores.
        let shared = Arc::new((gateway, router));
        let service = service_fn(move |request| {
            let (shared, under_way) = (Arc::clone(&shared), InFlightGuard::new(&seen));
            let from = if from.is_proxy {
                RequestAddresses { source: entrance.client_address(request.headers(), from.source), ..from }
            } else {
                from
            };
            async move {
                let mut response = shared.0.route(request, &shared.1, from, under_way).await;
                date::set(response.headers_mut(), jiff::Timestamp::now());
                Ok::<_, Infallible>(response)
            }
        });
        let connection = builder.serve_connection(TokioIo::new(stream), service).into_owned();
        // In a `FuturesUnordered`, the future is polled only when it is woken, and not for each request.
        let mut over = FuturesUnordered::from_iter([activity.wait_for_close_reason(timeout)]);
        let result = tokio::select! {
            biased;
            result = watcher.watch(connection) => result,
            why = over.next() => return tracing::debug!(%peer, why, "closing the connection"),
        };
        if let Err(error) = result {
            tracing::debug!(%error, %peer, "the connection failed");
        }
    }
}

/// A connection's slot and request counts.
#[derive(Debug)]
struct Activity {
    place: ConnectionSlot,
    requests: Mutex<RequestCounts>,
}

#[derive(Debug, Default)]
struct RequestCounts {
    begun: u64,
    under_way: u32,
}

impl Activity {
    fn new(place: ConnectionSlot) -> Self {
        Self { place, requests: Mutex::default() }
    }

    fn requests(&self) -> MutexGuard<'_, RequestCounts> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resolves with a reason when the connection should be closed. The first request must start within `first`,
    /// because hyper's own timeout only starts after it has detected the protocol, for which it would wait forever.
    async fn wait_for_close_reason(&self, first: Duration) -> &'static str {
        let (mut longest, mut begun) = (first, 0);
        while tokio::time::timeout(longest, self.place.wait_until_evicted()).await.is_err() {
            if self.is_idle_since(begun) {
                return "idle timeout";
            }
            (longest, begun) = (IDLE_TIMEOUT, self.requests().begun);
        }
        "idle, and its slot is needed for a new connection"
    }

    /// Whether no request is running, and none has started since the count was `begun`.
    fn is_idle_since(&self, begun: u64) -> bool {
        let requests = self.requests();
        requests.begun == begun && requests.under_way == 0
    }
}

/// A guard for a running request, dropped when it finishes or is abandoned. Meanwhile the connection keeps its slot.
struct InFlightGuard(Arc<Activity>);

impl InFlightGuard {
    fn new(activity: &Arc<Activity>) -> Self {
        let mut requests = activity.requests();
        if requests.under_way == 0 {
            activity.place.mark_in_use();
        }
        requests.begun += 1;
        requests.under_way += 1;
        drop(requests);
        Self(Arc::clone(activity))
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let mut requests = self.0.requests();
        requests.under_way -= 1;
        if requests.under_way == 0 {
            self.0.place.mark_idle();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn what_a_proxy_serves_under_a_path_is_found_with_and_without_it() {
        let below = |uri: &str, path| strip_path_prefix(&uri.parse().unwrap(), path).map(|uri| uri.to_string());
        assert_eq!(below("/etcd/instances?q=1", "/etcd/").as_deref(), Some("/instances?q=1"));
        assert_eq!(below("/etcd", "/etcd/").as_deref(), Some("/"));
        assert_eq!(below("/etcd-abcd1234", "/etcd/"), None);
        assert_eq!((below("/instances", "/etcd/"), below("/instances", "/")), (None, None));
    }

    #[test]
    fn a_connection_is_idle_when_nothing_began_and_nothing_is_under_way() {
        let place = cetcd_endpoint::places::ConnectionSlots::new(1).try_acquire([127, 0, 0, 1].into()).unwrap();
        let activity = Arc::new(Activity::new(place));
        assert!(activity.is_idle_since(0), "no request ever came");
        let request = InFlightGuard::new(&activity);
        assert!(!activity.is_idle_since(0), "one came since");
        assert!(!activity.is_idle_since(1), "it is under way");
        drop(request);
        assert!(activity.is_idle_since(1));
    }
}
