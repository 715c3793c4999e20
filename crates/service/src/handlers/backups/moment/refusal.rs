//! The errors for a moment that cannot be restored.

use std::{fmt::Display, time::Duration};

use cetcd_api::{Code, Error, Text, refusal, text};
use cetcd_archive::{Point, Span};
use cetcd_core::{InstanceId, recorded::backup::timeline::Need};
use jiff::Timestamp;

pub fn empty_archive() -> Error {
    refusal!(
        OperationDenied,
        "The archive has no moment to restore. Check `cetcd archive status`, or restore a snapshot.",
        "归档中没有可恢复的时间点。请查看 `cetcd archive status`，或恢复快照。"
    )
}

/// Explains why an archive that was turned off does not cover a moment.
pub fn with_archive_off_hint(id: &InstanceId, error: Error) -> Error {
    if error.code() != Code::OperationDenied {
        return error;
    }
    refusal!(
        OperationDenied,
        [message = error.text()],
        "{message} The archive is off. To archive future writes, run `cetcd archive enable {id}`.",
        "{message}归档已关闭。如需归档今后的写入，请执行 `cetcd archive enable {id}`。"
    )
}

pub fn read_timeout(timeout: Duration) -> Error {
    let seconds = timeout.as_secs();
    refusal!(
        ResourceUnavailable,
        "The archive could not be read within {seconds} s. Check the backup storage and try again.",
        "未能在 {seconds} 秒内读取归档。请检查备份存储后重试。"
    )
}

pub fn needs_exactly_one_target() -> Error {
    refusal!(
        InvalidParameterParam,
        "`PointInTime` needs exactly one of Time, Latest, Index, Revision and BeforeDeleteOf.",
        "`PointInTime` 必须且只能设置 Time、Latest、Index、Revision 和 BeforeDeleteOf 中的一个。"
    )
}

pub fn invalid_time(text: &str, spans: &[Span]) -> Error {
    let first = spans.iter().map(|span| span.from.time).min().unwrap_or_default();
    let last = spans.iter().map(|span| span.to.time).max().unwrap_or_default();
    Error::wrong_value(text, "PointInTime.Time").with_expected(text!(
        "a time with `Z` or an offset such as `+08:00`, from {first} to {last}",
        "带 `Z` 或时区偏移（如 `+08:00`）的时间，范围为 {first} 至 {last}"
    ))
}

pub fn not_covered<T: Display>(noun: Text<&str>, value: T, before: Option<T>, after: Option<T>) -> Error {
    let nearest = match (before, after) {
        (Some(before), Some(after)) => text!(
            "It falls in a gap. The nearest usable ones are {before} and {after}",
            "它位于缺口中，最近的可用值为 {before} 和 {after}"
        ),
        (Some(end), None) => text!("The latest usable one is {end}", "最晚的可用值为 {end}"),
        (None, Some(start)) => text!("The earliest usable one is {start}", "最早的可用值为 {start}"),
        (None, None) => return empty_archive(),
    };
    refusal!(
        OperationDenied,
        [noun, nearest],
        "The archive does not cover {noun} {value}. {nearest}. `cetcd archive status` lists the ranges of all timelines.",
        "归档未覆盖{noun} {value}。{nearest}。`cetcd archive status` 可列出所有时间线的范围。"
    )
}

pub fn ambiguous_revision(revision: i64, timelines: &[String]) -> Error {
    let list = timelines.join(", ");
    refusal!(
        OperationDenied,
        "Revision {revision} is ambiguous, because several timelines have it: {list}. Choose one with --timeline, or restore to a time.",
        "修订版本 {revision} 有歧义，多条时间线都包含它：{list}。请用 --timeline 选择其中一条，或改为按时间恢复。"
    )
}

pub fn unobserved_time(time: Timestamp, before: Point, after: Timestamp) -> Error {
    let Point { time: before, revision, .. } = before;
    refusal!(
        OperationDenied,
        "The archiver was not observing the cluster at {time}, so the writes around it have no times. The nearest usable times are {before} (revision {revision}) and {after}. You can also restore any revision between them.",
        "归档进程在 {time} 未能观测集群，因此其前后的写入没有时间记录。最近的可用时间为 {before}（修订版本 {revision}）和 {after}，也可以恢复到两者之间的任一修订版本。"
    )
}

pub fn ambiguous_time(time: Timestamp, one: i64, other: i64) -> Error {
    let (low, high) = (one.min(other), one.max(other));
    refusal!(
        OperationDenied,
        "The clock was set back, and showed about {time} more than once: at revision {low} and at revision {high}. Restore a revision instead.",
        "时钟曾被回拨，不止一次显示过 {time} 前后的时间：分别在修订版本 {low} 和 {high}。请改为按修订版本恢复。"
    )
}

pub fn version_missing(Need { version, after, until }: &Need) -> Error {
    let usable = until.unwrap_or(*after).revision;
    refusal!(
        OperationDenied,
        "This moment can be replayed only with etcd {version}, which is not installed and cannot be downloaded. On the server, run `cetcd versions add {version}` or import a bundle. On Kubernetes, add its image to the Helm chart's values. Revision {usable} can be restored without it.",
        "该时间点只能用 etcd {version} 重放，但该版本未安装且无法下载。请在服务器上运行 `cetcd versions add {version}` 或导入离线包；在 Kubernetes 上，请把它的镜像加入 Helm chart 的 values。恢复修订版本 {usable} 不需要该版本。"
    )
}
