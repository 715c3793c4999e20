//! The history of a cluster that cetcd hosts. Its members keep their IDs when their disks are rolled back, and cetcd's own
//! operations may lower the revision. See `docs/design/backups.md#lineage`.

#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{ArchivedSpan, Evidence, Fall, Fingerprint, History, Reading};
use crate::{Instance, Status, base::clock::has_elapsed, recorded::backup::Snapshot};

/// How often a rising revision causes a write of the status. Thousands of busy instances share one store.
const STORE_INTERVAL: SignedDuration = SignedDuration::from_mins(15);
/// How far back the writes of a revision are read. etcd reads every later revision to serve a watch from an old one,
/// and blocks writes meanwhile.
const MAX_WATCHED_REVISIONS: i64 = 10_000;
/// Bounds the size of a [`Fall`]. The lowest ends are dropped.
const MAX_LOST_ENDS: usize = 64;

/// The part of a [`History`] that only a hosted cluster has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hosted {
    /// A restore or a recovery's bump changes it.
    pub cluster_id: u64,
    /// The end of the last forced recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovered_at: Option<Timestamp>,
    /// Whether a forced recovery or a repair may drop writes. The history begins again afterwards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_interrupted: bool,
    /// When the fall was noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fell_at: Option<Timestamp>,
    /// The cluster of the newest branch in the backups, if it was created by a restore of which the store has no
    /// record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_cluster: Option<u64>,
}

/// Whether no operation of cetcd has ever lowered the cluster's revision, so that all earlier backups count.
fn has_one_history(status: &Status) -> bool {
    status.observed_generation > 0
        && status.restored.is_none()
        && status.restore.in_progress().is_none()
        && status.recovered.is_none()
        && status.migration.is_none()
        && status.quarantined.is_empty()
}

fn may_drop_writes(status: &Status) -> bool {
    status.quorum.recovery().is_some() || !status.differences.is_empty()
}

impl History {
    /// Whether this is the history of a hosted cluster outside a migration.
    pub fn is_hosted(&self) -> bool {
        self.hosted.is_some()
    }

    /// The cluster that has replaced the recorded one, if only the backups show that.
    pub fn later_cluster(&self) -> Option<u64> {
        self.hosted?.later_cluster
    }

    /// The value of `Requests::rebuilds_accepted` that accepts the present fall.
    pub fn next_acceptance(&self) -> u64 {
        self.accepted.saturating_add(1)
    }

    /// Whether the owner has accepted a loss that this history still has.
    pub fn is_accepted(&self, instance: &Instance) -> bool {
        instance.spec.requests.rebuilds_accepted > self.accepted
    }

    /// Forgets the revisions that were seen, and the fall. The backups are then compared with the cluster again.
    pub fn forget_revisions(&mut self) {
        (self.highest, self.fall) = (0, None);
    }

