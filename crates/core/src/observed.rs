//! One observation of an instance. The controller collects it, and the planner only reads it.

pub mod archive;
pub mod budget;
pub mod divergence;
pub mod inspection;
pub mod job;
pub mod liveness;
pub mod member_ports;
pub mod objects;
pub mod quarantine;
pub mod source;
pub mod stored_data;
pub mod survey;
pub mod tally;
pub mod vitals;

use std::net::SocketAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::{
    divergence::Comparison, inspection::Inspection, job::Job, liveness::Liveness, member_ports::ObservedPorts,
    objects::ObservedObjects, quarantine::QuarantineFolder, source::ObservedSource, vitals::SicknessSigns,
};
use crate::{
    EtcdVersion,
    base::{
        clock::has_elapsed,
        log_end::LogEnd,
        presence::{Doubt, Presence},
    },
    recorded::{
        divergence::UserCheck, downgrade::DowngradeReadiness, internet::PublicRoute, membership::Identity,
        planned_stop::HostStop, sickness::Symptom, status::Defragmenting,
    },
    security::certificates::{CertificateFileState, IssuedCertificates, RotationStage},
};

/// One observation of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is an independent fact that was seen, not a state machine")]
pub struct Observed {
    /// Why the members could not be observed. If set, the instance is left alone.
    pub unobserved: Option<Doubt>,
    /// Whether the instance's CA and certificates are in the store (or none are needed any more).
    pub credentials: bool,
    /// When those certificates are valid, and the names that they are for.
    pub issued: IssuedCertificates,
    /// Whether the binaries of the wanted version can be run.
    pub installed: bool,
    /// Other versions that members are recorded to run and that are not installed.
    pub missing_versions: Vec<EtcdVersion>,
    /// Jobs that are running or have just finished.
    pub jobs: Vec<Job>,
    /// Whether a snapshot is being read from a member.
    pub snapshot_running: bool,
    /// Every member that is recorded or still has files, by ordinal.
    pub members: Vec<ObservedMember>,
    /// The cluster's own member list. Absent if it could not be read, for example without a quorum.
    pub membership: Option<Vec<Peer>>,
    /// Members that have raised NOSPACE, by their IDs in the cluster.
    pub out_of_space: Vec<u64>,
    /// The current revision. It is read only while a member is out of space.
    pub revision: Option<i64>,
    /// Whether etcd's authentication is on, or `None` if that is unknown. It is read only if the owner has ever made a
    /// request about it.
    pub auth: Option<bool>,
    /// The cluster's error, if it did not accept the control plane as root.
    pub refused: Option<String>,
    /// The endpoint.
    pub endpoint: ObservedEndpoint,
    /// Whether every member's metrics have been read since its creation, also by the Prometheus that the owner last
    /// chose.
    pub monitored: bool,
    /// Whether the instance has a backup policy.
    pub backup_policy: bool,
    /// Whether a backup of the instance exists. It is checked only while it is unknown whether the cluster ever formed.
    /// `None` if the storage did not respond.
    pub backed_up: Option<bool>,
    /// Whether the CORRUPT alarm is raised: members have different data, and none accepts writes.
    pub corrupt: bool,
    /// The key hashes of the serving members, by ordinal. They are read only while CORRUPT is raised.
    pub hashes: Vec<KeysHash>,
    /// The revisions of each pair of serving members. Empty if no comparison was due.
    pub comparisons: Vec<Comparison>,
    /// Whether a new member might replay the log from its start. Observed with `comparisons`.
    pub may_replay_log: bool,
    /// Whether the keys of members that differ are still being compared, which needs all of them.
    pub is_comparing_keys: bool,
    /// The result of a comparison of the members' users that has just finished.
    pub users: Option<UserCheck>,
    /// The cluster and member IDs in the members' data on disk, by ordinal. They are read only if they are not
    /// otherwise known, or contradict the record.
    pub identities: Vec<(u32, Identity)>,
    /// The members' own states, by ordinal. They are read only while no member serves.
    pub survivor_states: Vec<SurvivorState>,
    /// The crash-looping members whose database passed the last check, by ordinal.
    pub intact_databases: Vec<(u32, crate::recorded::salvage::DatabaseEnd)>,
    /// The read of the archive, once an automatic recovery has waited for it.
    pub archive: Option<Box<crate::observed::archive::ArchiveRead>>,
    /// The age and the cost of the history, if they are known and matter.
    pub budget: Option<Box<crate::observed::budget::ObservedBudget>>,
    /// Whether the runtime has marked the members as released.
    pub released: bool,
    /// The quarantined data of its members.
    pub quarantine: QuarantineFolder,
    /// The service's running time.
    pub running_time: crate::base::running_time::RunningTime,
    /// How the orchestrator's objects differ from the needed ones.
    pub drift: Option<Drift>,
    /// Members whose node is being drained, or whose pod is being evicted.
    pub draining: Vec<u32>,
    /// Deleted claims, changed addresses and the size of volumes.
    pub objects: ObservedObjects,
    /// The source of a migration.
    pub source: ObservedSource,
    /// The conclusions about sick members from this and earlier observations.
    pub signs: SicknessSigns,
}

