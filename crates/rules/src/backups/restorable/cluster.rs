//! The facts about a cluster that decide which of its backups is the newest.

use cetcd_core::{
    Instance, Status,
    recorded::{
        lineage::{
            Loss,
            ancestry::{Ancestry, LastLoss},
            derived,
            detection::Fall,
        },
        recovery::QuorumState,
    },
    report::condition::ConditionKind,
};
use jiff::Timestamp;

/// Whether the cluster still has its newest data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The cluster has its newest data, or is hibernated.
    Serving,
    /// It serves, but has lost writes that it had.
    RolledBack,
    /// It is down.
    Lost,
    /// The instance does not exist any more.
    Deleted,
}

impl State {
    /// Whether the cluster takes no more writes, so that its archive can catch up with it.
    pub fn is_down(self) -> bool {
        matches!(self, Self::Lost | Self::Deleted)
    }
}

/// The last known facts about the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// Its state.
    pub state: State,
    /// Whether it serves its newest data, so that a snapshot of that data can be taken.
    pub is_live: bool,
    /// Its ID and the highest revision that it was seen at.
    pub seen: Option<(u64, i64)>,
    /// The last rollback, until the owner has accepted it.
    pub fallen: Option<Box<Loss>>,
    /// The evidence of that rollback.
    pub fall: Option<Fall>,
    /// The number of losses that the owner has accepted.
    pub accepted: u64,
    /// The owner's decisions. [`Cluster::with_ancestry`] adds them.
    pub ancestry: Ancestry,
    /// The revision at which it was hibernated, until it serves again.
    pub final_revision: Option<i64>,
    /// The intact database of a damaged member, until it is stored as a snapshot: the member and its revision.
    pub unsaved: Option<(u32, i64)>,
    /// The ID of the cluster that an unfinished restore is replacing.
    pub being_replaced: Option<u64>,
    /// The quarantined data of a deleted instance.
    pub kept_copy: Option<KeptCopy>,
}

/// The quarantined data of a deleted instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptCopy {
    /// Where it is.
    pub place: String,
    /// Set while a snapshot is to be made of it: the error of the last attempt, or empty before that.
    pub snapshot_error: Option<String>,
}

impl Cluster {
    /// A cluster of which only the state is known.
    pub fn new(state: State) -> Self {
        Self {
            state,
            is_live: state == State::Serving,
            seen: None,
            fallen: None,
            fall: None,
            accepted: 0,
            ancestry: Ancestry::default(),
            final_revision: None,
            unsaved: None,
            being_replaced: None,
            kept_copy: None,
        }
    }

    /// Adds the owner's decisions, and the last loss of a deleted instance.
    #[must_use]
    pub fn with_ancestry(mut self, ancestry: Ancestry) -> Self {
        if let Some(LastLoss { branch, loss, fall }) =
            ancestry.last_loss.clone().filter(|_| self.state == State::Deleted)
        {
            self.fallen = loss.or_else(|| derived::branch_from_derived_id(0, &branch).loss);
            self.fall = fall;
        }
        Self { ancestry, ..self }
    }

    /// Reads the facts from the records. `instance` is absent if it was deleted.
    pub fn from_records(instance: Option<&Instance>, status: &Status) -> Self {
        let Some(instance) = instance else { return Self::new(State::Deleted) };
        let fallen = status.cluster_id.filter(|_| status.has_lost_history());
        let is_attached = !instance.spec.hosting.is_hosted();
        let fails = |kind| status.conditions.iter().any(|one| one.kind == kind && !one.holds);
        let lacks_quorum = fails(ConditionKind::Quorum) || (is_attached && fails(ConditionKind::ClusterAccessible));
        let is_replaced =
            instance.spec.requests.deleting || status.restore.in_progress().is_some_and(|one| one.committed);
        let runs = status.cluster_id.is_some() && !status.is_dormant() && !is_replaced;
        let serving = Self {
            is_live: runs && fallen.is_none() && !lacks_quorum,
            fallen: fallen.and_then(|_| status.branch()?.loss),
            fall: fallen.and(status.history.fall.clone()),
            accepted: instance.spec.requests.rebuilds_accepted,
            being_replaced: status.restore.in_progress().and_then(|begun| begun.replaced.cluster_id),
            ..Self::new(if fallen.is_some() { State::RolledBack } else { State::Serving })
        };
        // An attached cluster may only be unreachable. Without an archive, no backup depends on the difference.
        if is_attached && instance.spec.meta.archive_days.is_none() {
            return serving;
        }
        let is_down = status.quorum != QuorumState::Held
            || status.halt.is_some()
            || (lacks_quorum && status.cluster_id.is_some() && !status.is_expected_down());
        Self {
            state: if is_down { State::Lost } else { serving.state },
            is_live: serving.is_live && !is_down,
            seen: status.cluster_id.map(|id| (id, status.history.highest.max(status.revision))),
            final_revision: status.final_revision,
            unsaved: status
                .database_to_salvage()
                .filter(|found| found.snapshot.is_none())
                .map(|found| (found.ordinal, found.end.revision)),
            ..serving
        }
    }
}

/// Whether the cluster went down after `flushed_at`. An archiver's report from before then may lack the last writes.
pub fn predates_loss(flushed_at: Option<Timestamp>, instance: &Instance, status: &Status, now: Timestamp) -> bool {
    let kinds = [ConditionKind::Quorum, ConditionKind::ClusterAccessible];
    let failing = status.conditions.iter().filter(|one| !one.holds && kinds.contains(&one.kind));
    let lost_at = status.quorum.loss().map(|loss| loss.since).or_else(|| failing.map(|one| one.since).max());
    // After the clock was set back, no report could reach that time.
    lost_at.is_some_and(|at| at <= now && flushed_at < Some(at))
        && Cluster::from_records(Some(instance), status).state == State::Lost
}
