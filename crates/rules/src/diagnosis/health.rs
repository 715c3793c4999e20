//! What is true of an instance now: its conditions, each with its evidence.

use cetcd_core::{
    Status,
    base::{clock::is_over, presence::Doubt, quorum::quorum},
    observed::{KeysHash, Observed, ObservedMember, Process},
    recorded::status::MemberRecord,
    report::{
        advisory,
        condition::{ConditionKind, Severity},
        margin::{self, connection_threshold},
        reason::{Fact, Reason},
    },
    security::certificates::overlap_end,
};
use jiff::SignedDuration;

use crate::{
    cluster::{
        divergence,
        health::{oom_kill, why_down, why_members_end, why_paused, why_unobserved},
        inputs::Inputs,
        membership::{self, entry},
        quarantine, salvage,
    },
    diagnosis::{expiry, interruption, planned_stop},
    plan::{self, Agreement, agreeing, agreement, edited, is_worthwhile},
};

/// A kind of condition, whether it holds, and why.
pub type Found = (ConditionKind, bool, Reason);

/// A condition that holds where nothing speaks against it.
fn unless(kind: ConditionKind, against: impl Into<Reason>) -> Found {
    let reason = against.into();
    (kind, reason.is_empty(), reason)
}

/// What is true of the members, the endpoint and the certificates.
pub fn conditions(inputs: &Inputs<'_>) -> Vec<Found> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let Some(cluster_id) = status.cluster_id else { return of_creation(inputs) };
    let down = observed
        .members
        .iter()
        .map(|member| why_down(status, member, cluster_id).and(plan::planned_repair(inputs, member)));
    let down: Vec<Reason> = down.filter(|reason| !reason.is_empty()).collect();
    let survivors = observed.survivor_states.iter().filter(|state| state.answers).count();
    let (healthy, voters) = count_voters(status, observed, cluster_id);
    let limit = instance.spec.disk_limit_bytes();
    let large = observed.members.iter().filter(|member| is_too_large(status, member, limit));
    let unlimited = observed.members.iter().filter_map(|member| {
        Some(Fact::ResourcesUnlimited { ordinal: member.ordinal, error: member.unlimited.clone()? })
    });
    let full = Some(observed.out_of_space.len()).filter(|members| *members > 0);
    let used_up = |members| Reason::from(Fact::QuotaUsedUp { members }).and(lack_of_room(observed, |_| true));
    let explained =
        crate::cluster::quorum_loss::other_cluster(status, observed).or_else(|| interruption::of_service(inputs));
    let quorum_reason = match (explained, status.quorum.loss()) {
        (Some(reason), _) => reason,
        (None, Some(loss)) => {
            // The error of a running member only repeats that it does not respond.
            let silent = observed.members.iter().filter(|member| loss.unresponsive.contains(&member.ordinal));
            let stopped = silent.filter(|member| member.process != Process::Running);
            let causes = stopped.flat_map(|member| why_down(status, member, cluster_id).into_facts());
            let described = salvage::instead_of_recovery(status, loss.describe_with(causes.collect()));

            // A killed member may count as a survivor, or may be starting again.
            let kills = observed.members.iter().filter_map(oom_kill);
            let unnamed: Reason = kills.filter(|kill| !described.facts().contains(kill)).collect();
            described.and(unnamed)
        }
        (None, None) => Reason::from(Fact::VotersServe { serving: healthy, voters }).and(story_of_quorum(status)),
    };
    let members = members_down(down, survivors, status.members.len());
    let mut found = vec![
        unless(
            ConditionKind::DiskWithinLimit,
            large
                .map(|member| Fact::DataOverLimit { ordinal: member.ordinal, bytes: member.disk_bytes, limit })
                .collect::<Reason>(),
        ),
        unless(ConditionKind::ResourcesLimited, unlimited.collect::<Reason>()),
        unless(ConditionKind::SpaceLeft, full.map(used_up).unwrap_or_default()),
        quota_left(status, observed),
        fragmentation(status, observed),
        consistency(status, observed),
        unless(ConditionKind::MembersKnown, edits(inputs)),
        unless(ConditionKind::MembersObserved, unobserved(observed)),
        readable(status, observed),
        quarantine(inputs),
        unless(ConditionKind::MembersHealthy, members.and(missing(inputs))),
        (ConditionKind::Quorum, healthy >= quorum(voters), quorum_reason),
        (ConditionKind::EndpointServing, observed.endpoint.serving, why_closed(observed)),
        unless(ConditionKind::ConnectionsLeft, crowded(status, observed)),
        public_address(inputs),
        certificates(inputs),
        unless(ConditionKind::LeaseRuns, lease(inputs)),
    ];
    planned_stop::explain(inputs, &mut found);
    crate::diagnosis::migration::adjust(inputs, crate::diagnosis::cordon::explain(inputs, found))
}

