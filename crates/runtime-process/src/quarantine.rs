//! Stores quarantined member data: one folder per instance, with a subfolder for each copy.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use cetcd_core::{InstanceId, observed::quarantine::QuarantineFolder, report::disk::Room};

use super::{files, kept, reserved_space};

/// The folder with an instance's quarantined copies.
pub fn folder(root: &Path, instance: &InstanceId) -> PathBuf {
    root.join("aside").join(instance.as_str())
}

/// Moves `data` into `folder` under a name that starts with `name`. Never overwrites an existing copy.
pub fn move_into(data: &Path, folder: &Path, name: &str) -> io::Result<()> {
    // Move anything that exists at the path, even if it is unreadable.
    if files::is_unused_path(data)? {
        return Ok(());
    }
    files::private_dir(folder)?;
    let names = std::iter::once(name.to_owned()).chain((2..=u32::MAX).map(|n| format!("{name}-{n}")));
    for free in names.map(|name| folder.join(name)) {
        if files::is_unused_path(&free)? {
            files::ignore_not_found(fs::rename(data, &free))?;
            File::open(folder)?.sync_all()?;
            reserved_space::free_or_log(&free);
            return Ok(());
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

/// Finds the copy `name` in `folder`, or with one of the members in the instance's directory `of`.
pub fn find(folder: &Path, of: &Path, name: &str) -> io::Result<PathBuf> {
    for folder in [folder.to_owned()].into_iter().chain(kept::folders(of, kept::QUARANTINED_DIR)?) {
        if files::list_names(&folder)?.iter().any(|known| known == name) {
            return Ok(folder.join(name));
        }
    }
    Err(io::ErrorKind::NotFound.into())
}

/// The size and free space of a file system.
pub(super) fn size_and_free_space(state: &rustix::fs::StatVfs) -> Room {
    let bytes = |blocks: u64| blocks.saturating_mul(state.f_frsize);
    Room { size: bytes(state.f_blocks), free: bytes(state.f_bavail) }
}

/// Lists the copies in `folder`, with the free space of the file system of `root`.
pub fn list_copies(folder: &Path, root: &Path) -> QuarantineFolder {
    QuarantineFolder {
        folder: folder.display().to_string(),
        names: files::list_names(folder).ok(),
        room: rustix::fs::statvfs(root).ok().as_ref().map(size_and_free_space),
    }
}

/// Like [`list_copies()`], with the copies that members in the instance's directory `of` keep on other file systems.
pub fn list_all_copies(folder: &Path, root: &Path, of: &Path) -> QuarantineFolder {
    let mut all = list_copies(folder, root);
    let Ok(others) = kept::folders(of, kept::QUARANTINED_DIR) else { return QuarantineFolder { names: None, ..all } };
    for other in others.iter().filter(|other| other.exists()).map(|other| list_copies(other, other)) {
        let names = all.names.zip(other.names.clone()).map(|(first, second)| [first, second].concat());
        all = QuarantineFolder { names, ..other };
    }
    all
}

/// Removes one copy, if it exists.
pub fn remove(folder: &Path, name: &str) -> io::Result<()> {
    // The name comes from a record. Accept only a listed entry, so that it cannot point outside the folder.
    if !files::list_names(folder)?.iter().any(|known| known == name) {
        return Ok(());
    }
    files::remove_tree(&folder.join(name))?;
    files::remove_empty_dir(folder)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Creates a root with an instance's folder, and member data that contains `text`.
    fn with_data(text: &str) -> (tempfile::TempDir, PathBuf, PathBuf) {
        let root = tempfile::tempdir().unwrap();
        let id = InstanceId::parse("etcd-abcd1234").unwrap();
        let (folder, data) = (folder(root.path(), &id), root.path().join("data"));
        make(&data, text);
        (root, folder, data)
    }

    fn make(data: &Path, text: &str) {
        fs::create_dir(data).unwrap();
        fs::write(data.join("db"), text).unwrap();
    }

    #[test]
    fn copies_of_one_name_are_all_kept_and_go_one_by_one() {
        let (root, folder, data) = with_data("first");
        move_into(&data, &folder, "1").unwrap();
        make(&data, "second");
        move_into(&data, &folder, "1").unwrap();
        move_into(&data, &folder, "nothing is there").unwrap();
        assert_eq!(fs::read_to_string(folder.join("1-2/db")).unwrap(), "second");
        let mut names = list_copies(&folder, root.path()).names.unwrap();
        names.sort();
        assert_eq!(names, ["1", "1-2"]);
        remove(&folder, "1").unwrap();
        remove(&folder, "../../data").unwrap();
        assert_eq!(list_copies(&folder, root.path()).names.unwrap(), ["1-2"]);
    }

    #[test]
    fn a_folder_that_cannot_be_read_is_not_empty() {
        let (root, folder, _) = with_data("");
        fs::create_dir_all(folder.parent().unwrap()).unwrap();
        fs::write(&folder, "no folder").unwrap();
        assert_eq!(list_copies(&folder, root.path()).names, None);
    }
}
