//! The status that the controller has recorded for an instance. The API only reads it.

mod defragmenting;
mod halt;
mod restore;
mod restored_auth;
mod retirement;
mod times;
mod upgrade;

use std::net::SocketAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    defragmenting::Defragmenting,
    halt::{Halt, Lack},
    restore::{Founder, LateWrites, Preparation, ReplacedData, RestoreState, Restored, Restoring},
    retirement::Retirement,
    upgrade::{FailedUpgrade, UpgradeSnapshot, UpgradeState},
};
use crate::{
    EtcdVersion, Instance, InstanceId,
    base::clock::Boot,
    desired::{
        instance::{Restore, RunConfig, Spec},
        migration::options::Exposed,
    },
    recorded::{
        alarms::RaisedAlarms,
        divergence::{Difference, UserCheck},
        external::ExternalStatus,
        failures::Failures,
        hibernation::Hibernation,
        host_fault::HostFault,
        internet::PublicAddress,
        interruptions::Interruptions,
        lineage::{Branch, detection::History},
        member_ports::MemberPorts,
        membership::{Identity, Stranger},
        migration::MigrationStatus,
        objects::ObjectsStatus,
        old_connections::OldConnections,
        operation::OperationProgress,
        planned_stop::PlannedStop,
        quarantine::Quarantined,
        recovery::{QuorumState, Recovered},
        sickness::Sickness,
    },
    report::{
        activity::Activity,
        condition::{self, Condition, ConditionKind},
        reason::{Fact, Reason},
    },
};

