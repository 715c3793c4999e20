//! Resolves a requested point in time to a position in the archive.

mod refusal;

use std::time::Duration;

use cetcd_api::{Error, structures::EtcdPointInTime};
use cetcd_archive::{Archive, Catalog, Mark, Point, Span, Timeline};
use cetcd_core::{
    Instance, InstanceId,
    backup::{Contents, Moment, Snapshot},
    instance::Restore,
    recovery::LogEnd,
};
use jiff::{SignedDuration, Timestamp};

use crate::{Service, handlers::archive::archive_error};

/// The longest that a request reads the archive.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A time is refused if writes before it may be missing for longer than this.
const COARSEST: SignedDuration = SignedDuration::from_secs(5);

/// A moment that can be restored.
pub(crate) struct Found {
    pub moment: Moment,
    /// The contents of its base, with the moment's version. Enough to check the target instance.
    pub estimate: Contents,
    pub timeline: Timeline,
}

impl Service {
    /// Finds the requested moment. The caller must have checked that the user may see the instance's backups.
    pub(crate) async fn find_moment(&self, id: &InstanceId, wanted: &EtcdPointInTime) -> Result<Found, Error> {
        let find = async {
            let archive = self.archive(id).await?;
            let catalog = archive.catalog().await.map_err(archive_error)?;
            let moment = resolve(&archive, &catalog, wanted).await?;
            describe(&catalog, moment).ok_or_else(refusal::empty)
        };
        self.within(TIMEOUT, Box::pin(find)).await.unwrap_or_else(|| Err(refusal::slow(TIMEOUT)))
    }

    /// The end of the archive, if the instance is being archived and can read the data.
    pub(crate) async fn archive_end(&self, instance: &Instance) -> Result<Option<Found>, Error> {
        if instance.spec.meta.archive_days.is_none() {
            return Ok(None);
        }
        let list = async { self.archive(&instance.id).await?.catalog().await.map_err(archive_error) };
        let catalog = self.within(TIMEOUT, Box::pin(list)).await.unwrap_or_else(|| Err(refusal::slow(TIMEOUT)))?;
        let end = catalog.spans().last().and_then(|span| describe(&catalog, at(span, span.to)));
        Ok(end.filter(|end| instance.spec.cluster.version.reads_data_of(&end.estimate.version)))
    }

    /// The term and index of a moment's last entry. The term is 0 if only a base has that entry.
    pub(crate) async fn last_entry(&self, id: &InstanceId, found: &Found) -> Result<LogEnd, Error> {
        let index = found.moment.index;
        let mut reader = self.archive(id).await?.read(&found.timeline, index, index);
        let term = match self.within(TIMEOUT, Box::pin(reader.next())).await {
            None => return Err(refusal::slow(TIMEOUT)),
            Some(Err(cetcd_archive::Error::Missing { .. })) => None,
            Some(read) => read.map_err(archive_error)?.and_then(|segment| Some(segment.entries.first()?.term)),
        };
        Ok(LogEnd { term: term.unwrap_or(0), index })
    }

    /// The request to build and restore a snapshot of `moment`.
    pub(crate) fn restore_of(&self, source: &InstanceId, moment: Moment, skip_backup: bool) -> Restore {
        Restore {
            id: self.entropy.uuid(),
            source: source.clone(),
            snapshot: format!(
                "at-{}-{}",
                moment.time.strftime("%Y%m%d-%H%M%S"),
                self.entropy.lowercase_alphanumeric(6)
            ),
            object: Some(Snapshot::draw_object(self.entropy.as_ref())),
            skip_backup,
            moment: Some(Box::new(moment)),
            recovery: None,
        }
    }
}

fn describe(catalog: &Catalog, moment: Moment) -> Option<Found> {
    let timeline = catalog.timeline(&moment.timeline)?;
    let base = &timeline.base_for(moment.index)?.manifest;
    let estimate = Contents {
        version: timeline.version_at(moment.index).unwrap_or(&base.about.etcd_version).clone(),
        cluster_id: base.about.cluster_id,
        revision: base.contents.revision,
        keys: base.contents.keys,
        bytes: base.contents.bytes,
        stored_bytes: base.stored_bytes,
        sha256: String::new(),
    };
    Some(Found { moment, estimate, timeline: timeline.clone() })
}

