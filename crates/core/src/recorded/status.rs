//! What the controller recorded of an instance. The API only reads it.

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
    restore::{Founder, Preparation, RestoreState, Restored, Restoring},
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
        divergence::{Difference, UserCheck},
        external::ExternalStatus,
        hibernation::Hibernation,
        internet::PublicAddress,
        lineage::{Branch, detection::History},
        member_ports::MemberPorts,
        membership::{Identity, Stranger},
        migration::MigrationStatus,
        objects::ObjectsStatus,
        operation::OperationProgress,
        planned_stop::PlannedStop,
        quarantine::Quarantined,
        recovery::{QuorumState, Recovered},
        sickness::Sickness,
    },
    report::{
        activity::Activity,
        condition::{self, Condition, ConditionKind},
        reason::Reason,
    },
};

/// What the controller knows and must not forget, one record an instance, written only by the controller.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// What the API shows.
    pub phase: Phase,
    /// The last generation that the instance has converged on; 0 before the first.
    pub observed_generation: u64,
    /// The token of the cluster's first start; empty before placement. Never used for a second cluster.
    pub cluster_token: String,
    /// The revision of the keys when the cluster was last restored; 0 before. No later restore begins lower: a
    /// watch would miss what follows.
    #[serde(default)]
    pub revision: i64,
    /// The cluster's ID, latched when the first member served. From then on no member starts as `new`.
    pub cluster_id: Option<u64>,
    /// The store was restored from a copy that has no cluster ID of this instance: a cluster may have formed since the copy
    /// was made, and served. False again once an ID is latched.
    #[serde(default)]
    pub may_have_formed: bool,
    /// Where clients connect.
    pub endpoint: Option<SocketAddr>,
    /// Where else clients connect, while the instance is, or was a moment ago, open to the public.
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
    /// The branch that began with the last [fork](crate::recorded::lineage::Fork). Read it with [`Status::branch`].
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
    /// No new member has a lower ordinal. It is raised where something of a member that left may remain under its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_ordinal: Option<u32>,
    /// The state of its Kubernetes objects.
    #[serde(default, skip_serializing_if = "ObjectsStatus::is_empty")]
    pub objects: ObjectsStatus,
    /// How far the last upgrade came.
    #[serde(flatten)]
    pub upgrade: UpgradeState,
    /// Whether etcd's downgrade mode may be on. Members of 3.5 do not report it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub downgrade_enabled: bool,
    /// What was done about members that are out of space; absent where none is.
    #[serde(default)]
    pub relief: Option<Relief>,
    /// The last attempt to trim the history before space ran out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trimmed: Option<crate::recorded::trim::Trimmed>,
    /// The ages of the revisions, and the compactions by the history budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_budget: Option<Box<crate::recorded::ledger::Ledger>>,
    /// The password of root that the cluster was last given; absent before the first.
    #[serde(default)]
    pub root_password: Option<AppliedPassword>,
    /// The last generation whose desired state of etcd's authentication was applied, or may have been; 0 where it was never
    /// managed.
    #[serde(default)]
    pub auth_settled_for: u64,
    /// When every member's metrics had first been read; absent before.
    pub monitored_at: Option<Timestamp>,
    /// The Prometheus that every member was seen to be read by, when one was last wanted; absent where none was.
    #[serde(default)]
    pub monitored_by: Option<String>,
    /// How far the change of its CA is.
    #[serde(default)]
    pub rotation: Rotation,
    /// How many revocations of certificates are in force: members refuse clients that present one, and connections from
    /// before were ended.
    #[serde(default)]
    pub revocations: u64,
    /// How many revocations the members enforce, recorded only if the endpoint cannot close connections, such as a plain
    /// Kubernetes Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_revocations: Option<u64>,
    /// What is true of the instance now.
    #[serde(deserialize_with = "condition::known")]
    pub conditions: Vec<Condition>,
    /// When a member was last defragmented; written before it is.
    #[serde(default)]
    pub defragmented_at: Option<Timestamp>,
    /// The defragmentation that may be running. It is recorded because etcd continues it when its job is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defragmenting: Option<Defragmenting>,
    /// Whether the cluster has a quorum, and what is being done where it has none.
    #[serde(flatten)]
    pub quorum: QuorumState,
    /// While no member serves: the databases of members that cannot start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intact_databases: Vec<crate::recorded::salvage::IntactDatabase>,
    /// The last forced recovery that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_recovery: Option<Box<crate::recorded::recovery::FailedRecovery>>,
    /// The last recovery by force that has ended.
    #[serde(default)]
    pub recovered: Option<Recovered>,
    /// The restore that is under way, or was refused.
    #[serde(flatten)]
    pub restore: RestoreState,
    /// The last restore that was done.
    #[serde(default)]
    pub restored: Option<Restored>,
    /// The last restore whose data was seen to have authentication on, if that was expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_seen_after: Option<String>,
    /// Why the instance has no cluster to run. Read it with [`Status::halted`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
    /// Members that a person added to the cluster and that never started.
    #[serde(default)]
    pub strangers: Vec<Stranger>,
    /// The faults of members that still run, and the remedies for them.
    #[serde(default, skip_serializing_if = "Sickness::is_empty")]
    pub sickness: Box<Sickness>,
    /// Members whose revisions differ at the same applied index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Difference>,
    /// How often members that differed were made equal again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_repairs: Option<u32>,
    /// The comparison of the members' users after an upgrade.
    #[serde(default, skip_serializing_if = "UserCheck::is_empty")]
    pub users: UserCheck,
    /// Data of members that nothing starts from any more.
    #[serde(default)]
    pub quarantined: Vec<Quarantined>,
    /// Since when clients are not let in because its lease has ended; absent where they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolated_since: Option<Timestamp>,
    /// The progress of a hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernation: Option<Hibernation>,
    /// The name of the snapshot that was taken for the hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_backup: Option<String>,
    /// The highest revision on the members' disks after they stopped for the hibernation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_revision: Option<i64>,
    /// When the last hibernation ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub woken_at: Option<Timestamp>,
    /// What is being done or waited for, where that takes more than a moment.
    #[serde(default)]
    pub activity: Option<Activity>,
    /// Its members are being restarted since a new release starts them otherwise.
    #[serde(default)]
    pub refreshing: bool,
    /// How far the operation is that a person asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationProgress>,
    /// The number of the next event: how many the controller has written.
    #[serde(default)]
    pub next_event: u64,
    /// The clock that times in this record were taken by; absent before anything was compared with it.
    #[serde(default)]
    pub clock: Option<Boot>,
}

