//! FinishEtcdMigration and AbortEtcdMigration. Repeating either request changes nothing.

use cetcd_api::{
    Error, Text,
    actions::{
        AbortEtcdMigration, AbortEtcdMigrationRequest, AbortEtcdMigrationResponse, FinishEtcdMigration,
        FinishEtcdMigrationRequest, FinishEtcdMigrationResponse,
    },
    refusal,
};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::{migration::Goal, task::TaskKind},
    recorded::migration::{MigrationStatus, Stage},
    report::{
        reason::{Fact, Reason},
        suggestion::Suggestion,
    },
};

use crate::{
    Context, Handler, Service,
    changes::{admission::Intent, converge::ChangeOptions},
    states::refusal::too_late_to_abort,
    steps::SuggestionExt,
};

impl Handler<FinishEtcdMigration> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: FinishEtcdMigrationRequest,
    ) -> Result<FinishEtcdMigrationResponse, Error> {
        if request.discard_v2_data != Some(true) {
            self.require_no_v2_data(context, &request.instance_id).await?;
        }
        let is_forced = request.force == Some(true);
        let refuses_clients = request.refuse_if_clients.unwrap_or(!is_forced);
        let known = self.visible_instance(context, &request.instance_id)?;
        let clients = self.source_client_warnings(&known).await;
        let change = |instance: &mut Instance| {
            let (id, status) = (&instance.id, self.view.status(&instance.id));
            let Some(migration) = &mut instance.spec.requests.migration else {
                return self.require_migration_ended_at(id, Stage::Finished);
            };
            let progress = status.as_deref().and_then(|status| migration.progress(status));
            let stage = progress.map(|progress| progress.stage);
            // Skip the comparison if the source is down or has lost data, because the hosted copy is then the best one
            // left.
            let with_source = status.as_deref().filter(|status| !status.has_lost_history() && !status.is_source_down());
            let difference = with_source.map_or_default(Status::difference_from_source);
            match migration.goal {
                Goal::Finish => {}
                _ if !difference.is_empty() => return Err(data_differs_error(id, &difference)),
                Goal::Join if stage == Some(Stage::Ready) => {}
                Goal::Join | Goal::Abort | Goal::Abandon if !is_forced => return Err(not_ready_error(id)),
                Goal::Join | Goal::Abort | Goal::Abandon if progress.is_some_and(can_finish) => {}
                Goal::Join | Goal::Abort | Goal::Abandon => return Err(no_member_reached_error(id)),
            }

            if refuses_clients && migration.goal != Goal::Finish && !clients.is_empty() {
                return Err(clients_connected_error(&request.instance_id, &clients));
            }

            migration.goal = Goal::Finish;
            Ok(())
        };
        self.end_migration(context, &request.instance_id, TaskKind::FinishMigration, is_forced, change).await?;
        Ok(FinishEtcdMigrationResponse {
            warnings: Some(clients.into_iter().map(|texts| context.language.select(texts)).collect()),
        })
    }
}

impl Handler<AbortEtcdMigration> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: AbortEtcdMigrationRequest,
    ) -> Result<AbortEtcdMigrationResponse, Error> {
        let change = |instance: &mut Instance| {
            let id = &instance.id;
            let Some(migration) = &mut instance.spec.requests.migration else {
                return self.require_migration_ended_at(id, Stage::Aborted);
            };
            let can_undo_finish =
                request.force == Some(true) && self.view.status(id).is_some_and(|status| status.can_abort_finish());
            let may_have_last_copy = self.view.status(id).is_some_and(|status| {
                status.has_lost_history() && status.members.iter().any(|record| record.identity.is_some())
            });
            migration.goal = match migration.goal {
                Goal::Finish if !can_undo_finish => return Err(too_late_to_abort(id)),
                Goal::Join | Goal::Abort if request.force != Some(true) && may_have_last_copy => {
                    return Err(abort_needs_force_error(id));
                }
                Goal::Join | Goal::Abort if request.force != Some(true) => Goal::Abort,
                // The hosted members may have the last copy of the data.
                Goal::Join | Goal::Abort | Goal::Finish if instance.spec.meta.deletion_protection => {
                    return Err(deletion_protected_error(id));
                }
                Goal::Join | Goal::Abort | Goal::Finish | Goal::Abandon => Goal::Abandon,
            };
            Ok(())
        };
        self.end_migration(context, &request.instance_id, TaskKind::AbortMigration, true, change).await?;
        Ok(AbortEtcdMigrationResponse {})
    }
}

