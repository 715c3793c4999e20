//! Turns revisions into changes. One revision is one change, unless there is evidence that one command made several.

use std::collections::{BTreeSet, HashMap, HashSet};

use jiff::SignedDuration;

use super::{
    Action, ChangeFilter, ChangeId, MAX_COMMAND_STEP_GAP, MAX_SIMILAR_WRITE_GAP, Row, Write, WriteDistance,
    chunk_by_revision, deletion_causes,
    frequent::frequent_update_revisions,
    id::{ALL_SCOPE, namespace_or_parent_scope, scope_of, short_form_scope},
    pace,
};
use crate::Cause;

/// A Helm command that has written nothing for this long was interrupted.
const MAX_HELM_PAUSE: WriteDistance = (SignedDuration::from_mins(15), 100_000);
/// A change of plain keys ends after this long, so that steady traffic does not become one change.
const MAX_PLAIN_CHANGE_DURATION: WriteDistance = (SignedDuration::from_secs(10), 0);

/// A *lane*: a parent folder or a namespace, and an operation. Revisions are merged into one change only within a lane.
type MergeKey = (String, Action);

fn merge_key(write: &Write) -> Option<MergeKey> {
    Some((namespace_or_parent_scope(write)?, write.action))
}

/// Groups `writes` into changes. The writes must be those of consecutive revisions, oldest first. Returns the changes
/// whose position is before the revision `before`, ordered by their start.
pub fn group_into_rows(writes: &[Write], before: u64) -> Vec<Row<'_>> {
    let causes = deletion_causes(writes);
    let frequent = frequent_update_revisions(writes);
    let mut grouping = Grouping { edges: script_boundaries(writes, &frequent), ..Grouping::default() };
    let mut row_of = Vec::<Option<usize>>::with_capacity(writes.len());

    for revision in chunk_by_revision(writes) {
        let first = &revision[0];
        let is_frequent = frequent.contains(&first.revision);
        let row_of_cause = row_of.get(causes[row_of.len()]).copied().flatten();
        let row = match (revision, row_of_cause) {
            ([write], Some(row)) => Some(grouping.attach_to_causing_row(row, write)),
            ([write], None) => grouping.helm_command_row(write),
            _ => None,
        };

        // Do not merge plain keys from `before` on, because an earlier page has already listed them.
        let may_merge = !is_frequent && (first.object.is_some() || first.revision < before);
        let row = row.or_else(|| grouping.continue_or_start_row(revision, may_merge));
        if let Some(row) = row {
            grouping.add(row, revision);
            grouping.rows[row].is_frequent = is_frequent && !grouping.rows[row].has_recorded_boundaries();
        }
        row_of.extend(revision.iter().map(|_| row));
    }

    let short_forms = ShortFormRevisions::from_writes(writes);
    let mut rows = grouping.rows;
    for (number, row) in rows.iter_mut().enumerate() {
        if !grouping.with_long_form.contains(&number) || row.id.first == row.id.last {
            short_forms.shorten_id(row);
        }
        row.position = if row.is_plain_key_change() { row.id.last } else { row.id.first };
    }
    rows.retain(|row| row.position < before);
    rows
}

/// Returns the revisions of plain keys at which a fast script starts or ends, among slower writes in the same lane.
fn script_boundaries(writes: &[Write], frequent: &HashSet<u64>) -> HashSet<u64> {
    let mut lanes = HashMap::<MergeKey, Vec<&Write>>::new();
    for revision in chunk_by_revision(writes) {
        if let [write] = revision
            && write.is_shown()
            && write.object.is_none()
            && !frequent.contains(&write.revision)
            && let Some(lane) = merge_key(write)
        {
            lanes.entry(lane).or_default().push(write);
        }
    }
    lanes.values().flat_map(|lane| pace::script_boundaries(lane)).collect()
}

