//! Finds backups after a loss: those of deleted instances, and those that the store does not know.

use std::{collections::BTreeSet, sync::Arc};

use cetcd_api::{
    Error,
    actions::{
        DescribeEtcdDeletedInstances, DescribeEtcdDeletedInstancesRequest, DescribeEtcdDeletedInstancesResponse,
        ScanEtcdBackups, ScanEtcdBackupsRequest, ScanEtcdBackupsResponse,
    },
    refusal,
    structures::EtcdDeletedInstance,
};
use cetcd_core::{
    Instance, InstanceId,
    base::running_time::Now,
    desired::task::TaskKind,
    recorded::{
        backup::{Snapshot, SnapshotState},
        lineage::ancestry::Ancestry,
    },
};
use cetcd_rules::backups::{expiry::Backups, restorable::RestorePoint, retention};
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use crate::{Context, Handler, Service, handlers::lookup, steps::to_api_restore_step};

/// The default and the largest page size.
const DEFAULT_AND_MAX_PAGE_SIZE: (usize, usize) = (20, 100);

impl Handler<DescribeEtcdDeletedInstances> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdDeletedInstancesRequest,
    ) -> Result<DescribeEtcdDeletedInstancesResponse, Error> {
        let now = self.present(context);
        let shown = |id: InstanceId| {
            let snapshots = self.visible_snapshots(context, id.as_str()).ok()?;
            let found = context
                .is_allowed_on(&context.instance_resource(id.as_str()))
                .then(|| self.restorable_from_records(&id))?;
            let data = self.view.kept_data(&id);
            let name = self.view.last_outline(&id).map(|outline| outline.name);
            let stored: Vec<&Snapshot> = snapshots.iter().map(Arc::as_ref).collect();
            let backups = self.expiring_backups(&id, &stored);
            let expiries = stored.iter().filter(|one| !one.for_copy).filter_map(|one| backups.kept_until(one, now));
            let tasks = self.view.tasks_of_instance(&id);
            let deletion =
                tasks.iter().find(|task| matches!(task.kind, TaskKind::DeleteInstance | TaskKind::ReleaseInstance));
            Some(EtcdDeletedInstance {
                deleted_at: deletion.map(|task| lookup::format_api_time(task.updated_at)),
                name: name.or_else(|| data.as_ref().map(|data| data.instance.spec.meta.name.clone())),
                kept_until: expiries
                    .chain(data.as_ref().map(|data| data.expiry().expected_at(now)))
                    .max()
                    .map(lookup::format_api_time),
                quarantined_in: data.as_ref().map(|data| data.place.clone()),
                quarantine_steps: Some(data.as_ref().map_or_default(|data| data.steps.clone())),
                quarantine_msg: data.map_or_default(|data| context.language.select(data.reason.text())),
                restore: self.restore_step(&id, &found).map(to_api_restore_step),
                last_backup_at: found.newest.map(|newest| lookup::format_api_time(newest.time())),
                instance_id: id.into(),
            })
        };
        let all: Vec<_> = self.view.deleted_ids_with_backups().into_iter().filter_map(shown).collect();
        Ok(DescribeEtcdDeletedInstancesResponse {
            total_count: all.len() as u64,
            instances: lookup::paginate(
                all,
                request.offset,
                request.limit,
                DEFAULT_AND_MAX_PAGE_SIZE.0,
                DEFAULT_AND_MAX_PAGE_SIZE.1,
            )
            .collect(),
        })
    }
}

impl Handler<ScanEtcdBackups> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ScanEtcdBackupsRequest,
    ) -> Result<ScanEtcdBackupsResponse, Error> {
        let id = match InstanceId::parse(&request.instance_id).filter(|id| self.view.kept_archive(id).is_some()) {
            Some(deleted) => deleted,
            None => self.visible_instance(context, &request.instance_id)?.id.clone(),
        };
        let recorded = self.visible_snapshots(context, id.as_str())?;
        let (survey, listed) = Box::pin(self.scan_backups(context, &id, true)).await?;
        if listed.has_failed {
            return Err(listing_failed_error(&id, &listed.unreadable.join("; ")));
        }
        let best = match survey.restorable.snapshots.first() {
            Some(RestorePoint::Snapshot { name, .. }) => survey.snapshots.iter().find(|one| one.name == *name),
            _ => None,
        };
        let is_new =
            |best: &Snapshot| !recorded.iter().any(|known| known.object == best.object && known.contents.is_some());
        let newest = best.filter(|best| is_new(best)).map(|best| best.name.clone());
        let registered = if request.list_only == Some(true) {
            Vec::new()
        } else {
            self.register_unknown_snapshots(context, &id, &listed).await?
        };
        let archive_until =
            survey.restorable.latest().and_then(RestorePoint::moment).map(|end| lookup::format_api_time(end.time));
        let unreadable = listed.unreadable.into_iter().chain(survey.archive.record.scan.failure).collect();
        Ok(ScanEtcdBackupsResponse { newest, registered, unreadable, archive_until })
    }
}

/// The snapshots that an instance has in storage.
#[derive(Default)]
pub(crate) struct SnapshotListing {
    pub snapshots: Vec<Snapshot>,
    pub ancestry: Ancestry,
    /// The error of each bucket that could not be listed.
    pub unreadable: Vec<String>,
    /// Whether no bucket could be listed.
    has_failed: bool,
}

