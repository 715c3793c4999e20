//! Rolling restarts, which apply a new member configuration. Followers go first and the leader last. Each member must
//! serve again before the next one stops.

use cetcd_core::{
    EtcdVersion,
    desired::{instance::RunConfig, operation::OperationKind},
    recorded::internet::{advertised_urls, shared_urls},
};

use super::{
    Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Plan, connections, downgrade, nodes, restart,
};
use crate::cluster::divergence::may_lose_password_changes;

/// After this many exits in a row, a member gets the desired configuration at once.
const EXITS_BEFORE_RECONFIGURING: u32 = 3;

/// The desired member configuration, and its one-line form that a running process reports.
pub(super) struct DesiredConfig {
    run: RunConfig,
    line: String,
}

impl DesiredConfig {
    pub fn from_inputs(inputs: &Inputs<'_>) -> Self {
        let run = inputs.run_config();
        Self { line: run.config_line(), run }
    }

    fn version(&self) -> &EtcdVersion {
        &self.run.version
    }

    /// Whether the member's recorded or running configuration differs from the desired one.
    pub fn differs(&self, record: &MemberRecord, member: &ObservedMember) -> bool {
        record.run != self.run || member.started_with.as_deref() != Some(self.line.as_str())
    }
}

/// The next step of a rolling restart. Every member serves when this rule runs.
pub(super) fn next_step(inputs: &Inputs<'_>) -> Option<Plan> {
    let wanted = DesiredConfig::from_inputs(inputs);
    let pending: Vec<_> =
        inputs.serving_voters().into_iter().filter(|(r, m)| needs_restart(inputs, r, m, &wanted)).collect();
    let (record, member) = *pending.first()?;
    if !inputs.observed.installed {
        return Some(restart::install_missing_version(inputs));
    }
    if awaits_snapshot(inputs) {
        return Some(take_upgrade_snapshot(&wanted));
    }
    if let Some(plan) = downgrade::prepare(inputs) {
        return Some(plan);
    }
    // Two voters cannot spare one, so a pending resize goes first.
    if !inputs.can_spare_voter() || nodes::why_rollout_stalled(inputs).is_some() {
        return None;
    }
    if let Some(next) = next_to_restart(inputs) {
        let warning = may_lose_password_changes(inputs.instance, inputs.status).then_some(Fact::PasswordsMustNotChange);
        let because = super::Reason::from(why_restart(inputs, next, &wanted)).and(warning);
        return Some(Action::RollMember { ordinal: next.ordinal }.because(because));
    }
    // Only the leader is left. It transfers leadership to a restarted member. A single member simply restarts.
    debug_assert!(member.leads(), "a pending member that does not lead is the next");
    let done = |other: &MemberRecord| pending.iter().all(|(r, _)| r.ordinal != other.ordinal);
    let action =
        inputs.leadership_transfer(record.ordinal, done).unwrap_or(Action::RollMember { ordinal: record.ordinal });
    Some(action.because(why_restart(inputs, record, &wanted)))
}

fn why_restart(inputs: &Inputs<'_>, record: &MemberRecord, wanted: &DesiredConfig) -> Fact {
    let ordinal = record.ordinal;
    if record.run.version != *wanted.version() {
        let (runs, wanted) = (record.run.version.clone(), wanted.version().clone());
        return Fact::RunsOtherVersion { ordinal, runs, wanted };
    }
    let member = inputs.observed.member(ordinal);
    if member.is_some_and(|member| wanted.differs(record, member) || advertises_other_urls(inputs, record, member)) {
        Fact::RunsWithOtherSettings { ordinal }
    } else if inputs.is_requested(OperationKind::RestartMembers, ordinal) {
        Fact::Requested
    } else if connections::needs_restart(inputs, ordinal) {
        Fact::AccessNarrowed
    } else {
        Fact::StartedByEarlierRelease { ordinals: vec![ordinal] }
    }
}

/// Takes the snapshot that a change of the version begins with.
fn take_upgrade_snapshot(wanted: &DesiredConfig) -> Plan {
    Action::TakeUpgradeSnapshot.because(Fact::UpgradeNeedsSnapshot { version: wanted.version().clone() })
}

