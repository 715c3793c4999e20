//! The conditions of a hibernated instance.

use cetcd_core::{
    Status,
    base::{
        clock::is_over,
        presence::{Doubt, Presence},
    },
    observed::{Observed, ObservedMember},
    report::{
        condition::{self, Condition, ConditionKind},
        reason::{Fact, Reason},
    },
};
use jiff::{SignedDuration, Timestamp};

/// How long backups and Prometheus get to catch up after a wake.
const CATCH_UP: SignedDuration = SignedDuration::from_mins(10);

/// Replaces the recorded conditions about running members while none is expected to run.
pub fn set_conditions(next: &mut Status, observed: &Observed, now: Timestamp) {
    let kind = ConditionKind::HibernatedDataPresent;
    if !next.expects_no_service() {
        next.conditions.retain(|condition| condition.kind != kind);
        return;
    }
    next.conditions.retain(|condition| applies(condition.kind));
    let lost = observed.members.iter().filter(|member| member.data.is_absent());
    let lost: Reason = lost.map(|member| Fact::HibernatedDataMissing { ordinal: member.ordinal }).collect();
    let is_unconfirmed = |member: &ObservedMember| member.data == Presence::Unknown(Doubt::Unconfirmed);
    if lost.is_empty() && observed.members.iter().any(is_unconfirmed) {
        // The data was not found, so the condition must not hold. It fails once that is confirmed.
        next.conditions.retain(|condition| condition.kind != kind || !condition.holds);
    } else {
        condition::set(&mut next.conditions, kind, lost.is_empty(), lost, now);
    }
}

/// Removes the conditions that are meaningless during a hibernation, or that fail only because one has just ended.
pub fn excuse(conditions: &mut Vec<Condition>, status: &Status, now: Timestamp) {
    if status.expects_no_service() {
        // `MembersObserved` is not recorded then. It is only added to report that the whole status is out of date.
        conditions.retain(|condition| applies(condition.kind) || condition.kind == ConditionKind::MembersObserved);
    } else if status.hibernation.is_some() || status.woken_at.is_some_and(|at| !is_over(at, CATCH_UP, now)) {
        let lags = |kind| matches!(kind, ConditionKind::BackupsRecent | ConditionKind::MonitoringServed);
        conditions.retain(|condition| condition.holds || !lags(condition.kind));
    }
}

/// Whether a condition has a meaning without running members.
pub fn applies(kind: ConditionKind) -> bool {
    use ConditionKind as Kind;
    let of_data = [Kind::HibernatedDataPresent, Kind::DataReadable, Kind::QuarantineSettled];
    let of_objects = [Kind::NamespaceKept, Kind::ClaimsKept];
    let of_backups = [Kind::BackupsPresent, Kind::BackupsRemoved, Kind::BackupsProved, Kind::BackupCredentialsValid];
    let of_certificates = [
        Kind::CertificatesFresh,
        Kind::ClientCertificatesValid,
        Kind::ApiCertificateValid,
        Kind::ClientCaValid,
        Kind::StoreCertificatesValid,
    ];
    let others = [Kind::Reconciled, Kind::Managed, Kind::LeaseRuns];
    [&of_data[..], &of_objects, &of_backups, &of_certificates, &others].iter().any(|kinds| kinds.contains(&kind))
}
