//! Finds the log entry that caused each revision.
//!
//! Entries and revisions have the same order, but a refused or failed request causes no revision. Matching from the
//! front gives the earliest entry that can have caused a revision, and matching from the back the latest. Usually they
//! are the same. Otherwise only the facts that all candidates share are reported.

use std::collections::BTreeSet;

use cetcd_wal::Entry;
use jiff::{SignedDuration, Timestamp};

use crate::{
    Appender, Effect, Effects, Error, Point, Result, ValueLogPosition,
    clock::MAX_CLOCK_SKEW_MS,
    effects::MAX_PENDING_VALUE_BYTES,
    heads::Head,
    inference::InferenceTrial,
    request::{Event, MAX_COMPARED_EVENTS, Request},
};

/// The memory for the requests between two marks. Beyond it, origins are unknown.
const MAX_PENDING_REQUEST_BYTES: usize = 64 << 20;
/// The memory for the effects that are matched at once.
const MAX_MATCHED_BYTES: usize = 16 << 20;
/// The most entries between the earliest and the latest candidate.
const MAX_CANDIDATES: usize = 4096;

/// An observation of the cluster: at `time`, the cluster had applied the log entry `index`.
#[derive(Debug, Clone, Copy)]
pub struct Mark {
    /// The time of the observation.
    pub time: Timestamp,
    /// The applied index.
    pub index: u64,
    /// The lowest possible revision after that entry.
    pub min_revision: u64,
    /// The highest possible revision after that entry.
    pub max_revision: u64,
}

/// The kind of request behind a change. The index stores the discriminant, so do not reorder the variants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Cause {
    /// The request did not fit in memory, several of different kinds match, or a watch showed only the result.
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
    /// A transaction whose comparisons succeeded.
    TxnSuccess,
    /// A transaction whose comparisons failed.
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
    fn matching_cause(&self, revision: u64, events: &[Event]) -> Option<Cause> {
        self.mark.filter(|mark| revision <= mark.max_revision).and_then(|_| self.request.matching_cause(events))
    }
}

/// A revision whose effects etcd has reported, through a watch or a replay.
struct ReportedRevision {
    revision: u64,
    /// Its first events.
    events: Vec<Event>,
    /// Its effects that are not appended yet, with the hashes of their values.
    effects: Vec<(Effect, Option<i64>)>,
}

impl ReportedRevision {
    /// Reads the revision's next effect. Returns its approximate memory size, or `None` after the last effect.
    fn read_next_effect(&mut self, sub: &mut u32, from: &mut Effects, to: &mut Appender<'_>) -> Result<Option<usize>> {
        let Some(write) = from.next_in_revision(self.revision)? else { return Ok(None) };
        let hash = write.put.as_ref().map(|(value, _)| value.hash);
        let (effect, old) = to.apply((self.revision, *sub), write.key, write.put)?;
        if self.events.len() < MAX_COMPARED_EVENTS {
            self.events.push(Event { key: effect.key.clone(), hash, previous: old.map_or_default(Head::state) });
        }
        let weight = 1024 + 2 * effect.key.len() + effect.values[0].as_ref().map_or(0, Vec::len);
        self.effects.push((effect, hash));
        *sub += 1;
        Ok(Some(weight))
    }

    /// Appends the effects read so far. `source` is the request that contains their values, if known.
    fn append(&mut self, origin: &Origin, source: Option<&Candidate>, to: &mut Appender<'_>) -> Result<()> {
        for (mut effect, hash) in self.effects.drain(..) {
            let logged = source
                .and_then(|one| Some(ValueLogPosition::Put(one.index, one.request.find_put_slot(&effect.key, hash?)?)));
            effect.logged = logged.unwrap_or(effect.logged);
            to.append(&effect, origin)?;
        }
        Ok(())
    }
}

/// Matches consecutive log entries with the changes they caused, and appends those to the index.
pub struct Attribution {
    /// The changes of keys that etcd reported. `None` if they are inferred from the log entries instead.
    effects: Option<Effects>,
    trial: InferenceTrial,
    has_doubt: bool,
    /// The last entry, the last attributed revision and the time of the last mark.
    reached: Point,
    /// The time of the last attributed revision.
    changed_at: Timestamp,
    last_revision: u64,
    is_strict: bool,
    /// The last revision whose request may have been dropped for lack of memory.
    dropped_until: u64,
    candidates: Vec<Candidate>,
    weight: usize,
}

impl Attribution {
    /// Creates an attribution that infers the effects of the entries after `from`. It stops when an inference is
    /// uncertain.
    pub fn with_inference(from: Point) -> Self {
        Self {
            effects: None,
            trial: InferenceTrial::starting_after(from.revision),
            has_doubt: false,
            reached: from,
            changed_at: from.time,
            last_revision: u64::MAX,
            is_strict: true,
            dropped_until: 0,
            candidates: Vec::new(),
            weight: 0,
        }
    }

