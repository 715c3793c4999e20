//! Finds the writes that the ID of a change names.

use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    time::{Duration, Instant},
};

use cetcd_api::{Error, refusal, text};
use cetcd_core::InstanceId;
use cetcd_history::{
    Coverage, KeySelector, MAX_WRITE_BYTES, WriteQuery,
    rows::{ChangeFilter, ChangeId, Write, folded_rows},
};
use cetcd_kube_storage::layout::Roots;
use cetcd_store::key_imports::KeyImports;
use cetcd_undo::Source;

use super::super::{
    changes::{CURRENT_TIMELINE, ChangeSource, LiveCluster, MAX_WATCH_DEPTH, RevisionWindow},
    etcd_users::invalid_parameter,
    history::history_unreadable_error,
    index::{INDEX_WAIT_TIMEOUT, IndexScope, IndexingState, KeyHistory, ReadProgress},
    key_imports,
    undo::source::Histories,
};
use super::leases::LeaseChecker;

/// The revisions on each side of a change that are read to find its neighbours.
const NEIGHBOUR_MARGIN: u64 = 2000;
/// The wider margin, used if the change's burst comes within [`BURST_EDGE_REVISIONS`] revisions of the end of the
/// normal margin.
const WIDE_NEIGHBOUR_MARGIN: u64 = 15_000;
const BURST_EDGE_REVISIONS: u64 = 500;

pub(in super::super) fn parse_change_id(parameter: &str, text: &str) -> Result<ChangeId, Error> {
    ChangeId::parse(text).ok_or_else(|| {
        invalid_parameter(
            parameter,
            text!(
                "must be an ID from `cetcd history`, such as shop@612-630",
                "应为 `cetcd history` 列出的 ID，例如 shop@612-630"
            ),
        )
    })
}

/// The writes in the range of an ID, also those of other changes.
pub(in super::super) struct RangeWrites<'a> {
    /// The ID. If that was open, it ends at the import's last write.
    pub id: ChangeId,
    /// Oldest first.
    pub writes: Vec<Write>,
    /// The places that they were read from, oldest first.
    pub stretches: Vec<HistoryRange<'a>>,
}

/// A gapless range of revisions, and the source to read it from.
#[derive(Clone)]
pub(in super::super) struct HistoryRange<'a> {
    pub log: ChangeSource<'a>,
    pub timeline: String,
    pub revisions: RangeInclusive<u64>,
}

impl<'a> HistoryRange<'a> {
    pub(super) fn from_cluster(cluster: LiveCluster<'a>, revisions: RangeInclusive<u64>) -> Self {
        let window = RevisionWindow { has_marks: true, ..RevisionWindow::new(cluster, MAX_WATCH_DEPTH, revisions) };
        Self {
            log: ChangeSource::Live(window),
            timeline: CURRENT_TIMELINE.to_owned(),
            revisions: window.first..=window.last,
        }
    }
}

/// The lookups of one request.
pub(in super::super) struct ChangeLookup<'a> {
    pub instance: &'a InstanceId,
    pub history: Option<&'a dyn KeyHistory>,
    /// `None` if the cluster does not respond.
    pub cluster: Option<LiveCluster<'a>>,
    pub histories: &'a Histories,
    pub source: &'a Source,
    pub roots: &'a Roots,
    pub imports: &'a KeyImports,
    /// When the first request arrived.
    pub since: Instant,
}

impl<'a> ChangeLookup<'a> {
    /// Reads all writes in the revision range of `id`. The inner `Err` is the progress of the index, if the range is
    /// not indexed yet.
    pub async fn read_range(
        &self,
        id: &ChangeId,
        max_bytes: usize,
    ) -> Result<Result<RangeWrites<'a>, ReadProgress>, Error> {
        let mut unrecorded = BTreeSet::new();
        let mut bounded = id.clone();
        if let Some(number) = id.import_number() {
            let import = self.imports.get(&self.histories.branch, number);
            let import = import.ok_or_else(|| self.unknown_import_error(id))?;
            unrecorded = match Box::pin(self.find_unconfirmed(id, import)).await? {
                Ok(revisions) => revisions,
                Err(progress) => return Ok(Err(progress)),
            };
            if id.is_open() {
                bounded = self.close_import_id(id, import, &unrecorded)?;
            }
        }

