//! Turns changes of the recorded status into events.

use cetcd_core::{
    Status,
    observed::{Observed, Process},
    recorded::{
        planned_stop::{Cause, HostStop},
        status::{MemberPhase, MemberRecord, Phase},
    },
    report::{
        condition::{ConditionKind, Severity, Trait},
        event::{DETAIL_PLANNED, DETAIL_REBOOT, DETAIL_SHUTDOWN, Event, EventKind, Level},
    },
};
use jiff::Timestamp;

use crate::{
    cluster::{health::why_down, planned::PlannedOutages},
    diagnosis::Diagnosis,
    record::{sickness, trust},
};

/// The events of the change from `before` to `after`, which follows from `observed`.
pub fn for_status_change(before: &Status, after: &Status, observed: &Observed, now: Timestamp) -> Vec<Event> {
    let mut events = Vec::new();
    for record in &after.members {
        let was = before.member(record.ordinal).map_or(MemberPhase::Pending, |member| member.phase);
        let served = matches!(was, MemberPhase::Running | MemberPhase::Learner);
        match record.phase {
            MemberPhase::Running if was != MemberPhase::Running => {
                events.push(Event::new(EventKind::MemberServing, now).member(record.ordinal));
            }
            MemberPhase::Unhealthy | MemberPhase::Stopped | MemberPhase::Pending if served => {
                events.extend(member_down_event(before, after, record, observed, now));
            }
            _ => {}
        }
    }
    events.extend(sickness::latency_event(&before.sickness, &after.sickness, observed.signs.latency.as_ref(), now));
    events.extend(upkeep_stopped_event(before, after, now));
    if before.shown_phase() != after.shown_phase() {
        let level = if after.phase == Phase::Abnormal { Level::Warning } else { Level::Info };
        let words = format!("{} → {}", state_label(before), state_label(after));
        events.push(Event::new(EventKind::StatusChanged, now).level(level).detail(words));
    }
    events
}

fn upkeep_stopped_event(before: &Status, after: &Status, now: Timestamp) -> Option<Event> {
    let reason = after.upkeep.as_ref()?.stop_reason()?;
    let was_open = before.upkeep.as_ref()?.is_open();
    was_open.then(|| Event::new(EventKind::UpkeepStopped, now).level(Level::Warning).reason(reason.clone()))
}

/// The phase, with the health in place of `abnormal`.
fn state_label(status: &Status) -> &'static str {
    match status.shown_phase() {
        Phase::Abnormal => Diagnosis::from_conditions(&status.conditions).health().for_abnormal_status().as_str(),
        phase => phase.as_str(),
    }
}

/// The event for a member that has stopped serving. The stop is reported as planned if the member is being restarted,
/// defragmented or restored. There is no event for a member that only waits for an election.
fn member_down_event(
    before: &Status,
    status: &Status,
    record: &MemberRecord,
    observed: &Observed,
    now: Timestamp,
) -> Option<Event> {
    let event = Event::new(EventKind::MemberDown, now).member(record.ordinal);
    let Some(member) = observed.member(record.ordinal) else { return Some(event.level(Level::Warning)) };
    if let Some(stop) = record.planned_stop {
        return Some(event.detail(match stop.cause {
            Cause::Host(HostStop::Reboot) => DETAIL_REBOOT,
            Cause::Host(HostStop::Shutdown) => DETAIL_SHUTDOWN,
            Cause::Restart | Cause::PodRestart | Cause::Eviction | Cause::Membership => DETAIL_PLANNED,
        }));
    }

    let was_stopped =
        before.member(record.ordinal).is_some_and(|former| trust::was_recently_stopped_healthy(former, now));
    let rolls = member.started_with.as_deref().is_some_and(|line| line != record.run.config_line());
    let is_replaced =
        status.restore.in_progress().is_some_and(|begun| begun.committed) || status.quorum.recovery().is_some();
    let is_defragmented = member.process == Process::Running && status.is_defragmenting(record.ordinal);
    if was_stopped || is_replaced || is_defragmented || status.hibernation.is_some() {
        return Some(event.detail(DETAIL_PLANNED));
    }
    let responds = observed.survivor_states.iter().any(|state| state.ordinal == record.ordinal && state.answers);
    if responds && status.fails_transiently(ConditionKind::Quorum) {
        return None;
    }
    let why = status.cluster_id.map_or_default(|cluster_id| why_down(status, member, cluster_id));
    Some(event.level(if rolls || status.phase == Phase::Restoring { Level::Info } else { Level::Warning }).reason(why))
}

