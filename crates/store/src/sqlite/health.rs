//! Tracks whether the store accepts writes. A failure is reported with its path, the system's error and any process
//! that holds the lock.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

use jiff::Timestamp;
use procfs_core::{FromRead, Lock, LockKind, Locks};
use tokio::sync::watch;

use crate::{Error, Result};

/// Why a store refuses writes at present.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteRefusal {
    /// The cause, with paths and the system's error.
    pub reason: String,
    /// When the trouble began.
    pub since: Timestamp,
    /// Whether the trouble is permanent, because the store was replaced or rolled back.
    pub is_lost: bool,
}

/// The writer's record of whether writes succeed.
pub(super) struct WriteHealth {
    path: PathBuf,
    trouble: watch::Sender<Option<WriteRefusal>>,
    since: Option<Instant>,
}

impl WriteHealth {
    pub(super) fn new(path: &Path) -> (Self, watch::Receiver<Option<WriteRefusal>>) {
        let (trouble, receiver) = watch::channel(None);
        (Self { path: path.to_owned(), trouble, since: None }, receiver)
    }

    pub(super) fn is_writable(&self) -> bool {
        self.since.is_none()
    }

    pub(super) fn is_lost(&self) -> bool {
        self.trouble.borrow().as_ref().is_some_and(|trouble| trouble.is_lost)
    }

    /// The current trouble's reason, or an empty string.
    pub(super) fn reason(&self) -> String {
        self.trouble.borrow().as_ref().map_or_default(|trouble| trouble.reason.clone())
    }

    /// Records that a write succeeded.
    pub(super) fn record_success(&mut self) {
        if let Some(since) = self.since.take() {
            tracing::info!(store = %self.path.display(), seconds = since.elapsed().as_secs(), "the store accepts writes again");
            self.trouble.send_replace(None);
        }
    }

    /// Records that a write failed.
    pub(super) fn record_failure(&mut self, error: &Error) {
        let is_lost = matches!(error, Error::Displaced { .. });
        if self.since.is_some() && is_lost == self.is_lost() {
            return;
        }
        let reason = match error {
            Error::Busy => format!("{} is locked by {}", self.path.display(), describe_lock_holder(&self.path)),
            Error::Displaced { .. } => error.to_string(),
            _ => {
                let cause = match write_test_file(&self.path) {
                    Err(cause) => format!(" ({cause})"),
                    Ok(()) => String::new(),
                };
                format!("{} cannot be written: {}{cause}", self.path.display(), error.to_string_with_causes())
            }
        };
        tracing::error!(reason, "the store does not accept writes; members keep running");
        let since = self.trouble.borrow().as_ref().map_or_else(Timestamp::now, |trouble| trouble.since);
        self.since.get_or_insert_with(Instant::now);
        self.trouble.send_replace(Some(WriteRefusal { reason, since, is_lost }));
    }
}

/// Finds the cause of a failed write, which `SQLite` does not report. A write in the same folder fails with the same
/// error number.
fn write_test_file(database: &Path) -> io::Result<()> {
    let mut path = database.as_os_str().to_owned();
    path.push("-probe");
    let path = PathBuf::from(path);
    let written = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&path)
        .and_then(|mut file| file.write_all(&[0; 16 * 1024]).and_then(|()| file.sync_all()));
    // The file may never have been created.
    drop(fs::remove_file(&path));
    written
}

/// Names the other process that holds a write lock on the database, if the system reports it.
fn describe_lock_holder(database: &Path) -> String {
    let files = ["", "-wal", "-shm"].iter().filter_map(|suffix| {
        let mut path = database.as_os_str().to_owned();
        path.push(suffix);
        fs::metadata(path).ok().map(|found| found.ino())
    });
    let files: Vec<u64> = files.collect();
    let locks = Locks::from_file("/proc/locks").map_or_default(|all| all.0);
    find_lock_holder_pid(&locks, &files, std::process::id()).map_or_else(
        || "another process".to_owned(),
        |pid| {
            let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            format!("process {pid} ({})", name.trim())
        },
    )
}

fn find_lock_holder_pid(locks: &[Lock], inodes: &[u64], own: u32) -> Option<u32> {
    let writers = locks.iter().filter(|lock| matches!(lock.kind, LockKind::Write) && inodes.contains(&lock.inode));
    writers.filter_map(|lock| u32::try_from(lock.pid?).ok()).find(|pid| *pid != own)
}

/// Records the result of a write.
pub(super) fn record_write_result<T>(health: &mut WriteHealth, result: &Result<T>) {
    match result {
        Ok(_) => health.record_success(),
        Err(error) => health.record_failure(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_that_holds_the_lock_is_found() {
        let locks = "1: POSIX  ADVISORY  READ 7 08:01:55 128 128\n2: FLOCK  ADVISORY  WRITE 8 08:01:54 0 EOF\n\
                     3: POSIX  ADVISORY  WRITE 9 08:01:55 120 120\n4: POSIX  ADVISORY  WRITE 10 08:01:55 120 120\n";
        let locks = Locks::from_read(locks.as_bytes()).unwrap().0;
        let inodes = [55];
        assert_eq!(find_lock_holder_pid(&locks, &inodes, 1), Some(9));
        assert_eq!(find_lock_holder_pid(&locks, &inodes, 9), Some(10));
        assert_eq!(find_lock_holder_pid(&[], &inodes, 1), None);
    }
}
