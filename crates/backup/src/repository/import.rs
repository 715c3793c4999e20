//! Stores a snapshot that another tool wrote. Unpacking and verifying, encrypting, and writing the plain copy each run on
//! their own thread, with short queues between them.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use cetcd_core::InstanceId;
use cetcd_etcd::snapshot_file::{self, Limits, Sink, Summary};
use cetcd_host::files::RESERVED_BYTES;
use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use tokio::sync::mpsc;

use super::{Repository, SnapshotPart};
use crate::{
    About, BackupKey, Contents, Error, Manifest, Result, SnapshotId,
    manifest::FORMAT_VERSION,
    pipeline::{
        self, FILE_WRITE_BYTES, MAX_QUEUED_BATCHES, MAX_QUEUED_PIECES, SnapshotIdentity, TransferPriority,
        worker_exited_error,
    },
    restore::{WAL_BYTES, require_free_space},
};

/// How many chunks of the upload may wait to be unpacked. The HTTP server's chunks have at most 256 KiB.
const MAX_QUEUED_CHUNKS: usize = 16;
/// Covers the certificates and records that are written between the last check of the space and the restore.
const SLACK_BYTES: u64 = 8_000_000;

/// A snapshot file that is being uploaded.
pub struct Upload {
    /// The file's bytes.
    pub chunks: BoxStream<'static, io::Result<Bytes>>,
    /// The file's size, if it is known.
    pub size: Option<u64>,
    /// The sizes that it must not exceed.
    pub limits: Limits,
    /// Where a plain copy of the snapshot is written, so that the restore need not download it. The caller removes it.
    pub plain: PathBuf,
    /// How many members will be restored on the file system of `plain`.
    pub local_members: u8,
}

/// A snapshot whose data is stored. It is not listed until it is [published](Repository::publish_import).
#[derive(Debug)]
pub struct ReceivedSnapshot {
    /// The snapshot's contents.
    pub summary: Summary,
    compressed_bytes: u64,
    stored_bytes: u64,
    started_at: Timestamp,
}

/// Why an upload was not stored.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The file cannot be used, or did not arrive.
    #[error(transparent)]
    File(snapshot_file::Error),
    /// The storage or the local disk failed.
    #[error(transparent)]
    Storage(#[from] Error),
}

impl Repository {
    /// Unpacks, verifies, compresses and encrypts an upload. After an error, call
    /// [`discard_import`](Self::discard_import).
    pub async fn receive_import(
        &self,
        key: &BackupKey,
        instance: &InstanceId,
        id: &SnapshotId,
        upload: Upload,
    ) -> Result<ReceivedSnapshot, ImportError> {
        let Upload { mut chunks, size, limits, plain, local_members } = upload;
        let started_at = self.clock.now();
        let writing_plain = || Error::io("write the imported snapshot");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&plain)
            .map_err(writing_plain())?;
        let allocated = file.try_clone().map_err(writing_plain())?;
        let written_copy = file.try_clone().map_err(writing_plain())?;
        let mut object = self.store.create(&SnapshotPart::Data.object_name(instance, id)).await?;
        object.expect_size(limits.database_bytes);

        let (to_unpack, queue) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let (to_seal, batches) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (to_write, parts) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (sealed, mut pieces) = mpsc::channel::<Bytes>(MAX_QUEUED_PIECES);
        let room = DiskSpaceCheck { dir: plain.parent().unwrap_or(Path::new(".")).to_owned(), local_members };
        let last_check = room.clone();
        let unpacking = TransferPriority::Background.spawn_thread("import-unpack", move || {
            let input = ChunkReader { queue, current: Bytes::new() };
            let mut fork = TeeSink { to_seal, to_write, room, file: allocated, bytes: 0 };
            snapshot_file::read(input, size, limits, &mut fork)
        })?;
        let subject = SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() };
        let entropy = Arc::clone(&self.entropy);
        let sealing = TransferPriority::Background
            .spawn_thread("import-seal", move || pipeline::seal_batches(&subject, batches, &sealed, &*entropy))?;
        let writing = TransferPriority::Background.spawn_thread("import-write", move || write_plain(parts, file))?;

        let feed = async move {
            loop {
                let chunk = tokio::select! {
                    chunk = chunks.next() => chunk,
                    // The unpacker rejected the file, so do not wait for the rest of the upload.
                    () = to_unpack.closed() => None,
                };
                let Some(chunk) = chunk else { return Ok(()) };
                if to_unpack.send(chunk).await.is_err() {
                    return Ok(());
                }
            }
        };
        let save = async {
            let mut stored_bytes = 0;
            while let Some(piece) = pieces.recv().await {
                stored_bytes += piece.len() as u64;
                object.write(piece).await?;
            }
            Ok::<_, Error>(stored_bytes)
        };
        let stored = tokio::try_join!(feed, save);
        drop(pieces);
        let (unpacked, sealed, written) = tokio::join!(unpacking, sealing, writing);
        // A failed stage stops the stages before it, so the last stage's error is the cause.
        let outcome = || {
            let ((), stored_bytes) = stored?;
            written.map_err(worker_exited_error)?.map_err(writing_plain())?;
            let compressed_bytes =
                sealed.map_err(worker_exited_error)?.map_err(Error::io("compress and encrypt a snapshot"))?;
            let summary = unpacked.map_err(worker_exited_error)?.map_err(|error| match error {
                snapshot_file::Error::Output(error) => ImportError::Storage(writing_plain()(error)),
                error => ImportError::File(error),
            })?;
            last_check.require(summary.info.bytes, 0).map_err(writing_plain())?;
            Ok(ReceivedSnapshot { summary, compressed_bytes, stored_bytes, started_at })
        };
        let outcome = match outcome() {
            Ok(received) => with_key_census(received, written_copy).await,
            failed => failed,
        };
        match outcome {
            Ok(received) => Ok(object.finish().await.map(|()| received)?),
            Err(error) => {
                object.abort().await;
                Err(error)
            }
        }
    }

    /// Writes the manifest of a received snapshot, which makes it an ordinary one.
    pub async fn publish_import(&self, key: &BackupKey, about: About, received: ReceivedSnapshot) -> Result<Manifest> {
        let ReceivedSnapshot { summary, compressed_bytes, stored_bytes, started_at } = received;
        let (contents, finished_at) = (Contents::from(summary.info), self.clock.now());
        let manifest = Manifest {
            format: FORMAT_VERSION,
            about,
            contents,
            compressed_bytes,
            stored_bytes,
            started_at,
            finished_at,
        };
        self.put_manifest(key, &manifest).await?;
        Ok(manifest)
    }

    /// Removes what an unfinished import left in the storage.
    ///
    /// Removes nothing if the instance has a restore test or another snapshot there. The import then did finish, and the
    /// caller's records are from an older copy of the store.
    pub async fn discard_import(&self, instance: &InstanceId, id: &SnapshotId) -> Result<()> {
        let is_tested = self.list_ids_with_part(SnapshotPart::RestoreTest, instance).await?.next().is_some();
        if is_tested || self.list_ids_with_part(SnapshotPart::Manifest, instance).await?.any(|(other, _)| other != *id)
        {
            return Ok(());
        }
        self.abort_uploads(instance, id).await;
        self.store.remove_unfinished_writes(&format!("{instance}/"), Timestamp::MAX).await?;
        self.delete(instance, id).await
    }
}

