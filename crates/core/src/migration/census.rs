//! The cluster's member list, split into the source's members and the hosted ones.

use super::{Goal, Migration};
use crate::{
    membership,
    observed::{ObservedMember, Peer},
    plan::{Inputs, serves},
    quorum::quorum,
    status::MemberRecord,
};

/// Both sides of a cluster that is being migrated.
#[derive(Debug)]
pub struct Census<'a> {
    pub(super) inputs: Inputs<'a>,
    /// The members that cetcd does not run.
    pub source: Vec<&'a Peer>,
    /// The hosted members that the cluster lists.
    pub hosted: Vec<(&'a MemberRecord, &'a Peer)>,
}

impl<'a> Census<'a> {
    /// Returns `None` unless a quorum has confirmed the member list.
    pub fn of(inputs: &Inputs<'a>) -> Option<Self> {
        let Inputs { status, observed, .. } = *inputs;
        observed.membership.as_ref()?;
        let mut source = membership::strangers(status, observed);
        // An entry at the URL of a hosted member is that member's, even while it has the data of an earlier ID.
        source.retain(|peer| !status.members.iter().any(|record| peer.urls.iter().any(|url| record.is_at(url))));
        let listed = |record: &'a MemberRecord| Some((record, membership::entry(status, observed, record)?));
        Some(Self { inputs: *inputs, source, hosted: status.members.iter().filter_map(listed).collect() })
    }

    /// The number of the source's voting members.
    pub fn source_voters(&self) -> usize {
        self.source.iter().filter(|peer| !peer.learner).count()
    }

    /// The number of hosted voting members.
    pub fn hosted_voters(&self) -> usize {
        self.hosted.iter().filter(|(_, peer)| !peer.learner).count()
    }

    /// The hosted learner. etcd allows only one.
    pub fn learner(&self) -> Option<(&'a MemberRecord, &'a Peer)> {
        self.hosted.iter().copied().find(|(_, peer)| peer.learner)
    }

    /// Whether another hosted member should join. The last one to join stays a learner if its vote would make a tie.
    pub fn lacks_members(&self) -> bool {
        let room = self.source_voters().saturating_sub(usize::from(self.omits_learner()));
        self.hosted.len() < room.min(usize::from(self.inputs.instance.spec.cluster.size))
    }

    /// Whether no learner may wait for the finish. One still joins briefly if nothing else would test the network.
    fn omits_learner(&self) -> bool {
        let open = Migration::with_source(self.inputs.instance, self.inputs.status);
        open.filter(|open| open.goal != Goal::Finish).is_some_and(|open| {
            self.promoted_by_source().is_some() || (open.options.no_waiting_learner && self.is_proven())
        })
    }

    /// Whether the source alone has a quorum.
    pub fn source_has_majority(&self) -> bool {
        self.source_voters() > self.hosted_voters()
    }

    /// The hosted member that has to leave until the finish, because its vote makes or would make a tie.
    pub fn surplus(&self) -> Option<(&'a MemberRecord, &'a Peer)> {
        let tie = self.promoted_by_source().filter(|_| !self.source_has_majority()).map(|(id, _)| id);
        let voter = self.hosted.iter().copied().find(|(_, peer)| Some(peer.id) == tie);
        voter.or_else(|| self.learner().filter(|_| self.omits_learner() && !self.source_keeps_majority()))
    }

