//! Applies one page of an undo plan to the cluster, and later checks that Kubernetes did not revert it.

pub(crate) mod batch;

use std::time::Duration;

use cetcd_cluster::{
    Result, Target,
    browse::{FoundKey, KeyRange},
    undo::{KeyRevert, Outcome, UndoAccess},
};
use cetcd_kube_storage::{
    content::{self, Edit},
    layout::Roots,
    object::{Format, Object},
    undo::{BEFORE_NAMESPACE_STAGE, STOP_DELETION_STAGE, UNDELETE_STAGE},
};
use futures::{
    StreamExt, TryStreamExt,
    future::{BoxFuture, join, join_all},
    stream,
};

use crate::{Skip, Step};

/// The maximum number of concurrent requests to the cluster.
const MAX_CONCURRENT_REQUESTS: usize = 32;
/// The maximum number of families (an owner with the objects it owns) written concurrently. It is low so that the owned
/// objects reach etcd before an operator can react to their owner.
const MAX_CONCURRENT_FAMILIES: usize = 4;
/// The delays at which an owned object is sent after its owner, without waiting for the owner's response.
const EARLY_WRITE_DELAYS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(1), Duration::from_millis(4)];
/// The maximum number of attempts to write an object that a controller keeps updating.
const MAX_WRITE_ATTEMPTS: usize = 10;

async fn run_buffered<T>(tasks: Vec<BoxFuture<'_, Result<T>>>, at_once: usize) -> Result<Vec<T>> {
    stream::iter(tasks).buffered(at_once).try_collect().await
}

async fn get(live: &dyn UndoAccess, through: &[Target], key: &[u8]) -> Result<Option<FoundKey>> {
    Ok(live.keys_at(through, &KeyRange::single_key(key.to_vec()), 0).await?.keys.pop())
}

/// Writes the steps, and returns for each the reason why it was skipped, if any. Safe to repeat.
pub async fn apply(live: &dyn UndoAccess, through: &[Target], steps: &[Step]) -> Result<Vec<Option<Skip>>> {
    // A plan in key order has no stages. Even so, a step with a guard (a condition on another key) must wait for the
    // earlier steps of other kinds.
    let is_same_stage = |a: &Step, b: &Step| {
        a.place.stage == b.place.stage
            && (b.place.stage != 0 || b.decision.guard.is_none() || a.decision.kind == b.decision.kind)
    };
    let (stages, mut outcomes): (Vec<&[Step]>, _) = (steps.chunk_by(is_same_stage).collect(), Vec::new());
    for stage in stages {
        let (writes, at_once) = stage_writes(live, through, stage);
        outcomes.extend(run_buffered(writes, at_once).await?.into_iter().flatten());
    }
    Ok(outcomes)
}

/// The write of consecutive steps, which returns the outcome of each.
type GroupWrite<'a> = BoxFuture<'a, Result<Vec<Option<Skip>>>>;

/// Returns the writes of a stage in their order, and how many of them may run at once.
fn stage_writes<'a>(
    live: &'a dyn UndoAccess,
    through: &'a [Target],
    stage: &'a [Step],
) -> (Vec<GroupWrite<'a>>, usize) {
    let roots = Roots::default();
    let mut writes: Vec<GroupWrite<'a>> = Vec::new();
    let mut at_once = MAX_CONCURRENT_REQUESTS;

    for run in stage.chunk_by(|a, b| batch::is_plain(a, &roots) == batch::is_plain(b, &roots)) {
        if batch::is_plain(&run[0], &roots) {
            for steps in batch::split(run) {
                if steps.iter().filter(|step| step.decision.skip.is_none()).count() > 1 {
                    at_once = at_once.min(batch::MAX_CONCURRENT_BATCHES);
                }
                writes.push(Box::pin(batch::write(live, through, steps)));
            }
            continue;
        }

        for family in run.chunk_by(|a, b| a.place.family != 0 && a.place.family == b.place.family) {
            if family.len() > 1 {
                at_once = at_once.min(MAX_CONCURRENT_FAMILIES);
            }
            writes.push(Box::pin(write_family(live, through, family)));
        }
    }
    (writes, at_once)
}

async fn write_family(live: &dyn UndoAccess, through: &[Target], family: &[Step]) -> Result<Vec<Option<Skip>>> {
    if let [only] = family {
        return Ok(vec![write_step(live, through, only).await?]);
    }
    let generations: Vec<&[Step]> = family.chunk_by(|a, b| a.place.generation == b.place.generation).collect();
    let mut outcomes = Vec::new();
    for (position, generation) in generations.iter().enumerate() {
        let mut writes: Vec<BoxFuture<'_, _>> = Vec::new();
        for step in *generation {
            writes.push(Box::pin(write_step(live, through, step)));
        }
        let mut early: Vec<BoxFuture<'_, ()>> = Vec::new();
        if let ([owner], Some(owned)) = (generation, generations.get(position + 1)) {
            for step in owned.iter().take(MAX_CONCURRENT_REQUESTS) {
                early.push(Box::pin(write_early(live, through, step, owner)));
            }
        }
        outcomes.extend(join(run_buffered(writes, MAX_CONCURRENT_REQUESTS), join_all(early)).await.0?);
    }
    Ok(outcomes)
}

