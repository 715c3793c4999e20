//! Decides when a planned stop begins and ends. See `docs/design/diagnosis.md#planned-stops`.

use cetcd_core::{
    Status,
    base::{
        clock::has_elapsed,
        presence::{Doubt, Presence},
    },
    effects::action::Action,
    observed::{ObservedMember, Process},
    recorded::{
        planned_stop::{Cause, HostStop, PlannedStop, Stage},
        status::{MemberPhase, MemberRecord, Restoring},
    },
    report::condition::ConditionKind,
};
use jiff::{SignedDuration, Timestamp};

use crate::{
    cluster::inputs::{Inputs, serves, serves_clients},
    cluster::planned::PlannedOutages,
    plan::Step,
};

/// Kubernetes often fails a first attempt to schedule a pod or to pull its image.
const POD_TROUBLE_GRACE: SignedDuration = SignedDuration::from_secs(30);

/// Whether a snapshot that finds no serving member should wait instead of failing.
///
/// `members` may show a stop of the host that the controller has not recorded yet.
pub fn expects_members(status: &Status, members: &[ObservedMember], now: Timestamp) -> bool {
    let is_lost = status.conditions.iter().any(|one| one.kind == ConditionKind::Quorum && one.is_fault());
    let is_unrecorded = |member: &ObservedMember| {
        status.member(member.ordinal).and_then(|record| new_host_stop(record, member)).is_some()
    };

    (status.has_planned_stop(now) && !is_lost) || members.iter().any(is_unrecorded)
}

/// Returns the value of [`MemberRecord::planned_stop`] to record before `decision` is taken.
pub fn stop_to_record(inputs: &Inputs<'_>, ordinal: u32, decision: &Step) -> Option<PlannedStop> {
    let record = inputs.status.member(ordinal)?;
    let member = inputs.observed.member(ordinal)?;
    if !would_restart_normally(inputs) {
        return None;
    }

    let is_up = serves_clients(member, inputs.status.cluster_id?) && member.data.is_presumed_present();
    if let Some(stop) = record.planned_stop.filter(|stop| stop.cause == Cause::Membership && record.retired) {
        return stop_of_retired_member(stop, ordinal, is_up, decision).filter(|stop| !stop.has_expired(inputs.now));
    }
    if record.is_removed_as_planned() {
        // A member that is still listed was not removed after all.
        let is_leaving = inputs.peer(record).is_none() || is_removal(ordinal, decision);
        return record.planned_stop.filter(|stop| is_leaving && !stop.has_expired(inputs.now));
    }
    let is_joining = record.planned_stop.is_some_and(|stop| stop.cause == Cause::Membership);
    if (is_up || is_joining) && is_removal(ordinal, decision) {
        return Some(PlannedStop { stage: Stage::Stopped, ..PlannedStop::new(Cause::Membership, inputs.now) });
    }
    if is_up {
        // The endpoint stopped with the host too, and may come back after the members.
        let awaits_endpoint = |stop: &PlannedStop| {
            matches!(stop.cause, Cause::Host(_)) && !inputs.observed.endpoint.serving && !stop.has_expired(inputs.now)
        };
        let announced = cause_from_decision(inputs, ordinal, decision).map(|cause| PlannedStop::new(cause, inputs.now));
        return announced.or(record.planned_stop.filter(awaits_endpoint));
    }

    let stop = new_host_stop(record, member)
        .map(|event| PlannedStop::new(Cause::Host(event), inputs.now))
        .or(record.planned_stop.map(|stop| reset_timer_if_other_joined(inputs, member, stop)))
        .or_else(|| unannounced_stop(inputs, record, member))?;
    if stop.has_expired(inputs.now) || has_bad_data(inputs, member, stop) || cannot_start(inputs, record, member, stop)
    {
        return None;
    }

    let stage = match (member.process, stop.stage) {
        (Process::Exited { quick_exits: 1.., .. }, _) | (Process::Exited { .. }, Stage::Starting) => return None,
        (Process::Exited { .. } | Process::Absent, _) => Stage::Stopped,
        (Process::Running, Stage::Stopped) => Stage::Starting,
        (Process::Running | Process::Unknown, stage) => stage,
    };
    Some(PlannedStop { stage, ..stop })
}

/// Whether the controller would simply start a stopped member again.
fn would_restart_normally(inputs: &Inputs<'_>) -> bool {
    let Inputs { status, observed, now, .. } = *inputs;
    inputs.pause().is_none()
        && status.hibernation.is_none()
        && status.quorum.recovery().is_none()
        && status.restore.in_progress().is_none_or(Restoring::is_reversible)
        && observed.issued.user_ca.is_none_or(|validity| validity.is_valid_at(now))
}

/// The stop that `decision` begins for a healthy member.
fn cause_from_decision(inputs: &Inputs<'_>, member: u32, decision: &Step) -> Option<Cause> {
    let Step::Act(action) = decision else { return None };
    match *action {
        Action::RollMember { ordinal } | Action::MoveClients { ordinal } if ordinal == member => {
            Some(restart_cause(inputs))
        }
        Action::RetireMember { ordinal } if ordinal == member => {
            let pods = &inputs.observed.drift.as_ref()?.pods;
            [pods.replaceable, pods.crowded].contains(&Some(ordinal)).then_some(Cause::Membership)
        }
        _ => None,
    }
}

fn is_removal(member: u32, decision: &Step) -> bool {
    matches!(decision, Step::Act(Action::RemoveFromCluster { ordinal, .. }) if *ordinal == member)
}

