//! Connects directly to etcd with root's credentials. The request for the credentials names their purpose, so the
//! service can audit it and apply the caller's deny statements.

use std::sync::{
    OnceLock,
    atomic::{AtomicU64, Ordering},
};

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{Code, actions::DescribeEtcdCredentialsRequest, structures::EtcdCredential, values::KeyCommand};
use cetcd_text::command;
use etcd_client::{GetOptions, GetResponse, ResponseHeader};
use tokio::runtime::Runtime;

use super::{
    MAX_RESPONSE_BYTES,
    connection::{self, simplify_error},
};
use crate::{
    address::{Addresses, Choice},
    basis::Replaced,
    client::{Client, Error, is_refusal},
    commands::ctl,
    output::{Ui, inform},
};

/// The maximum number of bytes of a key that the audit log accepts.
const MAX_AUDITED_KEY_BYTES: usize = 3072;

/// A command, and the instance and keys that it is about.
#[derive(Clone, Copy)]
pub struct Purpose<'a> {
    pub command: KeyCommand,
    /// The instance as the user named it.
    pub id: &'a str,
    pub address: Option<Choice>,
    /// The key or the prefix. Empty for all keys, and for an import without a prefix.
    pub key: &'a [u8],
    pub is_preview: bool,
}

/// The reason why a command connects directly to etcd instead of using the API.
pub struct DirectReason {
    /// One or more sentences.
    pub reason: String,
    /// The API's refusal, if that explains a failure better than the lack of a direct connection does.
    refusal: Option<anyhow::Error>,
}

impl DirectReason {
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), refusal: None }
    }

    pub fn for_address() -> Self {
        Self::new("--address asks for a direct connection.")
    }

    /// Turns the API's refusal into a reason to connect directly. Any other error is returned.
    pub fn from_refusal(error: anyhow::Error) -> Result<Self> {
        let Some(Error::Refused { message, .. }) = error.downcast_ref() else { return Err(error) };
        // A server that did not understand the request has not checked it.
        let misunderstood = [Code::InvalidAction, Code::UnknownParameter, Code::MissingParameter];
        if misunderstood.into_iter().any(|code| is_refusal(&error, code)) {
            return Err(error);
        }

        let reason = format!("The API would refuse it: {message}");
        let refusal = if is_refusal(&error, Code::ResourceUnavailable) {
            Some(anyhow!("{message}"))
        } else {
            let codes = [Code::AuthFailureUnauthorizedOperation, Code::UnauthorizedOperation];
            codes.into_iter().any(|code| is_refusal(&error, code)).then_some(error)
        };
        Ok(Self { reason, refusal })
    }

    fn explain_failure(self, ui: &Ui, error: anyhow::Error) -> anyhow::Error {
        // A caller who may have root's credentials can take the direct route, and needs to know why it failed.
        let may_go_direct = !is_refusal(&error, Code::AuthFailureUnauthorizedOperation);
        let explains = |refusal: &anyhow::Error| !(may_go_direct && is_refusal(refusal, Code::UnauthorizedOperation));
        if let Some(refusal) = self.refusal.filter(explains) {
            return refusal;
        }
        inform!(ui, "This command needs a direct connection to etcd. {}", self.reason);
        error
    }
}

/// A direct connection to etcd. The API client is blocking, so the async runtime is entered for one etcd request at a
/// time.
pub struct DirectSession {
    pub etcd: etcd_client::Client,
    pub runtime: Runtime,
    pub endpoint: String,
    pub credential: Option<EtcdCredential>,
    /// The cluster ID of the first checked response. The connection survives a restore, which changes the ID.
    cluster_id: OnceLock<u64>,
    /// The highest revision of a checked response.
    revision: AtomicU64,
}

impl DirectSession {
    pub fn open(client: &Client, purpose: Purpose<'_>, detour: DirectReason) -> Result<Self> {
        let ui = client.ui();
        let id = purpose.id;
        let instance = ctl::connectable_instance(client, id)?;
        let endpoint = Addresses::fetch(client, &instance)?.require_reachable(ui, purpose.address);
        let prepared = endpoint.and_then(|endpoint| Ok((endpoint, download_credential(client, purpose)?)));
        let (endpoint, credential) = match prepared {
            Ok(prepared) => prepared,
            Err(error) => return Err(detour.explain_failure(ui, error)),
        };

        // The worker answers etcd's pings while this thread waits for a person or a slow pipe.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let etcd = runtime.block_on(connection::open(&endpoint, credential.as_ref()));
        let etcd = etcd.with_context(|| format!("cannot use {id} at {endpoint} (see `{}`)", command!("status", id)));
        let etcd = etcd.map_err(|error| DirectReason::new(detour.reason).explain_failure(ui, error))?;

        Ok(Self { etcd, runtime, endpoint, credential, cluster_id: OnceLock::new(), revision: 0.into() })
    }

    pub fn read(&self, key: &[u8], options: GetOptions) -> Result<GetResponse> {
        let mut kv = self.etcd.kv_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
        self.runtime.block_on(kv.get(key, Some(options))).map_err(simplify_error)
    }

    /// Sends a linearizable request, and fails if its response is from another history than the earlier ones.
    pub fn in_same_history<T>(
        &self,
        send: impl FnOnce() -> Result<T>,
        header: impl FnOnce(&T) -> Option<&ResponseHeader>,
    ) -> Result<T> {
        let earlier = self.highest_revision();
        let response = send()?;
        let Some(header) = header(&response) else { return Ok(response) };

        let revision = header.revision().unsigned_abs();
        ensure!(
            *self.cluster_id.get_or_init(|| header.cluster_id()) == header.cluster_id() && revision >= earlier,
            Replaced(
                "The instance's data was replaced after the keys were first read, as by a restore, a forced recovery or a \
                 rollback. Start again with the present keys."
                    .to_owned()
            )
        );
        self.revision.fetch_max(revision, Ordering::Relaxed);
        Ok(response)
    }

    /// Fails if the cluster has another history than in the earlier responses.
    pub fn check_history(&self) -> Result<()> {
        self.in_same_history(|| self.read(&[0], GetOptions::new().with_count_only()), GetResponse::header).map(drop)
    }

    /// The highest revision that the cluster has reported, or 0.
    pub fn highest_revision(&self) -> u64 {
        self.revision.load(Ordering::Relaxed)
    }
}

fn download_credential(client: &Client, purpose: Purpose<'_>) -> Result<Option<EtcdCredential>> {
    let key = &purpose.key[..purpose.key.len().min(MAX_AUDITED_KEY_BYTES)];
    let request = DescribeEtcdCredentialsRequest {
        instance_id: purpose.id.to_owned(),
        temporary: Some(true),
        purpose: Some(purpose.command),
        purpose_key: (!key.is_empty()).then(|| STANDARD.encode(key)),
        purpose_preview: purpose.is_preview.then_some(true),
    };

    let reply = client.call(&request)?;
    Ok(reply.credentials.iter().flatten().next().cloned())
}
