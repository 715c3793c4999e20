//! Groups writes into changes as people think of them. No I/O. See `docs/design/history.md#the-list-of-changes`.
//!
//! ```text
//! writes ──► merge: changes, on evidence of one command ──► fold: lines, which open to their changes
//! ```
//!
//! A row is a guess, but its ID is exact: it never selects a write of another row.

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
    causes::causes,
    fold::{Opened, deletion_at, lines},
    id::{ChangeId, Only, common_folder, parent_folder},
    leases::{doubtful_leases, is_lock, show_deletions},
    merge::rows,
    recent::Recent,
    write::{Action, Distance, ObjectWrite, Write},
};

/// The steps of one command are at most this far apart.
pub const NEAR: Distance = (SignedDuration::from_secs(5), 20);
/// The longest pause between like writes of one command. Its number of revisions only folds rows, and never merges them.
const PAUSE: Distance = (SignedDuration::from_secs(2), 20);
/// A preview mentions the rows that are this close.
const NEIGHBOURING: Distance = (SignedDuration::from_secs(10), 40);
/// Fewer revisions than this are easy to read without folding.
const MANY: usize = 8;

/// One change, or a folded line of several.
#[derive(Debug, Clone)]
pub struct Row<'a> {
    /// Its ID.
    pub id: ChangeId,
    /// Its shown writes, oldest first, with the deletions of dependents. Never empty.
    pub writes: Vec<&'a Write>,
    /// The number of its changes. It is above 1 for a folded line.
    pub changes: usize,
    /// Whether it folds the frequent updates of one key. The ID then has only the last.
    pub is_running: bool,
    /// The revision whose page lists it. No two rows have the same.
    pub position: u64,
    /// The next write must be near this one.
    latest: &'a Write,
    /// Whether it is one of the frequent updates of its keys.
    is_frequent: bool,
    /// The newest revision whose content it replaced.
    replaced: u64,
}

impl<'a> Row<'a> {
    /// The first write of its ID.
    pub fn start(&self) -> &'a Write {
        if self.is_running { self.latest } else { self.writes[0] }
    }

    /// Its namespace or its top folder, or `_all` if it has several. The scope of its ID can be another folder.
    pub fn scope(&self) -> String {
        if self.id.folder().is_none() {
            return self.id.scope.clone();
        }
        let scope = id::scope_of(self.start());
        if self.steps().all(|write| id::scope_of(write) == scope) { scope } else { id::ALL.to_owned() }
    }

    /// The number of its writes with this meaning.
    pub fn count(&self, action: Action) -> usize {
        self.writes.iter().filter(|write| write.action == action).count()
    }

    /// Whether one of its writes has this revision.
    pub fn has(&self, revision: u64) -> bool {
        self.writes.binary_search_by_key(&revision, |write| write.revision).is_ok()
    }

    /// Whether it is a folded line whose ID selects all its changes.
    pub fn is_burst(&self) -> bool {
        matches!(self.id.only, Only::Burst { .. })
    }

    /// Whether `revision` has all the content that it replaced.
    pub fn replaces_state_of(&self, revision: u64) -> bool {
        self.replaced <= revision
    }

    /// Whether it overlaps the writes from `first` to `last`, or is close to them.
    pub fn is_neighbour(&self, first: &Write, last: &Write) -> bool {
        let is_not_before = self.id.last >= first.revision || self.latest.is_within(NEIGHBOURING, first);
        let is_not_after = self.id.first <= last.revision || self.start().is_within(NEIGHBOURING, last);
        !self.is_running && is_not_before && is_not_after
    }

    /// An ID that is exact even if the grouping was not given all puts.
    pub fn id_of_deletions(&self) -> ChangeId {
        let only = if self.id.only == Only::Shown { Only::Deletions } else { self.id.only.clone() };
        ChangeId { only, ..self.id.clone() }
    }

    /// The first write of each of its revisions.
    fn steps(&self) -> impl Iterator<Item = &'a Write> {
        self.writes.chunk_by(|a, b| a.revision == b.revision).map(|revision| revision[0])
    }

    fn is_plain(&self) -> bool {
        self.start().object.is_none()
    }

    /// Whether Kubernetes' own records show its bounds: it is a Helm command or the deletion of a namespace.
    fn is_delimited(&self) -> bool {
        matches!(self.id.only, Only::Release(_)) || self.start().marks_namespace()
    }
}

/// Splits writes, which are oldest first, into their revisions.
fn revisions(writes: &[Write]) -> impl Iterator<Item = &[Write]> {
    writes.chunk_by(|a, b| a.revision == b.revision)
}

/// The writes from the revision `first` to the revision `last`.
fn between(writes: &[Write], first: u64, last: u64) -> &[Write] {
    let start = writes.partition_point(|write| write.revision < first);
    let end = writes.partition_point(|write| write.revision <= last);
    &writes[start..end]
}
