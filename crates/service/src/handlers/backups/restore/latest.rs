//! Finds the newest data of an instance. While its cluster serves, only the cluster may have that data. See
//! `docs/design/backups.md#latest`.

use std::{sync::Arc, time::Duration};

use cetcd_api::{
    Effect, Error, Text,
    actions::{CreateEtcdSnapshot, CreateEtcdSnapshotRequest},
    refusal, text,
};
use cetcd_cluster::MemberStatus;
use cetcd_core::{
    Instance, InstanceId, Status, Task,
    desired::{instance::Restore, task::TaskKind},
    recorded::backup::{Contents, Snapshot},
    report::{
        condition::ConditionKind,
        suggestion::{Destination, RestoreData, RestoreStep, Suggestion},
    },
};
use cetcd_rules::{
    backups::restorable::{OmissionCause, RestorePoint},
    cluster::planned::PlannedOutages,
    diagnosis::restore_step,
};
use futures::future::join_all;
use jiff::Timestamp;

use super::requested::ResolvedRestore;
use crate::{
    Context, Service, dry_run,
    handlers::{
        archive::archive_error,
        backups::{moment::describe_moment, recovery::BackupInventory},
    },
    steps::SuggestionExt,
};

/// How long the members get to report their revision.
const CLUSTER_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// A cluster that has just gone down is reported as down within a few observations.
const OUTAGE_POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_OUTAGE_POLLS: usize = 3;
const LATE_SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_LATE_SNAPSHOT_POLLS: usize = 80;

/// The parts of a request that decide what "latest" is.
pub(super) struct LatestRequest<'a> {
    pub source: &'a InstanceId,
    pub into: &'a Destination,
    pub skip_backup: bool,
    pub accepts_loss: bool,
}

impl Service {
    pub(super) async fn resolve_latest_restore(
        &self,
        context: &Context,
        wanted: &LatestRequest<'_>,
    ) -> Result<ResolvedRestore, Error> {
        let id = wanted.source;
        if matches!(wanted.into, Destination::New(_)) && !wanted.accepts_loss {
            // After a timeout, a backup may still have the newest data.
            let is_awaited = |_: &Instance, status: &Status, task: &Task| {
                prevents_snapshot(status, task) || is_returning(status, self.clock.now())
            };
            Box::pin(self.wait_while(context, id.as_str(), is_awaited)).await;
        }
        if !wanted.accepts_loss && !dry_run::is_active() {
            self.await_late_snapshot(context, id).await;
        }
        for _ in 0..MAX_OUTAGE_POLLS {
            let is_live = self.restorable_from_records(id).is_live
                || self.view.status(id).is_some_and(|status| is_returning(&status, self.clock.now()));
            let Some(instance) = self.find_instance(context, id.as_str()).filter(|_| is_live) else {
                return self.resolve_newest_backup(context, wanted).await;
            };
            match (self.read_cluster_position(&instance).await, wanted.into) {
                (Some(_), Destination::InPlace { .. }) => return Err(self.has_latest_data_error(wanted)),
                (Some(position), Destination::New(_)) => {
                    return Box::pin(self.resolve_live_copy(context, wanted, &instance, &position)).await;
                }
                (None, _) if wanted.accepts_loss => return self.resolve_newest_backup(context, wanted).await,
                (None, _) => self.timer.sleep(OUTAGE_POLL_INTERVAL).await,
            }
        }
        Err(refusal!(
            ResourceUnavailable,
            "No member of the instance `{id}` responds, but its cluster is not known to be down, so it may have newer data than its backups. Try again in a few seconds. To restore the newest backup anyway, set `AcceptLoss`.",
            "实例 `{id}` 的成员均无响应，但尚未确认集群已停止服务，它可能有比备份更新的数据。请几秒后重试。如仍要恢复最新的备份，请设置 `AcceptLoss`。"
        ))
    }

    /// Gives the controller the time of one retry to store the quarantined data of a deleted instance.
    async fn await_late_snapshot(&self, context: &Context, id: &InstanceId) {
        let is_due = || self.view.kept_data(id).is_some_and(|kept| kept.late_snapshot.is_some());
        for _ in 0..MAX_LATE_SNAPSHOT_POLLS {
            if !is_due() || self.visible_snapshots(context, id.as_str()).is_err() {
                return;
            }
            self.timer.sleep(LATE_SNAPSHOT_POLL_INTERVAL).await;
        }
    }

    /// The status of the member that is furthest ahead. `None` unless the cluster serves.
    async fn read_cluster_position(&self, instance: &Instance) -> Option<MemberStatus> {
        let (reader, cluster_id) = (self.clusters.reader.as_ref(), self.view.status(&instance.id)?.cluster_id?);
        let targets = self.member_targets(instance).await.ok()?;
        let read = async {
            // After this linearizable read, at least one member has every acknowledged write.
            reader.members(&targets).await.ok()?;
            let statuses = join_all(targets.iter().map(|target| reader.status(target))).await;
            let own = statuses.into_iter().flatten().filter(|status| status.cluster_id == cluster_id);
            own.max_by_key(|status| status.revision)
        };
        self.with_timeout(CLUSTER_READ_TIMEOUT, read).await.flatten()
    }

