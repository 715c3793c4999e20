//! The true state of the simulated machine: processes, data directories, clusters and routes.
//!
//! Only the parts of etcd that matter to an operator are modelled. A cluster forms when a quorum of its founders runs.
//! A member that joined and then starts without its data must not vote again, and one that starts as `new` again makes
//! a second cluster. Both are always violations. [`Cluster`] models the state of a formed cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use cetcd_core::{
    EtcdVersion, InstanceId,
    base::quorum::quorum,
    effects::member::{MemberCertificates, MemberSpec, Start},
    observed::inspection::Inspection,
    observed::liveness::Tracker,
    recorded::{backup::Contents, internet::PublicRoute, planned_stop::HostStop},
};

use crate::{
    cluster::{Cluster, Founder, parse_founders},
    fakes::StoredSnapshot,
};

/// An exit within this many milliseconds of the start counts as a quick exit.
const QUICK_EXIT_MS: i64 = 10_000;

/// The state that survives a crash of the control plane.
#[derive(Debug, Clone, Default)]
pub(crate) struct Host {
    /// The total change of the machine's clock since the start, in milliseconds.
    pub set_by: i64,
    /// The control plane's release number. Each release starts members with different settings than the previous one.
    pub release: u32,
    pub members: BTreeMap<(InstanceId, u32), Member>,
    pub routes: BTreeMap<InstanceId, Route>,
    /// Whether the endpoint process runs; it serves all routes.
    pub endpoint_runs: bool,
    pub installed: BTreeSet<EtcdVersion>,
    /// The versions with which every member exits before it serves.
    pub broken: BTreeSet<EtcdVersion>,
    /// The state of each formed cluster, by instance.
    pub clusters: BTreeMap<InstanceId, Cluster>,
    /// Whether the current observer is a backup controller.
    pub backups_observe: bool,
    /// A logical clock that orders observations and faults.
    pub ticks: u64,
    /// The tick of each instance's last observation.
    pub last_observed: BTreeMap<InstanceId, u64>,
    /// The instances that served at their last observation.
    pub served_when_observed: BTreeSet<InstanceId>,
    /// The members of each instance that served at that observation.
    pub serving_when_observed: BTreeMap<InstanceId, BTreeSet<u32>>,
    /// The tick of each instance's last fault.
    pub faulted: BTreeMap<InstanceId, u64>,
    /// The members whose files cannot be written. Their starts fail before there is a process.
    pub unwritable: BTreeSet<(InstanceId, u32)>,
    /// Every cluster that ever formed, by instance.
    pub formed: BTreeMap<InstanceId, BTreeSet<u64>>,
    /// Data in quarantine, by instance and name.
    pub quarantined: BTreeMap<InstanceId, BTreeMap<String, DataDirectory>>,
    /// The backups and the replaced clusters that a restore is checked against.
    pub replaced: crate::replaced::ReplacedModel,
    /// The object storage, by instance and name.
    pub stored: BTreeMap<(InstanceId, String), StoredSnapshot>,
    /// The locations of the object storage.
    pub storage: crate::storage::Storage,
    /// The snapshots that restores have downloaded to the machine, by restore.
    pub fetched: BTreeMap<String, Contents>,
    /// The archive, in scenarios that model one.
    pub archive: Option<crate::slow_archive::ArchiveModel>,
    /// The slow calls that were made, and the kind that hangs.
    pub slow: crate::jobs::SlowCalls,
    /// The Kubernetes objects of the only instance, in scenarios that model them.
    pub kubernetes: Option<cetcd_runtime_kubernetes::model::Model>,
    /// Which members lack a write, in scenarios that model that.
    pub divergence: Option<crate::divergence::DivergenceModel>,
    /// The source of a migration, after it was wiped or restored.
    pub rebuilt: Option<crate::migration::rebuilt::RebuiltSource>,
    /// The last write that an attached cluster kept when it was wiped or rolled back.
    pub rewound_to: Option<i64>,
    /// The revision at which that cluster was compacted.
    pub compacted_to: i64,
    /// The defragmentations so far, in scenarios that check them.
    pub defragmentations: Option<Vec<crate::attached_upkeep::Defragmentation>>,
    /// The instances whose members are marked as released.
    pub released: BTreeSet<InstanceId>,
    /// The instances whose deletion keeps the data. Their writes end when their endpoint closes.
    pub being_deleted: BTreeSet<InstanceId>,
    /// Whether those writes continue instead.
    pub clients_bypass_endpoint: bool,
    /// The instances in a forced recovery. They get no writes while their endpoint has no backends.
    pub recovering: BTreeSet<InstanceId>,
    /// The owner's writes and users, in scenarios that model them.
    pub owner: Option<crate::crossings::model::OwnerModel>,
    pub violations: Vec<String>,
    /// No event is due before this time. 0 if that is unknown.
    pub quiet_until: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Route {
    pub listen: SocketAddr,
    pub backends: Vec<SocketAddr>,
    pub avoided: Vec<SocketAddr>,
    /// Former backends whose connections are not closed.
    pub parting: Vec<SocketAddr>,
    pub public: Option<PublicRoute>,
    pub revocations: u64,
    /// The former and the avoided backends, and since when they get no new clients.
    pub dropped: BTreeMap<SocketAddr, i64>,
}

impl Route {
    /// Describes the route's settings, without its runtime state.
    pub fn settings(&self) -> String {
        format!("listen: {}, backends: {:?}, public: {:?}", self.listen, self.backends, self.public)
    }
}

/// A member's directory and process.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each is a thing that can befall it, alone or with others")]
pub(crate) struct Member {
    pub process: ProcessState,
    /// The reboot or shutdown that stopped its process, until it is started again.
    pub stopped_by: Option<HostStop>,
    /// Its data. If the directory was removed while it ran, this is the data that the process still has.
    pub data: Option<DataDirectory>,
    /// Its data directory was removed while its process keeps running.
    pub unlinked: bool,
    /// Its backend is full of free pages.
    pub full: bool,
    /// Its disk has no room for a second copy of the database.
    pub disk_full: bool,
    /// A failed defragmentation left temporary files.
    pub has_leftovers: bool,
    /// Its files are damaged, so that it exits at every start.
    pub has_damaged_files: bool,
    /// A fault of its host that makes it exit at every start.
    pub obstacle: Option<Obstacle>,
    /// The obstacle that its last start met.
    pub met: Option<Obstacle>,
    /// Its keys differ from those of the others.
    pub differs: bool,
    /// Its process is frozen.
    pub unresponsive: bool,
    /// It responds to nobody until this time, because its disk or its CPU is too slow.
    pub slow_until: i64,
    /// The samples of its current process, if the runtime takes any.
    pub tracker: Option<Tracker>,
    /// It is cut off from its peers until this time. Everything else still reaches it.
    pub cut_until: i64,
    /// The result of inspecting its process if it fails a health check.
    pub inspection: Option<Inspection>,
    /// Whether it ever took part in a cluster that had formed.
    pub joined: bool,
    pub launch: Option<LaunchSettings>,
    /// Its certificate files: those that it presents, and the CAs that its next start reads.
    pub files: Option<MemberCertificates>,
    /// The staged data of a restore.
    pub making: Option<StagedData>,
    /// The token of the restore that made its data.
    pub restored: Option<String>,
}

/// A fault that makes a member exit and leaves its data alone.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Obstacle {
    /// The end of the member's log.
    pub log: &'static str,
}

