//! Automatic upgrades to new patch releases. They are ordinary requests, made as the account's root user.

use std::sync::Arc;

use cetcd_api::{
    Error,
    actions::{CreateEtcdSnapshot, CreateEtcdSnapshotRequest, UpgradeEtcdInstance, UpgradeEtcdInstanceRequest},
};
use cetcd_core::{
    Clock, Instance,
    base::epoch::Leadership,
    desired::task::{TaskKind, TaskState},
};
use cetcd_driver::{NextRun, Task};
use cetcd_rules::{
    changes::patching::{self, PatchStep},
    cluster::policies::Policies,
};
use jiff::{SignedDuration, Timestamp};

use super::STEP_INTERVAL;
use crate::Service;

/// How long an instance is left alone after its upgrade failed or was cancelled.
const BACKOFF_AFTER_FAILURE: SignedDuration = SignedDuration::from_hours(24);

/// The name prefix of a snapshot that is taken for a patch.
const SNAPSHOT_NAME_PREFIX: &str = "before-patch-";

/// Upgrades instances with `AutoUpgrade` to new patch releases.
#[derive(Clone)]
pub struct Patching<S> {
    /// Handles the requests.
    pub service: S,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
    /// A step does nothing unless this control plane leads.
    pub leadership: Arc<dyn Leadership>,
    /// Provides the maintenance window and the advisories.
    pub policies: Policies,
    /// The most instances that are upgraded at once.
    pub at_once: usize,
}

impl<S: AsRef<Service> + Send + 'static> Task for Patching<S> {
    async fn step(&mut self) -> NextRun {
        if self.leadership.epoch().is_some() {
            self.service.as_ref().start_due_patch_upgrades(&self.policies, self.at_once, self.clock.now()).await;
        }
        NextRun::After(STEP_INTERVAL)
    }
}

impl Service {
    /// Starts the due upgrades, with at most `at_once` running at a time. Failures are retried at the next call.
    async fn start_due_patch_upgrades(&self, policies: &Policies, at_once: usize, now: Timestamp) {
        let patched = self.view.instances_where(|instance| instance.spec.meta.auto_patch);
        let all: Vec<_> = patched.iter().filter_map(|one| Some((one.as_ref(), self.view.status(&one.id)?))).collect();
        if all.is_empty() {
            return;
        }
        let (mut binaries, mut images) = (self.versions.installed(), self.images.clone());
        // A version that failed on one instance is not tried on any other.
        let abandoned = all.iter().filter_map(|(instance, status)| status.abandoned_upgrade(&instance.spec));
        for failed in abandoned.filter(|failed| !failed.is_healed) {
            for candidates in [&mut binaries, &mut images] {
                candidates.retain(|version| *version != failed.version);
            }
        }
        let upgrades = |instance: &Instance| {
            self.view.tasks_of_instance(&instance.id).into_iter().filter(|task| task.kind == TaskKind::UpgradeInstance)
        };
        let is_under_way = |instance: &Instance| {
            upgrades(instance).any(|task| task.is_open())
                || self
                    .view
                    .snapshots_of(&instance.id)
                    .iter()
                    .any(|one| one.is_unfinished() && one.name.starts_with(SNAPSHOT_NAME_PREFIX))
        };
        let mut under_way = all.iter().filter(|(instance, _)| is_under_way(instance)).count();
        for (instance, status) in &all {
            if under_way >= at_once {
                return;
            }
            if upgrades(instance).any(|task| {
                task.state == TaskState::Failed && now.duration_since(task.updated_at) < BACKOFF_AFTER_FAILURE
            }) {
                continue;
            }
            let snapshots = self.view.snapshots_of(&instance.id);
            let snapshots: Vec<_> = snapshots.iter().map(AsRef::as_ref).collect();
            let candidates = if instance.spec.hosting.kubernetes().is_some() { &images } else { &binaries };
            let Some(patch) = patching::next_step(instance, status, &snapshots, candidates, policies, now) else {
                continue;
            };
            match self.begin_patch(instance, &patch, now).await {
                Ok(()) => under_way += 1,
                Err(error) => tracing::warn!(instance = %instance.id, %error, "cannot start an automatic upgrade"),
            }
        }
    }

    async fn begin_patch(&self, instance: &Instance, patch: &PatchStep, now: Timestamp) -> Result<(), Error> {
        let (instance_id, context) =
            (instance.id.to_string(), self.root_context(&instance.account, &instance.region, now));
        match patch {
            PatchStep::TakeSnapshot => {
                let snapshot_name = format!("{SNAPSHOT_NAME_PREFIX}{}", now.strftime("%Y%m%d-%H%M%S"));
                let request = CreateEtcdSnapshotRequest { instance_id, snapshot_name, ..Default::default() };
                self.run_internal_action::<CreateEtcdSnapshot>(&context, request).await.map(drop)
            }
            PatchStep::Upgrade(version) => {
                tracing::info!(instance = instance_id, %version, "upgrading the instance because AutoUpgrade is set to patch");
                let request =
                    UpgradeEtcdInstanceRequest { instance_id, etcd_version: version.to_string(), ..Default::default() };
                self.run_internal_action::<UpgradeEtcdInstance>(&context, request).await.map(drop)
            }
        }
    }
}
