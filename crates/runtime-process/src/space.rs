//! Free space beside a member's database, and the temporary files of failed defragmentations.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use cetcd_core::observed::DataSpace;
use rustix::fs::{FlockOperation, flock, statvfs};

use super::{files, quarantine::size_and_free_space};

/// The folder of the database within a data directory. etcd writes the defragmented copy there too.
const DATABASE_FOLDER: &str = "member/snap";

/// Returns `None` if the data directory cannot be read. Blocks.
pub(super) fn observe(data: &Path) -> Option<DataSpace> {
    let room = size_and_free_space(&statvfs(data.join(DATABASE_FOLDER)).ok()?);
    Some(DataSpace { free_bytes: room.free, has_leftovers: !leftover_defrag_files(data).ok()?.is_empty() })
}

/// Whether the data directory has a WAL and no database. etcd creates the database first. Blocks.
pub(super) fn lacks_database(data: &Path) -> bool {
    let exists = |path: PathBuf| path.try_exists().ok();
    exists(data.join("member/wal")) == Some(true) && exists(data.join(DATABASE_FOLDER).join("db")) == Some(false)
}

/// Removes the leftovers, and syncs the database's directory. Blocks.
pub(super) fn remove_leftovers(data: &Path) -> io::Result<()> {
    files::ignore_not_found(leftover_defrag_files(data).and_then(|paths| paths.iter().try_for_each(fs::remove_file)))?;
    files::ignore_not_found(File::open(data.join(DATABASE_FOLDER)).and_then(|folder| folder.sync_all()))
}

/// Lists the temporary database copies that failed defragmentations left behind. Locked files are skipped: etcd locks a
/// copy while it writes it, and would crash if the copy vanished.
fn leftover_defrag_files(data: &Path) -> io::Result<Vec<PathBuf>> {
    let is_unlocked =
        |path: &Path| File::open(path).is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockShared).is_ok());
    let mut found = Vec::new();
    for entry in fs::read_dir(data.join(DATABASE_FOLDER))? {
        let entry = entry?;
        let is_copy = entry.file_name().to_string_lossy().starts_with("db.tmp");
        if is_copy && entry.file_type()?.is_file() && is_unlocked(&entry.path()) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unlocked_temporary_copies_are_removed() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(observe(data.path()), None);
        let folder = data.path().join(DATABASE_FOLDER);
        fs::create_dir_all(&folder).unwrap();
        let [_, _, in_use] = ["db", "db.tmp.1", "db.tmp.2"].map(|name| File::create(folder.join(name)).unwrap());
        flock(&in_use, FlockOperation::LockExclusive).unwrap();
        assert!(observe(data.path()).unwrap().has_leftovers);
        remove_leftovers(data.path()).unwrap();
        assert!(!observe(data.path()).unwrap().has_leftovers);
        assert_eq!(["db", "db.tmp.1", "db.tmp.2"].map(|name| folder.join(name).exists()), [true, false, true]);
    }
}
