//! The control plane's client for an agent.

mod contract;
mod replay;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use bytes::Bytes;
use cetcd_core::{InstanceId, base::epoch::Leadership};
use cetcd_runtime::{Error, NewData, PlainSnapshot, Traffic};
use futures::TryStreamExt;
use http_body_util::{BodyExt, Full, StreamBody, combinators::BoxBody};
use hyper::{
    Request, Response, StatusCode,
    body::{Frame, Incoming},
    http::request::Builder,
};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use rustls::{ClientConfig, pki_types::ServerName};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    fs::File,
    sync::{broadcast, watch},
    time::timeout,
};
use tokio_util::io::ReaderStream;

use crate::{
    certificates,
    protocol::{
        CALL_PATH, CHANGES_PATH, Call, EPOCH_HEADER, MAKE_DATA_HEADER, MAKE_DATA_PATH, MakeData, WORKLOAD_EXITED,
    },
};

/// The timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a request that restores a snapshot. It must cover the timeout of etcd's restore tool.
const RESTORE_TIMEOUT: Duration = Duration::from_mins(35);
/// The delay before reconnecting to an agent that was lost.
const RECONNECT_DELAY: Duration = Duration::from_millis(250);
/// The number of exit notifications buffered per receiver.
const CHANNEL_CAPACITY: usize = 4096;
/// The heartbeat timeout for the agent of a host. It is long because no other machine can take over anyway.
const HOST_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15);
/// How often the traffic of the agent's endpoints is polled.
const TRAFFIC_POLL_INTERVAL: Duration = Duration::from_secs(2);

type Body = BoxBody<Bytes, std::io::Error>;

/// The settings for connecting to an agent.
pub struct Target {
    /// Where it listens.
    pub address: SocketAddr,
    /// The name that its certificate must be valid for.
    pub name: ServerName<'static>,
    /// The TLS configuration, with the CA and our client certificate.
    pub tls: ClientConfig,
    /// The agent counts as lost after this long without a heartbeat. Use at least one second.
    pub timeout: Duration,
    /// Provides the epoch to send with each call.
    pub leadership: Arc<dyn Leadership>,
    /// Receives each instance in which a process exits, and all observed instances when the agent is lost or returns.
    pub changes: broadcast::Sender<InstanceId>,
}

/// The members, endpoints and versions of etcd behind an agent.
pub struct AgentClient {
    address: SocketAddr,
    client: Client<HttpsConnector<HttpConnector>, Body>,
    leadership: Arc<dyn Leadership>,
    changes: broadcast::Sender<InstanceId>,
    /// The instances observed so far. Any of them may have changed while the agent was unreachable.
    observed: Mutex<BTreeSet<InstanceId>>,
    /// The reason why the heartbeat is missing, or `None` while it arrives.
    lost: watch::Sender<Option<Error>>,
    traffic: Mutex<BTreeMap<InstanceId, Traffic>>,
    workload_changes: watch::Sender<u64>,
}

impl AgentClient {
    /// Creates a client for the host's agent at `address`, with the certificates in the folder `certificates`. The
    /// agent need not be running yet.
    pub fn for_host_agent(
        address: SocketAddr,
        certificates: &Path,
        leadership: Arc<dyn Leadership>,
    ) -> Result<Arc<Self>, crate::Error> {
        let files = certificates::tls_file_paths(certificates);
        let (tls, changes) = (files.client_config(&files.read()?)?, broadcast::Sender::new(CHANNEL_CAPACITY));
        let remote = Self::new(Target {
            address,
            name: address.ip().into(),
            tls,
            timeout: HOST_HEARTBEAT_TIMEOUT,
            leadership,
            changes,
        });
        cetcd_driver::spawn(poll_traffic(Arc::downgrade(&remote)));
        Ok(remote)
    }

