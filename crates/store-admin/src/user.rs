//! Lets root work in the data directory as the service's user. The new files then belong to that user, and a backup
//! folder that the service cannot read fails the command instead of the service.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    thread,
};

use anyhow::{Context, Result};

#[derive(Clone)]
pub(super) struct User {
    pub uid: u32,
    pub gid: u32,
    pub groups: Vec<u32>,
    /// Whether the files that root can read stay readable.
    pub reads_as_root: bool,
}

impl User {
    /// Returns the owner of `dir`, if root runs this command and another user owns it.
    pub(super) fn owner_of(dir: &Path) -> Option<Self> {
        let found = dir.metadata().ok().filter(|found| found.uid() != 0 && rustix::process::geteuid().is_root())?;
        Some(Self { uid: found.uid(), gid: found.gid(), groups: Vec::new(), reads_as_root: false })
    }

    /// On Linux, each thread has its own credentials, and passes them on to the threads that it starts.
    #[cfg(target_os = "linux")]
    fn switch_thread_user(&self) -> io::Result<()> {
        use rustix::{
            process::{Gid, Uid},
            thread::{
                CapabilitySet, CapabilitySets, capabilities, set_capabilities, set_keep_capabilities, set_thread_gid,
                set_thread_groups, set_thread_uid,
            },
        };

        let groups: Vec<Gid> = self.groups.iter().copied().map(Gid::from_raw).collect();
        // A container's root may lack the capability.
        let kept = capabilities(None)?.permitted & CapabilitySet::DAC_READ_SEARCH;
        set_keep_capabilities(self.reads_as_root)?;
        set_thread_groups(&groups)?;
        set_thread_gid(Gid::from_raw(self.gid))?;
        set_thread_uid(Uid::from_raw(self.uid))?;

        if self.reads_as_root {
            let sets = CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() };
            set_capabilities(None, sets)?;
        }
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn switch_thread_user(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Runs `work`, which writes into the data directory `dir` or the backup folder, as the owner of `dir`. It can still
/// read the files that the caller has named, such as a key in root's home directory.
pub fn as_service_user<T: Send>(dir: &Path, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let user =
        User::owner_of(dir).filter(|_| !was_served_by_root(dir)).map(|owner| User { reads_as_root: true, ..owner });
    run_as(user.as_ref(), work)
}

/// Whether root has made the service's own folder in `dir`, as when it runs the service in another user's directory.
pub fn was_served_by_root(dir: &Path) -> bool {
    dir.join("runtime").metadata().is_ok_and(|found| found.uid() == 0)
}

/// Returns a file of the store in `dir` that belongs to root although `dir` does not, so that the service cannot open it.
pub fn find_file_of_root(dir: &Path) -> io::Result<Option<PathBuf>> {
    /// Deep enough for a snapshot in the backup folder, and for a member's WAL.
    const MAX_DEPTH: usize = 8;

    if dir.metadata()?.uid() == 0 {
        return Ok(None);
    }
    let mut pending = vec![(dir.to_owned(), 0)];
    while let Some((folder, depth)) = pending.pop() {
        // The service deletes files at any time.
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(found) = entry.metadata() else { continue };
            if found.uid() == 0 && found.mode() & 0o002 == 0 && entry.file_name() != "lost+found" {
                return Ok(Some(entry.path()));
            }
            if found.is_dir() && depth < MAX_DEPTH {
                pending.push((entry.path(), depth + 1));
            }
        }
    }
    Ok(None)
}

/// Runs `work` as `user`, or as the caller if that is `None`.
pub(super) fn run_as<T: Send>(user: Option<&User>, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    /// The usual stack of a main thread.
    const STACK_BYTES: usize = 8 << 20;

    // A new thread also lets a caller that is inside a runtime start another.
    thread::scope(|scope| {
        let worker = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || {
            if let Some(user) = user {
                user.switch_thread_user().with_context(|| format!("cannot switch to the user {}", user.uid))?;
            }
            work()
        })?;
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
