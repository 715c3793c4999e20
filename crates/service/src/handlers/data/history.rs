//! DescribeEtcdHistory: who changed a key. See `docs/design/history.md`.

use std::time::Duration;

use async_trait::async_trait;
use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Code, Error, Language,
    actions::{DescribeEtcdHistory, DescribeEtcdHistoryRequest, DescribeEtcdHistoryResponse},
    structures::{EtcdHistoryCoverage, EtcdKeyChange, EtcdPointInTime, EtcdValue},
};
use cetcd_core::InstanceId;
use cetcd_etcd::keyspace::{escape, unescape};
use cetcd_history::{Busy, BusyQuery, Change, Coverage, Cursor, Keys, Period, Query};
use jiff::Timestamp;

use super::{etcd_users::invalid, keys::Shown};
use crate::{Context, Handler, Service, handlers::lookup::positions};

/// How long a query waits for the index.
const WAIT: Duration = Duration::from_secs(5);
/// How long a restore waits for it.
const RESTORE_WAIT: Duration = Duration::from_secs(20);
const SHOWN_GAPS: usize = 20;

/// The outcome of bringing an index up to date.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Indexing {
    /// It continues in the background.
    Running,
    /// The index has everything that was archived.
    Done,
    /// The same, but the cluster has newer changes than the archive.
    Behind,
    /// A part of the archive could not be indexed, for this reason.
    Failed(String),
}

/// The history indexes of all instances.
#[async_trait]
pub trait KeyHistory: Send + Sync + 'static {
    /// Indexes new changes, and waits up to `wait` for that.
    async fn refresh(&self, id: &InstanceId, wait: Duration) -> Indexing;

    /// The same, but never takes the result of a job that started before this call and may lack the newest changes.
    async fn refresh_until_now(&self, id: &InstanceId, wait: Duration) -> Indexing;

    /// Returns the period that is indexed.
    async fn coverage(&self, id: &InstanceId) -> cetcd_history::Result<Coverage>;

    /// Sums the changes of a period.
    async fn busy(&self, id: &InstanceId, query: BusyQuery) -> cetcd_history::Result<Busy>;

    /// Returns one page of changes, and whether more follow.
    async fn changes(&self, id: &InstanceId, query: Query) -> cetcd_history::Result<(Vec<Change>, bool)>;
}

impl Handler<DescribeEtcdHistory> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdHistoryRequest,
    ) -> Result<DescribeEtcdHistoryResponse, Error> {
        let instance = self.visible(context, &request.instance_id)?;
        self.require_key_names(context, &request.instance_id)?;
        let bad_cursor = || invalid("After", "must be the `Next` value of a response", "应为响应中 `Next` 的值");
        let after = request.after.filter(|after| !after.is_empty());
        let query = Query {
            keys: selection(request.key.as_deref(), request.prefix.as_deref())?,
            period: period(request.from.as_deref(), request.to.as_deref())?,
            after: after.map(|after| Cursor::parse(&after).ok_or_else(bad_cursor)).transpose()?,
            only_deletions: request.only_deletions == Some(true),
            with_values: request.with_values == Some(true),
            limit: positions(None, request.limit, 50, 1000).end,
        };
        let (history, coverage) = self.indexed(context, &instance.id, query.period).await?;
        let (changes, has_more) = history.changes(&instance.id, query).await.map_err(unreadable)?;
        Ok(DescribeEtcdHistoryResponse {
            next: changes.last().filter(|_| has_more).map(|last| last.cursor().to_string()),
            changes: changes.into_iter().map(described).collect(),
            coverage,
        })
    }
}

