//! Builds a resource's backup status and its restore requests. All facts about backups come from DescribeEtcdRecovery.
//! No I/O.

#[cfg(test)]
mod tests;

use cetcd_api::{
    actions::{DescribeEtcdRecoveryResponse as Recovery, RestoreEtcdSnapshotRequest},
    structures::{EtcdPointInTime, EtcdRecoveryPoint},
};
use cetcd_core::{Instance, Status, recorded::status::RestoreState, report::condition::ConditionKind};

use super::{
    Error,
    schema::{NewestData, PointInTime, RecoveryStatus},
    status::{NoteCondition, PREDECESSOR_RESTORED, RESTORE_APPLIED},
    subject::Subject,
};

pub const STATE_SERVING: &str = "serving";
pub const STATE_LOST: &str = "lost";
pub const SOURCE_ARCHIVE: &str = "archive";

pub fn status(recovery: &Recovery, restore_token: String) -> RecoveryStatus {
    let given = |text: &String| (!text.is_empty()).then(|| text.clone());
    let newest = recovery.newest.as_ref().map(|newest| NewestData {
        source: newest.source.clone(),
        snapshot: given(&newest.snapshot_name),
        timeline: given(&newest.timeline),
        revision: newest.revision,
        time: given(&newest.time),
    });
    RecoveryStatus {
        state: recovery.state.clone(),
        summary: recovery.summary.clone(),
        newest,
        needs_accept_loss: recovery.needs_accept_loss,
        omissions: recovery.omissions.iter().map(|omission| omission.message.clone()).collect(),
        restore_token,
    }
}

/// The messages of the blocking omissions, which suggest that newer data exists than can be restored.
pub fn blocking_omissions(recovery: &Recovery) -> Option<String> {
    let blocking = recovery.omissions.iter().filter(|omission| omission.blocking);
    let messages: Vec<&str> = blocking.map(|omission| omission.message.trim_end_matches('.')).collect();
    (!messages.is_empty()).then(|| messages.join("; "))
}

/// The request to restore a point in time of `instance_id`. `None` if the newest data is wanted.
pub fn point_in_time_request(instance_id: &str, wanted: &PointInTime) -> Option<RestoreEtcdSnapshotRequest> {
    let PointInTime { latest, time, revision, timeline, accept_loss } = wanted.clone();
    (!latest || timeline.is_some()).then(|| RestoreEtcdSnapshotRequest {
        instance_id: instance_id.to_owned(),
        accept_loss: (latest && accept_loss).then_some(true),
        point_in_time: Some(EtcdPointInTime {
            latest: latest.then_some(true),
            time,
            revision,
            timeline,
            ..Default::default()
        }),
        ..Default::default()
    })
}

/// The request for the newest data of `instance_id`.
pub fn newest_data_request(
    instance_id: &str,
    recovery: &Recovery,
    accept_loss: bool,
) -> Result<RestoreEtcdSnapshotRequest, Error> {
    let request = RestoreEtcdSnapshotRequest {
        instance_id: instance_id.to_owned(),
        latest: Some(true),
        accept_loss: accept_loss.then_some(true),
        ..Default::default()
    };
    // The service takes a snapshot if the backups lack the current data.
    if recovery.state == STATE_SERVING {
        return Ok(request);
    }

    let obstacles = blocking_omissions(recovery);
    let Some(newest) = &recovery.newest else {
        let cause = obstacles.map_or_default(|obstacles| format!(" Data may still exist: {obstacles}."));
        return Err(Error::NothingToRestore { instance: instance_id.to_owned(), cause });
    };
    if let Some(obstacles) = obstacles.filter(|_| !accept_loss) {
        let others = recovery
            .alternatives
            .iter()
            .map(|other| format!(" For another history, set {}.", format_selecting_fields(other)));
        return Err(Error::NewerDataMayExist {
            obstacles,
            newest: describe_recovery_point(newest),
            others: others.collect(),
        });
    }
    Ok(request)
}

fn describe_recovery_point(point: &EtcdRecoveryPoint) -> String {
    let place = if point.source == SOURCE_ARCHIVE {
        "the archive".to_owned()
    } else {
        format!("the snapshot {}", point.snapshot_name)
    };
    format!("revision {} at {} in {place}", point.revision, point.time)
}

/// Formats the resource fields that would restore `point`, the newest data of another history.
fn format_selecting_fields(point: &EtcdRecoveryPoint) -> String {
    if point.source == SOURCE_ARCHIVE {
        format!("`pointInTime: {{latest: true, timeline: {}, acceptLoss: true}}`", point.timeline)
    } else {
        format!("`snapshot: {}`", point.snapshot_name)
    }
}

/// The value of `pointInTime` that restores the newest data.
pub fn latest_point_in_time_value(recovery: &Recovery) -> &'static str {
    if blocking_omissions(recovery).is_some() { "{latest: true, acceptLoss: true}" } else { "{latest: true}" }
}

