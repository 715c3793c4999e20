//! Determines which data of an instance can be restored. Every status, prompt and restore uses the result. See
//! `docs/design/backups.md#what-can-be-restored`.

mod candidates;
mod cluster;
mod fork;
mod order;
#[cfg(test)]
mod tests;
mod text;

use cetcd_core::{
    EtcdVersion,
    desired::instance::Moment,
    recorded::{
        backup::{
            Snapshot,
            timeline::{ArchiveSummary, Point, Span, VersionAbsence},
        },
        deletion::UnsavedData,
        lineage::Branch,
        salvage::IntactDatabase,
    },
};
use jiff::Timestamp;

pub use self::cluster::{Cluster, KeptCopy, State, predates_loss};
use self::{
    candidates::{Candidate, Candidates},
    order::{HistoryPosition, Standing},
};

/// The inputs from which the restorable data is determined.
#[derive(Debug, Clone, Copy)]
pub struct Sources<'a> {
    /// The instance's snapshots, in any state and order.
    pub snapshots: &'a [&'a Snapshot],
    /// The errors of the locations whose snapshots could not be listed.
    pub unlisted: &'a [String],
    /// Its archive.
    pub archive: &'a ArchiveSummary,
    /// Its cluster.
    pub cluster: &'a Cluster,
}

/// Data that can be restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestorePoint {
    /// A snapshot.
    Snapshot {
        /// Its name.
        name: String,
        /// When it was taken.
        time: Timestamp,
        /// Its revision.
        revision: i64,
        /// The etcd version that wrote it.
        version: EtcdVersion,
    },
    /// A moment of the archive.
    Archive {
        /// Its timeline.
        timeline: String,
        /// Its position there.
        point: Point,
    },
}

impl RestorePoint {
    /// The time of the data.
    pub fn time(&self) -> Timestamp {
        match self {
            Self::Snapshot { time, .. } => *time,
            Self::Archive { point, .. } => point.time,
        }
    }

    /// The revision of the data, or a lower bound of it.
    pub fn revision(&self) -> i64 {
        match self {
            Self::Snapshot { revision, .. } => *revision,
            Self::Archive { point, .. } => point.revision,
        }
    }

    /// The moment to rebuild, if the data is in the archive.
    pub fn moment(&self) -> Option<Moment> {
        let Self::Archive { timeline, point } = self else { return None };
        Some(Moment { timeline: timeline.clone(), time: point.time, index: point.index, revision: None })
    }
}

/// The cause of an [`Omission`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OmissionCause {
    /// The archive has later entries, but an object before them is missing, damaged or cannot be replayed.
    Gap {
        /// The timeline.
        timeline: String,
        /// The furthest point that was stored.
        reached: Point,
    },
    /// A source could not be read, so its content is unknown.
    Unreadable(String),
    /// Another history has writes of its own.
    Conflict(RestorePoint),
    /// The service that this one was copied from archived entries up to this revision after the copy was made. A
    /// possible clone ignores them.
    Ignored(i64),
    /// Every usable backup has writes that the owner decided against.
    Rejected,
    /// A newer snapshot is not in storage.
    SnapshotMissing(String),
    /// A newer snapshot failed its restore test.
    SnapshotDamaged(String),
    /// Some moments need an etcd version that is not installed.
    Version(EtcdVersion, VersionAbsence),
    /// The cluster reached this revision, and no backup has it.
    LaterWrites(i64),
    /// The cluster was hibernated at this revision, and no backup has it. The members' disks at another site may.
    FinalWrites(i64),
    /// The archiver is still trying to upload later entries, or has not reported since the loss.
    Uploading,
    /// A damaged member's database may have newer data, and is not stored as a snapshot yet.
    Unsaved {
        /// The member.
        ordinal: u32,
        /// The revision of the database.
        revision: i64,
    },
    /// The deletion could only quarantine the newest data. `None` once that data is gone.
    Quarantined(Option<KeptCopy>),
}

/// Data that the newest choice lacks or may lack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Omission {
    /// The cause.
    pub cause: OmissionCause,
    /// Whether newer data may still exist, so that only a person can give it up.
    pub is_blocking: bool,
}

