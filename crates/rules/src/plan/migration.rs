//! The rules of a migration. See `docs/design/external-clusters.md#migration`.
//!
//! While the source has members, [`abort`] or [`run`] always returns a plan. No later rule runs then, unless it is
//! called from here.

use cetcd_core::{
    base::clock::has_elapsed,
    desired::migration::{Goal, Migration},
    effects::migration::MigrationStep,
    security::certificates::CertificateFileState,
};

use super::{
    Action, Fact, Inputs, IntoPlan, MemberRecord, ObservedMember, Peer, Plan, Process, Reason, SignedDuration, Step,
    certificates, connections, corrupt, creation, diverged, internet, membership, recovery, restart,
    serving_client_addresses, unresponsive,
};
use crate::cluster::{census::MigrationMembers, health::why_source_is_down, member_ports};

/// How long a forced abort or a deletion waits for a quorum that can remove the hosted members. It covers an election and
/// the restart of a member.
const FORCED_REMOVAL_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

/// How long a member whose promotion caused a tie may stay in the cluster, if no other member has tested the network.
const TIE_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

fn migration_plan(step: MigrationStep, because: impl Into<Reason>) -> Plan {
    Action::Migrate(step).because(because)
}

fn goal(inputs: &Inputs<'_>) -> Option<Goal> {
    Migration::while_source_remains(inputs.instance, inputs.status).map(|migration| migration.goal)
}

/// Joins the source, and replaces it once the owner asks for that.
pub(super) fn run(inputs: &Inputs<'_>) -> Option<Plan> {
    let finishes = goal(inputs)? == Goal::Finish;
    // The source may be serving where cetcd cannot see it, so no policy starts a recovery.
    let may_recover = finishes && inputs.status.is_recovery_requested(inputs.instance);
    let plan = certificates::renew(inputs)
        .or_else(|| recovery::advance(inputs))
        .or_else(|| restart::restart_dead_members(inputs))
        .or_else(|| may_recover.then(|| recovery::begin(inputs)).flatten())
        .or_else(|| unresponsive::restart(inputs))
        .or_else(|| update_route(inputs))
        .or_else(|| creation::prepare(inputs))
        .or_else(|| connections::close(inputs));
    Some(plan.unwrap_or_else(|| match (MigrationMembers::from_inputs(inputs), await_source_verdict(inputs)) {
        (Some(census), _) if finishes => finish(inputs, &census),
        (_, Some(hold)) => hold,
        (Some(census), None) => join_source(inputs, &census),
        (None, None) => await_member_list(inputs),
    }))
}

/// Waits for the owner to choose a side if the source has lost data. After an outage, waits until a comparison shows
/// whether it has.
fn await_source_verdict(inputs: &Inputs<'_>) -> Option<Plan> {
    let census = MigrationMembers::from_inputs(inputs);
    let suspicion = census.and_then(|census| {
        let is_unchecked = census.is_uncompared_since_outage() && census.is_comparison_inconclusive();
        census
            .suspects_source_restore()
            .then_some(Fact::SourceDiverged)
            .or(is_unchecked.then_some(Fact::SidesNotCompared))
    });
    let loss = inputs.observed.source.describe_loss(inputs.status).and(suspicion);
    let is_held = !loss.is_empty() && goal(inputs)?.distrusts_source(&inputs.observed.members);
    is_held.then(|| wait(inputs, loss))
}

/// Routes clients to the hosted voters. The endpoint opens with the first learner, so that its address can be given out.
fn update_route(inputs: &Inputs<'_>) -> Option<Plan> {
    let seen = &inputs.observed.endpoint;
    if !seen.routed && !relays_peers(inputs) && !inputs.observed_members().any(|(_, member)| member.serving().is_some())
    {
        return None;
    }
    let mut backends = serving_client_addresses(inputs.status, inputs.observed, inputs.cluster_id());
    if backends.is_empty() {
        // A voter that cetcd cannot reach may still serve its clients.
        let silent = inputs.observed_members().filter(|(_, member)| member.serving().is_none());
        backends = silent.map(|(record, _)| record.client).filter(|client| seen.backends.contains(client)).collect();
    }
    let public = internet::route(inputs);
    let is_current = seen.backends == backends
        && seen.public.as_ref().map(|public| &public.route) == public.as_ref()
        && member_ports::routes_are_current(inputs.instance, inputs.status, inputs.observed, &backends);
    let because = if seen.serving { Fact::EndpointOutdated } else { Fact::EndpointClosed };
    (!seen.serving || !is_current).then(|| Action::ServeEndpoint { backends, public }.because(because))
}