impl Service {
    /// The time of the request, with the service's running time.
    pub(super) fn present(&self, context: &Context) -> Now {
        Now { clock: context.now, running: self.clock.running_time() }
    }

    /// The backups that decide when one of an instance's `snapshots` expires.
    pub(super) fn expiring_backups<'a>(&self, id: &InstanceId, snapshots: &'a [&'a Snapshot]) -> Backups<'a> {
        Backups { snapshots, has_archive: self.view.kept_archive(id).is_some() }
    }

    /// Lists every bucket that the instance uses or has used.
    pub(super) async fn list_snapshots(&self, instance: &Instance) -> SnapshotListing {
        let (policies, recorded) = (self.view.policies_of(&instance.id), self.view.snapshots_of(&instance.id));
        let mut buckets = BTreeSet::from([None, instance.spec.cluster.backup.cos_bucket_name.as_deref()]);
        buckets.extend(policies.iter().map(|policy| policy.settings.cos_bucket_name.as_deref()));
        buckets.extend(recorded.iter().map(|snapshot| snapshot.bucket.as_deref()));
        let mut listed = SnapshotListing::default();
        for bucket in &buckets {
            match self.storage.list(&instance.id, *bucket).await {
                Ok(found) => listed.snapshots.extend(found),
                Err(error) => listed.unreadable.push(error.to_string()),
            }
        }
        listed.has_failed = listed.unreadable.len() == buckets.len();
        for bucket in listed.snapshots.iter().map(|snapshot| snapshot.bucket.as_deref()).collect::<BTreeSet<_>>() {
            match self.storage.ancestry(&instance.id, bucket).await {
                Ok(stored) => listed.ancestry.merge(&stored),
                Err(error) => listed.unreadable.push(error.to_string()),
            }
        }
        listed
    }

    /// The [expired](retention::expired_objects) objects among the recorded and the `listed` snapshots.
    pub(super) fn expired_snapshots(&self, id: &InstanceId, listed: &[Snapshot]) -> BTreeSet<String> {
        let policies = self.view.policies_of(id);
        let recorded = self.view.snapshots_of(id);
        retention::expired_objects(policies.iter().map(Arc::as_ref), recorded.iter().map(Arc::as_ref).chain(listed))
    }

    /// Records the listed snapshots that the store does not know, and returns their names.
    pub(super) async fn register_unknown_snapshots(
        &self,
        context: &Context,
        id: &InstanceId,
        listed: &SnapshotListing,
    ) -> Result<Vec<String>, Error> {
        let (Some(instance), recorded) = (self.find_instance(context, id.as_str()), self.view.snapshots_of(id)) else {
            return Ok(Vec::new());
        };
        let expired = self.expired_snapshots(id, &listed.snapshots);

        let mut registered = Vec::new();
        for snapshot in &listed.snapshots {
            let snapshot = &Snapshot { adopted: expired.contains(&snapshot.object), ..snapshot.clone() };
            let is_known = |known: &Snapshot| known.object == snapshot.object && known.state == SnapshotState::Done;
            if !recorded.iter().any(|known| is_known(known))
                && self.register_snapshot(context, &instance, snapshot).await?
            {
                registered.push(snapshot.name.clone());
            }
        }
        Ok(registered)
    }

    /// Records a snapshot that was found in storage. Returns false if an existing record of that name must be kept
    /// instead.
    async fn register_snapshot(
        &self,
        context: &Context,
        instance: &Instance,
        stored: &Snapshot,
    ) -> Result<bool, Error> {
        let id = &instance.id;
        self.retry_on_conflict(id.as_str(), || async {
            let present = self.stored_snapshot(id, &stored.name).await?;
            let known = present.as_ref().map(|record| &record.value);
            if known.is_some_and(|known| !supersedes(stored, known)) {
                return Ok(Some(false));
            }
            let snapshot = Snapshot {
                account: instance.account.clone(),
                region: instance.region.clone(),
                task: known.and_then(|known| known.task.clone()),
                ..stored.clone()
            };
            let revision = present.as_ref().map_or(0, |record| record.revision);
            let mut txn = Txn::new()
                .if_instance_exists(id)
                .replace_snapshot(&snapshot, revision)
                .delete(records::snapshot_password_key(id, &stored.name));
            for Record { value: mut task, revision } in self.open_tasks(instance).await? {
                if snapshot.task.as_ref() == Some(&task.id) {
                    task.advance(task.steps.len(), context.now);
                    txn = txn.replace_task(&task, revision);
                }
            }
            Ok(self.commit(txn).await?.then_some(true))
        })
        .await
    }
}

/// Whether a complete snapshot in storage is newer than the record of the same name. A store that was recovered from a
/// copy may show the snapshot as unfinished, or may still have the record of a deleted snapshot whose name was reused.
pub(super) fn supersedes(stored: &Snapshot, known: &Snapshot) -> bool {
    if known.object == stored.object {
        known.contents.is_none() && !known.deleting
    } else if known.contents.is_some() {
        stored.sort_key() > known.sort_key()
    } else {
        stored.taken_at() > known.taken_at()
    }
}

fn listing_failed_error(id: &InstanceId, reason: &str) -> Error {
    refusal!(
        ResourceUnavailable,
        "The backup storage of `{id}` cannot be listed: {reason}. Run `cetcd doctor` on the server.",
        "无法列出实例 `{id}` 的备份存储：{reason}。请在服务器上执行 `cetcd doctor`。"
    )
}
