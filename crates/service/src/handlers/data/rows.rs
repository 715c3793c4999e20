//! DescribeEtcdChanges: the list of changes. See `docs/design/history.md#the-list-of-changes`.

mod difference;
mod filter;
mod imports;
pub(super) mod leases;
pub(super) mod named;
mod read;
pub(super) mod reuse;
pub(super) mod summary;
mod unconfirmed;
pub(super) mod undos;

use std::{cmp::Reverse, time::Duration};

use cetcd_api::{
    Error, Language,
    actions::{DescribeEtcdChanges, DescribeEtcdChangesRequest, DescribeEtcdChangesResponse},
    structures::EtcdChange,
    text,
};
use cetcd_cluster::Target;
use cetcd_core::{Instance, InstanceId};
use cetcd_history::{
    Cursor, MAX_WRITE_BYTES, Period, WriteQuery, Writes,
    rows::{Action, ExpandedLine, Row, Write, deletion_causes, folded_rows},
};
use cetcd_kube_storage::{layout::Roots, name::Name};
use cetcd_store::{key_imports::KeyImports, undos::Undos};

use self::{
    filter::Filter,
    leases::LeaseChecker,
    named::{ChangeLookup, HistoryRange},
};
use super::{
    callers::{self, Callers},
    changes::{CURRENT_TIMELINE, ChangeSource, LiveCluster, REVISIONS_PER_WATCH},
    etcd_users::invalid_parameter,
    history::{bad_cursor, history_unreadable_error, parse_period, read_from_cluster_warning},
    history_cache::HistoryCache,
    index::{INDEX_WAIT_TIMEOUT, IndexScope, IndexState, IndexingState},
    key_imports,
    undo::source::Histories,
};
use crate::{
    Context, Handler, Service,
    handlers::{data::roots::Freshness, lookup::page_range},
};

/// A page ends after about this many writes, even within a change.
const MAX_WRITES_PER_PAGE: usize = 50_000;

impl Handler<DescribeEtcdChanges> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdChangesRequest,
    ) -> Result<DescribeEtcdChangesResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let mut response = Box::pin(self.list_changes(context, request.clone())).await?;
        self.restore_log(&instance).await.add_to_list(&request, &mut response, context.language);
        Ok(response)
    }
}

impl Service {
    async fn list_changes(
        &self,
        context: &Context,
        request: DescribeEtcdChangesRequest,
    ) -> Result<DescribeEtcdChangesResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_name_access(context, &request.instance_id)?;
        let (id, mut poll) = (&instance.id, self.polls.start_or_resume(context, &request));
        let after = request.after.as_deref().filter(|after| !after.is_empty());
        let after = after.map(|after| Cursor::parse(after).ok_or_else(bad_cursor)).transpose()?;
        let period = parse_period(request.from.as_deref(), request.to.as_deref())?;
        let open = request.open.as_deref().filter(|open| !open.is_empty());
        let open = open.map(|open| named::parse_change_id("Open", open)).transpose()?;
        let timeline = request.timeline.as_deref().filter(|timeline| !timeline.is_empty());
        if open.is_none() && timeline.is_some() {
            return Err(invalid_parameter("Timeline", text!("needs `Open`", "须与 `Open` 同时使用")));
        }
        let filter = Filter::from_request(&request)?;
        if open.is_some() && (period != Period::default() || request.min_deletions.is_some() || filter.is_some()) {
            return Err(invalid_parameter(
                "Open",
                text!(
                    "cannot be combined with a period, `MinDeletions`, `Prefix` or `OnlyDeletions`",
                    "不能与时段、`MinDeletions`、`Prefix` 或 `OnlyDeletions` 同时使用"
                ),
            ));
        }

        let indexed = self.wait_for_index(id, poll.known.since, period, None).await?;
        // With an archive, the list also works while the cluster is down.
        let through =
            self.member_targets(&instance).await.or_else(|error| indexed.as_ref().map(|_| Vec::new()).ok_or(error))?;
        let (cluster, histories, roots) = Box::pin(self.load_history_sources(context, &instance, &through)).await;
        let imports = self.recorded_imports(id).await;
        let mut page = PageBuilder {
            limit: page_range(None, request.limit, 50, 1000).end,
            min_deletions: request.min_deletions,
            filter,
            language: context.language,
            period,
            roots: &roots,
            histories: &histories,
            leases: LeaseChecker::new(cluster),
            undos: self.recorded_undos(id).await,
            imports: &imports,
            callers: self.recorded_callers(&instance).await,
            shows_callers: callers::may_see_callers(context, id),
            opened: None,
            first: 0,
            cache: &self.history_cache,
            request: (id, serde_json::to_string(&request).unwrap_or_default()),
            writes_read: 0,
            response: DescribeEtcdChangesResponse::default(),
        };

