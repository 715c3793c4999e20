//! DeleteEtcdInstance: marks an instance for deletion. The controller saves its data and removes it.

mod kept;

use cetcd_api::{
    Code, Effect, Error,
    actions::{DeleteEtcdInstance, DeleteEtcdInstanceRequest, DeleteEtcdInstanceResponse},
    refusal,
};
use cetcd_core::{
    Instance, Task,
    desired::{
        deletion::Deletion,
        migration::Migration,
        task::{TaskKind, TaskState},
    },
    report::{reason::Fact, suggestion::Suggestion},
};
use cetcd_store::{
    Store, Txn,
    records::{self, Record},
};
use jiff::Timestamp;

use self::kept::Kept;
use crate::{
    Context, Handler, Service,
    changes::{
        admission::{Intent, Rescue},
        commit::store_error,
        ownership::require_owner,
    },
    steps::SuggestionExt,
};

impl Handler<DeleteEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdInstanceRequest,
    ) -> Result<DeleteEtcdInstanceResponse, Error> {
        let result = Box::pin(self.delete_instance(context, &request)).await;
        if !result.as_ref().is_err_and(|error| error.code() == Code::DryRunOperation) {
            return result;
        }

        let instance = self.load_instance_for_change(context, &request.instance_id).await?.value;
        Err(Kept::after(&instance, &request, self.is_migrating(&instance)).to_dry_run(&instance))
    }
}

impl Service {
    async fn delete_instance(
        &self,
        context: &Context,
        request: &DeleteEtcdInstanceRequest,
    ) -> Result<DeleteEtcdInstanceResponse, Error> {
        if request.discard_data != Some(true) {
            Box::pin(self.await_migration_finish(context, &request.instance_id)).await?;
        }
        if let Some(name) = &request.final_snapshot_name {
            if request.skip_backup == Some(true) {
                return Err(Error::mutually_exclusive("SkipBackup", "FinalSnapshotName"));
            }
            context.require_effect(Effect::TAKES_SNAPSHOT, &context.instance_resource(&request.instance_id))?;
            // Do a dry run first, so that no snapshot is taken for a deletion that would be refused.
            let checked = crate::dry_run::run_handler(Box::pin(self.begin_deletion(context, request))).await;
            if checked.code() != Code::DryRunOperation {
                return Err(checked);
            }
            let instance = self.load_instance_for_change(context, &request.instance_id).await?.value;
            if !instance.spec.requests.is_being_deleted() {
                Box::pin(self.take_final_snapshot(context, &instance, name)).await?;
            }
        }
        Box::pin(self.begin_deletion(context, request)).await
    }

    /// Whether a migration's source still has members in the instance's cluster.
    fn is_migrating(&self, instance: &Instance) -> bool {
        let status = self.view.status(&instance.id).unwrap_or_default();
        Migration::while_source_remains(instance, &status).is_some()
    }

    /// Does not wait for open tasks. They fail in the transaction that accepts the deletion, so that two tasks never
    /// run together.
    async fn begin_deletion(
        &self,
        context: &Context,
        request: &DeleteEtcdInstanceRequest,
    ) -> Result<DeleteEtcdInstanceResponse, Error> {
        self.retry_on_conflict(&request.instance_id, || async {
            let _alone = self.queues.lock_instance(&request.instance_id).await;
            let current = self.load_instance_for_change(context, &request.instance_id).await?;
            if current.value.spec.requests.is_being_deleted() {
                return self.repeat_deletion(context, &current, request).await;
            }
            if current.value.spec.meta.delete_backups {
                context.require_effect(Effect::DELETES_BACKUPS, &context.instance_resource(&request.instance_id))?;
            }
            if current.value.spec.meta.deletion_protection {
                if request.override_protection != Some(true) {
                    return Err(deletion_protected_error(&current.value));
                }
                // The stored flag stays, so that a deletion that is withdrawn leaves the instance protected.
                context
                    .require_effect(Effect::OVERRIDES_PROTECTION, &context.instance_resource(&request.instance_id))?;
            }
            let is_migrating = self.is_migrating(&current.value);
            if is_migrating && request.discard_data != Some(true) {
                return Err(migration_unfinished_error(&current.value));
            }

            let mut instance = current.value.clone();
            instance.generation += 1;
            if Kept::after(&instance, request, is_migrating) == Kept::Everything {
                instance.spec.requests.deletion = Some(Box::new(Deletion {
                    generation: instance.generation,
                    requested_at: context.now,
                    final_snapshot: request.final_snapshot_name.clone(),
                }));
            } else {
                instance.spec.requests.deleting = true;
            }
            require_owner(context, &current.value.spec, &instance.spec)?;

            let gate = Box::pin(self.load_admission_state(context, &current, Intent::Rescue(Rescue::Delete))).await?;
            let (_, txn) = self.admit_change(context, *gate, &instance.spec)?;
            let txn = txn.then(records::put_instance(&instance));
            let txn = self.fail_snapshot_tasks(txn, &instance, Fact::OvertakenByDeletion, context.now).await?;
            let task = Task::start(self.entropy.uuid(), TaskKind::DeleteInstance, &instance, context.now);
            let txn = txn.create_task(&task);
            Ok(self.commit(txn).await?.then_some(DeleteEtcdInstanceResponse {}))
        })
        .await
    }

