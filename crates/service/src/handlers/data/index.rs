//! The history index as the handlers see it: waiting for it, and describing the changes that it lacks.

use std::{
    ops::RangeInclusive,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use cetcd_api::{
    Error, Text,
    structures::{EtcdHistoryCoverage, EtcdReadProgress},
    text,
};
use cetcd_archive::record::ArchiveRecord;
use cetcd_core::InstanceId;
use cetcd_history::{BusiestReport, BusyQuery, Change, Coverage, Period, Query, WriteQuery, Writes};
use jiff::Timestamp;

use super::{
    history::{format_time_millis, history_unreadable_error},
    polls::Poll,
};
use crate::{Context, Service};

/// How long a query waits for the index.
pub(super) const INDEX_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a waiting query checks whether enough of the archive's older parts is indexed.
const INDEX_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_SHOWN_GAPS: usize = 20;

/// A step of reading earlier keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadStep {
    /// Waits for the storage, the archiver or other jobs.
    #[default]
    Wait,
    /// Downloads a base or a snapshot.
    Download,
    /// Reads its keys.
    Scan,
    /// Reads entries of the archive.
    Log,
    /// Replays them in a temporary etcd.
    Replay,
    /// Compares the keys with the cluster.
    Compare,
}

/// The progress of reading earlier keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReadProgress {
    /// The current step.
    pub step: ReadStep,
    /// Its finished bytes, entries or keys.
    pub done: u64,
    /// All of them, if that is known.
    pub total: Option<u64>,
}

impl From<ReadProgress> for EtcdReadProgress {
    fn from(ReadProgress { step, done, total }: ReadProgress) -> Self {
        let step = match step {
            ReadStep::Wait => "wait",
            ReadStep::Download => "download",
            ReadStep::Scan => "scan",
            ReadStep::Log => "log",
            ReadStep::Replay => "replay",
            ReadStep::Compare => "compare",
        };
        Self { step: step.to_owned(), done, total }
    }
}

/// The parts of an archive that a request waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexScope {
    /// The changes since the newest base.
    Newest,
    /// All changes.
    All,
}

/// The outcome of bringing an index up to date.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IndexingState {
    /// It continues in the background.
    Running(ReadProgress),
    /// The index has everything that was archived.
    Done,
    /// The index has everything that was archived, but the cluster has newer changes than the archive.
    Behind,
    /// A part of the archive could not be indexed, for this reason.
    Failed(String),
}

impl IndexingState {
    pub(super) fn is_running(&self) -> bool {
        matches!(self, Self::Running(_))
    }
}

/// The history indexes of all instances.
#[async_trait]
pub trait KeyHistory: Send + Sync + 'static {
    /// Indexes the changes before `since`, and waits up to `wait` for that. Repeating the call starts no further work.
    async fn refresh(&self, id: &InstanceId, since: Instant, reach: IndexScope, wait: Duration) -> IndexingState;

    /// Returns the period that is indexed.
    async fn coverage(&self, id: &InstanceId) -> cetcd_history::Result<Coverage>;

    /// Sums the changes of a period.
    async fn busy_keys(&self, id: &InstanceId, query: BusyQuery) -> cetcd_history::Result<BusiestReport>;

    /// Returns one page of changes without their values, and whether more follow.
    async fn changes(&self, id: &InstanceId, query: Query) -> cetcd_history::Result<(Vec<Change>, bool)>;

    /// Returns the newest writes that the list of changes needs.
    async fn writes(&self, id: &InstanceId, query: WriteQuery) -> cetcd_history::Result<Writes>;

    /// Reads the values of a page, and shortens it if they are spread over much of the archive. Waits up to `wait` for a base.
    async fn add_values(&self, id: &InstanceId, page: &mut Vec<Change>, wait: Duration) -> IndexingState;
}

/// An index, and its state for one request.
pub(super) struct IndexState<'a> {
    pub history: &'a dyn KeyHistory,
    pub indexing: IndexingState,
    pub coverage: Coverage,
    /// Whether it has enough for this request, although older parts are still being indexed.
    pub is_partial: bool,
}

