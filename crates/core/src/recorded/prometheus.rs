//! Prometheus instances: which there are, and what the controller recorded of each.
//!
//! One is either made through the API and run by this service, or runs elsewhere and is named in the settings.

use std::{collections::BTreeMap, fmt, net::SocketAddr};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Entropy, Instance, InstanceId, ParseError, Status, report::reason::Reason};

/// Names a Prometheus instance: `prom-` and eight of a-z0-9.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PrometheusId(String);

impl PrometheusId {
    /// Reads an ID; `None` where the text has not the form of one.
    pub fn parse(text: &str) -> Option<Self> {
        let suffix = text.strip_prefix("prom-")?;
        let good = suffix.len() == 8 && suffix.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        good.then(|| Self(text.to_owned()))
    }

    /// Draws a new ID. It is unique only once the store accepted it.
    pub fn draw(entropy: &dyn Entropy) -> Self {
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

/// A Prometheus instance of ours as its owner wants it. Stored as one record, changed only by the API. Its passwords
/// are sealed in the store, not here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prometheus {
    /// Its name.
    pub id: PrometheusId,
    /// The account that owns it; others do not see it.
    pub account: String,
    /// The region it lives in.
    pub region: String,
    /// When the request that made it was accepted.
    pub created_at: Timestamp,
    /// Subnet that its address is taken from.
    pub subnet_id: String,
    /// How long samples are kept, in days.
    pub retention_days: u32,
    /// The user of Grafana.
    pub grafana_user: String,
    /// It is to be taken down and forgotten.
    pub deleting: bool,
}

/// What the controller recorded of a Prometheus instance. The API only reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusStatus {
    /// How it is.
    pub phase: PrometheusPhase,
    /// Why it does not serve; empty where it does.
    #[serde(flatten)]
    pub reason: Reason,
    /// When the phase last changed.
    pub since: Timestamp,
    /// Where it serves, where it is ours.
    pub address: Option<SocketAddr>,
    /// Where its Grafana serves, or would.
    pub grafana: Option<SocketAddr>,
    /// Why its Grafana is not serving, if the server runs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grafana_problem: Option<Reason>,
    /// The instances that its configuration names, and how scraping them goes.
    pub attached: BTreeMap<InstanceId, Scraped>,
}

/// How scraping one instance goes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scraped {
    /// How many members it was given.
    pub members: u32,
    /// How many of them it reads.
    pub up: u32,
    /// Why it does not read the others; empty where it reads all.
    #[serde(flatten)]
    pub reason: Reason,
    /// When `members` or `up` last changed.
    pub since: Timestamp,
}

impl Scraped {
    /// Whether all are read, of at least one.
    pub fn is_whole(&self) -> bool {
        self.members > 0 && self.up >= self.members
    }
}

/// How a Prometheus instance is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PrometheusPhase {
    /// It has not served yet.
    Creating,
    /// It serves.
    Running,
    /// It served and does not.
    Abnormal,
    /// It is being taken down.
    Deleting,
}

impl PrometheusPhase {
    /// The API's word.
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
    /// Of one that nothing was seen of yet.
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

/// The Prometheus that the owner wants `instance` to be watched by, where there is one.
pub fn wanted_by(instance: &Instance) -> Option<&str> {
    instance.spec.cluster.monitor.as_ref().and_then(|monitor| monitor.prometheus.as_deref())
}

/// Whether a Prometheus reads the instance's members through the metrics proxy. It asks them directly where they speak plain
/// http to everybody, and where an earlier release started one: that one serves metrics at its port for clients alone.
/// Members in pods have a metrics port of their own.
pub fn is_read_by_proxy(instance: &Instance, status: &Status) -> bool {
    instance.spec.hosting.is_process()
        && instance.spec.cluster.security.https
        && status.members.iter().all(|member| member.metrics_socket)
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
