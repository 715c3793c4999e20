//! DescribeEtcdHistory: who changed a key. See `docs/design/history.md`.

use std::{
    ops::RangeInclusive,
    time::{Duration, Instant},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error, Text,
    actions::{DescribeEtcdHistory, DescribeEtcdHistoryRequest, DescribeEtcdHistoryResponse},
    refusal,
    structures::{EtcdHistoryCoverage, EtcdKeyChange, EtcdPointInTime, EtcdValue},
    text,
};
use cetcd_core::{Instance, InstanceId};
use cetcd_etcd::keyspace::{escape, unescape};
use cetcd_history::{Change, Cursor, KeySelector, Period, Query, ValueTraits, is_routine};
use cetcd_kube_storage::{
    layout::{DEFAULT_ROOT, OPENSHIFT_ROOTS, Roots},
    name::Name,
};
use jiff::Timestamp;

use super::{
    callers::Callers,
    changes::{
        CURRENT_TIMELINE, ChangePage, ChangeSource, LiveCluster, MAX_WATCH_DEPTH, RevisionWindow,
        may_be_kubernetes_objects,
    },
    clusters::unresponsive_error,
    deletion::{deletion_start_revision, is_deletion, root_cause_deletion},
    etcd_users::invalid_parameter,
    index::{INDEX_WAIT_TIMEOUT, IndexScope, IndexState, IndexingState},
    keys::{EncodedValue, MAX_SHOWN_VALUE_BYTES},
    object::decode_kubernetes_object,
};
use crate::{Context, Handler, Service, handlers::lookup::page_range};

/// How long a restore waits for the index.
const RESTORE_INDEX_TIMEOUT: Duration = Duration::from_secs(20);
/// The most pages that one request reads while it leaves out routine changes.
const MAX_FILTERED_PAGES: usize = 10;

impl Handler<DescribeEtcdHistory> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdHistoryRequest,
    ) -> Result<DescribeEtcdHistoryResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let mut response = Box::pin(self.list_writes(context, request)).await?;
        self.restore_log(&instance).await.mark_writes(&mut response.changes);
        Ok(response)
    }
}

impl Service {
    async fn list_writes(
        &self,
        context: &Context,
        request: DescribeEtcdHistoryRequest,
    ) -> Result<DescribeEtcdHistoryResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_name_access(context, &request.instance_id)?;
        if let Some(id) = request.change_id.as_deref().filter(|id| !id.is_empty()) {
            return Box::pin(self.writes_of_change(context, &instance, &request, id)).await;
        }
        if request.timeline.as_deref().is_some_and(|timeline| !timeline.is_empty()) {
            return Err(invalid_parameter("Timeline", text!("needs `ChangeId`", "须与 `ChangeId` 同时使用")));
        }
        let mut poll = self.polls.start_or_resume(context, &request);
        let after = request.after.filter(|after| !after.is_empty());
        let mut query = Query {
            keys: parse_key_selection(request.key.as_deref(), request.prefix.as_deref())?,
            period: parse_period(request.from.as_deref(), request.to.as_deref())?,
            after: after.map(|after| Cursor::parse(&after).ok_or_else(bad_cursor)).transpose()?,
            only_deletions: request.only_deletions == Some(true),
            with_values: request.with_values == Some(true),
            limit: page_range(None, request.limit, 50, 1000).end,
        };
        let (namespace, is_filtered) =
            (request.namespace.filter(|name| !name.is_empty()), request.without_routine == Some(true));
        let found = if namespace.is_some() || is_filtered {
            self.find_kubernetes_roots(&instance, query.keys.lowest_key()).await
        } else {
            Vec::new()
        };
        let mut roots = Roots::default();
        for root in &found {
            roots.add(root);
        }
        if namespace.is_some() {
            let prefix = match (query.keys, found.as_slice()) {
                (KeySelector::One(_), _) => return Err(Error::mutually_exclusive("Key", "Namespace")),
                (keys, [root]) if keys.lowest_key().is_empty() && root != OPENSHIFT_ROOTS[0] => root.clone(),
                (keys, _) => keys.lowest_key().to_vec(),
            };
            query.keys =
                KeySelector::Objects { roots: roots.clone(), prefix, namespace: namespace.clone(), name: None };
        }
        let name = |key: &[u8]| Name::from_key(&roots, key).filter(|_| namespace.is_some() || !found.is_empty());
        let is_shown = |Change { effect, .. }: &Change| {
            let maintained = name(&effect.key).filter(|name| !effect.is_manual(name));
            !is_filtered || !is_routine(effect.lease, maintained.as_ref())
        };
        let (id, may_ask) = (&instance.id, request.include_uncompacted == Some(true));
        let (listed, coverage) = match self.wait_for_index(id, poll.known.since, query.period, Some(&query)).await? {
            Some(mut indexed) => {
                let listing = ChangeLister { service: self, instance: &instance, is_shown: &is_shown };
                let (listed, warnings) = Box::pin(listing.page(&mut indexed, &query, may_ask)).await?;
                let oldest = listed.next.as_ref().and(listed.changes.last()).map(|last| last.origin.time);
                let mut coverage = self.describe_coverage(context, id, indexed, (query.period, oldest), &mut poll);
                coverage.warnings.extend(localize_all(context, warnings));
                (listed, coverage)
            }
            None if may_ask => {
                let (mut listed, current) =
                    Box::pin(self.read_uncompacted_changes(&instance, &query, 0..=u64::MAX)).await?;
                listed.changes.retain(is_shown);
                let warnings =
                    self.no_archive_warnings(context, id, listed.first..=current, query.period != Period::default());
                (listed, EtcdHistoryCoverage { warnings, ..EtcdHistoryCoverage::default() })
            }
            None => return Err(no_archive(id)),
        };
        let callers = self.visible_callers(context, &instance).await;
        let describe = |change: Change| {
            let name = name(&change.effect.key);
            to_api_change(change, name.as_ref(), &callers)
        };
        Ok(DescribeEtcdHistoryResponse {
            next: listed.next.as_ref().map(Cursor::to_string),
            changes: listed.changes.into_iter().map(describe).collect(),
            coverage,
        })
    }
}