    /// Begins a new history if the owner or cetcd has replaced the old one, and adds the revisions of the backups. Returns
    /// whether the members' revisions can be judged now. `sees_difference` is true if the members' data may differ.
    pub fn prepare_for_check(
        &mut self,
        instance: &Instance,
        status: &Status,
        sees_difference: bool,
        evidence: &Evidence<'_>,
        now: Timestamp,
    ) -> bool {
        let Some(cluster_id) = status.cluster_id else { return false };
        let (accepted, is_interrupted) =
            (instance.spec.requests.rebuilds_accepted, may_drop_writes(status) || sees_difference);
        let is_continued = |id: u64| id == cluster_id || Some(id) == status.cluster_before_bump();
        let same = self.hosted.filter(|known| is_continued(known.cluster_id) && accepted == self.accepted);
        let recovered_at = status.recovered.as_ref().map(|recovered| recovered.at);
        let branch = status.branch().map(|branch| branch.id);
        if same.is_none_or(|known| known.recovered_at != recovered_at || (known.is_interrupted && !is_interrupted)) {
            // The clock may have been set back since a backup.
            let times = evidence.snapshots.iter().map(|snapshot| snapshot.taken_at());
            let end = times.chain(evidence.archive.iter().flat_map(|span| [span.from, span.to])).chain([now]).max();
            let has_forked = match self.hosted {
                Some(known) => (known.cluster_id, known.recovered_at) != (cluster_id, recovered_at),
                None => has_one_history(status),
            };
            *self = Self {
                accepted,
                began_within: branch.clone().filter(|_| !has_forked),
                began_at: end.filter(|_| self.is_hosted() || !has_one_history(status)),
                // A recovery or a repair does not bring back what was lost before it.
                fall: same.and(self.fall.take()),
                ..self.kept_after_migration()
            };
        }
        let fell_at = self.fall.as_ref().and(same.and_then(|known| known.fell_at));
        let later_cluster = evidence.lost_branch.map(|later| later.cluster_id).filter(|id| *id != cluster_id);
        self.hosted = Some(Hosted { cluster_id, recovered_at, is_interrupted, fell_at, later_cluster });
        let is_restoring = status.restore.in_progress().is_some_and(|begun| !begun.is_reversible());
        // The evidence is for the branch that an acceptance is about to end.
        if is_interrupted || is_restoring || status.history.is_accepted(instance) {
            return false;
        }

        // Earlier releases did not record whether a history began within its branch.
        if self.began_within != branch && (status.recorded_branch.is_some() || self.began_at.is_none()) {
            self.highest = self.highest.max(evidence.reached);
        }
        let own = self.own_snapshots(instance, &evidence.snapshots);
        let archived = evidence.archive.iter().filter(|span| Some(span.from) > self.began_at).map(|span| span.revision);
        self.highest = own.iter().map(|(revision, _)| *revision).chain(archived).fold(self.highest, i64::max);
        if let Some(fall) = self.fall.as_mut().filter(|fall| !fall.lacks_branch) {
            fall.add_earlier_snapshots(own.into_iter().filter(|(_, snapshot)| Some(snapshot.taken_at()) < fell_at));
        }
        true
    }

    /// Records when a fall was first seen. Call it after [`Self::add_revision`] and [`Self::compare`].
    pub fn record_fall_time(&mut self, now: Timestamp) {
        let Some(fall) = &mut self.fall else { return };
        let at = self.hosted.as_mut().map_or(now, |hosted| *hosted.fell_at.get_or_insert(now));
        fall.noticed_at.get_or_insert(at);
    }

    /// The highest end in `archive` that may still be from after the fall.
    pub fn highest_doubtful_span_end(&self, archive: &[ArchivedSpan]) -> Option<i64> {
        self.fall.as_ref()?.doubtful_ends(archive).max()
    }

    /// Compares those ends with a `revision` that was read after them. Unlike their times, this needs no clock.
    pub fn compare_span_ends(&mut self, archive: &[ArchivedSpan], revision: i64) {
        let Some(fall) = &mut self.fall else { return };
        let (lost, reached): (Vec<i64>, Vec<i64>) = fall.doubtful_ends(archive).partition(|end| *end > revision);
        fall.has_reached_an_end |= !reached.is_empty();
        fall.lost_ends.extend(lost);
        while fall.lost_ends.len() > MAX_LOST_ENDS {
            fall.lost_ends.pop_first();
        }
    }

    /// Whether both belong to one history, so that a reading for the one is valid for the other.
    pub fn is_same_history(&self, other: &Self) -> bool {
        (self.hosted, self.accepted, self.began_at) == (other.hosted, other.accepted, other.began_at)
    }

    /// The fingerprints that a hosted cluster is compared with, and the revisions whose writes are cheap to read.
    pub fn fingerprints(&self, instance: &Instance, snapshots: &[&Snapshot]) -> (Vec<Fingerprint>, Vec<i64>) {
        let mut revisions = self.revisions_to_compare(instance, snapshots);
        revisions.retain(|revision| self.highest.saturating_sub(*revision) <= MAX_WATCHED_REVISIONS);
        (self.fingerprints_to_compare(instance, snapshots).into_iter().cloned().collect(), revisions)
    }

    /// A substitute reading for the case that only the revision could be checked.
    pub fn revision_only_reading(&self) -> Reading {
        Reading { revision: self.highest, has_more: true, ..Reading::default() }
    }

