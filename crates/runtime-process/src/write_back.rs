//! Spreads out the disk work of a restarted member, which may receive a database from the leader or be defragmented.
//!
//! etcd syncs a received database only once, at its end, and frees the old one all at once. With a gigabyte, each can
//! delay the WAL fsync of every other member on the same disk.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Weak,
    time::Duration,
};

use rustix::fs::{FlockOperation, flock, fstatvfs};
use tokio::time::{Instant, sleep};

use crate::{member::blocking, quarantine::measured, supervised::Supervised};

const INTERVAL: Duration = Duration::from_millis(100);
/// The time for a member to load its database, find that it is behind, and receive another.
const CATCH_UP: Duration = Duration::from_secs(300);
/// How much of a replaced database is freed in each interval.
const STEP_BYTES: u64 = 32 << 20;

/// Returns when the process `pid` has exited or has had the time to catch up.
pub async fn while_catching_up(process: Weak<Supervised>, pid: i32, snap: PathBuf) {
    let deadline = Instant::now() + CATCH_UP;
    let mut held = Vec::new();
    while Instant::now() < deadline && process.upgrade().is_some_and(|process| process.pid() == Some(pid)) {
        let snap = snap.clone();
        let step = move || {
            // Linux reports a failed write to each open file, so etcd's own fsync still sees it.
            let _ = sync_incoming(&snap);
            // After an error, the file is closed and freed at once.
            held.retain(|file| shrink_if_replaced(file).unwrap_or(false));
            let _ = hold(&snap.join("db"), &mut held);
            Ok(held)
        };
        held = blocking(step).await.unwrap_or_default();
        sleep(INTERVAL).await;
    }
    // Closing a deleted file frees it, which can take long.
    let close = move || {
        drop(held);
        Ok(())
    };
    let _ = blocking(close).await;
}

/// Syncs the files that etcd is receiving or defragmenting into.
fn sync_incoming(snap: &Path) -> io::Result<()> {
    for entry in fs::read_dir(snap)? {
        let entry = entry?;
        let name = entry.file_name();
        if [&b"tmp"[..], b"db.tmp"].iter().any(|start| name.as_encoded_bytes().starts_with(start)) {
            File::open(entry.path())?.sync_data()?;
        }
    }
    Ok(())
}

/// Keeps the database open, so that it is not freed when etcd replaces it.
fn hold(database: &Path, held: &mut Vec<File>) -> io::Result<()> {
    let inode = fs::metadata(database)?.ino();
    if !held.iter().any(|file| file.metadata().is_ok_and(|known| known.ino() == inode)) {
        held.push(File::options().write(true).open(database)?);
    }
    Ok(())
}

/// Frees a part of the file if it has no name and etcd has closed it. Returns whether to keep it open.
fn shrink_if_replaced(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    // etcd locks a database for as long as it has it mapped.
    if metadata.nlink() > 0 || flock(file, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Ok(true);
    }
    // The next member's defragmentation may need the space.
    let is_tight = measured(&fstatvfs(file)?).free < 2 * metadata.len();
    if is_tight || metadata.len() <= STEP_BYTES {
        return Ok(false);
    }
    file.set_len(metadata.len() - STEP_BYTES)?;
    file.sync_all()?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_shrinks_only_after_it_is_unlinked_and_closed() {
        let snap = tempfile::tempdir().unwrap();
        let (path, mut held) = (snap.path().join("db"), Vec::new());
        let of_etcd = File::create(&path).unwrap();
        of_etcd.set_len(2 * STEP_BYTES).unwrap();
        (0..2).for_each(|_| hold(&path, &mut held).unwrap());
        let [file] = &held[..] else { panic!("{held:?}") };
        let step = || (shrink_if_replaced(file).unwrap(), file.metadata().unwrap().len() / STEP_BYTES);
        assert_eq!(step(), (true, 2));
        flock(&of_etcd, FlockOperation::NonBlockingLockExclusive).unwrap();
        fs::remove_file(&path).unwrap();
        assert_eq!(step(), (true, 2));
        flock(&of_etcd, FlockOperation::Unlock).unwrap();
        assert_eq!([step(), step()], [(true, 1), (false, 1)]);
    }
}
