//! Whether a cluster still has the writes that it had. A wiped or restored cluster keeps its ID, so only its
//! revision or its fingerprint shows the loss. See `docs/design/external-clusters.md#a-revision-that-falls`.

mod evidence;
mod hosted;
mod watched;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::{
    evidence::{ArchivedSpan, Evidence},
    watched::{Stretch, WatchReport},
};
use crate::{
    Instance, Status,
    base::clock::has_elapsed,
    recorded::{
        backup::Snapshot,
        fingerprint::{Fingerprint, Reading},
    },
    report::{
        condition::ConditionKind,
        finding::Finding,
        reason::{Fact, Reason},
    },
};

/// How often a rising revision is stored. A busy cluster would otherwise rewrite the status at every observation.
const STORE_INTERVAL: SignedDuration = SignedDuration::from_secs(60);
/// The revisions that a cluster has reached.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The highest known revision.
    pub highest: i64,
    /// The fall of the revision that the owner has not accepted yet. It stays when new writes raise the revision again.
    pub fall: Option<Fall>,
    /// Whether the source of a migration has stopped matching the hosted voters, and the owner has not accepted that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub diverged: bool,
    /// The objects of the snapshots that the cluster could not be shown to continue. Retention keeps them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<String>,
    stored_at: Option<Timestamp>,
    /// The value of `Requests::rebuilds_accepted` that this history began with.
    pub(super) accepted: u64,
    /// Snapshots up to this time belong to an earlier history.
    began_at: Option<Timestamp>,
    /// The ID of the branch within which this history began, as after a repair. Only times separate its copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    began_within: Option<String>,
    /// The cluster at the last comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    fingerprint: Option<Box<Fingerprint>>,
    /// The time of the newest snapshot at that comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    compared_snapshot: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosted: Option<hosted::Hosted>,
    /// The stretch that the archive's watch was recording at that comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    stretch: Option<Box<Stretch>>,
    /// The part of `unconfirmed` that the watch may still confirm.
    #[serde(skip_serializing_if = "Option::is_none")]
    doubt: Option<Box<watched::Doubt>>,
}

/// Evidence of a rollback: a linearizable read at a lower revision than an earlier one, or with another history.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fall {
    from: i64,
    to: i64,
    /// The good snapshot with the highest revision at that time.
    snapshot: Option<String>,
    /// When it was noticed. Only hosted clusters record this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    noticed_at: Option<Timestamp>,
    /// The last revisions of the archive's spans that the cluster was seen to be behind. Those spans have the lost history.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    lost_ends: BTreeSet<i64>,
    /// Whether the cluster had reached the end of another span of the earlier branch. That span may have either history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_reached_an_end: bool,
    /// Whether the cluster lacks a whole later branch. Revisions do not compare the two.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    lacks_branch: bool,
    /// How often the cluster was rolled back again since.
    #[serde(default)]
    repeats: u32,
}

impl History {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The history before an observation. It combines the stored one, the result of the `last` observation, the snapshots
    /// and the owner's acceptance.
    #[must_use]
    pub fn before_observation(
        &self,
        last: &Self,
        instance: &Instance,
        snapshots: &[&Snapshot],
        now: Timestamp,
    ) -> Self {
        let accepted = instance.spec.requests.rebuilds_accepted;
        if accepted != self.accepted {
            // The clock may have been set back since a snapshot.
            let began_at = snapshots.iter().map(|snapshot| snapshot.taken_at()).chain([now]).max();
            return Self { accepted, began_at, ..Self::default() };
        }
        let last = if last.accepted == accepted { last } else { self };
        let backed_up = self.own_snapshots(instance, snapshots).into_iter().map(|(revision, _)| revision);
        let existing = snapshots.iter().filter(|one| !one.deleting).map(|one| &one.object);
        let unconfirmed = existing.filter(|one| self.unconfirmed.contains(one) || last.unconfirmed.contains(one));
        let mut unconfirmed: Vec<String> = unconfirmed.cloned().collect();
        unconfirmed.sort();
        Self {
            unconfirmed,
            doubt: last.doubt.as_ref().or(self.doubt.as_ref()).cloned(),
            highest: backed_up.fold(self.highest.max(last.highest), i64::max),
            fall: self.fall.as_ref().or(last.fall.as_ref()).cloned(),
            ..self.clone()
        }
    }

