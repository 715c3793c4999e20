//! Finds the most recent deletion of some keys, and its row. Kubernetes first marks an object, and removes its key last.

use std::sync::Arc;

use cetcd_api::Error;
use cetcd_history::{
    Change, Cursor, Effect, Keys, Query, WriteQuery, Writes, is_routine,
    rows::{Action, ChangeId, Row, Write, causes, rows},
};
use cetcd_kube_storage::{layout::Roots, name::Name, object::Object, resources, undo::Subject};
use futures::future::try_join_all;

use super::changes::{Log, READS_AT_ONCE, may_be_objects};

const PAGE: usize = 500;
/// The most changes that a search examines.
const MAX_CHANGES: usize = 20_000;
/// The most writes of an object between its mark and its removal, and the most causes above it.
const MAX_WRITES: usize = 1000;
const MAX_CAUSES: usize = 16;
/// The most custom resources whose kind is read from their value.
const MAX_TRACED: usize = 200;
/// A row that begins within this many revisions after a gap may have begun in it.
const NEAR_GAP: u64 = 1000;

/// The deletion to look for.
pub(super) struct Search<'a> {
    pub keys: Keys,
    pub roots: &'a Roots,
    /// The one object whose deletion or mark is wanted. Otherwise any deletion that a person may have made.
    pub named: Option<&'a Subject>,
}

#[derive(Clone)]
pub(super) struct Found {
    pub change: Change,
    /// Whether it is an expiry or the work of a controller, and nothing else was found.
    pub is_routine: bool,
    /// Its row, unless the search was for one key or object.
    pub row: Option<Grouped>,
}

/// The row of a deletion among the keys of a search.
#[derive(Clone)]
pub(super) struct Grouped {
    pub id: ChangeId,
    pub start: Write,
    /// The number of its deletions, and of those before the last revision.
    pub counts: (usize, usize),
    /// The rows shortly before it, with their numbers of deletions.
    pub neighbours: Vec<(ChangeId, usize)>,
}

/// Whether the change removes the key, or leaves it marked for deletion.
pub(super) fn is_deletion(effect: &Effect) -> bool {
    effect.size.is_none() || is_mark(effect)
}

fn is_mark(effect: &Effect) -> bool {
    effect.traits[0].is_marked() == Some(true)
}

fn is_owned(effect: &Effect) -> bool {
    effect.traits[usize::from(effect.size.is_none())].is_owned()
}

/// Reads the object that a change wrote or removed. That can take the download of a base.
async fn object(log: Log<'_>, change: &Change) -> Result<Option<Object>, Error> {
    let mut change = change.clone();
    log.complete(&mut change, true).await?;
    Ok(change.effect.values.iter().flatten().next().and_then(|value| Object::parse(value)))
}

impl Search<'_> {
    /// Whether a person may have begun a deletion with this write. One key has no other deletion to confuse its end with.
    fn is_wanted(&self, effect: &Effect) -> bool {
        Write::of(self.roots, effect, &Arc::default()).is_some_and(|write| {
            let is_end = write.action == Action::Finish && matches!(self.keys, Keys::One(_));
            is_end
                || (write.action == Action::Delete && write.is_shown() && (write.object.is_none() || !is_owned(effect)))
        })
    }

    /// Returns the most recent match that is older than `after`, and the oldest revision that was read from a cluster.
    pub async fn run(&self, log: Log<'_>, after: Option<Cursor>) -> Result<(Option<Found>, u64), Error> {
        // Each page from a cluster is a watch of its own.
        let limit = if matches!(log, Log::Live(_)) { MAX_CHANGES } else { PAGE };
        let query = Query { only_deletions: self.named.is_none(), after, ..Query::newest(self.keys.clone(), limit) };
        match self.named {
            Some(subject) => Box::pin(self.find_named(log, query, subject)).await,
            None => Box::pin(self.find_last(log, query)).await,
        }
    }

    async fn find_named(
        &self,
        log: Log<'_>,
        mut query: Query,
        subject: &Subject,
    ) -> Result<(Option<Found>, u64), Error> {
        let is_custom = matches!(subject, Subject::Object(pattern, _) if pattern.built_in().is_none());
        let (mut examined, mut others) = (0, Vec::<(Name, Change)>::new());
        let first = loop {
            let page = log.page(&query).await?;
            examined += page.changes.len();
            for change in page.changes {
                let Some(name) = Name::of(self.roots, &change.effect.key).filter(|_| is_deletion(&change.effect))
                else {
                    continue;
                };
                if subject.is(&name, "") {
                    return Ok((Some(Found::new(change, false)), page.first));
                }
                let is_new = others.len() < MAX_TRACED && others.iter().all(|(known, _)| *known != name);
                others.extend(
                    (is_custom && is_new && resources::find(&name.resource).is_none()).then_some((name, change)),
                );
            }
            query.after = page.next;
            if query.after.is_none() || examined >= MAX_CHANGES {
                break page.first;
            }
        };
        // Only the value shows a kind whose plural is irregular.
        for (name, change) in others {
            if object(log, &change).await?.is_some_and(|one| subject.is(&name, &one.kind)) {
                return Ok((Some(Found::new(change, false)), first));
            }
        }
        Ok((None, first))
    }

    async fn find_last(&self, log: Log<'_>, mut query: Query) -> Result<(Option<Found>, u64), Error> {
        let (mut routine, mut examined) = (None, 0);
        loop {
            let mut page = log.page(&query).await?;
            examined += page.changes.len();
            let oldest = page.changes.last().map(|change| change.effect.revision);
            for changes in page.changes.chunks_mut(READS_AT_ONCE) {
                routine = routine.or_else(|| changes.first().cloned());
                let is_candidate = |change: &Change| !is_routine(0, Name::of(self.roots, &change.effect.key).as_ref());
                let mut reads = Vec::new();
                for change in &mut *changes {
                    if is_candidate(change) {
                        reads.push(log.complete(change, false));
                    }
                }
                try_join_all(reads).await?;
                let Some(change) = changes.iter().find(|one| is_candidate(one) && self.is_wanted(&one.effect)) else {
                    continue;
                };
                // This spares a cluster a second watch of one large deletion.
                let is_alone =
                    oldest == Some(change.effect.revision) && self.roots.object(&change.effect.key).is_none();
                let needs_row = !(matches!(self.keys, Keys::One(_)) || is_alone && matches!(log, Log::Live(_)));
                let row = if needs_row { Box::pin(self.row_of(log, change)).await? } else { None };
                return Ok((Some(Found { change: change.clone(), is_routine: false, row }), page.first));
            }
            query.after = page.next;
            if query.after.is_none() || examined >= MAX_CHANGES {
                return Ok((routine.map(|change| Found::new(change, true)), page.first));
            }
        }
    }

    async fn row_of(&self, log: Log<'_>, change: &Change) -> Result<Option<Grouped>, Error> {
        let revision = change.effect.revision;
        let query = WriteQuery {
            keys: self.keys.clone(),
            only_deletions: !may_be_objects(&self.keys, self.roots.all()),
            ..WriteQuery::new(&change.timeline, 0..=revision, self.roots)
        };
        let is_own = |row: &&Row<'_>| row.writes.last().is_some_and(|last| last.revision == revision);
        let is_enough = |read: &Writes| {
            rows(&read.writes).iter().find(is_own).is_none_or(|row| read.begin_well_before(row.start()))
        };
        let read = log.writes(query, &is_enough).await?;
        let all = rows(&read.writes);
        let Some((row, last)) = all.iter().find(is_own).zip(read.writes.last()) else { return Ok(None) };
        let earlier = row.writes.iter().filter(|write| write.action == Action::Delete && write.revision < revision);
        let near = all.iter().filter(|other| other.id != row.id && other.is_neighbour(row.start(), last));
        let neighbours = near.map(|other| (other.id_of_deletions(), other.count(Action::Delete)));
        Ok(Some(Grouped {
            id: row.id_of_deletions(),
            start: row.start().clone(),
            counts: (row.count(Action::Delete), earlier.count()),
            neighbours: neighbours.filter(|(_, count)| *count > 0).collect(),
        }))
    }
}

