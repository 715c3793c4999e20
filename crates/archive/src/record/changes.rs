//! The updates to an archive's record, shared by the controller and the simulation. No I/O.

use cetcd_core::recorded::backup::timeline::TimelineSummary;
use jiff::{SignedDuration, Timestamp};

use super::{ArchiveRecord, Current, Place, Scan, Shipped};
use crate::{
    Catalog, Point, Timeline, VerificationResults,
    lineage::{HANDOVER_GRACE_PERIOD, update_summaries},
};

/// Bounds the size of a record.
const MAX_DAMAGED_OBJECTS: usize = 1000;
const MAX_BREAKS: usize = 1000;
const MAX_ENDED_UNLISTED_TIMELINES: usize = 16;
/// Another service counts as a writer for this long after its last segment.
const FOREIGN_WRITER_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// A new timeline.
#[derive(Debug, Clone)]
pub struct TimelineStart<'a> {
    /// The timeline.
    pub current: Current,
    /// Its location.
    pub place: Place,
    /// The incarnation of the store.
    pub incarnation: u64,
    /// The timeline that it replaces, if that has forked.
    pub forked: Option<String>,
    /// A listing from just before.
    pub catalog: &'a Catalog,
    /// The cluster's ID before the bump of a recovery. Unlike a restore, that bump has resolved no conflict.
    pub bumped_from: Option<u64>,
}

impl ArchiveRecord {
    /// Ends the current timeline, and resets the archivers' progress.
    pub fn end_timeline(&mut self) {
        (self.spans, self.timelines) = (self.current_spans(), self.current_timeline_summaries());
        self.scan = Scan { bytes: self.stored_bytes(), at: self.scan.at, ..Scan::default() };
        self.shipped = Shipped::default();
        self.postponed_test = None;
        self.ended_unlisted.extend(self.current.take());
        self.ended_unlisted.retain(|ended| self.timelines.iter().all(|listed| listed.id != ended.timeline));
        self.ended_unlisted.drain(..self.ended_unlisted.len().saturating_sub(MAX_ENDED_UNLISTED_TIMELINES));
    }

    /// Ends the current timeline, and starts another.
    pub fn start_timeline(
        &mut self,
        TimelineStart { current, place, incarnation, forked, catalog, bumped_from }: TimelineStart<'_>,
    ) {
        let last_own = self.timelines.iter().rfind(|timeline| self.owned.contains(&timeline.id));
        let last_cluster =
            self.current.as_ref().map(|last| last.cluster_id).or(last_own.and_then(|last| last.cluster_id));
        let continued = bumped_from.filter(|id| last_cluster == Some(*id)).unwrap_or(current.cluster_id);
        self.end_timeline();
        self.protect_partly_restored_timelines(continued);
        let is_new_service = std::mem::replace(&mut self.incarnation, incarnation) != incarnation;
        if is_new_service {
            self.owned.clear();
        }
        if is_new_service || self.inherited.is_none() {
            update_summaries(&mut self.timelines, catalog);
            self.record_inherited_revisions();
            // A reverted record may not know that this cluster has a timeline already.
            let last_listed = self.timelines.iter().rev().find_map(|timeline| timeline.cluster_id);
            let is_same_cluster = last_cluster.is_none_or(|last| last == continued);
            if is_new_service && (is_same_cluster || last_listed == Some(current.cluster_id)) {
                self.carry_over_rivals();
            }
        } else if last_cluster != Some(continued) {
            // The restore chose its data from the recorded listing, so it did not consider later writes.
            self.record_inherited_revisions();
        }
        self.owned.insert(current.timeline.clone());
        self.forked.extend(forked);
        self.locations.retain(|known| known.name != place.name);
        self.locations.insert(0, place);
        self.current = Some(current);
    }

    /// Records which locations belong to another service, before this one starts a timeline elsewhere. `catalog` is a
    /// listing from just before.
    pub fn record_foreign_locations(&mut self, catalog: &Catalog, foreign: &[String]) {
        self.left_at.retain(|name, _| foreign.contains(name));
        let objects = catalog.timelines.iter().flat_map(Timeline::objects);
        let Some(newest) = objects.map(|object| object.modified_at).max() else { return };
        for name in foreign.iter().filter(|name| catalog.locations.contains(name)) {
            self.left_at.entry(name.clone()).or_insert(newest);
        }
    }

