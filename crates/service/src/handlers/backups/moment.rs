//! Resolves a requested point in time to a position in the archive.

mod refusal;

use std::{fmt::Display, time::Duration};

use cetcd_api::{Error, Text, structures::EtcdPointInTime};
use cetcd_archive::{Archive, Catalog, Mark, Point, Span, Timeline, is_fed_by_watch, times::MAX_MARK_INTERVAL};
use cetcd_core::{
    InstanceId,
    base::log_end::LogEnd,
    desired::instance::{Moment, Restore},
    recorded::backup::{Contents, Snapshot, timeline::VersionAbsence},
    report::suggestion::Destination,
};
use cetcd_rules::backups::restorable::Omission;
use jiff::{SignedDuration, Timestamp};

use super::recovery::{ARCHIVE_READ_TIMEOUT, ListedArchive};
use crate::{
    Service,
    handlers::archive::{archive_error, no_archive},
};

/// A requested time is refused if the writes of a longer period than this before it may be missing.
const MAX_TIME_UNCERTAINTY: SignedDuration = SignedDuration::from_secs(5);

const LAG_POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_LAG_POLLS: usize = 24;

/// A moment that can be restored.
pub(crate) struct RestorableMoment {
    pub moment: Moment,
    /// The contents of the moment's base snapshot, with the moment's etcd version. This suffices to check the target
    /// instance.
    pub estimate: Contents,
    pub timeline: Timeline,
}

impl Service {
    /// Finds the requested moment. The caller must have checked that the user may see the instance's backups.
    pub(super) async fn find_moment(
        &self,
        id: &InstanceId,
        wanted: &EtcdPointInTime,
        accepts_loss: bool,
        into: Option<&Destination>,
    ) -> Result<(RestorableMoment, Vec<Omission>), Error> {
        if let Some(time) = &wanted.time {
            self.await_archived(id, time).await?;
        }
        let is_off = self.view.instance(id).is_some_and(|found| found.value.spec.meta.archive_days.is_none());
        let (archive, ListedArchive { record, catalog }) = (self.open_archive(id).await?, self.list_archive(id).await?);
        if let Some(failure) = record.scan.failure.clone() {
            return Err(archive_error(cetcd_archive::Error::Unavailable(failure)));
        }
        if is_off && catalog.spans().is_empty() {
            return Err(no_archive(id));
        }
        let mut summary = record.summary();
        // The running archiver's last observation proves that a quiet cluster had no later write.
        let catalog = catalog.with_live_observation(&record.shipped.timeline, record.shipped.stored);
        let restored_at = self.view.status(id).map_or(0, |status| status.revision);
        let earlier = timeline_before_restore(&catalog, wanted, restored_at)?;
        let wanted = &EtcdPointInTime { timeline: earlier.or_else(|| wanted.timeline.clone()), ..wanted.clone() };
        let resolved =
            self.with_timeout(ARCHIVE_READ_TIMEOUT, Box::pin(resolve_point_in_time(&archive, &catalog, wanted))).await;
        let resolved = resolved.unwrap_or_else(|| Err(refusal::read_timeout(ARCHIVE_READ_TIMEOUT)));
        let mut moment =
            resolved.map_err(|error| if is_off { refusal::with_archive_off_hint(id, error) } else { error })?;
        let mut omissions = Vec::new();
        if wanted.latest == Some(true) {
            let restorable = if let Some(chosen) = &wanted.timeline {
                summary.retain_timelines(|timeline| timeline.id == *chosen);
                self.restorable_in_named_timeline(id, &summary)
            } else {
                self.restorable_in_archive(id, &summary)
            };
            moment =
                self.choose_latest(id, &restorable, accepts_loss, into)?.moment().ok_or_else(refusal::empty_archive)?;
            omissions = restorable.omissions;
        } else if let Some((need, _)) = summary
            .unmet_version_needs(&moment.timeline)
            .find(|(need, absence)| *absence == VersionAbsence::Unavailable && need.covers(moment.index))
        {
            return Err(refusal::version_missing(need));
        }
        Ok((describe_moment(&catalog, moment)?, omissions))
    }

