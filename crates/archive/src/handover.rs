//! Tracks the timelines that this service, as a possible clone, has handed over to the original service. No I/O.
//!
//! A clone has the same branch as the original, so it ignores the objects that the original stores later. If the
//! service was in fact moved and not cloned, those objects contain acknowledged writes. See
//! `docs/design/store.md#read-only-locations`.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_core::recorded::backup::timeline::TimelineSummary;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Catalog, Object, Point, SegmentInfo, record::ArchiveRecord};

/// How far this service and the original have each written one timeline.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Handover {
    /// The timeline's end in the original's location, when this service left it.
    pub shared: Point,
    /// Its end including this service's segments. An archiver continues it until the next timeline has a base.
    pub own: Point,
    /// The location of this service's segments.
    pub own_location: String,
    /// The end of the original's later segments, which this service ignores.
    pub theirs: Point,
    /// Whether the last listing still ignored those segments.
    pub is_ignored: bool,
}

/// Handovers by timeline.
pub type Handovers = BTreeMap<String, Handover>;

impl Handover {
    fn original_has_later_entries(&self) -> bool {
        self.theirs.index > self.shared.index
    }

    /// Whether listings of `timeline` include the original's later entries.
    fn lists_later_entries(&self, timeline: &str, timelines: &[TimelineSummary]) -> bool {
        !self.is_ignored && timelines.iter().any(|one| one.id == timeline && one.reached.index >= self.theirs.index)
    }

    /// Whether the object `name` is a segment with which this service continued `timeline` after the handover. Such a
    /// segment contradicts the original's later entries. Its writes are also in the base of this service's next
    /// timeline.
    fn is_own_continuation(&self, timeline: &str, location: &str, name: &str) -> bool {
        let is_in_timeline = location == self.own_location && name.split('/').nth(2) == Some(timeline);
        let segment = || SegmentInfo::parse(&Object { name: name.to_owned(), ..Object::default() });
        is_in_timeline && segment().is_some_and(|segment| segment.last > self.shared.index)
    }

    /// Whether the original wrote keys after the handover. `reached` is the timeline's current end. It is needed
    /// because the original's archiver can keep running after its service has stopped, and after this service has
    /// claimed the storage.
    fn original_has_later_writes(&self, reached: Point) -> bool {
        self.theirs.revision > self.shared.revision || reached.revision > self.own.revision
    }
}

/// One location of an archive.
#[derive(Debug, Clone, Copy)]
pub struct ListedLocation<'a> {
    /// Its name.
    pub name: &'a str,
    /// When the location was handed over to another service. `None` if it belongs to this service.
    pub until: Option<Timestamp>,
}

