//! Folds related changes into single lines of the list of changes, and expands such a line into its changes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    ops::RangeInclusive,
};

use super::{ChangeId, MIN_FOLDED_REVISIONS, Row, Write, bursts, group_into_rows, recursion, teardown::find_teardowns};

/// The maximum length of a burst's ID. A burst with a longer ID is split, unless its exceptions take at most
/// [`MIN_EXCEPTIONS_LENGTH`] characters.
const MAX_BURST_ID_LENGTH: usize = 72;
const MIN_EXCEPTIONS_LENGTH: usize = 24;

/// Changes that may be folded into one line. The change that began first comes first.
pub(super) type RowGroup<'r, 'a> = Vec<&'r Row<'a>>;

pub(super) fn grouped_by<'r, 'a, K: Ord>(
    rows: impl IntoIterator<Item = &'r Row<'a>>,
    key: impl Fn(&Row<'a>) -> K,
) -> Vec<RowGroup<'r, 'a>> {
    let mut groups = BTreeMap::<K, RowGroup<'r, 'a>>::new();
    for row in rows {
        groups.entry(key(row)).or_default().push(row);
    }
    groups.into_values().collect()
}

/// Removes the members of `groups` from `rest`.
fn remove_grouped_rows<'r, 'a>(rest: &mut RowGroup<'r, 'a>, groups: Vec<RowGroup<'r, 'a>>) -> Vec<RowGroup<'r, 'a>> {
    let taken: HashSet<u64> = groups.iter().flatten().map(|row| row.position).collect();
    rest.retain(|row| !taken.contains(&row.position));
    groups
}

/// Takes the writes of consecutive revisions, oldest first. Returns the lines of the changes before the revision
/// `before`, with the highest position first.
pub fn folded_rows(writes: &[Write], before: u64) -> Vec<Row<'_>> {
    let rows = group_into_rows(writes, before);
    let (of_imports, rest): (RowGroup<'_, '_>, RowGroup<'_, '_>) = rows.iter().partition(|row| is_of_import(row));
    let (of_undos, mut rest): (RowGroup<'_, '_>, _) =
        rest.into_iter().partition(|row| row.first_write().undo.is_some());
    let mut commands = grouped_by(of_undos, |row| row.first_write().undo);

    let found = find_teardowns(&rest);
    commands.extend(remove_grouped_rows(&mut rest, found));
    let found = recursion::recursive_deletions(&rest);
    commands.extend(remove_grouped_rows(&mut rest, found));
    let found = bursts::find_key_bursts(&rest);
    let scripts = remove_grouped_rows(&mut rest, found);
    let found = bursts::find_object_runs(&rest).into_iter().filter(|group| bursts::should_fold_run(group)).collect();
    commands.extend(remove_grouped_rows(&mut rest, found));

    let frequent = rest.iter().copied().filter(|row| row.is_frequent);
    let mut series = grouped_by(frequent, |row| {
        (row.first_write().key.as_slice(), row.first_write().author(), row.first_write().tool())
    });
    series.retain(|group| group.len() >= MIN_FOLDED_REVISIONS);
    let series = remove_grouped_rows(&mut rest, series);

    let mut lines: Vec<Row<'_>> = rest.into_iter().cloned().collect();
    lines.extend(series.iter().map(|group| Row { is_running: true, ..join_rows(group) }));
    lines.extend(commands.iter().flat_map(|group| fold_into_bursts(group, writes, |_| true)));
    lines.extend(scripts.iter().flat_map(|group| fold_into_bursts(group, writes, is_id_short_enough)));
    lines.extend(grouped_by(of_imports, |row| row.first_write().import).iter().map(|group| join_import(group)));
    lines.sort_by_key(|line| Reverse(line.position));
    lines
}

/// A row that also has other writes, such as a Helm command, keeps its own ID so that those stay reachable.
fn is_of_import(row: &Row<'_>) -> bool {
    let import = row.first_write().import;
    import.is_some() && row.writes.iter().all(|write| write.import == import)
}

/// Combines the rows of one import. Its ID needs no exceptions, because the import's revisions are recorded.
fn join_import<'a>(group: &[&Row<'a>]) -> Row<'a> {
    let line = join_rows(group);
    let first = line.writes[0];
    let last = line.writes[line.writes.len() - 1];
    let id = ChangeId::for_import(first.import.unwrap_or(0), first.revision, last.revision);
    Row { id, changes: 1, is_frequent: false, ..line }
}