    /// The part of the history that is kept when a migration finishes.
    #[must_use]
    pub fn kept_after_migration(&self) -> Self {
        Self { unconfirmed: self.unconfirmed.clone(), accepted: self.accepted, ..Self::default() }
    }

    /// Adds a revision that was read after everything that `highest` includes.
    pub fn add_revision(&mut self, revision: i64, instance: &Instance, snapshots: &[&Snapshot]) {
        if revision < self.highest && self.fall.is_none() {
            let own = self.own_snapshots(instance, snapshots).into_iter();
            let newer = own.filter(|(own, snapshot)| *own > revision && snapshot.is_good());
            let snapshot = newer.max_by_key(|(own, _)| *own).map(|(_, snapshot)| snapshot.name.clone());
            self.fall = Some(Fall::new(self.highest, revision, snapshot));
        }
        self.highest = self.highest.max(revision);
    }

    /// The revision that the cluster must have reached. After a fall, only the writes since then count.
    pub fn expected_revision(&self, evidence: &Evidence<'_>) -> i64 {
        self.fall
            .as_ref()
            .map_or(self.highest, |fall| fall.to.max(if evidence.follows_loss { evidence.reached } else { 0 }))
    }

    /// Like [`add_revision`](Self::add_revision), but also notices a second rollback, and one to an earlier branch.
    pub fn check_for_rollback(&mut self, revision: i64, instance: &Instance, evidence: &Evidence<'_>) {
        let is_behind = revision < self.expected_revision(evidence) || evidence.is_outdated;
        if let Some(fall) = self.fall.as_mut().filter(|_| is_behind) {
            fall.to = fall.to.min(revision);
            fall.repeats = fall.repeats.saturating_add(1);
        }

        self.add_revision(revision, instance, &evidence.snapshots);
        if evidence.is_outdated && self.fall.is_none() {
            self.fall = Some(Fall { lacks_branch: true, ..Fall::new(revision.saturating_add(1), revision, None) });
        }

        if let Some((fall, lost)) = self.fall.as_mut().zip(evidence.lost_branch) {
            let own = evidence.snapshots.iter().filter(|one| one.branch().is_some_and(|own| own.id == lost.id));
            let newest = own.filter(|one| one.is_good()).max_by_key(|one| one.sort_key());
            fall.snapshot = newest.map(|one| one.name.clone());
            fall.lacks_branch = true;
        }
    }

    /// Adds the finding of the archive's watch that the cluster lacks its earlier write at the revision `lost`.
    pub fn add_replaced_write(&mut self, lost: i64, instance: &Instance, snapshots: &[&Snapshot]) {
        let own = self.own_snapshots(instance, snapshots).into_iter();
        let earlier = own
            .filter(|(own, snapshot)| *own <= lost && snapshot.is_good() && !self.is_newer_than_comparison(snapshot));
        let snapshot = earlier.max_by_key(|(own, _)| *own).map(|(_, snapshot)| snapshot.name.clone());
        self.fall.get_or_insert(Fall::new(lost, lost, snapshot));
    }

    /// The revision of the last comparison, or 0.
    pub fn compared_revision(&self) -> i64 {
        self.fingerprint.as_ref().map_or(0, |fingerprint| fingerprint.revision)
    }

    /// Whether a snapshot was taken since the last comparison. It may be of another history than the earlier ones.
    pub fn awaits_comparison(&self, instance: &Instance, snapshots: &[&Snapshot]) -> bool {
        let can_compare = match self.hosted {
            Some(hosted) => !hosted.is_interrupted,
            None => !self.fingerprints_to_compare(instance, snapshots).is_empty(),
        };
        can_compare
            && self
                .own_snapshots(instance, snapshots)
                .iter()
                .any(|(_, snapshot)| self.is_newer_than_comparison(snapshot))
    }

    /// The revisions whose writes [`compare`](Self::compare) needs.
    pub fn revisions_to_compare(&self, instance: &Instance, snapshots: &[&Snapshot]) -> Vec<i64> {
        self.fingerprints_to_compare(instance, snapshots).iter().map(|fingerprint| fingerprint.revision).collect()
    }

