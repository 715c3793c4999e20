//! The agent's side: does for the control plane what a runtime of this machine can.

use std::{convert::Infallible, io, path::PathBuf, sync::Arc};

use bytes::Bytes;
use cetcd_core::backup::{RestoreFindings, RestoreTest};
use cetcd_pki::tls::{self, CertificateDer};
use cetcd_runtime::{Error, Members, PlainSnapshot, Software};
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
    io::AsyncWriteExt,
    net::TcpListener,
    sync::{broadcast::error::RecvError, watch},
    time::timeout,
};
use tracing::info;

use crate::{
    certificates,
    protocol::{BEAT, CALL, CHANGES, Call, DATA, MAKE_DATA, MakeData, RESTORE_TEST, TEST},
};

/// Connections at a time; more wait.
const MOST_CONNECTIONS: usize = 1024;
/// A call has the certificates of one member at most, or all addresses that are taken.
const MOST_BYTES: usize = 8 << 20;

type Body = BoxBody<Bytes, Infallible>;

/// What an agent stands on.
pub struct Agent {
    /// Runs the members of this machine.
    pub members: Arc<dyn Members>,
    /// Brings versions of etcd to this machine.
    pub software: Arc<dyn Software>,
    /// Its side of the [`certificates`].
    pub certificates: PathBuf,
    /// Where snapshots are that become data, on the disk of the members' data. Nothing else may be there.
    pub work_dir: PathBuf,
}

/// Serves until `shutdown` is ready. Members go on.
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
    let files = certificates::files(&agent.certificates);
    let (_, config) = watch::channel(Arc::new(files.server(&files.read()?)?));
    info!(listen = ?listener.local_addr().ok(), "the agent serves");
    let agent = Arc::new(agent);
    let service_of = move |_: &CertificateDer<'_>| {
        let agent = Arc::clone(&agent);
        Some(service_fn(move |request: Request<Incoming>| {
            let gives_way = request.uri().path() == TEST;
            let answer = Arc::clone(&agent).answer(request);
            let failed = |error| refused(StatusCode::INTERNAL_SERVER_ERROR, &format!("the agent failed: {error}"));
            // By a task: what was begun on a member is not cut off where the control plane no longer waits for it.
            async move { Ok(if gives_way { answer.await } else { tokio::spawn(answer).await.unwrap_or_else(failed) }) }
        }))
    };
    tls::serve(listener, MOST_CONNECTIONS, config, service_of, shutdown).await;
    Ok(())
}

fn refused(status: StatusCode, reason: &str) -> Response<Body> {
    let mut response = Response::new(Full::new(Bytes::from(reason.to_owned())).boxed());
    *response.status_mut() = status;
    response
}

