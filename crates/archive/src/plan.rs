//! Decides the work on an archive: timelines, bases, merges and expiry. No I/O.
//!
//! The controller carries out [`next_step`] until it says to wait. The simulation does the same on a model of the
//! storage.

mod chores;
mod limit;
mod memory;
mod pace;
mod pressure;
mod rebuilds;
mod resume;

use cetcd_core::{
    EtcdVersion, Instance, Status,
    recorded::{
        lineage::{Branch, ForkReason},
        planned_stop::Cause,
        recovery::QuorumState,
        status::MemberRecord,
    },
};
use jiff::{SignedDuration, Timestamp};

pub use self::{
    chores::{Chore, plan_chores, plan_deletion, plan_yield, without_newest_segments},
    limit::{SizeLimitCut, plan_size_limit_cut},
    memory::{ExecutorState, UpkeepOutcome},
    pressure::replacing_snapshot,
    rebuilds::{Rebuilds, restores_from_archive_of},
    resume::{CompactionRemainder, MAX_BACKLOG_REVISIONS, ResumeAction, decide_watch_resume},
};
use crate::{
    Catalog, Point,
    catalog::timeline_number,
    health::State,
    record::{ArchiveRecord, Current, Place, TimelineStart},
};

const BASE_INTERVAL: SignedDuration = SignedDuration::from_hours(24);
/// After this many entries, the next base is taken sooner, to bound the time of a replay.
const BUSY_ENTRY_THRESHOLD: u64 = 1_000_000;
const BUSY_BASE_INTERVAL: SignedDuration = SignedDuration::from_hours(1);
/// The minimum interval between two bases that are taken because the log has grown large.
const LONG_LOG_BASE_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// Everything that the next step depends on.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    /// The instance, unless it was deleted.
    pub instance: Option<&'a Instance>,
    /// Its status.
    pub status: &'a Status,
    /// The archive's record, with the archivers' newest reports.
    pub record: &'a ArchiveRecord,
    /// The incarnation of the store.
    pub incarnation: u64,
    /// The location that the settings name, if the instance is archived.
    pub place: Option<&'a Place>,
    /// The state that the executor keeps between steps.
    pub memory: &'a ExecutorState,
    /// The time. No deletion depends on it alone.
    pub now: Timestamp,
}

/// The next piece of work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Record the retention period and the size limit. This cancels an unfinished deletion, and the remaining objects expire as usual.
    Enable {
        /// The period.
        days: u32,
        /// The limit.
        max_mib: Option<u64>,
    },
    /// End the current timeline and start another.
    StartTimeline {
        /// The current timeline, if a member's log contradicts it.
        forked: Option<String>,
    },
    /// Give the current timeline, which an earlier release started, its branch.
    AddBranch,
    /// List the archive and record its contents.
    List,
    /// Take a base.
    TakeBase,
    /// Pause with backoff, because the last base did not help. On etcd 3.4, a base stays before a gap until a key is written.
    BackOff,
    /// Carry out the [`plan_chores`].
    Upkeep,
    /// Carry out the [`plan_deletion`] that the owner asked for.
    Delete,
    /// Remove the record, because nothing is left.
    Forget,
    /// Work is due, but must wait: a base for its backoff, or an upkeep for a moment that is being rebuilt.
    Postpone,
    /// Nothing is to be done now.
    Wait,
}

/// Whether the instance's new writes are to be archived.
pub fn is_archived(instance: &Instance) -> bool {
    instance.spec.meta.archive_days.is_some() && !instance.spec.requests.deleting && !is_releasing_pods(instance)
}

/// Whether the instance's pods are being released. Their archivers must stop first, because cetcd cannot reach them
/// afterwards.
pub fn is_releasing_pods(instance: &Instance) -> bool {
    instance.spec.requests.releasing && instance.spec.hosting.kubernetes().is_some()
}

/// Whether the instance's archive is fed by a watch instead of a WAL. That stays so until the end of a migration,
/// because the first hosted member starts late and an abort removes it.
pub fn needs_watch(instance: &Instance) -> bool {
    instance.spec.attachment().is_some()
}

