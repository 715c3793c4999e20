//! Events: the history of what was observed of an instance, what was done about it, and why.
//!
//! Events only inform people, and no decision depends on them. Those that follow from a change of the status are found
//! by comparing the old and the new status. They are therefore emitted exactly once, in the transaction that records
//! the change.

mod steps;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::steps::{AuthChange, AuthorityStep, RecoveryStep, RestoreStep};
use crate::report::reason::Reason;

/// Something that happened to an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its sequence number among the instance's events.
    pub number: u64,
    /// When it was seen or done. For a repeated event, the last time. For a period that is over, its end.
    pub at: Timestamp,
    /// The first time of a repeated event, or the start of a period that is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// How many occurrences a repeated event stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// Its kind.
    pub kind: EventKind,
    /// Its importance.
    pub level: Level,
    /// The member that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<u32>,
    /// Its subject other than the member, such as a version, a condition or a snapshot.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The reason, with its evidence. It may be empty.
    #[serde(flatten)]
    pub reason: Reason,
    /// The task that was under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
}

impl Event {
    /// A new, unnumbered event at the level `Info` about the instance as a whole.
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

    /// Sets the level.
    #[must_use]
    pub fn level(self, level: Level) -> Self {
        Self { level, ..self }
    }

    /// Sets the member.
    #[must_use]
    pub fn member(self, ordinal: u32) -> Self {
        Self { member: Some(ordinal), ..self }
    }

    /// Sets the detail.
    #[must_use]
    pub fn detail(self, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), ..self }
    }

    /// Sets the reason.
    #[must_use]
    pub fn reason(self, reason: impl Into<Reason>) -> Self {
        Self { reason: reason.into(), ..self }
    }
}

/// The importance of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Normal operation.
    Info,
    /// Something was missing, or will be.
    Warning,
    /// Clients are affected, or a request could not be carried out.
    Error,
}

impl Level {
    /// Its name in the API.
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
        /// The kinds of events, named as in the API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum EventKind {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl EventKind {
            /// Every kind.
            pub const ALL: &'static [Self] = &[$(Self::$kind),+];

            /// Its description in the reference.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$kind => concat!($($doc),+).trim(),)+
                }
            }

            /// Its name in the API.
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
    /// Client connections were closed because access was narrowed, for example by a revocation.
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
    /// The automatic defragmentation of an attached cluster was given up until the next maintenance window.
    UpkeepStopped,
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
pub const DETAIL_PLANNED: &str = "planned";

/// The detail of an event about a member that stopped because its host restarted.
pub const DETAIL_REBOOT: &str = "reboot";

/// The detail of an event about a member that `cetcd shutdown` stopped.
pub const DETAIL_SHUTDOWN: &str = "shutdown";