/// A result for the control plane, which is no failure of this conversation whatever it is.
fn result<T: Serialize>(result: Result<T, Error>) -> Response<Body> {
    match serde_json::to_vec(&result) {
        Ok(text) => Response::new(Full::new(Bytes::from(text)).boxed()),
        Err(error) => refused(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

/// What is to be done with the snapshot in the request's body.
fn job<T: DeserializeOwned>(request: &Request<Incoming>, header: &str) -> Option<T> {
    serde_json::from_slice(request.headers().get(header)?.as_bytes()).ok()
}

impl Agent {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        match (request.method(), request.uri().path()) {
            (&Method::POST, CALL) => {
                let body = Limited::new(request.into_body(), MOST_BYTES).collect().await;
                let body = match body {
                    Ok(body) => body.to_bytes(),
                    Err(error) => return refused(StatusCode::BAD_REQUEST, &error.to_string()),
                };
                match serde_json::from_slice(&body) {
                    Ok(call) => self.call(call).await,
                    // What it says may quote a key.
                    Err(_) => refused(StatusCode::BAD_REQUEST, "this agent does not know that call; is it older?"),
                }
            }
            (&Method::POST, DATA) => match job(&request, MAKE_DATA) {
                Some(wanted) => result(self.make_data(wanted, request.into_body()).await),
                None => refused(StatusCode::BAD_REQUEST, "it does not say what data is to be made"),
            },
            (&Method::POST, TEST) => match job(&request, RESTORE_TEST) {
                Some(test) => result(self.test_restore(&test, request.into_body()).await),
                None => refused(StatusCode::BAD_REQUEST, "it does not say what the snapshot has to hold"),
            },
            (&Method::GET, CHANGES) => self.changes(),
            _ => refused(StatusCode::NOT_FOUND, "there is nothing here"),
        }
    }

    async fn call(&self, call: Call) -> Response<Body> {
        let (members, software) = (&self.members, &self.software);
        match call {
            Call::Place { instance, ordinal, subnet, taken } => {
                result(members.place(&instance, ordinal, &subnet, &taken).await)
            }
            Call::Ensure(spec) => result(members.ensure(&spec).await),
            Call::PutCertificates { instance, ordinal, certificates } => {
                result(members.put_certificates(&instance, ordinal, &certificates).await)
            }
            Call::Stop { instance, ordinal, stop } => result(members.stop(&instance, ordinal, stop).await),
            Call::Remove { instance, ordinal } => result(members.remove(&instance, ordinal).await),
            Call::Examine { instance, ordinal } => result(members.examine(&instance, ordinal).await),
            Call::Log { instance, ordinal, range } => result(members.log(&instance, ordinal, range).await),
            Call::Quarantine { instance, ordinal, label } => {
                result(members.quarantine(&instance, ordinal, &label).await)
            }
            Call::DropQuarantined { instance, name } => result(members.drop_quarantined(&instance, &name).await),
            Call::SwapData { instance, ordinal, token } => result(members.swap_data(&instance, ordinal, &token).await),
            Call::DropReplaced { instance } => result(members.drop_replaced(&instance).await),
            Call::Observe { instance } => result(members.observe(&instance).await),
            Call::Forget { instance } => result(members.forget(&instance).await),
            Call::Disks => result(members.disks().await),
            Call::HasVersion(version) => result(software.has(&version).await),
            Call::EnsureVersion(version) => result(software.ensure(&version).await),
            Call::RaisesRevisions(version) => result(software.raises_revisions(&version).await),
        }
    }

    /// Keeps a snapshot beside the members' data.
    async fn receive(&self, mut body: Incoming) -> Result<TempPath, Error> {
        let file = tempfile::Builder::new().suffix(".db").tempfile_in(&self.work_dir);
        let failed = |error: io::Error| Error::Io {
            doing: format!("write a snapshot to {}", self.work_dir.display()),
            source: error.into(),
        };
        // Removed with this, where nothing used it up.
        let (file, path) = file.map_err(failed)?.into_parts();
        let mut file = tokio::fs::File::from_std(file);
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| failed(io::Error::other(error)))?;
            if let Some(data) = frame.data_ref() {
                file.write_all(data).await.map_err(failed)?;
            }
        }
        file.flush().await.map_err(failed)?;
        Ok(path)
    }

    async fn test_restore(&self, test: &RestoreTest, body: Incoming) -> Result<RestoreFindings, Error> {
        self.software.test_restore(&self.receive(body).await?, test).await
    }

    async fn make_data(&self, wanted: MakeData, body: Incoming) -> Result<(), Error> {
        let path = self.receive(body).await?;
        let MakeData { instance, version, raise_by, members } = wanted;
        let from = PlainSnapshot { file: path.to_path_buf(), version, raise_by };
        self.members.make_data(&instance, &from, &members).await
    }

    /// A line for each instance of which a process ends. It ends where one was missed: then the control plane observes all.
    fn changes(&self) -> Response<Body> {
        let lines = stream::unfold(self.members.changes(), |mut changes| async {
            let line = match timeout(BEAT, changes.recv()).await {
                Ok(Ok(instance)) => format!("{instance}\n"),
                Err(_) => "\n".to_owned(),
                Ok(Err(RecvError::Lagged(_) | RecvError::Closed)) => return None,
            };
            Some((Ok(Frame::data(Bytes::from(line))), changes))
        });
        Response::new(StreamBody::new(lines).boxed())
    }
}