/// Whether a base that is taken now belongs to the current timeline. For a watched cluster the watch must be running,
/// because the cluster may have been replaced while it was not.
pub fn may_take_base(record: &ArchiveRecord, status: &Status) -> bool {
    is_history_stable(status) && (!record.is_watched() || record.shipped.is_watching)
}

/// Whether the members have the history that `status` describes. During a restore or a recovery they may not.
pub fn is_history_stable(status: &Status) -> bool {
    status.observed_generation > 0
        && !status.is_expected_down()
        && status.quorum == QuorumState::default()
        && status.restore.in_progress().is_none()
}

/// Whether the size limit may drop moments. After a loss or during a restore, older ones may be needed.
pub fn may_enforce_size_limit(instance: &Instance, status: &Status) -> bool {
    is_archived(instance)
        && !status.has_lost_history()
        && status.quorum == QuorumState::default()
        && status.pending_restore(instance).is_none()
}

/// The timeline for a base that starts now. Call this again after any wait, because a restore may have begun meanwhile.
pub fn timeline_for_base<'a>(record: &'a ArchiveRecord, status: &Status) -> Option<&'a Current> {
    record.current.as_ref().filter(|_| record.matches_current_cluster(status) && may_take_base(record, status))
}

/// Whether the controller has stopped a member on purpose. That ends the transfer of a base, and is no fault of the archive.
pub fn interrupts_base(status: &Status) -> bool {
    let is_stopped = |record: &MemberRecord| {
        record.is_removed_as_planned() || record.planned_stop.is_some_and(|stop| stop.cause != Cause::Membership)
    };
    status.members.iter().any(is_stopped) || status.hibernation.is_some() || status.restore.in_progress().is_some()
}

/// Whether nothing is left of an archive, in the storage or in its record.
pub fn is_empty(record: &ArchiveRecord, catalog: &Catalog) -> bool {
    catalog.timelines.is_empty() && catalog.unlisted.is_empty() && record.timelines.is_empty()
}

/// Ends the current timeline in `record` and starts another. `foreign` names the locations that belong to other services.
pub fn start_timeline(record: &mut ArchiveRecord, start: TimelineStart<'_>, status: &Status, foreign: &[String]) {
    // A recovered store starts a branch of its own, and reports the old host's later writes as a conflict.
    if record.incarnation == start.incarnation {
        record.record_foreign_locations(start.catalog, foreign);
    }
    if let Some(recovered) = &status.recovered {
        record.protect_timeline_after_recovery(recovered);
    }
    record.start_timeline(start);
}

/// Decides the next step. `rebuilds` is called only if an upkeep is due, because it searches all instances.
pub fn next_step(inputs: &Inputs<'_>, rebuilds: impl FnOnce() -> Rebuilds) -> Step {
    match step_before_postponing(inputs) {
        Step::TakeBase if !inputs.memory.is_base_due() => Step::Postpone,
        Step::Upkeep if rebuilds().is_any_running() => Step::Postpone,
        step => step,
    }
}

/// The next step, before it is known whether it must wait.
fn step_before_postponing(inputs: &Inputs<'_>) -> Step {
    let Inputs { status, record, memory, now, .. } = *inputs;
    let Some(instance) = inputs.instance.filter(|instance| is_archived(instance)) else {
        return step_when_not_archiving(inputs);
    };
    let (days, max_mib) = (instance.spec.meta.archive_days.unwrap_or_default(), instance.spec.meta.archive_max_mib);
    if (record.retention_days, record.max_mib) != (days, max_mib)
        || record.is_discarded
        || (record.squeezed_to.is_some() && !instance.spec.meta.has_default_archive_limit())
    {
        return Step::Enable { days, max_mib };
    }
    if let Some(step) = choose_timeline(inputs, instance) {
        return step;
    }
    if record.locations.is_empty() {
        Step::Wait
    } else if is_listing_outdated(inputs) {
        Step::List
    } else if record.is_yielding(now) && may_enforce_size_limit(instance, status) {
        // A new base would take the space before the snapshot does.
        if memory.is_cut_due() { Step::Upkeep } else { Step::Postpone }
    } else if (memory.is_upkeep_due() && !record.error.is_empty())
        || (memory.is_cut_due() && record.scan.sizes.needs_cut && may_enforce_size_limit(instance, status))
    {
        // A base that fails for lack of space must not hold up the deletions that would free some.
        Step::Upkeep
    } else if may_take_base(record, status) && needs_base(record, status, now) {
        if memory.has_taken_base { Step::BackOff } else { Step::TakeBase }
    } else if memory.is_upkeep_due() {
        Step::Upkeep
    } else {
        Step::Wait
    }
}