        if let Some(open) = open {
            let lookup = ChangeLookup {
                instance: id,
                history: self.history.as_deref(),
                cluster,
                histories: &histories,
                source: &histories.source_for_changes(timeline, std::slice::from_ref(&open))?,
                roots: &roots,
                imports: &imports,
                since: poll.known.since,
            };
            match Box::pin(lookup.read_range(&open, MAX_WRITE_BYTES)).await? {
                Ok(range) => {
                    Box::pin(page.expand_line(ExpandedLine::from_id(&range.id, &range.writes), range.stretches, after))
                        .await?;
                }
                Err(progress) => {
                    page.response.coverage.indexing = true;
                    page.response.coverage.progress = Some(poll.request_repeat(progress));
                }
            }
            return Ok(page.response);
        }

        let Some(mut indexed) = indexed else {
            let (cluster, _) = self.cluster_for_undo(id, &through).await?;
            let uncompacted = HistoryRange::from_cluster(cluster, 0..=u64::MAX);
            Box::pin(page.add_or_reuse_range(&uncompacted, after.as_ref())).await?;
            let warnings =
                self.no_archive_warnings(context, id, page.first..=cluster.current, period != Period::default());
            page.response.coverage.warnings.extend(warnings);
            return Ok(page.response);
        };
        let newest = indexed.history.refresh(id, poll.known.since, IndexScope::Newest, Duration::ZERO).await;
        let is_running = indexed.indexing.is_running();
        if is_running && !newest.is_running() {
            // The newest changes may have been indexed after the coverage was read.
            indexed.coverage = indexed.history.coverage(id).await.map_err(history_unreadable_error)?;
        }
        // While older parts are indexed, the cluster supplies only the changes that the archive lacks.
        let lacks_newest = matches!(newest, IndexingState::Behind | IndexingState::Failed(_));
        let asked = cluster.filter(|_| period == Period::default() && (!is_running || lacks_newest));
        let mut all = history_ranges(id, &indexed, asked, &histories);
        if is_running {
            all.truncate(usize::from(!newest.is_running()) + usize::from(asked.is_some()));
        }
        Box::pin(page.fill(&all, after)).await?;
        let mut response = page.response;
        if response.changes.is_empty() {
            indexed.require_usable()?;
        } else if let Some(HistoryRange { timeline, .. }) = all.pop().filter(|_| is_running) {
            // The newest changes do not wait for older parts.
            response.next.get_or_insert_with(|| Cursor { timeline, revision: page.first, sub: 0 }.to_string());
            (indexed.indexing, indexed.is_partial) = (newest, true);
        }
        let oldest =
            response.next.as_ref().and(response.changes.last()).and_then(|last| last.time.as_ref()?.parse().ok());
        let mut coverage = self.describe_coverage(context, id, indexed, (period, oldest), &mut poll);
        coverage.warnings.append(&mut response.coverage.warnings);
        if response.changes.iter().any(|change| change.timeline == CURRENT_TIMELINE) {
            coverage.warnings.push(context.language.select(read_from_cluster_warning()));
        }
        Ok(DescribeEtcdChangesResponse { coverage, ..response })
    }
}

/// The ranges of history to list, newest first. The live cluster supplies the revisions after the archive's end and
/// before its start.
fn history_ranges<'a>(
    id: &'a InstanceId,
    indexed: &IndexState<'a>,
    cluster: Option<LiveCluster<'a>>,
    histories: &Histories,
) -> Vec<HistoryRange<'a>> {
    let of_index =
        |(timeline, revisions)| HistoryRange { log: ChangeSource::Index(indexed.history, id), timeline, revisions };
    let mut all: Vec<HistoryRange<'a>> = indexed.coverage.stretches.iter().rev().cloned().map(of_index).collect();
    let Some(cluster) = cluster else { return all };
    let is_own = |stretch: &&HistoryRange<'_>| !histories.others.contains(&stretch.timeline);
    let end = all.first().filter(is_own).map(|newest| *newest.revisions.end());
    if let Some(start) = all.last().filter(is_own).map(|oldest| *oldest.revisions.start()) {
        all.push(HistoryRange::from_cluster(cluster, 0..=start.saturating_sub(1)));
    }
    if end.is_none() || indexed.indexing != IndexingState::Done {
        all.insert(0, HistoryRange::from_cluster(cluster, end.unwrap_or(histories.fork_revision()) + 1..=u64::MAX));
    }
    all
}

