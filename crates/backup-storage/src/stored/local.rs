//! Saves a member's snapshot on this host, without any request to backup storage.

use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use bytes::Bytes;
use cetcd_backup::{jobs::JobFolder, restore::require_free_space};
use cetcd_cluster::Target;
use cetcd_etcd::{SnapshotCheck, SnapshotInfo};
use tokio::sync::mpsc;

use super::{StoredBackups, from_etcd_error, write_error};
use crate::{BackupError, Cause, LocalSnapshot};

/// How many chunks may wait for the disk. Each has about 32 KiB.
const MAX_QUEUED_CHUNKS: usize = 256;

impl StoredBackups {
    pub(super) async fn save_member_snapshot(&self, member: &Target) -> Result<LocalSnapshot, BackupError> {
        let reader = self.dependencies.reader.as_ref();
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &member.instance)?;
        let bytes = reader.status(member).await.map_err(from_etcd_error)?.database_bytes;
        require_free_space(folder.path(), bytes).map_err(|error| BackupError {
            reason: format!("cannot save the member's snapshot: {error}"),
            cause: Cause::Refused,
        })?;

        let mut stream = reader.snapshot(member, None).await.map_err(from_etcd_error)?;
        let file = folder.path().join("snapshot.db");
        let (sender, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let path = file.clone();
        let writer = tokio::task::spawn_blocking(move || write_and_verify(&path, chunks));
        while let Some(chunk) = stream.next().await.map_err(from_etcd_error)? {
            // If the writer exited early, its error is reported below.
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        drop(sender);

        let written = writer.await.map_err(io::Error::from).flatten();
        let revision = written.map_err(|error| write_error(&file, &error))?.revision;
        Ok(LocalSnapshot { file, revision, folder: Some(folder) })
    }
}

fn write_and_verify(path: &Path, mut chunks: mpsc::Receiver<Bytes>) -> io::Result<SnapshotInfo> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let mut check = SnapshotCheck::default();
    while let Some(chunk) = chunks.blocking_recv() {
        check.update(&chunk);
        file.write_all(&chunk)?;
    }
    check.finish().map_err(|reason| io::Error::other(format!("the member's snapshot is invalid: {reason}")))
}