/// Data that a restore has staged from a snapshot.
#[derive(Debug, Clone)]
pub(crate) struct StagedData {
    pub data: DataDirectory,
    /// The founders of the restored cluster.
    pub founders: Vec<Founder>,
}

/// A member's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DataDirectory {
    /// The cluster that it belongs to.
    pub cluster: u64,
    /// The member's ID in that cluster.
    pub id: u64,
    /// The last write that it has.
    pub index: u64,
}

/// The settings with which a member's process was last started.
#[derive(Debug, Clone)]
pub(crate) struct LaunchSettings {
    pub start: Start,
    pub client: SocketAddr,
    pub peer: SocketAddr,
    /// Its second peer address, during a migration.
    pub exposed: Option<SocketAddr>,
    /// Its version.
    pub version: EtcdVersion,
    /// Whether it takes a client's user name from the client's certificate.
    pub client_cert_auth: bool,
    /// All its settings, as one line.
    pub line: String,
    pub advertised: Vec<String>,
    /// The client CAs that it read at its start.
    pub trusts: String,
    /// The peer CAs that it read at its start.
    pub trusts_peers: String,
    /// The release of the control plane that started it.
    pub release: u32,
    /// Whether it speaks TLS to clients.
    pub https: bool,
    pub founders: Vec<Founder>,
    /// The ID that the founders give their cluster; it follows from their URLs and the token.
    pub cluster: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessState {
    Never,
    /// The process serves from `ready` on, if the cluster does. It exits at `end`, if that is set.
    Running {
        since: i64,
        ready: i64,
        end: Option<i64>,
        quick_exits: u32,
    },
    Exited {
        /// The time of the exit, by the machine's clock as it was set then.
        at: i64,
        quick_exits: u32,
    },
}

impl Member {
    fn new() -> Self {
        Self {
            process: ProcessState::Never,
            stopped_by: None,
            data: None,
            unlinked: false,
            full: false,
            disk_full: false,
            has_leftovers: false,
            has_damaged_files: false,
            obstacle: None,
            met: None,
            differs: false,
            unresponsive: false,
            slow_until: 0,
            tracker: None,
            cut_until: 0,
            inspection: None,
            joined: false,
            launch: None,
            files: None,
            making: None,
            restored: None,
        }
    }