/// Objects of an orchestrator that are missing, differ, or are not needed any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    /// Their kinds and names, with the orchestrator's error if it refused a change.
    pub objects: String,
    /// Whether a change can be tried now. After an attempt it backs off, so that it does not block other repairs.
    pub is_due: bool,
    /// Pods that cannot run or must be replaced.
    pub pods: PodDrift,
}

/// The part of a [`Drift`] that needs more than applying objects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodDrift {
    /// Why Kubernetes refuses an object or cannot run a trial pod. A person has to fix the cause.
    pub trouble: Option<String>,
    /// A member whose pod or claim Kubernetes refuses to create.
    pub refused_member: Option<u32>,
    /// A member with outdated pod settings or storage class. A trial pod has shown that the new ones work.
    pub replaceable: Option<u32>,
    /// A member that shares its node with another. A trial pod has shown that an emptier node can take it.
    pub crowded: Option<u32>,
    /// A member whose pod cannot start with its recorded resources, and may start with the desired ones.
    pub misfit: Option<u32>,
    /// A member whose node has not given its pod the desired resources.
    pub unresized: Option<u32>,
    /// A member whose pod gets no connections, because a sidecar is not ready.
    pub unready: Option<u32>,
}

/// The hash of a member's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeysHash {
    /// Its number within the instance.
    pub ordinal: u32,
    /// The hash of its keys up to `at`.
    pub hash: u32,
    /// The revision of the hash. All members were asked for the same one.
    pub at: i64,
    /// The revision up to which history was compacted in it.
    pub compact_revision: i64,
    /// The revision of its keys.
    pub revision: i64,
    /// Its applied index. Absent if that changed during the request, and for 3.3, which does not report it.
    pub applied_index: Option<u64>,
}

impl KeysHash {
    /// Whether both hashes cover the same revisions. Otherwise they differ even for equal data.
    fn is_comparable(&self, other: &Self) -> bool {
        (self.at, self.compact_revision) == (other.at, other.compact_revision)
    }

    /// Whether both members have the same keys. Equal hashes can hide different revisions. Those are compared only at
    /// the same applied index, because the members of a busy cluster are never read at the same moment.
    pub fn agrees_with(&self, other: &Self) -> bool {
        let same_place = self.applied_index.is_some() && self.applied_index == other.applied_index;
        self.is_comparable(other) && self.hash == other.hash && (!same_place || self.revision == other.revision)
    }

    /// Whether the members certainly have different keys.
    pub fn differs_from(&self, other: &Self) -> bool {
        self.is_comparable(other) && !self.agrees_with(other)
    }
}

/// The state of a member that cannot serve for lack of a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurvivorState {
    /// Its number within the instance.
    pub ordinal: u32,
    /// ID of its cluster.
    pub cluster_id: u64,
    /// Its own ID in the cluster.
    pub member_id: u64,
    /// Whether its process reported this. Otherwise it was read from its disk.
    pub answers: bool,
    /// Whether it has no vote.
    pub learner: bool,
    /// Whether it knows of a leader.
    pub led: bool,
    /// The last index of the log that it knows to be committed.
    pub index: u64,
    /// The revision of its keys.
    pub revision: i64,
    /// Its own view of the membership. Empty if that is unknown.
    pub peers: Vec<Peer>,
    /// The last entry in its WAL, if that was read.
    pub log_end: Option<LogEnd>,
}

