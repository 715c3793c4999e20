//! Recording what was seen: the status and the tasks, in one transaction, only where something changed.

use cetcd_core::{
    Instance, Status,
    desired::task::{TaskKind, TaskState},
    effects::action::Action,
    recorded::status::Phase,
    report::{
        condition::{self, ConditionKind},
        event::Event,
        reason::Reason,
    },
    security::certificates::Handover,
};
use cetcd_rules::{
    changes::progress,
    cluster::{divergence, inputs::Inputs, member_ports, membership, quarantine, quorum_loss, salvage, trim},
    diagnosis::{health, objects, warnings},
    plan::{
        Decision, Step, auth_is_as_wanted, failed_recovery, has_leftovers, is_unresponsive, member_revocations, restore,
    },
    record::{activity, hibernation, migration, planned_stop, trust},
};
use cetcd_store::{
    Compare, Txn, events,
    records::{self, Record},
};

use crate::{Error, Result, World, halt, last_served::LastServed, reading::Reading, rollback::Checked};

/// What a reconciliation has found out.
pub(crate) struct Findings<'a> {
    /// What was decided by.
    pub inputs: Inputs<'a>,
    pub decision: &'a Decision,
    /// What went wrong in the last action; empty where nothing did.
    pub failure: Reason,
    pub served: &'a LastServed,
    /// Events of what was done and observed since the last record.
    pub events: &'a [Event],
    /// The cluster's history, if it was checked.
    pub history: Option<Checked<'a>>,
}

/// Writes what follows from the observation, and the events that report it. Answers the status with the revision that it now
/// has.
pub(crate) async fn record(
    world: &World,
    reading: &Reading,
    instance: &Record<Instance>,
    status: &Record<Status>,
    findings: &Findings<'_>,
) -> Result<Record<Status>> {
    let Inputs { observed, now, .. } = findings.inputs;
    let id = &instance.value.id;
    let tasks = reading.open_tasks().await?;
    let tasks: Vec<_> = tasks.into_iter().filter(|task| task.value.kind.changes_instance()).collect();
    let reopened = halt::reopened_creation(world, &findings.inputs);
    let changing = tasks.first().map(|task| &task.value).or(reopened.as_ref());
    let mut next = next_status(findings, changing.map(|task| task.kind));
    if let Err(source) = crate::backups::ancestry::note_fork(world, id, &status.value, &mut next).await {
        return Err(Error::Unrecorded { status: Box::new(next), source });
    }
    // What happens to an instance that goes away goes with it.
    let mut emitted = Vec::new();
    if !instance.value.spec.requests.deleting {
        emitted.extend_from_slice(findings.events);
        emitted.extend(cetcd_rules::record::events::of_change(&status.value, &next, observed, now));
        emitted.extend(cetcd_rules::record::events::report_conditions(&mut next, now));
    }
    let mut txn = Txn::new()
        .when(Compare::mod_revision(records::instance_key(id), instance.revision))
        .when(Compare::mod_revision(records::status_key(id), status.revision));
    for mut event in emitted {
        event.number = next.next_event;
        event.task = tasks.first().map(|task| task.value.id.clone());
        next.next_event += 1;
        txn = txn.then(events::put(id, &event));
    }
    let status_changed = next != status.value;
    let mut changed = status_changed;
    if status_changed {
        txn = txn.then(records::put_status(id, &next));
    }
    if let Some(task) = &reopened {
        txn = txn.then(records::put_task(task));
    }
    let mut ended = Vec::new();
    for Record { value: mut task, revision } in tasks {
        let mut passed = progress::passed_steps(task.kind, &instance.value, &status.value, observed);
        // The last step counts only when nothing is left to do: a task that is done stays done.
        if next.observed_generation < task.generation {
            passed = passed.min(task.steps.len() - 1);
        }
        let changes_version = matches!(task.kind, TaskKind::UpgradeInstance | TaskKind::DowngradeInstance);
        let abandoned = status.value.abandoned(&instance.value.spec).filter(|_| changes_version);
        // A failed operation is reported once it has been cleaned up.
        let is_tidy = findings.decision.step == Step::Converged || !observed.members.iter().any(has_leftovers);
        let operation =
            status.value.operation.as_ref().filter(|progress| is_tidy && progress.generation == task.generation);
        let given_up = operation.and_then(|progress| progress.failure.as_ref());
        let unrecovered = next
            .failed_recovery
            .as_ref()
            .filter(|failed| task.kind == TaskKind::RecoverInstance && task.generation <= failed.generation);
        let given_up = given_up.or(unrecovered.map(|failed| &failed.reason));
        let spec = &instance.value.spec;
        let grows = task.before.as_ref().is_some_and(|before| before.cluster.disk_size_gb < spec.cluster.disk_size_gb);
        let too_small = Some(cetcd_rules::cluster::objects::why_not_expanded(spec, &next.objects))
            .filter(|why| grows && !why.is_empty());
        if let Some(reason) = abandoned.map(|failed| &failed.reason).or(given_up).or(too_small.as_ref()) {
            task.fail(reason.clone(), now);
            txn = txn.when(Compare::mod_revision(records::task_key(&task), revision)).then(records::put_task(&task));
            changed = true;
            ended.push(task);
            continue;
        }
        let moved = task.advance(passed, now);
        let reported = task.state == TaskState::Process && task.report(findings.failure.clone(), now);
        if moved || reported {
            txn = txn.when(Compare::mod_revision(records::task_key(&task), revision)).then(records::put_task(&task));
            changed = true;
            ended.extend((!task.is_open()).then_some(task));
        }
    }
    if !changed {
        return Ok(status.clone());
    }
    let outcome = match world.store.txn(txn).await {
        Ok(outcome) => outcome,
        Err(source) => return Err(Error::Unrecorded { status: Box::new(next), source }),
    };
    if !outcome.succeeded {
        return Err(Error::Conflict { what: format!("{id}") });
    }
    for task in &ended {
        world.task_metrics.ended(task);
    }
    let revision = if status_changed { outcome.revision } else { status.revision };
    Ok(Record { value: next, revision })
}

