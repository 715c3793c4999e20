//! Writes plain keys in transactions of several keys.

use cetcd_cluster::{
    Result, Target,
    undo::{BatchOutcome, KeyCheck, KeyRevert, UndoAccess},
};
use cetcd_kube_storage::{
    layout::{Roots, is_internal_key},
    undo::Place,
    value::{has_object_header, is_object},
};

use super::write_step;
use crate::{Skip, State, Step};

/// The maximum number of concurrent transactions. With [`MAX_KEYS`], it bounds the work that another client's request
/// waits behind.
pub(super) const MAX_CONCURRENT_BATCHES: usize = 16;
/// The maximum number of writes in a transaction.
pub(crate) const MAX_KEYS: usize = 16;
/// The maximum size of a transaction's events. etcd sends a lagging watcher up to 1,000 revisions in one message, and
/// most gRPC clients refuse a message above 4 MiB. Such a watcher would fail again at every reconnection.
pub(crate) const MAX_EVENT_BYTES: usize = 4000;
/// The bytes of an event besides its key and value.
const EVENT_OVERHEAD_BYTES: usize = 32;

/// Whether a step may share its revision with other keys.
///
/// Kubernetes resumes watches by revision, and locks and elections order their keys by it. So leased keys, and keys
/// that may belong to Kubernetes, get a revision each.
pub(super) fn is_plain(step: &Step, roots: &Roots) -> bool {
    let is_plain_state =
        |state: &State| state.lease == 0 && !is_object(&state.value) && !has_object_header(&state.value);
    let is_kubernetes = step.decision.kind.is_some()
        || is_internal_key(&step.key)
        || roots.all().iter().any(|root| step.key.starts_with(root));
    let is_simple_write = step.decision.guard.is_none() && step.decision.edit.is_none();
    let may_share = is_simple_write && !is_kubernetes && step.wanted.iter().chain(&step.current).all(is_plain_state);

    step.place == Place::default() && (step.decision.skip.is_some() || may_share)
}

/// Splits consecutive plain steps into those of each transaction.
pub(super) fn split(steps: &[Step]) -> Vec<&[Step]> {
    let mut batches = Vec::new();
    let mut start = 0;
    let mut keys = 0;
    let mut bytes = 0;
    for (position, step) in steps.iter().enumerate().filter(|(_, step)| step.decision.skip.is_none()) {
        let size = EVENT_OVERHEAD_BYTES + step.key.len() + step.wanted.as_ref().map_or(0, |state| state.value.len());
        if keys == MAX_KEYS || (keys > 0 && bytes + size > MAX_EVENT_BYTES) {
            batches.push(&steps[start..position]);
            (start, keys, bytes) = (position, 0, 0);
        }
        keys += 1;
        bytes += size;
    }
    batches.push(&steps[start..]);
    batches
}

fn to_revert(step: &Step) -> KeyRevert<'_> {
    let mod_revision = step.current.as_ref().map_or(0, |current| current.written);
    KeyRevert { key: &step.key, state: step.value_and_lease_to_write(), mod_revision, guard: None }
}

/// Writes one batch, and returns for each step the reason why it was skipped, if any.
///
/// After a conflict, the keys that have not changed are sent again. A transaction that the cluster refuses is halved,
/// because an attached cluster does not report its limits.
pub(super) async fn write(live: &dyn UndoAccess, through: &[Target], steps: &[Step]) -> Result<Vec<Option<Skip>>> {
    let mut outcomes: Vec<Option<Skip>> = steps.iter().map(|step| step.decision.skip).collect();
    let unskipped: Vec<usize> = (0..steps.len()).filter(|position| outcomes[*position].is_none()).collect();
    let mut pending = vec![unskipped];

    while let Some(mut group) = pending.pop() {
        if group.len() < 2 {
            if let Some(only) = group.pop() {
                outcomes[only] = write_step(live, through, &steps[only]).await?;
            }
            continue;
        }

        let mut changes = Vec::new();
        for position in &group {
            changes.push(to_revert(&steps[*position]));
        }
        match live.revert_keys(through, &changes).await? {
            BatchOutcome::Written(_) => {}
            BatchOutcome::Conflict(checks) if explains_conflict(&checks, group.len()) => {
                let mut unchanged = Vec::new();
                for (position, check) in group.into_iter().zip(checks) {
                    match check {
                        KeyCheck::Unchanged => unchanged.push(position),
                        KeyCheck::Done => {}
                        KeyCheck::Changed => outcomes[position] = Some(Skip::Changed),
                    }
                }
                pending.push(unchanged);
            }
            BatchOutcome::Conflict(_) | BatchOutcome::TooLarge => {
                let later = group.split_off(group.len() / 2);
                pending.extend([later, group]);
            }
        }
    }
    Ok(outcomes)
}

/// Whether the checks settle at least one key, so that the next attempt is smaller.
fn explains_conflict(checks: &[KeyCheck], keys: usize) -> bool {
    checks.len() == keys && checks.iter().any(|check| *check != KeyCheck::Unchanged)
}
