//! The contents of an archive, as a listing shows them. No I/O.

use cetcd_backup::Manifest;
use cetcd_core::{EtcdVersion, InstanceId};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Marks the name of a segment that an archiver wrote.
pub(crate) const SHIPPED: char = 's';
/// Marks the name of a segment that a merge wrote.
pub(crate) const MERGED: char = 'm';

/// The prefix of all objects in an instance's archive.
pub fn prefix(instance: &InstanceId) -> String {
    format!("{}{instance}/", cetcd_backup::store::ARCHIVES)
}

pub(crate) fn folder(instance: &InstanceId, timeline: &str) -> String {
    format!("{}{timeline}/", prefix(instance))
}

/// A listed object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Object {
    /// The position of its storage among the archive's.
    pub storage: usize,
    pub name: String,
    pub bytes: u64,
    pub modified_at: Timestamp,
}

/// The facts in a segment's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentInfo {
    /// The first index.
    pub first: u64,
    /// The last index, or `first - 1` if there is no entry.
    pub last: u64,
    /// The time of the first mark.
    pub from: Timestamp,
    /// The time of the last mark so far.
    pub to: Timestamp,
    /// The lower bound of the revision at that mark.
    pub revision: i64,
    /// The version of the member that it was read from.
    pub version: EtcdVersion,
    /// The stored size.
    pub bytes: u64,
    pub(crate) is_merged: bool,
    pub(crate) object: Object,
}

impl SegmentInfo {
    pub(crate) fn parse(object: &Object) -> Option<Self> {
        let parts: Vec<&str> = object.name.rsplit_once("/log/")?.1.split('_').collect();
        let [first, count, from, to, revision, version, suffix] = parts[..] else { return None };
        let time = |text: &str| Timestamp::from_microsecond(text.parse().ok()?).ok();
        let first: u64 = first.parse().ok()?;
        Some(Self {
            first,
            last: first.checked_add(count.parse().ok()?)?.checked_sub(1)?,
            from: time(from)?,
            to: time(to)?,
            revision: revision.parse().ok()?,
            version: version.parse().ok()?,
            bytes: object.bytes,
            is_merged: suffix.starts_with(MERGED),
            object: object.clone(),
        })
    }

    pub(crate) fn end(&self) -> Point {
        Point { time: self.to, index: self.last, revision: self.revision }
    }
}

/// A snapshot that entries can be replayed on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Base {
    /// Its consistent index.
    pub index: u64,
    /// Its revision.
    pub revision: i64,
    /// A time at which all of its writes had happened.
    pub time: Timestamp,
    /// Its manifest.
    pub manifest: Manifest,
    /// The manifest's object, then the data's.
    pub(crate) objects: [Object; 2],
}

impl Base {
    /// Its position in the timeline.
    pub fn point(&self) -> Point {
        Point { time: self.time, index: self.index, revision: self.revision }
    }
}

/// A position in a timeline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The time.
    pub time: Timestamp,
    /// The Raft index.
    pub index: u64,
    /// The revision, or a lower bound of it.
    pub revision: i64,
}

impl Point {
    /// Moves each coordinate forward to `other`, and never back.
    pub fn advance(&mut self, other: Self) {
        self.time = self.time.max(other.time);
        self.index = self.index.max(other.index);
        self.revision = self.revision.max(other.revision);
    }
}

/// A base and the unbroken log after it. Every moment in it can be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The timeline's ID.
    pub timeline: String,
    /// The first base.
    pub from: Point,
    /// The end of the log.
    pub to: Point,
}

/// One history of a cluster, in which an index names exactly one entry.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// A number and a random suffix, such as `3-k2x9ab`.
    pub id: String,
    /// The bases, by index.
    pub bases: Vec<Base>,
    /// The segments, by first index. They may overlap.
    pub segments: Vec<SegmentInfo>,
    /// Damaged objects, halves of bases, and the pointer that archivers in pods share.
    pub(crate) others: Vec<Object>,
    /// The running archiver's last observation. It proves that a quiet cluster had no later write.
    pub(crate) live: Option<Point>,
}

