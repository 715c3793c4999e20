//! The part of the [`World`] that the reconciler of an external cluster may use.

use std::sync::Arc;

use cetcd_cluster::{
    Clusters,
    grant::{Grant, GrantIssuer},
};
use cetcd_core::{
    Instance, InstanceId, Status, Task,
    observed::{Observed, vitals::Vitals},
    recorded::lineage::detection::WatchReport,
};
use cetcd_rules::cluster::policies::Policies;
use cetcd_store::{
    Txn, TxnOutcome,
    records::{self, Record},
};
use futures::{FutureExt, future::RemoteHandle};
use jiff::Timestamp;

use crate::{
    Result, World,
    act::{self, Subject},
    record::timekeeper::{Timekeeper, first_status},
    world::{BackupSlots, fence},
};

/// The field is private to this module, so other code cannot reach the world's `admin` or its runtimes.
pub(super) struct ExternalWorld(Arc<World>);

impl ExternalWorld {
    pub fn new(world: Arc<World>) -> Self {
        Self(world)
    }

    pub fn now(&self) -> Timestamp {
        self.0.clock.now()
    }

    pub fn first_status(&self) -> Record<Status> {
        first_status(self.0.clock.as_ref())
    }

    /// See [`Timekeeper::correct_status_times`].
    pub async fn correct_times(
        &self,
        timekeeper: &mut Timekeeper,
        instance: &Record<Instance>,
        status: &mut Record<Status>,
    ) -> bool {
        timekeeper.correct_status_times(self.0.clock.as_ref(), self.0.store.as_ref(), instance, status).await
    }

    pub fn policies(&self) -> &Policies {
        &self.0.policies
    }

    pub fn vitals(&self, id: &InstanceId) -> Option<Vitals> {
        self.0.vitals.as_ref()?.latest(id)
    }

    pub fn slots(&self) -> &BackupSlots {
        &self.0.slots
    }

    /// Returns read-only access to clusters.
    pub fn clusters(&self) -> Clusters {
        self.0.clusters()
    }

    /// The only way to change the cluster. Returns `None` unless its owner has an open request, or consents to the
    /// recorded step of the upkeep.
    pub fn grant(&self, instance: &Instance, status: &Status) -> Option<Grant> {
        let issuer = GrantIssuer::new(Arc::clone(&self.0.admin));
        issuer.for_request(instance, status).or_else(|| issuer.for_upkeep(instance, status))
    }

    /// Asks the storage, because the recorded health of a clone is the original's until the first probe.
    pub fn is_possible_clone(&self) -> bool {
        self.0.backups.is_possible_clone()
    }

    /// Runs `work` in the background while this control plane leads. Dropping the handle aborts it.
    pub async fn spawn(
        &self,
        id: &InstanceId,
        work: impl Future<Output = Result<()>> + Send + 'static,
    ) -> Result<RemoteHandle<Result<()>>> {
        fence::confirm_leadership(&self.0).await?;
        let leadership = Arc::clone(&self.0.leadership);
        let (work, handle) = async move { fence::while_leading(leadership.as_ref(), work).await }.remote_handle();
        self.0.spawner.spawn(id.clone(), work.boxed());
        Ok(handle)
    }

    /// Commits `txn` together with the `next` status, which gets a new branch if it needs one.
    pub async fn write_status(
        &self,
        id: &InstanceId,
        stored: &Status,
        next: &mut Status,
        txn: Txn,
    ) -> cetcd_store::Result<TxnOutcome> {
        crate::backups::ancestry::start_branch_if_forked(&self.0, id, stored, next).await?;
        self.0.store.txn(txn.then(records::put_status(id, next))).await
    }

    pub fn count_finished_task(&self, task: &Task) {
        self.0.task_metrics.record_finished(task);
    }

    /// Returns the archived revision that the archive's watcher found the cluster to have lost. Store errors give
    /// `None`, because the store logs its own failures.
    pub async fn replaced_revision(&self, instance: &Instance, status: &Status) -> Option<i64> {
        instance.spec.meta.archive_days?;
        let record = cetcd_archive::record::get(self.0.store.as_ref(), &instance.id).await.ok()??;
        record.value.unreported_lost_revision(instance, status)
    }

    /// The state of the archive's watch, if the cluster has one.
    pub fn watch_report(&self, instance: &Instance, status: &Status) -> Option<WatchReport> {
        instance.spec.meta.archive_days?;
        self.0.archive.as_ref()?.cached_record(instance)?.watch_report(instance, status)
    }

    pub async fn has_backup_policy(&self, id: &InstanceId) -> Result<bool> {
        Ok(!self.0.store.range(&records::policies_prefix(id)).await?.entries.is_empty())
    }

    pub async fn create_backup_policy(&self, instance: &Instance) -> Result<()> {
        act::create_backup_policy(&self.0, instance).await
    }

    /// Deletes the instance's records, its credentials and the leftovers of its restore tests.
    pub async fn forget_instance(&self, instance: &Record<Instance>, status: &Record<Status>) -> Result<()> {
        let subject = Subject { instance, status, observed: &Observed::default(), certificates: None, issued: None };
        fence::confirm_leadership(&self.0).await?;
        fence::while_leading(self.0.leadership.as_ref(), act::forget_instance(&self.0, &subject)).await
    }
}