    /// The hosted member that somebody else promoted before the source had connected to it.
    pub fn unreached_voter(&self) -> Option<&'a MemberRecord> {
        let (id, _) = self.promoted_by_source().filter(|(id, _)| !self.is_reached(*id))?;
        self.hosted.iter().find(|(_, peer)| peer.id == id).map(|(record, _)| *record)
    }

    /// Whether a hosted member is listed as a voter, but may still be a learner.
    pub fn is_vote_unconfirmed(&self, record: &MemberRecord, peer: &Peer) -> bool {
        let Inputs { status, observed, .. } = self.inputs;
        membership::is_doubtful_voter(status, record, peer) && !observed.source.voting.contains(&peer.id)
    }

    /// Whether a NOSPACE or CORRUPT alarm is raised.
    pub fn has_alarm(&self) -> bool {
        self.inputs.observed.corrupt || !self.inputs.observed.out_of_space.is_empty()
    }

    /// Whether the source alone would still have a quorum after one more promotion.
    pub fn source_keeps_majority(&self) -> bool {
        self.source_voters() >= quorum(self.source_voters() + self.hosted_voters() + 1)
    }

    /// Whether a hosted member responds as a member of this cluster. A learner counts.
    pub fn responds(&self, record: &MemberRecord) -> bool {
        let serving = self.inputs.observed.member(record.ordinal).and_then(ObservedMember::serving);
        serving.is_some_and(|serving| Some(serving.cluster_id) == self.inputs.status.cluster_id)
    }

    /// Whether a member of either side is up. A member of the source that cannot be checked counts as up, because etcd
    /// itself refuses a change that would cost the quorum.
    pub fn is_up(&self, peer: &Peer) -> bool {
        match self.hosted.iter().find(|(_, own)| own.id == peer.id) {
            Some((record, _)) => peer.started && self.responds(record),
            None => peer.started && !self.inputs.observed.source.down.contains(&peer.id),
        }
    }

    /// The ordinals of the listed hosted members that are not up.
    pub fn hosted_down(&self) -> Vec<u32> {
        self.hosted.iter().filter(|(_, peer)| !self.is_up(peer)).map(|(record, _)| record.ordinal).collect()
    }

    /// The first member of the source that is down or is a learner.
    pub fn unfit_source_member(&self) -> Option<&'a Peer> {
        self.source.iter().copied().find(|peer| peer.learner || !self.is_up(peer))
    }

    /// Whether the source has connected to the hosted member `id`.
    pub fn is_reached(&self, id: u64) -> bool {
        let Inputs { status, observed, .. } = self.inputs;
        observed.source.reaches.contains(&id)
            || status.migration.as_ref().is_some_and(|progress| progress.reached.contains(&id))
    }

    /// The number of voters that are up, and of all voters.
    fn votes(&self) -> (usize, usize) {
        let all = self.source.iter().copied().chain(self.hosted.iter().map(|(_, peer)| *peer));
        let up = all.filter(|peer| !peer.learner && self.is_up(peer)).count();
        (up, self.source_voters() + self.hosted_voters())
    }

    /// Whether the cluster keeps its quorum if a healthy learner is promoted.
    pub fn survives_promotion(&self) -> bool {
        let (up, voters) = self.votes();
        up + 1 >= quorum(voters + 1)
    }

    /// Whether the cluster keeps its quorum if `peer` is removed.
    pub fn survives_removal(&self, peer: &Peer) -> bool {
        let (up, voters) = self.votes();
        peer.learner || !self.is_up(peer) || up > quorum(voters.saturating_sub(1))
    }

    /// The hosted member that an abort removes next: those without a working vote first, and the leader last.
    pub fn next_to_withdraw(&self) -> Option<(&'a MemberRecord, &'a Peer)> {
        self.hosted.iter().copied().min_by_key(|(record, peer)| {
            let member = self.inputs.observed.member(record.ordinal);
            let is_serving = member.zip(self.inputs.status.cluster_id).is_some_and(|(member, id)| serves(member, id));
            (!peer.learner && is_serving, member.is_some_and(ObservedMember::leads))
        })
    }

    /// Whether the source serves and can spare the next hosted member. Also true if none is left.
    pub fn can_withdraw(&self) -> bool {
        let source_serves = !self.inputs.observed.source.serving.is_empty();
        self.next_to_withdraw().is_none_or(|(_, peer)| source_serves && self.survives_removal(peer))
    }

    /// Whether every member that can join before the finish has joined, and both sides are healthy.
    pub fn is_ready(&self) -> bool {
        let is_waiting = |peer: &Peer| self.is_reached(peer.id) && !self.source_keeps_majority();
        !self.inputs.observed.source.serving.is_empty()
            && self.unfit_source_member().is_none()
            && self.hosted_down().is_empty()
            && !self.lacks_members()
            && !self.has_alarm()
            && self.source_has_majority()
            && self.surplus().is_none()
            && self.unreached_voter().is_none()
            && !self.hosted.iter().any(|(record, peer)| self.is_vote_unconfirmed(record, peer))
            && self.difference(true).is_none()
            && (self.is_proven() || self.promoted_by_source().is_none())
            && self.learner().is_none_or(|(_, peer)| is_waiting(peer))
    }
}