/// What was done about members that are out of space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relief {
    /// The revision that history was compacted to: more can be freed only once the keys are at a later one. 0 where that
    /// never succeeded.
    pub revision: i64,
    /// When that was, or when a member was last defragmented since, or when the last try failed.
    pub at: Timestamp,
    /// The members that were defragmented since the compaction.
    pub defragmented: Vec<u32>,
    /// How many seconds the longest of those took: its member did not answer for so long.
    #[serde(default)]
    pub longest: u32,
    /// How many tries have failed since one was last defragmented.
    #[serde(default)]
    pub failures: u32,
}

/// A member as the controller intends it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// Its number within the instance; given to another only once nothing of this one is left.
    pub ordinal: u32,
    /// Its subnet.
    pub subnet_id: String,
    /// What it is to be started with. Written before the member is stopped for it, so that a member that dies on
    /// its own comes back as it was.
    pub run: RunConfig,
    /// Its zone, for example `ap-guangzhou-1`.
    pub zone: String,
    /// Where it serves clients.
    pub client: SocketAddr,
    /// Where it serves peers.
    pub peer: SocketAddr,
    /// Whose data it has, or is to begin with: this is what it is known by in the cluster. Absent before it served.
    #[serde(default)]
    pub identity: Option<Identity>,
    /// What the API shows of it.
    pub phase: MemberPhase,
    /// The version that it was last seen to run, as etcd prints it.
    pub version: Option<String>,
    /// It was seen to serve then, so that it held all that had been acknowledged before. Written with changes of the
    /// record, not with each observation: it may have served later.
    #[serde(default)]
    pub served_at: Option<Timestamp>,
    /// Since when its process runs and says nothing that it should: it does not serve while others do, or does not answer
    /// at all while none does.
    #[serde(default, rename = "silent_since")]
    pub unresponsive_since: Option<Timestamp>,
    /// When cetcd stopped it for a planned restart. Written before the stop, and cleared once it has run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_healthy_at: Option<Timestamp>,
    /// Why it is out of service, if that is routine maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_stop: Option<PlannedStop>,
    /// The version before, while it has not served with the one that it was moved to.
    #[serde(default)]
    pub moved_from: Option<EtcdVersion>,
    /// It is about to be added, or was, with a vote at once (etcd 3.3 knows no learners): until it runs the cluster may
    /// have no quorum and cannot give its member list. Written before it is added.
    #[serde(default)]
    pub adding: bool,
    /// How often it was started again because it ran without serving, since it last served.
    #[serde(default, rename = "woken")]
    pub restarted_unresponsive: u32,
    /// How often its data was quarantined lately, for being bad or different.
    #[serde(default)]
    pub replaced: Option<Replaced>,
    /// It serves its metrics at [`METRICS_SOCKET`](crate::effects::member::METRICS_SOCKET), too. Members that an earlier release started
    /// do not.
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

/// How often data was abandoned and made anew.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    /// So many times.
    pub times: u32,
    /// The last time.
    pub last: Timestamp,
}

/// Which password the user root has in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedPassword {
    /// The cluster: one that is made of a snapshot brings back the password of that time, and counts as never given
    /// another.
    pub cluster_id: u64,
    /// Which of those that the owner gave ([`crate::desired::instance::Auth::password_generation`]).
    pub generation: u64,
}