impl Found {
    fn new(change: Change, is_routine: bool) -> Self {
        Self { change, is_routine, row: None }
    }

    /// Whether its row may have deletions of objects before `revision`.
    pub fn may_begin_before(&self, revision: u64) -> bool {
        self.row.as_ref().is_some_and(|row| row.start.object.is_some() && row.id.first < revision + NEAR_GAP)
    }
}

/// The revision that marked the object, or that deleted an unmarked key. `None` if that cannot be seen.
pub(super) async fn start(log: Log<'_>, roots: &Roots, deletion: &Change) -> Result<Option<u64>, Error> {
    if roots.object(&deletion.effect.key).is_none() {
        return Ok(Some(deletion.effect.revision));
    }
    let mut last = deletion.clone();
    log.complete(&mut last, false).await?;
    let mut effect = last.effect;
    for _ in 0..MAX_WRITES {
        // A gap in the history may hide the mark.
        if !is_deletion(&effect) {
            return Ok(None);
        }
        match effect.previous_size.map(|_| effect.traits[1].is_marked()) {
            Some(Some(false)) => return Ok(Some(effect.revision)),
            Some(None) => return Ok(None),
            // An earlier undo may have created the object with its mark.
            Some(Some(true)) | None => {}
        }
        let Some(earlier) = log.change_before(&effect.key, &deletion.timeline, effect.revision).await? else {
            return Ok(None);
        };
        effect = earlier.effect;
    }
    Ok(None)
}

/// The last write of a namespace or a CRD before `revision`, if that left it marked. The mark itself may be days old.
pub(super) async fn marked(
    log: Log<'_>,
    key: Option<Vec<u8>>,
    timeline: &str,
    revision: u64,
) -> Result<Option<Change>, Error> {
    let Some(key) = key else { return Ok(None) };
    Ok(log.change_before(&key, timeline, revision).await?.filter(|change| is_mark(&change.effect)))
}

/// Follows a deletion back to the one that caused it: that of its namespace, of its CRD or of its owners.
pub(super) async fn first_cause(log: Log<'_>, roots: &Roots, mut deletion: Change) -> Result<Change, Error> {
    for _ in 0..MAX_CAUSES {
        let (Some(name), timeline) = (Name::of(roots, &deletion.effect.key), &deletion.timeline) else { break };
        let revision = start(log, roots, &deletion).await?.unwrap_or(deletion.effect.revision);
        let mut cause = marked(log, name.namespace_key(), timeline, revision).await?;
        cause = cause.or(marked(log, name.definition_key(), timeline, revision).await?);
        if cause.is_none() && is_owned(&deletion.effect) {
            let earlier = |read: &Writes| {
                let own =
                    read.writes.iter().rposition(|one| one.revision == revision && one.key == deletion.effect.key)?;
                Some(causes(&read.writes)[own]).filter(|cause| *cause < own)
            };
            let read =
                log.writes(WriteQuery::new(timeline, 0..=revision, roots), &|read| earlier(read).is_some()).await?;
            if let Some(write) = earlier(&read).map(|cause| &read.writes[cause]) {
                cause = log.change_before(&write.key, timeline, write.revision + 1).await?;
            }
        }
        let Some(cause) = cause else { break };
        deletion = cause;
    }
    Ok(deletion)
}