/// Resolves a time, the latest state, an index or a revision. An error names the nearest usable moments.
pub(crate) async fn resolve(archive: &Archive, catalog: &Catalog, wanted: &EtcdPointInTime) -> Result<Moment, Error> {
    let mut spans = catalog.spans();
    let newest = spans.last().ok_or_else(refusal::empty)?.timeline.clone();
    if let Some(chosen) = wanted.timeline.as_ref().or(wanted.time.is_none().then_some(&newest)) {
        let mut known: Vec<_> = spans.iter().map(|span| span.timeline.clone()).collect();
        known.dedup();
        spans.retain(|span| span.timeline == *chosen);
        if spans.is_empty() {
            return Err(Error::wrong_value(chosen, "PointInTime.Timeline").expected_one_of(&known));
        }
    }
    let log = |span: &Span| {
        let timeline = catalog.timeline(&span.timeline).ok_or_else(refusal::empty)?;
        Ok::<_, Error>(Log { archive, timeline, span: span.clone() })
    };
    match (&wanted.time, wanted.latest == Some(true), wanted.index, wanted.revision, &wanted.before_delete_of) {
        (Some(text), false, None, None, None) => {
            let time: Timestamp = text.parse().map_err(|_| refusal::unclear_time(text, &spans))?;
            log(containing(&spans, time, |point| point.time, ["the time", "时间"])?)?.at_time(time).await
        }
        (None, true, None, None, None) => spans.last().map(|span| at(span, span.to)).ok_or_else(refusal::empty),
        (None, false, Some(index), None, None) => {
            let log = log(containing(&spans, index, |point| point.index, ["index", "索引"])?)?;
            let observed = log.first_mark(index, |_| true).await?;
            Ok(at(&log.span, Point { index, ..observed }))
        }
        (None, false, None, Some(revision), None) => {
            log(containing(&spans, revision, |point| point.revision, ["revision", "版本号"])?)?
                .at_revision(revision)
                .await
        }
        _ => Err(refusal::not_one_target()),
    }
}

/// The newest span that has `value`. Times can overlap, and then the newer timeline was the one that served.
fn containing<'a, T: Ord + Copy + std::fmt::Display>(
    spans: &'a [Span],
    value: T,
    of: fn(&Point) -> T,
    name: [&str; 2],
) -> Result<&'a Span, Error> {
    spans.iter().rfind(|span| (of(&span.from)..=of(&span.to)).contains(&value)).ok_or_else(|| {
        let before = spans.iter().map(|span| of(&span.to)).filter(|end| *end < value).max();
        let after = spans.iter().map(|span| of(&span.from)).filter(|start| *start > value).min();
        refusal::outside(name, value, before, after)
    })
}

fn at(span: &Span, point: Point) -> Moment {
    Moment { timeline: span.timeline.clone(), time: point.time, index: point.index, revision: None }
}

fn point(mark: Mark) -> Point {
    Point { time: mark.time, index: mark.index, revision: mark.min_revision }
}

/// An unbroken part of a timeline.
struct Log<'a> {
    archive: &'a Archive,
    timeline: &'a Timeline,
    span: Span,
}

impl Log<'_> {
    async fn at_time(&self, time: Timestamp) -> Result<Moment, Error> {
        let found = self.last_mark(time).await?;
        if time.duration_since(found.time) <= COARSEST {
            return Ok(at(&self.span, found));
        }
        // Either the cluster was quiet, or the archiver was down and read the entries later.
        if found.index < self.span.to.index {
            let changed = self.first_mark(found.index + 1, |_| true).await?.time;
            let unchanged =
                self.last_mark(changed.checked_sub(SignedDuration::from_nanos(1)).unwrap_or(changed)).await?;
            if unchanged.time < time {
                return Err(refusal::unobserved(time, found, changed));
            }
        }
        Ok(at(&self.span, Point { time, ..found }))
    }

    async fn at_revision(&self, revision: i64) -> Result<Moment, Error> {
        let Span { from, to, .. } = self.span;
        let mut segments = self.timeline.segments.iter();
        let reached = match segments.find(|segment| segment.last > from.index && segment.revision >= revision) {
            _ if revision == from.revision => from,
            Some(segment) => {
                let start = segment.first.saturating_sub(1).max(from.index + 1);
                self.first_mark(start, |mark| mark.min_revision >= revision).await?
            }
            None => to,
        };
        Ok(Moment { revision: Some(revision), ..at(&self.span, reached) })
    }

    /// The last observation at or before `time`.
    async fn last_mark(&self, time: Timestamp) -> Result<Point, Error> {
        let Span { from, to, .. } = self.span;
        if time >= to.time {
            return Ok(to);
        }
        Ok(match self.archive.mark_at(self.timeline, time).await.map_err(archive_error)? {
            Some(mark) if mark.index > to.index => to,
            Some(mark) if mark.index >= from.index => Point { time: mark.time.max(from.time), ..point(mark) },
            _ => from,
        })
    }

    /// The first matching observation at or after `index`, or the end of the span.
    async fn first_mark(&self, index: u64, matches: impl Fn(&Mark) -> bool) -> Result<Point, Error> {
        let Span { from, to, .. } = self.span;
        if index <= from.index || index > to.index {
            return Ok(if index > to.index { to } else { from });
        }
        let mut segments = self.archive.read(self.timeline, index, to.index);
        while let Some(segment) = segments.next().await.map_err(archive_error)? {
            if let Some(mark) = segment.marks.into_iter().find(|mark| mark.index >= index && matches(mark)) {
                return Ok(point(mark));
            }
        }
        Ok(to)
    }
}
