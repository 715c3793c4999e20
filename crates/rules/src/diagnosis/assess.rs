//! Runs every check on one observation of a hosted cluster.

use cetcd_core::{
    Status,
    observed::{Observed, Process},
    recorded::lineage::detection::History,
    report::finding::{Finding, Verdict},
    report::{
        condition::{Condition, ConditionKind, Trait},
        margin,
        reason::Reason,
    },
};

use super::{
    causes::CAUSES,
    checks::{access, data, members, migration, objects, space, upkeep},
};
use crate::cluster::inputs::Inputs;

/// The input of every check.
#[derive(Debug, Clone, Copy)]
pub struct Evidence<'a> {
    /// The observation, and a status that already includes it. The conditions in that status are still the previous
    /// ones.
    pub inputs: Inputs<'a>,
    /// The status before the observation.
    pub before: &'a Status,
    /// Why the last action failed. Empty if it did not.
    pub failure: &'a Reason,
    /// The cluster's history, if it was checked.
    pub history: Option<&'a History>,
}

/// A check reads the evidence, and never the result of another check. Their order therefore does not matter.
#[derive(Clone, Copy)]
enum Check {
    /// It applies from the instance's creation.
    Always(fn(&Evidence<'_>) -> Finding),
    /// It needs a cluster, and gets its ID. The condition is unknown while a cluster is being created or restored.
    Formed(fn(&Evidence<'_>, u64) -> Finding),
}

const CHECKS: &[(ConditionKind, Check)] = &[
    (ConditionKind::MembersHealthy, Check::Always(members::check_healthy)),
    (ConditionKind::Quorum, Check::Formed(members::check_quorum)),
    (ConditionKind::MembersKnown, Check::Formed(members::check_known)),
    (ConditionKind::MembersObserved, Check::Formed(members::check_observed)),
    (ConditionKind::MembersConnected, Check::Always(members::check_connected)),
    (ConditionKind::ResourcesLimited, Check::Formed(members::check_resources_limited)),
    (ConditionKind::EndpointServing, Check::Formed(access::check_endpoint)),
    (ConditionKind::PublicAddressServing, Check::Formed(access::check_public_address)),
    (ConditionKind::ConnectionsLeft, Check::Formed(access::check_connections)),
    (ConditionKind::CertificatesFresh, Check::Always(access::check_certificates)),
    (ConditionKind::ClientCertificatesValid, Check::Always(access::check_client_certificates)),
    (ConditionKind::OldConnectionsClosed, Check::Always(access::check_old_connections)),
    (ConditionKind::ClientCaValid, Check::Always(access::check_client_ca)),
    (ConditionKind::AuthKept, Check::Always(access::check_auth_kept)),
    (ConditionKind::SpaceLeft, Check::Formed(space::check_space_left)),
    (ConditionKind::QuotaLeft, Check::Always(space::check_quota_left)),
    (ConditionKind::DiskWithinLimit, Check::Formed(space::check_disk_limit)),
    (ConditionKind::Fragmentation, Check::Formed(space::check_fragmentation)),
    (ConditionKind::HistoryBounded, Check::Always(space::check_history_bounded)),
    (ConditionKind::HistoryKept, Check::Always(data::check_history_kept)),
    (ConditionKind::DataConsistent, Check::Formed(data::check_consistent)),
    (ConditionKind::DataReadable, Check::Formed(data::check_readable)),
    (ConditionKind::QuarantineSettled, Check::Formed(data::check_quarantine_settled)),
    (ConditionKind::HibernatedDataPresent, Check::Always(data::check_hibernated_data)),
    (ConditionKind::V2DataAbsent, Check::Always(|evidence| data::check_v2_data_absent(evidence.inputs.status))),
    (ConditionKind::ClaimsKept, Check::Always(objects::check_claims)),
    (ConditionKind::NamespaceKept, Check::Always(objects::check_namespace)),
    (ConditionKind::VolumesExpanded, Check::Always(objects::check_volumes)),
    (ConditionKind::NodesSchedulable, Check::Always(objects::check_nodes)),
    (ConditionKind::Reconciled, Check::Always(|it| check_reconciled(it.inputs.status, it.failure))),
    (ConditionKind::Managed, Check::Always(upkeep::check_not_paused)),
    (ConditionKind::MembersRefreshed, Check::Always(upkeep::check_members_refreshed)),
    (ConditionKind::VersionSupported, Check::Always(upkeep::check_version)),
    (ConditionKind::LeaseRuns, Check::Always(upkeep::check_prepaid_period)),
    (ConditionKind::ClusterAccessible, Check::Always(migration::check_accessible)),
];

/// Returns the conditions to store.
pub fn conditions(evidence: &Evidence<'_>) -> Vec<Condition> {
    let Inputs { status, now, .. } = evidence.inputs;

    let mut conditions = status.conditions.clone();
    for (kind, finding) in findings(evidence) {
        finding.record(kind, &mut conditions, now);
    }

    conditions.retain(|one| !status.is_expected_down() || one.kind.has(Trait::Hibernated));
    conditions
}

/// Returns one finding for each check. A failing one names the cause that explains it, if [`CAUSES`] has such a cause.
pub fn findings(evidence: &Evidence<'_>) -> impl Iterator<Item = (ConditionKind, Finding)> {
    let status = evidence.inputs.status;
    CHECKS.iter().map(move |&(kind, check)| {
        let mut finding = match (check, status.cluster_id) {
            (Check::Always(check), _) => check(evidence),
            (Check::Formed(check), Some(cluster_id)) => check(evidence, cluster_id),
            (Check::Formed(_), None) => Verdict::Unknown.into(),
        };

        let passes = matches!(finding.verdict, Verdict::Holds(_) | Verdict::Clear);
        if passes && status.cluster_id.is_some() && !was_read(kind, evidence.inputs.observed) {
            finding = Verdict::Unconfirmed.into();
        }
        if finding.failure().is_none() && may_be_hidden(kind, &evidence.inputs) {
            finding = Verdict::Unknown.into();
        }

        if status.cluster_id.is_some()
            && let Verdict::Fails(symptoms) = &mut finding.verdict
            && let Some(cause) = CAUSES.iter().find_map(|entry| entry.reason_for(evidence, kind))
        {
            *symptoms = cause;
        }

        let mut of_source = status.migration.iter().flat_map(|progress| &progress.findings.warnings);
        match of_source.find(|warning| warning.kind == kind && !warning.holds) {
            Some(warning) => (kind, migration::add_source_warning(&finding, warning)),
            None => (kind, finding),
        }
    })
}

/// Checks that no step is failing. `failure` is the one that the last reconciliation showed, and may be empty during a
/// retry.
pub fn check_reconciled(status: &Status, failure: &Reason) -> Finding {
    Finding::from_problems(if failure.is_empty() { status.failures.describe() } else { failure.clone() })
}

/// Whether the observation has the input of this check. Without it, the check finds no problem and proves nothing.
fn was_read(kind: ConditionKind, observed: &Observed) -> bool {
    match kind {
        // The alarms are known whenever the member list is.
        ConditionKind::SpaceLeft | ConditionKind::DataConsistent | ConditionKind::MembersKnown => {
            observed.membership.is_some()
        }
        ConditionKind::QuotaLeft | ConditionKind::Fragmentation => {
            observed.members.iter().any(|member| member.serving().is_some())
        }
        ConditionKind::DiskWithinLimit
        | ConditionKind::DataReadable
        | ConditionKind::ResourcesLimited
        | ConditionKind::ConnectionsLeft => observed.unobserved.is_none(),
        _ => true,
    }
}

/// Whether the condition fails, and a member that could not be inspected may still have its cause.
fn may_be_hidden(kind: ConditionKind, inputs: &Inputs<'_>) -> bool {
    let needs_every_member = matches!(
        kind,
        ConditionKind::DiskWithinLimit
            | ConditionKind::DataReadable
            | ConditionKind::ResourcesLimited
            | ConditionKind::MembersRefreshed
    );

    needs_every_member
        && margin::failing_condition(&inputs.status.conditions, kind).is_some()
        && inputs.observed.members.iter().any(|member| member.process == Process::Unknown)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn no_kind_has_two_checks() {
        let kinds: std::collections::BTreeSet<_> = CHECKS.iter().map(|(kind, _)| kind).collect();
        assert_eq!(kinds.len(), CHECKS.len());
    }
}
