//! Asking whichever member of the cluster answers.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

use cetcd_store::{Error, Result, Trouble};
use etcd_client::{Certificate, Client, ConnectOptions, GetOptions, GetResponse, Identity, ResponseHeader, TlsOptions};
use jiff::Timestamp;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tonic::Code;

use crate::Options;

/// How long one member may take for an answer.
const ATTEMPT: Duration = Duration::from_millis(1500);
/// How long members are tried: longer than two elections.
const ALL_ATTEMPTS: Duration = Duration::from_secs(6);
/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// The largest answer.
pub(crate) const MOST_BYTES: usize = 256 << 20;

/// What a member said: what was asked for, or a refusal that no other member would lift.
pub(crate) type Answer<T> = Result<T, etcd_client::Error>;

/// The members, and what is known of them.
pub(crate) struct Cluster {
    name: String,
    clients: Vec<Client>,
    /// Counts the moves to the next member.
    moves: watch::Sender<usize>,
    revision: AtomicU64,
    trouble: watch::Sender<Option<Trouble>>,
    /// It refuses requests, for example over its quota or without permission. Only an accepted write clears this.
    is_refusing: AtomicBool,
}

impl Cluster {
    pub async fn of(options: &Options) -> Result<Self> {
        let name = options.endpoints.join(",");
        // What the parsers say may quote a key.
        let unusable =
            || Error::Unwritable { reason: format!("cannot use the etcd addresses `{name}` or their certificates") };
        // etcd closes connections that are pinged more often than every five seconds.
        let mut connect = ConnectOptions::new()
            .with_connect_timeout(ATTEMPT)
            .with_keep_alive(Duration::from_secs(6), Duration::from_secs(3))
            .with_keep_alive_while_idle(false)
            .with_require_leader(true);
        if let Some(ca) = &options.ca {
            let tls = TlsOptions::new().ca_certificate(Certificate::from_pem(ca));
            let identity = options.identity.iter().map(|(certificate, key)| Identity::from_pem(certificate, key));
            connect = connect.with_tls(identity.fold(tls, TlsOptions::identity));
        }
        let scheme = if options.ca.is_some() { "https" } else { "http" };
        let mut clients = Vec::new();
        for endpoint in &options.endpoints {
            let client = Client::connect([format!("{scheme}://{endpoint}")], Some(connect.clone())).await;
            clients.push(client.map_err(|_| unusable())?);
        }
        if clients.is_empty() {
            return Err(unusable());
        }
        let (moves, trouble) = (watch::Sender::new(0), watch::Sender::new(None));
        Ok(Self { name, clients, moves, revision: AtomicU64::new(0), trouble, is_refusing: AtomicBool::new(false) })
    }

    /// Asks one member after another until one answers. An attempt without an answer may have had its effect.
    pub async fn ask<T, F: Future<Output = Answer<T>>>(&self, request: impl Fn(Client) -> F) -> Result<Answer<T>> {
        let began = Instant::now();
        loop {
            let moves = *self.moves.borrow();
            let why = match timeout(ATTEMPT, request(self.clients[moves % self.clients.len()].clone())).await {
                Ok(Err(error)) if !is_refusal(&error) => text(&error),
                Ok(answer) => {
                    if !self.is_refusing.load(Ordering::Relaxed) {
                        self.recovered();
                    }
                    return Ok(answer);
                }
                Err(_) => format!("no response within {} ms", ATTEMPT.as_millis()),
            };
            // Of many requests that fail together only the first moves on.
            self.moves.send_if_modified(|now| std::mem::replace(now, (*now).max(moves + 1)) == moves);
            if began.elapsed() >= ALL_ATTEMPTS {
                return Err(self.failed(format!("etcd at {} has no quorum, or cannot be reached: {why}", self.name)));
            }
            sleep(PAUSE).await;
        }
    }

    pub async fn get(&self, key: &[u8], options: &GetOptions) -> Result<Answer<GetResponse>> {
        self.ask(|client| async move {
            client.kv_client().max_decoding_message_size(MOST_BYTES).get(key, Some(options.clone())).await
        })
        .await
    }

    /// Changes when requests go to another member.
    pub fn moves(&self) -> watch::Receiver<usize> {
        self.moves.subscribe()
    }

    /// Notes the revision of an answer, and gives it.
    pub fn saw(&self, header: Option<&ResponseHeader>) -> u64 {
        let revision = header.map_or(0, |header| header.revision().cast_unsigned());
        self.revision.fetch_max(revision, Ordering::Relaxed);
        revision
    }

    pub fn known_revision(&self) -> u64 {
        self.revision.load(Ordering::Relaxed)
    }

    pub fn trouble(&self) -> watch::Receiver<Option<Trouble>> {
        self.trouble.subscribe()
    }

    /// What a refusal is to a caller.
    pub fn refused(&self, error: &etcd_client::Error) -> Error {
        let reason = format!("etcd at {} refused the request: {}", self.name, text(error));
        if concerns_all_requests(error) {
            self.is_refusing.store(true, Ordering::Relaxed);
            return self.failed(reason);
        }
        Error::Unwritable { reason }
    }

    /// All is well again.
    pub fn recovered(&self) {
        self.is_refusing.store(false, Ordering::Relaxed);
        if self.trouble.send_if_modified(|trouble| trouble.take().is_some()) {
            tracing::info!(store = self.name, "the store accepts writes again");
        }
    }

    fn failed(&self, reason: String) -> Error {
        if self.trouble.borrow().is_none() {
            tracing::error!(reason, "the store does not accept writes; members keep running");
            self.trouble.send_replace(Some(Trouble {
                reason: reason.clone(),
                since: Timestamp::now(),
                is_lost: false,
            }));
        }
        Error::Unwritable { reason }
    }
}

fn text(error: &etcd_client::Error) -> String {
    if let etcd_client::Error::GRpcStatus(status) = error { status.message().to_owned() } else { error.to_string() }
}

fn is_refusal(error: &etcd_client::Error) -> bool {
    use Code::{InvalidArgument, NotFound, OutOfRange, PermissionDenied, ResourceExhausted, Unauthenticated};
    let etcd_client::Error::GRpcStatus(status) = error else { return is_lease_missing(error) };
    matches!(
        status.code(),
        InvalidArgument | NotFound | OutOfRange | PermissionDenied | ResourceExhausted | Unauthenticated
    )
}

/// Whether a refusal is about the cluster or our credentials, and not about one request.
fn concerns_all_requests(error: &etcd_client::Error) -> bool {
    let etcd_client::Error::GRpcStatus(status) = error else { return false };
    // With authentication on, etcd reports a client without credentials as an invalid argument.
    matches!(status.code(), Code::PermissionDenied | Code::ResourceExhausted | Code::Unauthenticated)
        || status.message().contains("user name is empty")
}

pub(crate) fn is_lease_missing(error: &etcd_client::Error) -> bool {
    text(error).contains("lease not found")
}

pub(crate) fn is_compacted(error: &etcd_client::Error) -> bool {
    text(error).contains("has been compacted")
}
