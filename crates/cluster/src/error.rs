//! Errors of requests to a cluster.

use crate::Address;

/// Why a request to a member failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The member did not respond in time, or cannot serve.
    #[error("{address} is not serving: {reason}")]
    NotServing {
        /// Its client address.
        address: Address,
        /// The cause.
        reason: String,
    },
    /// The caller gave no member to send the request to.
    #[error("no member is available to query")]
    NoMemberToAsk,
    /// The member does not accept the control plane as root.
    #[error(
        "{address} rejected the control plane's login as root: {reason}. Provide the password of the etcd user root \
         with ModifyEtcdAttribute"
    )]
    NotRoot {
        /// Its client address.
        address: Address,
        /// etcd's message.
        reason: String,
    },
    /// The member is a learner, and no voter accepts the login that it requires.
    #[error("{address} is a learner, and no voting member accepts the control plane's login")]
    LearnerNeedsLogin {
        /// Its client address.
        address: Address,
    },
    /// An external cluster does not accept the stored credentials for the request.
    #[error("{address} rejected the credentials: {reason}. They must belong to an etcd user with the role root")]
    Rejected {
        /// The member's client address.
        address: Address,
        /// etcd's message.
        reason: String,
    },
    /// The service must not connect to this address.
    #[error("connecting to {address} is not allowed: {why}")]
    Forbidden {
        /// The address as the caller or the cluster gave it.
        address: Address,
        /// The rule that forbids it.
        why: cetcd_core::desired::external::network::ForbiddenAddress,
    },
    /// A member of a migration's source was to be removed before its owner asked for that. This is a bug.
    #[error("internal error: member {id:x} belongs to the source, and the migration was not asked to finish")]
    SourceMemberKept {
        /// The member.
        id: u64,
    },
    /// NOSPACE was not disarmed, because the next write would raise it again.
    #[error(
        "NOSPACE was not disarmed, because the database of {address} still has {bytes} bytes and its quota is {quota}. Delete \
         keys, compact and defragment first"
    )]
    StillFull {
        /// The member's client address.
        address: Address,
        /// The size of its database.
        bytes: u64,
        /// Its quota in bytes.
        quota: u64,
    },
    /// Other searches of the cluster are running, or the member may still be working on one that failed.
    #[error("the cluster may still be busy with an earlier search; try again in {seconds} s")]
    SearchBusy {
        /// The time to wait.
        seconds: u64,
    },
    /// An alarm is active although it was disarmed.
    #[error("etcd raised the alarm again at once, so its cause remains")]
    AlarmReturned,
    /// The learner lags behind the leader, or has not started yet.
    #[error("member {id:x} is not in sync with the leader yet")]
    NotInSync {
        /// The learner.
        id: u64,
    },
    /// The cluster already has the maximum number of learners.
    #[error("the cluster has the maximum number of learners; promote or remove one first")]
    TooManyLearners,
    /// etcd refused a membership change that could lose the quorum.
    #[error("etcd refused the membership change: {reason}. All voting members must be up and connected for 5 s")]
    UnsafeReconfiguration {
        /// etcd's message.
        reason: String,
    },
    /// The cluster has no such member.
    #[error("the cluster has no member {id:x}")]
    NoSuchMember {
        /// The member.
        id: u64,
    },
    /// The member does not lead the cluster.
    #[error("{address} is not the leader of its cluster")]
    NotLeader {
        /// Its client address.
        address: Address,
    },
    /// The member that was to be defragmented leads, has no leader, or is not at its address.
    #[error("{address} is no longer the follower {id:x} of the attached cluster")]
    NotFollower {
        /// Its client address.
        address: Address,
        /// The member.
        id: u64,
    },
    /// The member cannot become leader, because it is a learner or is down.
    #[error("member {id:x} cannot become leader")]
    CannotLead {
        /// The member.
        id: u64,
    },
    /// The revision has been compacted.
    #[error("revision {revision} was compacted")]
    Compacted {
        /// The revision.
        revision: i64,
    },
    /// The member has not seen that revision yet.
    #[error("revision {revision} does not exist yet")]
    FutureRevision {
        /// The revision.
        revision: i64,
    },
    /// The user root does not exist, so its password cannot be set.
    #[error("the cluster has no root user; enable authentication to create it")]
    NoRootUser,
    /// A user was given a role that does not exist.
    #[error("the cluster has no role {name:?}")]
    NoSuchRole {
        /// Its name.
        name: String,
    },
    /// A CORRUPT alarm is active. The cluster only lists and disarms alarms.
    #[error(
        "the cluster rejects requests because its members have inconsistent data; repair them, then disarm the \
         CORRUPT alarm"
    )]
    Corrupt,
    /// etcd refused, for another reason.
    #[error("{address} refused the request: {reason}")]
    Refused {
        /// The member's client address.
        address: Address,
        /// etcd's message.
        reason: String,
    },
    /// The member responded, but with more data than cetcd reads. Another member would send the same.
    #[error("the response from {address} is larger than the limit of {} MiB", .limit >> 20)]
    TooLarge {
        /// The member's client address.
        address: Address,
        /// The limit in bytes.
        limit: usize,
        /// The ID of the lease, if the response was the list of its keys.
        lease: Option<i64>,
    },
    /// The member sent an incomplete or invalid snapshot, which was discarded.
    #[error("the snapshot from {address} was discarded: {reason}")]
    BadSnapshot {
        /// The member's client address.
        address: Address,
        /// The problem.
        reason: String,
    },
    /// The instance uses TLS and has no certificates yet.
    #[error("the instance's certificates have not been issued yet")]
    NoCertificates,
    /// The certificates or passwords for the instance could not be loaded.
    #[error(transparent)]
    Credentials(Box<dyn std::error::Error + Send + Sync>),
    /// An I/O operation failed.
    #[error("cannot {doing}: {source}")]
    Io {
        /// The operation, with its path.
        doing: String,
        /// The system's error.
        source: std::io::Error,
    },
}

impl Error {
    /// Describes the error for a message that already names the member.
    pub fn message_without_address(&self) -> String {
        match self {
            Self::NotServing { reason, .. } => reason.clone(),
            other => other.to_string(),
        }
    }

    /// Whether the same call may succeed later without manual intervention.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::NotServing { .. }
                | Self::SearchBusy { .. }
                | Self::NotInSync { .. }
                | Self::TooManyLearners
                | Self::UnsafeReconfiguration { .. }
                | Self::NotLeader { .. }
                | Self::CannotLead { .. }
                | Self::FutureRevision { .. }
                | Self::BadSnapshot { .. }
                | Self::Io { .. }
        )
    }

    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Io { doing, source }
    }
}