    /// Gives the archiver a few seconds to store a time that has just passed. The storage is not listed meanwhile.
    pub(crate) async fn await_archived(&self, id: &InstanceId, time: &str) -> Result<(), Error> {
        let Ok(time) = time.parse() else { return Ok(()) };
        for _ in 0..MAX_LAG_POLLS {
            if !self.archive_state(id).await?.is_about_to_cover(time) {
                break;
            }
            self.timer.sleep(LAG_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// The term and index of a moment's last entry. The term is 0 if only a base has that entry.
    pub(crate) async fn last_entry_with_timeout(
        &self,
        id: &InstanceId,
        found: &RestorableMoment,
    ) -> Result<LogEnd, Error> {
        self.with_timeout(ARCHIVE_READ_TIMEOUT, Box::pin(self.read_last_entry(id, found)))
            .await
            .unwrap_or_else(|| Err(refusal::read_timeout(ARCHIVE_READ_TIMEOUT)))
    }

    /// Like [`Self::last_entry_with_timeout`], but without a timeout.
    pub(crate) async fn read_last_entry(&self, id: &InstanceId, found: &RestorableMoment) -> Result<LogEnd, Error> {
        let index = found.moment.index;
        let mut reader = self.open_archive(id).await?.read(&found.timeline, index, index);
        let term = match Box::pin(reader.next()).await {
            Err(cetcd_archive::Error::Missing { .. }) => None,
            read => read.map_err(archive_error)?.and_then(|segment| Some(segment.entries.first()?.term)),
        };
        Ok(LogEnd { term: term.unwrap_or(0), index })
    }

    /// The request to build and restore a snapshot of `moment`.
    pub(crate) fn restore_request_for_moment(&self, source: &InstanceId, moment: Moment, skip_backup: bool) -> Restore {
        Restore {
            id: self.entropy.uuid(),
            source: source.clone(),
            snapshot: format!(
                "at-{}-{}",
                moment.time.strftime("%Y%m%d-%H%M%S"),
                self.entropy.lowercase_alphanumeric(6)
            ),
            object: Some(Snapshot::generate_object_id(self.entropy.as_ref())),
            restores_users: false,
            skip_backup,
            moment: Some(Box::new(moment)),
            recovery: None,
        }
    }
}

pub(crate) fn describe_moment(catalog: &Catalog, moment: Moment) -> Result<RestorableMoment, Error> {
    let timeline = catalog.timeline(&moment.timeline).ok_or_else(refusal::empty_archive)?;
    let base = &timeline.base_for(moment.index).ok_or_else(refusal::empty_archive)?.manifest;
    let estimate = Contents {
        position: None,
        version: timeline.version_at(moment.index).unwrap_or(&base.about.etcd_version).clone(),
        cluster_id: base.about.cluster_id,
        revision: base.contents.revision,
        keys: base.contents.keys,
        bytes: base.contents.bytes,
        stored_bytes: base.stored_bytes,
        sha256: String::new(),
    };
    Ok(RestorableMoment { moment, estimate, timeline: timeline.clone() })
}

/// The ID of a timeline's branch, if its newest base records one.
fn branch_of(catalog: &Catalog, timeline: &str) -> Option<String> {
    Some(catalog.timeline(timeline)?.bases.last()?.manifest.about.branch()?.id)
}

/// Finds the timeline of a revision from before the last restore, which began at the revision `restored_at`. Returns
/// `None` if the request names a timeline, or the revision may belong to the present history.
fn timeline_before_restore(
    catalog: &Catalog,
    wanted: &EtcdPointInTime,
    restored_at: i64,
) -> Result<Option<String>, Error> {
    let Some(revision) = wanted.revision.filter(|revision| *revision < restored_at && wanted.timeline.is_none()) else {
        return Ok(None);
    };
    let history = |span: &Span| branch_of(catalog, &span.timeline).unwrap_or_else(|| span.timeline.clone());
    let mut spans = catalog.spans();
    let newest = spans.last().map(history);
    if spans.iter().any(|span| Some(history(span)) == newest && span.from.revision <= revision) {
        return Ok(None);
    }

    spans.retain(|span| (span.from.revision..=span.to.revision).contains(&revision));
    spans.reverse();
    spans.dedup_by_key(|span| history(span));
    let mut timelines: Vec<String> = spans.into_iter().map(|span| span.timeline).collect();
    if timelines.len() > 1 { Err(refusal::ambiguous_revision(revision, &timelines)) } else { Ok(timelines.pop()) }
}

/// Resolves a time, the latest state, an index or a revision. An error names the nearest usable moments.
pub(crate) async fn resolve_point_in_time(
    archive: &Archive,
    catalog: &Catalog,
    wanted: &EtcdPointInTime,
) -> Result<Moment, Error> {
    let mut spans = catalog.spans();
    let newest = spans.last().ok_or_else(refusal::empty_archive)?.timeline.clone();
    if let Some(chosen) = wanted.timeline.as_ref().or(wanted.time.is_none().then_some(&newest)) {
        let mut known: Vec<_> = spans.iter().map(|span| span.timeline.clone()).collect();
        known.dedup();
        // A change of `backup.url` also ends a timeline. Search the branch's other timelines too, because a position
        // identifies one moment within a branch.
        let branch = |id: &str| branch_of(catalog, id);
        let shared = branch(chosen).filter(|_| wanted.timeline.is_none());
        // The exception is an index: indexes are not comparable after a migration has switched the archive from a watch
        // to the WAL.
        let is_alike = |id: &str| wanted.index.is_none() || is_fed_by_watch(id) == is_fed_by_watch(chosen);
        let is_shared = |id: &str| shared.is_some() && branch(id) == shared && is_alike(id);
        spans.retain(|span| span.timeline == *chosen || is_shared(&span.timeline));
        if spans.is_empty() {
            return Err(Error::wrong_value(chosen, "PointInTime.Timeline").with_expected_one_of(&known));
        }
    }
    let log = |span: &Span| {
        let timeline = catalog.timeline(&span.timeline).ok_or_else(refusal::empty_archive)?;
        Ok::<_, Error>(SpanReader { archive, timeline, span: span.clone() })
    };
    match (&wanted.time, wanted.latest == Some(true), wanted.index, wanted.revision, &wanted.before_delete_of) {
        (Some(text), false, None, None, None) => {
            let time: Timestamp = text.parse().map_err(|_| refusal::invalid_time(text, &spans))?;
            // The times of spans can overlap, and then the newer timeline is the one that served. But a span whose
            // start or end time is wrong only appears to cover the requested time, so prefer a span that has a mark
            // near that time.
            let mut first = None;
            for span in spans.iter().rev() {
                let log = log(span)?;
                if log.may_cover(time) {
                    let found = log.last_mark_until(time).await?;
                    if time.duration_since(found.time) <= MAX_MARK_INTERVAL && log.continues_after(time, found) {
                        return log.moment_at_time(time, found).await;
                    }
                    first = first.or(log.continues_after(time, found).then_some((log, found)));
                }
            }
            match first {
                Some((log, found)) => log.moment_at_time(time, found).await,
                None => Err(not_covered_error(&spans, time, |point| point.time, Text::new("the time", "时间"))),
            }
        }
        (None, true, None, None, None) => {
            spans.last().map(|span| moment_at(span, span.to)).ok_or_else(refusal::empty_archive)
        }
        (None, false, Some(index), None, None) => {
            let log = log(span_containing(&spans, index, |point| point.index, Text::new("index", "索引"))?)?;
            let observed = log.first_mark_from(index, |_| true).await?;
            Ok(moment_at(&log.span, Point { index, ..observed }))
        }
        (None, false, None, Some(revision), None) => {
            log(span_containing(&spans, revision, |point| point.revision, Text::new("revision", "修订版本"))?)?
                .moment_at_revision(revision)
                .await
        }
        _ => Err(refusal::needs_exactly_one_target()),
    }
}

/// The newest span that has `value`.
fn span_containing<'a, T: Ord + Copy + Display>(
    spans: &'a [Span],
    value: T,
    of: fn(&Point) -> T,
    name: Text<&str>,
) -> Result<&'a Span, Error> {
    let found = spans.iter().rfind(|span| (of(&span.from)..=of(&span.to)).contains(&value));
    found.ok_or_else(|| not_covered_error(spans, value, of, name))
}

fn not_covered_error<T: Ord + Copy + Display>(
    spans: &[Span],
    value: T,
    of: fn(&Point) -> T,
    name: Text<&str>,
) -> Error {
    let before = spans.iter().map(|span| of(&span.to)).filter(|end| *end < value).max();
    let after = spans.iter().map(|span| of(&span.from)).filter(|start| *start > value).min();
    refusal::not_covered(name, value, before, after)
}

fn moment_at(span: &Span, point: Point) -> Moment {
    Moment { timeline: span.timeline.clone(), time: point.time, index: point.index, revision: None }
}

/// An unbroken part of a timeline.
struct SpanReader<'a> {
    archive: &'a Archive,
    timeline: &'a Timeline,
    span: Span,
}

