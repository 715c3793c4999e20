//! The conditions of an external cluster.

#[cfg(test)]
pub(crate) mod tests;

use cetcd_core::{
    Status,
    desired::external::Attachment,
    observed::survey::{Contact, Reply, Survey},
    recorded::{external::ExternalMember, status::MemberPhase},
    report::{
        advisory,
        condition::{self, Condition, ConditionKind, Severity},
        reason::{Fact, Reason},
    },
    security::{certificates::Validity, expiry::Expiring},
};
use jiff::Timestamp;

use crate::{
    cluster::inputs::Inputs,
    diagnosis::health::{members_down, quota_severity, reached_quota_step},
    plan::is_worthwhile,
};

/// The result of one check.
enum Finding {
    /// The check could not be made.
    Unknown,
    /// The problems found, and their severity if it differs from that of the condition's kind.
    Known(Reason, Option<Severity>),
}

fn problems(facts: impl IntoIterator<Item = Fact>) -> Finding {
    Finding::Known(facts.into_iter().collect(), None)
}

/// Returns the conditions that follow from `survey`. `inputs.status` must have the members of that survey.
///
/// If a check could not be made, a failing condition stays and a passing one is removed.
pub fn conditions(inputs: &Inputs<'_>, attachment: &Attachment, survey: &Survey) -> Vec<Condition> {
    let Inputs { status, observed, now, .. } = *inputs;
    let has_quorum = survey.serving_voters().next().is_some();
    let if_serving = |finding| if has_quorum { finding } else { Finding::Unknown };
    let alarms = survey.alarms.as_ref();
    let full = alarms.map(|alarms| alarms.out_of_space.len());
    let fragmented: Vec<u32> =
        observed.members.iter().filter(|m| is_worthwhile(status, m)).map(|m| m.ordinal).collect();
    let findings = [
        (ConditionKind::ClusterAccessible, access(attachment, survey)),
        (ConditionKind::Quorum, quorum(survey)),
        (ConditionKind::MembersHealthy, members(status, survey)),
        (ConditionKind::MembersObserved, if_serving(unreached(status))),
        (
            ConditionKind::SpaceLeft,
            full.map_or(Finding::Unknown, |members| problems((members > 0).then_some(Fact::QuotaUsedUp { members }))),
        ),
        (
            ConditionKind::DataConsistent,
            alarms.map_or(Finding::Unknown, |alarms| problems(alarms.corrupt.then_some(Fact::CorruptAlarmRaised))),
        ),
        (ConditionKind::QuotaLeft, if_serving(quota(status, survey))),
        (
            ConditionKind::Fragmentation,
            if_serving(problems((!fragmented.is_empty()).then_some(Fact::MostlyFreePages { ordinals: fragmented }))),
        ),
        (ConditionKind::VersionSupported, version(inputs, attachment)),
        (ConditionKind::CertificatesFresh, server_certificates(attachment, survey, now)),
        (ConditionKind::ClientCertificatesValid, own_certificates(attachment, now)),
    ];
    let mut all = status.conditions.clone();
    for (kind, finding) in findings {
        match finding {
            Finding::Unknown => all.retain(|condition| condition.kind != kind || !condition.holds),
            Finding::Known(reason, grade) => {
                condition::set(&mut all, kind, reason.is_empty(), reason, now);
                condition::grade(&mut all, kind, grade);
            }
        }
    }
    all
}

/// Describes why a URL does not serve, or returns `None` if it does.
pub fn failure(attachment: &Attachment, contact: &Contact) -> Option<Fact> {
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

fn access(attachment: &Attachment, survey: &Survey) -> Finding {
    let responds = survey.contacts.iter().any(|contact| contact.member_id().is_some());
    let is_rejected = survey.contacts.iter().any(|contact| contact.reply == Reply::Rejected);
    if survey.details.is_password_wrong || (is_rejected && !responds) {
        return problems([Fact::CredentialsRejected]);
    }
    problems(survey.contacts.iter().filter(|_| !responds).filter_map(|contact| failure(attachment, contact)))
}

fn quorum(survey: &Survey) -> Finding {
    if survey.serving_voters().next().is_some() {
        return problems([]);
    }
    let failed = survey.contacts.iter().find_map(|contact| match &contact.reply {
        Reply::NotServing { error, .. } => Some(Fact::ReadFails { url: contact.url.clone(), error: error.clone() }),
        _ => None,
    });
    // Under a CORRUPT alarm, reads fail even with a quorum.
    let is_corrupt = survey.alarms.as_ref().is_some_and(|alarms| alarms.corrupt);
    failed.filter(|_| !is_corrupt).map_or(Finding::Unknown, |fact| problems([fact]))
}

fn members(status: &Status, survey: &Survey) -> Finding {
    let all = status.external_members();
    if all.iter().all(|member| member.phase.is_none()) {
        return Finding::Unknown;
    }
    let down = all.iter().filter(|member| member.phase == Some(MemberPhase::Unhealthy));
    let down: Vec<_> = down.filter_map(|member| Some((member, survey.at(member.url.as_deref()?)?))).collect();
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
    Finding::Known(members_down(down.iter().map(cause).collect(), responding, all.len()), None)
}

/// A member that was never reached may be healthy behind a load balancer or a firewall.
fn unreached(status: &Status) -> Finding {
    let unknown = status.external_members().iter().filter(|member| member.url.is_none() || member.phase.is_none());
    let facts = unknown.map(|member| Fact::NoDirectUrl { ordinal: member.ordinal, name: member.name.clone() });
    Finding::Known(facts.collect(), Some(Severity::Info))
}

fn quota(status: &Status, survey: &Survey) -> Finding {
    let Some(quota) = survey.details.quota_bytes else { return Finding::Unknown };
    let step = |member: &ExternalMember| {
        let used = survey.serving(member.id)?.database_bytes;
        let percent = reached_quota_step(status, member.ordinal, used, quota)?;
        Some((member.ordinal, percent))
    };
    let steps: Vec<_> = status.external_members().iter().filter_map(step).collect();
    let grade = steps.iter().map(|(_, percent)| quota_severity(*percent)).max();
    let facts = steps.into_iter().map(|(ordinal, percent)| Fact::QuotaNearlyUsed { ordinal, percent });
    Finding::Known(facts.collect(), grade)
}

fn version(inputs: &Inputs<'_>, attachment: &Attachment) -> Finding {
    let version = inputs.status.version(&inputs.instance.spec);
    let (reason, grade) = advisory::against(&inputs.policies.advisories, version, attachment.auth_enabled);
    Finding::Known(reason, Some(grade))
}

fn server_certificates(attachment: &Attachment, survey: &Survey, now: Timestamp) -> Finding {
    let certificates = &survey.details.certificates;
    if certificates.is_empty() && attachment.ca.is_some() {
        return Finding::Unknown;
    }
    let due = certificates.iter().filter(|(_, validity)| Expiring::ATTACHED_SERVER.warning_start(*validity) <= now);
    problems(due.map(|(url, validity)| Fact::ServerCertificateExpiry { url: url.clone(), until: validity.until }))
}

fn own_certificates(attachment: &Attachment, now: Timestamp) -> Finding {
    let due = |validity: Option<Validity>| {
        Some(validity.filter(|validity| Expiring::ATTACHED_CLIENT.warning_start(*validity) <= now)?.until)
    };
    let client = due(attachment.client_certificate).map(|until| Fact::AttachedCertificateExpiry { until });
    problems(client.into_iter().chain(due(attachment.ca).map(|until| Fact::AttachedCaExpiry { until })))
}