/// Emits events for the conditions that changed since they were last reported, and records that in `status`.
///
/// Interruptions that a requested change may cause are not reported while it runs. Neither is an election or a planned
/// stop.
pub fn report_conditions(status: &mut Status, now: Timestamp) -> Vec<Event> {
    let is_electing = status.fails_transiently(ConditionKind::Quorum)
        && !status.fails_due_to_planned_stop(ConditionKind::Quorum, now);
    let calm = matches!(status.phase, Phase::Running | Phase::Abnormal) && !is_electing;
    let mut events = Vec::new();
    for condition in &mut status.conditions {
        let severity = condition.severity();
        let (kind, level) = match condition.reported {
            Some(_) if condition.holds => (EventKind::ConditionCleared, Level::Info),
            reported if condition.is_fault() && reported != Some(severity) => {
                if condition.kind.has(Trait::Serving) && !calm {
                    continue;
                }
                (EventKind::ConditionRaised, level_of(severity))
            }
            _ => continue,
        };
        condition.reported = (!condition.holds).then_some(severity);
        events
            .push(Event::new(kind, now).level(level).detail(condition.kind.as_str()).reason(condition.reason.clone()));
    }
    events
}

fn level_of(severity: Severity) -> Level {
    match severity {
        Severity::Info => Level::Info,
        Severity::Warning => Level::Warning,
        Severity::Critical => Level::Error,
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::report::condition::{set, set_severity};

    use super::*;
    use crate::testing::at;

    fn emitted(status: &mut Status) -> Vec<(EventKind, Level, String)> {
        report_conditions(status, at(9)).into_iter().map(|event| (event.kind, event.level, event.detail)).collect()
    }

    fn with(phase: Phase, kind: ConditionKind, holds: bool) -> Status {
        let mut status = Status { phase, ..Status::default() };
        set(&mut status.conditions, kind, holds, "why", at(1));
        status
    }

    #[test]
    fn a_condition_is_reported_once_when_it_fails_and_once_when_it_holds_again() {
        let mut status = with(Phase::Abnormal, ConditionKind::Quorum, false);
        let raised = (EventKind::ConditionRaised, Level::Error, "Quorum".to_owned());
        assert_eq!(emitted(&mut status), [raised]);
        set(&mut status.conditions, ConditionKind::Quorum, false, "another reason", at(2));
        assert_eq!(emitted(&mut status), []);
        set(&mut status.conditions, ConditionKind::Quorum, true, "", at(3));
        let cleared = (EventKind::ConditionCleared, Level::Info, "Quorum".to_owned());
        assert_eq!(emitted(&mut status), [cleared]);
        assert_eq!(emitted(&mut status), []);
    }

    #[test]
    fn what_a_change_interrupts_is_reported_only_if_it_outlasts_the_change() {
        let mut status = with(Phase::Upgrading, ConditionKind::MembersHealthy, false);
        assert_eq!(emitted(&mut status), []);
        status.phase = Phase::Abnormal;
        assert_eq!(emitted(&mut status).len(), 1);
        let mut status = with(Phase::Upgrading, ConditionKind::SpaceLeft, false);
        assert_eq!(emitted(&mut status).len(), 1, "an upgrade uses no space up");
    }

    #[test]
    fn what_gets_worse_is_reported_again() {
        let mut status = with(Phase::Running, ConditionKind::QuotaLeft, false);
        for (severity, level) in [(Severity::Info, Level::Info), (Severity::Critical, Level::Error)] {
            set_severity(&mut status.conditions, ConditionKind::QuotaLeft, Some(severity));
            assert_eq!(emitted(&mut status), [(EventKind::ConditionRaised, level, "QuotaLeft".to_owned())]);
        }
    }

    #[test]
    fn status_event_names_the_health() {
        let running = with(Phase::Running, ConditionKind::Quorum, true);
        for (kind, expected) in
            [(ConditionKind::MembersHealthy, "running → degraded"), (ConditionKind::Quorum, "running → not_serving")]
        {
            let events = for_status_change(&running, &with(Phase::Abnormal, kind, false), &Observed::default(), at(2));
            assert_eq!(events[0].detail, expected);
        }
    }

    #[test]
    fn a_status_that_stays_reports_nothing() {
        let status = with(Phase::Running, ConditionKind::Quorum, true);
        assert_eq!(for_status_change(&status, &status, &Observed::default(), at(1)), []);
        assert_eq!(emitted(&mut status.clone()), []);
    }
}
