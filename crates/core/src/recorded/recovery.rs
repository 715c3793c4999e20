//! Quorum loss: which members are left, and which one a forced recovery would continue from.
//!
//! Only entries that are known to be committed survive `--force-new-cluster`. All members agree on those entries as far
//! as they have them, so the survivor with the most of them has everything that any other survivor has.

mod bump;
mod failure;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::{
    bump::{Attempts, Bump},
    failure::FailedRecovery,
};
use crate::{
    base::{log_end::LogEnd, quorum::quorum},
    desired::instance::Moment,
    report::reason::{Fact, LostVoter, Reason},
};

/// How long the cluster must have no serving member before a recovery begins.
pub const RECOVERY_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// The wait before a recovery if a voter with data does not respond. It is longer, because that voter's log may be
/// longer.
pub const RECOVERY_DELAY_IF_UNRESPONSIVE: SignedDuration = SignedDuration::from_secs(15);

/// Whether the cluster has a quorum, and whether a recovery is running if it has none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub enum QuorumState {
    /// It has one, as far as is known.
    #[default]
    Held,
    /// No member serves.
    Lost(QuorumLoss),
    /// A forced recovery is in progress.
    Recovering(Recovery),
}

/// The stored form of `QuorumState`.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(default)]
    quorum_loss: Option<QuorumLoss>,
    #[serde(default)]
    recovery: Option<Recovery>,
}

impl From<Stored> for QuorumState {
    fn from(stored: Stored) -> Self {
        stored.recovery.map_or_else(|| stored.quorum_loss.into(), Self::Recovering)
    }
}

impl From<QuorumState> for Stored {
    fn from(state: QuorumState) -> Self {
        let (quorum_loss, recovery) = match state {
            QuorumState::Held => (None, None),
            QuorumState::Lost(loss) => (Some(loss), None),
            QuorumState::Recovering(recovery) => (None, Some(recovery)),
        };
        Self { quorum_loss, recovery }
    }
}

impl From<Option<QuorumLoss>> for QuorumState {
    fn from(loss: Option<QuorumLoss>) -> Self {
        loss.map_or(Self::Held, Self::Lost)
    }
}

impl QuorumState {
    /// The record of the quorum loss, if no member serves and no forced recovery has begun.
    pub fn loss(&self) -> Option<&QuorumLoss> {
        match self {
            Self::Lost(loss) => Some(loss),
            Self::Held | Self::Recovering(_) => None,
        }
    }

    /// The forced recovery that is in progress.
    pub fn recovery(&self) -> Option<&Recovery> {
        match self {
            Self::Recovering(recovery) => Some(recovery),
            Self::Held | Self::Lost(_) => None,
        }
    }

    /// Describes what is lost, and what a recovery keeps or would keep. `None` if the cluster has a quorum.
    pub fn describe(&self) -> Option<Reason> {
        match self {
            Self::Held => None,
            Self::Lost(loss) => Some(loss.describe()),
            Self::Recovering(recovery) => Some(
                Reason::from(Fact::RecoversSince { at: recovery.began_at }).and(recovery.from.describe_kept_data()),
            ),
        }
    }

    /// The times that decisions depend on.
    pub(crate) fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let times = match self {
            Self::Held => [None, None],
            Self::Lost(loss) => [Some(&mut loss.since), loss.joined_at.as_mut()],
            Self::Recovering(recovery) => [recovery.forced_at.as_mut(), None],
        };
        times.into_iter().flatten()
    }
}

/// The last recorded observation of a cluster in which no member serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumLoss {
    /// When the outage began, moved forward by the time in which the cluster was not observed.
    pub since: Timestamp,
    /// When the last of the responding members came back. Soon afterwards it becomes clear whether they form a quorum.
    #[serde(default)]
    pub joined_at: Option<Timestamp>,
    /// Whether a survivor has returned the member list. Otherwise all recorded members count as voters, including those
    /// that were not added yet.
    #[serde(default)]
    pub listed: bool,
    /// How many members have a vote, as far as a survivor knows.
    pub voters: usize,
    /// The voters that cannot come back, because their data is gone or nothing is known about them. They are identified
    /// by ordinal if they have one.
    pub lost: Vec<LostVoter>,
    /// Voters that have their data and do not respond, by ordinal.
    #[serde(rename = "silent")]
    pub unresponsive: Vec<u32>,
    /// Voters that have their data and respond, by ordinal.
    pub survivors: Vec<Survivor>,
    /// The voters that the others cannot find, because somebody changed their peer URLs.
    #[serde(default)]
    pub misplaced: Vec<u32>,
    /// The number of voters that somebody added by hand and that never started.
    #[serde(default)]
    pub strangers: usize,
}