/// The controller's persistent knowledge of an instance. There is one record for each, which only the controller
/// writes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Status {
    /// The phase that the API shows.
    pub phase: Phase,
    /// The last generation that the instance has converged on; 0 before the first.
    pub observed_generation: u64,
    /// The token of the cluster's first start. Empty before placement. It is never reused for a second cluster.
    pub cluster_token: String,
    /// The revision of the keys at the last restore, or 0. No later restore begins lower, because watches would miss
    /// the writes that follow.
    #[serde(default)]
    pub revision: i64,
    /// The cluster's ID, recorded once when the first member served. From then on, no member starts as `new`.
    pub cluster_id: Option<u64>,
    /// Whether the store was restored from a copy without a cluster ID for this instance. A cluster may have formed and
    /// served since that copy was made. It is reset once an ID is recorded.
    #[serde(default)]
    pub may_have_formed: bool,
    /// Where clients connect.
    pub endpoint: Option<SocketAddr>,
    /// The public address, while public access is on and shortly afterwards.
    #[serde(default)]
    pub public: Option<PublicAddress>,
    /// The endpoint's ports that lead to one member each.
    #[serde(default, skip_serializing_if = "MemberPorts::is_empty")]
    pub member_ports: MemberPorts,
    /// On Kubernetes: the cluster's DNS domain for the server certificates, unless it is the default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_domain: Option<String>,
    /// Every member that is or may be running, by ordinal. A record is written before the member is started.
    pub members: Vec<MemberRecord>,
    /// The members of an external cluster. They are never in `members`, so no action on hosted members can address them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalStatus>,
    /// The revisions that the cluster has reached. During a migration, those of its source.
    #[serde(default, skip_serializing_if = "History::is_empty")]
    pub history: History,
    /// The branch that began with the last [fork](crate::recorded::lineage::ForkReason). Read it with
    /// [`Status::branch`].
    #[serde(rename = "branch", default, skip_serializing_if = "Option::is_none")]
    pub recorded_branch: Option<Box<Branch>>,
    /// The IDs of the clusters that restores have replaced, newest first. Earlier releases did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_clusters: Vec<u64>,
    /// The result of the last check for v2 data. Only attached and migrated clusters are checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub v2_data: Option<crate::recorded::v2::V2Data>,
    /// The latest migration from an attached cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<MigrationStatus>,
    /// No new member has a lower ordinal. It is raised if a member that left may have leftovers under its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_ordinal: Option<u32>,
    /// The state of its Kubernetes objects.
    #[serde(default, skip_serializing_if = "ObjectsStatus::is_empty")]
    pub objects: ObjectsStatus,
    /// The progress of the last upgrade.
    #[serde(flatten)]
    pub upgrade: UpgradeState,
    /// Whether etcd's downgrade mode may be on. Members of 3.5 do not report it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub downgrade_enabled: bool,
    /// The steps taken for members that are out of space. `None` if no member is.
    #[serde(default)]
    pub relief: Option<Relief>,
    /// The last attempt to trim the history before space ran out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trimmed: Option<crate::recorded::trim::Trimmed>,
    /// The ages of the revisions, and the compactions by the history budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_budget: Option<Box<crate::recorded::ledger::Ledger>>,
    /// The root password that was last applied to the cluster, if any.
    #[serde(default)]
    pub root_password: Option<AppliedPassword>,
    /// The last generation whose desired state of etcd's authentication was applied, or may have been. It is 0 if cetcd
    /// has never managed authentication.
    #[serde(default)]
    pub auth_settled_for: u64,
    /// When the metrics of all members had first been read.
    pub monitored_at: Option<Timestamp>,
    /// The Prometheus that was last requested and then seen to scrape every member, if any.
    #[serde(default)]
    pub monitored_by: Option<String>,
    /// The progress of its CA rotation.
    #[serde(default)]
    pub rotation: Rotation,
    /// How many certificate revocations are in force: members refuse those certificates, and earlier connections were
    /// closed.
    #[serde(default)]
    pub revocations: u64,
    /// How many revocations the members enforce, recorded only if the endpoint cannot close connections, such as a plain
    /// Kubernetes Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_revocations: Option<u64>,
    /// The client connections from before access was narrowed.
    #[serde(default, skip_serializing_if = "OldConnections::is_empty")]
    pub old_connections: Box<OldConnections>,
    /// The instance's current conditions.
    #[serde(deserialize_with = "condition::known")]
    pub conditions: Vec<Condition>,
    /// The failures that no retry has disproved yet.
    #[serde(default, skip_serializing_if = "Failures::is_empty")]
    pub failures: Box<Failures>,
    /// The latest series of faults that interrupted a member or the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interruptions: Option<Box<Interruptions>>,
    /// When a member was last defragmented. It is written before the defragmentation, or after it if the cluster is
    /// attached.
    #[serde(default)]
    pub defragmented_at: Option<Timestamp>,
    /// The defragmentation that may be running. It is recorded because etcd continues it when its job is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defragmenting: Option<Defragmenting>,
    /// The latest automatic defragmentation of an attached cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upkeep: Option<Box<crate::recorded::upkeep::Upkeep>>,
    /// Whether the cluster has a quorum, and whether a recovery is running if it has none.
    #[serde(flatten)]
    pub quorum: QuorumState,
    /// While no member serves: the databases of members that cannot start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intact_databases: Vec<crate::recorded::salvage::IntactDatabase>,
    /// The last forced recovery that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_recovery: Option<Box<crate::recorded::recovery::FailedRecovery>>,
    /// The last forced recovery that finished.
    #[serde(default)]
    pub recovered: Option<Recovered>,
    /// The restore that is under way, or was refused.
    #[serde(flatten)]
    pub restore: RestoreState,
    /// The last restore that finished. A recovery's bump replaces the data too, so it updates the time.
    #[serde(default)]
    pub restored: Option<Restored>,
    /// The latest restores that replaced the instance's data, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past_restores: Vec<crate::recorded::past_restores::PastRestore>,
    /// The last restore whose data was seen to have authentication on, if that was expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_seen_after: Option<String>,
    /// Whether authentication was on when it was last observed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auth_was_on: bool,
    /// What the owner has to know about the last restore that finished.
    #[serde(default, skip_serializing_if = "Reason::is_empty")]
    pub restore_notes: Reason,
    /// Why the instance has no cluster to run. Read it with [`Status::current_halt`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
    /// Members that somebody added to the cluster by hand and that never started.
    #[serde(default)]
    pub strangers: Vec<Stranger>,
    /// The faults of members that still run, and the remedies for them.
    #[serde(default, skip_serializing_if = "Sickness::is_empty")]
    pub sickness: Box<Sickness>,
    /// Members whose revisions differ at the same applied index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Difference>,
    /// etcd's alarms, as they were last read.
    #[serde(default, skip_serializing_if = "RaisedAlarms::is_empty")]
    pub alarms: RaisedAlarms,
    /// How often members that differed were made equal again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_repairs: Option<u32>,
    /// The comparison of the members' users after an upgrade.
    #[serde(default, skip_serializing_if = "UserCheck::is_empty")]
    pub users: UserCheck,
    /// The quarantined data of members.
    #[serde(default)]
    pub quarantined: Vec<Quarantined>,
    /// A Raft index from after root's password was last applied. A backup from that index on has the password, or one that
    /// somebody has set since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root_password_index: Option<u64>,
    /// Since when clients are refused because the instance's prepaid period has expired. `None` if they are admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolated_since: Option<Timestamp>,
    /// The running time from which that isolation counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolated_running_since: Option<crate::base::running_time::RunningTime>,
    /// The progress of a hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernation: Option<Hibernation>,
    /// The name of the snapshot that was taken for the hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_backup: Option<String>,
    /// The highest revision on the members' disks after they stopped for the hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_revision: Option<i64>,
    /// The progress of a deletion that keeps the data. Read it with [`crate::desired::deletion::Deletion::progress`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Box<crate::recorded::deletion::DeletionProgress>>,
    /// When the last hibernation ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub woken_at: Option<Timestamp>,
    /// The current work or wait, if it takes more than a moment.
    #[serde(default)]
    pub activity: Option<Activity>,
    /// Whether the members are being restarted because a new release starts them differently.
    #[serde(default)]
    pub refreshing: bool,
    /// The progress of the operation that a person has requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationProgress>,
    /// The number of the next event: how many the controller has written.
    #[serde(default)]
    pub next_event: u64,
    /// The clock that the times in this record refer to. `None` until it was first compared.
    #[serde(default)]
    pub clock: Option<Boot>,
}

