//! Events: what was seen of an instance, what was done about it, and why, in the order in which it happened.
//!
//! They tell people; nothing is decided by them. What follows from a change of the status is found by comparing the
//! two statuses, so that it is emitted in the transaction that records the change, and once.

mod steps;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::steps::{AuthChange, AuthorityStep, RecoveryStep, RestoreStep};
use crate::report::reason::Reason;

/// Something that happened to an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Which of its list: the next one has the next number.
    pub number: u64,
    /// When it was seen or done. For a repeated event, the last time. For a period that is over, its end.
    pub at: Timestamp,
    /// The first time of a repeated event, or the start of a period that is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// How many occurrences a repeated event stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// What it is.
    pub kind: EventKind,
    /// How much it matters.
    pub level: Level,
    /// The member that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<u32>,
    /// What it is about beside the member: a version, a condition, a snapshot.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// Why, with its evidence; empty where there is nothing to say.
    #[serde(flatten)]
    pub reason: Reason,
    /// The task that was under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
}

impl Event {
    /// An event that is not written yet, of no importance, about the instance as a whole.
    pub fn new(kind: EventKind, at: Timestamp) -> Self {
        let (detail, reason) = (String::new(), Reason::default());
        Self {
            number: 0,
            at,
            since: None,
            times: None,
            kind,
            level: Level::Info,
            member: None,
            detail,
            reason,
            task: None,
        }
    }

    /// The same, mattering that much.
    #[must_use]
    pub fn level(self, level: Level) -> Self {
        Self { level, ..self }
    }

    /// The same about a member.
    #[must_use]
    pub fn member(self, ordinal: u32) -> Self {
        Self { member: Some(ordinal), ..self }
    }

    /// The same about something.
    #[must_use]
    pub fn detail(self, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), ..self }
    }

    /// The same for a reason.
    #[must_use]
    pub fn reason(self, reason: impl Into<Reason>) -> Self {
        Self { reason: reason.into(), ..self }
    }
}

/// How much an event matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// As it should be.
    Info,
    /// Something was missing, or will be.
    Warning,
    /// Clients suffer, or what was asked for did not come about.
    Error,
}

impl Level {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

macro_rules! kinds {
    ($($(#[doc = $doc:literal])+ $kind:ident,)+) => {
        /// What an event is, by the API's words.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum EventKind {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl EventKind {
            /// Every kind.
            pub const ALL: &'static [Self] = &[$(Self::$kind),+];

            /// What it means, for the reference.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$kind => concat!($($doc),+).trim(),)+
                }
            }

            /// The API's word.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$kind => stringify!($kind),)+
                }
            }
        }
    };
}

kinds! {
    /// A task was accepted.
    TaskBegun,
    /// A task finished successfully.
    TaskDone,
    /// A task failed and will not be retried.
    TaskFailed,
    /// The status of the instance changed.
    StatusChanged,
    /// A health check started failing, or became more severe.
    ConditionRaised,
    /// A failing health check passes again.
    ConditionCleared,
    /// A member became healthy.
    MemberServing,
    /// A member stopped serving requests. The message says so if cetcd caused that on purpose.
    MemberDown,
    /// A member was restarted.
    MemberRestarted,
    /// A member was stopped because it was unresponsive or failed to upgrade.
    MemberEnded,
    /// A member was stopped as part of a rolling restart.
    MemberRolled,
    /// A member was stopped so that it restarts on another etcd version.
    MemberUpgraded,
    /// A member fell too far behind during a planned restart, so the leader sent it the whole database.
    DatabaseTransferred,
    /// A member was added to the cluster.
    MemberAdded,
    /// A newly added member was started.
    MemberJoined,
    /// A learner was promoted to a voting member.
    MemberPromoted,
    /// A member was removed from the cluster.
    MemberRemoved,
    /// A manually changed peer URL was reset.
    PeerUrlPutBack,
    /// A member's data was quarantined so that it can rejoin as a new member.
    MemberReplaced,
    /// A member is being replaced, because its volume claim was deleted.
    MemberMoving,
    /// A recreated Service has a new address.
    AddressChanged,
    /// Quarantined data was deleted.
    QuarantineFreed,
    /// The initial members were started.
    ClusterStarted,
    /// The initial members formed a cluster.
    ClusterFormed,
    /// Leadership was transferred to another member.
    LeaderMoved,
    /// Another member became the leader.
    LeaderChanged,
    /// Disks, the network between members or requests were slow for some time.
    HighLatency,
    /// The endpoint's list of members or its address changed.
    EndpointChanged,
    /// Client connections were closed because a certificate was revoked.
    ConnectionsEnded,
    /// An etcd version was installed.
    VersionInstalled,
    /// Metrics collection started for all members.
    MonitoringStarted,
    /// Authentication was turned on or off, or the root password was changed.
    AuthChanged,
    /// Certificates were issued.
    CertificatesIssued,
    /// New certificates were deployed to members.
    CertificatesDelivered,
    /// A CA rotation reached its next stage.
    AuthorityChanged,
    /// History was compacted.
    Compacted,
    /// A member's database was defragmented.
    Defragmented,
    /// An etcd alarm was disarmed.
    AlarmDisarmed,
    /// The number of keys fell sharply. The reason has the command that lists the deletions.
    KeysDropped,
    /// A snapshot was saved to the backup storage.
    BackupTaken,
    /// A snapshot could not be taken.
    BackupFailed,
    /// A snapshot was deleted.
    BackupRemoved,
    /// A policy deletes snapshots early, because their disk has no room for a new one.
    BackupsThinned,
    /// The storage refused to delete a snapshot.
    BackupKept,
    /// A snapshot's objects were not found in the storage.
    BackupMissing,
    /// A missing snapshot was found again.
    BackupFound,
    /// A snapshot passed its restore test.
    DrillPassed,
    /// A snapshot failed its restore test.
    DrillFailed,
    /// A forced recovery after quorum loss reached its next stage.
    Recovery,
    /// A restore from a snapshot reached its next stage.
    Restore,
}

/// The detail of an event about a member that cetcd stopped on purpose.
pub const PLANNED: &str = "planned";

/// The detail of an event about a member that stopped because its host restarted.
pub const REBOOT: &str = "reboot";

/// The detail of an event about a member that `cetcd shutdown` stopped.
pub const SHUTDOWN: &str = "shutdown";
