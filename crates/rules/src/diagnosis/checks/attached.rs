//! The checks of an attached cluster.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;

use cetcd_core::{
    Status,
    base::quorum::quorum,
    desired::external::Attachment,
    observed::{
        ObservedMember,
        survey::{Contact, Reply, Survey},
    },
    recorded::{
        backup::Snapshot, external::ExternalMember, lineage::detection::History, status::MemberPhase, upkeep::Upkeep,
    },
    report::finding::{Finding, Verdict},
    report::{
        advisory,
        condition::{Condition, ConditionKind, Severity},
        margin::failing_condition,
        reason::{Fact, Reason},
    },
    security::{certificates::Validity, expiry::Expiring},
};
use jiff::Timestamp;

use super::{
    data,
    members::describe_members_down,
    sickness,
    space::{fragmented_members, quota_steps_finding, raised_quota_step, reached_quota_step},
};
use crate::{changes::upkeep::why_blocked, cluster::inputs::Inputs};

/// The limit for the snapshots that a condition names.
const MAX_NAMED_SNAPSHOTS: usize = 10;

/// One survey of an attached cluster, and the comparison with its backups.
#[derive(Debug, Clone, Copy)]
pub struct SurveyResult<'a> {
    /// The cluster.
    pub attachment: &'a Attachment,
    /// The replies of its members.
    pub survey: &'a Survey,
    /// When the last reply arrived.
    pub at: Timestamp,
    /// The cluster's history, which may be ahead of the stored one.
    pub history: &'a History,
    /// The instance's snapshots.
    pub snapshots: &'a [&'a Snapshot],
}

/// Returns the conditions to store. `inputs.status` must already include the survey.
pub fn conditions(inputs: &Inputs<'_>, surveyed: &SurveyResult<'_>) -> Vec<Condition> {
    let Inputs { status, now, .. } = *inputs;
    let findings = [
        (
            ConditionKind::HistoryKept,
            Finding::from_problems_or_clear(surveyed.history.describe_loss()).since(surveyed.at),
        ),
        (ConditionKind::HistoryConfirmed, check_history_confirmed(inputs, surveyed.snapshots)),
        (ConditionKind::V2DataAbsent, data::check_v2_data_absent(status).since(surveyed.at)),
        (ConditionKind::MembersConnected, sickness::check_connected(&inputs.instance.id, &status.sickness)),
    ];

    let mut all = survey_conditions(inputs, surveyed.attachment, surveyed.survey);
    for (kind, finding) in findings {
        finding.record(kind, &mut all, now);
    }

    let history = history_fact(inputs, surveyed);
    for kind in [ConditionKind::SpaceLeft, ConditionKind::QuotaLeft] {
        replace_note(&mut all, kind, |fact| matches!(fact, Fact::MostVersionsAreHistory { .. }), history.clone());
    }
    all
}

/// Returns the conditions of `inputs.status`, in which `Fragmentation` also describes the automatic defragmentation.
pub fn conditions_with_upkeep(inputs: &Inputs<'_>, obstacles: &Reason) -> Vec<Condition> {
    let mut all = inputs.status.conditions.clone();
    let is_note = |fact: &Fact| !matches!(fact, Fact::MostlyFreePages { .. });
    replace_note(&mut all, ConditionKind::Fragmentation, is_note, describe_upkeep(inputs, obstacles));
    all
}

fn describe_upkeep(inputs: &Inputs<'_>, obstacles: &Reason) -> Reason {
    let last = inputs.status.upkeep.as_deref();
    if !inputs.instance.spec.meta.auto_defrag {
        return Reason::default();
    }
    if last.is_some_and(Upkeep::is_open) {
        return Fact::UpkeepRunning.into();
    }

    let stopped = last.and_then(Upkeep::stop_reason).map(|because| Fact::UpkeepStopped { because: because.clone() });
    let because = why_blocked(inputs, obstacles);
    let next = if because.is_empty() { Fact::UpkeepScheduled } else { Fact::UpkeepBlocked { because } };
    Reason::from(stopped).and(next)
}

