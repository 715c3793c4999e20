//! Connecting through an HTTP or HTTPS proxy.

use std::{
    collections::BTreeMap,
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
    connect::{BoxError, TcpConnector},
    error::reason,
};

type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

/// Proxy variables by name. A value may have a password.
pub type ProxyVariables = BTreeMap<String, String>;

/// The proxy variables of this process.
pub fn proxy_variables() -> ProxyVariables {
    let names = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"];
    let spellings = names.into_iter().flat_map(|name| [name.to_owned(), name.to_uppercase()]);
    spellings.filter_map(|name| std::env::var(&name).ok().map(|value| (name, value))).collect()
}

/// Which requests of a client use the proxy variables.
///
/// The precedence is curl's: `no_proxy`, then `https_proxy` or `http_proxy` by the URL's scheme, then `all_proxy`. A name in
/// lower case wins over the same name in upper case. Unlike curl, cetcd also reads `HTTP_PROXY`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProxyMode {
    /// Connect directly.
    #[default]
    None,
    /// All requests.
    ByScheme,
    /// All requests, and HTTPS uses `http_proxy` as a last resort. Installations that set nothing else depend on that.
    WithHttpFallback,
    /// Only HTTPS requests, for clients whose plain HTTP must stay on this machine.
    HttpsOnly,
}

impl ProxyMode {
    pub(crate) fn build_matcher(self, variable: impl Fn(&str) -> Option<String>) -> Matcher {
        let first_set = |names: &[&str]| {
            let spellings = names.iter().flat_map(|name| [(*name).to_owned(), name.to_uppercase()]);
            let values = spellings.filter_map(|name| variable(&name));
            values.map(|value| value.trim().to_owned()).find(|value| !value.is_empty()).unwrap_or_default()
        };
        let direct = first_set(&["no_proxy"]);
        // The matcher would apply `*` only to host names, not to addresses.
        if self == Self::None || direct == "*" {
            return Matcher::builder().build_lossy();
        }

        let http = if self == Self::HttpsOnly { String::new() } else { first_set(&["http_proxy", "all_proxy"]) };
        let mut https = first_set(&["https_proxy", "all_proxy"]);
        if https.is_empty() && self == Self::WithHttpFallback {
            https.clone_from(&http);
        }
        Matcher::builder().http(http).https(https).no(direct).build_lossy()
    }
}

/// Connects directly or through a proxy. HTTPS uses a tunnel. Plain HTTP is forwarded, because many proxies open
/// tunnels only to port 443.
#[derive(Clone)]
pub(crate) struct ProxyConnector {
    pub tcp: TcpConnector,
    pub to_proxy: HttpsConnector<TcpConnector>,
    pub rules: Arc<Matcher>,
}

/// Returns the `Proxy-Authorization` header for a request that a proxy forwards.
pub(crate) fn authorization_header(rules: &Matcher, to: &Uri) -> Option<HeaderValue> {
    rules.intercept(to).filter(|_| is_plain_http(to))?.basic_auth().cloned()
}

fn is_plain_http(to: &Uri) -> bool {
    to.scheme() == Some(&Scheme::HTTP)
}