    pub fn is_running(&self) -> bool {
        matches!(self.process, ProcessState::Running { .. })
    }

    /// Whether a release before this one started it.
    pub fn is_outdated(&self, release: u32) -> bool {
        self.launch.as_ref().is_some_and(|launch| launch.release < release)
    }

    /// Whether it takes part in Raft.
    pub fn is_up(&self, now: i64) -> bool {
        self.is_listening(now) && self.cut_until <= now
    }

    /// Whether it responds to clients, if only to report that there is no leader.
    pub fn is_listening(&self, now: i64) -> bool {
        let awake = !self.unresponsive && self.slow_until <= now;
        awake && matches!(self.process, ProcessState::Running { ready, .. } if ready <= now)
    }

    /// Whether it joined a cluster and has lost its data. Only a repair can bring it back.
    pub fn is_lost(&self) -> bool {
        self.joined && !self.has_data()
    }

    /// Whether its data directory holds a member's data.
    pub fn has_data(&self) -> bool {
        self.data.is_some() && !self.unlinked
    }

    /// Makes its process exit at `at` at the latest.
    pub fn exit_no_later_than(&mut self, at: i64) {
        if let ProcessState::Running { end, .. } = &mut self.process {
            *end = Some(end.map_or(at, |end| end.min(at)));
        }
    }

    fn exit_process(&mut self, now: i64, set_by: i64) {
        (self.unresponsive, self.slow_until, self.tracker) = (false, 0, None);
        if let ProcessState::Running { since, quick_exits, .. } = self.process {
            let quick_exits = if now - since < QUICK_EXIT_MS { quick_exits.saturating_add(1) } else { 0 };
            self.stopped_by = None;
            self.process = ProcessState::Exited { at: now + set_by, quick_exits };
            if self.unlinked {
                self.data = None;
                self.unlinked = false;
            }
        }
    }
}

impl Host {
    /// Creates a member's directory, which even a failed start does.
    pub fn ensure_member_dir(&mut self, instance: &InstanceId, ordinal: u32) -> &mut Member {
        self.members.entry((instance.clone(), ordinal)).or_insert_with(Member::new)
    }