fn localize_all(context: &Context, sentences: Vec<Text>) -> Vec<String> {
    sentences.into_iter().map(|text| context.language.select(text)).collect()
}

/// Lists the changes of an instance that has an archive.
struct ChangeLister<'a> {
    service: &'a Service,
    instance: &'a Instance,
    is_shown: &'a (dyn Fn(&Change) -> bool + Sync),
}

impl ChangeLister<'_> {
    /// Returns one page and its warnings. If `may_ask` is set, the live cluster is also asked for:
    /// - the changes after the archive's end
    /// - the changes before the archive's start, for a single key, or for a prefix if the archive has none of its
    ///   changes
    async fn page(
        &self,
        indexed: &mut IndexState<'_>,
        query: &Query,
        may_ask: bool,
    ) -> Result<(ChangePage, Vec<Text>), Error> {
        let continued =
            query.after.as_ref().filter(|after| after.timeline == CURRENT_TIMELINE).map(|after| after.revision);
        let may_ask = may_ask && query.period == Period::default();
        let is_first = may_ask && query.after.is_none();
        let (timeline, archived) = indexed.coverage.newest.clone().unwrap_or((String::new(), 0..=0));
        let (mut listed, mut rest, mut warnings) = (ChangePage::default(), query.clone(), Vec::new());
        let is_before = continued.is_some_and(|revision| revision < *archived.start());
        if continued.is_some()
            || (is_first && matches!(indexed.indexing, IndexingState::Behind | IndexingState::Failed(_)))
        {
            let first = if is_before { 0 } else { continued.unwrap_or(u64::MAX).min(archived.end() + 1) };
            listed = match self.read_cluster_page(query, first..=u64::MAX).await {
                Err(error) if continued.is_some() => return Err(error),
                listed => listed.unwrap_or_default(),
            };
            rest.after = Some(Cursor { timeline, revision: first, sub: 0 });
            rest.limit -= listed.changes.len();
        }
        if listed.changes.is_empty() && listed.next.is_none() {
            indexed.require_usable()?;
        }
        if listed.next.is_none() && !is_before && indexed.coverage.newest.is_some() {
            let older = match rest.limit {
                0 => ChangePage { next: rest.after, ..ChangePage::default() },
                _ => self.read_index_page(indexed, rest, &mut warnings).await?,
            };
            listed.changes.extend(older.changes);
            listed.next = older.next;
        }
        let wants_earlier = matches!(query.keys, KeySelector::One(_)) || (is_first && listed.changes.is_empty());
        let has_ended = listed.next.is_none() && !indexed.indexing.is_running() && !indexed.is_partial;
        if may_ask && wants_earlier && has_ended && !is_before {
            Box::pin(self.add_pre_archive_changes(&mut listed, query, *archived.start())).await;
        }
        if listed.changes.iter().any(|change| change.timeline == CURRENT_TIMELINE) {
            warnings.push(read_from_cluster_warning());
        }
        Ok((listed, warnings))
    }

    /// Continues the archive's last page with the earlier changes that the cluster still has. `archived_from` is the first
    /// revision after the archive's last gap.
    async fn add_pre_archive_changes(&self, listed: &mut ChangePage, query: &Query, archived_from: u64) {
        let last = listed.changes.last().map(Change::cursor).or_else(|| query.after.clone());
        let before = last.as_ref().map_or(archived_from, |last| last.revision.min(archived_from));
        // The first write has revision 2.
        if before <= 2 {
            return;
        }

        let room = query.limit.saturating_sub(listed.changes.len());
        let rest = Query { after: None, limit: room.max(1), ..query.clone() };
        // The coverage already reports that earlier changes are unknown, so ignore a cluster that does not respond.
        let earlier = self.read_cluster_page(&rest, 0..=before - 1).await.unwrap_or_default();
        if room > 0 {
            listed.changes.extend(earlier.changes);
            listed.next = earlier.next;
        } else if !earlier.changes.is_empty() || earlier.next.is_some() {
            listed.next = last;
        }
    }

    async fn read_cluster_page(&self, query: &Query, revisions: RangeInclusive<u64>) -> Result<ChangePage, Error> {
        let (mut listed, _) = Box::pin(self.service.read_uncompacted_changes(self.instance, query, revisions)).await?;
        listed.changes.retain(self.is_shown);
        Ok(listed)
    }

    /// Reads pages until one has a change to show.
    async fn read_index_page(
        &self,
        indexed: &mut IndexState<'_>,
        mut query: Query,
        warnings: &mut Vec<Text>,
    ) -> Result<ChangePage, Error> {
        let (history, id, mut changes) = (indexed.history, &self.instance.id, Vec::new());
        for _ in 0..MAX_FILTERED_PAGES {
            let has_more;
            (changes, has_more) = history.changes(id, query.clone()).await.map_err(history_unreadable_error)?;
            let may_have_more = has_more || (indexed.is_partial && changes.len() == query.limit);
            query.after = changes.last().filter(|_| may_have_more).map(Change::cursor);
            changes.retain(self.is_shown);
            if !changes.is_empty() || query.after.is_none() || indexed.is_partial {
                break;
            }
        }
        let count = changes.len();
        if query.with_values && !indexed.indexing.is_running() {
            match history.add_values(id, &mut changes, INDEX_WAIT_TIMEOUT).await {
                IndexingState::Failed(reason) => warnings.push(unreadable_values_warning(&reason)),
                running @ IndexingState::Running(_) => indexed.indexing = running,
                IndexingState::Done | IndexingState::Behind => {}
            }
        }
        let next = changes.last().filter(|_| changes.len() < count).map(Change::cursor).or(query.after);
        Ok(ChangePage { changes, next, first: 0 })
    }
}