    /// Protects the last timeline from the size limit if `recovered` may lack its writes. Call this before the next one
    /// starts. The last one may have ended already, because it was ahead of the cluster.
    pub fn protect_timeline_after_recovery(&mut self, recovered: &cetcd_core::recorded::recovery::Recovered) {
        if recovered.from.may_trail_archive && self.spared_for.replace(recovered.at) != Some(recovered.at) {
            let last =
                self.current_timeline_summaries().into_iter().rfind(|timeline| self.owned.contains(&timeline.id));
            self.spared.extend(last.map(|timeline| timeline.id));
        }
    }

    /// Protects the partly restored timeline and the later ones of its cluster from the size limit, unless `cluster_id`
    /// shows that nothing was restored yet.
    fn protect_partly_restored_timelines(&mut self, cluster_id: u64) {
        let mut rest =
            self.timelines.iter().skip_while(|one| Some(&one.id) != self.partly_restored.as_ref()).peekable();
        let replaced = rest.peek().and_then(|first| first.cluster_id);
        if replaced != Some(cluster_id) {
            let own = rest.filter(|one| one.cluster_id.is_none() || one.cluster_id == replaced);
            self.spared.extend(own.map(|one| one.id.clone()));
            self.partly_restored = None;
        }
    }

    fn record_inherited_revisions(&mut self) {
        let foreign = self.timelines.iter().filter(|timeline| !self.owned.contains(&timeline.id));
        self.inherited = Some(foreign.map(|timeline| (timeline.id.clone(), timeline.reached.revision)).collect());
    }

    /// Keeps the rivals of the last timeline as rivals of the next one, because only a restore resolves a conflict. A
    /// rival is a timeline with writes that were unknown when the data was chosen.
    fn carry_over_rivals(&mut self) {
        let rivals = self.timelines.iter().filter(|timeline| timeline.is_rival);
        self.inherited.get_or_insert_default().extend(rivals.map(|rival| (rival.id.clone(), 0)));
    }

    /// Records a listing. `shipped` is the point that the archivers had reported as stored before the listing, so the
    /// listing must contain everything up to it.
    pub fn record_listing(&mut self, catalog: &Catalog, shipped: Point, now: Timestamp) {
        let mut scan = Scan { bytes: catalog.bytes(), stored: shipped.index, at: Some(now), ..Scan::default() };
        // A location that does not respond makes a listing slow, and `snapshot move` may have dropped it meanwhile.
        let unlisted = catalog.unlisted.iter().find(|(name, _)| self.locations.iter().any(|place| place.name == *name));
        scan.unlisted = unlisted.map(|(location, error)| format!("{location}: {error}"));
        scan.merged_segments =
            catalog.timelines.iter().flat_map(|one| &one.segments).filter(|one| one.is_merged).count();
        // Later reports must not count: their segments may be missing from the listing.
        let later = std::mem::replace(&mut self.shipped, Shipped { stored: shipped, ..Shipped::default() });
        self.timelines = self.current_timeline_summaries();
        self.shipped = later;
        update_summaries(&mut self.timelines, catalog);
        self.record_handovers(&catalog.handovers);
        self.drop_superseded_ends(catalog);
        if let Some(current) = &self.current {
            let base = catalog.timeline(&current.timeline).and_then(|timeline| timeline.bases.last());
            scan.base = base.map(|base| (base.point(), base.manifest.about.etcd_version.clone()));
            scan.is_base_unlabelled = base.is_some_and(|base| base.manifest.about.branch().is_none());
            let recent = (current.since.min(now) + HANDOVER_GRACE_PERIOD).max(now - FOREIGN_WRITER_TIMEOUT)
                ..now + FOREIGN_WRITER_TIMEOUT;
            let mut others = catalog.timelines.iter().filter(|timeline| !self.owned.contains(&timeline.id));
            let foreign = others.find(|timeline| timeline.segments.iter().any(|segment| recent.contains(&segment.to)));
            scan.foreign = foreign.map(|timeline| timeline.id.clone());
        }
        (self.spans, self.scan) = (catalog.spans(), scan);
        self.damaged.retain(|name| catalog.has_object(name));
        self.unreadable.names.retain(|name| catalog.has_object(name));
        self.spared.retain(|id| self.timelines.iter().any(|timeline| timeline.id == *id));
        self.forked.retain(|timeline| catalog.timeline(timeline).is_some());
    }

