//! Streams a snapshot from a member, verifies it, and writes it to a file.

use std::{
    fmt,
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use cetcd_etcd::{SnapshotCheck, SnapshotInfo};
use etcd_client::SnapshotResponse;
use futures::{StreamExt, stream::BoxStream};
use tempfile::NamedTempFile;
use tokio::sync::mpsc;

use crate::{Error, RateLimit, Result, answers::Failure, pace::Throttle, session::Session};

/// The longest time without data. etcd reads the database as it sends it.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of 32 KiB chunks that may be queued for the disk.
const MAX_QUEUED_CHUNKS: usize = 32;

/// A snapshot being received from a member, in chunks. The bytes are those that `etcdctl snapshot save` would write.
///
/// The chunks are unverified. Feed them to a [`SnapshotCheck`], and trust them only after its
/// [`finish`](SnapshotCheck::finish) succeeds. Dropping the stream cancels the transfer.
pub struct SnapshotStream {
    parts: BoxStream<'static, Result<Bytes>>,
    pacer: Throttle,
    announced_bytes: u64,
}

impl SnapshotStream {
    /// Wraps any stream of chunks.
    pub fn new(parts: BoxStream<'static, Result<Bytes>>) -> Self {
        Self { parts, pacer: Throttle::default(), announced_bytes: 0 }
    }

    /// Sets the size that the sender has announced.
    #[must_use]
    pub fn with_announced_bytes(self, announced_bytes: u64) -> Self {
        Self { announced_bytes, ..self }
    }

    /// The size that the sender has announced, or 0.
    pub fn announced_bytes(&self) -> u64 {
        self.announced_bytes
    }

    /// Throttles the stream to `pace`, which may change during the transfer.
    #[must_use]
    pub fn with_rate_limit(self, pace: RateLimit) -> Self {
        Self { pacer: Throttle::new(pace), ..self }
    }

    /// Whether a rate limit is set. If so, the receiver should also do its work in small pieces.
    pub fn is_rate_limited(&self) -> bool {
        self.pacer.pace.limit().is_some()
    }

    /// Returns the next chunk, usually 32 KiB, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let part = self.parts.next().await.transpose()?;
        if let Some(part) = &part {
            self.pacer.wait_for_bytes(part.len()).await;
        }
        Ok(part)
    }
}

impl fmt::Debug for SnapshotStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SnapshotStream")
    }
}

/// Wraps a response so that its bytes can be used without a copy.
struct Blob(SnapshotResponse);

impl AsRef<[u8]> for Blob {
    fn as_ref(&self) -> &[u8] {
        self.0.blob()
    }
}

/// Begins a snapshot.
pub async fn stream(member: Session) -> Result<SnapshotStream> {
    // Detect an unresponsive member with the short timeout of a read.
    member.status().await?;
    // A permission error arrives in place of the first chunk, so read that chunk inside the login retry.
    let begin = || async {
        let mut stream = member.client.maintenance_client().snapshot().await?;
        let first = stream.message().await?;
        Ok((stream, first))
    };
    let (stream, first) = member.call(STALL_TIMEOUT, begin).await?;
    let bytes = first.as_ref().map_or(0, |first| first.remaining_bytes().saturating_add(first.blob().len() as u64));

    // The stream owns the session, which keeps the connection open.
    let parts = futures::stream::try_unfold((stream, first, member), move |(mut stream, part, member)| async move {
        let Some(part) = part else { return Ok(None) };
        let part = Bytes::from_owner(Blob(part));
        let next = tokio::time::timeout(STALL_TIMEOUT, stream.message());
        let address = member.target.address();
        let stalled = |_| Error::BadSnapshot {
            address: address.clone(),
            reason: format!("the transfer stalled for {} s", STALL_TIMEOUT.as_secs()),
        };
        let next = next.await.map_err(stalled)?.map_err(|error| Failure::new(address, &error))?;
        Ok(Some((part, (stream, next, member))))
    });
    Ok(SnapshotStream::new(parts.boxed()).with_announced_bytes(bytes))
}