impl Timeline {
    /// The restorable spans, oldest first.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        let mut segments = self.segments.iter().peekable();
        for base in &self.bases {
            if let Some(span) = spans.last_mut().filter(|span| base.index <= span.to.index) {
                span.to.advance(base.point());
                continue;
            }
            let mut to = base.point();
            while let Some(segment) = segments.next_if(|segment| segment.first <= to.index + 1) {
                if segment.last >= base.index {
                    to.advance(segment.end());
                }
            }
            if let Some(live) = self.live.filter(|live| live.index == to.index) {
                to.advance(live);
            }
            spans.push(Span { timeline: self.id.clone(), from: base.point(), to });
        }
        spans
    }

    /// The newest base from which the log reaches `index`.
    pub fn base_for(&self, index: u64) -> Option<&Base> {
        let is_covered = self.spans().iter().any(|span| (span.from.index..=span.to.index).contains(&index));
        self.bases.iter().rfind(|base| is_covered && base.index <= index)
    }

    /// The etcd version of the base at `index`, or else of the segment with that entry.
    pub fn version_at(&self, index: u64) -> Option<&EtcdVersion> {
        let base = self.bases.iter().rfind(|base| base.index == index).map(|base| &base.manifest.about.etcd_version);
        let segment = self.segments.iter().find(|segment| (segment.first..=segment.last).contains(&index));
        base.or(segment.map(|segment| &segment.version))
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = &Object> {
        let bases = self.bases.iter().flat_map(|base| &base.objects);
        let segments = self.segments.iter().map(|segment| &segment.object);
        bases.chain(segments).chain(&self.others)
    }

    /// When the newest object was written, by the storage's clock.
    pub fn written_at(&self) -> Option<Timestamp> {
        self.objects().map(|object| object.modified_at).max()
    }

    /// The number in its ID.
    pub fn number(&self) -> u64 {
        self.id.split('-').next().and_then(|number| number.parse().ok()).unwrap_or(0)
    }

    /// Returns the base that restores `cutoff` or the first moment after it, and the objects that no such moment needs.
    pub(crate) fn expired(&self, cutoff: Timestamp) -> (Option<&Base>, Vec<&Object>) {
        let is_old = |object: &&Object| object.modified_at < cutoff;
        let kept = self.spans().into_iter().find(|span| span.to.time >= cutoff).and_then(|span| {
            let is_within = |base: &Base| (span.from.index..=span.to.index).contains(&base.index);
            let before = self.bases.iter().rposition(|base| is_within(base) && base.time <= cutoff);
            before.or_else(|| self.bases.iter().position(is_within))
        });
        let Some(kept) = kept else { return (None, self.objects().filter(is_old).collect()) };
        let base = &self.bases[kept];
        let bases = self.bases[..kept].iter().flat_map(|base| &base.objects);
        let segments = self.segments.iter().filter(|segment| segment.last <= base.index && segment.to < base.time);
        let unneeded = bases.chain(segments.map(|segment| &segment.object)).chain(&self.others);
        // A missing base may come back, so nothing is deleted within the window.
        (Some(base), unneeded.filter(is_old).collect())
    }
}

/// Everything in an archive.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// The timelines, oldest first.
    pub timelines: Vec<Timeline>,
    /// The earlier locations that could not be listed, with their errors.
    pub unlisted: Vec<(String, String)>,
    /// The locations that have objects.
    pub locations: Vec<String>,
}

impl Catalog {
    /// Finds a timeline.
    pub fn timeline(&self, id: &str) -> Option<&Timeline> {
        self.timelines.iter().find(|timeline| timeline.id == id)
    }

    /// The restorable spans of all timelines, oldest first.
    pub fn spans(&self) -> Vec<Span> {
        self.timelines.iter().flat_map(Timeline::spans).collect()
    }

    /// The stored size.
    pub fn bytes(&self) -> u64 {
        self.timelines.iter().flat_map(Timeline::objects).map(|object| object.bytes).sum()
    }

    /// Whether an object is listed.
    pub fn has(&self, name: &str) -> bool {
        self.timelines.iter().flat_map(Timeline::objects).any(|object| object.name == name)
    }
}
