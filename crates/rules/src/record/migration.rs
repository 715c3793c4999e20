//! Records the progress of a migration.

use cetcd_core::{
    Instance, Status,
    desired::migration::{Goal, MAX_SOURCE_MEMBERS, Migration},
    effects::{action::Action, migration::MigrationStep},
    recorded::{
        migration::{Findings, MigrationStatus, Outage, SourceMember, Stage},
        recovery::QuorumState,
    },
};

use crate::{
    cluster::{census::MigrationMembers, inputs::Inputs},
    diagnosis::checks::migration::source_conditions,
    plan::Step,
};

/// Adds an observation and the step that follows it.
fn update_findings(findings: &mut Findings, inputs: &Inputs<'_>, migration: &Migration, step: &Step) {
    if let Step::Act(Action::Migrate(MigrationStep::Promote { id, .. })) = step {
        findings.promoting = Some(*id);
    }
    if let Some(found) = source_conditions(inputs, migration) {
        findings.warnings = found;
    }
    let census = MigrationMembers::from_inputs(inputs);
    let is_checked = |census: &MigrationMembers<'_>| {
        census.hosted_voters() == 0 || census.voter_revision_comparisons().any(|o| o.is_some())
    };
    findings.outage = match &census {
        None if inputs.observed.source.serving.is_empty() => Some(Outage::Ongoing),
        Some(census) if is_checked(census) => None,
        _ => findings.outage.and(Some(Outage::Unchecked)),
    };
    let Some(census) = census else { return };
    findings.promoted_by_source = census.promoted_by_source();
    findings.proven = census.has_matched_source();
    findings.differing =
        census.hosted.iter().map(|(_, peer)| peer.id).filter(|id| census.differs_from_source(*id)).collect();
}

/// The first status of a migration that was just accepted. `None` if there is no such migration.
pub fn initial_status(instance: &Instance, status: &Status) -> Option<Status> {
    let migration = instance.spec.requests.migration.as_deref().filter(|open| open.progress(status).is_none())?;
    let source = status.external_members().iter().map(|member| SourceMember {
        id: member.id,
        name: member.name.clone(),
        url: member.url.clone(),
        peer_url: String::new(),
        removed: false,
    });
    let progress = MigrationStatus {
        generation: migration.generation,
        stage: Stage::Joining,
        source: source.collect(),
        reached: Vec::new(),
        abandoned: Vec::new(),
        withdrawn: Vec::new(),
        forgotten: Vec::new(),
        blocked_since: None,
        findings: Findings::default(),
    };
    Some(Status {
        cluster_id: Some(migration.source.cluster_id),
        migration: Some(progress),
        external: None,
        conditions: Vec::new(),
        defragmenting: None,
        operation: None,
        ..status.clone()
    })
}

/// Adds an observation and the next step to the status that is about to be recorded.
pub fn update_status(next: &mut Status, inputs: &Inputs<'_>, step: &Step) {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let Some(migration) = Migration::while_source_remains(instance, status) else { return };
    if let Some(seen) = &observed.source.history {
        next.history.update(seen, now);
    }
    let census = MigrationMembers::from_inputs(inputs);
    next.history.diverged |= census.as_ref().is_some_and(MigrationMembers::suspects_source_restore);
    for identity in next.members.iter_mut().filter_map(|record| record.identity.as_mut()) {
        identity.learner &= !observed.source.voting.contains(&identity.member_id);
    }
    // Hosted members that are cut off from a serving source have nothing to recover.
    let is_recoverable = migration.goal == Goal::Finish && !observed.source.has_quorum();
    if !is_recoverable && next.quorum.recovery().is_none() {
        next.quorum = QuorumState::Held;
    }

    let Some(progress) = &mut next.migration else { return };
    if let Some(forgotten) = &observed.source.forgotten {
        progress.forgotten.clone_from(forgotten);
    }
    let hosted = next.members.iter().filter_map(|record| Some(record.identity?.member_id));
    let is_next =
        |own: u64| matches!(step, Step::Act(Action::Migrate(MigrationStep::Withdraw { id, .. })) if *id == own);
    progress.withdrawn = hosted.filter(|id| is_next(*id) || progress.withdrawn.contains(id)).collect();
    update_findings(&mut progress.findings, inputs, migration, step);
    let is_forced = migration.goal == Goal::Abandon || instance.spec.requests.deleting;
    let is_blocked = is_forced && !census.as_ref().is_some_and(MigrationMembers::can_remove_next_on_abort);
    progress.blocked_since = is_blocked.then(|| progress.blocked_since.map_or(now, |since| since.min(now)));
    let learner_matches = census.as_ref().and_then(MigrationMembers::learner).is_none_or(|(_, peer)| {
        let order = crate::cluster::divergence::compare_learner(inputs.status, inputs.observed, peer.id);
        order.map_or(progress.stage == Stage::Ready, std::cmp::Ordering::is_eq)
    });
    progress.stage = if learner_matches && census.as_ref().is_some_and(MigrationMembers::is_ready) {
        Stage::Ready
    } else {
        Stage::Joining
    };
    let Some(census) = census else { return };
    progress.reached =
        census.hosted.iter().map(|(_, peer)| peer.id).filter(|id| census.is_reached_by_source(*id)).collect();
    for peer in &census.source {
        if progress.source.len() < MAX_SOURCE_MEMBERS && progress.source.iter().all(|known| known.id != peer.id) {
            let name = format!("{:x}", peer.id);
            progress.source.push(SourceMember {
                id: peer.id,
                name,
                url: None,
                peer_url: String::new(),
                removed: false,
            });
        }
    }
    for member in &mut progress.source {
        let listed = census.source.iter().find(|peer| peer.id == member.id);
        member.removed = listed.is_none();
        if let Some(url) = listed.and_then(|peer| peer.urls.first()) {
            member.peer_url = url.chars().filter(|letter| !letter.is_control()).take(300).collect();
        }
    }
}
