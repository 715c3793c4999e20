//! What is remembered of a process, beside it: `process.json`.

use std::{
    fs::File,
    io::{self, Write},
    path::Path,
};

use cetcd_core::{observed::Process, recorded::planned_stop::HostStop};
use cetcd_host::files::write_atomically;
use jiff::{SignedDuration, Timestamp};
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};

use super::identity::Identity;

/// An end sooner than this after the start counts as quick.
const QUICK: SignedDuration = SignedDuration::from_secs(60);

/// State of a process that was to be started at least once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub enum Record {
    /// It is about to be started. Found after a crash: it may run, its marker tells.
    Starting {
        /// Quick ends in a row before.
        quick_exits: u32,
    },
    /// It was started, or adopted.
    Running {
        /// Which it is.
        identity: Identity,
        /// When.
        started_at: Timestamp,
        /// Quick ends in a row before.
        quick_exits: u32,
        /// Whether `cetcd shutdown` was about to stop it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_shut_down: bool,
    },
    /// It has ended.
    Exited {
        /// When that was seen.
        at: Timestamp,
        /// Quick ends in a row, this one included; 0 after it had run for long or was asked to end.
        quick_exits: u32,
        /// The reboot or shutdown that stopped it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stopped_by: Option<HostStop>,
    },
}

impl Record {
    /// The record of a process that was started or adopted.
    pub fn running(identity: Identity, started_at: Timestamp, quick_exits: u32) -> Self {
        Self::Running { identity, started_at, quick_exits, is_shut_down: false }
    }

    /// The record of a process that exited while its host kept running.
    pub fn exited(at: Timestamp, quick_exits: u32) -> Self {
        Self::Exited { at, quick_exits, stopped_by: None }
    }

    /// Reads the record; `None` where there is none, or none that can be understood: the marker tells then.
    pub fn read(path: &Path) -> Option<Self> {
        let text = std::fs::read(path).ok()?;
        serde_json::from_slice(&text)
            .inspect_err(|error| tracing::warn!("{} is unreadable and will be replaced: {error}", path.display()))
            .ok()
    }

    /// Writes the record. It need not survive a power cut, which ends the process too.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        write_atomically(path, &serde_json::to_vec(self)?, false)
    }

    /// Notes in the record at `path` that `cetcd shutdown` is about to stop the process.
    pub fn announce_shutdown(path: &Path) -> io::Result<()> {
        let Some(Self::Running { identity, started_at, quick_exits, .. }) = Self::read(path) else { return Ok(()) };
        let text = serde_json::to_vec(&Self::Running { identity, started_at, quick_exits, is_shut_down: true })?;

        // Written in place, which works on a full disk and keeps the file's owner if root runs the command.
        let mut file =
            File::from(rustix::fs::open(path, OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?);
        file.write_all(&text)?;
        file.set_len(text.len() as u64)
    }

    /// The next record of a process that is gone when the service starts.
    pub fn found_gone(&self, now: Timestamp) -> Self {
        let stop = match self {
            Self::Running { identity, .. } if identity.is_of_earlier_boot() => HostStop::Reboot,
            Self::Running { is_shut_down: true, .. } => HostStop::Shutdown,
            _ => return self.ended(now, false),
        };
        Self::Exited { at: now, quick_exits: 0, stopped_by: Some(stop) }
    }

    /// Quick ends in a row so far.
    pub fn quick_exits(&self) -> u32 {
        match self {
            Self::Starting { quick_exits } | Self::Running { quick_exits, .. } | Self::Exited { quick_exits, .. } => {
                *quick_exits
            }
        }
    }

    /// What follows when its end is seen at `now`, `asked` for or not.
    pub fn ended(&self, now: Timestamp, asked: bool) -> Self {
        let quick_exits = match self {
            _ if asked => 0,
            Self::Exited { .. } => return self.clone(),
            Self::Starting { quick_exits } => *quick_exits,
            Self::Running { started_at, quick_exits, .. } => {
                let quick = now.duration_since(*started_at) < QUICK;
                if quick { quick_exits.saturating_add(1) } else { 0 }
            }
        };
        Self::exited(now, quick_exits)
    }

    /// As an observer sees it.
    pub fn observed(&self) -> Process {
        match self {
            // Between its intent and its start: nothing runs yet, and nothing has ended.
            Self::Starting { .. } => Process::Absent,
            Self::Running { .. } => Process::Running,
            Self::Exited { at, quick_exits, .. } => Process::Exited { at: *at, quick_exits: *quick_exits },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::constant(second, 0)
    }

    fn running(quick_exits: u32) -> Record {
        let identity = Identity { pid: 1, start_time: "1".to_owned(), boot_id: "b".to_owned() };
        Record::running(identity, at(100), quick_exits)
    }

    #[test]
    fn reboot_and_shutdown_are_not_crashes() {
        let stopped = |stop| Record::Exited { at: at(101), quick_exits: 0, stopped_by: Some(stop) };
        assert_eq!(running(2).found_gone(at(101)), stopped(HostStop::Reboot));

        let own = Identity::of(std::process::id().cast_signed()).expect("this process runs");
        let record = Record::running(own, at(100), 0);
        assert_eq!(record.found_gone(at(101)), Record::exited(at(101), 1));

        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("process.json");
        record.write(&path).expect("a writable directory");
        Record::announce_shutdown(&path).expect("a writable file");
        assert_eq!(Record::read(&path).expect("a record").found_gone(at(101)), stopped(HostStop::Shutdown));
    }

    #[test]
    fn quick_ends_are_counted_and_a_long_run_or_a_wanted_end_forgets_them() {
        assert_eq!(running(2).ended(at(159), false), Record::exited(at(159), 3));
        assert_eq!(running(2).ended(at(160), false), Record::exited(at(160), 0));
        assert_eq!(running(2).ended(at(101), true), Record::exited(at(101), 0));
    }
}