/// A member's state as read from its files. The running process may be further ahead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberData {
    /// ID of its cluster.
    pub cluster_id: u64,
    /// Its own ID in the cluster.
    pub member_id: u64,
    /// The last index of the log that it knows to be committed.
    pub index: u64,
    /// The revision of its keys.
    pub revision: i64,
    /// Its own view of the membership, sorted by ID.
    pub peers: Vec<Peer>,
    /// The last entry in its WAL. Absent if the runtime cannot commit the log up to there.
    #[serde(default)]
    pub log_end: Option<LogEnd>,
}

impl MemberData {
    /// Whether the member has no vote, as far as it knows.
    pub fn is_learner(&self) -> bool {
        self.peers.iter().any(|peer| peer.id == self.member_id && peer.learner)
    }
}

/// A member as the cluster lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its ID, which is new each time it joins.
    pub id: u64,
    /// Its peer URLs, according to the list.
    pub urls: Vec<String>,
    /// Whether it has no vote.
    pub learner: bool,
    /// Whether it has ever started, and so published its name.
    pub started: bool,
}

/// An OOM kill that happened in a member's cgroup when the member exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OomKill {
    /// The member's memory limit. Without one it may share its cgroup, so the victim may have been another process.
    pub limit_bytes: Option<u64>,
}

/// A memory limit that is held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HeldLimit {
    /// The limit.
    pub limit_bytes: u64,
    /// The most memory that the member has used, if that is more than half of the limit.
    pub used_bytes: Option<u64>,
}

/// One observation of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct ObservedMember {
    /// Its number within the instance.
    pub ordinal: u32,
    /// Its process.
    pub process: Process,
    /// The reboot or shutdown that stopped its process, until it is started again.
    pub stopped_by: Option<HostStop>,
    /// Whether anything of it (data, certificates, logs) is left on disk.
    pub footprint: bool,
    /// Whether its data directory holds a member's data.
    pub data: Presence,
    /// The cluster token of its data, if a restore created that.
    pub restored: Option<String>,
    /// Whether an earlier release started it differently than this one would.
    pub outdated: bool,
    /// The [`crate::desired::instance::RunConfig::config_line`] of its last start. Absent if it was never started.
    pub started_with: Option<String>,
    /// The client URLs that it was last started with. `None` if an earlier release started it.
    pub advertised: Option<Vec<String>>,
    /// The Kubernetes node of its pod.
    pub node: Option<String>,
    /// Why a file beside its data could not be read. The facts from that file are then unknown too.
    pub doubt: Option<Doubt>,
    /// How its certificates compare with those in the store.
    pub presents: CertificateFileState,
    /// The result of its health check.
    pub health: Health,
    /// Bytes that its data takes on disk, as last measured.
    pub disk_bytes: u64,
    /// The space beside its database, if the runtime reports it.
    pub space: Option<DataSpace>,
    /// Why its CPU and memory limits are not enforced, if they were requested.
    pub unlimited: Option<String>,
    /// Its memory limit, while that is held back because it never applied and may be too low.
    pub held_memory_limit: Option<HeldLimit>,
    /// The OOM kill of its last process, also while the next one starts.
    pub oom_kill: Option<OomKill>,
    /// Whether none of the CAs that it was started with is still valid, so that it accepts neither clients nor peers.
    pub trusts_no_ca: bool,
    /// The cause of its exit, if its log names one.
    pub last_error: Option<String>,
    /// The damage that an offline check found in the files of a crash-looping member.
    pub bad_data: Option<String>,
    /// It is crash-looping after opening its data, and its log does not point to the host or the configuration.
    pub unexplained_crash: bool,
    /// Its process runs although its database file was deleted.
    pub lacks_database: bool,
    /// Evidence of what its process is doing; `None` if the runtime cannot measure that.
    pub liveness: Option<Liveness>,
    /// The measurement of its process just after a failed health check, if the runtime could take one.
    pub inspection: Option<Inspection>,
    /// The cause of the failed health check, according to that measurement.
    pub symptom: Option<Symptom>,
    /// Whether its disk has recently kept it waiting for seconds.
    pub has_stalled_disk: bool,
    /// The fatal error in its log, if that names a [cause on the host](crate::recorded::host_fault::HostCause).
    pub host_error: Option<String>,
    /// The system's error, if its file system made it exit.
    pub file_system_error: Option<String>,
    /// Its data directory, if the runtime reports that.
    pub directory: Option<String>,
    /// Its process's limit of open files, if the runtime reports that.
    pub file_limit: Option<u64>,
}

