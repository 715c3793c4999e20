//! Checks that the members serve and form a quorum.

use cetcd_core::{
    Status,
    base::{clock::has_elapsed, quorum::quorum},
    desired::migration::Migration,
    observed::{Observed, ObservedMember, Process, liveness::Liveness},
    recorded::{recovery::QuorumLoss, status::MemberRecord},
    report::finding::{Finding, Verdict},
    report::{
        condition::{ConditionKind, Severity},
        reason::{Fact, Reason},
    },
};
use jiff::SignedDuration;

use super::{migration, sickness};
use crate::{
    cluster::{
        health::{self, is_slow, oom_kill, why_crash_looping, why_down, why_unobserved},
        host_faults::add_unnamed_faults,
        inputs::Inputs,
        membership::{self, member_list_entry},
        quorum_loss::{self, assess, other_cluster_reason},
        salvage,
    },
    diagnosis::assess::Evidence,
    plan::{self, peer_url_edited_fact},
};

/// A majority that has elected no leader for this long cannot communicate, and has lost its quorum.
const ELECTION_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

pub fn check_healthy(evidence: &Evidence<'_>) -> Finding {
    let inputs = &evidence.inputs;
    let Inputs { status, observed, .. } = *inputs;
    let Some(cluster_id) = status.cluster_id else {
        let has_begun = !observed.issued.leaves.is_empty();
        return if has_begun {
            let exited = why_crash_looping(status, observed);
            Finding::from_problems(if exited.is_empty() { status.failures.describe_crash_loop() } else { exited })
        } else {
            Verdict::Unknown.into()
        };
    };
    if let Some(down) = migration::why_failing(evidence, ConditionKind::MembersHealthy) {
        return Finding::from_problems(down);
    }

    let cause = |member| why_down(status, member, cluster_id).and(plan::planned_repair(inputs, member));
    let (slow, others): (Vec<_>, Vec<_>) = observed.members.iter().partition(|member| is_slow(member));
    let down = others.iter().copied().map(cause).filter(|reason| !reason.is_empty()).collect();
    let is_survivor = |member: &&&ObservedMember| {
        observed.survivor_states.iter().any(|state| state.answers && state.ordinal == member.ordinal)
    };
    let survivors = others.iter().filter(is_survivor).count();

    let slow: Reason = slow.into_iter().flat_map(|member| cause(member).into_facts()).collect();
    let reason =
        describe_members_down(down, survivors, status.members.len()).and(slow).and(missing_members_fact(inputs));
    let without_database = observed.members.iter().filter(|member| member.lacks_database);
    let reason = reason
        .and(without_database.map(|member| Fact::DatabaseFileGone { ordinal: member.ordinal }).collect::<Reason>());
    Finding::from_problems(add_unnamed_faults(status, reason))
        .with_severity(is_quorum_doomed(status, observed, cluster_id).then_some(Severity::Critical))
}

/// Whether the quorum depends on members that serve without their data. It is lost for good when their processes exit.
fn is_quorum_doomed(status: &Status, observed: &Observed, cluster_id: u64) -> bool {
    let (up, voters) = count_voters(status, observed, cluster_id);
    up < quorum(voters) && observed.members.iter().any(|member| member.serves_reads() && member.data.is_absent())
}

/// Reports members that were removed and have no successor yet. Members that a pending resize will add are not missing.
pub fn missing_members_fact(inputs: &Inputs<'_>) -> Option<Fact> {
    let (members, wanted) = (inputs.status.members.len(), inputs.instance.spec.member_subnets().count());
    let is_converged = inputs.status.observed_generation >= inputs.instance.generation;
    (is_converged && members < wanted).then_some(Fact::MembersMissing { members, wanted })
}

/// Returns how many members are down, followed by the cause for each. A single-member instance needs no count.
///
/// `survivors` of a lost quorum respond but cannot serve. They have a cause, and are not counted as down.
pub fn describe_members_down(causes: Vec<Reason>, survivors: usize, recorded: usize) -> Reason {
    let members = recorded.max(causes.len());
    let count = match causes.len().saturating_sub(survivors) {
        1 if members > 1 => Some(Fact::OneMemberDown { members }),
        0 | 1 => None,
        down => Some(Fact::MembersDown { down, members }),
    };
    count.into_iter().chain(causes.into_iter().flat_map(Reason::into_facts)).collect()
}

