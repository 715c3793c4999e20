//! The model of an etcd cluster: its members, its leader and its writes.
//!
//! The data is one counter, which each write increments. A write or a membership change is acknowledged once a majority
//! of the voters has it, and the others catch up later. Electing a leader that lacks an acknowledged write is a
//! violation.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use cetcd_core::{InstanceId, base::quorum::quorum, security::users::StoredUser};
use cetcd_rules::cluster::membership::founder_id;

use crate::host::{DataDirectory, Host, Member, ProcessState};

/// The state that a quorum has agreed on.
#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    pub id: u64,
    pub peers: Vec<ListedMember>,
    /// The IDs of removed members, which can never take part again.
    pub removed: BTreeSet<u64>,
    next_id: u64,
    /// The leader, by member ID; a member needs one to serve.
    pub leader: Option<u64>,
    /// When the next leader is elected.
    elect_at: i64,
    /// The last write that was acknowledged.
    pub acknowledged: u64,
    /// Members that raised NOSPACE.
    pub alarms: BTreeSet<u64>,
    pub auth: bool,
    /// The password of the user root, if it has one.
    pub root_password: Option<String>,
    /// The users other than root.
    pub users: BTreeMap<String, StoredUser>,
    /// CORRUPT is raised.
    pub corrupt: bool,
    /// When each write was acknowledged, by time.
    pub history: Vec<(i64, u64)>,
    pub version: crate::downgrade::ClusterVersion,
    /// The oldest readable revision, if the scenario models the cost of history.
    pub oldest: Option<i64>,
    /// The last acknowledged write that the last forced start dropped. Clients have seen its revision.
    pub dropped: Option<u64>,
}

/// A member as the cluster lists it.
#[derive(Debug, Clone)]
pub(crate) struct ListedMember {
    pub id: u64,
    /// The peer URLs at which the others try to reach it.
    pub urls: Vec<SocketAddr>,
    /// When the peer URLs were last changed.
    pub moved_at: i64,
    pub learner: bool,
    /// Whether the member is listed as a voter but has no vote. `member update` does that to a learner.
    pub flag_cleared: bool,
    pub started: bool,
    /// When a learner will have caught up.
    pub in_sync_at: i64,
}

/// Why the cluster refuses a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    NoQuorum,
    Unsafe,
    TooManyLearners,
    NotInSync,
    NoSuchMember,
    CannotLead,
    UrlTaken,
}

impl Cluster {
    pub fn from_founders(id: u64, founders: &[Founder]) -> Self {
        let listed = |founder: &Founder| ListedMember {
            id: founder.id,
            urls: vec![founder.peer],
            moved_at: 0,
            learner: false,
            flag_cleared: false,
            started: true,
            in_sync_at: 0,
        };
        Self {
            id,
            peers: founders.iter().map(listed).collect(),
            removed: BTreeSet::new(),
            next_id: 1,
            leader: None,
            elect_at: 0,
            acknowledged: 0,
            alarms: BTreeSet::new(),
            auth: false,
            root_password: None,
            users: BTreeMap::new(),
            corrupt: false,
            history: Vec::new(),
            version: crate::downgrade::ClusterVersion::default(),
            oldest: None,
            dropped: None,
        }
    }

    /// The number of readable revisions, if the scenario models them.
    pub fn kept_revisions(&self) -> u64 {
        self.oldest.map_or(0, |oldest| self.acknowledged.saturating_sub(oldest.unsigned_abs()))
    }

    pub fn voters(&self) -> usize {
        self.peers.iter().filter(|peer| !peer.learner).count()
    }

    pub fn member_at(&self, peer: SocketAddr) -> Option<&ListedMember> {
        self.peers.iter().find(|listed| listed.urls.contains(&peer))
    }

    pub fn member_by_id(&self, id: u64) -> Option<&ListedMember> {
        self.peers.iter().find(|listed| listed.id == id)
    }

    pub fn has_voter(&self, id: u64) -> bool {
        self.member_by_id(id).is_some_and(|listed| !listed.learner)
    }
}

