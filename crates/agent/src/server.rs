//! The agent's server, which runs the control plane's calls on this machine's runtime.

use std::{convert::Infallible, io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use cetcd_core::{
    base::epoch::Epoch,
    recorded::backup::{Replay, RestoreFindings, RestoreTest},
};
use cetcd_pki::tls::{self, CertificateDer};
use cetcd_runtime::{Endpoints, Error, Members, PlainSnapshot, Software};
use futures::stream;
use http_body_util::{BodyExt, Full, Limited, StreamBody, combinators::BoxBody};
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Frame, Incoming},
    service::service_fn,
};
use serde::{Serialize, de::DeserializeOwned};
use tempfile::TempPath;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::{broadcast::error::RecvError, watch},
    time::timeout,
};
use tracing::{info, warn};

use crate::{
    Supervisor, certificates,
    fence::Fence,
    protocol::{
        CALL_PATH, CHANGES_PATH, Call, EPOCH_HEADER, HEARTBEAT_INTERVAL, MAKE_DATA_HEADER, MAKE_DATA_PATH, MakeData,
        REPLAY_JOB_HEADER, REPLAY_PATH, REPLAY_RESULT_HEADER, RESTORE_TEST_HEADER, TEST_RESTORE_PATH, WORKLOAD_EXITED,
        WorkloadCall,
    },
};

/// The maximum number of concurrent connections. Further ones wait.
const MAX_CONNECTIONS: usize = 1024;
/// The maximum size of a call. The largest ones contain one member's certificates, or all addresses in use.
const MAX_CALL_BYTES: usize = 8 << 20;
/// How often the certificates are reloaded, in case they were renewed.
const CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_secs(30);

type Body = BoxBody<Bytes, Infallible>;

/// The runtimes and directories of an agent.
pub struct Agent {
    /// Runs the members of this machine.
    pub members: Arc<dyn Members>,
    /// Serves the endpoints.
    pub endpoints: Arc<dyn Endpoints>,
    /// Restarts the member and the workloads of a pod. `None` on a host, where the control plane does that.
    pub supervisor: Option<Arc<Supervisor>>,
    /// Installs versions of etcd on this machine.
    pub software: Arc<dyn Software>,
    /// The folder with the agent's [`certificates`].
    pub certificates: PathBuf,
    /// The folder for received snapshots, on the same disk as the members' data. It is emptied at startup.
    pub work_dir: PathBuf,
    /// An existing folder for the newest epoch and the journal.
    pub state_dir: PathBuf,
}

/// Serves until `shutdown` completes. The members keep running.
pub async fn serve(
    agent: Agent,
    listener: TcpListener,
    shutdown: impl Future<Output = ()>,
) -> Result<(), crate::Error> {
    let doing = || format!("clear {}", agent.work_dir.display());
    match tokio::fs::remove_dir_all(&agent.work_dir).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(crate::Error::io(doing())(error)),
        _ => {}
    }
    let mut private = tokio::fs::DirBuilder::new();
    private.recursive(true).mode(0o700).create(&agent.work_dir).await.map_err(crate::Error::io(doing()))?;
    let files = certificates::tls_file_paths(&agent.certificates);
    let (renew, config) = watch::channel(Arc::new(files.server_config(&files.read()?)?));
    info!(listen = ?listener.local_addr().ok(), "the agent is serving");
    let (fence, agent) = (Arc::new(Fence::open(&agent.state_dir)?), Arc::new(agent));
    let service_of = move |certificate: &CertificateDer<'_>| {
        cetcd_pki::common_name(certificate).filter(|name| name == certificates::CONTROL_PLANE_COMMON_NAME)?;
        let (agent, fence) = (Arc::clone(&agent), Arc::clone(&fence));
        Some(service_fn(move |request: Request<Incoming>| {
            let is_cancellable = matches!(request.uri().path(), TEST_RESTORE_PATH | REPLAY_PATH);
            let answer = Arc::clone(&agent).handle_request(Arc::clone(&fence), request);
            let failed =
                |error| error_response(StatusCode::INTERNAL_SERVER_ERROR, &format!("the agent failed: {error}"));
            // Run in a separate task, so that a change to a member is not cancelled when the control plane disconnects.
            // Restore tests and replays are cancelled then.
            async move { Ok(if is_cancellable { answer.await } else { tokio::spawn(answer).await.unwrap_or_else(failed) }) }
        }))
    };
    let mut serving = std::pin::pin!(tls::serve(listener, MAX_CONNECTIONS, config, service_of, shutdown));
    while timeout(CERTIFICATE_RELOAD_INTERVAL, &mut serving).await.is_err() {
        match files.read().and_then(|contents| files.server_config(&contents)) {
            Ok(config) => drop(renew.send_replace(Arc::new(config))),
            Err(error) => warn!("cannot reload the agent's certificates, so it keeps the current ones: {error}"),
        }
    }
    Ok(())
}

