//! The conditions that differ while the cluster is shared with a source.

use cetcd_core::{
    desired::migration::Migration,
    observed::{ObservedMember, Process},
    report::{
        condition::ConditionKind,
        reason::{Fact, Reason},
    },
};

use crate::{
    cluster::{
        health::{why_down, why_source_is_down},
        inputs::Inputs,
    },
    diagnosis::health::Found,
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
