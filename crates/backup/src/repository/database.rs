//! Stores a local database file as a snapshot.

use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use cetcd_etcd::{SnapshotCheck, SnapshotInfo};
use jiff::Timestamp;
use tokio::sync::mpsc;

use super::{Repository, SnapshotPart};
use crate::{
    About, BackupKey, Error, Manifest, Result,
    manifest::FORMAT_VERSION,
    pipeline::{self, MAX_QUEUED_BATCHES, MAX_QUEUED_PIECES, SnapshotIdentity, TransferPriority, worker_exited_error},
};

const READ_CHUNK_BYTES: usize = 512 << 10;

impl Repository {
    /// Verifies and stores a database whose data is from `taken_at`. Appends the SHA-256 to the file, which makes it the
    /// plain snapshot. After an error, the file may have the hash or not, and is no longer written.
    pub async fn store_database(
        &self,
        key: &BackupKey,
        about: About,
        path: &Path,
        taken_at: Timestamp,
    ) -> Result<Manifest> {
        let (instance, id) = (about.instance.clone(), about.id.clone());
        let reading = || Error::io(format!("read {}", path.display()));
        let file = File::options().read(true).append(true).open(path).map_err(reading())?;
        let mut object = self.store.create(&SnapshotPart::Data.object_name(&instance, &id)).await?;
        object.expect_size(file.metadata().map_err(reading())?.len());
        let (to_seal, batches) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (sealed, mut pieces) = mpsc::channel::<Bytes>(MAX_QUEUED_PIECES);
        let checking =
            TransferPriority::Full.spawn_thread("database-check", move || verify_and_send_file(file, &to_seal))?;
        let subject = SnapshotIdentity { key: key.clone(), instance: instance.clone(), id: id.clone() };
        let entropy = Arc::clone(&self.entropy);
        let sealing = TransferPriority::Full
            .spawn_thread("database-seal", move || pipeline::seal_batches(&subject, batches, &sealed, &*entropy))?;
        let written = async {
            let mut stored_bytes = 0;
            while let Some(piece) = pieces.recv().await {
                stored_bytes += piece.len() as u64;
                object.write(piece).await?;
            }
            let compressed_bytes =
                sealing.await.map_err(worker_exited_error)?.map_err(Error::io("compress and encrypt a snapshot"))?;
            Ok::<_, Error>((compressed_bytes, stored_bytes))
        }
        .await;
        // Stops both threads if the upload has failed.
        drop(pieces);
        let checked = checking.await;
        let written = written.and_then(|(compressed_bytes, stored_bytes)| {
            let contents = checked.map_err(worker_exited_error)?.map_err(reading())?.into();
            let (started_at, finished_at) = (taken_at, self.clock.now());
            Ok(Manifest {
                format: FORMAT_VERSION,
                about,
                contents,
                compressed_bytes,
                stored_bytes,
                started_at,
                finished_at,
            })
        });
        let manifest = match written {
            Ok(manifest) => manifest,
            Err(error) => {
                object.abort().await;
                return Err(error);
            }
        };
        object.finish().await?;
        self.put_manifest(key, &manifest).await?;
        Ok(manifest)
    }
}

fn verify_and_send_file(mut file: File, to_seal: &mpsc::Sender<Vec<Bytes>>) -> io::Result<SnapshotInfo> {
    let send =
        |part: Vec<u8>| to_seal.blocking_send(vec![part.into()]).map_err(|_| io::Error::other("the upload stopped"));
    let mut check = SnapshotCheck::default();
    loop {
        let mut part = Vec::with_capacity(READ_CHUNK_BYTES);
        if (&file).take(READ_CHUNK_BYTES as u64).read_to_end(&mut part)? == 0 {
            break;
        }
        check.update(&part);
        send(part)?;
    }
    let hash = check.append_hash();
    file.write_all(&hash)?;
    send(hash.to_vec())?;
    check.finish().map_err(io::Error::other)
}