/// Combines the rows into one, which has all their writes and the ID of the last.
fn join_rows<'a>(group: &[&Row<'a>]) -> Row<'a> {
    let mut writes: Vec<&Write> = group.iter().flat_map(|row| &row.writes).copied().collect();
    writes.sort_by_key(|write| write.revision);
    Row {
        writes,
        changes: group.len(),
        position: group.iter().map(|row| row.position).max().unwrap_or(0),
        replaced: group.iter().map(|row| row.replaced).max().unwrap_or(0),
        ..group[group.len() - 1].clone()
    }
}

fn is_id_short_enough(id: &ChangeId) -> bool {
    let text = id.to_string();
    let exceptions = text.split_once(":except.").map_or(0, |(_, exceptions)| exceptions.len());
    text.len() <= MAX_BURST_ID_LENGTH || exceptions <= MIN_EXCEPTIONS_LENGTH
}

/// Folds the group into one line. Splits it if no ID that `fits` can exclude the unrelated writes in between.
fn fold_into_bursts<'a>(group: &[&Row<'a>], writes: &[Write], fits: fn(&ChangeId) -> bool) -> Vec<Row<'a>> {
    if let [only] = group {
        return vec![(*only).clone()];
    }
    if let Some(id) = ChangeId::for_burst(group, writes).filter(fits) {
        return vec![Row { id, ..join_rows(group) }];
    }
    let (earlier, later) = group.split_at(group.len() / 2);
    [fold_into_bursts(earlier, writes, fits), fold_into_bursts(later, writes, fits)].concat()
}

/// Returns the deletion that includes `revision`, for an undo that names no change.
///
/// For plain keys, this is one change or one recursive deletion. kubectl deletes objects one request at a time, so for
/// objects it is a burst of any size.
pub fn deletion_at(writes: &[Write], revision: u64) -> Option<Row<'_>> {
    let rows = group_into_rows(writes, u64::MAX);
    let own = rows.iter().find(|row| row.has_revision(revision))?;
    let all: RowGroup<'_, '_> = rows.iter().collect();
    let mut groups = recursion::recursive_deletions(&all).into_iter().chain(bursts::find_object_runs(&all));
    let group = groups.find(|group| group.iter().any(|row| row.has_revision(revision)));
    fold_into_bursts(&group.unwrap_or_else(|| vec![own]), writes, |_| true)
        .into_iter()
        .find(|row| row.has_revision(revision))
}

/// Selects the individual changes of a folded line.
#[derive(Debug, Clone)]
pub enum ExpandedLine {
    /// The changes that include one of these revisions.
    Revisions(BTreeSet<u64>),
    /// The changes that wrote one of these keys, up to this revision.
    Keys(BTreeSet<Vec<u8>>, u64),
}

impl ExpandedLine {
    /// Expands an ID, given the writes in its range. An ID with a single revision expands to all changes of its keys.
    pub fn from_id(id: &ChangeId, writes: &[Write]) -> Self {
        let selected = id.select(writes).into_iter();
        if id.first == id.last {
            Self::Keys(selected.map(|write| write.key.clone()).collect(), id.last)
        } else {
            Self::Revisions(selected.map(|write| write.revision).collect())
        }
    }

    /// The revisions that must be read.
    pub fn range(&self) -> RangeInclusive<u64> {
        match self {
            Self::Revisions(all) => all.first().copied().unwrap_or(0)..=all.last().copied().unwrap_or(0),
            Self::Keys(_, last) => 0..=*last,
        }
    }

    /// The same as [`folded_rows`], but only these changes, and unfolded.
    pub fn rows<'a>(&self, writes: &'a [Write], before: u64) -> Vec<Row<'a>> {
        let is_wanted = |write: &&Write| match self {
            Self::Revisions(all) => all.contains(&write.revision),
            Self::Keys(keys, _) => keys.contains(&write.key),
        };
        let mut rows = group_into_rows(writes, before);
        rows.retain(|row| row.writes.iter().any(is_wanted));
        rows.sort_by_key(|row| Reverse(row.position));
        rows
    }
}
