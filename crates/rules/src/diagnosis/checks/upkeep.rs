//! Checks the instance's pause, version and prepaid period, and restarts that a cetcd upgrade left pending.

use cetcd_core::{
    base::clock::has_elapsed,
    report::finding::{Finding, Verdict},
    report::{
        advisory,
        condition::{ConditionKind, Severity},
        reason::{Fact, Reason},
    },
};
use jiff::SignedDuration;

use crate::{
    cluster::{health::why_paused, inputs::Inputs},
    diagnosis::assess::Evidence,
};

/// A pause that has lasted this long may have been forgotten.
const LONG_PAUSE: SignedDuration = SignedDuration::from_hours(1);

pub fn check_not_paused(evidence: &Evidence<'_>) -> Finding {
    let pause = evidence.inputs.pause();
    let is_long = pause.is_some_and(|pause| has_elapsed(pause.since, LONG_PAUSE, evidence.inputs.now));

    let grade = if is_long { Severity::Warning } else { Severity::Info };
    Finding::from_problems_or_clear(pause.map_or_default(why_paused)).with_severity(grade)
}

/// Checks that no restarts are pending after a cetcd upgrade. The condition is listed only while it fails, because an
/// earlier release, which does not know its kind, may be installed again.
pub fn check_members_refreshed(evidence: &Evidence<'_>) -> Finding {
    let reason = describe_pending_restarts(&evidence.inputs);
    if reason.is_empty() { Verdict::Inapplicable.into() } else { Finding::from_problems(reason) }
}

/// Describes the restarts that a cetcd upgrade left pending. Empty if there are none.
fn describe_pending_restarts(inputs: &Inputs<'_>) -> Reason {
    let Inputs { status, observed, .. } = *inputs;
    let ordinals: Vec<u32> = observed.members.iter().filter(|m| m.outdated).map(|m| m.ordinal).collect();
    let is_too_old = |ordinal: &u32| status.member(*ordinal).is_some_and(|record| !record.metrics_socket);
    let too_old: Vec<u32> = ordinals.iter().copied().filter(is_too_old).collect();

    let what = if !too_old.is_empty() {
        Fact::MembersTooOld { ordinals: too_old }
    } else if !ordinals.is_empty() {
        Fact::StartedByEarlierRelease { ordinals }
    } else if observed.issued.peers_trust_clients {
        Fact::PeersShareAuthority
    } else if status.refreshing {
        Fact::StillRefreshing
    } else {
        return Reason::default();
    };
    let when = match (inputs.may_refresh, inputs.in_maintenance_window()) {
        (true, _) => Fact::RestartsNow,
        (false, true) => Fact::RestartsAfterOthers,
        (false, false) => Fact::RestartsInWindow,
    };
    Reason::from(what).and(when)
}

pub fn check_version(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, status, observed, policies, .. } = evidence.inputs;
    let cluster = &instance.spec.cluster;
    let oldest = status.members.iter().map(|record| &record.run.version).min().unwrap_or(&cluster.version);

    // A migration, an import and etcdctl turn authentication on without a request to cetcd.
    let has_auth = cluster.auth.enabled == Some(true) || observed.auth.unwrap_or(status.auth_was_on);
    let (reason, grade) = advisory::known_problems(&policies.advisories, oldest, has_auth);
    Finding::from_problems_or_clear(reason).with_severity(grade)
}

pub fn check_prepaid_period(evidence: &Evidence<'_>) -> Finding {
    let inputs = &evidence.inputs;
    let finding = match inputs.status.cluster_id {
        Some(_) => Finding::from_problems(why_renew(inputs)),
        None => Finding::from_conditions(&inputs.status.conditions, ConditionKind::LeaseRuns),
    };
    finding.with_severity(renewal_severity(inputs))
}

/// Why a prepaid instance needs renewal. `None` if it is paid for, or renews automatically.
fn why_renew(inputs: &Inputs<'_>) -> Option<Fact> {
    if let Some(at) = inputs.isolated_since() {
        return Some(Fact::IsolatedSince { at });
    }
    let lease = inputs.instance.spec.meta.charge.paid_period(inputs.instance.created_at, inputs.now)?;
    let (at, days) = (lease.ends, lease.days_left(inputs.now)?);
    Some(if at > inputs.now { Fact::LeaseEnds { at, days } } else { Fact::LeaseEnded { at } })
}

/// The urgency of a renewal. It rises with fewer than three days left, and on the last day if clients will then be
/// refused.
fn renewal_severity(inputs: &Inputs<'_>) -> Option<Severity> {
    let lease = inputs.instance.spec.meta.charge.paid_period(inputs.instance.created_at, inputs.now)?;
    let isolates = inputs.policies.isolate_expired;
    match lease.days_left(inputs.now) {
        _ if inputs.isolated_since().is_some() => Some(Severity::Critical),
        Some(0) if isolates => Some(Severity::Critical),
        Some(..3) => Some(Severity::Warning),
        _ => Some(Severity::Info),
    }
}
