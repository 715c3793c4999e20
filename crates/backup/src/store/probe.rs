//! A storage probe: list, write, read back and delete one small object.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};

use super::ObjectStore;
use crate::{Error, Result};

pub(super) const FOLDER: &str = "probe/";
const CONTENT: &[u8] = b"cetcd storage probe; safe to delete\n";
/// Covers the retries of one request that fails fast.
const LIMIT: Duration = Duration::from_secs(15);
/// Probe objects of this age were left by a crash. Younger ones may belong to another process.
const STALE_AFTER: SignedDuration = SignedDuration::from_hours(1);

/// Why a probe failed.
#[derive(Debug)]
pub struct ProbeFailure {
    /// The storage's error.
    pub error: Error,
    /// Whether the object was written and read back, and only its deletion failed.
    pub writable: bool,
}

/// Probes a storage with the object `probe/{token}`. Each process needs its own `token`.
pub async fn probe(store: &dyn ObjectStore, token: &str, now: Timestamp) -> Result<(), ProbeFailure> {
    let name = format!("{FOLDER}{token}");
    let written = limited(async {
        let present = store.list(FOLDER).await?;
        let mut object = store.create(&name).await?;
        object.write(Bytes::from_static(CONTENT)).await?;
        object.finish().await?;
        let mut parts = store.read(&name, 0).await?;
        let mut read = Vec::new();
        while read.len() <= CONTENT.len()
            && let Some(part) = parts.try_next().await?
        {
            read.extend_from_slice(&part);
        }
        if read != CONTENT {
            let reason = "the data read back differs from the data written".to_owned();
            return Err(Error::Refused { doing: format!("read {name}"), reason });
        }
        Ok(present)
    });
    let present = written.await.map_err(|error| ProbeFailure { error, writable: false })?;
    limited(store.delete(&name)).await.map_err(|error| ProbeFailure { error, writable: true })?;
    if let Some(stale) = present.iter().find(|object| now.duration_since(object.modified_at) > STALE_AFTER)
        && let Err(error) = limited(store.delete(&stale.name)).await
    {
        tracing::debug!(%error, "cannot delete an old probe object");
    }
    Ok(())
}

async fn limited<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::time::timeout(LIMIT, work).await.unwrap_or_else(|_| {
        let reason = format!("no response within {} s", LIMIT.as_secs());
        Err(Error::Unavailable { doing: "complete a probe".to_owned(), reason })
    })
}
