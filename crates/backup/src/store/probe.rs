//! A storage probe: list, write, read back and delete one small object.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};

use super::{ObjectInfo, ObjectStore};
use crate::{Error, Result};

pub(super) const FOLDER: &str = "probe/";
/// Ends the name of a storage trial's object.
pub(super) const TRIAL_SUFFIX: &str = "-multipart";
const CONTENT: &[u8] = b"cetcd storage probe; safe to delete\n";
/// Covers the retries of one request that fails fast.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Probe objects of this age were left by a crash. Younger ones may belong to another process.
pub(super) const STALE_AFTER: SignedDuration = SignedDuration::from_hours(1);

/// Why a probe failed.
#[derive(Debug)]
pub struct ProbeFailure {
    /// The storage's error.
    pub error: Error,
    /// Whether the object was written and read back, and only its deletion failed.
    pub writable: bool,
}

/// Probes a storage with the object `probe/{token}`. Each process needs its own `token`.
///
/// An immutable storage passes, because backups work there. Retention reports the deletions that such a storage refuses.
pub async fn probe(store: &dyn ObjectStore, token: &str, now: Timestamp) -> Result<(), ProbeFailure> {
    let written = with_timeout(async {
        let present = store.list(FOLDER).await?;
        let name = write_probe_object(store, token, &present, now).await?;
        read_back(store, &name, 0, CONTENT).await?;
        Ok((name, present))
    });
    let (name, present) = written.await.map_err(|error| ProbeFailure { error, writable: false })?;

    // The oldest object is the first whose retention period ends.
    let oldest = present.iter().filter(|object| is_own(object)).min_by_key(|object| object.modified_at);
    let is_stale_at = |object: &ObjectInfo, time: Timestamp| time.duration_since(object.modified_at) > STALE_AFTER;
    let mut stale = oldest.filter(|object| is_stale_at(object, now));
    if stale.is_some() {
        // If the storage's clock is behind, a question that still waits for its answer looks old by ours.
        let written = with_timeout(store.stat(&name)).await.ok();
        stale = stale.filter(|object| written.is_some_and(|written| is_stale_at(object, written.modified_at)));
    }

    match with_timeout(store.delete(&name)).await {
        Ok(()) | Err(Error::Refused { .. }) => {}
        Err(error) => return Err(ProbeFailure { error, writable: true }),
    }

    if let Some(stale) = stale
        && let Err(error) = with_timeout(store.delete(&stale.name)).await
    {
        tracing::debug!(%error, "cannot delete an old probe object");
    }
    Ok(())
}

/// Whether a probe, a storage trial or the question for an earlier service left this object. The storage may have had a
/// folder of the same name before.
fn is_own(object: &ObjectInfo) -> bool {
    let Some(name) = object.name.strip_prefix(FOLDER).filter(|name| !name.contains('/')) else { return false };
    match name.split_once('.') {
        None => object.bytes == CONTENT.len() as u64 || name.ends_with(TRIAL_SUFFIX),
        Some((_, kind)) => kind == "question" || kind.starts_with("question-") || kind.starts_with("answer-"),
    }
}

/// Repeats a probe that has passed, with fewer billed listings. `unfenced` is `store` without the check before each change.
pub async fn probe_again(store: &dyn ObjectStore, unfenced: &dyn ObjectStore, token: &str) -> Result<()> {
    let name = format!("{FOLDER}{token}");
    put(store, &name, Bytes::from_static(CONTENT)).await?;
    read_back(store, &name, 0, CONTENT).await?;

    match unfenced.delete(&name).await {
        Err(Error::Refused { .. }) => Ok(()),
        deleted => deleted,
    }
}

/// Writes the probe's object and returns its name.
///
/// If the previous object could be neither deleted nor overwritten, a new one is written each hour. One for each probe would
/// pile up.
async fn write_probe_object(
    store: &dyn ObjectStore,
    token: &str,
    present: &[ObjectInfo],
    now: Timestamp,
) -> Result<String> {
    let usual = format!("{FOLDER}{token}");
    let hourly = format!("{usual}-{}", now.strftime("%Y%m%d%H"));
    for name in [&usual, &hourly] {
        match put(store, name, Bytes::from_static(CONTENT)).await {
            Err(Error::Refused { .. }) if present.iter().any(|object| object.name == *name) => {}
            outcome => return outcome.map(|()| name.clone()),
        }
    }
    Ok(hourly)
}

pub(super) async fn put(store: &dyn ObjectStore, name: &str, content: Bytes) -> Result<()> {
    let mut object = store.create(name).await?;
    object.write(content).await?;
    object.finish().await
}

/// Checks that an object has exactly the bytes `expected` from `offset` to its end.
pub(super) async fn read_back(store: &dyn ObjectStore, name: &str, offset: u64, expected: &[u8]) -> Result<()> {
    let mut parts = store.read(name, offset).await?;
    let mut read = Vec::new();
    while read.len() <= expected.len()
        && let Some(part) = parts.try_next().await?
    {
        read.extend_from_slice(&part);
    }
    if read != expected {
        let reason = "the data read back differs from the data written".to_owned();
        return Err(Error::Refused { doing: format!("read {name}"), reason });
    }
    Ok(())
}

async fn with_timeout<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::time::timeout(PROBE_TIMEOUT, work).await.unwrap_or_else(|_| {
        let reason = format!("no response within {} s", PROBE_TIMEOUT.as_secs());
        Err(Error::Unavailable { doing: "complete a probe".to_owned(), reason })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::local::LocalStore;

    #[tokio::test]
    async fn question_survives_a_storage_whose_clock_is_behind() {
        let dir = tempfile::tempdir().unwrap();
        let store = LocalStore::new(dir.path());
        let question = format!("{FOLDER}other.question");
        put(&store, &question, Bytes::from_static(b"?")).await.unwrap();
        let written = store.stat(&question).await.unwrap().modified_at;

        probe(&store, "token", written + 3 * STALE_AFTER).await.unwrap();
        assert!(store.stat(&question).await.is_ok());
    }
}
