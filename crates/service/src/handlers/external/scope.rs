//! The requests that apply to an external cluster. Every other request is refused, so a new action is safe by default.

use cetcd_api::{ActionInfo, Code, Error, Target};
use cetcd_core::{
    Instance, InstanceId,
    external::LABEL,
    instance::Spec,
    operation::OperationKind::{CompactHistory, DefragmentMembers, DisarmCorrupt, DisarmNoSpace},
};
use serde::Serialize;
use serde_json::Value;

use crate::{Context, Screen, Service};

/// The actions that read the cluster, or read or change only cetcd's own records.
pub(crate) const HARMLESS: &[&str] = &[
    "CreateEtcdSilence",
    "CreateEtcdSnapshot",
    "CreateEtcdSnapshotPolicy",
    "DeleteEtcdInstance",
    "DeleteEtcdSilence",
    "DeleteEtcdSnapshot",
    "DeleteEtcdSnapshotPolicy",
    "DescribeEtcdAttachment",
    "DescribeEtcdBackups",
    "DescribeEtcdEvents",
    "DescribeEtcdHealth",
    "DescribeEtcdInternet",
    "DescribeEtcdKeys",
    "DescribeEtcdKeyspace",
    "DescribeEtcdLeases",
    "DescribeEtcdMembers",
    "DescribeEtcdMetrics",
    "DescribeEtcdMigration",
    "DescribeEtcdRoles",
    "DescribeEtcdSilences",
    "DescribeEtcdSnapshotPolicies",
    "DescribeEtcdSnapshots",
    "DescribeEtcdUsers",
    "DisableEtcdInstanceDeletionProtection",
    "EnableEtcdInstanceDeletionProtection",
    "ModifyEtcdAttachment",
    "ModifyEtcdSnapshotPolicy",
    "ModifyEtcdSnapshotRetention",
    "ScanEtcdBackups",
    "ShareEtcdSnapshot",
    "VerifyEtcdSnapshot",
];

/// The actions with which the owner requests one specific change of the cluster.
const ON_REQUEST: &[&str] = &[
    "AbortEtcdMigration",
    "CompactEtcdHistory",
    "DefragmentEtcdMembers",
    "DeleteEtcdKey",
    "DisarmEtcdAlarm",
    "FinishEtcdMigration",
    "RevokeEtcdLease",
    "SetEtcdKey",
    "StartEtcdMigration",
];

/// The parameters of ModifyEtcdAttribute that concern only cetcd's own records.
const ATTRIBUTES: &[&str] = &["InstanceId", "Name", "Description", "EnableDeleteCos"];

impl Screen for Service {
    fn screen(&self, context: &Context, action: &ActionInfo, request: &impl Serialize) -> Result<(), Error> {
        let Target::Instance(parameter) = action.target else { return Ok(()) };
        let applies = HARMLESS.contains(&action.name) || ON_REQUEST.contains(&action.name);
        if applies && !action.changes {
            return Ok(());
        }
        let parameters = serde_json::to_value(request).map_err(|_| Error::internal())?;
        let instance = parameters[parameter].as_str().and_then(|id| self.find(context, id));
        let Some(instance) = instance else { return Ok(()) };
        if instance.spec.hosting.is_hosted() {
            return self.screen_migration(&instance, action, &parameters);
        }
        let id = &instance.id;
        match action.name {
            _ if applies => Ok(()),
            "RestoreEtcdSnapshot" if parameters["NewInstance"].is_null() => Err(in_place(id)),
            "RestoreEtcdSnapshot" => Ok(()),
            "ReleaseEtcdInstance" => Err(not_released(id)),
            "ModifyEtcdAttribute" => {
                other_attribute(&parameters).map_or(Ok(()), |name| Err(not_for_external(id, &format!("`{name}`"))))
            }
            name => Err(not_for_external(id, name)),
        }
    }
}

