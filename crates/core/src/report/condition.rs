//! Conditions: what is true of an instance now, why, and since when.

mod external;
mod kind;

use cetcd_text::Text;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, de::IgnoredAny};

pub use self::kind::{ConditionKind, Trait};
use crate::{
    InstanceId,
    report::reason::{Fact, Reason},
};

/// How urgent a failing condition is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// For information. Nothing is affected.
    Info,
    /// Somebody should look at it during working hours.
    Warning,
    /// Clients are affected, or will be soon.
    Critical,
}

impl Severity {
    /// Its name in alerting systems.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// One condition. For every kind, `holds` is true in the good state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// What it is about.
    pub kind: ConditionKind,
    /// Whether the good state holds.
    pub holds: bool,
    /// The reason, with its evidence. It may be empty.
    #[serde(flatten)]
    pub reason: Reason,
    /// When `holds` last changed.
    pub since: Timestamp,
    /// Its severity, if that depends on more than the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grade: Option<Severity>,
    /// Its severity when an event last reported it as failing. `None` once an event has reported its recovery.
    #[serde(rename = "told", default, skip_serializing_if = "Option::is_none")]
    pub reported: Option<Severity>,
}

impl Condition {
    /// A condition that no event has reported.
    pub fn new(kind: ConditionKind, holds: bool, reason: impl Into<Reason>, since: Timestamp) -> Self {
        Self { kind, holds, reason: reason.into(), since, grade: None, reported: None }
    }

    /// Its severity when it fails.
    pub fn severity(&self) -> Severity {
        if self.is_planned() {
            return Severity::Info;
        }
        self.grade.unwrap_or_else(|| self.kind.severity())
    }

    /// Splits a failing condition into its title, in English and in Chinese, and the cause to show below it.
    pub fn title_and_cause(&self) -> (Text, Reason) {
        match self.reason.facts() {
            [count @ (Fact::OneMemberDown { .. } | Fact::MembersDown { .. }), causes @ ..] => {
                (Text::new(count.english(), count.chinese()), causes.iter().cloned().collect())
            }
            _ => (title_override(&self.reason).unwrap_or(self.kind.trouble()).map(str::to_owned), self.reason.clone()),
        }
    }
}

/// The title of a failing condition whose reason contradicts the usual title of its kind, in English and in Chinese.
pub fn title_override(reason: &Reason) -> Option<Text<&'static str>> {
    match reason.facts().first()? {
        Fact::Electing { .. } => Some(Text::new("the cluster is electing a leader", "集群正在选举 Leader")),
        Fact::LeaderIsSlow { .. } | Fact::MembersAreSlow { .. } => {
            Some(Text::new("the cluster is not responding in time", "集群未能及时响应"))
        }
        Fact::RespondsSlowly { .. } | Fact::KeepsMissingChecks { .. } => {
            Some(Text::new("a member responds slowly", "有成员响应缓慢"))
        }
        Fact::DisksBelowRecommended => {
            Some(Text::new("disk latency is above etcd's recommendation", "磁盘延迟高于 etcd 的建议值"))
        }
        Fact::DisksStalled { .. } => Some(Text::new("members are waiting for their disks", "成员正在等待磁盘响应")),
        Fact::DataOfOtherCluster | Fact::DataOfLaterCluster => {
            Some(Text::new("the members have the data of another cluster", "成员持有的是另一个集群的数据"))
        }
        Fact::ArchiveTestOverdue { .. } | Fact::ArchiveOnlyReadBack => {
            Some(Text::new("the WAL archive's restore test is overdue", "WAL 归档的恢复测试已逾期"))
        }
        Fact::LoginRefused | Fact::LoginWasRefused => {
            Some(Text::new("cetcd cannot log in to etcd", "cetcd 无法登录 etcd"))
        }
        Fact::PossibleClone { .. } => Some(Text::new("the service was moved or copied", "服务被迁移或复制过")),
        _ => planned_title(reason),
    }
}