    async fn resolve_newest_backup(
        &self,
        context: &Context,
        wanted: &LatestRequest<'_>,
    ) -> Result<ResolvedRestore, Error> {
        let inventory = self.scan_and_register_backups(context, wanted.source, false).await?;
        self.resolve_newest_of(&inventory, wanted)
    }

    async fn scan_and_register_backups(
        &self,
        context: &Context,
        id: &InstanceId,
        skips_live_archive: bool,
    ) -> Result<BackupInventory, Error> {
        let (inventory, listed) = Box::pin(self.scan_backups(context, id, skips_live_archive)).await?;
        if !dry_run::is_active() {
            self.register_unknown_snapshots(context, id, &listed).await?;
        }
        Ok(inventory)
    }

    fn resolve_newest_of(
        &self,
        inventory: &BackupInventory,
        wanted: &LatestRequest<'_>,
    ) -> Result<ResolvedRestore, Error> {
        let LatestRequest { source, into, skip_backup, accepts_loss } = *wanted;
        let mut omissions = inventory.restorable.omissions.clone();
        // A version that only earlier moments need does not concern this restore.
        omissions.retain(|omission| omission.is_blocking || !matches!(omission.cause, OmissionCause::Version(..)));

        let choice = self.choose_latest(source, &inventory.restorable, accepts_loss, Some(into))?;
        let Some(moment) = choice.moment() else {
            let snapshot = chosen_snapshot(inventory, choice).ok_or_else(Error::internal)?;
            return self.resolve_snapshot_restore(snapshot, skip_backup, omissions);
        };
        if let Some(failure) = inventory.archive.record.scan.failure.clone() {
            return Err(archive_error(cetcd_archive::Error::Unavailable(failure)));
        }
        let found = describe_moment(&inventory.archive.catalog, moment)?;
        Ok(self.resolve_moment_restore(source, found, skip_backup, omissions))
    }

    /// Chooses a backup that has the cluster's current data, or else a new snapshot.
    async fn resolve_live_copy(
        &self,
        context: &Context,
        wanted: &LatestRequest<'_>,
        instance: &Instance,
        position: &MemberStatus,
    ) -> Result<ResolvedRestore, Error> {
        let id = &instance.id;
        let archived = self.await_current_archive(context, id, position.revision).await?;
        let inventory = self.scan_and_register_backups(context, id, archived.is_none()).await?;
        if self.has_current_backup(context, id, &inventory, position.revision, archived).await {
            return self.resolve_newest_of(&inventory, wanted);
        }

        let name = format!("copy-{}-{}", context.now.strftime("%Y%m%d-%H%M%S"), self.entropy.lowercase_alphanumeric(6));
        let request =
            CreateEtcdSnapshotRequest { instance_id: id.to_string(), snapshot_name: name, ..Default::default() };
        match self.check_snapshot_request(context, instance, &request).await {
            Ok(()) => Ok(self.resolve_fresh_snapshot(instance, position, request)),
            Err(_) if wanted.accepts_loss => self.resolve_newest_backup(context, wanted).await,
            Err(obstacle) => Err(no_fresh_snapshot_error(id, &obstacle)),
        }
    }

    /// Gives the archiver a few seconds to store everything from before the request. Returns the index that it has then
    /// reached. A watch does not count, because it records no users, roles or leases.
    async fn await_current_archive(
        &self,
        context: &Context,
        id: &InstanceId,
        revision: i64,
    ) -> Result<Option<u64>, Error> {
        let (record, status) = (self.archive_state(id).await?, self.view.status(id).unwrap_or_default());
        if record.is_watched() || !record.is_on_current_branch(&status) {
            return Ok(None);
        }

        self.await_archived(id, &context.now.to_string()).await?;
        let stored = self.archive_state(id).await?.shipped.stored;
        Ok((stored.time >= context.now && stored.revision >= revision).then_some(stored.index))
    }

    /// Whether the newest backup has the data of a cluster at `revision`. The index `archived` is known to have that data.
    async fn has_current_backup(
        &self,
        context: &Context,
        id: &InstanceId,
        inventory: &BackupInventory,
        revision: i64,
        archived: Option<u64>,
    ) -> bool {
        let reaches = |index: u64| archived.is_some_and(|archived| index >= archived);
        let Some(newest) = &inventory.restorable.newest else { return false };
        if let RestorePoint::Archive { timeline, point } = newest {
            let record = &inventory.archive.record;
            return record.scan.failure.is_none() && record.is_current(timeline) && reaches(point.index);
        }

        let status = self.view.status(id).unwrap_or_default();
        let snapshot = chosen_snapshot(inventory, newest).filter(|one| one.trouble.is_none());
        let position = snapshot.and_then(|one| one.contents.as_ref()?.position.as_ref());
        let Some(position) = position.filter(|position| status.is_on_branch(Some(&position.branch))) else {
            return false;
        };
        // A change of users or roles does not raise the revision.
        reaches(position.index) || (newest.revision() == revision && !self.had_auth(context, id).await)
    }