impl Service {
    /// Brings the index up to date, and describes the changes in `wanted` that it lacks.
    pub(super) async fn indexed(
        &self,
        context: &Context,
        id: &InstanceId,
        wanted: Period,
    ) -> Result<(&dyn KeyHistory, EtcdHistoryCoverage), Error> {
        let history = self.history.as_deref().ok_or_else(|| no_archive(id))?;
        let indexing = history.refresh(id, WAIT).await;
        let Coverage { period, gaps, repeated } = history.coverage(id).await.map_err(unreadable)?;
        let mut warnings = Vec::new();
        let mut warn =
            |english, chinese| warnings.push(if context.language == Language::Zh { chinese } else { english });
        match (&indexing, period.from) {
            (Indexing::Done | Indexing::Behind, None) => return Err(no_archive(id)),
            (Indexing::Failed(reason), None) => return Err(unreadable(reason)),
            (Indexing::Failed(reason), _) => {
                warn(
                    format!("Changes may be missing, because indexing failed: {reason}."),
                    format!("索引失败，可能缺少部分变更：{reason}。"),
                );
            }
            (Indexing::Behind, _) => warn(
                format!("The latest changes are not in the archive. See `cetcd archive status {id}`."),
                format!("最新的变更尚未归档，请查看 `cetcd archive status {id}`。"),
            ),
            (Indexing::Done | Indexing::Running, _) => {}
        }
        let overlapping = gaps
            .iter()
            .map(|gap| &gap.period)
            .filter(|gap| wanted.from.is_none_or(|from| from <= gap.end) && wanted.to.is_none_or(|to| gap.start <= to));
        for gap in overlapping.rev().take(SHOWN_GAPS) {
            let (from, to) = (precise(gap.start), precise(gap.end));
            warn(
                format!(
                    "History has a gap from {from} to {to}. Changes in it, such as those of a restore, are not listed."
                ),
                format!("历史在 {from} 至 {to} 之间有缺口，其间的变更（例如恢复造成的变更）不会列出。"),
            );
        }
        let is_ambiguous = |twice: &&std::ops::Range<Timestamp>| {
            wanted.from.into_iter().chain(wanted.to).any(|time| (twice.start..=twice.end).contains(&time))
        };
        if let Some(twice) = repeated.iter().find(is_ambiguous) {
            let (from, to) = (precise(twice.end), precise(twice.start));
            warn(
                format!(
                    "The archiver's clock went back from {from} to {to}, so the times between them occur twice. Their \
                     first occurrence was used. Omit the period to list all changes in their true order."
                ),
                format!(
                    "归档器的时钟曾从 {from} 回拨到 {to}，其间的时间出现了两次，本次查询按第一次出现处理。不指定时段即可按真实顺序列出全部变更。"
                ),
            );
        }
        warnings.extend(self.about_authors(id).map(|text| context.language.of(text)));
        let (earliest, latest) = (period.from.map(precise), period.to.map(precise));
        Ok((history, EtcdHistoryCoverage { indexing: indexing == Indexing::Running, earliest, latest, warnings }))
    }

    /// Replaces `BeforeDeleteOf` by the revision before that key's latest deletion.
    pub(crate) async fn resolve_deletion(
        &self,
        context: &Context,
        id: &InstanceId,
        wanted: &EtcdPointInTime,
    ) -> Result<EtcdPointInTime, Error> {
        let (Some(key), None) = (&wanted.before_delete_of, wanted.revision) else { return Ok(wanted.clone()) };
        if wanted.timeline.is_some() {
            return Err(Error::mutually_exclusive("PointInTime.BeforeDeleteOf", "PointInTime.Timeline"));
        }
        self.require_key_names(context, id.as_str())?;
        let newest = Query::newest(Keys::One(unescaped("BeforeDeleteOf", key)?), 1);
        let query = Query { only_deletions: true, ..newest.clone() };
        let history = self.history.as_deref().ok_or_else(|| no_archive(id))?;
        // An incomplete index could name an earlier deletion, and the restore would lose more than intended.
        if history.refresh_until_now(id, RESTORE_WAIT).await != Indexing::Done {
            return Err(Error::new(
                Code::ResourceUnavailable,
                format!(
                    "History is not up to date, so the key's latest deletion is unknown. `cetcd history {id} KEY` waits for \
                     it or shows the reason. Then try again, or restore to a time or a revision."
                ),
                format!(
                    "历史尚未更新，无法确定该键最近一次删除。`cetcd history {id} KEY` 会等待更新或显示原因。请随后重试，或恢复到某个时间或修订版本。"
                ),
            ));
        }
        let coverage = history.coverage(id).await.map_err(unreadable)?;
        if coverage.period.from.is_none() {
            return Err(no_archive(id));
        }
        let deletion = history.changes(id, query.clone()).await.map_err(unreadable)?.0.pop().ok_or_else(|| {
            invalid(
                "BeforeDeleteOf",
                &format!("history has no deletion of this key. `cetcd history {id} --prefix PREFIX --deleted` lists deletions"),
                &format!("历史中没有该键的删除记录。`cetcd history {id} --prefix PREFIX --deleted` 可列出删除记录"),
            )
        })?;
        for gap in coverage.gaps {
            // Positions decide, because a wrong clock may have dated the deletion or the gap.
            let last_before = |query: &Query| {
                let page = history.changes(id, Query { after: Some(gap.cursor.clone()), ..query.clone() });
                async { page.await.map(|(mut page, _)| page.pop()).map_err(unreadable) }
            };
            if last_before(&query).await?.is_some_and(|last| last.cursor() == deletion.cursor())
                && last_before(&newest).await?.is_some_and(|last| last.effect.size.is_some())
            {
                return Err(maybe_deleted_again(&deletion, gap.period.start));
            }
        }
        let revision = Some(deletion.effect.revision.cast_signed() - 1);
        Ok(EtcdPointInTime { revision, timeline: Some(deletion.timeline), before_delete_of: None, ..wanted.clone() })
    }
}

