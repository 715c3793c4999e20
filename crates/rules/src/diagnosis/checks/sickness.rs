//! Reports the recorded findings about sick members, of hosted and of attached clusters.

use cetcd_core::{
    Status,
    recorded::sickness::Topic,
    report::{
        condition::{self, Condition, ConditionKind},
        margin,
    },
};

use crate::diagnosis::finding::Finding;

/// Reports failed links, flapping members and members that accept no connections.
pub fn connected(status: &Status) -> Finding {
    Finding::exception(status.sickness.reason(|topic| !matches!(topic, Topic::Disk(_))))
}

/// Adds the members whose disks are far slower than their peers' to `DiskFast`, which the monitor derives from fixed limits.
pub fn add_slow_disks(conditions: &mut Vec<Condition>, status: &Status) {
    let is_disk = |topic| matches!(topic, Topic::Disk(_));
    let slow = status.sickness.findings.iter().filter(|sick| is_disk(sick.ailment.topic()));
    let Some(since) = slow.map(|sick| sick.since).min() else { return };

    let raised = margin::raised(conditions, ConditionKind::DiskFast).map(|raised| raised.reason.clone());
    let reason = status.sickness.reason(is_disk).and(raised.unwrap_or_default());
    conditions.retain(|one| one.kind != ConditionKind::DiskFast || (!one.holds && one.since <= since));
    condition::set(conditions, ConditionKind::DiskFast, false, reason, since);
}