fn is_too_large(status: &Status, member: &ObservedMember, limit: u64) -> bool {
    // A warning about an earlier limit does not count, so that a larger disk clears it.
    let is_own = |fact: &Fact| matches!(*fact, Fact::DataOverLimit { ordinal, limit: then, .. } if ordinal == member.ordinal && then == limit);
    member.disk_bytes > margin::DATA_SIZE.upper_limit(limit, margin::is_reported(&status.conditions, is_own))
}

/// Reports members that were removed and have no successor yet. Members that a pending resize will add are not missing.
fn missing(inputs: &Inputs<'_>) -> Option<Fact> {
    let (members, wanted) = (inputs.status.members.len(), inputs.instance.spec.slots().count());
    let is_converged = inputs.status.observed_generation >= inputs.instance.generation;
    (is_converged && members < wanted).then_some(Fact::MembersMissing { members, wanted })
}

/// Returns the number of voters that serve and the number of all voters.
///
/// A member that is joining or was removed has a record but no vote. Without a member list, every record counts.
fn count_voters(status: &Status, observed: &Observed, cluster_id: u64) -> (usize, usize) {
    let is_up = |record: &MemberRecord| {
        observed.member(record.ordinal).is_some_and(|member| why_down(status, member, cluster_id).is_empty())
    };
    let has_vote = |record: &MemberRecord| {
        observed.membership.is_none() || entry(status, observed, record).is_some_and(|peer| !peer.learner)
    };
    let up = status.members.iter().filter(|record| is_up(record)).count();
    (up, status.members.iter().filter(|record| is_up(record) || has_vote(record)).count())
}

/// After so long a pause may have been forgotten.
const LONG_PAUSE: SignedDuration = SignedDuration::from_hours(1);

/// Conditions that an instance has only from the first time that they do not hold: what speaks against each, and how urgent
/// that is.
pub fn exceptions(inputs: &Inputs<'_>) -> [(ConditionKind, Reason, Severity); 4] {
    let is_long = inputs.pause().is_some_and(|pause| is_over(pause.since, LONG_PAUSE, inputs.now));
    let paused = inputs.pause().map(why_paused).unwrap_or_default();
    let oldest = inputs.status.members.iter().map(|record| &record.run.version).min();
    let cluster = &inputs.instance.spec.cluster;
    let with_auth = cluster.auth.enabled == Some(true);
    let (advised, grade) =
        advisory::against(&inputs.policies.advisories, oldest.unwrap_or(&cluster.version), with_auth);
    let expiring = expiry::of_clients(&inputs.instance.id, &inputs.observed.issued, inputs.now);
    let (user_ca, urgency) = expiry::of_user_ca(&inputs.instance.id, &inputs.observed.issued, inputs.now);
    [
        (ConditionKind::Managed, paused, if is_long { Severity::Warning } else { Severity::Info }),
        (ConditionKind::VersionSupported, advised, grade),
        (ConditionKind::ClientCertificatesValid, expiring, Severity::Warning),
        (ConditionKind::ClientCaValid, user_ca, urgency),
    ]
}

/// Returns how many members are down, followed by the cause for each. A single-member instance needs no count.
///
/// `survivors` of a lost quorum respond but cannot serve. They have a cause, and are not counted as down.
pub(crate) fn members_down(causes: Vec<Reason>, survivors: usize, recorded: usize) -> Reason {
    let members = recorded.max(causes.len());
    let count = match causes.len().saturating_sub(survivors) {
        1 if members > 1 => Some(Fact::OneMemberDown { members }),
        0 | 1 => None,
        down => Some(Fact::MembersDown { down, members }),
    };
    count.into_iter().chain(causes.into_iter().flat_map(Reason::into_facts)).collect()
}

