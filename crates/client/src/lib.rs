//! A typed, blocking client of the API. It signs requests with TC3 and sends them as JSON.
//!
//! ```no_run
//! use cetcd_api::actions::{DescribeEtcdInstances, DescribeEtcdInstancesRequest};
//!
//! fn count(client: &cetcd_client::Client) -> Result<u64, cetcd_client::Error> {
//!     Ok(client.call::<DescribeEtcdInstances>(&DescribeEtcdInstancesRequest::default())?.total_count)
//! }
//! ```
//!
//! The compiler can also infer the action from the request.

mod document;
mod error;
mod paging;
mod reply;
#[cfg(test)]
mod tests;
mod transport;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use cetcd_api::{
    Action, ActionInfo, Code, DRY_RUN, Product, REQUEST_ID, RequestOf,
    actions::{ImportEtcdSnapshot, ImportEtcdSnapshotResponse, ReleaseEtcdInstance, ReleaseEtcdInstanceResponse},
};
use cetcd_signature::tc3::{RequestToSign, sign};
use secrecy::{ExposeSecret, SecretString};
use serde_json::{Map, Value};

pub use document::Document;
pub use error::{CaError, Error};
pub use paging::Paged;
pub use reply::{List, Reply};
pub use transport::Chunks;
use transport::Transport;

/// The limit for a body that is not the requested file. An error of the API is far shorter.
const MAX_MESSAGE_BYTES: usize = 1 << 16;

/// How many times a request is repeated, a second apart, while the rate limit refuses it.
const RATE_LIMIT_RETRIES: usize = 10;

/// A key pair that signs requests.
#[derive(Debug, Clone)]
pub struct Key {
    /// The public half. If it is empty, requests are unsigned, which only the actions for signing in accept.
    pub secret_id: String,
    /// The secret half.
    pub secret_key: SecretString,
    /// The token of a temporary key pair.
    pub token: Option<SecretString>,
}

/// Calls one service, as one user, in one region. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    transport: Transport,
    endpoint: String,
    clock_offset: Arc<OnceLock<i64>>,
    /// Signs the requests.
    pub key: Key,
    /// The region of the requests.
    pub region: String,
    /// The language of the service's messages, such as `zh-CN`.
    pub language: Option<String>,
    /// Whether to add `DryRun` to every action that [takes it](ActionInfo::takes_dry_run). A change that would succeed
    /// then returns [`Error::DryRun`].
    pub dry_run: bool,
}

impl Client {
    /// A client of the API at the URL `endpoint`, which has no trailing slash. It trusts the certificates in `ca_pem`,
    /// or the machine's own if that is `None`.
    pub fn new(endpoint: &str, ca_pem: Option<&[u8]>, key: Key, region: &str) -> Result<Self, CaError> {
        let (endpoint, region) = (endpoint.to_owned(), region.to_owned());
        let (transport, clock_offset) = (Transport::new(&endpoint, ca_pem)?, Arc::default());
        Ok(Self { transport, endpoint, clock_offset, key, region, language: None, dry_run: false })
    }

    /// The URL of the API.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// The seconds by which the server's clock was ahead of this machine's at the first response.
    pub fn clock_offset(&self) -> Option<i64> {
        self.clock_offset.get().copied()
    }

    /// Calls an action. A rate-limited request is repeated for ten seconds.
    pub fn call<A: Action>(&self, request: &impl RequestOf<A>) -> Result<Reply<A::Response>, Error> {
        self.call_typed::<A>(parameters(request)?)
    }