    /// Adds a reading that was made after all of `snapshots`. See [`Reading::continues`] for `was_watched`.
    pub fn compare(&mut self, reading: &Reading, was_watched: bool, instance: &Instance, snapshots: &[&Snapshot]) {
        let is_hosted = self.is_hosted();
        let is_lost = |earlier: &Fingerprint| {
            if is_hosted { reading.lacks_writes_of(earlier) } else { reading.contradicts(earlier) }
        };
        let lost = self.fingerprints_to_compare(instance, snapshots).into_iter().filter(|earlier| is_lost(earlier));
        let own = self.own_snapshots(instance, snapshots).into_iter().map(|(_, snapshot)| snapshot);
        if let Some(from) = lost.map(|earlier| earlier.revision).max() {
            let is_older = |snapshot: &&Snapshot| {
                !self.is_newer_than_comparison(snapshot) || snapshot.fingerprint.as_deref().is_some_and(is_lost)
            };
            let newest = own.filter(is_older).filter(|one| one.is_good()).max_by_key(|one| one.taken_at());
            self.fall = Some(Fall::new(from, reading.revision, newest.map(|one| one.name.clone())));
        } else {
            let own: Vec<&Snapshot> = own.collect();
            // cetcd restarts hosted members itself, so a restart casts no doubt on them.
            if !is_hosted {
                self.keep_unconfirmed(&own, |earlier| !reading.continues(earlier, was_watched));
            }
            self.compared_snapshot = own.iter().map(|one| one.taken_at()).max();
            self.fingerprint = Some(Box::new(reading.fingerprint()));
        }
    }

    /// Keeps the last snapshots from before a fingerprint that is in doubt, and one for each revision in doubt since then.
    fn keep_unconfirmed(&mut self, own: &[&Snapshot], is_in_doubt: impl Fn(&Fingerprint) -> bool) {
        let has_gap = self.fingerprint.as_deref().is_some_and(&is_in_doubt);
        let (new, old): (Vec<&Snapshot>, Vec<&Snapshot>) =
            own.iter().copied().partition(|one| self.is_newer_than_comparison(one));
        let last = |is_fit: fn(&Snapshot) -> bool| {
            old.iter().copied().filter(|one| has_gap && is_fit(one)).max_by_key(|one| one.taken_at())
        };
        let new = new.into_iter().filter(|one| one.fingerprint.as_deref().map_or(has_gap, &is_in_doubt));
        let new: BTreeMap<_, _> =
            new.map(|one| ((one.contents.as_ref().map(|all| all.revision), one.is_good()), one)).collect();
        // The newest one may be missing for now, or fail its restore test later.
        let old = [last(Snapshot::is_stored), last(Snapshot::is_good), last(Snapshot::is_verified)];
        self.unconfirmed.extend(old.into_iter().flatten().chain(new.into_values()).map(|one| one.object.clone()));
        self.unconfirmed.sort();
        self.unconfirmed.dedup();
    }

    /// Whether the snapshot is newer than the last comparison saw, by time or by revision. Time alone is not enough,
    /// because the clock may have been set back.
    fn is_newer_than_comparison(&self, snapshot: &Snapshot) -> bool {
        Some(snapshot.taken_at()) > self.compared_snapshot
            || snapshot.fingerprint.as_ref().is_some_and(|own| own.revision > self.compared_revision())
    }