impl Service<Uri> for ProxyConnector {
    type Response = TokioIo<ProxyAwareStream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let (mut tcp, mut to_proxy, proxy) = (self.tcp.clone(), self.to_proxy.clone(), self.rules.intercept(&to));
        async move {
            let Some(proxy) = proxy else { return Ok(ProxyAwareStream::new(Stream::Http(tcp.call(to).await?), false)) };
            let failed = |error: BoxError| -> BoxError {
                format!("through the proxy {}: {}", proxy.uri(), reason(&*error)).into()
            };
            if !matches!(proxy.uri().scheme_str(), Some("http" | "https")) {
                return Err(failed("only http:// and https:// proxies are supported".into()));
            }
            if is_plain_http(&to) {
                return Ok(ProxyAwareStream::new(to_proxy.call(proxy.uri().clone()).await.map_err(failed)?, true));
            }
            let reached = tunnel(&proxy, to_proxy).call(to).await.map_err(|error| failed(error.into()))?;
            Ok(ProxyAwareStream::new(reached, false))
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
pub(crate) struct ProxyAwareStream {
    stream: TokioIo<Stream>,
    forwards: bool,
}

impl ProxyAwareStream {
    fn new(stream: Stream, forwards: bool) -> TokioIo<Self> {
        TokioIo::new(Self { stream: TokioIo::new(stream), forwards })
    }
}

impl Connection for ProxyAwareStream {
    fn connected(&self) -> Connected {
        self.stream.inner().connected().proxy(self.forwards)
    }
}

impl AsyncRead for ProxyAwareStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for ProxyAwareStream {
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
        let client = Client::with_proxies(Options::default(), Matcher::builder().all(address).build_lossy());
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
        let rules = Matcher::builder().all("http://user:secret@127.0.0.1:1").no("direct.example").build_lossy();
        assert_eq!(authorization_header(&rules, &Uri::from_static("http://direct.example/")), None);
        assert_eq!(authorization_header(&rules, &Uri::from_static("https://storage.example/")), None);
    }

    /// Returns the host of the proxy for `url`. `variables` has the form `name=value name=value`.
    fn chosen(proxies: ProxyMode, variables: &str, url: &'static str) -> Option<String> {
        let rules = proxies.build_matcher(|name| {
            variables.split(' ').find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        });
        Some(rules.intercept(&Uri::from_static(url))?.uri().host()?.to_owned())
    }

    #[test]
    fn variables_have_curl_s_precedence() {
        for (variables, url, wanted) in [
            ("all_proxy=socks5://all https_proxy=http://own", "https://a.example", Some("own")),
            ("all_proxy=socks5://all HTTPS_PROXY=http://own", "https://a.example", Some("own")),
            ("ALL_PROXY=http://all http_proxy=http://own", "http://a.example", Some("own")),
            ("ALL_PROXY=http://all http_proxy=http://other", "https://a.example", Some("all")),
            ("HTTPS_PROXY=http://upper https_proxy=http://lower", "https://a.example", Some("lower")),
            ("HTTPS_PROXY=http://upper https_proxy=", "https://a.example", Some("upper")),
            ("https_proxy=http://other", "http://a.example", None),
            ("all_proxy=http://all no_proxy=.example NO_PROXY=other", "https://a.example", None),
            ("all_proxy=http://all no_proxy=*", "https://192.0.2.1", None),
        ] {
            for proxies in [ProxyMode::ByScheme, ProxyMode::WithHttpFallback] {
                assert_eq!(chosen(proxies, variables, url).as_deref(), wanted, "{variables}");
            }
        }
    }

    #[test]
    fn each_client_proxies_only_its_own_schemes() {
        assert_eq!(chosen(ProxyMode::None, "all_proxy=http://all", "https://a.example"), None);
        assert_eq!(chosen(ProxyMode::ByScheme, "http_proxy=http://other", "https://a.example"), None);
        assert_eq!(chosen(ProxyMode::HttpsOnly, "all_proxy=http://all", "http://localhost"), None);
        assert_eq!(chosen(ProxyMode::HttpsOnly, "all_proxy=http://all", "https://a.example").as_deref(), Some("all"));
    }

    #[test]
    fn http_proxy_alone_covers_https_downloads() {
        let rules = ProxyMode::WithHttpFallback.build_matcher(|name| match name {
            "http_proxy" => Some("http://proxy.example:3128".to_owned()),
            "NO_PROXY" => Some("inside.example".to_owned()),
            _ => None,
        });
        let through = |url| rules.intercept(&Uri::from_static(url)).map(|proxy| proxy.uri().to_string());
        assert_eq!(through("https://mirror.example/etcd").as_deref(), Some("http://proxy.example:3128/"));
        assert_eq!(through("https://inside.example/etcd"), None);
    }
}
