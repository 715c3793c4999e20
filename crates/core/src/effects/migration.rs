//! The steps of a migration, and the actions that it allows.

use serde::{Deserialize, Serialize};

use crate::{
    desired::migration::{Goal, Migration, options::Exposed},
    effects::action::Action,
};

/// How a member is started during a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigratingMember {
    /// Its second peer address.
    pub exposed: Option<Exposed>,
}

/// An action that only a migration takes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MigrationStep {
    /// Add a hosted member as a learner.
    Add {
        /// The member.
        ordinal: u32,
    },
    /// Promote a hosted learner.
    Promote {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Remove a hosted member from the cluster.
    Withdraw {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// Transfer leadership from one side to the other.
    MoveLeader {
        /// The ID of the leader.
        from: u64,
        /// The ID of the next leader.
        to: u64,
    },
    /// Remove a member of the source from the cluster.
    RemoveSource {
        /// Its ID in the cluster.
        id: u64,
    },
    /// Record that the source is gone, and delete the credentials for it.
    Separate,
    /// Replace the exposed peer URL of a hosted member with its own.
    Readdress {
        /// The member.
        ordinal: u32,
        /// Its ID in the cluster.
        id: u64,
    },
    /// End a finished migration. The members then restart without the source's CA and their exposed addresses.
    Complete,
    /// End an aborted migration, which makes the instance external again.
    Revert,
}

impl MigrationStep {
    /// A short name for logs and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Add { .. } => "migration_add",
            Self::Promote { .. } => "migration_promote",
            Self::Withdraw { .. } => "migration_withdraw",
            Self::MoveLeader { .. } => "migration_move_leader",
            Self::RemoveSource { .. } => "migration_remove_source",
            Self::Separate => "migration_separate",
            Self::Readdress { .. } => "migration_readdress",
            Self::Complete => "migration_complete",
            Self::Revert => "migration_revert",
        }
    }
}

impl Migration {
    /// Whether the controller may take `action` while the cluster is shared with the source. A new action is forbidden by
    /// default.
    pub fn allows(&self, action: &Action) -> bool {
        match action {
            Action::Migrate(MigrationStep::RemoveSource { .. } | MigrationStep::Separate)
            | Action::BeginRecovery { .. }
            | Action::ForceNewCluster { .. }
            | Action::EndRecovery { .. } => self.goal == Goal::Finish,
            Action::Migrate(_)
            | Action::Place
            | Action::IssueCredentials
            | Action::DeliverCertificates { .. }
            | Action::InstallVersion
            | Action::FinishJob { .. }
            | Action::JoinMember { .. }
            | Action::RestartMembers { .. }
            | Action::EndUnresponsive { .. }
            | Action::StopMembers { .. }
            | Action::RemoveMembers { .. }
            | Action::Quarantine { .. }
            | Action::RetireMember { .. }
            | Action::AbandonMember { .. }
            | Action::DropMember { .. }
            | Action::ApplyObjects
            | Action::AssignResources { .. }
            | Action::RequestEmergencyBackup
            | Action::RequestDrainSnapshot
            | Action::HandOverPlace { .. }
            | Action::RecordAddresses { .. }
            | Action::ServeEndpoint { .. }
            | Action::EndConnections { .. }
            | Action::RemoveEndpoint
            | Action::ReservePublicAddress
            | Action::FreePublicAddress
            | Action::Forget => true,
            _ => false,
        }
    }
}