fn next_status(findings: &Findings<'_>, changing: Option<TaskKind>) -> Status {
    let Findings { decision, failure, served, .. } = findings;
    let Inputs { instance, status, observed, now, .. } = findings.inputs;
    let mut next = status.clone();
    if decision.step == Step::Converged {
        next.observed_generation = instance.generation;
        next.rotation.settled = next.rotation.trust;
        next.operation = None;
    }
    next.cluster_domain = instance.spec.hosting.kubernetes().and(findings.inputs.policies.cluster_domain.clone());
    next.halt = halt::remaining(&findings.inputs).cloned();
    next.defragmenting = status.defragmenting.filter(|running| running.continues(observed, now));
    restore::note(&mut next, observed);
    next.objects = cetcd_rules::cluster::objects::noted(&instance.spec, status, observed);
    next.differences = divergence::noted(status, observed);
    next.data_repairs = cetcd_rules::record::divergence::repairs(status, &next.differences, &decision.step);
    if let Some(users) = &observed.users {
        next.users.clone_from(users);
    }
    next.strangers = membership::noted_strangers(status, observed, now);
    for record in &mut next.members {
        record.identity = membership::learned(status, observed, record);
        let member = observed.member(record.ordinal);
        let unresponsive = member.is_some_and(|member| is_unresponsive(status, observed, member));
        record.unresponsive_since = record.unresponsive_since.or(Some(now)).filter(|_| unresponsive);
        record.stopped_healthy_at = trust::noted(&findings.inputs, record, &decision.step);
        record.planned_stop = planned_stop::noted(&findings.inputs, record.ordinal, &decision.step);
        let Some(member) = member else { continue };
        record.phase = progress::member_phase(member);
        if member.node.is_some() {
            record.node.clone_from(&member.node);
        }
        if let Some(serving) = member.serving() {
            record.version = Some(serving.version.clone());
            record.restarted_unresponsive = 0;
            record.metrics_socket |= !member.outdated;
            if member.started_with.as_deref() == Some(record.run.line().as_str()) {
                record.moved_from = None;
            }
        }
        // The cluster lists it with its name, or it serves: it is in.
        let joined = membership::entry(status, observed, record).is_some_and(|peer| peer.started);
        record.adding &= !joined && member.serving().is_none();
        served.note_in(record, member);
    }
    if let Some(public) = &mut next.public {
        let seen = observed.endpoint.public.as_ref();
        public.opened |= seen.is_some_and(|seen| seen.serving && seen.route.listen == public.listen);
    }
    next.member_ports = member_ports::noted(status, observed);
    next.revocations = observed.endpoint.revocations.unwrap_or(status.revocations);
    next.member_revocations = member_revocations(status, observed);
    if instance.spec.cluster.auth.is_managed() && auth_is_as_wanted(instance, status, observed) {
        next.auth_settled_for = instance.generation;
    }
    // Of a cluster whose members are known, the alarms are too.
    if observed.membership.is_some() && observed.out_of_space.is_empty() {
        next.relief = None;
    }
    next.failed_recovery = failed_recovery(&Inputs { status: &next, ..findings.inputs });
    next.intact_databases = salvage::noted(&next, observed, now);
    next.trimmed = trim::noted(&findings.inputs);
    trim::budget::note(&mut next, observed, now);
    if next.quorum.recovery().is_none() {
        next.quorum = quorum_loss::assess(&next, observed, now).into();
    }
    next.report_v2_data(observed.source.v2_data, now);
    next.report_restored_auth(instance, observed.auth, now);
    if let Some(checked) = &findings.history {
        next.report_history(checked.history.loss(), now);
    }
    migration::note(&mut next, &findings.inputs, &decision.step);
    if findings.inputs.pause().is_some() {
        next.restart_timeouts();
    }
    hibernation::note(&mut next, &findings.inputs);
    next.quarantined = quarantine::noted(status, observed, now);
    // A refresh has begun with the first member that is stopped, and ends when all are back.
    let restarts = matches!(
        decision.step,
        Step::Act(Action::RollMember { .. } | Action::ChangeAuthority { to: Handover::PeersIntroduced })
    );
    let is_left = observed.any_outdated() || !observed.all_serve() || next.any_to_trust_another();
    next.refreshing = (status.refreshing || (restarts && findings.inputs.may_refresh)) && is_left;
    next.isolated_since = findings.inputs.isolated().map(|_| status.isolated_since.unwrap_or(now));
    let inputs = Inputs { status: &next, ..findings.inputs };
    let lease_grade = health::lease_grade(&inputs);
    let (found, outdated) = (health::conditions(&inputs), health::outdated(&inputs));
    if status.migration.is_some() {
        // The source's warning may have lowered it.
        condition::grade(&mut next.conditions, ConditionKind::MembersObserved, None);
    }
    for (kind, holds, reason) in found {
        condition::set(&mut next.conditions, kind, holds, reason, now);
    }
    // An earlier release does not know this kind, and may come back as long as there is nothing to report.
    if outdated.is_empty() {
        next.conditions.retain(|condition| condition.kind != ConditionKind::MembersRefreshed);
    } else {
        condition::set(&mut next.conditions, ConditionKind::MembersRefreshed, false, outdated, now);
    }
    let of_objects = objects::exceptions(&findings.inputs, &next.objects);
    for (kind, reason, grade) in health::exceptions(&findings.inputs).into_iter().chain(of_objects) {
        if !reason.is_empty() || next.conditions.iter().any(|condition| condition.kind == kind) {
            condition::set(&mut next.conditions, kind, reason.is_empty(), reason, now);
            condition::grade(&mut next.conditions, kind, Some(grade));
        }
    }
    let grade = health::quota_grade(&next, observed);
    condition::grade(&mut next.conditions, ConditionKind::QuotaLeft, grade);
    condition::grade(&mut next.conditions, ConditionKind::LeaseRuns, lease_grade);
    condition::set(&mut next.conditions, ConditionKind::Reconciled, failure.is_empty(), failure.clone(), now);
    warnings::report(&mut next, status, now);
    cetcd_rules::diagnosis::hibernation::set_conditions(&mut next, observed, now);
    // A task ends with the record of an instance that has converged.
    let changing = changing.filter(|_| decision.step != Step::Converged);
    next.phase = match progress::phase(instance, Some(&next), changing, now) {
        Phase::Isolated => Phase::Abnormal,
        Phase::Hibernated => Phase::Updating,
        phase => phase,
    };
    // What takes a moment only is not worth a write of its own.
    let lasts = !failure.is_empty() || decision.step.lasts();
    if lasts || next != *status {
        next.activity = activity::of(decision, status.activity.as_ref(), now);
    }
    if let Some(checked) = findings.history.as_ref().filter(|checked| checked.is_due || next != *status) {
        next.history = checked.history.stored(now);
    }
    next
}
