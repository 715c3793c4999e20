//! The texts of events, in English and in Chinese.

use cetcd_api::{Language, Text};
use cetcd_core::{
    Event,
    report::{
        condition::{ConditionKind, title_override},
        event::{
            AuthChange, AuthorityStep, DETAIL_PLANNED, DETAIL_REBOOT, DETAIL_SHUTDOWN, EventKind, RecoveryStep,
            RestoreStep,
        },
        reason::capitalized,
        task_title,
    },
};

use crate::handlers::state_words::localized_state_name;

/// Describes the event. `{member}` stands for the member's name, `{}` for the event's subject, and `{since}` for its start.
pub(super) fn message(language: Language, event: &Event, member: &str) -> String {
    let sentence = language.select(message_template(event));
    let about = match event.kind {
        EventKind::ConditionRaised | EventKind::ConditionCleared => title_override(&event.reason)
            .map_or_else(|| describe_condition(language, &event.detail), |title| language.select(title)),
        EventKind::TaskBegun | EventKind::TaskDone | EventKind::TaskFailed => {
            language.select(task_title::for_task_type(&event.detail))
        }
        EventKind::StatusChanged => &describe_state_change(language, &event.detail),
        _ => &event.detail,
    };
    let since = event.since.map(|since| format!("{since:.0}")).unwrap_or_default();
    let repeats = event.times.map(|times| {
        language
            .select(Text::new(" This happened {times} times since {since}.", "自 {since} 起共发生 {times} 次。"))
            .replace("{times}", &times.to_string())
    });

    let text = sentence.to_owned() + &repeats.unwrap_or_default();
    let text = text.replace("{since}", &since).replace("{member}", member).replace("{}", about);
    if event.kind == EventKind::ConditionRaised { capitalized(&text) } else { text }
}