/// Whether peers connect through the endpoint process.
fn relays_peers(inputs: &Inputs<'_>) -> bool {
    inputs.status.members.iter().any(|record| record.exposed.is_some_and(|exposed| exposed.plain.is_some()))
}

/// Closes the endpoint to clients. The peers' relays stay until the hosted members have left the cluster.
fn close_endpoint(inputs: &Inputs<'_>) -> Option<Action> {
    let seen = &inputs.observed.endpoint;
    if !relays_peers(inputs) {
        return seen.routed.then_some(Action::RemoveEndpoint);
    }
    let is_open = !seen.backends.is_empty() || seen.public.is_some();
    is_open.then(|| Action::ServeEndpoint { backends: Vec::new(), public: None })
}

fn await_member_list(inputs: &Inputs<'_>) -> Plan {
    wait(inputs, Reason::from(Fact::MembersNotListed).and(why_source_is_unusable(inputs)))
}

fn why_source_is_unusable(inputs: &Inputs<'_>) -> Reason {
    let rejection = inputs.observed.source.rejects_credentials.then_some(Fact::CredentialsRejected);
    why_source_is_down(inputs.status, inputs.observed).and(rejection)
}

/// Waits for a change, or until a dead member may be restarted.
fn wait(inputs: &Inputs<'_>, because: impl Into<Reason>) -> Plan {
    Plan::wait(restart::due_for_start(inputs, inputs.observed_members()).1, because)
}

fn wait_because_source_is_gone(inputs: &Inputs<'_>) -> Plan {
    wait(inputs, Fact::SourceIsGone { id: inputs.instance.id.to_string() })
}

fn name_of(inputs: &Inputs<'_>, peer: &Peer) -> String {
    inputs.status.migration.as_ref().map_or_default(|progress| progress.source_member_name(peer.id))
}