/// The restorable data of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restorable {
    /// The state of the cluster.
    pub state: State,
    /// Whether the cluster serves its newest data, which no backup may have yet.
    pub is_live: bool,
    /// The good snapshots, newest data first. Those of data that the owner replaced or rejected come last.
    pub snapshots: Vec<RestorePoint>,
    /// The parts of the archive in which every moment can be restored, oldest first.
    pub ranges: Vec<Span>,
    /// The parts that cannot be restored.
    pub gaps: Vec<Span>,
    /// The newest data.
    pub newest: Option<RestorePoint>,
    /// The branch of that data, if it is known.
    pub newest_branch: Option<Branch>,
    /// Whether that data was written after a rollback, because no backup from before it can be restored.
    pub is_after_fall: bool,
    /// The data that `newest` lacks or may lack.
    pub omissions: Vec<Omission>,
}

impl Restorable {
    /// Determines the restorable data.
    pub fn from_sources(sources: &Sources<'_>) -> Self {
        let Sources { archive, cluster, .. } = *sources;
        let (ranges, gaps) = restorable_ranges_and_gaps(archive);
        let candidates = Candidates::new(*sources);
        let snapshots = candidates.good_snapshots();
        // An unreadable archive cannot be restored now, so accepting its loss must lead to a snapshot if there is one.
        let usable = archive.timelines.iter().rev().filter(|_| archive.unreadable.is_none() || snapshots.is_empty());
        let mut ends = Vec::new();
        for timeline in usable {
            let restored =
                candidates.restored_point(timeline).filter(|point| ranges_contain(&ranges, &timeline.id, *point));
            ends.extend(candidates.timeline_end_candidate(timeline, &ranges));
            ends.extend(restored.map(|point| candidates.moment_candidate(timeline, point)));
        }
        let [before_fall, after_fall, rejected] = [Standing::Wanted, Standing::Fallen, Standing::Rejected]
            .map(|standing| best_candidate(&snapshots, &ends, |place| place.standing == standing));
        let forked = before_fall.and_then(|chosen| {
            let rollback = candidates.rollback_after(&chosen.1)?;
            let hidden = best_candidate(&snapshots, &ends, |place| rollback.may_hide_lost_writes(&chosen.1, place))?;
            Some(if rollback.prefers_hidden(&chosen.1, &hidden.1) { (hidden, chosen) } else { (chosen, hidden) })
        });
        let newest = forked.map(|(likely, _)| likely).or(before_fall).or(after_fall).or(rejected);
        let is_after_fall = !candidates.losses.is_empty() && before_fall.is_none() && newest.is_some();

        let mut found = OmissionCollector { newest, candidates: &candidates, all: Vec::new() };
        if found.newest_standing() == Standing::Rejected {
            found.add(OmissionCause::Rejected, true);
        }
        if let Some((_, (other, _))) = forked {
            found.add(OmissionCause::Conflict(other.clone()), true);
        }
        found.add_unreadable_sources(sources);
        if archive.is_uploading && archive.unreadable.is_none() && cluster.state.is_down() {
            found.add(OmissionCause::Uploading, true);
        }
        if let Some(revision) = archive.ignored_revision.filter(|_| cluster.state != State::Serving) {
            found.add(OmissionCause::Ignored(revision), true);
        }
        if let Some((ordinal, revision)) = cluster.unsaved {
            let cluster_id = cluster.seen.map(|(id, _)| id);
            // A forced recovery keeps the cluster ID and may lower the revision, so only the same revision is proof.
            if newest.is_none_or(|(_, place)| place.cluster_id != cluster_id || place.revision != revision) {
                found.add(OmissionCause::Unsaved { ordinal, revision }, true);
            }
        }
        let unsaved = cluster.ancestry.unsaved.as_ref().filter(|_| cluster.state == State::Deleted);
        if unsaved.is_some_and(|data| !is_backed_up(data, newest, sources.snapshots)) {
            found.add(OmissionCause::Quarantined(cluster.kept_copy.clone()), true);
        }
        found.add_archive_omissions(archive, &ranges);
        found.add_snapshot_omissions(sources.snapshots);
        if let Some((choice, _)) = after_fall.filter(|_| before_fall.is_some()) {
            // A cluster that still serves gets a safety backup before its data is replaced, and a deleted one has none.
            found.add(OmissionCause::Conflict(choice.clone()), cluster.state == State::Lost);
        }
        found.add_conflicting_branches(&snapshots, &ends);
        let may_lack_writes = cluster.state != State::Serving || (!cluster.is_live && cluster.final_revision.is_some());
        if let Some(((id, revision), (_, place))) = cluster.seen.filter(|_| may_lack_writes).zip(newest)
            && place.cluster_id == Some(id)
            && found.all.iter().all(|omission| !omission.is_blocking)
        {
            match cluster.final_revision.filter(|last| place.revision < *last) {
                Some(last) => found.add(OmissionCause::FinalWrites(last), true),
                None if place.revision < revision => found.add(OmissionCause::LaterWrites(revision), false),
                None => {}
            }
        }
        let newest_branch = newest.and_then(|(_, place)| place.branch.cloned());
        let (newest, omissions) = (newest.map(|(choice, _)| choice.clone()), found.all);
        let snapshots = snapshots.into_iter().map(|(choice, _)| choice).collect();
        Self {
            state: cluster.state,
            is_live: cluster.is_live,
            snapshots,
            ranges,
            gaps,
            newest,
            newest_branch,
            is_after_fall,
            omissions,
        }
    }