/// Restarts the timer of a new member that waits to join, when another member has just joined. New members join one at
/// a time.
fn reset_timer_if_other_joined(inputs: &Inputs<'_>, member: &ObservedMember, stop: PlannedStop) -> PlannedStop {
    let has_joined = |(record, seen): (&MemberRecord, &ObservedMember)| {
        let was_joining =
            record.planned_stop.is_some_and(|stop| (stop.cause, stop.stage) == (Cause::Membership, Stage::Starting));
        was_joining && serves(seen, inputs.cluster_id())
    };
    let waits = stop.cause == Cause::Membership && member.process == Process::Absent;
    if waits && inputs.observed_members().any(has_joined) { PlannedStop { since: inputs.now, ..stop } } else { stop }
}

fn restart_cause(inputs: &Inputs<'_>) -> Cause {
    if inputs.instance.spec.hosting.kubernetes().is_some() { Cause::PodRestart } else { Cause::Restart }
}

/// A stop of the host that is seen for the first time. It does not excuse a member that restarts have not helped.
fn new_host_stop(record: &MemberRecord, member: &ObservedMember) -> Option<HostStop> {
    // Health checks often time out just before a host goes down.
    let was_running = matches!(record.phase, MemberPhase::Running | MemberPhase::Unhealthy);
    member.stopped_by.filter(|_| was_running && record.restarted_unresponsive == 0)
}

/// A stop that was not announced in the member's own record. It can begin only while no member is reported as down.
fn unannounced_stop(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> Option<PlannedStop> {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    if status.conditions.iter().any(|one| one.kind == ConditionKind::MembersHealthy && one.is_fault()) {
        return None;
    }

    // An earlier release recorded only this time when it restarted a member.
    if let Some(since) = record.stopped_healthy_at {
        return Some(PlannedStop::new(restart_cause(inputs), since));
    }

    // The eviction of the only member is an outage that cetcd did not choose.
    if member.is_terminating() && observed.draining.contains(&record.ordinal) && status.members.len() > 2 {
        return Some(PlannedStop::new(Cause::Eviction, now));
    }

    if record.phase != MemberPhase::Pending || record.version.is_some() {
        return None;
    }
    let mut retired = status.members.iter().filter(|other| other.retired).filter_map(|other| other.planned_stop);
    let replaced_since = retired.find(|stop| stop.cause == Cause::Membership).map(|stop| stop.since);
    let is_requested = status.observed_generation < instance.generation && instance.spec.requests.migration.is_none();
    let since = replaced_since.or(is_requested.then_some(now))?;
    Some(PlannedStop::new(Cause::Membership, since))
}

/// The planned stop of a member that is being replaced. It continues only if the member serves until the controller
/// stops or removes it.
fn stop_of_retired_member(stop: PlannedStop, member: u32, is_up: bool, decision: &Step) -> Option<PlannedStop> {
    match decision {
        Step::Act(
            Action::RemoveFromCluster { ordinal, .. }
            | Action::MoveClients { ordinal }
            | Action::RollMember { ordinal },
        ) if *ordinal == member && is_up => Some(PlannedStop { stage: Stage::Stopped, ..stop }),
        _ => (is_up || stop.stage == Stage::Stopped).then_some(stop),
    }
}

/// Whether the member's data is missing, unreadable, damaged or of another cluster.
fn has_bad_data(inputs: &Inputs<'_>, member: &ObservedMember, stop: PlannedStop) -> bool {
    let Inputs { status, observed, .. } = *inputs;
    let is_expected = match &member.data {
        Presence::Present => true,
        // A new member begins without data.
        Presence::Absent | Presence::Unknown(Doubt::Unconfirmed) => stop.cause == Cause::Membership,
        // No agent can report on a volume between two pods.
        Presence::Unknown(Doubt::Unobserved { .. } | Doubt::Terminating { .. }) => {
            !matches!(stop.cause, Cause::Host(_))
        }
        Presence::Unknown(Doubt::Unreadable { .. } | Doubt::Displaced { .. }) => false,
    };

    let on_disk = observed.survivor_states.iter().find(|state| state.ordinal == member.ordinal);
    let cluster_id = member.serving().map(|serving| serving.cluster_id).or(on_disk.map(|state| state.cluster_id));
    let is_foreign = cluster_id.is_some() && cluster_id != status.cluster_id;

    !is_expected || is_foreign || member.bad_data.is_some() || observed.objects.is_emergency()
}

fn cannot_start(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember, stop: PlannedStop) -> bool {
    let Inputs { observed, failed_starts, now, .. } = *inputs;
    let ordinal = record.ordinal;
    let is_refused = observed.drift.as_ref().is_some_and(|drift| drift.pods.refused_member == Some(ordinal));
    let is_stuck = observed.objects.stuck_pods.contains(&ordinal);
    let is_stranded = observed.objects.cordoned_member(ordinal).is_some_and(|member| member.is_stranded);

    is_refused
        || is_stranded
        || match stop.cause {
            Cause::Host(_) | Cause::Restart => {
                let has_failed = failed_starts.last_exit(record, member).is_some_and(|end| end.times > 0);
                has_failed || !(member.process.may_run() || inputs.can_start(record))
            }
            // The volume usually ties an unschedulable pod to the drained node.
            Cause::Eviction => is_stuck,
            // Starts fail until the new pod runs, so only Kubernetes' own verdict counts.
            Cause::PodRestart | Cause::Membership => is_stuck && has_elapsed(stop.since, POD_TROUBLE_GRACE, now),
        }
}
