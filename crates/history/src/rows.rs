//! Groups writes into changes as people think of them. No I/O. See `docs/design/changes.md`.
//!
//! A row is a guess, but its ID is exact: it never contains a write of another row.

mod causes;
mod id;
#[cfg(test)]
mod tests;
mod write;

use std::collections::{BTreeSet, HashMap, HashSet};

use jiff::SignedDuration;

use self::id::scope_of;
pub use self::{
    causes::causes,
    id::{ChangeId, Only},
    write::{Action, Distance, ObjectWrite, Write},
};

/// Writes that are this close may be from one command.
pub const NEAR: Distance = (SignedDuration::from_secs(5), 20);
/// A preview mentions the rows that are this close.
const NEIGHBOURING: Distance = (SignedDuration::from_secs(10), 40);
/// A Helm command that has written nothing for this long was interrupted.
const HELM_PAUSE: Distance = (SignedDuration::from_mins(15), 100_000);
/// A key gets a running row if it has this many updates within that distance.
const RUNNING: (usize, Distance) = (4, (SignedDuration::from_mins(10), 2400));

/// One change.
#[derive(Debug, Clone)]
pub struct Row<'a> {
    /// Its ID.
    pub id: ChangeId,
    /// Its shown writes, oldest first, with the deletions of dependents. Never empty.
    pub writes: Vec<&'a Write>,
    /// Whether it stands for the frequent updates of one key. The ID then has only the last.
    pub is_running: bool,
    /// The next write must be near this one.
    latest: &'a Write,
    /// Whether another row has put a key in its scope since it began.
    is_interrupted: bool,
}

impl<'a> Row<'a> {
    /// The first write of its ID.
    pub fn start(&self) -> &'a Write {
        if self.is_running { self.latest } else { self.writes[0] }
    }

    /// The number of its writes with this meaning.
    pub fn count(&self, action: Action) -> usize {
        self.writes.iter().filter(|write| write.action == action).count()
    }

    /// Whether it overlaps the writes from `first` to `last`, or is close to them.
    pub fn is_neighbour(&self, first: &Write, last: &Write) -> bool {
        let is_not_before = self.id.last >= first.revision || self.latest.is_within(NEIGHBOURING, first);
        let is_not_after = self.id.first <= last.revision || self.start().is_within(NEIGHBOURING, last);
        !self.is_running && is_not_before && is_not_after
    }

    /// An ID that is exact even if [`rows`] was not given all puts.
    pub fn id_of_deletions(&self) -> ChangeId {
        let only = if self.id.only == Only::Shown { Only::Deletions } else { self.id.only.clone() };
        ChangeId { only, ..self.id.clone() }
    }

    fn extend_to(&mut self, revision: u64) {
        self.id.last = revision;
        if self.is_interrupted {
            self.id.only = Only::Deletions;
        }
    }
}

/// Takes the writes of consecutive revisions, oldest first. Returns the changes, with the one that began last first.
pub fn rows(writes: &[Write]) -> Vec<Row<'_>> {
    let revisions: Vec<&[Write]> = writes.chunk_by(|a, b| a.revision == b.revision).collect();
    let (causes, frequent) = (causes(writes), frequent(&revisions));
    let (mut grouping, mut row_of) = (Grouping::default(), Vec::<Option<usize>>::with_capacity(writes.len()));
    for revision in revisions {
        let shown: Vec<&Write> = revision.iter().filter(|write| write.is_shown()).collect();
        let scopes: BTreeSet<String> = shown.iter().map(|write| scope_of(write)).collect();
        let special = match (revision, row_of.get(causes[row_of.len()])) {
            ([write], Some(&Some(row))) => Some(grouping.follow(row, write)),
            ([write], _) => {
                grouping.release(write).or_else(|| frequent.contains(&write.revision).then(|| grouping.run(write)))
            }
            _ => None,
        };
        let row = special.or_else(|| grouping.join(&shown, &scopes));
        if let Some(row) = row {
            grouping.add(row, shown, &scopes);
        }
        row_of.extend(revision.iter().map(|_| row));
    }
    grouping.rows.sort_by_key(|row| std::cmp::Reverse(row.id.first));
    grouping.rows
}

/// The revisions that belong to running rows.
fn frequent(revisions: &[&[Write]]) -> HashSet<u64> {
    let mut updates = HashMap::<&[u8], Vec<&Write>>::new();
    for revision in revisions {
        if let [write] = revision
            && write.action == Action::Update
            && !["kubectl", "helm", "scale"].iter().any(|tool| write.tool().starts_with(tool))
        {
            updates.entry(&write.key).or_default().push(write);
        }
    }
    let (count, distance) = RUNNING;
    let runs =
        updates.values().flat_map(|all| all.windows(count)).filter(|run| run[0].is_within(distance, run[count - 1]));
    runs.flatten().map(|write| write.revision).collect()
}

fn marks_namespace(write: &Write) -> bool {
    write.is_mark() && write.name().is_some_and(|name| name.resource == "namespaces")
}

#[derive(Default)]
struct Grouping<'a> {
    rows: Vec<Row<'a>>,
    /// By scope, the row of deletions and the row of other writes whose ranges can still grow.
    deleting: HashMap<String, usize>,
    putting: HashMap<String, usize>,
    /// The rows of the Helm commands that are running.
    releases: Vec<usize>,
    running: HashMap<&'a [u8], usize>,
    /// The revision of each key's last shown write.
    written: HashMap<&'a [u8], u64>,
}

