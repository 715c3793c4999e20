//! Detects a loss of quorum, and finds the members that survived it.

use cetcd_core::{
    Status,
    observed::{Observed, ObservedMember, Peer, Process},
    recorded::{
        recovery::{QuorumLoss, Survivor},
        status::MemberRecord,
    },
    report::reason::{Fact, LostVoter, Reason},
};
use jiff::Timestamp;

use crate::cluster::membership;

/// Whether the cluster has a quorum. One linearizable read proves that, however slow the other members are.
pub fn has_quorum(status: &Status, observed: &Observed) -> bool {
    observed.membership.is_some() || has_serving_voter(status, &observed.members)
}

/// Whether a voter serves the recorded cluster, or the one that a restore is making. A learner serves without a quorum.
pub fn has_serving_voter(status: &Status, members: &[ObservedMember]) -> bool {
    let is_restoring = status.restore.in_progress().is_some_and(|begun| !begun.is_reversible());
    let mut voters = members.iter().filter_map(ObservedMember::serving).filter(|member| !member.learner);

    // A forced recovery keeps the clients away until cetcd can log in and end it.
    let is_forced = status.quorum.recovery().is_some_and(|recovery| recovery.forced_at.is_some());
    voters.any(|member| is_restoring || Some(member.cluster_id) == status.cluster_id)
        || (!is_forced && members.iter().any(ObservedMember::is_refusing_voter))
}

/// Explains a loss in which all remaining data belongs to another cluster, as with disks from before a restore.
pub fn other_cluster_reason(status: &Status, observed: &Observed) -> Option<Reason> {
    let loss = status.quorum.loss().filter(|loss| loss.survivors.is_empty() && !loss.unresponsive.is_empty())?;
    let is_restoring = status.restore.in_progress().is_some_and(|begun| !begun.is_reversible());
    let wanted = status.cluster_id.filter(|_| !is_restoring)?;

    let mut facts = vec![Fact::DataOfOtherCluster];
    for &ordinal in &loss.unresponsive {
        let state = observed.survivor_states.iter().find(|one| one.ordinal == ordinal && one.cluster_id != wanted)?;
        if status.restored.is_none() || status.history.later_cluster() == Some(state.cluster_id) {
            facts[0] = Fact::DataOfLaterCluster;
        }
        let cluster = format!("{:x}", state.cluster_id);
        facts.push(Fact::InOtherCluster { ordinal, cluster, wanted: format!("{wanted:x}") });
    }
    Some(facts.into_iter().collect())
}

/// Classifies the voters of a cluster without a quorum. Returns `None` if it has a quorum or no ID yet. An already
/// recorded loss keeps its `since`.
pub fn assess(status: &Status, observed: &Observed, now: Timestamp) -> Option<QuorumLoss> {
    let cluster_id = status.cluster_id?;
    if has_quorum(status, observed) {
        return None;
    }
    let survivor_state = |record: &MemberRecord| {
        observed.survivor_states.iter().find(|s| s.ordinal == record.ordinal && s.cluster_id == cluster_id)
    };
    let lists = observed.survivor_states.iter().filter(|s| s.cluster_id == cluster_id && !s.peers.is_empty());
    // The member with the highest index has the newest list.
    let listed: Option<&[Peer]> = lists.max_by_key(|s| s.index).map(|s| s.peers.as_slice());
    let entry = |record: &MemberRecord| membership::entry_in_list(listed?, status, observed, record);
    let is_learner = |record: &MemberRecord| membership::identity(status, observed, record).is_some_and(|i| i.learner);
    let has_vote = |record: &MemberRecord| entry(record).is_some_and(|peer| membership::has_vote(status, record, peer));
    let votes = |record: &MemberRecord| listed.is_none() || has_vote(record);
    let mut loss = QuorumLoss {
        since: status.quorum.loss().map_or(now, |loss| loss.since),
        joined_at: None,
        listed: listed.is_some(),
        voters: 0,
        lost: Vec::new(),
        unresponsive: Vec::new(),
        survivors: Vec::new(),
        misplaced: Vec::new(),
        strangers: 0,
    };
    for record in status.members.iter().filter(|record| votes(record)) {
        loss.voters += 1;
        let member = observed.member(record.ordinal);
        let data = member.is_some_and(|member| member.data.is_present());
        let doubt = member.is_some_and(|member| member.data.doubt().is_some());
        let runs = member.is_some_and(|member| member.process == Process::Running);
        // A forced start would fail on those files too.
        let cannot_start = status.intact_databases.iter().any(|one| one.ordinal == record.ordinal);
        match survivor_state(record) {
            Some(survivor_state) if data && !cannot_start && !survivor_state.learner && !is_learner(record) => {
                loss.survivors.push(Survivor {
                    ordinal: record.ordinal,
                    index: survivor_state.index,
                    revision: survivor_state.revision,
                    complete_until: record.served_at,
                    led: survivor_state.led,
                    log_end: survivor_state.log_end,
                    last_entry: survivor_state.log_end,
                    may_trail_archive: false,
                });
            }
            // A process whose data directory was removed keeps voting until it exits.
            _ if data || doubt || runs => loss.unresponsive.push(record.ordinal),
            _ => {
                loss.lost.push(LostVoter::Member(record.ordinal));
                continue;
            }
        }
        if entry(record).is_some_and(|peer| !peer.urls.iter().any(|url| record.has_peer_url(url))) {
            loss.misplaced.push(record.ordinal);
        }
    }
    // A forced start of these would fail after the sound members were quarantined.
    pass_over(&mut loss, |ordinal| observed.member(ordinal).is_some_and(|member| member.bad_data.is_some()));
    pass_over(&mut loss, |ordinal| status.has_host_fault(ordinal));
    // A restore with etcd 3.4 leaves the former members in the database. No two real members share a URL.
    let ours: Vec<&Peer> = status.members.iter().filter_map(entry).collect();
    let is_ours = |peer: &Peer| ours.iter().any(|own| own.id == peer.id || own.urls == peer.urls);
    for peer in listed.unwrap_or_default().iter().filter(|peer| !peer.learner && !is_ours(peer)) {
        loss.voters += 1;
        loss.strangers += usize::from(!peer.started);
        loss.lost.push(LostVoter::Unrecorded(peer.urls.join(", ")));
    }
    if !(status.objects.readdressed && loss.keeps_every_write()) {
        for survivor in &mut loss.survivors {
            survivor.log_end = None;
        }
    }
    if let Some(before) = status.quorum.loss() {
        let answered = |ordinal: u32| before.survivors.iter().any(|survivor| survivor.ordinal == ordinal);
        let has_come = loss.survivors.iter().any(|survivor| !answered(survivor.ordinal));
        loss.joined_at = if has_come { Some(now) } else { before.joined_at };
    }
    Some(loss)
}

/// Counts the survivors that cannot start as unresponsive, unless there is no other.
fn pass_over(loss: &mut QuorumLoss, cannot_start: impl Fn(u32) -> bool) {
    if !loss.survivors.iter().all(|one| cannot_start(one.ordinal)) {
        loss.unresponsive.extend(loss.survivors.extract_if(.., |one| cannot_start(one.ordinal)).map(|one| one.ordinal));
        loss.unresponsive.sort_unstable();
    }
}
