//! CancelEtcdTask: reverts a change that does not finish.

use cetcd_api::{
    Error, Text,
    actions::{CancelEtcdTask, CancelEtcdTaskRequest, CancelEtcdTaskResponse},
    refusal, text,
};
use cetcd_core::{
    Instance, Status, Task,
    desired::task::TaskKind,
    report::{reason::Fact, suggestion::Suggestion},
};
use cetcd_rules::changes::cancel::{CancelError, spec_after_cancel};
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use super::describe::task_not_found;
use crate::{
    Context, Handler, Service, changes::commit::store_error, handlers::monitoring::selection::ExtraWrites,
    states::refusal::too_late_to_cancel_restore, steps::SuggestionExt,
};

impl Handler<CancelEtcdTask> for Service {
    /// The revert is an ordinary task, whose ID is returned.
    async fn handle(&self, context: &Context, request: CancelEtcdTaskRequest) -> Result<CancelEtcdTaskResponse, Error> {
        let task = self.visible_task(context, &request.task_id)?;
        self.retry_on_conflict(task.instance.as_str(), || async {
            let back = self.try_cancel(context, &task).await?;
            Ok(back.map(|back| CancelEtcdTaskResponse { task_id: back }))
        })
        .await
    }
}

impl Service {
    /// Returns `None` if it lost a race.
    async fn try_cancel(&self, context: &Context, known: &Task) -> Result<Option<String>, Error> {
        let _alone = self.queues.lock_instance(known.instance.as_str()).await;
        let key = records::task_key(known);
        let failed = |error| store_error("read a task", &error);
        let found: Option<Record<Task>> = records::get(self.store.as_ref(), &key).await.map_err(failed)?;
        let Some(Record { value: mut task, revision }) = found else { return Err(task_not_found(&known.id)) };
        if !task.is_open() {
            return Err(already_finished_error(&task));
        }
        let current = self.load_instance_for_change(context, task.instance.as_str()).await?;
        let status_key = records::status_key(&task.instance);
        let status: Option<Record<Status>> = records::get(self.store.as_ref(), &status_key).await.map_err(failed)?;
        let known_status = status.as_ref().map(|status| &status.value);
        let mut wanted = current.value.clone();
        wanted.spec = spec_after_cancel(&task, &current.value, known_status).map_err(|refused| match refused {
            CancelError::NoWayBack => not_cancellable_error(&task),
            CancelError::UpgradeHasBegun => upgrade_started_error(&task),
            CancelError::AuthIsInForce => auth_already_changed_error(&task),
            CancelError::RestoreIsCommitted => too_late_to_cancel_restore(&task),
        })?;
        let extra = self.pin_former_prometheus(context, &current.value, &mut wanted).await;
        self.authorize_change(context, &current.value, &wanted)?;
        wanted.generation += 1;
        task.fail(Fact::Cancelled, context.now);
        let kind = task.kind.reverting_kind(wanted.spec.cluster.internet.is_some());
        let back = Task::start(self.entropy.uuid(), kind, &wanted, context.now);
        let txn = Txn::new()
            .if_status_at(&task.instance, status.map_or(0, |status| status.revision))
            .replace_task(&task, revision)
            .create_task(&back)
            .replace_instance(&wanted, current.revision);
        Ok(self.commit(extra.add_to(txn)).await?.then_some(back.id))
    }

    /// Returns writes that keep the instance's former Prometheus from being deleted while the instance switches back to
    /// it. If that Prometheus is already gone, monitoring is removed from `wanted`.
    pub(crate) async fn pin_former_prometheus(
        &self,
        context: &Context,
        current: &Instance,
        wanted: &mut Instance,
    ) -> ExtraWrites {
        let former = wanted.spec.cluster.monitor.as_ref().and_then(|monitor| monitor.prometheus.as_deref());
        let Some(id) = former.filter(|_| wanted.spec.cluster.monitor != current.spec.cluster.monitor) else {
            return ExtraWrites::default();
        };
        if let Ok((_, extra)) = self.pin_prometheus(context, id).await {
            return extra;
        }
        wanted.spec.cluster.monitor = None;
        ExtraWrites::default()
    }
}

fn already_finished_error(task: &Task) -> Error {
    let (id, state) = (&task.id, task.state.as_str());
    refusal!(
        OperationDenied,
        "The task `{id}` has already finished (state: {state}) and cannot be cancelled.",
        "任务 `{id}` 已结束（状态：{state}），无法取消。"
    )
}

fn upgrade_started_error(task: &Task) -> Error {
    let id = &task.id;
    refusal!(
        OperationDenied,
        "The upgrade `{id}` cannot be cancelled: a member has already restarted with the new version. Wait for the upgrade to finish, then go back with `cetcd downgrade` if you need to. If the new version fails to serve requests, it is rolled back automatically.",
        "升级任务 `{id}` 无法取消：已有成员以新版本重启。请等待升级完成，之后如有需要，可用 `cetcd downgrade` 回退。若新版本无法提供服务，将自动回滚。"
    )
}

fn auth_already_changed_error(task: &Task) -> Error {
    let id = &task.id;
    refusal!(
        OperationDenied,
        "The task `{id}` cannot be cancelled: it has already changed etcd authentication, and the previous setting is unknown. Wait for the task to finish, then use ModifyEtcdAttribute or DisableEtcdAuth.",
        "任务 `{id}` 无法取消：它已变更 etcd 认证，且变更前的设置未知。请等待任务完成，再使用 ModifyEtcdAttribute 或 DisableEtcdAuth。"
    )
    .with_suggested_action(Suggestion::EnableAuth, "ModifyEtcdAttribute")
    .with_suggested_action(Suggestion::DisableAuth, "DisableEtcdAuth")
}

/// The refusal of a cancellation, with an alternative if there is one.
fn not_cancellable_error(task: &Task) -> Error {
    let (id, kind) = (&task.id, task.type_name());
    let error = |advice: Text| {
        refusal!(
            OperationDenied,
            [advice],
            "The task `{id}` ({kind}) cannot be cancelled. {advice}",
            "任务 `{id}`（{kind}）无法取消。{advice}"
        )
    };
    match task.kind {
        TaskKind::CreateInstance | TaskKind::RestoreRemoteSnapshot => error(text!(
            "If the task is creating a new instance, stop it by deleting the instance with DeleteEtcdInstance.",
            "如果该任务正在新建实例，可通过 DeleteEtcdInstance 删除实例来终止。"
        ))
        .with_suggested_action(Suggestion::Delete, "DeleteEtcdInstance"),
        TaskKind::CreateSnapshot => error(text!(
            "To stop it, delete the snapshot with DeleteEtcdSnapshot.",
            "如需终止，请通过 DeleteEtcdSnapshot 删除该快照。"
        ))
        .with_suggested_action(Suggestion::DeleteSnapshot, "DeleteEtcdSnapshot"),
        _ => error(text!("Wait for it to finish.", "请等待其结束。")),
    }
}
