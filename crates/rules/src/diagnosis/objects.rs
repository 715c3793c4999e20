//! The conditions of an instance's Kubernetes objects.

use cetcd_core::{
    recorded::objects::ObjectsStatus,
    report::{
        condition::{ConditionKind, Severity},
        reason::{Fact, Reason},
    },
};

use crate::{
    cluster::{
        inputs::{Inputs, serves},
        objects::why_not_expanded,
    },
    diagnosis::cordon,
};

/// Returns the conditions about objects, in the form of [`crate::diagnosis::health::exceptions`]. `objects` is the state being recorded.
pub fn exceptions(inputs: &Inputs<'_>, objects: &ObjectsStatus) -> Vec<(ConditionKind, Reason, Severity)> {
    if inputs.observed.unobserved.is_some() {
        return Vec::new();
    }
    let seen = &inputs.observed.objects;
    let backup = || objects.emergency.as_ref().map(|known| Fact::EmergencyBackup { snapshot: known.snapshot.clone() });
    let with_backup = |reason: Reason| if reason.is_empty() { reason } else { reason.and(backup()) };
    let moves = !seen.deleted_claims.is_empty() && seen.deleted_namespace.is_none();
    let claims = seen.claim_facts().and(moves.then(|| outlook(inputs)));
    vec![
        (ConditionKind::ClaimsKept, with_backup(claims), Severity::Critical),
        (ConditionKind::NamespaceKept, with_backup(seen.namespace_fact().into()), Severity::Critical),
        (ConditionKind::VolumesExpanded, why_not_expanded(&inputs.instance.spec, objects), Severity::Warning),
        cordon::exception(inputs, objects),
    ]
}

/// Reports whether the members with deleted claims are being moved, and if not, why.
fn outlook(inputs: &Inputs<'_>) -> Fact {
    let Inputs { instance, status, observed, .. } = *inputs;
    let cluster_id = status.cluster_id.unwrap_or_default();
    if inputs.pause().is_some() {
        Fact::MoveIsPaused { instance: instance.id.to_string() }
    } else if !observed.members.iter().any(|member| serves(member, cluster_id)) {
        Fact::MoveNeedsQuorum
    } else if let Some(error) = observed.objects.obstacle.clone() {
        Fact::MoveAwaitsPod { error }
    } else {
        Fact::MovingToNewClaims
    }
}