/// Filters `objects` so that each timeline has the objects of only one service. Returns the handovers of the timelines
/// in the locations that were handed over.
///
/// `locations` are in the order of [`Object::storage`], the current one first. `known` are the recorded handovers.
pub fn keep_single_writer(objects: &mut Vec<Object>, locations: &[ListedLocation<'_>], known: &Handovers) -> Handovers {
    let handovers = drop_objects_after_handover(objects, locations);
    for (id, handover) in
        known.iter().filter(|(id, one)| one.original_has_later_entries() && !handovers.contains_key(*id))
    {
        let is_own = |object: &Object| handover.is_own_continuation(id, locations[object.storage].name, &object.name);
        let others = timeline_ends(objects.iter().filter(|object| !is_own(object)).cloned().collect());
        if others.get(id).is_some_and(|end| end.index >= handover.theirs.index) {
            objects.retain(|object| !is_own(object));
        }
    }
    handovers
}

fn drop_objects_after_handover(objects: &mut Vec<Object>, locations: &[ListedLocation<'_>]) -> Handovers {
    if locations.iter().all(|location| location.until.is_none()) {
        return Handovers::new();
    }

    let limit = |object: &Object| locations[object.storage].until;
    let later = objects.extract_if(.., |object| limit(object).is_some_and(|until| object.modified_at > until));
    let theirs = timeline_ends(later.collect());
    let shared = timeline_ends(objects.iter().filter(|object| limit(object).is_some()).cloned().collect());
    let own = timeline_ends(objects.clone());

    let handover = |id: &String| {
        let [shared, own, theirs] = [&shared, &own, &theirs].map(|ends| ends.get(id).copied().unwrap_or_default());
        (id.clone(), Handover { shared, own, own_location: locations[0].name.to_owned(), theirs, is_ignored: true })
    };
    shared.keys().chain(theirs.keys()).map(handover).collect()
}

/// The end of each timeline's log.
fn timeline_ends(objects: Vec<Object>) -> BTreeMap<String, Point> {
    let catalog = Catalog::from_objects(objects, &BTreeSet::new(), &BTreeMap::new());
    catalog.timelines.iter().map(|timeline| (timeline.id.clone(), timeline.furthest_point())).collect()
}

impl ArchiveRecord {
    /// Records the handovers that a listing found. Earlier ones are kept, because after this service has claimed the
    /// storage, a listing no longer shows which service wrote an object.
    pub fn record_handovers(&mut self, listed: &Handovers) {
        // Keep a claimed handover as it is. After a second move, its later entries would otherwise count as shared.
        let is_claimed = |known: &Handover| !known.is_ignored && known.original_has_later_entries();
        let open = listed.iter().filter(|(id, _)| !self.handovers.get(*id).is_some_and(is_claimed));
        let open: Vec<(&String, &Handover)> = open.collect();
        for known in self.handovers.values_mut() {
            known.is_ignored = false;
        }

        for (id, listed) in open {
            let known = self.handovers.entry(id.clone()).or_default();
            known.shared.advance(listed.shared);
            known.own.advance(listed.own);
            known.theirs.advance(listed.theirs);
            known.own_location.clone_from(&listed.own_location);
            known.is_ignored = true;

            // The names of objects do not show the positions of bases.
            if let Some(summary) = self.timelines.iter().find(|one| one.id == *id) {
                known.shared.advance(summary.start);
                known.own.advance(summary.reached);
            }
        }
    }

    /// The highest revision among the original's later entries that this archive leaves out.
    pub(crate) fn highest_ignored_revision(&self, timelines: &[TimelineSummary]) -> Option<i64> {
        let left_out = self
            .handovers
            .iter()
            .filter(|(id, one)| one.original_has_later_entries() && !one.lists_later_entries(id, timelines));
        left_out.map(|(_, handover)| handover.theirs.revision).max()
    }

    /// If the original's entries have replaced this service's in a timeline, resets the timeline's recorded end to the
    /// listed one.
    pub(crate) fn drop_superseded_ends(&mut self, catalog: &Catalog) {
        for summary in &mut self.timelines {
            let handover =
                self.handovers.get(&summary.id).filter(|one| !one.is_ignored && one.original_has_later_entries());
            let Some((handover, listed)) = handover.zip(catalog.timeline(&summary.id)) else { continue };
            if summary.reached.index <= handover.own.index && listed.furthest_point().index >= handover.theirs.index {
                summary.reached = listed.furthest_point();
            }
        }
    }

    /// The timelines that the original continued, and that this service no longer ignores.
    fn handovers_with_later_entries<'a>(
        &'a self,
        timelines: &'a [TimelineSummary],
    ) -> impl Iterator<Item = (&'a TimelineSummary, &'a Handover)> {
        timelines.iter().filter_map(|timeline| {
            let handover = self.handovers.get(&timeline.id).filter(|handover| !handover.is_ignored)?;
            let has_grown = handover.original_has_later_entries() || timeline.reached.index > handover.own.index;
            has_grown.then_some((timeline, handover))
        })
    }

    pub(crate) fn timelines_continued_by_original(&self, timelines: &[TimelineSummary]) -> Vec<String> {
        self.handovers_with_later_entries(timelines).map(|(timeline, _)| timeline.id.clone()).collect()
    }

    /// The timelines with conflicting writes, in a branch that both services have continued.
    pub(crate) fn contested_timelines(&self, timelines: &[TimelineSummary]) -> Vec<String> {
        let mut contested = Vec::new();
        for (left, handover) in self.handovers_with_later_entries(timelines) {
            let is_own = |one: &&TimelineSummary| {
                let is_same_branch = one.branch.as_ref().zip(left.branch.as_ref()).is_some_and(|(a, b)| a.id == b.id);
                is_same_branch && !self.handovers.contains_key(&one.id)
            };
            let own: Vec<&TimelineSummary> = timelines.iter().filter(is_own).collect();
            let Some((first, last)) = own.first().zip(own.last()) else { continue };

            if !handover.original_has_later_writes(left.reached) {
                continue;
            }

            contested.push(left.id.clone());
            // This service's timeline is listed only if it lacks the newest data.
            let has_own_writes = last.reached.revision > handover.shared.revision.min(first.start.revision);
            if has_own_writes && left.reached.revision > last.reached.revision {
                contested.push(last.id.clone());
            }
        }
        contested
    }

    /// Whether an object in `location` contradicts the original's later entries, which this archive reads instead.
    pub fn is_superseded(&self, location: &str, name: &str) -> bool {
        let timelines = self.current_timeline_summaries();
        let mut read = self
            .handovers
            .iter()
            .filter(|(id, one)| one.original_has_later_entries() && one.lists_later_entries(id, &timelines));
        read.any(|(id, handover)| handover.is_own_continuation(id, location, name))
    }

    /// A timeline in which the original has archived writes after this service had left it.
    pub fn conflicting_timeline(&self) -> Option<&str> {
        let conflicts = |(id, handover): &(&String, &Handover)| {
            let reached = self.timelines.iter().find(|one| one.id == **id).map_or_default(|one| one.reached);
            handover.original_has_later_writes(reached)
        };
        self.handovers.iter().find(conflicts).map(|(id, _)| id.as_str())
    }
}