#[derive(Default)]
struct Grouping<'a> {
    rows: Vec<Row<'a>>,
    /// For each lane (folder or namespace, and operation), the row whose range of revisions can still grow.
    growing: HashMap<MergeKey, usize>,
    /// The revisions that begin a new row in their lane.
    edges: HashSet<u64>,
    /// The rows of the Helm commands that are running.
    releases: Vec<usize>,
    /// The revision of each key's last shown write.
    written: HashMap<&'a [u8], u64>,
    /// The rows that need a long-form ID, because a short-form ID with a range would miss one of their writes.
    with_long_form: BTreeSet<usize>,
}

impl<'a> Grouping<'a> {
    fn start_row(&mut self, scope: String, only: ChangeFilter, latest: &'a Write) -> usize {
        self.rows.push(Row {
            id: ChangeId { scope, only, first: latest.revision, last: latest.revision },
            writes: Vec::new(),
            changes: 1,
            is_running: false,
            position: 0,
            latest,
            is_frequent: false,
            replaced: 0,
        });
        self.rows.len() - 1
    }

    /// Adds a revision to a row, and stops the other rows in its lanes from extending across it.
    fn add(&mut self, row: usize, revision: &'a [Write]) {
        for write in revision.iter().filter(|write| write.is_shown()) {
            if let Some(lane) = merge_key(write)
                && self.growing.get(&lane) != Some(&row)
            {
                self.growing.remove(&lane);
            }
            self.written.insert(&write.key, write.revision);
            self.rows[row].writes.push(write);
        }
    }

    /// Attributes `write` to the row whose deletion caused it.
    fn attach_to_causing_row(&mut self, number: usize, write: &'a Write) -> usize {
        let row = &mut self.rows[number];
        let is_growing = merge_key(row.first_write()).is_some_and(|lane| self.growing.get(&lane) == Some(&number));
        if write.is_shown() && is_growing {
            row.id.last = write.revision;
        }

        // Controllers write many revisions between the deletions of one command, so measure the next pause from here.
        if row.latest.is_within(MAX_SIMILAR_WRITE_GAP, write) {
            row.latest = write;
        }
        number
    }

    /// Returns the row of the Helm command that `write` belongs to. A command starts and ends by writing the release's
    /// newest record.
    fn helm_command_row(&mut self, write: &'a Write) -> Option<usize> {
        let object = write.object.as_ref()?;
        let rows = &self.rows;
        self.releases.retain(|row| {
            let start = rows[*row].first_write();
            // An update of an encrypted record could be the end of a command rather than its start.
            let is_certain = start.action == Action::Create || start.object.as_ref().is_some_and(|one| one.is_readable);
            rows[*row].latest.is_within(if is_certain { MAX_HELM_PAUSE } else { MAX_COMMAND_STEP_GAP }, write)
        });

        let is_start = object.helm_command.is_some() || (!object.is_readable && write.action != Action::Delete);
        let begun = object.name.helm_release().filter(|_| is_start && write.is_shown() && !write.has_unknown_form);
        if let Some(place) = self.releases.iter().rposition(|row| rows[*row].id.covers(write)) {
            let number = self.releases.remove(place);
            let row = &mut self.rows[number];
            let command = row.first_write().object.as_ref().and_then(|start| start.helm_command);
            let is_another = write.action == Action::Create || object.helm_command != command;
            if begun.is_none() || !is_another {
                row.id.last = write.revision;
                row.latest = write;
                self.releases
                    .extend((write.key != row.first_write().key || object.helm_command.is_some()).then_some(number));
                return Some(number);
            }
        }

        let number = self.start_row(scope_of(write), ChangeFilter::Release(begun?.to_owned()), write);
        self.releases.push(number);
        Some(number)
    }

