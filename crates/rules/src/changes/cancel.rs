//! Cancelling a task: what the instance goes back to, and where nothing leads back.

use cetcd_core::{
    Instance, Status, Task,
    desired::{instance::Spec, task::TaskKind},
};

/// Why a task cannot be cancelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    /// Nothing leads back from what tasks of its kind do.
    NoWayBack,
    /// A member runs with the version that it upgrades to, so only a downgrade leads back.
    UpgradeHasBegun,
    /// It has changed authentication already, and what that was before is not known.
    AuthIsInForce,
    /// The restore has passed its point of no return.
    RestoreIsCommitted,
}

/// What is wanted of the instance once its open `task` is cancelled. `status` is absent before the first observation.
///
/// # Errors
/// The task has no way back, or is past it.
pub fn spec_without(task: &Task, current: &Instance, status: Option<&Status>) -> Result<Spec, Refused> {
    if task.kind == TaskKind::RestoreRemoteSnapshot {
        return without_restore(task, current, status);
    }
    // Each is the way back from the other, at any point.
    if matches!(task.kind, TaskKind::HibernateInstance | TaskKind::WakeInstance) {
        let mut spec = current.spec.clone();
        let former = task.before.as_ref().and_then(|before| before.cluster.hibernate);
        spec.cluster.hibernate = (task.kind == TaskKind::WakeInstance).then(|| former.unwrap_or_default());
        return Ok(spec);
    }
    let mut before = task.before.as_deref().cloned().ok_or(Refused::NoWayBack)?;
    if let Some(status) = status {
        // What ran, where an upgrade before this one had been abandoned.
        before.cluster.version = status.version(&before).clone();
        let has_moved = status.members.iter().any(|member| member.run.version != before.cluster.version);
        if task.kind == TaskKind::UpgradeInstance && has_moved {
            return Err(Refused::UpgradeHasBegun);
        }
        let is_known = before.cluster.auth == current.spec.cluster.auth || before.cluster.auth.enabled == Some(true);
        let is_changed = status.auth_settled_for == current.generation;
        if task.kind == TaskKind::ModifyAttribute && is_changed && !is_known {
            return Err(Refused::AuthIsInForce);
        }
    }
    let former_gb = before.cluster.disk_size_gb;
    let mut spec = current.spec.reverted(before, task.kind);
    if let Some(status) = status {
        spec.cluster.disk_size_gb = former_gb.max(status.objects.smallest_disk_gb(&current.spec));
    }
    Ok(spec)
}

/// Withdraws a restore in place that is still being prepared. A new instance has no earlier state to return to.
fn without_restore(task: &Task, current: &Instance, status: Option<&Status>) -> Result<Spec, Refused> {
    let status =
        status.filter(|status| task.generation > 1 && status.cluster_id.is_some()).ok_or(Refused::NoWayBack)?;
    let is_committed = status.restore.under_way().is_some_and(|begun| !begun.is_reversible());
    if is_committed || status.restore_under_way(current).is_none() {
        return Err(Refused::RestoreIsCommitted);
    }
    let mut spec = current.spec.clone();
    spec.requests.restore = None;
    Ok(spec)
}