fn message_template(event: &Event) -> Text<&'static str> {
    let detail = event.detail.as_str();
    match event.kind {
        EventKind::TaskBegun => Text::new("Task started: {}.", "任务已开始：{}。"),
        EventKind::TaskDone => Text::new("Task finished: {}.", "任务已完成：{}。"),
        EventKind::TaskFailed => Text::new("Task failed: {}.", "任务失败：{}。"),
        EventKind::StatusChanged => Text::new("Status changed: {}.", "状态变更：{}。"),
        EventKind::ConditionRaised => Text::new("{}.", "{}。"),
        EventKind::ConditionCleared => match condition_named(detail) {
            Some(ConditionKind::Managed) => Text::new("Resumed automatic repair.", "已恢复自动修复。"),
            Some(ConditionKind::Quorum) => Text::new("The cluster has quorum again.", "集群已恢复法定人数。"),
            Some(ConditionKind::MembersHealthy) => Text::new("All members are healthy again.", "所有成员已恢复健康。"),
            _ => Text::new("Resolved: {}.", "问题已解决：{}。"),
        },
        EventKind::MemberServing => Text::new("{member} is healthy.", "{member} 已提供服务。"),
        EventKind::MemberDown if detail == DETAIL_PLANNED => {
            Text::new("{member} was taken out of service for a planned operation.", "{member} 因计划内的操作暂停服务。")
        }
        EventKind::MemberDown if detail == DETAIL_REBOOT => {
            Text::new("{member} stopped because its host restarted.", "{member} 因主机重启而停止。")
        }
        EventKind::MemberDown if detail == DETAIL_SHUTDOWN => {
            Text::new("{member} was stopped by `cetcd shutdown`.", "{member} 已由 `cetcd shutdown` 停止。")
        }
        EventKind::MemberDown => Text::new("{member} is down.", "{member} 停止提供服务。"),
        EventKind::MemberRestarted if detail.is_empty() => {
            Text::new("{member} was restarted.", "已重新启动 {member}。")
        }
        EventKind::MemberRestarted => Text::new("Members {} were restarted.", "已重新启动成员 {}。"),
        EventKind::MemberEnded if detail.is_empty() => Text::new("{member} was stopped.", "已停止 {member}。"),
        EventKind::MemberEnded => {
            Text::new("{member} was stopped and will be rolled back to {}.", "已停止 {member}，将回退到 {}。")
        }
        EventKind::MemberRolled => {
            Text::new("{member} was stopped for a rolling restart.", "已停止 {member}，进行滚动重启。")
        }
        EventKind::MemberUpgraded => {
            Text::new("{member} was stopped to change its etcd version: {}.", "已停止 {member}，将以新版本启动：{}。")
        }
        EventKind::DatabaseTransferred => Text::new(
            "{member} fell behind during its restart and was sent the whole database, which can stall clients. With \
             etcd 3.6 or later, a higher `snapshot-catchup-entries` option can avoid this, but uses more memory.",
            "{member} 在重启期间落后过多，因此接收了整个数据库，这可能使客户端短暂停顿。\
             在 etcd 3.6 及更高版本上，调高 `snapshot-catchup-entries` 选项可以避免这种情况，但会占用更多内存。",
        ),
        EventKind::MemberAdded => Text::new("{member} was added to the cluster.", "已将 {member} 加入集群。"),
        EventKind::MemberJoined => {
            Text::new("{member} was started and is catching up.", "已启动 {member}，正在追赶数据。")
        }
        EventKind::MemberPromoted => Text::new(
            "{member} has caught up and was promoted to a voting member.",
            "{member} 已追上数据并获得投票权。",
        ),
        EventKind::MemberRemoved if !detail.is_empty() => Text::new(
            "The member {}, which cetcd does not run, was removed from the cluster.",
            "已将不由 cetcd 运行的成员 {} 移出集群。",
        ),
        EventKind::PeerUrlPutBack => {
            Text::new("The peer URL of {member} was reset to {}.", "已将 {member} 的 peer URL 恢复为 {}。")
        }
        EventKind::MemberRemoved => Text::new("{member} was removed from the cluster.", "已将 {member} 移出集群。"),
        EventKind::MemberReplaced if detail.is_empty() => Text::new(
            "The data of {member} was quarantined. It will rejoin as a new member.",
            "已隔离 {member} 的数据，将重新加入集群。",
        ),
        EventKind::MemberReplaced => Text::new(
            "The data of members {} was quarantined. They will rejoin as new members.",
            "已隔离成员 {} 的数据，将重新加入集群。",
        ),
        EventKind::MemberMoving => Text::new(
            "{member} is being replaced by a member with a new volume.",
            "正在用使用新存储卷的成员替换 {member}。",
        ),
        EventKind::AddressChanged => Text::new("The address of a Service changed.", "Service 的地址已变更。"),
        EventKind::QuarantineFreed => Text::new("The quarantined data {} was deleted.", "已删除隔离数据 {}。"),
        EventKind::ClusterStarted => Text::new("The initial members were started: {}.", "已启动首批成员：{}。"),
        EventKind::ClusterFormed => Text::new("The cluster has formed with ID {}.", "集群已形成，ID 为 {}。"),
        EventKind::LeaderMoved => Text::new("Leadership was transferred: {}.", "已移交 Leader：{}。"),
        EventKind::LeaderChanged => Text::new("{member} is the new leader ({}).", "Leader 变更为 {member}：{}。"),
        EventKind::HighLatency if event.since.is_some() => {
            Text::new("Latency was high from {since} until this time.", "自 {since} 起至此时，延迟一直偏高。")
        }
        EventKind::HighLatency => Text::new("Latency has been high since this time.", "自此时起，延迟持续偏高。"),
        EventKind::EndpointChanged if detail.is_empty() => {
            Text::new("The endpoint stopped routing connections to members.", "访问地址不再转发连接。")
        }
        EventKind::EndpointChanged => {
            Text::new("The endpoint now routes connections to {}.", "访问地址将连接转发到 {}。")
        }
        EventKind::ConnectionsEnded => Text::new(
            "Existing connections were closed because a certificate was revoked or other access was narrowed. Clients will reconnect.",
            "因吊销证书或收回其他权限，已断开此前建立的连接，客户端会重新连接。",
        ),
        EventKind::VersionInstalled => Text::new("Installed etcd {}.", "已安装 etcd {}。"),
        EventKind::MonitoringStarted => {
            Text::new("Metrics are now collected from all members.", "已开始读取各成员的监控指标。")
        }
        EventKind::AuthChanged => match AuthChange::named(detail) {
            Some(AuthChange::On) => Text::new("Authentication was turned on.", "已开启认证。"),
            Some(AuthChange::Off) => Text::new("Authentication was turned off.", "已关闭认证。"),
            _ => Text::new("The root password was changed.", "已修改 root 的密码。"),
        },
        EventKind::CertificatesIssued => Text::new("Certificates were issued.", "已签发证书。"),
        EventKind::CertificatesDelivered => {
            Text::new("New certificates were deployed to these members: {}.", "成员 {} 已更换证书。")
        }
        EventKind::AuthorityChanged => match AuthorityStep::named(detail) {
            Some(AuthorityStep::Introduced) => Text::new(
                "A new CA certificate was added. All members will be set up to trust it.",
                "已加入新的 CA 证书，各成员将信任它。",
            ),
            Some(AuthorityStep::PeersIntroduced) => Text::new(
                "A separate CA was created for peer traffic, so that a client cannot impersonate a member. Each member \
                 will be restarted twice.",
                "将为成员之间的通信启用独立的 CA，客户端证书不能再冒充成员。每个成员会重启两次。",
            ),
            Some(AuthorityStep::Overlap) => Text::new(
                "The new CA is now active, and the old credentials are still valid. Give clients the new ones, and \
                 restart clients that load credentials only at startup.",
                "新 CA 已启用，旧凭证仍然有效。请向客户端分发新凭证，并重启只在启动时读取凭证的客户端。",
            ),
            Some(AuthorityStep::Withdrawn) => {
                Text::new("The old CA no longer issues certificates.", "旧 CA 已停止签发。")
            }
            _ => Text::new("An old client CA or peer CA was removed.", "旧的客户端 CA 或 peer CA 已移除。"),
        },
        EventKind::Compacted => Text::new("History was compacted to free space.", "已压缩历史版本以释放空间。"),
        EventKind::Defragmented => Text::new("{member} was defragmented.", "已对 {member} 整理碎片。"),
        EventKind::UpkeepStopped => Text::new(
            "The automatic defragmentation stopped until the next maintenance window.",
            "自动碎片整理已中止，将在下一个维护时段重试。",
        ),
        EventKind::AlarmDisarmed => Text::new("The {} alarm was disarmed.", "已解除告警 {}。"),
        EventKind::BackupTaken => Text::new("The snapshot {} was saved.", "快照 {} 已保存。"),
        EventKind::BackupFailed => Text::new("The snapshot {} could not be taken.", "快照 {} 创建失败。"),
        EventKind::BackupKept => Text::new("The snapshot {} could not be deleted.", "快照 {} 删除失败。"),
        EventKind::BackupMissing => Text::new("The snapshot {} is missing from the storage.", "存储中找不到快照 {}。"),
        EventKind::BackupFound => Text::new("The snapshot {} was found again.", "已重新找到快照 {}。"),
        EventKind::BackupsThinned => Text::new(
            "The policy {} is deleting snapshots early to make room for a new one.",
            "策略 {} 正在提前删除部分快照，以便为新快照腾出空间。",
        ),
        EventKind::BackupRemoved => Text::new("The snapshot {} was deleted.", "快照 {} 已删除。"),
        EventKind::KeysDropped => Text::new("The number of keys fell sharply.", "键的数量骤减。"),
        EventKind::DrillPassed => Text::new("The snapshot {} passed its restore test.", "快照 {} 已通过恢复测试。"),
        EventKind::DrillFailed => Text::new("The snapshot {} failed its restore test.", "快照 {} 未通过恢复测试。"),
        EventKind::Recovery => match RecoveryStep::named(detail) {
            Some(RecoveryStep::Begun) => Text::new(
                "Forced recovery started. The cluster will restart from the data of {member}.",
                "强制恢复已开始，集群将以 {member} 的数据重新启动。",
            ),
            Some(RecoveryStep::FromArchive) => {
                Text::new("The automatic recovery is restoring the archive.", "自动恢复正在从归档恢复数据。")
            }
            Some(RecoveryStep::Quarantined) => {
                Text::new("The data of the other members was quarantined.", "已隔离其他成员的数据。")
            }
            Some(RecoveryStep::Forced) => {
                Text::new("{member} was started as a single-member cluster.", "已以单成员集群启动 {member}。")
            }
            Some(RecoveryStep::Done) => Text::new(
                "The cluster has recovered. The other members will rejoin as new members.",
                "集群已恢复，其他成员将重新加入。",
            ),
            _ => Text::new("The recovery stopped without forcing a new cluster.", "恢复已结束，未强制创建新集群。"),
        },
        EventKind::Restore => match RestoreStep::named(detail) {
            Some(RestoreStep::Begun) => Text::new(
                "The restore started. Clients cannot connect until it finishes.",
                "恢复开始，访问地址已关闭。",
            ),
            Some(RestoreStep::ReplacedKept) => Text::new(
                "The data to be replaced was backed up, if a backup was possible.",
                "已备份将被替换的数据（如可备份）。",
            ),
            Some(RestoreStep::Data) => {
                Text::new("The members' data was restored from the snapshot.", "成员的数据已由快照生成。")
            }
            _ => Text::new("The restored data was verified against the snapshot.", "已核对数据与快照一致。"),
        },
    }
}