    /// A further request changes nothing, unless it gives up the data that the first one keeps. `None` after a conflict.
    async fn repeat_deletion(
        &self,
        context: &Context,
        current: &Record<Instance>,
        request: &DeleteEtcdInstanceRequest,
    ) -> Result<Option<DeleteEtcdInstanceResponse>, Error> {
        let mut instance = current.value.clone();
        let Some(accepted) = &instance.spec.requests.deletion else { return Ok(Some(DeleteEtcdInstanceResponse {})) };
        if request.final_snapshot_name.is_some() && request.final_snapshot_name != accepted.final_snapshot {
            return Err(already_deleting_error(&instance));
        }
        if Kept::after(&instance, request, false) == Kept::Everything {
            return Ok(Some(DeleteEtcdInstanceResponse {}));
        }

        instance.spec.requests.deletion = None;
        instance.spec.requests.deleting = true;
        require_owner(context, &current.value.spec, &instance.spec)?;
        let txn = Txn::new().if_instance_at(&instance.id, current.revision).then(records::put_instance(&instance));
        Ok(self.commit(txn).await?.then_some(DeleteEtcdInstanceResponse {}))
    }

    /// Adds writes to `txn` that fail the open tasks which do not change the instance. Admission does not end those
    /// tasks.
    pub(crate) async fn fail_snapshot_tasks(
        &self,
        mut txn: Txn,
        instance: &Instance,
        why: Fact,
        now: Timestamp,
    ) -> Result<Txn, Error> {
        let open = self.open_tasks(instance).await?;
        for Record { value: mut task, revision } in open.into_iter().filter(|task| !task.value.kind.changes_instance())
        {
            task.fail(why.clone(), now);
            txn = txn.replace_task(&task, revision);
        }
        Ok(txn)
    }

    /// The open tasks of an instance, with their revisions. A task is accepted in the transaction that changes its
    /// instance, so a precondition on the instance's earlier revision ensures that none is missed.
    pub(crate) async fn open_tasks(&self, instance: &Instance) -> Result<Vec<Record<Task>>, Error> {
        let failed = |error| store_error("read the tasks of an instance", &error);
        let range = self.store.range(&records::tasks_prefix(&instance.id)).await.map_err(failed)?;
        let tasks = range.entries.iter().map(records::decode::<Task>).collect::<Result<Vec<_>, _>>().map_err(failed)?;
        Ok(tasks.into_iter().filter(|task| task.value.state == TaskState::Process).collect())
    }
}

fn already_deleting_error(instance: &Instance) -> Error {
    let id = &instance.id;
    refusal!(
        OperationDenied,
        "The instance `{id}` is already being deleted, so the final snapshot cannot get this name. `cetcd snapshot list {id}` shows the snapshots that the deletion takes.",
        "实例 `{id}` 已在删除中，无法再为最终快照指定此名称。可用 `cetcd snapshot list {id}` 查看删除过程创建的快照。"
    )
}

fn migration_unfinished_error(instance: &Instance) -> Error {
    let id = &instance.id;
    refusal!(
        OperationDenied,
        "The migration of the instance `{id}` has not finished, and the source may need the hosted members for its quorum. `cetcd migrate status {id}` shows how to continue. To delete the instance anyway, run `cetcd delete {id} --discard-data` (DiscardData). If the source is unreachable then, it may have to be restarted with `--force-new-cluster`.",
        "实例 `{id}` 的迁移尚未完成，源集群可能需要托管成员才能满足法定人数。可用 `cetcd migrate status {id}` 查看如何继续。如仍要删除，请执行 `cetcd delete {id} --discard-data`（DiscardData）。若届时无法连接源集群，之后可能需要用 `--force-new-cluster` 重启它。"
    )
}

fn deletion_protected_error(instance: &Instance) -> Error {
    let id = &instance.id;
    refusal!(
        OperationDenied,
        "The instance `{id}` is protected from deletion. Turn off deletion protection with DisableEtcdInstanceDeletionProtection first.",
        "实例 `{id}` 已开启删除保护，请先通过 DisableEtcdInstanceDeletionProtection 关闭。"
    )
    .with_suggested_action(Suggestion::Unprotect, "DisableEtcdInstanceDeletionProtection")
}