    /// Fails if the caller cannot have that snapshot taken now. Changes nothing.
    async fn check_snapshot_request(
        &self,
        context: &Context,
        instance: &Instance,
        request: &CreateEtcdSnapshotRequest,
    ) -> Result<(), Error> {
        context.require_effect(Effect::TAKES_SNAPSHOT, &context.instance_resource(instance.id.as_str()))?;
        if let Some(reason) = self.why_storage_is_unwritable(instance) {
            return Err(refusal!(
                OperationDenied,
                "Backup storage is not writable: {reason}.",
                "备份存储无法写入：{reason}。"
            ));
        }
        dry_run::require_accepted(self.run_internal_action::<CreateEtcdSnapshot>(context, request.clone())).await
    }

    fn resolve_fresh_snapshot(
        &self,
        instance: &Instance,
        position: &MemberStatus,
        request: CreateEtcdSnapshotRequest,
    ) -> ResolvedRestore {
        let restore = Restore {
            id: self.entropy.uuid(),
            source: instance.id.clone(),
            snapshot: request.snapshot_name.clone(),
            object: None,
            restores_users: false,
            skip_backup: false,
            moment: None,
            recovery: None,
        };
        let estimate = Contents {
            position: None,
            version: position.version.parse().unwrap_or_else(|_| self.desired_version(instance)),
            cluster_id: position.cluster_id,
            revision: position.revision,
            keys: 0,
            bytes: position.database_bytes,
            stored_bytes: 0,
            sha256: String::new(),
        };
        ResolvedRestore { restore, contents: estimate, omissions: Vec::new(), fresh_snapshot: Some(request) }
    }

    /// The refusal to replace the data of a serving instance with its latest data.
    fn has_latest_data_error(&self, wanted: &LatestRequest<'_>) -> Error {
        let id = wanted.source;
        let found = self.restorable_from_records(id);
        let Some(snapshot @ RestorePoint::Snapshot { name, .. }) = found.snapshots.first() else {
            let copy = RestoreStep { data: RestoreData::LATEST, into: Destination::New(None) }.command(id);
            return refusal!(
                OperationDenied,
                "The instance `{id}` is serving, so it already has its latest data. It has no snapshot to go back to. To copy it, run `{copy}`. Nothing was changed.",
                "实例 `{id}` 正在提供服务，它的数据已是最新，也没有可供回退的快照。如需复制该实例，请执行 `{copy}`。未做任何更改。"
            );
        };

        let step = self.with_instance_records(id, |records| restore_step::for_restore_point(snapshot, records));
        let step = step.keeping_requested_destination(Some(wanted.into));
        let command = step.command(id);
        refusal!(
            OperationDenied,
            "The instance `{id}` is serving, so it already has its latest data. To go back to its newest snapshot, `{name}`, and discard the later writes, run `{command}`. Nothing was changed.",
            "实例 `{id}` 正在提供服务，它的数据已是最新。如需回退到最新的快照 `{name}` 并丢弃此后的写入，请执行 `{command}`。未做任何更改。"
        )
        .with_suggestion(Suggestion::Restore(step))
    }
}

/// Whether no snapshot of the newest data can be requested until `task` has ended.
fn prevents_snapshot(status: &Status, task: &Task) -> bool {
    let stops_or_starts =
        matches!(task.kind, TaskKind::DeleteInstance | TaskKind::HibernateInstance | TaskKind::WakeInstance);
    (stops_or_starts || status.restore.is_replacing_data()) && !task.is_failing()
}

/// Whether the cluster is down only for a planned stop, such as the restart of its only member. It has lost nothing, so
/// no backup stands for its newest data.
fn is_returning(status: &Status, now: Timestamp) -> bool {
    let keeps_data = !status.has_lost_history() && !status.restore.is_replacing_data();
    keeps_data && status.fails_due_to_planned_stop(ConditionKind::Quorum, now)
}

/// Tells the caller of a dry run that the copy needs a new snapshot.
pub(super) fn fresh_snapshot_notice() -> Text {
    text!(
        "No backup is known to have the current data, so the copy starts with a new snapshot.",
        "无法确认已有备份包含当前数据，因此会先创建一份新快照再复制。"
    )
}

fn chosen_snapshot<'a>(inventory: &'a BackupInventory, choice: &RestorePoint) -> Option<&'a Arc<Snapshot>> {
    let RestorePoint::Snapshot { name, .. } = choice else { return None };
    inventory.snapshots.iter().find(|one| one.name == *name)
}

fn no_fresh_snapshot_error(id: &InstanceId, obstacle: &Error) -> Error {
    let text = text!(
        [obstacle = obstacle.text()],
        "The latest data of `{id}` may be in no backup, and no snapshot can be taken. {obstacle} To restore the newest backup instead, set `AcceptLoss`.",
        "实例 `{id}` 的最新数据可能不在任何备份中，且目前无法创建快照。{obstacle}如需改为恢复最新的备份，请设置 `AcceptLoss`。"
    );
    Error::new(obstacle.code(), text)
}