/// A member that a cluster is founded with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Founder {
    pub id: u64,
    pub peer: SocketAddr,
}

/// Parses the founders from an `initial-cluster` value.
pub(crate) fn parse_founders(token: &str, initial_cluster: &str) -> Vec<Founder> {
    let urls = initial_cluster.split(',').filter_map(|part| Some(part.split_once('=')?.1));
    let founder = |url: &str| {
        let peer = url.strip_prefix("https://")?.parse().ok()?;
        Some(Founder { id: founder_id(url, token), peer })
    };
    urls.filter_map(founder).collect()
}

impl Host {
    /// The voters that are up and connected to each other, by ordinal, with their data.
    pub fn connected_voters(&self, id: &InstanceId, now: i64) -> Vec<(u32, DataDirectory)> {
        let mut up = self.running_voters(id, now);
        // Two members are connected if either can reach the other.
        if up.len() < 2 || up.iter().any(|(ordinal, data)| self.is_reachable_at_peer_url(id, *ordinal, *data)) {
            return up;
        }
        // All peer URLs are wrong. Members that were connected before the change stay connected.
        let moved_at =
            |data: &DataDirectory| self.clusters[id].member_by_id(data.id).map_or(0, |listed| listed.moved_at);
        let since = |ordinal: u32| match self.members[&(id.clone(), ordinal)].process {
            ProcessState::Running { since, .. } => since,
            _ => now,
        };
        let connected = |(ordinal, data): &(u32, DataDirectory)| since(*ordinal) < moved_at(data);
        if up.iter().any(connected) {
            up.retain(connected);
        } else {
            up.truncate(1);
        }
        up
    }

    /// Whether one of the member's listed peer URLs leads to it.
    pub fn is_reachable_at_peer_url(&self, id: &InstanceId, ordinal: u32, data: DataDirectory) -> bool {
        let launch = self.members.get(&(id.clone(), ordinal)).and_then(|member| member.launch.as_ref());
        let listed = self.clusters.get(id).and_then(|cluster| cluster.member_by_id(data.id));
        launch.zip(listed).is_some_and(|(launch, listed)| {
            listed.urls.iter().any(|url| *url == launch.peer || Some(*url) == launch.exposed)
        })
    }

    /// Whether any member with data cannot be reached at its listed peer URLs.
    pub fn has_wrong_peer_url(&self, id: &InstanceId) -> bool {
        let mut with_data = self.members_of(id).filter_map(|(ordinal, member)| Some((ordinal, member.data?)));
        with_data.any(|(ordinal, data)| !self.is_reachable_at_peer_url(id, ordinal, data))
    }

    /// Whether all voters with data have wrong peer URLs, so that no restart reconnects them.
    pub fn are_all_peer_urls_wrong(&self, id: &InstanceId) -> bool {
        let Some(cluster) = self.clusters.get(id) else { return false };
        let voter =
            |(ordinal, member): (u32, &Member)| Some((ordinal, member.data.filter(|_| !member.has_damaged_files)?));
        let voters = || self.members_of(id).filter_map(voter).filter(|(_, data)| cluster.has_voter(data.id));
        voters().count() > 1 && !voters().any(|(ordinal, data)| self.is_reachable_at_peer_url(id, ordinal, data))
    }

    /// The voters that are up, by ordinal, with their data.
    fn running_voters(&self, id: &InstanceId, now: i64) -> Vec<(u32, DataDirectory)> {
        let Some(cluster) = self.clusters.get(id) else { return Vec::new() };
        let up = self.members_of(id).filter(|(_, member)| member.is_up(now));
        up.filter_map(|(ordinal, member)| Some((ordinal, member.data?)))
            .filter(|(_, data)| data.cluster == cluster.id && cluster.has_voter(data.id))
            .collect()
    }

