//! The folders that restores and restore tests work in, and the processes there. None outlives its job or its instance.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use cetcd_core::InstanceId;
use rustix::fs::FlockOperation;

use crate::{Error, Result};

/// The environment variable of a job's processes: the folder that they work in.
pub const MARKER: &str = "CETCD_DRILL";
const PREFIX: &str = "drill-";
const LOCK: &str = "lock";

/// The folder of a restore test that is under way. Its lock is held until it is removed.
pub struct Place {
    path: PathBuf,
    lock: Option<File>,
}

impl Place {
    /// Creates and locks a folder in `work_dir`.
    pub fn make(work_dir: &Path, instance: &InstanceId) -> Result<Self> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(work_dir);
        made.map_err(Error::io(format!("create {}", work_dir.display())))?;
        Self::named(work_dir, &prefix_of(instance))
    }

    /// Creates and locks a private folder in `parent`, which other users may share.
    pub fn named(parent: &Path, prefix: &str) -> Result<Self> {
        let make = || {
            // The marker of its processes has to be the same for every process that looks.
            let parent = parent.canonicalize()?;
            let private = fs::Permissions::from_mode(0o700);
            // Removed by name, after its processes.
            let path = tempfile::Builder::new().prefix(prefix).permissions(private).tempdir_in(parent)?.keep();
            Ok(Self { lock: Some(lock(&path)?), path })
        };
        make().map_err(Error::io(format!("create a folder in {}", parent.display())))
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Ends what runs in it, and removes it. What cannot be removed now is removed with the leftovers.
    pub async fn remove(mut self) {
        let (path, lock) = (self.path.clone(), self.lock.take());
        let clear = move || clear_locked(&path, lock);
        if let Err(error) = tokio::task::spawn_blocking(clear).await {
            tracing::warn!(path = %self.path.display(), %error, "cannot remove the folder of a restore test");
        }
    }
}

/// A restore test that gives way is dropped in its middle. What it leaves is no small thing: it goes at once. Only a deletion
/// waits for that ([`end_restore_tests`]).
impl Drop for Place {
    fn drop(&mut self) {
        if let Some(lock) = self.lock.take() {
            let path = self.path.clone();
            let _ = std::thread::Builder::new()
                .name("drill-clear".to_owned())
                .spawn(move || clear_locked(&path, Some(lock)));
        }
    }
}

/// The lock is given back only then: no other process clears the same.
fn clear_locked(path: &Path, lock: Option<File>) {
    if let Err(error) = clear(path) {
        tracing::warn!(path = %path.display(), %error, "cannot remove the folder of a restore test");
    }
    drop(lock);
}

/// Marks `folder` as that of a job under way, until the answer is dropped or this process ends.
pub(crate) fn lock(folder: &Path) -> io::Result<File> {
    let lock = File::create(folder.join(LOCK))?;
    rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive)?;
    Ok(lock)
}

/// A folder without a lock was made by a process that ended before it locked it.
fn is_under_way(folder: &Path) -> bool {
    File::open(folder.join(LOCK))
        .is_ok_and(|lock| rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err())
}

fn prefix_of(instance: &InstanceId) -> String {
    format!("{PREFIX}{instance}-")
}

/// Removes what restore tests of processes that are gone left in `work_dir`, their members first; answers how many.
/// Restore tests of processes that live, this one's among them, are left alone. Blocks.
pub fn remove_leftovers(work_dir: &Path) -> Result<usize> {
    clear_all(work_dir, PREFIX, |folder| !is_under_way(folder))
}

/// The same for this user's folders that [`Place::named`] made with `prefix`.
pub fn remove_abandoned(parent: &Path, prefix: &str) -> Result<usize> {
    let user = rustix::process::geteuid().as_raw();
    let is_own = |folder: &Path| folder.symlink_metadata().is_ok_and(|found| found.is_dir() && found.uid() == user);
    clear_all(parent, prefix, |folder| is_own(folder) && folder.join(LOCK).exists() && !is_under_way(folder))
}

/// Ends the restore tests of `instance` in `work_dir`, also those that are being cleared. On return no process of them runs,
/// and no file is left. Blocks.
pub fn end_restore_tests(work_dir: &Path, instance: &InstanceId) -> Result<()> {
    clear_all(work_dir, &prefix_of(instance), |_| true).map(drop)
}

/// Ends the tools that still make data anywhere below `root` for a process that is gone. Blocks.
pub fn end_orphans(root: &Path) -> Result<()> {
    let end = || {
        let root = root.canonicalize()?;
        for process in cetcd_host::marked(MARKER)? {
            if process.dir.canonicalize().is_ok_and(|dir| dir.starts_with(&root)) && !is_under_way(&process.dir) {
                end_processes(&process.dir)?;
            }
        }
        Ok(())
    };
    end().map_err(Error::io(format!("stop leftover restore processes in {}", root.display())))
}

/// Clears the folders in `work_dir` whose names begin with `prefix` and that are `due`; answers how many.
fn clear_all(work_dir: &Path, prefix: &str, due: impl Fn(&Path) -> bool) -> Result<usize> {
    let doing = || format!("clean {}", work_dir.display());
    let work_dir = match work_dir.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        other => other.map_err(Error::io(doing()))?,
    };
    let mut removed = 0;
    for entry in fs::read_dir(&work_dir).map_err(Error::io(doing()))? {
        let path = entry.map_err(Error::io(doing()))?.path();
        let named = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(prefix.as_bytes()));
        if named && path.is_dir() && due(&path) {
            clear(&path).map_err(Error::io(format!("remove {}", path.display())))?;
            removed += 1;
        }
    }
    Ok(removed)
}

/// How often a folder is cleared in which something is still being written.
const TRIES: u32 = 100;

/// Ends the processes that belong to a folder, then removes it.
fn clear(path: &Path) -> io::Result<()> {
    let mut left = TRIES;
    loop {
        end_processes(path)?;
        left -= 1;
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty && left > 0 => {}
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Ok(()),
        }
    }
}

/// Kills the processes whose environment says that they work in or below a folder, and whose command line and user say so too:
/// anyone can carry the marker. Where the processes cannot be listed, what runs there is unknown: an error.
#[cfg(target_os = "linux")]
fn end_processes(folder: &Path) -> io::Result<()> {
    use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

    let own_user = Some(rustix::process::geteuid().as_raw());
    let belong = || -> io::Result<Vec<Pid>> {
        let marked = cetcd_host::marked(MARKER)?.into_iter();
        let ours = marked
            .filter(|process| process.dir.starts_with(folder) && process.user == own_user && process.names_folder());
        Ok(ours.filter_map(|process| Pid::from_raw(process.pid)).collect())
    };
    let held: Vec<_> =
        belong()?.into_iter().filter_map(|pid| Some((pid, pidfd_open(pid, PidfdFlags::empty()).ok()?))).collect();
    if held.is_empty() {
        return Ok(());
    }
    // Looked at again: until it was held, its pid could have become another's.
    let still = belong()?;
    for (_, process) in held.iter().filter(|(pid, _)| still.contains(pid)) {
        if pidfd_send_signal(process, Signal::KILL).is_ok() {
            let mut ended = [rustix::event::PollFd::new(process, rustix::event::PollFlags::IN)];
            let limit = rustix::event::Timespec { tv_sec: 10, tv_nsec: 0 };
            // Readable once it has ended; where not in time, its files are removed all the same.
            let _ = rustix::event::poll(&mut ended, Some(&limit));
        }
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn end_processes(_folder: &Path) -> io::Result<()> {
    Ok(())
}
