//! Whether the store takes changes, and if not, why: with the path, the system's own error and the process that is in the way.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

use jiff::Timestamp;
use tokio::sync::watch;

use crate::{Error, Result};

/// Why a store takes no changes at present.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// What is wrong, with paths and the system's error.
    pub reason: String,
    /// Since when.
    pub since: Timestamp,
    /// Whether it cannot pass by itself: this store is no longer the one on disk.
    pub is_lost: bool,
}

/// What the writer knows of it.
pub(super) struct Health {
    path: PathBuf,
    trouble: watch::Sender<Option<Trouble>>,
    since: Option<Instant>,
}

impl Health {
    pub(super) fn new(path: &Path) -> (Self, watch::Receiver<Option<Trouble>>) {
        let (trouble, receiver) = watch::channel(None);
        (Self { path: path.to_owned(), trouble, since: None }, receiver)
    }

    pub(super) fn is_good(&self) -> bool {
        self.since.is_none()
    }

    pub(super) fn is_lost(&self) -> bool {
        self.trouble.borrow().as_ref().is_some_and(|trouble| trouble.is_lost)
    }

    /// What is wrong; empty where nothing is.
    pub(super) fn reason(&self) -> String {
        self.trouble.borrow().as_ref().map(|trouble| trouble.reason.clone()).unwrap_or_default()
    }

    /// A change was written, or could have been.
    pub(super) fn good(&mut self) {
        if let Some(since) = self.since.take() {
            tracing::info!(store = %self.path.display(), seconds = since.elapsed().as_secs(), "the store accepts writes again");
            self.trouble.send_replace(None);
        }
    }

    /// A change could not be written.
    pub(super) fn bad(&mut self, error: &Error) {
        let is_lost = matches!(error, Error::Displaced { .. });
        if self.since.is_some() && is_lost == self.is_lost() {
            return;
        }
        let reason = match error {
            Error::Busy => format!("{} is locked by {}", self.path.display(), holder(&self.path)),
            Error::Displaced { .. } => error.to_string(),
            _ => {
                let cause = match write_test_file(&self.path) {
                    Err(cause) => format!(" ({cause})"),
                    Ok(()) => String::new(),
                };
                format!("{} cannot be written: {}{cause}", self.path.display(), error.with_causes())
            }
        };
        tracing::error!(reason, "the store does not accept writes; members keep running");
        let since = self.trouble.borrow().as_ref().map_or_else(Timestamp::now, |trouble| trouble.since);
        self.since.get_or_insert_with(Instant::now);
        self.trouble.send_replace(Some(Trouble { reason, since, is_lost }));
    }
}

/// `SQLite` says that writing failed and not why; the same folder gives the same error, with its number.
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
    // Where it was never made there is nothing to remove.
    drop(fs::remove_file(&path));
    written
}

/// Which other process holds a lock for writing on the database, as far as the system tells.
fn holder(database: &Path) -> String {
    let files = ["", "-wal", "-shm"].iter().filter_map(|suffix| {
        let mut path = database.as_os_str().to_owned();
        path.push(suffix);
        fs::metadata(path).ok().map(|found| found.ino().to_string())
    });
    let files: Vec<String> = files.collect();
    let locks = fs::read_to_string("/proc/locks").unwrap_or_default();
    find_holder(&locks, &files, std::process::id()).map_or_else(
        || "another process".to_owned(),
        |pid| {
            let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            format!("process {pid} ({})", name.trim())
        },
    )
}

/// A line is `1: POSIX  ADVISORY  WRITE 4711 08:01:123456 120 120`, the file's inode last in its sixth word.
fn find_holder(locks: &str, inodes: &[String], own: u32) -> Option<u32> {
    locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let [_, _, _, "WRITE", pid, file, ..] = words[..] else { return None };
        let inode = file.rsplit(':').next()?;
        let pid = pid.parse().ok().filter(|pid| *pid != own)?;
        inodes.iter().any(|known| known == inode).then_some(pid)
    })
}

/// The result of a write is reported, whatever it is.
pub(super) fn note<T>(health: &mut Health, result: &Result<T>) {
    match result {
        Ok(_) => health.good(),
        Err(error) => health.bad(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_that_holds_the_lock_is_found() {
        let locks = "1: POSIX  ADVISORY  READ 7 08:01:55 128 128\n2: FLOCK  ADVISORY  WRITE 8 08:01:54 0 EOF\n\
                     3: POSIX  ADVISORY  WRITE 9 08:01:55 120 120\n4: POSIX  ADVISORY  WRITE 10 08:01:55 120 120\n";
        let inodes = ["55".to_owned()];
        assert_eq!(find_holder(locks, &inodes, 1), Some(9));
        assert_eq!(find_holder(locks, &inodes, 9), Some(10));
        assert_eq!(find_holder("", &inodes, 1), None);
    }
}