/// Streams a snapshot to a temporary file, verifies it, and renames it to `into`.
pub async fn to_file(member: Session, into: &Path) -> Result<SnapshotInfo> {
    let address = member.target.address().clone();
    let bad = |reason: String| Error::BadSnapshot { address: address.clone(), reason };
    let mut stream = stream(member).await?;

    let (parts, received) = mpsc::channel(MAX_QUEUED_CHUNKS);
    let place = into.to_owned();
    let writer = tokio::task::spawn_blocking(move || write_temp_file(&place, received));
    while let Some(part) = stream.next().await? {
        if parts.send(part).await.is_err() {
            // The writer exited early. Its error is reported below.
            break;
        }
    }
    drop(parts);
    let written = writer.await.map_err(|_| bad("the writer stopped early".to_owned()))??;

    let place = into.to_owned();
    // Up to here, a cancelled caller leaves nothing behind, because the temporary file is deleted on drop.
    tokio::task::spawn_blocking(move || verify_and_persist(written, &place))
        .await
        .map_err(|_| bad("the verification stopped early".to_owned()))?
        .map_err(|error| match error {
            WriteFailure::Io(error) => error,
            WriteFailure::Snapshot(reason) => bad(reason),
        })
}

struct TempSnapshot {
    file: NamedTempFile,
    check: SnapshotCheck,
}

/// Writes the received chunks to a temporary file beside `place`.
fn write_temp_file(place: &Path, mut received: mpsc::Receiver<Bytes>) -> Result<TempSnapshot> {
    let doing = |path: &Path| format!("write a snapshot beside {}", path.display());
    // The temporary file has mode 0600.
    let mut file = NamedTempFile::new_in(parent_dir(place)).map_err(Error::io(doing(place)))?;
    let mut check = SnapshotCheck::default();
    while let Some(part) = received.blocking_recv() {
        file.write_all(&part).map_err(Error::io(doing(place)))?;
        check.update(&part);
    }
    Ok(TempSnapshot { file, check })
}

enum WriteFailure {
    Io(Error),
    Snapshot(String),
}

impl From<Error> for WriteFailure {
    fn from(error: Error) -> Self {
        Self::Io(error)
    }
}

/// Verifies the temporary file, and durably renames it to `place`.
fn verify_and_persist(written: TempSnapshot, place: &Path) -> Result<SnapshotInfo, WriteFailure> {
    let TempSnapshot { file, check } = written;
    let info = check.finish().map_err(WriteFailure::Snapshot)?;
    let keeping = || format!("save the snapshot {}", place.display());
    file.as_file().sync_all().map_err(Error::io(keeping()))?;
    file.persist(place).map_err(|error| Error::io(keeping())(error.error))?;
    File::open(parent_dir(place)).and_then(|folder| folder.sync_all()).map_err(Error::io(keeping()))?;
    Ok(info)
}

fn parent_dir(place: &Path) -> PathBuf {
    match place.parent() {
        Some(folder) if folder != Path::new("") => folder.to_owned(),
        _ => PathBuf::from("."),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use sha2::{Digest, Sha256};

    use super::*;

    /// Writes a snapshot from these chunks, and returns the outcome. Also checks for leftover files.
    fn take(parts: &[&[u8]]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("snapshot.db");
        std::fs::write(&place, "the one before").unwrap();
        let (sender, receiver) = mpsc::channel(parts.len().max(1));
        for part in parts {
            sender.try_send(Bytes::copy_from_slice(part)).unwrap();
        }
        drop(sender);
        let said = match verify_and_persist(write_temp_file(&place, receiver).unwrap(), &place) {
            Ok(info) => format!("{info:?}"),
            Err(WriteFailure::Io(error)) => error.to_string(),
            Err(WriteFailure::Snapshot(reason)) => reason,
        };
        assert_eq!(std::fs::read_to_string(&place).unwrap(), "the one before");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
        said
    }

    #[test]
    fn a_stream_that_ends_early_is_no_snapshot() {
        assert!(take(&[]).contains("size of 0 bytes"));
        assert!(take(&[&[0; 4096], &[0; 16]]).contains("size of 4112 bytes"));
        assert!(take(&[&[0; 4096], &[0; 4096]]).contains("size of 8192 bytes"));
    }

    #[test]
    fn a_changed_byte_is_seen() {
        let hash = Sha256::digest([0; 4096]);
        assert!(take(&[&[1], &[0; 4095], &hash]).contains("SHA-256"));
    }

    #[test]
    fn what_hashes_right_but_is_no_database_is_refused() {
        let hash = Sha256::digest([0; 8192]);
        // The result must not depend on where the chunks are split.
        assert!(take(&[&[0; 8192], &hash]).contains("not an etcd database"));
        assert!(take(&[&[0; 8191], &[0], &hash[..7], &hash[7..]]).contains("not an etcd database"));
    }
}