pub fn check_quorum(evidence: &Evidence<'_>, cluster_id: u64) -> Finding {
    let inputs = &evidence.inputs;
    let Inputs { status, observed, .. } = *inputs;
    if let Some(lost) = migration::why_failing(evidence, ConditionKind::Quorum) {
        return Finding::from_problems(lost);
    }

    let (serving, voters) = count_voters(status, observed, cluster_id);
    let holds = quorum_loss::has_quorum(status, observed);
    let proof = (holds && serving < quorum(voters)).then_some(Fact::ReadProvesQuorum);
    let reason = other_cluster_reason(status, observed)
        .or_else(|| why_interrupted(inputs))
        .or_else(|| Some(why_quorum_lost(inputs, status.quorum.loss()?, cluster_id)))
        .unwrap_or_else(|| {
            Reason::from(Fact::VotersServe { serving, voters }).and(proof).and(describe_quorum_loss(status))
        });

    Finding::new(holds, reason)
}

/// Returns the number of voters that serve and the number of all voters.
///
/// A member that is joining or was removed has a record but no vote. Without a member list, every record counts.
fn count_voters(status: &Status, observed: &Observed, cluster_id: u64) -> (usize, usize) {
    let is_up = |record: &MemberRecord| {
        observed.member(record.ordinal).is_some_and(|member| why_down(status, member, cluster_id).is_empty())
    };
    let has_vote = |record: &MemberRecord| {
        observed.membership.is_none() || member_list_entry(status, observed, record).is_some_and(|peer| !peer.learner)
    };
    let up = status.members.iter().filter(|record| is_up(record)).count();
    (up, status.members.iter().filter(|record| is_up(record) || has_vote(record)).count())
}

/// Why no member serves, if a majority of the voters runs with its data. A forced recovery would not help then.
fn why_interrupted(inputs: &Inputs<'_>) -> Option<Reason> {
    let Inputs { status, observed, now, .. } = *inputs;
    // A paused instance has no recorded loss.
    let loss = assess(status, observed, now).filter(|_| status.quorum.recovery().is_none())?;
    let failing = status.conditions.iter().find(|one| one.kind == ConditionKind::Quorum && !one.holds);
    let since = failing.map_or(loss.since, |one| one.since.min(loss.since));
    // Members that start together respond only after their first election. Otherwise a silent member cannot vote.
    let responding = || observed.survivor_states.iter().filter(|state| state.answers);
    let may_vote = |member: &ObservedMember| {
        responding().any(|state| state.ordinal == member.ordinal)
            || member.has_stalled_disk
            || is_slow(member)
            || member.liveness.is_some_and(|liveness| liveness.waits_for_disk)
            || (responding().next().is_none() && !member.liveness.is_some_and(Liveness::is_frozen))
    };
    let is_up = |member: &&ObservedMember| {
        // The files on a stalled disk may be unreadable too.
        let has_vote = loss.survivors.iter().any(|one| one.ordinal == member.ordinal)
            || ((member.has_stalled_disk || is_slow(member)) && loss.unresponsive.contains(&member.ordinal));
        member.process == Process::Running && has_vote && may_vote(member) && !status.has_host_fault(member.ordinal)
    };
    let (up, away): (Vec<_>, Vec<_>) = observed.members.iter().partition(is_up);
    let (running, voters) = (up.len(), loss.voters);
    let fact = if running >= quorum(voters) && up.iter().any(|member| member.has_stalled_disk) {
        Fact::DisksStalled { since, running, voters }
    } else if running >= quorum(voters) && up.iter().any(|member| is_slow(member)) {
        Fact::MembersAreSlow { since, running, voters }
    } else if loss.majority_reports_leader() {
        Fact::LeaderIsSlow { since, running, voters }
    } else if running >= quorum(voters)
        && loss.misplaced.is_empty()
        && !has_elapsed(loss.joined_at.unwrap_or(since), ELECTION_TIMEOUT, now)
    {
        Fact::Electing { running, voters }
    } else {
        return None;
    };
    let cluster_id = status.cluster_id?;
    let causes = away.into_iter().flat_map(|member| why_down(status, member, cluster_id).into_facts());
    let measured = up.into_iter().flat_map(|member| health::failed_check_evidence(member).into_facts());
    Some([fact].into_iter().chain(measured).chain(causes).collect())
}

