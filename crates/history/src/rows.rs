//! Groups writes into the rows of the list of changes. No I/O. See `docs/design/history.md#the-list-of-changes`.
//!
//! ```text
//! writes ──► merge: changes, on evidence of one command ──► fold: lines, which open to their changes
//! ```
//!
//! The grouping is a heuristic, but a row's ID is exact: it never selects a write from another row.

mod bursts;
mod causes;
mod crowd;
mod fold;
mod frequent;
mod id;
mod leases;
mod merge;
mod pace;
mod recent;
mod recursion;
mod select;
mod teardown;
#[cfg(test)]
mod tests;
mod write;

use jiff::SignedDuration;

pub use self::{
    causes::deletion_causes,
    fold::{ExpandedLine, deletion_at, folded_rows},
    id::{ChangeFilter, ChangeId, common_folder, parent_folder},
    leases::{is_lock, possibly_expired_leases, reveal_explicit_deletions},
    merge::group_into_rows,
    recent::RecentWrites,
    write::{Action, ObjectWrite, Write, WriteDistance},
};

/// The steps of one command are at most this far apart.
pub const MAX_COMMAND_STEP_GAP: WriteDistance = (SignedDuration::from_secs(5), 20);
/// The longest pause between similar writes of one command. If times are unknown, the revision count is used only to
/// fold rows, never to merge them.
const MAX_SIMILAR_WRITE_GAP: WriteDistance = (SignedDuration::from_secs(2), 20);
/// The preview of an undo mentions the rows within this distance of the change.
pub const NEIGHBOUR_DISTANCE: WriteDistance = (SignedDuration::from_secs(10), 40);
/// The minimum number of revisions worth folding into one line.
const MIN_FOLDED_REVISIONS: usize = 8;

/// One change, or a folded line of several.
#[derive(Debug, Clone)]
pub struct Row<'a> {
    /// Its ID.
    pub id: ChangeId,
    /// The row's visible writes, oldest first, including the deletions of dependents. Never empty.
    pub writes: Vec<&'a Write>,
    /// The number of its changes. It is above 1 for a folded line.
    pub changes: usize,
    /// Whether the row folds the frequent updates of one key. Its ID then selects only the last update.
    pub is_running: bool,
    /// The revision by which the row is sorted and paged. It is unique among rows.
    pub position: u64,
    /// The write from which the distance to the next write is measured, to decide whether that one joins the row.
    latest: &'a Write,
    /// Whether the row is a frequent update, such as a heartbeat.
    is_frequent: bool,
    /// The newest revision whose content the row overwrote.
    replaced: u64,
}

impl<'a> Row<'a> {
    /// The first write that the row's ID selects.
    pub fn first_write(&self) -> &'a Write {
        if self.is_running { self.latest } else { self.writes[0] }
    }

    /// The Kubernetes namespace or top-level key prefix of the row's writes, or `_all` if they span several. This can
    /// differ from `id.scope`, which may be another key prefix.
    pub fn scope(&self) -> String {
        if self.id.folder().is_none() && !matches!(self.id.only, ChangeFilter::Import(_)) {
            return self.id.scope.clone();
        }
        let scope = id::scope_of(self.first_write());
        if self.first_write_per_revision().all(|write| id::scope_of(write) == scope) {
            scope
        } else {
            id::ALL_SCOPE.to_owned()
        }
    }

    /// The number of the row's writes with this action.
    pub fn count(&self, action: Action) -> usize {
        self.writes.iter().filter(|write| write.action == action).count()
    }

    /// Whether one of its writes has this revision.
    pub fn has_revision(&self, revision: u64) -> bool {
        self.writes.binary_search_by_key(&revision, |write| write.revision).is_ok()
    }

    /// Whether it is a folded line whose ID selects all its changes.
    pub fn is_burst(&self) -> bool {
        matches!(self.id.only, ChangeFilter::Burst { .. })
    }

    /// Whether all the content that the row overwrote already existed at `revision`.
    pub fn overwrites_nothing_after(&self, revision: u64) -> bool {
        self.replaced <= revision
    }

    /// Whether it overlaps the writes from `first` to `last`, or is close to them.
    pub fn is_neighbour(&self, first: &Write, last: &Write) -> bool {
        let is_not_before = self.id.last >= first.revision || self.latest.is_within(NEIGHBOUR_DISTANCE, first);
        let is_not_after = self.id.first <= last.revision || self.first_write().is_within(NEIGHBOUR_DISTANCE, last);
        !self.is_running && is_not_before && is_not_after
    }

    /// Returns an ID that is exact even if the grouping saw only deletions.
    pub fn deletions_only_id(&self) -> ChangeId {
        let only = if self.id.only == ChangeFilter::Shown { ChangeFilter::Deletions } else { self.id.only.clone() };
        ChangeId { only, ..self.id.clone() }
    }

    /// The first write of each of its revisions.
    fn first_write_per_revision(&self) -> impl Iterator<Item = &'a Write> {
        self.writes.chunk_by(|a, b| a.revision == b.revision).map(|revision| revision[0])
    }

    fn is_plain_key_change(&self) -> bool {
        self.first_write().object.is_none()
    }

    /// Whether Kubernetes records where the change starts and ends, as for a Helm command or the deletion of a
    /// namespace.
    fn has_recorded_boundaries(&self) -> bool {
        matches!(self.id.only, ChangeFilter::Release(_)) || self.first_write().marks_namespace_for_deletion()
    }
}

/// Splits writes, which are oldest first, into their revisions.
fn chunk_by_revision(writes: &[Write]) -> impl Iterator<Item = &[Write]> {
    writes.chunk_by(|a, b| a.revision == b.revision)
}

/// The writes from the revision `first` to the revision `last`.
fn writes_between(writes: &[Write], first: u64, last: u64) -> &[Write] {
    let start = writes.partition_point(|write| write.revision < first);
    let end = writes.partition_point(|write| write.revision <= last);
    &writes[start..end]
}
