//! The default and the recommended patch release of each *line* (minor version) of etcd.

use std::sync::LazyLock;

use cetcd_core::{
    EtcdVersion,
    report::advisory::{Advisory, AdvisoryKind, bypass_fix},
};

const RELEASE_LINES_TABLE: &str = include_str!("../../../deploy/helm/cetcd/etcd-lines.txt");

static LINES: LazyLock<Vec<ReleaseLine>> = LazyLock::new(|| {
    let rows = RELEASE_LINES_TABLE.lines().filter(|row| !row.is_empty() && !row.starts_with('#'));
    rows.map(|row| ReleaseLine::parse(row).expect("a test reads the table")).collect()
});

/// One row of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseLine {
    /// The newest patch with a pinned checksum.
    pub default: EtcdVersion,
    /// The patch with every known fix.
    pub recommended: EtcdVersion,
    /// Whether this line is the default on a host that has no etcd installed.
    pub is_for_hosts: bool,
}

impl ReleaseLine {
    fn parse(row: &str) -> Option<Self> {
        let mut columns = row.split_whitespace().skip(1);
        Some(Self {
            default: columns.next()?.parse().ok()?,
            recommended: columns.next()?.parse().ok()?,
            is_for_hosts: columns.next()?.split(',').any(|word| word == "host"),
        })
    }
}

/// All rows, oldest first.
pub fn all() -> &'static [ReleaseLine] {
    &LINES
}

/// Returns the recommended patch of the version's line, or `version` if that is newer.
pub fn at_least_recommended(version: &EtcdVersion) -> EtcdVersion {
    let is_later_patch = |other: &&EtcdVersion| {
        other.major == version.major && other.minor == version.minor && other.patch > version.patch
    };
    all().iter().map(|line| &line.recommended).find(is_later_patch).unwrap_or(version).clone()
}

/// The version for a new instance that names none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultVersion {
    /// The version, unless a fix can be downloaded.
    pub version: EtcdVersion,
    /// If `version` is installed and has a permission bypass: the releases without one, best first. The first that the
    /// download site has replaces `version`.
    pub fixes: Vec<EtcdVersion>,
}

/// Chooses the default version. An installed version wins, because a download may be impossible. Among those, one
/// without a permission bypass wins.
pub fn default_version(
    installed: &[EtcdVersion],
    available: &[EtcdVersion],
    advisories: &[Advisory],
) -> Option<DefaultVersion> {
    let is_fixed = |version: &&EtcdVersion| bypass_fix(advisories, version).is_none();
    let for_hosts = all().iter().filter(|line| line.is_for_hosts);
    let listed = for_hosts.flat_map(|line| [&line.recommended, &line.default]).find(|one| available.contains(one));
    let Some(newest) = installed.iter().max() else {
        return listed
            .or_else(|| available.iter().max())
            .map(|one| DefaultVersion { version: one.clone(), fixes: Vec::new() });
    };

    // Nobody checks the lines that get no more fixes for a bypass.
    let is_maintained = |version: &&EtcdVersion| {
        !advisories.iter().any(|one| one.kind == AdvisoryKind::EndOfLife && one.affects(version))
    };
    let version = installed.iter().filter(is_maintained).filter(is_fixed).max().unwrap_or(newest);
    let mut fixes = Vec::new();
    if !is_fixed(&version) {
        let patch = available.iter().filter(|one| one.minor == version.minor).filter(is_fixed).max();
        fixes.extend(patch.into_iter().chain(listed.filter(is_fixed)).cloned());
        fixes.dedup();
    }
    Some(DefaultVersion { version: version.clone(), fixes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue;

    #[test]
    fn each_default_is_the_newest_pinned_patch_of_its_line() {
        for line in all() {
            let pinned = catalogue::downloadable_versions().filter(|version| version.minor == line.default.minor);
            assert_eq!(pinned.max(), Some(&line.default));
            assert_eq!(at_least_recommended(&line.default), line.recommended);
        }
        assert_eq!(all().iter().filter(|line| line.is_for_hosts).count(), 1);
    }

    #[test]
    fn new_host_gets_the_default_and_others_their_newest_version() {
        let line = all().iter().find(|line| line.is_for_hosts).unwrap();
        let mut available: Vec<EtcdVersion> = catalogue::downloadable_versions().cloned().collect();
        assert_eq!(default_version(&[], &available, &[]).unwrap().version, line.default);

        available.push(line.recommended.clone());
        assert_eq!(default_version(&[], &available, &[]).unwrap().version, line.recommended);

        let installed = [EtcdVersion::new(3, 4, 23), EtcdVersion::new(3, 5, 16)];
        assert_eq!(default_version(&installed, &available, &[]).unwrap().version, installed[1]);
    }
}
