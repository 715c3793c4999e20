//! Decides what is wrong with an instance, and what its owner should do. See `docs/design/diagnosis.md`.
//!
//! ```text
//!   observation ─► checks ─► findings ─► stored conditions ─► main cause ─► advice ─► Diagnosis
//!                               ▲                                  ▲
//!                               └──────────── CAUSES ──────────────┘
//! ```

pub mod advice;
pub mod alerting;
pub mod assess;
pub mod causes;
pub mod checks;
pub mod current;
pub mod next_step;
pub mod restore_step;
pub mod situation;

use std::cmp::Reverse;

use cetcd_core::report::{
    condition::{Condition, ConditionKind, Severity, Trait, is_transient, is_version_notice},
    health::Health,
    margin,
    reason::Fact,
};
use jiff::Timestamp;

use self::{advice::Advice, alerting::is_alert, next_step::NextStep};

/// The health, main problem and advice of one instance, as the API, the custom resources and the alerts report them.
#[derive(Debug, Clone)]
pub struct Diagnosis<'a> {
    conditions: &'a [Condition],
    advice: Option<Advice>,
}

impl<'a> Diagnosis<'a> {
    /// The diagnosis from all conditions of an instance. Each has its general advice.
    pub fn from_conditions(conditions: &'a [Condition]) -> Self {
        Self { conditions, advice: None }
    }

    /// Adds the advice for the main cause. It takes more to compute, because it depends on what can be restored.
    #[must_use]
    pub fn with_advice(self, advice: Option<Advice>) -> Self {
        Self { advice, ..self }
    }

    /// Whether every failing condition is only a notice. An instance is not healthy before its first observation, or during
    /// a planned stop. It is healthy between recurring faults, so that no wait for a repair has to outlast that warning.
    pub fn is_healthy(&self) -> bool {
        let is_notice = |condition: &Condition| condition.severity() == Severity::Info && !condition.is_planned();
        let is_fine = |one: &Condition| one.holds || is_notice(one) || one.kind == ConditionKind::InstanceStable;
        !self.conditions.is_empty() && self.conditions.iter().all(is_fine)
    }

    /// The health in one word. A member that is down is `Degraded` only if nothing worse is known or suspected.
    pub fn health(&self) -> Health {
        let faults = || self.conditions.iter().filter(|one| one.is_fault() && !self.follows_planned_stop(one));
        let fails = |kind| faults().any(|one| one.kind == kind);
        let is_grave = |one: &Condition| {
            one.severity() == Severity::Critical
                || one.kind.has(Trait::LostData)
                || one.kind == ConditionKind::HistoryConfirmed
        };
        let has_quorum = margin::failing_condition(self.conditions, ConditionKind::Quorum).is_none();

        // Health checks time out sooner than most clients do, so a slow cluster may still accept their writes.
        let is_slow = |one: &Condition| {
            matches!(one.reason.facts().first(), Some(Fact::MembersAreSlow { .. } | Fact::LeaderIsSlow { .. }))
        };
        let has_lost_quorum = faults().any(|one| one.kind == ConditionKind::Quorum && !is_slow(one));

        if self.conditions.is_empty() {
            Health::Unknown
        } else if fails(ConditionKind::HistoryKept) {
            Health::DataLost
        } else if has_lost_quorum || fails(ConditionKind::EndpointServing) {
            Health::NotServing
        } else if self.is_healthy() && !fails(ConditionKind::InstanceStable) {
            Health::Healthy
        } else if fails(ConditionKind::MembersHealthy) && has_quorum && !faults().any(is_grave) {
            Health::Degraded
        } else if self.main_condition().is_some_and(Condition::is_planned) {
            Health::Planned
        } else {
            Health::NeedsAttention
        }
    }

    /// The problem to deal with first: the most urgent one, and a cause before its consequences. The advice for a lost
    /// quorum would mislead if the disk is full.
    pub fn main_condition(&self) -> Option<&'a Condition> {
        let failing = self.conditions.iter().filter(|condition| !condition.holds && !is_version_notice(condition));
        let causes = failing.filter(|condition| !self.follows_planned_stop(condition));

        // A planned outage needs no action, but it explains more than a warning about backups does.
        let rank = |condition: &Condition| {
            let is_planned_outage = condition.is_planned() && condition.kind.has(Trait::Vital);
            if is_planned_outage { Severity::Warning } else { condition.severity() }
        };
        causes.max_by_key(|condition| (rank(condition), causes_outage(condition), Reverse(condition.kind)))
    }

    /// The lost quorum or the planned stop that `condition` merely follows from, if any.
    pub fn cause_of(&self, condition: &Condition) -> Option<&'a Condition> {
        let lost = margin::failing_condition(self.conditions, ConditionKind::Quorum);
        let planned =
            margin::failing_condition(self.conditions, ConditionKind::MembersHealthy).filter(|one| one.is_planned());
        let cause = lost.or(planned)?;

        let follows = match condition.kind {
            kind if kind == cause.kind => false,
            _ if condition.is_planned() => true,
            // A member's own fault stays visible while the others start.
            ConditionKind::MembersHealthy => !cause.is_planned(),
            kind if kind.has(Trait::MayFollowOutage) => lost.is_some() && condition.since >= cause.since,
            kind => kind.has(Trait::FollowsOutage),
        };
        (follows && !condition.holds).then_some(cause)
    }

    fn follows_planned_stop(&self, condition: &Condition) -> bool {
        self.cause_of(condition).is_some_and(Condition::is_planned)
    }

    /// The step that replaces the general advice of a failing condition, if the main cause explains that condition.
    pub fn step_for(&self, condition: &Condition) -> Option<&NextStep> {
        if condition.is_planned() {
            return Some(&NextStep::AwaitMembers);
        }

        let Advice { entry, step, .. } = self.advice.as_ref()?;
        // Waiting does not help a member that has a fault of its own.
        let helps = *step != NextStep::AwaitMembers || is_transient(&condition.reason);
        (helps && (entry.explains)(condition.kind)).then_some(step)
    }

    /// The conditions that a person should be notified of.
    pub fn alerts(&self, now: Timestamp) -> impl Iterator<Item = &'a Condition> {
        self.conditions.iter().filter(move |one| is_alert(one, now) && !self.follows_planned_stop(one))
    }
}