    /// Starts a member unless it runs. `latched` is whether the cluster's ID is recorded in the store.
    pub fn start_member(&mut self, spec: &MemberSpec, now: i64, delay: i64, end: Option<i64>, latched: bool) {
        let launch = LaunchSettings {
            start: spec.start,
            client: spec.client,
            peer: spec.peer,
            exposed: Some(spec.advertised_peer()).filter(|address| *address != spec.peer),
            version: spec.run.version.clone(),
            client_cert_auth: spec.run.security.client_cert_auth,
            line: spec.config_line(),
            advertised: spec.advertised.clone(),
            trusts: spec.certificates.ca.clone(),
            trusts_peers: spec.certificates.peer_ca.clone(),
            release: self.release,
            https: spec.run.security.https,
            founders: parse_founders(&spec.token, &spec.initial_cluster),
            cluster: cluster_id(&spec.token, &spec.initial_cluster),
        };
        let name = spec.name();
        self.quiet_until = 0;
        let broken = self.broken.contains(&spec.run.version);
        let member = self.ensure_member_dir(&spec.instance, spec.ordinal);
        member.files = Some(spec.certificates.clone());
        if member.is_running() {
            return;
        }
        let quick_exits = match member.process {
            ProcessState::Exited { quick_exits, .. }
                if member.launch.as_ref().is_some_and(|last| last.line == launch.line) =>
            {
                quick_exits
            }
            _ => 0,
        };
        member.process =
            ProcessState::Running { since: now, ready: now + delay, end: end.map(|after| now + after), quick_exits };
        member.launch = Some(launch);
        member.met = member.obstacle;
        if member.has_damaged_files || broken || member.obstacle.is_some() {
            // It exits as soon as it has read its files.
            member.exit_no_later_than(now + 5);
        }
        let data = member.data;
        let amnesia = member.is_lost() && spec.start == Start::New;
        if amnesia {
            self.violations.push(format!("{name} founds again after it had joined a cluster and lost its data"));
        }
        if latched && spec.start == Start::New {
            self.violations.push(format!("{name} is started as new although a cluster ID is recorded"));
        }
        if let (Some(data), Some(cluster)) = (data, self.clusters.get(&spec.instance)) {
            // A source can serve where the control plane does not see it.
            let was_listed = self.served_when_observed.contains(&spec.instance) && !self.has_source(&spec.instance);
            let removed = cluster.removed.contains(&data.id) && was_listed;
            self.blame_controller_if(
                &spec.instance,
                removed,
                &format!("{name} is started with what it had before its removal"),
            );
        }
        if let Some(cluster) = self.clusters.get(&spec.instance)
            && data.is_none()
            && spec.start == Start::Join
        {
            let had = cluster.member_at(spec.advertised_peer()).is_some_and(|listed| listed.started);
            self.blame_controller_if(&spec.instance, had, &format!("{name} is started without the data that it had"));
        }
        let version = self.clusters.get(&spec.instance).map(|cluster| &cluster.version);
        if let Some(how) =
            version.and_then(|version| version.start_failure_reason(&spec.run.version, spec.start == Start::Join))
        {
            self.violations.push(format!("{name} is started {how}"));
        }
        let shares = self.members.iter().find(|((id, ordinal), other)| {
            (id, *ordinal) != (&spec.instance, spec.ordinal)
                && other.is_running()
                && other.launch.as_ref().is_some_and(|l| l.client == spec.client || l.peer == spec.peer)
        });
        if let Some(((id, ordinal), _)) = shares {
            let other = id.member_name(*ordinal);
            self.violations.push(format!("{name} is started on an address that {other} serves"));
        }
    }

    /// Replaces the instance's cluster with a restored one. The old cluster's writes and members are abandoned.
    ///
    /// Clients have seen revisions up to `seen`, of this instance or of the one that it is restored from.
    pub fn replace_cluster(
        &mut self,
        instance: &InstanceId,
        cluster: u64,
        founders: &[Founder],
        index: u64,
        seen: u64,
    ) {
        self.quiet_until = 0;
        if let Some(known) = self.clusters.get_mut(instance).filter(|known| known.id == cluster) {
            // The data was restored again before the cluster served any client, so no write was acknowledged.
            known.acknowledged = known.acknowledged.min(index);
            return;
        }
        self.formed.insert(instance.clone(), BTreeSet::from([cluster]));
        let seen = self
            .clusters
            .get(instance)
            .map_or(seen, |before| before.acknowledged.max(before.dropped.unwrap_or(0)).max(seen));
        if index <= seen {
            self.violations.push(format!("the revisions of {instance} go back from {seen} to {index}"));
        }
        let mut anew = Cluster::from_founders(cluster, founders);
        anew.acknowledged = index;
        if let Some(owner) = &self.owner {
            owner.restore_access(&mut anew);
        }
        if let Some(replaced) = self.clusters.insert(instance.clone(), anew) {
            self.replaced.clusters.insert(replaced.id, replaced);
        }
    }

    /// The former backends of `route` that have kept running since they were dropped, and so still have clients.
    pub fn draining_backends(&self, instance: &InstanceId, route: &Route) -> Vec<SocketAddr> {
        let has_clients = |(client, since_when): &(&SocketAddr, &i64)| {
            let serves = |member: &Member| member.launch.as_ref().is_some_and(|launch| launch.client == **client);
            let ran = |member: &Member| matches!(member.process, ProcessState::Running { since, .. } if since <= **since_when);
            self.members_of(instance).any(|(_, member)| serves(member) && ran(member))
        };
        route.dropped.iter().filter(has_clients).map(|(client, _)| *client).collect()
    }

