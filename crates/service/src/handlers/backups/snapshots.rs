//! The handlers that request, list, delete and retest snapshots. The controller does the work.

use cetcd_api::{
    Effect, Error,
    actions::{
        CreateEtcdSnapshot, CreateEtcdSnapshotRequest, CreateEtcdSnapshotResponse, DeleteEtcdSnapshot,
        DeleteEtcdSnapshotRequest, DeleteEtcdSnapshotResponse, DescribeEtcdSnapshots, DescribeEtcdSnapshotsRequest,
        DescribeEtcdSnapshotsResponse, ShareEtcdSnapshot, ShareEtcdSnapshotRequest, ShareEtcdSnapshotResponse,
        VerifyEtcdSnapshot, VerifyEtcdSnapshotRequest, VerifyEtcdSnapshotResponse,
    },
    refusal,
    structures::EtcdSnapshot,
};
use cetcd_core::{
    InstanceId, Task,
    desired::{instance::Moment, task::TaskKind},
    recorded::backup::{Origin, Snapshot, SnapshotState, bucket_for_requests},
    report::suggestion::Suggestion,
};
use cetcd_rules::backups::retention;
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use crate::{
    Context, Handler, Service, changes::commit::store_error, handlers::lookup::parse_instance_id, steps::SuggestionExt,
};

/// The most recorded snapshots of an instance, including scheduled ones.
const MAX_SNAPSHOTS: usize = 4096;

impl Handler<CreateEtcdSnapshot> for Service {
    /// Allowed during other tasks, because a snapshot changes nothing. The name of an abandoned snapshot can be reused.
    async fn handle(
        &self,
        context: &Context,
        request: CreateEtcdSnapshotRequest,
    ) -> Result<CreateEtcdSnapshotResponse, Error> {
        self.request_snapshot(context, &request, None).await
    }
}

impl Service {
    /// Records a snapshot for the controller to take. See [`Snapshot::final_for`].
    pub(crate) async fn request_snapshot(
        &self,
        context: &Context,
        request: &CreateEtcdSnapshotRequest,
        final_for: Option<u64>,
    ) -> Result<CreateEtcdSnapshotResponse, Error> {
        let (name, moment) = (&request.snapshot_name, Box::pin(self.requested_moment(context, request)).await?);
        self.retry_on_conflict(&request.instance_id, || async {
            let _alone = self.queues.lock_instance(&request.instance_id).await;
            let current = self.load_instance_for_change(context, &request.instance_id).await?;
            let instance = &current.value;
            let id = &instance.id;
            if self.view.status(id).is_none_or(|status| status.cluster_id.is_none()) {
                return Err(still_creating_error(id));
            }
            let present = self.stored_snapshot(id, name).await?;
            if present.as_ref().is_some_and(|record| record.value.state != SnapshotState::Failed) {
                return Err(already_exists_error(id, name));
            }
            if self.view.snapshots_of(id).len() >= MAX_SNAPSHOTS {
                return Err(too_many_snapshots_error(id));
            }
            let task = Task::start(self.entropy.uuid(), TaskKind::CreateSnapshot, instance, context.now);
            let object = Snapshot::generate_object_id(self.entropy.as_ref());
            let wanted = Snapshot::new_pending(instance, name.clone(), Origin::Manual, context.now, object);
            let wanted = match &moment {
                Some(moment) => wanted.with_archive_moment(moment.clone()),
                None => wanted,
            };
            let snapshot = Snapshot {
                task: Some(task.id.clone()),
                user: request.user.clone().filter(|user| !user.is_empty()),
                bucket: bucket_for_requests(instance, &self.view.policies_of(id)),
                final_for,
                ..wanted
            };
            let mut txn = Txn::new()
                .if_instance_at(id, current.revision)
                .replace_snapshot(&snapshot, present.map_or(0, |record| record.revision))
                .create_task(&task);
            if let Some(password) = request.password.as_deref().filter(|password| !password.is_empty()) {
                let key = records::snapshot_password_key(id, name);
                txn = txn.then(records::put_secret(&self.sealer, &key, password.as_bytes()));
            }
            Ok(self.commit(txn).await?.then_some(CreateEtcdSnapshotResponse {}))
        })
        .await
    }