/// Gives a crash-looping member the desired configuration.
///
/// Its present configuration may be the cause, and no rolling restart would ever reach it. It does not serve, so
/// clients are not affected.
pub(super) fn reconfigure_failing(inputs: &Inputs<'_>) -> Option<Plan> {
    let wanted = DesiredConfig::from_inputs(inputs);
    let (record, member) = inputs.observed_members().find(|(record, member)| {
        let keeps_ending = inputs.last_exit(record, member).is_some_and(|end| end.times >= EXITS_BEFORE_RECONFIGURING);
        // Only a member that serves can prepare its data for an earlier minor version.
        let is_unprepared =
            inputs.instance.spec.requests.is_downgrade() && record.run.version.minor > wanted.version().minor;
        let may_change = record.run != wanted.run && !is_unprepared;
        may_change && member.data.is_present() && keeps_ending && restart::may_be_listed(inputs, record)
    })?;
    if record.run.version != *wanted.version() {
        if !inputs.observed.installed {
            return Some(restart::install_missing_version(inputs));
        }
        if inputs.status.awaits_snapshot(&inputs.instance.spec, &record.run.version) {
            // Without a snapshot to go back to, the version stays.
            return (!inputs.serving_voters().is_empty()).then(|| take_upgrade_snapshot(&wanted));
        }
    }
    let because = inputs.why_down(&[member.ordinal]).and(why_restart(inputs, record, &wanted));
    Some(Action::RollMember { ordinal: record.ordinal }.because(because))
}

/// Waits while members differ from what is desired and none can be restarted.
pub(super) fn await_pending_restarts(inputs: &Inputs<'_>) -> Option<Plan> {
    let wanted = DesiredConfig::from_inputs(inputs);
    let (record, _) = inputs.serving_voters().into_iter().find(|(r, m)| needs_restart(inputs, r, m, &wanted))?;
    let because =
        [why_restart(inputs, record, &wanted), nodes::why_rollout_stalled(inputs).unwrap_or(Fact::NoneCanBeSpared)];
    Some(Plan::wait(None, because.into_iter().collect::<super::Reason>()))
}

/// The follower to restart next, which the endpoint must drain. `None` if the restart is blocked, or only the leader is
/// left.
pub(super) fn next_to_restart<'a>(inputs: &Inputs<'a>) -> Option<&'a MemberRecord> {
    let wanted = DesiredConfig::from_inputs(inputs);
    let serving = inputs.serving_voters();
    let ready = serving.len() == inputs.status.members.len()
        && inputs.can_spare_voter()
        && nodes::why_rollout_stalled(inputs).is_none()
        && inputs.observed.installed
        && !awaits_snapshot(inputs)
        && downgrade::prepare(inputs).is_none();
    let mut pending = serving.into_iter().filter(|(r, m)| needs_restart(inputs, r, m, &wanted));
    if ready { pending.find(|(_, m)| !m.leads()).map(|(record, _)| record) } else { None }
}

/// Whether a member needs a restart: its configuration is out of date, an earlier release started it, the owner
/// requested one, or nothing else can close its old connections.
fn needs_restart(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember, wanted: &DesiredConfig) -> bool {
    wanted.differs(record, member)
        || advertises_other_urls(inputs, record, member)
        || (member.outdated && inputs.may_refresh)
        || inputs.is_requested(OperationKind::RestartMembers, record.ordinal)
        || connections::needs_restart(inputs, record.ordinal)
}

/// Whether the public address was opened or closed since the member started. A member that an earlier release started reports
/// no URLs, and waits for the maintenance window. Gaining a member port is no reason for a restart.
fn advertises_other_urls(inputs: &Inputs<'_>, record: &MemberRecord, member: &ObservedMember) -> bool {
    let Inputs { instance, status, .. } = *inputs;
    // The status records a blocked port only after this decision, which must not finish a task.
    let is_blocked = inputs.observed.endpoint.member_ports.blocked == Some(true);
    member.advertised.as_ref().is_some_and(|urls| {
        (is_blocked || *urls != advertised_urls(instance, status, record))
            && *urls != shared_urls(instance, status, record)
    })
}

/// Whether the rolling restart changes the version, and its snapshot is still missing.
fn awaits_snapshot(inputs: &Inputs<'_>) -> bool {
    inputs.status.members.iter().any(|record| inputs.status.awaits_snapshot(&inputs.instance.spec, &record.run.version))
}
