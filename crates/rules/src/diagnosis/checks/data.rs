//! Checks that the members have all their data, and the same data.

use cetcd_core::{
    Status,
    base::presence::Doubt,
    desired::migration::Migration,
    observed::{KeysHash, Observed},
    recorded::lineage::detection::History,
    report::finding::{Finding, Verdict},
    report::{
        condition::ConditionKind,
        margin,
        reason::{Fact, Reason},
    },
};

use super::migration;
use crate::{
    cluster::{divergence, inputs::Inputs, membership, quarantine},
    diagnosis::assess::Evidence,
    plan::{self, HashAgreement, agreeing_ordinals, hash_agreement},
};

pub fn check_history_kept(evidence: &Evidence<'_>) -> Finding {
    let loss = migration::lost_history(evidence).or_else(|| evidence.history.map(History::describe_loss));
    loss.map_or(Verdict::Unknown.into(), Finding::from_problems_or_clear)
}

pub fn check_consistent(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { instance, status, observed, .. } = evidence.inputs;
    let hosted = check_hosted_consistency(status, observed);
    if hosted.failure().is_none() && Migration::while_source_remains(instance, status).is_some() {
        return Finding::from_problems(status.difference_from_source());
    }
    hosted
}

/// Checks that the members are not known to have different data. A CORRUPT alarm is false if all hashes are equal.
fn check_hosted_consistency(status: &Status, observed: &Observed) -> Finding {
    let voters = observed.membership.as_deref().map_or(status.members.len(), membership::started_voter_count);
    let hashes = &observed.hashes;
    let diverged = divergence::describe(status, observed);
    let (holds, reason): (bool, Reason) = match hash_agreement(hashes, voters) {
        _ if !diverged.is_empty() => {
            (false, diverged.and(if observed.corrupt { Fact::CorruptAlarmRaised } else { Fact::NoCorruptAlarm }))
        }
        _ if !observed.corrupt => (true, Reason::default()),
        _ if plan::is_sole_listed_member(status, observed) => (false, Fact::OnlyMemberMayDiffer.into()),
        HashAgreement::Majority(right) => {
            let odd: Vec<u32> = hashes.iter().filter(|h| h.differs_from(right)).map(|h| h.ordinal).collect();
            let same = Fact::AllHoldTheSame { ordinals: agreeing_ordinals(hashes, right), revision: right.at };
            (odd.is_empty(), if odd.is_empty() { same } else { Fact::DataDiffers { ordinals: odd } }.into())
        }
        HashAgreement::Unknown => (false, Fact::HashesMissing { known: hashes.len(), voters }.into()),
        HashAgreement::Impossible => {
            let hash =
                |h: &KeysHash| Fact::HoldsHash { ordinal: h.ordinal, hash: format!("{:08x}", h.hash), revision: h.at };
            (false, Reason::from(Fact::NoMajorityAgrees).and(hashes.iter().map(hash).collect::<Reason>()))
        }
    };
    Finding::new(holds, reason)
}

/// Checks that the files of every member can be read. Data that a single observation missed is not reported.
pub fn check_readable(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { status, observed, .. } = evidence.inputs;
    let recorded = observed.members.iter().filter(|member| status.member(member.ordinal).is_some());

    let doubts = recorded.filter_map(|member| Some((member.ordinal, member.doubt()?)));
    let unreadable = doubts.filter(|(_, doubt)| matches!(doubt, Doubt::Unreadable { .. } | Doubt::Displaced { .. }));
    let facts = unreadable.map(|(ordinal, doubt)| Fact::FilesUnreadable { ordinal, doubt: doubt.clone() });
    Finding::from_problems(facts.collect::<Reason>())
}

pub fn check_quarantine_settled(evidence: &Evidence<'_>, _: u64) -> Finding {
    let (is_settled, reason) = quarantine::describe(&evidence.inputs);
    Finding::new(is_settled, reason)
}

/// Checks that the stopped members of a hibernated instance still have their data.
pub fn check_hibernated_data(evidence: &Evidence<'_>) -> Finding {
    let Inputs { status, observed, .. } = evidence.inputs;
    if !status.is_expected_down() {
        return Verdict::Inapplicable.into();
    }

    let lost = observed.members.iter().filter(|member| member.data.is_absent());
    let lost: Reason = lost.map(|member| Fact::HibernatedDataMissing { ordinal: member.ordinal }).collect();

    // On Kubernetes, no pod reports on the volumes, so other doubts only keep an earlier failure.
    let was_lost = margin::failing_condition(&status.conditions, ConditionKind::HibernatedDataPresent).is_some();
    let is_unseen = |doubt: &Doubt| was_lost || *doubt == Doubt::Unconfirmed;
    if lost.is_empty() && observed.members.iter().any(|member| member.data.doubt().is_some_and(is_unseen)) {
        // The data was not seen, so the condition must not pass. It fails once the loss is confirmed.
        return Verdict::Unconfirmed.into();
    }
    Finding::from_problems(lost)
}

pub fn check_v2_data_absent(status: &Status) -> Finding {
    Finding::from_problems_or_clear(status.has_v2_data().then_some(Fact::HasV2Data))
}