    /// Creates an attribution for known `effects`, which cover the revisions after `from` up to `last_revision`.
    ///
    /// A revision that matches no entry is an error, unless its entry was dropped for lack of memory. With `is_strict`,
    /// it is an error even then. Set `is_strict` if the effects may come from another timeline.
    pub fn new(effects: Effects, from: Point, last_revision: u64, is_strict: bool) -> Self {
        Self { effects: Some(effects), last_revision, is_strict, ..Self::with_inference(from) }
    }

    /// Whether inference has stopped, so that the effects after [`Self::resume_point`] must come from a watch or a
    /// replay.
    pub fn is_inference_uncertain(&self) -> bool {
        self.has_doubt
    }

    /// The point from which a later run continues.
    pub fn resume_point(&self) -> Point {
        match self.candidates.first() {
            Some(first) => Point { index: first.index - 1, time: first.not_before, ..self.reached },
            None => self.reached,
        }
    }

    /// Takes the next entries and their marks, and appends the revisions that the marks cover.
    pub fn add(&mut self, entries: &[Entry], marks: &[Mark], to: &mut Appender<'_>) -> Result<()> {
        to.require_indexed_to(self.reached.revision)?;
        let mut entries = entries.iter().peekable();
        for same in marks.chunk_by(|a, b| a.index == b.index) {
            let index = same[0].index;
            while let Some(entry) = entries.next_if(|entry| entry.index <= index) {
                self.push(entry);
            }
            if index != self.reached.index {
                continue;
            }
            // Marks with the same index may be sorted by time, so those from a slow clock come first. Skip their times.
            let usable = same.iter().position(|mark| !is_earlier_beyond_skew(mark.time, self.changed_at)).unwrap_or(0);
            for (number, mark) in same.iter().enumerate() {
                let time = same[number.max(usable)].time;
                // Smooth over a small backward jump. Store a large one unchanged, because the earlier mark may be the
                // wrong one.
                let time =
                    if is_earlier_beyond_skew(time, self.reached.time) { time } else { time.max(self.reached.time) };
                self.process_mark(Mark { time, ..*mark }, to)?;
            }
        }
        entries.for_each(|entry| self.push(entry));
        // Requests that no mark has confirmed are tried again with the next entries.
        self.trial = InferenceTrial::starting_after(self.reached.revision);
        to.end_trial(false)
    }

    fn push(&mut self, entry: &Entry) {
        self.reached.index = entry.index;
        // Watched entries are exempt from the limit, because the watcher already bounds the revisions between marks.
        if self.weight > MAX_PENDING_REQUEST_BYTES && !entry.is_watched() {
            self.has_doubt |= self.effects.is_none();
        } else if let Some(request) = Request::decode(entry, MAX_PENDING_VALUE_BYTES.saturating_sub(self.weight)) {
            self.weight += request.weight;
            self.candidates.push(Candidate { request, index: entry.index, not_before: self.reached.time, mark: None });
        }
    }

    fn process_mark(&mut self, mark: Mark, to: &mut Appender<'_>) -> Result<()> {
        for candidate in self.candidates.iter_mut().rev().take_while(|candidate| candidate.mark.is_none()) {
            candidate.mark = Some(mark);
        }
        let before = self.reached.revision;
        if let Some(mut effects) = self.effects.take() {
            self.match_until(mark, &mut effects, to)?;
            self.effects = Some(effects);
        } else if !self.has_doubt {
            self.has_doubt = !self.infer_until(mark, to)?;
        }
        if self.reached.revision > before {
            self.changed_at = mark.time;
        }
        self.reached.time = mark.time;
        Ok(())
    }

    /// Infers the effects of the requests up to `mark`. Returns false if the result is uncertain.
    fn infer_until(&mut self, mark: Mark, to: &mut Appender<'_>) -> Result<bool> {
        for Candidate { request, index, not_before, mark: own } in &self.candidates[self.trial.requests..] {
            if !request.is_watched() {
                to.begin_trial()?;
            }
            let (time, users) = (own.unwrap_or(mark).time, vec![request.user.clone()]);
            let origin = Origin { not_before: *not_before, time, index: Some(*index), cause: Cause::Unknown, users };
            if !self.trial.apply(request, *index, origin, to)? {
                return Ok(false);
            }
        }
        let revision = self.trial.revision;
        let watched = self.candidates.last().filter(|last| last.request.is_watched()).map(|last| last.index);
        if watched.is_some_and(|index| index != revision) {
            return Err(Error::Mismatch(revision));
        }
        if revision == watched.unwrap_or(mark.min_revision).max(self.reached.revision) {
            to.end_trial(true)?;
            self.candidates.clear();
            (self.reached.revision, self.trial, self.weight) = (revision, InferenceTrial::starting_after(revision), 0);
        }
        Ok((mark.min_revision..=mark.max_revision).contains(&revision))
    }

