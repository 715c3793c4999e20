//! Updates the facts that must survive a restart. Nothing here writes a condition.

use cetcd_core::{
    Status,
    effects::action::Action,
    observed::ObservedMember,
    recorded::status::{Halt, Lack, MemberPhase, MemberRecord, UpgradeState},
    security::certificates::RotationStage,
};

use super::{Round, divergence::next_repair_count, failures, hibernation, migration, planned_stop, sickness, trust};
use crate::{
    changes::progress,
    cluster::{
        divergence, host_faults, inputs::Inputs, member_ports, membership, objects, quarantine, quorum_loss, salvage,
        sickness::is_transfer_finished, trim,
    },
    plan::{
        Step, bump, failed_recovery, is_auth_converged, is_unresponsive, member_revocations, old_connections_to_record,
        restore,
    },
};

/// Returns the status, updated with the observation and the decision.
pub(super) fn updated_status(round: &Round<'_>) -> Status {
    let mut next = round.inputs.status.clone();

    // Each step may read the updates of the earlier ones.
    update_change_progress(&mut next, round);
    update_members(&mut next, round);
    update_failed_upgrade(&mut next, &round.inputs);
    update_access(&mut next, &round.inputs);
    *next.old_connections = old_connections_to_record(&round.inputs, &round.decision.step);
    update_data(&mut next, round);
    update_quorum(&mut next, &round.inputs);
    update_lifecycle(&mut next, round);
    *next.failures = failures::failures_to_record(&round.inputs, round.decision, round.result);

    next
}

/// The halt that still applies after this observation.
pub fn remaining_halt<'a>(inputs: &Inputs<'a>) -> Option<&'a Halt> {
    let has_binaries = inputs.observed.installed && inputs.observed.unobserved.is_none();
    inputs.status.current_halt(inputs.instance).filter(|halt| halt.lacks == Lack::Data || !has_binaries)
}

fn update_change_progress(next: &mut Status, round: &Round<'_>) {
    let Inputs { instance, status, observed, policies, now, .. } = round.inputs;
    if round.decision.step == Step::Converged {
        next.observed_generation = instance.generation;
        next.rotation.settled = next.rotation.trust;
        next.operation = None;
    } else if is_transfer_finished(&round.inputs) && status.observed_generation + 1 == instance.generation {
        // The transfer was the only change in this generation.
        next.observed_generation = instance.generation;
    }

    next.cluster_domain = instance.spec.hosting.kubernetes().and(policies.cluster_domain.clone());
    next.halt = remaining_halt(&round.inputs).cloned();
    next.deletion = crate::plan::deletion::progress_to_record(&round.inputs);
    next.defragmenting = status.defragmenting.filter(|running| running.may_still_run(observed, now));
    next.objects = objects::status_to_record(&instance.spec, status, observed);
    restore::update_records(next, observed);
    bump::update_record(next, instance);
}

fn update_members(next: &mut Status, round: &Round<'_>) {
    let Inputs { status, observed, now, .. } = round.inputs;
    let step = &round.decision.step;
    next.strangers = membership::unknown_members_to_record(status, observed, now);
    *next.sickness = sickness::sickness_to_record(&round.inputs);
    sickness::record_remedy(&mut next.sickness, &round.inputs, round.decision);

    for record in &mut next.members {
        let member = observed.member(record.ordinal);
        let is_silent = member.is_some_and(|member| is_unresponsive(status, observed, member));

        record.identity = membership::identity_to_record(status, observed, record);
        record.unresponsive_since = record.unresponsive_since.or(Some(now)).filter(|_| is_silent);
        record.stopped_healthy_at = trust::healthy_stop_to_record(&round.inputs, record, step);
        record.planned_stop = planned_stop::stop_to_record(&round.inputs, record.ordinal, step);
        record.host_fault = host_faults::fault_to_record(&round.inputs, record, &round.failure).map(Box::new);
        if let Some(member) = member {
            update_observed_member(record, member, round);
        }
    }
}

fn update_observed_member(record: &mut MemberRecord, member: &ObservedMember, round: &Round<'_>) {
    let Inputs { status, observed, .. } = round.inputs;
    record.phase = progress::member_phase(member);
    if member.node.is_some() {
        record.node.clone_from(&member.node);
    }

    if member.serves_reads() {
        record.restarted_unresponsive = 0;
    }
    if let Some(serving) = member.serving() {
        record.version = Some(serving.version.clone());
        record.metrics_socket |= !member.outdated;
        if member.started_with.as_deref() == Some(record.run.config_line().as_str()) {
            record.moved_from = None;
        }
    }

    // A member has joined once it serves, or the cluster lists it with its name.
    let is_listed = membership::member_list_entry(status, observed, record).is_some_and(|peer| peer.started);
    record.adding &= !is_listed && !member.serves_reads();
    round.served.update_record(record, member);
}