/// The advice for a failing condition whose reason contradicts the usual advice of its kind, in English and in Chinese.
pub fn advice_override(reason: &Reason) -> Option<Text<&'static str>> {
    if awaits_upkeep(reason) {
        return Some(Text::new(
            "No action is needed. `cetcd settings ID` shows the maintenance window.",
            "无需处理。可用 `cetcd settings ID` 查看维护时段。",
        ));
    }
    if reason.facts().iter().any(|fact| matches!(fact, Fact::UpkeepBlocked { .. })) {
        return Some(Text::new(
            "Remove what blocks the automatic defragmentation. Or run `cetcd defrag ID` at a quiet time, because each member stops serving while it is defragmented.",
            "请排除阻碍自动整理的原因。也可以在业务低峰期执行 `cetcd defrag ID`，因为成员在整理期间无法提供服务。",
        ));
    }
    matches!(reason.facts().first()?, Fact::PossibleClone { .. }).then_some(Text::new(
        "The storage works, and new backups reach it. If this host is production and the old one is gone for good, run `cetcd store claim --all` on this host. On a test or a clone, do nothing.",
        "存储工作正常，新的备份也能写入。如果此主机是生产环境，且旧主机已永久停用，请在此主机上运行 `cetcd store claim --all`。如果这是测试环境或克隆，则无需任何操作。",
    ))
}

/// Whether the automatic defragmentation of an attached cluster is running or will run, so that the owner need not act.
pub fn awaits_upkeep(reason: &Reason) -> bool {
    reason.facts().iter().any(|fact| matches!(fact, Fact::UpkeepScheduled | Fact::UpkeepRunning))
}

/// Whether the condition is only a notice about the etcd version. Nearly every release has a known issue, so such a
/// notice does not count as a problem.
pub fn is_version_notice(condition: &Condition) -> bool {
    condition.kind == ConditionKind::VersionSupported && !condition.holds && condition.severity() == Severity::Info
}

/// Puts the instance's ID into the commands of an advice, so that they can be pasted.
pub fn insert_instance_id(advice: &str, id: &InstanceId) -> String {
    advice.replace(" ID", &format!(" {id}"))
}

/// Deserializes conditions. It skips kinds that only a newer release knows, because this one could not act on them.
///
/// # Errors
/// The input is not a list.
pub fn known<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Condition>, D::Error> {
    /// A condition, or one that only a newer release knows.
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Read {
        Known(Condition),
        Newer(IgnoredAny),
    }
    let all = Vec::<Read>::deserialize(deserializer)?;
    let known = |read| match read {
        Read::Known(condition) => Some(condition),
        Read::Newer(_) => None,
    };
    Ok(all.into_iter().filter_map(known).collect())
}

/// Sets the condition of this `kind`, and keeps `since` unless `holds` changes. Returns whether `holds` or the reason
/// changed.
pub fn set(
    conditions: &mut Vec<Condition>,
    kind: ConditionKind,
    holds: bool,
    reason: impl Into<Reason>,
    now: Timestamp,
) -> bool {
    let reason = reason.into();
    match conditions.iter_mut().find(|condition| condition.kind == kind) {
        Some(condition) if condition.holds == holds && condition.reason == reason => false,
        Some(condition) => {
            if condition.holds != holds {
                condition.since = now;
            }
            condition.holds = holds;
            condition.reason = reason;
            true
        }
        None => {
            conditions.push(Condition::new(kind, holds, reason, now));
            conditions.sort_by_key(|condition| condition.kind);
            true
        }
    }
}

/// Sets the current severity of a condition whose severity depends on more than its kind.
pub fn set_severity(conditions: &mut [Condition], kind: ConditionKind, grade: Option<Severity>) {
    if let Some(condition) = conditions.iter_mut().find(|condition| condition.kind == kind) {
        condition.grade = grade;
    }
}

/// Whether the reason of a failing condition is an election or a planned stop. Neither needs a person's attention.
pub fn is_transient(reason: &Reason) -> bool {
    matches!(reason.facts().first(), Some(Fact::Electing { .. })) || planned_title(reason).is_some()
}

impl Condition {
    /// Whether it fails only because of a planned stop.
    pub fn is_planned(&self) -> bool {
        !self.holds && planned_title(&self.reason).is_some()
    }

