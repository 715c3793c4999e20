//! Lets root work in the data directory as the service's user. The new files then belong to that user, and a backup
//! folder that the service cannot read fails the command instead of the service.

use std::{io, os::unix::fs::MetadataExt, path::Path, thread};

use anyhow::{Context, Result};

#[derive(Clone)]
pub(super) struct User {
    pub uid: u32,
    pub gid: u32,
    pub groups: Vec<u32>,
}

impl User {
    /// Returns the owner of `dir`, if root runs this command and another user owns it.
    pub(super) fn owner_of(dir: &Path) -> Option<Self> {
        let found = dir.metadata().ok().filter(|found| found.uid() != 0 && rustix::process::geteuid().is_root())?;
        Some(Self { uid: found.uid(), gid: found.gid(), groups: Vec::new() })
    }

    /// On Linux, each thread has its own credentials, and passes them on to the threads that it starts.
    #[cfg(target_os = "linux")]
    fn switch_thread_user(&self) -> io::Result<()> {
        use rustix::{
            process::{Gid, Uid},
            thread::{set_thread_gid, set_thread_groups, set_thread_uid},
        };

        let groups: Vec<Gid> = self.groups.iter().copied().map(Gid::from_raw).collect();
        set_thread_groups(&groups)?;
        set_thread_gid(Gid::from_raw(self.gid))?;
        Ok(set_thread_uid(Uid::from_raw(self.uid))?)
    }

    #[cfg(not(target_os = "linux"))]
    fn switch_thread_user(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Runs `work` as `user`, or as the caller if that is `None`.
pub(super) fn run_as(user: Option<&User>, work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    /// The usual stack of a main thread.
    const STACK_BYTES: usize = 8 << 20;

    let Some(user) = user else { return work() };
    thread::scope(|scope| {
        let worker = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || {
            user.switch_thread_user().with_context(|| format!("cannot switch to the user {}", user.uid))?;
            work()
        })?;
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
