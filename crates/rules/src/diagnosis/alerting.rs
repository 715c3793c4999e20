//! Decides which failing conditions are worth a notification.

use cetcd_core::report::{
    condition::{Condition, ConditionKind, Severity, is_version_notice},
    reason::{Fact, Reason},
};
use jiff::{SignedDuration, Timestamp};

/// The maintenance window is daily, so a restart that is still pending after this long has missed two windows.
const REFRESH_OVERDUE: SignedDuration = SignedDuration::from_hours(48);

/// Whether the condition fails in a way that a person should be notified of. The status shows the other failures too.
pub fn is_alert(condition: &Condition, now: Timestamp) -> bool {
    match condition.kind {
        _ if !condition.is_fault() => false,
        ConditionKind::VersionSupported => !is_version_notice(condition) || needs_upgrade(&condition.reason),
        ConditionKind::MembersRefreshed => now.duration_since(condition.since) >= REFRESH_OVERDUE,
        ConditionKind::DiskFast | ConditionKind::OldConnectionsClosed => condition.severity() > Severity::Info,
        _ => true,
    }
}

fn needs_upgrade(issues: &Reason) -> bool {
    issues.facts().iter().any(|fact| match fact {
        Fact::VersionEndOfLife { .. } | Fact::VersionAuthBypass { .. } => true,
        Fact::InSource { because } => needs_upgrade(because),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use cetcd_core::EtcdVersion;

    use super::*;
    use crate::testing::at;

    const VERSION: EtcdVersion = EtcdVersion::new(3, 6, 0);

    #[test]
    fn version_alerts_only_if_it_needs_an_upgrade() {
        let rare = Fact::VersionRareBug { version: VERSION, fixed: VERSION, source: String::new() };
        let bug = Fact::VersionKnownBad { version: VERSION, fixed: VERSION, source: String::new() };
        let bypass =
            Fact::VersionAuthBypass { version: VERSION, id: String::new(), fixed: VERSION, source: String::new() };
        let unsupported = Fact::VersionEndOfLife { version: VERSION, source: String::new() };
        for (fact, severity, expected) in [
            (rare, Severity::Info, false),
            (bug.clone(), Severity::Info, false),
            (bug, Severity::Warning, true),
            (bypass, Severity::Info, true),
            (unsupported.clone(), Severity::Info, true),
            (Fact::InSource { because: unsupported.into() }, Severity::Info, true),
        ] {
            let mut condition = Condition::new(ConditionKind::VersionSupported, false, fact, at(0));
            condition.grade = Some(severity);
            assert_eq!(is_alert(&condition, at(60)), expected, "{condition:?}");
        }
    }

    #[test]
    fn pending_restart_alerts_only_once_it_is_overdue() {
        let pending = Condition::new(ConditionKind::MembersRefreshed, false, Fact::RestartsInWindow, at(0));
        assert_eq!([47, 48].map(|hours| is_alert(&pending, at(hours * 3600))), [false, true]);
    }
}
