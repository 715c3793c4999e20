//! The texts of events, in English and in Chinese.

use cetcd_api::{Language, Text, text};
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

/// Describes the event. `member` is the name of its member.
pub(super) fn message(language: Language, event: &Event, member: &str) -> String {
    let about = match event.kind {
        EventKind::ConditionRaised | EventKind::ConditionCleared => title_override(&event.reason)
            .map_or_else(|| describe_condition(language, &event.detail), |title| language.select(title)),
        EventKind::TaskBegun | EventKind::TaskDone | EventKind::TaskFailed => {
            language.select(task_title::for_task_type(&event.detail))
        }
        EventKind::StatusChanged => &describe_state_change(language, &event.detail),
        _ => &event.detail,
    };
    let since = event.since.map_or_default(|since| format!("{since:.0}"));
    let repeats = event
        .times
        .map(|times| text!("This happened {times} times since {since}.", "自 {since} 起共发生 {times} 次。"));

    let text = language.select(repeats.into_iter().fold(sentence(event, member, about, &since), Text::followed_by));
    if event.kind == EventKind::ConditionRaised { capitalized(&text) } else { text }
}

/// `about` is the event's subject, and `since` its start.
fn sentence(event: &Event, member: &str, about: &str, since: &str) -> Text {
    let detail = event.detail.as_str();
    match event.kind {
        EventKind::TaskBegun => text!("Task started: {about}.", "任务已开始：{about}。"),
        EventKind::TaskDone => text!("Task finished: {about}.", "任务已完成：{about}。"),
        EventKind::TaskFailed => text!("Task failed: {about}.", "任务失败：{about}。"),
        EventKind::StatusChanged => text!("Status changed: {about}.", "状态变更：{about}。"),
        EventKind::ConditionRaised => text!("{about}.", "{about}。"),
        EventKind::ConditionCleared => match condition_named(detail) {
            Some(ConditionKind::Managed) => text!("Resumed automatic repair.", "已恢复自动修复。"),
            Some(ConditionKind::Quorum) => text!("The cluster has quorum again.", "集群已恢复法定人数。"),
            Some(ConditionKind::MembersHealthy) => text!("All members are healthy again.", "所有成员已恢复健康。"),
            _ => text!("Resolved: {about}.", "问题已解决：{about}。"),
        },
        EventKind::MemberServing => text!("{member} is healthy.", "{member} 已提供服务。"),
        EventKind::MemberDown if detail == DETAIL_PLANNED => {
            text!("{member} was taken out of service for a planned operation.", "{member} 因计划内的操作暂停服务。")
        }
        EventKind::MemberDown if detail == DETAIL_REBOOT => {
            text!("{member} stopped because its host restarted.", "{member} 因主机重启而停止。")
        }
        EventKind::MemberDown if detail == DETAIL_SHUTDOWN => {
            text!("{member} was stopped by `cetcd shutdown`.", "{member} 已由 `cetcd shutdown` 停止。")
        }
        EventKind::MemberDown => text!("{member} is down.", "{member} 停止提供服务。"),
        EventKind::MemberRestarted if detail.is_empty() => {
            text!("{member} was restarted.", "已重新启动 {member}。")
        }
        EventKind::MemberRestarted => text!("Members {about} were restarted.", "已重新启动成员 {about}。"),
        EventKind::MemberEnded if detail.is_empty() => text!("{member} was stopped.", "已停止 {member}。"),
        EventKind::MemberEnded => {
            text!("{member} was stopped and will be rolled back to {about}.", "已停止 {member}，将回退到 {about}。")
        }
        EventKind::MemberRolled => {
            text!("{member} was stopped for a rolling restart.", "已停止 {member}，进行滚动重启。")
        }
        EventKind::MemberUpgraded => {
            text!(
                "{member} was stopped to change its etcd version: {about}.",
                "已停止 {member}，将以新版本启动：{about}。"
            )
        }
        EventKind::DatabaseTransferred => text!(
            "{member} fell behind during its restart and was sent the whole database, which can stall clients. With \
             etcd 3.6 or later, a higher `snapshot-catchup-entries` option can avoid this, but uses more memory.",
            "{member} 在重启期间落后过多，因此接收了整个数据库，这可能使客户端短暂停顿。\
             在 etcd 3.6 及更高版本上，调高 `snapshot-catchup-entries` 选项可以避免这种情况，但会占用更多内存。",
        ),
        EventKind::MemberAdded => text!("{member} was added to the cluster.", "已将 {member} 加入集群。"),
        EventKind::MemberJoined => {
            text!("{member} was started and is catching up.", "已启动 {member}，正在追赶数据。")
        }
        EventKind::MemberPromoted => {
            text!("{member} has caught up and was promoted to a voting member.", "{member} 已追上数据并获得投票权。",)
        }
        EventKind::MemberRemoved if !detail.is_empty() => text!(
            "The member {about}, which cetcd does not run, was removed from the cluster.",
            "已将不由 cetcd 运行的成员 {about} 移出集群。",
        ),
        EventKind::PeerUrlPutBack => {
            text!("The peer URL of {member} was reset to {about}.", "已将 {member} 的 peer URL 恢复为 {about}。")
        }
        EventKind::MemberRemoved => text!("{member} was removed from the cluster.", "已将 {member} 移出集群。"),
        EventKind::MemberReplaced if detail.is_empty() => text!(
            "The data of {member} was quarantined. It will rejoin as a new member.",
            "已隔离 {member} 的数据，将重新加入集群。",
        ),
        EventKind::MemberReplaced => text!(
            "The data of members {about} was quarantined. They will rejoin as new members.",
            "已隔离成员 {about} 的数据，将重新加入集群。",
        ),
        EventKind::MemberMoving => text!(
            "{member} is being replaced by a member with a new volume.",
            "正在用使用新存储卷的成员替换 {member}。",
        ),
        EventKind::AddressChanged => text!("The address of a Service changed.", "Service 的地址已变更。"),
        EventKind::QuarantineFreed => text!("The quarantined data {about} was deleted.", "已删除隔离数据 {about}。"),
        EventKind::ClusterStarted => text!("The initial members were started: {about}.", "已启动首批成员：{about}。"),
        EventKind::ClusterFormed => text!("The cluster has formed with ID {about}.", "集群已形成，ID 为 {about}。"),
        EventKind::LeaderMoved => text!("Leadership was transferred: {about}.", "已移交 Leader：{about}。"),
        EventKind::LeaderChanged => text!("{member} is the new leader ({about}).", "Leader 变更为 {member}：{about}。"),
        EventKind::HighLatency if event.since.is_some() => {
            text!("Latency was high from {since} until this time.", "自 {since} 起至此时，延迟一直偏高。")
        }
        EventKind::HighLatency => text!("Latency has been high since this time.", "自此时起，延迟持续偏高。"),
        EventKind::EndpointChanged if detail.is_empty() => {
            text!("The endpoint stopped routing connections to members.", "访问地址不再转发连接。")
        }
        EventKind::EndpointChanged => {
            text!("The endpoint now routes connections to {about}.", "访问地址将连接转发到 {about}。")
        }
        EventKind::ConnectionsEnded => text!(
            "Existing connections were closed because a certificate was revoked or other access was narrowed. Clients will reconnect.",
            "因吊销证书或收回其他权限，已断开此前建立的连接，客户端会重新连接。",
        ),
        EventKind::VersionInstalled => text!("Installed etcd {about}.", "已安装 etcd {about}。"),
        EventKind::MonitoringStarted => {
            text!("Metrics are now collected from all members.", "已开始读取各成员的监控指标。")
        }
        EventKind::AuthChanged => match AuthChange::named(detail) {
            Some(AuthChange::On) => text!("Authentication was turned on.", "已开启认证。"),
            Some(AuthChange::Off) => text!("Authentication was turned off.", "已关闭认证。"),
            _ => text!("The root password was changed.", "已修改 root 的密码。"),
        },
        EventKind::CertificatesIssued => text!("Certificates were issued.", "已签发证书。"),
        EventKind::CertificatesDelivered => {
            text!("New certificates were deployed to these members: {about}.", "成员 {about} 已更换证书。")
        }
        EventKind::AuthorityChanged => match AuthorityStep::named(detail) {
            Some(AuthorityStep::Introduced) => text!(
                "A new CA certificate was added. All members will be set up to trust it.",
                "已加入新的 CA 证书，各成员将信任它。",
            ),
            Some(AuthorityStep::PeersIntroduced) => text!(
                "A separate CA was created for peer traffic, so that a client cannot impersonate a member. Each member \
                 will be restarted twice.",
                "将为成员之间的通信启用独立的 CA，客户端证书不能再冒充成员。每个成员会重启两次。",
            ),
            Some(AuthorityStep::Overlap) => text!(
                "The new CA is now active, and the old credentials are still valid. Give clients the new ones, and \
                 restart clients that load credentials only at startup.",
                "新 CA 已启用，旧凭证仍然有效。请向客户端分发新凭证，并重启只在启动时读取凭证的客户端。",
            ),
            Some(AuthorityStep::Withdrawn) => {
                text!("The old CA no longer issues certificates.", "旧 CA 已停止签发。")
            }
            _ => text!("An old client CA or peer CA was removed.", "旧的客户端 CA 或 peer CA 已移除。"),
        },
        EventKind::Compacted => text!("History was compacted to free space.", "已压缩历史版本以释放空间。"),
        EventKind::Defragmented => text!("{member} was defragmented.", "已对 {member} 整理碎片。"),
        EventKind::UpkeepStopped => text!(
            "The automatic defragmentation stopped until the next maintenance window.",
            "自动碎片整理已中止，将在下一个维护时段重试。",
        ),
        EventKind::AlarmDisarmed => text!("The {about} alarm was disarmed.", "已解除告警 {about}。"),
        EventKind::BackupTaken => text!("The snapshot {about} was saved.", "快照 {about} 已保存。"),
        EventKind::BackupFailed => text!("The snapshot {about} could not be taken.", "快照 {about} 创建失败。"),
        EventKind::BackupKept => text!("The snapshot {about} could not be deleted.", "快照 {about} 删除失败。"),
        EventKind::BackupMissing => {
            text!("The snapshot {about} is missing from the storage.", "存储中找不到快照 {about}。")
        }
        EventKind::BackupFound => text!("The snapshot {about} was found again.", "已重新找到快照 {about}。"),
        EventKind::BackupsThinned => text!(
            "The policy {about} is deleting snapshots early to make room for a new one.",
            "策略 {about} 正在提前删除部分快照，以便为新快照腾出空间。",
        ),
        EventKind::BackupRemoved => text!("The snapshot {about} was deleted.", "快照 {about} 已删除。"),
        EventKind::KeysDropped => text!("The number of keys fell sharply.", "键的数量骤减。"),
        EventKind::DrillPassed => {
            text!("The snapshot {about} passed its restore test.", "快照 {about} 已通过恢复测试。")
        }
        EventKind::DrillFailed => {
            text!("The snapshot {about} failed its restore test.", "快照 {about} 未通过恢复测试。")
        }
        EventKind::Recovery => match RecoveryStep::named(detail) {
            Some(RecoveryStep::Begun) => text!(
                "Forced recovery started. The cluster will restart from the data of {member}.",
                "强制恢复已开始，集群将以 {member} 的数据重新启动。",
            ),
            Some(RecoveryStep::FromArchive) => {
                text!("The automatic recovery is restoring the archive.", "自动恢复正在从归档恢复数据。")
            }
            Some(RecoveryStep::Quarantined) => {
                text!("The data of the other members was quarantined.", "已隔离其他成员的数据。")
            }
            Some(RecoveryStep::Forced) => {
                text!("{member} was started as a single-member cluster.", "已以单成员集群启动 {member}。")
            }
            Some(RecoveryStep::Done) => text!(
                "The cluster has recovered. The other members will rejoin as new members.",
                "集群已恢复，其他成员将重新加入。",
            ),
            _ => text!("The recovery stopped without forcing a new cluster.", "恢复已结束，未强制创建新集群。"),
        },
        EventKind::Restore => match RestoreStep::named(detail) {
            Some(RestoreStep::Begun) => {
                text!("The restore started. Clients cannot connect until it finishes.", "恢复开始，访问地址已关闭。",)
            }
            Some(RestoreStep::ReplacedKept) => text!(
                "The data to be replaced was backed up, if a backup was possible.",
                "已备份将被替换的数据（如可备份）。",
            ),
            Some(RestoreStep::Data) => {
                text!("The members' data was restored from the snapshot.", "成员的数据已由快照生成。")
            }
            _ => text!("The restored data was verified against the snapshot.", "已核对数据与快照一致。"),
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
