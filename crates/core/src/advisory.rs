//! What is known against versions of etcd: faults that can cost data, and the end of their support.

use serde::Deserialize;

use crate::{
    EtcdVersion,
    condition::Severity,
    reason::{Fact, Reason},
};

/// What speaks against some versions.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Advisory {
    /// What it is.
    pub kind: AdvisoryKind,
    /// The first version that it is about.
    pub from: EtcdVersion,
    /// The first later one that it is not about.
    pub fixed: EtcdVersion,
    /// Where etcd's maintainers say so.
    pub source: String,
}

/// What can speak against a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdvisoryKind {
    /// It gets no more fixes.
    EndOfLife,
    /// It has a serious fault.
    KnownBad,
}

impl Advisory {
    fn covers(&self, version: &EtcdVersion) -> bool {
        (&self.from..&self.fixed).contains(&version)
    }
}

/// Whether a serious fault of the version is known.
pub fn is_known_bad(advisories: &[Advisory], version: &EtcdVersion) -> bool {
    advisories.iter().any(|advisory| advisory.kind == AdvisoryKind::KnownBad && advisory.covers(version))
}

/// What speaks against the version, and how urgent that is; empty where nothing does.
pub fn against(advisories: &[Advisory], version: &EtcdVersion) -> (Reason, Severity) {
    let facts = advisories.iter().filter(|advisory| advisory.covers(version)).map(|advisory| {
        let (version, source) = (version.clone(), advisory.source.clone());
        match advisory.kind {
            AdvisoryKind::EndOfLife => Fact::VersionEndOfLife { version, source },
            AdvisoryKind::KnownBad => Fact::VersionKnownBad { version, fixed: advisory.fixed.clone(), source },
        }
    });
    (facts.collect(), if is_known_bad(advisories, version) { Severity::Warning } else { Severity::Info })
}
