//! Handles that can make one kind of change to an external cluster, and only if its owner has requested it or
//! consents to it.

use std::{slice, sync::Arc};

use cetcd_core::{
    Instance, Status,
    desired::{
        migration::{Goal, Migration},
        operation::{Operation, OperationKind},
    },
    recorded::upkeep::{Upkeep, UpkeepState},
};

use crate::{AlarmKind, ClusterAdmin, Error, Result, Target};

/// Issues grants, so that the code that manages external clusters never gets the [`ClusterAdmin`] itself.
#[derive(Clone)]
pub struct GrantIssuer(Arc<dyn ClusterAdmin>);

/// The permission for one requested operation, or for one step of the upkeep.
pub enum Grant {
    /// To defragment members.
    Defragment(Defragmenter),
    /// To compact the history.
    Compact(Compactor),
    /// To disarm one kind of alarm.
    Disarm(Disarmer),
    /// To defragment one member, unless it leads.
    DefragmentFollower(FollowerDefragmenter),
    /// To transfer the leadership.
    MoveLeader(LeaderMover),
}

/// Can only defragment.
pub struct Defragmenter(AttachedCluster);

/// Can only defragment the member with this ID, and only while it is a follower.
pub struct FollowerDefragmenter(AttachedCluster, u64);

/// Can only transfer the leadership.
pub struct LeaderMover(AttachedCluster);

/// Can only compact.
pub struct Compactor(AttachedCluster);

/// Can only disarm one kind of alarm.
pub struct Disarmer(AttachedCluster, AlarmKind);

/// Can only add learners, promote and remove members, and transfer leadership. It removes no member of the source
/// before the owner has asked to finish the migration.
pub struct Migrator {
    cluster: AttachedCluster,
    protected: Vec<u64>,
}

/// The cluster that a grant is for.
struct AttachedCluster {
    admin: Arc<dyn ClusterAdmin>,
    cluster_id: u64,
}

impl AttachedCluster {
    /// Returns the first target that responds as this cluster, and its revision. Another cluster may have taken over an
    /// address since the last health check.
    async fn first_verified_target<'a>(&self, targets: &'a [Target]) -> Result<(&'a Target, i64)> {
        let mut failure = Error::NoMemberToAsk;
        for target in targets {
            failure = match self.admin.status(target).await {
                Ok(status) if status.cluster_id == self.cluster_id => return Ok((target, status.revision)),
                Ok(status) => Error::NotServing {
                    address: target.address().clone(),
                    reason: format!("it belongs to another cluster, with the ID {:x}", status.cluster_id),
                },
                Err(error) => error,
            };
        }
        Err(failure)
    }
}

impl GrantIssuer {
    /// Wraps `admin`. It cannot be taken out again.
    pub fn new(admin: Arc<dyn ClusterAdmin>) -> Self {
        Self(admin)
    }

    /// Returns the handle for the instance's migration, or `None` if it has no source to change.
    pub fn for_migration(&self, instance: &Instance, status: &Status) -> Option<Migrator> {
        let migration = Migration::while_source_remains(instance, status)?;
        let source = migration.progress(status)?.source.iter().map(|member| member.id);
        Some(Migrator {
            cluster: AttachedCluster { admin: Arc::clone(&self.0), cluster_id: migration.source.cluster_id },
            protected: if migration.goal == Goal::Finish { Vec::new() } else { source.collect() },
        })
    }

    /// Returns the handle for the instance's open request, or `None` if there is no such request.
    pub fn for_request(&self, instance: &Instance, status: &Status) -> Option<Grant> {
        let cluster =
            AttachedCluster { admin: Arc::clone(&self.0), cluster_id: instance.spec.hosting.external()?.cluster_id };
        match Operation::in_progress(instance, status)?.kind {
            OperationKind::DefragmentMembers => Some(Grant::Defragment(Defragmenter(cluster))),
            OperationKind::CompactHistory => Some(Grant::Compact(Compactor(cluster))),
            OperationKind::DisarmNoSpace => Some(Grant::Disarm(Disarmer(cluster, AlarmKind::NoSpace))),
            OperationKind::DisarmCorrupt => Some(Grant::Disarm(Disarmer(cluster, AlarmKind::Corrupt))),
            OperationKind::RestartMembers | OperationKind::MoveLeader => None,
        }
    }

