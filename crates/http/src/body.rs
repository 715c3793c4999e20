//! Response bodies, bounded in size and time.

use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};

use crate::{Error, Result};

/// When a timeout expires, and its length for the error message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(Option<(Instant, Duration)>);

impl Deadline {
    pub fn after(timeout: Option<Duration>) -> Self {
        Self(timeout.map(|timeout| (Instant::now() + timeout, timeout)))
    }

    pub async fn run<T>(self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let Some((expiry, timeout)) = self.0 else { return work.await };
        timeout_at(expiry, work).await.unwrap_or(Err(Error::Timeout(timeout)))
    }
}

/// A response body that has not been read yet. The client's total timeout and size limit apply while it is read.
#[derive(Debug)]
pub struct Body {
    incoming: Incoming,
    deadline: Deadline,
    max_bytes: u64,
    read_bytes: u64,
}

impl Body {
    pub(crate) fn new(incoming: Incoming, deadline: Deadline, max_bytes: Option<u64>) -> Self {
        Self { incoming, deadline, max_bytes: max_bytes.unwrap_or(u64::MAX), read_bytes: 0 }
    }

    /// Returns the next chunk, or `None` at the end. A truncated body is an error.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>> {
        let deadline = self.deadline;
        let next = async {
            while let Some(frame) = self.incoming.frame().await {
                let Ok(chunk) = frame.map_err(|error| Error::classify(&error, false))?.into_data() else { continue };
                self.read_bytes += chunk.len() as u64;
                if self.read_bytes > self.max_bytes {
                    return Err(Error::TooLarge(self.max_bytes));
                }
                return Ok(Some(chunk));
            }
            Ok(None)
        };
        deadline.run(next).await
    }

    /// Reads the whole body into memory.
    pub async fn bytes(mut self) -> Result<Bytes> {
        let mut all = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            all.extend_from_slice(&chunk);
        }
        Ok(all.into())
    }

    /// Streams the body. The stream ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Bytes>> + Send + Unpin + 'static {
        Box::pin(stream::try_unfold(self, |mut body| async move { Ok(body.chunk().await?.map(|chunk| (chunk, body))) }))
    }
}
