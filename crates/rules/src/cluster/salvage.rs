//! Finds the intact databases of members that cannot start.

use cetcd_core::{
    Status,
    base::clock::has_elapsed,
    observed::{Observed, ObservedMember, Process},
    recorded::{salvage::IntactDatabase, status::MemberRecord},
    report::reason::{Fact, Reason},
};
use jiff::{SignedDuration, Timestamp};

/// A member that runs for this long has got past its WAL, so somebody has repaired it.
const REPAIRED_AFTER: SignedDuration = SignedDuration::from_secs(60);

/// Whether a crash-looping member is of no use to a forced recovery. If the host or a new version may be the cause, its
/// WAL is still worth more than its database, until a recovery has failed with it.
fn cannot_start(status: &Status, observed: &Observed, record: &MemberRecord) -> bool {
    let Some(member) = observed.member(record.ordinal) else { return false };
    // Skip a member that serves between its crashes: every crash would produce another salvage snapshot.
    let never_serves =
        matches!((member.process, status.quorum.loss()), (Process::Exited { at, .. }, Some(loss)) if at > loss.since);
    let is_unreadable = observed.survivor_states.iter().all(|state| state.ordinal != record.ordinal);
    let blames_files = is_unreadable || (member.unexplained_crash && record.moved_from.is_none());
    member.bad_data.is_some() || (blames_files && never_serves) || status.recovery_failure().is_some()
}

/// Whether a member that crash-looped runs again.
pub(crate) fn is_repaired(record: &MemberRecord, observed: &Observed, now: Timestamp) -> bool {
    observed.survivor_states.iter().any(|state| state.ordinal == record.ordinal && state.answers)
        || record.unresponsive_since.is_some_and(|since| has_elapsed(since, REPAIRED_AFTER, now))
}

/// Returns the value of [`Status::intact_databases`]. An entry is kept across the member's restarts, which cancel the
/// check of its database.
pub fn databases_to_record(status: &Status, observed: &Observed, now: Timestamp) -> Vec<IntactDatabase> {
    let is_replaced = status.restore.in_progress().is_some_and(|begun| !begun.is_reversible());
    let is_recovering = status.quorum.recovery().is_some() && status.recovery_failure().is_none();
    if is_replaced || is_recovering || observed.members.iter().any(ObservedMember::serves_reads) {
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

/// Amends the description of a quorum loss. If a forced recovery has failed, its failure replaces the description. If a
/// salvaged database has more data, it replaces the facts about what a forced recovery would keep.
pub fn amend_loss_reason(status: &Status, loss: Reason) -> Reason {
    let loss = status.recovery_failure().map_or(loss, |failed| failed.reason.clone());
    let Some(IntactDatabase { ordinal, end, snapshot }) = status.database_to_salvage().cloned() else { return loss };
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