        let id = &bounded;
        if *self.source == Source::Cluster && self.cluster.is_some_and(|cluster| cluster.current < id.last) {
            return Err(self.unknown_change_error(id));
        }
        let mut range = RangeWrites { id: id.clone(), writes: Vec::new(), stretches: Vec::new() };
        let mut next = id.first;
        while next <= id.last {
            let stretch = match Box::pin(self.find_history_range(id, next)).await? {
                Ok(stretch) => stretch,
                Err(progress) => return Ok(Err(progress)),
            };
            let last = id.last.min(*stretch.revisions.end());
            let left = max_bytes.saturating_sub(range.writes.iter().map(Write::estimated_bytes).sum());
            let read = self.read(self.keys_to_read(id, &stretch), &stretch, next..=last, left).await?;
            if read.has_more {
                return Err(change_too_large_error(id));
            }
            if read.first > next {
                return Err(self.history_gap_error(id, next));
            }
            range.writes.extend(read.writes);
            range.stretches.push(stretch);
            next = last + 1;
        }

        for write in range.writes.iter_mut().filter(|write| unrecorded.contains(&write.revision)) {
            write.import = id.import_number();
        }

        // Only these forms of an ID can select a revision because it deletes a key with a lease, so only they need the
        // lease check.
        if matches!(id.only, ChangeFilter::Each(_) | ChangeFilter::Burst { .. }) {
            LeaseChecker::new(self.cluster).unhide_explicit_deletions(&mut range.writes).await?;
        }
        if id.select(&range.writes).is_empty() { Err(self.unknown_change_error(id)) } else { Ok(Ok(range)) }
    }

    /// The writes of a range and those around it. Returns `None` if there are too many.
    pub async fn surrounding_writes(&self, id: &ChangeId, range: &RangeWrites<'_>) -> Option<Vec<Write>> {
        let stretch = range.stretches.first().filter(|_| range.writes.len() as u64 <= NEIGHBOUR_MARGIN)?;
        let near = self.writes_within_margin(id, stretch, NEIGHBOUR_MARGIN).await?;
        let may_be_cut = folded_rows(&near, u64::MAX).iter().any(|line| {
            let reach = line.id.first.abs_diff(id.first).max(line.id.last.abs_diff(id.last));
            line.is_burst() && line.has_revision(id.first) && reach + BURST_EDGE_REVISIONS > NEIGHBOUR_MARGIN
        });
        if may_be_cut {
            self.writes_within_margin(id, stretch, WIDE_NEIGHBOUR_MARGIN).await.or(Some(near))
        } else {
            Some(near)
        }
    }

    async fn writes_within_margin(&self, id: &ChangeId, stretch: &HistoryRange<'_>, margin: u64) -> Option<Vec<Write>> {
        let (first, last) = stretch.revisions.clone().into_inner();
        let revisions = first.max(id.first.saturating_sub(margin))..=last.min(id.last + margin);
        // A burst of plain keys can span any folders.
        let keys = if id.folder().is_some() { KeySelector::Prefix(Vec::new()) } else { self.keys_to_read(id, stretch) };

        let mut read = self.read(keys, stretch, revisions, MAX_WRITE_BYTES / 8).await.ok()?;
        LeaseChecker::new(self.cluster).unhide_explicit_deletions(&mut read.writes).await.ok()?;
        (!read.has_more).then_some(read.writes)
    }

    /// The keys to read for `id`. A live cluster is asked only for the ID's namespace or folder.
    fn keys_to_read(&self, id: &ChangeId, stretch: &HistoryRange<'_>) -> KeySelector {
        let is_narrow = matches!(stretch.log, ChangeSource::Live(_)) && !matches!(id.only, ChangeFilter::Release(_));
        match id.namespace().filter(|_| is_narrow).map(str::to_owned) {
            None => KeySelector::Prefix(id.folder().unwrap_or_default()),
            namespace => {
                KeySelector::Objects { roots: self.roots.clone(), prefix: b"/".to_vec(), namespace, name: None }
            }
        }
    }

    async fn read(
        &self,
        keys: KeySelector,
        stretch: &HistoryRange<'_>,
        revisions: RangeInclusive<u64>,
        max_bytes: usize,
    ) -> Result<cetcd_history::Writes, Error> {
        let query = WriteQuery {
            keys,
            limit: u64::MAX,
            max_bytes,
            ..WriteQuery::new(&stretch.timeline, revisions, self.roots)
        };
        let mut read = if let ChangeSource::Live(window) = stretch.log {
            let ranges = window.namespace_ranges(&query.keys).await?;
            ChangeSource::Live(RevisionWindow { ranges: &ranges, ..window }).writes(query, &|_| false).await?
        } else {
            stretch.log.writes(query, &|_| false).await?
        };

        if !self.histories.others.contains(&stretch.timeline) {
            key_imports::annotate(self.imports, &self.histories.branch, &mut read.writes);
        }
        Ok(read)
    }

    /// Finds a gapless range that contains `revision`, preferably in the index. A timeline that is not known to be the
    /// running cluster's own is used only if the cluster lacks the revision.
    pub(super) async fn find_history_range(
        &self,
        id: &ChangeId,
        revision: u64,
    ) -> Result<Result<HistoryRange<'a>, ReadProgress>, Error> {
        let (is_cluster, Histories { own, others, .. }) = (*self.source == Source::Cluster, self.histories);
        let is_certain =
            |one: &String| if is_cluster { own.contains(one) } else { *self.source == Source::Timeline(one.clone()) };
        let is_possible = |one: &String| is_certain(one) || (is_cluster && !others.contains(one));
        // An undo must not depend on the index. If the cluster cannot help either, the error recurs below.
        for wait in [Duration::ZERO, INDEX_WAIT_TIMEOUT.saturating_sub(self.since.elapsed())] {
            if let Ok((Some(stretch), _)) =
                self.find_indexed_range(revision, &is_certain, IndexScope::Newest, wait).await
            {
                return Ok(Ok(stretch));
            }
        }
        if let Some(cluster) = self.cluster.filter(|_| is_cluster) {
            let stretch = HistoryRange::from_cluster(cluster, 0..=u64::MAX);
            if stretch.revisions.contains(&revision) && cluster.key_at(&[0], revision - 1).await?.is_some() {
                return Ok(Ok(stretch));
            }
        }
        match self.find_indexed_range(revision, &is_possible, IndexScope::All, INDEX_WAIT_TIMEOUT).await? {
            (Some(stretch), _) => Ok(Ok(stretch)),
            (_, IndexingState::Running(progress)) => Ok(Err(progress)),
            (_, IndexingState::Failed(reason)) => Err(history_unreadable_error(reason)),
            (_, IndexingState::Done | IndexingState::Behind) => Err(self.history_gap_error(id, revision)),
        }
    }

    async fn find_indexed_range(
        &self,
        revision: u64,
        is_wanted: &(dyn Fn(&String) -> bool + Sync),
        reach: IndexScope,
        wait: Duration,
    ) -> Result<(Option<HistoryRange<'a>>, IndexingState), Error> {
        let Some(history) = self.history else { return Ok((None, IndexingState::Done)) };
        let indexing = history.refresh(self.instance, self.since, reach, wait).await;
        let Coverage { stretches, .. } = history.coverage(self.instance).await.map_err(history_unreadable_error)?;
        let found = stretches.into_iter().rfind(|(timeline, all)| is_wanted(timeline) && all.contains(&revision));
        let log = ChangeSource::Index(history, self.instance);
        Ok((found.map(|(timeline, revisions)| HistoryRange { log, timeline, revisions }), indexing))
    }

    fn unknown_change_error(&self, id: &ChangeId) -> Error {
        let instance = self.instance;
        refusal!(
            ResourceNotFound,
            "There is no change {id}. `cetcd history {instance}` lists the changes. For one from before a restore, add its --timeline.",
            "没有变更 {id}。`cetcd history {instance}` 可列出变更。如果是恢复之前的变更，请用 --timeline 指定其时间线。"
        )
    }

    fn unknown_import_error(&self, id: &ChangeId) -> Error {
        let (instance, before) = (self.instance, id.first - 1);
        refusal!(
            ResourceNotFound,
            "cetcd has no record of the import {id}. It wrote nothing, it is too old, it was made before a restore, or the \
             store is down. `cetcd undo {instance} --prefix PREFIX --to {before}` returns a prefix to its state before the import.",
            "cetcd 没有导入 {id} 的记录：它没有写入任何键、过于久远、发生在某次恢复之前，或存储暂时不可用。\
             `cetcd undo {instance} --prefix PREFIX --to {before}` 可让某个前缀回到导入之前的状态。"
        )
    }

    pub(super) fn history_gap_error(&self, id: &ChangeId, revision: u64) -> Error {
        let instance = self.instance;
        refusal!(
            OperationDenied,
            "The writes of {id} are unknown, because history has a gap at revision {revision}: it cannot be read from etcd or \
                 from an archive. `cetcd undo {instance}` can return keys to an earlier state with --to or --from-snapshot.",
            "无法确定 {id} 包含哪些写入：历史在修订版本 {revision} 处有缺口，从 etcd 和归档中都无法读取。\
                 `cetcd undo {instance}` 可通过 --to 或 --from-snapshot 让键回到更早的状态。"
        )
    }
}

fn change_too_large_error(id: &ChangeId) -> Error {
    let (limit, before) = (MAX_WRITE_BYTES >> 20, id.first - 1);
    refusal!(
        OperationDenied,
        "{id} is too large: the list of writes would exceed {limit} MiB. Use --prefix or --namespace in place of --change. \
             To undo a deletion in that way, add `--deleted --to {before}`.",
        "{id} 过大：写入列表将超过 {limit} MiB。请用 --prefix 或 --namespace 代替 --change。如需以此撤销删除，请加上 `--deleted --to {before}`。"
    )
}
