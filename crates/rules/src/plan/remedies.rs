//! Remedies for members that run, but slow the cluster down. See `docs/design/diagnosis.md#sick-members`.

use cetcd_core::{
    Backoff,
    base::clock::is_over,
    recorded::sickness::{Ailment, Sick, Topic},
};

use super::{
    Action, Because, Decision, Fact, Inputs, MemberRecord, Plan, Reason, SignedDuration, Step, defragment, diverged,
};
use crate::cluster::sickness::{allows_remedies, is_sound};

/// The names of the two rules.
pub(super) const MOVE_LEADER: &str = "relieve-leader";
pub(super) const MOVE_CLIENTS: &str = "relieve-clients";

/// The pause after each transfer. If the fault follows the leadership, the transfers become rare.
const BETWEEN_TRANSFERS: Backoff = Backoff::seconds(120, 6 * 3600);

/// How long a disk must have been slow before its member is restarted.
const RESTART_AFTER: SignedDuration = SignedDuration::from_secs(60);
/// The shortest time between two such restarts in one cluster.
const BETWEEN_RESTARTS: SignedDuration = SignedDuration::from_hours(1);

/// Transfers the leadership from a sick member to a sound one.
pub(super) fn move_leader(inputs: &Inputs<'_>) -> Option<Plan> {
    let sickness = &inputs.status.sickness;
    if sickness.findings.is_empty() || !allows_remedies(inputs) {
        return None;
    }
    if let Some(last) = sickness.transfer
        && !is_over(last.at, BETWEEN_TRANSFERS.signed_pause(last.times.saturating_sub(1)), inputs.now)
    {
        return None;
    }

    let serving = inputs.serving();
    let from = serving.iter().find(|(_, member)| member.leads())?.0.ordinal;
    // The owner chose this leader in spite of the fault.
    let is_accepted =
        |sick: &Sick| sickness.chosen.is_some_and(|chosen| chosen.ordinal == from && sick.since <= chosen.at);
    let sick =
        sickness.findings.iter().find(|sick| harms_as_leader(inputs, &sick.ailment, from) && !is_accepted(sick))?;

    let (record, member) = serving.iter().find(|(record, _)| record.ordinal != from && is_healthy(inputs, record))?;
    let transfer = Action::MoveLeader { from, to: record.ordinal, id: member.serving()?.member_id };
    Some(transfer.because(sick.ailment.reason()))
}

/// Whether other members' clients suffer because this member leads.
fn harms_as_leader(inputs: &Inputs<'_>, ailment: &Ailment, leader: u32) -> bool {
    let is_down = |ordinal| inputs.observed.member(ordinal).is_some_and(|member| member.serving().is_none());
    match *ailment {
        Ailment::SlowDisk { ordinal, .. } | Ailment::Flapping { ordinal, .. } => ordinal == leader,
        Ailment::FailedLink { ordinal, other } => {
            (ordinal == leader && is_down(other)) || (other == leader && is_down(ordinal))
        }
        Ailment::RefusesConnections { .. } => false,
    }
}

/// Whether a serving member has no finding, and the last metrics confirm that.
fn is_healthy(inputs: &Inputs<'_>, record: &MemberRecord) -> bool {
    let has_data = inputs.observed.member(record.ordinal).is_some_and(|member| member.data.is_present());
    has_data
        && is_sound(inputs.status, record.ordinal)
        && inputs.observed.signs.fit.contains(&record.ordinal)
        && !diverged::is_behind(inputs, record)
}

/// Restarts a follower with a slow disk once, which makes its clients connect to the others.
pub(super) fn move_clients(inputs: &Inputs<'_>) -> Option<Plan> {
    let (&MemberRecord { ordinal, .. }, sick) = next_restart(inputs)?;
    let because = Reason::from(Fact::ClientsOnSlowMember { ordinal }).and(sick.ailment.reason());
    Some(Action::MoveClients { ordinal }.because(because))
}

/// The member that [`move_clients`] restarts next. The endpoint drains it first.
pub(super) fn next_restart<'a>(inputs: &Inputs<'a>) -> Option<(&'a MemberRecord, &'a Sick)> {
    let Inputs { status, observed, now, .. } = *inputs;
    let last = status.sickness.moved_clients_at;
    let is_due = |record: &'a MemberRecord| {
        let sick = status.sickness.finding(Topic::Disk(record.ordinal))?;
        let is_first = last.is_none_or(|at| at < sick.since && is_over(at, BETWEEN_RESTARTS, now));
        let has_clients = observed.endpoint.draining.contains(&record.client);
        (sick.is_avoided && is_first && has_clients && is_over(sick.since, RESTART_AFTER, now))
            .then_some((record, sick))
    };
    let (record, sick) = status.members.iter().find_map(is_due)?;

    let mut others = status.members.iter().filter(|other| other.ordinal != record.ordinal);
    let is_safe = allows_remedies(inputs)
        && inputs.can_spare_one()
        && defragment::can_restart(inputs, record)
        && others.all(|other| is_healthy(inputs, other))
        && !observed.member(record.ordinal)?.leads()
        && !observed.snapshot_running;
    is_safe.then_some((record, sick))
}

impl Decision {
    /// The action, if it is a remedy for a sick member.
    pub fn remedy(&self) -> Option<&Action> {
        let Step::Act(action) = &self.step else { return None };
        [MOVE_LEADER, MOVE_CLIENTS].contains(&self.rule?.name).then_some(action)
    }
}
