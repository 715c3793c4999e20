//! Decides whether a running job is still needed. See `docs/design/reconciler.md#jobs`.

use cetcd_core::{
    EtcdVersion, Instance, Status,
    desired::operation::Operation,
    effects::action::Action,
    observed::Observed,
    recorded::{backup::Snapshot, status::Founder},
};

use crate::{
    cluster::membership,
    plan::{bump, deletion::awaits_new_data},
};

/// The reason for a job. When the purpose changes, the job is aborted and its result is discarded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purpose {
    /// The desired version, and the missing versions that members still run.
    Versions(EtcdVersion, Vec<EtcdVersion>),
    /// The name of the snapshot that a change begins with.
    Snapshot(String),
    /// The token of a restore, and the members that its data is staged for.
    Restore(String, Vec<Founder>),
    /// The generation of a deletion, and whether the endpoint is open.
    Deletion(u64, bool),
    /// Maintenance of a cluster.
    Maintenance {
        /// The ID of the cluster.
        cluster_id: u64,
        /// The generation of the request that the result counts for.
        request: Option<u64>,
    },
}

impl Purpose {
    /// Returns the current purpose of a job that performs `action`, or `None` if no such job should be running.
    pub fn for_action(action: &Action, instance: &Instance, status: &Status, observed: &Observed) -> Option<Self> {
        if instance.spec.requests.deleting {
            return None;
        }
        if let Some(deletion) = instance.spec.requests.pending_deletion().filter(|_| !awaits_new_data(status)) {
            let purpose = Self::Deletion(deletion.generation, observed.endpoint.routed);
            let is_wanted = instance.spec.deletion_keeping_data().is_some();
            return (is_wanted && *action == Action::SaveBeforeDeletion).then_some(purpose);
        }
        let maintenance = |request| {
            let is_replaced = status.restore.is_replacing_data()
                || (status.quorum.recovery().is_some() && status.recovery_failure().is_none());
            status.cluster_id.filter(|_| !is_replaced).map(|cluster_id| Self::Maintenance { cluster_id, request })
        };
        let restore = |founders| {
            let begun = status.started_restore_record(status.pending_restore(instance)?)?;
            Some(Self::Restore(begun.token.clone(), founders))
        };
        match action {
            Action::FetchSnapshot | Action::BackUpReplaced => restore(Vec::new()),
            Action::StageRestore { .. } => restore(membership::founders(status, observed)),
            Action::StageBump { .. } => {
                let recovery = status.quorum.recovery().filter(|_| !bump::yields_to_restore(instance, status))?;
                Some(Self::Restore(recovery.bump_token(&instance.id), Vec::new()))
            }
            Action::InstallVersion => {
                Some(Self::Versions(status.version(&instance.spec).clone(), observed.missing_versions.clone()))
            }
            Action::TakeUpgradeSnapshot | Action::TakeFinalBackup => {
                Some(Self::Snapshot(Snapshot::name_before_change(instance, status)))
            }
            Action::Compact => maintenance(Operation::in_progress(instance, status).map(|request| request.generation)),
            // etcd cannot interrupt a defragmentation, so it is still observed after its task was cancelled.
            Action::AgeLog | Action::Defragment { .. } => maintenance(None),
            // The owner may pause an instance to read its history, or to repair its files.
            Action::TrimHistory => maintenance(None).filter(|_| instance.spec.meta.pause.is_none()),
            Action::SalvageDatabase { ordinal } => {
                let is_due = status.database_to_salvage().is_some_and(|found| found.ordinal == *ordinal);
                maintenance(None).filter(|_| is_due && instance.spec.meta.pause.is_none())
            }
            _ => None,
        }
    }
}
