//! Known problems of etcd versions: bugs that can lose data, and the end of support.

use serde::Deserialize;

use crate::{
    EtcdVersion,
    report::{
        condition::Severity,
        reason::{Fact, Reason},
    },
};

/// A known problem of a range of versions.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Advisory {
    /// The kind of problem.
    pub kind: AdvisoryKind,
    /// The first affected version.
    pub from: EtcdVersion,
    /// The first later version that is not affected.
    pub fixed: EtcdVersion,
    /// The announcement by etcd's maintainers.
    pub source: String,
    /// A sentence that names the problem. The file of an earlier release has none.
    #[serde(default)]
    pub summary: Option<String>,
    /// Overrides the severity that the kind implies.
    #[serde(default)]
    pub severity: Option<Severity>,
    /// The ID of its CVE, its GHSA or its fix, if the bug bypasses etcd's authentication and so affects only clusters that use it.
    ///
    /// This is not a kind, because earlier releases refuse a bundle with a kind that they do not know.
    #[serde(default)]
    pub auth_bypass: Option<String>,
    /// Whether the bug needs unusual circumstances, so that it is no reason to avoid the version.
    #[serde(default)]
    pub rare: bool,
}

/// The kinds of known problems.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdvisoryKind {
    /// It gets no more fixes.
    EndOfLife,
    /// It has a serious bug.
    KnownBad,
}

impl Advisory {
    /// Whether the version has this problem.
    pub fn affects(&self, version: &EtcdVersion) -> bool {
        (&self.from..&self.fixed).contains(&version)
    }

    fn severity(&self) -> Severity {
        self.severity.unwrap_or(match self.kind {
            AdvisoryKind::EndOfLife => Severity::Info,
            AdvisoryKind::KnownBad => Severity::Warning,
        })
    }

    fn fact(&self, version: &EtcdVersion) -> Fact {
        let (version, fixed, source) = (version.clone(), self.fixed.clone(), self.source.clone());
        match (self.kind, self.auth_bypass.clone()) {
            (AdvisoryKind::EndOfLife, _) => Fact::VersionEndOfLife { version, source },
            (AdvisoryKind::KnownBad, None) if self.rare => Fact::VersionRareBug { version, fixed, source },
            (AdvisoryKind::KnownBad, None) => Fact::VersionKnownBad { version, fixed, source },
            (AdvisoryKind::KnownBad, Some(id)) => Fact::VersionAuthBypass { version, id, fixed, source },
        }
    }
}

/// Whether `to` has a known bug that `from` does not have. A bug that both have is no reason to withhold other fixes.
pub fn adds_known_bug(advisories: &[Advisory], from: &EtcdVersion, to: &EtcdVersion) -> bool {
    advisories.iter().any(|one| one.kind == AdvisoryKind::KnownBad && one.affects(to) && !one.affects(from))
}

/// The first release that fixes every known permission bypass of `version`. `None` if it has none.
pub fn bypass_fix<'a>(advisories: &'a [Advisory], version: &EtcdVersion) -> Option<&'a EtcdVersion> {
    advisories.iter().filter(|one| one.auth_bypass.is_some() && one.affects(version)).map(|one| &one.fixed).max()
}

/// Returns the known problems of a version and their highest severity. Authentication bypasses count only `with_auth`.
pub fn known_problems(advisories: &[Advisory], version: &EtcdVersion, with_auth: bool) -> (Reason, Severity) {
    let applying = advisories.iter().filter(|one| one.affects(version) && (with_auth || one.auth_bypass.is_none()));
    let severity = applying.clone().map(Advisory::severity).max().unwrap_or(Severity::Info);
    (applying.map(|one| one.fact(version)).collect(), severity)
}