/// Why a prepaid instance is to be renewed; nothing where it is paid for, or renews itself.
fn lease(inputs: &Inputs<'_>) -> Option<Fact> {
    if let Some(at) = inputs.isolated() {
        return Some(Fact::IsolatedSince { at });
    }
    let lease = inputs.instance.spec.meta.charge.lease(inputs.instance.created_at, inputs.now)?;
    let (at, days) = (lease.ends, lease.days_left(inputs.now)?);
    Some(if at > inputs.now { Fact::LeaseEnds { at, days } } else { Fact::LeaseEnded { at } })
}

/// How urgent it is that the instance is renewed: more a week, three days and a day before clients are let in no longer.
pub fn lease_grade(inputs: &Inputs<'_>) -> Option<Severity> {
    let lease = inputs.instance.spec.meta.charge.lease(inputs.instance.created_at, inputs.now)?;
    let isolates = inputs.policies.isolate_expired;
    match lease.days_left(inputs.now) {
        _ if inputs.isolated().is_some() => Some(Severity::Critical),
        Some(0) if isolates => Some(Severity::Critical),
        Some(..3) => Some(Severity::Warning),
        _ => Some(Severity::Info),
    }
}

/// What is true before there is a cluster: certificates that hold, and founders that go on running.
fn of_creation(inputs: &Inputs<'_>) -> Vec<Found> {
    if inputs.observed.issued.leaves.is_empty() {
        return Vec::new();
    }
    let ends = why_members_end(inputs.status, inputs.observed);
    vec![unless(ConditionKind::MembersHealthy, ends), certificates(inputs)]
}

/// Why the endpoint accepts no connections; empty where it does.
fn why_closed(observed: &Observed) -> Reason {
    match &observed.endpoint.trouble {
        _ if observed.endpoint.serving => Reason::default(),
        Some(trouble) => Reason::words(trouble),
        None => Fact::EndpointClosed.into(),
    }
}

/// Why no more clients can connect. How many there are is reported in steps: with each figure the record would be written anew.
fn crowded(status: &Status, observed: &Observed) -> Option<Fact> {
    if let Some(limit) = observed.endpoint.reached_file_limit {
        return Some(Fact::EndpointOutOfFiles { limit });
    }

    let (open, limit) = observed.endpoint.crowded.or(observed.endpoint.busy)?;
    let is_raised = margin::is_reported(&status.conditions, |fact| *fact == Fact::ConnectionsNearlyUsed { limit });
    if open > connection_threshold(limit, is_raised) {
        return Some(Fact::ConnectionsNearlyUsed { limit });
    }
    observed.endpoint.crowded.map(|_| Fact::ConnectionsRefused { limit })
}

/// Whether the public address accepts connections, where one is desired.
fn public_address(inputs: &Inputs<'_>) -> Found {
    let Inputs { instance, observed, .. } = *inputs;
    let serving = observed.endpoint.public.as_ref().is_some_and(|public| public.serving);
    let is_missing = instance.spec.cluster.internet.is_some() && !serving && inputs.isolated().is_none();
    let reason = if is_missing { plan::not_public(instance, observed) } else { Reason::default() };
    (ConditionKind::PublicAddressServing, !is_missing, reason)
}

/// Whether every certificate was replaced in time, and which ends first.
fn certificates(inputs: &Inputs<'_>) -> Found {
    let Inputs { instance, status, observed, now, .. } = *inputs;
    let leaves = &observed.issued.leaves;
    if let Some(early) = leaves.iter().find(|leaf| now < leaf.validity.from) {
        let fact = Fact::CertificateNotValidYet { holder: early.holder, from: early.validity.from };
        return (ConditionKind::CertificatesFresh, false, fact.into());
    }
    let late = leaves.iter().any(|leaf| observed.issued.is_late(leaf, now));
    let soonest = observed.issued.soonest();
    let soonest = soonest.map(|leaf| Fact::CertificateEndsFirst { holder: leaf.holder, until: leaf.validity.until });
    let seconds = instance.spec.requests.credentials.overlap_seconds;
    let requested = status.rotation.overlap_since.map(|since| overlap_end(since, seconds));
    let automatic = status.rotation.retirement.map(|retirement| retirement.until);
    let overlap = requested.or(automatic).map(|until| Fact::FormerCredentialsValid { until });
    (ConditionKind::CertificatesFresh, !late, Reason::from(soonest).and(overlap))
}

