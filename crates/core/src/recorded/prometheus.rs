//! The records of Prometheus instances: their desired state and their status.
//!
//! A Prometheus instance is either created through the API and run by this service, or runs elsewhere and is named in
//! the settings.

use std::{collections::BTreeMap, fmt, net::SocketAddr};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Entropy, Instance, InstanceId, ParseError, report::reason::Reason};

/// A Prometheus instance's ID: `prom-` and eight characters from a-z and 0-9.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PrometheusId(String);

impl PrometheusId {
    /// Parses an ID. Returns `None` if the text is not a valid one.
    pub fn parse(text: &str) -> Option<Self> {
        let suffix = text.strip_prefix("prom-")?;
        let good = suffix.len() == 8 && suffix.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        good.then(|| Self(text.to_owned()))
    }

    /// Generates a random ID. It is known to be unique only once the store has accepted it.
    pub fn generate(entropy: &dyn Entropy) -> Self {
        Self(format!("prom-{}", entropy.lowercase_alphanumeric(8)))
    }

    /// The ID as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PrometheusId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<PrometheusId> for String {
    fn from(id: PrometheusId) -> Self {
        id.0
    }
}

impl TryFrom<String> for PrometheusId {
    type Error = ParseError;
    fn try_from(text: String) -> Result<Self, ParseError> {
        Self::parse(&text).ok_or(ParseError::PrometheusId(text))
    }
}

/// The desired state of a Prometheus instance that this service runs.
///
/// It is stored as one record, which only the API changes. Its passwords are stored separately, encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prometheus {
    /// Its ID.
    pub id: PrometheusId,
    /// The account that owns it; others do not see it.
    pub account: String,
    /// The region it lives in.
    pub region: String,
    /// When the request that created it was accepted.
    pub created_at: Timestamp,
    /// Subnet that its address is taken from.
    pub subnet_id: String,
    /// How long samples are kept, in days.
    pub retention_days: u32,
    /// The Grafana user name.
    pub grafana_user: String,
    /// Whether its deletion was requested.
    pub deleting: bool,
}

/// The status that the controller has recorded for a Prometheus instance. The API only reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusStatus {
    /// Its phase.
    pub phase: PrometheusPhase,
    /// Why it does not serve. Empty if it does.
    #[serde(flatten)]
    pub reason: Reason,
    /// When the phase last changed.
    pub since: Timestamp,
    /// Its address, if this service runs it.
    pub address: Option<SocketAddr>,
    /// The address of its Grafana, whether or not that is running.
    pub grafana: Option<SocketAddr>,
    /// Why its Grafana is not serving, if the server runs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grafana_problem: Option<Reason>,
    /// The instances in its configuration, and the state of their scrapes.
    pub attached: BTreeMap<InstanceId, Scraped>,
}

/// The state of one instance's scrapes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scraped {
    /// The number of members that are configured as targets.
    pub members: u32,
    /// The number of those that are scraped successfully.
    pub up: u32,
    /// Why the others are not. Empty if all are.
    #[serde(flatten)]
    pub reason: Reason,
    /// When `members` or `up` last changed.
    pub since: Timestamp,
}

impl Scraped {
    /// Whether there is at least one member, and all are scraped.
    pub fn are_all_up(&self) -> bool {
        self.members > 0 && self.up >= self.members
    }
}

/// The phase of a Prometheus instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PrometheusPhase {
    /// It has not served yet.
    Creating,
    /// It serves.
    Running,
    /// It has served, but does not now.
    Abnormal,
    /// It is being deleted.
    Deleting,
}

impl PrometheusPhase {
    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Creating => "creating",
            Self::Running => "running",
            Self::Abnormal => "abnormal",
            Self::Deleting => "deleting",
        }
    }
}

impl PrometheusStatus {
    /// The status before the first observation.
    pub fn new(now: Timestamp) -> Self {
        Self {
            phase: PrometheusPhase::Creating,
            reason: Reason::default(),
            since: now,
            address: None,
            grafana: None,
            grafana_problem: None,
            attached: BTreeMap::new(),
        }
    }

    /// Whether an instance can be attached to it.
    pub fn serves(&self) -> bool {
        self.phase == PrometheusPhase::Running
    }
}

/// The Prometheus that the owner has chosen to monitor `instance`, if any.
pub fn desired_prometheus(instance: &Instance) -> Option<&str> {
    instance.spec.cluster.monitor.as_ref().and_then(|monitor| monitor.prometheus.as_deref())
}

/// Whether a Prometheus scrapes the instance's members through the metrics proxy.
///
/// It scrapes them directly if they serve plain HTTP. Members in pods have their own metrics port.
pub fn is_scraped_via_proxy(instance: &Instance) -> bool {
    instance.spec.hosting.is_process() && instance.spec.cluster.security.https
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_published_form_is_an_id() {
        assert!(PrometheusId::parse("prom-abcd1234").is_some());
        for bad in ["", "prom-", "prom-abcd123", "prom-ABCD1234", "prom-../../..", "etcd-abcd1234"] {
            assert!(PrometheusId::parse(bad).is_none(), "{bad}");
        }
    }
}