    /// Creates a client for any agent, and follows its heartbeat until the client is dropped.
    pub fn new(target: Target) -> Arc<Self> {
        let Target { address, name, tls, timeout, leadership, changes } = target;
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only();
        let connector =
            connector.with_server_name_resolver(FixedServerNameResolver::new(name)).enable_http1().wrap_connector(tcp);
        let client = Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector);
        let (observed, traffic, lost) = (Mutex::default(), Mutex::default(), watch::Sender::new(None));
        let workload_changes = watch::Sender::new(0);
        let remote = Arc::new(Self { address, client, leadership, changes, observed, lost, traffic, workload_changes });
        cetcd_driver::spawn(follow_heartbeat(Arc::downgrade(&remote), timeout));
        remote
    }

    /// Fails while the agent's heartbeat is missing, because a call would only time out.
    pub fn require_heartbeat(&self) -> Result<(), Error> {
        self.lost.borrow().clone().map_or(Ok(()), Err)
    }

    /// Sends a snapshot for the agent to restore into staged data. The file is kept for other agents.
    pub async fn stage_snapshot(
        &self,
        instance: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let (version, raise_by) = (from.version.clone(), from.raise_by);
        let wanted = MakeData { instance: instance.clone(), version, raise_by, members: members.to_vec() };
        self.send_snapshot(MAKE_DATA_PATH, MAKE_DATA_HEADER, &wanted, &from.file).await
    }

    fn unreachable_error(&self, reason: impl ToString) -> Error {
        Error::Unreachable { address: self.address.to_string(), reason: reason.to_string() }
    }

    fn request(&self, path: &str) -> Builder {
        Request::builder().uri(format!("https://{}{path}", self.address))
    }

    fn post(&self, path: &str) -> Builder {
        let request = self.request(path).method("POST");
        match self.leadership.epoch().and_then(|epoch| serde_json::to_string(&epoch).ok()) {
            Some(epoch) => request.header(EPOCH_HEADER, epoch),
            None => request,
        }
    }

    /// Sends a request. Any status other than 200 is an error, because the agent reports a method's error in the body.
    async fn send_request(
        &self,
        request: Result<Request<Body>, hyper::http::Error>,
    ) -> Result<Response<Incoming>, Error> {
        let request = request.map_err(|error| self.unreachable_error(error))?;
        let answer = self.client.request(request).await.map_err(|error| {
            // Report the innermost error. The outermost one says only that the client failed.
            let mut innermost: &dyn std::error::Error = &error;
            while let Some(source) = innermost.source() {
                innermost = source;
            }
            self.unreachable_error(innermost)
        })?;
        if answer.status() == StatusCode::OK {
            return Ok(answer);
        }
        let status = answer.status();
        let text = answer.into_body().collect().await.map_or_default(http_body_util::Collected::to_bytes);
        Err(self.unreachable_error(format!("{status}: {}", String::from_utf8_lossy(&text))))
    }

    /// Sends a request, and returns the result of the method in the agent's runtime.
    async fn send_and_decode<T: DeserializeOwned>(
        &self,
        request: Result<Request<Body>, hyper::http::Error>,
        longest: Duration,
    ) -> Result<T, Error> {
        self.with_timeout_and_heartbeat(longest, async { self.decode(self.send_request(request).await?).await }).await
    }

    async fn decode<T: DeserializeOwned>(&self, response: Response<Incoming>) -> Result<T, Error> {
        let body = response.into_body().collect().await.map_err(|error| self.unreachable_error(error))?.to_bytes();
        serde_json::from_slice::<Result<T, Error>>(&body).map_err(|error| self.unreachable_error(error))?
    }

    /// Fails after `longest`, or when the agent's heartbeat stops.
    async fn with_timeout_and_heartbeat<T>(
        &self,
        longest: Duration,
        result: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let late = |_| self.unreachable_error(format!("no response within {} s", longest.as_secs()));
        let mut lost = self.lost.subscribe();
        let is_lost = async { while lost.changed().await.is_ok() && lost.borrow().is_none() {} };
        tokio::select! {
            biased;
            result = timeout(longest, result) => result.map_err(late)?,
            () = is_lost => {
                self.require_heartbeat()?;
                Err(self.unreachable_error("the connection was lost during the request"))
            }
        }
    }

    async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, Error> {
        let body = serde_json::to_vec(&call).map_err(|error| self.unreachable_error(error))?;
        let body = Full::new(Bytes::from(body)).map_err(|never| match never {}).boxed();
        self.send_and_decode(self.post(CALL_PATH).body(body), call.timeout()).await
    }

    /// Uploads a plain snapshot to `path`, with `job` as JSON in `header`.
    async fn send_snapshot<T: DeserializeOwned>(
        &self,
        path: &str,
        header: &str,
        job: &(impl Serialize + Sync),
        file: &Path,
    ) -> Result<T, Error> {
        let request = self.build_upload_request(path, header, job, file).await?;
        self.send_and_decode(Ok(request), RESTORE_TIMEOUT).await
    }

    async fn build_upload_request(
        &self,
        path: &str,
        header: &str,
        job: &(impl Serialize + Sync),
        file: &Path,
    ) -> Result<Request<Body>, Error> {
        let unreadable =
            |error: std::io::Error| Error::Io { doing: format!("read {}", file.display()), source: error.into() };
        let job = serde_json::to_string(job).map_err(|error| self.unreachable_error(error))?;
        let file = File::open(file).await.map_err(unreadable)?;
        let body = StreamBody::new(ReaderStream::with_capacity(file, 256 * 1024).map_ok(Frame::data)).boxed();
        self.post(path).header(header, job).body(body).map_err(|error| self.unreachable_error(error))
    }

    /// Records that the agent was lost or is connected, and triggers an observation of all its instances.
    ///
    /// The heartbeat stream reports only the exits that happen after it was opened. The observations find the earlier
    /// ones.
    fn set_lost(&self, why: Option<Error>) {
        let is_lost = why.is_some();
        let is_news = self.lost.send_if_modified(|lost| std::mem::replace(lost, why).is_some() != is_lost);
        if is_news || !is_lost {
            self.workload_changes.send_modify(|count| *count += 1);
            for instance in self.observed.lock().unwrap_or_else(PoisonError::into_inner).iter() {
                // There may be no receiver.
                let _ = self.changes.send(instance.clone());
            }
        }
    }

    /// Forwards the agent's change notifications, until the stream stops or nothing else references this client.
    async fn forward_changes(self: &Arc<Self>, longest: Duration) -> Result<(), Error> {
        let late = |_| self.unreachable_error("its heartbeat timed out");
        let nothing = Full::default().map_err(|never| match never {}).boxed();
        let mut lines = timeout(longest, self.send_request(self.request(CHANGES_PATH).body(nothing)))
            .await
            .map_err(late)??
            .into_body();
        self.set_lost(None);
        let mut rest = Vec::new();
        while Arc::strong_count(self) > 1
            && let Some(frame) = timeout(longest, lines.frame()).await.map_err(late)?
        {
            let frame = frame.map_err(|error| self.unreachable_error(error))?;
            rest.extend_from_slice(frame.data_ref().map_or(&[], |data| &data[..]));
            while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = rest.drain(..=end).collect();
                if let Some(instance) = std::str::from_utf8(&line[..end]).ok().and_then(InstanceId::parse) {
                    let _ = self.changes.send(instance);
                } else if line[..end] == *WORKLOAD_EXITED.as_bytes() {
                    self.workload_changes.send_modify(|count| *count += 1);
                }
            }
        }
        Ok(())
    }
}

async fn follow_heartbeat(remote: Weak<AgentClient>, longest: Duration) {
    while let Some(remote) = remote.upgrade() {
        if let Err(error) = remote.forward_changes(longest).await {
            if remote.require_heartbeat().is_ok() {
                tracing::info!("{error}");
            }
            remote.set_lost(Some(error));
        }
        drop(remote);
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

async fn poll_traffic(remote: Weak<AgentClient>) {
    while let Some(remote) = remote.upgrade() {
        let traffic = remote.call(Call::Traffic).await.unwrap_or_default();
        *remote.traffic.lock().unwrap_or_else(PoisonError::into_inner) = traffic;
        drop(remote);
        tokio::time::sleep(TRAFFIC_POLL_INTERVAL).await;
    }
}