    /// Records the faults that a read found. If there are too many damaged objects, the newest are recorded, because
    /// they make a new base necessary.
    pub fn record_findings(&mut self, findings: &VerificationResults) {
        let room = MAX_DAMAGED_OBJECTS.saturating_sub(self.damaged.len());
        self.damaged.extend(findings.damaged.iter().rev().take(room).cloned());
        for (timeline, agreed) in &findings.forks {
            self.forked.insert(timeline.clone());
            self.record_mismatch(timeline, *agreed);
        }
    }

    /// Records that the entries after `verified` do not give the cluster's data. The log then counts as broken up to the
    /// next base.
    pub fn record_mismatch(&mut self, timeline: &str, verified: Point) {
        let breaks = self.breaks.entry(timeline.to_owned()).or_default();
        if let Err(position) = breaks.binary_search_by_key(&verified.index, |point| point.index) {
            breaks.insert(position, verified);
            breaks.truncate(MAX_BREAKS);
        }
        // Until the next listing, the later bases of this span are unknown.
        self.timelines = self.current_timeline_summaries();
        if let Some(span) =
            self.spans.iter_mut().find(|span| span.timeline == timeline && span.contains(verified.index))
        {
            span.to = verified;
        }
    }

    /// Records the retention clock's reading for the listed objects, from which their age is later computed. Advance
    /// the clock to now before calling this.
    pub fn record_ages(&mut self, catalog: &Catalog) {
        let retention = self.retention_seconds();
        self.window.record_write_times(catalog);
        for timeline in &self.timelines {
            self.window.record_reached_index(&timeline.id, timeline.reached.index, retention);
        }
    }

    /// Whether all of a timeline is older than the retention period, or was dropped for the size limit.
    pub(crate) fn has_expired(&self, timeline: &TimelineSummary) -> bool {
        !self.is_current(&timeline.id)
            && (self.is_dropped(&timeline.id)
                || self.window.expired_through_index(&timeline.id, self.retention_seconds())
                    >= Some(timeline.reached.index))
    }

    /// Whether any timeline is due for deletion.
    pub fn has_expired_timeline(&self) -> bool {
        self.timelines.iter().any(|timeline| self.has_expired(timeline))
    }

    /// Forgets the expired timelines and the earlier locations that have no objects in `catalog`.
    pub fn forget_expired(&mut self, catalog: &Catalog) {
        let mut timelines = std::mem::take(&mut self.timelines);
        timelines.retain(|timeline| catalog.timeline(&timeline.id).is_some() || !self.has_expired(timeline));
        let current = self.current.as_ref().map(|current| current.timeline.as_str());
        let is_known = |id: &str| {
            Some(id) == current || catalog.timeline(id).is_some() || timelines.iter().any(|one| one.id == id)
        };
        self.window.retain(is_known);
        self.floors.retain(|id, _| is_known(id));
        self.handovers.retain(|id, handover| is_known(id) || handover.is_ignored);
        self.breaks.retain(|id, breaks| {
            let first = catalog.timeline(id).and_then(|timeline| timeline.points().map(|point| point.index).min());
            breaks.retain(|point| Some(point.index) >= first);
            is_known(id) && !breaks.is_empty()
        });
        if current.is_some_and(|current| self.window.expired_through_index(current, self.retention_seconds()).is_some())
        {
            // Everything before the current timeline has expired, so a location that is gone can be forgotten.
            let first = self.locations.first().cloned();
            self.locations.retain(|place| Some(place) == first.as_ref() || catalog.locations.contains(&place.name));
            self.owned.retain(|id| is_known(id));
        }
        self.timelines = timelines;
    }
}