impl Service {
    /// Reads one page of those `revisions` that etcd has not compacted. Also returns the cluster's revision.
    async fn read_uncompacted_changes(
        &self,
        instance: &Instance,
        query: &Query,
        revisions: RangeInclusive<u64>,
    ) -> Result<(ChangePage, u64), Error> {
        let (id, past) = (&instance.id, self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?);
        let (live, through) = (past.live_clusters(), &self.member_targets(instance).await?);
        let (_, current) =
            live.cluster_id_and_revision(through).await.map_err(|error| unresponsive_error(id, &error))?;
        let window = RevisionWindow::new(LiveCluster { id, live, through, current }, MAX_WATCH_DEPTH, revisions);
        let ranges = window.namespace_ranges(&query.keys).await?;
        let has_marks = query.only_deletions
            && may_be_kubernetes_objects(
                &query.keys,
                &self.find_kubernetes_roots(instance, query.keys.lowest_key()).await,
            );
        Ok((RevisionWindow { ranges: &ranges, has_marks, ..window }.page_with_previous_state(query).await?, current))
    }

    /// The warnings for changes that were read from the cluster.
    pub(super) fn no_archive_warnings(
        &self,
        context: &Context,
        id: &InstanceId,
        read: RangeInclusive<u64>,
        has_period: bool,
    ) -> Vec<String> {
        let (first, last) = read.into_inner();
        let range = if last <= 1 {
            text!("Nothing has been written yet", "尚无任何写入")
        } else if first > last {
            text!("etcd has compacted all changes up to revision {last}", "etcd 已压缩修订版本 {last} 及之前的所有变更")
        } else {
            text!("Changes before revision {first} are not listed", "修订版本 {first} 之前的变更未列出")
        };
        let mut warnings = vec![text!(
            [range],
            "The instance has no WAL archive, so there are no times or etcd users. {range}. `cetcd archive enable {id}` records changes from now on.",
            "该实例没有 WAL 归档，因此没有时间和 etcd 用户信息。{range}。`cetcd archive enable {id}` 可记录此后的变更。"
        )];
        warnings.extend(has_period.then(|| text!("The period was not applied.", "未按时段筛选。")));
        if first > 2 {
            warnings.extend(self.compacted_history_advice(id, None).or_else(|| self.snapshot_advice(id, None)));
        }
        localize_all(context, warnings)
    }

