//! Chooses between a survivor and the archive for an automatic recovery.

use cetcd_core::{
    observed::archive::ArchiveRead,
    recorded::recovery::{ArchiveEnd, Survivor},
    report::reason::{Fact, Reason},
};
use jiff::SignedDuration;

/// How long a recovery waits for a read of the archive that makes no progress.
pub const ARCHIVE_STALL_TIMEOUT: SignedDuration = SignedDuration::from_secs(120);

/// The data that an automatic recovery continues with. Each `Reason` explains why the archive may have more data, and
/// is empty if there is no such doubt.
pub(crate) enum Source<'a> {
    Undecided(Reason),
    /// A timeline that was archived through a watch has reached this later revision. It has no Raft indexes to compare
    /// with members that return, so a person must choose.
    Watched(i64),
    Archive(&'a ArchiveEnd, Reason),
    Survivor(Reason),
}

pub(crate) fn choose<'a>(read: Option<&'a ArchiveRead>, survivor: &Survivor) -> Source<'a> {
    let Some(read) = read.filter(|read| read.after <= survivor.index) else {
        return Source::Undecided(Reason::default());
    };
    if let Some(revision) = read.finding.as_ref().and_then(|found| found.watched).filter(|at| *at > survivor.revision) {
        return Source::Watched(revision);
    }
    let doubt = match &read.finding {
        Some(finding) => finding.obstacle.as_deref().map_or_default(Reason::quoting),
        None => Fact::ArchiveSilent.into(),
    };
    if !doubt.is_empty() && read.idle < ARCHIVE_STALL_TIMEOUT {
        return Source::Undecided(doubt);
    }
    match read.finding.as_ref().and_then(|finding| finding.end.as_ref()).filter(|end| !survivor.keeps_entry(end.entry))
    {
        Some(_) if read.was_tried => Source::Survivor(Fact::ArchiveNotRestored.into()),
        Some(end) => Source::Archive(end, doubt),
        None => Source::Survivor(doubt),
    }
}