/// The steps taken for members that are out of space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relief {
    /// The revision that the history was compacted to. More space can be freed only after later writes. It is 0 if no
    /// compaction has succeeded.
    pub revision: i64,
    /// The time of the last step: that compaction, a defragmentation or a failed attempt.
    pub at: Timestamp,
    /// The members that were defragmented since the compaction.
    pub defragmented: Vec<u32>,
    /// The duration of the longest of those defragmentations, in seconds. Its member did not respond for that long.
    #[serde(default)]
    pub longest: u32,
    /// The number of failed attempts since the last successful defragmentation.
    #[serde(default)]
    pub failures: u32,
}

/// The controller's record of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// Its number within the instance. It is reused only once nothing of this member is left.
    pub ordinal: u32,
    /// Its subnet.
    pub subnet_id: String,
    /// The configuration to start it with. A new one is written just before the member is stopped for the change, so
    /// that a member that crashes earlier comes back unchanged.
    pub run: RunConfig,
    /// Its zone, for example `ap-guangzhou-1`.
    pub zone: String,
    /// Where it serves clients.
    pub client: SocketAddr,
    /// Where it serves peers.
    pub peer: SocketAddr,
    /// The cluster and member IDs of its data, or of the data that it will start with. `None` until it has served.
    #[serde(default)]
    pub identity: Option<Identity>,
    /// The phase that the API shows.
    pub phase: MemberPhase,
    /// The version that it was last seen to run, as etcd prints it.
    pub version: Option<String>,
    /// A time at which it was seen to serve, so that it had every write acknowledged before. It is written only with
    /// other changes of the record, so the member may have served later.
    #[serde(default)]
    pub served_at: Option<Timestamp>,
    /// Since when its process has been running but unresponsive: it does not serve while others do, or it does not
    /// respond at all while none serves.
    #[serde(default, rename = "silent_since")]
    pub unresponsive_since: Option<Timestamp>,
    /// When cetcd stopped it for a planned restart. Written before the stop, and cleared once it has run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_healthy_at: Option<Timestamp>,
    /// Why it is out of service, if that is routine maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_stop: Option<PlannedStop>,
    /// The fault of its host that keeps it from starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_fault: Option<Box<HostFault>>,
    /// Its previous version, until it has served with the new one.
    #[serde(default)]
    pub moved_from: Option<EtcdVersion>,
    /// Whether it is being added directly as a voter, because etcd 3.3 has no learners. Until it runs, the cluster may
    /// have no quorum and cannot return its member list. This is written before it is added.
    #[serde(default)]
    pub adding: bool,
    /// How often it was restarted for being unresponsive since it last served.
    #[serde(default, rename = "woken")]
    pub restarted_unresponsive: u32,
    /// How often its data was quarantined recently, because it was damaged or differed from the others'.
    #[serde(default)]
    pub replaced: Option<Replaced>,
    /// Whether it serves its metrics at [`METRICS_SOCKET`](crate::effects::member::METRICS_SOCKET). A member that does
    /// not is too old to be supported, and reads no revocation list either.
    #[serde(default)]
    pub metrics_socket: bool,
    /// It is being replaced, for example because its machine is lost. It fills no place any more, even if it serves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retired: bool,
    /// The place in another subnet that the member fills.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stand_in: Option<crate::recorded::status::StandIn>,
    /// The Kubernetes node that it was last seen on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// During a migration: the address at which the source reaches it, if that is not `peer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposed: Option<Exposed>,
}

