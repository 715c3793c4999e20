//! Calls whose responses grow with a cluster's data.
//!
//! tonic accepts responses up to 4 MiB by default, and `etcd-client` can raise that limit only for keys and watches. So
//! leases, users and roles are read with tonic itself, over a second connection.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_core::InstanceId;
use http::uri::PathAndQuery;
use tonic::{Request, client::Grpc, metadata::AsciiMetadataValue, transport::Channel};
use tonic_prost::ProstCodec;

use crate::{
    Target,
    answers::{Failure, FailureKind},
    dial,
    messages::{CountKey, CreateWatch, Header, ListUsers, UnaryRequest},
    session::Session,
    target::ConnectionKey,
    watch::WatchReader,
};

/// The largest response that is read. etcd itself sends up to 2 GiB.
pub const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// How long a member that passes a health check may take to send a large response.
pub const LARGE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The connections for large responses, one for each member that was asked. Clones share them.
#[derive(Clone, Default)]
pub struct Connections(Arc<Mutex<HashMap<ConnectionKey, Arc<Connection>>>>);

struct Connection {
    target: Target,
    channel: Channel,
}

impl Connections {
    fn lock_connections(&self) -> MutexGuard<'_, HashMap<ConnectionKey, Arc<Connection>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the kept connection, or a new one that connects on first use.
    fn get(&self, target: &Target, connect_timeout: Duration) -> Result<Arc<Connection>, String> {
        if let Some(kept) = self.lock_connections().get(&target.connection_key())
            && kept.target.can_share_connection(target)
        {
            return Ok(Arc::clone(kept));
        }
        let channel = dial::channel(&dial::endpoint(target, connect_timeout, LARGE_RESPONSE_TIMEOUT)?, target);
        let connection = Arc::new(Connection { target: target.clone(), channel });
        self.lock_connections().insert(target.connection_key(), Arc::clone(&connection));
        Ok(connection)
    }

    /// Closes the connection to a member, so that the next call opens a new one.
    pub fn close(&self, target: &Target) {
        self.lock_connections().remove(&target.connection_key());
    }

    /// Closes the connections to all members of an instance.
    pub fn close_all_of_instance(&self, instance: &InstanceId) {
        self.lock_connections().retain(|_, connection| connection.target.instance != *instance);
    }
}

impl Connection {
    async fn call<C: UnaryRequest>(
        &self,
        message: C,
        token: Option<AsciiMetadataValue>,
    ) -> Result<C::Response, etcd_client::Error> {
        let mut request = Request::new(message);
        if let Some(token) = token {
            request.metadata_mut().insert("token", token);
        }
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        grpc.ready().await?;
        let response = grpc.unary(request, PathAndQuery::from_static(C::PATH), ProstCodec::default()).await?;
        Ok(response.into_inner())
    }
}

impl Session {
    /// Makes a call whose response may have up to [`MAX_RESPONSE_BYTES`].
    pub async fn call_large<C: UnaryRequest>(&self, message: C) -> Result<C::Response, Failure> {
        self.abort_if_unhealthy(Box::pin(self.call_with_long_timeout(message))).await
    }

    async fn call_with_long_timeout<C: UnaryRequest>(&self, message: C) -> Result<C::Response, Failure> {
        let connection = self.large_connection()?;
        self.call(LARGE_RESPONSE_TIMEOUT, || connection.call(message.clone(), self.token_value())).await
    }

    fn token_value(&self) -> Option<AsciiMetadataValue> {
        self.member.token().map(|token| token.value)
    }

    fn large_connection(&self) -> Result<Arc<Connection>, Failure> {
        let connection = self.large.get(&self.target, self.read_timeout);
        connection.map_err(|reason| Failure::unresponsive(self.target.address(), reason))
    }

    /// The header of a read that needs a quorum.
    pub async fn current_header(&self) -> Result<Header, Failure> {
        Ok(self.call_large(CountKey { key: vec![0], revision: 0, count_only: true }).await?.header.unwrap_or_default())
    }

    /// Like `current_header`, but reads at `revision` and returns `None` if that was compacted. It has a long timeout,
    /// because a watch may keep the member busy.
    pub async fn header_at(&self, revision: u64) -> Result<Option<Header>, Failure> {
        match Box::pin(self.call_with_long_timeout(CountKey { key: vec![0], revision, count_only: true })).await {
            Err(failure) if failure.kind == FailureKind::Compacted => Ok(None),
            reply => Ok(Some(reply?.header.unwrap_or_default())),
        }
    }

    /// Starts watches on the connection of [`Self::current_header`]. Call that method first to log in, because a
    /// refused watch does not trigger a login. The caller sets the timeout.
    pub async fn watch(&self, watches: &[CreateWatch]) -> Result<WatchReader, Failure> {
        let connection = self.large_connection()?;
        let token = self.token_value();
        let opened = Box::pin(WatchReader::open(&self.target, connection.channel.clone(), token, watches)).await;
        opened.map_err(|error| Failure::from_request_error(&self.target, &error))
    }

    /// Sends a read with an invalid token over a new connection. Returns false if there is no response within `limit`.
    pub async fn rejects_token(&self, token: &'static str, limit: Duration) -> Result<bool, Failure> {
        let address = self.target.address();
        let connection = Connections::default().get(&self.target, self.read_timeout);
        let connection = connection.map_err(|reason| Failure::unresponsive(address, reason))?;
        let request = connection.call(ListUsers {}, Some(AsciiMetadataValue::from_static(token)));
        let Ok(reply) = tokio::time::timeout(limit, request).await else { return Ok(false) };
        match reply.map_err(|error| Failure::new(address, &error)) {
            Err(failure) if failure.kind == FailureKind::NotRoot => Ok(true),
            Err(failure) => Err(failure),
            Ok(_) => Err(Failure::unresponsive(address, "it accepted an invalid token".to_owned())),
        }
    }

    /// Runs a call that has a long timeout. If the call is slow and the member fails a health check, returns early so
    /// that the caller can try another member. The check is skipped if no other member remains.
    pub async fn abort_if_unhealthy<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        if self.is_last_resort {
            return call.await;
        }
        let unhealthy = Box::pin(async {
            tokio::time::sleep(self.read_timeout / 3).await;
            match self.linearizable_read().await {
                Err(failure) if failure.kind == FailureKind::Unresponsive => failure,
                _ => std::future::pending().await,
            }
        });
        tokio::select! {
            biased;
            response = call => response,
            failure = unhealthy => Err(failure),
        }
    }
}
