//! Finds the log entry that caused each revision.
//!
//! Entries and revisions have the same order, but a refused or failed request causes no revision. Matching from the front
//! gives the earliest entry that can have caused a revision, and matching from the back the latest. Usually they are the
//! same. Otherwise only the facts that all candidates share are reported.

use std::collections::BTreeSet;

use cetcd_wal::Entry;
use jiff::{SignedDuration, Timestamp};

use crate::{
    Appender, Effects, Error, Point, Result,
    clock::SKEW,
    request::{Event, MAX_EVENTS, Request},
};

/// The memory for the requests between two marks, and again for their events. Beyond it, origins are unknown.
const MAX_BYTES: usize = 64 << 20;
/// The most entries between the earliest and the latest candidate.
const MAX_CANDIDATES: usize = 4096;

/// An observation of the cluster: at `time`, it had applied `index`.
#[derive(Debug, Clone, Copy)]
pub struct Mark {
    /// The time of the observation.
    pub time: Timestamp,
    /// The applied index.
    pub index: u64,
    /// The lowest possible revision after that entry.
    pub min_revision: u64,
    /// The highest one.
    pub max_revision: u64,
}

/// The kind of request behind a change. The index stores the position of a variant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Cause {
    /// No request fits, several of different kinds do, or a watch showed only the result.
    #[default]
    Unknown,
    /// A put, or the deletion of one key.
    Request,
    /// The deletion of a range.
    Range,
    /// A lease expired or was revoked.
    Lease,
    /// A transaction whose branches have the same effect.
    Txn,
    /// A transaction whose comparisons held.
    TxnSuccess,
    /// A transaction whose comparisons did not hold.
    TxnFailure,
}

impl Cause {
    pub(crate) const ALL: [Self; 7] =
        [Self::Unknown, Self::Request, Self::Range, Self::Lease, Self::Txn, Self::TxnSuccess, Self::TxnFailure];

    /// The name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Request => "request",
            Self::Range => "range",
            Self::Lease => "lease",
            Self::Txn => "txn",
            Self::TxnSuccess => "txn-success",
            Self::TxnFailure => "txn-failure",
        }
    }
}

/// Who caused a revision, and when.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origin {
    /// The last observation before the change.
    pub not_before: Timestamp,
    /// The first observation after it.
    pub time: Timestamp,
    /// The Raft index, if only one entry fits.
    pub index: Option<u64>,
    /// The kind of request.
    pub cause: Cause,
    /// The escaped names of the candidates' users. A request without a user has an empty name.
    pub users: Vec<String>,
}

struct Candidate {
    request: Request,
    index: u64,
    not_before: Timestamp,
    /// The first mark at or after the entry.
    mark: Option<Mark>,
}

impl Candidate {
    fn explain(&self, revision: u64, events: &[Event]) -> Option<Cause> {
        self.mark.filter(|mark| revision <= mark.max_revision).and_then(|_| self.request.explain(events))
    }
}

/// Joins consecutive entries with their effects.
pub struct Attribution {
    effects: Effects,
    /// The last entry, the last attributed revision and the time of the last mark.
    reached: Point,
    /// The time of the last attributed revision.
    changed_at: Timestamp,
    last_revision: u64,
    is_strict: bool,
    candidates: Vec<Candidate>,
    weight: usize,
}

impl Attribution {
    /// `effects` has the revisions after `from`, up to `last_revision`. If `is_strict`, a revision that no entry explains
    /// is an error. Use that for effects that may be from another timeline.
    pub fn new(effects: Effects, from: Point, last_revision: u64, is_strict: bool) -> Self {
        Self {
            effects,
            reached: from,
            changed_at: from.time,
            last_revision,
            is_strict,
            candidates: Vec::new(),
            weight: 0,
        }
    }

    /// The point from which a later run continues.
    pub fn progress(&self) -> Point {
        match self.candidates.first() {
            Some(first) => Point { index: first.index - 1, time: first.not_before, ..self.reached },
            None => self.reached,
        }
    }

