//! The client against local servers.
#![allow(clippy::unwrap_used)]

use std::{fs, net::SocketAddr, sync::Arc, time::Duration};

use cetcd_http::{
    Bytes, CaFileError, Client, Error, Options, Request, StatusCode, TrustedCertificates, blocking, require_success,
};
use futures::TryStreamExt;
use rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
    task::{JoinHandle, spawn_blocking},
};
use tokio_rustls::TlsAcceptor;

const HELLO: &str = "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello";
const TRUNCATED: &str = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhello";
const FOUND: &str = "HTTP/1.1 302 Found\r\nlocation: /next\r\ncontent-length: 0\r\n\r\n";
const SHORT: Duration = Duration::from_millis(100);

fn options() -> Options {
    Options { total_timeout: Some(Duration::from_secs(30)), ..Options::default() }
}

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

async fn fetch(options: Options, url: &str) -> Result<Bytes, Error> {
    Ok(require_success(Client::new(options).fetch(get(url)).await?)?.into_body())
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Reads the head of a request, writes `response` and returns the head.
async fn respond(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), response: &str) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    head
}

/// Serves each response on a connection of its own. The task returns the requests.
async fn serve(responses: &[&'static str]) -> (String, JoinHandle<Vec<String>>) {
    let ((listener, address), responses) = (listen().await, responses.to_vec());
    let requests = tokio::spawn(async move {
        let mut requests = Vec::new();
        for response in responses {
            requests.push(respond(&mut listener.accept().await.unwrap().0, response).await);
        }
        requests
    });
    (format!("http://{address}"), requests)
}

#[tokio::test]
async fn redirects_are_not_followed_by_default() {
    let (url, _) = serve(&[FOUND]).await;
    assert_eq!(fetch(options(), &url).await, Err(Error::Status(StatusCode::FOUND)));
}

#[tokio::test]
async fn url_credentials_are_sent_but_not_after_a_redirect() {
    let (url, requests) = serve(&[FOUND, HELLO]).await;
    let url = url.replace("://", "://user:s%65cret@");
    assert_eq!(fetch(Options { follow_redirects: true, ..options() }, &url).await.unwrap(), "hello");
    let requests = requests.await.unwrap();
    assert!(requests[0].contains("authorization: Basic dXNlcjpzZWNyZXQ=\r\n"), "{requests:?}");
    assert!(requests[1].starts_with("GET /next ") && !requests[1].contains("authorization"), "{requests:?}");
    assert!(requests.iter().all(|request| request.contains("user-agent: cetcd/")), "{requests:?}");
}

#[tokio::test]
async fn a_redirect_loop_fails() {
    let (url, _) = serve(&[FOUND; 11]).await;
    let result = fetch(Options { follow_redirects: true, ..options() }, &url).await;
    assert_eq!(result, Err(Error::Redirect("too many redirects")));
}

#[tokio::test]
async fn a_post_is_not_repeated_at_another_url() {
    let (url, _) = serve(&["HTTP/1.1 307 Temporary Redirect\r\nlocation: /next\r\ncontent-length: 0\r\n\r\n"]).await;
    let client = Client::new(Options { follow_redirects: true, ..options() });
    let error = client.fetch(Request::post(url).body(Bytes::new()).unwrap()).await.unwrap_err();
    assert!(matches!(error, Error::Redirect(_)), "{error:?}");
}

#[tokio::test]
async fn the_body_limit_is_exact() {
    let (url, _) = serve(&[HELLO, HELLO]).await;
    assert_eq!(fetch(Options { max_body_bytes: Some(5), ..options() }, &url).await.unwrap(), "hello");
    assert_eq!(fetch(Options { max_body_bytes: Some(4), ..options() }, &url).await, Err(Error::TooLarge(4)));
}

#[tokio::test]
async fn a_truncated_stream_is_an_error() {
    let (url, _) = serve(&[TRUNCATED]).await;
    let body = Client::new(options()).send(get(&url)).await.unwrap().into_body();
    let error = body.into_stream().try_collect::<Vec<_>>().await.unwrap_err();
    assert!(matches!(error, Error::Other(_)), "{error:?}");
}

#[tokio::test]
async fn a_connect_error_omits_the_url() {
    // Binding without listening reserves the port and refuses connections.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("http://user:secret@{}/secret?secret", socket.local_addr().unwrap());
    let error = fetch(Options { connect_timeout: Some(Duration::from_secs(5)), ..options() }, &url).await.unwrap_err();
    assert!(matches!(&error, Error::Connect(reason) if !reason.contains("secret")), "{error:?}");
    assert!(matches!(fetch(options(), "/secret").await, Err(Error::InvalidRequest(_))));
}

#[tokio::test]
async fn a_silent_server_times_out() {
    let (_listener, address) = listen().await;
    let result = fetch(Options { response_timeout: Some(SHORT), ..options() }, &format!("http://{address}")).await;
    assert_eq!(result, Err(Error::Timeout(SHORT)));
    let result = fetch(Options { connect_timeout: Some(SHORT), ..options() }, &format!("https://{address}")).await;
    assert!(matches!(result, Err(Error::Connect(_))), "{result:?}");
}

#[tokio::test]
async fn the_total_timeout_covers_the_body() {
    let (listener, address) = listen().await;
    // The task's result keeps the connection open.
    let _server = tokio::spawn(async move {
        let mut stream = listener.accept().await.unwrap().0;
        respond(&mut stream, TRUNCATED).await;
        stream
    });
    let result = fetch(Options { total_timeout: Some(SHORT), ..options() }, &format!("http://{address}")).await;
    assert_eq!(result, Err(Error::Timeout(SHORT)));
}

#[tokio::test]
async fn a_certificate_needs_trust_and_the_right_name() {
    let issued = rcgen::generate_simple_self_signed(["server.localhost".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der());
    #[expect(deprecated, reason = "the provider that cetcd uses")]
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![issued.cert.der().clone()], key.into())
        .unwrap();
    let (acceptor, (listener, address)) = (TlsAcceptor::from(Arc::new(config)), listen().await);
    tokio::spawn(async move {
        loop {
            if let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await {
                respond(&mut stream, HELLO).await;
            }
        }
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    // Every certificate of a bundle is trusted, so the server's comes second.
    let other = rcgen::generate_simple_self_signed(["other.localhost".to_owned()]).unwrap();
    fs::write(&file, other.cert.pem() + &issued.cert.pem()).unwrap();
    let trusting = Options { trust: TrustedCertificates::default().with_ca_file(file.path()).unwrap(), ..options() };

    let url = format!("https://server.localhost:{}", address.port());
    assert_eq!(fetch(trusting.clone(), &url).await.unwrap(), "hello");
    for result in [fetch(options(), &url).await, fetch(trusting, &format!("https://{address}")).await] {
        assert!(matches!(result, Err(Error::Certificate(_))), "{result:?}");
    }
}

#[tokio::test]
async fn https_to_a_plain_server_is_a_tls_error() {
    let (listener, address) = listen().await;
    let _server = tokio::spawn(async move {
        let mut stream = listener.accept().await.unwrap().0;
        stream.write_all(HELLO.as_bytes()).await.unwrap();
        stream
    });
    let result = fetch(options(), &format!("https://{address}")).await;
    assert!(matches!(result, Err(Error::Tls(_))), "{result:?}");
}

#[test]
fn a_ca_file_is_validated() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ca.pem");
    let load = || TrustedCertificates::default().with_ca_file(&path);
    assert!(matches!(load(), Err(CaFileError::Read(_))));
    fs::write(&path, "no certificate").unwrap();
    assert!(load().unwrap().is_empty());
    fs::write(&path, "-----BEGIN CERTIFICATE-----\nAAAA\n").unwrap();
    assert!(matches!(load(), Err(CaFileError::NotPem(_))));
    fs::write(&path, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").unwrap();
    assert!(matches!(load(), Err(CaFileError::InvalidCertificate)));
}

#[tokio::test]
async fn the_blocking_client_works_inside_another_executor() {
    let (url, _) = serve(&[HELLO, HELLO, TRUNCATED]).await;
    let requests = async move {
        let client = blocking::Client::new(options());
        assert_eq!(client.fetch(get(&url)).unwrap().body(), "hello");
        let chunks = || client.send(get(&url)).unwrap().into_body().collect::<Result<Vec<_>, _>>();
        assert_eq!(chunks().unwrap().concat(), b"hello");
        assert!(matches!(chunks(), Err(Error::Other(_))));
    };
    spawn_blocking(|| futures::executor::block_on(requests)).await.unwrap();
}