    /// Simulates a linearizable read, which waits until the member has all acknowledged writes.
    pub fn read_linearizably(&mut self, id: &InstanceId, ordinal: u32) {
        if let Some(held) = self.members.get_mut(&(id.clone(), ordinal)).and_then(|member| member.data.as_mut()) {
            held.index = held.index.max(self.clusters[id].acknowledged);
        }
    }

    /// Whether a majority of the voters is up.
    pub fn has_quorum(&self, id: &InstanceId, now: i64) -> bool {
        let Some(cluster) = self.clusters.get(id) else { return false };
        self.connected_voters(id, now).len() >= quorum(cluster.voters())
    }

    /// Returns a voter that a recovery should have preferred to member `ordinal`: it has more data, and the controller
    /// could have seen that.
    pub fn better_survivor(&self, id: &InstanceId, ordinal: u32, now: i64) -> Option<u32> {
        if self.faulted.get(id) > self.last_observed.get(id) {
            return None;
        }
        // Writes that were never acknowledged need not be kept, so they do not count.
        let acknowledged = self.clusters.get(id).map_or(0, |cluster| cluster.acknowledged);
        let holds = |data: DataDirectory| data.index.min(acknowledged);
        let index = self.members.get(&(id.clone(), ordinal)).and_then(|member| member.data).map_or(0, holds);
        // A member that came up after the observation could not be seen in it.
        let all = self.running_voters(id, now - 1000).into_iter();
        let mut sound = all.filter(|(other, _)| self.members[&(id.clone(), *other)].has_data());
        sound.find(|(_, held)| holds(*held) > index).map(|(other, _)| other)
    }

    /// Whether enough voters have usable data to form a quorum again.
    pub fn could_regain_quorum(&self, id: &InstanceId) -> bool {
        let Some(cluster) = self.clusters.get(id) else { return true };
        let holds = |(_, member): &(u32, &Member)| {
            !member.has_damaged_files && member.data.is_some_and(|data| cluster.has_voter(data.id))
        };
        self.members_of(id).filter(holds).count() >= quorum(cluster.voters()) && !self.are_all_peer_urls_wrong(id)
    }

    /// Runs one round of Raft: deposes a leader that is gone, elects one if a majority is up, and replicates writes.
    pub fn run_raft_round(&mut self, id: &InstanceId, now: i64) {
        let up: BTreeMap<u64, u64> = self.connected_voters(id, now).into_iter().map(|(_, d)| (d.id, d.index)).collect();
        let Some(cluster) = self.clusters.get_mut(id) else { return };
        let voters = cluster.voters();
        if cluster.leader.is_some_and(|leader| !up.contains_key(&leader)) {
            cluster.leader = None;
            // The election timeout varies, without drawing a random number.
            cluster.elect_at =
                now + 50 + i64::try_from((cluster.acknowledged * 37 + cluster.next_id) % 300).unwrap_or(0);
        }
        if up.len() < quorum(voters) {
            cluster.leader = None;
            return;
        }
        if cluster.leader.is_none() && cluster.elect_at <= now {
            // The member with the most data wins.
            let (leader, index) =
                up.iter().max_by_key(|(id, index)| (**index, std::cmp::Reverse(**id))).expect("a quorum is up");
            if *index < cluster.acknowledged {
                self.violations.push(format!("{id} lost a write that was acknowledged"));
            }
            cluster.leader = Some(*leader);
        }
        if cluster.leader.is_some() {
            self.replicate_write(id, now);
            self.agree_on_version(id, now);
        }
    }

