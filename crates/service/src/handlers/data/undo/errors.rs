//! The refusals of an undo, each with a next step.

use std::sync::Arc;

use cetcd_api::{Code, Error, Text, refusal, text};
use cetcd_core::{
    Instance, InstanceId,
    base::shell::quote,
    recorded::backup::{Snapshot, timeline::ArchiveSummary},
};
use cetcd_etcd::keyspace::escape;
use cetcd_history::Cursor;
use cetcd_kube_storage::undo::Subject;
use cetcd_undo::{Error as UndoError, Source, room::QuotaEstimate};
use jiff::Timestamp;

use super::{
    super::{changes::CURRENT_TIMELINE, clusters::unresponsive_error, etcd_users::invalid_parameter},
    SnapshotDeletion, UndoJob,
    source::newest_snapshot,
};
use crate::{Service, handlers::lookup::format_api_time};

fn with_advice(problem: Text, advice: Option<Text>) -> Error {
    Error::new(Code::OperationDenied, advice.into_iter().fold(problem, Text::followed_by))
}

pub(super) fn quota_exceeded_text(id: &InstanceId, room: QuotaEstimate) -> Text {
    let mib = |bytes: u64| format!("{}.{} MiB", bytes >> 20, ((bytes % (1 << 20)) * 10) >> 20);
    let (needed, free) = (mib(room.needed + (1 << 20) / 10), mib(room.free.unwrap_or(0)));
    text!(
        "The undo does not fit the quota: it needs about {needed}, and {free} are free. Raise the quota, or free space with \
             `cetcd compact {id}` and `cetcd defrag {id}`. This preview has a copy of its source, and can be applied for an hour \
             with --preview-revision. `--allow no-room` writes anyway, and can make the cluster refuse all writes.",
        "撤销超出配额：约需 {needed}，可用 {free}。请调高配额，或用 `cetcd compact {id}` 和 `cetcd defrag {id}` 释放空间。\
             本次预览已保存源数据的副本，一小时内可通过 --preview-revision 应用。`--allow no-room` 会强行写入，可能导致集群拒绝所有写入。"
    )
}

pub(super) fn deletion_not_in_index(earliest: Timestamp) -> Error {
    let earliest = format_api_time(earliest);
    refusal!(
        OperationDenied,
        "No such deletion was found since {earliest}. Earlier history was dropped, because the index has reached \
             `limits.history_mib`. Give a time before the deletion with --to, or raise that limit.",
        "{earliest} 之后没有相应的删除记录。索引已达到 `limits.history_mib`，更早的历史已被丢弃。请用 --to 指定删除之前的时间，或调高该上限。"
    )
}

pub(super) fn deletion_compacted(SnapshotDeletion { snapshot, revision }: &SnapshotDeletion) -> Error {
    let flags = format!("--from-snapshot {} --to {}", quote(snapshot), revision - 1);
    refusal!(
        OperationDenied,
        "The history budget has compacted the deletion at revision {revision}, but a snapshot still has the keys. Repeat the \
             command with `{flags}`.",
        "历史预算已压缩修订版本 {revision} 的删除记录，但快照中仍有这些键。请加上 `{flags}` 后重新执行该命令。"
    )
}

pub(super) fn deletion_not_stopped(key: &[u8]) -> Error {
    let key = escape(key);
    refusal!(
        OperationDenied,
        "The deletion of {key} was not stopped, because that key changed after the preview. Start with a new preview.",
        "{key} 在预览之后发生了变化，因此未能中止其删除。请重新预览。"
    )
}

pub(super) fn no_key_in_change() -> Error {
    refusal!(
        OperationDenied,
        "No key of the change matched. Check the key, the prefix, the namespace or the object, or leave it out.",
        "该变更中没有匹配的键。请检查键、前缀、命名空间或对象，或者不指定它们。"
    )
}

pub(super) fn did_not_exist(subject: &Subject, revision: u64) -> Error {
    let missing = match subject {
        Subject::Namespace(name) => text!("The namespace {name}", "命名空间 {name}"),
        Subject::Object(object, _) => text!("The object {object}", "对象 {object}"),
    };
    refusal!(
        OperationDenied,
        [missing],
        "{missing} did not exist at revision {revision}, so no key matched. Check its name, or choose another target.",
        "{missing} 在修订版本 {revision} 时不存在，因此没有匹配的键。请检查名称，或选择其他目标。"
    )
}