/// The first parameter of a ModifyEtcdAttribute request that concerns more than cetcd's own records.
pub(crate) fn other_attribute(parameters: &Value) -> Option<&str> {
    let mut given = parameters.as_object().into_iter().flatten();
    given
        .find(|(name, value)| !ATTRIBUTES.contains(&name.as_str()) && !is_default(value))
        .map(|(name, _)| name.as_str())
}

/// Some SDKs send such values for parameters that the caller did not set.
fn is_default(value: &Value) -> bool {
    value.is_null() || *value == false || value.as_array().is_some_and(Vec::is_empty)
}

/// Refuses every change to the desired state of an external cluster, except for its own records and a requested operation.
/// This also covers callers that bypass [`Screen`], such as the service's background tasks.
pub(crate) fn require_allowed_change(current: &Instance, wanted: &Spec) -> Result<(), Error> {
    if current.spec.hosting.is_hosted() {
        return Ok(());
    }
    let mut allowed = current.spec.clone();
    allowed.meta.name.clone_from(&wanted.meta.name);
    allowed.meta.description.clone_from(&wanted.meta.description);
    allowed.meta.delete_backups = wanted.meta.delete_backups;
    allowed.meta.deletion_protection = wanted.meta.deletion_protection;
    let operation = wanted.cluster.operation.as_ref();
    if operation
        .is_some_and(|one| matches!(one.kind, DefragmentMembers | CompactHistory | DisarmNoSpace | DisarmCorrupt))
    {
        allowed.cluster.operation = operation.cloned();
    }
    if allowed == *wanted {
        return Ok(());
    }
    let id = &current.id;
    Err(Error::new(
        Code::UnsupportedOperation,
        format!(
            "The instance `{id}` is {LABEL}, so cetcd cannot make this change. Use the tool that runs the cluster."
        ),
        format!("实例 `{id}` 是外部集群，不会自动修复，cetcd 无法执行此变更。请使用部署该集群的工具。"),
    ))
}

fn not_for_external(id: &InstanceId, what: &str) -> Error {
    Error::new(
        Code::UnsupportedOperation,
        format!(
            "The instance `{id}` is {LABEL}, and {what} applies only to instances that cetcd hosts. Use the tool that runs the cluster."
        ),
        format!(
            "实例 `{id}` 是外部集群，不会自动修复，而 {what} 仅适用于由 cetcd 托管的实例。请使用部署该集群的工具。"
        ),
    )
}

fn not_released(id: &InstanceId) -> Error {
    Error::new(
        Code::UnsupportedOperation,
        format!(
            "The instance `{id}` is {LABEL}, so it already runs without cetcd and ReleaseEtcdInstance does not apply. To detach it, run `cetcd delete {id}`."
        ),
        format!(
            "实例 `{id}` 是外部集群，本来就不依赖 cetcd 运行，因此 ReleaseEtcdInstance 不适用。如需解除接入，请执行 `cetcd delete {id}`。"
        ),
    )
}

fn in_place(id: &InstanceId) -> Error {
    Error::new(
        Code::UnsupportedOperation,
        format!(
            "The instance `{id}` is {LABEL}, so cetcd does not replace its data. Restore into a new instance with `--new NAME` (NewInstance), or get the file with `cetcd snapshot download`."
        ),
        format!(
            "实例 `{id}` 是外部集群，不会自动修复，cetcd 不会替换其数据。请用 `--new NAME`（即 NewInstance）恢复到新实例，或用 `cetcd snapshot download` 获取快照文件。"
        ),
    )
}

/// The refusal of an action for external clusters when the instance is hosted.
pub(crate) fn only_for_external(id: &InstanceId, action: &str) -> Error {
    Error::new(
        Code::UnsupportedOperation,
        format!(
            "{action} applies only to external clusters. cetcd hosts the instance `{id}` and manages it automatically."
        ),
        format!("{action} 仅适用于外部集群。实例 `{id}` 由 cetcd 托管并自动管理。"),
    )
}
