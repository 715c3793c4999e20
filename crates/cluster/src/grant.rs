//! Handles that can make one kind of change to an external cluster, and only after its owner has requested it.

use std::sync::Arc;

use cetcd_core::{
    Instance, Status,
    operation::{Operation, OperationKind},
};

use crate::{AlarmKind, ClusterAdmin, Error, Result, Target};

/// Hides a [`ClusterAdmin`] from the code that looks after external clusters.
#[derive(Clone)]
pub struct Grants(Arc<dyn ClusterAdmin>);

/// The permission for one requested operation.
pub enum Grant {
    /// To defragment members.
    Defragment(Defragmenter),
    /// To compact the history.
    Compact(Compactor),
    /// To disarm one kind of alarm.
    Disarm(Disarmer),
}

/// Can only defragment.
pub struct Defragmenter(Arc<dyn ClusterAdmin>);

/// Can only compact.
pub struct Compactor(Arc<dyn ClusterAdmin>);

/// Can only disarm one kind of alarm.
pub struct Disarmer(Arc<dyn ClusterAdmin>, AlarmKind);

impl Grants {
    /// Wraps `admin`. It cannot be taken out again.
    pub fn new(admin: Arc<dyn ClusterAdmin>) -> Self {
        Self(admin)
    }

    /// Returns the handle for the instance's open request, or `None` if there is no such request.
    pub fn for_request(&self, instance: &Instance, status: &Status) -> Option<Grant> {
        let admin = Arc::clone(&self.0);
        match Operation::under_way(instance, status)?.kind {
            OperationKind::DefragmentMembers => Some(Grant::Defragment(Defragmenter(admin))),
            OperationKind::CompactHistory => Some(Grant::Compact(Compactor(admin))),
            OperationKind::DisarmNoSpace => Some(Grant::Disarm(Disarmer(admin, AlarmKind::NoSpace))),
            OperationKind::DisarmCorrupt => Some(Grant::Disarm(Disarmer(admin, AlarmKind::Corrupt))),
            OperationKind::RestartMembers | OperationKind::MoveLeader => None,
        }
    }
}

impl Defragmenter {
    /// Defragments one member.
    pub async fn defragment(&self, member: &Target) -> Result<()> {
        self.0.defragment(member).await
    }
}

impl Compactor {
    /// Compacts to the current revision.
    pub async fn compact(&self, through: &[Target]) -> Result<()> {
        let revision = self.0.status(through.first().ok_or(Error::NoMemberToAsk)?).await?.revision;
        self.0.compact(through, revision).await
    }
}

impl Disarmer {
    /// Disarms the alarm on every member that has raised it.
    pub async fn disarm(&self, through: &[Target]) -> Result<()> {
        for alarm in self.0.alarms(through).await?.iter().filter(|alarm| alarm.kind == self.1) {
            self.0.disarm(through, alarm).await?;
        }
        Ok(())
    }
}
