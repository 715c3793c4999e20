//! Places snapshots and the ends of timelines in the instance's history, given its losses and the owner's decisions.

use cetcd_core::recorded::{
    backup::{
        Snapshot,
        timeline::{Point, Span, TimelineSummary, is_fed_by_watch},
    },
    lineage::{Branch, Loss, derived},
};

use super::{
    RestorePoint, Sources, State,
    fork::Rollback,
    order::{HistoryPosition, Standing},
};

/// A choice, with its place in the instance's history.
pub(super) type Candidate<'a> = (RestorePoint, HistoryPosition<'a>);

pub(super) struct Candidates<'a> {
    sources: Sources<'a>,
    /// The losses that the owner has not decided about, newest first.
    pub losses: Vec<&'a Loss>,
}

impl<'a> Candidates<'a> {
    pub fn new(sources: Sources<'a>) -> Self {
        let Sources { snapshots, archive, cluster, .. } = sources;
        let timelines = archive.timelines.iter().filter_map(|timeline| timeline.branch.as_ref());
        let mut stored: Vec<&Branch> = snapshots.iter().filter_map(|one| one.branch()).chain(timelines).collect();
        stored.sort_by_key(|branch| branch.number);

        // Also read losses from the backups, because the status may lack them if it was deleted, recovered or reverted.
        let is_open = |branch: &&Branch| {
            cluster.state != State::Serving
                && cluster.ancestry.branches().all(|chosen| chosen.number < branch.number)
                && derived::losses_accepted_before(branch).is_none_or(|accepted| accepted >= cluster.accepted)
        };
        let stored = stored.into_iter().rev().take_while(is_open).map_while(|branch| branch.loss.as_deref());

        // A recovered store may predate the owner's acceptance of a loss.
        let is_accepted =
            |loss: &Loss| cluster.state.is_down() && cluster.ancestry.branches().any(|one| one.follows(loss));
        let losses = cluster.fallen.as_deref().into_iter().chain(stored).filter(|loss| !is_accepted(loss)).collect();
        Self { sources, losses }
    }

    /// Whether a backup has writes that were made after a rollback and that the cluster has since lost too. The data
    /// from before the rollback lacks those writes.
    pub fn has_conflicting_writes(&self, place: &HistoryPosition<'_>) -> bool {
        // The kept host may have been an image of the abandoned one, and a timeline without a base may be any image's.
        let is_unplaced = place.cluster_id.is_none() && place.branch.is_none();
        if !self.losses.is_empty() && (is_unplaced || self.sources.cluster.ancestry.abandons(place.branch)) {
            return true;
        }

        let Some(own) = place.branch.and_then(|branch| branch.loss.as_ref()) else { return false };
        let is_earlier = self.losses.first().is_some_and(|last| last.id != own.id);
        (is_earlier || self.sources.cluster.state == State::Lost)
            && place.standing == Standing::Fallen
            && place.revision > own.revision
    }

    pub fn snapshot_candidate(&self, snapshot: &'a Snapshot) -> Option<Candidate<'a>> {
        let (contents, mut place) = (snapshot.contents.as_ref()?, HistoryPosition::of_snapshot(snapshot)?);
        let cluster = self.sources.cluster;
        place.standing = self.standing(&place, place.branch);
        let source = cluster.ancestry.sources().find(|source| source.object == snapshot.object);
        place.is_source = source.is_some_and(|source| source.moment.is_none());
        // Restoring a safety backup undoes the restore that took it, and an unfinished restore has replaced nothing.
        place.is_replaced &= source.is_none() && !snapshot.is_safety_backup_of(cluster.being_replaced);
        if self.rollback_after(&place).and_then(|rollback| rollback.fall).is_some_and(|fall| fall.precedes(snapshot)) {
            place.standing = place.standing.max(Standing::Fallen);
        }
        let (name, time, version) = (snapshot.name.clone(), snapshot.taken_at(), contents.version.clone());
        Some((RestorePoint::Snapshot { name, time, revision: contents.revision, version }, place))
    }

    /// Rejected data and safety backups come last. Otherwise, "latest" would undo a restore.
    pub fn good_snapshots(&self) -> Vec<Candidate<'a>> {
        let mut good: Vec<&Snapshot> =
            self.sources.snapshots.iter().copied().filter(|one| one.is_good() && !one.is_cold()).collect();
        good.sort_by(|a, b| b.sort_key().cmp(&a.sort_key()));
        let mut good: Vec<_> = good.into_iter().filter_map(|one| self.snapshot_candidate(one)).collect();
        good.sort_by_key(|(_, place)| (place.standing == Standing::Rejected, place.is_replaced));
        good
    }

