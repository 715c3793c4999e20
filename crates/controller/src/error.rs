//! The errors of a reconciliation.

use cetcd_core::Status;

/// The controller's result.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a reconciliation failed. Every kind is retried by the next reconciliation, which reads everything again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] cetcd_store::Error),
    /// The status could not be written to the store.
    #[error("cannot record the state of the instance: {}", source.to_string_with_causes())]
    Unrecorded {
        /// The status that was to be written.
        status: Box<Status>,
        /// The store's error.
        source: cetcd_store::Error,
    },
    /// The runtime failed.
    #[error(transparent)]
    Runtime(#[from] cetcd_runtime::Error),
    /// A member failed.
    #[error(transparent)]
    Etcd(#[from] cetcd_cluster::Error),
    /// Certificates could not be made.
    #[error("cannot issue certificates: {0}")]
    Certificates(#[from] cetcd_pki::Error),
    /// A backup could not be taken, read or removed.
    #[error(transparent)]
    Backup(#[from] cetcd_backup_storage::BackupError),
    /// A WAL archive could not be read or written.
    #[error(transparent)]
    Archive(#[from] cetcd_archive::Error),
    /// A Prometheus could not be set up or managed.
    #[error(transparent)]
    Prometheus(#[from] cetcd_prometheus::Error),
    /// The record was written meanwhile; the next reconciliation reads it.
    #[error("{what} was changed concurrently")]
    Conflict {
        /// The record.
        what: String,
    },
    /// A record that the plan relies on does not exist.
    #[error("{what} is missing from the store")]
    Missing {
        /// The record.
        what: String,
    },
    /// A job was run as an ordinary action, or the reverse. This is a bug.
    #[error("internal error: `Action::is_job` is wrong for {action}")]
    WrongExecutor {
        /// The action's name.
        action: &'static str,
    },
    /// The planner chose a change of an external cluster that its owner did not request. This is a bug.
    #[error("internal error: {action} was not requested for this external cluster")]
    NotGranted {
        /// The action's name.
        action: &'static str,
    },
    /// A subnet is no longer configured.
    #[error("subnet {subnet} is not in the configured networks; add it to `networks` again")]
    UnknownSubnet {
        /// Its ID.
        subnet: String,
    },
    /// The restored data differs from the snapshot.
    #[error("the data restored from {snapshot} does not match the snapshot: {reason}")]
    RestoredOtherwise {
        /// The snapshot's name.
        snapshot: String,
        /// What differs.
        reason: String,
    },
    /// The users of a serving cluster cannot be carried over a restore in place.
    #[error(
        "cannot keep the present users and roles: {reason}. To take those in the backup, restore with `RestoreUsers` \
         (`--restore-users`)"
    )]
    UsersNotKept {
        /// The cause.
        reason: String,
    },
    /// A member's metrics are not those of etcd.
    #[error("the metrics of {member} do not include {metric}")]
    Metrics {
        /// The member's name.
        member: String,
        /// The missing metric.
        metric: &'static str,
    },
    /// The desired Prometheus does not scrape the instance yet, or the previous one still does.
    #[error("{reason}")]
    NotYetWatched {
        /// Which member, and what is waited for.
        reason: String,
    },
    /// The snapshot that a restore needs is still being taken.
    #[error("the snapshot {name} is still being taken")]
    NotYetTaken {
        /// Its name.
        name: String,
    },
    /// The desired Prometheus fails to scrape the instance.
    #[error("Prometheus monitoring is not in the desired state yet: {reason}")]
    NotWatched {
        /// Which member, and why.
        reason: String,
    },
}

impl Error {
    /// Whether the action failed only because it came too early: a learner still lags, a member has just come back, a
    /// pod is starting, a snapshot is being taken, or a Prometheus has not caught up.
    pub fn is_too_early(&self) -> bool {
        use cetcd_cluster::Error as Etcd;
        if matches!(
            self,
            Self::NotYetWatched { .. }
                | Self::NotYetTaken { .. }
                | Self::Runtime(cetcd_runtime::Error::Starting { .. })
        ) {
            return true;
        }
        let Self::Etcd(error) = self else { return false };
        matches!(
            error,
            Etcd::NotInSync { .. }
                | Etcd::TooManyLearners
                | Etcd::UnsafeReconfiguration { .. }
                | Etcd::NotLeader { .. }
        )
    }

    /// Whether a member did not respond, so that its state is unknown.
    pub fn is_member_unresponsive(&self) -> bool {
        matches!(self, Self::Etcd(cetcd_cluster::Error::NotServing { .. }))
    }

    /// Whether this is only a lost race, which the next reconciliation resolves.
    pub fn is_race(&self) -> bool {
        matches!(self, Self::Conflict { .. })
    }
}

/// Unwraps a record that the plan relies on, or reports `what` as missing.
pub(crate) fn required<T>(value: Option<T>, what: &str) -> Result<T> {
    value.ok_or_else(|| Error::Missing { what: what.to_owned() })
}

/// Reports a conflict on `what` if a transaction's conditions failed.
pub(crate) fn require_committed(succeeded: bool, what: &str) -> Result<()> {
    if succeeded { Ok(()) } else { Err(Error::Conflict { what: what.to_owned() }) }
}
