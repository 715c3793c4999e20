//! The checks that differ while the cluster is shared with the source of a migration.

use cetcd_core::{
    Status,
    desired::migration::{Goal, Migration},
    observed::{Health, ObservedMember, Process},
    report::finding::{Finding, Verdict},
    report::{
        condition::{Condition, ConditionKind, Severity},
        reason::{Fact, Reason},
    },
};

use super::attached;
use crate::{
    cluster::{
        census::MigrationMembers,
        health::{why_down, why_source_is_down},
        inputs::Inputs,
        quorum_loss::has_quorum,
    },
    diagnosis::assess::Evidence,
};

/// The reason for `MembersHealthy` or `Quorum`, which cover both sides during a migration. It is empty if the condition
/// holds. Returns `None` for other kinds, and outside a migration.
pub(in crate::diagnosis) fn why_failing(evidence: &Evidence<'_>, kind: ConditionKind) -> Option<Reason> {
    let migration = Migration::while_source_remains(evidence.inputs.instance, evidence.inputs.status)?;
    match kind {
        ConditionKind::MembersHealthy => Some(describe_members_down(&evidence.inputs, migration.source.cluster_id)),
        ConditionKind::Quorum => Some(lost_quorum(evidence).into()),
        _ => None,
    }
}

/// Describes the members of both sides that are down. A hosted member is not down if it is a learner or has not joined
/// yet.
fn describe_members_down(inputs: &Inputs<'_>, cluster_id: u64) -> Reason {
    let Inputs { status, observed, .. } = *inputs;
    let has_joined = |member: &&ObservedMember| {
        let is_learner = member.serving().is_some_and(|serving| serving.learner && serving.cluster_id == cluster_id);
        member.process != Process::Absent && !is_learner && member.health != Health::RefusesLogin { learner: true }
    };

    let hosted = observed.members.iter().filter(has_joined);
    let hosted: Reason = hosted.flat_map(|member| why_down(status, member, cluster_id).into_facts()).collect();
    hosted.and(why_source_is_down(status, observed))
}

fn lost_quorum(evidence: &Evidence<'_>) -> Option<Fact> {
    let Inputs { status, observed, .. } = evidence.inputs;
    let is_refused_with_quorum = observed.refused.is_some() && has_quorum(status, observed);
    if observed.membership.is_some() || observed.source.has_quorum() || is_refused_with_quorum {
        return None;
    }

    let is_split = lost_history(evidence).is_some_and(|loss| !loss.is_empty());
    Some(if is_split { Fact::SourceIsSplit } else { Fact::MigrationHasNoQuorum })
}

/// Describes the writes that the source has lost. Returns `None` outside a migration.
pub(super) fn lost_history(evidence: &Evidence<'_>) -> Option<Reason> {
    let before = Inputs { status: evidence.before, ..evidence.inputs };
    Migration::while_source_remains(before.instance, before.status)?;

    // Use the previous status: only a new difference suggests a restore, and the updated status has already recorded
    // it.
    let is_restored = MigrationMembers::from_inputs(&before).is_some_and(|census| census.suspects_source_restore());
    Some(if is_restored {
        evidence.inputs.status.history.describe_loss()
    } else {
        before.observed.source.describe_loss(before.status)
    })
}

/// Hosted members are always accessible, so only a warning of the source makes this condition fail.
pub(in crate::diagnosis) fn check_accessible(evidence: &Evidence<'_>) -> Finding {
    if evidence.inputs.status.migration.is_some() { Verdict::Clear } else { Verdict::Unknown }.into()
}

/// The source's failing conditions, or `None` if it was not surveyed.
pub(crate) fn source_conditions(inputs: &Inputs<'_>, migration: &Migration) -> Option<Vec<Condition>> {
    let (survey, progress) = (inputs.observed.source.survey.as_ref()?, migration.progress(inputs.status)?);
    let members = survey.next_status(&migration.source, &progress.as_external());
    let observed = survey.to_observed(&members);
    let status =
        Status { external: Some(members), conditions: progress.findings.warnings.clone(), ..Status::default() };
    let inputs = Inputs { status: &status, observed: &observed, ..*inputs };
    let mut all = attached::survey_conditions(&inputs, &migration.source, survey);
    all.retain(|condition| match condition.kind {
        // These already cover both sides.
        ConditionKind::Quorum | ConditionKind::MembersHealthy => false,
        // Removed members exit.
        ConditionKind::ClusterAccessible if migration.goal == Goal::Finish => false,
        _ => !condition.holds,
    });
    Some(all)
}

/// Adds a failing condition of the source to the finding about the hosted members.
pub(in crate::diagnosis) fn add_source_warning(hosted: &Finding, warning: &Condition) -> Finding {
    let severity = |grade: Option<Severity>| grade.unwrap_or(warning.kind.severity());
    let in_source = || Fact::InSource { because: warning.reason.clone() };

    let Some(own) = hosted.failure() else {
        return Finding::from_problems(in_source()).with_severity(severity(warning.grade)).since(warning.since);
    };
    let reason = own.clone().and((*own != warning.reason).then(in_source));
    Finding { since: hosted.since, ..Finding::new(false, reason) }
        .with_severity(severity(hosted.grade).max(severity(warning.grade)))
}
