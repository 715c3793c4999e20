//! The controller of one instance's backups. It reads the records, asks the planner and performs one step.

mod ancestry;
mod space;
mod storage;

use std::sync::Arc;

use cetcd_backup_storage::{BackupError, Cause};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::policy::Policy,
    observed::Observed,
    recorded::{
        backup::{MemoryShortage, Snapshot, location::next_check},
        lineage::{ancestry::Ancestry, detection::is_retention_suspended},
    },
    report::event::{Event, EventKind, Level},
};
use cetcd_rules::{
    backups::{
        plan::{self, Next, Observation},
        retention,
    },
    record::planned_stop::expects_members,
};
use cetcd_store::{
    Txn, events,
    records::{self, Record},
};
use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;

use super::take::{ObservedCluster, rebuild_now, take_now, updated_task};
use crate::{
    Error, Result, World,
    backups::{attached::with_restore_test_version, is_restore_blocked},
    observe::{ObserverCache, observe},
    world::reading::InstanceReader,
};

/// How long a restore test waits if no slot is free. It does not queue, because a snapshot may become due meanwhile.
const RESTORE_TEST_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(2);

/// How often a snapshot checks whether the members are back from a planned stop.
const MEMBER_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// The outcome of a reconciliation, which decides when the next one runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupOutcome {
    /// Something was done: observe again at once.
    Acted,
    /// Something failed: observe again after a pause.
    Failed,
    /// Nothing is due until this time, or until a record changes.
    Waiting(Option<Timestamp>),
    /// The instance and all its backups are gone.
    Gone,
}

/// Takes, tests and removes the backups of one instance. Its state in memory can be lost without harm.
pub struct BackupController {
    world: Arc<World>,
    id: InstanceId,
    reading: InstanceReader,
    memory: ObserverCache,
    shared: ancestry::LastSync,
    /// When the storage is next searched for unrecorded snapshots and leftovers.
    search_at: Timestamp,
    /// When the recorded snapshots were last looked for; `None` if a check is due.
    checked_at: Option<Timestamp>,
    /// When a restore test last could not run, and how many times in a row.
    untried: Option<(Timestamp, u32)>,
    /// The object that was just verified. It counts only for the deletions that follow directly.
    intact: Option<String>,
    /// The time of the last restore whose replaced data this controller has removed.
    cleared_restore: Option<Timestamp>,
    /// Signals a change of the instance's records. Without it, such a change does not interrupt a restore test.
    woken: Option<watch::Receiver<u64>>,
}

/// The records that a reconciliation begins with.
struct Records {
    instance: Option<Record<Instance>>,
    status: Status,
    ancestry: Ancestry,
    policies: Vec<Record<Policy>>,
    snapshots: Vec<Record<Snapshot>>,
    /// Whether the instance was deleted and has left an archive.
    has_kept_archive: bool,
}

impl Records {
    /// Whether no snapshot may be deleted automatically, because the cluster has lost data or may have.
    fn is_retention_suspended(&self, snapshots: &[Snapshot]) -> bool {
        let own: Vec<Snapshot> =
            snapshots.iter().filter(|one| !self.ancestry.abandons(one.branch())).cloned().collect();
        self.instance.as_ref().is_some_and(|known| is_retention_suspended(&known.value, &self.status, &own))
    }

    /// The objects that are kept whatever their policy says, because later snapshots may lack their data.
    fn objects_exempt_from_retention(&self, snapshots: &[Snapshot]) -> Vec<String> {
        let mut spared = self.status.history.unconfirmed.clone();
        spared.extend(ancestry::latest_restorable_object(&self.ancestry, snapshots));
        spared
    }

    /// Returns the instance's creation time, from which backups are expected.
    fn instance_created_at(&self, now: Timestamp) -> Timestamp {
        self.instance.as_ref().map_or(now, |instance| instance.value.created_at)
    }
}

impl BackupController {
    /// A controller of the backups of `id`.
    pub fn new(world: impl Into<Arc<World>>, id: InstanceId) -> Self {
        let world = world.into();
        let reading = InstanceReader::new(Arc::clone(&world.store), id.clone());
        Self {
            world,
            id,
            reading,
            memory: ObserverCache::default(),
            shared: ancestry::LastSync::default(),
            search_at: Timestamp::MIN,
            checked_at: None,
            untried: None,
            intact: None,
            cleared_restore: None,
            woken: None,
        }
    }

