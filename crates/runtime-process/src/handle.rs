//! A handle on a live process. Signals cannot reach another process with the same pid, and its exit is noticed at once.

#[cfg(target_os = "linux")]
use std::os::fd::OwnedFd;
use std::{io, process::ExitStatus, sync::Arc};

use rustix::process::Signal;
use tokio::{process::Child, sync::watch};

use super::identity::Identity;

/// A process that was running when the handle was taken.
#[derive(Debug, Clone)]
pub struct Handle {
    /// The process's identity.
    pub identity: Identity,
    /// `None` if the system has no pidfds. The identity is then checked before each signal.
    #[cfg(target_os = "linux")]
    pidfd: Option<Arc<OwnedFd>>,
    /// Becomes true once the process's exit has been recorded.
    pub ended: watch::Receiver<bool>,
}

/// A way to wait for a process to exit.
pub enum ExitWaiter {
    /// Our own child, which the wait reaps.
    Child(Child),
    /// A process that an earlier run of the service started.
    Adopted(Handle),
}

impl Handle {
    /// Opens a handle on the process, or returns `None` if it has exited.
    pub fn open(identity: &Identity) -> Option<(Self, watch::Sender<bool>)> {
        let (ended_sender, ended) = watch::channel(false);
        let handle = Self {
            identity: identity.clone(),
            #[cfg(target_os = "linux")]
            pidfd: open_pidfd(identity.pid).map(Arc::new),
            ended,
        };
        // Check the identity after opening the pidfd. That proves that the pidfd does not refer to a later process with
        // this pid.
        identity.is_running().then_some((handle, ended_sender))
    }

    /// Sends a signal. Succeeds if the process has already exited.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let sent = self.send(signal);
        match sent {
            Err(rustix::io::Errno::SRCH) => Ok(()),
            other => other.map_err(io::Error::from),
        }
    }

    fn send(&self, signal: Signal) -> rustix::io::Result<()> {
        #[cfg(target_os = "linux")]
        if let Some(pidfd) = &self.pidfd {
            return rustix::process::pidfd_send_signal(pidfd, signal);
        }
        match rustix::process::Pid::from_raw(self.identity.pid) {
            Some(pid) if self.identity.is_running() => rustix::process::kill_process(pid, signal),
            _ => Ok(()),
        }
    }

    async fn wait_adopted(&self) {
        #[cfg(target_os = "linux")]
        if let Some(pidfd) = self.pidfd.as_ref().and_then(|pidfd| pidfd.try_clone().ok()) {
            // This constructor is deprecated because a descriptor may be closed while in use. That cannot happen to an
            // `OwnedFd`.
            #[allow(deprecated, reason = "its successor is unsafe, which nothing here is")]
            let pidfd = tokio::io::unix::AsyncFd::new(pidfd);
            if let Ok(pidfd) = pidfd
                && pidfd.readable().await.is_ok()
            {
                return;
            }
        }
        while self.identity.is_running() {
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    }
}

#[cfg(target_os = "linux")]
fn open_pidfd(pid: i32) -> Option<OwnedFd> {
    use rustix::process::{Pid, PidfdFlags, pidfd_open};
    pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()
}

/// Describes a child's exit status.
pub fn describe_exit_status(ended: io::Result<ExitStatus>) -> String {
    ended.map_or_else(|error| format!("unknown: {error}"), |status| status.to_string())
}

impl ExitWaiter {
    /// Waits for the exit, and describes the exit status if it is known.
    pub async fn wait_for_exit(self) -> String {
        match self {
            Self::Child(mut child) => describe_exit_status(child.wait().await),
            Self::Adopted(handle) => {
                handle.wait_adopted().await;
                "unknown: the process was started before cetcd restarted, so its exit status is not available"
                    .to_owned()
            }
        }
    }
}
