//! What the controller can do to an instance. Each action is idempotent: done twice, or done in part and
//! then again, it ends in the same state.

use std::net::{IpAddr, SocketAddr};

use crate::{
    EtcdVersion, Status,
    desired::operation::{Operation, OperationKind},
    effects::migration::MigrationStep,
    recorded::{hibernation::Stage, internet::PublicRoute, operation::OperationProgress, recovery::Survivor},
    report::reason::Reason,
    security::certificates::Handover,
};

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Reserve the addresses of the members and the endpoint and draw the cluster token, in one transaction.
    Place,
    /// Make what is missing of the CA and the certificates, and anew what is due or for other names; store them
    /// sealed.
    IssueCredentials,
    /// Give those members, which run, what the store has for them to show.
    DeliverCertificates {
        /// Members whose files differ.
        ordinals: Vec<u32>,
    },
    /// Go on from one CA to the next: make it, let it issue to clients and peers, then everything, forget the former.
    ChangeAuthority {
        /// How far it is then; [`Handover::None`] forgets the former CA, or else the retired one.
        to: Handover,
    },
    /// Install the desired version, and any missing version that a member still runs.
    InstallVersion,
    /// Start those founders with `initial-cluster-state=new`. Only before a cluster ID was latched.
    Bootstrap {
        /// Founders that do not run.
        ordinals: Vec<u32>,
    },
    /// Record the cluster's ID, once and for all.
    LatchCluster {
        /// What a serving member said.
        cluster_id: u64,
    },
    /// Start members whose processes have ended, with `initial-cluster-state=existing`: each once the one before serves its
    /// peers.
    RestartMembers {
        /// Members that have their data.
        ordinals: Vec<u32>,
    },
    /// Write entries that change nothing until the members have compacted the start of their logs.
    AgeLog,
    /// Add the member to the cluster: as a learner, or with a vote where the version has no learners.
    AddToCluster {
        /// Which.
        ordinal: u32,
    },
    /// Start a member that was added, with an empty data directory and `initial-cluster-state=existing`.
    JoinMember {
        /// Which.
        ordinal: u32,
    },
    /// Give the learner its vote, once it has caught up.
    PromoteMember {
        /// Which.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Take a member out of the cluster.
    RemoveFromCluster {
        /// Which.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Take a member out of the cluster that a person added and that never started.
    RemoveStranger {
        /// Its ID in the cluster.
        id: u64,
    },
    /// Put the peer URL of a member right in the cluster's list, where a person changed it.
    PutPeerUrlBack {
        /// Which.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
        /// The only one that it is to have.
        url: String,
    },
    /// Transfer leadership to another member.
    MoveLeader {
        /// The leader.
        from: u32,
        /// The member that is to lead.
        to: u32,
        /// That one's ID in the cluster.
        id: u64,
    },
    /// Record what the member is to run with, then end its process; the restart of a dead member follows.
    RollMember {
        /// Which.
        ordinal: u32,
    },
    /// Restart a member as it is: it says goodbye to its clients, which go to another member, and is started again at once.
    MoveClients {
        /// Which.
        ordinal: u32,
    },
    /// Record that the upgrade under way is abandoned, and where etcd goes back, that all members are to run what they ran
    /// before; end the process of the member that failed. Its restart and the way back of the others follow.
    AbandonUpgrade {
        /// The member that does not serve with the new version.
        ordinal: u32,
        /// What members run in its place; absent where etcd does not go back.
        back_to: Option<EtcdVersion>,
    },
    /// Record that etcd's downgrade mode may be on, then turn it on for the wanted version.
    EnableDowngrade,
    /// Turn etcd's downgrade mode off, then record that.
    EndDowngrade,
    /// Record the version that a member without data joins with.
    AssignVersion {
        /// Which.
        ordinal: u32,
        /// A version that the cluster accepts.
        version: EtcdVersion,
    },
    /// Free what a member that is no longer in the cluster held: its record, addresses and certificates.
    DropMember {
        /// Which.
        ordinal: u32,
    },
    /// Record the desired CPU and memory for a member whose pod cannot start.
    AssignResources {
        /// Which.
        ordinal: u32,
    },
    /// Record that a member fills no place any more, so that it is replaced.
    RetireMember {
        /// Which.
        ordinal: u32,
    },
    /// Quarantine the volume of a member that cannot be reached, and run nothing on it again.
    AbandonMember {
        /// Which.
        ordinal: u32,
    },
    /// Create, change and delete an orchestrator's objects, so that they are what the recorded members need.
    ApplyObjects,
    /// Request a snapshot at once, because Kubernetes is about to destroy volumes.
    RequestEmergencyBackup,
    /// Request a snapshot at once, because the only member may be evicted.
    RequestDrainSnapshot,
    /// Retire a member, and record that a surplus member fills its place.
    HandOverPlace {
        /// The member that leaves.
        from: u32,
        /// The member that stays.
        to: u32,
    },
    /// Record the addresses of Services that could not get their former ones back.
    RecordAddresses {
        /// The new addresses.
        addresses: Vec<NewAddress>,
    },
    /// Take the snapshot that a change of the version begins with, or that a downgrade ends with.
    TakeUpgradeSnapshot,
    /// Compact to the current revision, since a member ran out of space.
    Compact,
    /// Compact the oldest history, as far as needed to keep the database below its limit.
    TrimHistory,
    /// Store the database of a stopped member as a snapshot.
    SalvageDatabase {
        /// The member.
        ordinal: u32,
    },
    /// Defragment one member's backend.
    Defragment {
        /// Which.
        ordinal: u32,
    },
    /// Remove the temporary files of a failed defragmentation.
    RemoveLeftovers {
        /// The member that has them.
        ordinal: u32,
    },
    /// Record that the requested operation cannot be done, which fails its task.
    FailOperation {
        /// Why.
        reason: Reason,
    },
    /// Record the result of a finished job.
    FinishJob {
        /// The [name](Self::name) of the job's action.
        name: &'static str,
    },
    /// Take the NOSPACE alarms back.
    DisarmSpace,
    /// Make the user root with the wanted password and the role root, and turn etcd's authentication on.
    EnableAuth,
    /// Turn etcd's authentication off. Users and roles stay.
    DisableAuth,
    /// Give the user root the wanted password, while authentication is on.
    SetRootPassword,
    /// Make the endpoint pass connections to those members and no others.
    ServeEndpoint {
        /// Their client addresses, in order of ordinals.
        backends: Vec<SocketAddr>,
        /// Where else it listens; nowhere where absent. That it does is not waited for, that it no longer does is.
        public: Option<PublicRoute>,
    },
    /// End the connections through the endpoint from before the last revocation of a certificate: which client one
    /// belongs to cannot be seen there.
    EndConnections,
    /// Reserve a public address for the endpoint. Nothing listens there yet.
    ReservePublicAddress,
    /// Give the public address back: nothing listens there any more.
    FreePublicAddress,
    /// Read every member's metrics once, which proves that they can be watched, and see the Prometheus that is wanted
    /// do so, and no other.
    StartMonitoring,
    /// Make `default-backup-policy`.
    CreateBackupPolicy,
    /// Record that a restore begins, or begins again where what it made is bad, and draw the token of the cluster that it
    /// makes.
    BeginRestore,
    /// Download and verify the snapshot that is restored.
    FetchSnapshot,
    /// Take the safety backup of the data that the restore replaces.
    BackUpReplaced,
    /// Check for space, then build new data beside the data of those members, which may be running.
    StageRestore {
        /// Reachable members that have no staged data.
        ordinals: Vec<u32>,
    },
    /// Record the point of no return, unless the restore was cancelled meanwhile.
    CommitRestore,
    /// Remove the files of a cancelled restore and release its snapshot.
    DiscardRestore,
    /// Fail a restore that has replaced no data, remove its files and release its snapshot.
    FailRestore {
        /// Why.
        reason: Reason,
    },
    /// Swap in the staged data of those stopped members. Their old data is kept.
    RestoreMembers {
        /// Members that do not have the restored data yet.
        ordinals: Vec<u32>,
    },
    /// Record the ID of the cluster that the restore made, in the place of the one before.
    LatchRestored {
        /// What a serving member said.
        cluster_id: u64,
    },
    /// Hold what the members serve against the snapshot, and record that the restore is done.
    CheckRestored,
    /// Take the snapshot that precedes a hibernation.
    TakeFinalBackup,
    /// Record the next stage of a hibernation, unless the request has changed meanwhile.
    RecordHibernation {
        /// The stage that begins.
        stage: Stage,
    },
    /// Stop those members gracefully for a hibernation, the leader last.
    ShutDownMembers {
        /// Members that are running.
        ordinals: Vec<u32>,
    },
    /// Take one step of a migration.
    Migrate(MigrationStep),
    /// Close the endpoint.
    RemoveEndpoint,
    /// End the processes of those members at once, without regard to what they hold: they are in no cluster
    /// that is wanted.
    StopMembers {
        /// Members whose process may run.
        ordinals: Vec<u32>,
    },
    /// Remove what those members left on disk, when no process of theirs runs: in a deletion, or because they are
    /// in no cluster any more.
    RemoveMembers {
        /// Members that left anything.
        ordinals: Vec<u32>,
    },
    /// Take the CORRUPT alarms back: all members that serve hold the same.
    DisarmCorrupt,
    /// End the process of a member that does not serve though it runs; the restart of a dead member follows.
    EndUnresponsive {
        /// Which.
        ordinal: u32,
    },
    /// Request a restore of the archive, which has entries that a forced recovery would lose.
    RestoreArchive {
        /// The end of the archive.
        end: Box<crate::recorded::recovery::ArchiveEnd>,
    },
    /// Record that the cluster goes on with this member alone, since its quorum is lost. Nothing is touched yet.
    BeginRecovery {
        /// It, as it was seen.
        from: Survivor,
    },
    /// End the processes of those members and move their data where nothing starts from it, to be kept for a while.
    Quarantine {
        /// Members that have data.
        ordinals: Vec<u32>,
    },
    /// Remove a copy from quarantine whose time is over.
    DropQuarantined {
        /// Its name.
        name: String,
    },
    /// End the process of the member that a recovery goes on with, and start it with `--force-new-cluster`.
    ForceNewCluster {
        /// Which.
        ordinal: u32,
    },
    /// Record that the recovery is over: no member is started with force from then on.
    EndRecovery {
        /// Whether it came to that; else a quorum came back by itself, or the member lost its data before.
        forced: bool,
    },
    /// Mark the members as released, then delete the instance's records. Nothing is stopped, and no data is removed.
    Release,
    /// Delete every record and secret of the instance, free its addresses and end its tasks, in one transaction.
    Forget,
}

impl Action {
    /// Whether it may be done while nothing can be recorded, because it changes nothing that the records say.
    pub fn needs_no_record(&self) -> bool {
        matches!(
            self,
            Self::RestartMembers { .. }
                | Self::ServeEndpoint { .. }
                | Self::DeliverCertificates { .. }
                | Self::ApplyObjects
                | Self::RemoveLeftovers { .. }
                | Self::FinishJob { .. }
        )
    }

    /// Whether it runs in the background as a [job](crate::observed::job).
    pub fn is_job(&self) -> bool {
        matches!(self, Self::InstallVersion | Self::TakeUpgradeSnapshot | Self::Compact | Self::Defragment { .. })
            || matches!(self, Self::FetchSnapshot | Self::BackUpReplaced | Self::StageRestore { .. })
            || matches!(self, Self::AgeLog | Self::TakeFinalBackup | Self::TrimHistory | Self::SalvageDatabase { .. })
    }

    /// Whether it may take more than a moment: with the size of the data, or with what is brought from elsewhere.
    pub fn may_take_long(&self) -> bool {
        self.is_job() || matches!(self, Self::CheckRestored)
    }

    /// A short name for logs and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Place => "place",
            Self::IssueCredentials => "issue_credentials",
            Self::DeliverCertificates { .. } => "deliver_certificates",
            Self::ChangeAuthority { to: Handover::Introduced } => "introduce_authority",
            Self::ChangeAuthority { to: Handover::PeersIntroduced } => "introduce_peer_authority",
            Self::ChangeAuthority { to: Handover::Overlap } => "switch_authority",
            Self::ChangeAuthority { to: Handover::Withdrawn } => "withdraw_authority",
            Self::ChangeAuthority { to: Handover::None } => "forget_authority",
            Self::InstallVersion => "install_version",
            Self::Bootstrap { .. } => "bootstrap",
            Self::LatchCluster { .. } => "latch_cluster",
            Self::RestartMembers { .. } => "restart_members",
            Self::AgeLog => "age_log",
            Self::AddToCluster { .. } => "add_to_cluster",
            Self::JoinMember { .. } => "join_member",
            Self::PromoteMember { .. } => "promote_member",
            Self::RemoveFromCluster { .. } => "remove_from_cluster",
            Self::RemoveStranger { .. } => "remove_stranger",
            Self::PutPeerUrlBack { .. } => "put_peer_url_back",
            Self::MoveLeader { .. } => "move_leader",
            Self::RollMember { .. } => "roll_member",
            Self::MoveClients { .. } => "move_clients",
            Self::AbandonUpgrade { .. } => "abandon_upgrade",
            Self::EnableDowngrade => "enable_downgrade",
            Self::EndDowngrade => "end_downgrade",
            Self::AssignVersion { .. } => "assign_version",
            Self::DropMember { .. } => "drop_member",
            Self::AssignResources { .. } => "assign_resources",
            Self::RetireMember { .. } => "retire_member",
            Self::AbandonMember { .. } => "abandon_member",
            Self::ApplyObjects => "apply_objects",
            Self::RequestEmergencyBackup => "request_emergency_backup",
            Self::RequestDrainSnapshot => "request_drain_snapshot",
            Self::HandOverPlace { .. } => "hand_over_place",
            Self::RecordAddresses { .. } => "record_addresses",
            Self::TakeUpgradeSnapshot => "take_upgrade_snapshot",
            Self::Compact => "compact",
            Self::TrimHistory => "trim_history",
            Self::SalvageDatabase { .. } => "salvage_database",
            Self::Defragment { .. } => "defragment",
            Self::RemoveLeftovers { .. } => "remove_leftovers",
            Self::FailOperation { .. } => "fail_operation",
            Self::FinishJob { .. } => "finish_job",
            Self::DisarmSpace => "disarm_space",
            Self::EnableAuth => "enable_auth",
            Self::DisableAuth => "disable_auth",
            Self::SetRootPassword => "set_root_password",
            Self::ServeEndpoint { .. } => "serve_endpoint",
            Self::EndConnections => "end_connections",
            Self::ReservePublicAddress => "reserve_public_address",
            Self::FreePublicAddress => "free_public_address",
            Self::StartMonitoring => "start_monitoring",
            Self::CreateBackupPolicy => "create_backup_policy",
            Self::BeginRestore => "begin_restore",
            Self::FetchSnapshot => "fetch_snapshot",
            Self::BackUpReplaced => "back_up_replaced",
            Self::StageRestore { .. } => "stage_restore",
            Self::CommitRestore => "commit_restore",
            Self::DiscardRestore => "discard_restore",
            Self::FailRestore { .. } => "fail_restore",
            Self::RestoreMembers { .. } => "restore_members",
            Self::LatchRestored { .. } => "latch_restored",
            Self::CheckRestored => "check_restored",
            Self::TakeFinalBackup => "take_final_backup",
            Self::RecordHibernation { .. } => "record_hibernation",
            Self::ShutDownMembers { .. } => "shut_down_members",
            Self::Migrate(step) => step.name(),
            Self::RemoveEndpoint => "remove_endpoint",
            Self::StopMembers { .. } => "stop_members",
            Self::RemoveMembers { .. } => "remove_members",
            Self::DisarmCorrupt => "disarm_corrupt",
            Self::EndUnresponsive { .. } => "end_unresponsive",
            Self::RestoreArchive { .. } => "restore_archive",
            Self::BeginRecovery { .. } => "begin_recovery",
            Self::Quarantine { .. } => "quarantine",
            Self::DropQuarantined { .. } => "drop_quarantined",
            Self::ForceNewCluster { .. } => "force_new_cluster",
            Self::EndRecovery { .. } => "end_recovery",
            Self::Release => "release",
            Self::Forget => "forget",
        }
    }
}