impl SpanReader<'_> {
    /// Whether `time` may be within the span. If the clock was behind when the span ended, earlier segments have later
    /// times.
    fn may_cover(&self, time: Timestamp) -> bool {
        let mut segments = self.timeline.segments.iter().filter(|segment| self.span.contains(segment.last));
        self.span.from.time <= time && (time <= self.span.to.time || segments.any(|segment| time <= segment.to))
    }

    /// Whether the span continues after `time`, given the last observation before it.
    fn continues_after(&self, time: Timestamp, found: Point) -> bool {
        time <= self.span.to.time || found.revision < self.span.to.revision
    }

    /// `found` is the last observation at or before `time`.
    async fn moment_at_time(&self, time: Timestamp, found: Point) -> Result<Moment, Error> {
        if time.duration_since(found.time) <= MAX_TIME_UNCERTAINTY {
            return Ok(moment_at(&self.span, found));
        }
        // Either the cluster was quiet, or the archiver was down and read the entries later.
        if found.index < self.span.to.index {
            let changed = self.first_mark_from(found.index + 1, |_| true).await?.time;
            let unchanged =
                self.last_mark_until(changed.checked_sub(SignedDuration::from_nanos(1)).unwrap_or(changed)).await?;
            if unchanged.time < time || unchanged.index > found.index {
                return Err(refusal::unobserved_time(time, found, changed));
            }
        }
        Ok(moment_at(&self.span, Point { time, ..found }))
    }

    async fn moment_at_revision(&self, revision: i64) -> Result<Moment, Error> {
        let Span { from, to, .. } = self.span;
        let mut segments = self.timeline.segments.iter();
        let reached = match segments.find(|segment| segment.last > from.index && segment.revision >= revision) {
            _ if revision == from.revision => from,
            Some(segment) => {
                let start = segment.first.saturating_sub(1).max(from.index + 1);
                self.first_mark_from(start, |mark| mark.min_revision >= revision).await?
            }
            None => to,
        };
        Ok(Moment { revision: Some(revision), ..moment_at(&self.span, reached) })
    }

    /// The last observation at or before `time`.
    async fn last_mark_until(&self, time: Timestamp) -> Result<Point, Error> {
        let Span { from, to, .. } = self.span;
        if time == to.time {
            return Ok(to);
        }
        let Some(reading) = self.archive.clock_reading_at(self.timeline, time).await.map_err(archive_error)? else {
            return Ok(from);
        };
        if let Some(other) = reading.repeated_at {
            return Err(refusal::ambiguous_time(time, reading.mark.min_revision, other.revision));
        }
        Ok(match reading.mark {
            mark if mark.index > to.index => to,
            mark if mark.index >= from.index => Point { time: mark.time.max(from.time), ..mark.point() },
            _ => from,
        })
    }

    /// The first matching observation at or after `index`, or the end of the span.
    async fn first_mark_from(&self, index: u64, matches: impl Fn(&Mark) -> bool) -> Result<Point, Error> {
        let Span { from, to, .. } = self.span;
        if index <= from.index || index > to.index {
            return Ok(if index > to.index { to } else { from });
        }
        let mut segments = self.archive.read(self.timeline, index, to.index);
        while let Some(segment) = segments.next().await.map_err(archive_error)? {
            if let Some(mark) = segment.marks.into_iter().find(|mark| mark.index >= index && matches(mark)) {
                return Ok(mark.point());
            }
        }
        Ok(to)
    }
}