/// Replaces the facts that `is_note` accepts with `note`, if the condition fails. A condition that could not be checked
/// still has its earlier note.
fn replace_note(all: &mut [Condition], kind: ConditionKind, is_note: fn(&Fact) -> bool, note: impl Into<Reason>) {
    if let Some(condition) = all.iter_mut().find(|one| one.kind == kind && !one.holds) {
        let kept: Reason = condition.reason.facts().iter().filter(|fact| !is_note(fact)).cloned().collect();
        condition.reason = kept.and(note);
    }
}

/// Reports that history fills the database. The latest snapshot has the counts, so the cluster needs no request. It
/// counts only while its size is near the size in use: otherwise a compaction or many writes have followed.
fn history_fact(inputs: &Inputs<'_>, surveyed: &SurveyResult<'_>) -> Option<Fact> {
    let taken = surveyed.snapshots.iter().filter(|one| one.contents.is_some() && !one.rebuilt);
    let latest = taken.max_by_key(|one| one.sort_key())?;
    let contents = latest.contents.as_ref().filter(|contents| contents.cluster_id == surveyed.attachment.cluster_id)?;
    let keys = latest.live_keys?;

    let serving = inputs.observed.members.iter().filter_map(ObservedMember::serving);
    let in_use = serving.map(|serving| serving.database_bytes_in_use).max()?;
    let is_current = (contents.bytes / 2..=contents.bytes.saturating_mul(2)).contains(&in_use);
    (is_current && contents.keys / 2 > keys).then_some(Fact::MostVersionsAreHistory { versions: contents.keys, keys })
}

/// Returns the conditions that follow from `survey` alone. `inputs.status` must have the members of that survey.
pub(crate) fn survey_conditions(inputs: &Inputs<'_>, attachment: &Attachment, survey: &Survey) -> Vec<Condition> {
    let Inputs { status, observed, now, .. } = *inputs;
    let has_quorum = survey.serving_voters().next().is_some();
    let if_serving = |finding| if has_quorum { finding } else { unconfirmed() };
    let alarms = survey.alarms.as_ref();
    let full = alarms.map(|alarms| alarms.out_of_space.len());
    let fragmented = fragmented_members(status, observed);
    let planned = super::planned_stop::of_attached_cluster(status).filter(|_| !survey.details.is_password_wrong);
    let unless_planned = |finding: Finding| match &planned {
        Some(fact) if finding.failure().is_some() => Finding::from_problems(fact.clone()),
        _ => finding,
    };
    let findings = [
        (ConditionKind::ClusterAccessible, unless_planned(check_access(attachment, survey))),
        (ConditionKind::Quorum, unless_planned(check_quorum(status, survey, now))),
        (ConditionKind::MembersHealthy, unless_planned(check_members(status, survey))),
        (ConditionKind::MembersObserved, if_serving(check_members_reached(status))),
        (
            ConditionKind::SpaceLeft,
            full.map_or(unconfirmed(), |members| {
                finding_from_problems((members > 0).then_some(Fact::QuotaUsedUp { members }))
            }),
        ),
        (
            ConditionKind::DataConsistent,
            alarms.map_or(unconfirmed(), |alarms| {
                finding_from_problems(alarms.corrupt.then_some(Fact::CorruptAlarmRaised))
            }),
        ),
        (ConditionKind::QuotaLeft, if_serving(check_quota(status, survey))),
        (
            ConditionKind::Fragmentation,
            if_serving(finding_from_problems(
                (!fragmented.is_empty()).then_some(Fact::MostlyFreePages { ordinals: fragmented }),
            )),
        ),
        (ConditionKind::VersionSupported, check_version(inputs, attachment)),
        (ConditionKind::CertificatesFresh, check_server_certificates(attachment, survey, now)),
        (ConditionKind::ClientCertificatesValid, check_own_certificates(attachment, now)),
    ];

    let mut all = status.conditions.clone();
    for (kind, finding) in findings {
        finding.record(kind, &mut all, now);
    }
    all
}