fn error_response(status: StatusCode, reason: &str) -> Response<Body> {
    let mut response = Response::new(Full::new(Bytes::from(reason.to_owned())).boxed());
    *response.status_mut() = status;
    response
}

/// Encodes a method's result. Even an error is sent with status 200.
fn result_response<T: Serialize>(result: Result<T, Error>) -> Response<Body> {
    match serde_json::to_vec(&result) {
        Ok(text) => Response::new(Full::new(Bytes::from(text)).boxed()),
        Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

/// Parses a header as JSON.
fn json_header<T: DeserializeOwned>(request: &Request<Incoming>, name: &str) -> Option<T> {
    serde_json::from_slice(request.headers().get(name)?.as_bytes()).ok()
}

impl Agent {
    async fn handle_request(self: Arc<Self>, fence: Arc<Fence>, request: Request<Incoming>) -> Response<Body> {
        let epoch = json_header(&request, EPOCH_HEADER);
        if let Some(epoch) = epoch {
            fence.advance_to(epoch).await;
        }
        match (request.method(), request.uri().path()) {
            (&Method::POST, CALL_PATH) => {
                let body = Limited::new(request.into_body(), MAX_CALL_BYTES).collect().await;
                let body = match body {
                    Ok(body) => body.to_bytes(),
                    Err(error) => return error_response(StatusCode::BAD_REQUEST, &error.to_string()),
                };
                match serde_json::from_slice(&body) {
                    Ok(call) => self
                        .dispatch_with_fencing(call, &fence, epoch)
                        .await
                        .unwrap_or_else(|error| result_response::<()>(Err(error))),
                    // Discard the parser's error, because it may quote a key.
                    Err(_) => error_response(
                        StatusCode::BAD_REQUEST,
                        "the agent does not support this call; it may be an older release",
                    ),
                }
            }
            (&Method::POST, MAKE_DATA_PATH) => match json_header(&request, MAKE_DATA_HEADER) {
                Some(wanted) => {
                    result_response(self.stage_restored_data(wanted, request.into_body(), &fence, epoch).await)
                }
                None => error_response(StatusCode::BAD_REQUEST, "the request does not specify which data to create"),
            },
            (&Method::POST, TEST_RESTORE_PATH) => match json_header(&request, RESTORE_TEST_HEADER) {
                Some(test) => result_response(self.test_restore(&test, request.into_body()).await),
                None => error_response(
                    StatusCode::BAD_REQUEST,
                    "the request does not specify the expected snapshot contents",
                ),
            },
            (&Method::POST, REPLAY_PATH) => match json_header(&request, REPLAY_JOB_HEADER) {
                Some(job) => self
                    .replay(&job, request.into_body())
                    .await
                    .unwrap_or_else(|error| result_response::<()>(Err(error))),
                None => error_response(StatusCode::BAD_REQUEST, "the request does not specify what to replay"),
            },
            (&Method::GET, CHANGES_PATH) => self.stream_changes(),
            _ => error_response(StatusCode::NOT_FOUND, "not found"),
        }
    }

    async fn dispatch_with_fencing(
        &self,
        call: Call,
        fence: &Fence,
        epoch: Option<Epoch>,
    ) -> Result<Response<Body>, Error> {
        let Some(change) = call.journal_entry() else { return Ok(self.dispatch(call).await) };
        let _term = fence.admit(epoch, &change).await?;
        let _intent = match &self.supervisor {
            Some(supervisor) => supervisor.update_intent(&call).await,
            None => None,
        };
        Ok(self.dispatch(call).await)
    }

    async fn dispatch(&self, call: Call) -> Response<Body> {
        let Self { members, endpoints, software, .. } = self;
        match call {
            Call::Place { instance, ordinal, subnet, taken } => {
                result_response(members.find_address(&instance, ordinal, &subnet, &taken).await)
            }
            Call::Ensure(spec) => result_response(members.ensure(&spec).await),
            Call::PutCertificates { instance, ordinal, certificates } => {
                result_response(members.put_certificates(&instance, ordinal, &certificates).await)
            }
            Call::Stop { instance, ordinal, stop } => result_response(members.stop(&instance, ordinal, stop).await),
            Call::Remove { instance, ordinal } => result_response(members.remove(&instance, ordinal).await),
            Call::V2Data { instance, ordinal } => result_response(members.find_v2_data(&instance, ordinal).await),
            Call::Examine { instance, ordinal } => result_response(members.examine_data_dir(&instance, ordinal).await),
            Call::Inspect { instance, ordinal } => result_response(members.inspect_process(&instance, ordinal).await),
            Call::ReadStoredData { instance, ordinal } => {
                result_response(members.read_stored_data(&instance, ordinal).await)
            }
            Call::ReadDatabase { instance, ordinal, offset } => {
                result_response(members.read_database(&instance, ordinal, offset).await)
            }
            Call::RemoveLeftovers { instance, ordinal } => {
                result_response(members.remove_defrag_leftovers(&instance, ordinal).await)
            }
            Call::Log { instance, ordinal, range } => {
                result_response(members.read_log(&instance, ordinal, range).await)
            }
            Call::Quarantine { instance, ordinal, label } => {
                result_response(members.quarantine(&instance, ordinal, &label).await)
            }
            Call::DropQuarantined { instance, name } => {
                result_response(members.drop_quarantined(&instance, &name).await)
            }
            Call::SwapData { instance, ordinal, token } => {
                result_response(members.swap_in_staged_data(&instance, ordinal, &token).await)
            }
            Call::DropStaged { instance, ordinal } => result_response(members.drop_staged(&instance, ordinal).await),
            Call::DropReplaced { instance } => result_response(members.drop_replaced(&instance).await),
            Call::Observe { instance } => result_response(members.observe(&instance).await),
            Call::Forget { instance } => result_response(members.clean_up_instance(&instance).await),
            Call::Site { spec, subnet } => result_response(members.standalone_setup(&spec, &subnet).await),
            Call::Release { instance } => result_response(members.release(&instance).await),
            Call::Disks => result_response(members.disks().await),
            Call::HasVersion(version) => result_response(software.is_installed(&version).await),
            Call::EnsureVersion(version) => result_response(software.ensure(&version).await),
            Call::RaisesRevisions(version) => result_response(software.supports_revision_bump(&version).await),
            Call::PlaceEndpoint { subnet, taken } => result_response(endpoints.find_address(&subnet, &taken).await),
            Call::PlacePublic { wanted, taken } => {
                result_response(endpoints.find_public_address(&wanted, &taken).await)
            }
            Call::EnsureEndpoint(spec) => result_response(endpoints.ensure(&spec).await),
            Call::Pause { instance, longest, leaving } => {
                result_response(endpoints.pause(&instance, longest, leaving).await)
            }
            Call::Resume { instance } => result_response(endpoints.resume(&instance).await),
            Call::EndConnections { instance, revocations } => {
                result_response(endpoints.close_connections(&instance, revocations).await)
            }
            Call::RemoveEndpoint { instance } => result_response(endpoints.remove(&instance).await),
            Call::ObserveEndpoint { instance } => result_response(endpoints.observe(&instance).await),
            Call::Clients { instance, part } => result_response(endpoints.clients(&instance, part).await),
            Call::Traffic => result_response(Ok(endpoints.traffic())),
            Call::Workload(call) => self.dispatch_workload_call(call).await,
        }
    }

    async fn dispatch_workload_call(&self, call: WorkloadCall) -> Response<Body> {
        let Some(supervisor) = &self.supervisor else { return result_response::<()>(Err(Error::NoWorkloads)) };
        let workloads = supervisor.workloads();
        match call {
            WorkloadCall::Ensure(spec) => result_response(workloads.ensure(&spec).await),
            WorkloadCall::Observe(id) => result_response(workloads.observe(&id).await),
            WorkloadCall::Stop(id) => result_response(workloads.stop(&id).await),
            WorkloadCall::Remove(id) => result_response(workloads.remove(&id).await),
        }
    }

    /// Writes an uploaded snapshot to a temporary file beside the members' data.
    async fn receive_snapshot(&self, mut body: Incoming) -> Result<TempPath, Error> {
        let file = tempfile::Builder::new().suffix(".db").tempfile_in(&self.work_dir);
        let failed = |error: io::Error| Error::Io {
            doing: format!("write a snapshot to {}", self.work_dir.display()),
            source: error.into(),
        };
        // Dropping `path` deletes the file, unless it was consumed.
        let (file, path) = file.map_err(failed)?.into_parts();
        let mut file = tokio::fs::File::from_std(file);
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| failed(io::Error::other(error)))?;
            if let Some(data) = frame.data_ref() {
                // The member is serving from the same volume, and the snapshot's size is not known in advance.
                cetcd_host::files::require_free_space(&self.work_dir, data.len() as u64)
                    .map_err(Error::from_space_check)?;
                file.write_all(data).await.map_err(failed)?;
            }
        }
        file.flush().await.map_err(failed)?;
        Ok(path)
    }

    async fn test_restore(&self, test: &RestoreTest, body: Incoming) -> Result<RestoreFindings, Error> {
        self.software.test_restore(&self.receive_snapshot(body).await?, test).await
    }

    /// Responds with the replayed database. A read error cuts the body short, which the caller detects by its size.
    async fn replay(&self, job: &Replay, body: Incoming) -> Result<Response<Body>, Error> {
        let failed =
            |error: io::Error| Error::Io { doing: "send the replayed database".to_owned(), source: error.into() };
        let path = self.receive_snapshot(body).await?;
        let replayed = self.software.replay(&path, job).await?;
        let replayed = serde_json::to_string(&replayed).map_err(|error| failed(error.into()))?;
        let parts = stream::unfold(tokio::fs::File::open(&path).await.map_err(failed)?, |mut file| async move {
            let mut part = Vec::with_capacity(256 << 10);
            file.read_buf(&mut part).await.ok().filter(|count| *count > 0)?;
            Some((Ok(Frame::data(Bytes::from(part))), file))
        });
        let response = Response::builder().header(REPLAY_RESULT_HEADER, replayed).body(StreamBody::new(parts).boxed());
        response.map_err(|error| failed(io::Error::other(error)))
    }

    async fn stage_restored_data(
        &self,
        wanted: MakeData,
        body: Incoming,
        fence: &Fence,
        epoch: Option<Epoch>,
    ) -> Result<(), Error> {
        let path = self.receive_snapshot(body).await?;
        let MakeData { instance, version, raise_by, members } = wanted;
        // Take the fence only after the upload, so that a leader that stalls while sending cannot block its successor.
        let _term = fence.admit(epoch, &format!("make-data {instance}")).await?;
        let from = PlainSnapshot { file: path.to_path_buf(), version, raise_by };
        self.members.stage_restored_data(&instance, &from, &members).await
    }

    /// Streams a line for each instance in which a process exits. The stream closes if a notification was missed, and
    /// the control plane then observes all instances.
    fn stream_changes(&self) -> Response<Body> {
        let workloads = self.supervisor.as_ref().map(|supervisor| supervisor.workloads().changes());
        let receivers = ([self.members.changes(), self.endpoints.changes()], workloads);
        let lines = stream::unfold(receivers, |(mut changes, mut workloads)| async move {
            let line = tokio::select! {
                next = timeout(HEARTBEAT_INTERVAL, cetcd_runtime::next_change(&mut changes)) => match next {
                    Ok(Ok(instance)) => format!("{instance}\n"),
                    Err(_) => "\n".to_owned(),
                    Ok(Err(RecvError::Lagged(_) | RecvError::Closed)) => return None,
                },
                Some(()) = async { workloads.as_mut()?.changed().await.ok() } => format!("{WORKLOAD_EXITED}\n"),
            };
            Some((Ok(Frame::data(Bytes::from(line))), (changes, workloads)))
        });
        Response::new(StreamBody::new(lines).boxed())
    }
}
