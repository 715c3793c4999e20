//! Which entry of the cluster's member list is which of the instance's members.
//!
//! `etcdctl member update` changes a peer URL and leaves the ID; a member that was removed and added again keeps its URL
//! and has another ID. So a member is known by the ID that its data is of, and by its URL only while it has no data.
//! See `docs/design/membership.md#manual-edits`.

use cetcd_core::{
    base::quorum::quorum,
    observed::{Observed, ObservedMember, Peer},
    recorded::{
        membership::{Identity, Stranger},
        status::{Founder, MemberRecord, Status},
    },
};
use jiff::{SignedDuration, Timestamp};
use sha1::{Digest, Sha1};

/// How long a member that a person added may take to start for the first time. Long enough to type the next command;
/// until it starts, it counts for the quorum and keeps others from being added.
pub const STRANGER_GRACE: SignedDuration = SignedDuration::from_secs(30);

/// Whose data the member has, as far as it is known: by its own word, by its disk, or by its record.
pub fn identity(status: &Status, observed: &Observed, record: &MemberRecord) -> Option<Identity> {
    let cluster_id = status.cluster_id?;
    let recorded = record.identity.filter(|identity| identity.cluster_id == cluster_id);
    let serving = observed.member(record.ordinal).and_then(ObservedMember::serving);
    if let Some(serving) = serving.filter(|serving| serving.cluster_id == cluster_id) {
        let known = recorded.filter(|identity| identity.member_id == serving.member_id);
        // It may be the last to hear that it was promoted.
        let learner = known.map_or(serving.learner, |identity| identity.learner);
        return Some(Identity { cluster_id, member_id: serving.member_id, learner });
    }
    let survivor_state =
        observed.survivor_states.iter().find(|s| (s.ordinal, s.cluster_id) == (record.ordinal, cluster_id));
    if let Some(survivor_state) = survivor_state {
        let known = recorded.filter(|identity| identity.member_id == survivor_state.member_id);
        let learner = known.map_or(survivor_state.learner, |identity| identity.learner);
        return Some(Identity { cluster_id, member_id: survivor_state.member_id, learner });
    }
    let read =
        observed.identities.iter().find(|(ordinal, _)| *ordinal == record.ordinal).map(|(_, identity)| *identity);
    let read = read.filter(|identity| identity.cluster_id == cluster_id);
    // Its disk is right where the record is from an older copy of the store. Only the record knows of a promotion.
    recorded.filter(|known| read.is_none_or(|read| read.member_id == known.member_id)).or(read)
}

/// The cluster's entry of a member; absent also where there is no list.
pub fn entry<'a>(status: &Status, observed: &'a Observed, record: &MemberRecord) -> Option<&'a Peer> {
    entry_in(observed.membership.as_deref()?, status, observed, record)
}

/// The entry of a member on a list that may be another than the cluster's newest.
pub fn entry_in<'a>(
    peers: &'a [Peer],
    status: &Status,
    observed: &Observed,
    record: &MemberRecord,
) -> Option<&'a Peer> {
    if let Some(identity) = identity(status, observed, record) {
        if let Some(peer) = peers.iter().find(|peer| peer.id == identity.member_id) {
            return Some(peer);
        }
        // Its data is of a member that was removed: whatever is listed at its URL now is to begin without it. Where its
        // data is not known, that entry may be what it is to join as.
        if observed.member(record.ordinal).is_some_and(|member| member.data.is_present()) {
            return None;
        }
    }
    // A founder's ID is known also where its data was never observed and a person changed its URL.
    let id = |other| identity(status, observed, other).map_or_else(|| founded(status, other), |known| known.member_id);
    let others = status.members.iter().filter(|other| other.ordinal != record.ordinal);
    let taken: Vec<u64> = others.map(id).collect();
    let free = || peers.iter().filter(|peer| !taken.contains(&peer.id));
    let own = founded(status, record);
    let at_its_url = || free().find(|peer| peer.urls.iter().any(|url| record.is_at(url)));
    free().find(|peer| peer.id == own).or_else(at_its_url)
}

/// The ID that etcd gives a member that its cluster is founded with: it follows from the peer URL and the cluster's
/// token, so that it is known before anything of the member was seen. A member that is added later gets another.
pub fn founder_id(peer_url: &str, token: &str) -> u64 {
    first_bytes(Sha1::new().chain_update(peer_url).chain_update(token))
}