/// Describes the problem that a failing condition indicates.
fn describe_condition(language: Language, name: &str) -> &str {
    condition_named(name).map_or(name, |kind| language.select(kind.trouble()))
}

fn condition_named(name: &str) -> Option<ConditionKind> {
    ConditionKind::ALL.into_iter().find(|kind| kind.as_str() == name)
}

/// Translates the two states of `before → after`.
fn describe_state_change(language: Language, detail: &str) -> String {
    detail.split(" → ").map(|name| language.select(localized_state_name(name))).collect::<Vec<_>>().join(" → ")
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn every_event_has_a_sentence_in_both_languages_and_no_gap_is_left_in_it() {
        for kind in EventKind::ALL {
            for (detail, member) in [("", "m"), ("x", "m")] {
                let event = Event::new(*kind, Timestamp::UNIX_EPOCH).detail(detail);
                let Text { en, zh } = Text::from_fn(|language| message(language, &event, member));
                assert!(!en.contains('{') && !zh.contains('{') && en != zh, "{en} {zh}");
                assert!(en.ends_with('.') && zh.ends_with('。'), "{en} {zh}");
            }
        }
    }

    #[test]
    fn messages_use_titles_instead_of_identifiers() {
        for (kind, detail, expected) in [
            (EventKind::TaskDone, "restore_remote_snapshot", "Task finished: Restore snapshot."),
            (EventKind::TaskBegun, "unknown_type", "Task started: unknown_type."),
            (EventKind::StatusChanged, "running → not_serving", "Status changed: running → not serving."),
            (EventKind::StatusChanged, "abnormal → running", "Status changed: not healthy → running."),
            (EventKind::ConditionRaised, "Quorum", "The cluster has lost quorum."),
            (EventKind::ConditionCleared, "Managed", "Resumed automatic repair."),
            (EventKind::ConditionCleared, "DiskFast", "Resolved: disk latency is high."),
        ] {
            let event = Event::new(kind, Timestamp::UNIX_EPOCH).detail(detail);
            assert_eq!(message(Language::En, &event, ""), expected);
        }
    }

    #[test]
    fn states_are_translated() {
        assert_eq!(describe_state_change(Language::Zh, "running → degraded"), "运行中 → 部分故障");
    }

    #[test]
    fn every_condition_has_words_in_both_languages() {
        for kind in ConditionKind::ALL.map(ConditionKind::as_str) {
            assert_ne!(describe_condition(Language::En, kind), kind);
            assert_ne!(describe_condition(Language::En, kind), describe_condition(Language::Zh, kind));
        }
    }
}
