//! Frees a member's former database in steps, after a defragmentation or a raft snapshot has replaced it.
//!
//! The kernel frees a file when its last descriptor is closed. On a file system that is mounted with `discard`, a gigabyte
//! at once keeps the disk so busy that the WAL fsync of every other member on it waits.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use rustix::fs::{FlockOperation, flock, fstatvfs};

use crate::quarantine::measured;

/// How much one step frees. A file that is no larger is left to the kernel.
const STEP_BYTES: u64 = 32 << 20;

/// Opens the database in the folder `snap`, or takes one step with the file that an earlier call returned. Returns the file
/// to keep open. Dropping it is safe at any time. Blocks.
pub fn step(snap: &Path, held: Option<File>) -> io::Result<Option<File>> {
    let path = snap.join("db");
    let file = match held {
        Some(file) => file,
        None => File::options().write(true).open(&path)?,
    };
    let own = file.metadata()?;

    // The next member's defragmentation needs the space at once if the disk has little.
    let free = measured(&fstatvfs(&file)?).free;
    if own.len() <= STEP_BYTES || free / 2 < own.len() {
        return Ok(None);
    }

    // This fails if the database was deleted and not replaced. It can then still be rescued from the running member.
    let current = fs::metadata(&path)?;
    if (current.dev(), current.ino()) == (own.dev(), own.ino()) {
        return Ok(Some(file));
    }

    // The old file was moved or has a hard link, so somebody may still need its data.
    if own.nlink() > 0 {
        return Ok(None);
    }

    // etcd locks the file until it has unmapped it.
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Ok(Some(file));
    }

    // Sync the rename first. Otherwise the truncated file could be the database again after a power cut.
    File::open(snap)?.sync_all()?;
    file.set_len(own.len() - STEP_BYTES)?;
    Ok(Some(file))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const SIZE: u64 = 3 * STEP_BYTES;

    /// Returns the folder, the database as etcd has it open, and the file that the first step holds.
    fn running_member(size: u64) -> (TempDir, File, Option<File>) {
        let snap = tempfile::tempdir().unwrap();
        let database = File::create(snap.path().join("db")).unwrap();
        database.set_len(size).unwrap();
        flock(&database, FlockOperation::LockExclusive).unwrap();
        let held = step(snap.path(), None).unwrap();
        (snap, database, held)
    }

    fn replace(snap: &Path) {
        fs::write(snap.join("db.tmp"), "new").unwrap();
        fs::rename(snap.join("db.tmp"), snap.join("db")).unwrap();
    }

    fn close(database: &File) {
        flock(database, FlockOperation::Unlock).unwrap();
    }

    fn length(file: &File) -> u64 {
        file.metadata().unwrap().len()
    }

    #[test]
    fn replaced_database_shrinks_only_after_etcd_has_closed_it() {
        let (snap, database, mut held) = running_member(SIZE);
        replace(snap.path());
        held = step(snap.path(), held).unwrap();
        assert_eq!(length(&database), SIZE);

        close(&database);
        for left in [2 * STEP_BYTES, STEP_BYTES] {
            held = step(snap.path(), held).unwrap();
            assert_eq!(length(&database), left);
        }
        assert!(step(snap.path(), held).unwrap().is_none());
        assert_eq!(fs::read(snap.path().join("db")).unwrap(), b"new");
    }

    #[test]
    fn current_database_is_neither_shortened_nor_locked() {
        let (snap, database, held) = running_member(SIZE);
        close(&database);
        let held = step(snap.path(), held).unwrap();

        assert!(held.is_some());
        assert_eq!(length(&database), SIZE);
        flock(&database, FlockOperation::NonBlockingLockExclusive).unwrap();
    }

    #[test]
    fn database_with_another_name_stays_whole() {
        let (snap, database, held) = running_member(SIZE);
        fs::hard_link(snap.path().join("db"), snap.path().join("copy")).unwrap();
        replace(snap.path());
        close(&database);

        assert!(step(snap.path(), held).unwrap().is_none());
        assert_eq!(length(&database), SIZE);
    }

    #[test]
    fn deleted_database_without_a_successor_stays_whole() {
        let (snap, database, held) = running_member(SIZE);
        fs::remove_file(snap.path().join("db")).unwrap();
        close(&database);

        assert!(step(snap.path(), held).is_err());
        assert_eq!(length(&database), SIZE);
    }

    #[test]
    fn database_on_a_disk_with_little_space_is_not_held() {
        let free = measured(&rustix::fs::statvfs(std::env::temp_dir()).unwrap()).free;
        let (_snap, _database, held) = running_member(free);

        assert!(held.is_none());
    }
}