/// Lets the archive of a disabled or deleted instance expire, once its archivers have stopped.
fn step_when_not_archiving(inputs: &Inputs<'_>) -> Step {
    let Inputs { instance, record, memory, .. } = *inputs;
    let is_resting = instance.is_none() && memory.can_skip_upkeep(record);
    match () {
        () if record.current.is_some() => Step::Wait,
        () if record.locations.is_empty() || memory.is_empty => Step::Forget,
        () if !record.is_discarded && is_listing_outdated(inputs) => Step::List,
        () if !memory.is_upkeep_due() || is_resting => Step::Wait,
        () if record.is_discarded => Step::Delete,
        () => Step::Upkeep,
    }
}

/// Returns the step that starts a new timeline, or adds a branch to the current one, if either is needed. The current
/// timeline is kept only if it belongs to this service and to the cluster's history, and is in the configured location.
fn choose_timeline(inputs: &Inputs<'_>, instance: &Instance) -> Option<Step> {
    let Inputs { status, record, incarnation, place, .. } = *inputs;
    let own = record.current.as_ref().filter(|_| record.incarnation == incarnation);
    status.cluster_id.filter(|_| status.observed_generation > 0)?;
    // The reconciler is about to leave the branch of a withdrawn loss. A timeline on it would pass for another history.
    if ForkReason::between(status, status) == Some(ForkReason::Dismissal) {
        return Some(Step::Wait);
    }
    // A recovered store gives up its timeline at once, because the old host may still be writing it.
    let Some(current) = own else { return Some(Step::StartTimeline { forked: None }) };
    if !is_history_stable(status) {
        return None;
    }
    if record.is_watched() != needs_watch(instance) {
        return Some(Step::StartTimeline { forked: None });
    }
    if record.is_watched() {
        // If the watch has found lost writes in an attached cluster, wait until the reconciler has started a new
        // branch, which suspends retention.
        let is_replaced = record.shipped.diverged && (status.has_lost_history() || instance.spec.hosting.is_hosted());
        let has_ended = is_replaced || !record.is_on_current_branch(status) || record.locations.first() != place;
        return has_ended.then_some(Step::StartTimeline { forked: None });
    }
    let has_forked = record.matches_current_cluster(status)
        && (record.shipped.diverged || record.forked.contains(&current.timeline));
    let is_other_history = match &current.branch {
        Some(branch) => !status.is_on_branch(Some(branch)),
        None => !record.matches_current_cluster(status) || status.has_lost_history(),
    };
    if has_forked || is_other_history || record.locations.first() != place {
        return Some(Step::StartTimeline { forked: has_forked.then(|| current.timeline.clone()) });
    }
    current.branch.is_none().then_some(Step::AddBranch)
}

/// Whether the archive must be listed again.
///
/// That is so after a change of timeline or locations, after a gap or a failure, once the archiver has reached a new
/// base, and as the archive grows towards its size limit.
fn is_listing_outdated(Inputs { record, memory, .. }: &Inputs<'_>) -> bool {
    let reached = record.scan.stored + 1..=record.shipped.stored.index;
    let has_reached_base = record.open_span().is_some_and(|span| reached.contains(&span.from.index.max(1)));
    has_reached_base
        || record.has_outgrown_listing()
        || record.scan.failure.is_some()
        || !memory.is_listing_current(record)
}