fn finding_from_problems(facts: impl IntoIterator<Item = Fact>) -> Finding {
    Finding::from_problems(facts.into_iter().collect::<Reason>())
}

/// The finding for a cluster that cannot be checked. It must not look healthy, and its earlier problems may still
/// exist.
fn unconfirmed() -> Finding {
    Verdict::Unconfirmed.into()
}

fn check_history_confirmed(inputs: &Inputs<'_>, snapshots: &[&Snapshot]) -> Finding {
    let kept = snapshots.iter().filter(|one| inputs.status.history.warns_about(&one.object, inputs.now));
    let names: Vec<&str> = kept.take(MAX_NAMED_SNAPSHOTS).map(|one| one.name.as_str()).collect();
    Finding::from_problems_or_clear((!names.is_empty()).then(|| Fact::HistoryUnconfirmed { names: names.join(", ") }))
}

/// Describes why a URL does not serve, or returns `None` if it does.
pub fn contact_failure(attachment: &Attachment, contact: &Contact) -> Option<Fact> {
    let url = contact.url.clone();
    Some(match &contact.reply {
        Reply::Serving(_) => return None,
        Reply::NotServing { error, .. } => Fact::ReadFails { url, error: error.clone() },
        Reply::Unreachable(error) => Fact::CannotConnect { url, error: error.clone() },
        Reply::Rejected => Fact::CredentialsRejected,
        Reply::OtherCluster(id) => Fact::OtherClusterResponds {
            url,
            cluster: format!("{id:x}"),
            wanted: format!("{:x}", attachment.cluster_id),
        },
    })
}

fn check_access(attachment: &Attachment, survey: &Survey) -> Finding {
    let responds = survey.contacts.iter().any(|contact| contact.member_id().is_some());
    if survey.details.is_password_wrong || (survey.has_rejecting_voter() && !responds) {
        return finding_from_problems([Fact::CredentialsRejected]);
    }
    finding_from_problems(
        survey.contacts.iter().filter(|_| !responds).filter_map(|contact| contact_failure(attachment, contact)),
    )
}

fn check_quorum(status: &Status, survey: &Survey, now: Timestamp) -> Finding {
    if survey.serving_voters().next().is_some() || survey.has_rejecting_voter() {
        return finding_from_problems([]);
    }
    let failed = survey.contacts.iter().find_map(|contact| match &contact.reply {
        Reply::NotServing { error, .. } => Some(Fact::ReadFails { url: contact.url.clone(), error: error.clone() }),
        _ => None,
    });
    // Under a CORRUPT alarm, reads fail even with a quorum.
    let is_corrupt = survey.alarms.as_ref().is_some_and(|alarms| alarms.corrupt);
    let Some(failed) = failed.filter(|_| !is_corrupt) else { return unconfirmed() };

    finding_from_problems(slowness(status, survey, now).into_iter().chain([failed]))
}

/// Health checks time out sooner than most clients do, so a cluster whose majority has a leader may still accept writes.
fn slowness(status: &Status, survey: &Survey, now: Timestamp) -> Option<Fact> {
    let is_led = |contact: &&Contact| matches!(contact.reply, Reply::NotServing { has_leader: true, .. });
    let led: BTreeSet<u64> = survey.contacts.iter().filter(is_led).filter_map(Contact::member_id).collect();
    let responding: BTreeSet<u64> = survey.contacts.iter().filter_map(Contact::member_id).collect();
    let voters = status.external_members().iter().filter(|member| !member.learner).count();
    let since = failing_condition(&status.conditions, ConditionKind::Quorum).map_or(now, |quorum| quorum.since);

    (voters > 0 && led.len() >= quorum(voters)).then_some(Fact::LeaderIsSlow {
        since,
        running: responding.len().min(voters),
        voters,
    })
}