/// The file system that holds a member's database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataSpace {
    /// Bytes that can still be written.
    pub free_bytes: u64,
    /// Whether a failed defragmentation left temporary files.
    pub has_leftovers: bool,
}

/// State of a member's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Process {
    /// Never started, or removed.
    Absent,
    /// Running.
    Running,
    /// It could not be observed. The doubt in the member's `data` has the reason.
    Unknown,
    /// The process has exited.
    Exited {
        /// When that was seen.
        at: Timestamp,
        /// How many times in a row it exited soon after its start. It is 0 after a long run.
        quick_exits: u32,
    },
}

impl Process {
    /// Whether it is running or its state is unknown.
    pub fn may_run(self) -> bool {
        matches!(self, Self::Running | Self::Unknown)
    }
}

/// The result of a member's health check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// It was not checked, because it is not running.
    NotAsked,
    /// It failed the check with this error.
    NotServing(String),
    /// It served a linearizable read.
    Serving(Serving),
    /// It serves its clients, but refuses cetcd's login and so does not report its status.
    RefusesLogin {
        /// Whether it has no vote. Otherwise its response proves a quorum.
        learner: bool,
    },
}

/// The status that a serving member reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Serving {
    /// ID of its cluster.
    pub cluster_id: u64,
    /// Its own ID in the cluster.
    pub member_id: u64,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it has no vote.
    pub learner: bool,
    /// The version it runs, as etcd prints it: `3.5.16`.
    pub version: String,
    /// Size of its backend on disk, in bytes.
    pub database_bytes: u64,
    /// How much of that is in use, in bytes; the rest can be reclaimed by defragmentation.
    pub database_bytes_in_use: u64,
    /// The revision of its keys just before the read, so it may lag.
    pub revision: i64,
    /// Its progress in a downgrade.
    pub downgrade: DowngradeReadiness,
}

/// One observation of the endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedEndpoint {
    /// Whether it accepts connections at the recorded address.
    pub serving: bool,
    /// Why it does not, if that is known.
    pub trouble: Option<String>,
    /// The open connections and their limit, if that is nearly reached or connections were recently refused.
    pub crowded: Option<(u64, u64)>,
    /// The open connections and their limit, if they are too many for a warning to clear.
    pub busy: Option<(u64, u64)>,
    /// The limit of open files, if connections were recently refused because of it.
    pub reached_file_limit: Option<u64>,
    /// Whether its route still exists.
    pub routed: bool,
    /// The members that it passes connections to.
    pub backends: Vec<SocketAddr>,
    /// The backends that get a new connection only if no other accepts it. `None` if the endpoint cannot do that.
    pub avoided: Option<Vec<SocketAddr>>,
    /// Members that it no longer passes new connections to and that still have clients.
    pub draining: Vec<SocketAddr>,
    /// The state of its public address.
    pub public: Option<ObservedPublic>,
    /// Its ports that lead to one member each.
    pub member_ports: ObservedPorts,
    /// The last of [`IssuedCertificates::revocations`] for which it has closed all earlier connections. Absent if it
    /// does not report that.
    pub revocations: Option<u64>,
    /// Its [`Cutoff::batches`](crate::recorded::old_connections::Cutoff::batches), if it reports `revocations`.
    pub batches: u32,
}

/// One observation of the public address of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedPublic {
    /// Its desired state.
    pub route: PublicRoute,
    /// Whether it accepts connections according to that route.
    pub serving: bool,
    /// Why it does not, if the endpoint reported that.
    pub error: Option<String>,
}

impl Observed {
    /// The highest revision of the members that serve.
    pub fn highest_revision(&self) -> Option<i64> {
        self.members.iter().filter_map(|member| Some(member.serving()?.revision)).max()
    }

