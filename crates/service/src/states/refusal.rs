//! The error for each state that forbids a request. Nothing here decides whether a request is allowed.

use cetcd_api::{Code, Error, State, Text, refusal};
use cetcd_core::{
    Instance, InstanceId, Task,
    desired::external::LABEL,
    report::{reason::Reason, suggestion::Suggestion},
};
use jiff::Timestamp;

use super::StateInputs;
use crate::steps::SuggestionExt;

impl StateInputs<'_> {
    /// The instance must be in `state`. `parameter` is the first one in the request that is not a label.
    pub(super) fn refusal(self, state: State, action: &str, parameter: Option<&str>) -> Error {
        let Self { instance, status, task, .. } = self;
        let id = &instance.id;
        match (state, action) {
            (State::Hosted, _) => only_for_external(id, action),
            (State::External, "RestoreEtcdSnapshot") => no_in_place_restore_for_external(id),
            (State::External, "ReleaseEtcdInstance") => no_release_for_external(id),
            (State::External, "DescribeEtcdCredentials") => no_credentials_for_external(id),
            (State::External, "GrantEtcdAccess" | "IssueEtcdCertificate" | "SetEtcdUser" | "SetEtcdRole") => {
                no_user_management_for_external(id, action)
            }
            (State::External, "ModifyEtcdAttribute") if matches!(parameter, Some("Password" | "EnableAuth")) => {
                no_user_management_for_external(id, &format!("`{}`", parameter.unwrap_or(action)))
            }
            (State::External, "ModifyEtcdAttribute") => {
                not_for_external(id, &format!("`{}`", parameter.unwrap_or(action)))
            }
            (State::External, _) => not_for_external(id, action),
            (State::Finishing, "AbortEtcdMigration") => too_late_to_abort(id),
            (State::Migrating | State::Finishing, _) => being_migrated(id, action),
            (State::Releasing, _) => being_released(id),
            (State::Deleting, "EnableEtcdInstanceDeletionProtection") => too_late_to_protect(id),
            (State::Deleting, _) => being_deleted(id),
            (State::Expired, _) => prepaid_period_expired(id),
            (State::Paused, _) => {
                instance.spec.meta.pause.as_ref().map_or_else(Error::internal, |pause| paused(id, pause.since))
            }
            (State::Restoring, "RecoverEtcdInstance") => being_restored(instance),
            (State::Restoring, "PauseEtcdInstance") => cannot_pause_during_restore(id),
            (State::Restoring, "CancelEtcdTask") => task.map_or_else(Error::internal, too_late_to_cancel_restore),
            (State::Busy | State::Waking | State::Restoring, _) => task.map_or_else(Error::internal, task_in_progress),
            (State::Recovering, _) => being_recovered(id, action),
            (State::Halted, _) => {
                status.current_halt(instance).map_or_else(Error::internal, |halt| halted(id, &halt.reason))
            }
            (State::Hibernating | State::Hibernated, _) => hibernated(id),
        }
    }
}

/// The refusal of an action for external clusters when the instance is hosted.
pub(crate) fn only_for_external(id: &InstanceId, action: &str) -> Error {
    refusal!(
        UnsupportedOperation,
        "{action} applies only to external clusters. cetcd hosts the instance `{id}` and manages it automatically.",
        "{action} 仅适用于外部集群。实例 `{id}` 由 cetcd 托管并自动管理。"
    )
}

fn not_for_external(id: &InstanceId, what: &str) -> Error {
    refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, and {what} applies only to instances that cetcd hosts. Use the tool that runs the cluster.",
        "实例 `{id}` 是外部集群，不会自动修复，而 {what} 仅适用于由 cetcd 托管的实例。请使用部署该集群的工具。"
    )
}

fn no_credentials_for_external(id: &InstanceId) -> Error {
    let command = format!("`cetcd settings {id} --allow-keys write`");
    refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, and DescribeEtcdCredentials applies only to instances that cetcd hosts. Connect with your own credentials. To read and write its keys through cetcd, run {command}.",
        "实例 `{id}` 是外部集群，不会自动修复，而 DescribeEtcdCredentials 仅适用于由 cetcd 托管的实例。请使用你自己的凭证连接。如需通过 cetcd 读写其中的键，请执行 {command}。"
    )
}

fn no_user_management_for_external(id: &InstanceId, what: &str) -> Error {
    refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, and {what} applies only to instances that cetcd hosts. Manage its users with your own etcdctl: `etcdctl user add`, `etcdctl user passwd`, `etcdctl role` and `etcdctl auth`. Its certificates come from the tool that runs the cluster.",
        "实例 `{id}` 是外部集群，不会自动修复，而 {what} 仅适用于由 cetcd 托管的实例。请用你自己的 etcdctl 管理其用户：`etcdctl user add`、`etcdctl user passwd`、`etcdctl role` 和 `etcdctl auth`。其证书由部署该集群的工具签发。"
    )
}

fn no_release_for_external(id: &InstanceId) -> Error {
    refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, so it already runs without cetcd and ReleaseEtcdInstance does not apply. To detach it, run `cetcd delete {id}`.",
        "实例 `{id}` 是外部集群，本来就不依赖 cetcd 运行，因此 ReleaseEtcdInstance 不适用。如需解除接入，请执行 `cetcd delete {id}`。"
    )
    .with_suggestion(Suggestion::Delete)
}