    /// The backup that "latest" restores. While the cluster [is live](Self::is_live), that needs its current data.
    pub fn latest(&self) -> Option<&RestorePoint> {
        self.newest.as_ref()
    }

    /// The omissions that a person must accept before "latest" is restored.
    pub fn blocking_omissions(&self) -> impl Iterator<Item = &Omission> {
        self.omissions.iter().filter(|omission| omission.is_blocking && !self.is_live)
    }

    /// Whether "latest" is refused until a person accepts the loss.
    pub fn needs_acceptance(&self) -> bool {
        self.blocking_omissions().next().is_some()
    }

    /// Whether the newest data depends on whether this service was moved or copied, which only a person knows.
    pub fn may_need_claim(&self) -> bool {
        self.blocking_omissions().any(|omission| matches!(omission.cause, OmissionCause::Ignored(_)))
    }

    /// Whether a deletion has quarantined newer data.
    pub fn lacks_quarantined_data(&self) -> bool {
        self.blocking_omissions().any(|omission| matches!(omission.cause, OmissionCause::Quarantined(_)))
    }

    /// The ends of other histories.
    pub fn alternatives(&self) -> impl Iterator<Item = &RestorePoint> {
        self.omissions.iter().filter_map(|omission| match &omission.cause {
            OmissionCause::Conflict(choice) => Some(choice),
            _ => None,
        })
    }
}

/// Whether a backup has the data that a deletion quarantined.
fn is_backed_up(data: &UnsavedData, newest: Option<&Candidate<'_>>, snapshots: &[&Snapshot]) -> bool {
    let Some((_, newest)) = newest else { return false };
    let is_stored = snapshots.iter().any(|one| one.is_good() && Some(&one.object) == data.stored_as.as_ref());
    // A recovered store has brought the instance back, and it was deleted again.
    let is_superseded = newest.branch.zip(data.branch).is_some_and(|(own, then)| own.number > then);
    let end = data.end.filter(|end| newest.cluster_id == Some(end.cluster_id));
    let has_keys = end.and_then(|end| end.revision).is_some_and(|revision| newest.revision.max(1) >= revision);
    is_stored || is_superseded || has_keys || end.is_some_and(|end| newest.index >= end.index)
}

/// Cuts the moments whose etcd version is unavailable out of the spans. Returns the rest, and all gaps.
fn restorable_ranges_and_gaps(archive: &ArchiveSummary) -> (Vec<Span>, Vec<Span>) {
    let (mut ranges, mut gaps) = (Vec::new(), archive.gaps.clone());
    for span in &archive.spans {
        let mut parts = vec![span.clone()];
        for (need, _) in
            archive.unmet_version_needs(&span.timeline).filter(|(_, absence)| *absence == VersionAbsence::Unavailable)
        {
            for part in std::mem::take(&mut parts) {
                let from = if need.after.index > part.from.index { need.after } else { part.from };
                let until = need.until.filter(|until| until.index <= part.to.index);
                if from.index >= part.to.index || !need.covers(from.index + 1) {
                    parts.push(part);
                    continue;
                }
                gaps.push(Span { from, to: until.unwrap_or(part.to), ..part.clone() });
                parts.push(Span { to: from, ..part.clone() });
                parts.extend(until.map(|from| Span { from, ..part }));
            }
        }
        ranges.append(&mut parts);
    }
    (ranges, gaps)
}

fn ranges_contain(ranges: &[Span], timeline: &str, point: Point) -> bool {
    ranges.iter().any(|range| range.timeline == timeline && range.contains(point.index))
}