/// Adds and promotes hosted members for as long as the source keeps the majority.
fn join_source(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Plan {
    if census.source_voters() == 0 {
        return wait_because_source_is_gone(inputs);
    }
    let (repair, waiting) = match repair_hosted_members(inputs, census, false) {
        Some(plan) if matches!(plan.step, Step::Act(_)) => (Some(plan), None),
        waiting => (None, waiting),
    };
    if let Some(plan) = repair
        .or_else(|| remove_tie_causing_member(inputs, census))
        .or_else(|| move_leader_to_source(inputs, census))
        .or(waiting)
    {
        return plan;
    }
    if let Some(peer) = census.unfit_source_member() {
        let name = name_of(inputs, peer);
        return wait(
            inputs,
            if peer.learner { Fact::SourceHasLearner { name } } else { Fact::SourceMemberDown { name } },
        );
    }
    if inputs.observed.source.serving.is_empty() {
        return wait(inputs, Reason::from(Fact::AwaitsSource).and(why_source_is_unusable(inputs)));
    }
    // Finishing cannot be aborted, so a learner that could not be promoted then must not count as ready.
    if let Some(objection) =
        census.learner().and_then(|(record, peer)| diverged::why_not_promotable(inputs, record.ordinal, peer))
    {
        return wait(inputs, objection);
    }
    if census.is_ready() {
        let converged = || Plan { step: Step::Converged, because: Reason::default() };
        return internet::converge_public_address(inputs).unwrap_or_else(converged);
    }
    if let Some(obstacle) = why_no_member_joins(inputs, census) {
        return wait(inputs, obstacle);
    }
    let next = match census.learner() {
        Some((record, peer)) => promote_learner(inputs, census, record, peer, census.source_keeps_majority()),
        None => add_hosted_member(inputs, census),
    };
    next.unwrap_or_else(|| wait(inputs, Fact::AwaitsRoomToJoin))
}

/// Why no further member joins, although both sides are up.
fn why_no_member_joins(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Option<Fact> {
    if census.has_alarm() {
        Some(Fact::SourceHasAlarm)
    } else if let Some(difference) = census.difference_fact(true) {
        Some(difference)
    } else if let Some(record) = census.unreached_voter() {
        Some(Fact::SourceHasNotConnected { ordinal: record.ordinal, url: record.peer_url() })
    } else if !census.source_has_majority() {
        Some(Fact::SourceLacksMajority { id: inputs.instance.id.to_string() })
    } else {
        (census.hosted.is_empty() && !census.lacks_members()).then_some(Fact::JoinUntested)
    }
}

/// Removes the hosted member that must stay out of the cluster until the migration is finished, because its vote causes
/// or would cause a tie.
fn remove_tie_causing_member(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Option<Plan> {
    let (record, peer) = census.tie_causing_member()?;
    let because = Fact::WouldMakeTie { ordinal: record.ordinal };
    let is_recent = census.promoted_by_source().is_some_and(|(_, at)| !has_elapsed(at, TIE_TIMEOUT, inputs.now));
    if is_recent && !census.has_matched_source() {
        return Some(wait(inputs, because));
    }
    remove_hosted_member(inputs, census, record, peer, because.into())
}

/// Transfers the leadership from a hosted member back to the source. Only the leader compacts automatically, and only
/// the source's members have the owner's flags for that.
fn move_leader_to_source(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Option<Plan> {
    let leads = |record: &MemberRecord| inputs.observed.member(record.ordinal).is_some_and(ObservedMember::leads);
    let from = census.hosted.iter().find(|(record, _)| leads(record))?.1.id;
    let to = inputs.observed.source.serving.first()?.id;
    Some(migration_plan(MigrationStep::MoveLeader { from, to }, Fact::HostedMemberLeads))
}

/// Promotes the last learner, takes over leadership and removes the source's members.
fn finish(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Plan {
    if census.source.is_empty() {
        return migration_plan(MigrationStep::Separate, Fact::SourceIsRemoved);
    }
    if let Some(difference) = census.difference_fact(false).filter(|_| !inputs.observed.source.serving.is_empty()) {
        return wait(inputs, difference);
    }
    let remove = |peer: &Peer| {
        migration_plan(
            MigrationStep::RemoveSource { id: peer.id },
            Fact::SourceIsReplaced { name: name_of(inputs, peer) },
        )
    };
    let learner = census.learner();
    let preparation = repair_hosted_members(inputs, census, true)
        .or_else(|| {
            learner
                .and_then(|(record, peer)| promote_learner(inputs, census, record, peer, census.survives_promotion()))
        })
        // A source member that is down or is a learner adds nothing to the quorum, and etcd adds no member while it is
        // listed.
        .or_else(|| census.unfit_source_member().map(remove))
        .or_else(|| add_hosted_member(inputs, census));
    if let Some(plan) = preparation {
        return plan;
    }
    let voters = inputs.serving_voters();
    let successor = voters.first().and_then(|(_, member)| member.serving());
    let Some(successor) = successor.filter(|_| voters.len() == census.hosted.len()) else {
        let ordinals: Vec<u32> = census.hosted.iter().map(|(record, _)| record.ordinal).collect();
        return wait(inputs, Reason::from(Fact::AwaitsHostedVoters).and(inputs.why_down(&ordinals)));
    };
    // The source's last member has the last copy of the source's data. Waiting at an earlier step would prolong the
    // tie.
    if census.source.len() == 1 && census.is_comparison_inconclusive() {
        return wait(inputs, Fact::SidesNotCompared);
    }
    if let Some(leader) = inputs.observed.source.serving.iter().find(|contact| contact.leads) {
        return migration_plan(
            MigrationStep::MoveLeader { from: leader.id, to: successor.member_id },
            Fact::SourceLeads,
        );
    }
    let next = census.source.iter().copied().find(|peer| census.survives_removal(peer));
    next.map_or_else(|| wait(inputs, Fact::RemovalCostsQuorum), remove)
}

/// Starts, replaces and cleans up hosted members. Returns `None` once all listed ones are up.
fn repair_hosted_members(inputs: &Inputs<'_>, census: &MigrationMembers<'_>, finishes: bool) -> Option<Plan> {
    let repair = |(record, member): (&MemberRecord, Option<&ObservedMember>)| match inputs.peer(record) {
        Some(peer) => repair_listed_member(inputs, census, record, peer, finishes),
        None => membership::step_for_unlisted_member(inputs, record, member, true).filter(|plan| !is_addition(plan)),
    };
    let down = census.hosted_down();
    inputs.members().find_map(repair).or_else(|| {
        (!down.is_empty()).then(|| wait(inputs, Reason::from(Fact::AwaitsHostedMembers).and(inputs.why_down(&down))))
    })
}

fn is_addition(plan: &Plan) -> bool {
    matches!(plan.step, Step::Act(Action::AddToCluster { .. }))
}

/// Starts a listed hosted member that was just added, or removes one that has to join again.
fn repair_listed_member(
    inputs: &Inputs<'_>,
    census: &MigrationMembers<'_>,
    record: &MemberRecord,
    peer: &Peer,
    finishes: bool,
) -> Option<Plan> {
    let (ordinal, member) = (record.ordinal, inputs.observed.member(record.ordinal));
    let lacks_data = member.is_none_or(|member| member.data.is_absent());
    let runs = member.is_some_and(|member| member.process == Process::Running);
    // Finishing cannot be aborted, so it must not wait for a member that will not return.
    let is_beyond_repair = |member: &ObservedMember| {
        let is_cut_off = member.process == Process::Unknown && member.serving().is_none();
        let is_hopeless = corrupt::has_reached_crash_limit(inputs, record, member);
        (is_hopeless && member.bad_data.is_some()) || (finishes && (is_hopeless || is_cut_off))
    };
    // A member's log shows its vote only after it has applied the promotion.
    let is_applying = runs && member.and_then(ObservedMember::serving).is_none_or(|serving| serving.learner);
    let because: Reason = if !record.has_only_own_peer_url(&peer.urls) {
        super::peer_url_edited_fact(record, peer).into()
    } else if census.is_vote_unconfirmed(record, peer) && !is_applying {
        Fact::VoteUnconfirmed { ordinal }.into()
    } else if peer.started && lacks_data && (!runs || census.responds(record)) {
        Fact::JoinsWithoutData { ordinal }.into()
    } else if member.is_some_and(is_beyond_repair) {
        inputs.why_down(&[ordinal])
    } else if finishes && peer.learner && diverged::lacks_writes(inputs, peer) {
        Fact::LearnerDiffers { ordinal }.into()
    } else {
        let is_due = member.is_none_or(|member| restart::is_due(inputs, record, member));
        let start = || Action::JoinMember { ordinal }.because(Fact::AddedAndNotStarted { ordinal });
        return (!peer.started && lacks_data && is_due && inputs.can_start(record)).then(start);
    };
    let plan = remove_hosted_member(inputs, census, record, peer, because.clone());
    Some(plan.unwrap_or_else(|| wait(inputs, because.and(Fact::RemovalCostsQuorum))))
}

/// Removes a hosted member from the cluster. Returns `None` if the cluster cannot spare it.
fn remove_hosted_member(
    inputs: &Inputs<'_>,
    census: &MigrationMembers<'_>,
    record: &MemberRecord,
    peer: &Peer,
    because: Reason,
) -> Option<Plan> {
    if !census.survives_removal(peer) {
        return None;
    }
    if inputs.observed.member(record.ordinal).is_some_and(ObservedMember::leads) {
        let to = inputs.observed.source.serving.first()?.id;
        return Some(migration_plan(MigrationStep::MoveLeader { from: peer.id, to }, because));
    }
    Some(migration_plan(MigrationStep::Withdraw { ordinal: record.ordinal, id: peer.id }, because))
}

fn add_hosted_member(inputs: &Inputs<'_>, census: &MigrationMembers<'_>) -> Option<Plan> {
    let may_join = |(record, member): &(&MemberRecord, Option<&ObservedMember>)| {
        inputs.peer(record).is_none()
            && !record.retired
            && membership::step_for_unlisted_member(inputs, record, *member, true)
                .is_some_and(|plan| is_addition(&plan))
    };
    let ordinal = inputs.members().find(may_join).filter(|_| census.lacks_members())?.0.ordinal;
    Some(migration_plan(MigrationStep::Add { ordinal }, Fact::JoinsSource { ordinal }))
}

/// Promotes a learner once the source has connected to it. A learner can catch up over the connections that it opens
/// itself, but it must also accept the source's connections, or it could never be sent a snapshot.
fn promote_learner(
    inputs: &Inputs<'_>,
    census: &MigrationMembers<'_>,
    record: &MemberRecord,
    peer: &Peer,
    is_safe: bool,
) -> Option<Plan> {
    let ordinal = record.ordinal;
    if !census.is_reached_by_source(peer.id) {
        return Some(Plan::wait(None, Fact::SourceHasNotConnected { ordinal, url: record.peer_url() }));
    }
    is_safe.then(|| match diverged::why_not_promotable(inputs, ordinal, peer) {
        Some(objection) => wait(inputs, objection),
        None => migration_plan(MigrationStep::Promote { ordinal, id: peer.id }, Fact::HasCaughtUp { ordinal }),
    })
}

/// Removes the hosted members, and makes the instance external again.
pub(super) fn abort(inputs: &Inputs<'_>) -> Option<Plan> {
    let goal = goal(inputs).filter(|goal| matches!(goal, Goal::Abort | Goal::Abandon))?;
    if let Some(hold) = await_source_verdict(inputs) {
        return Some(hold);
    }
    let census = MigrationMembers::from_inputs(inputs);
    if census.as_ref().is_some_and(|census| census.source_voters() == 0) {
        return Some(wait_because_source_is_gone(inputs));
    }
    if goal == Goal::Abandon
        && let Some(plan) = leave_source_cluster(inputs, Fact::MigrationIsAborted)
    {
        return Some(plan);
    }
    if goal == Goal::Abandon || inputs.status.members.is_empty() {
        let action = match creation::next_teardown_action(inputs.observed) {
            Action::Forget => Action::Migrate(MigrationStep::Revert),
            action => action,
        };
        return Some(action.because(Fact::MigrationIsAborted));
    }
    // The hosted members may be needed for the quorum that removes them.
    let blocked = |because: Reason| {
        let advice = Fact::AbortCanBeForced { id: inputs.instance.id.to_string() };
        let repair = certificates::renew(inputs).or_else(|| restart::restart_dead_members(inputs));
        let repair = repair.or_else(|| certificates::deliver(inputs));
        let source = why_source_is_down(inputs.status, inputs.observed);
        repair.unwrap_or_else(|| wait(inputs, because.and(source).and(advice)))
    };
    let Some(census) = census else { return Some(blocked(Fact::MembersNotListed.into())) };
    if let Some(close) = close_endpoint(inputs) {
        return Some(close.because(Fact::MigrationIsAborted));
    }
    let next = match census.next_to_remove_on_abort() {
        Some((record, peer)) => remove_hosted_member(inputs, &census, record, peer, Fact::MigrationIsAborted.into())
            .ok_or_else(|| Reason::from(Fact::RemovalCostsQuorum)),
        None => inputs
            .members()
            .find_map(|(record, member)| membership::step_for_unlisted_member(inputs, record, member, false))
            .ok_or_else(|| Reason::from(Fact::AwaitsHostedMembers)),
    };
    Some(next.unwrap_or_else(blocked))
}

/// Removes the hosted members from the cluster before they are deleted by force, because they would count against the
/// source's quorum. Returns `None` once that is done or has been impossible for [`FORCED_REMOVAL_TIMEOUT`].
pub(super) fn leave_source_cluster(inputs: &Inputs<'_>, because: Fact) -> Option<Plan> {
    let progress = Migration::while_source_remains(inputs.instance, inputs.status)?.progress(inputs.status)?;
    let census = MigrationMembers::from_inputs(inputs);
    if inputs.status.members.is_empty() || census.as_ref().is_some_and(|census| census.source_voters() == 0) {
        return None;
    }
    if let Some(close) = close_endpoint(inputs) {
        return Some(close.because(because));
    }
    let Some(census) = census.filter(MigrationMembers::can_remove_next_on_abort) else {
        let until = progress.blocked_since.unwrap_or(inputs.now).checked_add(FORCED_REMOVAL_TIMEOUT).ok()?;
        let waiting = || Plan::wait(Some(until), Reason::from(because).and(Fact::AwaitsSource));
        return (inputs.now < until).then(|| restart::restart_dead_members(inputs).unwrap_or_else(waiting));
    };
    match census.next_to_remove_on_abort() {
        Some((record, peer)) => remove_hosted_member(inputs, &census, record, peer, because.into()),
        None => inputs
            .members()
            .find_map(|(record, member)| membership::step_for_unlisted_member(inputs, record, member, false)),
    }
}

/// Moves the members to their own peer URLs, and finishes the migration. Every member serves when this rule runs.
pub(super) fn complete(inputs: &Inputs<'_>) -> Option<Plan> {
    inputs.instance.spec.requests.migration.as_ref()?;
    // The certificates from the source's CA may be valid only for the exposed addresses.
    let outdated = inputs.observed_members().filter(|(_, member)| member.presents != CertificateFileState::Same);
    let ordinals: Vec<u32> = outdated.map(|(record, _)| record.ordinal).collect();
    if !ordinals.is_empty() {
        return Some(Plan::wait(None, Fact::CertificatesNotDelivered { ordinals }));
    }
    let exposed = inputs.members().find_map(|(record, _)| {
        let peer = inputs.peer(record).filter(|peer| peer.urls != [record.own_peer_url()])?;
        Some(MigrationStep::Readdress { ordinal: record.ordinal, id: peer.id })
    });
    Some(migration_plan(exposed.unwrap_or(MigrationStep::Complete), Fact::SourceIsRemoved))
}
