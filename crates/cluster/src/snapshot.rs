//! Snapshots: taking them from a member, checking them on the way, and writing them to a file.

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

use crate::{Error, Pace, Result, answers::Failure, pace::Pacer, session::Session};

/// How long nothing may come. etcd reads the database while it sends it.
const STALL: Duration = Duration::from_secs(30);
/// How many parts, 32 KiB each, may wait for the disk.
const WAITING: usize = 32;

/// A snapshot on its way from a member: what `etcdctl snapshot save` would write, in parts.
///
/// The parts are as they come. The receiver feeds them to a [`SnapshotCheck`] and trusts nothing before
/// its [`finish`](SnapshotCheck::finish) said that it is whole. Dropped, it ends at the member.
pub struct SnapshotStream {
    parts: BoxStream<'static, Result<Bytes>>,
    pacer: Pacer,
}

impl SnapshotStream {
    /// A snapshot from elsewhere.
    pub fn new(parts: BoxStream<'static, Result<Bytes>>) -> Self {
        Self { parts, pacer: Pacer::default() }
    }

    /// The same at the pace that `pace` has at each moment.
    #[must_use]
    pub fn paced(self, pace: Pace) -> Self {
        Self { pacer: Pacer::new(pace), ..self }
    }

    /// Whether it comes no faster than a pace that is set: then it is better worked upon in small pieces, too.
    pub fn is_held_back(&self) -> bool {
        self.pacer.pace.limit().is_some()
    }

    /// What comes next, mostly 32 KiB; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let part = self.parts.next().await.transpose()?;
        if let Some(part) = &part {
            self.pacer.pass(part.len()).await;
        }
        Ok(part)
    }
}

impl fmt::Debug for SnapshotStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SnapshotStream")
    }
}

/// A part as it came: its bytes are not copied once more.
struct Blob(SnapshotResponse);

impl AsRef<[u8]> for Blob {
    fn as_ref(&self) -> &[u8] {
        self.0.blob()
    }
}

/// Begins a snapshot.
pub async fn stream(member: Session) -> Result<SnapshotStream> {
    // Fails within the time of a read where no member answers.
    member.status().await?;
    // A client without permission gets that answer where the first part would be.
    let begin = || async {
        let mut stream = member.client.maintenance_client().snapshot().await?;
        let first = stream.message().await?;
        Ok((stream, first))
    };
    let (stream, first) = member.ask(STALL, begin).await?;
    // The connection goes with the stream.
    let parts = futures::stream::try_unfold((stream, first, member), move |(mut stream, part, member)| async move {
        let Some(part) = part else { return Ok(None) };
        let part = Bytes::from_owner(Blob(part));
        let next = tokio::time::timeout(STALL, stream.message());
        let address = member.target.address();
        let stalled = |_| Error::BadSnapshot {
            address: address.clone(),
            reason: format!("the transfer stalled for {} s", STALL.as_secs()),
        };
        let next = next.await.map_err(stalled)?.map_err(|error| Failure::new(address, &error))?;
        Ok(Some((part, (stream, next, member))))
    });
    Ok(SnapshotStream::new(parts.boxed()))
}

/// Streams, checks, and puts the file in its place.
pub async fn to_file(member: Session, into: &Path) -> Result<SnapshotInfo> {
    let address = member.target.address().clone();
    let bad = |reason: String| Error::BadSnapshot { address: address.clone(), reason };
    let mut stream = stream(member).await?;

    let (parts, received) = mpsc::channel(WAITING);
    let place = into.to_owned();
    let writer = tokio::task::spawn_blocking(move || write(&place, received));
    while let Some(part) = stream.next().await? {
        if parts.send(part).await.is_err() {
            // The writer tells below what it ended for.
            break;
        }
    }
    drop(parts);
    let written = writer.await.map_err(|_| bad("the writer stopped early".to_owned()))??;

    let place = into.to_owned();
    // Until here, a caller that is dropped leaves nothing behind: the temporary file goes with its last owner.
    tokio::task::spawn_blocking(move || finish(written, &place))
        .await
        .map_err(|_| bad("the verification stopped early".to_owned()))?
        .map_err(|error| match error {
            Unfit::Io(error) => error,
            Unfit::Snapshot(reason) => bad(reason),
        })
}

struct Written {
    file: NamedTempFile,
    check: SnapshotCheck,
}

/// Writes what comes to a file beside `place`.
fn write(place: &Path, mut received: mpsc::Receiver<Bytes>) -> Result<Written> {
    let doing = |path: &Path| format!("write a snapshot beside {}", path.display());
    // Made 0600.
    let mut file = NamedTempFile::new_in(folder(place)).map_err(Error::io(doing(place)))?;
    let mut check = SnapshotCheck::default();
    while let Some(part) = received.blocking_recv() {
        file.write_all(&part).map_err(Error::io(doing(place)))?;
        check.update(&part);
    }
    Ok(Written { file, check })
}

enum Unfit {
    Io(Error),
    Snapshot(String),
}

impl From<Error> for Unfit {
    fn from(error: Error) -> Self {
        Self::Io(error)
    }
}

/// Checks what was written, and puts it in its place for good.
fn finish(written: Written, place: &Path) -> Result<SnapshotInfo, Unfit> {
    let Written { file, check } = written;
    let info = check.finish().map_err(Unfit::Snapshot)?;
    let keeping = || format!("save the snapshot {}", place.display());
    file.as_file().sync_all().map_err(Error::io(keeping()))?;
    file.persist(place).map_err(|error| Error::io(keeping())(error.error))?;
    File::open(folder(place)).and_then(|folder| folder.sync_all()).map_err(Error::io(keeping()))?;
    Ok(info)
}

fn folder(place: &Path) -> PathBuf {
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

    /// What becomes of a stream of these parts, and whether anything is left beside what was there.
    fn take(parts: &[&[u8]]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("snapshot.db");
        std::fs::write(&place, "the one before").unwrap();
        let (sender, receiver) = mpsc::channel(parts.len().max(1));
        for part in parts {
            sender.try_send(Bytes::copy_from_slice(part)).unwrap();
        }
        drop(sender);
        let said = match finish(write(&place, receiver).unwrap(), &place) {
            Ok(info) => format!("{info:?}"),
            Err(Unfit::Io(error)) => error.to_string(),
            Err(Unfit::Snapshot(reason)) => reason,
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
        // However the stream is cut.
        assert!(take(&[&[0; 8192], &hash]).contains("not an etcd database"));
        assert!(take(&[&[0; 8191], &[0], &hash[..7], &hash[7..]]).contains("not an etcd database"));
    }
}