/// How often data was discarded and rebuilt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    /// The number of times.
    pub times: u32,
    /// The last time.
    pub last: Timestamp,
}

/// Identifies the password that the root user has in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedPassword {
    /// The cluster's ID. A cluster that was restored from a snapshot has the password of that time, so no password
    /// counts as applied to it.
    pub cluster_id: u64,
    /// The password's generation ([`crate::desired::instance::Auth::password_generation`]).
    pub generation: u64,
}

/// The progress of a CA rotation. It is written in the transactions that change the certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rotation {
    /// Identifies the CAs that members must trust. It rises when a CA is added or removed, so it is even with one CA
    /// and odd with two.
    pub trust: u32,
    /// The last of [`crate::desired::instance::CredentialsSpec::rotations`] that was begun.
    pub begun: u32,
    /// When the new credentials became valid everywhere. It is set while the old ones are still valid too.
    pub overlap_since: Option<Timestamp>,
    /// The value of `trust` when the instance last converged.
    pub settled: u32,
    /// Whether nobody requested the rotation that is in progress.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
    /// The overlap of the last automatic rotation, while it lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retirement: Option<Retirement>,
}

/// Status of an instance in the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Being created.
    #[default]
    Creating,
    /// All is well.
    Running,
    /// A member or the endpoint is missing.
    Abnormal,
    /// Its configuration or attributes are being changed.
    Updating,
    /// Members are being added, moved or removed.
    Resizing,
    /// Members are being moved to another version.
    Upgrading,
    /// Its data is being replaced with a snapshot.
    Restoring,
    /// Clients are refused because its prepaid period has expired. Never recorded, because earlier releases could not
    /// read the record.
    #[serde(skip)]
    Isolated,
    /// All members are stopped on request. Never recorded, for the same reason.
    #[serde(skip)]
    Hibernated,
    /// Being deleted.
    Deleting,
}

impl Phase {
    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Creating => "creating",
            Self::Running => "running",
            Self::Abnormal => "abnormal",
            Self::Updating => "updating",
            Self::Resizing => "resizing",
            Self::Upgrading => "upgrading",
            Self::Restoring => "restoring",
            Self::Isolated => "isolated",
            Self::Hibernated => "hibernated",
            Self::Deleting => "deleting",
        }
    }
}

/// Status of a member in the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum MemberPhase {
    /// Not started yet, or still starting.
    #[default]
    Pending,
    /// Serves linearizable reads.
    Running,
    /// Takes part without a vote.
    Learner,
    /// Runs without serving.
    Unhealthy,
    /// Its process has exited.
    Stopped,
}

impl MemberPhase {
    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Learner => "Learner",
            Self::Unhealthy => "Unhealthy",
            Self::Stopped => "Stopped",
        }
    }
}

impl MemberRecord {
    /// The record of a member that was placed but has not started yet.
    pub fn new_pending(ordinal: u32, subnet_id: String, zone: String, run: RunConfig, at: [SocketAddr; 2]) -> Self {
        let [client, peer] = at;
        Self {
            ordinal,
            subnet_id,
            run,
            zone,
            client,
            peer,
            identity: None,
            phase: MemberPhase::Pending,
            version: None,
            served_at: None,
            unresponsive_since: None,
            stopped_healthy_at: None,
            planned_stop: None,
            host_fault: None,
            moved_from: None,
            adding: false,
            restarted_unresponsive: 0,
            replaced: None,
            metrics_socket: true,
            retired: false,
            stand_in: None,
            node: None,
            exposed: None,
        }
    }

    /// The URL at which its peers must reach it.
    pub fn peer_url(&self) -> String {
        self.exposed.map_or_else(|| self.own_peer_url(), |exposed| exposed.url())
    }

    /// Its peer URL outside a migration.
    pub fn own_peer_url(&self) -> String {
        format!("https://{}", self.peer)
    }

    /// The addresses that are reserved for it.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> + use<> {
        [self.client, self.peer].into_iter().chain(self.exposed.into_iter().flat_map(Exposed::addresses))
    }

    /// Whether `urls` consists of its peer URL alone, as its entry in the member list should.
    pub fn has_only_own_peer_url(&self, urls: &[String]) -> bool {
        matches!(urls, [url] if self.has_peer_url(url))
    }

    /// Whether `url` is one of its peer URLs.
    pub fn has_peer_url(&self, url: &str) -> bool {
        let address: Option<SocketAddr> = url.strip_prefix("https://").and_then(|address| address.parse().ok());
        address == Some(self.peer) || self.exposed.is_some_and(|exposed| url == exposed.url())
    }
}