    /// Replaces `BeforeDeleteOf` by the revision before that key's latest deletion began.
    pub(crate) async fn resolve_before_delete_of(
        &self,
        context: &Context,
        id: &InstanceId,
        wanted: &EtcdPointInTime,
    ) -> Result<EtcdPointInTime, Error> {
        let (Some(key), None) = (&wanted.before_delete_of, wanted.revision) else { return Ok(wanted.clone()) };
        if wanted.timeline.is_some() {
            return Err(Error::mutually_exclusive("PointInTime.BeforeDeleteOf", "PointInTime.Timeline"));
        }
        self.require_key_name_access(context, id.as_str())?;
        let key = unescape_parameter("BeforeDeleteOf", key)?;
        let newest = Query::newest(KeySelector::One(key.clone()), 1);
        let query = Query { only_deletions: true, ..newest.clone() };
        let history = self.history.as_deref().ok_or_else(|| no_archive(id))?;
        // An incomplete index could name an earlier deletion, and the restore would lose more than intended.
        if history.refresh(id, Instant::now(), IndexScope::All, RESTORE_INDEX_TIMEOUT).await != IndexingState::Done {
            return Err(refusal!(
                ResourceUnavailable,
                "History is not up to date, so the key's latest deletion is unknown. `cetcd history {id} KEY` waits for \
                     it or shows the reason. Then try again, or restore to a time or a revision.",
                "历史尚未更新，无法确定该键最近一次删除。`cetcd history {id} KEY` 会等待更新或显示原因。请随后重试，或恢复到某个时间或修订版本。"
            ));
        }
        let coverage = history.coverage(id).await.map_err(history_unreadable_error)?;
        if coverage.period.from.is_none() {
            return Err(no_archive(id));
        }
        let log = ChangeSource::Index(history, id);
        let last = log.page(&newest).await?.changes.pop();
        let is_object = |change: &Change| change.effect.traits.iter().any(ValueTraits::is_object);
        let mut roots = Roots::default();
        if roots.split_key(&key).is_none() && last.as_ref().is_some_and(is_object) {
            let found = match self.find_instance(context, id.as_str()) {
                Some(instance) => self.find_kubernetes_roots(&instance, &key).await,
                None => Vec::new(),
            };
            // Without a cluster to ask, the key's first folder is the likely root.
            let folder = key.iter().skip(1).position(|byte| *byte == b'/').map_or(DEFAULT_ROOT, |end| &key[..end + 2]);
            roots.add(found.first().map_or(folder, Vec::as_slice));
        }
        // An object that is blocked by a finalizer has a deletion timestamp, but its key is not removed yet.
        let marked = last.filter(|last| roots.split_key(&key).is_some() && is_deletion(&last.effect));
        let deletion = marked.or(log.page(&query).await?.changes.pop()).ok_or_else(|| {
            invalid_parameter(
                "BeforeDeleteOf",
                text!(
                    "history has no deletion of this key. `cetcd history {id} --prefix PREFIX --deleted` lists deletions",
                    "历史中没有该键的删除记录。`cetcd history {id} --prefix PREFIX --deleted` 可列出删除记录"
                ),
            )
        })?;
        for gap in coverage.gaps {
            // Compare log positions rather than times, because a wrong clock may have dated the deletion or the gap.
            let last_before = |query: &Query| {
                let page = history.changes(id, Query { after: Some(gap.cursor.clone()), ..query.clone() });
                async { page.await.map(|(mut page, _)| page.pop()).map_err(history_unreadable_error) }
            };
            if last_before(&query).await?.is_some_and(|last| last.cursor() == deletion.cursor())
                && last_before(&newest).await?.is_some_and(|last| last.effect.size.is_some())
            {
                return Err(deletion_before_gap_error(&deletion, gap.period.start));
            }
        }
        let deletion = Box::pin(root_cause_deletion(log, &roots, deletion)).await?;
        let revision = Some(deletion_start_or_guess(log, &roots, &deletion).await?.0.cast_signed() - 1);
        Ok(EtcdPointInTime { revision, timeline: Some(deletion.timeline), before_delete_of: None, ..wanted.clone() })
    }
}