    /// Takes the next entries and their marks, and appends the revisions that the marks cover.
    pub fn add(&mut self, entries: &[Entry], marks: &[Mark], to: &mut Appender<'_>) -> Result<()> {
        let mut entries = entries.iter().peekable();
        for same in marks.chunk_by(|a, b| a.index == b.index) {
            let index = same[0].index;
            while let Some(entry) = entries.next_if(|entry| entry.index <= index) {
                self.push(entry);
            }
            if index != self.reached.index {
                continue;
            }
            // Marks of one index may be sorted by time, which puts those of a clock that was behind first.
            let usable = same.iter().position(|mark| !is_far_before(mark.time, self.changed_at)).unwrap_or(0);
            for (number, mark) in same.iter().enumerate() {
                let time = same[number.max(usable)].time;
                // A larger fall is stored as it is, because the earlier time may be the wrong one.
                let time = if is_far_before(time, self.reached.time) { time } else { time.max(self.reached.time) };
                self.settle(Mark { time, ..*mark }, to)?;
            }
        }
        entries.for_each(|entry| self.push(entry));
        Ok(())
    }

    fn push(&mut self, entry: &Entry) {
        self.reached.index = entry.index;
        if let Some(request) = Request::decode(entry).filter(|_| self.weight <= MAX_BYTES) {
            self.weight += request.weight();
            self.candidates.push(Candidate { request, index: entry.index, not_before: self.reached.time, mark: None });
        }
    }

    fn settle(&mut self, mark: Mark, to: &mut Appender<'_>) -> Result<()> {
        for candidate in &mut self.candidates {
            candidate.mark.get_or_insert(mark);
        }
        let revisions = self.reached.revision + 1..=mark.min_revision.min(self.last_revision);
        let unknown = Origin { not_before: self.progress().time, time: mark.time, ..Origin::default() };
        let mut origins = self.origins(revisions.clone())?.into_iter();
        for revision in revisions {
            let origin = match origins.next().flatten() {
                None if self.is_strict => return Err(Error::Mismatch(revision)),
                origin => origin.unwrap_or_else(|| unknown.clone()),
            };
            self.effects.each(revision, |effect| to.append(effect, &origin))?;
            (self.reached.revision, self.changed_at) = (revision, mark.time);
        }
        let done = self.reached.revision;
        self.candidates
            .retain(|candidate| candidate.mark.is_some_and(|own| own.max_revision.min(mark.max_revision) > done));
        self.weight = self.candidates.iter().map(|candidate| candidate.request.weight()).sum();
        self.reached.time = mark.time;
        Ok(())
    }

    /// Also drops the candidates that no later revision can have. Returns nothing if memory does not suffice.
    fn origins(&mut self, revisions: impl Iterator<Item = u64>) -> Result<Vec<Option<Origin>>> {
        let (mut matched, mut next, mut weight) = (Vec::new(), 0, 0);
        for revision in revisions {
            let events = self.effects.events(revision, MAX_EVENTS)?;
            if events.is_empty() {
                return Err(Error::Mismatch(revision));
            }
            weight += events.iter().map(|event| 128 + event.key.len()).sum::<usize>();
            if self.weight.max(weight) > MAX_BYTES {
                self.candidates.clear();
                return Ok(Vec::new());
            }
            let earliest =
                (next..self.candidates.len()).find(|at| self.candidates[*at].explain(revision, &events).is_some());
            next = earliest.map_or(next, |earliest| earliest + 1);
            matched.push((revision, events, earliest));
        }
        let (mut origins, mut end) = (Vec::new(), self.candidates.len());
        for (revision, events, earliest) in matched.into_iter().rev() {
            origins.push(earliest.and_then(|earliest| {
                end = self.candidates[..end].iter().rposition(|one| one.explain(revision, &events).is_some())?;
                shared(self.candidates.get(earliest..=end)?, revision, &events)
            }));
        }
        origins.reverse();
        self.candidates.drain(..next);
        Ok(origins)
    }
}

fn is_far_before(time: Timestamp, other: Timestamp) -> bool {
    other.duration_since(time) > SignedDuration::from_millis(SKEW)
}

/// The first and the last of `candidates` explain the revision.
fn shared(candidates: &[Candidate], revision: u64, events: &[Event]) -> Option<Origin> {
    let (first, last) = (candidates.first()?, candidates.last()?);
    let mut origin = Origin { not_before: first.not_before, time: last.mark?.time, ..Origin::default() };
    if candidates.len() <= MAX_CANDIDATES {
        let (mut causes, users): (Vec<Cause>, BTreeSet<&String>) =
            candidates.iter().filter_map(|one| Some((one.explain(revision, events)?, &one.request.user))).unzip();
        origin.index = (causes.len() == 1).then_some(first.index);
        causes.dedup();
        origin.cause = if let [cause] = causes[..] { cause } else { Cause::Unknown };
        origin.users = users.into_iter().cloned().collect();
    }
    Some(origin)
}