/// etcd's IDs are the first bytes of a hash.
fn first_bytes(hash: Sha1) -> u64 {
    let hash: [u8; 20] = hash.finalize().into();
    hash.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// The ID of the member if the instance's cluster was founded with it.
fn founded(status: &Status, record: &MemberRecord) -> u64 {
    founder_id(&record.peer_url(), &status.cluster_token)
}

/// The ID of the cluster that the members on record found, as etcd makes it of theirs.
pub fn founded_cluster(status: &Status) -> u64 {
    cluster_of(status.members.iter().map(|record| founded(status, record)).collect())
}

fn cluster_of(mut founders: Vec<u64>) -> u64 {
    founders.sort_unstable();
    first_bytes(founders.into_iter().fold(Sha1::new(), |hash, id| hash.chain_update(id.to_be_bytes())))
}

/// What to record of whose data a member has, or will have: nothing of it is started before that is on record.
pub fn learned(status: &Status, observed: &Observed, record: &MemberRecord) -> Option<Identity> {
    let cluster_id = status.cluster_id?;
    let known = identity(status, observed, record);
    let Some(peer) = entry(status, observed, record) else { return known.or(record.identity) };
    // A voter never becomes a learner. Where etcd keeps the learner flag, the list shows which member was promoted.
    let recorded = record.identity.filter(|known| (known.cluster_id, known.member_id) == (cluster_id, peer.id));
    let clears = record.run.version.clears_learners();
    let learner = match recorded {
        Some(recorded) => recorded.learner && (peer.learner || (clears && !has_voted(status, observed, peer))),
        // What was added and never started has no vote yet, whatever a person made of its flag.
        None => peer.learner || (clears && !peer.started && peer.id != founded(status, record)),
    };
    let member = observed.member(record.ordinal);
    // What founders found with follows from their URLs.
    let founds = record.identity.is_none() && known.is_none() && lacks_data(member);
    if known.is_some_and(|known| known.member_id == peer.id) || may_begin_as(member) || founds {
        return Some(Identity { cluster_id, member_id: peer.id, learner });
    }
    known
}

/// Whether the cluster serves as it could not without the vote of this member, which the list calls a voter: a person may
/// have promoted it. All others that have a vote for certain, and may be up, are no quorum.
fn has_voted(status: &Status, observed: &Observed, peer: &Peer) -> bool {
    let is_listed = |record: &&MemberRecord, id| entry(status, observed, record).is_some_and(|listed| listed.id == id);
    let record = |other: &Peer| status.members.iter().find(|record| is_listed(record, other.id));
    let is_doubtful = |other: &Peer| record(other).is_some_and(|record| is_doubtful_voter(status, record, other));
    let is_down = |other: &Peer| {
        let member = record(other).and_then(|record| observed.member(record.ordinal));
        // Not seen is not down.
        member.is_some_and(|member| !member.process.may_run())
    };
    let voters = observed.membership.iter().flatten().filter(|other| !other.learner);
    let (doubtful, certain): (Vec<&Peer>, Vec<&Peer>) = voters.partition(|other| is_doubtful(other));
    let may_be_up = certain.iter().filter(|other| !is_down(other)).count();
    let serves = observed.members.iter().any(|member| member.serving().is_some());
    serves && may_be_up < quorum(certain.len()) && matches!(doubtful[..], [only] if only.id == peer.id)
}

/// Whether the cluster's list calls the member a voter though etcd never said that it was promoted.
pub fn is_doubtful_voter(status: &Status, record: &MemberRecord, peer: &Peer) -> bool {
    let is_it = record.identity.is_some_and(|known| known.member_id == peer.id);
    !peer.learner && is_it && status.cluster_id.is_some_and(|cluster_id| may_be_learner(record, cluster_id))
}

/// Whether a member that calls itself a voter may still be a learner, which counts for no quorum: it joined as one, and
/// etcd never said that it was promoted.
pub fn may_be_learner(record: &MemberRecord, cluster_id: u64) -> bool {
    record.identity.is_some_and(|known| known.learner && known.cluster_id == cluster_id)
        && record.run.version.clears_learners()
}

/// Whether a member may have a vote. One that joins does so as a learner: until it started it has none, whatever the list
/// says of it, unless it was added with a vote at once.
pub fn has_vote(status: &Status, record: &MemberRecord, peer: &Peer) -> bool {
    !peer.learner && (peer.started || record.adding || peer.id == founded(status, record))
}

/// How many voters the cluster lists that hold keys: one that never started has none to compare.
pub fn holders(peers: &[Peer]) -> usize {
    peers.iter().filter(|peer| !peer.learner && peer.started).count()
}

/// The listed members that are none of the instance's.
pub fn strangers<'a>(status: &Status, observed: &'a Observed) -> Vec<&'a Peer> {
    let peers = observed.membership.as_deref().unwrap_or_default();
    // The usual case costs nothing.
    let ours: Vec<u64> = status.members.iter().filter_map(|r| Some(entry(status, observed, r)?.id)).collect();
    peers.iter().filter(|peer| !ours.contains(&peer.id)).collect()
}

/// What to record of the strangers that never started.
pub fn noted_strangers(status: &Status, observed: &Observed, now: Timestamp) -> Vec<Stranger> {
    if observed.membership.is_none() {
        // Not seen is not gone.
        return status.strangers.clone();
    }
    let since = |id: u64| status.strangers.iter().find(|known| known.id == id).map_or(now, |known| known.since);
    let strangers = strangers(status, observed).into_iter().filter(|peer| !peer.started);
    strangers.map(|peer| Stranger { id: peer.id, since: since(peer.id).min(now) }).collect()
}

fn lacks_data(member: Option<&ObservedMember>) -> bool {
    member.is_none_or(|member| member.data.is_absent())
}

/// Whether nothing of the member is there that could belong to another ID.
fn may_begin_as(member: Option<&ObservedMember>) -> bool {
    lacks_data(member) && member.is_none_or(|member| !member.process.may_run())
}

/// Returns the founders of a cluster that is restored now.
pub fn founders(status: &Status, observed: &Observed) -> Vec<Founder> {
    let founder = |record: &MemberRecord| {
        let has_data = observed.member(record.ordinal).is_some_and(|member| !member.data.is_absent());
        let old_id = record.identity.filter(|_| has_data).map(|identity| identity.member_id);
        Founder { ordinal: record.ordinal, peer_url: record.peer_url(), old_id }
    };
    status.members.iter().map(founder).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ids_of_a_founder_and_its_cluster_are_what_etcd_makes_of_its_url_and_the_token() {
        // What an etcd calls itself that is started without any argument.
        let only = founder_id("http://localhost:2380", "etcd-cluster");
        assert_eq!(only, 0x8e9e_05c5_2164_694d);
        assert_eq!(cluster_of(vec![only]), 0xcdf8_1819_4e3a_8c32);
    }
}