impl Service {
    /// Applies `change`. With `supersedes`, an open task ends instead of blocking the request.
    async fn end_migration(
        &self,
        context: &Context,
        id: &str,
        kind: TaskKind,
        supersedes: bool,
        change: impl Fn(&mut Instance) -> Result<(), Error> + Send + Sync,
    ) -> Result<(), Error> {
        self.retry_on_conflict(id, || async {
            let intent = if supersedes { Intent::Supersedes(Fact::OvertakenByMigration) } else { Intent::Change };
            let options = ChangeOptions { intent, ..ChangeOptions::default() };
            Ok(self.try_change_desired_state(context, id, kind, &change, options).await?.then_some(()))
        })
        .await
    }

    /// For an instance without an open migration: succeeds if its last one ended at `stage`.
    fn require_migration_ended_at(&self, id: &InstanceId, stage: Stage) -> Result<(), Error> {
        match self.view.status(id).and_then(|status| Some(status.migration.as_ref()?.stage)) {
            Some(last) if last == stage => Ok(()),
            Some(Stage::Finished) => Err(too_late_to_abort(id)),
            _ => Err(refusal!(
                OperationDenied,
                "The instance `{id}` has no open migration.",
                "实例 `{id}` 没有正在进行的迁移。"
            )),
        }
    }
}

/// Whether a finish can make progress. It promotes only members that the source has connected to. Without such a member
/// it may wait forever, and an abort is no longer possible by then.
fn can_finish(progress: &MigrationStatus) -> bool {
    !progress.reached.is_empty() || progress.source.iter().all(|member| member.removed)
}

fn data_differs_error(id: &InstanceId, difference: &Reason) -> Error {
    refusal!(
        OperationDenied,
        [evidence = difference.text()],
        "Finishing the migration of the instance `{id}` could lose acknowledged writes: {evidence}. Run `cetcd migrate abort {id}`, and start again with the source's etcd version.",
        "完成实例 `{id}` 的迁移可能丢失已确认的写入：{evidence}。请执行 `cetcd migrate abort {id}`，再使用源集群的 etcd 版本重新开始。"
    )
}

fn clients_connected_error(id: &str, clients: &[Text]) -> Error {
    let warnings = Text::from_fn(|language| {
        clients.iter().map(|texts| language.select(texts.as_ref()).as_str()).collect::<Vec<_>>().join(" ")
    });
    refusal!(
        OperationDenied,
        [warnings],
        "The migration was not finished. {warnings} Move the clients first. To finish while they are connected, run `cetcd migrate finish {id} --ignore-clients`.",
        "未完成迁移。{warnings}请先切换客户端。如需在它们仍然连接时完成迁移，请执行 `cetcd migrate finish {id} --ignore-clients`。"
    )
}

fn abort_needs_force_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The source of the instance `{id}` was wiped, restored or reset, so the hosted members may have writes that it lacks. `cetcd migrate status {id}` shows how to keep those. To delete them, run `cetcd migrate abort {id} --force`.",
        "实例 `{id}` 的源集群已被清空、恢复或重置，托管成员可能保存着它缺少的写入。`cetcd migrate status {id}` 会说明如何保留这些数据。如需删除，请执行 `cetcd migrate abort {id} --force`。"
    )
}

fn deletion_protected_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is protected from deletion, and a forced abort deletes its hosted members. Turn off deletion protection with DisableEtcdInstanceDeletionProtection first.",
        "实例 `{id}` 已开启删除保护，而强制中止会删除它的托管成员。请先通过 DisableEtcdInstanceDeletionProtection 关闭。"
    )
    .with_suggested_action(Suggestion::Unprotect, "DisableEtcdInstanceDeletionProtection")
}

fn no_member_reached_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The migration of the instance `{id}` cannot be finished, because the source has not connected to any hosted member. See `cetcd migrate status {id}`, or run `cetcd migrate abort {id}`.",
        "源集群尚未连接到任何托管成员，因此无法完成实例 `{id}` 的迁移。请查看 `cetcd migrate status {id}`，或执行 `cetcd migrate abort {id}`。"
    )
}

fn not_ready_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The migration of the instance `{id}` is not ready. `cetcd migrate status {id}` shows why. If a member of the source is lost for good, use `--force` (Force).",
        "实例 `{id}` 的迁移尚未就绪，可用 `cetcd migrate status {id}` 查看原因。若源集群有成员已彻底丢失，请使用 `--force`（Force）。"
    )
}
