//! A restore that replaces an unfinished one, and a restore that fails with nothing to fall back on.

use cetcd_backup_storage::BackupError;
use cetcd_core::{
    recorded::status::{Halt, Lack, Replaced, Restoring},
    report::reason::{Fact, Reason},
};
use jiff::Timestamp;

use super::{Subject, restore::start_revision};

/// The recorded restore, if the members may hold data from an attempt other than the present one.
fn earlier_attempt<'a>(subject: &Subject<'a>) -> Option<&'a Restoring> {
    let recorded = subject.status.value.restore.in_progress()?;
    let wanted = subject.instance.value.spec.requests.restore.as_ref();
    let is_superseded = wanted.is_none_or(|wanted| wanted.id != recorded.id);
    // No data is replaced before the endpoint is closed.
    let may_have_swapped = recorded.committed && !subject.observed.endpoint.routed;
    (recorded.again.is_some() || (is_superseded && may_have_swapped)).then_some(recorded)
}

/// If the restore that `new` replaces may already have swapped in data, makes `new` the next attempt of that restore.
/// The new revisions then start above any that clients may have seen from the earlier attempt. Both attempts share a
/// token prefix, so that the runtime does not mistake the earlier attempt's data for the original data, which it has
/// set aside.
pub(super) fn continue_earlier_attempt(subject: &Subject<'_>, new: Restoring, now: Timestamp) -> Restoring {
    let Some(earlier) = earlier_attempt(subject) else { return new };
    let times = earlier.again.as_ref().map_or(0, |again| again.times).saturating_add(1);
    let prefix = earlier.token.split('.').next().unwrap_or_default();
    Restoring {
        token: format!("{prefix}.{times}"),
        above: new.above.max(start_revision(earlier)),
        again: Some(Replaced { times, last: now }),
        is_recovery: earlier.is_recovery,
        replaced: earlier.replaced.clone(),
        ..new
    }
}

/// The halt that follows from refusing the restore. `None` if the instance can continue with the data that it has.
pub(super) fn halt_after_refusal(subject: &Subject<'_>, error: &BackupError) -> Option<Halt> {
    let instance = &subject.instance.value;
    let (error, id) = (error.to_string(), instance.id.to_string());
    let fact = match (subject.status.value.cluster_id, earlier_attempt(subject)) {
        (_, Some(_)) => Fact::RestoreLeftNoData { error, id },
        (None, None) => Fact::NewInstanceHasNoData { error, id },
        (Some(_), None) => return None,
    };
    Some(Halt { generation: instance.generation, lacks: Lack::Data, reason: Reason::from(fact) })
}