/// A voter that responds while the cluster has no quorum.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Survivor {
    /// Its ordinal.
    pub ordinal: u32,
    /// The last index of the log that it knows to be committed.
    pub index: u64,
    /// The revision of its keys.
    pub revision: i64,
    /// It has every write that was acknowledged before this time. `None` if it was never seen to serve.
    pub complete_until: Option<Timestamp>,
    /// Whether it reports a leader. If so, there is a quorum after all, or there was one a moment ago.
    #[serde(default)]
    pub led: bool,
    /// The last entry in its WAL. It is set on all survivors or on none: see [`QuorumLoss::keeps_every_write`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_end: Option<LogEnd>,
    /// The last entry in its WAL if that was read, whatever is known of the other survivors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_entry: Option<LogEnd>,
    /// Whether an automatic recovery chose it although the archive may have later entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_trail_archive: bool,
}

/// A forced recovery that is in progress. It is recorded before anything is changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The member to continue from, as it was when it was chosen.
    pub from: Survivor,
    /// When it was chosen.
    pub began_at: Timestamp,
    /// The time of its last forced start, recorded before that start. etcd then drops the entries that it does not know
    /// to be committed, so a second forced start could lose writes that were acknowledged since the first.
    #[serde(default)]
    pub forced_at: Option<Timestamp>,
    /// The progress of its revision bump.
    #[serde(default)]
    pub bump: Bump,
}

/// A forced recovery that has finished, so that the cluster served again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovered {
    /// The member that it continued from, as it was when it was chosen.
    pub from: Survivor,
    /// When the cluster served again.
    pub at: Timestamp,
    /// The outcome of its revision bump. Empty if it needed none.
    #[serde(default, skip_serializing_if = "Reason::is_empty")]
    pub bump: Reason,
    /// The cluster's former ID, if the bump has changed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_cluster: Option<u64>,
}

impl Recovery {
    /// A recovery that has not forced its survivor yet.
    pub fn new(from: Survivor, began_at: Timestamp) -> Self {
        Self { from, began_at, forced_at: None, bump: Bump::default() }
    }
}

impl Recovered {
    /// A recovery that needed no revision bump.
    pub fn new(from: Survivor, at: Timestamp) -> Self {
        Self { from, at, bump: Reason::default(), replaced_cluster: None }
    }
}

impl QuorumLoss {
    /// Whether no restart can bring a quorum back. That is unknown until a survivor has returned the list of voters.
    pub fn is_permanent(&self) -> bool {
        let left = self.voters.saturating_sub(self.lost.len());
        // Members that have wrong peer URLs for each other cannot connect after a restart.
        let together = if left > 1 && self.misplaced.len() >= left { 1 } else { left };
        self.listed && together < quorum(self.voters)
    }

    /// The ordinals of the voters that are not known to have lost their data.
    pub fn voters_with_data(&self) -> impl Iterator<Item = u32> {
        self.survivors.iter().map(|survivor| survivor.ordinal).chain(self.unresponsive.iter().copied())
    }

    /// Whether a member survives and none knows of a leader. During an election no member serves for a moment.
    pub fn is_recoverable(&self) -> bool {
        !self.survivors.is_empty() && !self.survivors.iter().any(|survivor| survivor.led)
    }

    /// Whether a majority of the voters reports a leader. If so, a forced recovery would not help.
    pub fn majority_reports_leader(&self) -> bool {
        self.survivors.iter().filter(|survivor| survivor.led).count() >= quorum(self.voters)
    }

    /// Whether every voter is confirmed to have no data, so that only a snapshot can bring the cluster back.
    pub fn is_all_data_lost(&self) -> bool {
        !self.lost.is_empty() && self.survivors.is_empty() && self.unresponsive.is_empty()
    }

    /// Whether a recovery loses nothing: the only real voter survives, and all other voters were added by hand and
    /// never started. The survivor then has every acknowledged write.
    pub fn is_only_real_voter_alive(&self) -> bool {
        self.listed && self.strangers > 0 && self.survivors.len() == 1 && self.voters == self.strangers + 1
    }