    fn match_until(&mut self, mark: Mark, effects: &mut Effects, to: &mut Appender<'_>) -> Result<()> {
        let last = mark.min_revision.min(self.last_revision);
        let unknown = Origin { not_before: self.resume_point().time, time: mark.time, ..Origin::default() };
        if self.weight > MAX_PENDING_REQUEST_BYTES {
            self.candidates.clear();
            self.dropped_until = mark.max_revision;
        }
        while self.reached.revision < last {
            let (mut batch, mut weight, mut sub) = (Vec::new(), 0, 0);
            while self.reached.revision < last && weight < MAX_MATCHED_BYTES {
                (self.reached.revision, sub) = (self.reached.revision + 1, 0);
                let mut next =
                    ReportedRevision { revision: self.reached.revision, events: Vec::new(), effects: Vec::new() };
                while (weight < MAX_MATCHED_BYTES || next.events.len() < MAX_COMPARED_EVENTS)
                    && let Some(bytes) = next.read_next_effect(&mut sub, effects, to)?
                {
                    weight += bytes;
                }
                if next.events.is_empty() {
                    return Err(Error::Mismatch(next.revision));
                }
                batch.push(next);
            }
            let (origins, mut used) = (self.find_origins(&batch), 0);
            for (mut reported, found) in batch.into_iter().zip(origins) {
                let (origin, source) = match &found {
                    None if self.is_strict || reported.revision > self.dropped_until => {
                        return Err(Error::Mismatch(reported.revision));
                    }
                    None => (&unknown, None),
                    Some((origin, earliest)) => {
                        used = earliest + 1;
                        (origin, self.candidates.get(*earliest))
                    }
                };
                reported.append(origin, source, to)?;
                // The last revision may have been too large for the batch.
                while reported.read_next_effect(&mut sub, effects, to)?.is_some() {
                    reported.append(origin, source, to)?;
                }
            }
            self.candidates.drain(..used);
        }
        let done = self.reached.revision;
        self.candidates
            .retain(|candidate| candidate.mark.is_some_and(|own| own.max_revision.min(mark.max_revision) > done));
        self.weight = self.candidates.iter().map(|candidate| candidate.request.weight).sum();
        Ok(())
    }

    /// The origin of each revision, with the position of its earliest candidate.
    fn find_origins(&self, batch: &[ReportedRevision]) -> Vec<Option<(Origin, usize)>> {
        let (mut matched, mut next) = (Vec::new(), 0);
        for ReportedRevision { revision, events, .. } in batch {
            let earliest = (next..self.candidates.len())
                .find(|at| self.candidates[*at].matching_cause(*revision, events).is_some());
            next = earliest.map_or(next, |earliest| earliest + 1);
            matched.push((*revision, events, earliest));
        }
        let (mut origins, mut end) = (Vec::new(), self.candidates.len());
        for (revision, events, earliest) in matched.into_iter().rev() {
            origins.push(earliest.and_then(|earliest| {
                end = self.candidates[..end].iter().rposition(|one| one.matching_cause(revision, events).is_some())?;
                Some((common_origin(self.candidates.get(earliest..=end)?, revision, events)?, earliest))
            }));
        }
        origins.reverse();
        origins
    }
}

fn is_earlier_beyond_skew(time: Timestamp, other: Timestamp) -> bool {
    other.duration_since(time) > SignedDuration::from_millis(MAX_CLOCK_SKEW_MS)
}

/// Returns the facts shared by all candidates that explain the revision. The first and the last candidate must explain
/// it.
fn common_origin(candidates: &[Candidate], revision: u64, events: &[Event]) -> Option<Origin> {
    let (first, last) = (candidates.first()?, candidates.last()?);
    let mut origin = Origin { not_before: first.not_before, time: last.mark?.time, ..Origin::default() };
    if candidates.len() <= MAX_CANDIDATES {
        let (mut causes, users): (Vec<Cause>, BTreeSet<&String>) = candidates
            .iter()
            .filter_map(|one| Some((one.matching_cause(revision, events)?, &one.request.user)))
            .unzip();
        origin.index = (causes.len() == 1).then_some(first.index);
        causes.dedup();
        origin.cause = if let [cause] = causes[..] { cause } else { Cause::Unknown };
        origin.users = users.into_iter().cloned().collect();
    }
    Some(origin)
}
