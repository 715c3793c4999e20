//! Private files and folders of members.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
};

use cetcd_core::base::presence::{Doubt, Presence};
pub use cetcd_host::files::{absent_is_fine, private_dir, put, remove, remove_empty_dir};

/// Removes a folder and all in it; none is fine. Folders of ours that were closed are opened for it.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            open_tree(path)?;
            absent_is_fine(fs::remove_dir_all(path))
        }
        other => absent_is_fine(other),
    }
}

/// Makes every folder in `path` readable and writable to its owner.
fn open_tree(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            open_tree(&entry.path())?;
        }
    }
    Ok(())
}

/// Whether there is a folder at `path` that can be read. Only what is not found in a folder that can be read is absent:
/// neither a link that leads nowhere nor what is hidden behind something that is no folder.
pub fn presence(path: &Path) -> Presence {
    let unknown = |error: &io::Error| Presence::Unknown(Doubt::unreadable(path, error));
    match fs::read_dir(path) {
        Ok(_) => Presence::Present,
        Err(error) if error.kind() != io::ErrorKind::NotFound => unknown(&error),
        Err(error) => match is_free(path) {
            Ok(false) => unknown(&error),
            Err(error) => unknown(&error),
            Ok(true) => match path.parent().map(presence) {
                Some(Presence::Unknown(doubt)) => Presence::Unknown(doubt),
                _ => Presence::Absent,
            },
        },
    }
}

/// Whether nothing at all has this path; an error where that is unknown.
pub fn is_free(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Ok(_) => Ok(false),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}

/// The text of a file; `None` where there is no such file.
pub fn read_if_there(path: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Bytes that a folder takes on disk. Files that vanish meanwhile are not counted.
pub fn disk_bytes(dir: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
            // Blocks, not length: the write-ahead log is allocated before it is written, the database has holes.
            Ok(metadata) => metadata.blocks() * 512,
            Err(_) => 0,
        })
        .sum()
}

/// The names in a folder, as far as they are text; none where there is no folder.
pub fn names(dir: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(dir) {
        Ok(entries) => {
            let names = entries.map(|entry| Ok(entry?.file_name().into_string().ok()));
            names.filter_map(io::Result::transpose).collect()
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}