/// Tries to write an owned object while its owner's write is still in flight, on the condition that the owner exists.
///
/// A controller sees the owner as soon as etcd commits it, and then creates whatever is missing. This write gets there
/// first. The regular write follows and reports the outcome.
async fn write_early(live: &dyn UndoAccess, through: &[Target], step: &Step, owner: &Step) {
    let is_plain_creation =
        |step: &Step| step.current.is_none() && step.decision.skip.is_none() && step.decision.guard.is_none();
    if !is_plain_creation(step) || !is_plain_creation(owner) {
        return;
    }
    let change = &KeyRevert {
        key: &step.key,
        state: step.value_and_lease_to_write(),
        mod_revision: 0,
        guard: Some((&owner.key, None)),
    };
    // This request may overtake the owner's inside etcd and fail its condition, so send it several times.
    let attempts = EARLY_WRITE_DELAYS.map(|delay| async move {
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        live.revert_key(through, change).await
    });
    join_all(attempts).await;
}

/// Writes one step, in a revision of its own.
async fn write_step(live: &dyn UndoAccess, through: &[Target], step: &Step) -> Result<Option<Skip>> {
    if step.decision.skip.is_some() {
        return Ok(step.decision.skip);
    }
    let mut guard = None;
    if let Some(wanted) = &step.decision.guard {
        let found = get(live, through, &wanted.key).await?;
        let object = found.as_ref().and_then(|found| Object::parse(&found.value));
        let is_met = match &wanted.uid {
            Some(uid) => object.is_some_and(|object| object.may_have_uid(uid) && !object.is_deleting()),
            None => found.is_none(),
        };
        if !is_met {
            return Ok(Some(Skip::Changed));
        }
        guard = Some((wanted.key.as_slice(), Some(found.map_or(0, |found| found.create_revision))));
    }
    if let Some(edit) = step.decision.edit {
        return write_edit(live, through, step, edit, guard).await;
    }
    let mod_revision = step.current.as_ref().map_or(0, |current| current.written);
    Ok(
        match live
            .revert_key(
                through,
                &KeyRevert { key: &step.key, state: step.value_and_lease_to_write(), mod_revision, guard },
            )
            .await?
        {
            Outcome::Written(_) | Outcome::Done => None,
            Outcome::Changed if step.place.stage == STOP_DELETION_STAGE => stop_deletion(live, through, step).await?,
            // When an undo is repeated, a controller may already have updated the status of an object that the first
            // run created.
            Outcome::Changed
                if step.current.is_none() && is_object_present(live, through, step).await? == Some(true) =>
            {
                None
            }
            Outcome::Changed => Some(Skip::Changed),
            Outcome::LeaseGone => Some(Skip::LeaseGone),
            Outcome::TooLarge => Some(Skip::TooLarge),
        },
    )
}

/// Applies an edit to the newest value of a live object.
///
/// Controllers keep updating the object's status, so conflicts are detected by UID and content instead of by revision.
async fn write_edit(
    live: &dyn UndoAccess,
    through: &[Target],
    step: &Step,
    edit: Edit,
    guard: Option<(&[u8], Option<u64>)>,
) -> Result<Option<Skip>> {
    let Some(((earlier, lease), previewed)) = step.value_and_lease_to_write().zip(step.current.as_ref()) else {
        return Ok(Some(Skip::Changed));
    };
    // Compare the UID, whether the object is being deleted and, for a content edit, the content.
    let essence = |value: &[u8]| {
        let meta = Object::parse(value)?.meta?;
        Some((meta.uid, meta.is_deleting, content::digest(value).filter(|_| edit == Edit::Content)))
    };
    for _ in 0..MAX_WRITE_ATTEMPTS {
        let Some(found) = get(live, through, &step.key).await? else { break };
        let now = (essence(&found.value), found.lease);
        if now == (essence(earlier), lease) {
            return Ok(None);
        }
        let is_as_previewed = now == (essence(&previewed.value), previewed.lease);
        let Some(value) = content::apply_edit(edit, earlier, &found.value).filter(|_| is_as_previewed) else { break };
        let change =
            KeyRevert { key: &step.key, state: Some((&value, lease)), mod_revision: found.mod_revision, guard };
        match live.revert_key(through, &change).await? {
            Outcome::Written(_) | Outcome::Done => return Ok(None),
            Outcome::Changed => {}
            Outcome::LeaseGone => return Ok(Some(Skip::LeaseGone)),
            Outcome::TooLarge => return Ok(Some(Skip::TooLarge)),
        }
    }
    Ok(Some(Skip::Changed))
}

