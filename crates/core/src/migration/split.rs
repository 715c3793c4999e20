//! A source that has lost the history which it shared with the hosted members. See
//! `docs/design/migration.md#a-source-that-loses-its-data`.

use super::{Goal, ObservedSource};
use crate::{
    Status,
    observed::{MemberData, ObservedMember, Peer},
    reason::{Fact, Reason},
};

impl ObservedSource {
    /// Describes what the source has lost, by this observation or else by the status. Empty if it has lost nothing.
    pub fn loss(&self, status: &Status) -> Reason {
        let recorded = status.migration.as_ref().map(|progress| &progress.forgotten);
        let forgotten = self.forgotten.as_ref().or(recorded).filter(|all| !all.is_empty()).cloned();
        let history = self.history.as_ref().unwrap_or(&status.history);
        history.loss().and(forgotten.map(|ordinals| Fact::SourceForgotMembers { ordinals }))
    }
}

impl Goal {
    /// Whether a source that has lost data is treated as another cluster. An abort continues with it if that is forced or
    /// deletes no data.
    pub fn distrusts_source(self, members: &[ObservedMember]) -> bool {
        match self {
            Self::Join | Self::Finish => true,
            Self::Abort => members.iter().any(|member| !member.data.is_absent()),
            Self::Abandon => false,
        }
    }
}

impl Status {
    /// Whether a hosted member is known to have a vote, so that a forced finish can be recovered. etcd cannot force a new
    /// cluster from a learner or from a member that was removed.
    pub fn can_continue_hosted(&self) -> bool {
        let Some(progress) = &self.migration else { return false };
        let mut hosted = self.members.iter().filter_map(|record| record.identity);
        hosted.any(|own| !own.learner && !progress.withdrawn.contains(&own.member_id))
    }
}

/// Whether there is evidence that the hosted member `id`, which the source does not list, was removed from the cluster.
/// A wiped or restored source lists no hosted member either, but has removed none.
pub fn was_removed(status: &Status, listed: &[Peer], id: u64, data: Option<&MemberData>) -> bool {
    let was_withdrawn = status.migration.as_ref().is_some_and(|progress| progress.withdrawn.contains(&id));
    let applied_removal =
        data.is_some_and(|data| !data.peers.is_empty() && data.peers.iter().all(|peer| peer.id != id));
    let mut hosted = status.members.iter().filter_map(|record| record.identity);
    was_withdrawn
        || applied_removal
        || hosted.any(|own| listed.iter().any(|peer| peer.started && peer.id == own.member_id))
}