    /// Resolves `PointInTime` as a restore does.
    async fn requested_moment(
        &self,
        context: &Context,
        request: &CreateEtcdSnapshotRequest,
    ) -> Result<Option<Moment>, Error> {
        let Some(wanted) = &request.point_in_time else { return Ok(None) };
        for (name, value) in [("User", &request.user), ("Password", &request.password)] {
            if value.as_ref().is_some_and(|value| !value.is_empty()) {
                return Err(Error::mutually_exclusive(name, "PointInTime"));
            }
        }
        let id = self.visible_instance(context, &request.instance_id)?.id.clone();
        let wanted = self.resolve_before_delete_of(context, &id, wanted).await?;
        let (found, _) = self.find_moment(&id, &wanted, request.accept_loss == Some(true), None).await?;
        Ok(Some(found.moment))
    }
}

impl Handler<DescribeEtcdSnapshots> for Service {
    /// Lists the stored snapshots, newest first. Unfinished, abandoned and missing ones appear in DescribeEtcdBackups
    /// and in their tasks.
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdSnapshotsRequest,
    ) -> Result<DescribeEtcdSnapshotsResponse, Error> {
        let id = parse_instance_id(&request.instance_id)?;
        let mut snapshots = self.visible_snapshots(context, id.as_str())?;
        snapshots.retain(|snapshot| snapshot.is_stored() && !snapshot.is_missing());
        let shown = |snapshot: &Snapshot| EtcdSnapshot {
            name: snapshot.name.clone(),
            size: snapshot.contents.as_ref().map_or(0, |contents| contents.bytes),
        };
        Ok(DescribeEtcdSnapshotsResponse { snapshots: Some(snapshots.iter().map(|s| shown(s)).collect()) })
    }
}

impl Handler<DeleteEtcdSnapshot> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdSnapshotRequest,
    ) -> Result<DeleteEtcdSnapshotResponse, Error> {
        self.change_snapshot(context, &request.instance_id, &request.snapshot_name, |snapshot| {
            if snapshot.state == SnapshotState::Running && !snapshot.is_independent() {
                return Err(in_use_error(snapshot));
            }
            snapshot.deleting = true;
            if request.record_only == Some(true) {
                (snapshot.record_only, snapshot.refusal) = (true, None);
            }
            Ok(())
        })
        .await?;
        Ok(DeleteEtcdSnapshotResponse {})
    }
}

impl Handler<ShareEtcdSnapshot> for Service {
    /// Does not check that the accounts exist, because the response would reveal which ones do.
    async fn handle(
        &self,
        context: &Context,
        request: ShareEtcdSnapshotRequest,
    ) -> Result<ShareEtcdSnapshotResponse, Error> {
        self.change_snapshot(context, &request.instance_id, &request.snapshot_name, |snapshot| {
            if snapshot.state != SnapshotState::Done {
                return Err(not_completed_error(snapshot));
            }
            if request.account_ids.iter().any(|one| *one != snapshot.account && !snapshot.shared_with.contains(one)) {
                context.require_effect(Effect::SHARES_DATA, &context.instance_resource(&request.instance_id))?;
            }
            let before = std::mem::replace(&mut snapshot.shared_with, request.account_ids.iter().cloned().collect());
            snapshot.shared_with.remove(&snapshot.account);
            snapshot.shared_by.retain(|account, _| snapshot.shared_with.contains(account));
            let added = snapshot.shared_with.difference(&before);
            snapshot.shared_by.extend(added.map(|account| (account.clone(), self.grantor(context))));
            Ok(())
        })
        .await?;
        Ok(ShareEtcdSnapshotResponse {})
    }
}

impl Handler<VerifyEtcdSnapshot> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: VerifyEtcdSnapshotRequest,
    ) -> Result<VerifyEtcdSnapshotResponse, Error> {
        // Check the storage first, so that the record shows at once whether the test can run.
        let visible = self.visible_snapshots(context, &request.instance_id)?;
        let found = match visible.iter().find(|snapshot| snapshot.name == request.snapshot_name && snapshot.is_stored())
        {
            Some(snapshot) => Some((&snapshot.object, self.locate_snapshot_objects(snapshot).await)),
            None => None,
        };
        self.change_snapshot(context, &request.instance_id, &request.snapshot_name, |snapshot| {
            if snapshot.state != SnapshotState::Done {
                return Err(not_completed_error(snapshot));
            }
            if let Some((_, finding)) = found.as_ref().filter(|(object, _)| **object == snapshot.object) {
                let expired = self.expired_snapshots(&snapshot.instance, &[]);
                retention::record_finding(snapshot, finding.clone(), &expired, context.now);
            }
            snapshot.request_test();
            Ok(())
        })
        .await?;
        Ok(VerifyEtcdSnapshotResponse {})
    }
}