/// An upgrade that could not be rolled back is done once its last member was repaired or replaced.
fn update_failed_upgrade(next: &mut Status, inputs: &Inputs<'_>) {
    let UpgradeState::Abandoned(failed) = &mut next.upgrade else { return };
    let serves_with_version = |record: &MemberRecord| {
        record.phase == MemberPhase::Running && record.run.version == failed.version && record.moved_from.is_none()
    };

    let is_complete = next.members.len() >= inputs.instance.spec.member_subnets().count();
    let is_healed = failed.back_to.is_none() && is_complete && next.members.iter().all(serves_with_version);
    failed.is_healed |= is_healed;
}

fn update_access(next: &mut Status, inputs: &Inputs<'_>) {
    let Inputs { instance, status, observed, .. } = *inputs;
    if let Some(public) = &mut next.public {
        let seen = observed.endpoint.public.as_ref();
        public.opened |= seen.is_some_and(|seen| seen.serving && seen.route.listen == public.listen);
    }
    next.member_ports = member_ports::ports_to_record(status, observed);

    next.revocations = observed.endpoint.revocations.unwrap_or(status.revocations);
    next.member_revocations = member_revocations(status, observed);

    if instance.spec.cluster.auth.is_managed() && is_auth_converged(instance, status, observed) {
        next.auth_settled_for = instance.generation;
    }
    next.auth_was_on = observed.auth.unwrap_or(status.auth_was_on);
    if let Some(restore) = status.restore_awaiting_auth(instance).filter(|_| observed.auth == Some(true)) {
        next.auth_seen_after = Some(restore.to_owned());
    }
}

fn update_data(next: &mut Status, round: &Round<'_>) {
    let Inputs { status, observed, .. } = round.inputs;
    next.differences = divergence::differences_to_record(status, observed);
    next.data_repairs = next_repair_count(status, &next.differences, &round.decision.step);
    if let Some(users) = &observed.users {
        next.users.clone_from(users);
    }
    next.v2_data = observed.source.v2_data.or(status.v2_data);

    // The alarms are known whenever the member list is.
    if observed.membership.is_some() && observed.out_of_space.is_empty() {
        next.relief = None;
    }
    if observed.membership.is_some() {
        next.alarms.no_space = !observed.out_of_space.is_empty();
        next.alarms.corrupt = observed.corrupt;
    }
    next.trimmed = trim::trim_to_record(&round.inputs);
    if let Some(budget) = &observed.budget {
        next.history_budget = Some(Box::new(budget.ledger.clone()));
    }
}

fn update_quorum(next: &mut Status, inputs: &Inputs<'_>) {
    let Inputs { observed, now, .. } = *inputs;
    next.failed_recovery = failed_recovery(&Inputs { status: next, ..*inputs });
    next.intact_databases = salvage::databases_to_record(next, observed, now);
    if next.quorum.recovery().is_none() {
        next.quorum = quorum_loss::assess(next, observed, now).into();
    }
}

/// Updates the lifecycle state. A migration, a pause and a hibernation each clear a quorum loss that the observation
/// alone suggests.
fn update_lifecycle(next: &mut Status, round: &Round<'_>) {
    let inputs = &round.inputs;
    let Inputs { status, observed, now, .. } = *inputs;
    let step = &round.decision.step;

    migration::update_status(next, inputs, step);
    if inputs.pause().is_some() {
        next.reset_fault_timers();
    }
    hibernation::update_status(next, inputs);

    next.quarantined = quarantine::copies_to_record(status, observed, now);
    next.isolated_since = inputs.isolated_since().map(|_| status.isolated_since.unwrap_or(now));
    next.isolated_running_since =
        next.isolated_since.map(|_| status.isolated_running_since.unwrap_or(observed.running_time));

    // A refresh begins when the first member is stopped, and ends when all are back.
    let restarts = matches!(
        step,
        Step::Act(Action::RollMember { .. } | Action::ChangeAuthority { to: RotationStage::PeersIntroduced })
    );
    let is_left = observed.any_outdated() || !observed.all_serve() || next.any_member_trusts_outdated_cas();
    next.refreshing = (status.refreshing || (restarts && inputs.may_refresh)) && is_left;
}