/// Whether a failing condition is the reason for an outage at the same time.
fn causes_outage(condition: &Condition) -> bool {
    match condition.kind {
        ConditionKind::HostDiskLeft => condition.severity() == Severity::Critical,
        ConditionKind::LeaseRuns => matches!(condition.reason.facts(), [Fact::IsolatedSince { .. }]),
        kind => kind.has(Trait::CausesOutage),
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::{EtcdVersion, recorded::status::FailedUpgrade, report::reason::Reason};

    use super::*;
    use crate::testing::at;

    #[test]
    fn lost_data_or_quorum_is_never_degraded() {
        use ConditionKind::{
            BackupsRecent, EndpointServing, HistoryConfirmed, HistoryKept, MembersHealthy, Quorum, SpaceLeft,
        };
        let health = |kinds: &[ConditionKind]| {
            let failing: Vec<_> = kinds.iter().map(|kind| Condition::new(*kind, false, "why", at(0))).collect();
            Diagnosis::from_conditions(&failing).health()
        };

        assert_eq!(health(&[]), Health::Unknown);
        assert_eq!(health(&[MembersHealthy, BackupsRecent]), Health::Degraded);
        assert_eq!(health(&[MembersHealthy, Quorum]), Health::NotServing);
        assert_eq!(health(&[MembersHealthy, EndpointServing]), Health::NotServing);
        assert_eq!(health(&[MembersHealthy, Quorum, HistoryKept]), Health::DataLost);
        assert_eq!(health(&[MembersHealthy, HistoryConfirmed]), Health::NeedsAttention);
        assert_eq!(health(&[MembersHealthy, SpaceLeft]), Health::NeedsAttention);
    }

    #[test]
    fn slow_cluster_is_not_said_to_have_stopped_serving() {
        let (since, running, voters) = (at(0), 3, 3);
        for fact in [Fact::MembersAreSlow { since, running, voters }, Fact::LeaderIsSlow { since, running, voters }] {
            let slow = [Condition::new(ConditionKind::Quorum, false, fact, since)];
            assert_eq!(Diagnosis::from_conditions(&slow).health(), Health::NeedsAttention);
        }
    }

    #[test]
    fn planned_stop_is_no_fault() {
        let stopped = [Condition::new(ConditionKind::Quorum, false, Fact::StartsAfterReboot, at(0))];
        assert_eq!(Diagnosis::from_conditions(&stopped).health(), Health::Planned);

        let down = Condition::new(ConditionKind::MembersHealthy, false, "why", at(0));
        assert_ne!(Diagnosis::from_conditions(&[stopped[0].clone(), down]).health(), Health::Degraded);
    }

    #[test]
    fn a_cause_is_shown_before_what_follows_from_it_and_nothing_else_hides_a_lost_quorum() {
        use ConditionKind::{HostDiskLeft, LeaseRuns, Quorum};
        let at = Timestamp::UNIX_EPOCH;
        let beside_a_lost_quorum = |kind, grade, reason: Option<Fact>| {
            let other = Condition { grade: Some(grade), ..Condition::new(kind, false, reason, at) };
            Diagnosis::from_conditions(&[Condition::new(Quorum, false, "", at), other])
                .main_condition()
                .expect("two are broken")
                .kind
        };
        assert_eq!(beside_a_lost_quorum(HostDiskLeft, Severity::Critical, None), HostDiskLeft);
        assert_eq!(beside_a_lost_quorum(HostDiskLeft, Severity::Warning, None), Quorum);
        assert_eq!(beside_a_lost_quorum(LeaseRuns, Severity::Critical, Some(Fact::IsolatedSince { at })), LeaseRuns);
        assert_eq!(beside_a_lost_quorum(LeaseRuns, Severity::Critical, Some(Fact::LeaseEnds { at, days: 0 })), Quorum);
    }

    #[test]
    fn an_archive_that_stops_with_the_quorum_is_its_symptom() {
        let failing = |kind, second| Condition::new(kind, false, "", Timestamp::constant(second, 0));
        let all = [failing(ConditionKind::Quorum, 10)];
        let follows = |second| {
            Diagnosis::from_conditions(&all).cause_of(&failing(ConditionKind::ArchiveCurrent, second)).is_some()
        };
        assert_eq!([5, 15].map(follows), [false, true]);
    }

    #[test]
    fn a_failed_upgrade_is_the_cause_of_an_outage_that_began_with_it_and_of_no_later_one() {
        let version = EtcdVersion::new(3, 5, 99);
        let failed = FailedUpgrade {
            upgrade: 1,
            version,
            back_to: None,
            reason: Reason::default(),
            at: at(10),
            is_healed: false,
        };
        let shown = |since| {
            let mut all = vec![Condition::new(ConditionKind::Quorum, false, "", at(since))];
            failed.finding(&all).record(ConditionKind::UpgradeSucceeded, &mut all, at(20));
            Diagnosis::from_conditions(&all).main_condition().expect("two are broken").kind
        };
        assert_eq!([shown(5), shown(15)], [ConditionKind::UpgradeSucceeded, ConditionKind::Quorum]);
    }
}