fn why_quorum_lost(inputs: &Inputs<'_>, loss: &QuorumLoss, cluster_id: u64) -> Reason {
    let Inputs { status, observed, .. } = *inputs;

    // The error of a running member only repeats that it does not respond.
    let voters = observed.members.iter().filter(|member| loss.voters_with_data().any(|one| one == member.ordinal));
    let stopped = voters.filter(|member| member.process != Process::Running);
    let causes = stopped.flat_map(|member| why_down(status, member, cluster_id).into_facts());
    let described = salvage::amend_loss_reason(status, loss.describe_with(causes.collect()));

    // A killed member may count as a survivor, or may be starting again.
    let kills = observed.members.iter().filter_map(oom_kill);
    let unnamed: Reason = kills.filter(|kill| !described.facts().contains(kill)).collect();
    add_unnamed_faults(status, described.and(unnamed))
}

/// Describes the outcome of a quorum loss.
fn describe_quorum_loss(status: &Status) -> Reason {
    if let Some(story) = status.quorum.describe() {
        salvage::amend_loss_reason(status, story)
    } else if let Some(recovered) = &status.recovered {
        let kept = recovered.from.describe_kept_data();
        Reason::from(Fact::RecoveredAt { at: recovered.at }).and(kept).and(recovered.bump.clone())
    } else {
        Reason::default()
    }
}

/// Reports manual changes of the member list. During a migration, the list also has the members of the source.
pub fn check_known(evidence: &Evidence<'_>, _: u64) -> Finding {
    let inputs = &evidence.inputs;
    let is_shared = Migration::while_source_remains(inputs.instance, inputs.status).is_some();
    Finding::from_problems(if is_shared { Reason::default() } else { describe_manual_edits(inputs) })
}

/// Describes manual changes of the member list, and how cetcd handles them.
fn describe_manual_edits(inputs: &Inputs<'_>) -> Reason {
    let Inputs { instance, status, observed, .. } = *inputs;
    let strangers = membership::unknown_members(status, observed).into_iter().map(|peer| {
        if peer.started {
            let (id, urls) = (format!("{:x}", peer.id), peer.urls.join(", "));
            Fact::StrangerCounts { id, urls, instance: instance.id.to_string() }
        } else {
            plan::never_started_fact(peer)
        }
    });
    let edited = status.members.iter().filter_map(|record| {
        let peer =
            member_list_entry(status, observed, record).filter(|peer| !record.has_only_own_peer_url(&peer.urls))?;
        Some(peer_url_edited_fact(record, peer))
    });
    strangers.chain(edited).collect()
}

pub fn check_connected(evidence: &Evidence<'_>) -> Finding {
    sickness::check_connected(&evidence.inputs.instance.id, &evidence.inputs.status.sickness)
}

pub fn check_observed(evidence: &Evidence<'_>, _: u64) -> Finding {
    let observed = evidence.inputs.observed;
    Finding::from_problems(match observed.unobserved.clone() {
        Some(doubt) => Fact::MembersUnobserved { doubt }.into(),
        None => observed.members.iter().filter_map(why_unobserved).collect::<Reason>(),
    })
}

pub fn check_resources_limited(evidence: &Evidence<'_>, _: u64) -> Finding {
    let members = &evidence.inputs.observed.members;
    let unlimited = members.iter().filter_map(|member| {
        Some(Fact::ResourcesUnlimited { ordinal: member.ordinal, error: member.unlimited.clone()? })
    });

    let held = || members.iter().filter(|member| member.unlimited.is_none() && member.held_memory_limit.is_some());
    let ordinals = held().map(|member| member.ordinal).collect();
    let fullest = held().filter_map(|member| member.held_memory_limit).max_by_key(|held| held.used_bytes);
    let held = fullest.map(|held| match held.used_bytes {
        Some(used) => {
            Fact::MemoryLimitTooLow { ordinals, limit: held.limit_bytes, used, enough: used.saturating_mul(2) }
        }
        None => Fact::MemoryLimitHeld { ordinals, limit: held.limit_bytes },
    });

    Finding::from_problems(unlimited.chain(held).collect::<Reason>())
}
