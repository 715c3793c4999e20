//! An object store in a local folder.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::SystemTime,
};

use async_trait::async_trait;
use bytes::Bytes;
use cetcd_core::recorded::backup::clone_prefix;
use cetcd_host::files::{free_bytes, require_free_space, require_free_space_for_archive, require_free_space_for_clone};
use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use tempfile::NamedTempFile;

use super::{
    ARCHIVES_PREFIX, KnownFolder, ObjectInfo, ObjectStore, ObjectWriter, is_listed, max_listed_objects,
    validate_object_name,
};
use crate::{Error, Result};

/// The prefix of unfinished files. No object's name can start with it.
const TEMP_FILE_PREFIX: &str = ".part-";
/// How much is read at once.
const READ_CHUNK_BYTES: usize = 256 << 10;
/// Objects up to this size, such as keys and manifests, may use the reserve of the disk.
const MAX_SMALL_OBJECT_BYTES: u64 = 1 << 20;

/// Stores objects as files with mode 0600, in folders with mode 0700. A file gets its name only when it is complete and
/// synced.
///
/// Members may be on the same disk, so writes stop at a reserve.
#[derive(Debug, Clone)]
pub struct LocalStore {
    root: PathBuf,
    known: Option<KnownFolder>,
}

impl LocalStore {
    /// The folder is not created before the first write.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), known: None }
    }

    /// If this folder is inside `known`, changes and "not found" results fail while `known` is missing or replaced.
    pub(super) fn guarded_by(self, known: Option<&KnownFolder>) -> Self {
        Self { known: known.filter(|known| known.contains(&self.root)).cloned(), ..self }
    }

    async fn check_known_folder(&self) -> Result<()> {
        if let Some(known) = &self.known { known.check().await } else { Ok(()) }
    }

    async fn require_found<T>(&self, name: &str, found: Option<T>) -> Result<T> {
        if found.is_none() {
            self.check_known_folder().await?;
        }
        found.ok_or_else(|| Error::NotFound { path: name.to_owned() })
    }

    fn path(&self, name: &str) -> Result<PathBuf> {
        Ok(self.root.join(validate_object_name(name)?))
    }
}

#[async_trait]
impl ObjectStore for LocalStore {
    async fn create(&self, name: &str) -> Result<Box<dyn ObjectWriter>> {
        let path = self.path(name)?;
        let doing = format!("write {}", path.display());
        self.check_known_folder().await?;
        let Self { root, known } = self.clone();
        // A base's manifest is exempt from the archive's space limit, so that a stored base is not lost for lack of it.
        let is_archive = name.starts_with(ARCHIVES_PREFIX) && !name.contains("/manifests/");
        let is_of_clone = clone_prefix::parse_clone_id(&path.to_string_lossy()).is_some();
        let begin = move || {
            let folder = path.parent().unwrap_or(&path);
            // `tempfile` creates the file with mode 0600.
            let begin = || {
                make_folders(&root, folder)?;
                tempfile::Builder::new().prefix(TEMP_FILE_PREFIX).tempfile_in(folder)
            };
            // Retry once: deleting the folder's last object may have removed the folder meanwhile.
            let file =
                begin().or_else(|error| if error.kind() == io::ErrorKind::NotFound { begin() } else { Err(error) })?;
            let room = known.as_ref().filter(|_| is_archive).map_or(0, KnownFolder::room_beside_archives);
            Ok(Writer { file: Some(file), path, written: 0, is_archive, room, is_of_clone, known })
        };
        Ok(Box::new(run_blocking(doing, begin).await?))
    }

    async fn read(&self, name: &str, offset: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        let path = self.path(name)?;
        let doing = format!("read {}", path.display());
        let open = move || {
            let mut file = absent_is_none(File::open(&path))?;
            if let Some(file) = &mut file {
                file.seek(SeekFrom::Start(offset))?;
            }
            Ok(file)
        };
        let file = self.require_found(name, run_blocking(doing.clone(), open).await?).await?;
        let parts = futures::stream::try_unfold(file, move |mut file| {
            let doing = doing.clone();
            async move {
                let read = move || {
                    let mut part = vec![0; READ_CHUNK_BYTES];
                    let mut length = 0;
                    while length < READ_CHUNK_BYTES {
                        match file.read(&mut part[length..]) {
                            Ok(0) => break,
                            Ok(count) => length += count,
                            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                            Err(error) => return Err(error),
                        }
                    }
                    part.truncate(length);
                    Ok((Bytes::from(part), file))
                };
                let (part, file) = run_blocking(doing, read).await?;
                Ok((!part.is_empty()).then_some((part, file)))
            }
        });
        Ok(parts.boxed())
    }

