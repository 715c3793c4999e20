//! The warnings of an attached cluster, continued during its migration.

use cetcd_core::{
    Status,
    desired::migration::{Goal, Migration},
    report::{
        condition::{self, Condition, ConditionKind},
        reason::{Fact, Reason},
    },
};
use jiff::Timestamp;

use crate::{cluster::inputs::Inputs, diagnosis::external};

/// The source's failing conditions, or `None` if it was not surveyed.
pub(crate) fn of_source(inputs: &Inputs<'_>, migration: &Migration) -> Option<Vec<Condition>> {
    let (survey, progress) = (inputs.observed.source.survey.as_ref()?, migration.progress(inputs.status)?);
    let members = survey.status(&migration.source, &progress.as_external());
    let observed = survey.observed(&members);
    let status =
        Status { external: Some(members), conditions: progress.findings.warnings.clone(), ..Status::default() };
    let attached = Inputs { status: &status, observed: &observed, ..*inputs };
    let mut all = external::conditions(&attached, &migration.source, survey);
    all.retain(|condition| match condition.kind {
        // These already cover both sides.
        ConditionKind::Quorum | ConditionKind::MembersHealthy => false,
        // Removed members exit.
        ConditionKind::ClusterAccessible if migration.goal == Goal::Finish => false,
        _ => !condition.holds,
    });
    Some(all)
}

/// Adds the source's warnings to the conditions of the hosted members, which must have just been set in `next`.
pub fn report(next: &mut Status, previous: &Status, now: Timestamp) {
    let Some(progress) = &next.migration else { return };
    if next.conditions.iter().any(|condition| condition.kind == ConditionKind::ClusterAccessible) {
        condition::set(&mut next.conditions, ConditionKind::ClusterAccessible, true, Reason::default(), now);
    }
    merge(&mut next.conditions, &progress.findings.warnings);
    for merged in next.conditions.iter_mut().filter(|condition| !condition.holds) {
        let is_warning = progress.findings.warnings.iter().any(|warning| warning.kind == merged.kind);
        if let Some(before) = previous.conditions.iter().find(|one| is_warning && one.kind == merged.kind && !one.holds)
        {
            merged.since = before.since;
        }
    }
}

/// Adds the failing conditions of the `source` to those of the hosted members.
pub fn merge(hosted: &mut Vec<Condition>, source: &[Condition]) {
    for warning in source.iter().filter(|warning| !warning.holds) {
        let kind = warning.kind;
        let own = hosted.iter().find(|own| own.kind == kind && !own.holds);
        let grade = own.into_iter().chain([warning]).map(|one| one.grade.unwrap_or(kind.severity())).max();
        let reason = own.map(|own| own.reason.clone()).unwrap_or_default();
        let added = (reason != warning.reason).then(|| Fact::InSource { because: warning.reason.clone() });
        condition::set(hosted, kind, false, reason.and(added), warning.since);
        condition::grade(hosted, kind, grade);
    }
}