fn maybe_deleted_again(deletion: &Change, gap: Timestamp) -> Error {
    let (time, gap) = (precise(deletion.origin.time), precise(gap));
    let flags = format!("--revision {} --timeline {}", deletion.effect.revision - 1, deletion.timeline);
    Error::new(
        Code::OperationDenied,
        format!(
            "The key's latest deletion is unknown, because the key existed when a gap in history began at {gap}. Restore to \
             a time instead, or use `{flags}` for its earlier deletion at {time}."
        ),
        format!(
            "无法确定该键最近一次删除：历史自 {gap} 起有缺口，而当时该键存在。请改为恢复到某个时间，或使用 `{flags}` 恢复到 {time} 那次删除之前。"
        ),
    )
}

fn unescaped(name: &str, text: &str) -> Result<Vec<u8>, Error> {
    unescape(text).ok_or_else(|| {
        invalid(name, r"write a byte as `\xNN`, and a backslash as `\\`", r"字节请写作 `\xNN`，反斜杠请写作 `\\`")
    })
}

/// Reads the parameters `Key` and `Prefix`.
pub(super) fn selection(key: Option<&str>, prefix: Option<&str>) -> Result<Keys, Error> {
    match (key.unwrap_or_default(), prefix.unwrap_or_default()) {
        ("", prefix) => unescaped("Prefix", prefix).map(Keys::Prefix),
        (key, "") => unescaped("Key", key).map(Keys::One),
        _ => Err(invalid("Key", "cannot be combined with `Prefix`", "不能与 `Prefix` 同时使用")),
    }
}

/// Reads the parameters `From` and `To`.
pub(super) fn period(from: Option<&str>, to: Option<&str>) -> Result<Period, Error> {
    let parse = |name: &str, text: Option<&str>| {
        let time = text.filter(|text| !text.is_empty()).map(str::parse::<Timestamp>).transpose();
        time.map_err(|_| {
            invalid(name, "must be a time such as 2026-01-01T03:00:00Z", "应为形如 2026-01-01T03:00:00Z 的时间")
        })
    };
    match (parse("From", from)?, parse("To", to)?) {
        (Some(from), Some(to)) if from > to => Err(invalid("From", "must not be after `To`", "不能晚于 `To`")),
        (from, to) => Ok(Period { from, to }),
    }
}

pub(super) fn precise(time: Timestamp) -> String {
    format!("{time:.3}")
}

/// `start` is the value, or as much of it as may be shown.
pub(super) fn value_of(size: u64, start: Option<&[u8]>) -> EtcdValue {
    let Some(mut start) = start else { return EtcdValue { size, ..EtcdValue::default() } };
    // A cut within a character does not make text binary.
    if let Err(error) = std::str::from_utf8(start)
        && error.error_len().is_none()
        && size > start.len() as u64
    {
        start = &start[..error.valid_up_to()];
    }
    let Shown { text, encoding, bytes } = Shown::of(start);
    EtcdValue { size, content: Some(text), encoding: Some(encoding.to_owned()), truncated: size > bytes as u64 }
}

fn described(Change { timeline, effect, mut origin }: Change) -> EtcdKeyChange {
    let content = |which: usize| effect.values.as_ref().map(|values| values[which].as_slice());
    let user = if origin.users.len() == 1 { origin.users.pop() } else { None };
    EtcdKeyChange {
        time: precise(origin.time),
        not_before: precise(origin.not_before),
        timeline,
        index: origin.index,
        revision: effect.revision,
        operation: if effect.size.is_some() { "put" } else { "delete" }.to_owned(),
        cause: origin.cause.as_str().to_owned(),
        key: escape(&effect.key),
        encoded: BASE64_STANDARD.encode(&effect.key),
        user: user.filter(|user| !user.is_empty()),
        possible_users: origin.users,
        lease_id: (effect.lease != 0).then(|| format!("{:x}", effect.lease)),
        value: effect.size.map(|size| value_of(size, content(0))),
        previous: effect.previous_size.map(|size| value_of(size, content(1))),
    }
}

pub(super) fn no_archive(id: &InstanceId) -> Error {
    Error::new(
        Code::OperationDenied,
        format!(
            "The instance `{id}` has no WAL archive. Run `cetcd archive enable {id}` to record changes from now on."
        ),
        format!("实例 `{id}` 没有 WAL 归档。请执行 `cetcd archive enable {id}` 以记录此后的变更。"),
    )
}

pub(super) fn unreadable(reason: impl std::fmt::Display) -> Error {
    Error::new(
        Code::ResourceUnavailable,
        format!("History cannot be read: {reason}."),
        format!("无法读取历史：{reason}。"),
    )
}