    /// Checks a change without making it.
    pub fn check_with_dry_run<A: Action>(&self, request: &impl RequestOf<A>) -> Result<(), Error> {
        let mut parameters = parameters(request)?;
        parameters.insert(DRY_RUN.name.to_owned(), true.into());
        match self.call_raw(A::INFO.name, parameters) {
            Ok(_) | Err(Error::DryRun { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the response for the last page, with the items of all pages. The request's own paging is ignored.
    pub fn call_all_pages<A: Paged>(&self, request: &impl RequestOf<A>) -> Result<Reply<A::Response>, Error> {
        let (mut parameters, mut all, mut index) = (parameters(request)?, Vec::new(), 0);
        loop {
            parameters.extend(A::page(index).map(|(name, value)| (name.to_owned(), value.into())));
            let Reply { value, mut json } = self.call_typed::<A>(parameters.clone())?;
            all.extend(json[A::ITEMS.name].as_array().into_iter().flatten().cloned());
            if (A::ITEMS.get)(&value).items().len() < A::PAGE_SIZE {
                json[A::ITEMS.name] = all.into();
                return parse_reply::<A>(json);
            }
            index += 1;
        }
    }

    /// Returns the items of all pages.
    pub fn list<A: Paged>(&self, request: &impl RequestOf<A>) -> Result<Vec<Reply<A::Item>>, Error> {
        Ok(self.call_all_pages(request)?.items(|_| A::ITEMS))
    }

    /// Calls an action that a user named, which this release may not know. Returns the JSON under `Response`.
    pub fn call_raw(&self, action: &str, mut parameters: Map<String, Value>) -> Result<Value, Error> {
        let info = cetcd_api::find(action);
        if self.dry_run && info.is_none_or(ActionInfo::takes_dry_run) {
            parameters.insert(DRY_RUN.name.to_owned(), true.into());
        }
        let is_dry_run = parameters.get(DRY_RUN.name) == Some(&Value::Bool(true));
        let is_change = !is_dry_run && info.is_none_or(|info| info.changes);

        let product = info.map_or(Product::Cetcd, |info| info.product);
        let body = serde_json::to_vec(&parameters).expect("a JSON object can be serialized");
        let mut result = self.send(action, product, &body);
        for _ in 0..RATE_LIMIT_RETRIES {
            // The rate limit resets each second, and a refused request has had no effect.
            if !matches!(&result, Err(Error::Refused { code, .. }) if code.starts_with(Code::RequestLimitExceeded.as_str()))
            {
                break;
            }
            std::thread::park_timeout(Duration::from_secs(1));
            result = self.send(action, product, &body);
        }

        result.map_err(|error| match error {
            Error::NoResponse { endpoint, reason, .. } => Error::NoResponse { endpoint, reason, is_change },
            other => other,
        })
    }

    /// Uploads the file of an import with the ticket that `ImportEtcdSnapshot` returned. `chunks` add up to `size`.
    pub fn upload(
        &self,
        ticket: &ImportEtcdSnapshotResponse,
        size: Option<u64>,
        chunks: impl Iterator<Item = Vec<u8>>,
    ) -> Result<Reply<ImportEtcdSnapshotResponse>, Error> {
        // Appended to the endpoint, anything but a path could name another host.
        let path = ticket.upload_path.as_deref().filter(|path| path.starts_with('/'));
        let (Some(path), Some(ticket)) = (path, &ticket.upload_ticket) else {
            return Err(Error::Mismatch { part: "response", action: ImportEtcdSnapshot::INFO.name });
        };
        let size = size.map(|size| size.to_string());
        let mut headers = vec![("X-Cetcd-Ticket", ticket.as_str()), ("Content-Type", "application/octet-stream")];
        headers.extend(size.as_deref().map(|size| ("Content-Length", size)));
        headers.extend(self.optional_headers());
        let http = self.transport.put((&self.endpoint, path), &headers, chunks)?;
        let response = open_envelope(&http.body).ok_or_else(|| Error::Interrupted {
            endpoint: cetcd_http::redact(&self.endpoint),
            reason: foreign_reply_reason(&http.status),
        })?;
        parse_reply::<ImportEtcdSnapshot>(require_success(response)?)
    }

    /// Downloads the snapshot of a release with the ticket that `ReleaseEtcdInstance` returned.
    pub fn download(&self, prepared: &ReleaseEtcdInstanceResponse) -> Result<Chunks, Error> {
        // Appended to the endpoint, anything but a path could name another host.
        let path = prepared.snapshot_path.as_deref().filter(|path| path.starts_with('/'));
        let (Some(path), Some(ticket)) = (path, &prepared.ticket) else {
            return Err(Error::Mismatch { part: "response", action: ReleaseEtcdInstance::INFO.name });
        };
        let mut headers = vec![("X-Cetcd-Ticket", ticket.as_str())];
        headers.extend(self.optional_headers());
        let download = self.transport.get((&self.endpoint, path), &headers)?;
        if download.is_binary {
            return Ok(download.chunks);
        }
        if let Some(response) = open_envelope(&read_message(download.chunks)) {
            require_success(response)?;
        }
        Err(self.no_response(format!("the response to GET {path} (HTTP {}) is not a snapshot", download.status)))
    }

    /// Whether the service is ready. Until then, it may report the instances' states from before its start.
    pub fn is_ready(&self) -> Result<bool, Error> {
        let reply = self.transport.get((&self.endpoint, "/readyz"), &[])?;
        Ok(reply.status.starts_with("200") && read_message(reply.chunks).trim_ascii() == b"ready")
    }

    fn no_response(&self, reason: String) -> Error {
        Error::NoResponse { endpoint: cetcd_http::redact(&self.endpoint), reason, is_change: false }
    }

    fn optional_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let language = self.language.as_deref().map(|language| ("X-TC-Language", language));
        language.into_iter().chain(self.key.token.as_ref().map(|token| ("X-TC-Token", token.expose_secret())))
    }

    fn call_typed<A: Action>(&self, parameters: Map<String, Value>) -> Result<Reply<A::Response>, Error> {
        parse_reply::<A>(self.call_raw(A::INFO.name, parameters)?)
    }

    fn send(&self, action: &str, product: Product, body: &[u8]) -> Result<Value, Error> {
        let host = self.endpoint.split_once("://").map_or(self.endpoint.as_str(), |(_, host)| host);
        // A proxy may serve the API under a path, which is not signed.
        let host = host.split('/').next().unwrap_or_default();
        let signed = sign(
            &RequestToSign {
                method: "POST",
                host,
                query: "",
                content_type: "application/json",
                body,
                sign_body: true,
                action,
                version: product.version(),
                region: &self.region,
                service: product.name(),
                timestamp: jiff::Timestamp::now().as_second(),
            },
            &self.key.secret_id,
            self.key.secret_key.expose_secret(),
        );
        let mut headers: Vec<(&str, &str)> = signed.iter().map(|(name, value)| (*name, value.as_str())).collect();
        if self.key.secret_id.is_empty() {
            headers.retain(|(name, _)| *name != "Authorization");
            headers.push(("Authorization", "SKIP"));
        }
        headers.extend(self.optional_headers());
        let http = self.transport.post(&self.endpoint, &headers, body)?;
        if let Some(date) = http.date {
            self.clock_offset.get_or_init(|| date.as_second() - jiff::Timestamp::now().as_second());
        }
        let response = open_envelope(&http.body).ok_or_else(|| self.no_response(foreign_reply_reason(&http.status)))?;
        require_success(response)
    }
}

fn read_message(chunks: Chunks) -> Vec<u8> {
    chunks.map_while(Result::ok).flatten().take(MAX_MESSAGE_BYTES).collect()
}

fn foreign_reply_reason(status: &str) -> String {
    format!("the reply (HTTP {status}) came from a proxy or another server")
}

/// Returns the JSON under `Response`, or `None` if the API did not write `body`. Each of its responses has a request ID.
fn open_envelope(body: &[u8]) -> Option<Value> {
    let mut envelope: Value = serde_json::from_slice(body).ok()?;
    let response = envelope.get_mut("Response")?.take();
    response[REQUEST_ID.name].is_string().then_some(response)
}

/// Turns a response that reports an error into that error.
fn require_success(response: Value) -> Result<Value, Error> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    match response.get("Error") {
        None => Ok(response),
        Some(error) if error["Code"] == Code::DryRunOperation.as_str() => {
            Err(Error::DryRun { warnings: text(&error["Message"]).lines().skip(1).map(str::to_owned).collect() })
        }
        Some(error) => Err(Error::Refused {
            code: text(&error["Code"]),
            message: text(&error["Message"]),
            steps: read_list(&error["NextSteps"]),
            spans: read_list(&error["Spans"]),
            request_id: text(&response[REQUEST_ID.name]),
        }),
    }
}

/// Reads a list that may be missing, and skips items of the wrong form.
fn read_list<T: cetcd_api::Record>(list: &Value) -> Vec<T> {
    list.as_array().into_iter().flatten().filter_map(|item| Some(Reply::<T>::from_json(item.clone())?.value)).collect()
}

/// The parameters of a request as they are sent.
pub fn parameters<A: Action>(request: &impl RequestOf<A>) -> Result<Map<String, Value>, Error> {
    match serde_json::to_value(request) {
        Ok(Value::Object(parameters)) => Ok(parameters),
        _ => Err(Error::Mismatch { part: "request", action: A::INFO.name }),
    }
}

/// Reads the JSON under `Response`.
pub fn parse_reply<A: Action>(json: Value) -> Result<Reply<A::Response>, Error> {
    Reply::from_json(json).ok_or(Error::Mismatch { part: "response", action: A::INFO.name })
}