/// The revision at which a deletion began, and whether the history showed that start. If it did not, the key's removal
/// is the best guess, because an object without finalizers is deleted at once. For a namespace, a CRD or an object with
/// a deletion timestamp, that guess would be too late, so this fails instead.
pub(super) async fn deletion_start_or_guess(
    log: ChangeSource<'_>,
    roots: &Roots,
    deletion: &Change,
) -> Result<(u64, bool), Error> {
    if let Some(revision) = deletion_start_revision(log, roots, deletion).await? {
        return Ok((revision, true));
    }
    let mut deletion = deletion.clone();
    log.add_previous_state(&mut deletion, false).await?;
    let effect = &deletion.effect;
    let was_marked = effect.traits.iter().any(|traits| traits.is_marked_for_deletion() == Some(true));
    if !was_marked && !Name::from_key(roots, &effect.key).is_some_and(|name| name.is_namespace_or_crd()) {
        return Ok((effect.revision, false));
    }
    let (key, revision) = (escape(&effect.key), effect.revision);
    Err(refusal!(
        OperationDenied,
        "The deletion of {key} began before revision {revision}, but its start cannot be seen, because the object is \
             encrypted or that part of history is gone. Give a time or a revision before the deletion, or a snapshot.",
        "{key} 的删除在修订版本 {revision} 之前已经开始，但该对象已加密或那段历史已不存在，无法确定起点。请指定删除之前的时间或修订版本，或使用快照。"
    ))
}

fn deletion_before_gap_error(deletion: &Change, gap: Timestamp) -> Error {
    let (time, gap) = (format_time_millis(deletion.origin.time), format_time_millis(gap));
    let flags = format!("--revision {} --timeline {}", deletion.effect.revision - 1, deletion.timeline);
    refusal!(
        OperationDenied,
        "The key's latest deletion is unknown, because the key existed when a gap in history began at {gap}. Restore to \
             a time instead, or use `{flags}` for its earlier deletion at {time}.",
        "无法确定该键最近一次删除：历史自 {gap} 起有缺口，而当时该键存在。请改为恢复到某个时间，或使用 `{flags}` 恢复到 {time} 那次删除之前。"
    )
}

fn unescape_parameter(name: &str, text: &str) -> Result<Vec<u8>, Error> {
    unescape(text).ok_or_else(|| {
        invalid_parameter(
            name,
            text!(r"write a byte as `\xNN`, and a backslash as `\\`", r"字节请写作 `\xNN`，反斜杠请写作 `\\`"),
        )
    })
}

/// Reads the parameters `Key` and `Prefix`.
pub(super) fn parse_key_selection(key: Option<&str>, prefix: Option<&str>) -> Result<KeySelector, Error> {
    match (key.unwrap_or_default(), prefix.unwrap_or_default()) {
        ("", prefix) => unescape_parameter("Prefix", prefix).map(KeySelector::Prefix),
        (key, "") => unescape_parameter("Key", key).map(KeySelector::One),
        _ => Err(invalid_parameter("Key", text!("cannot be combined with `Prefix`", "不能与 `Prefix` 同时使用"))),
    }
}