/// The only value of `spec.restore.token` that starts a restore now.
///
/// The store counts each restore in the transaction that accepts it, so a token is used at most once. The token also
/// changes when the cluster is replaced, and when an outage starts or ends. A request that was refused therefore cannot
/// run in a later outage. Users keep tokens in Git, so the format must not change.
pub fn restore_token(instance: &Instance, status: &Status) -> String {
    let is_outage = |kind| matches!(kind, ConditionKind::Quorum | ConditionKind::HistoryKept);
    let outage = status.conditions.iter().filter(|one| !one.holds && is_outage(one.kind)).map(|one| one.since).min();
    let state = status.cluster_id.unwrap_or(0) ^ outage.map_or(0, |since| since.as_second().cast_unsigned());
    let count = instance.spec.meta.owner.as_ref().map_or(0, |owner| owner.restores.count);
    format!("{}-{}-{:08x}", instance.id, count + 1, state & 0xffff_ffff)
}

/// The ID of the restore that `token` started.
pub fn restore_id_for_token<'a>(instance: &'a Instance, token: &str) -> Option<&'a str> {
    let own = instance.spec.meta.owner.as_ref()?.restores.own.as_ref()?;
    token.starts_with(&format!("{}-{}-", instance.id, own.number)).then_some(own.id.as_str())
}

pub const REASON_RESTORING: &str = "Restoring";
pub const REASON_RESTORED: &str = "Restored";

/// The condition of `spec.restore`. Its message starts with the token.
pub fn restore_note(token: &str, reason: &'static str, text: &str) -> NoteCondition {
    NoteCondition {
        kind: RESTORE_APPLIED,
        holds: reason == REASON_RESTORED,
        reason,
        message: Subject::of_restore(token).message(text),
    }
}

/// The condition for a token that does not start a restore now. `was_restored` comes from the resource's own status,
/// which still shows a finished restore after later restores.
pub fn inactive_token_note(instance: &Instance, status: &Status, token: &str, was_restored: bool) -> NoteCondition {
    let started = restore_id_for_token(instance, token);
    let is = |id: &String| started == Some(id.as_str());
    let (reason, text) = if was_restored || status.restored.as_ref().is_some_and(|done| is(&done.id)) {
        (REASON_RESTORED, "has finished. Its token is used, so further edits have no effect.")
    } else if status.pending_restore(instance).is_some_and(|restore| is(&restore.id)) {
        return restore_note(token, REASON_RESTORING, "is in progress.");
    } else if matches!(&status.restore, RestoreState::Refused(id) if is(id)) {
        ("RestoreFailed", "failed and replaced no data. The resource's Events have the cause.")
    } else if started.is_some() {
        ("RestoreSuperseded", "was accepted, and then cancelled or followed by another restore.")
    } else {
        (
            "RestoreIgnored",
            "starts no restore, because its token is used, belongs to another instance, or is from before an outage \
             started or ended.",
        )
    };
    let is_last = status.restored.as_ref().is_some_and(|done| is(&done.id));
    let notes = status.restore_notes.facts().iter().filter(|_| is_last);
    let notes: Vec<String> =
        notes.map(|fact| format!(" {}.", cetcd_core::report::reason::capitalized(&fact.english()))).collect();
    let text = format!("{text}{}", notes.concat());
    restore_note(token, reason, &format!("{text} To restore again, copy `status.recovery.restoreToken` to `token`."))
}

/// Reports the backups of deleted instances that had the resource's name, unless the instance started from the last of
/// them.
pub fn predecessor_note(instance: &Instance, mut predecessors: Vec<(String, Recovery)>) -> Option<NoteCondition> {
    let (restores, last) = (&instance.spec.meta.owner.as_ref()?.restores, instance.spec.requests.restore.as_ref());
    let origin = restores.origin.as_ref().or(last.map(|restore| &restore.source));
    // The instance was restored in place by a release that did not record the origin.
    if origin == Some(&instance.id) && restores.count == 0 {
        return None;
    }
    predecessors.retain(|(_, recovery)| recovery.newest.is_some() || blocking_omissions(recovery).is_some());
    // Positions in different clusters cannot be compared. The time only chooses which instance the message names first.
    predecessors
        .sort_by_key(|(_, one)| one.newest.as_ref().and_then(|newest| newest.time.parse::<jiff::Timestamp>().ok()));
    let (id, recovery) = predecessors.pop()?;
    if origin.is_some_and(|origin| origin.as_str() == id) {
        let message = format!("The instance started from a backup of {id}, which had this resource's name before.");
        return Some(NoteCondition { kind: PREDECESSOR_RESTORED, holds: true, reason: "PredecessorRestored", message });
    }
    let (reason, start) = match origin.filter(|origin| **origin != instance.id) {
        Some(origin) => ("StartedFromOtherData", format!("started from a backup of {origin}")),
        None => ("StartedEmpty", "started empty".to_owned()),
    };
    let others: Vec<&str> = predecessors.iter().rev().take(5).map(|(id, _)| id.as_str()).collect();
    let others = if others.is_empty() {
        String::new()
    } else {
        format!(" Other deleted instances of this name have backups too: {}.", others.join(", "))
    };
    let message = format!(
        "The instance {start}, but the deleted instance {id} had this resource's name and has backups. {} To use them, apply \
         a resource with `spec.bootstrap: {{instanceId: {id}, pointInTime: {{latest: true}}}}`. Give it another name, or \
         delete this one with `deletionPolicy: Delete` first.{others}",
        recovery.summary
    );
    Some(NoteCondition { kind: PREDECESSOR_RESTORED, holds: false, reason, message })
}
