//! With `recovery.policy = "automatic"`, restores the archive if a forced recovery would lose entries that it has.
//!
//! The planner delays its forced recovery of an archived instance for this. If the archive cannot be read in time, or its
//! restore fails, the forced recovery takes place.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cetcd_api::{
    Error,
    actions::{RecoverEtcdInstance, RecoverEtcdInstanceRequest},
};
use cetcd_core::{Clock, Instance, InstanceId};
use cetcd_driver::{Next, Task};
use jiff::Timestamp;

use crate::Service;

const EVERY: Duration = Duration::from_secs(2);

/// Requests recoveries from the archive. Run it only on the leader.
#[derive(Clone)]
pub struct ArchiveRecovery<S> {
    service: S,
    clock: Arc<dyn Clock>,
    /// The instances whose present quorum loss has been dealt with.
    handled: BTreeSet<InstanceId>,
}

impl<S> ArchiveRecovery<S> {
    /// Sends its requests to `service`.
    pub fn new(service: S, clock: Arc<dyn Clock>) -> Self {
        Self { service, clock, handled: BTreeSet::new() }
    }
}

impl<S: AsRef<Service> + Send + 'static> Task for ArchiveRecovery<S> {
    async fn step(&mut self) -> Next {
        let (service, now) = (self.service.as_ref(), self.clock.now());
        let loss = |id: &InstanceId| service.view.status(id).and_then(|status| status.quorum.loss().cloned());
        self.handled.retain(|id| loss(id).is_some());
        for instance in
            service.view.instances_where(|one| one.spec.meta.archive_days.is_some() && one.spec.meta.pause.is_none())
        {
            let is_due = loss(&instance.id).is_some_and(|loss| {
                loss.is_final()
                    && loss.is_recoverable()
                    && loss.misplaced.is_empty()
                    && !loss.costs_nothing()
                    && now.duration_since(loss.unchanged_since()) >= loss.patience()
            });
            if !is_due || self.handled.contains(&instance.id) {
                continue;
            }
            if let Err(error) = service.recover_if_archive_is_newer(&instance, now).await {
                tracing::warn!(instance = %instance.id, %error, "cannot recover from the archive");
            } else {
                self.handled.insert(instance.id.clone());
            }
        }
        Next::After(EVERY)
    }
}

impl Service {
    async fn recover_if_archive_is_newer(&self, instance: &Instance, now: Timestamp) -> Result<(), Error> {
        if self.archive_beyond_survivors(instance).await?.is_none() {
            return Ok(());
        }
        tracing::warn!(instance = %instance.id, "restoring the archive, which is newer than the surviving members");
        let request = RecoverEtcdInstanceRequest { instance_id: instance.id.to_string(), ..Default::default() };
        self.perform::<RecoverEtcdInstance>(&self.as_root(&instance.account, &instance.region, now), request)
            .await
            .map(drop)
    }
}