/// Reads the parameters `From` and `To`.
pub(super) fn parse_period(from: Option<&str>, to: Option<&str>) -> Result<Period, Error> {
    let parse = |name: &str, text: Option<&str>| {
        let time = text.filter(|text| !text.is_empty()).map(str::parse::<Timestamp>).transpose();
        time.map_err(|_| {
            invalid_parameter(
                name,
                text!("must be a time such as 2026-01-01T03:00:00Z", "应为形如 2026-01-01T03:00:00Z 的时间"),
            )
        })
    };
    match (parse("From", from)?, parse("To", to)?) {
        (Some(from), Some(to)) if from > to => {
            Err(invalid_parameter("From", text!("must not be after `To`", "不能晚于 `To`")))
        }
        (from, to) => Ok(Period { from, to }),
    }
}

pub(super) fn format_time_millis(time: Timestamp) -> String {
    format!("{time:.3}")
}

/// `start` is the value, or as much of it as is known.
pub(super) fn to_api_value(size: u64, start: Option<&[u8]>) -> EtcdValue {
    to_api_value_with_limit(size, start, MAX_SHOWN_VALUE_BYTES)
}

/// Like [`to_api_value`], with at most `most_bytes` of content. A Kubernetes object is decoded from all of `start`,
/// into at most four times as much YAML.
pub(super) fn to_api_value_with_limit(size: u64, start: Option<&[u8]>, most_bytes: usize) -> EtcdValue {
    let Some(start) = start else { return EtcdValue { size, ..EtcdValue::default() } };
    let object = decode_kubernetes_object(size, start, 4 * most_bytes);
    let mut start = &start[..start.len().min(most_bytes)];
    // If the value was truncated inside a UTF-8 character, drop that character, so that the text is not shown as
    // binary.
    if let Err(error) = std::str::from_utf8(start)
        && error.error_len().is_none()
        && size > start.len() as u64
    {
        start = &start[..error.valid_up_to()];
    }
    let EncodedValue { text, encoding, bytes } = EncodedValue::from_bytes(start);
    EtcdValue { size, content: Some(text), encoding: Some(encoding.to_owned()), truncated: size > bytes as u64, object }
}

pub(super) fn to_api_change(change: Change, name: Option<&Name>, callers: &Callers) -> EtcdKeyChange {
    let caller = callers.caller_of(&change).map(str::to_owned);
    let Change { timeline, effect, mut origin } = change;
    let content = |which: usize| effect.values[which].as_deref();
    let time = |time| if timeline == CURRENT_TIMELINE { String::new() } else { format_time_millis(time) };
    let user = if origin.users.len() == 1 { origin.users.pop() } else { None };
    EtcdKeyChange {
        time: time(origin.time),
        not_before: time(origin.not_before),
        timeline,
        object: name.map(|name| format!("{}/{}", name.resource, name.name)),
        namespace: name.map(|name| name.effective_namespace().to_owned()).filter(|namespace| !namespace.is_empty()),
        marks_deletion: effect.marks_for_deletion(),
        rolled_back: Some(false),
        index: origin.index,
        revision: effect.revision,
        operation: if effect.size.is_some() { "put" } else { "delete" }.to_owned(),
        cause: origin.cause.as_str().to_owned(),
        key: escape(&effect.key),
        encoded: BASE64_STANDARD.encode(&effect.key),
        user: user.filter(|user| !user.is_empty()),
        possible_users: origin.users,
        caller,
        lease_id: (effect.lease != 0).then(|| format!("{:x}", effect.lease)),
        value: effect.size.map(|size| to_api_value(size, content(0))),
        previous: effect.previous_size.map(|size| to_api_value(size, content(1))),
    }
}

pub(super) fn no_archive(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` has no WAL archive. Run `cetcd archive enable {id}` to record changes from now on.",
        "实例 `{id}` 没有 WAL 归档。请执行 `cetcd archive enable {id}` 以记录此后的变更。"
    )
}

pub(super) fn history_unreadable_error(reason: impl std::fmt::Display) -> Error {
    refusal!(ResourceUnavailable, "History cannot be read: {reason}.", "无法读取历史：{reason}。")
}

pub(super) fn bad_cursor() -> Error {
    invalid_parameter("After", text!("must be the `Next` value of a response", "应为响应中 `Next` 的值"))
}

pub(super) fn read_from_cluster_warning() -> Text {
    text!(
        "Changes without a time were read from the cluster, because the archive does not have them.",
        "没有时间的变更读取自集群，因为归档中没有这些变更。"
    )
}

pub(super) fn unreadable_values_warning(reason: &str) -> Text {
    text!("Some values cannot be read from the archive: {reason}.", "部分值无法从归档中读取：{reason}。")
}
