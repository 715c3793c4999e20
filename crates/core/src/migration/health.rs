//! The conditions that differ while the cluster is shared with a source.

use super::Migration;
use crate::{
    Status,
    condition::ConditionKind,
    health::{Found, why_down},
    observed::{Observed, ObservedMember, Process},
    plan::Inputs,
    reason::{Fact, Reason},
};

/// Corrects the conditions of a hosted cluster: the source's members belong to the cluster and count for the quorum, and
/// hosted members may be learners or may not have joined.
pub(crate) fn adjust(inputs: &Inputs<'_>, mut found: Vec<Found>) -> Vec<Found> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let Some(migration) = Migration::with_source(instance, status) else { return found };
    let cluster_id = migration.source.cluster_id;
    let has_quorum = observed.membership.is_some() || !observed.source.serving.is_empty();
    let is_down = |member: &&ObservedMember| {
        let is_learner = member.serving().is_some_and(|serving| serving.learner && serving.cluster_id == cluster_id);
        member.process != Process::Absent && !is_learner
    };
    let hosted = observed.members.iter().filter(is_down);
    let hosted: Reason = hosted.flat_map(|member| why_down(status, member, cluster_id).into_facts()).collect();
    let down = hosted.and(why_source_is_down(status, observed));

    let difference = status.difference_from_source();
    found.retain(|(kind, ..)| *kind != ConditionKind::EndpointServing || observed.endpoint.routed);
    for (kind, holds, reason) in &mut found {
        (*holds, *reason) = match kind {
            ConditionKind::MembersHealthy => (down.is_empty(), down.clone()),
            ConditionKind::Quorum if !has_quorum && status.has_lost_history() => (false, Fact::SourceIsSplit.into()),
            ConditionKind::Quorum if !has_quorum => (false, Fact::MigrationHasNoQuorum.into()),
            ConditionKind::Quorum | ConditionKind::MembersKnown => (true, Reason::default()),
            ConditionKind::DataConsistent if *holds => (difference.is_empty(), difference.clone()),
            _ => continue,
        };
    }
    found
}

/// Empty if the source serves and none of its members is known to be down.
pub(crate) fn why_source_is_down(status: &Status, observed: &Observed) -> Reason {
    let source = &observed.source;
    if source.serving.is_empty() && !source.loss(status).is_empty() {
        return Fact::SourceIsSplit.into();
    }
    if let Some(error) = source.error.clone().filter(|_| source.serving.is_empty()) {
        return Fact::SourceUnreachable { error }.into();
    }
    let names = status.migration.iter().flat_map(|progress| source.down.iter().map(move |id| progress.name_of(*id)));
    names.map(|name| Fact::SourceMemberDown { name }).collect()
}
