//! Faults of a member's host that keep it from starting and leave its data alone.
//! See `docs/design/diagnosis.md#faults-of-the-host`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    Status,
    recorded::recovery::QuorumState,
    report::reason::{Fact, Reason},
};

/// The kind of a [`HostFault`], which decides its remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostCause {
    /// One of the member's addresses is taken, or the host does not have it.
    Address,
    /// The member may not use one of its files.
    Permission,
    /// A limit of open files, threads or the size of a file is too low.
    Limit,
    /// The file system has no room.
    DiskFull,
    /// The file system is read-only or fails.
    FileSystem,
    /// The member's version of etcd is not installed.
    Binary,
    /// Any other error of the operating system, or a cause that only a newer release knows.
    #[serde(other)]
    Other,
}

/// The messages of the operating system and of etcd, in lower case. The first match wins, because an error about a
/// listener may be due to a limit.
const MESSAGES: &[(HostCause, &str)] = &[
    (HostCause::DiskFull, "no space left on device"),
    (HostCause::DiskFull, "disk quota exceeded"),
    (HostCause::FileSystem, "file too large"),
    (HostCause::FileSystem, "read-only file system"),
    (HostCause::FileSystem, "input/output error"),
    (HostCause::FileSystem, "stale nfs file handle"),
    (HostCause::FileSystem, "stale file handle"),
    (HostCause::FileSystem, "structure needs cleaning"),
    (HostCause::Limit, "too many open files"),
    (HostCause::Limit, "file descriptor limit"),
    (HostCause::Limit, "resource temporarily unavailable"),
    (HostCause::Limit, "failed to create new os thread"),
    (HostCause::Address, "listen tcp"),
    (HostCause::Permission, "permission denied"),
    (HostCause::Permission, "operation not permitted"),
    (HostCause::Address, "listen unix"),
    (HostCause::Address, "bind: "),
    (HostCause::Other, "file already locked"),
];

impl HostCause {
    /// Returns the cause that an error names, and the words that name it.
    pub fn find_in(error: &str) -> Option<(Self, &'static str)> {
        let error = error.to_ascii_lowercase();
        MESSAGES.iter().copied().find(|(_, words)| error.contains(words))
    }
}

/// Why a member cannot start until somebody changes its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFault {
    /// Its kind.
    pub cause: HostCause,
    /// The error.
    pub evidence: Reason,
    /// Since when a later process of the member has been running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_since: Option<Timestamp>,
}

impl HostFault {
    /// The fault of a member that is not running.
    pub fn new(cause: HostCause, evidence: impl Into<Reason>) -> Self {
        Self { cause, evidence: evidence.into(), running_since: None }
    }

    /// The fault that an error names, if it names one.
    pub fn from_error(error: &str) -> Option<Self> {
        let (cause, _) = HostCause::find_in(error)?;
        Some(Self::new(cause, error))
    }

    /// Describes it as the fault of member `ordinal`.
    pub fn fact(&self, ordinal: u32) -> Fact {
        Fact::BlockedByHost { ordinal, because: self.evidence.clone() }
    }
}

impl Status {
    /// The members that have a fault of their host, by ordinal.
    pub fn host_faults(&self) -> impl Iterator<Item = (u32, &HostFault)> {
        self.members.iter().filter_map(|record| Some((record.ordinal, record.host_fault.as_deref()?)))
    }

    /// Whether a fault of its host keeps member `ordinal` from starting.
    pub fn has_host_fault(&self, ordinal: u32) -> bool {
        self.member(ordinal).is_some_and(|record| record.host_fault.is_some())
    }

    /// The faults that prolong an outage: those of voters with data, or that of the survivor of a forced recovery.
    /// Removing them brings back the quorum, or at least writes that a recovery could lose.
    pub fn host_faults_in_outage(&self) -> impl Iterator<Item = (u32, &HostFault)> {
        self.host_faults().filter(|(ordinal, _)| match &self.quorum {
            QuorumState::Held => false,
            QuorumState::Lost(loss) => loss.voters_with_data().any(|voter| voter == *ordinal),
            QuorumState::Recovering(recovery) => recovery.from.ordinal == *ordinal,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_go_and_rust_name_their_cause() {
        for (error, expected) in [
            ("listen tcp 127.0.0.1:2380: bind: address already in use", Some(HostCause::Address)),
            ("listen tcp 127.0.0.1:2380: socket: too many open files", Some(HostCause::Limit)),
            ("file descriptor limit of etcd process is too low; please set higher", Some(HostCause::Limit)),
            ("open member/snap/db: permission denied", Some(HostCause::Permission)),
            ("write ca.crt: No space left on device (os error 28)", Some(HostCause::DiskFull)),
            ("walpb: crc mismatch", None),
        ] {
            assert_eq!(HostFault::from_error(error).map(|fault| fault.cause), expected, "{error}");
        }
    }

    #[test]
    fn cause_of_a_newer_release_is_read() {
        assert_eq!(serde_json::from_str::<HostCause>("\"Unheard\"").ok(), Some(HostCause::Other));
    }
}
