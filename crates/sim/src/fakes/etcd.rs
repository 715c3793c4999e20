//! The simulated etcd client, which reads from and changes simulated members.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use cetcd_cluster::{
    Alarm, AlarmKind, ClusterAdmin, ClusterMember, ClusterReader, Error, KvHash, Login, MemberStatus, Result,
    SnapshotStream, Target,
    browse::{FoundLease, KeyPage, KeyRange},
    users::{Page, PageRequest, Role, User},
};
use cetcd_core::{
    EtcdVersion, InstanceId,
    base::quorum::quorum,
    effects::{member::MemberCertificates, user_step::UserStep},
    observed::{Serving, divergence::UserCopy, tally::Position},
    recorded::fingerprint::Reading,
};
use cetcd_etcd::testing::Database;
use cetcd_fakes::no_response;
use cetcd_rules::cluster::slots::assign_slots;
use futures::StreamExt;

use crate::{
    Sim,
    cluster::Refusal,
    fakes::trusts,
    host::{DataDirectory, Member},
    jobs::SlowCallKind,
    sim::State,
};

/// The client for the members of the simulated machine.
pub(crate) struct SimEtcd(pub Sim);

/// The simulated etcd versions, oldest first.
pub(crate) const VERSIONS: [EtcdVersion; 3] =
    [EtcdVersion::new(3, 4, 23), EtcdVersion::new(3, 5, 16), EtcdVersion::new(3, 5, 30)];

/// The sizes of an empty database, and of one that has reached its quota.
const EMPTY_DB_BYTES: u64 = 20_480;
const FULL_DB_BYTES: u64 = 64 * 1024 * 1024 * 1024;

impl SimEtcd {
    fn not_serving_error(target: &Target, reason: &str) -> Error {
        Error::NotServing { address: target.address().clone(), reason: reason.to_owned() }
    }

    /// Returns the ordinal of the member at the target's address. The member must belong to the target's instance,
    /// because other instances have different CAs.
    fn connect_to_member(state: &State, target: &Target) -> Result<u32> {
        match target.address().socket().and_then(|address| state.host.member_listening_at(address, state.now)) {
            Some((id, ordinal)) if *id == target.instance => Self::check_tls_handshake(state, target, ordinal),
            Some(_) => Err(Self::not_serving_error(target, "its certificate is not of this instance")),
            None => Err(Self::not_serving_error(target, "connection refused")),
        }
    }

    /// Checks that both sides of the TLS handshake trust each other.
    fn check_tls_handshake(state: &State, target: &Target, ordinal: u32) -> Result<u32> {
        let Some(client) = &target.credentials else { return Ok(ordinal) };
        let member = state.host.members.get(&(target.instance.clone(), ordinal));
        let sides = member.and_then(|member| Some((member.launch.as_ref()?, member.files.as_ref()?)));
        let Some((launch, files)) = sides.filter(|(launch, _)| launch.https) else { return Ok(ordinal) };
        let now = Some(state.clock());
        if !trusts(&client.ca, &files.server.cert, &files.server.key, now) {
            return Err(Self::not_serving_error(target, "its certificate is not believed"));
        }
        if !client.client.as_ref().is_some_and(|own| trusts(&launch.trusts, &own.cert, &own.key, now)) {
            return Err(Self::not_serving_error(target, "bad certificate"));
        }
        Ok(ordinal)
    }

    /// Returns the ordinal and the data of the member at the target's address, if it serves.
    pub(super) fn serving_member(state: &State, target: &Target) -> Result<(u32, DataDirectory)> {
        let ordinal = Self::connect_to_member(state, target)?;
        let serves = state.host.cluster_served_by(&target.instance, ordinal, state.now).is_some();
        let data = state.host.members.get(&(target.instance.clone(), ordinal)).and_then(|member| member.data);
        data.filter(|_| serves).map(|data| (ordinal, data)).ok_or_else(|| Self::not_serving_error(target, "no leader"))
    }