/// Parts of the backend quota at which a person should look, in percent.
const QUOTA_STEPS: [u64; 3] = [65, 75, 85];

/// How full backends are. It is reported in steps: with each figure the record would be written anew.
fn quota_left(status: &Status, observed: &Observed) -> Found {
    let full = status.members.iter().filter_map(|record| {
        Some(Fact::QuotaNearlyUsed { ordinal: record.ordinal, percent: quota_step(status, record, observed)? })
    });
    unless(ConditionKind::QuotaLeft, full.collect::<Reason>())
}

/// How urgent it is that backends are near their quota: more with each step.
pub fn quota_grade(status: &Status, observed: &Observed) -> Option<Severity> {
    status.members.iter().filter_map(|record| quota_step(status, record, observed)).max().map(quota_severity)
}

pub(crate) fn quota_severity(percent: u64) -> Severity {
    match percent {
        85.. => Severity::Critical,
        75.. => Severity::Warning,
        _ => Severity::Info,
    }
}

/// The last of the steps that the member's backend has passed, unless trimming its history keeps it below the quota.
fn quota_step(status: &Status, record: &MemberRecord, observed: &Observed) -> Option<u64> {
    let used = observed.member(record.ordinal)?.serving()?.database_bytes;
    let quota = record.run.quota_bytes;
    reached_quota_step(status, record.ordinal, used, quota)
        .filter(|_| !crate::cluster::trim::keeps_room(status, used, quota))
}

/// The highest step of the quota that a member's database has reached, and has not cleared since.
pub(crate) fn reached_quota_step(status: &Status, member: u32, used: u64, quota: u64) -> Option<u64> {
    QUOTA_STEPS.into_iter().rfind(|&step| {
        let is_own =
            |fact: &Fact| matches!(*fact, Fact::QuotaNearlyUsed { ordinal, percent } if ordinal == member && percent >= step);
        let threshold = quota.saturating_mul(step).div_ceil(100);
        used >= margin::QUOTA.upper_limit(threshold, margin::is_reported(&status.conditions, is_own))
    })
}

/// Which backends hold so many free pages that a defragmentation is worth it.
fn fragmentation(status: &Status, observed: &Observed) -> Found {
    let is_fragmented = |member: &ObservedMember| is_worthwhile(status, member);
    let members = observed.members.iter().filter(|member| is_fragmented(member));
    let ordinals: Vec<u32> = members.map(|member| member.ordinal).collect();
    let fragmented = (!ordinals.is_empty()).then_some(Fact::MostlyFreePages { ordinals });
    unless(ConditionKind::Fragmentation, Reason::from(fragmented).and(lack_of_room(observed, is_fragmented)))
}

/// Names the members that need a defragmentation and lack the disk space for it. It has no figures, because each change of a
/// condition is a write to the store.
fn lack_of_room(observed: &Observed, needs_it: impl Fn(&ObservedMember) -> bool) -> Option<Fact> {
    let short = observed.members.iter().filter(|member| needs_it(member) && plan::shortage(observed, member).is_some());
    let ordinals: Vec<u32> = short.map(|member| member.ordinal).collect();
    (!ordinals.is_empty()).then_some(Fact::DefragmentationNeedsRoom { ordinals })
}

