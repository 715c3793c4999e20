//! Detects when the path of `backup.url` leads to the wrong folder, as it does while its disk is not mounted.
//!
//! The data directory and the folder each have a file with a random name for the folder and a count of the writes. The
//! folder's count is raised first, so a lower one shows an older copy. See `docs/design/backups.md#folders`.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

use cetcd_core::Entropy;
use cetcd_host::files::{private_dir, remove, write_atomically};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{local::run_blocking, probe};
use crate::{DATA_DIR_PLACEHOLDER, Error, Location, Result};

/// The folder of the records, in the data directory.
const RECORDS_DIR: &str = "backup-folders";
const ID_LENGTH: usize = 16;
const MAX_FILE_BYTES: u64 = 64;
const ROOM_STEP_BYTES: u64 = 4_000_000;

/// A backup folder, and this host's record of it. Without a record, every folder at its path counts as the same one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KnownFolder {
    root: PathBuf,
    record: PathBuf,
    /// The data directory, if this is the default folder in it.
    within: Option<PathBuf>,
}

/// The content of the record and of the marker. Its length is constant, so it can be overwritten on a full disk.
struct FolderStamp {
    id: String,
    writes: u64,
}

impl FolderStamp {
    /// Returns `None` if the file's content is not a stamp.
    fn read(file: &File) -> io::Result<Option<Self>> {
        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        let is_id = |id: &str| id.len() == ID_LENGTH && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let parts = str::from_utf8(&bytes).ok().and_then(|text| text.split_once(' ')).filter(|(id, _)| is_id(id));
        Ok(parts.and_then(|(id, writes)| Some(Self { id: id.to_owned(), writes: writes.trim().parse().ok()? })))
    }

    fn encode(&self) -> Vec<u8> {
        format!("{} {:020}\n", self.id, self.writes).into_bytes()
    }
}

impl KnownFolder {
    /// Returns `None` for a bucket. `data_dir` must be absolute.
    pub fn for_location(location: &Location, data_dir: &Path) -> Option<Self> {
        let Location::Folder(root) = location else { return None };
        let identity = location.identity(data_dir);
        Some(Self {
            root: root.clone(),
            record: data_dir.join(RECORDS_DIR).join(hex::encode(&Sha256::digest(&identity)[..8])),
            within: identity.starts_with(DATA_DIR_PLACEHOLDER).then(|| data_dir.to_owned()),
        })
    }

    pub(super) fn contains(&self, path: &Path) -> bool {
        path.starts_with(&self.root)
    }

    /// Each host has its own marker, so hosts that share a folder never write the same file.
    fn marker_path(&self, id: &str) -> PathBuf {
        self.root.join(probe::FOLDER).join(format!(".folder-{id}"))
    }

    fn read_recorded_stamp(&self) -> io::Result<Option<FolderStamp>> {
        match File::open(&self.record) {
            // A rehearsal may run as a user who cannot enter the data directory.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => Ok(None),
            opened => FolderStamp::read(&opened?),
        }
    }

    /// Fails with [`Error::OtherFolder`] unless the folder has received all of this host's writes.
    pub async fn check(&self) -> Result<()> {
        let own = self.clone();
        let evidence = run_blocking(format!("check {}", self.root.display()), move || own.describe_mismatch()).await?;
        evidence.map_or(Ok(()), |evidence| Err(Error::OtherFolder { folder: self.root.clone(), evidence }))
    }