    /// Makes one write. All members that are up also receive the earlier ones.
    fn replicate_write(&mut self, id: &InstanceId, now: i64) {
        let is_closed = self.being_deleted.contains(id) && !self.routes.contains_key(id);
        let is_emptied = self.recovering.contains(id) && self.routes.get(id).is_none_or(|one| one.backends.is_empty());
        let is_reachable = self.owner.is_none()
            || self.routes.get(id).is_some_and(|route| !route.backends.is_empty())
            || self.has_source(id);
        let has_clients = (!is_closed || self.clients_bypass_endpoint) && !is_emptied && is_reachable;
        let Some(cluster) = self.clusters.get_mut(id) else { return };
        let before = cluster.acknowledged;
        let next = before + u64::from(has_clients);
        let majority = quorum(cluster.voters());
        let (cluster_id, leader) = (cluster.id, cluster.leader);
        let listed: BTreeSet<u64> = cluster.peers.iter().map(|peer| peer.id).collect();
        let voters: BTreeSet<u64> = cluster.peers.iter().filter(|p| !p.learner).map(|p| p.id).collect();
        let near: BTreeSet<u64> = self.connected_voters(id, now).iter().map(|(_, data)| data.id).collect();
        let mut holders = 0;
        let mut members: Vec<&mut Member> = self
            .members_of_mut(id)
            .filter(|(_, m)| m.is_up(now) && m.data.is_some_and(|d| d.cluster == cluster_id && listed.contains(&d.id)))
            .map(|(_, member)| member)
            .collect();
        // Replicate to the leader first, then to others until there is a majority. Their order rotates with each write.
        let count = members.len().max(1);
        members.rotate_left(usize::try_from(next).unwrap_or(0) % count);
        members.sort_by_key(|m| m.data.map(|d| d.id) != leader);
        for member in members {
            let Some(data) = &mut member.data else { continue };
            let has_vote = voters.contains(&data.id);
            if has_vote && !near.contains(&data.id) {
                continue;
            }
            data.index = if has_vote && holders < majority { next } else { before.max(data.index) };
            holders += usize::from(has_vote);
        }
        if holders >= majority
            && let Some(cluster) = self.clusters.get_mut(id)
        {
            cluster.acknowledged = next;
            cluster.history.push((now, next));
            if let Some(owner) = self.owner.as_mut().filter(|_| has_clients) {
                owner.record_write(id, cluster);
            }
        }
    }

    /// Lets the cluster agree on a change of its members.
    fn commit_member_change(
        &mut self,
        id: &InstanceId,
        now: i64,
        make: impl FnOnce(&mut Cluster),
    ) -> Result<(), Refusal> {
        self.quiet_until = 0;
        if self.serving_cluster(id, now).is_none() {
            return Err(Refusal::NoQuorum);
        }
        let cluster = self.clusters.get_mut(id).ok_or(Refusal::NoQuorum)?;
        make(cluster);
        self.replicate_write(id, now);
        let cluster = &self.clusters[id];
        let holds = |peer: &&ListedMember| {
            let data = self.members_of(id).find_map(|(_, member)| member.data.filter(|data| data.id == peer.id));
            data.is_some_and(|data| data.index >= cluster.acknowledged)
        };
        let holders = cluster.peers.iter().filter(|peer| !peer.learner).filter(holds).count();
        // A voter that was added by hand has no data yet.
        let begins = cluster.peers.iter().any(|peer| !peer.learner && !peer.started);
        if holders < quorum(cluster.voters()) && !begins {
            self.violations
                .push(format!("only {holders} voters of {id} hold what was acknowledged after a change of members"));
        }
        Ok(())
    }

    /// Adds a member and returns its ID. If a member already has this address, returns that member's ID.
    pub fn add_peer(
        &mut self,
        id: &InstanceId,
        peer: SocketAddr,
        learner: bool,
        lag: i64,
        now: i64,
    ) -> Result<u64, Refusal> {
        let up = self.connected_voters(id, now).len();
        let cluster = self.clusters.get(id).ok_or(Refusal::NoQuorum)?;
        if let Some(there) = cluster.member_at(peer) {
            return Ok(there.id);
        }
        if cluster.peers.iter().any(|listed| listed.learner) {
            return Err(Refusal::TooManyLearners);
        }
        if up < cluster.voters() {
            return Err(Refusal::Unsafe);
        }
        let new = cluster.next_id;
        self.commit_member_change(id, now, |cluster| {
            cluster.next_id += 1;
            cluster.peers.push(ListedMember {
                id: new,
                urls: vec![peer],
                moved_at: now,
                learner,
                flag_cleared: false,
                started: false,
                in_sync_at: now + lag,
            });
        })?;
        self.record_added_member(id, new);
        Ok(new)
    }

