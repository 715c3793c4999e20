//! The end of the archive, as an input of an automatic recovery. See `docs/design/quorum-recovery.md#the-archive`.

use jiff::SignedDuration;

use super::{LogEnd, Survivor};
use crate::{
    backup::Moment,
    reason::{Fact, Reason},
};

/// How long a recovery waits for a read that makes no progress.
pub const STALLED_AFTER: SignedDuration = SignedDuration::from_secs(120);

/// The last restorable moment of the cluster's own history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveEnd {
    /// The moment.
    pub moment: Moment,
    /// Its last entry.
    pub entry: LogEnd,
    /// Whether later entries may exist that cannot be restored now.
    pub is_partial: bool,
}

/// The result of one attempt to read the archive.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Finding {
    /// The end, if it is after [`ArchiveRead::after`].
    pub end: Option<ArchiveEnd>,
    /// Why later entries may exist and cannot be restored now.
    pub obstacle: Option<String>,
    /// The highest stored index. It rises while an archiver uploads its backlog.
    pub reached: u64,
    /// The newest restorable revision, if only the watch of a migration has archived it.
    pub watched: Option<i64>,
}

/// The state of the read during one quorum loss.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveRead {
    /// Only entries after this index are looked for.
    pub after: u64,
    /// The result of the last finished attempt.
    pub finding: Option<Finding>,
    /// The time since the read last made progress.
    pub idle: SignedDuration,
    /// Whether a restore of the archive was started or refused. It is not repeated.
    pub was_tried: bool,
}

/// The data that an automatic recovery continues with. A reason says why the archive may have more, or is empty.
pub(crate) enum Source<'a> {
    Undecided(Reason),
    /// A watched timeline has this later revision. It has no Raft indexes to compare with members that return, so a
    /// person chooses.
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
        Some(finding) => finding.obstacle.as_deref().map(Reason::words).unwrap_or_default(),
        None => Fact::ArchiveSilent.into(),
    };
    if !doubt.is_empty() && read.idle < STALLED_AFTER {
        return Source::Undecided(doubt);
    }
    match read.finding.as_ref().and_then(|finding| finding.end.as_ref()).filter(|end| !survivor.keeps(end.entry)) {
        Some(_) if read.was_tried => Source::Survivor(Fact::ArchiveNotRestored.into()),
        Some(end) => Source::Archive(end, doubt),
        None => Source::Survivor(doubt),
    }
}
