//! The in-memory state of the executor that carries out the plan: what it has listed, and when the next base and the
//! next upkeep (merges and expiry) are due.
//!
//! The executor reports each step's outcome here. Times are durations on its monotonic clock, counted from its start,
//! so everything is due at once after a restart.

use std::time::Duration;

use super::{alarm_cleared_since_base, pace::BaseBackoff};
use crate::record::ArchiveRecord;

const UPKEEP_INTERVAL: Duration = Duration::from_hours(1);
/// The archive of a deleted instance does not grow. It is maintained sooner only if a timeline has expired.
const DELETED_UPKEEP_INTERVAL: Duration = Duration::from_hours(24);
const UPKEEP_RETRY_DELAY: Duration = Duration::from_mins(10);
/// The minimum delay between a successful upkeep and one that the size limit triggers.
const MIN_CUT_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum delay between a failed upkeep and one that the size limit triggers.
const CUT_RETRY_DELAY: Duration = Duration::from_mins(1);
const DELETION_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The executor's state, which need not survive a restart.
#[derive(Debug, Clone, Default)]
pub struct ExecutorState {
    /// The state of the record at the last listing.
    listed: Option<ListedState>,
    /// Whether a base was taken since the executor last paused.
    pub(super) has_taken_base: bool,
    /// Whether the last upkeep found nothing left of the archive.
    pub(super) is_empty: bool,
    was_discarded: bool,
    /// When the current step began.
    now: Duration,
    upkeep_due: Duration,
    /// When the size limit may call for the next upkeep.
    cut_due: Duration,
    /// No base is taken before this time.
    base_due: Duration,
    base_pace: BaseBackoff,
    /// The last upkeep, if it succeeded.
    cleaned: Option<SuccessfulUpkeep>,
}

#[derive(Debug, Clone, Copy)]
struct SuccessfulUpkeep {
    at: Duration,
    /// Whether the archive had stopped growing by then.
    had_ended: bool,
}

/// How an upkeep or a deletion ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpkeepOutcome {
    /// It succeeded, and nothing is left of the archive.
    Empty,
    /// It succeeded.
    Done,
    /// The storage refused a request.
    Refused,
    /// It failed for another reason.
    Failed,
}

/// The current timeline, the end of the last skipped gap, the numbers of locations, breaks and unusable objects, and
/// the lowered size limit.
type ListedState = (Option<String>, u64, usize, usize, usize, Option<u64>);

fn listed_state(record: &ArchiveRecord) -> ListedState {
    let timeline = record.current.as_ref().map(|current| current.timeline.clone());
    (
        timeline,
        record.shipped.resumed_at,
        record.locations.len(),
        record.breaks.values().map(Vec::len).sum(),
        record.damaged.len() + record.unreadable.names.len(),
        record.squeezed_to,
    )
}

impl ExecutorState {
    /// Call this after each pause, before the first step.
    pub fn resume_after_pause(&mut self) {
        self.has_taken_base = false;
    }

    /// Call this before each [`next_step`](super::next_step).
    pub fn begin_step(&mut self, record: &ArchiveRecord, now: Duration) {
        self.now = now;
        if record.is_discarded && !self.was_discarded {
            self.upkeep_due = now;
        }
        self.was_discarded = record.is_discarded;
    }

    /// Records that the archive was listed while it had this record.
    pub fn record_listing(&mut self, record: &ArchiveRecord) {
        self.listed = Some(listed_state(record));
    }

    /// Records that objects were added or removed since the last listing.
    pub fn invalidate_listing(&mut self) {
        self.listed = None;
    }

    /// Records that the backup folder was replaced. The next listing shows whether the new one needs a base.
    pub fn record_folder_replaced(&mut self, now: Duration) {
        self.invalidate_listing();
        self.base_due = now;
    }

    /// Records that the retention period changed from `days_before` to `days`, or that the size limit changed.
    pub fn record_settings_changed(&mut self, days_before: u32, days: u32, now: Duration) {
        // The owner may be waiting for a shorter retention to free space.
        if days < days_before {
            self.upkeep_due = now;
        }
        self.cut_due = now;
        self.has_taken_base = false;
        self.is_empty = false;
        self.invalidate_listing();
    }

    /// Records that a timeline was started. Its first base is due at once.
    pub fn record_timeline_started(&mut self, now: Duration) {
        self.base_pace = BaseBackoff::default();
        self.base_due = now;
    }

    /// Records the transfer of a base, and delays the next one if this one failed, or followed a gap or an alarm.
    /// `record` is from before the transfer.
    pub fn record_base_transfer(&mut self, record: &ArchiveRecord, has_failed: bool, began: Duration, now: Duration) {
        let has_started = record.current.as_ref().is_some_and(|current| current.start.is_some());
        let follows_gap = has_started && record.open_span().is_none();
        if has_failed || follows_gap || alarm_cleared_since_base(record) {
            self.base_due = now + self.base_pace.next_delay(began.saturating_sub(self.base_due));
        }
    }

    /// Records that the step [`TakeBase`](super::Step::TakeBase) is over.
    pub fn record_base_step_finished(&mut self) {
        self.has_taken_base = true;
        self.invalidate_listing();
    }

