//! The control plane's side.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use cetcd_core::{
    EtcdVersion, InstanceId,
    backup::{RestoreFindings, RestoreTest},
    disk::Disk,
    member::{LogPage, LogRange, MemberCertificates, MemberSpec},
    observed::MemberData,
};
use cetcd_runtime::{Error, Members, MembersView, NewData, Placement, PlainSnapshot, Software, Stop};
use futures::TryStreamExt;
use http_body_util::{BodyExt, Full, StreamBody, combinators::BoxBody};
use hyper::{
    Request, Response, StatusCode,
    body::{Frame, Incoming},
    http::request::Builder,
};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{fs::File, sync::broadcast, time::timeout};
use tokio_util::io::ReaderStream;

use crate::{
    certificates,
    protocol::{BEAT, CALL, CHANGES, Call, DATA, MAKE_DATA, MakeData, RESTORE_TEST, TEST},
};

/// How long a connection may take to come about.
const CONNECT: Duration = Duration::from_secs(3);
/// Making data takes at most as long as etcd's tool may.
const MAKING: Duration = Duration::from_secs(35 * 60);
/// How soon an agent that was lost is looked for again.
const AGAIN: Duration = Duration::from_millis(500);
/// How many ends are kept for a receiver.
const KEPT: usize = 4096;

type Body = BoxBody<Bytes, std::io::Error>;

/// The members and the versions of etcd behind an agent.
pub struct RemoteMembers {
    address: SocketAddr,
    client: Client<HttpsConnector<HttpConnector>, Body>,
    changes: broadcast::Sender<InstanceId>,
    /// The instances that were observed: after the agent was away, any of them may have changed.
    observed: Mutex<BTreeSet<InstanceId>>,
}

impl RemoteMembers {
    /// The agent at `address`, which the certificates in `certificates` let in. It need not be there yet.
    pub fn new(address: SocketAddr, certificates: &Path) -> Result<Arc<Self>, crate::Error> {
        let files = certificates::files(certificates);
        let tls = files.client(&files.read()?)?;
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        let connector =
            HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1().wrap_connector(tcp);
        let client = Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector);
        let changes = broadcast::Sender::new(KEPT);
        let members = Arc::new(Self { address, client, changes, observed: Mutex::default() });
        tokio::spawn(follow(Arc::downgrade(&members)));
        Ok(members)
    }

    fn unreachable(&self, reason: impl ToString) -> Error {
        Error::Unreachable { address: self.address.to_string(), reason: reason.to_string() }
    }

    fn request(&self, path: &str) -> Builder {
        Request::builder().uri(format!("https://{}{path}", self.address))
    }

    /// Sends a request; an answer that is none of the agent's is an error.
    async fn ask(&self, request: Result<Request<Body>, hyper::http::Error>) -> Result<Response<Incoming>, Error> {
        let request = request.map_err(|error| self.unreachable(error))?;
        let answer = self.client.request(request).await.map_err(|error| {
            // The outermost only says that a client failed.
            let mut innermost: &dyn std::error::Error = &error;
            while let Some(source) = innermost.source() {
                innermost = source;
            }
            self.unreachable(innermost)
        })?;
        if answer.status() == StatusCode::OK {
            return Ok(answer);
        }
        let status = answer.status();
        let text = answer.into_body().collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
        Err(self.unreachable(format!("{status}: {}", String::from_utf8_lossy(&text))))
    }

    /// The result of a method, as the agent's own runtime had it.
    async fn result<T: DeserializeOwned>(
        &self,
        request: Result<Request<Body>, hyper::http::Error>,
        longest: Duration,
    ) -> Result<T, Error> {
        let result = async {
            let answer = self.ask(request).await?.into_body().collect().await;
            let answer = answer.map_err(|error| self.unreachable(error))?.to_bytes();
            serde_json::from_slice::<Result<T, Error>>(&answer).map_err(|error| self.unreachable(error))?
        };
        let late = |_| self.unreachable(format!("nothing came within {} s", longest.as_secs()));
        timeout(longest, result).await.map_err(late)?
    }

    async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, Error> {
        let body = serde_json::to_vec(&call).map_err(|error| self.unreachable(error))?;
        let body = Full::new(Bytes::from(body)).map_err(|never| match never {}).boxed();
        self.result(self.request(CALL).method("POST").body(body), call.longest()).await
    }

    /// Sends a plain snapshot to `path`, with what is to be done with it in `header`.
    async fn send_snapshot<T: DeserializeOwned>(
        &self,
        path: &str,
        header: &str,
        job: &(impl Serialize + Sync),
        file: &Path,
    ) -> Result<T, Error> {
        let unreadable =
            |error: std::io::Error| Error::Io { doing: format!("read {}", file.display()), source: error.into() };
        let job = serde_json::to_string(job).map_err(|error| self.unreachable(error))?;
        let file = File::open(file).await.map_err(unreadable)?;
        let body = StreamBody::new(ReaderStream::with_capacity(file, 256 * 1024).map_ok(Frame::data)).boxed();
        self.result(self.request(path).method("POST").header(header, job).body(body), MAKING).await
    }

    /// Passes on which instances changed, for as long as the agent says so.
    async fn listen(&self) -> Result<(), Error> {
        let nothing = Full::default().map_err(|never| match never {}).boxed();
        let mut lines = self.ask(self.request(CHANGES).body(nothing)).await?.into_body();
        // From here on no end is missed; those before are found by observing.
        let observed = self.observed.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for instance in observed {
            let _ = self.changes.send(instance);
        }
        let mut rest = Vec::new();
        loop {
            let frame = timeout(BEAT * 3, lines.frame()).await.map_err(|_| self.unreachable("it fell silent"))?;
            let Some(frame) = frame else { return Ok(()) };
            let frame = frame.map_err(|error| self.unreachable(error))?;
            rest.extend_from_slice(frame.data_ref().map_or(&[], |data| &data[..]));
            while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = rest.drain(..=end).collect();
                if let Some(instance) = std::str::from_utf8(&line[..end]).ok().and_then(InstanceId::parse) {
                    // No one may be waiting.
                    let _ = self.changes.send(instance);
                }
            }
        }
    }
}