    /// Makes the controller notice changes of its instance, its policies and its snapshots during a restore test.
    #[must_use]
    pub fn with_change_signal(self, changes: watch::Receiver<u64>) -> Self {
        Self { woken: Some(changes), ..self }
    }

    /// The ID of the instance whose backups this controller manages.
    pub fn id(&self) -> &InstanceId {
        &self.id
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.world.clock.now()
    }

    /// Reads the records, plans, and performs the one planned step.
    pub async fn reconcile(&mut self) -> Result<BackupOutcome> {
        let seen = self.read_records().await?;
        if seen.instance.is_none() && seen.snapshots.is_empty() {
            return Ok(BackupOutcome::Gone);
        }
        if self.sync_ancestry(&seen).await? {
            return Ok(BackupOutcome::Acted);
        }
        let now = self.world.clock.now();
        let next = self.plan_next_step(&seen, now);
        if !matches!(next, Next::Collect { .. } | Next::Expire { .. } | Next::Delete { .. }) {
            self.intact = None;
        }
        // Retention must not count a snapshot that has vanished since the last check.
        let is_due =
            matches!(next, Next::Collect { .. } | Next::Expire { .. }) || self.next_storage_check_at(&seen, now) <= now;
        if (is_due && self.check_stored_snapshots(&seen).await?) || self.search_if_due(&seen, now).await? {
            return Ok(BackupOutcome::Acted);
        }
        if seen.instance.is_some() {
            // No backup is due during a hibernation, and the next one is due an interval after it.
            let policies = seen.policies.iter().filter(|_| seen.status.hibernation.is_none());
            let snapshots = seen.snapshots.iter();
            self.world.backup_metrics.update_instance_gauges(
                &self.id,
                seen.status.woken_at.unwrap_or_else(|| seen.instance_created_at(now)),
                policies.map(|record| &record.value),
                snapshots.map(|record| &record.value),
            );
        } else {
            self.world.backup_metrics.remove_instance_series(&self.id);
        }
        tracing::trace!(instance = %self.id, ?next, "backups");
        let outcome = match next {
            Next::Wait { until } => BackupOutcome::Waiting(until),
            Next::Delete { name } => self.remove_snapshot(&seen, &name).await?,
            Next::Collect { name } => self.mark_for_deletion(&seen, &name).await?,
            Next::Expire { name } => self.mark_expired(&seen, &name).await?,
            Next::RecordRunningExpiry { name, until } => {
                self.edit_snapshot(&seen, &name, |snapshot| snapshot.running_expiry = Some(until)).await?
            }
            Next::RecordKeyDrop { name } => {
                self.edit_snapshot(&seen, &name, |snapshot| snapshot.precedes_key_drop = true).await?
            }
            Next::Begin { policy, slot, name } => self.record_scheduled_snapshot(&seen, &policy, slot, name).await?,
            Next::Take { name } => self.take_snapshot(&seen, &name).await?,
            Next::RestoreTest { name } => self.test_restore(&seen, &name).await?,
        };
        Ok(match outcome {
            BackupOutcome::Waiting(until) if seen.snapshots.iter().any(|record| record.value.is_stored()) => {
                BackupOutcome::Waiting(
                    until
                        .into_iter()
                        .chain(self.shared.retry_at())
                        .chain([self.next_storage_check_at(&seen, self.now())])
                        .min(),
                )
            }
            outcome => outcome,
        })
    }

    fn next_storage_check_at(&self, seen: &Records, now: Timestamp) -> Timestamp {
        // A check in the future was made before the clock was set back.
        let checked_at = self.checked_at.filter(|at| *at <= now);
        checked_at.map_or(now, |at| {
            next_check(seen.snapshots.iter().map(|record| &record.value), at, seen.instance.is_none())
        })
    }

    /// Asks the planner for the next step.
    fn plan_next_step(&self, seen: &Records, now: Timestamp) -> Next {
        let policies: Vec<Policy> = seen.policies.iter().map(|record| record.value.clone()).collect();
        let snapshots: Vec<Snapshot> = seen.snapshots.iter().map(|record| record.value.clone()).collect();
        let instance = seen.instance.as_ref();
        let ready =
            seen.status.cluster_id.is_some() && instance.is_some_and(|i| is_ready_for_backups(&i.value, &seen.status));
        let born = seen.instance_created_at(now);
        let before_change = instance.map(|instance| Snapshot::name_before_change(&instance.value, &seen.status));
        let before_change = before_change.as_deref().unwrap_or_default();
        let observation = Observation {
            instance: &self.id,
            born,
            ready,
            hibernating: seen.status.hibernation.is_some(),
            holds_retention: seen.is_retention_suspended(&snapshots),
            unconfirmed: &seen.objects_exempt_from_retention(&snapshots),
            policies: &policies,
            snapshots: &snapshots,
            before_change,
            has_kept_archive: seen.has_kept_archive,
            running_time: self.world.clock.running_time(),
            final_retention: self.world.policies.quarantine_retention,
        };
        plan::next_step(&observation, now)
    }