/// Returns the best candidate that `admits` accepts. Both lists have their best candidate first.
fn best_candidate<'c, 'a>(
    snapshots: &'c [Candidate<'a>],
    ends: &'c [Candidate<'a>],
    admits: impl Fn(&HistoryPosition<'_>) -> bool,
) -> Option<&'c Candidate<'a>> {
    let snapshot = snapshots.iter().find(|(_, place)| admits(place));
    // Two timelines of one branch are parts of the same log, and the earlier one may reach further.
    let ends = ends.iter().filter(|(_, place)| admits(place));
    let end = ends.reduce(|best, next| {
        let is_further = next.1.is_same_branch(&best.1) && next.1.is_after(&best.1);
        if is_further || next.1.is_in_later_branch(&best.1) { next } else { best }
    });
    match (snapshot, end) {
        (Some(snapshot), Some(end)) if snapshot.1.is_replaced || !snapshot.1.is_after(&end.1) => Some(end),
        _ => snapshot.or(end),
    }
}

/// Collects the omissions of the newest choice.
struct OmissionCollector<'c, 'a> {
    newest: Option<&'c Candidate<'a>>,
    candidates: &'c Candidates<'a>,
    all: Vec<Omission>,
}

impl<'a> OmissionCollector<'_, 'a> {
    fn add(&mut self, cause: OmissionCause, is_blocking: bool) {
        match self.all.iter_mut().find(|known| known.cause == cause) {
            Some(known) => known.is_blocking |= is_blocking,
            None => self.all.push(Omission { cause, is_blocking }),
        }
    }

    fn newest_standing(&self) -> Standing {
        self.newest.map_or(Standing::Wanted, |(_, newest)| newest.standing)
    }

    /// Whether the newest choice lacks, or may lack, the data at `place`. Data from after a rollback lacks the lost
    /// writes, although its branch is the later one.
    fn newest_lacks(&self, place: &HistoryPosition<'_>) -> bool {
        let Some((_, newest)) = self.newest else { return true };
        newest.standing != Standing::Wanted
            || newest.is_replaced
            || place.is_after(newest)
            || self
                .candidates
                .rollback_after(newest)
                .is_some_and(|rollback| rollback.may_hide_lost_writes(newest, place))
    }

    fn has_conflicting_writes(&self, place: &HistoryPosition<'_>) -> bool {
        self.candidates.has_conflicting_writes(place)
            || self.newest.is_some_and(|(_, newest)| place.has_overtaken(newest))
    }

    /// Adds a conflict for the newest backup of each other branch that has writes which the owner has not rejected.
    fn add_conflicting_branches(&mut self, snapshots: &[Candidate<'a>], ends: &[Candidate<'a>]) {
        for (_, other) in snapshots.iter().chain(ends) {
            if self.has_conflicting_writes(other)
                && let Some((tip, _)) = best_candidate(snapshots, ends, |place| place.is_same_branch(other))
                && self.newest.is_none_or(|(newest, _)| newest != tip)
            {
                self.add(OmissionCause::Conflict(tip.clone()), true);
            }
        }
    }

    fn add_unreadable_sources(&mut self, Sources { archive, unlisted, .. }: &Sources<'_>) {
        for error in archive.unreadable.iter().chain(*unlisted) {
            self.add(OmissionCause::Unreadable(error.clone()), true);
        }
        // The timelines in an earlier location are all older than those in the current location.
        if let Some(error) = &archive.unlisted {
            let is_superseded = matches!(self.newest, Some((RestorePoint::Archive { .. }, _)));
            self.add(OmissionCause::Unreadable(error.clone()), !is_superseded);
        }
    }

    fn add_archive_omissions(&mut self, archive: &'a ArchiveSummary, ranges: &[Span]) {
        let chosen =
            self.newest.filter(|(_, place)| place.standing == Standing::Wanted).and_then(|(choice, _)| choice.moment());
        let chosen_at =
            archive.timelines.iter().position(|one| Some(&one.id) == chosen.as_ref().map(|at| &at.timeline));
        let last = archive
            .timelines
            .iter()
            .rev()
            .find_map(|timeline| self.candidates.timeline_end_candidate(timeline, ranges));
        // A later branch began with a restore, in which a person chose between the competing timelines.
        let is_decided = self.newest.zip(last).is_some_and(|((_, newest), (_, last))| newest.is_in_later_branch(&last));
        for (position, timeline) in archive.timelines.iter().enumerate() {
            let (_, reached) = self.candidates.moment_candidate(timeline, timeline.reached);
            let is_newer = match (chosen_at, self.newest) {
                (Some(chosen_at), Some((_, newest))) if reached.branch.and(newest.branch).is_none() => {
                    position >= chosen_at
                }
                _ => self.newest_lacks(&reached),
            };
            let has_continued = self.newest.is_some_and(|(_, newest)| reached.has_continued_past(newest));
            let is_contested = archive.contested.contains(&timeline.id)
                && self.newest.is_some_and(|(_, newest)| newest.is_same_branch(&reached));
            let is_rival = has_continued || is_contested || (timeline.is_rival && !is_decided);
            let matters =
                is_rival || self.has_conflicting_writes(&reached) || (is_newer && reached.standing == Standing::Wanted);
            let stored = archive.spans.iter().rfind(|span| span.timeline == timeline.id).map(|span| span.to.index);
            if matters && stored.unwrap_or(0) < timeline.reached.index {
                self.add(OmissionCause::Gap { timeline: timeline.id.clone(), reached: timeline.reached }, true);
            }
            if let Some(point) = self.candidates.restored_point(timeline)
                && !ranges_contain(ranges, &timeline.id, point)
                && self.newest_lacks(&HistoryPosition::in_timeline(timeline, point))
            {
                self.add(OmissionCause::Gap { timeline: timeline.id.clone(), reached: point }, true);
            }
            for (need, absence) in archive.unmet_version_needs(&timeline.id) {
                let cuts_end = absence == VersionAbsence::Unavailable && stored.is_some_and(|end| need.covers(end));
                self.add(OmissionCause::Version(need.version.clone(), absence), matters && cuts_end);
            }
            if let Some((end, _)) = self.candidates.timeline_end_candidate(timeline, ranges).filter(|_| is_rival)
                && self.newest.is_none_or(|(newest, _)| *newest != end)
            {
                self.add(OmissionCause::Conflict(end), true);
            }
        }
    }

    fn add_snapshot_omissions(&mut self, snapshots: &[&'a Snapshot]) {
        let candidates = self.candidates;
        let stored = snapshots.iter().filter(|snapshot| snapshot.is_stored());
        let (mut missing, mut damaged, mut doubtful) = (None, None, None);
        let mut cold = None;
        for (snapshot, candidate) in
            stored.filter_map(|snapshot| Some((*snapshot, candidates.snapshot_candidate(snapshot)?)))
        {
            let (choice, place) = &candidate;
            if self.newest.is_some_and(|(newest, _)| newest == choice) {
                if let Some(trouble) = &snapshot.trouble {
                    self.add(OmissionCause::Unreadable(trouble.reason.clone()), true);
                }
                continue;
            }
            let slot = if place.is_replaced || place.standing != Standing::Wanted || !self.newest_lacks(place) {
                continue;
            } else if let Some(trouble) = snapshot.trouble.as_ref().filter(|trouble| trouble.is_cold) {
                cold = cold.max(Some((snapshot.sort_key(), &trouble.reason)));
                continue;
            } else if snapshot.is_missing() {
                &mut missing
            } else if !snapshot.is_good() {
                &mut damaged
            } else {
                // It has a later time or a higher revision, but no position that could confirm it.
                &mut doubtful
            };
            if slot.as_ref().is_none_or(|(_, (_, known)): &(_, Candidate<'_>)| place.is_after(known)) {
                *slot = Some((snapshot.name.clone(), candidate));
            }
        }
        if let Some((_, reason)) = cold {
            self.add(OmissionCause::Unreadable(reason.clone()), true);
        }
        if let Some((name, _)) = missing {
            self.add(OmissionCause::SnapshotMissing(name), true);
        }
        if let Some((name, _)) = damaged {
            self.add(OmissionCause::SnapshotDamaged(name), false);
        }
        // An earlier snapshot with a higher revision means a wrong clock or a rollback. Only a person can tell which.
        if let Some((_, (choice, _))) = doubtful.filter(|_| self.newest.is_some_and(|(_, at)| at.branch.is_none())) {
            self.add(OmissionCause::Conflict(choice), true);
        }
    }
}

/// Whether "latest" restores the snapshot that was made of `database`.
pub fn is_salvaged_as_latest(database: &IntactDatabase, found: &Restorable) -> bool {
    matches!(found.latest(), Some(RestorePoint::Snapshot { name, .. }) if Some(name) == database.snapshot.as_ref())
}