/// Whether members hold the same data, as far as is known: the alarm CORRUPT says that they may not, and is wrong where
/// every hash is the same.
fn consistency(status: &Status, observed: &Observed) -> Found {
    let voters = observed.membership.as_deref().map_or(status.members.len(), membership::holders);
    let hashes = &observed.hashes;
    let diverged = divergence::describe(status, observed);
    let (holds, reason): (bool, Reason) = match agreement(hashes, voters) {
        _ if !diverged.is_empty() => {
            (false, diverged.and(if observed.corrupt { Fact::CorruptAlarmRaised } else { Fact::NoCorruptAlarm }))
        }
        _ if !observed.corrupt => (true, Reason::default()),
        _ if plan::is_the_only_one_left(status, observed) => (false, Fact::OnlyMemberMayDiffer.into()),
        Agreement::Majority(right) => {
            let odd: Vec<u32> = hashes.iter().filter(|h| h.differs_from(right)).map(|h| h.ordinal).collect();
            let same = Fact::AllHoldTheSame { ordinals: agreeing(hashes, right), revision: right.at };
            (odd.is_empty(), if odd.is_empty() { same } else { Fact::DataDiffers { ordinals: odd } }.into())
        }
        Agreement::Unknown => (false, Fact::HashesMissing { known: hashes.len(), voters }.into()),
        Agreement::Impossible => {
            let hash =
                |h: &KeysHash| Fact::HoldsHash { ordinal: h.ordinal, hash: format!("{:08x}", h.hash), revision: h.at };
            (false, Reason::from(Fact::NoMajorityAgrees).and(hashes.iter().map(hash).collect::<Reason>()))
        }
    };
    (ConditionKind::DataConsistent, holds, reason)
}

/// Why members cannot be observed; empty where all can.
fn unobserved(observed: &Observed) -> Reason {
    match observed.unobserved.clone() {
        Some(doubt) => Fact::MembersUnobserved { doubt }.into(),
        None => observed.members.iter().filter_map(why_unobserved).collect(),
    }
}

/// Whether the files of every member can be read. What a single observation missed is not reported.
fn readable(status: &Status, observed: &Observed) -> Found {
    let doubts = observed.members.iter().filter(|member| status.member(member.ordinal).is_some());
    let doubts = doubts.filter_map(|member| Some((member.ordinal, member.doubt()?)));
    let unreadable = doubts.filter(|(_, doubt)| matches!(doubt, Doubt::Unreadable { .. } | Doubt::Displaced { .. }));
    let facts = unreadable.map(|(ordinal, doubt)| Fact::FilesUnreadable { ordinal, doubt: doubt.clone() });
    unless(ConditionKind::DataReadable, facts.collect::<Reason>())
}

/// What is left of how an earlier release started members; empty where nothing is.
pub fn outdated(inputs: &Inputs<'_>) -> Reason {
    let Inputs { status, observed, .. } = *inputs;
    let ordinals: Vec<u32> = observed.members.iter().filter(|m| m.outdated).map(|m| m.ordinal).collect();
    let what = if !ordinals.is_empty() {
        Fact::StartedByEarlierRelease { ordinals }
    } else if observed.issued.peers_trust_clients {
        Fact::PeersShareAuthority
    } else if status.refreshing {
        Fact::StillRefreshing
    } else {
        return Reason::default();
    };
    let when = match (inputs.may_refresh, inputs.in_window()) {
        (true, _) => Fact::RestartsNow,
        (false, true) => Fact::RestartsAfterOthers,
        (false, false) => Fact::RestartsInWindow,
    };
    Reason::from(what).and(when)
}

/// What is kept of members' former data, and whether a person has to decide about it.
fn quarantine(inputs: &Inputs<'_>) -> Found {
    let (is_settled, reason) = quarantine::describe(inputs);
    (ConditionKind::QuarantineSettled, is_settled, reason)
}

/// What a person changed in the cluster's member list, and what becomes of it.
fn edits(inputs: &Inputs<'_>) -> Reason {
    let Inputs { instance, status, observed, .. } = *inputs;
    let strangers = membership::strangers(status, observed).into_iter().map(|peer| {
        if peer.started {
            let (id, urls) = (format!("{:x}", peer.id), peer.urls.join(", "));
            Fact::StrangerCounts { id, urls, instance: instance.id.to_string() }
        } else {
            plan::never_started(peer)
        }
    });
    let edited = status.members.iter().filter_map(|record| {
        let peer = entry(status, observed, record).filter(|peer| !record.is_only_at(&peer.urls))?;
        Some(edited(record, peer))
    });
    strangers.chain(edited).collect()
}

/// What became of a quorum that was lost.
fn story_of_quorum(status: &Status) -> Reason {
    if let Some(story) = status.quorum.describe() {
        salvage::instead_of_recovery(status, story)
    } else if let Some(recovered) = &status.recovered {
        Reason::from(Fact::RecoveredAt { at: recovered.at }).and(recovered.from.bound())
    } else {
        Reason::default()
    }
}