    fn describe_mismatch(&self) -> io::Result<Option<&'static str>> {
        let Some(recorded) = self.read_recorded_stamp()? else { return Ok(None) };
        let found = match File::open(self.marker_path(&recorded.id)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            opened => FolderStamp::read(&opened?)?,
        };
        Ok(match found {
            Some(found) => (found.writes < recorded.writes).then_some("is an older copy of the one that was in use"),
            None if self.root.exists() => Some("is not the one that was in use, or was emptied"),
            None => Some("has disappeared"),
        })
    }

    /// Writes a marker into the current folder and records it, unless a folder is already recorded. Only the service
    /// calls this, so the files belong to its user.
    pub async fn adopt_current_folder(&self, entropy: &dyn Entropy) -> Result<()> {
        let (own, stamp) = (self.clone(), FolderStamp { id: entropy.lowercase_alphanumeric(ID_LENGTH), writes: 0 });
        run_blocking(format!("mark {}", self.root.display()), move || {
            if own.is_part_of_data_dir() || own.read_recorded_stamp()?.is_some() {
                return Ok(());
            }
            let create = |path: &Path| {
                private_dir(path.parent().unwrap_or(path))?;
                write_atomically(path, &stamp.encode(), true)
            };
            let marker = own.marker_path(&stamp.id);
            create(&marker)?;
            File::open(&own.root).and_then(|root| root.sync_all()).and_then(|()| create(&own.record)).inspect_err(
                |_| {
                    // Otherwise each attempt would leave a marker.
                    let _ = remove(&own.record).and_then(|()| remove(&marker));
                },
            )
        })
        .await
    }

    /// Whether this is the default folder, and neither a symlink nor on another disk. Such a folder is present whenever
    /// the record is.
    fn is_part_of_data_dir(&self) -> bool {
        let is_apart = |dir: &Path| {
            let found = fs::symlink_metadata(&self.root).ok().zip(fs::metadata(dir).ok());
            found.is_some_and(|(root, dir)| root.is_symlink() || root.dev() != dir.dev())
        };
        self.within.as_deref().is_some_and(|dir| !is_apart(dir))
    }

    /// Counts a finished write, so that an older copy of the folder can be told from the folder itself.
    pub(super) fn count_write(&self) -> io::Result<()> {
        let open = |path: &Path| File::options().read(true).write(true).open(path);
        let record = open(&self.record)?;
        // The holder of the lock is raising the count already.
        record.try_lock()?;
        let Some(recorded) = FolderStamp::read(&record)? else { return Ok(()) };
        let marker = open(&self.marker_path(&recorded.id))?;
        // A clone of the host has the same marker, and must not lower its count. Not every share supports locks.
        if matches!(marker.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Ok(());
        }
        let Some(found) = FolderStamp::read(&marker)?.filter(|found| found.writes >= recorded.writes) else {
            return Ok(());
        };
        let next = FolderStamp { writes: found.writes.saturating_add(1), ..recorded }.encode();
        marker.write_all_at(&next, 0)?;
        // Sync the marker first, so that the record's count is never higher than the marker's after a power cut.
        marker.sync_data()?;
        record.write_all_at(&next, 0)
    }

    /// The free bytes that archives must leave on the folder's disk. The service records them in the data directory,
    /// so that they also bind the archivers, and while it is down.
    pub(super) fn room_beside_archives(&self) -> u64 {
        let text = fs::read_to_string(self.room_path()).unwrap_or_default();
        text.parse().unwrap_or(0)
    }

    /// Records the free bytes that archives must leave, rounded up so that they rarely change.
    pub async fn set_room_beside_archives(&self, bytes: u64) -> Result<()> {
        let own = self.clone();
        let bytes = bytes.next_multiple_of(ROOM_STEP_BYTES);
        run_blocking(format!("write {}", self.room_path().display()), move || {
            if own.room_beside_archives() == bytes {
                return Ok(());
            }
            let path = own.room_path();
            private_dir(path.parent().unwrap_or(&path))?;
            write_atomically(&path, bytes.to_string().as_bytes(), false)
        })
        .await
    }

    fn room_path(&self) -> PathBuf {
        self.record.with_extension("room")
    }

    /// Forgets the recorded folder, so that the service adopts the present one.
    pub fn forget_recorded_folder(&self) -> Result<()> {
        remove(&self.record).map_err(Error::io(format!("remove {}", self.record.display())))
    }

    /// Whether another folder was accepted since the last call with `seen`. Reads only the data directory.
    pub fn was_replaced(&self, seen: &mut Option<String>) -> bool {
        let Ok(recorded) = self.read_recorded_stamp() else { return false };
        let before = std::mem::replace(seen, recorded.map(|stamp| stamp.id));
        before.is_some() && before != *seen
    }
}