    async fn stat(&self, name: &str) -> Result<ObjectInfo> {
        let path = self.path(name)?;
        let (doing, of) = (format!("check {}", path.display()), name.to_owned());
        let check = move || absent_is_none(fs::metadata(&path))?.map(|metadata| object_info(of, &metadata)).transpose();
        self.require_found(name, run_blocking(doing, check).await?).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ObjectInfo>> {
        let root = self.root.clone();
        let folder = if prefix.is_empty() { root.clone() } else { self.path(prefix.trim_end_matches('/'))? };
        let doing = format!("list {}", folder.display());
        let (most, prefix) = (max_listed_objects(prefix), prefix.to_owned());
        self.check_known_folder().await?;
        let listed = run_blocking(doing.clone(), move || {
            let mut found = Vec::new();
            walk(&folder, &mut |path, metadata| {
                let Ok(name) = path.strip_prefix(&root) else { return Ok(()) };
                // Files with other names are not ours.
                let Some(name) = name.to_str().filter(|name| is_listed(&prefix, name)) else { return Ok(()) };
                found.push(object_info(name.to_owned(), metadata)?);
                Ok(())
            })?;
            found.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(found)
        })
        .await?;
        // The disk may have gone during the listing.
        self.check_known_folder().await?;
        if listed.len() > most {
            return Err(Error::Refused { doing, reason: format!("it contains more than {most} objects") });
        }
        Ok(listed)
    }

    async fn delete(&self, name: &str) -> Result<()> {
        let (path, root) = (self.path(name)?, self.root.clone());
        self.check_known_folder().await?;
        run_blocking(format!("remove {}", path.display()), move || {
            if absent_is_none(fs::remove_file(&path))?.is_some() {
                // A parallel deletion may have removed the folder.
                absent_is_none(sync_folder(&path))?;
            }
            // Remove the parent folders that are now empty.
            let mut folders = path.ancestors().skip(1).take_while(|folder| *folder != root);
            while folders.next().is_some_and(|folder| fs::remove_dir(folder).is_ok()) {}
            Ok(())
        })
        .await
    }

    async fn remove_unfinished_writes(&self, prefix: &str, before: Timestamp) -> Result<usize> {
        // A temporary file does not carry the name of its object.
        let Some(folder) = prefix.strip_suffix('/') else { return Ok(0) };
        let folder = self.path(folder)?;
        self.check_known_folder().await?;
        run_blocking(format!("clean {}", folder.display()), move || {
            let mut removed = 0;
            walk(&folder, &mut |path, metadata| {
                let unfinished = path
                    .file_name()
                    .is_some_and(|name| name.as_encoded_bytes().starts_with(TEMP_FILE_PREFIX.as_bytes()));
                if unfinished && timestamp(metadata.modified()?)? < before {
                    removed += usize::from(absent_is_none(fs::remove_file(path))?.is_some());
                }
                Ok(())
            })?;
            Ok(removed)
        })
        .await
    }
}

/// Fails if an archive's `bytes` would leave less than `room` free.
fn require_room_for_restore(folder: &Path, bytes: u64, room: u64) -> io::Result<()> {
    if room == 0 || free_bytes(folder).is_none_or(|free| free >= bytes.saturating_add(room)) {
        return Ok(());
    }
    // This message is recorded, so it must not contain a number that keeps changing.
    let text = "the archive leaves the rest of this disk free for a restore or a defragmentation \
                (`cetcd archive enable --max-size` limits its size)";
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

struct Writer {
    /// `None` during a write, and after a failed one.
    file: Option<NamedTempFile>,
    path: PathBuf,
    /// Bytes so far.
    written: u64,
    is_archive: bool,
    /// The free bytes that an archive's object must leave for a restore or a defragmentation.
    room: u64,
    is_of_clone: bool,
    known: Option<KnownFolder>,
}

#[async_trait]
impl ObjectWriter for Writer {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let doing = format!("write {}", self.path.display());
        let lost = || Error::io(doing.clone())(io::Error::other("an earlier part of the upload could not be written"));
        let mut file = self.file.take().ok_or_else(lost)?;
        let Self { written: from, is_archive, room, is_of_clone, .. } = *self;
        let length = bytes.len() as u64;
        let write = move || {
            let folder = file.path().parent().unwrap_or(file.path());
            let is_large = from + length > MAX_SMALL_OBJECT_BYTES;
            if is_of_clone && (is_archive || is_large) {
                require_free_space_for_clone(folder, from + length)?;
            } else if is_archive {
                require_free_space_for_archive(folder, length)?;
                require_room_for_restore(folder, length, room)?;
            } else if is_large {
                require_free_space(folder, length)?;
            }
            file.write_all(&bytes)?;
            start_writeback(file.as_file(), from, length);
            Ok(file)
        };
        self.file = Some(run_blocking(doing, write).await?);
        self.written += length;
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<()> {
        let doing = format!("write {}", self.path.display());
        let Self { file, path, known, is_of_clone, .. } = *self;
        let file = file.ok_or_else(|| {
            Error::io(doing.clone())(io::Error::other("an earlier part of the upload could not be written"))
        })?;
        let path = run_blocking(doing.clone(), move || {
            file.as_file().sync_all()?;
            file.persist(&path).map_err(|error| error.error)?;
            sync_folder(&path).map(|()| path)
        })
        .await?;
        let Some(known) = known else { return Ok(()) };
        // The disk may have gone, or gone and returned, since the first check.
        known.check().await?;
        run_blocking(doing, move || {
            fs::metadata(path)?;
            // A clone does not count its writes, because the folder's marker belongs to the original service.
            if !is_of_clone {
                // The object is stored either way, and the next write is counted.
                let _ = known.count_write();
            }
            Ok(())
        })
        .await
    }

    async fn abort(self: Box<Self>) {
        // Dropping the temporary file deletes it.
        drop(self.file);
    }
}

/// Starts the writeback of a range without waiting, so that the final fsync is short. An fsync here would stall the WAL
/// of members on the same disk. The final fsync reports any disk error.
fn start_writeback(file: &File, from: u64, length: u64) {
    // `DontNeed` makes Linux start the writeback. If it refuses, the pages are written later.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, from, std::num::NonZeroU64::new(length), rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = (file, from, length);
}

/// Creates the folders from `root` to `folder`, and syncs their parents.
fn make_folders(root: &Path, folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let above = folder.ancestors().skip(1).take_while(|above| above.starts_with(root.parent().unwrap_or(root)));
    above.take(3).try_for_each(|above| File::open(above)?.sync_all())
}

fn sync_folder(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

/// Calls `visit` with each file below a folder. Files that vanish meanwhile are skipped.
fn walk(folder: &Path, visit: &mut dyn FnMut(&Path, &fs::Metadata) -> io::Result<()>) -> io::Result<()> {
    let Some(entries) = absent_is_none(fs::read_dir(folder))? else { return Ok(()) };
    for entry in entries {
        let entry = entry?;
        // Symbolic links are neither files nor folders here, so they are skipped.
        let Some(metadata) = absent_is_none(entry.metadata())? else { continue };
        if metadata.is_dir() {
            walk(&entry.path(), visit)?;
        } else if metadata.is_file() {
            visit(&entry.path(), &metadata)?;
        }
    }
    Ok(())
}

fn object_info(name: String, metadata: &fs::Metadata) -> io::Result<ObjectInfo> {
    Ok(ObjectInfo { name, bytes: metadata.len(), modified_at: timestamp(metadata.modified()?)? })
}

fn timestamp(time: SystemTime) -> io::Result<Timestamp> {
    Timestamp::try_from(time).map_err(io::Error::other)
}

fn absent_is_none<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Runs file operations on the blocking thread pool.
pub(super) async fn run_blocking<T: Send + 'static>(
    doing: String,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::from).flatten().map_err(Error::io(doing))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn with_the_last_object_of_a_folder_the_folder_goes() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = LocalStore::new(folder.path().join("backups"));
        for name in ["etcd-a/data/one", "etcd-a/data/two"] {
            store.create(name).await.expect("it is begun").finish().await.expect("it is written");
        }
        store.delete("etcd-a/data/one").await.expect("it is removed");
        assert_eq!(store.list("etcd-a/").await.expect("it is listed").len(), 1);
        store.delete("etcd-a/data/two").await.expect("it is removed");
        let left: Vec<_> = fs::read_dir(folder.path().join("backups")).expect("it stays").collect();
        assert!(left.is_empty(), "{left:?}");
    }
}