/// One page of the list.
///
/// The next page's rows have positions below the cursor's revision. They may end at later revisions, so the cursor's
/// `sub` field holds the number of further revisions to read.
struct PageBuilder<'a> {
    limit: usize,
    min_deletions: Option<u64>,
    filter: Option<Filter>,
    language: Language,
    period: Period,
    roots: &'a Roots,
    histories: &'a Histories,
    leases: LeaseChecker<'a>,
    undos: Undos,
    imports: &'a KeyImports,
    /// Callers split the rows even for viewers who may not see them, so that everybody gets the same IDs.
    callers: Callers,
    shows_callers: bool,
    /// The line whose changes are listed, if the page is not of the whole list.
    opened: Option<ExpandedLine>,
    /// The oldest revision that the page covers.
    first: u64,
    cache: &'a HistoryCache,
    /// The instance, and the request as JSON.
    request: (&'a InstanceId, String),
    /// The number of writes that were read for the last range.
    writes_read: usize,
    response: DescribeEtcdChangesResponse,
}

impl PageBuilder<'_> {
    /// Lists the individual changes that make up a line. `stretches` are oldest first.
    async fn expand_line(
        &mut self,
        opened: ExpandedLine,
        stretches: Vec<HistoryRange<'_>>,
        after: Option<Cursor>,
    ) -> Result<(), Error> {
        let (first, mut last) = opened.range().into_inner();
        self.opened = Some(opened);
        for stretch in stretches.into_iter().rev() {
            let start = first.max(*stretch.revisions.start());
            let revisions = start..=last.min(*stretch.revisions.end());
            last = start.saturating_sub(1);
            if self.response.next.is_none() && !revisions.is_empty() {
                self.add_range(&HistoryRange { revisions, ..stretch }, after.as_ref()).await?;
            }
        }
        self.response.hidden_count = 0;
        Ok(())
    }

    async fn fill(&mut self, all: &[HistoryRange<'_>], mut after: Option<Cursor>) -> Result<(), Error> {
        for stretch in all {
            // The archive may have caught up with the cluster since the previous page.
            let is_here = |after: &Cursor| {
                (after.timeline == stretch.timeline || after.timeline == CURRENT_TIMELINE)
                    && after.revision >= *stretch.revisions.start()
            };
            if self.response.next.is_some() || !after.as_ref().is_none_or(is_here) {
                continue;
            }
            match (self.add_or_reuse_range(stretch, after.take().as_ref()).await, stretch.log) {
                // The coverage already says that these changes are missing.
                (Err(_), ChangeSource::Live(_)) => {}
                (added, _) => added?,
            }
        }
        Ok(())
    }

    fn matching_rows<'a>(&self, read: &'a Writes, before: u64) -> Vec<Row<'a>> {
        if let Some(opened) = &self.opened {
            return opened.rows(&read.writes, before);
        }
        let mut found = folded_rows(&read.writes, before);
        found.retain(|row| row.count(Action::Delete) as u64 >= self.min_deletions.unwrap_or(0));
        found.retain(|row| self.filter.as_ref().is_none_or(|filter| filter.accepts(row)));
        found
    }

    /// Adds the facts that etcd's revisions lack: callers, undos, imports, and the leases that outlived their keys.
    async fn annotate(&mut self, writes: &mut [Write], timeline: &str) {
        self.callers.annotate(writes, timeline);
        if !self.histories.others.iter().any(|other| other == timeline) {
            key_imports::annotate(self.imports, &self.histories.branch, writes);
        }
        if let Some(branch) = self.histories.branch_of(timeline) {
            for write in &mut *writes {
                write.undo = self.undos.find(branch, write.revision);
            }
        }

        let is_settled = matches!(self.leases.unhide_explicit_deletions(writes).await, Ok(true));
        let warning = self.language.select(text!(
            "Some removed keys are not listed, because their leases could not be checked. They may have expired. \
             `--deleted --values` lists every removal.",
            "部分已移除的键未列出，因为无法检查其租约，它们可能是过期的。`--deleted --values` 可列出所有移除。"
        ));
        if !is_settled && !self.response.coverage.warnings.contains(&warning) {
            self.response.coverage.warnings.push(warning);
        }
    }

    async fn add_range(&mut self, stretch: &HistoryRange<'_>, after: Option<&Cursor>) -> Result<(), Error> {
        let (start, end) = stretch.revisions.clone().into_inner();
        let (mut before, mut further) =
            after.map_or((end + 1, 0), |after| (after.revision.clamp(1, end + 1), u64::from(after.sub)));
        if let Some(filter) = &self.filter
            && let Some(nearer) =
                filter.skip_to_revision(stretch, before + further).await?.filter(|nearer| *nearer < before)
        {
            (before, further) = (nearer, 0);
        }
        let query = WriteQuery::new(&stretch.timeline, start..=end.min(before - 1 + further), self.roots);
        let query = WriteQuery { period: self.period, only_deletions: self.min_deletions.is_some(), ..query };
        let room = self.limit - self.response.changes.len();
        let is_enough = |read: &Writes| {
            // Stop early when reading from a live cluster, because each further watch is more expensive for the member.
            let is_far = stretch.timeline == CURRENT_TIMELINE && read.first + REVISIONS_PER_WATCH <= before;
            if read.first < before && read.writes.len() >= MAX_WRITES_PER_PAGE {
                return true;
            }
            let found = self.matching_rows(read, before);
            let are_whole = found.iter().take(room + 1).all(|row| read.covers_whole_row_of(row.first_write()));
            (found.len() > room || (is_far && !found.is_empty())) && are_whole && !lacks_deletion_start(&read.writes)
        };
        let mut read = stretch.log.writes(query, &is_enough).await?;
        // A revision that does not fit gets a page of its own.
        if read.is_cut && read.writes.iter().any(|write| (read.first + 1..before).contains(&write.revision)) {
            read.writes.retain(|write| write.revision > read.first);
            (read.first, read.is_cut) = (read.first + 1, false);
        }
        self.writes_read = read.writes.len();
        self.annotate(&mut read.writes, &stretch.timeline).await;

        let mut listed = self.matching_rows(&read, before);
        let rest = listed.split_off(room.min(listed.len()));
        self.first = rest.first().map_or(read.first, |row| row.position + 1).min(before);
        if read.has_more || !rest.is_empty() {
            let further = rest.iter().map(|row| (row.id.last + 1).saturating_sub(self.first)).max().unwrap_or(0);
            let (timeline, sub) = (stretch.timeline.clone(), u32::try_from(further).unwrap_or(u32::MAX));
            self.response.next = Some(Cursor { timeline, revision: self.first, sub }.to_string());
        }
        let covered = self.first..before.min(read.end);
        let revisions = read.writes.chunk_by(|a, b| a.revision == b.revision);
        let shown =
            revisions.filter(|all| covered.contains(&all[0].revision) && all.iter().any(Write::is_shown)).count();
        if self.filter.is_none() {
            self.response.hidden_count += covered.end.saturating_sub(covered.start) - shown as u64;
        }

        listed.sort_by_key(|row| Reverse(row.id.first));
        for row in listed {
            let id = if self.min_deletions.is_some() { row.deletions_only_id() } else { row.id.clone() }.to_string();
            let mut change = summary::to_api_row(&row, &stretch.timeline, &self.undos, self.language);
            if !self.shows_callers {
                change.callers = Some(Vec::new());
            }
            let change = EtcdChange { id, ..change };
            let listed_from = after.map(|after| after.revision);
            self.response.changes.extend(self.with_whole_import(&row, change, listed_from));
        }
        self.response.coverage.warnings.extend(read.is_cut.then(|| {
            self.language.select(text!(
                "Revision {} changed more keys than were counted, possibly also in other folders.",
                "修订版本 {} 变更的键多于已统计的数量，其中可能包括其他目录下的键。",
                read.first
            ))
        }));
        Ok(())
    }
}

