//! Saves the database of a member that cannot start, if no other member has that data.
//!
//! The database becomes an ordinary snapshot, so every surface finds it among the [restorable](crate::restorable) data.
//! See `docs/design/quorum-recovery.md#a-member-that-cannot-start`.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    Status,
    clock::is_over,
    observed::{Observed, Process},
    reason::{Fact, Reason},
    recovery::LogEnd,
    restorable::{Choice, Restorable},
    status::MemberRecord,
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

/// The database of a member that crash-loops. All its pages were checked.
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

/// Whether a crash-looping member is of no use to a forced recovery. If the host or a new version may be the cause, its
/// WAL is still worth more than its database, until a recovery has failed with it.
fn cannot_start(status: &Status, observed: &Observed, record: &MemberRecord) -> bool {
    let Some(member) = observed.member(record.ordinal) else { return false };
    // A member that serves between its crashes would leave a snapshot after each of them.
    let never_serves =
        matches!((member.process, status.quorum.loss()), (Process::Exited { at, .. }, Some(loss)) if at > loss.since);
    let is_unreadable = observed.survivor_states.iter().all(|state| state.ordinal != record.ordinal);
    let blames_files = is_unreadable || (member.unexplained_crash && record.moved_from.is_none());
    member.bad_data.is_some() || (blames_files && never_serves) || status.recovery_failure().is_some()
}

/// Whether a member that crash-looped runs again.
pub(crate) fn is_repaired(record: &MemberRecord, observed: &Observed, now: Timestamp) -> bool {
    observed.survivor_states.iter().any(|state| state.ordinal == record.ordinal && state.answers)
        || record.unresponsive_since.is_some_and(|since| is_over(since, REPAIRED_AFTER, now))
}

/// Returns the value of [`Status::intact_databases`]. A finding outlasts the member's restarts, which cancel the check.
pub fn noted(status: &Status, observed: &Observed, now: Timestamp) -> Vec<IntactDatabase> {
    let is_replaced = status.restore.under_way().is_some_and(|begun| !begun.is_reversible());
    let is_recovering = status.quorum.recovery().is_some() && status.recovery_failure().is_none();
    if is_replaced || is_recovering || observed.members.iter().any(|one| one.serving().is_some()) {
        return Vec::new();
    }
    let finding = status.members.iter().filter_map(|record| {
        let ordinal = record.ordinal;
        let known = status.intact_databases.iter().find(|one| one.ordinal == ordinal);
        if let Some(&(_, end)) = observed.intact_databases.iter().find(|(own, _)| *own == ordinal)
            && (known.is_some() || cannot_start(status, observed, record))
        {
            return Some(known.filter(|one| one.end == end).cloned().unwrap_or(IntactDatabase {
                ordinal,
                end,
                snapshot: None,
            }));
        }
        let is_repaired = is_repaired(record, observed, now);
        let is_gone = observed.member(ordinal).is_none_or(|member| member.data.is_absent());
        known.filter(|one| !is_repaired && (!is_gone || one.snapshot.is_some())).cloned()
    });
    finding.collect()
}

impl Status {
    /// The newest intact database, if the quorum is lost and a forced recovery would lack some of its entries.
    pub fn salvage(&self) -> Option<&IntactDatabase> {
        let choice = if self.recovery_failure().is_some() { None } else { self.quorum.loss()?.choice() };
        let best = self.intact_databases.iter().max_by_key(|one| (one.end.index, one.snapshot.is_some()))?;
        choice.is_none_or(|survivor| !survivor.keeps(best.end.entry())).then_some(best)
    }
}

/// Replaces the outlook of a forced recovery in the description of a quorum loss, if that recovery has failed or a
/// salvaged database has more.
pub fn instead_of_recovery(status: &Status, loss: Reason) -> Reason {
    let loss = status.recovery_failure().map_or(loss, |failed| failed.reason.clone());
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
