//! The audit log: one JSON line for every request that reached an action that changes something.
//!
//! Refusals before that (signature, region, rate) changed nothing and are in the request log; were they here, a
//! stranger could push the records that matter out of the rotated files.

mod chain;
mod file;
mod pending;
mod read;

use std::path::{Path, PathBuf};

use cetcd_api::{ActionInfo, Target};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

use crate::{Context, Error, Outcome};
use chain::Chain;
use file::RotatedFile;

pub use chain::{Checked, check};
pub use pending::{Pending, pending};
pub(crate) use read::{AuditRecord, Wanted, read_back};

/// How many records may wait to be written.
const QUEUE: usize = 4096;

/// The outcome of a request that succeeded.
pub const OK: &str = "OK";

/// The audit log's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditOptions {
    /// The file written to; older ones get `.1`, `.2`, … after their name.
    pub path: PathBuf,
    /// The size at which a file is rotated, in bytes.
    pub max_bytes: u64,
    /// How many files there are at most, the one written to included.
    pub files: u32,
}

impl AuditOptions {
    /// At most 8 files of 16 MiB.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), max_bytes: 16 << 20, files: 8 }
    }
}

/// One line of the audit log.
#[derive(Debug, Serialize)]
pub struct Record<'a> {
    time: jiff::Timestamp,
    request_id: uuid::Uuid,
    account: String,
    user: &'a str,
    /// The name at the time of the request. The user may be renamed or deleted later.
    #[serde(skip_serializing_if = "Option::is_none")]
    user_name: Option<String>,
    secret_id: &'a str,
    /// The name of the session, where the key pair is a temporary one.
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<&'a str>,
    action: &'static str,
    region: &'a str,
    source_ip: std::net::IpAddr,
    /// The statement that allowed it, where the caller is limited by policies. Of a refusal the message says it.
    #[serde(skip_serializing_if = "Option::is_none")]
    decided: Option<String>,
    /// Secrets are replaced; null where the parameters could not be read.
    parameters: Option<&'a Value>,
    /// The ID of the instance that the request created, which is not among its parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    created_instance: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
    /// `OK`, or the error code.
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    milliseconds: u64,
}

impl<'a> Record<'a> {
    /// Describes a request that has finished.
    pub fn new(
        context: &'a Context,
        user_name: Option<String>,
        action: &ActionInfo,
        outcome: &'a Outcome,
        duration: std::time::Duration,
    ) -> Self {
        let (parameters, failure) = (outcome.parameters.as_ref(), outcome.result.as_ref().err());
        Self {
            time: context.now,
            request_id: context.request_id,
            account: owner(context, parameters),
            user: &context.user,
            user_name,
            secret_id: &context.secret_id,
            session: context.access.session().map(|session| session.name.as_str()),
            action: action.name,
            region: &context.region,
            source_ip: context.source_ip,
            decided: parameters.and_then(|parameters| context.allowed_by(parameters)),
            parameters,
            created_instance: created_instance(action, outcome),
            dry_run: outcome.is_dry_run,
            outcome: failure.map_or(OK, |error| error.code().as_str()),
            message: failure.map(|error| error.message(cetcd_api::Language::En).to_owned()),
            milliseconds: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// The record as JSON.
    pub fn line(&self) -> String {
        serde_json::to_string(self).expect("a record has string keys and nothing that JSON cannot hold")
    }
}

/// A record that the audit log did not accept, because its queue is full or closed.
#[derive(Debug, thiserror::Error)]
#[error("the audit log queue is full")]
pub struct NotQueued {
    /// The record, for the caller to log elsewhere.
    pub line: String,
}

fn created_instance(action: &ActionInfo, outcome: &Outcome) -> Option<String> {
    let body = outcome.result.as_ref().ok().filter(|_| matches!(action.target, Target::NewInstance))?;
    Some(serde_json::from_slice::<Value>(body).ok()?["Response"]["InstanceId"].as_str()?.to_owned())
}

/// The account whose log it belongs to. A login elsewhere has none, and is recorded in that of the role.
fn owner(context: &Context, parameters: Option<&Value>) -> String {
    let role = parameters.and_then(|parameters| parameters["RoleArn"].as_str()).filter(|_| context.account.is_empty());
    let account = role.and_then(|role| role.strip_prefix("qcs::cam::uin/")?.split(':').next());
    account.unwrap_or(&context.account).to_owned()
}

enum Message {
    Line(String),
    Flush(oneshot::Sender<()>),
}

/// The way to the one task that writes the log.
#[derive(Debug, Clone)]
pub struct AuditLog {
    queue: mpsc::Sender<Message>,
}

impl AuditLog {
    /// Opens the file and starts the task, which ends when the last of these is dropped.
    pub fn open(options: AuditOptions) -> Result<Self, Error> {
        let path = options.path.clone();
        let failed = |source| Error::Audit { path: path.clone(), source };
        let chain = Chain::resume(&options).map_err(failed)?;
        let file = RotatedFile::open(options).map_err(failed)?;
        let (queue, messages) = mpsc::channel(QUEUE);
        tokio::task::spawn_blocking(move || write(file, chain, messages, &path));
        Ok(Self { queue })
    }

    /// Hands a line over without waiting; gives it back where the queue is full or the task has ended.
    pub fn record(&self, line: String) -> Result<(), NotQueued> {
        self.queue.try_send(Message::Line(line)).map_err(|error| match error.into_inner() {
            Message::Line(line) => NotQueued { line },
            Message::Flush(_) => NotQueued { line: String::new() },
        })
    }

    /// Waits until everything handed over before is written.
    pub async fn flush(&self) {
        let (done, written) = oneshot::channel();
        if self.queue.send(Message::Flush(done)).await.is_ok() {
            let _ = written.await;
        }
    }
}

fn write(mut file: RotatedFile, mut chain: Chain, mut messages: mpsc::Receiver<Message>, path: &Path) {
    let report = |result: std::io::Result<()>, line: &str| {
        if let Err(error) = result {
            tracing::error!(%error, path = %path.display(), line, "cannot write the audit log");
        }
    };
    while let Some(message) = messages.blocking_recv() {
        match message {
            Message::Line(line) => report(file.append(&chain.line(&line)), &line),
            Message::Flush(done) => {
                report(file.sync(), "");
                let _ = done.send(());
            }
        }
    }
    report(file.sync(), "");
}
