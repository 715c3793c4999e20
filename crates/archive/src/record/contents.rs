//! Queries about an archive's contents that need only its record. No I/O.

use cetcd_core::{
    EtcdVersion,
    recorded::{
        backup::timeline::{ArchiveSummary, TimelineSummary},
        lineage::Branch,
    },
};
use jiff::{SignedDuration, Timestamp};

use super::ArchiveRecord;
use crate::{Catalog, Lineage, Point, Span, is_fed_by_watch};

/// An upper bound for how far the report of a working archiver is behind the clock.
const MAX_NORMAL_LAG: SignedDuration = SignedDuration::from_secs(10);

impl ArchiveRecord {
    /// Whether new entries go to this timeline.
    pub fn is_current(&self, timeline: &str) -> bool {
        self.current.as_ref().is_some_and(|current| current.timeline == timeline)
    }

    /// Whether a watch feeds the current timeline.
    pub fn is_watched(&self) -> bool {
        self.current.as_ref().is_some_and(|current| is_fed_by_watch(&current.timeline))
    }

    /// Whether a working archiver is only a few seconds short of `time`, so that waiting for it is worthwhile.
    pub fn is_about_to_cover(&self, time: Timestamp) -> bool {
        let Some(current) = self.current.as_ref().filter(|_| self.shipped.error.is_empty()) else { return false };
        let ahead = time.duration_since(self.shipped.stored.time.max(current.since));
        ahead.is_positive() && ahead <= MAX_NORMAL_LAG
    }

    /// The retention period in seconds.
    pub(crate) fn retention_seconds(&self) -> u64 {
        u64::from(self.retention_days.max(1)) * 86_400
    }

    /// The last span of the current timeline, if the entries that are archived now extend it.
    pub fn open_span(&self) -> Option<&Span> {
        let span = self.spans.iter().rfind(|span| self.is_current(&span.timeline))?;
        let listed = self.timelines.iter().find(|timeline| timeline.id == span.timeline);
        let stored = listed.map_or(0, |timeline| timeline.reached.index).max(self.scan.stored);
        let is_broken = self.breaks.get(&span.timeline).into_iter().flatten().any(|point| span.contains(point.index));
        (!is_broken && span.to.index >= stored && span.to.index + 1 >= self.shipped.resumed_at).then_some(span)
    }

    /// The spans, including what was archived since the last listing.
    pub fn current_spans(&self) -> Vec<Span> {
        if self.is_discarded {
            return Vec::new();
        }
        let open = self.open_span().filter(|span| span.from.index <= self.shipped.stored.index);
        let mut spans = self.spans.clone();
        if let Some(span) = spans.iter_mut().find(|span| Some(&**span) == open) {
            span.to.advance(self.shipped.stored);
        }
        spans
    }

    /// The summaries, including what was archived since the last listing.
    pub(crate) fn current_timeline_summaries(&self) -> Vec<TimelineSummary> {
        let mut timelines = self.timelines.clone();
        // The record of an earlier release has only spans.
        for span in &self.spans {
            match timelines.iter_mut().find(|timeline| timeline.id == span.timeline) {
                Some(timeline) => timeline.reached.advance(span.to),
                None => timelines.push(TimelineSummary {
                    id: span.timeline.clone(),
                    start: span.from,
                    reached: span.to,
                    ..TimelineSummary::default()
                }),
            }
        }
        for started in self.ended_unlisted.iter().chain(&self.current) {
            if let Some(timeline) = timelines.iter_mut().find(|timeline| timeline.id == started.timeline) {
                timeline.cluster_id = Some(started.cluster_id);
                timeline.branch = started.branch.clone().or(timeline.branch.take());
            }
        }
        if let Some(timeline) = timelines.iter_mut().find(|timeline| self.is_current(&timeline.id)) {
            timeline.reached.advance(self.shipped.stored);
            // Include the entries that etcd purged before they were read.
            timeline.reached.advance(Point { index: self.shipped.resumed_at.saturating_sub(1), ..timeline.reached });
        }
        timelines
    }