    /// Records the end of an upkeep or a deletion, and schedules the next one. `record` is from before it.
    pub fn record_upkeep_finished(&mut self, record: &ArchiveRecord, outcome: UpkeepOutcome, now: Duration) {
        let pause = match outcome {
            _ if record.is_discarded => DELETION_RETRY_DELAY,
            // A refusal lasts until a person acts, and each attempt lists the archive and may read a base.
            UpkeepOutcome::Empty | UpkeepOutcome::Done | UpkeepOutcome::Refused => UPKEEP_INTERVAL,
            UpkeepOutcome::Failed => UPKEEP_RETRY_DELAY,
        };
        self.upkeep_due = now + pause;

        let has_succeeded = matches!(outcome, UpkeepOutcome::Empty | UpkeepOutcome::Done);
        let had_ended = record.current.is_none();
        self.cut_due = now + if has_succeeded { MIN_CUT_INTERVAL } else { CUT_RETRY_DELAY };
        self.cleaned = has_succeeded.then_some(SuccessfulUpkeep { at: now, had_ended });
        self.is_empty = had_ended && outcome == UpkeepOutcome::Empty;
        self.invalidate_listing();
    }

    /// Whether an upkeep at `now` is a scheduled one, which works on the catalog
    /// [`without_newest_segments`](super::without_newest_segments).
    pub fn is_scheduled_upkeep(&self, now: Duration) -> bool {
        self.cleaned.is_some_and(|cleaned| now.saturating_sub(cleaned.at) >= UPKEEP_INTERVAL / 2)
    }

    pub(super) fn is_listing_current(&self, record: &ArchiveRecord) -> bool {
        self.listed == Some(listed_state(record))
    }

    pub(super) fn is_base_due(&self) -> bool {
        self.now >= self.base_due
    }

    /// Whether enough time has passed since the last upkeep for the size limit to trigger another.
    pub(super) fn is_cut_due(&self) -> bool {
        self.now >= self.cut_due
    }

    /// Whether the time for merging and expiry has come.
    pub(super) fn is_upkeep_due(&self) -> bool {
        self.now >= self.upkeep_due
    }

    /// Whether the archive of a deleted instance has nothing to merge and no timeline to delete.
    pub(super) fn can_skip_upkeep(&self, record: &ArchiveRecord) -> bool {
        let is_recent = |cleaned: SuccessfulUpkeep| self.now.saturating_sub(cleaned.at) < DELETED_UPKEEP_INTERVAL;
        let is_clean = self.cleaned.is_some_and(|cleaned| cleaned.had_ended && is_recent(cleaned));
        is_clean && !record.is_discarded && !record.has_expired_timeline()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first second at which `is_due` holds.
    fn first_second(
        mut memory: ExecutorState,
        record: &ArchiveRecord,
        is_due: fn(&ExecutorState) -> bool,
    ) -> Option<u64> {
        (0..=3600).find(|second| {
            memory.begin_step(record, Duration::from_secs(*second));
            is_due(&memory)
        })
    }

    fn after_upkeep(record: &ArchiveRecord, outcome: UpkeepOutcome) -> ExecutorState {
        let mut memory = ExecutorState::default();
        memory.begin_step(record, Duration::ZERO);
        memory.record_upkeep_finished(record, outcome, Duration::ZERO);
        memory
    }

    #[test]
    fn failed_upkeep_is_retried_sooner_than_a_refused_one() {
        let record = ArchiveRecord::default();
        for (outcome, upkeep, cut) in
            [(UpkeepOutcome::Done, 3600, 1), (UpkeepOutcome::Refused, 3600, 60), (UpkeepOutcome::Failed, 600, 60)]
        {
            let memory = after_upkeep(&record, outcome);
            assert_eq!(
                first_second(memory.clone(), &record, ExecutorState::is_upkeep_due),
                Some(upkeep),
                "{outcome:?}"
            );
            assert_eq!(first_second(memory, &record, ExecutorState::is_cut_due), Some(cut), "{outcome:?}");
        }
    }

    #[test]
    fn shorter_retention_makes_upkeep_due_at_once() {
        let record = ArchiveRecord::default();
        for (days, due) in [(3, 0), (14, 3600)] {
            let mut memory = after_upkeep(&record, UpkeepOutcome::Done);
            memory.record_settings_changed(7, days, Duration::ZERO);
            assert_eq!(first_second(memory, &record, ExecutorState::is_upkeep_due), Some(due));
        }
    }

    #[test]
    fn deletion_starts_at_once_and_pauses_before_a_retry() {
        let discarded = ArchiveRecord { is_discarded: true, ..ArchiveRecord::default() };
        let maintained = after_upkeep(&ArchiveRecord::default(), UpkeepOutcome::Done);
        assert_eq!(first_second(maintained, &discarded, ExecutorState::is_upkeep_due), Some(0));

        let failed = after_upkeep(&discarded, UpkeepOutcome::Failed);
        assert_eq!(first_second(failed, &discarded, ExecutorState::is_upkeep_due), Some(30));
    }

    #[test]
    fn failed_bases_back_off_until_the_next_timeline() {
        let record = ArchiveRecord::default();
        let mut memory = ExecutorState::default();
        for _ in 0..4 {
            memory.record_base_transfer(&record, true, Duration::ZERO, Duration::ZERO);
        }
        assert_eq!(first_second(memory.clone(), &record, ExecutorState::is_base_due), Some(8));

        memory.record_timeline_started(Duration::ZERO);
        assert_eq!(first_second(memory, &record, ExecutorState::is_base_due), Some(0));
    }
}