    /// Returns the row that the revision continues or starts, or `None` if none of its writes is visible.
    fn continue_or_start_row(&mut self, revision: &'a [Write], may_merge: bool) -> Option<usize> {
        let shown = revision.iter().filter(|write| write.is_shown());
        let write = shown.clone().next()?;
        let replaced = shown.map(|write| self.overwritten_revision(write)).max()?;

        // A request for several keys is a whole command.
        let is_single = revision.len() == 1 && write.origin.cause != Cause::Range;
        let number = match merge_key(write).filter(|_| may_merge && is_single) {
            Some(lane) => {
                let growing = self.growing.get(&lane).copied().filter(|_| !self.edges.contains(&write.revision));
                let continued = growing.filter(|row| is_same_command(&self.rows[*row], write, replaced));
                let number = continued
                    .unwrap_or_else(|| self.start_row(lane.0.clone(), ChangeFilter::Each(write.action), write));
                self.growing.insert(lane, number);
                number
            }
            None => self.start_row(scope_of_revision(revision, write), ChangeFilter::Shown, write),
        };

        self.with_long_form.extend((!write.is_selected_by_short_id() || write.has_unknown_form).then_some(number));
        let row = &mut self.rows[number];
        row.id.last = write.revision;
        row.latest = write;
        row.replaced = row.replaced.max(replaced);
        Some(number)
    }

    /// The revision of the content that `write` overwrites. For an object, the previous revision is ignored because it
    /// may be a status update.
    fn overwritten_revision(&self, write: &Write) -> u64 {
        let written = self.written.get(write.key.as_slice()).copied().unwrap_or(0);
        if write.object.is_some() { written } else { written.max(write.previous_revision) }
    }
}

fn scope_of_revision(revision: &[Write], shown: &Write) -> String {
    let scope = scope_of(shown);
    let is_shared = revision.iter().filter(|write| write.is_reverted_by_undo()).all(|write| scope_of(write) == scope);
    if is_shared { scope } else { ALL_SCOPE.to_owned() }
}

/// Whether a write in the row's lane is probably from the same command.
fn is_same_command(row: &Row<'_>, write: &Write, replaced: u64) -> bool {
    let start = row.first_write();
    let is_same_author = start.author() == write.author() && start.tool() == write.tool();
    let is_brief = !row.is_plain_key_change() || start.is_within(MAX_PLAIN_CHANGE_DURATION, write);

    write.surely_follows_within(MAX_SIMILAR_WRITE_GAP.0, row.latest)
        && is_same_author
        && is_brief
        && start.undo == write.undo
        && start.import == write.import
        // The overwritten content must predate the row, so that an undo of the row restores it.
        && replaced < row.id.first
        && !write.marks_namespace_for_deletion()
        && !row.has_recorded_boundaries()
}

/// For each scope, the revisions that the short-form IDs `SCOPE@RANGE` and `SCOPE:deleted@RANGE` can select.
struct ShortFormRevisions(HashMap<String, [Vec<u64>; 2]>);

impl ShortFormRevisions {
    fn from_writes(writes: &[Write]) -> Self {
        let mut scopes = HashMap::<String, [Vec<u64>; 2]>::new();
        for write in writes.iter().filter(|write| write.is_selected_by_short_id()) {
            let [all, deletions] = scopes.entry(short_form_scope(write)).or_default();
            all.push(write.revision);
            deletions.extend((write.action == Action::Delete).then_some(write.revision));
        }
        Self(scopes)
    }

    /// Gives the row's ID a short form, if that selects no revision of another row.
    fn shorten_id(&self, row: &mut Row<'_>) {
        let ChangeFilter::Each(action) = row.id.only else { return };
        let scope = scope_of(row.first_write());
        let is_exact = |selected: &[u64]| {
            let later = &selected[selected.partition_point(|revision| *revision < row.id.first)..];
            later.iter().take_while(|revision| **revision <= row.id.last).all(|revision| row.has_revision(*revision))
        };

        row.id.only = match self.0.get(&scope) {
            None => ChangeFilter::Shown,
            Some([all, _]) if is_exact(all) => ChangeFilter::Shown,
            Some([_, deletions]) if action == Action::Delete && is_exact(deletions) => ChangeFilter::Deletions,
            Some(_) => return,
        };
        row.id.scope = scope;
    }
}