    pub fn moment_candidate(&self, timeline: &'a TimelineSummary, point: Point) -> Candidate<'a> {
        let mut place = HistoryPosition::in_timeline(timeline, point);
        // Without a base, nothing shows which history a timeline has.
        if timeline.cluster_id.is_some() {
            // A timeline keeps its number if its cluster outlives a restore, as on a host that was rolled back.
            let of_snapshots = self.sources.snapshots.iter().filter_map(|one| one.branch());
            let same = of_snapshots.filter(|other| place.branch.is_some_and(|own| own.id == other.id));
            let last = same.chain(place.branch).max_by_key(|branch| branch.number);
            place.standing = self.standing(&place, place.branch).min(self.standing(&place, last));
        }
        if self.sources.archive.continued.contains(&timeline.id) {
            // Both hosts have used these indexes, and the one without writes may have used more.
            place.index = 0;
        }
        if let Some(rollback) = self.rollback_after(&place) {
            place.suspicion = rollback.suspicion(point, is_fed_by_watch(&timeline.id));
        }
        (RestorePoint::Archive { timeline: timeline.id.clone(), point }, place)
    }

    /// The unaccepted loss that followed the branch of `place`.
    pub fn rollback_after(&self, place: &HistoryPosition<'_>) -> Option<Rollback<'a>> {
        let cluster = self.sources.cluster;
        let (fall, is_down) = (cluster.fall.as_ref(), cluster.state.is_down());
        let branch = place.branch.filter(|branch| branch.loss.is_none())?;
        let loss = self.losses.first()?;
        let is_parent = branch.id == loss.parent.id || derived::loss_id(branch).as_ref() == Some(&loss.id);
        let is_accepted_loss = |chosen: &Branch| chosen.loss.is_some() && chosen.cluster_id == branch.cluster_id;
        let has_sibling = cluster.ancestry.branches().any(is_accepted_loss);
        (is_parent && (fall.is_some() || is_down)).then_some(Rollback { fall, is_down, has_sibling })
    }

    pub fn timeline_end_candidate(&self, timeline: &'a TimelineSummary, ranges: &[Span]) -> Option<Candidate<'a>> {
        Some(self.moment_candidate(timeline, ranges.iter().rfind(|range| range.timeline == timeline.id)?.to))
    }

    /// The point of `timeline` that an earlier restore used, unless a good snapshot has the same data.
    pub fn restored_point(&self, timeline: &TimelineSummary) -> Option<Point> {
        self.sources.cluster.ancestry.sources().find_map(|source| {
            let moment = source.moment.as_ref().filter(|at| at.timeline == timeline.id && at.revision.is_none())?;
            let is_stored =
                self.sources.snapshots.iter().any(|one| one.object == source.object && one.is_good() && !one.is_cold());
            (!is_stored).then_some(Point { time: moment.time, index: moment.index, revision: source.revision })
        })
    }

    fn standing(&self, place: &HistoryPosition<'_>, branch: Option<&Branch>) -> Standing {
        let ancestry = &self.sources.cluster.ancestry;
        if place.branch.is_some_and(|own| ancestry.is_undecided(own)) {
            Standing::Fallen
        } else if ancestry.rejects(branch, place.revision, place.index) {
            Standing::Rejected
        } else if branch.is_some_and(|own| self.losses.iter().any(|loss| own.follows(loss))) {
            Standing::Fallen
        } else {
            Standing::Wanted
        }
    }
}