/// Whether an alarm has ended since the newest base. Before etcd 3.6, a member checks permissions during an alarm only if
/// it has restarted since, so a replay across the alarm may not give the cluster's data.
pub fn alarm_cleared_since_base(record: &ArchiveRecord) -> bool {
    record.scan.base.as_ref().is_some_and(|(base, version)| {
        // On etcd 3.4, only a written key moves a base forward.
        let can_advance = version.at_least(3, 5) || record.shipped.stored.revision > base.revision;
        can_advance && record.shipped.disarmed_at > Some(base.index)
    })
}

fn needs_base(record: &ArchiveRecord, status: &Status, now: Timestamp) -> bool {
    let has_started = record.current.as_ref().is_some_and(|current| current.start.is_some());
    let is_usable = has_started && record.open_span().is_some() && !record.scan.is_base_unlabelled;
    let Some((base, version)) = record.scan.base.as_ref().filter(|_| is_usable) else { return true };
    let age = now.duration_since(base.time).abs();
    let differs = |own: &str| own.parse::<EtcdVersion>().is_ok_and(|own| own != *version);
    let is_upgraded = if record.is_watched() {
        let mut known = status.external_members().iter().filter_map(|member| member.version.as_ref()).peekable();
        known.peek().is_some() && known.all(|own| own.minor != version.minor)
    } else {
        status.members.iter().all(|member| member.version.as_deref().is_some_and(differs))
    };
    let is_busy = record.shipped.stored.index.saturating_sub(base.index) >= BUSY_ENTRY_THRESHOLD;
    // On etcd 3.4, only a written key moves a base forward.
    let is_long = (record.needs_base_for_size_limit() || record.is_log_larger_than_base())
        && record.shipped.stored.revision > base.revision;
    is_upgraded
        || alarm_cleared_since_base(record)
        || (is_long && age >= LONG_LOG_BASE_INTERVAL)
        || record.data_repairs != status.data_repairs
        || age >= if is_busy { BUSY_BASE_INTERVAL } else { BASE_INTERVAL }
}

/// The branch for a new timeline. An attached cluster is not affected by a rollback of the metadata store, so its
/// branch is ordered after all `known` ones.
pub fn branch_for_new_timeline(instance: &Instance, status: &Status, known: &[Branch]) -> Option<Branch> {
    Some(status.branch()?.numbered_after(known.iter().filter(|_| needs_watch(instance))))
}

/// The number for a new timeline.
pub fn next_timeline_number(record: &ArchiveRecord, catalog: &Catalog) -> u64 {
    let recorded = record.owned.iter().chain(record.timelines.iter().map(|timeline| &timeline.id));
    let ids = recorded.chain(catalog.timelines.iter().map(|timeline| &timeline.id));
    ids.map(|id| timeline_number(id)).max().unwrap_or(0).saturating_add(1)
}

/// Whether the retention clock runs.
///
/// It stops while an enabled archive does not grow, so that an outage or a hibernation does not empty the archive. It
/// also stops while the archive has data that the cluster has lost.
pub fn is_retention_clock_running(Inputs { instance, status, record, now, .. }: &Inputs<'_>) -> bool {
    let has_lost_data = status.has_lost_history() || (record.is_watched() && record.shipped.diverged);
    match instance.filter(|instance| is_archived(instance)) {
        _ if has_lost_data && !record.is_discarded => false,
        Some(instance) => record.health(Some(instance), status, *now).state == State::Archiving,
        None => record.current.is_none(),
    }
}

/// Whether a stopped archiver may continue its timeline. `None` means that this is not known yet.
///
/// If the host was rolled back, the archiver and the members are behind the storage, and would write other entries at
/// indexes that it has. `stored` is the end in storage, `reported` the end that the archiver knows, and `revision` that of
/// the leader.
pub fn may_resume_timeline(stored: Point, reported: Point, revision: Option<i64>) -> Option<bool> {
    if stored.revision <= reported.revision { Some(true) } else { revision.map(|revision| revision >= stored.revision) }
}
