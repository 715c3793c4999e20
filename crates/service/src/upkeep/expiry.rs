//! Takes a last backup of each expired, isolated instance, and later deletes it. Both are ordinary requests, made as
//! the account's root user.

use std::sync::Arc;

use cetcd_api::{
    Error,
    actions::{
        CreateEtcdSnapshot, CreateEtcdSnapshotRequest, DeleteEtcdInstance, DeleteEtcdInstanceRequest, WakeEtcdInstance,
        WakeEtcdInstanceRequest,
    },
};
use cetcd_core::{
    Clock, Instance,
    base::{
        epoch::Leadership,
        running_time::{self, Now},
    },
    desired::task::TaskKind,
    recorded::backup::Snapshot,
};
use cetcd_driver::{NextRun, Task};
use jiff::Timestamp;

use super::STEP_INTERVAL;
use crate::Service;

/// Retention never deletes last backups, so only this many are attempted.
const MAX_LAST_BACKUPS: usize = 5;

/// Backs up and then deletes instances whose prepaid period has expired.
#[derive(Clone)]
pub struct Expiry<S> {
    /// Handles the requests.
    pub service: S,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
    /// A step does nothing unless this control plane leads.
    pub leadership: Arc<dyn Leadership>,
}

impl<S: AsRef<Service> + Send + 'static> Task for Expiry<S> {
    async fn step(&mut self) -> NextRun {
        if self.leadership.epoch().is_some() {
            self.service.as_ref().process_expired_instances(self.clock.now()).await;
        }
        NextRun::After(STEP_INTERVAL)
    }
}

impl Service {
    /// Takes the next step for each expired instance. Failures are retried at the next call.
    pub(crate) async fn process_expired_instances(&self, now: Timestamp) {
        for id in self.view.instance_ids() {
            let (Some(status), Some(instance)) = (self.view.status(&id), self.view.instance(&id)) else { continue };
            let Some(since) = status.isolated_since else { continue };
            let instance = instance.value;
            let meta = &instance.spec.meta;
            // Somebody is working on a paused instance, and may be changing its data by hand.
            if instance.spec.requests.is_being_deleted() || meta.deletion_protection || meta.pause.is_some() {
                continue;
            }

            let keep = self.charging.keep;
            let end = running_time::Expiry {
                at: since.saturating_add(keep).unwrap_or(Timestamp::MAX),
                running: status.isolated_running_since.map(|since| since.after(keep)),
            };
            let is_due = end.has_passed(Now { clock: now, running: self.clock.running_time() });
            if let Err(error) = self.back_up_then_delete(&instance, since, now, is_due).await {
                tracing::warn!(instance = %id, %error, "cannot delete an instance whose prepaid period has expired; will retry");
            }
        }
    }

    async fn back_up_then_delete(
        &self,
        instance: &Instance,
        since: Timestamp,
        now: Timestamp,
        is_due: bool,
    ) -> Result<(), Error> {
        let (id, context) = (instance.id.to_string(), self.root_context(&instance.account, &instance.region, now));
        // No client has written since the isolation, so any later snapshot is complete. One that is dated in the future
        // may be from before the isolation.
        let is_last = |snapshot: &&Arc<Snapshot>| (since..=now).contains(&snapshot.taken_at());
        let snapshots = self.view.snapshots_of(&instance.id);
        let usable = snapshots.iter().filter(|one| one.is_good() && !one.rebuilt && one.trouble.is_none());
        let Some(last) = usable.max_by_key(|one| one.sort_key()).filter(is_last) else {
            if snapshots.iter().any(|snapshot| snapshot.is_unfinished()) {
                return Ok(());
            }
            if self.view.status(&instance.id).is_some_and(|status| status.hibernation.is_some()) {
                // Its final backup may lack the last writes, so it must wake for another. It stays hibernated while it
                // may still be renewed.
                if !is_due {
                    return Ok(());
                }
                let request = WakeEtcdInstanceRequest { instance_id: id };
                return self.run_internal_action::<WakeEtcdInstance>(&context, request).await.map(drop);
            }
            let snapshot_name = last_backup_name(since, &snapshots);
            let wanted = CreateEtcdSnapshotRequest { instance_id: id, snapshot_name, ..Default::default() };
            return self.run_internal_action::<CreateEtcdSnapshot>(&context, wanted).await.map(drop);
        };
        if !is_due {
            return Ok(());
        }
        // A failure is logged and noted in the snapshot's record, which leads to another backup.
        let is_intact = matches!(self.verify_snapshot_objects(last).await, Some(Ok(())));
        // The instance may have been renewed or paused during the read.
        if !is_intact || self.load_instance_for_change(&context, &id).await?.value != *instance {
            return Ok(());
        }
        let keep_backups = |instance: &mut Instance| {
            instance.spec.meta.delete_backups = false;
            Ok(())
        };
        self.change_desired_state(&context, &id, TaskKind::ModifyAttribute, keep_backups).await?;
        tracing::warn!(
            instance = id,
            "deleting the instance because it was not renewed after its prepaid period expired; its backups are kept"
        );
        let request = DeleteEtcdInstanceRequest { instance_id: id, discard_data: Some(true), ..Default::default() };
        self.run_internal_action::<DeleteEtcdInstance>(&context, request).await.map(drop)
    }
}

/// An unused name for the last backup. If all names are taken, returns one that is in use, so that the snapshot request
/// fails.
fn last_backup_name(since: Timestamp, snapshots: &[Arc<Snapshot>]) -> String {
    let first = format!("last-{}", since.strftime("%Y%m%dT%H%M%SZ"));
    let free = std::iter::once(first.clone())
        .chain((2..=MAX_LAST_BACKUPS).map(|number| format!("{first}-{number}")))
        .find(|name| snapshots.iter().all(|one| one.name != *name));
    free.unwrap_or(first)
}