    async fn read_records(&self) -> Result<Records> {
        let (store, id) = (self.world.store.as_ref(), &self.id);
        // Read the snapshots first, so that none is newer than the instance that it is compared with.
        let snapshots = records::snapshots(store, id).await?;
        let instance: Option<Record<Instance>> = records::get(store, &records::instance_key(id)).await?;
        let status: Option<Record<Status>> = records::get(store, &records::status_key(id)).await?;
        let has_kept_archive = instance.is_none() && store.get(&cetcd_store::kept_archive::key(id)).await?.is_some();
        Ok(Records {
            has_kept_archive,
            instance,
            status: status.map_or_default(|record| record.value),
            ancestry: cetcd_store::ancestry::get(store, id).await?,
            policies: records::policies(store, id).await?,
            snapshots,
        })
    }

    /// Marks a snapshot for deletion before any of its objects is removed. A restore that begins at the same time then
    /// finds it either whole or not at all.
    async fn mark_for_deletion(&mut self, seen: &Records, name: &str) -> Result<BackupOutcome> {
        let snapshot = snapshot_by_name(seen, name)?;
        let successor = retention::successor(&snapshot.value, seen.snapshots.iter().map(|record| &record.value));
        if let Some(successor) = successor.filter(|one| self.intact.as_ref() != Some(&one.object)) {
            // Policies and snapshots can change during the read, so retention decides again afterwards.
            return Ok(if self.verify_snapshot(successor).await {
                BackupOutcome::Acted
            } else {
                BackupOutcome::Failed
            });
        }
        let txn =
            Txn::new().replace_snapshot(&Snapshot { deleting: true, ..snapshot.value.clone() }, snapshot.revision);
        self.commit_snapshot_change(txn, name).await
    }

    /// Marks an expired snapshot for deletion, once the newer one that replaces it has been read back.
    async fn mark_expired(&mut self, seen: &Records, name: &str) -> Result<BackupOutcome> {
        let expired = &snapshot_by_name(seen, name)?.value;
        let good = seen.snapshots.iter().map(|record| &record.value).filter(|one| one.is_good() && expired.is_good());
        let successor = good.max_by_key(|one| one.sort_key()).filter(|one| one.name != name);
        if let Some(successor) = successor.filter(|one| self.intact.as_ref() != Some(&one.object)) {
            let is_intact = self.verify_snapshot(successor).await;
            return Ok(if is_intact { BackupOutcome::Acted } else { BackupOutcome::Failed });
        }
        self.edit_snapshot(seen, name, |snapshot| snapshot.deleting = true).await
    }

    async fn edit_snapshot(
        &self,
        seen: &Records,
        name: &str,
        edit: impl FnOnce(&mut Snapshot),
    ) -> Result<BackupOutcome> {
        let Record { value: mut snapshot, revision } = snapshot_by_name(seen, name)?.clone();
        edit(&mut snapshot);
        self.commit_snapshot_change(Txn::new().replace_snapshot(&snapshot, revision), name).await
    }