    /// Whether the logs of a majority were compared. The newest of them has every acknowledged write.
    pub fn keeps_every_write(&self) -> bool {
        self.listed
            && self.survivors.len() >= quorum(self.voters)
            && self.survivors.iter().all(|survivor| survivor.log_end.is_some())
    }

    /// Whether the [best survivor](Self::best_survivor) provably has every write that a client has seen. It is not enough
    /// that all voters survive, because a commit index may not have reached the disk.
    pub fn has_complete_survivor(&self) -> bool {
        self.keeps_every_write() || self.is_only_real_voter_alive()
    }

    /// Whether no backup can have a write that the survivors lack.
    pub fn is_lossless(&self) -> bool {
        self.keeps_every_write() || (self.listed && self.survivors.len() + self.strangers == self.voters)
    }

    /// The member that a recovery continues from: the one with the most complete log.
    pub fn best_survivor(&self) -> Option<&Survivor> {
        let rank = |s: &Survivor| (s.log_end, s.index, s.revision, std::cmp::Reverse(s.ordinal));
        let best = self.survivors.iter().max_by_key(|s| rank(s))?;
        // If two logs end in the same term, the longer one contains the other.
        let term = |s: &Survivor| s.last_entry.map(|last| last.term);
        self.survivors.iter().filter(|s| term(s) == term(best)).max_by_key(|s| (s.last_entry, rank(s)))
    }

    /// When the loss began, or when the last survivor came back if that was later.
    pub fn unchanged_since(&self) -> Timestamp {
        self.joined_at.map_or(self.since, |joined| joined.max(self.since))
    }

    /// How long a recovery waits for more members after [`Self::unchanged_since`].
    pub fn recovery_delay(&self) -> SignedDuration {
        if self.unresponsive.is_empty() { RECOVERY_DELAY } else { RECOVERY_DELAY_IF_UNRESPONSIVE }
    }

    /// What is lost and what a recovery would keep.
    pub fn describe(&self) -> Reason {
        self.describe_with(Reason::default())
    }

    /// Like [`Self::describe`], with `causes` explaining why the unresponsive members are down.
    pub fn describe_with(&self, causes: Reason) -> Reason {
        let (answer, needed) = (self.survivors.len(), quorum(self.voters));
        let mut facts = vec![Fact::NoneServes { since: self.since, answer, voters: self.voters }];
        if answer < needed {
            facts.push(Fact::QuorumNeeds { needed });
        }
        let (mut ordinals, mut unrecorded) = (Vec::new(), Vec::new());
        for voter in &self.lost {
            match voter {
                LostVoter::Member(ordinal) => ordinals.push(*ordinal),
                LostVoter::Unrecorded(_) => unrecorded.push(Fact::CannotComeBack { voter: voter.clone() }),
            }
        }
        if !ordinals.is_empty() {
            facts.push(Fact::DataMissing { ordinals });
        }
        facts.extend(unrecorded);
        if !self.unresponsive.is_empty() {
            facts.push(Fact::DoNotAnswer { ordinals: self.unresponsive.clone() });
        }
        facts.extend(causes.into_facts());
        if !self.misplaced.is_empty() {
            facts.push(Fact::DoNotFindEachOther { ordinals: self.misplaced.clone() });
        }
        match self.best_survivor() {
            Some(survivor) => facts.extend(survivor.describe_kept_data().into_facts()),
            None if self.is_all_data_lost() => facts.push(Fact::AllDataMissing),
            None => facts.push(Fact::NoSurvivor),
        }
        facts.into_iter().collect()
    }
}

impl Survivor {
    /// Whether a forced recovery from this member keeps a committed entry. A log that ends in an older term has other
    /// entries at that index.
    pub fn keeps_entry(&self, entry: LogEnd) -> bool {
        self.index >= entry.index
            || self.last_entry.is_some_and(|last| last.index >= entry.index && last.term >= entry.term)
    }

    /// Describes what a recovery from this member keeps, and what may be lost.
    pub fn describe_kept_data(&self) -> Reason {
        let Self { ordinal, revision, index, .. } = *self;
        if let Some(end) = self.log_end {
            return Fact::KeepsWholeLog { ordinal, index: end.index }.into();
        }
        let complete = match self.complete_until {
            Some(at) => Fact::CompleteUntil { at },
            None => Fact::LastWritesMayBeMissing,
        };
        Reason::from(Fact::Keeps { ordinal, revision, index })
            .and(complete)
            .and(self.may_trail_archive.then_some(Fact::ArchiveMayHaveMore))
    }
}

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