impl Status {
    /// Returns why members run without their CPU and memory limits, if any do.
    pub fn unenforced_limits(&self) -> Option<&Reason> {
        let condition = self.conditions.iter().find(|one| one.kind == ConditionKind::ResourcesLimited)?;
        (!condition.holds).then_some(&condition.reason)
    }

    /// Whether a memory limit is held back, because it never applied and may be too low.
    pub fn holds_memory_limit(&self) -> bool {
        let mut facts = self.unenforced_limits().into_iter().flat_map(Reason::facts);
        facts.any(|fact| matches!(fact, Fact::MemoryLimitHeld { .. } | Fact::MemoryLimitTooLow { .. }))
    }

    /// How many revocations the members enforce for new connections.
    pub fn enforced_revocations(&self) -> u64 {
        self.revocations.max(self.member_revocations.unwrap_or_default())
    }

    /// The record of this restore. `None` if it has not begun.
    pub fn started_restore_record(&self, restore: &Restore) -> Option<&Restoring> {
        self.restore.in_progress().filter(|restoring| restoring.id == restore.id)
    }

    /// The restore that was requested and has neither finished nor been refused.
    pub fn pending_restore<'a>(&self, instance: &'a Instance) -> Option<&'a Restore> {
        let wanted = instance.spec.requests.restore.as_ref()?;
        let done = self.restored.as_ref().is_some_and(|done| done.id == wanted.id);
        let refused = matches!(&self.restore, RestoreState::Refused(id) if *id == wanted.id);
        (!done && !refused).then_some(wanted)
    }

    /// The last upgrade, if it was abandoned.
    pub fn abandoned_upgrade(&self, spec: &Spec) -> Option<&FailedUpgrade> {
        let UpgradeState::Abandoned(failed) = &self.upgrade else { return None };
        (failed.upgrade == spec.requests.upgrades && failed.version == spec.cluster.version).then_some(failed)
    }

    /// Whether the snapshot for the requested upgrade has been taken. One from an earlier, cancelled upgrade to the
    /// same version does not count, because it lacks the writes since then.
    pub fn has_upgrade_snapshot(&self, spec: &Spec) -> bool {
        let UpgradeState::Secured(taken) = &self.upgrade else { return false };
        taken.version == spec.cluster.version && taken.upgrade == spec.requests.upgrades
    }

    /// The version that every member must run: the desired one, unless the upgrade to it was rolled back. For an
    /// external cluster, the oldest version that its members run.
    pub fn version<'a>(&'a self, spec: &'a Spec) -> &'a EtcdVersion {
        let went_back = self.abandoned_upgrade(spec).and_then(|failed| failed.back_to.as_ref());
        went_back.or_else(|| self.external.as_ref()?.version()).unwrap_or(&spec.cluster.version)
    }

    /// Whether any member was started before the last change of the CAs that members trust.
    pub fn any_member_trusts_outdated_cas(&self) -> bool {
        self.members.iter().any(|member| member.run.trust < self.rotation.trust)
    }

    /// The configuration that every member must run with according to `spec`.
    pub fn run_config(&self, spec: &Spec) -> RunConfig {
        let mut run = RunConfig { version: self.version(spec).clone(), ..spec.run_config(self.rotation.trust) };
        // The quota must not outgrow volumes that cannot be expanded.
        if self.objects.expansion_refusal(spec).is_some() {
            let in_use = self.members.iter().map(|member| member.run.quota_bytes).max();
            run.quota_bytes = in_use.map_or(run.quota_bytes, |bytes| bytes.min(run.quota_bytes));
        }
        run
    }

    /// The record of member `ordinal`.
    pub fn member(&self, ordinal: u32) -> Option<&MemberRecord> {
        self.members.iter().find(|member| member.ordinal == ordinal)
    }

    /// The value of `initial-cluster` for the members that `belong` selects: each one's name and peer URL.
    pub fn initial_cluster(&self, id: &InstanceId, belong: impl Fn(&MemberRecord) -> bool) -> String {
        let members = self.members.iter().filter(|member| belong(member));
        let peers: Vec<String> = members.map(|m| format!("{}={}", id.member_name(m.ordinal), m.peer_url())).collect();
        peers.join(",")
    }
}

/// The place in another subnet that a member took over from one on a cordoned node.
///
/// It applies only to one size and list of subnets. With any other, the member counts for its own subnet, so that a cluster
/// that grows is spread evenly.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandIn {
    /// The subnet whose place the member fills.
    pub subnet_id: String,
    /// The size that this applies to.
    pub size: u8,
    /// The subnets that this applies to.
    pub subnet_ids: Vec<String>,
}