    fn fingerprints_to_compare<'a>(&'a self, instance: &Instance, snapshots: &[&'a Snapshot]) -> Vec<&'a Fingerprint> {
        let new = self
            .own_snapshots(instance, snapshots)
            .into_iter()
            .filter(|(_, snapshot)| self.is_newer_than_comparison(snapshot));
        new.filter_map(|(_, snapshot)| snapshot.fingerprint.as_deref()).chain(self.fingerprint.as_deref()).collect()
    }

    /// The highest revision in a good snapshot of this history, or 0.
    pub fn backed_up_revision(&self, instance: &Instance, snapshots: &[&Snapshot]) -> i64 {
        let good = self.own_snapshots(instance, snapshots).into_iter().filter(|(_, snapshot)| snapshot.is_good());
        good.map(|(revision, _)| revision).max().unwrap_or(0)
    }

    /// Replaces the stored history with `seen`, unless the revision has only risen a little since a recent write.
    pub fn update(&mut self, seen: &Self, now: Timestamp) {
        let is_due =
            self.stored_at.is_none_or(|at| has_elapsed(at, STORE_INTERVAL, now)) || seen.highest / 2 >= self.highest;
        let was_compared = seen.fingerprint != self.fingerprint || seen.compared_snapshot != self.compared_snapshot;
        if was_compared
            || seen.accepted != self.accepted
            || seen.fall != self.fall
            || seen.unconfirmed != self.unconfirmed
            || seen.stretch != self.stretch
            || seen.doubt != self.doubt
            || (is_due && seen.highest > self.highest)
        {
            *self = Self { stored_at: Some(now), ..seen.clone() };
        }
    }

    /// Describes the fall. Empty if there is none.
    pub fn describe_loss(&self) -> Reason {
        let Some(Fall { from, to, snapshot, lacks_branch, .. }) = self.fall.clone() else {
            return self.diverged.then_some(Fact::SourceDiverged).into();
        };
        let fact = if lacks_branch {
            Fact::LaterHistoryLost
        } else if to < from {
            Fact::RevisionFell { from, to }
        } else {
            Fact::HistoryReplaced { revision: from }
        };
        Reason::from(fact).and(snapshot.map(|name| Fact::SnapshotBeforeFall { name }))
    }

    /// The stored snapshots of this history, with their revisions. The time of a rebuilt one only labels a position in
    /// the archive, so it cannot show that the revision fell.
    fn own_snapshots<'a>(&self, instance: &Instance, snapshots: &[&'a Snapshot]) -> Vec<(i64, &'a Snapshot)> {
        let attached = || instance.spec.attachment().map(|attachment| attachment.cluster_id);
        let cluster_id = self.hosted.map(|hosted| hosted.cluster_id).or_else(attached);
        // A hosted cluster that first appears after this history began was created by a restore of which the store has
        // no record.
        let is_later = |id: u64| {
            let mut of_it =
                snapshots.iter().filter(|one| one.contents.as_ref().is_some_and(|all| all.cluster_id == id));
            self.is_hosted() && self.began_at.is_some_and(|began_at| of_it.all(|one| one.taken_at() > began_at))
        };
        let with_revision = |snapshot: &'a Snapshot| {
            let contents = snapshot.contents.as_ref();
            let contents = contents.filter(|all| Some(all.cluster_id) == cluster_id || is_later(all.cluster_id))?;
            (snapshot.is_stored() && Some(snapshot.taken_at()) > self.began_at).then_some((contents.revision, snapshot))
        };
        snapshots.iter().copied().filter(|snapshot| !snapshot.rebuilt).filter_map(with_revision).collect()
    }
}

impl Status {
    /// Whether the cluster has lost writes, and its owner has not accepted that.
    pub fn has_lost_history(&self) -> bool {
        self.conditions.iter().any(|condition| condition.kind == ConditionKind::HistoryKept && !condition.holds)
    }

    /// Records `HistoryKept` together with a change of the history, so that retention never sees one without the other.
    pub fn record_history_condition(&mut self, loss: Reason, now: Timestamp) {
        Finding::from_problems_or_clear(loss).record(ConditionKind::HistoryKept, &mut self.conditions, now);
    }

    /// Forgets the revisions that were seen, and any loss that was inferred from them.
    pub fn forget_history(&mut self) {
        self.history.forget_revisions();
        self.conditions.retain(|condition| condition.kind != ConditionKind::HistoryKept);
    }
}