    /// The breaks within timelines, each from the last restorable point to the next one or to the timeline's end.
    pub fn gaps(&self) -> Vec<Span> {
        let (spans, mut gaps) = (self.current_spans(), Vec::new());
        for TimelineSummary { id, start, reached, .. } in
            self.current_timeline_summaries().into_iter().filter(|one| !self.is_discarded && !self.is_dropped(&one.id))
        {
            let own: Vec<&Span> = spans.iter().filter(|span| span.timeline == id).collect();
            for (before, after) in own.iter().zip(own.iter().skip(1)) {
                // A base can be ahead of the archiver, which may still store the entries before it.
                let is_skipped = before.to.index + 1 < self.shipped.resumed_at;
                if !self.is_current(&id) || is_skipped || self.scan.stored >= after.from.index {
                    gaps.push(Span { timeline: id.clone(), from: before.to, to: after.from });
                }
            }
            // A watch starts before the first base is taken.
            let awaits_base = is_fed_by_watch(&id)
                && self.current.as_ref().is_some_and(|current| current.timeline == id && self.scan.base.is_none());
            if own.last().map_or(!awaits_base, |last| last.to.index < reached.index) {
                gaps.push(Span { from: own.last().map_or(start, |last| last.to), to: reached, timeline: id });
            }
        }
        gaps
    }

    /// The first timeline of which `catalog` lacks a moment that was stored and has not expired. The current one is left
    /// out, because it is still growing.
    pub fn first_incomplete_timeline(&self, catalog: &Catalog) -> Option<String> {
        let is_complete = |known: &TimelineSummary| {
            let Some(listed) = catalog.timeline(&known.id) else { return false };
            let horizon = self.window.expired_through_index(&known.id, self.retention_seconds());
            let floor = self.floors.get(&known.id).copied();
            let needed_from = known.start.index.max(horizon.max(floor).unwrap_or_default());

            // The log may start before the first base.
            let has_start = listed.points().any(|point| point.index <= needed_from);
            let spans = listed.spans();
            let needed = spans.iter().find(|span| span.to.index >= needed_from);
            has_start && needed.is_some_and(|span| span.to.index >= known.reached.index)
        };
        let mut ended = self
            .current_timeline_summaries()
            .into_iter()
            .filter(|one| !self.is_current(&one.id) && !self.has_expired(one));
        ended.find(|timeline| !is_complete(timeline)).map(|timeline| timeline.id)
    }

    /// The input for `Restorable`.
    pub fn summary(&self) -> ArchiveSummary {
        if self.is_discarded {
            return ArchiveSummary::default();
        }
        let timelines = self.current_timeline_summaries();
        ArchiveSummary {
            ignored_revision: self.highest_ignored_revision(&timelines),
            continued: self.timelines_continued_by_original(&timelines),
            contested: self.contested_timelines(&timelines),
            timelines,
            spans: self.current_spans(),
            gaps: self.gaps(),
            absent: self.absent.clone(),
            unreadable: self.scan.failure.clone(),
            unlisted: self.scan.unlisted.clone(),
            is_uploading: self.current.is_some() && (self.shipped.spool_bytes > 0 || self.awaits_report),
        }
    }

    /// The etcd versions that its moments need, each once.
    pub fn needed_versions(&self) -> Vec<EtcdVersion> {
        let mut versions = Vec::new();
        for need in self.timelines.iter().flat_map(|timeline| &timeline.needs).filter(|_| !self.is_discarded) {
            versions.extend((!versions.contains(&need.version)).then(|| need.version.clone()));
        }
        versions
    }

    /// Whether only watched timelines need this version. Any version that opens their bases can take its place.
    pub fn may_substitute_version(&self, version: &EtcdVersion) -> bool {
        let mut logged = self.timelines.iter().filter(|timeline| !is_fed_by_watch(&timeline.id));
        logged.all(|timeline| timeline.needs.iter().all(|need| need.version != *version))
    }

    /// The branches of its timelines.
    pub fn branches(&self) -> impl Iterator<Item = &Branch> {
        let started = self.ended_unlisted.iter().chain(&self.current).filter_map(|started| started.branch.as_ref());
        self.timelines.iter().filter_map(|timeline| timeline.branch.as_ref()).chain(started)
    }

    /// The label for the bases of the current timeline.
    pub fn lineage(&self) -> Option<Lineage> {
        Some(Lineage { writer: self.incarnation, inherited: self.inherited.clone()? })
    }
}