fn check_members(status: &Status, survey: &Survey) -> Finding {
    let all = status.external_members();
    let rejects = |member: &ExternalMember| {
        let contact = member.url.as_deref().and_then(|url| survey.contact_at(url));
        contact.is_some_and(|contact| contact.reply == Reply::Rejected)
    };
    if all.iter().all(|member| member.phase.is_none() && !rejects(member)) {
        return unconfirmed();
    }
    let down = all.iter().filter(|member| member.phase == Some(MemberPhase::Unhealthy));
    let down: Vec<_> = down.filter_map(|member| Some((member, survey.contact_at(member.url.as_deref()?)?))).collect();
    let responding = down.iter().filter(|(_, contact)| contact.member_id().is_some()).count();
    let cause = |(member, contact): &(&ExternalMember, &Contact)| {
        let (ordinal, name, url) = (member.ordinal, member.name.clone(), contact.url.clone());
        Reason::from(match &contact.reply {
            _ if status.is_defragmenting(ordinal) => Fact::Defragmenting { ordinal },
            Reply::NotServing { error, .. } | Reply::Unreachable(error) => {
                Fact::ExternalMemberDown { ordinal, name, url, error: error.clone() }
            }
            _ => Fact::ExternalMemberGone { ordinal, name, url },
        })
    };
    Finding::from_problems(describe_members_down(down.iter().map(cause).collect(), responding, all.len()))
}

/// Reports the members that were never reached. This is only a notice: they may be healthy behind a load balancer or a
/// firewall.
fn check_members_reached(status: &Status) -> Finding {
    let unknown = status.external_members().iter().filter(|member| member.url.is_none() || member.phase.is_none());
    let facts = unknown.map(|member| Fact::NoDirectUrl { ordinal: member.ordinal, name: member.name.clone() });
    finding_from_problems(facts).with_severity(Severity::Info)
}

fn check_quota(status: &Status, survey: &Survey) -> Finding {
    let Some(quota) = survey.details.quota_bytes else { return unconfirmed() };
    let step = |member: &ExternalMember| {
        let percent = match survey.serving(member.id) {
            Some(serving) => reached_quota_step(status, member.ordinal, serving.database_bytes, quota),
            None => raised_quota_step(status, member.ordinal),
        };
        Some((member.ordinal, percent?))
    };
    quota_steps_finding(status.external_members().iter().filter_map(step).collect())
}

fn check_version(inputs: &Inputs<'_>, attachment: &Attachment) -> Finding {
    let version = inputs.status.version(&inputs.instance.spec);
    let (reason, grade) = advisory::known_problems(&inputs.policies.advisories, version, attachment.auth_enabled);
    Finding::from_problems(reason).with_severity(grade)
}

fn check_server_certificates(attachment: &Attachment, survey: &Survey, now: Timestamp) -> Finding {
    let certificates = &survey.details.certificates;
    if certificates.is_empty() && attachment.ca.is_some() {
        return unconfirmed();
    }
    let due = certificates.iter().filter(|(_, validity)| Expiring::ATTACHED_SERVER.warning_start(*validity) <= now);
    finding_from_problems(
        due.map(|(url, validity)| Fact::ServerCertificateExpiry { url: url.clone(), until: validity.until }),
    )
}

fn check_own_certificates(attachment: &Attachment, now: Timestamp) -> Finding {
    let due = |validity: Option<Validity>| {
        Some(validity.filter(|validity| Expiring::ATTACHED_CLIENT.warning_start(*validity) <= now)?.until)
    };
    let client = due(attachment.client_certificate).map(|until| Fact::AttachedCertificateExpiry { until });
    finding_from_problems(client.into_iter().chain(due(attachment.ca).map(|until| Fact::AttachedCaExpiry { until })))
}