async fn follow(members: Weak<RemoteMembers>) {
    let mut reported = false;
    while let Some(members) = members.upgrade() {
        match members.listen().await {
            Ok(()) => reported = false,
            Err(error) if !reported => {
                tracing::warn!("{error}; members go on, and are not looked after until it is back");
                reported = true;
            }
            Err(_) => {}
        }
        drop(members);
        tokio::time::sleep(AGAIN).await;
    }
}

#[async_trait]
impl Members for RemoteMembers {
    async fn place(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        subnet_id: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        let (subnet, taken) = (subnet_id.to_owned(), taken.clone());
        self.call(Call::Place { instance: instance.clone(), ordinal, subnet, taken }).await
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        self.call(Call::Ensure(Box::new(spec.clone()))).await
    }

    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        let certificates = Box::new(certificates.clone());
        self.call(Call::PutCertificates { instance: instance.clone(), ordinal, certificates }).await
    }

    async fn stop(&self, instance: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        self.call(Call::Stop { instance: instance.clone(), ordinal, stop }).await
    }

    async fn remove(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.call(Call::Remove { instance: instance.clone(), ordinal }).await
    }

    async fn examine(&self, instance: &InstanceId, ordinal: u32) -> Result<MemberData, Error> {
        self.call(Call::Examine { instance: instance.clone(), ordinal }).await
    }

    async fn log(&self, instance: &InstanceId, ordinal: u32, range: LogRange) -> Result<LogPage, Error> {
        self.call(Call::Log { instance: instance.clone(), ordinal, range }).await
    }

    async fn quarantine(&self, instance: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        self.call(Call::Quarantine { instance: instance.clone(), ordinal, label: label.to_owned() }).await
    }

    async fn drop_quarantined(&self, instance: &InstanceId, name: &str) -> Result<(), Error> {
        self.call(Call::DropQuarantined { instance: instance.clone(), name: name.to_owned() }).await
    }

    async fn make_data(&self, instance: &InstanceId, from: &PlainSnapshot, members: &[NewData]) -> Result<(), Error> {
        let (version, raise_by) = (from.version.clone(), from.raise_by);
        let wanted = MakeData { instance: instance.clone(), version, raise_by, members: members.to_vec() };
        let made = self.send_snapshot(DATA, MAKE_DATA, &wanted, &from.file).await;
        // Used up, as by any runtime.
        if let Err(error) = tokio::fs::remove_file(&from.file).await {
            tracing::warn!(file = %from.file.display(), %error, "the plain snapshot of a restore stays for now");
        }
        made
    }

    async fn swap_data(&self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        self.call(Call::SwapData { instance: instance.clone(), ordinal, token: token.to_owned() }).await
    }

    async fn drop_replaced(&self, instance: &InstanceId) -> Result<(), Error> {
        self.call(Call::DropReplaced { instance: instance.clone() }).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).insert(instance.clone());
        self.call(Call::Observe { instance: instance.clone() }).await
    }

    async fn forget(&self, instance: &InstanceId) -> Result<(), Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).remove(instance);
        self.call(Call::Forget { instance: instance.clone() }).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, Error> {
        self.call(Call::Disks).await
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}

#[async_trait]
impl Software for RemoteMembers {
    async fn has(&self, version: &EtcdVersion) -> Result<bool, Error> {
        self.call(Call::HasVersion(version.clone())).await
    }

    async fn ensure(&self, version: &EtcdVersion) -> Result<(), Error> {
        self.call(Call::EnsureVersion(version.clone())).await
    }

    async fn test_restore(&self, file: &Path, test: &RestoreTest) -> Result<RestoreFindings, Error> {
        self.send_snapshot(TEST, RESTORE_TEST, test, file).await
    }

    async fn raises_revisions(&self, version: &EtcdVersion) -> Result<bool, Error> {
        self.call(Call::RaisesRevisions(version.clone())).await
    }
}