    /// Promotes a learner. Returns false if it was already listed as a voter.
    pub fn promote_peer(&mut self, id: &InstanceId, peer: u64, now: i64) -> Result<bool, Refusal> {
        let up = self.connected_voters(id, now).len();
        let cluster = self.clusters.get(id).ok_or(Refusal::NoQuorum)?;
        let listed = cluster.member_by_id(peer).ok_or(Refusal::NoSuchMember)?;
        if !listed.learner || listed.flag_cleared {
            return Ok(false);
        }
        let runs = self.members_of(id).any(|(_, m)| m.is_up(now) && m.data.is_some_and(|data| data.id == peer));
        if !runs || !listed.started || listed.in_sync_at > now {
            return Err(Refusal::NotInSync);
        }
        if up + 1 < quorum(cluster.voters() + 1) {
            return Err(Refusal::Unsafe);
        }
        self.commit_member_change(id, now, |cluster| {
            cluster.peers.iter_mut().filter(|listed| listed.id == peer).for_each(|listed| listed.learner = false);
        })?;
        Ok(true)
    }

    /// Changes a member's peer URLs. This clears a learner's flag without giving it a vote.
    pub fn update_peer(&mut self, id: &InstanceId, peer: u64, urls: &[SocketAddr], now: i64) -> Result<(), Refusal> {
        let cluster = self.clusters.get(id).ok_or(Refusal::NoQuorum)?;
        if cluster.member_by_id(peer).is_none() {
            return Err(Refusal::NoSuchMember);
        }
        if cluster.peers.iter().any(|other| other.id != peer && other.urls.iter().any(|url| urls.contains(url))) {
            return Err(Refusal::UrlTaken);
        }
        self.commit_member_change(id, now, |cluster| {
            for listed in cluster.peers.iter_mut().filter(|listed| listed.id == peer) {
                (listed.urls, listed.moved_at) = (urls.to_vec(), now);
                listed.flag_cleared |= listed.learner;
            }
        })
    }

    /// Removes a member. If its process runs, it exits `delay` later.
    pub fn remove_peer(&mut self, id: &InstanceId, peer: u64, delay: i64, now: i64) -> Result<(), Refusal> {
        let up = self.connected_voters(id, now);
        let cluster = self.clusters.get(id).ok_or(Refusal::NoQuorum)?;
        let Some(listed) = cluster.member_by_id(peer) else {
            return if cluster.removed.contains(&peer) { Ok(()) } else { Err(Refusal::NoSuchMember) };
        };
        let others = up.iter().filter(|(_, data)| data.id != peer).count();
        if !listed.learner && (cluster.voters() == 1 || others < quorum(cluster.voters() - 1)) {
            return Err(Refusal::Unsafe);
        }
        // A migration does not wait for the members of the other side.
        let away = !listed.learner && cluster.voters() > others + 1 && !self.has_source(id);
        if !listed.learner && up.iter().any(|(_, data)| data.id == peer) {
            self.blame_controller_if(id, away, "a serving voter is removed while another is away");
        }
        self.commit_member_change(id, now, |cluster| {
            cluster.peers.retain(|listed| listed.id != peer);
            cluster.removed.insert(peer);
            cluster.alarms.remove(&peer);
            if cluster.leader == Some(peer) {
                cluster.leader = None;
            }
        })?;
        for (_, member) in self.members_of_mut(id) {
            if member.data.is_some_and(|data| data.id == peer) {
                member.exit_no_later_than(now + delay);
            }
        }
        Ok(())
    }