/// Stops the deletion of a namespace or a CRD.
///
/// The deleting controller keeps updating its status and finally removes it, so conflicts are detected by UID instead
/// of by revision.
async fn stop_deletion(live: &dyn UndoAccess, through: &[Target], step: &Step) -> Result<Option<Skip>> {
    let wanted = step.wanted.as_ref().and_then(|wanted| Object::parse(&wanted.value));
    for _ in 0..MAX_WRITE_ATTEMPTS {
        let found = get(live, through, &step.key).await?;
        match found.as_ref().map(|found| Object::parse(&found.value)) {
            Some(object) if object.as_ref().map(Object::uid) != wanted.as_ref().map(Object::uid) => break,
            Some(Some(object)) if !object.is_deleting() => return Ok(None),
            _ => {}
        }
        let mod_revision = found.map_or(0, |found| found.mod_revision);
        let change = KeyRevert { key: &step.key, state: step.value_and_lease_to_write(), mod_revision, guard: None };
        if matches!(live.revert_key(through, &change).await?, Outcome::Written(_) | Outcome::Done) {
            return Ok(None);
        }
    }
    Ok(Some(Skip::Changed))
}

/// Whether the step's object exists and is not being deleted. `None` if that is unknown, or the key is not a Kubernetes
/// object.
async fn is_object_present(live: &dyn UndoAccess, through: &[Target], step: &Step) -> Result<Option<bool>> {
    let wanted = step.wanted.as_ref().filter(|_| step.decision.kind.is_some());
    let Some(wanted) = wanted.map(|wanted| Object::parse_or_opaque(&wanted.value)) else { return Ok(None) };
    // The owner's controller may have recreated or pruned this rollout. Either way, the owner has the rollouts it
    // needs.
    if wanted.is_rollout_record() {
        return Ok(Some(true));
    }
    let Some(found) = get(live, through, &step.key).await? else { return Ok(Some(false)) };
    let found = Object::parse_or_opaque(&found.value);
    if found.format == Format::Unknown && wanted.format != Format::Unknown {
        return Ok(Some(false));
    }
    Ok(wanted.uid().zip(found.uid()).map(|(then, now)| then == now && (wanted.is_deleting() || !found.is_deleting())))
}

/// Rewrites the objects that were restored before their namespace.
///
/// The namespace's deletion was still running then, and may have removed them again. A controller then creates empty
/// ones, which are replaced only if nobody has modified them. The deletion may also have marked objects for deletion
/// again, so those steps are repeated too.
pub async fn rewrite_after_namespace_stop(live: &dyn UndoAccess, through: &[Target], steps: &[Step]) -> Result<()> {
    for step in steps {
        if step.place.stage == UNDELETE_STAGE {
            write_step(live, through, step).await?;
        }
        if step.place.stage != BEFORE_NAMESPACE_STAGE || step.decision.skip.is_some() || step.current.is_some() {
            continue;
        }
        let found = get(live, through, &step.key).await?;
        let is_own = |found: &FoundKey| step.value_and_lease_to_write().is_some_and(|(value, _)| value == found.value);
        if found.as_ref().is_none_or(|found| found.version == 1 && !is_own(found)) {
            let mod_revision = found.map_or(0, |found| found.mod_revision);
            live.revert_key(
                through,
                &KeyRevert { key: &step.key, state: step.value_and_lease_to_write(), mod_revision, guard: None },
            )
            .await?;
        }
    }
    Ok(())
}

/// Whether an updated object has lost the content that the step gave it.
async fn is_changed_again(live: &dyn UndoAccess, through: &[Target], step: &Step) -> Result<bool> {
    let Some(wanted) = step.wanted.as_ref().filter(|_| step.current.is_some() && step.decision.kind.is_some()) else {
        return Ok(false);
    };
    let Some(found) = get(live, through, &step.key).await? else { return Ok(false) };
    Ok(match content::digest(&wanted.value) {
        Some(digest) => {
            // An autoscaler or the Node controller may have changed its own fields.
            let rebased = step
                .current
                .as_ref()
                .and_then(|old| content::rebase_on_controlled_fields(&wanted.value, &old.value, &found.value));
            let expected = rebased.and_then(|value| content::digest(&value)).unwrap_or(digest);
            step.decision.edit == Some(Edit::Content) && content::digest(&found.value) != Some(expected)
        }
        None => found.value != wanted.value,
    })
}

/// Returns for each step whether the object that it wrote has been removed or changed again.
pub async fn find_reverted_steps(
    live: &dyn UndoAccess,
    through: &[Target],
    steps: &[Step],
) -> Result<Vec<Option<Skip>>> {
    let mut reads: Vec<BoxFuture<'_, _>> = Vec::new();
    for step in steps {
        reads.push(Box::pin(async move {
            Ok(if step.decision.skip.is_some() {
                None
            } else if is_object_present(live, through, step).await? == Some(false) {
                Some(Skip::Removed)
            } else {
                is_changed_again(live, through, step).await?.then_some(Skip::ChangedAgain)
            })
        }));
    }
    run_buffered(reads, MAX_CONCURRENT_REQUESTS).await
}
