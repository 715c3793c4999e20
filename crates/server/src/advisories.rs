//! Loads the known issues of etcd versions: those built into this release, and those from an imported bundle.

use std::path::Path;

use anyhow::Result;
use cetcd_core::report::advisory::Advisory;
use serde::Deserialize;

/// The name of the imported advisories file in the directory of etcd versions.
pub const FILE: &str = "advisories.toml";

/// The advisories that are built into this release.
pub const BUILT_IN_TOML: &str = include_str!("../../../deploy/advisories.toml");

/// Parses an advisories file.
pub fn parse(text: &str) -> Result<Vec<Advisory>> {
    #[derive(Deserialize)]
    struct File {
        advisory: Vec<Advisory>,
    }
    Ok(toml::from_str::<File>(text)?.advisory)
}

/// Loads all advisories. An unreadable file is only logged, so that it cannot block the repair of clusters.
pub fn load(versions_dir: &Path) -> Vec<Advisory> {
    let carried = parse(BUILT_IN_TOML).expect("a test reads the carried file");
    let path = versions_dir.join(FILE);
    let brought = match cetcd_text::read_toml(&path) {
        Err(error) if error.is_not_found() => return carried,
        read => read.map_err(Into::into).and_then(|text| parse(&text)),
    };
    let mut brought = brought.unwrap_or_else(|error| {
        tracing::warn!(file = %path.display(), %error, "ignoring the advisories in this file; import the bundle again");
        Vec::new()
    });
    // Releases may word the same advisory differently, and a later one may know of more affected versions.
    let includes = |known: &Advisory, other: &Advisory| {
        let reworded = Advisory { summary: known.summary.clone(), from: known.from.clone(), ..other.clone() };
        known.from <= other.from && *known == reworded
    };
    brought.retain(|advisory| !carried.iter().any(|known| includes(known, advisory)));
    [carried, brought].concat()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use cetcd_core::{
        EtcdVersion,
        report::{advisory::known_problems, condition::Severity},
    };

    use super::*;

    #[test]
    fn a_file_adds_to_what_the_release_knows_and_a_broken_one_takes_nothing_away() {
        let dir = tempfile::tempdir().unwrap();
        let bad = |text: &str| {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            [5, 6, 40].map(|patch| {
                known_problems(&load(dir.path()), &EtcdVersion::new(3, 5, patch), true).1 == Severity::Warning
            })
        };
        assert_eq!(
            bad("[[advisory]]\nkind='known-bad'\nfrom='v3.5.40'\nfixed='v3.5.41'\nsource=''"),
            [true, false, true]
        );
        assert_eq!(bad("[[advis"), [true, false, false]);
    }

    #[test]
    fn every_bug_is_named_and_an_earlier_file_adds_no_duplicate() {
        let carried = parse(BUILT_IN_TOML).unwrap();
        assert!(carried.iter().all(|advisory| advisory.summary.is_some()));

        let dir = tempfile::tempdir().unwrap();
        let earlier: Vec<&str> = BUILT_IN_TOML.lines().filter(|line| !line.starts_with("summary")).collect();
        std::fs::write(dir.path().join(FILE), earlier.join("\n")).unwrap();
        assert_eq!(load(dir.path()), carried);
    }

    #[test]
    fn newest_downloads_have_only_rare_bugs() {
        let carried = parse(BUILT_IN_TOML).unwrap();
        let common: Vec<Advisory> = carried.iter().filter(|advisory| !advisory.rare).cloned().collect();
        for minor in [6, 7] {
            let newest = cetcd_etcd::catalogue::downloadable_versions().filter(|one| one.minor == minor).max().unwrap();
            assert_eq!(known_problems(&carried, newest, true).1, Severity::Info, "{newest}");
            assert!(known_problems(&common, newest, true).0.is_empty(), "{newest}");
        }
    }

    #[test]
    fn refused_transaction_bug_is_reported_before_3_7() {
        let reports = |minor, patch| {
            known_problems(&parse(BUILT_IN_TOML).unwrap(), &EtcdVersion::new(3, minor, patch), false)
                .0
                .english()
                .contains("18667")
        };
        assert_eq!([reports(4, 23), reports(6, 18), reports(7, 0)], [true, true, false]);
    }

    #[test]
    fn each_bug_is_reported_until_the_release_that_fixes_it() {
        let carried = parse(BUILT_IN_TOML).unwrap();
        let reports =
            |name, version, with_auth| known_problems(&carried, &version, with_auth).0.english().contains(name);
        for (name, needs_auth, fixes) in [
            ("etcd/pull/206", false, [(4, 38), (5, 23), (6, 5)]),
            ("CVE-2026-33413", true, [(4, 42), (5, 28), (6, 9)]),
            ("CVE-2026-33343", true, [(4, 42), (5, 28), (6, 9)]),
            ("GHSA-xg4h-6gfc-h4m8", true, [(5, 33), (6, 14), (7, 1)]),
            ("CVE-2026-44283", true, [(4, 44), (5, 30), (6, 11)]),
            ("PR 2", true, [(5, 37), (6, 18), (7, 5)]),
            ("GHSA-6vch-q96h-7gc3", false, [(5, 33), (6, 14), (7, 1)]),
            ("etcd/pull/214", false, [(4, 42), (5, 28), (6, 9)]),
            ("backend/backend.go", false, [(5, 37), (6, 18), (7, 5)]),
            ("etcd/issues/22340", false, [(5, 35), (6, 15), (7, 2)]),
        ] {
            for (minor, patch) in fixes {
                let last_affected = EtcdVersion::new(3, minor, patch - 1);
                assert!(reports(name, last_affected.clone(), true), "{name} in {last_affected}");
                assert_eq!(reports(name, last_affected, false), !needs_auth, "{name} without authentication");
                assert!(!reports(name, EtcdVersion::new(3, minor, patch), true), "{name} in 3.{minor}.{patch}");
            }
        }
    }

    #[test]
    fn default_version_avoids_a_permission_bypass() {
        let carried = parse(BUILT_IN_TOML).unwrap();
        let parse_all =
            |list: &str| list.split_whitespace().map(|one| one.parse().unwrap()).collect::<Vec<EtcdVersion>>();
        for (installed, downloads, version, fixes) in [
            ("v3.5.16", "v3.5.33 v3.5.37 v3.6.18 v3.7.1", "v3.5.16", "v3.5.37 v3.6.18"),
            ("v3.5.16", "v3.5.33 v3.6.18", "v3.5.16", "v3.6.18"),
            ("v3.5.16", "", "v3.5.16", ""),
            ("v3.4.23", "v3.4.27 v3.6.18", "v3.4.23", "v3.6.18"),
            ("v3.3.25 v3.5.16", "", "v3.5.16", ""),
            ("v3.5.37 v3.6.5", "v3.6.18", "v3.5.37", ""),
        ] {
            let available = parse_all(&format!("{installed} {downloads}"));
            let chosen = cetcd_etcd::lines::default_version(&parse_all(installed), &available, &carried).unwrap();
            assert_eq!((chosen.version.to_string(), chosen.fixes), (version.to_owned(), parse_all(fixes)));
        }
    }

    #[test]
    fn no_recommended_patch_of_a_maintained_line_has_a_bypass() {
        let carried = parse(BUILT_IN_TOML).unwrap();
        for line in cetcd_etcd::lines::all() {
            let fix = cetcd_core::report::advisory::bypass_fix(&carried, &line.recommended).map(ToString::to_string);
            assert_eq!(fix.as_deref(), (line.recommended.minor == 4).then_some("v3.5.37"), "{}", line.recommended);
            assert!(!line.is_for_hosts || line.default == line.recommended);
        }
    }

    #[test]
    fn recommended_patches_have_every_fix_of_their_lines() {
        for Advisory { fixed, .. } in parse(BUILT_IN_TOML).unwrap() {
            let line = cetcd_etcd::lines::all().iter().find(|line| line.recommended.minor == fixed.minor).unwrap();
            assert!(line.recommended >= fixed, "{fixed}");
        }
    }
}