/// Whether the writes have the end of a namespace's or a CRD's deletion, but not its start.
fn lacks_deletion_start(writes: &[Write]) -> bool {
    let is_end = |write: &Write| write.action == Action::Finish && write.name().is_some_and(Name::is_namespace_or_crd);
    deletion_causes(writes).into_iter().any(|cause| is_end(&writes[cause]))
}

impl Service {
    /// The roots of all Kubernetes clusters in an instance.
    pub(super) async fn all_kubernetes_roots(&self, instance: &Instance, freshness: Freshness) -> Roots {
        let mut roots = Roots::default();
        for root in Box::pin(self.kubernetes_roots(instance, b"", freshness)).await {
            roots.add(&root);
        }
        roots
    }

    /// The cluster if it responds, its histories and its roots.
    async fn load_history_sources<'a>(
        &'a self,
        context: &Context,
        instance: &'a Instance,
        through: &'a [Target],
    ) -> (Option<LiveCluster<'a>>, Histories, Roots) {
        if !through.is_empty()
            && let Some(Ok((cluster, id))) =
                self.with_timeout(INDEX_WAIT_TIMEOUT, self.cluster_for_undo(&instance.id, through)).await
        {
            return (
                Some(cluster),
                self.load_histories(context, instance, id, cluster.current).await,
                self.all_kubernetes_roots(instance, Freshness::Recent).await,
            );
        }
        let id = self.view.status(&instance.id).and_then(|status| status.cluster_id).unwrap_or(0);
        (None, self.load_histories(context, instance, id, u64::MAX).await, Roots::default())
    }
}
