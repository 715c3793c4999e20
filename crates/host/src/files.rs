//! Writes private files and directories atomically, and checks for free disk space.

use std::{
    fmt::Display,
    fs,
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt},
    path::Path,
};

use rustix::fs::StatVfs;

/// The space that large writes must leave free, so that running members on the same disk can still allocate a WAL
/// segment and grow.
pub const RESERVED_BYTES: u64 = 100_000_000;

/// The minimum and maximum of the space that an archive must leave free. Within these bounds, it is a quarter of the
/// disk. An archive grows without limit, and members, snapshots and restores still need room.
const ARCHIVE_RESERVE_BOUNDS: (u64, u64) = (200_000_000, 2_000_000_000);

/// The free space, unless the file system reports no size at all.
fn available_bytes(state: &StatVfs) -> Option<u64> {
    (state.f_blocks > 0).then(|| state.f_bavail.saturating_mul(state.f_frsize))
}

/// The free space of the file system of `dir`, if it is known.
pub fn free_bytes(dir: &Path) -> Option<u64> {
    available_bytes(&rustix::fs::statvfs(dir).ok()?)
}

fn check_free_space(state: &StatVfs, place: &dyn Display, needed: u64) -> io::Result<()> {
    let Some(free) = available_bytes(state).filter(|free| *free < needed) else { return Ok(()) };
    let (free, needed) = (free / 1_000_000, needed.div_ceil(1_000_000));
    let text = format!("not enough disk space in {place}: {needed} MB are needed and {free} MB are free");
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Fails with [`io::ErrorKind::StorageFull`] unless the file system of `dir` has room for `bytes` and a reserve.
pub fn require_free_space(dir: &Path, bytes: u64) -> io::Result<()> {
    require_free_space_leaving(dir, bytes, RESERVED_BYTES)
}

/// Like [`require_free_space`], with another reserve.
pub fn require_free_space_leaving(dir: &Path, bytes: u64, reserve: u64) -> io::Result<()> {
    check_free_space(&rustix::fs::statvfs(dir)?, &dir.display(), bytes.saturating_add(reserve))
}

/// Like `require_free_space`, for the file system of an open file.
pub fn require_free_space_for_file(file: &fs::File, bytes: u64) -> io::Result<()> {
    check_free_space(&rustix::fs::fstatvfs(file)?, &"its file system", bytes.saturating_add(RESERVED_BYTES))
}

fn archive_reserve_bytes(state: &StatVfs) -> u64 {
    (state.f_blocks.saturating_mul(state.f_frsize) / 4).clamp(ARCHIVE_RESERVE_BOUNDS.0, ARCHIVE_RESERVE_BOUNDS.1)
}

/// The free space below which a WAL archive stops writing to the file system of `dir`, if it is known.
pub fn archive_reserve(dir: &Path) -> Option<u64> {
    Some(archive_reserve_bytes(&rustix::fs::statvfs(dir).ok()?))
}

/// Like [`require_free_space`], with the larger reserve that a WAL archive leaves.
pub fn require_free_space_for_archive(dir: &Path, bytes: u64) -> io::Result<()> {
    let state = rustix::fs::statvfs(dir)?;
    let reserve = archive_reserve_bytes(&state);
    if available_bytes(&state).is_none_or(|free| free >= bytes.saturating_add(reserve)) {
        return Ok(());
    }
    // This message is recorded, so it must not contain a number that keeps changing.
    let text = format!(
        "the archive leaves the last {} MB of this disk free for the members (`cetcd archive enable --max-size` limits its size)",
        reserve / 1_000_000
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Like [`require_free_space`], for a possible clone of the service that writes to the original service's backup
/// folder.
/// `written` is the size of the file so far.
///
/// The original needs the reserve of its archive and room for two snapshots, so the clone leaves more than that free.
pub fn require_free_space_for_clone(dir: &Path, written: u64) -> io::Result<()> {
    let state = rustix::fs::statvfs(dir)?;
    let reserve = 2 * archive_reserve_bytes(&state);
    if available_bytes(&state).is_none_or(|free| free >= reserve.saturating_add(written.saturating_mul(2))) {
        return Ok(());
    }
    let text = format!(
        "a possible clone leaves at least {} MB of this disk free for the original's backups",
        reserve / 1_000_000
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Replaces a file atomically, with mode 0600. A reader sees either the old or the new content.
///
/// Only one process may write the file. A temporary file that a crash left is removed by the next write.
///
/// If `durable` is set, the new content has been fsynced when this returns.
pub fn write_atomically(path: &Path, bytes: &[u8], durable: bool) -> io::Result<()> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    let mut temporary_name = std::ffi::OsString::from(".");
    temporary_name.push(name);
    temporary_name.push(".tmp");
    let temporary = parent.join(temporary_name);
    // Remove a leftover temporary file instead of reusing it, because it may have another mode or owner.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(bytes)
        .and_then(|()| if durable { file.sync_all() } else { Ok(()) })
        .and_then(|()| fs::rename(&temporary, path))
        // A partial file would keep a full disk full.
        .inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    if durable {
        fs::File::open(parent)?.sync_all()?;
    }
    Ok(())
}

/// Makes the name of a created or renamed file survive a power cut, by flushing its directory.
///
/// Does nothing if the user may write to the directory but not read it, or if its file system cannot flush directories.
pub fn sync_parent_dir(path: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};

    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match fs::File::open(parent).and_then(|dir| dir.sync_all()) {
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported) => Ok(()),
        flushed => flushed,
    }
}

/// Creates a directory and its missing parents durably, with the mode that the umask allows.
pub fn create_dir(path: &Path) -> io::Result<()> {
    create_dir_with_mode(path, 0o777)
}

/// Like [`create_dir`], for a directory that only its owner can read.
pub fn private_dir(path: &Path) -> io::Result<()> {
    create_dir_with_mode(path, 0o700)
}

fn create_dir_with_mode(path: &Path, mode: u32) -> io::Result<()> {
    let missing: Vec<_> = path.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists()).collect();
    fs::DirBuilder::new().recursive(true).mode(mode).create(path)?;
    missing.into_iter().try_for_each(sync_parent_dir)
}

/// Gives a temporary file its final name. Its content and that name are on disk when this returns.
pub fn persist(file: tempfile::NamedTempFile, path: &Path) -> io::Result<()> {
    file.as_file().sync_all()?;
    file.persist(path)?;
    sync_parent_dir(path)
}

/// Writes a file with mode 0600, atomically and durably, even if several processes write it at once.
pub fn write_private(path: &Path, contents: &[u8]) -> io::Result<()> {
    // The temporary file has mode 0600, and is deleted on failure.
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(Path::new("")))?;
    file.write_all(contents)?;
    persist(file, path)
}

/// Writes a private file durably, unless it already has these contents. In that case only its mode is corrected.
pub fn write_if_changed(path: &Path, contents: &[u8]) -> io::Result<()> {
    match fs::read(path) {
        Ok(present) if present == contents => {
            if fs::metadata(path)?.permissions().mode() & 0o777 != 0o600 {
                fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
            }
            Ok(())
        }
        _ => write_atomically(path, contents, true),
    }
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_file(path))
}

/// Removes a directory if it is empty and not a mount point.
pub fn remove_empty_dir(path: &Path) -> io::Result<()> {
    match fs::remove_dir(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::ResourceBusy) => Ok(()),
        other => ignore_not_found(other),
    }
}

/// Turns "not found" into success.
pub fn ignore_not_found<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_replaced_file_is_private_even_where_a_crash_left_a_public_half() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(".key.tmp"), "half").unwrap();
        let path = dir.path().join("key");
        write_atomically(&path, b"whole", true).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"whole");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!dir.path().join(".key.tmp").exists());
    }
}