    async fn remove_snapshot(&self, seen: &Records, name: &str) -> Result<BackupOutcome> {
        let snapshot = snapshot_by_name(seen, name)?;
        let _slot = self.world.slots.acquire_snapshot_slot(&self.id).await;
        let last = seen.instance.is_none()
            && seen.snapshots.len() == 1
            && !cetcd_store::remains::has_other_than_snapshots(self.world.store.as_ref(), &self.id).await?;
        let in_storage = !snapshot.value.record_only;
        let mut removed = if in_storage { self.world.backups.remove(&snapshot.value).await } else { Ok(()) };
        if last && in_storage && removed.is_ok() {
            // No backup is left that needs the instance's key.
            removed = self.world.backups.remove_backup_key(&self.id).await;
        }
        if let Err(error) = removed {
            return self.record_failed_removal(snapshot, error.to_string()).await;
        }
        let mut txn = Txn::new()
            .remove(records::snapshot_key(&self.id, name), snapshot.revision)
            .delete(records::snapshot_password_key(&self.id, name));
        if last {
            txn = cetcd_store::remains::forget(txn, &self.id);
        }
        let task = updated_task(&self.world, &snapshot.value).await?;
        if let Some((task, revision)) = &task {
            txn = txn.replace_task(task, *revision);
        }
        tracing::info!(instance = %self.id, snapshot = name, "removed a snapshot");
        let event = Event::new(EventKind::BackupRemoved, self.world.clock.now());
        let kept = self.commit_with_event(txn, name, event).await?;
        if let Some((task, _)) = &task {
            self.world.task_metrics.record_finished(task);
        }
        Ok(kept)
    }

    /// Records that the storage did not remove a snapshot. The removal is retried later, and other work continues.
    async fn record_failed_removal(&self, snapshot: &Record<Snapshot>, reason: String) -> Result<BackupOutcome> {
        let (name, now) = (&snapshot.value.name, self.world.clock.now());
        tracing::warn!(instance = %self.id, snapshot = name, reason, "cannot remove a snapshot; retrying");
        let mut kept = snapshot.value.clone();
        kept.record_refused_deletion(reason.clone(), now);
        let txn = Txn::new().replace_snapshot(&kept, snapshot.revision);
        if kept.refusal.is_some_and(|refusal| refusal.times > 1) {
            return self.commit_snapshot_change(txn, name).await;
        }
        let event = Event::new(EventKind::BackupKept, now).level(Level::Warning).reason(reason);
        self.commit_with_event(txn, name, event).await
    }

    /// Records a scheduled snapshot and its time slot in one transaction, so that no slot runs twice.
    async fn record_scheduled_snapshot(
        &self,
        seen: &Records,
        policy: &str,
        slot: Timestamp,
        name: String,
    ) -> Result<BackupOutcome> {
        let gone = || Error::Missing { what: format!("the snapshot policy {policy}") };
        let instance = seen.instance.as_ref().ok_or_else(gone)?;
        let policy = seen.policies.iter().find(|record| record.value.name == policy).ok_or_else(gone)?;
        let snapshot = Snapshot::for_policy_slot(
            &instance.value,
            &policy.value,
            slot,
            name,
            Snapshot::generate_object_id(self.world.entropy.as_ref()),
        );
        let mut next = policy.value.clone();
        next.last_slot = Some(slot);
        let txn = Txn::new()
            .if_instance_exists(&self.id)
            .replace_policy(&self.id, &next, policy.revision)
            .create_snapshot(&snapshot);
        self.commit_snapshot_change(txn, &snapshot.name).await
    }

    async fn take_snapshot(&mut self, seen: &Records, name: &str) -> Result<BackupOutcome> {
        let snapshot = snapshot_by_name(seen, name)?;
        let Some(instance) = &seen.instance else { return Ok(BackupOutcome::Gone) };
        if let Some(moment) = &snapshot.value.moment {
            rebuild_now(&self.world, &instance.value, snapshot.clone(), moment).await?;
            return Ok(BackupOutcome::Acted);
        }
        let observed = if instance.value.spec.hosting.is_hosted() {
            observe(&self.world, &self.reading, &instance.value, &seen.status, &mut self.memory).await?
        } else {
            Observed::default()
        };
        if Box::pin(self.awaits_members(&seen.status, &observed)).await? {
            return Ok(BackupOutcome::Waiting(self.now().saturating_add(MEMBER_POLL_INTERVAL).ok()));
        }
        if !Box::pin(self.make_room(seen, snapshot, &observed)).await? {
            return Ok(BackupOutcome::Acted);
        }
        let cluster = ObservedCluster {
            instance,
            status: &seen.status,
            observed: &observed,
            certificates: self.memory.certificates.as_deref(),
        };
        match take_now(&self.world, &cluster, snapshot.clone()).await {
            Ok(taken) => {
                // The data that a restore replaced is kept until a later snapshot has been verified.
                let restored_at = seen.status.restored.as_ref().map(|restored| restored.at);
                if restored_at != self.cleared_restore
                    && restored_at.is_some_and(|at| at < taken.value.taken_at())
                    && self.verify_snapshot(&taken.value).await
                {
                    self.world.members.drop_replaced(&self.id).await?;
                    self.cleared_restore = restored_at;
                }
                Ok(BackupOutcome::Acted)
            }
            // The error and the time of the retry are already in the snapshot's record.
            Err(Error::Backup(_)) => Ok(BackupOutcome::Acted),
            Err(error) => Err(error),
        }
    }