fn no_in_place_restore_for_external(id: &InstanceId) -> Error {
    refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, so cetcd does not replace its data. Restore into a new instance with `--new NAME` (NewInstance), or get the file with `cetcd snapshot download {id} SNAPSHOT`.",
        "实例 `{id}` 是外部集群，不会自动修复，cetcd 不会替换其数据。请用 `--new NAME`（即 NewInstance）恢复到新实例，或用 `cetcd snapshot download {id} SNAPSHOT` 获取快照文件。"
    )
}

fn being_migrated(id: &InstanceId, name: &str) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is being migrated, and {name} is refused until the migration ends. See `cetcd migrate status {id}`.",
        "实例 `{id}` 正在迁移，迁移结束之前无法执行 {name}。请查看 `cetcd migrate status {id}`。"
    )
    .with_suggestion(Suggestion::MigrationStatus)
}

pub(crate) fn too_late_to_abort(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The migration of the instance `{id}` cannot be aborted, because its finish was already requested.",
        "实例 `{id}` 已请求完成迁移，无法再中止。"
    )
}

fn being_deleted(id: &InstanceId) -> Error {
    refusal!(OperationDenied, "The instance `{id}` is being deleted.", "实例 `{id}` 正在删除。")
}

fn too_late_to_protect(id: &InstanceId) -> Error {
    refusal!(
        UnsupportedOperation,
        "Deletion protection cannot be turned on: the instance `{id}` is already being deleted.",
        "实例 `{id}` 正在删除，无法再开启删除保护。"
    )
}

fn being_released(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is being released, and cetcd no longer changes it.",
        "实例 `{id}` 正在移交，cetcd 不再对其执行变更。"
    )
}

fn hibernated(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is hibernated. Wake it first: `cetcd wake {id}` (WakeEtcdInstance).",
        "实例 `{id}` 正在休眠，请先执行 `cetcd wake {id}`（WakeEtcdInstance）将其唤醒。"
    )
    .with_suggestion(Suggestion::Wake)
}

fn paused(id: &InstanceId, since: Timestamp) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` has been paused since {since}. Resume it first: `cetcd resume {id}`.",
        "实例 `{id}` 已于 {since} 暂停托管，请先执行 `cetcd resume {id}`。"
    )
    .with_suggestion(Suggestion::Resume)
}

/// The error for a forced recovery during a restore. The members may have data from both the snapshot and the old
/// cluster, so none of them counts as a survivor.
pub(crate) fn being_restored(instance: &Instance) -> Error {
    let id = &instance.id;
    refusal!(
        OperationDenied,
        "The instance `{id}` cannot be recovered by force, because a restore is replacing its data. If that restore cannot finish, another restore can replace it.",
        "实例 `{id}` 的数据正被快照替换，无法强制恢复。若该恢复无法完成，可以用另一次恢复取代它。"
    )
}

pub(crate) fn too_late_to_cancel_restore(task: &Task) -> Error {
    let id = &task.id;
    refusal!(
        OperationDenied,
        "The restore `{id}` cannot be cancelled: it has started to replace the data. Wait for it to finish.",
        "恢复任务 `{id}` 无法取消：已开始替换数据。请等待任务完成。"
    )
}

fn prepaid_period_expired(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The prepaid period of the instance `{id}` has expired, and clients are blocked. Renew it with RenewEtcdInstance to restore access.",
        "实例 `{id}` 的预付费已到期，客户端已无法连接。请通过 RenewEtcdInstance 续费以恢复访问。"
    )
    .with_suggested_action(Suggestion::Renew, "RenewEtcdInstance")
}

fn task_in_progress(task: &Task) -> Error {
    let (id, kind, task) = (&task.instance, task.type_name(), &task.id);
    refusal!(
        OperationDenied,
        "The instance `{id}` is being changed by the task `{task}` ({kind}). Wait for the task to finish. DescribeEtcdTasks shows its progress.",
        "实例 `{id}` 正在执行任务 `{task}`（{kind}），请等待其结束，可通过 DescribeEtcdTasks 查看。"
    )
    .with_suggested_action(Suggestion::Tasks, "DescribeEtcdTasks")
}

fn cannot_pause_during_restore(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` cannot be paused while a restore replaces its data, because its endpoint would stay closed. Pause it after the restore. See `cetcd tasks {id}`.",
        "实例 `{id}` 的数据正被快照替换，此时暂停托管会使访问地址一直关闭。请在恢复结束后再暂停，可用 `cetcd tasks {id}` 查看进度。"
    )
    .with_suggestion(Suggestion::Tasks)
}

fn being_recovered(id: &InstanceId, action: &str) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is in a forced recovery, and {action} is refused until it serves clients again. See `cetcd status {id}`.",
        "实例 `{id}` 正在强制恢复，恢复服务之前无法执行 {action}。请查看 `cetcd status {id}`。"
    )
    .with_suggestion(Suggestion::Status)
}

fn halted(id: &InstanceId, reason: &Reason) -> Error {
    Error::new(
        Code::OperationDenied,
        Text::new(
            format!("The instance `{id}` cannot be changed, because it has no cluster: {}.", reason.english()),
            format!("实例 `{id}` 没有可运行的集群，无法变更：{}。", reason.chinese()),
        ),
    )
}