    /// Ends a member's process, if it runs.
    pub fn stop_process(&mut self, instance: &InstanceId, ordinal: u32, now: i64) {
        self.quiet_until = 0;
        if let Some(member) = self.members.get_mut(&(instance.clone(), ordinal)) {
            member.exit_process(now, self.set_by);
        }
    }

    /// Stops a member at the controller's request. As in the real runtime, such a stop never counts as a crash.
    pub fn stop_on_request(&mut self, instance: &InstanceId, ordinal: u32, now: i64) {
        self.quiet_until = 0;
        if let Some(member) = self.members.get_mut(&(instance.clone(), ordinal)).filter(|member| member.is_running()) {
            member.exit_process(now, self.set_by);
            member.process = ProcessState::Exited { at: now + self.set_by, quick_exits: 0 };
        }
    }

    /// Applies all events that are due at `now`.
    pub fn apply_due_events(&mut self, now: i64) {
        if now < self.quiet_until {
            return;
        }
        let mut ended = BTreeSet::new();
        for ((id, _), member) in &mut self.members {
            if let ProcessState::Running { end: Some(end), .. } = member.process
                && end <= now
            {
                member.exit_process(end, self.set_by);
                ended.insert(id.clone());
            }
        }
        for id in ended {
            self.invalidate_observation(&id);
        }
        let instances: BTreeSet<InstanceId> = self.members.keys().map(|(id, _)| id.clone()).collect();
        for id in instances {
            self.initialize_member_data(&id, now);
            self.form_cluster(&id, now);
            self.run_raft_round(&id, now);
        }
        let times = self.members.values().flat_map(|member| match member.process {
            ProcessState::Running { ready, end, .. } => {
                [Some(ready), end, Some(member.slow_until), Some(member.cut_until)]
            }
            _ => [None; 4],
        });
        // Writes and elections happen continuously.
        let soon = if self.clusters.is_empty() { i64::MAX } else { now + 20 };
        self.quiet_until = times.flatten().filter(|time| *time > now).min().unwrap_or(i64::MAX).min(soon);
    }

    /// Lets each running member without data create its data. A member that cannot do so exits.
    fn initialize_member_data(&mut self, id: &InstanceId, now: i64) {
        let serving = self.serving_cluster(id, now);
        let mut cluster = self.clusters.get(id).cloned();
        let (set_by, lacking) = (self.set_by, self.members_lacking_write());
        for (_, member) in self.members_of_mut(id) {
            if !member.is_up(now) {
                continue;
            }
            let Some(launch) = &member.launch else { continue };
            if let Some(data) = member.data {
                // The other members refuse a member that was removed.
                if cluster.as_ref().is_some_and(|cluster| cluster.removed.contains(&data.id)) && serving.is_some() {
                    member.exit_no_later_than(now + 500);
                } else if let Some(listed) =
                    cluster.as_mut().and_then(|cluster| cluster.peers.iter_mut().find(|listed| listed.id == data.id))
                {
                    listed.started |= serving.is_some();
                }
                continue;
            }
            let listed = cluster.as_ref().and_then(|cluster| cluster.member_at(launch.exposed.unwrap_or(launch.peer)));
            match (launch.start, serving, listed) {
                (Start::New, _, _) => {
                    let own = launch.founders.iter().find(|founder| founder.peer == launch.peer);
                    member.data = own.map(|own| DataDirectory { cluster: launch.cluster, id: own.id, index: 0 });
                }
                // It asks the others for the member list, and catches up from them.
                (Start::Join, Some(cluster), Some(listed)) if !listed.started => {
                    member.data = Some(DataDirectory { cluster, id: listed.id, index: 0 });
                    member.differs |= lacking.contains(&listed.id);
                }
                // It exits: no member responds, the cluster does not list it, or it is known to have had data before.
                (Start::Join | Start::Existing | Start::Forced | Start::ForcedWithWholeLog, _, _) => {
                    member.exit_process(now, set_by);
                }
            }
        }
        if let Some(cluster) = cluster {
            self.clusters.insert(id.clone(), cluster);
        }
    }

