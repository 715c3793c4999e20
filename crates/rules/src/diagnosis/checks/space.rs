//! Checks the sizes of the databases and the data directories.

use cetcd_core::{
    Status,
    observed::{Observed, ObservedMember},
    recorded::status::MemberRecord,
    report::finding::{Finding, Verdict},
    report::{
        condition::{ConditionKind, Severity},
        margin,
        reason::{Fact, Reason},
    },
};

use crate::{
    cluster::inputs::Inputs,
    diagnosis::assess::Evidence,
    plan::{self, is_worth_defragmenting},
};

/// The thresholds for warnings about the backend quota, in percent.
const QUOTA_STEPS: [u64; 3] = [65, 75, 85];

pub fn check_space_left(evidence: &Evidence<'_>, _: u64) -> Finding {
    let observed = evidence.inputs.observed;
    let members = observed.out_of_space.len();
    if members == 0 {
        return Finding::from_problems(Reason::default());
    }
    Finding::from_problems(
        Reason::from(Fact::QuotaUsedUp { members }).and(defragmentation_space_fact(observed, |_| true)),
    )
}

/// Reports the use of the quota in steps, because each change of a condition is a write to the store.
pub fn check_quota_left(evidence: &Evidence<'_>) -> Finding {
    let Inputs { status, observed, .. } = evidence.inputs;
    let step = |record: &MemberRecord| Some((record.ordinal, quota_step(status, record, observed)?));
    let finding = quota_steps_finding(status.members.iter().filter_map(step).collect());

    match status.cluster_id {
        Some(_) => finding,
        None => Finding::from_conditions(&status.conditions, ConditionKind::QuotaLeft).with_severity(finding.grade),
    }
}

/// Turns the step that each member has reached into a finding. The highest step decides the severity.
pub fn quota_steps_finding(steps: Vec<(u32, u64)>) -> Finding {
    let grade = steps.iter().map(|(_, percent)| quota_severity(*percent)).max();
    let facts = steps.into_iter().map(|(ordinal, percent)| Fact::QuotaNearlyUsed { ordinal, percent });
    Finding::from_problems(facts.collect::<Reason>()).with_severity(grade)
}

fn quota_severity(percent: u64) -> Severity {
    match percent {
        85.. => Severity::Critical,
        75.. => Severity::Warning,
        _ => Severity::Info,
    }
}

/// The highest of the quota thresholds that the member's backend has reached, unless trimming its history keeps it
/// below the quota. A member that does not report its size keeps its step.
fn quota_step(status: &Status, record: &MemberRecord, observed: &Observed) -> Option<u64> {
    let Some(serving) = observed.member(record.ordinal).and_then(ObservedMember::serving) else {
        return raised_quota_step(status, record.ordinal);
    };

    let used = serving.database_bytes;
    let quota = record.run.quota_bytes;
    reached_quota_step(status, record.ordinal, used, quota)
        .filter(|_| !crate::cluster::trim::keeps_below_quota(status, used, quota))
}

/// The step of the quota that the stored condition reports for a member.
pub fn raised_quota_step(status: &Status, member: u32) -> Option<u64> {
    let raised = margin::failing_condition(&status.conditions, ConditionKind::QuotaLeft)?;
    raised.reason.facts().iter().find_map(|fact| match *fact {
        Fact::QuotaNearlyUsed { ordinal, percent } if ordinal == member => Some(percent),
        _ => None,
    })
}

/// The highest step of the quota that a member's database has reached, and has not cleared since.
pub fn reached_quota_step(status: &Status, member: u32, used: u64, quota: u64) -> Option<u64> {
    QUOTA_STEPS.into_iter().rfind(|&step| {
        let is_own =
            |fact: &Fact| matches!(*fact, Fact::QuotaNearlyUsed { ordinal, percent } if ordinal == member && percent >= step);
        let threshold = quota.saturating_mul(step).div_ceil(100);
        used >= margin::QUOTA.upper_limit(threshold, margin::has_failing_fact(&status.conditions, is_own))
    })
}

pub fn check_disk_limit(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { instance, status, observed, .. } = evidence.inputs;
    let limit = instance.spec.disk_limit_bytes();

    let large = observed.members.iter().filter(|member| is_too_large(status, member, limit));
    let facts = large.map(|member| Fact::DataOverLimit { ordinal: member.ordinal, bytes: member.disk_bytes, limit });
    Finding::from_problems(facts.collect::<Reason>())
}

fn is_too_large(status: &Status, member: &ObservedMember, limit: u64) -> bool {
    // A warning about an earlier limit does not count, so that a larger disk clears it.
    let is_own = |fact: &Fact| matches!(*fact, Fact::DataOverLimit { ordinal, limit: then, .. } if ordinal == member.ordinal && then == limit);
    member.disk_bytes > margin::DATA_SIZE.upper_limit(limit, margin::has_failing_fact(&status.conditions, is_own))
}

/// Names the members that have enough free pages to be worth a defragmentation.
pub fn check_fragmentation(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { status, observed, .. } = evidence.inputs;
    let is_fragmented = |member: &ObservedMember| is_worth_defragmenting(status, member);

    let ordinals = fragmented_members(status, observed);
    let fragmented = (!ordinals.is_empty()).then_some(Fact::MostlyFreePages { ordinals });
    Finding::from_problems(Reason::from(fragmented).and(defragmentation_space_fact(observed, is_fragmented)))
}

/// The members that are worth a defragmentation. One that does not report its size stays among them.
pub fn fragmented_members(status: &Status, observed: &Observed) -> Vec<u32> {
    let stays_raised = |member: &ObservedMember| {
        let is_own =
            |fact: &Fact| matches!(fact, Fact::MostlyFreePages { ordinals } if ordinals.contains(&member.ordinal));
        member.serving().is_none() && margin::has_failing_fact(&status.conditions, is_own)
    };

    let members =
        observed.members.iter().filter(|member| is_worth_defragmenting(status, member) || stays_raised(member));
    members.map(|member| member.ordinal).collect()
}

/// Names the members that need a defragmentation and lack the disk space for it. The fact has no byte counts, because
/// each change of a condition is a write to the store.
fn defragmentation_space_fact(observed: &Observed, needs_it: impl Fn(&ObservedMember) -> bool) -> Option<Fact> {
    let short = observed
        .members
        .iter()
        .filter(|member| needs_it(member) && plan::disk_space_shortage(observed, member).is_some());
    let ordinals: Vec<u32> = short.map(|member| member.ordinal).collect();
    (!ordinals.is_empty()).then_some(Fact::DefragmentationNeedsRoom { ordinals })
}

pub fn check_history_bounded(evidence: &Evidence<'_>) -> Finding {
    let notice = evidence.inputs.observed.budget.as_ref().and_then(|budget| budget.notice.clone());
    notice.map_or(Verdict::Unknown.into(), Finding::from_problems_or_clear)
}