impl IndexState<'_> {
    /// Fails if indexing failed before anything was indexed.
    pub fn require_usable(&self) -> Result<(), Error> {
        match (&self.indexing, self.coverage.period.from) {
            (IndexingState::Failed(reason), None) => Err(history_unreadable_error(reason)),
            _ => Ok(()),
        }
    }

    /// Whether the changes after the last gap span the period, or fill the page.
    async fn covers_request(&self, id: &InstanceId, period: Period, page: Option<&Query>) -> Result<bool, Error> {
        let Self { history, coverage, .. } = self;
        let Some(gap) = coverage.gaps.last() else { return Ok(false) };
        if period.from.is_some_and(|from| from > gap.period.end) && coverage.repeated.is_empty() {
            return Ok(true);
        }
        let Some(query) = page else { return Ok(false) };
        let (changes, has_more) = history.changes(id, query.clone()).await.map_err(history_unreadable_error)?;
        let is_unbroken =
            changes.last().is_some_and(|last| coverage.is_in_newest(&last.timeline, last.effect.revision));
        Ok(is_unbroken && (has_more || changes.len() == query.limit))
    }
}

impl Service {
    /// Waits briefly until the index has the changes of a period, or one page of them, up to the time of the first request.
    /// Returns `None` if the instance has no archive.
    pub(super) async fn wait_for_index(
        &self,
        id: &InstanceId,
        since: Instant,
        period: Period,
        page: Option<&Query>,
    ) -> Result<Option<IndexState<'_>>, Error> {
        let Some(history) = self.history.as_deref() else { return Ok(None) };
        let began = Instant::now();
        let newest = history.refresh(id, since, IndexScope::Newest, INDEX_WAIT_TIMEOUT).await;
        let (mut waited, mut pause) = (began.elapsed(), Duration::ZERO);
        loop {
            let indexing = history.refresh(id, since, IndexScope::All, pause).await;
            let coverage = history.coverage(id).await.map_err(history_unreadable_error)?;
            let indexed = IndexState { history, indexing, coverage, is_partial: false };
            match (&indexed.indexing, indexed.coverage.period.from) {
                (IndexingState::Done | IndexingState::Behind, None) => return Ok(None),
                (IndexingState::Running(_), _) if !newest.is_running() && waited < INDEX_WAIT_TIMEOUT => {}
                _ => return Ok(Some(indexed)),
            }
            if indexed.covers_request(id, period, page).await? {
                return Ok(Some(IndexState { indexing: newest, is_partial: true, ..indexed }));
            }
            (waited, pause) = (waited + INDEX_POLL_INTERVAL, INDEX_POLL_INTERVAL);
        }
    }

    /// Describes the changes in `wanted` that the index lacks. `oldest` is the time at which the response ends early.
    pub(super) fn describe_coverage(
        &self,
        context: &Context,
        id: &InstanceId,
        indexed: IndexState<'_>,
        (wanted, oldest): (Period, Option<Timestamp>),
        poll: &mut Poll<'_>,
    ) -> EtcdHistoryCoverage {
        let IndexState { indexing, coverage, is_partial, .. } = indexed;
        let Coverage { mut period, mut gaps, repeated, is_shortened, thinned_to, stretches, .. } = coverage;
        let mut warnings = Vec::new();
        let mut warn = |text: Text| warnings.push(context.language.select(text));
        let mut progress = None;
        match indexing {
            IndexingState::Failed(reason) => {
                warn(text!(
                    "Changes may be missing, because indexing failed: {reason}.",
                    "索引失败，可能缺少部分变更：{reason}。"
                ));
            }
            IndexingState::Behind => warn(text!(
                "The latest changes are not in the archive. See `cetcd archive status {id}`.",
                "最新的变更尚未归档，请查看 `cetcd archive status {id}`。"
            )),
            IndexingState::Running(running) => progress = Some(poll.request_repeat(running)),
            IndexingState::Done => {}
        }
        let is_reached = |time: &Timestamp| oldest.or(wanted.from).is_none_or(|from| from <= *time);
        if let Some(from) = period.from.filter(|from| is_shortened && is_reached(from)).map(format_time_millis) {
            warn(text!(
                "Changes before {from} are missing, because the index has reached `limits.history_mib`.",
                "索引已达到 `limits.history_mib`，因此缺少 {from} 之前的变更。"
            ));
        }
        if let Some(to) = thinned_to.filter(is_reached).map(format_time_millis) {
            warn(text!(
                "Routine writes up to {to}, such as Lease renewals, were dropped to stay within `limits.history_mib`.",
                "为了不超过 `limits.history_mib`，{to} 及之前的例行写入（例如 Lease 续约）已被丢弃。"
            ));
        }
        if is_partial {
            period.from = std::mem::take(&mut gaps).pop().map(|gap| gap.period.end);
            let changes = match period.from.map(format_time_millis) {
                Some(from) => text!("Changes before {from}", "{from} 之前的变更"),
                None => text!("Older changes", "更早的变更"),
            };
            warn(text!(
                [changes],
                "{changes} are not listed yet, because they are still being indexed.",
                "{changes}仍在建立索引，暂未列出。"
            ));
        }
        let archive = self.storage.archives().and_then(|archives| archives.cached_record(id)).unwrap_or_default();
        let real =
            gaps.iter().zip(stretches.windows(2)).filter(|(_, around)| !is_seamless(&archive, &around[0], &around[1]));
        let overlapping = real
            .map(|(gap, _)| &gap.period)
            .filter(|gap| wanted.from.is_none_or(|from| from <= gap.end) && wanted.to.is_none_or(|to| gap.start <= to))
            // A later page reports an older gap.
            .filter(|gap| oldest.is_none_or(|oldest| oldest <= gap.end));
        for gap in overlapping.rev().take(MAX_SHOWN_GAPS) {
            let (from, to) = (format_time_millis(gap.start), format_time_millis(gap.end));
            let when = if from == to {
                text!("at {from}", "{from} ")
            } else {
                text!("from {from} to {to}", "{from} 至 {to} 之间")
            };
            warn(text!(
                [when],
                "History has a gap {when}. Changes in it, such as those of a restore, are not listed.",
                "历史在 {when}有缺口，其间的变更（例如恢复造成的变更）不会列出。"
            ));
        }
        let is_ambiguous = |twice: &&std::ops::Range<Timestamp>| {
            wanted.from.into_iter().chain(wanted.to).any(|time| (twice.start..=twice.end).contains(&time))
        };
        if let Some(twice) = repeated.iter().find(is_ambiguous) {
            let (from, to) = (format_time_millis(twice.end), format_time_millis(twice.start));
            warn(text!(
                "The archiver's clock went back from {from} to {to}, so the times between them occur twice. Their \
                     first occurrence was used. Omit the period to list all changes in their true order.",
                "归档器的时钟曾从 {from} 回拨到 {to}，其间的时间出现了两次，本次查询按第一次出现处理。不指定时段即可按真实顺序列出全部变更。"
            ));
        }
        warnings.extend(self.missing_authors_warning(id).map(|text| context.language.select(text)));
        let (earliest, latest) = (period.from.map(format_time_millis), period.to.map(format_time_millis));
        EtcdHistoryCoverage { indexing: progress.is_some(), progress, earliest, latest, warnings }
    }
}

/// A timeline, and revisions of it without a gap.
type TimelineRange = (String, RangeInclusive<u64>);

/// Whether `later` continues the same branch without missing a revision, as after a change of the backup location.
fn is_seamless(archive: &ArchiveRecord, earlier: &TimelineRange, later: &TimelineRange) -> bool {
    let branch = |(timeline, _): &TimelineRange| {
        let summary = archive.timelines.iter().find(|one| one.id == *timeline)?;
        Some(&summary.branch.as_ref()?.id)
    };
    let is_same_branch = branch(earlier).is_some() && branch(earlier) == branch(later);
    is_same_branch && earlier.0 != later.0 && *later.1.start() <= earlier.1.end() + 1
}