    /// Whether `seen` differs enough from this stored history to be worth a write of the status.
    pub fn is_outdated_by(&self, seen: &Self, instance: &Instance, snapshots: &[&Snapshot], now: Timestamp) -> bool {
        let is_due =
            self.stored_at.is_none_or(|at| has_elapsed(at, STORE_INTERVAL, now)) || seen.highest / 2 >= self.highest;
        !self.is_same_history(seen)
            || self.fall != seen.fall
            || (is_due && seen.highest > self.highest)
            || (self.awaits_comparison(instance, snapshots) && !seen.awaits_comparison(instance, snapshots))
    }

    /// The history to store at `now`.
    #[must_use]
    pub fn with_stored_at(&self, now: Timestamp) -> Self {
        Self { stored_at: Some(now), ..self.clone() }
    }

    /// A value that changes whenever suspended retention or a waiting snapshot may be able to continue.
    pub fn retention_state(&self) -> impl PartialEq + use<> {
        (self.hosted, self.accepted, self.compared_snapshot, self.compared_revision(), self.fall.is_some())
    }
}

impl Fall {
    pub(super) fn new(from: i64, to: i64, snapshot: Option<String>) -> Self {
        Self { from, to, snapshot, ..Self::default() }
    }

    pub(crate) fn repeats(&self) -> u32 {
        self.repeats
    }

    fn doubtful_ends(&self, archive: &[ArchivedSpan]) -> impl Iterator<Item = i64> {
        let ends = archive.iter().filter(|span| span.is_before_loss).map(|span| span.revision);
        ends.filter(|end| *end > self.to && !self.has_lost_end(*end))
    }

    /// Whether a span of the archive that ends at `revision` was shown to have the lost history.
    pub fn has_lost_end(&self, revision: i64) -> bool {
        self.lost_ends.contains(&revision)
    }

    /// Whether the cluster had reached the end of a span of the earlier branch before the two were compared.
    pub fn has_reached_an_end(&self) -> bool {
        self.has_reached_an_end
    }

    /// The cluster's revision when the fall was noticed.
    pub fn noticed_revision(&self) -> i64 {
        self.to
    }

    /// Compares the cluster's revision when the fall was noticed with the revision that it lost. The result is `Less`
    /// unless clients had already written past the loss.
    pub fn compare_noticed_to_lost(&self) -> Ordering {
        self.to.cmp(&self.from)
    }

    /// Whether the fall is known to have been noticed at or before `time`.
    pub fn was_noticed_by(&self, time: Timestamp) -> bool {
        self.noticed_at.is_some_and(|at| at <= time)
    }

    /// The good snapshot with the newest of the lost writes.
    pub fn snapshot(&self) -> Option<&str> {
        self.snapshot.as_deref()
    }

    /// Whether a backup with this revision has some of the lost writes. If the cluster's revision had caught up before
    /// the fall was noticed, the backup may belong to the new history instead.
    pub fn has_lost_writes_at(&self, revision: i64) -> bool {
        self.lacks_branch || (self.to < self.from && self.to < revision)
    }

    /// The highest revision that the cluster may share with its earlier history.
    pub fn last_shared_revision(&self) -> i64 {
        self.to.min(self.from.saturating_sub(1))
    }

    /// Whether a snapshot of the earlier branch was taken after the loss, but before cetcd noticed it.
    pub fn precedes(&self, snapshot: &Snapshot) -> bool {
        let is_past = snapshot.contents.as_ref().is_some_and(|all| all.revision > self.from && all.revision <= self.to);
        is_past && !snapshot.rebuilt && self.snapshot() != Some(&snapshot.name)
    }

    /// Adds snapshots from before the fall. After a rollback of the store, they are found in storage one by one.
    fn add_earlier_snapshots<'a>(&mut self, earlier: impl Iterator<Item = (i64, &'a Snapshot)>) {
        let good = earlier.filter(|(revision, one)| self.has_lost_writes_at(*revision) && one.is_good());
        if let Some((revision, snapshot)) = good.max_by_key(|(revision, one)| (*revision, one.taken_at())) {
            self.from = self.from.max(revision);
            self.snapshot = Some(snapshot.name.clone());
        }
    }
}
