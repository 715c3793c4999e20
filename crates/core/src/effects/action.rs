//! The actions that the controller can take on an instance. Each is idempotent, also if it is repeated after an
//! interruption.

use std::net::{IpAddr, SocketAddr};

use crate::{
    EtcdVersion, Status,
    desired::operation::{Operation, OperationKind},
    effects::migration::MigrationStep,
    recorded::upkeep::{Upkeep, UpkeepState},
    recorded::{
        hibernation::Stage, internet::PublicRoute, old_connections::Cutoff, operation::OperationProgress,
        recovery::Survivor,
    },
    report::reason::Reason,
    security::certificates::RotationStage,
};

/// One step that the planner has chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Reserve the addresses of the members and the endpoint, and generate the cluster token, in one transaction.
    Place,
    /// Issue the CA and the certificates that are missing, due for renewal or for outdated names, and store them
    /// sealed.
    IssueCredentials,
    /// Give these running members the certificates that the store has for them.
    DeliverCertificates {
        /// Members whose files differ.
        ordinals: Vec<u32>,
    },
    /// Advance a CA rotation by one stage: create the new CA, issue client and peer certificates from it, issue
    /// everything from it, and finally forget the old one.
    ChangeAuthority {
        /// The stage to reach. [`RotationStage::None`] forgets the former CA, or else the retired one.
        to: RotationStage,
    },
    /// Install the desired version, and any missing version that a member still runs.
    InstallVersion,
    /// Start these founding members with `initial-cluster-state=new`. Allowed only until the cluster's ID is recorded.
    Bootstrap {
        /// Founders that do not run.
        ordinals: Vec<u32>,
    },
    /// Record the cluster's ID permanently.
    LatchCluster {
        /// The ID that a serving member reported.
        cluster_id: u64,
    },
    /// Start members whose processes have exited, with `initial-cluster-state=existing`. Each starts once the previous
    /// one serves its peers.
    RestartMembers {
        /// Members that have their data.
        ordinals: Vec<u32>,
    },
    /// Write no-op entries until the members have compacted the start of their Raft logs.
    AgeLog,
    /// Add the member to the cluster as a learner, or as a voter if the version has no learners.
    AddToCluster {
        /// The member.
        ordinal: u32,
    },
    /// Start a member that was added, with an empty data directory and `initial-cluster-state=existing`.
    JoinMember {
        /// The member.
        ordinal: u32,
    },
    /// Give the learner its vote, once it has caught up.
    PromoteMember {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Take a member out of the cluster.
    RemoveFromCluster {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Remove a member that was added by hand and never started.
    RemoveStranger {
        /// Its ID in the cluster.
        id: u64,
    },
    /// Restore a member's peer URL in the member list, after it was changed by hand.
    PutPeerUrlBack {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
        /// The correct URL, which becomes its only one.
        url: String,
    },
    /// Transfer leadership to another member.
    MoveLeader {
        /// The leader.
        from: u32,
        /// The next leader.
        to: u32,
        /// The next leader's ID in the cluster.
        id: u64,
    },
    /// Record the member's new configuration, then stop its process. It is restarted like any stopped member.
    RollMember {
        /// The member.
        ordinal: u32,
    },
    /// Restart a member gracefully with the same configuration, so that its clients reconnect to another member.
    MoveClients {
        /// The member.
        ordinal: u32,
    },
    /// Record that the upgrade is abandoned, and stop the member that failed. If etcd can go back, also record the
    /// previous version for all members. Later actions restart the failed member and roll the others back.
    AbandonUpgrade {
        /// The member that does not serve with the new version.
        ordinal: u32,
        /// The version to return to. Absent if etcd cannot go back.
        back_to: Option<EtcdVersion>,
    },
    /// Record that etcd's downgrade mode may be on, then turn it on for the wanted version.
    EnableDowngrade,
    /// Turn etcd's downgrade mode off, then record that.
    EndDowngrade,
    /// Record the version that a member without data joins with.
    AssignVersion {
        /// The member.
        ordinal: u32,
        /// A version that the cluster accepts.
        version: EtcdVersion,
    },
    /// Release the record, addresses and certificates of a member that has left the cluster.
    DropMember {
        /// The member.
        ordinal: u32,
    },
    /// Record the desired CPU and memory for a member whose pod cannot start.
    AssignResources {
        /// The member.
        ordinal: u32,
    },
    /// Record that a member no longer counts towards the instance's size, so that it is replaced.
    RetireMember {
        /// The member.
        ordinal: u32,
    },
    /// Quarantine the volume of a member that cannot be reached, and run nothing on it again.
    AbandonMember {
        /// The member.
        ordinal: u32,
    },
    /// Create, change and delete an orchestrator's objects to match the recorded members.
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
        /// The member.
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
    /// Disarm the NOSPACE alarms.
    DisarmSpace,
    /// Create the user root with the desired password and the role root, and turn etcd's authentication on.
    EnableAuth,
    /// Turn etcd's authentication off. Users and roles stay.
    DisableAuth,
    /// Give the user root the wanted password, while authentication is on.
    SetRootPassword,
    /// Make the endpoint pass connections to those members and no others.
    ServeEndpoint {
        /// Their client addresses, in order of ordinals.
        backends: Vec<SocketAddr>,
        /// The public address, if any. The action does not wait for it to open, but does wait for it to close.
        public: Option<PublicRoute>,
    },
    /// Close the endpoint's connections from before a revocation or another change that narrowed access. The endpoint
    /// cannot see which client a connection belongs to.
    EndConnections {
        /// The changes that this covers.
        cutoff: Cutoff,
    },
    /// Reserve a public address for the endpoint. Nothing listens there yet.
    ReservePublicAddress,
    /// Release the public address, at which nothing listens any more.
    FreePublicAddress,
    /// Read every member's metrics once to check that they are available, and check that only the desired Prometheus
    /// scrapes them.
    StartMonitoring,
    /// Create `default-backup-policy`.
    CreateBackupPolicy,
    /// Record the start of a restore, and generate its cluster's token. A restore whose result is bad starts again this
    /// way.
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
    /// Replace the recorded cluster ID with that of the restored cluster.
    LatchRestored {
        /// The ID that a serving member reported.
        cluster_id: u64,
    },
    /// Compare the members' data with the snapshot, and record that the restore is done.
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
    /// Take a snapshot for a deletion, or commit the deletion if the last one has every write.
    SaveBeforeDeletion,
    /// Commit a deletion without a complete snapshot.
    CommitDeletion {
        /// Why the data could not be saved. `None` if nothing is to be kept.
        unsaved: Option<Reason>,
    },
    /// Fail a deletion that may only go ahead with a complete snapshot. The instance serves again.
    WithdrawDeletion {
        /// Why.
        reason: Reason,
    },
    /// Choose the stopped member that has data which no snapshot has, or quarantine the chosen one.
    KeepLastCopy,
    /// Close the endpoint.
    RemoveEndpoint,
    /// Stop these members immediately, without regard to their data. They belong to no desired cluster.
    StopMembers {
        /// Members whose process may run.
        ordinals: Vec<u32>,
    },
    /// Remove the files of these stopped members, during a deletion or after they have left the cluster.
    RemoveMembers {
        /// Members that still have files.
        ordinals: Vec<u32>,
    },
    /// Disarm the CORRUPT alarms, once all serving members have the same data.
    DisarmCorrupt,
    /// Stop a member that runs but does not serve. It is restarted like any stopped member.
    EndUnresponsive {
        /// The member.
        ordinal: u32,
    },
    /// Request a restore of the archive, which has entries that a forced recovery would lose.
    RestoreArchive {
        /// The end of the archive.
        end: Box<crate::recorded::recovery::ArchiveEnd>,
    },
    /// Record that the cluster will be recovered from this member alone, because its quorum is lost. Nothing is changed
    /// yet.
    BeginRecovery {
        /// The survivor, as it was observed.
        from: Survivor,
    },
    /// Stop these members and move their data to quarantine, where it is kept for a while and never started from.
    Quarantine {
        /// Members that have data.
        ordinals: Vec<u32>,
    },
    /// Delete an expired copy from quarantine.
    DropQuarantined {
        /// Its name.
        name: String,
    },
    /// Stop the survivor of a recovery, and start it with `--force-new-cluster`.
    ForceNewCluster {
        /// The member.
        ordinal: u32,
    },
    /// Build data with a raised revision from the survivor's own snapshot, beside the data that it serves.
    StageBump {
        /// The survivor.
        ordinal: u32,
    },
    /// Swap in the data with the raised revision. The survivor is stopped, and its old data is kept.
    SwapBump {
        /// The survivor.
        ordinal: u32,
    },
    /// Record that the recovery is over. No member is started with `--force-new-cluster` after that.
    EndRecovery {
        /// Whether a new cluster was forced. If not, the quorum returned by itself or the survivor lost its data first.
        forced: bool,
    },
    /// Mark the members as released, then delete the instance's records. Nothing is stopped, and no data is removed.
    Release,
    /// Delete every record and secret of the instance, free its addresses and end its tasks, in one transaction.
    Forget,
}

impl Action {
    /// Records in `upkeep` that this action is about to run, if it is a step of an upkeep.
    pub fn record_start_in(&self, upkeep: &mut Upkeep) {
        match self {
            Self::Defragment { ordinal } => {
                upkeep.state = UpkeepState::Defragmenting;
                upkeep.defragmented.push(*ordinal);
            }
            Self::MoveLeader { .. } => upkeep.state = UpkeepState::MovingLeader,
            _ => {}
        }
    }

    /// Whether the action may run while the store refuses writes, because it changes no recorded fact.
    pub fn works_without_store_writes(&self) -> bool {
        matches!(
            self,
            Self::RestartMembers { .. }
                | Self::ServeEndpoint { .. }
                | Self::DeliverCertificates { .. }
                | Self::EndConnections { .. }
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
            || matches!(self, Self::SaveBeforeDeletion | Self::StageBump { .. })
    }

    /// Whether the action's duration depends on the size of the data or on a download.
    pub fn may_take_long(&self) -> bool {
        self.is_job() || matches!(self, Self::CheckRestored)
    }

    /// A short name for logs and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Place => "place",
            Self::IssueCredentials => "issue_credentials",
            Self::DeliverCertificates { .. } => "deliver_certificates",
            Self::ChangeAuthority { to: RotationStage::Introduced } => "introduce_authority",
            Self::ChangeAuthority { to: RotationStage::PeersIntroduced } => "introduce_peer_authority",
            Self::ChangeAuthority { to: RotationStage::Overlap } => "switch_authority",
            Self::ChangeAuthority { to: RotationStage::Withdrawn } => "withdraw_authority",
            Self::ChangeAuthority { to: RotationStage::None } => "forget_authority",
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
            Self::EndConnections { .. } => "end_connections",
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
            Self::SaveBeforeDeletion => "save_before_deletion",
            Self::CommitDeletion { .. } => "commit_deletion",
            Self::WithdrawDeletion { .. } => "withdraw_deletion",
            Self::KeepLastCopy => "keep_last_copy",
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
            Self::StageBump { .. } => "stage_bump",
            Self::SwapBump { .. } => "swap_bump",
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
    /// Returns the operation's progress after `action`, whichever rule chose it. `None` if the action is not part of
    /// it.
    pub fn progress_after(&self, status: &Status, action: &Action) -> Option<OperationProgress> {
        let done = match (self.kind, action) {
            (OperationKind::RestartMembers, Action::RestartMembers { ordinals }) => ordinals.as_slice(),
            (OperationKind::RestartMembers, Action::JoinMember { ordinal })
            | (OperationKind::DefragmentMembers, Action::Defragment { ordinal }) => std::slice::from_ref(ordinal),
            (OperationKind::MoveLeader, Action::MoveLeader { to, .. }) if self.applies_to(*to) => &[],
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