pub(super) fn ambiguous_revision(revision: u64, sources: &[Source]) -> Error {
    let flag = |source: &Source| match source {
        Source::Cluster => format!("`--timeline {CURRENT_TIMELINE}`"),
        Source::Timeline(timeline) => format!("`--timeline {}`", quote(timeline)),
        Source::Snapshot(name) => format!("`--from-snapshot {}`", quote(name)),
    };
    let flags: Vec<String> = sources.iter().map(flag).collect();
    Error::new(
        Code::OperationDenied,
        Text::new(
            format!(
                "Revision {revision} is ambiguous: the cluster used it again for other data after a restore or a recovery. Add {}. \
             `{CURRENT_TIMELINE}` is the running cluster.",
                flags.join(" or ")
            ),
            format!(
                "修订版本 {revision} 有歧义：集群在恢复之后又将它用于其他数据。请加上 {}。`{CURRENT_TIMELINE}` 表示正在运行的集群。",
                flags.join(" 或 ")
            ),
        ),
    )
}

impl Service {
    pub(super) fn undo_error(&self, job: &UndoJob, error: &UndoError) -> Error {
        let (id, revision) = (&job.instance, job.request.revision);
        match error {
            UndoError::Cluster(error) => unresponsive_error(id, error),
            UndoError::Future => invalid_parameter(
                "Revision",
                text!(
                    "the cluster has not reached {revision}. For a revision from before a restore, add its timeline",
                    "集群尚未达到 {revision}。如果是恢复之前的修订版本，请指定其时间线"
                ),
            ),
            UndoError::PreviewGone(preview) if job.request.reverse == Some(*preview) => refusal!(
                OperationDenied,
                "This server does not have that undo any more. To return to the keys before it, run the undo with `--to {preview}` and without --reverse.",
                "此服务器已没有该撤销的记录。如需回到撤销之前的键，请去掉 --reverse 并使用 `--to {preview}`。"
            ),
            UndoError::PreviewGone(preview) => refusal!(
                OperationDenied,
                "The preview is out of date, because etcd does not have its revision {preview}. Start with a new preview.",
                "预览已失效，因为 etcd 中没有其修订版本 {preview}。请重新预览。"
            ),
            UndoError::Compacted | UndoError::Source(_) if matches!(job.request.source, Source::Snapshot(_)) => {
                refusal!(
                    OperationDenied,
                    "Revision {revision} cannot be read from the snapshot: {error}.",
                    "无法从快照读取修订版本 {revision}：{error}。"
                )
            }
            UndoError::Compacted | UndoError::Source(_) => with_advice(
                text!(
                    "etcd no longer has revision {revision}, and it cannot be rebuilt: {error}.",
                    "etcd 中已没有修订版本 {revision}，且无法重建：{error}。"
                ),
                self.snapshot_advice(id, Some(UpperBound::Revision(revision))),
            ),
            UndoError::Ambiguous(objects) => {
                let names = objects.iter().take(10).cloned().collect::<Vec<_>>().join(", ");
                invalid_parameter(
                    "Object",
                    text!(
                        "several objects match. Add --namespace, or the API group after the kind: {names}",
                        "有多个对象匹配。请加上 --namespace，或在类型后写明 API 组：{names}"
                    ),
                )
            }
            UndoError::UnknownKind(kind) => invalid_parameter(
                "Exclude",
                text!(
                    "{kind} is not a common built-in kind, and matches no object of this undo",
                    "{kind} 不是常见的内置类型，也不匹配本次撤销中的任何对象"
                ),
            ),
            UndoError::UnknownCursor => {
                invalid_parameter("After", text!("must be the `Next` value of a response", "应为响应中 `Next` 的值"))
            }
            UndoError::TooMany => {
                refusal!(OperationDenied, "The undo is too large: {error}.", "撤销的范围过大：{error}。")
            }
            _ => refusal!(
                ResourceUnavailable,
                "The undo cannot keep a copy of its source on the server: {error}. This request changed nothing.",
                "撤销无法在服务器上保存源数据的副本：{error}。本次请求未作任何更改。"
            ),
        }
    }

