//! The owner's decisions about which data an instance continues from. See `docs/design/backups.md#rejected-data`.

use serde::{Deserialize, Serialize};

use super::{Branch, Loss, detection::Fall};
use crate::{
    Instance, Status,
    desired::instance::Moment,
    recorded::{
        backup::{Snapshot, timeline::is_fed_by_watch},
        deletion::UnsavedData,
    },
};

/// Older decisions are dropped. They matter only if every later backup is gone.
const MAX_DECISIONS: usize = 64;

/// The decisions for one instance. They are kept in the store and beside the snapshots, and outlive the instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ancestry {
    /// Oldest first.
    decisions: Vec<Decision>,
    /// The loss that the owner had not accepted when the instance was deleted or detached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_loss: Option<LastLoss>,
    /// The newest data of the deleted instance, if its deletion could store no snapshot of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsaved: Option<UnsavedData>,
}

/// A loss of writes whose status was deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLoss {
    /// The ID of the branch that began with it.
    pub branch: String,
    /// Its record, unless an earlier release wrote this.
    pub loss: Option<Box<Loss>>,
    /// The evidence.
    pub fall: Option<Fall>,
}

/// One decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The incarnation of the store. It orders the decisions of different hosts.
    pub incarnation: u64,
    /// The history that was chosen.
    pub branch: Branch,
    /// The earlier data that belongs to that history.
    pub kept: Kept,
}

/// The data that a decision keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kept {
    /// A restore in place keeps the data up to its source.
    Source(Box<Source>),
    /// An accepted loss keeps the data up to this revision.
    Revision(i64),
    /// A superseded host keeps its own cluster, and abandons those that other hosts have restored since.
    Cluster {
        /// The incarnation of the superseded store.
        since: u64,
        /// The number of the branch that this store had. Earlier releases did not record it.
        head: Option<u64>,
    },
}

/// The data that a restore installed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Its branch, unless it was imported or an earlier release stored it.
    pub branch: Option<Branch>,
    /// Its revision.
    pub revision: i64,
    /// Its Raft index, or 0 if that is unknown.
    pub index: u64,
    /// The object of its snapshot.
    pub object: String,
    /// The moment of the archive that the snapshot was built from.
    pub moment: Option<Moment>,
    /// Whether the cluster that it replaced was still serving.
    #[serde(default)]
    pub was_serving: bool,
}

impl Source {
    /// Returns `None` if the snapshot has no contents.
    pub fn from_snapshot(snapshot: &Snapshot, moment: Option<&Moment>) -> Option<Self> {
        let contents = snapshot.contents.as_ref()?;
        // A moment that is given as a revision may end before its index.
        let exact = moment.filter(|moment| !is_fed_by_watch(&moment.timeline) && moment.revision.is_none());
        Some(Self {
            branch: snapshot.branch().cloned(),
            revision: contents.revision,
            index: exact.map(|moment| moment.index).or(contents.position.as_ref().map(|at| at.index)).unwrap_or(0),
            object: snapshot.object.clone(),
            moment: moment.cloned(),
            was_serving: false,
        })
    }

    fn lacks_data_at(&self, branch: Option<&Branch>, revision: i64, index: u64) -> bool {
        let own = self.branch.as_ref();
        let [number, own_number] = [branch, own].map(|one| one.map_or(0, |one| one.number));
        if branch.map(|one| &one.id) != own.map(|one| &one.id) {
            return number >= own_number;
        }
        // A change of users or leases raises only the index.
        number > own_number || revision > self.revision || (self.index > 0 && index > self.index)
    }
}

impl Decision {
    /// The acceptance of the present loss, if the status has one. `known` has the branches of all copies.
    pub fn accept_loss(status: &Status, known: &[Branch], incarnation: u64) -> Option<Self> {
        let kept = Kept::Revision(status.history.fall.as_ref()?.last_shared_revision());
        Some(Self { incarnation, branch: status.branch()?.numbered_after(known), kept })
    }

    /// The choice of a superseded host's cluster. Its store has the incarnation `since`, and the other host's `incarnation`.
    pub fn keep_superseded_cluster(status: &Status, known: &[Branch], [since, incarnation]: [u64; 2]) -> Option<Self> {
        let head = status.branch()?.before_loss().clone();
        let own = known.iter().filter(|one| one.cluster_id == head.cluster_id);
        let branch = own.chain([&head]).min_by_key(|one| one.number)?.clone();
        Some(Self { incarnation, branch, kept: Kept::Cluster { since, head: Some(head.number) } })
    }

    /// Whether `branch` is the chosen history or a later one.
    fn leads_to(&self, branch: Option<&Branch>) -> bool {
        let Branch { number, id, loss, .. } = &self.branch;
        branch.is_some_and(|one| one.number > *number || one.id == *id || loss.iter().any(|loss| one.follows(loss)))
    }

    fn abandons(&self, branch: Option<&Branch>) -> bool {
        let Branch { number, cluster_id, .. } = self.branch;
        self.keeps_cluster() && branch.is_some_and(|other| other.number >= number && other.cluster_id != cluster_id)
    }

    /// Whether this decision kept an old disk image rather than a superseded host. A different host would begin by
    /// recovering the store and restoring a cluster that is down. Any other first decision shows that this host itself
    /// kept running.
    fn keeps_old_disk_image(&self, all: &[Self]) -> bool {
        let Kept::Cluster { since, head: Some(head) } = self.kept else { return false };
        let mut meanwhile = all.iter().filter(|other| (since..=self.incarnation).contains(&other.incarnation));
        let first = meanwhile.find(|other| other.branch.number > head && !other.keeps_cluster());
        first.is_some_and(|first| first.incarnation == since || first.source().is_none_or(|source| source.was_serving))
    }

