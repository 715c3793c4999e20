//! Identifies a process reliably. A pid alone is not enough, because pids are reused.

use std::{io, sync::LazyLock};

use serde::{Deserialize, Serialize};

/// Uniquely identifies one process on this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its pid.
    pub pid: i32,
    /// Its start time, in clock ticks since boot.
    pub start_time: String,
    /// The ID of the boot in which it started.
    pub boot_id: String,
}

impl Identity {
    /// The identity of the process that currently has `pid`, if there is one.
    pub fn from_pid(pid: i32) -> Option<Self> {
        Some(Self { pid, start_time: cetcd_host::start_time(pid)?, boot_id: boot_id().ok()? })
    }

    /// Whether the machine is known to have restarted since the process started.
    pub fn is_from_earlier_boot(&self) -> bool {
        boot_id().is_ok_and(|boot_id| boot_id != self.boot_id)
    }

    /// Whether this exact process is still running.
    pub fn is_running(&self) -> bool {
        boot_id().is_ok_and(|boot_id| boot_id == self.boot_id)
            && cetcd_host::start_time(self.pid).is_some_and(|start_time| start_time == self.start_time)
    }
}

fn boot_id() -> io::Result<String> {
    static BOOT_ID: LazyLock<Option<String>> = LazyLock::new(|| cetcd_host::boot_id().ok());
    BOOT_ID.clone().ok_or_else(|| io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Release 0.7.0 stored the 22nd field of `/proc/PID/stat` as text.
    #[test]
    fn the_identity_that_an_earlier_release_stored_is_still_running() {
        let read = |path: &str| std::fs::read_to_string(path).unwrap();
        let stat = read("/proc/self/stat");
        let start_time = stat.rsplit_once(") ").unwrap().1.split(' ').nth(19).unwrap();
        let boot_id = read("/proc/sys/kernel/random/boot_id");
        let stored =
            serde_json::json!({ "pid": std::process::id(), "start_time": start_time, "boot_id": boot_id.trim() });

        let identity: Identity = serde_json::from_value(stored).unwrap();
        assert!(identity.is_running());
        assert_eq!(Identity::from_pid(identity.pid), Some(identity));
    }

    #[test]
    fn a_pid_that_was_given_to_another_process_is_not_taken_for_the_first() {
        let own = Identity::from_pid(i32::try_from(std::process::id()).unwrap()).unwrap();
        assert!(own.is_running());
        assert!(!Identity { start_time: "1".to_owned(), ..own.clone() }.is_running());
        assert!(!Identity { boot_id: "another".to_owned(), ..own }.is_running());
    }
}