    /// Returns the ordinal and the data of the member at the target's address, with or without a quorum.
    fn member_with_data(state: &State, target: &Target) -> Result<(u32, DataDirectory)> {
        let ordinal = Self::connect_to_member(state, target)?;
        let cluster = state.host.clusters.get(&target.instance).map(|cluster| cluster.id);
        let data = state.host.members.get(&(target.instance.clone(), ordinal)).and_then(|member| member.data);
        let data = data.filter(|data| Some(data.cluster) == cluster);
        data.map(|data| (ordinal, data)).ok_or_else(|| Self::not_serving_error(target, "it has no cluster yet"))
    }

    pub(super) fn member_status(state: &State, target: &Target) -> Result<MemberStatus> {
        let (_, data) = Self::member_with_data(state, target)?;
        Self::require_status_access(state, target)?;
        let cluster = &state.host.clusters[&target.instance];
        Ok(MemberStatus {
            cluster_id: cluster.id,
            member_id: data.id,
            leader_id: cluster.leader,
            raft_term: 1,
            raft_index: data.index.min(cluster.acknowledged),
            applied_index: Some(data.index),
            // The member may lag behind the cluster.
            revision: data.index.min(cluster.acknowledged).cast_signed(),
            database_bytes: used_bytes(cluster),
            database_bytes_in_use: Some(used_bytes(cluster)),
            quota_bytes: None,
            learner: !cluster.has_voter(data.id),
            version: String::new(),
            errors: Vec::new(),
        })
    }

