//! What is known against versions of etcd: what this release carries, and what a later bundle brought.

use std::path::Path;

use anyhow::Result;
use cetcd_core::advisory::Advisory;
use serde::Deserialize;

/// The name of the file in the folder of versions.
pub const FILE: &str = "advisories.toml";

/// The file as of this release.
pub const CARRIED: &str = include_str!("../../../deploy/advisories.toml");

/// Reads the text of such a file.
pub fn parse(text: &str) -> Result<Vec<Advisory>> {
    #[derive(Deserialize)]
    struct File {
        advisory: Vec<Advisory>,
    }
    Ok(toml::from_str::<File>(text)?.advisory)
}

/// All that is known. A file that cannot be read is reported, and keeps no cluster from being healed.
pub fn load(versions_dir: &Path) -> Vec<Advisory> {
    let carried = parse(CARRIED).expect("a test reads the carried file");
    let path = versions_dir.join(FILE);
    let brought = match cetcd_text::read_toml(&path) {
        Err(error) if error.is_not_found() => return carried,
        read => read.map_err(Into::into).and_then(|text| parse(&text)),
    };
    let mut brought = brought.unwrap_or_else(|error| {
        tracing::warn!(file = %path.display(), %error, "ignoring the advisories in this file; import the bundle again");
        Vec::new()
    });
    brought.retain(|advisory| !carried.contains(advisory));
    [carried, brought].concat()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use cetcd_core::{EtcdVersion, advisory::is_known_bad};

    use super::*;

    #[test]
    fn a_file_adds_to_what_the_release_knows_and_a_broken_one_takes_nothing_away() {
        let dir = tempfile::tempdir().unwrap();
        let bad = |text: &str| {
            std::fs::write(dir.path().join(FILE), text).unwrap();
            [5, 6, 40].map(|patch| is_known_bad(&load(dir.path()), &EtcdVersion::new(3, 5, patch)))
        };
        assert_eq!(
            bad("[[advisory]]\nkind='known-bad'\nfrom='v3.5.40'\nfixed='v3.5.41'\nsource=''"),
            [true, false, true]
        );
        assert_eq!(bad("[[advis"), [true, false, false]);
    }
}
