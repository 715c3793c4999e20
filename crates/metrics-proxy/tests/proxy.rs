//! Tests which certificate may read which member's metrics, with the real proxy and fake members.
#![allow(clippy::unwrap_used, missing_docs)]

use std::{
    fs,
    net::{IpAddr, SocketAddr, TcpListener},
    path::Path,
    sync::Arc,
    time::Duration,
};

use cetcd_metrics_proxy::{CA_FILE, CERTIFICATE_FILE, KEY_FILE, LISTEN_FILE, Options, run};
use cetcd_pki::{Authority, CA_LIFETIME, LEAF_LIFETIME, LeafRequest};
use jiff::Timestamp;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UnixListener},
};
use tokio_rustls::TlsConnector;

const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

struct Proxy {
    folder: TempDir,
    authority: Authority,
    listen: SocketAddr,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Proxy {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::create("metrics", Timestamp::now(), CA_LIFETIME).unwrap();
        give(folder.path(), &authority);
        let listen = TcpListener::bind((HERE, 0)).unwrap().local_addr().unwrap();
        fs::write(folder.path().join(LISTEN_FILE), listen.to_string()).unwrap();
        let mut options = Options::new(folder.path(), folder.path().join("members"));
        options.refresh = Duration::from_millis(10);
        let task = tokio::spawn(async move { run(options, std::future::pending()).await.unwrap() });
        while TcpStream::connect(listen).await.is_err() {
            tokio::task::yield_now().await;
        }
        Self { folder, authority, listen, task }
    }

    /// Starts a fake member in its usual folder. It responds with the request's path and `text`.
    fn member(&self, instance: &str, ordinal: u32, text: &'static str) {
        let folder = self.folder.path().join("members").join(instance).join(ordinal.to_string());
        fs::create_dir_all(&folder).unwrap();
        let listener = UnixListener::bind(folder.join("metrics:0")).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let read = stream.read(&mut request).await.unwrap();
                let line = String::from_utf8_lossy(&request[..read]).lines().next().unwrap().to_owned();
                let body = format!("{text} {line}");
                let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close";
                let answer = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
    }

    /// Requests `path` with a certificate from `issuer` for `name`, or without one, and returns the response.
    async fn ask(&self, issuer: Option<&Authority>, name: &str, path: &str) -> std::io::Result<String> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.cert_pem().as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(cetcd_pki::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots);
        let config = match issuer {
            None => config.with_no_client_auth(),
            Some(issuer) => {
                let leaf = issuer.issue_client(name, Timestamp::now(), LEAF_LIFETIME).unwrap();
                let chain = vec![CertificateDer::from_pem_slice(leaf.cert_pem.as_bytes()).unwrap()];
                let key = PrivateKeyDer::from_pem_slice(leaf.key_pem.as_bytes()).unwrap();
                config.with_client_auth_cert(chain, key).unwrap()
            }
        };
        let stream = TcpStream::connect(self.listen).await?;
        let mut stream = TlsConnector::from(Arc::new(config)).connect(ServerName::from(HERE), stream).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    }
}

fn give(folder: &Path, authority: &Authority) {
    let leaf = authority.issue_server(&LeafRequest::new(Timestamp::now()).ips([HERE])).unwrap();
    fs::write(folder.join(KEY_FILE), leaf.key_pem.as_bytes()).unwrap();
    fs::write(folder.join(CERTIFICATE_FILE), leaf.cert_pem).unwrap();
    fs::write(folder.join(CA_FILE), authority.cert_pem()).unwrap();
}

#[tokio::test]
async fn a_certificate_reads_the_metrics_of_its_instance_and_of_no_other() {
    let proxy = Proxy::start().await;
    proxy.member("etcd-aaaaaaaa", 2, "one");
    proxy.member("etcd-bbbbbbbb", 0, "other");
    let ask = async |path| proxy.ask(Some(&proxy.authority), "etcd-aaaaaaaa", path).await.unwrap();
    let answer = ask("/etcd-aaaaaaaa/2/metrics").await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert!(answer.contains("text/plain; version=0.0.4") && answer.ends_with("one GET /metrics HTTP/1.1"), "{answer}");
    for (path, status) in [
        ("/etcd-bbbbbbbb/0/metrics", "403 Forbidden"),
        ("/etcd-aaaaaaaa/2/v3/kv/put", "404 Not Found"),
        ("/metrics", "404 Not Found"),
        ("/etcd-aaaaaaaa/0/metrics", "502 Bad Gateway"),
    ] {
        let answer = ask(path).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}\r\n")), "{path}: {answer}");
    }
}

#[tokio::test]
async fn a_client_without_a_certificate_or_with_one_of_another_ca_is_not_let_in() {
    let proxy = Proxy::start().await;
    proxy.member("etcd-aaaaaaaa", 0, "one");
    let other = Authority::create("metrics", Timestamp::now(), CA_LIFETIME).unwrap();
    for issuer in [None, Some(&other)] {
        let answer = proxy.ask(issuer, "etcd-aaaaaaaa", "/etcd-aaaaaaaa/0/metrics").await;
        assert!(answer.is_err(), "{answer:?}");
    }
    let of_no_instance = proxy.ask(Some(&proxy.authority), "root", "/etcd-aaaaaaaa/0/metrics").await;
    assert!(of_no_instance.is_err() || of_no_instance.unwrap().is_empty());
}

#[tokio::test]
async fn files_that_change_count_for_the_next_connection_and_bad_ones_do_not() {
    let mut proxy = Proxy::start().await;
    proxy.member("etcd-aaaaaaaa", 0, "one");
    let next = Authority::create("metrics", Timestamp::now(), CA_LIFETIME).unwrap();
    give(proxy.folder.path(), &next);
    let former = std::mem::replace(&mut proxy.authority, next);
    let path = "/etcd-aaaaaaaa/0/metrics";
    while proxy.ask(Some(&proxy.authority), "etcd-aaaaaaaa", path).await.is_err() {}
    assert!(proxy.ask(Some(&former), "etcd-aaaaaaaa", path).await.is_err());
    fs::write(proxy.folder.path().join(KEY_FILE), "half a").unwrap();
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(proxy.ask(Some(&proxy.authority), "etcd-aaaaaaaa", path).await.is_ok());
}