/// Adds a census of the keys, read from the plain copy. The keys must be read in revision order, which is not possible
/// while the pages are streamed.
async fn with_key_census(mut received: ReceivedSnapshot, plain: File) -> Result<ReceivedSnapshot, ImportError> {
    let had_checksum = received.summary.had_checksum;
    let counting = TransferPriority::Background
        .spawn_thread("import-census", move || cetcd_etcd::keyspace::count_and_check_keys(&plain, had_checksum))?;
    received.summary.census = Some(counting.await.map_err(worker_exited_error)?.map_err(|error| match error {
        snapshot_file::Error::Input(error) => ImportError::Storage(Error::io("read the imported snapshot")(error)),
        error => ImportError::File(error),
    })?);
    Ok(received)
}

/// Reads the chunks that the asynchronous side receives.
struct ChunkReader {
    queue: mpsc::Receiver<io::Result<Bytes>>,
    current: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.queue.blocking_recv() else { return Ok(0) };
            self.current = chunk?;
        }
        let part = self.current.split_to(buffer.len().min(self.current.len()));
        buffer[..part.len()].copy_from_slice(&part);
        Ok(part.len())
    }
}

/// Checks the free space of the disk that an import is restored on. The stored backup may be growing on the same disk,
/// and its size is unknown until it is complete. So the check is repeated throughout the upload.
#[derive(Clone)]
struct DiskSpaceCheck {
    dir: PathBuf,
    local_members: u8,
}

impl DiskSpaceCheck {
    /// Fails unless there is space to restore the local members from a snapshot of size `bytes`, plus `more` bytes.
    fn require(&self, bytes: u64, more: u64) -> io::Result<()> {
        let members = u64::from(self.local_members) * (bytes + WAL_BYTES) + SLACK_BYTES;
        require_free_space(&self.dir, members + more).map_err(|error| {
            if error.kind() != io::ErrorKind::StorageFull {
                return error;
            }
            let [total, copy] = [bytes + members + RESERVED_BYTES, bytes].map(|bytes| bytes.div_ceil(1_000_000));
            let text = format!(
                "{} must have {total} MB free before the import, and up to {copy} MB more if backups are stored on that disk",
                self.dir.display()
            );
            io::Error::new(error.kind(), text)
        })
    }
}

/// Gives each part of the snapshot to both threads that write it.
struct TeeSink {
    to_seal: mpsc::Sender<Vec<Bytes>>,
    to_write: mpsc::Sender<Bytes>,
    room: DiskSpaceCheck,
    file: File,
    /// The size of the snapshot.
    bytes: u64,
}

impl Sink for TeeSink {
    fn begin(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes = bytes;
        self.room.require(bytes, bytes)?;
        pipeline::preallocate(&self.file, bytes);
        Ok(())
    }

    fn write(&mut self, part: Vec<u8>) -> io::Result<()> {
        self.room.require(self.bytes, 0)?;
        let part = Bytes::from(part);
        let is_taken =
            self.to_write.blocking_send(part.clone()).is_ok() && self.to_seal.blocking_send(vec![part]).is_ok();
        if is_taken { Ok(()) } else { Err(io::Error::other("a writer stopped")) }
    }
}

fn write_plain(mut parts: mpsc::Receiver<Bytes>, mut file: File) -> io::Result<()> {
    while let Some(part) = parts.blocking_recv() {
        part.chunks(FILE_WRITE_BYTES).try_for_each(|piece| file.write_all(piece))?;
    }
    Ok(())
}
