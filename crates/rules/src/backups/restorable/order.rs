//! Compares snapshots with each other and with moments of the archive.

use cetcd_core::recorded::{
    backup::{
        Origin, Snapshot,
        timeline::{Point, TimelineSummary, is_fed_by_watch},
    },
    lineage::Branch,
};
use jiff::Timestamp;

use super::fork::Suspicion;

/// How a backup relates to the history that the owner wants. A restore of "latest" prefers the earlier variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    Wanted,
    /// It was written after a loss that the owner has not accepted.
    Fallen,
    /// It has writes that the owner decided against.
    Rejected,
}

/// The known facts about where a copy is in its instance's history.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryPosition<'a> {
    pub branch: Option<&'a Branch>,
    pub cluster_id: Option<u64>,
    pub revision: i64,
    /// Whether a restore replaced this data on purpose.
    pub is_replaced: bool,
    /// Whether a restore installed this data. It wins a tie, because a rollback can give other data the same position.
    pub is_source: bool,
    /// The Raft index, or 0 if it is unknown.
    pub index: u64,
    pub standing: Standing,
    pub suspicion: Suspicion,
    pub time: Timestamp,
}

impl<'a> HistoryPosition<'a> {
    pub fn of_snapshot(snapshot: &'a Snapshot) -> Option<Self> {
        let contents = snapshot.contents.as_ref()?;
        Some(Self {
            branch: snapshot.branch(),
            cluster_id: Some(contents.cluster_id),
            revision: contents.revision,
            is_replaced: matches!(snapshot.origin, Origin::BeforeRestore { .. }) && !snapshot.restore_abandoned,
            is_source: false,
            standing: Standing::Wanted,
            suspicion: Suspicion::None,
            index: contents.position.as_ref().map_or(0, |position| position.index),
            time: snapshot.taken_at(),
        })
    }

    pub fn in_timeline(timeline: &'a TimelineSummary, Point { time, index, revision }: Point) -> Self {
        let (branch, cluster_id) = (timeline.branch.as_ref(), timeline.cluster_id);
        let index = if is_fed_by_watch(&timeline.id) { 0 } else { index };
        let (standing, suspicion) = (Standing::Wanted, Suspicion::None);
        Self { branch, cluster_id, revision, is_replaced: false, is_source: false, standing, suspicion, index, time }
    }

    pub fn is_same_branch(&self, other: &Self) -> bool {
        self.branch.zip(other.branch).is_some_and(|(own, other)| own.id == other.id)
    }

    pub fn is_in_later_branch(&self, other: &Self) -> bool {
        self.branch.zip(other.branch).is_some_and(|(own, other)| own.id != other.id && own.number > other.number)
    }

    /// Whether this backup has newer writes than `other`, although `other` is in a later branch. Accepting a loss starts
    /// a branch without changing the Raft log, so the indexes of both branches can be compared.
    pub fn has_overtaken(&self, other: &Self) -> bool {
        let follows_loss = self.branch.is_some_and(|branch| branch.loss.is_some());
        let is_accepted = follows_loss && self.standing == Standing::Wanted && other.is_in_later_branch(self);
        is_accepted && self.is_further_than(other)
    }

    /// Whether this rejected timeline has grown since `other` was stored in a later branch. An archiver stores the new
    /// branch's writes in its old timeline until it is given a new one.
    pub fn has_continued_past(&self, other: &Self) -> bool {
        let is_rejected = self.standing == Standing::Rejected && other.is_in_later_branch(self);
        is_rejected && self.time > other.time && self.is_further_than(other)
    }

    fn is_further_than(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id && self.index > other.index && self.revision > other.revision
    }

    /// Whether this copy has, or may have, newer data than `other`.
    pub fn is_after(&self, other: &Self) -> bool {
        if self.is_same_branch(other) && self.index > 0 && other.index > 0 {
            // The archive's revision is only a lower bound, but its index is exact.
            return (self.index, self.is_source) > (other.index, other.is_source);
        }
        match (self.branch, other.branch) {
            (Some(own), Some(their)) if own.id != their.id && own.number != their.number => own.number > their.number,
            (Some(_), Some(_)) => (self.revision, self.is_source) > (other.revision, other.is_source),
            // A timeline whose bases are all gone.
            _ if self.cluster_id.is_none() => self.revision > other.revision || self.time > other.time,
            (Some(_), None) if self.cluster_id != other.cluster_id => true,
            (None, Some(_)) if self.cluster_id != other.cluster_id => false,
            _ if self.cluster_id == other.cluster_id => self.revision > other.revision,
            // Earlier releases stored nothing else that orders two clusters.
            _ => self.time > other.time,
        }
    }
}