/// How far the change of the CA is. Written in the transactions that change the certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rotation {
    /// Which CAs members are to be started with: moves on when a CA comes and when one goes. Even: one. Odd: two.
    pub trust: u32,
    /// The last of [`crate::desired::instance::CredentialsSpec::rotations`] that was begun.
    pub begun: u32,
    /// When the new credentials were good everywhere, while the former ones still are.
    pub overlap_since: Option<Timestamp>,
    /// `trust` when all was last as wanted.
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
    /// Being made.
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
    /// A snapshot takes the place of its data.
    Restoring,
    /// No client is let in since its lease has ended. Never recorded: earlier releases could not read the record.
    #[serde(skip)]
    Isolated,
    /// All members are stopped on request. Never recorded, for the same reason.
    #[serde(skip)]
    Hibernated,
    /// Being taken down.
    Deleting,
}

impl Phase {
    /// The API's word.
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
    /// Not started yet, or on its way.
    #[default]
    Pending,
    /// Serves linearizable reads.
    Running,
    /// Takes part without a vote.
    Learner,
    /// Runs without serving.
    Unhealthy,
    /// Its process has ended.
    Stopped,
}

impl MemberPhase {
    /// The API's word.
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
    /// A member that was given a place and never started.
    pub fn placed(ordinal: u32, subnet_id: String, zone: String, run: RunConfig, at: [SocketAddr; 2]) -> Self {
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

    /// Where its peers are to reach it.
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

    /// Whether that is the only one of `urls`: what the cluster's list should say of it.
    pub fn is_only_at(&self, urls: &[String]) -> bool {
        matches!(urls, [url] if self.is_at(url))
    }

    /// Whether that is `url`.
    pub fn is_at(&self, url: &str) -> bool {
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

    /// How many revocations the members enforce for new connections.
    pub fn enforced_revocations(&self) -> u64 {
        self.revocations.max(self.member_revocations.unwrap_or_default())
    }

    /// What is recorded of a restore since it began; `None` before.
    pub fn begun(&self, restore: &Restore) -> Option<&Restoring> {
        self.restore.under_way().filter(|restoring| restoring.id == restore.id)
    }

    /// The restore that was asked for and is not done.
    pub fn restore_under_way<'a>(&self, instance: &'a Instance) -> Option<&'a Restore> {
        let wanted = instance.spec.requests.restore.as_ref()?;
        let done = self.restored.as_ref().is_some_and(|done| done.id == wanted.id);
        let refused = matches!(&self.restore, RestoreState::Refused(id) if *id == wanted.id);
        (!done && !refused).then_some(wanted)
    }

    /// The last upgrade, where it was abandoned.
    pub fn abandoned(&self, spec: &Spec) -> Option<&FailedUpgrade> {
        let UpgradeState::Abandoned(failed) = &self.upgrade else { return None };
        (failed.upgrade == spec.requests.upgrades && failed.version == spec.cluster.version).then_some(failed)
    }

    /// Whether the snapshot is there that the wanted upgrade begins with. One from before an earlier upgrade to the same
    /// version, which was cancelled, lacks what was written since.
    pub fn is_secured(&self, spec: &Spec) -> bool {
        let UpgradeState::Secured(taken) = &self.upgrade else { return false };
        taken.version == spec.cluster.version && taken.upgrade == spec.requests.upgrades
    }

    /// The version that every member is to run: the wanted one, unless members went back from it. For an external
    /// cluster, the oldest version that its members run.
    pub fn version<'a>(&'a self, spec: &'a Spec) -> &'a EtcdVersion {
        let went_back = self.abandoned(spec).and_then(|failed| failed.back_to.as_ref());
        went_back.or_else(|| self.external.as_ref()?.version()).unwrap_or(&spec.cluster.version)
    }

    /// Whether any member was started before the last change of the CAs that members trust.
    pub fn any_to_trust_another(&self) -> bool {
        self.members.iter().any(|member| member.run.trust < self.rotation.trust)
    }

    /// What every member is to run with by `spec`.
    pub fn run_config(&self, spec: &Spec) -> RunConfig {
        let mut run = RunConfig { version: self.version(spec).clone(), ..spec.run_config(self.rotation.trust) };
        // The quota must not outgrow volumes that cannot be expanded.
        if self.objects.refusal(spec).is_some() {
            let in_use = self.members.iter().map(|member| member.run.quota_bytes).max();
            run.quota_bytes = in_use.map_or(run.quota_bytes, |bytes| bytes.min(run.quota_bytes));
        }
        run
    }

    /// The record of member `ordinal`.
    pub fn member(&self, ordinal: u32) -> Option<&MemberRecord> {
        self.members.iter().find(|member| member.ordinal == ordinal)
    }

    /// `initial-cluster` of those members that `belong`: each one's name and peer URL.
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