    fn keeps_cluster(&self) -> bool {
        matches!(self.kept, Kept::Cluster { .. })
    }

    fn source(&self) -> Option<&Source> {
        if let Kept::Source(source) = &self.kept { Some(source) } else { None }
    }
}

impl Ancestry {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a decision, unless it is known.
    pub fn add(&mut self, decision: Decision) {
        if !self.decisions.contains(&decision) {
            self.decisions.push(decision);
            self.decisions
                .sort_by_key(|one| (one.incarnation, one.keeps_cluster(), one.branch.number, one.branch.id.clone()));
            self.decisions.drain(..self.decisions.len().saturating_sub(MAX_DECISIONS));
        }
    }

    /// Adds the decisions of another copy. Either may be the older one.
    pub fn merge(&mut self, other: &Self) {
        for decision in &other.decisions {
            self.add(decision.clone());
        }
        self.last_loss = self.last_loss.take().or_else(|| other.last_loss.clone());
        let copies = self.unsaved.take().into_iter().chain(other.unsaved.clone());
        self.unsaved =
            copies.rev().max_by_key(|one| (one.branch, one.end.map(|end| end.index), one.stored_as.is_some()));
    }

    /// The branches that the decisions chose. They may have no copy yet.
    pub fn branches(&self) -> impl Iterator<Item = &Branch> {
        self.decisions.iter().map(|decision| &decision.branch)
    }

    /// The restored data that the instance descends from, newest first.
    pub fn sources(&self) -> impl Iterator<Item = &Source> {
        self.decisions_in_force().filter_map(Decision::source)
    }

    /// Whether a copy has writes that the owner decided against. `index` is 0 if it is unknown.
    pub fn rejects(&self, branch: Option<&Branch>, revision: i64, index: u64) -> bool {
        self.decisions_applying_to(branch).any(|decision| match &decision.kept {
            Kept::Source(source) => source.lacks_data_at(branch, revision, index),
            Kept::Revision(last) => {
                let parent = decision.branch.before_loss();
                revision > *last || branch.is_some_and(|one| one.number > parent.number && one.id != parent.id)
            }
            Kept::Cluster { .. } => decision.abandons(branch),
        })
    }

    /// Whether a branch belongs to an abandoned host. Its revisions say nothing about this host's cluster.
    pub fn abandons(&self, branch: Option<&Branch>) -> bool {
        self.decisions_applying_to(branch).any(|decision| decision.abandons(branch))
    }

    /// The newest branch that began after `head`, among the decisions and the `known` ones. Those of a superseded or an
    /// abandoned host do not count.
    pub fn newest_later_branch<'a>(
        &'a self,
        head: &Branch,
        known: impl IntoIterator<Item = &'a Branch>,
    ) -> Option<&'a Branch> {
        let later = self.branches().chain(known).filter(|one| one.number > head.number);
        let counted = later.filter(|one| one.incarnation >= head.incarnation && !self.abandons(Some(one)));
        counted.max_by_key(|one| one.number).filter(|newest| newest.id != head.id)
    }

    /// The branch for a new snapshot. It follows all `known` ones, unless the cluster may have been rolled back.
    pub fn branch_for_new_snapshot(&self, instance: &Instance, status: &Status, known: &[Branch]) -> Option<Branch> {
        let head = status.branch()?;
        // The hosted members of a migration still have the data that its source has lost.
        let head = if instance.spec.requests.migration.is_some() { head.before_loss().clone() } else { head };
        Some(match self.newest_later_branch(&head, known).filter(|_| instance.spec.attachment().is_none()).cloned() {
            Some(later) => Branch { outdated_by: Some(Box::new(later)), ..head },
            None => head.numbered_after(known),
        })
    }

    /// Whether a snapshot was taken between a rollback and its report, and the owner has made no decision since.
    pub fn is_undecided(&self, branch: &Branch) -> bool {
        let Some(later) = branch.outdated_by.as_deref() else { return false };
        self.newest_later_branch(branch, [later]) == Some(later)
    }

    /// The decisions that apply to the copies of `branch`.
    fn decisions_applying_to(&self, branch: Option<&Branch>) -> impl Iterator<Item = &Decision> {
        self.decisions_in_force().take_while(move |decision| decision.keeps_cluster() || !decision.leads_to(branch))
    }

    /// The decisions that no later one has reversed, newest first.
    ///
    /// The walk goes back in time and tracks `origin`, the branch that the next decision in force continued from. An
    /// earlier decision was reversed if `origin` does not descend from the history that it chose. A decision to keep a
    /// superseded host's cluster also cancels the decisions that other hosts made after that host's incarnation.
    fn decisions_in_force(&self) -> impl Iterator<Item = &Decision> {
        // The branch that the next decision in force continued from.
        let mut origin = None::<Option<&Branch>>;
        let mut last_incarnation = u64::MAX;
        self.decisions.iter().rev().filter(move |&decision| {
            let is_reversed = origin.is_some_and(|origin| {
                if decision.keeps_cluster() { decision.abandons(origin) } else { !decision.leads_to(origin) }
            });
            let is_abandoned = (decision.incarnation, decision.keeps_cluster()) > (last_incarnation, false);
            if is_reversed || is_abandoned || decision.keeps_old_disk_image(&self.decisions) {
                return false;
            }

            match &decision.kept {
                Kept::Source(source) => origin = Some(source.branch.as_ref()),
                Kept::Revision(_) => origin = Some(Some(decision.branch.before_loss())),
                Kept::Cluster { since, .. } => last_incarnation = *since,
            }
            true
        })
    }
}