    /// Whether it fails for another reason than a planned stop.
    pub fn is_fault(&self) -> bool {
        !self.holds && !self.is_planned()
    }
}

/// The title of a planned stop in English and in Chinese, or `None` for any other reason.
fn planned_title(reason: &Reason) -> Option<Text<&'static str>> {
    Some(match reason.facts().first()? {
        Fact::StartsAfterReboot => Text::new("members are starting after a reboot", "主机重启后，成员正在启动"),
        Fact::StartsAfterShutdown => Text::new("members are starting after a shutdown", "关停之后，成员正在启动"),
        Fact::PlannedRestart { .. } | Fact::PodEvicted { .. } => {
            Text::new("a member is being restarted", "有成员正在重启")
        }
        Fact::PlannedReplacement { .. } => Text::new("a member is being replaced", "有成员正在替换"),
        Fact::PlannedDefragmentation { .. } => Text::new("a member is being defragmented", "有成员正在整理碎片"),
        Fact::BeingCreated => Text::new("the instance is being created", "实例正在创建"),
        Fact::BeingRestored => Text::new("the instance is being restored", "实例正在从快照恢复"),
        Fact::MemberJoins { .. } => Text::new("a member is joining", "有成员正在加入"),
        Fact::MemberLeaves { .. } => Text::new("a member is leaving", "有成员正在退出"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use cetcd_text::text;

    use super::*;

    #[test]
    fn a_condition_that_only_a_newer_release_knows_keeps_no_one_from_reading_the_others() {
        let old = Condition::new(ConditionKind::Quorum, true, "", Timestamp::UNIX_EPOCH);
        let mut newer = serde_json::to_value(&old).expect("plain data");
        newer["kind"] = "Unheard".into();
        let text = serde_json::json!([newer, old]).to_string();
        assert_eq!(known(&mut serde_json::Deserializer::from_str(&text)).expect("a list"), [old]);
    }

    #[test]
    fn the_title_counts_the_members_that_are_down() {
        let failing =
            |reason: Reason| Condition::new(ConditionKind::MembersHealthy, false, reason, Timestamp::UNIX_EPOCH);
        let cause = Reason::from(Fact::NoProcess { ordinal: 1 }).and(Fact::NoProcess { ordinal: 2 });
        let counted = Reason::from(Fact::MembersDown { down: 2, members: 3 }).and(cause.clone());
        let (title, shown) = failing(counted).title_and_cause();
        assert_eq!(title, text!("2 of 3 members are down", "3 个成员中有 2 个不可用"));
        assert_eq!(shown, cause);
        assert_eq!(failing(cause).title_and_cause().0, text!("a member is down", "有成员不可用"));
    }

    #[test]
    fn upkeep_that_will_run_needs_no_action() {
        for fact in [Fact::UpkeepScheduled, Fact::UpkeepRunning] {
            let advice = advice_override(&fact.into()).expect("an advice");
            assert!(advice.en.starts_with("No action is needed."), "{advice:?}");
        }
    }

    #[test]
    fn blocked_upkeep_gets_no_advice_to_turn_it_on() {
        let blocked = Fact::UpkeepBlocked { because: Fact::NoMaintenanceWindow.into() };
        let advice = advice_override(&blocked.into()).expect("an advice");
        assert!(advice.en.contains("cetcd defrag ID") && !advice.en.contains("--auto-defrag"), "{advice:?}");
    }

    #[test]
    fn since_moves_only_when_the_state_changes() {
        let at = |s| Timestamp::from_second(s).expect("small");
        let mut all = Vec::new();
        assert!(set(&mut all, ConditionKind::Quorum, true, "", at(1)));
        assert!(!set(&mut all, ConditionKind::Quorum, true, "", at(2)));
        assert!(set(&mut all, ConditionKind::Quorum, true, "3 of 3", at(3)));
        assert_eq!(all[0].since, at(1));
        assert!(set(&mut all, ConditionKind::Quorum, false, "1 of 3", at(4)));
        assert_eq!(all[0].since, at(4));
    }
}