/// Whether retention must delete nothing. The newest snapshot can show a fall before the status does.
pub fn is_retention_suspended(instance: &Instance, status: &Status, snapshots: &[Snapshot]) -> bool {
    let (history, snapshots) = (&status.history, Vec::from_iter(snapshots));
    if history.fall.is_some() || status.has_lost_history() {
        return true;
    }
    if history.is_hosted() {
        // A hibernated cluster cannot be compared, and gets no snapshot that could displace an earlier one.
        return status.hibernation.is_none() && history.awaits_comparison(instance, &snapshots);
    }
    let own = history.own_snapshots(instance, &snapshots);
    let newest = own.iter().max_by_key(|(_, snapshot)| snapshot.taken_at());
    let has_fallen = newest.is_some_and(|(newest, _)| own.iter().any(|(revision, _)| revision > newest));
    has_fallen || (!instance.spec.hosting.is_hosted() && history.awaits_comparison(instance, &snapshots))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        desired::{external::Attachment, instance::Hosting},
        recorded::backup::testing::stored_snapshot,
        testing::{self, at, attachment},
    };

    pub(super) fn attached() -> Instance {
        let mut instance = testing::instance(1);
        instance.spec.hosting = Hosting::External(Box::new(Attachment { cluster_id: 1, ..attachment(&[]) }));
        instance
    }

    /// One observation by a control plane that has just started.
    fn observe(stored: &mut History, instance: &Instance, snapshots: &[&Snapshot], revision: i64, second: i64) {
        let mut seen = stored.before_observation(&History::default(), instance, snapshots, at(second));
        seen.add_revision(revision, instance, snapshots);
        stored.update(&seen, at(second));
    }

    #[test]
    fn fall_below_a_snapshot_stays_until_it_is_accepted() {
        let (mut instance, mut stored, good) = (attached(), History::default(), stored_snapshot("p", 100));
        for revision in [1, 500] {
            observe(&mut stored, &instance, &[&good], revision, 200);
            assert_eq!(stored.fall, Some(Fall::new(7, 1, Some(good.name.clone()))));
        }
        instance.spec.requests.rebuilds_accepted += 1;
        // The clock was set back to before the snapshot.
        for second in [50, 51] {
            observe(&mut stored, &instance, &[&good], 3, second);
            assert_eq!(stored.fall, None);
        }
        observe(&mut stored, &instance, &[&good], 2, 52);
        assert_eq!(stored.fall, Some(Fall::new(3, 2, None)));
    }

    #[test]
    fn rising_revision_is_remembered_and_stored_once_a_minute() {
        let (instance, mut stored) = (attached(), History::default());
        for (revision, second, expected) in [(100, 0, 100), (110, 59, 100), (120, 60, 120)] {
            observe(&mut stored, &instance, &[], revision, second);
            assert_eq!(stored.highest, expected);
        }
        let last = History { highest: 130, ..History::default() };
        assert_eq!(stored.before_observation(&last, &instance, &[], at(61)).highest, 130);
    }

    #[test]
    fn snapshot_of_a_replaced_history_never_releases_retention() {
        let (instance, all) = (attached(), [stored_snapshot("p", 100), stored_snapshot("p", 200)]);
        let reading = |revision, lead| Reading { revision, index_lead: Some((lead, lead)), ..Reading::default() };
        for (lead, is_lost) in [(5, false), (4, true)] {
            let mut status = Status::default();
            status.history.compare(&reading(7, 5), true, &instance, &[&all[0]]);
            assert!(
                !is_retention_suspended(&instance, &status, &all[..1])
                    && is_retention_suspended(&instance, &status, &all)
            );
            status.history.compare(&reading(9, lead), true, &instance, &[&all[0], &all[1]]);
            assert_eq!(is_retention_suspended(&instance, &status, &all), is_lost);
            assert_eq!(status.history.fall.and_then(|fall| fall.snapshot), is_lost.then(|| all[0].name.clone()));
        }
    }

    #[test]
    fn last_snapshot_before_a_gap_is_kept_until_deleted() {
        let instance = attached();
        let [first, last] =
            [100, 200].map(|second| Snapshot { object: second.to_string(), ..stored_snapshot("p", second) });
        let mut history = History::default();
        for (revision, was_watched, kept) in [(7, false, ""), (8, true, ""), (9, false, "200"), (10, true, "200")] {
            history.compare(&Reading { revision, ..Reading::default() }, was_watched, &instance, &[&first, &last]);
            assert_eq!(history.kept_after_migration().unconfirmed.concat(), kept);
        }
        assert_eq!(history.before_observation(&history, &instance, &[&first], at(300)).unconfirmed, [""; 0]);
    }

    #[test]
    fn emptier_snapshot_holds_retention_before_the_status_does() {
        let mut all = [stored_snapshot("p", 100), stored_snapshot("p", 200)];
        assert!(!is_retention_suspended(&attached(), &Status::default(), &all));
        all[1].contents.as_mut().unwrap().revision = 1;
        assert!(is_retention_suspended(&attached(), &Status::default(), &all));
        assert!(!is_retention_suspended(&testing::instance(1), &Status::default(), &all));
    }
}