    pub(super) fn time_needs_archive_error(&self, id: &InstanceId, time: Option<Timestamp>) -> Error {
        let sentence = text!(
            "The instance `{id}` has no WAL archive, so a time cannot be used. Give a revision from `cetcd history`, or use \
                 --deleted. `cetcd archive enable {id}` records changes from now on.",
            "实例 `{id}` 没有 WAL 归档，因此不能使用时间。请给出 `cetcd history` 中的修订版本，或使用 --deleted。`cetcd archive enable {id}` 可记录此后的变更。"
        );
        with_advice(sentence, self.snapshot_advice(id, time.map(UpperBound::Time)))
    }

    pub(super) fn no_deletion_found_error(&self, instance: &Instance) -> Error {
        let id = &instance.id;
        let sentence = if instance.spec.meta.archive_days.is_some() {
            text!(
                "No such deletion was found. `cetcd history {id} --deleted` lists deletions, and any gaps in history.",
                "未找到相应的删除记录。`cetcd history {id} --deleted` 可列出删除记录以及历史中的缺口。"
            )
        } else {
            text!(
                "No such deletion was found in the revisions that etcd still has, and the instance has no WAL archive.",
                "在 etcd 尚存的修订版本中未找到相应的删除记录，且该实例没有 WAL 归档。"
            )
        };
        let advice = self.snapshot_advice(id, None).map(|advice| {
            text!(
                [advice],
                "{advice} If the keys were deleted before that, choose an earlier one from `cetcd snapshot list {id}`.",
                "{advice}如果键在此之前就已被删除，请从 `cetcd snapshot list {id}` 中选择更早的快照。"
            )
        });
        with_advice(sentence, advice)
    }

    pub(super) fn deletion_in_gap_error(&self, id: &InstanceId, gap: &Cursor) -> Error {
        let (last, timeline) = (gap.revision.saturating_sub(1), quote(&gap.timeline));
        let sentence = text!(
            "The most recent deletion is unknown, because history has a gap after revision {last}. To return to the last \
                 state before the gap, add `--to {last} --timeline {timeline}`. `cetcd history {id} --deleted` lists earlier deletions.",
            "历史在修订版本 {last} 之后有缺口，无法确定最近一次删除。如需回到缺口之前的最后状态，请加上 `--to {last} --timeline {timeline}`。\
                 `cetcd history {id} --deleted` 可列出更早的删除记录。"
        );
        let is_newer =
            |snapshot: &Arc<Snapshot>| snapshot.contents.as_ref().is_some_and(|all| all.revision.unsigned_abs() > last);
        with_advice(
            sentence,
            self.snapshot_advice(id, None).filter(|_| self.view.snapshots_of(id).iter().any(is_newer)),
        )
    }

    /// Names a snapshot that is known to have the state `before`, or else the newest usable one that is not after it.
    pub(in super::super) fn snapshot_advice(&self, id: &InstanceId, before: Option<UpperBound>) -> Option<Text> {
        if let Some(UpperBound::Revision(wanted)) = before
            && let Some(exact) = self.compacted_history_advice(id, Some(wanted))
        {
            return Some(exact);
        }
        let restorable = self.compute_restorable(id, &self.view.snapshots_of(id), &[], &ArchiveSummary::default());
        let (name, snapshot) = newest_snapshot(&restorable, |snapshot| match before {
            _ if snapshot.revision() <= 1 => false,
            Some(UpperBound::Revision(wanted)) => snapshot.revision().unsigned_abs() <= wanted,
            Some(UpperBound::Time(wanted)) => snapshot.time() <= wanted,
            None => true,
        })?;
        let (name, revision, taken) = (quote(name), snapshot.revision(), format_api_time(snapshot.time()));
        Some(text!(
            "A snapshot from {taken} has revision {revision}: `cetcd undo` can read it with `--from-snapshot {name}`.",
            "{taken} 的快照含有修订版本 {revision}：`cetcd undo` 可通过 `--from-snapshot {name}` 读取它。"
        ))
    }
}

/// The latest revision or time that a suggested snapshot may have.
#[derive(Clone, Copy)]
pub(in super::super) enum UpperBound {
    Revision(u64),
    Time(Timestamp),
}
