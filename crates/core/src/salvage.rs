//! Saves the database of a member whose WAL is damaged, if no other member has that data.
//!
//! The database becomes an ordinary snapshot, so every surface finds it among the [restorable](crate::restorable) data.
//! See `docs/design/quorum-recovery.md#a-damaged-wal`.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    Status,
    clock::is_over,
    observed::Observed,
    reason::{Fact, Reason},
    recovery::LogEnd,
    restorable::{Choice, Restorable},
};

/// A member that runs for this long has got past its WAL, so somebody has repaired it.
const REPAIRED_AFTER: SignedDuration = SignedDuration::from_secs(60);

/// How far a database is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseEnd {
    /// The revision of its keys.
    pub revision: i64,
    /// The last Raft index that was applied to it.
    pub index: u64,
}

/// The database of a member that crash-loops on its WAL. All its pages were checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntactDatabase {
    /// The member.
    pub ordinal: u32,
    /// How far it is.
    pub end: DatabaseEnd,
    /// The name of its snapshot, once that is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
}

impl IntactDatabase {
    /// Whether its snapshot is the data that "latest" restores.
    pub fn is_latest(&self, found: &Restorable) -> bool {
        matches!(found.latest(), Some(Choice::Snapshot { name, .. }) if Some(name) == self.snapshot.as_ref())
    }
}

impl DatabaseEnd {
    /// Its last entry. A database does not record the term reliably, so any term counts.
    pub fn entry(self) -> LogEnd {
        LogEnd { term: 0, index: self.index }
    }
}

/// Returns the value of [`Status::intact_databases`]. A finding outlasts the member's restarts, which cancel the check.
pub fn noted(status: &Status, observed: &Observed, now: Timestamp) -> Vec<IntactDatabase> {
    let is_replaced = status.restore.under_way().is_some_and(|begun| !begun.is_reversible());
    if is_replaced || status.quorum.recovery().is_some() || observed.members.iter().any(|one| one.serving().is_some()) {
        return Vec::new();
    }
    let finding = status.members.iter().filter_map(|record| {
        let ordinal = record.ordinal;
        let known = status.intact_databases.iter().find(|one| one.ordinal == ordinal);
        if let Some(&(_, end)) = observed.intact_databases.iter().find(|(own, _)| *own == ordinal) {
            return Some(known.filter(|one| one.end == end).cloned().unwrap_or(IntactDatabase {
                ordinal,
                end,
                snapshot: None,
            }));
        }
        let is_repaired = observed.survivor_states.iter().any(|state| state.ordinal == ordinal && state.answers)
            || record.unresponsive_since.is_some_and(|since| is_over(since, REPAIRED_AFTER, now));
        let is_gone = observed.member(ordinal).is_none_or(|member| member.data.is_absent());
        known.filter(|one| !is_repaired && (!is_gone || one.snapshot.is_some())).cloned()
    });
    finding.collect()
}

impl Status {
    /// The newest intact database, if the quorum is lost and a forced recovery would lack some of its entries.
    pub fn salvage(&self) -> Option<&IntactDatabase> {
        let loss = self.quorum.loss()?;
        let best = self.intact_databases.iter().max_by_key(|one| (one.end.index, one.snapshot.is_some()))?;
        loss.choice().is_none_or(|survivor| !survivor.keeps(best.end.entry())).then_some(best)
    }
}

/// Replaces the outlook of a forced recovery in the description of a quorum loss, if a salvaged database has more.
pub fn instead_of_recovery(status: &Status, loss: Reason) -> Reason {
    let Some(IntactDatabase { ordinal, end, snapshot }) = status.salvage().cloned() else { return loss };
    let is_outlook = |fact: &Fact| {
        matches!(
            fact,
            Fact::NoSurvivor | Fact::Keeps { .. } | Fact::CompleteUntil { .. } | Fact::LastWritesMayBeMissing
        )
    };
    let revision = end.revision;
    let salvage = match snapshot {
        Some(snapshot) => Fact::DatabaseSalvaged { ordinal, revision, snapshot },
        None => Fact::DatabaseIsIntact { ordinal, revision },
    };
    loss.into_facts().into_iter().filter(|fact| !is_outlook(fact)).chain([salvage]).collect()
}