    /// Whether no member serves because of a planned stop. `before` is the status from before the observation.
    async fn awaits_members(&self, before: &Status, observed: &Observed) -> Result<bool> {
        if observed.members.is_empty() || observed.members.iter().any(|member| member.serving().is_some()) {
            return Ok(false);
        }

        // The stop may have been recorded or cleared during the observation.
        let after: Option<Record<Status>> =
            records::get(self.world.store.as_ref(), &records::status_key(&self.id)).await?;
        let expects = |status: &Status| expects_members(status, &observed.members, self.now());
        Ok(expects(before) || after.is_some_and(|record| expects(&record.value)))
    }

    /// Runs a restore test of the snapshot and records the result. A test that could not run is retried with backoff.
    async fn test_restore(&mut self, seen: &Records, name: &str) -> Result<BackupOutcome> {
        let now = self.world.clock.now();
        let snapshot = snapshot_by_name(seen, name)?;
        // A new request for a test clears the error, and does not wait.
        if let Some((at, tries)) = self.untried.filter(|_| !snapshot.value.test_error.is_empty()) {
            let again =
                at.saturating_add(cetcd_core::recorded::backup::snapshot::retry_backoff(tries + 2)).unwrap_or(now);
            if again > now {
                return Ok(BackupOutcome::Waiting(Some(again)));
            }
        }
        let Some(mut slot) = self.world.slots.try_acquire_restore_test_slot(&self.id) else {
            return Ok(BackupOutcome::Waiting(now.saturating_add(RESTORE_TEST_RETRY_DELAY).ok()));
        };
        if let Some(shortage) = self.memory_shortage(&snapshot.value).await {
            let read = tokio::select! {
                biased;
                read = self.world.backups.read_back(&snapshot.value) => read,
                () = slot.wait_until_preempted() => return Ok(BackupOutcome::Acted),
                () = self.until_test_must_yield() => return Ok(BackupOutcome::Acted),
            };
            match read {
                Ok(()) => return self.record_read_back(snapshot, shortage).await,
                // The test confirms the damage before it would start etcd.
                Err(error) if error.cause == Cause::Damaged => {}
                Err(error) => return self.postpone_test(snapshot, error).await,
            }
        }

        let instance = seen.instance.as_ref().map(|instance| &instance.value);
        let tested = with_restore_test_version(&self.world.external, instance, &seen.status, &snapshot.value);
        let outcome = tokio::select! {
            biased;
            outcome = self.world.backups.test_restore(&tested, self.world.software.as_ref()) => Some(outcome),
            () = slot.wait_until_preempted() => None,
            () = self.until_test_must_yield() => None,
        };
        drop(slot);
        let restore_test = match outcome {
            None => {
                tracing::info!(instance = %self.id, snapshot = name, "interrupted a restore test for other work; it will run again afterwards");
                return Ok(BackupOutcome::Acted);
            }
            Some(Ok(restore_test)) => restore_test,
            Some(Err(error)) => return self.postpone_test(snapshot, error).await,
        };
        self.untried = None;
        self.intact = restore_test.passed.then(|| snapshot.value.object.clone());
        self.world.backup_metrics.record_restore_test(&restore_test);
        if restore_test.passed {
            tracing::info!(instance = %self.id, snapshot = name, millis = restore_test.millis, "a backup passed its restore test");
        } else {
            tracing::error!(instance = %self.id, snapshot = name, reason = restore_test.message, "a backup failed its restore test");
        }
        let event = Event::new(EventKind::DrillPassed, restore_test.at);
        let event = if restore_test.passed {
            event
        } else {
            Event { kind: EventKind::DrillFailed, ..event }.level(Level::Error).reason(restore_test.message.as_str())
        };
        let mut verified = snapshot.value.clone();
        verified.record_restore_test(restore_test);
        let txn = Txn::new().replace_snapshot(&verified, snapshot.revision);
        self.commit_with_event(txn, name, event).await
    }