impl<'a> Grouping<'a> {
    fn open(&mut self, scope: String, only: Only, latest: &'a Write) -> usize {
        let id = ChangeId { scope, only, first: latest.revision, last: latest.revision };
        self.rows.push(Row { id, writes: Vec::new(), is_running: false, latest, is_interrupted: false });
        self.rows.len() - 1
    }

    /// Gives a revision to a row, and keeps the other rows of its scopes from growing over it.
    fn add(&mut self, row: usize, shown: Vec<&'a Write>, scopes: &BTreeSet<String>) {
        let has_deletion = shown.iter().any(|write| write.action == Action::Delete);
        for scope in scopes {
            if self.putting.get(scope) != Some(&row) {
                self.putting.remove(scope);
            }
            if let Some(&other) = self.deleting.get(scope).filter(|other| **other != row) {
                self.rows[other].is_interrupted = true;
                if has_deletion {
                    self.deleting.remove(scope);
                }
            }
        }
        self.written.extend(shown.iter().map(|write| (write.key.as_slice(), write.revision)));
        self.rows[row].writes.extend(shown);
    }

    /// Takes a consequence of a row's deletion.
    fn follow(&mut self, number: usize, write: &'a Write) -> usize {
        let row = &mut self.rows[number];
        if write.is_shown() && self.deleting.get(&row.id.scope) == Some(&number) {
            row.extend_to(write.revision);
        }
        // The work of controllers fills the revisions between the deletions of one command.
        if row.latest.is_within(NEAR, write) {
            row.latest = write;
        }
        number
    }

    /// A Helm command begins and ends with a write of the release's newest record.
    fn release(&mut self, write: &'a Write) -> Option<usize> {
        let (object, rows) = (write.object.as_ref()?, &self.rows);
        self.releases.retain(|row| {
            let (start, latest) = (rows[*row].start(), rows[*row].latest);
            // The update of an encrypted record may just as well have ended a command.
            let is_certain = start.action == Action::Create || start.object.as_ref().is_some_and(|one| one.is_readable);
            latest.is_within(if is_certain { HELM_PAUSE } else { NEAR }, write)
        });
        let is_start = object.helm_command.is_some() || (!object.is_readable && write.action != Action::Delete);
        let begun = object.name.helm_release().filter(|_| is_start && write.is_shown());
        if let Some(place) = self.releases.iter().rposition(|row| rows[*row].id.selects(write)) {
            let number = self.releases.remove(place);
            let row = &mut self.rows[number];
            let command = row.start().object.as_ref().and_then(|start| start.helm_command);
            let is_another = write.action == Action::Create || object.helm_command != command;
            if begun.is_none() || !is_another {
                (row.id.last, row.latest) = (write.revision, write);
                self.releases.extend((write.key != row.start().key || object.helm_command.is_some()).then_some(number));
                return Some(number);
            }
        }
        let number = self.open(scope_of(write), Only::Release(begun?.to_owned()), write);
        self.releases.push(number);
        Some(number)
    }

    fn run(&mut self, write: &'a Write) -> usize {
        let known = self.running.get(write.key.as_slice()).copied();
        let number = known.unwrap_or_else(|| self.open(String::new(), Only::Shown, write));
        self.running.insert(&write.key, number);
        let row = &mut self.rows[number];
        row.id = ChangeId { scope: scope_of(write), only: Only::Shown, first: write.revision, last: write.revision };
        (row.latest, row.is_running) = (write, true);
        number
    }

    /// Returns `None` if nothing of the revision is shown.
    fn join(&mut self, shown: &[&'a Write], scopes: &BTreeSet<String>) -> Option<usize> {
        let (write, scope) = (*shown.first()?, scopes.first()?);
        if scopes.len() > 1 {
            return Some(self.open(id::ALL.to_owned(), Only::Shown, write));
        }
        let is_deletion = shown.iter().all(|write| write.action == Action::Delete);
        let open = (if is_deletion { &self.deleting } else { &self.putting }).get(scope).copied();
        let open = open.filter(|row| shown.iter().all(|write| self.continues(&self.rows[*row], write)));
        let number = open.unwrap_or_else(|| self.open(scope.clone(), Only::Shown, write));
        self.rows[number].extend_to(write.revision);
        self.rows[number].latest = write;
        (if is_deletion { &mut self.deleting } else { &mut self.putting }).insert(scope.clone(), number);
        Some(number)
    }

    fn continues(&self, row: &Row<'_>, write: &Write) -> bool {
        let start = row.start();
        // The revision before the row must have the content that this write replaces.
        let written = self.written.get(write.key.as_slice()).copied().unwrap_or(0);
        let written = if write.object.is_some() { written } else { written.max(write.previous_revision) };
        let is_other_user = matches!((&*start.origin.users, &*write.origin.users), ([one], [other]) if one != other);
        // An undo creates objects with the managers that they had.
        let are_creations = start.action == Action::Create && write.action == Action::Create;
        row.latest.is_within(NEAR, write)
            && written < row.id.first
            && !is_other_user
            && (are_creations || start.tool() == write.tool())
            && !marks_namespace(write)
            && !marks_namespace(start)
    }
}
