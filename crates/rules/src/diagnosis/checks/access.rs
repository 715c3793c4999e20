//! Checks that clients can connect: the endpoint, certificates and authentication.

use cetcd_core::{
    Status,
    desired::{migration::Migration, narrowing::Closing},
    observed::Observed,
    report::finding::{Finding, Verdict},
    report::{
        condition::Severity,
        margin::{self, connection_threshold},
        reason::{Fact, Reason},
    },
    security::certificates::overlap_end,
};

use super::expiry;
use crate::{cluster::inputs::Inputs, diagnosis::assess::Evidence, plan};

pub fn check_endpoint(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { instance, status, observed, .. } = evidence.inputs;
    let endpoint = &observed.endpoint;
    if !endpoint.routed && Migration::while_source_remains(instance, status).is_some() {
        return Verdict::Inapplicable.into();
    }

    let reason = match &endpoint.trouble {
        _ if endpoint.serving => Reason::default(),
        Some(trouble) => Reason::quoting(trouble),
        None => Fact::EndpointClosed.into(),
    };
    Finding::new(endpoint.serving, reason)
}

/// Checks that the public address accepts connections, if the owner has asked for one.
pub fn check_public_address(evidence: &Evidence<'_>, _: u64) -> Finding {
    let Inputs { instance, observed, .. } = evidence.inputs;
    let serving = observed.endpoint.public.as_ref().is_some_and(|public| public.serving);
    let is_missing = instance.spec.cluster.internet.is_some() && !serving && evidence.inputs.isolated_since().is_none();

    let reason = if is_missing { plan::why_not_public(&evidence.inputs) } else { Reason::default() };
    Finding::new(!is_missing, reason)
}

pub fn check_connections(evidence: &Evidence<'_>, _: u64) -> Finding {
    Finding::from_problems(connection_limit_fact(evidence.inputs.status, evidence.inputs.observed))
}

/// Why no more clients can connect. The count is reported in steps, so that the record is not rewritten at each change.
fn connection_limit_fact(status: &Status, observed: &Observed) -> Option<Fact> {
    if let Some(limit) = observed.endpoint.reached_file_limit {
        return Some(Fact::EndpointOutOfFiles { limit });
    }

    let (open, limit) = observed.endpoint.crowded.or(observed.endpoint.busy)?;
    let is_raised = margin::has_failing_fact(&status.conditions, |fact| *fact == Fact::ConnectionsNearlyUsed { limit });
    if open > connection_threshold(limit, is_raised) {
        return Some(Fact::ConnectionsNearlyUsed { limit });
    }
    observed.endpoint.crowded.map(|_| Fact::ConnectionsRefused { limit })
}

/// Checks that every certificate was renewed in time, and names the one that expires first.
pub fn check_certificates(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, status, observed, now, .. } = evidence.inputs;
    let leaves = &observed.issued.leaves;
    if status.cluster_id.is_none() && leaves.is_empty() {
        return Verdict::Unknown.into();
    }
    if let Some(early) = leaves.iter().find(|leaf| now < leaf.validity.from) {
        let fact = Fact::CertificateNotValidYet { holder: early.holder, from: early.validity.from };
        return Finding::from_problems(fact);
    }
    let late = leaves.iter().any(|leaf| observed.issued.is_renewal_overdue(leaf, now));
    let soonest = observed.issued.first_to_expire();
    let soonest = soonest.map(|leaf| Fact::CertificateEndsFirst { holder: leaf.holder, until: leaf.validity.until });
    let seconds = instance.spec.requests.credentials.overlap_seconds;
    let requested = status.rotation.overlap_since.map(|since| overlap_end(since, seconds));
    let automatic = status.rotation.retirement.map(|retirement| retirement.until);
    let overlap = requested.or(automatic).map(|until| Fact::FormerCredentialsValid { until });
    Finding::new(!late, Reason::from(soonest).and(overlap))
}

pub fn check_client_certificates(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, observed, now, .. } = evidence.inputs;
    Finding::from_problems_or_clear(expiry::client_certificate_warnings(&instance.id, &observed.issued, now))
        .with_severity(Severity::Warning)
}

/// Checks that no member has connections that only its restart can close.
pub fn check_old_connections(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, status, .. } = evidence.inputs;
    let ordinals: Vec<u32> = status.old_connections.members.iter().copied().collect();
    if ordinals.is_empty() {
        return Verdict::Inapplicable.into();
    }

    let id = instance.id.to_string();
    let (step, grade) = match instance.spec.closing() {
        Closing::ByEndpoint | Closing::ByRollingRestart => (Fact::RestartEndsWatches { ordinals }, Severity::Info),
        Closing::AfterPause => (Fact::WatchesAwaitResume { id }, Severity::Warning),
        Closing::OnRequest => (Fact::WatchesAwaitRestart { id }, Severity::Warning),
    };
    Finding::from_problems(Reason::from(Fact::AccessNarrowed).and(step)).with_severity(grade)
}

pub fn check_client_ca(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, observed, now, .. } = evidence.inputs;
    let (reason, grade) = expiry::user_ca_warning(&instance.id, &observed.issued, now);
    Finding::from_problems_or_clear(reason).with_severity(grade)
}

/// Checks that restored data still has authentication on. A snapshot from before `auth enable` turns it off.
pub fn check_auth_kept(evidence: &Evidence<'_>) -> Finding {
    let Inputs { instance, status, observed, .. } = evidence.inputs;
    let cluster = &instance.spec.cluster;
    let is_lost = match (status.restore_awaiting_auth(instance), observed.auth) {
        (Some(_), None) => return Verdict::Unknown.into(),
        // If the owner has asked for authentication, cetcd turns it on before it opens the endpoint.
        (Some(_), Some(false)) => cluster.auth.enabled != Some(true) || status.has_lost_auth(),
        (Some(_), Some(true)) | (None, _) => false,
    };

    let fact = if cluster.security.client_cert_auth { Fact::RestoredWithoutAuth } else { Fact::RestoredOpenToAll };
    Finding::from_problems_or_clear(is_lost.then_some(fact))
}
