//! Detects changes to the files in a folder.

use std::{io, os::fd::OwnedFd, path::Path};

use tokio::io::{Interest, unix::AsyncFd};

/// Watches one folder by inotify.
pub struct Watch(AsyncFd<OwnedFd>);

impl Watch {
    /// Watches `dir` from now on.
    pub fn new(dir: &Path) -> io::Result<Self> {
        // This constructor is deprecated because a descriptor may be closed while in use. That cannot happen to an
        // `OwnedFd`.
        #[allow(deprecated, reason = "its successor is unsafe, which nothing here is")]
        Ok(Self(AsyncFd::new(open_inotify(dir)?)?))
    }

    /// Waits for any change. The caller rereads the whole folder, so the events themselves do not matter.
    pub async fn changed(&mut self) -> io::Result<()> {
        self.0.async_io(Interest::READABLE, discard_events).await
    }
}

/// Empties the queue of events. Fails with `WouldBlock` if it was empty.
fn discard_events(inotify: &OwnedFd) -> io::Result<()> {
    let mut buffer = [0_u8; 4096];
    rustix::io::read(inotify, &mut buffer)?;
    while rustix::io::read(inotify, &mut buffer).is_ok() {}
    Ok(())
}

#[cfg(target_os = "linux")]
fn open_inotify(dir: &Path) -> io::Result<OwnedFd> {
    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    let fd = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
    let flags = WatchFlags::CLOSE_WRITE | WatchFlags::MOVED_TO | WatchFlags::MOVED_FROM | WatchFlags::DELETE;
    inotify::add_watch(&fd, dir, flags)?;
    Ok(fd)
}

#[cfg(not(target_os = "linux"))]
fn open_inotify(_dir: &Path) -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}