/// The address of a Service that was recreated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewAddress {
    /// The member, or `None` for the endpoint.
    pub ordinal: Option<u32>,
    /// The new cluster IP.
    pub ip: IpAddr,
}

impl Operation {
    /// How far it is once `action` was done, whichever rule decided that; absent where the action is no part of it.
    pub fn after(&self, status: &Status, action: &Action) -> Option<OperationProgress> {
        let done = match (self.kind, action) {
            (OperationKind::RestartMembers, Action::RestartMembers { ordinals }) => ordinals.as_slice(),
            (OperationKind::RestartMembers, Action::JoinMember { ordinal })
            | (OperationKind::DefragmentMembers, Action::Defragment { ordinal }) => std::slice::from_ref(ordinal),
            (OperationKind::MoveLeader, Action::MoveLeader { to, .. }) if self.names(*to) => &[],
            (OperationKind::CompactHistory, Action::Compact)
            | (OperationKind::DisarmNoSpace, Action::DisarmSpace)
            | (OperationKind::DisarmCorrupt, Action::DisarmCorrupt) => &[],
            _ => return None,
        };
        let before = self.progress(status).into_iter().flat_map(|progress| &progress.members);
        let failure = self.progress(status).and_then(|progress| progress.failure.clone());
        Some(OperationProgress { generation: self.generation, members: before.chain(done).copied().collect(), failure })
    }
}