    pub fn move_leader(&mut self, id: &InstanceId, to: u64, now: i64) -> Result<(), Refusal> {
        self.quiet_until = 0;
        let able = self.connected_voters(id, now).iter().any(|(_, data)| data.id == to);
        let cluster = self.clusters.get_mut(id).ok_or(Refusal::NoQuorum)?;
        if !able {
            return Err(Refusal::CannotLead);
        }
        cluster.leader = Some(to);
        let acknowledged = cluster.acknowledged;
        // The leader sends all it has before it transfers leadership.
        for (_, member) in self.members_of_mut(id) {
            if let Some(data) = member.data.as_mut().filter(|data| data.id == to) {
                data.index = acknowledged;
            }
        }
        Ok(())
    }

    /// Forces a new cluster with only this member and its data. All others are removed for good.
    ///
    /// The controller claims that the member has every write that was acknowledged before `complete_until`.
    pub fn force_new_cluster(&mut self, id: &InstanceId, ordinal: u32, complete_until: Option<i64>, now: i64) {
        let Some(data) = self.members.get(&(id.clone(), ordinal)).and_then(|member| member.data) else { return };
        if self.members_of(id).any(|(other, member)| other != ordinal && (member.is_running() || member.has_data())) {
            self.violations.push(format!("{id} goes on with member {ordinal} while another runs or has its data"));
        }
        let Some(cluster) = self.clusters.get_mut(id).filter(|cluster| cluster.id == data.cluster) else { return };
        cluster.removed.extend(cluster.peers.iter().map(|peer| peer.id).filter(|peer| *peer != data.id));
        cluster.peers.retain(|peer| peer.id == data.id);
        if cluster.peers.iter().any(|peer| peer.learner) {
            self.violations.push(format!("{id} goes on with member {ordinal}, which has no vote"));
        }
        let before = |(at, _): &&(i64, u64)| complete_until.is_some_and(|until| *at < until);
        if let Some((at, write)) = cluster.history.iter().rev().find(before).filter(|(_, write)| *write > data.index) {
            let what = format!("{id} lost write {write} of {at} ms, said to be held by member {ordinal}");
            self.violations.push(what);
        }
        cluster.dropped = Some(cluster.acknowledged).filter(|last| *last > data.index);
        cluster.acknowledged = cluster.acknowledged.min(data.index);
        cluster.history.retain(|(_, write)| *write <= data.index);
        cluster.alarms.retain(|alarm| *alarm == data.id);
        (cluster.leader, cluster.elect_at) = (None, now + 1000);
        // There is no other member left to differ from.
        if let Some(member) = self.members.get_mut(&(id.clone(), ordinal)) {
            member.differs = false;
        }
    }

    /// Records a violation if `wrong` is set, unless a fault hit the instance after its last observation. The
    /// controller is not blamed for what it could not have seen.
    pub fn blame_controller_if(&mut self, id: &InstanceId, wrong: bool, what: &str) {
        let last_observed = self.last_observed.get(id).copied().unwrap_or_default();
        let faulted = self.faulted.get(id).copied().unwrap_or_default();
        if wrong && faulted < last_observed {
            self.violations.push(format!("{id}: {what}"));
        }
    }

    /// Records that an unplanned event has made the last observation of the instance outdated.
    pub fn invalidate_observation(&mut self, id: &InstanceId) {
        self.ticks += 1;
        self.faulted.insert(id.clone(), self.ticks);
    }

    /// Records an observation of the instance. Observations by a backup controller do not count, because the reconciler
    /// does not learn their result.
    pub fn record_observation(&mut self, id: &InstanceId, now: i64) {
        if self.backups_observe {
            return;
        }
        self.ticks += 1;
        if self.serving_cluster(id, now).is_some() {
            self.served_when_observed.insert(id.clone());
        } else {
            self.served_when_observed.remove(id);
        }
        let ordinals = self.members_of(id).map(|(ordinal, _)| ordinal);
        let serving = ordinals.filter(|ordinal| self.cluster_served_by(id, *ordinal, now).is_some()).collect();
        self.serving_when_observed.insert(id.clone(), serving);
        self.last_observed.insert(id.clone(), self.ticks);
    }
}