    /// The observation of member `ordinal`.
    pub fn member(&self, ordinal: u32) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.ordinal == ordinal)
    }

    /// Whether every member serves.
    pub fn all_serve(&self) -> bool {
        self.members.iter().all(|member| member.serving().is_some())
    }

    /// Whether members need a restart because an earlier release started them, or let their peers trust the client CA.
    ///
    /// Other instances wait for such a restart, so it does not count if it cannot happen now. The trusted CAs cannot
    /// change during a rotation's overlap. A member that still serves although its data is gone must wait for an
    /// operator.
    pub fn any_outdated(&self) -> bool {
        if self.members.iter().any(|member| member.serving().is_some() && member.data.is_absent()) {
            return false;
        }
        let can_part = self.issued.peers_trust_clients && self.issued.handover != RotationStage::Overlap;
        can_part || self.members.iter().any(|member| member.outdated)
    }
}

impl ObservedMember {
    /// The observation of a member that does not exist.
    pub fn absent(ordinal: u32) -> Self {
        Self {
            ordinal,
            process: Process::Absent,
            stopped_by: None,
            footprint: false,
            data: Presence::Absent,
            restored: None,
            outdated: false,
            advertised: None,
            node: None,
            started_with: None,
            doubt: None,
            presents: CertificateFileState::Same,
            health: Health::NotAsked,
            disk_bytes: 0,
            space: None,
            unlimited: None,
            held_memory_limit: None,
            oom_kill: None,
            trusts_no_ca: false,
            last_error: None,
            bad_data: None,
            unexplained_crash: false,
            lacks_database: false,
            liveness: None,
            inspection: None,
            symptom: None,
            has_stalled_disk: false,
            host_error: None,
            file_system_error: None,
            directory: None,
            file_limit: None,
        }
    }

    /// Its status, if it serves.
    pub fn serving(&self) -> Option<&Serving> {
        match &self.health {
            Health::Serving(serving) => Some(serving),
            Health::NotAsked | Health::NotServing(_) | Health::RefusesLogin { .. } => None,
        }
    }

    /// Whether it serves as a voter or a learner, even if it refuses cetcd's login.
    pub fn serves_reads(&self) -> bool {
        matches!(self.health, Health::Serving(_) | Health::RefusesLogin { .. })
    }

    /// Whether it serves as a voter, and refuses cetcd's login.
    pub fn is_refusing_voter(&self) -> bool {
        self.health == Health::RefusesLogin { learner: false }
    }

    /// Whether its process exists and is known to have stopped running.
    pub fn is_frozen(&self) -> bool {
        self.liveness.is_some_and(Liveness::is_frozen)
    }

    /// Whether it has failed this health check only because it has too much work.
    pub fn is_overloaded(&self) -> bool {
        self.symptom.is_some_and(Symptom::is_overload)
    }

    /// Whether its pod is being deleted. It may still serve, but no decision can count on that.
    pub fn is_terminating(&self) -> bool {
        matches!(self.data, Presence::Unknown(Doubt::Terminating { .. }))
    }

    /// Whether it serves as the leader.
    pub fn leads(&self) -> bool {
        self.serving().is_some_and(|serving| serving.leader)
    }

    /// Why something about it is unknown. A doubt about its data comes first.
    pub fn doubt(&self) -> Option<&Doubt> {
        self.data.doubt().or(self.doubt.as_ref())
    }
}

impl Defragmenting {
    /// Whether it may still be running. Without a job, a member that responds has finished.
    pub fn may_still_run(&self, observed: &Observed, now: Timestamp) -> bool {
        let has_job = observed.defragmenting_member() == Some(self.ordinal);
        let member = observed.member(self.ordinal).filter(|member| member.process.may_run());
        member.is_some_and(|member| has_job || !member.serves_reads())
            && !has_elapsed(self.since, Self::MAX_DURATION, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    #[test]
    fn no_instance_waits_for_one_whose_restart_waits_for_a_person() {
        let serving = Serving {
            cluster_id: 1,
            member_id: 1,
            leader: true,
            learner: false,
            version: "3.5.16".to_owned(),
            database_bytes: 0,
            database_bytes_in_use: 0,
            revision: 1,
            downgrade: crate::recorded::downgrade::DowngradeReadiness::default(),
        };
        let member = ObservedMember {
            outdated: true,
            health: Health::Serving(serving),
            ..testing::observed_member(0, Process::Running)
        };
        let mut observed = Observed { members: vec![member], ..Observed::default() };
        assert!(observed.any_outdated());
        observed.members[0].data = Presence::Absent;
        assert!(!observed.any_outdated(), "its process is all that is left of its data");
    }
}
