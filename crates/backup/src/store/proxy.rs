//! Through which proxy a bucket's service is reached, where `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` name one.

use std::{
    error::Error,
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use http::{HeaderValue, Uri, uri::Scheme};
use hyper_util::{
    client::{
        legacy::connect::{Connected, Connection, HttpConnector, proxy::Tunnel},
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tower::Service;

type Failure = Box<dyn Error + Send + Sync>;

/// Connects directly, or through a proxy. One that is asked for a service with TLS opens a tunnel to it; many open none to
/// any other port than 443, so that plain HTTP is forwarded by them.
#[derive(Clone)]
pub(super) struct Proxied<R> {
    pub tcp: HttpConnector<R>,
    pub rules: Arc<Matcher>,
}

/// What a proxy that forwards the request wants to know of its sender.
pub(super) fn login(rules: &Matcher, to: &Uri) -> Option<HeaderValue> {
    rules.intercept(to).filter(|_| is_plain(to))?.basic_auth().cloned()
}

fn is_plain(to: &Uri) -> bool {
    to.scheme() == Some(&Scheme::HTTP)
}

impl<R> Service<Uri> for Proxied<R>
where
    HttpConnector<R>: Service<Uri, Response = TokioIo<TcpStream>> + Clone + Send + 'static,
    <HttpConnector<R> as Service<Uri>>::Error: Into<Failure> + Error + Send + Sync + 'static,
    <HttpConnector<R> as Service<Uri>>::Future: Send + 'static,
{
    type Response = TokioIo<Wire>;
    type Error = Failure;
    type Future = BoxFuture<'static, Result<Self::Response, Failure>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let (mut tcp, proxy) = (self.tcp.clone(), self.rules.intercept(&to));
        async move {
            let Some(proxy) = proxy else { return Ok(Wire::new(tcp.call(to).await?, false)) };
            let failed = |error: Failure| -> Failure { format!("through the proxy {}: {error}", proxy.uri()).into() };
            if proxy.uri().scheme() != Some(&Scheme::HTTP) {
                return Err(failed("only http:// proxies are supported".into()));
            }
            if is_plain(&to) {
                let reached = tcp.call(proxy.uri().clone()).await.map_err(|error| failed(error.into()))?;
                return Ok(Wire::new(reached, true));
            }
            let reached = tunnel(&proxy, tcp).call(to).await.map_err(|error| failed(error.into()))?;
            Ok(Wire::new(reached, false))
        }
        .boxed()
    }
}

fn tunnel<C>(proxy: &Intercept, tcp: C) -> Tunnel<C> {
    let tunnel = Tunnel::new(proxy.uri().clone(), tcp);
    match proxy.basic_auth() {
        Some(login) => tunnel.with_auth(login.clone()),
        None => tunnel,
    }
}

/// A connection that knows whether a proxy at its end forwards requests: it needs the whole URL.
pub(super) struct Wire {
    tcp: TcpStream,
    forwards: bool,
}

impl Wire {
    fn new(tcp: TokioIo<TcpStream>, forwards: bool) -> TokioIo<Self> {
        TokioIo::new(Self { tcp: tcp.into_inner(), forwards })
    }
}

impl Connection for Wire {
    fn connected(&self) -> Connected {
        self.tcp.connected().proxy(self.forwards)
    }
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_read(context, into)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        all: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write_vectored(context, all)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::{Request, header::PROXY_AUTHORIZATION};
    use http_body_util::Empty;
    use hyper_util::{client::legacy::Client, rt::TokioExecutor};
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// What a proxy is asked by a request to `to`, line by line; it refuses everything.
    async fn asked(to: &'static str) -> Vec<String> {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://user:secret@{}", proxy.local_addr().unwrap());
        let rules = Arc::new(Matcher::builder().all(address).no("direct.example").build());
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        let client = Client::builder(TokioExecutor::new()).build(Proxied { tcp, rules: Arc::clone(&rules) });
        let mut request = Request::get(to);
        if let Some(login) = login(&rules, &to.parse().unwrap()) {
            request = request.header(PROXY_AUTHORIZATION, login);
        }
        let request = tokio::spawn(client.request(request.body(Empty::<Bytes>::new()).unwrap()));
        let mut lines = BufReader::new(proxy.accept().await.unwrap().0).lines();
        let mut all = Vec::new();
        while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            all.push(line);
        }
        lines.get_mut().write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        request.await.unwrap().ok();
        all
    }

    const LOGIN: &str = "proxy-authorization: Basic dXNlcjpzZWNyZXQ=";

    fn has_login(lines: &[String]) -> bool {
        lines.iter().any(|line| line.eq_ignore_ascii_case(LOGIN))
    }

    #[tokio::test]
    async fn a_proxy_forwards_plain_http_and_learns_the_whole_url() {
        let lines = asked("http://storage.example/bucket").await;
        assert_eq!(lines[0], "GET http://storage.example/bucket HTTP/1.1");
        assert!(has_login(&lines), "{lines:?}");
    }

    #[tokio::test]
    async fn a_proxy_opens_a_tunnel_to_a_service_with_tls() {
        let lines = asked("https://storage.example/bucket").await;
        assert_eq!(lines[0], "CONNECT storage.example:443 HTTP/1.1");
        assert!(has_login(&lines), "{lines:?}");
    }

    #[test]
    fn what_is_not_asked_learns_nothing() {
        let rules = Matcher::builder().all("http://user:secret@127.0.0.1:1").no("direct.example").build();
        assert_eq!(login(&rules, &Uri::from_static("http://direct.example/")), None);
        assert_eq!(login(&rules, &Uri::from_static("https://storage.example/")), None);
    }
}
