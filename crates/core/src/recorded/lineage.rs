//! Which history a cluster or a backup has. See `docs/design/backups.md#lineage`.
//!
//! The status records the cluster's [`Branch`], and each backup carries a copy of that record. [`detection`] notices a
//! rollback, and [`ancestry`] has the owner's choices between branches.

pub mod ancestry;
pub mod derived;
pub mod detection;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use self::detection::Fall;
use crate::Status;

/// Each incarnation of the store has its own range of branch numbers. Its branches thus sort after those of earlier
/// incarnations, even if it has no record of them.
const NUMBERS_PER_INCARNATION: u64 = 1_000_000;

/// One history of an instance, in which revisions only rise.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "derived::Label")]
pub struct Branch {
    /// Later branches have higher numbers.
    pub number: u64,
    /// Equal for two copies of the same history.
    pub id: String,
    /// The ID of its etcd cluster.
    pub cluster_id: u64,
    /// The incarnation of the store that started it.
    pub incarnation: u64,
    /// The loss that it follows, if the owner had not accepted that when it began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Box<Loss>>,
    /// Set in a snapshot that was taken between a rollback and its report: the later branch that the cluster lacked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outdated_by: Option<Box<Self>>,
}

/// One rollback.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// Its ID. A forced recovery starts another branch with the same loss.
    pub id: String,
    /// The last branch without a loss that the status had.
    pub parent: Branch,
    /// The cluster's revision when the rollback was noticed, or 0 if that is unknown.
    pub revision: i64,
}

impl Branch {
    /// The branch that has the lost writes, or this one if it follows no loss.
    pub fn before_loss(&self) -> &Self {
        self.loss.as_ref().map_or(self, |loss| &loss.parent)
    }

    /// Whether it was written after `loss`, and before that was accepted.
    pub fn follows(&self, loss: &Loss) -> bool {
        self.loss.as_ref().is_some_and(|own| own.id == loss.id)
    }

    /// Raises its number above those of the other `known` branches.
    #[must_use]
    pub fn numbered_after<'a>(self, known: impl IntoIterator<Item = &'a Self>) -> Self {
        let numbers = known.into_iter().map(|other| other.number.saturating_add(u64::from(other.id != self.id)));
        Self { number: numbers.fold(self.number, u64::max), ..self }
    }
}

/// The reason for a new branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForkReason {
    /// A restore has made another cluster, or the owner has attached one.
    NewCluster,
    /// A forced recovery may have dropped writes.
    Recovery,
    /// The cluster has lost writes.
    Fall,
    /// The owner continues without those writes.
    Acceptance,
    /// A reported loss is withdrawn: it belonged to a migration's source and not to this cluster, or only the backups
    /// of an abandoned host had suggested it.
    Dismissal,
}

impl ForkReason {
    /// Returns `None` if `next` has the same history as the status `before` it.
    pub fn between(before: &Status, next: &Status) -> Option<Self> {
        let falls =
            |status: &Status| status.has_lost_history().then(|| status.history.fall.as_ref().map_or(0, Fall::repeats));
        let recovered_at = |status: &Status| status.recovered.as_ref().map(|recovered| recovered.at);

        // A recovery's bump changes the cluster ID too.
        if recovered_at(next) != recovered_at(before) {
            Some(Self::Recovery)
        } else if next.cluster_id != before.cluster_id {
            (before.cluster_id.is_some() || next.restore.in_progress().is_some()).then_some(Self::NewCluster)
        } else if falls(next) > falls(before) {
            Some(Self::Fall)
        } else if next.history.accepted > before.history.accepted {
            Some(if next.has_lost_history() { Self::Fall } else { Self::Acceptance })
        } else {
            (before.branch()?.loss.is_some() && !next.has_lost_history()).then_some(Self::Dismissal)
        }
    }

    /// Records the new branch in `next`. Its ID is random, because two boots of one disk image agree in everything
    /// else.
    pub fn record(self, before: &Status, next: &mut Status, random: &str, incarnation: u64, known: &[Branch]) {
        let Some(cluster_id) = next.cluster_id else { return };
        let parent = before.branch().unwrap_or_default();
        let mut branch = Branch {
            number: incarnation.saturating_add(1).saturating_mul(NUMBERS_PER_INCARNATION),
            id: format!("{cluster_id:x}-{random}"),
            cluster_id,
            incarnation,
            ..Branch::default()
        };

        match self {
            Self::Recovery => branch.loss.clone_from(&parent.loss),
            Self::Fall => {
                let revision = next.history.fall.as_ref().map_or(0, Fall::noticed_revision);
                let parent = parent.before_loss().clone();
                branch.loss = Some(Box::new(Loss { id: random.to_owned(), parent, revision }));
            }
            Self::NewCluster | Self::Acceptance => {}
            Self::Dismissal => branch.id.clone_from(&parent.before_loss().id),
        }
        next.recorded_branch = Some(Box::new(branch.numbered_after(known.iter().chain([&parent]))));
    }
}

impl Status {
    /// The cluster's branch, or `None` if there is no cluster yet.
    pub fn branch(&self) -> Option<Branch> {
        self.recorded_branch.as_deref().cloned().or_else(|| derived::unrecorded_branch(self))
    }

    /// After a rollback that the owner has not accepted: the last revision that the cluster may share with its earlier
    /// history.
    pub fn revision_before_rollback(&self) -> Option<i64> {
        self.has_lost_history().then(|| self.history.fall.as_ref().map_or(0, Fall::last_shared_revision))
    }

    /// Whether the cluster has the history `branch`.
    pub fn is_on_branch(&self, branch: Option<&Branch>) -> bool {
        self.branch().zip(branch).is_some_and(|(own, other)| own.id == other.id)
    }
}