    /// Forms the cluster once a quorum of its founders is up. Every member that is up with it counts as joined.
    fn form_cluster(&mut self, id: &InstanceId, now: i64) {
        let Some((cluster, founders)) = self.cluster_with_quorum(id, now) else { return };
        let known = self.formed.entry(id.clone()).or_default();
        if known.insert(cluster) && known.len() > 1 {
            self.violations.push(format!("{id} has a second cluster"));
        }
        self.clusters.entry(id.clone()).or_insert_with(|| Cluster::from_founders(cluster, &founders));
        for (_, member) in self.members_of_mut(id) {
            if member.is_up(now) && member.data.is_some_and(|data| data.cluster == cluster) {
                member.joined = true;
            }
        }
    }

    /// Returns the ID and the founders of a cluster that has a quorum, whether it is forming or has formed.
    fn cluster_with_quorum(&self, id: &InstanceId, now: i64) -> Option<(u64, Vec<Founder>)> {
        let mut up: BTreeMap<u64, (usize, Vec<Founder>)> = BTreeMap::new();
        for (_, member) in self.members_of(id).filter(|(_, m)| m.is_up(now)) {
            if let (Some(data), Some(launch)) = (member.data, &member.launch) {
                let entry = up.entry(data.cluster).or_default();
                *entry = (entry.0 + 1, launch.founders.clone());
            }
        }
        let known = self.clusters.get(id).map(|cluster| cluster.id);
        let enough = |cluster: u64, count: usize, founders: usize| {
            if known == Some(cluster) { self.has_quorum(id, now) } else { count >= quorum(founders) }
        };
        up.into_iter()
            .find(|(cluster, (count, founders))| enough(*cluster, *count, founders.len()))
            .map(|(cluster, (_, founders))| (cluster, founders))
    }

    /// The cluster of the instance that has a quorum and a leader now.
    pub fn serving_cluster(&self, id: &InstanceId, now: i64) -> Option<u64> {
        let cluster = self.clusters.get(id)?;
        (cluster.leader.is_some() && self.has_quorum(id, now)).then_some(cluster.id)
    }

    /// Returns the cluster's ID if member `ordinal` can serve a linearizable read.
    pub fn cluster_served_by(&self, id: &InstanceId, ordinal: u32, now: i64) -> Option<u64> {
        let cluster = self.serving_cluster(id, now)?;
        let member = self.members.get(&(id.clone(), ordinal))?;
        let listed = member.data.is_some_and(|data| {
            data.cluster == cluster && self.clusters.get(id).is_some_and(|known| known.member_by_id(data.id).is_some())
        });
        let apart = member.data.is_some_and(|data| {
            let has_vote = self.clusters.get(id).is_some_and(|known| known.has_voter(data.id));
            has_vote && !self.connected_voters(id, now).iter().any(|(near, _)| *near == ordinal)
        });
        (member.is_up(now) && listed && !apart).then_some(cluster)
    }

    /// The member that listens for clients at `address`.
    pub fn member_listening_at(&self, address: SocketAddr, now: i64) -> Option<(&InstanceId, u32)> {
        let mut all = self.members.iter();
        let listens = |m: &Member| m.is_listening(now) && m.launch.as_ref().is_some_and(|l| l.client == address);
        all.find(|(_, m)| listens(m)).map(|((id, ordinal), _)| (id, *ordinal))
    }

    pub fn members_of(&self, id: &InstanceId) -> impl Iterator<Item = (u32, &Member)> {
        self.members.range((id.clone(), 0)..=(id.clone(), u32::MAX)).map(|((_, ordinal), member)| (*ordinal, member))
    }

    pub fn members_of_mut(&mut self, id: &InstanceId) -> impl Iterator<Item = (u32, &mut Member)> {
        let all = self.members.range_mut((id.clone(), 0)..=(id.clone(), u32::MAX));
        all.map(|((_, ordinal), member)| (*ordinal, member))
    }

    /// Whether anything of the instance is left.
    pub fn has_members_or_route(&self, id: &InstanceId) -> bool {
        self.members_of(id).next().is_some() || self.routes.contains_key(id)
    }
}

/// Computes a cluster ID with FNV-1a, from the same inputs as etcd.
pub(crate) fn cluster_id(token: &str, founders: &str) -> u64 {
    let bytes = token.bytes().chain([0]).chain(founders.bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
