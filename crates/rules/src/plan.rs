//! The planner, which chooses the next step from the desired state, the recorded status and an observation.
//!
//! It is a pure function, so that every small state can be explored and every decision replayed.
//!
//! It tries the rules in the order of [`RULES`].

mod auth;
pub mod bump;
mod certificates;
mod connections;
mod cordon;
mod corrupt;
mod creation;
mod defragment;
pub mod deletion;
mod diverged;
mod downgrade;
mod endpoint;
#[cfg(test)]
mod evidence;
mod external;
mod hibernation;
mod internet;
mod jobs;
mod maintenance;
mod membership;
mod migration;
mod nodes;
mod objects;
mod peer_urls;
mod recovery;
mod recovery_source;
mod release;
mod remedies;
mod requested;
mod restart;
pub mod restore;
pub mod reverted;
mod rollback;
mod rolling;
mod rules;
mod shrink;
mod space;
#[cfg(test)]
pub(crate) mod tests;
mod unresponsive;
pub(crate) mod upkeep;

use cetcd_core::{
    base::quorum::quorum,
    effects::action::Action,
    observed::{Observed, ObservedMember, Peer, Process},
    recorded::status::MemberRecord,
    report::reason::{Fact, Reason},
};
use jiff::{SignedDuration, Timestamp};

pub(crate) use self::defragment::disk_space_shortage;
pub(crate) use self::maintenance::is_pausing_between_members;
pub(crate) use self::remedies::blocked_remedy;
pub use self::{
    auth::is_auth_converged,
    certificates::member_revocations,
    connections::old_connections_to_record,
    corrupt::{
        HashAgreement, REPLACEMENT_RESET_INTERVAL, agreeing_ordinals, hash_agreement, is_sole_listed_member,
        may_be_replaced,
    },
    creation::has_all_addresses,
    defragment::has_leftovers,
    endpoint::serving_client_addresses,
    internet::why_not_public,
    maintenance::is_worth_defragmenting,
    membership::never_started_fact,
    peer_urls::peer_url_edited_fact,
    recovery::failed_recovery,
    rollback::MAX_QUICK_EXITS,
    rules::{RULES, Rule, Scope},
    unresponsive::is_unresponsive,
};
use crate::cluster::inputs::{Inputs, serves};

/// The next step, with the rule that chose it and the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The rule that decided. `None` if the instance has converged.
    pub rule: Option<&'static Rule>,
    /// The reason for the step.
    pub because: Reason,
    /// The next step.
    pub step: Step,
    /// Whether the rule asks for a job that is already running. The step is then a wait.
    pub runs_job: bool,
}

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Do this, then observe again.
    Act(Action),
    /// Nothing can be done until something changes, or until the given time.
    Wait {
        /// The latest time for the next observation. `None` if only a change matters.
        until: Option<Timestamp>,
    },
    /// The instance is in its desired state.
    Converged,
}

impl Step {
    /// Whether the step may take long enough to be shown to users.
    pub fn may_take_long(&self) -> bool {
        match self {
            Self::Act(action) => action.may_take_long(),
            Self::Wait { .. } | Self::Converged => true,
        }
    }
}

/// The result of a rule: a step and its reason.
struct Plan {
    step: Step,
    because: Reason,
}

impl Plan {
    /// Waits until something changes, or until a time.
    fn wait(until: Option<Timestamp>, because: impl Into<Reason>) -> Self {
        Self { step: Step::Wait { until }, because: because.into() }
    }
}

/// Turns an action into a plan.
trait IntoPlan {
    /// Returns the plan to perform the action for this reason.
    fn because(self, because: impl Into<Reason>) -> Plan;
}

impl IntoPlan for Action {
    fn because(self, because: impl Into<Reason>) -> Plan {
        Plan { step: Step::Act(self), because: because.into() }
    }
}

/// Describes the restart or replacement that is planned for a member that is down.
pub fn planned_repair(inputs: &Inputs<'_>, member: &ObservedMember) -> Option<Fact> {
    let record = inputs.status.member(member.ordinal)?;
    reverted::other_cluster_fact(inputs.status, inputs.observed, member.ordinal)
        .or_else(|| unresponsive::planned_restart_fact(inputs, record, member))
        .or_else(|| corrupt::replacement_due_fact(inputs, record, member))
}

/// Returns the step of the first of [`RULES`] that applies.
pub fn decide(inputs: &Inputs<'_>) -> Decision {
    for rule in RULES.iter().filter(|rule| rule.scope.covers(&inputs.instance.spec.hosting)) {
        if let Some(Plan { step, because }) = (rule.ask)(inputs) {
            if step == Step::Converged {
                break;
            }
            // A rule keeps requesting its job until the job's result is recorded.
            let runs_job = matches!(&step, Step::Act(action) if inputs.observed.job_of_same_kind(action).is_some());
            let step = if runs_job { Step::Wait { until: None } } else { step };
            let decision = Decision { rule: Some(rule), because, step, runs_job };
            #[cfg(test)]
            evidence::log_decision(&decision);
            return decision;
        }
    }
    Decision { rule: None, because: Reason::default(), step: Step::Converged, runs_job: false }
}

impl Inputs<'_> {
    /// Waits while it is unknown whether a recorded member has its data. Steps that replace data call this first.
    fn wait_for_unknown_data(&self) -> Option<Plan> {
        let unknown = |(record, member): (&MemberRecord, &ObservedMember)| {
            Some(Fact::DataUnknown { ordinal: record.ordinal, doubt: member.data.doubt()?.clone() })
        };
        self.observed_members().find_map(unknown).map(|fact| Plan::wait(None, fact))
    }
}