impl Service {
    /// The instance's snapshots that the caller may see, newest first. After the instance is deleted, their own records
    /// name the owner.
    pub(crate) fn visible_snapshots(
        &self,
        context: &Context,
        id: &str,
    ) -> Result<Vec<std::sync::Arc<Snapshot>>, Error> {
        let not_found = || Error::instance_not_found(id);
        let parsed = InstanceId::parse(id).ok_or_else(not_found)?;
        let mut snapshots = self.view.snapshots_of(&parsed);
        if self.view.instance(&parsed).is_some() {
            self.visible_instance(context, id)?;
        } else {
            snapshots.retain(|s| s.account == *context.account && s.region == *context.region);
            let archive = self.view.kept_archive(&parsed);
            let has_archive =
                archive.is_some_and(|kept| kept.account == *context.account && kept.region == *context.region);
            let data = self.view.kept_data(&parsed);
            let has_data = data.is_some_and(|kept| {
                kept.instance.account == *context.account && kept.instance.region == *context.region
            });
            if snapshots.is_empty() && !has_archive && !has_data {
                return Err(not_found());
            }
        }
        snapshots.sort_by(|a, b| b.listing_key().cmp(&a.listing_key()));
        Ok(snapshots)
    }

    /// Reads a snapshot's record from the store, and not from the view.
    pub(crate) async fn stored_snapshot(&self, id: &InstanceId, name: &str) -> Result<Option<Record<Snapshot>>, Error> {
        let found = records::get(self.store.as_ref(), &records::snapshot_key(id, name)).await;
        found.map_err(|error| store_error("read a snapshot", &error))
    }

    /// Lets `change` alter the record of the caller's snapshot.
    pub(crate) async fn change_snapshot(
        &self,
        context: &Context,
        id: &str,
        name: &str,
        change: impl Fn(&mut Snapshot) -> Result<(), Error> + Send + Sync,
    ) -> Result<(), Error> {
        self.retry_on_conflict(id, || async {
            let _alone = self.queues.lock_instance(id).await;
            let parsed = InstanceId::parse(id).ok_or_else(|| Error::instance_not_found(id))?;
            let found = self.stored_snapshot(&parsed, name).await?;
            // Do not reveal even the snapshot names of somebody else's instance.
            let callers = |s: &Snapshot| s.account == *context.account && s.region == *context.region;
            let Some(record) = found.filter(|record| callers(&record.value)) else {
                self.visible_snapshots(context, id)?;
                return Err(not_found(&parsed, name));
            };
            let mut snapshot = record.value.clone();
            change(&mut snapshot)?;
            if snapshot == record.value {
                return Ok(Some(()));
            }
            let txn = Txn::new().replace_snapshot(&snapshot, record.revision);
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await
    }
}

pub(crate) fn not_found(id: &InstanceId, name: &str) -> Error {
    refusal!(ResourceNotFound, "The instance `{id}` has no snapshot `{name}`.", "实例 `{id}` 不存在快照 `{name}`。")
}

pub(crate) fn not_completed_error(snapshot: &Snapshot) -> Error {
    let (name, state) = (&snapshot.name, snapshot.state.as_str());
    refusal!(
        OperationDenied,
        "The snapshot `{name}` is {state}. This action requires a completed snapshot.",
        "快照 `{name}` 当前状态为 {state}，只有已完成的快照才能执行该操作。"
    )
}

fn already_exists_error(id: &InstanceId, name: &str) -> Error {
    refusal!(
        FailedOperationResourceExistAlready,
        "The instance `{id}` already has a snapshot named `{name}`. Choose another name.",
        "实例 `{id}` 已存在快照 `{name}`，请更换名称。"
    )
}

fn still_creating_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is still being created. Take the snapshot when it is running.",
        "实例 `{id}` 正在创建，请在其运行后再创建快照。"
    )
}

fn too_many_snapshots_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` has reached the limit of {MAX_SNAPSHOTS} snapshots. Delete some with DeleteEtcdSnapshot.",
        "实例 `{id}` 的快照数已达 {MAX_SNAPSHOTS}，请先通过 DeleteEtcdSnapshot 删除部分快照。"
    )
    .with_suggested_action(Suggestion::DeleteSnapshot, "DeleteEtcdSnapshot")
}

fn in_use_error(snapshot: &Snapshot) -> Error {
    let name = &snapshot.name;
    refusal!(
        OperationDenied,
        "The snapshot `{name}` cannot be deleted yet: it is still being taken, and a change to the instance is waiting for it. Try again when it has finished.",
        "暂时无法删除快照 `{name}`：该快照仍在创建，且实例的一项变更正在等待它。请在其完成后重试。"
    )
}
