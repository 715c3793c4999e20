//! Limits the changes that are allowed to an attached cluster's desired state.

use cetcd_api::{Error, refusal};
use cetcd_core::{
    Instance,
    desired::{
        external::LABEL,
        instance::Spec,
        operation::OperationKind::{CompactHistory, DefragmentMembers, DisarmCorrupt, DisarmNoSpace},
    },
};

/// Refuses every change to the desired state of an attached cluster, except to cetcd's own metadata about it and to a
/// requested maintenance operation. This protects other people's clusters from a mistake in an action's declared
/// states.
pub(crate) fn require_allowed_change(current: &Instance, wanted: &Spec) -> Result<(), Error> {
    if current.spec.hosting.is_hosted() {
        return Ok(());
    }
    let mut allowed = current.spec.clone();
    allowed.meta.name.clone_from(&wanted.meta.name);
    allowed.meta.description.clone_from(&wanted.meta.description);
    allowed.meta.delete_backups = wanted.meta.delete_backups;
    allowed.meta.deletion_protection = wanted.meta.deletion_protection;
    allowed.meta.archive_days = wanted.meta.archive_days;
    allowed.meta.archive_max_mib = wanted.meta.archive_max_mib;
    allowed.meta.is_archive_unrequested = wanted.meta.is_archive_unrequested;
    allowed.meta.archive_obstacle = wanted.meta.archive_obstacle;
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
    Err(refusal!(
        UnsupportedOperation,
        "The instance `{id}` is {LABEL}, so cetcd cannot make this change. Use the tool that runs the cluster.",
        "实例 `{id}` 是外部集群，不会自动修复，cetcd 无法执行此变更。请使用部署该集群的工具。"
    ))
}
