//! Connecting through an HTTP or HTTPS proxy.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use http::{HeaderValue, Uri, uri::Scheme};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::{
    client::{
        legacy::connect::{Connected, Connection, proxy::Tunnel},
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tower::Service;

use crate::{
    connect::{Failure, Tcp},
    error::reason,
};

type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

/// How a client chooses its proxy from the environment. `NO_PROXY` and the lowercase names always apply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Proxies {
    /// Connect directly.
    #[default]
    None,
    /// `HTTPS_PROXY` or `HTTP_PROXY` by the URL's scheme, otherwise `ALL_PROXY`. S3 clients usually do this.
    ByScheme,
    /// The first of `ALL_PROXY`, `HTTPS_PROXY` and `HTTP_PROXY` that is set, for every URL.
    FirstSet,
}

impl Proxies {
    pub(crate) fn rules(self, variable: impl Fn(&str) -> Option<String>) -> Matcher {
        let read = |name: &str| {
            let non_empty = |name: &str| variable(name).filter(|value| !value.is_empty());
            non_empty(name).or_else(|| non_empty(&name.to_lowercase()))
        };
        match self {
            Self::None => Matcher::builder().build(),
            Self::ByScheme => Matcher::from_env(),
            Self::FirstSet => {
                let proxy = ["ALL_PROXY", "HTTPS_PROXY", "HTTP_PROXY"].into_iter().find_map(read);
                Matcher::builder().all(proxy.unwrap_or_default()).no(read("NO_PROXY").unwrap_or_default()).build()
            }
        }
    }
}

/// Connects directly or through a proxy. HTTPS uses a tunnel. Plain HTTP is forwarded, because many proxies open
/// tunnels only to port 443.
#[derive(Clone)]
pub(crate) struct Proxied {
    pub tcp: Tcp,
    pub to_proxy: HttpsConnector<Tcp>,
    pub rules: Arc<Matcher>,
}

/// Returns the `Proxy-Authorization` header for a request that a proxy forwards.
pub(crate) fn login(rules: &Matcher, to: &Uri) -> Option<HeaderValue> {
    rules.intercept(to).filter(|_| is_plain(to))?.basic_auth().cloned()
}

fn is_plain(to: &Uri) -> bool {
    to.scheme() == Some(&Scheme::HTTP)
}

impl Service<Uri> for Proxied {
    type Response = TokioIo<Wire>;
    type Error = Failure;
    type Future = BoxFuture<'static, Result<Self::Response, Failure>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let (mut tcp, mut to_proxy, proxy) = (self.tcp.clone(), self.to_proxy.clone(), self.rules.intercept(&to));
        async move {
            let Some(proxy) = proxy else { return Ok(Wire::new(Stream::Http(tcp.call(to).await?), false)) };
            let failed = |error: Failure| -> Failure {
                format!("through the proxy {}: {}", proxy.uri(), reason(&*error)).into()
            };
            if !matches!(proxy.uri().scheme_str(), Some("http" | "https")) {
                return Err(failed("only http:// and https:// proxies are supported".into()));
            }
            if is_plain(&to) {
                return Ok(Wire::new(to_proxy.call(proxy.uri().clone()).await.map_err(failed)?, true));
            }
            let reached = tunnel(&proxy, to_proxy).call(to).await.map_err(|error| failed(error.into()))?;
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

/// A connection that records whether it leads to a forwarding proxy, which needs the whole URL in each request.
pub(crate) struct Wire {
    stream: TokioIo<Stream>,
    forwards: bool,
}

impl Wire {
    fn new(stream: Stream, forwards: bool) -> TokioIo<Self> {
        TokioIo::new(Self { stream: TokioIo::new(stream), forwards })
    }
}

impl Connection for Wire {
    fn connected(&self) -> Connected {
        self.stream.inner().connected().proxy(self.forwards)
    }
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        all: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, all)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::Request;
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;
    use crate::{Client, Options};

    /// Returns the lines that a proxy receives for a request to `to`. The proxy refuses the request.
    async fn asked(to: &'static str) -> Vec<String> {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://user:secret@{}", proxy.local_addr().unwrap());
        let client = Client::with_proxies(Options::default(), Matcher::builder().all(address).build());
        let request = tokio::spawn(async move { client.fetch(Request::get(to).body(Bytes::new()).unwrap()).await });
        let mut lines = BufReader::new(proxy.accept().await.unwrap().0).lines();
        let mut all = Vec::new();
        while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            all.push(line);
        }
        lines.get_mut().write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        let outcome = format!("{:?}", request.await.unwrap());
        assert!(!outcome.contains("secret"), "{outcome}");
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
    fn proxy_credentials_are_not_sent_to_servers() {
        let rules = Matcher::builder().all("http://user:secret@127.0.0.1:1").no("direct.example").build();
        assert_eq!(login(&rules, &Uri::from_static("http://direct.example/")), None);
        assert_eq!(login(&rules, &Uri::from_static("https://storage.example/")), None);
    }

    #[test]
    fn http_proxy_alone_covers_https_downloads() {
        let rules = Proxies::FirstSet.rules(|name| match name {
            "http_proxy" => Some("http://proxy.example:3128".to_owned()),
            "NO_PROXY" => Some("inside.example".to_owned()),
            _ => None,
        });
        let through = |url| rules.intercept(&Uri::from_static(url)).map(|proxy| proxy.uri().to_string());
        assert_eq!(through("https://mirror.example/etcd").as_deref(), Some("http://proxy.example:3128/"));
        assert_eq!(through("https://inside.example/etcd"), None);
    }
}