    /// Returns the handle for the step of the upkeep that `status` records, or `None` without the owner's consent.
    pub fn for_upkeep(&self, instance: &Instance, status: &Status) -> Option<Grant> {
        let upkeep = status.upkeep.as_deref().filter(|_| Upkeep::is_allowed(instance, status))?;
        let cluster =
            AttachedCluster { admin: Arc::clone(&self.0), cluster_id: instance.spec.hosting.external()?.cluster_id };
        match upkeep.state {
            UpkeepState::Defragmenting => {
                let ordinal = *upkeep.defragmented.last()?;
                let member = status.external_members().iter().find(|member| member.ordinal == ordinal)?;
                Some(Grant::DefragmentFollower(FollowerDefragmenter(cluster, member.id)))
            }
            UpkeepState::MovingLeader => Some(Grant::MoveLeader(LeaderMover(cluster))),
            UpkeepState::BetweenSteps | UpkeepState::Ended | UpkeepState::Stopped(_) => None,
        }
    }
}

impl Defragmenter {
    /// Defragments one member.
    pub async fn defragment(&self, member: &Target) -> Result<()> {
        let (member, _) = self.0.first_verified_target(slice::from_ref(member)).await?;
        self.0.admin.defragment(member).await
    }
}

impl FollowerDefragmenter {
    /// Defragments the member. Its role is read again, because an election may have followed the last health check.
    pub async fn defragment(&self, member: &Target) -> Result<()> {
        let Self(cluster, id) = self;
        let status = cluster.admin.status(member).await?;
        let is_same_member = status.cluster_id == cluster.cluster_id && status.member_id == *id;
        let follows = status.leader_id.is_some_and(|leader| leader != *id);
        if !is_same_member || !follows {
            return Err(Error::NotFollower { address: member.address().clone(), id: *id });
        }
        cluster.admin.defragment(member).await
    }
}

impl LeaderMover {
    /// Transfers the leadership to the voter `to`.
    pub async fn move_leader(&self, leader: &Target, to: u64) -> Result<()> {
        let (leader, _) = self.0.first_verified_target(slice::from_ref(leader)).await?;
        self.0.admin.move_leader(leader, to).await
    }
}

impl Compactor {
    /// Compacts to the current revision.
    pub async fn compact(&self, through: &[Target]) -> Result<()> {
        let (member, revision) = self.0.first_verified_target(through).await?;
        self.0.admin.compact(slice::from_ref(member), revision).await
    }
}

impl Disarmer {
    /// Disarms the alarm on every member that has raised it, and checks that it is gone.
    pub async fn disarm(&self, members: &[Target]) -> Result<()> {
        let through = slice::from_ref(self.0.first_verified_target(members).await?.0);
        if self.1 == AlarmKind::NoSpace {
            for member in members {
                self.require_below_quota(member).await?;
            }
        }
        for alarm in self.0.admin.alarms(through).await?.iter().filter(|alarm| alarm.kind == self.1) {
            self.0.admin.disarm(through, alarm).await?;
        }
        let is_raised = self.0.admin.alarms(through).await?.iter().any(|alarm| alarm.kind == self.1);
        if is_raised { Err(Error::AlarmReturned) } else { Ok(()) }
    }

    /// Passes if the member's size or quota is unknown.
    async fn require_below_quota(&self, member: &Target) -> Result<()> {
        let quota = crate::quota::find(&*self.0.admin, member, &[]).await;
        let bytes = self.0.admin.status(member).await.ok().map(|status| status.database_bytes);
        match bytes.zip(quota) {
            Some((bytes, quota)) if bytes >= quota => {
                Err(Error::StillFull { address: member.address().clone(), bytes, quota })
            }
            _ => Ok(()),
        }
    }
}

impl Migrator {
    async fn first_verified_target<'a>(&self, through: &'a [Target]) -> Result<&'a [Target]> {
        Ok(slice::from_ref(self.cluster.first_verified_target(through).await?.0))
    }

    /// Adds a learner at `peer_url`, unless the cluster has a member there.
    pub async fn add_learner(&self, through: &[Target], peer_url: &str) -> Result<()> {
        self.cluster.admin.add_member(self.first_verified_target(through).await?, peer_url, true).await.map(drop)
    }

    /// See [`ClusterAdmin::promote_member`].
    pub async fn promote(&self, through: &[Target], id: u64) -> Result<bool> {
        self.cluster.admin.promote_member(self.first_verified_target(through).await?, id).await
    }

    /// Removes a member.
    pub async fn remove(&self, through: &[Target], id: u64) -> Result<()> {
        if self.protected.contains(&id) {
            return Err(Error::SourceMemberKept { id });
        }
        self.cluster.admin.remove_member(self.first_verified_target(through).await?, id).await
    }

    /// Transfers leadership to the voter `to`.
    pub async fn move_leader(&self, leader: &[Target], to: u64) -> Result<()> {
        self.cluster.admin.move_leader(self.cluster.first_verified_target(leader).await?.0, to).await
    }
}