    /// The first of `through` that serves.
    pub(super) fn first_serving_target(state: &State, through: &[Target]) -> Result<Target> {
        let mut last = Error::NoMemberToAsk;
        for target in through {
            match Self::serving_member(state, target) {
                Ok(_) => return Ok(target.clone()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Checks that the member accepts the control plane as root, by its certificate or its password.
    fn require_root(state: &State, target: &Target) -> Result<()> {
        let cluster = &state.host.clusters[&target.instance];
        let ordinal = Self::connect_to_member(state, target)?;
        let launch = state.host.members.get(&(target.instance.clone(), ordinal)).and_then(|m| m.launch.as_ref());
        let by_certificate = target.credentials.is_some() && launch.is_some_and(|launch| launch.client_cert_auth);
        let known_passwords = state.known_passwords.get(&target.instance);
        let by_password = known_passwords
            .zip(cluster.root_password.as_ref())
            .is_some_and(|(known_passwords, right)| known_passwords.contains(right));
        if !cluster.auth || by_certificate || by_password {
            return Ok(());
        }
        Err(Error::NotRoot { address: target.address().clone(), reason: "user name is empty".to_owned() })
    }

    /// From the newest simulated version on, a member reports its status only to authenticated clients.
    fn require_status_access(state: &State, target: &Target) -> Result<()> {
        let ordinal = Self::connect_to_member(state, target)?;
        let launch = state.host.members.get(&(target.instance.clone(), ordinal)).and_then(|m| m.launch.as_ref());
        if launch.is_some_and(|launch| launch.version >= VERSIONS[2]) {
            Self::require_root(state, target)
        } else {
            Ok(())
        }
    }

    /// Sends a request to one member, which need not be serving.
    async fn request_one_member<T: Send>(
        &self,
        what: &str,
        target: &Target,
        mut apply: impl FnMut(&mut State, &Target) -> Result<T> + Send,
    ) -> Result<T> {
        let fault = |state: &mut State| {
            state.host.invalidate_observation(&target.instance);
            Self::not_serving_error(target, "no answer in time")
        };
        self.0.run_effect(format!("{what} {}", target.instance), |state| apply(state, target), fault).await
    }

    /// Sends a request that only root may make.
    async fn request_as_root<T: Send>(
        &self,
        what: &str,
        through: &[Target],
        mut apply: impl FnMut(&mut State, &Target) -> Result<T> + Send,
    ) -> Result<T> {
        let apply = |state: &mut State, target: &Target| {
            Self::require_root(state, target)?;
            apply(state, target)
        };
        self.request_without_auth(what, through, apply).await
    }

    async fn request_without_auth<T: Send>(
        &self,
        what: &str,
        through: &[Target],
        mut apply: impl FnMut(&mut State, &Target) -> Result<T> + Send,
    ) -> Result<T> {
        let id = through.first().map_or_default(|target| target.instance.to_string());
        let fault = |state: &mut State| {
            // After a failed request, the controller cannot know the instance's state.
            for target in through {
                state.host.invalidate_observation(&target.instance);
            }
            through.first().map_or(Error::NoMemberToAsk, |target| Self::not_serving_error(target, "no answer in time"))
        };
        let apply = |state: &mut State| {
            let target = Self::first_serving_target(state, through)?;
            apply(state, &target)
        };
        self.0.run_effect(format!("{what} {id}"), apply, fault).await
    }
}

impl State {
    /// Checks that a member with intact data is not removed needlessly. It may be removed if its promotion was never
    /// recorded, because it may then have no vote.
    fn check_member_removal(&mut self, instance: &InstanceId, id: u64) {
        let records = self.audit.instances.get(instance).zip(self.audit.status.get(instance));
        let is_wanted = records.is_some_and(|(instance, status)| assign_slots(instance, status).surplus.is_empty());
        let is_sound = |(_, member): (u32, &Member)| {
            member.has_data()
                && !member.has_damaged_files
                && !member.differs
                && member.data.is_some_and(|data| data.id == id)
        };
        let mut known =
            records.into_iter().flat_map(|(_, status)| &status.members).filter_map(|record| record.identity);
        let is_doubtful = known.any(|identity| identity.member_id == id && identity.learner);
        let votes = !is_doubtful && self.host.clusters.get(instance).is_some_and(|cluster| cluster.has_voter(id));
        let wrong =
            is_wanted && votes && self.host.members_of(instance).any(is_sound) && !self.host.has_source(instance);
        self.host.blame_controller_if(
            instance,
            wrong,
            &format!("{id:x} is taken out of its cluster though its data is sound"),
        );
    }
}

fn used_bytes(cluster: &crate::cluster::Cluster) -> u64 {
    EMPTY_DB_BYTES + 100 * cluster.kept_revisions()
}

pub(super) fn to_cluster_member(listed: &crate::cluster::ListedMember) -> ClusterMember {
    ClusterMember {
        id: listed.id,
        name: if listed.started { format!("member-{}", listed.id) } else { String::new() },
        peer_urls: listed.urls.iter().map(|peer| format!("https://{peer}")).collect(),
        client_urls: Vec::new(),
        learner: listed.learner && !listed.flag_cleared,
    }
}

fn refusal_error(refusal: Refusal, target: &Target, id: u64) -> Error {
    match refusal {
        Refusal::NoQuorum => SimEtcd::not_serving_error(target, "no leader"),
        Refusal::Unsafe => Error::UnsafeReconfiguration { reason: "unhealthy cluster".to_owned() },
        Refusal::TooManyLearners => Error::TooManyLearners,
        Refusal::NotInSync => Error::NotInSync { id },
        Refusal::NoSuchMember => Error::NoSuchMember { id },
        Refusal::CannotLead => Error::CannotLead { id },
        Refusal::UrlTaken => {
            Error::Refused { address: target.address().clone(), reason: "Peer URLs already exists".to_owned() }
        }
    }
}

#[async_trait]
impl ClusterReader for SimEtcd {
    async fn probe(&self, target: &Target) -> Result<Serving> {
        if let Some(rebuilt) = self.0.rebuilt_source_responses(Some(target)) {
            return Ok(rebuilt.probe);
        }
        let apply = |state: &mut State| {
            state.record_credentials(target);
            let (ordinal, data) = Self::serving_member(state, target)?;
            Self::require_status_access(state, target)?;
            let (id, host) = (&target.instance, &mut state.host);
            host.read_linearizably(id, ordinal);
            let cluster = &host.clusters[id];
            let member = &host.members[&(id.clone(), ordinal)];
            Ok(Serving {
                cluster_id: cluster.id,
                member_id: data.id,
                leader: cluster.leader == Some(data.id),
                learner: cluster.member_by_id(data.id).is_none_or(|listed| listed.learner && !listed.flag_cleared),
                version: member.launch.as_ref().map_or_default(|launch| launch.version.without_v_prefix()),
                database_bytes: if member.full { FULL_DB_BYTES } else { used_bytes(cluster) },
                database_bytes_in_use: used_bytes(cluster),
                revision: data.index.min(cluster.acknowledged).cast_signed(),
                downgrade: member
                    .launch
                    .as_ref()
                    .map_or_default(|launch| cluster.version.readiness_for_version(&launch.version)),
            })
        };
        let fault = |state: &mut State| {
            state.host.invalidate_observation(&target.instance);
            Self::not_serving_error(target, "no answer in time")
        };
        self.0.run_effect(format!("probe {}", target.address()), apply, fault).await
    }

    async fn probe_with_timeout(&self, target: &Target, _longest: Duration) -> Result<Serving> {
        self.probe(target).await
    }

    async fn metrics(&self, target: &Target) -> Result<String> {
        let apply = |state: &mut State| {
            Self::connect_to_member(state, target)?;
            let up = state.host.members_of(&target.instance).filter(|(_, member)| member.is_up(state.now));
            let round_trips = up
                .filter_map(|(_, member)| member.data)
                .map(|data| format!("etcd_network_peer_round_trip_time_seconds_sum{{To=\"{:x}\"}} 0.001\n", data.id));
            let oldest = state.host.clusters.get(&target.instance).and_then(|cluster| cluster.oldest);
            let history = oldest
                .map(|at| format!("etcd_debugging_mvcc_keys_total 1\netcd_debugging_mvcc_compact_revision {at}\n"));
            Ok(std::iter::once("etcd_server_has_leader 1\n".to_owned())
                .chain(round_trips)
                .chain(history)
                .collect::<String>())
        };
        let fault = |_: &mut State| Self::not_serving_error(target, "no answer in time");
        self.0.run_effect(format!("metrics {}", target.address()), apply, fault).await
    }

    async fn history_fingerprint(&self, target: &Target, _: u64, revisions: &[i64]) -> Result<Option<Reading>> {
        let read =
            |state: &mut State, target: &Target| Ok(Some(state.host.history_reading(&target.instance, revisions)));
        self.request_as_root("history of", std::slice::from_ref(target), read).await
    }

    async fn check_peer(&self, target: &Target) -> Result<()> {
        Err(no_response(std::slice::from_ref(target)))
    }

    fn forget_instance(&self, instance: &InstanceId) {
        self.0.state().known_passwords.remove(instance);
    }

    fn set_password_candidates(&self, instance: &InstanceId, root_passwords: &[&str]) {
        let known_passwords = root_passwords.iter().map(|password| (*password).to_owned()).collect();
        self.0.state().known_passwords.insert(instance.clone(), known_passwords);
    }

    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>> {
        if let Some(rebuilt) = self.0.rebuilt_source_responses(through.first()) {
            return Ok(rebuilt.members);
        }
        self.request_as_root("members of", through, |state, target| {
            let (ordinal, _) = Self::serving_member(state, target)?;
            state.host.read_linearizably(&target.instance, ordinal);
            Ok(state.host.clusters[&target.instance].peers.iter().map(to_cluster_member).collect())
        })
        .await
    }

    async fn local_member_list(&self, target: &Target) -> Result<Vec<ClusterMember>> {
        self.request_one_member("members known to a member of", target, |state, target| {
            Self::member_with_data(state, target)?;
            Ok(state.host.clusters[&target.instance].peers.iter().map(to_cluster_member).collect())
        })
        .await
    }

    async fn alarms(&self, through: &[Target]) -> Result<Vec<Alarm>> {
        if self.0.rebuilt_source_responses(through.first()).is_some() {
            return Ok(Vec::new());
        }
        self.request_as_root("alarms of", through, |state, target| {
            let cluster = &state.host.clusters[&target.instance];
            let full = cluster.alarms.iter().map(|id| Alarm { member_id: *id, kind: AlarmKind::NoSpace });
            // A CORRUPT alarm names no member.
            Ok(full.chain(cluster.corrupt.then_some(Alarm { member_id: 0, kind: AlarmKind::Corrupt })).collect())
        })
        .await
    }

    async fn hash_kv(&self, target: &Target, revision: i64) -> Result<KvHash> {
        self.request_as_root("hash of a member of", std::slice::from_ref(target), |state, target| {
            let (ordinal, data) = Self::serving_member(state, target)?;
            let differs = state.host.members[&(target.instance.clone(), ordinal)].differs;
            let held = data.index.cast_signed();
            if revision > held {
                return Err(Error::FutureRevision { revision });
            }
            let revision = if revision == 0 { held } else { revision };
            let hash = u32::try_from(revision % i64::from(u32::MAX)).unwrap_or_default() ^ u32::from(differs);
            Ok(KvHash { hash, compact_revision: 0, revision })
        })
        .await
    }

    async fn status(&self, target: &Target) -> Result<MemberStatus> {
        if let Some(rebuilt) = self.0.rebuilt_source_responses(Some(target)) {
            return Ok(rebuilt.status);
        }
        self.request_one_member("status of a member of", target, |state, target| Self::member_status(state, target))
            .await
    }

    async fn position(&self, target: &Target, id: u64) -> Result<Option<Position>> {
        self.0.position(target, id).await
    }

    async fn auth_enabled(&self, through: &[Target]) -> Result<bool> {
        let auth = |state: &mut State, target: &Target| Ok(state.host.clusters[&target.instance].auth);
        self.request_without_auth("auth of", through, auth).await
    }

    async fn check_password(&self, _through: &[Target], _login: &Login) -> Result<Option<bool>> {
        Ok(None)
    }

    async fn snapshot(&self, target: &Target, _login: Option<&Login>) -> Result<SnapshotStream> {
        let bytes = self
            .request_as_root("stream a snapshot of a member of", std::slice::from_ref(target), |state, target| {
                let (_, data) = Self::serving_member(state, target)?;
                let revision = data.index.cast_signed().max(2);
                Ok(Database { keys: vec![(revision, b"a".to_vec())], ..Database::default() }.snapshot())
            })
            .await?;
        Ok(SnapshotStream::new(futures::stream::iter([Ok(bytes.into())]).boxed()))
    }

    // Keys, leases and roles are not modelled, and users are read only from the members' files.
    async fn keys(&self, through: &[Target], _: &KeyRange) -> Result<KeyPage> {
        Err(no_response(through))
    }

    async fn leases(&self, through: &[Target], _: PageRequest) -> Result<Page<FoundLease>> {
        Err(no_response(through))
    }

    async fn users(&self, through: &[Target], _: PageRequest) -> Result<Page<User>> {
        Err(no_response(through))
    }

    async fn user_names(&self, target: &Target) -> Result<Vec<String>> {
        Err(no_response(std::slice::from_ref(target)))
    }

    async fn user_copy(&self, target: &Target, _: &str) -> Result<UserCopy> {
        Err(no_response(std::slice::from_ref(target)))
    }

    async fn roles(&self, through: &[Target], _: PageRequest) -> Result<Page<Role>> {
        Err(no_response(through))
    }
}

#[async_trait]
impl ClusterAdmin for SimEtcd {
    async fn wait_until_serving_peers(&self, _peer: SocketAddr, _own: &MemberCertificates, _longest: Duration) -> bool {
        // This wait only makes a start faster, and nothing else depends on it.
        true
    }

    async fn await_in_flight_requests(&self, _members: &[Target], _longest: Duration) -> bool {
        // Client requests are not modelled, so none is in flight.
        true
    }

    async fn add_member(&self, through: &[Target], peer_url: &str, learner: bool) -> Result<u64> {
        let peer: Option<SocketAddr> = peer_url.strip_prefix("https://").and_then(|text| text.parse().ok());
        self.request_as_root(&format!("add {peer_url} to"), through, |state, target| {
            let bad = || Error::Refused { address: target.address().clone(), reason: "no such URL".to_owned() };
            let peer = peer.ok_or_else(bad)?;
            let lag = state.rng.between(0, 2000).cast_signed();
            let added = state.host.add_peer(&target.instance, peer, learner, lag, state.now);
            added.map_err(|refusal| refusal_error(refusal, target, 0))
        })
        .await
    }

    async fn promote_member(&self, through: &[Target], id: u64) -> Result<bool> {
        let mut promoted = false;
        self.request_as_root(&format!("promote {id:x} of"), through, |state, target| {
            let done = state.host.promote_peer(&target.instance, id, state.now);
            promoted |= done.map_err(|refusal| refusal_error(refusal, target, id))?;
            Ok(promoted)
        })
        .await
    }

    async fn remove_member(&self, through: &[Target], id: u64) -> Result<()> {
        self.request_as_root(&format!("take {id:x} out of"), through, |state, target| {
            state.check_member_removal(&target.instance, id);
            let delay = state.rng.between(0, 1500).cast_signed();
            if state.may_lack_vote(&target.instance, id) {
                // No response of etcd shows whether this member has a vote.
                state.host.invalidate_observation(&target.instance);
            }
            let removed = state.host.remove_peer(&target.instance, id, delay, state.now);
            removed.map_err(|refusal| refusal_error(refusal, target, id))
        })
        .await
    }

    async fn update_member(&self, through: &[Target], id: u64, peer_url: &str) -> Result<()> {
        let peer: Option<SocketAddr> = peer_url.strip_prefix("https://").and_then(|text| text.parse().ok());
        self.request_as_root(&format!("look for {id:x} at {peer_url} in"), through, |state, target| {
            let bad = || Error::Refused { address: target.address().clone(), reason: "no such URL".to_owned() };
            let peer = peer.ok_or_else(bad)?;
            let (instance, now) = (&target.instance, state.now);
            // If a manual update has already cleared the flag, this one does no further harm.
            let listed = state.host.clusters[instance].member_by_id(id);
            let learner = listed.is_some_and(|listed| listed.learner && !listed.flag_cleared);
            state.host.blame_controller_if(
                instance,
                learner,
                "the URL of a learner is changed, so that it gets no vote",
            );
            let updated = state.host.update_peer(instance, id, &[peer], now);
            updated.map_err(|refusal| refusal_error(refusal, target, id))
        })
        .await
    }

    async fn move_leader(&self, leader: &Target, to: u64) -> Result<()> {
        self.request_as_root(&format!("let {to:x} lead"), std::slice::from_ref(leader), |state, target| {
            let (_, data) = Self::serving_member(state, target)?;
            if state.host.clusters[&target.instance].leader != Some(data.id) {
                return Err(Error::NotLeader { address: target.address().clone() });
            }
            state
                .host
                .move_leader(&target.instance, to, state.now)
                .map_err(|refusal| refusal_error(refusal, target, to))
        })
        .await
    }

    async fn disarm(&self, through: &[Target], alarm: &Alarm) -> Result<()> {
        self.request_as_root(&format!("disarm {:x} of", alarm.member_id), through, |state, target| {
            let host = &mut state.host;
            let id = alarm.member_id;
            if alarm.kind == AlarmKind::Corrupt {
                let now = state.now;
                let odd = host.members_of(&target.instance).any(|(_, member)| {
                    let listed = |data: DataDirectory| host.clusters[&target.instance].member_by_id(data.id).is_some();
                    member.differs && member.is_up(now) && member.data.is_some_and(listed)
                });
                let is_sound = |(_, member): (u32, &Member)| member.has_data() && !member.differs;
                let odd = odd && host.members_of(&target.instance).any(is_sound);
                host.blame_controller_if(&target.instance, odd, "an alarm is taken back while members differ");
                if let Some(cluster) = host.clusters.get_mut(&target.instance) {
                    cluster.corrupt = false;
                }
                return Ok(());
            }
            let still = host
                .members_of(&target.instance)
                .any(|(_, member)| member.full && member.data.is_some_and(|d| d.id == id));
            host.blame_controller_if(&target.instance, still, "an alarm is taken back while there is no space");
            if let Some(cluster) = host.clusters.get_mut(&target.instance) {
                cluster.alarms.remove(&id);
            }
            Ok(())
        })
        .await
    }

    async fn force_raft_snapshot(&self, members: &[Target], _snapshot_count: u64) -> Result<()> {
        self.request_as_root("age the log of", members, |_, _| Ok(())).await.map(|()| self.0.state().host.compact_log())
    }

    async fn set_downgrade(&self, through: &[Target], version: Option<&EtcdVersion>) -> Result<()> {
        self.request_as_root("set the downgrade mode of", through, |state, target| {
            let (cluster, minor) =
                (state.host.clusters.get_mut(&target.instance), version.map(|version| version.minor));
            let reason = "invalid downgrade target version".to_owned();
            let is_set = cluster.is_some_and(|cluster| cluster.version.set_downgrade(minor));
            is_set.then_some(()).ok_or_else(|| Error::Refused { address: target.address().clone(), reason })
        })
        .await
    }

    async fn compact(&self, through: &[Target], revision: i64) -> Result<()> {
        self.0.slow_call(SlowCallKind::Compaction).await;
        self.request_as_root("compact", through, |state, target| {
            let written = state.host.clusters[&target.instance].acknowledged.cast_signed();
            if revision > written {
                return Err(Error::FutureRevision { revision });
            }
            if let Some(cluster) = state.host.clusters.get_mut(&target.instance) {
                cluster.oldest = cluster.oldest.map(|oldest| oldest.max(revision));
            }
            Ok(())
        })
        .await
    }

    async fn defragment(&self, target: &Target) -> Result<()> {
        self.request_as_root("defragment a member of", std::slice::from_ref(target), |state, target| {
            let (ordinal, _) = Self::serving_member(state, target)?;
            let id = &target.instance;
            let (up, voters) = (state.host.connected_voters(id, state.now).len(), state.host.clusters[id].voters());
            let lacks = voters > 1 && up <= quorum(voters);
            state.note_defragmentation(id, ordinal);
            // The reconciler may have observed again since it started the job. It is not blamed for a fault after the
            // decision.
            let was_known = state.host.faulted.get(id) < state.host.slow.decided.get(id);
            state.host.blame_controller_if(id, lacks && was_known, "a defragmentation takes the quorum");
            if let Some(member) = state.host.members.get_mut(&(id.clone(), ordinal)) {
                member.full = false;
                if member.disk_full {
                    state.host.violations.push(format!("{} is defragmented on a full disk", id.member_name(ordinal)));
                }
                // The member is frozen until the call returns, even if its caller has stopped waiting.
                if state.host.slow.hanging == Some(SlowCallKind::Defragmentation) {
                    member.slow_until = i64::MAX;
                }
            }
            Ok(())
        })
        .await?;
        self.0.slow_call(SlowCallKind::Defragmentation).await;
        Ok(())
    }

    async fn enable_auth(&self, through: &[Target], root_password: &str) -> Result<()> {
        self.request_without_auth("turn auth on in", through, |state, target| {
            if state.host.clusters[&target.instance].auth {
                return Self::set_password(state, target, root_password);
            }
            if let Some(cluster) = state.host.clusters.get_mut(&target.instance) {
                (cluster.auth, cluster.root_password) = (true, Some(root_password.to_owned()));
            }
            Ok(())
        })
        .await?;
        self.remember_password(through, root_password);
        Ok(())
    }

    async fn apply_user_step(&self, through: &[Target], step: &UserStep) -> Result<()> {
        self.request_as_root("change the users of", through, |state, target| {
            if let Some(cluster) = state.host.clusters.get_mut(&target.instance) {
                cluster.apply_user_step(step);
            }
            Ok(())
        })
        .await
    }

    async fn disable_auth(&self, through: &[Target]) -> Result<()> {
        self.request_as_root("turn auth off in", through, |state, target| {
            if let Some(cluster) = state.host.clusters.get_mut(&target.instance) {
                cluster.auth = false;
            }
            Ok(())
        })
        .await
    }

    async fn set_root_password(&self, through: &[Target], password: &str) -> Result<()> {
        self.request_without_auth("set the password of", through, |state, target| {
            Self::set_password(state, target, password)
        })
        .await?;
        self.remember_password(through, password);
        Ok(())
    }
}

impl SimEtcd {
    /// Sets root's password. If auth is on and the password is already the current one, the caller need not be root.
    fn set_password(state: &mut State, target: &Target, password: &str) -> Result<()> {
        let cluster = &state.host.clusters[&target.instance];
        if cluster.root_password.is_none() {
            return Err(Error::NoRootUser);
        }
        if !(cluster.auth && cluster.root_password.as_deref() == Some(password)) {
            Self::require_root(state, target)?;
        }
        if let Some(cluster) = state.host.clusters.get_mut(&target.instance) {
            cluster.root_password = Some(password.to_owned());
        }
        Ok(())
    }

    fn remember_password(&self, through: &[Target], password: &str) {
        let mut state = self.0.state();
        if let Some(target) = through.first() {
            let known_passwords = state.known_passwords.entry(target.instance.clone()).or_default();
            if !known_passwords.iter().any(|known| known == password) {
                known_passwords.insert(0, password.to_owned());
            }
        }
    }
}