    /// Returns the shortage that rules out an automatic restore test of the snapshot.
    async fn memory_shortage(&self, snapshot: &Snapshot) -> Option<MemoryShortage> {
        let contents = snapshot.contents.as_ref().filter(|_| !snapshot.test_requested)?;
        self.world.software.memory_shortage(contents.bytes, contents.keys).await
    }

    async fn record_read_back(
        &mut self,
        snapshot: &Record<Snapshot>,
        shortage: MemoryShortage,
    ) -> Result<BackupOutcome> {
        let name = &snapshot.value.name;
        tracing::info!(instance = %self.id, snapshot = name, ?shortage, "only read a backup back, because its restore test would not fit into memory");
        self.untried = None;
        self.intact = Some(snapshot.value.object.clone());

        let mut read = snapshot.value.clone();
        read.record_read_back(shortage);
        let txn = Txn::new().replace_snapshot(&read, snapshot.revision);
        self.commit_snapshot_change(txn, name).await
    }

    /// Records why a restore test could not run. This does not mark the snapshot as bad: the next storage check finds
    /// out whether it is missing or unreadable.
    async fn postpone_test(&mut self, snapshot: &Record<Snapshot>, error: BackupError) -> Result<BackupOutcome> {
        let name = &snapshot.value.name;
        tracing::warn!(instance = %self.id, snapshot = name, %error, "a restore test could not run; it will be retried");
        let tries = self.untried.map_or(0, |(_, tries)| tries);
        self.untried = Some((self.world.clock.now(), tries.saturating_add(1)));
        self.checked_at = None;
        let txn = Txn::new()
            .replace_snapshot(&Snapshot { test_error: error.reason, ..snapshot.value.clone() }, snapshot.revision);
        self.commit_snapshot_change(txn, name).await?;
        Ok(BackupOutcome::Failed)
    }

    /// Returns when a restore test must yield to a requested snapshot, a deletion or a change of the instance.
    ///
    /// It does not yield to scheduled snapshots: with an interval of one minute, no test would ever finish.
    async fn until_test_must_yield(&self) {
        let Some(mut woken) = self.woken.clone() else { return std::future::pending().await };
        loop {
            woken.borrow_and_update();
            // A failed read is ignored. The records are read again after the next change.
            if let Ok(seen) = self.read_records().await
                && (seen.ancestry != self.shared.ancestry
                    || preempts_restore_test(&self.plan_next_step(&seen, self.world.clock.now()), &seen))
            {
                return;
            }
            if woken.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Commits a change of a snapshot together with its event.
    async fn commit_with_event(&self, txn: Txn, name: &str, event: Event) -> Result<BackupOutcome> {
        let txn = events::with_backup_event(self.world.store.as_ref(), &self.id, txn, event.detail(name)).await?;
        self.commit_snapshot_change(txn, name).await
    }

    async fn commit_snapshot_change(&self, txn: Txn, name: &str) -> Result<BackupOutcome> {
        let outcome = self.world.store.txn(txn).await?;
        if outcome.succeeded {
            Ok(BackupOutcome::Acted)
        } else {
            Err(Error::Conflict { what: format!("the snapshot {name}") })
        }
    }
}

fn preempts_restore_test(next: &Next, seen: &Records) -> bool {
    match next {
        Next::Delete { .. } | Next::Expire { .. } | Next::RecordRunningExpiry { .. } | Next::Wait { .. } => true,
        Next::Take { name } => snapshot_by_name(seen, name).is_ok_and(|record| record.value.policy().is_none()),
        Next::Begin { .. } | Next::Collect { .. } | Next::RecordKeyDrop { .. } | Next::RestoreTest { .. } => false,
    }
}

/// Whether snapshots are taken, tested and collected. A restore suspends this unless it is blocked: the owner then needs to
/// know which snapshots can be restored.
fn is_ready_for_backups(instance: &Instance, status: &Status) -> bool {
    let is_blocked = is_restore_blocked(instance, status);
    // Accepting the cluster's current data starts a new branch. The next snapshot waits for that branch.
    let awaits_branch = status.history.is_accepted(instance) && instance.spec.requests.migration.is_none();
    !awaits_branch && !instance.spec.requests.is_leaving() && (status.pending_restore(instance).is_none() || is_blocked)
}

fn snapshot_by_name<'a>(seen: &'a Records, name: &str) -> Result<&'a Record<Snapshot>> {
    let found = seen.snapshots.iter().find(|record| record.value.name == name);
    found.ok_or_else(|| Error::Missing { what: format!("the snapshot {name}") })
}
